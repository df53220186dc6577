//! Notices when a certificate that used to be trusted no longer is, and when a check refuses one.
//!
//! Many devices have always had a self-signed certificate, so only the change is a problem. And one agent
//! may be behind a portal or a proxy, so the change counts only if no other agent still trusts the server.

use std::time::Duration;

use super::{LiveRow, Rows};
use crate::base::json::object_fields;
use crate::manager::evaluate::layout::TargetNo;
use crate::model::{Certificate, Failure, FailureDetail, Sample, Trust, Wall};

/// How far a record's time may move when it is replayed with a newer estimate of the agent's clock.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(3);

/// How one agent has judged the certificates at a target's current address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TrustHistory {
    /// When the target got that address. An earlier certificate may have been another server's.
    pub(super) moved_at: Option<Wall>,
    /// When the latest certificate was shown, if it is trusted. That counts once a probe succeeds.
    shown_at: Option<Wall>,
    first_trusted_at: Option<Wall>,
    distrusted_since: Option<Wall>,
    /// When a probe first failed because of the certificate, if none has succeeded since.
    refused_since: Option<Wall>,
}

times!(TrustHistory: moved_at, shown_at, first_trusted_at, distrusted_since, refused_since);
object_fields!(TrustHistory: first_trusted_at, distrusted_since; moved_at, shown_at, refused_since);

impl TrustHistory {
    pub fn was_trusted(&self) -> bool {
        self.first_trusted_at > self.moved_at
    }

    /// Records the certificate that a probe was shown at `at`. Later results don't repeat it.
    pub(super) fn record_shown(&mut self, certificate: &Certificate, at: Wall) {
        // A portal may have a trusted certificate, but only for its own name.
        let is_trusted = certificate.trust == Some(Trust::Trusted) && certificate.flaw.is_none();
        self.shown_at = is_trusted.then_some(at);
    }

    /// Records the result of a probe. Returns whether it has ended the refusal of a certificate.
    pub(super) fn record_result(&mut self, sample: &Sample, at: Wall) -> bool {
        if let Some(Failure { why, text }) = &sample.failure {
            if FailureDetail::decode(*why, text) == Some(FailureDetail::Certificate) {
                self.refused_since.get_or_insert(at);
            }
            return false;
        }
        let shown_at = self.shown_at.take();
        if !self.was_trusted() {
            self.first_trusted_at = shown_at;
        }
        self.refused_since.take().is_some()
    }

    /// Records the certificate that stands for the row from `at` on.
    pub(super) fn record_standing(&mut self, certificate: &Certificate, at: Wall) {
        if certificate.trust == Some(Trust::Trusted) {
            self.distrusted_since = None;
        } else if certificate.distrust().is_some() {
            self.distrusted_since.get_or_insert(at);
        }
    }

    /// Adds what was `saved` before the records that have been replayed.
    pub fn restore(&mut self, saved: TrustHistory) {
        if !self.was_trusted() {
            self.first_trusted_at = saved.first_trusted_at;
            self.distrusted_since = saved.distrusted_since.or(self.distrusted_since);
        }
    }
}

impl LiveRow {
    fn trusts_certificate(&self) -> bool {
        self.certificate.as_ref().is_some_and(|it| it.trust == Some(Trust::Trusted))
    }

    fn lost_trust(&self) -> Option<(Wall, &Certificate)> {
        let since = self
            .trust
            .distrusted_since
            .filter(|_| self.trust.was_trusted() && !self.trusts_certificate());
        since.zip(self.certificate.as_deref())
    }
}

impl Rows {
    /// If `target` no longer has a trusted certificate, returns the one that it has.
    pub fn lost_trust(&self, target: TargetNo) -> Option<&Certificate> {
        let losses = self.views_of(target).filter_map(LiveRow::lost_trust);
        let (since, certificate) = losses.max_by_key(|(since, _)| *since)?;
        // An agent that has not reached the target since then knows only the previous certificate.
        let is_contradicted = self.of_target(target).any(|row| {
            self[row].trusts_certificate()
                && (self.timeline(row).responds() || self[row].last_success_at > Some(since))
        });
        (!is_contradicted).then_some(certificate)
    }

    /// Returns whether `target` is down because of its certificate, or the next probes may find that it is.
    pub fn fails_for_certificate(&self, target: TargetNo, now: Wall) -> bool {
        let rows = self.views_of(target);
        let refused_since = rows.clone().filter_map(|row| row.trust.refused_since).min();
        if refused_since.is_some() && self.is_responding(target) == Some(false) {
            return true;
        }
        let lapsing = self.certificate(target).filter(|it| it.trust == Some(Trust::Trusted));
        let expired_at = lapsing.map(|it| it.until).filter(|until| *until <= now);
        let is_probed = self.is_responding(target) == Some(true);
        let Some(since) = refused_since.or(expired_at.filter(|_| is_probed)) else { return false };
        // An agent that succeeds although another refuses, or after the expiry, keeps the target up.
        let mut accepting = rows.filter(|row| row.trust.refused_since.is_none());
        accepting.all(|row| row.last_success_at < Some(since))
    }

    /// Returns whether any agent's current distrust had begun by the time `at`.
    pub fn was_distrusted_by(&self, target: TargetNo, at: Wall) -> bool {
        let mut losses = self.views_of(target).filter_map(LiveRow::lost_trust);
        losses.any(|(since, _)| since <= at.after(CLOCK_TOLERANCE))
    }
}

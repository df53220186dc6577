//! Follows the condition of a target's certificate.

use super::{Evaluation, LiveTarget};
use crate::manager::board::rows::Rows;
use crate::manager::evaluate::certificate::{latest_warning, next_warning};
use crate::manager::evaluate::layout::TargetNo;
use crate::model::alert::{Condition, Subject, TimedCondition};
use crate::model::{Trust, Wall};

impl LiveTarget {
    pub(super) fn evaluate_certificate(
        &mut self,
        rows: &Rows,
        target: TargetNo,
        now: Wall,
        evaluation: &mut Evaluation,
    ) {
        if rows.fails_for_certificate(target, now) {
            // The outage says it all. Until there is one, any agent's next success may prevent it.
            evaluation.is_unsettled |= rows.is_responding(target) == Some(true);
            return;
        }
        self.follow_expiry(rows, target, now);
        let condition = self.certificate_condition(rows, target, now);
        let subject = Subject::Certificate(self.name.clone());
        evaluation.changes.extend(self.certificate.update(subject, condition));
        let warning_days = rows.rules(target).cert_days;
        evaluation
            .wake_at(rows.certificate(target).and_then(|it| next_warning(it, warning_days, now)));
    }

    /// Updates [`LiveTarget::has_lapsed_certificate`]. Call this before announcing the expiry.
    fn follow_expiry(&mut self, rows: &Rows, target: TargetNo, now: Wall) {
        let Some(certificate) = rows.certificate(target) else { return };
        let was_watched = self.certificate.0.is_some_and(|known| known.since < certificate.until);
        self.has_lapsed_certificate = certificate.until <= now
            && certificate.trust == Some(Trust::Trusted)
            && (was_watched || self.has_lapsed_certificate);
    }

    /// Returns the condition of a target's certificate (fine, expiring or invalid), or `None` if the
    /// target has no certificate.
    fn certificate_condition(
        &self,
        rows: &Rows,
        target: TargetNo,
        now: Wall,
    ) -> Option<TimedCondition> {
        let certificate = rows.certificate(target)?;
        let warning_days = rows.rules(target).cert_days;
        let distrusted_at =
            self.distrusted_at(rows, target, now).filter(|_| warning_days != Some(0));
        if let Some(since) = latest_warning(certificate, warning_days, now).max(distrusted_at) {
            return Some(Condition::Certificate.since(since));
        }
        // Report no problem if the certificate is valid, or if the user has disabled certificate
        // warnings by setting `cert_days` to 0.
        if certificate.flaw.is_none() || warning_days == Some(0) {
            return Some(Condition::Fine.since(now));
        }
        let since = self.certificate.problem().map_or(now, |problem| problem.since);
        Some(Condition::Certificate.since(since))
    }

    /// Dates the warning about a certificate that has lost its trust. That is news even during a warning
    /// about the previous one's expiry, as after a botched renewal.
    fn distrusted_at(&self, rows: &Rows, target: TargetNo, now: Wall) -> Option<Wall> {
        rows.lost_trust(target)?;
        let announced = self.certificate.since(Condition::Certificate);
        Some(announced.filter(|at| rows.was_distrusted_by(target, *at)).unwrap_or(now))
    }
}

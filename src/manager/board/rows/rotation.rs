//! Remembers the certificates that take turns at one address, as behind a load balancer.
//!
//! A certificate that was replaced once has been renewed. One that comes back is still on some
//! server, which the next probes may happen to miss.

use std::time::Duration;

use crate::manager::evaluate::timeline::keep_latest;
use crate::manager::gate::delays;
use crate::model::{Certificate, Wall};

/// How long a replaced certificate is recognised if it comes back.
const REMEMBERED_FOR: Duration = Duration::from_hours(24);
/// Maximum number of certificates kept per row. The one that was seen longest ago is dropped first.
const CERTIFICATES_MAX: usize = 8;

#[derive(Debug)]
struct Seen {
    certificate: Certificate,
    /// When another certificate took its place, on the agent's clock. `None` for the current one.
    replaced_at: Option<Wall>,
    has_returned: bool,
}

/// The certificates of one row, ending with the current one. It is empty until they first differ.
#[derive(Debug, Default)]
pub(super) struct Rotation(Vec<Seen>);

impl Rotation {
    /// Records that `new` was presented at `at`. `known` is the row's certificate so far.
    pub fn record(&mut self, known: &Certificate, new: &Certificate, at: Wall) {
        if self.0.last().map_or(known, |current| &current.certificate) == new {
            return;
        }
        if self.0.is_empty() {
            let certificate = known.clone();
            self.0.push(Seen { certificate, replaced_at: None, has_returned: false });
        }
        let mut has_returned = false;
        self.0.retain_mut(|seen| {
            let is_remembered = at.since(*seen.replaced_at.get_or_insert(at)) < REMEMBERED_FOR;
            has_returned |= is_remembered && seen.certificate == *new;
            is_remembered && seen.certificate != *new
        });
        self.0.push(Seen { certificate: new.clone(), replaced_at: None, has_returned });
        keep_latest(&mut self.0, CERTIFICATES_MAX);
    }

    /// Returns the worst certificate that counts at `at`, or `None` if there has been only one.
    pub fn standing(&self, at: Wall) -> Option<&Certificate> {
        let standing = self.0.iter().rev().filter(|seen| {
            seen.replaced_at.is_none_or(|since| {
                seen.has_returned && at.since(since) < delays::RETURNED_CERTIFICATE
            })
        });
        let certificates = standing.map(|seen| &seen.certificate);
        certificates.reduce(|worst, next| if next.is_worse_than(worst, at) { next } else { worst })
    }

    /// Forgets all but the current certificate.
    pub fn restart(&mut self) {
        self.0.retain(|seen| seen.replaced_at.is_none());
    }
}

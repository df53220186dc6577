//! Notices when this host loses its default route, which to its probes looks like a cut of the line.

use std::time::Duration;

use crate::base::units::Family;
use crate::line::path::{Findings, PathMonitor};
use crate::model::Mono;
use crate::net::position::HostNetwork;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// A route that is first missed later than this is not the cause of a failure.
const MISSED_WITHIN: Duration = Duration::from_mins(1);

/// All times are on the monitor's clock.
#[derive(Debug, Default)]
pub(super) struct RouteWatch {
    checked_at: Mono,
    /// When the route was first and last seen to be missing, the last time that it was.
    missing: Option<(Mono, Mono)>,
}

impl RouteWatch {
    /// Looks for the route, if the provider's router has stopped answering.
    pub fn check<T>(&mut self, path: &PathMonitor<T>, now: Mono) {
        if now.since(self.checked_at) < CHECK_INTERVAL {
            return;
        }
        let Some((gateway, destination)) = path.failing_route() else { return };
        self.checked_at = now;
        if HostNetwork::read().is_some_and(|host| host.has_lost_route(gateway, destination)) {
            let ongoing = self.missing.filter(|(_, last)| now.since(*last) < MISSED_WITHIN);
            self.missing = Some((ongoing.map_or(now, |(first, _)| first), now));
        }
    }

    /// Returns whether a missing route explains the fault or doubt of the line in `findings`.
    pub fn explains(&self, findings: Findings) -> bool {
        let doubt = findings.doubt.filter(|doubt| doubt.family != Family::V6);
        let since = findings.line.map(|fault| fault.since).or(doubt.map(|doubt| doubt.since));
        let (Some(since), Some((first, last))) = (since, self.missing) else { return false };
        first.since(since) <= MISSED_WITHIN && since <= last
    }
}

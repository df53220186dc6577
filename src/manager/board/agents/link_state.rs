//! The state of the connection to an agent, and the problems that the agent reports.

use std::net::SocketAddr;
use std::time::Duration;

use super::origin::Origin;
use crate::base::text::{format_list, with_cause};
use crate::base::units::pluralize;
use crate::link::protocol::Release;
use crate::manager::board::stops::Stops;
use crate::manager::gate::delays;
use crate::model::line::LineStatus;
use crate::model::maintenance::Span;
use crate::model::wording::Problem;
use crate::model::{Epoch, Id, Name, PathState, Wall};

/// Maximum tolerated clock skew, in milliseconds. A larger skew is displayed, and the agent's
/// timestamps are corrected for it.
pub const MAX_CLOCK_SKEW_MS: i64 = 2_000;
/// Maximum number of agents or targets listed by name in one description.
pub const MAX_LISTED_NAMES: usize = 4;
/// How long an agent may take to connect for the first time before it is reported as disconnected.
pub const AWAY_AFTER: Duration = delays::RECONNECT;

/// The state of the connection to an agent, and the status that the agent last reported.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LinkState {
    pub connected: bool,
    /// When the agent last connected or disconnected.
    pub since: Wall,
    /// The latest connection error since the agent disconnected, or an empty string if there is
    /// none.
    pub last_error: String,
    /// Whether all of the agent's keys have been revoked.
    pub is_revoked: bool,
    /// Whether the agent keeps connecting, but is refused because its release is too old.
    pub is_outdated: bool,
    /// Whether a second process keeps trying to connect as this agent.
    pub is_cloned: bool,
    /// Whether the agent was invited to reach the manager by a host name.
    pub dials_name: bool,
    pub id: Option<Id>,
    pub last_seen: Option<Wall>,
    /// The IP addresses at both ends of the agent's latest connection. Always `None` for the
    /// built-in agent.
    pub origin: Option<Origin>,
    /// How many milliseconds the agent's clock is ahead of the manager's, as measured in this
    /// session.
    pub clock_offset_ms: Option<i64>,
    /// The number of stored records that the manager has yet to fetch from the agent.
    pub to_fetch: u64,
    /// The end of the agent's backlog: the position (epoch and sequence number) of the newest
    /// record that it had written when it connected.
    pub backlog_end: Option<(Epoch, u64)>,
    /// The number of records in the agent's on-disk spool, including those that the manager has
    /// already fetched.
    pub held: u64,
    /// The revision of the agent's active configuration, or empty if it has none.
    pub revision: String,
    /// Whether a new configuration is waiting to be applied.
    pub pending: bool,
    /// The reason why the agent rejected its configuration, if it did.
    pub rejected: Option<String>,
    /// The error that the agent reports for its spool, or empty if there is none.
    pub spool_error: String,
    /// When the agent lost its network, as reported in its [`crate::link::protocol::Status`].
    pub offline: Option<Wall>,
    /// The state of the agent's LAN and internet connection, with times on the agent's clock.
    pub path: Option<PathState>,
    /// The agent's latest evidence about its line.
    pub line: Option<LineStatus>,
    /// If the manager can't store the agent's results, a message for the user that says why and
    /// since when.
    pub unstored: Option<String>,
    /// The number of targets whose host names can't be resolved, including those that are still
    /// being probed using a cached address.
    pub unresolved: u64,
    /// The targets whose host names can't be resolved, but that the agent still probes at cached
    /// addresses. The list may be truncated.
    pub stale: Vec<Name>,
    /// The agent's version, if it differs from the manager's.
    pub version: Option<Release>,
    /// The address of the agent's `--http` server, if any. Jobs send their heartbeat check-ins to
    /// this address.
    pub http: Option<SocketAddr>,
}

times!(LinkState: since, last_seen; connected, last_error, is_revoked, is_outdated, is_cloned, dials_name, id, origin,
    clock_offset_ms, to_fetch, backlog_end, held, revision, pending, rejected, spool_error, offline,
    path, line, unstored, unresolved, stale, version, http);

impl LinkState {
    /// Returns whether there is no contact with the agent, not even to refuse it.
    pub fn is_away(&self) -> bool {
        !self.connected && !self.is_outdated
    }

    /// Returns the agent's clock offset if it exceeds [`MAX_CLOCK_SKEW_MS`] in either direction.
    pub fn clock_skew_ms(&self) -> Option<i64> {
        self.clock_offset_ms.filter(|ms| ms.unsigned_abs() > MAX_CLOCK_SKEW_MS.unsigned_abs())
    }

    /// Returns the time of the last contact with a disconnected agent. This can be earlier than the
    /// time at which the dead connection was detected.
    pub fn last_contact(&self) -> Wall {
        self.last_seen.map_or(self.since, |seen| seen.min(self.since))
    }

    /// Returns since when a disconnected agent counts as away, or `None` while it may still be connecting
    /// for the first time.
    pub fn away_since(&self, stops: &Stops, now: Wall) -> Option<Wall> {
        let is_from_start = self.since <= stops.started_at;
        let mut patience = AWAY_AFTER;
        if is_from_start && self.last_seen.is_some() {
            let stopped = stops.within(Span { from: self.since.before(AWAY_AFTER), until: now });
            patience = patience.min(delays::RECONNECT_AFTER_RESTART + stopped);
        }
        if self.last_error.is_empty() && now.since(self.since) < patience {
            return None;
        }
        let unheard = Span { from: self.last_contact(), until: self.since };
        Some(if is_from_start && stops.cover_most(unheard) { self.since } else { unheard.from })
    }

    /// Describes each problem that prevents the agent from working properly, most severe first.
    pub fn problems(&self) -> impl Iterator<Item = String> {
        self.described_problems().into_iter().map(|(_, text)| text)
    }

    /// Returns the kind of the first of the [`LinkState::problems`].
    pub fn problem(&self) -> Option<Problem> {
        self.described_problems().first().map(|(problem, _)| *problem)
    }

    fn described_problems(&self) -> Vec<(Problem, String)> {
        let mut problems = Vec::new();
        if self.is_outdated {
            let remedy = "it is too old for this manager, so its targets are not monitored. Upgrade \
                          tcpmon-agent there, and it will deliver the results that it has kept";
            problems.push((Problem::Outdated, with_cause(Problem::Outdated.describe(), remedy)));
        }
        if !self.spool_error.is_empty() {
            problems
                .push((Problem::Spool, with_cause(Problem::Spool.describe(), &self.spool_error)));
        }
        if let Some(cause) = &self.unstored {
            problems.push((Problem::History, format!("keeps its results {cause}")));
        }
        if let Some(cause) = &self.rejected {
            problems.push((Problem::Rejected, with_cause(Problem::Rejected.describe(), cause)));
        }
        problems.extend(self.describe_unresolved().map(|text| (Problem::Unresolved, text)));
        if self.is_cloned {
            let remedy = "only one is monitored, so stop the copy, delete its data directory, and \
                          invite it under a new name";
            problems.push((Problem::Cloned, with_cause(Problem::Cloned.describe(), remedy)));
        }
        problems
    }

    fn describe_unresolved(&self) -> Option<String> {
        if self.unresolved == 0 {
            return None;
        }
        let targets = pluralize(usize::try_from(self.unresolved).unwrap_or(usize::MAX), "target");
        let mut text = format!("cannot resolve the names of {targets}: no name server responds");
        if !self.stale.is_empty() {
            let names = format_list(&self.stale, MAX_LISTED_NAMES);
            text.push_str(&format!("; still probing the last known addresses of {names}"));
        }
        Some(text)
    }
}

//! The state of the connection to an agent, and the agent's condition.

use std::sync::Arc;
use std::time::Duration;

use super::{Condition, Fact, LiveAgent, NAMED_MAX};
use crate::base::text::{listed, with_cause};
use crate::base::units::counted;
use crate::model::config::Limitations;
use crate::model::{Id, Name, Wall};

/// If an agent's clock is off by more than this, in milliseconds, that is shown and its times are
/// corrected.
pub const CLOCK_OFF_MS: i64 = 2_000;
/// An agent that was not reached since the start counts as away after this time.
const AWAY_AFTER: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LinkState {
    pub connected: bool,
    /// Since when it is connected or away.
    pub since: Wall,
    /// The last error while away; empty when there was none yet.
    pub text: String,
    pub id: Option<Id>,
    pub last_seen: Option<Wall>,
    /// The agent's clock minus the manager's, as of this session.
    pub clock_offset_ms: Option<i64>,
    /// Records that the agent holds and the manager does not yet.
    pub to_fetch: u64,
    /// Records that the agent holds, fetched or not.
    pub held: u64,
    /// What is applied on the agent; empty when nothing is.
    pub revision: String,
    /// A configuration waits to be applied.
    pub pending: bool,
    pub rejected: Option<String>,
    /// The targets that the agent can't check as configured. `None` while it is disconnected.
    pub limitations: Option<Arc<Limitations>>,
    /// The agent's own trouble with its spool; empty when there is none.
    pub spool: String,
    /// As in [`crate::net::link::protocol::Status`].
    pub offline: Option<Wall>,
    /// Since when the manager can't store its results, and why.
    pub unstored: Option<String>,
    /// The number of targets whose host names no name server resolves, including `stale` ones.
    pub unresolved: u64,
    /// Unresolved targets that the agent still probes at cached addresses. The list may be cut off.
    pub stale: Vec<Name>,
    /// The agent's version, if the manager has another one.
    pub version: Option<String>,
}

impl LinkState {
    /// How far the agent's clock is off, when that is worth saying.
    pub fn clock_off_ms(&self) -> Option<i64> {
        let far = |ms: &i64| ms.unsigned_abs() > CLOCK_OFF_MS.unsigned_abs();
        self.clock_offset_ms.filter(far)
    }

    /// What keeps the agent from doing its work, the worst first, each with its cause.
    pub fn troubles(&self) -> impl Iterator<Item = String> {
        let spool = Some(&*self.spool).filter(|text| !text.is_empty());
        let spool = spool.map(|cause| with_cause("cannot store results", cause));
        let unstored = self.unstored.as_ref().map(|cause| format!("keeps its results {cause}"));
        let rejected = self.rejected.as_deref();
        let rejected = rejected.map(|cause| with_cause("rejected its configuration", cause));
        let unresolved = self.describe_unresolved();
        let outdated = self.limitations.as_deref().and_then(Limitations::describe);
        spool.into_iter().chain(unstored).chain(rejected).chain(unresolved).chain(outdated)
    }

    fn describe_unresolved(&self) -> Option<String> {
        if self.unresolved == 0 {
            return None;
        }
        let targets = counted(usize::try_from(self.unresolved).unwrap_or(usize::MAX), "target");
        let mut text =
            format!("cannot resolve the names of {targets}: no name server gives an answer");
        if !self.stale.is_empty() {
            let names: Vec<&str> = self.stale.iter().map(Name::as_str).collect();
            let names = listed(&names, NAMED_MAX);
            text.push_str(&format!("; still probing the last known addresses of {names}"));
        }
        Some(text)
    }

    /// Describes why the agent's results for `target` fall short, to complete "agent NAME ...".
    pub(crate) fn caveat_for(&self, target: &Name) -> Option<String> {
        if self.connected && self.stale.contains(target) {
            return Some("cannot resolve the name, and probes its last known address".to_string());
        }
        self.limitations.as_ref()?.describe_target(target)
    }
}

impl LiveAgent {
    /// Its condition, and since when it is so; `None` until the first try to reach it has ended.
    pub(super) fn condition(&self, now: Wall) -> Option<Fact> {
        let link = self.link.as_ref()?;
        if !link.connected {
            let is_known = !link.text.is_empty() || now.since(link.since) >= AWAY_AFTER;
            return is_known.then_some(Condition::Away.since(link.since));
        }
        let was = self.announced.map(|was| was.condition);
        Some(match self.uplink_down {
            Some(since) => Condition::UplinkDown.since(since),
            None if link.troubles().next().is_some() => Condition::Trouble.since(now),
            None if matches!(was, Some(Condition::UplinkDown | Condition::Trouble)) => {
                Condition::Fine.since(now)
            }
            None => Condition::Fine.since(link.since),
        })
    }
}

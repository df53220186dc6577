//! The state of the connection to an agent, and the agent's condition.

use std::time::Duration;

use super::{Condition, Fact, LiveAgent};
use crate::base::text::with_cause;
use crate::base::units::counted;
use crate::model::{Id, Wall};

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
    /// It does not know all of its configuration.
    pub is_outdated: bool,
    /// The agent's own trouble with its spool; empty when there is none.
    pub spool: String,
    /// As in [`crate::net::link::protocol::Status`].
    pub offline: Option<Wall>,
    /// Since when the manager can't store its results, and why.
    pub unstored: Option<String>,
    /// How many targets it can't probe, because no name server gives it an answer.
    pub unresolved: u64,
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
        let unresolved = Some(self.unresolved).filter(|count| *count > 0);
        let unresolved = unresolved.map(|count| {
            let targets = counted(usize::try_from(count).unwrap_or(usize::MAX), "target");
            format!("cannot resolve the names of {targets}: no name server gives an answer")
        });
        let outdated = "is of an earlier release, and takes \"cert\": \"trusted\" for \"required\"";
        let outdated = self.is_outdated.then(|| outdated.to_string());
        spool.into_iter().chain(unstored).chain(rejected).chain(unresolved).chain(outdated)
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

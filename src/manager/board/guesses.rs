//! Corrects agents that wrongly conclude that their internet connection is down.
//!
//! An agent that has no gateway or ISP router to ping assumes that its connection is down when
//! several addresses stop responding together. If an agent at another location sees the same
//! targets fail while both agents stay connected to the manager, the targets are at fault instead.
//! The manager then tells the agent to retract its conclusion. Results that the agent has already
//! recorded are left unchanged, so a stored result never has to be reinterpreted.

use std::time::Duration;

use super::live_row::LiveRow;
use super::{Board, Condition, LiveAgent};
use crate::manager::evaluate::layout::{AgentNo, RowNo};
use crate::model::config::BUILT_IN;
use crate::model::{Name, PathEvidence, Wall};

/// Minimum number of targets that two agents at different locations must both fail to reach. Below
/// this number, the failures are not taken as evidence that the targets, rather than an agent's
/// internet connection, are at fault.
const SHARED_MIN: usize = 2;
/// How often to compare an agent's suspected internet outage with the results of other agents,
/// which may disprove it.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);
/// How often the manager reminds an agent that its internet connection works, while the agent
/// wrongly suspects an outage. The agent trusts each reminder only for a limited time.
const REPEAT_INTERVAL: Duration = Duration::from_secs(4);
/// How long to delay announcing a suspected outage of an agent's internet connection, so that
/// agents at other locations can disprove it.
const WITNESS_WITHIN: Duration = Duration::from_secs(10);

/// An agent's unconfirmed suspicion that its internet connection is down.
#[derive(Debug, Clone, Copy)]
pub(super) struct Guess {
    /// When the agent's internet connection appeared to go down.
    since: Wall,
    /// When the manager learned that the agent suspects an outage of its internet connection.
    reported_at: Wall,
    review_at: Wall,
    is_overruled: bool,
}

impl LiveAgent {
    /// Returns when the agent's internet connection went down, if that outage is only a guess. An
    /// agent has to guess from unresponsive hosts when it has no router to ping. Returns `None` if
    /// there is no outage, or if it is not a guess.
    fn guessed_since(&self, now: Wall) -> Option<Wall> {
        let fault = self.connected_link()?.path?.line?;
        (fault.evidence == PathEvidence::Guess).then(|| self.clock(now)(fault.since))
    }

    /// Returns whether two agents are at different locations, based on their sites and addresses.
    fn is_apart_from(&self, other: &LiveAgent) -> bool {
        let have_sites = !self.groups.is_empty() && !other.groups.is_empty();
        if have_sites && !self.groups.iter().any(|group| other.groups.contains(group)) {
            return true;
        }
        match (self.origin(), other.origin()) {
            (Some(ours), Some(theirs)) => ours.is_apart_from(theirs),
            (Some(remote), None) => {
                other.name.as_str() == BUILT_IN && remote.is_apart_from_manager()
            }
            (None, Some(_)) => other.is_apart_from(self),
            (None, None) => false,
        }
    }
}

impl Board {
    /// Returns the agents that should now be told that they are wrong to suspect an internet
    /// outage. Call this in every evaluation round.
    pub(crate) fn overrule_guesses(&mut self, now: Wall) -> Vec<Name> {
        let mut overruled = Vec::new();
        for index in AgentNo::all(&self.agents) {
            let Some(mut guess) = self.current_guess(index, now) else {
                self.agents[index].guess = None;
                continue;
            };
            // Also re-examine the suspected outage now if `review_at` is more than
            // `REPEAT_INTERVAL` in the future. That can only happen if the clock was set back.
            let is_due = now >= guess.review_at || guess.review_at.since(now) > REPEAT_INTERVAL;
            if is_due {
                guess.is_overruled = self.has_witness(index, guess.since);
                let pause = if guess.is_overruled { REPEAT_INTERVAL } else { REVIEW_INTERVAL };
                guess.review_at = now.after(pause);
                if guess.is_overruled {
                    overruled.push(self.agents[index].name.clone());
                }
            }
            self.agents[index].guess = Some(guess);
        }
        overruled
    }

    /// Returns the internet outage that an agent suspects, if any.
    ///
    /// An agent stops reporting a suspected outage once the manager has told it that its connection
    /// works. This function keeps returning that outage for as long as the agent has no router to
    /// ping. The manager therefore keeps rechecking that the connection works, and keeps telling
    /// the agent so.
    fn current_guess(&self, index: AgentNo, now: Wall) -> Option<Guess> {
        let agent = &self.agents[index];
        let Some(since) = agent.guessed_since(now) else {
            let is_guessing = agent.connected_link()?.path?.guessing;
            return agent.guess.filter(|guess| guess.is_overruled && is_guessing);
        };
        let new = Guess { since, reported_at: now, review_at: now, is_overruled: false };
        Some(Guess { since, ..agent.guess.unwrap_or(new) })
    }

    /// Returns whether to delay announcing that an agent has lost its network. The announcement is
    /// delayed if the agent only suspects the outage, and another agent's results may soon disprove
    /// it.
    pub(super) fn awaits_witness(&self, index: AgentNo, now: Wall) -> bool {
        let agent = &self.agents[index];
        if agent.guessed_since(now).is_none() || agent.has_condition(Condition::UplinkDown) {
            return false;
        }
        let is_recent =
            agent.guess.is_none_or(|guess| now.since(guess.reported_at) < WITNESS_WITHIN);
        is_recent && !self.is_rehearsal && self.witnesses(index).next().is_some()
    }

    /// Returns the agents that could confirm or disprove this agent's failures: those that are
    /// connected and at a different location.
    fn witnesses(&self, index: AgentNo) -> impl Iterator<Item = AgentNo> {
        let agent = &self.agents[index];
        AgentNo::all(&self.agents).filter(move |other| {
            let other = &self.agents[*other];
            other.connected_link().is_some() && agent.is_apart_from(other)
        })
    }

    /// Returns whether an agent at another location confirms this agent's failures.
    ///
    /// The comparison covers the targets that both agents probe and that are failing for this
    /// agent. Most of them, and at least `SHARED_MIN`, must be failing for the other agent too.
    /// Only results that arrived after `since` are used, because they prove that the other agent
    /// stayed connected.
    fn has_witness(&self, index: AgentNo, since: Wall) -> bool {
        let mut failing_counts = vec![0; self.agents.len()];
        let mut reached_counts = vec![0; self.agents.len()];
        for own_row in RowNo::all(&self.rows) {
            if self.plan.agents[own_row] != index || !is_lost(&self.rows[own_row]) {
                continue;
            }
            for other in self.plan.rows_of(self.plan.target_of(own_row)) {
                let row = &self.rows[other];
                if row.last_seen >= Some(since) {
                    let counts =
                        if is_lost(row) { &mut failing_counts } else { &mut reached_counts };
                    counts[self.plan.agents[other]] += 1;
                }
            }
        }
        self.witnesses(index).any(|other| {
            failing_counts[other] >= SHARED_MIN && failing_counts[other] > reached_counts[other]
        })
    }
}

fn is_lost(row: &LiveRow) -> bool {
    !row.is_stale && row.is_unresponsive()
}

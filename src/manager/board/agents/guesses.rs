//! Corrects agents that wrongly conclude that their internet connection is down.
//!
//! An agent that has no gateway or ISP router to ping assumes that its connection is down when
//! several addresses stop responding together. If an agent at another location sees the same
//! targets fail while both agents stay connected to the manager, the targets are at fault instead.
//! The manager then tells the agent to retract its conclusion. Results that the agent has already
//! recorded are left unchanged, so a stored result never has to be reinterpreted.

use std::collections::HashMap;
use std::time::Duration;

use super::live_agent::LiveAgent;
use crate::manager::board::rows::{LiveRow, Rows};
use crate::manager::evaluate::layout::AgentNo;
use crate::model::alert::Condition;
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
struct Guess {
    /// When the agent's internet connection appeared to go down.
    since: Wall,
    /// When the manager learned that the agent suspects an outage of its internet connection.
    reported_at: Wall,
    review_at: Wall,
    is_overruled: bool,
}

/// The agents' current guesses.
#[derive(Debug, Default)]
pub(super) struct Guesses(HashMap<Name, Guess>);

impl Guesses {
    /// Returns the agents that should now be told that they are wrong to suspect an internet
    /// outage.
    pub fn overrule(&mut self, agents: &[LiveAgent], rows: &Rows, now: Wall) -> Vec<Name> {
        let mut overruled = Vec::new();
        let previous = std::mem::take(&mut self.0);
        for (index, agent) in AgentNo::all(agents).zip(agents) {
            let Some(mut guess) = current_guess(agent, previous.get(&agent.name).copied(), now)
            else {
                continue;
            };
            // A review that is more than `REPEAT_INTERVAL` away means that the clock was set back.
            let is_due = now >= guess.review_at || guess.review_at.since(now) > REPEAT_INTERVAL;
            if is_due {
                guess.is_overruled = has_witness(agents, rows, index, guess.since);
                let pause = if guess.is_overruled { REPEAT_INTERVAL } else { REVIEW_INTERVAL };
                guess.review_at = now.after(pause);
                if guess.is_overruled {
                    overruled.push(agent.name.clone());
                }
            }
            self.0.insert(agent.name.clone(), guess);
        }
        overruled
    }

    /// Returns whether to delay announcing that an agent has lost its network. The announcement is
    /// delayed if the agent only suspects the outage, and another agent's results may soon disprove
    /// it.
    pub fn awaits_witness(&self, agents: &[LiveAgent], agent: &LiveAgent, now: Wall) -> bool {
        if guessed_since(agent, now).is_none() || agent.announced.is(Condition::UplinkDown) {
            return false;
        }
        let is_recent = self
            .0
            .get(&agent.name)
            .is_none_or(|guess| now.since(guess.reported_at) < WITNESS_WITHIN);
        is_recent && witnesses(agents, agent).next().is_some()
    }
}

/// Returns when the agent's internet connection went down, if that outage is only a guess. An
/// agent has to guess from unresponsive hosts when it has no router to ping. Returns `None` if
/// there is no outage, or if it is not a guess.
fn guessed_since(agent: &LiveAgent, now: Wall) -> Option<Wall> {
    let fault = agent.connected_link()?.path?.line?;
    (fault.evidence == PathEvidence::Guess).then(|| agent.clock(now)(fault.since))
}

/// Returns the internet outage that an agent suspects, if any.
///
/// An agent stops reporting a suspected outage once the manager has told it that its connection
/// works. This function keeps returning that outage for as long as the agent has no router to
/// ping. The manager therefore keeps rechecking that the connection works, and keeps telling
/// the agent so.
fn current_guess(agent: &LiveAgent, previous: Option<Guess>, now: Wall) -> Option<Guess> {
    let Some(since) = guessed_since(agent, now) else {
        let is_guessing = agent.connected_link()?.path?.guessing;
        return previous.filter(|guess| guess.is_overruled && is_guessing);
    };
    let new = Guess { since, reported_at: now, review_at: now, is_overruled: false };
    Some(Guess { since, ..previous.unwrap_or(new) })
}

/// Returns the indexes of the agents that could confirm or disprove the failures of `agent`: those
/// that are connected and at a different location.
fn witnesses(agents: &[LiveAgent], agent: &LiveAgent) -> impl Iterator<Item = AgentNo> {
    AgentNo::all(agents).filter(move |other| {
        let other = &agents[other.0];
        other.connected_link().is_some() && agent.is_apart_from(other)
    })
}

/// Returns whether an agent at another location confirms this agent's failures.
///
/// The comparison covers the targets that both agents probe and that are failing for this
/// agent. Most of them, and at least `SHARED_MIN`, must be failing for the other agent too.
/// Only results that arrived after `since` are used, because they prove that the other agent
/// stayed connected.
fn has_witness(agents: &[LiveAgent], rows: &Rows, index: AgentNo, since: Wall) -> bool {
    let mut failing_counts = vec![0; agents.len()];
    let mut reached_counts = vec![0; agents.len()];
    for own_row in rows.all() {
        if rows.layout().agents[own_row] != index || !is_lost(&rows[own_row]) {
            continue;
        }
        for other in rows.layout().rows_of(rows.layout().target_of(own_row)) {
            let row = &rows[other];
            if row.last_seen >= Some(since) {
                let counts = if is_lost(row) { &mut failing_counts } else { &mut reached_counts };
                counts[rows.layout().agents[other]] += 1;
            }
        }
    }
    witnesses(agents, &agents[index.0]).any(|other| {
        failing_counts[other] >= SHARED_MIN && failing_counts[other] > reached_counts[other]
    })
}

fn is_lost(row: &LiveRow) -> bool {
    !row.is_stale && row.is_unresponsive()
}

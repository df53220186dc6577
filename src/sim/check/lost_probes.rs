//! Tracks the probes that an agent's own network has lost without leaving any evidence, so that the
//! agent has to blame their targets.
//!
//! That happens if nothing has ever responded to the agent, which then knows neither far ends nor
//! routers, or if the loss is so short that it misses the pings of the routers.

use std::time::Duration;

use super::super::fleet::AGENTS;
use super::super::host::BEGINS_MS;
use crate::model::{Mono, Wall};
use crate::sys::clock;

/// The longest time between two pings of a router.
const PING_PERIOD: Duration = Duration::from_secs(10);
/// How far a manager's times may be off, apart from whole days.
const CLOCK_ERROR_MS: i64 = 12_000;
/// How long a failure may count as the latest result: three of the longest intervals.
const COUNTS_FOR_MS: i64 = 60_000;
const DAY_MS: i64 = 86_400_000;

/// The index of a probe's target, and its start.
type Probe = (usize, Mono);

#[derive(Debug, Default)]
pub struct LostProbes {
    agents: [AgentLosses; AGENTS],
    unexplained: Vec<Probe>,
}

#[derive(Debug, Default)]
struct AgentLosses {
    has_had_response: bool,
    /// The probes that the current run has lost since it last had a network.
    probes: Vec<Probe>,
    has_lost_ping: bool,
}

impl LostProbes {
    /// Records that agent `a` has just sent a probe to target `t`.
    pub fn probed(&mut self, a: usize, t: usize, is_lost: bool) {
        let agent = &mut self.agents[a];
        if !is_lost {
            agent.has_had_response = true;
        } else if agent.has_had_response {
            agent.probes.push((t, clock::mono()));
        } else {
            self.unexplained.push((t, clock::mono()));
        }
    }

    pub fn lose_ping(&mut self, a: usize) {
        self.agents[a].has_lost_ping = true;
    }

    /// Records that agent `a` has a network, or has begun a new run.
    pub fn end_loss(&mut self, a: usize) {
        let agent = &mut self.agents[a];
        let is_short = agent.probes.iter().all(|(_, at)| clock::mono().since(*at) < PING_PERIOD);
        if is_short && !agent.has_lost_ping {
            self.unexplained.append(&mut agent.probes);
        }
        agent.probes.clear();
        agent.has_lost_ping = false;
    }

    /// Returns whether such a probe can have caused an outage of target `t` that `began` at this
    /// time on a manager's clock.
    pub fn may_cause(&self, t: usize, began: Wall) -> bool {
        self.unexplained.iter().filter(|(of, _)| *of == t).any(|(_, at)| {
            let earliest = BEGINS_MS + (at.0 / 1000) as i64 - CLOCK_ERROR_MS;
            (began.0 as i64 - earliest).rem_euclid(DAY_MS) <= COUNTS_FOR_MS + 2 * CLOCK_ERROR_MS
        })
    }
}

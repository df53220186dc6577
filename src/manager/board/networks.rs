//! Finds targets whose address is ambiguous. For example, `192.168.1.1` is a different device for
//! agents in different LANs.

use super::origin::Network;
use super::{Board, LiveAgent, Origin};
use crate::base::units::AddressScope;
use crate::manager::evaluate::layout::{RowNo, TargetNo};
use crate::model::Name;
use crate::model::config::BUILT_IN;

/// A target and a list of agents that probe it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ProbedFrom {
    pub target: Name,
    pub agents: Vec<Name>,
}

impl LiveAgent {
    pub(super) fn origin(&self) -> Option<Origin> {
        self.link.as_ref()?.origin
    }

    /// Returns the agent's network, or `None` if it has not connected since the manager started.
    fn network(&self) -> Option<Network> {
        if self.name.as_str() == BUILT_IN && self.origin().is_none() {
            return Some(Network::Home);
        }
        self.origin().map(Origin::network)
    }
}

impl Board {
    /// Returns the targets that a new agent connecting from `origin` should not probe, because
    /// their loopback or private address would refer to a different device on that agent's network.
    ///
    /// Only targets that are up are returned. Each comes with the agents that can currently reach
    /// it, so that the caller can restrict ("pin") the target to those agents.
    pub(crate) fn targets_to_pin(&self, origin: Origin) -> Vec<ProbedFrom> {
        let mut to_pin = Vec::new();
        if !origin.is_outside() {
            return to_pin;
        }
        for target in TargetNo::all(&self.targets) {
            if self.timelines.target(target).state().is_responding() != Some(true) {
                continue;
            }
            let reaching: Vec<RowNo> =
                self.plan.rows_of(target).filter(|row| self.last_reached(*row)).collect();
            let is_foreign = reaching.iter().any(|row| match self.rows[*row].scope() {
                Some(AddressScope::Own) => true,
                Some(AddressScope::Private) => self.network_of(*row) != Some(origin.network()),
                Some(AddressScope::Public) | None => false,
            });
            if is_foreign {
                to_pin.push(self.probed_from(target, &reaching));
            }
        }
        to_pin
    }

    /// Returns the targets that have a private address and are probed from several networks, each
    /// with the agents that probe it.
    pub(crate) fn ambiguous_targets(&self) -> Vec<ProbedFrom> {
        let mut ambiguous = Vec::new();
        for target in TargetNo::all(&self.targets) {
            let mut rows: Vec<RowNo> = self.plan.rows_of(target).collect();
            rows.retain(|row| {
                self.rows[*row].scope() == Some(AddressScope::Private)
                    && self.network_of(*row).is_some()
            });
            if rows.windows(2).any(|pair| self.network_of(pair[0]) != self.network_of(pair[1])) {
                ambiguous.push(self.probed_from(target, &rows));
            }
        }
        ambiguous
    }

    /// Returns whether the target was responding, according to the latest known state of the
    /// agent-target pair `row`.
    fn last_reached(&self, row: RowNo) -> bool {
        let latest = self.timelines.row(row).latest();
        latest.is_some_and(|(state, _)| state.is_responding() == Some(true))
    }

    fn network_of(&self, row: RowNo) -> Option<Network> {
        self.agents[self.plan.agents[row]].network()
    }

    fn probed_from(&self, target: TargetNo, rows: &[RowNo]) -> ProbedFrom {
        ProbedFrom {
            target: self.target_config(target).name.clone(),
            agents: rows.iter().map(|row| self.rows[*row].agent.clone()).collect(),
        }
    }
}

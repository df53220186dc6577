//! Finds targets whose address is ambiguous. For example, `192.168.1.1` is a different device for
//! agents in different LANs.

use super::agents::{Agents, Network, Origin};
use super::rows::Rows;
use crate::base::units::AddressScope;
use crate::manager::evaluate::layout::{RowNo, TargetNo};
use crate::model::Name;

/// A target and a list of agents that probe it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ProbedFrom {
    pub target: Name,
    pub agents: Vec<Name>,
}

/// The rows, together with the networks of their agents.
pub(super) struct Networks<'a> {
    pub rows: &'a Rows,
    pub agents: &'a Agents,
}

impl Networks<'_> {
    /// Returns the targets that a new agent connecting from `origin` should not probe, because
    /// their loopback or private address would refer to a different device on that agent's network.
    ///
    /// Only targets that are up are returned. Each comes with the agents that can currently reach
    /// it, so that the caller can restrict ("pin") the target to those agents.
    pub fn targets_to_pin(&self, origin: Origin) -> Vec<ProbedFrom> {
        let mut to_pin = Vec::new();
        if !origin.is_outside() {
            return to_pin;
        }
        for target in TargetNo::all(&self.rows.layout().targets) {
            if self.rows.timelines().target(target).state().is_responding() != Some(true) {
                continue;
            }
            let reaching: Vec<RowNo> =
                self.rows.layout().rows_of(target).filter(|row| self.last_reached(*row)).collect();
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
    pub fn ambiguous_targets(&self) -> Vec<ProbedFrom> {
        let mut ambiguous = Vec::new();
        for target in TargetNo::all(&self.rows.layout().targets) {
            let mut rows: Vec<RowNo> = self.rows.layout().rows_of(target).collect();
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
        let latest = self.rows.timelines().row(row).latest();
        latest.is_some_and(|(state, _)| state.is_responding() == Some(true))
    }

    fn network_of(&self, row: RowNo) -> Option<Network> {
        self.agents[self.rows.layout().agents[row]].network()
    }

    fn probed_from(&self, target: TargetNo, rows: &[RowNo]) -> ProbedFrom {
        ProbedFrom {
            target: self.rows.target_config(target).name.clone(),
            agents: rows.iter().map(|row| self.rows[*row].agent.clone()).collect(),
        }
    }
}

//! The table of sites in the short form of `status`, with one line per site.
//!
//! Each group counts as a site, and so does each agent that is in no group. A target belongs to the
//! site of its group. If it has no group and only one agent probes it, it belongs to that agent's
//! site.

use std::collections::HashMap;

use crate::base::sort::CompactSort;
use crate::base::text::table::following_table;
use crate::base::units::format_count;
use crate::manager::board::{Snapshot, TargetStatus};
use crate::model::Name;
use crate::model::config::Fleet;

/// The site label for targets that are in no group and are probed by several agents. The label is
/// not a valid name, so it can't clash with a real site.
const OTHERS: &str = "(others)";

/// The number of targets and agents in each state at one site. A site is a group, or an agent that
/// is in no group.
#[derive(Default)]
struct Site {
    up: u64,
    muted: u64,
    unhealthy: u64,
    agents: u64,
    connected: u64,
}

impl Site {
    fn is_healthy(&self) -> bool {
        self.unhealthy == 0 && self.connected == self.agents
    }

    fn add_target(&mut self, target: &TargetStatus<'_>) {
        if target.needs_attention() {
            self.unhealthy += 1;
        } else if target.muted.is_some() {
            self.muted += 1;
        } else {
            self.up += 1;
        }
    }

    fn describe_targets(&self) -> String {
        let mut parts = Vec::new();
        for (count, label) in [(self.up, "up"), (self.muted, "muted"), (self.unhealthy, "not OK")] {
            if count > 0 {
                parts.push(format!("{} {label}", format_count(count)));
            }
        }
        if parts.is_empty() { "none".to_string() } else { parts.join(", ") }
    }

    fn describe_agents(&self) -> String {
        match self.agents {
            0 => String::new(),
            agents if agents == self.connected => format!("{agents} connected"),
            agents => format!("{} of {agents} connected", self.connected),
        }
    }
}

/// Formats the table of sites, sorted by name with the healthy sites first. A site is a group, or
/// an agent that is in no group.
pub(super) fn sites_table(snapshot: &Snapshot, fleet: &Fleet) -> String {
    let mut sites: HashMap<String, Site> = HashMap::new();
    for agent in &snapshot.agents {
        for name in sites_of_agent(fleet, &agent.name) {
            let site = sites.entry(name.to_string()).or_default();
            site.agents += 1;
            site.connected += u64::from(agent.is_connected());
        }
    }

    let groups: HashMap<_, _> = fleet.targets.iter().map(|t| t.name_and_group()).collect();
    for target in snapshot.targets_by_severity() {
        let name = match (groups.get(target.name), &target.rows[..]) {
            (Some(Some(group)), _) => group.to_string(),
            (_, [row]) => sites_of_agent(fleet, &row.agent)[0].to_string(),
            _ => OTHERS.to_string(),
        };
        sites.entry(name).or_default().add_target(&target);
    }

    let mut sites: Vec<(String, Site)> = sites.into_iter().collect();
    sites.compact_sort_by_key(|(name, site)| (!site.is_healthy(), name.clone()));
    let rows =
        sites.into_iter().map(|(name, it)| [name, it.describe_targets(), it.describe_agents()]);
    following_table(["SITE", "TARGETS", "AGENTS"], rows.collect())
}

/// Returns the names of the sites that the agent belongs to. Each of the agent's groups counts as a
/// site. An agent that is in no group is its own site, named after the agent.
fn sites_of_agent(fleet: &Fleet, agent: &Name) -> Vec<Name> {
    let groups = fleet.groups_of(agent);
    if groups.is_empty() { vec![agent.clone()] } else { groups }
}

//! Validation of the rules that span several keys or entries of a fleet file: names are unique,
//! references resolve, timeouts fit their intervals, and remote agents have keys.

use std::collections::{HashMap, HashSet};

use super::credentials::check_credentials;
use super::heartbeats::check_heartbeats;
use super::{Contact, Fleet, FleetTarget, KeyRule, missing_key_message};
use crate::base::hint;
use crate::base::units::format_duration;
use crate::config::INTERVAL_DEFAULT;
use crate::config::parse_context::{Problems, unknown_name_message};
use crate::model::maintenance::Pattern;
use crate::model::{DownWhen, Name};

/// Maximum number of steps in a `depends_on` chain.
const DEPENDS_MAX: usize = 16;

/// Maps each target's name to its index in [`Fleet::targets`].
type TargetIndex<'a> = HashMap<&'a Name, usize>;

/// Checks the rules that involve the whole fleet, such as the uniqueness of names. The individual
/// configuration keys have already been parsed.
pub(super) fn validate(fleet: &Fleet, rule: KeyRule) -> Problems {
    let mut problems = Problems::default();
    check_unique("agents", fleet.agents.iter().map(|agent| &agent.name), &mut problems);
    check_unique("groups", fleet.groups.iter().map(|group| &group.name), &mut problems);
    check_unique("targets", fleet.targets.iter().map(|target| &target.name), &mut problems);
    check_unique("alerts", fleet.alerts.iter().map(|alert| &alert.name), &mut problems);
    check_unique("export", fleet.export.iter().map(|export| &export.name), &mut problems);

    let defaults = &fleet.defaults.settings;
    if defaults.timeout > Some(defaults.interval.unwrap_or(INTERVAL_DEFAULT)) {
        problems.report("defaults.timeout", || "the timeout is longer than the interval".into());
    }

    let target_index = index_targets(fleet);
    check_agents(fleet, rule, &target_index, &mut problems);
    check_targets(fleet, &target_index, &mut problems);
    check_heartbeats(fleet, &mut problems);
    check_credentials(fleet, &mut problems);
    for (path, pattern) in fleet.unmatched_patterns() {
        problems.report(path, || fleet.no_match_message(pattern.as_str()));
    }
    problems
}

/// Checks the names of the targets in a file that has other problems. The remaining rules have to
/// wait, because a value that couldn't be read would make them report mistakes that aren't there.
pub(super) fn validate_names(fleet: &Fleet) -> Problems {
    let mut problems = Problems::default();
    let is_nameless = |target: &FleetTarget| {
        target.name == Name::default()
            || (target.address == Default::default() && target.is_named_by_address())
    };
    if fleet.targets.iter().any(is_nameless) {
        return problems;
    }
    // A name that is derived from the address may stand in for one that couldn't be read.
    let named = fleet.targets.iter().enumerate().filter(|(_, it)| !it.is_named_by_address());
    report_duplicates("targets", named.map(|(index, it)| (index, &it.name)), &mut problems);
    let target_index = index_targets(fleet);
    for index in 0..fleet.targets.len() {
        check_parents(fleet, index, &target_index, &mut problems);
    }
    problems
}

fn index_targets(fleet: &Fleet) -> TargetIndex<'_> {
    fleet.targets.iter().enumerate().map(|(index, target)| (&target.name, index)).collect()
}

/// Reports duplicate names in the top-level list called `list`.
fn check_unique<'n>(list: &str, names: impl Iterator<Item = &'n Name>, problems: &mut Problems) {
    report_duplicates(list, names.enumerate(), problems);
}

fn report_duplicates<'n>(
    list: &str,
    names: impl Iterator<Item = (usize, &'n Name)>,
    problems: &mut Problems,
) {
    let mut seen = HashMap::new();
    for (index, name) in names {
        if let Some(previous) = seen.insert(name, index) {
            problems.report(format_args!("{list}[{index}].name"), || {
                format!("\"{name}\" is already used by {list}[{previous}]")
            });
        }
    }
}

/// Reports agents on non-loopback addresses that lack a required key, and `anchors` (the targets
/// that test an agent's uplink) that don't exist or that the agent doesn't probe.
fn check_agents(fleet: &Fleet, rule: KeyRule, target_index: &TargetIndex, problems: &mut Problems) {
    for (index, agent) in fleet.agents.iter().enumerate() {
        let name = &agent.name;
        if let Contact::Dial(address) = &agent.contact {
            let needs_key = rule == KeyRule::Required && !address.is_loopback();
            if needs_key && fleet.key_file_of(agent).is_none() {
                problems.report(format_args!("agents[{index}].address"), || {
                    format!(
                        "{}: remove this entry and run {}, or add \"key_file\" here or in \"defaults\"",
                        missing_key_message(address), hint::manager(&format!("invite {name}"))
                    )
                });
            }
        }

        for (position, anchor) in agent.anchors.iter().enumerate() {
            let path = format!("agents[{index}].anchors[{position}]");
            match target_index.get(anchor).map(|target| &fleet.targets[*target]) {
                None => problems.report(path, || fleet.no_match_message(anchor.as_str())),
                Some(target) if !target.probed_by(name) => {
                    problems.report(path, || format!("this agent does not probe \"{anchor}\""));
                }
                Some(_) => {}
            }
        }
    }
}

/// Reports targets that have a timeout longer than their interval, unknown agents, a `down_when`
/// quorum above their number of agents, or dependencies that are unknown, cyclic or too deep.
fn check_targets(fleet: &Fleet, target_index: &TargetIndex, problems: &mut Problems) {
    let agents: HashSet<&Name> = fleet.agents.iter().map(|agent| &agent.name).collect();
    let is_bounded = find_bounded_dependencies(&fleet.targets, target_index);
    for (index, target) in fleet.targets.iter().enumerate() {
        let interval = fleet.resolved(target).interval;
        if let Some(timeout) = target.settings.timeout.filter(|timeout| *timeout > interval) {
            problems.report(format_args!("targets[{index}].timeout"), || {
                let timeout = format_duration(timeout);
                format!("{timeout} is longer than the interval of {}", format_duration(interval))
            });
        }

        for (position, agent) in target.probers().unwrap_or_default().iter().enumerate() {
            if !agents.contains(agent) {
                problems.report(format_args!("targets[{index}].agents[{position}]"), || {
                    let known = agents.iter().map(|name| name.as_str());
                    unknown_name_message("agent", agent.as_str(), known)
                });
            }
        }

        let agent_count = target.probers().map_or(agents.len(), <[Name]>::len);
        if let Some(DownWhen::AtLeast(quorum)) = target.settings.down_when
            && quorum as usize > agent_count
        {
            problems.report(format_args!("targets[{index}].down_when"), || {
                format!(
                    "expected at most {agent_count}, the number of agents that probe this target"
                )
            });
        }

        check_parents(fleet, index, target_index, problems);
        if !is_bounded[index] {
            problems.report(format_args!("targets[{index}].depends_on"), || {
                format!(
                    "the dependencies form a cycle, or a chain of more than {DEPENDS_MAX} steps"
                )
            });
        }
    }
}

/// Reports the unknown names in `depends_on` of the target at `index`.
fn check_parents(fleet: &Fleet, index: usize, target_index: &TargetIndex, problems: &mut Problems) {
    for (position, parent) in fleet.targets[index].depends_on.iter().enumerate() {
        if !target_index.contains_key(parent) {
            problems.report(format_args!("targets[{index}].depends_on[{position}]"), || {
                fleet.no_match_message(parent.as_str())
            });
        }
    }
}

/// Returns, for each target, whether all of its `depends_on` chains end within [`DEPENDS_MAX`]
/// steps.
///
/// Each round marks the targets whose dependencies were all marked in the previous round, so a
/// target that leads into a cycle is never marked. Unknown names are reported separately and end a
/// chain here.
fn find_bounded_dependencies(targets: &[FleetTarget], target_index: &TargetIndex) -> Vec<bool> {
    let mut is_bounded = vec![false; targets.len()];
    for _ in 0..=DEPENDS_MAX {
        let previous = is_bounded.clone();
        for (index, target) in targets.iter().enumerate() {
            let mut parents = target.depends_on.iter().filter_map(|name| target_index.get(name));
            is_bounded[index] = parents.all(|parent| previous[*parent]);
        }
    }
    is_bounded
}

impl Fleet {
    /// Returns each pattern that matches no target or group, with its path in the fleet file, such
    /// as `alerts[0].targets[1]`. The pattern `*` is valid even in an empty fleet.
    pub(crate) fn unmatched_patterns(&self) -> Vec<(String, &Pattern)> {
        let mut lists = Vec::new();
        for (index, window) in self.maintenance.iter().enumerate() {
            lists.push((format!("maintenance[{index}].targets"), &window.targets));
        }
        for (index, alert) in self.alerts.iter().enumerate() {
            lists.push((format!("alerts[{index}].targets"), &alert.targets));
        }
        for (index, export) in self.export.iter().enumerate() {
            lists.push((format!("export[{index}].targets"), &export.targets));
        }
        lists.extend(self.page.hide.iter().map(|hide| ("page.hide".to_string(), hide)));

        let mut unmatched = Vec::new();
        for (path, patterns) in lists {
            for (index, pattern) in patterns.iter().enumerate() {
                if pattern.as_str() != "*" && !self.matches_any(pattern) {
                    unmatched.push((format!("{path}[{index}]"), pattern));
                }
            }
        }
        unmatched
    }
}

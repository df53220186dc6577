//! Decides which messages wake people. Delivery only translates this into each service's priorities.

use std::collections::{HashMap, HashSet};

use crate::fleet::{Fleet, FleetTarget};
use crate::model::Name;
use crate::model::alert::{Condition, Subject, Urgency};

/// What a problem's urgency depends on, besides its condition.
#[derive(Debug, Clone, Copy, Default)]
pub struct Stakes {
    /// Whether it does as much damage as an outage: a site has lost a target that it needs or resolves
    /// no name at all, or a trusted certificate has expired while it was watched.
    pub is_like_outage: bool,
    /// Whether it must wake nobody: the user has said so, or a site [may await DNS](super::site::may_await_dns).
    pub is_minor: bool,
}

pub fn of(condition: Condition, stakes: Stakes) -> Urgency {
    match condition.urgency() {
        Urgency::Info => Urgency::Info,
        _ if stakes.is_minor => Urgency::Warning,
        _ if stakes.is_like_outage => Urgency::Urgent,
        urgency => urgency,
    }
}

/// Returns the subjects whose problems wake nobody, according to the `urgent` keys of the fleet file.
///
/// A failure that hides an urgent target is urgent too: that of its dependency, of the only
/// site that probes it, or of the manager's site, unless that site's agent has `urgent=false` itself.
pub fn minor_subjects(fleet: &Fleet) -> HashSet<Subject> {
    let default = fleet.is_urgent_by_default();
    let (mut urgent, others): (Vec<&FleetTarget>, Vec<&FleetTarget>) =
        fleet.targets.iter().partition(|target| target.urgent.unwrap_or(default));
    urgent.retain(|target| !target.paused && !target.has_alerts_off);

    let mut minor = HashSet::new();
    let hiding = dependencies(&urgent, fleet);
    for FleetTarget { name, .. } in others {
        minor.insert(Subject::Certificate(name.clone()));
        if !hiding.contains(name) {
            minor.extend([Subject::Target(name.clone()), Subject::Locations(name.clone())]);
        }
    }
    let sole_probers: HashSet<&Name> =
        urgent.iter().filter_map(|target| sole_prober(target, fleet)).collect();
    let is_anything_urgent =
        !urgent.is_empty() || fleet.agents.iter().any(|agent| agent.urgent == Some(true));
    for agent in &fleet.agents {
        let hides_urgent =
            sole_probers.contains(&agent.name) || (agent.is_built_in() && is_anything_urgent);
        if !agent.urgent.unwrap_or(default || hides_urgent) {
            minor.insert(Subject::Agent(agent.name.clone()));
        }
    }
    minor
}

/// Returns everything that one of `targets` depends on, directly or not.
fn dependencies<'f>(targets: &[&'f FleetTarget], fleet: &'f Fleet) -> HashSet<&'f Name> {
    let dependants = fleet.targets.iter().filter(|target| !target.depends_on.is_empty());
    let parents: HashMap<&Name, &[Name]> =
        dependants.map(|target| (&target.name, &target.depends_on[..])).collect();
    let mut pending: Vec<&Name> = targets.iter().flat_map(|target| &target.depends_on).collect();
    let mut found = HashSet::new();
    while let Some(name) = pending.pop() {
        if found.insert(name) {
            pending.extend(parents.get(name).copied().unwrap_or_default());
        }
    }
    found
}

fn sole_prober<'f>(target: &'f FleetTarget, fleet: &'f Fleet) -> Option<&'f Name> {
    match (target.assigned_agents(), &fleet.agents[..]) {
        (Some([only]), _) => Some(only),
        (None, [only]) => Some(&only.name),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn the_managers_site_is_urgent_if_it_hides_anything_urgent() {
        for (local, shop, till, is_urgent) in [
            ("", "", "", false),
            ("", "", r#", "urgent": true"#, true),
            ("", "", r#", "urgent": true, "paused": true"#, false),
            ("", r#", "urgent": true"#, "", true),
            (r#", "urgent": false"#, "", r#", "urgent": true"#, false),
        ] {
            let text = format!(
                r#"{{"defaults": {{"urgent": false}}, "local": true,
                "agents": [{{"name": "local"{local}}}, {{"name": "shop", "dials_in": true{shop}}}],
                "targets": [{{"name": "till", "address": "a:1", "agents": ["shop"]{till}}}]}}"#
            );
            let minor = minor_subjects(&parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap());
            let own_site = Subject::Agent("local".parse().unwrap());
            assert_eq!(minor.contains(&own_site), !is_urgent, "{text}");
        }
    }

    #[test]
    fn a_failure_that_hides_an_urgent_target_is_urgent_too() {
        let text = r#"{"defaults": {"urgent": false},
            "agents": [{"name": "practice", "dials_in": true}, {"name": "home", "dials_in": true},
                {"name": "hut", "dials_in": true, "urgent": false}, {"name": "shop", "dials_in": true, "urgent": true}],
            "targets": ["router a:1", {"name": "switch", "address": "a:2", "depends_on": ["router"], "urgent": false},
                {"name": "server", "address": "a:3", "depends_on": ["switch"], "agents": ["practice"], "urgent": true},
                {"name": "printer", "address": "a:4", "depends_on": ["server"]},
                {"name": "web", "address": "a:5", "urgent": true},
                {"name": "pump", "address": "a:6", "agents": ["hut"], "urgent": true},
                {"name": "old", "address": "a:7", "agents": ["home"], "depends_on": ["printer"], "urgent": true, "paused": true}]}"#;
        let minor = minor_subjects(&parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap());
        let mut found: Vec<String> =
            minor.iter().map(|it| format!("{} {}", it.key(), it.name())).collect();
        found.sort_unstable();
        assert_eq!(
            found,
            [
                "agent home",
                "agent hut",
                "certificate printer",
                "certificate router",
                "certificate switch",
                "places printer",
                "target printer"
            ]
        );
    }
}

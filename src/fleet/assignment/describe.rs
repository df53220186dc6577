//! Explains who probes a target and why, and warns where the user should choose.

use std::collections::BTreeMap;

use super::placement::{Placement, Placements, Stage, written_scope};
use super::{Candidate, Outcome, Roster, Rule, Sighting};
use crate::base::hint;
use crate::base::text::{format_list, limit_lines};
use crate::base::units::AddressScope;
use crate::fleet::{Fleet, FleetTarget};
use crate::model::Name;

/// Maximum number of agents or targets that a message lists by name.
pub(super) const NAMED_MAX: usize = 10;
pub(super) const HOW_TO_CHOOSE: &str = "to choose, set the target's \"agents\"";

impl Fleet {
    /// Returns a phrase such as `attic, because its group says so`, which completes "probed by".
    /// The fleet must have been [assigned](Fleet::assign) with the same `placements`.
    pub(crate) fn describe_probers(&self, target: &FleetTarget, placements: &Placements) -> String {
        let agents = self.agents.iter().map(|agent| agent.name.clone());
        let agents: Vec<Name> = match target.assigned_agents() {
            Some(assigned) => assigned.to_vec(),
            None => agents.filter(|agent| target.probed_by(agent)).collect(),
        };
        let who = if agents.is_empty() { "nobody".into() } else { format_list(&agents, NAMED_MAX) };
        format!("{who}, because {}", self.reasons(target, placements.of(target)).join(", and "))
    }

    /// Returns a log line for the targets that have other agents than in `before`, which is the
    /// same fleet with earlier placements.
    pub(crate) fn reassignments_since(&self, before: &Fleet, now: &Placements) -> Vec<String> {
        let pairs = self.targets.iter().zip(&before.targets);
        let changed = pairs.filter(|(target, old)| {
            let mut agents = self.agents.iter().map(|agent| &agent.name);
            agents.any(|agent| target.probed_by(agent) != old.probed_by(agent))
        });
        self.describe_all(changed.map(|(target, _)| target), now)
    }

    /// Returns a line that says who probes `targets` and why, or several lines if they differ.
    pub(crate) fn describe_all<'t>(
        &self,
        targets: impl Iterator<Item = &'t FleetTarget>,
        placements: &Placements,
    ) -> Vec<String> {
        let mut names: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for target in targets {
            let description = self.describe_probers(target, placements);
            names.entry(description).or_default().push(target.name.as_str());
        }
        let lines = names.iter().map(|(description, names)| {
            format!("{}: probed by {description}", format_list(names, NAMED_MAX))
        });
        lines.collect()
    }

    fn reasons(&self, target: &FleetTarget, placement: Option<&Placement>) -> Vec<String> {
        let reason = match &target.group {
            _ if target.agents.is_some() => "its \"agents\" key says so".to_string(),
            Some(group) if target.derived.group_agents.is_some() => {
                format!("its group {group} says so")
            }
            _ if target.kind.is_heartbeat() => {
                "a heartbeat that names no agent checks in at the manager".to_string()
            }
            _ if target.has_credentials() => {
                "credentials reach only the agents that a target or its group names".to_string()
            }
            _ => return Roster::of(self).reasons(target, placement),
        };
        vec![reason]
    }

    /// Returns a warning for each of `targets` that the rules may have given to the wrong agents.
    pub(crate) fn placement_warnings(
        &self,
        targets: &[FleetTarget],
        placements: &Placements,
        sighting: &dyn Fn(&FleetTarget, &Name) -> Sighting,
    ) -> Vec<String> {
        let roster = Roster::of(self);
        let mut warnings = Vec::new();
        for target in targets.iter().filter(|target| target.probers().is_none()) {
            let placement = placements.of(target);
            let warning = match placement.and_then(|placement| roster.warning(target, placement)) {
                None if placement.is_some_and(|placement| placement.is_unconfirmed) => {
                    unanswered_warning(self, target, sighting)
                }
                None if placement.is_some_and(Placement::is_held) => None,
                None => roster.withheld_warning(target, sighting),
                warning => warning,
            };
            warnings.extend(warning);
        }
        limit_lines(&mut warnings, NAMED_MAX, |n| format!("the same applies to {n} more"));
        warnings.extend(self.exposure_warnings(targets, Some(placements)));
        warnings
    }
}

/// Warns if an address in the manager's LAN that has never answered has been tried in vain. A
/// target without alerts is expected to be off at times.
fn unanswered_warning(
    fleet: &Fleet,
    target: &FleetTarget,
    sighting: &dyn Fn(&FleetTarget, &Name) -> Sighting,
) -> Option<String> {
    let sightings = fleet.agents.iter().map(|agent| sighting(target, &agent.name));
    let unanswered: Vec<Sighting> =
        sightings.filter(|seen| seen.outcome == Outcome::Unanswered).collect();
    let is_refused = unanswered.iter().any(|seen| seen.is_refused);
    let finding = if is_refused { "refuses connections" } else { "has never answered" };
    let has_other_sites = fleet.all_agents().any(|agent| !target.probed_by(&agent.name));
    (has_other_sites && !unanswered.is_empty() && !target.has_alerts_off).then(|| {
        format!(
            "{name}: {} {finding} in the manager's network; if the device is at another site, add \
             it with --group SITE, or run: {}",
            target.address.host,
            hint::manager(&format!("set {} group=SITE", target.name)),
            name = target.name
        )
    })
}

impl Roster<'_> {
    /// Lists the agents for which `wanted` decides, or returns `None` if there are none.
    fn agents_by_rule(
        &self,
        target: &FleetTarget,
        placement: Option<&Placement>,
        wanted: Rule,
    ) -> Option<String> {
        let rules = self.rules(target, placement).filter(|(_, rule)| *rule == wanted);
        let names: Vec<&str> = rules.map(|(candidate, _)| candidate.agent.name.as_str()).collect();
        (!names.is_empty()).then(|| format_list(&names, NAMED_MAX))
    }

    fn reasons(&self, target: &FleetTarget, placement: Option<&Placement>) -> Vec<String> {
        let mut reasons = Vec::new();
        if self.candidates.len() > 1 || placement.is_some_and(|it| it.stage == Stage::Home) {
            reasons.extend(placement.and_then(|placement| placement.describe(target)));
        }
        for (rule, reason) in [
            (Rule::Secret, "the check has a secret, which is kept from the agents in groups"),
            (Rule::OtherCustomer, "its group has a token, so it is kept from other groups' agents"),
            (
                Rule::MisspeltGroup,
                "its group may be misspelt, so it is kept from other groups' agents",
            ),
            (Rule::Anchor, "it is an anchor of"),
            (Rule::Kept, "it stays with the agents that probed it before the upgrade"),
        ] {
            match self.agents_by_rule(target, placement, rule) {
                Some(agents) if rule == Rule::Anchor => reasons.push(format!("{reason} {agents}")),
                Some(agents) => reasons.push(format!("{reason} ({agents})")),
                None => {}
            }
        }
        if reasons.is_empty() {
            reasons.push("it is not limited to certain agents".to_string());
        }
        reasons
    }

    /// Warns if a check succeeds from none of its agents, and its secret keeps it from others.
    fn withheld_warning(
        &self,
        target: &FleetTarget,
        sighting: &dyn Fn(&FleetTarget, &Name) -> Sighting,
    ) -> Option<String> {
        let excluded = self.agents_by_rule(target, None, Rule::Secret)?;
        let agents = target.assigned_agents()?.iter();
        let seen: Vec<Sighting> = agents.map(|agent| sighting(target, agent)).collect();
        let has_failed = seen.iter().any(|seen| seen.outcome >= Outcome::Unresolved);
        (has_failed && !seen.iter().any(|seen| seen.has_succeeded)).then(|| {
            format!(
                "{}: the check fails from its agents, and its secret is kept from the agents in \
                 groups ({excluded}), which may be the only ones that reach it; {HOW_TO_CHOOSE}",
                target.name
            )
        })
    }

    /// Returns whether an address is held only by agents that may be at a customer's site, and that
    /// nothing in the fleet file connects with the target.
    fn is_held_by_customer(&self, target: &FleetTarget, placement: &Placement) -> bool {
        let mut holders = self.rules(target, Some(placement)).filter(|(candidate, rule)| {
            rule.assigns() && placement.holders.contains(&candidate.agent.name)
        });
        let is_customers =
            |(candidate, rule): (Candidate<'_>, Rule)| candidate.is_grouped && rule != Rule::Anchor;
        placement.stage == Stage::Elsewhere
            && holders.next().is_some_and(is_customers)
            && holders.all(is_customers)
    }

    fn warning(&self, target: &FleetTarget, placement: &Placement) -> Option<String> {
        let name = &target.name;
        if let Some(agents) = self.agents_by_rule(target, Some(placement), Rule::MisspeltGroup) {
            let group = target.group.as_ref()?;
            return Some(format!(
                "{name}: the group {group} may be misspelt, so this private address is kept from \
                 {agents}; correct the target's group, or confirm it: {}",
                hint::manager(&format!("set group:{group} title={group}"))
            ));
        }
        if placement.is_held() && !placement.is_unconfirmed && !placement.rivals.is_empty() {
            let holders = format_list(&placement.holders, NAMED_MAX);
            let rivals = format_list(&placement.rivals, NAMED_MAX);
            return Some(format!(
                "{name}: the private address {} has answered in different networks, where it may \
                 be a different device: to {holders}, and to {rivals}; {HOW_TO_CHOOSE}",
                target.address.host
            ));
        }
        if target.is_on_loopback() && placement.stage == Stage::Elsewhere {
            let others = self.agents_by_rule(target, Some(placement), Rule::OtherPlace)?;
            return Some(format!(
                "{name}: {} means one host, so it is checked only by {}, where it \
                 answered first, not by {others}; {HOW_TO_CHOOSE}",
                target.address.host,
                format_list(&placement.holders, NAMED_MAX)
            ));
        }
        if self.is_held_by_customer(target, placement) {
            return Some(format!(
                "{name}: the private address {} has answered only at a group's site, where it may \
                 be a different device: to {}; {HOW_TO_CHOOSE}, or put it in that group",
                target.address.host,
                format_list(&placement.holders, NAMED_MAX)
            ));
        }
        // Leave out the agents that the rules would assign anyway.
        let fresh = Placement { kept: Vec::new(), ..placement.clone() };
        let mut surplus = Vec::new();
        let rules = self.rules(target, Some(placement)).zip(self.rules(target, Some(&fresh)));
        for ((candidate, rule), (_, new_rule)) in rules {
            let is_settled = fresh.is_held() || new_rule == Rule::OtherCustomer;
            if rule == Rule::Kept && !new_rule.assigns() && is_settled {
                surplus.push(candidate.agent.name.as_str());
            }
        }
        (!surplus.is_empty()).then(|| {
            format!(
                "{name}: still probed by {}, which would not get a new target with this address \
                 and group; {HOW_TO_CHOOSE}",
                format_list(&surplus, NAMED_MAX)
            )
        })
    }
}

impl Placement {
    fn describe(&self, target: &FleetTarget) -> Option<String> {
        let scope = written_scope(target);
        let subject = match scope {
            _ if self.stage == Stage::Pinned => {
                return Some("an earlier release chose them for its address".to_string());
            }
            Some(AddressScope::Own) if !self.private_for.is_empty() => {
                let finding = match self.stage {
                    Stage::Home if target.derived.is_down_on_any => {
                        "has answered in the manager's network"
                    }
                    Stage::Home => "means the manager's host",
                    _ => "has answered on that host",
                };
                return Some(format!("its loopback address {finding}"));
            }
            Some(AddressScope::Private) => "its private address",
            None if !self.private_for.is_empty() => "its name has a private address, which",
            _ => return None,
        };
        Some(match self.stage {
            Stage::Home if self.is_unconfirmed => format!("{subject} is in the manager's network"),
            Stage::Home => format!("{subject} has answered in the manager's network"),
            Stage::Elsewhere => {
                let holders = format_list(&self.holders, NAMED_MAX);
                let how = if self.rivals.is_empty() { "only" } else { "first" };
                format!("{subject} has answered {how} in the network of {holders}")
            }
            Stage::Unanswered => {
                format!("{subject} has answered none of them yet, or only refused them")
            }
            _ => format!(
                "{subject} has not answered yet; once it does, only the agents in its network keep probing it"
            ),
        })
    }
}

//! Explains who probes a target and why, and warns where the user should choose.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::iter::once;

use super::placement::{Placement, Placements, Stage, written_scope};
use super::waiting::group_without_agents;
use super::{BUILT_IN_ONLY, Candidate, Outcome, Roster, Rule, Sighting};
use crate::base::hint;
use crate::base::secret::Secrecy;
use crate::base::text::{Join, format_list, limit_lines, list_if_any};
use crate::base::units::AddressScope;
use crate::fleet::{BUILT_IN, Fleet, FleetTarget};
use crate::model::Name;
use crate::model::wording::NOT_MEASURED;

/// Maximum number of agents or targets that a message lists by name.
const NAMED_MAX: usize = 10;
/// Maximum length of the names in one line of the log, which cuts off long lines.
const LOGGED_NAMES_BYTES_MAX: usize = 1_400;
const HOW_TO_CHOOSE: &str = "to choose, set the target's \"agents\"";

/// A sentence about a target, and the agents that would have to be named in order to probe it.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Explanation {
    text: String,
    left_out: Vec<Name>,
    /// The agents that would have to be named too, in order to go on probing it.
    current: Vec<Name>,
    /// Whether the address means another device in each network.
    is_local: bool,
}

impl Explanation {
    /// Explains why a target waits for an agent in its `group`.
    fn of_waiting(group: &Name, fleet: &Fleet) -> Explanation {
        let invite = fleet.invite_command(group);
        let text = format!(
            "{NOT_MEASURED} until the group {group} has an agent, because a private address is a \
             different device in each network; to give it one, run: {invite}"
        );
        Explanation { text, left_out: BUILT_IN_ONLY.to_vec(), current: Vec::new(), is_local: true }
    }

    /// Returns the text, followed by the command that gives one of `targets` to such an agent.
    fn with_remedy(&self, targets: &[&str]) -> String {
        let (who, agent) = match &self.left_out[..] {
            [] => return self.text.clone(),
            [agent] => (agent.as_str(), agent.as_str()),
            _ => ("one of them", "AGENT"),
        };
        let target = if let [target] = targets { target } else { "NAME" };
        let agents = once(agent).chain(self.current.iter().map(Name::as_str)).join(",");
        let command = hint::manager(&format!("set {target} agents={agents}"));
        if self.is_local {
            let who = if who == BUILT_IN { "the manager" } else { who };
            format!("{}; if the device is in the network of {who}, run: {command}", self.text)
        } else {
            format!("{}; if {who} should probe it, run: {command}", self.text)
        }
    }
}

fn names_by_explanation<'t>(
    explanations: impl Iterator<Item = (&'t Name, Explanation)>,
) -> BTreeMap<Explanation, Vec<&'t str>> {
    let mut names: BTreeMap<Explanation, Vec<&str>> = BTreeMap::new();
    for (name, explanation) in explanations {
        names.entry(explanation).or_default().push(name.as_str());
    }
    names
}

/// Returns a line for each different explanation, which starts with the names of its targets.
fn summarise<'t>(explanations: impl Iterator<Item = (&'t Name, Explanation)>) -> Vec<String> {
    let names = names_by_explanation(explanations);
    let lines = names.iter().map(|(explanation, names)| {
        format!("{}: {}", format_list(names, NAMED_MAX), explanation.with_remedy(names))
    });
    lines.collect()
}

impl Fleet {
    /// Returns a phrase such as `probed by attic, because its group says so`. The fleet must have
    /// been [assigned](Fleet::assign) with the same `placements`.
    pub(crate) fn describe_probers(&self, target: &FleetTarget, placements: &Placements) -> String {
        Roster::of(self).explain(target, placements).with_remedy(&[target.name.as_str()])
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

    /// Returns log lines that name each target that starts to wait, or that loses a customer's agent
    /// because of its path. The catalogue must not have been updated since the fleet was assigned.
    pub(crate) fn withdrawals(&self, placements: &Placements) -> Vec<String> {
        let roster = Roster::of(self);
        let mut customers = roster.candidates.clone();
        customers.retain(|Candidate { agent, .. }| {
            roster.customer_agents.contains(&agent.name)
                && self.catalogue.remembers_agent(&agent.name)
        });
        let may_lose = |target: &FleetTarget| {
            !customers.is_empty() && target.has_path() && target.probers().is_none()
        };
        if !self.targets.iter().any(|target| target.is_waiting() || may_lose(target)) {
            return Vec::new();
        }

        let mut affected = Vec::new();
        for (target, previous) in self.targets.iter().zip(self.catalogue.previous_states(self)) {
            let is_affected = match previous {
                _ if target.is_waiting() => previous.is_none_or(|it| !it.was_waiting()),
                Some(previous) if may_lose(target) => {
                    let placement = placements.of(target);
                    let secrecy = target.exchange.secrecy();
                    customers.iter().any(|&it| {
                        previous.agents.is_none_or(|agents| agents.contains(&it.agent.name))
                            && roster.rule(it, target, secrecy, placement) == Rule::Path
                    })
                }
                _ => false,
            };
            affected
                .extend(is_affected.then(|| (&target.name, roster.explain(target, placements))));
        }
        let mut lines = Vec::new();
        for (explanation, names) in names_by_explanation(affected.into_iter()) {
            let longest = names.iter().map(|name| name.len() + ", ".len()).fold(1, usize::max);
            for names in names.chunks(LOGGED_NAMES_BYTES_MAX / longest) {
                lines.push(format!("{}: {}", names.join(", "), explanation.with_remedy(names)));
            }
        }
        lines
    }

    /// Returns a line that says who probes `targets` and why, or several lines if they differ.
    pub(crate) fn describe_all<'t>(
        &self,
        targets: impl Iterator<Item = &'t FleetTarget>,
        placements: &Placements,
    ) -> Vec<String> {
        let roster = Roster::of(self);
        summarise(targets.map(|target| (&target.name, roster.explain(target, placements))))
    }

    /// Returns a line for each group without agents whose devices among `targets` are probed in the
    /// manager's network. The user may have meant the group to be another site.
    pub(crate) fn describe_devices_at_home<'t>(
        &self,
        targets: impl Iterator<Item = &'t FleetTarget>,
        placements: &Placements,
    ) -> Vec<String> {
        let is_manager_alone = !self.has_separate_agents();
        let mut explanations = Vec::new();
        for target in targets.filter(|target| target.agents.is_none() && !target.is_waiting()) {
            let Some(group) = group_without_agents(target) else { continue };
            if is_manager_alone || target.has_credentials() || placements.is_at_home(target) {
                let text = format!(
                    "probed in the manager's network, because the group {group} has no agent; if it \
                     is another site, run: {}",
                    self.invite_command(group)
                );
                explanations.push((&target.name, Explanation { text, ..Explanation::default() }));
            }
        }
        summarise(explanations.into_iter())
    }

    /// Returns the command that gives `group` an agent, without replacing an existing one.
    pub(crate) fn invite_command(&self, group: &Name) -> String {
        let unused = format!("{group}-agent").parse().ok().filter(|name| !self.lists_agent(name));
        let agent = unused.as_ref().map_or("NAME", Name::as_str);
        hint::manager(&format!("invite {agent} --group {group}"))
    }

    /// Returns lines about the agents that an edit of `before` leaves out. The edit must
    /// not have removed or reordered any targets.
    pub(crate) fn exclusions_since(&self, before: &Fleet, placements: &Placements) -> Vec<String> {
        let roster = Roster::of(self);
        let old_roster = Roster::of(before);
        let mut exclusions = Vec::new();
        let mut by_classes = HashMap::new();
        for (index, target) in self.targets.iter().enumerate() {
            let placement = placements.of(target);
            let old = before.targets.get(index).filter(|old| old.address == target.address);
            let was_named = old.is_some_and(|old| old.probers().is_some());
            let same_check = old.filter(|old| old.exchange == target.exchange);
            let old_class = same_check.map(|old| old_roster.class_of(old, placement));
            let classes = (roster.class_of(target, placement), old_class);
            let exclusion: &Option<Explanation> = by_classes.entry(classes).or_insert_with(|| {
                let known = same_check.map(|old| old_roster.left_out(old, placement));
                let known: HashSet<Name> = known.into_iter().flatten().collect();
                let mut agents = roster.left_out(target, placement);
                agents.retain(|agent| !known.contains(agent));
                roster.exclusion(target, placement, agents)
            });
            let Some(mut exclusion) = exclusion.clone() else { continue };
            // Only the manager has the catalogue and the results that let an agent keep a target.
            if old.is_some() && target.exchange.secrecy() < Secrecy::Likely {
                if was_named && written_scope(target) != Some(AddressScope::Public) {
                    exclusion.text += ", unless they have found it already";
                } else if placement.is_some_and(|it| it.stage == Stage::Elsewhere) {
                    continue;
                }
            }
            exclusions.push((&target.name, exclusion));
        }
        summarise(exclusions.into_iter())
    }

    /// Returns warnings about those `targets` that are waiting, or that the rules may have given to the
    /// wrong agents.
    pub(crate) fn placement_warnings(
        &self,
        targets: &[FleetTarget],
        placements: &Placements,
        sighting: &dyn Fn(&FleetTarget, &Name) -> Sighting,
    ) -> Vec<String> {
        let roster = Roster::of(self);
        let misspelt =
            if self.groups.is_empty() { BTreeMap::new() } else { self.misspelt_groups() };
        let waiting = targets.iter().filter(|target| target.is_waiting() && !target.paused);
        let mut warnings = self.describe_all(waiting, placements);
        for target in targets {
            let typo = target.group.as_ref().and_then(|group| misspelt.get(group));
            if target.is_waiting() {
                warnings.extend(typo.map(|typo| format!("{}: {typo}", target.name)));
                continue;
            }
            if target.probers().is_some() {
                warnings.extend(roster.withheld_warning(target, None, sighting));
                continue;
            }
            let placement = placements.of(target);
            let is_unplaced = !placement.is_some_and(Placement::is_held);
            if let Some(typo) = typo.filter(|_| is_unplaced)
                && !roster.left_out(target, placement).is_empty()
            {
                warnings.push(format!("{}: {typo}", target.name));
            }
            let warning = match placement.and_then(|placement| roster.warning(target, placement)) {
                None if placement.is_some_and(|placement| placement.is_unconfirmed) => {
                    unanswered_warning(self, target, sighting)
                }
                None if placement.is_some_and(Placement::is_held) => None,
                None => roster.withheld_warning(target, placement, sighting),
                warning => warning,
            };
            warnings.extend(warning);
        }
        limit_lines(&mut warnings, NAMED_MAX, |n| format!("the same applies to {n} more"));
        warnings
    }
}

/// Returns why `target` has its agents, unless the manager has chosen them.
fn fixed_reason(target: &FleetTarget) -> Option<String> {
    Some(match &target.group {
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
        _ => return None,
    })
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
    if !has_other_sites || unanswered.is_empty() || target.has_alerts_off {
        return None;
    }
    let FleetTarget { name, address, .. } = target;
    let remedy = match &target.group {
        Some(group) => format!("give its group an agent: {}", fleet.invite_command(group)),
        None => {
            let command = hint::manager(&format!("set {name} group=SITE"));
            format!("add it with --group SITE, or run: {command}")
        }
    };
    Some(format!(
        "{name}: {} {finding} in the manager's network; if the device is at another site, {remedy}",
        address.host
    ))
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
        list_if_any(rules.map(|(candidate, _)| candidate.agent.name.as_str()), NAMED_MAX)
    }

    /// Returns the agents that don't get `target` because they are in a group, or because it has
    /// credentials. Once an agent has found the address, those at other places don't count.
    fn left_out(&self, target: &FleetTarget, placement: Option<&Placement>) -> Vec<Name> {
        if target.named_agents().is_some() || target.kind.is_heartbeat() {
            return Vec::new();
        }
        let found = placement.filter(|it| !it.is_unconfirmed && !it.holders.is_empty());
        let mut agents = Vec::new();
        for (Candidate { agent, .. }, rule) in self.rules(target, placement) {
            let is_kept_out = if target.has_credentials() {
                !agent.is_built_in()
            } else {
                matches!(rule, Rule::Secret | Rule::OtherGroup | Rule::Path)
            };
            if is_kept_out && found.is_none_or(|it| it.admits(target, &agent.name, false)) {
                agents.push(agent.name.clone());
            }
        }
        agents
    }

    /// Says why the agents that are `left_out` don't get `target`, unless there are none.
    fn exclusion(
        &self,
        target: &FleetTarget,
        placement: Option<&Placement>,
        mut left_out: Vec<Name>,
    ) -> Option<Explanation> {
        let reason = if left_out.is_empty() {
            return None;
        } else if target.has_credentials() {
            "it has credentials, so it is kept from the agents that it doesn't name"
        } else if target.exchange.secrecy() >= Secrecy::Likely {
            "it may contain a secret, so it is kept from the agents in groups"
        } else if self.is_of_customer(target) {
            "its group has a token, so it is kept from the agents of other groups"
        } else if target.has_path() && left_out.iter().all(|it| self.customer_agents.contains(it)) {
            "its URL has a path or query, so it is kept from the agents of groups with a token"
        } else {
            "a group's private address isn't tried by the agents of other groups"
        };
        let text = format!("{reason} ({})", format_list(&left_out, NAMED_MAX));
        if target.address.host.is_local() {
            return Some(Explanation { text, left_out, current: Vec::new(), is_local: true });
        }
        // One customer's check is never suggested for another's agent.
        left_out.retain(|agent| !self.is_of_customer(target) || !self.grouped.contains(agent));
        let current = match target.probers() {
            Some(agents) => agents.to_vec(),
            None => self.assignment(target, placement).unwrap_or_default().agents,
        };
        Some(Explanation { text, left_out, current, is_local: false })
    }

    /// Says who probes `target`, and why.
    fn explain(&self, target: &FleetTarget, placements: &Placements) -> Explanation {
        if let Some(group) = target.group.as_ref().filter(|_| target.is_waiting()) {
            return Explanation::of_waiting(group, self.fleet);
        }
        let placement = placements.of(target);
        let mut reasons = Vec::from_iter(fixed_reason(target));
        let left_out = self.left_out(target, placement);
        let has_choice = self.candidates.len() > left_out.len() + 1;
        let exclusion = self.exclusion(target, placement, left_out);
        if reasons.is_empty() {
            if has_choice || placement.is_some_and(|it| it.stage == Stage::Home) {
                reasons.extend(placement.and_then(|placement| placement.describe(target)));
            }
            let anchored = self.agents_by_rule(target, placement, Rule::Anchor);
            reasons.extend(anchored.map(|agents| format!("it is an anchor of {agents}")));
            reasons.extend(exclusion.as_ref().map(|it| it.text.clone()));
        }
        if reasons.is_empty() {
            reasons.push("it is not limited to certain agents".to_string());
        }

        let all = self.fleet.agents.iter().map(|agent| agent.name.clone());
        let agents: Vec<Name> = match target.assigned_agents() {
            Some(assigned) => assigned.to_vec(),
            None => all.filter(|agent| target.probed_by(agent)).collect(),
        };
        let who = if agents.is_empty() { "nobody".into() } else { format_list(&agents, NAMED_MAX) };
        let text = format!("probed by {who}, because {}", reasons.join(", and "));
        Explanation { text, ..exclusion.unwrap_or_default() }
    }

    /// Warns if a check succeeds from none of its agents, and is kept from others.
    fn withheld_warning(
        &self,
        target: &FleetTarget,
        placement: Option<&Placement>,
        sighting: &dyn Fn(&FleetTarget, &Name) -> Sighting,
    ) -> Option<String> {
        let exclusion = self.exclusion(target, placement, self.left_out(target, placement))?;
        let agents = target.assigned_agents()?.iter();
        let seen: Vec<Sighting> = agents.map(|agent| sighting(target, agent)).collect();
        let has_failed = seen.iter().any(|seen| seen.outcome >= Outcome::Unresolved);
        (has_failed && !seen.iter().any(|seen| seen.has_succeeded)).then(|| {
            let name = target.name.as_str();
            format!(
                "{name}: the check fails from its agents, and {}",
                exclusion.with_remedy(&[name])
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
        None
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

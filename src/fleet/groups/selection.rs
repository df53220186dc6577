//! The part of a fleet that an alert receiver or a status page may see.
//!
//! Groups often represent separate sites or customers. Selecting a group must therefore yield only
//! its own targets and agents, never those of another group.

use std::collections::{BTreeSet, HashSet};
use std::hash::BuildHasherDefault;

use crate::fleet::{Catalogue, CatalogueTarget, FORGOTTEN, Fleet, FleetTarget};
use crate::model::maintenance::{Pattern, TargetAndGroup, any_matches, selects_group};
use crate::model::stats::Spans;
use crate::model::{Name, QuickHash, Wall};

/// A subset of a fleet's targets and agents. The default value is the whole fleet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Selection {
    /// The selected targets, or `None` for all of them. During an outage, each receiver looks up every failed
    /// dependency of every target in each round.
    targets: Option<HashSet<Name, BuildHasherDefault<QuickHash>>>,
    /// The fleet's current agents that are not selected.
    excluded_agents: HashSet<Name>,
    /// The current and former agents of other groups that stay hidden even where they have probed a
    /// selected target.
    withheld_agents: HashSet<Name>,
    /// The only agents that may be shown, or `None` if there is no such restriction.
    ///
    /// This is set if the selected groups have their own agents. In that case, `excluded_agents` is
    /// not enough, because it doesn't list agents that have been removed from the fleet.
    allowed_agents: Option<HashSet<Name>>,
    /// The patterns from which the selection was built, or an empty list if the whole fleet is
    /// selected. They are kept so that they can also be matched against historical data.
    patterns: Vec<Pattern>,
    membership: Membership,
}

/// Which parts of the selected targets' histories a [`Selection`] includes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
enum Membership {
    #[default]
    Any,
    /// Only the time in this group, or in no group.
    Only(Option<Name>),
    /// Only the time in which none of these patterns matched the target.
    Except(Vec<Pattern>),
}

impl Selection {
    /// Creates a selection for querying the history of `group`. A target is included only for the
    /// periods in which it belonged to the group.
    pub fn of_group(group: &Name) -> Selection {
        Selection {
            targets: Some(HashSet::default()),
            allowed_agents: Some(HashSet::new()),
            patterns: vec![Pattern::of_group(group)],
            ..Selection::default()
        }
    }

    /// Creates a selection of all targets, as one `agent` sees them.
    pub fn of_agent(agent: &Name) -> Selection {
        Selection { allowed_agents: Some(HashSet::from([agent.clone()])), ..Selection::default() }
    }

    /// Creates a selection of the whole fleet, without the time that targets spent in the groups
    /// among `hidden`.
    pub fn except(hidden: &[Pattern]) -> Selection {
        Selection { membership: Membership::Except(hidden.to_vec()), ..Selection::default() }
    }

    /// Limits queries about the past to the time that each target spent in `group`, or in no group
    /// if that is `None`.
    pub fn within(self, group: Option<&Name>) -> Selection {
        Selection { membership: Membership::Only(group.cloned()), ..self }
    }

    /// Returns whether the selection covers certain groups and nothing else.
    pub fn has_only_groups(&self) -> bool {
        matches!(self.membership, Membership::Only(Some(_)))
            || (!self.patterns.is_empty() && self.patterns.iter().all(Pattern::is_group))
    }

    /// Returns whether all targets of `group` are selected, whatever their names.
    pub fn has_group(&self, group: &Name) -> bool {
        self.patterns.is_empty() || selects_group(&self.patterns, group)
    }

    /// Returns whether a target with this name and group is selected.
    pub fn matches(&self, target: TargetAndGroup<'_>) -> bool {
        let is_member = match &self.membership {
            Membership::Any => true,
            Membership::Only(group) => group.as_ref() == target.1,
            Membership::Except(hidden) => !any_matches(hidden, target),
        };
        is_member && (self.patterns.is_empty() || any_matches(&self.patterns, target))
    }

    /// Returns whether this selection includes the part of `target`'s history during which it
    /// belonged to `group`, or to no group if `group` is `None`.
    pub fn has_part(&self, target: &CatalogueTarget, group: Option<&Name>) -> bool {
        self.matches((&target.label, group))
    }

    /// If `target` is selected only as a member of `group`, returns the last name that it had
    /// there. Its current name may have been given to it by another group.
    pub fn former_name<'t>(
        &self,
        target: &'t CatalogueTarget,
        group: Option<&Name>,
    ) -> Option<&'t Name> {
        (!self.has_part(target, None)).then(|| target.name_in(group))
    }

    /// Returns the periods in which the target's name or group matched this selection. Periods
    /// hidden by `remove --with-data` are omitted.
    pub fn spans_of(&self, target: &CatalogueTarget) -> Spans {
        let groups = target.groups().into_iter();
        let selected = groups.filter(|(_, group)| self.has_part(target, *group));
        Spans::from_iter(selected.map(|(span, _)| span))
    }

    /// Returns when a state of `target` that lasted from `since` to `until` began for this
    /// selection. That is later than `since` if the target was in another group at first.
    pub fn visible_since(
        &self,
        catalogue: &Catalogue,
        target: &Name,
        since: Wall,
        until: Wall,
    ) -> Wall {
        let known = catalogue.listed(target);
        let Some(known) = known.filter(|known| !self.has_part(known, known.group_at(since))) else {
            return since;
        };
        let spans = self.spans_of(known);
        let joined = spans.iter().map(|span| span.from).filter(|from| *from <= until).max();
        joined.map_or(since, |joined| joined.max(since))
    }

    /// Returns whether the target is selected. Targets whose data was hidden by
    /// `remove --with-data` are never selected.
    pub fn has_target(&self, name: &Name) -> bool {
        let is_member = self.targets.as_ref().is_none_or(|targets| targets.contains(name));
        is_member && name.as_str() != FORGOTTEN
    }

    pub fn has_agent(&self, name: &Name) -> bool {
        match &self.allowed_agents {
            Some(allowed) => allowed.contains(name),
            None => !self.excludes_agent(name) && !self.withholds_agent(name),
        }
    }

    /// Returns whether `name` is another group's agent, whose results of shared targets are hidden.
    pub fn withholds_agent(&self, name: &Name) -> bool {
        self.withheld_agents.contains(name)
    }

    /// Returns whether `name` is that of a current agent outside this selection.
    pub fn excludes_agent(&self, name: &Name) -> bool {
        self.excluded_agents.contains(name)
    }

    /// Returns the selected `agents`, followed by `others` if there are more.
    pub fn list_agents<'n>(&self, agents: impl IntoIterator<Item = &'n Name>) -> Vec<&'n str> {
        list_selected(agents, |name| self.has_agent(name))
    }

    /// Returns the selected `targets`, followed by `others` if there are more.
    pub fn list_targets<'n>(&self, targets: impl IntoIterator<Item = &'n Name>) -> Vec<&'n str> {
        list_selected(targets, |name| self.has_target(name))
    }
}

fn list_selected<'n>(
    names: impl IntoIterator<Item = &'n Name>,
    is_selected: impl Fn(&Name) -> bool,
) -> Vec<&'n str> {
    let (selected, others): (Vec<&Name>, Vec<&Name>) =
        names.into_iter().partition(|name| is_selected(name));
    let mut list: Vec<&str> = selected.into_iter().map(Name::as_str).collect();
    if !others.is_empty() {
        list.push("others");
    }
    list
}

impl Fleet {
    /// Returns the targets that match `patterns`, along with the relevant agents.
    ///
    /// An agent is selected if any of the following holds:
    ///
    /// - It is a member of a selected group.
    /// - It probes a selected target, and at least one pattern selects targets by name. For an agent
    ///   of another group, a target doesn't count if a member of a selected group probes it too.
    /// - It is in no group, and probes a selected target whose group has no agents.
    pub(crate) fn select(&self, patterns: &[Pattern]) -> Selection {
        if patterns.contains(&Pattern::any()) {
            return Selection::default();
        }
        let selects_by_name = patterns.iter().any(|pattern| !pattern.is_group());
        let targets: Vec<&FleetTarget> = self.targets_matching(patterns).collect();
        let members = self.members_of(patterns);
        let mut unshared = targets.clone();
        unshared.retain(|target| !members.iter().any(|member| target.probed_by(member)));

        let mut selected_agents = HashSet::new();
        let mut excluded_agents = HashSet::new();
        for agent in self.all_agents() {
            let groups = self.groups_of(&agent.name);
            let links = if groups.is_empty() { &targets } else { &unshared };
            let is_selected = members.contains(&agent.name)
                || links.iter().any(|target| {
                    let is_unassigned = groups.is_empty() && target.derived.group_agents.is_none();
                    (selects_by_name || is_unassigned) && target.probed_by(&agent.name)
                });
            let agents = if is_selected { &mut selected_agents } else { &mut excluded_agents };
            agents.insert(agent.name.clone());
        }

        let mut withheld_agents = HashSet::new();
        if selects_by_name && !members.is_empty() {
            withheld_agents = self.unrelated_agents(patterns);
            withheld_agents.retain(|agent| !selected_agents.contains(agent));
        }

        let groups_have_own_agents =
            !selects_by_name && targets.iter().all(|target| target.derived.group_agents.is_some());
        Selection {
            targets: Some(targets.into_iter().map(|target| target.name.clone()).collect()),
            excluded_agents,
            withheld_agents,
            allowed_agents: groups_have_own_agents.then_some(selected_agents),
            patterns: patterns.to_vec(),
            membership: Membership::Any,
        }
    }

    /// Returns the agents of the groups that `patterns` select.
    fn members_of(&self, patterns: &[Pattern]) -> BTreeSet<&Name> {
        let selected = self.groups.iter().filter(|group| selects_group(patterns, &group.name));
        selected.flat_map(|group| &group.agents).collect()
    }

    /// Returns the current and former agents of groups outside `patterns`, except those that have
    /// probed a target which is selected by name and not shared with the selected groups.
    fn unrelated_agents(&self, patterns: &[Pattern]) -> HashSet<Name> {
        let mut members = self.members_of(patterns);
        let mut others: HashSet<&Name> = self.groups.iter().flat_map(|it| &it.agents).collect();
        let current: HashSet<&Name> = self.all_agents().map(|agent| &agent.name).collect();
        for (group, agent) in self.catalogue.all_memberships() {
            if current.contains(agent) {
                continue;
            }
            if selects_group(patterns, group) {
                members.insert(agent);
            } else {
                others.insert(agent);
            }
        }
        others.retain(|agent| !members.contains(agent));

        // The catalogue may not know yet what a new member probes.
        let shared: HashSet<&Name> = self
            .targets_matching(patterns)
            .filter(|target| members.iter().any(|member| target.probed_by(member)))
            .map(|target| &target.name)
            .collect();
        for target in self.catalogue.targets() {
            if any_matches(patterns, (&target.label, None)) && !shared.contains(&target.label) {
                let probers = self.catalogue.candidate_agents(target);
                if probers.is_disjoint(&members) {
                    others.retain(|agent| !probers.contains(agent));
                }
            }
        }
        others.into_iter().cloned().collect()
    }

    /// Returns a warning for each receiver and export that selects a shared target, but not all the
    /// sites that probe it.
    pub(crate) fn withheld_site_warnings(&self) -> Vec<String> {
        let alerts = self.alerts.iter().map(|rule| ("alert", &rule.name, &rule.targets));
        let exports = self.export.iter().map(|rule| ("export", &rule.name, &rule.targets));
        let mut warnings = Vec::new();
        for (section, name, patterns) in alerts.chain(exports) {
            let selection = self.select(patterns);
            let mut sites: Vec<&str> = Vec::new();
            for agent in self.all_agents().filter(|agent| selection.withholds_agent(&agent.name)) {
                if self.targets_matching(patterns).any(|target| target.probed_by(&agent.name)) {
                    sites.push(agent.name.as_str());
                }
            }
            if !sites.is_empty() {
                warnings.push(format!(
                    "{section} {name} leaves out other groups' sites that only share a target with it: {}; to include a site, add its group to targets",
                    sites.join(", ")
                ));
            }
        }
        warnings
    }

    /// Returns whether `patterns` name the site of `agent`, or select one of its groups.
    pub(crate) fn selects_site(&self, patterns: &[Pattern], agent: &Name) -> bool {
        patterns.contains(&Pattern::of_site(agent))
            || self.groups_of(agent).iter().any(|group| selects_group(patterns, group))
    }
}

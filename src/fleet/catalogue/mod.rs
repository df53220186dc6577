//! The catalogue: the history of every target's configuration, kept under a target ID that never
//! changes.
//!
//! Records and the fleet file identify a target only by its name, and a name can be reused for
//! another device or customer. Whenever a fleet is loaded, [`identify`] therefore decides which of
//! its targets are already known, and [`update`] appends an [`entry`] for everything that changed.
//! [`build`] turns the entries into the tables that this module queries, and [`matcher`] uses those
//! tables to find the target of each record.
//!
//! The rest of the manager refers to a target by its *label*, a name that is unique within one
//! catalogue. The label of a target in the fleet is its name. A removed target keeps its last name
//! as its label, and gets a suffix if another target has taken that name.
//!
//! Nothing here does I/O or reads the clock.

mod build;
mod entry;
mod former_agents;
mod graft;
mod identify;
mod matcher;
mod migrate;
mod revisions;
mod side_files;
mod stored;
mod target;
mod terms;
mod update;
mod windows;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use super::{Fleet, Selection, Settings};

use crate::base::units::Cidr;
use crate::model::maintenance::{Pattern, Span, any_matches};
use crate::model::stats::Spans;
use crate::model::{ByName, Name, Versioned, Wall};
use entry::{Entry, Membership};
use revisions::Rewrite;
use target::Version;
use terms::TermsHistory;
use windows::ListedWindow;

pub use build::former_name;
pub use entry::TargetId;
pub use identify::PreviousState;
pub use matcher::{AgentNames, Match, Matcher, Probing};
pub use revisions::{LaterEdits, RevisionKind};
pub use target::CatalogueTarget;
pub use windows::MaintenancePeriod;

/// The placeholder name that is shown for every target removed with `remove --with-data`.
pub const FORGOTTEN: &str = "forgotten-with-its-data";

/// A list of values, each paired with the time at which it took effect, oldest first.
type Dated<T> = Vec<(Wall, T)>;

/// The history of all changes to a fleet's configuration. The default value is empty.
#[derive(Debug, Clone, Default)]
pub struct Catalogue {
    /// The entries as stored on disk, oldest first. All other fields are derived from them.
    entries: Vec<Entry>,
    /// The time at which each entry took effect. These times never decrease.
    dates: Vec<Wall>,
    /// When the catalogue began to record which agents probe each target. Earlier entries were
    /// migrated from an older release.
    started: Option<Wall>,
    /// The range of system clock readings for which this catalogue is valid. Outside this range,
    /// the time at which each entry takes effect must be recomputed.
    ///
    /// After the clock is set back, an entry can have a timestamp in the future. Such an entry is
    /// treated as having taken effect earlier. These times therefore change whenever the clock
    /// crosses an entry's timestamp.
    dated_for: Span,
    /// All targets, including removed ones, in order of creation.
    targets: Vec<CatalogueTarget>,
    /// The index in `targets` for each ID. Merged targets share an index.
    by_id: HashMap<TargetId, usize>,
    /// Maps each name to the indexes of all targets that have ever had that name. Targets are also
    /// indexed by their `label`, which is the name plus any suffix that is needed to make it
    /// unique.
    by_name: ByName<Vec<usize>>,
    defaults: Dated<Settings>,
    /// The agents of each group.
    groups: HashMap<Name, Dated<Vec<Name>>>,
    /// The groups that each agent has ever belonged to.
    groups_by_agent: HashMap<Name, Vec<Name>>,
    /// The history of each agent's membership in the fleet. `None` marks a period in which the
    /// agent was not a member.
    agents: BTreeMap<Name, Dated<Option<Membership>>>,
    /// All maintenance windows, including deleted ones, keyed by ID.
    windows: BTreeMap<u64, ListedWindow>,
    /// The names of agents, groups and receivers that were removed with `remove --with-data`. Each
    /// maps to the time at which the name was first reused, or to `Wall::ONGOING`. Data under that name
    /// from before that time is hidden.
    forgotten_names: HashMap<Name, Wall>,
    terms: TermsHistory,
    /// The history that later edits have reassigned or hidden, in the order of those edits.
    rewrites: Vec<Rewrite>,
}

impl PartialEq for Catalogue {
    fn eq(&self, other: &Catalogue) -> bool {
        self.entries == other.entries
    }
}

impl Fleet {
    /// Returns the catalogue. If the fleet was parsed without a data directory, returns a catalogue
    /// in which the fleet has never changed.
    pub(crate) fn catalogue(&self) -> Arc<Catalogue> {
        if !self.catalogue.is_empty() {
            return Arc::clone(&self.catalogue);
        }
        let migrated = Catalogue::migrate("", self, Wall::LAST, |_| {});
        Arc::new(migrated).updated(self, Wall::LAST)
    }

    /// Records the current configuration in the catalogue, effective from `now`.
    pub(crate) fn update_catalogue(&mut self, now: Wall) {
        self.catalogue = self.catalogue.updated(self, now);
        self.is_other_file = false;
    }
}

impl Catalogue {
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the timestamp of the latest edit. Saved state that refers to targets by name
    /// includes this timestamp, so that [`Catalogue::current_name`] can apply later renames.
    pub fn stamp(&self) -> Wall {
        self.entries.last().map_or(Wall(0), |entry| entry.stamp)
    }

    /// Returns whether the entries' dates are wrong because the system clock was changed.
    /// [`Catalogue::updated`] corrects the dates.
    pub fn is_misdated(&self, now: Wall) -> bool {
        !self.is_empty() && !self.dated_for.contains(now)
    }

    /// Returns whether `at` is before the catalogue began to record which agents probe each target.
    pub fn predates(&self, at: Wall) -> bool {
        at < self.started()
    }

    /// Returns whether `target` was already in the fleet when the catalogue was created by an
    /// upgrade from an older release. Such a target is assumed to predate the catalogue.
    pub fn was_migrated(&self, target: &CatalogueTarget) -> bool {
        self.predates(target.added())
            && self.started.is_none_or(|at| target.lifetime().contains(at))
    }

    /// Returns when the catalogue began recording which agents probe each target.
    pub fn started(&self) -> Wall {
        self.started.unwrap_or(Wall::ONGOING)
    }

    /// Returns whether any target has ever had this name.
    pub fn knows(&self, name: &Name) -> bool {
        self.by_name.contains_key(name)
    }

    /// Returns whether a target has this name, and none that ever had it has history from before `since`.
    pub fn is_new(&self, name: &Name, since: Wall) -> bool {
        self.knows(name) && self.named(name).all(|it| it.is_forgotten() || it.added() >= since)
    }

    /// Returns whether any pattern matches a current or former target or group. Targets are matched
    /// by their unique name (`label`).
    pub fn matches_any(&self, patterns: &[Pattern]) -> bool {
        self.targets().any(|target| {
            let mut groups = target.groups().into_iter();
            groups.any(|(_, group)| any_matches(patterns, (&target.label, group)))
        })
    }

    /// Iterates over all current and removed targets, except those that were removed with `remove
    /// --with-data`.
    pub fn targets(&self) -> impl DoubleEndedIterator<Item = &CatalogueTarget> {
        self.targets.iter().filter(|target| !target.is_forgotten())
    }

    /// Returns the target whose unique name in the catalogue is `label`.
    pub fn get(&self, label: &Name) -> Option<&CatalogueTarget> {
        self.named(label).find(|target| target.label == *label)
    }

    pub fn by_id(&self, id: TargetId) -> Option<&CatalogueTarget> {
        Some(&self.targets[*self.by_id.get(&id)?])
    }

    /// Returns the target that is currently called `name`, or `None` if the fleet has no such
    /// target. Removed targets are not returned.
    pub fn listed(&self, name: &Name) -> Option<&CatalogueTarget> {
        self.get(name).filter(|target| target.is_listed())
    }

    /// Iterates over the targets that have ever been called `name`, or whose label is `name`. A
    /// target's label is its name, with a suffix if needed to make it unique.
    fn named(&self, name: &Name) -> impl Iterator<Item = &CatalogueTarget> + use<'_> {
        self.by_name.get(name).into_iter().flatten().map(|index| &self.targets[*index])
    }

    /// Returns the target that was most recently given `name`, ignoring fleet file edits made after
    /// the time `stamp`.
    pub fn holder(&self, name: &Name, stamp: Wall) -> Option<&CatalogueTarget> {
        let versions = self.versions_named(name).filter(|(_, version)| version.stamp <= stamp);
        let latest = versions.max_by_key(|(_, version)| (version.stamp, version.span.until));
        latest.map(|(target, _)| target)
    }

    /// Returns whether no other target has been given `name`, one of the names of `target`, since.
    pub fn was_last_to_have(&self, target: &CatalogueTarget, name: &Name) -> bool {
        self.named(name).count() == 1
            || self.holder(name, Wall::LAST).is_some_and(|holder| holder.id == target.id)
    }

    fn versions_named<'c>(
        &'c self,
        name: &Name,
    ) -> impl Iterator<Item = (&'c CatalogueTarget, &'c Version)> {
        let targets = self.named(name);
        let versions = targets.flat_map(|target| target.versions.iter().map(move |v| (target, v)));
        versions.filter(move |(_, version)| version.state.name == *name)
    }

    /// Returns the current unique name of the target that was called `name` at time `stamp`.
    ///
    /// If that target was removed with `remove --with-data`, returns [`FORGOTTEN`]. If there was no
    /// such target, returns `name` unchanged.
    pub fn current_name(&self, name: &Name, stamp: Wall) -> Name {
        match self.holder(name, stamp) {
            Some(target) if target.latest().is_forgotten => build::forgotten_label(),
            Some(target) => target.label.clone(),
            None => name.clone(),
        }
    }

    /// Returns whether the target, agent, group or receiver that was called `name` at time `at` has
    /// been removed with `remove --with-data`.
    pub fn has_forgotten(&self, name: &Name, at: Wall) -> bool {
        if self.forgotten_names.get(name).is_some_and(|reused_at| at < *reused_at) {
            return true;
        }
        let versions = self.versions_named(name).filter(|(_, version)| version.span.from <= at);
        let latest = versions.max_by_key(|(_, version)| version.stamp);
        latest.is_some_and(|(_, version)| version.is_forgotten)
    }

    /// Returns the unique name of each target that `target` has depended on, along with the period
    /// of the dependency.
    pub fn dependencies(&self, target: &CatalogueTarget) -> Vec<(&Name, Span)> {
        let mut periods: Vec<(&Name, Span)> = Vec::new();
        for (index, version) in target.versions.iter().enumerate() {
            // Extend the target's earliest dependencies back to the beginning of time, so that they
            // also cover results from before it was added.
            let from = if index == 0 { Wall(0) } else { version.span.from };
            for parent in self.labels(&version.state.traits.depends_on) {
                let mut of_parent = periods.iter_mut().filter(|(label, _)| *label == parent);
                match of_parent.find(|(_, span)| span.until == from) {
                    Some((_, span)) => span.until = version.span.until,
                    None => periods.push((parent, Span { from, ..version.span })),
                }
            }
        }
        periods
    }

    /// Returns the targets that were used to test an agent's uplink over time, oldest first. Each
    /// item holds a period and the unique names of the targets used in that period.
    pub fn anchors(&self, agent: &Name) -> Vec<(Span, Vec<&Name>)> {
        let anchored = self.presence(agent).filter(|(_, member)| !member.anchors.is_empty());
        anchored.map(|(span, member)| (span, self.labels(&member.anchors).collect())).collect()
    }

    /// Returns the networks of an agent's main line over time.
    pub fn main_line(&self, agent: &Name) -> Versioned<Vec<Cidr>> {
        let mut earlier = Vec::new();
        let mut current = Vec::new();
        for (span, member) in self.presence(agent) {
            if member.main_line != current {
                let replaced = std::mem::replace(&mut current, member.main_line.clone());
                earlier.push((span.from, Arc::new(replaced)));
            }
        }
        Versioned::new(current, earlier)
    }

    fn labels<'c>(&'c self, ids: &[TargetId]) -> impl Iterator<Item = &'c Name> {
        ids.iter().filter_map(|id| Some(&self.by_id(*id)?.label))
    }

    /// Returns a superset of the agents that `target` has ever been assigned to. Use
    /// [`Catalogue::assigned`] to find out whether and when an agent was really assigned.
    pub fn candidate_agents<'c>(&'c self, target: &'c CatalogueTarget) -> BTreeSet<&'c Name> {
        let mut candidates = BTreeSet::new();
        for version in &target.versions {
            self.visit_agents(version, |_, agents| match agents {
                Some(agents) => candidates.extend(agents),
                None => candidates.extend(self.agents.keys()),
            });
        }
        candidates
    }

    /// Returns the periods in which `target` was assigned to an agent, except periods whose data
    /// was removed.
    ///
    /// Assignments from before the catalogue was created are unknown, so the earliest known
    /// assignments are assumed to have applied then too.
    pub fn assigned(&self, target: &CatalogueTarget, agent: &AgentNames) -> Spans {
        self.assigned_since(target, agent, Wall(0))
    }

    /// Like [`Catalogue::assigned`], but faster, because periods that ended before `since` may be
    /// omitted.
    pub fn assigned_since(
        &self,
        target: &CatalogueTarget,
        agent: &AgentNames,
        since: Wall,
    ) -> Spans {
        let versions = target.versions.iter().filter(|version| version.span.until >= since);
        let mut spans: Vec<Span> = versions.flat_map(|it| self.assigned_in(it, agent)).collect();
        // Older releases didn't record which agents probe each target. If the target dates from
        // such a release, assume that its first recorded agents had always probed it.
        if self.predates(target.added()) {
            for span in spans.iter_mut().filter(|span| Some(span.from) == self.started) {
                span.from = Wall(0);
            }
        }
        Spans::new(spans).without(&target.forgotten())
    }

    /// Returns the periods in which this `version` of a target's configuration was in effect and
    /// the target was assigned to `agent`. A paused target is assigned to no agent.
    fn assigned_in(&self, version: &Version, agent: &AgentNames) -> Vec<Span> {
        if version.state.traits.is_paused {
            return Vec::new();
        }
        let recorded = Span::starting_at(self.started());
        let mut spans = Vec::new();
        self.visit_agents(version, |span, agents| {
            let Some(span) = span.overlap(recorded) else { return };
            for (name_span, name) in agent.iter() {
                if agents.is_some_and(|agents| !agents.contains(name)) {
                    continue;
                }
                let Some(span) = span.overlap(name_span) else { continue };
                for (presence_span, membership) in self.presence(name) {
                    // If the target lists no agents, it is assigned to all agents, except for a
                    // built-in agent that was added implicitly rather than enabled in the fleet
                    // file.
                    if agents.is_some() || !membership.is_implied {
                        spans.extend(presence_span.overlap(span));
                    }
                }
            }
        });
        spans
    }

    /// Calls `visit` with each list of agents that the target had while `version` of its
    /// configuration was in effect, and with the period in which that list applied. A list of
    /// `None` means all agents.
    fn visit_agents<'c>(
        &'c self,
        version: &'c Version,
        mut visit: impl FnMut(Span, Option<&'c [Name]>),
    ) {
        let traits = &version.state.traits;
        let group = traits.group.as_ref().and_then(|group| self.groups.get(group));
        if traits.agents.is_some() || group.is_none() {
            return visit(version.span, traits.agents.as_deref());
        }
        for (era, agents) in eras(group) {
            if let Some(span) = era.overlap(version.span) {
                visit(span, (!agents.is_empty()).then_some(agents));
            }
        }
    }

    /// Iterates over the periods in which an agent was in the fleet.
    fn presence(&self, agent: &Name) -> impl Iterator<Item = (Span, &Membership)> + use<'_> {
        let all = eras(self.agents.get(agent));
        all.filter_map(|(span, member)| Some((span, member.as_ref()?)))
    }

    /// Returns whether `agent` has been in the fleet, and was not hidden by `remove --with-data`.
    pub fn remembers_agent(&self, agent: &Name) -> bool {
        self.presence(agent).last().is_some_and(|(span, _)| !self.has_forgotten(agent, span.from))
    }

    /// Returns the time before which the data of `agent` was hidden by `remove --with-data`, if any was.
    /// It is in the future unless the name is in use again.
    pub fn agent_forgotten_until(&self, agent: &Name) -> Option<Wall> {
        let reused_at = *self.forgotten_names.get(agent)?;
        let forgetting = self.entries.iter().rfind(
            |entry| matches!(&entry.change, entry::Change::ForgottenName(name) if name == agent),
        )?;
        // A group of the same name may have been forgotten, while the agent stayed.
        let has_stayed = self.presence(agent).any(|(span, _)| span.contains(forgetting.stamp));
        (!has_stayed).then_some(reused_at)
    }

    /// Returns whether a viewer may see that `agent` probed `target` during `period`. `selection` is the
    /// subset of the fleet that the viewer has access to.
    ///
    /// A viewer who is limited to a group sees only the agents that belonged to that group. If the
    /// group has no agents of its own, the viewer sees the agents that are in no group.
    pub fn shows_agent(
        &self,
        selection: &Selection,
        target: &CatalogueTarget,
        agent: &Name,
        period: Span,
    ) -> bool {
        if selection.withholds_agent(agent) {
            return false;
        }
        // A viewer who has access to the target regardless of its group sees all of its agents.
        if selection.has_part(target, None) {
            return self.candidate_agents(target).contains(agent);
        }
        for (era, version) in target.eras() {
            let Some(span) = era.overlap(period) else { continue };
            if version.is_forgotten || !selection.has_part(target, version.group.as_ref()) {
                continue;
            }
            let group = version.state.traits.group.iter();
            let mut members = group.flat_map(|group| self.members(group, span)).peekable();
            let belongs = match members.peek() {
                Some(_) => members.any(|member| member == agent),
                None => {
                    !self.was_member(&Selection::default(), agent, span)
                        && self.candidate_agents(target).contains(agent)
                }
            };
            if belongs {
                return true;
            }
        }
        false
    }

    /// Returns whether, during `period`, `agent` was a member of any group in `selection`.
    pub fn was_member(&self, selection: &Selection, agent: &Name, period: Span) -> bool {
        let mut selected =
            self.groups_with(agent).filter(|group| selection.matches((agent, Some(*group))));
        selected.any(|group| self.members(group, period).any(|member| member == agent))
    }

    /// Returns the agents whose records can affect `selection`: the members of its groups, and those
    /// that have probed its targets or their dependencies. Returns `None` if any agent's can.
    pub fn agents_affecting(&self, selection: &Selection) -> Option<BTreeSet<&Name>> {
        let mut agents = BTreeSet::new();
        for group in self.groups.keys() {
            let members = self.members(group, Span::ALL);
            agents.extend(members.filter(|agent| selection.matches((*agent, Some(group)))));
        }
        let mut unvisited: Vec<&CatalogueTarget> =
            self.targets().filter(|target| !selection.spans_of(target).is_empty()).collect();
        let mut visited = BTreeSet::new();
        while let Some(target) = unvisited.pop() {
            // Older releases didn't record which agents probe a target.
            if self.predates(target.added()) {
                return None;
            }
            if visited.insert(target.id) {
                agents.extend(self.candidate_agents(target));
                let parents = target.versions.iter().flat_map(|it| &it.state.traits.depends_on);
                unvisited.extend(parents.filter_map(|id| self.by_id(*id)));
            }
        }
        Some(agents)
    }

    /// Returns the periods between an agent's removal from the fleet and its return.
    pub fn interruptions(&self, agent: &Name) -> Spans {
        let present: Vec<Span> = self.presence(agent).map(|(span, _)| span).collect();
        let gaps =
            present.array_windows().map(|[span, next]| Span { from: span.until, until: next.from });
        Spans::from_iter(gaps)
    }

    /// Returns the periods in which `agent` belonged to a group in `selection`. Periods hidden by
    /// `remove --with-data` are omitted.
    pub fn membership(&self, selection: &Selection, agent: &Name) -> Spans {
        let mut spans = Vec::new();
        for (group, members) in &self.groups {
            if !selection.matches((agent, Some(group))) {
                continue;
            }
            let from = self.forgotten_names.get(group).copied().unwrap_or_default();
            let with_agent = eras(Some(members)).filter(|(_, agents)| agents.contains(agent));
            spans.extend(with_agent.filter_map(|(era, _)| era.overlap(Span::starting_at(from))));
        }
        Spans::new(spans)
    }

    /// Iterates over each group with each agent that it has ever had, with repeats.
    pub fn all_memberships(&self) -> impl Iterator<Item = (&Name, &Name)> {
        let groups = self.groups.keys();
        groups.flat_map(|group| self.members(group, Span::ALL).map(move |agent| (group, agent)))
    }

    /// Iterates over the groups that `agent` has ever belonged to.
    fn groups_with(&self, agent: &Name) -> impl Iterator<Item = &Name> {
        self.groups_by_agent.get(agent).into_iter().flatten()
    }

    /// Iterates over the agents that belonged to a group `at` that time, with repeats. The groups of
    /// the `sought` agent come first, so that a search for it ends early.
    pub fn grouped_agents(&self, sought: &Name, at: Wall) -> impl Iterator<Item = &Name> {
        let own = self.groups_with(sought).filter_map(|group| self.groups.get(group));
        let all = own.chain(self.groups.values()).flat_map(|members| eras(Some(members)));
        all.filter(move |(era, _)| era.contains(at)).flat_map(|(_, agents)| agents)
    }

    /// Returns whether `agent` was in several groups at once at any time during `period`.
    pub fn is_shared(&self, agent: &Name, period: Span) -> bool {
        let all = self.groups.values().flat_map(|members| eras(Some(members)));
        let with_agent = all.filter(|(_, agents)| agents.contains(agent));
        let mut spans: Vec<Span> = with_agent.filter_map(|(era, _)| era.overlap(period)).collect();
        spans.sort_unstable();
        spans.array_windows().any(|[span, next]| next.from < span.until)
    }

    /// Returns since when `agent` has been in `group` and in no other, or `None` if it isn't now.
    pub fn exclusive_since(&self, agent: &Name, group: &Name) -> Option<Wall> {
        let own = self.membership(&Selection::of_group(group), agent);
        let mut since = own.iter().next_back().filter(|span| span.is_ongoing())?.from;
        for other in self.groups_with(agent).filter(|other| *other != group) {
            for (era, agents) in eras(self.groups.get(other)) {
                if agents.contains(agent) {
                    since = since.max(era.until);
                }
            }
        }
        (since < Wall::ONGOING).then_some(since)
    }

    /// Iterates over the agents that a group had during `period`, possibly with repeats.
    fn members(&self, group: &Name, period: Span) -> impl Iterator<Item = &Name> + use<'_> {
        let all = eras(self.groups.get(group));
        all.filter(move |(era, _)| era.overlaps(period)).flat_map(|(_, agents)| agents)
    }
}

/// Iterates over a history of values, yielding each value with the period in which it applied.
fn eras<T>(values: Option<&Dated<T>>) -> impl Iterator<Item = (Span, &T)> {
    let values = values.map_or(&[][..], Vec::as_slice);
    let ends = values.iter().skip(1).map(|(from, _)| *from).chain([Wall::ONGOING]);
    values.iter().zip(ends).map(|((from, value), until)| (Span { from: *from, until }, value))
}

#[cfg(test)]
pub mod tests;

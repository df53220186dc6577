//! Appends catalogue entries when the fleet is edited or data is removed, and drops obsolete
//! entries.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use super::Catalogue;
use super::build::dates;
use super::entry::{
    Change, Entry, Membership, TargetId, TargetState, Traits, TraitsInterner, rule_settings,
};
use super::identify::{GroupChange, Identities, check_of, renamed_groups};
use crate::base::memory;
use crate::fleet::{Fleet, FleetTarget, Settings};
use crate::model::maintenance::{Maintenance, Pattern, Span, selects_group};
use crate::model::{Name, Versioned, Wall};

/// The IDs of a fleet's targets, by name.
pub(super) type Ids<'f> = HashMap<&'f Name, TargetId>;

/// The target, agent or other item that a catalogue entry describes. A later entry about the same
/// item supersedes an earlier one.
#[derive(PartialEq, Eq, Hash)]
pub(super) enum Subject<'e> {
    Target(TargetId),
    Defaults,
    Group(&'e Name),
    Agent(&'e Name),
    Window(u64),
    WindowTitle(u64),
}

impl Catalogue {
    /// Returns a copy of the catalogue in which `fleet` takes effect at `now`. If the fleet has not
    /// changed, returns the same `Arc`.
    pub fn updated(self: &Arc<Catalogue>, fleet: &Fleet, now: Wall) -> Arc<Catalogue> {
        let identities = self.identify(fleet);
        let mut ids = Ids::with_capacity(fleet.targets.len());
        for (target, existing) in fleet.targets.iter().zip(&identities.known) {
            let new_id = || TargetId::derive(&target.name, self.next_stamp(now));
            let id = existing.map_or_else(new_id, |existing| existing.id);
            ids.insert(&target.name, id);
        }

        let mut changes = Vec::new();
        if self.started.is_none() {
            changes.push(Change::Started);
        }
        let defaults = rule_settings(fleet.defaults.settings);
        if self.defaults.last().map_or_default(|(_, existing)| *existing) != defaults {
            changes.push(Change::Defaults(Arc::new(defaults)));
        }
        let renamed = self.diff_groups(fleet, &identities, &mut changes);
        self.diff_targets(fleet, &identities, &ids, &mut changes);
        self.diff_agents(fleet, &ids, &mut changes);
        self.diff_windows(fleet, now, &mut changes);
        self.terms.diff(fleet, &renamed, &mut changes);

        if changes.is_empty() && !self.is_misdated(now) && !self.has_early_clock(now) {
            return Arc::clone(self);
        }
        Arc::new(self.appended(changes, now))
    }

    fn next_stamp(&self, now: Wall) -> Wall {
        if self.is_empty() { now } else { now.max(self.stamp().offset_by(1).min(Wall::LAST)) }
    }

    /// Returns whether the latest edit was made while the system clock was behind, and the clock
    /// has since caught up. The clock must have been behind if that edit's timestamp is older than
    /// a previous edit's.
    fn has_early_clock(&self, now: Wall) -> bool {
        let newest = self.dated_for.from;
        newest <= now && self.entries.last().is_some_and(|last| last.clock < newest)
    }

    /// Returns the catalogue with `changes` appended as one edit.
    fn appended(&self, mut changes: Vec<Change>, now: Wall) -> Catalogue {
        let mut entries = self.entries.clone();
        // If the last entries have older timestamps than an entry before them, set their timestamps
        // to `now`. A host without a real-time clock may have written them before its clock was
        // set, and the wrong timestamps would cause results to be discarded.
        let clocks = entries.iter().map(|entry| entry.clock);
        let newest = clocks.filter(|clock| *clock <= now).max().unwrap_or_default();
        for entry in entries.iter_mut().rev().take_while(|entry| entry.clock < newest) {
            entry.clock = now;
        }

        let stamp = self.next_stamp(now);
        entries.extend(changes.drain(..).map(|change| Entry { stamp, clock: now, change }));
        memory::release(changes);
        Catalogue::build(entries, now)
    }

    /// Appends a change for each group that `fleet` renames, and for each group whose list of
    /// agents differs from the catalogue's. Returns the old name of each renamed group, by its new
    /// name.
    fn diff_groups(
        &self,
        fleet: &Fleet,
        identities: &Identities<'_>,
        changes: &mut Vec<Change>,
    ) -> BTreeMap<Name, Name> {
        let mut moves = Vec::new();
        for (target, existing) in fleet.targets.iter().zip(&identities.known) {
            let Some(existing) = existing.filter(|existing| existing.is_listed()) else { continue };
            let last = existing.latest();
            if let Some(from) = last.group.as_ref().filter(|_| last.group != target.group) {
                let is_at_same_site = self.is_at_same_site(existing, target);
                moves.push(GroupChange { from, to: target.group.as_ref(), is_at_same_site });
            }
        }
        let is_gone = |old: &Name| fleet.group_names().all(|group| group != old);
        let renamed = renamed_groups(&moves, is_gone, |new| !self.has_group(new));
        for &(from, to) in &renamed {
            changes.push(Change::GroupRenamed { from: from.clone(), to: to.clone() });
        }

        let agents_by_group: HashMap<&Name, &[Name]> =
            fleet.groups.iter().map(|group| (&group.name, &group.agents[..])).collect();
        let names: BTreeSet<&Name> =
            agents_by_group.keys().copied().chain(self.groups.keys()).collect();
        for name in names {
            let agents = agents_by_group.get(name).copied().unwrap_or_default();
            if self.current_members(name) != agents {
                changes.push(Change::Group(name.clone(), agents.to_vec()));
            }
        }
        renamed.into_iter().map(|(from, to)| (to.clone(), from.clone())).collect()
    }

    fn current_members(&self, group: &Name) -> &[Name] {
        let latest = self.groups.get(group).and_then(|members| members.last());
        latest.map_or(&[], |(_, agents)| agents)
    }

    /// Returns whether `group` currently has agents or has ever had a target. Targets whose data
    /// was hidden by `remove --with-data` are ignored.
    pub(super) fn has_group(&self, group: &Name) -> bool {
        !self.current_members(group).is_empty() || self.group_names().contains(group)
    }

    /// Returns the groups that have ever had a target, ignoring targets whose data was hidden by
    /// `remove --with-data`.
    fn group_names(&self) -> BTreeSet<&Name> {
        let versions = self.targets.iter().flat_map(|target| &target.versions);
        let remembered = versions.filter(|version| !version.is_forgotten);
        remembered.filter_map(|version| version.group.as_ref()).collect()
    }

    /// Appends a change for each target that `fleet` removes, merges, adds or modifies.
    fn diff_targets(
        &self,
        fleet: &Fleet,
        identities: &Identities<'_>,
        ids: &Ids<'_>,
        changes: &mut Vec<Change>,
    ) {
        let listed = self.targets.iter().filter(|it| it.is_listed()).map(|it| it.id);
        changes.extend(listed.filter(|id| !identities.taken.contains(id)).map(Change::Removed));
        let merges = identities.merges.iter();
        changes.extend(merges.map(|&(earlier, into)| Change::Merged { earlier, into }));

        let mut interner = TraitsInterner::default();
        let without_alerts = fleet.targets.iter().filter(|target| target.has_alerts_off);
        let without_alerts = without_alerts.map(|target| (&target.name, target)).collect();
        for (target, existing) in fleet.targets.iter().zip(&identities.known) {
            let mut traits = traits_of(target, |name| ids.get(name).copied());
            let parents = alerting_parents(target, &without_alerts).into_iter();
            traits.depends_on = parents.filter_map(|name| ids.get(name).copied()).collect();
            let current = existing
                .filter(|existing| existing.is_listed())
                .map(|existing| &existing.latest().state);
            let is_unchanged = current.is_some_and(|state| {
                state.name == target.name
                    && state.address == target.address
                    && *state.traits == traits
            });
            if !is_unchanged {
                let state = state_of(target, interner.intern(traits));
                changes.push(Change::Target(ids[&target.name], state));
            }
        }
    }

    /// Appends a change for each agent that joined the fleet, left it, or has different settings
    /// than the catalogue records.
    fn diff_agents(&self, fleet: &Fleet, ids: &Ids<'_>, changes: &mut Vec<Change>) {
        let mut unmatched: HashMap<&Name, &Membership> = self.current_agents().collect();
        let paused = fleet.targets.iter().filter(|target| target.paused);
        let paused: HashSet<&Name> = paused.map(|target| &target.name).collect();
        for agent in &fleet.agents {
            let anchors = agent.anchors.iter().filter(|anchor| !paused.contains(anchor));
            let anchors = anchors.filter_map(|anchor| ids.get(anchor));
            let membership = Membership {
                anchors: anchors.copied().collect(),
                is_implied: agent.is_implied,
                main_line: agent.main_line.clone(),
            };
            if unmatched.remove(&agent.name) != Some(&membership) {
                changes.push(Change::Agent(agent.name.clone(), membership));
            }
        }
        let gone = self.agents.keys().filter(|name| unmatched.contains_key(name));
        changes.extend(gone.cloned().map(Change::AgentLeft));
    }

    /// Returns the agents that are in the fleet now.
    pub(super) fn current_agents(&self) -> impl Iterator<Item = (&Name, &Membership)> {
        self.agents.iter().filter_map(|(name, history)| Some((name, history.last()?.1.as_ref()?)))
    }

    /// Returns the windows that are in the fleet, with their IDs, and the ID for the next new one.
    pub(super) fn current_windows(&self) -> (Vec<(u64, &Maintenance)>, u64) {
        let current = self.windows.iter().filter(|(_, known)| known.listed.is_ongoing());
        let current = current.map(|(number, known)| (*number, &*known.window)).collect();
        let next = self.windows.last_key_value().map_or(0, |(last, _)| last.saturating_add(1));
        (current, next)
    }

    fn diff_windows(&self, fleet: &Fleet, now: Wall, changes: &mut Vec<Change>) {
        let (current, next) = self.current_windows();
        for (number, window) in diff_windows(current, &fleet.maintenance, next, now, changes) {
            let recorded = self.windows.get(&number).and_then(|known| known.window.title.as_ref());
            if recorded != window.title.as_ref() {
                changes.push(Change::WindowTitle(number, window.title.clone()));
            }
        }
    }

    /// Returns a copy of the catalogue in which the following are hidden:
    ///
    /// - the data of each group or removed target that matches `patterns`;
    /// - the names of the matching groups, unless they are still in use;
    /// - the agent, group and receiver names in `names`, unless they are still in use.
    pub fn forgetting(&self, patterns: &[Pattern], names: &[Name], now: Wall) -> Catalogue {
        let mut changes = Vec::new();
        let (globs, exact): (Vec<&Pattern>, Vec<&Pattern>) =
            patterns.iter().partition(|pattern| pattern.as_str().contains('*'));
        let exact: HashSet<&str> = exact.into_iter().map(Pattern::as_str).collect();
        for target in self.targets().filter(|target| !target.is_listed()) {
            let label = target.label.as_str();
            if exact.contains(label) || globs.iter().any(|glob| glob.matches(label)) {
                changes.push(Change::ForgottenTarget(target.id));
            }
        }
        let mut names: BTreeSet<&Name> = names.iter().collect();
        for group in self.group_names() {
            if selects_group(patterns, group) {
                changes.push(Change::ForgottenGroup(group.clone()));
                names.insert(group);
            }
        }
        for name in names.into_iter().filter(|name| self.listed(name).is_none()) {
            changes.push(Change::ForgottenName(name.clone()));
        }
        self.appended(changes, now)
    }

    /// Returns a copy of the catalogue without the entries that became obsolete before `horizon`,
    /// or `None` if there is nothing to remove.
    pub fn pruned(&self, horizon: Wall, now: Wall) -> Option<Catalogue> {
        let old_count = dates(&self.entries, now).partition_point(|at| *at < horizon);
        let mut superseded = HashSet::new();
        let mut entries = Vec::new();
        for entry in self.entries[..old_count].iter().rev() {
            // Only the newest entry about each item is needed, and not even that if it records a removal.
            let is_needed = match subject(&entry.change) {
                Some((Subject::WindowTitle(number), _))
                    if superseded.contains(&Subject::Window(number)) =>
                {
                    false
                }
                Some((subject, exists)) => superseded.insert(subject) && exists,
                None => true,
            };
            if is_needed {
                entries.push(entry);
            }
        }
        if entries.len() == old_count {
            return None;
        }
        let entries =
            entries.into_iter().rev().chain(&self.entries[old_count..]).cloned().collect();
        Some(Catalogue::build(entries, now))
    }

    /// Returns a copy of the catalogue in which the current evaluation settings also apply to the
    /// past, so that users can test those settings against old results.
    ///
    /// This covers the rules, dependencies, maintenance windows and each agent's `anchors` (the
    /// targets that test its uplink).
    pub fn with_current_rules(&self) -> Catalogue {
        let mut catalogue = self.clone();
        for target in &mut catalogue.targets {
            target.rules = Arc::new(Versioned::new(target.rules.now, Vec::new()));
            let depends_on = target.latest().state.traits.depends_on.clone();
            for version in &mut target.versions {
                if version.state.traits.depends_on != depends_on {
                    Arc::make_mut(&mut version.state.traits).depends_on.clone_from(&depends_on);
                }
            }
        }
        for history in catalogue.agents.values_mut() {
            if let Some((_, Some(member))) = history.last() {
                *history = vec![(Wall(0), Some(member.clone()))];
            }
        }
        catalogue.windows.retain(|_, window| window.listed.is_ongoing());
        for window in catalogue.windows.values_mut() {
            window.listed = Span::ALL;
        }
        catalogue
    }
}

/// Returns the target, group or other item that `change` applies to, and whether that item exists
/// afterwards. Returns `None` if no later change can supersede `change`.
pub(super) fn subject(change: &Change) -> Option<(Subject<'_>, bool)> {
    Some(match change {
        Change::Target(id, _) => (Subject::Target(*id), true),
        Change::Removed(id) | Change::ForgottenTarget(id) | Change::Merged { earlier: id, .. } => {
            (Subject::Target(*id), false)
        }
        Change::Defaults(_) => (Subject::Defaults, true),
        Change::Group(name, agents) => (Subject::Group(name), !agents.is_empty()),
        Change::Agent(name, _) => (Subject::Agent(name), true),
        Change::AgentLeft(name) => (Subject::Agent(name), false),
        Change::Window(number, _) => (Subject::Window(*number), true),
        Change::WindowDeleted(number) => (Subject::Window(*number), false),
        Change::WindowTitle(number, title) => (Subject::WindowTitle(*number), title.is_some()),
        Change::Started
        | Change::Terms(..)
        | Change::GroupRenamed { .. }
        | Change::ForgottenGroup(_)
        | Change::ForgottenName(_) => return None,
    })
}

/// Compares the `current` maintenance windows with those `listed` in the fleet file, and appends
/// the differences to `changes`. New windows get consecutive IDs, starting at `next_id`. Returns
/// each `listed` window with its ID.
pub(super) fn diff_windows<'w>(
    mut current: Vec<(u64, &Maintenance)>,
    listed: &'w [Maintenance],
    mut next_id: u64,
    now: Wall,
    changes: &mut Vec<Change>,
) -> Vec<(u64, &'w Maintenance)> {
    let mut numbered = Vec::new();
    for window in listed {
        if let Some(index) =
            current.iter().position(|(_, existing)| is_same_window(existing, window, now))
        {
            numbered.push((current.remove(index).0, window));
            continue;
        }
        let zone = window.zone_name().map(str::to_string);
        let stored =
            Maintenance { comment: None, title: None, is_utc: false, zone, ..window.clone() };
        changes.push(Change::Window(next_id, Arc::new(stored)));
        numbered.push((next_id, window));
        next_id = next_id.saturating_add(1);
    }
    changes.extend(current.into_iter().map(|(number, _)| Change::WindowDeleted(number)));
    numbered
}

/// Returns the dependencies whose outages explain those of `target`. Nobody hears of a target
/// `without_alerts`, so its own dependencies take its place.
fn alerting_parents<'f>(
    target: &'f FleetTarget,
    without_alerts: &HashMap<&Name, &'f FleetTarget>,
) -> Vec<&'f Name> {
    let mut parents: Vec<&Name> = target.depends_on.iter().collect();
    let mut next = 0;
    while let Some(parent) = parents.get(next).copied() {
        for name in without_alerts.get(parent).into_iter().flat_map(|parent| &parent.depends_on) {
            if !parents.contains(&name) {
                parents.push(name);
            }
        }
        next += 1;
    }
    parents.retain(|parent| !without_alerts.contains_key(parent));
    parents
}

/// Returns whether the `listed` window is the `recorded` one. A window that is over at `now` stays in
/// the zone that it had, even if its targets have another by then.
fn is_same_window(recorded: &Maintenance, listed: &Maintenance, now: Wall) -> bool {
    let is_over = || recorded.next(now).is_none() && listed.next(now).is_none();
    let inherits_zone = listed.zone.is_none() && !listed.is_utc;
    (recorded.span, recorded.weekly, recorded.exclude, &recorded.targets)
        == (listed.span, listed.weekly, listed.exclude, &listed.targets)
        && (recorded.zone_name() == listed.zone_name() || (inherits_zone && is_over()))
}

pub(super) fn state_of(target: &FleetTarget, traits: Arc<Traits>) -> TargetState {
    TargetState { name: target.name.clone(), address: target.address.clone(), traits }
}

/// Returns the properties of `target` that the catalogue records, other than its name and address.
/// `id_of` resolves the names in `depends_on`; those that it can't resolve are dropped.
pub(super) fn traits_of(target: &FleetTarget, id_of: impl Fn(&Name) -> Option<TargetId>) -> Traits {
    let agents = target.assigned_agents();
    let inherits_agents =
        target.agents.is_none() && agents == target.derived.group_agents.as_deref();
    let is_chosen = target.probers().is_none() || target.is_waiting();
    let assignment = target.derived.assignment.as_ref().filter(|_| is_chosen);
    Traits {
        group: target.group.clone(),
        agents: if inherits_agents { None } else { agents.map(<[Name]>::to_vec) },
        is_derived: assignment.is_some(),
        is_trial: assignment.is_some_and(|assignment| assignment.is_trial),
        settings: rule_settings(target.effective_settings(Settings::default())),
        is_heartbeat: target.kind.is_heartbeat(),
        datagram: target.kind.datagram(),
        want: target.want,
        check: check_of(target),
        depends_on: target.depends_on.iter().filter_map(id_of).collect(),
        tags: target.tags.clone(),
        was: target.was.clone(),
        title: target.title.as_deref().map(Box::from),
        goal: target.goal,
        is_paused: target.paused,
    }
}

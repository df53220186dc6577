//! Converts the `fleet.edits` file of earlier releases into catalogue entries.
//!
//! Each line of that file holds the old values that one edit replaced, in the syntax of the fleet
//! file. The conversion therefore starts from the fleet as it was after the last edit, and undoes
//! the edits, newest first. The file doesn't record when targets were added or which agents they
//! were assigned to. It also doesn't distinguish a changed target from one that was removed and
//! added again.
//!
//! After a rollback, the earlier release appends to the file again. Those edits are converted in the
//! same way, and [`Graft`] attaches them to the existing catalogue.

use std::collections::{BTreeMap, HashMap};
use std::mem::take;
use std::sync::Arc;

use super::entry::{
    self, Change, Membership, TargetId, TargetState, Traits, TraitsInterner, rule_settings,
};
use super::graft::Graft;
use super::identify::{GroupChange, renamed_groups};
use super::update::{diff_windows, state_of, traits_of};
use super::{Catalogue, FORGOTTEN};
use crate::base::sort::CompactSort;
use crate::config::parse_context::parse;
use crate::config::schema::{Entry, Keys, to_json_line};
use crate::config::{AGENTS_MAX, MAINTENANCE_MAX, TARGETS_MAX};
use crate::fleet::{Defaults, Fleet, FleetAgent, FleetTarget, Settings};
use crate::model::maintenance::Maintenance;
use crate::model::{Name, Wall};

/// One line of the legacy `fleet.edits` file. It holds the values that the fleet had before one
/// edit.
#[derive(Debug, Clone, PartialEq, Default)]
struct Edit {
    until: Wall,
    defaults: Option<Defaults>,
    /// The previous settings of the targets that the edit changed or removed.
    targets: Vec<FleetTarget>,
    /// The previous settings of the agents whose `anchors` the edit changed. Anchors are the
    /// targets that an agent uses to tell whether its uplink is down.
    agents: Vec<FleetAgent>,
    maintenance: Option<Vec<Maintenance>>,
    renamed: Vec<Rename>,
}

#[derive(Debug, Clone, PartialEq, Default)]
struct Rename {
    was: Name,
    /// The new name, or [`FORGOTTEN`] if the target was removed with `remove --with-data`.
    is: Name,
}

impl Entry for Edit {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.number("until", &mut self.until.0, 0..=Wall::LAST.0);
        keys.key("defaults", &mut self.defaults, |cx| Some(cx.entry::<Defaults>()), to_json_line);
        keys.entries("targets", &mut self.targets, TARGETS_MAX);
        keys.entries("agents", &mut self.agents, AGENTS_MAX);
        keys.entries("maintenance", &mut self.maintenance, MAINTENANCE_MAX);
        keys.entries("renamed", &mut self.renamed, TARGETS_MAX);
    }
}

impl Entry for Rename {
    fn keys(&mut self, keys: &mut Keys<'_, '_>) {
        keys.require(&["was", "is"]);
        keys.text("was", &mut self.was, "a name in quotes");
        keys.text("is", &mut self.is, "a name in quotes");
    }
}

impl Catalogue {
    /// Creates a catalogue from the legacy file `fleet.edits`. `text` is the file's contents, which
    /// may be empty, and `fleet` is the result of those edits. Damaged lines are skipped.
    ///
    /// The next call to [`Catalogue::updated`] completes the migration. `load_zone` is called to
    /// load the time zone rules of each maintenance window.
    pub fn migrate(
        text: &str,
        fleet: &Fleet,
        now: Wall,
        mut load_zone: impl FnMut(&mut Maintenance),
    ) -> Catalogue {
        let mut edits: Vec<Edit> = parse_edits(text).collect();
        let stamps = stamps_of(&edits, Wall(0));
        let mut changes = FleetState::new(fleet).undo_all(&edits, &stamps);
        let windows = window_lists(&mut edits, fleet, &mut load_zone);
        add_windows(Vec::new(), 0, &windows, &mut changes);
        Catalogue::build(entries_of(changes, &edits, &stamps), now)
    }

    /// Returns whether `text`, the contents of `fleet.edits`, has edits that are newer than the
    /// catalogue. An earlier release has then been running since the migration.
    pub fn lacks(&self, text: &str) -> bool {
        parse_edits(text).next_back().is_some_and(|edit| edit.until > self.stamp())
    }

    /// Returns a copy of the catalogue with the edits that it [lacks](Catalogue::lacks). The
    /// arguments are those of [`Catalogue::migrate`].
    pub fn caught_up(
        &self,
        text: &str,
        fleet: &Fleet,
        now: Wall,
        mut load_zone: impl FnMut(&mut Maintenance),
    ) -> Catalogue {
        let mut edits: Vec<Edit> =
            parse_edits(text).rev().take_while(|edit| edit.until > self.stamp()).collect();
        edits.reverse();
        let stamps = stamps_of(&edits, self.stamp());
        let mut changes = FleetState::new(fleet).undo_all(&edits, &stamps);

        let mut graft = Graft::new(self, take(&mut changes[0]));
        let mut introductions = Vec::new();
        for (changes, stamp) in changes.iter_mut().zip(&stamps) {
            *changes = graft.translate(take(changes), *stamp, &mut introductions);
        }
        // The catalogue already has the windows from before the first edit.
        let windows = window_lists(&mut edits, fleet, &mut load_zone);
        let (current, next_id) = self.current_windows();
        add_windows(current, next_id, &windows[1..], &mut changes);
        // This entry is never pruned, so the edits can't appear to be missing again.
        changes[edits.len()].push(Change::Started);

        let mut added = [introductions, entries_of(changes, &edits, &stamps)].concat();
        added.compact_sort_by_key(|entry| entry.stamp);
        Catalogue::build([&self.entries[..], &added].concat(), now)
    }
}

fn parse_edits(text: &str) -> impl DoubleEndedIterator<Item = Edit> {
    text.lines().filter_map(|line| parse(line.as_bytes(), |cx| cx.entry()).ok())
}

/// Returns `first`, followed by a timestamp for each edit. The timestamps strictly increase, even if
/// the clock was set back between edits.
fn stamps_of(edits: &[Edit], first: Wall) -> Vec<Wall> {
    let mut stamps = vec![first];
    for edit in edits {
        stamps.push(edit.until.max(Wall(stamps[stamps.len() - 1].0 + 1)).min(Wall::LAST));
    }
    stamps
}

/// Dates the changes that [`FleetState::undo_all`] returned.
fn entries_of(changes: Vec<Vec<Change>>, edits: &[Edit], stamps: &[Wall]) -> Vec<entry::Entry> {
    let clocks = [stamps[0]].into_iter().chain(edits.iter().map(|edit| edit.until));
    let mut entries = Vec::new();
    for ((changes, &stamp), clock) in changes.into_iter().zip(stamps).zip(clocks) {
        entries.extend(changes.into_iter().map(|change| entry::Entry { stamp, clock, change }));
    }
    entries
}

/// Returns each list of maintenance windows that the fleet has had, with the number of the edit that
/// introduced it. The first list has the number zero.
fn window_lists(
    edits: &mut [Edit],
    fleet: &Fleet,
    load_zone: &mut impl FnMut(&mut Maintenance),
) -> Vec<(usize, Vec<Maintenance>)> {
    let mut lists = Vec::new();
    let mut introduced_by = 0;
    for (index, edit) in edits.iter_mut().enumerate() {
        if let Some(windows) = edit.maintenance.take() {
            lists.push((introduced_by, windows));
            introduced_by = index + 1;
        }
    }
    lists.push((introduced_by, fleet.maintenance.clone()));
    for window in lists.iter_mut().flat_map(|(_, windows)| windows) {
        load_zone(window);
    }
    lists
}

/// Appends to each edit's `changes` the maintenance windows that the edit added or removed.
/// `numbered` holds the windows that precede the first of the `lists`.
fn add_windows<'w>(
    mut numbered: Vec<(u64, &'w Maintenance)>,
    mut next_id: u64,
    lists: &'w [(usize, Vec<Maintenance>)],
    changes: &mut [Vec<Change>],
) {
    for (edit, windows) in lists {
        numbered = diff_windows(numbered, windows, next_id, Wall(0), &mut changes[*edit]);
        next_id = next_id.saturating_add(windows.len() as u64);
    }
}

/// The fleet as it was between two edits.
struct FleetState<'f> {
    fleet: &'f Fleet,
    defaults: Settings,
    /// The targets, in the order in which the migration found them. A target's state is `None` if
    /// the target did not exist yet at this point in the fleet's history.
    targets: Vec<(TargetId, Option<TargetState>)>,
    /// Maps each target name to its index in `targets`.
    holders: HashMap<Name, usize>,
    anchors: BTreeMap<Name, Vec<TargetId>>,
    interner: TraitsInterner,
}

impl<'f> FleetState<'f> {
    /// Creates a `FleetState` from the current configuration in `fleet`, that is, with all edits
    /// applied.
    fn new(fleet: &'f Fleet) -> FleetState<'f> {
        let mut state = FleetState {
            fleet,
            defaults: rule_settings(fleet.defaults.settings),
            targets: Vec::new(),
            holders: HashMap::new(),
            anchors: BTreeMap::new(),
            interner: TraitsInterner::default(),
        };
        for target in &fleet.targets {
            state.add_holder(&target.name, Wall(0));
        }
        for (index, target) in fleet.targets.iter().enumerate() {
            state.targets[index].1 = Some(state.state_of(target));
        }
        for agent in &fleet.agents {
            state.anchors.insert(agent.name.clone(), state.ids_of(&agent.anchors));
        }
        state
    }

    /// Creates a target that has no settings yet, and returns its ID. From now on, `name` refers to
    /// this target.
    fn add_holder(&mut self, name: &Name, stamp: Wall) -> TargetId {
        let id = TargetId::derive(name, stamp);
        self.holders.insert(name.clone(), self.targets.len());
        self.targets.push((id, None));
        id
    }

    fn id_of(&self, name: &Name) -> Option<TargetId> {
        Some(self.targets[*self.holders.get(name)?].0)
    }

    fn ids_of(&self, names: &[Name]) -> Vec<TargetId> {
        names.iter().filter_map(|name| self.id_of(name)).collect()
    }

    fn state_of(&mut self, target: &FleetTarget) -> TargetState {
        let traits = traits_of(target, |name| self.id_of(name));
        state_of(target, self.interner.intern(traits))
    }

    /// Undoes `edits`, newest first. The first item of the result creates the oldest known state,
    /// and the nth item holds the changes that the nth edit made, except those to maintenance windows.
    fn undo_all(mut self, edits: &[Edit], stamps: &[Wall]) -> Vec<Vec<Change>> {
        let mut changes = Vec::new();
        for (index, edit) in edits.iter().enumerate().rev() {
            changes.push(self.undo(edit, &edits[..index], stamps[index + 1]));
        }
        changes.push(self.into_changes());
        changes.reverse();
        changes
    }

    /// Reverts `self` to the state before `edit`, and returns the changes that the edit made.
    /// `stamp` is the edit's timestamp, from which the IDs of the targets that it removed are
    /// derived.
    fn undo(&mut self, edit: &Edit, earlier_edits: &[Edit], stamp: Wall) -> Vec<Change> {
        // The new states of the targets that the edit changed, by index.
        let mut states_after = BTreeMap::new();
        let mut changes = Vec::new();
        self.undo_renames(edit, stamp, &mut states_after, &mut changes);
        for target in &edit.targets {
            if !self.holders.contains_key(&target.name) {
                changes.push(Change::Removed(self.add_holder(&target.name, stamp)));
            }
        }
        for target in &edit.targets {
            let index = self.holders[&target.name];
            let before = self.state_of(target);
            if let Some(state) = self.targets[index].1.replace(before) {
                states_after.entry(index).or_insert(state);
            }
        }

        for (from, to) in self.renamed_groups(&states_after, edit, earlier_edits) {
            changes.insert(0, Change::GroupRenamed { from, to });
        }
        for (index, state) in states_after {
            changes.push(Change::Target(self.targets[index].0, state));
        }
        if let Some(defaults) = &edit.defaults {
            changes.push(Change::Defaults(Arc::new(self.defaults)));
            self.defaults = rule_settings(defaults.settings);
        }
        for agent in &edit.agents {
            let anchors = self.anchors.insert(agent.name.clone(), self.ids_of(&agent.anchors));
            changes.push(self.agent_change(agent.name.clone(), anchors.unwrap_or_default()));
        }
        changes
    }

    /// Undoes the target renames in `edit`. Before a target gets its old name back, its state is
    /// saved in `states_after`, keyed by target index.
    ///
    /// If the edit removed a target with `remove --with-data`, that target is recreated as a
    /// placeholder, and its removal is appended to `changes`.
    fn undo_renames(
        &mut self,
        edit: &Edit,
        stamp: Wall,
        states_after: &mut BTreeMap<usize, TargetState>,
        changes: &mut Vec<Change>,
    ) {
        // Free all of the new names before restoring the old ones, because two targets may have
        // swapped names.
        let mut renamed = Vec::new();
        for Rename { was, is } in edit.renamed.iter().filter(|rename| rename.was != rename.is) {
            if is.as_str() == FORGOTTEN {
                renamed.push((was, None));
            } else if let Some(index) = self.holders.remove(is) {
                renamed.push((was, Some(index)));
            }
        }
        for (was, index) in renamed {
            // If another target has the old name after this edit, assume that the edit created that
            // target. Names are unique, so it can't have had the name before the edit.
            if let Some(successor) = self.holders.remove(was) {
                states_after
                    .extend(self.targets[successor].1.take().map(|state| (successor, state)));
            }
            let Some(index) = index else {
                let id = self.add_holder(was, stamp);
                let traits = Arc::new(Traits::default());
                let state = TargetState { name: was.clone(), address: Default::default(), traits };
                self.targets[self.holders[was]].1 = Some(state);
                changes.extend([Change::Removed(id), Change::ForgottenTarget(id)]);
                continue;
            };
            self.holders.insert(was.clone(), index);
            if let Some(state) = &mut self.targets[index].1 {
                states_after.insert(index, state.clone());
                state.name = was.clone();
            }
        }
    }

    /// Returns the old and new names of the groups that `edit` renamed. `after` holds the state of
    /// each affected target after the edit.
    fn renamed_groups(
        &self,
        after: &BTreeMap<usize, TargetState>,
        edit: &Edit,
        earlier_edits: &[Edit],
    ) -> Vec<(Name, Name)> {
        let mut moves = Vec::new();
        for (index, new) in after {
            let Some(old) = &self.targets[*index].1 else { continue };
            let to = new.traits.group.as_ref();
            if let Some(from) = old.traits.group.as_ref().filter(|from| Some(*from) != to) {
                moves.push(GroupChange { from, to, is_at_same_site: old.address == new.address });
            }
        }
        let renamed = renamed_groups(
            &moves,
            |group| self.is_gone(group, edit, after),
            // Treat a group as new unless this edit or an earlier one mentions it. Don't rely on
            // the group's current members, which may have been added later.
            |group| !earlier_edits.iter().chain([edit]).any(|edit| mentions_group(edit, group)),
        );
        renamed.into_iter().map(|(from, to)| (from.clone(), to.clone())).collect()
    }

    /// Returns whether `group` no longer exists: `edit` left it without targets, and the fleet
    /// doesn't define it.
    fn is_gone(&self, group: &Name, edit: &Edit, after: &BTreeMap<usize, TargetState>) -> bool {
        let states = self.targets.iter().filter_map(|(_, state)| state.as_ref());
        let unedited = states.filter(|state| edit.targets.iter().all(|old| old.name != state.name));
        let mut remaining = after.values().chain(unedited);
        remaining.all(|state| state.traits.group.as_ref() != Some(group))
            && self.fleet.groups.iter().all(|defined| defined.name != *group)
    }

    /// Returns the changes that would turn an empty fleet into this one.
    fn into_changes(self) -> Vec<Change> {
        let mut changes = vec![Change::Defaults(Arc::new(self.defaults))];
        let groups = self.fleet.groups.iter().filter(|group| !group.agents.is_empty());
        changes.extend(groups.map(|group| Change::Group(group.name.clone(), group.agents.clone())));
        for (name, anchors) in &self.anchors {
            changes.push(self.agent_change(name.clone(), anchors.clone()));
        }
        for (id, state) in self.targets {
            changes.extend(state.map(|state| Change::Target(id, state)));
        }
        changes
    }

    fn agent_change(&self, name: Name, anchors: Vec<TargetId>) -> Change {
        let is_implied = self.fleet.agent(&name).is_some_and(|agent| agent.is_implied);
        Change::Agent(name, Membership { anchors, is_implied, ..Membership::default() })
    }
}

fn mentions_group(edit: &Edit, group: &Name) -> bool {
    edit.targets.iter().any(|target| target.group.as_ref() == Some(group))
}

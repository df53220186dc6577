//! Attaches the edits that release 0.2 made after a rollback to the targets of the catalogue.
//!
//! [`migrate`](super::migrate) converts those edits as if there were no catalogue, so its target IDs
//! are arbitrary. It also knows only the settings that 0.2 recorded, and not when a target was
//! added.

use std::collections::HashMap;
use std::sync::Arc;

use super::Catalogue;
use super::entry::{Change, Entry, Membership, TargetId, TargetState, Traits};
use crate::model::Wall;

/// Translates converted changes, one edit at a time.
pub(super) struct Graft<'c> {
    catalogue: &'c Catalogue,
    /// The catalogue's ID and the latest state of each target, by the ID in the converted changes.
    known: HashMap<TargetId, (TargetId, TargetState)>,
    /// The targets that were added during the rollback, and that no edit has mentioned yet.
    unknown: HashMap<TargetId, TargetState>,
}

impl<'c> Graft<'c> {
    /// Matches the targets in `initial`, which describes the fleet before the first edit, by name.
    pub fn new(catalogue: &'c Catalogue, initial: Vec<Change>) -> Graft<'c> {
        let mut graft = Graft { catalogue, known: HashMap::new(), unknown: HashMap::new() };
        for change in initial {
            let Change::Target(id, state) = change else { continue };
            // A target whose data is removed later has no address here, and may be gone already.
            let is_placeholder = state.address == Default::default();
            match catalogue.get(&state.name).filter(|target| target.is_listed() || is_placeholder) {
                Some(target) => {
                    _ = graft.known.insert(id, (target.id, target.latest().state.clone()))
                }
                None => _ = graft.unknown.insert(id, state),
            }
        }
        graft
    }

    /// Translates the `changes` of the edit at `stamp`.
    ///
    /// A new target that the edit refers to is added to `introductions`, just before the edit. Its
    /// earlier results still count, because results can precede their assignment.
    pub fn translate(
        &mut self,
        changes: Vec<Change>,
        stamp: Wall,
        introductions: &mut Vec<Entry>,
    ) -> Vec<Change> {
        let mut translated = Vec::new();
        for change in &changes {
            if let Change::Target(id, state) = change
                && !self.unknown.contains_key(id)
            {
                let new_id = TargetId::derive(&state.name, stamp);
                self.known.entry(*id).or_insert_with(|| (new_id, state.clone()));
            }
        }
        for change in changes {
            let mut id_of = |id| self.id_of(id, stamp.offset_by(-1), introductions);
            translated.extend(match change {
                Change::Target(id, state) => {
                    id_of(id);
                    let parents =
                        state.traits.depends_on.iter().filter_map(|parent| id_of(*parent));
                    let parents = parents.collect();
                    self.edit(id, state, parents)
                }
                Change::Removed(id) => id_of(id).map(Change::Removed),
                Change::ForgottenTarget(id) => id_of(id).map(Change::ForgottenTarget),
                Change::Agent(name, membership) => {
                    let anchors = membership.anchors.iter().filter_map(|id| id_of(*id)).collect();
                    Some(Change::Agent(name, Membership { anchors, ..membership }))
                }
                // The conversion takes a group for new unless the edits mention it.
                Change::GroupRenamed { to, .. } if self.catalogue.has_group(&to) => None,
                other => Some(other),
            });
        }
        translated
    }

    /// Returns the catalogue's ID for a target, after introducing it at the time `at` if necessary.
    fn id_of(
        &mut self,
        id: TargetId,
        at: Wall,
        introductions: &mut Vec<Entry>,
    ) -> Option<TargetId> {
        if let Some(mut state) = self.unknown.remove(&id) {
            let new_id = TargetId::derive(&state.name, at);
            self.known.insert(id, (new_id, state.clone()));
            let parents = &mut Arc::make_mut(&mut state.traits).depends_on;
            *parents = parents.iter().filter_map(|id| self.id_of(*id, at, introductions)).collect();
            let change = Change::Target(new_id, state);
            introductions.push(Entry { stamp: at, clock: at, change });
        }
        self.known.get(&id).map(|(id, _)| *id)
    }

    /// Returns the change that gives a known target those settings of `edited` that 0.2 records.
    fn edit(
        &mut self,
        id: TargetId,
        edited: TargetState,
        parents: Vec<TargetId>,
    ) -> Option<Change> {
        let (id, state) = self.known.get_mut(&id)?;
        let traits = Traits {
            group: edited.traits.group.clone(),
            settings: edited.traits.settings,
            want: edited.traits.want,
            depends_on: parents,
            // Otherwise the next load would take the key for another rename.
            was: edited.traits.was.clone(),
            ..Traits::clone(&state.traits)
        };
        *state = TargetState { traits: Arc::new(traits), ..edited };
        Some(Change::Target(*id, state.clone()))
    }
}

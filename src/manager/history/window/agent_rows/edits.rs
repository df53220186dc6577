//! Carries an agent's rows over to an edited fleet, without reading its history again.
//!
//! An edit applies from its own time on, so the rows stay right, with two exceptions. Results from after
//! the edit may already have been judged by the old settings. And a new target may claim results that
//! belonged to none, as on a standby manager.

use std::mem::take;

use super::AgentReplay;
use crate::fleet::{Catalogue, LaterEdits, Match};
use crate::manager::history::scope::Scope;
use crate::model::record::{Body, Record};
use crate::model::stats::ResultAccumulator;
use crate::model::{Name, Versioned, Wall};

/// Maximum number of names kept of records that belonged to no target. An agent can send any number.
const UNMATCHED_MAX: usize = 1_000;

impl<C: ResultAccumulator> AgentReplay<C> {
    /// Remembers the names in `record` that belong to no target.
    pub(super) fn record_unmatched(
        &mut self,
        record: &Record,
        manager_time: &impl Fn(Wall) -> Wall,
    ) {
        match &record.body {
            Body::Summary { of: summaries, .. } => {
                for summary in summaries {
                    self.add_if_unmatched(&summary.target, manager_time(summary.from));
                    self.add_if_unmatched(&summary.target, manager_time(summary.to));
                }
            }
            // This follows every pause, and resuming doesn't claim it.
            Body::Ended { .. } => {}
            body => {
                if let Some(name) = body.target() {
                    self.add_if_unmatched(name, manager_time(record.at));
                }
            }
        }
    }

    fn add_if_unmatched(&mut self, name: &Name, at: Wall) {
        if matches!(self.matcher.find(name, at), Match::Unassigned)
            && self.unmatched.len() < UNMATCHED_MAX
        {
            self.unmatched.insert(name.clone());
        }
    }

    /// Returns whether the `edits` that turned the catalogue `old` into `new` may concern a record that
    /// has been applied.
    pub fn is_outdated_by(&self, edits: &LaterEdits, old: &Catalogue, new: &Catalogue) -> bool {
        let later = self.rows.iter().filter(|(_, row)| row.last_probe() >= Some(edits.since));
        let judged = later.filter_map(|(label, _)| old.get(label));
        let claiming = self.unmatched.iter().filter_map(|name| new.listed(name));
        self.unmatched.len() == UNMATCHED_MAX
            || judged.chain(claiming).any(|target| edits.targets.contains(&target.id))
    }

    /// Switches from the catalogue `old` to that of `scope`.
    pub fn follow_edit(&mut self, agent: &Name, old: &Catalogue, scope: &Scope) {
        self.matcher.update(agent, &scope.catalogue);
        self.records.set_anchors(&scope.catalogue, agent);
        for (label, mut row) in take(&mut self.rows) {
            let Some(target) = scope.catalogue.successor(old, &label) else { continue };
            row.timeline.rules = Versioned::clone(&target.rules);
            row.assigned = self.matcher.assigned(target);
            self.rows.insert(target.label.clone(), row);
        }
    }
}

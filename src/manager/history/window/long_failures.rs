//! Finds the beginnings of a dependency's and its dependant's failures that are older than the time read.
//!
//! Whether one excuses the other depends on how they began: the dependant may have gone on answering, or have
//! outlasted its grace long ago. Every report has to know that, or the same minutes would get different verdicts.
//! Only the rows concerned are read further back.

use std::collections::BTreeSet;

use super::{HistoryWindow, RowName, oldest};
use crate::base::error::Result;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{RowNo, TargetNo};
use crate::manager::evaluate::timeline::{Timeline, overlay};
use crate::manager::history::scope::Scope;
use crate::manager::history::statistics::Statistics;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// Each attempt reads this many times as far back as the last, so five reach from an hour to years.
const GROWTH: u32 = 8;

impl<C: Statistics> HistoryWindow<C> {
    /// Extends the timelines of the excused targets and their dependencies until each begins with an answer.
    pub(super) fn date_long_failures(&mut self) -> Result<()> {
        let start = self.scope.window.from;
        let now = self.scope.read.until;
        let mut from = self.scope.read.from;
        loop {
            let rows = self.undated_rows(from);
            if rows.is_empty() || from <= oldest(&self.data, &self.scope.catalogue)? {
                return Ok(());
            }
            from = start.before(start.since(from) * GROWTH);
            let mut scope = Scope::exact(Span { from: start, until: start }, &self.fleet, now)?;
            scope.read.from = from;
            scope.targets.retain(|name, _| rows.iter().any(|row| row.target == *name));
            scope.agents = Some(rows.iter().map(|row| row.agent.clone()).collect());
            let past = Self::read(&self.data, &self.fleet, scope, now, |_, _, _, _| {})?;
            for row in rows {
                let timeline = past.measured(&row.target, &row.agent, start);
                self.earlier.insert(row, timeline);
            }
            self.listed_row_count = None;
            self.update_timelines(now);
        }
    }

    /// Returns the rows of each excused target and its dependencies, if one of them may have failed before `from`.
    fn undated_rows(&self, from: Wall) -> BTreeSet<RowName> {
        let mut undated = BTreeSet::new();
        for target in TargetNo::all(&self.layout.targets) {
            let changes = &self.timelines.target(target).changes;
            let parents = &self.layout.targets[target].parents;
            let targets = parents.iter().map(|(parent, _)| *parent).chain([target]);
            let rows = targets.flat_map(|target| self.layout.rows_of(target));
            if !parents.is_empty()
                && changes.iter().any(|(_, state)| *state == State::Unreachable)
                && rows.clone().any(|row| self.may_have_failed_before(row, from))
            {
                undated.extend(rows.map(|row| self.rows[row].clone()));
            }
        }
        undated
    }

    fn may_have_failed_before(&self, row: RowNo, at: Wall) -> bool {
        let catalogue = &self.scope.catalogue;
        let existed = catalogue.get(&self.rows[row].target).is_some_and(|it| it.added() < at);
        let mut changes = self.timelines.measured[row].changes.iter();
        (existed || catalogue.predates(at))
            && changes.find_map(|(_, state)| state.is_responding()) == Some(false)
    }
}

/// Replaces the part of `timeline` before the time `until` with that of an `earlier` one.
pub(super) fn prepend(earlier: &Timeline, timeline: &mut Timeline, until: Wall) {
    let before = Spans::new(vec![Span { until, ..Span::ALL }]);
    timeline.changes = overlay(&timeline.changes, &earlier.changes, &before).into();
    let mut scheduled = Spans::new(earlier.scheduled.clone()).intersection(&before);
    timeline.scheduled.iter().for_each(|span| scheduled.insert(*span));
    timeline.scheduled = scheduled.into();
}

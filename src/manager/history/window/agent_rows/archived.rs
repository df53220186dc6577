//! Fills an agent's rows from archived days, and turns its rows into such a day.

use std::mem::take;

use super::{AgentReplay, CHANGES_PER_CAUSE, HistoricalRow};
use crate::base::sort::CompactSort;
use crate::fleet::CatalogueTarget;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::row::RowTimeline;
use crate::manager::evaluate::timeline::{keep_latest, periods_in};
use crate::manager::history::archive::day::{ArchivedDay, Header};
use crate::manager::history::archive::figures::{Figures, Slice};
use crate::manager::history::archive::row::{CheckIn, DayRow, PackedChanges};
use crate::manager::history::scope::Scope;
use crate::manager::history::statistics::Statistics;
use crate::manager::store::archive::DAY_MS;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{ByName, Failure, Wall};

type CausesByTarget = ByName<Vec<(Wall, Failure)>>;

impl<C: Statistics> AgentReplay<C> {
    /// Adds the `valid` part of the next archived day, which may include its margin, and the statistics of
    /// its `counted` part.
    pub fn add_day(
        &mut self,
        scope: &Scope,
        day: ArchivedDay,
        valid: &Spans,
        counted: &Spans,
        now: Wall,
    ) {
        let span = day.header.span;
        let follows_day = self.archived.contains(span.from.offset_by(-1));
        valid.iter().for_each(|part| self.archived.insert(part));
        self.archived_site.append(day.site.past, valid);
        for (period, quality) in
            day.site.quality.iter().filter(|(it, _)| counted.contains(it.middle()))
        {
            self.line.add_archived(*period, quality, scope.window, now);
        }

        let end = valid.iter().map(|part| part.until).fold(span.until, Wall::max);
        for mut stored in day.rows {
            stored.truncate(end);
            if stored.is_empty() {
                continue;
            }
            let Some(target) = stored.find_target(&scope.catalogue, span) else {
                self.orphaned.extend(span.overlap(scope.window).map(|_| stored.group));
                continue;
            };
            let forgotten = target.forgotten();
            let valid = valid.clone().without(&forgotten);
            let begins = stored.scheduled.first().map_or(span.from, |first| first.from);
            let is_new = !self.rows.contains_key(&target.label);
            let is_too_late =
                is_new && begins >= scope.window.until && !scope.catalogue.predates(begins);
            if is_too_late || valid.is_empty() || !scope.targets.contains_key(&target.label) {
                continue;
            }
            let row = self.row_mut(scope, target);
            let archived = row.archived.get_or_insert_default();
            if is_new && begins == span.from {
                // As with records, probing counts as scheduled before, unless it is seen to begin.
                let earlier = Spans::new(vec![Span { from: scope.read.from, until: begins }]);
                archived.scheduled = if scope.catalogue.predates(begins) {
                    earlier
                } else {
                    earlier.intersection(&row.assigned)
                };
            }
            archived.append(&stored, &valid, scope.changes_max);
            if let Some(figures) = &stored.figures {
                let counted =
                    Spans::new(counted.within(scope.window).collect()).without(&forgotten);
                let down = periods_in(&stored.changes.0, &[State::Down]);
                row.add_figures(scope, target, figures, counted, &down, now);
            }
            stored.causes.retain(|(at, _)| {
                valid.contains(*at) || (*at < span.from && !follows_day && !forgotten.contains(*at))
            });
            stored
                .certificates
                .retain(|seen| seen.at < scope.window.until && !forgotten.contains(seen.at));
            row.add_details(scope, stored, &valid);
        }
    }

    /// Returns whether a target has no row yet, although the agent is assumed to have probed it in the
    /// window. Only a later result can then show that it hadn't been added.
    pub fn lacks_first_result(&self, scope: &Scope) -> bool {
        let mut missing = scope.known_targets().filter(|it| !self.rows.contains_key(&it.label));
        missing.any(|target| self.matcher.assigned(target).within(scope.window).next().is_some())
    }

    fn row_mut(&mut self, scope: &Scope, target: &CatalogueTarget) -> &mut HistoricalRow<C> {
        self.rows.entry(target.label.clone()).or_insert_with(|| {
            Box::new(HistoricalRow::new(
                scope,
                target,
                self.matcher.assigned(target),
                scope.read.from,
            ))
        })
    }

    /// Prepares the rows for the records of the `replayed` time, after the last archived day.
    pub fn finish_archive(&mut self, scope: &Scope, replayed: &Spans) {
        let boundary = replayed.iter().next().map(|span| span.from.offset_by(-1));
        let boundary = boundary.filter(|at| self.archived.contains(*at));
        for row in self.rows.values_mut() {
            let Some(archived) = &mut row.archived else { continue };
            if boundary.is_some_and(|at| !archived.scheduled.contains(at)) {
                row.timeline = RowTimeline::new(scope.read, row.timeline.rules.clone(), None);
            }
            archived.finish(scope.read, replayed);
        }
    }

    /// Moves the statistics of the rows and the line from `other` to this replay.
    pub fn take_statistics(&mut self, other: &mut AgentReplay<C>, scope: &Scope) {
        self.line = take(&mut other.line);
        for (label, row) in other.rows.iter_mut().filter(|(_, row)| !row.counts.is_empty()) {
            if let Some(target) = scope.catalogue.get(label) {
                self.row_mut(scope, target).counts = take(&mut row.counts);
            }
        }
    }

    /// Sets the archived causes aside, because a replay overlaps the archive, and takes the first failure
    /// that it sees for the start of an outage.
    pub fn take_causes(&mut self) -> CausesByTarget {
        self.rows.iter_mut().map(|(label, row)| (label.clone(), take(&mut row.causes))).collect()
    }

    pub fn restore_causes(&mut self, archived: CausesByTarget) {
        for (label, causes) in archived {
            let Some(row) = self.rows.get_mut(&label) else { continue };
            row.causes.retain(|(at, _)| !self.archived.contains(*at));
            row.causes.extend(causes);
            row.causes.compact_sort_by_key(|(at, _)| *at);
        }
    }

    /// Returns the rows for the archive, for the day with this `header`.
    pub fn into_day_rows(self, scope: &Scope, header: &Header) -> Vec<DayRow> {
        let mut rows = Vec::new();
        for (label, row) in self.rows {
            let Some(target) = scope.catalogue.get(&label) else { continue };
            let mut row = row.into_day_row(scope, target, header);
            row.erase_forgotten(target, header.with_margin());
            rows.push(row);
        }
        rows.retain(|row| !row.is_empty());
        rows.compact_sort_by_key(|row| row.id);
        rows
    }
}

impl<C: Statistics> HistoricalRow<C> {
    /// Adds the results within `counted` to the statistics of the groups that the target was in.
    fn add_figures(
        &mut self,
        scope: &Scope,
        target: &CatalogueTarget,
        figures: &Figures,
        counted: Spans,
        down: &Spans,
        now: Wall,
    ) {
        if let Some(recorder) = &mut self.recorder {
            return figures.visit_slices(&counted, &mut |slice| recorder.figures.add(slice));
        }
        if counted.is_empty() {
            return;
        }
        let Some(total) = figures.total() else { return };
        let excluded = scope.targets[&target.label].excluded.within(total.span);
        let counted = counted.without(&Spans::new(excluded.collect()));
        let is_hourly = C::IS_HOURLY || scope.bucket_ms.is_some_and(|ms| ms < DAY_MS);
        for (era, group) in target.groups() {
            let periods = Spans::new(counted.within(era).collect());
            if !is_hourly && periods.covers(total.span) {
                self.counts_mut(group).add_sum(total.span, &total.counts, now);
            } else if !periods.is_empty() {
                figures.visit_slices(&periods, &mut |slice| {
                    self.counts_mut(group).add_sum(slice.span, &slice.counts, now)
                });
            }
            if !down.is_empty() {
                figures.visit_slices(&periods, &mut |slice| {
                    let count = outage_failures(slice, down, target);
                    self.counts_mut(group).add_outage_failures(count);
                });
            }
        }
    }

    fn add_details(&mut self, scope: &Scope, stored: DayRow, valid: &Spans) {
        self.causes.extend(stored.causes);
        keep_latest(&mut self.causes, scope.changes_max / CHANGES_PER_CAUSE);
        self.traces.extend(stored.traces.into_iter().filter(|trace| valid.contains(trace.at)));
        keep_latest(&mut self.traces, scope.changes_max / CHANGES_PER_CAUSE);
        self.resolved = stored.resolved.or(self.resolved);
        for seen in stored.certificates {
            self.set_certificate(seen.at, seen.certificate.as_ref());
        }
        for check_in in stored.check_ins.iter().filter(|it| valid.contains(it.run.at)) {
            self.add_check_in(check_in.run, check_in.agent_time);
        }
    }

    fn into_day_row(mut self, scope: &Scope, target: &CatalogueTarget, header: &Header) -> DayRow {
        let span = header.with_margin();
        let mut timeline = self.timeline(scope.read.until).restricted_to(&Spans::new(vec![span]));
        timeline.last_failures.retain(|at| span.contains(*at));
        let own_address =
            self.at_own_address().intersection(&Spans::new(timeline.scheduled.clone()));
        let began_down = timeline
            .changes
            .iter()
            .find(|(_, state)| state.is_responding().is_some())
            .is_some_and(|(at, state)| *state == State::Down && header.span.contains(*at));
        let earlier =
            self.causes.iter().map(|(at, _)| *at).filter(|at| began_down && *at < span.from).max();
        self.causes.retain(|(at, _)| span.contains(*at) || Some(*at) == earlier);
        self.traces.retain(|trace| span.contains(trace.at));
        self.check_ins.retain(|(_, run)| header.span.contains(run.at));
        let mut recorder = self.recorder.unwrap_or_default();
        recorder.end_slice();
        let (name, group) = target.name_and_group_at(span.from);
        DayRow {
            id: target.id,
            target: name.clone(),
            group: group.cloned(),
            changes: PackedChanges(
                timeline.changes.iter().copied().filter(|(at, _)| *at < span.until).collect(),
            ),
            last_failures: timeline.last_failures,
            scheduled: timeline.scheduled,
            causes: self.causes,
            traces: self.traces,
            resolved: self.resolved,
            own_address,
            certificates: recorder.certificates,
            check_ins: self
                .check_ins
                .into_iter()
                .map(|(agent_time, run)| CheckIn { agent_time, run })
                .collect(),
            figures: recorder.figures.finish(),
        }
    }
}

/// Estimates how many failures of `slice` belong to the outages in `down`. A slice ends when an outage
/// is confirmed, so the failures that led up to that are at the end of the previous one.
fn outage_failures(Slice { span, counts }: &Slice, down: &Spans, target: &CatalogueTarget) -> u64 {
    if down.contains(span.from) {
        counts.failed()
    } else if down.contains(span.until) {
        counts.failed().min(u64::from(target.rules.at(span.until).down_after) - 1)
    } else {
        0
    }
}

//! One agent's history, record by record: the timeline of each row, why it failed, and its certificate.

use super::scope::{Scope, ScopeTarget};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::record_router::RowSorter;
use crate::manager::evaluate::row::{RowRecord, RowTimeline, stale_after};
use crate::manager::evaluate::timeline::Timeline;
use crate::manager::store::clock_correction::Clocks;
use crate::model::config::Fleet;
use crate::model::record::Record;
use crate::model::stats::Counts;
use crate::model::{ByName, Certificate, Epoch, Failure, Name, Sample, Wall};

/// Of so many changes of a row, the cause of one outage is kept.
const CHANGES_PER_CAUSE: usize = 20;

#[derive(Default)]
pub struct PastRow<C> {
    timeline: RowTimeline,
    is_stale: bool,
    /// When each outage began and the failure that decided it; then the first failure of each other kind.
    pub causes: Vec<(Wall, Failure)>,
    /// The latest that was seen.
    pub certificate: Option<Box<Certificate>>,
    pub counts: C,
}

pub struct Walk<C> {
    records: RowSorter,
    pub rows: ByName<Box<PastRow<C>>>,
}

impl<C: Counts> Walk<C> {
    pub fn new(fleet: &Fleet, agent: &Name) -> Walk<C> {
        let mut records = RowSorter::default();
        records.follow(fleet, agent);
        Walk { records, rows: ByName::default() }
    }

    /// Takes the next record. Results from after `now`, as clocks differ, count as from now.
    pub fn take(
        &mut self,
        scope: &Scope,
        clocks: &Clocks,
        epoch: Epoch,
        record: &Record,
        now: Wall,
    ) {
        let manager_time = |at| clocks.manager_time(epoch, record.seq, at);
        let is_estimate = clocks.is_estimate(epoch, record.seq);
        let find = |target: &Name, then| scope.target(target, then);
        let has_restarted = self.records.take(
            record,
            manager_time,
            find,
            |(_, of)| of.host,
            &mut put(&mut self.rows, scope, is_estimate, now),
        );
        if has_restarted {
            let made = manager_time(record.at);
            self.rows.values_mut().for_each(|row| row.timeline.silent_until(made));
        }
    }

    /// Takes what summaries still hold back.
    pub fn catch_up(&mut self, scope: &Scope, now: Wall) {
        let mut each = put(&mut self.rows, scope, false, now);
        self.records.finish(|target, then| scope.target(target, then), &mut each);
    }
}

fn put<'w, C: Counts>(
    rows: &'w mut ByName<Box<PastRow<C>>>,
    scope: &'w Scope,
    is_estimate: bool,
    now: Wall,
) -> impl FnMut((&'w Name, &'w ScopeTarget), Wall, RowRecord, Option<&Sample>) {
    move |(target, of), at, said, sample| {
        let from = match said {
            RowRecord::Began { resumed: false, .. } => at,
            _ => scope.read.from,
        };
        // The fleet's name takes no memory of its own.
        let new = || PastRow::new(scope, target, from).into();
        let row = rows.entry(target.clone()).or_insert_with(new);
        row.timeline.take_record(at, said);
        row.timeline.keep_latest(scope.changes_max);
        if let RowRecord::Result { answered_us, connect_us } = said {
            let at = at.min(now);
            if scope.window.contains(at) && !of.excluded.contains(at) {
                row.counts.add(at, now, answered_us, is_estimate);
                if connect_us.is_some() {
                    row.counts.connected(row.timeline.loss().is_new());
                }
            }
        }
        let Some(sample) = sample else { return };
        if let Some(failure) = &sample.failure {
            row.note_cause(failure, scope.changes_max / CHANGES_PER_CAUSE);
        }
        if let Some(tls) = &sample.tls {
            row.certificate = tls.certificate.clone().map(Box::new);
        }
    }
}

impl<C: Counts> PastRow<C> {
    /// Without results. It is supposed to be probed from `from` on.
    pub fn new(scope: &Scope, target: &Name, from: Wall) -> PastRow<C> {
        let rules = scope.targets[target].rules.clone();
        let timeline = RowTimeline::new(scope.read, rules, Some(from));
        PastRow { timeline, is_stale: true, ..PastRow::default() }
    }

    /// Keeps the latest result's failure if it is another cause of an outage. Keeps at most so many.
    fn note_cause(&mut self, failure: &Failure, most: usize) {
        if let Some((State::Down, since)) = self.timeline.decided() {
            let mut own = self.causes.iter().rev().take_while(|(at, _)| *at >= since).peekable();
            // If the agent's network is back, the target may still fail, for another reason.
            let at = if own.peek().is_some() { self.timeline.last } else { Some(since) };
            let is_new = own.all(|(_, known)| known.why != failure.why);
            self.causes.extend(at.filter(|_| is_new).map(|at| (at, failure.clone())));
            self.causes.drain(..self.causes.len().saturating_sub(most));
        }
    }

    /// Whether its timeline has changed since the last call.
    pub fn take_changed(&mut self, now: Wall) -> bool {
        let age = self.timeline.last.map(|last| now.since(last));
        let is_stale = age.is_none_or(|age| age > stale_after(self.timeline.interval));
        let has_changed = std::mem::take(&mut self.timeline.changed);
        std::mem::replace(&mut self.is_stale, is_stale) != is_stale || has_changed
    }

    /// Its timeline as of `now`. If it is not `due`, the agent may not have reported yet that it probes
    /// this target no more.
    pub fn timeline(&self, is_due: bool, now: Wall) -> Timeline {
        let mut timeline = self.timeline.clone();
        if !is_due {
            timeline.ended(timeline.valid_until());
        }
        timeline.silent_until(now);
        timeline.finish()
    }
}

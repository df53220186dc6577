//! Replays one agent's history into per-row state: the timeline, the causes of outages, the latest
//! certificate and probe statistics.

use super::scope::{Scope, ScopeTarget};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::record_router::RecordRouter;
use crate::manager::evaluate::row::{RowRecord, RowTimeline, stale_after};
use crate::manager::evaluate::site::SiteRecords;
use crate::manager::evaluate::timeline::Timeline;
use crate::manager::store::clock_correction::Clocks;
use crate::model::config::Fleet;
use crate::model::record::Record;
use crate::model::stats::ResultAccumulator;
use crate::model::{ByName, Certificate, Epoch, Failure, Name, Sample, Wall};

/// A row keeps one outage cause for every this many state changes that it may keep.
const CHANGES_PER_CAUSE: usize = 20;

/// The state accumulated from one history for one target. `C` collects the probe statistics.
#[derive(Default)]
pub struct HistoricalRow<C> {
    timeline: RowTimeline,
    /// Whether the row was stale at the last call to [`HistoricalRow::take_changed`].
    is_stale: bool,
    /// For each outage, its start and the failure that triggered it, followed by the first failure
    /// of each other kind during that outage.
    pub causes: Vec<(Wall, Failure)>,
    /// The certificate from the most recent TLS result.
    pub certificate: Option<Box<Certificate>>,
    pub counts: C,
}

/// The replay state of one history: its rows, by target name.
pub struct AgentReplay<C> {
    records: RecordRouter,
    pub rows: ByName<Box<HistoricalRow<C>>>,
    pub(super) site: SiteRecords,
}

impl<C: ResultAccumulator> AgentReplay<C> {
    pub fn new(fleet: &Fleet, agent: &Name) -> AgentReplay<C> {
        let mut records = RecordRouter::default();
        records.set_anchors(fleet, agent);
        AgentReplay { records, rows: ByName::default(), site: SiteRecords::default() }
    }

    /// Applies the next record of the history.
    ///
    /// Because of clock skew, a result can be dated after `now`. The statistics count it at `now`.
    pub fn apply(
        &mut self,
        scope: &Scope,
        clocks: &Clocks,
        epoch: Epoch,
        record: &Record,
        now: Wall,
    ) {
        let manager_time = |at| clocks.manager_time(epoch, record.seq, at);
        let is_estimate = clocks.is_estimate(epoch, record.seq);
        self.site.apply(epoch, record, manager_time(record.at));
        self.site.keep_latest(scope.changes_max);
        let has_restarted = self.records.route(
            record,
            manager_time,
            |target, at| scope.target(target, at),
            |(_, target)| target.host,
            &mut row_updater(&mut self.rows, &mut self.site, scope, is_estimate, now),
        );
        if has_restarted {
            let restarted_at = manager_time(record.at);
            for row in self.rows.values_mut() {
                row.timeline.mark_stale_if_overdue(restarted_at);
            }
        }
    }

    /// Applies the results that are still buffered at the end of the history.
    pub fn flush(&mut self, scope: &Scope, now: Wall) {
        let mut update_row = row_updater(&mut self.rows, &mut self.site, scope, false, now);
        self.records.finish(|target, at| scope.target(target, at), &mut update_row);
    }
}

/// Returns a callback that applies a [`RowRecord`] to its row, creating the row if necessary.
fn row_updater<'w, C: ResultAccumulator>(
    rows: &'w mut ByName<Box<HistoricalRow<C>>>,
    site: &'w mut SiteRecords,
    scope: &'w Scope,
    is_estimate: bool,
    now: Wall,
) -> impl FnMut((&'w Name, &'w ScopeTarget), Wall, RowRecord, Option<&Sample>) {
    move |(name, target), at, record, sample| {
        let scheduled_from = match record {
            RowRecord::Began { resumed: false, .. } => at,
            _ => scope.read.from,
        };
        // `name` comes from the fleet, so the clone shares its allocation.
        let row = rows
            .entry(name.clone())
            .or_insert_with(|| Box::new(HistoricalRow::new(scope, name, scheduled_from)));
        row.timeline.apply_record(at, record);
        row.timeline.keep_latest(scope.changes_max);

        if let RowRecord::Result { answered_us, packets } = record {
            let at = at.min(now);
            if scope.window.contains(at) && !target.excluded.contains(at) {
                row.counts.add(at, now, answered_us, is_estimate);
                if packets.is_some() {
                    row.counts.add_loss(row.timeline.loss().last_share());
                }
            }
        }

        let Some(sample) = sample else { return };
        let blames_network = sample.network == Some(false) || sample.is_unresponsive();
        if record == RowRecord::Unknown && blames_network {
            site.excuse(at, row.timeline.interval);
        }
        if let Some(failure) = &sample.failure {
            row.record_cause(failure, scope.changes_max / CHANGES_PER_CAUSE);
        }
        if let Some(tls) = &sample.tls {
            row.certificate = tls.certificate.clone().map(Box::new);
        }
    }
}

impl<C: ResultAccumulator> HistoricalRow<C> {
    /// Creates a row without results that is scheduled to be probed starting at `from`.
    pub fn new(scope: &Scope, target: &Name, from: Wall) -> HistoricalRow<C> {
        let rules = scope.targets[target].rules.clone();
        let timeline = RowTimeline::new(scope.read, rules, Some(from));
        HistoricalRow { timeline, is_stale: true, ..HistoricalRow::default() }
    }

    /// Records the latest result's failure if the row is down and the current outage has not had
    /// this kind of failure before. Only the newest `max_causes` entries are kept.
    fn record_cause(&mut self, failure: &Failure, max_causes: usize) {
        let Some((State::Down, since)) = self.timeline.decided() else { return };
        let mut current = self.causes.iter().rev().take_while(|(at, _)| *at >= since).peekable();

        // An outage can have several causes. For example, the agent's network may recover while the
        // target keeps failing for another reason.
        let at = if current.peek().is_some() { self.timeline.last } else { Some(since) };
        if let Some(at) = at {
            if current.all(|(_, known)| known.why != failure.why) {
                self.causes.push((at, failure.clone()));
            }
        }
        self.causes.drain(..self.causes.len().saturating_sub(max_causes));
    }

    /// Returns whether the timeline or its staleness has changed since the last call, and clears
    /// the dirty flag.
    pub fn take_changed(&mut self, now: Wall) -> bool {
        let age = self.timeline.last.map(|last| now.since(last));
        let is_stale = age.is_none_or(|age| age > stale_after(self.timeline.interval));
        let has_changed = std::mem::take(&mut self.timeline.changed);
        let was_stale = std::mem::replace(&mut self.is_stale, is_stale);
        has_changed || was_stale != is_stale
    }

    /// Returns the row's timeline as of `now`.
    ///
    /// `is_due` is whether the fleet still assigns the target to this agent. If not, the schedule
    /// ends with the last result, because the agent may not yet have reported that it stopped
    /// probing.
    pub fn timeline(&self, is_due: bool, now: Wall) -> Timeline {
        let mut timeline = self.timeline.clone();
        if !is_due {
            timeline.stop_probing(timeline.valid_until());
        }
        timeline.mark_stale_if_overdue(now);
        timeline.finish()
    }
}

//! Replays one agent's history to compute, for each target, the timeline, the causes of outages,
//! the latest certificate and probe statistics.

mod archived;
mod edits;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use crate::base::sort::CompactSort;
use crate::fleet::{Catalogue, CatalogueTarget, Matcher, Selection};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::own_address::OwnAddress;
use crate::manager::evaluate::packet_loss::Packets;
use crate::manager::evaluate::record_router::{DueResults, RecordRouter};
use crate::manager::evaluate::row::{RowRecord, RowTimeline, stale_after};
use crate::manager::evaluate::row_driver::{self, RowRef, RowUpdate};
use crate::manager::evaluate::site::{DatedTrace, SiteRecords};
use crate::manager::evaluate::timeline::{Timeline, keep_latest};
use crate::manager::history::archive::row::{ArchivedTimeline, Circumstances, RowRecorder};
use crate::manager::history::archive::site::ArchivedSite;
use crate::manager::history::line_stats::{LineSamples, LineStats};
use crate::manager::history::runs::RUNS_MAX;
use crate::manager::history::scope::{Scope, ScopeTarget};
use crate::manager::history::statistics::ProbeCounts;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::matching::HistoryMatcher;
use crate::model::heartbeat::JobRun;
use crate::model::line::{LineAddresses, LineEvidence};
use crate::model::maintenance::Span;
use crate::model::record::{Body, ClockDetail, Record, SeqSpan};
use crate::model::stats::{Ratio, ResultAccumulator, Spans};
use crate::model::{ByName, Certificate, Epoch, Failure, Measurement, Name, Versioned, Wall};

/// Sets the limit on stored outage causes: an agent-target pair may keep one cause for every this
/// many state changes that it may keep.
const CHANGES_PER_CAUSE: usize = 20;
/// The most failed probes in a row whose times are kept. A longer run is rarely loss.
const UNANSWERED_MAX: usize = 16;

/// One agent's view of one target, accumulated from the agent's history. `C` collects the probe
/// statistics.
#[derive(Default)]
pub struct HistoricalRow<C> {
    timeline: RowTimeline,
    /// The periods in which the target was assigned to the agent.
    assigned: Spans,
    /// The periods in which the agent reported results for the target, although the fleet's
    /// configuration history doesn't show the target as assigned to it. This happens if the results
    /// predate that history. It also happens on a standby manager or after a restore, where the
    /// assignment may be recorded after probing began.
    claimed: Vec<Span>,
    /// Whether the last period in `claimed` is still open, meaning that the agent is still probing
    /// the target without being assigned to it. Later results extend an open period.
    is_claiming: bool,
    /// The failures that caused outages, with their times. For each outage, this holds the first
    /// failure of each kind, starting with the one that began the outage.
    pub causes: Vec<(Wall, Failure)>,
    /// The traces that were made because the target stopped responding.
    pub(super) traces: Vec<DatedTrace>,
    /// The address that the target's host name resolved to when it last failed.
    pub(super) resolved: Option<IpAddr>,
    own_address: OwnAddress,
    /// The certificate from the most recent TLS result.
    pub certificate: Option<Box<Certificate>>,
    /// A heartbeat's latest check-ins, oldest first, each after its time on the agent's clock.
    pub(super) check_ins: Vec<(Wall, JobRun)>,
    /// The probe statistics for each group that the target was in.
    counts: Vec<(Option<Name>, C)>,
    /// See [`Scope::bucket_ms`].
    bucket_ms: Option<u64>,
    /// The number of counted failures in a row that are too few for an outage so far.
    undecided_failures: u64,
    /// The counted probes since the last reply, with their numbers of requests.
    unanswered: Vec<(Wall, u32)>,
    archived: Option<Box<ArchivedTimeline>>,
    /// Present while a day is being archived.
    recorder: Option<Box<RowRecorder>>,
}

/// The per-target state that is accumulated while one agent's history is replayed.
pub struct AgentReplay<C> {
    pub(super) matcher: HistoryMatcher,
    records: RecordRouter,
    /// The run and the sequence number of the latest record.
    position: Option<(Epoch, u64)>,
    /// The latest result that a summary has covered, on the agent's clock.
    summarised_until: Option<Wall>,
    /// The names in records that belonged to no target, if [`Scope::follows_edits`].
    unmatched: BTreeSet<Name>,

    pub rows: ByName<Box<HistoricalRow<C>>>,
    pub(super) site: SiteRecords,
    /// Whether a record may have changed the outages of the LAN or the line.
    pub(super) has_new_faults: bool,
    pub(in crate::manager::history) line: LineStats,
    /// The time for which the archive counts instead of the records.
    pub(super) archived: Spans,
    pub(super) archived_site: ArchivedSite,
    /// The groups of the archived rows in the window whose targets the catalogue has lost.
    pub(super) orphaned: BTreeSet<Option<Name>>,
    /// Whether the figures for a part of a day come from the archive's hours.
    pub(super) has_hourly_figures: bool,
    /// The periods whose records retention deleted before they were archived.
    pub(super) never_archived: Spans,
}

impl<C: ResultAccumulator> AgentReplay<C> {
    /// Creates an empty replay state for the agent history in `dir`.
    pub fn new(scope: &Scope, agent: &Name, dir: &Path) -> AgentReplay<C> {
        let mut records = RecordRouter::default();
        records.set_anchors(&scope.catalogue, agent);
        let matcher = HistoryMatcher::new(dir, agent, &scope.catalogue);
        let samples = (scope.detailed_site.as_ref() == Some(agent)).then(LineSamples::default);
        AgentReplay {
            matcher,
            records,
            position: None,
            summarised_until: None,
            unmatched: BTreeSet::new(),
            rows: ByName::default(),
            site: SiteRecords::default(),
            has_new_faults: false,
            line: LineStats::new(&scope.line_charts, samples),
            archived: Spans::default(),
            archived_site: ArchivedSite::default(),
            orphaned: BTreeSet::new(),
            has_hourly_figures: false,
            never_archived: Spans::default(),
        }
    }

    /// Processes the agent's next stored record.
    ///
    /// If clock skew gives a result a timestamp after `now`, the statistics use `now` instead.
    pub fn apply(
        &mut self,
        scope: &Scope,
        clocks: &Clocks,
        epoch: Epoch,
        record: &Record,
        now: Wall,
    ) {
        // Convert the record's own timestamp to the manager's clock up front and reuse the result.
        // Most records need no other conversion.
        let recorded_at = clocks.manager_time(epoch, record.seq, record.at);
        let manager_time = |at| {
            if at == record.at { recorded_at } else { clocks.manager_time(epoch, record.seq, at) }
        };
        let is_estimate = clocks.is_estimate(epoch, record.seq);
        // Records that are missing without a gap were damaged or deleted on the manager's disk.
        let previous = self.position.replace((epoch, record.seq)).filter(|(run, _)| *run == epoch);
        if let Some((_, seq)) = previous.filter(|(_, seq)| seq + 1 < record.span().first) {
            self.site.add_loss(epoch, SeqSpan { first: seq + 1, seq: record.span().first - 1 });
        }
        self.site.apply(epoch, record, recorded_at);
        if let Body::Summary { of, .. } = &record.body {
            // The results of an empty summary are counted in an earlier one. They are lost if that
            // never arrived, because this manager already had some of the records that it replaced.
            self.summarised_until = of.iter().map(|one| one.to).chain(self.summarised_until).max();
            if self.summarised_until < Some(record.at) {
                self.site.add_loss(epoch, record.span());
            }
        }
        self.site.keep_latest(scope.changes_max);
        self.matcher.observe(epoch, record, recorded_at);
        if scope.follows_edits {
            self.record_unmatched(record, &manager_time);
        }
        match record.body.detail() {
            Some(ClockDetail::Line { evidence: LineEvidence::Quality(quality), .. })
                if !self.archived.contains(Wall(recorded_at.0.saturating_sub(quality.ms / 2))) =>
            {
                self.line.add(quality, recorded_at, scope.window, now);
            }
            Some(
                ClockDetail::Line {
                    evidence: LineEvidence::Addresses(_) | LineEvidence::Lans(_),
                    ..
                }
                | ClockDetail::Path(_)
                | ClockDetail::Set,
            ) => self.has_new_faults = true,
            _ => {}
        }

        let AgentReplay { matcher, records, rows, site, archived, .. } = self;
        let find = |target| scope.row_of(target);
        let update = row_updater(rows, site, archived, matcher, scope, is_estimate, now);
        let restarted_at =
            row_driver::apply(records, matcher, record, manager_time, recorded_at, find, update);
        if let Some(at) = restarted_at {
            for row in rows.values_mut() {
                row.timeline.mark_stale_if_overdue(at);
            }
        }
    }

    pub fn has_line_evidence(&self) -> bool {
        self.archived_site.has_line || self.site.line.has_evidence()
    }

    /// Returns the site's addresses after each change, oldest first.
    pub fn addresses(&self) -> Vec<(Wall, LineAddresses)> {
        let mut all = [&self.archived_site.addresses[..], &self.site.line.addresses].concat();
        all.compact_sort_by_key(|(at, _)| *at);
        all.dedup_by_key(|(_, addresses)| *addresses);
        all
    }

    /// Applies the results that are still buffered at the end of the history.
    pub fn flush(&mut self, scope: &Scope, now: Wall) {
        let AgentReplay { matcher, records, rows, site, archived, .. } = self;
        let update = row_updater(rows, site, archived, matcher, scope, false, now);
        row_driver::finish(records, matcher, |target| scope.row_of(target), update);
    }
}

/// Returns a callback that applies a [`RowUpdate`] to its row, creating the row if necessary.
/// `is_estimate` means that the record's time is estimated, because the agent's clock was wrong.
fn row_updater<'w, C: ResultAccumulator>(
    rows: &mut ByName<Box<HistoricalRow<C>>>,
    site: &mut SiteRecords,
    archived: &Spans,
    matcher: &Matcher,
    scope: &Scope,
    is_estimate: bool,
    now: Wall,
) -> impl FnMut(RowRef<'w, &'w ScopeTarget>, Wall, RowUpdate<'_>) {
    move |RowRef { target, key: scoped, .. }, at, update| {
        let row = match rows.get_mut(&target.label) {
            Some(row) => row,
            None => {
                let scheduled_from = match update {
                    // Don't start tracking this agent-target pair if its first record comes after
                    // the requested time window.
                    _ if at >= scope.window.until && !scope.catalogue.predates(at) => return,
                    RowUpdate::Note(note) if !note.is_own_address => return,
                    RowUpdate::Trace(_) | RowUpdate::Summarised(_) => return,
                    RowUpdate::Timeline(RowRecord::Began { resumed: false, .. }, _) => at,
                    _ => scope.read.from,
                };
                let row =
                    HistoricalRow::new(scope, target, matcher.assigned(target), scheduled_from);
                rows.entry(target.label.clone()).or_insert(Box::new(row))
            }
        };
        let count = |row: &mut HistoricalRow<C>,
                     at: Wall,
                     answered_us: Option<u64>,
                     packets: Option<Packets>| {
            let at = at.min(now);
            let is_failed_try = answered_us.is_none() && target.is_on_trial_at(at);
            if scope.window.contains(at) && !archived.contains(at) && !is_failed_try {
                let loss = packets.map_or_default(|_| row.timeline.loss().last_share());
                let group = target.group_at(at);
                let is_excluded = scoped.excluded.contains(at);
                if let Some(counts) = row.recorded_counts(at, group, is_excluded) {
                    counts.add(at, now, answered_us, is_estimate);
                    counts.add_loss(at, now, loss);
                } else if !is_excluded {
                    let loss = row.backdate_loss(packets, loss, group, at, now);
                    let counts = row.counts_mut(group);
                    counts.add(at, now, answered_us, is_estimate);
                    counts.add_loss(at, now, loss);
                    row.undecided_failures += u64::from(answered_us.is_none());
                }
            }
        };
        let (record, sample) = match update {
            RowUpdate::Timeline(record, sample) => (record, sample),
            #[cfg(test)]
            RowUpdate::Summarised(_) if scope.expands_summaries => return,
            RowUpdate::Summarised(results) => {
                return row.add_steady_results(results, &scope.catalogue, count);
            }
            RowUpdate::CheckIn { run, agent_time } => return row.add_check_in(run, agent_time),
            RowUpdate::Trace(hops) => {
                row.traces.push(DatedTrace { at, hops: hops.to_vec() });
                return keep_latest(&mut row.traces, scope.changes_max / CHANGES_PER_CAUSE);
            }
            RowUpdate::Note(note) => {
                row.timeline.changed |= row.own_address.apply_note(note);
                return;
            }
        };
        row.timeline.changed |= row.own_address.apply_record(at, record);
        row.end_outage_at_relocation(target, at);
        row.timeline.apply_record(at, record);
        row.track_claims(at, record, scope.catalogue.predates(at));
        keep_latest(&mut row.claimed, scope.changes_max);
        row.timeline.keep_outages(scope.changes_max);

        if let RowRecord::Result { answered_us, packets } = record {
            count(row, at, answered_us, packets);
        }
        row.classify_failures(record, target, at);
        if matches!(record, RowRecord::Result { answered_us: Some(_), .. }) {
            row.unanswered = Vec::new();
        }

        let Some(sample) = sample else { return };
        let blames_network = sample.network == Some(false) || sample.is_unresponsive();
        // If the failure was blamed on the agent's network rather than on the target, record it as
        // evidence of an outage at the agent's location.
        if record == RowRecord::Unknown && blames_network {
            site.excuse(at, row.timeline.interval);
        }
        if let Some(failure) = &sample.failure {
            row.record_cause(failure, scope.changes_max / CHANGES_PER_CAUSE);
            row.resolved = sample.addr.as_ref().map(|addr| addr.ip()).or(row.resolved);
        }
        // Ignore certificates that were seen after the end of the period, so that renewing a
        // certificate doesn't change the report for a past period.
        if let Some(tls) = sample.tls.as_ref().filter(|_| at < scope.window.until)
            && !archived.contains(at)
        {
            row.set_certificate(at, tls.certificate.as_ref());
        }
    }
}

impl<C: ResultAccumulator> HistoricalRow<C> {
    /// Creates an empty history for an agent-target pair. The agent is expected to probe the target
    /// during the `assigned` periods, starting at `from`.
    pub(super) fn new(
        scope: &Scope,
        target: &CatalogueTarget,
        assigned: Spans,
        from: Wall,
    ) -> HistoricalRow<C> {
        let timeline = RowTimeline::new(scope.read, Versioned::clone(&target.rules), Some(from));
        let recorder = scope.archiving.map(|_| Box::default());
        let bucket_ms = scope.bucket_ms;
        HistoricalRow { timeline, assigned, recorder, bucket_ms, ..HistoricalRow::default() }
    }

    /// Iterates over the target's probe statistics, which are kept separately for each group that
    /// the target has belonged to. Skips the groups that are not in `selection`.
    pub(super) fn counts<'r>(
        &'r self,
        target: &'r CatalogueTarget,
        selection: &'r Selection,
    ) -> impl Iterator<Item = &'r C> {
        let selected =
            self.counts.iter().filter(|(group, _)| selection.has_part(target, group.as_ref()));
        selected.map(|(_, counts)| counts)
    }

    fn counts_mut(&mut self, group: Option<&Name>) -> &mut C {
        let known = self.counts.iter().position(|(known, _)| known.as_ref() == group);
        let index = known.unwrap_or(self.counts.len());
        if known.is_none() {
            // Avoid `Vec`'s usual over-allocation. There is one large entry for each group that the
            // target has been in, and most targets never change groups.
            self.counts.reserve_exact(1);
            self.counts.push((group.cloned(), C::with_bucket_ms(self.bucket_ms)));
        }
        &mut self.counts[index].1
    }

    /// Returns the archive's counts for a result, if a day is being archived.
    fn recorded_counts(
        &mut self,
        at: Wall,
        group: Option<&Name>,
        is_excluded: bool,
    ) -> Option<&mut ProbeCounts> {
        let is_down = self.is_down();
        let recorder = self.recorder.as_mut()?;
        let circumstances = Circumstances { group: group.cloned(), is_excluded, is_down };
        Some(recorder.counts_at(at, circumstances, stale_after(self.timeline.interval)))
    }

    /// Takes `results` for as long as they only confirm the state, and passes each to `count`.
    fn add_steady_results(
        &mut self,
        results: DueResults<'_>,
        catalogue: &Catalogue,
        count: impl Fn(&mut Self, Wall, Option<u64>, Option<Packets>),
    ) {
        let mut last = None;
        results.take_while(|at, us, packets| {
            let is_steady = self.timeline.try_confirm(at, us, packets);
            if is_steady {
                count(self, at, Some(us), Some(packets));
                last = Some((at, us));
            }
            is_steady
        });
        if let Some((at, us)) = last {
            let record = RowRecord::Result { answered_us: Some(us), packets: None };
            self.track_claims(at, record, catalogue.predates(at));
        }
    }

    /// Only a reply shows that the requests of failed probes were lost. This counts that part of the `loss` of a
    /// probe at their own times, and returns the rest.
    fn backdate_loss(
        &mut self,
        packets: Option<Packets>,
        mut loss: Ratio,
        group: Option<&Name>,
        at: Wall,
        now: Wall,
    ) -> Ratio {
        match packets.map(|packets| packets.measured) {
            Some(Measurement::Unanswered(tries)) if self.unanswered.len() < UNANSWERED_MAX => {
                self.unanswered.push((at, tries));
            }
            Some(Measurement::Answered(_)) => {
                for (failed_at, tries) in std::mem::take(&mut self.unanswered) {
                    let count = loss.0.min(tries.into());
                    loss = Ratio(loss.0 - count, loss.1 - count);
                    self.counts_mut(group).add_loss(failed_at, now, Ratio(count, count));
                }
            }
            _ => {}
        }
        loss
    }

    /// Attributes the latest failures to an outage once they have led to one.
    fn classify_failures(&mut self, record: RowRecord, target: &CatalogueTarget, at: Wall) {
        if !matches!(record, RowRecord::Result { answered_us: None, .. }) {
            self.undecided_failures = 0;
        } else if self.undecided_failures > 0 && self.is_down() {
            let count = std::mem::take(&mut self.undecided_failures);
            self.counts_mut(target.group_at(at)).add_outage_failures(count);
        }
    }

    fn is_down(&self) -> bool {
        matches!(self.timeline.decided(), Some((State::Down, _)))
    }

    fn set_certificate(&mut self, at: Wall, certificate: Option<&Certificate>) {
        self.certificate = certificate.cloned().map(Box::new);
        if let Some(recorder) = &mut self.recorder {
            recorder.add_certificate(at, certificate);
        }
    }

    fn add_check_in(&mut self, run: JobRun, agent_time: Wall) {
        if self.check_ins.iter().all(|(known, _)| *known != agent_time) {
            self.check_ins.push((agent_time, run));
            keep_latest(&mut self.check_ins, RUNS_MAX);
        }
    }

    /// Uses a new record to update `claimed`: the periods in which the agent reported results for
    /// the target without being assigned to it.
    fn track_claims(&mut self, at: Wall, record: RowRecord, is_migrated: bool) {
        let open = if self.is_claiming { self.claimed.last_mut() } else { None };
        if self.assigned.contains(at) {
            // The target is now assigned to the agent, so close any open period in `claimed`
            // (probing without an assignment). If that period's last record is less than one probe
            // interval old, extend the period up to this record, so that the timeline has no gap.
            if let Some(open) = open.filter(|open| at.since(open.until) < self.timeline.interval) {
                open.until = open.until.max(at);
            }
            self.is_claiming = false;
            return;
        }

        self.is_claiming = record != RowRecord::Ended;
        // Older releases didn't store which agents probe each target. For a record from such a
        // release, start the period at time zero, as if the target had always been assigned to this
        // agent. The records still show when the agent was actually probing.
        let from = if is_migrated { Wall(0) } else { at };
        let until = if self.is_claiming { self.timeline.valid_until() } else { at };
        match open {
            Some(open) => *open = Span { from: open.from.min(from), until },
            None => self.claimed.push(Span { from, until }),
        }
        self.timeline.changed = true;
    }

    /// Ends an outage if the target has moved to another group and a new address between the last
    /// probe and `at`, because the outage was that of another customer's device.
    fn end_outage_at_relocation(&mut self, target: &CatalogueTarget, at: Wall) {
        if !self.is_down() {
            return;
        }
        if let Some(moved) = target.relocated_by(at).filter(|at| self.timeline.last < Some(*at)) {
            self.timeline.record_unknown(moved);
        }
    }

    /// Records `failure` as a cause of the current outage, unless the outage already has a cause of
    /// that kind. Does nothing if this agent doesn't see the target as down. Only the newest
    /// `max_causes` entries are kept.
    fn record_cause(&mut self, failure: &Failure, max_causes: usize) {
        let Some((State::Down, since)) = self.timeline.decided() else { return };
        let mut outage_causes =
            self.causes.iter().rev().take_while(|(at, _)| *at >= since).peekable();

        // Timestamp an outage's first cause with the start of the outage, and any later cause with
        // the time of the latest probe. The cause can change if, for example, the agent's network
        // recovers while the target keeps failing.
        let at = if outage_causes.peek().is_some() { self.timeline.last } else { Some(since) };
        if outage_causes.all(|(_, cause)| cause.why != failure.why) {
            self.causes.extend(at.map(|at| (at, failure.clone())));
        }
        keep_latest(&mut self.causes, max_causes);
    }

    /// See [`RowTimeline::take_changed`].
    pub fn take_changed(&mut self, now: Wall) -> bool {
        self.timeline.take_changed(self.timeline.is_overdue(now))
    }

    /// Returns when the latest probe started.
    pub fn last_probe(&self) -> Option<Wall> {
        self.timeline.last
    }

    /// Returns when the target was unassigned from the agent, provided that the result of the
    /// agent's last probe was not yet stale at that time. Returns `None` otherwise.
    fn withdrawn_after_last_probe(&self) -> Option<Wall> {
        let last = self.timeline.last?;
        let until = self.assigned.iter().find(|period| period.contains(last))?.until;
        (until.since(last) <= stale_after(self.timeline.validity())).then_some(until)
    }

    /// Returns the periods in which the target was at the agent's own address.
    pub(super) fn at_own_address(&self) -> Spans {
        let recorded = self.own_address.periods();
        match &self.archived {
            Some(archived) => archived.joined_own_address(&recorded),
            None => recorded,
        }
    }

    /// Returns this agent's timeline for the target as of `now`.
    pub fn timeline(&self, now: Wall) -> Timeline {
        let mut timeline = self.timeline.clone();
        timeline.mark_stale_if_overdue(now);
        if let Some(withdrawn_at) = self.withdrawn_after_last_probe() {
            // If the agent was not running when the target was unassigned, it never recorded that
            // it stopped probing. Mark the last result as stale from the time of the unassignment,
            // so that assigning the target again doesn't change the timeline retroactively.
            timeline.mark_stale(withdrawn_at);
        }
        let counted = Spans::from_iter(self.assigned.iter().chain(self.claimed.iter().copied()));
        let recorded = timeline.finish().restricted_to(&counted);
        match &self.archived {
            Some(archived) => archived.joined(&recorded),
            None => recorded,
        }
    }
}

#[cfg(test)]
mod tests;

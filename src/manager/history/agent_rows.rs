//! Replays one agent's history to compute, for each target, the timeline, the causes of outages,
//! the latest certificate and probe statistics.

use std::net::IpAddr;
use std::path::Path;

use super::line_stats::LineStats;
use super::runs::RUNS_MAX;
use super::scope::{Scope, ScopeTarget};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::record_router::{RecordRouter, without_excuse};
use crate::manager::evaluate::row::{RowRecord, RowTimeline, stale_after};
use crate::manager::evaluate::site::{DatedTrace, SiteRecords};
use crate::manager::evaluate::timeline::{Timeline, keep_latest};
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::matching::HistoryMatcher;
use crate::model::config::{CatalogueTarget, Matcher, Selection};
use crate::model::heartbeat::JobRun;
use crate::model::line::LineEvidence;
use crate::model::maintenance::Span;
use crate::model::record::{Body, Record, SeqSpan};
use crate::model::stats::{ResultAccumulator, Spans};
use crate::model::{ByName, Certificate, Epoch, Failure, Name, Sample, Versioned, Wall};

/// Sets the limit on stored outage causes: an agent-target pair may keep one cause for every this
/// many state changes that it may keep.
const CHANGES_PER_CAUSE: usize = 20;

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

    /// Whether the newest probe result was out of date when [`HistoricalRow::take_changed`] was
    /// last called.
    is_stale: bool,
    /// The failures that caused outages, with their times. For each outage, this holds the first
    /// failure of each kind, starting with the one that began the outage.
    pub causes: Vec<(Wall, Failure)>,
    /// The traces that were made because the target stopped responding.
    pub(super) traces: Vec<DatedTrace>,
    /// The address that the target's host name resolved to when it last failed.
    pub(super) resolved: Option<IpAddr>,
    /// The certificate from the most recent TLS result.
    pub certificate: Option<Box<Certificate>>,
    /// The probe statistics for each group that the target was in.
    counts: Vec<(Option<Name>, C)>,
}

/// The per-target state that is accumulated while one agent's history is replayed.
pub struct AgentReplay<C> {
    pub(super) matcher: HistoryMatcher,
    records: RecordRouter,
    /// The run and the sequence number of the latest record.
    position: Option<(Epoch, u64)>,
    /// The latest result that a summary has covered, on the agent's clock.
    summarised_until: Wall,

    pub rows: ByName<Box<HistoricalRow<C>>>,
    pub(super) site: SiteRecords,
    /// Whether a record may have changed the outages of the LAN or the line.
    pub(super) has_new_faults: bool,
    pub(super) line: LineStats,
    /// The latest check-ins of each heartbeat, oldest first, each after its time on the agent's clock.
    pub(super) check_ins: ByName<Vec<(Wall, JobRun)>>,
}

impl<C: ResultAccumulator> AgentReplay<C> {
    /// Creates an empty replay state for the agent history in `dir`.
    pub fn new(scope: &Scope, agent: &Name, dir: &Path) -> AgentReplay<C> {
        let mut records = RecordRouter::default();
        records.set_anchors(&scope.catalogue, agent);
        let matcher = HistoryMatcher::new(dir, agent, &scope.catalogue);
        AgentReplay {
            matcher,
            records,
            position: None,
            summarised_until: Wall(0),
            rows: ByName::default(),
            site: SiteRecords::default(),
            has_new_faults: false,
            line: LineStats::default(),
            check_ins: ByName::default(),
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
            self.summarised_until =
                of.iter().map(|one| one.to).fold(self.summarised_until, Wall::max);
            if self.summarised_until < record.at {
                self.site.add_loss(epoch, record.span());
            }
        }
        self.site.keep_latest(scope.changes_max);
        self.matcher.observe(epoch, record, recorded_at);
        self.has_new_faults |= matches!(record.body, Body::Path { .. } | Body::Clock { .. });
        if let Body::Line { evidence, .. } = &record.body {
            self.apply_line_evidence(scope, evidence, recorded_at, now);
        }
        if let Body::CheckIn { target, run, .. } = &record.body {
            if let Some(target) = self.matcher.target(target, recorded_at) {
                let known = self.check_ins.entry(target.label.clone()).or_default();
                if known.last().is_none_or(|(agent_time, _)| *agent_time != run.at) {
                    known.drain(..(known.len() + 1).saturating_sub(RUNS_MAX));
                    known.push((run.at, run.on_manager_clock(record.at, recorded_at)));
                }
            }
        }
        let matcher = &self.matcher;
        let has_restarted = self.records.route(
            &matcher.without_foreign_findings(record, recorded_at),
            manager_time,
            |name, at| find_target(scope, matcher, name, at),
            |(_, target)| target.host,
            &mut row_updater(&mut self.rows, &mut self.site, matcher, scope, is_estimate, now),
        );
        if has_restarted {
            for row in self.rows.values_mut() {
                row.timeline.mark_stale_if_overdue(recorded_at);
            }
        }
    }

    fn apply_line_evidence(&mut self, scope: &Scope, evidence: &LineEvidence, at: Wall, now: Wall) {
        match evidence {
            LineEvidence::Quality(quality) => self.line.add(quality, at, scope.window, now),
            LineEvidence::Addresses(_) | LineEvidence::Lans(_) => self.has_new_faults = true,
            LineEvidence::Trace(trace) => {
                let target = trace.target.as_ref().and_then(|name| self.matcher.target(name, at));
                if let Some(row) = target.and_then(|target| self.rows.get_mut(&target.label)) {
                    row.traces.push(DatedTrace { at, hops: trace.hops.clone() });
                    keep_latest(&mut row.traces, scope.changes_max / CHANGES_PER_CAUSE);
                }
            }
        }
    }

    /// Applies the results that are still buffered at the end of the history.
    pub fn flush(&mut self, scope: &Scope, now: Wall) {
        let matcher = &self.matcher;
        let mut update_row =
            row_updater(&mut self.rows, &mut self.site, matcher, scope, false, now);
        self.records.finish(|name, at| find_target(scope, matcher, name, at), &mut update_row);
    }
}

/// Returns the target that was called `name` at time `at`, or `None` if there is no such target in
/// `scope`.
fn find_target<'w>(
    scope: &'w Scope,
    matcher: &'w Matcher,
    name: &Name,
    at: Wall,
) -> Option<(&'w CatalogueTarget, &'w ScopeTarget)> {
    let target = matcher.target(name, at)?;
    Some((target, scope.targets.get(&target.label)?))
}

/// Returns a callback that applies a [`RowRecord`] to its target's state, creating that state if
/// necessary. `is_estimate` means that the record's time is estimated, because the agent's clock
/// was not set.
fn row_updater<'w, C: ResultAccumulator>(
    rows: &'w mut ByName<Box<HistoricalRow<C>>>,
    site: &'w mut SiteRecords,
    matcher: &'w Matcher,
    scope: &'w Scope,
    is_estimate: bool,
    now: Wall,
) -> impl FnMut((&'w CatalogueTarget, &'w ScopeTarget), Wall, RowRecord, Option<&Sample>) {
    move |(catalogue_target, scope_target), at, record, sample| {
        let scheduled_from = match record {
            RowRecord::Began { resumed: false, .. } => at,
            _ => scope.read.from,
        };
        let is_migrated = scope.catalogue.predates(at);
        let row = match rows.get_mut(&catalogue_target.label) {
            Some(row) => row,
            // Don't start tracking this agent-target pair if its first record comes after the
            // requested time window.
            None if at >= scope.window.until && !is_migrated => return,
            None => {
                let row = HistoricalRow::new(
                    scope,
                    catalogue_target,
                    matcher.assigned(catalogue_target),
                    scheduled_from,
                );
                rows.entry(catalogue_target.label.clone()).or_insert(Box::new(row))
            }
        };
        let record = without_excuse(record, sample, &row.timeline.rules, at);
        row.end_outage_at_relocation(catalogue_target, at);
        row.timeline.apply_record(at, record);
        row.track_claims(at, record, is_migrated);
        keep_latest(&mut row.claimed, scope.changes_max);
        row.timeline.keep_outages(scope.changes_max);

        if let RowRecord::Result { answered_us, packets } = record {
            let at = at.min(now);
            let is_failed_try = answered_us.is_none() && catalogue_target.is_on_trial_at(at);
            if scope.window.contains(at) && !scope_target.excluded.contains(at) && !is_failed_try {
                let loss = packets.map(|_| row.timeline.loss().last_share());
                let counts = row.counts_mut(catalogue_target.group_at(at));
                counts.add(at, now, answered_us, is_estimate);
                if let Some(loss) = loss {
                    counts.add_loss(loss);
                }
            }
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
        if let Some(tls) = &sample.tls {
            // Ignore certificates that were seen after the end of the period, so that renewing a
            // certificate doesn't change the report for a past period.
            if at < scope.window.until {
                row.certificate = tls.certificate.clone().map(Box::new);
            }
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
        HistoricalRow { timeline, assigned, is_stale: true, ..HistoricalRow::default() }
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
            self.counts.push((group.cloned(), C::default()));
        }
        &mut self.counts[index].1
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
        let Some((State::Down, _)) = self.timeline.decided() else { return };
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
        if let Some(at) = at {
            if outage_causes.all(|(_, cause)| cause.why != failure.why) {
                self.causes.push((at, failure.clone()));
            }
        }
        keep_latest(&mut self.causes, max_causes);
    }

    /// Returns whether the timeline has changed since the last call, and clears the dirty flag. It
    /// also counts as a change if the latest result has become stale or is no longer stale.
    pub fn take_changed(&mut self, now: Wall) -> bool {
        let age = self.timeline.last.map(|last| now.since(last));
        let is_stale = age.is_none_or(|age| age > stale_after(self.timeline.interval));
        let has_changed = std::mem::take(&mut self.timeline.changed);
        let was_stale = std::mem::replace(&mut self.is_stale, is_stale);
        has_changed || was_stale != is_stale
    }

    /// Returns when the latest probe started.
    pub(super) fn last_probe(&self) -> Option<Wall> {
        self.timeline.last
    }

    /// Returns when the target was unassigned from the agent, provided that the result of the
    /// agent's last probe was not yet stale at that time. Returns `None` otherwise.
    fn withdrawn_after_last_probe(&self) -> Option<Wall> {
        let last = self.timeline.last?;
        let until = self.assigned.iter().find(|period| period.contains(last))?.until;
        (until.since(last) <= stale_after(self.timeline.interval)).then_some(until)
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
        let counted =
            Spans::new(self.assigned.iter().chain(self.claimed.iter().copied()).collect());
        timeline.finish().restricted_to(&counted)
    }
}

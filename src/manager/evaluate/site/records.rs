//! Derives the outages of a site (an agent's location) from that agent's records.
//!
//! The evidence is kept separately for each *run* of the agent process, from start to exit, because
//! a backlog can interleave the records of several runs. Compaction doesn't affect the result: it
//! preserves every record that matters here, and its summaries still show when the agent was
//! running.
//!
//! An agent that has lost power can't record when that happened. Its stop is dated from the manager's
//! last contact or, if it was already disconnected, from its first missed probe. A stop that misses no
//! probe then goes unnoticed, unless the host has rebooted. An agent without targets records only every
//! five minutes, so its stop can be off by that much.

use std::time::Duration;

use super::coverage::NEXT_RECORD_WITHIN;
use super::line::LineRecords;
use super::startup::RouterPeriod;
use super::{
    Absence, DoubtedPeriod, RESTART_MAX, SIGNIFICANT, SiteCause, SiteContext, SiteOutage, Verdict,
    subtract,
};
use crate::base::sort::CompactSort;
use crate::manager::evaluate::behind_line::{Cut, NetworkFaults};
use crate::manager::evaluate::suppression::Suppression;
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::line::LineEvidence;
use crate::model::maintenance::Span;
use crate::model::record::{Body, ClockDetail, Record, SeqSpan, SkipReason};
use crate::model::stats::Spans;
use crate::model::{Doubt, Epoch, INTERVAL_DEFAULT, PathEvidence, PathFault, PathState, Wall};

/// The maximum expected error of an agent's timestamps after they are corrected for clock skew.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(3);
/// How long a host may take to start the agent after booting. Any further delay counts as an outage
/// of the agent.
const BOOT_MAX: Duration = Duration::from_mins(5);
/// How long a running agent may take to connect to a manager that has just started.
const RECONNECTS_WITHIN: Duration = Duration::from_mins(1);
/// How long after the agent's last record a network fault is still assumed to be ongoing. While a
/// fault lasts, the agent repeats its record of the fault at shorter intervals than this.
const FAULT_LIFETIME: Duration = Duration::from_hours(1);

/// What an agent's stored records show about the availability of its site (the agent's location).
#[derive(Debug, Clone, Default)]
pub struct SiteRecords {
    /// The runs of the agent process, in the order in which their first records arrived.
    runs: Vec<Run>,
    /// The finished outages of the LAN and the internet connection, and the periods in which the
    /// agent's process was paused.
    outages: Vec<SiteOutage>,
    /// The doubts that have ended.
    doubts: Vec<DoubtedPeriod>,
    /// The finished periods in each state of the router, and those without a name server.
    routers: Vec<RouterPeriod>,
    unresolved: Vec<Span>,
    /// The starts of the faults and doubts that the host's loss of its default route caused.
    pub(super) unrouted: Vec<Wall>,
    /// The periods for which the agent's records were lost.
    lost: Vec<Span>,
    /// Each run whose first records are lost, paired with the last earlier run that has records.
    predecessors: Vec<(Epoch, Epoch)>,
    excused: Vec<ExcusedPeriod>,
    /// Whether the next run is that of a machine that has taken over the agent's name.
    is_replaced: bool,
    pub line: LineRecords,
}

times!(SiteRecords: runs, outages, doubts, routers, unresolved, unrouted, lost, excused, line;
    predecessors, is_replaced);

/// What the records of a site's agents show. Only `running` is sorted and disjoint.
pub(super) struct Recorded {
    pub running: Vec<Span>,
    pub outages: Vec<SiteOutage>,
    pub routers: Vec<RouterPeriod>,
    /// The periods in which no name server responded.
    pub unresolved: Vec<Span>,
}

/// What is known about one run of the agent process, from start to exit.
#[derive(Debug, Clone, Default)]
struct Run {
    epoch: Epoch,
    /// The time of the first known record from this run of the agent.
    first: Wall,
    last: Wall,
    /// Whether the run's `start` record has been read. If so, `first` is the time at which the
    /// agent started.
    has_start: bool,
    /// Whether the previous run in the same [`SiteRecords`] was on another machine.
    is_replacement: bool,
    has_results: bool,
    has_line_evidence: bool,
    /// Whether the agent had far ends at its latest quality record, so that another one was due.
    has_far_ends: bool,
    /// Whether the agent has recorded its gateway's figures, which agents up to 0.6 don't.
    has_gateway_figures: bool,
    /// The host's boot ID and boot time. The ID is empty on systems that don't provide one.
    boot: Option<(String, Wall)>,
    /// The probe interval and the number of targets that the agent resumed probing at startup, or
    /// `None` if it had no targets to resume.
    resumed: Option<Schedule>,
    /// The number of records that are known to have been lost since this run's latest surviving
    /// record.
    lost_count: u64,
    /// The ongoing fault of the LAN, if any.
    lan: Option<SiteOutage>,
    line: Option<SiteOutage>,
    doubt: Option<DoubtedPeriod>,
    router: Option<RouterPeriod>,
    unresolved_since: Option<Wall>,
}

times!(Run: first, last, boot, lan, line, doubt, router, unresolved_since; epoch, has_start,
    is_replacement, has_results, has_line_evidence, has_far_ends, has_gateway_figures, resumed,
    lost_count);

/// The shortest probe interval among an agent's targets, and the number of targets that use it.
#[derive(Debug, Clone, Copy)]
struct Schedule {
    interval: Duration,
    targets: u32,
}

/// A series of failures that the agent attributed to its own network.
#[derive(Debug, Clone, Copy)]
struct ExcusedPeriod {
    first: Wall,
    last: Wall,
    /// The shortest probe interval among the targets that failed in this period.
    interval: Duration,
}

times!(ExcusedPeriod: first, last; interval);

impl SiteRecords {
    /// Adds a run of the agent that ended before the period being read. `last` is when the run
    /// ended.
    pub fn add_earlier_run(&mut self, epoch: Epoch, last: Wall) {
        let is_replacement = std::mem::take(&mut self.is_replaced);
        self.runs.push(Run { epoch, first: last, last, is_replacement, ..Run::default() });
    }

    /// Declares that the records that follow come from another machine. A caller that keeps separate
    /// records for each machine doesn't need this.
    pub fn replace_machine(&mut self) {
        self.is_replaced = true;
    }

    /// Declares which run precedes each run whose first records are lost. A reader that skips some
    /// runs must call this, or such a loss is attributed to the run that it read last.
    pub fn set_predecessors(&mut self, predecessors: Vec<(Epoch, Epoch)>) {
        self.predecessors = predecessors;
    }

    /// Records that the records `lost` of the run `epoch` no longer exist.
    pub fn add_loss(&mut self, epoch: Epoch, lost: SeqSpan) {
        let index_of = |epoch| self.runs.iter().rposition(|run| run.epoch == epoch);
        let predecessor = self.predecessors.iter().find(|(run, _)| *run == epoch);
        let index = index_of(epoch).or_else(|| match predecessor {
            Some((_, earlier)) => index_of(*earlier),
            None => self.runs.len().checked_sub(1).filter(|_| lost.first == 1),
        });
        if let Some(index) = index {
            let lost_count = &mut self.runs[index].lost_count;
            *lost_count = lost_count.saturating_add(lost.count());
        }
    }

    /// Applies the next record from the agent run identified by `epoch`. `at` is the record's time
    /// on the manager's clock.
    pub fn apply(&mut self, epoch: Epoch, record: &Record, at: Wall) {
        if let Body::Gap { .. } = record.body {
            // Ignore the gap's timestamp, because it may have been written long after the records.
            return self.add_loss(epoch, record.span());
        }

        let index = self.runs.iter().rposition(|run| run.epoch == epoch);
        let index = index.unwrap_or_else(|| {
            self.add_earlier_run(epoch, at);
            self.runs.len() - 1
        });
        let run = &mut self.runs[index];
        let pause = Span { from: run.last, until: at };
        let follows_loss = std::mem::take(&mut run.lost_count) > 0;
        if follows_loss {
            self.lost.push(pause);
        }
        run.first = run.first.min(at);
        run.last = run.last.max(at);

        // Compute the offset that converts the record's other timestamps to the manager's clock.
        let offset_ms = at.0 as i64 - record.at.0 as i64;
        match &record.body {
            Body::Result(_) => run.has_results = true,
            Body::Summary { of: summaries, .. } => {
                run.has_results = true;
                for summary in summaries {
                    run.last = run.last.max(summary.to.offset_by(offset_ms));
                }
            }
            Body::Start { .. } => {
                run.has_start = true;
                self.line.restart(at);
            }
            Body::Clock { detail: ClockDetail::Line { path, evidence }, .. } => {
                if let LineEvidence::Quality(quality) = evidence {
                    self.line.coverage.apply(quality, path, at);
                    run.has_far_ends = quality.private || self.line.coverage.continues_after(at);
                }
                run.has_line_evidence = true;
                run.has_gateway_figures |=
                    matches!(evidence, LineEvidence::Quality(quality) if quality.gateway.is_some());
                self.line.apply(evidence, at, offset_ms);
            }
            Body::Clock { boot, up_ms, detail: ClockDetail::Set } => {
                run.apply_clock(boot, *up_ms, at)
            }
            Body::Began { interval, resumed: true, .. } => run.resume_target(*interval),
            Body::Clock { detail: ClockDetail::Path(path), .. } => {
                // A manager has disproved the agent's guess that its internet connection was down.
                // Discard that outage, and the periods in which failed probes were blamed on it.
                if let Some(guess) = run.line.take_if(|_| path.overruled) {
                    self.excused.retain(|period| period.last < guess.from);
                }
                run.apply_path(path, at, offset_ms, &mut self.outages);
                self.doubts.extend(run.apply_doubt(path.doubt, at, offset_ms));
                let began = run.line.map(|fault| fault.from).or(run.doubt.map(|it| it.span.from));
                if path.unrouted && self.unrouted.last() != began.as_ref() {
                    self.unrouted.extend(began);
                }
                self.routers.extend(RouterPeriod::follow(
                    &mut run.router,
                    path.router,
                    at,
                    offset_ms,
                ));
                let since = path.unresolved.map(|since| since.offset_by(offset_ms).min(at));
                let ended = run.unresolved_since.take_if(|_| since.is_none());
                self.unresolved.extend(ended.map(|from| Span { from, until: at }));
                run.unresolved_since = run.unresolved_since.or(since);
            }
            Body::Skip { why: SkipReason::Stall, .. }
                if !follows_loss && pause.length() >= SIGNIFICANT =>
            {
                self.outages.push(SiteOutage::new(pause, SiteCause::Unknown));
            }
            _ => {}
        }
    }

    /// Records a failure at `at` that did not count against its target because the agent's network
    /// seemed to be down. The target is probed every `interval`.
    pub fn excuse(&mut self, at: Wall, interval: Duration) {
        // An agent that measures its line records every outage, and also excuses the probes that a
        // lossy line swallows.
        if self.runs.last().is_some_and(|run| run.has_line_evidence) {
            return;
        }
        match self.excused.last_mut() {
            // Extend the previous period if this failure follows within two probe intervals. The
            // slack is needed because an unresponsive target is not probed at exactly its interval.
            Some(period) if at.since(period.last) < period.interval * 2 => {
                period.first = period.first.min(at);
                period.last = period.last.max(at);
                period.interval = period.interval.min(interval);
            }
            _ => self.excused.push(ExcusedPeriod { first: at, last: at, interval }),
        }
    }

    /// Returns the periods in which failed probes were attributed to the agent's network rather
    /// than to their targets.
    pub(super) fn excused_periods(&self) -> impl Iterator<Item = Span> {
        let periods = self.excused.iter();
        periods.map(|period| Span { from: period.first, until: period.last.after(period.interval) })
    }

    /// Returns the periods whose records the agent lost or dropped before it could deliver them.
    pub fn lost_periods(&self) -> Vec<Span> {
        let mut periods = self.lost.clone();
        for run in self.runs.iter().filter(|run| run.lost_count > 0) {
            let next_start =
                self.runs.iter().map(|next| next.first).filter(|at| *at > run.last).min();
            periods.extend(next_start.map(|until| Span { from: run.last, until }));
        }
        periods
    }

    /// Returns the periods between the last record of one machine and the start of another that took
    /// over the agent's name. The first may have kept running without delivering its results.
    pub fn handovers(histories: &[&SiteRecords]) -> Vec<Span> {
        let mut handovers = Vec::new();
        let mut recorded_until = Wall(0);
        for &[(machine, run), (next_machine, next)] in runs_by_machine(histories).array_windows() {
            recorded_until = recorded_until.max(run.last);
            if machine != next_machine && next.has_start && recorded_until < next.first {
                handovers.push(Span { from: recorded_until, until: next.first });
            }
        }
        handovers
    }

    /// Returns the periods in which the agent's process was paused, for example by a sleeping host.
    pub(super) fn pauses(&self) -> Spans {
        let pauses = self.outages.iter().filter(|outage| outage.cause == SiteCause::Unknown);
        Spans::from_iter(pauses.map(SiteOutage::span))
    }

    /// Returns the agent's doubts, those that have ended first. Only its latest run can have one that
    /// is ongoing.
    pub fn doubts(&self) -> impl Iterator<Item = DoubtedPeriod> {
        let unfinished = self.runs.iter().enumerate().filter_map(|(index, run)| {
            let until = if index + 1 == self.runs.len() { Wall::ONGOING } else { run.last };
            run.doubt.map(|period| DoubtedPeriod { span: Span { until, ..period.span }, ..period })
        });
        self.doubts.iter().copied().chain(unfinished)
    }

    /// Returns the time of the latest record.
    pub fn recorded_until(&self) -> Wall {
        self.runs.iter().map(|run| run.last).max().unwrap_or_default()
    }

    /// Returns whether another run has begun after the run `epoch`.
    pub fn has_run_after(&self, epoch: Epoch) -> bool {
        self.runs.iter().max_by_key(|run| run.first).is_some_and(|latest| latest.epoch != epoch)
    }

    /// Discards all but the newest `limit` entries from each of this struct's lists.
    pub fn keep_latest(&mut self, limit: usize) {
        keep_latest(&mut self.runs, limit);
        keep_latest(&mut self.outages, limit);
        keep_latest(&mut self.doubts, limit);
        keep_latest(&mut self.routers, limit.saturating_mul(2));
        keep_latest(&mut self.unresolved, limit);
        keep_latest(&mut self.unrouted, limit);
        keep_latest(&mut self.lost, limit);
        keep_latest(&mut self.excused, limit);
        self.line.keep_latest(limit);
    }
}

impl Run {
    fn apply_clock(&mut self, boot: &str, up_ms: u64, at: Wall) {
        // Use this record's time even if it is earlier than the previous record's, because the
        // agent's clock may have been wrong until now.
        self.last = at;
        if self.boot.is_none() {
            if self.has_start {
                self.first = at;
            }
            self.boot = Some((boot.to_string(), at.before(Duration::from_millis(up_ms))));
        }
    }

    fn resume_target(&mut self, interval: Duration) {
        match &mut self.resumed {
            Some(schedule) if schedule.interval < interval => {}
            Some(schedule) if schedule.interval == interval => {
                schedule.targets = schedule.targets.saturating_add(1);
            }
            _ => self.resumed = Some(Schedule { interval, targets: 1 }),
        }
    }

    /// Updates the ongoing LAN and internet outages from `path`, the network state that the agent
    /// reported at `at`. Outages that have ended are moved to `finished`.
    fn apply_path(
        &mut self,
        path: &PathState,
        at: Wall,
        offset_ms: i64,
        finished: &mut Vec<SiteOutage>,
    ) {
        for (ongoing, fault, cause) in [
            (&mut self.lan, path.lan, SiteCause::Lan),
            (&mut self.line, path.line, SiteCause::Line),
        ] {
            let Some(PathFault { since, evidence }) = fault else {
                finished.extend(ongoing.take().map(|outage| SiteOutage { until: at, ..outage }));
                continue;
            };
            let from = since.offset_by(offset_ms).min(at);
            let outage = SiteOutage::new(Span::starting_at(from), cause);
            ongoing.get_or_insert(SiteOutage { evidence: Some(evidence), ..outage });
        }
    }

    /// Updates the ongoing doubt from the one that the agent reported at `at`. Returns the previous
    /// one if it has ended.
    fn apply_doubt(
        &mut self,
        doubt: Option<Doubt>,
        at: Wall,
        offset_ms: i64,
    ) -> Option<DoubtedPeriod> {
        let is_same =
            |known: &DoubtedPeriod| doubt.is_some_and(|doubt| known.started_at(doubt.since));
        let ended = self.doubt.take_if(|known| !is_same(known));
        if let Some(doubt) = doubt {
            let span = Span::starting_at(doubt.since.offset_by(offset_ms).min(at));
            let known = self.doubt.get_or_insert(DoubtedPeriod { doubt, span, recorded_at: at });
            known.doubt = doubt.starting_at(known.doubt.since);
        }
        ended.map(|period| DoubtedPeriod { span: Span { until: at, ..period.span }, ..period })
    }

    /// Estimates when this run of the agent stopped, given the `next` run. Returns `None` if the
    /// agent may have kept running until the next run began.
    fn stopped_at(&self, next: &Run, context: &SiteContext) -> Option<Wall> {
        if !next.has_start {
            return None;
        }
        let booted_at = self.rebooted_at(next).filter(|at| *at >= self.last);
        let absence = self.final_absence(next, booted_at, &context.absences);
        let absent_from = absence.map(|absence| absence.span.from.max(self.last));
        if absence.is_some_and(|absence| absence.follows_contact) {
            return absent_from;
        }
        // An agent that did not return to a manager that had started was gone by then at the latest.
        let gone_by = absent_from.filter(|at| next.first.since(*at) >= RECONNECTS_WITHIN);
        self.estimate_stop(next, booted_at).into_iter().chain(gone_by).min()
    }

    /// Returns the disconnection that began at the end of this run and lasted until the `next` one, if any.
    /// One that began after a reboot ended some later run, which was too short to leave a record.
    fn final_absence(
        &self,
        next: &Run,
        booted_at: Option<Wall>,
        absences: &[Absence],
    ) -> Option<Absence> {
        let ended_by = booted_at.unwrap_or(next.first);
        let index = absences.partition_point(|absence| absence.span.from < ended_by);
        let absence = *absences[..index].last()?;
        // Without targets, the records are too sparse to date a power cut within a disconnection.
        let has_no_better_date = booted_at.is_some() && next.resumed.is_none();
        let saw_end = absence.span.from.after(CLOCK_TOLERANCE) >= self.last || has_no_better_date;
        let saw_start = absence.span.until >= next.first.before(CLOCK_TOLERANCE);
        (saw_end && saw_start && !absence.is_unexplained && self.lost_count == 0).then_some(absence)
    }

    /// Estimates the stop from the records alone, by assuming that the agent stopped when its first missed
    /// probe was due. Without targets, it only misses the records of its line.
    fn estimate_stop(&self, next: &Run, booted_at: Option<Wall>) -> Option<Wall> {
        let line_only = Schedule { interval: NEXT_RECORD_WITHIN, targets: 1 };
        let Schedule { interval, targets } =
            next.resumed.or(self.has_far_ends.then_some(line_only))?;
        let probe_spacing = interval / targets;
        let lost_count = u32::try_from(self.lost_count).unwrap_or(u32::MAX);
        let last = self.last.after(probe_spacing.saturating_mul(lost_count));
        let has_missed_probe = next.first > last.after(interval);
        let due_at = last.after(probe_spacing);
        if has_missed_probe && next.first.since(due_at) >= RESTART_MAX {
            return Some(due_at);
        }

        // A reboot proves that there was an outage, even if no probe was missed. The agent stopped
        // at some point between its last record and the reboot, so assume the midpoint, which
        // minimizes the error.
        if let Some(booted_at) = booted_at.filter(|at| *at >= last) {
            return Some(last.after(booted_at.since(last) / 2).min(due_at));
        }
        has_missed_probe.then_some(due_at)
    }

    /// Returns when the host booted, if it rebooted between this run of the agent and the `next`
    /// one.
    fn rebooted_at(&self, next: &Run) -> Option<Wall> {
        let (boot, booted_at) = next.boot.as_ref().filter(|(id, _)| !id.is_empty())?;
        let has_rebooted = match &self.boot {
            Some((previous_boot, _)) => previous_boot != boot,
            // The earlier boot ID is unknown, because its record was deleted or not read. Infer a
            // reboot if the host booted after the agent's last record.
            None => *booted_at >= self.last,
        };
        has_rebooted.then_some(*booted_at)
    }

    /// Returns the outages that explain why the agent was not running between `stopped_at` and the
    /// start of its `next` run. The boot ID of another machine says nothing about this one.
    fn gap_outages(&self, stopped_at: Wall, next: &Run, is_same_machine: bool) -> Vec<SiteOutage> {
        let gap = Span { from: stopped_at, until: next.first };
        if gap.length() < RESTART_MAX {
            return Vec::new();
        }
        if !is_same_machine || next.boot.as_ref().is_none_or(|(id, _)| id.is_empty()) {
            return vec![SiteOutage::new(gap, SiteCause::Unknown)];
        }
        let Some(booted_at) = self.rebooted_at(next) else {
            return vec![SiteOutage::new(gap, SiteCause::Agent)];
        };
        if booted_at <= gap.from || gap.until.since(booted_at) <= BOOT_MAX {
            return vec![SiteOutage::new(gap, SiteCause::Host)];
        }
        vec![
            SiteOutage::new(Span { until: booted_at, ..gap }, SiteCause::Host),
            SiteOutage::new(Span { from: booted_at, ..gap }, SiteCause::Agent),
        ]
    }
}

/// Returns all runs, oldest first, each with the index of its history.
fn runs_by_machine<'r>(histories: &[&'r SiteRecords]) -> Vec<(usize, &'r Run)> {
    let mut runs = Vec::new();
    for (machine, records) in histories.iter().enumerate() {
        runs.extend(records.runs.iter().map(|run| (machine, run)));
    }
    runs.compact_sort_by_key(|(_, run)| run.first);
    runs
}

/// Returns the periods in which the agent was running, and the faults found in its records.
pub(super) fn run_timeline(
    histories: &[&SiteRecords],
    context: &SiteContext,
    now: Wall,
) -> Recorded {
    let runs = runs_by_machine(histories);
    let lost = histories.iter().flat_map(|records| &records.lost);
    let lost = Vec::from(Spans::from_iter(lost.copied()));

    let mut running = Vec::new();
    let mut unfinished = Vec::new();
    let mut outages: Vec<SiteOutage> =
        histories.iter().flat_map(|records| &records.outages).copied().collect();
    let doubts = histories.iter().flat_map(|records| &records.doubts);
    outages.extend(doubts.filter_map(|period| confirmed_outage(period, context)));
    let mut routers: Vec<RouterPeriod> =
        histories.iter().flat_map(|records| &records.routers).copied().collect();
    let mut unresolved: Vec<Span> =
        histories.iter().flat_map(|records| &records.unresolved).copied().collect();
    for (index, (machine, run)) in runs.iter().enumerate() {
        let mut end = run.last;
        let mut fault_end = run.last;
        if let Some((next_machine, next)) = runs.get(index + 1) {
            if let Some(stopped_at) = run.stopped_at(next, context) {
                let is_same_machine = machine == next_machine && !next.is_replacement;
                outages.extend(run.gap_outages(stopped_at, next, is_same_machine));
                end = stopped_at;
                fault_end = stopped_at;
            }
        } else {
            if !run.has_results {
                // An agent without targets records no results, so treat it as still running if it
                // is connected.
                end = end.max(context.connected_at.unwrap_or(end));
            }
            if now.since(run.last) < FAULT_LIFETIME {
                fault_end = Wall::ONGOING;
            }
        }

        running.extend(subtract(Span { from: run.first, until: end }, &lost));
        let doubted = run.doubt.and_then(|period| confirmed_outage(&period, context));
        for fault in run.lan.iter().chain(&run.line).chain(&doubted) {
            unfinished.push(SiteOutage { until: fault_end, ..*fault });
        }
        routers.extend(run.router.map(|period| period.ending_at(fault_end)));
        unresolved.extend(run.unresolved_since.map(|from| Span { from, until: fault_end }));
    }
    outages.extend(&unfinished);
    let bridges: Vec<SiteOutage> =
        unfinished.iter().filter_map(|fault| bridge_restart(fault, &outages)).collect();
    outages.extend(bridges);
    Recorded { running: Spans::new(running).into(), outages, routers, unresolved }
}

/// Returns the outage of the line that a doubt has turned out to be, if it has.
fn confirmed_outage(period: &DoubtedPeriod, context: &SiteContext) -> Option<SiteOutage> {
    let Doubt { family, evidence, .. } = period.doubt;
    let is_line = period.verdict(&context.verdicts).or(context.unsettled);
    let mut verdicts = context.verdicts.iter();
    let is_shared = verdicts.any(|of| of.is_shared && of.concerns(period.doubt.since, None));
    let cause = if is_shared { SiteCause::Unknown } else { SiteCause::Line };
    is_line.unwrap_or(evidence.is_some()).then(|| SiteOutage {
        evidence: evidence.or(Some(PathEvidence::Networks)),
        family,
        ..SiteOutage::new(period.span, cause)
    })
}

/// Returns the outages of the LAN and the line that the agent has measured, or that its doubts have
/// turned out to be, and those of its host.
pub fn network_faults(
    histories: &[&SiteRecords],
    context: &SiteContext,
    now: Wall,
) -> NetworkFaults {
    // A cut of two places excuses the same targets as one of this line alone.
    let verdicts = context.verdicts.iter().map(|of| Verdict { is_shared: false, ..*of }).collect();
    let power_cuts = power_cuts(histories, context, now);
    let context = SiteContext { verdicts, unsettled: context.unsettled, ..SiteContext::default() };
    let Recorded { outages, routers, .. } = run_timeline(histories, &context, now);
    let periods = |cause: SiteCause| {
        let matching = outages.iter().filter(|outage| outage.cause == cause);
        Spans::from_iter(matching.map(SiteOutage::span))
    };
    let line = periods(SiteCause::Line);
    let lan = periods(SiteCause::Lan);
    let host = periods(SiteCause::Host);
    let lans_at = |at| histories.iter().find_map(|records| records.line.lans(at));
    let mut faults = NetworkFaults { lans: lans_at(Wall::ONGOING), ..NetworkFaults::default() };
    for span in Spans::from_iter(outages.iter().map(SiteOutage::span)).iter() {
        let includes = |periods: &Spans| periods.overlaps(span);
        let lans = lans_at(span.until);
        // The records of older agents, which have no address, keep their verdicts.
        if includes(&line) || (lans.is_some() && (includes(&lan) || includes(&host))) {
            let hidden_max = if line.contains(span.from) {
                Duration::ZERO
            } else {
                hidden_max(histories, span.from)
            };
            faults.cuts.push(Cut { span, lans, hidden_max, is_power_cut: includes(&host) });
        }
    }
    // Agents that don't record their router's state keep their verdicts here too.
    let watched = Spans::from_iter(routers.iter().map(|period| period.span));
    let mut interruptions: Vec<Span> = line.iter().chain(lan.iter()).collect();
    interruptions.retain(|span| watched.overlaps(*span));
    faults.interruptions = Spans::new(interruptions);
    let suppression =
        |span: Span| Suppression { last_answer: span.from.before(CLOCK_TOLERANCE), span };
    faults.lan = lan.iter().map(suppression).collect();
    faults.power_cuts = power_cuts;
    for period in histories.iter().flat_map(|records| records.doubts()) {
        let outage = confirmed_outage(&period, &context);
        faults.doubts.extend(outage.map(|outage| (outage.family, suppression(outage.span()))));
    }
    faults.doubts.compact_sort_by_key(|(_, doubt)| doubt.span.from);
    faults
}

/// Returns the periods in which the agent's host is known to have been off. The start of such an outage is only
/// an estimate, so the latest results stand for as long as they would at the default interval.
fn power_cuts(histories: &[&SiteRecords], context: &SiteContext, now: Wall) -> Spans {
    let outages = run_timeline(histories, context, now).outages;
    let of_host = outages.iter().filter(|outage| outage.cause == SiteCause::Host);
    let known = of_host.map(|it| Span { from: it.from.after(INTERVAL_DEFAULT), until: it.until });
    Spans::from_iter(known)
}

/// Returns [`Cut::hidden_max`] for an outage of the LAN or the host that began at `at`. A failure that had
/// lasted long enough for an alert by then counts on its own. Older records keep their verdicts.
fn hidden_max(histories: &[&SiteRecords], at: Wall) -> Duration {
    let mut runs = histories.iter().flat_map(|records| &records.runs);
    if runs.any(|run| run.has_gateway_figures && run.first <= at) {
        SIGNIFICANT
    } else {
        Duration::MAX
    }
}

/// Returns an outage that bridges the gap left when an agent restarts during a network fault. It
/// lasts from the end of `fault` until the restarted agent detected the same fault again. Returns
/// `None` unless the fault was detected again soon afterwards.
fn bridge_restart(fault: &SiteOutage, outages: &[SiteOutage]) -> Option<SiteOutage> {
    let resumed = outages.iter().find(|next| {
        next.cause == fault.cause
            && next.from > fault.until
            && next.from.since(fault.until) < SIGNIFICANT
    })?;
    Some(SiteOutage { from: fault.until, until: resumed.from, ..*fault })
}

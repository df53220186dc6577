//! Writes probe results to the spool, and maintains a table of each target's latest result.
//!
//! Both are updated under one lock, so the table is always consistent with the spool's last
//! sequence number.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::routine::{Routine, Trend, results_to_confirm};
use super::spool::Spool;

use crate::base::sort::CompactSort;
use crate::link::protocol::{HostUptime, STALE_TARGETS_MAX, TargetNow};
use crate::model::heartbeat::JobRun;
use crate::model::line::LineEvidence;
use crate::model::record::{Body, ClockDetail};
use crate::model::{
    Failure, INTERVAL_MIN, Mono, Name, PathState, Sample, Target, TargetAddress, Tls, Wall, micros,
    millis,
};
use crate::sys::log::LogLimit;
use crate::sys::threads::lock;
use crate::sys::{clock, files};

/// The smallest shift of the wall clock, relative to the monotonic clock, that is taken to mean
/// that the clock was set.
pub const CLOCK_STEP_MIN: Duration = Duration::from_millis(500);
/// After a target's probes start or stop failing, this many of its results are sent to managers
/// urgently, because they may decide whether the target is declared up or down.
const UNSETTLED_RESULTS: u8 = 8;
/// How often to repeat a target's TLS details and its `note` in the records if they haven't
/// changed, and likewise a failure of the name servers. The interval must be under an hour,
/// because a manager reads one hour of history at startup.
const REPEAT_INTERVAL: Duration = Duration::from_mins(30);

/// How long name resolution must keep failing before it is reported.
const UNRESOLVED_AFTER: Duration = Duration::from_secs(20);

/// Maximum number of log lines per minute about targets that this agent can't check.
const UNCHECKED_LINES_MAX: usize = 3;

/// Maximum number of recent notable results that can be found without searching all targets.
const NOTABLE_MAX: usize = 1024;

struct LatestResult {
    target: Arc<Target>,
    at: Wall,
    us: u64,
    /// When the current streak of successes or failures began.
    since: Wall,
    /// The sequence number of the last notable result. The notable results are the target's first
    /// result, each change between success and failure, and the few results that follow such a
    /// change.
    notable: u64,
    /// Why the latest probe failed, or `None` if it succeeded.
    failure: Option<Box<Failure>>,
    /// How many more of this target's results to send to managers urgently. The countdown restarts
    /// when the target switches between success and failure, or when a heartbeat check fails for a
    /// new reason.
    unsettled: u8,
    /// How many more successes may decide whether the target is up or slow, and so aren't routine.
    undecided: u8,
    /// The TLS details that were last recorded, and when.
    tls: Option<Box<(Tls, Mono)>>,
}

impl LatestResult {
    /// Makes `sample`, which has the sequence number `seq`, the start of a streak. `undecided` counts it too.
    fn new(
        target: &Arc<Target>,
        sample: Sample,
        seq: u64,
        undecided: u8,
        started: Mono,
    ) -> LatestResult {
        LatestResult {
            target: Arc::clone(target),
            at: sample.at,
            us: sample.us,
            since: sample.at,
            notable: seq,
            unsettled: if sample.ok() { 0 } else { UNSETTLED_RESULTS },
            failure: sample.failure.map(Box::new),
            undecided: undecided.saturating_sub(1),
            tls: sample.tls.map(|tls| Box::new((*tls, started))),
        }
    }

    /// Continues the streak of the `previous` result, or marks this one as a change.
    fn continue_streak(&mut self, previous: &LatestResult) {
        // If a real failure follows the initial wait, its downtime must not include that wait.
        // A heartbeat can wait a year for its first check-in, so another failure starts a new state.
        let has_new_reason = self.target.kind.is_heartbeat()
            && previous.failure.as_ref().map(|failure| failure.why)
                != self.failure.as_ref().map(|failure| failure.why);
        if previous.failure.is_some() != self.failure.is_some() || has_new_reason {
            self.unsettled = UNSETTLED_RESULTS;
            return;
        }
        self.since = previous.since;
        self.unsettled = previous.unsettled.saturating_sub(1);
        if previous.unsettled == 0 {
            self.notable = previous.notable;
        }
    }

    /// Removes the TLS details from the next `sample` if they are unchanged and were recorded recently, or
    /// are incomplete.
    fn omit_known_tls(&self, sample: &mut Sample, started: Mono) {
        let Some((recorded, recorded_at)) = self.tls.as_deref() else { return };
        let has_failed = !sample.ok();
        sample.tls.take_if(|tls| {
            (**tls == *recorded && started.since(*recorded_at) < REPEAT_INTERVAL)
                || (has_failed && tls.may_hide(recorded, sample.at))
        });
    }
}

#[derive(Default)]
struct LatestResults {
    rows: HashMap<Name, LatestResult>,
    /// The sequence numbers and targets of the latest notable results, oldest first.
    notable: VecDeque<(u64, Name)>,
    /// The targets that can't be probed because no name server responds, each with the time at
    /// which the failures began.
    unresolved: HashMap<Name, Mono>,
    /// The targets that are probed at cached addresses because lookups keep failing.
    stale: HashSet<Name>,
    /// Since when lookups have been failing, if that is in the records.
    lookups_failed_at: Option<Mono>,
    /// Each target's last recorded note (a caveat about a successful probe), and when it was
    /// recorded.
    notes: HashMap<Name, (String, Mono)>,
    /// Each heartbeat's last recorded check-in, and when it was recorded.
    runs: HashMap<Name, (JobRun, Mono)>,
    /// The last recorded difference between the wall clock and the monotonic clock, in
    /// microseconds.
    wall_offset: Option<i128>,
    /// Whether the wall clock has been stepped during this run.
    was_stepped: bool,
    /// The last recorded state of the LAN and the line, and when it was recorded.
    path: PathState,
    path_recorded_at: Mono,
    unchecked_log: LogLimit,
    routine: Routine,
}

/// The destination of all results and events that the agent produces.
pub struct Recorder {
    pub spool: Arc<Spool>,
    table: Mutex<LatestResults>,
}

impl LatestResults {
    fn add_notable(&mut self, seq: u64, target: &Name) {
        if self.notable.len() == NOTABLE_MAX {
            self.notable.pop_front();
        }
        self.notable.push_back((seq, target.clone()));
    }

    /// Returns the targets that have had a notable result after sequence number `mark`.
    fn notable_after(&self, mark: u64) -> Vec<&LatestResult> {
        let older = self.notable.partition_point(|(seq, _)| *seq <= mark);
        if older == 0 {
            return self.rows.values().filter(|row| row.notable > mark).collect();
        }
        let newer = self.notable.range(older..);
        newer
            .filter_map(|(seq, name)| self.rows.get(name).filter(|row| row.notable == *seq))
            .collect()
    }

    /// If `sample` shows that its target can't be checked, logs the reason. Logs nothing if the
    /// target's previous result had the same kind of failure.
    fn log_if_newly_unchecked(&mut self, sample: &Sample, now: Mono) {
        let Some(failure) = &sample.failure else {
            return;
        };
        if !sample.is_unknown() || sample.is_waiting() {
            return;
        }
        let previous = self.rows.get(&sample.target).and_then(|row| row.failure.as_deref());
        if previous.is_some_and(|previous| previous.why == failure.why) {
            return;
        }
        let line = format!("{}: cannot check: {}", sample.target, failure.text);
        self.unchecked_log.log(line, UNCHECKED_LINES_MAX, now);
    }
}

impl Recorder {
    pub fn new(spool: Arc<Spool>) -> Recorder {
        Recorder { spool, table: Mutex::default() }
    }

    /// Makes room for the results of `count` targets, so that the table doesn't leave smaller
    /// copies of itself behind in the heap as it grows.
    pub fn reserve(&self, count: usize) {
        let rows = &mut lock(&self.table).rows;
        rows.reserve(count.saturating_sub(rows.len()));
    }

    /// Sets the latencies above which any of the targets is slow, in ascending order. Any
    /// target's limit may have changed, so neither its waiting results nor its next ones are routine.
    pub fn set_slow_limits(&self, us: Vec<u64>) {
        let mut table = lock(&self.table);
        table.routine.slow_limits_us = us;
        for row in table.rows.values_mut() {
            row.undecided = results_to_confirm(&row.target);
        }
        self.spool.expedite();
        self.spool.notifier.notify();
    }

    /// Records an event other than a probe result.
    pub fn record_event(&self, at: Wall, body: &Body) {
        if let Body::Began { target, .. } | Body::Ended { target, .. } = body {
            let mut table = lock(&self.table);
            table.notes.remove(target);
            table.runs.remove(target);
        }
        if let Body::Ended { target, .. } = body {
            let mut table = lock(&self.table);
            table.rows.remove(target);
            table.unresolved.remove(target);
            table.stale.remove(target);
            self.record_lookups(&mut table, None);
        }
        self.spool.push(at, body);
    }

    /// Writes a probe result to the spool, and makes it the target's latest result. `started` is
    /// the probe's start on the monotonic clock.
    pub fn record_result(&self, target: &Arc<Target>, mut sample: Sample, started: Mono) {
        let mut table = lock(&self.table);
        self.follow_lookups(&mut table, target, &sample, started);
        table.log_if_newly_unchecked(&sample, started);
        // This must come last, because the records above may use a later setting of the clock.
        self.record_clock_if_stepped(&mut table, sample.at, started);

        let table = &mut *table;
        let row = table.rows.get_mut(&target.name);
        if let Some(row) = &row {
            row.omit_known_tls(&mut sample, started);
        }
        let undecided = match &row {
            Some(row) if !table.routine.may_change_speed(row.us, &sample) => row.undecided,
            _ => results_to_confirm(target),
        };
        let trend = trend_of(&sample, row.as_deref(), undecided);
        let patience = table.routine.patience(&sample, trend, target, started, clock::mono());
        let at = sample.at;
        let body = Body::Result(sample);
        let seq = self.spool.push_within(at, &body, patience);
        let Body::Result(sample) = body else {
            return;
        };

        // The manager forgets the certificate after a success without TLS, so it must be recorded again.
        let keeps_tls = target.script.has_tls() || !sample.succeeded_without_tls();
        let mut latest = LatestResult::new(target, sample, seq, undecided, started);
        let is_notable = match row {
            Some(previous) => {
                latest.tls = latest.tls.or(previous.tls.take().filter(|_| keeps_tls));
                latest.continue_streak(previous);
                *previous = latest;
                previous.notable == seq
            }
            None => {
                table.rows.insert(target.name.clone(), latest);
                true
            }
        };
        if is_notable {
            table.add_notable(seq, &target.name);
        }
    }

    /// Notes whether the name of `target` was resolved for `sample`, and records a failure of the name servers
    /// once it has lasted.
    fn follow_lookups(
        &self,
        table: &mut LatestResults,
        target: &Target,
        sample: &Sample,
        started: Mono,
    ) {
        let has_host_name = target.address.literal().is_none() && !target.kind.is_heartbeat();
        if sample.is_unresolved() && has_host_name {
            let since = *table.unresolved.entry(target.name.clone()).or_insert(started);
            let is_persistent = clock::mono().since(since) >= UNRESOLVED_AFTER;
            self.record_lookups(table, is_persistent.then_some(since));
        } else if !table.unresolved.is_empty() {
            table.unresolved.remove(&target.name);
            self.record_lookups(table, None);
        }
    }

    /// Records a caveat about a successful probe, unless the same one was recorded recently. `None`
    /// clears the target's previous caveat, if there is one.
    pub fn record_note(&self, target: &Name, note: Option<String>, now: Mono) {
        let mut table = lock(&self.table);
        let is_unchanged = match (table.notes.get(target), &note) {
            (Some((recorded, at)), Some(text)) => {
                recorded == text && now.since(*at) < REPEAT_INTERVAL
            }
            (None, None) => true,
            _ => false,
        };
        if is_unchanged {
            return;
        }
        match &note {
            Some(text) => table.notes.insert(target.clone(), (text.clone(), now)),
            None => table.notes.remove(target),
        };
        let detail = ClockDetail::Note { target: target.clone(), text: note.unwrap_or_default() };
        self.spool.push(clock::wall(), &clock_record(clock::mono(), detail));
    }

    /// Records a heartbeat's latest check-in, unless it was recorded recently. In a flood of
    /// check-ins, those that follow a record too closely are left out.
    pub fn record_run(&self, target: &Name, run: JobRun, now: Mono) {
        let mut table = lock(&self.table);
        if let Some((recorded, at)) = table.runs.get(target) {
            let pause = if *recorded == run { REPEAT_INTERVAL } else { INTERVAL_MIN };
            if now.since(*at) < pause {
                return;
            }
        }
        table.runs.insert(target.clone(), (run, now));
        let detail = ClockDetail::CheckIn { target: target.clone(), run };
        self.spool.push(clock::wall(), &clock_record(clock::mono(), detail));
    }

    /// Writes a clock record if none has been written yet, or if the wall clock has been stepped.
    fn record_clock_if_stepped(&self, table: &mut LatestResults, wall: Wall, mono: Mono) {
        let offset = i128::from(wall.0) * 1000 - i128::from(mono.0);
        let step = i128::from(micros(CLOCK_STEP_MIN));
        if table.wall_offset.is_none_or(|recorded| (offset - recorded).abs() > step) {
            table.was_stepped |= table.wall_offset.replace(offset).is_some();
            self.spool.push(wall, &clock_record(mono, ClockDetail::Set));
        }
    }

    /// Records the state of the LAN and the internet connection.
    pub fn record_path(&self, path: PathState) {
        self.write_path(&mut lock(&self.table), path);
    }

    fn write_path(&self, table: &mut LatestResults, mut path: PathState) {
        let wall = clock::wall();
        let mono = clock::mono();
        self.record_clock_if_stepped(table, wall, mono);
        path.unresolved = table.lookups_failed_at.map(|since| wall.before(mono.since(since)));
        self.spool.push(wall, &clock_record(mono, ClockDetail::Path(path)));
        table.path = path;
        table.path_recorded_at = mono;
    }

    /// Records that the name servers have failed, still do, or work again. `failing_since` is set if
    /// the lookups of some target have just been found to keep failing.
    fn record_lookups(&self, table: &mut LatestResults, failing_since: Option<Mono>) {
        let is_failing = !table.unresolved.is_empty() || !table.stale.is_empty();
        let since = table.lookups_failed_at.or(failing_since).filter(|_| is_failing);
        let is_due =
            since.is_some() && clock::mono().since(table.path_recorded_at) >= REPEAT_INTERVAL;
        if std::mem::replace(&mut table.lookups_failed_at, since) != since || is_due {
            self.write_path(table, table.path);
        }
    }

    pub fn record_line(&self, evidence: LineEvidence) {
        let mut table = lock(&self.table);
        let wall = clock::wall();
        let mono = clock::mono();
        self.record_clock_if_stepped(&mut table, wall, mono);
        self.spool
            .push(wall, &clock_record(mono, ClockDetail::Line { path: table.path, evidence }));
    }

    /// Writes a clock record, which relates the wall clock to the host's uptime, even if the clock
    /// has not been changed. Each epoch needs one at its start.
    pub fn record_clock(&self, wall: Wall, mono: Mono) {
        let mut table = lock(&self.table);
        table.wall_offset = None;
        self.record_clock_if_stepped(&mut table, wall, mono);
    }

    /// Repeats the latest clock step before the next result, for a manager that may have missed it.
    pub(super) fn repeat_clock_step(&self) {
        let table = &mut *lock(&self.table);
        table.wall_offset.take_if(|_| table.was_stepped);
    }

    /// Returns the names of all targets that have a result, failing ones first.
    pub fn targets(&self) -> Vec<Name> {
        let table = lock(&self.table);
        let rows = table.rows.iter();
        let mut names: Vec<_> = rows.map(|(name, row)| (row.failure.is_none(), name)).collect();
        names.sort_unstable();
        names.into_iter().map(|(_, name)| name.clone()).collect()
    }

    /// Takes a consistent snapshot of the targets' latest results, and returns:
    /// - The last sequence number.
    /// - The states of the targets in `names`.
    /// - The names of all other targets whose state may have changed after sequence number `mark`.
    ///   Each is paired with `true` if the target has only just switched between success and
    ///   failure, so that further results are needed to confirm its state.
    pub fn states(&self, names: &[Name], mark: u64) -> (u64, Vec<TargetNow>, Vec<(Name, bool)>) {
        let table = lock(&self.table);
        let seq = self.spool.last();
        let states =
            names.iter().filter_map(|name| table.rows.get(name)).map(target_state).collect();
        let others =
            table.notable_after(mark).into_iter().filter(|row| !names.contains(&row.target.name));
        let mut others: Vec<_> =
            others.map(|row| (row.target.name.clone(), row.unsettled > 0)).collect();
        others.sort_unstable();
        (seq, states, others)
    }

    /// Records `since` when the lookups of `target` have been failing, if it is probed at cached
    /// addresses for that reason.
    pub fn set_stale(&self, target: &Name, since: Option<Mono>) {
        let mut table = lock(&self.table);
        if since.is_some() {
            table.stale.insert(target.clone());
        } else {
            table.stale.remove(target);
        }
        self.record_lookups(&mut table, since);
    }

    /// Returns the targets that are probed at cached addresses because DNS lookups are failing. The
    /// list is truncated to fit in a status message.
    pub fn stale_targets(&self) -> Vec<Name> {
        let mut names: Vec<Name> =
            lock(&self.table).stale.iter().take(STALE_TARGETS_MAX).cloned().collect();
        names.compact_sort();
        names
    }

    /// Records that a name server has responded since the latest probe of `target`.
    pub(super) fn clear_unresolved(&self, target: &Name) {
        let mut table = lock(&self.table);
        table.unresolved.remove(target);
        self.record_lookups(&mut table, None);
    }

    /// Returns the number of targets whose host names don't resolve. Targets that are still probed
    /// at cached addresses always count. Targets without a cached address count only if resolution
    /// has been failing for `UNRESOLVED_AFTER` for at least one of them.
    pub fn unresolved(&self, now: Mono) -> u64 {
        let table = lock(&self.table);
        let is_persistent =
            table.unresolved.values().any(|since| now.since(*since) >= UNRESOLVED_AFTER);
        let without_address = if is_persistent { table.unresolved.len() } else { 0 };
        (without_address + table.stale.len()) as u64
    }

    /// Returns whether any of the targets probed so far has this address.
    pub fn has_target_at(&self, address: &TargetAddress) -> bool {
        let table = lock(&self.table);
        table.rows.values().any(|latest| latest.target.full_address() == *address)
    }
}

/// Returns the body of a `clock` record for the time `at`.
pub fn clock_record(at: Mono, detail: ClockDetail) -> Body {
    let HostUptime { boot, up_ms } = uptime_at(at);
    Body::Clock { boot, up_ms, detail }
}

/// Returns this host's boot ID and its uptime at the time `at`.
pub fn uptime_at(at: Mono) -> HostUptime {
    let since = millis(clock::mono().since(at));
    let up_ms = files::uptime_ms().map_or(at.0 / 1000, |now| now.saturating_sub(since));
    HostUptime { boot: files::boot_id(), up_ms }
}

/// Returns how `sample` relates to its target's `previous` result.
fn trend_of(sample: &Sample, previous: Option<&LatestResult>, undecided: u8) -> Trend {
    let was_ok = previous.is_none_or(|previous| previous.failure.is_none());
    if sample.ok() != was_ok {
        Trend::Changed
    } else if undecided > 0 || previous.is_some_and(|previous| previous.unsettled > 0) {
        Trend::Unsettled
    } else {
        Trend::Steady
    }
}

fn target_state(latest: &LatestResult) -> TargetNow {
    let failure = latest.failure.as_ref();
    TargetNow {
        target: latest.target.name.clone(),
        address: latest.target.address.clone(),
        ok: failure.is_none(),
        at: latest.at,
        us: latest.us,
        since: latest.since,
        failure: failure.map(|f| (f.why, f.text.clone())),
    }
}

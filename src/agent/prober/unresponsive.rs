//! Connects the prober to [`crate::line::path`], which defers the results of unanswered probes
//! until it has determined whether the agent's own network is at fault.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::MutexGuard;

use super::checkpoint::{PathClock, SavedLine};
use super::line::first_packet;
use super::route::RouteWatch;
use super::{PoolState, Prober, Recorder, lock};
use crate::agent::recorder::{clock_record, uptime_at};
use crate::base::text::truncate;
use crate::base::units::{AddressScope, Family};

use crate::model::line::LineEvidence;
use crate::model::record::{Body, ClockDetail, Record};
use crate::model::{
    CheckKind, FailureDetail, FailureKind, INTERVAL_MAX, Mono, PathFault, PathState, Router,
    Sample, TEXT_LEN_MAX, Target, Wall, Want,
};

use crate::line::path::{
    Action, Contact, Fault, Findings, Observation, PathMonitor, PathSummary, Response, is_web_port,
};
use crate::probe::schedule::{ConnectOutcome, Job, host_no};
use crate::sys::{clock, files};

/// Maximum size of the file that stores probe results whose cause is still undecided.
const FILE_BYTES_MAX: usize = 4 << 20;

/// An on-disk copy of the unanswered probes that have not yet been attributed to either the target
/// or the agent's network. It keeps them from being lost if the agent is killed.
pub(super) struct PendingFile {
    path: PathBuf,
    is_empty: bool,
}

impl PendingFile {
    /// Recovers the probe results that were pending when the agent was killed, and writes them to
    /// the spool unchanged. A pending result is an unanswered probe that has not yet been blamed on
    /// either the target or the agent's network.
    ///
    /// If the host has rebooted in the meantime, the results are discarded. Their file is not
    /// fsynced, so it may be outdated, and their timestamps come from a different clock.
    pub fn restore(recorder: &Recorder) -> PendingFile {
        let path = recorder.spool.data.join("waiting");
        let lines = files::read_bounded(&path, FILE_BYTES_MAX).unwrap_or_default();
        let mut records = lines.split_inclusive(|byte| *byte == b'\n').flat_map(Record::parse);
        let this_boot = uptime_at(clock::mono()).boot;
        let is_from_this_boot = matches!(
            records.next(),
            Some(Record { body: Body::Clock { boot, .. }, .. }) if boot == this_boot
        );
        if is_from_this_boot {
            for record in records {
                recorder.spool.push(record.at, &record.body);
            }
        }
        let is_empty = files::remove(&path).is_ok();
        PendingFile { path, is_empty }
    }
}

impl Prober {
    /// Saves the pending probe results to disk if they have changed since the last save. A result
    /// is pending if the probe was unanswered and it is not yet known whether the agent's own
    /// network is at fault.
    ///
    /// If another worker is already saving, this returns immediately, and that worker saves the
    /// change too.
    pub(super) fn save_pending<'p>(&'p self, mut pool: MutexGuard<'p, PoolState>) {
        while pool.path.held_version() != pool.saved_version {
            let Ok(mut pending_file) = self.pending_file.try_lock() else { return };
            pool.saved_version = pool.path.held_version();
            let is_network_suspect = pool.path.may_excuse_held();
            let mut lines = String::new();
            // Number the results from 2, because record 1 is a clock record. `restore` uses that
            // record to tell whether the host has rebooted.
            for (seq, (_, sample)) in (2..).zip(pool.path.held()) {
                if lines.is_empty() {
                    let body = clock_record(clock::mono(), ClockDetail::Set);
                    Record { seq: 1, at: clock::wall(), body }.write(&mut lines);
                }
                // The next run can't decide the cause, so give the target the benefit of a doubt.
                let mut sample = sample.clone();
                if is_network_suspect && sample.is_unresponsive() {
                    mark_cause(&mut sample, true);
                }
                Record { seq, at: sample.at, body: Body::Result(sample) }.write(&mut lines);
            }

            // Release the lock before writing, because the disk may hang.
            drop(pool);
            if !(lines.is_empty() && pending_file.is_empty) {
                pending_file.is_empty = lines.is_empty();
                if files::write_unsynced(&pending_file.path, lines.as_bytes()).is_err() {
                    // The results are still in memory, but a restart must not find the previous
                    // ones, which may have been recorded since.
                    pending_file.is_empty = files::remove(&pending_file.path).is_ok();
                }
            }
            drop(pending_file);
            pool = lock(&self.pool);
        }
    }

    /// Charges a `job` to the budget for pings, which may reduce its retries. Returns `false` if it has been
    /// postponed instead.
    pub(super) fn admit(&self, pool: &mut PoolState, job: &mut Job) -> bool {
        let free_at = self.path_clock.process_time(pool.path.extra_probe_at(job.slot));
        if pool.schedule.postpone_extra(job, free_at) {
            return false;
        }
        let now = self.path_clock.path_time(job.due.max(job.started));
        job.retries = pool.path.start_probe(job.slot, job.retries, now);
        true
    }

    /// Records a result, or defers it if there was no response and the network may be at fault.
    pub(super) fn record_or_defer(
        &self,
        pool: &mut PoolState,
        job: &Job,
        sample: Sample,
        now: Mono,
    ) {
        let is_dual_stack = self.address_in_other_family(&job.target, &sample).is_some();
        let started = self.path_clock.path_time(job.started);
        let observation = Observation { is_dual_stack, ..observe(job, &sample, started) };
        pool.path.record_result(observation, (job.clone(), sample), self.path_clock.path_time(now));
        self.carry_out_actions(pool, now);
    }

    /// Returns an address that a failed probe has tried in the other family than that of its result.
    fn address_in_other_family(&self, target: &Target, sample: &Sample) -> Option<SocketAddr> {
        let reported =
            sample.addr.as_ref().filter(|_| !sample.ok() && target.family == Family::Any)?;
        // With this deadline, only cached addresses are returned.
        let addresses = self.resolver.resolve(&target.address, clock::mono()).ok()?;
        addresses.into_iter().find(|addr| addr.is_ipv6() != reported.is_ipv6())
    }

    /// Prepares a failure for a manager that may blame it on the line, or on its dead `family`.
    fn mark_doubted(&self, target: &Target, sample: &mut Sample, family: Family) {
        if family == Family::Any {
            // A certificate from a public address may be that of a portal.
            if sample.probed_ip(target).is_some_and(AddressScope::is_public) {
                sample.tls = None;
            }
        } else if sample.addr.as_ref().is_some_and(|addr| family.includes(addr.ip())) {
            // The failure in the working family is the one that shows whether the target is down.
            let other = self.address_in_other_family(target, sample);
            sample.addr = other.map(Box::new).or(sample.addr.take());
        }
    }

    /// Resets the path monitor's state for each target that was added, changed or removed, and
    /// updates the shortest probe interval. Call this after replacing the list of scheduled
    /// targets.
    pub(super) fn reset_changed_targets(&self, pool: &mut PoolState) {
        let mut shortest_interval = INTERVAL_MAX;
        let is_network_suspect = pool.path.may_excuse_held();
        for (index, target) in pool.schedule.targets().enumerate() {
            if let Some(target) = target.filter(|target| !target.kind.is_heartbeat()) {
                shortest_interval = shortest_interval.min(target.interval);
            }
            if !pool.schedule.is_new(index) {
                continue;
            }
            // The target was removed or changed. Some of its failed results may still be buffered,
            // waiting to be attributed to either the target or the agent's network. That can no
            // longer be decided, so record them now, and give the target the benefit of a doubt.
            for (job, mut sample) in pool.path.reset_target(index, target.is_some_and(is_evidence))
            {
                if is_network_suspect && sample.is_unresponsive() {
                    mark_cause(&mut sample, true);
                }
                self.recorder.record_result(&job.target, sample, job.started);
            }
        }
        pool.path.set_shortest_interval(shortest_interval);
        self.path_wake.notify();
    }

    /// Applies `update` to the `PathMonitor`, which tracks the state of the agent's network. Then
    /// carries out any actions that the monitor requests.
    pub(super) fn update_path(&self, update: impl FnOnce(&mut PathMonitor<(Job, Sample)>, Mono)) {
        let mut pool = lock(&self.pool);
        let now = clock::mono();
        update(&mut pool.path, self.path_clock.path_time(now));
        self.carry_out_actions(&mut pool, now);
    }

    /// Performs the actions that the network monitor has queued, such as recording results and
    /// scheduling extra probes. Then wakes the threads that are affected by the changes.
    pub(super) fn carry_out_actions(&self, pool: &mut PoolState, now: Mono) {
        pool.route.check(&pool.path, self.path_clock.path_time(now));
        let first_due = pool.schedule.next_at();
        while let Some(action) = pool.path.next_action() {
            match action {
                Action::Record { result: (job, mut sample), is_excused } => {
                    mark_cause(&mut sample, is_excused);
                    let doubt = pool.path.summary().findings.doubt;
                    if let Some(doubt) = doubt.filter(|_| !sample.ok()) {
                        self.mark_doubted(&job.target, &mut sample, doubt.family);
                    }
                    self.recorder.record_result(&job.target, sample, job.started);
                }
                Action::CrossCheck(index) => pool.schedule.cross_check(index, now),
                Action::Recheck(index) => pool.schedule.bring_forward(index, now),
                Action::Report(findings) => {
                    self.recorder.record_path(path_state(findings, &pool.route, self.path_clock))
                }
                Action::Quality(quality) => self.record_quality(&quality),
                Action::Addresses(addresses) => {
                    self.recorder.record_line(LineEvidence::Addresses(addresses));
                }
                Action::Trace(path) => self.record_trace(pool, path),
                Action::Save(checkpoint) => {
                    pool.unsaved = Some(SavedLine::new(*checkpoint));
                    self.path_wake.notify();
                }
            }
        }

        self.resume_after_doubt(pool, now);
        if pool.schedule.next_at() != first_due {
            self.wake.notify_one();
        }
        if pool.path.summary() != pool.notified_path {
            pool.notified_path = pool.path.summary();
            // Wake the sender threads, so that they can test their connections to the managers or
            // report the network's new state.
            self.recorder.spool.notifier.notify();
        }
        let has_unsaved = pool.path.held_version() != pool.saved_version;
        if has_unsaved || pool.path.next_at().is_some_and(|due| due < pool.path_wakes_at) {
            self.path_wake.notify();
        }
    }

    /// Tells the schedule if a presumed outage of the line has just ended.
    fn resume_after_doubt(&self, pool: &mut PoolState, now: Mono) {
        let Some(doubt) = pool.notified_path.findings.doubt else { return };
        let findings = pool.path.summary().findings;
        let has_ended = findings.doubt.is_none() && findings.down_since().is_none();
        if has_ended && doubt.evidence.is_some() {
            pool.schedule.resume_after_outage(self.path_clock.process_time(doubt.since), now);
        }
    }

    /// Records an exchange with a manager or a remote agent as evidence of whether this agent's
    /// network works.
    pub fn record_contact(&self, ip: IpAddr, contact: Contact) {
        self.update_path(|path, now| path.record_contact(ip, contact, now));
    }

    /// Returns when the network failed, in the form that is sent to managers. The result is
    /// `Some(Wall(0))` if the network is up, and `None` if its state is unknown.
    pub fn offline_since(&self) -> Option<Wall> {
        let summary = self.path_summary();
        match summary.findings.down_since() {
            Some(since) => Some(self.path_clock.wall(since)),
            None if summary.is_known => Some(Wall(0)),
            None => None,
        }
    }

    /// Returns the state of the LAN and the internet connection, in the form that is sent to
    /// managers.
    pub fn path_state(&self) -> PathState {
        let pool = lock(&self.pool);
        path_state(pool.path.summary().findings, &pool.route, self.path_clock)
    }

    pub fn is_cut_off_from_managers(&self) -> bool {
        lock(&self.pool).path.is_cut_off_from_managers()
    }

    pub fn path_summary(&self) -> PathSummary {
        lock(&self.pool).path.summary()
    }
}

/// Extracts from a result what it reveals about the network.
fn observe(job: &Job, sample: &Sample, started: Mono) -> Observation {
    let target = &job.target;
    let response = if sample.has_response() {
        Response::Answered
    } else if sample.is_unresponsive() {
        Response::Unanswered
    } else {
        Response::Inconclusive
    };
    let port = target.address.port;
    let is_refusal = matches!(
        sample.failure_kind(),
        Some(FailureKind::Refused | FailureKind::Reset | FailureKind::Closed)
    );
    let is_wrong_page = is_web_port(port) && !sample.ok();
    let is_ping = matches!(target.kind, CheckKind::Ping);
    Observation {
        target: job.slot,
        ip: sample.probed_ip(target),
        port,
        host: host_no(&target.address.host),
        is_datagram: !target.kind.uses_tcp(),
        is_dual_stack: false,
        has_fallen_back: sample.tries > 1,
        response,
        is_rejected: response == Response::Answered && (is_refusal || is_wrong_page),
        first_packet: first_packet(target, sample),
        slow_ip: sample.slow_addr.as_ref().map(|addr| addr.ip()),
        pings: if is_ping { sample.tries } else { 0 },
        ping_rate: if is_ping { target.interval.as_secs_f32().recip() } else { 0.0 },
        started,
    }
}

/// Returns whether probing `target` can show that the agent's own network is up or down.
fn is_evidence(target: &Target) -> bool {
    !target.kind.is_heartbeat() && target.want != Want::Closed && !target.address.is_loopback()
}

/// Records in `sample` whether the target or the agent's own network is to blame for a failure.
/// `is_excused` is true if the network is to blame. Otherwise only unanswered probes are marked.
fn mark_cause(sample: &mut Sample, is_excused: bool) {
    if !is_excused && !sample.is_unresponsive() {
        return;
    }
    sample.network = Some(!is_excused);
    if let Some(failure) = sample.failure.as_mut().filter(|_| is_excused) {
        // A `Local` failure is never blamed on the target.
        failure.why = FailureKind::Local;
        let text = format!("{}{}", FailureDetail::EXCUSE, failure.text);
        failure.text = truncate(&text, TEXT_LEN_MAX).to_string();
        // A certificate would be that of a portal.
        sample.tls = None;
    }
}

fn path_state(findings: Findings, route: &RouteWatch, clock: PathClock) -> PathState {
    let path_fault = |Fault { since, evidence }| PathFault { since: clock.wall(since), evidence };
    PathState {
        lan: findings.lan.map(path_fault),
        line: findings.line.map(path_fault),
        guessing: findings.is_guessing,
        overruled: false,
        doubt: findings.doubt.map(|doubt| doubt.starting_at(clock.wall(doubt.since))),
        router: findings.router.map(|it| Router { state: it.state, since: clock.wall(it.since) }),
        unresolved: None,
        unrouted: route.explains(findings),
    }
}

/// Tells the probe scheduler whether a probe's connection was accepted. If the scheduler concludes
/// that the server is rate limiting connections, appends a hint to the probe's failure message.
pub(super) fn record_connect_outcome(
    pool: &mut PoolState,
    job: &Job,
    sample: &mut Sample,
    now: Mono,
) {
    let outcome = match sample.failure_kind().filter(|_| !sample.has_connected()) {
        None => ConnectOutcome::Accepted,
        Some(FailureKind::Refused) => ConnectOutcome::Refused,
        Some(_) => ConnectOutcome::Failed,
    };
    let reveals_limit = pool.schedule.record_connect(job, outcome, sample.tries, now);
    if !reveals_limit {
        return;
    }
    if let Some(failure) = &mut sample.failure {
        failure.text.push_str("; the server may be rate limiting connections");
    }
}

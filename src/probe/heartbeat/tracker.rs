//! Determines a heartbeat's state from the job's check-ins (HTTP requests) and the elapsed time.
//! This module does no I/O.
//!
//! A check-in is due one period after the previous one, and is missed after a further grace time:
//!
//! ```text
//! check-in          due              deadline
//!  |---- period ---->|---- grace ---->|
//!        Early              Late           Missed
//! ```
//!
//! With a cron schedule, a check-in is instead due at the job's next start, which is a time on the
//! wall clock. It counts for every start up to a minute ahead.
//!
//! A missing check-in is only the job's fault if this process could have received it. The tracker
//! is polled regularly, and assumes that the process was listening between any two closely spaced
//! polls. If it was not listening at the due time, at the deadline or for most of the time in between,
//! the state becomes unknown at the deadline. The job then gets another period and grace time.
//! Unless a check-in began the wait, the job may be due at any time in the period.
//! A cron job checks in whenever it finishes, so the process must also have been listening between
//! those two times, apart from a quick restart.
//!
//! A saved state may come from an old backup, so it is *provisional* until a manager has sent the
//! latest check-in that it knows. The newer of the two counts.

use std::time::Duration;

use crate::base::json::object_fields;
use crate::base::keyword::words;
use crate::base::units::format_duration;
use crate::model::heartbeat::{
    CronHeartbeat, EARLY_MAX, Heartbeat, JobRun, RECORD_INTERVAL, Timing, WAITING,
};
use crate::model::{Failure, FailureKind, Mono, Wall, millis};

/// The longest expected time between two polls. A longer gap means that the process was stopped or
/// its host was suspended. The limit allows for one skipped poll on a busy host.
const POLL_GAP_MAX: Duration = Duration::from_secs(RECORD_INTERVAL.as_secs() * 5 / 2);
/// The largest wall clock adjustment that is ignored. After a larger one, the tracker corrects its
/// saved timestamp of when it began waiting for the job's next check-in.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(2);
/// How long a restored state waits for a manager, which dials the agent at least this often.
const PROVISIONAL_MAX: Duration = Duration::from_secs(20);
const PROVISIONAL_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How often the tracker saves that it is listening, while a cron job's check-in is due.
const LISTENING_SAVED_EVERY: Duration = Duration::from_secs(30);
/// How old that record may be after a restart. This allows for a restart of about a minute.
const RESTART_GAP_MAX: Duration = Duration::from_secs(90);
/// If the wall clock is set back further than this, cron repeats its jobs instead of waiting for
/// the clock to catch up.
const CRON_CLOCK_RESET: Duration = Duration::from_hours(3);
/// How long a host without a real-time clock gets to learn the time after it has booted in the past.
const CLOCK_SET_WITHIN: Duration = Duration::from_hours(1);

/// A simultaneous reading of the wall clock and the monotonic clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct Moment {
    pub wall: Wall,
    /// A monotonic time that keeps running while the host is suspended.
    pub steady: Mono,
}

/// The event that a monitored job reports when it checks in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CheckIn {
    /// The job has started. This has no effect on the heartbeat's state.
    Start,
    Success,
    /// The job has failed, with its exit code if it reported one.
    Failure(Option<i64>),
    /// The job has reported a status that is no success, such as `state="fail"`.
    Status(String),
}

words! {
    /// The event that started the current wait for the job's next check-in.
    pub enum Origin {
        Created = "created",
        Success = "success",
        Failure = "failure",
        /// A deadline passed, but it doesn't count as missed, because the job may have tried to
        /// check in while this process was not listening.
        Unobserved = "unobserved",
    }
}

words! {
    /// Whether the job's next check-in is not due yet, overdue or missed.
    pub enum Phase {
        Early = "early",
        /// The check-in is overdue, but the grace period has not expired yet. This process was
        /// listening when the check-in became due; otherwise the phase would be `Excused`.
        Late = "late",
        /// A missing check-in is not held against the job, because this process was not accepting
        /// check-ins when it may have been due.
        Excused = "excused",
        Missed = "missed",
    }
}

/// The part of a tracker that survives a restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SavedState {
    origin: Origin,
    phase: Phase,
    /// When the wait for the job's next check-in started.
    since: Wall,
    /// The exit code that came with the latest failure.
    exit_code: Option<i64>,
    /// The status that came with the latest failure.
    status: Option<String>,
    /// With a cron schedule, the earliest start for which the job has not checked in.
    due: Option<Wall>,
    /// A recent time at which this process was still listening for a check-in that is due.
    listening_at: Option<Wall>,
    /// For how much of the grace time it was not listening.
    unheard_ms: u64,
}

object_fields!(SavedState: origin, phase, since, exit_code, status, due, listening_at, unheard_ms or 0);

/// Tracks the check-ins of one heartbeat target.
#[derive(Debug)]
pub(super) struct Tracker {
    timing: Timing,
    state: SavedState,
    /// When the wait for the job's next check-in started, on the monotonic clock. If the wait began
    /// before the agent restarted, this is the time at which the saved state was loaded.
    steady_since: Mono,
    /// Whether the current wait for a check-in began before the agent restarted. If so, its length
    /// must be measured with the wall clock.
    is_restored: bool,
    /// The start of the wait in the restored state, until a check-in replaces that state.
    restored_since: Option<Wall>,
    /// When the restored state ceases to be provisional. Only a poll clears this.
    provisional_until: Option<Mono>,
    /// When this process was last known to be running, or `None` right after a restart.
    polled_at: Option<Moment>,
    /// Whether the job has signalled a failure that `poll` has not returned yet.
    has_unreported_failure: bool,
    /// Whether a check-in has changed the heartbeat's result since the previous poll.
    has_news: bool,
}

impl Tracker {
    /// Creates a tracker that resumes from `saved`. Without saved state, it starts waiting for the
    /// job's first check-in.
    pub fn new(timing: Timing, saved: Option<SavedState>, now: Moment) -> Tracker {
        let initial = SavedState {
            origin: Origin::Created,
            phase: Phase::Early,
            since: now.wall,
            exit_code: None,
            status: None,
            due: None,
            listening_at: None,
            unheard_ms: 0,
        };
        let mut tracker = Tracker {
            timing,
            is_restored: saved.is_some(),
            restored_since: saved.as_ref().map(|saved| saved.since),
            provisional_until: saved.is_some().then(|| now.steady.after(PROVISIONAL_MAX)),
            polled_at: saved.is_none().then_some(now),
            state: saved.unwrap_or(initial),
            steady_since: now.steady,
            has_unreported_failure: false,
            has_news: false,
        };
        tracker.update_due_start(now);
        tracker
    }

    pub fn saved_state(&self) -> SavedState {
        self.state.clone()
    }

    /// Returns the check-in that began the current wait, if one did.
    pub fn last_run(&self) -> Option<JobRun> {
        let has_failed = match self.state.origin {
            Origin::Success => false,
            Origin::Failure => true,
            Origin::Created | Origin::Unobserved => return None,
        };
        (!self.is_provisional()).then_some(JobRun { at: self.state.since, has_failed })
    }

    /// Replaces the restored state if `run` is newer, unless the job has checked in since the start.
    pub fn adopt(&mut self, run: JobRun, now: Moment) {
        if self.restored_since.is_none_or(|since| run.at <= since) {
            return;
        }
        let origin = if run.has_failed { Origin::Failure } else { Origin::Success };
        self.start_period(origin, Moment { wall: run.at, ..now });
        self.state.exit_code = None;
        self.state.status = None;
        self.restored_since = Some(run.at);
        self.is_restored = true;
        self.polled_at = None;
    }

    /// Makes the next poll's result count.
    pub fn confirm(&mut self) {
        self.provisional_until = self.provisional_until.and(Some(Mono(0)));
    }

    /// Returns whether the state was provisional at the latest poll.
    pub fn is_provisional(&self) -> bool {
        self.provisional_until.is_some()
    }

    /// Applies a new period, schedule or grace time. The next poll uses the new settings to decide
    /// whether the job's check-in is overdue.
    pub fn reconfigure(&mut self, timing: Timing, now: Moment) {
        self.timing = timing;
        self.update_due_start(now);
        let Timing::Period(heartbeat) = self.timing else { return };
        let age = self.age(now);
        let stays_excused = self.state.phase == Phase::Excused && self.may_be_due(heartbeat, age);
        if age < heartbeat.period && !stays_excused {
            self.state.phase = Phase::Early;
        } else if age < heartbeat.time_limit() && self.state.phase == Phase::Missed {
            self.state.phase = Phase::Late;
        }
    }

    pub fn receive(&mut self, check_in: CheckIn, now: Moment) {
        let was_up = self.state.origin == Origin::Success && self.state.phase != Phase::Missed;
        let is_success = check_in == CheckIn::Success;
        (self.state.exit_code, self.state.status) = match check_in {
            CheckIn::Start => return,
            // Keep the details of a failure that has not been polled yet.
            CheckIn::Success => (self.state.exit_code, self.state.status.take()),
            CheckIn::Failure(exit_code) => (exit_code, None),
            CheckIn::Status(status) => (None, Some(status)),
        };
        self.start_period(if is_success { Origin::Success } else { Origin::Failure }, now);
        self.restored_since = None;
        self.confirm();
        self.has_unreported_failure |= !is_success;
        self.has_news |= !was_up || !is_success;
    }

    /// Advances the tracker to `now` and returns the failure to record, or `None` if the target is
    /// up. `has_listener` says whether this process accepts HTTP requests, and so can receive
    /// check-ins.
    pub fn poll(&mut self, has_listener: bool, now: Moment) -> Option<Failure> {
        match self.timing.clone() {
            Timing::Period(heartbeat) => self.advance_period(heartbeat, has_listener, now),
            Timing::Cron(cron) => self.advance_cron(&cron, has_listener, now),
        }
        self.polled_at = Some(now);
        self.provisional_until.take_if(|until| *until <= now.steady);
        self.has_news = false;
        if std::mem::take(&mut self.has_unreported_failure) {
            // If the job reported a failure and then a success between two polls, return the
            // failure now and the success at the next poll.
            self.has_news = self.state.origin != Origin::Failure;
            return Some(self.reported_failure());
        }

        let unknown_because = match self.state.origin {
            Origin::Failure => return Some(self.reported_failure()),
            _ if self.state.phase == Phase::Missed => return Some(self.missed_failure()),
            Origin::Success => return None,
            Origin::Created => WAITING,
            Origin::Unobserved if has_listener => "tcpmon was not running when a heartbeat was due",
            Origin::Unobserved => "heartbeats cannot arrive without --http",
        };
        Some(Failure { why: FailureKind::Local, text: unknown_because.to_string() })
    }

    /// Returns whether a check-in has changed the heartbeat's result since the previous poll.
    pub fn has_news(&self) -> bool {
        self.has_news
    }

    /// Returns the time until a poll would change the heartbeat's state, or `None` if only a
    /// check-in can change it.
    pub fn next_change_in(&self, now: Moment) -> Option<Duration> {
        if self.has_news {
            return Some(Duration::ZERO);
        }
        if self.is_provisional() {
            return Some(PROVISIONAL_POLL_INTERVAL);
        }
        if self.is_down() {
            return None;
        }
        let is_early = self.state.phase == Phase::Early;
        let grace = if is_early { Duration::ZERO } else { self.timing.effective_grace() };
        Some(match &self.timing {
            Timing::Period(heartbeat) => (heartbeat.period + grace).saturating_sub(self.age(now)),
            Timing::Cron(_) => self.state.due?.after(grace).since(now.wall),
        })
    }

    fn is_down(&self) -> bool {
        self.state.origin == Origin::Failure || self.state.phase == Phase::Missed
    }

    /// Returns how long the tracker has been waiting for the job's next check-in.
    fn age(&self, now: Moment) -> Duration {
        let steady_age = now.steady.since(self.steady_since);
        if self.is_restored {
            // The wait began before the agent restarted, so only the wall clock covers all of it.
            // Use the monotonic clock as a lower bound, so that the deadline still arrives if the
            // wall clock has been set back.
            steady_age.max(now.wall.since(self.state.since))
        } else {
            steady_age
        }
    }

    fn start_period(&mut self, origin: Origin, now: Moment) {
        self.state.origin = origin;
        self.state.phase = Phase::Early;
        self.state.since = now.wall;
        self.steady_since = now.steady;
        self.is_restored = false;
        self.polled_at = Some(now);
        self.state.listening_at = None;
        self.state.unheard_ms = 0;
        if let Timing::Cron(cron) = &self.timing {
            self.state.due = cron.next_start(self.covered_until());
        }
    }

    /// Updates how overdue the job's check-in is at `now`. A check-in counts as missed only if this
    /// process was listening when it became due, at its deadline, and for most of the time in between.
    /// If it was not, the wait for a check-in starts over at that deadline.
    fn advance_period(&mut self, heartbeat: Heartbeat, has_listener: bool, now: Moment) {
        let age = self.age(now);
        let is_continuous = self
            .polled_at
            .is_some_and(|previous| age.saturating_sub(self.age(previous)) <= POLL_GAP_MAX);
        let was_listening = has_listener && is_continuous;
        if self.is_down() {
            return;
        }

        if self.state.phase == Phase::Early {
            if !was_listening && self.may_be_due(heartbeat, age) {
                self.state.phase = Phase::Excused;
            } else if age >= heartbeat.period {
                self.state.phase = Phase::Late;
            }
        }
        if self.state.phase == Phase::Late {
            self.follow_grace(heartbeat.effective_grace(), was_listening, now);
        }
        if age < heartbeat.time_limit() {
            self.follow_wall_clock(age, now);
        } else if self.state.phase == Phase::Late && was_listening {
            self.state.phase = Phase::Missed;
        } else {
            self.start_period(Origin::Unobserved, now);
        }
    }

    /// Excuses an overdue check-in once this process has not been listening for most of the `grace`.
    fn follow_grace(&mut self, grace: Duration, was_listening: bool, now: Moment) {
        let gap = self.state.listening_at.map(|at| now.wall.since(at));
        if !was_listening {
            let gap_ms = millis(gap.unwrap_or_default());
            self.state.unheard_ms = self.state.unheard_ms.saturating_add(gap_ms);
        }
        // Each new value is written to disk.
        if !was_listening || gap.is_none_or(|gap| gap >= grace / 8) {
            self.state.listening_at = Some(now.wall);
        }
        if self.state.unheard_ms > millis(grace / 2) {
            self.state.phase = Phase::Excused;
        }
    }

    /// Returns whether a punctual job may have tried to check in during a wait of length `age`.
    fn may_be_due(&self, heartbeat: Heartbeat, age: Duration) -> bool {
        self.state.origin != Origin::Success || age + CLOCK_ERROR_MAX >= heartbeat.period
    }

    /// Corrects the saved start time of the wait for the next check-in if the wall clock has been
    /// changed, so that a restart of the agent doesn't move the deadline. `age` is how long the
    /// wait has lasted so far.
    fn follow_wall_clock(&mut self, age: Duration, now: Moment) {
        let since = now.wall.before(age);
        let error = Duration::from_millis(since.0.abs_diff(self.state.since.0));
        if !self.is_restored && error > CLOCK_ERROR_MAX {
            self.state.since = since;
        }
    }

    /// Returns the time up to which a cron job's starts need no further check-in.
    fn covered_until(&self) -> Wall {
        match self.state.origin {
            Origin::Success | Origin::Failure => self.state.since.after(EARLY_MAX),
            Origin::Created | Origin::Unobserved => self.state.since,
        }
    }

    /// Makes the due start agree with the schedule, which may have been edited, even while this
    /// process was not running.
    ///
    /// The job was still on its old schedule until now, so a past start that only the new schedule
    /// has is not held against it. A missed heartbeat recovers if it has missed nothing under the
    /// new schedule.
    fn update_due_start(&mut self, now: Moment) {
        let Timing::Cron(cron) = &self.timing else {
            self.state.due = None;
            return;
        };
        let is_overdue = |start: Wall| start.after(cron.effective_grace()) <= now.wall;
        let is_missed = self.state.phase == Phase::Missed;
        let passed = self.state.due.filter(|due| *due <= now.wall);
        if let Some(due) = passed.filter(|due| cron.next_start(due.offset_by(-1)) == Some(*due)) {
            if is_missed && !is_overdue(due) {
                self.state.phase = Phase::Late;
                self.state.listening_at = Some(now.wall);
            }
            return;
        }

        let first = cron.next_start(self.covered_until());
        if is_missed && (first == self.state.due || first.is_some_and(is_overdue)) {
            self.state.due = first;
        } else {
            self.state.due = cron.next_start(self.covered_until().max(now.wall));
            self.state.phase = Phase::Early;
        }
    }

    /// Like `advance_period`, for a cron schedule.
    fn advance_cron(&mut self, cron: &CronHeartbeat, has_listener: bool, now: Moment) {
        let previous = self.polled_at;
        if self.is_down() {
            return;
        }
        let is_start_skipped = previous.is_some_and(|previous| {
            let unstepped = previous.wall.after(now.steady.since(previous.steady));
            let skipped = unstepped.after(POLL_GAP_MAX)..=now.wall;
            self.state.due.is_some_and(|due| skipped.contains(&due))
        });
        let uptime = now.steady.since(self.steady_since);
        let is_set_back = self.state.since.since(now.wall) > CRON_CLOCK_RESET;
        let is_stepped = if self.is_restored {
            is_set_back && uptime >= CLOCK_SET_WITHIN
        } else {
            is_set_back || is_start_skipped
        };
        if is_stepped {
            // The due start was derived from a wrong reading of the clock.
            self.state.since = if is_set_back { now.wall } else { now.wall.before(uptime) };
            self.state.due = cron.next_start(self.covered_until());
        }

        let Some(due) = self.state.due.filter(|due| *due <= now.wall) else {
            self.state.phase = Phase::Early;
            return;
        };
        let deadline = due.after(cron.effective_grace());
        let is_continuous = match previous {
            Some(previous) => now.steady.since(previous.steady) <= POLL_GAP_MAX,
            None => {
                let gap = self.state.listening_at.map(|at| now.wall.since(at));
                let is_quick_restart = gap.is_some_and(|gap| gap <= RESTART_GAP_MAX);
                self.state.phase == Phase::Late && is_quick_restart && now.wall < deadline
            }
        };
        let was_listening = has_listener && is_continuous && !is_start_skipped;
        if !was_listening || self.state.phase == Phase::Excused {
            self.state.phase = Phase::Excused;
            if now.wall >= deadline {
                self.start_period(Origin::Unobserved, now);
            }
        } else if now.wall >= deadline {
            self.state.phase = Phase::Missed;
        } else {
            self.state.phase = Phase::Late;
            if self.state.listening_at.is_none_or(|at| now.wall.since(at) >= LISTENING_SAVED_EVERY)
            {
                self.state.listening_at = Some(now.wall);
            }
        }
    }

    fn reported_failure(&self) -> Failure {
        let text = match (self.state.exit_code, &self.state.status) {
            (Some(code), _) => format!("the job reported exit code {code}"),
            (None, Some(status)) => format!("the job reported {status}"),
            (None, None) => "the job reported a failure".to_string(),
        };
        Failure { why: FailureKind::Mismatch, text }
    }

    fn missed_failure(&self) -> Failure {
        let grace = format_duration(self.timing.effective_grace());
        let text = match &self.timing {
            Timing::Period(heartbeat) => {
                let period = format_duration(heartbeat.period);
                format!("no heartbeat within the period of {period} and the grace of {grace}")
            }
            Timing::Cron(cron) => {
                let zone = cron.effective_zone();
                let start = zone.local(self.state.due.unwrap_or_default()).date_and_minute();
                format!("no heartbeat within {grace} of the job's start at {start}")
            }
        };
        Failure { why: FailureKind::Timeout, text }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json::{self, Field};
    use crate::base::units::{parse_duration, parse_utc};

    /// Friday, 2027-01-15 08:00 UTC.
    const START: Wall = Wall(1_800_000_000_000);

    /// A process with one heartbeat.
    struct Process {
        tracker: Tracker,
        now: Moment,
        has_listener: bool,
        /// The time since the script started.
        elapsed: Duration,
        /// Each change of the result, as `STATE@TIME`.
        changes: Vec<String>,
        state: &'static str,
    }

    impl Process {
        fn start(period: &str, grace: &str) -> Process {
            Process::start_at(heartbeat(period, grace), START)
        }

        fn start_at(timing: Timing, wall: Wall) -> Process {
            let now = Moment { wall, steady: Mono(0) };
            let mut process = Process {
                tracker: Tracker::new(timing, None, now),
                now,
                has_listener: true,
                elapsed: Duration::ZERO,
                changes: Vec::new(),
                state: "",
            };
            process.poll();
            process
        }

        fn poll(&mut self) {
            let state = match self.tracker.poll(self.has_listener, self.now) {
                None => "up",
                Some(failure) if failure.text == WAITING => "waiting",
                Some(failure) if failure.why == FailureKind::Local => "unknown",
                Some(failure) if failure.why == FailureKind::Mismatch => "failed",
                Some(_) => "missed",
            };
            if std::mem::replace(&mut self.state, state) != state {
                self.changes.push(format!("{state}@{}", format_duration(self.elapsed)));
            }
        }

        fn pass(&mut self, time: Duration) {
            self.now =
                Moment { wall: self.now.wall.after(time), steady: self.now.steady.after(time) };
            self.elapsed += time;
        }

        fn run_for(&mut self, time: Duration) {
            let end = self.elapsed + time;
            while self.elapsed < end {
                let next_change = self.tracker.next_change_in(self.now).unwrap_or(RECORD_INTERVAL);
                self.pass(next_change.min(RECORD_INTERVAL).min(end - self.elapsed));
                self.poll();
            }
        }

        fn restart(&mut self) {
            let text = self.tracker.saved_state().json();
            let saved = SavedState::read(&json::parse(text.as_bytes()).unwrap()).unwrap();
            self.now.steady = Mono(0);
            self.tracker = Tracker::new(self.tracker.timing.clone(), Some(saved), self.now);
        }

        /// Runs steps that are separated by commas, and returns the changes after the initial wait.
        fn play(mut self, script: &str) -> String {
            for step in script.split(", ") {
                let (verb, argument) = step.split_once(' ').unwrap_or((step, "0s"));
                if verb == "cron" {
                    self.tracker.reconfigure(cron(argument), self.now);
                    self.poll();
                    continue;
                }
                let time = parse_duration(argument).unwrap();
                match verb {
                    "run" => self.run_for(time),
                    "sleep" => self.pass(time),
                    "off" => {
                        self.pass(time);
                        self.restart();
                    }
                    "knows+" | "knows-" => {
                        let run = JobRun { at: START.after(time), has_failed: verb == "knows-" };
                        self.tracker.adopt(run, self.now);
                    }
                    "ok" => self.tracker.receive(CheckIn::Success, self.now),
                    "fail" => self.tracker.receive(CheckIn::Failure(Some(-3)), self.now),
                    "start" => self.tracker.receive(CheckIn::Start, self.now),
                    "fail+ok" => {
                        self.tracker.receive(CheckIn::Failure(None), self.now);
                        self.tracker.receive(CheckIn::Success, self.now);
                    }
                    "clock+" => self.now.wall = self.now.wall.after(time),
                    "clock-" => self.now.wall = self.now.wall.before(time),
                    "period" => self.tracker.reconfigure(heartbeat(argument, "10m"), self.now),
                    "grace" => {
                        let Timing::Cron(old) = &self.tracker.timing else { panic!("no schedule") };
                        let new = CronHeartbeat { grace: Some(time), ..CronHeartbeat::clone(old) };
                        self.tracker.reconfigure(Timing::Cron(new.into()), self.now);
                    }
                    "deaf" => self.has_listener = false,
                    _ => panic!("unknown step {step}"),
                }
                self.poll();
            }
            assert_eq!(self.changes[0], "waiting@0s");
            self.changes[1..].join(" ")
        }
    }

    fn heartbeat(period: &str, grace: &str) -> Timing {
        let grace = Some(parse_duration(grace).unwrap());
        Timing::Period(Heartbeat { grace, ..Heartbeat::new(parse_duration(period).unwrap()) })
    }

    fn cron(schedule: &str) -> Timing {
        let zone = "CET-1CEST,M3.5.0,M10.5.0/3".parse().ok();
        Timing::Cron(CronHeartbeat { zone, ..CronHeartbeat::new(schedule.parse().unwrap()) }.into())
    }

    /// Checks scripts against a job that starts an hour into the script, and then on weekdays.
    fn check_cron(cases: &[(&str, &str)]) {
        for (script, expected) in cases {
            let process = Process::start_at(cron("0 10 * * 1-5"), START);
            assert_eq!(process.play(script), *expected, "{script}");
        }
    }

    /// Checks scripts against a heartbeat with a period of an hour and ten minutes of grace.
    fn check(cases: &[(&str, &str)]) {
        for (script, expected) in cases {
            assert_eq!(Process::start("1h", "10m").play(script), *expected, "{script}");
        }
    }

    #[test]
    fn calls_and_deadlines_decide_the_state() {
        check(&[
            ("run 69m59s", ""),
            ("run 2h", "missed@1h10m"),
            ("run 5m, ok, run 69m59s, ok, run 69m59s", "up@5m"),
            ("run 5m, ok, run 2h, ok", "up@5m missed@1h15m up@2h5m"),
            ("ok, run 1m, fail, run 3h, ok", "up@0s failed@1m up@3h1m"),
            ("ok, run 1h, start, run 1h, start", "up@0s missed@1h10m"),
            ("ok, run 1m, fail+ok, run 1m", "up@0s failed@1m up@1m"),
        ]);
    }

    #[test]
    fn the_shortest_and_the_longest_period_are_exact() {
        assert_eq!(Process::start("5s", "1s").play("ok, run 1m"), "up@0s missed@6s");
        let year = Process::start("365d", "1h").play("ok, off 364d, run 2d");
        assert_eq!(year, "up@0s missed@365d1h");
    }

    #[test]
    fn a_restart_changes_nothing_unless_it_covers_the_due_time_or_the_deadline() {
        check(&[
            ("ok, run 5m, off 50m, run 1h", "up@0s missed@1h10m"),
            ("ok, run 62m, off 1m, run 1h", "up@0s missed@1h10m"),
            ("fail, off 5h, run 5h", "failed@0s"),
            ("ok, run 2h, off 5h, run 5h", "up@0s missed@1h10m"),
            ("ok, run 59m, off 2m, run 5m, ok, run 1h", "up@0s"),
        ]);
    }

    #[test]
    fn a_call_that_was_due_while_nothing_listened_is_unknown_until_the_next_is_missed() {
        check(&[
            ("ok, off 5h, run 2h", "up@0s unknown@5h missed@6h10m"),
            ("ok, off 5h, run 1m, ok", "up@0s unknown@5h up@5h1m"),
            ("ok, run 59m59s, off 2s, run 2h", "up@0s unknown@1h10m missed@2h20m"),
            ("ok, run 61m, off 1h, run 1h", "up@0s unknown@2h1m"),
            ("off 5h, off 1s, run 1h", "unknown@5h"),
            ("ok, sleep 5h, run 1h", "up@0s unknown@5h"),
            ("deaf, run 9h", "unknown@1h10m"),
        ]);
    }

    #[test]
    fn a_call_is_not_missed_if_nothing_listened_for_most_of_the_grace() {
        check(&[
            ("ok, run 61m, off 6m, run 2h", "up@0s unknown@1h10m missed@2h20m"),
            ("ok, run 61m, sleep 6m, run 1h", "up@0s unknown@1h10m"),
            ("ok, run 61m, off 3m, run 1m, off 3m, run 1h", "up@0s unknown@1h10m"),
            ("ok, run 61m, off 6m, run 1m, ok, run 2h", "up@0s missed@2h18m"),
            ("ok, run 65m, off 3m, run 1h", "up@0s missed@1h10m"),
        ]);
    }

    /// The manager knows of a success (`knows+`) or a failure at that time of the script.
    #[test]
    fn the_newer_of_a_restored_check_in_and_the_managers_counts() {
        check(&[
            ("ok, off 10m, knows- 5m, run 2h", "up@0s failed@10m"),
            ("fail, off 10m, knows+ 5m, run 2h", "failed@0s up@10m missed@1h15m"),
            ("ok, off 5h, knows+ 270m, run 1h", "up@0s unknown@5h up@5h missed@5h40m"),
            ("ok, off 5h, knows+ 1h, run 1m", "up@0s unknown@5h"),
            ("run 5m, fail, off 1m, knows+ 1m", "failed@5m"),
            ("fail, off 1m, knows+ 0s", "failed@0s"),
            // A check-in since the start wins, even if the clock was set back.
            ("ok, off 1m, fail, knows+ 9h", "up@0s failed@1m"),
            ("ok, knows- 9h", "up@0s"),
        ]);
        check_cron(&[("ok, off 3h, knows+ 1h, run 2d", "up@0s unknown@3h up@3h")]);
    }

    #[test]
    fn a_restored_state_is_provisional_until_a_manager_or_the_job_confirms_it_or_none_connects() {
        let confirm: fn(&mut Process) = |process| process.tracker.confirm();
        for (step, expected) in [
            (confirm, false),
            (|process| process.tracker.receive(CheckIn::Success, process.now), false),
            (|process| process.tracker.receive(CheckIn::Start, process.now), true),
            (|process| process.pass(PROVISIONAL_MAX), false),
        ] {
            let mut process = Process::start("1h", "10m");
            assert!(!process.tracker.is_provisional());
            process.restart();
            step(&mut process);
            assert!(process.tracker.is_provisional());
            process.poll();
            assert_eq!(process.tracker.is_provisional(), expected);
        }
    }

    #[test]
    fn without_a_previous_call_the_next_may_be_due_at_any_time() {
        check(&[
            ("ok, off 5h, run 5m, off 1m, run 3h", "up@0s unknown@5h missed@7h20m"),
            ("run 30m, off 1m, run 2h", "unknown@1h10m missed@2h20m"),
            ("run 30m, sleep 1m, period 1h, run 1h", "unknown@1h10m"),
            ("run 30m, off 1m, run 5m, ok, run 2h", "up@36m missed@1h46m"),
            ("run 62m, off 1m, run 1h", "missed@1h10m"),
        ]);
    }

    #[test]
    fn a_small_clock_step_does_not_move_the_due_time_past_a_restart() {
        check(&[
            ("ok, clock- 2s, off 1h1s, run 1h", "up@0s unknown@1h10m2s"),
            ("ok, clock- 2s, off 1h1s, period 1h, run 1h", "up@0s unknown@1h10m2s"),
            ("ok, off 59m57s, run 1h", "up@0s missed@1h10m"),
            ("ok, off 61m, period 2h, run 2h", "up@0s missed@2h10m"),
        ]);
    }

    #[test]
    fn setting_the_clock_neither_raises_a_false_alarm_nor_hides_a_missed_call() {
        check(&[
            ("ok, clock+ 9h, run 2h", "up@0s missed@1h10m"),
            ("ok, clock- 9h, run 2h", "up@0s missed@1h10m"),
            ("ok, clock+ 9h, run 1m, off 1m, run 2h", "up@0s missed@1h10m"),
            // A host without a real-time clock boots in the past, and may learn the time later.
            ("ok, off 1m, clock- 900d, run 2h", "up@0s missed@1h11m"),
            ("ok, off 1m, clock- 1m, run 1m, clock+ 5h, run 1m", "up@0s unknown@2m"),
        ]);
    }

    #[test]
    fn a_new_period_applies_to_the_last_call() {
        check(&[
            ("ok, run 2h, period 3h, run 2h", "up@0s missed@1h10m up@2h missed@3h10m"),
            ("ok, run 2h, period 115m, run 1h", "up@0s missed@1h10m up@2h missed@2h5m"),
            ("ok, run 2h, period 90m, run 1h", "up@0s missed@1h10m"),
            ("ok, run 30m, period 5m", "up@0s missed@30m"),
            ("fail, period 3h, run 1m", "failed@0s"),
        ]);
    }

    #[test]
    fn a_cron_job_checks_in_between_a_minute_before_each_start_and_the_end_of_the_grace() {
        check_cron(&[
            ("run 3h", "missed@2h"),
            ("run 58m59s, ok, run 3h", "up@58m59s missed@2h"),
            ("run 59m, ok, run 4d", "up@59m missed@3d2h"),
            ("run 1h59m59s, ok, run 4d", "up@1h59m59s missed@3d2h"),
            ("run 5h, ok, run 4d", "missed@2h up@5h missed@3d2h"),
            ("run 1h, start, run 2h", "missed@2h"),
            ("run 1h, fail, run 4d, ok", "failed@1h up@4d1h"),
            ("cron */10 * * * *, run 10m, ok, run 2h", "up@10m missed@1h20m"),
        ]);
    }

    #[test]
    fn a_cron_job_is_on_time_when_the_clocks_change() {
        for (start, script, expected) in [
            ("2027-03-27T01:30Z", "ok, run 23h50m, ok, run 2d", "up@0s missed@2d"),
            ("2027-03-27T01:30Z", "ok, run 2d", "up@0s missed@1d30m"),
            ("2027-10-30T00:30Z", "ok, run 1d, ok, run 2d", "up@0s missed@2d2h"),
        ] {
            let process = Process::start_at(cron("30 2 * * *"), parse_utc(start).unwrap());
            assert_eq!(process.play(script), expected, "{start} {script}");
        }
    }

    #[test]
    fn a_start_is_only_missed_if_its_check_in_could_have_arrived() {
        check_cron(&[
            ("run 1h, ok, off 2d, run 2d", "up@1h missed@3d2h"),
            ("run 1h20m, off 1m, run 1h", "missed@2h"),
            ("run 3h, off 1d, run 4d", "missed@2h"),
            ("run 1h20m, off 2m, run 4d", "unknown@2h missed@3d2h"),
            ("run 1h20m, sleep 2m, run 1h", "unknown@2h"),
            ("run 59m59s, off 2s, run 2h", "unknown@2h"),
            ("run 1h59m59s, off 2s, run 2h", "unknown@2h1s"),
            ("ok, run 59m, off 2m, run 9m, ok, run 1d", "up@0s"),
            ("off 3d, run 3h", "unknown@3d missed@3d2h"),
            ("deaf, run 5d", "unknown@2h"),
        ]);
    }

    #[test]
    fn a_new_schedule_applies_to_future_starts() {
        check_cron(&[
            ("run 1h, ok, run 5h, cron 0 12 * * *, run 1d", "up@1h missed@1d4h"),
            ("run 1h, ok, cron 0 10 * * *, run 2d", "up@1h missed@1d2h"),
            ("run 1h30m, cron 0 10 * * *, run 1h", "missed@2h"),
            ("run 1h30m, cron 0 12 * * *, run 4h", "missed@4h"),
            ("ok, run 3h, cron 0 10 * * 1-4, run 1d", "up@0s missed@2h up@3h"),
            ("ok, run 3h, cron 30 10 * * *, run 1d", "up@0s missed@2h"),
            ("ok, run 3h, grace 4h, run 1d", "up@0s missed@2h up@3h missed@5h"),
            ("ok, run 1h30m, period 2h, run 1d", "up@0s missed@2h10m"),
            ("ok, period 1d, run 3h, cron 0 10 * * *, run 1d", "up@0s missed@1d2h"),
        ]);
    }

    #[test]
    fn a_schedule_follows_the_corrected_clock() {
        check_cron(&[
            ("run 1h, ok, clock- 5m, run 1d", "up@1h"),
            ("ok, clock+ 30m, run 2h", "up@0s missed@1h30m"),
            ("run 1h, ok, clock+ 4d, run 2d", "up@1h missed@1d2h"),
            ("run 1h, ok, clock- 365d, run 2d", "up@1h missed@1d2h"),
            ("run 30m, clock+ 2h, run 1h", ""),
            ("run 30m, clock+ 45m, run 1h", "unknown@1h15m"),
            // A host without a real-time clock boots in the past, and may learn the time later.
            ("run 1h, ok, off 1s, clock- 365d, run 5m, clock+ 365d, run 4d", "up@1h missed@3d2h"),
            ("run 1h, ok, off 1s, clock- 365d, run 2d", "up@1h missed@1d2h"),
            ("ok, run 3h, clock- 1d, off 1s, run 1h", "up@0s missed@2h"),
        ]);
    }

    #[test]
    fn a_missed_start_is_named() {
        let mut process = Process::start_at(cron("0 10 * * *"), START);
        process.run_for(Duration::from_hours(2 * 24));
        let text = process.tracker.poll(true, process.now).unwrap().text;
        assert_eq!(text, "no heartbeat within 1h of the job's start at 2027-01-15 10:00 CET");
    }

    #[test]
    fn failures_say_what_happened() {
        let mut process = Process::start("1h", "10m");
        let mut texts = Vec::new();
        let status = CheckIn::Status("state=\"fail\"".to_string());
        for call in [CheckIn::Success, CheckIn::Failure(Some(2)), status, CheckIn::Failure(None)] {
            process.tracker.receive(call, process.now);
            process.run_for(Duration::from_hours(2));
            texts.push(process.tracker.poll(true, process.now).unwrap().text);
        }
        let expected = [
            "no heartbeat within the period of 1h and the grace of 10m",
            "the job reported exit code 2",
            "the job reported state=\"fail\"",
            "the job reported a failure",
        ];
        assert_eq!(texts, expected);
    }
}

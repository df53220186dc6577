//! Runs a tracker through scripted days, polling it as the prober does.

use super::*;
use crate::base::json::{self, Field};
use crate::base::units::parse_duration;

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
        let now = Moment { wall: START, steady: Mono(0) };
        let mut process = Process {
            tracker: Tracker::new(heartbeat(period, grace), None, now),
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
        self.now = Moment { wall: self.now.wall.after(time), steady: self.now.steady.after(time) };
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
        self.tracker = Tracker::new(self.tracker.heartbeat, Some(saved), self.now);
    }

    /// Runs steps that are separated by commas, and returns the changes after the initial wait.
    fn play(mut self, script: &str) -> String {
        for step in script.split(", ") {
            let (verb, argument) = step.split_once(' ').unwrap_or((step, "0s"));
            let time = parse_duration(argument).unwrap();
            match verb {
                "run" => self.run_for(time),
                "sleep" => self.pass(time),
                "off" => {
                    self.pass(time);
                    self.restart();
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
                "deaf" => self.has_listener = false,
                _ => panic!("unknown step {step}"),
            }
            self.poll();
        }
        assert_eq!(self.changes[0], "waiting@0s");
        self.changes[1..].join(" ")
    }
}

fn heartbeat(period: &str, grace: &str) -> Heartbeat {
    let grace = Some(parse_duration(grace).unwrap());
    Heartbeat { grace, ..Heartbeat::new(parse_duration(period).unwrap()) }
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
        ("run 30m, off 1s, run 1h", "missed@1h10m"),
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
fn failures_say_what_happened() {
    let mut process = Process::start("1h", "10m");
    let mut texts = Vec::new();
    for call in [CheckIn::Success, CheckIn::Failure(Some(2)), CheckIn::Failure(None)] {
        process.tracker.receive(call, process.now);
        process.run_for(Duration::from_secs(7200));
        texts.push(process.tracker.poll(true, process.now).unwrap().text);
    }
    let expected = [
        "no heartbeat within the period of 1h and the grace of 10m",
        "the job reported exit code 2",
        "the job reported a failure",
    ];
    assert_eq!(texts, expected);
}

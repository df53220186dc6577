//! Simulates an agent's host, and compares the corrected timestamps with the true times.

use super::*;
use crate::manager::evaluate::clock_step::ClockStep;
use crate::manager::store::replay::tests::made::result;
use crate::model::record::ClockDetail;

const ID: Id = Id(7);
/// True time when each play begins.
const START: u64 = 1_764_000_000_000;
const S: i64 = 1_000;
const HOUR: i64 = 3_600 * S;

/// A machine with an agent, and what its manager knows. All times are in milliseconds.
struct Play {
    state: AgentState,
    /// True time since the play began.
    now: i64,
    /// True time of the boot, and what the machine's clock is ahead.
    booted: i64,
    ahead: i64,
    boot: u64,
    epoch: u64,
    seq: u64,
    /// How far the manager's clock is ahead.
    manager_ahead: i64,
    connected: bool,
    /// Records that the manager does not have yet, with their true times.
    waiting: Vec<(Epoch, Record, u64)>,
    /// The same for those that it has.
    stored: Vec<(Epoch, u64, Wall, u64)>,
    /// The clock as it was recorded last.
    recorded: Option<i64>,
    /// Where each run's clock was first recorded, with the true time.
    first_clocks: Vec<(Epoch, Record, u64)>,
    /// How much faster the machine counts the time, in milliseconds an hour.
    drift: i64,
    /// How long its bytes take to the manager.
    late: i64,
}

impl Play {
    fn new(ahead: i64) -> Play {
        let mut play = Play {
            state: AgentState::default(),
            now: 0,
            booted: 0,
            ahead,
            boot: 0,
            epoch: 0,
            seq: 0,
            manager_ahead: 0,
            connected: false,
            waiting: Vec::new(),
            stored: Vec::new(),
            recorded: None,
            first_clocks: Vec::new(),
            drift: 0,
            late: 0,
        };
        play.boots(ahead);
        play
    }

    fn wall(&self) -> Wall {
        Wall(START).offset_by(self.now + self.ahead + self.drifted())
    }

    fn drifted(&self) -> i64 {
        (self.now - self.booted) * self.drift / HOUR
    }

    fn manager_now(&self) -> Wall {
        Wall(START).offset_by(self.now + self.manager_ahead)
    }

    /// The manager starts again, with a clock that is off by so much.
    fn manager_starts(&mut self, ahead: i64) {
        (self.manager_ahead, self.state.has_compared) = (ahead, false);
        self.connects();
    }

    /// The running manager's clock is set.
    fn manager_sets(&mut self, ahead: i64) {
        let step = ClockStep { since: Wall(0), by_ms: ahead - self.manager_ahead };
        let now = self.manager_now().offset_by(step.by_ms);
        self.state.follow_clock_step(step, ClockAge::Recent, now);
        self.manager_ahead = ahead;
    }

    fn up(&self) -> HostUptime {
        HostUptime {
            boot: format!("boot-{}", self.boot),
            up_ms: (self.now - self.booted + self.drifted()) as u64,
        }
    }

    /// The machine starts again, with a clock that is off by so much.
    fn boots(&mut self, ahead: i64) {
        (self.booted, self.ahead) = (self.now, ahead);
        self.boot += 1;
        self.restarts();
    }

    /// After a boot without a clock comes one whose records are lost. An hour later, the machine starts
    /// again.
    fn loses_a_boot(&mut self) {
        self.connects();
        self.runs(HOUR);
        self.boots(DAYS_1970);
        self.runs(400 * S);
        self.boots(0);
        self.waiting.retain(|(epoch, ..)| epoch.0 < self.epoch);
        self.connects();
        self.now += HOUR;
        self.boots(0);
    }

    /// Takes a snapshot of the machine and its memory, runs `undone`, and restores the snapshot.
    /// The clock and the uptime continue from the snapshot. Returns the last common record.
    fn restores_after(&mut self, undone: fn(&mut Play)) -> u64 {
        let seq = self.seq;
        let ahead = self.ahead;
        let taken = self.now;
        undone(self);
        self.seq = seq;
        self.ahead = ahead - (self.now - taken);
        self.booted += self.now - taken;
        self.recorded = Some(self.ahead);
        self.connected = false;
        seq
    }

    /// Connects after a restore. The records after `after` are sent under a new epoch.
    fn forks(&mut self, after: u64) {
        let waiting = std::mem::take(&mut self.waiting);
        self.connects();
        let fork = Fork { epoch: Epoch(self.epoch + 1), of: Epoch(self.epoch), after };
        self.epoch += 1;
        self.beat(false);
        self.state.record_fork(&fork);
        self.waiting =
            waiting.into_iter().map(|(_, record, at)| (fork.epoch, record, at)).collect();
        self.recorded = None;
        self.clock();
    }

    /// The agent starts again.
    fn restarts(&mut self) {
        (self.epoch, self.seq, self.recorded, self.connected) = (self.epoch + 1, 0, None, false);
        self.now += 100;
        self.record(Body::Start { version: "1".into() });
        self.clock();
        self.first_clocks.extend(self.waiting.last().cloned());
    }

    fn record(&mut self, body: Body) {
        self.seq += 1;
        let record = Record { seq: self.seq, at: self.wall(), body };
        self.waiting.push((Epoch(self.epoch), record, START + self.now as u64));
        self.deliver();
    }

    fn clock(&mut self) {
        if self.recorded.is_none_or(|before| (self.ahead - before).abs() > 500) {
            self.recorded = Some(self.ahead);
            let HostUptime { boot, up_ms } = self.up();
            self.record(Body::Clock { boot, up_ms, detail: ClockDetail::Set });
        }
    }

    /// The agent probes every ten seconds, and sends a beat at the same time.
    fn runs(&mut self, ms: i64) {
        for _ in 0..ms / (10 * S) {
            self.now += 10 * S;
            self.beat(false);
            self.clock();
            self.record(result("web", self.wall(), true));
        }
    }

    fn beat(&mut self, first: bool) {
        let current = EpochRange { epoch: Epoch(self.epoch), first: 1, last: self.seq };
        if self.connected {
            let (at, now) = (self.wall(), self.manager_now().offset_by(self.late));
            self.state.compare_clocks((at, &self.up()), now, &current, first);
        }
    }

    fn connects(&mut self) {
        self.connected = true;
        let asked = self.manager_now();
        self.state.record_hello(ID, self.wall(), [asked, asked.offset_by(self.late)]);
        let held = |epoch| EpochRange { epoch: Epoch(epoch), first: 1, last: 9 };
        self.state.announced_epochs = (1..=self.epoch).map(held).collect();
        self.beat(true);
        self.deliver();
    }

    fn deliver(&mut self) {
        if self.connected {
            for (epoch, record, at) in self.waiting.drain(..) {
                self.state.record_clock_evidence(epoch, &record);
                self.stored.push((epoch, record.seq, record.at, at));
            }
        }
    }

    /// How far the times that follow from what is known are off, at worst, and how many of them are
    /// estimates.
    fn worst(&self) -> (i64, usize) {
        let clocks = Clocks::new(&self.state, ID);
        let off = self.stored.iter().map(|(epoch, seq, at, truth)| {
            clocks.manager_time(*epoch, *seq, *at).0 as i64 - *truth as i64
        });
        let worst = off.max_by_key(|ms| ms.abs()).unwrap();
        let is_estimate =
            |(epoch, seq, ..): &&(Epoch, u64, Wall, u64)| clocks.is_estimate(*epoch, *seq);
        (worst, self.stored.iter().filter(is_estimate).count())
    }
}

/// What happens to a machine, the largest error of its records' times in seconds, and how many of
/// them are estimates.
type Case = (&'static str, i64, fn(&mut Play), i64, usize);

const DAYS_1970: i64 = -(START as i64);

const CASES: &[Case] = &[
    (
        "its clock is right",
        0,
        |play| {
            play.connects();
            play.runs(HOUR);
        },
        0,
        0,
    ),
    (
        "its clock is wrong, also after restarts",
        HOUR,
        |play| {
            play.connects();
            play.runs(HOUR);
            for _ in 0..300 {
                play.restarts();
                play.runs(20 * S);
                play.connects();
                play.runs(20 * S);
            }
        },
        2,
        0,
    ),
    (
        "the network sets the clock soon after the start",
        25 * S,
        |play| {
            play.connects();
            play.runs(60 * S);
            play.ahead = 0;
            play.runs(HOUR);
        },
        2,
        0,
    ),
    (
        "a clock that was never set is set just before a beat",
        -6 * HOUR,
        |play| {
            play.connects();
            play.runs(10 * S);
            play.ahead = 0;
            play.runs(HOUR);
        },
        2,
        0,
    ),
    (
        "it was set before the first connection",
        DAYS_1970,
        |play| {
            play.runs(HOUR);
            play.ahead = 0;
            play.runs(HOUR);
            play.ahead = 300 * S;
            play.runs(HOUR);
            play.connects();
            play.runs(HOUR);
        },
        2,
        0,
    ),
    (
        "it is corrected every minute for a week",
        0,
        |play| {
            play.connects();
            for minute in 0..10_080 {
                play.ahead = if minute % 2 == 0 { 700 } else { 0 };
                play.runs(60 * S);
            }
        },
        1,
        0,
    ),
    (
        "it is set forward by 600 ms every minute, and is wrong in the end",
        0,
        |play| {
            play.connects();
            for _ in 0..600 {
                play.ahead += 600;
                play.runs(60 * S);
            }
        },
        4,
        0,
    ),
    (
        "a whole boot without a clock or a connection",
        0,
        |play| {
            play.connects();
            play.runs(HOUR);
            play.boots(DAYS_1970);
            play.runs(400 * S);
            play.boots(0);
            play.connects();
            play.runs(HOUR);
        },
        1,
        42,
    ),
    (
        "the same, and an earlier boot's record comes again",
        0,
        |play| {
            play.connects();
            play.runs(HOUR);
            for _ in 0..2 {
                play.restarts();
                play.runs(HOUR);
                play.connects();
            }
            play.boots(DAYS_1970);
            play.runs(400 * S);
            play.waiting.push(play.first_clocks[1].clone());
            play.boots(0);
            play.connects();
            play.runs(HOUR);
        },
        1,
        42,
    ),
    (
        "the same, and the next boot's records are lost",
        0,
        |play| {
            play.loses_a_boot();
            play.connects();
            play.runs(HOUR);
        },
        1,
        42,
    ),
    (
        "the same, and the next boot's records are lost; the manager starts again",
        0,
        |play| {
            play.loses_a_boot();
            play.manager_starts(0);
            play.runs(HOUR);
        },
        1,
        42,
    ),
    (
        "two such boots, the first ones of all",
        DAYS_1970,
        |play| {
            play.runs(100 * S);
            play.boots(DAYS_1970);
            play.runs(100 * S);
            play.boots(DAYS_1970);
            play.runs(100 * S);
            play.ahead = 0;
            play.connects();
            play.runs(HOUR);
        },
        1,
        24,
    ),
    (
        "a boot without a connection, with a right clock",
        0,
        |play| {
            play.connects();
            play.runs(HOUR);
            play.boots(0);
            play.runs(HOUR);
            play.now += 5 * HOUR;
            play.boots(0);
            play.connects();
            play.runs(HOUR);
        },
        0,
        0,
    ),
    (
        "the manager's clock was two hours back for a while",
        0,
        |play| {
            play.connects();
            play.runs(HOUR);
            play.manager_starts(-2 * HOUR);
            play.runs(HOUR);
            play.manager_starts(0);
            play.runs(HOUR);
        },
        2,
        0,
    ),
    (
        "the same without a new session",
        0,
        |play| {
            play.connects();
            play.runs(HOUR);
            for ahead in [-2 * HOUR, 0] {
                play.manager_sets(ahead);
                play.runs(HOUR);
            }
        },
        2,
        0,
    ),
    (
        "the manager starts with a wrong clock, which is set soon",
        0,
        |play| {
            play.connects();
            play.runs(HOUR);
            for ahead in [HOUR, -HOUR, 20 * S, 40 * S] {
                play.connected = false;
                play.runs(HOUR);
                play.manager_starts(ahead);
                play.runs(300 * S);
                play.manager_sets(0);
                play.runs(HOUR);
            }
        },
        2,
        0,
    ),
    (
        "the same on the host of its agent",
        0,
        |play| {
            play.connects();
            for _ in 0..3 {
                play.runs(HOUR);
                play.boots(HOUR);
                play.manager_starts(HOUR);
                play.runs(20 * S);
                play.ahead = 0;
                play.runs(300 * S);
                play.manager_sets(0);
            }
            play.runs(HOUR);
        },
        2,
        0,
    ),
    (
        "the same after a boot without a connection",
        0,
        |play| {
            play.connects();
            play.runs(HOUR);
            play.boots(0);
            play.runs(HOUR);
            play.boots(0);
            play.manager_starts(HOUR);
            play.runs(300 * S);
            play.manager_sets(0);
            play.runs(HOUR);
        },
        2,
        0,
    ),
    (
        "the manager has no clock, and is killed as soon as that is set",
        0,
        |play| {
            play.manager_starts(DAYS_1970);
            play.runs(HOUR);
            play.boots(0);
            play.connects();
            play.runs(HOUR);
            play.manager_starts(0);
            play.runs(HOUR);
        },
        2,
        0,
    ),
    (
        "its link is slow for an hour",
        0,
        |play| {
            play.connects();
            for late in [5 * S, 12 * S, 0] {
                play.late = late;
                play.runs(1200 * S);
                play.connects();
                play.runs(600 * S);
            }
        },
        2,
        0,
    ),
    (
        "its host stands still for 20 s, and then its clock is set",
        0,
        |play| {
            play.connects();
            play.runs(HOUR);
            (play.now, play.booted) = (play.now + 20 * S, play.booted + 20 * S);
            play.runs(HOUR);
        },
        2,
        0,
    ),
    (
        "the manager's clock is corrected every minute",
        0,
        |play| {
            play.connects();
            for minute in 0..600 {
                let ahead = if minute % 2 == 0 { 700 } else { 0 };
                play.manager_sets(ahead);
                play.runs(60 * S);
            }
        },
        1,
        0,
    ),
    (
        "it drifts by a second in an hour, and nobody sets it",
        0,
        |play| {
            play.drift = S;
            play.connects();
            play.runs(24 * 10 * HOUR);
        },
        3,
        0,
    ),
    (
        "it drifts back",
        0,
        |play| {
            play.drift = -S;
            play.connects();
            play.runs(24 * 10 * HOUR);
        },
        3,
        0,
    ),
];

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn records_get_their_true_times() {
    let mut wrong = Vec::new();
    for (what, ahead, happens, most_s, estimates) in CASES {
        let mut play = Play::new(*ahead);
        happens(&mut play);
        let (worst, estimated) = play.worst();
        let kept = play.state.clock_sets.len();
        if worst.abs() > most_s * S || estimated != *estimates || kept > 310 {
            wrong.push(format!("{what}: {worst} ms, {estimated} estimates, {kept} entries"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn an_offset_that_awaits_its_clock_record_follows_only_the_clock_that_measured_it() {
    for reboots in [false, true] {
        let mut play = Play::new(0);
        play.runs(60 * S);
        // The manager stops after the first keepalive, before any record has arrived.
        let waiting = std::mem::take(&mut play.waiting);
        play.connects();
        play.connected = false;
        play.waiting = waiting;
        if reboots {
            play.boots(0);
        }
        play.manager_starts(HOUR);
        play.manager_sets(0);
        assert_eq!(play.worst(), (0, 0), "reboots: {reboots}");
    }
}

#[test]
fn a_stored_clock_step_still_counts_if_a_fork_repeats_it() {
    let mut play = Play::new(0);
    play.connects();
    play.runs(HOUR);
    play.ahead = HOUR;
    play.runs(HOUR);
    let set = play.state.clock_sets.last().unwrap().clone();
    let (up_ms, _) = set.up_ms.unwrap();
    let body = Body::Clock { boot: set.boot, up_ms, detail: ClockDetail::Set };
    let step = Record { seq: set.seq, at: Wall(up_ms).offset_by(set.base_ms), body };
    play.state.mark_stored(set.epoch, std::slice::from_ref(&step));
    play.state.record_clock_evidence(Epoch(99), &step);
    assert!(play.worst().0.abs() <= 2 * S);
}

#[test]
fn records_get_their_true_times_after_a_snapshot_is_restored() {
    fn runs(play: &mut Play) {
        play.runs(HOUR);
    }
    fn sets_clock(play: &mut Play) {
        play.runs(60 * S);
        play.ahead += 2 * HOUR;
        play.runs(HOUR);
    }

    let mut wrong = Vec::new();
    for (name, undone) in [("runs", runs as fn(&mut Play)), ("sets clock", sets_clock)] {
        for is_corrected in [false, true] {
            for has_disk_failed in [false, true] {
                let mut play = Play::new(0);
                play.connects();
                play.runs(HOUR);
                let after = play.restores_after(undone);
                play.runs(300 * S);
                if is_corrected {
                    play.ahead = 0;
                }
                play.runs(300 * S);
                if has_disk_failed {
                    // The manager sees the records under the old epoch, but doesn't store them.
                    for (epoch, record, _) in &play.waiting {
                        play.state.record_clock_evidence(*epoch, record);
                    }
                }
                play.forks(after);
                play.runs(HOUR);

                let (error_ms, _) = play.worst();
                if error_ms.abs() > 2 * S {
                    wrong.push(format!("{name}, {is_corrected}, {has_disk_failed}: {error_ms} ms"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_path_record_reveals_a_step_whose_clock_record_is_lost() {
    for step in [HOUR, -HOUR, 0] {
        let mut play = Play::new(0);
        play.connects();
        play.runs(60 * S);
        play.connected = false;
        play.ahead += step;
        play.runs(60 * S);
        play.waiting.clear();
        let HostUptime { boot, up_ms } = play.up();
        play.record(Body::Clock { boot, up_ms, detail: ClockDetail::Path(Default::default()) });
        let (epoch, path, _) = play.waiting[0].clone();
        play.runs(60 * S);
        play.connects();
        play.runs(60 * S);
        assert_eq!(play.worst(), (0, 0), "{step}");
        assert_eq!(play.state.clock_sets.len(), if step == 0 { 1 } else { 2 });
        assert_eq!(play.state.record_clock_evidence(epoch, &path), step != 0);
    }
}

#[test]
fn what_an_earlier_version_worked_out_stays() {
    // A host without a clock, then one with a good one that is an hour ahead by now.
    let set = |epoch, boot: &str, base_ms, ahead_ms, is_estimate| ClockSetting {
        epoch: Epoch(epoch),
        seq: 0,
        boot: boot.into(),
        base_ms,
        up_ms: Some((0, 60_000)),
        ahead_ms: Some(ahead_ms),
        is_estimate,
        is_settled: Some(true),
        is_stored: false,
    };
    let now = 1_800_000_000_000;
    let state = AgentState {
        id: Some(Id(7)),
        clock_offset_ms: Some(3_600_000),
        clock_sets: vec![set(2, "a", 0, 60_000 - now, Some(true)), set(3, "b", now, 0, None)],
        otherwise_ms: Some(0),
        ..AgentState::default()
    };
    let clocks = Clocks::new(&state, Id(7));
    let estimates = [1, 2, 3].map(|epoch| clocks.is_estimate(Epoch(epoch), 5));
    assert_eq!(estimates, [false, true, false]);
    let time = |epoch, at: i64| clocks.manager_time(Epoch(epoch), 5, Wall(at as u64)).0 as i64;
    assert_eq!([time(1, now - 9), time(2, 60_000), time(3, now)], [now - 9, now, now]);
}

#[test]
fn a_step_does_not_move_earlier_results_if_the_first_clock_record_is_lost() {
    let mut play = Play::new(0);
    play.runs(60 * S);
    play.waiting.retain(|(_, record, _)| {
        !matches!(record.body, Body::Clock { detail: ClockDetail::Set, .. })
    });
    play.connects();
    play.runs(60 * S);
    play.ahead += HOUR;
    play.runs(60 * S);
    assert_eq!(play.worst(), (0, 0));
}

#[test]
fn a_forks_offset_follows_only_the_clock_that_measured_it() {
    for reboots in [false, true] {
        let mut play = Play::new(0);
        play.connects();
        play.runs(60 * S);
        play.connected = false;
        let fork = Fork { epoch: Epoch(2), of: Epoch(1), after: play.seq };
        play.epoch += 1;
        play.runs(60 * S);
        if reboots {
            play.boots(0);
        } else {
            play.restarts();
        }
        play.manager_starts(HOUR);
        play.state.record_fork(&fork);
        play.manager_sets(0);
        assert_eq!(play.worst(), (0, 0), "reboots: {reboots}");
    }
}

#[test]
fn only_the_offsets_from_before_a_restart_become_final() {
    let mut play = Play::new(0);
    play.connects();
    // The last measurement and the next one disagree, but both are close to the stored offset.
    play.manager_ahead = -1_500;
    play.runs(60 * S);
    play.manager_starts(1_500);
    play.runs(60 * S);
    play.manager_sets(HOUR);

    let clocks = Clocks::new(&play.state, ID);
    let moved = [play.stored[3], play.stored[play.stored.len() - 1]]
        .map(|(epoch, seq, at, _)| clocks.manager_time(epoch, seq, at).since(at).as_secs());
    assert_eq!(moved, [0, 3_600]);
}

impl Play {
    /// Returns by how many hours each stored result is off, without repetitions.
    fn errors_h(&self) -> Vec<i64> {
        let clocks = Clocks::new(&self.state, ID);
        let results = self.stored.iter().map(|(epoch, seq, at, truth)| {
            let error_ms = clocks.manager_time(*epoch, *seq, *at).0 as i64 - *truth as i64;
            (error_ms as f64 / HOUR as f64).round() as i64
        });
        let mut errors = Vec::from_iter(results);
        errors.dedup();
        errors
    }

    /// The running manager's clock, which has this `age`, is corrected.
    fn manager_corrects(&mut self, age: ClockAge) {
        let step = ClockStep { since: Wall(0), by_ms: -self.manager_ahead };
        self.manager_ahead = 0;
        self.state.follow_clock_step(step, age, self.manager_now());
        self.state.apply_latest_offset(Epoch(self.epoch), self.seq + 1);
        self.record(result("web", self.wall(), true));
    }

    /// The manager's machine is paused for eight hours, and then the host's clock is set.
    fn manager_pauses(&mut self, is_on_same_host: bool) {
        self.now += 8 * HOUR;
        self.manager_ahead -= 8 * HOUR;
        if is_on_same_host {
            self.booted += 8 * HOUR;
            self.recorded = None;
            self.clock();
        } else {
            self.connects();
        }
    }
}

#[test]
fn a_pause_of_the_managers_machine_moves_nothing_if_its_clock_has_run_for_a_day() {
    for is_on_same_host in [true, false] {
        for restart in ["never", "before the pause", "instead of the step"] {
            let mut play = Play::new(0);
            play.connects();
            play.runs(25 * HOUR);
            play.restarts();
            play.connects();
            play.state.record_disconnect(play.manager_now(), play.manager_now(), "");
            play.state.record_reconnect(play.manager_now());
            let away = play.state.away.clone();
            if restart == "before the pause" {
                play.manager_starts(0);
            }
            play.runs(HOUR);
            play.manager_pauses(is_on_same_host);
            play.runs(300 * S);
            match restart {
                "never" => play.manager_corrects(ClockAge::Trusted),
                "before the pause" => play.manager_corrects(ClockAge::Recent),
                _ => play.manager_starts(0),
            }
            play.runs(60 * S);
            assert_eq!(play.errors_h(), [0], "restart {restart}, same host: {is_on_same_host}");
            assert_eq!(play.state.away, away);
        }
    }
}

#[test]
fn a_wrong_clock_is_corrected_within_a_day_or_if_it_was_unset() {
    for (ahead_h, hours, age, expected) in [
        (-5, 23, ClockAge::Recent, &[0][..]),
        (5, 23, ClockAge::Recent, &[0]),
        (-5, 25, ClockAge::Trusted, &[-5, 0]),
        (5, 25, ClockAge::Trusted, &[5, 0]),
        (-5, 25, ClockAge::Unset, &[0]),
    ] {
        for agent_ahead in [0, ahead_h * HOUR] {
            let mut play = Play::new(agent_ahead);
            play.manager_starts(ahead_h * HOUR);
            play.runs(hours * HOUR);
            play.manager_corrects(age);
            assert_eq!(play.errors_h(), expected, "{ahead_h} h for {hours} h, {agent_ahead}");
        }
    }
}

#[test]
fn a_restart_corrects_old_results_only_if_the_clock_was_before_2025() {
    for (ahead, expected) in [(-5 * HOUR, &[-5, 0][..]), (DAYS_1970, &[0])] {
        let mut play = Play::new(0);
        play.manager_starts(ahead);
        play.runs(25 * HOUR);
        play.manager_starts(0);
        play.runs(60 * S);
        assert_eq!(play.errors_h(), expected);
    }
}

#[test]
fn an_old_backlog_that_a_wrong_clock_has_just_dated_moves_only_to_its_own_times() {
    for (agent_ahead, expected) in [(0, &[0][..]), (HOUR, &[-5, 0])] {
        let mut play = Play::new(agent_ahead);
        play.runs(25 * HOUR);
        play.manager_starts(-5 * HOUR);
        play.runs(300 * S);
        play.manager_corrects(ClockAge::Recent);
        assert_eq!(play.errors_h(), expected);
    }
}

#[test]
fn a_run_without_a_clock_record_keeps_its_offset_when_the_agent_restarts() {
    let mut play = Play::new(HOUR);
    play.waiting.clear();
    play.connects();
    play.runs(60 * S);
    play.ahead = -HOUR;
    play.restarts();
    play.connects();
    play.runs(60 * S);
    assert_eq!(play.worst(), (0, 0));
}

#[test]
fn a_run_that_arrives_late_stays_with_its_boot() {
    // The agent no longer lists runs 1 and 2. A snapshot can bring back a boot as the current one.
    for (listed, expected) in [([9, 3], [1, 9, 2, 3]), ([3, 9], [1, 2, 3, 9])] {
        let range =
            |run| crate::link::protocol::EpochRange { epoch: Epoch(run), first: 1, last: 2 };
        let mut state =
            AgentState { announced_epochs: listed.map(range).into(), ..AgentState::default() };
        for (run, boot) in [(1, "a"), (2, "b"), (3, "c"), (9, "a")] {
            let body = Body::Clock { boot: boot.into(), up_ms: run, detail: ClockDetail::Set };
            state.record_clock_evidence(Epoch(run), &Record { seq: 2, at: Wall(START), body });
        }
        assert_eq!(state.clock_sets.iter().map(|set| set.epoch.0).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_path_record_stands_in_for_a_lost_clock_record() {
    let mut play = Play::new(HOUR);
    play.waiting.clear();
    play.runs(60 * S);
    let HostUptime { boot, up_ms } = play.up();
    play.record(Body::Clock { boot, up_ms, detail: ClockDetail::Path(Default::default()) });
    play.ahead = 0;
    play.runs(60 * S);
    play.connects();
    assert_eq!(play.worst(), (0, 0));
}

#[test]
fn a_later_step_does_not_move_a_boot_without_a_connection() {
    for ahead in [0, 9 * HOUR, DAYS_1970] {
        let mut play = Play::new(ahead);
        play.runs(60 * S);
        let estimates = if ahead == 0 { 0 } else { play.waiting.len() };
        play.now += HOUR;
        play.boots(ahead);
        play.connects();
        play.ahead += 2 * HOUR;
        play.runs(60 * S);
        assert_eq!(play.worst(), (0, estimates), "ahead: {ahead}");
    }
}

#[test]
fn a_correct_clock_is_trusted_even_if_the_next_boot_has_a_wrong_one() {
    for ahead in [HOUR, -HOUR, DAYS_1970] {
        let mut play = Play::new(0);
        play.runs(60 * S);
        play.now += 5 * HOUR;
        play.boots(ahead);
        play.connects();
        assert_eq!(play.worst(), (0, 0), "ahead: {ahead}");
    }
}

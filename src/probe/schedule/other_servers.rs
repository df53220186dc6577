//! Decides when to run a check at the other addresses of its name, and at which.
//!
//! Probes stay at one address, because taking turns would hide its outages. An extra *try* at another has no
//! result of its own. A wrong answer is recorded with the next probe, and only if that succeeds, so it is
//! never part of an outage.

use std::net::IpAddr;
use std::time::Duration;

use super::{Job, Schedule, rate_limit};
use crate::model::{Failure, Mono, Sample, ServerFailure};

/// The number of successful probes before a try: normally, after a wrong answer, and after a probe was
/// rate-limited, because the servers may share a quota.
const SPACING: u32 = 12;
const SPACING_WHILE_WRONG: u32 = 4;
const SPACING_AFTER_LIMIT: u32 = 240;
/// From this interval on, the addresses are tried without spacing after the start or a wrong answer, until each
/// has had its turn. A warning would otherwise end before its server was found again.
const LONG_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub struct OtherServers {
    /// The number of successful probes until the next try.
    countdown: u32,
    /// The address of the latest try, and the number of consecutive wrong answers from it.
    ip: Option<IpAddr>,
    wrong: u64,
    /// The number of tries since the latest wrong answer.
    tries: usize,
    unrecorded: Option<Box<ServerFailure>>,
}

impl OtherServers {
    /// Counts a probe's result, and adds any new wrong answer to it. Returns whether a try is due.
    pub fn follow(&mut self, sample: &mut Sample) -> bool {
        let failure = self.unrecorded.take();
        if sample.ok() {
            sample.other_server = failure;
            self.countdown = self.countdown.saturating_sub(1);
        } else if sample.is_rate_limited() {
            self.countdown = SPACING_AFTER_LIMIT;
        }
        sample.ok() && self.countdown == 0
    }

    /// Begins a try, and returns its address unless there are no `candidates`.
    pub fn begin(&mut self, candidates: &[IpAddr], interval: Duration) -> Option<IpAddr> {
        self.tries += 1;
        let is_searching = self.tries <= candidates.len() && interval >= LONG_INTERVAL;
        self.countdown = if is_searching { 1 } else { SPACING };
        if self.wrong == 0 || self.ip.is_none_or(|ip| !candidates.contains(&ip)) {
            // Name servers rotate their answers, so the turns follow the numeric order.
            let next = candidates.iter().filter(|ip| Some(**ip) > self.ip).min();
            self.ip = next.or(candidates.iter().min()).copied();
            self.wrong = 0;
        }
        self.ip
    }

    /// Ends the try, with its `failure` if that counts as a wrong answer.
    pub fn finish(&mut self, failure: Option<Failure>) {
        let Some(Failure { why, text }) = failure else {
            self.wrong = 0;
            return;
        };
        self.wrong += 1;
        self.tries = 0;
        self.countdown = SPACING_WHILE_WRONG;
        self.unrecorded = Some(Box::new(ServerFailure { count: self.wrong, why, text }));
    }
}

impl Schedule {
    /// Returns the state of the tries for the job's target, unless that was removed or changed.
    pub fn other_servers(&mut self, job: &Job) -> Option<&mut OtherServers> {
        let slot = self.slots[job.slot].as_mut().filter(|slot| slot.phase == job.phase)?;
        Some(slot.other_servers.get_or_insert_default())
    }

    /// Returns whether a try is safe even if its address shares the rate limit of the job's port. It isn't
    /// charged to the port's budget, because that would delay rechecks.
    pub fn has_room_for_try(&self, job: &Job, now: Mono) -> bool {
        let port = self.slots[job.slot].as_ref().and_then(|slot| slot.port);
        // The budget overestimates rare probes, so that a few pages of one site would use it up.
        job.target.interval > rate_limit::BACKOFF
            || port.is_none_or(|port| self.ports.budget(port, now) > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::record::SkipReason;
    use crate::model::{FailureKind, ProbeSettings, Target, Wall};

    fn mismatch(text: &str) -> Failure {
        Failure { why: FailureKind::Mismatch, text: text.to_string() }
    }

    /// Plays probes: `+` succeeds, `x` fails and `l` is rate-limited. `is_wrong` gets the number of a probe
    /// and the last byte of an address. Returns the tries as `PROBE>ADDRESS`, and the records as `PROBE#COUNT`.
    fn play(
        servers: u8,
        interval_s: u64,
        probes: &str,
        is_wrong: impl Fn(usize, u8) -> bool,
    ) -> String {
        let mut state = OtherServers::default();
        let mut candidates = Vec::from_iter((2..=servers).map(|it| IpAddr::from([10, 0, 0, it])));
        let mut events = Vec::new();
        for (number, letter) in probes.chars().enumerate() {
            let mut sample = Sample::new("web".parse().unwrap(), Wall(0));
            sample.failure = match letter {
                '+' => None,
                'l' => Some(mismatch("429 Too Many Requests")),
                _ => Some(mismatch("500 Oops")),
            };
            let is_due = state.follow(&mut sample);
            events.extend(sample.other_server.map(|it| format!("{number}#{}", it.count)));
            if !is_due {
                continue;
            }
            candidates.reverse();
            if let Some(IpAddr::V4(ip)) = state.begin(&candidates, Duration::from_secs(interval_s))
            {
                let server = ip.octets()[3];
                events.push(format!("{number}>{server}"));
                state.finish(is_wrong(number, server).then(|| mismatch("500 Oops")));
            }
        }
        events.join(" ")
    }

    #[test]
    fn the_other_addresses_take_turns_after_every_twelfth_success() {
        let successes = "+".repeat(40);
        for (servers, interval_s, expected) in [
            (1, 10, ""),
            (1, 300, ""),
            (2, 10, "0>2 12>2 24>2 36>2"),
            (4, 10, "0>2 12>3 24>4 36>2"),
            (4, 60, "0>2 1>3 2>4 3>2 15>3 27>4 39>2"),
            (2, 300, "0>2 1>2 13>2 25>2 37>2"),
        ] {
            assert_eq!(play(servers, interval_s, &successes, |_, _| false), expected);
        }
    }

    #[test]
    fn a_wrong_address_is_tried_after_every_fourth_success_until_it_works() {
        let played = play(3, 10, &"+".repeat(37), |probe, server| server == 3 && probe < 22);
        assert_eq!(played, "0>2 12>3 13#1 16>3 17#2 20>3 21#3 24>3 36>2");
    }

    #[test]
    fn at_five_minutes_one_lost_connection_does_not_hide_a_broken_server_for_an_hour() {
        let played = play(2, 300, &"+".repeat(7), |probe, _| probe != 4);
        assert_eq!(played, "0>2 1#1 4>2 5>2 6#1");
    }

    #[test]
    fn failed_probes_neither_cause_a_try_nor_carry_its_answer() {
        assert_eq!(play(2, 10, "x+xxxxx+++++", |_, _| true), "1>2 10>2 11#2");
    }

    #[test]
    fn tries_stop_for_a_long_time_when_the_probes_are_rate_limited() {
        assert_eq!(play(2, 10, &format!("+l{}", "+".repeat(245)), |_, _| false), "0>2 241>2");
    }

    #[test]
    fn wrong_answers_from_changing_addresses_do_not_add_up() {
        let mut state = OtherServers::default();
        for last_byte in 2..9 {
            state.begin(&[[10, 0, 0, last_byte].into()], Duration::from_secs(10));
            state.finish(Some(mismatch("404 Not Found")));
            assert_eq!(state.unrecorded.take().unwrap().count, 1);
        }
    }

    #[test]
    fn a_try_is_never_the_sixth_connection_in_30_seconds() {
        for (interval_s, has_room) in [(7, false), (10, true), (300, true)] {
            let interval = Duration::from_secs(interval_s);
            let settings = ProbeSettings::every(interval, interval);
            let target = Target::new("a".parse().unwrap(), "a.test:22".parse().unwrap(), settings);
            let mut schedule = Schedule::default();
            schedule.replace(vec![target], false, Mono(0));
            let now = schedule.next_at().unwrap();
            let job = schedule.take_due(now, SkipReason::Stall).unwrap();
            assert_eq!(schedule.has_room_for_try(&job, now), has_room, "{interval_s}");
        }
    }
}

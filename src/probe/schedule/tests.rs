//! Table-driven tests of the probe grid, late starts, rechecks and changes to the target list.

use super::extra_probes::CROSS_CHECK_WITHIN;
use super::*;
use crate::model::{ProbeSettings, Recheck};

const MS: u64 = 1000;
const S: u64 = 1000 * MS;

impl Schedule {
    pub fn take_events(&mut self) -> Vec<Body> {
        std::iter::from_fn(|| self.next_event()).collect()
    }
}

pub(super) fn success_if(is_ok: bool) -> Outcome {
    if is_ok { Outcome::Success } else { Outcome::OtherFailure }
}

fn target(name: &str, interval_ms: u64) -> Target {
    let interval = Duration::from_millis(interval_ms);
    let (name, address) = (name.parse().unwrap(), "127.0.0.1:80".parse().unwrap());
    Target::new(name, address, ProbeSettings::every(interval, interval))
}

fn schedule(targets: Vec<Target>) -> Schedule {
    let mut schedule = Schedule::default();
    schedule.replace(targets, false, Mono(0));
    schedule.take_events();
    schedule
}

/// The same when each target was probed once, and is on its grid.
fn on_grid(targets: Vec<Target>) -> Schedule {
    let mut schedule = schedule(targets);
    for _ in 0..schedule.count() {
        let job = take(&mut schedule);
        schedule.finish(&job, Outcome::Success, job.due);
    }
    schedule
}

fn slot<'s>(schedule: &'s Schedule, name: &str) -> &'s Slot {
    schedule.slots.iter().flatten().find(|slot| slot.target.name.as_str() == name).unwrap()
}

/// Starts the next probe when it is due.
fn take(schedule: &mut Schedule) -> Job {
    let due = schedule.next_at().unwrap();
    schedule.take_due(due, SkipReason::Workers).unwrap()
}

/// How many ticks were skipped, and why.
fn skipped(schedule: &mut Schedule) -> Option<(u64, SkipReason)> {
    match &schedule.take_events()[..] {
        [] => None,
        [Body::Skip { count, why, .. }] => Some((*count, *why)),
        events => panic!("{events:?}"),
    }
}

#[test]
fn probes_stay_on_the_grid_however_long_they_take() {
    let mut schedule = on_grid(vec![target("web", 1000)]);
    let first = schedule.next_at().unwrap();
    for tick in 0..100 {
        let job = take(&mut schedule);
        assert_eq!(job.due.0, first.0 + tick * S);
        schedule.finish(&job, Outcome::Success, Mono(job.due.0 + (tick % 7) * 100 * MS + 3));
        assert_eq!(skipped(&mut schedule), None);
    }
}

#[test]
fn first_probes_come_early_and_many_are_spread() {
    for (count, from, until) in
        [(1, 0, 500), (20, 300, 500), (100, 2000, 2500), (9999, 9900, 10_000)]
    {
        let targets = (0..count).map(|n| target(&format!("target-{n}"), 600_000));
        let schedule = schedule(targets.collect());
        let last = schedule.due.iter().map(|Reverse((due, _))| due.0 / MS).max().unwrap();
        assert!((from..=until).contains(&last), "{count} {last}");
    }
    for name in ["a", "b", "c", "d", "e", "f", "g", "h"] {
        let mut schedule = schedule(vec![target(name, 600_000)]);
        let phase = slot(&schedule, name).phase;
        let first = take(&mut schedule);
        assert!(first.due.0 <= 500 * MS, "{name}");
        schedule.finish(&first, Outcome::Success, first.due);
        let second = take(&mut schedule);
        assert_eq!(second.due, phase, "{name}");
        schedule.finish(&second, Outcome::Success, second.due);
        assert_eq!(take(&mut schedule).due.0, phase.0 + 600 * S, "{name}");
    }
}

#[test]
fn phases_are_spread_evenly() {
    let targets = (0..1000).map(|n| target(&format!("target-{n}"), 1000));
    let schedule = on_grid(targets.collect());
    let mut buckets = [0; 10];
    schedule
        .due
        .iter()
        .for_each(|Reverse((due, _))| buckets[(due.0 / (100 * MS)) as usize % 10] += 1);
    assert!(buckets.iter().all(|n| (70..=130).contains(n)), "{buckets:?}");
}

#[test]
fn ticks_missed_during_a_long_probe_are_skipped_and_counted() {
    // How long the probe took in ms, ticks skipped, and intervals until the next probe.
    for (took, count, distance) in [
        (10, 0, 1),
        (1000, 0, 1),
        (1500, 0, 1),
        (1501, 1, 2),
        (2500, 1, 2),
        (2501, 2, 3),
        (9000, 8, 9),
    ] {
        let mut schedule = on_grid(vec![target("web", 1000)]);
        let job = take(&mut schedule);
        schedule.finish(&job, Outcome::Success, Mono(job.due.0 + took * MS));
        let expected = (count > 0).then_some((count, SkipReason::Busy));
        assert_eq!(skipped(&mut schedule), expected, "took {took} ms");
        assert_eq!(take(&mut schedule).due.0, job.due.0 + distance * S, "took {took} ms");
    }
}

#[test]
fn a_probe_that_is_too_late_waits_for_the_next_tick() {
    let mut schedule = on_grid(vec![target("web", 1000)]);
    let due = schedule.next_at().unwrap().0;
    assert_eq!(schedule.take_due(Mono(due - 1), SkipReason::Workers), None);
    assert_eq!(schedule.take_due(Mono(due + 3700 * MS), SkipReason::Stall), None);
    assert_eq!(skipped(&mut schedule), Some((4, SkipReason::Stall)));
    assert_eq!(schedule.next_at(), Some(Mono(due + 4 * S)));
    assert!(schedule.take_due(Mono(due + 4 * S + 400 * MS), SkipReason::Workers).is_some());
}

#[test]
fn unchanged_targets_keep_their_grid_and_changed_ones_restart() {
    let mut schedule = schedule(["a", "b", "c"].map(|name| target(name, 1000)).into());
    let due = slot(&schedule, "a").due;
    let mut list: Vec<Target> = ["a", "b", "d"].map(|name| target(name, 1000)).into();
    // Changed rechecks do not restart a target; changed retries do.
    list[0].recheck.times = 2;
    list[1].retries = 1;
    schedule.replace(list, false, Mono(5 * S));
    let events = schedule.take_events().into_iter().map(|event| match event {
        Body::Began { target, .. } => format!("+{target}"),
        Body::Ended { target, .. } => format!("-{target}"),
        event => panic!("{event:?}"),
    });
    assert_eq!(events.collect::<Vec<_>>(), ["-b", "-c", "+b", "+d"]);
    assert_eq!((slot(&schedule, "a").due, schedule.due.len()), (due, 3));
    assert_eq!(slot(&schedule, "a").target.recheck.times, 2);
}

#[test]
fn a_running_probe_counts_only_if_its_target_is_unchanged() {
    let mut schedule = schedule(vec![target("a", 1000)]);
    let job = take(&mut schedule);
    assert!(schedule.is_current(&job));
    let mut other = target("a", 1000);
    other.retries = 1;
    schedule.replace(vec![other], false, Mono(1));
    assert!(!schedule.is_current(&job));
    assert!(!schedule.is_current(&job) && take(&mut schedule).target != job.target);
    assert!(!schedule.is_current(&job));
    // The target was removed and added again: only its new probe counts.
    schedule.replace(Vec::new(), false, Mono(2));
    schedule.replace(vec![target("a", 1000)], false, Mono(3));
    let own = take(&mut schedule);
    assert!(!schedule.is_current(&job) && schedule.is_current(&own));
    schedule.replace(Vec::new(), false, Mono(4));
    assert!(!schedule.is_current(&job) && schedule.count() == 0);
    assert_eq!(schedule.next_at(), None);
}

/// Gives one target these results in turn. Returns when each probe was due, in seconds after the
/// first. The interval is 10 s, the timeout 3 s, and up to two rechecks follow after 2.5 s each.
fn probed_at(results: &[bool], took_ms: u64) -> Vec<f64> {
    let mut target = target("a", 10_000);
    target.timeout = Duration::from_secs(3);
    target.recheck = Recheck { after: Duration::from_millis(2_500), times: 2 };
    let mut schedule = on_grid(vec![target]);
    let start = schedule.next_at().unwrap();
    let probe = |answered: &bool| {
        let job = take(&mut schedule);
        schedule.finish(&job, success_if(*answered), job.due.after(Duration::from_millis(took_ms)));
        job.due.since(start).as_secs_f64()
    };
    results.iter().map(probe).collect()
}

#[test]
fn a_changed_result_is_rechecked_before_the_next_tick() {
    for (results, took_ms, expected) in [
        (vec![true, true, true], 10, vec![0.0, 10.0, 20.0]),
        // The target stays down: after two rechecks, probes follow the grid again.
        (vec![false, false, false, false, false], 10, vec![0.0, 2.5, 5.0, 10.0, 20.0]),
        (vec![false, false, false, false], 3000, vec![0.0, 3.0, 6.0, 10.0]),
        // One failure: the answer after it is a change too, and is rechecked. There is no second
        // recheck, as that probe could still be running at the next tick.
        (vec![false, true, true, true], 10, vec![0.0, 2.5, 5.0, 10.0]),
    ] {
        assert_eq!(probed_at(&results, took_ms), expected, "{results:?}");
    }
}

/// The expected time was calculated without this code: the first 64 bits of the SHA-256 of `web`,
/// as a fraction of a second.
#[test]
fn the_phase_of_a_name_never_changes() {
    let schedule = on_grid(vec![target("web", 1000)]);
    assert_eq!(schedule.next_at(), Some(Mono(294_408)));
}

#[test]
fn a_probe_that_the_host_cannot_make_counts_as_skipped() {
    let mut schedule = on_grid(vec![target("web", 1000)]);
    let job = take(&mut schedule);
    schedule.record_missed(&job, job.due);
    assert_eq!(skipped(&mut schedule), Some((1, SkipReason::Host)));
    assert_eq!(take(&mut schedule).due.0, job.due.0 + S);
}

/// Four hosts with two ports each, and this host. `0a` fails at second 100.
#[test]
fn when_nothing_answers_other_hosts_are_probed_soon() {
    let on = |host: &str, port: &str| {
        let mut target = target(&format!("{host}{port}"), 600_000);
        target.address = match host {
            "l" => "localhost:80".parse().unwrap(),
            _ => format!("10.0.0.{host}:80").parse().unwrap(),
        };
        target
    };
    let names = ["0", "1", "l", "2", "3"].map(|host| ["a", "b"].map(|port| on(host, port)));
    let mut schedule = on_grid(names.concat());
    let at = Mono(100 * S);
    // However many targets fail, there is a pause between two such probes.
    for (asked, expected) in [(1, &["1a", "1b", "2a"][..]), (2, &["1a", "1b", "2a"])] {
        for index in [2, 3, 6] {
            schedule.cross_check(index, at);
        }
        let mut soon: Vec<_> = schedule.slots.iter().flatten().collect();
        soon.retain(|slot| slot.due < Some(at.after(CROSS_CHECK_WITHIN)));
        let soon: Vec<_> = soon.iter().map(|slot| slot.target.name.as_str()).collect();
        assert_eq!(soon, expected, "{asked}");
    }
    let probed: Vec<_> = (0..3).map(|_| take(&mut schedule)).collect();
    let due: Vec<_> = probed.iter().map(|job| job.due.since(at).as_millis()).collect();
    assert_eq!(due, [0, 200, 400]);
    // Afterwards they are on their grid again, and probed once a tick.
    for job in &probed {
        schedule.finish(job, Outcome::Success, job.due);
    }
    let mut ticks = Vec::new();
    while ticks.len() < 20 {
        let due = schedule.next_at().unwrap();
        if let Some(job) = schedule.take_due(due, SkipReason::Workers) {
            schedule.finish(&job, Outcome::Success, job.due);
            ticks.push((due.0 / S, job.target.name.clone()));
        }
    }
    for (first, second) in ticks.iter().zip(&ticks[10..]) {
        assert_eq!((first.0 + 600, &first.1), (second.0, &second.1));
    }
}

/// Probes of targets on one port for some minutes. The host rejects whoever connects six times in 30 seconds, as
/// `ufw limit` does, and the service is away from second 60 on for so long. Returns the results of each
/// target, `+` or `x`, the most connections within 30 seconds, and which intervals were told meanwhile.
fn limited(targets: &[Target], away_s: u64, has_limit: bool) -> (Vec<String>, usize, Vec<u64>) {
    let mut schedule = schedule(targets.to_vec());
    let (mut connected, mut most) = (Vec::<Mono>::new(), 0);
    let mut out = vec![String::new(); targets.len()];
    while let Some(at) = schedule.next_at().filter(|at| at.0 < 600 * S) {
        let Some(job) = schedule.take_due(at, SkipReason::Workers) else { continue };
        let is_away = (60 * S..(60 + away_s) * S).contains(&at.0);
        let mut tries = 0;
        let accepted = loop {
            tries += 1;
            connected.push(at);
            let is_recent = |then: &&Mono| at.since(**then) <= Duration::from_secs(30);
            let recent = connected.iter().filter(is_recent).count();
            most = most.max(recent);
            let is_rejected = has_limit && recent > 5;
            connected.extend(is_rejected.then_some(at));
            let accepted = !(is_away || is_rejected);
            if accepted || tries > job.retries {
                break accepted;
            }
        };
        out[job.slot].push(if accepted { '+' } else { 'x' });
        let outcome = if accepted { ConnectOutcome::Accepted } else { ConnectOutcome::Refused };
        schedule.record_connect(&job, outcome, tries, at);
        schedule.finish(&job, success_if(accepted), at);
    }
    let told = schedule.take_events().into_iter().filter_map(|event| match event {
        Body::Began { interval, .. } => Some(interval.as_secs()),
        _ => None,
    });
    (out, most, told.collect())
}

#[test]
fn probes_do_not_lock_themselves_out_of_a_port_that_limits_connections() {
    let on_port = |name: &str, interval_s: u64| {
        let mut target = target(name, interval_s * 1000);
        target.address = "10.0.0.7:22".parse().unwrap();
        target.retries = 1;
        let after = Duration::from_secs(interval_s) / 4;
        target.recheck = Recheck { after, times: 2 };
        target
    };
    for interval_s in [8, 10, 30, 60] {
        let (rows, most, _) = limited(&[on_port("ssh", interval_s)], 8, true);
        assert!(most <= 5, "{interval_s}: {most}");
        assert!(rows[0].ends_with("++++++"), "{rows:?}");
    }
    // Regular probes alone reach the limit. No target fails often enough for an outage.
    for targets in [vec![on_port("ssh", 10), on_port("sftp", 10)], vec![on_port("ssh", 5)]] {
        let (rows, _, told) = limited(&targets, 0, true);
        for row in rows {
            assert!(row.matches('x').count() <= 6 && row.len() > 35, "{row}");
            assert!(row.ends_with("++++++++++"), "{row}");
        }
        // Managers know that fewer results are to come, and when that ends.
        let interval = targets[0].interval.as_secs();
        assert!(told.starts_with(&[31]) && told.contains(&interval), "{told:?}");
    }
    // Without a limit, probes keep their interval.
    let (rows, _, told) = limited(&[on_port("web", 1)], 8, false);
    assert!(rows[0].len() >= 599 && told.is_empty(), "{} {told:?}", rows[0].len());
}

#[test]
fn next_two_returns_the_two_earliest_due_times() {
    let targets = (0..50).map(|n| target(&format!("target-{n}"), 1000));
    let mut schedule = schedule(targets.collect());
    for _ in 0..200 {
        let mut due: Vec<Mono> =
            schedule.slots.iter().flatten().flat_map(|slot| slot.due).collect();
        due.sort();
        assert_eq!(schedule.next_two().collect::<Vec<_>>(), due[..2]);
        let job = take(&mut schedule);
        schedule.finish(&job, Outcome::Success, job.due);
    }
    assert_eq!(Schedule::default().next_two().count(), 0);
}

/// A target with the default retries and rechecks, on a port of another host.
fn remote_target(name: &str, interval_s: u64) -> Target {
    let mut target = target(name, interval_s * 1000);
    target.address = "10.0.0.7:22".parse().unwrap();
    target.timeout = target.interval.min(Duration::from_secs(3));
    target.retries = 1;
    target.recheck = Recheck { after: target.interval / 4, times: 2 };
    target
}

/// Probes a port for ten minutes, and returns the time and success of every probe. `accepts` decides
/// about each connection. Checks that no target is ever overdue by the interval that it announced.
fn probe_port(targets: &[Target], mut accepts: impl FnMut(Mono) -> bool) -> Vec<(Mono, bool)> {
    let mut schedule = schedule(targets.to_vec());
    let mut intervals: Vec<Duration> = targets.iter().map(|target| target.interval).collect();
    let mut last_probes = vec![Mono(0); targets.len()];
    let mut results = Vec::new();
    while let Some(at) = schedule.next_at().filter(|at| at.0 < 600 * S) {
        let Some(job) = schedule.take_due(at, SkipReason::Workers) else { continue };
        let gap = at.since(std::mem::replace(&mut last_probes[job.slot], at));
        assert!(gap < intervals[job.slot] * 3, "{} is stale at {at:?}", job.target.name);

        let accepted_try = (1..=job.retries + 1).find(|_| accepts(at));
        let is_ok = accepted_try.is_some();
        let outcome = if is_ok { ConnectOutcome::Accepted } else { ConnectOutcome::Refused };
        schedule.record_connect(&job, outcome, accepted_try.unwrap_or(job.retries + 1), at);
        schedule.finish(&job, success_if(is_ok), at);
        for event in schedule.take_events() {
            if let Body::Began { interval, .. } = event {
                intervals[job.slot] = interval;
            }
        }
        results.push((at, is_ok));
    }
    results
}

/// The rules of `ufw limit`, which count a rejected connection twice.
#[derive(Default)]
struct Firewall(Vec<Mono>);

impl Firewall {
    fn accepts(&mut self, now: Mono) -> bool {
        self.0.retain(|at| now.since(*at) <= Duration::from_secs(30));
        self.0.push(now);
        if self.0.len() < 6 {
            return true;
        }
        self.0.push(now);
        false
    }
}

#[test]
fn a_ban_that_somebody_else_caused_expires() {
    for intervals in [&[7][..], &[8], &[10], &[12], &[15], &[20], &[30], &[10, 60], &[20, 20]] {
        let named = intervals.iter().zip(["ssh", "sftp"]);
        let targets: Vec<_> =
            named.map(|(interval, name)| remote_target(name, *interval)).collect();
        for logins in 1..=8 {
            // Second 0 stands for an agent that starts during the ban.
            for second in [0].into_iter().chain(100..130) {
                let logins_at = Mono(second * S);
                let mut firewall = Firewall::default();
                let mut pending = logins;
                let results = probe_port(&targets, |now| {
                    while pending > 0 && now >= logins_at {
                        firewall.accepts(logins_at);
                        pending -= 1;
                    }
                    firewall.accepts(now)
                });
                let last_failure = results.iter().rfind(|(_, is_ok)| !is_ok);
                let lasted = last_failure.map_or(0, |(at, _)| at.since(logins_at).as_secs());
                assert!(lasted <= 75, "{intervals:?}, {logins} logins at {second}: {lasted} s");
            }
        }
    }
}

#[test]
fn a_fast_target_that_starts_during_a_ban_recovers() {
    let mut firewall = Firewall(vec![Mono(0); 6]);
    let results = probe_port(&[remote_target("ssh", 5)], |now| firewall.accepts(now));
    let mut late = results.iter().filter(|(at, _)| (200 * S..400 * S).contains(&at.0));
    assert!(late.all(|(_, is_ok)| *is_ok), "{results:?}");
}

#[test]
fn backoff_delays_neither_the_start_nor_the_end_of_an_outage_much() {
    for intervals in [&[10][..], &[10, 60], &[20, 20]] {
        let named = intervals.iter().zip(["ssh", "sftp"]);
        let targets: Vec<_> =
            named.map(|(interval, name)| remote_target(name, *interval)).collect();
        for end in 200..240 {
            let outage = Mono(100 * S)..Mono(end * S);
            let results = probe_port(&targets, |now| !outage.contains(&now));
            let failures: Vec<Mono> = results.iter().filter(|r| !r.1).map(|r| r.0).collect();
            assert!(failures[2].since(failures[0]).as_secs() <= 20, "{intervals:?}");
            let successes: Vec<Mono> =
                results.iter().map(|r| r.0).filter(|at| *at >= outage.end).collect();
            assert!(successes[0].since(outage.end) <= rate_limit::BACKOFF, "{intervals:?} {end}");
            // A second target's refusals count against the port too, and can delay the confirmation.
            let confirmed_within =
                if targets.len() == 1 { targets[0].interval } else { rate_limit::BACKOFF };
            assert!(successes[1].since(successes[0]) <= confirmed_within, "{intervals:?} {end}");
        }
    }
}

/// Probes a port until `until_s`, and returns the seconds at which an interval was announced.
fn announcements(schedule: &mut Schedule, outcome: ConnectOutcome, until_s: u64) -> Vec<u64> {
    let mut seconds = Vec::new();
    while let Some(at) = schedule.next_at().filter(|at| at.0 < until_s * S) {
        let Some(job) = schedule.take_due(at, SkipReason::Workers) else { continue };
        schedule.record_connect(&job, outcome, 1, at);
        schedule.finish(&job, success_if(outcome == ConnectOutcome::Accepted), at);
        let events = schedule.take_events().into_iter();
        seconds
            .extend(events.filter(|event| matches!(event, Body::Began { .. })).map(|_| at.0 / S));
    }
    seconds
}

#[test]
fn a_slowed_interval_is_repeated_every_half_hour_and_on_request() {
    let mut schedule = schedule(vec![remote_target("ssh", 10)]);
    let seconds = announcements(&mut schedule, ConnectOutcome::Refused, 6000);
    assert_eq!(seconds.len(), 4, "{seconds:?}");
    assert!(seconds.windows(2).all(|pair| pair[1] - pair[0] < 2400), "{seconds:?}");

    schedule.repeat_slowed_intervals();
    let seconds = announcements(&mut schedule, ConnectOutcome::Refused, 6600);
    assert!(matches!(seconds[..], [6000..6030]), "{seconds:?}");
}

#[test]
fn the_end_of_an_outage_ends_only_the_pacing_that_it_has_triggered() {
    use ConnectOutcome::{Accepted, Failed, Refused};
    for (what, during, since_s, afterwards, expected) in [
        ("a cut", Failed, 5, Accepted, 8..12),
        ("a limit that drops packets", Failed, 5, Failed, 1..2),
        ("a limit that refuses", Refused, 5, Accepted, 0..1),
        ("a later cut", Failed, 12, Accepted, 0..1),
    ] {
        let mut schedule = schedule(vec![remote_target("ssh", 1)]);
        for _ in 0..5 {
            let job = take(&mut schedule);
            schedule.record_connect(&job, Accepted, 1, job.due);
            schedule.finish(&job, Outcome::Success, job.due);
        }
        announcements(&mut schedule, during, 15);
        schedule.resume_after_outage(Mono(since_s * S), Mono(15 * S));

        let mut probes = 0;
        while let Some(at) = schedule.next_at().filter(|at| at.0 < 25 * S) {
            let Some(job) = schedule.take_due(at, SkipReason::Workers) else { continue };
            schedule.record_connect(&job, afterwards, 1, at);
            schedule.finish(&job, success_if(afterwards == Accepted), at);
            probes += 1;
        }
        assert!(expected.contains(&probes), "{what}: {probes}");
    }
}

#[test]
fn a_configured_interval_is_never_repeated() {
    let mut schedule = schedule(vec![remote_target("ssh", 10)]);
    schedule.repeat_slowed_intervals();
    assert_eq!(announcements(&mut schedule, ConnectOutcome::Accepted, 6000), [0; 0]);
}

#[test]
fn a_port_that_is_known_to_have_no_limit_gets_no_backoff() {
    let results = probe_port(&[remote_target("web", 1)], |now| now < Mono(60 * S));
    assert!(results.len() >= 599, "{}", results.len());
}

#[test]
fn a_probe_may_start_early_by_a_fraction_of_its_interval() {
    for (interval_ms, ahead_us) in [(100, 500), (1_000, 5_000), (10_000, 50_000), (60_000, 50_000)]
    {
        let schedule = on_grid(vec![target("web", interval_ms)]);
        let due = schedule.next_at().unwrap();
        assert_eq!(schedule.imminent_at(Mono(due.0 - ahead_us)), Some(due), "{interval_ms}");
        assert_eq!(schedule.imminent_at(Mono(due.0 - ahead_us - 1)), None, "{interval_ms}");
    }
}

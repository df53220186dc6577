//! Tests that a worker sleeping until a later probe is woken for an earlier one.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use super::super::simulated::sample;
use super::super::spool::{self, Spool};
use super::*;
use crate::model::{FailureKind, Id, ProbeSettings};
use crate::sys::clock::simulated;

/// Keeps the embedded agent of a test from probing the made-up addresses in the test's fleet. Such
/// a probe never has a result.
#[derive(Default)]
pub struct Confinement(AtomicBool);

impl Confinement {
    pub fn confine_to_loopback(&self) {
        self.0.store(true, Ordering::SeqCst);
    }

    pub fn forbids(&self, target: &Target) -> bool {
        self.0.load(Ordering::SeqCst)
            && !target.kind.is_heartbeat()
            && !target.address.is_loopback()
    }
}

impl Prober {
    /// When the next probe is due.
    pub fn next_at(&self) -> Option<Mono> {
        lock(&self.pool).schedule.next_at()
    }

    /// When the path monitor next has work to do.
    pub fn path_next_at(&self) -> Option<Mono> {
        lock(&self.pool).path.next_at().map(|at| self.path_clock.process_time(at))
    }

    pub fn skip_for_lack_of_resources(&self, job: &Job) {
        self.skip(job, "connect: too many open files");
    }

    /// Takes the next probe, if it is due.
    pub fn take(&self) -> Option<Job> {
        let mut pool = lock(&self.pool);
        loop {
            let job = pool.schedule.take_due(clock::mono(), SkipReason::Workers);
            self.record_events(&mut pool);
            let mut job = job?;
            if self.admit(&mut pool, &mut job) {
                return Some(job);
            }
        }
    }
}

/// A target with this interval, at a port where nobody listens.
fn every(name: &str, interval: Duration) -> Target {
    let terms = ProbeSettings::every(interval, Duration::from_millis(100));
    let nobody = "127.0.0.1:1".parse().unwrap();
    Target::new(name.parse().unwrap(), nobody, terms)
}

#[test]
fn idle_workers_may_not_exceed_the_unused_tasks_of_the_budget() {
    let with_idle = |count| PoolState { idle: vec![Mono(0); count], ..PoolState::default() };
    assert!(!with_idle(IDLE_IN_RESERVE).is_over_budget());
    assert!(with_idle(TASKS_MAX as usize + IDLE_IN_RESERVE + 1).is_over_budget());
}

#[test]
fn a_new_target_that_is_due_sooner_wakes_a_sleeping_worker() {
    let dir = tempfile::tempdir().unwrap();
    let recorder = recorder(dir.path());
    let notifier = &recorder.spool.notifier;
    let resolver = Resolver::with(|_| Err(io::Error::other("no such host")));
    let same = Arc::clone(&recorder);
    let prober = Prober::start(resolver, AddressFilter::default(), same).unwrap();
    let seldom = every("seldom", Duration::from_hours(1));
    prober.replace_targets(vec![seldom.clone()], false);
    let deadline = clock::mono().after(Duration::from_secs(20));
    // Its second probe comes after minutes.
    while lock(&prober.pool).idle.iter().min().is_none_or(|wakes| *wakes < deadline) {
        assert!(clock::mono() < deadline);
        std::thread::yield_now();
    }
    prober.replace_targets(vec![seldom, every("often", Duration::from_millis(100))], false);
    loop {
        let heard = notifier.generation();
        let states = recorder.states(&recorder.targets(), u64::MAX).1;
        // It is probed again, although the other workers sleep.
        if states.iter().any(|s| s.target.as_str() == "often") && prober.load().late.count() > 3 {
            break;
        }
        assert!(clock::mono() < deadline);
        notifier.wait(heard, deadline);
    }
    prober.replace_targets(Vec::new(), false);
}

/// Of three hosts, one is silent, and the others may still answer. Then the agent is killed.
#[test]
fn a_result_that_waits_outlives_the_agent() {
    let (_time, _disk) = (simulated::start(1), crate::sys::files::simulated::start());
    let start = || {
        let recorder = recorder(Path::new("/a"));
        let resolver = Resolver::default();
        (
            Prober::start(resolver, AddressFilter::default(), Arc::clone(&recorder)).unwrap(),
            recorder,
        )
    };
    let target = |name: &str, address: &str| {
        let target = every(name, Duration::from_hours(1));
        Target { address: address.parse().unwrap(), ..target }
    };
    let (prober, recorder) = start();
    let hosts = [("db", "10.0.0.1:80"), ("nas", "10.0.0.2:80"), ("web", "10.0.0.3:80")];
    prober.replace_targets(hosts.map(|(name, address)| target(name, address)).to_vec(), false);
    simulated::set_mono(prober.next_at().unwrap());
    let job = prober.take().unwrap();
    let silent = Some(FailureKind::Timeout);
    let sample = sample(&job.target.name, Duration::from_secs(3), silent, Duration::ZERO);
    prober.handle_result(&job, sample);
    assert_eq!(recorder.targets(), [], "it does not wait");
    drop((prober, recorder));
    let (prober, recorder) = start();
    assert_eq!(recorder.spool.last(), 1);
    drop((prober, recorder));
    assert_eq!(start().1.spool.last(), 0, "it was recorded twice");
}

#[test]
fn stale_addresses_are_noticed_between_probes() {
    let (_time, _disk) = (simulated::start(1), crate::sys::files::simulated::start());
    let recorder = recorder(Path::new("/a"));
    let resolver = Resolver::with(|_| Err(io::Error::other("SERVFAIL")));
    let prober =
        Prober::start(resolver.clone(), AddressFilter::default(), Arc::clone(&recorder)).unwrap();
    let host = "shop.example";
    let addrs = vec!["10.0.0.1".parse().unwrap()];
    let mut target = every("shop", Duration::from_hours(1));
    target.address = "shop.example:80".parse().unwrap();
    prober.replace_targets(vec![target.clone()], false);
    simulated::set_mono(prober.next_at().unwrap());
    resolver.answer(host, Ok(addrs.clone()));
    resolver.answer(host, Err(io::Error::other("SERVFAIL")));
    let job = prober.take().unwrap();
    prober.handle_result(&job, sample(&target.name, Duration::from_secs(3), None, Duration::ZERO));

    let mut follower = crate::sys::journal::Follower::new(recorder.spool.epoch, 1);
    let mut new_records = || {
        let mut lines = Vec::new();
        recorder.spool.read(&mut follower, recorder.spool.last(), usize::MAX, &mut lines).unwrap();
        String::from_utf8(lines).unwrap()
    };
    let first_retry = clock::wall().after(Duration::from_secs(10));
    let failure = format!(r#""path":{{"unresolved":{}}}"#, first_retry.0);
    for is_stale in [false, false, false, true] {
        simulated::set_mono(clock::mono().after(Duration::from_secs(10)));
        prober.recheck_names();
        assert_eq!(recorder.stale_targets().is_empty(), !is_stale);
        assert_eq!(new_records().contains(&failure), is_stale);
        assert!(resolver.answer(host, Err(io::Error::other("SERVFAIL"))), "no retry");
    }

    // A new configuration must not interrupt the rechecks.
    prober.replace_targets(vec![target], false);
    resolver.answer(host, Ok(addrs));
    prober.recheck_names();
    assert!(recorder.stale_targets().is_empty());
    assert!(new_records().contains(r#""path":{}"#));
    assert!(lock(&prober.pool).unconfirmed.is_empty());
}

#[test]
fn lookups_are_not_blamed_while_a_cut_awaits_confirmation() {
    use crate::probe::hop::HopReply;
    // Some routers answer for unknown names without asking anybody.
    for (cut_at, answers_others) in
        [(Some(60), false), (None, false), (Some(60), true), (None, true)]
    {
        let (_time, _disk) = (simulated::start(1), crate::sys::files::simulated::start());
        let recorder = recorder(Path::new("/a"));
        let resolver = Resolver::with(|_| Err(io::Error::other("SERVFAIL"))).with_control();
        let reach = AddressFilter::default();
        let prober = Prober::start(resolver.clone(), reach, Arc::clone(&recorder)).unwrap();
        let mut target = every("shop", Duration::from_secs(10));
        target.address = "shop.example:22".parse().unwrap();
        prober.replace_targets(vec![target.clone()], false);
        let addr: std::net::SocketAddr = "203.0.113.10:22".parse().unwrap();

        let mut was_stale = false;
        for second in 0..150 {
            simulated::set_mono(clock::mono().after(Duration::from_secs(1)));
            let is_cut = cut_at.is_some_and(|at| second >= at);
            if second % 3 == 0 {
                let addrs = (second < 48).then(|| vec![addr.ip()]);
                resolver.answer("shop.example", addrs.ok_or(io::Error::other("SERVFAIL")));
                resolver.answer_control(answers_others);
            }
            if let Some(job) = prober.take() {
                let why = is_cut.then_some(FailureKind::Timeout);
                let result = sample(&target.name, target.timeout, why, Duration::ZERO);
                prober.handle_result(&job, Sample { addr: Some(Box::new(addr)), ..result });
            }
            prober.update_path(|path, now| {
                for ping in path.take_pings(now) {
                    let reply = match ping.ttl {
                        1 => HopReply::TimeExceeded([192, 168, 1, 1].into()),
                        2 if !is_cut => HopReply::TimeExceeded([198, 51, 100, 1].into()),
                        _ => HopReply::Lost,
                    };
                    path.record_ping(&ping, reply, now);
                }
                path.advance(now);
            });
            prober.recheck_names();
            was_stale |= !recorder.stale_targets().is_empty();
        }
        assert_eq!(was_stale, cut_at.is_none() && !answers_others);
        assert_eq!(resolver.is_broken(&target.address), cut_at.is_none() && answers_others);
    }
}

#[test]
fn a_broken_domain_fails_its_target_and_a_dead_resolver_is_the_agents_problem() {
    let host = "shop.example";
    for interval in [10, 300] {
        for (is_cached, works) in [(true, true), (true, false), (false, true), (false, false)] {
            let (_time, _disk) = (simulated::start(1), crate::sys::files::simulated::start());
            let recorder = recorder(Path::new("/a"));
            let resolver = Resolver::with(|_| Err(io::Error::other("Try again"))).with_control();
            let reach = AddressFilter::default();
            let prober = Prober::start(resolver.clone(), reach, Arc::clone(&recorder)).unwrap();
            let mut target = every("shop", Duration::from_secs(interval));
            target.address = "shop.example:80".parse().unwrap();
            prober.replace_targets(vec![target.clone()], false);
            simulated::set_mono(prober.next_at().unwrap());
            if is_cached {
                resolver.answer(host, Ok(vec!["10.0.0.1".parse().unwrap()]));
            }

            let mut failed_at = None;
            let mut is_reported = false;
            for second in 0..100 {
                if second % 10 == 0 {
                    resolver.answer(host, Err(io::Error::other("Try again")));
                    resolver.answer_control(works);
                } else if second % 10 == 5 {
                    prober.recheck_names();
                }
                if let Some(job) = prober.take() {
                    let why = resolver.resolve(&target.address, Mono(0)).err().map(|it| it.why);
                    failed_at = failed_at.or((why == Some(FailureKind::Dns)).then_some(second));
                    let result = sample(&target.name, Duration::ZERO, why, Duration::ZERO);
                    prober.handle_result(&job, result);
                }
                is_reported |= recorder.unresolved(clock::mono()) > 0;
                simulated::set_mono(clock::mono().after(Duration::from_secs(1)));
            }
            let case = format!("{interval} {is_cached} {works}: {failed_at:?}");
            assert_eq!((failed_at.is_some(), is_reported), (works, !works), "{case}");
            assert!(failed_at.is_none_or(|second| (60..=80).contains(&second)), "{case}");
        }
    }
}

#[test]
fn a_late_answer_brings_the_next_probe_forward() {
    for (answer, is_answered) in [("Name does not resolve", true), ("Try again", false)] {
        let (_time, _disk) = (simulated::start(1), crate::sys::files::simulated::start());
        let recorder = recorder(Path::new("/a"));
        let resolver = Resolver::with(|_| Err(io::Error::other("Try again")));
        let reach = AddressFilter::default();
        let prober = Prober::start(resolver.clone(), reach, Arc::clone(&recorder)).unwrap();
        let mut target = every("printer", Duration::from_hours(1));
        target.address = "printer.local:631".parse().unwrap();
        prober.replace_targets(vec![target.clone()], false);
        simulated::set_mono(prober.next_at().unwrap());
        let job = prober.take().unwrap();
        let unresolved = Some(FailureKind::Local);
        prober
            .handle_result(&job, sample(&target.name, target.timeout, unresolved, Duration::ZERO));

        resolver.answer("printer.local", Err(io::Error::other(answer)));
        prober.recheck_names();
        assert_eq!(prober.take().is_some(), is_answered);
        let later = clock::mono().after(Duration::from_secs(30));
        assert_eq!(recorder.unresolved(later), u64::from(!is_answered));
    }
}

#[test]
fn only_the_first_packet_of_a_probe_measures_the_line() {
    use crate::line::quality::FirstPacket::{Answered, Late, Lost};
    let target = every("web", Duration::from_secs(10));
    for (why, connect, tries, expected) in [
        (None, Some(900), 1, Some(Answered(Some(900)))),
        (None, Some(1_000_900), 1, Some(Late(1_000_900))),
        (None, Some(900), 2, Some(Lost)),
        (Some(FailureKind::Timeout), None, 1, Some(Lost)),
        (Some(FailureKind::Refused), None, 2, None),
    ] {
        let mut result = sample(&target.name, Duration::ZERO, why, Duration::ZERO);
        result.phases.connect = connect;
        result.tries = tries;
        assert_eq!(line::first_packet(&target, &result), expected, "{result:?}");
    }
}

/// A recorder that writes to this directory.
pub(super) fn recorder(dir: &Path) -> Arc<Recorder> {
    let options = spool::SpoolOptions {
        limit: spool::LIMIT_MIN,
        flush: Duration::ZERO,
        send_within: Duration::ZERO,
        sync_plain_every: spool::SYNC_PLAIN_EVERY,
    };
    let spool = Spool::open(dir, Id(1), options).unwrap();
    Arc::new(Recorder::new(spool))
}

//! Tests that a restart of the agent changes no verdict, and what the checkpoint costs.

use super::partial::{FAULT, SHOP, branch};
use super::*;

/// Returns the seconds of each fault and doubt.
fn failures(log: &Log) -> Vec<Range<u64>> {
    let faults = [log.outcome.faults(|it| it.lan), log.outcome.faults(|it| it.line)];
    let faults = faults.into_iter().flatten().map(|(_, seconds)| seconds);
    faults.chain(log.doubts().into_iter().map(|(_, seconds)| seconds)).collect()
}

fn failing_lines() -> [Line; 5] {
    let site = || branch(&[SHOP, WEB]);
    [
        Line { cuts: vec![FAULT], ..site() },
        Line { lan_cut: FAULT, ..site() },
        Line { block: (Block::Core, FAULT), ..site() },
        Line { block: (Block::Refusal, FAULT), ..site() },
        Line { block: (Block::Core, FAULT), ..branch(&[SHOP]) },
    ]
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_failure_keeps_its_start_whenever_the_agent_restarts() {
    for line in failing_lines() {
        let [plain] = &failures(&line.run(1))[..] else { panic!("{line:?}") };
        for second in (101..190).step_by(4) {
            let log = line.clone().stopped(second..second + 2).run(1);
            let found = failures(&log);
            // A failure that the agent had not noticed yet begins with the next probe.
            let latest = if second < 115 { second + 12 } else { plain.start };
            let is_same = |seconds: &Range<u64>| {
                (100..=latest).contains(&seconds.start) && seconds.end.abs_diff(plain.end) <= 10
            };
            assert!(found.len() == 1 && is_same(&found[0]), "at {second}: {found:?} {line:?}");
        }
    }
}

#[test]
fn restarts_that_leave_no_time_to_judge_do_not_end_a_failure() {
    for line in failing_lines() {
        let stops = (145..195).step_by(5).map(|second| second..second + 2).collect();
        let found = failures(&Line { stops, ..line.clone() }.run(1));
        assert!(matches!(found[..], [Range { start: 100..=112, end: 200..=212 }]), "{found:?}");
    }
}

#[test]
fn a_failure_that_has_ended_during_a_short_stop_ends_at_once() {
    for line in failing_lines() {
        let log = line.stopped(195..205).run(1);
        let last_report = log.outcome.reports.last().unwrap();
        assert!(last_report.0 <= 206, "{last_report:?}");
        assert_eq!(log.summary.findings, Findings::default());
    }
}

#[test]
fn after_a_long_stop_or_a_reboot_a_failure_has_to_be_found_again() {
    for (stop, reboots) in [(150..300, false), (150..152, true), (50..300, true)] {
        for has_ended in [false, true] {
            let until = if has_ended { stop.end } else { 380 };
            let line = Line { block: (Block::Core, 100..until), reboots, ..branch(&[SHOP, WEB]) };
            let mut log = line.stopped(stop.clone()).run(1);
            log.outcome.reports.retain(|(second, _)| *second >= stop.end);
            let starts: Vec<u64> = failures(&log).iter().map(|seconds| seconds.start).collect();
            let is_found =
                matches!(starts[..], [start] if (stop.end..stop.end + 10).contains(&start));
            assert!(if has_ended { starts.is_empty() } else { is_found }, "{stop:?}: {starts:?}");
        }
    }
}

#[test]
fn a_gateway_that_drops_what_it_cannot_route_is_not_blamed_after_a_restart() {
    let quirk = |ping: &HopPing, reply| match ping.sent.0 / S {
        100..300 if ping.ttl == 1 => HopReply::Lost,
        _ => reply,
    };
    for reboots in [false, true] {
        let line = Line { quirk, reboots, length_s: 400, ..Line::new(&[host(WEB, 443)]) };
        let log =
            Line { cuts: std::iter::once(100..300).collect(), ..line }.stopped(150..152).run(1);
        assert_eq!(log.outcome.faults(|findings| findings.lan), []);
    }
}

#[test]
fn a_cut_is_found_after_a_restart_even_if_only_a_manager_that_dials_lies_beyond_it() {
    for reboots in [false, true] {
        let line = Line { manager_port: None, reboots, cuts: vec![FAULT], ..branch(&[]) };
        line.stopped(101..103).run(1).outcome.assert_faults(None, Some((Provider, FAULT)));
    }
}

#[test]
fn hosts_that_died_one_after_another_have_not_stopped_together_after_a_restart() {
    let mut line = Line { length_s: 500, ..Line::new(&THREE_NETWORKS.map(|ip| host(ip, 22))) };
    for (host, second) in line.hosts.iter_mut().zip([50, 150, 250]) {
        host.down = second..500;
    }
    line.hosts.push(host("198.51.100.80", 443));
    for reboots in [false, true] {
        assert_eq!(failures(&Line { reboots, ..line.clone() }.stopped(350..352).run(1)), []);
    }
}

#[test]
fn loss_that_has_stopped_is_not_revived() {
    let line = Line { loss: (30, 40..200), length_s: 700, ..branch(&[SHOP]) };
    let plain = line.run(1).changes();
    for second in [230, 300, 400] {
        let log = line.clone().stopped(second..second + 2).run(1);
        let changes = log.changes();
        assert!(changes.len() == 2 && changes[1].abs_diff(plain[1]) <= 30, "{changes:?} {plain:?}");
        let calm = log.qualities.iter().filter(|(at, _)| (300..changes[1]).contains(at));
        assert!(calm.clone().count() > 0 && calm.clone().all(|(_, it)| it.figures.recovering));
    }
}

#[test]
fn a_healthy_line_is_not_saved_again() {
    let mut flapping = branch(&[SHOP, WEB]);
    flapping.hosts[0].down = FAULT;
    flapping.hosts[1].down = 300..330;
    for line in [branch(&THREE_NETWORKS), flapping, Line { router_limit_s: 3, ..branch(&[SHOP]) }] {
        let log = Line { length_s: 2_000, ..line.clone() }.stopped(1_000..1_002).run(1);
        // The usual latency takes three minutes to learn.
        let later: Vec<_> = log.checkpoints.iter().filter(|(at, _)| at.0 > 180 * S).collect();
        assert!(later.is_empty(), "{later:?} {line:?}");
    }
}

#[test]
fn the_file_of_release_0_5_is_read() {
    let text = r#"{"threshold":{"per_mille":77},"addresses":{"provider":"198.51.100.1"},"is_degraded":true,"is_blocked":true,"families":"4","settles_doubts":true}"#;
    let mut checkpoint = Checkpoint::read(&json::parse(text.as_bytes()).unwrap()).unwrap();
    assert_eq!(checkpoint.resume_after(Some(Duration::ZERO)), None);
    let mut monitor = PathMonitor::<()>::default();
    monitor.restore(checkpoint, at(1));
    let PathSummary { settings, addresses, .. } = monitor.summary();
    assert_eq!(settings.threshold.per_mille, 77);
    assert_eq!(addresses.provider, Some(ip(PROVIDER)));
}

#[test]
fn a_line_that_an_earlier_release_saved_as_blocked_resumes_as_a_doubt() {
    let mut monitor = PathMonitor::<()>::default();
    let fault = Fault { since: at(5), evidence: PathEvidence::Networks };
    monitor.state[LINE].phase = Phase::Down(fault);
    monitor.reporter.update(&monitor.state, &monitor.evidence, None);
    monitor.advance_checkpoint(at(9));
    let Some(Action::Save(saved)) = monitor.next_action() else { panic!("nothing was saved") };
    let text = saved.json().replace(r#""doubts""#, r#""is_blocked":true,"doubts""#);

    let mut monitor = PathMonitor::<()>::default();
    monitor.restore(Checkpoint::read(&json::parse(text.as_bytes()).unwrap()).unwrap(), at(10));
    let doubt = monitor.state[LINE].phase.doubt().unwrap();
    assert_eq!((doubt.since, doubt.evidence), (fault.since, Some(fault.evidence)));
}

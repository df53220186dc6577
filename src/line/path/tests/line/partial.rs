//! Tests lines that fail only in part, and hosts that lack some of the means to test them.

use super::*;

pub(super) const FAULT: Range<u64> = 100..200;
pub(super) const SHOP: &str = "192.0.2.10";
pub(super) const MANAGER_V6: &str = "2001:db8:9::99";

/// A branch with a NAS, a manager on the internet that settles doubts, and these websites.
pub(super) fn branch(websites: &[&str]) -> Line {
    let hosts: Vec<Host> = [NAS].iter().chain(websites).map(|address| host(address, 443)).collect();
    Line { has_manager: true, length_s: 400, ..Line::new(&hosts) }
}

impl Log {
    /// Returns each doubt as it was last reported, with its seconds.
    pub(super) fn doubts(&self) -> Vec<(Doubt<Mono>, Range<u64>)> {
        let mut doubts = Vec::new();
        let mut current: Option<Doubt<Mono>> = None;
        for (second, findings) in &self.outcome.reports {
            let previous = std::mem::replace(&mut current, findings.doubt);
            let has_ended =
                |doubt: &Doubt<Mono>| current.is_none_or(|next| next.since != doubt.since);
            doubts.extend(
                previous.filter(has_ended).map(|doubt| (doubt, doubt.since.0 / S..*second)),
            );
        }
        doubts.extend(current.map(|doubt| (doubt, doubt.since.0 / S..u64::MAX)));
        doubts
    }

    /// Returns the only doubt, after checking that it matches [`FAULT`] and excused nothing.
    #[track_caller]
    fn doubt(&self) -> Doubt<()> {
        let doubts = self.doubts();
        let [(doubt, Range { start: 100..=115, end: 200..=215 })] = doubts[..] else {
            panic!("{doubts:?}");
        };
        self.outcome.assert_faults(None, None);
        doubt.starting_at(())
    }

    fn connections(&self) -> Vec<Mono> {
        let connections = self.outcome.pings.iter().filter(|ping| ping.port().is_some());
        connections.map(|ping| ping.sent).collect()
    }

    /// Returns where the loss was placed, if the line has been degraded.
    pub(super) fn place(&self) -> Option<LossPlace> {
        let mut degraded = self.qualities.iter().filter(|(_, quality)| quality.degraded.is_some());
        degraded.next().map(|(_, quality)| quality.figures.place)
    }
}

fn doubt(networks: u64, manager: bool, evidence: Option<PathEvidence>) -> Doubt<()> {
    Doubt { since: (), family: Family::Any, networks, manager, evidence }
}

#[test]
fn lost_far_ends_are_left_to_the_manager_while_the_router_answers() {
    for (block, websites, expected) in [
        (Block::Core, &[][..], doubt(1, true, None)),
        (Block::Core, &[SHOP], doubt(2, true, None)),
        (Block::Core, &[SHOP, WEB], doubt(3, true, Some(Networks))),
        (Block::TlsPortal, &[SHOP, WEB], doubt(3, true, Some(Networks))),
        (Block::Refusal, &[SHOP], doubt(2, true, None)),
        (Block::OnlyManager, &[SHOP, WEB], doubt(2, false, None)),
        (Block::OnlyManager, &THREE_NETWORKS, doubt(3, false, None)),
    ] {
        for seed in seeds(3) {
            let line = Line { block: (block, FAULT), ..branch(websites) };
            let log = line.run(seed);
            assert_eq!(log.doubt(), expected, "{block:?} {websites:?}, seed {seed}");
            assert!(log.outcome.excused.iter().all(|count| *count == 0), "{block:?} {websites:?}");
            assert_eq!(log.changes(), []);
        }
    }
}

#[test]
fn a_ping_target_leaves_lost_connections_to_a_witness_but_clears_lost_pings() {
    let with_beacon = |mut line: Line| {
        line.hosts.push(host("198.18.0.10", 0));
        line
    };
    for seed in seeds(3) {
        let log =
            with_beacon(Line { block: (Block::Tcp, FAULT), ..branch(&[SHOP, WEB]) }).run(seed);
        assert_eq!((log.doubt(), log.outcome.blame().as_str()), (doubt(3, true, None), "+xx+"));

        let dead = |address| Host { down: FAULT, ..host(address, 0) };
        let log = with_beacon(Line::new(&[dead(SHOP), dead(WEB)])).run(seed);
        assert_eq!((log.doubts(), log.outcome.blame().as_str()), (vec![], "xx+"));

        let log = with_beacon(Line { manager_stopped: FAULT, ..branch(&[SHOP]) }).run(seed);
        assert_eq!(log.doubts(), []);
    }
}

#[test]
fn a_slow_line_is_recorded_at_once_and_a_slow_server_is_not() {
    for websites in [&[SHOP][..], &THREE_NETWORKS] {
        let log = Line { slow: FAULT, ..branch(websites) }.run(1);
        let slow = log.qualities.iter().filter(|(_, quality)| quality.figures.slow_us.is_some());
        let seconds: Vec<u64> = slow.map(|(second, _)| *second).collect();
        assert!(matches!(seconds[..], [100..=125, .., 200..=265]), "{seconds:?}");
    }
    let quirk = |ping: &HopPing, reply| match reply {
        HopReply::Echo(_) if ping.destination == ip(MANAGER) => HopReply::Echo(ms(1500)),
        _ => reply,
    };
    let mut line = Line { quirk, interval_s: 60, ..branch(&[SHOP, WEB]) };
    line.length_s = 900;
    let log = line.run(1);
    assert!(log.qualities.iter().all(|(second, it)| *second < 20 || it.figures.slow_us.is_none()));
}

#[test]
fn a_router_that_answers_only_sometimes_does_not_hide_a_failure_behind_it() {
    for router_limit_s in [15, 25] {
        for seed in seeds(8) {
            let line = Line { block: (Block::Core, FAULT), ..branch(&[SHOP, WEB]) };
            let log = Line { router_limit_s, ..line }.run(seed);
            let doubts = log.doubts().into_iter().map(|(_, seconds)| seconds);
            let cuts = log.outcome.faults(|findings| findings.line);
            let found: Vec<_> = doubts.chain(cuts.into_iter().map(|(_, cut)| cut)).collect();
            let missed = FAULT.filter(|second| !found.iter().any(|span| span.contains(second)));
            assert!(missed.count() <= 12, "every {router_limit_s}s, seed {seed}: {found:?}");
        }
    }
}

#[test]
fn one_dead_network_raises_no_doubt_and_is_not_held_back() {
    for has_ping in [true, false] {
        let mut line = Line { has_ping, ..branch(&ONE_HOSTER) };
        line.hosts[1..].iter_mut().for_each(|host| host.down = FAULT);
        let log = line.run(1);
        assert_eq!((log.outcome.blame().as_str(), log.doubts()), ("+xxx", vec![]));
        assert!(log.longest_hold <= Duration::from_secs(9), "{:?}", log.longest_hold);
    }
}

#[test]
fn an_old_connection_does_not_clear_a_line_that_takes_no_new_ones() {
    for websites in [&[][..], &[SHOP], &THREE_NETWORKS] {
        let log = Line { block: (Block::FullTable, FAULT), ..branch(websites) }.run(1);
        assert!(!log.outcome.blame().contains('x'), "{websites:?}");
        log.outcome.assert_faults(None, Some((Provider, FAULT)));
    }
}

#[test]
fn a_name_counts_once() {
    let mut monitor = PathMonitor::<()>::default();
    for target in 0..THREE_NETWORKS.len() {
        monitor.reset_target(target, true);
    }
    for second in (10..100).step_by(10) {
        for (target, address) in THREE_NETWORKS.into_iter().enumerate() {
            let probe = observation(target, ip(address), second < 50, Mono(second * S));
            monitor.record_result(Observation { host: 7, ..probe }, (), Mono(second * S));
        }
        monitor.advance(Mono((second + 1) * S));
        let findings = monitor.summary().findings;
        assert_eq!((findings.line, findings.doubt), (None, None), "{second}");
    }
}

#[test]
fn addresses_that_have_never_answered_are_no_far_ends() {
    let hosts = THREE_NETWORKS.map(|address| Host { down: ALWAYS, ..host(address, 22) });
    let log = Line { length_s: 200, ..Line::new(&hosts) }.run(1);
    assert_eq!((log.outcome.blame().as_str(), log.doubts()), ("xxx", vec![]));

    let log = Line { length_s: 200, ..Line::new(&hosts) }.stopped(100..102).run(1);
    assert_eq!((log.outcome.excused.clone(), log.doubts()), (vec![0; 3], vec![]));
}

#[test]
fn a_dead_family_is_reported_only_if_a_target_fails_because_of_it() {
    for websites in [&[SHOP][..], &THREE_NETWORKS] {
        let line = Line { manager: MANAGER_V6, block: (Block::Ipv4, FAULT), ..branch(websites) };
        let doubt = line.run(1).doubt();
        assert_eq!((doubt.family, doubt.evidence), (Family::V4, Some(Provider)), "{websites:?}");

        let mut line = line;
        for (index, host) in line.hosts.iter_mut().enumerate().skip(1) {
            host.fallback = Some(ip(&format!("2001:db{index}::10")));
        }
        let log = line.run(1);
        assert_eq!((log.doubts(), &log.dead_families[..]), (vec![], &[Family::V4][..]));
        assert_eq!(log.summary.dead_family, None);
        log.outcome.assert_faults(None, None);
    }
}

#[test]
fn the_only_target_of_a_family_can_be_down_by_itself() {
    let mut line = Line { manager: MANAGER_V6, ..branch(&[SHOP]) };
    line.hosts[1].down = FAULT;
    let log = line.run(1);
    assert_eq!((log.outcome.blame().as_str(), log.doubts()), ("+x", vec![]));
    assert_eq!(log.dead_families, []);
}

#[test]
fn loss_is_placed_at_the_first_hop_that_shares_it() {
    use LossPlace::{Lan, ManagerPath};
    for (hop, manager, websites, expected) in [
        (Hop::Lan, MANAGER, &[SHOP][..], Lan),
        (Hop::Lan, MANAGER, &[], Lan),
        (Hop::Line, MANAGER, &[SHOP], LossPlace::Line),
        (Hop::Line, MANAGER, &[], LossPlace::Line),
        (Hop::Core, MANAGER, &[SHOP], LossPlace::Line),
        (Hop::Core, MANAGER, &[], ManagerPath),
        (Hop::Line, "10.8.0.1", &[], ManagerPath),
    ] {
        for seed in seeds(4) {
            let line =
                Line { manager, lossy_hop: hop, loss: (36, 100..u64::MAX), ..branch(websites) };
            let log = line.run(seed);
            let context = format!("{hop:?} {manager} {websites:?}, seed {seed}");
            assert_eq!(log.place(), Some(expected), "{context}");
            let last = log.figures().last().unwrap();
            assert!((250..470).contains(&last.degraded_per_mille.unwrap()), "{context}: {last:?}");
            assert_eq!(last.private, manager != MANAGER);
        }
    }
}

/// Just above the threshold, the router's packets sometimes get through by chance.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_lossy_line_is_rarely_taken_for_the_path_to_the_manager() {
    let line =
        Line { lossy_hop: Hop::Line, loss: (13, 100..u64::MAX), length_s: 600, ..branch(&[]) };
    let is_misplaced = |seed: &u64| line.run(*seed).place() == Some(LossPlace::ManagerPath);
    let misplaced = Vec::from_iter((0..200).filter(is_misplaced));
    assert!(misplaced.len() <= 10, "{misplaced:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn one_lossy_target_stays_unconfirmed() {
    for has_ping in [true, false] {
        for has_manager in [true, false] {
            let mut line = Line { has_manager, has_ping, length_s: 1800, ..branch(&[SHOP]) };
            line.hosts[1].loss = 36;
            for seed in seeds(2) {
                let log = line.run(seed);
                let last = log.figures().last().unwrap();
                assert_eq!(log.changes(), [], "seed {seed}: {line:?}");
                assert!(last.unconfirmed || (has_manager && last.lost == 0), "{last:?} {line:?}");
            }
        }
    }
}

#[test]
fn a_late_reply_is_latency() {
    for (seed, interval_s) in seeds(3).zip([1, 10, 10].into_iter().cycle()) {
        let log = Line { slow: 100..u64::MAX, interval_s, ..branch(&[SHOP, WEB]) }.run(seed);
        let latency = log.figures().last().unwrap().latency.unwrap();
        assert!((2_000_000..4_100_000).contains(&latency.p50_us), "{latency:?}");
        assert!(log.loss() < 2.0 && log.changes().is_empty(), "{}", log.loss());
        assert_eq!(log.summary.addresses.provider, Some(ip(PROVIDER)));
        assert_eq!(log.doubts(), []);
        log.outcome.assert_faults(None, None);
    }
}

#[test]
fn the_end_of_the_loss_is_reported_before_the_line_has_recovered() {
    let log = Line { loss: (30, 100..400), length_s: 620, ..branch(&[SHOP]) }.run(1);
    for (second, quality) in log.qualities.iter().filter(|(_, quality)| quality.degraded.is_some())
    {
        let expected = match second {
            ..400 => false,
            470.. => true,
            _ => continue,
        };
        assert_eq!(quality.figures.recovering, expected, "{second}");
    }
    assert!(log.figures().last().unwrap().recovering);
}

#[test]
fn without_ping_connections_find_loss_and_stay_within_a_firewalls_limit() {
    for seed in seeds(4) {
        let line = Line { has_ping: false, length_s: 1500, ..branch(&[SHOP]) };
        let log = Line { loss: (25, 600..u64::MAX), ..line }.run(seed);
        assert_eq!(log.place(), Some(LossPlace::Line), "seed {seed}");
        let connections = log.connections();
        assert!(connections.iter().filter(|at| at.0 < 600 * S).count() <= 10);
        assert!(connections.windows(5).all(|five| five[4].since(five[0]).as_secs() > 31));
    }
}

#[test]
fn a_healthy_line_with_ping_gets_no_connections() {
    for websites in [&[][..], &[SHOP]] {
        assert_eq!(branch(websites).run(1).connections(), [], "{websites:?}");
    }
}

#[test]
fn on_the_router_the_first_hop_is_the_provider_and_a_cut_is_the_line() {
    let mut line = Line { is_router: true, cuts: vec![FAULT], ..branch(&[SHOP]) };
    line.hosts[0].down = FAULT;
    let log = line.run(1);
    assert_eq!(log.outcome.blame(), "xo");
    assert_eq!(log.summary.addresses.provider, Some(ip(PROVIDER)));
    log.outcome.assert_faults(None, Some((Provider, FAULT)));
}

#[test]
fn pings_that_pass_do_not_clear_a_line_that_loses_connections() {
    for has_manager in [true, false] {
        for seed in seeds(4) {
            let line = Line { has_manager, length_s: 600, ..branch(&THREE_NETWORKS) };
            let log = Line { tcp_loss: (50, 100..u64::MAX), ..line }.run(seed);
            assert_eq!(log.place(), Some(LossPlace::Line), "{has_manager}, seed {seed}");
        }
    }
}

#[test]
fn a_clean_manager_clears_a_line_with_two_lossy_servers() {
    for seed in seeds(4) {
        let mut line = Line { length_s: 1800, ..branch(&THREE_NETWORKS[..2]) };
        line.hosts[1..].iter_mut().for_each(|host| host.loss = 30);
        assert_eq!(line.run(seed).changes(), [], "seed {seed}");
    }
}

#[test]
fn the_manager_is_measured_in_place_of_a_lossy_server() {
    let mut line = Line { router_limit_s: 15, length_s: 900, ..branch(&[SHOP]) };
    line.hosts[1].loss = 30;
    for seed in seeds(4) {
        let log = line.run(seed);
        let sent: u64 = log.figures().skip(10).map(|figures| figures.sent).sum();
        assert!(sent >= 10, "seed {seed}: {sent}");
    }
}

#[test]
fn a_trace_that_a_cut_interrupts_is_not_reported() {
    let lossy = Line { loss: (30, 100..u64::MAX), length_s: 600, ..branch(&[SHOP]) };
    let degraded_at = lossy.run(1).changes()[0];
    for cut_at in degraded_at + 1..degraded_at + 5 {
        let log =
            Line { cuts: std::iter::once(cut_at..cut_at + 150).collect(), ..lossy.clone() }.run(1);
        let during =
            log.traces.iter().filter(|(second, _)| (cut_at + 2..cut_at + 150).contains(second));
        let lengths: Vec<usize> = during.map(|(_, path)| path.hops.len()).collect();
        assert!(
            !lengths.is_empty() && lengths.iter().all(|hops| *hops == 1),
            "{cut_at}: {lengths:?}"
        );
    }
}

#[test]
fn a_router_that_answers_does_not_end_the_doubt_about_its_family() {
    let line = Line { block: (Block::Ipv4Core, FAULT), ..branch(&THREE_NETWORKS) };
    let doubt = Line { manager: MANAGER_V6, ..line }.run(1).doubt();
    assert_eq!((doubt.family, doubt.evidence), (Family::V4, Some(Networks)));
}

#[test]
fn a_failed_lan_is_never_taken_for_the_line() {
    for has_ping in [true, false] {
        for seed in seeds(4) {
            let mut line = Line { has_ping, lan_cut: FAULT, ..branch(&THREE_NETWORKS) };
            line.hosts.extend(DEVICES[1..].iter().map(|address| host(address, 22)));
            let log = line.run(seed);
            assert_eq!(log.doubts(), [], "{has_ping}, seed {seed}");
            log.outcome.assert_faults(Some((if has_ping { Gateway } else { Guess }, FAULT)), None);
        }
    }
}

#[test]
fn the_provider_changes_neither_with_a_restart_nor_between_families() {
    let provider = Some(ip(PROVIDER));
    let providers = |log: Log| -> Vec<Option<IpAddr>> {
        log.addresses.iter().map(|(_, addresses)| addresses.provider).collect()
    };
    let log = branch(&[SHOP]).stopped(100..102).run(1);
    assert_eq!(providers(log), [None, provider, provider]);

    let dual_stack = Line { length_s: 2_000, ..branch(&["2001:db8:5::10"]) };
    assert_eq!(providers(dual_stack.run(1)), [None, provider, provider]);
}

#[test]
fn an_agent_is_not_said_to_lack_routers_while_it_searches_for_them() {
    for manager in [MANAGER, MANAGER_V6] {
        let log = Line { manager, length_s: 60, ..branch(&[]) }.run(1);
        assert_eq!(log.outcome.reports, [], "{manager}");
    }
}

#[test]
fn the_time_in_which_no_far_end_responds_is_recorded() {
    for (answers_echo, has_second, expected) in
        [(true, false, true), (false, false, true), (true, true, false), (false, true, false)]
    {
        let mut line = Line {
            length_s: 300,
            ..Line::new(&[Host { down: FAULT, answers_echo, ..host(WEB, 443) }])
        };
        line.hosts.extend(has_second.then(|| Host { answers_echo, ..host(SHOP, 443) }));
        let last = line.run(1).qualities.into_iter().rev().find_map(|(second, quality)| {
            Some(second - quality.figures.unanswered_ms? / 1000..second)
        });
        assert_eq!(last.is_some(), expected, "{line:?}");
        assert!(
            matches!(last, None | Some(Range { start: 100..=110, end: 200..=210 })),
            "{last:?}"
        );
    }
}

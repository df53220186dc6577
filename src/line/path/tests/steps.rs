//! Tests the monitor step by step, in situations that the simulated networks don't produce.

use super::*;

const ROUTE: Route = Route { outer_ttl: 2, has_gateway: true, is_ipv6: false, gateway: None };

fn monitor(targets: usize, saved: Option<Route>) -> PathMonitor<usize> {
    let mut monitor = PathMonitor::default();
    saved.inspect(|route| monitor.evidence.restore_route(*route));
    for target in 0..targets {
        monitor.reset_target(target, true);
    }
    monitor
}

fn probe_all(monitor: &mut PathMonitor<usize>, hosts: &[&str], is_answered: bool, second: u64) {
    for (target, host) in hosts.iter().enumerate() {
        let probe = observation(target, ip(host), is_answered, at(second));
        monitor.record_result(probe, target, at(second));
    }
    monitor.advance(Mono(second * S + S / 2));
}

/// Takes all actions, and returns for each recorded result whether it was excused.
fn recorded(monitor: &mut PathMonitor<usize>) -> Vec<bool> {
    let mut verdicts = Vec::new();
    while let Some(action) = monitor.next_action() {
        if let Action::Record { is_excused, .. } = action {
            verdicts.push(is_excused);
        }
    }
    verdicts
}

/// Returns a monitor that holds a failure of [`WEB`] from second 10, for want of a router's reply.
fn holding() -> PathMonitor<usize> {
    let mut monitor = monitor(1, Some(ROUTE));
    probe_all(&mut monitor, &[WEB], true, 1);
    probe_all(&mut monitor, &[WEB], false, 10);
    assert_eq!(recorded(&mut monitor), [false]);
    assert_eq!(monitor.held().count(), 1);
    monitor
}

#[test]
fn too_many_held_results_force_a_verdict_without_the_routers() {
    let lan = [DEVICES[0], DEVICES[1], DEVICES[2], WEB];
    for (hosts, is_lan_down, is_doubted) in
        [(&lan[..], true, false), (&ONE_HOSTER, false, true), (&[WEB], false, false)]
    {
        let mut monitor = monitor(hosts.len(), Some(ROUTE));
        probe_all(&mut monitor, hosts, true, 1);
        probe_all(&mut monitor, hosts, false, 10);
        recorded(&mut monitor);
        assert_eq!(monitor.held().count(), hosts.len(), "{hosts:?}");

        for _ in hosts.len()..4_096 {
            monitor.record_result(observation(0, ip(hosts[0]), false, at(11)), 0, at(11));
        }
        monitor.advance(at(12));
        assert_eq!(recorded(&mut monitor), [is_lan_down; 4_096], "{hosts:?}");
        assert_eq!(monitor.summary().findings.doubt.is_some(), is_doubted, "{hosts:?}");
        assert_eq!(monitor.summary().findings.lan.is_some(), is_lan_down, "{hosts:?}");
    }
}

#[test]
fn a_result_is_held_for_a_minute_at_most() {
    let mut monitor = holding();
    let changes = monitor.held_version();
    monitor.advance(at(69));
    assert_eq!((recorded(&mut monitor), monitor.held_version()), (vec![], changes));
    monitor.advance(at(70));
    assert_eq!(recorded(&mut monitor), [false]);
    assert_ne!(monitor.held_version(), changes);
}

#[test]
fn failures_from_a_brief_outage_remain_excusable_after_its_end() {
    let hosts = [DEVICES[0], WEB];
    for is_gateway_silent in [true, false] {
        let mut monitor = monitor(hosts.len(), Some(ROUTE));
        probe_all(&mut monitor, &hosts, true, 1);
        probe_all(&mut monitor, &hosts, false, 10);
        let saved = monitor.held_version();
        for second in 11..30 {
            if is_gateway_silent && !monitor.state.suspects_own_network() {
                for ping in monitor.take_pings(at(second)) {
                    monitor.record_ping(&ping, HopReply::Lost, at(second));
                }
            }
            monitor.advance(at(second));
        }
        assert_eq!((monitor.held().count(), monitor.may_excuse_held()), (2, is_gateway_silent));
        assert_eq!(monitor.held_version() != saved, is_gateway_silent, "saved for a restart");
        monitor.record_result(observation(1, ip(WEB), true, at(30)), 1, at(30));
        assert!(!monitor.state.suspects_own_network());
        assert_eq!(monitor.may_excuse_held(), is_gateway_silent);
    }
}

#[test]
fn a_router_that_rejects_packets_does_not_end_a_cut() {
    let provider = ip("198.51.100.1");
    for (reply, is_down) in
        [(HopReply::Unreachable(provider), true), (HopReply::TimeExceeded(provider), false)]
    {
        let mut monitor = monitor(1, Some(ROUTE));
        for second in 1..=90 {
            probe_all(&mut monitor, &[WEB], second < 20, second);
            for ping in monitor.take_pings(at(second + 1)) {
                let reply = match second {
                    20.. if ping.purpose != Purpose::Outer && ping.destination == ip(WEB) => {
                        HopReply::Lost
                    }
                    20..70 if ping.purpose == Purpose::Outer => HopReply::Lost,
                    70.. if ping.purpose == Purpose::Outer => reply,
                    _ => home_routers(&ping),
                };
                monitor.record_ping(&ping, reply, at(second + 1));
            }
            assert!(second != 69 || monitor.summary().findings.line.is_some());
        }
        assert_eq!(monitor.summary().findings.line.is_some(), is_down, "{reply:?}");
        probe_all(&mut monitor, &[WEB], true, 92);
        assert!(monitor.summary().findings.line.is_none());
    }
}

#[test]
fn a_held_failure_is_excusable_if_another_host_has_just_lost_a_packet() {
    let answered = FirstPacket::Answered(Some(10_000));
    for (packet, is_excusable) in [(FirstPacket::Late(1_010_000), true), (answered, false)] {
        let mut monitor = monitor(2, Some(ROUTE));
        probe_all(&mut monitor, &[WEB], true, 1);
        for second in 1..10 {
            let first_packet = Some(if second == 8 { packet } else { answered });
            let probe = observation(1, ip("192.0.2.77"), true, at(second));
            monitor.record_result(Observation { first_packet, ..probe }, 1, at(second));
        }
        probe_all(&mut monitor, &[WEB], false, 10);
        assert_eq!((monitor.held().count(), monitor.may_excuse_held()), (1, is_excusable));
    }
}

#[test]
fn a_removed_target_hands_back_its_held_results_in_order() {
    let mut monitor = holding();
    let changes = monitor.held_version();
    monitor.record_result(observation(0, ip(WEB), false, at(11)), 7, at(11));
    assert_ne!(monitor.held_version(), changes);
    let changes = monitor.held_version();
    assert_eq!(monitor.reset_target(0, false), [0, 7]);
    assert_ne!(monitor.held_version(), changes);
    monitor.advance(at(12));
    assert_eq!(monitor.review.due(), None, "nothing is left to decide");
}

#[test]
fn the_state_is_known_once_every_target_is_probed_or_the_internet_has_answered() {
    for (hosts, targets, is_answered, expected) in [
        (&[NAS][..], 1, true, true),
        (&[NAS], 2, true, false),
        (&[NAS], 1, false, false),
        (&["127.0.0.1"], 1, true, false),
        (&[WEB], 2, true, true),
    ] {
        let mut monitor = monitor(targets, None);
        probe_all(&mut monitor, hosts, is_answered, 1);
        assert_eq!(monitor.summary().is_known, expected, "{hosts:?} of {targets}");
    }
}

#[test]
fn a_response_from_before_an_outage_does_not_end_it() {
    for hosts in [DEVICES, THREE_NETWORKS] {
        let mut monitor = monitor(3, None);
        monitor.set_position(
            &[],
            HostPosition { is_router: hosts == THREE_NETWORKS, ..HostPosition::default() },
        );
        probe_all(&mut monitor, &hosts, true, 1);
        probe_all(&mut monitor, &hosts, false, 10);
        for (started, down_since) in [(9, Some(at(10))), (11, None)] {
            monitor.record_result(observation(0, ip(hosts[0]), true, at(started)), 0, at(12));
            assert_eq!(monitor.state.failing_since(), down_since, "{hosts:?}");
        }
    }
}

#[test]
fn a_doubt_explains_the_absence_of_a_manager_only_with_evidence() {
    for (hosts, manager, expected) in [
        (&THREE_NETWORKS[..], None, true),
        (&THREE_NETWORKS[..2], None, false),
        (&THREE_NETWORKS, Some("192.168.1.2"), false),
    ] {
        let mut monitor = monitor(hosts.len(), None);
        manager.inspect(|host| monitor.record_contact(ip(host), Contact::ManagerMessage, at(1)));
        probe_all(&mut monitor, hosts, true, 1);
        monitor.set_position(&[], HostPosition { is_router: true, ..HostPosition::default() });
        probe_all(&mut monitor, hosts, false, 10);
        assert!(monitor.summary().findings.doubt.is_some());
        assert_eq!(monitor.is_cut_off_from_managers(), expected, "{hosts:?} {manager:?}");
    }
}

#[test]
fn only_addresses_beyond_the_attached_networks_are_outside_the_lan() {
    let mut monitor = monitor(0, None);
    let is_outside = |monitor: &PathMonitor<usize>, host| {
        let address = monitor.evidence.surroundings().classify(ip(host));
        (
            address.scope == AddressScope::Public,
            monitor.evidence.surroundings().is_outside_lan(address),
        )
    };
    assert_eq!(is_outside(&monitor, "10.8.0.1"), (false, false), "the LANs are not known yet");

    let lans = ["192.168.1.0/24", "2001:db8:1::/64"].map(|lan| lan.parse().unwrap()).into();
    monitor.set_position(&[], HostPosition { lans, ..HostPosition::default() });
    let public = Some(ip("192.0.2.7"));
    let settings = LineSettings { public, ..LineSettings::default() };
    monitor.configure_line(settings, at(0));
    assert_eq!(monitor.summary().addresses.public, public);
    for (host, expected) in [
        (WEB, (true, true)),
        ("10.8.0.1", (false, true)),
        (NAS, (false, false)),
        ("2001:db8:1::9", (false, false)),
        ("192.0.2.7", (false, false)),
        ("169.254.0.9", (false, false)),
        ("fe80::9", (false, false)),
        ("127.0.0.1", (false, false)),
    ] {
        assert_eq!(is_outside(&monitor, host), expected, "{host}");
    }
}

#[test]
fn a_doubt_grows_with_the_failures_that_belong_to_it() {
    let hosts = ["192.1.2.1", "192.2.2.1", "192.3.2.1", "192.4.2.1"];
    let mut monitor = monitor(hosts.len(), None);
    monitor.set_position(&[], HostPosition { is_router: true, ..HostPosition::default() });
    probe_all(&mut monitor, &hosts, true, 1);
    for (count, second, expected) in [(2, 10, (2, false)), (4, 40, (4, true))] {
        probe_all(&mut monitor, &hosts[..count], false, second);
        monitor.advance(at(second + 20));
        let doubt = monitor.summary().findings.doubt.unwrap();
        assert_eq!((doubt.since, (doubt.networks, doubt.evidence.is_some())), (at(10), expected));
    }
}

#[test]
fn the_return_of_the_lan_is_reported_without_a_review_while_the_line_stays_down() {
    let mut monitor = monitor(0, None);
    let cut = Fault { since: at(2), evidence: Provider };
    monitor.state[LINE].phase = Phase::Down(cut);
    monitor.state[Part::Lan].phase = Phase::Down(Fault { since: at(5), evidence: Gateway });
    for (sent, is_lan_down) in [(4, true), (9, false)] {
        let answer = evidence::Answer { ip: ip(GATEWAY), sent: at(sent), reach: Reach::Lan };
        monitor.step(Cue::Answer(answer), at(10));
        let Some(Action::Report(findings)) = monitor.next_action() else { panic!("no report") };
        assert_eq!((findings.lan.is_some(), findings.line), (is_lan_down, Some(cut)));
    }
}

#[test]
fn a_name_that_keeps_changing_its_address_is_saved_once_an_hour() {
    let mut monitor = monitor(1, None);
    let mut saves = Vec::new();
    for minute in 1..=130 {
        let now = at(60 * minute);
        let probe = observation(0, ip(&format!("192.0.2.{minute}")), true, now);
        monitor.record_result(Observation { host: 7, ..probe }, 0, now);
        while let Some(action) = monitor.next_action() {
            if matches!(action, Action::Save(_)) {
                saves.push(minute);
            }
        }
    }
    assert_eq!(saves, [1, 61, 121]);
}

#[test]
fn a_message_from_the_lan_does_not_rule_out_a_cut() {
    let mut monitor = holding();
    monitor.record_contact(ip(NAS), Contact::ManagerMessage, at(11));
    monitor.advance(at(12));
    assert_eq!(monitor.held().count(), 1);
}

#[test]
fn a_suspected_cut_that_a_review_ends_is_remembered_as_an_interruption() {
    let mut monitor = monitor(0, None);
    let fault = Fault { since: at(2), evidence: Provider };
    monitor.state[LINE].phase = Phase::Suspected(fault);
    let next = decision::next_state(&monitor.state, Cue::Review, &monitor.evidence, at(9));
    assert_eq!(next[LINE].phase, Phase::Works);
    assert_eq!(next[LINE].interruption.map(|it| (it.fault, it.until)), Some((fault, at(9))));
}

#[test]
fn a_target_is_no_longer_known_to_be_down_even_before_its_answer_is_released() {
    let mut monitor = holding();
    monitor.evidence.target_mut(0).unwrap().counted += 2;
    let cause = |monitor: &PathMonitor<usize>| {
        monitor.judge().obvious_cause(&monitor.held.probes_of(0).unwrap()[0])
    };
    assert_eq!(cause(&monitor), Some(blame::Cause::Target));
    _ = monitor.evidence.record_probe(&observation(0, ip(WEB), true, at(11)), at(11));
    assert_eq!(cause(&monitor), None);
}

/// Probes the ping target [`WEB`] with `fair` requests that fit into the budget, or else with one that doesn't.
fn ping(monitor: &mut PathMonitor<usize>, fair: u32, is_answered: bool, second: u64) {
    let now = at(second);
    if fair == 0 {
        monitor.meter.budget_mut().settle(5, 0, now);
    }
    let pings = 1 + monitor.start_probe(0, fair.saturating_sub(1), now);
    let probe = Observation { pings, ping_rate: 0.1, ..observation(0, ip(WEB), is_answered, now) };
    monitor.record_result(probe, 0, now);
    monitor.advance(now);
}

#[test]
fn behind_a_limit_a_failure_counts_only_after_six_fair_requests_in_a_row_were_lost() {
    for (fair_counts, expected) in [
        (&[3][..], &[false][..]),
        (&[0], &[true]),
        (&[3, 2, 0], &[false, false, true]),
        (&[3, 3, 0], &[false, false, false]),
    ] {
        let mut monitor = monitor(1, None);
        monitor.meter.budget_mut().is_limited = Some(true);
        ping(&mut monitor, 1, true, 100);
        recorded(&mut monitor);
        for (fair, second) in fair_counts.iter().zip((200..).step_by(100)) {
            ping(&mut monitor, *fair, false, second);
            monitor.advance(at(second + 60));
        }
        assert_eq!(recorded(&mut monitor), expected, "{fair_counts:?}");
    }
}

#[test]
fn after_many_losses_a_target_that_answers_is_used_to_test_for_a_limit() {
    for is_answered in [true, false] {
        let mut monitor = monitor(1, None);
        for second in 1..10 {
            monitor.meter.record_unfair_loss(ip("192.0.2.77"), at(second));
        }
        ping(&mut monitor, 1, is_answered, 10);
        let destination = monitor.meter.budget().next_burst.map(|(_, ip)| ip);
        assert_eq!(destination, is_answered.then(|| ip(WEB)));
    }
}

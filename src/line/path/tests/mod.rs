//! Tests the monitor in a small network that fails on a script.

mod far_ends;
mod line;
mod peers;
mod routers;
mod rules;
mod steps;
mod trace;

use std::ops::Range;

use super::evidence::CONFIRMATION_TIMEOUT;
use super::facts::{Reference, Tally};
use super::far_ends::FarEnds;
use super::reference::{ReferencePoints, Route};
use super::state::Phase;
use super::*;
use crate::line::quality::FirstPacket;
use crate::model::line::HostPosition;
use crate::model::{Doubt, PathEvidence, micros};
use crate::probe::schedule::host_no;
use PathEvidence::{Gateway, Guess, Networks, Provider};

const S: u64 = 1_000_000;
/// The simulated time advances in steps of this many microseconds.
const STEP: u64 = 50_000;
const NEVER: Range<u64> = 0..0;
const ALWAYS: Range<u64> = 0..u64::MAX / S;

const NAS: &str = "192.168.1.10";
const GATEWAY: &str = "192.168.1.1";
const WEB: &str = "203.0.113.10";
const ONE_HOSTER: [&str; 3] = ["203.0.113.10", "203.0.113.20", "203.0.113.30"];
const THREE_NETWORKS: [&str; 3] = ["203.0.113.10", "192.0.2.10", "198.18.0.10"];
const DEVICES: [&str; 3] = ["192.168.1.10", "192.168.1.11", "192.168.1.12"];

/// An agent behind a router, and the seconds in which the parts of its network are down.
struct Scenario {
    /// Each target's address, and when that host is down.
    targets: Vec<(IpAddr, Range<u64>)>,
    interval_s: u64,
    lan_down: Range<u64>,
    line_down: Range<u64>,
    /// When the provider's router replies, but forwards nothing.
    upstream_down: Range<u64>,
    /// The reply to a ping that is not lost on the LAN or the line.
    routers: fn(&HopPing) -> HopReply,
    /// A peer that sends a message every five seconds if it can.
    contact: Option<(IpAddr, Contact)>,
    reach: AddressFilter,
    position: HostPosition,
    saved: Option<Route>,
}

/// What the monitor did in a [`Scenario`].
#[derive(Debug, Default)]
struct Outcome {
    /// The numbers of failures that were counted and excused, by target.
    counted: Vec<usize>,
    excused: Vec<usize>,
    /// The seconds in which failures were counted.
    counted_in: Vec<u64>,
    /// The probes whose failures were counted.
    counted_probes: Vec<Observation>,
    /// The findings that were reported, and in which second.
    reports: Vec<(u64, Findings)>,
    pings: Vec<HopPing>,
    route: Option<Route>,
}

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn at(second: u64) -> Mono {
    Mono(second * S)
}

fn observation(target: usize, ip: IpAddr, is_answered: bool, started: Mono) -> Observation {
    Observation {
        target,
        ip: Some(ip),
        port: 22,
        host: host_no(&ip),
        is_datagram: false,
        is_dual_stack: false,
        has_fallen_back: false,
        response: if is_answered { Response::Answered } else { Response::Unanswered },
        is_rejected: false,
        first_packet: None,
        slow_ip: None,
        pings: 0,
        ping_rate: 0.0,
        started,
    }
}

fn crosses_line(ping: &HopPing) -> bool {
    ping.ttl > 1 && ping.destination != ip(GATEWAY)
}

fn home_routers(ping: &HopPing) -> HopReply {
    if ping.destination == ip(GATEWAY) {
        return HopReply::Echo(Duration::ZERO);
    }
    HopReply::TimeExceeded(ip(if ping.ttl == 1 { "192.168.1.1" } else { "198.51.100.1" }))
}

fn busybox(_: &HopPing) -> HopReply {
    HopReply::Lost
}

impl Scenario {
    fn new(addresses: &[&str]) -> Scenario {
        Scenario {
            targets: addresses.iter().map(|address| (ip(address), NEVER)).collect(),
            interval_s: 10,
            lan_down: NEVER,
            line_down: NEVER,
            upstream_down: NEVER,
            routers: home_routers,
            contact: None,
            reach: AddressFilter::default(),
            position: HostPosition::default(),
            saved: None,
        }
    }

    /// Adds targets that are down during the given seconds.
    fn with_dead(mut self, addresses: &[&str], down: Range<u64>) -> Scenario {
        self.targets.extend(addresses.iter().map(|address| (ip(address), down.clone())));
        self
    }

    fn is_reachable(&self, ip: IpAddr, second: u64) -> bool {
        let is_private = AddressScope::classify(ip, |_| false) == AddressScope::Private;
        let is_cut = self.line_down.contains(&second) || self.upstream_down.contains(&second);
        let is_guest = self.position.guests.iter().any(|guests| guests.contains(ip));
        is_guest || (!self.lan_down.contains(&second) && (is_private || !is_cut))
    }

    fn reply(&self, ping: &HopPing, second: u64) -> HopReply {
        let is_cut = crosses_line(ping) && self.line_down.contains(&second);
        if self.lan_down.contains(&second) || is_cut {
            return HopReply::Lost;
        }
        (self.routers)(ping)
    }

    /// Runs for 400 seconds. Unanswered probes take 900 ms.
    fn run(&self) -> Outcome {
        let count = self.targets.len();
        let mut monitor = PathMonitor::new(self.reach.clone(), |_| false);
        self.saved.inspect(|route| monitor.evidence.restore_route(*route));
        monitor.set_position(&[], self.position.clone());
        monitor.set_shortest_interval(Duration::from_secs(self.interval_s));
        for index in 0..count {
            monitor.reset_target(index, true);
        }
        let mut outcome =
            Outcome { counted: vec![0; count], excused: vec![0; count], ..Outcome::default() };
        let mut due: Vec<u64> = (0..count as u64).map(|index| S + index * 4 * STEP).collect();
        let mut probes: Vec<Option<(u64, Observation)>> = vec![None; count];
        let mut pings: Vec<(Mono, HopPing, HopReply)> = Vec::new();

        for now in (S..400 * S).step_by(STEP as usize).map(Mono) {
            let second = now.0 / S;
            for (target, (ip, down)) in self.targets.iter().enumerate() {
                if let Some((_, probe)) = probes[target].take_if(|(end, _)| *end <= now.0) {
                    monitor.record_result(probe, probe, now);
                }
                if probes[target].is_none() && due[target] <= now.0 {
                    let is_up = self.is_reachable(*ip, second) && !down.contains(&second);
                    let probe = observation(target, *ip, is_up, now);
                    probes[target] = Some((now.0 + if is_up { STEP } else { 18 * STEP }, probe));
                    due[target] = now.0 + self.interval_s * S;
                }
            }
            if let Some((ip, contact)) = self.contact
                && now.0 % (5 * S) == 0
                && self.is_reachable(ip, second)
            {
                monitor.record_contact(ip, contact, now);
            }
            while let Some(index) = pings.iter().position(|(end, ..)| *end <= now) {
                let (_, ping, reply) = pings.remove(index);
                monitor.record_ping(&ping, reply, now);
            }
            if monitor.next_at().is_some_and(|at| at <= now) {
                monitor.advance(now);
                for ping in monitor.take_pings(now) {
                    let reply = self.reply(&ping, second);
                    let end = if reply == HopReply::Lost { now.after(ping.timeout) } else { now };
                    pings.push((end, ping, reply));
                    outcome.pings.push(ping);
                }
            }
            while let Some(action) = monitor.next_action() {
                match action {
                    Action::Record { result, .. } if result.response == Response::Answered => {}
                    Action::Record { result, is_excused: true } => {
                        outcome.excused[result.target] += 1;
                    }
                    Action::Record { result, .. } => {
                        outcome.counted[result.target] += 1;
                        outcome.counted_in.push(second);
                        outcome.counted_probes.push(result);
                    }
                    Action::CrossCheck(target) | Action::Recheck(target) => due[target] = now.0,
                    Action::Report(findings) => outcome.reports.push((second, findings)),
                    Action::Quality(_)
                    | Action::Addresses(_)
                    | Action::Trace(_)
                    | Action::Save(_) => {}
                }
            }
        }
        outcome.route = monitor.evidence.main_routers().route;
        outcome
    }
}

impl Outcome {
    /// Returns the outcome as a manager sees it if no other place contradicts the agent. A doubt
    /// with evidence is then a fault of the line, and excuses the failures during it.
    fn settled(mut self) -> Outcome {
        for (_, findings) in &mut self.reports {
            let presumed = findings.doubt.and_then(|it| Some((it.since, it.evidence?)));
            let presumed = presumed.map(|(since, evidence)| Fault { since, evidence });
            findings.line = findings.line.or(presumed);
        }
        let faults = self.faults(|findings| findings.line);
        for probe in std::mem::take(&mut self.counted_probes) {
            let second = probe.started.0 / S;
            if faults.iter().any(|(_, seconds)| (seconds.start..=seconds.end).contains(&second)) {
                self.counted[probe.target] -= 1;
                self.excused[probe.target] += 1;
            }
        }
        self
    }

    /// Returns the evidence and the seconds of each fault of one part, which `part` selects.
    fn faults(&self, part: fn(&Findings) -> Option<Fault>) -> Vec<(PathEvidence, Range<u64>)> {
        let mut faults = Vec::new();
        let mut current = None;
        for (second, findings) in &self.reports {
            let previous: Option<Fault> = std::mem::replace(&mut current, part(findings));
            if let Some(fault) = previous.filter(|_| current.is_none()) {
                faults.push((fault.evidence, fault.since.0 / S..*second));
            }
        }
        faults.extend(current.map(|fault| (fault.evidence, fault.since.0 / S..400)));
        faults
    }

    /// Asserts that each part had at most the given fault, to within twelve seconds.
    #[track_caller]
    fn assert_faults(
        &self,
        lan: Option<(PathEvidence, Range<u64>)>,
        line: Option<(PathEvidence, Range<u64>)>,
    ) {
        let lan_faults = self.faults(|findings| findings.lan);
        let line_faults = self.faults(|findings| findings.line);
        for (found, expected) in [(lan_faults, lan), (line_faults, line)] {
            assert_eq!(found.len(), expected.iter().len(), "{:?}", self.reports);
            for ((evidence, seconds), (expected, truth)) in found.into_iter().zip(expected) {
                let is_close = seconds.start.abs_diff(truth.start) <= 12
                    && seconds.end.abs_diff(truth.end) <= 12;
                assert!(evidence == expected && is_close, "{evidence} {seconds:?}");
            }
        }
    }

    fn is_guessing(&self) -> bool {
        self.reports.last().is_some_and(|(_, findings)| findings.is_guessing)
    }

    /// Returns one letter per target: `x` if failures were counted, `o` if all were excused, and `+`
    /// if there were none.
    fn blame(&self) -> String {
        let mut letters = String::new();
        for (counted, excused) in self.counted.iter().zip(&self.excused) {
            letters.push(match (counted, excused) {
                (0, 0) => '+',
                (0, _) => 'o',
                _ => 'x',
            });
        }
        letters
    }
}

#[test]
fn a_cut_line_excuses_even_a_single_public_target() {
    for interval_s in [1, 10, 60] {
        let scenario = Scenario { line_down: 100..200, interval_s, ..Scenario::new(&[NAS, WEB]) };
        let outcome = scenario.run();
        assert_eq!(outcome.blame(), "+o", "every {interval_s}s");
        outcome.assert_faults(None, Some((Provider, 100..200)));
        assert!(!outcome.is_guessing());
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_short_cut_counts_against_no_target_and_is_reported() {
    // A shorter cut can fall between two pings.
    for length in 13..45 {
        for start in [100, 103, 108] {
            let cut = start..start + length;
            let line = Scenario { line_down: cut.clone(), ..Scenario::new(&[NAS, WEB]) };
            let lan = Scenario { lan_down: cut.clone(), ..Scenario::new(&[NAS, WEB]) };

            for outcome in [line.run(), lan.run()] {
                assert_eq!(outcome.counted, [0, 0], "{cut:?}");
                assert!(!outcome.reports.is_empty(), "{cut:?}");
            }
        }
    }
}

#[test]
fn short_cuts_that_overlap_count_against_no_target() {
    for (lan_down, line_down) in [(100..112, 100..124), (112..124, 100..124)] {
        let outcome = Scenario { lan_down, line_down, ..Scenario::new(&[NAS, WEB]) }.run();
        assert_eq!(outcome.counted, [0, 0]);
    }
}

#[test]
fn only_failures_behind_a_vpn_wait_for_the_verdict_on_the_line() {
    // Returns the second in which two failures have counted, and that in which the cut is reported.
    let run = |address, line_down| {
        let lans = vec!["192.168.1.0/24".parse().unwrap()];
        let position = HostPosition { lans, ..HostPosition::default() };
        let scenario = Scenario { line_down, position, interval_s: 5, ..Scenario::new(&[WEB]) };
        let outcome = scenario.with_dead(&[address], 100..200).run();
        let cut = outcome.reports.iter().find(|(_, findings)| findings.line.is_some());
        (outcome.counted_in[1], cut.map(|(second, _)| *second))
    };
    let (counted, reported) = run("10.8.0.1", 100..200);
    assert_eq!(Some(counted), reported);

    let (counted, reported) = run(NAS, 100..200);
    assert!(Some(counted) < reported, "a device waited until {counted}");

    let (counted, reported) = run("10.8.0.1", NEVER);
    assert!(counted <= 110 && reported.is_none(), "a tunnel alone waited until {counted}");
}

#[test]
fn a_dead_hoster_is_not_the_line() {
    let outcome = Scenario::new(&[NAS]).with_dead(&ONE_HOSTER, 100..200).run();
    assert_eq!(outcome.blame(), "+xxx");
    assert_eq!(outcome.excused, [0; 4]);
    outcome.assert_faults(None, None);
}

#[test]
fn three_silent_networks_are_the_line_unless_a_fourth_answers() {
    let outcome =
        Scenario { upstream_down: 100..200, ..Scenario::new(&THREE_NETWORKS) }.run().settled();
    assert_eq!(outcome.blame(), "ooo");
    outcome.assert_faults(None, Some((Networks, 100..200)));

    let outcome = Scenario::new(&["198.19.0.1"]).with_dead(&THREE_NETWORKS, 100..200).run();
    assert_eq!(outcome.blame(), "+xxx");
    outcome.assert_faults(None, None);
}

#[test]
fn networks_that_fail_one_after_another_are_not_the_line() {
    let [first, second, third] = THREE_NETWORKS;
    let scenario = Scenario::new(&[]).with_dead(&[first], 50..300).with_dead(&[second], 100..300);
    let outcome = scenario.with_dead(&[third], 150..300).run();
    assert_eq!(outcome.blame(), "xxx");
    outcome.assert_faults(None, None);
}

#[test]
fn a_silent_gateway_is_the_lan_only_if_nothing_answers() {
    let outcome = Scenario { lan_down: 100..200, ..Scenario::new(&[NAS, WEB]) }.run();
    assert_eq!(outcome.blame(), "oo");
    outcome.assert_faults(Some((Gateway, 100..200)), None);

    let routers = |ping: &HopPing| match ping.sent.0 / S {
        100..200 => HopReply::Lost,
        _ => home_routers(ping),
    };
    let outcome = Scenario { routers, line_down: 100..200, ..Scenario::new(&[NAS, WEB]) }.run();
    assert_eq!(outcome.blame(), "+o");
    outcome.assert_faults(None, Some((Gateway, 100..200)));
}

#[test]
fn a_gateway_that_drops_what_it_cannot_route_still_answers() {
    let routers = |ping: &HopPing| match ping.sent.0 / S {
        100..200 if ping.destination != ip(GATEWAY) => HopReply::Lost,
        _ => home_routers(ping),
    };
    for addresses in [&[NAS, WEB][..], &[WEB]] {
        let outcome = Scenario { routers, line_down: 100..200, ..Scenario::new(addresses) }.run();
        outcome.assert_faults(None, Some((Provider, 100..200)));
    }
}

#[test]
fn a_gateway_that_ignores_pings_to_its_own_address_is_reached_by_ttl() {
    let routers = |ping: &HopPing| match ping.sent.0 / S {
        40.. if ping.destination == ip(GATEWAY) => HopReply::Lost,
        _ => home_routers(ping),
    };
    let outcome = Scenario { routers, line_down: 100..200, ..Scenario::new(&[WEB]) }.run();
    outcome.assert_faults(None, Some((Provider, 100..200)));

    let reach = AddressFilter::parse([].into_iter(), ["192.168.0.0/16"].into_iter()).unwrap();
    let outcome = Scenario { reach, line_down: 100..200, ..Scenario::new(&[WEB]) }.run();
    outcome.assert_faults(None, Some((Provider, 100..200)));
    assert!(outcome.pings.iter().all(|ping| ping.destination == ip(WEB)));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_short_failure_of_the_lan_during_a_cut_counts_against_no_device() {
    for start in 100..110 {
        for length in 20..30 {
            let scenario =
                Scenario { line_down: 50..300, ..Scenario::new(&[NAS, WEB, DEVICES[1]]) };
            let outcome = Scenario { lan_down: start..start + length, ..scenario }.run();
            assert_eq!(outcome.counted, [0; 3], "{length}s from {start}");
        }
    }
}

#[test]
fn a_gateway_that_answers_as_a_target_is_not_silent() {
    let mut monitor = PathMonitor::<()>::default();
    let gateway = ip("192.168.1.1");
    monitor.reset_target(0, true);
    monitor.reset_target(1, true);
    let mut faults = Vec::new();
    for second in 1..200 {
        let now = Mono(second * S);
        let has_route = second < 100;
        if second % 5 == 0 {
            monitor.record_result(observation(0, ip("203.0.113.5"), has_route, now), (), now);
            monitor.record_result(observation(1, gateway, true, now), (), now);
        }
        for ping in monitor.take_pings(now) {
            let router = if ping.ttl == 1 { gateway } else { ip("198.51.100.1") };
            let reply = if has_route { HopReply::TimeExceeded(router) } else { HopReply::Lost };
            monitor.record_ping(&ping, reply, now);
        }
        monitor.advance(now);
        faults.extend(monitor.summary().findings.line.map(|fault| fault.evidence));
    }
    assert_eq!(faults.first(), Some(&PathEvidence::Provider));
}

#[test]
fn the_lan_and_the_line_fail_and_recover_independently() {
    let addresses = [DEVICES, ONE_HOSTER].concat();
    for (routers, lan, line) in
        [(home_routers as fn(&HopPing) -> HopReply, Gateway, Provider), (busybox, Guess, Guess)]
    {
        let scenario = Scenario { routers, line_down: 50..350, ..Scenario::new(&addresses) };
        let outcome = Scenario { lan_down: 150..250, ..scenario }.run().settled();
        assert_eq!(outcome.blame(), "oooooo");
        outcome.assert_faults(Some((lan, 150..250)), Some((line, 50..350)));
    }
}

#[test]
fn devices_that_die_while_the_line_is_down_are_down() {
    let scenario = Scenario { line_down: 50..350, ..Scenario::new(&[WEB]) };
    let outcome = scenario.with_dead(&DEVICES, 150..250).run();
    assert_eq!(outcome.blame(), "oxxx");
    outcome.assert_faults(None, Some((Provider, 50..350)));
}

#[test]
fn without_reference_points_three_distinct_addresses_are_a_guess() {
    for (addresses, expected) in
        [(&ONE_HOSTER[..], "+ooo"), (&ONE_HOSTER[..2], "+xx"), (&[WEB, WEB, WEB], "+xxx")]
    {
        let scenario = Scenario { routers: busybox, ..Scenario::new(&[NAS]) };
        let outcome = scenario.with_dead(addresses, 100..200).run().settled();
        assert_eq!(outcome.blame(), expected);
        assert!(outcome.is_guessing());
        outcome.assert_faults(None, (expected == "+ooo").then_some((Guess, 100..200)));
    }
}

#[test]
fn only_a_public_contact_proves_the_line() {
    for (address, contact, expected) in [
        ("198.19.0.1", Contact::ManagerMessage, "xxx"),
        ("198.19.0.1", Contact::ManagerDialled(65434, Dialled::Accepted), "xxx"),
        ("198.19.0.1", Contact::AgentMessage, "xxx"),
        ("192.168.1.2", Contact::ManagerMessage, "ooo"),
    ] {
        let contact = Some((ip(address), contact));
        let scenario = Scenario { routers: busybox, contact, ..Scenario::new(&[]) };
        assert_eq!(
            scenario.with_dead(&ONE_HOSTER, 100..200).run().settled().blame(),
            expected,
            "{contact:?}"
        );
    }
}

#[test]
fn a_remote_agent_that_falls_silent_counts_as_a_lost_address() {
    let contact = Some((ip("198.19.0.1"), Contact::AgentMessage));
    let site =
        Scenario { routers: busybox, line_down: 100..200, ..Scenario::new(&ONE_HOSTER[..2]) };
    assert_eq!(site.run().settled().blame(), "xx");
    assert_eq!(Scenario { contact, ..site }.run().settled().blame(), "oo");
}

#[test]
fn remote_agents_test_the_line_only_if_no_public_target_does() {
    let agent = ip("198.19.0.1");
    let contact = Some((agent, Contact::AgentMessage));
    let outcome = Scenario { contact, line_down: 100..200, ..Scenario::new(&[NAS]) }.run();
    outcome.assert_faults(None, Some((Provider, 100..200)));
    let outcome = Scenario { contact, upstream_down: 100..200, ..Scenario::new(&[NAS]) }.run();
    outcome.assert_faults(None, None);
    assert!(outcome.reports.iter().all(|(_, findings)| findings.doubt.is_none()));

    let outcome = Scenario { contact, ..Scenario::new(&[NAS, WEB]) }.run();
    assert!(outcome.pings.iter().all(|ping| ping.destination != agent));
}

#[test]
fn the_router_is_followed_through_a_failure_even_while_devices_answer() {
    use crate::model::RouterState::{Down, Up};
    type Routers = fn(&HopPing) -> HopReply;
    fn dead_during(seconds: Range<u64>, ping: &HopPing) -> HopReply {
        if seconds.contains(&(ping.sent.0 / S)) { HopReply::Lost } else { home_routers(ping) }
    }
    let cases: [(Routers, &[_]); 3] = [
        (home_routers, &[(Up, 100)]),
        (|ping| dead_during(100..150, ping), &[(Down, 100), (Up, 150)]),
        (|ping| dead_during(150..300, ping), &[(Up, 100), (Down, 150)]),
    ];
    for (routers, expected) in cases {
        let outcome = Scenario { routers, line_down: 100..300, ..Scenario::new(&[NAS, WEB]) }.run();
        let mut found: Vec<_> = outcome.reports.iter().filter_map(|(_, it)| it.router).collect();
        found.dedup();
        let found: Vec<_> = found.iter().map(|it| (it.state, it.since.0 / S / 25 * 25)).collect();
        assert_eq!(found[..expected.len()], *expected);
        assert!(found.len() <= expected.len() + 1, "{found:?}");
    }
}

#[test]
fn a_container_on_this_host_says_nothing_about_the_lan_and_is_never_excused() {
    let container = "172.17.0.2";
    let guests = vec!["172.17.0.0/16".parse().unwrap()];
    let position = HostPosition { guests, ..HostPosition::default() };
    let site = Scenario { position, lan_down: 100..200, ..Scenario::new(&[NAS, WEB]) };
    let outcome = site.with_dead(&[container], 150..190).run();
    assert_eq!(outcome.blame(), "oox");
    outcome.assert_faults(Some((Gateway, 100..200)), None);
}

#[test]
fn behind_a_vpn_the_routers_are_those_on_the_way_to_its_server() {
    let server = ip("198.19.0.50");
    let position = HostPosition { vpn_server: Some(server), ..HostPosition::default() };
    let outcome = Scenario { position, line_down: 100..200, ..Scenario::new(&[WEB]) }.run();
    outcome.assert_faults(None, Some((Provider, 100..200)));
    let mut limited = outcome.pings.iter().filter(|ping| ping.ttl < 64);
    assert!(limited.all(|ping| ping.destination == server));
}

#[test]
fn a_public_manager_is_enough_to_measure_the_line() {
    let contact = Some((ip("198.19.0.1"), Contact::ManagerMessage));
    let outcome = Scenario { contact, line_down: 100..200, ..Scenario::new(&[NAS]) }.run();
    outcome.assert_faults(None, Some((Provider, 100..200)));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_manager_in_the_lan_says_nothing_about_the_line() {
    let contact = Some((ip("192.168.1.2"), Contact::ManagerMessage));
    for start in 100..110 {
        let site = Scenario { line_down: start..200, ..Scenario::new(&[NAS, WEB]) };
        let alone = site.run();
        let outcome = Scenario { contact, ..site }.run();
        assert_eq!((outcome.blame(), outcome.reports), (alone.blame(), alone.reports), "{start}");
    }
}

#[test]
fn a_router_that_stops_replying_excuses_nothing() {
    let routers = |ping: &HopPing| match ping.ttl {
        2.. if ping.sent.0 > 50 * S => HopReply::Lost,
        _ => home_routers(ping),
    };
    let outcome = Scenario { routers, ..Scenario::new(&[]) }.with_dead(&[WEB], 200..300).run();
    assert_eq!(outcome.blame(), "x");
    outcome.assert_faults(None, None);
    assert!(outcome.is_guessing());
}

#[test]
fn a_router_that_drops_some_pings_hides_no_outage() {
    let routers = |ping: &HopPing| match ping.sent.0 / S {
        second @ 50.. if second / 10 % 2 == 0 => HopReply::Lost,
        _ => home_routers(ping),
    };
    let outcome = Scenario { routers, ..Scenario::new(&[]) }.with_dead(&[WEB], 100..200).run();
    assert_eq!(outcome.excused, [0]);
    outcome.assert_faults(None, None);
}

#[test]
fn a_router_without_a_route_still_shows_how_far_the_path_works() {
    let gateway_has_no_route = |ping: &HopPing| match ping.sent.0 / S {
        100..200 => HopReply::Unreachable(ip("192.168.1.1")),
        _ => home_routers(ping),
    };
    let scenario = Scenario { routers: gateway_has_no_route, ..Scenario::new(&[]) };
    let outcome = scenario.with_dead(&[WEB], 100..200).run();
    outcome.assert_faults(None, Some((Provider, 100..200)));

    let provider_has_no_route = |ping: &HopPing| match ping.sent.0 / S {
        100..200 if ping.ttl > 1 => HopReply::Unreachable(ip("198.51.100.1")),
        _ => home_routers(ping),
    };
    let scenario = Scenario { routers: provider_has_no_route, ..Scenario::new(&[]) };
    assert_eq!(scenario.with_dead(&[WEB], 100..200).run().blame(), "x");
}

#[test]
fn the_outer_point_is_the_first_provider_address_beyond_the_gateway() {
    fn exceeded(address: &str) -> HopReply {
        HopReply::TimeExceeded(ip(address))
    }
    type Routers = fn(&HopPing) -> HopReply;
    let cases: [(Routers, Option<u64>); 7] = [
        (|_| exceeded("198.51.100.1"), Some(2)),
        (|ping| exceeded(if ping.ttl < 4 { "10.0.0.1" } else { "100.64.0.1" }), Some(4)),
        (
            |ping| if (2..5).contains(&ping.ttl) { HopReply::Lost } else { home_routers(ping) },
            Some(5),
        ),
        (
            |ping| if ping.ttl > 1 { HopReply::Echo(Duration::ZERO) } else { home_routers(ping) },
            None,
        ),
        (|_| HopReply::Unreachable(ip("198.51.100.1")), None),
        (|_| exceeded("10.0.0.1"), None),
        (|_| HopReply::Unusable, None),
    ];
    for (index, (routers, outer_ttl)) in cases.into_iter().enumerate() {
        let outcome = Scenario { routers, ..Scenario::new(&[WEB]) }.run();
        assert_eq!(outcome.route.map(|route| route.outer_ttl), outer_ttl, "case {index}");
        assert_eq!(outcome.is_guessing(), outer_ttl.is_none(), "case {index}");
        let found = outcome.pings.iter().find(|ping| Some(ping.ttl.into()) == outer_ttl);
        assert!(found.is_none_or(|ping| ping.sent.0 < 11 * S), "case {index}");
    }
}

#[test]
fn pings_follow_the_shortest_interval_within_limits() {
    for (interval_s, expected) in [(0, 370..400), (3, 125..140), (10, 38..45), (120, 38..45)] {
        let outcome = Scenario { interval_s, line_down: 100..200, ..Scenario::new(&[WEB]) }.run();
        let pings = outcome.pings.iter().filter(|ping| ping.purpose != Purpose::Trace);
        let outer: Vec<&HopPing> = pings.filter(|ping| ping.ttl == 2).collect();
        assert!(expected.contains(&outer.len()), "every {interval_s}s: {}", outer.len());
        assert!(outer.windows(2).all(|pair| pair[1].sent.0 - pair[0].sent.0 >= S));
    }
}

#[test]
fn pings_only_go_towards_allowed_public_addresses_of_targets_and_managers() {
    let saved = Some(Route { outer_ttl: 2, has_gateway: true, is_ipv6: false, gateway: None });
    let manager = Some((ip(WEB), Contact::ManagerMessage));
    let reach = AddressFilter::parse(["192.168.0.0/16"].into_iter(), [].into_iter()).unwrap();
    for scenario in [
        Scenario { saved, ..Scenario::new(&DEVICES) },
        Scenario { saved, contact: manager, reach: reach.clone(), ..Scenario::new(&[NAS]) },
        Scenario {
            saved,
            contact: Some((ip(WEB), Contact::AgentMessage)),
            reach: reach.clone(),
            ..Scenario::new(&[NAS])
        },
        Scenario { reach: reach.clone(), ..Scenario::new(&[NAS]) }.with_dead(&[WEB], ALWAYS),
    ] {
        assert_eq!(scenario.run().pings, []);
    }
}

#[test]
fn pings_stop_when_the_last_public_target_is_removed() {
    let saved = Some(Route { outer_ttl: 2, has_gateway: true, is_ipv6: false, gateway: None });
    let mut monitor = PathMonitor::default();
    saved.inspect(|route| monitor.evidence.restore_route(*route));
    monitor.reset_target(0, true);
    let probe = observation(0, ip(WEB), true, Mono(S));
    monitor.record_result(probe, (), Mono(S));
    assert!(monitor.next_at().is_some());
    monitor.reset_target(0, false);
    assert_eq!(monitor.take_pings(Mono(100 * S)), []);
}

#[test]
fn a_saved_route_covers_an_agent_that_starts_during_a_cut() {
    let saved = Some(Route { outer_ttl: 2, has_gateway: true, is_ipv6: false, gateway: None });
    let outcome = Scenario { saved, line_down: 0..100, ..Scenario::new(&[NAS, WEB]) }.run();
    assert_eq!(outcome.blame(), "+o");
    outcome.assert_faults(None, Some((Provider, 0..100)));
}

#[test]
fn a_cut_line_only_explains_the_absence_of_a_manager_beyond_it() {
    for (manager, expected) in [("198.19.0.1", true), ("192.168.1.2", false)] {
        let mut monitor = PathMonitor::<()>::default();
        monitor.record_contact(ip(manager), Contact::ManagerMessage, Mono(S));
        assert!(!monitor.is_cut_off_from_managers());
        monitor.state[LINE].phase = Phase::Down(Fault { since: Mono(2 * S), evidence: Provider });
        assert_eq!(monitor.is_cut_off_from_managers(), expected, "{manager}");
    }
}

#[test]
fn an_ongoing_fault_is_reported_again_every_half_hour() {
    let mut monitor = PathMonitor::default();
    for target in 0..DEVICES.len() {
        monitor.reset_target(target, true);
    }
    for (target, address) in DEVICES.into_iter().enumerate() {
        let probe = observation(target, ip(address), false, Mono(S));
        monitor.record_result(probe, (), Mono(2 * S));
    }
    let mut reports = 0;
    while let Some(now) = monitor.next_at().filter(|at| at.0 < 4000 * S) {
        monitor.advance(now);
        while let Some(action) = monitor.next_action() {
            reports += usize::from(matches!(action, Action::Report(Findings { lan: Some(_), .. })));
        }
    }
    assert_eq!(reports, 3);
}

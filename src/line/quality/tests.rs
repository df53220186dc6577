//! Tests which packets the meter counts, which hosts it measures, and what it sends to do so.

use std::net::IpAddr;
use std::time::Duration;

use super::meter::{FirstPacket, LineMeter};
use super::samples::{Fate, ROUTER, Sample, SampleLog, Source};
use super::symptoms::Degradation;
use crate::model::Mono;
use crate::model::line::{LineQuality, LossPlace};
use crate::probe::hop::{HopPing, HopReply, Purpose};

const S: u64 = 1_000_000;
const MANAGER: &str = "198.19.0.1";
const NAS: &str = "192.168.1.10";
const WEB: &str = "203.0.113.10";
const ONE_HOSTER: [&str; 2] = [WEB, "203.0.113.20"];
const THREE_NETWORKS: [&str; 3] = [WEB, "192.0.2.10", "198.18.0.10"];
const ECHO: HopReply = HopReply::Echo(Duration::from_millis(20));
const ANSWERED: FirstPacket = FirstPacket::Answered(Some(20_000));

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn at(second: u64) -> Mono {
    Mono(second * S)
}

fn offer(meter: &mut LineMeter, host: &str, second: u64) {
    meter.offer_host(ip(host), host == MANAGER, at(second));
}

fn meter(hosts: &[&str]) -> LineMeter {
    let mut meter = LineMeter::default();
    hosts.iter().for_each(|host| offer(&mut meter, host, 0));
    meter
}

fn ping(host: &str, purpose: Purpose, second: u64) -> HopPing {
    HopPing::direct(ip(host), purpose, at(second))
}

fn ping_router(meter: &mut LineMeter, purpose: Purpose, second: u64, has_replied: bool) {
    let reply = if has_replied { HopReply::TimeExceeded(ip(NAS)) } else { HopReply::Lost };
    meter.record_ping(&ping(WEB, purpose, second), reply, at(second));
}

/// Records a ping of `host` for each letter, one a second: `.` is answered, `x` is lost, `n` is not
/// sent, and `?` finds no `ping` program.
fn echoes(meter: &mut LineMeter, host: &str, letters: &str) {
    for (second, letter) in (1..).zip(letters.chars()) {
        let reply = match letter {
            '.' => ECHO,
            'x' => HopReply::Lost,
            'n' => HopReply::NotSent,
            _ => HopReply::Unusable,
        };
        meter.record_ping(&ping(host, Purpose::Echo, second), reply, at(second));
    }
}

fn figures(meter: &LineMeter) -> LineQuality {
    meter.quality(at(100)).unwrap().figures
}

/// Returns those of `hosts` whose probes are measured.
fn measured<'h>(meter: &mut LineMeter, hosts: &[&'h str]) -> Vec<&'h str> {
    let mut measured = Vec::new();
    for host in hosts {
        let before = meter.quality(at(1_010)).unwrap().figures.sent;
        meter.record_probe(ip(host), 0, ANSWERED, at(1_000));
        if meter.quality(at(1_010)).unwrap().figures.sent > before {
            measured.push(*host);
        }
    }
    measured
}

#[test]
fn four_hosts_are_measured_in_as_many_networks_as_possible() {
    let [a, b, c, d, e] = ["192.1.0.1", "192.2.0.1", "192.3.0.1", "192.4.0.1", "192.5.0.1"];
    let [near_a, near_c, vpn, other_vpn] = ["192.1.0.2", "192.3.0.2", "10.8.0.1", "10.9.0.1"];
    for (what, first, (new, second), expected) in [
        ("no vacancy", &[a, b, c, d][..], (e, 300), &[a, b, c, d][..]),
        ("a host has stopped responding", &[a, b, c, d], (e, 301), &[a, b, c, e]),
        ("a new network", &[a, near_a, c, d], (e, 1), &[a, c, d, e]),
        ("a known network", &[a, near_a, c, d], (near_c, 1), &[a, near_a, c, d]),
        ("a public host replaces a private one", &[vpn], (a, 1), &[a]),
        ("a private host joins no public one", &[a], (vpn, 1), &[a]),
        ("nor another private one", &[vpn], (other_vpn, 1), &[vpn]),
    ] {
        let mut meter = meter(first);
        offer(&mut meter, new, second);
        assert_eq!(measured(&mut meter, &[first, &[new]].concat()), expected, "{what}");
    }

    let mut meter = meter(&[a, b, c, d]);
    offer(&mut meter, d, 200);
    meter.record_ping(&ping(c, Purpose::Echo, 200), ECHO, at(200));
    offer(&mut meter, e, 301);
    assert_eq!(measured(&mut meter, &[a, b, c, d, e]), [a, c, d, e]);
}

#[test]
fn a_manager_that_ignores_pings_gets_connections_even_if_its_host_is_also_a_target() {
    for (offers, expected) in
        [([false, true], true), ([true, false], true), ([false, false], false)]
    {
        let mut meter = LineMeter::default();
        for is_manager in offers {
            meter.offer_host(ip(MANAGER), is_manager, at(0));
        }
        echoes(&mut meter, MANAGER, "xxx");
        assert_eq!(meter.connections().is_some(), expected, "{offers:?}");
    }
}

#[test]
fn one_target_per_host_is_followed_at_most_once_a_second() {
    for (target, later_ms, sent) in [(0, 899, 1), (0, 900, 2), (1, 19_999, 1), (1, 20_000, 2)] {
        let mut meter = meter(&[WEB]);
        meter.record_probe(ip(WEB), 0, ANSWERED, at(1));
        meter.record_probe(ip(WEB), target, ANSWERED, Mono(S + 1_000 * later_ms));
        assert_eq!(figures(&meter).sent, sent, "{target} after {later_ms} ms");
    }
}

#[test]
fn a_slow_handshake_is_a_loss_only_if_it_matches_a_retransmission() {
    for (usual_ms, packet, lost) in [
        (20, FirstPacket::Lost, 1),
        (20, FirstPacket::Late(1_020_000), 1),
        (20, FirstPacket::Late(3_100_000), 1),
        (20, FirstPacket::Late(1_500_000), 0),
        (500, FirstPacket::Late(1_500_000), 1),
        (900, FirstPacket::Late(1_000_000), 0),
        // On a line that is slow anyway, neither that nor a timeout shows a loss.
        (2_000, FirstPacket::Late(3_000_000), 0),
        (2_000, FirstPacket::Lost, 0),
    ] {
        let mut meter = meter(&[WEB]);
        meter.record_probe(ip(WEB), 0, FirstPacket::Answered(Some(1_000 * usual_ms)), at(1));
        meter.record_probe(ip(WEB), 0, packet, at(2));
        meter.record_probe(ip(WEB), 0, ANSWERED, at(3));
        assert_eq!(figures(&meter).lost, lost, "{packet:?} after {usual_ms} ms");
    }
}

#[test]
fn a_lost_ping_counts_only_for_a_host_that_answers_pings() {
    for (letters, lost, is_left_alone) in [
        ("xx.", 0, false),
        (".x.", 1, false),
        (".n.", 0, false),
        (".?x.", 0, false),
        (".x.x.", 2, false),
        ("xxxx", 0, false),
        ("xxxxx", 0, true),
        ("?", 0, true),
    ] {
        let mut meter = meter(&[WEB]);
        assert_eq!(meter.take_pings(at(0)).len(), 1);
        echoes(&mut meter, WEB, letters);
        assert_eq!(figures(&meter).lost, lost, "{letters}");
        assert_eq!(meter.take_pings(at(599)).is_empty(), is_left_alone, "{letters}");
        assert_eq!(meter.take_pings(at(600)).len(), 1, "{letters}");
    }
}

#[test]
fn a_manager_is_measured_with_connections_only_if_it_ignores_pings() {
    let stopped = format!(".{}", "x".repeat(62));
    for (letters, expected) in
        [("", false), (".", false), (".x", false), ("x", true), ("?", true), (&stopped, true)]
    {
        for host in [MANAGER, WEB] {
            let mut meter = meter(&[host]);
            echoes(&mut meter, host, letters);
            let expected = expected && host == MANAGER;
            let every_minute = (ip(MANAGER), Duration::from_mins(1));
            assert_eq!(meter.connections(), expected.then_some(every_minute), "{host} {letters}");
        }
    }

    // The router and another host are enough to notice loss.
    for (hosts, has_router, expected) in [
        (&[MANAGER, WEB][..], true, false),
        (&[MANAGER, WEB], false, true),
        (&[MANAGER], true, true),
    ] {
        let mut meter = meter(hosts);
        echoes(&mut meter, MANAGER, "x");
        ping_router(&mut meter, Purpose::Outer, 1, has_router);
        assert_eq!(meter.connections().is_some(), expected, "{hosts:?} {has_router}");
    }
}

#[test]
fn only_loss_that_the_hosts_share_counts() {
    for (name, packets, lost) in [
        ("shared loss", ["..x...x...", ".x......x."], 4),
        ("one lossy host", ["..x...x...", ".........."], 0),
        ("a host's outage", [".x.......x.", "...xxxxx..."], 0),
        ("an outage that may follow", ["......xx", "......xx"], 0),
        ("a single short cut", ["...xxx....", "...xxx...."], 0),
    ] {
        let mut meter = meter(&THREE_NETWORKS[..2]);
        for (host, letters) in THREE_NETWORKS.into_iter().zip(packets) {
            echoes(&mut meter, host, letters);
        }
        assert_eq!(figures(&meter).lost, lost, "{name}");
    }
}

#[test]
fn a_loss_at_the_end_of_a_period_is_reported_in_the_next() {
    let mut meter = meter(&[WEB]);
    echoes(&mut meter, WEB, ".x");
    assert_eq!(meter.advance(at(20)).unwrap().figures.lost, 0);
    meter.record_ping(&ping(WEB, Purpose::Echo, 21), ECHO, at(21));
    assert_eq!((figures(&meter).sent, figures(&meter).lost), (2, 1));
}

#[test]
fn the_run_time_of_ping_is_no_round_trip_to_the_gateway() {
    for (ttl, reply, expected) in
        [(1, HopReply::TimeExceeded(ip(NAS)), None), (64, ECHO, Some(20_000))]
    {
        let mut meter = meter(&[WEB]);
        meter.record_ping(&HopPing { ttl, ..ping(NAS, Purpose::Gateway, 1) }, reply, at(2));
        let gateway = meter.advance(at(20)).unwrap().figures.gateway;
        assert_eq!(gateway.map(|gateway| gateway.p50_us), expected);
    }
}

#[test]
fn a_figure_is_confirmed_by_a_second_network_or_by_the_router() {
    for (hosts, router, is_confirmed) in [
        (&ONE_HOSTER[..2], "", false),
        (&THREE_NETWORKS[..2], "", true),
        (&[WEB], "....", true),
        // While the line is calm, nothing suggests that the router limits its replies.
        (&[WEB], ".x.x.", true),
    ] {
        let mut meter = meter(hosts);
        hosts.iter().for_each(|host| echoes(&mut meter, host, "..."));
        for (round, letter) in (1..).zip(router.chars()) {
            ping_router(&mut meter, Purpose::Outer, 10 * round, letter == '.');
        }
        assert_eq!(figures(&meter).unconfirmed, !is_confirmed, "{hosts:?} {router}");
    }
}

#[test]
fn without_a_gateway_to_ping_the_devices_show_loss_in_the_lan() {
    for (has_gateway, device_loses, expected) in [
        (false, true, LossPlace::Lan),
        (false, false, LossPlace::Line),
        (true, true, LossPlace::Line),
    ] {
        let hosts = &THREE_NETWORKS[..2];
        let mut meter = meter(hosts);
        for second in 1..150 {
            for (offset, host) in (0..).zip(hosts) {
                let reply = if second % 3 == offset { HopReply::Lost } else { ECHO };
                meter.record_ping(&ping(host, Purpose::Echo, second), reply, at(second));
            }
            if has_gateway {
                ping_router(&mut meter, Purpose::Gateway, second, true);
            }
            let is_late = device_loses && second % 3 == 2;
            let packet = if is_late { FirstPacket::Late(S) } else { ANSWERED };
            meter.record_device_probe(packet, at(second));
            // Further devices in the same second must not dilute the loss.
            (0..9).for_each(|_| meter.record_device_probe(ANSWERED, at(second)));
            meter.advance(at(second));
            if meter.has_heavy_loss() {
                break;
            }
        }
        assert_eq!(meter.place(), Some(expected), "{has_gateway} {device_loses}");
    }
}

#[test]
fn the_packets_of_an_outage_are_discarded_even_if_they_are_reported_later() {
    let mut meter = meter(&[WEB]);
    echoes(&mut meter, WEB, ".xxxx");
    meter.discard_outage(at(2), at(10));
    meter.record_ping(&ping(WEB, Purpose::Echo, 9), HopReply::Lost, at(9));
    assert_eq!(meter.take_pings(at(10)).len(), 1);
    assert_eq!(meter.take_pings(at(11)).len(), 1, "the host doesn't ignore pings");
    meter.record_ping(&ping(WEB, Purpose::Echo, 11), ECHO, at(11));
    assert_eq!(figures(&meter).lost, 0);
}

#[test]
fn a_degradation_and_the_records_end_with_the_last_host() {
    let mut meter = meter(&[WEB]);
    meter.resume(
        Some(Degradation { since: at(0), place: LossPlace::Line, lossy_at: at(0) }),
        Default::default(),
    );
    assert_eq!(meter.advance(at(1)), None);
    meter.retain_hosts(|_| false);
    assert_eq!(meter.advance(at(2)).unwrap().degraded, None);
    assert_eq!((meter.period_end(), meter.round_at()), (None, None));
}

#[test]
fn a_stray_loss_is_one_among_replies_that_no_rate_limit_explains() {
    for (purpose, packets, expected) in [
        (Purpose::Echo, "..x.", true),
        (Purpose::ExtraEcho, "..x.", true),
        (Purpose::Sample, "..x.", false),
        (Purpose::Outer, "..x.", true),
        (Purpose::ExtraOuter, "..x.", false),
        (Purpose::Echo, ".xxx", false),
        (Purpose::Outer, "x...", false),
    ] {
        let mut meter = meter(&[WEB]);
        for (round, letter) in (0..).zip(packets.chars()) {
            let reply = if letter == 'x' { HopReply::Lost } else { ECHO };
            meter.record_ping(&ping(WEB, purpose, 10 * round), reply, at(10 * round));
        }
        assert_eq!(meter.has_stray_loss(ip(NAS), at(35)), expected, "{purpose:?} {packets}");
    }

    for (letters, except, expected) in
        [(".x.", NAS, true), (".x.", WEB, false), ("..x", NAS, false)]
    {
        let mut meter = meter(&[WEB]);
        echoes(&mut meter, WEB, letters);
        assert_eq!(meter.has_stray_loss(ip(except), at(5)), expected, "{letters} {except}");
    }
}

#[test]
fn the_packet_log_is_limited_by_age_and_by_size() {
    let count = |packets: u64, spacing_us: u64| {
        let mut log = SampleLog::default();
        for sent in (0..packets).map(|n| Mono(n * spacing_us)) {
            log.add(Sample {
                sent,
                point: ROUTER,
                fate: Fate::Answered,
                source: Source::Expiry,
                is_evidence: true,
            });
        }
        log.during(at(0)..at(5_000)).len()
    };
    assert_eq!([count(200, 10 * S), count(9_000, 1)], [181, 8_192]);
}

#[test]
fn a_lossy_host_is_avoided_only_until_its_losses_have_aged_out() {
    let [lossy, clean, _] = THREE_NETWORKS;
    let mut meter = meter(&[lossy, clean]);
    let mut pinged = Vec::new();
    for second in (5..=2_100).step_by(5) {
        let reply = if second <= 200 && second % 10 == 0 { HopReply::Lost } else { ECHO };
        meter.record_ping(&ping(lossy, Purpose::Echo, second), reply, at(second));
        meter.record_ping(&ping(clean, Purpose::Echo, second), ECHO, at(second));
        meter.advance(at(second));
        if second % 1_050 == 0 {
            pinged.extend(meter.take_pings(at(second)).iter().map(|ping| ping.destination));
        }
    }
    assert_eq!(pinged, [ip(clean), ip(lossy)]);
}

//! Feeds the meter the round trips of poor lines, and of lines that only look poor.
//!
//! `TCPMON_SCALE` sets the number of runs behind each statistical claim.

use std::time::Duration;

use super::super::meter::{FirstPacket, LineMeter, Quality};
use super::*;
use crate::model::line::{LineSettings, LossPlace};
use crate::model::symptom::{Grade, LineCondition, Symptom, SymptomSettings};
use crate::probe::hop::{HopPing, HopReply, Purpose};
use crate::sim::scaled;
use crate::sys::clock::simulated::SeededRng;

const GATEWAY: &str = "192.168.1.1";
/// The second in which the trouble begins.
const ONSET: u64 = 300;
const TICK_US: u64 = 200_000;
const DEFAULTS: SymptomSettings = SymptomSettings {
    has_defaults: true,
    has_loss_limit: false,
    latency_limit_us: None,
    is_backup: false,
};

/// How far a packet goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Hop {
    Gateway,
    Router,
    Manager,
    /// The target with this index.
    Target(usize),
}

#[derive(Debug, Clone, Copy)]
struct Packet {
    hop: Hop,
    /// The seconds since [`ONSET`].
    second: u64,
    /// A random number below 1,000.
    dice: u64,
    is_probe: bool,
}

/// Returns the milliseconds by which the trouble delays a packet, or `None` if it is lost.
type Trouble<'t> = &'t dyn Fn(Packet) -> Option<u64>;

#[derive(Debug, Clone, Copy)]
struct Site {
    /// The number of public targets, which are probed every ten seconds.
    targets: usize,
    settings: SymptomSettings,
    /// The seconds after the onset for which the site runs.
    length_s: u64,
    seed: u64,
}

const SHOP: Site = Site { targets: 3, settings: DEFAULTS, length_s: 900, seed: 1 };
const BARE: Site = Site { targets: 0, ..SHOP };

#[derive(Debug, Default)]
struct Log {
    /// The records from the onset on, with the seconds since then.
    records: Vec<(u64, Quality)>,
    /// The number of samples across the line since the onset.
    samples: u64,
}

impl Log {
    /// Returns the second in which the line was first degraded, and its condition then.
    fn first(&self) -> Option<(u64, LineCondition)> {
        self.records.iter().find_map(|(second, Quality { figures, degraded })| {
            let heavy = degraded.map(|_| LineCondition::heavy_loss(figures.place));
            Some((*second, heavy.or(figures.symptoms.values().next().map(|it| it.condition))?))
        })
    }

    /// Returns the symptoms that were ever recorded, apart from heavy loss.
    fn symptoms(&self) -> Vec<Symptom> {
        let mut found = Symptom::ALL.to_vec();
        found.retain(|symptom| {
            self.records.iter().any(|(_, it)| it.figures.symptoms[*symptom].is_some())
        });
        found
    }
}

impl Site {
    fn run(self, trouble: Trouble<'_>) -> Log {
        let mut meter = LineMeter::default();
        meter.configure(LineSettings { symptoms: self.settings, ..LineSettings::default() });
        let mut rng = SeededRng::new(self.seed);
        let mut round_trip = |hop, is_probe, now: Mono| {
            let usual_ms = match hop {
                Hop::Gateway => 1,
                Hop::Target(1..) => 250,
                _ => 20,
            };
            let delay_ms = match (now.0 / S).checked_sub(ONSET) {
                Some(second) => trouble(Packet { hop, second, dice: rng.below(1000), is_probe })?,
                None => 0,
            };
            Some(Duration::from_millis(usual_ms + delay_ms))
        };

        let mut log = Log::default();
        let mut in_flight: Vec<(Mono, HopPing, HopReply)> = Vec::new();
        for now in (S..(ONSET + self.length_s) * S).step_by(TICK_US as usize).map(Mono) {
            for (arrived, ping, reply) in in_flight.iter().filter(|(arrival, ..)| *arrival <= now) {
                match ping.purpose {
                    Purpose::Sample => meter.record_sample(ping, *reply, *arrived),
                    Purpose::Echo | Purpose::ExtraEcho => meter.record_echo(ping, *reply, *arrived),
                    _ => meter.record_router_ping(ping, *reply, *arrived),
                }
            }
            in_flight.retain(|(arrival, ..)| *arrival > now);

            meter.offer_host(ip_of(Hop::Manager), true, now);
            for target in
                (0..self.targets).filter(|no| now.0 % (10 * S) == (3 * *no as u64 + 2) * S)
            {
                let hop = Hop::Target(target);
                let took = round_trip(hop, true, now).map(|took| took.as_micros() as u64);
                meter.offer_host(ip_of(hop), false, now);
                meter.record_probe(
                    ip_of(hop),
                    target,
                    took.map_or(FirstPacket::Lost, FirstPacket::of_handshake),
                    now,
                );
            }
            if let Some(quality) = meter.advance(now).filter(|_| now >= at(ONSET)) {
                log.records.push((now.0 / S - ONSET, *quality));
            }
            for ping in pings_due(&mut meter, now) {
                let hop = hop_of(&ping);
                let is_counted = ping.purpose == Purpose::Sample && hop != Hop::Gateway;
                log.samples += u64::from(is_counted && now >= at(ONSET));
                let took = round_trip(hop, false, now).filter(|took| *took < ping.timeout);
                let reply = match took {
                    Some(_) if hop == Hop::Router => HopReply::TimeExceeded(ping.destination),
                    Some(took) => HopReply::Echo(took),
                    None => HopReply::Lost,
                };
                in_flight.push((now.after(took.unwrap_or(ping.timeout)), ping, reply));
            }
        }
        log
    }
}

/// Returns the pings that the meter wants, and those of the routers.
fn pings_due(meter: &mut LineMeter, now: Mono) -> Vec<HopPing> {
    let mut pings = Vec::new();
    let mut routers = Vec::new();
    if meter.round_at().is_some_and(|due| due <= now) {
        pings = meter.take_pings(now);
        routers = vec![Purpose::ExtraGateway, Purpose::ExtraOuter];
        routers.retain(|purpose| meter.wants_router_ping(*purpose));
    }
    if now.0 % (10 * S) == 0 {
        routers = vec![Purpose::Gateway, Purpose::Outer];
    }
    for purpose in routers {
        let ping = HopPing::direct(ip(GATEWAY), purpose, now);
        let is_outer = matches!(purpose, Purpose::Outer | Purpose::ExtraOuter);
        pings.push(if is_outer { HopPing { ttl: 2, ..ping } } else { ping });
    }
    pings.extend(meter.take_samples(now));
    pings
}

fn ip_of(hop: Hop) -> IpAddr {
    match hop {
        Hop::Target(no) => [192, no as u8 + 1, 2, 10].into(),
        _ => [198, 19, 0, 1].into(),
    }
}

fn hop_of(ping: &HopPing) -> Hop {
    if !ping.is_direct() {
        return Hop::Router;
    }
    let mut hosts = [Hop::Manager].into_iter().chain((0..3).map(Hop::Target));
    hosts.find(|hop| ip_of(*hop) == ping.destination).unwrap_or(Hop::Gateway)
}

fn loss(per_mille: u64) -> impl Fn(Packet) -> Option<u64> {
    move |packet| (packet.dice >= per_mille).then_some(0)
}

fn delay(ms: u64) -> impl Fn(Packet) -> Option<u64> {
    move |_| Some(ms)
}

/// Returns a gap of `length_s` about every two minutes, in which packets have this `fate`.
fn gaps(length_s: u64, fate: Option<u64>) -> impl Fn(Packet) -> Option<u64> {
    move |packet| if packet.second % 117 < length_s { fate } else { Some(0) }
}

/// Restricts `trouble` to the packets for which `applies` is true.
fn only(
    applies: impl Fn(Packet) -> bool,
    trouble: impl Fn(Packet) -> Option<u64>,
) -> impl Fn(Packet) -> Option<u64> {
    move |packet| if applies(packet) { trouble(packet) } else { Some(0) }
}

fn on_line(trouble: impl Fn(Packet) -> Option<u64>) -> impl Fn(Packet) -> Option<u64> {
    only(|packet| packet.hop > Hop::Gateway, trouble)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn each_symptom_is_typically_found_in_time() {
    let table: [(&str, Trouble<'_>, Symptom, u64); 8] = [
        ("3 % loss", &loss(30), Symptom::Loss, 1200),
        ("5 % loss", &loss(50), Symptom::Loss, 540),
        ("10 % loss", &loss(100), Symptom::Loss, 240),
        ("20 % loss", &loss(200), Symptom::Loss, 150),
        ("gaps of 3 s", &gaps(3, None), Symptom::DropOuts, 420),
        ("stalls of 6 s", &gaps(6, Some(5500)), Symptom::DropOuts, 420),
        ("300 ms", &delay(280), Symptom::Latency, 390),
        ("3 s", &delay(2480), Symptom::Latency, 390),
    ];
    for (name, trouble, symptom, within_s) in table {
        for site in [SHOP, BARE] {
            let mut seconds = Vec::new();
            for seed in 0..scaled(9, 200) {
                let first =
                    Site { seed, length_s: 2 * within_s, ..site }.run(&on_line(trouble)).first();
                seconds.push(
                    first
                        .filter(|(_, it)| it.symptom == symptom)
                        .map_or(u64::MAX, |(second, _)| second),
                );
            }
            seconds.sort_unstable();
            let [median, p90] = [5, 9].map(|tenths| seconds[seconds.len() * tenths / 10]);
            eprintln!("{name}, {} targets: {median} s, and {p90} s for nine in ten", site.targets);
            assert!(median <= within_s, "{name}, {} targets: {seconds:?}", site.targets);
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_symptom_is_placed_at_the_first_hop_that_shares_it() {
    let troubles: [(Symptom, Trouble<'_>); 3] = [
        (Symptom::Loss, &loss(50)),
        (Symptom::DropOuts, &gaps(8, None)),
        (Symptom::Latency, &delay(300)),
    ];
    for (symptom, trouble) in troubles {
        for (site, first_hop, place, is_beyond_provider) in [
            (SHOP, Hop::Gateway, LossPlace::Lan, false),
            (BARE, Hop::Gateway, LossPlace::Lan, false),
            (SHOP, Hop::Router, LossPlace::Line, false),
            (BARE, Hop::Router, LossPlace::Line, false),
            (SHOP, Hop::Manager, LossPlace::Line, true),
            (BARE, Hop::Manager, LossPlace::ManagerPath, true),
        ] {
            let log = Site { length_s: 1800, ..site }.run(&only(|it| it.hop >= first_hop, trouble));
            let last = log.records.last().unwrap().1.figures.symptoms[symptom];
            let expected = LineCondition { symptom, place, is_beyond_provider, grade: Grade::Mild };
            assert_eq!(last.map(|it| it.condition), Some(expected), "{site:?} {first_hop:?}");
            assert_eq!(log.symptoms(), [symptom], "{site:?} {first_hop:?}");
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn what_only_looks_like_a_poor_line_is_no_symptom() {
    let is_router = |packet: Packet| packet.hop == Hop::Router;
    let is_gateway = |packet: Packet| packet.hop == Hop::Gateway;
    let is_server = |packet: Packet| packet.hop == Hop::Target(0);
    let table: [(&str, Trouble<'_>); 15] = [
        ("1 % loss", &on_line(loss(10))),
        ("jitter", &on_line(|packet| Some(packet.dice / 10))),
        ("a speed test", &only(|it| it.second < 40, |it| (it.dice > 80).then_some(700))),
        ("four slow minutes", &only(|it| it.second < 200, delay(500))),
        ("two gaps", &only(|it| it.second < 200, gaps(8, None))),
        ("outages of 70 s", &on_line(gaps(70, None))),
        ("a router that limits its replies", &only(is_router, loss(500))),
        ("a slow router", &only(is_router, delay(900))),
        ("a lossy gateway", &only(is_gateway, loss(200))),
        ("a slow gateway", &only(is_gateway, delay(400))),
        ("a slow server", &only(is_server, delay(600))),
        ("a server with gaps", &only(is_server, gaps(12, None))),
        ("lossy servers", &only(|it| it.hop > Hop::Manager, loss(50))),
        ("the nearest hosts die", &only(|it| it.hop == Hop::Manager || is_server(it), loss(1000))),
        ("an overloaded agent", &only(|it| it.is_probe, |it| Some(200 + 3 * it.dice))),
    ];
    for (name, trouble) in table {
        for targets in [0, 1, 3] {
            for seed in 0..scaled(1, 20) {
                let log = Site { targets, seed, length_s: 1800, ..SHOP }.run(trouble);
                assert_eq!(log.symptoms(), [], "{name}, {targets} targets, seed {seed}");
            }
        }
    }
}

#[test]
fn a_late_reply_is_never_loss() {
    let log = SHOP.run(&on_line(gaps(20, Some(2500))));
    assert_eq!(log.symptoms(), [Symptom::DropOuts]);
    assert!(log.records.iter().all(|(_, quality)| quality.figures.lost == 0));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_figures_are_true_for_bursts_and_for_scattered_loss() {
    let table: [(Trouble<'_>, _); 2] = [(&gaps(7, None), 45..75), (&loss(80), 65..95)];
    for (trouble, expected) in table {
        let log = Site { length_s: 3600, ..SHOP }.run(&on_line(trouble));
        let figures = log.records.iter().skip(10).map(|(_, quality)| quality.figures);
        // Like the manager, weigh each period by its length.
        let lost_ms: u64 = figures.clone().map(|it| it.ms * it.lost / it.sent.max(1)).sum();
        let per_mille = 1000 * lost_ms / figures.map(|it| it.ms).sum::<u64>();
        assert!(expected.contains(&per_mille), "{per_mille} is not in {expected:?}");
    }
}

#[test]
fn limits_replace_the_default_rules() {
    let loss_limit = SymptomSettings { has_loss_limit: true, ..DEFAULTS };
    let off = SymptomSettings::default();
    let latency = |ms: u64, rest| SymptomSettings { latency_limit_us: Some(1000 * ms), ..rest };
    let table: [(SymptomSettings, Trouble<'_>, Option<Grade>); 9] = [
        (loss_limit, &loss(50), None),
        (loss_limit, &gaps(8, None), Some(Grade::Mild)),
        (off, &gaps(8, None), None),
        (off, &delay(500), None),
        (latency(0, DEFAULTS), &delay(500), None),
        (latency(600, DEFAULTS), &delay(500), None),
        (latency(50, DEFAULTS), &delay(40), Some(Grade::Severe)),
        (latency(10, DEFAULTS), &delay(0), Some(Grade::Severe)),
        (latency(50, off), &delay(40), Some(Grade::Severe)),
    ];
    for (settings, trouble, expected) in table {
        let first = Site { settings, ..SHOP }.run(&on_line(trouble)).first();
        assert_eq!(first.map(|(_, condition)| condition.grade), expected, "{settings:?}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_clean_line_is_not_sampled_for_long_whatever_one_point_does() {
    let site = Site { length_s: 7200, ..SHOP };
    assert_eq!(site.run(&delay(0)).samples, 0);
    assert_eq!(site.run(&only(|it| it.hop == Hop::Target(0), delay(600))).samples, 0);
    for (hop, per_mille) in [(Hop::Router, 500), (Hop::Target(0), 1000), (Hop::Target(0), 300)] {
        let samples = site.run(&only(|it| it.hop == hop, loss(per_mille))).samples;
        assert!(samples < 600, "{hop:?} loses {per_mille}: {samples}");
    }
}

#[test]
fn two_symptoms_at_once_are_not_taken_for_heavy_loss() {
    let trouble = on_line(|packet: Packet| (packet.second % 23 != 7).then_some(300));
    let verdicts = [DEFAULTS, SymptomSettings::default()].map(|settings| {
        let log = Site { settings, ..SHOP }.run(&trouble);
        (log.symptoms().len(), log.records.iter().any(|(_, quality)| quality.degraded.is_some()))
    });
    assert_eq!(verdicts, [(2, false), (0, false)]);
}

#[test]
fn gaps_between_the_regular_pings_of_the_router_are_placed() {
    // The first gap is longer, to start the sampling.
    let gaps = |packet: Packet| {
        let is_gap = packet.second < 9 || (3..7).contains(&(packet.second % 120));
        (!is_gap).then_some(0)
    };
    for (first_hop, place) in
        [(Hop::Router, LossPlace::Line), (Hop::Manager, LossPlace::ManagerPath)]
    {
        let (_, condition) =
            BARE.run(&only(|packet| packet.hop >= first_hop, gaps)).first().unwrap();
        assert_eq!((condition.symptom, condition.place), (Symptom::DropOuts, place));
    }
}

#[test]
fn one_cut_with_a_few_replies_in_it_is_no_drop_outs() {
    let ragged = |packet: Packet| (packet.second >= 28 || packet.second % 5 == 4).then_some(0);
    assert_eq!(SHOP.run(&on_line(ragged)).symptoms(), []);
}

#[test]
fn frequent_short_gaps_are_not_taken_for_scattered_loss() {
    let twenty_gaps =
        |packet: Packet| (packet.second % 37 >= 3 || packet.second >= 740).then_some(0);
    let log = SHOP.run(&on_line(twenty_gaps));
    let (_, last) = log.records.last().unwrap();
    let counted = last.figures.symptoms[Symptom::DropOuts].unwrap().amount;
    assert!((15..=20).contains(&counted), "{counted}");
}

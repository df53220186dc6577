//! Tests the symptoms of poor lines, and of lines that only look poor.

use super::*;
use crate::model::symptom::{Grade, LineCondition, Symptom};

/// The second in which the trouble begins.
const ONSET: u64 = 300;
/// The second after that in which a loss may rise.
const RISE: u64 = 900;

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

impl Log {
    /// Returns the number of samples across the line since the onset.
    fn samples(&self) -> usize {
        let pings = self.outcome.pings.iter().filter(|ping| ping.sent >= at(ONSET));
        pings.filter(|ping| ping.purpose == Purpose::Sample && crosses_line(ping)).count()
    }

    /// Returns the second in which the line was first degraded, and its condition then.
    fn first(&self) -> Option<(u64, LineCondition)> {
        self.qualities.iter().find_map(|(second, Quality { figures, degraded })| {
            let heavy = degraded.map(|_| LineCondition::heavy_loss(figures.place));
            Some((
                second - ONSET,
                heavy.or(figures.symptoms.values().next().map(|it| it.condition))?,
            ))
        })
    }

    /// Returns the second in which the loss first became heavy.
    fn heavy_at(&self) -> Option<u64> {
        self.qualities.iter().find_map(|(second, it)| it.degraded.map(|_| second - ONSET))
    }

    /// Returns the successive places of mild or heavy loss.
    fn places_of_loss(&self) -> Vec<LossPlace> {
        let mut places = Vec::new();
        for (_, Quality { figures, degraded }) in &self.qualities {
            let mild = figures.symptoms[Symptom::Loss].map(|it| it.condition.place);
            places.extend(degraded.map(|_| figures.place).or(mild));
        }
        places.dedup();
        places
    }

    /// Returns the symptoms that were ever recorded, apart from heavy loss.
    fn symptoms(&self) -> Vec<Symptom> {
        let mut found = Symptom::ALL.to_vec();
        found.retain(|symptom| {
            self.qualities.iter().any(|(_, it)| it.figures.symptoms[*symptom].is_some())
        });
        found
    }
}

impl Site {
    /// Runs the site. The `trouble` counts its seconds from the onset, and earlier records are left out.
    fn run(self, trouble: Trouble<'_>) -> Log {
        let hosts = THREE_NETWORKS.map(|address| host(address, 443));
        let line = Line {
            has_manager: true,
            symptoms: self.settings,
            length_s: ONSET + self.length_s,
            ..Line::new(&hosts[..self.targets])
        };
        let mut log = line.run_with(
            self.seed,
            Some(&|packet| {
                let distance_ms = if packet.to > Point::Target(0) { 230 } else { 0 };
                let Some(second) = packet.second.checked_sub(ONSET) else {
                    return Some(distance_ms);
                };
                Some(distance_ms + trouble(Packet { second, ..packet })?)
            }),
        );
        log.qualities.retain(|(second, _)| *second >= ONSET);
        log
    }
}

fn loss(per_mille: u64) -> impl Fn(Packet) -> Option<u64> {
    move |packet| (packet.dice >= per_mille).then_some(0)
}

fn rising_loss(before: u64, after: u64) -> impl Fn(Packet) -> Option<u64> {
    move |packet| loss(if packet.second < RISE { before } else { after })(packet)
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
    only(|packet| packet.to > Point::Gateway, trouble)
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
            for seed in 0..scaled(99, 200) {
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
            (SHOP, Point::Gateway, LossPlace::Lan, false),
            (BARE, Point::Gateway, LossPlace::Lan, false),
            (SHOP, Point::Router, LossPlace::Line, false),
            (BARE, Point::Router, LossPlace::Line, false),
            (SHOP, Point::Manager, LossPlace::Line, true),
            (BARE, Point::Manager, LossPlace::ManagerPath, true),
        ] {
            let log = Site { length_s: 1800, ..site }.run(&only(|it| it.to >= first_hop, trouble));
            let last = log.qualities.last().unwrap().1.figures.symptoms[symptom];
            let expected = LineCondition { symptom, place, is_beyond_provider, grade: Grade::Mild };
            assert_eq!(last.map(|it| it.condition), Some(expected), "{site:?} {first_hop:?}");
            assert_eq!(log.symptoms(), [symptom], "{site:?} {first_hop:?}");
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn what_only_looks_like_a_poor_line_is_no_symptom() {
    let is_router = |packet: Packet| packet.to == Point::Router;
    let is_gateway = |packet: Packet| packet.to == Point::Gateway;
    let is_server = |packet: Packet| packet.to == Point::Target(0);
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
        ("lossy servers", &only(|it| it.to > Point::Manager, loss(50))),
        ("the nearest hosts die", &only(|it| it.to == Point::Manager || is_server(it), loss(1000))),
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
    assert!(log.qualities.iter().all(|(_, quality)| quality.figures.lost == 0));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_figures_are_true_for_bursts_and_for_scattered_loss() {
    let table: [(Trouble<'_>, _); 2] = [(&gaps(7, None), 45..75), (&loss(80), 65..95)];
    for (trouble, expected) in table {
        let log = Site { length_s: 3600, ..SHOP }.run(&on_line(trouble));
        let figures = log.qualities.iter().skip(10).map(|(_, quality)| quality.figures);
        // Like the manager, weigh each period by its length.
        let lost_ms: u64 = figures.clone().map(|it| it.ms * it.lost / it.sent.max(1)).sum();
        let per_mille = 1000 * lost_ms / figures.map(|it| it.ms).sum::<u64>();
        assert!(expected.contains(&per_mille), "{per_mille} is not in {expected:?}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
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
    assert_eq!(site.run(&delay(0)).samples(), 0);
    assert_eq!(site.run(&only(|it| it.to == Point::Target(0), delay(600))).samples(), 0);
    for (hop, per_mille) in
        [(Point::Router, 500), (Point::Target(0), 1000), (Point::Target(0), 300)]
    {
        let samples = site.run(&only(|it| it.to == hop, loss(per_mille))).samples();
        assert!(samples < 600, "{hop:?} loses {per_mille}: {samples}");
    }
}

#[test]
fn two_symptoms_at_once_are_not_taken_for_heavy_loss() {
    let trouble = on_line(|packet: Packet| (packet.second % 23 != 7).then_some(300));
    let verdicts = [DEFAULTS, SymptomSettings::default()].map(|settings| {
        let log = Site { settings, ..SHOP }.run(&trouble);
        (log.symptoms().len(), log.qualities.iter().any(|(_, quality)| quality.degraded.is_some()))
    });
    assert_eq!(verdicts, [(2, false), (0, false)]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn steady_loss_below_the_threshold_rarely_becomes_severe() {
    let logs = (0..60).map(|seed| Site { seed, length_s: 3000, ..BARE }.run(&on_line(loss(80))));
    let severe = logs.filter_map(|log| log.heavy_at()).count();
    assert!(severe <= 3, "{severe} of 60");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn loss_above_the_threshold_soon_becomes_severe_even_after_mild_loss() {
    for (before, after, median_max_s) in [(0, 150, 180), (60, 200, 150), (60, 400, 60)] {
        let trouble = on_line(rising_loss(before, after));
        let logs = (0..99).map(|seed| Site { seed, length_s: RISE + 900, ..BARE }.run(&trouble));
        let mut seconds = Vec::from_iter(logs.map(|log| log.heavy_at().expect("never severe")));
        seconds.sort_unstable();
        let median = seconds[seconds.len() / 2];
        assert!((RISE..=RISE + median_max_s).contains(&median), "{before}, {after}: {seconds:?}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn loss_stays_on_the_line_once_it_is_placed_there() {
    // The last loss becomes severe.
    for (before, after) in [(35, 35), (80, 80), (60, 150)] {
        let trouble = on_line(rising_loss(before, after));
        for seed in 0..20 {
            let places = Site { seed, length_s: 3000, ..BARE }.run(&trouble).places_of_loss();
            let has_stayed = matches!(places[..], [LossPlace::Line] | [_, LossPlace::Line]);
            assert!(has_stayed, "{before}, {after}, seed {seed}: {places:?}");
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_clean_router_usually_moves_loss_to_the_path_to_the_manager() {
    let on_line = only(|packet| packet.to >= Point::Router, loss(50));
    for per_mille in [60, 300] {
        let on_path = only(|packet| packet.to >= Point::Manager, loss(per_mille));
        let trouble =
            |packet: Packet| if packet.second < 900 { on_line(packet) } else { on_path(packet) };
        let logs = (0..20).map(|seed| Site { seed, length_s: 3000, ..BARE }.run(&trouble));
        let moved = logs
            .filter(|log| {
                log.places_of_loss().ends_with(&[LossPlace::Line, LossPlace::ManagerPath])
            })
            .count();
        assert!(moved >= 15, "{per_mille}: {moved}");
    }
}

#[test]
fn gaps_between_the_regular_pings_of_the_router_are_placed() {
    // The first gap is longer, to start the sampling.
    let gaps = |packet: Packet| {
        let is_gap = packet.second < 9 || (3..7).contains(&(packet.second % 120));
        (!is_gap).then_some(0)
    };
    for (first_hop, place) in
        [(Point::Router, LossPlace::Line), (Point::Manager, LossPlace::ManagerPath)]
    {
        let (_, condition) =
            BARE.run(&only(|packet| packet.to >= first_hop, gaps)).first().unwrap();
        assert_eq!((condition.symptom, condition.place), (Symptom::DropOuts, place));
    }
}

#[test]
fn one_cut_with_a_few_replies_in_it_is_no_drop_outs() {
    let ragged = |packet: Packet| (packet.second >= 28 || packet.second % 5 == 4).then_some(0);
    assert_eq!(SHOP.run(&on_line(ragged)).symptoms(), []);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn frequent_short_gaps_are_not_taken_for_scattered_loss() {
    // The first gap is longer, to start the sampling.
    let twenty_gaps =
        |Packet { second, .. }| (second >= 9 && (second % 37 >= 3 || second >= 740)).then_some(0);
    // How many of them the relaxed sampling sees depends on its phase.
    let mut counts = [1, 2, 3, 4, 5].map(|seed| {
        let log = Site { seed, ..SHOP }.run(&on_line(twenty_gaps));
        log.figures().last().unwrap().symptoms[Symptom::DropOuts].unwrap().amount
    });
    counts.sort_unstable();
    assert!((15..=20).contains(&counts[2]), "{counts:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_firewall_that_limits_pings_causes_no_symptom_and_no_outage() {
    let beacons = THREE_NETWORKS.map(|address| host(address, 0));
    let servers = [host("192.7.2.10", 443), host("192.8.2.10", 443)];
    let mut alarmed = Vec::new();
    for hosts in [&beacons[..1], &beacons, &[&beacons[..], &servers].concat(), &servers] {
        for per_second in [1, 2] {
            for seed in seeds(3) {
                let cuts = std::iter::once(100..111).collect();
                let line = Line {
                    cuts,
                    ping_limit: Some(per_second),
                    has_slow_failures: true,
                    length_s: 1500,
                    ..Line::new(hosts)
                };
                let log = line.run(seed);
                let has_outage =
                    log.outcome.reports.iter().any(|(second, it)| {
                        *second > 130 && (it.line.is_some() || it.doubt.is_some())
                    });
                if !log.symptoms().is_empty()
                    || !log.changes().is_empty()
                    || has_outage
                    || log.longest_streak >= 3
                {
                    alarmed.push((hosts.len(), per_second, seed));
                }
            }
        }
    }
    assert_eq!(alarmed, []);
}

#[test]
fn sampling_makes_way_for_the_retries_of_a_ping_target() {
    let mut hosts = THREE_NETWORKS.map(|address| host(address, 0)).to_vec();
    hosts.extend([host("192.7.2.10", 443), host("192.8.2.10", 443)]);
    for seed in seeds(20) {
        let line = Line {
            cuts: std::iter::once(100..104 + seed % 8).collect(),
            ping_limit: Some(1),
            has_slow_failures: true,
            length_s: 400,
            ..Line::new(&hosts)
        };
        assert!(line.run(seed).longest_streak < 3, "seed {seed}");
    }
}

#[test]
fn real_loss_is_found_behind_a_firewall_that_limits_pings() {
    for seed in seeds(3) {
        let cuts = std::iter::once(100..111).collect();
        let line = Line::new(&THREE_NETWORKS.map(|address| host(address, 0)));
        let line = Line {
            cuts,
            ping_limit: Some(1),
            has_slow_failures: true,
            loss: (30, 900..1500),
            length_s: 1500,
            ..line
        };
        let changes = line.run(seed).changes();
        assert!(matches!(changes[..], [900..1500]), "seed {seed}: {changes:?}");
    }
}

#[test]
fn heavy_loss_is_found_if_the_far_ends_ignore_pings() {
    for count in [1, 3] {
        for seed in seeds(4) {
            let hosts = THREE_NETWORKS.map(|ip| Host { answers_echo: false, ..host(ip, 443) });
            let line = Line { loss: (30, 300..900), ..Line::new(&hosts[..count]) };
            assert_eq!(line.run(seed).changes().len(), 1, "{count} hosts, seed {seed}");
        }
    }
}

#[test]
fn a_timeout_is_excused_only_if_the_line_is_slower_than_that() {
    for (what, delay_ms, first, down, is_announced) in [
        ("a slow line", 3200, Point::Router, NEVER, false),
        ("a slower line", 4500, Point::Router, NEVER, false),
        ("a slow server", 3200, Point::Target(3), NEVER, true),
        ("a dead server on a line that is fast enough", 2300, Point::Router, 330..600, true),
        ("a dead server on a slow line", 3200, Point::Router, 330..600, true),
    ] {
        for seed in seeds(4) {
            let mut line =
                Line { has_slow_failures: true, length_s: 800, ..partial::branch(&THREE_NETWORKS) };
            line.hosts[3].down = down.clone();
            let is_slow = |it: Packet| {
                (300..740).contains(&it.second) && it.to >= first && it.to != Point::Target(0)
            };
            let log = line.run_with(seed, Some(&only(is_slow, delay(delay_ms))));
            assert_eq!(
                log.longest_streak >= 3,
                is_announced,
                "{what}, seed {seed}: {:?}",
                log.outcome.counted
            );
        }
    }
}

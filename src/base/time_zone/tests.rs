//! Tests of zone files, and of showing and parsing local times.

use super::*;
use crate::base::units::{format_utc, parse_utc};
use crate::sys::clock::simulated::SeededRng;

const BERLIN: &str = "CET-1CEST,M3.5.0,M10.5.0/3";

fn utc(text: &str) -> Wall {
    parse_utc(text).unwrap()
}

/// Builds a zone file whose types are UTC-4 (`AST`), UTC-5 (`-05`) and UTC-3 (`<b>`).
fn zone_file(version: u8, transitions: &[(&str, u8)], footer: &str) -> Vec<u8> {
    let mut file = Vec::new();
    let time_lens: &[usize] = if version == 0 { &[4] } else { &[4, 8] };
    for time_len in time_lens {
        file.extend(b"TZif");
        file.push(version);
        file.extend([0; 15]);
        for count in [0, 3, 0, transitions.len() as u32, 3, 12] {
            file.extend(count.to_be_bytes());
        }
        for (at, _) in transitions {
            file.extend(&(utc(at).0 / 1000).to_be_bytes()[8 - time_len..]);
        }
        file.extend(transitions.iter().map(|(_, index)| index));
        for (hours, name_at) in [(-4i32, 0), (-5, 4), (-3, 8)] {
            file.extend((hours * 3600).to_be_bytes());
            file.extend([0, name_at]);
        }
        file.extend(b"AST\0-05\0<b>\0\0\0\0");
    }
    if version != 0 {
        file.extend(format!("\n{footer}\n").bytes());
    }
    file
}

#[test]
fn the_footer_applies_only_after_the_last_transition() {
    let transitions = [("2026-06-01T00:00Z", 2), ("2027-01-01T00:00Z", 1)];
    for (version, footer, in_summer) in [
        (b'2', "<-05>5EDT,M3.2.0,M11.1.0", "2027-07-01 08:00:00 EDT"),
        (b'4', "", "2027-07-01 07:00:00 UTC-05"),
        (0, "", "2027-07-01 07:00:00 UTC-05"),
    ] {
        let zone = Zone::from_tzif("x", &zone_file(version, &transitions, footer)).unwrap();
        for (at, shown) in [
            ("2026-05-31T23:59:59Z", "2026-05-31 19:59:59 AST"),
            ("2026-06-01T00:00Z", "2026-05-31 21:00:00 UTC-03"),
            ("2027-01-01T00:00Z", "2026-12-31 19:00:00 UTC-05"),
            ("2027-07-01T12:00Z", in_summer),
        ] {
            assert_eq!(zone.local(utc(at)).to_string(), shown, "{version}");
            assert_eq!(zone.parse_timestamp(shown), Some(utc(at)), "{shown}");
        }
        assert_eq!(zone.to_utc(utc("2026-03-01T12:00Z")), utc("2026-03-01T16:00Z"));
        // This time is skipped, and the next one is repeated.
        assert_eq!(zone.to_utc(utc("2026-05-31T20:30Z")), utc("2026-06-01T00:00Z"));
        assert_eq!(zone.to_utc(utc("2026-12-31T20:00Z")), utc("2026-12-31T23:00Z"));
    }
}

#[test]
fn malformed_zone_files_are_rejected() {
    let good = zone_file(b'2', &[("2026-06-01", 1)], "<-05>5");
    for len in 0..good.len() {
        assert_eq!(Zone::from_tzif("x", &good[..len]), None, "{len}");
    }
    let mut with_leap_seconds = good.clone();
    with_leap_seconds[31] = 1;
    for bad in [
        with_leap_seconds,
        zone_file(b'2', &[("2026-06-01", 3)], ""),
        zone_file(b'2', &[("2026-06-01", 1), ("2026-05-01", 0)], ""),
        zone_file(b'2', &[], "nonsense"),
    ] {
        assert_eq!(Zone::from_tzif("x", &bad), None);
    }
}

#[test]
fn damaged_zone_files_and_times_cause_no_panic() {
    let mut rng = SeededRng::new(76);
    let good = zone_file(b'2', &[("2026-06-01", 2), ("2027-01-01", 1)], BERLIN);
    for _ in 0..5_000 {
        let mut file = good.clone();
        let mut text = b"2026-10-25 02:30:00 UTC+05:45".to_vec();
        for bytes in [&mut file, &mut text] {
            for _ in 0..=rng.below(3) {
                let index = rng.below(bytes.len() as u64) as usize;
                bytes[index] = rng.next_u64() as u8;
            }
        }
        let zone = Zone::from_tzif("x", &file).unwrap_or_default();
        let _ = zone.parse_time(&String::from_utf8_lossy(&text), Wall(0));
        for at in [Wall(0), utc("2026-12-31T22:00Z"), Wall::LAST, Wall(u64::MAX)] {
            assert!(!zone.local(zone.to_utc(at)).to_string().contains(['<', '&']));
        }
    }
}

#[test]
fn typed_times_are_local_unless_they_name_a_zone() {
    let zone: Zone = BERLIN.parse().unwrap();
    // It is already 26 October in Berlin, and the 25th had 25 hours.
    let now = utc("2026-10-25T23:30Z");
    for (text, expected) in [
        ("2026-12-25 23:10", "2026-12-25T22:10Z"),
        ("2026-07-25T23:10:05", "2026-07-25T21:10:05Z"),
        ("2026-12-25", "2026-12-24T23:00Z"),
        ("2026-12-25T23:10Z", "2026-12-25T23:10Z"),
        ("2026-12-25 23:10 UTC", "2026-12-25T23:10Z"),
        ("2026-12-25 23:10-03:00", "2026-12-26T02:10Z"),
        ("2026-12-25 23:10 UTC+05:45", "2026-12-25T17:25Z"),
        ("2026-10-25 02:30", "2026-10-25T00:30Z"),
        ("2026-10-25 02:30 CEST", "2026-10-25T00:30Z"),
        ("2026-10-25 02:30 cet", "2026-10-25T01:30Z"),
        ("2026-03-29 02:30", "2026-03-29T01:00Z"),
        ("today", "2026-10-25T23:00Z"),
        ("today 08:00Z", "2026-10-25T08:00Z"),
        ("yesterday", "2026-10-24T22:00Z"),
        ("1h", "2026-10-25T22:30Z"),
    ] {
        assert_eq!(zone.parse_time(text, now).map(format_utc).as_deref(), Ok(expected), "{text}");
    }
    for bad in ["2026-12-25 23:10 EST", "2026-12-25 23:10 UTCZ", "2026-02-30", "23:10"] {
        let error = zone.parse_time(bad, now).unwrap_err();
        assert!(error.ends_with(&format!("{BERLIN} such as \"2026-12-01 22:00\"")), "{error}");
    }
}

#[test]
fn every_format_names_the_zone() {
    let zone: Zone = BERLIN.parse().unwrap();
    let time = zone.local(utc("2026-10-24T22:05Z"));
    assert_eq!([time.minute(), time.second()], ["00:05 CEST", "00:05:00 CEST"]);
    assert_eq!(time.compact(), "2026-10-25 00:05 CEST");
    assert_eq!((time.date().weekday(), &*time.date().in_words()), ("Sun", "25 Oct 2026"));
    assert_eq!(Zone::default().local(utc("2026-10-24T22:05Z")).compact(), "2026-10-24T22:05Z");
    for (end, expected) in [
        ("2026-10-25T00:30Z", "2026-10-25 00:05:00 to 02:30:00 CEST"),
        ("2026-10-25T01:30Z", "2026-10-25 00:05:00 CEST to 2026-10-25 02:30:00 CET"),
    ] {
        assert_eq!(time.through(zone.local(utc(end))), expected);
    }
}

#[test]
fn a_misleading_rule_gets_a_name_that_the_fleet_file_accepts() {
    for (rule, name) in
        [("JST-9", "<+09>-9"), ("NST3:30", "<-0330>3:30"), ("UTC+2", "<-02>2"), (BERLIN, BERLIN)]
    {
        let zone = Zone::from_posix_rule(rule).unwrap();
        assert_eq!(zone.name(), name);
        let reread: Zone = name.parse().unwrap();
        assert_eq!(reread.local(Wall(0)).offset_s(), zone.local(Wall(0)).offset_s());
    }
}

#[test]
fn months_begin_at_local_midnight() {
    let berlin: Zone = BERLIN.parse().unwrap();
    // Here the clocks skip the midnight at which October 2023 begins.
    let asuncion: Zone = "<-04>4<-03>,M10.1.0/0,M3.4.0/0".parse().unwrap();
    for (zone, text, start, end) in [
        (&berlin, "2026-10", "2026-09-30T22:00Z", "2026-10-31T23:00Z"),
        (&berlin, "2026-12", "2026-11-30T23:00Z", "2026-12-31T23:00Z"),
        (&berlin, "2028-02", "2028-01-31T23:00Z", "2028-02-29T23:00Z"),
        (&asuncion, "2023-10", "2023-10-01T04:00Z", "2023-11-01T03:00Z"),
    ] {
        let month = Month::parse(text).unwrap();
        assert_eq!([month.start(zone), month.next().start(zone)], [utc(start), utc(end)], "{text}");
        assert_eq!(month.next().previous().to_string(), text);
        assert_eq!(zone.local(utc(end).offset_by(-1)).date().month(), month);
    }
    for bad in ["", "2026", "2026-13", "2026-00", "26-11", "2026-11-01", "2026-+1", "November"] {
        assert_eq!(Month::parse(bad), None, "{bad}");
    }
}

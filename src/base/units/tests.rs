//! Tests of parsing and formatting durations, sizes, times and counts.

use super::*;
use crate::base::time_zone::Zone;

#[test]
fn seconds_have_decimals_and_no_signs() {
    for (text, us) in [
        ("3", Some(3_000_000)),
        ("0.2", Some(200_000)),
        (".5", Some(500_000)),
        ("5.", Some(5_000_000)),
        ("0.1234567", Some(123_456)),
        ("1e-1", Some(100_000)),
        ("2.5E+1", Some(25_000_000)),
        ("1234e-6", Some(1_234)),
        ("0.000001e6", Some(1_000_000)),
        ("+5e-99", Some(0)),
        ("0e99", Some(0)),
        ("1e99", Some(u64::MAX)),
        ("18446744073709551615", Some(u64::MAX)),
        ("1e", None),
        ("e1", None),
        ("1e1.5", None),
        ("", None),
        (".", None),
        ("-1", None),
        ("1.-5", None),
        ("1.2.3", None),
        ("nan", None),
    ] {
        assert_eq!(parse_seconds(text), us.map(Duration::from_micros), "{text:?}");
    }
}

#[test]
fn http_dates_have_the_day_of_the_week() {
    for (s, text) in [
        (0, "Thu, 01 Jan 1970 00:00:00 GMT"),
        (784_111_777, "Sun, 06 Nov 1994 08:49:37 GMT"),
        (951_782_400, "Tue, 29 Feb 2000 00:00:00 GMT"),
        (1_763_820_000, "Sat, 22 Nov 2025 14:00:00 GMT"),
    ] {
        assert_eq!(http_date(Wall(s * 1000 + 999)), text);
    }
}

#[test]
fn durations_are_read() {
    for (text, ms) in [
        ("250ms", 250),
        ("10s", 10_000),
        ("5m", 300_000),
        ("1h30m", 5_400_000),
        ("30d", 30 * 86_400_000),
        ("1d2h3m4s5ms", 93_784_005),
        ("0s", 0),
        ("0d0ms", 0),
        ("90m", 5_400_000),
        ("1h90m", 9_000_000),
        ("007s", 7_000),
        ("18446744073709551615ms", u64::MAX),
    ] {
        assert_eq!(parse_duration(text), Ok(Duration::from_millis(ms)), "{text}");
    }
}

#[test]
fn invalid_durations_are_rejected() {
    for text in [
        "",
        " ",
        "10",
        "0",
        "s",
        "ms",
        "10 s",
        " 10s",
        "10s ",
        "10s\n",
        "1h 30m",
        "1h1h",
        "5m1h",
        "1ms1s",
        "1s1s",
        "-5s",
        "+5s",
        "1.5s",
        "1,5s",
        "٣s",
        "１s",
        "5S",
        "5sec",
        "5min",
        "5us",
        "5µs",
        "1w",
        "1y",
        "1e3s",
        "0x5s",
        "1h30",
        "h30m",
        "10s5",
        "1hm",
        "1msm",
        "5mss",
        "18446744073709551616ms",
        "18446744073709552s",
        "213503982335d",
        "99999999999999999999d",
        "213503982334d23h",
        "\"10s\"",
        "10s\0",
    ] {
        let error = "expected a duration such as \"10s\"".to_string();
        assert_eq!(parse_duration(text), Err(error), "{text:?}");
    }
}

#[test]
fn durations_are_written_and_read_back() {
    for (ms, text) in [
        (0, "0s"),
        (1, "1ms"),
        (1_000, "1s"),
        (1_500, "1s500ms"),
        (90_000, "1m30s"),
        (3_600_000, "1h"),
        (5_400_000, "1h30m"),
        (86_400_000, "1d"),
        (30 * 86_400_000, "30d"),
        (86_400_001, "1d1ms"),
        (u64::MAX, "213503982334d14h25m51s615ms"),
    ] {
        let d = Duration::from_millis(ms);
        assert_eq!(format_duration(d), text);
        assert_eq!(parse_duration(text), Ok(d));
    }
    assert_eq!(format_duration(Duration::from_micros(999)), "0s");
    assert_eq!(format_duration(Duration::from_micros(2_999)), "2ms");
    assert_eq!(format_duration(Duration::MAX), format_duration(Duration::from_millis(u64::MAX)));
}

#[test]
fn sizes_are_read_and_written() {
    for (text, bytes, written) in [
        ("0", 0, "0B"),
        ("512B", 512, "512B"),
        ("512", 512, "512B"),
        ("1024", 1024, "1KiB"),
        ("64KiB", 65_536, "64KiB"),
        ("1025B", 1025, "1025B"),
        ("16MiB", 16 << 20, "16MiB"),
        ("1GiB", 1 << 30, "1GiB"),
        ("2048GiB", 2 << 40, "2048GiB"),
        ("1536KiB", 1536 << 10, "1536KiB"),
        ("17179869183GiB", u64::MAX - (1 << 30) + 1, "17179869183GiB"),
        ("18446744073709551615", u64::MAX, "18446744073709551615B"),
    ] {
        assert_eq!(parse_size_at_least(0, text), Ok(bytes), "{text}");
        assert_eq!(format_size(bytes), written);
        assert_eq!(parse_size_at_least(0, written), Ok(bytes));
    }
    for text in [
        "",
        "B",
        "KiB",
        "1 KiB",
        " 1",
        "1 ",
        "1kib",
        "1KB",
        "1K",
        "1M",
        "1.5MiB",
        "-1",
        "+1",
        "1KiB1B",
        "٣B",
        "1e3",
        "0x10",
        "18446744073709551616",
        "18014398509481984KiB",
        "17179869184GiB",
        "1TiB",
    ] {
        let error = "expected a size such as \"64MiB\"".to_string();
        assert_eq!(parse_size_at_least(0, text), Err(error), "{text:?}");
    }
}

#[test]
fn a_moment_is_a_duration_ago_or_a_utc_time() {
    let now = Wall(1_795_552_862_345);
    let at = |text| Zone::default().parse_time(text, now);
    assert_eq!(at("1h"), Ok(Wall(now.0 - 3_600_000)));
    assert_eq!(at("90000d"), Ok(Wall(0)));
    assert_eq!([at("1 week"), at("2 weeks ago")], [at("7d"), at("14d")]);
    assert_eq!([at("1w"), at("2w3d")], [at("7d"), at("17d")]);
    assert!(["w", "now", "1d1w", "1w1w"].iter().all(|text| at(text).is_err()));
    for (text, written) in [
        ("1970-01-01", "1970-01-01T00:00:00.000Z"),
        ("2024-02-29T23:59Z", "2024-02-29T23:59:00.000Z"),
        ("2026-12-01T22:00:30Z", "2026-12-01T22:00:30.000Z"),
        ("2000-03-01", "2000-03-01T00:00:00.000Z"),
        ("2027-01-31", "2027-01-31T00:00:00.000Z"),
    ] {
        assert_eq!(timestamp(at(text).unwrap()), written);
        assert_eq!(parse_utc(text), at(text));
        let short = format_utc(at(text).unwrap());
        assert_eq!(parse_utc(&short), at(text));
    }
    let short = |text| format_utc(at(text).unwrap());
    // As logs, reports and pages write them.
    for (text, written) in [
        ("2026-12-01T22:00:30.500Z", "2026-12-01T22:00:30Z"),
        ("2026-12-01 22:00:30 UTC", "2026-12-01T22:00:30Z"),
        ("2026-12-01 22:00", "2026-12-01T22:00Z"),
        ("2026-12-01T22:00+01:00", "2026-12-01T21:00Z"),
        ("2026-12-01T22:00:00-0530", "2026-12-02T03:30Z"),
        ("today", "2026-11-24T00:00Z"),
        ("Yesterday 08:00", "2026-11-23T08:00Z"),
        ("yesterday 8:00", "2026-11-23T08:00Z"),
        ("08:00 yesterday", "2026-11-23T08:00Z"),
    ] {
        assert_eq!(short(text), written, "{text}");
    }
    for (text, same) in [("2 days ago", "2d"), ("1 hour 30 minutes", "1h30m"), ("2h ago", "2h")] {
        assert_eq!(at(text), at(same), "{text}");
    }
    assert_eq!(short("2026-12-01"), "2026-12-01T00:00Z");
    assert_eq!(short("2026-12-01T22:00:30Z"), "2026-12-01T22:00:30Z");
    assert!(parse_utc("1h").is_err());
    for bad in [
        "",
        "yesterdays",
        "2 months ago",
        "last monday",
        "yesterday 25:00",
        "2026-12-01T22:00:30.Z",
        "2026-12-01T22:00+1",
        "2026-12-01T22:00Zulu",
        "2026",
        "2026-13-01",
        "2026-02-29",
        "2026-04-31",
        "2026-12-01T24:00Z",
        "2026-12-01T22Z",
        "2026-12-01T22:00:60Z",
        "2026-12-1",
        "+026-12-01",
        "1969-12-31",
        "2026-12-01T22:00:00:00Z",
    ] {
        assert!(at(bad).is_err(), "{bad}");
    }
}

#[test]
fn times_are_utc() {
    for (ms, text) in [
        (0, "1970-01-01T00:00:00.000Z"),
        (1_763_820_000_123, "2025-11-22T14:00:00.123Z"),
        (1_795_550_462_345, "2026-11-24T20:01:02.345Z"),
        (951_782_399_999, "2000-02-28T23:59:59.999Z"),
        (951_782_400_000, "2000-02-29T00:00:00.000Z"),
        (951_868_800_000, "2000-03-01T00:00:00.000Z"),
        (978_307_199_000, "2000-12-31T23:59:59.000Z"),
        (1_709_164_800_000, "2024-02-29T00:00:00.000Z"),
        (4_107_456_000_000, "2100-02-28T00:00:00.000Z"),
        (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
        (253_402_300_799_999, "9999-12-31T23:59:59.999Z"),
    ] {
        assert_eq!(timestamp(Wall(ms)), text, "{ms}");
        assert_eq!(format_time_of_day(Wall(ms)), &text[11..19]);
    }
    assert!(timestamp(Wall(u64::MAX)).ends_with("T14:25:51.615Z"));
}

#[test]
fn every_date_of_400_years_is_right() {
    let leap = |y: u64| y.is_multiple_of(4) && (!y.is_multiple_of(100) || y.is_multiple_of(400));
    let (mut year, mut month, mut day) = (1970, 1, 1);
    for days in 0..146_097 {
        assert_eq!(civil_from_days(days), (year, month, day), "{days}");
        let len = match month {
            2 => 28 + u64::from(leap(year)),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        };
        day += 1;
        if day > len {
            (month, day) = (month + 1, 1);
        }
        if month > 12 {
            (year, month) = (year + 1, 1);
        }
    }
    assert_eq!((year, month, day), (2370, 1, 1));
}

#[test]
fn latencies_fit_six_characters() {
    for (us, text) in [
        (0, "0µs"),
        (999, "999µs"),
        (1_000, "1.0ms"),
        (1_260, "1.3ms"),
        (12_345, "12ms"),
        (999_499, "999ms"),
        (3_000_121, "3.0s"),
        (10_000_000, "10s"),
        (1_020_000_000, "17m"),
        (u64::MAX, "9999d"),
    ] {
        assert_eq!(format_latency(us), text, "{us}");
        assert!(text.chars().count() <= 6);
    }
}

#[test]
fn lengths_are_rounded_down() {
    for (ms, compact, spaced) in [
        (850, "850ms", "850 ms"),
        (31_999, "31s", "31 s"),
        (109_000, "1m49s", "1 min 49 s"),
        (3_659_000, "1h", "1 h"),
        (31 * 86_400_000 + 60_000, "31d1m", "31 d 1 min"),
    ] {
        assert_eq!([format_length(ms), format_spaced_length(ms)], [compact, spaced]);
    }
}

#[test]
fn ages_fit_five_characters() {
    for (s, text) in [
        (0, "0s"),
        (59, "59s"),
        (60, "1m"),
        (3_599, "59m"),
        (3_600, "1h"),
        (86_399, "23h"),
        (86_400, "1d"),
        (5 * 86_400, "5d"),
        (9_999 * 86_400, "9999d"),
        (u64::MAX, "9999d"),
    ] {
        assert_eq!(format_age(Duration::from_secs(s)), text, "{s}");
    }
    assert_eq!(format_age(Duration::from_millis(4_999)), "4s");
}

#[test]
fn counts_have_commas_between_thousands() {
    for (n, text) in [
        (0, "0"),
        (999, "999"),
        (1_000, "1,000"),
        (1_234, "1,234"),
        (999_999, "999,999"),
        (1_000_000, "1,000,000"),
        (u64::MAX, "18,446,744,073,709,551,615"),
    ] {
        assert_eq!(format_count(n), text);
    }
}

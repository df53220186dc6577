//! Tests target patterns and weekly maintenance windows.

use super::*;

use crate::base::units::timestamp;

#[test]
fn a_star_in_a_pattern_matches_any_text() {
    for (pattern, yes, no) in [
        ("db", "db", "db1"),
        ("db*", "db", "a-db"),
        ("*", "anything", ""),
        ("*db", "a.db", "db1"),
        ("a*b*c", "a-b-b-c", "a-c-b"),
        ("a*a", "aa", "a"),
        ("*x*", "axb", "ab"),
        ("**", "x", ""),
    ] {
        let pattern: Pattern = pattern.parse().unwrap();
        assert!(pattern.matches(yes), "{pattern} {yes}");
        // Stars alone match everything, even the empty text in their `no`.
        let only_stars = pattern.as_str().trim_matches('*').is_empty();
        assert_eq!(pattern.matches(no), only_stars, "{pattern} {no}");
    }
    for bad in ["", "d b", "db?", "é", &"x".repeat(129)] {
        assert!(bad.parse::<Pattern>().is_err(), "{bad:?}");
    }
}

#[test]
fn a_weekly_time_gives_its_current_or_next_occurrence() {
    // The weekly time, the moment asked about, and the start and end of the occurrence.
    for (weekly, at, from, until) in [
        // 2026-11-29 is a Sunday.
        ("Sun 02:00-04:00", "2026-11-25", "2026-11-29T02:00", "2026-11-29T04:00"),
        ("Sun 02:00-04:00", "2026-11-29T02:00Z", "2026-11-29T02:00", "2026-11-29T04:00"),
        ("Sun 02:00-04:00", "2026-11-29T03:59:59Z", "2026-11-29T02:00", "2026-11-29T04:00"),
        ("Sun 02:00-04:00", "2026-11-29T04:00Z", "2026-12-06T02:00", "2026-12-06T04:00"),
        ("Sun 22:00-06:00", "2026-11-30T05:00Z", "2026-11-29T22:00", "2026-11-30T06:00"),
        ("Mon-Fri 22:00-06:00", "2026-11-28T05:00Z", "2026-11-27T22:00", "2026-11-28T06:00"),
        ("Mon-Fri 22:00-06:00", "2026-11-28T06:00Z", "2026-11-30T22:00", "2026-12-01T06:00"),
        ("Fri-Mon 10:00-11:00", "2026-11-28T12:00Z", "2026-11-29T10:00", "2026-11-29T11:00"),
        ("Sat,Sun 00:00-24:00", "2026-11-25", "2026-11-28T00:00", "2026-11-29T00:00"),
        ("Wed 00:00-00:00", "2026-11-25", "2026-11-25T00:00", "2026-11-26T00:00"),
    ] {
        let at = Zone::default().parse_timestamp(at).unwrap();
        let span = weekly.parse::<Weekly>().unwrap().next(at, None).unwrap();
        let got = [span.from, span.until].map(|at| timestamp(at)[..16].to_string());
        assert_eq!(got, [from, until], "{weekly}");
    }
}

#[test]
fn weekly_times_are_read_and_written() {
    for (text, written) in [
        ("Sun 02:00-04:00", "Sun 02:00-04:00"),
        ("Mon-Wed,Sun 22:00-06:00", "Mon,Tue,Wed,Sun 22:00-06:00"),
    ] {
        let weekly: Weekly = text.parse().unwrap();
        assert_eq!(weekly.to_string(), written);
        assert_eq!(written.parse(), Ok(weekly));
    }
    for bad in [
        "",
        "Sun",
        "sun 02:00-04:00",
        "Sun 2:00-4:00",
        "Sun 02:00",
        "Sun 24:00-01:00",
        "Sun 02:60-04:00",
        "Sun 02:00-24:01",
        "Sun  02:00-04:00",
        "Sun 02:00-04:00 CET",
        "Sun 02:00-04:00 +01:00",
        "Sun, 02:00-04:00",
        "Sun- 02:00-04:00",
    ] {
        assert!(bad.parse::<Weekly>().is_err(), "{bad:?}");
    }
}

#[test]
fn local_times_are_right_on_the_days_when_clocks_change() {
    let (berlin, sydney) = ("CET-1CEST,M3.5.0,M10.5.0/3", "AEST-10AEDT,M10.1.0,M4.1.0/3");
    for (zone, from, until, in_utc) in [
        (berlin, "2026-01-04T02:00", "2026-01-04T04:00", "2026-01-04 01:00 to 03:00"),
        (berlin, "2026-07-05T02:00", "2026-07-05T04:00", "2026-07-05 00:00 to 02:00"),
        // Clocks skip an hour from 2 o'clock, or show it twice.
        (berlin, "2026-03-29T00:00", "2026-03-29T06:00", "2026-03-28 23:00 to 04:00"),
        (berlin, "2026-03-29T02:30", "2026-03-29T04:00", "2026-03-29 01:00 to 02:00"),
        (berlin, "2026-03-29T02:00", "2026-03-29T03:00", "2026-03-29 01:00 to 02:00"),
        (berlin, "2026-10-25T02:30", "2026-10-25T04:00", "2026-10-25 00:30 to 03:00"),
        (berlin, "2026-10-25T01:00", "2026-10-25T02:30", "2026-10-24 23:00 to 00:30"),
        (sydney, "2026-10-04T01:00", "2026-10-04T04:00", "2026-10-03 15:00 to 17:00"),
        (sydney, "2026-04-05T02:00", "2026-04-05T04:00", "2026-04-04 15:00 to 18:00"),
        ("<+0545>-5:45", "2026-01-04T02:00", "2026-01-04T04:00", "2026-01-03 20:15 to 22:15"),
        // Winter has its own name there, and is behind.
        (
            "IST-1GMT0,M10.5.0,M3.5.0/1",
            "2026-03-29T00:00",
            "2026-03-29T03:00",
            "2026-03-29 00:00 to 02:00",
        ),
        // Negative times, and days of the year with leap days and without.
        (
            "<-02>2<-01>,M3.5.0/-1,M10.5.0/0",
            "2026-03-28T22:00",
            "2026-03-29T01:00",
            "2026-03-29 00:00 to 02:00",
        ),
        ("AAA0BBB,J60/0,J300", "2028-02-29T12:00", "2028-03-01T12:00", "2028-02-29 12:00 to 11:00"),
        ("AAA0BBB,59/0,J300", "2028-02-29T12:00", "2028-03-01T12:00", "2028-02-29 11:00 to 11:00"),
        // Summer all year.
        (
            "AAA3BBB4,0/0,J365/23",
            "2026-01-01T00:00",
            "2026-12-31T23:00",
            "2026-01-01 04:00 to 03:00",
        ),
    ] {
        let clock = Zone::from_posix_rule(zone).unwrap();
        let [from, until] = [from, until].map(|at| Zone::default().parse_timestamp(at).unwrap());
        let span = clock.span(Span { from, until });
        let [from, until] = [span.from, span.until].map(timestamp);
        let got = format!("{} {} to {}", &from[..10], &from[11..16], &until[11..16]);
        assert_eq!(got, in_utc, "{zone}");
    }
}

#[test]
fn zones_are_names_of_files_or_rules() {
    for good in [
        "Europe/Berlin",
        "Etc/GMT+1",
        "EST5EDT",
        "EST5EDT,M3.2.0,M11.1.0",
        "<+02>-2",
        "<-03>3",
        "<+00>0<+02>-2,M3.5.0/1,M10.5.0/3",
        "UTC0",
    ] {
        assert!(Zone::check(good).is_ok(), "{good}");
    }
    for bad in [
        "",
        "../../etc/passwd",
        "/etc/passwd",
        "Europe/../x",
        "W. Europe Standard Time",
        "UTC+2",
        "GMT-2",
        "utc+2",
        "CET+1",
        "IST+5:30",
        "EST-5",
        "<+02>+2",
        "<-03>-3",
        "<CET>+1",
        "+02:00",
        "CET-1CEST,M3.5.0",
        "CET-1CEST,M13.5.0,M10.5.0",
        "CET-1CEST,M3.5.0,M10.5.0/168",
    ] {
        assert!(Zone::check(bad).is_err(), "{bad}");
    }
}

//! Tests for the formatting of times, statistics and strips.

use super::*;
use crate::base::units::parse_utc;
use crate::model::stats::charts::Probes;

#[test]
fn times_are_as_short_as_possible() {
    for (s, text) in [
        (0, "0 s"),
        (59, "59 s"),
        (60, "1 min"),
        (3599, "59 min"),
        (3600, "1 h"),
        (11_520, "3 h 12 min"),
        (172_799, "47 h 59 min"),
        (172_800, "2 days"),
    ] {
        assert_eq!(format_elapsed(Duration::from_secs(s)), text);
    }
    let tokyo = Zone::from_posix_rule("JST-9").unwrap();
    for (now, text) in [
        ("2026-12-05T14:59Z", "23:02 JST"),
        ("2026-12-05T15:00Z", "Sat 23:02 JST"),
        ("2026-12-11T00:00Z", "5 Dec 23:02 JST"),
    ] {
        let at = parse_utc("2026-12-05T14:02Z").unwrap();
        let shown = time_element(at, parse_utc(now).unwrap(), &tokyo);
        assert_eq!(shown, format!("<time title=\"2026-12-05 23:02:00 JST\">{text}</time>"));
    }
    let us = [0, 82, 994, 995, 2_649, 9_949, 9_950, 34_499];
    let shown = ["0.00", "0.08", "0.99", "1.0", "2.6", "9.9", "10", "34"];
    assert_eq!(us.map(|us| format_ms(Some(us))), shown);
    assert_eq!(format_ms(None), "–");
}

#[test]
fn a_strip_is_small_and_shows_every_kind_of_bar() {
    let mark = |known_ms, down_ms, excluded_ms, lost| {
        let uptime = Uptime { known_ms, down_ms, excluded_ms, outages: Vec::new() };
        Bar { uptime, probes: Probes { probes: 100, lost } }
    };
    let good = vec![mark(100, 0, 0, 0); 90];
    assert_eq!(
        history_strip(&good, 0, Series::Hours, false),
        "<svg role=\"img\" aria-label=\"no hours with failures\"><path class=\"u\" d=\"M0 10h360\"/></svg>"
    );
    // Not known, though probes failed; lost ones without an outage; in maintenance; a short outage.
    let mixed = [
        mark(0, 0, 0, 100),
        mark(100, 0, 0, 1),
        mark(100, 0, 0, 0),
        mark(0, 0, 9, 9),
        mark(100, 10, 0, 10),
    ];
    assert_eq!(
        history_strip(&mixed, 0, Series::Days, true),
        "<svg role=\"img\" aria-label=\"2 days with failures\"><path class=\"d\" d=\"M16 10h4\"/>\
         <path class=\"m\" d=\"M12 10h4\"/><path class=\"p\" d=\"M4 10h4\"/>\
         <path class=\"u\" d=\"M8 10h4\"/><path class=\"x\" d=\"M0 10h4\"/></svg>"
    );
    let [all, most, none] = [(100, 0), (100_000, 1), (0, 0)]
        .map(|(known, down)| format_uptime(&mark(known, down, 0, 0).uptime));
    assert_eq!([&*all, &*most, &*none], ["<i>100%</i>", "99.99%", ""]);
}

//! Tests of finding zones, and the comparison of their conversions with `zdump`.

use super::*;
use crate::base::units::{Wall, parse_utc};

#[test]
fn the_tz_variable_is_a_name_a_path_or_a_rule() {
    let dir = tempfile::tempdir().unwrap();
    let copy = dir.path().join("localtime");
    fs::write(&copy, b"TZif2\xff\n\0\nJST-9\n").unwrap();
    for (setting, expected) in [
        ("", Some("UTC")),
        (":UTC", Some("UTC")),
        ("EST5EDT,M3.2.0,M11.1.0", Some("EST5EDT,M3.2.0,M11.1.0")),
        ("JST-9", Some("<+09>-9")),
        (copy.to_str().unwrap(), Some("<+09>-9")),
        ("Nowhere/Land", None),
        ("../../etc/passwd", None),
    ] {
        assert_eq!(zone_from_setting(setting).as_ref().map(Zone::name), expected, "{setting}");
    }
}

/// A line of `zdump -i`: an offset, and the time from which it applies.
struct Interval {
    from: Wall,
    offset_ms: i64,
    /// Empty if the zone has only a number.
    abbreviation: String,
}

/// Parses a line such as `2020-03-29 03 +02 CEST 1`, whose time is local.
fn parse_interval(line: &str) -> Interval {
    let fields: Vec<&str> = line.split('\t').collect();
    let midnight = parse_utc("2000-01-01").unwrap();
    let shifted = parse_utc(&format!("2000-01-01T00:00{}", fields[2])).unwrap();
    let offset_ms = midnight.0 as i64 - shifted.0 as i64;
    let from = match (fields[0], fields[1]) {
        ("-", _) => parse_utc("2020-01-01"),
        (date, hour) if hour.len() == 2 => parse_utc(&format!("{date}T{hour}:00{}", fields[2])),
        (date, time) => parse_utc(&format!("{date}T{time}{}", fields[2])),
    };
    let abbreviation = fields.get(3).copied().unwrap_or_default().to_string();
    Interval { from: from.unwrap(), offset_ms, abbreviation }
}

/// Checks both directions of the conversion at the first and the last second of `interval`, and
/// about once a week in between.
fn check_interval(zone: &Zone, interval: &Interval, until: Wall) {
    let last = until.0 - 1000;
    for at in (interval.from.0..last).step_by(600_000_000).chain([last]).map(Wall) {
        let time = zone.local(at);
        let clock = at.offset_by(interval.offset_ms);
        let expected = Zone::default().local(clock).to_string();
        let shown = time.to_string();
        assert_eq!(shown[..19], expected[..19], "{zone} {at:?}");
        assert!(shown.ends_with(&interval.abbreviation), "{zone}: {shown}");

        // If the clocks were set back, they have shown this time before.
        let first = zone.to_utc(clock);
        assert!(first <= at, "{zone}: {shown}");
        assert_eq!(zone.local(first).to_string()[..19], shown[..19], "{zone}");
        // A few zones have changed their offset and kept their abbreviation.
        if first == at || zone.local(first).zone_label() != time.zone_label() {
            assert_eq!(zone.parse_timestamp(&shown), Some(at), "{zone}: {shown}");
        }
    }
}

/// `tests/suites/zones.sh` adds all zones of the system's database.
#[test]
fn conversions_agree_with_zdump() {
    let mut listing = include_str!("zdump.txt").to_string();
    if let Ok(path) = std::env::var("TCPMON_ZDUMP") {
        listing += &fs::read_to_string(path).unwrap();
    }
    for section in listing.split("TZ=").skip(1) {
        let mut lines = section.lines().filter(|line| !line.is_empty());
        let zone = ZoneLoader::default().load(lines.next().unwrap().trim_matches('"')).unwrap();
        let intervals: Vec<Interval> = lines.map(parse_interval).collect();
        let rules = zone.portable_rules().unwrap();
        let portable = Zone::from_portable_rules(zone.name(), &rules).unwrap();
        let starts = intervals.iter().map(|interval| interval.from);
        let ends = starts.skip(1).chain([parse_utc("2031-01-01").unwrap()]);
        for (interval, until) in intervals.iter().zip(ends) {
            check_interval(&zone, interval, until);
            for at in [interval.from, until.offset_by(-1)] {
                if at >= parse_utc("2026-01-01").unwrap() {
                    assert_eq!(
                        portable.local(at).to_string(),
                        zone.local(at).to_string(),
                        "{zone}"
                    );
                }
            }
        }
    }
}

#[test]
fn every_built_in_zone_has_a_valid_rule() {
    for line in BUILT_IN_RULES.lines().filter(|line| !line.starts_with('#')) {
        let name = line.rsplit(' ').next().unwrap();
        assert_eq!(built_in_zone(name).as_ref().map(Zone::name), Some(name), "{line}");
    }
    let july = Wall(1_782_907_200_000);
    let berlin = built_in_zone("Europe/Berlin").unwrap();
    assert_eq!(berlin.local(july).to_string(), "2026-07-01 14:00:00 CEST");
    assert_eq!(built_in_zone("Europe"), None);
}

#[test]
fn the_built_in_rules_include_the_changes_of_2026() {
    let noon = parse_utc("2027-01-15T12:00Z").unwrap();
    for (zone, time) in [
        ("America/Vancouver", "05:00"),
        ("America/Edmonton", "06:00"),
        ("Africa/Casablanca", "12:00"),
    ] {
        assert_eq!(&built_in_zone(zone).unwrap().local(noon).to_string()[11..16], time, "{zone}");
    }
}

#[cfg(unix)]
#[test]
fn a_name_that_the_database_lacks_has_its_built_in_rules() {
    let database = tempfile::tempdir().unwrap();
    let noon = parse_utc("2027-01-15T12:00Z").unwrap();
    for (name, time) in [
        ("US/Eastern", "07:00"),
        ("Europe/Kiev", "14:00"),
        ("Japan", "21:00"),
        ("CET", "13:00"),
        ("posix/Europe/Berlin", "13:00"),
    ] {
        let zone = read_zone_file(database.path(), name).unwrap();
        assert_eq!((zone.name(), &zone.local(noon).to_string()[11..16]), (name, time));
    }
    assert!(read_zone_file(database.path(), "Europe/Berlim").is_err());
    fs::write(database.path().join("Japan"), "damaged").unwrap();
    assert!(read_zone_file(database.path(), "Japan").is_err());
}

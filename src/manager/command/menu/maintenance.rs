//! The menu's `maintenance` command, which adds a maintenance window.

use crate::base::error::{Error, Result};
use crate::base::time_zone::Zone;
use crate::model::Wall;
use crate::model::config::Fleet;
use crate::model::maintenance::{Maintenance, Pattern, Weekly};

const USAGE: &str = "expected maintenance NAME Sun 02:00-04:00, or maintenance NAME \
     2026-12-01T22:00 2026-12-01T23:30; add the word exclude to leave the time out of reports";

/// Adds a maintenance window for the targets that `pattern` selects. `words` holds either a weekly
/// schedule or a start and an end time, optionally followed by the word `exclude`.
///
/// The times are in the time zone of the targets' group, or else of the fleet. That zone is stored
/// in the window, so that the window doesn't move if the fleet's zone changes later.
pub(super) fn add_window(fleet: &mut Fleet, pattern: &str, words: &[&str]) -> Result<()> {
    let targets: Vec<Pattern> = vec![pattern.parse()?];
    let (words, exclude) = match words {
        [times @ .., "exclude"] => (times, true),
        times => (times, false),
    };
    let zone = fleet.zone_for(&targets);
    let mut window = Maintenance { targets, exclude, ..Maintenance::default() };
    let mut is_local = zone != Zone::default();

    if let Ok(weekly) = words.join(" ").parse::<Weekly>() {
        window.weekly = Some(weekly);
    } else {
        let (from, until) = words.split_at(words.len() / 2);
        let from = from.join(" ");
        let until = until.join(" ");
        // Treat times that end in `Z` as UTC, whatever the fleet's time zone is.
        let is_utc = from.ends_with('Z');
        if is_utc != until.ends_with('Z') {
            return Err(Error::new("expected both times with a Z, or both without"));
        }
        is_local &= !is_utc;
        window.span.from = parse_clock_time(&from)?;
        window.span.until = parse_clock_time(&until)?;
    }

    if is_local {
        window.zone = Some(zone.name().to_string());
    }
    fleet.maintenance.push(window);
    Ok(())
}

/// Parses a date and time for a maintenance window, without applying any time zone.
fn parse_clock_time(text: &str) -> Result<Wall> {
    let time = text.trim_end_matches('Z');
    let has_own_offset = time.contains(['+', 'U']) || time.matches('-').count() > 2;
    let at = Zone::default().parse_timestamp(time).filter(|_| !has_own_offset);
    at.ok_or_else(|| Error::new(USAGE))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::config::{KeyRule, parse_fleet};

    #[test]
    fn a_new_window_gets_the_zone_in_which_it_was_typed() {
        let text = r#"{"zone": "<+01>-1", "groups": [{"name": "east", "zone": "<+09>-9"}],
            "targets": [{"name": "a", "address": "h:1", "group": "east"}, "b h:2"]}"#;
        for (line, expected) in [
            ("b Sun 02:00-04:00", Some(r#""weekly": "Sun 02:00-04:00", "zone": "<+01>-1" }"#)),
            (
                "a 2026-12-01 22:00 2026-12-01 23:00 exclude",
                Some(r#""<+09>-9", "from": "2026-12-01T22:00", "to": "2026-12-01T23:00", "excl"#),
            ),
            (
                "a 2026-12-01T22:00Z 2026-12-01T23:00Z",
                Some(r#"["a"], "from": "2026-12-01T22:00Z""#),
            ),
            ("a 2026-12-01T22:00Z 2026-12-01T23:00", None),
            ("a 2026-12-01T22:00+01:00 2026-12-01T23:00+01:00", None),
            ("a", None),
        ] {
            let mut fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            let words: Vec<&str> = line.split(' ').collect();
            let outcome = add_window(&mut fleet, words[0], &words[1..]);
            assert_eq!(outcome.is_ok(), expected.is_some(), "{line}");
            assert!(fleet.to_json().contains(expected.unwrap_or_default()), "{}", fleet.to_json());
        }
    }
}

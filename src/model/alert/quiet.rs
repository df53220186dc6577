//! The hours of each day in which a receiver's messages are held back.

use std::fmt;
use std::str::FromStr;

use crate::base::time_zone::Zone;
use crate::model::Wall;
use crate::model::maintenance::Weekly;

/// A daily period such as `22:00-07:00`. Its times follow the same rules as those of a weekly
/// maintenance window, at midnight and when the clocks change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuietHours(Weekly);

impl QuietHours {
    /// Returns the end of the quiet period that contains `at`, or `None` if `at` is outside one.
    pub fn end_after(&self, at: Wall, zone: &Zone) -> Option<Wall> {
        let span = self.0.next(at, Some(zone))?;
        span.contains(at).then_some(span.until)
    }
}

impl FromStr for QuietHours {
    type Err = String;

    fn from_str(text: &str) -> Result<QuietHours, String> {
        let schedule = format!("Mon-Sun {text}");
        Weekly::parse(&schedule).ok_or("expected two times of day such as \"22:00-07:00\"")?;
        let daily: Weekly = schedule.parse()?;
        let times = daily.times();
        if times == "00:00-24:00" || times.split_once('-').is_some_and(|(from, to)| from == to) {
            return Err("expected less than a whole day, or no message would ever be sent".into());
        }
        Ok(QuietHours(daily))
    }
}

impl fmt::Display for QuietHours {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0.times())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::parse_utc;

    #[test]
    fn quiet_hours_are_part_of_a_day() {
        for text in ["22:00-07:00", "12:30-13:00", "18:00-24:00", "18:00-00:00"] {
            assert_eq!(text.parse::<QuietHours>().unwrap().to_string(), text);
        }
        assert_eq!("23:00-7:00".parse::<QuietHours>().unwrap().to_string(), "23:00-07:00");
        assert!("9:00-5:00".parse::<QuietHours>().unwrap_err().contains("09:00-17:00"));
        for bad in [
            "",
            "0:00-24:00",
            "0:00-00:00",
            "22:00",
            "22-07",
            "Mon 22:00-07:00",
            "07:00-07:00",
            "00:00-24:00",
        ] {
            assert!(bad.parse::<QuietHours>().is_err(), "{bad}");
        }
    }

    #[test]
    fn quiet_hours_follow_the_local_clock() {
        let berlin = Zone::from_posix_rule("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        for (hours, at, end) in [
            ("22:00-07:00", "2026-01-10T20:59Z", None),
            ("22:00-07:00", "2026-01-10T21:00Z", Some("2026-01-11T06:00Z")),
            ("22:00-07:00", "2026-01-11T05:59Z", Some("2026-01-11T06:00Z")),
            ("22:00-07:00", "2026-01-11T06:00Z", None),
            ("12:00-13:00", "2026-07-10T10:30Z", Some("2026-07-10T11:00Z")),
            // These nights are an hour shorter and an hour longer.
            ("22:00-07:00", "2026-03-28T21:00Z", Some("2026-03-29T05:00Z")),
            ("22:00-07:00", "2026-10-24T20:00Z", Some("2026-10-25T06:00Z")),
            // The clocks skip 02:30 in March, and show it twice in October.
            ("22:00-02:30", "2026-03-29T00:59Z", Some("2026-03-29T01:00Z")),
            ("22:00-02:30", "2026-10-25T01:15Z", None),
        ] {
            let quiet: QuietHours = hours.parse().unwrap();
            let found = quiet.end_after(parse_utc(at).unwrap(), &berlin);
            assert_eq!(found, end.map(|end| parse_utc(end).unwrap()), "{hours} at {at}");
        }
    }
}

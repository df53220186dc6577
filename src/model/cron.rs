//! Schedules in the syntax of Vixie cron, and the times at which they start a job.
//!
//! When the clocks change, a job with a fixed time runs once: immediately after the change if its
//! time was skipped, and only the first time if it was repeated. A job whose minute or hour field
//! starts with `*` simply follows the local clock, so it loses or gains starts.

use std::str::FromStr;

use super::Wall;
use crate::base::text::{Join, display_as};
use crate::base::time_zone::{Zone, number};
use crate::base::units::{MONTHS, civil_from_days};

/// The maximum length of a schedule in bytes. A list of all 60 minutes takes 169.
const LEN_MAX: usize = 256;
const MINUTE_MS: u64 = 60_000;
const DAY_MINUTES: u64 = 24 * 60;
/// How far ahead to look for a start. 29 February falls on a given weekday at least once in 40
/// years.
const SEARCH_DAYS: u64 = 41 * 366;

const EXPECTED: &str = "expected a cron schedule such as \"30 2 * * 1-5\" (minute, hour, day of the month, month, day of the week) or \"@daily\"";

const SHORTCUTS: [(&str, &str); 7] = [
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
];

/// The syntax of one of the five fields.
struct FieldSyntax {
    title: &'static str,
    first: u64,
    last: u64,
    /// The names of the values, starting with that of `first`.
    names: &'static [&'static str],
}

const MINUTE: FieldSyntax = FieldSyntax { title: "minute", first: 0, last: 59, names: &[] };
const HOUR: FieldSyntax = FieldSyntax { title: "hour", first: 0, last: 23, names: &[] };
const DAY: FieldSyntax = FieldSyntax { title: "day of the month", first: 1, last: 31, names: &[] };
const MONTH: FieldSyntax = FieldSyntax { title: "month", first: 1, last: 12, names: &MONTHS };
/// Both 0 and 7 are Sunday.
const WEEKDAY: FieldSyntax = FieldSyntax {
    title: "day of the week",
    first: 0,
    last: 7,
    names: &["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"],
};

impl FieldSyntax {
    /// Parses a list of values and ranges, where a range may have a step.
    fn parse(&self, text: &str) -> Result<Field, String> {
        let title = self.title;
        let mut bits = 0;
        for item in text.split(',') {
            let (range, step) = item.split_once('/').unwrap_or((item, "1"));
            let (from, to) = match range.split_once('-') {
                Some((from, to)) => (self.parse_value(from)?, self.parse_value(to)?),
                None if range == "*" => (self.first, self.last),
                None => {
                    let value = self.parse_value(range)?;
                    if range != item {
                        let example = format!("{value}-{}/2", self.last);
                        return Err(format!(
                            "expected * or a range before the step of the {title}, as in {example}"
                        ));
                    }
                    (value, value)
                }
            };
            if from > to {
                let example = format!("{from}-{},{}-{to}", self.last, self.first);
                return Err(format!(
                    "expected an ascending range for the {title}; to wrap around, write {example}"
                ));
            }
            let step = number(step, 1..=usize::MAX)
                .ok_or_else(|| format!("expected a step of 1 or more for the {title}"))?;
            for value in (from..=to).step_by(step) {
                bits |= 1 << value;
            }
        }
        Ok(Field { bits, starts_with_star: text.starts_with('*') })
    }

    fn parse_value(&self, text: &str) -> Result<u64, String> {
        let FieldSyntax { title, first, last, names } = *self;
        if let Some(index) = names.iter().position(|name| name.eq_ignore_ascii_case(text)) {
            return Ok(first + index as u64);
        }
        number(text, first..=last).ok_or_else(|| match names.first() {
            Some(name) => {
                format!("expected {first} to {last}, or a name such as {name}, for the {title}")
            }
            None => format!("expected {first} to {last} for the {title}"),
        })
    }
}

/// The values that a field selects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Field {
    bits: u64,
    /// Cron treats any such field as unrestricted when it chooses between its rules, even `*/2`.
    starts_with_star: bool,
}

impl Field {
    fn contains(self, value: u64) -> bool {
        self.bits & (1 << value) != 0
    }
}

/// The schedule of a crontab entry, such as `30 2 * * 1-5`. The default never starts.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Cron {
    /// The schedule as it was written, with single spaces between the fields, and with 7 for a
    /// Sunday that ends a range.
    text: String,
    minutes: Field,
    hours: Field,
    days: Field,
    months: Field,
    weekdays: Field,
}

impl Cron {
    /// Returns whether `text` is meant as a schedule, rather than as a period or a port. It may
    /// still be invalid.
    pub fn resembles(text: &str) -> bool {
        let is_numeric =
            |word: &str| word.bytes().all(|byte| byte.is_ascii_digit() || b"*,-/?".contains(&byte));
        let mut words = text.split_whitespace();
        match words.next() {
            Some(first) if first.starts_with(['@', '*']) || text.contains(" * *") => true,
            Some(first) => is_numeric(first) && words.next().is_some_and(is_numeric),
            None => false,
        }
    }

    /// Returns the first start that is later than `after`, or `None` if there is none.
    pub fn next_start(&self, after: Wall, zone: &Zone) -> Option<Wall> {
        if self.minutes.starts_with_star || self.hours.starts_with_star {
            self.next_start_by_clock(after, zone)
        } else {
            self.next_fixed_start(after, zone)
        }
    }

    fn next_fixed_start(&self, after: Wall, zone: &Zone) -> Option<Wall> {
        let mut local = after.offset_by(zone.local(after).offset_s() * 1000);
        loop {
            local = self.next_match(local)?;
            let start = zone.to_utc(local);
            if start > after {
                return Some(start);
            }
        }
    }

    fn next_start_by_clock(&self, after: Wall, zone: &Zone) -> Option<Wall> {
        let end = Wall(after.0.saturating_add(SEARCH_DAYS * DAY_MINUTES * MINUTE_MS));
        let mut from = after.offset_by(1);
        while from < end {
            let offset_ms = zone.local(from).offset_s() * 1000;
            let start = self.next_match(from.offset_by(offset_ms - 1))?.offset_by(-offset_ms);
            match zone.first_transition(from, start) {
                Some(transition) => from = transition,
                None => return Some(start),
            }
        }
        None
    }

    /// Returns the first matching minute after `local`. Both are readings of the local clock.
    fn next_match(&self, local: Wall) -> Option<Wall> {
        let first = local.0 / MINUTE_MS + 1;
        let first_day = first / DAY_MINUTES;
        for day in (first_day..first_day + SEARCH_DAYS).filter(|day| self.matches_day(*day)) {
            for minute in first.max(day * DAY_MINUTES)..(day + 1) * DAY_MINUTES {
                if self.hours.contains(minute / 60 % 24) && self.minutes.contains(minute % 60) {
                    return minute.checked_mul(MINUTE_MS).map(Wall);
                }
            }
        }
        None
    }

    /// Returns whether the job runs on the day that is `days` after 1970-01-01, a Thursday.
    fn matches_day(&self, days: u64) -> bool {
        let (_, month, day) = civil_from_days(days);
        let weekday = (days + 4) % 7;
        let has_day = self.days.contains(day);
        let has_weekday =
            self.weekdays.contains(weekday) || (weekday == 0 && self.weekdays.contains(7));
        // If both day fields are restricted, it is enough for one of them to match.
        let is_selected = if self.days.starts_with_star || self.weekdays.starts_with_star {
            has_day && has_weekday
        } else {
            has_day || has_weekday
        };
        is_selected && self.months.contains(month)
    }
}

impl FromStr for Cron {
    type Err = String;

    fn from_str(text: &str) -> Result<Cron, String> {
        if text.len() > LEN_MAX {
            return Err(format!("expected a cron schedule of at most {LEN_MAX} characters"));
        }
        let mut text = text.split_whitespace().join(" ");
        if let Some((others, weekdays)) = text.rsplit_once(' ') {
            let items = weekdays.split(',').map(end_range_on_seven);
            text = format!("{others} {}", items.join(","));
        }
        if text.eq_ignore_ascii_case("@reboot") {
            return Err("expected a schedule with fixed times, which @reboot doesn't have".into());
        }
        let shortcut = SHORTCUTS.iter().find(|(name, _)| name.eq_ignore_ascii_case(&text));
        let fields = shortcut.map_or(text.as_str(), |(_, fields)| fields);
        let fields: Vec<&str> = fields.split(' ').collect();
        let [minutes, hours, days, months, weekdays] = fields[..] else {
            return Err(EXPECTED.to_string());
        };
        let cron = Cron {
            minutes: MINUTE.parse(minutes)?,
            hours: HOUR.parse(hours)?,
            days: DAY.parse(days)?,
            months: MONTH.parse(months)?,
            weekdays: WEEKDAY.parse(weekdays)?,
            text,
        };
        if cron.next_match(Wall(0)).is_none() {
            return Err("expected a day that exists in one of the months".to_string());
        }
        Ok(cron)
    }
}

/// Rewrites a range of weekdays such as `Sat-Sun` or `6-0`, which cronie accepts, to end on 7.
/// Earlier releases only accept that form, and they may have to read the schedule too.
fn end_range_on_seven(item: &str) -> String {
    let (range, step) = item.split_at(item.find('/').unwrap_or(item.len()));
    match range.split_once('-') {
        Some((from, to))
            if WEEKDAY.parse_value(to) == Ok(0) && WEEKDAY.parse_value(from) != Ok(0) =>
        {
            format!("{from}-7{step}")
        }
        _ => item.to_string(),
    }
}

display_as!(Cron: text);

#[cfg(test)]
mod tests {
    use super::*;

    const BERLIN: &str = "CET-1CEST,M3.5.0,M10.5.0/3";

    /// Returns the first three starts after the local time `after`, without the year.
    fn starts(schedule: &str, after: &str) -> String {
        let cron: Cron = schedule.parse().unwrap();
        let zone: Zone = BERLIN.parse().unwrap();
        let mut at = zone.parse_timestamp(after).unwrap();
        let mut starts = Vec::new();
        for _ in 0..3 {
            at = cron.next_start(at, &zone).unwrap();
            starts.push(zone.local(at).date_and_minute()["2027-".len()..].to_string());
        }
        starts.join(", ")
    }

    #[test]
    fn the_fields_select_the_starts() {
        // The search starts on a Friday, at the very time of some of the starts.
        for (schedule, expected) in [
            ("30 2 * * 1-5", "01-04 02:30, 01-05 02:30, 01-06 02:30"),
            (" 030\t2  * * mon-FRI", "01-04 02:30, 01-05 02:30, 01-06 02:30"),
            ("* * * * *", "01-01 02:31, 01-01 02:32, 01-01 02:33"),
            ("*/25 * * * *", "01-01 02:50, 01-01 03:00, 01-01 03:25"),
            ("*/90 1-9/4,2 * * *", "01-01 05:00, 01-01 09:00, 01-02 01:00"),
            ("0 0 * * 6-7", "01-02 00:00, 01-03 00:00, 01-09 00:00"),
            ("0 0 * * sat-SUN", "01-02 00:00, 01-03 00:00, 01-09 00:00"),
            ("0 0 * * 2,6-0", "01-02 00:00, 01-03 00:00, 01-05 00:00"),
            ("0 0 * * Sun-Sun", "01-03 00:00, 01-10 00:00, 01-17 00:00"),
            ("0 0 31 Feb,Mar,12 *", "03-31 00:00, 12-31 00:00, 03-31 00:00"),
            ("0 0 29 2 */7", "02-29 00:00, 02-29 00:00, 02-29 00:00"),
            // Either day field is enough, unless one of them starts with a star.
            ("0 0 5 * Sun", "01-03 00:00, 01-05 00:00, 01-10 00:00"),
            ("0 0 1-31 * Sun", "01-02 00:00, 01-03 00:00, 01-04 00:00"),
            ("0 0 */2 * Sun", "01-03 00:00, 01-17 00:00, 01-31 00:00"),
            ("@hourly", "01-01 03:00, 01-01 04:00, 01-01 05:00"),
            ("@midnight", "01-02 00:00, 01-03 00:00, 01-04 00:00"),
            ("@weekly", "01-03 00:00, 01-10 00:00, 01-17 00:00"),
            ("@monthly", "02-01 00:00, 03-01 00:00, 04-01 00:00"),
            ("@annually", "01-01 00:00, 01-01 00:00, 01-01 00:00"),
        ] {
            let starts = starts(schedule, "2027-01-01 02:30").replace(" CEST", "");
            assert_eq!(starts.replace(" CET", ""), expected, "{schedule}");
        }
    }

    #[test]
    fn a_range_that_ends_on_sunday_is_written_as_earlier_releases_read_it() {
        let cron: Cron = "0 0 * * Mon-Tue,Fri-Sun/2".parse().unwrap();
        assert_eq!(cron.to_string(), "0 0 * * Mon-Tue,Fri-7/2");
    }

    #[test]
    fn a_fixed_time_runs_once_when_the_clocks_change_and_a_star_follows_the_clock() {
        let spring = "2027-03-28 01:15";
        let autumn = "2027-10-31 01:45";
        for (schedule, after, expected) in [
            ("30 2 * * *", spring, "03-28 03:00 CEST, 03-29 02:30 CEST, 03-30 02:30 CEST"),
            ("0,30 2,3 * * *", spring, "03-28 03:00 CEST, 03-28 03:30 CEST, 03-29 02:00 CEST"),
            ("30 * * * *", spring, "03-28 01:30 CET, 03-28 03:30 CEST, 03-28 04:30 CEST"),
            ("*/30 2 * * *", spring, "03-29 02:00 CEST, 03-29 02:30 CEST, 03-30 02:00 CEST"),
            ("30 2 * * *", autumn, "10-31 02:30 CEST, 11-01 02:30 CET, 11-02 02:30 CET"),
            ("30 0-23 * * *", autumn, "10-31 02:30 CEST, 10-31 03:30 CET, 10-31 04:30 CET"),
            ("30 * * * *", autumn, "10-31 02:30 CEST, 10-31 02:30 CET, 10-31 03:30 CET"),
            ("0 */2 * * *", autumn, "10-31 02:00 CEST, 10-31 02:00 CET, 10-31 04:00 CET"),
            (
                "30 2 * * *",
                "2027-10-31 02:10 CET",
                "11-01 02:30 CET, 11-02 02:30 CET, 11-03 02:30 CET",
            ),
        ] {
            assert_eq!(starts(schedule, after), expected, "{schedule} after {after}");
        }
        let always_skipped: Cron = "* 2 25-31 3 */7".parse().unwrap();
        assert_eq!(always_skipped.next_start(Wall(0), &BERLIN.parse().unwrap()), None);
    }

    #[test]
    fn an_invalid_schedule_is_refused_with_the_field_and_the_remedy() {
        for (text, expected) in [
            ("", "such as \"30 2 * * 1-5\""),
            ("30 2 * *", "such as \"30 2 * * 1-5\""),
            ("0 30 2 * * *", "such as \"30 2 * * 1-5\""),
            ("@every 5m", "such as \"30 2 * * 1-5\""),
            ("@reboot", "@reboot doesn't have"),
            ("60 * * * *", "0 to 59 for the minute"),
            ("1,,2 * * * *", "0 to 59 for the minute"),
            ("+1 * * * *", "0 to 59 for the minute"),
            ("0 24 * * *", "0 to 23 for the hour"),
            ("0 0 0 * *", "1 to 31 for the day of the month"),
            ("0 0 L * *", "1 to 31 for the day of the month"),
            ("0 0 * Mon *", "a name such as Jan"),
            ("0 0 * * 8", "0 to 7, or a name such as Sun"),
            ("0 0 * * 5#3", "for the day of the week"),
            ("*/0 * * * *", "a step of 1 or more"),
            ("5/10 * * * *", "as in 5-59/2"),
            ("0 22-2 * * *", "write 22-23,0-2"),
            ("0 22-0 * * *", "an ascending range for the hour"),
            ("0 0 * * Fri-Mon", "an ascending range for the day of the week"),
            ("0 0 30 2 *", "a day that exists"),
            (&format!("{}0 * * * *", "0,".repeat(200)), "at most 256"),
        ] {
            let error = text.parse::<Cron>().unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}

//! Maintenance windows, and the name patterns that select the targets to mute.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::base::json::{self, Field, Value};
use crate::base::text::{Join, display_as, is_alphanumeric_or};
use crate::model::{NAME_LEN_MAX, Name, Wall};

pub use crate::base::time_zone::Zone;
use crate::base::time_zone::number;

const DAY_MS: u64 = 86_400_000;
const WEEK_MS: u64 = 7 * DAY_MS;
const MINUTE_MS: u64 = 60_000;
/// The names of the weekdays, starting with Monday.
const DAYS: [&str; 7] =
    ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
/// Length of the short name of a weekday.
const SHORT_DAY_LEN: usize = 3;
/// The start of the first Monday after the Unix epoch. The epoch itself was on a Thursday.
const MONDAY_MS: u64 = 4 * DAY_MS;

/// The prefix that makes a pattern match group names.
pub const GROUP: &str = "group:";
/// The prefix with which some commands take an agent instead of a pattern.
pub const AGENT: &str = "agent:";

/// A glob pattern for target names, in which `*` matches zero or more characters. With the prefix
/// `group:`, it matches group names instead.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pattern(Box<str>);

impl Pattern {
    pub fn any() -> Pattern {
        Pattern("*".into())
    }

    /// Returns the pattern that matches only the target `name`.
    pub fn of_target(name: &Name) -> Pattern {
        Pattern(name.as_str().into())
    }

    /// Parses those of `words` that are patterns, and skips the others.
    pub fn among(words: &[impl AsRef<str>]) -> Vec<Pattern> {
        words.iter().filter_map(|word| word.as_ref().parse().ok()).collect()
    }

    /// Returns the pattern that matches only the group `name`.
    pub fn of_group(name: &Name) -> Pattern {
        Pattern(format!("{GROUP}{name}").into())
    }

    /// Returns the pattern that stands for the site of `agent` in a silence. It matches no target.
    pub fn of_site(agent: impl fmt::Display) -> Pattern {
        Pattern(format!("{AGENT}{agent}").into())
    }

    /// The inverse of [`Pattern::of_site`].
    pub fn site(&self) -> Option<Name> {
        self.0.strip_prefix(AGENT)?.parse().ok()
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn is_group(&self) -> bool {
        self.0.starts_with(GROUP)
    }

    /// Returns whether this is a group pattern that matches the group `name`.
    pub fn matches_group(&self, name: &Name) -> bool {
        self.0.strip_prefix(GROUP).is_some_and(|glob| Pattern::glob_matches(glob, name.as_str()))
    }

    pub fn matches(&self, name: &str) -> bool {
        Pattern::glob_matches(&self.0, name)
    }

    /// Returns whether all of `name` matches `glob`, in which `*` matches zero or more characters.
    fn glob_matches(glob: &str, name: &str) -> bool {
        let mut parts = glob.split('*');
        let first = parts.next().unwrap_or_default();
        let Some(mut rest) = name.strip_prefix(first) else {
            return false;
        };
        let Some(last) = parts.next_back() else {
            return rest.is_empty();
        };
        for part in parts {
            let Some((_, after)) = rest.split_once(part) else { return false };
            rest = after;
        }
        rest.ends_with(last)
    }
}

impl FromStr for Pattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Pattern, String> {
        let name = text.trim_prefix(GROUP);
        if name.is_empty() || name.len() > NAME_LEN_MAX || !is_alphanumeric_or(name, b"._-*") {
            return Err("expected a target's name, a pattern such as \"db*\", or \"group:NAME\""
                .to_string());
        }
        Ok(Pattern(text.into()))
    }
}

display_as!(Pattern: 0);

/// Unlike the fleet file, a stored silence can have the pattern of a site.
impl Field for Pattern {
    fn read(value: &Value<'_>) -> Result<Pattern, String> {
        let pattern = Pattern(value.str().unwrap_or_default().into());
        if pattern.site().is_some() { Ok(pattern) } else { json::read_from_str(value) }
    }

    fn write(&self, out: &mut String) {
        json::string(out, &self.0);
    }
}

/// A target's name and optional group.
pub type TargetAndGroup<'n> = (&'n Name, Option<&'n Name>);

/// Returns whether any pattern matches the target or its group.
pub fn any_matches(patterns: &[Pattern], (target, group): TargetAndGroup<'_>) -> bool {
    patterns.iter().any(|pattern| {
        pattern.matches(target.as_str()) || group.is_some_and(|group| pattern.matches_group(group))
    })
}

/// Returns whether any pattern matches `group` as a whole.
pub fn selects_group(patterns: &[Pattern], group: &Name) -> bool {
    patterns.iter().any(|pattern| pattern.matches_group(group))
}

/// A weekly schedule such as `Sun 02:00-04:00`, `Mon-Fri 22:00-06:00` or `Sat,Sun 00:00-24:00`. If
/// the end time is not after the start time, the window ends on the next day.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Weekly {
    /// A bit mask of the days on which the window starts. Bit 0 is Monday.
    days: u8,
    /// The start time, in minutes since midnight. `to` is the end time, in the same unit.
    from: u16,
    to: u16,
}

impl Zone {
    /// Converts a span from local time to UTC.
    ///
    /// A time that a DST transition skips is moved to the transition, and a time that occurs twice
    /// refers to its first occurrence. If the conversion would make the span empty, its original
    /// duration is kept.
    pub fn span(&self, local: Span) -> Span {
        let from = self.to_utc(local.from);
        let until = self.to_utc(local.until);
        let duration = local.length();
        Span { from, until: if until > from { until } else { from.after(duration) } }
    }
}

/// The half-open time interval `from..until`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    pub from: Wall,
    pub until: Wall,
}

impl Field for Span {
    fn read(value: &Value<'_>) -> Result<Span, String> {
        let (from, until) = Field::read(value)?;
        Ok(Span { from, until })
    }

    fn write(&self, out: &mut String) {
        (self.from, self.until).write(out);
    }
}

impl Span {
    pub const ALL: Span = Span { from: Wall(0), until: Wall::ONGOING };

    /// Returns all time from `from` on.
    pub fn starting_at(from: Wall) -> Span {
        Span { from, until: Wall::ONGOING }
    }

    /// Returns whether the span has no end, which either [`Wall::LAST`] or [`Wall::ONGOING`] may stand for.
    pub fn is_ongoing(self) -> bool {
        self.until >= Wall::LAST
    }

    /// Returns the shortest span that contains both.
    pub fn hull(self, other: Span) -> Span {
        Span { from: self.from.min(other.from), until: self.until.max(other.until) }
    }

    pub fn length(self) -> Duration {
        self.until.since(self.from)
    }

    pub fn length_ms(self) -> u64 {
        self.until.0.saturating_sub(self.from.0)
    }

    pub fn middle(self) -> Wall {
        Wall(self.until.0 - self.length_ms() / 2)
    }

    /// Returns the intersection with `other`, or `None` if it is empty.
    pub fn overlap(self, other: Span) -> Option<Span> {
        let from = self.from.max(other.from);
        let until = self.until.min(other.until);
        (from < until).then_some(Span { from, until })
    }

    pub fn overlaps(self, other: Span) -> bool {
        self.overlap(other).is_some()
    }

    pub fn contains(&self, at: Wall) -> bool {
        self.from <= at && at < self.until
    }
}

impl Weekly {
    /// Returns the first occurrence of this maintenance window that ends after `at`. The window's
    /// times are interpreted in `zone`, or in UTC if it is `None`.
    pub fn next(&self, at: Wall, zone: Option<&Zone>) -> Option<Span> {
        let from_ms = u64::from(self.from) * MINUTE_MS;
        let to_ms = u64::from(self.to) * MINUTE_MS;
        let over_midnight = if self.to <= self.from { DAY_MS } else { 0 };
        let duration_ms = to_ms + over_midnight - from_ms;

        // Start the search on a Monday at least four days before `at`. The margin allows for an
        // earlier occurrence that is still in progress, and for the time zone's offset from UTC.
        let monday = (at.0.saturating_sub(MONDAY_MS + 4 * DAY_MS)) / WEEK_MS * WEEK_MS + MONDAY_MS;
        // `monday` is less than 11 days before `at`, so searching three weeks from it is enough to
        // find the next occurrence.
        for day in (0..21).filter(|day| self.days >> (day % 7) & 1 == 1) {
            let from = monday + day * DAY_MS + from_ms;
            let local = Span { from: Wall(from), until: Wall(from + duration_ms) };
            let span = zone.map_or(local, |zone| zone.span(local));
            if span.until > at {
                return Some(span);
            }
        }
        None
    }

    /// Formats the times of day, as in `02:00-04:00`.
    pub fn times(&self) -> String {
        let time = |minutes: u16| format!("{:02}:{:02}", minutes / 60, minutes % 60);
        format!("{}-{}", time(self.from), time(self.to))
    }

    /// Like [`str::parse`], but also accepts a range that is probably a mistake.
    pub fn parse(text: &str) -> Option<Weekly> {
        let (days, times) = text.split_once(' ')?;
        let (from, to) = times.split_once('-')?;
        let from = parse_minutes(from).filter(|minutes| *minutes < 24 * 60)?;
        let to = parse_minutes(to)?;
        Some(Weekly { days: parse_days(days)?, from, to })
    }
}

fn day_index(name: &str) -> Option<usize> {
    DAYS.iter().position(|day| {
        day.eq_ignore_ascii_case(name) || day[..SHORT_DAY_LEN].eq_ignore_ascii_case(name)
    })
}

/// Parses a list such as `Mon-Wed,Sat` into a bit mask. A range may wrap around the end of the
/// week, and `daily` is all of it.
fn parse_days(text: &str) -> Option<u8> {
    let text = if text.eq_ignore_ascii_case("daily") { "Mon-Sun" } else { text };
    let mut days = 0u8;
    for part in text.split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let first = day_index(first)?;
        let last = day_index(last)?;
        for offset in 0..=(last + 7 - first) % 7 {
            days |= 1 << ((first + offset) % 7);
        }
    }
    Some(days)
}

/// Parses `H:MM` or `HH:MM`, up to and including `24:00`, into minutes since midnight.
fn parse_minutes(text: &str) -> Option<u16> {
    let (hours, minutes) = text.split_once(':')?;
    if hours.len() > 2 || minutes.len() != 2 {
        return None;
    }
    let total = number(hours, 0..=24)? * 60 + number(minutes, 0..=59)?;
    (total <= 24 * 60).then_some(total)
}

impl FromStr for Weekly {
    type Err = String;

    fn from_str(text: &str) -> Result<Weekly, String> {
        let expected =
            "expected days and times such as \"Sun 02:00-04:00\" or \"Mon-Fri 22:00-06:00\"";
        let weekly = Weekly::parse(text).ok_or(expected)?;
        // `9:00-5:00` is more likely to mean office hours than 20 hours.
        let lacks_zero = text.rsplit(' ').next().is_some_and(|times| times.len() < 11);
        if lacks_zero && weekly.from < 13 * 60 && (1..=weekly.from).contains(&weekly.to) {
            let by_day = Weekly { to: weekly.to + 12 * 60, ..weekly }.times();
            return Err(format!(
                "expected 24-hour times: {by_day}, or {} to end on the next day",
                weekly.times()
            ));
        }
        Ok(weekly)
    }
}

impl fmt::Display for Weekly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let days = (0..7).filter(|day| self.days >> day & 1 == 1);
        let days = days.map(|day| &DAYS[day][..SHORT_DAY_LEN]);
        write!(f, "{} {}", days.join(","), self.times())
    }
}

/// A maintenance window from the fleet file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Maintenance {
    pub comment: Option<String>,
    pub targets: Vec<Pattern>,
    /// The weekly schedule, or `None` for a one-off window, whose times are in `span`.
    pub weekly: Option<Weekly>,
    pub span: Span,
    /// Whether `span` was written with a `Z` or an offset, so that no zone applies to it.
    pub is_utc: bool,
    /// The time zone as written in the fleet file.
    pub zone: Option<String>,
    /// The time zone that applies: `zone` once it is loaded, or else that of the targets. `None`
    /// means UTC.
    pub clock: Option<Zone>,
    /// Whether downtime in this window is excluded from availability.
    pub exclude: bool,
    /// What the work is called in reports. Unlike `comment`, customers may read it.
    pub title: Option<String>,
}

impl Maintenance {
    /// Returns the name of the window's own or inherited time zone.
    pub fn zone_name(&self) -> Option<&str> {
        self.zone.as_deref().or(self.clock.as_ref().map(Zone::name))
    }

    /// Returns the first occurrence that ends after `at`, if any.
    pub fn next(&self, at: Wall) -> Option<Span> {
        let zone = self.clock.as_ref();
        if let Some(weekly) = &self.weekly {
            return weekly.next(at, zone);
        }
        let span = zone.map_or(self.span, |zone| zone.span(self.span));
        (span.until > at).then_some(span)
    }
}

#[cfg(test)]
mod tests {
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
            "Su 02:00-04:00",
            "Sun 2:0-4:0",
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
            (
                "AAA0BBB,J60/0,J300",
                "2028-02-29T12:00",
                "2028-03-01T12:00",
                "2028-02-29 12:00 to 11:00",
            ),
            (
                "AAA0BBB,59/0,J300",
                "2028-02-29T12:00",
                "2028-03-01T12:00",
                "2028-02-29 11:00 to 11:00",
            ),
            // Summer all year.
            (
                "AAA3BBB4,0/0,J365/23",
                "2026-01-01T00:00",
                "2026-12-31T23:00",
                "2026-01-01 04:00 to 03:00",
            ),
        ] {
            let clock = Zone::from_posix_rule(zone).unwrap();
            let [from, until] =
                [from, until].map(|at| Zone::default().parse_timestamp(at).unwrap());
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

    #[test]
    fn a_zero_may_be_left_out_unless_the_range_looks_like_office_hours() {
        for (times, expected) in [
            ("3:00-3:10", Ok("03:00-03:10")),
            ("23:00-7:00", Ok("23:00-07:00")),
            ("13:00-1:00", Ok("13:00-01:00")),
            ("9:00-0:00", Ok("09:00-00:00")),
            ("09:00-05:00", Ok("09:00-05:00")),
            ("9:00-5:00", Err("09:00-17:00")),
            ("09:00-5:30", Err("09:00-17:30")),
            ("12:00-1:00", Err("12:00-13:00")),
        ] {
            match (format!("Mon {times}").parse::<Weekly>(), expected) {
                (Ok(weekly), Ok(stored)) => assert_eq!(weekly.to_string(), format!("Mon {stored}")),
                (Err(error), Err(meant)) => assert!(error.contains(meant), "{error}"),
                (outcome, _) => panic!("{times}: {outcome:?}"),
            }
        }
    }
}

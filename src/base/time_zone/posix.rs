//! POSIX `TZ` rules, such as `CET-1CEST,M3.5.0,M10.5.0/3`.
//!
//! A rule can stand in for a zone file. It is also the footer of a zone file, where it describes
//! the time after the last listed transition.

use std::ops::RangeInclusive;
use std::str::FromStr;

use super::{DAY_S, Era, Offset};
use crate::base::text::{is_alphanumeric_or, is_digits};
use crate::base::units::{civil_from_days, days_from_civil};

/// A standard offset, and optionally a daylight saving time (DST) that recurs every year.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Rule {
    /// The rule as it was written.
    pub text: Box<str>,
    pub standard: Offset,
    dst: Option<Dst>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Dst {
    offset: Offset,
    start: Transition,
    end: Transition,
}

/// A yearly transition to or from DST.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Transition {
    month: i64,
    /// The week of the month, from 1 to 5, where 5 means the last week. `day` is then a weekday,
    /// where 0 is Sunday.
    ///
    /// If `week` is 0, `day` instead counts days from the start of `month`, beginning at 1.
    week: i64,
    day: i64,
    /// The local time of the transition, in seconds since midnight.
    time: i64,
}

impl Rule {
    /// Parses a rule of the form `std offset [dst [offset],start,end]`. Returns `None` if it is
    /// malformed, or if it has DST without transition dates.
    pub fn parse(text: &str) -> Option<Rule> {
        let (standard_name, rest) = split_abbreviation(text)?;
        let end = rest.find(|c: char| c.is_ascii_alphabetic() || c == '<').unwrap_or(rest.len());
        let (standard_s, rest) = rest.split_at(end);
        // POSIX offsets are positive west of Greenwich, so negate them.
        let standard = Offset::new(-parse_seconds(standard_s, 24)?, standard_name);
        if rest.is_empty() {
            return Some(Rule { text: text.into(), standard, dst: None });
        }

        let (dst_name, rest) = split_abbreviation(rest)?;
        let (dst_s, transitions) = rest.split_once(',')?;
        // By default, DST is one hour ahead of standard time.
        let dst_s =
            if dst_s.is_empty() { standard.seconds + 3600 } else { -parse_seconds(dst_s, 24)? };
        let (start, end) = transitions.split_once(',')?;
        let dst = Dst {
            offset: Offset::new(dst_s, dst_name),
            start: parse_transition(start)?,
            end: parse_transition(end)?,
        };
        Some(Rule { text: text.into(), standard, dst: Some(dst) })
    }

    /// Returns whether `text`, from which this rule was parsed, is unlikely to be misread.
    ///
    /// POSIX offsets are positive west of Greenwich, so `UTC+2` is the opposite of what most people
    /// intend. A rule without DST must therefore spell out the conventional offset in its
    /// abbreviation, as in `<+02>-2`.
    pub fn is_unambiguous(&self, text: &str) -> bool {
        match text.as_bytes() {
            [b'<', b'+', ..] => self.standard.seconds >= 0,
            [b'<', b'-', ..] => self.standard.seconds <= 0,
            _ => self.standard.seconds == 0 || self.dst.is_some(),
        }
    }

    /// Returns the period of constant UTC offset that contains the Unix time `at_s`.
    pub fn era_at(&self, at_s: i64) -> Era<'_> {
        let mut latest = Era { from_s: i64::MIN, offset: &self.standard };
        let Some(dst) = &self.dst else { return latest };

        let year = civil_from_days((at_s.max(0) / DAY_S) as u64).0 as i64;
        for year in year - 1..=year + 1 {
            let start_s = dst.start.local(year) - self.standard.seconds;
            let end_s = dst.end.local(year) - dst.offset.seconds;
            for (from_s, offset) in [(start_s, &dst.offset), (end_s, &self.standard)] {
                // If DST lasts all year, one year's DST ends at the same instant as the next year's
                // starts. Accept a transition at exactly `latest.from_s`, so that this start
                // overrides the end.
                if (latest.from_s..=at_s).contains(&from_s) {
                    latest = Era { from_s, offset };
                }
            }
        }
        latest
    }
}

impl Transition {
    /// Returns when this transition occurs in `year`, as seconds since 1970 in the local time that
    /// applies just before the transition.
    fn local(&self, year: i64) -> i64 {
        let first = match self.week {
            0 => days_from_civil(year, self.month, self.day),
            5 => days_from_civil(year, self.month + 1, 1) - 7,
            week => days_from_civil(year, self.month, 1) + (week - 1) * 7,
        };
        // Count the days from `first` to the requested weekday. Subtract 4 because day 0
        // (1970-01-01) was a Thursday, which is weekday 4.
        let day = if self.week == 0 { 0 } else { (self.day - first - 4).rem_euclid(7) };
        (first + day) * DAY_S + self.time
    }
}

/// Splits off a leading zone abbreviation such as `CET` or `<+03>`, without its brackets.
fn split_abbreviation(text: &str) -> Option<(&str, &str)> {
    let (name, rest) = match text.strip_prefix('<') {
        Some(quoted) => quoted.split_once('>')?,
        None => text.split_at(text.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(text.len())),
    };
    let is_valid = name.len() >= 3 && is_alphanumeric_or(name, b"+-");
    is_valid.then_some((name, rest))
}

/// Parses `[+-]hh[:mm[:ss]]` into seconds.
fn parse_seconds(text: &str, hours_max: i64) -> Option<i64> {
    let time = text.trim_prefix(['-', '+']);
    let mut total = 0;
    for (part, (max, unit)) in time.splitn(3, ':').zip([(hours_max, 3600), (59, 60), (59, 1)]) {
        total += number(part, 0..=max)? * unit;
    }
    Some(if text.starts_with('-') { -total } else { total })
}

/// Parses a transition in one of the forms `Mm.w.d`, `Jn` or `n`, with an optional `/time`.
fn parse_transition(text: &str) -> Option<Transition> {
    // The default time is 02:00.
    let (day, time) = text.split_once('/').unwrap_or((text, "2"));
    let (month, week, day) = if let Some(day) = day.strip_prefix('M') {
        let (month, day) = day.split_once('.')?;
        let (week, day) = day.split_once('.')?;
        (number(month, 1..=12)?, number(week, 1..=5)?, number(day, 0..=6)?)
    } else if let Some(day) = day.strip_prefix('J') {
        // The `Jn` form (Julian day) ignores leap days, so day 60 is always 1 March.
        let day = number(day, 1..=365)?;
        if day < 60 { (1, 0, day) } else { (3, 0, day - 59) }
    } else {
        (1, 0, number(day, 0..=365)? + 1)
    };
    // RFC 9636 extends the range of the hour to -167 through 167.
    Some(Transition { month, week, day, time: parse_seconds(time, 167)? })
}

/// Parses an unsigned decimal number that lies within `range`.
pub fn number<T: FromStr + PartialOrd>(digits: &str, range: RangeInclusive<T>) -> Option<T> {
    digits.parse().ok().filter(|number| is_digits(digits) && range.contains(number))
}

//! Time zones described by a POSIX `TZ` rule, such as `CET-1CEST,M3.5.0,M10.5.0/3`.
//!
//! The last line of a TZif zone file is also such a rule. This module does no I/O, so the caller
//! must read the file.

use std::ops::RangeInclusive;
use std::str::FromStr;

use crate::base::units::{Wall, civil_from_days, days_from_civil};

const EXPECTED: &str =
    "expected a time zone such as \"Europe/Berlin\", or \"<+02>-2\" for two hours ahead of UTC";
/// Maximum length of a zone name.
const NAME_LEN_MAX: usize = 128;
const DAY_S: i64 = 86_400;

/// A time zone: its standard and daylight saving (DST) offsets in seconds east of UTC, and the
/// transitions between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Zone {
    standard: i64,
    dst: i64,
    dst_start: Transition,
    dst_end: Transition,
}

/// A yearly transition to or from DST.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Transition {
    month: i64,
    /// The week of the month, where 5 means the last. If this is 0, `day` counts from the first of
    /// the month; otherwise it is a weekday, with 0 for Sunday.
    week: i64,
    day: i64,
    /// The local time of the transition, in seconds since midnight.
    time: i64,
}

impl Zone {
    /// Validates a zone from the fleet file, which is either a POSIX rule or the name of a zone
    /// file. The error describes the expected syntax.
    pub fn check(text: &str) -> Result<String, String> {
        let is_valid = match Zone::from_posix_rule(text) {
            Some(zone) => zone.is_unambiguous(text),
            None => is_zone_name(text),
        };
        if is_valid { Ok(text.to_string()) } else { Err(EXPECTED.to_string()) }
    }

    /// Returns whether `rule`, from which this zone was parsed, means what it appears to mean.
    ///
    /// POSIX offsets count westwards, so `UTC+2` is the opposite of what most people intend. A
    /// fixed offset must therefore confirm its direction in its name, as in `<+02>-2`.
    fn is_unambiguous(&self, rule: &str) -> bool {
        match rule.as_bytes() {
            [b'<', b'+', ..] => self.standard >= 0,
            [b'<', b'-', ..] => self.standard <= 0,
            _ => self.standard == 0 || self.standard != self.dst,
        }
    }

    /// Parses the rule in the footer of a TZif file (RFC 9636).
    pub fn from_tzif(file: &[u8]) -> Option<Zone> {
        let text = file.strip_prefix(b"TZif")?.strip_suffix(b"\n")?;
        let last = text.rsplit(|b| *b == b'\n').next()?;
        Zone::from_posix_rule(std::str::from_utf8(last).ok()?)
    }

    /// Parses a POSIX `TZ` rule.
    pub fn from_posix_rule(text: &str) -> Option<Zone> {
        let (zones, transitions) = text.split_once(',').unwrap_or((text, ""));
        let rest = skip_abbreviation(zones)?;
        let end = rest.find(|c: char| c.is_ascii_alphabetic() || c == '<').unwrap_or(rest.len());
        let (standard, dst) = rest.split_at(end);
        let standard = -parse_seconds(standard, 24)?;
        let (dst, transitions) = match skip_abbreviation(dst) {
            // A zone without DST gets dummy transitions between two equal offsets.
            None if zones.len() == text.len() && dst.is_empty() => (standard, "0,0"),
            None => return None,
            Some("") => (standard + 3600, transitions),
            Some(offset) => (-parse_seconds(offset, 24)?, transitions),
        };
        let (dst_start, dst_end) = transitions.split_once(',')?;
        Some(Zone {
            standard,
            dst,
            dst_start: parse_transition(dst_start)?,
            dst_end: parse_transition(dst_end)?,
        })
    }

    /// Returns the first instant at which the local time is `local` or later.
    pub(crate) fn to_utc(self, local: Wall) -> Wall {
        let local = (local.0 / 1000) as i64;
        let late = local - self.standard.min(self.dst);
        let moments = [local - self.standard.max(self.dst), late];
        let exact = moments.into_iter().find(|at| at + self.last_transition(*at).1 == local);
        Wall(exact.unwrap_or_else(|| self.last_transition(late).0).max(0) as u64 * 1000)
    }

    /// Returns the Unix time of the last transition at or before `at`, and the offset that it
    /// introduced.
    fn last_transition(&self, at: i64) -> (i64, i64) {
        let Zone { standard, dst, dst_start, dst_end } = self;
        let year = civil_from_days(at.max(0) as u64 / DAY_S as u64).0 as i64;
        // With year-round DST, an end coincides with the next start. `max_by_key` then picks the
        // start.
        let transitions = (year - 1..=year + 1).flat_map(|year| {
            [(dst_start.local(year) - standard, *dst), (dst_end.local(year) - dst, *standard)]
        });
        let past = transitions.filter(|(change, _)| *change <= at);
        past.max_by_key(|(change, _)| *change).unwrap_or((0, *standard))
    }
}

impl Transition {
    /// Returns the local time of the transition in `year`, using the offset that applied before it.
    fn local(&self, year: i64) -> i64 {
        let first = match self.week {
            0 => days_from_civil(year, self.month, self.day),
            5 => days_from_civil(year, self.month + 1, 1) - 7,
            week => days_from_civil(year, self.month, 1) + (week - 1) * 7,
        };
        // 1970-01-01 was a Thursday.
        let day = if self.week == 0 { 0 } else { (self.day - first - 4).rem_euclid(7) };
        (first + day) * DAY_S + self.time
    }
}

fn is_zone_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.len() <= NAME_LEN_MAX
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"/_-+".contains(&b))
}

/// Skips a zone abbreviation such as `CET` or `<+03>`, and returns the rest of `text`.
fn skip_abbreviation(text: &str) -> Option<&str> {
    let (name, rest) = match text.strip_prefix('<') {
        Some(quoted) => quoted.split_once('>')?,
        None => text.split_at(text.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(text.len())),
    };
    (name.len() >= 3).then_some(rest)
}

/// Parses `[+-]hh[:mm[:ss]]` into seconds.
fn parse_seconds(text: &str, hours_max: i64) -> Option<i64> {
    let time = text.strip_prefix(['-', '+']).unwrap_or(text);
    let mut total = 0;
    for (part, (max, unit)) in time.splitn(3, ':').zip([(hours_max, 3600), (59, 60), (59, 1)]) {
        total += number(part, 0..=max)? * unit;
    }
    Some(if text.starts_with('-') { -total } else { total })
}

/// Parses a transition in one of the forms `Mm.w.d`, `Jn` or `n`, with an optional `/time`.
fn parse_transition(text: &str) -> Option<Transition> {
    let (day, time) = text.split_once('/').unwrap_or((text, "2"));
    let (month, week, day) = if let Some(day) = day.strip_prefix('M') {
        let (month, day) = day.split_once('.')?;
        let (week, day) = day.split_once('.')?;
        (number(month, 1..=12)?, number(week, 1..=5)?, number(day, 0..=6)?)
    } else if let Some(day) = day.strip_prefix('J') {
        // The `J` form ignores leap days, so day 60 is always 1 March.
        let day = number(day, 1..=365)?;
        if day < 60 { (1, 0, day) } else { (3, 0, day - 59) }
    } else {
        (1, 0, number(day, 0..=365)? + 1)
    };
    Some(Transition { month, week, day, time: parse_seconds(time, 167)? })
}

/// Parses an unsigned decimal number that lies within `range`.
pub(crate) fn number<T: FromStr + PartialOrd>(digits: &str, range: RangeInclusive<T>) -> Option<T> {
    let is_number = digits.bytes().all(|b| b.is_ascii_digit());
    digits.parse().ok().filter(|number| is_number && range.contains(number))
}

//! Time zones, by the rule that POSIX has for them: `CET-1CEST,M3.5.0,M10.5.0/3`. The last line of a system's
//! file for a zone is such a rule, too.
//!
//! Pure: whoever loads a fleet file reads the zone's file.

use std::ops::RangeInclusive;
use std::str::FromStr;

use super::Span;
use crate::model::{NAME_LEN_MAX, Wall};
use crate::units::{civil, days_until};

const EXPECTED: &str =
    "expected a time zone such as \"Europe/Berlin\", or \"<+02>-2\" for two hours ahead of UTC";
const DAY_S: i64 = 86_400;

/// What local time is ahead of UTC, in seconds, and when summer begins and ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Zone {
    usual: i64,
    summer: i64,
    begins: Transition,
    ends: Transition,
}

/// A day of each year, and the seconds from its beginning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Transition {
    month: i64,
    /// Of the month, where 5 is the last; 0 if `day` is no day of the week, but counts from the month's first.
    week: i64,
    day: i64,
    time: i64,
}

impl Zone {
    /// What a person may write: a rule, or the name of a system's file that has one. Errors: what was expected.
    pub fn check(text: &str) -> Result<String, String> {
        let rule = Zone::of_rule(text);
        let allowed = |b: u8| b.is_ascii_alphanumeric() || b"/_-+".contains(&b);
        let is_name = text.starts_with(|c: char| c.is_ascii_alphabetic())
            && text.len() <= NAME_LEN_MAX
            && text.bytes().all(allowed);
        // By `UTC+2` or `CET+1`, people mean the opposite of what POSIX does. `<+02>-2` says it twice.
        let is_clear = |rule: Zone| match text.as_bytes() {
            [b'<', b'+', ..] => rule.usual >= 0,
            [b'<', b'-', ..] => rule.usual <= 0,
            _ => rule.usual == 0 || rule.usual != rule.summer,
        };
        let fits = rule.map_or(is_name, is_clear);
        fits.then(|| text.to_string()).ok_or_else(|| EXPECTED.to_string())
    }

    /// What the last line of a system's file says (RFC 9636).
    pub fn of_file(file: &[u8]) -> Option<Zone> {
        let text = file.strip_prefix(b"TZif")?.strip_suffix(b"\n")?;
        let last = text.rsplit(|b| *b == b'\n').next()?;
        Zone::of_rule(std::str::from_utf8(last).ok()?)
    }

    /// When it is from one local time to another. What lies in an hour that clocks skip is moved behind it. Of
    /// an hour that comes twice, the first counts.
    pub fn span(&self, local: Span) -> Span {
        let [from, until] = [local.from, local.until].map(|at| self.utc(at));
        let long = local.until.since(local.from);
        Span { from, until: if until > from { until } else { from.after(long) } }
    }

    pub fn of_rule(text: &str) -> Option<Zone> {
        let (zones, changes) = text.split_once(',').unwrap_or((text, ""));
        let rest = after_name(zones)?;
        let end = rest.find(|c: char| c.is_ascii_alphabetic() || c == '<').unwrap_or(rest.len());
        let (usual, summer) = rest.split_at(end);
        let usual = -seconds(usual, 24)?;
        let (summer, changes) = match after_name(summer) {
            None if zones.len() == text.len() && summer.is_empty() => (usual, "0,0"),
            offset => match offset? {
                "" => (usual + 3600, changes),
                offset => (-seconds(offset, 24)?, changes),
            },
        };
        let (begins, ends) = changes.split_once(',')?;
        Some(Zone { usual, summer, begins: change(begins)?, ends: change(ends)? })
    }

    /// The first moment at which clocks show this time, or a later one.
    fn utc(&self, local: Wall) -> Wall {
        let local = (local.0 / 1000) as i64;
        let late = local - self.usual.min(self.summer);
        let moments = [local - self.usual.max(self.summer), late];
        let shown = moments.into_iter().find(|at| at + self.last_change(*at).1 == local);
        Wall(shown.unwrap_or_else(|| self.last_change(late).0).max(0) as u64 * 1000)
    }

    /// The last change of clocks until then, and the offset since.
    fn last_change(&self, at: i64) -> (i64, i64) {
        let Zone { usual, summer, begins, ends } = self;
        let year = civil(at.max(0) as u64 / DAY_S as u64).0 as i64;
        // Where summer ends as the next one begins, the beginning comes last.
        let changes = (year - 1..=year + 1).flat_map(|year| {
            [(begins.local(year) - usual, *summer), (ends.local(year) - summer, *usual)]
        });
        let past = changes.filter(|(change, _)| *change <= at);
        past.max_by_key(|(change, _)| *change).unwrap_or((0, *usual))
    }
}

impl Transition {
    /// In a year: the time that clocks show before it.
    fn local(&self, year: i64) -> i64 {
        let first = match self.week {
            0 => days_until(year, self.month, self.day),
            5 => days_until(year, self.month + 1, 1) - 7,
            week => days_until(year, self.month, 1) + (week - 1) * 7,
        };
        // 1970-01-01 was a Thursday.
        let day = if self.week == 0 { 0 } else { (self.day - first - 4).rem_euclid(7) };
        (first + day) * DAY_S + self.time
    }
}

/// What follows a zone's name such as `CET` or `<+03>`.
fn after_name(text: &str) -> Option<&str> {
    let (name, rest) = match text.strip_prefix('<') {
        Some(quoted) => quoted.split_once('>')?,
        None => text.split_at(text.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(text.len())),
    };
    (name.len() >= 3).then_some(rest)
}

/// Hours, or `hh:mm:ss`, with a sign or without.
fn seconds(text: &str, hours_max: i64) -> Option<i64> {
    let time = text.strip_prefix(['-', '+']).unwrap_or(text);
    let mut parts = time.splitn(3, ':').zip([hours_max, 59, 59]).zip([3600, 60, 1]);
    let seconds =
        parts.try_fold(0, |sum, ((part, max), unit)| Some(sum + number(part, 0..=max)? * unit))?;
    Some(if text.starts_with('-') { -seconds } else { seconds })
}

fn change(text: &str) -> Option<Transition> {
    let (day, time) = text.split_once('/').unwrap_or((text, "2"));
    let (month, week, day) = if let Some(day) = day.strip_prefix('M') {
        let (month, day) = day.split_once('.')?;
        let (week, day) = day.split_once('.')?;
        (number(month, 1..=12)?, number(week, 1..=5)?, number(day, 0..=6)?)
    } else if let Some(day) = day.strip_prefix('J') {
        // There, 1 March is always the 60th.
        let day = number(day, 1..=365)?;
        if day < 60 { (1, 0, day) } else { (3, 0, day - 59) }
    } else {
        (1, 0, number(day, 0..=365)? + 1)
    };
    Some(Transition { month, week, day, time: seconds(time, 167)? })
}

pub fn number<T: FromStr + PartialOrd>(digits: &str, range: RangeInclusive<T>) -> Option<T> {
    let is_number = digits.bytes().all(|b| b.is_ascii_digit());
    digits.parse().ok().filter(|number| is_number && range.contains(number))
}

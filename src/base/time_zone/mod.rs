//! Time zones, and conversion between instants and local times.
//!
//! A [`Zone`] comes from a TZif zone file or from a POSIX `TZ` rule. This module does no I/O, so
//! the caller must read the file. Every time that is shown to users is a `LocalTime`.

mod calendar;
mod local_time;
mod parse;
mod portable;
mod posix;
mod tzif;

use std::borrow::Cow;
use std::str::FromStr;
use std::sync::Arc;

use self::posix::Rule;
use crate::base::text::{display_as, is_alphanumeric_or};
use crate::base::units::Wall;

pub use calendar::{Date, Month};
pub use local_time::LocalTime;

pub use posix::number;

const UTC: &str = "UTC";
const EXPECTED: &str =
    "expected a time zone such as \"Europe/Berlin\", or \"<+02>-2\" for two hours ahead of UTC";
/// Maximum length of a zone name.
const NAME_LEN_MAX: usize = 128;
/// Maximum length of an abbreviation such as `CEST`. POSIX guarantees six characters.
const ABBREVIATION_LEN_MAX: usize = 6;
const DAY_S: i64 = 86_400;
/// Maximum distance between local time and UTC (RFC 9636, section 3.2).
const OFFSET_MAX_S: i64 = 26 * 3600;

/// A named time zone. The default is UTC. Clones share their data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Zone {
    name: Arc<str>,
    /// The zone's rules, or `None` if its file has not been read yet, in which case the zone
    /// behaves like UTC.
    rules: Option<Arc<Rules>>,
}

/// The rules that determine a time zone's UTC offset at any given time.
#[derive(Debug, PartialEq, Eq)]
struct Rules {
    /// The offset before the first transition.
    initial: Offset,
    /// The Unix time of each transition and the offset that it introduces, oldest first.
    transitions: Vec<(i64, Offset)>,
    /// The POSIX `TZ` rule that applies after the zone's last listed transition.
    footer: Option<Rule>,
}

/// An offset from UTC, and its label.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Offset {
    /// Seconds east of UTC.
    seconds: i64,
    /// The label shown after a time: an abbreviation such as `CET`, or a numeric offset such as
    /// `UTC+05:45`. It is safe to print without escaping.
    label: Cow<'static, str>,
}

static UTC_OFFSET: Offset = Offset { seconds: 0, label: Cow::Borrowed(UTC) };

/// The time between two transitions, during which a zone's offset is constant.
#[derive(Debug, Clone, Copy)]
struct Era<'z> {
    /// The Unix time at which this UTC offset took effect.
    from_s: i64,
    offset: &'z Offset,
}

impl Offset {
    /// Creates a UTC offset. Its label is `abbreviation` if that is short and alphabetic, and is
    /// otherwise derived from `seconds`.
    fn new(seconds: i64, abbreviation: &str) -> Offset {
        let is_word = (1..=ABBREVIATION_LEN_MAX).contains(&abbreviation.len())
            && abbreviation.bytes().all(|b| b.is_ascii_alphabetic());
        // Accept the abbreviation `UTC` only for a zero offset, because it would be misleading for
        // a POSIX rule such as `UTC+2`.
        if is_word && (abbreviation != UTC || seconds == 0) {
            return Offset { seconds, label: abbreviation.to_string().into() };
        }

        let sign = if seconds < 0 { '-' } else { '+' };
        let minutes = seconds.abs() / 60;
        let mut label = format!("{UTC}{sign}{:02}", minutes / 60);
        if minutes % 60 != 0 {
            label += &format!(":{:02}", minutes % 60);
        }
        Offset { seconds, label: label.into() }
    }
}

impl Default for Zone {
    fn default() -> Zone {
        Zone::new(UTC, Rules { initial: UTC_OFFSET.clone(), transitions: Vec::new(), footer: None })
    }
}

display_as!(Zone: name);

/// Parses a zone as a user writes it: `UTC`, a POSIX rule, or the name of a zone file. In the last
/// case, the caller must still load the file; see `Zone::needs_file`.
impl FromStr for Zone {
    type Err = String;

    fn from_str(text: &str) -> Result<Zone, String> {
        if text.eq_ignore_ascii_case(UTC) {
            return Ok(Zone::default());
        }
        if text.len() > NAME_LEN_MAX {
            return Err(EXPECTED.to_string());
        }
        match Rule::parse(text) {
            Some(rule) if rule.is_unambiguous(text) => Ok(Zone::with_rule(text, rule)),
            None if is_file_name(text) => Ok(Zone { name: text.into(), rules: None }),
            _ => Err(EXPECTED.to_string()),
        }
    }
}

impl Zone {
    fn new(name: &str, rules: Rules) -> Zone {
        Zone { name: name.into(), rules: Some(Arc::new(rules)) }
    }

    fn with_rule(name: &str, rule: Rule) -> Zone {
        let initial = rule.standard.clone();
        Zone::new(name, Rules { initial, transitions: Vec::new(), footer: Some(rule) })
    }

    /// Validates a time zone name or POSIX `TZ` rule from the configuration. The error describes
    /// the expected syntax.
    pub fn check(text: &str) -> Result<String, String> {
        text.parse::<Zone>().map(|zone| zone.name().to_string())
    }

    /// Parses a POSIX `TZ` rule, and uses the rule as the zone's name.
    ///
    /// POSIX offsets are positive west of Greenwich, so `JST-9` means UTC+9. This is easy to
    /// misread, so if a rule has an offset but no DST, its name is rewritten to show the
    /// conventional sign too: `JST-9` becomes `<+09>-9`. The configuration accepts this form.
    pub fn from_posix_rule(text: &str) -> Option<Zone> {
        let rule = Rule::parse(text)?;
        if rule.is_unambiguous(text) {
            return Some(Zone::with_rule(text, rule));
        }
        let minutes = rule.standard.seconds.abs() / 60;
        let (east, west) = if rule.standard.seconds < 0 { ("-", "") } else { ("+", "-") };
        let name = match (minutes / 60, minutes % 60) {
            (hours, 0) => format!("<{east}{hours:02}>{west}{hours}"),
            (hours, minutes) => format!("<{east}{hours:02}{minutes:02}>{west}{hours}:{minutes:02}"),
        };
        Some(Zone::with_rule(&name, rule))
    }

    /// Creates a zone called `name` from a POSIX `TZ` rule. Returns `None` if the rule is invalid.
    pub fn from_named_rule(name: &str, rule: &str) -> Option<Zone> {
        Some(Zone::with_rule(name, Rule::parse(rule)?))
    }

    /// Parses a TZif file (RFC 9636) as the zone called `name`. Returns `None` if the file is
    /// malformed or counts leap seconds.
    pub fn from_tzif(name: &str, file: &[u8]) -> Option<Zone> {
        Some(Zone::new(name, tzif::parse(file)?))
    }

    /// Returns the zone's name, or its POSIX rule.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns whether the zone's file has yet to be loaded.
    pub fn needs_file(&self) -> bool {
        self.rules.is_none()
    }

    /// Converts the instant `at` to local time in this zone.
    pub fn local(&self, at: Wall) -> LocalTime<'_> {
        LocalTime::new(at, self.era_at((at.0 / 1000) as i64).offset)
    }

    /// Returns the first instant at which the local time is `local` or later.
    ///
    /// A local time that a transition skips therefore maps to the transition, and one that is
    /// repeated maps to its first occurrence.
    pub fn to_utc(&self, local: Wall) -> Wall {
        let local_s = (local.0 / 1000) as i64;
        let mut earliest_s = local_s;
        let mut era_end_s = i64::MAX;
        for era in self.eras_around(local_s) {
            let at_s = (local_s - era.offset.seconds).max(era.from_s);
            if at_s < era_end_s {
                earliest_s = at_s;
            }
            era_end_s = era.from_s;
        }
        Wall((earliest_s.max(0) as u64).saturating_mul(1000))
    }

    /// Returns the first transition that is later than `after`, but not later than `until`.
    pub fn first_transition(&self, after: Wall, until: Wall) -> Option<Wall> {
        let mut first = None;
        let mut era = self.era_at((until.0 / 1000) as i64);
        while era.from_s > (after.0 / 1000) as i64 {
            first = Some(Wall(era.from_s as u64 * 1000));
            era = self.era_at(era.from_s - 1);
        }
        first
    }

    /// Returns the periods of constant UTC offset that might contain the local time `local_s`,
    /// newest first.
    fn eras_around(&self, local_s: i64) -> impl Iterator<Item = Era<'_>> {
        let newest = self.era_at(local_s + OFFSET_MAX_S);
        std::iter::successors(Some(newest), move |era| {
            (era.from_s > local_s - OFFSET_MAX_S).then(|| self.era_at(era.from_s - 1))
        })
    }

    /// Returns the period of constant UTC offset that contains the Unix time `at_s`.
    fn era_at(&self, at_s: i64) -> Era<'_> {
        let Some(rules) = &self.rules else {
            return Era { from_s: i64::MIN, offset: &UTC_OFFSET };
        };
        let past_transitions = rules.transitions.partition_point(|(from_s, _)| *from_s <= at_s);
        let listed_era = match rules.transitions[..past_transitions].last() {
            Some((from_s, offset)) => Era { from_s: *from_s, offset },
            None => Era { from_s: i64::MIN, offset: &rules.initial },
        };
        match &rules.footer {
            Some(rule) if past_transitions == rules.transitions.len() => {
                let era = rule.era_at(at_s);
                Era { from_s: era.from_s.max(listed_era.from_s), ..era }
            }
            _ => listed_era,
        }
    }
}

/// Returns whether `text` is a relative path that stays inside the time zone database.
fn is_file_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic()) && is_alphanumeric_or(text, b"/_-+")
}

#[cfg(test)]
mod tests;

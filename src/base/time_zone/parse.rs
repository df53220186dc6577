//! Parses times entered by users.

use std::time::Duration;

use super::{UTC, Zone};
use crate::base::units::{Wall, parse_human_duration, parse_utc};

const DATE_LEN: usize = "YYYY-MM-DD".len();

const YEAR: Duration = Duration::from_hours(365 * 24);

/// Parses a duration that may begin with a number of years, as in `1y` or `2 years 30d`.
fn parse_age(text: &str) -> Option<Duration> {
    let after_digits = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let mut units = ["years", "year", "y"].into_iter();
    let Some(rest) = units.find_map(|unit| after_digits.trim_start().strip_prefix(unit)) else {
        return parse_human_duration(text).ok();
    };
    let years = text.strip_suffix(after_digits)?.parse().ok()?;
    let rest =
        if rest.trim().is_empty() { Duration::ZERO } else { parse_human_duration(rest).ok()? };
    Some(YEAR.saturating_mul(years).saturating_add(rest))
}

impl Zone {
    /// Parses a point in time as a user would type it.
    ///
    /// Accepts a duration before `now` (`24h`, `1y`, `2 days ago`), a relative day (`yesterday`, `today
    /// 08:00`), or anything that [`Zone::parse_timestamp`] accepts.
    pub fn parse_time(&self, text: &str, now: Wall) -> Result<Wall, String> {
        let text = text.trim();
        if let Some(ago) = parse_age(text.trim_end_matches("ago")) {
            return Ok(now.before(ago));
        }
        let absolute = self.expand_relative_day(text, now);
        self.parse_timestamp(absolute.as_deref().unwrap_or(text)).ok_or_else(|| {
            let time = self.describe_timestamp();
            format!("expected a duration back from now such as \"24h\", or {time}")
        })
    }

    /// Returns a description of the formats that [`Zone::parse_timestamp`] accepts, for use in
    /// error messages.
    pub fn describe_timestamp(&self) -> String {
        let example = if self.name() == UTC { "2026-12-01T22:00Z" } else { "2026-12-01 22:00" };
        format!("a time in {self} such as \"{example}\"")
    }

    /// Parses a date with an optional time of day.
    ///
    /// The time is local unless it ends in `Z`, `UTC` or an offset such as `+01:00`. It may also
    /// end in one of this zone's abbreviations, which disambiguates the hour that repeats when
    /// clocks go back.
    pub fn parse_timestamp(&self, text: &str) -> Option<Wall> {
        let time = text.get(DATE_LEN + 1..).unwrap_or_default();
        let Some(index) = time.find(|c: char| c.is_alphabetic() || c == '+' || c == '-') else {
            return Some(self.to_utc(parse_as_utc(text)?));
        };
        let (clock, label) = text.split_at(DATE_LEN + 1 + index);
        if let Ok(at) = parse_utc(text) {
            return Some(at);
        }
        if let Some(offset) = label.strip_prefix(UTC).filter(|rest| rest.starts_with(['+', '-'])) {
            return parse_utc(&format!("{clock}{offset}")).ok();
        }

        let local = parse_as_utc(clock.trim_end())?;
        let mut eras = self.eras_around((local.0 / 1000) as i64);
        let era = eras.find(|era| era.offset.label.eq_ignore_ascii_case(label))?;
        Some(local.offset_by(-era.offset.seconds * 1000))
    }

    /// Replaces `today` or `yesterday` with the date. Returns `None` if `text` has neither.
    fn expand_relative_day(&self, text: &str, now: Wall) -> Option<String> {
        let (day, time) = match text.split_once(' ').unwrap_or((text, "00:00")) {
            (time, day @ ("today" | "yesterday")) => (day, time),
            parts => parts,
        };
        // If the time is given in UTC, then `today` and `yesterday` also refer to UTC days.
        let is_utc = time.ends_with(['Z', 'z']) || time.ends_with(UTC);
        let today = if is_utc { Zone::default().local(now).date() } else { self.local(now).date() };
        let date = if day.eq_ignore_ascii_case("today") {
            today
        } else if day.eq_ignore_ascii_case("yesterday") {
            today.previous()
        } else {
            return None;
        };
        // Pad `8:00` to `08:00`.
        Some(format!("{date} {time:0>5}"))
    }
}

/// Parses a date with an optional time of day and no zone, as if it were in UTC.
fn parse_as_utc(text: &str) -> Option<Wall> {
    let suffix = if text.len() > DATE_LEN { "Z" } else { "" };
    parse_utc(&format!("{text}{suffix}")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_may_begin_with_years() {
        for (text, days) in [
            ("1y", Some(365)),
            ("2 years ", Some(730)),
            ("1 year 5 days", Some(370)),
            ("1y1w", Some(372)),
            ("3 days", Some(3)),
            ("y", None),
            ("1y1y", None),
            ("1 yesterday", None),
            ("99999999999y", None),
        ] {
            assert_eq!(parse_age(text).map(|age| age.as_secs() / 86_400), days, "{text}");
        }
    }
}

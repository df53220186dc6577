//! Parsing and formatting of durations, sizes, timestamps, counts and network addresses.
//!
//! A parsed value formats back to text that parses to an equal value. The abbreviated formats for
//! tables document how they round. Timestamps are machine-readable and in UTC; for local times, see
//! `base::time_zone`.

mod address;
mod address_scope;
mod cidr;
mod percent;
mod punycode;
mod url;
mod url_reference;

use std::time::Duration;

use crate::base::json::{Field, Value};
use crate::base::text::{Join, is_digits};

pub use address::{Family, HostPort};
pub(crate) use address::{Host, is_host};
pub(crate) use address::{has_leading_zeros, refuse_mistaken_host};
pub(crate) use address_scope::{AddressScope, is_link_local};
pub use cidr::AddressFilter;
pub(crate) use cidr::Cidr;
pub(crate) use percent::percent_encode;
pub(crate) use percent::{
    encode_non_ascii, percent_decode, percent_decode_leniently, percent_decode_lossily,
};
pub(crate) use punycode::{HOST_LEN_MAX, host_to_ascii};
pub(crate) use url::{HttpUrl, URL_LEN_MAX};
pub(crate) use url_reference::JoinError;

/// A wall-clock time, in milliseconds since the Unix epoch. It jumps when the host's clock is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Wall(pub u64);

impl Wall {
    /// The latest valid time: the end of the year 9999, because timestamps have four-digit years. It can be
    /// stored and sent, so saved state uses it for "has no end".
    pub(crate) const LAST: Wall = Wall(253_402_300_799_999);
    /// The end of a period of a timeline that has not ended. It is later than any valid time, and stays so when
    /// a duration is added. Ask `Span::is_ongoing` instead of comparing with either constant.
    pub(crate) const ONGOING: Wall = Wall(u64::MAX);

    pub fn after(self, d: Duration) -> Wall {
        Wall(self.0.saturating_add(millis(d)))
    }

    pub fn before(self, d: Duration) -> Wall {
        Wall(self.0.saturating_sub(millis(d)))
    }

    /// Returns this time shifted by a signed number of milliseconds.
    pub(crate) fn offset_by(self, by_ms: i64) -> Wall {
        Wall(self.0.saturating_add_signed(by_ms))
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later than this time.
    pub fn since(self, earlier: Wall) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}

impl Field for Wall {
    fn read(value: &Value<'_>) -> Result<Wall, String> {
        match u64::read(value).map(Wall)? {
            at if at <= Wall::LAST => Ok(at),
            Wall(ms) => Err(format!("{ms} is out of range for a time")),
        }
    }

    fn write(&self, out: &mut String) {
        self.0.write(out);
    }
}

/// A monotonic time, in microseconds since the process started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Mono(pub u64);

impl Mono {
    pub fn after(self, d: Duration) -> Mono {
        Mono(self.0.saturating_add(micros(d)))
    }

    pub fn before(self, d: Duration) -> Mono {
        Mono(self.0.saturating_sub(micros(d)))
    }

    pub fn since(self, earlier: Mono) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

/// Converts a duration to whole milliseconds, saturating at `u64::MAX`.
pub(crate) fn millis(d: Duration) -> u64 {
    u64::try_from(d.as_millis()).unwrap_or(u64::MAX)
}

/// Converts a duration to whole microseconds, saturating at `u64::MAX`.
pub(crate) fn micros(d: Duration) -> u64 {
    u64::try_from(d.as_micros()).unwrap_or(u64::MAX)
}

/// Duration units and their lengths in milliseconds, largest first.
const DURATION_UNITS: [(&str, u64); 5] =
    [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// Each size unit and its value in bytes, largest first.
const SIZE_UNITS: [(&str, u64); 4] =
    [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

const DAY_S: u64 = 86_400;

const DATE_LEN: usize = "YYYY-MM-DD".len();
const DATE_TIME_LEN: usize = "YYYY-MM-DDTHH:MM:SS".len();

/// The characters that can start a timestamp's time zone suffix, which is `Z`, `UTC` or an offset.
const ZONE_STARTS: [char; 5] = ['Z', 'z', 'U', '+', '-'];

/// Parses a duration such as `250ms`, `10s` or `1h30m`.
///
/// The numbers must be integers. The units `d`, `h`, `m`, `s` and `ms` must appear in that order,
/// each at most once.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    parse_duration_ms(text)
        .map(Duration::from_millis)
        .ok_or_else(|| "expected a duration such as \"10s\"".to_string())
}

/// Parses a duration such as `1h30m` into milliseconds. Returns `None` if it is malformed or
/// overflows.
fn parse_duration_ms(text: &str) -> Option<u64> {
    let mut total: u64 = 0;
    let mut units = DURATION_UNITS.iter();
    let mut rest = text;
    loop {
        let (number, after) = split_number(rest)?;
        let unit_len = after.bytes().take_while(u8::is_ascii_lowercase).count();
        let (unit, next) = after.split_at(unit_len);
        // `find` advances the iterator, so a unit that is repeated or out of order is rejected.
        let (_, unit_ms) = units.find(|(name, _)| *name == unit)?;
        total = total.checked_add(number.checked_mul(*unit_ms)?)?;
        if next.is_empty() {
            return Some(total);
        }
        rest = next;
    }
}

/// Splits `text` into its leading integer and the remainder.
fn split_number(text: &str) -> Option<(u64, &str)> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, rest) = text.split_at(digits);
    Some((number.parse().ok()?, rest))
}

/// Parses a duration that may contain spaces and spelled-out units, such as `1 hour` or `90 min`,
/// weeks, as in `1w`, and a fraction of a second, as in `1.5s`.
pub(crate) fn parse_human_duration(text: &str) -> Result<Duration, String> {
    // A space between two numbers stays, so that `1 30m` is refused instead of read as `130m`.
    let mut short = String::new();
    for word in text.split_whitespace() {
        if short.ends_with(char::is_numeric) && word.starts_with(char::is_numeric) {
            short.push(' ');
        }
        short += word;
    }
    for unit in ["week", "day", "hour", "minute", "min", "second", "sec"] {
        short = short.replace(&format!("{unit}s"), unit).replace(unit, &unit[..1]);
    }
    let seconds = short.strip_suffix('s').filter(|it| it.contains('.')).and_then(parse_seconds);
    if let Some(seconds) = seconds.filter(|it| it.subsec_micros() % 1000 == 0) {
        return Ok(seconds);
    }
    let Some((weeks, rest)) = short.split_once('w') else { return parse_duration(&short) };
    let rest = if rest.is_empty() { Duration::ZERO } else { parse_duration(rest)? };
    Ok(parse_duration(&format!("{weeks}d"))?.saturating_mul(7).saturating_add(rest))
}

/// Parses a decimal number of seconds such as `0.2` or `2e-1`, truncated to microseconds.
pub(crate) fn parse_seconds(text: &str) -> Option<Duration> {
    let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let number = number.trim_prefix('+');
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = [whole, fraction].concat();
    if !is_digits(&digits) {
        return None;
    }
    // Convert to microseconds by shifting the decimal point: keep the first `digit_count` digits,
    // padding with zeros if there are too few. Limit the shift to 20 places, because a larger one
    // would overflow `u64` anyway.
    let digit_count = exponent.parse::<i32>().ok()?.saturating_add(whole.len() as i32 + 6);
    let digit_count = digit_count.clamp(0, whole.len() as i32 + 20) as usize;
    let us = format!("0{digits:0<digit_count$.digit_count$}").parse().unwrap_or(u64::MAX);
    Some(Duration::from_micros(us))
}

/// Formats a duration for [`parse_duration`], truncated to milliseconds: `1h30m`, `1s500ms`, `0s`.
pub(crate) fn format_duration(d: Duration) -> String {
    let mut rest = millis(d);
    if rest == 0 {
        return "0s".to_string();
    }
    let mut out = String::new();
    for (unit, unit_ms) in DURATION_UNITS {
        let number = rest / unit_ms;
        if number > 0 {
            out += &format!("{number}{unit}");
        }
        rest %= unit_ms;
    }
    out
}

/// Parses a size such as `512B`, `64KiB` or `1GiB`, which must be at least `min` bytes.
///
/// A number without a unit is a number of bytes.
pub(crate) fn parse_size_at_least(min: u64, text: &str) -> Result<u64, String> {
    match parse_bytes(text) {
        None => Err("expected a size such as \"64MiB\"".to_string()),
        Some(bytes) if bytes < min => Err(format!("expected at least {}", format_size(min))),
        Some(bytes) => Ok(bytes),
    }
}

fn parse_bytes(text: &str) -> Option<u64> {
    let (number, unit) = split_number(text)?;
    if unit.is_empty() {
        return Some(number);
    }
    let (_, unit_bytes) = SIZE_UNITS.iter().find(|(name, _)| *name == unit)?;
    number.checked_mul(*unit_bytes)
}

/// Formats a size in the largest unit that divides it exactly: `64KiB`, `1025B`, `0B`.
pub(crate) fn format_size(bytes: u64) -> String {
    let exact = SIZE_UNITS.into_iter().find(|(_, size)| bytes > 0 && bytes.is_multiple_of(*size));
    let (unit, unit_bytes) = exact.unwrap_or(("B", 1));
    format!("{}{unit}", bytes / unit_bytes)
}

/// Formats an RFC 3339 timestamp in UTC with milliseconds: `2026-11-24T20:01:02.345Z`.
pub fn timestamp(at: Wall) -> String {
    let (year, month, day) = civil_from_days(at.0 / 1000 / DAY_S);
    let ms = at.0 % 1000;
    format!("{year:04}-{month:02}-{day:02}T{}.{ms:03}Z", format_time_of_day(at))
}

/// Parses a date, or a date and time with an explicit `Z` or offset.
///
/// A time without a zone is rejected, because a user who schedules something may mean local time.
pub(crate) fn parse_utc(text: &str) -> Result<Wall, String> {
    let time = text.get(DATE_LEN + 1..).unwrap_or_default();
    let is_unambiguous = time.is_empty() || time.contains(ZONE_STARTS);
    match parse_timestamp(text) {
        Some(at) if is_unambiguous => Ok(at),
        _ => Err("expected a time in UTC such as \"2026-12-01T22:00Z\"".to_string()),
    }
}

/// Formats a time for [`parse_utc`], such as `2026-12-01T22:00Z`. Seconds are included only if they
/// are not zero, and milliseconds are dropped.
pub(crate) fn format_utc(at: Wall) -> String {
    let text = &timestamp(at)[..DATE_TIME_LEN];
    text.trim_suffix(":00").to_string() + "Z"
}

/// Parses a date with an optional time and zone. Fractions of a second are dropped.
fn parse_timestamp(text: &str) -> Option<Wall> {
    let (date, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00"));
    let time = time.trim();
    let (time, zone) = time.split_at(time.find(ZONE_STARTS).unwrap_or(time.len()));
    let time = time.trim_end();
    let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
    fraction.parse::<u64>().ok()?;

    let seconds = if time.len() == "HH:MM".len() { ":00" } else { "" };
    let local = parse_date_time(&format!("{date}T{time}{seconds}"))?;
    Some(local.offset_by(-parse_zone_offset_ms(zone)?))
}

/// Parses exactly the format `YYYY-MM-DDTHH:MM:SS`.
fn parse_date_time(text: &str) -> Option<Wall> {
    let two_digits = |index: usize| text.get(index..index + 2)?.parse::<u64>().ok();
    let year = two_digits(0)? * 100 + two_digits(2)?;
    let days = days_from_civil(year as i64, two_digits(5)? as i64, two_digits(8)? as i64);
    let minutes = (u64::try_from(days).ok()? * 24 + two_digits(11)?) * 60 + two_digits(14)?;
    let at = Wall(minutes * 60_000 + two_digits(17)? * 1000);

    // Format the result and compare it with the input, to reject wrong separators and out-of-range
    // fields such as February 30.
    (timestamp(at)[..DATE_TIME_LEN] == *text).then_some(at)
}

/// Parses a zone such as `Z`, `UTC`, `+01:00` or `-05` into milliseconds ahead of UTC.
fn parse_zone_offset_ms(zone: &str) -> Option<i64> {
    if matches!(zone, "" | "Z" | "z" | "UTC") {
        return Some(0);
    }
    let (sign, offset) = zone.split_at(1);
    let offset = offset.replace(':', "");
    let (hours, minutes) = offset.split_at_checked(2)?;
    let minutes = if minutes.is_empty() { "00" } else { minutes };
    // Parse the offset as a time on the first day of 1970, which also checks its range.
    let offset_ms = parse_timestamp(&format!("1970-01-01T{hours}:{minutes}"))?.0 as i64;
    match sign {
        "+" => Some(offset_ms),
        "-" => Some(-offset_ms),
        _ => None,
    }
}

pub(crate) const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
/// The days of the week, starting with that of 1970-01-01.
pub(crate) const WEEKDAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];

/// Formats an HTTP date (RFC 9110, section 5.6.7): `Sun, 06 Nov 1994 08:49:37 GMT`.
pub(crate) fn http_date(at: Wall) -> String {
    let days = at.0 / 1000 / DAY_S;
    let (year, month, day) = civil_from_days(days);
    let weekday = WEEKDAYS[days as usize % 7];
    let month = MONTHS[month as usize - 1];
    format!("{weekday}, {day:02} {month} {year:04} {} GMT", format_time_of_day(at))
}

/// Parses an HTTP date, ignoring case.
pub(crate) fn parse_http_date(text: &str) -> Option<Wall> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let [_, day, month, year, time, _] = words[..] else { return None };
    let month = MONTHS.iter().position(|name| name.eq_ignore_ascii_case(month))? + 1;
    parse_utc(&format!("{year}-{month:02}-{day}T{time}Z")).ok()
}

/// Formats the time of day in UTC: `20:01:02`.
pub(crate) fn format_time_of_day(at: Wall) -> String {
    let s = at.0 / 1000 % DAY_S;
    format!("{:02}:{:02}:{:02}", s / 3600, s / 60 % 60, s % 60)
}

/// Returns the number of days from 1970-01-01 to the given date.
pub(crate) fn days_from_civil(year: i64, month: i64, day: i64) -> i64 {
    // Start the year in March, so that the leap day is its last day.
    let (years, months) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let leap_days = years / 4 - years / 100 + years / 400;
    years * 365 + leap_days + (153 * months + 2) / 5 + day - 1 - 719_468
}

/// Converts a number of days since 1970-01-01 to a year, month and day.
///
/// The calculation uses the 400-year eras after which the Gregorian calendar repeats.
pub(crate) fn civil_from_days(days: u64) -> (u64, u64, u64) {
    // Move the epoch from 1970-01-01 to 0000-03-01.
    let days = days + 719_468;
    let era = days / 146_097;
    let day_of_era = days % 146_097;
    let leap_days = day_of_era / 1460 - day_of_era / 36_524 + day_of_era / 146_096;
    let year_of_era = (day_of_era - leap_days) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = (month_from_march + 2) % 12 + 1;
    let year = era * 400 + year_of_era + u64::from(month <= 2);
    (year, month, day)
}

/// Formats a latency in at most six characters: `850µs`, `1.2ms`, `12ms`, `3.0s`, `45s`, `17m`.
pub(crate) fn format_latency(us: u64) -> String {
    let ms = us as f64 / 1e3;
    match us {
        0..1_000 => format!("{us}µs"),
        1_000..10_000 => format!("{ms:.1}ms"),
        10_000..1_000_000 => format!("{ms:.0}ms"),
        1_000_000..10_000_000 => format!("{:.1}s", ms / 1e3),
        _ => format_age(Duration::from_micros(us)),
    }
}

/// Formats a measured time, rounded down to seconds, and from an hour on to minutes: `850ms`, `45s`,
/// `1m49s`, `2d8h3m`.
///
/// Reports and pages all round here, so that a length has the same value wherever it is shown.
pub(crate) fn format_length(ms: u64) -> String {
    let precision_ms = match ms {
        0..1_000 => 1,
        1_000..3_600_000 => 1_000,
        _ => 60_000,
    };
    format_duration(Duration::from_millis(ms / precision_ms * precision_ms))
}

/// Like [`format_length`], in the style of the pages: `1 min 49 s`.
pub(crate) fn format_spaced_length(ms: u64) -> String {
    if ms < 1_000 {
        return format!("{ms} ms");
    }
    let mut parts = Vec::new();
    for part in format_length(ms).split_inclusive(char::is_alphabetic) {
        let (number, unit) = part.split_at(part.len() - 1);
        parts.push(format!("{number} {}", if unit == "m" { "min" } else { unit }));
    }
    parts.join(" ")
}

/// Formats how long an incident lasted: `850ms`, `3.0s`, `45s`, `1m50s`, `8h3m12s`.
pub(crate) fn format_incident_length(length: Duration) -> String {
    match length.as_secs() {
        0 if length < Duration::from_millis(1) => "0s".to_string(),
        0..60 => format_latency(length.as_micros() as u64),
        seconds => format_duration(Duration::from_secs(seconds)),
    }
}

/// Formats an age, rounded down to its largest unit: `4s`, `12m`, `3h`, `5d`.
///
/// The age is capped at 9999 days, so the result has at most five characters.
pub(crate) fn format_age(age: Duration) -> String {
    match age.as_secs() {
        s @ 0..60 => format!("{s}s"),
        s @ 60..3_600 => format!("{}m", s / 60),
        s @ 3_600..DAY_S => format!("{}h", s / 3_600),
        s => format!("{}d", (s / DAY_S).min(9_999)),
    }
}

/// Formats a count with thousands separators: `1,234`.
pub fn format_count(n: u64) -> String {
    let digits = n.to_string();
    let parts = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    parts.join(",")
}

/// Formats a count followed by a singular or plural noun: `1 agent`, `2,000 agents`.
pub(crate) fn pluralize(n: usize, noun: &str) -> String {
    let s = if n == 1 { "" } else { "s" };
    format!("{} {noun}{s}", format_count(n as u64))
}

#[cfg(test)]
mod tests;

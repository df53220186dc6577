//! How quantities are written: durations, sizes and addresses as a person puts them
//! into a configuration, times and counts as a person reads them.
//!
//! What is parsed here prints back to an equal value. Nothing is rounded on the way
//! in; the short texts for tables say where they round. All clock times are UTC.

mod address;
mod cidr;
mod distance;
mod punycode;
mod url;

use std::time::Duration;

use crate::json::{Field, Value};

pub use address::{Family, Host, HostPort, is_host};
pub use cidr::{Cidr, Reach};
pub use distance::Distance;
pub use punycode::{HOST_LEN_MAX, dns_name};
pub use url::{HttpUrl, URL_LEN_MAX};

/// Wall time: Unix milliseconds. Steps when the host's clock is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Wall(pub u64);

impl Wall {
    /// The last moment that is a time: times are written with four digits for the year.
    pub const LAST: Wall = Wall(253_402_300_799_999);

    pub fn after(self, d: Duration) -> Wall {
        Wall(self.0.saturating_add(millis(d)))
    }

    pub fn before(self, d: Duration) -> Wall {
        Wall(self.0.saturating_sub(millis(d)))
    }

    /// This time by a clock that was set by so many milliseconds.
    pub fn moved(self, by_ms: i64) -> Wall {
        Wall(self.0.saturating_add_signed(by_ms))
    }

    /// How long from `earlier` to this time; zero when it lies ahead.
    pub fn since(self, earlier: Wall) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}

impl Field for Wall {
    fn read(value: &Value<'_>) -> Result<Wall, String> {
        match u64::read(value).map(Wall)? {
            at if at <= Wall::LAST => Ok(at),
            Wall(ms) => Err(format!("{ms} is no time that can be written")),
        }
    }

    fn write(&self, out: &mut String) {
        self.0.write(out);
    }
}

/// Monotonic time: microseconds since this process's start. Never steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Mono(pub u64);

impl Mono {
    pub fn after(self, d: Duration) -> Mono {
        Mono(self.0.saturating_add(micros(d)))
    }

    pub fn since(self, earlier: Mono) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

pub fn millis(d: Duration) -> u64 {
    u64::try_from(d.as_millis()).unwrap_or(u64::MAX)
}

pub fn micros(d: Duration) -> u64 {
    u64::try_from(d.as_micros()).unwrap_or(u64::MAX)
}

/// Units of a duration in falling order, in milliseconds.
const DURATION_UNITS: [(&str, u64); 5] =
    [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// Units of a size in falling order, in bytes.
const SIZE_UNITS: [(&str, u64); 4] =
    [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

const DAY_S: u64 = 86_400;

/// A duration such as `250ms`, `10s`, `1h30m`: whole numbers with the units d, h, m,
/// s, ms, in this order, each at most once. Errors: what was expected, for people.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    duration_ms(text)
        .map(Duration::from_millis)
        .ok_or_else(|| "expected a duration such as \"10s\"".to_string())
}

fn duration_ms(text: &str) -> Option<u64> {
    let mut total: u64 = 0;
    let mut units = DURATION_UNITS.iter();
    let mut rest = text;
    loop {
        let (number, after) = split_number(rest)?;
        let unit_len = after.bytes().take_while(u8::is_ascii_lowercase).count();
        let (unit, next) = after.split_at(unit_len);
        let (_, unit_ms) = units.find(|(name, _)| *name == unit)?;
        total = total.checked_add(number.checked_mul(*unit_ms)?)?;
        if next.is_empty() {
            return Some(total);
        }
        rest = next;
    }
}

/// The whole number that `text` starts with and what follows it.
fn split_number(text: &str) -> Option<(u64, &str)> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, rest) = text.split_at(digits);
    Some((number.parse().ok()?, rest))
}

/// The same as people say it: `1 hour`, `90 min`.
pub fn spoken_duration(text: &str) -> Result<Duration, String> {
    let mut short = text.replace(' ', "");
    if let Some(weeks) = short.trim_end_matches('s').strip_suffix("week") {
        return parse_duration(&format!("{weeks}d")).map(|days| days.saturating_mul(7));
    }
    for unit in ["day", "hour", "minute", "min", "second", "sec"] {
        short = short.replace(&format!("{unit}s"), unit).replace(unit, &unit[..1]);
    }
    parse_duration(&short)
}

/// Seconds such as `0.2` or `2e-1`. What is below a microsecond is cut off.
pub fn parse_seconds(text: &str) -> Option<Duration> {
    let (number, power) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let number = number.strip_prefix('+').unwrap_or(number);
    let (whole, part) = number.split_once('.').unwrap_or((number, ""));
    let digits = [whole, part].concat();
    if digits.is_empty() || digits.bytes().any(|b| !b.is_ascii_digit()) {
        return None;
    }
    // So many of the digits are whole microseconds. More than 20 are beyond any time.
    let places = power.parse::<i32>().ok()?.saturating_add(whole.len() as i32 + 6);
    let places = places.clamp(0, whole.len() as i32 + 20) as usize;
    let us = format!("0{digits:0<places$.places$}").parse().unwrap_or(u64::MAX);
    Some(Duration::from_micros(us))
}

/// The shortest text of mixed units that [`parse_duration`] reads as `d`, with what
/// is below a millisecond cut off: `1h30m`, `1s500ms`, `0s`.
pub fn duration_text(d: Duration) -> String {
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

/// A size of at least `min` bytes, such as `512B`, `64KiB`, `16MiB`, `1GiB`; a number alone is bytes.
/// Errors: what was expected, for people.
pub fn size_from(min: u64, text: &str) -> Result<u64, String> {
    let bytes = split_number(text).and_then(|(number, unit)| {
        let unit = if unit.is_empty() { "B" } else { unit };
        number.checked_mul(SIZE_UNITS.iter().find(|(name, _)| *name == unit)?.1)
    });
    match bytes {
        None => Err("expected a size such as \"64MiB\"".to_string()),
        Some(bytes) if bytes < min => Err(format!("expected at least {}", size_text(min))),
        Some(bytes) => Ok(bytes),
    }
}

/// `bytes` in the largest unit that divides it: `64KiB`, `1025B`, `0B`.
pub fn size_text(bytes: u64) -> String {
    let fits = |&&(_, unit_bytes): &&(&str, u64)| bytes > 0 && bytes % unit_bytes == 0;
    let (unit, unit_bytes) = SIZE_UNITS.iter().find(fits).unwrap_or(&("B", 1));
    format!("{}{unit}", bytes / unit_bytes)
}

/// Date and time in UTC with milliseconds, as RFC 3339: `2026-11-24T20:01:02.345Z`.
pub fn timestamp(at: Wall) -> String {
    let (year, month, day) = civil(at.0 / 1000 / DAY_S);
    let ms = at.0 % 1000;
    format!("{year:04}-{month:02}-{day:02}T{}.{ms:03}Z", clock_text(at))
}

/// A moment as people give it: how long before `now` (`24h`, `2 days ago`), `yesterday`, `today 08:00`, or a
/// time in any form that tcpmon prints: `2026-12-01`, `2026-12-01T22:00Z`, `2026-12-01 22:00:30 UTC`. Without
/// an offset such as `+01:00` it is in UTC. Errors: what was expected.
pub fn parse_moment(text: &str, now: Wall) -> Result<Wall, String> {
    let text = text.trim();
    if let Ok(back) = spoken_duration(text.trim_end_matches("ago")) {
        return Ok(now.before(back));
    }
    let (day, time) = match text.split_once(' ').unwrap_or((text, "00:00")) {
        (time, day @ ("today" | "yesterday")) => (day, time),
        parts => parts,
    };
    let back = ["today", "yesterday"].iter().position(|word| day.eq_ignore_ascii_case(word));
    let date = |back| timestamp(now.before(Duration::from_secs(DAY_S) * back))[..10].to_string();
    // `8:00` is `08:00`.
    let text = back.map_or(text.to_string(), |back| format!("{} {time:0>5}", date(back as u32)));
    utc(&text).ok_or_else(|| {
        "expected a duration back from now such as \"24h\", or a time in UTC such as \"2026-12-01T22:00Z\""
            .to_string()
    })
}

/// A date, or a time with `Z` or an offset: for plans, others may mean their own time. Errors: what was
/// expected.
pub fn parse_utc(text: &str) -> Result<Wall, String> {
    let expected = || "expected a time in UTC such as \"2026-12-01T22:00Z\"".to_string();
    let time = text.get(11..).unwrap_or_default();
    let is_clear = time.is_empty() || time.contains(['Z', 'z', 'U', '+', '-']);
    utc(text).filter(|_| is_clear).ok_or_else(expected)
}

/// What [`parse_utc`] reads as `at`, in whole minutes or, where needed, seconds:
/// `2026-12-01T22:00Z`; what is below a second is cut off.
pub fn utc_text(at: Wall) -> String {
    let text = &timestamp(at)[..19];
    text.strip_suffix(":00").unwrap_or(text).to_string() + "Z"
}

fn utc(text: &str) -> Option<Wall> {
    let (date, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00"));
    let time = time.trim();
    let at = time.find(['Z', 'z', 'U', '+', '-']).unwrap_or(time.len());
    let (time, zone) = time.split_at(at);
    // What is below a second is cut off.
    let (time, part) = time.trim_end().split_once('.').unwrap_or((time.trim_end(), "0"));
    let text = format!("{date}T{time}{}", if time.len() == 5 { ":00" } else { "" });
    let number = |at: usize| text.get(at..at + 2)?.parse::<u64>().ok();
    let year = number(0)? * 100 + number(2)?;
    let days = days_until(year as i64, number(5)? as i64, number(8)? as i64);
    let minutes = (u64::try_from(days).ok()? * 24 + number(11)?) * 60 + number(14)?;
    let at = Wall(minutes * 60_000 + number(17)? * 1000);
    // Whatever is no time would be written otherwise.
    let is_time = timestamp(at)[..19] == text && part.parse::<u64>().is_ok();
    let (sign, offset) = match zone {
        _ if !is_time => return None,
        "" | "Z" | "z" | "UTC" => return Some(at),
        _ => zone.split_at(1),
    };
    let offset = offset.replace(':', "");
    let (hours, minutes) = offset.split_at_checked(2)?;
    let minutes = if minutes.is_empty() { "00" } else { minutes };
    let offset_ms = utc(&format!("1970-01-01T{hours}:{minutes}"))?.0 as i64;
    match sign {
        "+" => Some(at.moved(-offset_ms)),
        "-" => Some(at.moved(offset_ms)),
        _ => None,
    }
}

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// A time as HTTP tells it (RFC 9110, section 5.6.7): `Sun, 06 Nov 1994 08:49:37 GMT`.
pub fn http_date(at: Wall) -> String {
    const DAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];
    let days = at.0 / 1000 / DAY_S;
    let (year, month, day) = civil(days);
    let (name, month) = (DAYS[days as usize % 7], MONTHS[month as usize - 1]);
    format!("{name}, {day:02} {month} {year:04} {} GMT", clock_text(at))
}

/// The opposite, in any letters.
pub fn parse_http_date(text: &str) -> Option<Wall> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let [_, day, month, year, time, _] = words[..] else { return None };
    let month = MONTHS.iter().position(|name| name.eq_ignore_ascii_case(month))? + 1;
    parse_utc(&format!("{year}-{month:02}-{day}T{time}Z")).ok()
}

/// The time of day in UTC: `20:01:02`.
pub fn clock_text(at: Wall) -> String {
    let s = at.0 / 1000 % DAY_S;
    format!("{:02}:{:02}:{:02}", s / 3600, s / 60 % 60, s % 60)
}

/// The days from 1970-01-01 to a date. Years begin with March there, so that the leap day comes last.
pub fn days_until(year: i64, month: i64, day: i64) -> i64 {
    let (years, months) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let leap_days = years / 4 - years / 100 + years / 400;
    years * 365 + leap_days + (153 * months + 2) / 5 + day - 1 - 719_468
}

/// Year, month and day of the day that many days after 1970-01-01, by counting in eras of 400 years.
pub fn civil(days: u64) -> (u64, u64, u64) {
    // From 0000-03-01 to 1970-01-01.
    let days = days + 719_468;
    let (era, day_of_era) = (days / 146_097, days % 146_097);
    let leap_days = day_of_era / 1460 - day_of_era / 36_524 + day_of_era / 146_096;
    let year_of_era = (day_of_era - leap_days) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = (month_from_march + 2) % 12 + 1;
    let year = era * 400 + year_of_era + u64::from(month <= 2);
    (year, month, day)
}

/// A latency in at most six characters: `850µs`, `1.2ms`, `12ms`, `3.0s`, `45s`, `17m`.
pub fn latency_text(us: u64) -> String {
    let ms = us as f64 / 1e3;
    match us {
        0..1_000 => format!("{us}µs"),
        1_000..10_000 => format!("{ms:.1}ms"),
        10_000..1_000_000 => format!("{ms:.0}ms"),
        1_000_000..10_000_000 => format!("{:.1}s", ms / 1e3),
        _ => age_text(Duration::from_micros(us)),
    }
}

/// How long ago, in the largest unit that fits, cut off: `4s`, `12m`, `3h`, `5d`.
/// At most five characters; above 9999 days it stays at that.
pub fn age_text(age: Duration) -> String {
    match age.as_secs() {
        s @ 0..60 => format!("{s}s"),
        s @ 60..3_600 => format!("{}m", s / 60),
        s @ 3_600..DAY_S => format!("{}h", s / 3_600),
        s => format!("{}d", (s / DAY_S).min(9_999)),
    }
}

/// A count with its thousands set apart: `1,234`.
pub fn count_text(n: u64) -> String {
    let digits = n.to_string();
    let parts = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    parts.collect::<Vec<_>>().join(",")
}

/// `1 agent`, `2,000 agents`.
pub fn counted(n: usize, noun: &str) -> String {
    let s = if n == 1 { "" } else { "s" };
    format!("{} {noun}{s}", count_text(n as u64))
}

#[cfg(test)]
mod tests;

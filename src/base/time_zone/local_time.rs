//! Local times for display, labelled with their time zone.

use std::fmt;

use super::calendar::Date;
use super::{DAY_S, Offset, UTC};
use crate::base::units::{Wall, format_utc};

/// An instant in the local time of a zone, created by [`Zone::local`](super::Zone::local).
///
/// It is displayed as `2026-12-01 22:03:10 CET`, a format that commands also accept as input. The
/// text needs no escaping.
#[derive(Debug, Clone, Copy)]
pub struct LocalTime<'z> {
    at: Wall,
    /// Seconds since 1970-01-01 00:00 on the local clock.
    local_s: u64,
    offset: &'z Offset,
}

impl<'z> LocalTime<'z> {
    pub(super) fn new(at: Wall, offset: &'z Offset) -> LocalTime<'z> {
        LocalTime { at, local_s: (at.0 / 1000).saturating_add_signed(offset.seconds), offset }
    }

    pub fn date(self) -> Date {
        Date { days: self.local_s / DAY_S as u64 }
    }

    /// Returns the time zone label that applies at this time, such as `CEST` or `UTC+05:45`.
    pub fn zone_label(self) -> &'z str {
        &self.offset.label
    }

    /// Returns how many seconds the local clock is ahead of UTC.
    pub fn offset_s(self) -> i64 {
        self.offset.seconds
    }

    /// Formats the time of day as `22:03`. The caller must display the zone separately.
    pub fn bare_minute(self) -> String {
        let minutes = self.local_s / 60 % (24 * 60);
        format!("{:02}:{:02}", minutes / 60, minutes % 60)
    }

    /// Formats the time of day as `22:03:10`. The caller must display the zone separately.
    pub fn bare_second(self) -> String {
        format!("{}:{:02}", self.bare_minute(), self.local_s % 60)
    }

    /// Formats the time of day as `22:03 CET`.
    pub fn minute(self) -> String {
        format!("{} {}", self.bare_minute(), self.zone_label())
    }

    /// Formats the time of day as `22:03:10 CET`.
    pub fn second(self) -> String {
        format!("{} {}", self.bare_second(), self.zone_label())
    }

    /// Formats the time as `2026-12-01 22:03 CET`.
    pub fn date_and_minute(self) -> String {
        format!("{} {}", self.date(), self.minute())
    }

    /// Formats the time, omitting the seconds if they are zero. Scripts may rely on UTC times
    /// having the form `2026-12-01T22:03Z`.
    pub fn compact(self) -> String {
        if self.zone_label() == UTC {
            format_utc(self.at)
        } else if self.local_s.is_multiple_of(60) {
            self.date_and_minute()
        } else {
            self.to_string()
        }
    }

    /// Formats the period from this time to `end` without repeating the date or the zone:
    /// `2026-12-01 22:03:10 to 22:21:40 CET`.
    pub fn through(self, end: LocalTime<'_>) -> String {
        if self.offset != end.offset {
            return format!("{self} to {end}");
        }
        let end_text = if self.date() == end.date() { end.second() } else { end.to_string() };
        format!("{} {} to {end_text}", self.date(), self.bare_second())
    }
}

impl fmt::Display for LocalTime<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.date(), self.second())
    }
}

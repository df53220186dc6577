//! Calendar dates, which belong to no time zone until they are converted to instants.

use std::fmt;

use super::{DAY_S, Zone};
use crate::base::units::{MONTHS, Wall, civil_from_days};

/// The names of the weekdays, starting with that of 1970-01-01.
const WEEKDAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];

/// A day of the Gregorian calendar. It is displayed as `2026-12-01`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Date {
    /// The number of days since 1970-01-01.
    pub(super) days: u64,
}

impl Date {
    pub fn next(self) -> Date {
        Date { days: self.days + 1 }
    }

    pub fn previous(self) -> Date {
        Date { days: self.days.saturating_sub(1) }
    }

    /// Returns the first instant of this day in `zone`.
    pub fn start(self, zone: &Zone) -> Wall {
        zone.to_utc(Wall(self.days * DAY_S as u64 * 1000))
    }

    /// Returns the abbreviated name of the weekday, such as `Tue`.
    pub fn weekday(self) -> &'static str {
        WEEKDAYS[(self.days % 7) as usize]
    }

    /// Formats the date as `1 Dec`.
    pub fn day_and_month(self) -> String {
        let (_, month, day) = civil_from_days(self.days);
        format!("{day} {}", MONTHS[month as usize - 1])
    }

    /// Formats the date as `1 Dec 2026`.
    pub fn in_words(self) -> String {
        let (year, ..) = civil_from_days(self.days);
        format!("{} {year}", self.day_and_month())
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (year, month, day) = civil_from_days(self.days);
        write!(f, "{year:04}-{month:02}-{day:02}")
    }
}

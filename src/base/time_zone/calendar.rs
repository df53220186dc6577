//! Calendar dates and months, which belong to no time zone until they are converted to instants.

use std::fmt;

use super::{DAY_S, Zone, number};
use crate::base::units::{MONTHS, WEEKDAYS, Wall, civil_from_days, days_from_civil};

const MONTH_NAMES: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];

/// A day of the Gregorian calendar. It is displayed as `2026-12-01`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Date {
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

    pub fn year(self) -> u64 {
        civil_from_days(self.days).0
    }

    pub fn month(self) -> Month {
        let (_, _, day) = civil_from_days(self.days);
        Month { first_day: Date { days: self.days + 1 - day } }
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
        format!("{} {}", self.day_and_month(), self.year())
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (year, month, day) = civil_from_days(self.days);
        write!(f, "{year:04}-{month:02}-{day:02}")
    }
}

/// A month of the Gregorian calendar. It is displayed as `2026-11`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Month {
    first_day: Date,
}

impl Month {
    /// Parses a month, such as `2026-11`.
    pub fn parse(text: &str) -> Option<Month> {
        let (year, month) = text.split_once('-')?;
        let days = days_from_civil(number(year, 1970..=9999)?, number(month, 1..=12)?, 1);
        Some(Month { first_day: Date { days: days as u64 } })
    }

    pub fn next(self) -> Month {
        // Adding 31 days to the first of a month always gives a day in the next month.
        Date { days: self.first_day.days + 31 }.month()
    }

    pub fn previous(self) -> Month {
        self.first_day.previous().month()
    }

    /// Returns the first instant of this month in `zone`.
    pub fn start(self, zone: &Zone) -> Wall {
        self.first_day.start(zone)
    }

    /// Formats the month as `November 2026`.
    pub fn in_words(self) -> String {
        let (year, month, _) = civil_from_days(self.first_day.days);
        format!("{} {year}", MONTH_NAMES[month as usize - 1])
    }
}

impl fmt::Display for Month {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (year, month, _) = civil_from_days(self.first_day.days);
        write!(f, "{year:04}-{month:02}")
    }
}

//! The time ranges that a chart can show.

use crate::manager::display::chart_axes::TimeAxis;
use crate::manager::history::year;
use crate::model::Wall;
use crate::model::stats::charts::Series;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ChartRange {
    Recent(Series),
    Year,
}

impl ChartRange {
    pub fn all() -> impl Iterator<Item = ChartRange> {
        Series::CHARTS.into_iter().map(ChartRange::Recent).chain([ChartRange::Year])
    }

    pub fn as_str(self) -> &'static str {
        match self {
            ChartRange::Recent(series) => series.as_str(),
            ChartRange::Year => "1y",
        }
    }

    /// Returns the longest chart in memory that is a part of this range.
    pub fn recent_part(self) -> Series {
        match self {
            ChartRange::Recent(series) => series,
            ChartRange::Year => Series::LastMonth,
        }
    }

    /// See [`Series::size`].
    pub fn size(self) -> (u64, usize) {
        match self {
            ChartRange::Recent(series) => series.size(),
            ChartRange::Year => (Series::Days.size().0, year::DAYS),
        }
    }

    /// Returns the axis for a history that is known `since` that time. A year is always shown whole.
    pub fn axis(self, since: Wall, now: Wall) -> TimeAxis {
        match self {
            ChartRange::Recent(series) => TimeAxis::new(series.begins(now), self.size(), since),
            ChartRange::Year => {
                TimeAxis::new(year::first_day(now).span().from, self.size(), Wall(0))
            }
        }
    }
}

//! The time ranges that a chart can show.

use crate::manager::view::chart_axes::TimeAxis;
use crate::model::Wall;
use crate::model::stats::charts::Series;
use crate::model::stats::year;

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

    /// See [`Series::size`].
    pub fn size(self) -> (u64, usize) {
        match self {
            ChartRange::Recent(series) => series.size(),
            ChartRange::Year => year::CHART,
        }
    }

    /// Returns the axis for a history that is known `since` that time. A year is always shown whole.
    pub fn axis(self, since: Wall, now: Wall) -> TimeAxis {
        match self {
            ChartRange::Recent(series) => TimeAxis::new(series.begins(now), self.size(), since),
            ChartRange::Year => TimeAxis::new(year::begins(now), self.size(), Wall(0)),
        }
    }
}

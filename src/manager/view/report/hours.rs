//! The grid of days by hours in the provider's report, which shows trouble that recurs at one time of day.

use super::line_findings::{LineFindings, write_quality};
use crate::base::json::Object;
use crate::base::keyword::words;
use crate::base::time_zone::Date;
use crate::manager::evaluate::site::QualitySummary;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::wording::NOT_MEASURED;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// The shortest period that has a grid: a week in which the clocks go forward.
const PERIOD_MIN_MS: u64 = 7 * DAY_MS - HOUR_MS;
/// Maximum number of rows. A longer period shows its latest days.
const DAYS_MAX: usize = 366;
/// A symptom marks an hour from this length on, so that it doesn't spill into the next by a moment.
const POOR_MIN_MS: u64 = 120_000;
/// Without an incident, an hour stands out if its latency is half above the usual one, and by this much.
const RAISED_BY_US: u64 = 15_000;
/// The loss from which an hour stands out, in hundredths of a percent.
const RAISED_LOSS: u64 = 100;

words! {
    /// The worst that happened in an hour. Its word is also its CSS class.
    pub enum HourState {
        Good = "good",
        Raised = "raised",
        Poor = "poor",
        Down = "down",
        Lan = "lan",
        Unmeasured = "unmeasured",
    }
}

impl HourState {
    pub fn meaning(self) -> &'static str {
        match self {
            HourState::Good => "normal",
            HourState::Raised => "worse than usual",
            HourState::Poor => "poor line",
            HourState::Down => "outage",
            HourState::Lan => "LAN fault",
            HourState::Unmeasured => NOT_MEASURED,
        }
    }

    fn symbol(self) -> char {
        match self {
            HourState::Good => '.',
            HourState::Raised => '+',
            HourState::Poor => '#',
            HourState::Down => 'X',
            HourState::Lan => 'L',
            HourState::Unmeasured => '?',
        }
    }
}

pub struct Hour {
    span: Span,
    pub state: HourState,
    pub quality: QualitySummary,
}

impl Hour {
    fn new(findings: &LineFindings<'_>, span: Span) -> Hour {
        let quality = findings.report.samples.during([span]);
        let [down_ms, poor_ms, inside_ms, working_ms] =
            [&findings.down.time, &findings.poor.time, &findings.inside, &findings.site.working]
                .map(|time| time.overlap_ms(span.from, span.until));
        let mut hour = Hour { span, state: HourState::Good, quality };
        if down_ms > 0 {
            hour.state = HourState::Down;
        } else if poor_ms.max(inside_ms) >= POOR_MIN_MS {
            hour.state = if poor_ms >= inside_ms { HourState::Poor } else { HourState::Lan };
        } else if working_ms == 0 {
            hour.state = HourState::Unmeasured;
        } else if hour.is_slow() || hour.is_lossy() {
            hour.state = HourState::Raised;
        }
        hour
    }

    pub fn is_slow(&self) -> bool {
        let both = self.quality.latency().zip(self.quality.usual_us());
        both.is_some_and(|(now, usual_us)| now.p50_us >= usual_us + RAISED_BY_US.max(usual_us / 2))
    }

    pub fn is_lossy(&self) -> bool {
        self.quality.loss().hundredths() >= Some(RAISED_LOSS) && !self.quality.is_unconfirmed()
    }

    pub fn write(&self, o: &mut Object<'_>) {
        o.field("from", &self.span.from)
            .field("until", &self.span.until)
            .str("state", self.state.as_str());
        write_quality(o, &self.quality);
    }
}

pub struct Day {
    date: Date,
    /// The 24 hours on the local clock. One is `None` if it is outside the period, or was skipped.
    pub hours: Vec<Option<Hour>>,
}

impl Day {
    pub fn label(&self) -> String {
        format!("{} {}", self.date.weekday(), self.date.day_and_month())
    }
}

/// Returns the days since the site was first observed, or none if the period is shorter than a week.
pub fn grid(findings: &LineFindings<'_>) -> Vec<Day> {
    let request = &findings.report.request;
    let zone = &request.zone;
    let period = request.period;
    if period.length_ms() < PERIOD_MIN_MS || !findings.is_measured() {
        return Vec::new();
    }
    let mut days = Vec::new();
    let mut date = zone.local(period.until.offset_by(-1)).date();
    loop {
        let start = date.start(zone);
        let midnight_ms = start.offset_by(zone.local(start).offset_s() * 1000).0 / DAY_MS * DAY_MS;
        let mut hours = Vec::new();
        for hour in 0..24 {
            let [from, until] =
                [hour, hour + 1].map(|no| zone.to_utc(Wall(midnight_ms + no * HOUR_MS)));
            hours.push(Span { from, until }.overlap(period).map(|span| Hour::new(findings, span)));
        }
        days.push(Day { date, hours });
        if start <= findings.site.since.unwrap_or(period.from) || days.len() == DAYS_MAX {
            break;
        }
        date = date.previous();
    }
    days.reverse();
    days
}

/// Draws the grid in plain text, with two characters for each hour.
pub(super) fn grid_text(days: &[Day]) -> String {
    if days.is_empty() {
        return String::new();
    }
    let mut out = "\nHOUR        0     3     6     9     12    15    18    21\n".to_string();
    for day in days {
        let symbols =
            day.hours.iter().map(|hour| hour.as_ref().map_or(' ', |it| it.state.symbol()));
        let cells: String = symbols.flat_map(|symbol| [symbol; 2]).collect();
        out += &format!("{:12}{}\n", day.label(), cells.trim_end());
    }
    let legend = HourState::ALL.map(|state| format!("{} {}", state.symbol(), state.meaning()));
    out + &legend.join(", ") + "\n"
}

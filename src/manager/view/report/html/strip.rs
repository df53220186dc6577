//! The HTML report's bar charts of daily uptime. They use the same colours and bar heights as the
//! status page.

use crate::base::html::{Html, html};
use crate::base::keyword::words;
use crate::base::time_zone::Date;
use crate::base::units::pluralize;
use crate::manager::history::report::part::Row;
use crate::manager::history::report::{Report, UnobservedRule};
use crate::manager::view::bars::draw_bars;
use crate::model::maintenance::Span;

/// Maximum number of days in a chart of uptime bars. If the period is longer, only the most recent
/// days are drawn.
const DAYS_MAX: usize = 366;
/// A chart is laid out for at least this many days, so that the bars of a short period are not too
/// wide.
const POSITIONS_MIN: usize = 14;
/// The distance from the start of one bar to the start of the next, in SVG user units.
const PITCH: usize = 4;
/// How long a target must go unobserved in one day for that day's uptime bar to be marked as partly
/// unobserved. Ordinary restarts are shorter than this.
const UNOBSERVED_MIN_MS: u64 = 30_000;

words! {
    /// The appearance of one day's uptime bar, with its CSS class.
    pub enum Bar {
        Up = "bar-up",
        Outage = "bar-partial",
        /// The target was down for at least a tenth of the time.
        Down = "bar-down",
        /// A target that may be off was, for any part of the day.
        Off = "bar-off",
        Maintenance = "bar-maintenance",
        PartlyUnobserved = "bar-partly-measured",
        Unobserved = "bar-unmeasured",
    }
}

impl Bar {
    /// Returns the bar for a day, or `None` if the target did not exist then.
    fn for_day(row: Row<'_>, day: Span, rule: UnobservedRule) -> Option<Bar> {
        let time = row.totals(day);
        let down_ms = match rule {
            UnobservedRule::Ignore => time.down_ms,
            UnobservedRule::Down => time.down_ms + time.unobserved_ms,
        };
        if time.total_ms() == 0 {
            None
        } else if down_ms > 0 && row.part.is_shown_as_off {
            Some(Bar::Off)
        } else if down_ms > 0 && down_ms * 10 >= time.up_ms + down_ms {
            Some(Bar::Down)
        } else if down_ms > 0 {
            Some(Bar::Outage)
        } else if time.unobserved_ms == time.total_ms() {
            Some(Bar::Unobserved)
        } else if time.unobserved_ms >= UNOBSERVED_MIN_MS {
            Some(Bar::PartlyUnobserved)
        } else if time.excluded_ms > 0 {
            Some(Bar::Maintenance)
        } else {
            Some(Bar::Up)
        }
    }

    fn meaning(self) -> &'static str {
        match self {
            Bar::Up => "up",
            Bar::Outage => "outage",
            Bar::Down => "down a tenth of the day or more",
            Bar::Off => "off for all or part of the day",
            Bar::Maintenance => "maintenance",
            Bar::PartlyUnobserved => "partly measured",
            Bar::Unobserved => "not measured",
        }
    }
}

/// The calendar days, in local time, for which a report shows uptime bars.
pub(super) struct Calendar {
    days: Vec<(Date, Span)>,
    rule: UnobservedRule,
}

impl Calendar {
    /// Creates a calendar of the days to draw. A monthly report gets the whole month. Any other
    /// report gets the days in its period, except those before the first target was added.
    pub fn new(report: &Report) -> Calendar {
        let zone = &report.request.zone;
        let first = report.targets.iter().filter_map(|target| target.existed.iter().next()).min();
        let (from, until) = match report.request.month {
            Some(month) => (report.since, month.next().start(zone)),
            None => (first.map_or(report.since, |span| span.from), report.until),
        };

        let mut days = Vec::new();
        // Walk backwards from the last day. `until` is exclusive, so step back one millisecond.
        let mut date = zone.local(until.offset_by(-1)).date();
        loop {
            let span = Span { from: date.start(zone), until: date.next().start(zone) };
            days.push((date, span));
            if span.from <= from || days.len() == DAYS_MAX {
                break;
            }
            date = date.previous();
        }
        days.reverse();
        Calendar { days, rule: report.request.unobserved }
    }

    fn positions(&self) -> usize {
        self.days.len().max(POSITIONS_MIN)
    }

    /// Draws the dates of the first and the middle bar. On paper, there is no room for more.
    pub fn axis(&self) -> Html {
        let step = self.positions().div_ceil(2);
        let mut labels = Html::default();
        for (index, (date, _)) in self.days.iter().enumerate().step_by(step) {
            let x = format!("{:.1}", index as f64 * 100.0 / self.positions() as f64);
            labels += html!("<text x=\"{}%\" y=\"11\">{}</text>", x, date.day_and_month());
        }
        html!("<svg role=\"img\" aria-label=\"Day by day\" class=\"axis\">{}</svg>", labels)
    }

    /// Draws a target's daily uptime bars.
    pub fn strip(&self, row: Row<'_>) -> Html {
        let bars =
            Vec::from_iter(self.days.iter().map(|(_, span)| Bar::for_day(row, *span, self.rule)));
        let failed =
            bars.iter().filter(|bar| matches!(bar, Some(Bar::Outage | Bar::Down | Bar::Off)));
        html!(
            "<svg role=\"img\" aria-label=\"{} with {}\" class=\"strip\" viewBox=\"0 0 {} 20\" \
             preserveAspectRatio=\"none\">{}</svg>",
            pluralize(failed.count(), "day"),
            if row.part.is_shown_as_off { "time off" } else { "downtime" },
            self.positions() * PITCH,
            draw_bars(&bars, 0, PITCH)
        )
    }
}

/// Formats the HTML legend that explains each style of bar.
pub(super) fn legend(report: &Report) -> Html {
    let has_off = report.rows().any(|row| row.part.is_shown_as_off);
    let mut items = Html::default();
    for bar in Bar::ALL.into_iter().filter(|bar| *bar != Bar::Off || has_off) {
        items += html!(
            "<li><svg aria-hidden=\"true\" viewBox=\"0 0 6 20\"><path class=\"{}\" d=\"M0 10h6\"/></svg>{}</li>",
            bar.as_str(),
            bar.meaning()
        );
    }
    html!("<ul class=\"legend\">{}</ul>", items)
}

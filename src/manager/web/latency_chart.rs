//! The SVG chart of a target's median latency, with a line per agent and a band per outage.
//!
//! The plot is stretched to the width of the page. One horizontal unit is one time bucket, and one
//! vertical unit is one pixel.

use std::time::Duration;

use super::components::format_ms;
use super::{ListedTarget, View};
use crate::base::html::{Html, html};
use crate::base::text::truncate;
use crate::base::time_zone::{LocalTime, Zone};
use crate::manager::board::{RowStatus, State, TargetStatus};
use crate::manager::history::window::Outage;
use crate::model::Wall;
use crate::model::stats::RecentStats;
use crate::model::stats::charts::Series;

/// Maximum number of lines in the chart. Each line shows one agent.
const LINES_MAX: usize = 6;
/// Number of line colours in the style sheet.
const COLOURS: usize = 3;
/// The height of the plot, in pixels.
const HEIGHT: u64 = 180;
/// Number of grid steps on the latency axis.
const GRID_STEPS: u64 = 3;
/// Minimum vertical distance between two labels, in pixels.
const LABEL_SPACING: u64 = 14;
const TIME_LABELS_MAX: u64 = 7;

/// The horizontal axis.
struct TimeAxis {
    from: Wall,
    until: Wall,
    bucket_ms: u64,
    /// Number of time buckets that the chart shows.
    width: u64,
    /// Number of time buckets that are left out at the start of the range, because they precede the
    /// recorded history.
    skipped: usize,
}

impl TimeAxis {
    /// Creates an axis that covers the completed time buckets of `range`. Buckets before `since`,
    /// the start of the recorded history, are omitted. If no completed buckets remain, the axis
    /// covers the current bucket.
    fn new(range: Series, since: Wall, now: Wall) -> TimeAxis {
        let (bucket_ms, bucket_count) = range.size();
        let completed = bucket_count as u64 - 1;
        let start = range.begins(now);
        let skipped = (since.since(start).as_millis() as u64 / bucket_ms).min(completed);
        let width = (completed - skipped).max(1);
        let from = start.after(Duration::from_millis(skipped * bucket_ms));
        let until = Wall(from.0 + width * bucket_ms);
        TimeAxis { from, until, bucket_ms, width, skipped: skipped as usize }
    }

    /// Returns the x coordinate of `at`, measured in time buckets. The middle of the first bucket
    /// is at 0, the middle of the second at 1, and so on.
    fn x(&self, at: Wall) -> f64 {
        let offset_ms = at.clamp(self.from, self.until).0 - self.from.0;
        offset_ms as f64 / self.bucket_ms as f64 - 0.5
    }
}

/// The vertical axis.
struct LatencyAxis {
    step_us: u64,
    /// Whether any probe has succeeded. If not, the axis has no labels.
    has_data: bool,
}

impl LatencyAxis {
    fn new(max_us: u64) -> LatencyAxis {
        LatencyAxis { step_us: grid_step(max_us), has_data: max_us > 0 }
    }

    fn y(&self, us: u64) -> u64 {
        HEIGHT - us * HEIGHT / (GRID_STEPS * self.step_us)
    }

    /// Formats the latency at a grid line, in milliseconds.
    fn label(&self, grid_line: u64, suffix: &str) -> String {
        if !self.has_data {
            return String::new();
        }
        format!("{}{suffix}", (grid_line * self.step_us) as f64 / 1e3)
    }
}

/// Draws the chart for `range`. `since` is the start of the target's history.
pub fn render(
    view: &View,
    target: &ListedTarget,
    status: &TargetStatus<'_>,
    range: Series,
    since: Wall,
    outages: &[Outage],
) -> Html {
    let time_axis = TimeAxis::new(range, since, view.now);

    let rows = &status.rows[..status.rows.len().min(LINES_MAX)];
    let mut lines = Vec::new();
    for (row, mut line) in rows.iter().zip(view.latencies(target, range, LINES_MAX)) {
        // Draw only completed buckets, so that the chart changes at most once per bucket.
        line.pop();
        line.drain(..line.len().min(time_axis.skipped));
        // If the history has only just begun, it may have no latencies for this target yet. Plot
        // the median of the latest results instead.
        if time_axis.width <= 2 && line.iter().all(|us| *us == 0) {
            line = vec![0; time_axis.width as usize - 1];
            line.push(RecentStats::from_results(&row.recent).p50_us.unwrap_or_default());
        }
        lines.push(line);
    }
    let latency_axis = LatencyAxis::new(lines.iter().flatten().copied().max().unwrap_or_default());

    // Use the probe interval to decide where to break the chart's line. Empty time buckets alone
    // don't indicate a gap, because probes may be more than one bucket apart.
    let interval = status.rows.iter().map(|row| row.interval).max().unwrap_or_default();
    let gap_max = (interval.as_millis() as u64 / time_axis.bucket_ms) as usize;
    let mut paths = Html::default();
    for (index, line) in lines.iter().enumerate() {
        let data = path_data(line, gap_max, |us| latency_axis.y(us));
        paths += html!("<path class=\"a{}\" d=\"{}\"/>", index % COLOURS, data);
    }

    let bands: Html = outages.iter().filter_map(|outage| outage_band(outage, &time_axis)).collect();
    let mut labels = time_labels(&time_axis, &view.zone);
    if !view.agents.is_empty() {
        labels += line_labels(rows, &lines, &latency_axis);
    }
    html!(
        include_str!("chart.svg"),
        range = range,
        width = time_axis.width,
        height = HEIGHT,
        bands = bands,
        lines = paths,
        low = latency_axis.label(1, ""),
        middle = latency_axis.label(2, ""),
        high = latency_axis.label(3, " ms"),
        labels = labels,
    )
}

/// Draws an outage as a band, or returns `None` if it is outside the chart.
fn outage_band(outage: &Outage, axis: &TimeAxis) -> Option<Html> {
    let left = axis.x(outage.from);
    let right = axis.x(outage.until.unwrap_or(axis.until));
    if right <= axis.x(axis.from) || left >= axis.x(axis.until) {
        return None;
    }
    // Make the band at least 1/600 of the chart's width: about two pixels, or one on a phone.
    let width = (right - left).max(axis.width as f64 / 600.0);
    Some(html!(
        "<rect x=\"{}\" width=\"{}\" height=\"{}\"/>",
        format_args!("{left:.2}"),
        format_args!("{width:.2}"),
        HEIGHT
    ))
}

/// Builds an SVG path, with a gap wherever more than `gap_max` consecutive buckets have no latency.
fn path_data(line: &[u64], gap_max: usize, to_y: impl Fn(u64) -> u64) -> String {
    let mut data = String::new();
    let mut previous_x = None;
    for (x, &us) in line.iter().enumerate() {
        if us == 0 {
            continue;
        }
        let is_connected = previous_x.is_some_and(|previous| x - previous <= gap_max + 1);
        let is_continued = line.iter().skip(x + 1).take(gap_max + 1).any(|us| *us > 0);
        let y = to_y(us);
        data += &match (is_connected, is_continued) {
            (true, _) => format!("L{x} {y}"),
            (false, true) => format!("M{x} {y}"),
            // A single point would be invisible, so draw a line across its bucket.
            (false, false) => format!("M{} {y}h1", x as f64 - 0.5),
        };
        previous_x = Some(x);
    }
    data
}

/// The label at the end of a line in the latency chart. The derived ordering sorts labels from top
/// to bottom.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LineLabel {
    y: u64,
    line_index: usize,
    text: String,
}

/// Labels the end of each plotted line with the agent's name and latency.
fn line_labels(rows: &[&RowStatus], lines: &[Vec<u64>], axis: &LatencyAxis) -> Html {
    let mut labels = Vec::new();
    for (line_index, (row, line)) in rows.iter().zip(lines).enumerate() {
        let last_us = line.iter().copied().rfind(|us| *us > 0);
        let value = match row.state {
            State::Up | State::Slow => format_ms(last_us.or(row.us)),
            State::Down | State::Unreachable => "down".to_string(),
            State::Stale | State::Unknown => "no data".to_string(),
        };
        // Move the text's baseline down by 4 pixels, to centre the label vertically on the plotted
        // line.
        let y = last_us.map_or(HEIGHT / 2, |us| axis.y(us)) + 4;
        let text = format!("{} {value}", truncate(row.agent.as_str(), 12));
        labels.push(LineLabel { y, line_index, text });
    }
    labels.sort();

    // Move labels down where they would overlap.
    let mut out = Html::default();
    let mut min_y = 0;
    for label in labels {
        let y = label.y.max(min_y);
        min_y = y + LABEL_SPACING;
        let colour = label.line_index % COLOURS;
        out += html!(
            "<text class=\"a{}\" x=\"100%\" dx=\"8\" y=\"{}\">{}</text>",
            colour,
            y,
            label.text
        );
    }
    out
}

/// The format of a label on the time axis.
#[derive(Clone, Copy)]
enum TimeFormat {
    Clock,
    Weekday,
    Date,
}

impl TimeFormat {
    fn label(self, time: LocalTime<'_>) -> String {
        match self {
            TimeFormat::Clock => time.minute(),
            TimeFormat::Weekday => time.date().weekday().to_string(),
            TimeFormat::Date => time.date().day_and_month(),
        }
    }
}

/// Chooses the time between labels, in milliseconds, and their format.
fn time_step(span_ms: u64) -> (u64, TimeFormat) {
    const MINUTE_MS: u64 = 60_000;
    const DAY_MS: u64 = 24 * 60 * MINUTE_MS;

    for minutes in [1, 2, 5, 10, 30, 60, 240] {
        if span_ms < TIME_LABELS_MAX * minutes * MINUTE_MS {
            return (minutes * MINUTE_MS, TimeFormat::Clock);
        }
    }
    if span_ms < TIME_LABELS_MAX * DAY_MS {
        return (DAY_MS, TimeFormat::Weekday);
    }
    (5 * DAY_MS, TimeFormat::Date)
}

/// Draws the labels of the time axis, at round local times.
fn time_labels(axis: &TimeAxis, zone: &Zone) -> Html {
    let span_ms = axis.until.0 - axis.from.0;
    let (step_ms, format) = time_step(span_ms);
    // Leave a margin on the left, so that the first label isn't clipped.
    let earliest = Wall(axis.from.0 + span_ms / 50);
    let [first, last] =
        [earliest, axis.until].map(|at| at.offset_by(zone.local(at).offset_s() * 1000));

    let mut out = Html::default();
    for (index, step) in (first.0.div_ceil(step_ms)..=last.0 / step_ms).enumerate() {
        let at = zone.to_utc(Wall(step * step_ms));
        if at < earliest {
            // Skip a label that would lie in the left margin or before the start of the axis. This
            // can happen when clocks go back: the label's local time then occurs twice, and
            // `to_utc` returns the first occurrence.
            continue;
        }
        let x = (at.0 - axis.from.0) as f64 * 100.0 / span_ms as f64;
        // Mark every second label, so that the style sheet can hide it on narrow screens.
        let class = if index % 2 == 1 { html!(" class=\"o\"") } else { html!("") };
        out += html!(
            "<text{} x=\"{}%\" y=\"204\" text-anchor=\"middle\">{}</text>",
            class,
            format_args!("{x:.1}"),
            format.label(zone.local(at))
        );
    }
    out
}

/// Returns the grid spacing in microseconds: the smallest of 10, 20, 50, 100 and so on that makes
/// the latency axis reach at least `max_us`.
fn grid_step(max_us: u64) -> u64 {
    let mut power_of_ten = 10;
    loop {
        for step in [power_of_ten, 2 * power_of_ten, 5 * power_of_ten] {
            if GRID_STEPS * step >= max_us {
                return step;
            }
        }
        power_of_ten *= 10;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chart_line_has_holes_where_nothing_answered() {
        let bars = [10, 30, 0, 0, 20];
        assert_eq!(path_data(&bars, 0, |us| us), "M0 10L1 30M3.5 20h1");
        assert_eq!(path_data(&bars, 2, |us| us), "M0 10L1 30L4 20");
        assert_eq!(
            [0, 90, 3000, 3001, 6001, 90_000].map(grid_step),
            [10, 50, 1000, 2000, 5000, 50_000]
        );
    }
}

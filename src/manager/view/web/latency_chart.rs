//! The SVG chart of a target's median latency, with a line per agent and a band per outage.

use super::time_range::ChartRange;
use super::{ListedTarget, View};
use crate::base::html::{Html, html};
use crate::base::sort::CompactSort;
use crate::base::text::truncate;
use crate::base::units::pluralize;
use crate::manager::board::{RowStatus, TargetStatus};
use crate::manager::history::window::Outage;
use crate::manager::view::chart_axes::{
    HEIGHT, LatencyAxis, describe_latencies, format_ms, highest_without_spike, line_label,
};
use crate::manager::view::locations::latest_latency;
use crate::model::Wall;
use crate::model::stats::RecentStats;
use crate::model::wording::MANAGERS_SITE;

/// Maximum number of lines in the chart. Each line shows one agent.
const LINES_MAX: usize = 6;
/// Number of line colours in the style sheet.
const COLOURS: usize = 3;
/// Minimum vertical distance between two labels, in pixels.
const LABEL_SPACING: u64 = 14;
/// The y coordinate of the labels on the time axis.
const TIME_LABELS_Y: u64 = HEIGHT + 24;

/// Draws the chart for `range`. `since` is the start of the target's history.
pub fn render(
    view: &View,
    target: &ListedTarget,
    status: &TargetStatus<'_>,
    range: ChartRange,
    since: Wall,
    outages: &[Outage],
) -> Html {
    let time_axis = range.axis(since, view.now);

    let rows = &status.rows[..status.rows.len().min(LINES_MAX)];
    let mut lines = Vec::new();
    for (row, mut line) in rows.iter().zip(view.latencies(target, range, LINES_MAX)) {
        time_axis.clip(&mut line);
        // If the history has only just begun, it may have no latencies for this target yet. Plot
        // the median of the latest results instead.
        if time_axis.width <= 2 && line.iter().all(|us| *us == 0) {
            line = vec![0; time_axis.width as usize - 1];
            line.push(RecentStats::from_results(&row.recent).p50_us.unwrap_or_default());
        }
        lines.push(line);
    }
    let highest_us = lines.iter().map(|line| highest_without_spike(line.iter().copied())).max();
    let latency_axis = LatencyAxis::new(highest_us.unwrap_or_default());

    // Use the probe interval to decide where to break the chart's line. Empty time buckets alone
    // don't indicate a gap, because probes may be more than one bucket apart.
    let interval = status.rows.iter().map(|row| row.interval).max().unwrap_or_default();
    let gap_max = (interval.as_millis() as u64 / time_axis.bucket_ms) as usize;
    let mut paths = Html::default();
    for (index, line) in lines.iter().enumerate() {
        let data = path_data(line, gap_max, |us| latency_axis.y(us));
        paths += html!("<path class=\"series-{}\" d=\"{}\"/>", index % COLOURS, data);
    }

    let bands =
        outages.iter().map(|outage| time_axis.band(outage.from, outage.until, "outage", HEIGHT));
    let bands: Vec<Html> = bands.filter(|band| !band.is_empty()).collect();
    let mut summary = Vec::new();
    for (row, line) in rows.iter().zip(&lines) {
        let agent = if view.agents.is_empty() {
            String::new()
        } else {
            format!("{} ", view.site_title(row.agent.as_str()))
        };
        summary.push(agent + &describe_latencies(line.iter().copied().filter(|us| *us > 0)));
    }
    summary.push(pluralize(bands.len(), "outage"));
    let mut labels = time_axis.labels(&view.zone, TIME_LABELS_Y);
    let highest_at = |index| lines.iter().filter_map(|line| line.get(index)).copied().max();
    labels += latency_axis.spike_marks(&Vec::from_iter((0usize..).map_while(highest_at)));
    if !view.agents.is_empty() {
        labels += line_labels(view, rows, &lines, &latency_axis);
    }
    html!(
        include_str!("chart.svg"),
        range = range.as_str(),
        width = time_axis.width,
        height = HEIGHT,
        summary = summary.join("; "),
        bands = Html::from_iter(bands),
        lines = paths,
        low = latency_axis.label(1, ""),
        middle = latency_axis.label(2, ""),
        high = latency_axis.label(3, " ms"),
        labels = labels,
    )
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

/// Labels the end of each plotted line with its latency and, if there are several, its site. A state
/// never follows a site's name, where it would read as the state of that site.
fn line_labels(view: &View, rows: &[&RowStatus], lines: &[Vec<u64>], axis: &LatencyAxis) -> Html {
    let mut labels = Vec::new();
    for (line_index, (row, line)) in rows.iter().zip(lines).enumerate() {
        let last_us = line.iter().copied().rfind(|us| *us > 0);
        let is_responding = row.state.responds();
        let value = format_ms(last_us.or_else(|| latest_latency(row)).filter(|_| is_responding));
        // Move the text's baseline down by 4 pixels, to centre the label vertically on the plotted
        // line.
        let y = last_us.map_or(HEIGHT / 2, |us| axis.y(us)) + 4;
        let site = view.site_title(row.agent.as_str());
        let site = if site == MANAGERS_SITE { "manager" } else { truncate(site, 12) };
        let text = match rows {
            [_] if is_responding => format!("{value} ms"),
            [_] => row.overall.status().to_string(),
            _ => format!("{site} {value}"),
        };
        labels.push(LineLabel { y, line_index, text });
    }
    labels.compact_sort();

    // Move labels down where they would overlap.
    let mut out = Html::default();
    let mut min_y = 0;
    for label in labels {
        let y = label.y.max(min_y);
        min_y = y + LABEL_SPACING;
        out += line_label(label.line_index % COLOURS, y, &label.text);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chart_line_has_holes_where_nothing_answered() {
        let bars = [10, 30, 0, 0, 20];
        assert_eq!(path_data(&bars, 0, |us| us), "M0 10L1 30M3.5 20h1");
        assert_eq!(path_data(&bars, 2, |us| us), "M0 10L1 30L4 20");
    }
}

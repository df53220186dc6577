//! The SVG chart of a site's line or a target: the median latency with the spread around it, and below
//! that the packet loss, on one time axis. Bands mark incidents.
//!
//! Each agent of a target has a plot of its own. The plots share the latency axis, and each has a lane
//! for its loss. In a site's chart, a dashed line is the latency to the router, which follows the median
//! if the delay arises in the LAN.

use std::iter::repeat_n;
use std::ops::Range;
use std::time::Duration;

use super::chart_axes::{HEIGHT, LatencyAxis, TimeAxis, format_ms, highest_without_spike};
use crate::base::html::{Html, element, html};
use crate::base::text::Join;
use crate::base::time_zone::Zone;
use crate::base::units::{millis, pluralize};
use crate::manager::evaluate::site::QualitySummary;
use crate::manager::history::sites::Bands;
use crate::model::maintenance::Span;
use crate::model::stats::buckets::{Bucket, Grid, Spread};
use crate::model::stats::{Ratio, Spans};
use crate::model::wording::{NOT_MEASURED, POOR};

/// The most plots in a chart, which is the number of their colours in the style sheets.
const PLOTS_MAX: usize = 6;
/// The space for the label above a lane of packet loss, in pixels.
const LANE_LABEL_HEIGHT: u64 = 24;
/// The height of the only lane, and of each of several.
const LANE_HEIGHT: u64 = 52;
const SHARED_LANE_HEIGHT: u64 = 28;
/// The space for the labels of the time axis.
const TIME_LABELS_HEIGHT: u64 = 22;
/// The possible upper ends of the loss axis, in percent.
const LOSS_SCALES: [u64; 6] = [5, 10, 20, 30, 50, 100];
/// Minimum height of a loss bar in pixels, so that a single lost packet is visible.
const LOSS_HEIGHT_MIN: u64 = 2;
/// How many times the highest upper quartile the latency axis covers at most. Slower pings are cut
/// off, so that a single one can't flatten the rest of the chart.
const SPIKE_FACTOR: u64 = 2;
/// The height of the cap on a bucket whose slowest ping is cut off, in pixels.
const CAP_HEIGHT: u64 = 2;

pub struct Chart {
    pub grid: Grid,
    pub plots: Vec<Plot>,
    pub bands: Bands,
}

/// What one agent has measured.
pub struct Plot {
    /// What the reader calls the agent's site. It is empty if the chart needn't say.
    pub title: String,
    /// The address of a chart that has only this plot.
    pub link: Option<String>,
    /// One point for each bucket.
    points: Vec<Point>,
    /// The loss in the whole period. Several points may show the same result.
    loss: Ratio,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Point {
    spread: Option<Spread>,
    loss: Ratio,
    /// Whether only one point on a line's path supports the loss.
    is_unconfirmed: bool,
    /// The share of failed probes, unless an outage explains them.
    failures: Ratio,
    router_us: Option<u64>,
}

impl Plot {
    fn spreads(&self) -> impl Iterator<Item = Spread> + Clone {
        self.points.iter().filter_map(|point| point.spread)
    }

    /// Sums up the whole period, as in `median 12 ms (6.0 to 60) · 0.2% loss, at worst 3.1%`.
    fn describe(&self) -> String {
        let mut medians = Vec::from_iter(self.spreads().map(|spread| spread.p50_us));
        medians.sort_unstable();
        let [median, fastest, slowest] = [
            medians.get(medians.len() / 2).copied(),
            self.spreads().map(|spread| spread.min_us).min(),
            self.spreads().map(|spread| spread.max_us).max(),
        ]
        .map(format_ms);
        let mut text = match self.points.iter().any(|point| point.failures.1 > 0) {
            _ if !medians.is_empty() => format!("median {median} ms ({fastest} to {slowest})"),
            true => "no answer".to_string(),
            false => NOT_MEASURED.to_string(),
        };
        text.extend(self.loss.short_percent().map(|share| format!(" · {share} loss")));
        let worst = self.points.iter().map(|point| point.loss).max_by_key(|it| it.hundredths());
        let worst = worst.and_then(Ratio::short_percent);
        if worst != self.loss.short_percent() {
            text.extend(worst.map(|share| format!(", at worst {share}")));
        }
        text
    }

    /// Lists the figures of each bucket for the page's script: the median, the minimum, the maximum and the loss.
    /// A dash stands for probes without an answer.
    fn readings(&self) -> String {
        let readings = self.points.iter().map(|point| {
            let Some(Spread { min_us, p50_us, max_us, .. }) = point.spread else {
                return if point.failures.1 > 0 { "-" } else { "" }.to_string();
            };
            let latencies = [p50_us, min_us, max_us].map(|us| format_ms(Some(us)));
            let loss = point.loss.short_percent().filter(|_| point.loss.0 > 0);
            latencies.into_iter().chain(loss).join(" ")
        });
        readings.join(",")
    }
}

impl Chart {
    /// Creates the chart of a line, which had this quality in each bucket of `grid`.
    pub fn of_line(grid: Grid, buckets: &[QualitySummary], bands: Bands) -> Chart {
        let points = buckets.iter().map(|quality| Point {
            spread: quality
                .latency()
                .map(|it| Spread::from([it.min_us, it.p25_us, it.p50_us, it.p75_us, it.max_us])),
            loss: quality.loss(),
            is_unconfirmed: quality.is_unconfirmed(),
            failures: Ratio::default(),
            router_us: quality.gateway().map(|gateway| gateway.p50_us),
        });
        let loss = buckets.iter().map(QualitySummary::loss).sum();
        let plot = Plot { title: String::new(), link: None, points: points.collect(), loss };
        Chart { grid, plots: vec![plot], bands }
    }

    /// Creates the chart of a target, which has no plots yet.
    pub fn of_target(grid: Grid, outages: Vec<Span>) -> Chart {
        Chart { grid, plots: Vec::new(), bands: Bands { outages, ..Bands::default() } }
    }

    /// Adds the plot of an agent that probes the target every `interval`. If that makes too many, the
    /// one with the least loss goes.
    pub fn add_agent(
        &mut self,
        title: &str,
        link: Option<String>,
        buckets: &[Bucket],
        interval: Duration,
    ) {
        let down = Spans::new(self.bands.outages.clone());
        let mut points = Vec::new();
        let mut latest = (0, Point::default());
        for (index, (span, bucket)) in self.grid.buckets().zip(buckets).enumerate() {
            let Bucket { probes, loss, spread } = *bucket;
            if probes.probes > 0 {
                let failed = if down.overlaps(span) { 0 } else { probes.lost };
                let failures = Ratio(failed.into(), probes.probes.into());
                latest = (index, Point { spread, loss, failures, ..Point::default() });
            }
            // A result also fills the buckets until the next one is due.
            let is_valid = (index - latest.0) as u64 * self.grid.bucket_ms <= millis(interval);
            points.push(if is_valid { latest.1 } else { Point::default() });
        }
        let loss = buckets.iter().map(|bucket| bucket.loss).sum();
        self.plots.push(Plot { title: title.to_string(), link, points, loss });
        if self.plots.len() > PLOTS_MAX {
            let indices = (0..self.plots.len()).rev();
            let best = indices.min_by_key(|index| self.plots[*index].loss.hundredths());
            self.plots.remove(best.unwrap_or_default());
        }
    }

    /// Draws the chart and its legend. `overlay` lies on top of the drawing.
    pub fn render(&self, zone: &Zone, overlay: Html) -> Html {
        let time_axis = TimeAxis(self.grid);
        let axis = LatencyAxis::new(self.highest_latency());
        let scale = self.loss_scale();
        let bottom = self.lane(self.plots.len().max(1) - 1).end;
        let mut layers = Layers::default();

        let Bands { outages, degraded, backup, lan_faults } = &self.bands;
        let mut bands = Html::default();
        for (class, periods) in [
            ("backup-line", backup),
            ("lan-fault", lan_faults),
            ("poor-period", degraded),
            ("outage", outages),
        ] {
            for span in periods.iter().filter(|span| span.overlaps(self.grid.span())) {
                bands += time_axis.band(*span, class, bottom);
                layers.classes.push(class);
            }
        }

        let mut grid_lines = vec![0, HEIGHT / 3, HEIGHT * 2 / 3, HEIGHT - 1];
        let mut labels = time_axis.labels(zone, bottom + TIME_LABELS_HEIGHT);
        for (index, plot) in self.plots.iter().enumerate() {
            let lane = self.lane(index);
            grid_lines.push(lane.end);
            layers.add_area("lane", index, columns(repeat_n(Some(lane.clone()), self.grid.count)));
            self.draw_latency(&mut layers, index, &axis);
            draw_loss(&mut layers, &plot.points, lane.clone(), scale);
            let y = lane.start - 5;
            labels += match self.plots.len() {
                1 => html!("<text y=\"{}\">packet loss, scale to {}%</text>", y, scale),
                _ => html!(
                    "<text class=\"series-{}\" y=\"{}\">loss from {}, scale to {}%</text>",
                    index,
                    y,
                    plot.title,
                    scale
                ),
            };
        }
        let highest_median = |x: usize| {
            let spreads = self.plots.iter().filter_map(|plot| plot.points.get(x)?.spread);
            spreads.map(|spread| spread.p50_us).max().unwrap_or_default()
        };
        labels += axis.spike_marks(&Vec::from_iter((0..self.grid.count).map(highest_median)));

        let mut summary =
            Vec::from_iter(self.plots.iter().map(|it| format!("{} {}", it.title, it.describe())));
        summary
            .push(pluralize(layers.classes.iter().filter(|it| **it == "outage").count(), "outage"));
        let width = self.grid.count;
        let drawing = html!(
            include_str!("chart.svg"),
            summary = summary.join("; ").trim(),
            width = width,
            height = bottom + 1,
            full_height = bottom + TIME_LABELS_HEIGHT + 6,
            bands = bands,
            grid = String::from_iter(grid_lines.iter().map(|y| format!("M-1 {y}H{width}"))),
            areas = layers.areas,
            lines = layers.lines,
            low = axis.label(1, ""),
            middle = axis.label(2, ""),
            high = axis.label(3, " ms"),
            labels = labels,
        );
        let is_interactive = !overlay.is_empty();
        element("div class=\"plot\"", drawing + overlay)
            + self.figures(is_interactive)
            + legend(&layers.classes)
    }

    /// Returns the y coordinates of the lane that has the loss of a plot.
    fn lane(&self, index: usize) -> Range<u64> {
        let height = if self.plots.len() > 1 { SHARED_LANE_HEIGHT } else { LANE_HEIGHT };
        let end = HEIGHT + (index as u64 + 1) * (LANE_LABEL_HEIGHT + height);
        end - height..end
    }

    /// Draws a plot's median and spread. The extremes of several plots would hide each other.
    fn draw_latency(&self, layers: &mut Layers, index: usize, axis: &LatencyAxis) {
        let points = &self.plots[index].points;
        let spread = |to_range: &dyn Fn(Spread) -> Range<u64>| {
            columns(points.iter().map(|point| point.spread.map(to_range)))
        };
        if self.plots.len() == 1 {
            layers.add_area("extremes", index, spread(&|it| axis.y(it.max_us)..axis.y(it.min_us)));
            let cap = |it: Spread| if axis.clips(it.max_us) { 0..CAP_HEIGHT } else { 0..0 };
            layers.add_area("clipped", index, spread(&cap));
        }
        layers.add_area("quartiles", index, spread(&|it| axis.y(it.p75_us)..axis.y(it.p25_us)));
        layers.add_line(
            "median",
            index,
            steps(points.iter().map(|it| Some(axis.y(it.spread?.p50_us)))),
        );
        layers.add_line(
            "router",
            index,
            steps(points.iter().map(|it| Some(axis.y(it.router_us?)))),
        );
    }

    fn highest_latency(&self) -> u64 {
        let highest = self.plots.iter().map(|plot| {
            let quartile_us = highest_without_spike(plot.spreads().map(|spread| spread.p75_us));
            let slowest_us = plot.spreads().map(|spread| spread.max_us).max().unwrap_or_default();
            slowest_us.min(quartile_us * if self.plots.len() == 1 { SPIKE_FACTOR } else { 1 })
        });
        highest.max().unwrap_or_default()
    }

    /// Returns the smallest of [`LOSS_SCALES`] that covers the loss in every bucket.
    fn loss_scale(&self) -> u64 {
        let points = self.plots.iter().flat_map(|plot| &plot.points);
        let highest = points.filter_map(|point| point.loss.hundredths()).max();
        LOSS_SCALES.into_iter().find(|percent| Some(percent * 100) >= highest).unwrap_or(100)
    }

    /// Formats a line of figures for each plot, and the readings that a script shows for the pointer.
    fn figures(&self, has_readings: bool) -> Html {
        let mut items = Html::default();
        for (index, plot) in self.plots.iter().enumerate() {
            let title = match &plot.link {
                Some(link) => html!("<a href=\"{}\">{}</a> ", link, plot.title),
                None if plot.title.is_empty() => Html::default(),
                None => html!("<strong>{}</strong> ", plot.title),
            };
            let readings = has_readings.then(|| html!(" data-readings=\"{}\"", plot.readings()));
            items += html!(
                "<li><i class=\"series-{} median\"></i>{}<span{}>{}</span></li>",
                index,
                title,
                readings.unwrap_or_default(),
                plot.describe()
            );
        }
        element("ul class=\"colour-key chart-figures\"", items)
    }
}

/// The paths of a chart, and the classes of all that it shows.
#[derive(Default)]
struct Layers {
    areas: Html,
    lines: Html,
    classes: Vec<&'static str>,
}

impl Layers {
    fn add_area(&mut self, class: &'static str, series: usize, data: String) {
        let path = self.path(class, series, data);
        self.areas += path;
    }

    fn add_line(&mut self, class: &'static str, series: usize, data: String) {
        let path = self.path(class, series, data);
        self.lines += path;
    }

    fn path(&mut self, class: &'static str, series: usize, data: String) -> Html {
        if data.is_empty() {
            return Html::default();
        }
        self.classes.push(class);
        html!("<path class=\"series-{} {}\" d=\"{}\"/>", series, class, data)
    }
}

/// Explains those areas, lines and bands whose class is `shown`.
fn legend(shown: &[&str]) -> Html {
    let mut items = Html::default();
    for (class, text) in [
        ("quartiles", "middle half"),
        ("extremes", "fastest to slowest"),
        ("clipped", "above the scale"),
        ("router", "to the router (LAN)"),
        ("loss", "packet loss"),
        ("unconfirmed-loss", "unconfirmed loss"),
        ("failures", "failed probes"),
        ("outage", "outage"),
        ("poor-period", POOR),
        ("lan-fault", "LAN fault"),
        ("backup-line", "backup line"),
    ] {
        if shown.contains(&class) {
            items += html!("<li><i class=\"series-0 {}\"></i>{}</li>", class, text);
        }
    }
    element("ul class=\"colour-key\"", items)
}

/// Draws a bar in `lane` for each bucket that lost packets. Failed probes show where they exceed that.
fn draw_loss(layers: &mut Layers, points: &[Point], lane: Range<u64>, scale_percent: u64) {
    let lane_height = lane.end - lane.start;
    let bars = |share_of: &dyn Fn(&Point) -> Option<Ratio>| {
        columns(points.iter().map(|point| {
            let hundredths = share_of(point).filter(|share| share.0 > 0)?.hundredths()?;
            let height = hundredths * lane_height / (scale_percent * 100);
            Some(lane.end - height.clamp(LOSS_HEIGHT_MIN, lane_height)..lane.end)
        }))
    };
    let failures =
        |it: &Point| Some(it.failures).filter(|share| share.hundredths() > it.loss.hundredths());
    layers.add_area("failures", 0, bars(&failures));
    layers.add_area("loss", 0, bars(&|it| (!it.is_unconfirmed).then_some(it.loss)));
    layers.add_area("unconfirmed-loss", 0, bars(&|it| it.is_unconfirmed.then_some(it.loss)));
}

/// Builds an SVG path that fills a range of y coordinates in each bucket that has one.
fn columns(ranges: impl Iterator<Item = Option<Range<u64>>>) -> String {
    let mut data = String::new();
    let mut x = -0.5;
    for run in Vec::from_iter(ranges).chunk_by(|a, b| a == b) {
        let width = run.len();
        if let Some(y) = run[0].as_ref().filter(|y| !y.is_empty()) {
            data += &format!("M{x} {}h{width}V{}h-{width}z", y.start, y.end);
        }
        x += width as f64;
    }
    data
}

/// Builds an SVG path with a step for each bucket, and a gap wherever nothing was measured.
fn steps(heights: impl Iterator<Item = Option<u64>>) -> String {
    let mut data = String::new();
    let mut x = -0.5;
    let mut is_connected = false;
    for run in Vec::from_iter(heights).chunk_by(|a, b| a == b) {
        match run[0] {
            Some(y) if is_connected => data += &format!("V{y}h{}", run.len()),
            Some(y) => data += &format!("M{x} {y}h{}", run.len()),
            None => {}
        }
        x += run.len() as f64;
        is_connected = run[0].is_some();
    }
    data
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Wall;
    use crate::model::line::LineQuality;
    use crate::model::stats::charts::Probes;

    fn minutes(count: usize) -> Grid {
        Grid { from: Wall(0), bucket_ms: 60_000, count }
    }

    fn answered(p50_us: u64, max_us: u64, lost: u64) -> Bucket {
        let spread = Some(Spread::from([p50_us, p50_us, p50_us, p50_us, max_us]));
        Bucket { probes: Probes { probes: 100, lost: 0 }, loss: Ratio(lost, 100), spread }
    }

    fn chart_of(buckets: &[Bucket], interval_s: u64, outages: Vec<Span>) -> Chart {
        let mut chart = Chart::of_target(minutes(buckets.len()), outages);
        chart.add_agent("", None, buckets, Duration::from_secs(interval_s));
        chart
    }

    /// Returns the data of the path that has this class.
    fn path(chart: &Chart, class: &str) -> Option<String> {
        let markup = chart.render(&Zone::default(), Html::default()).into_string();
        let (_, rest) = markup.split_once(&format!(" {class}\" d=\""))?;
        rest.split('"').next().map(str::to_string)
    }

    #[test]
    fn the_median_has_a_gap_only_where_a_result_was_due() {
        let none = Bucket::default();
        let buckets = [answered(10, 10, 0), answered(30, 30, 0), none, none, answered(20, 20, 0)];
        for (interval_s, expected) in
            [(10, "M-0.5 120h1V0h1M3.5 60h1"), (300, "M-0.5 120h1V0h3V60h1")]
        {
            let chart = chart_of(&buckets, interval_s, Vec::new());
            assert_eq!(path(&chart, "median").unwrap(), expected);
        }
    }

    #[test]
    fn one_slow_ping_does_not_flatten_the_chart() {
        for (median_us, highest_us) in [(20, 40), (800, 900)] {
            let buckets = [answered(20, 25, 0), answered(median_us, 900, 0)];
            assert_eq!(chart_of(&buckets, 10, Vec::new()).highest_latency(), highest_us);
        }
    }

    #[test]
    fn every_loss_is_visible_and_unconfirmed_loss_is_kept_apart() {
        let buckets = [(0, 100, false), (1, 1000, false), (25, 100, true)].map(
            |(lost, sent, unconfirmed)| {
                let mut summary = QualitySummary::default();
                summary.add(&LineQuality {
                    ms: 60_000,
                    sent,
                    lost,
                    unconfirmed,
                    ..Default::default()
                });
                summary
            },
        );
        assert_eq!(Chart::of_line(minutes(2), &buckets[..2], Bands::default()).loss_scale(), 5);
        let chart = Chart::of_line(minutes(3), &buckets, Bands::default());
        assert_eq!(chart.loss_scale(), 30);
        assert_eq!(path(&chart, "loss").unwrap(), "M0.5 254h1V256h-1z");
        assert_eq!(path(&chart, "unconfirmed-loss").unwrap(), "M1.5 213h1V256h-1z");
    }

    #[test]
    fn failed_probes_are_drawn_unless_an_outage_explains_them() {
        let failed = Bucket { probes: Probes { probes: 6, lost: 6 }, ..Bucket::default() };
        let outage = Span { from: Wall(60_000), until: Wall(90_000) };
        let chart = chart_of(&[failed; 2], 10, vec![outage]);
        assert_eq!(path(&chart, "failures").unwrap(), "M-0.5 204h1V256h-1z");
    }

    #[test]
    fn of_many_agents_those_with_the_most_loss_are_shown() {
        let mut chart = Chart::of_target(minutes(1), Vec::new());
        for (number, lost) in [0, 0, 0, 0, 0, 0, 0, 9, 0].into_iter().enumerate() {
            chart.add_agent(&number.to_string(), None, &[answered(9, 9, lost)], Duration::ZERO);
        }
        assert_eq!(String::from_iter(chart.plots.iter().map(|it| &*it.title)), "012347");
    }
}

//! The SVG chart of a site's line: its median latency with the spread around it, and below that its
//! packet loss, on one time axis. Bands mark its incidents. A dashed line is the latency to the site's
//! router, which follows the median if the delay arises in the LAN.

use std::ops::Range;

use super::chart_axes::{HEIGHT, LatencyAxis, TimeAxis, describe_latencies, highest_without_spike};
use crate::base::html::{Html, html};
use crate::base::time_zone::Zone;
use crate::manager::evaluate::site::QualitySummary;
use crate::manager::history::sites::Bands;
use crate::model::line::LineLatency;
use crate::model::maintenance::Span;
use crate::model::stats::Ratio;
use crate::model::wording::{NOT_MEASURED, POOR};

/// The y coordinates of the top and the bottom of the lane that shows packet loss.
const LOSS_TOP: u64 = HEIGHT + 28;
const LOSS_BOTTOM: u64 = LOSS_TOP + 48;
/// The y coordinate of the labels on the time axis.
const TIME_LABELS_Y: u64 = LOSS_BOTTOM + 22;
/// The possible upper ends of the loss axis, in percent.
const LOSS_SCALES: [u64; 5] = [10, 20, 30, 50, 100];
/// Minimum height of a loss bar in pixels, so that a single lost packet is visible.
const LOSS_HEIGHT_MIN: u64 = 2;
/// How many times the highest upper quartile the latency axis covers at most. Slower pings are cut
/// off, so that a single one can't flatten the rest of the chart.
const SPIKE_FACTOR: u64 = 2;
/// The height of the cap on a bucket whose slowest ping is cut off, in pixels.
const CAP_HEIGHT: u64 = 2;

/// Draws the chart and its legend. `buckets` has the quality in each bucket of `time_axis`.
pub fn render(
    time_axis: &TimeAxis,
    buckets: &[QualitySummary],
    bands: &Bands,
    zone: &Zone,
) -> Html {
    let latencies: Vec<Option<LineLatency>> = buckets.iter().map(QualitySummary::latency).collect();
    let axis = LatencyAxis::new(highest_latency(&latencies));
    let loss_scale = loss_scale(buckets);
    let (loss, unconfirmed_loss) = loss_bars(buckets, loss_scale);

    let router = steps(buckets.iter().map(|bucket| Some(axis.y(bucket.gateway()?.p50_us))));
    let clipped =
        columns(&latencies, |it| if axis.clips(it.max_us) { 0..CAP_HEIGHT } else { 0..0 });
    let outage_bands = draw_bands(time_axis, &bands.outages, "outage");
    let degraded_bands = draw_bands(time_axis, &bands.degraded, "poor-period");
    let lan_bands = draw_bands(time_axis, &bands.lan_faults, "lan-fault");
    let backup_bands = draw_bands(time_axis, &bands.backup, "backup-line");

    let mut legend = Html::default();
    for (class, text, is_shown) in [
        ("series-0 median", "median", true),
        ("series-0 quartiles", "middle half", true),
        ("series-0 extremes", "fastest to slowest", true),
        ("clipped", "above the scale", !clipped.is_empty()),
        ("router", "to the router (LAN)", !router.is_empty()),
        ("loss", "packet loss", true),
        ("unconfirmed-loss", "unconfirmed loss", !unconfirmed_loss.is_empty()),
        ("outage", "outage", !outage_bands.is_empty()),
        ("poor-period", POOR, !degraded_bands.is_empty()),
        ("lan-fault", "LAN fault", !lan_bands.is_empty()),
        ("backup-line", "backup line", !backup_bands.is_empty()),
    ] {
        if is_shown {
            legend += html!("<li><i class=\"{}\"></i>{}</li>", class, text);
        }
    }

    let mut labels = time_axis.labels(zone, TIME_LABELS_Y);
    let medians = latencies.iter().map(|latency| latency.map_or(0, |latency| latency.p50_us));
    labels += axis.spike_marks(&Vec::from_iter(medians));
    let total_loss: Ratio = buckets.iter().map(QualitySummary::loss).sum();
    let chart = html!(
        include_str!("line_chart.svg"),
        latencies = describe_latencies(latencies.iter().flatten().map(|latency| latency.p50_us)),
        total_loss = total_loss.short_percent().as_deref().unwrap_or(NOT_MEASURED),
        width = time_axis.width,
        height = LOSS_BOTTOM + 1,
        bands = backup_bands + lan_bands + degraded_bands + outage_bands,
        extremes = columns(&latencies, |latency| axis.y(latency.max_us)..axis.y(latency.min_us)),
        quartiles = columns(&latencies, |latency| axis.y(latency.p75_us)..axis.y(latency.p25_us)),
        median = steps(latencies.iter().map(|latency| Some(axis.y(latency.as_ref()?.p50_us)))),
        router = router,
        clipped = clipped,
        low = axis.label(1, ""),
        middle = axis.label(2, ""),
        high = axis.label(3, " ms"),
        loss = loss,
        unconfirmed_loss = unconfirmed_loss,
        loss_top = LOSS_TOP,
        loss_bottom = LOSS_BOTTOM,
        loss_label_y = LOSS_TOP - 5,
        loss_scale = loss_scale,
        labels = labels,
    );
    chart + html!("<ul class=\"colour-key\">{}</ul>", legend)
}

fn draw_bands(time_axis: &TimeAxis, periods: &[Span], class: &str) -> Html {
    periods
        .iter()
        .map(|span| time_axis.band(span.from, Some(span.until), class, LOSS_BOTTOM))
        .collect()
}

fn highest_latency(latencies: &[Option<LineLatency>]) -> u64 {
    let measured = latencies.iter().flatten();
    let slowest_us = measured.clone().map(|latency| latency.max_us).max().unwrap_or_default();
    let quartile_us = highest_without_spike(measured.map(|latency| latency.p75_us));
    slowest_us.min(quartile_us * SPIKE_FACTOR)
}

/// Returns the smallest of [`LOSS_SCALES`] that covers the loss in every bucket.
fn loss_scale(buckets: &[QualitySummary]) -> u64 {
    let highest = buckets.iter().filter_map(|bucket| bucket.loss().hundredths()).max();
    LOSS_SCALES.into_iter().find(|percent| Some(percent * 100) >= highest).unwrap_or(100)
}

/// Builds two SVG paths, of confirmed and of unconfirmed loss, with a bar for each bucket that lost
/// packets.
fn loss_bars(buckets: &[QualitySummary], scale_percent: u64) -> (String, String) {
    let mut confirmed = String::new();
    let mut unconfirmed = String::new();
    for (x, bucket) in buckets.iter().enumerate().filter(|(_, bucket)| bucket.loss().0 > 0) {
        let hundredths = bucket.loss().hundredths().unwrap_or_default();
        let height = hundredths * (LOSS_BOTTOM - LOSS_TOP) / (scale_percent * 100);
        let data = if bucket.is_unconfirmed() { &mut unconfirmed } else { &mut confirmed };
        *data += &column(x, LOSS_BOTTOM - height.max(LOSS_HEIGHT_MIN)..LOSS_BOTTOM);
    }
    (confirmed, unconfirmed)
}

/// Builds an SVG path that fills a range of y coordinates in each measured bucket.
fn columns(
    latencies: &[Option<LineLatency>],
    to_range: impl Fn(&LineLatency) -> Range<u64>,
) -> String {
    let mut data = String::new();
    for (x, latency) in latencies.iter().enumerate() {
        if let Some(range) = latency.as_ref().map(&to_range).filter(|range| !range.is_empty()) {
            data += &column(x, range);
        }
    }
    data
}

fn column(x: usize, y: Range<u64>) -> String {
    format!("M{} {}h1V{}h-1z", x as f64 - 0.5, y.start, y.end)
}

/// Builds an SVG path with a step for each bucket, and a gap wherever nothing was measured.
fn steps(heights: impl Iterator<Item = Option<u64>>) -> String {
    let mut data = String::new();
    let mut is_connected = false;
    for (x, height) in heights.enumerate() {
        match height {
            Some(y) if is_connected => data += &format!("V{y}h1"),
            Some(y) => data += &format!("M{} {y}h1", x as f64 - 0.5),
            None => {}
        }
        is_connected = height.is_some();
    }
    data
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::line::LineQuality;

    fn latency(p50_us: u64, max_us: u64) -> Option<LineLatency> {
        Some(LineLatency { p50_us, p75_us: p50_us, max_us, ..LineLatency::default() })
    }

    fn bucket(lost: u64, sent: u64, unconfirmed: bool) -> QualitySummary {
        let mut summary = QualitySummary::default();
        summary.add(&LineQuality { ms: 60_000, sent, lost, unconfirmed, ..LineQuality::default() });
        summary
    }

    #[test]
    fn the_median_has_a_gap_where_nothing_was_measured() {
        let heights = [Some(10), Some(30), None, Some(20)];
        assert_eq!(steps(heights.into_iter()), "M-0.5 10h1V30h1M2.5 20h1");
    }

    #[test]
    fn one_slow_ping_does_not_flatten_the_chart() {
        assert_eq!(highest_latency(&[latency(20, 25), latency(20, 900)]), 40);
        assert_eq!(highest_latency(&[latency(20, 25), latency(800, 900)]), 900);
    }

    #[test]
    fn every_loss_is_visible_and_unconfirmed_loss_is_kept_apart() {
        let buckets = [bucket(0, 100, false), bucket(1, 1000, false), bucket(25, 100, true)];
        assert_eq!(loss_scale(&buckets[..2]), 10);
        assert_eq!(loss_scale(&buckets), 30);
        assert_eq!(loss_bars(&buckets, 50).0, "M0.5 254h1V256h-1z");
        assert_eq!(loss_bars(&buckets, 50).1, "M1.5 232h1V256h-1z");
    }
}

//! The axes of a [chart](super::chart).
//!
//! A plot is stretched to the width of the page. One horizontal unit is one time bucket, and one
//! vertical unit is one pixel.

use crate::base::html::{Html, html};
use crate::base::time_zone::{LocalTime, Zone};
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::buckets::Grid;

/// The height of the latency plot, in pixels.
pub const HEIGHT: u64 = 180;
/// Number of grid steps on the latency axis.
const GRID_STEPS: u64 = 3;
/// A spike is this many times as high as the rest of its line.
const SPIKE_FACTOR: u64 = 3;
/// The number of buckets that one spike may touch. A line's record can be longer than a bucket.
const SPIKE_BUCKETS: usize = 3;
/// The y coordinate of the mark on a spike.
const SPIKE_MARK_Y: u64 = 9;
const TIME_LABELS_MAX: u64 = 7;
const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 24 * 60 * MINUTE_MS;

/// The horizontal axis.
pub struct TimeAxis(pub Grid);

impl TimeAxis {
    /// Returns the x coordinate of `at`, measured in time buckets. The middle of the first bucket
    /// is at 0, the middle of the second at 1, and so on.
    fn x(&self, at: Wall) -> f64 {
        let Span { from, until } = self.0.span();
        (at.clamp(from, until).0 - from.0) as f64 / self.0.bucket_ms as f64 - 0.5
    }

    /// Draws a period as a band of the given CSS class.
    pub fn band(&self, span: Span, class: &str, height: u64) -> Html {
        let left = self.x(span.from);
        // Make the band at least 1/400 of the chart's width: about three pixels, or one on a phone.
        let width = (self.x(span.until) - left).max(self.0.count as f64 / 400.0);
        html!(
            "<rect class=\"{}\" x=\"{}\" width=\"{}\" height=\"{}\"/>",
            class,
            format_args!("{left:.2}"),
            format_args!("{width:.2}"),
            height
        )
    }

    /// Draws the labels at round local times, with their baseline at `y`.
    pub fn labels(&self, zone: &Zone, y: u64) -> Html {
        let Span { from, until } = self.0.span();
        let span_ms = until.0 - from.0;
        let (step_ms, format) = time_step(span_ms);
        // Leave a margin on the left, so that the first label isn't clipped.
        let earliest = Wall(from.0 + span_ms / 50);
        let [first, last] =
            [earliest, until].map(|at| at.offset_by(zone.local(at).offset_s() * 1000));

        let mut out = Html::default();
        for (index, step) in (first.0.div_ceil(step_ms)..=last.0 / step_ms).enumerate() {
            let at = zone.to_utc(Wall(step * step_ms));
            if at < earliest {
                // Skip a label that would lie in the left margin or before the start of the axis. This
                // can happen when clocks go back: the label's local time then occurs twice, and
                // `to_utc` returns the first occurrence.
                continue;
            }
            if until.since(at).as_millis() * 8 < span_ms.into() {
                // On a phone, a label needs this much room on its right.
                break;
            }
            let x = format!("{:.1}", (at.0 - from.0) as f64 * 100.0 / span_ms as f64);
            // Mark every second label, so that the style sheet can hide it on narrow screens.
            let class = if index % 2 == 1 { html!(" class=\"minor-label\"") } else { html!("") };
            // A label follows its line, so that an evening isn't taken for the next day's.
            out += html!("<line x1=\"{}%\" x2=\"{}%\" y2=\"{}\"/>", x, x, y);
            let position = html!("x=\"{}%\" dx=\"4\" y=\"{}\"", x, y);
            out += html!("<text{} {}>{}</text>", class, position, format(zone.local(at)));
        }
        out
    }
}

/// The vertical axis.
pub struct LatencyAxis {
    step_us: u64,
    /// Whether any probe has succeeded. If not, the axis has no labels.
    has_data: bool,
}

impl LatencyAxis {
    pub fn new(max_us: u64) -> LatencyAxis {
        LatencyAxis { step_us: grid_step(max_us), has_data: max_us > 0 }
    }

    pub fn y(&self, us: u64) -> u64 {
        HEIGHT.saturating_sub(us * HEIGHT / (GRID_STEPS * self.step_us))
    }

    /// Returns whether `us` is above the axis, so that it is drawn at its top.
    pub fn clips(&self, us: u64) -> bool {
        us > GRID_STEPS * self.step_us
    }

    /// Marks the buckets of `line` that are clipped, and labels the highest with its value.
    pub fn spike_marks(&self, line: &[u64]) -> Html {
        let highest = (0..line.len()).max_by_key(|index| line[*index]);
        let mut out = Html::default();
        for (index, &us) in line.iter().enumerate().filter(|(_, us)| self.clips(**us)) {
            let x = format!("{:.1}", (index as f64 + 0.5) * 100.0 / line.len() as f64);
            let position = html!("class=\"clipped\" x=\"{}%\" y=\"{}\"", x, SPIKE_MARK_Y);
            out += html!("<text {} text-anchor=\"middle\">▲</text>", position);
            if Some(index) == highest {
                let (dx, anchor) =
                    if 2 * index < line.len() { ("10", "start") } else { ("-10", "end") };
                let value = format_ms(Some(us));
                out += html!(
                    "<text {} dx=\"{}\" dy=\"4\" text-anchor=\"{}\">{} ms</text>",
                    position,
                    dx,
                    anchor,
                    value
                );
            }
        }
        out
    }

    /// Formats the latency at a grid line, in milliseconds.
    pub fn label(&self, grid_line: u64, suffix: &str) -> String {
        if !self.has_data {
            return String::new();
        }
        format!("{}{suffix}", (grid_line * self.step_us) as f64 / 1e3)
    }
}

/// Returns the highest of a line's latencies, apart from a spike that would flatten the others. Zeros
/// stand for buckets without a latency.
pub fn highest_without_spike(line: impl Iterator<Item = u64>) -> u64 {
    let mut sorted = Vec::from_iter(line.filter(|us| *us > 0));
    sorted.sort_unstable();
    // In a short line, a few buckets are too large a part to be a spike.
    let spike = SPIKE_BUCKETS.min(sorted.len() / 4);
    let rest_us = sorted.iter().nth_back(spike).copied().unwrap_or_default();
    sorted.into_iter().rfind(|us| *us <= rest_us * SPIKE_FACTOR).unwrap_or_default()
}

/// Formats a label of the time axis.
type TimeFormat = fn(LocalTime<'_>) -> String;

/// Chooses the time between labels, in milliseconds, and their format.
fn time_step(span_ms: u64) -> (u64, TimeFormat) {
    for minutes in [1, 2, 5, 10, 30, 60, 120, 240, 480] {
        if span_ms < TIME_LABELS_MAX * minutes * MINUTE_MS {
            return (minutes * MINUTE_MS, |time| match time.bare_minute().as_str() {
                "00:00" => time.date().day_and_month(),
                _ => time.minute(),
            });
        }
    }
    if span_ms < (TIME_LABELS_MAX + 1) * DAY_MS {
        return (DAY_MS, |time| {
            format!("{} {}", time.date().weekday(), time.date().day_and_month())
        });
    }
    (span_ms.div_ceil(TIME_LABELS_MAX * DAY_MS) * DAY_MS, |time| time.date().day_and_month())
}

/// Returns the grid spacing in microseconds: the smallest of 10, 15, 20, 30, 50, 100 and so on that makes
/// the latency axis reach at least `max_us`.
fn grid_step(max_us: u64) -> u64 {
    let mut power_of_ten = 1;
    loop {
        for step in [10, 15, 20, 30, 50].map(|factor| factor * power_of_ten) {
            if GRID_STEPS * step >= max_us {
                return step;
            }
        }
        power_of_ten *= 10;
    }
}

/// Formats a latency in milliseconds: `34`, `2.6`, `0.08`.
pub fn format_ms(us: Option<u64>) -> String {
    let Some(us) = us else { return "–".to_string() };
    let digits = match us {
        0..995 => 2,
        995..9_950 => 1,
        _ => 0,
    };
    format!("{:.digits$}", us as f64 / 1e3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spike_is_clipped_and_marked_but_lasting_trouble_sets_the_scale() {
        for (line_ms, highest_ms, marks) in [
            (&[15, 16, 900, 15, 0][..], 16, 1),
            (&[15, 16, 15, 15, 400, 900, 15, 15], 16, 2),
            (&[15, 16, 15, 900, 800, 900, 15, 15], 900, 0),
            (&[15, 16, 40, 15], 40, 0),
            (&[15, 900], 900, 0),
            (&[0], 0, 0),
        ] {
            let line = Vec::from_iter(line_ms.iter().map(|ms| ms * 1000));
            let highest_us = highest_without_spike(line.iter().copied());
            let drawn = LatencyAxis::new(highest_us).spike_marks(&line).into_string();
            assert_eq!((highest_us / 1000, drawn.matches('▲').count()), (highest_ms, marks));
            assert_eq!(drawn.contains(">900 ms<"), marks > 0, "{drawn}");
        }
    }

    #[test]
    fn the_grid_has_round_steps() {
        assert_eq!(
            [0, 90, 3000, 3001, 6001, 90_000].map(grid_step),
            [10, 30, 1000, 1500, 3000, 30_000]
        );
    }
}

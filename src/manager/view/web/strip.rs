//! Draws the strip of bars beside a target or a site.
//!
//! A strip is a time axis that ends now, so time without results shows as such. Only a heartbeat is
//! different: it has a bar for each run of its job, and a label that says so.

use std::time::Duration;

use crate::base::html::{Html, html};
use crate::base::keyword::words;
use crate::base::units::pluralize;
use crate::manager::board::{OverallStatus, State};
use crate::manager::evaluate::site::LineState;
use crate::manager::history::sites::{Bands, SiteReport};
use crate::manager::history::trends::Bar;
use crate::manager::view::bars::draw_bars;
use crate::model::stats::Spans;
use crate::model::stats::buckets::Grid;
use crate::model::stats::charts::Series;
use crate::model::wording::{NOT_MEASURED, RunResult, Status};
use crate::model::{Wall, millis};

/// The width of a strip in pixels.
const WIDTH: usize = 360;
/// Number of bars, which are wider, while the history is short.
const RECENT_BARS: usize = 30;
/// The lengths of such a bar in seconds. Beyond the last one, the history fills half of the hourly
/// bars.
const RECENT_BAR_SECONDS: [u64; 9] = [10, 30, 60, 120, 240, 720, 1_440, 2_880, 5_400];
/// The distance between the bars of runs, in pixels. It leaves room for their label on a phone.
const RUN_PITCH: usize = 6;
/// How far the stored history may be behind the live state.
const HISTORY_LAG: Duration = Duration::from_secs(30);

/// The time that each bar of a strip covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scale {
    /// The bars of a history that is too short for hourly ones.
    Recent(Duration),
    Series(Series),
}

impl Scale {
    /// Returns the finest scale that shows all of a short history, and otherwise `series`.
    pub fn new(age: Duration, series: Series) -> Scale {
        let fitting =
            RECENT_BAR_SECONDS.into_iter().find(|s| age.as_secs() < s * RECENT_BARS as u64);
        fitting.map_or(Scale::Series(series), |s| Scale::Recent(Duration::from_secs(s)))
    }

    /// Returns the length of a bar in milliseconds, and the number of bars.
    pub fn size(self) -> (u64, usize) {
        match self {
            Scale::Recent(length) => (millis(length), RECENT_BARS),
            Scale::Series(series) => series.size(),
        }
    }

    pub fn grid(self, now: Wall) -> Grid {
        let (bucket_ms, count) = self.size();
        Grid { from: self.begins(now), bucket_ms, count }
    }

    /// Returns the start of the oldest bar. The newest bar contains `now`.
    pub fn begins(self, now: Wall) -> Wall {
        let (bar_ms, count) = self.size();
        Wall((now.0 / bar_ms + 1).saturating_sub(count as u64) * bar_ms)
    }
}

words! {
    /// The appearance of one bar, and its CSS class, which the page's script also uses to choose a
    /// tooltip. The variants are in the order in which they are drawn.
    enum BarStyle {
        /// The target was down for at least a tenth of the bar's period.
        Down = "bar-down",
        /// The bar's whole period is before the start of the recorded history.
        Empty = "bar-empty",
        Maintenance = "bar-maintenance",
        /// A target that may be off was so.
        Off = "bar-off",
        /// The period had a shorter outage, or notable loss.
        Partial = "bar-partial",
        Up = "bar-up",
        NoData = "bar-unmeasured",
    }
}

/// Whether the downtime in a strip is a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expectation {
    MustBeOn,
    MayBeOff,
}

impl Expectation {
    pub fn of(target: &OverallStatus) -> Expectation {
        if target.has_alerts_off { Expectation::MayBeOff } else { Expectation::MustBeOn }
    }
}

impl BarStyle {
    fn from_bar(Bar { uptime, probes, is_poor }: &Bar) -> BarStyle {
        // A day of which only the counts are kept has downtime for each failure, but lists no outage.
        let is_lone_failure = probes.lost == 1 && uptime.outages.is_empty();
        match (uptime.known_ms, uptime.down_ms) {
            (0, _) if uptime.excluded_ms > 0 => BarStyle::Maintenance,
            (0, _) => BarStyle::NoData,
            (known, down) if down > 0 && down * 10 >= known => BarStyle::Down,
            (_, 1..) if !is_lone_failure => BarStyle::Partial,
            _ if *is_poor => BarStyle::Partial,
            _ => BarStyle::Up,
        }
    }
}

/// Draws `bars`, of which those before `history_start` are empty. The strip of a single target ends
/// with its `current` state.
pub fn time_strip(
    bars: &[Bar],
    scale: Scale,
    history_start: Wall,
    current: Option<&OverallStatus>,
    expectation: Expectation,
    now: Wall,
) -> Html {
    let (bar_ms, _) = scale.size();
    let mut styles: Vec<BarStyle> = bars.iter().map(BarStyle::from_bar).collect();
    let empty_count = millis(history_start.since(scale.begins(now))) / bar_ms;
    styles[..bars.len().min(empty_count as usize)].fill(BarStyle::Empty);
    if let Some(current) = current {
        apply_current_state(&mut styles, bar_ms, current, now);
    }
    if expectation == Expectation::MayBeOff {
        for style in styles.iter_mut().filter(|it| matches!(it, BarStyle::Down | BarStyle::Partial))
        {
            *style = BarStyle::Off;
        }
    }
    draw(&styles, scale)
}

/// Draws the history of a site's line. A bar is green only if the line was measured.
pub fn site_strip(site: &SiteReport, current: LineState, scale: Scale, now: Wall) -> Html {
    let Bands { degraded, backup, .. } = site.bands();
    // During any other outage of the site, its internet was not measured.
    let outages = Vec::from_iter(site.outages.iter().filter(|outage| outage.is_of_line()));
    let is_down = outages.iter().any(|outage| site.end_of(outage).is_none());
    let down = Spans::from_iter(outages.iter().map(|outage| outage.span()));
    let poor = Spans::new([degraded, backup].concat());
    // The stored history lags behind the live state.
    let last = site.working.iter().next_back().max(site.unmeasured.iter().next_back());
    let stored_until = last.map_or(now, |span| span.until);
    let (bar_ms, count) = scale.size();
    let mut styles = Vec::new();
    for start in (scale.begins(now).0..).step_by(bar_ms as usize).take(count) {
        let from = Wall(start);
        let until = Wall(start + bar_ms);
        let down_ms = down.overlap_ms(from, until);
        let is_last = until > now;
        styles.push(if down_ms * 10 >= bar_ms || (is_last && is_down) {
            BarStyle::Down
        } else if down_ms + poor.overlap_ms(from, until) > 0 {
            BarStyle::Partial
        } else if site.working.overlap_ms(from, until) > 0
            || (current == LineState::Up && until > stored_until)
        {
            BarStyle::Up
        } else if site.since.is_none_or(|since| until <= since) {
            BarStyle::Empty
        } else {
            BarStyle::NoData
        });
    }
    draw(&styles, scale)
}

fn draw(styles: &[BarStyle], scale: Scale) -> Html {
    let unit = match scale {
        Scale::Recent(_) => "period",
        Scale::Series(series) => series.as_str(),
    };
    let count_of =
        |wanted: &[BarStyle]| styles.iter().filter(|style| wanted.contains(style)).count();
    let mut label = match count_of(&[BarStyle::Partial, BarStyle::Down]) {
        0 => format!("no {unit}s with failures"),
        failed => format!("{} with failures", pluralize(failed, unit)),
    };
    if let off @ 1.. = count_of(&[BarStyle::Off]) {
        label += &format!(", {off} {}", Status::Off);
    }
    if let missing @ 1.. = count_of(&[BarStyle::NoData]) {
        label += &format!(", {missing} {NOT_MEASURED}");
    }
    let class = match scale {
        Scale::Recent(_) => html!(" class=\"wide-bars\""),
        Scale::Series(_) => Html::default(),
    };
    let paths = paths(styles, WIDTH / scale.size().1);
    html!("<svg{} role=\"img\" aria-label=\"{}\">{}</svg>", class, label, paths)
}

/// Makes the newest bars agree with the live state, which the stored history lags behind.
fn apply_current_state(styles: &mut [BarStyle], bar_ms: u64, current: &OverallStatus, now: Wall) {
    let Some(last) = styles.last_mut() else { return };
    let style = match current.state {
        State::Slow if current.is_lossy => {
            if *last == BarStyle::Up {
                *last = BarStyle::Partial;
            }
            BarStyle::Partial
        }
        State::Up | State::Slow => BarStyle::Up,
        State::Down if current.counted_as() != Status::Maintenance => {
            *last = BarStyle::Down;
            BarStyle::Down
        }
        State::Down => return,
        State::Stale | State::Unknown | State::Unreachable => {
            if *last == BarStyle::Up {
                *last = BarStyle::NoData;
            }
            return;
        }
    };
    let from = current.since.unwrap_or(now).max(now.before(HISTORY_LAG));
    let lagging = (now.0 / bar_ms).saturating_sub(from.0 / bar_ms) as usize + 1;
    for bar in styles.iter_mut().rev().take(lagging) {
        if matches!(bar, BarStyle::NoData | BarStyle::Empty) {
            *bar = style;
        }
    }
}

/// Draws a bar for each run of a heartbeat's job, and a grey one if `is_unobserved` now.
pub fn run_strip(runs: &[RunResult], is_unobserved: bool) -> Html {
    if runs.is_empty() {
        return Html::default();
    }
    let style =
        |run: &RunResult| if *run == RunResult::Succeeded { BarStyle::Up } else { BarStyle::Down };
    let mut styles: Vec<BarStyle> = runs.iter().map(style).collect();
    styles.extend(is_unobserved.then_some(BarStyle::NoData));
    // A deadline that passed without a check-in has a bar, but is not a run.
    let count_of = |result| runs.iter().filter(|run| **run == result).count();
    let mut label = pluralize(runs.len() - count_of(RunResult::Missed), "run");
    if let missed @ 1.. = count_of(RunResult::Missed) {
        label += &format!(", {missed} missed");
    }
    html!(
        "<svg class=\"run-bars\" role=\"img\" aria-label=\"{}, {} failed\">\
         <text x=\"{}\" y=\"14\">{}</text>{}</svg>",
        label,
        count_of(RunResult::Failed),
        WIDTH - RUN_PITCH * (styles.len() + 1),
        label,
        paths(&styles, RUN_PITCH)
    )
}

/// Draws bars `pitch` pixels apart that end at the right edge.
fn paths(styles: &[BarStyle], pitch: usize) -> Html {
    let bars = Vec::from_iter(styles.iter().map(Some));
    draw_bars(&bars, WIDTH.saturating_sub(pitch * styles.len()), pitch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::history::uptime::{DownSpan, Uptime};
    use crate::model::stats::charts::Probes;

    #[test]
    fn a_strip_is_small_and_shows_every_kind_of_bar() {
        let bar = |known_ms, down_ms, excluded_ms, lost| {
            let uptime = Uptime { known_ms, down_ms, excluded_ms, outages: Vec::new() };
            Bar { uptime, probes: Probes { probes: 100, lost }, is_poor: lost > 1 }
        };
        let draw = |bars: &[Bar]| {
            time_strip(
                bars,
                Scale::Series(Series::Days),
                Wall(0),
                None,
                Expectation::MustBeOn,
                Wall::LAST,
            )
            .into_string()
        };
        assert_eq!(
            draw(&vec![bar(100, 0, 0, 0); 90]),
            "<svg role=\"img\" aria-label=\"no days with failures\"><path class=\"bar-up\" d=\"M0 10h360\"/></svg>"
        );
        // Not known, though probes failed; lost ones without an outage; in maintenance; a short outage.
        let mixed = [
            bar(0, 0, 0, 100),
            bar(100, 0, 0, 2),
            bar(100, 0, 0, 0),
            bar(0, 0, 9, 9),
            bar(100, 10, 0, 10),
        ];
        assert_eq!(
            draw(&mixed),
            "<svg role=\"img\" aria-label=\"2 days with failures, 1 not measured\">\
             <path class=\"bar-down\" d=\"M356 10h4\"/><path class=\"bar-maintenance\" d=\"M352 10h4\"/>\
             <path class=\"bar-partial\" d=\"M344 10h4\"/><path class=\"bar-up\" d=\"M348 10h4\"/>\
             <path class=\"bar-unmeasured\" d=\"M340 10h4\"/></svg>"
        );
    }

    #[test]
    fn a_bar_is_amber_only_for_an_outage_or_notable_loss() {
        let outage = DownSpan { from: Wall(0), until: Some(Wall(1)), ms: 1 };
        for (probes, lost, down_ms, outages, expected) in [
            (8_640, 1, 0, vec![], BarStyle::Up),
            (8_640, 87, 0, vec![], BarStyle::Partial),
            (8_640, 1, 1, vec![outage], BarStyle::Partial),
            // Days that were estimated from their counts.
            (8_640, 1, 10_000, vec![], BarStyle::Up),
            (8_640, 6, 60_000, vec![], BarStyle::Partial),
        ] {
            let uptime = Uptime { known_ms: 86_400_000, down_ms, excluded_ms: 0, outages };
            let bar = Bar { uptime, probes: Probes { probes, lost }, is_poor: lost > 86 };
            assert_eq!(BarStyle::from_bar(&bar), expected, "{lost} of {probes}, {down_ms} ms");
        }
    }

    #[test]
    fn the_scale_grows_with_the_history() {
        for (minutes, bar_s) in [(0, 10), (5, 30), (600, 1_440), (2_699, 5_400), (2_700, 3_600)] {
            let scale = Scale::new(Duration::from_mins(minutes), Series::Hours);
            assert_eq!(scale.size().0, bar_s * 1_000, "{minutes}");
        }
    }
}

//! The period that the page of a target or a site shows, and the links that lead to other periods.

use std::time::Duration;

use super::api::parse_window;
use super::components::{format_window, list_or_message};
use super::page::Page;
use super::query::{ChartRange, Query};
use super::status_page::HOUR;
use super::{Result, View};
use crate::base::html::{Html, element, html};
use crate::base::units::{format_utc, millis};
use crate::manager::history::report::SINCE_DEFAULT;
use crate::manager::view::chart::Chart;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::buckets::Grid;
use crate::model::stats::charts::Series;
use crate::net::http::request::percent_encode;

/// The ID of the chart. Links to other periods lead there, because a phone would otherwise show the page's top.
const CHART: &str = "chart";
/// The number of parts of a chart on which a user can click. Each leads to a period of two parts.
const ZOOM_PARTS: u64 = 8;
/// A chart isn't narrowed to fewer of its finest buckets than this.
const BUCKETS_MIN: u64 = 20;
/// How long a list goes back unless the user has chosen a period.
pub const LISTED_DAYS: u32 = 30;

impl ChartRange {
    fn longer_than(length: Duration) -> ChartRange {
        ChartRange::ALL
            .into_iter()
            .find(|range| range.length() > length)
            .unwrap_or(ChartRange::Year)
    }

    fn length(self) -> Duration {
        match self {
            ChartRange::Hour => HOUR,
            ChartRange::Day => HOUR * 24,
            ChartRange::Week => HOUR * 24 * 7,
            ChartRange::Month => HOUR * 24 * 30,
            ChartRange::Year => HOUR * 24 * 365,
        }
    }
}

pub struct Period<'p> {
    view: &'p View,
    query: &'p Query,
    /// `None` if the period was given by its start or its end.
    range: Option<ChartRange>,
    span: Span,
    /// The buckets of the chart.
    pub grid: Grid,
    /// When the history of the target or site begins.
    history_start: Wall,
}

impl<'p> Period<'p> {
    /// Returns the period that `query` asks for. The default is the shortest range that shows the start of
    /// a current problem. Without one, it is the last day, or the last hour of a short history.
    ///
    /// # Errors
    ///
    /// Fails with status 400 if `since` or `until` is invalid.
    pub fn new(
        view: &'p View,
        query: &'p Query,
        history_start: Wall,
        problem_start: Option<Wall>,
    ) -> Result<Period<'p>> {
        let now = view.now;
        let default = match problem_start {
            Some(start) => ChartRange::longer_than(now.since(start)),
            None if now.since(history_start) < 4 * HOUR => ChartRange::Hour,
            None => ChartRange::Day,
        };
        let bounds = [query.since.as_deref(), query.until.as_deref()];
        let range = (bounds == [None; 2]).then(|| query.range.unwrap_or(default));
        let mut span = match range {
            Some(range) => Span { from: now.before(range.length()), until: now },
            None => parse_window(bounds, SINCE_DEFAULT, now, &view.zone)?,
        };

        let bucket_ms = Grid::bucket_ms_for(span, finest_bucket_ms(view, span));
        // The chart changes only when a bar in memory is complete, and not with every result.
        let complete_until = round_down(now, Series::for_bucket(bucket_ms).size().0);
        let mut drawn = Span { until: span.until.min(complete_until), ..span };
        if let Some(range) = range {
            span.from = complete_until.before(range.length());
            drawn.from = span.from.max(history_start).min(now);
        }
        let grid = Grid::covering(drawn, bucket_ms);
        Ok(Period { view, query, range, span, grid, history_start })
    }

    /// Returns the period for the list of outages or incidents. That follows the chart once the user
    /// has chosen a period.
    pub fn listed(&self) -> Span {
        if self.range.is_some() && self.query.range.is_none() {
            return Span { from: self.view.now.before(HOUR * 24 * LISTED_DAYS), ..self.span };
        }
        self.span
    }

    /// Says which time a list covers, as in `in 30 days`.
    pub fn describe_listed(&self) -> String {
        if self.range.is_none() {
            return "in this period".to_string();
        }
        let length = self.view.now.since(self.listed().from.max(self.history_start));
        format!("in {}", format_window(365, length))
    }

    /// Formats the first `max` entries of a list, unless the query asks for all, and the links to the
    /// other entries of the period and of the whole history.
    pub fn list(
        &self,
        entries: &mut dyn ExactSizeIterator<Item = Html>,
        max: usize,
        if_empty: &str,
        what: &str,
    ) -> Html {
        let shown = if self.query.lists_all { entries.len() } else { entries.len().min(max) };
        let mut links = Vec::new();
        let link = |period: String, text: String| {
            let href = with_agent(&format!("{period}&all=true"), self.query.agent.as_deref(), what);
            html!("<a href=\"{}\">{}</a>", href, text)
        };
        if shown < entries.len() {
            links.push(link(self.parameters(), format!("and {} more", entries.len() - shown)));
        }
        let listed = self.listed();
        if self.history_start < listed.from || listed.until < self.view.now {
            let since = format!("since={}", format_utc(round_down(self.history_start, 60_000)));
            links.push(link(since, format!("All {what}")));
        }
        let items = entries.take(shown).collect();
        let links =
            if links.is_empty() { None } else { Some(element("p", Html::join(links, " · "))) };
        list_or_message(items, if_empty) + links.unwrap_or_default()
    }

    /// Returns the address of the chart around an outage or incident.
    pub fn href_around(&self, span: Span) -> String {
        let length_ms = (span.length_ms() * 3).max(millis(HOUR));
        self.href_of(self.centred(span.middle(), length_ms))
    }

    /// Returns the address of this period's chart for one agent, or for all.
    pub fn href_for_agent(&self, agent: Option<&str>) -> String {
        with_agent(&self.parameters(), agent, CHART)
    }

    /// Adds a chart to the page, with its title and the links to other periods.
    pub fn add_chart(&self, page: &mut Page, chart: &Chart, note: Html) {
        let zoom_links = self.zoom_links();
        let hint = if zoom_links.is_empty() { "" } else { "Click the chart to zoom in" };
        let caption = html!(
            "<h2>Latency and packet loss</h2><nav aria-label=\"Range\">{}</nav><p>{}</p>",
            self.range_links(),
            Html::join([self.neighbour_links(), note, Html::text(hint)], " · ")
        );
        let Grid { from, bucket_ms, .. } = self.grid;
        let overlay = html!(
            "<div class=\"zoom\" data-from=\"{}\" data-step=\"{}\">{}</div>",
            from.0,
            bucket_ms,
            zoom_links
        );
        let content = chart.render(&self.view.zone, overlay);
        page.add_live_element(
            CHART,
            "card",
            "figure",
            &[("figcaption", caption), ("div", content)],
        );
    }

    /// Formats the links to the ranges, from the shortest up to the first that covers the whole history.
    fn range_links(&self) -> Html {
        let age = self.view.now.since(self.history_start);
        let mut links = Vec::new();
        for range in ChartRange::ALL {
            let is_current = self.range == Some(range);
            let current = if is_current { html!(" aria-current=\"page\"") } else { html!("") };
            let href = self.href(&format!("range={range}"));
            links.push(html!("<a href=\"{}\"{}>{}</a>", href, current, range));
            if range.length() >= age {
                break;
            }
        }
        let is_only_choice = links.len() == 1 && self.range == Some(ChartRange::Hour);
        if is_only_choice { Html::default() } else { links.into_iter().collect() }
    }

    /// Formats the period between the links to the previous and the next one, as far as there is history.
    fn neighbour_links(&self) -> Html {
        let Span { mut from, until } = self.span;
        let mut length = self.range.map_or(self.span.length(), ChartRange::length);
        if self.range.is_none() && until >= self.view.now {
            // The links of a period that ends now would otherwise change every second.
            from = self.grid.from;
            length = self.grid.span().length();
        }
        let mut parts = Vec::new();
        if from > self.history_start {
            let href = self.href_of(Span { from: from.before(length), until: from });
            parts.push(html!("<a href=\"{}\" rel=\"prev\">‹ Previous</a>", href));
        }
        if self.range.is_none() {
            parts.push(Html::text(self.describe(self.span)));
        }
        if until < self.view.now {
            let from = until.min(round_down(self.view.now.before(length), self.grid.bucket_ms));
            let href = self.href_of(Span { from, until: until.after(length) });
            parts.push(html!("<a href=\"{}\" rel=\"next\">Next ›</a>", href));
        }
        Html::join(parts, " · ")
    }

    /// Formats a link for each part of the chart, unless it is too short to be narrowed.
    fn zoom_links(&self) -> Html {
        let whole = self.grid.span();
        let part_ms = whole.length_ms() / ZOOM_PARTS;
        let length_ms = (2 * part_ms).max(BUCKETS_MIN * finest_bucket_ms(self.view, whole));
        if length_ms * 3 > whole.length_ms() * 2 {
            return Html::default();
        }
        let mut links = Html::default();
        for part in 0..ZOOM_PARTS {
            let span = self.centred(Wall(whole.from.0 + part * part_ms + part_ms / 2), length_ms);
            let label = self.describe(span);
            links +=
                html!("<a href=\"{}\" aria-label=\"Zoom to {}\"></a>", self.href_of(span), label);
        }
        links
    }

    /// Returns a period of about `length_ms` around `middle` that has round ends, within the history if it fits.
    fn centred(&self, middle: Wall, length_ms: u64) -> Span {
        let earliest_end = Wall(self.history_start.0 + length_ms);
        let until = Wall(middle.0 + length_ms / 2).max(earliest_end).min(self.view.now);
        let span = Span { from: Wall(until.0.saturating_sub(length_ms)), until };
        let unit_ms =
            Grid::bucket_ms_for(Span { from: Wall(0), until: Wall(length_ms * 4) }, 60_000);
        Grid::covering(span, unit_ms).span()
    }

    /// Describes a period as in `2026-12-01 22:00 to 23:30 CET`.
    fn describe(&self, span: Span) -> String {
        let [from, until] = [span.from, span.until].map(|at| self.view.zone.local(at));
        let end = match span.until < self.view.now {
            true if from.date() == until.date() => until.minute(),
            true => until.date_and_minute(),
            false => return format!("{} to now", from.date_and_minute()),
        };
        format!("{} {} to {end}", from.date(), from.bare_minute())
    }

    /// Returns the parameters with which the user has asked for this period.
    fn parameters(&self) -> String {
        let Query { range, since, until, .. } = self.query;
        let mut parameters = Vec::from_iter(range.map(|range| format!("range={range}")));
        for (name, value) in [("since", since), ("until", until)] {
            parameters.extend(value.as_ref().map(|it| format!("{name}={}", percent_encode(it))));
        }
        parameters.join("&")
    }

    /// Returns the address of the chart of `span`. One that reaches the present goes on growing.
    fn href_of(&self, span: Span) -> String {
        let [since, until] = [span.from, span.until].map(|at| format_utc(round_down(at, 1_000)));
        if span.until >= self.view.now {
            return self.href(&format!("since={since}"));
        }
        self.href(&format!("since={since}&until={until}"))
    }

    fn href(&self, parameters: &str) -> String {
        with_agent(parameters, self.query.agent.as_deref(), CHART)
    }
}

/// Returns the address of the element with this `id` on the page that has these parameters.
fn with_agent(parameters: &str, agent: Option<&str>, id: &str) -> String {
    let agent = agent.map_or_default(|agent| format!("&agent={}", percent_encode(agent)));
    format!("?{}#{id}", format!("{parameters}{agent}").trim_prefix("&"))
}

/// Returns the length of the shortest buckets that the audience can get for `span`.
fn finest_bucket_ms(view: &View, span: Span) -> u64 {
    let is_in_memory = span.from >= Series::HalfMinutes.begins(view.now);
    let series =
        if is_in_memory || view.may_replay() { Series::HalfMinutes } else { Series::Quarters };
    series.size().0
}

fn round_down(at: Wall, unit_ms: u64) -> Wall {
    Wall(at.0 / unit_ms * unit_ms)
}

//! The evidence in the provider's HTML report: the findings, the chart, and the grid of days by hours.

use super::{dash, figure, intro, length_or, percent_html, section, table};
use crate::base::html::{Html, element, html};
use crate::base::units::{format_latency, format_spaced_length, pluralize};
use crate::manager::history::report::Report;
use crate::manager::history::sites::Bands;
use crate::manager::view::chart::Chart;
use crate::manager::view::report::hours::{Hour, HourState, grid};
use crate::manager::view::report::line_findings::LineFindings;
use crate::model::maintenance::Span;
use crate::model::stats::buckets::Grid;

/// As many buckets as a printed page can show.
const BUCKETS_MAX: u64 = 336;
const BUCKET_MIN_MS: u64 = 10_000;

impl Report {
    pub(super) fn provider_html(&self) -> Html {
        let findings = LineFindings::new(self);
        let mut out = element("p class=\"lead\"", findings.summary());
        out += element("p", findings.describe_lan().join(" "));
        if findings.is_measured() {
            out += figures(&findings);
        }
        out += self.notes_html();
        if findings.is_measured() && !self.samples.is_empty() {
            out += section("Latency and packet loss", chart(&findings) + phases_table(&findings));
        }
        out + grid_html(&findings)
            + self.site_html(findings.site, &findings.site.incidents(self.until))
    }
}

fn figures(findings: &LineFindings<'_>) -> Html {
    let LineFindings { report, site, down, poor, .. } = findings;
    let usual = site.quality.and_then(|quality| quality.usual_us()).map(format_latency);
    let peak =
        report.highest_latency(site).map(|(us, _)| format!("at worst {}", format_latency(us)));
    let figures = [
        figure(
            "Uptime",
            percent_html(report.site_uptime(site).share(), None),
            "of the measured time",
        ),
        figure("Down", length_or(down.ms(), "Never"), &pluralize(down.count(), "outage")),
        figure("Poor", length_or(poor.ms(), "Never"), &pluralize(poor.count(), "period")),
        figure("Usual latency", usual.map_or_else(dash, Html::text), &peak.unwrap_or_default()),
    ];
    element("dl class=\"figures\"", Html::from_iter(figures))
}

fn chart(findings: &LineFindings<'_>) -> Html {
    let LineFindings { report, site, down, poor, inside, .. } = findings;
    let period = Span { from: site.since.unwrap_or(report.since), until: report.until };
    let bucket_ms = period.length_ms().div_ceil(BUCKETS_MAX).max(BUCKET_MIN_MS);
    let count = period.length_ms().div_ceil(bucket_ms).max(1) as usize;
    let grid = Grid { from: period.from, bucket_ms, count };
    let buckets: Vec<_> = grid.buckets().map(|span| report.samples.during([span])).collect();
    let bands = Bands {
        outages: down.time.iter().collect(),
        degraded: poor.time.iter().collect(),
        backup: site.backup.clone(),
        lan_faults: inside.iter().collect(),
    };
    element(
        "figure",
        Chart::of_line(grid, &buckets, bands).render(&report.request.zone, Html::default()),
    )
}

fn phases_table(findings: &LineFindings<'_>) -> Html {
    let mut rows = Html::default();
    for phase in findings.phases() {
        let [label, figures @ ..] = phase.cells(format_spaced_length);
        let cells: Html = figures.iter().map(|text| element("td", text)).collect();
        rows += html!("<tr><th scope=\"row\">{}</th>{}</tr>\n", label, cells);
    }
    let titles = ["When", "Length", "Internet latency", "Internet loss", "LAN latency", "LAN loss"];
    if rows.is_empty() { rows } else { table("phases", &titles, rows) }
}

fn grid_html(findings: &LineFindings<'_>) -> Html {
    let mut rows = Html::default();
    for day in grid(findings) {
        let cells =
            day.hours.iter().map(|hour| hour.as_ref().map_or_else(|| element("td", ""), hour_cell));
        rows +=
            html!("<tr><th scope=\"row\">{}</th>{}</tr>\n", day.label(), Html::from_iter(cells));
    }
    if rows.is_empty() {
        return rows;
    }
    let hours: Vec<String> = (0..24).map(|hour| format!("{hour:02}")).collect();
    let titles = Vec::from_iter(["Hour"].into_iter().chain(hours.iter().map(String::as_str)));
    let legend = HourState::ALL
        .map(|state| html!("<li><i class=\"{}\"></i>{}</li>", state.as_str(), state.meaning()));
    let content =
        intro("Each hour shows its latency in ms, or its packet loss if only that stood out.")
            + table("", &titles, rows)
            + element("ul class=\"colour-key\"", Html::from_iter(legend));
    element("div class=\"hours\"", section("Hour by hour", content))
}

fn hour_cell(hour: &Hour) -> Html {
    let text = match hour.quality.latency().map(|latency| (latency.p50_us + 500) / 1000) {
        _ if hour.state == HourState::Down => "×".to_string(),
        _ if hour.is_lossy() && !hour.is_slow() => {
            format!("{:.0}%", hour.quality.loss().fraction() * 100.0)
        }
        Some(ms @ 1000..) => format!("{:.1}s", ms as f64 / 1e3),
        Some(ms) => ms.to_string(),
        None => String::new(),
    };
    html!("<td class=\"{}\">{}</td>", hour.state.as_str(), text)
}

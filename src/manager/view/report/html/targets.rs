//! The table of targets in the HTML report: their figures, their verdicts and a strip of their days.
//! A report on one target also has its chart.

use std::collections::{BTreeMap, BTreeSet};

use super::strip::{Calendar, legend};
use super::{dash, intro, length_html, percent_html, section, sum_of, wide_section};
use crate::base::html::{Html, element, html};
use crate::base::units::{format_count, pluralize};
use crate::manager::history::report::goal::Verdict;
use crate::manager::history::report::headings::Section;
use crate::manager::history::report::part::{Row, counted_rows};
use crate::manager::history::report::{Report, ReportChart, ReportStats};
use crate::manager::view::chart::Chart;
use crate::manager::view::chart_axes::format_ms;
use crate::model::Goal;
use crate::model::maintenance::Span;

const TITLES: [&str; 10] = [
    "Uptime",
    "Goal",
    "Outages",
    "Down",
    "Allowed",
    "Excluded",
    "Unobserved",
    "Observed",
    "Latency",
    "Loss",
];

const VERDICTS_EXPLAINED: &str = "Each target must reach its goal; the average does not decide.";

/// The content of a row under each of the [`TITLES`].
type Cells = [Option<Html>; TITLES.len()];

impl Report {
    /// Formats the table of targets. If there are several groups or sites, each gets a row with its totals.
    /// A column is left out if no target has anything in it.
    pub(super) fn targets_html(&self) -> Html {
        if self.targets.is_empty() {
            let none = html!("<p class=\"none\">No target existed in this period.</p>");
            return section("Targets", none);
        }
        let mut sections: BTreeMap<Section<'_>, Vec<Row<'_>>> = BTreeMap::new();
        let mut columns = BTreeSet::new();
        for row in self.rows() {
            sections.entry(self.headings.section(row)).or_default().push(row);
            let cells = self.target_cells(row);
            columns.extend((0..TITLES.len()).filter(|column| cells[*column].is_some()));
        }

        let calendar = Calendar::new(self);
        let head: Html = columns.iter().map(|column| element("th", TITLES[*column])).collect();
        let mut content =
            html!("<thead><tr><th>Target</th>{}<th>{}</th></tr></thead>", head, calendar.axis());
        for (&part, rows) in &sections {
            let mut body = Html::default();
            if sections.len() > 1 {
                let (goal, verdict) = match part {
                    Section::Group(group) => self.assess_group(group).unzip(),
                    Section::Site(_) | Section::Others => (None, None),
                };
                let counted = counted_rows(rows);
                let members = match counted.len() {
                    0 => format!("{} that may be off", pluralize(rows.len(), "target")),
                    count if count < rows.len() => {
                        format!("{} that must be on", pluralize(count, "target"))
                    }
                    count => pluralize(count, "target"),
                };
                body += html!(
                    "<tr class=\"group\"><th scope=\"rowgroup\">{}</th>{}<td>{}</td></tr>\n",
                    self.headings.of_section(part),
                    select(self.cells(&sum_of(&counted), goal, verdict.flatten(), None), &columns),
                    members
                );
            }
            for &row in rows {
                let cells = select(self.target_cells(row), &columns);
                let strip = calendar.strip(row);
                body += html!("<tr>{}{}<td>{}</td></tr>\n", self.row_header(row), cells, strip);
            }
            content += element("tbody", body);
        }
        let has_goals = self.rows().any(|row| row.part.goal.is_some());
        let introduction = intro(if has_goals { VERDICTS_EXPLAINED } else { "" });
        wide_section(
            "Targets",
            introduction + legend(self) + element("table class=\"targets\"", content),
        )
    }

    pub(super) fn chart_html(&self) -> Html {
        let Some(ReportChart { grid, interval, agents }) = &self.chart else {
            return Html::default();
        };
        let outages = self
            .outages
            .iter()
            .map(|it| Span { from: it.from, until: it.until.unwrap_or(self.until) });
        let mut chart = Chart::of_target(*grid, outages.collect());
        for (title, buckets) in agents {
            chart.add_agent(title, None, buckets, *interval);
        }
        let drawing = chart.render(&self.request.zone, Html::default());
        section("Latency and packet loss", element("figure", drawing))
    }

    fn row_header(&self, row: Row<'_>) -> Html {
        let note = match row.target {
            target if target.removed => html!(" <i>(removed)</i>"),
            target if target.has_moved() => html!(" <i>(moved)</i>"),
            _ if row.part.is_shown_as_off => html!(" <i>(may be off)</i>"),
            _ if self.is_exempt(row) => html!(" <i>(not counted)</i>"),
            _ => Html::default(),
        };
        html!("<th scope=\"row\">{}{}</th>", self.title_of(row.target.name.as_str()), note)
    }

    fn target_cells(&self, row: Row<'_>) -> Cells {
        let (verdict, allowed_ms) = self.assess(row).map(|of| (of.verdict, of.allowed_ms)).unzip();
        let mut cells = self.cells(&row.part.stats, row.part.goal, verdict, allowed_ms);
        let counted = &row.part.stats.counted;
        let [.., latency, loss] = &mut cells;
        *latency = counted
            .latencies
            .quantile(0.5)
            .map(|us| html!("<span class=\"length\">{} ms</span>", format_ms(Some(us))));
        *loss = counted.loss.short_percent().map(Html::text);
        cells
    }

    fn cells(
        &self,
        stats: &ReportStats,
        goal: Option<Goal>,
        verdict: Option<Verdict>,
        allowed_ms: Option<u64>,
    ) -> Cells {
        let length = |ms: u64| (ms > 0).then(|| length_html(ms));
        let outages = stats.uptime.outages.len() as u64;
        let word = verdict.map_or("", Verdict::as_str);
        [
            Some(self.uptime_html(stats, goal)),
            goal.map(|goal| html!("{}% <b class=\"{}\">{}</b>", goal, word, word)),
            (outages > 0).then(|| Html::text(format_count(outages))),
            length(stats.time.down_ms),
            allowed_ms.map(length_html),
            length(stats.time.excluded_ms),
            length(stats.listed_unobserved_ms()),
            Some(percent_html(stats.observed(), None)),
            // The latencies of different targets don't add up to anything.
            None,
            None,
        ]
    }
}

/// Formats the `cells` that are in `columns`.
fn select(mut cells: Cells, columns: &BTreeSet<usize>) -> Html {
    columns.iter().map(|column| element("td", cells[*column].take().unwrap_or_else(dash))).collect()
}

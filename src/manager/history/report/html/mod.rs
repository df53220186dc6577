//! Formats a report as one self-contained HTML document that prints well on A4 and Letter.
//!
//! The document has a summary, a table with daily uptime bars for each target, and then lists of
//! details, such as outages. It contains no script and loads nothing.

mod details;
mod goals;
mod list;
mod sites;
mod strip;

use std::collections::{BTreeMap, BTreeSet};

use self::strip::{Calendar, legend};
use super::goal::uptime_digits;
use super::part::Row;
use super::wording::length_text;
use super::{Report, ReportStats, UnobservedRule};
use crate::base::html::{Html, ToHtml, element, html};
use crate::base::units::{format_count, pluralize};
use crate::model::stats::Ratio;
use crate::model::{Goal, Name};

/// The document's only style sheet.
pub(crate) const STYLE: &str = include_str!("report.css");
/// The footnote mark for a figure that was changed by a retroactive maintenance window.
const LATE_MARK: &str = "†";

impl Report {
    /// Formats the report as HTML. The `navigation` markup appears above the report on screen, and
    /// is hidden when the page is printed.
    pub(crate) fn html(&self, navigation: Html) -> String {
        let customer = self.request.customer.as_deref();
        let period = self.period_title();
        let mut main = self.summary_html();
        main += self.goals_html();
        main += self.targets_html();
        main += self.details_html();

        html!(
            include_str!("report.html"),
            style = Html::literal(STYLE),
            navigation = navigation,
            kind = if customer.is_some() {
                html!("<p class=\"kind\">Availability report</p>")
            } else {
                html!("")
            },
            heading = customer.unwrap_or("Availability report"),
            period = period,
            exact_period = self.describe_period(),
            sender =
                self.sender_lines().into_iter().map(|line| element("p", line)).collect::<Html>(),
            main = main,
            method = self.describe_method(),
            created = self.local(self.request.now).date_and_minute(),
            version = env!("CARGO_PKG_VERSION")
        )
        .into_string()
    }

    /// Describes the period in words: `November 2026`, or `1 Dec 2026 to 7 Dec 2026`.
    fn period_title(&self) -> String {
        if let Some(month) = self.request.month {
            return month.in_words();
        }
        let first = self.local(self.since).date();
        let last = self.local(self.until.offset_by(-1)).date();
        if first == last {
            return first.in_words();
        }
        format!("{} to {}", first.in_words(), last.in_words())
    }

    fn describe_method(&self) -> &'static str {
        match self.request.unobserved {
            UnobservedRule::Ignore => {
                "Uptime is the share of the observed time in which a target was up. Excluded \
                 maintenance and unobserved time count neither as up nor as down."
            }
            UnobservedRule::Down => {
                "Uptime is the share of the time in which a target was known to be up. Excluded \
                 maintenance does not count."
            }
        }
    }

    /// Formats the headline statistics, followed by any caveats. In the report of a group that has
    /// a goal, they leave out the targets that are exempt from it.
    fn summary_html(&self) -> Html {
        let has_one_goal = self.groups.len() == 1
            && !self.group_goals.is_empty()
            && self.rows().all(|row| row.part.group.is_some())
            && self.rows().any(|row| row.part.goal.is_some());
        let (rows, exempt): (Vec<Row<'_>>, Vec<Row<'_>>) =
            self.rows().partition(|row| !has_one_goal || row.part.goal.is_some());
        let total = sum_of(&rows);

        let target_count = count_targets(&rows);
        let targets = pluralize(target_count, "target");
        let with_outages = rows.iter().filter(|row| row.part.stats.time.down_ms > 0);
        let outages_note = match count_targets(with_outages) {
            0 => "on any target".to_string(),
            count => format!("on {} of {targets}", format_count(count as u64)),
        };
        let (uptime_note, sum_note) = match target_count {
            0 | 1 => (format!("of {targets}"), "in total".to_string()),
            _ => (format!("average of {targets}"), format!("sum of {targets}")),
        };
        let unobserved = Ratio(total.listed_unobserved_ms(), total.time.total_ms()).short_percent();

        let mut headline_stats = Vec::from_iter(self.goal_figure());
        headline_stats.extend([
            figure("Uptime", self.uptime_html(&total, None), &uptime_note),
            figure("Outages", format_count(total.uptime.outages.len() as u64), &outages_note),
            figure("Downtime", length_or(total.time.down_ms, "None"), &sum_note),
            figure("Unobserved", unobserved.map_or_else(dash, Html::text), "of the time"),
        ]);

        let finality = self.describe_finality();
        let class = if self.is_final() && !self.has_lost_results() { "final" } else { "open" };
        let mut notes = html!("<li class=\"{}\">{}</li>", class, finality);
        if self.targets.iter().any(|target| target.all.excluded_afterwards_ms > 0) {
            notes += html!(
                "<li class=\"late\">Figures marked {} leave out maintenance that was \
                 entered afterwards. It is listed below.</li>",
                LATE_MARK
            );
        }
        if !exempt.is_empty() {
            let names = self.list_targets(exempt.iter().map(|row| row.target.name.as_str()));
            notes +=
                html!("<li>Not counted towards the goal or the figures above: {}.</li>", names);
        }
        for caveat in self.caveats() {
            notes += element("li", caveat);
        }
        html!(
            "<dl class=\"figures\">{}</dl><ul class=\"notes\">{}</ul>",
            Html::from_iter(headline_stats),
            notes
        )
    }

    /// Formats the table of targets. If there are several groups, each gets a row with its totals.
    fn targets_html(&self) -> Html {
        if self.targets.is_empty() {
            return section(
                "Targets",
                html!("<p class=\"none\">No target existed in this period.</p>"),
            );
        }
        let by_group = self.rows_by_group();
        let calendar = Calendar::new(self);
        let mut bodies = Html::default();
        for (group, rows) in &by_group {
            bodies += html!("<tbody>");
            if by_group.len() > 1 {
                bodies += self.group_row(*group, rows);
            }
            for &row in rows {
                bodies += html!(
                    "<tr>{}{}<td>{}</td></tr>\n",
                    self.row_header(row),
                    self.figure_cells(&row.part.stats, row.part.goal),
                    calendar.strip(row)
                );
            }
            bodies += html!("</tbody>");
        }

        let head = html!(
            "<th>Target</th><th>Uptime</th><th>Outages</th><th>Down</th><th>Excluded</th>\
             <th>Unobserved</th><th>{}</th>",
            calendar.axis()
        );
        let table =
            html!("<table class=\"targets\"><thead><tr>{}</tr></thead>{}</table>", head, bodies);
        section("Targets", legend() + table)
    }

    /// Returns the rows of each group, sorted by group. Those without a group come last.
    fn rows_by_group(&self) -> Vec<(Option<&Name>, Vec<Row<'_>>)> {
        let mut by_group: BTreeMap<Option<&Name>, Vec<Row<'_>>> = BTreeMap::new();
        for row in self.rows() {
            by_group.entry(row.part.group.as_ref()).or_default().push(row);
        }
        let mut groups = Vec::from_iter(by_group);
        groups.sort_by_key(|(group, _)| group.is_none());
        groups
    }

    fn row_header(&self, row: Row<'_>) -> Html {
        let note = match row.target {
            target if target.removed => html!(" <i>(removed)</i>"),
            target if target.has_moved() => html!(" <i>(moved)</i>"),
            _ => Html::default(),
        };
        html!("<th scope=\"row\">{}{}</th>", self.title_of(row.target.name.as_str()), note)
    }

    fn group_row(&self, group: Option<&Name>, rows: &[Row<'_>]) -> Html {
        html!(
            "<tr class=\"group\"><th scope=\"rowgroup\">{}</th>{}<td>{}</td></tr>\n",
            group.map_or("No group", Name::as_str),
            self.figure_cells(&sum_of(rows), None),
            pluralize(rows.len(), "target")
        )
    }

    /// Formats the table cells for uptime, outage count, downtime, excluded and unobserved time.
    fn figure_cells(&self, stats: &ReportStats, goal: Option<Goal>) -> Html {
        let outages = match stats.uptime.outages.len() {
            0 => dash(),
            count => Html::text(format_count(count as u64)),
        };
        let cells = [
            self.uptime_html(stats, goal),
            outages,
            length_or(stats.time.down_ms, dash()),
            length_or(stats.time.excluded_ms, dash()),
            length_or(stats.listed_unobserved_ms(), dash()),
        ];
        cells.into_iter().map(|cell| element("td", cell)).collect()
    }

    fn uptime_html(&self, stats: &ReportStats, goal: Option<Goal>) -> Html {
        let mark = if stats.excluded_afterwards_ms > 0 { LATE_MARK } else { "" };
        html!("{}<sup>{}</sup>", percent_html(self.uptime_of(stats), goal), mark)
    }
}

/// Returns the content of a cell that has no value.
fn dash() -> Html {
    html!("<i>–</i>")
}

fn sum_of(rows: &[Row<'_>]) -> ReportStats {
    let mut total = ReportStats::default();
    for row in rows {
        total.merge(&row.part.stats);
    }
    total
}

fn count_targets<'a, 'r: 'a>(rows: impl IntoIterator<Item = &'a Row<'r>>) -> usize {
    rows.into_iter().map(|row| &row.target.name).collect::<BTreeSet<_>>().len()
}

/// Formats the sentence below a section's heading, or nothing if `text` is empty.
fn intro(text: &str) -> Html {
    if text.is_empty() { Html::default() } else { element("p class=\"intro\"", text) }
}

fn table(class: &str, titles: &[&str], rows: Html) -> Html {
    let head: Html = titles.iter().map(|title| element("th", title)).collect();
    html!(
        "<table class=\"{}\"><thead><tr>{}</tr></thead><tbody>\n{}</tbody></table>",
        class,
        head,
        rows
    )
}

fn section(title: &str, content: Html) -> Html {
    html!("<section><h2>{}</h2>{}</section>\n", title, content)
}

fn figure(label: &str, value: impl ToHtml, note: &str) -> Html {
    html!("<div><dt>{}</dt><dd><strong>{}</strong>{}</dd></div>", label, value, note)
}

/// Formats a ratio as a percentage that can be compared with `goal`. It is truncated rather than
/// rounded, so that 99.999% doesn't show as 100%.
fn percent_html(share: Ratio, goal: Option<Goal>) -> Html {
    match uptime_digits(share, goal) {
        None => dash(),
        Some(_) if share.0 == share.1 => html!("100%"),
        Some(digits) => html!("{}%", digits),
    }
}

/// Formats a duration in at most two units, such as `3 h 12 min`, in a way that doesn't wrap.
fn length_html(ms: u64) -> Html {
    if (1..1_000).contains(&ms) {
        return element("span class=\"length\"", "< 1 s");
    }
    let text = length_text(ms);
    let parts = text.split_inclusive(char::is_alphabetic).map(|part| {
        let (number, unit) = part.split_at(part.len() - 1);
        format!("{number} {}", if unit == "m" { "min" } else { unit })
    });
    element("span class=\"length\"", Html::join(parts.map(Html::text), " "))
}

/// Like [`length_html`], but returns `if_zero` for an empty duration.
fn length_or(ms: u64, if_zero: impl ToHtml) -> Html {
    if ms == 0 { html!("{}", if_zero) } else { length_html(ms) }
}

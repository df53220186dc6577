//! Formats a report as one self-contained HTML document that prints well on A4 and Letter.
//!
//! The document has a summary, a table with daily uptime bars for each target, and then lists of
//! details, such as outages. It contains no script and loads nothing.

mod lists;
mod sites;
mod strip;

use std::collections::BTreeMap;

use self::strip::{Calendar, legend};
use super::wording::length_text;
use super::{Report, ReportStats, TargetReport, UnobservedRule};
use crate::base::html::{Html, ToHtml, element, html};
use crate::base::units::{format_count, pluralize};
use crate::model::Name;
use crate::model::stats::{Ratio, percent};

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
        main += self.targets_html();
        main += self.lists_html();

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

    /// Formats the headline statistics for all targets combined, followed by any caveats.
    fn summary_html(&self) -> Html {
        let total = sum_of(&self.targets);
        let with_outages = self.targets.iter().filter(|target| target.all.time.down_ms > 0);
        let targets = pluralize(self.targets.len(), "target");
        let outages_note = match with_outages.count() {
            0 => "on any target".to_string(),
            count => format!("on {} of {targets}", format_count(count as u64)),
        };
        let sum_note = if self.targets.len() > 1 { "summed over all targets" } else { "in total" };
        let unobserved = Ratio(total.time.unobserved_ms, total.time.total_ms()).short_percent();

        let headline_stats = [
            figure("Uptime", self.uptime_html(&total), &format!("of {targets}")),
            figure("Outages", format_count(self.outages.len() as u64), &outages_note),
            figure("Downtime", length_or(total.time.down_ms, "None"), sum_note),
            figure("Unobserved", unobserved.map_or_else(dash, Html::text), "of the time"),
        ];

        let finality = self.describe_finality();
        let class = if self.is_final() { "final" } else { "open" };
        let mut notes = html!("<li class=\"{}\">{}</li>", class, finality);
        if total.excluded_afterwards_ms > 0 {
            notes += html!(
                "<li class=\"late\">Figures marked {} leave out maintenance that was \
                 entered afterwards. It is listed below.</li>",
                LATE_MARK
            );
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
        // Targets without a group come last.
        let mut by_group: BTreeMap<(bool, Option<&Name>), Vec<&TargetReport>> = BTreeMap::new();
        for target in &self.targets {
            by_group
                .entry((target.group.is_none(), target.group.as_ref()))
                .or_default()
                .push(target);
        }

        // Add an entry for every group, so that a group's totals are shown even if all of its
        // targets have since moved to other groups.
        for (group, _) in &self.groups {
            by_group.entry((false, Some(group))).or_default();
        }

        let calendar = Calendar::new(self);
        let mut bodies = Html::default();
        for ((_, group), targets) in &by_group {
            bodies += html!("<tbody>");
            if by_group.len() > 1 {
                bodies += self.group_row(*group, targets);
            }
            for target in targets {
                bodies += html!(
                    "<tr><th scope=\"row\">{}{}</th>{}<td>{}</td></tr>\n",
                    target.name,
                    if target.removed { html!(" <i>(removed)</i>") } else { html!("") },
                    self.figure_cells(&target.all),
                    calendar.strip(&target.ledger)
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

    fn group_row(&self, group: Option<&Name>, targets: &[&TargetReport]) -> Html {
        let total = match self.groups.iter().find(|(name, _)| Some(name) == group) {
            Some((_, total)) => total.clone(),
            None => sum_of(targets.iter().copied()),
        };
        html!(
            "<tr class=\"group\"><th scope=\"rowgroup\">{}</th>{}<td>{}</td></tr>\n",
            group.map_or("No group", Name::as_str),
            self.figure_cells(&total),
            pluralize(targets.len(), "target")
        )
    }

    /// Formats the table cells for uptime, outage count, downtime, excluded and unobserved time.
    fn figure_cells(&self, stats: &ReportStats) -> Html {
        let outages = match stats.uptime.outages.len() {
            0 => dash(),
            count => Html::text(format_count(count as u64)),
        };
        let cells = [
            self.uptime_html(stats),
            outages,
            length_or(stats.time.down_ms, dash()),
            length_or(stats.time.excluded_ms, dash()),
            length_or(stats.time.unobserved_ms, dash()),
        ];
        cells.into_iter().map(|cell| element("td", cell)).collect()
    }

    fn uptime_html(&self, stats: &ReportStats) -> Html {
        let mark = if stats.excluded_afterwards_ms > 0 { LATE_MARK } else { "" };
        html!("{}<sup>{}</sup>", percent_html(self.uptime_of(stats)), mark)
    }
}

/// Returns the content of a cell that has no value.
fn dash() -> Html {
    html!("<i>–</i>")
}

fn sum_of<'r>(targets: impl IntoIterator<Item = &'r TargetReport>) -> ReportStats {
    let mut total = ReportStats::default();
    for target in targets {
        total.merge(&target.all);
    }
    total
}

fn section(title: &str, content: Html) -> Html {
    html!("<section><h2>{}</h2>{}</section>\n", title, content)
}

fn figure(label: &str, value: impl ToHtml, note: &str) -> Html {
    html!("<div><dt>{}</dt><dd><strong>{}</strong>{}</dd></div>", label, value, note)
}

/// Formats a ratio as a percentage with two decimals. It is truncated rather than rounded, so that
/// 99.999% doesn't show as 100%.
fn percent_html(share: Ratio) -> Html {
    match share.hundredths() {
        None => dash(),
        Some(10_000) => html!("100%"),
        Some(hundredths) => html!("{}%", percent(hundredths)),
    }
}

/// Formats a duration in at most two units, such as `3 h 12 min`.
fn length_html(ms: u64) -> Html {
    if (1..1_000).contains(&ms) {
        return Html::text("< 1 s");
    }
    let text = length_text(ms);
    let parts = text.split_inclusive(char::is_alphabetic).map(|part| {
        let (number, unit) = part.split_at(part.len() - 1);
        format!("{number} {}", if unit == "m" { "min" } else { unit })
    });
    Html::join(parts.map(Html::text), " ")
}

/// Like [`length_html`], but returns `if_zero` for an empty duration.
fn length_or(ms: u64, if_zero: impl ToHtml) -> Html {
    if ms == 0 { html!("{}", if_zero) } else { length_html(ms) }
}

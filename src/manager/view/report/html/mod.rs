//! Formats a report as one self-contained HTML document that prints well on A4 and Letter.
//!
//! The document has a summary, a table with daily uptime bars for each target, and then lists of
//! details, such as outages. It contains no script and loads nothing.

mod list;
mod provider;
mod sites;
mod strip;
mod targets;

use std::collections::BTreeSet;

use super::line_findings::METHOD;
use crate::base::html::{Html, ToHtml, element, html};
use crate::base::units::{format_count, format_spaced_length, pluralize};
use crate::manager::history::report::goal::{Verdict, uptime_digits};
use crate::manager::history::report::part::{Row, sum_of};
use crate::manager::history::report::{Report, ReportStats, UnobservedRule};
use crate::model::Goal;
use crate::model::stats::Ratio;
use crate::model::wording::leading_site;

/// The document's style. A later file may override an earlier one. Those in `display` are also part
/// of the pages.
pub const STYLE: &str = concat!(
    include_str!("../../style/colours.css"),
    include_str!("../../style/bars.css"),
    include_str!("../../style/chart.css"),
    include_str!("style/document.css"),
    include_str!("style/tables.css"),
    include_str!("style/provider.css"),
    include_str!("style/print.css"),
);
/// The footnote mark for a figure that was changed by a retroactive maintenance window.
const LATE_MARK: &str = "†";

impl Report {
    /// Formats the report as HTML. The `navigation` markup appears above the report on screen, and
    /// is hidden when the page is printed.
    pub fn html(&self, navigation: Html) -> String {
        let (kind, name, main) = if self.is_for_provider() {
            ("Line report", Some(leading_site(&self.sites[0].title)), self.provider_html())
        } else {
            let main = self.summary_html()
                + self.targets_html()
                + self.chart_html()
                + self.lists_html()
                + self.sites_html();
            ("Availability report", self.request.customer.as_deref(), main)
        };

        html!(
            include_str!("report.html"),
            style = Html::literal(STYLE),
            navigation = navigation,
            kind = name.map_or_default(|_| element("p class=\"kind\"", kind)),
            heading = name.unwrap_or(kind),
            period = self.period_title(),
            exact_period = self.describe_period(),
            sender = self.sender.iter().map(|line| element("p", line)).collect::<Html>(),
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
            _ if self.is_for_provider() => METHOD,
            UnobservedRule::Ignore => {
                "Uptime is the share of the observed time in which a target was up. Excluded \
                 maintenance and time that was not measured count neither as up nor as down. \
                 Latency is the median."
            }
            UnobservedRule::Down => {
                "Uptime is the share of the time in which a target was known to be up. Excluded \
                 maintenance does not count. Latency is the median."
            }
        }
    }

    /// Formats the headline statistics, followed by any caveats.
    fn summary_html(&self) -> Html {
        let required = self.required_rows();
        let which = if required.is_some() { " that must be on" } else { "" };
        let rows = required.unwrap_or_else(|| self.rows().collect());
        let total = sum_of(&rows);

        let target_count = count_targets(&rows);
        let targets = pluralize(target_count, "target");
        let with_outages = rows.iter().filter(|row| row.part.stats.time.down_ms > 0);
        let outages_note = match count_targets(with_outages) {
            0 => format!("on any target{which}"),
            count => format!("on {} of {targets}", format_count(count as u64)),
        };
        let (uptime_note, sum_note) = match target_count {
            0 | 1 => (format!("of {targets}{which}"), "in total".to_string()),
            _ => (format!("average of {targets}{which}"), format!("sum of {targets}")),
        };
        let goal = rows.iter().find_map(|row| row.part.goal);

        let mut figures = Vec::from_iter(self.goal_figure());
        figures.extend([
            figure("Uptime", self.uptime_html(&total, goal), &uptime_note),
            figure("Outages", format_count(total.uptime.outages.len() as u64), &outages_note),
            figure("Downtime", length_or(total.time.down_ms, "None"), &sum_note),
        ]);
        figures.extend(self.site_figure());
        figures.push(figure("Observed", percent_html(total.observed(), None), "of the time"));
        element("dl class=\"figures\"", Html::from_iter(figures)) + self.notes_html()
    }

    /// Formats the headline verdict on all targets that have a goal, or returns `None` if none has.
    fn goal_figure(&self) -> Option<Html> {
        let verdicts: Vec<_> =
            self.rows().filter_map(|row| Some(self.assess(row)?.verdict)).collect();
        let verdict = Verdict::of_all(verdicts.iter().copied())?;
        let label = match self.groups[..] {
            [(ref group, _)] => self.group_goals.get(group).map(|goal| format!("Goal of {goal}%")),
            _ => None,
        };

        let count = format_count(verdicts.iter().filter(|one| **one == verdict).count() as u64);
        let share = format!("{count} of {}", pluralize(verdicts.len(), "target"));
        let (word, note) = match verdict {
            Verdict::Met => ("Met", format!("by {share}")),
            Verdict::Missed => ("Missed", format!("by {share}")),
            Verdict::Undecided => ("Undecided", format!("for {share}")),
        };
        let word = html!("<span class=\"{}\">{}</span>", verdict.as_str(), word);
        Some(figure(label.as_deref().unwrap_or("Goals"), word, &note))
    }

    /// Formats the figures of all targets, if the headline leaves out those that may be off.
    fn overall_note(&self) -> Option<Html> {
        self.required_rows()?;
        let total = sum_of(&Vec::from_iter(self.rows()));
        Some(html!(
            "<li>Including what may be off ({}): uptime {}, {}, {} downtime.</li>",
            self.list_optional(),
            self.uptime_html(&total, None),
            pluralize(total.uptime.outages.len(), "outage"),
            length_or(total.time.down_ms, "no")
        ))
    }

    /// Formats the caveats.
    fn notes_html(&self) -> Html {
        let class = if self.is_final() && !self.has_lost_results { "final" } else { "open" };
        let finality =
            self.describe_finality().map(|text| html!("<li class=\"{}\">{}</li>", class, text));
        let sites = self.describe_site_trouble().map(|text| element("li class=\"open\"", text));
        let mut notes = self.overall_note().unwrap_or_default()
            + sites.unwrap_or_default()
            + finality.unwrap_or_default();
        if self.targets.iter().any(|target| target.all.excluded_afterwards_ms > 0) {
            notes += html!(
                "<li class=\"late\">Figures marked {} leave out maintenance that was \
                 entered afterwards. It is listed below.</li>",
                LATE_MARK
            );
        }
        let counted = self.required_rows().unwrap_or_else(|| self.rows().collect());
        let exempt = counted.into_iter().filter(|row| self.is_exempt(*row));
        let names = self.list_targets(exempt.map(|row| row.target.name.as_str()));
        if !names.is_empty() {
            let text = format!("Counted in the figures above, but not towards the goal: {names}.");
            notes += element("li", text);
        }
        for caveat in self.describe_unmeasured().into_iter().chain(self.caveats()) {
            notes += element("li", caveat);
        }
        if notes.is_empty() { notes } else { element("ul class=\"notes\"", notes) }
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

fn count_targets<'a, 'r: 'a>(rows: impl IntoIterator<Item = &'a Row<'r>>) -> usize {
    rows.into_iter().map(|row| &row.target.name).collect::<BTreeSet<_>>().len()
}

/// Formats the sentence below a section's heading, or nothing if `text` is empty.
fn intro(text: &str) -> Html {
    if text.is_empty() { Html::default() } else { element("p class=\"intro\"", text) }
}

fn table(class: &str, titles: &[&str], rows: Html) -> Html {
    let head: Html = titles.iter().map(|title| element("th", title)).collect();
    let head = element("thead", element("tr", head));
    html!("<table class=\"{}\">{}<tbody>\n{}</tbody></table>", class, head, rows)
}

fn section(title: &str, content: Html) -> Html {
    html!("<section><h2>{}</h2>{}</section>\n", title, content)
}

/// Formats a section whose table scrolls sideways on a narrow screen, for which a keyboard needs the focus.
fn wide_section(title: &str, content: Html) -> Html {
    html!("<section tabindex=\"0\"><h2>{}</h2>{}</section>\n", title, content)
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

/// Formats a length of time, such as `3 h 12 min 5 s`, in a way that doesn't wrap.
fn length_html(ms: u64) -> Html {
    element("span class=\"length\"", format_spaced_length(ms))
}

/// Like [`length_html`], but returns `if_zero` for an empty duration.
fn length_or(ms: u64, if_zero: impl ToHtml) -> Html {
    if ms == 0 { html!("{}", if_zero) } else { length_html(ms) }
}

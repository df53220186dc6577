//! The lists at the end of the HTML report. Each is in chronological order.

use super::{LATE_MARK, length_html, length_or, section};
use crate::base::html::{Html, element, html};
use crate::manager::history::report::Report;
use crate::manager::history::report::wording::{describe_failure, span_ms};
use crate::model::Wall;

impl Report {
    /// Formats the lists of details at the end of the report. Empty lists are omitted, except for
    /// the list of outages.
    pub(super) fn lists_html(&self) -> Html {
        [
            self.outages_html(),
            self.partial_outages_html(),
            self.maintenance_html(),
            self.unobserved_html(),
            self.sites_html(),
        ]
        .into_iter()
        .collect()
    }

    /// Formats the section that lists the targets' outages, oldest first. If there are none, the
    /// section says so.
    fn outages_html(&self) -> Html {
        if self.outages.is_empty() {
            return section("Outages", html!("<p class=\"none\">No outage was observed.</p>"));
        }
        let mut rows = Vec::new();
        for outage in self.outages.iter().rev() {
            let mut notes = vec![Html::text(describe_failure(outage.cause.as_ref()))];
            if outage.until.is_none() {
                notes.push(Html::text(ONGOING));
            }
            let start = self.time_html(outage.from);
            rows.push([
                start,
                length_html(outage.ms),
                Html::text(&outage.target),
                Html::join(notes, "; "),
            ]);
        }
        let has_notes = rows.iter().any(|[.., notes]| !notes.is_empty());
        let last_title = if has_notes { "Cause" } else { "" };
        list("Outages", html!(""), ["Start", "Length", "Target", last_title], &rows)
    }

    fn partial_outages_html(&self) -> Html {
        let mut rows = Vec::new();
        for outage in &self.partial_outages {
            rows.push([
                self.time_html(outage.span.from),
                length_html(span_ms(outage.span)),
                html!("{} <i>from</i> {}", outage.target, outage.agent),
                Html::text(describe_failure(outage.cause.as_ref())),
            ]);
        }
        let intro = html!("Other places still reached the target, so this time counts as up.");
        let titles = ["Start", "Length", "Target", "Cause"];
        list("Failures seen from only some places", intro, titles, &rows)
    }

    /// Formats the section that lists the occurrences of maintenance windows, and highlights those
    /// that were added retroactively. Empty if there are none.
    fn maintenance_html(&self) -> Html {
        let mut rows = Vec::new();
        for entry in &self.maintenance {
            let mut notes = Vec::new();
            notes.extend(entry.comment.as_deref().map(Html::text));
            let effect = if entry.exclude { "excluded from the uptime" } else { "not excluded" };
            notes.push(html!("{}, with {} downtime", effect, length_or(entry.down_ms, "no")));
            let mut notes = Html::join(notes, "; ");
            if let Some(late) = self.describe_late_entry(entry) {
                let mark = if entry.exclude { LATE_MARK } else { "" };
                notes += html!("<br><b>{} {}</b>", mark, late);
            }
            let length = length_html(span_ms(entry.span));
            rows.push([
                self.time_html(entry.span.from),
                length,
                Html::text(self.list_maintained(entry)),
                notes,
            ]);
        }
        list("Maintenance", html!(""), ["Start", "Length", "Targets", "Notes"], &rows)
    }

    fn unobserved_html(&self) -> Html {
        let mut rows = Vec::new();
        for period in self.unobserved_periods() {
            rows.push([
                self.time_html(period.span.from),
                length_html(span_ms(period.span)),
                Html::text(self.list_targets(period.targets)),
                Html::text(period.cause.description()),
            ]);
        }
        let intro = html!("In these periods, it is not known whether the targets were up.");
        list("Unobserved time", intro, ["Start", "Length", "Targets", "Cause"], &rows)
    }

    /// Formats a time as `Tue 3 Nov 14:02:10 CET`. The year is added if the period spans several
    /// years.
    pub(super) fn time_html(&self, at: Wall) -> Html {
        let time = self.local(at);
        let date = time.date();
        let [first, last] = [self.since, self.until.offset_by(-1)].map(|at| self.local(at).date());
        let day = if first.year() == last.year() { date.day_and_month() } else { date.in_words() };
        html!("{} {} {} <i>{}</i>", date.weekday(), day, time.bare_second(), time.zone_label())
    }
}

const ONGOING: &str = "ongoing at the end of the period";

/// Formats a section with a table, or nothing if there are no rows.
fn list(title: &str, intro: Html, titles: [&str; 4], rows: &[[Html; 4]]) -> Html {
    if rows.is_empty() {
        return Html::default();
    }
    let mut content = Html::default();
    if !intro.is_empty() {
        content += element("p class=\"intro\"", intro);
    }
    let head: Html = titles.into_iter().map(|title| element("th", title)).collect();
    content += html!("<table class=\"list\"><thead><tr>{}</tr></thead><tbody>\n", head);
    for row in rows {
        let cells: Html = row.iter().map(|cell| element("td", cell)).collect();
        content += html!("<tr>{}</tr>\n", cells);
    }
    section(title, content + html!("</tbody></table>"))
}

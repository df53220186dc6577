//! The lists at the end of the HTML report. Each is in chronological order.

use super::{LATE_MARK, length_html, length_or, percent_html, section};
use crate::base::text::escape_html;
use crate::manager::history::report::Report;
use crate::manager::history::report::wording::{describe_failure, span_ms};
use crate::manager::history::sites::newest_outages;
use crate::model::Wall;

impl Report {
    /// Formats the lists of details at the end of the report. Empty lists are omitted, except for
    /// the list of outages.
    pub(super) fn lists_html(&self) -> String {
        [
            self.outages_html(),
            self.site_outages_html(),
            self.partial_outages_html(),
            self.maintenance_html(),
            self.unobserved_html(),
        ]
        .concat()
    }

    /// Formats the section that lists the targets' outages, oldest first. If there are none, the
    /// section says so.
    fn outages_html(&self) -> String {
        if self.outages.is_empty() {
            return section("Outages", "<p class=\"none\">No outage was observed.</p>");
        }
        let mut rows = Vec::new();
        for outage in self.outages.iter().rev() {
            let mut notes = vec![escape_html(&describe_failure(outage.cause.as_ref()))];
            if outage.until.is_none() {
                notes.push(ONGOING.to_string());
            }
            let start = self.time_html(outage.from);
            rows.push([start, length_html(outage.ms), outage.target.to_string(), join(notes)]);
        }
        let has_notes = rows.iter().any(|[.., notes]| !notes.is_empty());
        let last_title = if has_notes { "Cause" } else { "" };
        list("Outages", "", ["Start", "Length", "Target", last_title], &rows)
    }

    /// Formats the section that lists the outages of sites (agent locations), oldest first, with
    /// the uptime of each affected site. Empty if there are no such outages.
    fn site_outages_html(&self) -> String {
        let mut rows = Vec::new();
        for (site, outage) in newest_outages(&self.sites).into_iter().rev() {
            let mut notes = vec![escape_html(&outage.describe())];
            if site.end_of(outage).is_none() {
                notes.push(ONGOING.to_string());
            }
            let length = length_html(span_ms(outage.span()));
            rows.push([self.time_html(outage.from), length, site.name.to_string(), join(notes)]);
        }

        let affected = self.sites.iter().filter(|site| !site.outages.is_empty());
        let uptimes: Vec<String> = affected
            .map(|site| format!("{} {}", site.name, percent_html(site.uptime.share())))
            .collect();
        let intro = format!("Uptime of the affected sites: {}.", uptimes.join(", "));
        list("Site outages", &intro, ["Start", "Length", "Site", "Cause"], &rows)
    }

    fn partial_outages_html(&self) -> String {
        let mut rows = Vec::new();
        for outage in &self.partial_outages {
            rows.push([
                self.time_html(outage.span.from),
                length_html(span_ms(outage.span)),
                format!("{} <i>from</i> {}", outage.target, outage.agent),
                escape_html(&describe_failure(outage.cause.as_ref())),
            ]);
        }
        let intro = "Other places still reached the target, so this time counts as up.";
        let titles = ["Start", "Length", "Target", "Cause"];
        list("Failures seen from only some places", intro, titles, &rows)
    }

    /// Formats the section that lists the occurrences of maintenance windows, and highlights those
    /// that were added retroactively. Empty if there are none.
    fn maintenance_html(&self) -> String {
        let mut rows = Vec::new();
        for entry in &self.maintenance {
            let mut notes = Vec::new();
            notes.extend(entry.comment.as_deref().map(escape_html));
            let effect = if entry.exclude { "excluded from the uptime" } else { "not excluded" };
            notes.push(format!("{effect}, with {} downtime", length_or(entry.down_ms, "no")));
            let mut notes = join(notes);
            if let Some(late) = self.describe_late_entry(entry) {
                let mark = if entry.exclude { LATE_MARK } else { "" };
                notes += &format!("<br><b>{mark} {late}</b>");
            }
            let length = length_html(span_ms(entry.span));
            rows.push([
                self.time_html(entry.span.from),
                length,
                self.list_maintained(entry),
                notes,
            ]);
        }
        list("Maintenance", "", ["Start", "Length", "Targets", "Notes"], &rows)
    }

    fn unobserved_html(&self) -> String {
        let mut rows = Vec::new();
        for period in self.unobserved_periods() {
            rows.push([
                self.time_html(period.span.from),
                length_html(span_ms(period.span)),
                self.list_targets(period.targets),
                period.cause.description().to_string(),
            ]);
        }
        let intro = "In these periods, it is not known whether the targets were up.";
        list("Unobserved time", intro, ["Start", "Length", "Targets", "Cause"], &rows)
    }

    /// Formats a time as `Tue 3 Nov 14:02:10 CET`. The year is added if the period spans several
    /// years.
    fn time_html(&self, at: Wall) -> String {
        let time = self.local(at);
        let date = time.date();
        let [first, last] = [self.since, self.until.offset_by(-1)].map(|at| self.local(at).date());
        let day = if first.year() == last.year() { date.day_and_month() } else { date.in_words() };
        format!("{} {day} {} <i>{}</i>", date.weekday(), time.bare_second(), time.zone_label())
    }
}

const ONGOING: &str = "ongoing at the end of the period";

fn join(mut notes: Vec<String>) -> String {
    notes.retain(|note| !note.is_empty());
    notes.join("; ")
}

/// Formats a section with a table, or nothing if there are no rows. All arguments are HTML, and are
/// not escaped.
fn list(title: &str, intro: &str, titles: [&str; 4], rows: &[[String; 4]]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let mut html = String::new();
    if !intro.is_empty() {
        html += &format!("<p class=\"intro\">{intro}</p>");
    }
    let head = titles.map(|title| format!("<th>{title}</th>")).concat();
    html += &format!("<table class=\"list\"><thead><tr>{head}</tr></thead><tbody>\n");
    for row in rows {
        let cells = row.each_ref().map(|cell| format!("<td>{cell}</td>")).concat();
        html += &format!("<tr>{cells}</tr>\n");
    }
    section(title, &(html + "</tbody></table>"))
}

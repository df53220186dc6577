//! The lists of outages, maintenance and unobserved time in the HTML report.

use super::list::{Columns, Entry};
use super::{LATE_MARK, intro, length_or, section};
use crate::base::html::{Html, html};
use crate::manager::history::report::Report;
use crate::manager::history::report::customer::Audience;
use crate::manager::history::report::ledger::{LISTED_MIN_MS, UnobservedCause};
use crate::manager::history::report::wording::{describe_failure, span_ms};
use crate::model::Name;

impl Report {
    /// Formats the lists of details at the end of the report. Empty lists are omitted, except for
    /// the list of outages.
    pub(super) fn details_html(&self) -> Html {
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

    fn outages_html(&self) -> Html {
        if self.outages.is_empty() {
            return section("Outages", html!("<p class=\"none\">No outage was observed.</p>"));
        }
        let mut entries = Vec::new();
        for part in self.outage_parts().into_iter().flatten() {
            let mut cause = describe_failure(part.outage.cause.as_ref());
            if cause.is_empty() {
                cause = "not recorded".to_string();
            }
            entries.push(Entry {
                from: part.from,
                until: part.until,
                ms: part.ms,
                names: vec![part.row.target.name.as_str()],
                targets: Html::text(self.row_title(part.row)),
                details: Html::text(&cause),
                kind: cause,
            });
        }

        let mut content = Html::default();
        let has_uncounted_time = entries.iter().any(|entry| {
            entry.from.0 + entry.ms + LISTED_MIN_MS <= entry.until.unwrap_or(self.until).0
        });
        if has_uncounted_time {
            content +=
                intro("An outage's length leaves out excluded maintenance and unobserved time.");
        }
        let columns = Columns { noun: "outage", targets: Some("Target"), details: "Cause" };
        section("Outages", content + self.list_html(&columns, entries))
    }

    fn partial_outages_html(&self) -> Html {
        let mut entries = Vec::new();
        for outage in &self.partial_outages {
            let cause = describe_failure(outage.cause.as_ref());
            let name = outage.target.as_str();
            entries.push(Entry {
                from: outage.span.from,
                until: Some(outage.span.until),
                ms: span_ms(outage.span),
                names: vec![name],
                targets: html!("{} <i>from</i> {}", self.title_of(name), outage.agent),
                kind: format!("from {}: {cause}", outage.agent),
                details: Html::text(cause),
            });
        }
        self.list_section(
            "Failures seen from only some places",
            "Other places still reached the target, so this time counts as up.",
            &Columns { noun: "failure", targets: Some("Target"), details: "Cause" },
            entries,
        )
    }

    /// Lists the occurrences of maintenance windows, and highlights those that were added
    /// retroactively.
    fn maintenance_html(&self) -> Html {
        let mut entries = Vec::new();
        for entry in &self.maintenance {
            let mut notes: Vec<&str> = Vec::new();
            notes.extend(entry.title.as_deref());
            notes.extend(entry.comment.as_deref());
            notes.push(if entry.exclude { "excluded from the uptime" } else { "not excluded" });
            let mut kind = notes.join("; ");
            let mut details = html!("{}, with {} downtime", kind, length_or(entry.down_ms, "no"));
            if let Some(late) = self.describe_late_entry(entry) {
                let mark = if entry.exclude { LATE_MARK } else { "" };
                details += html!("<br><b>{} {}</b>", mark, late);
                kind += &format!(", {mark} {late}");
            }
            entries.push(Entry {
                from: entry.span.from,
                until: Some(entry.span.until),
                ms: span_ms(entry.span),
                names: entry.targets.iter().map(Name::as_str).collect(),
                targets: Html::text(self.list_maintained(entry)),
                kind,
                details,
            });
        }
        let columns = Columns { noun: "period", targets: Some("Targets"), details: "Notes" };
        self.list_section("Maintenance", "", &columns, entries)
    }

    fn unobserved_html(&self) -> Html {
        let mut entries = Vec::new();
        for period in self.unobserved_periods() {
            let cause = match self.audience {
                Audience::Operator => period.cause.description(),
                Audience::Customer { .. } => plain_unobserved_cause(period.cause),
            };
            entries.push(Entry {
                from: period.span.from,
                until: Some(period.span.until),
                ms: span_ms(period.span),
                names: period.targets.iter().copied().collect(),
                targets: Html::text(self.list_targets(period.targets)),
                kind: cause.to_string(),
                details: Html::text(cause),
            });
        }
        self.list_section(
            "Unobserved time",
            "In these periods, it is not known whether the targets were up.",
            &Columns { noun: "gap", targets: Some("Targets"), details: "Cause" },
            entries,
        )
    }

    /// Formats a section with a list, or nothing if there are no `entries`.
    fn list_section(
        &self,
        title: &str,
        introduction: &str,
        columns: &Columns,
        entries: Vec<Entry<'_>>,
    ) -> Html {
        if entries.is_empty() {
            return Html::default();
        }
        section(title, intro(introduction) + self.list_html(columns, entries))
    }
}

/// Explains a gap to a reader who doesn't know what an agent is.
fn plain_unobserved_cause(cause: UnobservedCause) -> &'static str {
    match cause {
        UnobservedCause::Line => "the site's line or network was down",
        UnobservedCause::Host => "the monitoring device was off",
        UnobservedCause::Agent => "monitoring was not running",
        UnobservedCause::Dependency => "something that it depends on was down",
        UnobservedCause::Uncheckable => "could not be checked",
        UnobservedCause::Paused => "monitoring was paused",
        other => other.description(),
    }
}

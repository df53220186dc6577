//! A chronological list in the HTML report. A long list is summarised by day, so that a bad month
//! doesn't print as dozens of pages.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{length_html, table};
use crate::base::html::{Html, element, html};
use crate::base::units::{format_count, pluralize};
use crate::manager::history::report::Report;
use crate::model::Wall;

/// Maximum number of entries that are listed one by one. That is about a printed page.
pub(super) const ENTRIES_MAX: usize = 40;
/// Maximum number of kinds of entry that the summary of a day names.
const KINDS_PER_DAY_MAX: usize = 3;

/// What a list is about.
pub(super) struct Columns {
    /// What one entry is, such as `outage`.
    pub noun: &'static str,
    /// The title of the column of targets, or `None` if the entries have no targets.
    pub targets: Option<&'static str>,
    pub details: &'static str,
}

pub(super) struct Entry<'r> {
    pub from: Wall,
    /// `None` if it was ongoing at the end of the period.
    pub until: Option<Wall>,
    pub ms: u64,
    /// The names of the targets concerned.
    pub names: Vec<&'r str>,
    /// How the entry's own row shows them.
    pub targets: Html,
    /// What happened. A summary counts the entries that have the same text.
    pub kind: String,
    /// What happened, for the entry's own row.
    pub details: Html,
}

impl Report {
    /// Formats a table of `entries`, oldest first.
    pub(super) fn list_html(&self, columns: &Columns, mut entries: Vec<Entry<'_>>) -> Html {
        entries.sort_by_key(|entry| entry.from);
        let is_long = entries.len() > ENTRIES_MAX;
        let is_same_day = |a: &Entry<'_>, b: &Entry<'_>| {
            is_long && self.local(a.from).date() == self.local(b.from).date()
        };

        let mut rows = Html::default();
        let mut is_summarised = false;
        for day in entries.chunk_by(is_same_day) {
            rows += match day {
                [entry] => self.entry_row(columns, entry),
                _ => self.day_row(columns, day),
            };
            is_summarised |= day.len() > 1;
        }

        let mut titles = vec!["Start", "End", "Length"];
        titles.extend(columns.targets);
        titles.push(columns.details);
        let list = table("list", &titles, rows);
        if !is_summarised {
            return list;
        }
        html!(
            "<p class=\"intro\">There were {}, so those that began on the same day share a row.</p>{}",
            pluralize(entries.len(), columns.noun),
            list
        )
    }

    fn entry_row(&self, columns: &Columns, entry: &Entry<'_>) -> Html {
        let start = self.local(entry.from);
        let mut end = html!("ongoing");
        if let Some(until) = entry.until.map(|until| self.local(until)) {
            // Repeat the date and the zone only if they differ from those of the start.
            let day = (until.date() != start.date()).then(|| until.date().day_and_month());
            let has_other_zone = until.offset_s() != start.offset_s();
            let zone = has_other_zone.then(|| element("i", until.zone_label()));
            let parts = [day.map(Html::text), Some(Html::text(until.bare_second())), zone];
            end = Html::join(parts.into_iter().flatten(), " ");
        }
        let times = html!("<td>{}</td><td>{}</td>", self.time_html(entry.from), end);
        row(columns, times, entry.ms, &entry.targets, &entry.details)
    }

    fn day_row(&self, columns: &Columns, day: &[Entry<'_>]) -> Html {
        let count = pluralize(day.len(), columns.noun);
        let times = html!("<td colspan=\"2\">{}: {}</td>", self.day_html(day[0].from), count);
        let names: BTreeSet<&str> = day.iter().flat_map(|entry| &entry.names).copied().collect();

        let mut details = if day.iter().all(|entry| entry.kind == day[0].kind) {
            Html::text(&day[0].kind)
        } else {
            tally(day, KINDS_PER_DAY_MAX)
        };
        if let Some(longest) = day.iter().max_by_key(|entry| (entry.ms, Reverse(entry.from))) {
            let began = self.local(longest.from).bare_minute();
            details += html!("<br><i>longest {}, at {}</i>", length_html(longest.ms), began);
        }
        if day.iter().any(|entry| entry.until.is_none()) {
            details += html!("<br><i>ongoing at the end of the period</i>");
        }
        let total_ms = day.iter().map(|entry| entry.ms).sum();
        row(columns, times, total_ms, &Html::text(self.list_targets(names)), &details)
    }

    /// Formats a time as `Tue 3 Nov 14:02:10 CET`.
    pub(super) fn time_html(&self, at: Wall) -> Html {
        let time = self.local(at);
        html!("{} {} <i>{}</i>", self.day_html(at), time.bare_second(), time.zone_label())
    }

    /// Formats a date as `Tue 3 Nov`. The year is added if the period spans several years.
    fn day_html(&self, at: Wall) -> Html {
        let date = self.local(at).date();
        let [first, last] = [self.since, self.until.offset_by(-1)].map(|at| self.local(at).date());
        let day = if first.year() == last.year() { date.day_and_month() } else { date.in_words() };
        html!("{} {}", date.weekday(), day)
    }
}

fn row(columns: &Columns, times: Html, ms: u64, targets: &Html, details: &Html) -> Html {
    let targets = columns.targets.map(|_| html!("<td>{}</td>", targets)).unwrap_or_default();
    html!(
        "<tr>{}<td class=\"lasted\">{}</td>{}<td>{}</td></tr>\n",
        times,
        length_html(ms),
        targets,
        details
    )
}

/// Gives the number and the total length of up to `max` kinds of entry, the longest first. Each
/// has a line such as `line down (3 times, 4 min)`.
pub(super) fn tally(entries: &[Entry<'_>], max: usize) -> Html {
    let mut totals: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for entry in entries {
        let (count, ms) = totals.entry(&entry.kind).or_default();
        *count += 1;
        *ms += entry.ms;
    }
    let mut totals = Vec::from_iter(totals);
    totals.sort_by_key(|(_, (_, ms))| Reverse(*ms));

    let mut parts = Vec::new();
    for &(kind, (count, ms)) in totals.iter().take(max) {
        let times = match count {
            1 => "once".to_string(),
            _ => format!("{} times", format_count(count)),
        };
        parts.push(html!(
            "{} <span class=\"length\">({}, {})</span>",
            kind,
            times,
            length_html(ms)
        ));
    }
    if totals.len() > max {
        parts.push(html!("and {} more", totals.len() - max));
    }
    Html::join(parts, "<br>")
}

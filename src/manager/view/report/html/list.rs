//! The chronological lists in the HTML report. A long list is summarised by day, so that a bad month
//! doesn't print as dozens of pages.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{intro, length_html, section, table};
use crate::base::html::{Html, element, html};
use crate::base::sort::CompactSort;
use crate::base::units::{format_spaced_length, pluralize};
use crate::manager::history::report::Report;
use crate::manager::history::report::ledger::LISTED_MIN_MS;
use crate::manager::history::site_totals::format_times;
use crate::manager::view::report::lists::Entry;
use crate::model::Wall;

/// Maximum number of entries that are listed one by one. That is about a printed page.
pub(super) const ENTRIES_MAX: usize = 40;
/// Maximum number of kinds of entry that the summary of a day names.
const KINDS_PER_DAY_MAX: usize = 3;

/// The totals of the entries that began on one day.
pub(super) struct DaySummary {
    pub ms: u64,
    /// A line for each kind of entry, the most important first.
    pub kinds: Vec<String>,
}

impl Report {
    /// Formats the lists about targets. Empty lists are omitted, except for that of outages.
    pub(super) fn lists_html(&self) -> Html {
        let outages = self.outage_entries();
        let mut out = Html::default();
        if outages.is_empty() {
            out += section("Outages", html!("<p class=\"none\">{}</p>", self.describe_no_outage()));
        }
        let has_uncounted_time = outages.iter().any(|entry| {
            entry.from.0 + entry.ms + LISTED_MIN_MS <= entry.until.unwrap_or(self.until).0
        });
        let uncounted =
            "An outage's length leaves out excluded maintenance and time that was not measured.";
        for (title, introduction, noun, entries) in [
            ("Outages", if has_uncounted_time { uncounted } else { "" }, "outage", outages),
            (
                "Failures seen from only some places",
                "Other places still reached the target, so this time counts as up.",
                "failure",
                self.partial_outage_entries(),
            ),
            ("Maintenance", "", "period", self.maintenance_entries(format_spaced_length)),
            (
                "Time not measured",
                "In these periods, it is not known whether the targets were up.",
                "gap",
                self.gap_entries(),
            ),
        ] {
            if !entries.is_empty() {
                out += section(title, intro(introduction) + self.list_html(noun, entries, &sum_up));
            }
        }
        out
    }

    /// Formats a table of `entries`, oldest first. `noun` says what one is, such as `outage`. In a long
    /// list, `sum_up` is given each day that has several.
    pub(super) fn list_html(
        &self,
        noun: &str,
        mut entries: Vec<Entry<'_>>,
        sum_up: &dyn Fn(&[Entry<'_>]) -> DaySummary,
    ) -> Html {
        entries.compact_sort_by_key(|entry| entry.from);
        // A provider needs the exact time of each incident.
        let is_long = entries.len() > ENTRIES_MAX && !self.is_for_provider();
        let is_same_day = |a: &Entry<'_>, b: &Entry<'_>| {
            is_long && self.local(a.from).date() == self.local(b.from).date()
        };

        let mut rows = Html::default();
        let mut is_summarised = false;
        for day in entries.chunk_by(is_same_day) {
            rows += match day {
                [entry] => self.entry_row(entry),
                _ => self.day_row(noun, day, sum_up(day)),
            };
            is_summarised |= day.len() > 1;
        }

        let mut titles = vec!["Start", "End", "Length"];
        titles.extend(entries.iter().any(|entry| !entry.names.is_empty()).then_some("Target"));
        titles.push("What happened");
        let list = table("list", &titles, rows);
        if !is_summarised {
            return list;
        }
        let count = pluralize(entries.len(), noun);
        let text = format!("There were {count}, so those that began on the same day share a row.");
        intro(&text) + list
    }

    fn entry_row(&self, entry: &Entry<'_>) -> Html {
        let start = self.local(entry.from);
        let mut end = Html::text(entry.until.err().unwrap_or_default());
        if let Ok(until) = entry.until.map(|until| self.local(until)) {
            // Repeat the date and the zone only if they differ from those of the start.
            let day = (until.date() != start.date()).then(|| until.date().day_and_month());
            let has_other_zone = until.offset_s() != start.offset_s();
            let zone = has_other_zone.then(|| element("i", until.zone_label()));
            let parts = [day.map(Html::text), Some(Html::text(until.bare_second())), zone];
            end = Html::join(parts.into_iter().flatten(), " ");
        }
        let times = html!("<td>{}</td><td>{}</td>", self.time_html(entry.from), end);
        row(times, entry.ms, &entry.targets, html!("{}{}", entry.kind, entry.details))
    }

    fn day_row(&self, noun: &str, day: &[Entry<'_>], summary: DaySummary) -> Html {
        let count = pluralize(day.len(), noun);
        let times = html!("<td colspan=\"2\">{}: {}</td>", self.day_html(day[0].from), count);
        let names: BTreeSet<&str> = day.iter().flat_map(|entry| &entry.names).copied().collect();

        let mut kinds = summary.kinds;
        if let more @ 1.. = kinds.len().saturating_sub(KINDS_PER_DAY_MAX) {
            kinds.truncate(KINDS_PER_DAY_MAX);
            kinds.push(format!("and {more} more"));
        }
        let mut details = Html::join(kinds.into_iter().map(Html::text), "<br>");
        if let Some(longest) = day.iter().max_by_key(|entry| (entry.ms, Reverse(entry.from))) {
            let began = self.local(longest.from).bare_minute();
            details += html!("<br><i>longest {}, at {}</i>", length_html(longest.ms), began);
        }
        if let Some(no_end) = day.iter().rev().find_map(|entry| entry.until.err()) {
            details += html!("<br><i>the last one: {}</i>", no_end);
        }
        row(times, summary.ms, &self.list_targets(names), details)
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

fn row(times: Html, ms: u64, targets: &str, details: Html) -> Html {
    let targets = if targets.is_empty() { Html::default() } else { element("td", targets) };
    let length = element("td class=\"lasted\"", length_html(ms));
    html!("<tr>{}{}{}<td>{}</td></tr>\n", times, length, targets, details)
}

/// Sums up `entries` about targets. If they are of several kinds, each has a line such as
/// `refused (3 times, 4 min)`, the longest first.
fn sum_up(entries: &[Entry<'_>]) -> DaySummary {
    let mut totals: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for entry in entries {
        let (count, ms) = totals.entry(&entry.kind).or_default();
        *count += 1;
        *ms += entry.ms;
    }
    let mut totals = Vec::from_iter(totals);
    totals.compact_sort_by_key(|(_, (_, ms))| Reverse(*ms));

    let mut kinds = Vec::new();
    for &(kind, (count, ms)) in &totals {
        kinds.push(if totals.len() == 1 {
            kind.to_string()
        } else {
            format!("{kind} ({}, {})", format_times(count), format_spaced_length(ms))
        });
    }
    DaySummary { ms: entries.iter().map(|entry| entry.ms).sum(), kinds }
}

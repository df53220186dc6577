//! The sentences and lists that are shared by the text and HTML reports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::account::MaintenanceEntry;
use super::customer::Audience;
use super::ledger::{LISTED_MIN_MS, UnobservedCause};
use super::part::Row;
use super::{Report, ReportStats, TargetReport, UnobservedRule};
use crate::base::text::format_list;
use crate::base::time_zone::LocalTime;
use crate::base::units::{format_count, format_duration, pluralize};
use crate::manager::display::line::describe_quality;
use crate::manager::display::locations::strip_connect_prefix;
use crate::manager::history::sites::SiteReport;
use crate::model::maintenance::Span;
use crate::model::stats::{Ratio, Spans};
use crate::model::{Failure, Name, Wall};

/// Maximum number of targets listed by name in one table row.
const TARGETS_LISTED_MAX: usize = 6;
/// Maximum number of different periods that the note on partial coverage lists.
const COVERAGES_LISTED_MAX: usize = 10;

/// A period in which targets of one group were unobserved for the same reason.
pub(super) struct UnobservedPeriod<'r> {
    /// The period in which at least one of the targets was unobserved.
    pub span: Span,
    pub cause: UnobservedCause,
    pub targets: BTreeSet<&'r str>,
}

impl Report {
    pub(super) fn local(&self, at: Wall) -> LocalTime<'_> {
        self.request.zone.local(at)
    }

    /// Returns the title of the target called `name`, or else that name.
    pub(super) fn title_of<'n>(&'n self, name: &'n str) -> &'n str {
        self.titles.get(name).map_or(name, String::as_str)
    }

    /// Returns the title of a row's target, followed by its group if the target has moved.
    pub(super) fn row_title(&self, row: Row<'_>) -> String {
        let title = self.title_of(row.target.name.as_str());
        match &row.part.group {
            _ if !row.target.has_moved() => title.to_string(),
            Some(group) => format!("{title} (in {group})"),
            None => format!("{title} (in no group)"),
        }
    }

    /// Returns the sender's name and note, or nothing if the report is for the operator.
    pub(super) fn sender_lines(&self) -> Vec<String> {
        let Audience::Customer { sender, note } = &self.audience else { return Vec::new() };
        let from = sender.as_ref().map(|sender| format!("From {sender}"));
        from.into_iter().chain((!note.is_empty()).then(|| note.clone())).collect()
    }

    /// Describes the report's exact period, including its time zone.
    pub(super) fn describe_period(&self) -> String {
        let period = format!("{} to {}", self.local(self.since), self.local(self.until));
        match self.request.zone.name() {
            name if name == self.local(self.since).zone_label() => period,
            name => format!("{period} ({name})"),
        }
    }

    /// Returns the labelled facts that introduce the list of a site's incidents. They are meant to
    /// be understood by the site's internet provider, without the rest of the report.
    pub(super) fn site_facts(&self, site: &SiteReport) -> Vec<(&'static str, String)> {
        let mut facts = vec![("Period", self.describe_period())];
        facts.extend(site.note.clone().map(|note| ("Note", note)));
        if let [only] = site.address_changes()[..] {
            facts.extend(only.public.map(|address| ("Public address", address.to_string())));
            facts.extend(only.provider.map(|address| ("Provider's router", address.to_string())));
        }
        facts.extend(
            site.quality.as_ref().and_then(describe_quality).map(|text| ("Line quality", text)),
        );
        facts
    }

    /// Returns the caveats that apply to the report's statistics, as unescaped sentences.
    pub(super) fn caveats(&self) -> Vec<String> {
        let mut caveats = self.describe_revisions();
        if self.request.unobserved == UnobservedRule::Down {
            caveats.push("Unobserved time counts as downtime in this report.".to_string());
        }
        caveats.extend(self.describe_partial_coverage());
        for (agent, from) in &self.deleted {
            let from = self.local(*from);
            caveats.push(format!("Records of {agent} from before {from} were deleted."));
        }
        let probed = self.targets.iter().filter(|target| target.all.heartbeat_polls == 0);
        let estimated: u64 = probed.map(|target| target.all.counted.estimated).sum();
        if estimated > 0 {
            caveats.push(format!(
                "Probes with estimated times, because the agent's clock was not set: {}",
                format_count(estimated)
            ));
        }
        caveats
    }

    /// Returns sentences that say when the targets were monitored that were added, moved or removed
    /// during the period, because their uptime covers only that time.
    fn describe_partial_coverage(&self) -> Vec<String> {
        let period_ms = span_ms(Span { from: self.since, until: self.until });
        let mut rows_by_spans: BTreeMap<Vec<Span>, Vec<Row<'_>>> = BTreeMap::new();
        for row in self.rows() {
            if row.part.existed.total_ms() + LISTED_MIN_MS <= period_ms {
                rows_by_spans.entry(row.part.existed.iter().collect()).or_default().push(row);
            }
        }
        // Spans that differ only by seconds have the same description.
        let mut rows_by_time: Vec<(Vec<String>, Vec<Row<'_>>)> = Vec::new();
        for (spans, rows) in rows_by_spans {
            let times: Vec<String> = spans.iter().map(|span| self.describe_span(*span)).collect();
            match rows_by_time.iter_mut().take(COVERAGES_LISTED_MAX).find(|(t, _)| *t == times) {
                Some((_, same_time)) => same_time.extend(rows),
                None => rows_by_time.push((times, rows)),
            }
        }

        let mut sentences = Vec::new();
        for (times, rows) in rows_by_time.iter().take(COVERAGES_LISTED_MAX) {
            let targets = if rows.iter().any(|row| row.target.has_moved()) {
                let titles: Vec<String> = rows.iter().map(|row| self.row_title(*row)).collect();
                format_list(&titles, TARGETS_LISTED_MAX)
            } else {
                self.list_targets(rows.iter().map(|row| row.target.name.as_str()))
            };
            sentences.push(if times.is_empty() {
                format!("Not monitored in this period: {targets}.")
            } else {
                let times = format_list(times, COVERAGES_LISTED_MAX);
                format!("Monitored for only part of this period: {targets}, {times}.")
            });
        }
        let unlisted = rows_by_time.iter().skip(COVERAGES_LISTED_MAX);
        let others: usize = unlisted.map(|(_, rows)| rows.len()).sum();
        if others > 0 {
            let others = pluralize(others, "more target");
            sentences.push(format!("Monitored for only part of this period: {others}."));
        }
        sentences
    }

    /// Describes a part of the report's period, as in `from 3 Nov 2026 14:02 CET`. An end that it
    /// shares with the period is left out.
    fn describe_span(&self, span: Span) -> String {
        let [from, until] = [span.from, span.until].map(|at| {
            let time = self.local(at);
            format!("{} {}", time.date().in_words(), time.minute())
        });
        match (span.from > self.since, span.until < self.until) {
            (true, true) => format!("from {from} until {until}"),
            (true, false) => format!("from {from}"),
            (false, _) => format!("until {until}"),
        }
    }

    /// Returns the periods in which a target's state was unknown, oldest first. Overlapping periods
    /// are merged if they have the same cause and their targets are in the same group.
    pub(super) fn unobserved_periods(&self) -> Vec<UnobservedPeriod<'_>> {
        let mut by_group_and_cause: BTreeMap<_, Vec<UnobservedPeriod<'_>>> = BTreeMap::new();
        for target in &self.targets {
            for (span, cause) in target.ledger.unobserved() {
                // Skip short periods before overlapping ones are merged. Otherwise, a target that
                // was unobserved only briefly would be listed as part of another target's long
                // period.
                if span_ms(span) < LISTED_MIN_MS {
                    continue;
                }
                let targets = BTreeSet::from([target.name.as_str()]);
                let periods = by_group_and_cause.entry((&target.group, cause)).or_default();
                periods.push(UnobservedPeriod { span, cause, targets });
            }
        }

        let mut joined = Vec::new();
        for mut periods in by_group_and_cause.into_values() {
            periods.sort_by_key(|period| period.span);
            periods.dedup_by(|next, previous| {
                let overlaps = next.span.from < previous.span.until;
                if overlaps {
                    previous.span.until = previous.span.until.max(next.span.until);
                    // `append` would rebuild the whole set for each period.
                    previous.targets.extend(&next.targets);
                }
                overlaps
            });
            joined.extend(periods);
        }
        joined.sort_by_key(|period| period.span);
        joined
    }

    /// Formats `names` as a list. A long list that covers the whole report or a whole group is
    /// replaced by a phrase such as `all 12 targets of shop`.
    pub(super) fn list_targets<'n>(&self, names: impl IntoIterator<Item = &'n str>) -> String {
        let names: Vec<&str> = names.into_iter().collect();
        let count = format_count(names.len() as u64);
        if names.len() > TARGETS_LISTED_MAX {
            if names.len() == self.targets.len() {
                return format!("all {count} targets");
            }
            if let Some(group) = self.group_consisting_of(&names) {
                return format!("all {count} targets of {group}");
            }
        }
        let titles: Vec<&str> = names.iter().map(|name| self.title_of(name)).collect();
        format_list(&titles, TARGETS_LISTED_MAX)
    }

    /// Returns the group whose targets are exactly `names`.
    fn group_consisting_of(&self, names: &[&str]) -> Option<&Name> {
        let names: BTreeSet<&str> = names.iter().copied().collect();
        let first = self.targets.iter().find(|target| names.contains(target.name.as_str()))?;
        let members = self.targets.iter().filter(|target| target.group == first.group);
        let members: BTreeSet<&str> = members.map(|target| target.name.as_str()).collect();
        first.group.as_ref().filter(|_| members == names)
    }

    pub(super) fn list_maintained(&self, entry: &MaintenanceEntry) -> String {
        self.list_targets(entry.targets.iter().map(Name::as_str))
    }

    /// Returns a note that says when a retroactive maintenance window was added, or `None` if the
    /// window was added before it began.
    pub(super) fn describe_late_entry(&self, entry: &MaintenanceEntry) -> Option<String> {
        let entered = self.local(entry.entered_afterwards?);
        Some(format!("entered afterwards, on {}", entered.date_and_minute()))
    }
}

impl ReportStats {
    /// Returns the observed share of the time that was not excluded.
    pub(super) fn observed_share(&self) -> Ratio {
        let observed_ms = self.time.up_ms + self.time.down_ms;
        Ratio(observed_ms, observed_ms + self.listed_unobserved_ms())
    }

    /// Returns the unobserved time, or zero if it is too short to mention.
    pub(super) fn listed_unobserved_ms(&self) -> u64 {
        if self.time.unobserved_ms < LISTED_MIN_MS { 0 } else { self.time.unobserved_ms }
    }
}

impl TargetReport {
    /// Returns how many milliseconds the target went unobserved within `periods`, broken down by
    /// cause. Causes that never occurred are omitted.
    pub(super) fn unobserved_within(&self, periods: &Spans) -> BTreeMap<UnobservedCause, u64> {
        let mut totals = BTreeMap::new();
        for (span, cause) in self.ledger.unobserved() {
            for span in periods.within(span) {
                *totals.entry(cause).or_default() += span_ms(span);
            }
        }
        totals
    }

    #[cfg(test)]
    pub(super) fn unobserved_by_cause(&self) -> BTreeMap<UnobservedCause, u64> {
        self.unobserved_within(&self.existed)
    }
}

pub(super) fn span_ms(span: Span) -> u64 {
    span.until.0 - span.from.0
}

/// Describes a failure, or returns an empty string if it is unknown. The text is not escaped.
pub(super) fn describe_failure(failure: Option<&Failure>) -> String {
    failure.map(|failure| strip_connect_prefix(&failure.text)).unwrap_or_default()
}

/// Formats a duration using at most two units, rounding down: `23h59m`.
pub(super) fn length_text(ms: u64) -> String {
    const SECOND: u64 = 1_000;
    const MINUTE: u64 = 60 * SECOND;
    const HOUR: u64 = 60 * MINUTE;
    const DAY: u64 = 24 * HOUR;

    let precision = match ms {
        DAY.. => HOUR,
        HOUR.. => MINUTE,
        SECOND.. => SECOND,
        _ => 1,
    };
    format_duration(Duration::from_millis(ms / precision * precision))
}

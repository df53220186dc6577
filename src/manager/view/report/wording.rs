//! The sentences that are shared by the text and HTML reports.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::text::format_list;
use crate::base::time_zone::LocalTime;
use crate::base::units::{format_count, format_latency, format_spaced_length, pluralize};
use crate::manager::evaluate::site::SiteCause;
use crate::manager::history::report::ledger::{LISTED_MIN_MS, UnobservedCause};
use crate::manager::history::report::part::Row;
use crate::manager::history::report::{
    Audience, Report, ReportStats, TargetReport, UnobservedRule,
};
use crate::manager::history::site_incidents::IncidentKind;
use crate::manager::history::site_totals::summarise;
use crate::manager::history::sites::SiteReport;
use crate::manager::view::line::{REMEDY, blame_lan, describe_loss, describe_quality, local_facts};
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::symptom::Extent;
use crate::model::wording::{MANAGERS_SITE, NOT_MEASURED, leading_site};
use crate::model::{Name, Wall};

/// The groups of a report, by the names of all their targets.
pub(super) type GroupsByMembers<'r> = BTreeMap<BTreeSet<&'r str>, &'r Name>;

/// Maximum number of targets listed by name in one table row.
const TARGETS_LISTED_MAX: usize = 6;
/// Maximum number of different periods that the note on partial coverage lists.
const COVERAGES_LISTED_MAX: usize = 10;
const UNANSWERED: &str =
    "because no public host answered, and it is not known whether they or the line had failed";
const UNANSWERED_REMEDY: &str = "Public targets in three networks tell these apart.";

/// Describes the average quality of a site's line, and says where else any trouble in it arose.
fn describe_average_quality(site: &SiteReport) -> Option<String> {
    let quality = site.quality.as_ref()?;
    let was_poor = |place| site.degraded.iter().any(|period| period.condition.place == place);
    let mut places = Vec::new();
    if was_poor(LossPlace::Lan) && blame_lan(quality).is_none() {
        places.push("in the LAN");
    }
    if was_poor(LossPlace::ManagerPath) {
        places.push("on the path to the manager");
    }
    let mut text = describe_quality(quality)?;
    if !places.is_empty() {
        text += &format!("; this includes trouble that arose {}", places.join(" and "));
    }
    Some(text)
}

impl Report {
    pub fn local(&self, at: Wall) -> LocalTime<'_> {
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
            Some(group) => format!("{title} (in {})", self.headings.of_group(group)),
            None => format!("{title} (in no group)"),
        }
    }

    /// Describes the report's exact period, including its time zone.
    pub(super) fn describe_period(&self) -> String {
        let period = format!("{} to {}", self.local(self.since), self.local(self.until));
        match self.request.zone.name() {
            name if name == self.local(self.since).zone_label() => period,
            name => format!("{period} ({name})"),
        }
    }

    /// Returns the labelled facts that introduce the list of a site's incidents.
    pub(super) fn site_facts(&self, site: &SiteReport) -> Vec<(&'static str, String)> {
        let mut facts = Vec::from_iter(site.note.clone().map(|note| ("Note", note)));
        let late_start = site
            .since
            .filter(|at| *at > self.since && site.outages.iter().all(|of| of.from >= *at));
        facts.extend(
            late_start
                .filter(|_| site.unmeasured.is_empty())
                .map(|since| ("Measured since", self.local(since).to_string())),
        );
        if let [only] = site.address_changes()[..] {
            facts.extend(only.public.map(|address| ("Public address", address.to_string())));
            facts.extend(only.provider.map(|address| ("Provider's router", address.to_string())));
        }
        facts.extend(describe_average_quality(site).map(|text| ("Average quality", text)));
        if let Some((us, at)) = self.highest_latency(site) {
            facts.push((
                "Highest latency",
                format!("{}, {}", format_latency(us), self.describe_moment(at)),
            ));
        }
        facts.extend(site.quality.iter().flat_map(local_facts));
        facts
    }

    /// Returns the highest latency of the line and its time, unless the report names a higher one. The usual
    /// latency was learned earlier, the average includes the LAN's trouble, and an incident is about all hosts.
    pub(super) fn highest_latency(&self, site: &SiteReport) -> Option<(u64, Wall)> {
        let (peak_us, at) = self.samples.peak()?;
        let quality = site.quality.unwrap_or_default();
        let incidents = site.degraded.iter().filter_map(|period| match period.extent() {
            Extent::Latency { us } => Some(us),
            Extent::Loss(_) | Extent::DropOuts(_) => None,
        });
        let average_us = quality.latency().map(|latency| latency.p50_us);
        let highest_us =
            incidents.chain(quality.usual_us()).chain(average_us).fold(peak_us, u64::max);
        (format_latency(highest_us) == format_latency(peak_us)).then_some((peak_us, at))
    }

    /// Returns words such as `on Tue 3 Nov at 19:02 CET`.
    pub(super) fn describe_moment(&self, at: Wall) -> String {
        let time = self.local(at);
        format!("on {} {} at {}", time.date().weekday(), time.date().day_and_month(), time.minute())
    }

    pub(super) fn site_heading(&self, site: &SiteReport) -> String {
        match site.title.as_str() {
            _ if self.is_for_provider() => "Details".to_string(),
            MANAGERS_SITE => leading_site(&site.title).to_string(),
            title => format!("Site {title}"),
        }
    }

    pub(super) fn incident_label(&self, kind: IncidentKind) -> &'static str {
        if self.audience == Audience::Customer { plain_label(kind) } else { kind.label() }
    }

    /// Sums up the incidents of the sites, which the figures of targets don't show.
    pub(super) fn describe_site_trouble(&self) -> Option<String> {
        let incidents =
            Vec::from_iter(self.sites.iter().flat_map(|site| site.incidents(self.until)));
        if incidents.is_empty() || self.is_for_provider() {
            return None;
        }
        let place = if self.sites.len() > 1 { "sites" } else { "site" };
        let summary =
            summarise(&incidents, &|kind| self.incident_label(kind), format_spaced_length);
        Some(format!("At the {place}: {summary}."))
    }

    /// Says for how long lines could not be tested, why and, except to a customer, what to do about it.
    pub(super) fn describe_unmeasured(&self) -> Option<String> {
        let untested = self.describe_unmeasured_time(|site| {
            site.unmeasured.total_ms().saturating_sub(site.unanswered.total_ms())
        });
        let unanswered = self.describe_unmeasured_time(|site| site.unanswered.total_ms());
        let mut sentences = Vec::new();
        for (time, reason, remedy) in [
            (untested, "so an outage would have gone unnoticed", REMEDY),
            (unanswered, UNANSWERED, UNANSWERED_REMEDY),
        ] {
            let Some(time) = time else { continue };
            sentences.push(format!("{time}, {reason}."));
            if self.audience != Audience::Customer {
                sentences.push(remedy.to_string());
            }
        }
        if sentences.is_empty() { None } else { Some(sentences.join(" ")) }
    }

    /// Says where lines were not measured, and for how long, given each site's milliseconds.
    fn describe_unmeasured_time(&self, ms_of: fn(&SiteReport) -> u64) -> Option<String> {
        let sites = Vec::from_iter(self.sites.iter().filter(|site| ms_of(site) > 0));
        let longest_ms = sites.iter().map(|site| ms_of(site)).max()?;
        let mut text = format!("The line was {NOT_MEASURED}");
        if !sites.iter().all(|site| site.was_never_measured()) {
            let limit = if sites.len() > 1 { "up to " } else { "" };
            text += &format!(" for {limit}{}", format_spaced_length(longest_ms));
        }
        if self.audience == Audience::Operator {
            let titles = sites.iter().map(|site| &site.title);
            text += &format!(" at {}", format_list(titles, TARGETS_LISTED_MAX));
        } else if self.sites.len() > 1 {
            text += &format!(" at {}", pluralize(sites.len(), "site"));
        }
        Some(text)
    }

    /// Formats a site's packet loss as its page does, or returns `None` if it is unknown.
    pub(super) fn describe_site_loss(&self, site: &SiteReport) -> Option<String> {
        if site.was_never_measured() && self.loss_at(&site.name).0 == 0 {
            return None;
        }
        site.quality.as_ref().and_then(describe_loss)
    }

    /// Returns the caveats that apply to the report's statistics, as unescaped sentences.
    pub fn caveats(&self) -> Vec<String> {
        let mut caveats = self.describe_revisions();
        if self.request.unobserved == UnobservedRule::Down && !self.is_for_provider() {
            caveats
                .push("Time that was not measured counts as downtime in this report.".to_string());
        }
        caveats.extend(self.describe_partial_coverage());
        for (agent, from) in &self.deleted {
            let from = self.local(*from);
            caveats.push(format!("Records of {agent} from before {from} were deleted."));
        }
        if self.has_deleted_time && self.deleted.is_empty() {
            caveats.push("Some measurements from this period were deleted.".to_string());
        }
        if self.is_approximate {
            caveats.push(
                "Probe counts, loss and latencies are estimated from hourly figures.".to_string(),
            );
        }
        let probed = self.targets.iter().filter(|target| target.all.heartbeat_polls == 0);
        let estimated: u64 = probed.map(|target| target.all.counted.estimated).sum();
        if estimated > 0 {
            caveats.push(format!(
                "Probes with estimated times, because the agent's clock was wrong: {}",
                format_count(estimated)
            ));
        }
        caveats
    }

    /// Returns sentences that say when the targets were monitored that were added, moved or removed
    /// during the period, because their uptime covers only that time.
    fn describe_partial_coverage(&self) -> Vec<String> {
        let period_ms = Span { from: self.since, until: self.until }.length_ms();
        // Spans that differ only by seconds have the same description.
        let mut rows_by_time: BTreeMap<_, Vec<Row<'_>>> = BTreeMap::new();
        for row in
            self.rows().filter(|row| row.part.existed.total_ms() + LISTED_MIN_MS <= period_ms)
        {
            let spans = || row.part.existed.iter();
            let first_minute = spans().next().map(|span| span.from.0 / 60_000);
            let times: Vec<String> = spans().map(|span| self.describe_span(span)).collect();
            rows_by_time.entry((first_minute, times)).or_default().push(row);
        }

        let mut sentences = Vec::new();
        for ((_, times), rows) in rows_by_time.iter().take(COVERAGES_LISTED_MAX) {
            let targets = if rows.iter().any(|row| row.target.has_moved()) {
                format_list(rows.iter().map(|row| self.row_title(*row)), TARGETS_LISTED_MAX)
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

    /// Formats `names` as a list. A long list that covers the whole report or a whole group is
    /// replaced by a phrase such as `all 12 targets of shop`.
    pub fn list_targets<'n>(&self, names: impl IntoIterator<Item = &'n str>) -> String {
        self.list_among(&self.groups_by_members(), &Vec::from_iter(names))
    }

    /// Like [`Report::list_targets`], for a caller that formats many lists.
    pub(super) fn list_among(&self, groups: &GroupsByMembers<'_>, names: &[&str]) -> String {
        let count = format_count(names.len() as u64);
        if names.len() > TARGETS_LISTED_MAX {
            if names.len() == self.targets.len() {
                return format!("all {count} targets");
            }
            if let Some(group) = groups.get(&names.iter().copied().collect()) {
                return format!("all {count} targets of {}", self.headings.of_group(group));
            }
        }
        format_list(names.iter().map(|name| self.title_of(name)), TARGETS_LISTED_MAX)
    }

    pub(super) fn groups_by_members(&self) -> GroupsByMembers<'_> {
        let mut members: BTreeMap<&Name, BTreeSet<&str>> = BTreeMap::new();
        for target in &self.targets {
            if let Some(group) = &target.group {
                members.entry(group).or_default().insert(target.name.as_str());
            }
        }
        members.into_iter().map(|(group, names)| (names, group)).collect()
    }
}

impl ReportStats {
    /// Returns the unobserved time, or zero if it is too short to mention.
    pub fn listed_unobserved_ms(&self) -> u64 {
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
                *totals.entry(cause).or_default() += span.length_ms();
            }
        }
        totals
    }

    #[cfg(test)]
    pub fn unobserved_by_cause(&self) -> BTreeMap<UnobservedCause, u64> {
        self.unobserved_within(&self.existed)
    }
}

/// Returns what stands for an empty list of a site's incidents.
pub(super) fn describe_no_incident(site: &SiteReport) -> &'static str {
    if !site.working.is_empty() {
        "none"
    } else if site.deleted.is_empty() {
        NOT_MEASURED
    } else {
        "deleted"
    }
}

/// Names an incident for a reader who doesn't know what an agent is.
fn plain_label(kind: IncidentKind) -> &'static str {
    match kind {
        IncidentKind::Outage(outage) => match outage.cause {
            SiteCause::Agent => "monitoring not running",
            SiteCause::Lan => "local network down",
            SiteCause::Host | SiteCause::Line => kind.label(),
            SiteCause::Unknown => "no contact with the site",
        },
        IncidentKind::Degraded(..)
        | IncidentKind::Backup
        | IncidentKind::Unresolved
        | IncidentKind::LostTarget => kind.label(),
    }
}

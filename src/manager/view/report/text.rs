//! Formats a report as plain text: first what happened, and then the figures.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

use super::hours::{grid, grid_text};
use super::line_findings::{LineFindings, METHOD};
use super::lists::Entry;
use super::wording::describe_no_incident;
use crate::base::sort::CompactSort;
use crate::base::text::table::fitted_table;
use crate::base::text::{escape, wrap_sentences};
use crate::base::units::{format_count, format_latency, format_length, pluralize};
use crate::manager::evaluate::certificate::short_status;
use crate::manager::history::report::goal::{Verdict, uptime_digits};
use crate::manager::history::report::ledger::LISTED_MIN_MS;
use crate::manager::history::report::part::{Row, counted_rows, sum_of};
use crate::manager::history::report::{Audience, Report, ReportStats, UnobservedRule};
use crate::manager::history::site_incidents::{IncidentKind, address_table, incident_table};
use crate::manager::history::site_totals::summarise;
use crate::model::maintenance::GROUP;
use crate::model::stats::{Ratio, percent};
use crate::model::wording::NOT_MEASURED;
use crate::model::{Goal, Name};

/// The least packet loss for which a target is listed, in hundredths of a percent.
const LOSS_LISTED_MIN: u64 = 100;
/// A certificate is listed if it expires within this time after the period.
const EXPIRY_LISTED_MS: u64 = 30 * 86_400_000;

impl Report {
    /// Formats the report as a series of tables that fit `width` columns. Empty tables are omitted.
    pub fn text(&self, width: usize) -> String {
        wrap_sentences(&self.sections(width), width)
    }

    fn sections(&self, width: usize) -> String {
        let findings = self.is_for_provider().then(|| LineFindings::new(self));
        let mut out = self.heading() + "\n";
        if let Some(findings) = &findings {
            let sentences = [vec![findings.summary()], findings.describe_lan()].concat();
            out += &format!("\n{}\n", sentences.join("\n"));
        }
        let notes = Vec::from_iter(self.describe_finality().into_iter().chain(self.sender.clone()));
        if findings.is_some() && !notes.is_empty() {
            out.push('\n');
        }
        for line in &notes {
            out += &format!("{}\n", escape(line));
        }
        if self.targets.is_empty() && !self.is_for_provider() {
            return out + "\nTARGET\nThe fleet had no targets during this period.\n";
        }

        out.extend(findings.map(|findings| evidence_tables(&findings, width)));
        out.extend(self.describe_required_uptime().map(paragraph));
        out.extend(self.describe_site_trouble().map(paragraph));
        let folded = self.without_short_lived();
        let listed = folded.as_ref().map_or(self, |(report, _)| report);
        if self.outage_entries().is_empty() && !self.is_for_provider() {
            out += &format!("\n{}\n", self.describe_no_outage());
        }
        out += &self.list_table("OUTAGE", listed.outage_entries(), width);
        out += &self.list_table("PARTIAL OUTAGE", listed.partial_outage_entries(), width);
        out += &listed.site_sections(width);
        out += &listed.failed_probes_table(width);
        out += &self.stats_tables(listed.rows(), width);
        out += &self.goal_table(listed.rows(), width);
        out += &listed.time_table(width);
        out += &listed.site_table(width);
        out.extend(self.describe_unmeasured().map(paragraph));
        out += &self.list_table("MAINTENANCE", listed.maintenance_entries(format_length), width);
        out += &self.list_table("UNOBSERVED", listed.gap_entries(), width);
        out += &listed.certificate_table(width);

        let mut caveats = listed.caveats();
        caveats.extend(folded.map(|(_, sentence)| sentence));
        caveats.extend(
            (self.is_for_provider() && !self.sites[0].was_never_measured())
                .then(|| METHOD.to_string()),
        );
        if !caveats.is_empty() {
            out.push('\n');
        }
        for caveat in caveats {
            out += &format!("{}\n", escape(&caveat));
        }
        out
    }

    /// Returns the operator's report without its short-lived targets, and a sentence that names
    /// them. Returns `None` if it has no such targets, or no others. The totals don't change.
    fn without_short_lived(&self) -> Option<(Report, String)> {
        let short_lived = self.targets.iter().filter(|target| target.is_short_lived);
        let names: Vec<&str> = short_lived.map(|target| target.name.as_str()).collect();
        if self.audience != Audience::Operator || [0, self.targets.len()].contains(&names.len()) {
            return None;
        }
        let hidden: HashSet<&str> = names.iter().copied().collect();
        let is_listed = |name: &Name| !hidden.contains(name.as_str());
        let mut report = self.clone();
        report.targets.retain(|target| is_listed(&target.name));
        report.outages.retain(|outage| is_listed(&outage.target));
        report.partial_outages.retain(|outage| is_listed(&outage.target));
        report.maintenance.retain_mut(|entry| {
            entry.targets.retain(is_listed);
            !entry.targets.is_empty()
        });
        let sentence = format!(
            "Removed within an hour of being added, and counted only in totals and verdicts: {}, with {}.",
            self.list_targets(names),
            pluralize(self.outages.len() - report.outages.len(), "outage")
        );
        Some((report, sentence))
    }

    /// Gives the uptime without and with the targets that may be off, if there are both kinds.
    fn describe_required_uptime(&self) -> Option<String> {
        let [required, all] = [self.required_rows()?, self.rows().collect()]
            .map(|rows| percent_text(self.uptime_of(&sum_of(&rows)), None));
        Some(format!(
            "Uptime {required} for the targets that must be on. Including what may be off ({}): {all}.",
            self.list_optional()
        ))
    }

    fn label(&self, row: Row<'_>) -> String {
        let title = self.row_title(row);
        if row.target.removed {
            format!("{title} (removed)")
        } else if row.part.is_shown_as_off {
            format!("{title} (may be off)")
        } else {
            title
        }
    }

    /// Formats the heading, with the customer, the exact period and the time zone.
    fn heading(&self) -> String {
        let mut heading = "Report".to_string();
        if let Some(customer) = &self.request.customer {
            heading += &format!(" for {}", escape(customer));
        }
        if self.is_for_provider() {
            heading += &format!(" on the line of {}", escape(&self.sites[0].title));
        }
        if let Some(month) = self.request.month {
            heading += &format!(", {}", month.in_words());
        }
        format!("{heading}: {}", self.describe_period())
    }

    /// Formats the table of the `listed` targets, and those of all groups and tags.
    fn stats_tables<'r>(&self, listed: impl Iterator<Item = Row<'r>>, width: usize) -> String {
        let mut by_group: BTreeMap<&Name, Vec<Row<'_>>> = BTreeMap::new();
        let mut by_tag: BTreeMap<&Name, Vec<Row<'_>>> = BTreeMap::new();
        for row in self.rows() {
            if let Some(group) = &row.part.group {
                by_group.entry(group).or_default().push(row);
            }
            for tag in &row.target.tags {
                by_tag.entry(tag).or_default().push(row);
            }
        }
        let targets =
            listed.map(|row| self.stats_row(&self.label(row), &row.part.stats, row.part.goal));
        let groups = self.groups.iter().filter_map(|(name, all)| {
            let goal = self.group_goals.get(name).copied();
            self.total_row(self.headings.of_group(name), all, by_group.get(name)?, goal)
        });
        let tags = self
            .tags
            .iter()
            .filter_map(|(name, all)| self.total_row(name.as_str(), all, by_tag.get(name)?, None));
        let has_loss = self.rows().any(|row| is_listed_loss(row.part.stats.counted.loss));
        stats_table("TARGET", targets.collect(), has_loss, width)
            + &stats_table("GROUP", groups.collect(), has_loss, width)
            + &stats_table("TAG", tags.collect(), has_loss, width)
    }

    /// Formats the total of a group's or a tag's `rows`, which is `all` unless some are shown as off.
    /// Returns `None` if they all are.
    fn total_row(
        &self,
        name: &str,
        all: &ReportStats,
        rows: &[Row<'_>],
        goal: Option<Goal>,
    ) -> Option<[String; 12]> {
        let counted = counted_rows(rows);
        if counted.is_empty() {
            None
        } else if counted.len() < rows.len() {
            Some(self.stats_row(&format!("{name} (must be on)"), &sum_of(&counted), goal))
        } else {
            Some(self.stats_row(name, all, goal))
        }
    }

    /// Formats one row for `stats_table`. A missing value is shown as a dash.
    fn stats_row(&self, name: &str, stats: &ReportStats, goal: Option<Goal>) -> [String; 12] {
        let ReportStats { counted, uptime, .. } = stats;
        let [p50, p95, p99, max] = counted.quantiles().map(|us| or_dash(us.map(format_latency)));
        let probes = counted.probes - stats.heartbeat_polls;
        [
            name.to_string(),
            or_dash((probes > 0 || stats.heartbeat_polls == 0).then(|| format_count(probes))),
            percent_text(self.uptime_of(stats), goal),
            percent_text(stats.observed(), None),
            format_count(uptime.outages.len() as u64),
            or_dash(uptime.longest_ms().map(format_length)),
            or_dash(uptime.mttr_ms().map(format_length)),
            or_dash(counted.loss.short_percent()),
            p50,
            p95,
            p99,
            max,
        ]
    }

    /// Formats a table with the verdict on each group, and on those of `targets` that have a goal or
    /// are exempt from their group's. Until the report is final, it has only targets with downtime.
    fn goal_table<'r>(&self, targets: impl Iterator<Item = Row<'r>>, width: usize) -> String {
        let mut rows = Vec::new();
        for group in self.group_goals.keys() {
            let Some((goal, verdict)) = self.assess_group(group) else { continue };
            let mut cells = ["-"; 7].map(String::from);
            cells[0] = format!("{GROUP}{group}");
            cells[1] = format!("{goal} %");
            cells[2] = verdict.map_or("-", Verdict::as_str).to_string();
            rows.push(cells);
        }
        for row in targets {
            let stats = &row.part.stats;
            let assessment = self.assess(row);
            let Ratio(up_ms, counted_ms) = self.uptime_of(stats);
            let is_quiet = up_ms == counted_ms && !self.is_final();
            if is_quiet || (assessment.is_none() && !self.is_exempt(row)) {
                continue;
            }
            rows.push([
                self.label(row),
                or_dash(row.part.goal.map(|goal| format!("{goal} %"))),
                assessment.map_or("not counted", |found| found.verdict.as_str()).to_string(),
                percent_text(self.uptime_of(stats), row.part.goal),
                length_or_dash(counted_ms - up_ms),
                length_or_dash(assessment.map_or(0, |found| found.allowed_ms)),
                percent_text(stats.observed(), None),
            ]);
        }
        let down = match self.request.unobserved {
            UnobservedRule::Ignore => "DOWN",
            UnobservedRule::Down => "DOWN+UNOBSERVED",
        };
        let titles = ["GOAL", "WANTED", "VERDICT", "UPTIME", down, "ALLOWED", "OBSERVED"];
        fitted_table(titles, rows, &["OBSERVED"], width)
    }

    /// Formats a table of the time spent in each state, for the targets that were not always up.
    fn time_table(&self, width: usize) -> String {
        let mut rows = Vec::new();
        for row in self.rows() {
            let stats = &row.part.stats;
            let time = stats.time;
            let unobserved_ms = stats.listed_unobserved_ms();
            if time.down_ms + time.excluded_ms + unobserved_ms == 0 {
                continue;
            }
            let mut notes = Vec::new();
            for (cause, ms) in row.target.unobserved_within(&row.part.existed) {
                if ms >= LISTED_MIN_MS {
                    notes.push(format!("{} {}", cause.description(), length_or_dash(ms)));
                }
            }
            if stats.excluded_afterwards_ms > 0 {
                let length = length_or_dash(stats.excluded_afterwards_ms);
                notes.push(format!("{length} excluded afterwards"));
            }
            let [up, down, excluded, unobserved] =
                [time.up_ms, time.down_ms, time.excluded_ms, unobserved_ms].map(length_or_dash);
            rows.push([self.label(row), up, down, excluded, unobserved, notes.join(", ")]);
        }
        fitted_table(["TIME", "UP", "DOWN", "EXCLUDED", "UNOBSERVED", "WHY"], rows, &[], width)
    }

    /// Lists the targets that lost many packets, or had failed probes outside outages, worst first.
    fn failed_probes_table(&self, width: usize) -> String {
        let mut rows = Vec::new();
        for row in self.rows() {
            let ReportStats { counted, heartbeat_polls, .. } = &row.part.stats;
            let failed = counted.failed().saturating_sub(counted.outage_failures);
            let answered = Ratio(counted.succeeded(), counted.succeeded() + failed);
            if (is_listed_loss(counted.loss) || failed > 0) && *heartbeat_polls == 0 {
                let worst = answered.missing().max(counted.loss.hundredths());
                rows.push((
                    Reverse(worst),
                    [
                        self.row_title(row),
                        format_count(failed),
                        or_dash(answered.missing().map(|share| format!("{} %", percent(share)))),
                        or_dash(counted.loss.short_percent()),
                    ],
                ));
            }
        }
        rows.compact_sort_by_key(|(worst, _)| *worst);
        let rows = rows.into_iter().map(|(_, cells)| cells).collect();
        fitted_table(["FAILED PROBES", "COUNT", "PART", "PACKET LOSS"], rows, &[], width)
    }

    /// Formats a table of the `entries` that are not minor, newest first.
    fn list_table(&self, title: &str, mut entries: Vec<Entry<'_>>, width: usize) -> String {
        entries.compact_sort_by_key(|entry| Reverse(entry.from));
        let mut rows = Vec::new();
        for entry in entries.into_iter().filter(|entry| !entry.is_minor) {
            let began = self.local(entry.from);
            let ended = match entry.until.map(|until| self.local(until)) {
                Ok(ended) if ended.date() == began.date() => ended.second(),
                Ok(ended) => ended.to_string(),
                Err(no_end) => no_end.to_string(),
            };
            let why = entry.kind + &entry.details;
            rows.push([entry.targets, began.to_string(), ended, format_length(entry.ms), why]);
        }
        fitted_table([title, "BEGAN", "ENDED", "LASTED", "WHY"], rows, &[], width)
    }

    /// Formats a table of the uptime and outages of each site, and the quality of its line.
    fn site_table(&self, width: usize) -> String {
        let mut rows = Vec::new();
        for site in &self.sites {
            let uptime = self.site_uptime(site);
            let is_unknown = site.was_never_measured() && uptime.outages.is_empty();
            let latency = site.quality.and_then(|quality| quality.latency());
            rows.push([
                site.title.clone(),
                if is_unknown {
                    NOT_MEASURED.to_string()
                } else {
                    percent_text(uptime.share(), None)
                },
                or_dash((!is_unknown).then(|| format_count(uptime.outages.len() as u64))),
                or_dash(uptime.longest_ms().map(format_length)),
                or_dash(latency.map(|latency| format_latency(latency.p50_us))),
                or_dash(latency.and_then(|latency| latency.jitter_us).map(format_latency)),
                or_dash(self.describe_site_loss(site)),
            ]);
        }
        let titles = ["SITE", "UPTIME", "OUTAGES", "LONGEST", "LATENCY", "JITTER", "PACKET LOSS"];
        let mut out = fitted_table(titles, rows, &["JITTER"], width);
        let mut outages = self.sites.iter().flat_map(|site| &site.outages);
        if !self.is_for_provider() && outages.any(|outage| !outage.is_of_line()) {
            out +=
                "\nA site's uptime counts outages of its internet, its LAN and its monitoring.\n";
        }
        out
    }

    /// Formats a section for each site at which something happened, and for the provider's site.
    fn site_sections(&self, width: usize) -> String {
        let zone = &self.request.zone;
        let mut out = String::new();
        for site in &self.sites {
            let mut incidents = site.incidents(self.until);
            if incidents.is_empty() && !self.is_for_provider() {
                continue;
            }
            out += &paragraph(self.site_heading(site));
            for (label, value) in self.site_facts(site) {
                out += &format!("{label}: {}\n", escape(&value));
            }
            let summary = if incidents.is_empty() {
                describe_no_incident(site).into()
            } else {
                summarise(&incidents, &IncidentKind::label, format_length)
            };
            out += &format!("Incidents: {summary}\n");
            incidents.reverse();
            out += &incident_table(&incidents, zone, self.describe_no_end(), width);
            out += &address_table(site, usize::MAX, zone, width);
        }
        out
    }

    /// Formats a table of the certificates that are invalid or expire soon.
    fn certificate_table(&self, width: usize) -> String {
        let mut rows = Vec::new();
        for target in &self.targets {
            let Some(certificate) = &target.all.certificate else { continue };
            if certificate.flaw.is_some() || certificate.until.0 < self.until.0 + EXPIRY_LISTED_MS {
                let title = self.title_of(target.name.as_str()).to_string();
                rows.push([title, short_status(certificate, self.until)]);
            }
        }
        fitted_table(["CERTIFICATE", "LEFT"], rows, &[], width)
    }
}

/// Formats text that may contain outside names as a paragraph after an empty line.
fn paragraph(text: String) -> String {
    format!("\n{}\n", escape(&text))
}

/// Formats the provider's comparison of the line with the LAN, and the grid of hours.
fn evidence_tables(findings: &LineFindings<'_>, width: usize) -> String {
    let rows = findings.phases().iter().map(|phase| phase.cells(format_length)).collect();
    let titles = ["WHEN", "LENGTH", "LATENCY", "LOSS", "LAN LATENCY", "LAN LOSS"];
    fitted_table(titles, rows, &[], width) + &grid_text(&grid(findings))
}

fn is_listed_loss(loss: Ratio) -> bool {
    loss.hundredths() >= Some(LOSS_LISTED_MIN)
}

/// Formats a table of statistics, which has a column for loss only if the report `has_loss`.
fn stats_table(title: &str, mut rows: Vec<[String; 12]>, has_loss: bool, width: usize) -> String {
    const LOSS_COLUMN: usize = 7;
    let mut titles = [
        title, "PROBES", "UPTIME", "OBSERVED", "OUTAGES", "LONGEST", "MTTR", "LOSS", "P50", "P95",
        "P99", "MAX",
    ];
    if !has_loss {
        titles[LOSS_COLUMN] = "";
        rows.iter_mut().for_each(|row| row[LOSS_COLUMN].clear());
    }
    fitted_table(titles, rows, &["P99", "MTTR", "MAX", "PROBES"], width)
}

fn length_or_dash(ms: u64) -> String {
    or_dash((ms > 0).then(|| format_length(ms)))
}

/// Formats a share of time as a percentage that can be compared with `goal`.
fn percent_text(share: Ratio, goal: Option<Goal>) -> String {
    or_dash(uptime_digits(share, goal).map(|digits| format!("{digits} %")))
}

fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::history::report::{ProbeCounts, run};
    use crate::manager::history::uptime::{DownSpan, Uptime};
    use crate::model::Wall;

    #[test]
    fn a_table_of_ordinary_names_fits_the_terminal_with_a_line_for_each() {
        let outage = DownSpan { from: Wall(0), until: Some(Wall(1)), ms: 86_399_000 };
        let outages = vec![outage; 1_000];
        let uptime = Uptime { known_ms: 1, outages, ..Uptime::default() };
        let counted = ProbeCounts { probes: 604_800, ..ProbeCounts::default() };
        let mut numbers =
            ReportStats { counted, uptime, scheduled_ms: 1, ..ReportStats::default() };
        numbers.counted.latencies.add(123_456);
        let data = tempfile::tempdir().unwrap();
        let report = run(data.path(), &Default::default(), Wall(0), Wall(1)).unwrap();
        let rows = vec![report.stats_row("printer-basement", &numbers, None)];
        for (width, has_loss, last_column) in
            [(100, false, "MAX\n"), (80, false, "P95\n"), (80, true, "P95\n")]
        {
            let text = stats_table("TARGET", rows.clone(), has_loss, width);
            assert!(text.lines().all(|line| line.len() <= width), "{text}");
            assert!(text.contains(last_column) && text.trim().lines().count() == 2, "{text}");
        }
    }
}

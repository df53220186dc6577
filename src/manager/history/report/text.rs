//! Formats a report as plain text.

use std::cmp::Reverse;
use std::time::Duration;

use super::goal::{Verdict, uptime_digits};
use super::ledger::LISTED_MIN_MS;
use super::part::Row;
use super::wording::{describe_failure, length_text, span_ms};
use super::{Report, ReportStats};
use crate::base::text::escape;
use crate::base::text::table::following_table;
use crate::base::units::{format_count, format_duration, format_latency};
use crate::manager::board::PARTIAL_OUTAGE_DELAY;
use crate::manager::evaluate::certificate::short_status;
use crate::manager::history::site_incidents::{address_table, incident_table, summarise};
use crate::model::maintenance::GROUP;
use crate::model::stats::{Ratio, percent};
use crate::model::{Name, millis};

impl Report {
    /// Formats the report as a series of tables. Empty tables are omitted.
    pub fn text(&self) -> String {
        let mut out = format!("{}\n{}\n", self.heading(), self.describe_finality());
        for line in self.sender_lines() {
            out += &format!("{}\n", escape(&line));
        }
        if self.targets.is_empty() {
            return out + "\nTARGET\nThe fleet had no targets during this period.\n";
        }

        let target_rows = self.rows().map(|row| self.stats_row(&self.label(row), &row.part.stats));
        out += &stats_table("TARGET", target_rows.collect());
        for (title, totals) in [("GROUP", &self.groups), ("TAG", &self.tags)] {
            out += &stats_table(
                title,
                totals.iter().map(|(name, stats)| self.stats_row(name.as_str(), stats)).collect(),
            );
        }

        out += &self.goal_table();
        out += &self.time_table();
        out += &self.site_table();

        out += &self.failed_probes_table();
        out += &self.packet_loss_table();

        out += &self.outage_table();
        out += &self.partly_up_table();
        out += &self.partial_outage_table();
        out += &self.maintenance_table();
        out += &self.unobserved_table();
        out += &self.certificate_table();
        out += &self.site_sections();

        let caveats = self.caveats();
        if !caveats.is_empty() {
            out.push('\n');
        }
        for caveat in caveats {
            out += &format!("{}\n", escape(&caveat));
        }
        out
    }

    fn label(&self, row: Row<'_>) -> String {
        let title = self.row_title(row);
        if row.target.removed { format!("{title} (removed)") } else { title }
    }

    fn title_cell(&self, name: &Name) -> String {
        self.title_of(name.as_str()).to_string()
    }

    /// Formats the heading, with the customer, the exact period and the time zone.
    fn heading(&self) -> String {
        let mut heading = "Report".to_string();
        if let Some(customer) = &self.request.customer {
            heading += &format!(" for {}", escape(customer));
        }
        if let Some(month) = self.request.month {
            heading += &format!(", {}", month.in_words());
        }
        format!("{heading}: {}", self.describe_period())
    }

    /// Formats one row for `stats_table`: the name, probe count, uptime, percentage of time in
    /// which the state was known, outage statistics and latencies. A missing value is shown as a
    /// dash.
    fn stats_row(&self, name: &str, stats: &ReportStats) -> [String; 11] {
        let ReportStats { counted, uptime, .. } = stats;
        let [p50, p95, p99, max] = counted.quantiles().map(|us| or_dash(us.map(format_latency)));
        let probes = counted.probes - stats.heartbeat_polls;
        [
            name.to_string(),
            or_dash((probes > 0 || stats.heartbeat_polls == 0).then(|| format_count(probes))),
            percent_text(self.uptime_of(stats).hundredths()),
            percent_text(stats.observed().hundredths()),
            format_count(uptime.outages.len() as u64),
            or_dash(uptime.longest_ms().map(length_text)),
            or_dash(uptime.mttr_ms().map(length_text)),
            p50,
            p95,
            p99,
            max,
        ]
    }

    /// Formats a table with the verdict on each group and target that has a goal. The other targets
    /// of such groups are listed last.
    fn goal_table(&self) -> String {
        let mut rows = Vec::new();
        for group in self.group_goals.keys() {
            let Some((goal, verdict)) = self.assess_group(group) else { continue };
            let mut cells = ["-"; 7].map(String::from);
            cells[0] = format!("{GROUP}{group}");
            cells[1] = format!("{goal} %");
            cells[2] = verdict.map_or("-", Verdict::as_str).to_string();
            rows.push(cells);
        }
        let mut exempt = Vec::new();
        for row in self.rows() {
            let stats = &row.part.stats;
            let digits = uptime_digits(self.uptime_of(stats), row.part.goal);
            let uptime = or_dash(digits.map(|digits| format!("{digits} %")));
            let observed = percent_text(stats.observed_share().hundredths());
            let group = row.part.group.as_ref();
            if let Some(assessment) = self.assess(row) {
                rows.push([
                    self.label(row),
                    format!("{} %", assessment.goal),
                    assessment.verdict.as_str().to_string(),
                    uptime,
                    exact_length_text(assessment.down_ms),
                    exact_length_text(assessment.allowed_ms),
                    observed,
                ]);
            } else if group.is_some_and(|group| self.group_goals.contains_key(group)) {
                exempt.push([
                    self.label(row),
                    or_dash(None),
                    "not counted".to_string(),
                    uptime,
                    exact_length_text(stats.time.down_ms),
                    or_dash(None),
                    observed,
                ]);
            }
        }
        rows.extend(exempt);
        following_table(
            ["GOAL", "WANTED", "VERDICT", "UPTIME", "DOWN", "ALLOWED", "OBSERVED"],
            rows,
        )
    }

    /// Formats a table of the time spent in each state, for the targets that were not always up.
    fn time_table(&self) -> String {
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
                    notes.push(format!("{} {}", cause.description(), exact_length_text(ms)));
                }
            }
            if stats.excluded_afterwards_ms > 0 {
                let length = exact_length_text(stats.excluded_afterwards_ms);
                notes.push(format!("{length} excluded afterwards"));
            }
            let [up, down, excluded, unobserved] =
                [time.up_ms, time.down_ms, time.excluded_ms, unobserved_ms].map(exact_length_text);
            rows.push([self.label(row), up, down, excluded, unobserved, notes.join(", ")]);
        }
        following_table(["TIME", "UP", "DOWN", "EXCLUDED", "UNOBSERVED", "WHY"], rows)
    }

    /// Lists the count and percentage of failed probes for each target that has any, but no outage.
    fn failed_probes_table(&self) -> String {
        let mut rows = Vec::new();
        for row in self.rows() {
            let stats = &row.part.stats;
            let failed = stats.counted.failed();
            if failed.0 > 0 && stats.uptime.down_ms == 0 && stats.heartbeat_polls == 0 {
                rows.push([self.row_title(row), format_count(failed.0), share_text(failed)]);
            }
        }
        following_table(["FAILED PROBES", "COUNT", "PART"], rows)
    }

    /// Formats a table of the targets' outages, newest first, or nothing if there are none.
    fn outage_table(&self) -> String {
        let mut parts: Vec<_> = self.outage_parts().into_iter().flatten().collect();
        parts.sort_by_key(|part| Reverse(part.from));
        let mut rows = Vec::new();
        for part in parts {
            let began = self.local(part.from);
            let ended = match part.until.map(|until| self.local(until)) {
                None => "ongoing".to_string(),
                Some(ended) if ended.date() == began.date() => ended.second(),
                Some(ended) => ended.to_string(),
            };
            rows.push([
                self.row_title(part.row),
                began.to_string(),
                ended,
                length_text(part.ms),
                describe_failure(part.outage.cause.as_ref()),
            ]);
        }
        following_table(["OUTAGE", "BEGAN", "ENDED", "LASTED", "WHY"], rows)
    }

    fn partial_outage_table(&self) -> String {
        let mut rows = Vec::new();
        for outage in self.partial_outages.iter().rev() {
            rows.push([
                self.title_cell(&outage.target),
                outage.agent.to_string(),
                self.local(outage.span.from).to_string(),
                length_text(span_ms(outage.span)),
                describe_failure(outage.cause.as_ref()),
            ]);
        }
        following_table(["PARTIAL OUTAGE", "SEEN FROM", "BEGAN", "LASTED", "WHY"], rows)
    }

    /// Formats a table of the occurrences of maintenance windows, newest first. The notes say
    /// whether each is excluded from uptime, and whether it was added retroactively.
    fn maintenance_table(&self) -> String {
        let mut rows = Vec::new();
        for entry in self.maintenance.iter().rev() {
            let mut notes =
                vec![if entry.exclude { "excluded" } else { "not excluded" }.to_string()];
            notes.extend(self.describe_late_entry(entry));
            notes.extend(entry.title.clone());
            notes.extend(entry.comment.clone());
            rows.push([
                self.local(entry.span.from).to_string(),
                length_text(span_ms(entry.span)),
                exact_length_text(entry.down_ms),
                self.list_maintained(entry),
                notes.join("; "),
            ]);
        }
        following_table(["MAINTENANCE", "LASTED", "DOWN", "TARGETS", "NOTE"], rows)
    }

    fn unobserved_table(&self) -> String {
        let mut rows = Vec::new();
        for period in self.unobserved_periods().into_iter().rev() {
            rows.push([
                self.local(period.span.from).to_string(),
                length_text(span_ms(period.span)),
                period.cause.description().to_string(),
                self.list_targets(period.targets),
            ]);
        }
        following_table(["UNOBSERVED", "LASTED", "WHY", "TARGETS"], rows)
    }

    /// Formats a table of the uptime and outages of each site, and the quality of its line.
    fn site_table(&self) -> String {
        let mut rows = Vec::new();
        for site in &self.sites {
            let longest_ms = site.outages.iter().map(|outage| span_ms(outage.span())).max();
            let latency = site.quality.and_then(|quality| quality.latency());
            let is_unconfirmed = site.quality.is_some_and(|quality| quality.is_unconfirmed());
            rows.push([
                site.name.to_string(),
                percent_text(site.uptime.share().hundredths()),
                format_count(site.outages.len() as u64),
                or_dash(longest_ms.map(length_text)),
                or_dash(latency.map(|latency| format_latency(latency.p50_us))),
                or_dash(latency.and_then(|latency| latency.jitter_us).map(format_latency)),
                share_text(self.loss_at(&site.name)),
                if is_unconfirmed { "unconfirmed" } else { "" }.to_string(),
            ]);
        }
        following_table(
            ["SITE", "UPTIME", "OUTAGES", "LONGEST", "LATENCY", "JITTER", "PACKET LOSS", ""],
            rows,
        )
    }

    /// Formats a section for each site at which something happened. It repeats the period, so that
    /// it can be copied into a ticket on its own.
    fn site_sections(&self) -> String {
        let zone = &self.request.zone;
        let mut out = String::new();
        for site in &self.sites {
            let mut incidents = site.incidents(self.until);
            if incidents.is_empty() {
                continue;
            }
            out += &format!("\nSite {}\n", site.name);
            for (label, value) in self.site_facts(site) {
                out += &format!("{label}: {}\n", escape(&value));
            }
            out += &format!("Incidents: {}\n", summarise(&incidents));
            incidents.reverse();
            out += &incident_table(&incidents, zone);
            out += &address_table(site, usize::MAX, zone);
        }
        out
    }

    /// Formats a table of packet loss for each target and site (agent location). Sites are listed
    /// separately, because an average would hide a single bad internet connection.
    fn packet_loss_table(&self) -> String {
        let mut rows = Vec::new();
        for target in &self.targets {
            for (agent, stats) in &target.agents {
                let loss = stats.counted.loss;
                if loss.0 > 0 {
                    let count = format_count(loss.0);
                    rows.push([
                        self.title_cell(&target.name),
                        agent.to_string(),
                        count,
                        share_text(loss),
                    ]);
                }
            }
        }
        following_table(["PACKET LOSS", "SITE", "COUNT", "PART"], rows)
    }

    /// Formats a table of uptime per agent. A target is listed only if one of its agents saw
    /// noticeably more downtime than the target's overall downtime.
    fn partly_up_table(&self) -> String {
        let mut rows = Vec::new();
        for target in &self.targets {
            let threshold_ms = target.all.uptime.down_ms + millis(PARTIAL_OUTAGE_DELAY);
            if target
                .agents
                .iter()
                .all(|(_, agent_stats)| agent_stats.uptime.down_ms <= threshold_ms)
            {
                continue;
            }
            for (agent, stats) in &target.agents {
                rows.push([
                    self.title_cell(&target.name),
                    agent.to_string(),
                    percent_text(self.uptime_of(stats).hundredths()),
                    or_dash(stats.uptime.longest_ms().map(length_text)),
                ]);
            }
        }
        following_table(["PARTLY UP", "AGENT", "UPTIME", "LONGEST"], rows)
    }

    fn certificate_table(&self) -> String {
        let mut rows = Vec::new();
        for target in &self.targets {
            if let Some(certificate) = &target.all.certificate {
                rows.push([self.title_cell(&target.name), short_status(certificate, self.until)]);
            }
        }
        following_table(["CERTIFICATE", "LEFT"], rows)
    }
}

/// Formats a share as a percentage. It is rounded up, so a single affected probe never shows as
/// zero.
fn share_text(Ratio(count, total): Ratio) -> String {
    percent_text(Ratio(total - count, total).missing())
}

fn stats_table(title: &str, rows: Vec<[String; 11]>) -> String {
    let titles = [
        title, "PROBES", "UPTIME", "OBSERVED", "OUTAGES", "LONGEST", "MTTR", "P50", "P95", "P99",
        "MAX",
    ];
    following_table(titles, rows)
}

/// Formats a duration to the second, or a dash if it is zero.
fn exact_length_text(ms: u64) -> String {
    match ms {
        0 => "-".to_string(),
        1..1_000 => length_text(ms),
        _ => format_duration(Duration::from_secs((ms + 500) / 1_000)),
    }
}

fn percent_text(hundredths: Option<u64>) -> String {
    or_dash(hundredths.map(|hundredths| format!("{} %", percent(hundredths))))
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
    fn durations_have_at_most_two_units() {
        for (ms, text) in [
            (0, "0s"),
            (850, "850ms"),
            (42_999, "42s"),
            (3_599_000, "59m59s"),
            (3_600_000 + 59_000, "1h"),
            (86_399_999, "23h59m"),
            (31 * 86_400_000 + 3_700_000, "31d1h"),
        ] {
            assert_eq!(length_text(ms), text);
        }
    }

    #[test]
    fn a_table_of_ordinary_names_fits_a_hundred_columns() {
        let outage = DownSpan { from: Wall(0), until: Some(Wall(1)), ms: 86_399_000 };
        let outages = vec![outage; 1_000];
        let uptime = Uptime { known_ms: 1, outages, ..Uptime::default() };
        let counted = ProbeCounts { probes: 604_800, ..ProbeCounts::default() };
        let mut numbers =
            ReportStats { counted, uptime, scheduled_ms: 1, ..ReportStats::default() };
        numbers.counted.latencies.add(123_456);
        let data = tempfile::tempdir().unwrap();
        let report = run(data.path(), &Default::default(), Wall(0), Wall(1)).unwrap();
        let text = stats_table("TARGET", vec![report.stats_row("printer-basement", &numbers)]);
        let widest = text.lines().map(str::len).max();
        assert!(widest <= Some(100), "{widest:?}\n{text}");
    }
}

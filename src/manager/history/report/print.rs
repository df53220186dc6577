//! Formats a report as plain text or as JSON.

use std::time::Duration;

use super::{Report, ReportStats, TargetReport};
use crate::base::json::{Object, document};
use crate::base::text::table::following_table;
use crate::base::units::{format_count, format_duration, format_latency, pluralize, timestamp};
use crate::manager::board::PARTIAL_OUTAGE_DELAY;
use crate::manager::display::locations::strip_connect_prefix;
use crate::manager::evaluate::certificate::short_status;
use crate::manager::history::sites::newest_outages;
use crate::manager::history::window::Outage;
use crate::model::stats::{Ratio, percent};
use crate::model::{Name, Wall, millis};

impl Report {
    pub fn json(&self) -> String {
        document(|o| {
            o.field("since", &self.since)
                .field("until", &self.until)
                .objects("targets", &self.targets, write_target)
                .objects("groups", &self.groups, |o, (name, sum)| write_numbers(o, name, sum))
                .objects("tags", &self.tags, |o, (name, sum)| write_numbers(o, name, sum))
                .objects("sites", &self.sites, |o, site| {
                    site.write(o);
                    o.f64("loss", self.loss_at(&site.name).fraction());
                });
        })
    }

    /// Formats the report as a series of tables. Empty tables are omitted.
    pub fn text(&self) -> String {
        let window = window_text(self.until.since(self.since));
        let mut out = format!("Last {window} until {} UTC\n", time_text(self.until));
        if self.targets.is_empty() {
            return out + "\nTARGET\nThe fleet had no targets during this period.\n";
        }

        let target_rows = self.targets.iter().map(target_row);
        out += &stats_table("TARGET", target_rows.collect());
        for (title, totals) in [("GROUP", &self.groups), ("TAG", &self.tags)] {
            out += &stats_table(title, totals.iter().map(|(name, sum)| row(name, sum)).collect());
        }

        out += &self.site_table();

        let never_down = self.targets.iter().filter(|target| target.all.uptime.down_ms == 0);
        out += &failed_probes_table(never_down);
        out += &self.packet_loss_table();

        let outage_rows = self.outages.iter().map(outage_row).collect();
        out += &following_table(["OUTAGE", "BEGAN (UTC)", "LASTED", "WHY"], outage_rows);
        out += &self.site_outage_table();
        out += &self.partly_up_table();
        out += &self.certificate_table();

        for (agent, from) in &self.deleted {
            let from = time_text(*from);
            out += &format!("\nRecords of {agent} from before {from} UTC were deleted.\n");
        }
        let estimated: u64 = self.targets.iter().map(|target| target.all.counted.estimated).sum();
        if estimated > 0 {
            out += "\nProbes with estimated times, because the agent's clock was not set: ";
            out += &(format_count(estimated) + "\n");
        }
        out
    }

    fn site_table(&self) -> String {
        let mut rows = Vec::new();
        for site in &self.sites {
            let longest_ms = site.outages.iter().map(|outage| outage.until.0 - outage.from.0).max();
            rows.push([
                site.name.to_string(),
                percent_text(site.uptime.share().hundredths()),
                format_count(site.outages.len() as u64),
                or_dash(longest_ms.map(length_text)),
                share_text(self.loss_at(&site.name)),
            ]);
        }
        following_table(["SITE", "UPTIME", "OUTAGES", "LONGEST", "PACKET LOSS"], rows)
    }

    /// Lists the outages of all sites, newest first.
    fn site_outage_table(&self) -> String {
        let mut rows = Vec::new();
        for (site, outage) in newest_outages(&self.sites) {
            let mut lasted = length_text(outage.until.0 - outage.from.0);
            if site.end_of(outage).is_none() {
                lasted += ", ongoing";
            }
            rows.push([site.name.to_string(), time_text(outage.from), lasted, outage.describe()]);
        }
        following_table(["SITE OUTAGE", "BEGAN (UTC)", "LASTED", "WHY"], rows)
    }

    /// Lists the connections that lost a packet. Each site has its own row, because an average over
    /// all sites would hide a single bad line.
    fn packet_loss_table(&self) -> String {
        let mut rows = Vec::new();
        for target in &self.targets {
            for (agent, stats) in &target.agents {
                let loss = stats.counted.loss;
                if loss.0 > 0 {
                    let count = format_count(loss.0);
                    rows.push([
                        target.name.to_string(),
                        agent.to_string(),
                        count,
                        share_text(loss),
                    ]);
                }
            }
        }
        following_table(["PACKET LOSS", "SITE", "COUNT", "PART"], rows)
    }

    /// Lists per-agent uptime for the targets that some agent saw down for noticeably longer than
    /// the target as a whole was down.
    fn partly_up_table(&self) -> String {
        let mut rows = Vec::new();
        for target in &self.targets {
            let threshold_ms = target.all.uptime.down_ms + millis(PARTIAL_OUTAGE_DELAY);
            if target.agents.iter().all(|(_, numbers)| numbers.uptime.down_ms <= threshold_ms) {
                continue;
            }
            for (agent, ReportStats { uptime, .. }) in &target.agents {
                rows.push([
                    target.name.to_string(),
                    agent.to_string(),
                    percent_text(uptime.share().hundredths()),
                    or_dash(uptime.longest_ms().map(length_text)),
                ]);
            }
        }
        following_table(["PARTLY UP", "AGENT", "UPTIME", "LONGEST"], rows)
    }

    fn certificate_table(&self) -> String {
        let mut rows = Vec::new();
        for target in &self.targets {
            if let Some(certificate) = &target.all.certificate {
                rows.push([target.name.to_string(), short_status(certificate, self.until)]);
            }
        }
        following_table(["CERTIFICATE", "LEFT"], rows)
    }
}

/// Lists the count and percentage of failed probes for each target that has any.
fn failed_probes_table<'r>(targets: impl Iterator<Item = &'r TargetReport>) -> String {
    let mut rows = Vec::new();
    for target in targets {
        let failed = target.all.counted.failed();
        if failed.0 > 0 {
            rows.push([target.name.to_string(), format_count(failed.0), share_text(failed)]);
        }
    }
    following_table(["FAILED PROBES", "COUNT", "PART"], rows)
}

/// Formats a share as a percentage. It is rounded up, so a single affected probe never shows as
/// zero.
fn share_text(Ratio(count, total): Ratio) -> String {
    percent_text(Ratio(total - count, total).missing())
}

fn outage_row(outage: &Outage) -> [String; 4] {
    let mut lasted = length_text(outage.ms);
    if outage.until.is_none() {
        lasted += ", ongoing";
    }
    let reason = outage.cause.as_ref().map(|failure| strip_connect_prefix(&failure.text));
    [outage.target.to_string(), time_text(outage.from), lasted, reason.unwrap_or_default()]
}

fn write_target(o: &mut Object<'_>, target: &TargetReport) {
    write_numbers(o, &target.name, &target.all);
    let tags = Some(target.tags.clone()).filter(|tags| !tags.is_empty());
    o.field("group", &target.group).field("tags", &tags);
    o.field("removed", &target.removed.then_some(true));
    o.objects("agents", &target.agents, |o, (agent, numbers)| write_numbers(o, agent, numbers));
}

fn write_numbers(o: &mut Object<'_>, name: &Name, numbers: &ReportStats) {
    let ReportStats { counted, uptime, certificate, .. } = numbers;
    let [p50, p95, p99, max] = counted.quantiles();
    o.field("name", name)
        .u64("probes", counted.probes)
        .u64("ok", counted.succeeded())
        .f64("uptime", uptime.share().fraction())
        .f64("observed", numbers.observed().fraction())
        .f64("loss", counted.loss.fraction())
        .or_null("p50_us", p50)
        .or_null("p95_us", p95)
        .or_null("p99_us", p99)
        .or_null("max_us", max)
        .u64("outages", uptime.outages.len() as u64)
        .or_null("longest_outage_ms", uptime.longest_ms())
        .or_null("mttr_ms", uptime.mttr_ms())
        .field("cert_until", &certificate.as_ref().map(|certificate| certificate.until))
        .field("estimated", &Some(counted.estimated).filter(|probes| *probes > 0));
}

fn stats_table(title: &str, rows: Vec<[String; 11]>) -> String {
    let titles = [
        title, "PROBES", "UPTIME", "OBSERVED", "OUTAGES", "LONGEST", "MTTR", "P50", "P95", "P99",
        "MAX",
    ];
    following_table(titles, rows)
}

fn target_row(target: &TargetReport) -> [String; 11] {
    let mut cells = row(&target.name, &target.all);
    if target.removed {
        cells[0] += " (removed)";
    }
    cells
}

fn row(name: &Name, numbers: &ReportStats) -> [String; 11] {
    let ReportStats { counted, uptime, .. } = numbers;
    let [p50, p95, p99, max] = counted.quantiles().map(|us| or_dash(us.map(format_latency)));
    [
        name.to_string(),
        format_count(counted.probes),
        percent_text(uptime.share().hundredths()),
        percent_text(numbers.observed().hundredths()),
        format_count(uptime.outages.len() as u64),
        or_dash(uptime.longest_ms().map(length_text)),
        or_dash(uptime.mttr_ms().map(length_text)),
        p50,
        p95,
        p99,
        max,
    ]
}

/// Formats the length of a window, rounded to a single unit, such as `24 hours` or `7 days`.
fn window_text(window: Duration) -> String {
    let seconds = window.as_secs();
    let (unit_seconds, unit) = match seconds {
        0..7_200 => (60, "minute"),
        7_200..259_200 => (3_600, "hour"),
        _ => (86_400, "day"),
    };
    pluralize(((seconds + unit_seconds / 2) / unit_seconds) as usize, unit)
}

/// Formats a duration, truncated to at most two units, such as `23h59m`.
fn length_text(ms: u64) -> String {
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

/// Formats a time as `YYYY-MM-DD hh:mm:ss` in UTC.
fn time_text(at: Wall) -> String {
    timestamp(at)[..19].replace('T', " ")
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
    use crate::manager::history::report::ProbeCounts;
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
        let name = "printer-basement".parse().unwrap();
        let text = stats_table("TARGET", vec![row(&name, &numbers)]);
        let widest = text.lines().map(str::len).max();
        assert!(widest <= Some(100), "{widest:?}\n{text}");
    }
}

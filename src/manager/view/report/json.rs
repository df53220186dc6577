//! Formats a report as JSON.

use super::hours::grid;
use super::line_findings::LineFindings;
use crate::base::json::{Members, Object, document};
use crate::manager::history::report::account::{MaintenanceEntry, PartialOutage};
use crate::manager::history::report::goal::Verdict;
use crate::manager::history::report::part::{OutagePart, Row};
use crate::manager::history::report::{Report, ReportStats, TargetReport};
use crate::manager::history::site_incidents::{IncidentKind, SiteIncident};
use crate::manager::history::sites::SiteReport;
use crate::manager::history::window::Outage;
use crate::model::maintenance::Span;
use crate::model::stats::Ratio;
use crate::model::{Goal, Name, Wall, millis};

impl Report {
    /// Formats the report as a JSON document. The CSV formats are derived from this document.
    pub fn json(&self) -> String {
        document(|o| {
            o.field("since", &self.since).field("until", &self.until);
            o.objects("targets", &self.targets, |o, target| self.write_target(o, target));
            o.objects("groups", &self.groups, |o, (name, totals)| {
                self.write_totals(o, name, totals);
                let (goal, verdict) = self.assess_group(name).unzip();
                write_verdict(o, goal, verdict.flatten());
            });
            o.objects("tags", &self.tags, |o, (name, totals)| self.write_totals(o, name, totals));
            o.objects("sites", &self.sites, |o, site| {
                site.write(o);
                o.f64("loss", self.loss_at(&site.name).fraction());
                let quality = site.quality.unwrap_or_default();
                o.flag("unconfirmed", quality.is_unconfirmed());
                o.field("p50_us", &quality.latency().map(|latency| latency.p50_us));
                o.field("unmeasured_ms", &Some(site.unmeasured.total_ms()).filter(|ms| *ms > 0));
            });
            if self.is_for_provider() {
                self.write_line_details(o, &self.sites[0]);
            }
            self.write_lists(o);

            o.str("zone", self.request.zone.name())
                .field("month", &self.request.month.map(|month| month.to_string()))
                .field("customer", &self.request.customer)
                .field("unobserved_rule", &self.request.unobserved)
                .field("final", &self.is_final())
                .field("lost_results", &self.has_lost_results);
            o.objects("revisions", &self.revisions, |o, revision| {
                o.field("at", &revision.at).str("text", &self.describe_revision(revision));
            });
            o.objects("pending", &self.pending, |o, agent| {
                o.field("agent", &agent.name).or_null("delivered_until", agent.delivered_until);
            });
        })
    }

    fn write_lists(&self, o: &mut Object<'_>) {
        let outages = self.outages.iter().zip(self.outage_parts());
        o.objects("outages", outages, |o, (outage, parts)| self.write_outage(o, outage, &parts));
        o.objects("partial_outages", &self.partial_outages, write_partial_outage);
        o.objects("maintenance", &self.maintenance, write_maintenance);

        let unobserved = self.targets.iter().flat_map(|target| {
            target.ledger.unobserved().map(move |period| (&target.name, period))
        });
        o.objects("unobserved", unobserved, |o, (target, (span, cause))| {
            o.field("target", target);
            write_span(o, span);
            o.field("cause", &cause);
        });
    }

    /// Writes what only the provider's report has: the site's note, its addresses, all its incidents
    /// in one list, newest first, and the findings about its line.
    fn write_line_details(&self, o: &mut Object<'_>, site: &SiteReport) {
        o.f64("line_uptime", self.site_uptime(site).share().fraction());
        o.or_null("note", site.note.clone());
        o.objects("addresses", site.address_changes(), |o, change| {
            o.field("from", &change.at)
                .or_null("public_address", change.public)
                .or_null("provider", change.provider);
        });
        o.objects("incidents", site.incidents(self.until).iter().rev(), |o, incident| {
            self.write_incident(o, site, incident);
        });
        let findings = LineFindings::new(self);
        o.object("line", |o| {
            findings.write(o);
            let hours = grid(&findings).into_iter().flat_map(|day| day.hours).flatten();
            o.objects("hours", hours, |o, hour| hour.write(o));
        });
    }

    pub(super) fn write_incident(
        &self,
        o: &mut Object<'_>,
        site: &SiteReport,
        incident: &SiteIncident<'_>,
    ) {
        let cause = match incident.kind {
            IncidentKind::Outage(outage) => outage.cause.as_str(),
            IncidentKind::Degraded(..) => "degraded",
            IncidentKind::Backup => "backup",
            IncidentKind::Unresolved => "unresolved",
            IncidentKind::LostTarget => "partly",
        };
        o.field("site", &site.name)
            .field("from", &incident.from)
            .or_null("until", incident.until)
            .u64("duration_ms", millis(incident.length))
            .str("cause", cause)
            .str("description", &incident.describe())
            .or_null("path", incident.describe_path())
            .str("zone", self.request.zone.name());
        if let IncidentKind::Degraded(condition, extent) = incident.kind {
            condition.write_members(o);
            extent.write(o);
        }
        self.write_local_times(o, incident.from, incident.until);
    }

    fn write_target(&self, o: &mut Object<'_>, target: &TargetReport) {
        self.write_totals(o, &target.name, &target.all);
        let tags = Some(target.tags.clone()).filter(|tags| !tags.is_empty());
        o.field("group", &target.group).field("tags", &tags);
        o.flag("removed", target.removed);
        o.objects("agents", &target.agents, |o, (agent, stats)| self.write_stats(o, agent, stats));
        // Like `group`, the goal of a target that moved is that of its last part.
        if let Some(last) = target.rows().next_back() {
            self.write_goal(o, last);
        }
        if target.has_moved() {
            o.objects("parts", target.rows(), |o, row| {
                self.write_totals(o, &target.name, &row.part.stats);
                o.or_null("group", row.part.group.clone()).field("tags", &row.part.tags);
                self.write_goal(o, row);
            });
        }
    }

    fn write_goal(&self, o: &mut Object<'_>, row: Row<'_>) {
        let assessment = self.assess(row);
        write_verdict(o, row.part.goal, assessment.map(|assessment| assessment.verdict));
        o.or_null("allowed_down_ms", assessment.map(|assessment| assessment.allowed_ms));
    }

    /// Writes the statistics of a target, a group or a tag, including its up, down, excluded and
    /// unobserved time.
    fn write_totals(&self, o: &mut Object<'_>, name: &Name, stats: &ReportStats) {
        self.write_stats(o, name, stats);
        o.u64("up_ms", stats.time.up_ms)
            .u64("down_ms", stats.time.down_ms)
            .u64("excluded_ms", stats.time.excluded_ms)
            .u64("unobserved_ms", stats.time.unobserved_ms)
            .u64("excluded_afterwards_ms", stats.excluded_afterwards_ms);
    }

    /// Writes the probe counts, uptime, latencies and outage statistics of a target, an agent, a
    /// group or a tag. Uptime, observed time and packet loss are written as fractions of 1.
    fn write_stats(&self, o: &mut Object<'_>, name: &Name, stats: &ReportStats) {
        let ReportStats { counted, uptime, certificate, .. } = stats;
        let [p50, p95, p99, max] = counted.quantiles();
        o.field("name", name)
            .u64("probes", counted.probes)
            .u64("ok", counted.succeeded())
            .f64("uptime", self.uptime_of(stats).fraction())
            .f64("observed", stats.observed().fraction())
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

    /// Writes an outage in the same JSON form as the API, plus its group, and its start and end in
    /// local time for use in spreadsheets.
    fn write_outage(&self, o: &mut Object<'_>, outage: &Outage, parts: &[OutagePart<'_>]) {
        outage.write(o);
        self.write_local_times(o, outage.from, outage.until);
        o.str("zone", self.request.zone.name())
            .field("group", &parts.first().and_then(|first| first.row.part.group.clone()));
        if parts.len() > 1 {
            o.objects("parts", parts.iter().rev(), |o, part| {
                o.or_null("group", part.row.part.group.clone())
                    .field("from", &part.from)
                    .or_null("until", part.until)
                    .u64("duration_ms", part.ms);
                self.write_local_times(o, part.from, part.until);
            });
        }
    }

    fn write_local_times(&self, o: &mut Object<'_>, from: Wall, until: Option<Wall>) {
        o.field("from_local", &self.spreadsheet_time(from))
            .or_null("until_local", until.map(|at| self.spreadsheet_time(at)));
    }

    /// Formats a local time without its zone, so that a spreadsheet recognises it as a time.
    fn spreadsheet_time(&self, at: Wall) -> String {
        let time = self.local(at);
        format!("{} {}", time.date(), time.bare_second())
    }
}

/// Writes the goal as a fraction of 1, and whether it was met. Either may be null.
fn write_verdict(o: &mut Object<'_>, goal: Option<Goal>, verdict: Option<Verdict>) {
    let goal = goal.map_or_default(|goal| Ratio(goal.millionths().into(), 1_000_000));
    o.f64("goal", goal.fraction()).or_null("goal_met", verdict.and_then(Verdict::is_met));
}

fn write_partial_outage(o: &mut Object<'_>, outage: &PartialOutage) {
    let cause = outage.cause.as_ref();
    o.field("target", &outage.target).field("agent", &outage.agent);
    write_span(o, outage.span);
    o.or_null("why", cause.map(|cause| cause.why))
        .str("cause", cause.map_or("", |cause| &cause.text));
}

fn write_maintenance(o: &mut Object<'_>, entry: &MaintenanceEntry) {
    o.field("targets", &entry.targets);
    write_span(o, entry.span);
    o.field("exclude", &entry.exclude)
        .u64("down_ms", entry.down_ms)
        .field("entered_afterwards", &entry.entered_afterwards.is_some())
        .field("entered", &entry.entered_afterwards)
        .field("title", &entry.title)
        .field("comment", &entry.comment);
}

fn write_span(o: &mut Object<'_>, span: Span) {
    o.field("from", &span.from).field("until", &span.until).u64("duration_ms", span.length_ms());
}

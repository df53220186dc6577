//! The `tcpmon-manager report` command: availability and latency of each target over a period. It
//! reads only stored records, so no agent or manager needs to be running.
//!
//! A target's probe statistics are summed over its rows. Its period is the part of the window in
//! which an agent was scheduled to probe it. Gaps without results in that period lower `observed`
//! and affect nothing else. Outages come from the target's timeline, as they do in the live view.

mod print;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::base::error::Result;
use crate::manager::evaluate::certificate::worst;
use crate::manager::history::scope::Scope;
use crate::manager::history::sites::SiteReport;
use crate::manager::history::uptime::Uptime;
use crate::manager::history::window::{HistoryWindow, Outage};
use crate::model::config::{Fleet, FleetTarget, Selection};
use crate::model::maintenance::Span;
use crate::model::stats::{Histogram, Ratio, ResultAccumulator};
use crate::model::{Certificate, Name, Wall};

/// The default length of a report's window.
pub const SINCE_DEFAULT: Duration = Duration::from_secs(24 * 3600);

/// The statistics of one row, or the sum of several.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReportStats {
    pub counted: ProbeCounts,
    pub uptime: Uptime,
    /// The time for which probing was scheduled.
    pub scheduled_ms: u64,
    /// The most recently seen certificate. For several rows, this is the [`worst`] one.
    pub certificate: Option<Certificate>,
}

/// Probe counts and latencies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProbeCounts {
    pub probes: u64,
    /// The number of probes whose timestamp is estimated because the agent's clock was not set.
    pub estimated: u64,
    /// The latencies of successful probes.
    pub latencies: Histogram,
    /// The share of connections that needed a retransmission.
    pub loss: Ratio,
}

impl ResultAccumulator for ProbeCounts {
    fn add(&mut self, _at: Wall, _now: Wall, answered_us: Option<u64>, is_estimate: bool) {
        self.probes += 1;
        self.estimated += u64::from(is_estimate);
        if let Some(us) = answered_us {
            self.latencies.add(us);
        }
    }

    fn add_loss(&mut self, loss: Ratio) {
        self.loss = [self.loss, loss].into_iter().sum();
    }
}

impl ProbeCounts {
    fn merge(&mut self, other: &ProbeCounts) {
        self.probes += other.probes;
        self.estimated += other.estimated;
        self.latencies.merge(&other.latencies);
        self.loss = [self.loss, other.loss].into_iter().sum();
    }

    fn failed(&self) -> Ratio {
        Ratio(self.probes - self.latencies.count(), self.probes)
    }

    /// Returns the 50th, 95th and 99th percentiles and the maximum latency, in microseconds.
    fn quantiles(&self) -> [Option<u64>; 4] {
        [0.50, 0.95, 0.99, 1.0].map(|quantile| self.latencies.quantile(quantile))
    }
}

impl ReportStats {
    /// Returns the share of scheduled time in which the state was known.
    fn observed(&self) -> Ratio {
        Ratio(self.uptime.known_ms, self.scheduled_ms)
    }

    pub fn merge(&mut self, other: &ReportStats) {
        self.counted.merge(&other.counted);
        self.uptime.merge(&other.uptime);
        self.scheduled_ms += other.scheduled_ms;
        self.certificate = worst(self.certificate.iter().chain(&other.certificate)).cloned();
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetReport {
    pub name: Name,
    pub group: Option<Name>,
    pub tags: Vec<Name>,
    /// Probe statistics summed over all agents, with the uptime of the target's combined timeline.
    pub all: ReportStats,
    /// Statistics per agent, sorted by name.
    pub agents: Vec<(Name, ReportStats)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    pub since: Wall,
    pub until: Wall,
    /// The targets, in fleet file order.
    pub targets: Vec<TargetReport>,
    /// Totals per group, sorted by name.
    pub groups: Vec<(Name, ReportStats)>,
    /// Totals per tag, sorted by name.
    pub tags: Vec<(Name, ReportStats)>,
    /// The outages, newest first.
    pub outages: Vec<Outage>,
    /// The availability and the outages of each agent's site.
    pub(crate) sites: Vec<SiteReport>,
    /// Agents with deleted records in the report's window, each with the time of its oldest
    /// remaining record.
    pub deleted: Vec<(Name, Wall)>,
}

/// Builds the report for `since..until` from the histories in the data directory `data`.
pub fn run(data: &Path, fleet: &Arc<Fleet>, since: Wall, until: Wall) -> Result<Report> {
    let scope = Scope::new(Span { from: since, until }, fleet, usize::MAX)?;
    let mut past = HistoryWindow::read(data, fleet, scope, until, |_, _, _, _| {})?;
    past.update_timelines(until);
    let targets: Vec<_> = fleet.targets.iter().map(|target| target_report(&past, target)).collect();
    Ok(Report {
        since,
        until,
        groups: totals_by(&targets, |target| target.group.as_slice()),
        tags: totals_by(&targets, |target| &target.tags),
        outages: past.outages(past.scope.window, |_| true),
        sites: past.sites(past.scope.window, until),
        deleted: past.deleted(),
        targets,
    })
}

impl Report {
    /// Restricts the report to the targets and agents in `part`, and recomputes the totals.
    pub fn restrict_to(mut self, part: &Selection) -> Report {
        self.targets.retain(|target| part.has_target(&target.name));
        for target in &mut self.targets {
            target.agents.retain(|(agent, _)| part.has_agent(agent));
        }

        self.outages.retain(|outage| part.has_target(&outage.target));
        for outage in &mut self.outages {
            outage.agents.retain(|agent| part.has_agent(agent));
        }

        self.sites.retain(|site| part.has_agent(&site.name));
        self.deleted.retain(|(agent, _)| part.has_agent(agent));
        self.groups = totals_by(&self.targets, |target| target.group.as_slice());
        self.tags = totals_by(&self.targets, |target| &target.tags);
        self
    }

    /// Returns the share of an agent's connections to the report's targets that lost a packet.
    pub(crate) fn loss_at(&self, site: &Name) -> Ratio {
        let rows = self.targets.iter().flat_map(|target| &target.agents);
        rows.filter(|(agent, _)| agent == site).map(|(_, stats)| stats.counted.loss).sum()
    }
}

/// Returns the outages in `since..until`, newest first.
#[cfg(test)]
pub fn outages(data: &Path, fleet: &Arc<Fleet>, since: Wall, until: Wall) -> Result<Vec<Outage>> {
    Ok(run(data, fleet, since, until)?.outages)
}

fn target_report(past: &HistoryWindow<ProbeCounts>, target: &FleetTarget) -> TargetReport {
    let FleetTarget { name, group, tags, .. } = target.clone();
    let mut all = availability(past, &name, None);
    let mut agents = Vec::new();
    for agent in past.agents_of(&name) {
        let mut numbers = availability(past, &name, Some(agent));
        numbers.uptime.outages = past.measured_outages(&name, agent);
        for row in past.rows_of(&name, agent) {
            numbers.counted.merge(&row.counts);
            if let Some(certificate) = row.certificate.as_deref() {
                numbers.certificate = Some(certificate.clone());
            }
        }

        all.counted.merge(&numbers.counted);
        all.certificate = worst(all.certificate.iter().chain(&numbers.certificate)).cloned();
        agents.push((agent.clone(), numbers));
    }
    TargetReport { name, group, tags, all, agents }
}

/// Returns statistics with only uptime and scheduled time filled in, for one agent or for all.
fn availability(
    past: &HistoryWindow<ProbeCounts>,
    target: &Name,
    agent: Option<&Name>,
) -> ReportStats {
    ReportStats {
        uptime: past.uptime(target, agent, past.scope.window),
        scheduled_ms: past.scheduled_ms(target, agent),
        ..ReportStats::default()
    }
}

/// Sums the statistics of the targets by label (group or tag), sorted by label.
fn totals_by(
    targets: &[TargetReport],
    labels: impl Fn(&TargetReport) -> &[Name],
) -> Vec<(Name, ReportStats)> {
    let mut sums: BTreeMap<Name, ReportStats> = BTreeMap::new();
    for target in targets {
        for name in labels(target) {
            sums.entry(name.clone()).or_default().merge(&target.all);
        }
    }
    sums.into_iter().collect()
}

#[cfg(test)]
mod tests;

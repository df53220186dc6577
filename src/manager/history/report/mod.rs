//! `tcpmon-manager report`: how available and how fast each target was over some time,
//! out of the history. Needs no agent and no manager.
//!
//! A target's numbers are the sums over its rows. Its period begins with the window, or later if
//! the agent began to probe it later, and ends when the agent stopped. Time without results in
//! between lowers `observed`, and nothing else. Outages come from the target's timeline, as in the
//! live view.

mod print;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::base::error::Result;
use crate::manager::evaluate::certificate::worst;
use crate::manager::history::scope::Scope;
use crate::manager::history::uptime::Uptime;
use crate::manager::history::window::{Outage, Past};
use crate::model::config::{Fleet, FleetTarget, Part};
use crate::model::maintenance::Span;
use crate::model::stats::{Counts, Histogram, Share};
use crate::model::{Certificate, Name, Wall};

/// How far back a report looks when nothing is said.
pub const SINCE_DEFAULT: Duration = Duration::from_secs(24 * 3600);

/// The figures of a row, or of several.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Numbers {
    pub counted: Counted,
    pub uptime: Uptime,
    /// For how long it was to be probed.
    pub scheduled_ms: u64,
    /// The latest that was seen; of several, the one that matters most.
    pub certificate: Option<Certificate>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counted {
    pub probes: u64,
    /// How many probes have an estimated time, as the agent's host had no clock.
    pub estimated: u64,
    /// Of the probes that were answered.
    pub latencies: Histogram,
    /// In how many of their connections a packet was repeated.
    pub loss: Share,
}

impl Counts for Counted {
    fn add(&mut self, _at: Wall, _now: Wall, answered_us: Option<u64>, is_estimate: bool) {
        self.probes += 1;
        self.estimated += u64::from(is_estimate);
        answered_us.into_iter().for_each(|us| self.latencies.add(us));
    }

    fn connected(&mut self, is_repeated: bool) {
        self.loss = [self.loss, Share(is_repeated.into(), 1)].into_iter().sum();
    }
}

impl Counted {
    fn merge(&mut self, other: &Counted) {
        self.probes += other.probes;
        self.estimated += other.estimated;
        self.latencies.merge(&other.latencies);
        self.loss = [self.loss, other.loss].into_iter().sum();
    }

    fn failed(&self) -> Share {
        Share(self.probes - self.latencies.count(), self.probes)
    }

    /// The 50th, 95th and 99th percentile and the largest latency.
    fn quantiles(&self) -> [Option<u64>; 4] {
        let l = &self.latencies;
        [l.quantile(0.50), l.quantile(0.95), l.quantile(0.99), l.quantile(1.0)]
    }
}

impl Numbers {
    /// For how much of that time it is known whether it answers.
    fn observed(&self) -> Share {
        Share(self.uptime.known_ms, self.scheduled_ms)
    }

    pub fn merge(&mut self, other: &Numbers) {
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
    /// The sums over its agents, and the outages of their verdict.
    pub all: Numbers,
    /// By name.
    pub agents: Vec<(Name, Numbers)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    pub since: Wall,
    pub until: Wall,
    /// In the fleet's order.
    pub targets: Vec<TargetReport>,
    /// The sums over the targets of each group, by name.
    pub groups: Vec<(Name, Numbers)>,
    pub tags: Vec<(Name, Numbers)>,
    /// The newest first.
    pub outages: Vec<Outage>,
    /// Agents whose records from before this time were deleted, if it is within the report's.
    pub deleted: Vec<(Name, Wall)>,
}

pub fn run(data: &Path, fleet: &Arc<Fleet>, since: Wall, until: Wall) -> Result<Report> {
    let scope = Scope::new(Span { from: since, until }, fleet, usize::MAX)?;
    let mut past = Past::read(data, fleet, scope, until, |_, _, _, _| {})?;
    past.settle(until);
    let targets: Vec<_> = fleet.targets.iter().map(|target| target_report(&past, target)).collect();
    Ok(Report {
        since,
        until,
        groups: sums(&targets, |target| target.group.as_slice()),
        tags: sums(&targets, |target| &target.tags),
        outages: past.outages(past.scope.window, |_| true),
        deleted: past.deleted(),
        targets,
    })
}

impl Report {
    /// Leaves only a part of the fleet.
    pub fn cut(mut self, part: &Part) -> Report {
        self.targets.retain(|target| part.has_target(&target.name));
        let agents = self.targets.iter_mut().map(|target| &mut target.agents);
        agents.for_each(|agents| agents.retain(|(agent, _)| part.has_agent(agent)));
        self.outages.retain(|outage| part.has_target(&outage.target));
        let seen_by = self.outages.iter_mut().map(|outage| &mut outage.agents);
        seen_by.for_each(|agents| agents.retain(|agent| part.has_agent(agent)));
        self.deleted.retain(|(agent, _)| part.has_agent(agent));
        self.groups = sums(&self.targets, |target| target.group.as_slice());
        self.tags = sums(&self.targets, |target| &target.tags);
        self
    }
}

/// The outages of `since..until`, the newest first.
#[cfg(test)]
pub fn outages(data: &Path, fleet: &Arc<Fleet>, since: Wall, until: Wall) -> Result<Vec<Outage>> {
    Ok(run(data, fleet, since, until)?.outages)
}

fn target_report(past: &Past<Counted>, target: &FleetTarget) -> TargetReport {
    let FleetTarget { name, group, tags, .. } = target.clone();
    let numbers = |agent: Option<&Name>| Numbers {
        uptime: past.uptime(&name, agent, past.scope.window),
        scheduled_ms: past.scheduled_ms(&name, agent),
        ..Numbers::default()
    };
    let (mut all, mut agents) = (numbers(None), Vec::new());
    for agent in past.agents_of(&name) {
        let mut own = numbers(Some(agent));
        own.uptime.outages = past.measured_outages(&name, agent);
        for row in past.rows_of(&name, agent) {
            own.counted.merge(&row.counts);
            own.certificate = row.certificate.as_deref().cloned().or(own.certificate);
        }
        all.counted.merge(&own.counted);
        all.certificate = worst(all.certificate.iter().chain(&own.certificate)).cloned();
        agents.push((agent.clone(), own));
    }
    TargetReport { name, group, tags, all, agents }
}

fn sums(targets: &[TargetReport], of: impl Fn(&TargetReport) -> &[Name]) -> Vec<(Name, Numbers)> {
    let mut sums: BTreeMap<Name, Numbers> = BTreeMap::new();
    for target in targets {
        for name in of(target) {
            sums.entry(name.clone()).or_default().merge(&target.all);
        }
    }
    sums.into_iter().collect()
}

#[cfg(test)]
mod tests;

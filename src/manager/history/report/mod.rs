//! The `tcpmon-manager report` command: availability and latency of each target over a time window.
//! It reads only stored data, so no agent or manager needs to be running.
//!
//! A report covers the targets that existed during its window. Each is listed under the group that
//! it belonged to at the time.
//!
//! A target's probe statistics are summed over all its agents. `observed` is the share of its time,
//! apart from excluded maintenance, in which its state was known. Gaps without results lower
//! `observed`, but affect nothing else. Outages come from the target's timeline, as they do in the
//! live view.
//!
//! `build` computes one [`Report`], and every format is rendered from that value.

pub mod account;
mod chart;
mod comments;
mod customer;
pub mod finality;
pub mod goal;
pub mod headings;
pub mod ledger;
pub mod part;
pub(super) mod provider;
mod request;
mod subject;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use self::account::{Accountant, MaintenanceEntry, PartialOutage, PendingAgent, merge_maintenance};
use self::finality::Revision;
use self::ledger::{Ledger, TimeTotals};
use self::part::TargetPart;
use crate::base::error::Result;
use crate::fleet::{Catalogue, CatalogueTarget, Fleet, Selection, former_name};
use crate::manager::evaluate::certificate::worst;
use crate::manager::history::line_stats::LineSamples;
use crate::manager::history::scope::{Scope, agents_of_selection};
use crate::manager::history::sites::SiteReport;
use crate::manager::history::uptime::Uptime;
use crate::manager::history::window::{HistoryWindow, Outage};
use crate::model::maintenance::Span;
use crate::model::stats::{Ratio, Spans};
use crate::model::{Certificate, Goal, Name, Wall};

pub use super::statistics::ProbeCounts;
pub use chart::ReportChart;
pub use customer::in_plain_words;
pub use provider::site_history;
pub use request::{Format, ReportRequest, UnobservedRule};
pub use subject::Subject;

/// The default length of a report's window.
pub const SINCE_DEFAULT: Duration = Duration::from_hours(24);
/// A target that is removed this soon after it was added was probably a mistake or a trial.
const SHORT_LIFE: Duration = Duration::from_hours(1);

/// The evaluated history from which a report is built.
type Replayed = HistoryWindow<ProbeCounts>;

/// Who reads a report.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Audience {
    #[default]
    Operator,
    Customer,
    /// The internet provider of the report's only site.
    Provider,
}

/// The statistics of one target as seen by one agent, or a total over several agents or targets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReportStats {
    pub counted: ProbeCounts,
    pub uptime: Uptime,
    /// The time for which results were expected, which is the up, down and unobserved time.
    pub scheduled_ms: u64,
    /// The total time for which the targets existed, split into up, down, excluded and unobserved
    /// time. All of these are zero in per-agent statistics.
    pub time: TimeTotals,
    /// The time excluded from uptime by maintenance windows that were added retroactively.
    pub excluded_afterwards_ms: u64,
    /// The part of `counted.probes` that only polled a heartbeat, and so means nothing to a reader.
    pub heartbeat_polls: u64,
    /// The most recently seen certificate. In statistics that combine several agents or targets,
    /// this is the [`worst`] one.
    pub certificate: Option<Certificate>,
}

impl ReportStats {
    /// Returns the share of the up, down and unobserved time in which the state was known.
    pub fn observed(&self) -> Ratio {
        Ratio(self.uptime.known_ms, self.scheduled_ms)
    }

    pub fn merge(&mut self, other: &ReportStats) {
        self.counted.merge(&other.counted);
        self.uptime.merge(&other.uptime);
        self.scheduled_ms += other.scheduled_ms;
        self.time.merge(&other.time);
        self.excluded_afterwards_ms += other.excluded_afterwards_ms;
        self.heartbeat_polls += other.heartbeat_polls;
        self.certificate = worst(self.certificate.iter().chain(&other.certificate)).cloned();
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetReport {
    /// The name to display, which is unique within the report.
    pub name: Name,
    /// The name that identifies the target uniquely among all current and former targets.
    pub label: Name,
    /// Whether the target has been removed from the fleet.
    pub removed: bool,
    /// Whether it was removed within [`SHORT_LIFE`] of being added. A removal after the report's
    /// period doesn't count, because it would change a final report.
    pub is_short_lived: bool,
    /// The periods within the report's window in which the target existed and belonged to the
    /// selected groups.
    pub existed: Spans,
    /// The time in which the target existed, divided into uptime, downtime, excluded time and
    /// unobserved time.
    pub ledger: Ledger,
    /// The group that the target last belonged to during the report's period.
    pub group: Option<Name>,
    pub tags: Vec<Name>,
    /// The statistics for the target as a whole. Probe statistics are summed over all agents, while
    /// uptime is based on the target's overall state.
    pub all: ReportStats,
    /// Statistics per agent, sorted by name.
    pub agents: Vec<(Name, ReportStats)>,
    /// The figures for each group that the target was in. The last is for `group`.
    parts: Vec<TargetPart>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    pub request: ReportRequest,
    pub audience: Audience,
    /// The lines that introduce the sender, unless the report is for the operator.
    pub sender: Vec<String>,
    pub since: Wall,
    pub until: Wall,
    /// The targets in fleet file order, followed by the removed ones.
    pub targets: Vec<TargetReport>,
    /// The text that people read instead of a name, for the targets that have a title.
    pub titles: HashMap<Name, String>,
    pub headings: headings::Headings,
    /// Totals per group, sorted by name.
    pub groups: Vec<(Name, ReportStats)>,
    /// The goal that counts for the period, for the groups that have one and are selected whole.
    pub group_goals: BTreeMap<Name, Goal>,
    /// Totals per tag, sorted by name.
    pub tags: Vec<(Name, ReportStats)>,
    /// The outages, newest first.
    pub outages: Vec<Outage>,
    /// The availability and the outages of each agent's site.
    pub sites: Vec<SiteReport>,
    /// The measurements of the provider's line. Other reports have none.
    pub samples: LineSamples,
    /// Only an HTML report on one target has a chart.
    pub chart: Option<ReportChart>,
    /// The agents for which some records in the report's period have been deleted. Each is paired
    /// with the time of its oldest remaining record.
    pub deleted: Vec<(Name, Wall)>,
    /// Whether any agent, even a hidden one, has neither records nor an archive for a part of the period.
    pub has_deleted_time: bool,
    /// Whether the period is too short for the hourly figures that remain of it.
    pub is_approximate: bool,
    /// The failures that only some of a target's agents saw, oldest first.
    pub partial_outages: Vec<PartialOutage>,
    /// The occurrences of maintenance windows, oldest first.
    pub maintenance: Vec<MaintenanceEntry>,
    /// The edits that changed the period after its end, oldest first.
    pub revisions: Vec<Revision>,
    /// Whether the period ended under 0.3.0 or earlier. Its CSV then keeps the rows of that release,
    /// because spreadsheets may already have been built on them.
    pub predates_upgrade: bool,
    /// The agents that may still deliver results, sorted by name. Agents that are hidden from the
    /// report's reader are omitted.
    pub pending: Vec<PendingAgent>,
    /// Whether any agent, even a hidden one, may still deliver results.
    is_pending: bool,
    /// The time up to which an agent that is up to date has delivered, and whether any is behind that.
    due_until: Wall,
    is_behind: bool,
    pub has_lost_results: bool,
}

/// Builds the whole fleet's report for `since..until`, as of `until`.
#[cfg(test)]
pub fn run(data: &Path, fleet: &Arc<Fleet>, since: Wall, until: Wall) -> Result<Report> {
    let request = ReportRequest::new(Span { from: since, until }, until, fleet.zone_of(None));
    build(data, fleet, request, &Selection::default())
}

/// Builds a report on the targets, groups and agents in `selection`, from the histories in the data
/// directory.
pub fn build(
    data: &Path,
    fleet: &Arc<Fleet>,
    request: ReportRequest,
    selection: &Selection,
) -> Result<Report> {
    let window = request.period;
    let scope = Scope::exact(window, fleet, request.now)?;
    let agents = agents_of_selection(data, fleet, selection)?;
    let history =
        HistoryWindow::evaluate(data, fleet, Scope { agents, dates_targets: true, ..scope })?;
    let accountant = Accountant::new(&history, selection);

    let catalogue = &history.scope.catalogue;
    let listed = fleet.targets.iter().filter_map(|target| catalogue.listed(&target.name));
    let removed = catalogue.targets().filter(|target| !target.is_listed());
    let report = |target| target_report(&accountant, target);
    let mut targets: Vec<TargetReport> = listed.chain(removed).filter_map(report).collect();
    make_names_unique(&mut targets);
    part::mark_optional(&mut targets, fleet);
    let parts = || targets.iter().flat_map(|target| &target.parts);
    let groups = totals(parts().filter_map(|part| Some((part.group.as_ref()?, &part.stats))));
    let selected = groups.iter().map(|(group, _)| group).filter(|group| selection.has_group(group));
    let goal = |group: &Name| Some((group.clone(), catalogue.group_goal(group, window.from)?));
    let group_goals = selected.filter_map(goal).collect();

    let agents = targets.iter().flat_map(|target| &target.agents);
    let agents: HashSet<&Name> = agents.map(|(agent, _)| agent).collect();
    let mut sites = history.sites(window, selection, history.scope.read.until);
    sites.retain(|site| {
        // When selecting by group, use the agent's group membership during the report's period, not
        // its current one. An agent that is in the group now may have been at another customer's
        // location at the time.
        let is_selected = if selection.has_only_groups() {
            catalogue.was_member(selection, &site.name, window)
        } else {
            selection.has_agent(&site.name)
        };
        is_selected || agents.contains(&site.name)
    });
    let mut deleted = history.deleted();
    deleted.retain(|(agent, _)| selection.has_agent(agent) || agents.contains(agent));
    let mut pending = accountant.all_pending_agents(&targets);
    let due_until = finality::due_until(fleet, window.until);
    let is_behind = pending.iter().any(|agent| agent.is_behind(due_until));
    pending.retain(|agent| selection.has_agent(&agent.name) || agents.contains(&agent.name));
    let maintenance = targets.iter().flat_map(|target| accountant.maintenance(target));
    let tagged = targets.iter().flat_map(|target| target.tags.iter().map(|tag| (tag, &target.all)));
    Ok(Report {
        is_pending: parts().any(|part| part.is_pending),
        due_until,
        is_behind,
        has_lost_results: parts().any(|part| part.lost_ms > 0),
        has_deleted_time: sites
            .iter()
            .map(|site| &site.name)
            .chain(agents.iter().copied())
            .any(|agent| history.has_deleted(agent, selection)),
        is_approximate: agents.iter().any(|agent| history.is_approximate(agent)),
        titles: titles(&targets, catalogue),
        headings: headings::Headings::new(&targets, &history, fleet),
        groups,
        group_goals,
        tags: totals(tagged),
        outages: list_outages(&accountant, &targets),
        sites,
        deleted,
        partial_outages: accountant.all_partial_outages(&targets),
        maintenance: merge_maintenance(maintenance.collect()),
        revisions: finality::revisions(&accountant, &targets),
        predates_upgrade: catalogue.predates_terms(window.until),
        pending,
        targets,
        ..Report::empty(request)
    })
}

impl Report {
    /// Returns a report for the operator that has nothing in it.
    fn empty(request: ReportRequest) -> Report {
        let Span { from: since, until } = request.period;
        Report { request, since, until, ..Report::default() }
    }

    /// Returns the uptime in `stats`. Unobserved time is either ignored or counted as downtime, as
    /// the request specifies.
    pub fn uptime_of(&self, stats: &ReportStats) -> Ratio {
        let Ratio(up_ms, observed_ms) = stats.uptime.share();
        match self.request.unobserved {
            UnobservedRule::Ignore => Ratio(up_ms, observed_ms),
            UnobservedRule::Down => Ratio(up_ms, stats.scheduled_ms),
        }
    }

    /// Returns the packet loss of the line of the agent `site`.
    ///
    /// Records before 0.4.0 don't measure the line. For them, this is the fraction of connections
    /// that lost a packet, across all targets in the report.
    pub fn loss_at(&self, site: &Name) -> Ratio {
        let report = self.sites.iter().find(|report| report.name == *site);
        if let Some(quality) = report.and_then(|report| report.quality) {
            return quality.loss();
        }
        let rows = self.targets.iter().flat_map(|target| &target.agents);
        rows.filter(|(agent, _)| agent == site).map(|(_, stats)| stats.counted.loss).sum()
    }
}

/// Returns the lines that name the sender: the title and the note of the operator's status page.
fn sender_lines(fleet: &Fleet) -> Vec<String> {
    let from = fleet.page.title.as_ref().map(|sender| format!("From {sender}"));
    let note = Some(fleet.page.note.clone()).filter(|note| !note.is_empty());
    from.into_iter().chain(note).collect()
}

/// Returns the outages in `since..until`, newest first.
#[cfg(test)]
pub fn outages(data: &Path, fleet: &Arc<Fleet>, since: Wall, until: Wall) -> Result<Vec<Outage>> {
    Ok(run(data, fleet, since, until)?.outages)
}

/// Returns the report for `target`, or `None` if the selection did not include the target at any
/// time in the report's period.
fn target_report(accountant: &Accountant<'_>, target: &CatalogueTarget) -> Option<TargetReport> {
    let Accountant { history, selection, .. } = *accountant;
    let Scope { window, catalogue, targets, .. } = &history.scope;
    let label = &target.label;

    let last_selected = selection.spans_of(target).within(*window).last()?;
    if !targets.contains_key(label) {
        return None;
    }
    let existed = history.existed(label, selection);
    let is_migrated = catalogue.predates(window.from) && catalogue.was_migrated(target);
    // A target that is in the fleet file but that no manager has loaded yet is treated as added
    // just now. Include such a target in a report that ends now, even though it has no history.
    let is_new = target.added() == window.until;
    if existed.is_empty() && !is_migrated && !is_new {
        return None;
    }

    let end = existed.iter().next_back().unwrap_or(last_selected).until;
    // `end` is exclusive, so look up the group just before it.
    let group = target.group_at(end.offset_by(-1));
    let name = selection.former_name(target, group).unwrap_or(target.name());
    let (mut all, mut agents) = statistics(history, label, selection);
    agents.retain(|(agent, _)| {
        let took_part = catalogue.predates(window.from)
            || !history.scheduled(label, Some(agent), selection).is_empty();
        took_part
            && (selection.has_agent(agent)
                || catalogue.shows_agent(selection, target, agent, *window))
    });
    // Older releases didn't record changes to tags. If the report's period ends before the upgrade
    // from such a release, use the tags that the target had at the time of the upgrade.
    let tagged_until = window.until.max(catalogue.started());
    let removed_at = target.removed().filter(|at| *at <= window.until);
    let mut report = TargetReport {
        name: name.clone(),
        label: label.clone(),
        removed: !target.is_listed(),
        is_short_lived: removed_at.is_some_and(|at| at.since(target.added()) <= SHORT_LIFE),
        ledger: accountant.ledger(label, &existed),
        existed,
        group: group.cloned(),
        tags: target.tags_in(group, tagged_until).to_vec(),
        all: ReportStats::default(),
        agents,
        parts: Vec::new(),
    };
    accountant.add_time(&mut all, &report, &report.existed);
    report.all = all;
    report.parts = part::split(accountant, target, &report);
    Some(report)
}

/// Returns a target's overall statistics, and those of each agent.
fn statistics(
    history: &Replayed,
    target: &Name,
    selection: &Selection,
) -> (ReportStats, Vec<(Name, ReportStats)>) {
    let availability = |agent| ReportStats {
        uptime: history.uptime(target, agent, history.scope.window, selection),
        scheduled_ms: history.scheduled_ms(target, agent, selection),
        ..ReportStats::default()
    };
    let mut overall = availability(None);
    let mut agents = Vec::new();
    for agent in history.agents_of(target) {
        let mut agent_stats = availability(Some(agent));
        agent_stats.uptime.outages = history.measured_outages(target, agent, selection);
        for counts in history.counts(target, agent, selection) {
            agent_stats.counted.merge(counts);
        }
        let certificates =
            history.rows_of(target, agent).filter_map(|row| row.certificate.as_deref());
        agent_stats.certificate = certificates.last().cloned();

        overall.counted.merge(&agent_stats.counted);
        overall.certificate =
            worst(overall.certificate.iter().chain(&agent_stats.certificate)).cloned();
        agents.push((agent.clone(), agent_stats));
    }
    let known = history.scope.catalogue.get(target);
    if known.is_some_and(|known| !known.used_network_at(history.scope.window.until)) {
        overall.heartbeat_polls = overall.counted.probes;
    }
    (overall, agents)
}

/// Returns the titles of `targets` by name. A title that several of them share is followed by the
/// name.
fn titles(targets: &[TargetReport], catalogue: &Catalogue) -> HashMap<Name, String> {
    let mut names_by_title: HashMap<&str, Vec<&Name>> = HashMap::new();
    for target in targets {
        let known = catalogue.get(&target.label);
        if let Some(title) = known.and_then(|known| known.title_in(target.group.as_ref())) {
            names_by_title.entry(title).or_default().push(&target.name);
        }
    }
    let mut titles = HashMap::new();
    for (title, names) in names_by_title {
        for &name in &names {
            let text = if names.len() > 1 { format!("{title} ({name})") } else { title.into() };
            titles.insert(name.clone(), text);
        }
    }
    titles
}

/// Adds a suffix such as `.former` to duplicate target names, which occur when a name has been
/// reused. The target that held the name most recently keeps it unchanged.
fn make_names_unique(targets: &mut [TargetReport]) {
    let name_holders = targets.iter().filter(|target| target.name == target.label);
    let mut used_names: HashSet<Name> = name_holders.map(|target| target.name.clone()).collect();
    for target in targets.iter_mut().rev().filter(|target| target.name != target.label) {
        if used_names.contains(&target.name) {
            // Prefer the suffixed name that the target already has in `label`, because users can
            // pass that name on the command line to select the target.
            let is_label_usable =
                target.label.as_str().starts_with(&format!("{}.former", target.name))
                    && !used_names.contains(&target.label);
            target.name = if is_label_usable {
                target.label.clone()
            } else {
                former_name(&target.name, |name| used_names.contains(name))
            };
        }
        used_names.insert(target.name.clone());
    }
}

/// Returns the outages of `targets`, using the target and agent names that the report shows.
fn list_outages(accountant: &Accountant<'_>, targets: &[TargetReport]) -> Vec<Outage> {
    let Accountant { history, selection, .. } = *accountant;
    let by_label: HashMap<&Name, &TargetReport> =
        targets.iter().map(|target| (&target.label, target)).collect();
    let window = history.scope.window;
    let is_shown = |label: &Name| by_label.contains_key(label);
    let mut outages =
        history.newest_outages(usize::MAX, window, selection, &is_shown, &|_, _| true);
    for outage in &mut outages {
        let target = by_label[&outage.target];
        outage.target = target.name.clone();
        outage.agents.retain(|agent| target.agents.iter().any(|(shown, _)| shown == agent));
    }
    outages
}

/// Sums the statistics of each group or tag, sorted by its name.
fn totals<'r>(all: impl Iterator<Item = (&'r Name, &'r ReportStats)>) -> Vec<(Name, ReportStats)> {
    let mut sums: BTreeMap<Name, ReportStats> = BTreeMap::new();
    for (name, stats) in all {
        sums.entry(name.clone()).or_default().merge(stats);
    }
    sums.into_iter().collect()
}

#[cfg(test)]
mod tests;

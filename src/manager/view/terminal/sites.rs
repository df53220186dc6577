//! The tables of sites in `status` and the live view, with one line per site, worst first.
//!
//! In the short form of `status`, each group counts as a site, and so does each agent that is in no
//! group. A target is counted where the status page lists it: in its group, or else at the site of
//! which it is a device. If there is only one site, the remaining targets are that site's too.

use std::collections::HashMap;

use super::{DIM, PLAIN, StyledLine, table};
use crate::base::sort::CompactSort;
use crate::base::text;
use crate::base::text::table::{fitted_table, following_table};
use crate::base::units::{format_age, format_latency, pluralize};
use crate::fleet::Fleet;
use crate::manager::board::{AgentStatus, Devices, Snapshot, TargetStatus};
use crate::manager::view::line::{
    describe_recovery, has_problem, line_class, site_state, worst_first,
};
use crate::manager::view::tally::Tally;
use crate::model::wording::{NO_CONTACT, NOT_MEASURED};
use crate::model::{Name, Wall};

/// The site label for targets that are neither in a group nor devices of a site. The label is
/// not a valid name, so it can't clash with a real site.
const OTHERS: &str = "(others)";
const TITLES: [&str; 5] = ["SITE", "LATENCY", "USUAL", "LOSS", "INTERNET"];

/// The number of targets and agents in each state at one site. A site is a group, or an agent that
/// is in no group.
#[derive(Default)]
struct Site {
    targets: Tally,
    /// The numbers of its targets that have a problem with alerts, and any problem.
    alerting: u64,
    unhealthy: u64,
    agents: u64,
    connected: u64,
    /// The position of its worst agent among all agents, worst first.
    worst_agent: Option<usize>,
}

impl Site {
    fn add_target(&mut self, target: &TargetStatus<'_>) {
        self.targets.add(target);
        self.alerting += u64::from(target.needs_attention() && !target.is_waiting);
        self.unhealthy += u64::from(target.has_problem() && !target.is_waiting);
    }

    fn describe_agents(&self) -> String {
        match self.agents {
            0 => String::new(),
            agents if agents == self.connected => format!("{agents} connected"),
            agents => format!("{} of {agents} connected", self.connected),
        }
    }
}

/// Returns whether the line of an agent's site is measured, or was before the contact was lost.
pub(super) fn is_line_known(agent: &AgentStatus) -> bool {
    match site_state(agent) {
        NOT_MEASURED => false,
        NO_CONTACT => agent.line.usual_us.is_some(),
        _ => true,
    }
}

/// Returns a site's latency, usual latency, loss and state.
fn line_cells(agent: &AgentStatus, now: Wall) -> [String; 4] {
    let quality = agent.line.quality;
    let mut state = site_state(agent).to_string();
    if let Some(recovery) = describe_recovery(agent, now, format_age) {
        state += &format!(" {recovery}");
    } else {
        if let Some((_, Some(since))) = agent.site_problem() {
            state += &format!(" for {}", format_age(now.since(since)));
        }
        state.extend(agent.name_symptoms().map(|names| format!(": {names}")));
    }
    if agent.has_unconfirmed_loss() {
        state += ", loss unconfirmed";
    }
    state.extend(agent.describe_muting().map(|cause| format!(", {cause}")));
    let latency = quality.latency().map(|latency| format_latency(latency.p50_us));
    [latency, agent.line.usual_us.map(format_latency), quality.loss().short_percent(), Some(state)]
        .map(|cell| cell.unwrap_or_else(|| "-".to_string()))
}

fn line_row(agent: &AgentStatus, now: Wall) -> [String; 5] {
    let [latency, usual, loss, state] = line_cells(agent, now);
    [agent.title.clone(), latency, usual, loss, state]
}

/// Formats the table of all sites' lines.
pub(super) fn lines_table(snapshot: &Snapshot, width: usize) -> String {
    let rows = worst_first(&snapshot.agents).into_iter().map(|agent| line_row(agent, snapshot.now));
    fitted_table(TITLES, rows.collect(), &[], width)
}

/// Formats a table with exactly one line for each site. If it is wider than `columns`, the usual latency
/// gives way to the state.
pub(super) fn live_table(agents: &[&AgentStatus], now: Wall, columns: usize) -> String {
    let mut titles = TITLES;
    let mut rows = Vec::from_iter(agents.iter().map(|agent| line_row(agent, now)));
    for [title, ..] in &mut rows {
        *title = text::fit(title, text::width(title).min(columns / 3));
    }
    if agents.iter().all(|agent| agent.is_alone()) {
        remove_column("SITE", &mut titles, &mut rows);
    }
    if following_table(titles, rows.clone()).lines().any(|line| text::width(line) > columns) {
        remove_column("USUAL", &mut titles, &mut rows);
        for [.., state] in &mut rows {
            // The column's title has that word.
            *state = state.trim_start_matches("internet ").to_string();
        }
    }
    following_table(titles, rows)
}

fn remove_column(title: &str, titles: &mut [&str; 5], rows: &mut [[String; 5]]) {
    let Some(index) = titles.iter().position(|other| *other == title) else { return };
    titles[index] = "";
    for row in rows {
        row[index].clear();
    }
}

/// Builds the live view's table of the `count` worst sites, and one more line that counts the others.
pub(super) fn live_lines(snapshot: &Snapshot, count: usize, columns: usize) -> Vec<StyledLine> {
    let agents = worst_first(&snapshot.agents);
    let (shown, others) = agents.split_at(count.min(agents.len()));
    let text = live_table(shown, snapshot.now, columns);
    let styles =
        [PLAIN].into_iter().chain(shown.iter().map(|agent| table::style(line_class(agent))));
    let styled = text.trim_start().lines().zip(styles);
    let mut lines: Vec<_> = styled.map(|(line, style)| vec![(line.to_string(), style)]).collect();

    let more = pluralize(others.len(), "more site");
    let rest = match others.iter().filter(|agent| has_problem(agent)).count() {
        _ if others.is_empty() => String::new(),
        0 => format!("and {more}"),
        troubled => format!("and {more}, {troubled} with problems"),
    };
    lines.push(vec![(rest, DIM)]);
    lines
}

/// Formats the table of the short form, in which a group shows the line of its worst agent. Sites
/// without a problem are only counted beyond the first `healthy_max`.
pub(super) fn sites_table(
    snapshot: &Snapshot,
    fleet: &Fleet,
    devices: &Devices,
    healthy_max: usize,
    width: usize,
) -> String {
    let agents = worst_first(&snapshot.agents);
    let mut sites: HashMap<String, Site> = HashMap::new();
    for (position, agent) in agents.iter().enumerate() {
        for name in sites_of_agent(fleet, &agent.name) {
            let site = sites.entry(name.to_string()).or_default();
            site.agents += 1;
            site.worst_agent.get_or_insert(position);
            site.connected += u64::from(agent.is_connected());
        }
    }

    let groups: HashMap<_, _> = fleet.targets.iter().map(|t| t.name_and_group()).collect();
    let only_site =
        agents.first().filter(|it| it.is_only_site && fleet.groups_of(&it.name).is_empty());
    for target in snapshot.targets_by_severity() {
        let agent = devices.site_of(target.name).or(only_site.map(|agent| &agent.name));
        let name = match groups.get(target.name) {
            Some(Some(group)) => Some(*group),
            _ => agent.map(|agent| fleet.own_group(agent).unwrap_or(agent)),
        };
        let site = sites.entry(name.map_or(OTHERS, Name::as_str).to_string()).or_default();
        site.add_target(&target);
        // An agent that shares its group has a line of its own only for its devices.
        if let (Some(agent), None) = (devices.site_of(target.name), site.worst_agent) {
            site.worst_agent = agents.iter().position(|other| other.name == *agent);
        }
    }

    let mut sites: Vec<(String, Site)> = sites.into_iter().collect();
    let troubled = |site: &Site| site.worst_agent.filter(|position| has_problem(agents[*position]));
    sites.compact_sort_by_key(|(name, site)| {
        let health = (site.alerting == 0, site.unhealthy == 0);
        (troubled(site).unwrap_or(agents.len()), health, name == OTHERS, name.clone())
    });
    let kept =
        sites.partition_point(|(_, site)| troubled(site).is_some()).saturating_add(healthy_max);
    let mut rest = String::new();
    // Counting a single site would save no line.
    if sites.len().saturating_sub(kept) > 1 {
        let omitted = sites.drain(kept..).filter(|(name, _)| name != OTHERS).count();
        rest = format!("and {}\n", pluralize(omitted, "more site"));
    }
    // The last column shows a lost agent too, and needs the space more.
    let is_wide = width >= table::WIDE;
    let mut rows = Vec::new();
    for (name, site) in sites {
        let agent = site.worst_agent.map(|position| agents[position]);
        let cells = agent.map(|agent| line_cells(agent, snapshot.now));
        let [latency, usual, loss, state] = cells.unwrap_or(["-"; 4].map(String::from));
        let title = match agent.filter(|agent| agent.name.as_str() == name) {
            Some(agent) => agent.title.clone(),
            None => name.parse().map_or(name, |group| fleet.title_of(&group)),
        };
        rows.push([
            title,
            site.targets.describe_states(),
            if is_wide { site.describe_agents() } else { String::new() },
            latency,
            usual,
            loss,
            state,
        ]);
    }
    let titles = [
        "SITE",
        "TARGETS",
        if is_wide { "AGENTS" } else { "" },
        "LATENCY",
        "USUAL",
        "LOSS",
        "INTERNET",
    ];
    fitted_table(titles, rows, &["USUAL"], width) + &rest
}

/// Returns the names of the sites that the agent belongs to. Each of the agent's groups counts as a
/// site. An agent that is in no group is its own site, named after the agent.
fn sites_of_agent(fleet: &Fleet, agent: &Name) -> Vec<Name> {
    let groups = fleet.groups_of(agent);
    if groups.is_empty() { vec![agent.clone()] } else { groups }
}

//! `tcpmon-manager status`: the current state of targets and agents, from the running manager.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::net::IpAddr;
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::sort::CompactSort;
use crate::base::text::table::fitted_table;
use crate::base::text::{display_width, escape, format_list, wrap_sentences};
use crate::base::time_zone::Zone;
use crate::base::units::{format_age, format_incident_length, pluralize};
use crate::config::settings;
use crate::fleet::edit::Section;
use crate::fleet::{Fleet, FleetTarget};
use crate::manager::board::{AgentStatus, Perspective, Snapshot, State, TargetStatus};
use crate::manager::command::alert_status::alert_table;
use crate::manager::command::args::{self, DATA, JSON};
use crate::manager::command::site_status::{other_devices_note, site_status, unknown_agent};
use crate::manager::command::zone::{ZONE, command_zone};
use crate::manager::command::{control_client, empty_group, tokens};
use crate::manager::evaluate::timeline::keep_latest;
use crate::manager::history::past_outages;
use crate::manager::runtime::Core;
use crate::manager::silences::titles::resolve_current_titles;
use crate::manager::view::json;
use crate::manager::view::terminal::{
    BriefStatus, count_targets, single_agent_tables, tables, targets_table,
};
use crate::manager::{fleet_file, silences};
use crate::model::alert::Subject;
use crate::model::heartbeat::JobRun;
use crate::model::maintenance::{AGENT, Span};
use crate::model::wording::{Problem, RunResult};
use crate::model::{FailureDetail, Name};
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::{files, terminal};

/// The control request for a status that fits a terminal. Its first argument is the number of
/// lines, and those of the command follow.
pub(super) const FITTED_REQUEST: &str = "fitted status";
/// The control request for what a pipe gets in place of the live view.
pub(super) const RESULTS_REQUEST: &str = "results";
/// Maximum number of past outages shown for one target.
const OUTAGES_MAX: usize = 10;
/// Maximum number of agents that are named for one address.
const LISTED_AGENTS_MAX: usize = 4;
/// Maximum number of unhealthy targets in the menu's summary.
const SUMMARY_TARGETS_MAX: usize = 8;
/// Width of the table in the menu's summary.
const SUMMARY_COLUMNS: usize = 80;

pub const PROGRAM: Program = Program {
    name: "tcpmon-manager status",
    about: "Shows what is up and what is down now.",
    usage: &[
        "tcpmon-manager status [--all | --short | --json | --check] [--zone ZONE] [--data DIR]",
        "tcpmon-manager status TARGET|PATTERN [--json | --check] [--zone ZONE] [--data DIR]",
        "tcpmon-manager status SITE|agent:NAME [--json | --check] [--zone ZONE] [--data DIR]",
    ],
    opts: &[
        "--config FILE  the fleet file, which must be the running manager's",
        DATA,
        JSON,
        "--short  show one line for each site, and details only for what is not up",
        "--all  show every target and agent, even if they don't fit the terminal",
        ZONE,
        "--columns N  width of the tables (default: the terminal's width)",
        "--check  only check that a manager is running; the exit code is 1 if none is, if it has \
         no agent to probe its targets, or if it has nothing by the given name",
    ],
    more: "AGENTS 1/3 means that 1 of the target's 3 agents sees it in this STATE.\n\
           P95, FAIL and LOSS are the 95th percentile of latency, the share of failed probes and \
           the share of lost packets, among recent probes.\n\
           Each site has a column that shows the target's latency from there, or the reason for \
           the failure.",
    positionals_max: 1,
};

/// Forwards the `status` command to the running manager, adding the terminal's width unless
/// `--columns` is given. If the full output has too many lines for the terminal, asks for as much
/// as fits instead.
pub fn command(args: &Args) -> Result<String, EarlyExit> {
    if args.flag("--all") && args.flag("--short") {
        return Err(EarlyExit::Usage("--all can't be combined with --short".into()));
    }
    let size = io::stdout().is_terminal().then(terminal::size);
    let columns = size.map_or(usize::MAX, |size| size.columns);
    let columns_option = format!("--columns={columns}");
    let mut request = vec!["status"];
    if !args.flag("--columns") {
        request.push(&columns_option);
    }
    request.extend(args.words.iter().map(String::as_str));
    let data = args::data_dir(args)?;
    let full = control_client::send_request_or_fail(&data, &request)?;
    if let Some((named, used)) = args.get("--config").zip(args::last_fleet_path(args))
        && !fleet_file::is_same_file(named.as_ref(), &used)
    {
        let used = used.display();
        return Err(Error::new(format!("the running manager uses {used}, not {named}")).into());
    }

    // Leave one line free for the shell's prompt.
    let rows = size.map_or(usize::MAX, |size| size.rows.saturating_sub(1));
    let fits = full.lines().count() <= rows;
    let has_format_flag = ["--all", "--short", "--json"].into_iter().any(|name| args.flag(name));
    if fits || has_format_flag || !args.positionals().is_empty() {
        return Ok(full);
    }
    let rows = rows.to_string();
    let fitted = [&[FITTED_REQUEST, &rows], &request[1..]].concat();
    // Fall back to the full output if the manager is too old to know the request.
    Ok(control_client::send_request_or_fail(&data, &fitted).unwrap_or(full))
}

/// Describes in one line what the manager is monitoring.
pub fn describe_monitoring(core: &Core) -> String {
    // Briefly take the lock, so that this request doubles as a health check: a deadlocked manager
    // won't answer it.
    drop(core.board());

    let fleet = core.fleet();
    let targets = pluralize(fleet.targets.len(), "target");
    let agents = fleet.count_agents().map_or_default(|agents| format!(" from {agents}"));
    match core.fleet_path() {
        Some(path) if core.load_error().is_none() => {
            format!("monitoring {targets}{agents}, as configured in {}", path.display())
        }
        _ => format!("monitoring {targets}{agents}"),
    }
}

/// Returns the menu's summary: the fleet file, agent and target counts, refusals, and unhealthy targets.
pub fn summary(core: &Core) -> String {
    let Some(path) = core.fleet_path() else {
        return format!("No configuration is loaded{}.", control_client::service_hint(""));
    };
    let snapshot = core.snapshot_for(Perspective::Screen, core.now());
    let mut unhealthy = snapshot.targets_by_severity();
    unhealthy.retain(|target| target.has_problem());
    unhealthy.truncate(SUMMARY_TARGETS_MAX);

    let mut refusals = String::new();
    for agent in &snapshot.agents {
        if agent.link.as_ref().is_some_and(|link| link.is_revoked) {
            refusals += &format!("{} is {}\n", agent.name, agent.notes(snapshot.now).concat());
        }
        if let Some(reason) = agent.link.as_ref().and_then(|link| link.rejected.as_ref()) {
            refusals +=
                &format!("{} {}: {}\n", agent.name, Problem::Rejected.describe(), escape(reason));
        }
    }

    let connected = snapshot.connected().count();
    let agents = core.fleet().count_agents();
    let agents = agents.map_or_default(|agents| format!("{agents} ({connected} connected), "));
    let targets = count_targets(&snapshot);
    format!(
        "Configuration: {}\n{agents}{targets}\n{refusals}{}",
        path.display(),
        targets_table(&snapshot, &unhealthy, SUMMARY_COLUMNS)
    )
}

/// Like [`handle_status`], but leaves out sites and revisions if there is one agent and no group.
pub(super) fn handle_results(core: &Core, args: &Args) -> Result<String> {
    let fleet = core.fleet();
    let snapshot = core.snapshot_for(Perspective::Screen, core.now());
    if snapshot.agents.len() + snapshot.invited.len() > 1 || !fleet.groups.is_empty() {
        return handle_status(core, args, None);
    }
    let tables = single_agent_tables(&snapshot, &core.receivers.all(), &core.exports.rows());
    Ok(notices(core, &snapshot) + &tables)
}

/// Handles the `status` command in the running manager, and shortens the status of the whole fleet to
/// `rows` lines, if given. With `--check`, it fails if the fleet has targets but no agents, or nothing
/// that the argument selects.
pub fn handle_status(core: &Core, args: &Args, rows: Option<usize>) -> Result<String> {
    let fleet = core.fleet();
    let selectors = resolve_current_titles(args.positionals(), &fleet)?;
    if args.flag("--check") {
        if let [selector] = &selectors[..] {
            narrow(&mut core.snapshot(core.now()), selector, &fleet)?;
        }
        let description = describe_monitoring(core);
        return match core.fleet().no_agent_warning() {
            Some(problem) => Err(Error::new(problem)),
            None => Ok(description + "\n"),
        };
    }

    let perspective = if args.flag("--json") { Perspective::Measured } else { Perspective::Screen };
    let mut snapshot = core.snapshot_for(perspective, core.now());
    snapshot.zone = command_zone(args, &fleet)?;
    let receivers = core.receivers.all();
    let exports = core.exports.rows();
    if args.flag("--json") {
        if let [selector] = &selectors[..] {
            narrow(&mut snapshot, selector, &fleet)?;
        }
        return Ok(json::status(&snapshot, &receivers, &exports));
    }

    let columns =
        args.parsed("--columns", |text| text.parse().map_err(|_| "expected a number".into()))?;
    let columns = columns.unwrap_or(usize::MAX);
    if let [selector] = &selectors[..] {
        return Ok(wrap_sentences(&selected_status(core, snapshot, selector, columns)?, columns));
    }

    let out = wrap_sentences(&notices(core, &snapshot), columns);
    if rows.is_none() && !args.flag("--short") {
        return Ok(out + &tables(&snapshot, &receivers, &exports, columns));
    }

    let devices = core.board().devices(&fleet);
    let brief = BriefStatus {
        snapshot: &snapshot,
        fleet: &fleet,
        devices: &devices,
        receivers: &receivers,
        exports: &exports,
        width: columns,
    };
    let text = match rows {
        Some(rows) => brief.fitted(rows.saturating_sub(out.lines().count())),
        None => brief.short(),
    };
    Ok(out + &text)
}

/// Returns the warnings about the configuration that precede the tables.
fn notices(core: &Core, snapshot: &Snapshot) -> String {
    let fleet = core.fleet();
    let mut out = load_failure_notice(core).unwrap_or_default();
    let mut warnings = Vec::from_iter(fleet.unprobed_warning());
    warnings.extend(core.placement_warnings(&fleet.targets));
    let token_file = core.token_file.get().map(|file| file.as_path());
    warnings.extend(tokens::duplicate_warnings(&fleet, token_file));
    if !warnings.is_empty() {
        out += &(warnings.join("\n") + "\n\n");
    }
    if let Some(hint) = local_probing_hint(core, &snapshot.agents) {
        out += &format!("{hint}\n\n");
    }
    out
}

/// Returns a hint on how to probe from this host, if the fleet has targets but all of its `agents`
/// are disconnected.
pub fn local_probing_hint(core: &Core, agents: &[AgentStatus]) -> Option<String> {
    let fleet = core.fleet();
    let is_gone =
        |agent: &AgentStatus| agent.is_lost && !agent.is_connected() && !agent.is_outdated();
    let has_built_in = fleet.has_built_in_agent();
    if fleet.targets.is_empty() || has_built_in || !agents.iter().all(is_gone) {
        return None;
    }
    Some(format!(
        "there is no contact with any agent, so check that they run; to probe from this host too, \
         run: {}",
        hint::manager("set --fleet local=true")
    ))
}

/// If the fleet file was rejected, returns a notice that gives the reason and explains how to
/// restore the last valid version.
fn load_failure_notice(core: &Core) -> Option<String> {
    let error = core.load_error()?;
    let copy = fleet_file::copy_path(core.data());
    let path = core.fleet_path().unwrap_or_default();
    let command = if files::exists(&path) {
        control_client::restore_command(&copy, &path)
    } else {
        control_client::recreate_command(&copy, &path)
    };
    Some(format!(
        "{error}\n\
         This file is not loaded; the previous configuration stays active. To restore it:\n  {command}\n\n"
    ))
}

/// Returns the details of the target whose name or address is `selector`, or of the site that it
/// names. Any other `selector` is taken as a pattern that filters the status tables.
fn selected_status(
    core: &Core,
    mut snapshot: Snapshot,
    selector: &str,
    columns: usize,
) -> Result<String> {
    let fleet = core.fleet();
    for target in snapshot.targets_by_severity() {
        if target.name.as_str() == selector || target.address.to_string() == selector {
            return Ok(target_details(core, &snapshot, &target, columns));
        }
    }

    if let Some(name) = selected_agent(selector, &fleet) {
        return site_status(core, &snapshot, name, columns);
    }

    narrow(&mut snapshot, selector, &fleet)?;
    let mut note = empty_group::notes(&[selector.to_string()], &fleet);
    if note.is_empty() {
        note.extend(other_devices_note(core, selector));
    }
    // No agent has a row for these targets, so the tables lack them.
    let selection = silences::select_part(&[selector.to_string()], &fleet)?;
    let waiting =
        fleet.targets.iter().filter(|it| it.is_waiting() && selection.has_target(&it.name));
    for warning in core.placement_warnings(&Vec::from_iter(waiting.cloned())) {
        note += &format!("{warning}\n");
    }
    let separator = if note.is_empty() { "" } else { "\n" };
    Ok(tables(&snapshot, &[], &[], columns) + separator + &note)
}

/// Returns the agent that `selector` stands for: `agent:NAME`, or the name of a site unless a target
/// has that name.
fn selected_agent<'a>(selector: &'a str, fleet: &'a Fleet) -> Option<&'a str> {
    if fleet.targets.iter().any(|target| target.name.as_str() == selector) {
        return None;
    }
    selector.strip_prefix(AGENT).or_else(|| fleet.find_site(selector).map(Name::as_str))
}

/// Reduces `snapshot` to the targets and agents that `selector` selects. That is a target's name or
/// address, a pattern, or a site.
///
/// # Errors
///
/// Fails if the fleet has nothing that matches.
fn narrow(snapshot: &mut Snapshot, selector: &str, fleet: &Fleet) -> Result<()> {
    if let Some(name) = selected_agent(selector, fleet) {
        let unknown = unknown_agent(snapshot, name);
        snapshot.rows.retain(|row| row.agent.as_str() == name);
        snapshot.agents.retain(|agent| agent.name.as_str() == name);
        snapshot.invited.retain(|(agent, _)| agent.as_str() == name);
        let is_known = !snapshot.agents.is_empty() || !snapshot.invited.is_empty();
        return if is_known { Ok(()) } else { Err(unknown) };
    }

    let selection = silences::select_part(&[selector.to_string()], fleet)?;
    snapshot
        .rows
        .retain(|row| selection.has_target(&row.target) && selection.has_agent(&row.agent));
    snapshot.agents.retain(|agent| selection.has_agent(&agent.name));
    snapshot.invited.retain(|(agent, _)| selection.has_agent(agent));
    Ok(())
}

/// Formats one target's state, failing agents, recent outages, alert receivers and settings.
fn target_details(
    core: &Core,
    snapshot: &Snapshot,
    target: &TargetStatus<'_>,
    columns: usize,
) -> String {
    let mut failures = Vec::new();
    for row in target.rows.iter().filter(|row| row.why.is_some() && !target.is_waiting) {
        let since = row.since.filter(|_| row.state == State::Down);
        let duration = since.map_or("-".to_string(), |since| format_age(snapshot.now.since(since)));
        let agent = snapshot.agents.iter().find(|agent| agent.name == row.agent);
        let site = agent.map_or(row.agent.as_str(), AgentStatus::short_title);
        failures.push([
            site.to_string(),
            duration,
            FailureDetail::without_excuse(&row.text).to_string(),
        ]);
    }

    let notes = core.board().notes_of(target.name);
    let outages = outage_rows(core, target.name, snapshot);
    let outage_title = format!("OUTAGE ({})", snapshot.zone);

    let fleet = core.fleet();
    let subjects = [Subject::Target, Subject::Locations, Subject::Certificate]
        .map(|subject| subject(target.name.clone()));

    let url = core.describe_heartbeat_url(target.name).map(|line| format!("\n{line}\n"));

    let probers = fleet.target(target.name).map(|configured| {
        let mut lines = vec![core.describe_probers(configured)];
        lines.extend(core.placement_warnings(std::slice::from_ref(configured)));
        lines.join("\n")
    });

    targets_table(snapshot, std::slice::from_ref(target), columns)
        + &probers.map_or_default(|probers| format!("\n{probers}\n"))
        + &describe_resolution(core, target.name)
        + &describe_check(&fleet, target, &snapshot.zone)
        + &url.unwrap_or_default()
        + &fitted_table(["FAILS FROM", "FOR", "WHY"], failures, &[], columns)
        + &fitted_table(["UP FROM", "NOTE"], notes, &[], columns)
        + &fitted_table([&outage_title, "UNTIL", "LASTED", "WHY"], outages, &[], columns)
        + &alert_table(core, &subjects, columns)
        + &settings_table(&fleet, target.name, columns)
}

/// Returns a line for each address that the target's host name has resolved to, with its agents.
fn describe_resolution(core: &Core, target: &Name) -> String {
    let mut agents: BTreeMap<IpAddr, Vec<Name>> = BTreeMap::new();
    for (agent, address) in core.board().resolved_addresses(target) {
        agents.entry(address).or_default().push(agent);
    }
    let lines = agents.iter().map(|(address, agents)| {
        format!("resolved to {address} by {}\n", format_list(agents, LISTED_AGENTS_MAX))
    });
    lines.collect()
}

/// Formats a target's effective settings and their meanings. If that table is wider than `columns`,
/// lists only the settings that differ from the defaults, because its wrapped lines would push the
/// target's state off the screen.
fn settings_table(fleet: &Fleet, target: &Name, columns: usize) -> String {
    let Some(index) = fleet.targets.iter().position(|other| other.name == *target) else {
        return String::new();
    };
    let mut effective = settings(&fleet.in_force(&fleet.targets[index]));
    let has_certificate = fleet.targets[index].may_see_certificate();
    let applies = |key: &str| has_certificate || !matches!(key, "cert" | "cert_days");
    effective.retain(|[key, value, _]| value != "-" && applies(key));
    let full = fitted_table(["SETTING", "VALUE", "MEANING"], effective, &[], usize::MAX);
    if full.lines().all(|line| display_width(line) <= columns) {
        return full;
    }

    let written = fleet.written_settings(Section::Target, index).into_iter();
    let listed = written.filter(|it| it.key != "name" && applies(&it.key));
    let rows = listed.map(|it| [it.key, it.value]).collect();
    fitted_table(["SETTING", "VALUE"], rows, &[], columns)
}

/// Returns the start, end, length and cause of a target's latest outages, the newest first.
fn outage_rows(core: &Core, target: &Name, snapshot: &Snapshot) -> Vec<[String; 4]> {
    let ended = core.board().ended(target).into_iter();
    let mut outages: Vec<Span> = ended.map(|it| it.span()).collect();
    outages.compact_sort_by_key(|outage| outage.from);
    keep_latest(&mut outages, OUTAGES_MAX);
    let causes = past_outages::causes(core.data(), &core.fleet(), target, &outages, snapshot.now);
    let mut rows = Vec::new();
    for (index, &span @ Span { from, until }) in outages.iter().enumerate().rev() {
        let uncounted = Duration::from_millis(core.board().uncounted_ms(target, span));
        let lasted = format_incident_length(until.since(from).saturating_sub(uncounted));
        let why = match causes.as_ref().map(|causes| &causes[index]) {
            Ok(Some(cause)) => FailureDetail::without_destination(&cause.text),
            Ok(None) => String::new(),
            Err(error) => format!("not known: {error}"),
        };
        let [from, until] = [from, until].map(|at| snapshot.zone.local(at).compact());
        rows.push([from, until, lasted, why]);
    }
    rows
}

/// Returns lines that say what a target's check does, and when a heartbeat's job ran and is due.
fn describe_check(fleet: &Fleet, target: &TargetStatus<'_>, zone: &Zone) -> String {
    let mut facts = fleet.target(target.name).map_or_default(FleetTarget::describe_check);
    for row in &target.rows {
        let describe =
            |run: JobRun| format!("{}, {}", zone.local(run.at), RunResult::of(run).as_str());
        facts.extend(row.last_run.map(|run| ("Last run", describe(run))));
        facts.extend(row.next_due.map(|due| ("Next run due", zone.local(due).to_string())));
    }
    let lines =
        facts.iter().map(|(label, value)| format!("{}: {}\n", label.to_lowercase(), escape(value)));
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn a_target_comes_before_a_site_of_the_same_name() {
        for (target, expected) in [("tv", Some("pi")), ("mum", None)] {
            let text = format!(
                r#"{{"agents":[{{"name":"pi","dials_in":true}}],
                "groups":[{{"name":"mum","agents":["pi"]}}],"targets":["{target} h:1"]}}"#
            );
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
            assert_eq!(selected_agent("mum", &fleet), expected);
            assert_eq!(selected_agent("agent:pi", &fleet), Some("pi"));
        }
    }

    #[test]
    fn a_narrow_terminal_gets_only_the_settings_that_differ_from_the_defaults() {
        let text = r#"{"targets": [{"name": "web", "address": "h:80",
            "script": {"preset": "http", "headers": {"X-Key": "secret"}, "body": "Hello"}}]}"#;
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        let name = &fleet.targets[0].name;
        let expected = concat!(
            "\n",
            "SETTING        VALUE\n",
            "address        h:80\n",
            "script         http\n",
            "headers.X-Key  ***\n",
            "body           Hello\n",
        );
        assert_eq!(settings_table(&fleet, name, 80), expected);
        assert!(settings_table(&fleet, name, usize::MAX).contains("\ndown_after "));
    }
}

//! The `/metrics` endpoint, which covers targets, agents, histories, receivers and the process.
//! `/metrics/short` omits the counters for each pair of target and agent, which make up most of the
//! output.
//!
//! Apart from one series per site for its addresses, label values come only from the fleet file,
//! which bounds their cardinality. After a restart, a series is omitted until its value is known.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use super::{View, Web, open_problems};
use crate::fleet::Catalogue;
use crate::manager::alerts::receiver::Receiver;
use crate::manager::board::{AgentStatus, BoardView, LinkState, RowStatus, State, TargetStatus};
use crate::manager::evaluate::site::LineState;
use crate::manager::export::ExportRow;
use crate::manager::history::sites::SiteReport;
use crate::manager::history::trends::{TrendData, WINDOWS, last_days};
use crate::manager::history::uptime::Uptime;
use crate::model::metrics::{self, Exposition, Labels, Metric, Samples, one, seconds, write_rows};
use crate::model::stats::RecentStats;
use crate::model::symptom::Grade;
use crate::model::{Name, Wall};
use crate::net::http::reply::Reply;
use crate::sys::files::write_process_metrics;
use crate::sys::threads::lock;

/// Renders all metrics. The counters for each pair of target and agent are included only if
/// `with_row_counters` is set.
pub fn render(web: &Web, view: &View, with_row_counters: bool) -> Reply {
    let _guard = lock(&web.copying);
    let mut snapshot = web.full_snapshot(view);
    // Just after the manager starts, omit the target and agent states while it is still waiting for
    // the agents' first reports.
    if web.core.board().has_just_started(view.now) {
        snapshot.rows.clear();
        snapshot.agents.clear();
    }
    let targets = snapshot.targets();
    let rows: Vec<&RowStatus> = targets.iter().flat_map(|status| &status.rows).copied().collect();

    let absent = snapshot.agents.iter().filter(|it| !it.is_connected() || it.uplink_down.is_some());
    let absent_agents: HashSet<&Name> = absent.map(|agent| &agent.name).collect();

    let mut out = Exposition::default();
    let labels = |target| target_labels(view, target);
    out.write(&targets, labels, |target| target_metrics(view, target, &absent_agents));
    out.write(&rows, |row| row_labels(row).to_vec(), |row| row_metrics(row));
    if !with_row_counters {
        write_expiries(&mut out, &rows);
    }
    out.write(&targets, labels, heartbeat_metrics);
    out.single(
        "tcpmon_fleet_file_rejected gauge Whether the fleet file is rejected, so that an earlier version is active.",
        f64::from(snapshot.rejection.is_some()),
    );
    write_problems(&mut out, web);
    write_addresses(&mut out, &snapshot.agents);
    write_history_sizes(&mut out, web);

    let receivers = web.core.receivers.all();
    out.write(
        &receivers,
        |receiver| vec![("receiver", receiver.rule.name.as_str())],
        receiver_metrics,
    );
    let exports = web.core.exports.rows();
    out.write(&exports, |(rule, _)| vec![("export", rule.name.as_str())], export_metrics);
    write_process_metrics(&mut out, "tcpmon-manager", web.started);

    let trend_data = web.trends.lock_data();
    let mut skipped: HashMap<&Name, u64> = HashMap::new();
    for ((agent, _), row) in &trend_data.counters.rows {
        *skipped.entry(agent).or_default() += row.skipped();
    }
    out.write(&snapshot.agents, agent_labels, |agent| {
        let skipped = skipped.get(&agent.name).copied().unwrap_or_default();
        agent_metrics(agent, trend_data.is_complete.then_some(skipped))
    });
    out.write(&snapshot.agents, agent_labels, |agent| site_metrics(agent, &trend_data, view.now));
    out.single(
        "tcpmon_history_read_complete gauge Whether the whole history is read.",
        f64::from(trend_data.is_complete),
    );
    // Omit the counters until the whole history has been read, because partial values would look
    // like a counter reset.
    if trend_data.is_complete {
        out.single(
            "tcpmon_history_missing_records counter Records damaged or lost.",
            trend_data.missing as f64,
        );
        if with_row_counters {
            write_row_counters(&mut out, &rows, &trend_data);
        }
    }
    Reply::new(metrics::CONTENT_TYPE, out.finish())
}

/// Writes the open problems and the former names of their targets, which must agree after a rename.
fn write_problems(out: &mut Exposition, web: &Web) {
    let fleet = web.core.fleet();
    let now = web.core.now();
    let board = web.core.board();
    let problems = open_problems::find(&BoardView { board: &board, now }, &fleet);
    let catalogue = Arc::clone(&board.catalogue);
    drop(board);
    open_problems::write(out, &problems, &fleet);
    write_former_names(out, &catalogue);
}

/// Writes the former names of targets, with which alert rules follow a rename. A name is left out
/// once another target has taken it.
fn write_former_names(out: &mut Exposition, catalogue: &Catalogue) {
    let mut renames = BTreeMap::new();
    for target in catalogue.targets().filter(|target| target.is_listed()) {
        for name in target.names().filter(|name| *name != target.name()) {
            if !renames.contains_key(name) && catalogue.was_last_to_have(target, name) {
                renames.insert(name, target.name());
            }
        }
    }
    let header = "tcpmon_target_renamed gauge 1 for each former name of a target, in `was`.";
    out.write(
        &Vec::from_iter(renames),
        |(was, name)| vec![("target", name.as_str()), ("was", was.as_str())],
        |_| vec![(header, flag(true))],
    );
}

fn write_history_sizes(out: &mut Exposition, web: &Web) {
    let header = "tcpmon_history_size_bytes gauge Size of an agent's history on disk.";
    out.write(
        &web.core.history_bytes(),
        |(agent, _)| vec![("agent", agent.as_str())],
        |(_, bytes)| vec![(header, count(*bytes))],
    );
    out.single(
        "tcpmon_history_limit_bytes gauge Limit of all histories together.",
        web.core.options.history_limit as f64,
    );
}

/// Writes the counters for each pair of target and agent. They are zero if the pair has no history
/// yet.
fn write_row_counters(out: &mut Exposition, rows: &[&RowStatus], trend_data: &TrendData) {
    let zero = Arc::default();
    let mut labelled = Vec::new();
    for row in rows {
        let key = (row.agent.clone(), row.target.clone());
        let counters = trend_data.counters.rows.get(&key).unwrap_or(&zero);
        labelled.push((row_labels(row), &**counters));
    }
    write_rows(out, &labelled);
}

fn flag(value: bool) -> Samples<'static> {
    one(Some(f64::from(value)))
}

fn count(number: u64) -> Samples<'static> {
    one(Some(number as f64))
}

fn unix_seconds(at: Wall) -> f64 {
    (at.0 / 1000) as f64
}

fn quantiles(latest: &RecentStats) -> Samples<'static> {
    let quantiles = [("0.5", latest.p50_us), ("0.95", latest.p95_us)].into_iter();
    quantiles.filter_map(|(label, us)| Some((Some(("quantile", label)), seconds(us?)))).collect()
}

/// Returns a sample of 1 if the target is responding, or 0 if it is not. Returns no sample if the
/// target's state is stale or unknown.
fn up(state: State) -> Samples<'static> {
    one(match state {
        State::Up | State::Slow => Some(1.0),
        State::Down | State::Unreachable => Some(0.0),
        State::Stale | State::Unknown => None,
    })
}

/// Returns a sample for each window with observed time. `uptime_of` is given its length in days.
fn uptimes(uptime_of: impl Fn(u32) -> Uptime) -> Samples<'static> {
    let windows = WINDOWS.into_iter().map(|(window, days)| (window, uptime_of(days)));
    let observed = windows.filter(|(_, uptime)| uptime.known_ms > 0);
    observed.map(|(window, uptime)| (Some(("window", window)), uptime.share().fraction())).collect()
}

fn target_labels<'v>(view: &'v View, status: &TargetStatus<'v>) -> Labels<'v> {
    let mut labels = vec![("target", status.name.as_str())];
    let target = view.find(status.name.as_str());
    let group = target.and_then(|target| view.group(target));
    labels.extend(group.map(|group| ("group", group.as_str())));
    labels
}

/// Returns the metrics for a target's overall state, uptime and latency. An uptime window is
/// omitted if the target was never observed in it. Locks the trend data, so the caller must not
/// hold that lock.
fn target_metrics(
    view: &View,
    status: &TargetStatus<'_>,
    absent_agents: &HashSet<&Name>,
) -> Vec<Metric<'static>> {
    let listed = view.operator.as_ref().zip(view.find(status.name.as_str()));
    let is_paused = listed.is_some_and(|(operator, target)| operator.config(target).paused);
    let is_cut_off = status.rows.iter().all(|row| absent_agents.contains(&row.agent));
    let states =
        State::ALL.map(|state| (Some(("state", state.as_str())), f64::from(state == status.state)));

    let uptimes = uptimes(|days| view.uptime(status.name, None, days));

    let latency_header =
        "tcpmon_target_latency_seconds summary Quantiles of the latest 128 results of each agent.";
    vec![
        ("tcpmon_target_state gauge 1 for the state that a target is in.", states.to_vec()),
        ("tcpmon_target_uptime_ratio gauge Uptime over 24 hours, 7 and 30 days.", uptimes),
        ("tcpmon_target_up gauge Whether the target answers, over all agents.", up(status.state)),
        ("tcpmon_target_flapping gauge Whether the target is flapping.", flag(status.flapping)),
        ("tcpmon_target_muted gauge Whether the target is muted.", flag(status.muted.is_some())),
        ("tcpmon_target_paused gauge Whether the target is paused.", flag(is_paused)),
        (
            "tcpmon_target_cut_off gauge Whether all its agents have lost contact or their line.",
            flag(is_cut_off),
        ),
        (
            "tcpmon_target_cert_due gauge Whether its certificate expires soon or is invalid.",
            one(status.certificate.map(|_| f64::from(status.cert_due))),
        ),
        (latency_header, quantiles(&status.latest)),
    ]
}

/// Writes the expiry of each certificate that an agent has seen. The row counters include this too.
fn write_expiries(out: &mut Exposition, rows: &[&RowStatus]) {
    let expiries: Vec<(&RowStatus, Wall)> =
        rows.iter().filter_map(|row| Some((*row, row.certificate.as_ref()?.until))).collect();
    out.write(
        &expiries,
        |(row, _)| row_labels(row).to_vec(),
        |(_, until)| vec![(metrics::CERT_EXPIRY_HEADER, one(Some(unix_seconds(*until))))],
    );
}

/// Returns the metrics that only a heartbeat has values for.
fn heartbeat_metrics<'t>(status: &TargetStatus<'_>) -> Vec<Metric<'t>> {
    let is_heartbeat = status.address.kind.is_heartbeat();
    let latest = status.rows.iter().filter_map(|row| row.last_run).map(|run| run.at).max();
    vec![
        (
            "tcpmon_heartbeat_last_check_in_timestamp_seconds gauge When the job last checked in, in Unix time.",
            one(latest.map(unix_seconds)),
        ),
        (
            "tcpmon_heartbeat_waiting gauge Whether a new heartbeat awaits its first check-in.",
            one(is_heartbeat.then(|| f64::from(status.is_waiting))),
        ),
    ]
}

fn row_labels(row: &RowStatus) -> [(&'static str, &str); 2] {
    [("target", row.target.as_str()), ("agent", row.agent.as_str())]
}

/// Returns the metrics for one target as seen by one agent.
fn row_metrics(row: &RowStatus) -> Vec<Metric<'_>> {
    let mut latest_seconds = None;
    let mut failure = Vec::new();
    // Omit the latency and the failure reason if the last result is stale.
    if row.state != State::Stale {
        match row.why {
            None => latest_seconds = row.us.map(seconds),
            Some(reason) => failure.push((Some(("reason", reason.as_str())), 1.0)),
        }
    }

    let latency_header =
        "tcpmon_probe_latency_seconds summary Quantiles of an agent's latest 128 results.";
    vec![
        ("tcpmon_probe_up gauge Whether a target answers as one agent sees it.", up(row.state)),
        ("tcpmon_probe_latest_seconds gauge How long the latest answer took.", one(latest_seconds)),
        ("tcpmon_probe_failing gauge Why the latest probe failed.", failure),
        (latency_header, quantiles(&row.recent_stats())),
    ]
}

/// Returns the metrics for an agent's connection, clock, backlog and configuration. The count of
/// `skipped` probes is `None` until the whole history has been read.
fn agent_metrics(agent: &AgentStatus, skipped: Option<u64>) -> Vec<Metric<'static>> {
    let LinkState { connected, clock_offset_ms, to_fetch, spool_error, pending, rejected, .. } =
        agent.link.clone().unwrap_or_default();
    let offset = one(clock_offset_ms.map(|ms| ms as f64 / 1e3));
    let uplink_down = flag(agent.uplink_down.is_some());
    let trouble = flag(!spool_error.is_empty());
    let rejected = flag(rejected.is_some());
    let skipped = skipped.map_or_default(count);
    vec![
        ("tcpmon_agent_connected gauge Whether the agent is connected.", flag(connected)),
        ("tcpmon_agent_muted gauge Whether the agent's group is muted.", flag(agent.is_muted)),
        (
            "tcpmon_agent_alert_held gauge Whether the agent has a problem that is not worth an alert yet.",
            flag(agent.is_alert_held),
        ),
        ("tcpmon_agent_uplink_down gauge Whether the agent's line is down.", uplink_down),
        ("tcpmon_agent_clock_offset_seconds gauge How far the agent's clock is ahead.", offset),
        ("tcpmon_agent_backlog_records gauge Records still to fetch.", count(to_fetch)),
        ("tcpmon_agent_skipped_probes counter Probes skipped.", skipped),
        ("tcpmon_agent_spool_trouble gauge Whether the agent cannot store results.", trouble),
        ("tcpmon_agent_config_pending gauge Whether its configuration is pending.", flag(pending)),
        ("tcpmon_agent_config_rejected gauge Whether its configuration was rejected.", rejected),
    ]
}

/// Returns the metrics for a site's uptime and its line. Whatever is unknown is omitted.
fn site_metrics(agent: &AgentStatus, trend_data: &TrendData, now: Wall) -> Vec<Metric<'static>> {
    let line = &agent.line;
    let states = LineState::ALL
        .map(|state| (Some(("state", state.as_str())), f64::from(state == line.state)));
    let alerts = Grade::ALL
        .map(|grade| (Some(("grade", grade.as_str())), f64::from(agent.line_alert == Some(grade))));
    let latency = line.quality.latency();
    let p50 = one(latency.map(|latency| seconds(latency.p50_us)));
    let jitter = one(latency.and_then(|latency| latency.jitter_us).map(seconds));
    let loss = line.quality.loss();
    let is_confirmed = one((loss.1 > 0).then(|| f64::from(!line.quality.is_unconfirmed())));
    let loss = one((loss.1 > 0).then(|| loss.fraction()));

    let timeline = trend_data.past.site(&agent.name, now);
    let uptime = |days| SiteReport::new(agent.name.clone(), &timeline, last_days(days, now)).uptime;
    let uptimes = if trend_data.is_complete { uptimes(uptime) } else { Vec::new() };
    vec![
        ("tcpmon_site_uptime_ratio gauge A site's uptime over 24 hours, 7 and 30 days.", uptimes),
        ("tcpmon_line_state gauge 1 for the state that a site's line is in.", states.to_vec()),
        ("tcpmon_line_alert gauge 1 for the grade of a line's open alert.", alerts.to_vec()),
        ("tcpmon_line_latency_seconds gauge The line's recent median latency.", p50),
        ("tcpmon_line_jitter_seconds gauge The line's recent jitter.", jitter),
        ("tcpmon_line_loss_ratio gauge The line's recent packet loss.", loss),
        ("tcpmon_line_loss_confirmed gauge Whether two hosts confirm the loss.", is_confirmed),
        (
            "tcpmon_line_backup gauge Whether the site is on its backup line.",
            one(line.is_backup.map(f64::from)),
        ),
    ]
}

/// Writes the addresses of the sites as labels, with an empty value for an unknown one.
fn write_addresses(out: &mut Exposition, agents: &[AgentStatus]) {
    let mut rows = Vec::new();
    for agent in agents {
        let addresses = [agent.line.provider, agent.line.public_address];
        if addresses != [None, None] {
            let texts = addresses.map(|address| address.map_or_default(|ip| ip.to_string()));
            rows.push((&agent.name, texts));
        }
    }
    let header = "tcpmon_line_addresses gauge 1, with a site's last known addresses as labels.";
    out.write(
        &rows,
        |(agent, [provider, public])| {
            vec![("agent", agent.as_str()), ("provider", provider), ("public_address", public)]
        },
        |_| vec![(header, flag(true))],
    );
}

fn receiver_metrics(receiver: &Receiver) -> Vec<Metric<'_>> {
    vec![
        ("tcpmon_alert_delivered counter Messages delivered.", count(receiver.state.delivered)),
        ("tcpmon_alert_failing gauge Whether deliveries fail.", flag(receiver.failure().is_some())),
    ]
}

fn export_metrics((_, progress): &ExportRow) -> Vec<Metric<'_>> {
    vec![
        ("tcpmon_export_failing gauge Whether deliveries fail.", flag(progress.failing.is_some())),
        ("tcpmon_export_delivered_results counter Results delivered.", count(progress.delivered)),
        ("tcpmon_export_missed_records counter Records deleted unsent.", count(progress.missed)),
        ("tcpmon_export_refused_results counter Results refused.", count(progress.refused)),
    ]
}

fn agent_labels(agent: &AgentStatus) -> Labels<'_> {
    vec![("agent", agent.name.as_str())]
}

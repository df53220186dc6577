//! Plain-text tables, without escape sequences, for `status` and the menu.

use std::cmp::Reverse;

use super::sites::{is_line_known, lines_table, live_table};
use super::{Colour, agent_notes, count_targets, draw_line, table};
use crate::base::sort::CompactSort;
use crate::base::text::table::fitted_table;
use crate::base::text::{Join, list_if_any};
use crate::base::units::{format_age, format_count};
use crate::base::{hint, text};
use crate::manager::alerts::receiver::Receiver;
use crate::manager::board::{AgentStatus, Snapshot, TargetStatus};
use crate::manager::export::ExportRow;
use crate::manager::view::line::{GOOD_AGAIN, current_loss, good_since, has_problem, worst_first};
use crate::model::Wall;

/// Maximum number of names in the note that lists agents with no router to ping. Such agents can
/// only guess whether their own network works.
const GUESSING_NAMES_MAX: usize = 3;

/// Formats the complete output of `status`. The snapshot must contain the per-agent status of every
/// target.
///
/// The targets come last, and the unhealthy ones last among them, so that those stay visible when
/// the output scrolls. On a terminal, the devices that are off follow those that are up.
pub fn tables(
    snapshot: &Snapshot,
    receivers: &[Receiver],
    exports: &[ExportRow],
    width: usize,
) -> String {
    let mut targets = snapshot.targets_by_severity();
    let is_terminal = width != usize::MAX;
    targets
        .compact_sort_by_key(|target| (Reverse(target.concern()), is_terminal && is_off(target)));
    let empty_note =
        if snapshot.total + snapshot.unassigned == 0 { "The fleet has no targets.\n" } else { "" };
    let tables = [
        agents_table(snapshot, |_| true, width),
        lines_table(snapshot, width),
        unmonitored_note(snapshot),
        guessing_note(snapshot),
        receivers_table(receivers, snapshot.now, width),
        exports_table(exports, snapshot.now, width),
        targets_table(snapshot, &targets, width) + empty_note,
    ];
    join_tables(&tables, width)
}

/// Returns whether a target is a device that may be off, and doesn't answer.
pub(super) fn is_off(target: &TargetStatus<'_>) -> bool {
    target.has_alerts_off && !target.state.responds()
}

/// Formats what a pipe gets in place of the live view, if there is one agent and no group.
pub fn single_agent_tables(
    snapshot: &Snapshot,
    receivers: &[Receiver],
    exports: &[ExportRow],
) -> String {
    let width = usize::MAX;
    let mut summary = count_targets(snapshot) + "\n";
    for note in agent_notes(snapshot, usize::MAX) {
        summary += &format!("{}\n", text::escape(&note));
    }
    let has_line = snapshot.agents.iter().any(is_line_known);
    let tables = [
        summary,
        if has_line {
            live_table(&worst_first(&snapshot.agents), snapshot.now, width)
        } else {
            String::new()
        },
        receivers_table(receivers, snapshot.now, width),
        exports_table(exports, snapshot.now, width),
        targets_table(snapshot, &snapshot.targets_by_severity(), width),
    ];
    join_tables(&tables, width)
}

/// Formats what is wrong with agents, receivers and exports, and leaves out those that work.
pub(super) fn problem_tables(
    snapshot: &Snapshot,
    receivers: &[Receiver],
    exports: &[ExportRow],
    width: usize,
) -> String {
    let mut receivers = receivers.to_vec();
    receivers.retain(|receiver| {
        receiver.failure().is_some() || !receiver.refused_recipients().is_empty()
    });
    let mut exports = exports.to_vec();
    exports.retain(|(_, progress)| progress.failing.is_some());

    let tables = [
        agents_table(snapshot, has_problem, width),
        unmonitored_note(snapshot),
        guessing_note(snapshot),
        receivers_table(&receivers, snapshot.now, width),
        exports_table(&exports, snapshot.now, width),
    ];
    join_tables(&tables, width)
}

/// Joins the non-empty tables, separated by blank lines, and wraps the notes among them.
pub(super) fn join_tables(tables: &[String], width: usize) -> String {
    let tables = tables.iter().map(|table| table.trim_start()).filter(|table| !table.is_empty());
    text::wrap_sentences(&tables.join("\n"), width)
}

/// Formats a table of `targets` at most `columns` wide, or an empty string if there are none.
pub fn targets_table(snapshot: &Snapshot, targets: &[TargetStatus<'_>], columns: usize) -> String {
    let mut out = String::new();
    if targets.is_empty() {
        return out;
    }
    for line in &table::lines(snapshot, targets, columns, table::Purpose::Status) {
        draw_line(line, columns, Colour::Off, &mut out);
        out.truncate(out.trim_end().len());
        out += "\n";
    }
    out
}

/// Lists the agents for which `is_listed` is true, and those that have yet to join.
fn agents_table(
    snapshot: &Snapshot,
    is_listed: impl Fn(&AgentStatus) -> bool,
    width: usize,
) -> String {
    let listed = worst_first(&snapshot.agents).into_iter().filter(|agent| is_listed(agent));
    let mut rows: Vec<_> = listed.map(|agent| agent_row(agent, snapshot.now)).collect();
    for (name, can_join) in &snapshot.invited {
        let state = if *can_join {
            "invited, not joined yet"
        } else {
            "its invitation has expired: invite it again"
        };
        rows.push([name.as_str(), "-", "-", state].map(str::to_string));
    }
    fitted_table(["AGENT", "SEEN", "REVISION", "STATE"], rows, &[], width)
}

/// Returns a note about the sites whose line isn't monitored, with the remedy.
fn unmonitored_note(snapshot: &Snapshot) -> String {
    let unmonitored = snapshot.agents.iter().filter(|agent| agent.is_line_unmonitored);
    let Some(sites) = list_if_any(unmonitored.map(|agent| &agent.title), GUESSING_NAMES_MAX) else {
        return String::new();
    };
    format!(
        "Internet is not measured at: {sites}\n\
         Give each a target with a public address, such as a website (add URL --group SITE).\n"
    )
}

/// Returns a note about the agents that have no reliable way to test their own network connection,
/// with advice on how to configure one.
fn guessing_note(snapshot: &Snapshot) -> String {
    // An agent without a public address has no routers to look for.
    let guessing =
        snapshot.agents.iter().filter(|agent| agent.is_guessing && !agent.is_line_unmonitored);
    let names: Vec<&str> = guessing.map(|agent| agent.name.as_str()).collect();
    let Some(first) = names.first() else { return String::new() };
    format!(
        "These agents are guessing whether their own network works: {}\n\
         They found no routers to ping. If iputils-ping is missing there, install it.\n\
         Otherwise, give each two public anchors in different networks:\n\
         {}\n",
        text::format_list(&names, GUESSING_NAMES_MAX),
        hint::manager(&format!("set agent:{first} anchors=TARGET,TARGET"))
    )
}

/// Formats an agent's table row: its name, when it was last seen, its configuration revision, and
/// its state with any problems.
fn agent_row(agent: &AgentStatus, now: Wall) -> [String; 4] {
    let last_seen = agent.link.as_ref().and_then(|link| link.last_seen);
    let revision = match &agent.link {
        Some(link) if !link.revision.is_empty() => link.revision.as_str(),
        _ => "-",
    };

    let mut state = Vec::from_iter(agent.is_connected().then(|| "connected".to_string()));
    state.extend(agent.notes(now));
    state.extend(agent.line_notes());
    if let Some(since) = good_since(agent) {
        state.push(format!("but {GOOD_AGAIN} for {}", format_age(now.since(since))));
    }
    state.extend(current_loss(agent));
    [agent.name.to_string(), ago(last_seen, now), revision.to_string(), state.join(", ")]
}

fn ago(at: Option<Wall>, now: Wall) -> String {
    at.map_or("-".to_string(), |at| format!("{} ago", format_age(now.since(at))))
}

fn receivers_table(receivers: &[Receiver], now: Wall, width: usize) -> String {
    let mut rows = Vec::new();
    for receiver in receivers {
        rows.push([
            receiver.rule.name.to_string(),
            format_count(receiver.state.delivered),
            ago(receiver.state.delivered_at, now),
            receiver_note(receiver, now),
        ]);
    }
    fitted_table(["ALERT", "DELIVERED", "LAST", "NOTE"], rows, &[], width)
}

fn receiver_note(receiver: &Receiver, now: Wall) -> String {
    if receiver.failure().is_some() {
        return failure_note(receiver.failure(), now);
    }
    receiver.refused_recipients().iter().join("; ")
}

/// Formats a table of each export's destination, delivery counts and current failure. Empty if
/// there are no exports.
fn exports_table(exports: &[ExportRow], now: Wall, width: usize) -> String {
    let mut rows = Vec::new();
    for (rule, progress) in exports {
        rows.push([
            rule.name.to_string(),
            rule.url.origin(),
            format_count(progress.delivered),
            format_count(progress.missed),
            format_count(progress.refused),
            ago(progress.delivered_at, now),
            failure_note(progress.failing.as_ref(), now),
        ]);
    }
    let titles = ["EXPORT", "TO", "DELIVERED", "MISSED", "REFUSED", "LAST", "NOTE"];
    fitted_table(titles, rows, &[], width)
}

fn failure_note(failing: Option<&(Wall, String)>, now: Wall) -> String {
    let Some((since, reason)) = failing else { return String::new() };
    format!("failing for {}: {reason}", format_age(now.since(*since)))
}

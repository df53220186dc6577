//! Plain-text tables, without escape sequences, for `status` and the menu.

use super::{Colour, draw_line, table};
use crate::base::text;
use crate::base::text::table::below;
use crate::base::units::{age_text, count_text};
use crate::manager::alerts::receiver::Receiver;
use crate::manager::board::{AgentStatus, Snapshot, TargetStatus};
use crate::manager::exporter::ExportRow;
use crate::model::{Name, Wall};

/// Formats the complete output of `status`. The snapshot must contain all rows.
///
/// Unhealthy targets come last, so that they stay visible when the output scrolls.
pub fn tables(s: &Snapshot, receivers: &[Receiver], exports: &[ExportRow], width: usize) -> String {
    let (unhealthy, healthy): (Vec<_>, Vec<_>) =
        s.listed().into_iter().partition(|target| target.is_wrong());
    let none = if s.total == 0 { "The fleet has no targets.\n" } else { "" };
    let all = [
        targets_table(s, &healthy, width),
        agents_table(s),
        receivers_table(receivers, s.now),
        exports_table(exports, s.now),
        targets_table(s, &unhealthy, width) + none,
    ];
    let all = all.iter().map(|table| table.trim_start()).filter(|table| !table.is_empty());
    let all = all.collect::<Vec<&str>>().join("\n");
    let line = |line: &str| text::fit(line, width.min(text::width(line))) + "\n";
    all.lines().map(line).collect()
}

/// Formats a table of `targets` at most `columns` wide, or an empty string if there are none.
pub fn targets_table(s: &Snapshot, targets: &[TargetStatus<'_>], columns: usize) -> String {
    let mut out = String::new();
    if targets.is_empty() {
        return out;
    }
    for line in table::lines(s, targets, columns).iter() {
        draw_line(line, columns, Colour::Off, &mut out);
        out.truncate(out.trim_end().len());
        out += "\n";
    }
    out
}

fn agents_table(s: &Snapshot) -> String {
    let row = |agent: &AgentStatus| {
        let link = agent.link.as_ref();
        let connected = link.filter(|link| link.connected).map(|_| "connected".to_string());
        let state: Vec<String> = connected.into_iter().chain(agent.notes(s.now)).collect();
        let revision = link.map(|link| link.revision.clone()).filter(|text| !text.is_empty());
        [
            agent.name.to_string(),
            ago(link.and_then(|link| link.last_seen), s.now),
            revision.unwrap_or("-".to_string()),
            state.join(", "),
        ]
    };
    let invited = |(name, can_join): &(Name, bool)| {
        let state = ["its invitation has expired: invite it again", "invited, not joined yet"];
        [name.as_str(), "-", "-", state[usize::from(*can_join)]].map(str::to_string)
    };
    let rows: Vec<_> = s.agents.iter().map(row).chain(s.invited.iter().map(invited)).collect();
    below(["AGENT", "SEEN", "REVISION", "STATE"], rows)
}

fn ago(at: Option<Wall>, now: Wall) -> String {
    at.map_or("-".to_string(), |at| format!("{} ago", age_text(now.since(at))))
}

fn receivers_table(receivers: &[Receiver], now: Wall) -> String {
    let row = |receiver: &Receiver| {
        [
            receiver.rule.name.to_string(),
            count_text(receiver.kept.delivered),
            ago(receiver.kept.delivered_at, now),
            failing(receiver.kept.failing.as_ref(), now),
        ]
    };
    below(["ALERT", "DELIVERED", "LAST", "NOTE"], receivers.iter().map(row).collect())
}

fn exports_table(exports: &[ExportRow], now: Wall) -> String {
    let row = |(rule, progress): &ExportRow| {
        [
            rule.name.to_string(),
            rule.url.origin(),
            count_text(progress.delivered),
            count_text(progress.missed),
            count_text(progress.refused),
            ago(progress.delivered_at, now),
            failing(progress.failing.as_ref(), now),
        ]
    };
    let titles = ["EXPORT", "TO", "DELIVERED", "MISSED", "REFUSED", "LAST", "NOTE"];
    below(titles, exports.iter().map(row).collect())
}

fn failing(failing: Option<&(Wall, String)>, now: Wall) -> String {
    let Some((since, why)) = failing else { return String::new() };
    format!("failing for {}: {why}", age_text(now.since(*since)))
}

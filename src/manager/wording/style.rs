//! Formats the lengths, periods and other words that several kinds of text share.

use std::time::Duration;

use crate::base::time_zone::Zone;
use crate::base::units::{format_latency, format_spaced_length, millis};
use crate::manager::board::Board;
use crate::model::alert::{Change, Condition};
use crate::model::wording::Status;

/// Formats a length as in `1 min 50 s`.
pub(super) fn spaced_length(length: Duration) -> String {
    format_spaced_length(millis(length))
}

/// Returns whether the manager's own site is the only one, so that an alert need not name it.
pub(super) fn has_one_site(board: &Board) -> bool {
    board.agents.all().all(|agent| board.agents[agent].name.names_built_in())
}

/// Returns a message suffix that states how long the previous problem lasted, such as ` after 30 s`,
/// ` after 30 s slow` or `, after 30 s down`.
pub(super) fn duration_suffix(change: &Change) -> String {
    let Change { was, is, .. } = change;
    let lasted = spaced_length(change.counted());
    let word = match was.condition {
        Condition::Flapping => Status::Unstable.complement(),
        other => other.as_str(),
    };
    match (was.condition, is.condition) {
        (Condition::Fine | Condition::Gone, _) => String::new(),
        // Wrong answers don't interrupt the time for which a target has been up.
        (Condition::Flapping, Condition::Fine) if is.since < was.since => {
            ", and stable again".to_string()
        }
        // Results that arrived late show that the new condition began before the previously
        // announced one. The announced condition never really applied, so don't give a duration for
        // it.
        _ if is.since < was.since => ", and has been all along".to_string(),
        _ if change.counted().is_zero() && change.uncounted_ms > 0 => {
            ", with no downtime counted".to_string()
        }
        _ if change.counted().is_zero() => String::new(),
        (_, Condition::Slow) => format!(", after {lasted} {word}"),
        (Condition::Slow | Condition::Lossy | Condition::Flapping, _) => {
            format!(" after {lasted} {word}")
        }
        _ => format!(" after {lasted}"),
    }
}

/// Formats the period in which the condition before `change` lasted.
pub(super) fn describe_period(change: &Change, zone: &Zone) -> String {
    zone.local(change.was.since).through(zone.local(change.is.since))
}

/// Formats a latency as in `290 ms`.
pub(super) fn spaced_latency(us: u64) -> String {
    let mut text = format_latency(us);
    text.insert(text.find(char::is_alphabetic).unwrap_or_default(), ' ');
    text
}

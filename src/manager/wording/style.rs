//! The differences between the log, whose wording is stable because people filter on it, and alerts.

use std::time::Duration;

use crate::base::time_zone::Zone;
use crate::base::units::{format_incident_length, format_latency, format_spaced_length, millis};
use crate::manager::board::{Board, Names};
use crate::model::alert::{Change, Condition};
use crate::model::wording::Status;

impl Names<'_> {
    pub(super) fn is_log(self) -> bool {
        self.titles.is_none()
    }

    /// Formats a length as `1m50s` for the log, and otherwise as `1 min 50 s`.
    pub(super) fn length(self, length: Duration) -> String {
        if self.is_log() {
            format_incident_length(length)
        } else {
            format_spaced_length(millis(length))
        }
    }

    /// Returns the word for a target's `condition`.
    pub(super) fn word(self, condition: Condition) -> &'static str {
        if condition == Condition::Flapping && !self.is_log() {
            Status::Unstable.complement()
        } else {
            condition.as_str()
        }
    }
}

/// Returns whether the manager's own site is the only one, so that an alert need not name it.
pub(super) fn has_one_site(board: &Board) -> bool {
    board.agents.all().all(|agent| board.agents[agent].name.names_built_in())
}

/// Returns a message suffix that states how long the previous problem lasted, such as ` after 30s`,
/// ` after 30s slow` or `, after 30s down`.
pub(super) fn duration_suffix(change: &Change, names: Names<'_>) -> String {
    let Change { was, is, .. } = change;
    let lasted = names.length(change.counted());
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
        (was, Condition::Slow) => format!(", after {lasted} {}", names.word(was)),
        (was @ (Condition::Slow | Condition::Lossy | Condition::Flapping), _) => {
            format!(" after {lasted} {}", names.word(was))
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

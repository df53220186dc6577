//! Gives a frequent job one more turn if planned work has made it miss its check-in.
//!
//! The wait follows from the start of the outage and the periods of planned work, so it survives a
//! restart, and later work can't extend it.

use std::time::Duration;

use crate::manager::board::rows::{Rows, latest_failure};
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::gate::delays;
use crate::manager::silences::Muted;
use crate::model::heartbeat::Timing;
use crate::model::maintenance::Span;
use crate::model::{FailureKind, Wall, millis};

/// Returns whether `outage` of `target` is a check-in that was missed during planned work, and ends
/// before the job's next turn is over.
pub(super) fn has_another_turn(
    rows: &Rows,
    target: TargetNo,
    muted: &Muted<'_>,
    outage: Span,
) -> bool {
    let Some(timing) = rows.target_config(target).kind.timing() else { return false };
    let reporting: Vec<_> = rows.views_of(target).collect();
    if latest_failure(&reporting).and_then(|failure| failure.why) != Some(FailureKind::Timeout) {
        return false;
    }
    let due = outage.from.before(timing.effective_grace());
    let planned = muted.planned_work(rows.name_and_group(target), Span { from: due, ..outage });
    let work = planned.iter().rfind(|work| work.from <= outage.from && due < work.until);
    work.and_then(|work| next_deadline(&timing, due, work.until))
        .is_some_and(|at| outage.until < at)
}

/// Returns until when to wait for a job that was `due` during work that ended at `end`. Returns
/// `None` if its next turn and grace end too late for that.
fn next_deadline(timing: &Timing, due: Wall, end: Wall) -> Option<Wall> {
    let grace = timing.effective_grace();
    let limit = end.after(delays::MISSED_TURN);
    match timing {
        Timing::Cron(cron) => {
            let start = cron.next_start(end.offset_by(-1))?;
            Some(start.after(grace)).filter(|deadline| *deadline <= limit)
        }
        Timing::Period(heartbeat) => {
            let missed_ms = millis(end.since(due)).next_multiple_of(millis(heartbeat.period));
            let turn = due.after(Duration::from_millis(missed_ms));
            // A reboot may have shifted the job's rhythm, so allow for a whole period.
            (turn.after(grace) <= limit).then(|| end.after(heartbeat.time_limit()).min(limit))
        }
    }
}

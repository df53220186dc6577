//! Turns a target's frequent wrong answers into the notice that it is unstable.

use std::time::Duration;

use super::{LiveTarget, Round};
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::gate::delays;

/// How often wrong answers may prolong the notice. Each time causes a write to disk.
const PROLONG_INTERVAL: Duration = Duration::from_secs(60);

impl LiveTarget {
    /// Opens or prolongs the notice. Call this before it is closed for being quiet.
    pub(super) fn follow_wrong_answers(&mut self, target: TargetNo, round: Round<'_>) {
        let Round { evidence, muted, now } = round;
        let rows = evidence.rows;
        let times = rows.wrong_answers(target, now).map(|it| (it.frequent_at, it.seen_at));
        let Some((frequent_at, seen_at)) = times.reduce(|a, b| (a.0.max(b.0), a.1.max(b.1))) else {
            return;
        };

        // The notice is about the present, and an outage may have been the repair.
        let is_current = now.since(frequent_at) < delays::WINDOW
            && rows.target_timeline(target).responds()
            && self.outages.all().last().is_none_or(|outage| outage.until < frequent_at);
        let is_muted = rows.has_alerts_off(target)
            || muted.cause(rows.name_and_group(target), frequent_at).is_some();
        let steadiness = &mut self.steadiness;
        if is_current && !is_muted {
            steadiness.notice.open(frequent_at);
        }

        let is_due = steadiness.notice.seen_at.is_none_or(|at| now.since(at) >= PROLONG_INTERVAL);
        if is_due && steadiness.notice.open_since.is_some() {
            steadiness.notice.prolong(seen_at);
            // The good hour counts from here, as it does from the end of an outage.
            steadiness.recorded_until = steadiness.recorded_until.max(Some(seen_at));
        }
    }
}

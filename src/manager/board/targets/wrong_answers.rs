//! Turns a target's frequent wrong answers, or those of one of its servers, into the warning that it is unstable.

use std::time::Duration;

use super::{LiveTarget, Round};
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::gate::delays;
use crate::model::Wall;
use crate::model::maintenance::Span;

/// How often wrong answers may prolong the notice. Each time causes a write to disk.
const PROLONG_INTERVAL: Duration = Duration::from_mins(1);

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

    /// Opens, prolongs or closes the warning about a broken server. Returns when it may close.
    pub(super) fn follow_broken_server(
        &mut self,
        target: TargetNo,
        round: Round<'_>,
    ) -> Option<Wall> {
        let Round { evidence, muted, now } = round;
        let rows = evidence.rows;
        if !rows.target_timeline(target).responds() {
            return None;
        }
        let interval = rows.target_config(target).interval;
        let warning = &mut self.steadiness.broken_server;
        let times = rows.views_of(target).filter_map(|row| Some(row.failing_server(now)?.seen_at));
        if let Some(seen_at) = times.max() {
            // A wrong answer arrives with the probe that follows it.
            let is_muted = rows.has_alerts_off(target)
                || muted.cause(rows.name_and_group(target), seen_at.before(interval)).is_some();
            let is_broken = rows.views_of(target).any(|row| row.has_broken_server(now));
            if is_broken && !is_muted && now.since(seen_at) < delays::WINDOW {
                warning.get_or_insert(Span { from: seen_at, until: seen_at });
            }
            let warning = warning.as_mut()?;
            if now.since(warning.until) >= PROLONG_INTERVAL {
                warning.until = warning.until.max(seen_at);
            }
        }

        // There are no tries during an outage or without results, so another must have had its chance.
        let resumed_at = self.steadiness.recorded_until.max(self.visible_at)?;
        let tried_at = resumed_at.after(delays::beyond_next_try(delays::WINDOW, interval));
        let quiet = delays::beyond_next_try(delays::REPEATS_WITHIN, interval);
        let quiet_at = warning.as_ref()?.until.after(quiet).max(tried_at);
        warning.take_if(|_| quiet_at <= now);
        warning.and(Some(quiet_at))
    }
}

//! Maintains the saved list of an agent's disconnections. Reports use this list to determine when
//! the agent's location had an outage.

use super::{Link, lock};
use crate::manager::board::AWAY_AFTER;
use crate::manager::evaluate::site::{SIGNIFICANT, SiteContext};
use crate::manager::store::agent_state::AgentState;
use crate::model::Wall;

impl Link {
    /// Returns the agent's disconnections up to `now`. They are used to determine when the agent's
    /// location had an outage.
    pub fn site_context(&self, now: Wall) -> SiteContext {
        lock(&self.inner).state.site_context(now)
    }

    /// Returns whether the agent's saved state has a disconnection whose cause is still open.
    pub fn has_open_absence(&self) -> bool {
        has_open_absence(&lock(&self.inner).state)
    }

    /// Updates the agent's disconnections ("absences") and the verdicts on its doubts in its persistent
    /// state. Returns whether that state should be saved now.
    pub fn update_absences(&self) -> bool {
        let now = self.manager.now();
        let mut board = self.manager.board();
        let unexplained = board.take_unexplained_absence(&self.name);
        let verdicts = board.take_changed_verdicts(&self.name);
        drop(board);
        let inner = &mut *lock(&self.inner);
        if let Some(verdicts) = verdicts {
            inner.state.verdicts = verdicts;
            inner.is_save_due = true;
        }
        if let Some(span) = unexplained {
            inner.state.mark_unexplained(span);
            inner.is_save_due = true;
        }

        // If the agent still hasn't connected well after the manager started, record a
        // disconnection. The agent may have become unreachable while the manager was stopped.
        let is_overdue = inner.shown.is_away() && now.since(inner.shown.since) >= AWAY_AFTER;
        if is_overdue && inner.state.id.is_some() && !inner.state.is_away() {
            inner.state.record_disconnect(inner.shown.since, now, &inner.shown.last_error);
            if let Some(away) = inner.state.away.last_mut() {
                away.since_start = true;
            }
            inner.is_save_due = true;
        }

        // Save the last contact with an unresponsive agent, in case the manager restarts before the
        // connection times out.
        let unsaved = inner.shown.last_seen.filter(|at| Some(*at) > inner.state.evaluated_until);
        inner.is_save_due |=
            inner.shown.connected && unsaved.is_some_and(|at| now.since(at) >= SIGNIFICANT / 2);

        // Save that the backlog of a disconnection has been evaluated, so that a restart doesn't
        // take the agent to have been away ever since.
        if inner.shown.connected && has_open_absence(&inner.state) {
            inner.is_save_due |= self.manager.board().has_backlog(&self.name, now) == Some(false);
        }

        inner.unsaved |= inner.is_save_due;
        inner.is_save_due
    }

    /// Marks the agent's ongoing disconnection as ended, because the agent was removed from the
    /// fleet.
    ///
    /// A long disconnection is counted as an outage of the agent's site, since the agent will never
    /// deliver the records that could show otherwise.
    pub(super) fn close_absence(&self) {
        let now = self.manager.now();
        let mut inner = lock(&self.inner);
        let Some(away) = inner.state.away.last_mut().filter(|away| away.until.is_none()) else {
            return;
        };
        away.until = Some(now);
        away.unexplained = now.since(away.heard) >= SIGNIFICANT;
        inner.unsaved = true;
        drop(inner);
        self.manager.report_if_failed(self.save_if_changed());
    }
}

/// Returns whether the agent's connection was lost, and either it hasn't returned, or the backlog
/// that may explain its absence has yet to be evaluated.
fn has_open_absence(state: &AgentState) -> bool {
    let Some(away) = state.away.last().filter(|away| !away.since_start) else { return false };
    let Some(until) = away.until else { return true };
    let awaits_backlog = state.evaluated_until.is_some_and(|evaluated| evaluated < until);
    awaits_backlog && !away.unexplained
}

//! Takes the state that survives a restart from the board, and starts a board from it.

use super::Board;
use super::event::EventLog;
use super::rows::{LiveRow, RowState};
use super::saved::SavedAnnouncements;
use super::targets::Targets;
use crate::model::{Name, Wall};

impl Board {
    /// Creates a `Board` from the state that was saved before a restart. It has no fleet yet.
    pub fn from_saved(mut saved: SavedAnnouncements) -> Board {
        let events = EventLog(std::mem::take(&mut saved.events));
        let mut targets = Targets::default();
        targets.last_outage_no = saved.ended;
        Board { events, targets, saved_state: Some(saved), ..Board::default() }
    }

    /// Returns the recent events and announced conditions, to be saved for [`Board::from_saved`].
    pub fn saved_announcements(&self) -> SavedAnnouncements {
        // Start from the announcements that were read from disk at startup, so that they aren't
        // lost if no fleet has been loaded yet.
        let mut saved = self.saved_state.clone().unwrap_or_default();
        saved.events = self.events.after(0);
        if self.target_count() > 0 {
            saved.named_at = Some(self.catalogue.stamp());
        }
        self.targets.save(&mut saved);
        self.agents.save(&mut saved);
        saved
    }

    /// Marks the records so far as evaluated, unless an outage in them may be unrecorded yet. Call
    /// this before [`Board::saved_announcements`].
    pub fn mark_evaluated(&mut self, now: Wall) {
        let is_pending = self.is_resuming || self.has_changes();
        if !is_pending && !self.targets.awaits_backlog(self.evidence(), now) {
            self.agents.mark_evaluated();
        }
    }

    /// Returns the state of each of `agent`'s targets, as that agent sees it.
    pub fn row_states(&self, agent: &Name) -> Vec<RowState> {
        let Some(agent) = self.agents.find(agent) else { return Vec::new() };
        self.rows.probed_by(agent).filter_map(LiveRow::saved_state).collect()
    }
}

//! Rebuilds the board from what the manager has stored.

use std::sync::MutexGuard;

use super::{Board, SavedRows};
use crate::base::error::Result;
use crate::fleet::Fleet;
use crate::manager::evaluate::site::Verdict;
use crate::model::record::Record;
use crate::model::{Epoch, Name, Wall};

/// What the manager has stored about an agent, besides its records.
pub struct StoredAgent {
    pub name: Name,
    /// The time from which its history is replayed.
    pub replay_from: Wall,
    /// The verdicts on its doubts.
    pub verdicts: Vec<Verdict>,
    pub last_contact: Option<Wall>,
    /// Whether the manager had noticed that it was disconnected.
    pub was_away: bool,
    pub rows: SavedRows,
    pub saved_at: Wall,
}

/// Takes a stored record, and a function that converts its times to the manager's clock.
pub type Replay<'a> = dyn FnMut(Epoch, &Record, &dyn Fn(Wall) -> Wall) + 'a;

impl Board {
    /// Applies `fleet`, and restores the `agents` that are new to the board. After [`Board::from_saved`],
    /// that is all of them. Returns a notice for each whose history can't be read.
    ///
    /// The board is locked separately for each record that `read_history` supplies, so that an hour of
    /// history doesn't block other threads. The caller must keep them from evaluating it meanwhile.
    pub fn resume<'b>(
        lock: &dyn Fn() -> MutexGuard<'b, Board>,
        fleet: &Fleet,
        agents: &[StoredAgent],
        read_history: &dyn Fn(&StoredAgent, &mut Replay<'_>) -> Result<()>,
        now: Wall,
    ) -> Vec<String> {
        lock().set_fleet(fleet, now);
        let mut notices = Vec::new();
        for stored in agents {
            let name = &stored.name;
            lock().set_replay_start(name, stored.replay_from);
            lock().restore_pending_edits(stored);
            lock().restore_suspicions(name, &stored.rows, now);
            let replayed = read_history(stored, &mut |epoch, record, manager_time| {
                lock().replay_record(name, epoch, record, manager_time, now);
            });
            match replayed {
                Ok(()) => lock().restore_agent(stored),
                Err(error) => {
                    notices.push(format!("agent {name}: its last hour was skipped: {error}"))
                }
            }
        }
        notices
    }

    /// Finds the edits that an agent had yet to apply. Its replayed history may show that it has done so since.
    fn restore_pending_edits(&mut self, stored: &StoredAgent) {
        let Some(agent) = self.agents.find(&stored.name) else { return };
        let probed_at = stored.rows.pending_edit.map_or(stored.saved_at, |edit| edit.offset_by(-1));
        self.rows.update_agent(agent, |row| row.find_pending_edit(&self.catalogue, probed_at));
    }

    /// Adds what the replayed history of an agent doesn't show.
    fn restore_agent(&mut self, stored: &StoredAgent) {
        let Some(agent) = self.agents.find(&stored.name) else { return };
        self.restore_verdicts(&stored.name, &stored.verdicts);
        self.agents.restore_contact(agent, stored.last_contact, stored.was_away);
        self.restore_rows(&stored.name, &stored.rows, stored.saved_at);
    }
}

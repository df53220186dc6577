//! Restarts a board in the way that the runtime does.

use std::sync::Mutex;

use super::*;
use crate::base::json::{self, Field};

impl Board {
    /// Returns what a manager that saves its state `now` has stored about its agents.
    pub fn stored_agents(&self, now: Wall) -> Vec<StoredAgent> {
        Vec::from_iter(self.agents.iter().map(|agent| StoredAgent {
            name: agent.name.clone(),
            replay_from: at(0),
            verdicts: agent.history.doubts.verdicts.clone(),
            last_contact: agent.link.as_ref().and_then(|link| link.last_seen),
            was_away: agent.history.has_open_absence(),
            rows: self.saved_rows(&agent.name),
            saved_at: now,
        }))
    }

    /// Returns the board of a manager that starts `now`, with the `history` of each of the `agents`.
    pub fn restarted(
        &self,
        fleet: &Fleet,
        agents: &[StoredAgent],
        history: &dyn Fn(&Name) -> Vec<(Epoch, Record)>,
        now: Wall,
    ) -> Board {
        let saved = self.saved_announcements().json();
        let saved = SavedAnnouncements::read(&json::parse(saved.as_bytes()).unwrap()).unwrap();
        let board = Mutex::new(Board::from_saved(saved));
        let read = |agent: &StoredAgent, apply: &mut Replay<'_>| {
            for (epoch, record) in history(&agent.name) {
                apply(epoch, &record, &|at| at);
            }
            Ok(())
        };
        Board::resume(&|| board.lock().unwrap(), fleet, agents, &read, now);
        board.into_inner().unwrap()
    }
}

impl Play {
    /// Restarts the manager without a history. No agent is connected afterwards.
    pub fn restart(&mut self, second: u64) {
        self.restart_with(second, &[], |_| {});
    }

    /// The same with a `history`, and with a `change` to what is stored about each agent.
    pub fn restart_with(
        &mut self,
        second: u64,
        history: &[Record],
        change: impl Fn(&mut StoredAgent),
    ) {
        let mut agents = self.board.stored_agents(at(second));
        agents.iter_mut().for_each(change);
        let history = |_: &Name| Vec::from_iter(history.iter().map(|record| (E, record.clone())));
        self.board = self.board.restarted(&self.fleet, &agents, &history, at(second));
    }
}

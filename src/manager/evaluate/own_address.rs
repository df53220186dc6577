//! Keeps a machine from vouching for itself.
//!
//! An agent reaches a target at its own address even with the cable pulled. Its success therefore doesn't
//! count while the target is down for another agent that used to reach it. One that never did, perhaps
//! because of a firewall, is still outvoted.
//!
//! The agent says in a [`Note`] that an address is its own, so older records keep their verdicts.
//! Agents up to 0.9.0 write no such note, so their successes still count.

use super::health::State;
use super::row::RowRecord;
use super::timeline::{Timeline, keep_latest};
use crate::model::maintenance::Span;
use crate::model::note::Note;
use crate::model::stats::Spans;
use crate::model::{Name, Wall};

/// Maximum number of periods per row. An address rarely moves between hosts.
const PERIODS_MAX: usize = 256;

/// Follows a row's records, to find the periods in which its target was at the agent's own address.
#[derive(Debug, Default)]
pub struct OwnAddress {
    /// What holds for the next success, or `None` if the records that were read don't show that yet.
    is_own: Option<bool>,
    periods: Vec<Span>,
}

times!(OwnAddress: periods; is_own);

impl OwnAddress {
    /// Returns whether the periods have changed.
    pub fn apply_note(&mut self, note: Note<'_>) -> bool {
        // Without a start of probing before it, the note repeats one from before the replay.
        let is_repetition =
            self.is_own.replace(note.is_own_address).is_none() && note.is_own_address;
        if is_repetition {
            self.periods.push(Span::ALL);
        }
        is_repetition
    }

    /// Returns whether the periods have changed. Only a success changes them, so a restart leaves no gap.
    pub fn apply_record(&mut self, at: Wall, record: RowRecord) -> bool {
        if matches!(record, RowRecord::Began { .. }) {
            self.is_own = Some(false);
        }
        if !matches!(record, RowRecord::Result { answered_us: Some(_), .. }) {
            return false;
        }
        let ongoing = self.periods.last_mut().filter(|last| last.is_ongoing());
        match (self.is_own, ongoing) {
            (Some(true), None) => self.periods.push(Span::starting_at(at)),
            (Some(false), Some(period)) => period.until = at.max(period.from),
            _ => return false,
        }
        keep_latest(&mut self.periods, PERIODS_MAX);
        true
    }

    pub fn periods(&self) -> Spans {
        Spans::new(self.periods.clone())
    }
}

/// What decides the weight of a row's vote.
#[derive(Debug, Default)]
pub struct Voter {
    pub at_own_address: Spans,
    /// The manager's own agent always counts.
    is_remote: bool,
    reached_at: Option<Wall>,
}

impl Voter {
    /// `reached_at` is the agent's first known success, which may be older than its `timeline`. Returns
    /// `None` for a row that the rule doesn't concern, as most are.
    pub fn new(
        agent: &Name,
        timeline: &Timeline,
        at_own_address: Spans,
        reached_at: Option<Wall>,
    ) -> Option<Voter> {
        if at_own_address.is_empty() && !timeline.has_failed() {
            return None;
        }
        let first_response = timeline.changes.iter().find(|(_, state)| state.responds());
        let reached_at = first_response.map(|(at, _)| *at).into_iter().chain(reached_at).min();
        Some(Voter { at_own_address, is_remote: !agent.names_built_in(), reached_at })
    }

    /// Returns whether `vote` is the failure of an agent that used to reach the target over the network.
    pub fn has_lost_target(&self, vote: State, at: Wall) -> bool {
        vote == State::Down
            && self.reached_at.is_some_and(|reached_at| reached_at < at)
            && !self.at_own_address.contains(at)
    }

    pub fn vouches_for_itself(&self, vote: State, at: Wall) -> bool {
        self.is_remote && vote.responds() && self.at_own_address.contains(at)
    }
}

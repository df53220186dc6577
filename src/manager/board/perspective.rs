//! Keeps screens from showing the last results of a site without contact as current.
//!
//! A result stays valid for three intervals, which can be a quarter of an hour. Votes, alerts and programs
//! rely on that, but nobody should read "all up" beside an alert that the site is gone.

use super::Board;
use super::snapshot::MIN_DISCONNECTED_TIME;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{RowNo, TargetNo};
use crate::model::Wall;

/// Which states a snapshot has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Perspective {
    /// Those of the timelines, for JSON and metrics.
    Measured,
    /// The same, except that the results of a site without contact are stale.
    Screen,
}

impl Perspective {
    pub(super) fn row_state(self, board: &Board, row: RowNo, now: Wall) -> State {
        let closed_link = board.agent_of(row).link.as_ref().filter(|link| !link.connected);
        let is_outdated = self == Perspective::Screen
            && board.rows[row].last_seen.is_some()
            && closed_link
                .is_some_and(|link| now.since(link.last_contact()) >= MIN_DISCONNECTED_TIME);
        if is_outdated { State::Stale } else { board.rows.timeline(row).state() }
    }

    pub(super) fn target_state(self, board: &Board, target: TargetNo, now: Wall) -> State {
        let rows = &board.rows;
        let measured = rows.target_timeline(target).state();
        let shown = |row| self.row_state(board, row, now);
        let is_unchanged =
            rows.of_target(target).all(|row| shown(row) == rows.timeline(row).state());
        let is_reached =
            measured.responds() && rows.of_target(target).any(|row| shown(row).responds());
        if is_unchanged || is_reached {
            return measured;
        }
        rows.count_votes(target, now, &|row| Some(shown(row)))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::manager::board::LinkState;
    use crate::manager::board::tests::{MAJORITY, Play, at, name};
    use State::{Down, Stale, Up};

    #[test]
    fn only_screens_drop_the_results_of_a_site_without_contact() {
        let mut play = Play::new(&["a", "b"], &["dead", "own", "shared"], MAJORITY);
        play.fleet.defaults.settings.interval = Some(Duration::from_mins(5));
        let mut play = play.only("dead", "a").only("own", "a");
        play.rows(10, "b", "..+");
        play.rows(10, "a", "x++ x++ x++");
        let link = LinkState { since: at(48), last_seen: Some(at(40)), ..LinkState::default() };
        play.board.set_link(&name("a"), link, at(48));
        for (second, perspective, expected) in [
            (49, Perspective::Screen, [Down, Up, Up]),
            (50, Perspective::Screen, [Stale, Stale, Up]),
            (50, Perspective::Measured, [Down, Up, Up]),
        ] {
            play.settle(second);
            let snapshot = play.board.snapshot_for(perspective, at(second));
            let targets = snapshot.targets();
            assert_eq!(Vec::from_iter(targets.iter().map(|it| it.state)), expected, "{second}");
            assert_eq!(targets[2].rows[0].state, expected[1], "{second}");
        }
    }

    #[test]
    fn sites_without_contact_leave_no_majority_against_a_target_that_is_reached() {
        let mut play = Play::new(&["a", "b", "c", "d", "e"], &["web"], MAJORITY);
        play.fleet.defaults.settings.interval = Some(Duration::from_mins(5));
        play.show(0);
        for agent in ["a", "b", "c"] {
            play.rows(10, agent, "+ + +");
        }
        for agent in ["d", "e"] {
            play.rows(10, agent, "x x x");
        }
        for agent in ["a", "b"] {
            play.link(agent, 40, false);
        }
        play.settle(60);
        let snapshot = play.board.snapshot_for(Perspective::Screen, at(60));
        let web = &snapshot.targets()[0];
        assert_eq!((web.state, web.rows[0].state), (Up, Stale));
    }
}

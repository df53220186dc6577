//! Keeps the loss of a witness from being announced as a recovery.
//!
//! An agent without results abstains from the quorum, so a target can turn up merely because the agents
//! that saw it fail have lost contact. For alerts, their last vote stands for a while. It only prolongs
//! a problem, and never starts one.

use std::borrow::Cow;

use crate::manager::board::rows::Rows;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::evaluate::timeline::Timeline;
use crate::manager::gate::delays;
use crate::model::Wall;

/// A target's timeline, in which the state is unknown wherever an absent agent's vote prolongs a problem.
pub(super) struct AlertTimeline<'r> {
    pub timeline: Cow<'r, Timeline>,
    /// If such a vote prolongs a problem now, the time at which the next one expires.
    pub held_until: Option<Wall>,
    /// When a problem last ended because a vote expired.
    pub expired_at: Option<Wall>,
}

impl<'r> AlertTimeline<'r> {
    pub fn new(rows: &'r Rows, target: TargetNo, now: Wall) -> AlertTimeline<'r> {
        let measured = rows.target_timeline(target);
        let voters = rows.of_target(target).map(|row| rows.timeline(row));
        let mut expiries = Vec::new();
        if voters.len() > 1 && measured.changes.iter().any(|(_, state)| state.is_problem()) {
            expiries.extend(voters.clone().flat_map(vote_expiries));
        }
        if expiries.is_empty() {
            let timeline = Cow::Borrowed(measured);
            return AlertTimeline { timeline, held_until: None, expired_at: None };
        }

        let all_changes = voters.clone().chain([measured]).flat_map(|it| it.changes.iter());
        let mut times: Vec<Wall> = all_changes.map(|(at, _)| *at).collect();
        times.extend(expiries.iter().filter(|at| **at <= now));
        times.sort_unstable();
        times.dedup();

        let mut changes = Vec::new();
        let mut last_known = State::Up;
        let mut is_held = false;
        let mut expired_at = None;
        for (period, state) in measured.periods() {
            let first = times.partition_point(|at| *at < period.from);
            for &at in times[first..].iter().take_while(|at| **at < period.until) {
                let was_held = is_held;
                is_held = is_better(state, last_known)
                    && rows.count_votes(target, at, &|row| vote(rows.timeline(row), at))
                        == last_known;
                if was_held && !is_held && expiries.contains(&at) {
                    expired_at = Some(at);
                }
                if !is_held && state.is_responding().is_some() {
                    last_known = state;
                }
                changes.push((at, if is_held { State::Unknown } else { state }));
            }
        }
        changes.dedup_by_key(|(_, state)| *state);
        AlertTimeline {
            timeline: Cow::Owned(Timeline { changes: changes.into(), ..Timeline::default() }),
            held_until: expiries.into_iter().filter(|at| is_held && *at > now).min(),
            expired_at,
        }
    }
}

/// Returns whether any agent has seen `target` get better than `problem` after the time `since`.
pub(super) fn has_improved(rows: &Rows, target: TargetNo, problem: State, since: Wall) -> bool {
    let mut latest = rows.of_target(target).filter_map(|row| rows.timeline(row).latest());
    latest.any(|(state, at)| is_better(state, problem) && at > since)
}

fn is_better(state: State, problem: State) -> bool {
    matches!((problem, state), (State::Down, State::Slow | State::Up) | (State::Slow, State::Up))
}

/// Returns the times at which the votes expire that an agent cast just before its absences.
fn vote_expiries(row: &Timeline) -> impl Iterator<Item = Wall> {
    let pairs = row.changes.iter().zip(row.changes.iter().skip(1));
    pairs
        .filter(|((_, before), (_, after))| before.is_problem() && after.is_responding().is_none())
        .map(|(_, (left_at, _))| left_at.after(delays::ABSENT_VOTE))
}

/// Returns how the agent of `row` votes at the time `at`, or `None` if it doesn't probe the target then.
fn vote(row: &Timeline, at: Wall) -> Option<State> {
    let state = row.at(at)?;
    let begun = row.periods().take_while(|(period, _)| period.from <= at);
    match begun.filter(|(_, state)| state.is_responding().is_some()).last() {
        Some((period, last))
            if last.is_problem() && at.since(period.until) < delays::ABSENT_VOTE =>
        {
            Some(last)
        }
        _ => Some(state),
    }
}

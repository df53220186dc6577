//! Checks that each problem on the status page was either sent to a receiver, or has a reason for
//! being held.

use crate::manager::alerts::receiver::{Obstacle, Receiver};
use crate::manager::board::{BoardView, State};
use crate::model::alert::{Condition, Subject};

/// Panics if a problem is neither. Call this right after the `receivers` have observed `view`.
pub fn check(view: &BoardView<'_>, receivers: &[Receiver]) {
    for subject in problems(view) {
        for receiver in receivers.iter().filter(|receiver| receiver.selects(&subject)) {
            let told = receiver.state.notified.get(&subject);
            if told.is_some_and(|told| told.condition < Condition::Fine) {
                continue;
            }
            let obstacle = receiver.obstacle(view, &subject, view.now);
            let is_explained = match obstacle {
                Some(Obstacle::Gate { until: Some(until), .. } | Obstacle::GroupWait { until }) => {
                    until >= view.now
                }
                Some(_) => true,
                None => false,
            };
            assert!(
                is_explained,
                "{} hasn't heard of {subject:?} at {:?}: {obstacle:?}",
                receiver.rule.name, view.now
            );
        }
    }
}

/// Returns the subjects that have a problem, without asking the gate.
fn problems(view: &BoardView<'_>) -> Vec<Subject> {
    let snapshot = view.board.snapshot(view.now);
    let mut subjects = Vec::new();
    for target in snapshot.targets() {
        if matches!(target.state, State::Down | State::Slow | State::Unreachable) {
            subjects.push(Subject::Target(target.name.clone()));
        }
        if target.is_partly_down {
            subjects.push(Subject::Locations(target.name.clone()));
        }
        if target.cert_due {
            subjects.push(Subject::Certificate(target.name.clone()));
        }
    }
    for agent in &snapshot.agents {
        if agent.is_lost {
            subjects.push(Subject::Agent(agent.name.clone()));
        }
        if agent.line_alert.is_some() {
            subjects.push(Subject::Line(agent.name.clone()));
        }
    }
    subjects
}

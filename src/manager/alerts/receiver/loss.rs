//! Applies the gate's [rules for loss](crate::manager::gate::loss) to one receiver.

use super::Receiver;
use crate::manager::board::AlertSource;
use crate::manager::gate::Verdict;
use crate::manager::gate::loss::{self, Advice, LossPace};
use crate::model::Wall;
use crate::model::alert::{Condition, EventKind, Notification, Subject, TimedCondition};

impl Receiver {
    /// Adds the warning about the loss of `subject` to the condition that it otherwise `is` in.
    pub(super) fn with_loss(
        &self,
        subject: &Subject,
        verdict: Verdict,
        is: TimedCondition,
        now: Wall,
    ) -> Advice {
        let warning = verdict.loss_warning().filter(|_| self.wants(EventKind::Slow));
        let told = self.state.reported_condition(subject);
        // The message in flight must not be held by a pause that it has begun.
        let pace =
            if self.state.in_flight.is_none() { self.state.loss_pace } else { LossPace::default() };
        loss::advise(warning, is, told, self.rule.has_incidents(), pace, now)
    }

    /// Begins the pauses that follow `message`, unless it has left events for the next one.
    pub(super) fn pace_loss(&mut self, source: &impl AlertSource, message: &Notification) {
        if !self.combines_messages() || message.events.len() >= self.events_max() {
            return;
        }
        let mut pauses = Vec::new();
        for event in &message.events {
            match (event.was.condition, event.is.condition) {
                (Condition::Lossy, Condition::Fine) => {
                    self.state.loss_pace.record_all_clear(message.at);
                }
                (Condition::Lossy | Condition::Down, _) => {}
                (_, Condition::Lossy) => {
                    let warning = self.verdict(source, &event.subject).loss_warning();
                    pauses.extend(warning.map(|warning| warning.pause));
                }
                _ => {}
            }
        }
        if let Some(pause) = pauses.into_iter().min() {
            self.state.loss_pace.record_warning(pause, message.at);
        }
    }
}

//! Keeps a receiver's messages about loss few and short, with [pauses](LossPace) between them.

use super::Receiver;
use crate::manager::board::AlertSource;
use crate::manager::gate::loss::LossPace;
use crate::model::alert::{AlertEvent, Condition, Notification};

impl Receiver {
    /// Returns the pauses that apply now. The message in flight must not be held by one that it has begun.
    pub(super) fn loss_pace(&self) -> LossPace {
        if self.state.in_flight.is_none() { self.state.loss_pace } else { LossPace::default() }
    }

    /// Says how to turn the warnings among `events` off: once in a message, or in each incident.
    pub(super) fn mention_loss_setting(&self, events: &mut [AlertEvent]) {
        let warnings = events.iter_mut().filter(|event| event.is.condition == Condition::Lossy);
        for event in warnings.take(if self.rule.has_incidents() { usize::MAX } else { 1 }) {
            event.text += "; loss=0 turns this warning off";
        }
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
                    let warning = self.ruling(source, &event.subject).verdict.loss_warning();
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

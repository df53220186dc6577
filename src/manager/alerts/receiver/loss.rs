//! Keeps track of the [pauses](LossPace) between a receiver's messages about loss.

use super::Receiver;
use crate::manager::board::AlertSource;
use crate::manager::gate::loss::LossPace;
use crate::model::alert::{Condition, Notification};

impl Receiver {
    /// Returns the pauses that apply now. The message in flight must not be held by one that it has begun.
    pub(super) fn loss_pace(&self) -> LossPace {
        if self.state.in_flight.is_none() { self.state.loss_pace } else { LossPace::default() }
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

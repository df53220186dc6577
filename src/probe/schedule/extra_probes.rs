//! Extra probes, which help to distinguish a target's failure from a failure of the agent's network.

use std::time::Duration;

use super::Schedule;
use crate::model::Mono;

/// How soon a target should be probed when its response is needed to test the agent's network.
pub(super) const WITNESSES_WITHIN: Duration = Duration::from_secs(2);
/// Minimum time between two extra probes that test the agent's network, however many targets are
/// unresponsive.
const WITNESS_SPACING: Duration = Duration::from_millis(200);

impl Schedule {
    /// Brings a target's next probe forward to `at`, unless the extra connection could trigger a
    /// rate limit on its port.
    pub fn bring_forward(&mut self, index: usize, at: Mono) {
        let Some(slot) = &mut self.slots[index] else {
            return;
        };
        if slot.due.is_none_or(|due| due <= at) {
            return;
        }
        if slot.port.is_none_or(|port| self.ports.try_spend(port, at)) {
            slot.has_turn = slot.is_backing_off;
            self.set_due(index, at);
        }
    }

    /// Probes a target early, because a response from it would show that the network works. This
    /// has no effect if the probe is due soon anyway.
    pub(crate) fn probe_witness(&mut self, index: usize, now: Mono) {
        let soon = now.after(WITNESSES_WITHIN);
        let at = self.others_at.max(now);
        let due = self.slots[index].as_ref().and_then(|slot| slot.due);
        if at < soon && due.is_some_and(|due| due > soon) {
            self.bring_forward(index, at);
            self.others_at = at.after(WITNESS_SPACING);
        }
    }
}

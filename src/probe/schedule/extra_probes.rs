//! Extra probes that distinguish a target's failure from a failure of the agent's own network.
//!
//! The schedule tracks which targets responded to their last probe, and their network distance. When
//! a target stops responding, the probes of a few responsive targets are brought forward.

use std::time::Duration;

use super::{Job, Schedule};
use crate::base::units::AddressScope;
use crate::model::Mono;

/// The number of targets on other hosts that are probed when a target does not respond.
const WITNESSES: usize = 3;
/// The time within which those probes should start.
pub(super) const WITNESSES_WITHIN: Duration = Duration::from_secs(2);
/// Minimum time between two such probes, however many targets are unresponsive.
const WITNESS_SPACING: Duration = Duration::from_millis(200);

impl Schedule {
    /// Records whether anything responded to a job, and returns the target's distance, or `None` if
    /// the target is no evidence about the network.
    ///
    /// `find_distance` is only called for a new target, and for one that was unresponsive.
    pub fn record_response(
        &mut self,
        job: &Job,
        has_responded: bool,
        find_distance: impl FnOnce() -> AddressScope,
    ) -> Option<AddressScope> {
        let slot = self.slots[job.slot].as_mut()?;
        let previous = slot.distance?;
        let was_responsive = std::mem::replace(&mut slot.is_responsive, has_responded);
        let distance = if was_responsive && !job.is_first { previous } else { find_distance() };
        slot.distance = Some(distance);
        self.responsive[previous as usize] -= usize::from(was_responsive);
        self.responsive[distance as usize] += usize::from(has_responded);
        Some(distance)
    }

    /// Returns whether any target at `distance` or beyond responded to its last probe, or has not
    /// been probed yet.
    pub fn has_responsive_target(&self, distance: AddressScope) -> bool {
        self.responsive[distance as usize..].iter().any(|count| *count > 0)
    }

    /// Brings a target's next probe forward to `at`, if the connection budget of its port allows.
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

    /// Brings forward probes of hosts other than the job's, unless they are due soon anyway. If one
    /// of them responds, the job's failure was not caused by the agent's network.
    pub fn probe_other_hosts(&mut self, job: &Job, now: Mono) {
        let soon = now.after(WITNESSES_WITHIN);
        let indices = (job.slot + 1..self.slots.len()).chain(0..job.slot);
        let witnesses: Vec<usize> =
            indices.filter(|index| self.is_witness(*index, job)).take(WITNESSES).collect();
        for index in witnesses {
            let at = self.others_at.max(now);
            let due = self.slots[index].as_ref().and_then(|slot| slot.due);
            if at < soon && due.is_some_and(|due| due > soon) {
                self.bring_forward(index, at);
                self.others_at = at.after(WITNESS_SPACING);
            }
        }
    }

    /// Returns whether a response from this target would show that the network works.
    fn is_witness(&self, index: usize, job: &Job) -> bool {
        let Some(slot) = &self.slots[index] else {
            return false;
        };
        let is_other_host = slot.target.address.host != job.target.address.host;
        is_other_host && slot.is_responsive && slot.distance.is_some()
    }
}

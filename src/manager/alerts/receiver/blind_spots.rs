//! Finds what a receiver has to be told about targets that can't be checked.

use std::collections::BTreeSet;

use super::Receiver;
use super::comparison::last_certain_notification;
use crate::manager::alerts::coverage::{AgentReview, Observer, Review};
use crate::manager::board::{AlertSource, BlindSpot, Visibility};
use crate::manager::evaluate::blindness::Blindness;
use crate::model::Name;
use crate::model::alert::{Change, Condition, EventKind, Subject};

impl Receiver {
    /// Returns the targets that an agent can't check, limited to those that the receiver is
    /// subscribed to. A target is omitted if another alert already explains the problem. The name
    /// of an agent that the receiver may not see is replaced by `other_agents`.
    pub(super) fn blind_spots<'f>(
        &self,
        source: &'f impl AlertSource,
        other_agents: &'f Name,
    ) -> Vec<BlindSpot<'f>> {
        if !self.wants(EventKind::Agent) {
            return Vec::new();
        }
        let mut spots = source.blind_spots();
        spots.retain_mut(|spot| {
            let may_see_agent = self.part.has_agent(spot.agent);
            if !may_see_agent {
                spot.agent = other_agents;
                if spot.cause == Blindness::CannotProbe {
                    spot.reason = spot.cause.description();
                }
            }
            let is_explained = match spot.cause {
                // Some agents see the target down, but too few for a quorum. Don't alert about that
                // if this receiver has already been told that the target is down.
                Blindness::NoQuorum => {
                    self.state.reported_condition(&Subject::Target(spot.target.clone()))
                        == Condition::Down
                }
                _ => may_see_agent && spot.is_explained,
            };
            self.part.has_target(spot.target) && !is_explained
        });
        spots
    }

    pub(super) fn visibility(&self, source: &impl AlertSource, target: &Name) -> Visibility {
        let is_wanted = self.wants(EventKind::Agent) && self.part.has_target(target);
        if is_wanted { source.visibility(target) } else { Visibility::Removed }
    }

    /// Returns the alerts and reminders that are due because an agent can't check some of its
    /// targets, or can check them again. Each alert is paired with its message text.
    pub(super) fn coverage_changes(
        &self,
        review: &Review,
        observer: &Observer<'_>,
    ) -> Vec<(Change, String)> {
        let mut agents: BTreeSet<&Name> = review.agents.keys().collect();
        for subject in self.state.notified.keys() {
            if let Subject::Coverage(agent) = subject {
                agents.insert(agent);
            }
        }
        let nothing_open = AgentReview::default();
        let mut changes = Vec::new();
        for agent in agents {
            let review = review.agents.get(agent).unwrap_or(&nothing_open);
            let Some(current) = review.condition(observer) else { continue };
            let subject = Subject::Coverage(agent.clone());
            let notified =
                last_certain_notification(self.state.notified.get(&subject), current, observer.now);
            if review.has_news() || self.is_news(notified, current, observer.now) {
                let change = Change::new(subject, notified.timed(), current);
                changes.push((change, review.text(agent, observer)));
            }
        }
        changes
    }
}

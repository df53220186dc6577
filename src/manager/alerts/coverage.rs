//! Decides which notifications a receiver gets about targets that can't be checked.
//!
//! Each receiver keeps a list of open [`Incident`]s, each with an agent, a cause, and the targets
//! that were reported. [`review`] compares that list with the current `BlindSpot`s, each of which
//! is one target that one agent can't check:
//!
//! - A blind spot opens an incident once its grace period is over and it has lasted for
//!   `group_wait`. All targets with the same agent and cause share that incident.
//! - A blind spot may be detected after the incident was reported, because its target is probed
//!   less often. It then joins the incident without a further message. However, if its target has
//!   been checked successfully since the report, it opens a new incident.
//! - A blind spot opens no incident if another message to this receiver already explains it.
//! - An incident ends when the state of all its unmuted targets is known again.
//!
//! This module performs no I/O.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use crate::base::json::object_fields;
use crate::base::text::{limit_lines, list_if_any};
use crate::base::units::{format_spaced_length, millis};
use crate::manager::board::{BlindSpot, Visibility};
use crate::manager::evaluate::blindness::Blindness;
use crate::model::alert::{Condition, NO_AGENT, OTHER_AGENTS, Subject, TimedCondition};
use crate::model::{Name, Wall};

/// Maximum number of targets listed by name for one cause.
const TARGETS_NAMED_MAX: usize = 20;
/// Maximum number of incidents that are described in one alert event. The rest are only counted.
const INCIDENTS_NAMED_MAX: usize = 5;

/// A problem that was reported to a receiver: one agent can't check a set of targets, all for the
/// same reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incident {
    pub(super) agent: Name,
    cause: Blindness,
    reason: String,
    pub(super) since: Wall,
    pub(super) notified_at: Wall,
    pub(super) targets: Vec<Name>,
}

times!(Incident: since, notified_at; agent, cause, reason, targets);

object_fields!(Incident: agent, cause, reason, since, notified_at, targets);

/// The inputs for deciding when to tell an alert receiver about targets that can't be checked.
pub(super) struct Observer<'a> {
    /// The targets that agents can't check. A target is included only if the receiver is subscribed
    /// to it and no other alert already explains the problem.
    pub spots: &'a [BlindSpot<'a>],
    pub sight: &'a dyn Fn(&Name) -> Visibility,
    /// Returns a target's title, or else its name.
    pub title: &'a dyn Fn(&Name) -> String,
    pub group_wait: Duration,
    pub now: Wall,
}

/// One agent's incidents, split into new, ongoing and ended ones.
#[derive(Debug, Default)]
pub(super) struct AgentReview {
    opened: Vec<Incident>,
    ongoing: Vec<Incident>,
    /// The incidents that have ended, each with its end time.
    ended: Vec<(Incident, Wall)>,
}

#[derive(Debug, Default)]
pub(super) struct Review {
    pub agents: BTreeMap<Name, AgentReview>,
    /// Whether the list of open incidents was modified, in which case it must be saved even if no
    /// message is sent.
    pub has_edited: bool,
    /// When the next "target can't be checked" alert is due.
    pub next_at: Option<Wall>,
}

pub(super) fn other_agents() -> Name {
    OTHER_AGENTS.parse().expect("a valid name")
}

/// Determines which incidents to open and which to close. An incident is a set of targets that one
/// agent can't check for the same reason. Changes that need no notification are applied directly to
/// `incidents`.
pub(super) fn review(incidents: &mut Vec<Incident>, observer: &Observer<'_>) -> Review {
    let mut review =
        Review { has_edited: drop_removed_targets(incidents, observer), ..Review::default() };
    let mut groups: BTreeMap<(&Name, Blindness, &str), Vec<&BlindSpot<'_>>> = BTreeMap::new();
    // Each combination of agent, cause and target is reported only once.
    let mut listed = HashSet::new();
    for Incident { agent, cause, targets, .. } in incidents.iter() {
        listed.extend(targets.iter().map(|target| (agent, *cause, target)));
    }
    let mut unreported: Vec<_> = observer.spots.iter().collect();
    unreported.retain(|spot| listed.insert((spot.agent, spot.cause, spot.target)));
    for spot in unreported {
        match incidents.iter_mut().find(|incident| incident.covers(spot)) {
            Some(incident) => {
                incident.targets.push(spot.target.clone());
                review.has_edited = true;
            }
            None => groups.entry((spot.agent, spot.cause, spot.reason)).or_default().push(spot),
        }
    }
    for spots in groups.into_values() {
        let due = spots.iter().map(|spot| spot.due.max(spot.since.after(observer.group_wait)));
        let first_due = due.min().unwrap_or(Wall::LAST);
        if first_due <= observer.now {
            let incident = Incident::open(&spots, observer.now);
            review.agents.entry(incident.agent.clone()).or_default().opened.push(incident);
        } else {
            review.next_at = Some(review.next_at.map_or(first_due, |at| at.min(first_due)));
        }
    }
    for incident in incidents {
        let agent = review.agents.entry(incident.agent.clone()).or_default();
        match incident.ended_at(observer.sight) {
            Some(at) => agent.ended.push((incident.clone(), at)),
            None => agent.ongoing.push(incident.clone()),
        }
    }
    review
}

/// Removes from `incidents` the targets that were deleted or that the receiver is no longer
/// subscribed to. Returns whether any were removed.
fn drop_removed_targets(incidents: &mut Vec<Incident>, observer: &Observer<'_>) -> bool {
    let mut has_dropped = false;
    for incident in incidents.iter_mut() {
        let count = incident.targets.len();
        incident.targets.retain(|target| (observer.sight)(target) != Visibility::Removed);
        has_dropped |= incident.targets.len() < count;
    }
    incidents.retain(|incident| !incident.targets.is_empty());
    has_dropped
}

impl Incident {
    /// Opens a single incident for a set of targets that an agent can't check. `spots` has one
    /// entry per target. It must not be empty, and all entries must have the same agent and cause.
    fn open(spots: &[&BlindSpot<'_>], now: Wall) -> Incident {
        let first = spots[0];
        // Skip new targets whose first result is not overdue yet, because they may be healthy.
        let spots =
            spots.iter().filter(|spot| spot.cause != Blindness::NoResults || spot.due <= now);
        Incident {
            agent: first.agent.clone(),
            cause: first.cause,
            reason: first.reason.to_string(),
            since: spots.clone().map(|spot| spot.since).min().unwrap_or(now),
            notified_at: now,
            targets: spots.map(|spot| spot.target.clone()).collect(),
        }
    }

    /// Returns whether this incident includes `spot`, a target that an agent can't check. The agent
    /// and the cause must match, and the target must not have been checked successfully since the
    /// incident was reported.
    fn covers(&self, spot: &BlindSpot<'_>) -> bool {
        self.agent == *spot.agent
            && self.cause == spot.cause
            && self.reason == spot.reason
            && spot.fine_at < self.notified_at
    }

    /// Returns when the last of the incident's targets became checkable again, ignoring muted and
    /// removed targets. Returns `None` if the incident is still open.
    pub(super) fn ended_at(&self, sight: &dyn Fn(&Name) -> Visibility) -> Option<Wall> {
        let mut ended_at = None;
        for target in &self.targets {
            match sight(target) {
                Visibility::Lost => return None,
                Visibility::Visible(since) => ended_at = ended_at.max(Some(since)),
                Visibility::Muted | Visibility::Removed => {}
            }
        }
        ended_at
    }

    fn names(&self, observer: &Observer<'_>, is_named: fn(Visibility) -> bool) -> Option<String> {
        let targets = self.targets.iter().filter(|target| is_named((observer.sight)(target)));
        list_if_any(targets.map(observer.title), TARGETS_NAMED_MAX)
    }
}

impl AgentReview {
    pub fn has_opened(&self) -> bool {
        !self.opened.is_empty()
    }

    pub fn has_news(&self) -> bool {
        self.has_opened() || !self.ended.is_empty()
    }

    /// Returns the open incidents, with the newly opened ones first.
    pub fn open(&self) -> impl Iterator<Item = &Incident> {
        self.opened.iter().chain(&self.ongoing)
    }

    /// Returns `Trouble` if the agent has an open incident (a set of targets that it can't check),
    /// and `Fine` otherwise.
    ///
    /// Returns `None` if there is an open incident but nothing to announce, because all affected
    /// targets are muted and no incident has just opened or ended.
    pub fn condition(&self, observer: &Observer<'_>) -> Option<TimedCondition> {
        let Some(since) = self.open().map(|incident| incident.since).min() else {
            let ended_at = self.ended.iter().map(|(_, at)| *at).max();
            return Some(Condition::Fine.since(ended_at.unwrap_or(observer.now)));
        };
        let mut targets = self.open().flat_map(|incident| &incident.targets);
        let should_report =
            self.has_news() || targets.any(|target| (observer.sight)(target) != Visibility::Muted);
        should_report.then_some(Condition::Trouble.since(since))
    }

    /// Returns one line that says which targets the agent can no longer check, which it can check
    /// again, and which it still can't check.
    pub fn text(&self, agent: &Name, observer: &Observer<'_>) -> String {
        let agent = match agent.as_str() {
            OTHER_AGENTS | NO_AGENT => Subject::Coverage(agent.clone()).plain_name().to_string(),
            name => format!("agent {name}"),
        };
        let describe_open = |incident: &Incident, verb: &str| {
            let targets = incident.names(observer, |visibility| visibility == Visibility::Lost)?;
            if incident.cause == Blindness::Unassigned {
                return Some(format!("{targets} cannot be checked: {}", incident.reason));
            }
            Some(format!("{agent} {verb} {targets}: {}", incident.reason))
        };
        let mut parts = Vec::new();
        parts.extend(self.opened.iter().filter_map(|new| describe_open(new, "cannot check")));
        for (incident, at) in &self.ended {
            let lasted = format_spaced_length(millis(at.since(incident.since)));
            let targets = incident.names(observer, |visibility| visibility != Visibility::Muted);
            parts.extend(
                targets.map(|names| format!("monitoring of {names} resumed after {lasted}")),
            );
        }
        parts
            .extend(self.ongoing.iter().filter_map(|old| describe_open(old, "still cannot check")));
        // Remove repeated phrases, which occur if several incidents about the same targets have
        // ended.
        parts.dedup();
        if parts.is_empty() {
            return format!("{agent} has no unchecked targets left");
        }
        limit_lines(&mut parts, INCIDENTS_NAMED_MAX, |omitted| format!("and {omitted} more"));
        parts.join("; ")
    }
}

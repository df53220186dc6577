//! Says how far a report can be relied on: whether results are pending or lost, and which edits have
//! revised its period.

use std::collections::HashMap;

use super::account::{Accountant, PendingAgent, STORED_WITHIN};
use super::{Report, TargetReport};
use crate::base::text::list_if_any;
use crate::fleet::{Fleet, RevisionKind};
use crate::model::{Name, Wall};

/// Maximum number of agents listed by name in the note on missing results.
const AGENTS_LISTED_MAX: usize = 20;

/// An edit that changed the report's period after its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revision {
    pub at: Wall,
    kind: RevisionKind,
    /// The affected targets, as far as they are in the report.
    targets: Vec<Name>,
}

/// Returns the revisions of a report on `targets`, oldest first.
pub(super) fn revisions(accountant: &Accountant<'_>, targets: &[TargetReport]) -> Vec<Revision> {
    let scope = &accountant.history.scope;
    let names: HashMap<&Name, &Name> =
        targets.iter().map(|target| (&target.label, &target.name)).collect();
    let mut revisions = Vec::new();
    for ((at, kind), labels) in scope.catalogue.revisions(scope.window, accountant.selection) {
        let targets = labels.into_iter().filter_map(|label| names.get(label).copied().cloned());
        revisions.push(Revision { at, kind, targets: targets.collect() });
    }
    revisions
}

/// Returns the time up to which an agent that is up to date has delivered its results `at` that time.
pub(super) fn due_until(fleet: &Fleet, at: Wall) -> Wall {
    let intervals = fleet.targets.iter().map(|target| fleet.rules_of(target).interval);
    at.before(STORED_WITHIN + intervals.min().unwrap_or_default())
}

impl PendingAgent {
    pub(super) fn is_behind(&self, due_until: Wall) -> bool {
        self.delivered_until < Some(due_until)
    }
}

impl Report {
    /// Returns whether the period is over and no more results are expected for it.
    pub fn is_final(&self) -> bool {
        !self.is_pending && !self.request.is_month_open()
    }

    /// Returns one or two sentences that say whether the report is final or, if not, why. A report up
    /// to now never is, so that has none unless results are overdue or lost.
    pub fn describe_finality(&self) -> Option<String> {
        let lost = if self.has_lost_results { " Some results were lost." } else { "" };
        // The latest results are always on their way, so name only the agents that are behind.
        let ends_now = self.request.is_rolling() || self.request.is_month_open();
        let is_missing = if ends_now { self.is_behind } else { self.is_pending };
        let missing =
            self.pending.iter().filter(|agent| !ends_now || agent.is_behind(self.due_until));
        let agents = self.list_pending(missing);
        if self.request.is_rolling() {
            let text = match agents {
                Some(agents) => format!("Results are still to be delivered by {agents}.{lost}"),
                None if is_missing => format!("Some results are still to be delivered.{lost}"),
                None => lost.trim_start().to_string(),
            };
            return Some(text).filter(|text| !text.is_empty());
        }

        let mut reasons = Vec::new();
        if self.request.is_month_open() {
            reasons.push("the month is not over".to_string());
        }
        if let Some(agents) = agents {
            reasons.push(format!("results are still to be delivered by {agents}"));
        } else if is_missing {
            reasons.push("some results are still to be delivered".to_string());
        }
        Some(if !reasons.is_empty() {
            format!("Not final: {}.{lost}", reasons.join(", and "))
        } else if self.has_lost_results {
            "Incomplete: some results for this period were lost.".to_string()
        } else {
            "Final: all results for this period have been delivered.".to_string()
        })
    }

    fn list_pending<'r>(&self, pending: impl Iterator<Item = &'r PendingAgent>) -> Option<String> {
        let mut agents = Vec::new();
        for agent in pending {
            agents.push(match agent.delivered_until {
                Some(at) => format!("{} (after {})", agent.name, self.local(at)),
                None => agent.name.to_string(),
            });
        }
        list_if_any(agents, AGENTS_LISTED_MAX)
    }

    /// Returns a dated sentence for each revision.
    pub fn describe_revisions(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for revision in &self.revisions {
            let at = self.local(revision.at).date_and_minute();
            sentences.push(format!("Revised on {at}. {}", self.describe_revision(revision)));
        }
        sentences
    }

    /// Describes a revision without naming anything that is not in the report.
    pub fn describe_revision(&self, revision: &Revision) -> String {
        let targets = if revision.targets.is_empty() {
            "a target that is not in this report".to_string()
        } else {
            self.list_targets(revision.targets.iter().map(Name::as_str))
        };
        match revision.kind {
            RevisionKind::FirstGroup => {
                format!("A first group was assigned to {targets}, and covers the earlier time too.")
            }
            RevisionKind::GroupRenamed => format!("The group of {targets} was renamed."),
            RevisionKind::Merged => format!("An earlier history was joined to that of {targets}."),
            RevisionKind::Forgotten => "The history of a former target was deleted.".to_string(),
            RevisionKind::Maintenance => {
                format!("Maintenance was entered or corrected for {targets}.")
            }
            RevisionKind::FirstGoal => format!("A goal was set for {targets}."),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_calls_itself_final_only_if_no_results_are_pending_or_lost() {
        for (until, is_pending, has_lost_results, start) in [
            (Wall(1), false, false, "Final:"),
            (Wall(1), false, true, "Incomplete:"),
            (Wall(1), true, false, "Not final:"),
            (Wall(1), true, true, "Not final:"),
            (Wall(2), true, false, ""),
            (Wall(2), true, true, "Some results were lost."),
        ] {
            let mut report = Report { until, is_pending, has_lost_results, ..Report::default() };
            report.request.period.until = until;
            report.request.now = Wall(2);
            let text = report.describe_finality().unwrap_or_default();
            assert!(
                text.starts_with(start) && text.is_empty() == start.is_empty(),
                "{start} {text}"
            );
            assert_eq!(text.contains("lost"), has_lost_results, "{text}");
        }
    }
}

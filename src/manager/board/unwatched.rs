//! Tells the problems that an edit has ended from those that are really over.
//!
//! A problem disappears when the check that found it is turned off. Its alert is then closed without
//! claiming a recovery.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Board;
use crate::base::units::Host;
use crate::manager::evaluate::health::State;
use crate::model::alert::{Condition, Subject, TimedCondition};
use crate::model::{Name, Wall};

/// How long an edit may take to end a problem, which can involve the agent.
const EFFECTIVE_WITHIN: Duration = Duration::from_secs(90);

/// A part of the configuration without which a problem couldn't be seen.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Check {
    Anchors,
    HostNames,
    LineLoss { has_limit: bool },
    LineLatency { limit_us: Option<u64> },
    MainLine,
    CertificateDays,
    ProbesFrom(Name),
}

/// The time at which each of these subjects lost a check while it had a problem.
#[derive(Debug, Default)]
pub(super) struct Unwatched(BTreeMap<Subject, Wall>);

times!(Unwatched: 0);

impl Unwatched {
    /// Compares the [`checks_with_problems`] before and after an edit.
    pub fn record_edit(
        &mut self,
        before: BTreeSet<(Subject, Check)>,
        after: &BTreeSet<(Subject, Check)>,
        rename: impl Fn(&Name) -> Name,
        now: Wall,
    ) {
        for (subject, check) in before {
            let entry = (subject.renamed(&rename), check);
            if !after.contains(&entry) {
                self.0.insert(entry.0, now);
            }
        }
    }

    /// Records that `subject` has a new problem, whose end the last edit doesn't explain.
    pub fn forget(&mut self, subject: &Subject) {
        self.0.remove(subject);
    }

    /// Returns [`Condition::Gone`] if `subject` only `is` fine because of an edit.
    pub fn correct(&self, subject: &Subject, is: TimedCondition) -> TimedCondition {
        match self.0.get(subject) {
            Some(at) if is.is_fine() && is.since.since(*at) <= EFFECTIVE_WITHIN => {
                Condition::Gone.since(*at)
            }
            _ => is,
        }
    }
}

/// Returns the announced problems, each with the checks that it may rest on.
pub(super) fn checks_with_problems(
    Board { rows, agents, targets, .. }: &Board,
) -> BTreeSet<(Subject, Check)> {
    let mut checks = BTreeSet::new();
    for agent in agents.iter() {
        let name = &agent.name;
        if agent.announced.is(Condition::UplinkDown) && !rows.anchors(agent.no).is_empty() {
            checks.insert((Subject::Agent(name.clone()), Check::Anchors));
        }
        let mut hosts = rows.probed_by(agent.no).map(|row| &row.target.address.host);
        let is_unresolved = agent.connected_link().is_some_and(|link| link.unresolved > 0);
        if is_unresolved && hosts.any(|host| matches!(host, Host::Name(_))) {
            checks.insert((Subject::Agent(name.clone()), Check::HostNames));
        }
        let has_limit = agent.symptoms.has_loss_limit;
        let limit_us = agent.symptoms.latency_limit_us;
        if agent.site.line.has_problem() && agent.symptoms.has_defaults {
            checks.insert((Subject::Line(name.clone()), Check::LineLoss { has_limit }));
        }
        if agent.site.line.has_problem() && limit_us != Some(0) {
            checks.insert((Subject::Line(name.clone()), Check::LineLatency { limit_us }));
        }
        if agent.site.backup.has_problem() && !agent.main_line.now.is_empty() {
            checks.insert((Subject::Backup(name.clone()), Check::MainLine));
        }
    }
    for index in targets.all() {
        let target = &targets[index];
        if target.certificate.has_problem() && rows.rules(index).cert_days != Some(0) {
            checks.insert((Subject::Certificate(target.name.clone()), Check::CertificateDays));
        }
        if !target.partial_outage.announced.has_problem() {
            continue;
        }
        for row in rows.views_of(index) {
            if matches!(row.current().decided(), Some((State::Down, _)) | None) {
                let check = Check::ProbesFrom(row.agent.clone());
                checks.insert((Subject::Locations(target.name.clone()), check));
            }
        }
    }
    checks
}

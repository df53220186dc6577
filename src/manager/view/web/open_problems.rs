//! The metric `tcpmon_problem`, which exports the gate's verdicts for Prometheus' alert rules.
//!
//! A receiver remembers what it was told, and that stands while the gate has nothing to announce. A metric
//! has no memory, but Prometheus knows which of its alerts are firing. Each series therefore says one of
//! two things: with the value 1, that the problem is announced, and with 0, only that an alert about it
//! must not end. That is so while the subject is muted, its state is unknown, or a worse problem hides it.

use std::collections::{HashMap, HashSet};

use crate::base::keyword::words;
use crate::fleet::{Fleet, Selection};
use crate::manager::board::{AlertSource, BoardView, Visibility, visible_problem};
use crate::manager::gate::Rule;
use crate::manager::gate::Verdict;
use crate::model::Name;
use crate::model::alert::{Condition, Subject, Urgency};
use crate::model::metrics::Exposition;
use crate::model::wording::Problem;

words! {
    /// The values of the label `problem`, from which `alerts.yml` derives the names of its alerts.
    pub enum Kind {
        TargetDown = "TargetDown",
        TargetUnsteady = "TargetUnsteady",
        TargetSlow = "TargetSlow",
        TargetUnmeasured = "TargetUnmeasured",
        CertificateDue = "CertificateDue",
        SiteLostTarget = "SiteLostTarget",
        SiteDown = "SiteDown",
        AgentCannotStore = "AgentCannotStore",
        AgentConfigNotTaken = "AgentConfigNotTaken",
        AgentTrouble = "AgentTrouble",
        SiteUnsteady = "SiteUnsteady",
        LineDegraded = "LineDegraded",
        LinePoor = "LinePoor",
        LineOnBackup = "LineOnBackup",
        /// The manager has no verdicts yet. This series always exists, so it also shows that the metric does.
        ManagerStarting = "ManagerStarting",
    }
}

/// One series of the metric.
#[derive(Debug)]
pub struct OpenProblem {
    pub kind: Kind,
    pub target: Option<Name>,
    pub agent: Option<Name>,
    /// The urgency with which it is announced, or `None` if it only keeps an alert from ending.
    pub urgency: Option<Urgency>,
}

/// Returns the problems of the targets and sites in `fleet`, as a receiver of everything would know them.
pub fn find(view: &BoardView<'_>, fleet: &Fleet) -> Vec<OpenProblem> {
    let is_starting = view.board.is_loading_history || view.board.has_just_started(view.now);
    let mut problems = vec![OpenProblem {
        kind: Kind::ManagerStarting,
        target: None,
        agent: None,
        urgency: is_starting.then_some(Urgency::Info),
    }];

    // An agent's problem is not saved, so any agent may have one after a restart.
    let agents = fleet.agents.iter().map(|agent| Subject::Agent(agent.name.clone()));
    let others = view.failing().into_iter().filter(|it| !matches!(it, Subject::Agent(_)));
    for subject in agents.chain(others) {
        if let Subject::Locations(target) = &subject {
            problems.extend(of_lost_target(view, target));
        } else {
            problems.extend(of_subject(
                view,
                &subject,
                view.verdict(&subject, &Selection::default()),
            ));
        }
    }
    if !is_starting {
        problems.extend(unmeasured_targets(view, fleet));
    }
    problems
}

pub(super) fn write(out: &mut Exposition, problems: &[OpenProblem], fleet: &Fleet) {
    out.family("tcpmon_problem gauge 1 for each announced problem, or 0 while it is silenced, unknown or hidden by a worse one.");
    let groups: HashMap<&Name, &Name> =
        fleet.targets.iter().filter_map(|it| Some((&it.name, it.group.as_ref()?))).collect();
    for OpenProblem { kind, target, agent, urgency } in problems {
        let of_site = agent.as_ref().map_or_default(|agent| fleet.groups_of(agent));
        let group = match (target, &of_site[..]) {
            (Some(target), _) => groups.get(target).copied(),
            (None, [only]) => Some(only),
            (None, _) => None,
        };
        let mut labels = vec![("problem", kind.as_str())];
        labels.extend(target.as_ref().map(|target| ("target", target.as_str())));
        labels.extend(group.map(|group| ("group", group.as_str())));
        labels.extend(agent.as_ref().map(|agent| ("agent", agent.as_str())));
        labels.extend(urgency.map(|urgency| ("severity", severity(*kind, urgency))));
        out.sample(&labels, f64::from(urgency.is_some()));
    }
}

fn severity(kind: Kind, urgency: Urgency) -> &'static str {
    match kind {
        // Mild symptoms open no incident at PagerDuty or Alertmanager either.
        Kind::LinePoor | Kind::ManagerStarting => "info",
        _ if urgency.wakes() => "critical",
        _ => "warning",
    }
}

/// Returns the problems that `subject` can have. Each hides those that follow it.
fn possible_kinds(subject: &Subject) -> &'static [Kind] {
    match subject {
        Subject::Target(_) => &[Kind::TargetDown, Kind::TargetUnsteady, Kind::TargetSlow],
        Subject::Certificate(_) => &[Kind::CertificateDue],
        Subject::Locations(_) => &[Kind::SiteLostTarget, Kind::TargetUnsteady],
        Subject::Agent(_) => &[
            Kind::SiteDown,
            Kind::AgentCannotStore,
            Kind::AgentConfigNotTaken,
            Kind::AgentTrouble,
            Kind::SiteUnsteady,
        ],
        Subject::Line(_) => &[Kind::LineDegraded, Kind::LinePoor],
        Subject::Backup(_) => &[Kind::LineOnBackup],
        // The rules find these in the manager's own metrics.
        Subject::Manager(_) | Subject::Receiver(_) | Subject::Export(_) | Subject::FleetFile(_) => {
            &[]
        }
        Subject::Coverage(_) => &[],
    }
}

/// Returns whether a target is lossy only because a dependency is, or may be.
fn is_loss_explained(verdict: Verdict) -> bool {
    let hold = verdict.loss_warning().and_then(|warning| warning.hold);
    hold.is_some_and(|hold| matches!(hold.rule(), Rule::Dependency | Rule::Uncertain))
}

/// Returns the problem that `verdict` finds, or `None` if there is none. If the subject's condition is
/// not known, that is its worst possible one.
fn kind_of(view: &BoardView<'_>, subject: &Subject, verdict: Verdict) -> Option<Kind> {
    let worst = *possible_kinds(subject).first()?;
    let Some(known) = verdict.known() else { return Some(worst) };
    Some(match (subject, known.condition) {
        (_, Condition::Fine) if verdict.server_warning().is_some() => Kind::TargetUnsteady,
        (_, Condition::Fine | Condition::Gone) => return None,
        (Subject::Agent(_), Condition::Flapping) => Kind::SiteUnsteady,
        _ if verdict.notice().is_some() => Kind::TargetUnsteady,
        (_, Condition::Lossy) if is_loss_explained(verdict) => return None,
        (Subject::Target(_), Condition::Slow | Condition::Lossy) => Kind::TargetSlow,
        (Subject::Agent(name), Condition::Trouble) => {
            let agent = view.board.agents.find(name)?;
            match visible_problem(view.board, agent, &Selection::default()) {
                Some(Problem::Spool) => Kind::AgentCannotStore,
                Some(Problem::Rejected) => Kind::AgentConfigNotTaken,
                _ => Kind::AgentTrouble,
            }
        }
        (_, Condition::MildlyDegraded) => Kind::LinePoor,
        _ => worst,
    })
}

/// Returns the problem in the `verdict` on `subject`, followed by those that it may hide.
fn of_subject(view: &BoardView<'_>, subject: &Subject, verdict: Verdict) -> Vec<OpenProblem> {
    let Some(current) = kind_of(view, subject, verdict) else { return Vec::new() };
    let mut problems = Vec::new();
    for &kind in possible_kinds(subject).iter().skip_while(|kind| **kind != current) {
        problems.push(OpenProblem {
            kind,
            target: subject.names_target().then(|| subject.name().clone()),
            agent: subject.names_agent().then(|| subject.name().clone()),
            urgency: verdict.announcement().filter(|_| kind == current).map(|it| it.urgency),
        });
    }
    problems
}

/// Returns the problems of each site that has lost `target`, or keeps doing so.
fn of_lost_target(view: &BoardView<'_>, target: &Name) -> Vec<OpenProblem> {
    let Some(index) = view.board.rows.find_target(target) else { return Vec::new() };
    let subject = Subject::Locations(target.clone());
    let mut problems = Vec::new();
    for agent in view.board.targets[index].partial_outage.sites.by_agent.keys() {
        let Some(reach) = view.site_reach(target, &Selection::of_agent(agent)) else { continue };
        for problem in of_subject(view, &subject, reach.verdict) {
            problems.push(OpenProblem { agent: Some(agent.clone()), ..problem });
        }
    }
    problems
}

/// Returns the targets whose state is unknown. They are announced unless that is expected, or a problem
/// of their agents explains it.
fn unmeasured_targets(view: &BoardView<'_>, fleet: &Fleet) -> Vec<OpenProblem> {
    let mut spots = view.blind_spots();
    spots.retain(|spot| spot.due <= view.now && !spot.is_explained);
    let due: HashSet<&Name> = spots.iter().map(|spot| spot.target).collect();

    let mut problems = Vec::new();
    for name in fleet.targets.iter().map(|target| &target.name) {
        let is_unknown = match view.visibility(name) {
            Visibility::Lost => true,
            Visibility::Muted => !view.is_responding(&Subject::Target(name.clone())),
            Visibility::Visible(_) | Visibility::Removed => false,
        };
        if is_unknown {
            problems.push(OpenProblem {
                kind: Kind::TargetUnmeasured,
                target: Some(name.clone()),
                agent: None,
                urgency: due.contains(name).then_some(Urgency::Warning),
            });
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn a_problem_has_the_group_of_its_target_or_the_only_one_of_its_site() {
        let text = br#"{"agents":[{"name":"shop","dials_in":true},{"name":"shared","dials_in":true}],
            "groups":[{"name":"acme","agents":["shop","shared"]},{"name":"bakery","agents":["shared"]}],
            "targets":[{"name":"erp","address":"10.0.0.7:80","group":"bakery"}]}"#;
        let fleet = parse_fleet(text, KeyRule::Waived).unwrap();
        for (kind, target, agent, group) in [
            (Kind::SiteDown, None, "shop", Some("acme")),
            (Kind::SiteDown, None, "shared", None),
            (Kind::SiteLostTarget, Some("erp"), "shop", Some("bakery")),
        ] {
            let target = target.map(|name| name.parse().unwrap());
            let problem = OpenProblem { kind, target, agent: agent.parse().ok(), urgency: None };
            let mut out = Exposition::default();
            write(&mut out, &[problem], &fleet);
            let text = out.finish();
            let label = text.split_once("group=\"").and_then(|(_, rest)| rest.split('"').next());
            assert_eq!(label, group, "{text}");
        }
    }

    #[test]
    fn the_rules_and_their_documentation_have_every_problem() {
        let rules = include_str!("../../../../docs/integrations/alerts.yml");
        let docs = include_str!("../../../../docs/integrations/README.md");
        for kind in Kind::ALL {
            assert!(rules.contains(kind.as_str()), "{kind}");
            assert!(docs.contains(&format!("`{kind}`")), "{kind}");
        }
    }
}

//! The table in `status NAME` and `status agent:NAME` that says what each receiver was last told, and
//! why it has been told no more.

use std::time::Duration;

use crate::base::text::table::fitted_table;
use crate::base::units::format_age;
use crate::fleet::{Fleet, Selection};
use crate::manager::alerts::receiver::{Obstacle, Receiver};
use crate::manager::board::{AlertSource, Board, BoardView};
use crate::manager::gate::Notified;
use crate::manager::gate::Rule;
use crate::manager::runtime::Core;
use crate::manager::silences::MutePeriod;
use crate::model::Wall;
use crate::model::alert::{Condition, Subject};
use crate::model::maintenance::any_matches;

/// Formats the table for the `subjects` of one target or site. A receiver has a row for each of them
/// that it was told about or that has a problem, or else for the first.
pub(super) fn alert_table(core: &Core, subjects: &[Subject], columns: usize) -> String {
    let now = core.now();
    let fleet = core.fleet();
    let mutes = core.mute_periods(now);
    let receivers = core.receivers.all();
    let board = core.board();
    let view = BoardView { board: &board, now };

    let mut rows = Vec::new();
    for receiver in receivers.iter().filter(|receiver| receiver.selects(&subjects[0])) {
        let mut shown = Vec::from_iter(subjects);
        shown.retain(|subject| {
            receiver.selects(subject)
                && (receiver.last_told(subject).is_some()
                    || view.verdict(subject, &Selection::default()).has_problem()
                    || receiver.has_news(&view, subject, now))
        });
        if shown.is_empty() {
            shown.push(&subjects[0]);
        }
        for subject in shown {
            let told = receiver.last_told(subject).map(|told| describe_told(subject, told, now));
            let muted_until = muted_until(&mutes, subject, &fleet, now);
            let obstacle = receiver.obstacle(&view, subject, now);
            let describe_rule = |rule| describe_rule(rule, subject, &fleet, &board);
            let reason = obstacle.map(|it| describe_obstacle(it, &describe_rule, muted_until, now));
            let reason =
                reason.or_else(|| describe_unsent_outage(&board, &fleet, receiver, subject));
            let label = format!("{}{}", receiver.rule.name, qualifier(subject, &subjects[0]));
            rows.push([label, told.unwrap_or("-".to_string()), reason.unwrap_or_default()]);
        }
    }
    fitted_table(["ALERT", "NOTIFIED", "HELD BACK"], rows, &[], columns)
}

/// Returns the suffix that tells a row about `subject` from that about the `main` one.
fn qualifier(subject: &Subject, main: &Subject) -> String {
    let part = match subject {
        Subject::Locations(target) if main.is_site() => target.as_str(),
        Subject::Locations(_) => "some sites",
        Subject::Certificate(_) => "certificate",
        Subject::Line(_) => "line",
        Subject::Backup(_) => "backup line",
        Subject::Coverage(_) => "targets",
        _ => return String::new(),
    };
    format!(" ({part})")
}

/// Says why `receiver` hasn't heard of the latest finished outage of `subject`, if it hasn't.
fn describe_unsent_outage(
    board: &Board,
    fleet: &Fleet,
    receiver: &Receiver,
    subject: &Subject,
) -> Option<String> {
    let outage = board.last_finished_outage(subject)?;
    if receiver.last_told(subject).is_some_and(|told| told.at >= outage.from) {
        return None;
    }
    let length = outage.until.since(outage.from);
    let reason = if length < receiver.rule.group_wait {
        "was shorter than group_wait"
    } else if outage.no != 0 {
        return None;
    } else if outage_after(subject, fleet).is_some_and(|after| length < after) {
        "was shorter than outage_after"
    } else if subject.is_site() {
        "was silenced, or too short for this site"
    } else {
        "was silenced, too short, or part of other trouble"
    };
    Some(format!("its last outage {reason}"))
}

/// Returns the threshold that the user has chosen for `subject`.
fn outage_after(subject: &Subject, fleet: &Fleet) -> Option<Duration> {
    let own = if subject.names_target() {
        fleet.target(subject.name())?.outage_after
    } else {
        fleet.agent(subject.name())?.outage_after
    };
    fleet.outage_after(own)
}

/// Returns the end of the longest of `periods` that mutes `subject` now.
fn muted_until(
    periods: &[MutePeriod],
    subject: &Subject,
    fleet: &Fleet,
    now: Wall,
) -> Option<Wall> {
    let active =
        periods.iter().filter(|period| period.from <= now && covers(period, subject, fleet));
    active.map(|period| period.until).max()
}

fn covers(period: &MutePeriod, subject: &Subject, fleet: &Fleet) -> bool {
    let name = subject.name();
    if subject.names_target() {
        return fleet
            .target(name)
            .is_some_and(|target| any_matches(&period.targets, target.name_and_group()));
    }
    fleet.selects_site(&period.targets, name)
}

fn describe_told(subject: &Subject, told: &Notified, now: Wall) -> String {
    let state = match (subject, told.condition) {
        // The subject is in the fleet, so a pause or an edit ended its problem.
        (_, Condition::Gone) => "closed",
        (Subject::Locations(_), Condition::Fine) => "reachable again",
        (Subject::Certificate(_), Condition::Fine) => "valid",
        (Subject::Backup(_), Condition::Fine) => "on main line",
        (Subject::Backup(_), _) => "on backup line",
        (Subject::Coverage(_), Condition::Fine) => "monitoring again",
        (Subject::Coverage(_), _) => "cannot check targets",
        (_, condition) => condition.plain_name(subject),
    };
    let remark = if told.unsure {
        ", but the delivery failed"
    } else if told.urgency().wakes() {
        ", urgent"
    } else {
        ""
    };
    format!("{state} {} ago{remark}", format_age(now.since(told.at)))
}

fn describe_obstacle(
    obstacle: Obstacle,
    describe_rule: &dyn Fn(Rule) -> String,
    muted_until: Option<Wall>,
    now: Wall,
) -> String {
    match obstacle {
        Obstacle::Gate { rule, until } => {
            let reason = describe_rule(rule);
            match (rule, muted_until, until) {
                (Rule::Silence | Rule::Maintenance, Some(until), _) => {
                    format!("{reason} for another {}", time_left(until, now))
                }
                (_, _, Some(until)) => format!("for {} more: {reason}", time_left(until, now)),
                _ => reason,
            }
        }
        Obstacle::Paused => "paused".to_string(),
        Obstacle::AlertsOff => "alerts off".to_string(),
        Obstacle::Unsubscribed(kind) => format!("its \"on\" doesn't list {kind}"),
        Obstacle::OtherTargets => "the problem affects none of its targets".to_string(),
        Obstacle::TooMild => "mild symptoms open no incident".to_string(),
        Obstacle::QuietHours { until } => format!("quiet for another {}", time_left(until, now)),
        Obstacle::GroupWait { until } => {
            format!("for {} more, to combine alerts", time_left(until, now))
        }
        Obstacle::Sending => "being sent".to_string(),
        Obstacle::Failure(error) => error,
    }
}

fn describe_rule(rule: Rule, subject: &Subject, fleet: &Fleet, board: &Board) -> String {
    match (rule, board.awaited_dependency(subject)) {
        (Rule::Uncertain, Some(name)) => {
            return format!("waiting for {name}, which may be the cause");
        }
        (Rule::Grace, Some(name)) => {
            return format!("{name} may have been down, so it gets time to return");
        }
        _ => {}
    }
    let parents = fleet.target(subject.name()).map_or(&[][..], |target| &target.depends_on);
    let text = match rule {
        Rule::Silence => "silenced",
        Rule::Maintenance => "in maintenance",
        Rule::Unconfirmed => "no current result shows its state",
        Rule::Dependency if parents.is_empty() => "the site resolves no name at all",
        Rule::Dependency => return format!("behind {}", parents.join(", ")),
        Rule::Uncertain => "waiting for results that confirm it",
        Rule::Grace if parents.is_empty() => "it gets time to return after a site's outage",
        Rule::Grace => "it gets time to return after its dependency or site",
        Rule::OldResult => "waiting for the next probe, because it may have recovered",
        Rule::AbsentVote => "the agents that saw it fail have no results",
        Rule::Partial => "only some agents fail, which has to last",
        Rule::Damping => "the trouble keeps returning, so the all-clear waits",
        Rule::Lull => "the all-clear waits until the trouble has stayed away",
        Rule::LossPause => "another target's loss was just reported, so further ones are combined",
        Rule::OutageAfter => "the outage is shorter than outage_after",
        Rule::Unsteady => "it keeps failing, so only a longer outage is sent",
        Rule::OwnLine => "the manager's own line may be the cause",
        Rule::Reconnect => "the manager was not running, and agents get time to reconnect",
        Rule::NewAddress => {
            "not urgent yet, because the manager's internet address may have changed"
        }
    };
    text.to_string()
}

fn time_left(until: Wall, now: Wall) -> String {
    format_age(until.since(now).max(Duration::from_secs(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_abandoned_message_is_not_shown_as_delivered() {
        let subject = Subject::Target("db".parse().unwrap());
        let mut told = Notified::new(Condition::Down.since(Wall(0)), Wall(0));
        assert_eq!(describe_told(&subject, &told, Wall(300_000)), "down 5m ago, urgent");
        told.unsure = true;
        assert_eq!(
            describe_told(&subject, &told, Wall(300_000)),
            "down 5m ago, but the delivery failed"
        );
    }

    #[test]
    fn an_agent_is_described_in_the_words_of_the_status() {
        let subject = Subject::Agent("attic".parse().unwrap());
        let told = Notified::new(Condition::Fine.since(Wall(0)), Wall(0));
        assert_eq!(describe_told(&subject, &told, Wall(300_000)), "up 5m ago");
    }
}

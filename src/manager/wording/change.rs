//! Describes a state change in one line, for the log, the live view and notifications.
//!
//! For example, `db down from attic (1 of 2): refused` says that the target `db` is down as seen by
//! `attic`, one of its two agents.
//!
//! A description is written for an audience, and names only the targets and agents that it may see.

use std::fmt::Display;
use std::time::Duration;

use super::loss::describe_loss;
use super::site::SiteText;
use super::style::{describe_period, duration_suffix, has_one_site, spaced_length};
use super::viewpoints::describe_viewpoints;
use super::wrong_answers::describe_wrong_answers;
use crate::base::text::{Join, format_list, with_cause};
use crate::base::time_zone::Zone;
use crate::base::units::{format_duration, format_latency, millis};
use crate::fleet::Selection;
use crate::manager::board::{
    Board, LiveRow, MAX_LISTED_NAMES, Names, Role, Rows, SiteLoss, SubjectIndex, latest_failure,
    latest_result, rows_with_other_certificate,
};
use crate::manager::evaluate::certificate::{describe, describe_lost_trust};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::evaluate::lost_target;
use crate::manager::evaluate::timeline::periods_in;
use crate::manager::gate::delays;
use crate::model::alert::{Change, Condition, Subject, Urgency};
use crate::model::maintenance::Span;
use crate::model::wording::{
    Closure, NOT_MEASURED, Reason, STILL_UNSTABLE, Status, describe_outage_length,
};
use crate::model::{Certificate, Failure, Name, Wall};

pub(super) const SHORT_ONES_OMITTED: &str = "further short outages are not reported";

/// Returns those of `rows` whose results `audience` may read. A job's message is the job's own,
/// whichever agent has received it.
fn readable<'r>(rows: &[&'r LiveRow], audience: &Selection) -> Vec<&'r LiveRow> {
    let mut rows = rows.to_vec();
    rows.retain(|row| audience.has_agent(&row.agent) || row.target.kind.is_heartbeat());
    rows
}

/// Returns the latest failure of `rows` that `audience` may read, or else only the kind of the latest.
pub(super) fn visible_failure(rows: &[&LiveRow], audience: &Selection) -> Option<Failure> {
    if let Some(own) = latest_failure(&readable(rows, audience)) {
        return Some(Failure { why: own.why?, text: own.text.to_string() });
    }
    let other = latest_failure(rows)?;
    Some(Reason::without_details(other.why?, &other.text))
}

/// Appends the cause of the failures in `rows` to `news`.
fn with_failure(news: &str, rows: &[&LiveRow], audience: &Selection) -> String {
    with_cause(news, &visible_failure(rows, audience).map_or_default(|it| it.text))
}

/// Returns the certificate of `target`. It names the server after a redirect only if that is where
/// the agents of `audience` are led.
fn visible_certificate(rows: &Rows, target: TargetNo, audience: &Selection) -> Option<Certificate> {
    let mut certificate = rows.certificate(target)?.clone();
    let all = Vec::from_iter(rows.views_of(target));
    let mut seen = readable(&all, audience).into_iter().flat_map(|row| &row.certificate);
    if !seen.any(|own| own.redirect == certificate.redirect) {
        certificate.redirect = None;
    }
    Some(certificate)
}

/// Returns the one-line description of a change.
pub(super) fn describe_change(
    board: &Board,
    change: &Change,
    names: Names<'_>,
    now: Wall,
) -> String {
    let audience = names.audience;
    let name = names.title(&change.subject).unwrap_or(change.subject.name().as_str());
    let condition = change.is.condition;
    let subject =
        if condition == Condition::Gone { None } else { board.find_subject(&change.subject) };
    let is_export = matches!(change.subject, Subject::Export(_));
    let is_fleet_file = matches!(change.subject, Subject::FleetFile(_));
    let zone = zone_of(board, &change.subject, audience);
    match subject {
        None if is_fleet_file && change.is_recovery() => {
            format!("manager {name} has loaded its fleet file")
        }
        None if condition == Condition::Alive => format!("manager {name} is alive"),
        None if condition == Condition::Fine && is_export => {
            format!("export {name} works again")
        }
        None if condition == Condition::Fine => format!("alert {name} works again"),
        None if condition == Condition::Trouble => {
            let reason = board.receivers.get(&change.subject).map_or("", |(_, reason)| reason);
            if is_export {
                with_cause(&format!("export {name} is disabled"), reason)
            } else if is_fleet_file {
                let effect = "and keeps the previous configuration";
                with_cause(&format!("manager {name} rejects its fleet file, {effect}"), reason)
            } else {
                with_cause(&format!("alert {name} reaches nobody"), reason)
            }
        }
        None => describe_closure(board, &change.subject, name, names),
        Some(SubjectIndex::Agent(agent)) => {
            SiteText { board, agent, change, names, now }.describe(zone)
        }
        Some(SubjectIndex::PartialOutage(target)) if change.is_past() => {
            let sites =
                format_list(sites_of_past_loss(board, target, change, names), MAX_LISTED_NAMES);
            let period = describe_period(change, zone);
            let length = spaced_length(change.counted());
            format!(
                "{sites} could not reach {name} from {period} ({length}), although others could"
            ) + &describe_series_of_losses(board, target, change, names)
        }
        Some(index) if change.is_past() => {
            let site = index.target().and_then(|target| {
                describe_unaffected(board, target, change, names)
                    .or_else(|| describe_site_of(board, target, names))
            });
            let failure = index
                .target()
                .and_then(|target| board.rows.reported_failure(target, change.previous_span()));
            let outage = describe_past_outage(board, name, change, zone);
            with_cause(&outage, failure.unwrap_or_default()) + &site.unwrap_or_default()
        }
        Some(SubjectIndex::Certificate(target)) => {
            let certificate = visible_certificate(&board.rows, target, audience);
            let status = certificate.map(|certificate| match board.rows.lost_trust(target) {
                Some(_) => describe_lost_trust(&certificate, now, zone),
                None => describe(&certificate, now, zone),
            });
            format!("certificate of {name} {}", status.as_deref().unwrap_or("is no longer used"))
        }
        Some(SubjectIndex::PartialOutage(target)) if is_about_notice(change) => {
            let sites = format_list(unstable_sites(board, target, change, names), MAX_LISTED_NAMES);
            if change.is.is_fine() {
                format!("{name} is stable again from {sites}{}", duration_suffix(change))
            } else {
                format!(
                    "{name} keeps dropping out from {sites}, although others reach it; {SHORT_ONES_OMITTED}"
                )
            }
        }
        Some(SubjectIndex::PartialOutage(target))
            if !lost_sites(board, target, change, audience).is_empty() =>
        {
            describe_lost_sites(board, target, name, change, names)
        }
        Some(SubjectIndex::PartialOutage(target)) if condition == Condition::Partly => {
            format!("{name} up, but {}", describe_partial_outage(&board.rows, target, names))
        }
        Some(SubjectIndex::Target(target)) if condition == Condition::Flapping => {
            describe_wrong_answers(board, target, name, names, now)
                .unwrap_or_else(|| describe_target(board, target, name, change, names))
        }
        Some(SubjectIndex::Target(target) | SubjectIndex::PartialOutage(target)) => {
            describe_target(board, target, name, change, names)
        }
    }
}

/// Says why the alert about `subject`, which the reader calls `name`, ends without a recovery.
fn describe_closure(board: &Board, subject: &Subject, name: &str, names: Names<'_>) -> String {
    match board.closure(subject, names.audience) {
        None => format!("{name} was removed from the fleet"),
        Some(Closure::Paused) => {
            format!("{name} was paused, and is not checked until it is resumed")
        }
        Some(Closure::AlertsOff) => {
            format!("alerts about {name} were turned off; it is still checked")
        }
        Some(Closure::Unwatched) => {
            let part = match subject {
                Subject::Certificate(_) => "the certificate of ",
                Subject::Line(_) => "the line of ",
                Subject::Backup(_) => "the backup line of ",
                _ => "",
            };
            format!(
                "the alert about {part}{name} is closed, because its problem is no longer watched"
            )
        }
        Some(Closure::Unconfirmed) => {
            let rows = &board.rows;
            let mut views = Vec::new();
            for (is_responding, words) in
                [(Some(true), "reachable"), (Some(false), "still down"), (None, NOT_MEASURED)]
            {
                let agreeing = board
                    .rows_named(subject.name())
                    .filter(|row| rows.timeline(*row).state().is_responding() == is_responding);
                if let Some(sites) = names.list_sites(agreeing.map(|row| &rows[row].agent)) {
                    views.push(format!("{words} from {sites}"));
                }
            }
            let reason = "the agents that saw its problem no longer count";
            format!(
                "the alert about {name} is closed, because {reason}: it is {}",
                views.join(", and ")
            )
        }
    }
}

/// Returns the losses of `target` by sites in `audience` that a change in its partial outage is about.
pub(super) fn lost_sites<'b>(
    board: &'b Board,
    target: TargetNo,
    change: &Change,
    audience: &Selection,
) -> Vec<&'b SiteLoss> {
    let mut losses: Vec<&SiteLoss> = board.targets[target].partial_outage.sites.latest().collect();
    losses.retain(|loss| {
        audience.has_agent(&loss.agent)
            && loss.until.is_none_or(|until| !change.was.is_fine() && until >= change.was.since)
    });
    // Only a point of view may be left that can't reach the target.
    if !change.is.is_fine() && losses.iter().all(|loss| loss.until.is_some()) {
        losses.clear();
    }
    losses
}

/// Returns whether a change in a partial outage begins, repeats or ends the notice that sites keep losing
/// the target.
pub(super) fn is_about_notice(change: &Change) -> bool {
    let Change { was, is, .. } = change;
    is.condition == Condition::Flapping || (is.is_fine() && was.condition == Condition::Flapping)
}

/// Returns the sites in the audience that such a `change` is about.
pub(super) fn unstable_sites<'b>(
    board: &'b Board,
    target: TargetNo,
    change: &Change,
    names: Names<'b>,
) -> Vec<&'b str> {
    let mut sites = Vec::new();
    for (agent, site) in &board.targets[target].partial_outage.sites.by_agent {
        let notice = site.steadiness.notice;
        let has_ended = change.is.is_fine() && notice.seen_at > Some(change.was.since);
        if (notice.open_since.is_some() || has_ended) && names.audience.has_agent(agent) {
            sites.push(names.site(agent.as_str()));
        }
    }
    sites
}

/// Returns whether `change` announces several outages as one.
fn is_series(board: &Board, change: &Change, audience: &Selection) -> bool {
    let since = match board.find_subject(&change.subject) {
        Some(SubjectIndex::Agent(agent)) if change.is.condition.is_site_outage() => {
            board.agents[agent].site.steadiness.series_since()
        }
        Some(SubjectIndex::Target(target)) => board.targets[target].steadiness.series_since(),
        Some(SubjectIndex::PartialOutage(target)) => {
            let sites = board.targets[target].partial_outage.sites.by_agent.iter();
            let mut visible = sites.filter(|(agent, _)| audience.has_agent(agent));
            visible.find_map(|(_, site)| site.steadiness.series_since())
        }
        _ => None,
    };
    since.is_some() && !change.is_recovery()
}

/// Returns whether `change` announces a series while its subject works. The news is then that it keeps failing.
pub(super) fn is_between_outages(board: &Board, change: &Change) -> bool {
    match (board.find_subject(&change.subject), change.is.condition) {
        (Some(SubjectIndex::Agent(agent)), Condition::UplinkDown) => {
            let live = &board.agents[agent];
            live.uplink_down.is_none() && live.site.steadiness.keeps_failing()
        }
        (Some(SubjectIndex::Target(target)), Condition::Down) => {
            agreeing_rows(board, target, Condition::Down).is_empty()
                && board.targets[target].steadiness.keeps_failing()
        }
        _ => false,
    }
}

/// Warns that the recovery from an outage of a target or site won't be announced at once, if that is so.
pub(super) fn describe_damping(board: &Board, change: &Change) -> Option<String> {
    let steadiness = match board.find_subject(&change.subject)? {
        SubjectIndex::Agent(agent) if change.is.condition.is_site_outage() => {
            &board.agents[agent].site.steadiness
        }
        SubjectIndex::Target(target) if change.is.condition == Condition::Down => {
            &board.targets[target].steadiness
        }
        _ => return None,
    };
    let alert = steadiness.open_alert()?;
    let least_wait = steadiness.recovery_wait(Span { until: alert.from, ..alert });
    // The alert about a series gives the reason elsewhere.
    let reason = if steadiness.series_since().is_some() { "" } else { "it keeps failing, so " };
    (least_wait == delays::WINDOW)
        .then(|| format!("{reason}the all-clear may wait for ten good minutes"))
}

/// Returns the sites in the audience whose finished loss of `target` is the subject of `change`.
pub(super) fn sites_of_past_loss<'b>(
    board: &'b Board,
    target: TargetNo,
    change: &Change,
    names: Names<'b>,
) -> Vec<&'b str> {
    let losses = board.targets[target].partial_outage.sites.all_finished();
    losses
        .filter(|(agent, loss)| {
            (loss.from, loss.until) == (change.was.since, change.is.since)
                && names.audience.has_agent(agent)
        })
        .map(|(agent, _)| names.site(agent.as_str()))
        .collect()
}

/// Says which sites can't reach a target, and which reach it again.
fn describe_lost_sites(
    board: &Board,
    target: TargetNo,
    name: &str,
    change: &Change,
    names: Names<'_>,
) -> String {
    let losses = lost_sites(board, target, change, names.audience).into_iter();
    let (ended, ongoing): (Vec<&SiteLoss>, Vec<&SiteLoss>) =
        losses.partition(|loss| loss.until.is_some());
    if ongoing.is_empty() {
        let sites = list_sites(&ended, names);
        return format!("{name} is reachable again from {sites}{}", duration_suffix(change))
            + &describe_series_of_losses(board, target, change, names);
    }

    let (unstable, cut_off): (Vec<&SiteLoss>, Vec<&SiteLoss>) =
        ongoing.iter().partition(|loss| is_between_losses(board, target, loss));
    if is_only_unstable(board, target, change, names.audience) {
        let rest = format!(
            "is {STILL_UNSTABLE} from {}; it answers there at the moment",
            list_sites(&unstable, names)
        );
        return if ended.is_empty() {
            format!("{name} {rest}")
        } else {
            format!("{name} is reachable again from {}, but {rest}", list_sites(&ended, names))
        };
    }

    let mut failing = board.rows.agreeing(target, Condition::Down);
    failing.retain(|row| ongoing.iter().any(|loss| loss.agent == row.agent));
    let named = if cut_off.is_empty() { &unstable } else { &cut_off };
    let news = format!("{} cannot reach {name}, although others can", list_sites(named, names));
    let mut text = with_failure(&news, &failing, names.audience);
    if named.len() < ongoing.len() {
        text += &format!("; it keeps dropping out from {}", list_sites(&unstable, names));
    }
    if !ended.is_empty() {
        text += &format!("; it is reachable again from {}", list_sites(&ended, names));
    }
    if is_series(board, change, names.audience) {
        text += "; the all-clear will wait until it stays reachable";
    }
    text
}

/// Returns whether `change` updates a partial outage whose remaining sites all reach the target at the moment.
pub(super) fn is_only_unstable(
    board: &Board,
    target: TargetNo,
    change: &Change,
    audience: &Selection,
) -> bool {
    let mut ongoing = lost_sites(board, target, change, audience);
    ongoing.retain(|loss| loss.until.is_none());
    change.was.condition == Condition::Partly
        && !ongoing.is_empty()
        && ongoing.iter().all(|loss| is_between_losses(board, target, loss))
}

/// Returns whether the site of `loss` reaches the target, but that recovery has yet to last.
pub(super) fn is_between_losses(board: &Board, target: TargetNo, loss: &SiteLoss) -> bool {
    board.targets[target].partial_outage.sites.by_agent[&loss.agent].steadiness.is_damped()
}

fn list_sites(losses: &[&SiteLoss], names: Names<'_>) -> String {
    format_list(losses.iter().map(|loss| names.site(loss.agent.as_str())), MAX_LISTED_NAMES)
}

/// Returns the words with which an alert ends, which say when its problem began.
///
/// Returns `None` if the description has times of its own, or the change is not about a problem.
pub(super) fn describe_time(
    board: &Board,
    change: &Change,
    audience: &Selection,
    now: Wall,
) -> Option<String> {
    let Change { subject, was, is, .. } = change;
    if change.is_past() || matches!(subject, Subject::Certificate(_)) {
        return None;
    }
    let zone = zone_of(board, subject, audience);
    let (words, problem) = match is.condition {
        Condition::Flapping if change.ends_site_outage() => ("it failed at", was),
        _ if is_between_outages(board, change) => ("since", is),
        _ if is_series(board, change, audience) => ("down repeatedly since", is),
        _ if !change.is_recovery() => ("since", is),
        Condition::Fine if was.since >= is.since => return None,
        Condition::Fine if was.condition.urgency() == Urgency::Urgent => ("it failed at", was),
        Condition::Fine => ("the problem began at", was),
        _ => return None,
    };
    // An agent reports failing lookups only once they have lasted a while.
    let site = board.site_timeline(subject.name()).filter(|_| matches!(subject, Subject::Agent(_)));
    let lookups = site.and_then(|site| site.unresolved_at(problem.since));
    let lookups = lookups.filter(|_| problem.condition == Condition::Trouble);
    let began = zone.local(lookups.map_or(problem.since, |span| span.from));
    let is_today = began.date() == zone.local(now).date();
    Some(format!("{words} {}", if is_today { began.minute() } else { began.date_and_minute() }))
}

/// Returns the time zone of the group that `subject` belongs to, or else that of the fleet. Of an
/// agent's groups, those of `audience` come first.
fn zone_of<'b>(board: &'b Board, subject: &Subject, audience: &Selection) -> &'b Zone {
    let index = match subject {
        Subject::Coverage(name) => board.agents.find(name).map(SubjectIndex::Agent),
        _ => board.find_subject(subject),
    };
    let group = match index {
        Some(SubjectIndex::Agent(agent)) => {
            let groups = &board.agents[agent].groups;
            groups.iter().find(|group| audience.has_group(group)).or(groups.first())
        }
        index => index.and_then(|index| board.rows.name_and_group(index.target()?).1),
    };
    board.zones.of(group)
}

/// Returns the rows that support the `condition` of `target`, including absent ones whose vote still counts.
fn agreeing_rows(board: &Board, target: TargetNo, condition: Condition) -> Vec<&LiveRow> {
    let mut rows = board.rows.agreeing(target, condition);
    if condition == Condition::Down && board.targets[target].vote_expires_at.is_some() {
        rows.extend(board.rows.absent_after(target, State::Down));
    }
    rows
}

/// Describes a change in a target's condition, and names the agents whose results agree with
/// the new condition.
fn describe_target(
    board: &Board,
    target: TargetNo,
    name: &str,
    change: &Change,
    names: Names<'_>,
) -> String {
    let rows = agreeing_rows(board, target, change.is.condition);
    let observers = describe_viewpoints(board, target, &rows, names);

    let mut suffix = duration_suffix(change);
    let is_up = matches!(change.is.condition, Condition::Fine | Condition::Lossy);
    let comma = if is_up { "" } else { "," };
    if let Some(downtime) = downtime_of_series(board, change) {
        let length = length_by_clock(board, change).unwrap_or(spaced_length(change.counted()));
        suffix = format!("{comma} after {downtime} of downtime within {length}");
    } else if let Some(length) = length_by_clock(board, change) {
        suffix = format!("{comma} after {length}");
    }
    if change.is.is_fine() && !rows.is_empty() {
        suffix.extend(describe_failing_sites(board, target, names));
    }
    match change.is.condition {
        Condition::Down if is_between_outages(board, change) => {
            let all = board.rows.views_of(target);
            with_failure(&format!("{name} down repeatedly"), &Vec::from_iter(all), names.audience)
                + "; it responds at the moment"
        }
        Condition::Down => with_failure(&format!("{name} down{observers}"), &rows, names.audience),
        Condition::Flapping => {
            let word = Status::Unstable.complement();
            format!("{name} {word}{observers}: it keeps dropping out; {SHORT_ONES_OMITTED}")
        }
        Condition::Slow => {
            // The target may be recovering, and its latest result then explains nothing.
            let limit = board.rows.rules(target).slow;
            let last = latest_result(&readable(&rows, names.audience))
                .filter(|last| Some(Duration::from_micros(last.us)) >= limit);
            let latency = last.map(|last| format_latency(last.us));
            let limit = limit.map(|limit| format!("over {}", format_duration(limit)));
            let details = latency.into_iter().chain(limit);
            with_cause(&format!("{name} slow{observers}"), &details.join(", ")) + &suffix
        }
        Condition::Lossy => {
            let loss = describe_loss(&rows, names.audience).unwrap_or_default();
            if change.was.condition == Condition::Down {
                with_cause(
                    &format!("{name} responds again{suffix}, but is lossy{observers}"),
                    &loss,
                )
            } else {
                with_cause(&format!("{name} lossy{observers}"), &loss)
            }
        }
        _ if change.was.condition == Condition::Lossy
            && board.rows.rules(target).loss.is_none() =>
        {
            format!("{name} up{observers}; its packet loss is no longer watched")
        }
        _ if change.was.condition == Condition::Lossy
            && board.targets[target].loss.was_chronic() =>
        {
            format!("{name} up{observers}, and has not been lossy for three days")
        }
        _ => format!("{name} up{observers}{suffix}"),
    }
}

/// Returns the length of the outage that `change` ends, if a dependency's outage interrupted it. The downtime alone
/// would contradict the times in the message.
fn length_by_clock(board: &Board, change: &Change) -> Option<String> {
    let SubjectIndex::Target(target) = board.find_subject(&change.subject)? else { return None };
    let unreachable =
        periods_in(&board.rows.target_timeline(target).changes, &[State::Unreachable]);
    let unreachable_ms =
        unreachable.overlap_ms(change.was.since, change.is.since).min(change.uncounted_ms);
    let is_interrupted = change.was.condition == Condition::Down && unreachable_ms > 0;
    is_interrupted.then(|| describe_outage_length(millis(change.counted()), unreachable_ms, 0))
}

/// Returns for how long a target was down, if `change` ends an alert about several of its outages.
fn downtime_of_series(board: &Board, change: &Change) -> Option<String> {
    let SubjectIndex::Target(target) = board.find_subject(&change.subject)? else { return None };
    let uptime = board.targets[target].steadiness.uptime_within(change.previous_span())?;
    let downtime = change.counted().checked_sub(uptime)?;
    (change.was.condition == Condition::Down).then(|| spaced_length(downtime))
}

/// Returns a suffix with the downtime of each site whose series of losses `change` ends.
fn describe_series_of_losses(
    board: &Board,
    target: TargetNo,
    change: &Change,
    names: Names<'_>,
) -> String {
    let mut clauses = Vec::new();
    for (agent, site) in &board.targets[target].partial_outage.sites.by_agent {
        let uptime = site.steadiness.uptime_within(change.previous_span());
        let (Some(uptime), Some(loss)) = (uptime, site.finished.all().last()) else { continue };
        if names.audience.has_agent(agent) {
            let counted = loss.span().length().saturating_sub(uptime);
            let measured = time_without(&board.rows, target, agent, loss.span());
            let downtime = spaced_length(counted.max(measured));
            clauses.push(format!("{downtime} from {}", names.site(agent.as_str())));
        }
    }
    if clauses.is_empty() {
        return String::new();
    }
    format!(
        "; within that time, it was unreachable for {}",
        format_list(&clauses, MAX_LISTED_NAMES)
    )
}

/// Returns for how long the site of `agent` failed to reach `target` during its `loss`, as far as the
/// timelines reach back. Unlike the gate's sum, this includes any part of a failure that had another cause.
fn time_without(rows: &Rows, target: TargetNo, agent: &Name, loss: Span) -> Duration {
    let Some(row) = rows.of_target(target).find(|row| rows[*row].agent == *agent) else {
        return Duration::ZERO;
    };
    let changes = &rows.timeline(row).changes;
    let reached = lost_target::reached(&rows.target_timeline(target).changes);
    let losses = lost_target::losses(lost_target::failures(changes), &reached);
    lost_target::whole_failures(changes, &losses).within(loss).map(Span::length).sum()
}

/// Describes how the agents' results for `target` differ. For example, if the agent `attic`
/// can't reach it, the text is `not from attic: connect to 10.0.0.7:443: timed out after 3s`.
fn describe_partial_outage(rows: &Rows, target: TargetNo, names: Names<'_>) -> String {
    let failing = rows.agreeing(target, Condition::Down);
    if !failing.is_empty() {
        let news = format!("not from {}", agent_names(&failing, names));
        return with_failure(&news, &failing, names.audience);
    }
    let differing = rows_with_other_certificate(rows, target);
    format!("with a different certificate from {}", agent_names(&differing, names))
}

fn agent_names(rows: &[&LiveRow], names: Names<'_>) -> String {
    format_list(names.sites(rows.iter().map(|row| &row.agent)), MAX_LISTED_NAMES)
}

/// Returns a suffix for a recovery that names the sites that can't reach the target yet.
fn describe_failing_sites(board: &Board, target: TargetNo, names: Names<'_>) -> Option<String> {
    let mut failing = board.rows.agreeing(target, Condition::Down);
    failing.retain(|row| {
        row.role != Role::Viewpoint
            && row.last_probe_failed()
            && names.audience.has_agent(&row.agent)
    });
    let sites = names.list_sites(failing.iter().map(|row| &row.agent))?;
    Some(format!(", but not yet from {sites}"))
}

/// Returns a suffix that names the site of a grouped target, if only one agent probes it.
fn describe_site_of(board: &Board, target: TargetNo, names: Names<'_>) -> Option<String> {
    board.rows.name_and_group(target).1.filter(|_| !has_one_site(board))?;
    let agents = board.rows.views_of(target).map(|row| &row.agent);
    let [site] = names.sites(agents)[..] else { return None };
    Some(format!(", as seen from {site}"))
}

/// Returns a suffix that names the sites that reached a target throughout its past outage, as head office
/// does with its own servers while its line is cut.
fn describe_unaffected(
    board: &Board,
    target: TargetNo,
    outage: &Change,
    names: Names<'_>,
) -> Option<String> {
    let rows = &board.rows;
    let span = outage.previous_span();
    let unaffected = rows
        .of_target(target)
        .filter(|row| lost_target::reached(&rows.timeline(*row).changes).covers(span));
    let sites = names.list_sites(unaffected.map(|row| &rows[row].agent))?;
    Some(format!(", but kept answering {sites}"))
}

/// Describes an outage that was discovered only after it ended.
fn describe_past_outage(board: &Board, name: &str, change: &Change, zone: &Zone) -> String {
    let period = describe_period(change, zone);
    let by_clock = length_by_clock(board, change);
    let omits_gaps = change.uncounted_ms > 0 && by_clock.is_none();
    let mut duration = by_clock.unwrap_or(spaced_length(change.lasted().unwrap_or_default()));
    if let Some(downtime) = downtime_of_series(board, change) {
        duration = format!("{downtime} within {duration}");
    }
    if omits_gaps {
        duration += ", not counting gaps";
    }
    format!("{name} was down for {duration}, from {period}")
}

/// Describes which agents observed something, as in `from attic, cellar` or `from all 3 agents`.
/// `all` is the total number of agents.
pub fn describe_observers(agents: &[impl Display], all: usize) -> String {
    match agents.len() {
        count if count == all && all > 1 => format!("from all {all} agents"),
        _ => format!("from {}", format_list(agents, MAX_LISTED_NAMES)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::{MAJORITY, Play, at, name};

    #[test]
    fn a_recovery_names_no_agents_if_the_target_has_failed_again() {
        for (results, expected) in
            [("x x x", "web up after 30 s"), ("+ +", "web up from a (1 of 2) after 30 s")]
        {
            let mut play = Play::new(&["a", "b"], &["web"], MAJORITY);
            play.rows(50, "a", results);
            let was = Condition::Down.since(at(10));
            let change =
                Change::new(Subject::Target(name("web")), was, Condition::Fine.since(at(40)));
            let names = Names { audience: &Selection::default(), titles: None };
            assert_eq!(describe_change(&play.board, &change, names, at(70)), expected);
        }
    }
}

//! Puts changes into words, for the event log and for alerts. Nothing here decides what is announced.

mod change;
mod loss;
mod site;
mod site_alert;
mod site_episode;
mod style;
mod viewpoints;
mod wrong_answers;

pub use change::describe_observers;

use crate::base::units::{format_spaced_length, millis};
use crate::fleet::Selection;
use crate::manager::board::{
    AlertSource, BoardView, Names, SubjectIndex, Wording, visible_problem,
};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::TargetNo;
use crate::model::Wall;
use crate::model::alert::{AgentView, AlertEvent, Change, Condition, Subject};
use crate::model::symptom::{LineCondition, LossPlace};
use crate::model::wording::{BROKEN_SERVER, FailedPart, Problem, Remark, STILL_UNSTABLE};
use change::{
    SHORT_ONES_OMITTED, describe_change, describe_damping, describe_time, is_about_notice,
    is_between_losses, is_only_unstable, lost_sites, sites_of_past_loss, unstable_sites,
    visible_failure,
};
use loss::{loss_details, loss_start};
use site::{SiteText, line_conditions};

impl Wording for BoardView<'_> {
    fn log_line(&self, change: &Change) -> String {
        let board = self.board;
        let names = Names { audience: &Selection::default(), titles: None };
        let mut text = describe_change(board, change, names, self.now);
        let target = board.find_subject(&change.subject).and_then(SubjectIndex::target);
        if target.is_some_and(|target| board.rows.has_alerts_off(target)) {
            text += " (alerts off)";
        } else if let Some(cause) = target.and_then(|target| board.targets[target].muted) {
            text += &format!(" ({cause})");
        }
        text
    }

    fn event(&self, mut change: Change, audience: &Selection) -> AlertEvent {
        let board = self.board;
        if let Some(SubjectIndex::Target(target)) = board.find_subject(&change.subject) {
            board.targets[target].extend_across_pauses(&mut change);
            if change.was.condition == Condition::Lossy && change.is.is_fine() {
                change.was.since = loss_start(board, target, change.was.since, audience);
            }
            if change.was.condition == Condition::Down && change.lasted().is_some() {
                change.was.since = board.visible_start(target, change.was.since, audience);
            }
        }
        if let Subject::Target(name) | Subject::Locations(name) = &change.subject {
            for since in [&mut change.was.since, &mut change.is.since] {
                *since = audience.visible_since(&board.catalogue, name, *since, Wall::LAST);
            }
        }
        let change = board.without_gaps(change);
        let names = Names { audience, titles: Some(&board.titles) };
        let text = describe_change(board, &change, names, self.now);
        let mut event = AlertEvent::new(change, text);
        event.url = self.url_of(&event.subject, audience);
        event.cause = self.failed_part(&event.change);
        event.problem = self.problem(&event.change, audience);
        event.symptoms = self.line_conditions(&event.change).iter().map(|it| it.symptom).collect();
        event.title = names.title(&event.subject).map(str::to_string);
        if event.is.condition == Condition::Gone {
            event.closure = board.closure(&event.subject, audience);
            if self.has_left(&event.subject, audience) {
                let name = event.subject.name();
                event.text = format!("{name} is no longer one of this receiver's targets");
            }
            return event;
        }
        let Some(subject) = board.find_subject(&event.subject) else { return event };
        if let SubjectIndex::Agent(agent) = subject {
            event.remark = SiteText { board, agent, change: &event, names, now: self.now }.remark();
        }
        let Some(target) = subject.target() else { return event };
        let sites = match subject {
            SubjectIndex::Target(_) => {
                event.group = names.group(board.rows.name_and_group(target));
                Vec::from_iter(names.home(board.rows.name_and_group(target)))
            }
            SubjectIndex::PartialOutage(_) if event.is_past() => {
                sites_of_past_loss(board, target, &event.change, names)
            }
            SubjectIndex::PartialOutage(_) if is_about_notice(&event.change) => {
                unstable_sites(board, target, &event.change, names)
            }
            SubjectIndex::PartialOutage(_) => {
                if is_only_unstable(board, target, &event, audience) {
                    event.remark = Some(Remark::StillUnstable);
                }
                let mut losses = lost_sites(board, target, &event.change, audience);
                losses.retain(|loss| loss.until.is_some() == event.is.is_fine());
                if losses.iter().any(|loss| !is_between_losses(board, target, loss)) {
                    losses.retain(|loss| !is_between_losses(board, target, loss));
                }
                losses.iter().map(|loss| names.site(loss.agent.as_str())).collect()
            }
            _ => Vec::new(),
        };
        event.sites = sites.into_iter().map(str::to_string).collect();
        event.address = Some(board.rows.target_config(target).full_address());

        // Omit the agents' current results, which are irrelevant to an event about a certificate or
        // a past outage.
        if matches!(subject, SubjectIndex::Certificate(_)) || event.is_past() {
            return event;
        }
        event.agents = self.agent_views(target, event.is.condition);
        event.agents.retain(|agent| audience.has_agent(&agent.name));
        if matches!(event.is.condition, Condition::Down | Condition::Partly) {
            let failing = board.rows.agreeing(target, Condition::Down);
            event.why = visible_failure(&failing, audience).map(|failure| failure.why);
        }
        event
    }

    fn add_details(&self, event: &mut AlertEvent, selection: &Selection) {
        let change = &event.change;
        let mut details = Vec::new();
        let mut dated = change.clone();
        if let Some(SubjectIndex::Agent(agent)) = self.board.find_subject(&change.subject) {
            let names = Names { audience: selection, titles: Some(&self.board.titles) };
            let site = SiteText { board: self.board, agent, change, names, now: self.now };
            details = site.details();
            dated.was.since = site.summed_span().from;
        }
        let verdict = self.verdict(&change.subject, selection);
        if let Some(since) =
            verdict.announcement().and_then(|it| it.relapsed_at).filter(|_| !change.is_recovery())
        {
            let length = format_spaced_length(millis(self.now.since(since)));
            details.push(format!("the latest outage has lasted {length}"));
        }
        let meaning = (verdict.notice().map(|_| SHORT_ONES_OMITTED))
            .or(verdict.server_warning().map(|_| BROKEN_SERVER));
        if let Some(meaning) =
            meaning.filter(|_| change.is.is_fine() && change.subject.names_target())
        {
            event.remark = Some(Remark::StillUnstable);
            details.push(format!("it is {STILL_UNSTABLE}, and {meaning}"));
        }
        if let Some(SubjectIndex::Target(target)) = self.board.find_subject(&change.subject) {
            if change.is.condition == Condition::Lossy {
                dated.is.since = loss_start(self.board, target, change.is.since, selection);
                if verdict.notice().is_some() {
                    details.push(format!("it keeps dropping out, and {SHORT_ONES_OMITTED}"));
                }
            }
            details.extend(loss_details(self.board, target, change, selection));
        }
        details.extend(describe_damping(self.board, change));
        details.extend(describe_time(self.board, &dated, selection, self.now));
        for detail in details {
            event.text += &format!("; {detail}");
        }
    }
}

impl BoardView<'_> {
    /// Returns whether the subject's target is still in the fleet, possibly under another name, but
    /// outside `audience`.
    fn has_left(&self, subject: &Subject, audience: &Selection) -> bool {
        let target = self.board.catalogue.holder(subject.name(), Wall::LAST);
        let target = target.filter(|_| subject.names_target());
        target.is_some_and(|target| target.is_listed() && !audience.has_target(&target.label))
    }

    /// Returns the page of the subject's target or site, or the status page if it has neither or
    /// is no longer part of `audience`.
    fn url_of(&self, subject: &Subject, audience: &Selection) -> Option<String> {
        let root = self.board.page_url.as_ref()?;
        let name = subject.name();
        let target = self.board.find_subject(subject).and_then(SubjectIndex::target);
        Some(if subject.names_agent() && self.has_agent(name) && audience.has_agent(name) {
            format!("{root}site/{name}")
        } else if target.is_some() && audience.has_target(name) {
            format!("{root}target/{name}")
        } else {
            root.clone()
        })
    }

    /// If `change` ends an outage of a site, returns the part that was down for longest. The end of
    /// a degraded period has a part only if that was the LAN.
    fn failed_part(&self, change: &Change) -> Option<FailedPart> {
        let name = change.subject.name();
        let timeline = self
            .board
            .site_timeline(name)
            .filter(|_| change.is.is_fine() || change.ends_site_outage())?;
        match change.subject {
            Subject::Agent(_) if change.was.condition.is_site_outage() || change.is_past() => {}
            Subject::Line(_) => {
                let condition = *self.line_conditions(change).first()?;
                return (condition.place == LossPlace::Lan).then_some(FailedPart::Lan);
            }
            _ => return None,
        }
        let outages = timeline.outages_before_recovery(change.previous_span());
        match outages.iter().max_by_key(|outage| outage.length())? {
            longest if longest.is_router_down() => Some(FailedPart::Router),
            longest => FailedPart::from_word(longest.cause.as_str()),
        }
    }

    fn line_conditions(&self, change: &Change) -> Vec<LineCondition> {
        line_conditions(self.board, change, self.now)
    }

    /// Returns which of its possible causes the new condition has, as far as `audience` may know.
    fn problem(&self, change: &Change, audience: &Selection) -> Option<Problem> {
        let rows = &self.board.rows;
        match (self.board.find_subject(&change.subject)?, change.is.condition) {
            (SubjectIndex::Agent(agent), Condition::Trouble) => {
                visible_problem(self.board, agent, audience)
            }
            (_, Condition::SeverelyDegraded | Condition::MildlyDegraded) => {
                match self.line_conditions(change).first()?.place {
                    LossPlace::Line => None,
                    LossPlace::Lan => Some(Problem::LossyLan),
                    LossPlace::ManagerPath => Some(Problem::LossyPath),
                }
            }
            (SubjectIndex::Certificate(target), Condition::Certificate) => {
                Some(match rows.certificate(target)? {
                    certificate if certificate.until <= self.now => Problem::CertificateExpired,
                    certificate if certificate.flaw.is_some() => Problem::CertificateInvalid,
                    _ if rows.lost_trust(target).is_some() => Problem::CertificateInvalid,
                    _ => Problem::CertificateExpiring,
                })
            }
            (SubjectIndex::PartialOutage(target), Condition::Partly) => {
                let is_reached = rows.agreeing(target, Condition::Down).is_empty();
                let differs =
                    self.board.targets[target].partial_outage.has_other_certificate(rows, target);
                (is_reached && differs).then_some(Problem::CertificateDiffers)
            }
            _ => None,
        }
    }

    /// Returns the target's status as seen by each agent, omitting agents that have reported
    /// nothing about it. An unreachable target that is `announced` as down is down for its agents too.
    fn agent_views(&self, target: TargetNo, announced: Condition) -> Vec<AgentView> {
        let rows = &self.board.rows;
        let hides_cause = announced == Condition::Down
            && rows.target_timeline(target).state() == State::Unreachable;
        let mut views = Vec::new();
        for row_no in rows.of_target(target) {
            let row = &rows[row_no];
            let state = match rows.timeline(row_no).state() {
                State::Unreachable if hides_cause => State::Down,
                state => state,
            };
            if row.last.is_some() || state != State::Unknown {
                views.push(AgentView {
                    name: row.agent.clone(),
                    state: state.to_string(),
                    why: row.last.as_ref().and_then(|last| last.why),
                });
            }
        }
        views
    }
}

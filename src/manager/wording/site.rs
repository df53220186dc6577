//! Describes the outages of a site and the state of its line, for the event log and for alerts.

use std::time::Duration;

use crate::base::text::{format_list, with_cause};
use crate::base::time_zone::Zone;
use crate::base::units::{format_incident_length, format_latency};
use crate::manager::board::{AWAY_AFTER, Board, LiveAgent, MAX_LISTED_NAMES, Names};
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::site::{
    LineState, SiteCause, SiteOutage, SiteTimeline, describe_trace, trace_during,
};
use crate::model::Wall;
use crate::model::alert::{Change, Condition, Subject, TimedCondition};
use crate::model::config::BUILT_IN;
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::symptom::{BySymptom, Grade, LineCondition, Symptom};
use crate::model::wording::MANAGERS_SITE;

/// An agent that has sent nothing for this long is about to be disconnected.
const OVERDUE_AFTER: Duration = Duration::from_secs(20);
/// A recovery states its total duration only if that differs from the downtime by more than this.
const LENGTH_TOLERANCE: Duration = Duration::from_secs(5);

/// A change that concerns a site, and what is needed to put it into words.
#[derive(Clone, Copy)]
pub(super) struct SiteText<'a> {
    pub board: &'a Board,
    pub agent: AgentNo,
    pub change: &'a Change,
    pub names: Names<'a>,
    pub now: Wall,
}

impl SiteText<'_> {
    /// Returns what the reader calls the site: its title, or else its agent's name.
    fn site(&self) -> &str {
        self.names.site(self.live().name.as_str())
    }

    fn live(&self) -> &LiveAgent {
        &self.board.agents[self.agent]
    }

    fn timeline(&self) -> &SiteTimeline {
        self.board.agents.site_timeline(self.agent)
    }

    /// Describes a change that ends an outage of a site, beginning with its cause and length. `state`
    /// is what is true of the agent now, such as `is back`. Returns `None` if no outage is known.
    pub fn describe_recovery(&self, state: &str) -> Option<String> {
        let change = self.change;
        let outages = self.timeline().outages_before_recovery(change.previous_span());
        let causes = describe_outages(self.site(), &outages)?;
        let downtime: Duration = outages.iter().map(SiteOutage::length).sum();
        let has_one_cause = outages.iter().all(|outage| outage.is_like(&outages[0]));
        let mut text = format!("{causes}; agent {} {state}", self.live().name);
        if change.is.is_fine() && (!has_one_cause || change.counted() > downtime + LENGTH_TOLERANCE)
        {
            text += &format!(" after {}", format_incident_length(change.counted()));
        }
        Some(text)
    }
    /// Describes an outage, degraded period or backup period that was over before it was announced.
    pub fn describe_past(&self, zone: &Zone) -> String {
        let (site, change) = (self.site(), self.change);
        let length = format_incident_length(change.counted());
        let text = match change.subject {
            Subject::Line(_) => {
                let part = self.degraded_part();
                format!("the {part} was degraded for {length}")
            }
            Subject::Backup(_) => format!("{site} was on its backup line for {length}"),
            _ => {
                let outages = self.timeline().outages_before_recovery(change.previous_span());
                describe_outages(site, &outages).unwrap_or(format!("{site} was down for {length}"))
            }
        };
        format!(
            "{text}, from {}",
            zone.local(change.was.since).through(zone.local(change.is.since))
        )
    }

    /// If the change ends a failure of the name servers, returns a suffix with the report's length.
    pub fn describe_lookups(&self) -> Option<String> {
        let trouble = self.change.previous_span();
        let failure = self.timeline().unresolved_at(trouble.from)?;
        let length = format_incident_length(failure.until.min(trouble.until).since(failure.from));
        Some(format!(" after {length} without a name server"))
    }

    /// Describes the start or the end of a degraded period or a backup period.
    pub fn describe_line(&self) -> String {
        let (site, change) = (self.site(), self.change);
        let length = change.lasted().map(format_incident_length);
        let suffix = length.map_or(String::new(), |length| format!(" after {length}"));
        let part = self.degraded_part();
        match (&change.subject, change.is.is_fine()) {
            (Subject::Backup(_), false) => format!("{site} is on its backup line"),
            (Subject::Backup(_), true) => format!("{site} is back on its main line{suffix}"),
            // A receiver that gets no mild symptoms must not be told that all is well.
            (_, true) if self.timeline().degraded.iter().any(|it| it.is_present(self.now)) => {
                format!("the {part} is within its limits again{suffix}")
            }
            (_, true) => format!("the {part} is no longer degraded{suffix}"),
            (_, false) => self.describe_degraded(&part),
        }
    }

    fn describe_degraded(&self, part: &str) -> String {
        let line = self.board.agents.line(self.agent, self.now);
        let state = match self.change.grades() {
            (Some(Grade::Severe), Some(Grade::Mild)) => "has improved, but is still degraded",
            _ => "is degraded",
        };
        let mut text = with_cause(
            &format!("the {part} {state}"),
            &line.describe_symptoms().unwrap_or_default(),
        );
        if let Some(usual_us) = line.exceeded_usual_us() {
            text += &format!(", usually {}", format_latency(usual_us));
        }
        text
    }

    /// Returns the main condition of the line that the change is about.
    fn condition(&self) -> Option<LineCondition> {
        line_conditions(self.board, self.change, self.now).first().copied()
    }

    /// Names the part of the site's path that is or was degraded.
    fn degraded_part(&self) -> String {
        self.condition().map(|condition| condition.place).unwrap_or_default().describe(self.site())
    }

    /// Describes a site that keeps going down. If this takes the place of a recovery, it begins with that.
    pub fn describe_flapping(&self) -> String {
        let site = self.site();
        let rule = "further short outages are not reported";
        if self.change.ends_site_outage() {
            let recovery =
                self.describe_recovery("is back").unwrap_or_else(|| format!("{site} is back"));
            return format!("{recovery}, but is flapping, so {rule}");
        }
        if self.change.was.condition == Condition::Trouble {
            return format!(
                "agent {} works again, but {site} is flapping, so {rule}",
                self.live().name
            );
        }
        match self.describe_outages_since(self.change.is.since) {
            Some(causes) => format!("{site} is flapping: {causes}; {rule}"),
            None => format!("{site} is flapping: it keeps losing contact; {rule}"),
        }
    }

    /// Describes the end of flapping, beginning with the number and total length of the outages.
    pub fn describe_stable(&self) -> Option<String> {
        let name = &self.live().name;
        let causes = self.describe_outages_since(self.change.was.since)?;
        let length = format_incident_length(self.change.counted());
        Some(format!("{causes}; agent {name} is stable again after {length} flapping"))
    }

    /// Describes the outages since the time `since` that have ended.
    fn describe_outages_since(&self, since: Wall) -> Option<String> {
        // The timeline only has the recent past, and a part of the outages would pass for all.
        if self.timeline().running.first().is_none_or(|first| first.from > since) {
            return None;
        }
        let mut outages = self.timeline().outages_within(Span { from: since, ..Span::ALL });
        outages.retain(|outage| outage.until < Span::ALL.until);
        describe_outages(self.site(), &outages)
    }

    /// Returns what an alert adds to the description: the site's addresses, traces and note, and the
    /// state of the other sites of its audience. The event log has none of these.
    pub fn details(&self) -> Vec<String> {
        let change = self.change;
        let mut details = Vec::new();
        let Change { was, is, .. } = change;
        if change.is_recovery() || change.ends_site_outage() {
            let traces = self.timeline().traces.iter();
            let is_outage = was.condition.is_site_outage()
                || (change.is_past() && matches!(change.subject, Subject::Agent(_)));
            // After a power cut or a reboot, a trace only shows that the line was still starting.
            let outages = self.timeline().outages_before_recovery(change.previous_span());
            if is_outage && !matches!(outages[..], [only] if only.is_restart()) {
                details.extend(describe_trace(trace_during(traces, change.previous_span())));
            }
            let lasting = self.timeline().degraded.iter().find(|it| it.is_present(self.now));
            if let Some(period) = lasting.filter(|_| is_outage) {
                let part = period.condition.place.describe(self.site());
                details.push(format!("the {part} is still degraded"));
            }
            // A lasting change ends the symptom too, by becoming usual.
            if self.condition().is_some_and(|condition| condition.symptom == Symptom::Latency) {
                let latency = self.board.agents.line(self.agent, self.now).quality.latency();
                details.extend(
                    latency.map(|it| format!("the latency is now {}", format_latency(it.p50_us))),
                );
            }
            return details;
        }
        if was.condition == is.condition || is.condition == Condition::Trouble {
            return details;
        }

        let line = self.board.agents.line(self.agent, self.now);
        let mut addresses = Vec::new();
        addresses.extend(line.public_address.map(|ip| format!("public address {ip}")));
        addresses.extend(line.provider.map(|ip| format!("provider's router {ip}")));
        let condition = self.condition();
        details.extend(condition.and_then(LineCondition::describe_origin));
        let place = condition.map(|condition| condition.place).unwrap_or_default();
        if place == LossPlace::ManagerPath {
            details.extend(self.describe_shared_symptom());
        } else if place == LossPlace::Line && !addresses.is_empty() {
            let prefix = if is.condition == Condition::Away { "last " } else { "" };
            details.push(format!("{prefix}{}", addresses.join(", ")));
        }
        if is.condition == Condition::Away {
            details.extend(self.describe_other_sites(is.since));
            if self.live().may_await_dns(self.now) {
                details.push("the manager may only have a new address".to_string());
            }
        }
        let site = &self.live().site;
        if (change.grades().1 == Some(Grade::Mild) && site.mild.is_chronic)
            || (is.condition == Condition::Flapping && site.steadiness.notice.is_chronic)
        {
            details.push(
                "this keeps happening, so the recovery waits for three good days".to_string(),
            );
        }
        details.extend(self.live().note.as_ref().map(|note| format!("note: {note}")));
        details
    }

    /// Points to the manager's own line, if the path to the manager has the symptom from another place too.
    fn describe_shared_symptom(&self) -> Option<String> {
        let symptom = self.condition()?.symptom;
        let SiteText { board, names, now, .. } = *self;
        let others = board.agents.all().filter(|other| {
            let line = board.agents.line(*other, now);
            let other = &board.agents[*other];
            line.symptoms[symptom].is_some_and(|it| it.condition.place == LossPlace::ManagerPath)
                && other.is_apart_from(self.live())
                && names.audience.has_agent(&other.name)
        });
        let sites = names.sites(others.map(|other| &board.agents[other].name));
        let list = format_list(&sites, MAX_LISTED_NAMES);
        (!sites.is_empty())
            .then(|| format!("so is the path from {list}, so check the manager's own line"))
    }

    /// Describes the other sites, for an alert about one that has had no contact `since` that time.
    fn describe_other_sites(&self, since: Wall) -> Vec<String> {
        let SiteText { board, agent, names, now, .. } = *self;
        let others = board.agents.all().filter(|other| *other != agent);
        let (down, fine): (Vec<&LiveAgent>, Vec<&LiveAgent>) = others
            .map(|other| &board.agents[other])
            .filter(|other| {
                other.name.as_str() != BUILT_IN && names.audience.has_agent(&other.name)
            })
            .partition(|other| is_down(other, now));
        let list = |is_listed: &dyn Fn(&LiveAgent) -> bool| {
            let listed = down.iter().filter(|site| is_listed(site));
            let sites = names.sites(listed.map(|site| &site.name));
            (!sites.is_empty()).then(|| format_list(&sites, MAX_LISTED_NAMES))
        };

        let has_line = is_own_line_up(board, now);
        let have_all_vanished = self.live().site.vanished_at >= Some(since);
        if fine.is_empty() && (have_all_vanished || !has_line) {
            let failed_with_it = |other: &LiveAgent| {
                other.announced.problem().is_none_or(|it| since < it.since.after(AWAY_AFTER))
            };
            if let Some(sites) = list(&failed_with_it) {
                let part = if has_line { "address and port" } else { "own line" };
                let advice = format!("so check the manager's {part}");
                return vec![format!("no other site is reachable either ({sites}), {advice}")];
            }
        }
        // A site that receivers can already see failing has an event of its own.
        let unreported = list(&|other| {
            other.muted.is_none() && other.alert_condition().is_none_or(TimedCondition::is_fine)
        });
        let mut texts = Vec::from_iter(unreported.map(|sites| format!("also down: {sites}")));
        match (down.len(), fine.len()) {
            (_, 0) => {}
            (0, 1) => texts.push("the other site is fine".to_string()),
            (0, count) => texts.push(format!("the other {count} sites are fine")),
            (_, 1) => texts.push("1 other site is fine".to_string()),
            (_, count) => texts.push(format!("{count} other sites are fine")),
        }
        texts
    }
}

/// Returns the conditions of the line that `change` is about, one for each symptom, with the main one
/// first. They are the current ones, or else the latest of the period that has ended.
pub(super) fn line_conditions(board: &Board, change: &Change, now: Wall) -> Vec<LineCondition> {
    let Subject::Line(name) = &change.subject else { return Vec::new() };
    let Some(agent) = board.agents.find(name) else { return Vec::new() };
    let mut symptoms = board.agents.line(agent, now).symptoms;
    if change.is_recovery() || symptoms.is_empty() {
        let span = if change.is_recovery() {
            change.previous_span()
        } else {
            Span { from: change.is.since, ..Span::ALL }
        };
        symptoms = BySymptom::default();
        for &period in &board.agents.site_timeline(agent).degraded {
            if period.span().overlap(span).is_some() {
                symptoms[period.condition.symptom] = Some(period);
            }
        }
    }
    let mut conditions: Vec<_> = symptoms.values().map(|period| period.condition).collect();
    conditions.sort_by_key(|condition| condition.grade);
    conditions
}

/// Describes each distinct cause among `outages` with its length, in the order in which they first
/// occurred.
fn describe_outages(site: &str, outages: &[SiteOutage]) -> Option<String> {
    let mut texts = Vec::new();
    for (index, first) in outages.iter().enumerate() {
        if outages[..index].iter().any(|earlier| earlier.is_like(first)) {
            continue;
        }
        let alike = outages.iter().filter(|outage| outage.is_like(first));
        let mut length = format_incident_length(alike.clone().map(SiteOutage::length).sum());
        if let count @ 2.. = alike.clone().count() {
            length += &format!(" in {count} outages");
        }
        let mut text = match first.cause {
            SiteCause::Host if site == MANAGERS_SITE => {
                format!("the manager's host was off or rebooting for {length}")
            }
            SiteCause::Host => {
                format!("the agent's host at {site} was off or rebooting for {length}")
            }
            SiteCause::Agent => format!("the agent at {site} was stopped for {length}"),
            SiteCause::Lan => format!("the LAN of {site} was down for {length}"),
            SiteCause::Line if first.is_router_down() => {
                format!("the router of {site} was down for {length}")
            }
            SiteCause::Line => format!("the line of {site} was down for {length}"),
            SiteCause::Unknown => format!("{site} was down for {length}, for an unknown reason"),
        };
        if let Some(evidence) = first.describe_evidence() {
            let is_shared = alike.clone().all(|outage| outage.evidence == first.evidence);
            let scope = if is_shared { "" } else { "the first time, " };
            text += &format!(" ({scope}{evidence})");
        }
        texts.push(text);
    }
    (!texts.is_empty()).then(|| texts.join(", then "))
}

/// Returns whether the built-in agent has evidence that the manager's own line works.
fn is_own_line_up(board: &Board, now: Wall) -> bool {
    let own = board.agents.all().find(|agent| board.agents[*agent].name.as_str() == BUILT_IN);
    own.is_some_and(|own| {
        !is_down(&board.agents[own], now) && board.agents.line(own, now).state != LineState::Unknown
    })
}

fn is_down(agent: &LiveAgent, now: Wall) -> bool {
    let Some(link) = agent.connected_link() else { return true };
    agent.uplink_down.is_some() || link.last_seen.is_some_and(|at| now.since(at) > OVERDUE_AFTER)
}

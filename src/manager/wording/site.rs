//! Gathers what is said about a change of a site.

use std::borrow::Cow;
use std::time::Duration;

use super::style::{duration_suffix, spaced_latency, spaced_length};
use crate::base::text::{Join, format_list, list_if_any, with_cause};
use crate::base::units::{AddressScope, Family};
use crate::manager::board::{
    AWAY_AFTER, Board, LiveAgent, MAX_LISTED_NAMES, NOT_DELIVERING, Names, VisibleTrouble,
    visible_trouble,
};
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::site::{
    CurrentLine, LineState, NO_ROUTE, SiteOutage, SiteTimeline, describe_evidence, describe_trace,
    group_by_cause, trace_during,
};
use crate::model::alert::{Change, Condition, Subject, TimedCondition};
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::symptom::{BySymptom, LineCondition, Symptom};
use crate::model::wording::NAMES_RESOLVE_AGAIN;
use crate::model::{Name, PathEvidence, Wall};

/// Maximum number of targets listed by name when reporting which targets an agent can't check.
const LOST_MAX: usize = 20;
/// An agent that has sent nothing for this long is about to be disconnected.
const OVERDUE_AFTER: Duration = Duration::from_secs(20);
/// A recovery states its total duration only if that differs from the downtime by more than this.
const LENGTH_TOLERANCE: Duration = Duration::from_secs(5);
/// Explains why a loss of contact is only a warning while the manager's dynamic DNS name may be out of date.
const MAY_RECONNECT: &str = "if the manager's internet address has just changed, the site will reconnect by itself in a few minutes";

/// The outages of a site that have the same culprit.
pub(super) struct Cause {
    pub first: SiteOutage,
    /// Their total length, and their number if there are several.
    pub length: String,
    pub evidence: Option<String>,
}

/// Joins the clauses that `describe` gives for `causes`, each followed by its evidence.
pub(super) fn join_causes(causes: &[Cause], describe: impl Fn(&Cause) -> String) -> Option<String> {
    let clauses = causes.iter().map(|cause| match &cause.evidence {
        Some(evidence) => format!("{} ({evidence})", describe(cause)),
        None => describe(cause),
    });
    (!causes.is_empty()).then(|| clauses.join(", then "))
}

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
    pub fn site(&self) -> &str {
        self.names.site(self.live().name.as_str())
    }

    pub fn live(&self) -> &LiveAgent {
        &self.board.agents[self.agent]
    }

    pub fn line(&self) -> CurrentLine {
        self.board.agents.line(self.agent, self.now)
    }

    fn timeline(&self) -> &SiteTimeline {
        &self.live().history.timeline
    }

    /// Returns the timeline that reaches back to the start of the site's episodes.
    pub fn history(&self) -> Cow<'_, SiteTimeline> {
        self.live().site.episodes.timeline(self.timeline())
    }

    /// Returns the period that a recovery sums up.
    pub fn summed_span(&self) -> Span {
        summed_span(self.board, self.agent, self.change)
    }

    /// If the change ends a failure of the name servers, returns a suffix with the report's length.
    pub fn describe_lookups(&self) -> Option<String> {
        let trouble = self.change.previous_span();
        let failure = self.timeline().unresolved_at(trouble.from)?;
        let length = spaced_length(failure.until.min(trouble.until).since(failure.from));
        Some(format!(" after {length} without a name server"))
    }

    /// Returns the main condition of the line that the change is about.
    pub fn condition(&self) -> Option<LineCondition> {
        line_conditions(self.board, self.change, self.now).first().copied()
    }

    /// Returns the outages since the time `since` that have ended, or none unless all are known.
    pub fn outages_since(&self, since: Wall) -> Vec<SiteOutage> {
        let history = self.history();
        // A part of the outages would pass for all.
        if !history.reaches_back_to(since) {
            return Vec::new();
        }
        let mut outages = history.outages_within(Span::starting_at(since));
        outages.retain(|outage| !outage.span().is_ongoing());
        outages
    }

    /// Returns the outages that the change ends.
    pub fn ended_outages(&self) -> Vec<SiteOutage> {
        self.history().outages_before_recovery(self.change.previous_span())
    }

    /// Returns whether the problem that has ended lasted noticeably longer than its `outages`.
    pub fn has_outlasted(&self, outages: &[SiteOutage]) -> bool {
        let downtime: Duration = outages.iter().map(SiteOutage::length).sum();
        self.change.counted() > downtime + LENGTH_TOLERANCE
    }

    /// Returns the place of a symptom that is still present.
    pub fn poor_place(&self) -> Option<LossPlace> {
        let period = self.timeline().degraded.iter().find(|it| it.is_present(self.now))?;
        Some(period.condition.place)
    }

    /// Groups `outages` by their causes, in the order in which those first occurred.
    pub fn causes(&self, outages: &[SiteOutage]) -> Vec<Cause> {
        let mut causes = Vec::new();
        for alike in group_by_cause(outages) {
            let first = alike[0];
            let mut length = spaced_length(alike.iter().map(SiteOutage::length).sum());
            if let count @ 2.. = alike.len() {
                length += &format!(" in {count} outages");
            }
            let is_shared = alike.iter().all(|outage| outage.evidence == first.evidence);
            let scope = if is_shared { "" } else { "the first time, " };
            let evidence = first.describe_evidence().map(|evidence| format!("{scope}{evidence}"));
            causes.push(Cause { first, length, evidence });
        }
        causes
    }

    /// Describes a change that concerns the agent itself: a loss of contact, or the start or the end of its
    /// trouble. Returns `None` for a change of the site's network.
    pub fn describe_agent(&self) -> Option<String> {
        let SiteText { board, change, names, .. } = *self;
        let name = &self.live().name;
        let link = self.live().link.as_ref();
        let state = match (change.is.condition, change.was.condition) {
            // An agent that has reconnected keeps the `Away` condition until its results arrive.
            (Condition::Away, _) if link.is_some_and(|link| link.connected) => {
                match names.targets(board.lost_targets_of(name)).as_slice() {
                    [] => NOT_DELIVERING.to_string(),
                    lost => {
                        format!("{NOT_DELIVERING}: cannot check {}", format_list(lost, LOST_MAX))
                    }
                }
            }
            (Condition::Away, _) => {
                // The error names another agent if both have the same ID.
                let error = link.map_or("", |link| &link.last_error);
                let is_withheld =
                    Name::mentioned_in(error).any(|name| names.audience.excludes_agent(&name));
                let error = if is_withheld { "" } else { error };
                return Some(with_cause(&format!("no contact with agent {name}"), error));
            }
            (Condition::Trouble, _) => match visible_trouble(board, name, names.audience) {
                VisibleTrouble::All => {
                    link.and_then(|link| link.problems().next()).unwrap_or_default()
                }
                VisibleTrouble::Restricted(problem) => problem,
                VisibleTrouble::Unaffected => "has a problem with other targets".to_string(),
            },
            (Condition::Fine, Condition::Trouble) => match self.describe_lookups() {
                Some(suffix) => format!("reports that {NAMES_RESOLVE_AGAIN}{suffix}"),
                None => format!("works again{}", duration_suffix(change)),
            },
            // Only the log has this change, which follows no problem.
            (Condition::Fine, Condition::Fine | Condition::Gone) if !change.is_past() => {
                return Some(format!("agent {name} connected"));
            }
            _ => return None,
        };
        let is_own = name.names_built_in();
        Some(if is_own { format!("the manager {state}") } else { format!("agent {name} {state}") })
    }

    /// Returns the targets that are configured to test the site's line.
    pub fn anchors(&self) -> Vec<&str> {
        let rows = &self.board.rows;
        let anchors = rows.anchors(self.agent).iter();
        self.names.targets(anchors.map(|row| &rows[*row].target.name))
    }

    /// Lists the targets whose latest probe did not succeed.
    pub fn describe_unresponsive(&self) -> Option<String> {
        let rows = self.board.rows.probed_by(self.agent);
        let failing = rows.filter(|row| {
            let may_be_off = row.has_alerts_off && row.scope() == Some(AddressScope::Private);
            !row.last_probe_succeeded() && !row.target.kind.is_heartbeat() && !may_be_off
        });
        let names = self.names.targets(failing.map(|row| &row.target.name));
        Some(format!("no answer from {}", list_if_any(names, MAX_LISTED_NAMES)?))
    }

    /// Returns the part in which the agent has measured a fault, and the evidence. `line` is what the
    /// reader calls the line.
    pub fn path_fault(&self, line: &str) -> Option<(String, &'static str)> {
        let path = self.live().link.as_ref()?.path?;
        if path.unrouted && path.lan.is_none() {
            return Some(("LAN".to_string(), NO_ROUTE));
        }
        let doubted = path
            .doubt
            .map(|doubt| (doubt.family, doubt.evidence.unwrap_or(PathEvidence::Networks)));
        let measured = path.lan.or(path.line).map(|fault| (Family::Any, fault.evidence));
        let (family, evidence) =
            measured.or(doubted).filter(|(_, seen)| *seen != PathEvidence::Guess)?;
        let part = match family {
            _ if path.lan.is_some() => "LAN".to_string(),
            Family::Any => line.to_string(),
            family => format!("IPv{family}"),
        };
        Some((part, describe_evidence(evidence, path.router.map(|router| router.state))))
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
            let outages = self.ended_outages();
            if is_outage && !matches!(outages[..], [only] if only.is_restart()) {
                details.extend(describe_trace(trace_during(traces, change.previous_span())));
            }
            // A lasting change ends the symptom too, by becoming usual.
            if self.condition().is_some_and(|condition| condition.symptom == Symptom::Latency) {
                let latency = self.line().quality.latency();
                details.extend(
                    latency.map(|it| format!("the latency is now {}", spaced_latency(it.p50_us))),
                );
            }
            return details;
        }
        if was.condition == is.condition || is.condition == Condition::Trouble {
            return details;
        }

        let line = self.line();
        let mut addresses = Vec::new();
        addresses.extend(line.public_address.map(|ip| format!("public address {ip}")));
        addresses.extend(line.provider.map(|ip| format!("provider's router {ip}")));
        let condition = self.condition();
        details.extend(condition.and_then(LineCondition::describe_origin));
        let place = condition.map_or_default(|condition| condition.place);
        if place == LossPlace::ManagerPath {
            details.extend(self.describe_shared_symptom());
        } else if place == LossPlace::Line && !addresses.is_empty() {
            let prefix = if is.condition == Condition::Away { "last " } else { "" };
            details.push(format!("{prefix}{}", addresses.join(", ")));
        }
        if is.condition == Condition::Away {
            details.extend(self.describe_other_sites(is.since));
            if self.live().may_await_dns(self.now) {
                details.push(MAY_RECONNECT.to_string());
            }
        }
        let site = &self.live().site;
        if (change.grades().1.is_some() && site.mild.is_chronic)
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
        let list = names.list_sites(others.map(|other| &board.agents[other].name))?;
        Some(format!("so is the path from {list}, so check the manager's own line"))
    }

    /// Describes the other sites, for an alert about one that has had no contact `since` that time.
    fn describe_other_sites(&self, since: Wall) -> Vec<String> {
        let SiteText { board, agent, names, now, .. } = *self;
        let others = board.agents.all().filter(|other| *other != agent);
        let (down, fine): (Vec<&LiveAgent>, Vec<&LiveAgent>) = others
            .map(|other| &board.agents[other])
            .filter(|other| !other.name.names_built_in() && names.audience.has_agent(&other.name))
            .partition(|other| is_down(other, now));
        let list = |is_listed: &dyn Fn(&LiveAgent) -> bool| {
            let listed = down.iter().filter(|site| is_listed(site));
            names.list_sites(listed.map(|site| &site.name))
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
            other.muted.is_none() && other.facts(now).condition.is_none_or(TimedCondition::is_fine)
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

/// Returns the whole episode if `change` is its all-clear, and otherwise the period of the previous condition.
fn summed_span(board: &Board, agent: AgentNo, change: &Change) -> Span {
    let span = change.previous_span();
    let episodes = &board.agents[agent].site.episodes;
    let whole =
        |since: Option<Wall>| Span { from: span.from.min(since.unwrap_or(span.from)), ..span };
    let history = || episodes.timeline(&board.agents[agent].history.timeline);
    match change.subject {
        _ if !change.is.is_fine() || change.is_past() => span,
        Subject::Line(_) if !episodes.is_poor() => {
            history().with_poor_periods(whole(episodes.poor_since()))
        }
        Subject::Agent(_) if change.was.condition == Condition::Flapping => {
            // The agent may have reconnected long after the last outage.
            let span = whole(episodes.unstable_since());
            let last = history().outages_within(span).pop();
            Span { until: last.map_or(span.until, |outage| outage.until), ..span }
        }
        _ => span,
    }
}

/// Returns the conditions of the line that `change` is about, one for each symptom, with the main one
/// first. They are the current ones, or else the latest of the worst grade in the period that has ended.
pub(super) fn line_conditions(board: &Board, change: &Change, now: Wall) -> Vec<LineCondition> {
    let Subject::Line(name) = &change.subject else { return Vec::new() };
    let Some(agent) = board.agents.find(name) else { return Vec::new() };
    let mut symptoms = board.agents.line(agent, now).symptoms;
    if change.is_recovery() || symptoms.is_empty() {
        let span = if change.is_recovery() {
            summed_span(board, agent, change)
        } else {
            Span::starting_at(change.is.since)
        };
        symptoms = BySymptom::default();
        let history =
            board.agents[agent].site.episodes.timeline(&board.agents[agent].history.timeline);
        for &period in &history.degraded {
            let known = &mut symptoms[period.condition.symptom];
            let is_main = known.is_none_or(|known| period.condition.grade <= known.condition.grade);
            if is_main && period.span().overlaps(span) {
                *known = Some(period);
            }
        }
    }
    let mut conditions: Vec<_> = symptoms.values().map(|period| period.condition).collect();
    conditions.sort_by_key(|condition| condition.grade);
    conditions
}

/// Returns whether the built-in agent has evidence that the manager's own line works.
fn is_own_line_up(board: &Board, now: Wall) -> bool {
    let own = board.agents.all().find(|agent| board.agents[*agent].name.names_built_in());
    own.is_some_and(|own| {
        !is_down(&board.agents[own], now) && board.agents.line(own, now).state != LineState::Unknown
    })
}

fn is_down(agent: &LiveAgent, now: Wall) -> bool {
    let Some(link) = agent.connected_link() else { return true };
    agent.uplink_down.is_some() || link.last_seen.is_some_and(|at| now.since(at) > OVERDUE_AFTER)
}

//! Answers questions about the board, without changing it.

use std::sync::Arc;

use super::Board;
use super::agents::LiveAgent;
use super::event::Event;
use super::saved::FinishedOutage;
use super::subject::SubjectIndex;
use crate::fleet::Selection;
use crate::manager::evaluate::layout::RowNo;
use crate::manager::evaluate::site::SiteTimeline;
use crate::model::alert::{Change, Condition, Subject};
use crate::model::maintenance::Span;
use crate::model::wording::Closure;
use crate::model::{Id, Name, Wall};

impl Board {
    /// Returns whether older results of `agent` may have yet to arrive or to be searched for outages,
    /// so that a restart must replay them. Returns `None` while the agent is disconnected.
    pub fn has_backlog(&self, agent: &Name, now: Wall) -> Option<bool> {
        let agent = self.agents.get(agent).filter(|agent| agent.is_connected())?;
        let is_waiting = self.targets.awaits_backlog(self.evidence(), now);
        Some(is_waiting || agent.history.has_open_absence() || !agent.has_caught_up(now))
    }

    /// Returns an `[agent name, warning]` pair for each agent whose latest probe of `target`
    /// succeeded with a warning. The warnings must be escaped for display.
    pub fn notes_of(&self, target: &Name) -> Vec<[String; 2]> {
        let mut notes = Vec::new();
        for row in self.rows_named(target).map(|row| &self.rows[row]) {
            if let Some(note) = row.note.as_ref().filter(|_| row.last_probe_succeeded()) {
                notes.push([row.agent.to_string(), note.to_string()]);
            }
        }
        notes
    }

    /// Returns a target's most recent finished outages, in the order in which the manager learned
    /// of them. The parts before and after a pause are one outage.
    pub fn ended(&self, target: &Name) -> Vec<FinishedOutage> {
        let Some(target) = self.rows.find_target(target) else { return Vec::new() };
        let target = &self.targets[target];
        let mut ended: Vec<FinishedOutage> = Vec::new();
        for outage in target.outages.all() {
            let from = target.start_before_pauses(outage.from);
            // The alert about a series has an entry too, which follows those of its outages.
            if ended.iter().any(|part| from < part.from && part.until <= outage.until) {
                continue;
            }
            ended.retain(|earlier| earlier.from != from);
            ended.push(FinishedOutage { from, ..*outage });
        }
        ended
    }

    /// Returns the outage of a target or site that the manager last learned had ended.
    pub fn last_finished_outage(&self, subject: &Subject) -> Option<FinishedOutage> {
        match subject {
            Subject::Target(name) => self.ended(name).pop(),
            Subject::Agent(name) => self.agents.get(name)?.site.last_outage(),
            _ => None,
        }
    }

    /// Returns how many milliseconds of `span` don't count as downtime for `target`, because its
    /// state was unknown or it was in a maintenance window that is excluded from uptime.
    pub fn uncounted_ms(&self, target: &Name, span: Span) -> u64 {
        self.rows
            .find_target(target)
            .map_or(0, |target| self.targets[target].gaps.uncounted_ms(span))
    }

    /// Returns the dependency that the alert about `subject` waits for, if any.
    pub fn awaited_dependency(&self, subject: &Subject) -> Option<&Name> {
        let SubjectIndex::Target(target) = self.find_subject(subject)? else { return None };
        self.targets[target].awaited.as_ref()
    }

    /// Returns the recent outages and other periods of an agent's site, or `None` if there is no such
    /// agent. An ongoing disconnection is not included, nor are the manager's own stops.
    pub fn site_timeline(&self, agent: &Name) -> Option<&SiteTimeline> {
        Some(&self.agents.get(agent)?.history.timeline)
    }

    /// Returns whether a target is currently known to be responding.
    pub fn is_up(&self, target: &Name) -> bool {
        self.rows.find_target(target).and_then(|target| self.rows.is_responding(target))
            == Some(true)
    }

    /// Returns whether the manager started recently and is still waiting for some agent's first
    /// report on a target.
    pub fn has_just_started(&self, now: Wall) -> bool {
        self.evidence().awaits_first_reports(self.started_at, now)
    }

    /// Returns the number of targets that at least one agent probes.
    pub fn target_count(&self) -> usize {
        self.targets.all().len()
    }

    pub fn agent_count(&self) -> usize {
        self.agents.all().len()
    }

    pub fn has_connected_agent(&self) -> bool {
        self.agents.iter().any(LiveAgent::is_connected)
    }

    /// Returns the name of the agent that last connected with `id`.
    pub fn agent_name_by_id(&self, id: Id) -> Option<&Name> {
        self.agents
            .iter()
            .find(|agent| agent.link.as_ref().is_some_and(|link| link.id == Some(id)))
            .map(|agent| &agent.name)
    }

    /// Returns the sequence numbers of the last event and the last finished outage.
    ///
    /// Both are needed to detect changes, because an outage can be recorded without an event.
    pub fn last_sequence_numbers(&self) -> (u64, u64) {
        (self.last_event(), self.targets.last_outage_no)
    }

    /// Returns the sequence number of the last event, or 0 if there is none.
    pub fn last_event(&self) -> u64 {
        self.events.last_no()
    }

    /// Returns the retained events with a sequence number greater than `since_no`, oldest first.
    pub fn events_after(&self, since_no: u64) -> Vec<Arc<Event>> {
        self.events.after(since_no)
    }

    /// Returns why `subject` is [`Condition::Gone`], unless it has left the fleet or `audience`.
    pub(in crate::manager) fn closure(
        &self,
        subject: &Subject,
        audience: &Selection,
    ) -> Option<Closure> {
        let index = self.find_subject(subject)?;
        let Some(target) = index.target() else {
            return audience.has_agent(subject.name()).then_some(Closure::Unwatched);
        };
        let closure = match index {
            _ if self.rows.is_paused(target) => Closure::Paused,
            _ if self.rows.has_alerts_off(target) => Closure::AlertsOff,
            SubjectIndex::Target(_) => Closure::Unconfirmed,
            _ => Closure::Unwatched,
        };
        audience.has_target(subject.name()).then_some(closure)
    }

    pub(in crate::manager) fn rows_named(&self, target: &Name) -> impl Iterator<Item = RowNo> {
        self.rows.find_target(target).into_iter().flat_map(|target| self.rows.of_target(target))
    }

    /// If `change` ends a down or slow period, sets its `uncounted_ms` to the part of that period
    /// that doesn't count as downtime. This is the time without measurements, plus the time in
    /// maintenance windows that are excluded from uptime.
    pub(in crate::manager) fn without_gaps(&self, mut change: Change) -> Change {
        let Subject::Target(target) = &change.subject else { return self.with_site_outage(change) };
        let has_ended =
            matches!(change.was.condition, Condition::Down | Condition::Slow | Condition::Lossy)
                && change.is.condition != change.was.condition;
        if has_ended {
            change.uncounted_ms = self.uncounted_ms(target, change.previous_span());
        }
        change
    }

    /// If `change` ends an outage of a site, replaces the times at which the manager lost and
    /// regained the agent with those of the outage. They stay if the outage explains less than half
    /// of that period. Flapping ends with its last outage.
    fn with_site_outage(&self, mut change: Change) -> Change {
        let agent = self.agents.get(change.subject.name());
        if change.was.condition == Condition::Flapping && change.is.is_fine() {
            let last_outage = agent.and_then(|agent| agent.site.steadiness.notice.seen_at);
            change.is.since = last_outage.unwrap_or(change.is.since).max(change.was.since);
        }
        let Some(agent) = agent.filter(|_| change.ends_site_outage()) else { return change };
        // The time for which the recovery was held is no part of the outage.
        let back = agent.announced.0.map(|it| agent.site.stable(it));
        if let Some(back) = back.filter(|it| it.is_fine() && it.since > change.was.since) {
            change.is.since = change.is.since.min(back.since);
        }
        let mut incidents = agent.history.timeline.incidents();
        incidents.retain(|incident| incident.overlaps(change.previous_span()));
        if let (Some(first), Some(last)) = (incidents.first(), incidents.last()) {
            let until = last.until.min(change.is.since);
            if until.since(first.from) >= change.counted() / 2 {
                change.was.since = first.from;
                change.is.since = until;
            }
        }
        change
    }
}

//! Finds the cause of an agent's disconnection.
//!
//! The cause is in the backlog of records that the agent delivers when it reconnects. The reconnection is
//! therefore announced only after that backlog has arrived, or after a short timeout.

use std::time::Duration;

use super::Agents;
use super::live_agent::{CAUSE_WITHIN, LiveAgent};
use super::site_history::RECENT_MAX;
use crate::base::units::Family;
use crate::manager::board::rows::{LiveRow, Rows};
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::site::{
    Absence, Disconnection, OtherAgent, RESTART_MAX, RowHistory, SiteContext, SiteTimeline,
};
use crate::manager::evaluate::timeline::keep_latest;
use crate::model::Wall;
use crate::model::alert::Condition;
use crate::model::maintenance::Span;

/// How long after an outage or a reconnection a missing result may still be held back by its agent.
const HELD_FOR: Duration = Duration::from_secs(45);

impl Agents {
    /// Determines the cause of an agent's latest disconnection, once the agent has reconnected and
    /// delivered its backlog.
    ///
    /// Returns a line for the event log if the reconnection had to be announced without the cause.
    pub(super) fn review_absence(
        &mut self,
        rows: &Rows,
        index: AgentNo,
        now: Wall,
    ) -> Option<String> {
        let agent = &self[index];
        let span = agent.unreviewed_absence()?;
        // The agent's latest results can be newer than the end of its backlog. Until the records
        // reach them, the rows show provisional timelines, in which the whole disconnection is a gap.
        let is_pending = agent.awaited_record.is_some() || agent.history.doubts.is_pending();
        if is_pending || !agent.has_caught_up(now) || agent.awaits_held_results(rows, now) {
            return None;
        }
        let is_restart = span.length() < RESTART_MAX;
        let is_unexplained =
            !is_restart && self.disconnection(rows, agent, span, now).is_unexplained();

        let absence = self.absence(span, is_unexplained);
        let history = &mut self[index].history;
        history.lost_at = None;
        history.mark_dirty();
        history.absences.push(absence);
        keep_latest(&mut history.absences, RECENT_MAX);
        if is_unexplained {
            history.unsaved = Some(span);
        }

        let agent = &self[index];
        if agent.announced.is(Condition::Away) || is_restart {
            return None;
        }
        let causes = self.build_timeline(rows, agent, now).describe_causes(span)?;
        Some(format!("agent {} has caught up: {causes}", agent.name))
    }

    /// Builds the timeline of an agent's site from all evidence so far.
    pub(super) fn build_timeline(&self, rows: &Rows, agent: &LiveAgent, now: Wall) -> SiteTimeline {
        let mut context = SiteContext {
            absences: agent.history.absences.clone(),
            main_line: agent.main_line.clone(),
            ..agent.history.doubts.context(false)
        };
        context.absences.extend(agent.unreviewed_absence().map(|span| self.absence(span, false)));
        rows.timelines().add_anchors(rows.layout(), agent.no, &mut context);
        SiteTimeline::new(&[&agent.history.records], &context, now)
    }

    /// Describes a disconnection that began with the last contact, or with the manager's start.
    fn absence(&self, span: Span, is_unexplained: bool) -> Absence {
        Absence { span, follows_contact: span.from != self.stops.started_at, is_unexplained }
    }

    /// Collects the evidence about an agent's disconnection during `span`.
    fn disconnection<'r>(
        &self,
        rows: &'r Rows,
        agent: &LiveAgent,
        span: Span,
        now: Wall,
    ) -> Disconnection<'r> {
        let histories = rows.of_agent(agent.no).map(|row| RowHistory {
            timeline: &rows.timelines().measured[row],
            interval: rows[row].target.interval,
            is_public: rows[row].is_public(),
            uses_tcp: rows[row].target.kind.uses_tcp(),
        });

        let mut own_site = None;
        let mut others = Vec::new();
        for other in self.iter().filter(|other| other.no != agent.no) {
            if other.is_built_in() {
                own_site = Some(self.build_timeline(rows, other, now));
            } else {
                others.push(OtherAgent {
                    connected_since: other.connected_link().map(|link| link.since),
                    lost_at: other.history.last_contacts().collect(),
                });
            }
        }
        Disconnection {
            span,
            site: self.build_timeline(rows, agent, now),
            rows: histories.collect(),
            has_doubt: agent.history.records.doubts().any(|period| {
                period.doubt.manager
                    && period.doubt.family == Family::Any
                    && period.span.overlaps(span)
            }),
            has_routers: agent.path().is_some_and(|path| !path.guessing),
            is_outside: agent.is_outside(),
            was_stopped: self.woke_at > Some(span.from) || self.stops.explain(span),
            own_site,
            others,
        }
    }
}

impl LiveAgent {
    /// Returns the latest disconnection if it has ended, but its cause has yet to be determined.
    fn unreviewed_absence(&self) -> Option<Span> {
        Some(Span { from: self.history.lost_at?, until: self.connected_link()?.since })
    }

    /// Returns whether to delay announcing the agent's recovery until the cause and length of its
    /// outage are known. The announcement is delayed only if the cause is expected shortly.
    pub(super) fn awaits_cause(&self, rows: &Rows, now: Wall) -> bool {
        let Some(link) = self.connected_link() else { return false };
        let Some(away_since) = self.announced.since(Condition::Away) else {
            let has_recovered =
                self.announced.is(Condition::UplinkDown) && self.uplink_down.is_none();
            return has_recovered && self.awaits_held_results(rows, now);
        };
        let is_pending = self.history.lost_at.is_some() || !self.has_caught_up(now);
        is_pending
            && link.backlog_end.is_some()
            // Don't wait for the cause of a disconnection that was shorter than `RESTART_MAX`,
            // because it counts as an ordinary restart.
            && link.since.since(away_since) >= RESTART_MAX
            && now.since(link.since) < CAUSE_WITHIN
    }

    /// Returns whether the agent has just recovered, and seems to be holding results back. It does so
    /// while it confirms a brief cut, and records that cut only just before those results.
    pub(super) fn awaits_held_results(&self, rows: &Rows, now: Wall) -> bool {
        let Some(link) = self.connected_link() else { return false };
        let history = &self.history;
        let ended_at =
            history.timeline.outages.last().filter(|it| !it.span().is_ongoing()).map(|it| it.until);
        let recovered_at = ended_at.max(history.lost_at.and(Some(link.since)));
        let is_overdue = |row: &LiveRow| {
            let delay = now.since(row.timeline.valid_until());
            row.is_public() && (row.target.timeout..HELD_FOR).contains(&delay)
        };
        link.backlog_end.and(recovered_at).is_some_and(|at| now.since(at) < HELD_FOR)
            && rows.probed_by(self.no).any(is_overdue)
    }
}

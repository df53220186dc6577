//! Collects what other places saw of the targets that an agent has lost, for the
//! [`Comparison`] that settles its doubt.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use super::Agents;
use super::live_agent::LiveAgent;
use super::origin::Origin;
use crate::base::units::Family;
use crate::manager::board::rows::{LiveRow, Rows};
use crate::manager::evaluate::behind_line::Lans;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{AgentNo, RowNo};
use crate::manager::evaluate::site::{
    Comparison, DoubtedPeriod, LostTarget, ONGOING, Presence, SIGNIFICANT, Testimony,
};
use crate::manager::evaluate::timeline::Timeline;
use crate::model::alert::Condition;
use crate::model::maintenance::Span;
use crate::model::{Doubt, PathEvidence, Wall};
use crate::net::listen;

/// How long before a doubt a target may seem to have stopped, because clocks differ.
const START_TOLERANCE: Duration = Duration::from_secs(3);

/// Collects the evidence from other places about a doubt of `agent`.
pub(super) fn compare(
    agents: &Agents,
    rows: &Rows,
    agent: AgentNo,
    period: DoubtedPeriod,
) -> Comparison {
    let built_in = agents.built_in().filter(|own| own.no != agent);
    Inquiry { agents, rows, agent: &agents[agent], period, built_in }.compare()
}

/// Returns whether other places disprove what an agent before 0.5 has guessed at `since`.
pub(super) fn disproves_guess(agents: &Agents, rows: &Rows, agent: AgentNo, since: Wall) -> bool {
    let evidence = Some(PathEvidence::Guess);
    let doubt = Doubt { since, family: Family::Any, networks: 0, manager: false, evidence };
    let span = Span { from: since, until: ONGOING };
    !compare(agents, rows, agent, DoubtedPeriod { doubt, span, recorded_at: since }).blames_line()
}

/// One doubt of one agent, and the places that may have something to say about it.
struct Inquiry<'a> {
    agents: &'a Agents,
    rows: &'a Rows,
    agent: &'a LiveAgent,
    period: DoubtedPeriod,
    /// The manager's built-in agent, unless that is the one in doubt.
    built_in: Option<&'a LiveAgent>,
}

impl Inquiry<'_> {
    fn compare(&self) -> Comparison {
        let rows = self.rows;
        let manager = self.presence();
        let mut lost = Vec::new();
        for row in rows.of_agent(self.agent.no) {
            let Some(ip) = public_address(&rows[row]).filter(|ip| self.is_lost(row, *ip)) else {
                continue;
            };
            let mut target =
                LostTarget { ip, testimony: Testimony::Absent, is_at_home: self.is_at_home(ip) };
            for other in rows.of_target(rows.target_of(row)) {
                let witness = &self.agents[rows.agent_of(other)];
                if self.may_yet_testify(witness) {
                    target.testimony = target.testimony.max(Testimony::Awaited);
                }
                if target.testimony == Testimony::Reached || !self.agent.is_apart_from(witness) {
                    continue;
                }
                let testimony = self.testimony(other, manager);
                if self.had_line(witness) {
                    target.testimony = target.testimony.max(testimony);
                } else {
                    // What the manager reaches without its line is at its place.
                    target.is_at_home |= witness.is_built_in() && testimony == Testimony::Reached;
                }
            }
            lost.push(target);
        }
        let manager_ip = self.agent.origin().map_or(Ipv4Addr::UNSPECIFIED.into(), Origin::manager);
        Comparison { doubt: self.period.doubt, lost, manager, manager_ip }
    }

    /// Returns whether to wait for `witness`, whose place is only known once it has reconnected to a manager
    /// that has just started.
    fn may_yet_testify(&self, witness: &LiveAgent) -> bool {
        self.agents.is_unplaced(witness)
            && !witness.announced.is(Condition::Away)
            && !self.is_urgent()
    }

    /// Returns whether the doubt is an ongoing outage that is presumed anyway. No absent agent may delay
    /// the news of that.
    fn is_urgent(&self) -> bool {
        self.period.span.until == ONGOING && self.period.doubt.evidence.is_some()
    }

    /// Returns whether the agent's target in `row`, whose address is `ip`, stopped with the doubt.
    fn is_lost(&self, row: RowNo, ip: IpAddr) -> bool {
        let span = self.period.span;
        let timeline = &self.rows.timelines().measured[row];
        let has_stopped = if span.until == ONGOING {
            // The agent doubts its line even while its ping and DNS targets answer.
            let live = &self.rows[row];
            live.last_success_at < Some(self.period.recorded_at)
                && (live.target.kind.uses_tcp() || !live.last_probe_succeeded())
        } else {
            timeline.outages().iter().any(|outage| outage.overlap(span).is_some())
        };
        // After a restart, a doubt may begin late, or be about targets that an earlier one has lost.
        let calm_at = self.agent.history.troubled_since(span.from).before(SIGNIFICANT);
        let was_down = [span.from.before(START_TOLERANCE), calm_at]
            .into_iter()
            .all(|at| timeline.at(at) == Some(State::Down));
        self.period.doubt.family.includes(ip) && has_stopped && !was_down
    }

    /// Returns what the agent of `row` saw of its target, whether or not it is a witness.
    ///
    /// It is asked about the start of the doubt. If it wasn't probing then, for example because it
    /// was restarting, it is asked about the time when it resumed.
    fn testimony(&self, row: RowNo, manager: Presence) -> Testimony {
        let rows = self.rows;
        let DoubtedPeriod { doubt, span, recorded_at } = self.period;
        // If only targets were lost, they may have failed too briefly for a witness to see them down.
        let rules = rows.rules(rows.target_of(row));
        let noticed_within =
            if doubt.manager { Duration::ZERO } else { rules.interval * rules.down_after };
        let until = recorded_at.max(span.from.after(noticed_within));
        if let Some(testimony) = self.testimony_between(row, recorded_at, until, manager) {
            return testimony;
        }

        // The target may have returned during the gap. The doubt must therefore have outlasted the
        // next probe of the agent in doubt.
        let length = noticed_within.max(rules.interval + START_TOLERANCE);
        let rest = Span { from: recorded_at, until: span.until };
        for from in possible_resumptions(&rows.timelines().measured[row], rest) {
            if let Some(testimony) = self.testimony_between(row, from, from.after(length), manager)
            {
                return testimony;
            }
        }
        Testimony::Absent
    }

    /// Returns what the agent of `row` saw of its target in one period, or `None` if its results
    /// have a gap there. It has only reached the target if the doubt lasted until the period's end.
    fn testimony_between(
        &self,
        row: RowNo,
        from: Wall,
        until: Wall,
        manager: Presence,
    ) -> Option<Testimony> {
        let rows = self.rows;
        let span = self.period.span;
        let live = &rows[row];
        let agent = &self.agents[rows.agent_of(row)];
        let rules = rows.rules(rows.target_of(row));
        let asked = Span { from, until: until.min(span.until).offset_by(1) };

        let timeline = &rows.timelines().measured[row];
        let states = || timeline.periods().filter(|(period, _)| period.overlap(asked).is_some());
        let is_failing = span.until == ONGOING
            && live.last_seen >= Some(span.from)
            && live.last_success_at < Some(span.from)
            && live.is_unresponsive();
        // The doubting agent still reached the target then, so this failure is the witness's own.
        let was_down =
            timeline.at(span.from.before(rules.interval + START_TOLERANCE)) == Some(State::Down);
        let testimony = if agent.awaited_record.is_some() {
            Testimony::Awaited
        } else if was_down && live.last_success_at < Some(span.from) {
            Testimony::Absent
        } else if is_failing || states().any(|(_, state)| state == State::Down) {
            Testimony::Failed
        } else if until > span.until || live.is_paused() {
            Testimony::Absent
        } else if live.last_success_at < Some(until) {
            // After an absence of the manager, the agent may be about to deliver its backlog.
            let may_deliver =
                agent.is_connected() || (manager != Presence::Present && !self.is_urgent());
            if may_deliver { Testimony::Awaited } else { Testimony::Absent }
        } else if timeline.at(from).and_then(State::is_responding).is_some()
            && states().all(|(_, state)| state.responds())
        {
            Testimony::Reached
        } else {
            return None;
        };
        Some(testimony)
    }

    /// Returns whether nothing suggests that the line of `witness` failed at the same time. Sites that
    /// only doubt their targets, and stay in contact with each other, do testify for each other.
    fn had_line(&self, witness: &LiveAgent) -> bool {
        let span = Span { until: self.period.recorded_at.offset_by(1), ..self.period.span };
        let remote = if witness.is_built_in() { self.agent } else { witness };
        !witness.history.was_cut_off(span, self.stayed_connected(remote))
    }

    fn stayed_connected(&self, agent: &LiveAgent) -> bool {
        agent.connected_link().is_some_and(|link| {
            link.since <= self.period.span.from
                && link.last_seen.is_none_or(|at| at >= self.period.recorded_at)
        })
    }

    fn presence(&self) -> Presence {
        let rows = self.rows;
        // Even a brief stop explains why the agent lost the manager, if it had delivered that doubt before.
        let stops = &self.agents.stops;
        let span = self.period.span;
        let was_settled = self.period.verdict(&self.agent.history.doubts.verdicts).is_some();
        if stops.cover_most(span) || (was_settled && !stops.within(span).is_zero()) {
            return Presence::Stopped;
        }
        let mut remote = self
            .agents
            .iter()
            .filter(|agent| agent.origin().is_some_and(Origin::is_apart_from_manager));
        if remote.any(|agent| self.stayed_connected(agent)) {
            return Presence::Present;
        }
        if let Some(built_in) = self.built_in {
            if !self.had_line(built_in) {
                return Presence::CutOff;
            }
            let has_crossed_line = rows.of_agent(built_in.no).any(|row| {
                public_address(&rows[row]).is_some_and(|ip| !self.is_at_home(ip))
                    && self.testimony(row, Presence::Unknown) == Testimony::Reached
            });
            if has_crossed_line {
                return Presence::Present;
            }
        }
        Presence::Unknown
    }

    /// Returns whether `ip` belongs to the manager's host, or to a LAN of its built-in agent.
    fn is_at_home(&self, ip: IpAddr) -> bool {
        let lans = self.built_in.and_then(|own| own.history.records.line.lans(ONGOING));
        matches!(lans, Some(Lans::Attached(lans)) if lans.iter().any(|lan| lan.contains(ip)))
            || listen::is_local_address(ip)
    }
}

/// Returns the times within `span` at which a gap in `timeline` may have ended, in order.
fn possible_resumptions(timeline: &Timeline, span: Span) -> Vec<Wall> {
    let starts = timeline.scheduled.iter().map(|scheduled| scheduled.from);
    let changes = timeline.changes.iter().map(|(at, _)| *at);
    let mut times: Vec<Wall> = starts.chain(changes).filter(|at| span.contains(*at)).collect();
    times.sort_unstable();
    times
}

/// Returns the address of a row's target, if that is known to be public.
fn public_address(row: &LiveRow) -> Option<IpAddr> {
    row.address().filter(|_| row.is_public())
}

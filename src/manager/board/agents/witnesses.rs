//! Collects what other places saw of the targets that an agent has lost, for the
//! [`Comparison`] that settles its doubt.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use super::Agents;
use super::live_agent::LiveAgent;
use super::origin::Origin;
use crate::manager::board::rows::{LiveRow, Rows};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{AgentNo, RowNo};
use crate::manager::evaluate::site::{
    Comparison, DoubtedPeriod, LostTarget, Presence, SIGNIFICANT, Testimony,
};
use crate::manager::evaluate::timeline::Timeline;
use crate::model::Wall;
use crate::model::alert::Condition;
use crate::model::maintenance::Span;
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
        self.period.span.is_ongoing() && self.period.doubt.evidence.is_some()
    }

    /// Returns whether the agent's target in `row`, whose address is `ip`, stopped with the doubt.
    fn is_lost(&self, row: RowNo, ip: IpAddr) -> bool {
        let span = self.period.span;
        let timeline = &self.rows.timelines().measured[row];
        let has_stopped = if span.is_ongoing() {
            // The agent doubts its line even while its ping and DNS targets answer.
            let live = &self.rows[row];
            live.last_success_at < Some(self.period.recorded_at)
                && (live.target.kind.uses_tcp() || !live.last_probe_succeeded())
        } else {
            timeline.outages().iter().any(|outage| outage.overlaps(span))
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
        let states = || timeline.periods().filter(|(period, _)| period.overlaps(asked));
        let is_failing = span.is_ongoing()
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
        let lans = self.built_in.and_then(|own| own.history.records.line.lans(Wall::ONGOING));
        lans.is_some_and(|lans| lans.include(ip)) || listen::is_local_address(ip)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::Family;
    use crate::manager::board::LinkState;
    use crate::manager::board::tests::{E, MAJORITY, Play, at, name};
    use crate::manager::evaluate::site::{SiteCause, SiteOutage};
    use crate::model::Doubt;
    use crate::model::PathEvidence;
    use Testimony::{Absent, Awaited, Failed, Reached};

    /// The results of the agent in doubt, which fail from second 100 on.
    const LOST: &str = "++++++++++xxxx";
    const FINE: &str = "++++++++++++++";

    fn link(host: u8) -> LinkState {
        let origin = Origin::new([198, 51, 100, host].into(), [192, 0, 2, 5].into(), None);
        LinkState { connected: true, since: at(0), origin: Some(origin), ..LinkState::default() }
    }

    /// Returns a board on which `a` and a `witness` at another place have these `results` for a public
    /// target, one for every ten seconds.
    fn play(witness: &str, results: [&str; 2]) -> Play {
        let mut play = Play::new(&["a", witness], &["web"], MAJORITY);
        play.fleet.targets[0].address = "203.0.113.10:80".parse().unwrap();
        play.show(0);
        play.board.set_link(&name("a"), LinkState { last_seen: Some(at(95)), ..link(2) }, at(0));
        if witness != "local" {
            play.board.set_link(&name(witness), link(3), at(0));
        }
        for step in 0..results[0].len() {
            for (agent, letters) in ["a", witness].into_iter().zip(results) {
                play.rows(10 * step as u64, agent, &letters[step..=step]);
            }
        }
        play
    }

    fn ongoing() -> DoubtedPeriod {
        let doubt = Doubt {
            since: at(100),
            family: Family::Any,
            networks: 1,
            manager: false,
            evidence: None,
        };
        DoubtedPeriod {
            doubt,
            span: Span { from: at(100), until: Wall::ONGOING },
            recorded_at: at(110),
        }
    }

    fn ended(second: u64) -> DoubtedPeriod {
        DoubtedPeriod { span: Span { from: at(100), until: at(second) }, ..ongoing() }
    }

    fn inquire(play: &Play, period: DoubtedPeriod) -> (Option<Testimony>, Presence) {
        let found = compare(&play.board.agents, &play.board.rows, AgentNo(0), period);
        (found.lost.first().map(|target| target.testimony), found.manager)
    }

    #[test]
    fn a_target_is_lost_only_if_it_stopped_with_the_doubt() {
        let mut of_ipv6 = ongoing();
        of_ipv6.doubt.family = Family::V6;
        for (what, results, period, is_lost) in [
            ("it has stopped", LOST, ongoing(), true),
            ("its probe still hangs", "++++++++++....", ongoing(), true),
            ("it answers", FINE, ongoing(), false),
            ("it stopped a little earlier", "++++++++xxxxxx", ongoing(), true),
            ("it was down long before", "++++xxxxxxxxxx", ongoing(), false),
            ("it had returned in between", "+++++xxx++xxxx", ongoing(), true),
            ("it has another family", LOST, of_ipv6, false),
            ("it was down in a past doubt", LOST, ended(130), true),
            ("it was down at another time", "+xxx++++++++++", ended(130), false),
        ] {
            assert_eq!(inquire(&play("b", [results, FINE]), period).0.is_some(), is_lost, "{what}");
        }
    }

    #[test]
    fn a_witness_testifies_only_to_what_it_saw_during_the_doubt() {
        let mut without_manager = ongoing();
        without_manager.doubt.manager = true;
        for (what, results, period, expected) in [
            ("it answered throughout", FINE, ongoing(), Reached),
            ("too early to rule out an outage", "+++++++++++++.", ongoing(), Awaited),
            ("unless the manager is lost too", "++++++++++++..", without_manager, Reached),
            ("the doubt was too short for that", FINE, ended(129), Absent),
            ("it was just long enough", FINE, ended(130), Reached),
            ("it is down", LOST, ended(130), Failed),
            ("it has begun to fail", "++++++++++xx..", ongoing(), Failed),
            ("which says nothing about the past", "++++++++++xx..", ended(130), Awaited),
            ("it failed only before", "+++++++++x....", ongoing(), Awaited),
            ("it failed only after a success", "++++++++++++x.", ongoing(), Awaited),
            ("it has long been down there", "++++xxxxxxxxxx", ongoing(), Absent),
            ("but has returned in time", "++++xxxxx+++++", ongoing(), Reached),
        ] {
            assert_eq!(inquire(&play("b", [LOST, results]), period).0, Some(expected), "{what}");
        }
    }

    #[test]
    fn an_absent_witness_is_awaited_only_if_the_manager_may_be_the_cause_and_nothing_is_urgent() {
        let presumed = Some(PathEvidence::Networks);
        for (is_manager_reached, evidence, mut period, expected) in [
            (false, None, ongoing(), Awaited),
            (true, None, ongoing(), Absent),
            (false, presumed, ongoing(), Absent),
            (false, presumed, ended(130), Awaited),
        ] {
            let mut play = play("b", [LOST, "++++++++++...."]);
            play.board.set_link(&name("b"), LinkState { connected: false, ..link(3) }, at(130));
            if is_manager_reached {
                play.board.set_link(&name("a"), link(2), at(130));
            }
            period.doubt.evidence = evidence;
            assert_eq!(inquire(&play, period).0, Some(expected), "{is_manager_reached} {period:?}");
        }
    }

    #[test]
    fn the_manager_was_present_if_a_connection_or_a_probe_crossed_its_line() {
        for (since, last_seen, expected) in [
            (100, 110, Presence::Present),
            (101, 110, Presence::Unknown),
            (100, 109, Presence::Unknown),
        ] {
            let mut play = play("b", [LOST, FINE]);
            let link = LinkState { since: at(since), last_seen: Some(at(last_seen)), ..link(3) };
            play.board.set_link(&name("b"), link, at(130));
            assert_eq!(inquire(&play, ongoing()).1, expected, "{since} {last_seen}");
        }
        for (results, expected) in [(FINE, Presence::Present), (LOST, Presence::Unknown)] {
            assert_eq!(
                inquire(&play("local", [LOST, results]), ongoing()).1,
                expected,
                "{results}"
            );
        }
    }

    #[test]
    fn a_witness_with_a_backlog_is_awaited() {
        let mut play = play("b", [LOST, FINE]);
        play.board.agents[AgentNo(1)].awaited_record = Some((E, 999));
        assert_eq!(inquire(&play, ongoing()).0, Some(Awaited));
    }

    #[test]
    fn only_what_the_manager_reaches_without_its_line_is_at_its_place() {
        for (witness, evidence, results, is_at_home) in [
            ("local", PathEvidence::Provider, FINE, true),
            ("local", PathEvidence::Networks, FINE, true),
            ("local", PathEvidence::Provider, LOST, false),
            ("b", PathEvidence::Provider, FINE, false),
        ] {
            let mut play = play(witness, [LOST, results]);
            let cut = SiteOutage::new(ongoing().span, SiteCause::Line);
            play.board.agents[AgentNo(1)].history.timeline.outages =
                vec![SiteOutage { evidence: Some(evidence), ..cut }];
            let found = compare(&play.board.agents, &play.board.rows, AgentNo(0), ongoing());
            let target = &found.lost[0];
            assert_eq!(
                (target.testimony, target.is_at_home),
                (Absent, is_at_home),
                "{witness} {results}"
            );
        }
    }

    #[test]
    fn the_managers_own_address_is_at_its_place_even_without_a_built_in_agent() {
        let play = play("b", [LOST, FINE]);
        let agents = &play.board.agents;
        let rows = &play.board.rows;
        let inquiry =
            Inquiry { agents, rows, agent: &agents[AgentNo(0)], period: ongoing(), built_in: None };
        assert!(inquiry.is_at_home(Ipv4Addr::LOCALHOST.into()));
    }
}

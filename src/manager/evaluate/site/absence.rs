//! Decides who is to blame when an agent is disconnected: its site or the manager.
//!
//! The cause is usually in the backlog that the agent delivers when it reconnects. If those records
//! show no fault, either the manager was unreachable, or the agent's line failed and the agent had
//! no way to detect it. What happened to the other agents at the time tells the two cases apart.

use std::time::Duration;

use super::{SIGNIFICANT, SiteCause, SiteOutage, SiteTimeline};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::timeline::Timeline;
use crate::model::Wall;
use crate::model::maintenance::Span;

/// How long after an agent's last message its connection may still have worked.
const CONTACT_SPACING: Duration = Duration::from_secs(15);

/// The evidence about a disconnection that has ended, once the agent has delivered its backlog.
pub struct Disconnection<'a> {
    pub span: Span,
    /// The timeline of the agent's site.
    pub site: SiteTimeline,
    pub rows: Vec<RowHistory<'a>>,
    /// Whether the agent lost its far ends at the time, so that its line did not provably work.
    pub has_doubt: bool,
    /// Whether the agent has a router to ping.
    pub has_routers: bool,
    /// Whether the agent connects from outside the manager's network.
    pub is_outside: bool,
    /// Whether the manager's host was asleep, or a stop of the manager explains the disconnection.
    pub was_stopped: bool,
    /// The timeline of the built-in agent's site, which is the manager's.
    pub own_site: Option<SiteTimeline>,
    pub others: Vec<OtherAgent>,
}

/// What the agent has measured for one of its targets.
pub struct RowHistory<'a> {
    pub timeline: &'a Timeline,
    pub interval: Duration,
    pub is_public: bool,
    pub uses_tcp: bool,
}

/// The connection of another remote agent.
pub struct OtherAgent {
    /// When its current connection began, or `None` if it is disconnected.
    pub connected_since: Option<Wall>,
    /// The starts of its recent disconnections.
    pub lost_at: Vec<Wall>,
}

impl Disconnection<'_> {
    /// Returns whether the disconnection suggests an outage of the site that no record shows.
    ///
    /// It does if the agent stopped probing. If it kept probing, it does unless there is evidence
    /// that its line worked, or that the manager itself was suspended or offline.
    pub fn is_unexplained(&self) -> bool {
        let Span { from, until } = self.span;
        // A restart of the agent explains only its own time.
        let outages = self.site.outages_within(self.span);
        let stopped: Duration = outages.iter().map(SiteOutage::length).sum();
        let has_fault = outages.iter().any(|outage| outage.cause != SiteCause::Agent);
        if has_fault || until.since(from) < stopped + SIGNIFICANT {
            return false;
        }
        // Treat a gap in the results as a pause in probing only if no records were lost. Otherwise,
        // the agent may have kept probing and later had to delete the results.
        let mut running = self.site.running.iter();
        let has_all_records = running
            .any(|running| running.from <= from && until <= running.until.after(SIGNIFICANT));
        if has_all_records && self.has_paused() {
            return true;
        }
        !self.had_working_line() && !self.was_manager_away()
    }

    /// Returns whether the agent stopped probing for at least half of the time, for example because
    /// its host was asleep.
    fn has_paused(&self) -> bool {
        // Targets with longer intervals may not have missed a probe while the agent was paused.
        let Some(row) = self.rows.iter().min_by_key(|row| row.interval) else { return false };
        let half = self.span.length() / 2;
        row.timeline.periods().any(|(period, state)| {
            let gap = period.overlap(self.span).filter(|_| state == State::Stale);
            gap.is_some_and(|gap| gap.length() >= half)
        })
    }

    /// Returns whether the line worked throughout, given that the agent recorded no outage.
    fn had_working_line(&self) -> bool {
        let mut public_rows = self.rows.iter().filter(|row| row.is_public).peekable();
        let is_any_responding = |at: Wall| {
            let mut states = public_rows.clone().filter_map(|row| row.timeline.at(at));
            states.any(|state| state.is_responding() != Some(false))
        };
        // The loss of a manager behind a VPN raises no doubt, even if all targets go with it.
        let Span { from, until } = self.span;
        let middle = from.after(until.since(from) / 2);
        let has_lost_all =
            is_any_responding(from.before(SIGNIFICANT)) && !is_any_responding(middle);
        let has_echo = public_rows.clone().any(|row| {
            !row.uses_tcp && row.timeline.at(middle).and_then(State::is_responding) == Some(true)
        });
        if (self.has_doubt && !has_echo) || has_lost_all {
            return false;
        }
        // With a router to ping and a public peer, the agent would have detected an outage.
        if self.has_routers && (self.is_outside || public_rows.peek().is_some()) {
            return true;
        }
        public_rows.any(|RowHistory { timeline, .. }| {
            let mut periods = timeline.periods().filter(|(period, _)| period.overlaps(self.span));
            timeline.at(self.span.from).is_some_and(|state| state.responds())
                && periods.all(|(_, state)| state.responds())
        })
    }

    /// Returns whether the manager was asleep or had an outage, or has lost another agent at about
    /// the same time and kept none.
    fn was_manager_away(&self) -> bool {
        let from = self.span.from;
        let had_outage =
            self.own_site.as_ref().is_some_and(|own| !own.outages_within(self.span).is_empty());
        let has_kept_another =
            self.others.iter().any(|other| other.connected_since.is_some_and(|at| at <= from));
        let mut losses = self.others.iter().flat_map(|other| &other.lost_at);
        let has_lost_another = losses.any(|at| at.since(from).max(from.since(*at)) < SIGNIFICANT);
        self.was_stopped || had_outage || (has_lost_another && !has_kept_another)
    }
}

/// An agent that is disconnected now.
#[derive(Debug, Clone, Copy)]
pub struct Away {
    /// The time of its last message.
    pub since: Wall,
    /// When the manager noticed that the connection had ended.
    pub noticed_at: Wall,
    /// Whether it may be at another location than the manager.
    pub is_apart: bool,
}

impl Away {
    /// Returns whether the agent stopped responding. One that closed its connection was reachable.
    pub fn has_timed_out(self) -> bool {
        self.noticed_at.since(self.since) > CONTACT_SPACING
    }

    /// Returns whether an agent whose last message arrived at `other` stopped at the same moment.
    pub fn coincides_with(self, other: Wall) -> bool {
        other.since(self.since).max(self.since.since(other)) <= CONTACT_SPACING
    }
}

/// What is known about the manager's own ability to reach its agents.
#[derive(Debug, Clone, Copy, Default)]
pub struct OwnSite {
    /// When the built-in agent lost its network, while that lasts.
    pub offline_since: Option<Wall>,
    pub is_lan_down: bool,
    /// When the manager's line last worked, or `None` if nothing would detect its failure.
    pub confirmed_at: Option<Wall>,
}

impl OwnSite {
    /// How long the built-in agent may take to detect that its line is down.
    pub const DETECTED_WITHIN: Duration = Duration::from_mins(1);

    /// Returns whether an ongoing outage of the manager's network is why an agent is away.
    pub fn explains(&self, away: Away) -> bool {
        self.is_needed_by(away) && self.offline_since.is_some_and(|at| is_caused_by(away.since, at))
    }

    /// Returns the time until which such an outage may still come to light, if it may at all.
    pub fn may_explain_until(&self, away: Away) -> Option<Wall> {
        let since = away.since;
        let is_unconfirmed = self.confirmed_at.is_some_and(|at| at < since.after(CONTACT_SPACING));
        (is_unconfirmed && away.has_timed_out() && self.is_needed_by(away))
            .then(|| since.after(OwnSite::DETECTED_WITHIN))
    }

    fn is_needed_by(&self, away: Away) -> bool {
        self.is_lan_down || away.is_apart
    }
}

/// Returns whether a disconnection began late enough to be due to an outage of the manager's network.
pub(super) fn is_caused_by(away_since: Wall, offline_since: Wall) -> bool {
    away_since.after(SIGNIFICANT) >= offline_since
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_managers_outage_explains_only_the_agents_that_it_can_have_cut_off() {
        for (what, since_s, is_apart, is_lan_down, expected) in [
            ("another site", 95, true, false, true),
            ("a site that was away before", 60, true, false, false),
            ("an agent in the same LAN", 95, false, false, false),
            ("the same, while the LAN is down", 95, false, true, true),
        ] {
            let offline_since = Some(Wall(100_000));
            let own = OwnSite { offline_since, is_lan_down, confirmed_at: None };
            let away = Away { since: Wall(since_s * 1000), noticed_at: Wall(130_000), is_apart };
            assert_eq!(own.explains(away), expected, "{what}");
            assert!(!OwnSite { offline_since: None, ..own }.explains(away), "{what}");
        }
    }

    fn span(from_s: u64, until_s: u64) -> Span {
        Span { from: Wall(from_s * 1000), until: Wall(until_s * 1000) }
    }

    #[test]
    fn a_gap_in_the_results_is_a_pause_only_if_it_is_long_and_no_records_were_lost() {
        for (what, running, gap, expected) in [
            ("a pause", span(100, 300), span(100, 300), true),
            ("a pause for half of the time", span(1, 400), span(100, 200), true),
            ("a shorter pause", span(1, 400), span(100, 199), false),
            ("records that end just before the return", span(1, 270), span(100, 300), true),
            ("lost records at the start", span(200, 400), span(100, 300), false),
            ("lost records at the end", span(1, 200), span(100, 300), false),
        ] {
            let changes =
                vec![(Wall(1), State::Up), (gap.from, State::Stale), (gap.until, State::Up)];
            let timeline = &Timeline { changes: changes.into(), ..Timeline::default() };
            let disconnection = Disconnection {
                span: span(100, 300),
                site: SiteTimeline { running: vec![running], ..SiteTimeline::default() },
                rows: vec![RowHistory {
                    timeline,
                    interval: Duration::from_secs(10),
                    is_public: false,
                    uses_tcp: true,
                }],
                has_doubt: false,
                has_routers: true,
                is_outside: true,
                was_stopped: false,
                own_site: None,
                others: Vec::new(),
            };
            assert_eq!(disconnection.is_unexplained(), expected, "{what}");
        }
    }

    /// Returns a disconnection from second 100 to 300, with no evidence about its cause.
    fn without_evidence() -> Disconnection<'static> {
        Disconnection {
            span: span(100, 300),
            site: SiteTimeline::default(),
            rows: Vec::new(),
            has_doubt: false,
            has_routers: false,
            is_outside: true,
            was_stopped: false,
            own_site: None,
            others: Vec::new(),
        }
    }

    #[test]
    fn a_public_target_clears_the_line_only_if_it_responded_throughout() {
        for (what, scheduled, down, expected) in [
            ("an earlier outage", span(1, 400), span(10, 20), false),
            ("a later outage", span(1, 400), span(310, 320), false),
            ("an outage in between", span(1, 400), span(120, 150), true),
            ("not probed at the start", span(150, 400), span(310, 320), true),
        ] {
            let changes =
                vec![(Wall(1), State::Up), (down.from, State::Down), (down.until, State::Up)];
            let timeline = &Timeline {
                changes: changes.into(),
                scheduled: vec![scheduled],
                ..Timeline::default()
            };
            let interval = Duration::from_secs(10);
            let row = RowHistory { timeline, interval, is_public: true, uses_tcp: true };
            let disconnection = Disconnection { rows: vec![row], ..without_evidence() };
            assert_eq!(disconnection.is_unexplained(), expected, "{what}");
        }
    }

    #[test]
    fn the_manager_is_blamed_only_if_it_lost_another_agent_and_kept_none() {
        let from = without_evidence().span.from;
        let lost = |at| OtherAgent { connected_since: Some(Wall(300_000)), lost_at: vec![at] };
        let kept = || OtherAgent { connected_since: Some(from), lost_at: Vec::new() };
        for (what, others, expected) in [
            ("no other agent", vec![], false),
            ("one lost", vec![lost(from)], true),
            ("one lost earlier", vec![lost(from.before(SIGNIFICANT))], false),
            ("one lost later", vec![lost(from.after(SIGNIFICANT))], false),
            ("one kept", vec![kept()], false),
            ("one lost and one kept", vec![lost(from), kept()], false),
        ] {
            let disconnection = Disconnection { others, ..without_evidence() };
            assert_eq!(disconnection.was_manager_away(), expected, "{what}");
        }
    }

    #[test]
    fn a_ping_target_clears_the_line_despite_a_doubt_but_a_website_does_not() {
        for (is_ping, state, expected) in
            [(true, State::Up, false), (true, State::Down, true), (false, State::Up, true)]
        {
            let changes = vec![(Wall(1), State::Up), (Wall(100_000), state)];
            let timeline = &Timeline {
                changes: changes.into(),
                scheduled: vec![span(1, 400)],
                ..Timeline::default()
            };
            let interval = Duration::from_secs(10);
            let rows = vec![RowHistory { timeline, interval, is_public: true, uses_tcp: !is_ping }];
            let disconnection =
                Disconnection { rows, has_doubt: true, has_routers: true, ..without_evidence() };
            assert_eq!(disconnection.is_unexplained(), expected, "{is_ping} {state:?}");
        }
    }
}

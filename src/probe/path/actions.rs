//! Acts on the [state](super::state): cleans up after a failure that has ended, asks for the evidence
//! that a verdict is waiting for, and reports what has changed.

use std::net::IpAddr;
use std::time::Duration;

use super::decision::Cue;
use super::evidence::Reach;
use super::far_ends::family_of;
use super::inquiry::Inquiry;
use super::older_managers;
use super::state::{Awaited, FAMILIES, LINE, Part, Phase, State};
use super::survey::FailedProbe;
use super::{Action, Findings, PathMonitor, Subject};
use crate::base::units::{AddressScope, Family};
use crate::model::{Doubt, Mono};
use crate::probe::hop::{HopPing, Purpose};

/// Minimum time between connections to a manager. A firewall may allow only five in 30 seconds, and
/// one of them must be left for reconnecting.
const CONNECTION_SPACING: Duration = Duration::from_secs(8);
/// The time between pings of the addresses that targets have fallen back from.
const ABANDONED_SPACING: Duration = Duration::from_secs(5);
/// Number of pings that a router must leave unanswered before other hosts are probed ahead of
/// schedule, to test whether the network is down.
pub(super) const MISSES_BEFORE_CROSS_CHECK: u32 = 2;

/// The connections, pings and probes that are made only to test the network.
#[derive(Debug, Default)]
pub(super) struct Tests {
    /// Whether the next review should probe other hosts in the LAN, and beyond the line.
    pub wants_lan_check: bool,
    pub wants_line_check: bool,
    /// When this agent last connected to a manager.
    pub dialled_at: Option<Mono>,
    wants_connection: bool,
    /// When to ping an address that its target has fallen back from.
    abandoned_at: Option<Mono>,
    /// The last failure whose target was probed again.
    retested: Option<FailedProbe>,
}

impl<T> PathMonitor<T> {
    /// Does what follows from the change of state since `old`, for which `cue` was the occasion.
    pub(super) fn act(&mut self, old: &State, cue: Cue, now: Mono) {
        let mut has_recovered = false;
        for part in Part::ALL {
            match (old[part].phase, self.state[part].phase) {
                (Phase::Blocked(_), Phase::Works) if cue == Cue::Overruled => self.retract_guess(),
                (Phase::Suspected(fault), Phase::Works) if part == LINE && cue != Cue::Review => {
                    self.evidence.far_ends.record_interruption(Some(fault.since));
                }
                (from @ (Phase::Doubted(_) | Phase::Blocked(_) | Phase::Down(_)), Phase::Works) => {
                    self.clean_up(part, from, now);
                    has_recovered = true;
                }
                (from, to @ (Phase::Doubted(_) | Phase::Blocked(_))) if from != to => {
                    self.evidence.far_ends.record_interruption(None);
                }
                _ => {}
            }
        }
        match cue {
            Cue::Answer(answer) if answer.reach >= Reach::Public => {
                let family = family_of(answer.ip);
                self.evidence.far_ends.forgive_interruption(family, answer.sent, now);
            }
            Cue::Review => {
                for family in [Family::V4, Family::V6, Family::Any] {
                    self.gather(family, now);
                }
            }
            _ => {}
        }
        if has_recovered || self.state.router != old.router || cue == Cue::Review {
            self.report_findings(cue);
        }
    }

    /// Discards the failures and lost packets that `part` has caused in a `phase` that has just ended.
    fn clean_up(&mut self, part: Part, phase: Phase, now: Mono) {
        let Some(since) = phase.since() else { return };
        let evidence = &mut self.evidence;
        match part {
            Part::Line(family) if !matches!(phase, Phase::Down(_)) => {
                // Those failures don't show that a target is down, so its next one is held back too.
                for target in evidence.far_ends.forgive(family, since, now) {
                    if let Some(peer) = evidence.peers.target(target) {
                        peer.counted = 0;
                    }
                }
                self.review.request();
            }
            _ if matches!(self.state[LINE].phase, Phase::Works | Phase::Suspected(_)) => {
                evidence.far_ends.forgive(Family::Any, since, now);
            }
            _ => {}
        }
        if part == Part::Lan {
            // The LAN explains the missed pings of the ISP's router.
            evidence.routers.iter_mut().for_each(|routers| routers.outer.count_from(now));
            self.summary.is_known &= !evidence.references().is_in_use();
        }
        if part == Part::Lan || part == LINE {
            evidence.meter.discard_outage(since, now);
        }
        if part == LINE {
            self.end_trace(Subject::Line);
        }
        // Contact the managers now, instead of waiting for the reconnection backoff to expire.
        self.query.request();
    }

    fn retract_guess(&mut self) {
        self.summary.findings.line = None;
        self.summary.findings.router = self.state.router;
        self.tracer.cancel(Subject::Line);
        let findings = Findings { is_overruled: true, ..self.summary.findings };
        self.actions.push_back(Action::Report(findings));
    }

    /// Asks for the evidence that the verdict on `family` is waiting for.
    fn gather(&mut self, family: Family, now: Mono) {
        let line = self.state[Part::Line(family)];
        if family != Family::Any && (line.awaited.is_some() || line.phase != Phase::Works) {
            self.tests.abandoned_at.get_or_insert(now);
        }
        let Some(awaited) = line.awaited else { return };
        let Some(Inquiry { survey, .. }) = Inquiry::open(family, &self.state, &self.evidence, now)
        else {
            return;
        };
        if awaited == Awaited::Retest && self.tests.retested != survey.last_failure {
            self.tests.retested = survey.last_failure;
            self.actions.extend(survey.last_failure.map(|probe| Action::Recheck(probe.target)));
        }
        if survey.lost_since.is_none()
            || now.since(survey.questioned_at) >= self.evidence.patience()
        {
            return;
        }
        self.actions.extend(survey.cross_checks.into_iter().map(Action::CrossCheck));
        if survey.wants_manager {
            self.query.request();
            self.tests.wants_connection = true;
        }
        if survey.facts.has_response && !survey.facts.has_echo {
            self.evidence.meter.request_round();
        }
    }

    /// Requests extra probes of a few targets, if that is wanted to test whether this agent can still
    /// reach addresses in `scope`.
    pub(super) fn cross_check(&mut self, scope: AddressScope, now: Mono) {
        let is_public = scope == AddressScope::Public;
        let Tests { wants_lan_check, wants_line_check, .. } = &mut self.tests;
        let is_wanted = std::mem::take(if is_public { wants_line_check } else { wants_lan_check });
        if !is_wanted || self.state.is_cut_off(scope) {
            return;
        }
        let start = self.held.last_failed + 1;
        let recovered_at = self.state.recovered_at(scope);
        let targets = self.evidence.peers.cross_checks(scope, start, recovered_at);
        self.actions.extend(targets.into_iter().map(Action::CrossCheck));
        self.query.request();
        // Ping the routers ahead of schedule, unless the one that matters has missed a ping. Extra pings
        // could then exceed its rate limit, and three missed pings in a row would look like an outage.
        let routers = &mut self.evidence.routers[self.evidence.main_side];
        let misses = if is_public { routers.outer.misses } else { routers.gateway.misses };
        if misses == 0 {
            routers.bring_forward(now);
        }
        // Without targets, only new contact with a manager can confirm what the router shows.
        self.tests.wants_connection |= is_public && misses >= MISSES_BEFORE_CROSS_CHECK;
    }

    /// Returns when the next test connection or ping of an abandoned address is due.
    pub(super) fn next_test_at(&self) -> Option<Mono> {
        self.next_connection().map(|(at, _)| at).into_iter().chain(self.tests.abandoned_at).min()
    }

    /// Returns when to connect to a manager next, to test or to measure the line, and its address.
    fn next_connection(&self) -> Option<(Mono, IpAddr)> {
        let far_ends = &self.evidence.far_ends;
        let (ip, pace) = match far_ends.manager_to_test(!self.tests.wants_connection) {
            _ if self.state.is_cut_off(AddressScope::Public)
                && !older_managers::is_blocked(&self.state) =>
            {
                return None;
            }
            Some(ip) => (ip, Duration::ZERO),
            None => {
                self.evidence.meter.connections().filter(|(ip, _)| far_ends.is_connected(*ip))?
            }
        };
        far_ends.manager_port(ip)?;
        let spacing = pace.max(CONNECTION_SPACING);
        Some((self.tests.dialled_at.map_or(Mono(0), |at| at.after(spacing)), ip))
    }

    /// Returns the test connection and the ping of an abandoned address, if they are due.
    pub(super) fn take_tests(&mut self, now: Mono) -> Vec<HopPing> {
        let mut tests = Vec::new();
        let far_ends = &self.evidence.far_ends;
        if let Some((_, ip)) = self.next_connection().filter(|(at, _)| *at <= now) {
            self.tests.dialled_at = Some(now);
            self.tests.wants_connection = false;
            let purpose = far_ends.manager_port(ip).map(Purpose::Connection);
            tests.extend(purpose.map(|purpose| HopPing::direct(ip, purpose, now)));
        }
        if self.tests.abandoned_at.take_if(|at| *at <= now).is_some() {
            let mut families = FAMILIES.into_iter().filter(|family| {
                let line = self.state[Part::Line(*family)];
                line.awaited.is_some() || line.phase != Phase::Works
            });
            if let Some(ip) = families.find_map(|family| far_ends.abandoned(family)) {
                self.tests.abandoned_at = Some(now.after(ABANDONED_SPACING));
                tests.push(HopPing::direct(ip, Purpose::Abandoned, now));
            }
        }
        tests
    }

    fn report_findings(&mut self, cue: Cue) {
        let previous = self.summary.findings;
        let is_guessing = if cue == Cue::Review { self.evidence.is_guessing() } else { None };
        let mut findings = Findings {
            lan: self.state[Part::Lan].phase.fault(),
            line: self.state[LINE].phase.fault(),
            doubt: self.doubt_to_report(),
            is_guessing: is_guessing.unwrap_or(previous.is_guessing),
            ..Findings::default()
        };
        if findings.down_since().is_some() || findings.doubt.is_some() {
            findings.router = self.state.router;
        }
        if findings.is_about_whole_line() && !previous.is_about_whole_line() {
            self.trace_line();
        }
        self.summary.dead_family = self.state.dead_family();
        if findings != previous {
            self.summary.findings = findings;
            self.actions.push_back(Action::Report(findings));
        }
    }

    /// Returns the doubt that a manager has to settle. A dead family is none of its business while all
    /// targets fall back to the other.
    fn doubt_to_report(&self) -> Option<Doubt<Mono>> {
        let of_family = self.state.dead_family().and_then(|family| {
            let doubt = self.state[Part::Line(family)].phase.doubt()?;
            Some(doubt.starting_at(self.evidence.far_ends.first_victim(family, doubt.since)?))
        });
        match self.state[LINE].phase {
            Phase::Blocked(_) | Phase::Down(_) => None,
            Phase::Doubted(whole) if whole.evidence.is_some() || whole.manager => Some(whole),
            phase => of_family.or(phase.doubt()),
        }
    }
}

//! Schedules the probes, pings and connections that are made only to test the network.

use std::net::IpAddr;
use std::time::Duration;

use super::evidence::NetworkEvidence;
use super::held::HeldProbe;
use super::inquiry::Inquiry;
use super::last_time::LastTime;
use super::sides::{FAMILIES, side_of};
use super::state::{Awaited, Part, State};
use super::survey::FailedProbe;
use super::throttled::Throttled;
use crate::base::units::{AddressScope, Family};
use crate::line::quality::LineMeter;
use crate::model::Mono;
use crate::probe::hop::{HopPing, Purpose};

/// Minimum time between connections to a manager. A firewall may allow only five in 30 seconds, and
/// one of them must be left for reconnecting.
const CONNECTION_SPACING: Duration = Duration::from_secs(8);
/// Minimum time between two queries of the managers.
const QUERY_SPACING: Duration = Duration::from_secs(1);
/// The time between pings of the addresses that targets have fallen back from.
const ABANDONED_SPACING: Duration = Duration::from_secs(5);
/// Number of pings that a router must leave unanswered before other hosts are probed ahead of
/// schedule, to test whether the network is down.
const MISSES_BEFORE_CROSS_CHECK: u32 = 2;

/// The checks that other parts of the agent have to carry out.
#[derive(Debug, Default)]
pub(super) struct Requests {
    /// The index of a failed target to probe again.
    pub recheck: Option<usize>,
    /// The indexes of the targets to probe ahead of schedule.
    pub cross_checks: Vec<usize>,
    /// Whether to ping the far ends.
    pub wants_echoes: bool,
    /// Whether to ping the routers ahead of schedule.
    pub wants_router_pings: bool,
}

/// A test connection to a manager.
#[derive(Debug, Clone, Copy)]
struct Connection {
    ip: IpAddr,
    port: u16,
    due: Mono,
}

#[derive(Debug, Default)]
pub(super) struct Checks {
    /// Whether the next review should probe other hosts in the LAN, and beyond the line.
    wants_lan_check: bool,
    wants_line_check: bool,
    /// Whether a verdict needs a new connection to a manager.
    wants_connection: bool,
    /// When this agent last connected to a manager.
    dialled_at: Option<Mono>,
    /// When to ping an address that its target has fallen back from.
    abandoned_at: Option<Mono>,
    /// The last failure whose target was probed again.
    retested: Option<FailedProbe>,
    /// A *query* makes the agent test its links to the managers, or reconnect at once.
    query: Throttled,
    queries: u64,
}

impl Checks {
    /// Plans a cross-check of each part of the path that hasn't responded since an unanswered
    /// `probe`.
    pub fn follow_failure(&mut self, probe: &HeldProbe, evidence: &NetworkEvidence) {
        if !evidence.lan_answered().happened_since(probe.started) {
            self.wants_lan_check = true;
        }
        if probe.scope == AddressScope::Public
            && !evidence.line_answered().happened_since(probe.started)
        {
            self.wants_line_check = true;
        }
    }

    /// Plans a cross-check if the router that `ping` was sent to has just missed too many.
    pub fn follow_router_ping(&mut self, ping: &HopPing, evidence: &NetworkEvidence) {
        let routers = evidence.routers(side_of(ping.destination));
        match ping.purpose {
            Purpose::Outer if routers.outer.misses == MISSES_BEFORE_CROSS_CHECK => {
                self.wants_line_check = true;
            }
            Purpose::Gateway if routers.gateway.misses == MISSES_BEFORE_CROSS_CHECK => {
                self.wants_lan_check = true;
            }
            _ => {}
        }
    }

    /// Records an attempt to connect to a manager, which postpones the next test connection.
    pub fn record_dial(&mut self, sent: Mono) {
        self.dialled_at.advance_to(sent);
    }

    /// Asks for the evidence that the verdict on `family` is waiting for.
    pub fn request_awaited(
        &mut self,
        family: Family,
        state: &State,
        evidence: &NetworkEvidence,
        now: Mono,
    ) -> Requests {
        let mut requests = Requests::default();
        let line = state[Part::Line(family)];
        if family != Family::Any && line.is_in_question() {
            self.abandoned_at.get_or_insert(now);
        }
        let Some(awaited) = line.awaited else { return requests };
        let Some(inquiry) = Inquiry::open(family, state, evidence, now) else { return requests };
        let survey = inquiry.survey;
        if awaited == Awaited::Retest && self.retested != survey.last_failure {
            self.retested = survey.last_failure;
            requests.recheck = survey.last_failure.map(|probe| probe.target);
        }

        let is_patient = now.since(survey.questioned_at) < evidence.patience();
        if survey.lost_since.is_some() && is_patient {
            requests.cross_checks = survey.cross_checks;
            // A portal may have sent that response, but it won't answer pings for the far ends.
            requests.wants_echoes = survey.facts.has_response && !survey.facts.has_echo;
            if survey.wants_manager {
                self.query.request();
                self.wants_connection = true;
            }
        }
        requests
    }

    /// Starts the planned cross-check, if any, of whether this agent can still reach addresses in
    /// `scope`. It prefers the targets whose indexes follow `last_failed`.
    pub fn take_cross_check(
        &mut self,
        scope: AddressScope,
        last_failed: usize,
        state: &State,
        evidence: &NetworkEvidence,
    ) -> Requests {
        let is_public = scope == AddressScope::Public;
        let planned =
            if is_public { &mut self.wants_line_check } else { &mut self.wants_lan_check };
        let was_planned = std::mem::take(planned);
        if !was_planned || state.is_cut_off(scope) {
            return Requests::default();
        }

        self.query.request();
        let routers = evidence.main_routers();
        let misses = if is_public { routers.outer.misses } else { routers.gateway.misses };
        if is_public && misses >= MISSES_BEFORE_CROSS_CHECK {
            // Without targets, only new contact with a manager can confirm what the router shows.
            self.wants_connection = true;
        }
        Requests {
            cross_checks: evidence.peers().cross_checks(
                scope,
                last_failed + 1,
                state.recovered_at(scope),
            ),
            // After a miss, extra pings could exceed the router's rate limit, and three missed
            // pings in a row would look like an outage.
            wants_router_pings: misses == 0,
            ..Requests::default()
        }
    }

    /// Returns when the next test connection or ping of an abandoned address is due.
    pub fn next_ping_at(
        &self,
        state: &State,
        evidence: &NetworkEvidence,
        meter: &LineMeter,
    ) -> Option<Mono> {
        let connection_at =
            self.next_connection(state, evidence, meter).map(|connection| connection.due);
        [connection_at, self.abandoned_at].into_iter().flatten().min()
    }

    /// Returns the next connection to a manager: one that tests the line, or else one that the
    /// `meter` wants.
    fn next_connection(
        &self,
        state: &State,
        evidence: &NetworkEvidence,
        meter: &LineMeter,
    ) -> Option<Connection> {
        // The routers show when a cut ends.
        if state.is_cut_off(AddressScope::Public) {
            return None;
        }
        let far_ends = evidence.far_ends();
        let to_test = if self.wants_connection {
            far_ends.manager_to_test()
        } else {
            far_ends.manager_to_retest()
        };
        let (ip, pace) = match to_test {
            Some(ip) => (ip, CONNECTION_SPACING),
            None => meter.connections().filter(|(ip, _)| far_ends.is_connected(*ip))?,
        };
        let port = far_ends.manager_port(ip)?;
        let due = self.dialled_at.map_or(Mono(0), |at| at.after(pace.max(CONNECTION_SPACING)));
        Some(Connection { ip, port, due })
    }

    /// Returns the connection to a manager that is due, if any.
    pub fn take_connection(
        &mut self,
        state: &State,
        evidence: &NetworkEvidence,
        meter: &LineMeter,
        now: Mono,
    ) -> Option<HopPing> {
        let connection = self.next_connection(state, evidence, meter)?;
        if now < connection.due {
            return None;
        }
        self.dialled_at = Some(now);
        self.wants_connection = false;
        Some(HopPing::direct(connection.ip, Purpose::Connection(connection.port), now))
    }

    /// Returns the ping of an address that its target has fallen back from, if one is due. Such
    /// pings continue for as long as its family is in question.
    pub fn take_abandoned_ping(
        &mut self,
        state: &State,
        evidence: &NetworkEvidence,
        now: Mono,
    ) -> Option<HopPing> {
        if now < self.abandoned_at? {
            return None;
        }
        self.abandoned_at = None;
        let ip = FAMILIES
            .into_iter()
            .filter(|family| state[Part::Line(*family)].is_in_question())
            .find_map(|family| evidence.far_ends().abandoned(family))?;
        self.abandoned_at = Some(now.after(ABANDONED_SPACING));
        Some(HopPing::direct(ip, Purpose::Abandoned, now))
    }

    /// Asks the agent to contact its managers soon.
    pub fn request_query(&mut self) {
        self.query.request();
    }

    pub fn next_query_at(&self) -> Option<Mono> {
        self.query.due()
    }

    /// Issues the requested query, if it is due.
    pub fn issue_query(&mut self, now: Mono) {
        if self.query.take(QUERY_SPACING, now) {
            self.queries += 1;
        }
    }

    /// Returns the number of queries so far. The agent contacts its managers whenever that changes.
    pub fn queries(&self) -> u64 {
        self.queries
    }
}

//! Tracks the *far ends*: the public targets and managers that have answered this agent before.
//!
//! Only new contact with a far end shows that the line works, because an old connection can outlive
//! a full connection table. A refusal or a success on a web port shows only that something
//! responds, because a firewall or a portal may have answered. Any other connection is *proof*, and
//! discards the failures that began before it. A ping or DNS target discards only the failures of
//! its like.

use std::net::IpAddr;
use std::time::Duration;

use super::last_time::LastTime;
use super::observation::{Observation, Response};
use super::peers::CONTACT_TIMEOUT;
use super::sides::{FAMILIES, other_side, side_of};
use crate::base::json::object_fields;
use crate::base::units::{AddressScope, Family};
use crate::model::{DOUBT_NETWORKS_MAX, Mono};
use crate::probe::schedule::host_no;

/// The ports on which a portal may answer in place of the host.
const WEB_PORTS: [u16; 2] = [80, 443];
/// Far ends have stopped together if they did so within this time.
pub(super) const TOGETHER: Duration = Duration::from_mins(1);
/// The time between a manager's keepalives.
const KEEPALIVE: Duration = Duration::from_secs(10);
/// The number of missed pings after which a manager that can't be dialled has stopped.
const MISSED_ECHOES_MIN: u64 = 3;
/// The value of [`FarEnd::host`] for all managers, which count once.
const MANAGER_HOST: u64 = 0;
/// The smallest step of time.
const TICK: Duration = Duration::from_micros(1);

pub fn is_web_port(port: u16) -> bool {
    WEB_PORTS.contains(&port)
}

/// One address of a target or a manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FarEnd {
    /// The address that last worked. A portal's name server may give out its own.
    pub ip: IpAddr,
    /// The port, or 0 for a ping and for a manager that dials this agent.
    pub port: u16,
    /// Identifies the host name, which counts once however many networks it leads to.
    pub host: u64,
    pub has_worked: bool,
    /// When the latest probe started that succeeded.
    pub worked_at: Option<Mono>,
    /// When the latest attempt started.
    pub tried_at: Mono,
    /// When the first of the consecutive failures started.
    pub stopped_at: Option<Mono>,
    pub failures: u64,
    /// Whether the latest failure was a response.
    pub is_rejected: bool,
    /// Whether probes no longer go to this address, for example after a fallback to the other
    /// family.
    pub is_idle: bool,
    /// Whether the target has an address in the other family too.
    is_dual_stack: bool,
    /// See [`Observation::is_datagram`].
    pub is_datagram: bool,
}

object_fields!(FarEnd: ip, port, host, has_worked or true, worked_at, tried_at or Mono(0), stopped_at,
    failures or 0, is_rejected or false, is_dual_stack or false, is_datagram or false; is_idle);

impl FarEnd {
    fn new(ip: IpAddr, port: u16, host: u64, tried_at: Mono) -> FarEnd {
        FarEnd {
            ip,
            port,
            host,
            has_worked: true,
            worked_at: None,
            tried_at,
            stopped_at: None,
            failures: 0,
            is_rejected: false,
            is_idle: false,
            is_dual_stack: false,
            is_datagram: false,
        }
    }

    pub fn is_manager(&self) -> bool {
        self.host == MANAGER_HOST
    }

    /// Returns whether the next message of this remote agent is overdue.
    pub fn is_overdue(&self, now: Mono) -> bool {
        now.since(self.tried_at) >= CONTACT_TIMEOUT
    }

    /// Returns whether this address has failed, and its target no longer tries it.
    fn is_abandoned(&self) -> bool {
        self.is_idle && self.stopped_at.is_some()
    }

    /// Forgets everything except that the address has worked.
    pub fn forget_history(&mut self) {
        let is_datagram = self.is_datagram;
        *self = FarEnd { is_datagram, ..FarEnd::new(self.ip, self.port, self.host, Mono(0)) };
    }

    fn fail(&mut self, started: Mono, is_rejected: bool) {
        self.tried_at = self.tried_at.max(started);
        self.stopped_at.get_or_insert(started);
        self.failures = self.failures.saturating_add(1);
        self.is_rejected = is_rejected;
    }

    fn reset(&mut self) {
        self.stopped_at = None;
        self.failures = 0;
    }
}

#[derive(Debug)]
pub(super) struct Manager {
    pub end: FarEnd,
    /// When its last message arrived, unless the next one is overdue.
    heard_at: Option<Mono>,
    answers_echo: bool,
}

impl Manager {
    /// Returns whether it dials this agent, which therefore knows no port to connect to.
    fn dials_agent(&self) -> bool {
        self.end.port == 0
    }

    /// Returns whether a connection to its port would be proof.
    fn has_testable_port(&self) -> bool {
        !self.dials_agent() && !is_web_port(self.end.port)
    }

    /// Returns whether a connection or a ping can test it.
    fn is_testable(&self) -> bool {
        self.has_testable_port() || self.answers_echo
    }

    /// Returns whether it has stopped for certain, rather than missed a keepalive or a ping.
    pub fn is_lost(&self) -> bool {
        if self.end.stopped_at.is_none() {
            false
        } else if self.has_testable_port() {
            self.end.failures > 0
        } else {
            self.heard_at.is_none() || self.end.failures >= MISSED_ECHOES_MIN
        }
    }

    /// Returns when it was last reached. If it can't be tested, its messages have to do.
    pub fn reached_at(&self) -> Option<Mono> {
        let contact = self.end.stopped_at.is_none().then_some(self.end.tried_at);
        if self.is_testable() { contact } else { contact.max(self.heard_at) }
    }
}

/// When the requests were sent that got the latest responses of each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Answers {
    /// Any response to a probe or a connection.
    pub any: Option<Mono>,
    pub echo: Option<Mono>,
    /// The success of a ping or DNS target.
    pub datagram: Option<Mono>,
    /// Proof from a target or, for a manager's built-in agent, from a remote agent.
    pub proof: Option<Mono>,
    /// Proof from a manager.
    pub manager: Option<Mono>,
}

object_fields!(Answers: any, echo, datagram, proof, manager);

/// One address of the target with this `index`.
#[derive(Debug, Clone, Copy)]
pub(super) struct TargetEnd<'e> {
    pub index: usize,
    pub end: &'e FarEnd,
}

/// The far ends that count for one IP family, or for the whole line.
pub(super) struct Candidates<'e> {
    pub targets: Vec<TargetEnd<'e>>,
    pub managers: Vec<&'e Manager>,
    pub agents: Vec<&'e FarEnd>,
    pub answers: Answers,
}

impl<'e> Candidates<'e> {
    pub fn targets_and_managers(&self) -> impl Iterator<Item = &'e FarEnd> {
        let managers = self.managers.iter().map(|manager| &manager.end);
        self.targets.iter().map(|target| target.end).chain(managers)
    }

    /// Returns whether the next message of some remote agent may still arrive in time.
    pub fn expects_agent_message(&self, now: Mono) -> bool {
        self.agents.iter().any(|agent| !agent.is_overdue(now))
    }
}

#[derive(Debug, Default)]
pub(super) struct FarEnds {
    /// The IPv4 and IPv6 address of each public target, by its index. They are boxed, because most
    /// targets of a large fleet are private.
    targets: Vec<Option<Box<[Option<FarEnd>; 2]>>>,
    managers: Vec<Manager>,
    /// The remote agents that a manager's built-in agent has heard from most recently.
    agents: Vec<FarEnd>,
    /// Whether one of them that falls silent has stopped, as a target would have.
    pub counts_agents: bool,
    pub answers: [Answers; 2],
    /// For each family, failures of attempts that started before this time belong to a past outage.
    forgiven_at: [Mono; 2],
    /// The start of a suspected cut after which only the ISP's router has responded.
    interrupted_since: Option<Mono>,
}

impl FarEnds {
    /// Returns the far ends in use that have worked, except those that stopped long before `since`.
    pub fn recent(&self, since: Mono) -> impl Iterator<Item = FarEnd> {
        let managers = self.public_managers(Family::Any).map(|manager| manager.end);
        let targets = self.target_ends(Family::Any).map(|(_, end)| *end);
        managers.chain(targets).filter(move |end| {
            let is_long_dead = end.stopped_at.is_some_and(|at| at.after(TOGETHER) < since);
            end.has_worked && !end.is_idle && !is_long_dead
        })
    }

    /// Adds the target with this `index` as it was before a restart.
    pub fn restore_target(&mut self, index: usize, end: FarEnd) {
        self.ends_of(index)[side_of(end.ip)] = Some(end);
    }

    /// Adds a manager as it was before a restart.
    pub fn restore_manager(&mut self, end: FarEnd) {
        self.manager(end.ip).end = end;
    }

    pub fn remove_target(&mut self, index: usize) {
        if let Some(ends) = self.targets.get_mut(index) {
            *ends = None;
        }
    }

    /// Records a probe of the public address `ip` that succeeded. Returns whether the target had
    /// been failing.
    pub fn record_success(&mut self, probe: &Observation, ip: IpAddr) -> bool {
        let answers = &mut self.answers[side_of(ip)];
        if probe.is_datagram {
            answers.datagram.advance_to(probe.started);
        } else if !is_web_port(probe.port) {
            answers.proof.advance_to(probe.started);
        }
        let ends = self.ends_of(probe.target);
        let end = FarEnd::new(ip, probe.port, probe.host, probe.started);
        let end = FarEnd { worked_at: Some(probe.started), is_datagram: probe.is_datagram, ..end };
        let previous = ends[side_of(ip)].replace(end).filter(|previous| !previous.is_idle);
        if let Some(other) = ends[other_side(side_of(ip))].as_mut().filter(|other| !other.is_idle) {
            // The address that worked last is tried first, so it has failed if it was tried at all.
            other.is_idle = true;
            other.reset();
            if probe.has_fallen_back {
                other.fail(probe.started, false);
            }
        }
        previous.is_some_and(|previous| previous.stopped_at.is_some())
    }

    /// Records a probe that failed. `ip` is the public address that it tried, if any.
    pub fn record_failure(&mut self, probe: &Observation, ip: Option<IpAddr>) {
        if ip.is_some_and(|ip| probe.started < self.forgiven_at[side_of(ip)]) {
            return;
        }
        let is_known = self.targets.get(probe.target).is_some_and(Option::is_some);
        if !is_known {
            let Some(ip) = ip else { return };
            let end = FarEnd::new(ip, probe.port, probe.host, probe.started);
            self.ends_of(probe.target)[side_of(ip)] = Some(FarEnd { has_worked: false, ..end });
        }

        // The failure belongs to the address in use, or to both if neither is.
        let ends = self.ends_of(probe.target);
        let are_all_idle = ends.iter().flatten().all(|end| end.is_idle);
        for end in ends.iter_mut().flatten().filter(|end| are_all_idle || !end.is_idle) {
            end.is_dual_stack = probe.is_dual_stack;
            // A probe that has sent no packet says nothing about the address.
            end.is_idle = probe.response == Response::Inconclusive;
            if !end.is_idle {
                end.fail(probe.started, probe.is_rejected);
            }
        }
    }

    /// Returns the IPv4 and IPv6 address of `target`, whose entry is added if necessary.
    fn ends_of(&mut self, target: usize) -> &mut [Option<FarEnd>; 2] {
        if self.targets.len() <= target {
            self.targets.resize_with(target + 1, || None);
        }
        self.targets[target].get_or_insert_default()
    }

    /// Records any response from `ip` to new contact that began at `sent`.
    pub fn record_response(&mut self, ip: IpAddr, sent: Mono) {
        self.answers[side_of(ip)].any.advance_to(sent);
    }

    /// Records a message from the remote agent at `ip`, which is proof. Only the latest agents are
    /// kept.
    pub fn record_agent_message(&mut self, ip: IpAddr, now: Mono) {
        self.agents.retain(|agent| agent.ip != ip);
        self.agents.truncate(DOUBT_NETWORKS_MAX - 1);
        self.agents.insert(0, FarEnd::new(ip, 0, host_no(&ip), now));
        self.answers[side_of(ip)].proof = Some(now);
    }

    /// Records that new contact with the manager at `ip` has succeeded.
    pub fn record_manager_reached(&mut self, ip: IpAddr, sent: Mono) {
        self.answers[side_of(ip)].manager.advance_to(sent);
        let end = &mut self.manager(ip).end;
        end.reset();
        end.has_worked = true;
        end.tried_at = end.tried_at.max(sent);
    }

    /// Records that a connection to the manager at `ip` was refused or got no response.
    pub fn record_manager_missed(&mut self, ip: IpAddr, sent: Mono, is_refused: bool) {
        if sent >= self.forgiven_at[side_of(ip)] {
            self.manager(ip).end.fail(sent, is_refused);
        }
    }

    /// Records that the ISP's router has been missing pings `since` some time. A manager that would
    /// have to dial this agent, and hasn't since a restart, can't show a failure in any other way.
    pub fn record_router_missed(&mut self, since: Mono) {
        for manager in &mut self.managers {
            if manager.dials_agent() && manager.heard_at.is_none() {
                manager.end.stopped_at.get_or_insert(since);
            }
        }
    }

    /// Records a message on an existing connection. Returns whether that is all the contact that
    /// the agent can have across its line.
    pub fn record_manager_message(&mut self, ip: IpAddr, now: Mono) -> bool {
        let has_targets = self.target_ends(Family::Any).next().is_some();
        let manager = self.manager(ip);
        manager.heard_at = Some(now);
        manager.end.has_worked = true;
        // A message makes up for an overdue one, but not for a failed test.
        if manager.end.failures == 0 || !manager.is_testable() {
            manager.end.reset();
        }
        !has_targets && !manager.is_testable()
    }

    /// Registers a manager that this agent dials.
    pub fn set_manager_port(&mut self, ip: IpAddr, port: u16) {
        self.manager(ip).end.port = port;
    }

    /// Returns the manager at `ip`, which is added if necessary.
    fn manager(&mut self, ip: IpAddr) -> &mut Manager {
        let known = self.managers.iter().position(|manager| manager.end.ip == ip);
        let index = known.unwrap_or_else(|| {
            let end = FarEnd { has_worked: false, ..FarEnd::new(ip, 0, MANAGER_HOST, Mono(0)) };
            self.managers.push(Manager { end, heard_at: None, answers_echo: false });
            self.managers.len() - 1
        });
        &mut self.managers[index]
    }

    /// Returns the port at which the manager at `ip` can be tested.
    pub fn manager_port(&self, ip: IpAddr) -> Option<u16> {
        let manager = self.managers.iter().find(|manager| manager.end.ip == ip)?;
        (manager.end.port != 0).then_some(manager.end.port)
    }

    /// Returns whether messages from the manager at `ip` are arriving.
    pub fn is_connected(&self, ip: IpAddr) -> bool {
        self.managers.iter().any(|manager| manager.end.ip == ip && manager.heard_at.is_some())
    }

    /// Returns the public manager whose port was tried longest ago.
    pub fn manager_to_test(&self) -> Option<IpAddr> {
        let managers =
            self.public_managers(Family::Any).filter(|manager| manager.has_testable_port());
        Some(managers.min_by_key(|manager| manager.end.tried_at)?.end.ip)
    }

    /// Like [`FarEnds::manager_to_test`], among those that have left a new connection unanswered
    /// while their old one lives. No reconnection will test those.
    pub fn manager_to_retest(&self) -> Option<IpAddr> {
        let managers = self.public_managers(Family::Any).filter(|manager| {
            let is_unanswered =
                manager.has_testable_port() && manager.is_lost() && !manager.end.is_rejected;
            is_unanswered && manager.heard_at.is_some()
        });
        Some(managers.min_by_key(|manager| manager.end.tried_at)?.end.ip)
    }

    /// Records the outcome of a ping of `ip`. Returns whether it shows that a lost far end is back:
    /// a manager that dials this agent, or an abandoned address.
    pub fn record_echo(&mut self, ip: IpAddr, sent: Mono, has_replied: bool) -> bool {
        let mut has_returned = self.record_manager_echo(ip, sent, has_replied);
        if has_replied {
            self.answers[side_of(ip)].echo.advance_to(sent);
        }
        for end in self.ends_mut().filter(|end| end.is_idle && end.ip == ip) {
            has_returned |= has_replied && end.stopped_at.is_some();
            end.tried_at = sent;
        }
        has_returned
    }

    /// Treats a ping of `ip` as a test, if that is a manager that dials this agent. Returns whether
    /// the manager had been lost, and is back.
    fn record_manager_echo(&mut self, ip: IpAddr, sent: Mono, has_replied: bool) -> bool {
        let found =
            self.managers.iter_mut().find(|manager| manager.end.ip == ip && manager.dials_agent());
        let Some(manager) = found else { return false };
        if !has_replied {
            if manager.answers_echo && sent > manager.end.tried_at {
                self.record_manager_missed(ip, sent, false);
            }
            return false;
        }
        manager.answers_echo = true;
        // A manager that has sent nothing may have been stopped, which no ping shows.
        if manager.heard_at.is_none() {
            return false;
        }
        let was_lost = manager.is_lost();
        self.record_manager_reached(ip, sent);
        was_lost
    }

    /// Returns the address in `family` that targets have fallen back from and that was tried
    /// longest ago. Only a ping can show that it works again.
    pub fn abandoned(&self, family: Family) -> Option<IpAddr> {
        let ends = self.target_ends(family).map(|(_, end)| end);
        let abandoned = ends.filter(|end| end.is_abandoned());
        Some(abandoned.min_by_key(|end| end.tried_at)?.ip)
    }

    /// Discards the failures of idle addresses, because this host can't ping them.
    pub fn forget_abandoned(&mut self) {
        self.ends_mut().filter(|end| end.is_idle).for_each(FarEnd::reset);
    }

    /// Discards the failures in `family` that belong to an outage from `since` until `now`. Returns
    /// the indexes of the targets that no longer count as stopped.
    pub fn forgive(&mut self, family: Family, since: Mono, now: Mono) -> Vec<usize> {
        let mut targets: Vec<usize> =
            (0..self.targets.len()).filter(|target| self.stopped_at(*target).is_some()).collect();
        for (side, side_family) in FAMILIES.into_iter().enumerate() {
            if family == Family::Any || family == side_family {
                self.forgiven_at[side] = now;
            }
        }
        for end in self.ends_mut().filter(|end| family.includes(end.ip)) {
            // A far end that had stopped long before the outage has a failure of its own.
            if end.stopped_at.is_some_and(|at| since < at.after(TOGETHER)) {
                end.reset();
            }
        }
        targets.retain(|target| self.stopped_at(*target).is_none());
        targets
    }

    /// Records the start of a suspected cut that has ended, unless an earlier one has yet to be
    /// forgiven.
    pub fn record_interruption(&mut self, since: Mono) {
        self.interrupted_since.get_or_insert(since);
    }

    /// Forgets the interruption, but keeps its failures.
    pub fn dismiss_interruption(&mut self) {
        self.interrupted_since = None;
    }

    /// Discards the failures of an interruption, if a host in `family` has answered a request that
    /// was `sent` after its start.
    pub fn forgive_interruption(&mut self, family: Family, sent: Mono, now: Mono) {
        if let Some(since) = self.interrupted_since.take_if(|since| *since <= sent) {
            self.forgive(family, since, now);
        }
    }

    /// Returns whether there are targets, and none has worked since failures were last discarded.
    pub fn have_targets_stayed_lost(&self) -> bool {
        let successes = self.target_ends(Family::Any).filter_map(|(_, end)| end.worked_at);
        successes.max().is_some_and(|at| self.forgiven_at.iter().any(|forgiven| at < *forgiven))
    }

    /// Returns when the next message of a manager or an agent is overdue.
    pub fn next_at(&self) -> Option<Mono> {
        let heard = self.public_managers(Family::Any).filter_map(|manager| manager.heard_at);
        let agents =
            self.agents.iter().filter(|agent| self.counts_agents && agent.stopped_at.is_none());
        Some(heard.chain(agents.map(|agent| agent.tried_at)).min()?.after(CONTACT_TIMEOUT))
    }

    /// Marks the managers and agents whose messages are overdue as stopped, and returns whether
    /// there were any.
    pub fn expire_messages(&mut self, now: Mono) -> bool {
        let mut has_expired = false;
        for Manager { end, heard_at, .. } in &mut self.managers {
            if let Some(at) = heard_at.take_if(|at| now.since(*at) >= CONTACT_TIMEOUT) {
                // It stopped when its keepalive was due, but not before it was last reached.
                end.stopped_at.get_or_insert(at.after(KEEPALIVE).max(end.tried_at.after(TICK)));
                has_expired = true;
            }
        }
        for agent in self.agents.iter_mut().filter(|agent| agent.stopped_at.is_none()) {
            if self.counts_agents && agent.is_overdue(now) {
                agent.stopped_at = Some(agent.tried_at.after(KEEPALIVE));
                has_expired = true;
            }
        }
        has_expired
    }

    pub fn retain_contacts(&mut self, is_known: impl Fn(IpAddr) -> bool) {
        self.managers.retain(|manager| is_known(manager.end.ip));
        self.agents.retain(|agent| is_known(agent.ip));
    }

    fn ends_mut(&mut self) -> impl Iterator<Item = &mut FarEnd> {
        let targets = self.targets.iter_mut().flatten().flat_map(|ends| ends.iter_mut().flatten());
        targets.chain(self.managers.iter_mut().map(|manager| &mut manager.end))
    }

    /// Returns each address in `family` with the index of its target, which has a slot for each
    /// side.
    fn target_ends(&self, family: Family) -> impl Iterator<Item = (usize, &FarEnd)> {
        (0..2 * self.targets.len()).filter_map(move |slot| {
            let end = self.targets[slot / 2].as_ref()?[slot % 2].as_ref()?;
            family.includes(end.ip).then_some((slot / 2, end))
        })
    }

    fn public_managers(&self, family: Family) -> impl Iterator<Item = &Manager> {
        self.managers.iter().filter(move |manager| {
            let ip = manager.end.ip;
            family.includes(ip) && AddressScope::is_public(ip)
        })
    }

    /// Returns when the target with this index stopped, if it is a far end that is failing.
    pub fn stopped_at(&self, target: usize) -> Option<Mono> {
        let ends = self.targets.get(target)?.as_ref()?.iter().flatten();
        ends.filter(|end| end.has_worked && !end.is_idle).find_map(|end| end.stopped_at)
    }

    /// Returns whether any far end in `family` is failing.
    pub fn has_failure(&self, family: Family) -> bool {
        let targets = self.target_ends(family).map(|(_, end)| end);
        let managers = self.public_managers(family).map(|manager| &manager.end);
        let agents = self.agents.iter().filter(|agent| family.includes(agent.ip));
        targets.chain(managers).chain(agents).any(|end| end.stopped_at.is_some())
    }

    /// Returns when the first target that has addresses only in `family` began to fail, among those
    /// that stopped with that family at `since` or later.
    pub fn first_victim(&self, family: Family, since: Mono) -> Option<Mono> {
        let ends = self.target_ends(family).filter(|(_, end)| !end.is_idle && !end.is_dual_stack);
        ends.filter_map(|(_, end)| end.stopped_at).filter(|at| *at >= since).min()
    }

    /// Returns when anything in `family` last responded, even on an old connection.
    pub fn alive_at(&self, family: Family) -> Option<Mono> {
        let answers = self.answers(family);
        let messages = self.public_managers(family).filter_map(|manager| manager.heard_at);
        answers.any.max(answers.echo).max(messages.max())
    }

    /// Returns the latest answers of each kind in `family`.
    fn answers(&self, family: Family) -> Answers {
        let [v4, v6] = self.answers;
        match family {
            Family::V4 => v4,
            Family::V6 => v6,
            Family::Any => Answers {
                any: v4.any.max(v6.any),
                echo: v4.echo.max(v6.echo),
                datagram: v4.datagram.max(v6.datagram),
                proof: v4.proof.max(v6.proof),
                manager: v4.manager.max(v6.manager),
            },
        }
    }

    /// Returns the far ends that count for `family`.
    pub fn candidates(&self, family: Family) -> Candidates<'_> {
        let mut targets = Vec::new();
        for (index, end) in self.target_ends(family) {
            // A fallback says something about one family, but nothing about the line as a whole.
            if !end.is_idle || (end.is_abandoned() && family != Family::Any) {
                targets.push(TargetEnd { index, end });
            }
        }
        Candidates {
            targets,
            managers: self.public_managers(family).collect(),
            agents: self.agents.iter().filter(|agent| family.includes(agent.ip)).collect(),
            answers: self.answers(family),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manager_is_lost_only_after_more_than_a_missed_keepalive_or_ping() {
        for (what, port, is_heard, failures, expected) in [
            ("a missed keepalive", 7000, false, 0, false),
            ("a failed connection", 7000, true, 1, true),
            ("a failed connection to a web port", 443, true, 1, false),
            ("a missed keepalive of a manager that dials", 0, false, 0, false),
            ("a missed keepalive and a missed ping", 0, false, 1, true),
            ("two missed pings", 0, true, 2, false),
            ("three missed pings", 0, true, 3, true),
        ] {
            let end = FarEnd::new([192, 0, 2, 1].into(), port, MANAGER_HOST, Mono(1));
            let mut manager =
                Manager { end, heard_at: is_heard.then_some(Mono(1)), answers_echo: true };
            for _ in 0..failures {
                manager.end.fail(Mono(2), false);
            }
            assert_eq!(manager.is_lost(), expected, "{what}");
            manager.end.reset();
            assert!(!manager.is_lost(), "{what}");
        }
    }
}

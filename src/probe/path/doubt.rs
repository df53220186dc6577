//! Applies the [rule for the line](super::decision::decide_line) to the whole line and to each IP
//! family, gathers the evidence that it lacks, and follows a doubt until a far end is back.

use std::net::IpAddr;
use std::time::Duration;

use super::decision::{LanVerdict, LineEvidence, LineVerdict, Reference, decide_lan, decide_line};
use super::far_ends::{Circumstances, Survey, TOGETHER, is_web_port};
use super::peers::{Address, Census};
use super::reference::{HopPing, HopReply, Purpose, ReferencePoints};
use super::{
    Action, Contact, Dialled, Fault, FirstPacket, Health, LOSSY_MISSES_MIN, Observation,
    PathMonitor, Response, Subject, assume_worst, family_of,
};
use crate::base::units::{AddressScope, Family};
use crate::model::{Doubt, Mono, PathEvidence, micros};

/// Minimum time between connections to a manager. A firewall may allow only five in 30 seconds, and
/// one of them must be left for reconnecting.
const CONNECTION_SPACING: Duration = Duration::from_secs(8);
/// The time between pings of the addresses that targets have fallen back from.
const ABANDONED_SPACING: Duration = Duration::from_secs(5);
const FAMILIES: [Family; 2] = [Family::V4, Family::V6];

/// What is known about the whole line, or about one IP family while the other works.
#[derive(Debug, Default)]
pub(super) struct Outlook {
    /// The verdict of the latest evaluation.
    verdict: LineVerdict,
    pub doubt: Option<Doubt<Mono>>,
    /// When the other family first responded after the far ends of this one had stopped.
    other_responded_at: Option<Mono>,
}

impl Outlook {
    /// Returns whether the verdict still depends on far ends or on a router.
    fn is_undecided(&self) -> bool {
        matches!(self.verdict, LineVerdict::Wait | LineVerdict::AwaitsRouter)
    }

    /// Merges a `new` finding into the doubt. A doubt only grows until a far end is back, because
    /// the failures that raised it age out of the surveys.
    fn raise(&mut self, new: Doubt<Mono>) {
        let Some(doubt) = &mut self.doubt else {
            self.doubt = Some(new);
            return;
        };
        if new.since.since(doubt.since) <= TOGETHER {
            doubt.networks = doubt.networks.max(new.networks);
            doubt.manager |= new.manager;
            doubt.evidence = doubt.evidence.or(new.evidence);
        } else if doubt.evidence.is_none() && new.networks > 1 {
            *doubt = new;
        }
    }
}

/// The connections, pings and probes that are made only to test the line.
#[derive(Debug, Default)]
pub(super) struct LineTests {
    /// When this agent last connected to a manager.
    pub dialled_at: Option<Mono>,
    pub wants_connection: bool,
    /// When to ping an address that its target has fallen back from.
    pub abandoned_at: Option<Mono>,
    /// The last failure whose target was probed again because of a late reply of the ISP's router.
    rechecked_failure: Option<(Mono, usize)>,
}

impl<T> PathMonitor<T> {
    pub(super) fn outlook(&self, family: Family) -> &Outlook {
        &self.outlooks[family as usize]
    }

    /// Returns whether the agent itself blames the line for a doubt, and so for refusals too. It does
    /// that for a manager that doesn't settle doubts.
    pub(super) fn is_blocked(&self) -> bool {
        self.line.fault().is_some() && self.outlook(Family::Any).doubt.is_some()
    }

    /// Returns whether a failure may turn out to be one of a blocked line or a dead family.
    pub(super) fn awaits_far_ends(&self) -> bool {
        self.outlooks.iter().any(|outlook| outlook.verdict == LineVerdict::Wait)
    }

    /// Returns whether the reply to a ping could change a verdict.
    pub(super) fn has_open_question(&self) -> bool {
        self.outlooks.iter().any(Outlook::is_undecided)
    }

    /// Returns whether the line may yet turn out to explain a probe that started at `started`.
    pub(super) fn may_be_line(&self, started: Mono) -> bool {
        // Even an old connection rules out a cut, while the router raises no suspicion.
        let is_uncut = self.line.answered >= Some(started) && !self.line.is_suspected();
        let awaits_router = |outlook: &Outlook| outlook.verdict == LineVerdict::AwaitsRouter;
        self.awaits_far_ends()
            || (awaits_router(self.outlook(Family::Any)) && !is_uncut)
            || self.outlooks[1..].iter().any(awaits_router)
    }

    /// Returns whether the routers with the index `side` can help with a question or a doubt.
    pub(super) fn needs_router(&self, side: usize) -> bool {
        self.dead_family().is_some()
            || self.outlook(Family::Any).is_undecided()
            || self.outlook(FAMILIES[side]).is_undecided()
    }

    /// Returns the family that has failed while the other works, unless only one far end says so.
    pub(super) fn dead_family(&self) -> Option<Family> {
        FAMILIES.into_iter().find(|family| self.outlook(*family).doubt.is_some())
    }

    /// Returns the doubt that a manager has to settle. A dead family is none of its business while all
    /// targets fall back to the other.
    pub(super) fn doubt_to_report(&self) -> Option<Doubt<Mono>> {
        let whole = self.outlook(Family::Any).doubt;
        let of_family = self.dead_family().and_then(|family| {
            let doubt = self.outlook(family).doubt?;
            Some(doubt.starting_at(self.far_ends.first_victim(family, doubt.since)?))
        });
        match whole {
            _ if self.line.fault().is_some() => None,
            Some(doubt) if doubt.evidence.is_some() || doubt.manager => whole,
            _ => of_family.or(whole),
        }
    }

    /// Updates the far ends from a probe of `address`, which is `None` if it tested nothing.
    pub(super) fn update_far_end(
        &mut self,
        probe: &Observation,
        address: Option<Address>,
        now: Mono,
    ) {
        if self.peers.target(probe.target).is_none() {
            return;
        }
        let far_ip = address.filter(|address| address.scope == AddressScope::Public).map(|a| a.ip);
        if probe.response != Response::Answered || probe.is_rejected {
            let is_presumed = far_ip.is_some_and(|ip| self.presumes_far_end(ip, probe.is_rejected));
            self.far_ends.record_failure(probe, far_ip, is_presumed);
            return;
        }
        let Some(ip) = far_ip else { return self.far_ends.remove_target(probe.target) };
        let stopped_at = self.far_ends.record_success(probe, ip);
        if !is_web_port(probe.port) {
            self.far_ends.record_proof(ip, probe.started);
        }
        if !is_web_port(probe.port) || stopped_at.is_some() {
            self.end_doubts(ip, probe.started, now);
        }
    }

    /// Returns whether an address that fails right after a restart counts as a far end. The agent only
    /// remembers in which families it had any.
    fn presumes_far_end(&self, ip: IpAddr, is_rejected: bool) -> bool {
        self.before_restart.is_some_and(|(state, _)| {
            let had_family = state.families.is_some_and(|families| families.includes(ip));
            state.is_blocked || (had_family && !is_rejected)
        })
    }

    /// Updates the far ends from an exchange with a host outside the LAN. Returns whether that counts
    /// as new contact.
    pub(super) fn update_contact(
        &mut self,
        address: Address,
        contact: Contact,
        sent: Mono,
        now: Mono,
    ) -> bool {
        let Address { ip, scope } = address;
        let is_public = scope == AddressScope::Public;
        let is_reached = match contact {
            Contact::AgentMessage if is_public => {
                self.far_ends.record_agent_message(ip, sent);
                self.end_doubts(ip, sent, now);
                return true;
            }
            Contact::AgentMessage => return false,
            Contact::ManagerMessage if self.far_ends.record_manager_message(ip, now) => true,
            Contact::ManagerMessage => return false,
            Contact::ManagerSession => true,
            Contact::ManagerDialled(port, dialled) => {
                let is_presumed = self.presumes_far_end(ip, dialled == Dialled::Refused);
                self.far_ends.set_manager_port(ip, port, is_presumed);
                if dialled != Dialled::Accepted {
                    self.far_ends.record_manager_missed(ip, sent, dialled == Dialled::Refused);
                }
                dialled == Dialled::Accepted && !is_web_port(port)
            }
        };
        if is_reached && is_public {
            self.far_ends.record_manager_reached(ip, sent);
            self.end_doubts_of_manager(ip, sent, now);
        }
        true
    }

    /// Ends the doubts that new contact with a manager disproves, which are all but those about a
    /// line that lets only the manager through.
    fn end_doubts_of_manager(&mut self, ip: IpAddr, sent: Mono, now: Mono) {
        for family in [Family::Any, family_of(ip)] {
            let doubt = self.outlook(family).doubt;
            if doubt.is_none_or(|doubt| doubt.manager || doubt.evidence.is_some()) {
                self.end_doubt(family, family_of(ip), sent, now);
            }
        }
    }

    /// Ends the doubts about the line, after a far end at `ip` has answered a request from `sent`.
    fn end_doubts(&mut self, ip: IpAddr, sent: Mono, now: Mono) {
        for family in [Family::Any, family_of(ip)] {
            self.end_doubt(family, family_of(ip), sent, now);
        }
    }

    /// Ends the doubt about `family`, after an address in the family `responder` has answered.
    fn end_doubt(&mut self, family: Family, responder: Family, sent: Mono, now: Mono) {
        let was_blocked = self.is_blocked();
        let doubt = self.outlooks[family as usize].doubt.take_if(|doubt| doubt.since <= sent);
        if family == Family::Any {
            self.end_fault(AddressScope::Public, sent, now);
            self.forgive_interruption(responder, sent, now);
        }
        let Some(doubt) = doubt else { return };
        let has_stopped = |target: &usize| self.far_ends.stopped_at(*target).is_some();
        let stopped: Vec<usize> = (0..self.peers.targets.len()).filter(has_stopped).collect();
        self.far_ends.forgive(family, doubt.since, now);
        // The forgiven failures don't show that a target is down, so its next one is held back too.
        for target in stopped {
            let is_forgiven = self.far_ends.stopped_at(target).is_none();
            if let Some(peer) = self.peers.target(target).filter(|_| is_forgiven) {
                peer.counted = 0;
            }
        }
        if family == Family::Any {
            self.meter.discard_outage(doubt.since, now);
            self.end_trace(Subject::Line);
            self.unblocked_at = if was_blocked { Some(now) } else { self.unblocked_at };
        }
        self.query.request();
        self.evaluation.request();
        self.report_findings(self.summary.findings.is_guessing);
    }

    /// Discards the failures of a suspected cut, once a host in `family` has responded. A router's reply
    /// is not enough: one that limits its replies would hide a lasting failure behind it.
    pub(super) fn forgive_interruption(&mut self, family: Family, sent: Mono, now: Mono) {
        if let Some(since) = self.interrupted_since.take_if(|since| *since <= sent) {
            self.far_ends.forgive(family, since, now);
        }
    }

    /// Ends a cut that the ISP's router has confirmed, because that router or a host behind it has
    /// responded to a request for `ip`. The far ends then decide from scratch.
    pub(super) fn end_cut(&mut self, ip: IpAddr, sent: Mono, now: Mono) {
        let is_measured =
            |evidence| matches!(evidence, PathEvidence::Gateway | PathEvidence::Provider);
        if let Health::Suspected(fault) | Health::Down(fault) = self.line.health {
            if is_measured(fault.evidence) {
                self.end_fault(AddressScope::Public, sent, now);
            }
        }
        let family = family_of(ip);
        if self.outlook(family).doubt.and_then(|doubt| doubt.evidence).is_some_and(is_measured) {
            self.end_doubt(family, family, sent, now);
        }
    }

    pub(super) fn record_echo(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        self.meter.record_echo(ping, reply);
        let ip = ping.destination;
        let has_replied = matches!(reply, HopReply::Echo(_));
        if reply == HopReply::Unusable {
            self.far_ends.forget_abandoned();
        }
        if self.classify(ip).scope != AddressScope::Public
            || !(has_replied || reply == HopReply::Lost)
        {
            return;
        }
        if self.far_ends.record_echo(ip, ping.sent, has_replied) {
            self.end_doubts(ip, ping.sent, now);
        }
        if self.has_open_question() || !has_replied {
            self.evaluation.request();
        }
    }

    /// Records the outcome of a test connection to a manager.
    pub(super) fn record_connection(
        &mut self,
        ping: &HopPing,
        port: u16,
        reply: HopReply,
        now: Mono,
    ) {
        let (dialled, packet) = match reply {
            HopReply::Echo(took) => {
                (Dialled::Accepted, Some(FirstPacket::of_handshake(micros(took))))
            }
            HopReply::Refused => (Dialled::Refused, None),
            HopReply::Lost => (Dialled::Unanswered, Some(FirstPacket::Lost)),
            _ => return,
        };
        if let Some(packet) = packet {
            self.meter.record_connection(ping, packet);
        }
        let contact = Contact::ManagerDialled(port, dialled);
        self.record_exchange(ping.destination, contact, ping.sent, now);
    }

    /// Returns when to connect to a manager next, to test or to measure the line, and its address.
    pub(super) fn next_connection(&self) -> Option<(Mono, IpAddr)> {
        let (ip, pace) = match self.far_ends.manager_to_test(!self.tests.wants_connection) {
            _ if self.is_cut_off(AddressScope::Public) && !self.is_blocked() => return None,
            Some(ip) => (ip, Duration::ZERO),
            None => self.meter.connections().filter(|(ip, _)| self.far_ends.is_connected(*ip))?,
        };
        self.far_ends.manager_port(ip)?;
        let spacing = pace.max(CONNECTION_SPACING);
        Some((self.tests.dialled_at.map_or(Mono(0), |at| at.after(spacing)), ip))
    }

    /// Returns the test connection and the ping of an abandoned address, if they are due.
    pub(super) fn take_tests(&mut self, now: Mono) -> Vec<HopPing> {
        let mut tests = Vec::new();
        if let Some((_, ip)) = self.next_connection().filter(|(at, _)| *at <= now) {
            self.tests.dialled_at = Some(now);
            self.tests.wants_connection = false;
            let purpose = self.far_ends.manager_port(ip).map(Purpose::Connection);
            tests.extend(purpose.map(|purpose| HopPing::direct(ip, purpose, now)));
        }
        if self.tests.abandoned_at.take_if(|at| *at <= now).is_some() {
            let mut families = FAMILIES.into_iter().filter(|family| {
                let outlook = self.outlook(*family);
                outlook.doubt.is_some() || outlook.verdict != LineVerdict::Works
            });
            if let Some(ip) = families.find_map(|family| self.far_ends.abandoned(family)) {
                self.tests.abandoned_at = Some(now.after(ABANDONED_SPACING));
                tests.push(HopPing::direct(ip, Purpose::Abandoned, now));
            }
        }
        tests
    }

    /// Evaluates each family and the whole line.
    pub(super) fn judge_line(&mut self, census: &Census, now: Mono) {
        self.line.clear_suspicion();
        for family in [Family::V4, Family::V6, Family::Any] {
            self.outlooks[family as usize].verdict = LineVerdict::Works;
            if !self.far_ends.has_failure(family) {
                // The targets that had stopped working have been removed.
                if self.outlook(family).doubt.is_some() {
                    self.end_doubt(family, family, now, now);
                }
            } else if !self.is_cut_off(AddressScope::Public) {
                self.judge_family(family, census, now);
            }
        }
    }

    fn judge_family(&mut self, family: Family, census: &Census, now: Mono) {
        let is_whole = family == Family::Any;
        let other_alive_at = match family {
            Family::V4 => self.far_ends.alive_at(Family::V6),
            Family::V6 => self.far_ends.alive_at(Family::V4),
            Family::Any => Some(now),
        };
        if other_alive_at.is_none() {
            return;
        }
        let mut survey = self.survey(family, now);
        if other_alive_at < Some(survey.asked_at).max(survey.silent_since) {
            return;
        }
        let since = survey.silent_since.unwrap_or(survey.asked_at);
        let mut verdict = self.decide(family, &mut survey, now);
        if verdict != LineVerdict::Works
            && !is_whole
            && !self.fails_alone(family, &survey, other_alive_at, now)
        {
            verdict = LineVerdict::Wait;
        }
        let lan_verdict =
            decide_lan(&self.lan_evidence(self.cut_since(family, since), census, now));
        let is_blamed = matches!(verdict, LineVerdict::Doubt(_) | LineVerdict::Down);
        let awaits_family =
            is_whole && verdict == LineVerdict::Doubt(None) && self.awaits_far_ends();
        if is_blamed
            && ((survey.evidence.is_silent && lan_verdict != LanVerdict::Works) || awaits_family)
        {
            verdict = LineVerdict::Wait;
        }
        self.outlooks[family as usize].verdict = verdict;

        match verdict {
            LineVerdict::Works => {}
            LineVerdict::Down if is_whole => {
                self.line.health = Health::Down(self.cut(since));
                self.outlooks[Family::Any as usize].doubt = None;
            }
            LineVerdict::Down => self.raise_doubt(family, &survey, Some(PathEvidence::Provider)),
            LineVerdict::Doubt(evidence) => self.raise_doubt(family, &survey, evidence),
            LineVerdict::Wait | LineVerdict::AwaitsRouter => {
                if is_whole && self.outlook(family).doubt.is_none() {
                    self.line.health = self.suspect(&survey).map_or(Health::Up, Health::Suspected);
                }
                self.gather(family, survey, now);
            }
        }
    }

    /// Returns whether `family` has failed again after the other had responded. Until then, the whole
    /// line may just have returned from a cut, so this asks for another probe.
    fn fails_alone(
        &mut self,
        family: Family,
        survey: &Survey,
        other_alive_at: Option<Mono>,
        now: Mono,
    ) -> bool {
        let responded_at = &mut self.outlooks[family as usize].other_responded_at;
        *responded_at = responded_at.filter(|at| *at >= survey.asked_at).or(other_alive_at);
        let is_confirmed = survey.has_fallback
            || survey.last_failure.is_none_or(|(at, _)| Some(at) >= *responded_at)
            || now.since(survey.asked_at) >= TOGETHER;
        if !is_confirmed {
            self.recheck_last_failure(survey);
        }
        is_confirmed
    }

    fn recheck_last_failure(&mut self, survey: &Survey) {
        if std::mem::replace(&mut self.tests.rechecked_failure, survey.last_failure)
            != survey.last_failure
        {
            self.actions.extend(survey.last_failure.map(|(_, target)| Action::Recheck(target)));
        }
    }

    fn survey(&self, family: Family, now: Mono) -> Survey {
        let silent = self.routers_of(family).find(|r| r.outer_state(now) == Reference::Silent);
        let circumstances = Circumstances {
            failures_min: if self.meter.is_lossy() { LOSSY_MISSES_MIN } else { 1 },
            has_unprobed: !self.peers.are_all_probed(),
            router_silent_since: silent.map(|routers| routers.outer.first_miss),
            patience: self.patience(),
        };
        self.far_ends.survey(family, circumstances, now)
    }

    /// Returns the routers that speak for `family`. Those of a dead family say nothing about the
    /// whole line.
    fn routers_of(&self, family: Family) -> impl Iterator<Item = &ReferencePoints> {
        let sides =
            [self.main_side, 1 - self.main_side].into_iter().filter(move |side| match family {
                Family::Any => self.dead_family() != Some(FAMILIES[*side]),
                _ => family == FAMILIES[*side],
            });
        sides.map(|side| &self.routers[side]).filter(|routers| routers.is_in_use())
    }

    /// Completes the evidence in `survey` with that of the routers, and applies the rule to it.
    fn decide(&mut self, family: Family, survey: &mut Survey, now: Mono) -> LineVerdict {
        let since = survey.silent_since.unwrap_or(survey.asked_at);
        let states: Vec<_> = self.routers_of(family).map(|r| r.outer_state(since)).collect();
        let mut order = [Reference::Answers, Reference::Awaited, Reference::Silent].into_iter();
        let evidence = &mut survey.evidence;
        evidence.router = order.find(|state| states.contains(state)).unwrap_or(Reference::Missing);
        if self.is_full() && evidence.router == Reference::Awaited {
            evidence.router = Reference::Missing;
        }
        let is_overruled = self.overruled_until.is_some_and(|until| now < until);
        if is_overruled && evidence.router == Reference::Missing {
            return LineVerdict::Works;
        }

        let verdict = decide_line(evidence);
        // A reply after the failures may just mark the end of a short cut, which it takes another
        // probe to rule out.
        let is_reply_late = matches!(verdict, LineVerdict::Doubt(_))
            && survey.evidence.is_silent
            && survey.evidence.router == Reference::Answers
            && now.since(survey.asked_at) < self.patience()
            && !self.has_router_replied_during(family, survey);
        if !is_reply_late || family != Family::Any || survey.last_failure.is_none() {
            return verdict;
        }
        self.recheck_last_failure(survey);
        LineVerdict::Wait
    }

    fn has_router_replied_during(&self, family: Family, survey: &Survey) -> bool {
        let Some((last, _)) = survey.last_failure else { return false };
        self.routers_of(family)
            .any(|routers| routers.outer.has_replied_during(survey.asked_at, last))
    }

    /// Returns `since`, or when the ISP's router stopped responding if that is later. Responses from
    /// before then don't help to locate a cut.
    fn cut_since(&self, family: Family, since: Mono) -> Mono {
        let missing = self.routers_of(family).filter(|routers| routers.outer.misses > 0);
        missing.map(|routers| routers.outer.first_miss).fold(since, Mono::max)
    }

    /// Describes a cut of the whole line. Nothing has responded from `since` on.
    fn cut(&self, since: Mono) -> Fault {
        let routers = self.routers_of(Family::Any).next().unwrap_or(self.references());
        let gateway = routers.gateway_state(self.cut_since(Family::Any, since));
        let evidence = match gateway {
            Reference::Silent => PathEvidence::Gateway,
            Reference::Awaited if routers.gateway.misses > 0 => PathEvidence::Gateway,
            _ => PathEvidence::Provider,
        };
        let since = self.cut_at(AddressScope::Public, &routers.outer);
        Fault { since: since.max(self.recovered(AddressScope::Public)), evidence }
    }

    fn raise_doubt(&mut self, family: Family, survey: &Survey, evidence: Option<PathEvidence>) {
        let Some(mut since) = survey.lost_since.or(survey.silent_since) else { return };
        let recovered = self.recovered(AddressScope::Public);
        // A doubt continues a fault if only a router has responded in between.
        let alive_at = self.far_ends.alive_at(family).unwrap_or_default();
        if recovered.since(alive_at) > CONNECTION_SPACING && since.since(recovered) < TOGETHER {
            since = recovered;
        }
        let doubt = Doubt {
            since: since.max(recovered),
            family,
            networks: survey.evidence.networks.lost as u64,
            manager: survey.evidence.is_manager_lost,
            evidence,
        };
        // A single far end that has stopped doesn't show that its whole family has.
        if family != Family::Any && evidence.is_none() && doubt.networks < 2 {
            return;
        }
        self.interrupted_since = None;
        let outlook = &mut self.outlooks[family as usize];
        let was_presumed = outlook.doubt.is_some_and(|doubt| doubt.evidence.is_some());
        outlook.raise(doubt);
        if family != Family::Any {
            self.tests.abandoned_at.get_or_insert(Mono(0));
        } else if let Some(Doubt { since, evidence: Some(evidence), .. }) = outlook.doubt {
            if !(self.summary.line.settles_doubts || was_presumed) {
                self.line.health = Health::Down(Fault { since, evidence });
            }
        }
    }

    /// Returns the fault that would be confirmed if no pending probe or ping got a response.
    fn suspect(&self, survey: &Survey) -> Option<Fault> {
        let misses = self.routers_of(Family::Any).next().map_or(0, |routers| routers.outer.misses);
        let worst_case = LineEvidence {
            router: assume_worst(survey.evidence.router, misses),
            may_respond: false,
            is_awaiting: false,
            ..survey.evidence
        };
        match decide_line(&worst_case) {
            LineVerdict::Down => Some(self.cut(survey.silent_since?)),
            LineVerdict::Doubt(Some(evidence)) if !worst_case.has_response => {
                let since = survey.lost_since?.max(self.recovered(AddressScope::Public));
                let is_located = self.has_router_replied_during(Family::Any, survey);
                let evidence = if is_located { evidence } else { PathEvidence::Guess };
                Some(Fault { since, evidence })
            }
            _ => None,
        }
    }

    /// Asks for the evidence that `survey` lacks.
    fn gather(&mut self, family: Family, survey: Survey, now: Mono) {
        if family != Family::Any {
            self.tests.abandoned_at.get_or_insert(now);
        }
        if survey.lost_since.is_none() || now.since(survey.asked_at) >= self.patience() {
            return;
        }
        self.actions.extend(survey.witnesses.into_iter().map(Action::ProbeWitness));
        if survey.wants_manager {
            self.query.request();
            self.tests.wants_connection = true;
        }
        if survey.evidence.has_response && !survey.evidence.has_echo {
            self.meter.request_round();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn doubt(second: u64, networks: u64, evidence: Option<PathEvidence>) -> Doubt<Mono> {
        let since = Mono(1).after(Duration::from_secs(second));
        Doubt { since, family: Family::Any, networks, manager: false, evidence }
    }

    #[test]
    fn a_doubt_grows_and_only_an_unproven_one_yields_to_a_later_loss_of_several_networks() {
        let evidence = Some(PathEvidence::Provider);
        let weak = doubt(0, 1, None);
        let strong = Doubt { manager: true, ..doubt(0, 3, evidence) };
        for (first, second, expected) in [
            (weak, Doubt { manager: true, ..doubt(60, 3, evidence) }, strong),
            (strong, doubt(60, 1, None), strong),
            (weak, doubt(61, 1, None), weak),
            (weak, doubt(61, 2, None), doubt(61, 2, None)),
            (strong, doubt(61, 4, None), strong),
        ] {
            let mut outlook = Outlook::default();
            outlook.raise(first);
            outlook.raise(second);
            assert_eq!(outlook.doubt, Some(expected), "{first:?}, then {second:?}");
        }
    }
}

//! Measures the line's latency and loss period by period, and asks for the pings that this takes.
//!
//! The measurements come for free from the pings of the routers, and from the probes of a few public
//! [hosts](super::hosts). A manager that can't be pinged is measured with connections instead.

use std::net::IpAddr;
use std::time::Duration;

use super::figures;
use super::heavy_loss::RECOVERY;
use super::hosts::{Hosts, PROBE_SPACING};
use super::ping_budget::PingBudget;
use super::sampler::{FAST_PACE, Sampler};
use super::samples::{Fate, GATEWAY, HOSTS, MINUTE, ROUTER, SETTLED_AFTER, Sample, Source};
use super::symptoms::{Degradation, Episode, SymptomWatch};
use super::unanswered::Unanswered;
use super::usual::UsualLatency;
use super::window::Window;
use crate::base::units::AddressScope;
use crate::model::line::{LineQuality, LineSettings, LossPlace};
use crate::model::symptom::{BySymptom, Symptom};
use crate::model::{INITIAL_RTO_US, Mono, micros, millis};
use crate::probe::hop::{HopPing, HopReply, Purpose};

/// The period of the first record is short, so that a new site soon has figures.
const FIRST_PERIOD: Duration = Duration::from_secs(15);
/// The longest period of a line without loss. Each record costs an fsync and two packets, which is
/// all that an agent with rare probes writes.
const CALM_PERIOD_MAX: Duration = Duration::from_mins(5);
/// If a ping's timeout is noticed this late, the agent was too busy to see a reply.
const OVERLOADED_AFTER: Duration = Duration::from_millis(1500);
/// The time between connections that measure a degraded line.
const DEGRADED_CONNECTION_PACE: Duration = Duration::from_secs(20);
/// How far a handshake may be from a whole number of retransmission timeouts, beyond the round-trip
/// time, to count as a loss.
const RETRANSMISSION_TOLERANCE_US: u64 = 200_000;

/// What happened to the first packet of a probe. Later packets are ignored, because they are only
/// sent after a loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FirstPacket {
    /// Contains the round-trip time in microseconds, unless it includes the server's work.
    Answered(Option<u64>),
    /// A handshake took this many microseconds, which is long enough for a retransmission.
    Late(u64),
    Lost,
}

impl FirstPacket {
    fn fate(self) -> Fate {
        match self {
            FirstPacket::Answered(Some(us)) => Fate::Timed(us),
            FirstPacket::Answered(None) => Fate::Answered,
            FirstPacket::Late(_) | FirstPacket::Lost => Fate::Lost,
        }
    }

    pub fn of_handshake(us: u64) -> FirstPacket {
        if us < INITIAL_RTO_US { FirstPacket::Answered(Some(us)) } else { FirstPacket::Late(us) }
    }
}

/// [`LineQuality`] with a monotonic time for the start of the degradation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quality {
    pub figures: LineQuality,
    pub degraded: Option<Mono>,
}

#[derive(Debug, Default)]
pub struct LineMeter {
    /// The shortest interval of any target, which a period without loss follows.
    shortest_interval: Duration,
    hosts: Hosts,
    sampler: Sampler,
    unanswered: Unanswered,
    symptoms: SymptomWatch,
    /// Whether the latest round trip took so long that a timeout or a slow handshake shows no loss.
    is_slow: bool,
    /// The longest round trip of this period while several hosts were that slow.
    slow_us: Option<u64>,
    /// Whether the record of the last period had such a round trip.
    was_slow: bool,
    /// How much longer than its round trip the latest `ping` took to run.
    ping_overhead: Duration,
    /// When the gateway last replied, and when a device in the LAN last stood in for it.
    gateway_replied_at: Option<Mono>,
    device_probed_at: Mono,

    /// When the current period began and when it ends, or `None` if there is nothing to measure.
    period: Option<(Mono, Mono)>,
    /// The samples before this time are part of a record.
    reported_until: Mono,
}

impl LineMeter {
    pub fn configure(&mut self, settings: LineSettings) {
        self.symptoms.configure(settings);
    }

    /// Sets whether the line is down, in which case no symptom can begin.
    pub fn set_cut_off(&mut self, is_cut_off: bool) {
        self.symptoms.is_cut_off = is_cut_off;
    }

    pub fn set_shortest_interval(&mut self, interval: Duration) {
        self.shortest_interval = interval;
    }

    /// Returns the ongoing heavy loss, which released formats keep apart from the other symptoms.
    pub fn degradation(&self) -> Option<Degradation> {
        self.symptoms.heavy_loss().map(Degradation::from)
    }

    /// Returns the other ongoing symptoms.
    pub fn episodes(&self) -> BySymptom<Episode> {
        let mut episodes = self.symptoms.episodes;
        if self.has_heavy_loss() {
            episodes[Symptom::Loss] = None;
        }
        episodes
    }

    /// Continues the symptoms from before a short stop.
    pub fn resume(&mut self, degradation: Option<Degradation>, mut episodes: BySymptom<Episode>) {
        episodes[Symptom::Loss] = degradation.map(Episode::from).or(episodes[Symptom::Loss]);
        self.symptoms.episodes = episodes;
    }

    /// Returns what [`LineMeter::restore_usual_latency`] takes after any stop.
    pub fn usual_latency(&self) -> &UsualLatency {
        &self.symptoms.latency.usual
    }

    pub fn restore_usual_latency(&mut self, usual: UsualLatency) {
        self.symptoms.latency.usual = usual;
    }

    /// Returns whether replies take so long that a short timeout would miss them.
    pub fn is_slow(&self) -> bool {
        self.is_slow
    }

    /// Returns where packets are lost, if the loss has reached its threshold.
    pub fn place(&self) -> Option<LossPlace> {
        self.degradation().map(|degradation| degradation.place)
    }

    pub fn has_heavy_loss(&self) -> bool {
        self.symptoms.heavy_loss().is_some()
    }

    /// Returns whether the line seems to be losing packets, so that a few unanswered ones in a row
    /// are no sign of a failure.
    pub fn is_lossy(&self) -> bool {
        self.has_heavy_loss()
            || self.symptoms.suspicion.is_some_and(|suspicion| suspicion.is_shared)
    }

    /// Returns whether heavy loss has been traced to the LAN, or is suspected while the gateway loses
    /// pings too around the time `at`.
    pub fn is_lan_lossy(&self, at: Mono) -> bool {
        match self.place() {
            Some(place) => place == LossPlace::Lan,
            None => {
                self.is_lossy()
                    && self.has_gateway(at)
                    && self.symptoms.log.has_stray_loss(GATEWAY, at)
            }
        }
    }

    /// Returns whether a point other than the host `except` has lost a packet shortly before `at`
    /// or since, and has responded afterwards.
    pub fn has_stray_loss(&self, except: IpAddr, at: Mono) -> bool {
        let others = (ROUTER..GATEWAY).filter(|point| self.hosts.point_of(except) != Some(*point));
        others
            .filter(|point| !self.symptoms.outliers[*point])
            .any(|point| self.symptoms.log.has_stray_loss(point, at))
    }

    /// Returns whether the line was too slow for a probe of `ip` that was `sent` with this `timeout`.
    pub fn was_slower_than(&self, timeout: Duration, ip: IpAddr, sent: Mono) -> bool {
        self.symptoms.has_missed_within(MINUTE, sent)
            && self.symptoms.log.was_slower_than(timeout, self.hosts.point_of(ip), sent)
    }

    fn has_gateway(&self, at: Mono) -> bool {
        self.gateway_replied_at.is_some_and(|replied_at| at.since(replied_at) < MINUTE)
    }

    /// Returns whether an extra ping of a router with this `purpose` is sent with each round.
    pub fn wants_router_ping(&self, purpose: Purpose) -> bool {
        match purpose {
            Purpose::ExtraGateway => self.symptoms.suspicion.is_some(),
            _ => {
                self.sampler.round_pace(&self.symptoms).is_some() && !self.symptoms.outliers[ROUTER]
            }
        }
    }

    /// Returns the manager that has to be measured with connections, and the time between them. Zero
    /// means as often as is allowed.
    pub fn connections(&self) -> Option<(IpAddr, Duration)> {
        let (_, manager) = self
            .hosts
            .iter()
            .find(|(_, host)| host.needs_connections(self.symptoms.spares_pings))?;
        let has_router = self
            .sampler
            .router_ping
            .is_some_and(|ping| self.sampler.last_round.since(ping.sent) < MINUTE);
        let pace = match self.sampler.round_pace(&self.symptoms) {
            Some(FAST_PACE) => Duration::ZERO,
            Some(_) => DEGRADED_CONNECTION_PACE,
            // The router and another host are enough to notice loss.
            None if has_router && self.hosts.iter().count() > 1 => {
                return None;
            }
            None => MINUTE,
        };
        Some((manager.ip, pace))
    }

    /// Offers a host that has just responded as a point. A private one is only used for lack of a
    /// public one.
    pub fn offer_host(&mut self, ip: IpAddr, is_manager: bool, now: Mono) {
        if let Some(host) = self.hosts.point_of(ip).and_then(|point| self.hosts.get_mut(point)) {
            host.seen_at = now;
            host.is_manager |= is_manager;
            return;
        }
        if AddressScope::is_public(ip) {
            self.retain_hosts(AddressScope::is_public);
        } else if !self.hosts.is_empty() {
            return;
        }
        let Some(point) = self.hosts.add(ip, is_manager, now) else { return };
        self.symptoms.remove_point(point);
        // Find out at once whether a manager answers pings, which may have to test it.
        self.sampler.wants_round |= is_manager;
        self.period.get_or_insert((now, now.after(FIRST_PERIOD)));
    }

    /// Stops using the hosts for which `is_peer` is false.
    pub fn retain_hosts(&mut self, is_peer: impl Fn(IpAddr) -> bool) {
        for point in HOSTS {
            if self.hosts.get(point).is_some_and(|host| !is_peer(host.ip)) {
                self.hosts.remove(point);
                self.symptoms.remove_point(point);
            }
        }
    }

    /// Measures a probe of the target with the index `target`, if its host is a point.
    pub fn record_probe(&mut self, ip: IpAddr, target: usize, packet: FirstPacket, sent: Mono) {
        let Some(point) = self.hosts.point_of(ip) else { return };
        let Some(host) = self.hosts.get_mut(point) else { return };
        if !host.follow_probe(target, sent) {
            return;
        }
        // The probe's timeout may be shorter than the round trip.
        if self.is_slow && packet == FirstPacket::Lost {
            return;
        }
        // A single loss must not cause a ping, whose reply would dilute it.
        let is_timed = matches!(packet, FirstPacket::Answered(Some(_)));
        let is_measured = host.record_timing(is_timed);
        if is_measured && !self.symptoms.outliers[point] {
            self.sampler.measured_at = self.sampler.measured_at.max(sent);
        }
        self.record_packet(point, packet, sent);
    }

    /// Records whether the far end at `ip` has responded at all to a request that was sent at `sent`.
    pub fn record_response(&mut self, ip: IpAddr, has_responded: bool, sent: Mono) {
        if has_responded {
            self.unanswered.record_response(sent);
        } else if let Some(host) =
            self.hosts.point_of(ip).and_then(|point| self.hosts.get_mut(point))
        {
            host.unanswered_at = host.unanswered_at.max(Some(sent));
            self.unanswered.record_miss(&self.hosts, sent);
        }
    }

    /// Measures a probe that a device in the LAN has answered, in place of the gateway.
    pub fn record_device_probe(&mut self, packet: FirstPacket, sent: Mono) {
        if !self.has_gateway(sent) && sent.since(self.device_probed_at) >= PROBE_SPACING {
            self.device_probed_at = sent;
            let fate = packet.fate();
            self.symptoms.record(Sample {
                sent,
                point: GATEWAY,
                fate,
                source: Source::Probe,
                is_evidence: true,
            });
        }
    }

    /// Measures a connection to a manager.
    pub fn record_connection(&mut self, ping: &HopPing, packet: FirstPacket) {
        self.record_response(ping.destination, packet != FirstPacket::Lost, ping.sent);
        if let Some(point) = self.hosts.point_of(ping.destination) {
            self.record_packet(point, packet, ping.sent);
        }
    }

    /// Measures a ping of a host or a router, whose outcome became known at `now`.
    pub fn record_ping(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        let HopPing { destination, sent, purpose, .. } = *ping;
        let is_echo = matches!(reply, HopReply::Echo(_));
        if purpose == Purpose::Burst {
            self.sampler.charge(destination, &self.symptoms, now);
            if let Some(since) = self.symptoms.budget.record_burst(is_echo, sent, now) {
                self.symptoms.discard(since, now);
            }
        }
        let Some(point) = self.point_of(ping) else { return };
        let is_optional = matches!(purpose, Purpose::Sample | Purpose::ExtraOuter);
        if point != GATEWAY && (is_optional || purpose == Purpose::ExtraEcho) {
            self.sampler.charge(destination, &self.symptoms, now);
            if is_echo {
                self.symptoms.budget.record_answer(destination);
            }
        }
        let elapsed = now.since(sent);
        if reply == HopReply::Lost && elapsed > ping.timeout + OVERLOADED_AFTER {
            return;
        }
        if let Some(host) = self.hosts.get_mut(point) {
            host.record_echo(sent, reply);
            if !host.answers_echo {
                return;
            }
        }
        let fate = match reply {
            HopReply::Echo(round_trip) => {
                self.ping_overhead = elapsed.saturating_sub(round_trip);
                Fate::Timed(micros(round_trip))
            }
            HopReply::TimeExceeded(_) if !HOSTS.contains(&point) => {
                Fate::Timed(micros(elapsed.saturating_sub(self.ping_overhead)))
            }
            // A gateway that has no route is still there.
            HopReply::Unreachable(_) if point == GATEWAY => Fate::Answered,
            HopReply::Lost | HopReply::Unreachable(_) | HopReply::TimeExceeded(_) => Fate::Lost,
            HopReply::Refused | HopReply::NotSent | HopReply::Unusable => return,
        };
        let source = if ping.is_direct() { Source::Echo } else { Source::Expiry };
        self.symptoms.record(Sample { sent, point, fate, source, is_evidence: !is_optional });

        match (point, fate) {
            (GATEWAY | ROUTER, Fate::Lost) => {}
            (GATEWAY, _) => {
                self.gateway_replied_at = Some(sent);
                self.sampler.gateway = is_echo.then_some(destination);
            }
            (ROUTER, _) => self.sampler.router_ping = Some(*ping),
            _ => self.record_response(destination, fate != Fate::Lost, sent),
        }
        if let (Fate::Timed(us), false) = (fate, is_optional) {
            self.record_round_trip(point, us, sent);
        }
    }

    /// Returns the point that `ping` measures, if any.
    fn point_of(&self, ping: &HopPing) -> Option<usize> {
        match ping.purpose {
            Purpose::Gateway | Purpose::ExtraGateway => Some(GATEWAY),
            Purpose::Sample if self.sampler.gateway == Some(ping.destination) => Some(GATEWAY),
            Purpose::Outer | Purpose::ExtraOuter => Some(ROUTER),
            Purpose::Sample if !ping.is_direct() => Some(ROUTER),
            Purpose::Sample | Purpose::Echo | Purpose::ExtraEcho | Purpose::Abandoned => {
                self.hosts.point_of(ping.destination)
            }
            _ => None,
        }
    }

    /// Measures the first packet of a probe or a connection.
    fn record_packet(&mut self, point: usize, packet: FirstPacket, sent: Mono) {
        let fate = match packet {
            FirstPacket::Late(us) if !self.is_retransmission(point, us) => Fate::Timed(us),
            packet => packet.fate(),
        };
        // Behind a limit, there are too few pings to do without the probes.
        let is_sampled = self.symptoms.is_sampling(sent)
            && !self.budget().is_limited()
            && !self.symptoms.outliers[point]
            && self.hosts.get(point).is_some_and(|host| host.answers_echo);
        let source = if is_sampled { Source::SpareProbe } else { Source::Probe };
        self.symptoms.record(Sample { sent, point, fate, source, is_evidence: true });
        if let Fate::Timed(us) = fate {
            self.record_round_trip(point, us, sent);
        }
    }

    fn record_round_trip(&mut self, point: usize, us: u64, sent: Mono) {
        let Some(host) = self.hosts.get_mut(point) else { return };
        let was_slow = host.is_slow();
        host.record_round_trip(us, sent);
        self.is_slow = host.is_slow();
        // Other hosts show whether the delay is the line's.
        self.sampler.wants_round |= self.is_slow && !was_slow && self.slow_us.is_none();
        if self.is_slow && self.hosts.is_slowness_shared(sent) {
            self.slow_us = self.slow_us.max(Some(us));
        }
    }

    /// Returns whether a handshake that took `us` lost a packet. TCP retransmits after whole seconds,
    /// whereas a queue delays a packet by any amount.
    fn is_retransmission(&self, point: usize, us: u64) -> bool {
        let usual_us = self.hosts.get(point).and_then(|host| host.latest_us).unwrap_or(0);
        let delay_us = (us + RETRANSMISSION_TOLERANCE_US).saturating_sub(usual_us);
        !self.is_slow
            && delay_us >= INITIAL_RTO_US
            && delay_us % INITIAL_RTO_US <= 2 * RETRANSMISSION_TOLERANCE_US
    }

    /// Discards the packets of an outage of the LAN, the line or one IP family that has ended.
    pub fn discard_outage(&mut self, since: Mono, until: Mono) {
        self.symptoms.discard_outage(since, until);
        self.hosts.forgive_missed_echoes();
    }

    pub fn budget(&self) -> &PingBudget {
        &self.symptoms.budget
    }

    pub fn budget_mut(&mut self) -> &mut PingBudget {
        &mut self.symptoms.budget
    }

    /// Requests one round of pings now, whose replies would show that the line works.
    pub fn request_round(&mut self) {
        self.sampler.wants_round = true;
    }

    /// Records that a target at `ip` has missed a request which didn't fit into the budget. A limit may drop the
    /// same targets' pings in every interval and spare the hosts, so this calls for the first test too.
    pub fn record_unfair_loss(&mut self, ip: IpAddr, sent: Mono) {
        if self.budget().is_limited.is_none() && self.hosts.point_of(ip).is_none() {
            self.symptoms.budget.record_loss(sent);
            self.request_round();
        }
    }

    /// Returns when [`LineMeter::take_pings`] has something to send.
    pub fn round_at(&self) -> Option<Mono> {
        self.period.map(|_| self.sampler.round_at(&self.symptoms))
    }

    /// Returns the pings of hosts for the round that is due.
    pub fn take_pings(&mut self, now: Mono) -> Vec<HopPing> {
        self.sampler.take_round(&mut self.hosts, &self.symptoms, now)
    }

    /// Returns when [`LineMeter::take_samples`] has something to send.
    pub fn sample_at(&self) -> Option<Mono> {
        if let Some((at, _)) = self.budget().next_burst {
            return Some(at);
        }
        self.sampler.next_sample(&self.hosts, &self.symptoms).map(|(at, _)| at)
    }

    /// Returns the pings that look for symptoms or for a limit, if any are due.
    pub fn take_samples(&mut self, now: Mono) -> Vec<HopPing> {
        let burst = self.budget_mut().take_burst(now);
        burst.unwrap_or_else(|| self.sampler.take_samples(&mut self.hosts, &self.symptoms, now))
    }

    /// Returns when the current period ends. Around any trouble, no period is longer than a minute.
    pub fn period_end(&self) -> Option<Mono> {
        let (began, end) = self.period?;
        let has_loss = self.symptoms.has_missed_within(RECOVERY, began);
        let is_troubled = has_loss || !self.symptoms.episodes.is_empty();
        Some(if is_troubled { end.min(began.after(MINUTE)) } else { end })
    }

    /// Assesses the line. Returns the quality of the current period if that is over, or if the line
    /// has become degraded or slow, or has recovered.
    pub fn advance(&mut self, now: Mono) -> Option<Box<Quality>> {
        let period_end = self.period_end()?;
        let have_symptoms_changed = self.symptoms.advance(&self.hosts, now);
        let has_slowed = self.slow_us.is_some() && !self.was_slow;
        if now < period_end && !self.unanswered.has_ended() && !has_slowed && !have_symptoms_changed
        {
            return None;
        }
        self.finish_period(now)
    }

    /// Returns the quality of the current period, and starts the next one. This is never inlined, to keep
    /// the probes' stacks small.
    #[inline(never)]
    fn finish_period(&mut self, now: Mono) -> Option<Box<Quality>> {
        let (began, _) = self.period?;
        let window = figures::window(&self.symptoms, now);
        let mut quality = Box::new(self.quality_in(&window, began, now));
        if let Some(last) = window.hosts.last() {
            self.reported_until = self.reported_until.max(Mono(last.sent.0 + 1));
        }
        let settled =
            self.symptoms.log.during(began.before(SETTLED_AFTER)..now.before(SETTLED_AFTER));
        quality.figures.gateway = figures::gateway(&settled);
        quality.figures.symptoms = self.episodes().map(|episode| episode.record(now));
        quality.figures.usual_us =
            self.hosts.iter().filter_map(|(_, host)| self.usual_latency().to(host.ip)).min();
        quality.figures.unanswered_ms = self.unanswered.take_length(now).map(millis);

        self.was_slow = self.slow_us.take().is_some();
        self.hosts.start_period();
        let length = self.shortest_interval.clamp(MINUTE, CALM_PERIOD_MAX);
        self.period = if self.hosts.is_empty() { None } else { Some((now, now.after(length))) };
        Some(quality)
    }

    /// Returns the quality of the current period so far, or `None` if there is nothing to measure.
    pub fn quality(&self, now: Mono) -> Option<Quality> {
        let (began, _) = self.period?;
        Some(self.quality_in(&figures::window(&self.symptoms, now), began, now))
    }

    fn quality_in(&self, window: &Window, began: Mono, now: Mono) -> Quality {
        let figures = LineQuality {
            ms: millis(now.since(began)),
            latency: self.hosts.latency(),
            private: self.hosts.iter().any(|(_, host)| host.is_private),
            slow_us: self.slow_us,
            // This stays the same throughout a period, which keeps keepalives short.
            unanswered_ms: self.unanswered.length_at(began).map(millis),
            ..figures::loss(window, &self.symptoms, &self.hosts, self.reported_until, now)
        };
        Quality { figures, degraded: self.degradation().map(|degradation| degradation.since) }
    }
}

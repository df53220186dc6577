//! Measures the line's latency and loss, and decides when it is degraded.
//!
//! The measurements come for free from the pings of the ISP's router, and from the probes of a few
//! public hosts. Those are too few to tell 20 % loss from bad luck within minutes, so the meter
//! sends extra pings while the loss looks high. It sends them to the hosts that have lost the
//! least, because a single host without loss clears the line. A manager that can't be pinged is
//! measured with connections instead.
//!
//! The loss is what the hosts have in common. The routers only say where it happens, as in `mtr`.

use std::net::IpAddr;
use std::time::Duration;

use super::loss::{CommonLoss, Count, Kind, OUTAGE_RUN_MIN, POINTS, PacketLog, ROUTER};
use crate::base::json::object_fields;
use crate::base::units::AddressScope;
use crate::model::line::{LineLatency, LineQuality, LineSettings, LossPlace, LossThreshold};
use crate::model::{INITIAL_RTO_US, Mono, micros, millis, network_of};
use crate::probe::hop::{HopPing, HopReply, Purpose};

const MINUTE: Duration = Duration::from_secs(60);
/// The period of the first record is short, so that a new site soon has figures.
const FIRST_PERIOD: Duration = Duration::from_secs(15);
/// The longest period of a line without loss. Each record costs an fsync and two packets, which is
/// all that an agent with rare probes writes.
const CALM_PERIOD_MAX: Duration = Duration::from_secs(300);
/// How long the loss must be low for a degraded line to recover.
const RECOVERY: Duration = Duration::from_secs(300);
/// The windows in which loss is sought. The short ones find heavy loss quickly, and the longest is
/// for a host that can't ping.
const WINDOWS: [Duration; 5] =
    [Duration::from_secs(30), MINUTE, Duration::from_secs(120), RECOVERY, Duration::from_secs(600)];

/// The share of the threshold from which loss is suspected.
const SUSPICION_SHARE: f64 = 0.7;
/// How long a suspicion lasts at least. A few good pings are likely even on a lossy line.
const SUSPICION_MIN: Duration = Duration::from_secs(12);
/// The [evidence](Count::evidence_above) needed that the pooled loss is above half the threshold.
const POOLED_EVIDENCE_MIN: f64 = 10.0;
/// The evidence needed that a pinged point's loss is above a fifth of the threshold.
const POINT_EVIDENCE_MIN: f64 = 8.0;
/// The losses with which a point confirms the loss of the others.
const CONFIRMING_LOST_MIN: u64 = 3;
/// The same for a manager that gets only a few connections a minute.
const CONFIRMING_CONNECTIONS_MIN: u64 = 2;
/// The packets that it takes for those losses not to be a short outage of the host.
const CONFIRMING_SENT_MIN: u64 = 10;
/// A router that limits its replies never answers this many quick pings in a row.
const UNLIMITED_REPLIES_MIN: u64 = 3;
/// A router is clean if it has hardly lost a packet while this many were to be expected.
const EXPECTED_LOST_MIN: f64 = 7.0;
/// How long the announcement of a loss waits for the routers to show its place.
const PLACING_MAX: Duration = Duration::from_secs(90);
/// The loss from which a router is suspected of limiting its replies.
const LIMITED_LOSS_MIN: f64 = 0.1;
/// The number of packets from which the absence of loss means something.
const TELLING_SENT_MIN: u64 = 20;
/// For how long a stray loss makes the line a suspect for the failure of a target.
const STRAY_LOSS_WITHIN: Duration = Duration::from_secs(30);

/// The time between extra pings while loss is suspected.
const FAST_PACE: Duration = Duration::from_secs(1);
/// The time between extra pings while the line is degraded, or if the suspicion is chronic.
const SLOW_PACE: Duration = Duration::from_secs(5);
/// If no probe has measured any host for this long, one is pinged.
const IDLE_PACE: Duration = Duration::from_secs(20);
/// In the long run, one round of pings at [`FAST_PACE`] is allowed in this time.
const FAST_ROUND_COST: Duration = Duration::from_secs(20);
/// The cost of the fast rounds that can be sent in a row: five minutes of them.
const FAST_CREDIT: Duration = Duration::from_secs(6000);
/// The time between connections that measure a degraded line.
const DEGRADED_CONNECTION_PACE: Duration = Duration::from_secs(20);
/// How far a handshake may be from a whole number of retransmission timeouts, beyond the round-trip
/// time, to count as a loss.
const RETRANSMISSION_TOLERANCE_US: u64 = 200_000;
/// How long a host that ignores pings is left alone.
const ECHO_RETRY_AFTER: Duration = Duration::from_secs(600);
/// Minimum time between two probes of a host that are measured, which bounds the number of packets.
const PROBE_SPACING: Duration = Duration::from_millis(900);
/// Maximum number of round-trip times per host and period.
const ROUND_TRIPS_MAX: usize = 256;

/// What happened to the first packet of a probe. Later packets are ignored, because they are only
/// sent after a loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirstPacket {
    /// Contains the round-trip time in microseconds, unless it includes the server's work.
    Answered(Option<u64>),
    /// A handshake took this many microseconds, which is long enough for a retransmission.
    Late(u64),
    Lost,
}

impl FirstPacket {
    pub fn of_handshake(us: u64) -> FirstPacket {
        if us < INITIAL_RTO_US { FirstPacket::Answered(Some(us)) } else { FirstPacket::Late(us) }
    }
}

/// [`LineQuality`] with a monotonic time for the start of the degradation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Quality {
    pub figures: LineQuality,
    pub degraded: Option<Mono>,
}

/// A far end that is used as a point, or a manager at a private address for lack of one.
#[derive(Debug)]
struct Host {
    ip: IpAddr,
    is_private: bool,
    is_manager: bool,
    /// The index of the one target whose probes are measured, if any.
    target: Option<usize>,
    probed_at: Option<Mono>,
    /// Whether that probe gave a round-trip time.
    was_timed: bool,
    pinged_at: Option<Mono>,
    /// When the host last responded in any way.
    seen_at: Mono,
    /// Whether the host answers pings. Until it does, an unanswered ping is not a loss.
    answers_echo: bool,
    echoed_at: Option<Mono>,
    missed_echoes: usize,
    /// The latest round-trip time, in microseconds.
    latest_us: Option<u64>,
    timed_at: Mono,
    /// The round-trip times of the current period, in microseconds.
    round_trips: Vec<u64>,
}

impl Host {
    fn may_ping(&self, now: Mono) -> bool {
        self.missed_echoes < OUTAGE_RUN_MIN
            || self.pinged_at.is_none_or(|at| now.since(at) >= ECHO_RETRY_AFTER)
    }

    fn ignores_pings(&self) -> bool {
        !self.answers_echo && self.missed_echoes > 0
    }
}

/// How a router has been answering its pings.
#[derive(Debug, Default)]
struct Router {
    replied_at: Option<Mono>,
    /// The number of consecutive pings that it has answered.
    replies: u64,
    /// When it last answered so many pings in a row that it can't be limiting its replies.
    unlimited_at: Option<Mono>,
}

impl Router {
    fn record(&mut self, sent: Mono, has_replied: bool) {
        let is_quick = self.replied_at.is_some_and(|at| sent.since(at) < SLOW_PACE / 2);
        self.replies = if is_quick { self.replies + 1 } else { 1 };
        if has_replied {
            self.replied_at = self.replied_at.max(Some(sent));
        } else {
            self.replies = 0;
        }
        if self.replies >= UNLIMITED_REPLIES_MIN {
            self.unlimited_at = Some(sent);
        }
    }

    fn is_present(&self, now: Mono) -> bool {
        self.replied_at.is_some_and(|at| now.since(at) < MINUTE)
    }

    /// Returns whether it has recently shown that it doesn't limit its replies.
    fn is_unlimited(&self, now: Mono) -> bool {
        self.unlimited_at.is_some_and(|at| now.since(at) < RECOVERY)
    }

    /// Returns whether it loses about as much as the hosts behind it, or `None` if it is too early to
    /// tell. `own` and `hosts` count the same period.
    fn shares(&self, own: Count, hosts: Count, is_overdue: bool, now: Mono) -> Option<bool> {
        let ratio = own.rate() / hosts.rate();
        let is_similar = (0.5..=3.0).contains(&ratio) && self.is_unlimited(now);
        let lost_min = if is_overdue { CONFIRMING_LOST_MIN } else { 2 * CONFIRMING_LOST_MIN };
        if is_similar && own.lost >= lost_min {
            return Some(true);
        }
        // A short burst of losses at the hosts overstates what the router should have lost.
        let expected = own.sent as f64 * hosts.rate().min(0.25);
        let is_cleaner = ratio < 0.2 && expected >= EXPECTED_LOST_MIN;
        (is_cleaner || is_overdue || own.sent == 0).then_some(false)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Degradation {
    pub since: Mono,
    pub place: LossPlace,
    /// The last loss at which the recent loss was at least half the threshold.
    pub lossy_at: Mono,
}

object_fields!(Degradation: since, place, lossy_at);

impl Degradation {
    /// Returns the loss in the last minutes in which it was high, if enough packets were sent.
    fn loss_per_mille(self, common: &CommonLoss) -> Option<u64> {
        // The onset is where the loss looks worst, so a short time since then overstates it.
        let from = self.since.min(Mono(self.lossy_at.0.saturating_sub(micros(WINDOWS[0]))));
        let Count { sent, lost } = common.between(from, self.lossy_at, RECOVERY);
        (sent >= CONFIRMING_SENT_MIN).then(|| 1000 * lost / sent)
    }
}

#[derive(Debug, Default)]
pub(crate) struct LineMeter {
    threshold: LossThreshold,
    /// The shortest interval of any target, which a period without loss follows.
    shortest_interval: Duration,
    /// The hosts by the index of their point. The entry for the router stays empty.
    hosts: [Option<Host>; POINTS],
    router: Router,
    log: PacketLog,
    gateway: Router,
    /// The packets to the gateway or, if it can't be pinged, to the devices in the LAN.
    lan_log: PacketLog,
    device_probed_at: Mono,
    /// Whether the latest round trip took so long that a timeout or a slow handshake shows no loss.
    is_slow: bool,
    /// The longest round trip of this period while several hosts were that slow.
    slow_us: Option<u64>,
    /// Whether the record of the last period had such a round trip.
    was_slow: bool,
    /// Packets that were sent before this time belong to an outage.
    counts_from: Mono,
    /// When the latest lost packet was sent.
    lost_at: Option<Mono>,

    assessed_at: Mono,
    is_worse: [bool; POINTS],
    /// See [`CommonLoss::spares_pings`].
    spares_pings: bool,
    /// Each point's losses in the last two minutes.
    recent_losses: [u64; POINTS],
    is_suspicious: bool,
    /// When the latest suspicion began.
    suspected_at: Mono,
    /// Whether at least two points have lost packets in the window that caused the suspicion.
    is_suspicion_shared: bool,
    degradation: Option<Degradation>,

    /// When the current period began and when it ends, or `None` if there is nothing to measure.
    period: Option<(Mono, Mono)>,
    last_round: Mono,
    /// Each fast round moves this time ahead by its cost.
    fast_paid_until: Mono,
    /// When a host was last measured by a probe or a regular ping.
    measured_at: Mono,
    /// Whether one round of pings was requested to test the line.
    wants_round: bool,
}

impl LineMeter {
    pub fn configure(&mut self, settings: LineSettings) {
        self.threshold = settings.threshold;
    }

    pub fn set_shortest_interval(&mut self, interval: Duration) {
        self.shortest_interval = interval;
    }

    /// Returns what [`LineMeter::resume`] needs after a short stop.
    pub fn ongoing(&self) -> Option<Degradation> {
        self.degradation
    }

    pub fn resume(&mut self, ongoing: Option<Degradation>) {
        self.degradation = ongoing;
    }

    /// Returns whether replies take so long that a short timeout would miss them.
    pub fn is_slow(&self) -> bool {
        self.is_slow
    }

    /// Returns where packets are lost, if the line is degraded.
    pub fn place(&self) -> Option<LossPlace> {
        self.degradation.map(|degradation| degradation.place)
    }

    pub fn is_degraded(&self) -> bool {
        self.degradation.is_some()
    }

    /// Returns whether the line seems to be losing packets, so that a few unanswered ones in a row
    /// are no sign of a failure.
    pub fn is_lossy(&self) -> bool {
        self.is_degraded() || self.is_suspicion_shared
    }

    /// Returns whether a point other than the host `except` has lost a packet shortly before `at`
    /// or since, and has responded afterwards.
    pub fn has_stray_loss(&self, except: IpAddr, at: Mono) -> bool {
        let hosts = self.hosts().filter(|(_, host)| host.ip != except);
        let router = self.router.replied_at.map(|replied_at| (ROUTER, replied_at));
        hosts.map(|(point, host)| (point, host.seen_at)).chain(router).any(|(point, seen_at)| {
            let lost_at = self.log.first_partial_loss(point, STRAY_LOSS_WITHIN, at);
            !self.is_worse[point] && lost_at.is_some_and(|lost_at| lost_at < seen_at)
        })
    }

    /// Returns whether an extra ping of a router with this `purpose` is sent with each round.
    pub fn wants_router_ping(&self, purpose: Purpose) -> bool {
        match purpose {
            Purpose::ExtraGateway => self.is_suspicious,
            _ => (self.is_suspicious || self.is_degraded()) && !self.is_worse[ROUTER],
        }
    }

    /// Returns the manager that has to be measured with connections, and the time between them. Zero
    /// means as often as is allowed.
    pub fn connections(&self) -> Option<(IpAddr, Duration)> {
        let (_, manager) = self.hosts().find(|(_, host)| self.needs_connections(host))?;
        let pace = match self.extra_pace(self.last_round) {
            Some(FAST_PACE) => Duration::ZERO,
            Some(_) => DEGRADED_CONNECTION_PACE,
            // The router and another host are enough to notice loss.
            None if self.router.is_present(self.last_round) && self.hosts().count() > 1 => {
                return None;
            }
            None => MINUTE,
        };
        Some((manager.ip, pace))
    }

    fn needs_connections(&self, host: &Host) -> bool {
        host.is_manager && (host.ignores_pings() || self.spares_pings)
    }

    fn extra_pace(&self, now: Mono) -> Option<Duration> {
        if self.is_suspicious && self.fast_paid_until.since(now) < FAST_CREDIT {
            return Some(FAST_PACE);
        }
        (self.is_suspicious || self.is_degraded()).then_some(SLOW_PACE)
    }

    fn hosts(&self) -> impl Iterator<Item = (usize, &Host)> {
        self.hosts.iter().enumerate().filter_map(|(point, host)| Some((point, host.as_ref()?)))
    }

    fn point_of(&self, ip: IpAddr) -> Option<usize> {
        self.hosts().find(|(_, host)| host.ip == ip).map(|(point, _)| point)
    }

    /// Offers a host that has just responded as a point. A private one is only used for lack of a
    /// public one.
    pub fn offer_host(&mut self, ip: IpAddr, is_manager: bool, now: Mono) {
        if let Some(host) = self.point_of(ip).and_then(|point| self.hosts[point].as_mut()) {
            host.seen_at = now;
            host.is_manager |= is_manager;
            return;
        }
        let is_private = !AddressScope::is_public(ip);
        if !is_private {
            self.retain_hosts(AddressScope::is_public);
        } else if self.hosts().next().is_some() {
            return;
        }
        let Some(point) = self.vacancy_for(ip, now) else { return };
        self.log.remove_point(point);
        self.hosts[point] = Some(Host {
            ip,
            is_private,
            is_manager,
            target: None,
            probed_at: None,
            was_timed: false,
            pinged_at: None,
            seen_at: now,
            answers_echo: false,
            echoed_at: None,
            missed_echoes: 0,
            latest_us: None,
            timed_at: now,
            round_trips: Vec::new(),
        });
        // Find out at once whether a manager answers pings, which may have to test it.
        self.wants_round |= is_manager;
        self.period.get_or_insert((now, now.after(FIRST_PERIOD)));
    }

    /// Returns the point that a new host may take: a free one, that of a host that has stopped
    /// responding, or that of a second host in one network if `ip` is in a new network.
    fn vacancy_for(&self, ip: IpAddr, now: Mono) -> Option<usize> {
        let hosts_in =
            |ip| self.hosts().filter(|(_, host)| network_of(host.ip) == network_of(ip)).count();
        let free = (ROUTER + 1..POINTS).find(|point| self.hosts[*point].is_none());
        free.or_else(|| {
            let is_new_network = hosts_in(ip) == 0;
            let replaceable = self.hosts().filter(|(_, host)| {
                now.since(host.seen_at) > RECOVERY || (is_new_network && hosts_in(host.ip) > 1)
            });
            replaceable.last().map(|(point, _)| point)
        })
    }

    /// Stops using the hosts for which `is_peer` is false.
    pub fn retain_hosts(&mut self, is_peer: impl Fn(IpAddr) -> bool) {
        for (point, host) in self.hosts.iter_mut().enumerate() {
            if host.take_if(|host| !is_peer(host.ip)).is_some() {
                self.log.remove_point(point);
            }
        }
    }

    /// Measures a probe of the target with the index `target`, if its host is a point.
    pub fn record_probe(&mut self, ip: IpAddr, target: usize, packet: FirstPacket, sent: Mono) {
        let Some(point) = self.point_of(ip) else { return };
        let Some(host) = &mut self.hosts[point] else { return };
        // Follow a single target. Among several, replies would crowd out the slower losses.
        let spacing = if host.target == Some(target) { PROBE_SPACING } else { IDLE_PACE };
        if host.probed_at.is_some_and(|at| sent.since(at) < spacing) {
            return;
        }
        host.target = Some(target);
        host.probed_at = Some(sent);
        // The probe's timeout may be shorter than the round trip.
        if self.is_slow && packet == FirstPacket::Lost {
            return;
        }
        // A single loss must not cause a ping, whose reply would dilute it.
        let is_timed = matches!(packet, FirstPacket::Answered(Some(_)));
        let is_measured = std::mem::replace(&mut host.was_timed, is_timed) || is_timed;
        if is_measured && !self.is_worse[point] {
            self.measured_at = self.measured_at.max(sent);
        }
        self.record_packet(point, packet, sent, Kind::REGULAR);
    }

    /// Measures a ping of the gateway or the ISP's router.
    pub fn record_router_ping(&mut self, ping: &HopPing, reply: HopReply) {
        let packet = match reply {
            HopReply::TimeExceeded(_) | HopReply::Echo(_) => FirstPacket::Answered(None),
            HopReply::Lost => FirstPacket::Lost,
            _ => return,
        };
        let has_replied = packet != FirstPacket::Lost;
        match ping.purpose {
            Purpose::Outer | Purpose::ExtraOuter => {
                self.router.record(ping.sent, has_replied);
                let kind = Kind { is_echo: false, is_extra: ping.purpose == Purpose::ExtraOuter };
                self.record_packet(ROUTER, packet, ping.sent, kind);
            }
            Purpose::Gateway | Purpose::ExtraGateway => {
                self.gateway.record(ping.sent, has_replied);
                self.lan_log.add(ROUTER, ping.sent, !has_replied, Kind::REGULAR);
            }
            _ => {}
        }
    }

    /// Measures a probe that a device in the LAN has answered, in place of the gateway.
    pub fn record_device_probe(&mut self, packet: FirstPacket, sent: Mono) {
        if !self.gateway.is_present(sent) && sent.since(self.device_probed_at) >= PROBE_SPACING {
            self.device_probed_at = sent;
            self.gateway.unlimited_at = Some(sent);
            let is_lost = !matches!(packet, FirstPacket::Answered(_));
            self.lan_log.add(ROUTER, sent, is_lost, Kind::REGULAR);
        }
    }

    /// Measures a connection to a manager.
    pub fn record_connection(&mut self, ping: &HopPing, packet: FirstPacket) {
        if let Some(point) = self.point_of(ping.destination) {
            let kind = Kind { is_echo: false, is_extra: self.is_suspicious };
            self.record_packet(point, packet, ping.sent, kind);
        }
    }

    /// Measures one of the pings from [`LineMeter::take_pings`].
    pub fn record_echo(&mut self, ping: &HopPing, reply: HopReply) {
        let Some(point) = self.point_of(ping.destination) else { return };
        let is_lossy = self.is_lossy();
        let Some(host) = &mut self.hosts[point] else { return };
        let kind = Kind { is_echo: true, is_extra: ping.purpose == Purpose::ExtraEcho };
        match reply {
            HopReply::Echo(round_trip) => {
                host.answers_echo = true;
                host.echoed_at = host.echoed_at.max(Some(ping.sent));
                host.missed_echoes = 0;
                host.seen_at = host.seen_at.max(ping.sent);
                let packet = FirstPacket::Answered(Some(micros(round_trip)));
                self.record_packet(point, packet, ping.sent, kind);
            }
            HopReply::NotSent => {}
            HopReply::Unusable => {
                host.answers_echo = false;
                host.missed_echoes = OUTAGE_RUN_MIN;
            }
            _ => {
                let is_loss = host.answers_echo && reply == HopReply::Lost;
                // A lossy line sometimes loses many pings in a row.
                let has_recent_echo = host.echoed_at.is_some_and(|at| ping.sent.since(at) < MINUTE);
                if !(is_loss && is_lossy && has_recent_echo) {
                    host.missed_echoes = host.missed_echoes.saturating_add(1);
                }
                host.answers_echo &= host.missed_echoes < OUTAGE_RUN_MIN;
                if is_loss {
                    self.record_packet(point, FirstPacket::Lost, ping.sent, kind);
                }
            }
        }
    }

    fn record_packet(&mut self, point: usize, packet: FirstPacket, sent: Mono, kind: Kind) {
        if sent < self.counts_from {
            return;
        }
        let packet = match packet {
            FirstPacket::Late(us) if self.is_retransmission(point, us) => FirstPacket::Lost,
            FirstPacket::Late(us) => FirstPacket::Answered(Some(us)),
            packet => packet,
        };
        self.log.add(point, sent, packet == FirstPacket::Lost, kind);
        match (packet, &mut self.hosts[point]) {
            (FirstPacket::Lost, _) => self.lost_at = self.lost_at.max(Some(sent)),
            (FirstPacket::Answered(Some(us)), Some(host)) => {
                let was_slow = host.latest_us.replace(us) >= Some(INITIAL_RTO_US);
                host.timed_at = sent;
                if host.round_trips.len() < ROUND_TRIPS_MAX {
                    host.round_trips.push(us);
                }
                self.is_slow = us >= INITIAL_RTO_US;
                // Other hosts show whether the delay is the line's.
                self.wants_round |= self.is_slow && !was_slow && self.slow_us.is_none();
                if self.is_slow && self.is_slowness_shared(sent) {
                    self.slow_us = self.slow_us.max(Some(us));
                }
            }
            _ => {}
        }
    }

    /// Returns whether two hosts are slow at the time `at`, or the only one that can be timed is.
    fn is_slowness_shared(&self, at: Mono) -> bool {
        let timed = self.hosts.iter().flatten().filter(|host| host.latest_us.is_some());
        let recent = timed.filter(|host| host.answers_echo || at.since(host.timed_at) < MINUTE);
        let slow = recent.clone().filter(|host| host.latest_us >= Some(INITIAL_RTO_US));
        slow.count() >= recent.count().min(2)
    }

    /// Returns whether a handshake that took `us` lost a packet. TCP retransmits after whole seconds,
    /// whereas a queue delays a packet by any amount.
    fn is_retransmission(&self, point: usize, us: u64) -> bool {
        let usual_us = self.hosts[point].as_ref().and_then(|host| host.latest_us).unwrap_or(0);
        let delay_us = (us + RETRANSMISSION_TOLERANCE_US).saturating_sub(usual_us);
        !self.is_slow
            && delay_us >= INITIAL_RTO_US
            && delay_us % INITIAL_RTO_US <= 2 * RETRANSMISSION_TOLERANCE_US
    }

    /// Discards the packets of an outage of the LAN or the line that has ended.
    pub fn discard_outage(&mut self, since: Mono, until: Mono) {
        self.log.remove_within(since..until);
        self.lan_log.remove_within(since..until);
        self.counts_from = self.counts_from.max(until);
        for host in self.hosts.iter_mut().flatten() {
            host.missed_echoes = host.missed_echoes.min(1);
        }
    }

    /// Requests one round of pings now, whose replies would show that the line works.
    pub fn request_round(&mut self) {
        self.wants_round = true;
    }

    /// Returns when [`LineMeter::take_pings`] has something to send.
    pub fn round_at(&self) -> Option<Mono> {
        self.period?;
        let pace =
            if self.wants_round { Some(FAST_PACE) } else { self.extra_pace(self.last_round) };
        Some(pace.map_or(self.measured_at.after(IDLE_PACE), |pace| self.last_round.after(pace)))
    }

    /// Returns the pings of hosts for the round that is due.
    pub fn take_pings(&mut self, now: Mono) -> Vec<HopPing> {
        let pace = self.extra_pace(now);
        if pace == Some(FAST_PACE) {
            self.fast_paid_until = self.fast_paid_until.max(now).after(FAST_ROUND_COST);
        }
        let is_fast = std::mem::take(&mut self.wants_round) || pace == Some(FAST_PACE);
        self.last_round = now;
        let mut purpose = Purpose::ExtraEcho;
        if now.since(self.measured_at) >= IDLE_PACE {
            self.measured_at = now;
            purpose = Purpose::Echo;
        }

        let mut candidates: Vec<_> = self.hosts().filter(|(_, host)| host.may_ping(now)).collect();
        if pace.is_some() || is_fast {
            candidates.sort_unstable_by_key(|(point, host)| {
                (self.is_worse[*point], self.recent_losses[*point], host.pinged_at, *point)
            });
        } else {
            candidates.sort_unstable_by_key(|(point, _)| (self.is_worse[*point], *point));
        }
        let points: Vec<usize> = candidates.into_iter().map(|(point, _)| point).collect();
        let mut pings = Vec::new();
        for point in points.into_iter().take(if is_fast { 2 } else { 1 }) {
            let Some(host) = &mut self.hosts[point] else { continue };
            host.pinged_at = Some(now);
            let purpose = std::mem::replace(&mut purpose, Purpose::ExtraEcho);
            pings.push(HopPing::direct(host.ip, purpose, now));
        }
        pings
    }

    /// Returns when the current period ends. Around a loss, no period is longer than a minute.
    pub fn period_end(&self) -> Option<Mono> {
        let (began, end) = self.period?;
        let has_loss = self.lost_at.is_some_and(|at| began.since(at) <= RECOVERY);
        Some(if has_loss || self.is_degraded() { end.min(began.after(MINUTE)) } else { end })
    }

    /// Assesses the loss. Returns the quality of the current period if that is over, or if the line
    /// has become degraded or slow, or has recovered.
    pub fn advance(&mut self, now: Mono) -> Option<Quality> {
        let period_end = self.period_end()?;
        let was_degraded = self.is_degraded();
        let has_recent_loss = self.lost_at.is_some_and(|at| now.since(at) <= RECOVERY);
        let is_selective = self.spares_pings || self.is_worse.contains(&true);
        let is_eventful = has_recent_loss || was_degraded || self.is_suspicious || is_selective;
        let is_urgent =
            self.is_suspicious || self.lost_at.is_some_and(|at| now.since(at) < 2 * SLOW_PACE);
        let pace = if is_urgent { FAST_PACE } else { SLOW_PACE };
        if is_eventful && now.since(self.assessed_at) >= pace {
            self.assess(now);
        }
        let has_hosts = self.hosts().next().is_some();
        if !has_hosts {
            self.degradation = None;
        }
        let has_slowed = self.slow_us.is_some() && !self.was_slow;
        if now < period_end && self.is_degraded() == was_degraded && !has_slowed {
            return None;
        }

        let quality = self.quality(now);
        self.log.mark_reported(now);
        self.was_slow = self.slow_us.take().is_some();
        for host in self.hosts.iter_mut().flatten() {
            host.round_trips.clear();
        }
        let length = self.shortest_interval.clamp(MINUTE, CALM_PERIOD_MAX);
        self.period = has_hosts.then_some((now, now.after(length)));
        quality
    }

    fn assess(&mut self, now: Mono) {
        let common = self.log.common(now);
        self.assessed_at = now;
        self.is_worse = common.is_worse;
        self.spares_pings = common.spares_pings;
        self.recent_losses = common.within(2 * MINUTE, now).map(|count| count.lost);
        let threshold = self.threshold.per_mille as f64 / 1000.0;
        let mut windows = WINDOWS.iter().filter(|_| !self.is_degraded());
        let place = windows.find_map(|window| self.locate_loss(&common, *window, threshold, now));
        let was_suspicious = std::mem::take(&mut self.is_suspicious);
        self.is_suspicion_shared = false;
        if self.threshold.per_mille == 0 {
            self.degradation = None;
            return;
        }

        if let Some(degradation) = &mut self.degradation {
            let latest = Count::sum(&common.within(2 * MINUTE, now));
            if latest.lost >= CONFIRMING_LOST_MIN && latest.rate() >= threshold / 2.0 {
                degradation.lossy_at = common.last_loss().unwrap_or(now);
            }
            let recent = Count::sum(&common.within(RECOVERY, now));
            let is_low = recent.sent >= TELLING_SENT_MIN && recent.rate() < threshold / 2.0;
            if is_low && now.since(degradation.lossy_at) >= RECOVERY {
                // The longest window would find the same loss again.
                self.log.remove_within(Mono(0)..degradation.lossy_at);
                self.degradation = None;
            }
        } else if let Some(place) = place {
            let since = common.onset(threshold / 2.0).unwrap_or(now);
            self.degradation = Some(Degradation { since, place, lossy_at: now });
        } else if self.usable_points(now) >= 2 || self.has_only_managers() {
            for counts in [MINUTE, RECOVERY].map(|window| common.within(window, now)) {
                // A clean router would drown out the few pings of a manager.
                let first = if self.has_only_managers() { ROUTER + 1 } else { ROUTER };
                let rate = Count::sum(&counts).rate().max(Count::sum(&counts[first..]).rate());
                if rate >= threshold * SUSPICION_SHARE {
                    self.is_suspicious = true;
                    self.is_suspicion_shared |= counts.iter().filter(|n| n.lost > 0).count() >= 2;
                }
            }
            if was_suspicious {
                self.is_suspicious |= now.since(self.suspected_at) < SUSPICION_MIN;
            } else {
                self.suspected_at = now;
            }
        }
    }

    /// Returns where packets are lost, if those within `window` prove a loss of at least `threshold`:
    /// together, and at every host that is measured well enough to deny it.
    ///
    /// It takes hosts in two networks, or one host and a router that shares its loss. Otherwise only a
    /// manager's loss counts, if there is no other host.
    fn locate_loss(
        &self,
        common: &CommonLoss,
        window: Duration,
        threshold: f64,
        now: Mono,
    ) -> Option<LossPlace> {
        let counts = common.within(window, now);
        let hosts = Count::sum(&counts[ROUTER + 1..]);
        // The routers get more packets than the hosts before the loss begins, so leave those out.
        let lossy_for = now.since(common.onset(threshold / 2.0)?).min(window);
        let at_hosts = Count::sum(&common.within(lossy_for, now)[ROUTER + 1..]);
        let is_overdue = self.is_suspicious && now.since(self.suspected_at) >= PLACING_MAX;
        let is_shared_by = |router: &Router, log: &PacketLog| {
            router.shares(log.count(ROUTER, lossy_for, now), at_hosts, is_overdue, now)
        };
        let is_worse = common.is_worse[ROUTER];
        let is_at_router =
            if is_worse { Some(false) } else { is_shared_by(&self.router, &self.log) };
        let pooled = if is_at_router == Some(true) { Count::sum(&counts) } else { hosts };
        if pooled.rate() < threshold || pooled.evidence_above(threshold / 2.0) < POOLED_EVIDENCE_MIN
        {
            return None;
        }

        let recent = common.within(RECOVERY, now);
        // Without the router's word, the lossy hosts may just share a lossy hoster.
        let telling_sent_min = if is_at_router == Some(true) { TELLING_SENT_MIN } else { 1 };
        let mut networks = Vec::new();
        for (point, host) in self.hosts() {
            let Count { sent, lost } = counts[point];
            let is_denied = if self.is_pinged(point, now) {
                counts[point].evidence_above(threshold / 5.0) < POINT_EVIDENCE_MIN
            } else {
                // A manager whose pings were clean clears the line until a connection has failed.
                let is_telling = recent[point].sent >= telling_sent_min
                    || (host.is_manager && self.spares_pings);
                is_telling && recent[point].lost == 0
            };
            if is_denied {
                return None;
            }
            let is_sparse = self.needs_connections(host);
            let confirms = lost >= CONFIRMING_LOST_MIN
                || (is_sparse
                    && lost >= CONFIRMING_CONNECTIONS_MIN
                    && counts[point].rate() >= threshold);
            if confirms && sent >= CONFIRMING_SENT_MIN {
                networks.push(network_of(host.ip));
            }
        }

        let first = networks.first()?;
        if is_shared_by(&self.gateway, &self.lan_log)? {
            Some(LossPlace::Lan)
        } else if networks.iter().any(|network| network != first) || is_at_router? {
            Some(LossPlace::Line)
        } else {
            self.has_only_managers().then_some(LossPlace::ManagerPath)
        }
    }

    fn has_only_managers(&self) -> bool {
        self.hosts().all(|(_, host)| host.is_manager)
    }

    /// Returns whether a point gets extra pings while loss is suspected.
    fn is_pinged(&self, point: usize, now: Mono) -> bool {
        let answers = match &self.hosts[point] {
            Some(host) => host.missed_echoes < OUTAGE_RUN_MIN && !self.spares_pings,
            None => point == ROUTER && self.router.is_present(now),
        };
        answers && !self.is_worse[point]
    }

    fn usable_points(&self, now: Mono) -> usize {
        let hosts = self.hosts().filter(|(point, _)| !self.is_worse[*point]).count();
        hosts + usize::from(self.is_pinged(ROUTER, now))
    }

    /// Returns the quality of the current period so far, or `None` if there is nothing to measure.
    pub fn quality(&self, now: Mono) -> Option<Quality> {
        let (began, _) = self.period?;
        let common = self.log.common(now);
        let Count { sent, lost } = common.unreported(self.is_degraded());
        let recent = common.within(RECOVERY, now);
        let is_router_suspect = self.is_suspicious
            && recent[ROUTER].rate() > LIMITED_LOSS_MIN
            && !self.router.is_unlimited(now);
        let measured = self.hosts().filter(|(point, _)| recent[*point].sent > 0);
        let mut networks = measured.map(|(_, host)| network_of(host.ip));
        let is_confirmed = networks.next().is_some_and(|first| {
            networks.any(|other| other != first) || (recent[ROUTER].sent > 0 && !is_router_suspect)
        });
        let latencies = self.hosts().filter_map(|(_, host)| latency_of(&host.round_trips));
        let figures = LineQuality {
            ms: millis(now.since(began)),
            sent,
            lost,
            unconfirmed: !is_confirmed && !self.is_degraded(),
            latency: latencies.min_by_key(|latency| (latency.jitter_us.is_none(), latency.p50_us)),
            degraded: None,
            degraded_per_mille: self.degradation.and_then(|period| period.loss_per_mille(&common)),
            place: self.place().unwrap_or_default(),
            recovering: self.degradation.is_some_and(|period| now.since(period.lossy_at) >= MINUTE),
            private: self.hosts().any(|(_, host)| host.is_private),
            slow_us: self.slow_us,
        };
        Some(Quality { figures, degraded: self.degradation.map(|degradation| degradation.since) })
    }
}

fn latency_of(round_trips: &[u64]) -> Option<LineLatency> {
    let last = round_trips.len().checked_sub(1)?;
    let differences = round_trips.windows(2).map(|pair| pair[0].abs_diff(pair[1]));
    let mut sorted = round_trips.to_vec();
    sorted.sort_unstable();
    let quartile = |number: usize| sorted[(last * number + 2) / 4];
    Some(LineLatency {
        min_us: quartile(0),
        p25_us: quartile(1),
        p50_us: quartile(2),
        p75_us: quartile(3),
        max_us: quartile(4),
        jitter_us: differences.sum::<u64>().checked_div(last as u64),
    })
}

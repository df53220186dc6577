//! Measures the line's latency and loss, and decides when it is degraded.
//!
//! The measurements come for free from the pings of the ISP's router, and from the probes of a few
//! public hosts. Those are too few to tell 20 % loss from bad luck within minutes, so the meter
//! sends extra pings while the loss looks high. It sends them to the hosts that have lost the
//! least, because a single host without loss clears the line.

use std::net::IpAddr;
use std::time::Duration;

use super::loss::{CommonLoss, Count, OUTAGE_RUN_MIN, POINTS, PacketLog, ROUTER};
use super::peers::network_of;
use super::reference::{ECHO_TTL, HopPing, HopReply, Purpose};
use crate::model::line::{LineLatency, LineQuality, LossThreshold};
use crate::model::{Mono, micros, millis};

const MINUTE: Duration = Duration::from_secs(60);
/// The period of the first record is short, so that a new site soon has figures.
const FIRST_PERIOD: Duration = Duration::from_secs(15);
/// How long the loss must be low for a degraded line to recover. It is also the longest window.
const RECOVERY: Duration = Duration::from_secs(300);
/// The windows in which loss is sought. The short ones find heavy loss quickly.
const WINDOWS: [Duration; 4] =
    [Duration::from_secs(30), MINUTE, Duration::from_secs(120), RECOVERY];

/// The share of the threshold from which the loss is in doubt.
const DOUBT_SHARE: f64 = 0.7;
/// How long a doubt lasts at least. A few good pings are likely even on a lossy line.
const DOUBT_MIN: Duration = Duration::from_secs(12);
/// The [evidence](Count::evidence_above) needed that the pooled loss is above half the threshold.
const POOLED_EVIDENCE_MIN: f64 = 10.0;
/// The evidence needed that a pinged point's loss is above a fifth of the threshold.
const POINT_EVIDENCE_MIN: f64 = 8.0;
/// The losses with which a point confirms the loss of the others.
const CONFIRMING_LOST_MIN: u64 = 3;
/// The packets that it takes for those losses not to be a short outage of the host.
const CONFIRMING_SENT_MIN: u64 = 10;
/// A router that limits its replies never answers this many quick pings in a row.
const UNLIMITED_REPLIES_MIN: u64 = 3;
/// The loss from which a router is suspected of limiting its replies.
const LIMITED_LOSS_MIN: f64 = 0.1;
/// The number of packets from which the absence of loss means something.
const TELLING_SENT_MIN: u64 = 20;
/// For how long a stray loss makes the line a suspect for the failure of a target.
const STRAY_LOSS_WITHIN: Duration = Duration::from_secs(30);

/// The time between extra pings while the loss is in doubt.
const FAST_PACE: Duration = Duration::from_secs(1);
/// The time between extra pings while the line is degraded, or if the doubt is chronic.
const SLOW_PACE: Duration = Duration::from_secs(5);
/// If no probe has measured any host for this long, one is pinged.
const IDLE_PACE: Duration = Duration::from_secs(20);
/// In the long run, one round of pings at [`FAST_PACE`] is allowed in this time.
const FAST_ROUND_COST: Duration = Duration::from_secs(20);
/// The cost of the fast rounds that can be sent in a row: five minutes of them.
const FAST_CREDIT: Duration = Duration::from_secs(6000);
const ECHO_TIMEOUT: Duration = Duration::from_secs(2);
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
    Lost,
}

/// [`LineQuality`] with a monotonic time for the start of the degradation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Quality {
    pub figures: LineQuality,
    pub degraded: Option<Mono>,
}

/// A public host that is used as a point.
#[derive(Debug)]
struct Host {
    ip: IpAddr,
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
    missed_echoes: usize,
    /// The round-trip times of the current period, in microseconds.
    round_trips: Vec<u64>,
}

impl Host {
    fn may_ping(&self, now: Mono) -> bool {
        self.missed_echoes < OUTAGE_RUN_MIN
            || self.pinged_at.is_none_or(|at| now.since(at) >= ECHO_RETRY_AFTER)
    }
}

#[derive(Debug, Clone, Copy)]
struct Degradation {
    since: Mono,
    /// The last loss at which the recent loss was at least half the threshold.
    lossy_at: Mono,
}

impl Degradation {
    /// Returns the loss in the last minutes in which it was high, if enough packets were sent.
    fn loss_per_mille(self, common: &CommonLoss) -> Option<u64> {
        let Count { sent, lost } = common.between(self.since, self.lossy_at, RECOVERY);
        (sent >= CONFIRMING_SENT_MIN).then(|| 1000 * lost / sent)
    }
}

#[derive(Debug, Default)]
pub(super) struct LineMeter {
    pub threshold: LossThreshold,
    /// The hosts by the index of their point. The entry for the router stays empty.
    hosts: [Option<Host>; POINTS],
    router_replied_at: Option<Mono>,
    /// The number of consecutive pings that the router has answered.
    router_replies: u64,
    /// When the router last answered so many pings in a row that it can't be limiting its replies.
    router_unlimited_at: Option<Mono>,
    log: PacketLog,
    /// Packets that were sent before this time belong to an outage.
    counts_from: Mono,
    /// When the latest lost packet was sent.
    lost_at: Option<Mono>,

    assessed_at: Mono,
    is_worse: [bool; POINTS],
    /// Each point's losses in the last two minutes.
    recent_losses: [u64; POINTS],
    is_in_doubt: bool,
    /// When the latest doubt began.
    doubted_at: Mono,
    /// Whether at least two points have lost packets in the window that caused the doubt.
    is_doubt_shared: bool,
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
    /// Continues a degradation that was in progress when the agent stopped.
    pub fn resume_degradation(&mut self, now: Mono) {
        self.degradation = Some(Degradation { since: now, lossy_at: now });
    }

    pub fn is_degraded(&self) -> bool {
        self.degradation.is_some()
    }

    /// Returns whether the line seems to be losing packets, so that a few unanswered ones in a row
    /// are no sign of a failure.
    pub fn is_lossy(&self) -> bool {
        self.is_degraded() || self.is_doubt_shared
    }

    /// Returns whether a point other than the host `except` has lost a packet shortly before `at`
    /// or since, and has responded afterwards.
    pub fn has_stray_loss(&self, except: IpAddr, at: Mono) -> bool {
        let hosts = self.hosts().filter(|(_, host)| host.ip != except);
        let router = self.router_replied_at.map(|replied_at| (ROUTER, replied_at));
        hosts.map(|(point, host)| (point, host.seen_at)).chain(router).any(|(point, seen_at)| {
            let lost_at = self.log.first_partial_loss(point, STRAY_LOSS_WITHIN, at);
            !self.is_worse[point] && lost_at.is_some_and(|lost_at| lost_at < seen_at)
        })
    }

    /// Returns whether the ISP's router gets an extra ping with each round.
    pub fn wants_router_pings(&self) -> bool {
        (self.is_in_doubt || self.is_degraded()) && !self.is_worse[ROUTER]
    }

    fn extra_pace(&self, now: Mono) -> Option<Duration> {
        if self.is_in_doubt && self.fast_paid_until.since(now) < FAST_CREDIT {
            return Some(FAST_PACE);
        }
        (self.is_in_doubt || self.is_degraded()).then_some(SLOW_PACE)
    }

    fn hosts(&self) -> impl Iterator<Item = (usize, &Host)> {
        self.hosts.iter().enumerate().filter_map(|(point, host)| Some((point, host.as_ref()?)))
    }

    fn point_of(&self, ip: IpAddr) -> Option<usize> {
        self.hosts().find(|(_, host)| host.ip == ip).map(|(point, _)| point)
    }

    /// Offers a public host that has just responded as a point.
    pub fn offer_host(&mut self, ip: IpAddr, now: Mono) {
        if let Some(host) = self.point_of(ip).and_then(|point| self.hosts[point].as_mut()) {
            host.seen_at = now;
            return;
        }
        let Some(point) = self.vacancy_for(ip, now) else { return };
        self.log.remove_point(point);
        self.hosts[point] = Some(Host {
            ip,
            target: None,
            probed_at: None,
            was_timed: false,
            pinged_at: None,
            seen_at: now,
            answers_echo: false,
            missed_echoes: 0,
            round_trips: Vec::new(),
        });
        if self.period.is_none() {
            self.period = Some((now, now.after(FIRST_PERIOD)));
        }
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
        // A single loss must not cause a ping, whose reply would dilute it.
        let is_timed = matches!(packet, FirstPacket::Answered(Some(_)));
        if std::mem::replace(&mut host.was_timed, is_timed) || is_timed {
            self.measured_at = self.measured_at.max(sent);
        }
        self.record_packet(point, packet, sent, false);
    }

    /// Measures a ping of the ISP's router. It has no round-trip time, because `ping` prints none.
    pub fn record_router_ping(&mut self, ping: &HopPing, has_replied: bool) {
        let is_quick = self.router_replied_at.is_some_and(|at| ping.sent.since(at) < SLOW_PACE / 2);
        self.router_replies = if is_quick { self.router_replies + 1 } else { 1 };
        if has_replied {
            self.router_replied_at = Some(ping.sent);
        } else {
            self.router_replies = 0;
        }
        if self.router_replies >= UNLIMITED_REPLIES_MIN {
            self.router_unlimited_at = Some(ping.sent);
        }
        let packet = if has_replied { FirstPacket::Answered(None) } else { FirstPacket::Lost };
        self.record_packet(ROUTER, packet, ping.sent, ping.purpose == Purpose::ExtraOuter);
    }

    /// Measures one of the pings from [`LineMeter::take_pings`].
    pub fn record_echo(&mut self, ping: &HopPing, reply: HopReply) {
        let Some(point) = self.point_of(ping.destination) else { return };
        let Some(host) = &mut self.hosts[point] else { return };
        let is_extra = ping.purpose == Purpose::ExtraEcho;
        match reply {
            HopReply::Echo(round_trip) => {
                host.answers_echo = true;
                host.missed_echoes = 0;
                host.seen_at = host.seen_at.max(ping.sent);
                let packet = FirstPacket::Answered(Some(micros(round_trip)));
                self.record_packet(point, packet, ping.sent, is_extra);
            }
            HopReply::NotSent => {}
            _ => {
                let is_loss = host.answers_echo && reply == HopReply::Lost;
                host.missed_echoes = host.missed_echoes.saturating_add(1);
                host.answers_echo &= host.missed_echoes < OUTAGE_RUN_MIN;
                if is_loss {
                    self.record_packet(point, FirstPacket::Lost, ping.sent, is_extra);
                }
            }
        }
    }

    fn record_packet(&mut self, point: usize, packet: FirstPacket, sent: Mono, is_extra: bool) {
        if sent < self.counts_from {
            return;
        }
        self.log.add(point, sent, packet == FirstPacket::Lost, is_extra);
        match (packet, &mut self.hosts[point]) {
            (FirstPacket::Lost, _) => self.lost_at = self.lost_at.max(Some(sent)),
            (FirstPacket::Answered(Some(us)), Some(host))
                if host.round_trips.len() < ROUND_TRIPS_MAX =>
            {
                host.round_trips.push(us);
            }
            _ => {}
        }
    }

    /// Discards the packets of an outage of the LAN or the line that has ended.
    pub fn discard_outage(&mut self, since: Mono, until: Mono) {
        self.log.remove_within(since..until);
        self.counts_from = self.counts_from.max(until);
        for host in self.hosts.iter_mut().flatten() {
            host.missed_echoes = 0;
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
        Some(match pace {
            Some(pace) => self.last_round.after(pace),
            None => self.measured_at.after(IDLE_PACE),
        })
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
        }
        let points: Vec<usize> = candidates.into_iter().map(|(point, _)| point).collect();
        let mut pings = Vec::new();
        for point in points.into_iter().take(if is_fast { 2 } else { 1 }) {
            let Some(host) = &mut self.hosts[point] else { continue };
            host.pinged_at = Some(now);
            pings.push(HopPing {
                destination: host.ip,
                ttl: ECHO_TTL,
                timeout: ECHO_TIMEOUT,
                sent: now,
                purpose: std::mem::replace(&mut purpose, Purpose::ExtraEcho),
            });
        }
        pings
    }

    /// Returns when the current period ends.
    pub fn period_end(&self) -> Option<Mono> {
        self.period.map(|(_, end)| end)
    }

    /// Assesses the loss. Returns the quality of the current period if that is over, or if the line
    /// has become degraded or has recovered.
    pub fn advance(&mut self, now: Mono) -> Option<Quality> {
        let period_end = self.period_end()?;
        let was_degraded = self.is_degraded();
        let has_recent_loss = self.lost_at.is_some_and(|at| now.since(at) <= RECOVERY);
        let is_eventful = has_recent_loss || was_degraded || self.is_in_doubt;
        let is_urgent =
            self.is_in_doubt || self.lost_at.is_some_and(|at| now.since(at) < 2 * SLOW_PACE);
        let pace = if is_urgent { FAST_PACE } else { SLOW_PACE };
        if is_eventful && now.since(self.assessed_at) >= pace {
            self.assess(now);
        }
        let has_hosts = self.hosts().next().is_some();
        if !has_hosts {
            self.degradation = None;
        }
        if now < period_end && self.is_degraded() == was_degraded {
            return None;
        }

        let quality = self.quality(now);
        self.log.mark_reported(now);
        for host in self.hosts.iter_mut().flatten() {
            host.round_trips.clear();
        }
        self.period = has_hosts.then_some((now, now.after(MINUTE)));
        quality
    }

    fn assess(&mut self, now: Mono) {
        let common = self.log.common(now);
        self.assessed_at = now;
        self.is_worse = common.is_worse;
        self.recent_losses = common.within(2 * MINUTE, now).map(|count| count.lost);
        let was_in_doubt = std::mem::take(&mut self.is_in_doubt);
        self.is_doubt_shared = false;
        if self.threshold.per_mille == 0 {
            self.degradation = None;
            return;
        }

        let threshold = self.threshold.per_mille as f64 / 1000.0;
        if let Some(degradation) = &mut self.degradation {
            let latest = Count::sum(&common.within(2 * MINUTE, now));
            if latest.lost >= CONFIRMING_LOST_MIN && latest.rate() >= threshold / 2.0 {
                degradation.lossy_at = common.last_loss().unwrap_or(now);
            }
            let recent = Count::sum(&common.within(RECOVERY, now));
            let is_low = recent.sent >= TELLING_SENT_MIN && recent.rate() < threshold / 2.0;
            if is_low && now.since(degradation.lossy_at) >= RECOVERY {
                self.degradation = None;
            }
        } else if WINDOWS.iter().any(|window| self.is_proven(&common, *window, threshold, now)) {
            let since = common.onset(threshold / 2.0).unwrap_or(now);
            self.degradation = Some(Degradation { since, lossy_at: now });
        } else if self.usable_points(now) >= 2 {
            for counts in [MINUTE, RECOVERY].map(|window| common.within(window, now)) {
                if Count::sum(&counts).rate() >= threshold * DOUBT_SHARE {
                    self.is_in_doubt = true;
                    self.is_doubt_shared |= counts.iter().filter(|n| n.lost > 0).count() >= 2;
                }
            }
            if was_in_doubt {
                self.is_in_doubt |= now.since(self.doubted_at) < DOUBT_MIN;
            } else {
                self.doubted_at = now;
            }
        }
    }

    /// Returns whether the packets within `window` prove a loss of at least `threshold`: together,
    /// at two points or more, and at every point that is measured well enough to deny it.
    fn is_proven(&self, common: &CommonLoss, window: Duration, threshold: f64, now: Mono) -> bool {
        let counts = common.within(window, now);
        let pooled = Count::sum(&counts);
        if pooled.rate() < threshold || pooled.evidence_above(threshold / 2.0) < POOLED_EVIDENCE_MIN
        {
            return false;
        }
        let is_unlimited = self.is_router_unlimited(window, now);
        let confirms = |point: usize| {
            let Count { sent, lost } = counts[point];
            lost >= CONFIRMING_LOST_MIN
                && sent >= CONFIRMING_SENT_MIN
                && (point != ROUTER || is_unlimited)
        };
        let recent = common.within(RECOVERY, now);
        // Without the router's word, the lossy hosts may just share a lossy hoster.
        let telling_sent_min = if confirms(ROUTER) { TELLING_SENT_MIN } else { 1 };
        let denies = |point: usize| {
            if self.is_pinged(point, now) {
                counts[point].evidence_above(threshold / 5.0) < POINT_EVIDENCE_MIN
            } else {
                recent[point].sent >= telling_sent_min && recent[point].lost == 0
            }
        };
        (0..POINTS).filter(|point| confirms(*point)).count() >= 2 && !(0..POINTS).any(denies)
    }

    /// Returns whether a point gets extra pings while the loss is in doubt.
    fn is_pinged(&self, point: usize, now: Mono) -> bool {
        let answers = match &self.hosts[point] {
            Some(host) => host.missed_echoes < OUTAGE_RUN_MIN,
            None => point == ROUTER && self.has_router(now),
        };
        answers && !self.is_worse[point]
    }

    /// Returns whether the router has shown within `window` that it doesn't limit its replies.
    fn is_router_unlimited(&self, window: Duration, now: Mono) -> bool {
        self.router_unlimited_at.is_some_and(|at| now.since(at) < window)
    }

    fn has_router(&self, now: Mono) -> bool {
        self.router_replied_at.is_some_and(|at| now.since(at) < MINUTE)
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
        let mut points = recent.iter().filter(|count| count.sent > 0).count();
        let is_router_suspect = self.is_in_doubt && recent[ROUTER].rate() > LIMITED_LOSS_MIN;
        if is_router_suspect && !self.is_router_unlimited(RECOVERY, now) {
            points -= 1;
        }
        let latencies = self.hosts().filter_map(|(_, host)| latency_of(&host.round_trips));
        let figures = LineQuality {
            ms: millis(now.since(began)),
            sent,
            lost,
            unconfirmed: points < 2,
            latency: latencies.min_by_key(|latency| (latency.jitter_us.is_none(), latency.p50_us)),
            degraded: None,
            degraded_per_mille: self.degradation.and_then(|period| period.loss_per_mille(&common)),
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

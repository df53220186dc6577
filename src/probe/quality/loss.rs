//! Estimates the packet loss that all *points* beyond the gateway have in common. The points are the
//! ISP's router and a few hosts.
//!
//! The lowest loss of any point would be the obvious estimate, but with a handful of packets per
//! point it is nearly always zero. The packets of all points are therefore pooled, after removing
//! those that are not the line's: outages, and the points that lose significantly more than another
//! one, such as a router that limits its replies or an overloaded server.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use crate::model::Mono;
use crate::model::symptom::PER_MILLION;

/// The number of points. A point is identified by its index.
pub(super) const POINTS: usize = 5;
/// The index of the ISP's router among the points. The hosts follow it.
pub(super) const ROUTER: usize = 0;
/// How long packets are kept. It takes this long to recognise a slightly lossy server at the default
/// probe interval.
const HISTORY: Duration = Duration::from_secs(900);
/// Maximum number of packets. This covers more than five minutes at the highest rate.
const PACKETS_MAX: usize = 4096;
/// Newer packets are ignored, because their replies are known before their losses.
pub(super) const SETTLED_AFTER: Duration = Duration::from_secs(6);
/// This many consecutive losses are an outage.
pub(super) const OUTAGE_RUN_MIN: usize = 5;
/// By how many standard deviations a point must lose more than another to be left out.
const WORSE_Z_MIN: f64 = 3.5;
/// By how many standard deviations the router must lose less than the hosts to be left out. Leaving
/// it out by mistake costs only some packets.
const CLEANER_Z_MIN: f64 = 2.0;
/// The fewest losses for which the normal approximation of that comparison is good enough.
const WORSE_LOST_MIN: u64 = 3;
/// The highest probability of all losses hitting one point by chance at which that point is left out.
const ALONE_BY_CHANCE_MAX: f64 = 0.02;
/// Consecutive losses at several points are a cut if, by chance, fewer such runs are expected.
const RUNS_BY_CHANCE_MAX: f64 = 0.05;
const MINUTE_US: u64 = 60_000_000;

/// What kind of packet was sent, and why.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Kind {
    /// Whether it was a ping that the agent sent to a host, rather than a probe or a connection.
    pub is_echo: bool,
    /// Whether it was only sent because the line seemed to be losing packets.
    pub is_extra: bool,
}

impl Kind {
    pub const REGULAR: Kind = Kind { is_echo: false, is_extra: false };
}

#[derive(Debug, Clone, Copy, Default)]
struct Packet {
    sent: Mono,
    point: u8,
    is_lost: bool,
    kind: Kind,
    /// Whether a quality record has included this packet.
    is_reported: bool,
    /// Whether that record left out its loss, which no second point had confirmed yet.
    is_deferred: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Count {
    pub sent: u64,
    pub lost: u64,
}

impl Count {
    fn of<'p>(packets: impl Iterator<Item = &'p Packet>) -> Count {
        let mut count = Count::default();
        packets.for_each(|packet| count.add(packet));
        count
    }

    fn add(&mut self, packet: &Packet) {
        self.sent += 1;
        self.lost += u64::from(packet.is_lost);
    }

    pub fn sum(counts: &[Count]) -> Count {
        let sent = counts.iter().map(|count| count.sent).sum();
        Count { sent, lost: counts.iter().map(|count| count.lost).sum() }
    }

    pub fn rate(self) -> f64 {
        self.lost as f64 / self.sent.max(1) as f64
    }

    pub fn per_million(self) -> u64 {
        PER_MILLION * self.lost / self.sent.max(1)
    }

    /// Returns the log-likelihood ratio of the observed loss against the lower loss `rate`, or 0 if
    /// the observed loss is not higher. By chance, it exceeds `x` with a probability below `e^-x`.
    pub fn evidence_above(self, rate: f64) -> f64 {
        let observed = self.rate();
        if observed <= rate {
            return 0.0;
        }
        let mut evidence = self.lost as f64 * ln(observed / rate);
        if self.lost < self.sent {
            evidence += (self.sent - self.lost) as f64 * ln((1.0 - observed) / (1.0 - rate));
        }
        evidence
    }
}

/// Returns the natural logarithm of a positive number. [`f64::ln`] would add 5 KiB of tables to the
/// static agent.
fn ln(x: f64) -> f64 {
    // Each square root halves the logarithm. Close to 1, it is about 2 (x - 1) / (x + 1).
    const HALVINGS: u32 = 20;
    let root = (0..HALVINGS).fold(x, |root, _| root.sqrt());
    f64::from(1_u32 << HALVINGS) * (2.0 - 4.0 / (root + 1.0))
}

/// The recent packets to all points, in the order in which they were sent.
#[derive(Debug, Default)]
pub(super) struct PacketLog {
    packets: VecDeque<Packet>,
}

impl PacketLog {
    pub fn add(&mut self, point: usize, sent: Mono, is_lost: bool, kind: Kind) {
        while self.packets.front().is_some_and(|oldest| sent.since(oldest.sent) > HISTORY)
            || self.packets.len() >= PACKETS_MAX
        {
            self.packets.pop_front();
        }
        let index = self.packets.partition_point(|packet| packet.sent <= sent);
        let packet = Packet { sent, point: point as u8, is_lost, kind, ..Packet::default() };
        self.packets.insert(index, packet);
    }

    pub fn remove_point(&mut self, point: usize) {
        self.packets.retain(|packet| usize::from(packet.point) != point);
    }

    /// Removes the packets that were sent during `period`.
    pub fn remove_within(&mut self, period: Range<Mono>) {
        self.packets.retain(|packet| !period.contains(&packet.sent));
    }

    /// Counts all settled packets to `point` within `window` before `now`.
    pub fn count(&self, point: usize, window: Duration, now: Mono) -> Count {
        let ages = SETTLED_AFTER..=window;
        Count::of(self.packets.iter().filter(|packet| {
            usize::from(packet.point) == point && ages.contains(&now.since(packet.sent))
        }))
    }

    /// Returns the packets that measure the line.
    pub fn common(&self, now: Mono) -> CommonLoss {
        let mut packets = self.measured(now);
        let spares_pings = spares_pings(&packets);
        packets.retain(|packet| !(spares_pings && packet.kind.is_echo));
        let minutes = packets.chunk_by(|a, b| a.sent.0 / MINUTE_US == b.sent.0 / MINUTE_US);
        let minutes: Vec<[Count; POINTS]> = minutes.map(count_by_point).collect();
        // A clean router doesn't outvote a host, so points are only compared with hosts.
        let is_worse: [bool; POINTS] = std::array::from_fn(|point| {
            let mut hosts = (ROUTER + 1..POINTS).filter(|host| *host != point);
            hosts.any(|host| {
                loses_more(minutes.iter().map(|counts| [counts[point], counts[host]]), WORSE_Z_MIN)
            })
        });
        let hosts_and_router = minutes.iter().map(|counts| {
            let hosts = (ROUTER + 1..POINTS).filter(|host| !is_worse[*host]);
            let pooled = hosts.fold(Count::default(), |sum, host| Count::sum(&[sum, counts[host]]));
            [pooled, counts[ROUTER]]
        });
        let mut is_left_out = is_worse;
        is_left_out[ROUTER] |= loses_more(hosts_and_router, CLEANER_Z_MIN);
        packets.retain(|packet| !is_left_out[usize::from(packet.point)]);
        CommonLoss { packets, is_worse, spares_pings }
    }

    /// Marks the packets that [`CommonLoss::unreported`] counts at `now` as reported.
    pub fn mark_reported(&mut self, now: Mono) {
        let deferred = self.common(now).deferred_losses();
        let mut last = [None; POINTS];
        for packet in self.measured(now) {
            last[usize::from(packet.point)] = Some(packet.sent);
        }
        for packet in &mut self.packets {
            let is_pending = !packet.is_reported || packet.is_deferred;
            packet.is_deferred = is_pending && packet.is_lost && deferred.contains(&packet.sent);
            packet.is_reported |= Some(packet.sent) <= last[usize::from(packet.point)];
        }
    }

    /// Returns when `point` first lost a packet in the `window` before `at` or since, unless it lost
    /// all of them. The router's extra pings are ignored, because they may exceed its rate limit.
    pub fn first_partial_loss(&self, point: usize, window: Duration, at: Mono) -> Option<Mono> {
        let first = self.packets.partition_point(|packet| at.since(packet.sent) > window);
        let mut packets = self.packets.range(first..).filter(|packet| {
            usize::from(packet.point) == point && !(point == ROUTER && packet.kind.is_extra)
        });
        let loss = packets.clone().find(|packet| packet.is_lost)?;
        packets.any(|packet| !packet.is_lost).then_some(loss.sent)
    }

    /// Returns the settled packets, without outages and without losses that may become one.
    fn measured(&self, now: Mono) -> Vec<Packet> {
        let settled = self.packets.iter().filter(|packet| now.since(packet.sent) >= SETTLED_AFTER);
        let packets: Vec<Packet> = settled.copied().collect();
        let mut is_kept = Vec::with_capacity(packets.len());
        for run in packets.chunk_by(|a, b| a.is_lost == b.is_lost) {
            is_kept.extend(std::iter::repeat_n(!is_line_outage(run.iter()), run.len()));
        }

        // The router may keep replying while everything behind it is cut off.
        let mut to_hosts: Vec<usize> = (0..packets.len()).collect();
        to_hosts.retain(|index| usize::from(packets[*index].point) != ROUTER);
        for run in to_hosts.chunk_by(|a, b| packets[*a].is_lost == packets[*b].is_lost) {
            if is_line_outage(run.iter().map(|index| &packets[*index])) {
                run.iter().for_each(|lost| is_kept[*lost] = false);
            }
        }

        let mut runs: [Vec<usize>; POINTS] = Default::default();
        for (index, packet) in packets.iter().enumerate() {
            let run = &mut runs[usize::from(packet.point)];
            if packet.is_lost {
                run.push(index);
                continue;
            }
            if run.len() >= OUTAGE_RUN_MIN {
                // Remove the reply too, or a router that rarely replies would seem free of loss.
                is_kept[index] = false;
                run.iter().for_each(|lost| is_kept[*lost] = false);
            }
            run.clear();
        }
        runs.iter().flatten().for_each(|lost| is_kept[*lost] = false);

        let marked = packets.into_iter().zip(is_kept);
        marked.filter_map(|(packet, is_kept)| is_kept.then_some(packet)).collect()
    }
}

/// Returns whether consecutive packets show an outage of the line: many are lost, and at least two
/// points lose more than one.
fn is_line_outage<'p>(run: impl ExactSizeIterator<Item = &'p Packet>) -> bool {
    run.len() >= OUTAGE_RUN_MIN
        && count_by_point(run).iter().filter(|count| count.lost >= 2).count() >= 2
}

fn count_by_point<'p>(packets: impl IntoIterator<Item = &'p Packet>) -> [Count; POINTS] {
    let mut counts = [Count::default(); POINTS];
    for packet in packets {
        counts[usize::from(packet.point)].add(packet);
    }
    counts
}

/// Returns whether several hosts lose probes while pings get through, as on a bundle of links with a
/// dead member.
fn spares_pings(packets: &[Packet]) -> bool {
    let mut lost_probes = [0; POINTS];
    let mut minutes = Vec::new();
    for minute in packets.chunk_by(|a, b| a.sent.0 / MINUTE_US == b.sent.0 / MINUTE_US) {
        let mut counts = [Count::default(); 2];
        for packet in minute.iter().filter(|packet| usize::from(packet.point) != ROUTER) {
            counts[usize::from(packet.kind.is_echo)].add(packet);
            lost_probes[usize::from(packet.point)] +=
                u64::from(packet.is_lost && !packet.kind.is_echo);
        }
        minutes.push(counts);
    }
    lost_probes.iter().filter(|lost| **lost >= 2).count() >= 2
        && loses_more(minutes.into_iter(), WORSE_Z_MIN)
}

/// Returns whether the first of two points loses more than the second, by `z_min` standard deviations.
///
/// They are compared minute by minute (the Mantel-Haenszel test). Their totals are not comparable,
/// because some points get extra pings just when the line is losing packets.
pub(super) fn loses_more(minutes: impl Iterator<Item = [Count; 2]>, z_min: f64) -> bool {
    let mut lost = 0;
    let mut expected = 0.0;
    let mut variance = 0.0;
    for [first, second] in minutes.filter(|counts| counts.iter().all(|count| count.sent > 0)) {
        let both = Count::sum(&[first, second]);
        let share = first.sent as f64 / both.sent as f64;
        lost += first.lost;
        expected += share * both.lost as f64;
        variance += share * (1.0 - share) * (both.lost * (both.sent - both.lost)) as f64
            / (both.sent - 1) as f64;
    }
    lost >= WORSE_LOST_MIN && lost as f64 - expected > z_min * variance.sqrt()
}

/// Returns whether consecutive packets with the same fate are losses at more than one point.
fn may_be_cut(run: &[Packet]) -> bool {
    run[0].is_lost && run.iter().any(|packet| packet.point != run[0].point)
}

/// Losses that have all hit the same one of several points.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LoneLoss {
    /// They may be the line's, but no second point has confirmed that yet.
    Undecided,
    /// There are too many for chance. This shows sooner than a significant difference between two
    /// points.
    LossyPoint(usize),
}

impl LoneLoss {
    fn find(packets: &[Packet]) -> Option<LoneLoss> {
        let counts = count_by_point(packets);
        let all = Count::sum(&counts);
        let point = counts
            .iter()
            .position(|count| count.lost > 0 && count.lost == all.lost && count.sent < all.sent)?;
        let share = counts[point].sent as f64 / all.sent as f64;
        let is_chance = share.powi(all.lost as i32) >= ALONE_BY_CHANCE_MAX;
        Some(if is_chance { LoneLoss::Undecided } else { LoneLoss::LossyPoint(point) })
    }
}

/// The recent packets that measure the line.
#[derive(Debug)]
pub(super) struct CommonLoss {
    packets: Vec<Packet>,
    /// For each point, whether it is left out because it loses more than a host.
    pub is_worse: [bool; POINTS],
    /// Whether the pings of hosts are left out, because the loss doesn't affect them.
    pub spares_pings: bool,
}

impl CommonLoss {
    /// Counts each point's packets within `window` before `now`.
    pub fn within(&self, window: Duration, now: Mono) -> [Count; POINTS] {
        let first = self.packets.partition_point(|packet| now.since(packet.sent) > window);
        count_by_point(&self.packets[first..])
    }

    /// Counts the packets that were sent after `from` and up to `until`, but at most `window`
    /// before `until`.
    pub fn between(&self, from: Mono, until: Mono, window: Duration) -> Count {
        Count::of(self.packets.iter().filter(|packet| {
            from < packet.sent && packet.sent <= until && until.since(packet.sent) <= window
        }))
    }

    /// Counts the packets that no quality record has included yet.
    ///
    /// Unless the line `is_degraded`, that leaves out the extra pings, because they continue until
    /// the loss looks low, which would bias the figure.
    pub fn unreported(&self, is_degraded: bool) -> Count {
        let mut packets = if is_degraded { self.packets.clone() } else { self.without_cuts() };
        let lone_loss = LoneLoss::find(&packets);
        packets.retain(|packet| {
            lone_loss != Some(LoneLoss::LossyPoint(packet.point.into()))
                && (is_degraded || !packet.kind.is_extra)
        });
        let sent = packets.iter().filter(|packet| !packet.is_reported).count() as u64;
        packets.retain(|packet| packet.is_lost && (!packet.is_reported || packet.is_deferred));
        let lost = if lone_loss == Some(LoneLoss::Undecided) { 0 } else { packets.len() as u64 };
        Count { sent: sent.max(lost), lost }
    }

    /// Returns the send times of the losses that will count once a second point confirms them.
    fn deferred_losses(&self) -> Vec<Mono> {
        let packets = self.without_cuts();
        if LoneLoss::find(&packets) != Some(LoneLoss::Undecided) {
            return Vec::new();
        }
        packets.iter().filter(|packet| packet.is_lost).map(|packet| packet.sent).collect()
    }

    /// Returns the packets without those of cuts that were too short to be found in any other way:
    /// consecutive losses at several points, which the remaining loss can't explain.
    fn without_cuts(&self) -> Vec<Packet> {
        let runs = || self.packets.chunk_by(|a, b| a.is_lost == b.is_lost);
        let rate = Count::of(runs().filter(|run| !may_be_cut(run)).flatten()).rate();
        let kept = runs().filter(|run| {
            let expected = self.packets.len() as f64 * rate.powi(run.len() as i32);
            !may_be_cut(run) || expected >= RUNS_BY_CHANCE_MAX
        });
        kept.flatten().copied().collect()
    }

    pub fn last_loss(&self) -> Option<Mono> {
        self.packets.iter().rfind(|packet| packet.is_lost).map(|packet| packet.sent)
    }

    /// Estimates when the loss rose above `rate`: at the start of the latest stretch of packets
    /// with the strongest evidence for it.
    pub fn onset(&self, rate: f64) -> Option<Mono> {
        let mut count = Count::default();
        let mut strongest = 0.0;
        let mut onset = None;
        for packet in self.packets.iter().rev() {
            count.add(packet);
            // An answered packet only weakens the evidence.
            if !packet.is_lost {
                continue;
            }
            let evidence = count.evidence_above(rate);
            if evidence > strongest {
                strongest = evidence;
                onset = Some(packet.sent);
            }
        }
        onset
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_logarithm_agrees_with_that_of_std() {
        for x in [1e-9_f64, 0.001, 0.5, 0.999, 1.0, 1.001, 2.0, 10.0, 1e3, 1e9] {
            assert!((ln(x) - x.ln()).abs() < 1e-8, "{x}: {}", ln(x));
        }
    }

    /// Returns the common loss of points whose packets are `.` (answered) or `x` (lost). Each point
    /// is sent one packet a second.
    fn common(points: &[&str]) -> Count {
        let mut log = PacketLog::default();
        for (point, packets) in points.iter().enumerate() {
            for (second, packet) in (0..).zip(packets.chars()) {
                log.add(
                    point,
                    Mono(second * 1_000_000 + point as u64),
                    packet == 'x',
                    Kind::REGULAR,
                );
            }
        }
        log.common(Mono(100_000_000)).unreported(false)
    }

    #[test]
    fn only_loss_that_the_points_share_counts() {
        let clean = ".....................";
        for (name, points, sent, lost) in [
            ("shared loss", &["..x...x...", ".x......x."][..], 20, 4),
            ("a rate limit", &["xx.xx.xx.xx.xx.xx.xx.", clean], 21, 0),
            ("a strict rate limit", &["xxxxxx.xxxxxx.", "..x...x..."], 10, 2),
            ("a host's outage", &["..........", "..xxxxx..."], 14, 0),
            ("an outage that may follow", &["......xx", "......xx"], 12, 0),
            ("a cut behind the router", &["......", ".xxx..", ".xxx.."], 12, 0),
            ("a short cut", &["...xxx....", "...xxx...."], 14, 0),
            ("two very short cuts", &["..x....x..", "..x....x.."], 16, 0),
        ] {
            assert_eq!(common(points), Count { sent, lost }, "{name}");
        }
    }

    #[test]
    fn a_loss_at_the_end_of_a_period_is_reported_in_the_next() {
        let now = Mono(100_000_000);
        let mut log = PacketLog::default();
        log.add(0, Mono(1), false, Kind::REGULAR);
        log.add(0, Mono(2), true, Kind::REGULAR);
        log.mark_reported(now);
        log.add(0, Mono(3), false, Kind::REGULAR);
        assert_eq!(log.common(now).unreported(false), Count { sent: 2, lost: 1 });
    }

    #[test]
    fn a_loss_is_reported_once_a_second_point_confirms_it() {
        let mut log = PacketLog::default();
        let mut reported = Vec::new();
        for (minute, lossy) in (0..).zip([Some(1), None, Some(0), None]) {
            for (round, point) in (0..6).flat_map(|round| [(round, 0), (round, 1)]) {
                let sent = Mono(minute * MINUTE_US + round * 10_000_000 + point as u64);
                log.add(point, sent, round == 2 && lossy == Some(point), Kind::REGULAR);
            }
            let now = Mono((minute + 1) * MINUTE_US);
            let Count { sent, lost } = log.common(now).unreported(false);
            reported.push((lost, sent));
            log.mark_reported(now);
        }
        assert_eq!(reported, [(0, 12), (0, 12), (2, 12), (0, 12)]);
    }

    #[test]
    fn loss_at_one_point_alone_is_not_reported() {
        for (losses, reported) in [
            (&[(1, 1), (3, 1), (5, 1)][..], 0),
            (&[(1, 1), (3, 1)], 0),
            (&[(1, 1), (3, 2), (5, 1)], 3),
        ] {
            let mut log = PacketLog::default();
            for round in 0..12 {
                for point in 0..4 {
                    log.add(
                        point,
                        Mono(round * 4_000_000),
                        losses.contains(&(round, point)),
                        Kind::REGULAR,
                    );
                }
            }
            assert_eq!(log.common(Mono(MINUTE_US)).unreported(false).lost, reported, "{losses:?}");
        }
    }
}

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
const SETTLED_AFTER: Duration = Duration::from_secs(3);
/// This many consecutive losses are an outage.
pub(super) const OUTAGE_RUN_MIN: usize = 5;
/// By how many standard deviations a point must lose more than another to be left out.
const WORSE_Z_MIN: f64 = 3.5;
/// The fewest losses for which the normal approximation of that comparison is good enough.
const WORSE_LOST_MIN: u64 = 3;
/// The highest probability of all losses hitting one point by chance at which that point is left out.
const ALONE_BY_CHANCE_MAX: f64 = 0.02;
const MINUTE_US: u64 = 60_000_000;

#[derive(Debug, Clone, Copy)]
struct Packet {
    sent: Mono,
    point: u8,
    is_lost: bool,
    /// Whether the packet was only sent because the line seemed to be losing packets.
    is_extra: bool,
    /// Whether a quality record has included this packet.
    is_reported: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Count {
    pub sent: u64,
    pub lost: u64,
}

impl Count {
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

    /// Returns the log-likelihood ratio of the observed loss against the lower loss `rate`, or 0 if
    /// the observed loss is not higher. By chance, it exceeds `x` with a probability below `e^-x`.
    pub fn evidence_above(self, rate: f64) -> f64 {
        let observed = self.rate();
        if observed <= rate {
            return 0.0;
        }
        let mut evidence = self.lost as f64 * (observed / rate).ln();
        if self.lost < self.sent {
            evidence += (self.sent - self.lost) as f64 * ((1.0 - observed) / (1.0 - rate)).ln();
        }
        evidence
    }
}

/// The recent packets to all points, in the order in which they were sent.
#[derive(Debug, Default)]
pub(super) struct PacketLog {
    packets: VecDeque<Packet>,
}

impl PacketLog {
    pub fn add(&mut self, point: usize, sent: Mono, is_lost: bool, is_extra: bool) {
        while self.packets.front().is_some_and(|oldest| sent.since(oldest.sent) > HISTORY)
            || self.packets.len() >= PACKETS_MAX
        {
            self.packets.pop_front();
        }
        let index = self.packets.partition_point(|packet| packet.sent <= sent);
        let packet = Packet { sent, point: point as u8, is_lost, is_extra, is_reported: false };
        self.packets.insert(index, packet);
    }

    pub fn remove_point(&mut self, point: usize) {
        self.packets.retain(|packet| usize::from(packet.point) != point);
    }

    /// Removes the packets that were sent during `period`.
    pub fn remove_within(&mut self, period: Range<Mono>) {
        self.packets.retain(|packet| !period.contains(&packet.sent));
    }

    /// Returns the packets that measure the line.
    pub fn common(&self, now: Mono) -> CommonLoss {
        let mut packets = self.measured(now);
        let is_worse = find_worse_points(&packets);
        packets.retain(|packet| !is_worse[usize::from(packet.point)]);
        CommonLoss { packets, is_worse }
    }

    /// Marks the packets that [`CommonLoss::unreported`] counts at `now` as reported.
    pub fn mark_reported(&mut self, now: Mono) {
        let mut last = [None; POINTS];
        for packet in self.measured(now) {
            last[usize::from(packet.point)] = Some(packet.sent);
        }
        for packet in &mut self.packets {
            packet.is_reported |= Some(packet.sent) <= last[usize::from(packet.point)];
        }
    }

    /// Returns the settled packets, without outages and without losses that may become one.
    fn measured(&self, now: Mono) -> Vec<Packet> {
        let settled = self.packets.iter().filter(|packet| now.since(packet.sent) >= SETTLED_AFTER);
        let packets: Vec<Packet> = settled.copied().collect();
        let mut is_kept = Vec::with_capacity(packets.len());
        for run in packets.chunk_by(|a, b| a.is_lost == b.is_lost) {
            is_kept.extend(std::iter::repeat_n(!is_line_outage(run), run.len()));
        }

        // The router may keep replying while everything behind it is cut off.
        let to_hosts: Vec<usize> = (0..packets.len())
            .filter(|index| usize::from(packets[*index].point) != ROUTER)
            .collect();
        for run in to_hosts.chunk_by(|a, b| packets[*a].is_lost == packets[*b].is_lost) {
            let is_long = run.len() >= OUTAGE_RUN_MIN && packets[run[0]].is_lost;
            if is_long
                && is_line_outage(&run.iter().map(|index| packets[*index]).collect::<Vec<_>>())
            {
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
fn is_line_outage(run: &[Packet]) -> bool {
    run.len() >= OUTAGE_RUN_MIN
        && count_by_point(run).iter().filter(|count| count.lost >= 2).count() >= 2
}

fn count_by_point(packets: &[Packet]) -> [Count; POINTS] {
    let mut counts = [Count::default(); POINTS];
    for packet in packets {
        counts[usize::from(packet.point)].add(packet);
    }
    counts
}

/// Returns for each point whether it loses significantly more than some other point.
fn find_worse_points(packets: &[Packet]) -> [bool; POINTS] {
    let minutes = packets.chunk_by(|a, b| a.sent.0 / MINUTE_US == b.sent.0 / MINUTE_US);
    let minutes: Vec<[Count; POINTS]> = minutes.map(count_by_point).collect();
    std::array::from_fn(|point| {
        (0..POINTS).any(|other| other != point && loses_more(&minutes, point, other))
    })
}

/// Compares two points minute by minute (the Mantel-Haenszel test). Their totals are not comparable,
/// because some points get extra pings just when the line is losing packets.
fn loses_more(minutes: &[[Count; POINTS]], point: usize, other: usize) -> bool {
    let mut lost = 0;
    let mut expected = 0.0;
    let mut variance = 0.0;
    for counts in minutes.iter().filter(|counts| counts[point].sent > 0 && counts[other].sent > 0) {
        let both = Count::sum(&[counts[point], counts[other]]);
        let share = counts[point].sent as f64 / both.sent as f64;
        lost += counts[point].lost;
        expected += share * both.lost as f64;
        variance += share * (1.0 - share) * (both.lost * (both.sent - both.lost)) as f64
            / (both.sent - 1) as f64;
    }
    lost >= WORSE_LOST_MIN && lost as f64 - expected > WORSE_Z_MIN * variance.sqrt()
}

/// The recent packets that measure the line.
#[derive(Debug)]
pub(super) struct CommonLoss {
    packets: Vec<Packet>,
    /// For each point, whether it is left out because it loses more than another.
    pub is_worse: [bool; POINTS],
}

impl CommonLoss {
    /// Counts each point's packets within `window` before `now`.
    pub fn within(&self, window: Duration, now: Mono) -> [Count; POINTS] {
        let first = self.packets.partition_point(|packet| now.since(packet.sent) > window);
        count_by_point(&self.packets[first..])
    }

    /// Counts the packets that no quality record has included yet.
    pub fn unreported(&self, with_extra: bool) -> Count {
        let lossy_alone = self.lossy_alone();
        let mut count = Count::default();
        for packet in
            self.packets.iter().filter(|packet| Some(usize::from(packet.point)) != lossy_alone)
        {
            if !packet.is_reported && (with_extra || !packet.is_extra) {
                count.add(packet);
            }
        }
        count
    }

    /// Returns the point that has had all the losses, if that is unlikely to be chance. It shows
    /// sooner than a significant difference between two points.
    fn lossy_alone(&self) -> Option<usize> {
        let counts = count_by_point(&self.packets);
        let all = Count::sum(&counts);
        counts.iter().position(|count| {
            let share = count.sent as f64 / all.sent as f64;
            count.lost == all.lost && share.powf(count.lost as f64) < ALONE_BY_CHANCE_MAX
        })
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

    /// Returns the common loss of points whose packets are `.` (answered) or `x` (lost). Each point
    /// is sent one packet a second.
    fn common(points: &[&str]) -> Count {
        let mut log = PacketLog::default();
        for (point, packets) in points.iter().enumerate() {
            for (second, packet) in (0..).zip(packets.chars()) {
                log.add(point, Mono(second * 1_000_000 + point as u64), packet == 'x', false);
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
        ] {
            assert_eq!(common(points), Count { sent, lost }, "{name}");
        }
    }

    #[test]
    fn a_loss_at_the_end_of_a_period_is_reported_in_the_next() {
        let now = Mono(100_000_000);
        let mut log = PacketLog::default();
        log.add(0, Mono(1), false, false);
        log.add(0, Mono(2), true, false);
        log.mark_reported(now);
        log.add(0, Mono(3), false, false);
        assert_eq!(log.common(now).unreported(false), Count { sent: 2, lost: 1 });
    }

    #[test]
    fn loss_at_one_point_alone_is_not_reported() {
        for (losses, reported) in [
            (&[(1, 1), (3, 1), (5, 1)][..], 0),
            (&[(1, 1), (3, 1)], 2),
            (&[(1, 1), (3, 2), (5, 1)], 3),
        ] {
            let mut log = PacketLog::default();
            for round in 0..12 {
                for point in 0..4 {
                    log.add(
                        point,
                        Mono(round * 4_000_000),
                        losses.contains(&(round, point)),
                        false,
                    );
                }
            }
            assert_eq!(log.common(Mono(MINUTE_US)).unreported(false).lost, reported, "{losses:?}");
        }
    }
}

//! Decides whom to ping when, and keeps all extra pings within one budget of traffic.
//!
//! *Samples* go to the hosts in turn, and are no evidence about a failure. *Rounds* are: they go to the
//! hosts that have lost the least, because a single host without loss clears the line, and to the routers.
//! A ping of either kind postpones the next sample.

use std::net::IpAddr;
use std::time::Duration;

use super::hosts::{Host, Hosts};
use super::symptoms::SymptomWatch;
use crate::model::Mono;
use crate::model::symptom::Symptom;
use crate::probe::hop::{HopPing, Purpose};

/// The time between samples, and between rounds while heavy loss is likely.
pub(super) const FAST_PACE: Duration = Duration::from_secs(1);
/// The time between samples once loss or drop-outs have been found.
const RELAXED_PACE: Duration = Duration::from_millis(2200);
/// The time between rounds while heavy loss is proven or merely suspected, and the longest between samples.
const SLOW_PACE: Duration = Duration::from_secs(5);
/// If no probe has measured any host for this long, one is pinged.
const IDLE_PACE: Duration = Duration::from_secs(20);
/// How often a host is pinged if only its latency is of interest.
const TIMING_INTERVAL: Duration = Duration::from_secs(30);
/// The shortest time between samples of the ISP's router, which may limit its replies.
const ROUTER_INTERVAL: Duration = Duration::from_secs(10);

/// The traffic that extra pings may use in the long run. This is 124 MB a month.
const BYTES_PER_SECOND: u64 = 48;
/// How far ahead samples may spend that, which allows for 17 hours of sampling once a second.
const CREDIT: Duration = Duration::from_hours(24);
/// How much further fast rounds may, so that a spent budget doesn't delay the proof of heavy loss.
const RESERVE: Duration = Duration::from_hours(2);
/// The bytes of a ping and its reply, with their Ethernet headers.
const IPV4_PING_BYTES: u64 = 2 * 58;
const IPV6_PING_BYTES: u64 = 2 * 78;

#[derive(Debug, Default)]
pub(super) struct Sampler {
    /// Each extra ping moves this time ahead by its share of the budget.
    paid_until: Mono,
    pub last_round: Mono,
    /// When a host was last measured by a probe or a regular ping.
    pub measured_at: Mono,
    /// Whether one round was requested to test the line.
    pub wants_round: bool,
    /// The address at which the gateway answers pings.
    pub gateway: Option<IpAddr>,
    /// The latest ping that the ISP's router answered, and when that was last repeated as a sample.
    pub router_ping: Option<HopPing>,
    router_sampled_at: Mono,
}

impl Sampler {
    /// Charges the budget for a ping towards `destination`. Slow rounds are sent even if it is used up,
    /// and never run up a debt that would take the reserve.
    pub fn charge(&mut self, destination: IpAddr, watch: &SymptomWatch, now: Mono) {
        let bytes = if destination.is_ipv6() { IPV6_PING_BYTES } else { IPV4_PING_BYTES };
        let cost = Duration::from_millis(1000 * bytes / BYTES_PER_SECOND);
        if self.paid_until.since(now) < CREDIT + RESERVE / 2
            || self.round_pace(watch) == Some(FAST_PACE)
        {
            self.paid_until = self.paid_until.max(now).after(cost);
        }
    }

    /// Returns the time between rounds, while heavy loss is suspected or proven.
    pub fn round_pace(&self, watch: &SymptomWatch) -> Option<Duration> {
        let is_fast = watch.suspicion.is_some_and(|suspicion| suspicion.is_likely)
            && !watch.budget.is_enforced()
            && self.paid_until.since(self.last_round) < CREDIT + RESERVE;
        if is_fast {
            return Some(FAST_PACE);
        }
        (watch.suspicion.is_some() || watch.heavy_loss().is_some()).then_some(SLOW_PACE)
    }

    /// Returns when the next round is due.
    pub fn round_at(&self, watch: &SymptomWatch) -> Mono {
        let pace = if self.wants_round { Some(FAST_PACE) } else { self.round_pace(watch) };
        match pace {
            Some(pace) => self.last_round.after(pace).max(watch.budget.free_at()),
            None => self.measured_at.after(IDLE_PACE),
        }
    }

    /// Returns the pings of hosts for the round that is due.
    pub fn take_round(
        &mut self,
        hosts: &mut Hosts,
        watch: &SymptomWatch,
        now: Mono,
    ) -> Vec<HopPing> {
        let pace = self.round_pace(watch);
        let is_fast = std::mem::take(&mut self.wants_round) || pace == Some(FAST_PACE);
        self.last_round = now;
        let mut pings: Vec<HopPing> = Vec::new();
        for _ in 0..if is_fast { 2 } else { 1 } {
            let candidates = hosts.iter().filter(|(_, host)| {
                host.pingable_at() <= now && pings.iter().all(|ping| ping.destination != host.ip)
            });
            let best = candidates.min_by_key(|(point, host)| {
                let turn = (pace.is_some() || is_fast)
                    .then_some((watch.recent_losses[*point], host.pinged_at));
                (watch.outliers[*point], turn)
            });
            let Some((point, _)) = best else { break };
            let is_regular = pings.is_empty() && now.since(self.measured_at) >= IDLE_PACE;
            let purpose = if is_regular { Purpose::Echo } else { Purpose::ExtraEcho };
            pings.extend(hosts.ping(point, purpose, now));
        }
        if now.since(self.measured_at) >= IDLE_PACE {
            self.measured_at = now;
        }
        pings
    }

    /// Returns when the next sample is due, and the point of its host.
    pub fn next_sample(&self, hosts: &Hosts, watch: &SymptomWatch) -> Option<(Mono, usize)> {
        let last = hosts.last_pinged_at();
        let may_be_gap = watch.episodes[Symptom::DropOuts].is_some()
            && (watch.answered_at..last).contains(&watch.prompt_at);
        let pace =
            if watch.has_sampled_symptom() && !may_be_gap { RELAXED_PACE } else { FAST_PACE };
        let affordable_at = self.paid_until.before(CREDIT).min(last.after(SLOW_PACE));
        let earliest = last.after(pace).max(affordable_at).max(watch.budget.free_at());
        let due = hosts.iter().filter_map(|(point, host)| {
            Some((sample_due(point, host, watch, earliest)?, host.pinged_at, point))
        });
        due.min().map(|(at, _, point)| (at, point))
    }

    /// Returns the sample that is due, if any. During sampling, the gateway is pinged at the same time,
    /// which shows whether a gap is the LAN's.
    pub fn take_samples(
        &mut self,
        hosts: &mut Hosts,
        watch: &SymptomWatch,
        now: Mono,
    ) -> Vec<HopPing> {
        let Some((_, point)) = self.next_sample(hosts, watch).filter(|(at, _)| *at <= now) else {
            return Vec::new();
        };
        let is_new_silence =
            (self.router_sampled_at..hosts.last_pinged_at()).contains(&watch.answered_at);
        let mut pings = Vec::from_iter(hosts.ping(point, Purpose::Sample, now));
        // The router's regular pings are too rare to show whether it shares short gaps. A sample may use
        // up the reply to one of them, so it is only sent where nothing else can place a gap.
        if is_new_silence
            && hosts.are_all_managers()
            && now.since(self.router_sampled_at) >= ROUTER_INTERVAL
        {
            self.router_sampled_at = now;
            let regular = self.router_ping.filter(|ping| !ping.is_direct());
            pings.extend(regular.map(|ping| HopPing {
                sent: now,
                purpose: Purpose::Sample,
                ..ping
            }));
        }
        if let Some(gateway) = self.gateway.filter(|_| watch.is_sampling(now)) {
            pings.push(HopPing::direct(gateway, Purpose::Sample, now));
        }
        pings
    }
}

/// Returns when the `host` at `point` should be sampled, or `None` if there is no reason to.
fn sample_due(point: usize, host: &Host, watch: &SymptomWatch, earliest: Mono) -> Option<Mono> {
    let earliest = earliest.max(host.pingable_at());
    let is_wanted =
        watch.is_sampling(earliest.max(watch.judged_at)) || watch.is_recovering(watch.judged_at);
    if is_wanted && !watch.outliers[point] {
        return Some(earliest);
    }

    watch.settings.grade(Symptom::Latency)?;
    let timed_at = if watch.latency.is_suspicious() {
        host.pinged_at
    } else if watch.latency.usual.to(host.ip).is_none() && !watch.settings.is_backup {
        host.pinged_at.max(host.latest_us.map(|_| host.timed_at))
    } else {
        return None;
    };
    Some(timed_at.map_or(earliest, |at| earliest.max(at.after(TIMING_INTERVAL))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::line::quality::heavy_loss::Suspicion;

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn a_month_of_sampling_stays_within_the_budget_and_leaves_enough_to_prove_heavy_loss() {
        for (address, bytes) in crate::sim::sample([("192.0.2.1", 116), ("2001:db8::1", 156)]) {
            let ip = address.parse().unwrap();
            let mut now = Mono(0);
            let mut hosts = Hosts::default();
            hosts.add(ip, false, now);
            let mut watch = SymptomWatch::default();
            let suspicion = Suspicion { since: now, is_shared: true, is_likely: false };
            watch.suspicion = Some(suspicion);
            let mut sampler = Sampler::default();
            let mut total = 0;
            while now.since(Mono(0)) < Duration::from_hours(31 * 24) {
                now = sampler.next_sample(&hosts, &watch).unwrap().0;
                hosts.ping(1, Purpose::Sample, now);
                sampler.charge(ip, &watch, now);
                total += bytes;
            }
            assert!((120_000_000..140_000_000).contains(&total), "{address}: {total}");

            watch.suspicion = Some(Suspicion { is_likely: true, ..suspicion });
            sampler.last_round = now;
            let mut pings = 0;
            while sampler.round_pace(&watch) == Some(FAST_PACE) {
                sampler.charge(ip, &watch, now);
                pings += 1;
            }
            assert!((900..4000).contains(&pings), "{address}: {pings}");
        }
    }
}

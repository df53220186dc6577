//! Finds high latency: five of the last ten minutes in which every host was slow.
//!
//! Minutes are counted instead of samples, because the agent samples faster when something is wrong.

use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use super::hosts::Hosts;
use super::samples::{GATEWAY, MINUTE, ROUTER, Sample, SampleLog, median, median_us, of_point};
use super::sighting::{Origin, RouterShare, Sighting, locate};
use super::usual::UsualLatency;
use crate::model::Mono;
use crate::model::symptom::{SymptomSettings, slow_above_us};

const SLOW_MINUTES_MIN: usize = 5;
const COUNTED_FOR: Duration = Duration::from_mins(10);
/// A first usual value takes this many round trips, which span this long, within [`COUNTED_FOR`].
const LEARNING_SAMPLES_MIN: usize = 3;
const LEARNING_SPAN_MIN: Duration = Duration::from_secs(80);
/// A router that takes this much longer than the hosts behind it is just slow to reply.
const SLUGGISH_US: u64 = 50_000;

/// The median round-trip time to one host in one minute, and its usual one.
#[derive(Debug, Clone, Copy)]
struct Reading {
    point: usize,
    ip: IpAddr,
    us: u64,
    usual_us: u64,
}

/// What the readings of a minute say about the line.
#[derive(Debug, Clone, Copy)]
struct Summary {
    /// The latency to the nearest host, and its usual value.
    us: u64,
    usual_us: u64,
    /// Whether the typical host exceeded the learned limit, and none came close to its usual value.
    /// Every host must have slowed, because a slow line affects them all.
    is_unusual: bool,
}

impl Summary {
    fn of(readings: &[Reading]) -> Option<Summary> {
        let us = readings.iter().map(|reading| reading.us).min()?;
        let usual_us = readings.iter().map(|reading| reading.usual_us).min()?;
        let tolerated_us = slow_above_us(usual_us) - usual_us;
        let delays: Vec<u64> =
            readings.iter().map(|it| it.us.saturating_sub(it.usual_us)).collect();
        let is_shared = delays.iter().all(|delay_us| *delay_us > tolerated_us / 2);
        Some(Summary { us, usual_us, is_unusual: is_shared && median(delays)? > tolerated_us })
    }

    fn is_slow(self, settings: SymptomSettings) -> bool {
        match settings.latency_limit_us {
            Some(limit_us) => limit_us > 0 && self.us > limit_us,
            None => self.is_unusual,
        }
    }

    /// Judges a router whose replies took `router_us` in this slow minute.
    fn share_of(self, router_us: Option<u64>) -> RouterShare {
        // A fixed limit may be below the usual value.
        let delay_us = self.us.saturating_sub(self.usual_us).max(self.us / 2);
        match router_us {
            Some(us) if us >= delay_us / 2 => RouterShare::Shares,
            Some(_) => RouterShare::Clean,
            None => RouterShare::Unknown,
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct SlowMinute {
    end: Mono,
    us: u64,
    origin: Origin,
}

#[derive(Debug, Default)]
pub(super) struct LatencyWatch {
    pub usual: UsualLatency,
    /// The end of the last minute that was assessed, once there are hosts.
    assessed_until: Option<Mono>,
    /// The end of the last minute that must not shape a usual value.
    learns_from: Mono,
    /// The recent slow minutes, oldest first.
    slow_minutes: Vec<SlowMinute>,
    /// Whether the last minute looked slow before any pings were considered.
    is_suspicious: bool,
    /// For the points of the two routers, whether they were slow while the line last wasn't.
    is_sluggish: [bool; GATEWAY + 1],
}

impl LatencyWatch {
    /// Returns whether all hosts should be pinged, because the only one that is probed may be slow by
    /// itself, or the agent may be overloaded.
    pub fn is_suspicious(&self) -> bool {
        self.is_suspicious
    }

    /// Assesses the next minute if the fates of its packets are known, which they are up to `settled`.
    pub fn advance(
        &mut self,
        log: &SampleLog,
        hosts: &Hosts,
        settings: SymptomSettings,
        settled: Mono,
    ) {
        // After a long pause, such as the host's sleep, skip ahead.
        let start = (*self.assessed_until.get_or_insert(settled)).max(settled.before(2 * MINUTE));
        let end = start.after(MINUTE);
        if end <= settled {
            self.assessed_until = Some(end);
            self.slow_minutes.retain(|minute| end.since(minute.end) < COUNTED_FOR);
            self.assess(log, hosts, settings, start..end);
        }
    }

    fn assess(
        &mut self,
        log: &SampleLog,
        hosts: &Hosts,
        settings: SymptomSettings,
        minute: Range<Mono>,
    ) {
        let end = minute.end;
        let samples = log.during(minute);
        let readings = self.readings(&samples, hosts);
        let summary = Summary::of(&readings);
        let probes: Vec<Sample> =
            samples.iter().filter(|sample| !sample.is_echo()).copied().collect();
        let of_probes = Summary::of(&self.readings(&probes, hosts));
        self.is_suspicious = of_probes.or(summary).is_some_and(|it| it.is_slow(settings));

        match summary {
            Some(summary) if summary.is_slow(settings) => {
                let affected: Vec<usize> = readings.iter().map(|reading| reading.point).collect();
                let gateway = summary.share_of(self.router_us(&samples, GATEWAY));
                let router = summary.share_of(self.router_us(&samples, ROUTER));
                if let Some(origin) = locate(hosts, &affected, gateway, router) {
                    self.slow_minutes.push(SlowMinute { end, us: summary.us, origin });
                }
            }
            Some(summary) => self.find_sluggish_routers(&samples, summary),
            None => {}
        }

        match summary {
            _ if settings.is_backup => self.learns_from = end,
            Some(summary) if summary.is_unusual => {
                self.usual.count_slow_minute();
                self.learns_from = end;
            }
            Some(summary) => {
                readings.iter().for_each(|reading| self.usual.approach(reading.ip, reading.us));
                self.usual.count_normal_minute(summary.usual_us > slow_above_us(summary.us));
                self.learn_new_hosts(log, hosts, end);
            }
            None => self.learn_new_hosts(log, hosts, end),
        }
    }

    /// Returns a reading for each host that has round trips among `samples`, and a usual value. Its
    /// pings take precedence over its probes.
    fn readings(&self, samples: &[Sample], hosts: &Hosts) -> Vec<Reading> {
        let mut readings = Vec::new();
        for (point, host) in hosts.iter() {
            let all = of_point(samples, point);
            let pings: Vec<Sample> =
                all.iter().filter(|sample| sample.is_echo()).copied().collect();
            let us = median_us(&pings).or(median_us(&all));
            if let Some((us, usual_us)) = us.zip(self.usual.to(host.ip)) {
                readings.push(Reading { point, ip: host.ip, us, usual_us });
            }
        }
        readings
    }

    /// Returns the latency of the router at `point`, unless its replies are slow anyway.
    fn router_us(&self, samples: &[Sample], point: usize) -> Option<u64> {
        if self.is_sluggish[point] { None } else { median_us(&of_point(samples, point)) }
    }

    /// Finds the routers whose every reply took much longer than those of the hosts in a normal minute.
    fn find_sluggish_routers(&mut self, samples: &[Sample], summary: Summary) {
        for point in [GATEWAY, ROUTER] {
            let fastest = of_point(samples, point).iter().filter_map(Sample::round_trip_us).min();
            self.is_sluggish[point] = fastest.is_some_and(|us| us > 2 * summary.us + SLUGGISH_US);
        }
    }

    /// Gives a usual value to the hosts that have none, if they have been timed for long enough. It is
    /// their upper quartile, because too low a value would cause a false alarm.
    fn learn_new_hosts(&mut self, log: &SampleLog, hosts: &Hosts, until: Mono) {
        let from = until.before(COUNTED_FOR).max(self.learns_from);
        for (point, host) in hosts.iter() {
            if self.usual.to(host.ip).is_some() {
                continue;
            }
            let samples = of_point(&log.during(from..until), point);
            let mut times: Vec<u64> = samples.iter().filter_map(Sample::round_trip_us).collect();
            if times.len() >= LEARNING_SAMPLES_MIN
                && until.since(samples[0].sent) >= LEARNING_SPAN_MIN
            {
                times.sort_unstable();
                self.usual.learn(host.ip, times[(times.len() - 1) * 3 / 4]);
            }
        }
    }

    /// Returns the high latency that the minutes after `from` prove, if any. Its origin is the one that
    /// most of them had.
    pub fn detect(&self, from: Mono) -> Option<(Sighting, Origin)> {
        let minutes = &self.slow_minutes[self.slow_minutes.partition_point(|it| it.end <= from)..];
        if minutes.len() < SLOW_MINUTES_MIN {
            return None;
        }
        let typical = minutes.iter().max_by_key(|minute| {
            minutes.iter().filter(|other| other.origin == minute.origin).count()
        })?;
        let sighting = Sighting {
            since: minutes[0].end.before(MINUTE),
            seen_at: minutes.last()?.end,
            amount: median(minutes.iter().map(|minute| minute.us).collect())?,
        };
        Some((sighting, typical.origin))
    }

    /// Extends `sighting` to the latest slow minute.
    pub fn follow(&self, sighting: &mut Sighting) {
        if let Some(minute) = self.slow_minutes.last().filter(|it| it.end > sighting.seen_at) {
            sighting.extend_mean(minute.end, minute.us);
        }
    }
}

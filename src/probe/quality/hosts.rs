//! Chooses the few far ends by which the line is measured, and tracks how each responds.

use std::net::IpAddr;
use std::time::Duration;

use super::loss::{OUTAGE_RUN_MIN, POINTS, ROUTER};
use crate::base::units::AddressScope;
use crate::model::line::LineLatency;
use crate::model::{INITIAL_RTO_US, Mono, network_of};
use crate::probe::hop::HopReply;

const MINUTE: Duration = Duration::from_secs(60);
/// A host that has not responded for this long may be replaced.
const REPLACEABLE_AFTER: Duration = Duration::from_secs(300);
/// If the followed target of a host is not probed for this long, another one takes its place.
const FOLLOWED_FOR: Duration = Duration::from_secs(20);
/// How long a host that ignores pings is left alone.
const ECHO_RETRY_AFTER: Duration = Duration::from_secs(600);
/// Minimum time between two probes of a host that are measured, which bounds the number of packets.
pub(super) const PROBE_SPACING: Duration = Duration::from_millis(900);
/// Maximum number of round-trip times per host and period.
const ROUND_TRIPS_MAX: usize = 256;

/// A far end that is used as a point, or a manager at a private address for lack of one.
#[derive(Debug)]
pub(super) struct Host {
    pub ip: IpAddr,
    pub is_private: bool,
    pub is_manager: bool,
    /// The index of the one target whose probes are measured, if any.
    target: Option<usize>,
    probed_at: Option<Mono>,
    /// Whether that probe gave a round-trip time.
    was_timed: bool,
    pub pinged_at: Option<Mono>,
    /// When the host last responded in any way.
    pub seen_at: Mono,
    /// Whether the host answers pings. Until it does, an unanswered ping is not a loss.
    answers_echo: bool,
    echoed_at: Option<Mono>,
    missed_echoes: usize,
    /// The latest round-trip time, in microseconds.
    pub latest_us: Option<u64>,
    timed_at: Mono,
    /// The round-trip times of the current period, in microseconds.
    round_trips: Vec<u64>,
}

impl Host {
    fn new(ip: IpAddr, is_manager: bool, now: Mono) -> Host {
        Host {
            ip,
            is_private: !AddressScope::is_public(ip),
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
        }
    }

    /// Returns whether it has missed so many pings in a row that it is rarely pinged.
    pub fn is_left_alone(&self) -> bool {
        self.missed_echoes >= OUTAGE_RUN_MIN
    }

    pub fn may_ping(&self, now: Mono) -> bool {
        !self.is_left_alone() || self.pinged_at.is_none_or(|at| now.since(at) >= ECHO_RETRY_AFTER)
    }

    pub fn ignores_pings(&self) -> bool {
        !self.answers_echo && self.missed_echoes > 0
    }

    /// Records a probe of the `target` with this index, and returns whether it is measured. Only one
    /// target is followed, because among several, replies would crowd out the slower losses.
    pub fn follow_probe(&mut self, target: usize, sent: Mono) -> bool {
        let spacing = if self.target == Some(target) { PROBE_SPACING } else { FOLLOWED_FOR };
        if self.probed_at.is_some_and(|at| sent.since(at) < spacing) {
            return false;
        }
        self.target = Some(target);
        self.probed_at = Some(sent);
        true
    }

    /// Records whether a probe gave a round-trip time. Returns whether it or the previous one did.
    pub fn record_timing(&mut self, is_timed: bool) -> bool {
        std::mem::replace(&mut self.was_timed, is_timed) || is_timed
    }

    /// Records the `reply` to a ping, and returns whether it was lost rather than ignored.
    pub fn record_echo(&mut self, sent: Mono, reply: HopReply, is_line_lossy: bool) -> bool {
        let is_loss = self.answers_echo && reply == HopReply::Lost;
        match reply {
            HopReply::Echo(_) => {
                self.answers_echo = true;
                self.echoed_at = self.echoed_at.max(Some(sent));
                self.missed_echoes = 0;
                self.seen_at = self.seen_at.max(sent);
            }
            HopReply::NotSent => {}
            HopReply::Unusable => {
                self.answers_echo = false;
                self.missed_echoes = OUTAGE_RUN_MIN;
            }
            _ => {
                // A lossy line sometimes loses many pings in a row.
                let has_recent_echo = self.echoed_at.is_some_and(|at| sent.since(at) < MINUTE);
                if !(is_loss && is_line_lossy && has_recent_echo) {
                    self.missed_echoes = self.missed_echoes.saturating_add(1);
                }
                self.answers_echo &= !self.is_left_alone();
            }
        }
        is_loss
    }

    pub fn record_round_trip(&mut self, us: u64, sent: Mono) {
        self.latest_us = Some(us);
        self.timed_at = sent;
        if self.round_trips.len() < ROUND_TRIPS_MAX {
            self.round_trips.push(us);
        }
    }

    /// Returns whether its latest round trip took as long as a retransmission.
    pub fn is_slow(&self) -> bool {
        self.latest_us.is_some_and(|us| us >= INITIAL_RTO_US)
    }
}

/// The hosts by the index of their point. The entry for the router stays empty.
#[derive(Debug, Default)]
pub(super) struct Hosts([Option<Host>; POINTS]);

impl Hosts {
    pub fn iter(&self) -> impl Iterator<Item = (usize, &Host)> {
        self.0.iter().enumerate().filter_map(|(point, host)| Some((point, host.as_ref()?)))
    }

    pub fn get(&self, point: usize) -> Option<&Host> {
        self.0[point].as_ref()
    }

    pub fn get_mut(&mut self, point: usize) -> Option<&mut Host> {
        self.0[point].as_mut()
    }

    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    pub fn are_all_managers(&self) -> bool {
        self.iter().all(|(_, host)| host.is_manager)
    }

    pub fn point_of(&self, ip: IpAddr) -> Option<usize> {
        self.iter().find(|(_, host)| host.ip == ip).map(|(point, _)| point)
    }

    /// Adds a host if there is a point for it, and returns that point.
    pub fn add(&mut self, ip: IpAddr, is_manager: bool, now: Mono) -> Option<usize> {
        let point = self.vacancy_for(ip, now)?;
        self.0[point] = Some(Host::new(ip, is_manager, now));
        Some(point)
    }

    pub fn remove(&mut self, point: usize) {
        self.0[point] = None;
    }

    /// Returns the point that a new host may take: a free one, that of a host that has stopped
    /// responding, or that of a second host in one network if `ip` is in a new network.
    fn vacancy_for(&self, ip: IpAddr, now: Mono) -> Option<usize> {
        if let Some(free) = (ROUTER + 1..POINTS).find(|point| self.0[*point].is_none()) {
            return Some(free);
        }
        let is_new_network = self.count_in_network_of(ip) == 0;
        let replaceable = self.iter().filter(|(_, host)| {
            now.since(host.seen_at) > REPLACEABLE_AFTER
                || (is_new_network && self.count_in_network_of(host.ip) > 1)
        });
        replaceable.last().map(|(point, _)| point)
    }

    fn count_in_network_of(&self, ip: IpAddr) -> usize {
        self.iter().filter(|(_, host)| network_of(host.ip) == network_of(ip)).count()
    }

    /// Returns whether two hosts are slow at the time `at`, or the only one that can be timed is.
    pub fn is_slowness_shared(&self, at: Mono) -> bool {
        let timed = self.0.iter().flatten().filter(|host| host.latest_us.is_some());
        let recent = timed.filter(|host| host.answers_echo || at.since(host.timed_at) < MINUTE);
        let slow = recent.clone().filter(|host| host.is_slow());
        slow.count() >= recent.count().min(2)
    }

    /// Resumes the pings of hosts that may only have missed them because of an outage.
    pub fn forgive_missed_echoes(&mut self) {
        for host in self.0.iter_mut().flatten() {
            host.missed_echoes = host.missed_echoes.min(1);
        }
    }

    /// Returns the latency of the nearest host in the current period.
    pub fn latency(&self) -> Option<LineLatency> {
        let latencies = self.iter().filter_map(|(_, host)| latency_of(&host.round_trips));
        latencies.min_by_key(|latency| (latency.jitter_us.is_none(), latency.p50_us))
    }

    pub fn start_period(&mut self) {
        for host in self.0.iter_mut().flatten() {
            host.round_trips.clear();
        }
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

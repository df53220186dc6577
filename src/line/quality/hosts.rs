//! Chooses the few far ends by which the line is measured, and tracks how each responds.

use std::net::IpAddr;
use std::time::Duration;

use super::samples::{GATEWAY, HOSTS, MINUTE};
use super::window::{GAP_MAX, OUTAGE_RUN_MIN};
use crate::base::units::AddressScope;
use crate::model::line::LineLatency;
use crate::model::{INITIAL_RTO_US, Mono, network_of};
use crate::probe::hop::{HopPing, HopReply, Purpose};

/// A host that has not responded for this long may be replaced.
const REPLACEABLE_AFTER: Duration = Duration::from_mins(5);
/// If the followed target of a host is not probed for this long, another one takes its place.
const FOLLOWED_FOR: Duration = Duration::from_secs(20);
/// How long a host that ignores pings is left alone.
const ECHO_RETRY_AFTER: Duration = Duration::from_mins(10);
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
    pub answers_echo: bool,
    /// The number of unanswered pings in a row, and when the first was sent.
    missed_echoes: usize,
    missing_since: Option<Mono>,
    /// When the latest probe or ping was sent that got no response at all.
    pub unanswered_at: Option<Mono>,
    /// The latest round-trip time, in microseconds.
    pub latest_us: Option<u64>,
    pub timed_at: Mono,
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
            missing_since: None,
            unanswered_at: None,
            missed_echoes: 0,
            latest_us: None,
            timed_at: now,
            round_trips: Vec::new(),
        }
    }

    /// Returns whether it has missed so many pings in a row that it is rarely pinged.
    pub fn is_left_alone(&self) -> bool {
        !self.answers_echo && self.missed_echoes >= OUTAGE_RUN_MIN
    }

    /// Returns the earliest time at which it may be pinged.
    pub fn pingable_at(&self) -> Mono {
        self.pinged_at
            .filter(|_| self.is_left_alone())
            .map_or(Mono(0), |at| at.after(ECHO_RETRY_AFTER))
    }

    /// Returns whether it is a manager whose loss can't be measured with pings.
    pub fn needs_connections(&self, loss_spares_pings: bool) -> bool {
        self.is_manager && (loss_spares_pings || (!self.answers_echo && self.missed_echoes > 0))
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

    /// Updates whether the host answers pings, from the `reply` to one.
    pub fn record_echo(&mut self, sent: Mono, reply: HopReply) {
        match reply {
            HopReply::Echo(_) => {
                self.answers_echo = true;
                self.missing_since = None;
                self.missed_echoes = 0;
                self.seen_at = self.seen_at.max(sent);
            }
            HopReply::NotSent => {}
            HopReply::Unusable => {
                self.answers_echo = false;
                self.missed_echoes = OUTAGE_RUN_MIN;
            }
            _ => {
                self.missed_echoes = self.missed_echoes.saturating_add(1);
                let missing_for = sent.since(*self.missing_since.get_or_insert(sent));
                if missing_for > GAP_MAX && self.missed_echoes >= OUTAGE_RUN_MIN {
                    self.answers_echo = false;
                }
            }
        }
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
pub(super) struct Hosts([Option<Host>; GATEWAY]);

impl Hosts {
    pub fn iter(&self) -> impl Iterator<Item = (usize, &Host)> {
        self.0.iter().enumerate().filter_map(|(point, host)| Some((point, host.as_ref()?)))
    }

    pub fn get(&self, point: usize) -> Option<&Host> {
        self.0[point].as_ref()
    }

    pub fn get_mut(&mut self, point: usize) -> Option<&mut Host> {
        self.0.get_mut(point)?.as_mut()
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

    /// Returns a ping of the host at `point`, and records that it is sent.
    pub fn ping(&mut self, point: usize, purpose: Purpose, now: Mono) -> Option<HopPing> {
        let host = self.get_mut(point)?;
        host.pinged_at = Some(now);
        Some(HopPing::direct(host.ip, purpose, now))
    }

    /// Returns when any host was last pinged.
    pub fn last_pinged_at(&self) -> Mono {
        self.iter().filter_map(|(_, host)| host.pinged_at).max().unwrap_or_default()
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
        if let Some(free) = HOSTS.into_iter().find(|point| self.0[*point].is_none()) {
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
            host.missing_since = None;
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

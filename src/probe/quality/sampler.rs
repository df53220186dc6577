//! Chooses which host to sample next, and keeps all extra pings within a budget of traffic.

use std::net::IpAddr;
use std::time::Duration;

use super::loss::POINTS;
use super::window::GAP_MAX;
use crate::model::Mono;
use crate::probe::hop::HopReply;

/// The traffic that extra pings may use in the long run. This is 124 MB a month.
const BYTES_PER_SECOND: u64 = 48;
/// How far ahead that may be spent, which allows for 17 hours of sampling once a second.
const CREDIT: Duration = Duration::from_secs(86_400);
/// The bytes of a ping and its reply, with their Ethernet headers.
const IPV4_PING_BYTES: u64 = 2 * 58;
const IPV6_PING_BYTES: u64 = 2 * 78;
/// A host that has yet to answer any ping is left alone after this many, for [`RETRY_AFTER`].
const IGNORED_PINGS_MAX: u32 = 3;
const RETRY_AFTER: Duration = Duration::from_secs(3600);

/// How a host has treated the agent's pings.
#[derive(Debug, Clone, Copy, Default)]
struct Pinged {
    /// When the latest ping was sent.
    at: Option<Mono>,
    /// Whether an unanswered ping is a loss.
    answers: bool,
    /// The number of unanswered pings in a row, and when the first was sent.
    misses: u32,
    missing_since: Option<Mono>,
}

#[derive(Debug, Default)]
pub(super) struct Sampler {
    hosts: [Pinged; POINTS],
    /// Each extra ping moves this time ahead by its share of the budget.
    paid_until: Mono,
}

impl Sampler {
    pub fn answers_pings(&self, point: usize) -> bool {
        self.hosts[point].answers
    }

    pub fn pinged_at(&self, point: usize) -> Option<Mono> {
        self.hosts[point].at
    }

    /// Returns when any host was last pinged.
    pub fn last_pinged_at(&self) -> Mono {
        self.hosts.iter().filter_map(|host| host.at).max().unwrap_or_default()
    }

    /// Returns when the host at `point` may be sampled, if the latest ping of any host has to be at
    /// least `pace` ago.
    pub fn earliest_sample(&self, point: usize, pace: Duration) -> Mono {
        let earliest = self.last_pinged_at().after(pace).max(self.paid_until.before(CREDIT));
        match self.hosts[point] {
            Pinged { answers: false, misses: IGNORED_PINGS_MAX.., at: Some(at), .. } => {
                earliest.max(at.after(RETRY_AFTER))
            }
            _ => earliest,
        }
    }

    pub fn record_sent(&mut self, point: usize, now: Mono) {
        self.hosts[point].at = Some(now);
    }

    /// Charges the budget for a ping towards `destination`. Other pings than samples are sent even if
    /// it is used up, so the debt is limited.
    pub fn charge(&mut self, destination: IpAddr, now: Mono) {
        let bytes = if destination.is_ipv6() { IPV6_PING_BYTES } else { IPV4_PING_BYTES };
        let cost = Duration::from_millis(1000 * bytes / BYTES_PER_SECOND);
        self.paid_until = self.paid_until.max(now).after(cost).min(now.after(CREDIT + GAP_MAX));
    }

    /// Updates whether the host at `point` answers pings.
    pub fn record_reply(&mut self, point: usize, sent: Mono, reply: HopReply) {
        let host = &mut self.hosts[point];
        match reply {
            HopReply::Echo(_) => *host = Pinged { at: host.at, answers: true, ..Pinged::default() },
            HopReply::NotSent => {}
            _ => {
                host.misses = host.misses.saturating_add(1);
                let missing_for = sent.since(*host.missing_since.get_or_insert(sent));
                if missing_for > GAP_MAX && host.misses >= IGNORED_PINGS_MAX {
                    host.answers = false;
                }
            }
        }
    }

    pub fn remove_point(&mut self, point: usize) {
        self.hosts[point] = Pinged::default();
    }

    /// Forgets the missed pings, which an outage may have caused.
    pub fn forgive_misses(&mut self) {
        for host in &mut self.hosts {
            host.misses = 0;
            host.missing_since = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_month_of_sampling_stays_within_the_budget() {
        for (address, bytes) in [("192.0.2.1", 116), ("2001:db8::1", 156)] {
            let ip = address.parse().unwrap();
            let mut sampler = Sampler::default();
            let mut now = Mono(0);
            let mut total = 0;
            while now.since(Mono(0)) < Duration::from_secs(31 * 86_400) {
                now = sampler.earliest_sample(1, Duration::from_secs(1));
                sampler.record_sent(1, now);
                sampler.charge(ip, now);
                total += bytes;
            }
            assert!((120_000_000..140_000_000).contains(&total), "{address}: {total}");
        }
    }
}

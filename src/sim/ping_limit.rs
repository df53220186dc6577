//! A router that forwards only so many pings a second, like `limit rate` in nftables.

use std::time::Duration;

use crate::model::Mono;

#[derive(Debug, Clone)]
pub struct PingLimit {
    /// The time in which the router regains one ping.
    spacing: Duration,
    burst: u32,
    /// When the router would have regained all pings, if those in `recent` had not been sent.
    paid_until: Mono,
    /// When the latest pings were forwarded, in order.
    recent: Vec<Mono>,
    /// The number of pings that it has dropped.
    pub dropped: u64,
}

impl PingLimit {
    pub fn new(per_second: u32, burst: u32) -> PingLimit {
        let spacing = Duration::from_secs(1) / per_second;
        PingLimit { spacing, burst, paid_until: Mono(0), recent: Vec::new(), dropped: 0 }
    }

    /// Returns whether the router forwards a ping that is `sent` then.
    ///
    /// A simulated probe decides the fate of its retries in advance, so pings may be a few seconds out
    /// of order. One that would displace a retry is dropped in its place.
    pub fn forwards(&mut self, sent: Mono) -> bool {
        let settled = self.recent.partition_point(|at| sent.since(*at) > Duration::from_secs(10));
        for at in self.recent.drain(..settled) {
            self.paid_until = self.paid_until.max(at).after(self.spacing);
        }
        let index = self.recent.partition_point(|at| *at <= sent);
        self.recent.insert(index, sent);
        let mut paid_until = self.paid_until;
        let fits = self.recent.iter().all(|at| {
            paid_until = paid_until.max(*at).after(self.spacing);
            paid_until.since(*at) <= self.spacing * self.burst
        });
        if !fits {
            self.recent.remove(index);
            self.dropped += 1;
        }
        fits
    }
}

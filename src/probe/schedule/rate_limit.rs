//! Keeps probes below the rate limits that firewalls put on new connections.
//!
//! Firewalls are assumed to behave like `ufw limit`, which rejects a client's sixth connection
//! within 30 seconds, and counts each rejected connection twice. Once a ban has started, even a
//! normally safe probe rate can therefore renew it forever, locking out everybody who shares the
//! agent's IP address. Three rules prevent that:
//!
//! - **Budget.** Retries and rechecks may only use the capacity that regular probes leave free.
//! - **Pacing.** If the regular probes alone exceed the limit, and the port starts failing after
//!   five connections, the probes are temporarily slowed down to stay within the limit.
//! - **Backoff.** If a port keeps refusing connections, its targets take turns, with one connection
//!   per [`BACKOFF`] between them. This lets a ban expire. The rule also affects stopped services,
//!   because they can't be told apart from a ban.
//!
//! A port that has accepted more connections than the limit allows is exempt from all three rules.
//! This module does no I/O and takes the time as an argument.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use crate::model::Mono;

/// Maximum number of connections that a rate-limited port accepts from one client within
/// [`WINDOW`].
const CONNECTIONS_MAX: usize = 5;
/// The 30-second period over which a firewall is assumed to count connections, plus a one-second
/// margin.
pub(super) const WINDOW: Duration = Duration::from_secs(31);
/// The time between connections while waiting for a firewall ban to expire. It is just over half of
/// the firewall's counting window, so that no window contains more than two connections.
pub(super) const BACKOFF: Duration = Duration::from_secs(16);
/// Minimum number of consecutive failures before probing backs off. This lets an outage be
/// confirmed at the normal probe rate.
pub(super) const FAILURES_MIN: u32 = 3;
/// How long a port must keep failing before probing backs off. This applies only to ports that are
/// probed more often than a firewall's rate limit would allow. Users choose such a short interval
/// to measure brief outages precisely, so backing off too soon would defeat its purpose.
const FAST_BACKOFF_AFTER: Duration = Duration::from_mins(1);
/// How long a port is probed at a reduced rate after its rate limit is first detected. This period
/// doubles each time the limit is detected again.
const PACED_MIN: Duration = Duration::from_mins(5);
const PACED_MAX: Duration = Duration::from_hours(24);

/// How a port responded to a probe's attempt to connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectOutcome {
    /// The port accepted the connection, or it is closed and the check expects it to be closed.
    Accepted,
    Refused,
    Failed,
}

/// A server port, and the combined rate at which the agent connects to it for all targets.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PortLoad {
    /// A hash of host and port.
    pub id: u64,
    pub targets: u32,
    /// The number of regularly scheduled probes to this port per [`WINDOW`], summed over all
    /// targets.
    pub probes: u32,
}

impl PortLoad {
    pub fn add_target(&mut self, interval: Duration) {
        self.targets += 1;
        self.probes += WINDOW.as_millis().div_ceil(interval.as_millis().max(1)) as u32;
    }

    /// Returns whether the port is probed so often that the regular probes alone exceed the
    /// firewall's presumed connection limit.
    fn is_fast(self) -> bool {
        self.probes as usize > CONNECTIONS_MAX
    }

    /// Returns whether the scheduled probes alone are frequent enough to prolong a firewall ban.
    /// During a ban, every connection is rejected, and the firewall counts each rejected connection
    /// twice.
    fn can_renew_ban(self) -> bool {
        2 * self.probes as usize > CONNECTIONS_MAX
    }
}

/// The times of the connections within the last [`WINDOW`], oldest first.
#[derive(Debug, Default)]
struct RecentConnections(VecDeque<Mono>);

impl RecentConnections {
    fn add(&mut self, count: usize, now: Mono) {
        while self.0.front().is_some_and(|at| now.since(*at) >= WINDOW) {
            self.0.pop_front();
        }
        self.0.extend(std::iter::repeat_n(now, count));
    }

    fn count(&self, now: Mono) -> usize {
        self.0.len() - self.0.partition_point(|at| now.since(*at) >= WINDOW)
    }

    /// Returns when the rate limit next allows a connection, or `None` if too few connections have
    /// been made to reach the limit.
    fn has_capacity_at(&self) -> Option<Mono> {
        let blocking = self.0.len().checked_sub(CONNECTIONS_MAX)?;
        Some(self.0[blocking].after(WINDOW))
    }
}

#[derive(Debug, Default)]
struct Port {
    /// The recent connections beyond the regular probes: retries, and extra probes that confirm a
    /// change of state.
    extra: RecentConnections,
    /// The recent probes as a firewall would count them. Each failed probe counts twice, because
    /// `ufw limit` counts a rejected connection twice.
    counted: RecentConnections,
    last_probe: Mono,
    last_failure: Option<Mono>,
    /// The number of consecutive failures since `failing_since`.
    failures: u32,
    failing_since: Mono,
    /// Whether the current failures look like rate limiting, because they began just as the number
    /// of connections reached the firewall's presumed limit.
    seems_limited: bool,
    /// Whether the latest failure was a refusal.
    is_refusing: bool,
    /// Whether the port has accepted more connections than the presumed rate limit allows, which
    /// shows that it has no such limit.
    is_unlimited: bool,
    paced_for: Duration,
    paced_until: Mono,
    /// The earliest connection time that no target has reserved yet. While probes to this port are
    /// backing off, the targets that share the port take turns to connect.
    next_turn: Mono,
}

/// The recent connections to each port. Healthy ports with a low probe rate have no entry.
#[derive(Debug, Default)]
pub(super) struct Ports(HashMap<u64, Port>);

impl Ports {
    /// Forgets the ports that no target uses any more.
    pub fn retain(&mut self, is_used: impl Fn(u64) -> bool) {
        self.0.retain(|id, _| is_used(*id));
    }

    /// Returns how many connections, besides the regular probes, can be made to the port now
    /// without exceeding its rate limit.
    pub fn budget(&self, load: PortLoad, now: Mono) -> usize {
        let extra = match self.0.get(&load.id) {
            Some(port) if port.is_unlimited => return usize::MAX,
            Some(port) => port.extra.count(now),
            None => 0,
        };
        CONNECTIONS_MAX.saturating_sub(load.probes as usize + extra)
    }

    /// Counts one extra connection against the port's rate limit. Returns `false` if the limit
    /// leaves no room for it.
    pub fn try_spend(&mut self, load: PortLoad, now: Mono) -> bool {
        if self.budget(load, now) == 0 {
            return false;
        }
        self.spend(load, 1, now);
        true
    }

    /// Counts `count` unscheduled connections, such as retries, against the port's rate limit.
    pub fn spend(&mut self, load: PortLoad, count: usize, now: Mono) {
        if count > 0 {
            self.0.entry(load.id).or_default().extra.add(count, now);
        }
    }

    pub fn is_paced(&self, load: PortLoad, now: Mono) -> bool {
        self.0.get(&load.id).is_some_and(|port| now < port.paced_until)
    }

    /// Ends the pacing that an outage of the agent's line from `since` on has triggered, and
    /// returns the IDs of those ports.
    ///
    /// A port keeps its pace if it refuses connections, as a firewall does, or if it has seemed
    /// limited before.
    pub fn end_pacing_since(&mut self, since: Mono) -> Vec<u64> {
        let mut ended = Vec::new();
        for (id, port) in &mut self.0 {
            let is_newly_paced =
                port.paced_for == PACED_MIN && port.paced_until >= since.after(PACED_MIN);
            if is_newly_paced && port.failures >= FAILURES_MIN && !port.is_refusing {
                port.paced_until = Mono(0);
                // If there is a limit after all, a single further failure restores the pace.
                port.failures = FAILURES_MIN - 1;
                ended.push(*id);
            }
        }
        ended
    }

    /// Returns when the next connection to a rate-limited port is allowed, or `None` if it is
    /// allowed now.
    pub fn paused_until(&self, load: PortLoad, now: Mono) -> Option<Mono> {
        let port = self.0.get(&load.id)?;
        let until = port.counted.has_capacity_at()?;
        (now < port.paced_until && now < until).then_some(until)
    }

    /// Returns whether to probe this port less often because connections to it keep failing,
    /// possibly due to a firewall's rate limit.
    pub fn needs_backoff(&self, load: PortLoad, now: Mono) -> bool {
        let Some(port) = self.0.get(&load.id) else {
            return false;
        };
        if port.is_unlimited || port.failures == 0 || !load.can_renew_ban() {
            return false;
        }
        !load.is_fast() || now.since(port.failing_since) >= FAST_BACKOFF_AFTER
    }

    /// Reserves the next free time slot for connecting to a port that is in backoff, and returns
    /// the time of that slot.
    pub fn reserve_turn(&mut self, load: PortLoad, now: Mono) -> Mono {
        let port = self.0.entry(load.id).or_default();
        let turn = port.next_turn.max(now);
        port.next_turn = turn.after(BACKOFF);
        turn
    }

    /// Returns the earliest time for the next connection to a port that has just started accepting
    /// connections again, or `None` if there is no need to wait.
    ///
    /// Connections that were refused during a firewall's ban still count towards its rate limit, so
    /// returning to full speed immediately could trigger another ban. The wait never exceeds the
    /// backoff interval.
    pub fn recovering_until(&self, load: PortLoad, now: Mono) -> Option<Mono> {
        let port = self.0.get(&load.id)?;
        if load.is_fast() || port.is_unlimited || port.failures > 0 {
            return None;
        }
        let until = port.counted.has_capacity_at()?.min(port.last_probe.after(BACKOFF));
        (now < until).then_some(until)
    }

    /// Returns whether any target has reserved a time slot after `now` for connecting to this port.
    pub fn has_reservations(&self, load: PortLoad, now: Mono) -> bool {
        self.0.get(&load.id).is_some_and(|port| port.next_turn > now.after(BACKOFF))
    }

    /// Records a probe's outcome. Returns whether it reveals a rate limit, in which case probes of
    /// the port are slowed down.
    pub fn record(&mut self, load: PortLoad, outcome: ConnectOutcome, now: Mono) -> bool {
        if !load.is_fast() && outcome != ConnectOutcome::Refused {
            self.record_slow(load, now);
            return false;
        }

        let port = self.0.entry(load.id).or_default();
        let recent_connections = port.counted.count(now);
        port.last_probe = now;
        if outcome == ConnectOutcome::Accepted {
            port.counted.add(1, now);
            // Conclude that the port has no rate limit only if it has accepted more connections
            // within one counting window than a limit would allow, with no failure among them.
            let is_steady = port.counted.0.front().copied() > port.last_failure;
            port.is_unlimited |= is_steady && recent_connections >= CONNECTIONS_MAX;
            port.failures = 0;
            port.next_turn = now;
            return false;
        }

        // A firewall is assumed to count a rejected connection twice.
        port.counted.add(2, now);
        port.last_failure = Some(now);
        port.is_refusing = outcome == ConnectOutcome::Refused;
        port.next_turn = port.next_turn.max(now.after(BACKOFF));
        port.failures = port.failures.saturating_add(1);
        if port.failures == 1 {
            port.failing_since = now;
            port.seems_limited =
                load.is_fast() && !port.is_unlimited && recent_connections >= CONNECTIONS_MAX;
        }
        if !port.seems_limited || port.failures != FAILURES_MIN || now < port.paced_until {
            return false;
        }
        port.paced_for = (port.paced_for * 2).clamp(PACED_MIN, PACED_MAX);
        port.paced_until = now.after(port.paced_for);
        true
    }

    /// Records a connection attempt that was not refused, on a port whose regular probes are too
    /// infrequent to trigger a firewall's rate limit.
    ///
    /// The port's entry is removed unless a recent refusal, retry or extra probe still counts
    /// towards that limit.
    fn record_slow(&mut self, load: PortLoad, now: Mono) {
        let Some(port) = self.0.get_mut(&load.id) else {
            return;
        };
        let has_recent_refusal = port.last_failure.is_some_and(|at| now.since(at) < WINDOW);
        if has_recent_refusal || port.extra.count(now) > 0 {
            port.counted.add(1, now);
            port.last_probe = now;
            port.failures = 0;
            port.next_turn = now;
            return;
        }
        self.0.remove(&load.id);
        // Release the map's memory once it is empty. Just after startup it may have held an entry
        // for every port, and it would otherwise keep that capacity.
        if self.0.is_empty() {
            self.0.shrink_to_fit();
        }
    }
}

//! Finds loss that has reached its threshold, which is `line_loss`.
//!
//! This has to be quick, so the loss is *suspected* as soon as it looks high, and the hosts and routers
//! then get extra pings. Every function here takes a window [without gaps](Window::without_gaps).
//!
//! A steady loss just below the threshold can be proved by chance, and then stays heavy until it falls
//! below half. Without a public target, about one episode in 40 is placed on the path to the manager
//! although it is the line's, because the router's first pings happened to get through.

use std::time::Duration;

use super::count::Count;
use super::hosts::Hosts;
use super::samples::{HOSTS, MINUTE, Sample, Source, count_loss, last_loss, of_point, sent_from};
use super::sighting::{Origin, RouterShare, Sighting, locate, spares_a_host};
use super::window::Window;
use crate::model::Mono;
use crate::model::line::LossPlace;

/// How long the loss must be low for the line to recover.
pub(super) const RECOVERY: Duration = Duration::from_mins(5);
/// The time spans in which loss is sought. The short ones find a high loss quickly, and the longest is
/// for a host that can't ping.
const SPANS: [Duration; 5] =
    [Duration::from_secs(30), MINUTE, Duration::from_mins(2), RECOVERY, LONGEST_SPAN];
const LONGEST_SPAN: Duration = Duration::from_mins(10);

/// The share of the threshold from which loss is suspected.
const SUSPICION_SHARE: f64 = 0.7;
/// The [evidence](Count::evidence_above) of a loss above [`NEAR_SHARE`] of the threshold that makes heavy
/// loss likely, and the evidence that proves it.
const LIKELY_EVIDENCE_MIN: f64 = 1.5;
const PROVEN_EVIDENCE_MIN: f64 = 5.0;
const NEAR_SHARE: f64 = 0.8;
/// The evidence that proves it on a line that was already lossy, and the earlier losses that make it so.
const WORSENED_EVIDENCE_MIN: f64 = 9.0;
const ALREADY_LOST_MIN: u64 = 12;
/// The evidence needed that a pinged host's loss is above a fifth of the threshold.
const HOST_EVIDENCE_MIN: f64 = 8.0;
/// The losses with which a point confirms the loss of the others.
const CONFIRMING_LOST_MIN: u64 = 3;
/// The same for a manager that gets only a few connections a minute.
const CONFIRMING_CONNECTIONS_MIN: u64 = 2;
/// The packets that it takes for those losses not to be a short outage of the host.
pub(super) const CONFIRMING_SENT_MIN: u64 = 10;
/// The number of packets from which the absence of loss means something.
const TELLING_SENT_MIN: u64 = 20;
/// A router that limits its replies never answers three pings in a row within this time.
const UNLIMITED_WITHIN: Duration = Duration::from_secs(5);
/// How long a suspicion waits for the routers to show the place of the loss.
const PLACING_MAX: Duration = Duration::from_secs(90);

/// Loss that is close to the threshold, but not proven.
#[derive(Debug, Clone, Copy)]
pub(super) struct Suspicion {
    pub since: Mono,
    /// Whether at least two points have lost packets.
    pub is_shared: bool,
    /// Whether a burst of pings would probably prove it.
    pub is_likely: bool,
}

/// What heavy loss is sought in.
pub(super) struct HeavyLoss<'w> {
    pub window: &'w Window,
    pub hosts: &'w Hosts,
    /// The threshold as a fraction.
    pub threshold: f64,
    /// When the current suspicion began, or else `now`.
    pub suspected_at: Mono,
    pub now: Mono,
}

impl HeavyLoss<'_> {
    /// Returns the loss that the window proves, if any. Its amount is left to the caller.
    pub fn detect(&self) -> Option<(Sighting, Origin)> {
        let since = onset(&self.window.hosts, self.threshold / 2.0)?;
        let origin = SPANS.iter().find_map(|span| self.prove(self.now.before(*span), since))?;
        Some((Sighting { since, seen_at: self.now, amount: 0 }, origin))
    }

    /// Extends `sighting` while the loss is at least half the threshold. Returns `false` once it has
    /// been lower for [`RECOVERY`].
    pub fn follow(&self, sighting: &mut Sighting) -> bool {
        let latest = self.shared_loss(self.now.before(2 * MINUTE));
        if latest.lost >= CONFIRMING_LOST_MIN && latest.rate() >= self.threshold / 2.0 {
            let lost_at = last_loss(&self.window.hosts).max(last_loss(&self.window.router));
            sighting.seen_at = sighting.seen_at.max(lost_at.unwrap_or_default());
        }
        let [hosts, router] = self.counts(self.now.before(RECOVERY));
        let is_low =
            (hosts + router).sent >= TELLING_SENT_MIN && hosts.rate() < self.threshold / 2.0;
        !is_low || self.now.since(sighting.seen_at) < RECOVERY
    }

    /// Raises a suspicion if the loss of the last minutes is close to the threshold.
    pub fn suspect(&self) -> Option<Suspicion> {
        let mut found = None;
        for span in [MINUTE, 2 * MINUTE, RECOVERY] {
            let from = self.now.before(span);
            let [hosts, router] = self.counts(from);
            let rate = hosts.rate().max((hosts + router).rate());
            if rate < self.threshold * SUSPICION_SHARE || !self.can_be_confirmed(from) {
                continue;
            }
            let samples = sent_from(&self.window.hosts, from);
            let lossy_hosts = HOSTS.filter(|point| count_loss(&of_point(samples, *point)).lost > 0);
            let suspicion = found.get_or_insert(Suspicion {
                since: self.suspected_at,
                is_shared: false,
                is_likely: false,
            });
            suspicion.is_shared |= lossy_hosts.count() + usize::from(router.lost > 0) >= 2;
            suspicion.is_likely |= self
                .is_above_threshold(self.shared_loss(from), LIKELY_EVIDENCE_MIN)
                && !spares_a_host(samples, self.threshold);
        }
        found
    }

    /// Counts the packets to the hosts, and those to the ISP's router, `from` that time on.
    fn counts(&self, from: Mono) -> [Count; 2] {
        [&self.window.hosts, &self.window.router]
            .map(|samples| count_loss(sent_from(samples, from)))
    }

    /// Counts the packets to the hosts `from` that time on, and the router's if it seems to share their loss.
    fn shared_loss(&self, from: Mono) -> Count {
        let [hosts, router] = self.counts(from);
        let is_shared = RouterShare::of_loss(router, hosts.rate(), 1) == RouterShare::Shares;
        if is_shared && hosts.lost > 0 { hosts + router } else { hosts }
    }

    fn is_above_threshold(&self, count: Count, evidence_min: f64) -> bool {
        count.rate() >= self.threshold
            && count.evidence_above(self.threshold * NEAR_SHARE) >= evidence_min
    }

    /// Returns whether more pings could show that the loss `from` that time on is not just one target's.
    fn can_be_confirmed(&self, from: Mono) -> bool {
        let [hosts, router] = self.counts(from);
        let may_share = count_loss(sent_from(&self.window.gateway, from)).lost > 0
            || (router.sent > 0
                && RouterShare::of_loss(router, hosts.rate(), 1) != RouterShare::Clean);
        let usable: Vec<usize> = HOSTS.filter(|point| !self.window.outliers[*point]).collect();
        may_share
            || locate(self.hosts, &usable, RouterShare::Unknown, RouterShare::Unknown).is_some()
    }

    /// Places the loss that began at `since`, if the packets `from` that time on prove it.
    fn prove(&self, from: Mono, since: Mono) -> Option<Origin> {
        let router = self.share_of(&self.window.router, from.max(since));
        let is_at_router = router == Some(RouterShare::Shares);
        let [to_hosts, to_router] = self.counts(from);
        let pooled = if is_at_router { to_hosts + to_router } else { to_hosts };
        if !self.is_above_threshold(pooled, self.evidence_needed(to_hosts)) {
            return None;
        }
        let affected = self.affected_hosts(from, is_at_router)?;
        let gateway = self.share_of(&self.window.gateway, from.max(since))?;
        let origin =
            locate(self.hosts, &affected, gateway, router.unwrap_or(RouterShare::Unknown))?;
        if origin.place != LossPlace::ManagerPath {
            return Some(origin);
        }
        // The span that proves the loss is often one in which the manager was unlucky and the router
        // lucky. So only enough of the router's packets, from the whole loss, can clear the line.
        let router = self.share_of(&self.window.router, since)?;
        let [_, to_router] = self.counts(since);
        if router != RouterShare::Shares && self.awaits_more(to_router) {
            return None;
        }
        locate(self.hosts, &affected, gateway, router)
    }

    /// Returns the evidence that a span needs, given its packets `to_hosts`. On a steadily lossy line, some
    /// short span soon looks bad by chance, so one that leaves out many earlier losses needs more.
    fn evidence_needed(&self, to_hosts: Count) -> f64 {
        let [longest, _] = self.counts(self.now.before(LONGEST_SPAN));
        let was_lossy = longest.lost >= to_hosts.lost + ALREADY_LOST_MIN;
        if was_lossy { WORSENED_EVIDENCE_MIN } else { PROVEN_EVIDENCE_MIN }
    }

    /// Returns whether a router has had only a few packets, and there is still time for more.
    fn awaits_more(&self, count: Count) -> bool {
        (1..2 * TELLING_SENT_MIN).contains(&count.sent)
            && self.now.since(self.suspected_at) < 2 * PLACING_MAX
    }

    /// Compares a router's `samples` with those of the hosts `from` that time on. Returns `None` while
    /// more pings are worth waiting for.
    fn share_of(&self, samples: &[Sample], from: Mono) -> Option<RouterShare> {
        let count = count_loss(sent_from(samples, from));
        let is_overdue = self.now.since(self.suspected_at) >= PLACING_MAX;
        let lost_min = if is_overdue { CONFIRMING_LOST_MIN } else { 2 * CONFIRMING_LOST_MIN };
        let rate = count_loss(sent_from(&self.window.hosts, from)).rate();
        match RouterShare::of_loss(count, rate, lost_min) {
            RouterShare::Shares if is_unlimited(samples) => Some(RouterShare::Shares),
            RouterShare::Clean => Some(RouterShare::Clean),
            // The devices that stand in for a gateway get too few packets to be judged that soon.
            _ if count.lost > 0 && self.awaits_more(count) => None,
            _ => (is_overdue || count.sent == 0).then_some(RouterShare::Unknown),
        }
    }

    /// Returns the points of the hosts that confirm the loss `from` that time on, or `None` if one is
    /// measured well enough to deny it.
    fn affected_hosts(&self, from: Mono, is_at_router: bool) -> Option<Vec<usize>> {
        // Without the router's word, the lossy hosts may just share a lossy hoster.
        let telling_sent_min = if is_at_router { TELLING_SENT_MIN } else { 1 };
        let spares_pings = self.window.spares_pings;
        let mut affected = Vec::new();
        for (point, host) in self.hosts.iter().filter(|(point, _)| !self.window.outliers[*point]) {
            let samples = of_point(&self.window.hosts, point);
            let count = count_loss(sent_from(&samples, from));
            let is_denied = if host.is_left_alone() || spares_pings {
                // A manager whose pings were clean clears the line until a connection has failed.
                let recent = count_loss(sent_from(&samples, self.now.before(RECOVERY)));
                recent.lost == 0
                    && (recent.sent >= telling_sent_min || (host.is_manager && spares_pings))
            } else {
                count.evidence_above(self.threshold / 5.0) < HOST_EVIDENCE_MIN
            };
            if is_denied {
                return None;
            }
            let is_sparse = host.needs_connections(spares_pings) && count.rate() >= self.threshold;
            let lost_min = if is_sparse { CONFIRMING_CONNECTIONS_MIN } else { CONFIRMING_LOST_MIN };
            if count.lost >= lost_min && count.sent >= CONFIRMING_SENT_MIN {
                affected.push(point);
            }
        }
        Some(affected)
    }
}

/// Returns whether a router's `samples` show that it doesn't limit its replies. Nor do the devices that
/// stand in for a gateway.
fn is_unlimited(samples: &[Sample]) -> bool {
    samples.windows(3).any(|three| {
        let is_quick = three[2].sent.since(three[0].sent) < UNLIMITED_WITHIN;
        three[0].source == Source::Probe || (is_quick && !three.iter().any(Sample::is_missed))
    })
}

/// Estimates when the loss rose above `rate`: at the start of the latest stretch of `samples` with the
/// strongest evidence for it.
fn onset(samples: &[Sample], rate: f64) -> Option<Mono> {
    let mut count = Count::default();
    let mut strongest = 0.0;
    let mut onset = None;
    for sample in samples.iter().rev() {
        count.record(sample.is_lost());
        // An answered packet only weakens the evidence.
        let evidence = if sample.is_lost() { count.evidence_above(rate) } else { 0.0 };
        if evidence > strongest {
            strongest = evidence;
            onset = Some(sample.sent);
        }
    }
    onset
}

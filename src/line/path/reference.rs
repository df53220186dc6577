//! Finds two routers on the route to a public address (the *reference points*), and schedules pings
//! to them.
//!
//! A ping with a small TTL expires at a router, which replies "time exceeded". The first reference
//! point is the *gateway*, at TTL 1. The second, called *outer*, is the next router that replies
//! from a public or carrier-grade NAT address. Each is identified by its TTL rather than its
//! address, so a reply from any router at that distance is accepted.
//!
//! A gateway that has lost its default route may drop those pings without a reply. It is therefore
//! pinged at its own address instead, once it has answered there. An agent that runs on the site's
//! router has no gateway, and its search begins at TTL 1.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

use super::facts::Reference;
use super::last_time::LastTime;
use crate::base::json::object_fields;
use crate::base::units::{AddressFilter, AddressScope};
use crate::model::{Mono, Router, RouterState};
use crate::probe::hop::{ECHO_TTL, HopPing, HopReply, PATIENT_TIMEOUT, Purpose};

/// The shortest time between two pings to one router, because routers rate-limit their replies.
const PERIOD_MIN: Duration = Duration::from_secs(1);
const PERIOD_MAX: Duration = Duration::from_secs(10);
/// The time between pings in the second IP family, while nothing suggests that it has failed.
const STANDBY_PERIOD: Duration = Duration::from_mins(30);
/// Maximum time to wait for a router's reply on a fast line. The wait is shorter if the next ping
/// is due sooner.
const TIMEOUT_MAX: Duration = Duration::from_secs(2);
/// The number of consecutive missed pings after which a router is considered unresponsive.
const MISSES_MIN: u32 = 3;
/// On a lossy line, it takes this many unanswered probes or pings in a row to show a failure.
pub(super) const LOSSY_MISSES_MIN: u32 = 6;
/// If a router misses this many consecutive pings while still forwarding traffic, it is no longer
/// used to test the network. Without this limit, the missed pings would cause a target's next real
/// outage to be blamed on the network.
const CONTRADICTIONS_MAX: u32 = 3;
/// The same while the line is lossy, or while extra pings may exceed the router's rate limit.
const LOSSY_CONTRADICTIONS_MAX: u32 = 12;
/// The number of a router's replies that are remembered: a minute's worth at the highest rate.
const REPLIES_MAX: usize = 60;
/// The first delay before testing again whether the gateway answers pings at its own address. The last
/// test may just have been lost. The delay doubles after each one, up to `TRIAL_DELAY_MAX`.
const TRIAL_DELAY_MIN: Duration = Duration::from_secs(20);
const TRIAL_DELAY_MAX: Duration = Duration::from_mins(10);
/// The longest delay for a gateway that used to answer.
const RETRIAL_DELAY_MAX: Duration = Duration::from_mins(1);
/// The greatest TTL to try when searching for the ISP's first router.
const TTL_MAX: u64 = 8;
/// The initial delay before retrying a failed search for the ISP's router. It doubles after each
/// failure, up to `SEARCH_DELAY_MAX`.
const SEARCH_DELAY_MIN: Duration = Duration::from_secs(10);
const SEARCH_DELAY_MAX: Duration = Duration::from_hours(1);

/// How the routers are reached. This is saved so that an agent that restarts during an outage can
/// still ping both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Route {
    pub outer_ttl: u64,
    /// Whether the route has a gateway that replies to pings.
    pub has_gateway: bool,
    pub is_ipv6: bool,
    /// The address at which the gateway has last answered pings, if it ever has.
    pub gateway: Option<IpAddr>,
}

object_fields!(Route: outer_ttl <= TTL_MAX, has_gateway, is_ipv6, gateway);

/// The recent replies and missed pings of one monitored router.
#[derive(Debug, Default)]
pub(super) struct Point {
    /// The router that replied last.
    pub router: Option<IpAddr>,
    /// When the latest answered ping was sent.
    pub replied: Option<Mono>,
    /// The same for the last [`REPLIES_MAX`] answered pings.
    replies: VecDeque<Mono>,
    /// The number of consecutive unanswered pings. `first_miss` is when the first of them was sent.
    pub misses: u32,
    pub first_miss: Mono,
    /// The same, but including the pings that `counts_from` leaves out.
    pub all_misses: Misses,
    /// Unanswered pings that were sent before this time don't count towards `misses`.
    counts_from: Mono,
    /// The send time of the latest packet that is known to have passed through this router.
    passed: Option<Mono>,
    /// How often, since its last reply, the router has missed pings while it forwarded traffic.
    contradictions: u32,
    /// The send time of the packet that ended the latest series of misses. Earlier pings that were
    /// still in flight belong to that series, which counts as one contradiction.
    series_ended: Option<Mono>,
}

/// A series of missed pings, and when the first was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Misses {
    pub count: u64,
    since: Mono,
}

object_fields!(Misses: count, since);

impl Point {
    pub fn save(&self) -> Misses {
        Misses { count: self.misses.into(), since: self.first_miss }
    }

    pub fn restore(&mut self, misses: Misses) {
        self.misses = misses.count.try_into().unwrap_or(u32::MAX);
        self.first_miss = misses.since;
        self.all_misses = misses;
    }

    fn record_reply(&mut self, router: IpAddr, sent: Mono) {
        self.router = Some(router);
        self.replied.advance_to(sent);
        if self.replies.len() == REPLIES_MAX {
            self.replies.pop_front();
        }
        self.replies.push_back(sent);
        self.misses = 0;
        self.all_misses.count = 0;
        self.contradictions = 0;
    }

    /// Records an unanswered ping. It is only a miss if nothing shows that the router has worked
    /// since.
    fn record_miss(&mut self, sent: Mono) {
        if self.replied.happened_after(sent) || self.series_ended.happened_after(sent) {
            // A later packet has overtaken this ping.
        } else if self.passed.happened_since(sent) {
            self.contradictions = self.contradictions.saturating_add(1);
        } else {
            let Misses { count, since } = self.all_misses;
            let since = if count == 0 { sent } else { since.min(sent) };
            self.all_misses = Misses { count: count.saturating_add(1), since };
            if sent >= self.counts_from {
                self.first_miss = if self.misses == 0 { sent } else { self.first_miss.min(sent) };
                self.misses = self.misses.saturating_add(1);
            }
        }
    }

    /// Records that this router forwarded a packet, which shows that it was working. `sent` is when
    /// the packet was sent.
    fn record_passage(&mut self, sent: Mono) {
        self.passed.advance_to(sent);
        if self.all_misses.since <= sent {
            self.all_misses.count = 0;
        }
        if self.misses > 0 && self.first_miss <= sent {
            self.misses = 0;
            self.contradictions = self.contradictions.saturating_add(1);
            self.series_ended = Some(sent);
        }
    }

    /// Ignores missed pings that were sent before `from`.
    pub fn count_from(&mut self, from: Mono) {
        self.counts_from = self.counts_from.max(from);
        if self.first_miss < from {
            self.misses = 0;
        }
    }

    /// Returns whether the router replied while hosts were failing, rather than just afterwards.
    /// The first of their unanswered probes started at `first`, and the latest at `last`.
    pub fn has_replied_during(&self, first: Mono, last: Mono) -> bool {
        self.replies.iter().any(|sent| (first..=last).contains(sent))
    }

    /// Returns whether the latest misses may have been late replies.
    fn may_be_slow(&self) -> bool {
        (1..MISSES_MIN).contains(&self.misses) || self.contradictions > 0
    }

    /// Returns whether the router has missed `misses_min` pings, or else has replied from `since`
    /// on.
    fn state(&self, since: Mono, misses_min: u32) -> Reference {
        if self.misses >= misses_min {
            Reference::Silent
        } else if self.replied.happened_since(since) {
            Reference::Answers
        } else {
            Reference::Awaited
        }
    }
}

/// A traceroute-style search for the ISP's first router. Each TTL is tried at most twice.
#[derive(Debug)]
struct Search {
    destination: IpAddr,
    ttl: u64,
    is_retry: bool,
    gateway: Option<IpAddr>,
    /// When the next ping is due, or `None` while one is in flight.
    due: Option<Mono>,
}

/// What the line's quality leads the agent to expect of the routers.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Expectations {
    /// Whether pings are missed although the line is up.
    pub has_misses: bool,
    /// Whether replies take longer than a second.
    pub is_slow: bool,
}

/// The two routers of one IP family that are pinged to test the network (the gateway and the ISP's
/// router), and the schedule of those pings.
#[derive(Debug, Default)]
pub(super) struct ReferencePoints {
    pub route: Option<Route>,
    /// The public address to ping with a limited TTL, so that routers on the way reply. If `None`,
    /// no pings are sent.
    pub destination: Option<IpAddr>,
    pub gateway: Point,
    pub outer: Point,
    /// The address at which the gateway answers pings, if it does.
    gateway_echoes_at: Option<IpAddr>,
    /// The address at which it last did so.
    gateway_echoed_at: Option<IpAddr>,
    gateway_trial_at: Mono,
    gateway_trial_delay: Duration,
    pub period: Duration,
    expected: Expectations,
    /// Whether this host is the site's router.
    is_router: bool,
    /// Whether the other family's routers watch the line, so that these are rarely pinged.
    is_standby: bool,
    last_round: Option<Mono>,
    next_round: Mono,
    /// The earliest time at which another round of pings may be sent ahead of schedule.
    early_round_at: Mono,
    search: Option<Search>,
    /// The earliest time at which to search for the ISP's router again, or `None` if no search is
    /// needed. After this time, the next response from a public address triggers the search.
    search_at: Option<Mono>,
    search_delay: Duration,
    /// The address that was pinged in the last search for the ISP's router, if that search failed.
    failed_destination: Option<IpAddr>,
}

impl ReferencePoints {
    /// Creates the state without a route or a ping destination. A search for the routers is due at
    /// once.
    pub fn new() -> ReferencePoints {
        let search_at = Some(Mono(0));
        ReferencePoints { period: PERIOD_MAX, search_at, ..ReferencePoints::default() }
    }

    /// Uses the `route` from before a restart until a search has found the current one.
    pub fn restore(&mut self, route: Route) {
        self.route = Some(route).filter(|route| route.outer_ttl > 0);
        self.gateway.router = route.gateway;
        self.gateway_echoes_at = route.gateway;
    }

    /// Sets the time between router pings to `interval`, the shortest probe interval of any target,
    /// clamped to the allowed range.
    pub fn set_shortest_interval(&mut self, interval: Duration) {
        self.period = interval.clamp(PERIOD_MIN, PERIOD_MAX);
        self.next_round =
            self.next_round.min(self.last_round.unwrap_or_default().after(self.period));
    }

    pub fn set_expectations(&mut self, expected: Expectations) {
        self.expected = expected;
    }

    pub fn set_standby(&mut self, is_standby: bool) {
        self.is_standby = is_standby;
    }

    /// Sets whether this host is the site's router. A change moves the ISP's router.
    pub fn set_router(&mut self, is_router: bool) {
        if std::mem::replace(&mut self.is_router, is_router) != is_router {
            self.request_search();
        }
    }

    /// Returns the router at which `ping` has expired, if that is in the ISP's network.
    pub fn provider_in(&self, ping: &HopPing, reply: HopReply) -> Option<IpAddr> {
        let HopReply::TimeExceeded(router) = reply else { return None };
        let is_beyond_gateway = ping.ttl > 1 || self.is_router;
        (is_beyond_gateway && is_provider_address(router)).then_some(router)
    }

    fn has_gateway(&self) -> bool {
        self.is_in_use() && !self.is_router && self.route.is_some_and(|route| route.has_gateway)
    }

    /// Returns extra pings of both routers, unless the regular ones are too close.
    pub fn extra_pings(&self, now: Mono) -> Vec<HopPing> {
        let (Some(route), Some(destination)) = (self.route, self.destination) else {
            return Vec::new();
        };
        if now < self.earliest_ping() || self.next_round.since(now) < PERIOD_MIN {
            return Vec::new();
        }
        let outer = HopPing::direct(destination, Purpose::ExtraOuter, now);
        let mut pings = vec![HopPing { ttl: route.outer_ttl as u8, ..outer }];
        if self.has_gateway() {
            let gateway = HopPing { timeout: TIMEOUT_MAX, purpose: Purpose::ExtraGateway, ..outer };
            pings.push(match self.gateway_echoes_at {
                Some(destination) => HopPing { destination, ..gateway },
                None => HopPing { ttl: 1, ..gateway },
            });
        }
        pings
    }

    /// Returns whether no router is known because the last search has failed.
    pub fn has_given_up(&self) -> bool {
        self.route.is_none() && self.search.is_none() && self.failed_destination.is_some()
    }

    /// Returns whether the ISP's router has missed its latest ping.
    pub fn is_missing_outer(&self) -> bool {
        self.is_in_use() && self.outer.misses > 0
    }

    /// Searches for the ISP's router again, after the next response from a public address.
    pub fn request_search(&mut self) {
        self.search_at.get_or_insert(Mono(0));
    }

    pub fn is_in_use(&self) -> bool {
        self.route.is_some() && self.destination.is_some()
    }

    /// Returns whether the first search for the ISP's router is still running.
    pub fn is_learning(&self) -> bool {
        self.search.is_some() && self.failed_destination.is_none()
    }

    pub fn gateway_state(&self, since: Mono) -> Reference {
        if self.has_gateway() { self.gateway.state(since, MISSES_MIN) } else { Reference::Missing }
    }

    /// Returns what the site's router has done from `since` on, whatever other hosts in the LAN do.
    pub fn router(&self, since: Mono) -> Router<Mono> {
        let misses = self.gateway.all_misses;
        let (state, since) = match self.gateway.replied.max(self.gateway.passed) {
            _ if self.is_router => (RouterState::Up, since),
            _ if self.has_gateway() && misses.count >= MISSES_MIN.into() => {
                (RouterState::Down, misses.since)
            }
            Some(at) if at >= since => (RouterState::Up, at),
            _ => (RouterState::Unknown, since),
        };
        Router { state, since }
    }

    /// Returns whether the gateway has missed its latest ping, and has not replied from `since` on.
    pub fn is_missing_gateway(&self, since: Mono) -> bool {
        self.has_gateway()
            && self.gateway.all_misses.count > 0
            && self.router(since).state != RouterState::Up
    }

    /// Returns what the ISP's router has done from `since` on. On a lossy line, it may miss more
    /// pings.
    pub fn outer_state(&self, since: Mono) -> Reference {
        // With a long period, extra pings between the regular ones rule out bad luck.
        let needs_more = self.expected.has_misses && self.period < PERIOD_MAX / 2;
        let misses_min = if needs_more { LOSSY_MISSES_MIN } else { MISSES_MIN };
        if self.is_in_use() { self.outer.state(since, misses_min) } else { Reference::Missing }
    }

    /// Changes the destination of the TTL-limited pings, and requests a new search for the ISP's
    /// router. The current TTLs remain in use until that search finishes.
    pub fn set_destination(&mut self, destination: Option<IpAddr>) {
        self.destination = destination;
        self.request_search();
    }

    /// Records a response from a public address to a request that was sent at `sent`.
    pub fn record_public_answer(&mut self, sent: Mono, now: Mono) {
        if self.outer.misses > 0 {
            // The internet connection works again, so ping the ISP's router right away. On a
            // flapping connection, the scheduled pings could all fall within outages, and the
            // router would appear never to answer pings.
            self.bring_forward(now);
        }
        self.gateway.record_passage(sent);
        self.outer.record_passage(sent);
    }

    /// Records that the target at `ip` answered a probe that was sent at `sent`. If that is the
    /// gateway, it is up, even if it drops the pings that it has no route for.
    pub fn record_target_answer(&mut self, ip: IpAddr, sent: Mono) {
        if self.gateway.router == Some(ip) {
            self.gateway.replied.advance_to(sent);
            self.gateway.all_misses.count = 0;
        }
    }

    /// Returns whether to start searching for the ISP's router. The search would send pings with
    /// increasing TTLs towards `address`, which is known to respond.
    pub fn wants_search(&self, address: IpAddr, now: Mono) -> bool {
        let Some(mut due) = self.search_at else {
            return false;
        };
        if self.failed_destination == Some(address) {
            // The last search for the ISP's router failed with this destination, perhaps because it
            // is on the local network. Delay the retry, so that other destinations are tried first.
            due = due.after(SEARCH_DELAY_MIN);
        }
        self.search.is_none() && now >= due
    }

    /// Starts a search for the ISP's router. The regular pings make way, because of the routers'
    /// rate limits.
    pub fn start_search(&mut self, destination: IpAddr, now: Mono) {
        let due = Some(now.max(self.earliest_ping()));
        self.search = Some(Search { destination, ttl: 1, is_retry: false, gateway: None, due });
        self.next_round = self.next_round.max(now.after(2 * PERIOD_MIN));
    }

    /// Returns the destination of the running search for the ISP's router.
    pub fn search_destination(&self) -> Option<IpAddr> {
        self.search.as_ref().map(|search| search.destination)
    }

    pub fn cancel_search(&mut self) {
        self.search = None;
    }

    /// Reschedules the next round of router pings to run as soon as possible. Does nothing if a
    /// round was already moved forward within the last ping interval.
    pub fn bring_forward(&mut self, now: Mono) {
        let at = now.max(self.earliest_ping());
        if now >= self.early_round_at && at < self.next_round {
            self.next_round = at;
            self.early_round_at = now.after(self.period);
        }
    }

    /// Returns when the routers' rate limits allow the next ping.
    fn earliest_ping(&self) -> Mono {
        self.last_round.map_or(Mono(0), |at| at.after(PERIOD_MIN))
    }

    /// Returns when the next ping is due.
    pub fn next_at(&self) -> Option<Mono> {
        let search = self.search.as_ref().and_then(|search| search.due);
        search.into_iter().chain(self.round_at()).min()
    }

    /// Returns when both routers are pinged next. A missed ping ends their rest on standby.
    fn round_at(&self) -> Option<Mono> {
        let is_resting = self.is_standby && self.outer.misses == 0;
        let standby_at = self.last_round.unwrap_or_default().after(STANDBY_PERIOD);
        self.is_in_use().then_some(if is_resting { standby_at } else { self.next_round })
    }

    /// Returns the router pings that are due to be sent. The caller must send each one and report
    /// its outcome. The gateway's own address is only used if `reach` allows it.
    pub fn take_due(&mut self, reach: &AddressFilter, now: Mono) -> Vec<HopPing> {
        let mut pings = Vec::new();
        pings.extend(self.take_search_ping(now));
        let (Some(route), Some(destination)) = (self.route, self.destination) else {
            return pings;
        };
        if self.round_at().is_some_and(|due| due <= now) {
            self.last_round = Some(now);
            self.next_round = now.after(self.period);
            let timeout = self.period.min(TIMEOUT_MAX);
            let ping =
                HopPing { destination, ttl: 1, timeout, sent: now, purpose: Purpose::Gateway };
            if !self.is_router {
                pings.extend(self.gateway_pings(ping, reach));
            }
            let is_patient = self.expected.is_slow || self.outer.may_be_slow();
            let timeout = if is_patient { PATIENT_TIMEOUT } else { timeout };
            let ttl = route.outer_ttl as u8;
            pings.push(HopPing { ttl, timeout, purpose: Purpose::Outer, ..ping });
        }
        pings
    }

    /// Returns the next ping of the search for the ISP's router, if it is due.
    fn take_search_ping(&mut self, now: Mono) -> Option<HopPing> {
        let search = self.search.as_mut()?;
        if now < search.due? {
            return None;
        }
        search.due = None;
        let timeout = if search.is_retry { TIMEOUT_MAX } else { PERIOD_MIN };
        Some(HopPing {
            destination: search.destination,
            ttl: search.ttl as u8,
            timeout: if self.expected.is_slow { PATIENT_TIMEOUT } else { timeout },
            sent: now,
            purpose: Purpose::Search,
        })
    }

    /// Returns one round's pings of the gateway. `expiring` is the ping whose TTL expires there.
    fn gateway_pings(&mut self, expiring: HopPing, reach: &AddressFilter) -> Vec<HopPing> {
        let Some(destination) = self.gateway.router.filter(|ip| reach.denial_reason(*ip).is_none())
        else {
            return vec![expiring];
        };
        let direct = HopPing { destination, ttl: ECHO_TTL, ..expiring };
        if self.gateway_echoes_at == Some(destination) {
            self.gateway_echoed_at = Some(destination);
            self.gateway_trial_delay = Duration::ZERO;
            return vec![direct];
        }
        if expiring.sent < self.gateway_trial_at {
            return vec![expiring];
        }
        let used_to_answer = self.gateway_echoed_at == Some(destination);
        let delay_max = if used_to_answer { RETRIAL_DELAY_MAX } else { TRIAL_DELAY_MAX };
        self.gateway_trial_delay = (2 * self.gateway_trial_delay).clamp(TRIAL_DELAY_MIN, delay_max);
        self.gateway_trial_at = expiring.sent.after(self.gateway_trial_delay);
        vec![expiring, HopPing { purpose: Purpose::GatewayTrial, ..direct }]
    }

    /// Records the outcome of a ping, and returns whether the gateway or the ISP's router replied.
    pub fn record_outcome(&mut self, ping: &HopPing, reply: HopReply, now: Mono) -> bool {
        match ping.purpose {
            Purpose::Gateway => self.record_gateway(ping, reply),
            Purpose::GatewayTrial => {
                let has_replied = matches!(reply, HopReply::Echo(_));
                self.gateway_echoes_at = has_replied.then_some(ping.destination);
                if let Some(route) = &mut self.route {
                    route.gateway = self.gateway_echoes_at.or(route.gateway);
                }
                has_replied
            }
            Purpose::Outer => self.record_outer(ping, reply),
            Purpose::Search => {
                self.continue_search(ping, reply, now);
                false
            }
            Purpose::ExtraOuter => {
                let HopReply::TimeExceeded(router) = reply else { return false };
                self.outer.record_reply(router, ping.sent);
                true
            }
            _ => false,
        }
    }

    /// Records the outcome of a ping to the gateway, and returns whether the gateway replied. A
    /// gateway that keeps ignoring pings while it forwards traffic is no longer used as evidence.
    fn record_gateway(&mut self, ping: &HopPing, reply: HopReply) -> bool {
        let Some(route) = &mut self.route else {
            return false;
        };
        let is_direct = ping.ttl == ECHO_TTL;
        match reply {
            HopReply::Echo(_) if is_direct => {
                route.has_gateway = true;
                self.gateway.record_reply(ping.destination, ping.sent);
                return true;
            }
            // The address is no longer the gateway's, for example because this host has moved.
            HopReply::TimeExceeded(_) | HopReply::Unreachable(_) if is_direct => {
                self.gateway_echoes_at = None;
                return true;
            }
            HopReply::TimeExceeded(router) => {
                route.has_gateway = true;
                self.gateway.record_reply(router, ping.sent);
                return true;
            }
            // Count "unreachable" as proof that the gateway is up. Many routers send this reply
            // while the internet connection is down, because they have deleted their default route.
            HopReply::Unreachable(router) if route.has_gateway => {
                self.gateway.record_reply(router, ping.sent);
                return true;
            }
            HopReply::Lost => self.gateway.record_miss(ping.sent),
            _ => {}
        }
        if is_direct && self.gateway.contradictions > 0 {
            // It has stopped answering at its own address, so return to the pings that expire
            // there.
            self.gateway_echoes_at = None;
            self.gateway_trial_at = Mono(0);
        } else if self.gateway.contradictions >= CONTRADICTIONS_MAX {
            route.has_gateway = false;
        }
        false
    }

    /// Records the outcome of a TTL-limited ping to the ISP's router, and returns whether that
    /// router replied.
    ///
    /// The discovered route is discarded if the router keeps ignoring pings while it forwards
    /// traffic, if the ping reached its final destination instead of expiring at the router, or if
    /// this host has no working `ping` program.
    fn record_outer(&mut self, ping: &HopPing, reply: HopReply) -> bool {
        let router = match reply {
            HopReply::TimeExceeded(router) => router,
            // Count "unreachable" from the ISP's router as a reply: the router is up, although it
            // has no route to this destination.
            HopReply::Unreachable(router) if self.outer.router == Some(router) => router,
            HopReply::Unreachable(_) | HopReply::Lost => {
                self.outer.record_miss(ping.sent);
                let contradictions_max = if self.expected.has_misses {
                    LOSSY_CONTRADICTIONS_MAX
                } else {
                    CONTRADICTIONS_MAX
                };
                if self.outer.contradictions >= contradictions_max {
                    self.forget_route();
                }
                return false;
            }
            HopReply::Echo(_) | HopReply::Unusable => {
                self.forget_route();
                return false;
            }
            HopReply::NotSent | HopReply::Refused => return false,
        };
        self.outer.record_reply(router, ping.sent);
        self.gateway.record_passage(ping.sent);
        if !is_provider_address(router) {
            // Schedule a new search for the ISP's first router. The router at this hop now has a
            // private address, so the ISP's router must be farther away.
            self.request_search();
        }
        true
    }

    fn forget_route(&mut self) {
        self.route = None;
        self.set_destination(None);
    }

    /// Advances the search for the ISP's router with the outcome of `ping`: adopts the route if the
    /// router was found, and otherwise retries or tries the next TTL. If the search fails, another
    /// is scheduled with exponential backoff.
    fn continue_search(&mut self, ping: &HopPing, reply: HopReply, now: Mono) {
        let is_provider = self.provider_in(ping, reply).is_some();
        let Some(search) = &mut self.search else {
            return;
        };
        if search.due.is_some() || search.destination != ping.destination {
            // Ignore a ping that belongs to an abandoned router search.
            return;
        }
        match reply {
            HopReply::TimeExceeded(router) if is_provider => {
                let gateway = search.gateway;
                self.adopt_route(ping, gateway, router);
                return;
            }
            HopReply::TimeExceeded(router) if search.ttl == 1 && !self.is_router => {
                search.gateway = Some(router);
            }
            HopReply::Lost | HopReply::Unreachable(_) if !search.is_retry => {
                search.is_retry = true;
                search.due = Some(now.max(ping.sent.after(PERIOD_MIN)));
                return;
            }
            HopReply::TimeExceeded(_) | HopReply::Lost | HopReply::Unreachable(_) => {}
            // The ping reached its destination or could not be sent. Trying a greater TTL won't
            // find the ISP's router in either case, so end the search.
            _ => search.ttl = TTL_MAX,
        }

        if search.ttl < TTL_MAX {
            search.ttl += 1;
            search.is_retry = false;
            search.due = Some(now);
            return;
        }
        self.search = None;
        self.failed_destination = Some(ping.destination);
        self.search_at = Some(now.after(self.search_delay));
        self.search_delay = (2 * self.search_delay).clamp(SEARCH_DELAY_MIN, SEARCH_DELAY_MAX);
    }

    /// Ends the search for the ISP's first router and saves the route to it. `outer` is that
    /// router, which has just replied to `ping`.
    fn adopt_route(&mut self, ping: &HopPing, gateway: Option<IpAddr>, outer: IpAddr) {
        self.route = Some(Route {
            outer_ttl: ping.ttl.into(),
            has_gateway: gateway.is_some(),
            is_ipv6: ping.destination.is_ipv6(),
            gateway: self.gateway_echoes_at,
        });
        self.destination = Some(ping.destination);
        if let Some(router) = gateway {
            self.gateway.record_reply(router, ping.sent);
        }
        self.outer.record_reply(outer, ping.sent);
        self.last_round = Some(ping.sent);
        self.next_round = ping.sent.after(self.period);
        self.search = None;
        self.search_at = None;
        self.search_delay = Duration::ZERO;
        self.failed_destination = None;
    }
}

/// Returns whether `router` has a public or carrier-NAT (RFC 6598) address.
fn is_provider_address(router: IpAddr) -> bool {
    let is_shared = matches!(router, IpAddr::V4(v4) if matches!(v4.octets(), [100, 64..=127, ..]));
    is_shared || AddressScope::is_public(router)
}

//! Decides whether a failed probe counts against its target, or is *excused* because the agent's
//! own network caused it.
//!
//! An outage of the LAN or the line can be so brief that it ends before it is confirmed. After such
//! an *interruption*, the target is probed again. If it responds, the failure is excused, and the
//! interruption is reported. On a lossy line, the target gets several such chances.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

use super::evidence::NetworkEvidence;
use super::held::HeldProbe;
use super::last_time::LastTime;
use super::observation::Response;
use super::reference::LOSSY_MISSES_MIN;
use super::rules::{LanVerdict, decide_lan};
use super::sides::FAMILIES;
use super::state::{LINE, Part, State};
use crate::base::units::AddressScope;
use crate::line::quality::LineMeter;
use crate::model::Mono;

/// The longest time for which a probe result is held back while its cause is unknown. This is about
/// twice the time needed to detect an unresponsive router (three missed pings).
const HOLD_MAX: Duration = Duration::from_mins(1);
/// After this many consecutive failures have been blamed on a target, its further failures are
/// recorded without delay.
pub(super) const CONFIRMED_AFTER: u32 = 2;
/// For how long a mere stray loss can explain the failures of a target that may not be probed
/// often.
const STRAY_LOSS_EXPLAINS: Duration = Duration::from_secs(45);
/// The longest wait for the burst that shows whether a router has dropped a target's pings.
const BURST_WITHIN: Duration = Duration::from_secs(20);
/// On a lossy line, retries can exceed a router's limit, which then drops the pings of the same target
/// in each interval. After this many misses, its rechecks therefore don't wait for the budget.
const URGENT_RECHECK_AFTER: usize = 4;
/// Such a target is blamed only after this many misses. The rechecks make up for the delay.
const LIMITED_MISSES_MIN: u32 = 8;

/// What has caused the outcome of a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The result counts as it is, whether it is a success or a failure.
    Target,
    /// An outage, the packet loss or the delay of the agent's network.
    Network,
    /// An interruption of the agent's network, which may not have been reported yet.
    Interruption,
}

/// What to do with the oldest held result of a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ruling {
    Release(Cause),
    /// Wait for more evidence about the network.
    Wait,
    /// Probe the target again, and wait for that result.
    Recheck,
}

/// Judges probes by what is currently known about the network.
pub(super) struct Judge<'m> {
    pub state: &'m State,
    pub evidence: &'m NetworkEvidence,
    pub meter: &'m LineMeter,
}

impl Judge<'_> {
    /// Returns the cause of a probe's outcome, or `None` if that takes more evidence.
    pub fn obvious_cause(&self, probe: &HeldProbe) -> Option<Cause> {
        if probe.is_rejected {
            // A firewall or a portal may have sent the refusal. Only a target that has just stopped
            // working can be the first sign of that.
            let stopped_at = self.evidence.far_ends().stopped_at(probe.target);
            let is_recent = stopped_at.is_some_and(|at| probe.started.since(at) < HOLD_MAX);
            return if is_recent { None } else { Some(Cause::Target) };
        }
        if !probe.is_unanswered() || probe.scope == AddressScope::Own {
            return Some(Cause::Target);
        }
        if self.state.is_cut_off(probe.scope)
            || probe.started < self.state.recovered_at(probe.scope)
        {
            return Some(Cause::Network);
        }
        let counted = self.counted(probe.target);
        if counted <= CONFIRMED_AFTER && self.was_line_too_slow(probe) {
            return Some(Cause::Network);
        }
        let is_known_to_be_down = counted >= LOSSY_MISSES_MIN
            || (counted >= CONFIRMED_AFTER
                && !self.may_be_packet_loss(probe)
                && !self.may_be_ping_limit(probe));
        is_known_to_be_down.then_some(Cause::Target)
    }

    /// Rules on the oldest probe in a target's `queue`, which must not be empty.
    pub fn rule_on_oldest(&self, queue: &VecDeque<HeldProbe>, now: Mono) -> Ruling {
        let probe = &queue[0];
        if let Some(cause) = self.obvious_cause(probe) {
            return Ruling::Release(cause);
        }
        if self.evidence.is_out_of_time() || now.since(probe.started) >= HOLD_MAX {
            return Ruling::Release(Cause::Target);
        }
        if probe.is_rejected {
            let may_be_blocked = self.state.awaits_far_ends();
            return if may_be_blocked { Ruling::Wait } else { Ruling::Release(Cause::Target) };
        }
        if let Some(ruling) = self.rule_on_ping_limit(queue, now) {
            return ruling;
        }
        // A cut often begins as a stall, in which probes time out while late packets still arrive.
        let mut failures = queue.iter().take_while(|held| held.is_unanswered());
        if let Some(interruption) = failures.find_map(|held| held.interruption) {
            // An interruption can explain the failure only if the target was not already down.
            if self.counted(probe.target) < CONFIRMED_AFTER {
                return self.rule_after(Cause::Interruption, interruption.until, queue, now);
            }
        }
        if self.may_be_outage(probe, now) { Ruling::Wait } else { self.rule_on_packet_loss(queue) }
    }

    /// Rules on the oldest probe in `queue`, if the agent's own pings may have exceeded a router's limit.
    fn rule_on_ping_limit(&self, queue: &VecDeque<HeldProbe>, now: Mono) -> Option<Ruling> {
        if !self.depends_on_ping_limit(queue[0].target) {
            return None;
        }
        let budget = self.meter.budget();
        let failures = || queue.iter().take_while(|held| held.is_unanswered());
        if let Some(until) = failures().find_map(|it| budget.dropped_until(it.started, it.took)) {
            return Some(self.rule_after(Cause::Network, until, queue, now));
        }
        let awaits_burst = failures().any(|held| {
            budget.may_have_dropped(held.started) && now.since(held.started) < BURST_WITHIN
        });
        awaits_burst.then_some(Ruling::Wait)
    }

    /// Returns whether a router's limit on pings may explain the failure of `probe`.
    fn may_be_ping_limit(&self, probe: &HeldProbe) -> bool {
        let budget = self.meter.budget();
        self.depends_on_ping_limit(probe.target)
            && (budget.may_have_dropped(probe.started)
                || budget.dropped_until(probe.started, probe.took).is_some())
    }

    /// Returns whether `target` is pinged across the line, and has not failed often enough to be down by
    /// default. Until then, pings that a router drops must not count against it.
    pub fn depends_on_ping_limit(&self, target: usize) -> bool {
        let peer = self.evidence.peers().target(target);
        peer.is_some_and(|peer| peer.ping_rate > 0.0 && peer.counted <= CONFIRMED_AFTER)
    }

    /// Rules on the oldest probe in `queue`, whose failures reach into a `cause` that lasted `until` then. It is
    /// excused if the target responds afterwards. It gets two chances, because a line often returns unevenly.
    fn rule_after(
        &self,
        cause: Cause,
        until: Mono,
        queue: &VecDeque<HeldProbe>,
        now: Mono,
    ) -> Ruling {
        let mut has_failed_since = false;
        for later in queue.iter().skip(1) {
            if later.response == Response::Answered {
                return Ruling::Release(cause);
            }
            if later.is_unanswered() && later.started >= until {
                if self.may_be_outage(later, now) {
                    return Ruling::Wait;
                }
                if has_failed_since {
                    return self.rule_on_packet_loss(queue);
                }
                has_failed_since = true;
            }
        }
        // No probe since then has shown whether the target is up.
        Ruling::Recheck
    }

    /// Rules on the oldest probe in `queue`, which no outage explains. It is excused if the line is
    /// lossy and the target soon responds again.
    fn rule_on_packet_loss(&self, queue: &VecDeque<HeldProbe>) -> Ruling {
        let probe = &queue[0];
        if !self.may_be_packet_loss(probe) {
            return Ruling::Release(Cause::Target);
        }
        let held_misses =
            queue.iter().take_while(|held| held.response != Response::Answered).count();
        let has_responded = held_misses < queue.len();
        // The first failures may have been counted before the loss was noticed.
        let misses = self.counted(probe.target) as usize + held_misses;
        let is_limited =
            self.meter.budget().free_at().is_some() && self.depends_on_ping_limit(probe.target);
        let misses_min = if is_limited { LIMITED_MISSES_MIN } else { LOSSY_MISSES_MIN };
        if misses >= misses_min as usize {
            Ruling::Release(Cause::Target)
        } else if has_responded {
            Ruling::Release(Cause::Network)
        } else {
            Ruling::Recheck
        }
    }

    /// Returns whether a target with this `queue` is so close to being blamed that its recheck must not wait
    /// for the budget for pings.
    pub fn is_recheck_urgent(&self, queue: &VecDeque<HeldProbe>) -> bool {
        let misses = self.counted(queue[0].target) as usize + queue.len();
        self.meter.budget().free_at().is_some() && misses >= URGENT_RECHECK_AFTER
    }

    /// Returns whether an interruption or packet loss may explain the failure of `probe`.
    pub fn may_excuse(&self, probe: &HeldProbe) -> bool {
        probe.interruptions(self.state).next().is_some() || self.may_be_packet_loss(probe)
    }

    /// Returns whether the failure that was last blamed on `target` is the one that confirms its
    /// outage.
    pub fn is_newly_down(&self, target: usize) -> bool {
        let Some(peer) = self.evidence.peers().target(target) else { return false };
        peer.counted == CONFIRMED_AFTER && peer.latest == Some(Response::Unanswered)
    }

    /// Returns whether packet loss may explain the failure of `probe`. When the loss has only just
    /// begun, a stray loss at another point is all that shows it.
    fn may_be_packet_loss(&self, probe: &HeldProbe) -> bool {
        let Some(peer) = self.evidence.peers().target(probe.target) else { return false };
        let Some(address) = peer.address else { return false };
        let is_lan_lossy = self.meter.is_lan_lossy(probe.started);
        if !is_lan_lossy && !self.evidence.surroundings().is_outside_lan(address) {
            return false;
        }
        let is_brief = peer.failed_at.since(peer.failing_since) < STRAY_LOSS_EXPLAINS;
        self.meter.is_lossy() || (is_brief && self.meter.has_stray_loss(address.ip, probe.started))
    }

    /// Returns whether `probe` timed out before any reply could have crossed the line.
    fn was_line_too_slow(&self, probe: &HeldProbe) -> bool {
        self.ip_outside_lan(probe)
            .is_some_and(|ip| self.meter.was_slower_than(probe.took, ip, probe.started))
    }

    /// Returns whether an outage of the LAN or the line may yet turn out to explain `probe`.
    fn may_be_outage(&self, probe: &HeldProbe, now: Mono) -> bool {
        let may_be_lan =
            decide_lan(&self.evidence.lan_facts(probe.started, now)) != LanVerdict::Works;
        may_be_lan || (self.may_need_line(probe) && self.may_be_line(probe.started))
    }

    /// Returns whether `probe` may have had to cross the line. For a private address, such as one
    /// behind a VPN, the manager decides that, so it has to learn of a cut before the failures.
    fn may_need_line(&self, probe: &HeldProbe) -> bool {
        probe.scope == AddressScope::Public || self.ip_outside_lan(probe).is_some()
    }

    /// Returns the address of the target of `probe`, if that is outside the LAN.
    fn ip_outside_lan(&self, probe: &HeldProbe) -> Option<IpAddr> {
        let address = self.evidence.peers().target(probe.target)?.address?;
        self.evidence.surroundings().is_outside_lan(address).then_some(address.ip)
    }

    /// Returns whether the line may yet turn out to explain a probe that began at `started`.
    fn may_be_line(&self, started: Mono) -> bool {
        // Even an old connection rules out a cut, while the router raises no suspicion.
        let is_uncut =
            self.evidence.line_answered().happened_since(started) && !self.state.is_suspected(LINE);
        self.state.awaits_far_ends()
            || (self.state[LINE].awaits_router() && !is_uncut)
            || FAMILIES.into_iter().any(|family| self.state[Part::Line(family)].awaits_router())
    }

    /// Returns how many consecutive unanswered probes were blamed on `target`.
    pub fn counted(&self, target: usize) -> u32 {
        self.evidence.peers().target(target).map_or(0, |peer| peer.counted)
    }
}

//! Decides whether a failed probe counts against its target, or is *excused* because the agent's
//! own network caused it.
//!
//! An outage of the LAN or the line can be so brief that it ends before it is confirmed. After such
//! an *interruption*, the target is probed again. If it responds, the failure is excused, and the
//! interruption is reported. On a lossy line, the target gets several such chances.
//!
//! A router that limits pings may drop those of the same target in every interval. Where that is possible,
//! a failure needs *proof*: enough unanswered requests that no limit can have dropped.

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
use crate::line::quality::{Grant, LineMeter};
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
/// A shorter interruption of the line is taken for a few lost packets, and is not reported.
const INTERRUPTION_MIN: Duration = Duration::from_secs(4);
/// The same if it shows in pings of which a router may forward only one a second, and on a lossy line.
const LIMITED_INTERRUPTION_MIN: Duration = Duration::from_secs(10);
const LOSSY_INTERRUPTION_MIN: Duration = Duration::from_secs(15);
/// The unanswered fair requests that prove a failure: those of one default probe, those of three if a router
/// is known to limit pings or an interruption has cost the first ones, and those of six on a lossy line.
const PROOF: u32 = 2;
const LIMITED_PROOF: u32 = 6;
const LOSSY_PROOF: u32 = 12;
/// The longest wait for that proof. If it were much longer, a manager would report that results are missing.
const PROOF_WITHIN: Duration = Duration::from_secs(30);

/// What has caused the outcome of a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The result counts as it is, whether it is a success or a failure.
    Target,
    /// An outage, the packet loss or the delay of the agent's network.
    Network,
    /// An interruption of the agent's network, which may not have been reported yet.
    Interruption,
    /// A limit on pings, as far as is known. Later requests may still prove that the target is down.
    PingLimit,
}

/// What to do with the oldest held result of a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ruling {
    Release(Cause),
    /// Wait for more evidence about the network.
    Wait,
    /// Probe the target again, and wait for that result.
    Recheck,
    /// The same, and hold back other pings until its requests are fair.
    Prove,
}

/// Returns the unanswered probes at the start of `queue`.
fn failures(queue: &VecDeque<HeldProbe>) -> impl Iterator<Item = &HeldProbe> {
    queue.iter().take_while(|held| held.is_unanswered())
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
            || (counted >= CONFIRMED_AFTER && !self.may_be_packet_loss(probe));
        is_known_to_be_down.then_some(Cause::Target)
    }

    /// Rules on the oldest probe in a target's `queue`, which must not be empty.
    pub fn rule_on_oldest(&self, queue: &VecDeque<HeldProbe>, now: Mono) -> Ruling {
        let ruling = self.rule_without_ping_limit(queue, now);
        if !self.lacks_proof(queue) {
            return ruling;
        }
        let is_late = now.since(queue[0].started) >= PROOF_WITHIN;
        let is_still_failing = queue.iter().all(HeldProbe::is_unanswered);
        match ruling {
            Ruling::Release(Cause::Target) if !is_late && is_still_failing => Ruling::Prove,
            Ruling::Release(Cause::Target) => Ruling::Release(Cause::PingLimit),
            Ruling::Wait | Ruling::Recheck if is_late => Ruling::Release(Cause::PingLimit),
            // The limit itself may have caused the loss that calls for this recheck.
            Ruling::Recheck if self.counted(queue[0].target) >= CONFIRMED_AFTER => Ruling::Prove,
            _ => ruling,
        }
    }

    /// Returns whether a limit on pings may explain the failures at the start of `queue`.
    fn lacks_proof(&self, queue: &VecDeque<HeldProbe>) -> bool {
        let is_interrupted = failures(queue).any(|held| held.interruption.is_some());
        let needed = if self.may_be_packet_loss(&queue[0]) {
            LOSSY_PROOF
        } else if self.meter.budget().is_limited() || is_interrupted {
            LIMITED_PROOF
        } else {
            PROOF
        };
        failures(queue).any(|held| held.grant.needs_proof) && self.fair_misses(queue) < needed
    }

    /// Counts the fair requests that have gone unanswered in a row, up to the first response in `queue`.
    fn fair_misses(&self, queue: &VecDeque<HeldProbe>) -> u32 {
        let recorded =
            self.evidence.peers().target(queue[0].target).map_or(0, |peer| peer.fair_misses);
        failures(queue).fold(recorded, |sum, held| sum.saturating_add(held.grant.fair))
    }

    /// Like [`Judge::rule_on_oldest`], if all requests had been fair.
    fn rule_without_ping_limit(&self, queue: &VecDeque<HeldProbe>, now: Mono) -> Ruling {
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
        // A cut often begins as a stall, in which probes time out while late packets still arrive.
        if let Some(interruption) = failures(queue).find_map(|held| held.interruption) {
            // An interruption can explain the failure only if the target was not already down.
            if self.counted(probe.target) < CONFIRMED_AFTER {
                return self.rule_after_interruption(interruption.until, queue, now);
            }
        }
        if self.may_be_outage(probe, now) { Ruling::Wait } else { self.rule_on_packet_loss(queue) }
    }

    /// Rules on the oldest probe in `queue`, whose failures reach into an interruption that lasted `until`
    /// then. It is excused if the target responds afterwards. It gets two chances, because a line often
    /// returns unevenly.
    fn rule_after_interruption(
        &self,
        until: Mono,
        queue: &VecDeque<HeldProbe>,
        now: Mono,
    ) -> Ruling {
        let mut has_failed_since = false;
        for later in queue.iter().skip(1) {
            if later.response == Response::Answered {
                return Ruling::Release(Cause::Interruption);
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
        if misses >= LOSSY_MISSES_MIN as usize || self.fair_misses(queue) >= LOSSY_PROOF {
            Ruling::Release(Cause::Target)
        } else if has_responded {
            Ruling::Release(Cause::Network)
        } else {
            Ruling::Recheck
        }
    }

    /// Returns whether an interruption, packet loss or a limit on pings may explain the failure of `probe`.
    pub fn may_excuse(&self, probe: &HeldProbe) -> bool {
        probe.grant.needs_proof
            || probe.interruptions(self.state).next().is_some()
            || self.may_be_packet_loss(probe)
    }

    /// Returns how long an interruption of the line must be for the failure of `probe` to show it.
    pub fn shortest_interruption(&self, probe: &HeldProbe) -> Duration {
        let budget = self.meter.budget();
        let Grant { requests, fair, .. } = probe.grant;
        if self.meter.is_lossy() {
            LOSSY_INTERRUPTION_MIN
        } else if (budget.is_limited() && requests > 0)
            || (budget.may_have_run_out() && fair < requests)
        {
            LIMITED_INTERRUPTION_MIN
        } else {
            INTERRUPTION_MIN
        }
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

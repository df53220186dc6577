//! The one thing that the monitor saves about the line, so that a restart changes no verdict.
//!
//! A [`Checkpoint`] always has the line's settings, routes and far ends. While something is wrong, it also has
//! the state and the evidence for it, with their times. After a short stop, the monitor's clock
//! continues from there, and so does the monitor. After any other stop, the checkpoint only says which
//! hosts to test.

use std::net::IpAddr;
use std::time::Duration;

use super::far_ends::{Answers, FarEnd};
use super::older_managers;
use super::peers::{Contact, Dialled};
use super::provider::Provider;
use super::reference::{Misses, Route};
use super::state::{Fault, LINE, Part, Phase};
use super::{Action, Findings, PathMonitor};
use crate::base::json::{Field, Value, object_fields};
use crate::base::units::Family;
use crate::model::line::{LineAddresses, LineSettings, LossThreshold};
use crate::model::{DOUBT_NETWORKS_MAX, Doubt, Mono, Router};
use crate::probe::quality::Degradation;

/// How often the checkpoint is renewed while something is wrong. Its age then shows for how long the
/// agent was stopped.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum age of a checkpoint whose state still holds.
const RESUMABLE_FOR: Duration = Duration::from_secs(90);
/// How long a suspicion must last to be saved, and how long after the last failure. Most end at once.
const SUSPICION_DELAY: Duration = Duration::from_secs(1);
const SUSPICION_SPACING: Duration = Duration::from_secs(60);
/// How often the far ends of a healthy line are compared with the saved ones.
const COMPARISON_INTERVAL: Duration = Duration::from_secs(5);
/// How often a mere change of their addresses is saved. Some names lead elsewhere with every lookup.
const ADDRESSES_INTERVAL: Duration = Duration::from_secs(3600);
/// Maximum number of saved far ends, which is far more than any verdict needs.
const FAR_ENDS_MAX: usize = 64;
/// The greatest saved time, which leaves room for any later one.
const TIME_MAX: u64 = 1 << 60;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Checkpoint {
    threshold: LossThreshold,
    addresses: LineAddresses,
    settles_doubts: bool,
    /// Only for release 0.5, which takes a file without this key for damaged.
    is_degraded: bool,
    routes: Vec<Route>,
    far_ends: Vec<FarEnd>,
    trouble: Option<Trouble>,
}

object_fields!(Checkpoint: threshold, addresses, settles_doubts or false, is_degraded,
    routes or Vec::<Route>::new(), far_ends <= FAR_ENDS_MAX or Vec::<FarEnd>::new(), trouble);

/// What is wrong with the LAN or the line, or suspected to be.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Trouble {
    /// When the checkpoint was taken.
    at: Mono,
    lan: Option<Fault>,
    line: Option<Fault>,
    is_blocked: bool,
    doubts: Vec<Doubt<Mono>>,
    router: Option<Router<Mono>>,
    degradation: Option<Degradation>,
    /// The latest answers in IPv4 and IPv6.
    answers: (Answers, Answers),
    /// The missed pings of the gateway and the ISP's router.
    misses: (Misses, Misses),
}

object_fields!(Trouble: at, lan, line, is_blocked or false, doubts, router, degradation, answers, misses);
object_fields!(Router<Mono>: state, since);
object_fields!(Fault: since, evidence);
object_fields!(Doubt<Mono>: since, family, networks <= DOUBT_NETWORKS_MAX, manager, evidence);

impl Field for Mono {
    fn read(value: &Value<'_>) -> Result<Mono, String> {
        let us = u64::read(value)?;
        if us <= TIME_MAX { Ok(Mono(us)) } else { Err(format!("{us} is out of range for a time")) }
    }

    fn write(&self, out: &mut String) {
        self.0.write(out);
    }
}

impl Checkpoint {
    pub fn add_route(&mut self, route: Option<Route>) {
        self.routes.extend(route);
    }

    /// Prepares for a restart at which the checkpoint has this `age`, or `None` if the clocks can't be
    /// trusted. Returns the time from which the monitor's clock has to continue, if its state does.
    pub fn resume_after(&mut self, age: Option<Duration>) -> Option<Mono> {
        let age = age.filter(|age| *age <= RESUMABLE_FOR);
        let resumed_at = age.zip(self.trouble.as_ref()).map(|(age, trouble)| trouble.at.after(age));
        if resumed_at.is_none() {
            self.trouble = None;
            self.far_ends.iter_mut().for_each(FarEnd::forget_history);
        }
        resumed_at
    }
}

/// Decides when to save a checkpoint.
#[derive(Debug, Default)]
pub(super) struct Saver {
    saved: Checkpoint,
    saved_at: Mono,
    /// What is saved as soon as it changes.
    outline: (Findings, Option<Family>, bool),
    pub due: Option<Mono>,
    compared_at: Mono,
    /// The earliest time at which a mere suspicion may be saved.
    suspicion_at: Mono,
}

impl<T> PathMonitor<T> {
    /// Continues from the `checkpoint` of the previous run. Pass each target to
    /// [`PathMonitor::restore_target`] next.
    pub fn restore(&mut self, checkpoint: Checkpoint, now: Mono) {
        let Checkpoint { threshold, addresses, settles_doubts, .. } = checkpoint;
        self.set_settings(LineSettings { threshold, public: addresses.public, settles_doubts });
        self.summary.addresses = addresses;
        self.addresses.provider = Provider::new(addresses.provider);
        let evidence = &mut self.evidence;
        checkpoint.routes.iter().for_each(|route| evidence.restore_route(*route));
        for manager in checkpoint.far_ends.iter().filter(|end| end.is_manager()) {
            evidence.far_ends.restore(None, *manager);
            // This makes the manager known, without a claim that it responds or has stopped.
            let contact = Contact::ManagerDialled(manager.port, Dialled::Refused);
            evidence.peers.record_contact(evidence.classify(manager.ip), contact, now);
        }
        if let Some(trouble) = &checkpoint.trouble {
            let line_phase = if trouble.is_blocked { Phase::Blocked } else { Phase::Down };
            self.state[Part::Lan].phase = trouble.lan.map_or(Phase::Works, Phase::Down);
            self.state[LINE].phase = trouble.line.map_or(Phase::Works, line_phase);
            for doubt in &trouble.doubts {
                self.state[Part::Line(doubt.family)].phase = Phase::Doubted(*doubt);
            }
            self.state.router = trouble.router;
            evidence.meter.resume(trouble.degradation);
            evidence.far_ends.answers = trouble.answers.into();
            let routers = &mut evidence.routers[evidence.main_side];
            routers.gateway.restore(trouble.misses.0);
            routers.outer.restore(trouble.misses.1);
        }
        self.review.request();
        self.saver = Saver { saved: checkpoint, saved_at: now, ..Saver::default() };
    }

    /// Makes the target with this `index` a far end, if the checkpoint has its `host` and `port`.
    /// Returns its last address then.
    pub fn restore_target(&mut self, index: usize, host: u64, port: u16) -> Option<IpAddr> {
        let mut saved = self.saver.saved.far_ends.iter();
        let end = *saved.find(|end| end.host == host && end.port == port)?;
        let address = self.evidence.classify(end.ip);
        self.evidence.peers.target(index)?.address = Some(address);
        self.evidence.far_ends.restore(Some(index), end);
        Some(end.ip)
    }

    /// Returns the last address of the manager that the agent dials at `port`, unless it has several.
    pub fn manager_address(&self, port: u16) -> Option<IpAddr> {
        let saved = self.saver.saved.far_ends.iter();
        let mut managers = saved.filter(|end| end.is_manager() && end.port == port);
        managers.next().filter(|_| managers.next().is_none()).map(|manager| manager.ip)
    }

    /// Queues a checkpoint if one is due. This is never inlined, to keep the probes' stacks small.
    #[inline(never)]
    pub(super) fn advance_checkpoint(&mut self, now: Mono) {
        let is_degraded = self.evidence.meter.is_degraded();
        let has_failure = is_degraded || self.state.failing_since().is_some();
        let is_suspicious = self.suspects_own_network() || self.state.awaits_far_ends();
        let saver = &mut self.saver;
        let outline = (self.summary.findings, self.summary.dead_family, is_degraded);
        let has_changed = std::mem::replace(&mut saver.outline, outline) != outline;
        let is_troubled = has_failure || is_suspicious;
        // The first miss of the ISP's router dates a cut that has yet to be confirmed.
        let has_unsaved_miss = self.evidence.references().outer.misses > 0
            && saver.saved.trouble.as_ref().is_some_and(|saved| saved.misses.1.count == 0);
        let is_due = match (is_troubled, saver.saved.trouble.is_some()) {
            _ if has_changed => true,
            (true, true) if has_unsaved_miss && !has_failure => true,
            (false, true) => true,
            (false, false) => {
                saver.due = None;
                now.since(saver.compared_at) >= COMPARISON_INTERVAL
            }
            (true, _) => {
                now >= *saver.due.get_or_insert(now.after(SUSPICION_DELAY).max(saver.suspicion_at))
            }
        };
        let LineSettings { threshold, settles_doubts, .. } = self.evidence.settings;
        let addresses = self.summary.addresses;
        let saved = &saver.saved;
        let is_outdated = (saved.threshold, saved.settles_doubts, saved.addresses)
            != (threshold, settles_doubts, addresses)
            || !self.evidence.routes().eq(saved.routes.iter().copied());
        if !is_due && !is_outdated {
            return;
        }

        let trouble = is_troubled.then(|| self.trouble(now));
        let far_ends = self.evidence.far_ends.recent(self.state.failing_since().unwrap_or(now));
        let mut far_ends: Vec<FarEnd> = far_ends.take(FAR_ENDS_MAX).collect();
        if trouble.is_none() {
            far_ends.iter_mut().for_each(FarEnd::forget_history);
        }
        let routes = self.evidence.routes().collect();
        let checkpoint = Checkpoint {
            threshold,
            addresses,
            settles_doubts,
            is_degraded,
            routes,
            far_ends,
            trouble,
        };
        self.saver.compared_at = now;
        self.saver.due = is_troubled.then(|| now.after(RENEWAL_INTERVAL));
        if is_outdated || self.saver.is_worth_saving(&checkpoint, now) {
            if is_troubled && !has_failure {
                self.saver.suspicion_at = now.after(SUSPICION_SPACING);
            }
            self.saver.saved = checkpoint.clone();
            self.saver.saved_at = now;
            self.actions.push_back(Action::Save(Box::new(checkpoint)));
        }
    }

    fn trouble(&self, now: Mono) -> Trouble {
        let routers = self.evidence.references();
        Trouble {
            at: now,
            lan: self.state[Part::Lan].phase.fault(),
            line: self.state[LINE].phase.fault(),
            is_blocked: older_managers::is_blocked(&self.state),
            doubts: Part::ALL.iter().filter_map(|part| self.state[*part].phase.doubt()).collect(),
            router: self.state.router,
            degradation: self.evidence.meter.ongoing(),
            answers: self.evidence.far_ends.answers.into(),
            misses: (routers.gateway.save(), routers.outer.save()),
        }
    }
}

impl Saver {
    fn is_worth_saving(&self, checkpoint: &Checkpoint, now: Mono) -> bool {
        // Targets get other indexes after a restart, so the order of the far ends doesn't matter.
        let may_skip_addresses = now.since(self.saved_at) < ADDRESSES_INTERVAL;
        let is_saved = |end: &FarEnd| {
            self.saved.far_ends.iter().any(|saved| {
                let has_moved = saved.ip != end.ip && (end.is_manager() || !may_skip_addresses);
                saved.host == end.host && saved.port == end.port && !has_moved
            })
        };
        checkpoint.trouble.is_some()
            || self.saved.trouble.is_some()
            || checkpoint.far_ends.len() != self.saved.far_ends.len()
            || !checkpoint.far_ends.iter().all(is_saved)
    }
}

//! The one thing that the monitor saves about the line, so that a restart changes no verdict.
//!
//! A [`Checkpoint`] always has the line's settings, routes, far ends and usual latency. While
//! something is wrong, it also has the state and the evidence for it, with their times. After a short stop, the
//! monitor's clock continues from there, and so does the monitor. After any other stop, the
//! checkpoint only says which hosts to test.

use std::net::IpAddr;
use std::time::Duration;

use super::evidence::NetworkEvidence;
use super::far_ends::{Answers, FarEnd};
use super::findings::{Findings, PathSummary};
use super::reference::{Misses, Route};
use super::state::{Fault, LINE, Part, Phase, State};
use crate::base::json::{Field, Value, object_fields};
use crate::base::units::Family;
use crate::line::quality::{Degradation, Episode, LineMeter, UsualLatency};
use crate::model::line::{LineAddresses, LineSettings, LossThreshold};
use crate::model::symptom::{BySymptom, SymptomSettings};
use crate::model::{DOUBT_NETWORKS_MAX, Doubt, Mono, Router};

/// How often the checkpoint is renewed while something is wrong. Its age then shows for how long
/// the agent was stopped.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum age of a checkpoint whose state still holds.
const RESUMABLE_FOR: Duration = Duration::from_secs(90);
/// How long a suspicion must last to be saved, and how long after the last failure. Most end at
/// once.
const SUSPICION_DELAY: Duration = Duration::from_secs(1);
const SUSPICION_SPACING: Duration = Duration::from_mins(1);
/// How often the far ends of a healthy line are compared with the saved ones.
const COMPARISON_INTERVAL: Duration = Duration::from_secs(5);
/// How often a mere change of their addresses is saved. Some names lead elsewhere with every
/// lookup.
const ADDRESSES_INTERVAL: Duration = Duration::from_hours(1);
/// Maximum number of saved far ends, which is far more than any verdict needs.
const FAR_ENDS_MAX: usize = 64;
/// The greatest saved time, which leaves room for any later one.
const TIME_MAX: u64 = 1 << 60;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Checkpoint {
    threshold: LossThreshold,
    addresses: LineAddresses,
    symptoms: SymptomSettings,
    usual: UsualLatency,
    routes: Vec<Route>,
    far_ends: Vec<FarEnd>,
    trouble: Option<Trouble>,
}

object_fields!(Checkpoint: threshold, addresses,
    symptoms or SymptomSettings::default(), usual or UsualLatency::default(),
    routes or Vec::<Route>::new(), far_ends <= FAR_ENDS_MAX or Vec::<FarEnd>::new(), trouble);

/// What is wrong with the LAN or the line, or suspected to be.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Trouble {
    /// When the checkpoint was taken.
    at: Mono,
    lan: Option<Fault>,
    line: Option<Fault>,
    /// Set by releases up to 0.12.0 if `line` is a doubt that the agent has decided by itself.
    is_blocked: bool,
    doubts: Vec<Doubt<Mono>>,
    router: Option<Router<Mono>>,
    degradation: Option<Degradation>,
    episodes: BySymptom<Episode>,
    /// The latest answers in IPv4 and IPv6.
    answers: (Answers, Answers),
    /// The missed pings of the gateway and the ISP's router.
    misses: (Misses, Misses),
}

object_fields!(Trouble: at, lan, line, is_blocked or false, doubts, router, degradation,
    episodes or BySymptom::default(), answers, misses);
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

/// The parts of the monitor from which a checkpoint is taken.
pub(super) struct Situation<'m> {
    pub state: &'m State,
    pub evidence: &'m NetworkEvidence,
    pub meter: &'m LineMeter,
    pub summary: PathSummary,
}

impl Situation<'_> {
    /// Returns whether there is a fault, a doubt or a degradation.
    fn has_failure(&self) -> bool {
        self.meter.has_heavy_loss() || self.state.failing_since().is_some()
    }

    /// Returns whether there is a failure, the suspicion of one, or a symptom.
    fn is_troubled(&self) -> bool {
        self.has_failure()
            || self.state.suspects_own_network()
            || self.state.awaits_far_ends()
            || !self.meter.episodes().is_empty()
    }

    fn outline(&self) -> Outline {
        Outline {
            findings: self.summary.findings,
            dead_family: self.summary.dead_family,
            is_degraded: self.meter.has_heavy_loss(),
            episode_count: self.meter.episodes().values().count(),
        }
    }

    /// Takes a checkpoint. Without trouble, it has no times, so that it rarely changes.
    fn checkpoint(&self, now: Mono) -> Checkpoint {
        let trouble = self.is_troubled().then(|| self.trouble(now));
        let recent = self.evidence.far_ends().recent(self.state.failing_since().unwrap_or(now));
        let mut far_ends: Vec<FarEnd> = recent.take(FAR_ENDS_MAX).collect();
        if trouble.is_none() {
            far_ends.iter_mut().for_each(FarEnd::forget_history);
        }
        Checkpoint {
            threshold: self.summary.settings.threshold,
            addresses: self.summary.addresses,
            symptoms: self.summary.settings.symptoms,
            usual: self.meter.usual_latency().clone(),
            routes: self.evidence.routes().collect(),
            far_ends,
            trouble,
        }
    }

    fn trouble(&self, now: Mono) -> Trouble {
        let routers = self.evidence.main_routers();
        Trouble {
            at: now,
            lan: self.state[Part::Lan].phase.fault(),
            line: self.state[LINE].phase.fault(),
            is_blocked: false,
            doubts: Part::ALL.iter().filter_map(|part| self.state[*part].phase.doubt()).collect(),
            router: self.state.router,
            degradation: self.meter.degradation(),
            episodes: self.meter.episodes(),
            answers: self.evidence.far_ends().answers.into(),
            misses: (routers.gateway.save(), routers.outer.save()),
        }
    }
}

impl Checkpoint {
    pub fn add_route(&mut self, route: Option<Route>) {
        self.routes.extend(route);
    }

    /// Prepares for a restart at which the checkpoint has this `age`, or `None` if the clocks can't
    /// be trusted. Returns the time from which the monitor's clock has to continue, if its state
    /// does.
    pub fn resume_after(&mut self, age: Option<Duration>) -> Option<Mono> {
        if let (Some(age), Some(trouble)) = (age, &self.trouble)
            && age <= RESUMABLE_FOR
        {
            return Some(trouble.at.after(age));
        }
        self.trouble = None;
        self.far_ends.iter_mut().for_each(FarEnd::forget_history);
        None
    }

    pub(super) fn addresses(&self) -> LineAddresses {
        self.addresses
    }

    fn settings(&self) -> LineSettings {
        LineSettings {
            threshold: self.threshold,
            public: self.addresses.public,
            symptoms: self.symptoms,
        }
    }

    /// Returns the saved faults and doubts. The next review raises any suspicion again.
    pub(super) fn state(&self) -> State {
        let mut state = State::default();
        let Some(trouble) = &self.trouble else { return state };
        if let Some(fault) = trouble.lan {
            state[Part::Lan].phase = Phase::Down(fault);
        }
        state[LINE].phase = match trouble.line {
            // The next review counts the networks again.
            Some(Fault { since, evidence }) if trouble.is_blocked => Phase::Doubted(Doubt {
                since,
                family: Family::Any,
                networks: 1,
                manager: false,
                evidence: Some(evidence),
            }),
            fault => fault.map_or(Phase::Works, Phase::Down),
        };
        for doubt in &trouble.doubts {
            state[Part::Line(doubt.family)].phase = Phase::Doubted(*doubt);
        }
        state.router = trouble.router;
        state
    }

    /// Passes the saved evidence on, except for the targets, whose indexes aren't known yet.
    pub(super) fn restore_evidence(&self, evidence: &mut NetworkEvidence, now: Mono) {
        evidence.configure(self.settings());
        for route in &self.routes {
            evidence.restore_route(*route);
        }
        for manager in self.far_ends.iter().filter(|end| end.is_manager()) {
            evidence.restore_manager(*manager, now);
        }
        if let Some(trouble) = &self.trouble {
            let (gateway, outer) = trouble.misses;
            evidence.restore_failure(trouble.answers.into(), gateway, outer);
        }
    }

    /// Passes the saved settings on to the `meter`, and any degradation that still holds.
    pub(super) fn restore_meter(&self, meter: &mut LineMeter) {
        meter.configure(self.settings());
        meter.restore_usual_latency(self.usual.clone());
        if let Some(trouble) = &self.trouble {
            meter.resume(trouble.degradation, trouble.episodes);
        }
    }

    pub(super) fn far_end(&self, host: u64, port: u16) -> Option<FarEnd> {
        self.far_ends.iter().find(|end| end.host == host && end.port == port).copied()
    }

    /// Returns the address of the manager at `port`, unless there are several.
    pub(super) fn manager_address(&self, port: u16) -> Option<IpAddr> {
        let mut managers = self.far_ends.iter().filter(|end| end.is_manager() && end.port == port);
        match (managers.next(), managers.next()) {
            (Some(only), None) => Some(only.ip),
            _ => None,
        }
    }

    /// Returns whether the line's settings, addresses or routes have changed since this checkpoint.
    fn is_outdated(&self, situation: &Situation<'_>) -> bool {
        let PathSummary { settings, addresses, .. } = situation.summary;
        self.threshold != settings.threshold
            || self.symptoms != settings.symptoms
            || self.addresses != addresses
            || !situation.evidence.routes().eq(self.routes.iter().copied())
    }
}

/// The conclusions that are saved as soon as they change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Outline {
    findings: Findings,
    dead_family: Option<Family>,
    is_degraded: bool,
    episode_count: usize,
}

/// Decides when to save a checkpoint.
#[derive(Debug, Default)]
pub(super) struct Saver {
    saved: Checkpoint,
    saved_at: Mono,
    /// When a checkpoint was last taken and compared with the saved one, and the outline at that
    /// time.
    compared_at: Mono,
    outline: Outline,
    /// When to save the current trouble, for the first time or again.
    due: Option<Mono>,
    /// The earliest time at which a mere suspicion may be saved.
    suspicion_at: Mono,
}

impl Saver {
    /// Continues from the checkpoint that the previous run has `saved`.
    pub fn new(saved: Checkpoint, now: Mono) -> Saver {
        Saver { saved, saved_at: now, ..Saver::default() }
    }

    pub fn saved(&self) -> &Checkpoint {
        &self.saved
    }

    pub fn due(&self) -> Option<Mono> {
        self.due
    }

    /// Returns the checkpoint to save now, if there is one.
    pub fn take_due(&mut self, situation: &Situation<'_>, now: Mono) -> Option<Box<Checkpoint>> {
        let is_troubled = situation.is_troubled();
        if !is_troubled {
            self.due = None;
        } else if self.due.is_none() {
            self.due = Some(now.after(SUSPICION_DELAY).max(self.suspicion_at));
        }
        let is_outdated = self.saved.is_outdated(situation);
        if !is_outdated && !self.is_comparison_due(situation, now) {
            return None;
        }

        let checkpoint = situation.checkpoint(now);
        self.compared_at = now;
        self.outline = situation.outline();
        self.due = is_troubled.then(|| now.after(RENEWAL_INTERVAL));
        if !is_outdated && !self.is_worth_saving(&checkpoint, now) {
            return None;
        }

        if is_troubled && !situation.has_failure() {
            self.suspicion_at = now.after(SUSPICION_SPACING);
        }
        self.saved = checkpoint.clone();
        self.saved_at = now;
        Some(Box::new(checkpoint))
    }

    /// Returns whether it is time to take a checkpoint and compare it with the saved one.
    fn is_comparison_due(&self, situation: &Situation<'_>, now: Mono) -> bool {
        if situation.outline() != self.outline {
            true
        } else if situation.is_troubled() {
            self.due.is_some_and(|due| due <= now) || self.lacks_first_miss(situation)
        } else {
            let has_trouble_ended = self.saved.trouble.is_some();
            has_trouble_ended || now.since(self.compared_at) >= COMPARISON_INTERVAL
        }
    }

    /// Returns whether a suspicion was saved before the ISP's router began to miss pings. The first
    /// miss dates a cut that has yet to be confirmed.
    fn lacks_first_miss(&self, situation: &Situation<'_>) -> bool {
        let Some(trouble) = &self.saved.trouble else { return false };
        let (_, saved_outer) = trouble.misses;
        let is_missing_pings = situation.evidence.main_routers().outer.misses > 0;
        is_missing_pings && saved_outer.count == 0 && !situation.has_failure()
    }

    /// Returns whether `checkpoint` has or ends any trouble, or has other far ends or another usual
    /// latency than the saved one.
    fn is_worth_saving(&self, checkpoint: &Checkpoint, now: Mono) -> bool {
        // Targets get other indexes after a restart, so the order of the far ends doesn't matter.
        checkpoint.trouble.is_some()
            || self.saved.trouble.is_some()
            || !checkpoint.usual.is_close_to(&self.saved.usual)
            || checkpoint.far_ends.len() != self.saved.far_ends.len()
            || !checkpoint.far_ends.iter().all(|end| self.has_saved(end, now))
    }

    /// Returns whether the saved checkpoint has this far end. For a while, a target's old address
    /// will do.
    fn has_saved(&self, end: &FarEnd, now: Mono) -> bool {
        let may_have_moved = !end.is_manager() && now.since(self.saved_at) < ADDRESSES_INTERVAL;
        self.saved.far_ends.iter().any(|saved| {
            saved.host == end.host
                && saved.port == end.port
                && (saved.ip == end.ip || may_have_moved)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::base::json;
    use crate::line::path::PathMonitor;
    use crate::model::PathEvidence;

    const FAULT: Fault = Fault { since: Mono(0), evidence: PathEvidence::Provider };
    const MANAGER: u64 = 0;

    fn at(second: u64) -> Mono {
        Mono(second * 1_000_000)
    }

    /// Returns a far end at 192.0.2.`octet`.
    fn end(host: u64, octet: u8, port: u16) -> FarEnd {
        let text = format!(r#"{{"ip":"192.0.2.{octet}","port":{port},"host":{host}}}"#);
        FarEnd::read(&json::parse(text.as_bytes()).unwrap()).unwrap()
    }

    fn with_ends(far_ends: &[FarEnd]) -> Checkpoint {
        Checkpoint { far_ends: far_ends.to_vec(), ..Checkpoint::default() }
    }

    /// Returns the seconds at which a checkpoint is saved, if the line has these `phases`.
    fn saves(phases: &[(Range<u64>, Phase)]) -> Vec<u64> {
        let mut monitor = PathMonitor::<()>::default();
        let mut seconds = Vec::new();
        for second in 0..200 {
            let current = phases.iter().find(|(during, _)| during.contains(&second));
            monitor.state[LINE].phase = current.map_or(Phase::Works, |(_, phase)| *phase);
            monitor.reporter.update(&monitor.state, &monitor.evidence, None);
            monitor.advance_checkpoint(at(second));
            seconds.extend(monitor.next_action().map(|_| second));
        }
        seconds
    }

    #[test]
    fn a_failure_is_saved_at_once_and_a_new_suspicion_at_most_once_a_minute() {
        let down = Phase::Down(FAULT);
        let suspected = Phase::Suspected(FAULT);
        for (phases, expected) in [
            (&[(10..72, down)][..], &[10, 40, 70, 72][..]),
            (&[(10..11, suspected)], &[]),
            (&[(10..13, suspected), (20..30, suspected)], &[11, 13]),
            (&[(10..13, suspected), (20..80, suspected)], &[11, 13, 71, 80]),
            (&[(10..13, suspected), (20..30, down)], &[11, 13, 20, 30]),
            (&[(10..13, down), (20..30, suspected)], &[10, 13, 21, 30]),
        ] {
            assert_eq!(saves(phases), expected, "{phases:?}");
        }
    }

    #[test]
    fn each_new_setting_is_saved_at_once_and_only_once() {
        let default = LineSettings::default();
        let symptoms = SymptomSettings { has_defaults: true, ..default.symptoms };
        for settings in [
            LineSettings { threshold: LossThreshold { per_mille: 77 }, ..default },
            LineSettings { symptoms, ..default },
        ] {
            let mut monitor = PathMonitor::<()>::default();
            monitor.evidence.configure(settings);
            for is_saved in [true, false] {
                monitor.advance_checkpoint(at(1));
                assert_eq!(monitor.next_action().is_some(), is_saved, "{settings:?}");
            }
        }
    }

    #[test]
    fn other_far_ends_are_saved_but_a_targets_new_address_only_after_an_hour() {
        let manager = end(MANAGER, 1, 7000);
        let target = end(5, 2, 443);
        let saver = Saver::new(with_ends(&[manager, target]), at(0));
        for (ends, second, expected) in [
            (&[target, manager][..], 3600, false),
            (&[manager], 1, true),
            (&[manager, end(6, 2, 443)], 1, true),
            (&[manager, end(5, 2, 80)], 1, true),
            (&[manager, end(5, 9, 443)], 3599, false),
            (&[manager, end(5, 9, 443)], 3600, true),
            (&[end(MANAGER, 9, 7000), target], 1, true),
        ] {
            assert_eq!(saver.is_worth_saving(&with_ends(ends), at(second)), expected, "{ends:?}");
        }
    }

    #[test]
    fn a_saved_address_is_used_only_for_the_same_host_and_port() {
        let target = end(5, 2, 7000);
        let manager = end(MANAGER, 1, 7000);
        let saved = with_ends(&[target, manager, end(MANAGER, 3, 8000), end(MANAGER, 4, 8000)]);
        for (port, expected) in [(7000, Some(manager.ip)), (8000, None), (9000, None)] {
            assert_eq!(saved.manager_address(port), expected, "{port}");
        }
        for (host, port, expected) in [(5, 7000, Some(target)), (5, 80, None), (6, 7000, None)] {
            assert_eq!(saved.far_end(host, port), expected, "{host} {port}");
        }
    }
}

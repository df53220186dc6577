//! Turns the [state](super::state) into the findings that managers receive, and decides when to
//! report them.

use std::time::Duration;

use super::evidence::NetworkEvidence;
use super::state::{Fault, Interruption, LINE, Part, Phase, State};
use crate::base::units::Family;
use crate::model::line::{LineAddresses, LineSettings};
use crate::model::{Doubt, Mono, Router};

/// How often an ongoing network fault is recorded again. This must be under an hour, because a
/// report looks back only one hour before its period to find faults that had already begun.
pub(super) const REPEAT_INTERVAL: Duration = Duration::from_mins(30);

/// The monitor's conclusions about the LAN and the internet connection. This is
/// [`crate::model::PathState`] with monotonic times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Findings {
    pub lan: Option<Fault>,
    pub line: Option<Fault>,
    pub doubt: Option<Doubt<Mono>>,
    pub router: Option<Router<Mono>>,
    pub is_guessing: bool,
}

impl Findings {
    /// Returns when the LAN or the internet connection went down, if either is down.
    pub fn down_since(&self) -> Option<Mono> {
        self.lan.into_iter().chain(self.line).map(|fault| fault.since).min()
    }

    /// Returns whether the line is down, or in doubt for more than a single far end or IP family.
    pub(super) fn is_about_whole_line(&self) -> bool {
        self.line.is_some()
            || self.doubt.is_some_and(|doubt| doubt.family == Family::Any && doubt.networks > 1)
    }

    fn has_fault_or_doubt(&self) -> bool {
        self.down_since().is_some() || self.doubt.is_some()
    }

    /// Returns these findings as they would have been during an `interruption` that has already
    /// ended.
    pub(super) fn during(mut self, interruption: Interruption) -> Findings {
        match interruption.part {
            Part::Lan => self.lan = Some(interruption.fault),
            Part::Line(_) => self.line = Some(interruption.fault),
        }
        self.router = self.router.or(interruption.router);
        self
    }
}

/// A summary of the state of the agent's network. Any change to it must be sent to managers
/// immediately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PathSummary {
    pub findings: Findings,
    /// Whether the agent has determined the state of its network since it started, or since its LAN
    /// returned.
    pub is_known: bool,
    /// A counter that is incremented to make the agent test its network by contacting its managers.
    pub queries: u64,
    pub settings: LineSettings,
    /// The addresses that were last recorded.
    pub addresses: LineAddresses,
    /// Whether this host's `ping` has turned out to be missing, or not to report routers.
    pub cannot_trace: bool,
    /// The IP family that has failed while the other works.
    pub dead_family: Option<Family>,
}

/// Remembers what has been reported.
#[derive(Debug, Default)]
pub(super) struct Reporter {
    findings: Findings,
    dead_family: Option<Family>,
    /// When to report an ongoing fault again.
    repeat_at: Option<Mono>,
    /// The end of the latest interruption that has been reported, of the LAN and of the line.
    lan_reported_until: Mono,
    line_reported_until: Mono,
}

impl Reporter {
    pub fn findings(&self) -> Findings {
        self.findings
    }

    pub fn dead_family(&self) -> Option<Family> {
        self.dead_family
    }

    pub fn repeat_at(&self) -> Option<Mono> {
        self.repeat_at
    }

    /// Derives the findings from `state`. If `is_guessing` is `None`, it keeps its value.
    pub fn update(&mut self, state: &State, evidence: &NetworkEvidence, is_guessing: Option<bool>) {
        self.findings = Findings {
            lan: state[Part::Lan].phase.fault(),
            line: state[LINE].phase.fault(),
            doubt: doubt_to_report(state, evidence),
            is_guessing: is_guessing.unwrap_or(self.findings.is_guessing),
            router: None,
        };
        if self.findings.has_fault_or_doubt() {
            self.findings.router = state.router;
        }
        self.dead_family = state.dead_family();
    }

    /// Returns the findings if a fault or doubt has lasted so long that it must be reported again.
    pub fn take_repetition(&mut self, now: Mono) -> Option<Findings> {
        if !self.findings.has_fault_or_doubt() {
            self.repeat_at = None;
            return None;
        }
        let due = *self.repeat_at.get_or_insert(now.after(REPEAT_INTERVAL));
        if now < due {
            return None;
        }
        self.repeat_at = Some(now.after(REPEAT_INTERVAL));
        Some(self.findings)
    }

    /// Returns the part of an `interruption` that has yet to be reported, and marks it as reported.
    /// Returns `None` if there is none, or if it is one of the line and shorter than `line_length_min`.
    pub fn take_unreported(
        &mut self,
        mut interruption: Interruption,
        line_length_min: Duration,
    ) -> Option<Interruption> {
        let (reported_until, length_min) = match interruption.part {
            Part::Lan => (&mut self.lan_reported_until, Duration::ZERO),
            Part::Line(_) => (&mut self.line_reported_until, line_length_min),
        };
        let length = interruption.until.since(interruption.fault.since);
        if length < length_min || interruption.until <= *reported_until {
            return None;
        }
        interruption.fault.since = interruption.fault.since.max(*reported_until);
        *reported_until = interruption.until;
        Some(interruption)
    }
}

/// Returns the doubt that a manager has to settle. One about the whole line comes first if it has
/// evidence or includes the manager, and otherwise one about a single family does.
fn doubt_to_report(state: &State, evidence: &NetworkEvidence) -> Option<Doubt<Mono>> {
    match state[LINE].phase {
        Phase::Down(_) => None,
        Phase::Doubted(whole) if whole.evidence.is_some() || whole.manager => Some(whole),
        Phase::Doubted(whole) => doubt_about_family(state, evidence).or(Some(whole)),
        Phase::Works | Phase::Suspected(_) => doubt_about_family(state, evidence),
    }
}

/// Returns the doubt about a dead family, from the time at which it first made a target fail. There
/// is none to report while all targets fall back to the other family.
fn doubt_about_family(state: &State, evidence: &NetworkEvidence) -> Option<Doubt<Mono>> {
    let family = state.dead_family()?;
    let doubt = state[Part::Line(family)].phase.doubt()?;
    let first_failure = evidence.far_ends().first_victim(family, doubt.since)?;
    Some(doubt.starting_at(first_failure))
}

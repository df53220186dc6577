//! What the monitor has concluded about each part of the path. Only [`super::decision`] changes
//! it, apart from restoring a checkpoint.

use std::ops::{Index, IndexMut};

use super::sides::FAMILIES;
use crate::base::units::{AddressScope, Family};
use crate::model::{Doubt, Mono, PathEvidence, Router};

pub(super) const LINE: Part = Part::Line(Family::Any);

/// A part of the path that can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Lan,
    /// The whole line, or one IP family while the other works.
    Line(Family),
}

impl Part {
    /// The parts in the order in which they are judged. A failure of one may explain those of the
    /// later ones.
    pub const ALL: [Part; 4] = [Part::Lan, Part::Line(Family::V4), Part::Line(Family::V6), LINE];

    /// Returns the last part on the way to addresses in `scope`.
    pub fn leading_to(scope: AddressScope) -> Part {
        if scope == AddressScope::Public { LINE } else { Part::Lan }
    }
}

/// A failure of the LAN or the line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fault {
    pub since: Mono,
    pub evidence: PathEvidence,
}

/// Whether one part of the path works. The LAN is never in doubt, and a single family is never
/// down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Phase {
    #[default]
    Works,
    /// The fault would be confirmed if none of the pending probes and pings got a response.
    Suspected(Fault),
    /// Far ends have stopped together. Their failures are stored as they are, and the manager
    /// decides whether they count.
    Doubted(Doubt<Mono>),
    /// Nothing responds, and the unanswered probes are excused.
    Down(Fault),
}

impl Phase {
    /// Returns the fault for which failures are excused.
    pub fn fault(self) -> Option<Fault> {
        if let Phase::Down(fault) = self { Some(fault) } else { None }
    }

    /// Returns the start of the failure or the suspicion.
    pub fn since(self) -> Option<Mono> {
        match self {
            Phase::Works => None,
            Phase::Doubted(doubt) => Some(doubt.since),
            Phase::Suspected(fault) | Phase::Down(fault) => Some(fault.since),
        }
    }

    pub fn doubt(self) -> Option<Doubt<Mono>> {
        if let Phase::Doubted(doubt) = self { Some(doubt) } else { None }
    }
}

/// The evidence that a verdict on the line is waiting for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaited {
    /// The far ends raise no doubt, but the ISP's router has yet to rule out a cut.
    Router,
    FarEnds,
    /// Another probe of the far end that failed last, which shows whether the failure is over.
    Retest,
}

/// A suspected fault that ended before it could be confirmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Interruption {
    pub part: Part,
    pub fault: Fault,
    pub until: Mono,
    /// The state of the site's router just before the end.
    pub router: Option<Router<Mono>>,
}

/// The end of a fault or a doubt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Recovery {
    pub part: Part,
    /// When the failure began.
    pub since: Mono,
    /// Whether the part was [`Phase::Down`], rather than in doubt.
    pub was_down: bool,
}

/// The state of one part of the path.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PartState {
    pub phase: Phase,
    pub awaited: Option<Awaited>,
    /// When the latest fault ended.
    pub recovered_at: Option<Mono>,
    pub interruption: Option<Interruption>,
    /// When the other family first responded after the far ends of this one had stopped.
    pub other_responded_at: Option<Mono>,
}

impl PartState {
    /// Returns whether the part is failing or suspected, or its verdict is still open.
    pub fn is_in_question(&self) -> bool {
        self.awaited.is_some() || self.phase != Phase::Works
    }

    pub fn awaits_router(&self) -> bool {
        self.awaited == Some(Awaited::Router)
    }

    /// Returns whether the verdict is waiting for a probe of some far end.
    pub fn awaits_far_ends(&self) -> bool {
        matches!(self.awaited, Some(Awaited::FarEnds | Awaited::Retest))
    }
}

/// The state of all parts, which can be indexed by [`Part`].
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct State {
    lan: PartState,
    lines: [PartState; 3],
    /// The state of the site's router, while any part is failing or suspected.
    pub router: Option<Router<Mono>>,
}

impl Index<Part> for State {
    type Output = PartState;

    fn index(&self, part: Part) -> &PartState {
        if let Part::Line(family) = part { &self.lines[family as usize] } else { &self.lan }
    }
}

impl IndexMut<Part> for State {
    fn index_mut(&mut self, part: Part) -> &mut PartState {
        if let Part::Line(family) = part { &mut self.lines[family as usize] } else { &mut self.lan }
    }
}

impl State {
    /// Returns whether a fault makes the addresses in `scope` unreachable.
    pub fn is_cut_off(&self, scope: AddressScope) -> bool {
        self.lan.phase.fault().or(self[Part::leading_to(scope)].phase.fault()).is_some()
    }

    /// Returns the end of the latest fault that made the addresses in `scope` unreachable.
    pub fn recovered_at(&self, scope: AddressScope) -> Mono {
        self.lan.recovered_at.max(self[Part::leading_to(scope)].recovered_at).unwrap_or_default()
    }

    /// Returns the start of the earliest fault or doubt that is ongoing.
    pub fn failing_since(&self) -> Option<Mono> {
        let failing = Part::ALL.into_iter().filter(|part| !self.is_suspected(*part));
        failing.filter_map(|part| self[part].phase.since()).min()
    }

    pub fn is_suspected(&self, part: Part) -> bool {
        matches!(self[part].phase, Phase::Suspected(_))
    }

    /// Returns whether the LAN or the line will count as down unless a response arrives soon.
    pub fn suspects_own_network(&self) -> bool {
        self.is_suspected(Part::Lan) || self.is_suspected(LINE)
    }

    /// Returns whether `part` is in doubt, and counts as down unless another place shows otherwise.
    pub fn is_presumed_down(&self, part: Part) -> bool {
        self[part].phase.doubt().is_some_and(|doubt| doubt.evidence.is_some())
    }

    /// Returns the latest interruption of each part on the way to `scope`, if it was in progress at
    /// `time`.
    pub fn interruptions_at(
        &self,
        scope: AddressScope,
        time: Mono,
    ) -> impl Iterator<Item = Interruption> {
        let latest = [self.lan.interruption, self[Part::leading_to(scope)].interruption];
        latest
            .into_iter()
            .flatten()
            .filter(move |outage| (outage.fault.since..outage.until).contains(&time))
    }

    /// Returns the family that has failed while the other works.
    pub fn dead_family(&self) -> Option<Family> {
        FAMILIES.into_iter().find(|family| self[Part::Line(*family)].phase.doubt().is_some())
    }

    /// Returns whether a failure may turn out to be one of a blocked line or a dead family.
    pub fn awaits_far_ends(&self) -> bool {
        self.lines.iter().any(PartState::awaits_far_ends)
    }

    /// Returns whether the reply to a ping could change a verdict.
    pub fn is_undecided(&self) -> bool {
        self.lines.iter().any(|line| line.awaited.is_some())
    }

    /// Returns whether the routers of `family` can help with a verdict or a doubt.
    pub fn needs_routers(&self, family: Family) -> bool {
        self.dead_family().is_some()
            || self[LINE].awaited.or(self[Part::Line(family)].awaited).is_some()
    }
}

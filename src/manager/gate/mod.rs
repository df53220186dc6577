//! The gate: decides what is announced, when, and how urgently.
//!
//! The board collects the facts about a subject, and [`decide`] turns them into a [`Verdict`]. Each
//! receiver then compares that with what it was last told. The gate knows neither the board nor the
//! receivers, and all its functions are pure.
//!
//! | module | contents |
//! |---|---|
//! | [`rules`] | the names of all reasons to hold a message |
//! | [`delays`] | how long they hold it |
//! | [`target`], [`site`] | which rule applies to a target, to a site, or to a site's lost target |
//! | [`unsteady`] | which of a site's repeated outages are announced |
//! | [`damper`] | how long a recovery waits if the trouble keeps coming back |
//! | [`urgency`] | which messages wake people |

pub(crate) mod damper;
pub(crate) mod delays;
mod rules;
pub(crate) mod site;
pub(crate) mod target;
pub(crate) mod unsteady;
pub(crate) mod urgency;

pub(crate) use rules::{Hold, Rule};

use crate::manager::silences::Cause;
use crate::model::Wall;
use crate::model::alert::{Condition, Subject, TimedCondition, Urgency};
use crate::model::wording::Closure;
use urgency::Stakes;

/// What is known about one subject.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Facts {
    /// The latest condition that no rule holds back, if current results confirm it.
    pub condition: Option<TimedCondition>,
    /// The rule that holds back a change.
    pub hold: Option<Hold>,
    pub muted: Option<Cause>,
    /// Why the condition is [`Condition::Gone`], unless the subject was removed.
    pub closure: Option<Closure>,
    pub stakes: Stakes,
}

/// What receivers may be told about a subject.
///
/// This type and its parts are `pub` only because a public trait returns them. Other crates can't name them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Tell(Announcement),
    /// A change has to wait. The `known` condition stands meanwhile, unless the rule [mutes](Rule::mutes).
    Hold {
        hold: Hold,
        known: Option<Announcement>,
    },
    /// The alert ends without a recovery. There is no `reason` if its subject was removed.
    Close {
        since: Wall,
        reason: Option<Closure>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Announcement {
    pub(crate) is: TimedCondition,
    pub(crate) urgency: Urgency,
}

/// Returns the verdict on `subject`. Muting goes before every other rule.
pub(crate) fn decide(subject: &Subject, facts: Facts) -> Verdict {
    let known = facts
        .condition
        .map(|is| Announcement { is, urgency: urgency::of(subject, is.condition, facts.stakes) });
    match (facts.muted.map(Hold::muted).or(facts.hold), known) {
        (Some(hold), _) => Verdict::Hold { hold, known },
        (None, None) => Verdict::Hold { hold: Rule::Unconfirmed.for_now(), known },
        (None, Some(Announcement { is, .. })) if is.condition == Condition::Gone => {
            Verdict::Close { since: is.since, reason: facts.closure }
        }
        (None, Some(announcement)) => Verdict::Tell(announcement),
    }
}

impl Verdict {
    /// Returns what a receiver should know now, or `None` if whatever it was last told stands.
    pub(crate) fn announcement(self) -> Option<Announcement> {
        match self {
            Verdict::Tell(announcement) => Some(announcement),
            Verdict::Hold { hold, known } => known.filter(|_| !hold.rule.mutes()),
            Verdict::Close { since, .. } => {
                Some(Announcement { is: Condition::Gone.since(since), urgency: Urgency::Info })
            }
        }
    }

    /// Returns the latest condition. One that is muted may still resolve an incident.
    pub(crate) fn known(self) -> Option<TimedCondition> {
        match self {
            Verdict::Hold { known, .. } => Some(known?.is),
            _ => Some(self.announcement()?.is),
        }
    }

    pub(crate) fn hold(self) -> Option<Hold> {
        match self {
            Verdict::Hold { hold, .. } => Some(hold),
            Verdict::Tell(_) | Verdict::Close { .. } => None,
        }
    }

    /// Returns whether the subject has a problem, which may be held or muted.
    pub(crate) fn has_problem(self) -> bool {
        self.known().is_some_and(|is| is.condition.urgency() > Urgency::Info)
            || self.hold().is_some_and(|hold| !hold.rule.mutes())
    }

    pub(crate) fn is_held_by(self, rule: Rule) -> bool {
        self.hold().is_some_and(|hold| hold.rule == rule)
    }
}

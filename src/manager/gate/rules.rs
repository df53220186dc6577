//! The reasons to hold a message. `status NAME` describes each in a sentence.

use std::cmp::Reverse;
use std::time::Duration;

use crate::manager::silences::Cause;
use crate::model::Wall;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Rule {
    Silence,
    Maintenance,
    /// No current result shows the subject's state.
    Unconfirmed,
    /// Something that the target depends on has failed too.
    Dependency,
    /// A result that is still to come may show that the fault lies elsewhere.
    Uncertain,
    /// Devices, tunnels and name servers need time to return after what they need.
    Grace,
    /// The latest failure had an excuse, so the target may be back by now.
    OldResult,
    /// The agents that saw the problem have no results.
    AbsentVote,
    /// Only some agents fail to reach the target, and haven't for long.
    Partial,
    /// The trouble has stopped, but may well come back.
    Damping,
    /// Mild symptoms or short outages have paused, but not for long enough to give the all-clear.
    Lull,
    /// The receiver has just had a message about loss, and other targets may follow.
    LossPause,
    OutageAfter,
    /// There have been outages lately, so a short one is no news.
    Unsteady,
    /// The manager's own line is, or may be, the cause of a site's problem.
    OwnLine,
    /// The manager has been away, and its agents need time to reconnect.
    Reconnect,
    /// The manager may have a new address, which its agents need time to find.
    NewAddress,
}

impl Rule {
    /// Returns whether the rule delays an all-clear, rather than bad news.
    pub fn holds_recovery(self) -> bool {
        matches!(self, Rule::Damping | Rule::Lull)
    }
}

/// A rule that holds a message, and when it will stop doing so, if that is known. Only the gate can make one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hold {
    rule: Rule,
    until: Option<Wall>,
    mutes: bool,
}

times!(Hold: until; rule, mutes);

impl Hold {
    pub(super) const UNCONFIRMED: Hold = Hold { rule: Rule::Unconfirmed, until: None, mutes: true };

    pub fn rule(self) -> Rule {
        self.rule
    }

    pub fn until(self) -> Option<Wall> {
        self.until
    }

    /// Returns whether it stops all messages about its subject, including reminders.
    pub fn mutes(self) -> bool {
        self.mutes
    }
}

/// Collects the rules that apply to a subject, and finds the one that decides.
///
/// They all run at the same time. A rule that mutes goes before one that doesn't, then the longest,
/// and then the first in [`Rule`].
pub(super) struct Holds {
    now: Wall,
    pub decisive: Option<Hold>,
}

impl Holds {
    pub fn at(now: Wall) -> Holds {
        Holds { now, decisive: None }
    }

    /// Adds the holds that another function of the gate has found.
    pub fn and(self, holds: impl IntoIterator<Item = Hold>) -> Holds {
        let rank = |hold: &Hold| (hold.mutes, hold.until.unwrap_or(Wall::LAST), Reverse(hold.rule));
        Holds { decisive: holds.into_iter().chain(self.decisive).max_by_key(rank), ..self }
    }

    /// Adds a `rule` that applies until `end`, if there is one and it hasn't passed.
    pub fn until(self, rule: Rule, end: Option<Wall>) -> Holds {
        if end <= Some(self.now) {
            return self;
        }
        let mutes =
            matches!(rule, Rule::Silence | Rule::Maintenance | Rule::Unconfirmed | Rule::Lull);
        let until = end.filter(|end| *end < Wall::LAST);
        self.and([Hold { rule, until, mutes }])
    }

    /// Adds a `rule` that applies for `delay` after `start`, if there is one.
    pub fn after(self, rule: Rule, start: Option<Wall>, delay: Duration) -> Holds {
        self.until(rule, start.map(|start| start.after(delay)))
    }

    /// Adds a `rule` whose end is not known, if it `applies`.
    pub fn when(self, rule: Rule, applies: bool) -> Holds {
        self.until(rule, applies.then_some(Wall::LAST))
    }

    /// Adds the silence or maintenance window that covers the `whole` subject, or else a `part` of it.
    pub fn muted(self, whole: Option<Cause>, part: Option<Cause>) -> Holds {
        self.and(whole.or(part).map(|cause| Hold {
            rule: if cause == Cause::Maintenance { Rule::Maintenance } else { Rule::Silence },
            until: None,
            mutes: whole.is_some(),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mute_goes_first_and_then_the_longest_hold_that_is_not_over() {
        let timed = |now| {
            Holds::at(Wall(now))
                .until(Rule::Uncertain, Some(Wall(10)))
                .until(Rule::Grace, Some(Wall(20)))
        };
        for (holds, expected) in [
            (timed(5), Some(Rule::Grace)),
            (timed(19), Some(Rule::Grace)),
            (timed(20), None),
            (timed(5).when(Rule::OwnLine, true), Some(Rule::OwnLine)),
            (timed(5).until(Rule::Lull, Some(Wall(6))), Some(Rule::Lull)),
            (
                timed(5).when(Rule::Unconfirmed, true).muted(Some(Cause::Maintenance), None),
                Some(Rule::Maintenance),
            ),
        ] {
            assert_eq!(holds.decisive.map(Hold::rule), expected);
        }
    }
}

//! The reasons to hold a message. The reference lists them under these names.

use crate::base::keyword::words;
use crate::manager::silences::Cause;
use crate::model::Wall;

words! {
    pub(crate) enum Rule {
        Silence = "silence",
        Maintenance = "maintenance",
        /// No current result shows the subject's state.
        Unconfirmed = "unconfirmed",
        /// Something that the target depends on has failed too.
        Dependency = "dependency",
        /// A result that is still to come may show that the fault lies elsewhere.
        Uncertain = "uncertain",
        /// Devices, tunnels and name servers need time to return after an outage of their site.
        Grace = "grace",
        /// The agents that saw the problem have no results.
        AbsentVote = "absent-vote",
        /// Only some agents fail to reach the target, and haven't for long.
        Partial = "partial",
        /// The trouble has stopped, but may well come back.
        Damping = "damping",
        /// A site's mild symptoms or short outages have paused, but not for long enough to give the all-clear.
        Lull = "lull",
        OutageAfter = "outage-after",
        /// The site has had an outage lately, so a short one is no news.
        Unsteady = "unsteady",
        /// The manager's own line is, or may be, the cause of a site's problem.
        OwnLine = "own-line",
        /// The manager has been away, and its agents need time to reconnect.
        Reconnect = "reconnect",
        /// The manager may have a new address, which its agents need time to find.
        NewAddress = "new-address",
    }
}

/// A rule that holds a message, and when it will stop doing so, if that is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hold {
    pub(crate) rule: Rule,
    pub(crate) until: Option<Wall>,
}

times!(Hold: until; rule);

impl Rule {
    pub fn until(self, until: Wall) -> Hold {
        Hold { rule: self, until: (until < Wall::LAST).then_some(until) }
    }

    pub fn for_now(self) -> Hold {
        Hold { rule: self, until: None }
    }

    /// Returns whether the rule stops all messages about its subject, including reminders.
    pub fn mutes(self) -> bool {
        matches!(self, Rule::Silence | Rule::Maintenance | Rule::Unconfirmed | Rule::Lull)
    }
}

impl Hold {
    pub(crate) fn muted(cause: Cause) -> Hold {
        if cause == Cause::Maintenance {
            Rule::Maintenance.for_now()
        } else {
            Rule::Silence.for_now()
        }
    }

    /// Returns the one of `holds` that lasts longest, unless all are over at `now`.
    pub(crate) fn longest(holds: &[Hold], now: Wall) -> Option<Hold> {
        let longest = holds.iter().max_by_key(|hold| hold.until.unwrap_or(Wall::LAST))?;
        longest.until.is_none_or(|until| until > now).then_some(*longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reference_lists_every_rule() {
        let reference = include_str!("../../../docs/reference/alerts.md");
        for rule in Rule::ALL {
            assert!(reference.contains(&format!("| `{rule}` |")), "{rule}");
        }
    }

    #[test]
    fn the_longest_hold_applies_until_it_is_over() {
        let holds =
            [Rule::Grace.until(Wall(20)), Rule::Uncertain.until(Wall(10)), Rule::OwnLine.for_now()];
        assert_eq!(Hold::longest(&holds[..2], Wall(19)), Some(holds[0]));
        assert_eq!(Hold::longest(&holds[..2], Wall(20)), None);
        assert_eq!(Hold::longest(&holds, Wall(5)), Some(holds[2]));
    }
}

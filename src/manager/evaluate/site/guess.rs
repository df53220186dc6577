//! Corrects agents before 0.5, which excuse failures on a mere guess.
//!
//! Without a router to ping, such an agent assumes that its line is down when several addresses stop
//! responding together. If the [comparison](super::comparison) with other places disproves that, the
//! manager tells the agent to retract its conclusion. Results that the agent has already recorded are
//! left unchanged.

use std::time::Duration;

use crate::model::{PathEvidence, PathState, Wall};

/// How often to compare an agent's suspected internet outage with the results of other agents,
/// which may disprove it.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);
/// How often the manager reminds an agent that its internet connection works, while the agent
/// wrongly suspects an outage. The agent trusts each reminder only for a limited time.
const REPEAT_INTERVAL: Duration = Duration::from_secs(4);
/// How long to delay announcing a suspected outage of an agent's internet connection, so that
/// agents at other locations can disprove it.
const WITNESS_WITHIN: Duration = Duration::from_secs(10);

/// An agent's unconfirmed suspicion that its internet connection is down.
#[derive(Debug, Clone, Copy)]
pub struct Guess {
    /// When the agent's internet connection appeared to go down.
    since: Wall,
    /// When the manager learned that the agent suspects an outage of its internet connection.
    reported_at: Wall,
    review_at: Wall,
    is_overruled: bool,
}

times!(Guess: since, reported_at, review_at; is_overruled);

/// Returns whether `path` has an outage of the line that is only a guess.
pub fn is_guess(path: PathState) -> bool {
    path.line.is_some_and(|fault| fault.evidence == PathEvidence::Guess)
}

impl Guess {
    /// Returns the outage that a connected agent suspects, if any. `path` is its latest report, whose
    /// times `manager_time` converts.
    ///
    /// An agent stops reporting a guess once it has been overruled. The guess is kept for as long as
    /// the agent has no router to ping, so that the manager keeps reviewing it, and keeps telling the
    /// agent that its line works.
    pub fn follow(
        previous: Option<Guess>,
        path: PathState,
        manager_time: impl Fn(Wall) -> Wall,
        now: Wall,
    ) -> Option<Guess> {
        let Some(fault) = path.line.filter(|_| is_guess(path)) else {
            return previous.filter(|guess| guess.is_overruled && path.guessing);
        };
        let since = manager_time(fault.since);
        let new = Guess { since, reported_at: now, review_at: now, is_overruled: false };
        Some(Guess { since, ..previous.unwrap_or(new) })
    }

    /// Reviews the guess if that is due, and returns whether to tell the agent now that it is wrong.
    /// `is_wrong` compares the places, for a guess that began at a given time.
    pub fn review(&mut self, is_wrong: impl FnOnce(Wall) -> bool, now: Wall) -> bool {
        if now < self.review_at {
            return false;
        }
        self.is_overruled = is_wrong(self.since);
        self.review_at =
            now.after(if self.is_overruled { REPEAT_INTERVAL } else { REVIEW_INTERVAL });
        self.is_overruled
    }

    /// Returns whether the other agents have had enough time to disprove the guess.
    pub fn is_settled(self, now: Wall) -> bool {
        now.since(self.reported_at) >= WITNESS_WITHIN
    }
}

//! Notices a target that often gives a wrong answer, without staying down.
//!
//! That is how a broken server behind a load balancer looks. Timeouts and refusals don't count, because
//! a lossy line causes them too. Only a wrong answer outside an outage begins or prolongs an episode, because
//! the end of an outage may have been the repair.

use super::{LiveRow, Rows};
use crate::base::units::format_age;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::gate::delays;
use crate::model::{FailureKind, Sample, Wall};

/// The number of probes that are considered, and how many wrong answers among them are too many.
const PROBES: u32 = 25;
const FREQUENT: u32 = 5;

/// Which of the latest probes got a wrong answer.
#[derive(Debug, Clone, Copy, Default)]
struct Window {
    /// A bit for each probe. The lowest is the newest.
    wrong: u32,
    len: u32,
}

impl Window {
    fn push(&mut self, is_wrong: bool) {
        self.wrong = ((self.wrong << 1) | u32::from(is_wrong)) % (1 << PROBES);
        self.len = PROBES.min(self.len + 1);
    }

    fn count(self) -> u32 {
        self.wrong.count_ones()
    }

    /// Returns whether there are too many. A streak counts as two at most, or any outage would be enough.
    fn is_frequent(self) -> bool {
        let after_two_others = (self.wrong >> 1) & (self.wrong >> 2);
        (self.wrong & !after_two_others).count_ones() >= FREQUENT
    }
}

/// One row's recent wrong answers.
#[derive(Debug, Default)]
pub(super) struct WrongAnswers {
    window: Window,
    /// The error of the last wrong answer since the latest success, unless that is part of an outage.
    pending_error: Option<Box<str>>,
    episode: Option<Box<Episode>>,
    /// When a probe last failed in another way.
    other_failure_at: Option<Wall>,
}

/// A period that begins with frequent wrong answers, and ends after an hour without any.
#[derive(Debug, Default)]
pub(crate) struct Episode {
    /// When a wrong answer was last counted while they were frequent, and when at all.
    pub frequent_at: Wall,
    pub seen_at: Wall,
    /// The error of the latest one. It is untrusted.
    pub error: Box<str>,
    latest: Window,
    worst: Window,
}

times!(WrongAnswers: episode, other_failure_at; window, pending_error);
times!(Episode: frequent_at, seen_at; error, latest, worst);

impl Episode {
    fn is_over(&self, now: Wall) -> bool {
        now.since(self.seen_at) >= delays::REPEATS_WITHIN
    }

    /// Describes the share of wrong answers, or the highest share if they have become rare.
    pub fn describe_share(&self, now: Wall) -> String {
        let Episode { latest, worst, .. } = self;
        if latest.count() >= FREQUENT {
            return format!(
                "{} of the last {} probes got a wrong answer",
                latest.count(),
                latest.len
            );
        }
        let age = format_age(now.since(self.seen_at));
        format!(
            "up to {} of {} probes got a wrong answer, the last {age} ago",
            worst.count(),
            worst.len
        )
    }
}

impl WrongAnswers {
    /// Records a success, and returns whether the failures before it have begun or prolonged an episode.
    fn settle(&mut self, at: Wall) -> bool {
        let before_success = self.window;
        self.window.push(false);
        self.episode.take_if(|episode| episode.is_over(at));

        let error = self.pending_error.take();
        if error.is_some() && before_success.is_frequent() {
            self.episode.get_or_insert_default().frequent_at = at;
        }
        let Some(episode) = &mut self.episode else { return false };
        episode.latest = self.window;
        let Some(error) = error else { return false };
        episode.seen_at = at;
        episode.error = error;
        if before_success.count() >= episode.worst.count() {
            episode.worst = before_success;
        }
        true
    }
}

impl LiveRow {
    /// Counts a result that the timeline already has. A success that was summarised has no `sample`.
    pub(super) fn count_answer(&mut self, at: Wall, sample: Option<&Sample>) {
        let failure = sample.and_then(|sample| sample.failure.as_ref());
        if failure.is_some_and(|failure| failure.why != FailureKind::Mismatch) {
            let previous = self.wrong_answers.other_failure_at.replace(at);
            if matches!(self.timeline.decided(), Some((State::Down, since)) if previous < Some(since))
            {
                // The outage may have been held as a streak of wrong answers.
                self.mark_changed();
            }
        }

        let answers = &mut self.wrong_answers;
        let is_down = matches!(self.timeline.decided(), Some((State::Down, _)));
        let is_wrong = failure.is_some_and(|failure| failure.why == FailureKind::Mismatch);
        if is_down || self.target.kind.is_heartbeat() {
            answers.window.push(is_wrong);
            answers.pending_error = None;
        } else if let Some(failure) = failure {
            answers.window.push(is_wrong);
            if is_wrong {
                answers.pending_error = Some(failure.text.as_str().into());
            }
        } else if answers.settle(at) {
            self.mark_changed();
        }
    }

    /// Returns the ongoing episode of wrong answers, if any.
    pub(crate) fn wrong_answers(&self, now: Wall) -> Option<&Episode> {
        self.wrong_answers.episode.as_deref().filter(|episode| !episode.is_over(now))
    }
}

impl Rows {
    /// Returns the time after which all failures of `target` were wrong answers, at the agents that have ever
    /// reached it. Returns `None` if there are no such agents, or it is a heartbeat.
    pub(crate) fn only_wrong_after(&self, target: TargetNo) -> Option<Wall> {
        let rows = self
            .views_of(target)
            .filter(|row| row.reached_at.is_some() && !row.target.kind.is_heartbeat());
        rows.map(|row| row.wrong_answers.other_failure_at.unwrap_or_default()).max()
    }

    /// Iterates over the ongoing episodes of a target's rows.
    pub fn wrong_answers(&self, target: TargetNo, now: Wall) -> impl Iterator<Item = &Episode> {
        self.views_of(target).filter_map(move |row| row.wrong_answers(now))
    }
}

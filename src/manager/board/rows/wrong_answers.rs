//! Notices a target that often gives a wrong answer, without staying down.
//!
//! That is how a broken server behind a load balancer looks. It may also hang or reset a connection that
//! has been accepted. A lossy line does the same, but it hits handshakes too, so such a failure counts only
//! while those are clean. A failed connection never counts.
//!
//! Only a wrong answer outside an outage begins or prolongs an episode, because the end of an outage may
//! have been the repair.
//!
//! The wrong answers that an agent reports from the other addresses of a name are followed separately.

use super::{LiveRow, Rows};
use crate::base::units::format_age;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{RowNo, TargetNo};
use crate::manager::gate::delays;
use crate::model::maintenance::Span;
use crate::model::{Failure, FailureKind, Sample, Wall};

/// The number of probes that are considered, and how many wrong answers among them are too many.
const PROBES: u32 = 25;
const FREQUENT: u32 = 5;
/// How many of those probes must have lost a packet while connecting for the path to count as lossy.
const LOSSY: u32 = 2;
/// The number of consecutive wrong answers that show another server to be broken. At the default interval,
/// they take longer than a deployment.
const SERVER_BROKEN: u64 = 5;

/// What happened to the latest probes. Each set has a bit for each probe, and the lowest is the newest.
#[derive(Debug, Clone, Copy, Default)]
struct Window {
    /// The probes whose answer was not the expected one.
    mismatched: u32,
    /// Those that failed in another way after connecting, since the path was last lossy.
    broken: u32,
    /// Those that lost a packet while connecting.
    lossy: u32,
    len: u32,
}

impl Window {
    /// Adds a result, and returns whether it counts as a wrong answer.
    fn push(&mut self, sample: Option<&Sample>) -> bool {
        let why = sample.and_then(Sample::failure_kind);
        let is_mismatch = why == Some(FailureKind::Mismatch);
        let is_broken = why.is_some() && !is_mismatch && sample.is_some_and(Sample::has_connected);
        let is_lossy = sample.is_some_and(|it| it.is_syn_retransmitted() || it.is_unresponsive());
        self.mismatched = shift_in(self.mismatched, is_mismatch);
        self.broken = shift_in(self.broken, is_broken);
        self.lossy = shift_in(self.lossy, is_lossy);
        self.len = PROBES.min(self.len + 1);
        if self.lossy.count_ones() >= LOSSY {
            // The loss may have begun before it hit any handshake, so the earlier failures are void too.
            self.broken = 0;
        }
        self.wrong() & 1 == 1
    }

    fn wrong(self) -> u32 {
        self.mismatched | self.broken
    }

    fn count(self) -> u32 {
        self.wrong().count_ones()
    }

    /// Returns whether the wrong answers are more than a single streak.
    fn is_scattered(self) -> bool {
        let after_another = self.wrong() >> 1;
        (self.wrong() & !after_another).count_ones() > 1
    }

    /// Returns whether there are too many. A streak counts as two at most, or any outage would be enough.
    fn is_frequent(self) -> bool {
        let after_two_others = (self.wrong() >> 1) & (self.wrong() >> 2);
        (self.wrong() & !after_two_others).count_ones() >= FREQUENT
    }

    /// Describes what the probes that count have got.
    fn describe_answers(self) -> &'static str {
        if self.broken == 0 { "a wrong answer" } else { "a wrong answer or none" }
    }
}

/// Adds the newest probe to one of a [`Window`]'s sets, and drops the oldest.
fn shift_in(set: u32, is_member: bool) -> u32 {
    ((set << 1) | u32::from(is_member)) % (1 << PROBES)
}

/// One row's recent wrong answers.
#[derive(Debug, Default)]
pub(super) struct WrongAnswers {
    window: Window,
    /// The last wrong answer since the latest success, unless that is part of an outage.
    pending_failure: Option<Box<Failure>>,
    episode: Option<Box<Episode>>,
    server: Option<Box<FailingServer>>,
    /// When a probe last failed in another way.
    other_failure_at: Option<Wall>,
    /// The first failure since the latest success.
    failing_since: Option<Wall>,
    /// When a failure last showed that there had been no success for [`delays::DOWNTIME`].
    lasting_failure_at: Option<Wall>,
    /// When a wrong answer last came while they were scattered.
    scattered_at: Option<Wall>,
}

/// A period that begins with frequent wrong answers, and ends after an hour without any.
#[derive(Debug)]
pub struct Episode {
    /// When a wrong answer was last counted while they were frequent, and when at all.
    pub frequent_at: Wall,
    pub seen_at: Wall,
    /// The latest one. Its text is untrusted.
    pub failure: Failure,
    latest: Window,
    worst: Window,
}

/// The latest wrong answer from another address of the name.
#[derive(Debug)]
pub struct FailingServer {
    pub seen_at: Wall,
    /// Whether there have been enough of them, without a quiet period since.
    pub is_broken: bool,
    /// Its text names the address, and is untrusted.
    pub failure: Failure,
}

times!(FailingServer: seen_at; is_broken, failure);
times!(WrongAnswers: episode, server, other_failure_at, failing_since, lasting_failure_at, scattered_at;
    window, pending_failure);
times!(Episode: frequent_at, seen_at; failure, latest, worst);

impl Episode {
    fn is_over(&self, now: Wall) -> bool {
        now.since(self.seen_at) >= delays::REPEATS_WITHIN
    }

    /// Describes the share of wrong answers, or the highest share if they have become rare.
    pub fn describe_share(&self, now: Wall) -> String {
        let Episode { latest, worst, .. } = self;
        if latest.count() >= FREQUENT {
            return format!(
                "{} of the last {} probes got {}",
                latest.count(),
                latest.len,
                latest.describe_answers()
            );
        }
        let age = format_age(now.since(self.seen_at));
        format!(
            "up to {} of {} probes got {}, the last {age} ago",
            worst.count(),
            worst.len,
            worst.describe_answers()
        )
    }
}

impl WrongAnswers {
    /// Records a result, and returns whether it counts as a wrong answer.
    fn record(&mut self, at: Wall, sample: Option<&Sample>) -> bool {
        let is_wrong = self.window.push(sample);
        if is_wrong && self.window.is_scattered() {
            self.scattered_at = Some(at);
        }
        if sample.is_none_or(Sample::ok) {
            self.failing_since = None;
            return false;
        }
        // Counting from the latest success would make a single failure enough at a long interval.
        let since = *self.failing_since.get_or_insert(at);
        if at.since(since) + delays::FAILURE_COUNTS_FOR >= delays::DOWNTIME {
            self.lasting_failure_at = Some(at);
        }
        is_wrong
    }

    /// Returns whether the failures before the success at `at` have begun or prolonged an episode.
    fn settle(&mut self, at: Wall, before_success: Window) -> bool {
        self.episode.take_if(|episode| episode.is_over(at));
        if let Some(episode) = &mut self.episode {
            episode.latest = self.window;
        }

        let Some(failure) = self.pending_failure.take() else { return false };
        let earlier = self.episode.as_deref();
        let frequent_at = before_success.is_frequent().then_some(at);
        let Some(frequent_at) = frequent_at.or(earlier.map(|episode| episode.frequent_at)) else {
            return false;
        };
        let worse = earlier.map(|it| it.worst).filter(|it| it.count() > before_success.count());
        self.episode = Some(Box::new(Episode {
            frequent_at,
            seen_at: at,
            failure: *failure,
            latest: self.window,
            worst: worse.unwrap_or(before_success),
        }));
        true
    }
}

impl LiveRow {
    /// Counts a result that the timeline already has. A success that was summarised has no `sample`.
    pub(super) fn count_answer(&mut self, at: Wall, sample: Option<&Sample>) {
        let failure = sample.and_then(|sample| sample.failure.as_ref());
        let before = self.wrong_answers.window;
        let is_wrong = self.wrong_answers.record(at, sample);
        if failure.is_some() && !is_wrong {
            let previous = self.wrong_answers.other_failure_at.replace(at);
            if matches!(self.timeline.decided(), Some((State::Down, since)) if previous < Some(since))
            {
                // The outage may have been held as a streak of wrong answers.
                self.mark_changed();
            }
        }

        if let Some(other) = sample.and_then(|sample| sample.other_server.as_ref()) {
            // An agent's count starts from scratch when it restarts, or fails to connect.
            let is_broken = other.count >= SERVER_BROKEN || self.has_broken_server(at);
            let failure = Failure { why: other.why, text: other.text.clone() };
            self.wrong_answers.server =
                Some(Box::new(FailingServer { seen_at: at, is_broken, failure }));
            self.mark_changed();
        }

        let answers = &mut self.wrong_answers;
        let is_down = matches!(self.timeline.decided(), Some((State::Down, _)));
        if is_down || self.target.kind.is_heartbeat() {
            answers.pending_failure = None;
        } else if is_wrong {
            answers.pending_failure = failure.cloned().map(Box::new);
        } else if failure.is_none() && answers.settle(at, before) {
            self.mark_changed();
        }
    }

    /// Returns whether any of the latest probes got a wrong answer.
    pub fn has_recent_wrong_answer(&self) -> bool {
        self.wrong_answers.window.count() > 0
    }

    pub fn has_broken_server(&self, now: Wall) -> bool {
        self.failing_server(now).is_some_and(|server| server.is_broken)
    }

    /// Returns the latest wrong answer from another address, unless a quiet period has followed it.
    pub fn failing_server(&self, now: Wall) -> Option<&FailingServer> {
        let quiet = delays::beyond_next_try(delays::REPEATS_WITHIN, self.target.interval);
        self.wrong_answers.server.as_deref().filter(|server| now.since(server.seen_at) < quiet)
    }

    /// Returns the ongoing episode of wrong answers, if any.
    pub fn wrong_answers(&self, now: Wall) -> Option<&Episode> {
        self.wrong_answers.episode.as_deref().filter(|episode| !episode.is_over(now))
    }
}

impl Rows {
    /// Returns the time after which all failures of `target` were wrong answers, at the agents that have ever
    /// reached it. Returns `None` if there are no such agents, or it is a heartbeat.
    pub fn only_wrong_after(&self, target: TargetNo) -> Option<Wall> {
        let rows = self
            .views_of(target)
            .filter(|row| row.reached_at.is_some() && !row.target.kind.is_heartbeat());
        rows.map(|row| row.wrong_answers.other_failure_at.unwrap_or_default()).max()
    }

    /// Returns whether chance explains an `outage` in `row`, up to the time at which it ends or is judged.
    ///
    /// It does if the outage had only wrong answers, with successes between them, while another agent kept
    /// getting wrong answers too.
    pub fn is_bad_luck(&self, row: RowNo, outage: Span) -> bool {
        let answers = &self[row].wrong_answers;
        if answers.other_failure_at.max(answers.lasting_failure_at) >= Some(outage.from) {
            return false;
        }
        let window_start = outage.until.before(self[row].target.interval * PROBES);
        let mut others = self.of_target(self.target_of(row)).filter(|other| *other != row);
        others.any(|other| self[other].wrong_answers.scattered_at >= Some(window_start))
    }

    /// Iterates over the ongoing episodes of a target's rows.
    pub fn wrong_answers(&self, target: TargetNo, now: Wall) -> impl Iterator<Item = &Episode> {
        self.views_of(target).filter_map(move |row| row.wrong_answers(now))
    }
}

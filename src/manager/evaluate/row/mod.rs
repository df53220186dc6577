//! The timeline of a row, one agent's view of one target, as its results come in.
//!
//! Pure. A change is dated back to the first of the results that led to it. Results come in order
//! of time; when a clock was set back, the repeated time replaces what was known of it.

use std::sync::Arc;
use std::time::Duration;

use super::health::{Health, State, Streak};
use super::packet_loss::Loss;
use super::timeline::{StateChange, Timeline};
use crate::model::maintenance::Span;
use crate::model::{Rules, Timed, Wall};

/// After so many intervals without a result, the state is stale: from one interval after the last.
const STALE_INTERVALS: u32 = 3;
/// And not before this time, so that short intervals survive a reconnect.
const STALE_MIN: Duration = Duration::from_secs(2);

/// When an agent gets a new configuration, changed targets end and begin within this time.
const REPLACED_WITHIN: Duration = Duration::from_secs(1);

/// What a record says about one row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowRecord {
    /// An answer after so many microseconds, or none; and how long connecting took.
    Result { answered_us: Option<u64>, connect_us: Option<u64> },
    /// The agent could not tell whether it answers.
    Unknown,
    /// From now on it is probed this often. If that is `resumed`, it should have been all along.
    Began { interval: Duration, resumed: bool },
    /// It is not to be probed any more.
    Ended,
}

#[derive(Debug, Clone, Default)]
pub struct RowTimeline {
    /// The time that it covers.
    window: Span,
    pub rules: Timed<Rules>,
    /// How often it is probed, as the agent has said last.
    pub interval: Duration,
    health: Health,
    /// When the latest result began.
    pub last: Option<Wall>,
    /// Of those before the window, only the last is kept. Shared with the timelines made of it.
    changes: Arc<Vec<StateChange>>,
    /// Since when it is supposed to be probed; `None` while it is not.
    scheduled_from: Option<Wall>,
    /// Earlier such times, within the window.
    scheduled: Vec<Span>,
    pub changed: bool,
}

/// How long a state is valid without a new result.
pub fn stale_after(interval: Duration) -> Duration {
    (interval * STALE_INTERVALS).max(STALE_MIN)
}

impl RowTimeline {
    /// Without results. It is supposed to be probed from `from` on.
    pub fn new(window: Span, rules: Timed<Rules>, from: Option<Wall>) -> RowTimeline {
        RowTimeline {
            window,
            interval: rules.at(window.from).interval,
            rules,
            scheduled_from: from,
            changed: true,
            ..RowTimeline::default()
        }
    }

    pub fn take_record(&mut self, at: Wall, said: RowRecord) {
        match said {
            RowRecord::Result { answered_us, connect_us } => {
                self.take(Streak { answered_us, connect_us, times: 1, since: at }, at)
            }
            RowRecord::Unknown => self.unknown(at),
            RowRecord::Began { interval, resumed } => self.began(at, interval, resumed),
            RowRecord::Ended => self.ended(at),
        }
    }

    /// Takes equal results in a row, the last of which began at `at`.
    pub fn take(&mut self, streak: Streak, at: Wall) {
        self.scheduled_since(streak.since);
        let answers = streak.answered_us.is_some();
        if self.last.is_some_and(|last| at < last) {
            // The clock was set back. A time far off must not delete what is known.
            if at < self.window.from {
                return;
            }
            self.forget_from(at, answers);
        }
        self.silent_until(streak.since);
        let answered = self.decided().and_then(|(state, _)| state.answers()) == Some(true);
        let is_stale = self.changes.last().is_some_and(|(_, state)| *state == State::Stale);
        if is_stale && answered && !answers {
            // That it answered before says nothing of now.
            self.health.decided = None;
        }
        let was = self.decided().map(|(state, _)| state);
        let rules = self.rules.at(streak.since);
        self.health.take(rules, streak);
        let (state, since) = self.decided().unwrap_or((State::Unknown, streak.since));
        if state != was.unwrap_or(State::Unknown) {
            self.look_back(since.min(streak.since), state);
        }
        self.put(streak.since, state);
        self.last = Some(at);
    }

    /// Forgets what was so after `at`. The state of then stays decided if the next result agrees with it.
    fn forget_from(&mut self, at: Wall, answers: bool) {
        let known = self.changes.partition_point(|(from, _)| *from <= at);
        Arc::make_mut(&mut self.changes).truncate(known);
        let decided = self.changes.last().filter(|(_, state)| state.answers() == Some(answers));
        self.health = Health::default();
        self.health.decided = decided.map(|(since, state)| (*state, *since));
        self.changed = true;
    }

    /// The agent could not tell whether it answers. What came before decides nothing any more.
    pub fn unknown(&mut self, at: Wall) {
        self.silent_until(at);
        self.health = Health::default();
        self.put(at, State::Unknown);
        self.last = Some(at);
    }

    /// From `at` on it is probed every `interval`. If that is `resumed` after a restart, or only its settings or
    /// its name are new, its state holds as long as between any two results.
    pub fn began(&mut self, at: Wall, interval: Duration, resumed: bool) {
        let has_just_ended = self.scheduled.last().is_some_and(|span| {
            self.scheduled_from.is_none() && at.since(span.until) < REPLACED_WITHIN
        });
        if has_just_ended && self.changes.last().is_some_and(|(_, state)| *state == State::Stale) {
            Arc::make_mut(&mut self.changes).pop();
        }
        if resumed || has_just_ended {
            self.silent_until(at)
        } else {
            self.unmeasured_from(at);
            if self.is_long_since_last(at) {
                // It had left the fleet.
                self.health = Health::default();
            }
        }
        (self.interval, self.changed) = (interval, true);
        self.scheduled_since(at);
    }

    fn scheduled_since(&mut self, at: Wall) {
        if self.scheduled_from.is_none() {
            cut(&mut self.scheduled, at);
            (self.scheduled_from, self.changed) = (Some(at), true);
        }
    }

    /// From `at` on it is not probed any more.
    pub fn ended(&mut self, at: Wall) {
        self.unmeasured_from(at);
        self.scheduled_until(at);
        self.changed = true;
    }

    fn scheduled_until(&mut self, end: Wall) {
        if let Some(from) = self.scheduled_from.take() {
            let (from, until) = (from.max(self.window.from), end.min(self.window.until));
            if from < until {
                self.scheduled.push(Span { from, until });
            }
        }
    }

    /// Nothing is measured from `at` on. The last result is valid for one interval at most.
    pub fn unmeasured_from(&mut self, at: Wall) {
        if let Some(last) = self.last {
            self.put(last.after(self.interval).min(at), State::Stale);
        }
    }

    /// No result came until `at`. If that is too long, the state is stale in between.
    pub fn silent_until(&mut self, at: Wall) {
        if self.is_long_since_last(at) {
            self.unmeasured_from(at);
        }
    }

    fn is_long_since_last(&self, at: Wall) -> bool {
        self.last.is_some_and(|last| at.since(last) > stale_after(self.interval))
    }

    /// Its first known state began earlier, at `since`.
    pub fn restore(&mut self, state: State, since: Wall) {
        self.changed = true;
        let changes = Arc::make_mut(&mut self.changes);
        match &mut changes[..] {
            [] => {
                self.health.decided = Some((state, since));
                changes.push((since, state));
                self.last = Some(since);
            }
            [(at, first), ..] if *first == state => {
                *at = since.min(*at);
                self.window.from = self.window.from.min(since);
                let first = self.scheduled.first_mut().map(|span| &mut span.from);
                if let Some(from) = first.or(self.scheduled_from.as_mut()) {
                    *from = since.min(*from);
                }
            }
            _ => {}
        }
    }

    /// All that follows is from `since` or later.
    pub fn covers_from(&mut self, since: Wall) {
        self.window.from = since;
        self.interval = self.rules.at(since).interval;
        self.scheduled_from = Some(since);
    }

    /// Forgets all but so many changes and earlier times of probing.
    pub fn keep_latest(&mut self, most: usize) {
        self.scheduled.drain(..self.scheduled.len().saturating_sub(most));
        let surplus = self.changes.len().saturating_sub(most);
        if surplus > 0 {
            Arc::make_mut(&mut self.changes).drain(..surplus);
        }
    }

    /// What is decided, and since when that is so.
    pub fn decided(&self) -> Option<(State, Wall)> {
        self.health.decided
    }

    /// What is known of lost packets.
    pub fn loss(&self) -> &Loss {
        &self.health.loss
    }

    /// Moves all times from `since` on by as much as their clock was set.
    pub fn move_times(&mut self, since: Wall, by_ms: i64) {
        let changes = Arc::make_mut(&mut self.changes).iter_mut().map(|(at, _)| at);
        let spans = self.scheduled.iter_mut();
        let spans =
            spans.flat_map(|s| [&mut s.from, &mut s.until]).filter(|at| **at < Wall(u64::MAX));
        let own = [&mut self.window.from].into_iter().chain(&mut self.scheduled_from);
        let all = changes.chain(spans).chain(own).chain(&mut self.last).chain(self.health.times());
        all.filter(|at| **at >= since).for_each(|at| *at = at.moved(by_ms));
        self.changed = true;
    }

    /// Until when its last result is valid.
    pub fn valid_until(&self) -> Wall {
        let last = self.last.max(self.scheduled_from).unwrap_or_default();
        last.after(self.interval)
    }

    /// The timeline, when nothing follows.
    pub fn finish(mut self) -> Timeline {
        self.scheduled_until(self.window.until);
        Timeline { changes: self.changes, scheduled: self.scheduled }
    }

    /// Whatever was measured from `from` on now counts as `state`.
    fn look_back(&mut self, from: Wall, state: State) {
        let first = self.changes.partition_point(|(at, _)| *at < from);
        let later = Arc::make_mut(&mut self.changes).split_off(first);
        self.changed = true;
        if self.changes.last().is_some_and(|(_, was)| *was != State::Stale) {
            self.put(from, state);
        }
        for (at, was) in later {
            self.put(at, if was == State::Stale { was } else { state });
        }
    }

    fn put(&mut self, at: Wall, state: State) {
        let latest = self.changes.last().copied();
        if at >= self.window.until || latest.is_some_and(|(_, same)| same == state) {
            return;
        }
        self.changed = true;
        let changes = Arc::make_mut(&mut self.changes);
        let at = latest.map_or(at, |(before, _)| before.max(at));
        if latest.is_some_and(|(before, _)| before == at) {
            changes.pop();
        }
        if at <= self.window.from {
            changes.clear();
        }
        if changes.last().is_none_or(|(_, same)| *same != state) {
            // Room for a few more at a time: there are many rows, and they change seldom.
            if changes.len() == changes.capacity() {
                changes.reserve_exact(changes.len() / 4 + 1);
            }
            changes.push((at, state));
        }
    }
}

/// The clock was set back to `at`. What lasts stays.
fn cut(spans: &mut Vec<Span>, at: Wall) {
    spans.retain(|span| span.from <= at);
    let over = spans.iter_mut().filter(|span| span.until < Wall(u64::MAX));
    over.for_each(|span| span.until = span.until.min(at));
}

#[cfg(test)]
mod tests;

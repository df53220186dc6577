//! Builds the timeline of a row (one target as seen by one agent) from its results.
//!
//! It takes several results to change the state (see [`Health`]), so a change is known only some
//! time after it happened. The change is therefore backdated to the first of the results that
//! caused it: with `down_after = 3`, the outage starts at the first failure, not at the third.
//!
//! A result is valid for a limited time. If the next one does not arrive within [`stale_after`],
//! the row is stale, starting one interval after the last result. The timeline also records when
//! probing was scheduled, which distinguishes missing results from periods in which none were
//! expected.
//!
//! Results arrive in time order. If a timestamp goes backwards because a clock was set back, the
//! new results replace what was recorded for the repeated period.

use std::sync::Arc;
use std::time::Duration;

use super::downtime::STARTS_WITHIN;
use super::health::{Health, State, Streak};
use super::lossy::Suspicion;
use super::packet_loss::{Loss, Packets};
use super::timeline::{StateChange, Timeline, keep_latest, merge_old_slow_periods, periods_in};
use crate::model::maintenance::Span;
use crate::model::{Rules, Versioned, Wall};

/// An agent's latest result for a target is considered stale after this many probe intervals.
const STALE_INTERVALS: u32 = 3;
/// Minimum time without a result before a target's state is considered stale. This lets targets
/// with short probe intervals keep their state while an agent reconnects.
const STALE_MIN: Duration = Duration::from_secs(2);

/// If probing of a target stops and restarts within this time, the agent is assumed to have merely
/// applied new settings.
const REPLACED_WITHIN: Duration = Duration::from_secs(1);

/// The information that an agent's record carries about one target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowRecord {
    /// A probe result. `answered_us` is the latency in microseconds, or `None` if the probe failed.
    /// `packets` is the measurement from which packet loss is estimated, if the probe provides one.
    Result { answered_us: Option<u64>, packets: Option<Packets> },
    /// The agent could not determine whether the target is up.
    Unknown,
    /// Probing started, with the given `interval` between probes. `resumed` is true if the agent is
    /// continuing to probe the target after a restart.
    Began { interval: Duration, resumed: bool },
    /// The agent stopped probing the target.
    Ended,
}

/// One agent's timeline for a target, while it is being built.
#[derive(Debug, Clone, Default)]
pub struct RowTimeline {
    /// The period that the timeline covers.
    window: Span,
    pub rules: Versioned<Rules>,
    /// The probe interval that the agent last reported.
    pub interval: Duration,
    /// The interval at the time of the latest result, if the agent has reported another one since.
    former_interval: Option<Duration>,
    health: Health,
    /// The start time of the latest probe.
    pub last: Option<Wall>,
    /// The state changes in the period that the timeline covers, plus the last change before that
    /// period. The list is shared copy-on-write with the [`Timeline`]s built from it.
    changes: Arc<Vec<StateChange>>,
    /// When the current period of scheduled probing began, or `None` if probing is not scheduled.
    scheduled_from: Option<Wall>,
    /// The past periods in which the agent was scheduled to probe the target, clipped to the time
    /// range of this timeline.
    scheduled: Vec<Span>,
    /// See [`Timeline::last_failures`].
    last_failures: Vec<Wall>,
    /// A dirty flag, which is set on every change and cleared once the timeline has been evaluated.
    pub changed: bool,
    /// Whether the latest result was too old to use when the timeline was last evaluated.
    pub is_expired: bool,
}

times!(RowTimeline: window, health, last, changes, scheduled_from, scheduled, last_failures; rules, interval,
    former_interval, changed, is_expired);

/// Returns how long a target that is probed every `interval` may go without a new result before its
/// state is considered stale.
pub fn stale_after(interval: Duration) -> Duration {
    (interval * STALE_INTERVALS).max(STALE_MIN)
}

impl RowTimeline {
    /// Creates an empty timeline. `from` is the time from which the target is expected to be
    /// probed, or `None` if no probes are expected yet.
    pub fn new(window: Span, rules: Versioned<Rules>, from: Option<Wall>) -> RowTimeline {
        RowTimeline {
            window,
            interval: rules.at(window.from).interval,
            rules,
            scheduled_from: from,
            changed: true,
            ..RowTimeline::default()
        }
    }

    /// Applies the next record, whose time is `at`.
    pub fn apply_record(&mut self, at: Wall, record: RowRecord) {
        match record {
            RowRecord::Result { answered_us, packets } => {
                self.apply_streak(Streak { answered_us, packets, count: 1, since: at }, at)
            }
            RowRecord::Unknown => self.record_unknown(at),
            RowRecord::Began { interval, resumed } => self.start_probing(at, interval, resumed),
            RowRecord::Ended => self.stop_probing(at),
        }
    }

    /// Applies a streak of identical results, the last of which started at `at`. A resulting change
    /// of state is backdated to the first result that caused it. If `at` precedes the previous
    /// result, the state changes after `at` are discarded first.
    pub fn apply_streak(&mut self, streak: Streak, at: Wall) {
        self.open_schedule(streak.since);
        let is_success = streak.answered_us.is_some();
        if self.last.is_some_and(|last| at < last) {
            // The result is older than the previous one, so the clock was set back. Rewind the
            // timeline to `at`, unless `at` is before the timeline's start. In that case, ignore
            // the result, so that one wildly wrong timestamp can't erase the whole timeline.
            if at < self.window.from {
                return;
            }
            self.rewind_to(at, is_success);
        }

        self.mark_stale_if_overdue(streak.since);
        let was_up = self.decided().and_then(|(state, _)| state.is_responding()) == Some(true);
        if self.is_stale() && was_up && !is_success {
            // Reset the state, because successes from before a gap in the results don't show that
            // the target is still up.
            self.health.decided = None;
        }

        let previous = self.decided().map_or(State::Unknown, |(state, _)| state);
        let rules = self.rules.at(streak.since);
        let level = |loss: &Loss| (loss.is_raised(), loss.is_lossy());
        let previous_level = level(&self.health.loss);
        self.health.apply(rules, streak);
        self.changed |= level(&self.health.loss) != previous_level;
        let (state, since) = self.decided().unwrap_or((State::Unknown, streak.since));
        if state != previous {
            self.backdate(since.min(streak.since), state);
        }
        self.push_change(streak.since, state);
        self.set_last(at);
        if let Some(&(from, State::Down)) = self.changes.last().filter(|_| !is_success) {
            self.last_failures.truncate(self.last_failures.partition_point(|it| *it < from));
            self.last_failures.push(at);
        }
    }

    /// A shortcut for [`Self::apply_record`], for a success that lost no packet. Returns false, and does
    /// nothing, unless the result is on time and merely confirms the state.
    pub fn try_confirm(&mut self, at: Wall, us: u64, packets: Packets) -> bool {
        let is_on_time =
            self.scheduled_from.is_some() && self.last <= Some(at) && !self.is_overdue(at);
        let shown = self.changes.last().map(|(_, state)| *state);
        let is_confirmed = is_on_time
            && shown == self.decided().map(|(state, _)| state)
            && self.health.try_confirm(self.rules.at(at), at, us, packets);
        if is_confirmed {
            self.set_last(at);
        }
        is_confirmed
    }

    fn set_last(&mut self, at: Wall) {
        self.last = Some(at);
        // This result may expire sooner than the previous one would have.
        self.changed |= self.former_interval.take().is_some();
        // A late result moves the start of the stale period.
        self.changed |= self.is_expired;
    }

    /// Returns whether the timeline must be evaluated again, and clears the dirty flag. It also
    /// counts as a change if the latest result has become too old to use, or no longer is.
    pub fn take_changed(&mut self, is_expired: bool) -> bool {
        let was_expired = std::mem::replace(&mut self.is_expired, is_expired);
        std::mem::take(&mut self.changed) || was_expired != is_expired
    }

    pub fn has_failed(&self) -> bool {
        self.changes.iter().any(|(_, state)| *state == State::Down)
    }

    fn is_stale(&self) -> bool {
        self.changes.last().is_some_and(|(_, state)| *state == State::Stale)
    }

    /// Discards the state changes after `at`, because the clock was set back.
    ///
    /// `is_success` is the outcome of the probe that started at `at`. The last remaining state is
    /// kept if it agrees with that outcome. Otherwise, the state is determined again from new
    /// results.
    fn rewind_to(&mut self, at: Wall, is_success: bool) {
        let keep_count = self.changes.partition_point(|(from, _)| *from <= at);
        Arc::make_mut(&mut self.changes).truncate(keep_count);
        let decided =
            self.changes.last().filter(|(_, state)| state.is_responding() == Some(is_success));
        self.health.recent.clear();
        self.health.decided = decided.map(|(since, state)| (*state, *since));
        if let Some(suspicion) = &mut self.health.loss.suspicion {
            suspicion.rewind_to(at);
        }
        self.changed = true;
    }

    /// Records a probe that could not determine whether the target is up. The state becomes
    /// unknown, and only later results are used to decide the next state.
    pub fn record_unknown(&mut self, at: Wall) {
        self.mark_stale_if_overdue(at);
        self.health.recent.clear();
        self.health.decided = None;
        self.health.loss.excuse();
        self.push_change(at, State::Unknown);
        self.set_last(at);
    }

    /// Lets the next results decide the state from scratch, unless an outage has yet to end.
    pub fn forget_success(&mut self) {
        self.health.decided.take_if(|(state, _)| state.responds());
        self.health.loss = Loss::default();
        self.changed = true;
    }

    /// Restores the `suspicion` of loss that was saved before a restart. Call this before replaying results.
    pub fn restore_suspicion(&mut self, mut suspicion: Suspicion, now: Wall) {
        suspicion.rewind_to(now);
        self.health.loss.suspicion = Some(Box::new(suspicion));
    }

    /// Records that the target is probed every `interval`, starting at `at`.
    ///
    /// The target keeps its state if probing is `resumed` after a restart, or if only its settings
    /// or name have changed. Even then, the state is marked as stale if the last result is too old.
    pub fn start_probing(&mut self, at: Wall, interval: Duration, resumed: bool) {
        let has_just_ended = self.scheduled.last().is_some_and(|span| {
            self.scheduled_from.is_none() && at.since(span.until) < REPLACED_WITHIN
        });
        // If probing stopped only a moment ago, remove the `Stale` state that was recorded when it
        // stopped.
        if has_just_ended && self.is_stale() {
            Arc::make_mut(&mut self.changes).pop();
        }
        if resumed || has_just_ended {
            self.mark_stale_if_overdue(at);
        } else {
            self.mark_stale(at);
            if self.is_overdue(at) {
                // Discard the target's old results, because it was absent from the fleet for a
                // while.
                self.health = Health::default();
            }
        }
        self.former_interval = self.last.map(|_| self.validity());
        self.interval = interval;
        self.changed = true;
        self.open_schedule(at);
    }

    /// Starts a period of scheduled probing at `at`, unless one is already open.
    fn open_schedule(&mut self, at: Wall) {
        if self.scheduled_from.is_none() {
            truncate_spans(&mut self.scheduled, at);
            self.scheduled_from = Some(at);
            self.changed = true;
        }
    }

    /// Records that probing stopped at `at`.
    pub fn stop_probing(&mut self, at: Wall) {
        self.mark_stale(at);
        self.close_schedule(at);
        self.changed = true;
    }

    /// Ends the current period of scheduled probing at `end`. Does nothing if the agent is not
    /// scheduled to probe the target.
    fn close_schedule(&mut self, end: Wall) {
        if let Some(from) = self.scheduled_from.take() {
            self.scheduled.extend(Span { from, until: end }.overlap(self.window));
        }
    }

    /// Marks the timeline as stale (without current results). The stale period starts at `at` or
    /// one probe interval after the last result, whichever is earlier.
    pub fn mark_stale(&mut self, at: Wall) {
        if let Some(last) = self.last {
            self.push_change(last.after(self.validity()).min(at), State::Stale);
        }
    }

    /// Marks the timeline as stale if the next result is overdue at time `at`. The stale period
    /// starts one probe interval after the last result.
    pub fn mark_stale_if_overdue(&mut self, at: Wall) {
        if self.is_overdue(at) {
            self.mark_stale(at);
        }
    }

    pub fn is_overdue(&self, at: Wall) -> bool {
        self.last.is_some_and(|last| at.since(last) > stale_after(self.validity()))
    }

    /// Returns how long the latest result is valid. Shortening the interval doesn't change that.
    pub fn validity(&self) -> Duration {
        self.interval.max(self.former_interval.unwrap_or_default())
    }

    /// Restores a `state` that began at `since` and was saved before a restart.
    ///
    /// If the timeline is empty, it now starts with `state`. If it already starts with `state`, it
    /// is extended back to `since`. Otherwise it is left unchanged.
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
                if self.health.decided == Some((state, *at)) {
                    // This is what the next restart will restore.
                    self.health.decided = Some((state, since.min(*at)));
                }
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

    /// Returns the latest finished period in which the target responded for long enough to have followed a failed
    /// dependency down.
    pub fn last_lasting_response(&self) -> Option<Span> {
        let responding = periods_in(&self.changes, &[State::Up, State::Slow]);
        responding
            .iter()
            .rfind(|it| !it.is_ongoing() && it.length() >= STARTS_WITHIN + self.interval)
    }

    /// Restores a `period` in which the target responded, as far as it precedes the timeline.
    pub fn restore_response(&mut self, period: Span) {
        let Some(&(start, _)) = self.changes.first() else { return };
        let earlier = [(period.from, State::Up), (period.until, State::Stale)];
        let changes = Arc::make_mut(&mut self.changes);
        changes.splice(..0, earlier.into_iter().filter(|(at, _)| *at < start));
        changes.dedup_by_key(|(_, state)| *state);
    }

    /// Sets both the start of the timeline and the start of scheduled probing to `since`.
    pub fn set_start(&mut self, since: Wall) {
        self.window.from = since;
        self.interval = self.rules.at(since).interval;
        self.scheduled_from = Some(since);
    }

    /// Keeps only the newest `limit` state changes, and the newest `limit` periods of scheduled
    /// probing.
    pub fn keep_latest(&mut self, limit: usize) {
        keep_latest(&mut self.scheduled, limit);
        keep_latest(&mut self.last_failures, limit);
        if self.changes.len() > limit {
            keep_latest(Arc::make_mut(&mut self.changes), limit);
        }
    }

    /// Like [`Self::keep_latest`], but first reduces the number of state changes by treating old
    /// slow periods as up. This stops frequent changes between up and slow from pushing outages out
    /// of the timeline.
    pub fn keep_outages(&mut self, limit: usize) {
        if self.changes.len() > limit {
            merge_old_slow_periods(Arc::make_mut(&mut self.changes), limit);
        }
        self.keep_latest(limit);
    }

    /// Returns the current debounced state and its start, or `None` if there are too few results.
    pub fn decided(&self) -> Option<(State, Wall)> {
        self.health.decided
    }

    /// Returns whether the latest result counted as slow, whatever the debounced state is.
    pub fn is_last_result_slow(&self) -> bool {
        // The recent results are cleared when they end an outage.
        matches!(self.health.recent.back().copied().or(self.decided()), Some((State::Slow, _)))
    }

    /// Returns the packet loss estimate.
    pub fn loss(&self) -> &Loss {
        &self.health.loss
    }

    /// Returns when the latest result expires, which is when the next probe is due.
    pub fn valid_until(&self) -> Wall {
        let last = self.last.max(self.scheduled_from).unwrap_or_default();
        last.after(self.validity())
    }

    /// Returns the finished timeline. If the target is still being probed, the current probing
    /// period is extended to the end of the timeline's window.
    pub fn finish(mut self) -> Timeline {
        // The timeline is kept, and mostly has one span, so don't let the list double.
        self.scheduled.reserve_exact(1);
        self.close_schedule(self.window.until);
        Timeline {
            changes: self.changes,
            scheduled: self.scheduled,
            last_failures: self.last_failures,
        }
    }

    /// Retroactively sets the state to `state` from the time `from` onwards. Periods without
    /// results (`State::Stale`) are left unchanged.
    fn backdate(&mut self, from: Wall, state: State) {
        let first = self.changes.partition_point(|(at, _)| *at < from);
        let later = Arc::make_mut(&mut self.changes).split_off(first);
        self.changed = true;
        if self.changes.last().is_some_and(|(_, old_state)| *old_state != State::Stale) {
            self.push_change(from, state);
        }
        for (at, old_state) in later {
            self.push_change(at, if old_state == State::Stale { old_state } else { state });
        }
    }

    /// Appends a state change, keeping the list sorted and free of consecutive duplicates.
    ///
    /// If `at` is not later than the latest change, that change is replaced. Changes after the end
    /// of `window` are ignored.
    fn push_change(&mut self, at: Wall, state: State) {
        let latest = self.changes.last().copied();
        if at >= self.window.until || latest.is_some_and(|(_, last_state)| last_state == state) {
            return;
        }
        self.changed = true;
        let changes = Arc::make_mut(&mut self.changes);
        let at = latest.map_or(at, |(last_at, _)| last_at.max(at));
        if latest.is_some_and(|(last_at, _)| last_at == at) {
            changes.pop();
        }
        // If this change is at or before the start of the timeline's window, drop all earlier
        // changes. They no longer affect any state within the window.
        if at <= self.window.from {
            changes.clear();
        }
        if changes.last().is_none_or(|(_, last_state)| *last_state != state) {
            // Grow by a quarter instead of doubling, because there are many timelines and they
            // rarely change.
            if changes.len() == changes.capacity() {
                changes.reserve_exact(changes.len() / 4 + 1);
            }
            changes.push((at, state));
        }
    }
}

/// Removes the parts of `spans` that lie after `at`. This is used when the clock has been set back.
/// An open-ended span that starts at or before `at` stays open.
fn truncate_spans(spans: &mut Vec<Span>, at: Wall) {
    spans.retain(|span| span.from <= at);
    for span in spans.iter_mut().filter(|span| !span.is_ongoing()) {
        span.until = span.until.min(at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::evaluate::timeline::StateChange;

    const TEN: Duration = Duration::from_secs(10);

    impl RowTimeline {
        /// Takes the next result: an answer after so many microseconds, or none.
        fn result(&mut self, at: Wall, answered_us: Option<u64>) {
            self.apply_streak(Streak { answered_us, packets: None, count: 1, since: at }, at);
        }
    }

    /// The timeline of one result every ten seconds from second 0 on: `u` answers, `s` answers slowly,
    /// `d` fails, `.` no result, `|` the agent restarts. The window is from second 20 to 1,000.
    fn run_script(results: &str, rules: Rules) -> String {
        let window = Span { from: Wall(20_000), until: Wall(1_000_000) };
        let mut row = RowTimeline::new(window, rules.into(), None);
        for (i, c) in results.chars().enumerate() {
            let at = Wall(i as u64 * 10_000);
            match c {
                'u' => row.result(at, Some(1_000)),
                's' => row.result(at, Some(9_000)),
                'd' => row.result(at, None),
                '|' => row.mark_stale(at),
                _ => {}
            }
        }
        render(&row)
    }

    fn render(row: &RowTimeline) -> String {
        let shown = |(at, state): &StateChange| format!("{}{}", at.0 / 1_000, state.as_str());
        let all: Vec<String> = row.changes.iter().map(shown).collect();
        all.join(" ")
    }

    #[test]
    fn a_change_begins_at_the_first_result_that_led_to_it() {
        for (results, changes) in [
            ("", ""),
            ("uuuuuu", "0up"),
            // One failure too few, then enough.
            ("uuuudduu", "0up"),
            ("uuuuddduu", "0up 40down 70up"),
            // One answer is too few to end an outage.
            ("uuuuddduduu", "0up 40down 90up"),
            // Of the changes before the window, only the last one is kept.
            ("ddddduu", "0down 50up"),
            ("uddduuuu", "10down 40up"),
            ("d.u", "20up"),
            // Too few failures to decide, then enough.
            ("ddu", "20up"),
            ("...ddu", "30unknown 50up"),
            ("...dddd", "30down"),
        ] {
            assert_eq!(run_script(results, Rules::default()), changes, "{results}");
        }
    }

    #[test]
    fn a_long_time_without_results_counts_as_stale() {
        for (results, changes) in [
            // A pause of three intervals changes nothing. After a longer one, the last result counts
            // for one interval.
            ("uuuu..uuu", "0up"),
            ("uuuu...uuu", "0up 40stale 70up"),
            ("uuuuddd....dduu", "0up 40down 70stale 110down 130up"),
            // That a target answered before a pause says nothing of failures after it.
            ("uuuu....d", "0up 40stale 80unknown"),
            ("uuuu....ddd", "0up 40stale 80down"),
            // Otherwise the old state returns, until enough results change it.
            ("uuuuddd....uu", "0up 40down 70stale 110up"),
            ("uuuudd....duu", "0up 40down 60stale 100down 110up"),
            ("uuuudd....uu", "0up 60stale 100up"),
            ("uuu|uuu", "0up 30stale 40up"),
            ("uuud|dduuu", "0up 30down 40stale 50down 70up"),
        ] {
            assert_eq!(run_script(results, Rules::default()), changes, "{results}");
        }
    }

    #[test]
    fn a_shorter_interval_applies_from_the_next_result() {
        let window = Span { from: Wall(0), until: Wall(1_000_000) };
        let mut row = RowTimeline::new(window, Versioned::default(), None);
        row.start_probing(Wall(0), 30 * TEN, false);
        row.result(Wall(0), Some(1_000));
        row.stop_probing(Wall(90_000));
        row.start_probing(Wall(90_000), TEN, false);
        assert!(!row.is_overdue(Wall(95_000)));
        row.result(Wall(95_000), Some(1_000));
        row.result(Wall(135_000), Some(1_000));
        assert_eq!(render(&row), "0up 105stale 135up");
    }

    #[test]
    fn the_first_result_at_a_shorter_interval_calls_for_an_evaluation() {
        let mut row = RowTimeline::new(Span::ALL, Versioned::default(), None);
        row.start_probing(Wall(0), 30 * TEN, false);
        row.result(Wall(0), Some(1_000));
        row.start_probing(Wall(90_000), TEN, true);
        row.take_changed(false);
        for (at, has_changed) in [(95_000, true), (105_000, false)] {
            row.result(Wall(at), Some(1_000));
            assert_eq!(row.take_changed(false), has_changed, "{at}");
        }
    }

    #[test]
    fn changes_after_the_end_of_the_window_are_ignored() {
        for (until, changes) in
            [(100, "0up 40down 80up"), (70, "0up 40down"), (50, "0up 40down"), (40, "0up")]
        {
            let window = Span { from: Wall(20_000), until: Wall(until * 1_000) };
            let mut row = RowTimeline::new(window, Versioned::default(), None);
            for (i, c) in "uuuudddduuu".chars().enumerate() {
                let at = Wall(i as u64 * 10_000);
                row.result(at, (c == 'u').then_some(1_000));
            }
            assert_eq!(render(&row), changes, "{until}");
        }
    }

    #[test]
    fn each_target_has_its_own_rules() {
        let rules = |down_after: &str, up_after, slow| Rules {
            down_after: down_after.parse().unwrap(),
            up_after,
            slow,
            ..Rules::default()
        };
        let slow = Some(Duration::from_millis(5));
        for (results, rules, changes) in [
            ("uuudu", rules("1", 1, None), "0up 30down 40up"),
            ("uuusssss", rules("1", 1, slow), "0up 30slow"),
            ("uuudsssu", rules("1", 2, slow), "0up 30down 40slow"),
        ] {
            assert_eq!(run_script(results, rules), changes, "{results}");
        }
    }

    #[test]
    fn a_clock_set_back_replaces_only_the_repeated_time() {
        let window = Span { from: Wall(20_000), until: Wall(1_000_000) };
        let rules = Rules { down_after: "1".parse().unwrap(), up_after: 1, ..Rules::default() };
        for (seconds, changes) in [
            (&[(50, true), (60, false), (55, true)][..], "50up"),
            (&[(50, true), (60, false), (5, true)], "50up 60down"),
            (&[(50, false), (60, true), (55, true)], "50down 55up"),
            // The clock is months ahead for a moment.
            (&[(50, true), (9_999_999, true), (60, false)], "50up 60down"),
        ] {
            let mut row = RowTimeline::new(window, rules.into(), None);
            for &(second, ok) in seconds {
                row.result(Wall(second * 1_000), ok.then_some(1_000));
            }
            assert_eq!(render(&row), changes, "{seconds:?}");
        }
    }

    #[test]
    fn only_the_latest_changes_are_kept() {
        let rules = Rules { down_after: 1, up_after: 1, ..Rules::default() };
        let mut row = RowTimeline::new(Span::ALL, rules.into(), None);
        for second in [10, 20, 30, 40] {
            row.result(Wall(second * 1_000), (second % 20 == 0).then_some(1_000));
        }
        row.keep_latest(2);
        assert_eq!(render(&row), "30down 40up");
        for second in 5..9 {
            row.stop_probing(Wall(second * 10_000));
            row.start_probing(Wall(second * 10_000 + 5_000), TEN, false);
        }
        row.keep_latest(2);
        let scheduled: Vec<u64> = row.finish().scheduled.iter().map(|span| span.from.0).collect();
        assert_eq!(scheduled, [65_000, 75_000, 85_000]);
    }

    #[test]
    fn a_state_survives_a_quick_restart_of_the_agent() {
        for (starts, resumed, changes) in
            [(75, true, "50up"), (95, true, "50up 60stale 96up"), (75, false, "50up 60stale 76up")]
        {
            let mut row = RowTimeline::new(Span::ALL, Versioned::default(), None);
            row.result(Wall(50_000), Some(1_000));
            row.mark_stale_if_overdue(Wall(starts * 1_000));
            row.start_probing(Wall(starts * 1_000), TEN, resumed);
            row.result(Wall(starts * 1_000 + 1_000), Some(1_000));
            assert_eq!(render(&row), changes, "{starts}");
        }
    }

    #[test]
    fn a_restored_state_extends_only_the_first_scheduled_time() {
        // The settings have changed: one target ends and another begins.
        let mut row = RowTimeline::new(Span::ALL, Versioned::default(), Some(Wall(100_000)));
        row.result(Wall(110_000), Some(1_000));
        row.stop_probing(Wall(115_000));
        row.start_probing(Wall(115_000), TEN, false);
        row.result(Wall(120_000), Some(1_000));
        row.restore(State::Up, Wall(50_000));
        let span = |from, until| Span { from: Wall(from), until: Wall(until) };
        let scheduled = row.finish().scheduled;
        assert_eq!(scheduled, [span(50_000, 115_000), span(115_000, u64::MAX)]);
    }

    #[test]
    fn after_the_clock_is_set_back_no_times_overlap() {
        let (mut row, at) =
            (RowTimeline::new(Span::ALL, Versioned::default(), None), |s: u64| Wall(s * 1_000));
        row.start_probing(at(10), TEN, false);
        for (second, answers) in
            [(10, true), (20, false), (60, true), (25, false), (35, false), (45, true)]
        {
            row.result(at(second), answers.then_some(1_000));
        }
        row.stop_probing(at(90));
        row.start_probing(at(50), TEN, false);
        let scheduled = row.finish().scheduled;
        assert_eq!(
            scheduled,
            [Span { from: at(10), until: at(50) }, Span { from: at(50), until: Wall::ONGOING }]
        );
    }

    /// A manager may get a time again that it knows already, as after its disk has failed.
    #[test]
    fn a_time_that_is_told_again_reads_the_same() {
        let results = "uuudddddddduuu";
        let mut row = RowTimeline::new(Span::ALL, Versioned::default(), None);
        for first in [0, 6, 12, 2, 4] {
            for (i, c) in results.chars().enumerate().skip(first) {
                row.result(Wall(i as u64 * 10_000), (c == 'u').then_some(1_000));
            }
            assert_eq!(render(&row), "0up 30down 110up", "{first}");
        }
    }

    #[test]
    fn a_shorter_interval_after_the_window_changes_nothing_within_it() {
        for (until, changes) in [(25_000, "0up"), (35_000, "0up 30stale")] {
            let window = Span { from: Wall(0), until: Wall(until) };
            let mut row = RowTimeline::new(window, Versioned::default(), None);
            row.start_probing(Wall(0), 3 * TEN, false);
            row.result(Wall(0), Some(1_000));
            row.stop_probing(Wall(40_000));

            row.start_probing(Wall(500_000), TEN, false);
            row.result(Wall(501_000), Some(1_000));

            assert_eq!(render(&row), changes);
        }
    }

    #[test]
    fn a_late_result_changes_only_a_timeline_that_has_expired() {
        let success = RowRecord::Result { answered_us: Some(1), packets: None };
        for is_expired in [false, true] {
            let mut row = RowTimeline::new(Span::ALL, Versioned::default(), Some(Wall(0)));
            row.apply_record(Wall(1_000), success);
            assert!(row.take_changed(is_expired));
            assert!(!row.take_changed(is_expired));

            row.apply_record(Wall(2_000), success);
            assert_eq!(row.take_changed(is_expired), is_expired);
            assert!(row.take_changed(!is_expired));
        }
    }

    #[test]
    fn a_probe_that_could_not_run_or_a_clock_step_changes_no_verdict_on_loss() {
        let packets = Some(crate::model::Measurement::Answered(1).into());
        let lossy = RowRecord::Result { answered_us: Some(1_000), packets };
        for interval_s in [10, 300] {
            let interval = Duration::from_secs(interval_s);
            let rules = Rules { interval, loss: Some(10), ..Rules::default() };
            let mut row = RowTimeline::new(Span::ALL, rules.into(), None);
            for number in (1..=40).chain(5..=8) {
                let record = if number % 10 == 0 { RowRecord::Unknown } else { lossy };
                row.apply_record(Wall(number * interval_s * 1_000), record);
                if record == lossy && row.loss().share().1 > 50 {
                    assert_eq!(row.decided().unwrap().0, State::Slow, "{number}");
                }
            }
            assert!(row.loss().is_lossy() && row.loss().share().1 > 50);
        }
    }
}

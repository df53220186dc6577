//! One row of the board: a target as one agent sees it, with its figures.

use std::collections::VecDeque;
use std::num::NonZeroU32;
use std::time::Duration;

use super::RECENT_MAX;
use crate::base::json::object_fields;
use crate::manager::evaluate::health::{State, Streak};
use crate::manager::evaluate::row::{RowRecord, RowTimeline, stale_after};
use crate::manager::evaluate::timeline::Timeline;
use crate::model::maintenance::Span;
use crate::model::stats::Brief;
use crate::model::{Certificate, FailureKind, Name, Sample, Target, Wall, Watched, millis};

/// Changes kept of a row: enough for the outages in a night's backlog.
const CHANGES_MAX: usize = 60;

/// The state of one row, which is saved with its agent's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowState {
    pub target: Name,
    pub verdict: State,
    pub since: Wall,
    /// How often it is probed, if the fleet file says otherwise: the agent may have its configuration from somebody else.
    pub interval_ms: Option<u64>,
}

object_fields!(RowState: target, verdict, since, interval_ms);

/// The result of one probe, as far as a row shows it.
#[derive(Debug, Clone)]
pub(super) struct Finding {
    /// In the agent's time, as its record says.
    pub at: Wall,
    pub us: u64,
    /// Why it failed; `None` when it was answered.
    pub why: Option<FailureKind>,
    pub text: Box<str>,
}

impl Finding {
    pub fn new(at: Wall, us: u64, failure: Option<(FailureKind, &str)>) -> Finding {
        let (why, text) = failure.unzip();
        Finding { at, us, why, text: text.unwrap_or_default().into() }
    }
}

#[derive(Debug, Default)]
pub(super) struct LiveRow {
    pub agent: Name,
    /// As the fleet has it.
    pub target: Target,
    /// From its records.
    pub timeline: RowTimeline,
    /// The same with the agent's current states, while its records lag behind.
    present: Option<Box<RowTimeline>>,
    pub last: Option<Finding>,
    /// What it showed last, if it speaks TLS.
    pub certificate: Option<Certificate>,
    /// When its state was last confirmed, and when it last answered.
    pub seen: Option<Wall>,
    pub answered: Option<Wall>,
    /// When the row was made, and whether its agent has reported on it since.
    pub born: Wall,
    pub reported: bool,
    pub is_stale: bool,
    /// When probing began with the current settings, as far as this process knows.
    pub started_at: Wall,
    /// When the latest result began that said something about the target.
    pub usable_at: Wall,
    /// The agent's host lacked the resources for the latest probe.
    pub is_skipped: bool,
    /// Whether the next round looks at it, and when one does though nothing has come.
    pub is_noted: bool,
    pub look_at: Wall,
    /// The latest results, oldest first.
    pub recent: VecDeque<Brief>,
}

impl LiveRow {
    pub fn new(agent: Name, watched: Watched, now: Wall) -> LiveRow {
        let window = Span { from: now, ..Span::ALL };
        let timeline = RowTimeline::new(window, watched.rules, Some(now));
        let target = watched.target;
        LiveRow { agent, target, timeline, born: now, started_at: now, ..LiveRow::default() }
    }

    /// The row as the fleet has it now; what it knew stays.
    pub fn renewed(mut self, watched: Watched) -> LiveRow {
        for timeline in self.timelines() {
            timeline.rules = watched.rules.clone();
            // The agent says when it begins with a shorter one.
            timeline.interval = timeline.interval.max(watched.target.interval);
        }
        let certificate = self.certificate.filter(|_| watched.target.script.has_tls());
        LiveRow { target: watched.target, certificate, ..self }
    }

    /// What rows are sorted by.
    pub fn names(&self) -> (&Name, &Name) {
        (&self.target.name, &self.agent)
    }

    pub(super) fn current(&self) -> &RowTimeline {
        self.present.as_deref().unwrap_or(&self.timeline)
    }

    fn timelines(&mut self) -> impl Iterator<Item = &mut RowTimeline> {
        [&mut self.timeline].into_iter().chain(self.present.as_deref_mut())
    }

    pub fn take_record(&mut self, at: Wall, said: RowRecord) {
        self.timeline.take_record(at, said);
        self.timeline.keep_latest(CHANGES_MAX);
        if self.present.is_none() && matches!(said, RowRecord::Result { .. } | RowRecord::Unknown) {
            self.prove(at, matches!(said, RowRecord::Result { answered_us: Some(_), .. }));
        }
        match said {
            RowRecord::Began { resumed: false, .. } => self.started_at = self.started_at.max(at),
            RowRecord::Result { .. } | RowRecord::Unknown => self.is_skipped = false,
            RowRecord::Began { .. } | RowRecord::Ended => {}
        }
        if let RowRecord::Result { answered_us, .. } = said {
            self.usable_at = at;
            let surplus = (self.recent.len() + 1).saturating_sub(RECENT_MAX);
            self.recent.drain(..surplus);
            let brief = |us| NonZeroU32::new(u32::try_from(us).unwrap_or(u32::MAX).max(1));
            self.recent.push_back(answered_us.and_then(brief));
        }
    }

    fn prove(&mut self, at: Wall, ok: bool) {
        self.seen = self.seen.max(Some(at));
        if ok {
            self.answered = self.answered.max(Some(at));
        }
    }

    /// Takes what a result says beside the state, unless a later one is known.
    pub fn take_sample(&mut self, sample: &Sample) {
        if let Some(tls) = sample.tls.as_ref().filter(|tls| tls.certificate != self.certificate) {
            self.certificate.clone_from(&tls.certificate);
            self.timelines().for_each(|timeline| timeline.changed = true);
        }
        if self.present.is_none() {
            let failure = sample.failure.as_ref().map(|failure| (failure.why, &*failure.text));
            self.last = Some(Finding::new(sample.at, sample.us, failure));
        }
    }

    /// Takes the agent's latest result. If it has been the same since `began`, it counts for as many
    /// results as fit in between, minus those that are known. `manager_time` converts the agent's
    /// times. If the agent's records lag behind, it counts only until they have come.
    pub fn take_latest(
        &mut self,
        finding: Finding,
        began: Wall,
        manager_time: impl Fn(Wall) -> Wall,
        is_behind: bool,
    ) {
        let (seen, ok) = (manager_time(finding.at), finding.why.is_none());
        self.reported = true;
        // A clock that stands still gives different results the same time.
        let same = |known: &Finding| (known.at, known.why.is_none()) == (finding.at, ok);
        if self.last.as_ref().is_some_and(same) {
            self.seen = self.seen.max(Some(seen));
            return;
        }
        let fits = |from| fitting(millis(finding.at.since(from)), millis(self.target.interval));
        let known = self.last.as_ref().map(|last| last.at);
        let (results, since) = match known.filter(|at| (began..finding.at).contains(at)) {
            Some(at) => (fits(at), finding.at),
            // The one at `began` is new, too.
            None => (fits(began).saturating_add(1), began),
        };
        let (answered_us, since) = (ok.then_some(finding.us), manager_time(since));
        // Only of the last answer is it known how fast it was.
        let times = if ok { 1 } else { results.max(1) };
        if is_behind {
            self.present.get_or_insert_with(|| Box::new(self.timeline.clone()));
        }
        let timeline = self.present.as_deref_mut().unwrap_or(&mut self.timeline);
        match finding.why {
            Some(why) if why.is_agents() => timeline.unknown(seen),
            _ => timeline.take(Streak { answered_us, connect_us: None, times, since }, seen),
        }
        timeline.keep_latest(CHANGES_MAX);
        self.prove(seen, ok);
        self.last = Some(finding);
    }

    /// The records have caught up with the agent's latest results.
    pub fn caught_up(&mut self) {
        if let Some(present) = self.present.take() {
            if self.timeline.last.is_none() {
                self.timeline = *present;
            }
            self.timeline.changed = true;
        }
    }

    /// Whether its latest result is an answer.
    pub fn answers(&self) -> bool {
        self.last.as_ref().is_some_and(|last| last.why.is_none())
    }

    /// Whether its latest result is a failure of the target.
    pub fn fails(&self) -> bool {
        let why = self.last.as_ref().and_then(|last| last.why);
        why.is_some_and(|why| !why.is_agents())
    }

    /// Its state, to be restored after a restart.
    pub fn known(&self) -> Option<RowState> {
        let (verdict, since) = self.current().decided()?;
        let interval = Some(self.timeline.interval).filter(|own| *own != self.target.interval);
        let (target, interval_ms) = (self.target.name.clone(), interval.map(millis));
        Some(RowState { target, verdict, since, interval_ms })
    }

    /// Moves all times from `since` on by as much as the manager's clock was set.
    pub fn move_times(&mut self, since: Wall, by_ms: i64) {
        self.timelines().for_each(|timeline| timeline.move_times(since, by_ms));
        let own = self.seen.iter_mut().chain(&mut self.answered).chain([&mut self.born]);
        let own = own.chain([&mut self.started_at, &mut self.usable_at]);
        own.filter(|at| **at >= since).for_each(|at| *at = at.moved(by_ms));
    }

    /// Has the next round look at it as if all were new.
    pub fn renew(&mut self) {
        self.timelines().for_each(|timeline| timeline.changed = true);
        (self.is_noted, self.look_at) = (false, Wall(0));
    }

    /// When it is stale without another result.
    pub fn stale_at(&self) -> Wall {
        let interval = self.current().interval.max(self.target.interval);
        let after = stale_after(interval) + Duration::from_millis(1);
        self.seen.map_or(self.born, |seen| seen.after(after))
    }

    /// When a round has to look at it though nothing has come, unless one does by then.
    pub fn look_again(&mut self, now: Wall) -> Option<Wall> {
        let at = Some(self.stale_at()).filter(|at| *at > now)?;
        let is_known = self.look_at > now && self.look_at <= at;
        (!is_known).then(|| {
            self.look_at = at;
            at
        })
    }

    /// Its timeline as of now, if it may have changed since the last call.
    pub fn changed_timeline(&mut self, now: Wall) -> Option<Timeline> {
        let stale_at = self.stale_at();
        let is_stale = stale_at <= now;
        let timeline = self.present.as_deref_mut().unwrap_or(&mut self.timeline);
        let changed = std::mem::take(&mut timeline.changed);
        let was_stale = std::mem::replace(&mut self.is_stale, is_stale);
        // If it is stale, a late result changes until when it was not.
        if !changed && !was_stale && !is_stale {
            return None;
        }
        let mut timeline = self.current().clone();
        if is_stale {
            timeline.unmeasured_from(stale_at);
        }
        Some(timeline.finish())
    }

    /// When `state` began; for a stale row, when its last result came.
    pub fn since(&self, state: State, timeline: &Timeline) -> Option<Wall> {
        match state {
            State::Stale => self.seen,
            State::Unknown => None,
            State::Unreachable => timeline.changes.last().map(|(at, _)| *at),
            _ => timeline.latest().map(|(_, since)| since),
        }
    }
}

/// How many intervals fit into a time; a grid's ticks are a little off.
fn fitting(ms: u64, interval_ms: u64) -> u32 {
    let fits = ms.saturating_add(interval_ms / 2) / interval_ms.max(1);
    u32::try_from(fits).unwrap_or(u32::MAX)
}

/// The latest result of any of these rows.
pub(super) fn latest<'r>(rows: &[&'r LiveRow]) -> Option<&'r Finding> {
    rows.iter().filter_map(|row| row.last.as_ref()).max_by_key(|last| last.at)
}

//! Events: one line each, shown in the live view, on the page and in the log. They are saved with
//! the conditions that they announced, so that a restart repeats nothing.
//!
//! Each outage that is over is noted once, so that a receiver of alerts can be notified of those that it has missed.
//! Always: one that was not announced while it lasted waits until the target's agents have delivered their
//! backlogs, as these may say otherwise.

use std::sync::Arc;
use std::time::Duration;

use super::announce::{AnnouncedTarget, Ended, What};
use super::{Board, Condition, Fact, LinkState, State};
use crate::base::json::object_fields;
use crate::base::text::cut;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::silences::Muted;
use crate::model::alert::Change;
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};

/// Events kept for the view and for `events_after`.
pub const EVENTS_MAX: usize = 200;
/// Most outages kept of a target.
const ENDED_MAX: usize = 64;
/// When an agent connects, others may follow within this time.
const OTHERS_WITHIN: Duration = Duration::from_secs(60);
/// Most outages kept of targets that have left.
const LEFT_MAX: usize = 1_000;
/// Longest text of one, in bytes: it may hold what an agent said.
const EVENT_LEN_MAX: usize = 2_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// Counts from 1.
    pub no: u64,
    /// When the manager noticed.
    pub at: Wall,
    /// One line. It may contain text from outside: escape it.
    pub text: String,
    /// `None` for something else that the manager has noticed.
    pub change: Option<Change>,
}

/// What was announced: the file `events.json`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Announced {
    /// The latest events, oldest first.
    pub events: Vec<Arc<Event>>,
    /// Those that are not fine. Earlier versions also wrote the others.
    pub targets: Vec<TargetState>,
    /// Outages that are over, and how many were noted.
    pub outages: Vec<(Name, Ended)>,
    pub ended: u64,
    /// Agents whose uplink is down, and since when.
    pub uplink_down: Vec<(Name, Wall)>,
    /// Targets are called as they were then.
    pub named_at: Option<Wall>,
    /// The start and end of each time within an outage that reports don't count.
    pub gaps: Option<Vec<(Name, (Wall, Wall))>>,
}

/// The condition of a target that was announced last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetState {
    pub target: Name,
    pub condition: Condition,
    pub since: Wall,
}

object_fields!(Event: no, at, text, change);
object_fields!(Announced: events, targets, outages, ended, uplink_down, named_at, gaps);
object_fields!(TargetState: target, condition, since);

impl Board {
    /// A board without a fleet, after a restart.
    pub fn after(mut before: Announced) -> Board {
        let events = std::mem::take(&mut before.events).into();
        Board { events, ended: before.ended, before: Some(before), ..Board::default() }
    }

    pub fn announced(&self) -> Announced {
        // Without a fleet, what was announced before the restart still holds.
        let mut all = self.before.clone().unwrap_or_default();
        (all.events, all.ended) = (self.events_after(0), self.ended);
        if !self.targets.is_empty() {
            all.named_at = Some(self.edits.latest);
        }
        all.outages.extend(self.left.iter().cloned());
        for (target, known) in TargetNo::all(&self.targets).zip(&self.targets) {
            let target = &self.configured(target).name;
            let all_known = [known.announced, known.certificate, known.partly];
            let failing = all_known.into_iter().flatten().filter(|is| !is.is_fine());
            for Fact { condition, since } in failing {
                all.targets.push(TargetState { target: target.clone(), condition, since });
            }
            for gap in &known.gaps {
                all.gaps.get_or_insert_default().push((target.clone(), (gap.from, gap.until)));
            }
            all.outages.extend(known.ended.iter().map(|ended| (target.clone(), *ended)));
        }
        let down = self.agents.iter().filter_map(|a| Some((a.name.clone(), a.uplink_down?)));
        all.uplink_down.extend(down);
        all
    }

    /// Has the targets and agents of the first fleet go on from what was announced of them.
    pub(super) fn restore_announced(&mut self) {
        let (before, edits) = (self.before.take(), Arc::clone(&self.edits));
        if before.is_some() {
            self.targets.iter_mut().for_each(|target| target.is_new = false);
        }
        let before = before.unwrap_or_default();
        let named_at = before.named_at.unwrap_or_default();
        for known in before.targets {
            if let Some(target) = self.plan.target_no(edits.names.now(&known.target, named_at)) {
                let target = &mut self.targets[target];
                let announced = match known.condition {
                    Condition::Certificate => &mut target.certificate,
                    Condition::Partly => &mut target.partly,
                    _ => &mut target.announced,
                };
                *announced = Some(known.condition.since(known.since));
            }
        }
        for (name, (from, until)) in before.gaps.unwrap_or_default() {
            if let Some(target) = self.plan.target_no(edits.names.now(&name, named_at)) {
                self.targets[target].gaps.push(Span { from, until });
            }
        }
        let left = std::mem::take(&mut self.left).into_iter();
        let noted = before.outages.into_iter();
        let noted = noted.map(|(name, ended)| (edits.names.now(&name, named_at).clone(), ended));
        for (name, ended) in left.chain(noted) {
            match self.plan.target_no(&name) {
                Some(target) => self.targets[target].ended.push(ended),
                None => self.left.push((name, ended)),
            }
        }
        self.left.drain(..self.left.len().saturating_sub(LEFT_MAX));
        for (agent, since) in before.uplink_down {
            if let Some(agent) = self.agent_mut(&agent) {
                agent.uplink_down = Some(since);
                agent.announced = Some(Condition::UplinkDown.since(since));
            }
        }
    }

    /// The numbers of the last event, and of the last outage that is over. An outage may be noted as over
    /// without an event.
    pub fn last_noted(&self) -> (u64, u64) {
        (self.last_event(), self.ended)
    }

    pub fn last_event(&self) -> u64 {
        self.events.back().map_or(0, |event| event.no)
    }

    /// The events after number `since_no`, oldest first, as far as they are still kept.
    pub fn events_after(&self, since_no: u64) -> Vec<Arc<Event>> {
        let skip = self.events.partition_point(|e| e.no <= since_no);
        self.events.iter().skip(skip).cloned().collect()
    }

    /// Adds an event that is no change of a state.
    pub fn note(&mut self, text: String, now: Wall) {
        self.push_event(text, None, now);
    }

    /// Adds an event for a change. It says why its target is muted.
    pub(super) fn push_change(&mut self, change: Change, now: Wall) {
        let change = self.without_gaps(change);
        let mut text = self.text(&change, now);
        if let Some(target) = self.find(&change.subject).and_then(What::target) {
            let muted = self.targets[target].muted.map(|cause| format!(" ({cause})"));
            text += &muted.unwrap_or_default();
        }
        self.push_event(text, Some(change), now);
    }

    fn push_event(&mut self, text: String, change: Option<Change>, at: Wall) {
        let (no, text) = (self.last_event() + 1, cut(&text, EVENT_LEN_MAX).to_string());
        if self.events.len() == EVENTS_MAX {
            self.events.pop_front();
        }
        self.events.push_back(Arc::new(Event { no, at, text, change }));
    }

    /// Notes the outages of a target that are over. Returns whether there are others, which have to wait
    /// for a backlog.
    pub(super) fn note_ended(&mut self, target: TargetNo, now: Wall, muted: &Muted<'_>) -> bool {
        let known = &self.targets[target];
        let mut new = self.verdicts.target(target).outages();
        new.retain(|outage| outage.until < Wall(u64::MAX) && !known.knows(outage));
        let (certain, others): (Vec<Span>, Vec<Span>) =
            new.into_iter().partition(|outage| self.is_certain(target, outage, now));
        for outage in certain {
            self.note_outage(target, outage, now, muted);
        }
        self.targets[target].is_new = false;
        !others.is_empty()
    }

    /// Whether records that are still to come can't change an outage, or it need not wait for them: it was
    /// announced, or nobody is notified of it.
    fn is_certain(&self, target: TargetNo, outage: &Span, now: Wall) -> bool {
        // What was so already when the timeline began may have begun at any time before.
        let has_beginning = self.verdicts.target(target).changes[0].0 < outage.from;
        let down_since = self.targets[target].announced_down();
        (has_beginning && !self.has_backlog(target, now))
            || down_since.is_some_and(|announced| announced < outage.until)
            || self.is_silent(target, outage)
    }

    /// Whether nobody is notified of an outage: see [`AnnouncedTarget::is_new`], or the target was flapping.
    fn is_silent(&self, target: TargetNo, outage: &Span) -> bool {
        self.targets[target].is_new || self.verdicts.target(target).flapped_before(outage.from)
    }

    fn note_outage(&mut self, target: TargetNo, outage: Span, now: Wall, muted: &Muted<'_>) {
        let Span { from, until } = outage;
        // People are notified of its end.
        let at_last = until.before(Duration::from_millis(1));
        let is_muted = muted.cause(self.called(target), at_last).is_some();
        let is_reported = !is_muted && !self.is_silent(target, &outage);
        self.ended += u64::from(is_reported);
        let ended = Ended { no: if is_reported { self.ended } else { 0 }, from, until };
        if is_reported && self.targets[target].announced_down().is_none_or(|since| since >= until) {
            self.push_change(self.ended_change(target, &ended), now);
        }
        let all = &mut self.targets[target].ended;
        all.drain(..(all.len() + 1).saturating_sub(ENDED_MAX));
        all.push(ended);
    }

    /// If an outage lasts, and the announced one was an earlier one, its end is an event.
    pub(super) fn end_earlier(&mut self, target: TargetNo, now: Wall) {
        let timeline = self.verdicts.target(target);
        let is_down = timeline.state() == State::Down && timeline.flapping(now).is_none();
        let Some((_, from)) = timeline.latest().filter(|_| is_down) else { return };
        let known = &mut self.targets[target];
        let Some(since) = known.announced_down() else { return };
        let is_earlier = |ended: &&Ended| since < ended.until && ended.until <= from;
        if let Some(ended) = known.ended.iter().rfind(is_earlier).copied() {
            known.announced = Some(Condition::Fine.since(ended.until));
            self.push_change(self.ended_change(target, &ended), now);
        }
    }

    /// Whether an agent of the target delivers older records, or may soon do so.
    fn has_backlog(&self, target: TargetNo, now: Wall) -> bool {
        let mut agents = self.plan.rows_of(target).map(|row| &self.agents[self.plan.agents[row]]);
        agents.any(|agent| {
            let is_new = |link: &LinkState| now.since(link.since) < OTHERS_WITHIN;
            let link = agent.link.as_ref().filter(|link| link.connected);
            link.is_some_and(|link| agent.behind.is_some() || is_new(link))
        })
    }

    pub(super) fn ended_change(&self, target: TargetNo, ended: &Ended) -> Change {
        Change::outage(self.configured(target).name.clone(), ended.from, ended.until)
    }
}

impl AnnouncedTarget {
    /// Since when it is down, if that was announced.
    pub(super) fn announced_down(&self) -> Option<Wall> {
        self.announced.filter(|is| is.condition == Condition::Down).map(|is| is.since)
    }

    /// Whether an outage was noted, or is older than those that are kept.
    fn knows(&self, outage: &Span) -> bool {
        let is_full = self.ended.len() == ENDED_MAX;
        is_full && outage.until <= self.ended[0].until
            || self.ended.iter().any(|e| e.from <= outage.until && outage.from <= e.until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json::{self, Field};
    use crate::model::alert::Subject;

    #[test]
    fn announced_conditions_and_events_survive_a_restart() {
        let (web, attic): (Name, Name) = ("web".parse().unwrap(), "attic".parse().unwrap());
        let mut board = Board::default();
        (0..EVENTS_MAX).for_each(|no| board.note(format!("\"{no}\"\u{1b}"), Wall(1)));
        let (was, is) = (Condition::Fine.since(Wall(1)), Condition::Away.since(Wall(2)));
        board.push_change(Change::new(Subject::Agent(attic.clone()), was, is), Wall(2));
        let state = TargetState { target: web, condition: Condition::Flapping, since: Wall(6) };
        let announced = Announced {
            targets: vec![state],
            uplink_down: vec![(attic, Wall(7))],
            ..board.announced()
        };
        let text = announced.json();
        assert_eq!(
            Announced::read(&json::parse(text.as_bytes()).unwrap()).as_ref(),
            Ok(&announced)
        );
        // The new board has no fleet yet.
        let mut board = Board::after(announced.clone());
        assert_eq!(board.announced(), announced);
        board.note("another".to_string(), Wall(1));
        let events = board.events_after(0);
        let last = EVENTS_MAX as u64 + 2;
        assert_eq!((events.len(), events[0].no, board.last_event()), (EVENTS_MAX, 3, last));
    }

    #[test]
    fn events_of_earlier_versions_are_read() {
        let line =
            r#"{"no":1,"at":9,"kind":"up","text":"it is so","target":"web","agent":"attic"}"#;
        let event = Event::read(&json::parse(line.as_bytes()).unwrap());
        let text = "it is so".to_string();
        assert_eq!(event, Ok(Event { no: 1, at: Wall(9), text, change: None }));
    }
}

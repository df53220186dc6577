//! The event log, the record of finished outages, and their persistence.
//!
//! An event is one line of text that appears in the live view, on the status page and in the log.
//! Events are saved together with the conditions they announced, so that they are not repeated
//! after a restart.
//!
//! Each finished outage is also recorded once, with a sequence number, so that an alert receiver
//! can be notified of the outages it missed. An outage that is discovered only after it ended is
//! not recorded until the target's agents have delivered their backlogs, because those results may
//! show that the target was up after all.

use std::sync::Arc;
use std::time::Duration;

use super::announce::{AnnouncedTarget, FinishedOutage, SubjectIndex};
use super::{Board, Condition, State, TimedCondition};
use crate::base::json::object_fields;
use crate::base::text::truncate;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::silences::Muted;
use crate::model::alert::Change;
use crate::model::config::FORGOTTEN;
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};

/// Maximum number of events kept for display and for [`Board::events_after`].
pub const EVENTS_MAX: usize = 200;
/// Maximum number of finished outages kept per target.
const ENDED_MAX: usize = 64;
/// How long to wait for a target's other agents after one of them connects. The others may be about
/// to connect too, and deliver older results.
const OTHERS_WITHIN: Duration = Duration::from_secs(60);
/// Maximum number of finished outages kept in total for targets that have left the fleet.
const REMOVED_OUTAGES_MAX: usize = 1_000;
/// Maximum length of an event's text in bytes. The text may include input from an agent.
const EVENT_LEN_MAX: usize = 2_000;

/// An entry in the event log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The sequence number, starting at 1.
    pub no: u64,
    /// When the manager emitted the event.
    pub at: Wall,
    /// A one-line description. It may contain untrusted text and must be escaped for display.
    pub text: String,
    /// The state change that this event reports, or `None` if the event is only informational.
    pub change: Option<Change>,
}

/// The recent events, and the last announced state of each target or uplink that has a problem.
/// They are stored in `events.json` so that they survive a restart.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SavedAnnouncements {
    /// The most recent events, oldest first.
    pub events: Vec<Arc<Event>>,
    /// The last announced condition of each target that has a problem. Files from earlier versions
    /// also list healthy targets.
    pub targets: Vec<TargetState>,
    /// The most recent finished outages of each target.
    pub outages: Vec<(Name, FinishedOutage)>,
    /// The sequence number that was most recently assigned to a finished outage.
    pub ended: u64,
    /// The agents whose uplink is down, with the time it went down.
    pub uplink_down: Vec<(Name, Wall)>,
    /// The time of the latest fleet file edit when this state was saved. If later edits have
    /// renamed targets, the saved names must be updated when the state is restored.
    pub named_at: Option<Wall>,
    /// The parts of outages that don't count as downtime, as `(target, (start, end))`. These are
    /// periods in which the target's state was unknown, and maintenance windows that are excluded
    /// from uptime.
    pub gaps: Option<Vec<(Name, (Wall, Wall))>>,
}

/// The last announced condition of a target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetState {
    pub target: Name,
    pub condition: Condition,
    pub since: Wall,
}

object_fields!(Event: no, at, text, change);
object_fields!(SavedAnnouncements: events, targets, outages, ended, uplink_down, named_at, gaps);
object_fields!(TargetState: target, condition, since);

impl Board {
    /// Creates a `Board` from the state that was saved before a restart. It has no fleet yet.
    pub fn from_saved(mut saved: SavedAnnouncements) -> Board {
        let events = std::mem::take(&mut saved.events).into();
        Board { events, ended: saved.ended, saved_state: Some(saved), ..Board::default() }
    }

    /// Returns the recent events and announced conditions, to be saved for [`Board::from_saved`].
    pub fn saved_announcements(&self) -> SavedAnnouncements {
        // Start from the announcements that were read from disk at startup, so that they aren't
        // lost if no fleet has been loaded yet.
        let mut saved = self.saved_state.clone().unwrap_or_default();
        saved.events = self.events_after(0);
        saved.ended = self.ended;
        if !self.targets.is_empty() {
            saved.named_at = Some(self.catalogue.stamp());
        }
        saved.outages.extend(self.removed_outages.iter().cloned());

        for (target_no, target) in TargetNo::all(&self.targets).zip(&self.targets) {
            let name = &self.target_config(target_no).name;
            let conditions = [target.announced, target.certificate, target.partial_outage];
            let failing = conditions.into_iter().flatten().filter(|fact| !fact.is_fine());
            for TimedCondition { condition, since } in failing {
                saved.targets.push(TargetState { target: name.clone(), condition, since });
            }
            for gap in &target.gaps {
                saved.gaps.get_or_insert_default().push((name.clone(), (gap.from, gap.until)));
            }
            saved
                .outages
                .extend(target.finished_outages.iter().map(|outage| (name.clone(), *outage)));
        }
        for agent in &self.agents {
            if let Some(since) = agent.uplink_down {
                saved.uplink_down.push((agent.name.clone(), since));
            }
        }
        saved
    }

    /// Restores which conditions had been announced before the manager restarted, matching them to
    /// the current fleet. Also restores the finished outages of targets that were removed and have
    /// been added back.
    pub(super) fn restore_announced(&mut self) {
        let saved = self.saved_state.take();
        let catalogue = Arc::clone(&self.catalogue);
        // Clear `is_new`, which would suppress notifications for past outages. The saved state
        // lists the outages that were already recorded, so any other outage was missed during the
        // restart and still needs a notification.
        if saved.is_some() {
            for target in &mut self.targets {
                target.is_new = false;
            }
        }
        let saved = saved.unwrap_or_default();
        let named_at = saved.named_at.unwrap_or_default();

        for saved_target in saved.targets {
            if let Some(target) =
                self.plan.target_index(&catalogue.current_name(&saved_target.target, named_at))
            {
                let target = &mut self.targets[target];
                let announced = match saved_target.condition {
                    Condition::Certificate => &mut target.certificate,
                    Condition::Partly => &mut target.partial_outage,
                    _ => &mut target.announced,
                };
                *announced = Some(saved_target.condition.since(saved_target.since));
            }
        }
        for (name, (from, until)) in saved.gaps.unwrap_or_default() {
            if let Some(target) = self.plan.target_index(&catalogue.current_name(&name, named_at)) {
                self.targets[target].gaps.push(Span { from, until });
            }
        }

        let removed = std::mem::take(&mut self.removed_outages).into_iter();
        let saved_outages = saved
            .outages
            .into_iter()
            .map(|(name, outage)| (catalogue.current_name(&name, named_at), outage));
        for (name, outage) in removed.chain(saved_outages) {
            match self.plan.target_index(&name) {
                Some(target) => self.targets[target].finished_outages.push(outage),
                None => self.removed_outages.push((name, outage)),
            }
        }
        self.removed_outages.retain(|(name, _)| name.as_str() != FORGOTTEN);
        self.removed_outages
            .drain(..self.removed_outages.len().saturating_sub(REMOVED_OUTAGES_MAX));

        for (agent, since) in saved.uplink_down {
            if let Some(agent) = self.agent_mut(&agent) {
                agent.uplink_down = Some(since);
                agent.announced = Some(Condition::UplinkDown.since(since));
            }
        }
    }

    /// Returns the sequence numbers of the last event and the last finished outage.
    ///
    /// Both are needed to detect changes, because an outage can be recorded without an event.
    pub fn last_sequence_numbers(&self) -> (u64, u64) {
        (self.last_event(), self.ended)
    }

    /// Returns the sequence number of the last event, or 0 if there is none.
    pub fn last_event(&self) -> u64 {
        self.events.back().map_or(0, |event| event.no)
    }

    /// Returns the retained events with a sequence number greater than `since_no`, oldest first.
    pub fn events_after(&self, since_no: u64) -> Vec<Arc<Event>> {
        let skip = self.events.partition_point(|e| e.no <= since_no);
        self.events.iter().skip(skip).cloned().collect()
    }

    /// Adds an informational event, which is not about a change in the state of a target or agent.
    pub fn log_event(&mut self, text: String, now: Wall) {
        self.push_event(text, None, now);
    }

    /// Adds an event that describes `change` to the event log. If the affected target is muted, the
    /// reason for muting it is appended to the event's text.
    pub(super) fn push_change(&mut self, change: Change, now: Wall) {
        let change = self.without_gaps(change);
        let mut text = self.describe_change(&change, now);
        let target = self.find_subject(&change.subject).and_then(SubjectIndex::target);
        if let Some(cause) = target.and_then(|target| self.targets[target].muted) {
            text += &format!(" ({cause})");
        }
        self.push_event(text, Some(change), now);
    }

    fn push_event(&mut self, text: String, change: Option<Change>, at: Wall) {
        let no = self.last_event() + 1;
        let text = truncate(&text, EVENT_LEN_MAX).to_string();
        if self.events.len() == EVENTS_MAX {
            self.events.pop_front();
        }
        self.events.push_back(Arc::new(Event { no, at, text, change }));
    }

    /// Corrects the end time of a target's latest finished outage if new results show that the
    /// target recovered earlier.
    ///
    /// This can happen because the first agent to confirm a recovery is not always the first one
    /// that saw it, for example when probes were backing off. With the correction, a notification
    /// that is still delayed by `group_wait` states the same outage duration as the uptime report.
    pub(super) fn correct_last_recovery(&mut self, target: TargetNo) {
        let target_state = &mut self.targets[target];
        let Some(recorded) = target_state.finished_outages.last_mut() else { return };
        let outages = self.timelines.target(target).outages();
        let Some(outage) = outages.iter().find(|outage| outage.contains(recorded.from)) else {
            return;
        };
        let has_later_outage =
            outages.iter().any(|other| other.from > outage.from && other.from < recorded.until);
        if outage.until >= recorded.until || has_later_outage {
            return;
        }

        if let Some(announced) = &mut target_state.announced {
            if announced.condition != Condition::Down && announced.since == recorded.until {
                announced.since = outage.until;
            }
        }
        recorded.until = outage.until;
    }

    /// Records a target's newly finished outages. Returns `true` if some of them can't be recorded
    /// yet, for example because an agent is still delivering its backlog. Also clears the target's
    /// `is_new` flag.
    pub(super) fn record_finished_outages(
        &mut self,
        target: TargetNo,
        now: Wall,
        muted: &Muted<'_>,
    ) -> bool {
        let target_state = &self.targets[target];
        let mut unrecorded = self.timelines.target(target).outages();
        // Keep only the outages that have ended and have not been recorded yet. An ongoing outage
        // has the end time `Wall(u64::MAX)`.
        unrecorded
            .retain(|outage| outage.until < Wall(u64::MAX) && !target_state.has_recorded(outage));
        let (certain, pending): (Vec<Span>, Vec<Span>) =
            unrecorded.into_iter().partition(|outage| self.is_certain(target, outage, now));
        for outage in certain {
            self.record_outage(target, outage, now, muted);
        }
        self.targets[target].is_new = false;
        !pending.is_empty()
    }

    /// Returns whether a finished outage can be recorded without waiting for more probe results.
    /// This is the case if any of the following is true:
    ///
    /// - Results that arrive later can't change the outage.
    /// - The outage was already announced.
    /// - The outage triggers no notification.
    fn is_certain(&self, target: TargetNo, outage: &Span, now: Wall) -> bool {
        // If the outage starts at the very beginning of the timeline, treat its start time as
        // unknown, because it may have begun earlier.
        let has_beginning = self.timelines.target(target).changes[0].0 < outage.from;
        let down_since = self.targets[target].announced_down();
        (has_beginning && !self.has_backlog(target, now))
            || down_since.is_some_and(|announced| announced < outage.until)
            || self.is_suppressed(target, outage)
    }

    /// Returns whether notifications about `outage` should be suppressed. That is the case if the
    /// target was flapping just before the outage, or if the target is being evaluated for the
    /// first time since the fleet was loaded ([`AnnouncedTarget::is_new`]).
    fn is_suppressed(&self, target: TargetNo, outage: &Span) -> bool {
        self.targets[target].is_new || self.timelines.target(target).flapped_before(outage.from)
    }

    /// Records a finished outage, and emits an event for it if it was never announced. If the
    /// outage is muted or suppressed, no event is emitted and the outage is recorded with sequence
    /// number 0, so that no receiver is notified of it.
    fn record_outage(&mut self, target: TargetNo, outage: Span, now: Wall, muted: &Muted<'_>) {
        let Span { from, until } = outage;
        // Use the target's mute state at the end of the outage, because that is when the
        // notification would have been sent.
        let last_moment = until.before(Duration::from_millis(1));
        let is_muted = muted.cause(self.name_and_group(target), last_moment).is_some();

        let mut finished = FinishedOutage { no: 0, from, until };
        if !is_muted && !self.is_suppressed(target, &outage) {
            self.ended += 1;
            finished.no = self.ended;
            if self.targets[target].announced_down().is_none_or(|since| since >= until) {
                self.push_change(self.outage_change(target, &finished), now);
            }
        }

        let outages = &mut self.targets[target].finished_outages;
        outages.drain(..(outages.len() + 1).saturating_sub(ENDED_MAX));
        outages.push(finished);
    }

    /// If the target has recovered from its last announced outage and has already gone down again,
    /// announces that recovery.
    pub(super) fn announce_previous_recovery(&mut self, target: TargetNo, now: Wall) {
        let timeline = self.timelines.target(target);
        if timeline.state() != State::Down || timeline.flapping(now).is_some() {
            return;
        }
        let Some((_, current_start)) = timeline.latest() else { return };
        let target_state = &mut self.targets[target];
        let Some(announced_start) = target_state.announced_down() else { return };

        let earlier = target_state
            .finished_outages
            .iter()
            .rfind(|outage| announced_start < outage.until && outage.until <= current_start);
        if let Some(outage) = earlier.copied() {
            target_state.announced = Some(Condition::Fine.since(outage.until));
            self.push_change(self.outage_change(target, &outage), now);
        }
    }

    /// Returns whether older results for the target may still arrive. This is the case while one of
    /// its agents is delivering a backlog. It is also the case shortly after an agent connects,
    /// because the target's other agents may be about to connect with backlogs of their own.
    fn has_backlog(&self, target: TargetNo, now: Wall) -> bool {
        let mut agents = self.plan.rows_of(target).map(|row| &self.agents[self.plan.agents[row]]);
        agents.any(|agent| match &agent.link {
            Some(link) if link.connected => {
                agent.awaited_record.is_some() || now.since(link.since) < OTHERS_WITHIN
            }
            _ => false,
        })
    }

    /// Converts a finished outage into a `Change` that can be announced.
    pub(super) fn outage_change(&self, target: TargetNo, ended: &FinishedOutage) -> Change {
        Change::outage(self.target_config(target).name.clone(), ended.from, ended.until)
    }
}

impl AnnouncedTarget {
    /// Returns when the target went down, or `None` unless its last announced condition is `Down`.
    pub(super) fn announced_down(&self) -> Option<Wall> {
        self.announced.filter(|fact| fact.condition == Condition::Down).map(|fact| fact.since)
    }

    /// Returns whether `outage` has already been recorded, meaning that it overlaps an entry in
    /// `finished_outages`.
    ///
    /// If that list is full, this also returns `true` for an outage that is older than all of its
    /// entries, because the outage may have been dropped from the list.
    fn has_recorded(&self, outage: &Span) -> bool {
        let is_full = self.finished_outages.len() == ENDED_MAX;
        (is_full && outage.until <= self.finished_outages[0].until)
            || self
                .finished_outages
                .iter()
                .any(|e| e.from <= outage.until && outage.from <= e.until)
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
        (0..EVENTS_MAX).for_each(|no| board.log_event(format!("\"{no}\"\u{1b}"), Wall(1)));
        let (was, is) = (Condition::Fine.since(Wall(1)), Condition::Away.since(Wall(2)));
        board.push_change(Change::new(Subject::Agent(attic.clone()), was, is), Wall(2));
        let state = TargetState { target: web, condition: Condition::Flapping, since: Wall(6) };
        let announced = SavedAnnouncements {
            targets: vec![state],
            uplink_down: vec![(attic, Wall(7))],
            ..board.saved_announcements()
        };
        let text = announced.json();
        assert_eq!(
            SavedAnnouncements::read(&json::parse(text.as_bytes()).unwrap()).as_ref(),
            Ok(&announced)
        );
        // The new board has no fleet yet.
        let mut board = Board::from_saved(announced.clone());
        assert_eq!(board.saved_announcements(), announced);
        board.log_event("another".to_string(), Wall(1));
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

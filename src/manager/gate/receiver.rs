//! Applies a verdict to one receiver, given its kind and what it was last told.

use std::time::Duration;

use super::loss::{self, Advice, LossPace};
use super::notified::Notified;
use super::urgency::{self, Stakes};
use super::{Announcement, Hold, Rule, Verdict, delays};
use crate::model::Wall;
use crate::model::alert::{Change, Condition, TimedCondition, Urgency};
use crate::model::symptom::Grade;

/// A severe period that began this long before a message about mild symptoms is the same trouble.
const SAME_TROUBLE_AFTER: Duration = Duration::from_secs(90);

/// How a receiver treats its messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReceiverKind {
    /// People read them, as in a chat or a mailbox.
    People,
    /// A service opens an incident for each problem, which pages until a recovery resolves it.
    Incidents,
}

/// What a receiver has to do with one subject.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReceiverFacts<'a> {
    pub is_site: bool,
    pub is_subscribed: bool,
    pub wants_slow: bool,
    /// Whether the subject is an agent whose trouble concerns only other receivers' targets.
    pub is_unaffected: bool,
    /// Whether the subject is a target that responds at the moment.
    pub is_responding: bool,
    /// When one of the receiver's sites last lost the target, and when one last regained it.
    pub lost_at: Option<Wall>,
    pub regained_at: Option<Wall>,
    /// The message about the problem that the receiver takes to be open.
    pub known: Option<&'a Notified>,
    /// The last message, even if it was a recovery. Only a [recurring](Verdict::is_recurring) problem needs it.
    pub last_told: Option<&'a Notified>,
    pub loss_pace: LossPace,
}

/// A verdict, as it applies to one receiver.
#[derive(Debug, Clone, Copy)]
pub struct Ruling<'a> {
    pub verdict: Verdict,
    kind: ReceiverKind,
    facts: ReceiverFacts<'a>,
}

/// What has happened to a problem that a receiver knows, although its condition is the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Development {
    /// It has become urgent, another site has lost the target, or it has begun to drop out.
    Worse,
    /// It has come back since the last urgent message, and lasts.
    Relapse,
    /// A site has regained the target. That changes no incident, so only people are told.
    Better,
}

/// Decides what a receiver of this `kind` is to know about the subject of `verdict`.
pub fn rule_for(verdict: Verdict, kind: ReceiverKind, facts: ReceiverFacts<'_>) -> Ruling<'_> {
    Ruling { verdict, kind, facts }
}

impl Ruling<'_> {
    /// Returns the condition that the receiver should know, or `None` if its last message stands.
    pub fn condition(&self, now: Wall) -> Option<TimedCondition> {
        let is = self.with_loss(self.own_condition(now)?, now).condition?;
        let known = self.known_condition();
        // Any other problem and its recovery come first.
        let is_calm = is.is_fine() && matches!(known, Condition::Fine | Condition::Flapping);
        let Some(warning) = self.verdict.server_warning().filter(|_| is_calm) else {
            return Some(is);
        };
        let has_paused = warning.notice_at < Some(now.before(delays::WINDOW));
        let mute = self.verdict.hold().filter(|hold| hold.mutes()).map(Hold::rule);
        self.as_notice(warning, mute.or(has_paused.then_some(Rule::Lull)), now)
    }

    /// Returns what holds the receiver's next message about the subject.
    pub fn hold(&self, now: Wall) -> Option<Hold> {
        let of_loss = self.own_condition(now).and_then(|is| self.with_loss(is, now).hold);
        of_loss.or(self.verdict.hold())
    }

    /// Adds the warning about a target's loss to the condition that it otherwise `is` in.
    fn with_loss(&self, is: TimedCondition, now: Wall) -> Advice {
        let warning = self.verdict.loss_warning().filter(|_| self.facts.wants_slow);
        loss::advise(warning, is, self.known_condition(), self.kind, self.facts.loss_pace, now)
    }

    /// Like [`Self::condition`], without the warnings about loss and a broken server.
    fn own_condition(&self, now: Wall) -> Option<TimedCondition> {
        let Ruling { verdict, facts, .. } = *self;
        if let Some(notice) = verdict.notice().filter(|_| facts.is_subscribed) {
            return self.as_notice(notice, verdict.hold().map(Hold::rule), now);
        }
        // The incident is resolved first, and the warning then gets one of its own.
        if facts.is_subscribed && self.has_subsided() {
            return verdict.known().map(|is| Condition::Fine.since(is.since));
        }
        let is_damped = verdict.is_held_by(Rule::Damping);
        if let Some(current) = verdict.announcement() {
            // A site's series of outages is one problem, however each of them shows.
            if current.is.condition.is_site_outage()
                && facts.is_subscribed
                && let Some(known) = facts.known
                && known.condition.is_site_outage()
                && known.since == current.is.since
            {
                return (!is_damped).then_some(known.timed());
            }
            // A target that responds is only called down to announce its series.
            let is_new_series = is_damped && self.known_condition() != Condition::Down;
            let is = self.as_reported(current.is);
            let is_outdated = is.condition == Condition::Down && facts.is_responding;
            return (is_new_series || !is_outdated).then_some(is);
        }
        // One site has regained a target, while another's loss is unconfirmed or its recovery has to last.
        let is_waiting = verdict.is_held_by(Rule::Unconfirmed) || is_damped;
        let is_better = is_waiting && self.development() == Some(Development::Better);
        // Only a new alert needs a newer result, so an open one keeps its reminders.
        if is_better || verdict.is_held_by(Rule::OldResult) {
            return facts.known.map(|known| known.timed());
        }
        if !self.has_incidents() {
            return None;
        }
        // Resolving an incident pages nobody, so it needn't wait for the end of a silence.
        if !facts.is_subscribed {
            return Some(Condition::Gone.since(now));
        }
        let withheld = self.as_reported(verdict.known()?);
        matches!(withheld.condition, Condition::Fine | Condition::Gone).then_some(withheld)
    }

    /// Replaces a `current` condition that is no problem for this receiver.
    fn as_reported(&self, current: TimedCondition) -> TimedCondition {
        let condition = match current.condition {
            _ if !self.facts.is_subscribed => Condition::Gone,
            Condition::Trouble if self.facts.is_unaffected => Condition::Fine,
            Condition::Slow if !self.facts.wants_slow => Condition::Fine,
            // Its warning is added afterwards.
            Condition::Lossy => Condition::Fine,
            mild if self.is_too_mild(mild) => Condition::Fine,
            other => other,
        };
        condition.since(current.since)
    }

    /// Returns whether `condition` is a line's mild symptoms, which open no incident.
    pub fn is_too_mild(&self, condition: Condition) -> bool {
        condition == Condition::MildlyDegraded && self.has_incidents()
    }

    /// Returns how to report the `notice` that a subject is unstable, which a rule may `hold`.
    fn as_notice(
        &self,
        notice: Announcement,
        hold: Option<Rule>,
        now: Wall,
    ) -> Option<TimedCondition> {
        let known = self.known_condition();
        let has_incidents = self.has_incidents();
        let is_muted = matches!(hold, Some(Rule::Silence | Rule::Maintenance));
        if known < Condition::Flapping || known == Condition::Partly {
            // The worse incident is resolved first, so that the next outage pages again. A target's
            // outage always ends with its recovery.
            let is_merged = self.facts.is_site && !has_incidents;
            let condition = if is_merged { Condition::Flapping } else { Condition::Fine };
            let is_over = matches!(hold, None | Some(Rule::Lull)) || (is_muted && has_incidents);
            let recovered_at = notice.recovered_at.filter(|_| !self.facts.is_site);
            return is_over.then_some(condition.since(recovered_at.unwrap_or(now)));
        }
        // Good news opens no incident, so after a recovery it takes another short outage.
        if let Some(told) = self.facts.last_told.filter(|told| has_incidents && told.is_over())
            && notice.notice_at <= Some(told.at)
        {
            return Some(told.timed());
        }
        let is_stale = hold == Some(Rule::Lull) && (has_incidents || known == Condition::Flapping);
        (!is_muted && !is_stale).then_some(notice.is)
    }

    /// Returns whether an incident has paged for something that is over, and only a warning remains.
    fn has_subsided(&self) -> bool {
        let known = self.facts.known.filter(|it| self.has_incidents() && it.urgency().wakes());
        let (Some(known), Some(latest)) = (known, self.verdict.latest()) else { return false };
        let has_changed = latest.is.differs_from(known.timed())
            || (self.verdict.hold().is_none() && self.facts.regained_at > Some(known.at));
        let is_warning = latest.urgency.max(latest.is.condition.urgency()) == Urgency::Warning;
        has_changed && is_warning
    }

    /// Returns what has happened since the last message about an open problem, if anything.
    pub fn development(&self) -> Option<Development> {
        let known = self.facts.known.filter(|known| !known.is_over())?;
        let current = self.verdict.announcement();
        let has_become_urgent = current.is_some_and(|it| {
            it.is.condition == known.condition && known.is_exceeded_by(it.urgency)
        });
        // The warning about a broken server has not said that short outages are left out.
        let notice = self.verdict.notice().filter(|_| known.condition == Condition::Flapping);
        let has_new_notice =
            notice.is_some_and(|it| it.broken_server.is_some() && it.is.since > known.at);
        if has_become_urgent || has_new_notice || self.facts.lost_at > Some(known.at) {
            Some(Development::Worse)
        } else if current.and_then(|it| it.relapsed_at) > Some(known.alarmed_at()) {
            Some(Development::Relapse)
        } else {
            let is_better = self.facts.regained_at > Some(known.at) && !self.has_incidents();
            is_better.then_some(Development::Better)
        }
    }

    /// Returns whether there is more to say about a problem that the receiver knows than a reminder does.
    pub fn has_developed(&self) -> bool {
        self.development().is_some_and(|it| it != Development::Relapse)
    }

    /// Returns the urgency of a `change`. A known problem stays as urgent as it was while there is no
    /// verdict or its evidence wavers, unless the user has marked its subject as minor.
    pub fn urgency(&self, change: &Change, is_minor: bool) -> Urgency {
        let Change { was, is, .. } = change;
        let plain = urgency::of(is.condition, Stakes { is_minor, ..Stakes::default() });
        if !is.differs_from(*was) && self.development() == Some(Development::Better) {
            return plain;
        }
        let current = self.verdict.announcement().or(self.verdict.notice());
        let current = current.filter(|it| it.is.condition == is.condition);
        let known = self.facts.known.filter(|known| !is.differs_from(known.timed()) && !is_minor);
        current.map(|it| it.urgency).max(known.map(Notified::urgency)).unwrap_or(plain)
    }

    /// If `change` tells people that a target is back but still unstable, returns since when it has been that.
    pub fn remaining_warning(&self, change: &Change) -> Option<Wall> {
        if !change.is.is_fine() || self.facts.is_site || self.has_incidents() {
            return None;
        }
        Some(self.verdict.notice().or(self.verdict.server_warning())?.is.since)
    }

    /// Returns whether a `change` between the grades of a poor line is not worth a message.
    pub fn is_moot(&self, change: &Change, now: Wall) -> bool {
        match change.grades() {
            (Some(Grade::Severe), Some(Grade::Mild)) => self.knows_as_chronic(),
            (Some(Grade::Mild), Some(Grade::Severe)) => {
                // A loss of 10 % is found to be above 3 % minutes before it is found to be severe.
                let only_confirms = self.facts.known.is_some_and(|known| {
                    !known.unsure && known.at.since(change.is.since) >= SAME_TROUBLE_AFTER
                });
                let was_severe_lately = self.facts.last_told.is_some_and(|told| {
                    told.condition == change.is.condition
                        && now.since(told.at) < delays::CHRONIC_NEWS
                });
                only_confirms || (was_severe_lately && self.knows_as_chronic())
            }
            _ => false,
        }
    }

    /// Returns whether the subject is a chronically poor line whose episode the receiver has been told of.
    pub fn knows_as_chronic(&self) -> bool {
        self.facts.known.is_some_and(|known| !known.unheard)
            && self.verdict.latest().is_some_and(|it| it.is_chronic)
    }

    /// Returns whether the alert about a site never arrived, as when the manager's own line was cut, and the
    /// all-clear that would tell of that outage has to wait.
    pub fn has_missed_outage(&self) -> bool {
        self.facts.known.is_some_and(|known| known.unsure && known.condition.is_site_outage())
            && self.verdict.is_held_by(Rule::Damping)
    }

    fn known_condition(&self) -> Condition {
        self.facts.known.map_or(Condition::Fine, |known| known.condition)
    }

    fn has_incidents(&self) -> bool {
        self.kind == ReceiverKind::Incidents
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::gate::{Facts, decide};
    use crate::manager::silences::Cause;
    use Condition::{Away, Down, Fine, Flapping, Partly, Slow, Trouble};
    use ReceiverKind::{Incidents, People};

    fn at(second: u64) -> Wall {
        Wall(second * 1000)
    }

    /// Returns the facts about a subject that has been unstable from the start, and last failed at `outage_at`.
    fn unstable(outage_at: Wall) -> Facts {
        let condition = Some(Flapping.since(at(0)));
        Facts { condition, notice_at: Some(outage_at), ..Facts::default() }
    }

    /// Returns the condition for a receiver that was told `last` a minute earlier.
    fn wanted(facts: Facts, kind: ReceiverKind, last: Condition) -> Option<Condition> {
        let told = Notified::new(last.since(at(61)), at(61));
        let receiver = ReceiverFacts {
            is_site: matches!(last, Away | Trouble),
            is_subscribed: true,
            known: Some(&told).filter(|told| !told.is_over()),
            last_told: Some(&told),
            ..ReceiverFacts::default()
        };
        rule_for(decide(facts, at(120)), kind, receiver).condition(at(120)).map(|is| is.condition)
    }

    #[test]
    fn an_outage_ends_before_the_warning_and_a_silence_delays_that_only_for_people() {
        let silence = Some(Cause::Silence);
        for (kind, last, muted, expected) in [
            (People, Down, None, Some(Fine)),
            (People, Partly, None, Some(Fine)),
            (People, Slow, None, Some(Flapping)),
            (People, Slow, silence, None),
            (People, Down, silence, None),
            (Incidents, Down, silence, Some(Fine)),
            (People, Away, None, Some(Flapping)),
            (Incidents, Away, None, Some(Fine)),
            (Incidents, Trouble, None, Some(Fine)),
        ] {
            let facts = Facts { muted, ..unstable(at(100)) };
            assert_eq!(wanted(facts, kind, last), expected, "{kind:?} {last:?} {muted:?}");
        }
    }

    #[test]
    fn a_warning_opens_an_incident_only_for_a_recent_outage_after_the_last_recovery() {
        for (kind, last, outage_at, is_in_lull, expected) in [
            (Incidents, Fine, 61, false, Some(Fine)),
            (Incidents, Fine, 62, false, Some(Flapping)),
            (Incidents, Fine, 62, true, None),
            (Incidents, Slow, 0, false, Some(Flapping)),
            (People, Fine, 0, true, Some(Flapping)),
            (People, Flapping, 62, true, None),
        ] {
            let lull = crate::manager::gate::Holds::at(at(120)).when(Rule::Lull, is_in_lull);
            let facts = Facts { holds: Vec::from_iter(lull.decisive), ..unstable(at(outage_at)) };
            assert_eq!(wanted(facts, kind, last), expected, "{kind:?} {last:?} {outage_at}");
        }
    }
}

//! The conditions of targets, certificates, agents and managers that alerts report.

use super::{Change, EventKind, Subject};
use crate::base::json::{Field, Value};
use crate::base::keyword::words;
use crate::model::Wall;
use crate::model::symptom::Grade;
use crate::model::wording::{INTERNET_OR_LAN_DOWN, NO_CONTACT, POOR, Status};

words! {
    /// The state that an alert reports for a target, certificate, agent, line or manager. Variants are
    /// ordered from most to least severe.
    ///
    /// The words are the stored form. Those of lines are not unique, so see [`Condition::for_subject`].
    pub enum Condition {
        Down = "down",
        /// An agent or a manager cannot be reached.
        Away = "away",
        /// The agent's internet connection is considered down, because all of its `anchors`
        /// (targets that should always respond) are down.
        UplinkDown = "uplink down",
        /// An agent cannot store results or check targets, or has refused its configuration.
        Trouble = "trouble",
        Flapping = "flapping",
        Slow = "slow",
        /// A target loses too many packets. Programs see that as `slow`.
        Lossy = "lossy",
        /// A line's symptoms exceed a limit.
        SeverelyDegraded = "slow",
        /// A certificate expires soon or is invalid.
        Certificate = "certificate",
        Partly = "partly up",
        MildlyDegraded = "partly up",
        OnBackup = "partly up",
        /// A line was degraded, but that was over before it could be reported.
        DegradedEarlier = "down",
        /// The same for the use of a backup line.
        BackupEarlier = "down",
        /// The manager is working: it is receiving, evaluating and storing results.
        Alive = "alive",
        /// The target is up, or the agent is connected.
        Fine = "fine",
        /// The target or agent that the alert is about was removed from the fleet file, or the
        /// alert is closed without a recovery for another reason.
        Gone = "gone",
    }
}

words! {
    /// How much attention a message demands. Each format maps this to its own levels.
    pub enum Urgency {
        /// Nothing is wrong, or no longer.
        Info = "info",
        /// Something works less well than it should, or part of the monitoring has failed.
        Warning = "warning",
        /// A target or a site is down, or there is no contact with a site or the manager.
        Urgent = "urgent",
    }
}

impl Urgency {
    /// Returns whether a message is meant to wake its reader.
    pub fn wakes(self) -> bool {
        self == Urgency::Urgent
    }
}

impl Condition {
    /// Returns the condition of `subject` that is stored under the same word as this one.
    pub fn for_subject(self, subject: &Subject) -> Condition {
        match (subject, self) {
            (Subject::Line(_), Condition::Slow) => Condition::SeverelyDegraded,
            (Subject::Line(_), Condition::Partly) => Condition::MildlyDegraded,
            (Subject::Line(_), Condition::Down) => Condition::DegradedEarlier,
            (Subject::Backup(_), Condition::Partly) => Condition::OnBackup,
            (Subject::Backup(_), Condition::Down) => Condition::BackupEarlier,
            _ => self,
        }
    }

    /// Returns the grade of a degraded line.
    pub fn grade(self) -> Option<Grade> {
        match self {
            Condition::SeverelyDegraded => Some(Grade::Severe),
            Condition::MildlyDegraded => Some(Grade::Mild),
            _ => None,
        }
    }

    pub fn urgency(self) -> Urgency {
        match self {
            Condition::Down | Condition::Away | Condition::UplinkDown => Urgency::Urgent,
            Condition::Alive | Condition::Fine | Condition::Gone => Urgency::Info,
            _ => Urgency::Warning,
        }
    }

    /// Returns the name of this condition as shown to users. For example, `Fine` is shown as `up`
    /// for a target and as `connected` for an agent.
    pub fn display_name(self, subject: &Subject) -> &'static str {
        match (self, subject) {
            (Condition::Fine, Subject::Target(_) | Subject::Locations(_) | Subject::Line(_)) => {
                "up"
            }
            (Condition::Fine, Subject::Backup(_)) => "main",
            (Condition::Lossy, _) => Condition::Slow.as_str(),
            (Condition::SeverelyDegraded | Condition::MildlyDegraded, _) => "degraded",
            (Condition::DegradedEarlier, _) => "degraded earlier",
            (Condition::OnBackup, _) => "backup",
            (Condition::BackupEarlier, _) => "backup earlier",
            (Condition::Fine, Subject::Agent(_) | Subject::Coverage(_) | Subject::Manager(_)) => {
                "connected"
            }
            (Condition::Fine, _) => "good",
            _ => self.as_str(),
        }
    }

    /// Like [`Condition::display_name`], which logs and JSON keep, but in the words of the displays.
    pub fn plain_name(self, subject: &Subject) -> &'static str {
        match self {
            Condition::SeverelyDegraded | Condition::MildlyDegraded => POOR,
            Condition::DegradedEarlier => "poor earlier",
            Condition::Away => NO_CONTACT,
            Condition::UplinkDown => INTERNET_OR_LAN_DOWN,
            Condition::Flapping => Status::Unstable.as_str(),
            Condition::Lossy => Status::Lossy.as_str(),
            Condition::Fine if matches!(subject, Subject::Agent(_)) => Status::Up.as_str(),
            _ => self.display_name(subject),
        }
    }

    /// Returns whether an agent in this condition is cut off or has lost its network.
    pub fn is_site_outage(self) -> bool {
        matches!(self, Condition::Away | Condition::UplinkDown)
    }

    pub fn since(self, since: Wall) -> TimedCondition {
        TimedCondition { condition: self, since }
    }

    /// Returns the kind of alert event that is sent when `subject` enters this condition.
    pub fn event_kind(self, subject: &Subject) -> EventKind {
        match (subject, self) {
            (Subject::Target(_), Condition::Down | Condition::Flapping) => EventKind::Down,
            (Subject::Target(_), Condition::Slow | Condition::Lossy) => EventKind::Slow,
            (Subject::Target(_), _) => EventKind::Up,
            (Subject::Manager(_), _) => EventKind::Alive,
            (Subject::Certificate(_), _) => EventKind::Certificate,
            (Subject::Locations(_), _) => EventKind::Partly,
            _ => EventKind::Agent,
        }
    }
}

impl Change {
    /// Returns the grades of a line before and after the change.
    pub fn grades(&self) -> (Option<Grade>, Option<Grade>) {
        (self.was.condition.grade(), self.is.condition.grade())
    }

    /// Returns whether a lesser problem has turned into one that wakes people.
    pub fn is_escalation(&self) -> bool {
        let is_lasting_loss =
            (self.was.condition, self.is.condition) == (Condition::Flapping, Condition::Partly);
        let was = self.was.condition.urgency();
        let is = self.is.condition.urgency();
        is_lasting_loss || (is.wakes() && was == Urgency::Warning)
    }

    /// Returns whether a site is back from an outage, although it may still be flapping.
    pub fn ends_site_outage(&self) -> bool {
        self.was.condition.is_site_outage()
            && matches!(self.is.condition, Condition::Fine | Condition::Flapping)
    }

    /// If this change ends a problem of a target or a site, returns the words that follow its name,
    /// such as `was down`.
    pub fn describe_ended_problem(&self) -> Option<&'static str> {
        let has_ended = matches!(
            (self.was.condition, self.is.condition),
            (_, Condition::Fine) | (Condition::Down, Condition::Slow | Condition::Lossy)
        );
        let words = match (&self.subject, self.was.condition) {
            (_, Condition::Fine | Condition::Gone) => return None,
            (Subject::Line(_), _) => "had poor internet",
            (Subject::Backup(_), _) => "was on its backup line",
            (Subject::Target(_) | Subject::Agent(_), Condition::Down) => "was down",
            (Subject::Target(_) | Subject::Agent(_), Condition::Flapping) => "was unstable",
            (Subject::Target(_), Condition::Slow) => "was slow",
            (Subject::Target(_), Condition::Lossy) => "was lossy",
            (Subject::Agent(_), Condition::Away) => "had no contact",
            (Subject::Agent(_), Condition::UplinkDown) => "had its internet or LAN down",
            (Subject::Agent(_), Condition::Trouble) => "did not work properly",
            _ => return None,
        };
        has_ended.then_some(words)
    }
}

/// A condition and the time at which it began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimedCondition {
    pub condition: Condition,
    pub since: Wall,
}

impl TimedCondition {
    pub fn is_fine(self) -> bool {
        self.condition == Condition::Fine
    }

    /// Returns whether this condition differs from the earlier condition `was`. Two `Certificate`
    /// conditions also count as different if this one has a later `since`, as happens when the next
    /// expiry warning becomes due.
    pub fn differs_from(self, was: TimedCondition) -> bool {
        let is_nearer = self.condition == Condition::Certificate && self.since > was.since;
        self.condition != was.condition || is_nearer
    }
}

impl Field for TimedCondition {
    fn read(value: &Value<'_>) -> Result<TimedCondition, String> {
        Field::read(value).map(|(condition, since)| TimedCondition { condition, since })
    }

    fn write(&self, out: &mut String) {
        (self.condition, self.since).write(out);
    }
}

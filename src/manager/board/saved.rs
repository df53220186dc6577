//! The part of the board that is saved in `events.json`, so that a restart repeats no announcement.

use std::sync::Arc;

use super::event::Event;
use super::stops::Stops;
use crate::base::json::object_fields;
use crate::manager::evaluate::site::Episodes;
use crate::manager::gate::damper::Damper;
use crate::manager::gate::loss::LossAlert;
use crate::manager::gate::unsteady::Steadiness;
use crate::model::alert::Condition;
use crate::model::maintenance::Span;
use crate::model::{Epoch, Name, Wall};

/// The recent events, and the last announced state of each target or uplink that has a problem.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SavedAnnouncements {
    /// The most recent events, oldest first.
    pub events: Vec<Arc<Event>>,
    /// The last announced condition of each target that has a problem. Files from earlier versions
    /// also list healthy targets.
    pub targets: Vec<TargetState>,
    /// The most recent finished outages of each target.
    pub outages: Vec<(Name, FinishedOutage)>,
    /// The same for its failures together with a dependency.
    pub shared_outages: Vec<(Name, FinishedOutage)>,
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
    pub sites: Option<Vec<SavedSite>>,
    pub stops: Option<Stops>,
    /// The latest time that each site lost a shared target, with the name of that target.
    pub site_losses: Vec<(Name, SiteLoss)>,
    /// The recent losses that have ended, as `(target, (agent, loss))`.
    pub finished_losses: Vec<(Name, (Name, FinishedOutage))>,
    /// What the rule for repeats knows of each target that has had an outage.
    pub target_repeats: Vec<(Name, Steadiness)>,
    /// The same for lost targets, as `(target, (agent, state))`. An entry also shows that the site
    /// used to reach the target, which the replayed history may be too short for.
    pub loss_repeats: Vec<(Name, (Name, Steadiness))>,
    /// The alert about each target that has been lossy.
    pub loss_alerts: Vec<(Name, LossAlert)>,
}

/// An announced period in which a site couldn't reach a target that others could.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SiteLoss {
    pub agent: Name,
    pub from: Wall,
    pub until: Option<Wall>,
    /// When the start was announced, or the end if there is one.
    pub announced_at: Wall,
}

times!(SiteLoss: from, until, announced_at; agent);
object_fields!(SiteLoss: agent, from, until, announced_at);

/// What has been announced about a site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavedSite {
    pub agent: Name,
    /// The agent's last record that had been searched for outages of targets.
    pub evaluated: Option<(Epoch, u64)>,
    /// The time up to which the agent's records had been searched for finished periods.
    pub reviewed_until: Option<Wall>,
    /// The start of the notice in `steadiness`.
    pub flapping_since: Option<Wall>,
    pub steadiness: Steadiness,
    pub vanished_alone_at: Option<Wall>,
    pub vanished_at: Option<Wall>,
    pub degraded_since: Option<Wall>,
    pub mild: Damper,
    pub episodes: Episodes,
    pub backup_since: Option<Wall>,
    /// The most recent finished periods of each kind.
    pub outages: Vec<FinishedOutage>,
    pub degraded: Vec<FinishedOutage>,
    pub backup: Vec<FinishedOutage>,
}

/// The last announced condition of a target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetState {
    pub target: Name,
    pub condition: Condition,
    pub since: Wall,
}

/// The period of an outage that has ended, and the outage's sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FinishedOutage {
    /// The outage's sequence number, or 0 if it triggers no notification. Outages are numbered from
    /// 1 across all targets and sites, in order of discovery.
    pub no: u64,
    pub from: Wall,
    pub until: Wall,
    /// Whether a job has reported it as a failure, which is news however soon it ends.
    pub is_reported: bool,
}

impl FinishedOutage {
    pub(super) fn new(no: u64, Span { from, until }: Span) -> FinishedOutage {
        FinishedOutage { no, from, until, is_reported: false }
    }

    pub fn span(&self) -> Span {
        Span { from: self.from, until: self.until }
    }
}

times!(FinishedOutage: from, until; no, is_reported);

object_fields!(SavedAnnouncements: events, targets, outages, ended, uplink_down, named_at, gaps, sites,
    stops, site_losses or Vec::new(), finished_losses or Vec::new(),
    target_repeats or Vec::new(), loss_repeats or Vec::new(), shared_outages or Vec::new(),
    loss_alerts or Vec::new());
object_fields!(SavedSite: agent, evaluated, reviewed_until, flapping_since, vanished_at, degraded_since,
    steadiness or Steadiness::default(), vanished_alone_at,
    mild or Damper::default(), episodes or Episodes::default(), backup_since, outages or Vec::new(),
    degraded or Vec::new(), backup or Vec::new());
object_fields!(TargetState: target, condition, since);
object_fields!(FinishedOutage: no, from, until, is_reported or false);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json::{self, Field};
    use crate::manager::board::Board;
    use crate::manager::board::event::EVENTS_MAX;
    use crate::model::alert::{Change, Subject};

    #[test]
    fn announced_conditions_and_events_survive_a_restart() {
        let (web, attic): (Name, Name) = ("web".parse().unwrap(), "attic".parse().unwrap());
        let mut board = Board::default();
        (0..EVENTS_MAX).for_each(|no| board.log_event(format!("\"{no}\"\u{1b}"), Wall(1)));
        let (was, is) = (Condition::Fine.since(Wall(1)), Condition::Away.since(Wall(2)));
        board.log_change(Change::new(Subject::Agent(attic.clone()), was, is), Wall(2));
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
        assert_eq!((events.len(), events[0].seq, board.last_event()), (EVENTS_MAX, 3, last));
    }
}

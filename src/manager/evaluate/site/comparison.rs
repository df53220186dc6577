//! Settles an agent's [`Doubt`] about its line by comparing places.
//!
//! An agent that has lost all its far ends can't tell whether they or its line have failed, unless
//! the ISP's router has gone too. A *witness* can: another place whose own line worked at the time.
//! The board collects the testimony once, and the [`Verdict`] is saved, so that reports don't depend
//! on the records of other sites.

use std::net::IpAddr;
use std::time::Duration;

use super::{DegradedPeriod, SiteCause};
use crate::base::json::object_fields;
use crate::model::maintenance::Span;
use crate::model::symptom::{LineCondition, Symptom};
use crate::model::{Doubt, PathEvidence, Wall, network_of};

/// The number of lost networks that a witness must have reached to confirm an outage of the line.
const REACHED_MIN: usize = 2;
/// The number of lost networks, or of addresses for a guess, that are an outage without a witness.
const UNWITNESSED_MIN: usize = 3;
/// The number of targets that must fail for witnesses too to disprove a guess.
const SHARED_MIN: usize = 2;
/// How far the starts may differ in two records of one doubt, because each is converted separately.
const SAME_WITHIN: Duration = Duration::from_secs(2);
/// How much earlier or later than the manager a site may notice that packet loss begins or ends.
const LOSS_TOLERANCE: Duration = Duration::from_mins(10);

/// A period in which an agent doubted its line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DoubtedPeriod {
    /// The doubt as the agent last recorded it, with its start on the agent's clock.
    pub doubt: Doubt,
    /// The period on the manager's clock. It may end at [`Wall::ONGOING`].
    pub span: Span,
    /// When the agent first recorded it. All its far ends had failed by then.
    pub recorded_at: Wall,
}

times!(DoubtedPeriod: span, recorded_at; doubt);

/// What the manager has decided about a doubt, or about a symptom on the path to itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Verdict {
    /// The start of the doubt on the agent's clock, or of the loss on the manager's.
    pub since: Wall,
    /// Whether the line was down. Otherwise the outages of the targets count.
    pub line: bool,
    /// Whether the manager's own line had the same fault.
    pub is_shared: bool,
    /// Whether this is about `symptom` rather than a doubt. Release 0.6 knew only loss.
    pub is_loss: bool,
    pub symptom: Symptom,
}

object_fields!(Verdict: since, line, is_shared or false, is_loss or false, symptom or Symptom::Loss);

impl Verdict {
    /// Creates a verdict on a doubt.
    pub fn new(since: Wall, line: bool) -> Verdict {
        Verdict { since, line, is_shared: false, is_loss: false, symptom: Symptom::Loss }
    }

    /// Returns the verdict on a `condition` of a site's path to the manager during `span`, if the
    /// manager's `own` line had the same symptom then. Mild loss doesn't explain heavy loss.
    pub fn on_path(
        condition: LineCondition,
        span: Span,
        own: &[DegradedPeriod],
    ) -> Option<Verdict> {
        let mut alike = own.iter().filter(|own| {
            let is_alike = own.condition.symptom == condition.symptom
                && (own.condition.is_heavy_loss() || !condition.is_heavy_loss());
            is_alike && own.from <= span.until && span.from < own.until
        });
        let last = alike.next_back()?;
        // Mild symptoms come and go, so the manager may have seen several periods for the site's one.
        let first = alike.next().filter(|_| !condition.is_heavy_loss()).unwrap_or(last);
        let is_shared = first.from.since(span.from) <= LOSS_TOLERANCE
            && span.until.since(last.until) <= LOSS_TOLERANCE;
        Some(Verdict {
            since: span.from,
            line: false,
            is_shared,
            is_loss: true,
            symptom: condition.symptom,
        })
    }

    /// Returns the symptom that this is about, or `None` if it is about a doubt.
    pub fn subject(&self) -> Option<Symptom> {
        self.is_loss.then_some(self.symptom)
    }

    /// Returns whether this is about the [`subject`](Verdict::subject) that started at `since`.
    pub fn concerns(&self, since: Wall, subject: Option<Symptom>) -> bool {
        self.subject() == subject && is_same_start(self.since, since)
    }
}

fn is_same_start(first: Wall, second: Wall) -> bool {
    first.since(second).max(second.since(first)) < SAME_WITHIN
}

impl DoubtedPeriod {
    /// Returns whether this is the doubt that started at `since` on the agent's clock.
    pub fn started_at(&self, since: Wall) -> bool {
        is_same_start(self.doubt.since, since)
    }

    /// Returns whether the line was down, or `None` if `verdicts` has no decision about that.
    pub fn verdict(&self, verdicts: &[Verdict]) -> Option<bool> {
        Some(verdicts.iter().rfind(|verdict| verdict.concerns(self.doubt.since, None))?.line)
    }
}

/// What witnesses saw of a lost target. If they differ, the one that is listed last counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Testimony {
    /// No witness probes the target.
    Absent,
    /// A result that is still to come may help.
    Awaited,
    Failed,
    Reached,
}

/// A public target that stopped when the doubt began.
#[derive(Debug, Clone, Copy)]
pub struct LostTarget {
    pub ip: IpAddr,
    pub testimony: Testimony,
    /// Whether it is at the manager's place.
    pub is_at_home: bool,
}

/// Whether the manager could be reached from the internet during a doubt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    Present,
    /// It was not running for most of the time.
    Stopped,
    /// It was running, but had lost its own far ends.
    CutOff,
    Unknown,
}

/// The evidence from other places about one doubt.
#[derive(Debug, Clone)]
pub struct Comparison {
    pub doubt: Doubt,
    pub lost: Vec<LostTarget>,
    pub manager: Presence,
    /// The address at which the manager accepted the agent's connection.
    pub manager_ip: IpAddr,
}

impl Comparison {
    pub fn blames_line(&self) -> bool {
        self.cause().is_some()
    }

    /// Returns the cause of the site's outage, or `None` if it had none.
    ///
    /// The line was down if the ISP's router was unresponsive too, if a witness reached far ends in two of the
    /// lost networks, or if the agent presumes it and three networks remain unexplained. A failure is
    /// explained if witnesses share it, or if it is at the place of a manager that may have been away.
    /// If the manager was cut off too, two such networks are an outage of unknown cause.
    pub fn cause(&self) -> Option<SiteCause> {
        let Doubt { networks, manager: is_manager_lost, evidence, .. } = self.doubt;
        let counts_manager =
            is_manager_lost && matches!(self.manager, Presence::Present | Presence::Unknown);
        let is_with_manager = |t: &&LostTarget| t.is_at_home && self.manager != Presence::Present;
        let with = |testimony| self.lost.iter().filter(move |t| t.testimony == testimony);
        if evidence == Some(PathEvidence::Provider) {
            return Some(SiteCause::Line);
        }
        if evidence == Some(PathEvidence::Guess) {
            let failed = with(Testimony::Failed).count();
            if failed >= SHARED_MIN && failed > with(Testimony::Reached).count() {
                return None;
            }
            let rest = distinct(self.lost.iter().filter(|t| !is_with_manager(t)).map(|t| t.ip));
            let has_left_out =
                self.lost.iter().any(|t| is_with_manager(&t)) || is_manager_lost != counts_manager;
            if !has_left_out || rest.len() + usize::from(counts_manager) >= UNWITNESSED_MIN {
                return Some(SiteCause::Line);
            }
        }

        let home = network_of(self.manager_ip);
        let reached = with(Testimony::Reached).filter(|t| !is_with_manager(t));
        let mut reached = distinct(reached.map(|t| network_of(t.ip)));
        let explained = self.lost.iter().filter(is_with_manager).chain(with(Testimony::Failed));
        let explained = explained.map(|t| network_of(t.ip)).chain(is_manager_lost.then_some(home));
        let mut explained = distinct(explained);
        explained.retain(|network| !reached.contains(network));
        explained.retain(|network| !(counts_manager && *network == home));
        if counts_manager && !reached.is_empty() && !reached.contains(&home) {
            reached.push(home);
        }
        let rest = (networks as usize).saturating_sub(explained.len());
        let is_line = reached.len().min(networks as usize) >= REACHED_MIN
            || (evidence.is_some() && rest >= UNWITNESSED_MIN);
        if is_line {
            return Some(SiteCause::Line);
        }
        let are_both_cut = is_manager_lost && self.manager == Presence::CutOff;
        (are_both_cut && evidence.is_some() && rest >= REACHED_MIN).then_some(SiteCause::Unknown)
    }

    /// Returns whether the testimony that is still awaited could change the verdict.
    pub fn is_open(&self) -> bool {
        let assuming = |testimony| {
            let mut comparison = self.clone();
            for target in comparison.lost.iter_mut().filter(|t| t.testimony == Testimony::Awaited) {
                target.testimony = testimony;
            }
            comparison.blames_line()
        };
        assuming(Testimony::Failed) != assuming(Testimony::Reached)
    }
}

fn distinct(ips: impl Iterator<Item = IpAddr>) -> Vec<IpAddr> {
    let mut ips: Vec<IpAddr> = ips.collect();
    ips.sort_unstable();
    ips.dedup();
    ips
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::Family;
    use PathEvidence::{Guess, Networks, Provider};
    use Presence::{CutOff, Present, Stopped, Unknown};

    /// Builds a comparison with one lost target per letter, each in a network of its own: `+` was
    /// reached by a witness, `x` failed for one too, `?` is awaited, `.` has no witness, and `h` is at
    /// the manager's place. `manager` is `None` unless the manager was lost too.
    fn compare(
        targets: &str,
        manager: Option<Presence>,
        evidence: Option<PathEvidence>,
    ) -> Comparison {
        let lost = (0..).zip(targets.chars()).map(|(index, letter)| LostTarget {
            ip: [198, index, 0, 10].into(),
            testimony: match letter {
                '+' => Testimony::Reached,
                'x' => Testimony::Failed,
                '?' => Testimony::Awaited,
                _ => Testimony::Absent,
            },
            is_at_home: letter == 'h',
        });
        let networks = targets.len() as u64 + u64::from(manager.is_some());
        let since = Wall(1);
        Comparison {
            doubt: Doubt {
                since,
                family: Family::Any,
                networks,
                manager: manager.is_some(),
                evidence,
            },
            lost: lost.collect(),
            manager: manager.unwrap_or(Present),
            manager_ip: [203, 0, 113, 99].into(),
        }
    }

    #[test]
    fn witnesses_and_the_number_of_networks_decide() {
        for (what, targets, manager, evidence, is_line) in [
            ("a target and the manager", "+", Some(Present), None, true),
            ("nobody else probes that target", ".", Some(Present), None, false),
            ("the target is down everywhere", "x", Some(Present), None, false),
            ("the manager was stopped", "+", Some(Stopped), None, false),
            ("only the manager", "", Some(Present), None, false),
            ("the manager's port stays open", "++", None, None, true),
            ("one target from one place", "+", None, None, false),
            ("one of two is really down", "+x", None, None, false),
            ("a hoster without a witness", "...", None, None, false),
            ("three networks alone", "..", Some(Unknown), Some(Networks), true),
            ("two of them, and a stopped manager", "..", Some(Stopped), Some(Networks), false),
            ("three, and a stopped manager", "...", Some(Stopped), Some(Networks), true),
            ("three that are down everywhere", "xxx", None, Some(Networks), false),
            ("a dead one among four", "x...", None, Some(Networks), true),
            ("headquarters is cut off", "hhh", Some(CutOff), Some(Networks), false),
            ("headquarters may be cut off", "hhh", Some(Unknown), Some(Networks), false),
            ("headquarters and two hosters", "h..", Some(Unknown), Some(Networks), true),
            ("others reach headquarters", "hh", Some(Present), Some(Networks), true),
            ("the provider's router is gone too", "x", None, Some(Provider), true),
            ("a guess", "...", None, Some(Guess), true),
            ("a guess with one shared failure", "x..", None, Some(Guess), true),
            ("a guess with mostly shared failures", "xx+", None, Some(Guess), false),
            ("a guess about headquarters", "hh", Some(CutOff), Some(Guess), false),
            ("a guess while it may be cut off", "hh", Some(Unknown), Some(Guess), false),
            ("a guess that needs a stopped manager", "..", Some(Stopped), Some(Guess), false),
            ("a guess that holds without it", "...", Some(Stopped), Some(Guess), true),
        ] {
            let comparison = compare(targets, manager, evidence);
            assert_eq!(comparison.blames_line(), is_line, "{what}");
            assert!(!comparison.is_open(), "{what}");
        }
    }

    #[test]
    fn a_target_in_the_managers_network_counts_once() {
        let mut comparison = compare("+", Some(Present), None);
        comparison.lost[0].ip = [203, 0, 113, 10].into();
        comparison.doubt.networks = 1;
        assert!(!comparison.blames_line());
    }

    #[test]
    fn only_testimony_that_can_change_the_verdict_is_awaited() {
        for (targets, manager, evidence, is_open) in [
            ("?", Some(Present), None, true),
            ("?", Some(Stopped), None, false),
            ("+?", Some(Present), None, false),
            ("???", None, Some(Networks), true),
            ("?...", None, Some(Networks), false),
        ] {
            assert_eq!(compare(targets, manager, evidence).is_open(), is_open, "{targets}");
        }
    }

    #[test]
    fn two_places_that_lose_each_other_and_two_other_networks_were_both_cut() {
        for (what, targets, evidence, expected) in [
            ("two networks", "..", Some(Networks), Some(SiteCause::Unknown)),
            ("three networks", "...", Some(Networks), Some(SiteCause::Line)),
            ("the routers show more", "..", Some(Provider), Some(SiteCause::Line)),
            ("one is at the manager's place", "h.", Some(Networks), None),
            ("one is down for a third place too", "x.", Some(Networks), None),
            ("a ping target answers", "..", None, None),
        ] {
            assert_eq!(compare(targets, Some(CutOff), evidence).cause(), expected, "{what}");
        }
    }
}

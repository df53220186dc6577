//! Detects partial outages.
//!
//! In a partial outage, a target is up according to its quorum rule, but for a sustained period
//! some of its agents can't reach it or see a different certificate. That points to a problem on
//! the network path, such as a route, a firewall or a man in the middle.

use std::time::Duration;

use super::lost_sites::LostSites;
use crate::manager::board::announced::Announced;
use crate::manager::board::rows::{LiveRow, Rows};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::TargetNo;
use crate::manager::evaluate::timeline::Timeline;
use crate::manager::gate::delays;
use crate::model::Wall;
use crate::model::alert::{Condition, TimedCondition};

/// How long agents must disagree about whether a target is up before a partial outage is announced,
/// unless a site has lost the target.
pub const PARTIAL_OUTAGE_DELAY: Duration = delays::PARTIAL;

/// The state of one target's partial outage.
#[derive(Debug, Default)]
pub struct PartialOutage {
    pub announced: Announced,
    pub sites: LostSites,
    /// When a disagreement between the agents began that is still too short to be announced.
    pub disagreed_since: Option<Wall>,
    /// When the target's agents started seeing different certificates.
    pub(super) differs_since: Option<Wall>,
}

times!(PartialOutage: announced, sites, disagreed_since, differs_since);

impl PartialOutage {
    /// Evaluates whether a target has a partial outage, and tracks how long its agents have been
    /// seeing different certificates.
    ///
    /// Returns `None` if that is unknown. A disagreement between agents only counts once it has lasted
    /// for [`PARTIAL_OUTAGE_DELAY`].
    pub(super) fn evaluate(
        &mut self,
        rows: &Rows,
        target: TargetNo,
        now: Wall,
    ) -> Option<TimedCondition> {
        self.disagreed_since = None;
        if !rows.target_timeline(target).responds() {
            return None;
        }
        if rows_with_other_certificate(rows, target).is_empty() {
            self.differs_since = None;
        } else {
            self.differs_since.get_or_insert(now);
        }

        if let Some(since) = self.sites.lost_since() {
            return Some(Condition::Partly.since(since));
        }
        let was_partial = self.announced.has_problem();
        let timelines = rows.of_target(target).map(|row| rows.timeline(row));
        let disagree_since = timelines
            .clone()
            .filter(|row| row.state() == State::Down)
            .filter_map(Timeline::latest)
            .map(|(_, since)| since)
            .chain(self.differs_since)
            .min();
        let Some(since) = disagree_since else {
            if was_partial && timelines.clone().any(may_still_be_down) {
                return None;
            }
            let just_ended = self.sites.latest().filter(|loss| loss.announced_at == now);
            let ended_at = just_ended.filter_map(|loss| loss.until).max();
            return Some(Condition::Fine.since(ended_at.unwrap_or(now)));
        };

        let is_due = now.since(since) >= PARTIAL_OUTAGE_DELAY;
        self.disagreed_since = (!is_due).then_some(since);
        let condition = if is_due || was_partial { Condition::Partly } else { Condition::Fine };
        Some(condition.since(since))
    }

    /// Returns the target's last announced partial-outage status. In a partial outage, the target
    /// is down for only some of its agents.
    ///
    /// Returns `None` if the current results no longer confirm that status, for example because the
    /// agent that could not reach the target has disconnected.
    pub fn confirmed(&self, rows: &Rows, target: TargetNo) -> Option<TimedCondition> {
        let timed = self.announced.0?;
        if !rows.target_timeline(target).responds() {
            return None;
        }
        let is_confirmed = timed.is_fine()
            || !rows.agreeing(target, Condition::Down).is_empty()
            || !rows_with_other_certificate(rows, target).is_empty();
        is_confirmed.then_some(timed)
    }

    /// Returns whether the announced partial outage includes agents that see different certificates.
    pub fn has_other_certificate(&self, rows: &Rows, target: TargetNo) -> bool {
        self.announced.has_problem() && !rows_with_other_certificate(rows, target).is_empty()
    }
}

/// Compares the certificates that the agents see for `target`, and returns the agent-target
/// pairs whose certificate differs from the first agent's. Only agents that can connect to the
/// target and have seen a certificate are considered. Agents may report the certificates of
/// different servers in a chain of redirects, and those aren't compared.
pub fn rows_with_other_certificate(rows: &Rows, target: TargetNo) -> Vec<&LiveRow> {
    let rows = rows.agreeing(target, Condition::Fine).into_iter();
    let mut seen = rows.filter_map(|row| Some((row, row.certificate.as_deref()?)));
    let Some((_, first)) = seen.next() else { return Vec::new() };
    // A result identifies a certificate only by its times and its issuer.
    seen.filter(|(_, other)| other.redirect == first.redirect)
        .filter(|(_, other)| other.until != first.until || other.issuer != first.issuer)
        .map(|(row, _)| row)
        .collect()
}

/// Returns whether a target may still be down as seen by one agent, which has no current result for
/// it. `row` is that agent's timeline for the target.
fn may_still_be_down(row: &Timeline) -> bool {
    match row.state() {
        // After a restart, some agents report later than others. Until this agent reports, assume
        // that the target may still be down from its location.
        State::Unknown | State::Unreachable => true,
        State::Stale => row.latest().is_some_and(|(state, _)| state == State::Down),
        _ => false,
    }
}

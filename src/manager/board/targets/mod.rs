//! What has been announced about each target, and which targets must be evaluated next.

mod absent_votes;
mod certainty;
mod excuses;
mod gaps;
mod live_target;
mod loss;
mod lost_sites;
mod missed_turn;
mod partial_outage;
mod wrong_answers;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Index;

use super::rows::Rows;
use super::saved::{SavedAnnouncements, TargetState};
use crate::fleet::FORGOTTEN;
use crate::manager::evaluate::fleet_timelines::take_due;
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::layout::{IndexRange, TargetNo};
use crate::manager::gate::loss::LossAlert;
use crate::manager::silences::Muted;
use crate::model::alert::{Condition, TimedCondition};
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};

pub(super) use certainty::{Round, TargetEvidence};
use live_target::Evaluation;
pub(super) use live_target::LiveTarget;
pub use partial_outage::rows_with_other_certificate;

/// Maximum number of targets that have left the fleet, and whose outages are remembered.
const REMOVED_MAX: usize = 1_000;

/// The targets that at least one agent probes.
#[derive(Debug, Default)]
pub struct Targets {
    /// Sorted by name, like the targets of the layout.
    targets: Vec<LiveTarget>,
    /// The finished outages of removed targets, kept so that they are not announced again if the target
    /// is added back. One of the gaps in an outage lasts for as long as its target is absent.
    removed: BTreeMap<Name, LiveTarget>,
    /// The sequence number that was last assigned to a finished outage of a target or site.
    pub last_outage_no: u64,
    /// An upper bound on the numbers of each target's finished outages.
    last_outage_nos: Vec<u64>,
    /// The targets to evaluate in the next round, even if their timelines don't change.
    unsettled: BTreeSet<TargetNo>,
    timers: BTreeSet<(Wall, TargetNo)>,
    /// The targets that have an announced problem, including certificate problems and partial outages.
    pub failing: BTreeSet<TargetNo>,
    /// The targets whose state is stale or unknown.
    pub lost: BTreeSet<TargetNo>,
    /// The targets that have failed together with a dependency.
    pub unreachable: BTreeSet<TargetNo>,
}

times!(Targets: targets, removed; last_outage_no, last_outage_nos, unsettled, timers,
    failing, lost, unreachable);

impl Index<TargetNo> for Targets {
    type Output = LiveTarget;

    fn index(&self, target: TargetNo) -> &LiveTarget {
        &self.targets[target]
    }
}

impl Targets {
    /// Records which outages each target has before an edit, to tell them from those that the edit
    /// reveals. The timelines of `evidence` must be up to date.
    pub fn prepare_for_edit(&mut self, evidence: TargetEvidence<'_>) {
        for (index, target) in self.all().zip(&mut self.targets) {
            target.before_edit.get_or_insert_with(|| evidence.possible_outages(index));
            target.is_edited = target.announced.has_problem();
        }
    }

    /// Rebuilds the list for the targets of `rows`, keeping the state of those that remain. `rename`
    /// gives each target's name in the new fleet.
    pub fn set_fleet(&mut self, rows: &Rows, rename: impl Fn(&Name) -> Name, now: Wall) {
        let removed = std::mem::take(&mut self.removed).into_values();
        let mut old: BTreeMap<Name, LiveTarget> = removed
            .chain(self.targets.drain(..))
            .map(|target| (rename(&target.name), target))
            .collect();
        for target in TargetNo::all(&rows.layout().targets) {
            let name = rows.target_config(target).name.clone();
            let previous = old.remove(&name).unwrap_or_else(LiveTarget::added);
            self.targets.push(LiveTarget { name, ..previous });
        }

        for (name, mut target) in old {
            target.suspend(now);
            let LiveTarget { outages, gaps, .. } = target;
            self.removed
                .insert(name.clone(), LiveTarget { name, outages, gaps, ..LiveTarget::added() });
        }
        self.limit_removed();
        self.last_outage_nos = vec![u64::MAX; self.targets.len()];
        self.mark_all_dirty();
    }

    /// See [`LiveTarget::close_problems`].
    pub fn close_problems(&mut self, target: TargetNo, now: Wall) {
        self.targets[target].close_problems(now);
    }

    /// Restores what had been announced before the manager restarted. `rename` gives the current
    /// name of each saved target.
    pub fn restore(
        &mut self,
        rows: &Rows,
        saved: &SavedAnnouncements,
        rename: impl Fn(&Name) -> Name,
    ) {
        // An outage that the saved state doesn't list may have been missed. See `Targets::resume`.
        for target in &mut self.targets {
            target.before_edit = None;
        }
        let find = |name| rows.find_target(&rename(name));
        for TargetState { target, condition, since } in &saved.targets {
            let Some(target) = find(target) else { continue };
            self.targets[target].restore_problem(condition.since(*since));
        }
        for (name, steadiness) in &saved.target_repeats {
            let Some(target) = find(name) else { continue };
            self.targets[target].steadiness.clone_from(steadiness);
        }
        for (name, alert) in &saved.loss_alerts {
            let Some(target) = find(name) else { continue };
            self.targets[target].loss = *alert;
        }
        for (name, loss) in &saved.site_losses {
            let Some(target) = find(name) else { continue };
            self.targets[target].lost_site(&loss.agent).latest = Some(loss.clone());
        }
        for (name, (agent, loss)) in &saved.finished_losses {
            let Some(target) = find(name) else { continue };
            let site = self.targets[target].lost_site(agent);
            site.finished.push(*loss);
            // 0.8.0 saved no `loss_repeats`, which otherwise replace this.
            site.steadiness.count(loss.span());
        }
        for (name, (agent, steadiness)) in &saved.loss_repeats {
            let Some(target) = find(name) else { continue };
            self.targets[target].lost_site(agent).steadiness.clone_from(steadiness);
        }
        for &(ref name, (from, until)) in saved.gaps.iter().flatten() {
            self.listed_or_removed(rows, rename(name)).gaps.push(Span { from, until });
        }
        for (name, outage) in &saved.outages {
            self.listed_or_removed(rows, rename(name)).outages.push(*outage);
        }
        for (name, outage) in &saved.shared_outages {
            let Some(target) = find(name) else { continue };
            self.targets[target].shared_outages.push(*outage);
        }
        self.limit_removed();
    }

    /// Decides which outages in the replayed history the previous run may have missed. The timelines
    /// of `evidence` must be up to date.
    ///
    /// The saved outages can't tell, because the history may have other times by now, for example
    /// after the clock was corrected. So an outage counts only if it reaches into records that were
    /// not evaluated yet, or if these may have confirmed its end.
    pub fn resume(&mut self, evidence: TargetEvidence<'_>) {
        let rows = evidence.rows;
        for (index, target) in self.all().zip(&mut self.targets) {
            let mut periods = Vec::new();
            for span in rows.of_target(index).filter_map(|row| evidence.agent_of(row).unevaluated) {
                periods.push(span);
                if target.announced.is(Condition::Down) {
                    let outages = rows.target_timeline(index).outages();
                    periods.extend(outages.into_iter().rfind(|outage| outage.from <= span.from));
                }
            }
            target.before_edit = Some(periods);
        }
    }

    fn listed_or_removed(&mut self, rows: &Rows, name: Name) -> &mut LiveTarget {
        match rows.find_target(&name) {
            Some(target) => &mut self.targets[target],
            None => self
                .removed
                .entry(name.clone())
                .or_insert(LiveTarget { name, ..LiveTarget::added() }),
        }
    }

    /// Forgets the removed targets that have no outage or were removed with their data, and any beyond the
    /// limit whose last outage is oldest.
    fn limit_removed(&mut self) {
        let last_outage = |target: &LiveTarget| target.outages.all().last().map(|it| it.until);
        let mut ends: Vec<Wall> = self.removed.values().filter_map(last_outage).collect();
        ends.sort_unstable();
        let too_old = ends.iter().rev().nth(REMOVED_MAX).copied();
        self.removed
            .retain(|name, target| name.as_str() != FORGOTTEN && last_outage(target) > too_old);
    }

    /// Adds the targets' state to `saved`.
    pub fn save(&self, saved: &mut SavedAnnouncements) {
        saved.ended = self.last_outage_no;
        for target in self.removed.values().chain(&self.targets) {
            let name = &target.name;
            if target.steadiness.recorded_until.is_some() || target.steadiness.has_problem() {
                saved.target_repeats.push((name.clone(), target.steadiness.clone()));
            }
            if target.loss != LossAlert::default() {
                saved.loss_alerts.push((name.clone(), target.loss));
            }
            for (agent, site) in &target.partial_outage.sites.by_agent {
                saved.site_losses.extend(site.latest.clone().map(|loss| (name.clone(), loss)));
                saved.loss_repeats.push((name.clone(), (agent.clone(), site.steadiness.clone())));
                for loss in site.finished.all() {
                    saved.finished_losses.push((name.clone(), (agent.clone(), *loss)));
                }
            }
            for TimedCondition { condition, since } in target.problems() {
                saved.targets.push(TargetState { target: name.clone(), condition, since });
            }
            for gap in target.gaps.spans() {
                saved.gaps.get_or_insert_default().push((name.clone(), (gap.from, gap.until)));
            }
            for outage in target.outages.all() {
                saved.outages.push((name.clone(), *outage));
            }
            for outage in target.shared_outages.all() {
                saved.shared_outages.push((name.clone(), *outage));
            }
        }
    }

    /// Removes and returns the targets that must be evaluated at `now` even without new input.
    pub fn take_due(&mut self, now: Wall) -> BTreeSet<TargetNo> {
        let mut due = std::mem::take(&mut self.unsettled);
        due.extend(take_due(&mut self.timers, now));
        due
    }

    /// Returns the time until which no target needs to be evaluated without new input, or `None` if
    /// one does now.
    pub fn idle_until(&self) -> Option<Wall> {
        self.unsettled.is_empty().then(|| self.timers.first().map_or(Wall::LAST, |(at, _)| *at))
    }

    /// Returns whether any target may have an outage that waits for older results.
    pub fn awaits_backlog(&self, evidence: TargetEvidence<'_>, now: Wall) -> bool {
        self.unsettled.iter().any(|target| evidence.has_backlog(*target, now))
    }

    /// Returns the targets whose outage is not announced yet, because it may have another cause.
    pub fn uncertain(&self) -> impl Iterator<Item = TargetNo> {
        self.unsettled.iter().copied().filter(|target| self[*target].held_since.is_some())
    }

    /// Evaluates a target, and schedules its next evaluation.
    pub fn evaluate(&mut self, index: TargetNo, round: Round<'_>) -> Evaluation {
        let target = &mut self.targets[index];
        let evaluation = target.evaluate(index, round, &mut self.last_outage_no);
        self.last_outage_nos[index] = self.last_outage_no;
        set_member(&mut self.failing, index, target.failing().next().is_some());
        set_member(&mut self.lost, index, target.lost_at.is_some());
        let state = round.evidence.rows.target_timeline(index).state();
        set_member(&mut self.unreachable, index, state == State::Unreachable);
        set_member(&mut self.unsettled, index, evaluation.is_unsettled);
        if let Some(previous) = std::mem::replace(&mut target.timer_at, evaluation.timer_at) {
            self.timers.remove(&(previous, index));
        }
        self.timers.extend(evaluation.timer_at.map(|next| (next, index)));
        evaluation
    }

    pub fn update_mutes(&mut self, rows: &Rows, muted: &Muted<'_>, now: Wall) {
        for target in self.all() {
            let live = &mut self.targets[target];
            let awaits_turn = live.update_mute(rows, target, muted, now);
            // The problem of a target that is no longer muted may need a newer result.
            if awaits_turn || self.failing.contains(&target) {
                self.unsettled.insert(target);
            }
        }
    }

    pub fn mark_all_dirty(&mut self) {
        self.unsettled = self.all().collect();
        self.timers.clear();
        self.failing.clear();
        self.lost.clear();
        self.unreachable.clear();
    }

    pub fn all(&self) -> IndexRange<TargetNo> {
        TargetNo::all(&self.targets)
    }

    /// Returns the targets that may have a finished outage with a sequence number greater than `no`.
    pub fn recovered_after(&self, no: u64) -> impl Iterator<Item = TargetNo> {
        self.all().filter(move |target| self.last_outage_nos[*target] > no)
    }
}

fn set_member(set: &mut BTreeSet<TargetNo>, target: TargetNo, is_member: bool) {
    if is_member {
        set.insert(target);
    } else {
        set.remove(&target);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::saved::FinishedOutage;
    use crate::manager::board::tests::{agents_of, at, fleet, rows_of};
    use crate::model::alert::{Change, Condition};

    /// Evaluates the target `web` after its only agent has delivered `results`.
    fn evaluate(
        targets: &mut Targets,
        results: &str,
        saved: Option<&SavedAnnouncements>,
    ) -> Vec<Change> {
        let fleet = fleet(&["a"], &["web"], "1");
        let rows = rows_of(&fleet, &[("a", "web", results)]);
        targets.set_fleet(&rows, Name::clone, at(0));
        if let Some(saved) = saved {
            targets.restore(&rows, saved, Name::clone);
        }
        let evidence = TargetEvidence { rows: &rows, agents: &agents_of(&fleet) };
        let now = at(10 * results.len() as u64);
        targets.evaluate(TargetNo(0), Round { evidence, muted: &Muted::never(), now }).changes
    }

    #[test]
    fn a_restart_repeats_no_announcement_and_misses_no_outage() {
        let mut before = Targets::default();
        let changes = evaluate(&mut before, "++xxx", None);
        assert_eq!(
            changes.iter().map(|change| change.is).collect::<Vec<_>>(),
            [Condition::Down.since(at(20))]
        );
        let mut saved = SavedAnnouncements::default();
        before.save(&mut saved);

        let mut after = Targets::default();
        assert_eq!(evaluate(&mut after, "++xxxx", Some(&saved)), []);
        assert_eq!(after.failing, BTreeSet::from([TargetNo(0)]));

        let mut after = Targets::default();
        let changes = evaluate(&mut after, "++xxx++", Some(&SavedAnnouncements::default()));
        assert!(matches!(&changes[..], [outage] if outage.is_past()), "{changes:?}");
        assert_eq!(after.last_outage_no, 1);
    }

    #[test]
    fn an_outage_ends_only_once_even_if_the_timeline_shows_it_only_later() {
        let mut before = Targets::default();
        evaluate(&mut before, "++xxx", None);
        let mut saved = SavedAnnouncements::default();
        before.save(&mut saved);

        // The failures have been deleted from the history, or are masked by a dependency.
        let mut after = Targets::default();
        let changes = evaluate(&mut after, ".....++", Some(&saved));
        assert!(matches!(&changes[..], [recovery] if recovery.is.is_fine()), "{changes:?}");
        assert_eq!(evaluate(&mut after, "++xxx++", None), []);
        let changes = evaluate(&mut after, "++xxx++xxx++", None);
        assert!(matches!(&changes[..], [next] if next.began() == at(70)), "{changes:?}");
    }

    #[test]
    fn past_outages_that_an_edit_reveals_are_not_announced() {
        let mut targets = Targets::default();
        assert_eq!(evaluate(&mut targets, "++xxx++", None), []);
        assert_eq!(
            targets[TargetNo(0)].outages.all(),
            [FinishedOutage { no: 0, from: at(20), until: at(50), is_reported: false }]
        );
    }
}

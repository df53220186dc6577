//! What has been announced about each target, and which targets must be evaluated next.

mod absent_votes;
mod certainty;
mod gaps;
mod live_target;
mod lost_sites;
mod missed_turn;
mod partial_outage;

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::ops::Index;

use super::rows::Rows;
use super::saved::{FinishedOutage, SavedAnnouncements, TargetState};
use crate::manager::evaluate::fleet_timelines::take_due;
use crate::manager::evaluate::layout::{IndexRange, TargetNo};
use crate::manager::evaluate::timeline::keep_latest;
use crate::manager::silences::Muted;
use crate::model::alert::{Condition, TimedCondition};
use crate::model::config::FORGOTTEN;
use crate::model::maintenance::Span;
use crate::model::{Name, Wall};

pub(super) use certainty::{Evidence, Round};
use live_target::Evaluation;
pub(super) use live_target::LiveTarget;
pub use partial_outage::PARTIAL_OUTAGE_DELAY;
pub(crate) use partial_outage::rows_with_other_certificate;

/// Maximum number of finished outages kept in total for targets that have left the fleet.
const REMOVED_OUTAGES_MAX: usize = 1_000;

/// The targets that at least one agent probes.
#[derive(Debug, Default)]
pub(crate) struct Targets {
    /// Sorted by name, like the targets of the layout.
    targets: Vec<LiveTarget>,
    /// Finished outages of removed targets, kept so that they are not announced again if the target
    /// is added back.
    removed_outages: VecDeque<(Name, FinishedOutage)>,
    /// The gaps in those outages, one of which lasts for as long as the target is absent.
    removed_gaps: Vec<(Name, Span)>,
    last_outage_no: u64,
    /// An upper bound on the numbers of each target's finished outages.
    last_outage_nos: Vec<u64>,
    /// The targets to evaluate in the next round, even if their timelines don't change.
    unsettled: BTreeSet<TargetNo>,
    timers: BTreeSet<(Wall, TargetNo)>,
    failing: BTreeSet<TargetNo>,
    lost: BTreeSet<TargetNo>,
}

times!(Targets: targets, removed_outages, removed_gaps; last_outage_no, last_outage_nos, unsettled, timers,
    failing, lost);

impl Index<TargetNo> for Targets {
    type Output = LiveTarget;

    fn index(&self, target: TargetNo) -> &LiveTarget {
        &self.targets[target]
    }
}

impl Targets {
    /// Creates an empty list whose next finished outage is numbered after `last_outage_no`.
    pub fn after_outage(last_outage_no: u64) -> Targets {
        Targets { last_outage_no, ..Targets::default() }
    }

    /// Records which outages each target has before an edit, to tell them from those that the edit
    /// reveals. The timelines of `evidence` must be up to date.
    pub fn prepare_for_edit(&mut self, evidence: Evidence<'_>) {
        for (index, target) in self.all().zip(&mut self.targets) {
            target.before_edit.get_or_insert_with(|| evidence.possible_outages(index));
            target.is_edited = target.announced.problem().is_some();
        }
    }

    /// Rebuilds the list for the targets of `rows`, keeping the state of those that remain. `rename`
    /// gives each target's name in the new fleet.
    pub fn set_fleet(&mut self, rows: &Rows, rename: impl Fn(&Name) -> Name, now: Wall) {
        let mut old: HashMap<Name, LiveTarget> =
            self.targets.drain(..).map(|target| (rename(&target.name), target)).collect();
        for target in TargetNo::all(&rows.layout().targets) {
            let name = &rows.target_config(target).name;
            self.targets.push(LiveTarget::new(name.clone(), old.remove(name)));
        }

        for (name, outage) in std::mem::take(&mut self.removed_outages) {
            self.restore_outage(rows, rename(&name), outage);
        }
        for (name, gap) in std::mem::take(&mut self.removed_gaps) {
            self.restore_gap(rows, rename(&name), gap);
        }
        for (name, mut removed) in old {
            removed.suspend(now);
            for gap in removed.gaps.spans() {
                self.restore_gap(rows, name.clone(), *gap);
            }
            for outage in removed.finished_outages() {
                self.restore_outage(rows, name.clone(), *outage);
            }
        }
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
        for TargetState { target, condition, since } in &saved.targets {
            if let Some(target) = rows.layout().target_index(&rename(target)) {
                self.targets[target].restore_problem(condition.since(*since));
            }
        }
        for (name, (from, until)) in saved.gaps.iter().flatten() {
            self.restore_gap(rows, rename(name), Span { from: *from, until: *until });
        }
        let find = |name| rows.layout().target_index(&rename(name));
        for (name, steadiness) in &saved.target_repeats {
            if let Some(target) = find(name) {
                self.targets[target].steadiness.clone_from(steadiness);
            }
        }
        for (name, loss) in &saved.site_losses {
            if let Some(target) = find(name) {
                let lost = &mut self.targets[target].partial_outage.sites;
                lost.site_mut(&loss.agent).latest = Some(loss.clone());
            }
        }
        for (name, (agent, loss)) in &saved.finished_losses {
            if let Some(target) = find(name) {
                self.targets[target].partial_outage.sites.site_mut(agent).finished.push(*loss);
            }
        }
        for (name, (agent, steadiness)) in &saved.loss_repeats {
            if let Some(target) = find(name) {
                let lost = &mut self.targets[target].partial_outage.sites;
                lost.site_mut(agent).steadiness.clone_from(steadiness);
            }
        }
        for (name, outage) in &saved.outages {
            self.restore_outage(rows, rename(name), *outage);
        }
    }

    /// Decides which outages in the replayed history the previous run may have missed. The timelines
    /// of `evidence` must be up to date.
    ///
    /// The saved outages can't tell, because the history may have other times by now, for example
    /// after the clock was corrected. So an outage counts only if it reaches into records that were
    /// not evaluated yet, or if these may have confirmed its end.
    pub fn resume(&mut self, Evidence { rows, agents }: Evidence<'_>) {
        for (index, target) in self.all().zip(&mut self.targets) {
            let layout = rows.layout();
            let mut periods = Vec::new();
            for span in
                layout.rows_of(index).filter_map(|row| agents[layout.agents[row]].unevaluated)
            {
                periods.push(span);
                if target.announced.is(Condition::Down) {
                    let outages = rows.timelines().target(index).outages();
                    periods.extend(outages.into_iter().rfind(|outage| outage.from <= span.from));
                }
            }
            target.before_edit = Some(periods);
        }
    }

    /// Gives a finished outage back to its target, or keeps it in case the target returns.
    fn restore_outage(&mut self, rows: &Rows, name: Name, outage: FinishedOutage) {
        if let Some(target) = rows.layout().target_index(&name) {
            self.targets[target].outages.push(outage);
        } else if name.as_str() != FORGOTTEN {
            if self.removed_outages.len() == REMOVED_OUTAGES_MAX {
                self.removed_outages.pop_front();
            }
            self.removed_outages.push_back((name, outage));
        }
    }

    /// Like [`Targets::restore_outage`], for a part of an outage that doesn't count.
    fn restore_gap(&mut self, rows: &Rows, name: Name, gap: Span) {
        if let Some(target) = rows.layout().target_index(&name) {
            self.targets[target].gaps.push(gap);
        } else if name.as_str() != FORGOTTEN {
            self.removed_gaps.push((name, gap));
            keep_latest(&mut self.removed_gaps, REMOVED_OUTAGES_MAX);
        }
    }

    /// Adds the targets' state to `saved`.
    pub fn save(&self, saved: &mut SavedAnnouncements) {
        saved.ended = self.last_outage_no;
        saved.outages.extend(self.removed_outages.iter().cloned());
        for (name, gap) in &self.removed_gaps {
            saved.gaps.get_or_insert_default().push((name.clone(), (gap.from, gap.until)));
        }
        for target in &self.targets {
            let name = &target.name;
            if target.steadiness.recorded_until.is_some() || target.steadiness.has_problem() {
                saved.target_repeats.push((name.clone(), target.steadiness.clone()));
            }
            for (agent, site) in &target.partial_outage.sites.by_agent {
                saved.site_losses.extend(site.latest.clone().map(|loss| (name.clone(), loss)));
                saved.loss_repeats.push((name.clone(), (agent.clone(), site.steadiness.clone())));
            }
            for (agent, loss) in target.partial_outage.sites.all_finished() {
                saved.finished_losses.push((name.clone(), (agent.clone(), *loss)));
            }
            for TimedCondition { condition, since } in target.problems() {
                saved.targets.push(TargetState { target: name.clone(), condition, since });
            }
            for gap in target.gaps.spans() {
                saved.gaps.get_or_insert_default().push((name.clone(), (gap.from, gap.until)));
            }
            saved
                .outages
                .extend(target.finished_outages().iter().map(|outage| (name.clone(), *outage)));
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
    pub fn awaits_backlog(&self, evidence: Evidence<'_>, now: Wall) -> bool {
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
        let has_problem = target.problems().next().is_some()
            || target.steadiness.has_problem()
            || target.partial_outage.sites.has_problem();
        set_member(&mut self.failing, index, has_problem);
        set_member(&mut self.lost, index, target.lost_at.is_some());
        set_member(&mut self.unsettled, index, evaluation.is_unsettled);
        if let Some(previous) = std::mem::replace(&mut target.timer_at, evaluation.timer_at) {
            self.timers.remove(&(previous, index));
        }
        self.timers.extend(evaluation.timer_at.map(|next| (next, index)));
        evaluation
    }

    pub fn update_mutes(&mut self, rows: &Rows, muted: &Muted<'_>, now: Wall) {
        for target in self.all() {
            if self.targets[target].update_mute(rows, target, muted, now) {
                self.unsettled.insert(target);
            }
        }
    }

    pub fn mark_all_dirty(&mut self) {
        self.unsettled = self.all().collect();
        self.timers.clear();
        self.failing.clear();
        self.lost.clear();
    }

    pub fn all(&self) -> IndexRange<TargetNo> {
        TargetNo::all(&self.targets)
    }

    /// Returns the targets that have an announced problem, including certificate problems and
    /// partial outages.
    pub fn failing(&self) -> &BTreeSet<TargetNo> {
        &self.failing
    }

    /// Returns the targets that may have a finished outage with a sequence number greater than `no`.
    pub fn recovered_after(&self, no: u64) -> impl Iterator<Item = TargetNo> {
        self.all().filter(move |target| self.last_outage_nos[*target] > no)
    }

    /// Returns the targets whose state is stale or unknown.
    pub fn lost(&self) -> &BTreeSet<TargetNo> {
        &self.lost
    }

    /// Assigns the next sequence number to a finished outage that is not a target's.
    pub fn next_outage_no(&mut self) -> u64 {
        self.last_outage_no += 1;
        self.last_outage_no
    }

    /// Returns the sequence number that was last assigned to a finished outage.
    pub fn last_outage_no(&self) -> u64 {
        self.last_outage_no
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
        let evidence = Evidence { rows: &rows, agents: &agents_of(&fleet) };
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
        assert_eq!(after.failing(), &BTreeSet::from([TargetNo(0)]));

        let mut after = Targets::default();
        let changes = evaluate(&mut after, "++xxx++", Some(&SavedAnnouncements::default()));
        assert!(matches!(&changes[..], [outage] if outage.is_past()), "{changes:?}");
        assert_eq!(after.last_outage_no(), 1);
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
            targets[TargetNo(0)].finished_outages(),
            [FinishedOutage { no: 0, from: at(20), until: at(50) }]
        );
    }
}

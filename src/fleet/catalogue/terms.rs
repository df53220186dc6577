//! The terms on which a group is reported: the time zone that delimits its months, its goal, and
//! whose failures count against that goal.
//!
//! All are recorded over time, so that editing them doesn't change a period that has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::once;

use super::entry::{Change, Terms};
use super::target::CatalogueTarget;
use super::{Catalogue, Dated, eras};
use crate::base::time_zone::{Month, Zone};
use crate::fleet::Fleet;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Goal, Name, TargetGoal, Wall};

/// The history of the terms of the fleet and of each group.
#[derive(Debug, Clone, Default)]
pub(super) struct TermsHistory {
    fleet: Dated<Terms>,
    groups: BTreeMap<Name, Dated<Terms>>,
}

impl TermsHistory {
    pub fn push(&mut self, group: Option<&Name>, at: Wall, terms: Terms) {
        match group {
            Some(group) => self.groups.entry(group.clone()).or_default().push((at, terms)),
            None => self.fleet.push((at, terms)),
        }
    }

    pub fn rename(&mut self, old: &Name, new: &Name) {
        let history = self.groups.remove(old).unwrap_or_default();
        self.groups.insert(new.clone(), history);
    }

    fn of_group(&self, group: Option<&Name>) -> &[(Wall, Terms)] {
        group.and_then(|group| self.groups.get(group)).map_or(&[], Vec::as_slice)
    }

    /// Returns the zone of `group` at the time `at`. Earlier releases didn't record zones, so the
    /// first recorded ones also apply to the time before.
    fn zone_at(&self, group: Option<&Name>, at: Wall) -> Zone {
        let at = self.fleet.first().map_or(at, |(first, _)| at.max(*first));
        let mut histories = [self.of_group(group), &self.fleet[..]].into_iter();
        histories.find_map(|history| terms_at(history, at)?.zone.clone()).unwrap_or_default()
    }

    fn goal_at(&self, group: Option<&Name>, at: Wall) -> Option<Goal> {
        terms_at(self.of_group(group), at)?.goal
    }

    /// Appends a change for the fleet and for each of its groups whose terms differ from the
    /// recorded ones. `renamed` maps the new names of groups to their old names.
    ///
    /// A group that has left the fleet keeps its terms, which still apply to its last month.
    pub fn diff(&self, fleet: &Fleet, renamed: &BTreeMap<Name, Name>, changes: &mut Vec<Change>) {
        // The fleet's terms are recorded even if they are empty, to mark when recording began.
        let terms = Terms { zone: fleet.zone.clone(), goal: None, counts_dependencies: true };
        if terms_at(&self.fleet, Wall::ONGOING) != Some(&terms) {
            changes.push(Change::Terms(None, terms));
        }

        let mut groups = BTreeMap::new();
        for group in &fleet.groups {
            let terms = Terms { zone: group.zone.clone(), goal: group.goal, ..Terms::default() };
            groups.insert(&group.name, terms);
        }
        for name in fleet.group_names() {
            groups.entry(name).or_default();
        }
        for (name, terms) in groups {
            let recorded = terms_at(self.of_group(renamed.get(name).or(Some(name))), Wall::ONGOING);
            if recorded.cloned().unwrap_or_default() != terms {
                changes.push(Change::Terms(Some(name.clone()), terms));
            }
        }
    }
}

fn terms_at(history: &[(Wall, Terms)], at: Wall) -> Option<&Terms> {
    history.iter().rfind(|(from, _)| *from <= at).map(|(_, terms)| terms)
}

/// Returns the periods in which the terms in `history` meet a `condition`.
fn periods_with(history: Option<&Dated<Terms>>, condition: fn(&Terms) -> bool) -> Spans {
    Spans::from_iter(eras(history).filter(|(_, terms)| condition(terms)).map(|(era, _)| era))
}

impl Catalogue {
    /// Returns the periods in which failures of `target` that `dependency` causes are its downtime,
    /// because it had a goal, and a group that the dependency was not in.
    ///
    /// A goal or a first group that was set later doesn't count, so that no edit changes past downtime.
    pub fn liable_periods(&self, target: &CatalogueTarget, dependency: &CatalogueTarget) -> Spans {
        let mut periods = Vec::new();
        for (era, version) in target.eras() {
            let Some(group) = version.configured_group() else { continue };
            let with_goal = match version.state.traits.goal {
                Some(TargetGoal::Own(_)) => Spans::new(vec![Span::ALL]),
                Some(TargetGoal::Exempt) => continue,
                None => periods_with(self.terms.groups.get(group), |terms| terms.goal.is_some()),
            };
            let outside = dependency.eras().filter(|(_, it)| it.configured_group() != Some(group));
            for span in outside.filter_map(|(span, _)| span.overlap(era)) {
                periods.extend(with_goal.within(span));
            }
        }
        let in_effect = periods_with(Some(&self.terms.fleet), |terms| terms.counts_dependencies);
        Spans::new(periods).intersection(&in_effect)
    }

    /// Returns whether `at` is before the upgrade from 0.3.0 or earlier, which recorded no terms.
    pub fn predates_terms(&self, at: Wall) -> bool {
        self.terms.fleet.first().is_none_or(|(first, _)| at < *first)
    }

    /// Returns when `month` ends for `group`, or for the fleet, and the zone at that time.
    ///
    /// A month ends as soon as it is over in the zone that is current, so no later edit moves its end.
    pub fn month_end(&self, group: Option<&Name>, month: Month) -> (Wall, Zone) {
        let edits = self.terms.fleet.iter().chain(self.terms.of_group(group));
        let edits: BTreeSet<Wall> = edits.map(|(at, _)| *at).collect();
        let end_after = |edit: Wall| {
            let zone = self.terms.zone_at(group, edit);
            (month.next().start(&zone).max(edit), zone)
        };
        let mut end = end_after(Wall(0));
        for edit in edits {
            if edit < end.0 {
                end = end_after(edit);
            }
        }
        end
    }

    /// Returns the goal of `group` for a period that begins at `from`: the one in force at that
    /// time, or else the first one that was set later.
    pub fn group_goal(&self, group: &Name, from: Wall) -> Option<Goal> {
        let edits = self.terms.of_group(Some(group)).iter().map(|(at, _)| *at);
        let mut times = once(from).chain(edits.filter(|at| *at > from));
        times.find_map(|at| self.terms.goal_at(Some(group), at))
    }

    /// Like [`Catalogue::group_goal`], for the time that `target` spent in `group`. The target's own
    /// goal takes precedence over that of the group.
    pub fn goal(
        &self,
        target: &CatalogueTarget,
        group: Option<&Name>,
        from: Wall,
    ) -> Option<TargetGoal> {
        self.dated_goal(target, group, from).map(|(_, goal)| goal)
    }

    /// Like [`Catalogue::goal`], but also returns when the goal was set, or `from` if that is later.
    pub(super) fn dated_goal(
        &self,
        target: &CatalogueTarget,
        group: Option<&Name>,
        from: Wall,
    ) -> Option<(Wall, TargetGoal)> {
        let mut times: Vec<Wall> = self.terms.of_group(group).iter().map(|(at, _)| *at).collect();
        let in_group = target.versions.iter().filter(|version| version.group.as_ref() == group);
        times.extend(in_group.map(|version| version.span.from));
        times.retain(|at| *at > from);
        times.sort_unstable();
        once(from).chain(times).find_map(|at| {
            let own = target.version_in(group, at).state.traits.goal;
            Some((at, own.or(self.terms.goal_at(group, at).map(TargetGoal::Own))?))
        })
    }
}

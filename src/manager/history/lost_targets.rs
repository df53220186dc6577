//! Lists a site's [lost targets](lost_target) in a window of the history.

use super::sites::LostTargets;
use super::window::HistoryWindow;
use crate::base::sort::CompactSort;
use crate::fleet::{CatalogueTarget, Selection};
use crate::manager::evaluate::health::State;
use crate::manager::evaluate::lost_target;
use crate::manager::evaluate::timeline::periods_in;
use crate::model::Name;
use crate::model::maintenance::Span;
use crate::model::stats::{ResultAccumulator, Spans};

/// The number of other sites whose records are read to find out whether a target worked.
const WITNESSES_MAX: usize = 3;

impl<C: ResultAccumulator> HistoryWindow<C> {
    /// Returns the losses of an agent's site within `periods` that concern `window`, oldest first. Those
    /// that overlap are joined, because a failed VPN takes several targets with it.
    pub(super) fn lost_targets(
        &self,
        agent: &Name,
        window: Span,
        periods: &Spans,
        selection: &Selection,
    ) -> Vec<LostTargets> {
        let mut all = Vec::new();
        for (target, failures) in self.site_failures(agent) {
            let reached = self.reached(target);
            let losses = lost_target::losses(failures.iter().copied(), &reached);
            let incidents = lost_target::incidents(&losses, self.updated_at).intersection(periods);
            let from = self.scope.read.from;
            let row = self.changes(&target.label, Some(agent), from, &Selection::default());
            let whole = lost_target::whole_failures(&row, &losses).intersection(periods);
            for span in incidents.iter() {
                let length = span.until.min(self.updated_at).since(span.from);
                if length < lost_target::SITE_LOSS_MIN || span.overlap(window).is_none() {
                    continue;
                }
                let (name, group) = target.name_and_group_at(span.from);
                let may_name = group.is_none() || selection.spans_of(target).contains(span.from);
                let losses = Vec::from_iter(whole.iter().filter(|it| it.overlaps(span)));
                all.push(LostTargets {
                    span: losses.iter().copied().fold(span, Span::hull),
                    names: Vec::from_iter(may_name.then(|| name.clone())),
                    losses: Spans::new(losses),
                });
            }
        }
        join_overlapping(all)
    }

    /// Returns agents outside the scope whose records would show whether a site alone had lost a
    /// target.
    pub(super) fn missing_witnesses(&self) -> Vec<Name> {
        let mut witnesses = Vec::new();
        for agent in self.scope.agents.iter().flatten() {
            for (target, failures) in self.site_failures(agent) {
                if !self.unwitnessed(agent, target, &Spans::new(failures)).is_empty() {
                    witnesses.extend(self.unread_agents(target).take(WITNESSES_MAX).cloned());
                }
            }
        }
        witnesses
    }

    /// Returns the lasting or repeated failures of the targets that `agent` used to reach on behalf of a site.
    fn site_failures(&self, agent: &Name) -> Vec<(&CatalogueTarget, Vec<Span>)> {
        let mut all = Vec::new();
        for (target, changes) in self.changes_seen_by(agent) {
            let mut failures: Vec<_> = lost_target::failures(changes).collect();
            let incidents = lost_target::incidents(&failures, self.updated_at);
            failures.retain(|span| {
                incidents.covers(*span)
                    && lost_target::applies_to(target.rules.at(span.from).down_when)
                    && lost_target::is_site(
                        agent,
                        self.scope.catalogue.grouped_agents(agent, span.from),
                    )
            });
            if !failures.is_empty() {
                all.push((target, failures));
            }
        }
        all
    }

    /// Returns the parts of an agent's `failures` for which no other agent in the scope has results.
    fn unwitnessed(&self, agent: &Name, target: &CatalogueTarget, failures: &Spans) -> Spans {
        let mut rest = Spans::from_iter(failures.within(self.scope.read));
        for other in self.agents_of(&target.label).filter(|other| *other != agent) {
            let changes = self.changes(
                &target.label,
                Some(other),
                self.scope.read.from,
                &Selection::default(),
            );
            rest = rest.without(&periods_in(&changes, &[State::Up, State::Slow, State::Down]));
        }
        rest
    }

    /// Returns when `target` was up. That can't be known from only some of its agents, so then it is
    /// enough that one of them reached it.
    fn reached(&self, target: &CatalogueTarget) -> Spans {
        let responding = |agent| {
            let from = self.scope.read.from;
            let changes = self.changes(&target.label, agent, from, &Selection::default());
            lost_target::reached(&changes)
        };
        if self.scope.agents.is_none() || self.unread_agents(target).next().is_none() {
            return responding(None);
        }
        let agents = self.agents_of(&target.label);
        Spans::from_iter(agents.flat_map(|agent| Vec::from(responding(Some(agent)))))
    }

    /// Iterates over the agents outside the scope that `target` was assigned to during the window.
    fn unread_agents<'w>(&'w self, target: &'w CatalogueTarget) -> impl Iterator<Item = &'w Name> {
        self.scope.catalogue.candidate_agents(target).into_iter().filter(move |agent| {
            !self.scope.has_agent(agent) && self.assigned(target, agent).overlaps(self.scope.window)
        })
    }
}

fn join_overlapping(mut losses: Vec<LostTargets>) -> Vec<LostTargets> {
    losses.compact_sort_by_key(|loss| loss.span.from);
    let mut joined: Vec<LostTargets> = Vec::new();
    for loss in losses {
        match joined.last_mut().filter(|last| loss.span.from < last.span.until) {
            Some(last) => {
                last.span.until = last.span.until.max(loss.span.until);
                last.names.extend(loss.names);
                loss.losses.iter().for_each(|span| last.losses.insert(span));
            }
            None => joined.push(loss),
        }
    }
    for loss in &mut joined {
        loss.names.compact_sort();
        loss.names.dedup();
    }
    joined
}

//! The scope of a history query: its time window, and the rules and maintenance of each target.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use super::line_stats::ChartSize;
use crate::base::error::{Error, Result};
use crate::fleet::{Catalogue, CatalogueTarget, Fleet, MaintenancePeriod, Selection};
use crate::manager::evaluate::record_router::host_id;
use crate::manager::evaluate::row_driver::RowRef;
use crate::manager::silences::EXCLUDED_MAX;
use crate::manager::store::matching::agent_names;
use crate::manager::store::replay;
use crate::manager::store::tail::Positions;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{ByName, Id, Name, Wall};

/// The maximum number of state changes that stay in memory per agent and target. Without a limit, an
/// agent could exhaust memory.
pub(super) const CHANGES_MAX: usize = 1_000;

/// The most targets for which searching a day of the archive is faster than reading all of a large one.
const NARROW_MAX: usize = 50;

/// The parameters for replaying histories: the time window to cover, and each target's settings.
#[derive(Default)]
pub struct Scope {
    /// The period that the query covers.
    pub window: Span,
    /// The period for which records are read. It starts before `window`, so that the state at the
    /// start of the window is known.
    pub read: Span,
    /// The maximum number of state changes kept per agent and target.
    pub changes_max: usize,
    /// Whether it matters when each target was added. Before the catalogue began, only a target's first
    /// result shows that, and it may come after `read`.
    pub(super) dates_targets: bool,
    /// The targets, keyed by a name that is unique among current and former targets. Targets that
    /// were removed before the `read` period began are omitted.
    pub targets: ByName<ScopeTarget>,
    pub catalogue: Arc<Catalogue>,
    /// The only agents whose records are read, or `None` for all of them.
    pub agents: Option<BTreeSet<Name>>,
    /// The agent whose line's measurements are kept one by one.
    pub detailed_site: Option<Name>,
    /// The charts of each line's quality that are wanted.
    pub(super) line_charts: Vec<ChartSize>,
    /// The length of the buckets in which a chart wants the statistics of probes.
    pub(super) bucket_ms: Option<u64>,
    /// Whether there are so few `targets` that the archive is searched for their rows, and not read whole.
    pub(super) is_narrow: bool,
    /// The period whose statistics must be finer than the archive's, as long as it has records.
    pub(super) detailed: Option<Span>,
    /// The records after these positions are replayed, even if they are archived or later than `read`.
    pub(super) counted: Option<Positions>,
    /// The history whose day `window` is being archived.
    pub(super) archiving: Option<Id>,
    /// Whether the window is kept, and has to follow later edits.
    pub(super) follows_edits: bool,
    /// Turns off the shortcut for summaries, so that a test can compare both ways.
    #[cfg(test)]
    pub(super) expands_summaries: bool,
}

/// What a query needs to know about a target. Targets with the same windows share their periods.
#[derive(Clone)]
pub struct ScopeTarget {
    /// A number that identifies the target's host, from [`host_id`].
    pub host: u64,
    /// The maintenance periods within the window, in the order in which they were added.
    pub maintenance: Arc<[MaintenancePeriod]>,
    /// The maintenance periods that are excluded from the uptime calculation.
    pub excluded: Arc<Spans>,
}

impl Scope {
    /// Creates the parameters for a history query over `window`. The query covers the current and
    /// former targets of `fleet`.
    ///
    /// # Errors
    ///
    /// Fails if, within `window`, a target has more than `EXCLUDED_MAX` maintenance periods that
    /// don't count towards uptime.
    pub fn new(window: Span, fleet: &Fleet, changes_max: usize) -> Result<Scope> {
        let catalogue = fleet.catalogue();
        let read = Span { from: window.from.before(catalogue.lookback(window.from)), ..window };
        // Ask for one more than the limit, so that exceeding the limit can be detected.
        let occurrences = catalogue.occurrences(window, EXCLUDED_MAX + 1);
        let mut targets = ByName::default();
        let mut by_coverage = BTreeMap::new();
        for target in catalogue.targets() {
            if target.removed().is_some_and(|removed| removed <= read.from) {
                continue;
            }
            let host = host_id(target, window.until);
            let scoped = match by_coverage.entry(occurrences.coverage(target)) {
                Entry::Occupied(alike) => ScopeTarget { host, ..ScopeTarget::clone(alike.get()) },
                Entry::Vacant(new) => {
                    let first = ScopeTarget::new(target, host, occurrences.periods(new.key()))?;
                    new.insert(first).clone()
                }
            };
            targets.insert(target.label.clone(), scoped);
        }
        Ok(Scope { window, read, changes_max, targets, catalogue, ..Scope::default() })
    }

    /// Creates the scope of an exact query that is made at `now`. It also reads the results just after
    /// the window.
    ///
    /// Those results can still change the states within the window, for example by showing that a
    /// dependency had failed. Including them keeps the reports for consecutive periods consistent.
    pub(super) fn exact(window: Span, fleet: &Fleet, now: Wall) -> Result<Scope> {
        let mut scope = Scope::new(window, fleet, usize::MAX)?;
        let settled_at = window.until.after(scope.catalogue.lookback(window.from));
        scope.read.until = settled_at.min(now).max(window.until);
        Ok(scope)
    }

    /// Leaves out all targets but the `wanted` ones. If their outages are needed, it also keeps the
    /// targets that can excuse those: the anchors of the agents, and all dependencies.
    pub(super) fn narrow_to(&mut self, mut wanted: Vec<Name>, needs_outages: bool) {
        let catalogue = &self.catalogue;
        if needs_outages {
            let targets = wanted.iter().filter_map(|label| catalogue.get(label));
            let agents = targets.flat_map(|target| catalogue.candidate_agents(target));
            let agents = BTreeSet::from_iter(agents.chain(self.agents.iter().flatten()));
            let anchors = agents.into_iter().flat_map(|agent| catalogue.anchors(agent));
            wanted.extend(anchors.flat_map(|(_, anchors)| anchors).cloned());
        }
        let mut kept = BTreeSet::new();
        while let Some(label) = wanted.pop() {
            let target = catalogue.get(&label).filter(|_| needs_outages);
            if kept.insert(label) {
                let parents = target.into_iter().flat_map(|target| catalogue.dependencies(target));
                wanted.extend(parents.map(|(parent, _)| parent.clone()));
            }
        }
        self.targets.retain(|label, _| kept.contains(label));
        self.is_narrow = self.targets.len() <= NARROW_MAX;
    }

    /// Returns the row of `target`, or `None` if the target is not in this scope.
    pub(super) fn row_of<'s>(
        &'s self,
        target: &'s CatalogueTarget,
    ) -> Option<RowRef<'s, &'s ScopeTarget>> {
        let scoped = self.targets.get(&target.label)?;
        Some(RowRef { target, key: scoped, host: scoped.host })
    }

    /// Iterates over the catalogue's entries for the targets in this scope.
    pub(super) fn known_targets(&self) -> impl Iterator<Item = &CatalogueTarget> {
        self.catalogue.targets().filter(|target| self.targets.contains_key(&target.label))
    }

    pub(super) fn has_agent(&self, agent: &Name) -> bool {
        self.agents.as_ref().is_none_or(|agents| agents.contains(agent))
    }
}

impl ScopeTarget {
    /// Fails if more than `EXCLUDED_MAX` of the `maintenance` periods of `target`
    /// would have to be excluded from the uptime calculation.
    fn new(
        target: &CatalogueTarget,
        host: u64,
        maintenance: Vec<MaintenancePeriod>,
    ) -> Result<ScopeTarget> {
        let excluded = maintenance.iter().filter(|period| period.window.exclude);
        let excluded: Vec<Span> = excluded.map(|period| period.span).collect();
        if excluded.len() > EXCLUDED_MAX {
            return Err(Error::new(format!(
                "{} has more than {EXCLUDED_MAX} maintenance windows to exclude; choose a shorter period with --since",
                target.label
            )));
        }
        Ok(ScopeTarget {
            host,
            maintenance: maintenance.into(),
            excluded: Arc::new(Spans::new(excluded)),
        })
    }
}

/// Returns the agents that `selection` shows or depends on, or `None` if that may be any.
pub(super) fn agents_of_selection(
    data: &Path,
    fleet: &Fleet,
    selection: &Selection,
) -> Result<Option<BTreeSet<Name>>> {
    if *selection == Selection::default() {
        return Ok(None);
    }
    let catalogue = fleet.catalogue();
    let Some(affecting) = catalogue.agents_affecting(selection) else { return Ok(None) };
    let mut agents: BTreeSet<Name> = affecting.iter().copied().cloned().collect();
    // The built-in agent shows whether a disconnection was the fault of the manager's own line.
    let current =
        fleet.agents.iter().filter(|it| it.is_built_in() || selection.has_agent(&it.name));
    agents.extend(current.map(|agent| agent.name.clone()));
    for (agent, _, dir) in replay::histories(data)? {
        // A renamed agent keeps its history under its new name.
        let names = agent_names(&dir, &agent, &catalogue);
        if selection.has_agent(&agent) || names.iter().any(|(_, name)| affecting.contains(name)) {
            agents.insert(agent);
        }
    }
    Ok(Some(agents))
}

/// Returns the agents whose records concern the site of `agent`.
pub(super) fn agents_of_site(fleet: &Fleet, agent: &Name) -> BTreeSet<Name> {
    // The built-in agent shows whether a disconnection was the fault of the manager's own line.
    let built_in = fleet.agents.iter().filter(|it| it.is_built_in()).map(|it| &it.name);
    built_in.chain([agent]).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn only_targets_with_the_same_windows_share_their_periods() {
        let text = r#"{"targets": ["a h:1", "b h:2", "db h:3"], "maintenance": [
            {"targets": ["*"], "weekly": "daily 02:00-03:00", "zone": "UTC", "exclude": true},
            {"targets": ["db"], "weekly": "daily 04:00-05:00", "zone": "UTC"}]}"#;
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        let week = Span { from: Wall(700 * 86_400_000), until: Wall(707 * 86_400_000) };
        let scope = Scope::new(week, &fleet, CHANGES_MAX).unwrap();
        let [a, b, db] =
            ["a", "b", "db"].map(|name| &scope.targets[&name.parse::<Name>().unwrap()]);
        assert!(
            Arc::ptr_eq(&a.maintenance, &b.maintenance) && Arc::ptr_eq(&a.excluded, &b.excluded)
        );
        assert_eq!([b.maintenance.len(), db.maintenance.len()], [7, 14]);
        assert_eq!([b.excluded.total_ms(), db.excluded.total_ms()], [7 * 3_600_000; 2]);
    }
}

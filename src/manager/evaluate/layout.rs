//! The structure of a fleet in indexed form: its targets, its rows (agent-target pairs), each
//! agent's anchors (targets that test its uplink), and the dependency graph.
//!
//! Agents, targets and rows each have their own index type, so that they can't be mixed up.

use std::collections::{BTreeSet, HashMap};
use std::iter::Map;
use std::net::IpAddr;
use std::ops::{Index, IndexMut, Range};
use std::sync::OnceLock;

use super::record_router::host_id;
use crate::base::sort::CompactSort;
use crate::fleet::{Catalogue, CatalogueTarget, Fleet};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{ByName, Name, Rules, Versioned, Wall};

/// An iterator over consecutive indexes of type `N`.
pub type IndexRange<N> = Map<Range<usize>, fn(usize) -> N>;

/// Defines newtypes that can index a `Vec`.
macro_rules! index_types {
    ($($(#[$about:meta])* $name:ident,)*) => {$(
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
        pub struct $name(pub usize);

        impl $name {
            /// Iterates over the indexes of `items`.
            pub fn all<T>(items: &[T]) -> IndexRange<$name> {
                (0..items.len()).map($name)
            }
        }

        impl<T> Index<$name> for Vec<T> {
            type Output = T;

            fn index(&self, index: $name) -> &T {
                &self[index.0]
            }
        }

        impl<T> IndexMut<$name> for Vec<T> {
            fn index_mut(&mut self, index: $name) -> &mut T {
                &mut self[index.0]
            }
        }
    )*};
}

index_types! {
    /// The index of an agent, in fleet file order. Agents that have left the fleet come last.
    AgentNo,
    /// The index of a target in the list of targets, which is sorted by name.
    TargetNo,
    /// The index of a row (an agent-target pair), ordered by target and then by agent.
    RowNo,
}

/// The targets of a fleet, the agents that probe them, and the dependencies between them.
#[derive(Debug, Default)]
pub struct FleetLayout {
    /// The agent of each agent-target pair, indexed by [`RowNo`].
    pub agents: Vec<AgentNo>,
    pub targets: Vec<TargetLayout>,
    target_nos: ByName<TargetNo>,
    rows_by_agent: Vec<Vec<RowNo>>,
    /// For each agent, the targets that currently test its uplink (its anchors), as indices of
    /// agent-target pairs.
    pub anchors: Vec<Vec<RowNo>>,
    /// The history of each agent's anchors (the targets used to test its uplink). Each entry is a
    /// period and the agent-target pairs that served as anchors during it.
    pub anchors_over_time: Vec<Vec<(Span, Vec<RowNo>)>>,
    /// The targets in topological order: each comes after those that it depends on.
    pub order: Vec<TargetNo>,
}

#[derive(Debug, Default)]
pub struct TargetLayout {
    pub group: Option<Name>,
    rows: Range<usize>,
    /// An identifier for the target's host, as returned by [`host_id`].
    pub host: u64,
    /// Whether an uplink outage suppresses the target's failures.
    pub uses_network: bool,
    pub rules: Versioned<Rules>,
    /// The target's IP address over time, which is `None` while it has a host name.
    pub literal: Versioned<Option<IpAddr>>,
    /// The target's current and former dependencies, each with the period in which it applied.
    pub parents: Vec<(TargetNo, Span)>,
    /// The result of [`FleetLayout::ancestors`]. Only a failure calls for it, but then every receiver does.
    ancestors: OnceLock<Vec<TargetNo>>,
    /// The periods in which the target was paused, and so excused none of its dependants.
    pub paused: Spans,
    /// The targets that depend on this one, or did so in the past.
    pub children: Vec<TargetNo>,
    /// The target's position in [`FleetLayout::order`].
    pub rank: usize,
}

impl FleetLayout {
    /// Builds the layout for `rows`, which are `(target, agent)` pairs grouped by target. Each
    /// target is given by its unique name in `catalogue`. Only dependencies that applied during
    /// `period` are included.
    pub fn new<'n>(
        fleet: &Fleet,
        catalogue: &Catalogue,
        period: Span,
        rows: impl Iterator<Item = (&'n Name, &'n Name)>,
    ) -> FleetLayout {
        let agent_names = fleet.agents.iter().map(|agent| &agent.name);
        let mut agents: HashMap<&Name, AgentNo> = agent_names.zip((0..).map(AgentNo)).collect();
        let mut layout = FleetLayout::default();
        for (target, agent) in rows {
            let target = catalogue.get(target).expect("the catalogue has every row's target");
            layout.add_row(target, period.until);
            // An agent that has left the fleet gets the next unused index.
            let next_no = AgentNo(agents.len());
            layout.agents.push(*agents.entry(agent).or_insert(next_no));
        }
        layout.rows_by_agent = vec![Vec::new(); agents.len()];
        for row in RowNo::all(&layout.agents) {
            layout.rows_by_agent[layout.agents[row]].push(row);
        }
        layout.add_dependencies(catalogue, period);
        layout.add_anchors(catalogue, &agents);
        layout.order = topological_order(&layout.targets);
        for (rank, target) in layout.order.iter().enumerate() {
            layout.targets[*target].rank = rank;
        }
        layout
    }

    /// Adds a row (an agent-target pair) for `target`. All rows of one target must be added
    /// consecutively. Adding the first row also registers the target, with the group and host that
    /// it had at time `at`.
    fn add_row(&mut self, target: &CatalogueTarget, at: Wall) {
        let row = self.agents.len();
        if !self.target_nos.contains_key(&target.label) {
            self.target_nos.insert(target.label.clone(), TargetNo(self.targets.len()));
            self.targets.push(TargetLayout {
                group: target.group_at(at).cloned(),
                rows: row..row,
                host: host_id(target, at),
                uses_network: target.used_network_at(at),
                rules: Versioned::clone(&target.rules),
                literal: target.literal_addresses(),
                paused: target.paused(),
                ..Default::default()
            });
        }
        self.targets.last_mut().expect("the row's target has been added").rows.end = row + 1;
    }

    /// Records each agent's current and former anchors (the targets that test its uplink). All rows
    /// must already have been added.
    fn add_anchors(&mut self, catalogue: &Catalogue, agents: &HashMap<&Name, AgentNo>) {
        self.anchors = vec![Vec::new(); agents.len()];
        self.anchors_over_time = vec![Vec::new(); agents.len()];
        for (name, &agent) in agents {
            for (era, anchors) in catalogue.anchors(name) {
                let rows: Vec<RowNo> =
                    anchors.iter().filter_map(|anchor| self.row(agent, anchor)).collect();
                if era.is_ongoing() {
                    self.anchors[agent].clone_from(&rows);
                }
                self.anchors_over_time[agent].push((era, rows));
            }
        }
    }

    /// Adds the dependencies between targets that applied at any time during `period`. Current
    /// dependencies take precedence over former ones, so that the graph stays acyclic.
    fn add_dependencies(&mut self, catalogue: &Catalogue, period: Span) {
        let mut edges = Vec::new();
        for entry in catalogue.targets() {
            let Some(target) = self.target_nos.get(&entry.label) else { continue };
            for (parent, span) in catalogue.dependencies(entry) {
                let parent = self.target_index(parent).filter(|_| span.overlaps(period));
                edges.extend(parent.map(|parent| (*target, parent, span)));
            }
        }

        let is_former = |span: &Span| !span.is_ongoing();
        edges.compact_sort_by_key(|(.., span)| is_former(span));
        for (target, parent, span) in edges {
            // Skip a former dependency that would form a cycle with those added so far.
            if !is_former(&span)
                || (parent != target && !self.upstream(parent, |_| true).contains(&target))
            {
                self.targets[target].parents.push((parent, span));
                self.targets[parent].children.push(target);
            }
        }
    }

    /// Returns the target's current dependencies.
    pub fn parents(&self, target: TargetNo) -> impl Iterator<Item = TargetNo> {
        let parents = self.targets[target].parents.iter();
        parents.filter(|(_, span)| span.is_ongoing()).map(|(parent, _)| *parent)
    }

    /// Returns the targets that `target` currently depends on, directly or not.
    pub fn ancestors(&self, target: TargetNo) -> &[TargetNo] {
        let find = || Vec::from_iter(self.upstream(target, Span::is_ongoing));
        self.targets[target].ancestors.get_or_init(find)
    }

    /// Returns the direct and indirect dependencies of `target`, following those whose period `counts`.
    fn upstream(&self, target: TargetNo, counts: fn(Span) -> bool) -> BTreeSet<TargetNo> {
        let mut found = BTreeSet::new();
        let mut pending = vec![target];
        while let Some(target) = pending.pop() {
            for &(parent, span) in &self.targets[target].parents {
                if counts(span) && found.insert(parent) {
                    pending.push(parent);
                }
            }
        }
        found
    }

    pub fn target_index(&self, target: &Name) -> Option<TargetNo> {
        self.target_nos.get(target).copied()
    }

    pub fn rows_of(&self, target: TargetNo) -> IndexRange<RowNo> {
        self.targets[target].rows.clone().map(RowNo)
    }

    pub fn rows_of_agent(&self, agent: AgentNo) -> &[RowNo] {
        &self.rows_by_agent[agent]
    }

    pub fn target_of(&self, row: RowNo) -> TargetNo {
        TargetNo(self.targets.partition_point(|target| target.rows.end <= row.0))
    }

    /// Returns the index of this agent-target pair, or `None` if the agent doesn't probe the
    /// target.
    pub fn row(&self, agent: AgentNo, target: &Name) -> Option<RowNo> {
        self.rows_of(self.target_index(target)?).find(|row| self.agents[*row] == agent)
    }
}

/// Orders the targets so that each comes after the targets that it depends on.
///
/// The graph must be acyclic, which fleet file validation guarantees.
fn topological_order(targets: &[TargetLayout]) -> Vec<TargetNo> {
    let mut order = Vec::new();
    let mut is_listed = vec![false; targets.len()];
    for target in TargetNo::all(targets) {
        // Use depth-first search with an explicit stack, because a dependency chain can be too long
        // for recursion.
        let mut stack = vec![target];
        while let Some(&top) = stack.last() {
            let unlisted = targets[top.0].parents.iter().find(|(parent, _)| !is_listed[*parent]);
            if let Some((parent, _)) = unlisted {
                stack.push(*parent);
                continue;
            }
            stack.pop();
            if !is_listed[top] {
                is_listed[top] = true;
                order.push(top);
            }
        }
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_ordered_after_their_parents() {
        let order = |parents: &[Vec<usize>]| {
            let target = |parents: &Vec<usize>| TargetLayout {
                parents: parents.iter().map(|parent| (TargetNo(*parent), Span::ALL)).collect(),
                ..TargetLayout::default()
            };
            let order = topological_order(&parents.iter().map(target).collect::<Vec<_>>());
            order.into_iter().map(|target| target.0).collect::<Vec<usize>>()
        };
        assert_eq!(order(&[]), []);
        assert_eq!(order(&[vec![], vec![], vec![]]), [0, 1, 2]);
        assert_eq!(order(&[vec![2], vec![], vec![1]]), [1, 2, 0]);
        assert_eq!(order(&[vec![3, 1], vec![2], vec![], vec![2]]), [2, 3, 1, 0]);
        // The longest chain that a fleet file can hold.
        let mut chain: Vec<Vec<usize>> = (1..100_000).map(|parent| vec![parent]).collect();
        chain.push(vec![]);
        assert!(order(&chain).into_iter().eq((0..100_000).rev()));
    }
}

//! Which rows and targets a fleet has, which of them tell of an agent's uplink, and what depends on what. Each
//! kind of number has a type of its own, so that none is taken for another.

use std::collections::{BTreeSet, HashMap};
use std::iter::Map;
use std::ops::{Index, IndexMut, Range};

use super::record_router::host_no;
use crate::model::config::{Fleet, FleetTarget};
use crate::model::maintenance::Span;
use crate::model::{ByName, Name, Rules, Timed};

/// Numbers that follow each other.
pub type Numbering<N> = Map<Range<usize>, fn(usize) -> N>;

macro_rules! numbers {
    ($($(#[$about:meta])* $name:ident,)*) => {$(
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
        pub struct $name(pub usize);

        impl $name {
            /// The numbers of all these.
            pub fn all<T>(of: &[T]) -> Numbering<$name> {
                (0..of.len()).map($name)
            }
        }

        impl<T> Index<$name> for Vec<T> {
            type Output = T;

            fn index(&self, no: $name) -> &T {
                &self[no.0]
            }
        }

        impl<T> IndexMut<$name> for Vec<T> {
            fn index_mut(&mut self, no: $name) -> &mut T {
                &mut self[no.0]
            }
        }
    )*};
}

numbers! {
    /// In the fleet's order. Those that have left it follow.
    AgentNo,
    /// By name.
    TargetNo,
    /// By target, then agent.
    RowNo,
}

#[derive(Debug, Default)]
pub struct Plan {
    /// The agent of each row. Agents are numbered as in the fleet; those that have left it follow.
    pub agents: Vec<AgentNo>,
    pub targets: Vec<PlannedTarget>,
    target_nos: ByName<TargetNo>,
    /// Of each agent: the rows that the fleet file names as its anchors.
    pub anchors: Vec<Vec<RowNo>>,
    /// The same for each time in which it had any.
    pub anchors_over_time: Vec<Vec<(Span, Vec<RowNo>)>>,
    /// The targets, each after those it depends on.
    pub order: Vec<TargetNo>,
}

#[derive(Debug, Default)]
pub struct PlannedTarget {
    pub group: Option<Name>,
    rows: Range<usize>,
    /// As [`host_no`] says.
    pub host: u64,
    pub rules: Timed<Rules>,
    /// What it depends on, or did before, and when; and what depends on it.
    pub parents: Vec<(TargetNo, Span)>,
    pub children: Vec<TargetNo>,
    /// Its place in [`Plan::order`].
    pub rank: usize,
}

impl Plan {
    /// For these rows of a fleet, a target's next to each other: its name and its agent's.
    pub fn new<'n>(fleet: &Fleet, rows: impl Iterator<Item = (&'n Name, &'n Name)>) -> Plan {
        let listed = fleet.targets.iter().chain(fleet.former_causes());
        let listed: HashMap<&Name, &FleetTarget> = listed.map(|t| (&t.name, t)).collect();
        let known = fleet.agents.iter().map(|agent| &agent.name);
        let mut agents: HashMap<&Name, AgentNo> = known.zip((0..).map(AgentNo)).collect();
        let mut plan = Plan::default();
        for (target, agent) in rows {
            plan.add_row(fleet, listed[target]);
            let next = AgentNo(agents.len());
            plan.agents.push(*agents.entry(agent).or_insert(next));
        }
        plan.add_dependencies(fleet, &listed);
        plan.add_anchors(fleet, &agents);
        plan.order = parents_first(&plan.targets);
        (0..).zip(&plan.order).for_each(|(rank, target)| plan.targets[*target].rank = rank);
        plan
    }

    /// Adds a row to its target, which is the latest one or new.
    fn add_row(&mut self, fleet: &Fleet, target: &FleetTarget) {
        let row = self.agents.len();
        if !self.target_nos.contains_key(&target.name) {
            self.target_nos.insert(target.name.clone(), TargetNo(self.targets.len()));
            let (host, rules) = (host_no(target), fleet.rules_over_time(target));
            let (rows, group) = (row..row, target.group.clone());
            self.targets.push(PlannedTarget { group, rows, host, rules, ..Default::default() });
        }
        self.targets.last_mut().expect("as above").rows.end = row + 1;
    }

    fn add_anchors(&mut self, fleet: &Fleet, agents: &HashMap<&Name, AgentNo>) {
        self.anchors = vec![Vec::new(); agents.len()];
        self.anchors_over_time = vec![Vec::new(); agents.len()];
        for (name, &agent) in agents {
            for (era, anchors) in fleet.anchors_over_time(name) {
                let rows: Vec<RowNo> =
                    anchors.iter().filter_map(|of| self.row(agent, of)).collect();
                if era.until == Span::ALL.until {
                    self.anchors[agent].clone_from(&rows);
                }
                self.anchors_over_time[agent].push((era, rows));
            }
        }
    }

    fn add_dependencies(&mut self, fleet: &Fleet, listed: &HashMap<&Name, &FleetTarget>) {
        let (mut now, mut earlier) = (Vec::new(), Vec::new());
        for (name, target) in &self.target_nos {
            for (parent, span) in fleet.dependencies(listed[name]) {
                let list = if span.until == Span::ALL.until { &mut now } else { &mut earlier };
                list.extend(self.target_no(parent).map(|parent| (*target, parent, span)));
            }
        }
        now.into_iter().for_each(|(target, parent, span)| self.depend(target, parent, span));
        for (target, parent, span) in earlier {
            // With those of now, it could form a circle.
            if !self.leads_to(parent, target) {
                self.depend(target, parent, span);
            }
        }
    }

    fn depend(&mut self, target: TargetNo, parent: TargetNo, span: Span) {
        self.targets[target].parents.push((parent, span));
        self.targets[parent].children.push(target);
    }

    /// Whether a target is another one, or depends on it by any number of others.
    fn leads_to(&self, target: TargetNo, other: TargetNo) -> bool {
        let (mut seen, mut next) = (BTreeSet::new(), vec![target]);
        while let Some(target) = next.pop() {
            if target == other {
                return true;
            }
            if seen.insert(target) {
                next.extend(self.targets[target].parents.iter().map(|(parent, _)| *parent));
            }
        }
        false
    }

    /// What a target depends on now.
    pub fn parents(&self, target: TargetNo) -> impl Iterator<Item = TargetNo> {
        let parents = self.targets[target].parents.iter();
        parents.filter(|(_, span)| span.until == Span::ALL.until).map(|(parent, _)| *parent)
    }

    pub fn target_no(&self, target: &Name) -> Option<TargetNo> {
        self.target_nos.get(target).copied()
    }

    pub fn rows_of(&self, target: TargetNo) -> Numbering<RowNo> {
        self.targets[target].rows.clone().map(RowNo)
    }

    pub fn target_of(&self, row: RowNo) -> TargetNo {
        TargetNo(self.targets.partition_point(|target| target.rows.end <= row.0))
    }

    /// The row of a target as an agent sees it.
    pub fn row(&self, agent: AgentNo, target: &Name) -> Option<RowNo> {
        self.rows_of(self.target_no(target)?).find(|row| self.agents[*row] == agent)
    }
}

/// The targets so that each comes after its parents. No fleet file may have a circle.
fn parents_first(targets: &[PlannedTarget]) -> Vec<TargetNo> {
    let (mut order, mut is_listed) = (Vec::new(), vec![false; targets.len()]);
    for target in TargetNo::all(targets) {
        // Each waits for the one above it. They may be too many for recursion.
        let mut waiting = vec![target];
        while let Some(&last) = waiting.last() {
            match targets[last.0].parents.iter().find(|(parent, _)| !is_listed[*parent]) {
                Some((parent, _)) => waiting.push(*parent),
                None => {
                    waiting.pop();
                    if !std::mem::replace(&mut is_listed[last], true) {
                        order.push(last);
                    }
                }
            }
        }
    }
    order
}

#[cfg(test)]
mod tests;

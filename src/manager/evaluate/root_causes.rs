//! Finds out which dependencies made a target unreachable, and for which part of that time.
//!
//! A *root cause* is a direct or indirect dependency that was down itself, and not only unreachable. A
//! target also counts as unreachable just before its cause is seen to fail, and while it starts afterwards.
//! That time goes to the nearest failure.

use std::collections::BTreeMap;

use super::fleet_timelines::FleetTimelines;
use super::health::State;
use super::layout::{FleetLayout, TargetLayout, TargetNo};
use super::suppression::{suppressions, while_needed};
use super::timeline::periods_in;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// The periods that each root cause explains. They overlap where several were down at once.
pub type RootCauses = BTreeMap<TargetNo, Spans>;

/// Divides the time in which `target` was unreachable among its root causes.
pub fn root_causes(
    layout: &FleetLayout,
    timelines: &FleetTimelines,
    target: TargetNo,
) -> RootCauses {
    let mut known = BTreeMap::new();
    add_causes(layout, timelines, target, &mut known);
    known.remove(&target).unwrap_or_default()
}

/// Adds the root causes of `target` and of its dependencies to those that are `known`.
fn add_causes(
    layout: &FleetLayout,
    timelines: &FleetTimelines,
    target: TargetNo,
    known: &mut BTreeMap<TargetNo, RootCauses>,
) {
    let timeline = timelines.target(target);
    let unreachable = periods_in(&timeline.changes, &[State::Unreachable]);
    if unreachable.is_empty() || known.contains_key(&target) {
        return;
    }

    let TargetLayout { parents, rules, uses_network, .. } = &layout.targets[target];
    let mut causes = RootCauses::new();
    for &(parent, era) in parents {
        let seen = timelines.target(parent);
        let mut outages = suppressions(seen, |at| layout.targets[parent].rules.at(at).interval);
        if *uses_network {
            outages = while_needed(&outages, timeline, rules);
        }
        let needed = Spans::from_iter(outages.iter().filter_map(|outage| outage.span.overlap(era)));

        add_causes(layout, timelines, parent, known);
        let own = periods_in(&seen.changes, &[State::Down]);
        for (cause, periods) in known.get(&parent).into_iter().flatten().chain([(&parent, &own)]) {
            let explained = causes.entry(*cause).or_default();
            periods.intersection(&needed).iter().for_each(|span| explained.insert(span));
        }
    }
    known.insert(target, distribute(&unreachable, causes));
}

/// Limits the `causes` to the `unreachable` time, and gives the rest of that time to the nearest ones.
fn distribute(unreachable: &Spans, mut causes: RootCauses) -> RootCauses {
    let failures = Spans::from_iter(causes.values().flat_map(Spans::iter));
    let gaps = unreachable.clone().without(&failures);
    let failures = Vec::from(failures);
    for periods in causes.values_mut() {
        let nearby = gaps
            .iter()
            .filter(|gap| nearest_moment(&failures, *gap).is_some_and(|at| periods.contains(at)));
        *periods = Spans::from_iter(periods.intersection(unreachable).iter().chain(nearby));
    }
    causes
}

/// Returns the moment within the sorted `failures` that is closest to `gap`, preferring an earlier one.
fn nearest_moment(failures: &[Span], gap: Span) -> Option<Wall> {
    let (earlier, later) = failures.split_at(failures.partition_point(|it| it.from < gap.from));
    let before = earlier.last().map(|it| (gap.from.since(it.until), it.until.offset_by(-1)));
    let after = later.first().map(|it| (it.from.since(gap.until), it.from));
    before.into_iter().chain(after).min().map(|(_, at)| at)
}

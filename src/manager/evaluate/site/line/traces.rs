//! The paths that an agent has traced during faults.

use std::time::Duration;

use crate::base::json::object_fields;
use crate::model::Wall;
use crate::model::line::{HOPS_MAX, Hop};
use crate::model::maintenance::Span;

/// How long after the end of a problem its trace may still be running.
const TRACED_WITHIN: Duration = Duration::from_secs(30);

/// The hops that replied to a trace, and the time at which it was recorded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatedTrace {
    pub at: Wall,
    pub hops: Vec<Hop>,
}

times!(DatedTrace: at; hops);

object_fields!(DatedTrace: at, hops);

/// Returns the hops of the first of `traces` that was made during `span`, or none if there is no such
/// trace. Those of a routing loop end with the first router that repeats.
pub fn trace_during<'t>(traces: impl Iterator<Item = &'t DatedTrace>, span: Span) -> &'t [Hop] {
    let until = span.until.after(TRACED_WITHIN);
    let during = traces.filter(|trace| Span { until, ..span }.contains(trace.at));
    let hops: &[Hop] = during.min_by_key(|trace| trace.at).map_or(&[], |trace| &trace.hops);
    // On a path with branches of different lengths, a router can reply twice without a loop.
    let is_endless = hops.last().is_some_and(|last| last.hop == HOPS_MAX);
    if !is_endless && loop_start(hops).is_none() {
        return hops;
    }
    (1..hops.len()).map(|end| &hops[..end]).find(|part| loop_start(part).is_some()).unwrap_or(hops)
}

/// Returns the hop to which the last of `hops` has returned, if any. Some routers reply at two distances
/// in a row, which is no loop.
fn loop_start(hops: &[Hop]) -> Option<&Hop> {
    let [earlier @ .., _, last] = hops else { return None };
    earlier.iter().find(|hop| hop.address == last.address)
}

/// Describes where a trace ended, as in `the path ends after hop 4, 198.51.100.9`.
pub fn describe_trace(hops: &[Hop]) -> Option<String> {
    let start = loop_start(hops);
    let Hop { hop, address } = start.or(hops.last())?;
    let reason = if start.is_some() { ", where a routing loop begins" } else { "" };
    Some(format!("the path ends after hop {hop}, {address}{reason}"))
}

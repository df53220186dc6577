//! Looks up why a target was down, without building a whole report.

use std::path::Path;
use std::sync::Arc;

use super::report::ProbeCounts;
use super::scope::Scope;
use super::window::HistoryWindow;
use crate::base::error::Result;
use crate::model::config::Fleet;
use crate::model::maintenance::Span;
use crate::model::{Failure, Name, Wall};

/// Returns the failure that began each of the `outages` of `target`, or `None` if its records are
/// gone or not yet written. The outages must be sorted.
///
/// Only the records around the start of an outage are read, and only once if outages share them.
pub(crate) fn causes(
    data: &Path,
    fleet: &Arc<Fleet>,
    target: &Name,
    outages: &[Span],
    now: Wall,
) -> Result<Vec<Option<Failure>>> {
    let selection =
        fleet.select(&[target.as_str().parse().expect("every name is a valid pattern")]);
    let lookback = fleet.lookback();
    let mut found = Vec::new();
    for nearby in outages.chunk_by(|a, b| b.from.since(a.from) <= lookback * 2) {
        let until = nearby[nearby.len() - 1].from.offset_by(1);
        let scope = Scope::new(Span { until, ..nearby[0] }, fleet, usize::MAX)?.for_report(now);
        let mut scope = scope.narrowed(data, fleet, &selection)?;
        scope.targets.retain(|name, _| name == target);
        scope.skips_later_records = true;
        let history: HistoryWindow<ProbeCounts> = HistoryWindow::evaluate(data, fleet, scope)?;

        for outage in nearby {
            let rows = history.agents_of(target).flat_map(|agent| history.rows_of(target, agent));
            let causes = rows.flat_map(|row| &row.causes).filter(|(at, _)| *at < outage.until);
            let closest = causes.min_by_key(|(at, _)| at.0.abs_diff(outage.from.0));
            found.push(closest.map(|(_, failure)| failure.clone()));
        }
    }
    Ok(found)
}

//! Looks up why a target was down, without building a whole report.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::report::ProbeCounts;
use super::scope::Scope;
use super::window::HistoryWindow;
use crate::base::error::Result;
use crate::model::config::Fleet;
use crate::model::maintenance::Span;
use crate::model::{Failure, Name, Wall};

/// Returns the failure that began the `outage` of `target`, or `None` if its records are gone or
/// not yet written. Only its agents' records around the start of the outage are read.
pub(crate) fn cause(
    data: &Path,
    fleet: &Arc<Fleet>,
    target: &Name,
    outage: Span,
    now: Wall,
) -> Result<Option<Failure>> {
    let start = Span { from: outage.from, until: outage.from.after(Duration::from_millis(1)) };
    let selection =
        fleet.select(&[target.as_str().parse().expect("every name is a valid pattern")]);
    let scope = Scope::new(start, fleet, usize::MAX)?.for_report(now);
    let mut scope = scope.narrowed(data, fleet, &selection)?;
    scope.targets.retain(|name, _| name == target);
    scope.skips_later_records = true;
    let history: HistoryWindow<ProbeCounts> = HistoryWindow::evaluate(data, fleet, scope)?;

    let rows = history.agents_of(target).flat_map(|agent| history.rows_of(target, agent));
    let causes = rows.flat_map(|row| &row.causes).filter(|(at, _)| *at < outage.until);
    let closest = causes.min_by_key(|(at, _)| at.0.abs_diff(outage.from.0));
    Ok(closest.map(|(_, failure)| failure.clone()))
}

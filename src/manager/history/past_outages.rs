//! Looks up past outages and their causes, without building a whole report.

use std::path::Path;
use std::sync::Arc;

use super::scope::{Scope, agents_of_selection};
use super::statistics::ProbeCounts;
use super::window::{HistoryWindow, closest_cause, oldest};
use crate::base::error::Result;
use crate::fleet::{Fleet, Selection};
use crate::manager::runtime::Core;
use crate::model::maintenance::{Pattern, Span};
use crate::model::{Failure, Name, Wall};

/// Reads the timelines of `selection` within `window`. Returns `None` if nothing in that window is older
/// than `known_from`.
pub fn timelines(
    core: &Core,
    window: Span,
    selection: &Selection,
    known_from: Wall,
) -> Result<Option<HistoryWindow<ProbeCounts>>> {
    let fleet = core.fleet();
    let from = window.from.max(oldest(core.data(), &fleet.catalogue()).unwrap_or_default());
    if from >= known_from.min(window.until) {
        return Ok(None);
    }
    let scope = Scope::exact(Span { from, ..window }, &fleet, core.now())?;
    let agents = agents_of_selection(core.data(), &fleet, selection)?;
    let mut timelines = HistoryWindow::evaluate(core.data(), &fleet, Scope { agents, ..scope })?;
    timelines.connections.extend(core.site_contexts(core.now()));
    Ok(Some(timelines))
}

/// Returns the failure that began each of the `outages` of `target`, or `None` if its records are
/// gone or not yet written. The outages must be sorted.
///
/// Only the records around the start of an outage are read, and only once if outages share them.
pub fn causes(
    data: &Path,
    fleet: &Arc<Fleet>,
    target: &Name,
    outages: &[Span],
    now: Wall,
) -> Result<Vec<Option<Failure>>> {
    let agents = agents_of_selection(data, fleet, &fleet.select(&[Pattern::of_target(target)]))?;
    let lookback = fleet.lookback();
    let mut found = Vec::new();
    for nearby in outages.chunk_by(|a, b| b.from.since(a.from) <= lookback * 2) {
        let until = nearby[nearby.len() - 1].from.offset_by(1);
        let scope = Scope::exact(Span { until, ..nearby[0] }, fleet, now)?;
        let mut scope = Scope { agents: agents.clone(), ..scope };
        scope.targets.retain(|name, _| name == target);
        let history: HistoryWindow<ProbeCounts> = HistoryWindow::evaluate(data, fleet, scope)?;

        for outage in nearby {
            let rows = history.agents_of(target).flat_map(|agent| history.rows_of(target, agent));
            found.push(closest_cause(rows.flat_map(|row| &row.causes), *outage));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::manager::store::replay::tests::made::{self, NOW, ago};
    use crate::model::{Epoch, FailureKind, Id};

    /// The fleet has no configuration history, so a report would read all later records.
    #[test]
    fn the_cause_of_an_outage_is_not_searched_for_long_after_its_start() {
        let text = r#"{"agents":[{"name":"attic","address":"h:1"}],
            "targets":[{"name":"web","address":"w:80","interval":"10s"}]}"#;
        let fleet = Arc::new(parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap());
        let outage = Span { from: ago(86_400_000), until: NOW };
        for (first, expected) in [(outage.from, Some(FailureKind::Refused)), (ago(60_000), None)] {
            let data = tempfile::tempdir().unwrap();
            made::called(data.path(), Id(7), "attic");
            // Each record gets its own segment, because only whole segments are skipped.
            let mut history = made::epoch(data.path(), Id(7), 1, Epoch(1), 1);
            for at in (0..5).map(|step| first.offset_by(step * 10_000)) {
                history.put(at, made::result("web", at, false));
            }
            made::note(data.path());
            let found = causes(data.path(), &fleet, &made::name("web"), &[outage], NOW).unwrap();
            assert_eq!(found[0].as_ref().map(|failure| failure.why), expected, "{first:?}");
        }
    }
}

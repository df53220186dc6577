//! Prunes the catalogue. An entry is dropped once no record, archived day or daily statistic refers to it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::older_formats::days::DailyStats;
use crate::base::error::Result;
use crate::manager::runtime::Core;
use crate::manager::store::archive::ArchiveDir;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::replay;
use crate::model::Wall;

/// How long to keep a catalogue entry even if it looks unused, because agents may still hold
/// results that refer to it.
const KEPT_FOR: Duration = Duration::from_secs(400 * 86_400);

/// Drops unused entries from the catalogue of past fleet configurations. On failure, logs the error
/// and keeps all entries.
pub(crate) fn prune_catalogue(core: &Arc<Core>) {
    let horizon = core.now().before(KEPT_FOR);
    if core.fleet().catalogue.pruned(horizon, core.now()).is_none() {
        return;
    }
    let outcome = DailyStats::read(core.data(), &core.fleet().catalogue).and_then(|days| {
        let oldest = oldest_record(core.data())?.min(days.oldest());
        core.prune_catalogue(horizon.min(oldest))
    });
    core.report_if_failed(outcome);
}

/// Returns the time of the oldest record or archived day, or [`Wall::LAST`] if there is none.
pub(super) fn oldest_record(data: &Path) -> Result<Wall> {
    let mut oldest = Wall::LAST;
    for (agent, id, dir) in replay::histories(data)? {
        let clocks = Clocks::load(data, &agent, id)?;
        for segment in replay::epochs(&dir)?.concat() {
            oldest = oldest.min(replay::segment_start(&dir, &segment, &clocks).unwrap_or(oldest));
        }
    }
    for id in ArchiveDir::ids(data)? {
        let days = ArchiveDir::new(data, id).days()?;
        oldest = days.first().map_or(oldest, |day| oldest.min(day.span().from));
    }
    Ok(oldest)
}

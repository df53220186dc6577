//! Saves the outage timeline of each site (an agent's host and network) before the underlying
//! records are deleted. This is only needed if the manager runs without `--http`.
//!
//! With `--http`, [`super::trends`] keeps the timelines in memory and saves them. Otherwise,
//! computing the timelines requires an expensive replay of all records. This module therefore saves
//! the timelines rarely, and only once the stored records have reached half of their size limit.

use std::sync::Arc;
use std::time::Duration;

use super::scope::Scope;
use super::trends::CHANGES_MAX;
use super::window::HistoryWindow;
use crate::base::error::Result;
use crate::manager::runtime::Core;
use crate::model::Wall;
use crate::model::maintenance::Span;
use crate::model::stats::ResultAccumulator;
use crate::model::stats::charts::Series;
use crate::sys::clock;
use crate::sys::threads::{self, STACK_BYTES};

/// How long after startup to wait before the first replay of the stored records, so that agents
/// have time to deliver their backlogs.
const FIRST_DELAY: Duration = Duration::from_secs(60);
const PAUSE_MIN: Duration = Duration::from_secs(3600);
/// The minimum pause between two replays of the stored records, as a multiple of the previous
/// replay's duration.
const PAUSE_FACTOR: u32 = 200;

/// A result accumulator that discards all results, because site timelines don't need probe
/// statistics.
#[derive(Default)]
struct NoStatistics;

impl ResultAccumulator for NoStatistics {
    fn add(&mut self, _at: Wall, _now: Wall, _answered_us: Option<u64>, _is_estimate: bool) {}
}

/// Spawns the thread that periodically saves the outage timeline of each agent's site.
pub(crate) fn start(core: &Arc<Core>) -> Result<()> {
    let core = Arc::clone(core);
    threads::start("sites", STACK_BYTES, move || run(&core))?;
    Ok(())
}

fn run(core: &Core) {
    clock::sleep(FIRST_DELAY);
    loop {
        let started = clock::mono();
        if let Err(error) = save_if_needed(core) {
            core.report_failure(error.to_string());
        }
        clock::sleep(PAUSE_MIN.max(clock::mono().since(started) * PAUSE_FACTOR));
    }
}

/// Saves the outage history of each agent's site, so that it outlives the records from which it is
/// computed. Does nothing until the stored records reach half of their size limit.
pub(super) fn save_if_needed(core: &Core) -> Result<()> {
    if core.fleet_path().is_none() || !core.is_history_half_full()? {
        return Ok(());
    }
    let fleet = core.fleet();
    let now = core.now();
    let window = Span { from: Series::Days.begins(now), until: now };
    let scope = Scope::new(window, &fleet, CHANGES_MAX)?;
    let mut history: HistoryWindow<NoStatistics> =
        HistoryWindow::read(core.data(), &fleet, scope, now, |_, _, _, _| {})?;
    history.update_timelines(now);
    history.connections.extend(core.site_contexts(now));
    history.sites_to_save(now).save(core.data())
}

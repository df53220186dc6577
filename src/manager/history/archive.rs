//! Saves the timelines of targets (`days.json`) and sites (`sites.json`), so that they outlive the
//! records from which they are computed.
//!
//! The thread of `trends` does that, at most once an hour. With `--http`, it has the timelines in
//! memory. Otherwise, computing them requires an expensive replay of all records, so it does that only
//! once the stored records have reached half of their size limit.

use std::path::Path;

use super::daily_stats::{DailyStats, Days};
use super::scope::Scope;
use super::sites::SavedSites;
use super::window::HistoryWindow;
use crate::base::error::Result;
use crate::manager::runtime::Core;
use crate::model::maintenance::Span;
use crate::model::stats::ResultAccumulator;
use crate::model::stats::charts::Series;
use crate::model::{Name, Wall};

/// The maximum number of state changes kept per agent and target. Without a limit, an agent could
/// exhaust memory.
pub(super) const CHANGES_MAX: usize = 1_000;

/// A snapshot of the timelines, which can be written to disk without holding a lock.
pub(super) struct Archive {
    days: DailyStats,
    sites: SavedSites,
}

impl Archive {
    /// Brings `history` up to date and takes its timelines. `days` returns a target's daily probe
    /// counts.
    ///
    /// # Errors
    ///
    /// Fails while the saved timelines can't be read, because the archive would replace them with
    /// what little the remaining records show.
    pub fn new<C: ResultAccumulator>(
        core: &Core,
        history: &mut HistoryWindow<C>,
        days: impl Fn(&HistoryWindow<C>, &Name) -> Days,
    ) -> Result<Archive> {
        if history.lacks_saved {
            set_aside_damaged(core.data())?;
            history.read_saved()?;
        }
        let now = core.now();
        history.update_timelines(now);
        history.connections.extend(core.site_contexts(now));
        Ok(Archive {
            days: history.days_to_save(now, days).with_current_labels(&core.fleet().catalogue()),
            sites: history.sites_to_save(now),
        })
    }

    /// Writes both files, even if the first one fails.
    pub fn save(&self, data: &Path) -> Result<()> {
        self.days.save(data).and(self.sites.save(data))
    }
}

/// Sets aside the files of the archive that are damaged. See
/// [`StateFile::load`](crate::sys::files::StateFile::load).
pub(super) fn set_aside_damaged(data: &Path) -> Result<()> {
    let days = DailyStats::file(data).load::<DailyStats>().map(drop);
    days.and(SavedSites::set_aside_damaged(data))
}

/// A result accumulator that discards all results, because timelines don't need probe statistics.
#[derive(Default)]
struct NoStatistics;

impl ResultAccumulator for NoStatistics {
    fn add(&mut self, _at: Wall, _now: Wall, _answered_us: Option<u64>, _is_estimate: bool) {}
}

/// Replays the stored records and saves the archive, once they reach half of their size limit.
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
    Archive::new(core, &mut history, |history, target| history.saved.days(target, Days::new()))?
        .save(core.data())
}

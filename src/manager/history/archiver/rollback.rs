//! Writes the [older formats](crate::manager::history::older_formats), from the archive and the records
//! after it.
//!
//! The thread of `trends` does that, at most once an hour. With `--http`, it has the timelines in
//! memory. Otherwise it reads them, but only once retention is about to delete records.

use std::path::Path;

use crate::base::error::Result;
use crate::manager::history::archive::figures::NoStatistics;
use crate::manager::history::older_formats::days::{DailyStats, Days};
use crate::manager::history::older_formats::sites::SavedSites;
use crate::manager::history::scope::Scope;
use crate::manager::history::window::HistoryWindow;
use crate::manager::runtime::Core;
use crate::model::Name;
use crate::model::maintenance::Span;
use crate::model::stats::ResultAccumulator;
use crate::model::stats::charts::Series;

/// The maximum number of state changes kept per agent and target. Without a limit, an agent could
/// exhaust memory.
pub(crate) const CHANGES_MAX: usize = 1_000;

/// A snapshot of the timelines, which can be written to disk without holding a lock.
pub(crate) struct OlderFiles {
    days: DailyStats,
    sites: SavedSites,
}

impl OlderFiles {
    /// Brings `history` up to date and takes its timelines. `days` returns a target's daily probe
    /// counts.
    ///
    /// # Errors
    ///
    /// Fails while the saved timelines can't be read, because saving would replace them with
    /// what little the remaining records show.
    pub fn new<C: ResultAccumulator>(
        core: &Core,
        history: &mut HistoryWindow<C>,
        days: impl Fn(&HistoryWindow<C>, &Name) -> Days,
    ) -> Result<OlderFiles> {
        if history.lacks_saved {
            set_aside_damaged(core.data())?;
            history.read_saved()?;
        }
        let now = core.now();
        history.update_timelines(now);
        history.connections.extend(core.site_contexts(now));
        Ok(OlderFiles {
            days: history.days_to_save(now, days).with_current_labels(&core.fleet().catalogue()),
            sites: history.sites_to_save(now),
        })
    }

    /// Writes both files, even if the first one fails.
    pub fn save(&self, data: &Path) -> Result<()> {
        self.days.save(data).and(self.sites.save(data))
    }
}

/// Sets aside the files that are damaged. See
/// [`StateFile::load`](crate::sys::files::StateFile::load).
pub(crate) fn set_aside_damaged(data: &Path) -> Result<()> {
    let days = DailyStats::file(data).load::<DailyStats>().map(drop);
    days.and(SavedSites::set_aside_damaged(data))
}

/// Reads the history and saves the files, once the records reach half of their size limit.
pub(crate) fn save_if_needed(core: &Core) -> Result<()> {
    if core.fleet_path().is_none() || !core.is_history_half_full()? {
        return Ok(());
    }
    let fleet = core.fleet();
    let now = core.now();
    let window = Span { from: Series::Days.begins(now), until: now };
    let scope = Scope::new(window, &fleet, CHANGES_MAX)?;
    let mut history: HistoryWindow<NoStatistics> =
        HistoryWindow::read(core.data(), &fleet, scope, now, |_, _, _, _| {})?;
    OlderFiles::new(core, &mut history, |history, target| history.saved.days(target, Days::new()))?
        .save(core.data())
}

//! Writes the [older formats](crate::manager::history::older_formats).
//!
//! With `--http`, they come from the timelines in memory. Otherwise the archiver writes them with each day.

use std::path::Path;

use crate::base::error::Result;
use crate::manager::history::archive::figures::NoStatistics;
use crate::manager::history::older_formats::days::{DailyStats, Days};
use crate::manager::history::older_formats::sites::SavedSites;
use crate::manager::history::scope::{CHANGES_MAX, Scope};
use crate::manager::history::window::HistoryWindow;
use crate::manager::history::year;
use crate::manager::runtime::Core;
use crate::model::Name;
use crate::model::stats::ResultAccumulator;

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

/// Saves the last year of the archive, and of the records after it.
pub(crate) fn save_from_archive(core: &Core) -> Result<()> {
    let fleet = core.fleet();
    let now = core.now();
    let window = year::until(now);
    let scope = Scope::new(window, &fleet, CHANGES_MAX)?;
    let mut history: HistoryWindow<NoStatistics> =
        HistoryWindow::read(core.data(), &fleet, scope, now, |_, _, _, _| {})?;
    OlderFiles::new(core, &mut history, |history, target| history.saved.days(target, Days::new()))?
        .save(core.data())
}

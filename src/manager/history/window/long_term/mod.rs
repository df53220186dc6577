//! The long-term files, which keep outages and daily totals after the records and the archive have dropped them.
//!
//! They answer for time that has neither records nor an archived day, and keep that time however old it
//! is, until retention deletes a later day of the archive. `days.json` also supplies the API with the
//! days that are older than the trends. `remove --with-data` erases from the files by rewriting them.

pub(super) mod days;
mod sites;

use std::path::Path;

use self::days::{DailyStats, Days};
use self::sites::SavedSites;
use super::HistoryWindow;
use crate::base::error::Result;
use crate::fleet::{Catalogue, Selection};
use crate::manager::history::scope::{CHANGES_MAX, Scope};
use crate::manager::history::statistics::ProbeCounts;
use crate::manager::runtime::Core;
use crate::manager::store::archive::{ArchiveDir, Day};
use crate::model::maintenance::Span;
use crate::model::stats::{ResultAccumulator, Spans};
use crate::model::{Name, Wall};
use crate::sys::files;

/// For how many days the files keep what the archive or the records have too.
const COPIED_DAYS: u64 = 366;

/// The contents of `days.json`, `sites.json` and `lines.json`.
#[derive(Default)]
pub struct LongTermFiles {
    pub(super) days: DailyStats,
    pub(super) sites: SavedSites,
    /// Whether a part is empty only because its file was unusable.
    is_incomplete: bool,
}

impl LongTermFiles {
    /// Reads the files. If one is unusable, the others still count.
    pub(super) fn read(&mut self, data: &Path, catalogue: &Catalogue) -> Result<()> {
        let days = DailyStats::read(data, catalogue).map(|days| self.days = days);
        let sites = SavedSites::read_files(data).map(|sites| self.sites = sites);
        self.is_incomplete = days.is_err() || sites.is_err();
        days.and(sites)
    }

    /// Returns the earliest time that the files cover, or [`Wall::LAST`] if they are empty.
    pub(super) fn oldest(&self) -> Wall {
        self.days.oldest().min(self.sites.oldest())
    }

    /// Writes all files, even if the first one fails.
    pub fn save(&self, data: &Path) -> Result<()> {
        self.days.save(data).and(self.sites.save(data))
    }

    pub fn exist(data: &Path) -> bool {
        files::exists(DailyStats::file(data).path())
    }

    /// See [`files::StateFile::load`].
    pub fn set_aside_damaged(data: &Path) -> Result<()> {
        let days = DailyStats::file(data).load::<DailyStats>().map(drop);
        days.and(SavedSites::set_aside_damaged(data))
    }

    /// Brings the files up to date, for a manager that keeps no timelines in memory.
    pub fn update(core: &Core) -> Result<()> {
        let fleet = core.fleet();
        let now = core.now();
        let window = Span { from: first_copied_day(now).span().from, until: now };
        let scope = Scope::new(window, &fleet, CHANGES_MAX)?;
        HistoryWindow::<ProbeCounts>::read(core.data(), &fleet, scope, now, |_, _, _, _| {})?
            .updated_long_term_files(core, &HistoryWindow::saved_days)?
            .save(core.data())
    }
}

fn first_copied_day(now: Wall) -> Day {
    Day(Day::of(now).0.saturating_sub(COPIED_DAYS))
}

impl<C: ResultAccumulator> HistoryWindow<C> {
    /// Returns the daily probe counts of `target` that were saved.
    pub fn saved_days(&self, target: &Name) -> Days {
        self.saved.days.days(target, Days::new())
    }

    /// Brings the timelines up to date, and returns a snapshot that can be saved without holding a lock.
    /// `days` returns a target's daily probe counts.
    ///
    /// # Errors
    ///
    /// Fails while the files can't be read, because saving would replace them with what little the
    /// remaining records show.
    pub fn updated_long_term_files(
        &mut self,
        core: &Core,
        days: &dyn Fn(&Self, &Name) -> Days,
    ) -> Result<LongTermFiles> {
        if self.saved.is_incomplete {
            LongTermFiles::set_aside_damaged(&self.data)?;
            self.saved.read(&self.data, &self.scope.catalogue)?;
        }
        let now = core.now();
        self.update_timelines(now);
        self.connections.extend(core.site_contexts(now));
        let files = self.long_term_files(now, days);
        Ok(LongTermFiles {
            days: files.days.with_current_labels(&core.fleet().catalogue()),
            ..files
        })
    }

    pub fn long_term_files(&self, now: Wall, days: &dyn Fn(&Self, &Name) -> Days) -> LongTermFiles {
        let mut sites = SavedSites::complete_until(now);
        let mut unarchived_of_fleet = Vec::new();
        for (agent, replays) in &self.replays {
            let Some(id) = replays.keys().next() else { continue };
            let expiries =
                replays.keys().map(|id| ArchiveDir::new(&self.data, *id).expired_until());
            let expired = Span { from: Wall(0), until: expiries.fold(Wall(0), Wall::max) };
            let unarchived = self.deleted_time(agent).without(&Spans::new(vec![expired]));
            let mut timeline = self.site(agent, now);
            let forgotten_until = self.scope.catalogue.agent_forgotten_until(agent);
            timeline.traces.retain(|trace| Some(trace.at) >= forgotten_until);
            sites.add(*id, timeline, &unarchived);
            unarchived_of_fleet.extend(unarchived.iter().filter(|span| !span.is_ongoing()));
        }

        let all = Selection::default();
        let targets = self.scope.known_targets().map(|target| {
            let changes = self.changes(&target.label, None, Span::ALL.from, &all).into_owned();
            (target, days(self, &target.label), changes)
        });
        let days = self.saved.days.updated(now, targets, &Spans::new(unarchived_of_fleet));
        LongTermFiles { days, sites, is_incomplete: false }
    }
}

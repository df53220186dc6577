//! Writes the [archive](super::archive) in the background.
//!
//! Each pass compares the files with the records, and computes the settled days that are missing, damaged
//! or outdated. No progress is saved besides the days themselves, so a pass may be killed at any point.

mod compute;
mod erase;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::archive::day::{ArchivedDay, Header};
use super::archive::sources::HistoryEvidence;
use super::window::reading::{StoredHistory, histories};
use super::window::{LongTermFiles, has_deleted_records};
use crate::base::error::Result;
use crate::fleet::{Catalogue, Fleet};
use crate::manager::runtime::Core;
use crate::manager::store::archive::{ArchiveDir, ArchiveStore, Day};
use crate::manager::store::replay;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Id, Name, Wall};
use crate::sys::threads::{self, STACK_BYTES};
use crate::sys::{clock, files};

const DAY: Duration = Duration::from_hours(24);
/// The longest time between two passes.
const INTERVAL: Duration = Duration::from_hours(1);
/// How long a pass waits after the start of a backlog, so that a short one is complete.
const DELAY: Duration = Duration::from_secs(2);
/// The pause after a pass, as a multiple of the time that it took, and its upper limit.
const PAUSE_FACTOR: u32 = 50;
const PAUSE_MAX: Duration = Duration::from_mins(10);
/// How long the last day of a disconnected agent waits for its backlog.
const AWAY_MAX: Duration = Duration::from_hours(2 * 24);
/// How long records wait for the first pass if the catalogue can't be saved, as on a full disk.
const CATALOGUE_WAIT_MAX: Duration = Duration::from_secs(10);

/// What the archiver writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Duties {
    Archive,
    ArchiveAndLongTermFiles,
}

pub fn start(core: &Arc<Core>, duties: Duties) -> Result<()> {
    core.report_if_failed(LongTermFiles::set_aside_damaged(core.data()));
    let core = Arc::clone(core);
    threads::start("archive", STACK_BYTES, move || run(&core, duties)).map(drop)
}

fn run(core: &Core, duties: Duties) {
    let mut last_erased = None;
    let mut due = clock::mono();
    let catalogue_deadline = due.after(CATALOGUE_WAIT_MAX);
    loop {
        let generation = core.archive.work.generation();
        let started = clock::mono();
        // The IDs in the archive mean nothing without the catalogue.
        let fleet = core.fleet_with_saved_catalogue();
        let is_urgent = core.archive.is_awaited.swap(false, Ordering::Relaxed);
        let is_deferred = fleet.is_none() || (started < due && !is_urgent);
        if let Some(fleet) = &fleet {
            let last_forgetting = fleet.catalogue().last_forgetting();
            if last_forgetting != last_erased {
                let outcome = erase(core, fleet, duties);
                core.report_if_failed(outcome.map(|()| last_erased = last_forgetting));
            }
            if !is_deferred {
                update(core, fleet, duties);
                due =
                    clock::mono().after(PAUSE_MAX.min(clock::mono().since(started) * PAUSE_FACTOR));
            }
        } else if started >= catalogue_deadline {
            core.archive.is_catching_up.store(false, Ordering::Relaxed);
        }
        core.archive.work.wait(generation, if is_deferred { due } else { started.after(INTERVAL) });
        clock::sleep(DELAY);
    }
}

fn erase(core: &Core, fleet: &Fleet, duties: Duties) -> Result<()> {
    erase::erase_forgotten(core.data(), &core.archive, &fleet.catalogue())?;
    if duties == Duties::ArchiveAndLongTermFiles && LongTermFiles::exist(core.data()) {
        LongTermFiles::update(core)?;
    }
    Ok(())
}

fn update(core: &Core, fleet: &Arc<Fleet>, duties: Duties) {
    let mut has_written = false;
    let mut has_revised = false;
    let pass = Pass { data: core.data(), store: &core.archive, fleet, now: core.now() };
    core.report_if_failed(pass.run(&mut |change| {
        if !has_written {
            // Let retention measure the histories before the archive adds much to them.
            core.enforce_retention();
        }
        has_written = true;
        has_revised |= change == Change::Revised;
        Ok(())
    }));

    core.archive.additions.fetch_add(usize::from(has_written), Ordering::Relaxed);
    if has_revised {
        core.retroactive_corrections.fetch_add(1, Ordering::Relaxed);
    }
    // Under a very small limit, records don't last until their day is archived.
    let last_day = Span { from: pass.now.before(DAY), until: pass.now };
    if duties == Duties::ArchiveAndLongTermFiles
        && (has_written || has_deleted_records(core.data(), last_day) == Ok(true))
    {
        core.report_if_failed(LongTermFiles::update(core));
    }
    core.archive.is_catching_up.store(false, Ordering::Relaxed);
    // Retention has a size only if it was called, and so may have been held back.
    if has_written || core.archive.initial_bytes.get().is_some() {
        core.enforce_retention();
    }
}

/// An archived day that can't be read, or is missing.
pub struct DamagedDay {
    pub agent: Name,
    pub date: String,
    pub path: PathBuf,
    /// Whether all of its records remain, so that the next pass replaces it.
    pub can_rebuild: bool,
}

/// Returns the path of the file with which a user accepts the loss of the day in `path`.
pub fn loss_marker(path: &Path) -> PathBuf {
    path.with_extension("lost")
}

/// Reads the archives of the agents that `is_selected` accepts, and returns their damaged and missing
/// days, unless their loss has been accepted.
pub fn damaged_days(data: &Path, is_selected: &dyn Fn(&Name) -> bool) -> Result<Vec<DamagedDay>> {
    let catalogue = Catalogue::default();
    let mut damaged = Vec::new();
    for (agent, id) in histories(data, &catalogue)?.iter().filter(|(agent, _)| is_selected(agent)) {
        let history = StoredHistory::open(data, agent, *id)?;
        let recorded = history.evidence(&catalogue)?.inventory.described(None);
        let mut days = missing_days(&history)?;
        days.extend(
            history.days.iter().filter(|day| ArchivedDay::is_damaged(&history.archive, **day)),
        );
        for day in days {
            damaged.push(DamagedDay {
                agent: agent.clone(),
                date: day.date(),
                path: history.archive.file(day).path().into(),
                can_rebuild: recorded.within(day.span()).next().is_some()
                    && history.retained_since()? <= Some(day.span().from),
            });
        }
    }
    damaged.retain(|day| !files::exists(&loss_marker(&day.path)));
    Ok(damaged)
}

/// Returns the days whose records are deleted, and whose files have disappeared other than by retention.
/// That includes a day that has since been rebuilt from a part of its records.
fn missing_days(history: &StoredHistory<'_>) -> Result<BTreeSet<Day>> {
    let archive = &history.archive;
    let until = history.retained_since()?.unwrap_or_default();
    // Read this before the files, to which a running manager may add.
    let expected: Spans = archive.expected.read_or_default();
    let mut filed = Spans::default();
    for day in archive.days()? {
        filed.insert(Header::read_file(archive, day).map_or(day.span(), |header| header.span));
    }
    let mut missing = BTreeSet::new();
    for gap in expected.without(&filed).within(Span { from: archive.expired_until(), until }) {
        missing.extend(Day::all_in(Span { until: gap.until.offset_by(-1), ..gap }));
    }
    Ok(missing)
}

/// What a pass has done to a day.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Added,
    Revised,
}

/// How far a history has come.
struct Progress {
    /// The days that its records describe.
    recorded: BTreeSet<Day>,
    /// The time up to which no more records are expected.
    settled_until: Wall,
}

struct Pass<'p> {
    data: &'p Path,
    store: &'p ArchiveStore,
    fleet: &'p Arc<Fleet>,
    now: Wall,
}

impl Pass<'_> {
    /// Brings the archive up to date. An error concerns only its day or history, and the first is returned.
    fn run(&self, on_change: &mut dyn FnMut(Change) -> Result<()>) -> Result<()> {
        let histories = replay::histories(self.data)?;
        let mut outcome = Ok(());
        for (index, (agent, id, _)) in histories.iter().enumerate() {
            let successor =
                histories.get(index + 1).filter(|(name, ..)| name == agent).map(|(_, id, _)| *id);
            outcome = outcome.and(self.update_history(agent, *id, successor, on_change));
            let archive = ArchiveDir::new(self.data, *id);
            outcome = outcome.and(self.store.update_expected(&archive, &Spans::default()));
        }
        outcome
    }

    fn update_history(
        &self,
        agent: &Name,
        id: Id,
        successor: Option<Id>,
        on_change: &mut dyn FnMut(Change) -> Result<()>,
    ) -> Result<()> {
        let history = StoredHistory::open(self.data, agent, id)?;
        self.store.measure_again(&history.archive);
        let catalogue = self.fleet.catalogue();
        let evidence = history.evidence(&catalogue)?;
        let Some(Progress { recorded, settled_until }) =
            self.progress(&history, &evidence, successor)?
        else {
            return Ok(());
        };

        let expired_until = history.archive.expired_until();
        let mut outcome = Ok(());
        for &day in &recorded {
            let Span { from, until } = day.span();
            if expired_until < until && until.after(catalogue.lookback(from)) <= settled_until {
                match self.update_day(&history, &evidence, day) {
                    Ok(Some(change)) => on_change(change)?,
                    Ok(None) => {}
                    Err(error) if error.is_disk_full() => return Err(error),
                    Err(error) => outcome = outcome.and(Err(error)),
                }
            }
        }
        outcome?;

        // A corrected clock may have moved all records of a day to others.
        for &day in history.days.iter().filter(|day| !recorded.contains(day)) {
            let header = Header::read_file(&history.archive, day);
            if header.is_some_and(|it| it.sources.valid_part(it.span, &evidence).is_empty()) {
                self.store.remove(&history.archive, day)?;
                on_change(Change::Revised)?;
            }
        }
        Ok(())
    }

    /// Returns `None` if the history has no records.
    fn progress(
        &self,
        history: &StoredHistory<'_>,
        evidence: &HistoryEvidence<'_>,
        successor: Option<Id>,
    ) -> Result<Option<Progress>> {
        let Some(mut delivered_until) = evidence.inventory.delivered_until(self.now) else {
            return Ok(None);
        };

        // The days of a replaced machine continue until the next one starts, and show its site too.
        let mut replaced_at = None;
        if let Some(successor) = successor {
            let next = StoredHistory::open(self.data, history.agent, successor)?;
            replaced_at =
                Some(next.oldest()?).filter(|at| delivered_until < *at && *at < Wall::LAST);
            let inventory = next.evidence(evidence.catalogue)?.inventory;
            delivered_until =
                delivered_until.max(inventory.delivered_until(self.now).unwrap_or_default());
        }
        if self.fleet.agent(history.agent).is_none() {
            delivered_until = self.now;
        } else if history.state.is_away() {
            delivered_until = delivered_until.max(self.now.before(AWAY_MAX));
        }

        let mut recorded = BTreeSet::new();
        for span in evidence.inventory.described(replaced_at).iter() {
            recorded.extend(Day::all_in(span));
        }
        Ok(Some(Progress { recorded, settled_until: delivered_until.min(self.now) }))
    }

    /// Computes a settled day, unless its file is intact and up to date.
    fn update_day(
        &self,
        history: &StoredHistory<'_>,
        evidence: &HistoryEvidence<'_>,
        day: Day,
    ) -> Result<Option<Change>> {
        let mut change = Change::Added;
        let mut kept = None;
        if let Some(ArchivedDay { header, .. }) = ArchivedDay::read(&history.archive, day)? {
            let valid = header.sources.valid_part(header.span, evidence);
            if valid.covers(header.span) {
                return Ok(None);
            }
            change = Change::Revised;
            kept = (!valid.is_empty()).then_some(header);
        }
        let Some(archived) = self.compute(history, evidence, day, kept)? else { return Ok(None) };
        self.store.save(&history.archive, day, &archived.text())?;
        Ok(Some(change))
    }
}

#[cfg(test)]
mod tests;

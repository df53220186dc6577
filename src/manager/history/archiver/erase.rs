//! Erases from the archive what `remove --with-data` has hidden, which would otherwise stay for years.

use std::path::Path;

use crate::base::error::Result;
use crate::base::json::Field;
use crate::manager::history::archive::day::ArchivedDay;
use crate::manager::history::reading::newest_header;
use crate::manager::store::archive::{ArchiveDir, ArchiveStore, Day};
use crate::manager::store::run_log;
use crate::model::config::Catalogue;

pub(super) fn erase_forgotten(
    data: &Path,
    store: &ArchiveStore,
    catalogue: &Catalogue,
) -> Result<()> {
    let recorded = run_log::agents(data)?;
    for id in ArchiveDir::ids(data)? {
        let dir = ArchiveDir::new(data, id);
        // An earlier release deletes only the records of an agent.
        let is_forgotten =
            newest_header(&dir)?.is_some_and(|it| catalogue.has_forgotten(&it.agent, it.span.from));
        if is_forgotten && !recorded.contains(&id) {
            store.remove_all(&dir)?;
        }
        for day in dir.days()? {
            erase_in_day(store, &dir, day, catalogue)?;
        }
    }
    Ok(())
}

fn erase_in_day(
    store: &ArchiveStore,
    dir: &ArchiveDir,
    day: Day,
    catalogue: &Catalogue,
) -> Result<()> {
    let mut affected =
        catalogue.targets().filter(|it| it.forgotten().within(day.span()).next().is_some());
    let Some(mut archived) = ArchivedDay::read(dir, day)? else {
        // A damaged day can't be rewritten, and no reader uses it.
        let bytes = dir.file(day).read_bytes()?.unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let is_affected = affected.any(|target| text.contains(&target.id.to_string()));
        return if is_affected { store.remove(dir, day) } else { Ok(()) };
    };
    let mut has_changed = false;
    archived.rows.retain_mut(|row| {
        let target = row.find_target(catalogue, day.span());
        let Some(target) = target.filter(|it| !it.forgotten().is_empty()) else { return true };
        let before = row.json();
        row.erase_forgotten(target, day.span());
        has_changed |= row.json() != before;
        !row.is_empty()
    });
    if has_changed { store.save(dir, day, &archived.text()) } else { Ok(()) }
}

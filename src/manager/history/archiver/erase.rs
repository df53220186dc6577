//! Erases from the archive what `remove --with-data` has hidden, which would otherwise stay for years.

use std::path::Path;

use crate::base::error::Result;
use crate::fleet::Catalogue;
use crate::manager::history::archive::day::{ArchivedDay, Header};
use crate::manager::history::window::reading::histories;
use crate::manager::store::archive::{ArchiveDir, ArchiveStore, Day};
use crate::manager::store::run_log;
use crate::model::Wall;
use crate::model::maintenance::Span;

pub(super) fn erase_forgotten(
    data: &Path,
    store: &ArchiveStore,
    catalogue: &Catalogue,
) -> Result<()> {
    let recorded = run_log::agents(data)?;
    for id in ArchiveDir::ids(data)? {
        let dir = ArchiveDir::new(data, id);
        // An earlier release deletes only the records of an agent.
        let is_forgotten = Header::read_newest(&dir)?
            .is_some_and(|it| catalogue.has_forgotten(&it.agent, it.span.from));
        if is_forgotten && !recorded.contains(&id) {
            store.remove_all(&dir)?;
        }
    }
    for (agent, id) in histories(data, catalogue)? {
        let dir = ArchiveDir::new(data, id);
        let forgotten_until = catalogue.agent_forgotten_until(&agent).unwrap_or_default();
        for day in dir.days()? {
            erase_in_day(store, &dir, day, catalogue, forgotten_until)?;
        }
    }
    Ok(())
}

/// Erases the forgotten targets, and the site's addresses from before `forgotten_until`.
fn erase_in_day(
    store: &ArchiveStore,
    dir: &ArchiveDir,
    day: Day,
    catalogue: &Catalogue,
    forgotten_until: Wall,
) -> Result<()> {
    let is_site_forgotten = day.span().from < forgotten_until;
    let mut affected =
        catalogue.targets().filter(|it| it.forgotten().within(day.span()).next().is_some());
    let bytes = dir.file(day).read_bytes()?.unwrap_or_default();
    let before = String::from_utf8_lossy(&bytes);
    let Some(mut archived) = ArchivedDay::read(dir, day)? else {
        // A damaged day can't be rewritten, and no reader uses it.
        let is_affected =
            is_site_forgotten || affected.any(|it| before.contains(&it.id.to_string()));
        return if is_affected { store.remove(dir, day) } else { Ok(()) };
    };
    let mut is_affected = is_site_forgotten;
    archived.site.past.erase_addresses(forgotten_until);
    let span = Span { from: day.span().from, ..archived.header.with_margin() };
    archived.rows.retain_mut(|row| {
        let target = row.find_target(catalogue, day.span());
        let Some(target) = target.filter(|it| !it.forgotten().is_empty()) else { return true };
        is_affected = true;
        row.erase_forgotten(target, span);
        !row.is_empty()
    });
    let changed = is_affected.then(|| archived.text()).filter(|after| *after != before);
    changed.map_or(Ok(()), |text| store.save(dir, day, &text))
}

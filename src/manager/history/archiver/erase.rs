//! Erases from the archive what `remove --with-data` has hidden, which would otherwise stay for years.

use std::path::Path;

use crate::base::error::Result;
use crate::manager::history::archive::day::ArchivedDay;
use crate::manager::history::archive::row::DayRow;
use crate::manager::history::reading::newest_header;
use crate::manager::store::archive::{ArchiveDir, ArchiveStore};
use crate::manager::store::run_log;
use crate::model::config::Catalogue;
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
        let is_forgotten =
            newest_header(&dir)?.is_some_and(|it| catalogue.has_forgotten(&it.agent, it.span.from));
        if is_forgotten && !recorded.contains(&id) {
            store.remove_all(&dir)?;
        }
        for day in dir.days()? {
            let Some(mut archived) = ArchivedDay::read(&dir, day)? else { continue };
            let count = archived.rows.len();
            archived.rows.retain(|row| !is_all_forgotten(row, day.span(), catalogue));
            if archived.rows.len() < count {
                store.save(&dir, day, &archived.text())?;
            }
        }
    }
    Ok(())
}

fn is_all_forgotten(row: &DayRow, day: Span, catalogue: &Catalogue) -> bool {
    let scheduled = row.scheduled.iter().copied().reduce(Span::hull).unwrap_or(day);
    row.find_target(catalogue, day).is_some_and(|target| target.forgotten().covers(scheduled))
}

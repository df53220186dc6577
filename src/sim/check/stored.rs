//! Reads the last stored positions from the histories on a manager's disk.

use std::collections::BTreeMap;
use std::path::Path;

use crate::manager::store::replay;
use crate::manager::store::run_log::{self, KnownRun, Runs};
use crate::model::Epoch;
use crate::sys::files;

/// Returns the last sequence number of each epoch that was stored in the data directory `data`,
/// including records that have since been deleted.
pub fn stored_last(data: &Path) -> Result<BTreeMap<Epoch, u64>, String> {
    let root = data.join("history");
    let mut last = BTreeMap::new();
    for name in files::list_dir(&root).map_err(|e| e.to_string())? {
        let dir = root.join(name);
        for segments in replay::epochs(&dir).map_err(|e| e.to_string())? {
            let found = replay::last_number(&dir, &segments).map_err(|e| e.to_string())?;
            last.insert(segments[0].epoch, found);
        }
    }
    for run in deleted(data) {
        let last = last.entry(run.run).or_default();
        *last = run.deleted.last.max(*last);
    }
    Ok(last)
}

/// Returns the runs from which the manager has deleted records.
pub fn deleted(data: &Path) -> impl Iterator<Item = KnownRun> {
    let ids = run_log::agents(data).unwrap_or_default().into_iter();
    let lists = ids.filter_map(|id| Some(Runs::read(&run_log::path(data, id)).ok()?.0));
    lists.flat_map(|runs| runs.oldest_first()).filter(|run| run.deleted.last > 0)
}

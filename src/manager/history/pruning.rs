//! Prunes the catalogue. An entry is dropped once no record, archived day or daily statistic refers to it.

use std::sync::Arc;
use std::time::Duration;

use super::window::oldest;
use crate::manager::runtime::Core;

/// How long to keep a catalogue entry even if it looks unused, because agents may still hold
/// results that refer to it.
const KEPT_FOR: Duration = Duration::from_hours(400 * 24);

/// Drops unused entries from the catalogue of past fleet configurations. On failure, logs the error
/// and keeps all entries.
pub fn prune_catalogue(core: &Arc<Core>) {
    let horizon = core.now().before(KEPT_FOR);
    if core.fleet().catalogue.pruned(horizon, core.now()).is_none() {
        return;
    }
    let oldest = oldest(core.data(), &core.fleet().catalogue);
    core.report_if_failed(oldest.and_then(|oldest| core.prune_catalogue(horizon.min(oldest))));
}

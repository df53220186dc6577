//! Keeps the path monitor's [`Checkpoint`] in `line.json`, and continues the monitor's clock from it.

use std::path::Path;
use std::time::Duration;

use super::{PoolState, Prober, lock};
use crate::base::json::object_fields;
use crate::base::units::HostPort;
use crate::line::path::Checkpoint;
use crate::model::{Mono, Wall};
use crate::probe::schedule::host_no;
use crate::sys::clock;
use crate::sys::files::{self, StateFile};

/// A checkpoint, and when it was taken. Release 0.5 didn't save that.
#[derive(Default)]
pub(super) struct SavedLine {
    checkpoint: Checkpoint,
    at: Option<Wall>,
    boot: Option<String>,
}

object_fields!(SavedLine: checkpoint as inline, at, boot);

impl SavedLine {
    pub fn new(checkpoint: Checkpoint) -> SavedLine {
        SavedLine { checkpoint, at: Some(clock::wall()), boot: Some(files::boot_id()) }
    }
}

/// The path monitor's clock. It is ahead of the process's if the monitor has continued from a
/// checkpoint, whose times lie before the start of the process.
#[derive(Clone, Copy)]
pub(super) struct PathClock {
    lead: Duration,
}

impl PathClock {
    pub fn now(self) -> Mono {
        self.path_time(clock::mono())
    }

    pub fn path_time(self, process_time: Mono) -> Mono {
        process_time.after(self.lead)
    }

    pub fn process_time(self, path_time: Mono) -> Mono {
        Mono(0).after(path_time.since(Mono(0).after(self.lead)))
    }

    /// Converts a past time to wall-clock time.
    pub fn wall(self, path_time: Mono) -> Wall {
        clock::wall().before(self.now().since(path_time))
    }
}

fn file(dir: &Path) -> StateFile {
    StateFile::new(dir.join("line.json"), "the state of a line")
}

/// Loads the checkpoint in `dir`, and returns it with the clock that continues from it. An unusable file
/// is logged and ignored.
pub(super) fn load(dir: &Path) -> (Checkpoint, PathClock) {
    let saved = file(dir).load_or_log();
    let SavedLine { mut checkpoint, at, boot } = saved.unwrap_or_default();
    if at.is_none() {
        // Release 0.5 kept the route in a file of its own.
        let route = StateFile::new(dir.join("route.json"), "a route").read();
        checkpoint.add_route(route.unwrap_or_default());
    }
    // After a reboot, the wall clock may just have resumed where it had stopped.
    let at = at.filter(|at| *at <= clock::wall() && boot == Some(files::boot_id()));
    let resumed_at = checkpoint.resume_after(at.map(|at| clock::wall().since(at)));
    (checkpoint, PathClock { lead: resumed_at.unwrap_or_default().since(clock::mono()) })
}

impl Prober {
    /// Passes the checkpoint to the monitor, once the agent has its first list of targets. The last
    /// addresses of their names serve until a name server answers, as they would have without a restart.
    pub(super) fn restore_checkpoint(&self, pool: &mut PoolState) {
        let Some(checkpoint) = pool.restored.take() else { return };
        pool.path.restore(checkpoint, self.path_clock.now());
        for (index, target) in pool.schedule.targets().enumerate() {
            let Some(address) = target.map(|target| &target.address) else { continue };
            if let Some(ip) = pool.path.restore_target(index, host_no(&address.host), address.port)
            {
                self.resolver.remember(address, ip);
            }
        }
    }

    /// Does the same for the name of the manager at `address`.
    pub fn recall_manager(&self, address: &HostPort) {
        if let Some(ip) = lock(&self.pool).path.manager_address(address.port) {
            self.resolver.remember(address, ip);
        }
    }

    /// Saves the latest checkpoint. If that fails, the next call tries again.
    pub(super) fn save_checkpoint(&self) {
        let Some(saved) = lock(&self.pool).unsaved.take() else { return };
        if file(&self.recorder.spool.data).save(&saved).is_err() {
            lock(&self.pool).unsaved.get_or_insert(saved);
        }
    }
}

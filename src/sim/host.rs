//! A simulated host, with a data directory, a wall clock and one program that may be stopped.

use std::path::PathBuf;
use std::time::Duration;

use super::blinded::Handicap;
use crate::model::{Mono, Name};
use crate::sys::clock;
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::files::simulated::{self as disk, Failing};

/// Wall time when a run begins, in Unix milliseconds.
pub const BEGINS_MS: i64 = 1_764_000_000_000;

/// A machine with a program `P`: an agent or a manager.
pub struct Host<P> {
    pub name: Name,
    pub dir: PathBuf,
    /// What its wall clock says at monotonic time 0, in milliseconds since 1970.
    pub wall_at_zero: i64,
    pub program: Option<P>,
    /// When to start the program, if it does not run.
    pub start_at: Mono,
    /// When its disk works as it should again, if it does not now.
    pub disk_fails_until: Option<Mono>,
    /// When it was repaired last.
    pub disk_mended_at: Mono,
    /// Until when it has no network, as far as its targets are concerned.
    pub silent_until: Mono,
    /// Until when no name server answers it.
    pub nameless_until: Mono,
    /// What keeps its agent from checking targets, if anything.
    pub handicap: Option<Handicap>,
    /// How often it has started, and when it did last.
    pub boot: (u64, Mono),
    /// When it starts again with the right time, if it has no clock now.
    pub clock_back_at: Option<Mono>,
    /// When its clock is corrected next, if that happens all the time.
    pub corrected_at: Option<Mono>,
    /// Somebody has set its clock.
    pub clock_was_set: bool,
}

impl<P> Host<P> {
    /// A machine whose program has not started yet.
    pub fn new(name: &str) -> Host<P> {
        Host {
            name: name.parse().expect("a name"),
            dir: PathBuf::from(format!("/{name}")),
            wall_at_zero: BEGINS_MS,
            program: None,
            start_at: Mono(0),
            disk_fails_until: None,
            disk_mended_at: Mono(0),
            silent_until: Mono(0),
            nameless_until: Mono(0),
            handicap: None,
            boot: (0, Mono(0)),
            clock_back_at: None,
            corrected_at: None,
            clock_was_set: false,
        }
    }

    /// Makes this thread read its clock. To be called before its program does anything.
    pub fn enter(&self) {
        time::set_wall_at_zero(self.wall_at_zero);
        time::set_boot(self.boot);
    }

    /// Kills its program, which starts again at `start_at`.
    pub fn kill(&mut self, start_at: Mono) {
        self.program = None;
        self.start_at = start_at;
    }

    /// Cuts its power: its program ends, and its disk may lose what is not durable.
    pub fn cut_power(&mut self, start_at: Mono, dice: &mut SeededRng) {
        self.kill(start_at);
        self.boot = (self.boot.0 + 1, clock::mono());
        disk::with(|disk| disk.cut_power(&self.dir, dice));
    }

    /// Makes its disk fail until `until`. `after` says how many operations still work, and how the
    /// disk fails then.
    pub fn fail_disk(&mut self, after: (u64, Failing), until: Mono) {
        self.disk_fails_until = Some(until);
        disk::with(|disk| disk.fail(&self.dir, Some(after)));
    }

    /// Makes each sync on its disk take so long, until `until`.
    pub fn slow_disk(&mut self, takes: Duration, until: Mono) {
        self.disk_fails_until = Some(until);
        disk::with(|disk| disk.slow_down(&self.dir, takes));
    }

    /// Whether a sync has failed on its disk: then some data can be read, but will never be
    /// durable.
    pub fn has_lost(&self) -> bool {
        disk::with(|disk| disk.has_lost(&self.dir)).unwrap_or_default()
    }

    /// Repairs its disk.
    pub fn mend_disk(&mut self) {
        (self.disk_fails_until, self.disk_mended_at) = (None, clock::mono());
        disk::with(|disk| {
            disk.fail(&self.dir, None);
            disk.slow_down(&self.dir, Duration::ZERO);
        });
    }
}

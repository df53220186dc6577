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

/// A host that runs a program `P`, which is an agent or a manager.
pub struct Host<P> {
    pub name: Name,
    pub dir: PathBuf,
    /// The wall time at monotonic time 0, in milliseconds since the Unix epoch.
    pub wall_at_zero: i64,
    pub program: Option<P>,
    /// When to start the program, if it is stopped.
    pub start_at: Mono,
    /// When the disk will be repaired, if it is failing or slow.
    pub disk_fails_until: Option<Mono>,
    /// When the disk was last repaired.
    pub disk_repaired_at: Mono,
    /// When the last write failure of its disk ended or will end. For a manager, this is reset to
    /// `None` once it has had time to retry its writes.
    pub writes_fail_until: Option<Mono>,
    /// No target responds to this host until this time.
    pub unresponsive_until: Mono,
    /// No name server responds to this host until this time.
    pub dns_fails_until: Mono,
    /// What keeps its agent from checking targets, if anything.
    pub handicap: Option<Handicap>,
    /// The boot count and the time of the last boot.
    pub boot: (u64, Mono),
    /// When the host will reboot with the correct time, if it has booted without a clock.
    pub clock_back_at: Option<Mono>,
    /// The time of the next small clock step, if the clock is stepped periodically.
    pub corrected_at: Option<Mono>,
    /// When a manager adopted a new time that it may not have saved yet, and by how many
    /// milliseconds it was ahead before.
    pub unsaved_step: Option<(Mono, i64)>,
}

impl<P> Host<P> {
    /// Creates a host whose program has not started yet.
    pub fn new(name: &str) -> Host<P> {
        Host {
            name: name.parse().expect("a name"),
            dir: PathBuf::from(format!("/{name}")),
            wall_at_zero: BEGINS_MS,
            program: None,
            start_at: Mono(0),
            disk_fails_until: None,
            disk_repaired_at: Mono(0),
            writes_fail_until: None,
            unresponsive_until: Mono(0),
            dns_fails_until: Mono(0),
            handicap: None,
            boot: (0, Mono(0)),
            clock_back_at: None,
            corrected_at: None,
            unsaved_step: None,
        }
    }

    /// Switches this thread to the host's clock. Call this before running the host's program.
    pub fn enter(&self) {
        time::set_wall_at_zero(self.wall_at_zero);
        time::set_boot(self.boot);
    }

    /// Kills the program, which restarts at `start_at`.
    pub fn kill(&mut self, start_at: Mono) {
        self.program = None;
        self.start_at = start_at;
    }

    /// Cuts the power. The program stops, and the disk may lose data that was not synced.
    pub fn cut_power(&mut self, start_at: Mono, dice: &mut SeededRng) {
        self.kill(start_at);
        self.boot = (self.boot.0 + 1, clock::mono());
        disk::with(|disk| disk.cut_power(&self.dir, dice));
    }

    /// Makes the disk fail until `until`. `after` holds the number of operations that still
    /// succeed, and the failure mode.
    pub fn fail_disk(&mut self, after: (u64, Failing), until: Mono) {
        self.disk_fails_until = Some(until);
        // A later fault may postpone the repair.
        self.writes_fail_until = Some(Mono(u64::MAX));
        disk::with(|disk| disk.fail(&self.dir, Some(after)));
    }

    /// Makes each fsync take `takes`, until `until`.
    pub fn slow_disk(&mut self, takes: Duration, until: Mono) {
        self.disk_fails_until = Some(until);
        disk::with(|disk| disk.slow_down(&self.dir, takes));
    }

    /// Returns whether an fsync has failed, leaving data that can be read but will never be
    /// durable.
    pub fn has_lost(&self) -> bool {
        disk::with(|disk| disk.has_lost(&self.dir)).unwrap_or_default()
    }

    /// Repairs the disk.
    pub fn repair_disk(&mut self) {
        (self.disk_fails_until, self.disk_repaired_at) = (None, clock::mono());
        self.writes_fail_until = self.writes_fail_until.map(|until| until.min(clock::mono()));
        disk::with(|disk| {
            disk.fail(&self.dir, None);
            disk.slow_down(&self.dir, Duration::ZERO);
        });
    }
}

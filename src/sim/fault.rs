//! The faults that the simulation injects, and their effects on the fleet.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::fleet::Fleet;
use super::host::BEGINS_MS;
use crate::model::Mono;
use crate::sys::clock;
use crate::sys::files::simulated::{self as disk, Failing};

/// Maximum time between two faults in a storm.
const FAULT_INTERVAL_MAX_S: u64 = 40;
/// Maximum duration of a fault.
const FAULT_DURATION_MAX_S: u64 = 90;
/// Maximum duration of an fsync on a slow disk.
const SYNC_MAX_MS: u64 = 10_000;
/// The possible lengths of a crash loop.
const CRASHES: [u64; 8] = [3, 3, 3, 3, 3, 30, 30, 150];
/// Maximum time from a start to the next crash.
const CRASHES_WITHIN_MS: u64 = 200;

/// An agent that crashes soon after each start.
#[derive(Debug, Clone, Copy)]
pub struct Crashes {
    /// The agent's index.
    of: usize,
    /// The number of crashes that remain.
    left: u64,
    /// The time of the next crash.
    pub at: Mono,
}

#[derive(Debug, Clone, Copy)]
enum Fault {
    KillAgent,
    CutPowerOfAgent,
    FailDiskOfAgent,
    /// Each sync takes seconds.
    SlowDiskOfAgent,
    KillManager,
    CutPowerOfManager,
    FailDiskOfManager,
    SlowDiskOfManager,
    /// A connection breaks, and both sides notice.
    Cut,
    /// A connection breaks, and only one side notices.
    HalfOpen,
    /// Everything on a connection is delayed.
    Stall,
    /// No target responds to an agent, for seconds or hours. Its managers may be unreachable too.
    LoseNetwork,
    /// No name server responds to an agent, so it can't resolve some of its targets.
    LoseNames,
    SetClock,
    /// An agent's clock is stepped slightly every minute from now on.
    CorrectClock,
    /// A host boots without a clock or a link, and later reboots with both.
    NoClock,
    SetClockOfManager,
    ChangeFleet,
    /// The fleet file is truncated.
    BreakFleet,
    /// A target goes down, or comes up again.
    FlipTarget,
    /// The agent's directory is backed up, or restored from a backup.
    RollBackAgent,
    /// The agent's machine is restored from a snapshot that includes its memory.
    RestoreSnapshotOfAgent,
    RollBackManager,
    LoseFileOfManager,
    LoseFileOfAgent,
    CrashLoop,
    /// A manager gets extreme values from an agent, or an agent from a manager.
    HostileAgent,
    HostileManager,
}

/// The faults to choose from. Repeated entries are more likely.
const FAULTS: [Fault; 37] = [
    Fault::KillAgent,
    Fault::KillAgent,
    Fault::CutPowerOfAgent,
    Fault::CutPowerOfAgent,
    Fault::FailDiskOfAgent,
    Fault::SlowDiskOfAgent,
    Fault::KillManager,
    Fault::CutPowerOfManager,
    Fault::CutPowerOfManager,
    Fault::FailDiskOfManager,
    Fault::SlowDiskOfManager,
    Fault::Cut,
    Fault::Cut,
    Fault::HalfOpen,
    Fault::HalfOpen,
    Fault::Stall,
    Fault::LoseNetwork,
    Fault::LoseNetwork,
    Fault::LoseNames,
    Fault::SetClock,
    Fault::CorrectClock,
    Fault::NoClock,
    Fault::SetClockOfManager,
    Fault::ChangeFleet,
    Fault::BreakFleet,
    Fault::FlipTarget,
    Fault::FlipTarget,
    Fault::FlipTarget,
    Fault::RollBackAgent,
    Fault::RestoreSnapshotOfAgent,
    Fault::RestoreSnapshotOfAgent,
    Fault::RollBackManager,
    Fault::LoseFileOfManager,
    Fault::LoseFileOfAgent,
    Fault::CrashLoop,
    Fault::HostileAgent,
    Fault::HostileManager,
];

impl Fleet {
    /// Chooses the time of the next fault.
    pub(crate) fn next_fault_at(&mut self) -> Mono {
        let rest = self.dice.below(1000 * FAULT_INTERVAL_MAX_S);
        clock::mono().after(Duration::from_millis(rest))
    }

    fn later(&mut self) -> Mono {
        let away = self.dice.below(1000 * FAULT_DURATION_MAX_S);
        clock::mono().after(Duration::from_millis(away))
    }

    fn failing(&mut self) -> (u64, Failing) {
        let operations = self.dice.below(20);
        (operations, *self.dice.one_of(&[Failing::Full, Failing::Taken, Failing::Broken]))
    }

    /// Returns whether to skip a fault. A program is not stopped after a failed fsync, because a
    /// power cut could then lose records, as docs/inside/reliability.md describes.
    fn is_spared(&self, fault: Fault, a: usize, m: usize) -> bool {
        match fault {
            Fault::KillManager | Fault::CutPowerOfManager | Fault::RollBackManager => {
                self.managers[m].has_lost()
            }
            Fault::KillAgent | Fault::CutPowerOfAgent | Fault::RollBackAgent | Fault::NoClock => {
                self.agents[a].has_lost()
            }
            _ => false,
        }
    }

    /// Injects a random fault.
    pub(crate) fn fault(&mut self) {
        let fault = *self.dice.one_of(&FAULTS);
        let a = self.dice.below(self.agents.len() as u64) as usize;
        let m = self.dice.below(self.managers.len() as u64) as usize;
        let later = self.later();
        if self.is_spared(fault, a, m) {
            return;
        }
        self.faults += 1;
        self.log_event(&format!("{fault:?} agent {a} manager {m}"));
        match fault {
            Fault::KillAgent => self.stop_agent(a, later, false),
            Fault::CutPowerOfAgent => self.stop_agent(a, later, true),
            Fault::KillManager => self.stop_manager(m, later, false),
            Fault::CutPowerOfManager => self.stop_manager(m, later, true),
            Fault::FailDiskOfAgent => {
                let after = self.failing();
                self.agents[a].fail_disk(after, later);
                if after.1 != Failing::Broken {
                    self.truth.agents_disk_filled(a);
                }
            }
            Fault::SlowDiskOfAgent => {
                let takes = Duration::from_millis(self.dice.below(SYNC_MAX_MS));
                self.agents[a].slow_disk(takes, later);
            }
            Fault::SlowDiskOfManager => {
                let takes = Duration::from_millis(self.dice.below(SYNC_MAX_MS));
                self.managers[m].slow_disk(takes, later);
            }
            Fault::FailDiskOfManager => {
                let mut after = self.failing();
                // On a full disk, retention can record a deletion only afterwards. That record
                // would be lost if the disk broke in between and the manager were killed, so the
                // disk of a manager that is short of space only fills up.
                if self.history_limit < u64::MAX && after.1 == Failing::Broken {
                    after.1 = Failing::Full;
                }
                self.managers[m].fail_disk(after, later);
            }
            Fault::Cut => self.cut(a, m, later, true, true),
            Fault::HalfOpen => {
                let of_agent = self.dice.once_in(2);
                self.cut(a, m, later, of_agent, !of_agent);
            }
            Fault::Stall => self.wires[a][m].stall(later),
            Fault::LoseNetwork => self.lose_network(a, later),
            Fault::LoseNames => self.agents[a].dns_fails_until = later,
            Fault::SetClock => self.set_clock(a),
            Fault::CorrectClock => self.agents[a].corrected_at = Some(clock::mono()),
            Fault::NoClock => self.lose_clock(a, later),
            Fault::SetClockOfManager => self.set_clock_of_manager(m),
            Fault::ChangeFleet => self.change_fleet(),
            Fault::BreakFleet => self.break_fleet(),
            Fault::FlipTarget => _ = self.flip_target(),
            Fault::RollBackAgent => self.roll_back_agent(a, later),
            Fault::RestoreSnapshotOfAgent => self.restore_snapshot(a, m, later),
            Fault::RollBackManager => self.roll_back_manager(m, later),
            Fault::LoseFileOfManager => self.lose_file(m),
            Fault::LoseFileOfAgent => self.lose_file_of_agent(a),
            Fault::CrashLoop => {
                let left = *self.dice.one_of(&CRASHES);
                let at = clock::mono();
                self.crashes = Some(Crashes { of: a, left, at });
            }
            Fault::HostileAgent => {
                self.managers[m].enter();
                if let Some(manager) = &self.managers[m].program {
                    self.hostile.visit(manager);
                }
            }
            Fault::HostileManager => {
                self.agents[a].enter();
                if let Some(agent) = &self.agents[a].program {
                    self.hostile.visit_as_manager(agent);
                }
            }
        }
    }

    /// Breaks a connection until `until`. A side that doesn't notice continues until its idle
    /// timeout.
    pub(crate) fn cut(
        &mut self,
        a: usize,
        m: usize,
        until: Mono,
        agent_notices: bool,
        manager_notices: bool,
    ) {
        let wire = &mut self.wires[a][m];
        wire.to_agent.close();
        wire.to_manager.close();
        wire.dead_until = until;
        if agent_notices {
            wire.agent = None;
        }
        if manager_notices {
            self.end_link(a, m, "cut");
        }
    }

    /// Makes all targets unresponsive to agent `a`, until `later` or the next calm. Only one agent
    /// at a time loses its network, because the targets would otherwise appear to be down.
    pub(crate) fn lose_network(&mut self, a: usize, later: Mono) {
        let now = clock::mono();
        let is_lost = self.agents.iter().any(|agent| agent.unresponsive_until > now);
        if is_lost {
            return;
        }
        let until = *self.dice.one_of(&[later, Mono(u64::MAX)]);
        self.agents[a].unresponsive_until = until;
        if self.dice.once_in(2) {
            (0..self.managers.len()).for_each(|m| self.cut(a, m, until, true, true));
        }
    }

    /// Sets an agent's wall clock forward or back, by an hour or by 700 ms.
    fn set_clock(&mut self, a: usize) {
        let hour = 3_600_000;
        let step: i64 = *self.dice.one_of(&[hour, -hour, 700, -700]);
        self.agents[a].enter();
        // A clock can't be set to before 1970.
        let can_go_back = clock::wall().0 > hour.unsigned_abs();
        self.agents[a].wall_at_zero += if can_go_back { step } else { step.abs() };
    }

    /// Reboots an agent's host with its clock in 1970, and without a link until `later`.
    fn lose_clock(&mut self, a: usize, later: Mono) {
        let now = clock::mono();
        self.stop_agent(a, now, true);
        self.agents[a].wall_at_zero = -i64::try_from(now.0 / 1000).expect("a short run");
        self.agents[a].clock_back_at = Some(later);
        for m in 0..self.managers.len() {
            self.cut(a, m, later, true, true);
        }
    }

    /// Applies the periodic clock step of agent `a`'s host. If the host has no clock, reboots it
    /// with the correct time once that is due, or at once if `force` is set.
    pub(crate) fn update_clock(&mut self, a: usize, force: bool) {
        let now = clock::mono();
        let host = &mut self.agents[a];
        if host.corrected_at.is_some_and(|at| at <= now) {
            host.corrected_at = Some(now.after(Duration::from_mins(1)));
            host.wall_at_zero += if (now.0 / 60_000_000).is_multiple_of(2) { 700 } else { -700 };
        }
        if !host.clock_back_at.is_some_and(|at| at <= now || force) {
            return;
        }
        // Stopping now could lose records; see `is_spared`.
        if host.has_lost() {
            host.clock_back_at = Some(now.after(Duration::from_secs(1)));
            return;
        }
        host.clock_back_at = None;
        host.wall_at_zero = BEGINS_MS;
        self.stop_agent(a, now, true);
    }

    /// Sets a manager's wall clock to a random time, which may be the correct one.
    fn set_clock_of_manager(&mut self, m: usize) {
        let day = 86_400_000;
        let off = *self.dice.one_of(&[0, 0, 10_000, 40 * day, -day]);
        self.managers[m].wall_at_zero = BEGINS_MS + off;
    }

    /// Stops an agent, and backs up its directory or restores the last backup.
    fn roll_back_agent(&mut self, a: usize, later: Mono) {
        self.stop_agent(a, later, true);
        let host = &self.agents[a];
        let backup = host.dir.with_file_name(format!("backup-{}", host.name));
        let dir = host.dir.clone();
        if self.dice.once_in(2) || !self.truth.agent_backed_up(a) {
            disk::with(|disk| disk.copy(&dir, &backup));
            self.truth.back_up_agent(a);
        } else {
            disk::with(|disk| disk.copy(&backup, &dir));
            self.truth.agent_rolled_back(a);
        }
    }

    /// Stops a manager, and backs up its directory or restores the last backup.
    fn roll_back_manager(&mut self, m: usize, later: Mono) {
        self.stop_manager(m, later, true);
        let host = &self.managers[m];
        let backup = host.dir.with_file_name(format!("backup-{}", host.name));
        let dir = host.dir.clone();
        if self.dice.once_in(2) || !self.truth.manager_backed_up(m) {
            disk::with(|disk| disk.copy(&dir, &backup));
            self.truth.back_up_manager(m);
        } else {
            disk::with(|disk| disk.copy(&backup, &dir));
            self.truth.manager_rolled_back(m);
        }
    }

    /// Removes a history file of a manager, which may be running.
    fn lose_file(&mut self, m: usize) {
        let dir = self.managers[m].dir.clone();
        if let Some(file) = self.segment_in(&dir.join("history")) {
            disk::with(|disk| disk.lose(&file));
            self.truth.manager_lost_file(m, &dir, &file);
        }
    }

    /// Removes or damages a file of an agent's spool.
    fn lose_file_of_agent(&mut self, a: usize) {
        let dir = self.agents[a].dir.clone();
        if let Some(file) = self.segment_in(&dir.join("spool")) {
            let way = self.dice.below(4);
            disk::with(|disk| match way {
                0 => disk.damage(&file, true),
                1 => disk.damage(&file, false),
                _ => disk.lose(&file),
            });
            self.truth.spool_damaged(a, &file);
        }
    }

    /// Chooses a random segment below `dir`.
    fn segment_in(&mut self, dir: &Path) -> Option<PathBuf> {
        let files = disk::with(|disk| disk.files(dir)).unwrap_or_default();
        let files = files.into_iter().map(|(path, _)| path);
        let files: Vec<_> = files.filter(|p| p.extension().is_some()).collect();
        (!files.is_empty()).then(|| self.dice.one_of(&files).clone())
    }

    /// Kills the agent that is in a crash loop, if its next crash is due.
    pub(crate) fn crash(&mut self) {
        let now = clock::mono();
        let Some(Crashes { of, left, .. }) = self.crashes.take_if(|c| c.at <= now) else {
            return;
        };
        // Stopping now could lose records; see `is_spared`.
        if self.agents[of].has_lost() {
            return;
        }
        self.stop_agent(of, now, false);
        let at = now.after(Duration::from_millis(1 + self.dice.below(CRASHES_WITHIN_MS)));
        self.crashes = left.checked_sub(1).map(|left| Crashes { of, left, at });
    }
}

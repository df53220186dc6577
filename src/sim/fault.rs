//! The faults that the simulation injects, and their effects on the fleet.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::fleet::Fleet;
use super::host::BEGINS_MS;
use crate::model::Mono;
use crate::sys::clock;
use crate::sys::files::simulated::{self as disk, Failing};

/// Longest pause between two faults in a storm.
const REST_MAX_S: u64 = 40;
/// Longest time that something stays down or broken.
const AWAY_MAX_S: u64 = 90;
/// Longest sync of a slow disk.
const SYNC_MAX_MS: u64 = 10_000;
/// How many starts in a row end in a crash. One of these is chosen each time.
const CRASHES: [u64; 8] = [3, 3, 3, 3, 3, 30, 30, 150];
/// Longest time from a start to the crash.
const CRASHES_WITHIN_MS: u64 = 200;

/// An agent that crashes soon after each start.
#[derive(Debug, Clone, Copy)]
pub struct Crashes {
    /// The agent's number.
    of: usize,
    /// How many more starts end in a crash.
    left: u64,
    /// When the next crash comes.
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
    /// No target answers an agent, for seconds or for hours. Its managers may be away, too.
    LoseNetwork,
    /// No name server answers an agent. So it can't find some of its targets.
    LoseNames,
    SetClock,
    /// From now on, a clock is corrected every minute.
    CorrectClock,
    /// A host starts without a clock and without a link, and later again with both.
    NoClock,
    SetClockOfManager,
    ChangeFleet,
    /// Half of the fleet file is missing.
    BreakFleet,
    /// A target goes down, or comes up again.
    FlipTarget,
    /// The agent's directory is backed up, or restored from a backup.
    RollBackAgent,
    /// The agent's machine is put back to a snapshot with its memory.
    PutBackAgent,
    RollBackManager,
    LoseFileOfManager,
    LoseFileOfAgent,
    CrashLoop,
    /// A manager gets extreme values from an agent, or an agent from a manager.
    HostileAgent,
    HostileManager,
}

/// One of these is chosen each time. Those that are listed more often happen more often.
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
    Fault::PutBackAgent,
    Fault::PutBackAgent,
    Fault::RollBackManager,
    Fault::LoseFileOfManager,
    Fault::LoseFileOfAgent,
    Fault::CrashLoop,
    Fault::HostileAgent,
    Fault::HostileManager,
];

impl Fleet {
    /// When the next fault comes.
    pub fn next_fault_at(&mut self) -> Mono {
        let rest = self.dice.below(1000 * REST_MAX_S);
        clock::mono().after(Duration::from_millis(rest))
    }

    fn later(&mut self) -> Mono {
        let away = self.dice.below(1000 * AWAY_MAX_S);
        clock::mono().after(Duration::from_millis(away))
    }

    fn failing(&mut self) -> (u64, Failing) {
        let operations = self.dice.below(20);
        (operations, *self.dice.one_of(&[Failing::Full, Failing::Taken, Failing::Broken]))
    }

    /// Whether a fault must not happen now. Records may be lost in one case (see
    /// docs/inside/reliability.md): a sync fails, the program is killed before it can write them again,
    /// and then the power is cut. So a program is not killed after a failed sync.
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

    /// Makes a random fault happen.
    pub fn fault(&mut self) {
        let fault = *self.dice.one_of(&FAULTS);
        let a = self.dice.below(self.agents.len() as u64) as usize;
        let m = self.dice.below(self.managers.len() as u64) as usize;
        let later = self.later();
        if self.is_spared(fault, a, m) {
            return;
        }
        self.faults += 1;
        self.tell(&format!("{fault:?} agent {a} manager {m}"));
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
                // On a full disk, retention can note what it deletes only afterwards. If the disk
                // broke in between, and the program were killed, the note would be lost. So with
                // little room the disk only fills up.
                if self.room < u64::MAX && after.1 == Failing::Broken {
                    after.1 = Failing::Full;
                }
                self.managers[m].fail_disk(after, later);
                self.truth.disk_failed(m);
            }
            Fault::Cut => self.cut(a, m, later, true, true),
            Fault::HalfOpen => {
                let of_agent = self.dice.once_in(2);
                self.cut(a, m, later, of_agent, !of_agent);
            }
            Fault::Stall => self.wires[a][m].stall(later),
            Fault::LoseNetwork => self.lose_network(a, later),
            Fault::LoseNames => self.agents[a].nameless_until = later,
            Fault::SetClock => self.set_clock(a),
            Fault::CorrectClock => self.agents[a].corrected_at = Some(clock::mono()),
            Fault::NoClock => self.lose_clock(a, later),
            Fault::SetClockOfManager => self.set_clock_of_manager(m),
            Fault::ChangeFleet => self.change_fleet(),
            Fault::BreakFleet => self.break_fleet(),
            Fault::FlipTarget => _ = self.flip_target(),
            Fault::RollBackAgent => self.roll_back_agent(a, later),
            Fault::PutBackAgent => self.put_back(a, m, later),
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

    /// Breaks a connection until `until`. A side that does not notice this goes on until the
    /// silence has lasted too long.
    pub fn cut(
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

    /// No target answers agent `a`, until `later` or until the next calm. While several agents have no
    /// network, the targets themselves seem to be down. So only one has none.
    pub fn lose_network(&mut self, a: usize, later: Mono) {
        let now = clock::mono();
        let is_lost = self.agents.iter().any(|agent| agent.silent_until > now);
        if is_lost {
            return;
        }
        let until = *self.dice.one_of(&[later, Mono(u64::MAX)]);
        self.agents[a].silent_until = until;
        if self.dice.once_in(2) {
            (0..self.managers.len()).for_each(|m| self.cut(a, m, until, true, true));
        }
    }

    /// Sets an agent's wall clock forward or back, by an hour or by 700 ms.
    fn set_clock(&mut self, a: usize) {
        let hour = 3_600_000;
        let step: i64 = *self.dice.one_of(&[hour, -hour, 700, -700]);
        self.agents[a].enter();
        // No clock stands before 1970.
        let can_go_back = clock::wall().0 > hour.unsigned_abs();
        self.agents[a].wall_at_zero += if can_go_back { step } else { step.abs() };
    }

    /// Starts an agent's host in 1970, without a link until `later`.
    fn lose_clock(&mut self, a: usize, later: Mono) {
        let now = clock::mono();
        self.stop_agent(a, now, true);
        self.agents[a].wall_at_zero = -i64::try_from(now.0 / 1000).expect("a short run");
        self.agents[a].clock_back_at = Some(later);
        for m in 0..self.managers.len() {
            self.cut(a, m, later, true, true);
        }
    }

    /// Gives the agent's host its clock back, and corrects clocks.
    pub fn mind_clock(&mut self, a: usize, has_to: bool) {
        let now = clock::mono();
        let host = &mut self.agents[a];
        if host.corrected_at.is_some_and(|at| at <= now) {
            host.corrected_at = Some(now.after(Duration::from_secs(60)));
            host.wall_at_zero += if now.0 / 60_000_000 % 2 == 0 { 700 } else { -700 };
        }
        if !host.clock_back_at.is_some_and(|at| at <= now || has_to) {
            return;
        }
        // As in `fault`: records could be lost.
        if host.has_lost() {
            host.clock_back_at = Some(now.after(Duration::from_secs(1)));
            return;
        }
        host.clock_back_at = None;
        host.wall_at_zero = BEGINS_MS;
        self.stop_agent(a, now, true);
    }

    /// Sets a manager's wall clock to a wrong time, or to the right one.
    fn set_clock_of_manager(&mut self, m: usize) {
        let day = 86_400_000;
        let off = *self.dice.one_of(&[0, 0, 10_000, 40 * day, -day]);
        self.managers[m].wall_at_zero = BEGINS_MS + off;
        self.managers[m].clock_was_set = true;
        self.truth.clock_set(m);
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

    /// The same for a manager.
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

    /// Removes a file of a manager's histories, whether the manager runs or not.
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
            self.truth.agent_robbed(a);
        }
    }

    /// A random segment below `dir`.
    fn segment_in(&mut self, dir: &Path) -> Option<PathBuf> {
        let files = disk::with(|disk| disk.files(dir)).unwrap_or_default();
        let files = files.into_iter().map(|(path, _)| path);
        let files: Vec<_> = files.filter(|p| p.extension().is_some()).collect();
        (!files.is_empty()).then(|| self.dice.one_of(&files).clone())
    }

    /// Kills the agent that crashes soon after each start, if it is time.
    pub fn crash(&mut self) {
        let now = clock::mono();
        let Some(Crashes { of, left, .. }) = self.crashes.take_if(|c| c.at <= now) else {
            return;
        };
        // As in `fault`: records could be lost.
        if self.agents[of].has_lost() {
            return;
        }
        self.stop_agent(of, now, false);
        let at = now.after(Duration::from_millis(1 + self.dice.below(CRASHES_WITHIN_MS)));
        self.crashes = left.checked_sub(1).map(|left| Crashes { of, left, at });
    }
}

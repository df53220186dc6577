//! Clock correction: converts an agent's timestamps to the manager's time.
//!
//! Records keep the timestamps that the agent gave them, but an agent's wall clock may be wrong,
//! may be stepped, or may start in 1970. Records can also arrive days late, so the offset at the
//! time of arrival says little about them. Stored records are never rewritten. Instead, the manager
//! collects evidence about the clock, and every reader derives the offsets from that evidence.
//!
//! The method relies on the host's uptime, which clock steps don't affect:
//!
//! ```text
//! base   = agent's wall time − uptime      (what the agent's clock would have shown at boot)
//! booted = manager's wall time − uptime    (when the host really booted)
//! ahead  = base − booted                   (the offset to subtract from a timestamp)
//! ```
//!
//! The agent writes a `clock` record, which gives `base`, at the start of each run and after each
//! clock step. Every keepalive (`beat`) gives `booted`. A single keepalive therefore dates all
//! records of the same boot, including those from before the first connection. Both kinds of
//! evidence are kept in one list of `ClockSetting`s, in record order.
//!
//! A boot during which the agent never connected has no keepalive. Its own clock is trusted if its
//! records then fit between the neighbouring boots. Otherwise, their times are estimates: they get
//! the offset with which the next boot began if that fits, or are placed directly before that boot.
//!
//! The manager's clock can be wrong too. When it is stepped, the boot times measured with it move
//! as well, unless it had been right for all we know. The `manager_step` module decides that.
//!
//! Offsets and steps of up to `MAX_CLOCK_SKEW_MS` are ignored.

mod manager_step;

use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use crate::base::error::Result;
use crate::link::protocol::{EpochRange, Fork, HostUptime};
use crate::manager::board::MAX_CLOCK_SKEW_MS;
use crate::manager::evaluate::clock_step::ClockAge;
use crate::manager::store::agent_state::{self, AgentState, ClockSetting};
use crate::model::record::{Body, ClockDetail, Record};
use crate::model::{Epoch, Id, Name, Wall};
use crate::sys::clock::steady::NEVER_SET;
use crate::sys::files::{self, Stamp};

/// Maximum number of [`ClockSetting`]s kept per agent. The oldest are dropped first.
const CLOCK_SETS_MAX: usize = 4096;
/// A placeholder for `ClockSetting::seq`. It is used when a clock offset has been measured from a
/// keepalive, but the agent's `clock` record for the current boot has not arrived yet. This value
/// is stored on disk.
const AWAITED: u64 = u64::MAX;
/// The maximum assumed clock drift, as a divisor of the elapsed time: 3,000 means 1 ms every 3
/// seconds. This limits how far a delayed keepalive can shift the estimated boot time.
const MAX_DRIFT_DIVISOR: i64 = 3_000;

/// The offset of the agent's clock from the manager's. It applies to record `seq` and later
/// records.
#[derive(Debug, Clone, Copy)]
struct Offset {
    seq: u64,
    ahead_ms: i64,
    /// Whether this clock offset is based on an estimated [`BootTime`] rather than a measured one.
    is_estimate: bool,
}

/// The time at which an agent's host booted, according to the manager's clock.
#[derive(Debug, Clone, Copy)]
struct BootTime {
    ms: i64,
    /// Whether the boot time is only an estimate. An estimate assumes that the clock kept its
    /// offset until the next boot, or that the host rebooted right after this boot's last record.
    is_estimate: bool,
}

/// The clock offsets of all of an agent's runs, for readers of its history.
#[derive(Debug, Default)]
pub struct Clocks {
    runs: BTreeMap<Epoch, Vec<Offset>>,
    /// The clock offset, in milliseconds, for any agent run that has no entry in `runs`.
    default_ahead_ms: i64,
    /// The position of each run in the agent's own order, if readers are to follow that order.
    ranks: BTreeMap<Epoch, usize>,
}

impl Clocks {
    /// Derives the clock offsets for the records of agent `id` from the clock measurements saved in
    /// `state`.
    pub fn new(state: &AgentState, id: Id) -> Clocks {
        let mut runs: BTreeMap<Epoch, Vec<Offset>> = BTreeMap::new();
        for (epoch, offset) in state.offsets() {
            runs.entry(epoch).or_default().push(offset);
        }

        // Use the latest clock offset only if it was measured for this agent ID. An offset with a
        // different ID may come from another machine that used the same agent name.
        let latest_ms = if state.id == Some(id) { state.clock_offset_ms.unwrap_or(0) } else { 0 };
        let default_ahead_ms = state.otherwise_ms.unwrap_or(ignore_small(latest_ms));
        Clocks { runs, default_ahead_ms, ranks: BTreeMap::new() }
    }

    /// Returns the clocks of the history `id`, from the saved state of `agent`.
    pub(crate) fn load(data: &Path, agent: &Name, id: Id) -> Result<Clocks> {
        Ok(Clocks::new(&AgentState::load(data, agent)?, id))
    }

    /// Like [`Clocks::new`], but runs are read in the order in which they ran, whatever their times.
    ///
    /// The two orders differ if the manager's clock was set back and older runs kept their times.
    /// A reader that rebuilds the current state must end with the latest run.
    pub(crate) fn in_run_order(state: &AgentState, id: Id) -> Clocks {
        let ranks = state.clock_sets.iter().map(|set| set.epoch).zip(0..).collect();
        Clocks { ranks, ..Clocks::new(state, id) }
    }

    /// Returns the position of a run, or `None` if only its time can place it.
    pub(super) fn rank(&self, epoch: Epoch) -> Option<usize> {
        self.ranks.get(&epoch).copied()
    }

    /// Converts `at`, a timestamp in record `seq` of `epoch`, to the manager's time.
    pub fn manager_time(&self, epoch: Epoch, seq: u64, at: Wall) -> Wall {
        at.offset_by(self.offset_ms(epoch, seq).saturating_neg())
    }

    /// Returns how far the agent's clock was ahead at a record.
    pub(crate) fn offset_ms(&self, epoch: Epoch, seq: u64) -> i64 {
        self.offset(epoch, seq).map_or(self.default_ahead_ms, |offset| offset.ahead_ms)
    }

    /// Like [`Clocks::offset_ms`], but returns `None` if the setting of that time is not, or no longer, known.
    pub(crate) fn recorded_offset_ms(&self, epoch: Epoch, seq: u64) -> Option<i64> {
        self.offset(epoch, seq).filter(|offset| offset.seq <= seq).map(|offset| offset.ahead_ms)
    }

    /// Returns whether the clock offset that corrects this record's timestamp is only an estimate.
    pub(crate) fn is_estimate(&self, epoch: Epoch, seq: u64) -> bool {
        self.offset(epoch, seq).is_some_and(|offset| offset.is_estimate)
    }

    fn offset(&self, epoch: Epoch, seq: u64) -> Option<&Offset> {
        let offsets = self.runs.get(&epoch)?;
        offsets.iter().rfind(|offset| offset.seq <= seq).or(offsets.first())
    }
}

/// Rounds a small clock offset to zero, so that accurate clocks keep their exact timestamps.
fn ignore_small(ms: i64) -> i64 {
    if is_near(ms, 0) { 0 } else { ms }
}

fn is_near(a: i64, b: i64) -> bool {
    a.abs_diff(b) <= MAX_CLOCK_SKEW_MS.unsigned_abs()
}

/// A cache of each agent's clock offsets ([`Clocks`]), keyed by agent ID.
#[derive(Debug, Default)]
pub(crate) struct ClocksCache(HashMap<Id, (Option<Stamp>, Clocks)>);

impl ClocksCache {
    /// Returns an agent's clock offsets, reloading its state file if the file has changed.
    pub fn get(&mut self, data: &Path, agent: &Name, id: Id) -> &Clocks {
        let stamp = files::stamp(&agent_state::path(data, agent));
        let (loaded_stamp, clocks) = self.0.entry(id).or_default();
        if *loaded_stamp != stamp {
            let state = AgentState::load(data, agent).unwrap_or_default();
            *loaded_stamp = stamp;
            *clocks = Clocks::new(&state, id);
        }
        clocks
    }
}

/// Returns `a - b` in milliseconds, or 0 if the difference overflows.
fn diff_ms(a: Wall, b: Wall) -> i64 {
    i64::try_from(i128::from(a.0) - i128::from(b.0)).unwrap_or(0)
}

fn signed(ms: u64) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX)
}

impl ClockSetting {
    /// Returns when the agent's host booted, according to the manager's clock. Returns `None` if
    /// the agent's clock offset is unknown, or was estimated rather than measured from a keepalive.
    fn booted_ms(&self) -> Option<i64> {
        if self.is_estimate.is_some() {
            return None;
        }
        Some(self.base_ms.saturating_sub(self.ahead_ms?))
    }

    fn began_before(&self, up_ms: u64) -> bool {
        self.up_ms.is_some_and(|(first, _)| first < up_ms)
    }

    /// Returns the time, in Unix milliseconds, of the first record that the agent wrote while this
    /// setting of its host's clock was in effect. `booted_ms` is when the host booted.
    fn first_record_ms(&self, booted_ms: i64) -> Option<i64> {
        self.up_ms.map(|(first, _)| booted_ms.saturating_add(signed(first)))
    }

    /// Returns the time, in Unix milliseconds, of the last record that was written under this clock
    /// setting. `booted_ms` is when the agent's host booted.
    fn last_record_ms(&self, booted_ms: i64) -> Option<i64> {
        self.up_ms.map(|(_, last)| booted_ms.saturating_add(signed(last)))
    }
}

impl AgentState {
    /// Records the agent's id and estimates its clock offset from its `hello`.
    ///
    /// `at` is a reading of the agent's clock. It was taken at some point between the two readings
    /// of the manager's clock in `between`.
    pub(crate) fn record_hello(&mut self, id: Id, at: Wall, between: [Wall; 2]) {
        if self.id.replace(id) != Some(id) {
            self.announced_epochs.clear();
        }

        // The agent read its clock at an unknown moment between the manager's two readings, so the
        // offset is only known to lie in a range, which is wide on a slow link. Use the first of
        // these that lies in the range: the previous offset, zero, or the range's midpoint.
        let min_ms = diff_ms(at, between[1]);
        let max_ms = diff_ms(at, between[0]);
        let candidates = [self.clock_offset_ms.unwrap_or(0), 0];
        let likely = candidates.into_iter().find(|ms| (min_ms..=max_ms).contains(ms));
        self.clock_offset_ms = Some(likely.unwrap_or(min_ms / 2 + max_ms / 2));
    }

    /// Updates the estimated boot time of the agent's host, using the wall time and uptime from a
    /// keepalive message.
    ///
    /// `current` identifies the agent's current run. `is_first` is true for the first keepalive of
    /// a session, in which case the estimate uses the clock offset that
    /// [`AgentState::record_hello`] has just measured.
    ///
    /// The agent's clock offset is updated too.
    pub(crate) fn compare_clocks(
        &mut self,
        (at, &HostUptime { ref boot, up_ms }): (Wall, &HostUptime),
        now: Wall,
        current: &EpochRange,
        is_first: bool,
    ) {
        let boot = boot_name(boot, current.epoch);
        let base_ms = diff_ms(at, Wall(up_ms));

        let previous_ms = self.booted_ms(&boot);
        let booted_ms = match previous_ms {
            Some(previous_ms) if !is_first => {
                previous_ms.saturating_add(self.boot_time_shift(previous_ms, at, up_ms, now))
            }
            _ => base_ms.saturating_sub(self.clock_offset_ms.unwrap_or(0)),
        };
        if !self.has_compared {
            self.has_compared = true;
            self.reconcile_after_restart(previous_ms, booted_ms, base_ms, up_ms);
        }

        self.clock_offset_ms = Some(base_ms.saturating_sub(booted_ms));
        self.boots = vec![(boot.clone(), booted_ms)];
        self.compared_up_ms = Some(up_ms);
        let measured = ClockSetting {
            epoch: current.epoch,
            boot,
            base_ms,
            up_ms: Some((up_ms, up_ms)),
            ahead_ms: self.clock_offset_ms,
            ..ClockSetting::default()
        };
        self.record_measurement(measured, current.last + 1);
    }

    /// Returns how many milliseconds to add to `previous_ms`, the estimated boot time of the
    /// agent's host, after a new keepalive.
    ///
    /// The boot time is estimated as the keepalive's arrival time minus the uptime that it reports.
    /// A delayed keepalive makes this estimate too late, so a forward shift is limited to what
    /// clock drift could explain.
    ///
    /// There is no limit if the keepalive's timestamp agrees with the manager's clock, which shows
    /// that it was not delayed. In that case, a shift means that the host was suspended and its
    /// uptime did not advance.
    fn boot_time_shift(&self, previous_ms: i64, at: Wall, up_ms: u64, now: Wall) -> i64 {
        let shift_ms = diff_ms(now, Wall(up_ms)).saturating_sub(previous_ms);
        if is_near(diff_ms(at, now), 0) {
            return shift_ms;
        }
        let elapsed_ms = up_ms.saturating_sub(self.compared_up_ms.unwrap_or(0));
        shift_ms.min(signed(elapsed_ms) / MAX_DRIFT_DIVISOR)
    }

    /// Checks whether the manager's clock was wrong before the manager restarted, by comparing
    /// three estimates of when the agent's host booted:
    ///
    /// - `previous_ms`, according to the manager's clock before the restart
    /// - `booted_ms`, according to the manager's clock now
    /// - `base_ms`, according to the agent's clock
    ///
    /// If `previous_ms` and `booted_ms` agree, nothing changes. If they differ and `booted_ms` is
    /// closer to `base_ms`, that counts as a step of the manager's clock. In all other cases the
    /// offsets are marked as final, so that later steps don't change them.
    fn reconcile_after_restart(
        &mut self,
        previous_ms: Option<i64>,
        booted_ms: i64,
        base_ms: i64,
        up_ms: u64,
    ) {
        self.has_earlier_offsets = true;
        match previous_ms {
            Some(previous_ms) if is_near(previous_ms, booted_ms) => {}
            Some(previous_ms) if base_ms.abs_diff(booted_ms) < base_ms.abs_diff(previous_ms) => {
                let stepped_at_ms = previous_ms.saturating_add(signed(up_ms));
                self.move_offsets(
                    booted_ms.saturating_sub(previous_ms),
                    ClockAge::Recent,
                    stepped_at_ms,
                );
            }
            _ => self.settle(),
        }
    }

    /// Stores a clock offset that was measured from a keepalive, if either of these holds:
    ///
    /// - This is the first measurement since the agent's host booted.
    /// - The stored offset is final, or implies a different boot time. The measured offset then
    ///   applies from record `next_seq` on.
    fn record_measurement(&mut self, measured: ClockSetting, next_seq: u64) {
        let booted_ms = measured.booted_ms().unwrap_or_default();
        match self.clock_sets.iter_mut().rfind(|set| set.boot == measured.boot) {
            None => self.insert_set(ClockSetting { seq: AWAITED, ..measured }),
            Some(set) if set.seq == AWAITED || set.ahead_ms.is_none() => {
                set.ahead_ms = Some(set.base_ms.saturating_sub(booted_ms));
                set.is_settled = None;
            }
            // Discard the measurement, because the agent's clock was stepped and the `clock` record
            // for that step has not arrived yet.
            Some(set) if !is_near(set.base_ms, measured.base_ms) => {}
            Some(set) => {
                let is_same =
                    set.booted_ms().is_some_and(|stored_ms| is_near(stored_ms, booted_ms));
                if !is_same || set.is_settled.is_some() {
                    self.insert_set(ClockSetting { seq: next_seq, ..measured });
                }
            }
        }
    }

    /// Marks all clock offsets measured so far as final, so that later steps of the manager's clock
    /// don't change them.
    fn settle(&mut self) {
        self.has_earlier_offsets = false;
        for set in &mut self.clock_sets {
            set.is_settled = set.ahead_ms.map(|_| true);
        }
    }

    /// Returns when the agent's host booted, in milliseconds on the manager's clock. `boot` is the
    /// boot ID. The time is derived from the latest keepalive that the agent sent during that boot.
    fn booted_ms(&self, boot: &str) -> Option<i64> {
        if let Some((_, booted_ms)) = self.boots.iter().rfind(|(name, _)| name == boot) {
            return Some(*booted_ms);
        }
        self.last_measurement(boot)?.booted_ms()
    }

    fn last_measurement(&self, boot: &str) -> Option<&ClockSetting> {
        self.clock_sets.iter().rfind(|set| set.boot == boot && set.booted_ms().is_some())
    }

    /// Creates the `ClockSetting` for a fork, unless it already has one. A fork is the new epoch
    /// that an agent starts after being restored from a snapshot.
    ///
    /// The restore has undone any clock changes made after the snapshot, so this copies the
    /// `ClockSetting` of the last record that the fork shares with its parent epoch. The restore
    /// has also rewound the host's uptime, so the old boot time is invalid. The clock offset is
    /// therefore recomputed with the boot time from the agent's latest keepalive.
    pub(crate) fn record_fork(&mut self, fork: &Fork) {
        if self.clock_sets.iter().any(|set| set.epoch == fork.epoch) {
            return;
        }
        let Some(parent_index) = self.clock_sets.iter().rposition(|set| set.epoch == fork.of)
        else {
            return;
        };
        let common = self.set_of(fork.of, fork.after).unwrap_or(&self.clock_sets[parent_index]);
        let booted_ms = self.booted_ms(&common.boot);
        // The time of an earlier boot may have been measured before the manager restarted.
        let is_current = self.boots.iter().any(|(boot, _)| *boot == common.boot);
        let measured = self.last_measurement(&common.boot).filter(|_| !is_current);
        let set = ClockSetting {
            epoch: fork.epoch,
            seq: 0,
            ahead_ms: booted_ms.map(|booted_ms| common.base_ms.saturating_sub(booted_ms)),
            is_estimate: None,
            is_settled: measured.and_then(|set| set.is_settled),
            is_stored: false,
            ..common.clone()
        };
        self.clock_sets.insert(parent_index + 1, set);
    }

    /// Uses a received record to update what is known about the agent's clock. Returns `true` if it
    /// is a `clock` record, or stands in for a lost one.
    pub(crate) fn record_clock_evidence(&mut self, epoch: Epoch, record: &Record) -> bool {
        match &record.body {
            Body::Clock { boot, up_ms, detail: ClockDetail::Set } => {
                self.record_clock_step(epoch, record, boot_name(boot, epoch), *up_ms);
                true
            }
            // These repeat the clock's setting, which matters if a gap has hidden a step.
            Body::Clock {
                boot,
                up_ms,
                detail: ClockDetail::Path(_) | ClockDetail::Line { .. },
            } => {
                self.record_clock_step(epoch, record, boot_name(boot, epoch), *up_ms);
                self.clock_sets.iter().any(|set| set.epoch == epoch && set.seq == record.seq)
            }
            Body::Result(_) => {
                self.extend_uptime_range(epoch, record);
                false
            }
            _ => false,
        }
    }

    /// Returns the `ClockSetting` that applies to record `seq` of `epoch`.
    fn set_of(&self, epoch: Epoch, seq: u64) -> Option<&ClockSetting> {
        self.clock_sets.iter().rfind(|set| set.epoch == epoch && set.seq <= seq)
    }

    /// Records that `records` of `epoch` are written to the history.
    pub(crate) fn mark_stored(&mut self, epoch: Epoch, records: &[Record]) {
        for set in self.clock_sets.iter_mut().filter(|set| set.epoch == epoch) {
            set.is_stored = set.is_stored || records.iter().any(|record| record.seq == set.seq);
        }
    }

    /// Finds the `ClockSetting` that applies to `record`, and extends its range of host uptimes
    /// (`up_ms`) to include the record.
    fn extend_uptime_range(&mut self, epoch: Epoch, record: &Record) {
        let mut sets = self.clock_sets.iter_mut();
        let Some(set) = sets.rfind(|set| set.epoch == epoch && set.seq <= record.seq) else {
            return;
        };
        if let Some((_, last_ms)) = &mut set.up_ms {
            let up_ms = diff_ms(record.at, Wall(0)).saturating_sub(set.base_ms);
            *last_ms = u64::try_from(up_ms).unwrap_or(0).max(*last_ms);
        }
    }

    /// Adds a `ClockSetting` for a `clock` record, unless the record is a duplicate or reports only
    /// a small correction for drift.
    fn record_clock_step(&mut self, epoch: Epoch, record: &Record, boot: String, up_ms: u64) {
        // The first two records of an agent run are `start` and `clock`. If this is that initial
        // `clock` record, apply it from sequence number 0, so that it also covers the `start`
        // record.
        let seq = if record.seq <= 2 { 0 } else { record.seq };
        let base_ms = diff_ms(record.at, Wall(up_ms));

        // Remove any `ClockSetting` that was created from this same record under another epoch, so
        // that it doesn't shift that epoch's timestamps. A record can arrive under two epochs if
        // the agent was restored from a snapshot while the manager's disk was failing. If the
        // other epoch has stored it, the agent is repeating records that couldn't be compared.
        self.clock_sets.retain(|set| {
            let is_same_record = set.seq == record.seq
                && set.boot == boot
                && set.base_ms == base_ms
                && set.up_ms.is_some_and(|(first, _)| first == up_ms);
            set.epoch == epoch || !is_same_record || set.is_stored
        });

        // If the run's first `clock` record was lost, a keepalive from before this step is the only
        // evidence about the earlier records.
        for set in self.clock_sets.iter_mut().filter(|set| set.epoch == epoch && seq > 0) {
            if set.seq == AWAITED && set.began_before(up_ms) {
                set.seq = 0;
            }
        }

        // Ignore duplicate `clock` records, and small clock steps that only correct drift.
        if self.set_of(epoch, seq).is_some_and(|set| is_near(set.base_ms, base_ms)) {
            return;
        }

        // If the agent's clock was stepped after the latest keepalive, update the current offset.
        if let Some((latest_boot, booted_ms)) = self.boots.last()
            && *latest_boot == boot
            && self.compared_up_ms <= Some(up_ms)
        {
            self.clock_offset_ms = Some(base_ms.saturating_sub(*booted_ms));
        }
        if self.clock_sets.is_empty() {
            // This is the agent's first `ClockSetting`, so its earlier runs have none. Fix their
            // clock offset at zero, unless it is already fixed. Otherwise they would use the
            // current offset, and their timestamps would shift whenever it changes.
            self.otherwise_ms.get_or_insert(0);
        }

        // An earlier run keeps its measurement, because its own `clock` record may be lost.
        let awaited = self.clock_sets.iter().position(|set| {
            let is_earlier_run = set.epoch != epoch && set.began_before(up_ms);
            set.boot == boot && set.seq == AWAITED && !is_earlier_run
        });
        let measured = awaited.map_or_default(|index| self.clock_sets.remove(index));
        self.insert_set(ClockSetting {
            epoch,
            seq,
            boot,
            base_ms,
            up_ms: Some((up_ms, up_ms)),
            ahead_ms: measured.booted_ms().map(|booted_ms| base_ms.saturating_sub(booted_ms)),
            ..measured
        });
    }

    /// Inserts `new` into `clock_sets`, which is ordered like the agent's records. Drops the oldest
    /// entries if there are more than `CLOCK_SETS_MAX`.
    fn insert_set(&mut self, new: ClockSetting) {
        let new_rank = self.announced_rank(new.epoch);
        let first_later = self.clock_sets.iter().position(|set| {
            if set.epoch == new.epoch {
                return set.seq > new.seq;
            }
            new_rank.is_some() && self.announced_rank(set.epoch) > new_rank
        });
        // The list omits delivered runs, but an old run can't follow those of a later boot.
        let last_of_boot = self.clock_sets.iter().rposition(|set| set.boot == new.boot);
        let index = first_later.map(|index| last_of_boot.map_or(index, |last| index.min(last + 1)));
        // Nor can a run precede those of an earlier boot, wherever the agent lists it.
        let first_of_boot = self.clock_sets.iter().position(|set| set.boot == new.boot);
        let index = index.map(|index| index.max(first_of_boot.unwrap_or(0)));
        self.clock_sets.insert(index.unwrap_or(self.clock_sets.len()), new);

        let excess = self.clock_sets.len().saturating_sub(CLOCK_SETS_MAX);
        self.clock_sets.drain(..excess);
    }

    /// Returns the index of `epoch` in the agent's most recently reported list of its runs, which
    /// is ordered oldest first.
    fn announced_rank(&self, epoch: Epoch) -> Option<usize> {
        self.announced_epochs.iter().position(|range| range.epoch == epoch)
    }

    /// Computes the clock offset of every `ClockSetting`, in record order.
    ///
    /// Each offset depends on when the agent's host booted. If the agent sent no keepalives between
    /// two reboots, the earlier boot time is estimated from the later one. Boots are therefore
    /// processed from newest to oldest.
    fn offsets(&self) -> impl Iterator<Item = (Epoch, Offset)> {
        let mut by_boot = Vec::new();
        // The time of the first record after the host's next reboot, in Unix milliseconds on the
        // manager's clock.
        let mut next_ms: Option<i64> = None;
        // The clock's offset at that record.
        let mut next_ahead_ms = 0;
        let mut earlier = self.clock_sets.as_slice();
        for boot in self.clock_sets.chunk_by(|a, b| a.boot == b.boot).rev() {
            earlier = &earlier[..earlier.len() - boot.len()];
            let booted = self
                .date_by_keepalives(boot)
                .or_else(|| Self::date_by_own_clock(boot, earlier, next_ms?, next_ahead_ms));
            let offsets = self.offsets_in_boot(boot, booted);
            next_ahead_ms = offsets[0].1.ahead_ms;
            by_boot.push(offsets);
            next_ms = booted.and_then(|booted| boot[0].first_record_ms(booted.ms));
        }
        by_boot.into_iter().rev().flatten()
    }

    /// Returns the host's boot time according to the keepalives that the agent sent during that
    /// boot, if there were any.
    fn date_by_keepalives(&self, boot: &[ClockSetting]) -> Option<BootTime> {
        let earliest = boot.iter().find_map(ClockSetting::booted_ms);
        let ms = earliest.or_else(|| self.booted_ms(&boot[0].boot))?;
        Some(BootTime { ms, is_estimate: false })
    }

    /// Computes how far the agent's clock was ahead of the manager's during one boot of the agent's
    /// host.
    ///
    /// Returns one offset for each entry in `boot`, because the clock may have been set several
    /// times during the boot. If the boot time is unknown, the latest known offset is used.
    fn offsets_in_boot(
        &self,
        boot: &[ClockSetting],
        booted: Option<BootTime>,
    ) -> Vec<(Epoch, Offset)> {
        let is_estimate = booted.is_some_and(|booted| booted.is_estimate);
        let mut booted_ms = booted.map(|booted| booted.ms);
        let mut offsets = Vec::new();
        for set in boot {
            // Prefer the boot time that was measured for this `ClockSetting`, because one value may
            // not be valid for the whole boot. The boot time is computed as wall time minus uptime,
            // so it moves later each time the host is suspended.
            booted_ms = set.booted_ms().or(booted_ms);
            let ahead_ms = ignore_small(match booted_ms {
                Some(booted_ms) => set.base_ms.saturating_sub(booted_ms),
                None => self.clock_offset_ms.unwrap_or(0),
            });
            offsets.push((set.epoch, Offset { seq: set.seq, ahead_ms, is_estimate }));
        }
        offsets
    }

    /// Estimates when the agent's host booted, for a boot during which the agent never connected.
    /// `next_ms` is the time of the next boot's first record, and `next_ahead_ms` its offset.
    ///
    /// Two candidates are tried in order: the boot time according to the host's clock, and that
    /// time corrected by the offset of the next boot. A candidate is accepted if it places this
    /// boot's records after those of the `earlier` boots and before `next_ms`. If neither fits,
    /// this boot's last record is assumed to have been written at `next_ms`.
    fn date_by_own_clock(
        boot: &[ClockSetting],
        earlier: &[ClockSetting],
        next_ms: i64,
        next_ahead_ms: i64,
    ) -> Option<BootTime> {
        let first = boot.first()?;
        let last = boot.last()?;
        let last_records = earlier.iter().filter_map(|set| set.last_record_ms(set.booted_ms()?));
        let earliest_ms = last_records.fold(signed(NEVER_SET.0), i64::max);

        for ahead_ms in [0, next_ahead_ms] {
            let ms = last.base_ms.saturating_sub(ahead_ms);
            let fits = first.first_record_ms(ms)? >= earliest_ms - MAX_CLOCK_SKEW_MS
                && last.last_record_ms(ms)? <= next_ms.saturating_add(MAX_CLOCK_SKEW_MS);
            if fits {
                return Some(BootTime { ms, is_estimate: ahead_ms != 0 });
            }
        }

        let (_, last_up_ms) = last.up_ms?;
        Some(BootTime { ms: next_ms.saturating_sub(signed(last_up_ms)), is_estimate: true })
    }
}

/// Returns the boot ID. On systems without one, returns the ID of the agent's run (`epoch`)
/// instead, so that each run counts as a separate boot.
fn boot_name(boot: &str, epoch: Epoch) -> String {
    if boot.is_empty() { epoch.to_string() } else { boot.to_string() }
}

#[cfg(test)]
mod tests;

//! Checks that managers recover the true time of each result, even when agents' clocks are wrong.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::super::fleet::SAVED_WITHIN;
use super::super::host::BEGINS_MS;
use super::losses::RecordTimes;
use crate::manager::store::agent_state::AgentState;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::replay;
use crate::model::record::{Body, ClockDetail, Record};
use crate::model::{Epoch, Mono, Name, Wall};
use crate::sys::clock;

/// Maximum error, in milliseconds. Keepalives may be late, and small offsets are not corrected.
const ERROR_MAX_MS: i64 = 10_000;
/// Maximum error for a boot without a clock. Its results are placed just before the next boot,
/// which may have begun this much later, unless the manager has missed that one too.
const ESTIMATE_ERROR_MAX_MS: i64 = 200_000;
/// The start of 2025. An earlier time must be recognised as that of a clock that was never set.
const NEVER_SET: Wall = Wall(1_735_689_600_000);

/// The true time of each result, and the boots of agents' hosts that each manager has seen.
#[derive(Debug, Default)]
pub struct Times {
    /// The boot count at each probe, by run, target, recorded time and true time. After a clock has
    /// been set back, two probes can have the same recorded time.
    made: BTreeMap<(Epoch, Name, Wall, Mono), u64>,
    met: Met,
    /// The value of `met` at each manager's last backup.
    backed_up: BTreeMap<usize, Met>,
    /// The keys that a restore has removed from `met`. The first records of such a boot may be lost.
    rolled_back: BTreeSet<(usize, u64, usize)>,
    /// The keys of `met` whose runs a restore of the agent has erased, and the time of the backup.
    erased: Met,
    /// When each manager was last able to save its clock measurements.
    saved_at: BTreeMap<usize, Mono>,
    stops: Vec<Stop>,
}

/// The time that a manager kept when it stopped. If its clock differs at the next start, the
/// manager may be unable to tell which time was right, so earlier results may stay on this one.
#[derive(Debug)]
struct Stop {
    manager: usize,
    error_ms: i64,
    /// When the fleet next recovered. Later results are not affected.
    recovered_at: Option<Mono>,
}

/// Returns how far `now` is ahead of the true time.
pub fn clock_error_ms(now: Wall) -> i64 {
    now.0 as i64 - BEGINS_MS - (clock::mono().0 / 1000) as i64
}

/// Returns whether the history in `dir` has a gap after record `seq` of `epoch`.
fn has_later_gap(dir: &Path, clocks: &Clocks, epoch: Epoch, seq: u64) -> bool {
    let mut is_found = false;
    let each = |run, line: &[u8]| {
        let is_later_gap =
            |record: Record| record.seq > seq && matches!(record.body, Body::Gap { .. });
        is_found |= run == epoch && Record::parse(line).is_ok_and(is_later_gap);
    };
    replay::lines(dir, clocks, Wall(0), each).is_ok() && is_found
}

/// The keepalives that arrived, as (agent, boot count, manager), and the time of the first.
type Met = BTreeMap<(usize, u64, usize), Mono>;

impl Times {
    /// Records the start of a probe, given the agent's epoch and its host's boot count.
    pub fn probed(&mut self, epoch: Epoch, boot: u64, target: &Name) {
        self.made.insert((epoch, target.clone(), clock::wall(), clock::mono()), boot);
    }

    /// Records that manager `m` has received a keepalive from agent `a`. A `hello` names no boot.
    pub fn met(&mut self, a: usize, boot: u64, m: usize) {
        self.met.entry((a, boot, m)).or_insert(clock::mono());
    }

    /// Records that manager `m` has had the chance to save its clock measurements.
    pub fn mark_saved(&mut self, m: usize) {
        self.saved_at.insert(m, clock::mono());
    }

    /// Forgets the boots that manager `m` first saw just before it stopped or its disk failed, or
    /// during that failure.
    pub fn forget_unsaved(&mut self, m: usize) {
        let saved_at = self.saved_at.get(&m).copied();
        self.met.retain(|(.., by), at| *by != m || Some(at.after(SAVED_WITHIN)) <= saved_at);
    }

    /// Records that manager `m` has stopped with a time that was ahead by `error_ms`.
    pub fn stopped(&mut self, m: usize, error_ms: i64) {
        self.stops.push(Stop { manager: m, error_ms, recovered_at: None });
    }

    /// Records that all managers have compared their clocks with those of all agents.
    pub fn recovered(&mut self) {
        for stop in &mut self.stops {
            stop.recovered_at.get_or_insert(clock::mono());
        }
    }

    pub fn back_up(&mut self, m: usize) {
        self.backed_up.insert(m, self.met.clone());
    }

    /// Forgets the boots and the times that manager `m` has seen since its last backup.
    pub fn roll_back(&mut self, m: usize) {
        for stop in self.stops.iter_mut().filter(|stop| stop.manager == m) {
            stop.recovered_at = None;
        }
        if let Some(known) = self.backed_up.get(&m) {
            let later = self.met.keys().filter(|met| met.2 == m && !known.contains_key(met));
            self.rolled_back.extend(later);
            self.met.retain(|met, _| met.2 != m || known.contains_key(met));
        }
    }

    /// Records that agent `a` no longer lists the runs since its backup. A manager then can't tell
    /// whether they came before or after the runs that it fetches from that backup.
    pub fn roll_back_agent(&mut self, a: usize, backed_up_at: Mono) {
        let later = self.met.iter().filter(|(met, at)| met.0 == a && **at >= backed_up_at);
        self.erased.extend(later.map(|(met, _)| (*met, backed_up_at)));
    }

    /// Returns how wrong manager `m` may be about the time `made` in a boot without a clock.
    fn estimate_error_max_ms(&self, a: usize, boot: u64, m: usize, made: Mono) -> i64 {
        let mut later = self.met.range((a, boot + 1, 0)..(a + 1, 0, 0));
        let is_erased = |met| self.erased.get(met).is_some_and(|backup| made <= *backup);
        match later.find(|&(met, _)| met.2 == m && !is_erased(met)) {
            Some((next, at)) if next.1 > boot + 1 || self.rolled_back.contains(next) => {
                ESTIMATE_ERROR_MAX_MS.max(at.since(made).as_millis() as i64)
            }
            _ => ESTIMATE_ERROR_MAX_MS,
        }
    }

    /// Returns the errors of the clocks in the boots that manager `m` missed directly after `boot`.
    /// The manager can't verify those clocks, and places a boot without a clock just before them.
    fn unseen_errors_ms(&self, a: usize, boot: u64, m: usize, state: &AgentState) -> Vec<i64> {
        let mut errors = Vec::new();
        for ((epoch, _, at, made), later) in &self.made {
            if *later > boot
                && *at >= NEVER_SET
                && (boot..=*later).all(|boot| !self.met.contains_key(&(a, boot, m)))
                && state.clock_sets.iter().any(|set| set.epoch == *epoch)
            {
                errors.push(at.0 as i64 - BEGINS_MS - (made.0 / 1000) as i64);
            }
        }
        errors
    }

    /// Returns the error of the estimate for a result of `epoch` that was recorded with the time `at`,
    /// if a gap has hidden a later step of the clock. The manager takes that step for uptime.
    fn hidden_step_error_ms(&self, epoch: Epoch, at: Wall, made: Mono) -> Option<i64> {
        let probes = self.made.keys().filter(|probe| probe.0 == epoch);
        let (.., last_at, last_made) = probes.max_by_key(|probe| probe.3)?;
        let base_ms = |at: Wall, made: Mono| at.0 as i64 - (made.0 / 1000) as i64;
        Some(base_ms(at, made) - base_ms(*last_at, *last_made))
    }

    /// Compares the corrected times in manager `m`'s data directory with the true ones. `now` is
    /// that manager's current time.
    pub fn check(
        &self,
        m: usize,
        data: &Path,
        now: Wall,
        records: &RecordTimes,
    ) -> Result<(), String> {
        for (agent, id, dir) in replay::histories(data).map_err(|error| error.to_string())? {
            let Some(a) = agent.as_str().strip_prefix("agent-").and_then(|a| a.parse().ok()) else {
                continue;
            };
            let state = AgentState::load(data, &agent).map_err(|error| error.to_string())?;
            let clocks = Clocks::new(&state, id);
            let mut found = Ok(());
            // A gap may hide a clock step, so times are unknown until the next clock record.
            let mut has_gap = false;
            let each = |epoch, line: &[u8]| {
                let (seq, sample) = match Record::parse(line) {
                    Ok(Record { seq, body: Body::Result(sample), .. }) if !has_gap => (seq, sample),
                    Ok(Record { body: Body::Gap { .. }, .. }) => return has_gap = true,
                    Ok(Record { body: Body::Clock { detail: ClockDetail::Set, .. }, .. }) => {
                        return has_gap = false;
                    }
                    _ => return,
                };
                let key = |made| (epoch, sample.target.clone(), sample.at, made);
                let mut probes = self.made.range(key(Mono(0))..=key(records.made_at(epoch, seq)));
                let Some(((.., made), boot)) = probes.next_back() else {
                    return;
                };
                let most = match self.met.contains_key(&(a, *boot, m)) {
                    true => ERROR_MAX_MS,
                    false if sample.at < NEVER_SET => {
                        self.estimate_error_max_ms(a, *boot, m, *made)
                    }
                    // The manager can't know whether that clock was correct.
                    false => return,
                };
                let truth = now.before(clock::mono().since(*made));
                let corrected = clocks.manager_time(epoch, seq, sample.at);
                let off = corrected.0 as i64 - truth.0 as i64;
                let explains = |error_ms: i64| (off + clock_error_ms(now) - error_ms).abs() <= most;
                let is_kept = |stop: &Stop| {
                    stop.manager == m
                        && stop.recovered_at.is_none_or(|at| *made <= at)
                        && explains(stop.error_ms)
                };
                let has_hidden_step = || {
                    clocks.is_estimate(epoch, seq)
                        && has_later_gap(&dir, &clocks, epoch, seq)
                        && self
                            .hidden_step_error_ms(epoch, sample.at, *made)
                            .is_some_and(|error_ms| (off - error_ms).abs() <= most)
                };
                if off.abs() > most
                    && !self.stops.iter().any(is_kept)
                    && found.is_ok()
                    && !self.unseen_errors_ms(a, *boot, m, &state).into_iter().any(explains)
                    && !has_hidden_step()
                {
                    found = Err(format!(
                        "manager {m} misdates record {seq} of epoch {epoch} of {agent} by {off} ms, made at {made:?}; it knows {:?}, {:?}, {:?}",
                        self.stops, state.clock_sets, state.boots
                    ));
                }
            };
            replay::lines(&dir, &clocks, Wall(0), each).map_err(|error| error.to_string())?;
            found?;
        }
        Ok(())
    }
}

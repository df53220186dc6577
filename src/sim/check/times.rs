//! Checks that managers recover the true time of each result, even when agents' clocks are wrong.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::manager::store::agent_state::AgentState;
use crate::manager::store::clock_correction::Clocks;
use crate::manager::store::replay;
use crate::model::record::{Body, Record};
use crate::model::{Epoch, Mono, Name, Wall};
use crate::sys::clock;
use crate::sys::clock::steady::NEVER_SET;

/// Maximum error, in milliseconds. Keepalives may be late, and small offsets are not corrected.
const ERROR_MAX_MS: i64 = 10_000;
/// Maximum error for a boot without a clock. Its results are placed just before the next boot,
/// which may have begun this much later.
const ESTIMATE_ERROR_MAX_MS: i64 = 200_000;

/// The true time of each result, and the boots of agents' hosts that each manager has seen.
#[derive(Debug, Default)]
pub struct Times {
    made: BTreeMap<(Epoch, Name, Wall), (Mono, u64)>,
    met: Met,
    /// The value of `met` at each manager's last backup.
    backed_up: BTreeMap<usize, Met>,
}

/// The connections that were made, as (agent, boot count, manager).
type Met = BTreeSet<(usize, u64, usize)>;

impl Times {
    /// Records the start of a probe, given the agent's epoch and its host's boot count.
    pub fn probed(&mut self, epoch: Epoch, boot: u64, target: &Name) {
        self.made.insert((epoch, target.clone(), clock::wall()), (clock::mono(), boot));
    }

    /// Records that manager `m` has connected to agent `a`.
    pub fn met(&mut self, a: usize, boot: u64, m: usize) {
        self.met.insert((a, boot, m));
    }

    pub fn back_up(&mut self, m: usize) {
        self.backed_up.insert(m, self.met.iter().filter(|met| met.2 == m).copied().collect());
    }

    /// Forgets the boots that manager `m` has seen since its last backup.
    pub fn roll_back(&mut self, m: usize) {
        if let Some(known) = self.backed_up.get(&m) {
            self.met.retain(|met| met.2 != m || known.contains(met));
        }
    }

    /// Compares the corrected times in manager `m`'s data directory with the true ones. `now` is
    /// that manager's current time.
    pub fn check(&self, m: usize, data: &Path, now: Wall) -> Result<(), String> {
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
                    Ok(Record { body: Body::Clock { .. }, .. }) => return has_gap = false,
                    _ => return,
                };
                let made = self.made.get(&(epoch, sample.target.clone(), sample.at));
                let Some((made, boot)) = made else {
                    return;
                };
                let most = match self.met.contains(&(a, *boot, m)) {
                    true => ERROR_MAX_MS,
                    false if sample.at < NEVER_SET => ESTIMATE_ERROR_MAX_MS,
                    // The manager can't know whether that clock was correct.
                    false => return,
                };
                let truth = now.before(clock::mono().since(*made));
                let corrected = clocks.manager_time(epoch, seq, sample.at);
                let off = corrected.0 as i64 - truth.0 as i64;
                if off.abs() > most && found.is_ok() {
                    found = Err(format!(
                        "manager {m} misdates record {seq} of epoch {epoch} of {agent} by {off} ms; it knows {:?}, {:?}",
                        state.clock_sets, state.boots
                    ));
                }
            };
            replay::lines(&dir, &clocks, Wall(0), each).map_err(|error| error.to_string())?;
            found?;
        }
        Ok(())
    }
}

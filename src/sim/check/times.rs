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

/// The largest error in milliseconds. Beats may be late, and small offsets are not corrected.
const OFF_MAX: i64 = 10_000;
/// The same for what a boot without any clock measured. The next one may begin this much later.
const ESTIMATE_OFF_MAX: i64 = 200_000;

/// When each result was measured, and which boots of an agent's host each manager has met.
#[derive(Debug, Default)]
pub struct Times {
    made: BTreeMap<(Epoch, Name, Wall), (Mono, u64)>,
    met: Met,
    /// The same at the last backup of each manager.
    backed_up: BTreeMap<usize, Met>,
}

/// Agents, the boots of their hosts, and managers.
type Met = BTreeSet<(usize, u64, usize)>;

impl Times {
    /// An agent begins a probe in its run `epoch`. Its host has started so often.
    pub fn probed(&mut self, epoch: Epoch, boot: u64, target: &Name) {
        self.made.insert((epoch, target.clone(), clock::wall()), (clock::mono(), boot));
    }

    /// A manager has connected to an agent.
    pub fn met(&mut self, a: usize, boot: u64, m: usize) {
        self.met.insert((a, boot, m));
    }

    pub fn back_up(&mut self, m: usize) {
        self.backed_up.insert(m, self.met.iter().filter(|met| met.2 == m).copied().collect());
    }

    /// A manager was restored from its last backup. It has forgotten the boots since then.
    pub fn roll_back(&mut self, m: usize) {
        if let Some(known) = self.backed_up.get(&m) {
            self.met.retain(|met| met.2 != m || known.contains(met));
        }
    }

    /// Compares the times that follow from the data directory of manager `m`, where it is `now`.
    pub fn look(&self, m: usize, data: &Path, now: Wall) -> Result<(), String> {
        for (agent, id, dir) in replay::histories(data).map_err(|error| error.to_string())? {
            let Some(a) = agent.as_str().strip_prefix("agent-").and_then(|a| a.parse().ok()) else {
                continue;
            };
            let state = AgentState::load(data, &agent).map_err(|error| error.to_string())?;
            let clocks = Clocks::new(&state, id);
            let mut found = Ok(());
            // A gap may have been a setting of the clock. Then nothing tells until the next one.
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
                    true => OFF_MAX,
                    false if sample.at < NEVER_SET => ESTIMATE_OFF_MAX,
                    // Nothing tells whether that clock was right.
                    false => return,
                };
                let truth = now.before(clock::mono().since(*made));
                let told = clocks.manager_time(epoch, seq, sample.at);
                let off = told.0 as i64 - truth.0 as i64;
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

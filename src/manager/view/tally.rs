//! Counts targets by their state. Every screen takes its counts from here.

use std::collections::BTreeMap;
use std::fmt;

use crate::base::units::format_count;
use crate::manager::board::OverallStatus;
use crate::model::wording::{SILENCED, Status};

/// The number of targets in each state. It is displayed as in `1 down, 5 up (2 silenced)`.
#[derive(Debug, Default)]
pub struct Tally {
    by_status: BTreeMap<Status, usize>,
    /// How many of those targets are silenced, whatever their state.
    pub silenced: usize,
}

impl Tally {
    pub fn of(targets: impl IntoIterator<Item = OverallStatus>) -> Tally {
        let mut tally = Tally::default();
        for target in targets {
            tally.add(&target);
        }
        tally
    }

    pub fn add(&mut self, target: &OverallStatus) {
        *self.by_status.entry(target.counted_as()).or_default() += 1;
        self.silenced += usize::from(target.is_silenced());
    }

    /// Iterates over the states that any target is in, worst first.
    pub fn counts(&self) -> impl Iterator<Item = (Status, usize)> {
        self.by_status.iter().map(|(status, count)| (*status, *count))
    }

    /// Lists the counts without the silences, as in `1 down, 5 up`.
    pub fn describe_states(&self) -> String {
        let mut parts = Vec::new();
        for (status, count) in self.counts() {
            parts.push(format!("{} {status}", format_count(count as u64)));
        }
        if parts.is_empty() { "none".to_string() } else { parts.join(", ") }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe_states())?;
        if self.silenced > 0 {
            write!(f, " ({} {SILENCED})", format_count(self.silenced as u64))?;
        }
        Ok(())
    }
}

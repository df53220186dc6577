//! The thresholds and the quorum that turn a target's results into its state.

use std::sync::Arc;
use std::time::Duration;

use super::{INTERVAL_DEFAULT, Target, Wall};

/// The quorum of agents that must see a target as down before it is considered down. Agents without
/// a current result are not counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum DownWhen {
    All,
    /// More than half of the agents.
    #[default]
    Majority,
    Any,
    AtLeast(u32),
    /// No number of agents is enough. The manager applies this while it finds out where a private
    /// address is. A fleet file can't set it.
    Never,
}

/// Default number of days before a certificate expires at which a warning is raised.
pub const CERT_DAYS_DEFAULT: u32 = 14;

/// Thresholds that turn a target's probe results into its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Rules {
    /// Response time above which a result is slow. `None` disables the check.
    pub slow: Option<Duration>,
    /// The percentage of lost packets at which the target is lossy, which counts as slow. `None`
    /// disables the check.
    pub loss: Option<u32>,
    /// Whether the user has disabled it with `loss=0`.
    pub ignores_loss: bool,
    /// Number of consecutive failures after which the target is down.
    pub down_after: u32,
    /// Number of consecutive successes that end an outage. The same number of consecutive slow or
    /// fast results moves the target into or out of the slow state.
    pub up_after: u32,
    pub down_when: DownWhen,
    /// Whether `down_when` was set, rather than left at its default.
    pub has_explicit_quorum: bool,
    /// How many days before a certificate expires to raise a warning; 0 disables the warning.
    /// `None` means [`CERT_DAYS_DEFAULT`], or fewer days for a short-lived certificate.
    pub cert_days: Option<u32>,
    pub interval: Duration,
    /// Whether the target's failures are excused while the agent's line is down. If `None`, that
    /// depends on its address.
    pub needs_line: Option<bool>,
}

impl Default for Rules {
    /// Returns the rules that apply if the fleet file sets none.
    fn default() -> Rules {
        Rules {
            slow: None,
            loss: None,
            ignores_loss: false,
            down_after: 3,
            up_after: 2,
            down_when: DownWhen::default(),
            has_explicit_quorum: false,
            cert_days: None,
            interval: INTERVAL_DEFAULT,
            needs_line: None,
        }
    }
}

/// A value together with the history of its earlier values.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Versioned<T> {
    pub now: T,
    /// Earlier values, oldest first. `None` avoids an allocation if the value never changed.
    earlier: Option<Arc<[Until<T>]>>,
}

/// An earlier value and the time at which it was replaced. Equal values can share one allocation.
pub type Until<T> = (Wall, Arc<T>);

/// How many of the newest versions [`Versioned::at`] searches linearly before it falls back to a
/// binary search.
const LATEST_VERSIONS: usize = 12;

impl<T> Versioned<T> {
    /// Creates a versioned value from its current value, `now`, and its `earlier` values, which
    /// must be sorted oldest first.
    pub fn new(now: T, earlier: Vec<Until<T>>) -> Versioned<T> {
        let earlier = if earlier.is_empty() { None } else { Some(earlier.into()) };
        Versioned { now, earlier }
    }

    /// Returns the value that applied at the given time.
    pub fn at(&self, at: Wall) -> &T {
        let earlier = self.earlier.as_deref().unwrap_or_default();
        // Most lookups are for recent times, so try the latest values first. That touches less
        // memory than a binary search.
        let mut latest = earlier.iter().rev().take(LATEST_VERSIONS);
        let index = match latest.position(|(until, _)| *until <= at) {
            Some(later) => earlier.len() - later,
            None => earlier.partition_point(|(until, _)| *until <= at),
        };
        earlier.get(index).map_or(&self.now, |(_, value)| value)
    }

    /// Returns the times at which the value changed, oldest first.
    pub fn changes(&self) -> impl Iterator<Item = Wall> + '_ {
        self.earlier.iter().flat_map(|earlier| earlier.iter()).map(|(until, _)| *until)
    }
}

/// A target, together with the rules that determine its state (such as up or down) from its probe
/// results.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MonitoredTarget {
    pub target: Target,
    pub rules: Versioned<Rules>,
}

#[cfg(test)]
impl From<Target> for MonitoredTarget {
    /// Pairs the target with the default rules.
    fn from(target: Target) -> MonitoredTarget {
        let rules = Versioned::default();
        MonitoredTarget { target, rules }
    }
}

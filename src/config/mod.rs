//! Configurations as text and as a model: the fleet file that a person writes ([`Fleet`]), and the
//! targets that travel to an agent. Nothing here touches files.
//!
//! Reading lists every problem with its position, so that a value that came from text is valid. Each
//! object's keys stand in one list (`keys::Entry`) that reads and writes them.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::model::{RESULTS_MAX, RETRIES_MAX};
use crate::units::duration_text;

mod agent;
mod fields;
mod fleet;
mod keys;
mod modules;
mod script;

pub use agent::{agent_config_json, parse_agent_config};
pub use fields::{Problem, Problems, problems_at, quoted, unknown};
pub use fleet::{
    BUILT_IN, Contact, Defaults, Edits, Fleet, FleetAgent, FleetGroup, FleetTarget, KeyRule, Lack,
    NameHistory, PageSettings, Part, Service, Settings, key_needed, name_of, parse_fleet, rows,
};
pub use keys::{Entry, changed, settings};
pub use modules::{
    MODULE_DEFAULT, MODULE_TIMEOUT_MAX, MODULES_BYTES_MAX, ProbeModule, parse_modules,
};
pub use script::{Draft, Exchange, script_json};

pub const AGENTS_MAX: usize = 1_000;
/// Most targets of a fleet, and of one agent.
pub const TARGETS_MAX: usize = 100_000;
/// Largest fleet file, in bytes; whoever reads the file checks it.
pub const FLEET_BYTES_MAX: usize = 16 << 20;
/// Most problems listed for one text; one more line says how many there are beyond.
pub const PROBLEMS_MAX: usize = 20;

pub const AGENT_CONFIG_BYTES_MAX: usize = 16 * 1024 * 1024;

pub use crate::model::{INTERVAL_DEFAULT, INTERVAL_MAX, INTERVAL_MIN};
/// Shortest timeout; the longest is the target's interval.
pub const TIMEOUT_MIN: Duration = Duration::from_millis(10);
/// Shortest limit beyond which an answer is slow.
pub const SLOW_MIN: Duration = Duration::from_millis(1);

/// The timeout where none is given, unless the interval is shorter.
pub const TIMEOUT_DEFAULT: Duration = Duration::from_secs(3);
/// Tries beyond the first where no number is given.
pub const RETRIES_DEFAULT: u32 = 1;

/// Most names in a list of anchors, tags, or targets that one depends on.
pub const NAMES_MAX: usize = 16;
/// Most patterns of targets' names in one list.
pub const PATTERNS_MAX: usize = 64;
/// What is said of something else in such a list.
const TARGETS_EXPECTED: &str =
    "a target's name in quotes, a pattern such as \"db*\", or \"group:NAME\"";
pub const MAINTENANCE_MAX: usize = 1_000;
pub const ALERTS_MAX: usize = 64;

pub const EXPORTS_MAX: usize = 16;
const INTERVAL: RangeInclusive<Duration> = INTERVAL_MIN..=INTERVAL_MAX;
/// As far as a timeout can be judged without its interval.
const TIMEOUT: RangeInclusive<Duration> = TIMEOUT_MIN..=INTERVAL_MAX;
const RETRIES: RangeInclusive<u32> = 0..=RETRIES_MAX;
const SLOW: RangeInclusive<Duration> = SLOW_MIN..=INTERVAL_MAX;
const RESULTS: RangeInclusive<u32> = 1..=RESULTS_MAX;
const CERT_DAYS: RangeInclusive<u32> = 0..=365;

fn whole<T: TryFrom<u64> + PartialOrd + Display>(
    value: Option<u64>,
    range: RangeInclusive<T>,
) -> Result<T, String> {
    let value = value.and_then(|value| T::try_from(value).ok());
    value
        .filter(|value| range.contains(value))
        .ok_or_else(|| format!("expected a whole number from {} to {}", range.start(), range.end()))
}

fn within(value: Duration, range: RangeInclusive<Duration>) -> Result<Duration, String> {
    let limit = |limit: &Duration| duration_text(*limit);
    let expected = || format!("expected {} to {}", limit(range.start()), limit(range.end()));
    range.contains(&value).then_some(value).ok_or_else(expected)
}

#[cfg(test)]
pub mod tests;

//! Parsing, validation and serialization of configurations.
//!
//! An agent reads two formats: the list of targets that a manager sends it
//! ([`parse_agent_config`]), and the modules of its probe endpoint ([`ProbeModule`]). The fleet file
//! is built from the same parts, in [`crate::fleet`]. This module performs no I/O.
//!
//! Parsing reports every problem with its line and column, and only ever returns a valid
//! configuration. Each type declares its keys once, in [`schema::Entry::keys`], which drives parsing,
//! serialization and the reference documentation.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::base::units::format_duration;
use crate::model::{RESULTS_MAX, RETRIES_MAX};

pub mod agent;
pub mod headers;
pub mod http;
pub mod kind_keys;
pub mod parse_context;
mod probe_modules;
pub mod schema;
pub mod script;
pub mod synonyms;
pub mod unknown_keys;

pub use agent::{agent_config_json, parse_agent_config};
pub use parse_context::{Problem, Problems, locate_problems, quoted, unknown_name_message};
pub use probe_modules::{
    MODULE_DEFAULT, MODULE_TIMEOUT_MAX, MODULES_BYTES_MAX, ProbeModule, parse_modules,
};
pub use schema::settings;
pub use script::Exchange;
pub use synonyms::{TARGETS as TARGETS_KEYS, find_written};
pub use unknown_keys::{TARGETS_GUESSES, refines_check};

/// The keys that only a TCP target can have.
pub const TCP_KEYS: [&str; 5] = ["want", "tls", "server_name", "cert", "script"];

/// The keys that are valid only for the `http` and `https` presets (built-in scripts).
pub const HTTP_KEYS: [&str; 11] = [
    "method",
    "path",
    "headers",
    "request_body",
    "password",
    "status",
    "body",
    "body_absent",
    "json",
    "json_tests",
    "redirects",
];

/// The keys of which a receiver has exactly one.
pub const METHOD_KEYS: [&str; 4] = ["run", "webhook", "webhook_file", "smtp"];

pub const AGENTS_MAX: usize = 1_000;
/// Maximum number of targets, both per fleet and per agent.
pub const TARGETS_MAX: usize = 100_000;
/// Maximum size of a fleet file, in bytes. The caller that reads the file must enforce it.
pub const FLEET_BYTES_MAX: usize = 16 << 20;
/// Maximum number of problems listed per configuration. Any others are only counted.
pub const PROBLEMS_MAX: usize = 20;

pub const AGENT_CONFIG_BYTES_MAX: usize = 16 * 1024 * 1024;

pub(crate) use crate::model::{INTERVAL_DEFAULT, INTERVAL_MAX, INTERVAL_MIN};
/// Minimum probe timeout. The maximum is the target's interval.
pub const TIMEOUT_MIN: Duration = Duration::from_millis(10);
/// Minimum value of the `slow` threshold.
pub const SLOW_MIN: Duration = Duration::from_millis(1);

/// Default timeout of a probe without a script. It is capped at the target's interval.
pub const TIMEOUT_DEFAULT: Duration = Duration::from_secs(3);
/// Default number of retries within one probe.
pub const RETRIES_DEFAULT: u32 = 1;

/// Maximum number of names in an `anchors`, `tags` or `depends_on` list.
pub const NAMES_MAX: usize = 16;
/// Maximum number of target patterns in one list.
pub const PATTERNS_MAX: usize = 64;
/// The description of a valid target pattern, for use in error messages.
pub const TARGETS_EXPECTED: &str =
    "a target's name in quotes, a pattern such as \"db*\", or \"group:NAME\"";
pub const MAINTENANCE_MAX: usize = 1_000;
pub const ALERTS_MAX: usize = 64;

pub const EXPORTS_MAX: usize = 16;
pub const INTERVAL: RangeInclusive<Duration> = INTERVAL_MIN..=INTERVAL_MAX;
/// The range of valid timeouts. A separate check compares the timeout with the target's interval.
pub const TIMEOUT: RangeInclusive<Duration> = TIMEOUT_MIN..=INTERVAL_MAX;
pub const RETRIES: RangeInclusive<u32> = 0..=RETRIES_MAX;
pub const SLOW: RangeInclusive<Duration> = SLOW_MIN..=INTERVAL_MAX;
pub const RESULTS: RangeInclusive<u32> = 1..=RESULTS_MAX;
pub const CERT_DAYS: RangeInclusive<u32> = 0..=365;

/// Converts `value` to a `T`, and fails unless it is within `range`. Also fails if `value` is
/// `None`, which means that the JSON value was not an integer.
pub fn integer_in_range<T: TryFrom<u64> + PartialOrd + Display>(
    value: Option<u64>,
    range: RangeInclusive<T>,
) -> Result<T, String> {
    match value.map(T::try_from) {
        Some(Ok(value)) if range.contains(&value) => Ok(value),
        _ => Err(format!("expected a whole number from {} to {}", range.start(), range.end())),
    }
}

fn duration_in_range(value: Duration, range: RangeInclusive<Duration>) -> Result<Duration, String> {
    if range.contains(&value) {
        return Ok(value);
    }
    let [min, max] = [*range.start(), *range.end()].map(format_duration);
    Err(format!("expected {min} to {max}"))
}

#[cfg(test)]
pub mod tests;

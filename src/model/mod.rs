//! Core types shared by the agent and the manager: names, targets, rules and probe results.
//!
//! Each quantity has its own type. The compiler therefore rejects mixing wall-clock and monotonic
//! time, and every [`Name`] is known to be valid.

use std::time::Duration;

pub use crate::base::units::{Mono, Wall, micros, millis};

mod address;
pub mod alert;
pub(crate) mod budget;
mod certificate;
mod check_kind;
pub(crate) mod cron;
mod dns_check;
mod goal;
pub(crate) mod heartbeat;
pub(crate) mod http;
mod id;
pub mod influx;
pub mod invitation;
pub mod key;
pub(crate) mod line;
pub mod maintenance;
pub mod metrics;
mod name;
pub(crate) mod note;
mod path;
pub mod record;
mod rules;
pub(crate) mod sample;
pub mod script;
pub mod stats;
pub(crate) mod symptom;
mod target;
pub(crate) mod wording;

pub(crate) use address::TargetAddress;
pub use certificate::{Certificate, Flaw, Tls, Trust};
pub use check_kind::CheckKind;
pub(crate) use dns_check::{DnsCheck, RecordType};
pub(crate) use goal::{Goal, TargetGoal};
pub use heartbeat::Heartbeat;
pub use id::{ContentHash, Epoch, Id, KeyId, Revision};
pub use name::{ByName, Name, NameInterner, QuickHash};
pub(crate) use path::{DOUBT_NETWORKS_MAX, Doubt, Router, RouterState, network_of};
pub use path::{PathEvidence, PathFault, PathState};
pub use rules::{CERT_DAYS_DEFAULT, DownWhen, MonitoredTarget, Rules, Until, Versioned};
pub use sample::{Failure, FailureKind, Phases, Sample};
pub(crate) use sample::{FailureDetail, INITIAL_RTO_US, Measurement};
pub(crate) use target::RECOVERY_INTERVAL;
pub use target::{ProbeSettings, Recheck, SettingsInterner, Target, Want};

/// Maximum length of a target, agent or manager name, in bytes.
pub const NAME_LEN_MAX: usize = 128;
pub const INTERVAL_MIN: Duration = Duration::from_millis(100);
pub const INTERVAL_DEFAULT: Duration = Duration::from_secs(10);
pub const INTERVAL_MAX: Duration = Duration::from_secs(7 * 86_400);
/// Maximum number of retries within one probe.
pub const RETRIES_MAX: u32 = 10;
/// Maximum number of consecutive results that a rule such as `down_after` can require.
pub const RESULTS_MAX: u32 = 64;
/// Maximum length of a failure message in a record, in bytes.
pub const TEXT_LEN_MAX: usize = 300;

#[cfg(test)]
mod tests;

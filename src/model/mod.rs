//! Core types shared by the agent and the manager: names, targets, rules and probe results.
//!
//! Each quantity has its own type. The compiler therefore rejects mixing wall-clock and monotonic
//! time, and every [`Name`] is known to be valid.

use std::time::Duration;

pub use crate::base::units::{Mono, Wall};
pub(crate) use crate::base::units::{micros, millis};

mod address;
pub(crate) mod alert;
pub(crate) mod budget;
mod certificate;
mod check_kind;
pub(crate) mod cron;
mod dns_check;
mod failure_detail;
mod goal;
pub(crate) mod heartbeat;
pub(crate) mod http;
pub(crate) mod id;
pub(crate) mod influx;
pub(crate) mod invitation;
pub(crate) mod key;
pub(crate) mod line;
pub(crate) mod maintenance;
pub(crate) mod metrics;
pub(crate) mod name;
pub(crate) mod note;
mod path;
pub mod record;
mod rules;
pub(crate) mod sample;
pub(crate) mod script;
pub(crate) mod stats;
pub(crate) mod symptom;
mod target;
pub(crate) mod wording;

pub(crate) use address::TargetAddress;
pub(crate) use certificate::{Certificate, Flaw, Tls, Trust};
pub use check_kind::{CheckKind, Datagram};
pub(crate) use dns_check::{DnsCheck, RecordType};
pub(crate) use failure_detail::FailureDetail;
pub(crate) use goal::{Goal, TargetGoal};
pub(crate) use heartbeat::Heartbeat;
pub(crate) use id::{ContentHash, KeyId, Revision};
pub use id::{Epoch, Id};
pub use name::Name;
pub(crate) use name::{ByName, NameInterner, QuickHash};
pub(crate) use path::{DOUBT_NETWORKS_MAX, Doubt, Router, RouterState, network_of};
pub(crate) use path::{PathEvidence, PathFault, PathState};
pub(crate) use rules::{CERT_DAYS_DEFAULT, DownWhen, MonitoredTarget, Rules, Until, Versioned};
pub use sample::{Failure, FailureKind, Phases, Sample, ServerFailure};
pub(crate) use sample::{INITIAL_RTO_US, Measurement};
pub(crate) use target::RECOVERY_INTERVAL;
pub(crate) use target::SettingsInterner;
pub use target::{ProbeSettings, Recheck, Target, Want};

/// Maximum length of a target, agent or manager name, in bytes.
pub(crate) const NAME_LEN_MAX: usize = 128;
pub(crate) const INTERVAL_MIN: Duration = Duration::from_millis(100);
pub(crate) const INTERVAL_DEFAULT: Duration = Duration::from_secs(10);
pub(crate) const INTERVAL_MAX: Duration = Duration::from_hours(7 * 24);
/// Maximum number of retries within one probe.
pub(crate) const RETRIES_MAX: u32 = 10;
/// Maximum number of consecutive results that a rule such as `down_after` can require.
pub(crate) const RESULTS_MAX: u32 = 64;
/// Maximum length of a failure message in a record, in bytes.
pub(crate) const TEXT_LEN_MAX: usize = 300;

#[cfg(test)]
mod tests;

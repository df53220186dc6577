//! Core types shared by the agent and the manager: names, targets, rules and probe results.
//!
//! Each quantity has its own type. The compiler therefore rejects mixing wall-clock and monotonic
//! time, and every [`Name`] is known to be valid.

use std::collections::{HashMap, HashSet, VecDeque};
use std::fmt;
use std::hash::{BuildHasherDefault, Hasher};
use std::net::SocketAddr;
use std::ops::Deref;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use crate::base::json::text_fields;
use crate::base::keyword::words;
use crate::base::units::{Family, HostPort};
pub use crate::base::units::{Mono, Wall, micros, millis};
use crate::model::script::Script;

pub mod alert;
mod certificate;
mod check_kind;
pub mod config;
pub mod influx;
pub mod invitation;
pub mod key;
pub mod maintenance;
pub mod metrics;
pub mod record;
pub mod script;
pub mod stats;

pub use certificate::{Certificate, Flaw, Tls, Trust};
pub use check_kind::CheckKind;

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_model::*;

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

/// A valid name: `[A-Za-z0-9._-]{1,128}`. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(Arc<str>);

impl Name {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Name {
    type Err = String;

    fn from_str(text: &str) -> Result<Name, String> {
        let has_valid_chars =
            text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-'));
        if text.is_empty() || text.len() > NAME_LEN_MAX || !has_valid_chars {
            return Err(format!(
                "expected a name of 1 to {NAME_LEN_MAX} letters, digits, '.', '_' or '-'"
            ));
        }
        Ok(Name(text.into()))
    }
}

/// A map keyed by name, for lookups on hot paths such as finding the target of each record.
///
/// [`QuickHash`] is not collision-resistant, so untrusted peers must only be able to insert a small
/// number of keys.
pub type ByName<T> = HashMap<Name, T, BuildHasherDefault<QuickHash>>;

/// A variant of the FNV-1a hash. It is much faster than std's default hasher on short names, but an
/// attacker can construct collisions.
#[derive(Default)]
pub struct QuickHash(u64);

impl Hasher for QuickHash {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        }
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// Interns names, so that the many records of a target share one allocation.
#[derive(Debug, Default)]
pub struct NamesSeen(HashSet<Name, BuildHasherDefault<QuickHash>>);

/// Maximum number of interned names. An agent can send any number of distinct names.
const NAMES_SEEN_MAX: usize = 1_000;

impl NamesSeen {
    /// Parses `text` as a name, reusing the interned copy if there is one.
    ///
    /// # Errors
    ///
    /// Fails if `text` is not a valid [`Name`].
    pub fn name(&mut self, text: &str) -> Result<Name, String> {
        if let Some(known) = self.0.get(text) {
            return Ok(known.clone());
        }
        let name: Name = text.parse()?;
        if self.0.len() < NAMES_SEEN_MAX {
            self.0.insert(name.clone());
        }
        Ok(name)
    }
}

/// A placeholder for parsers to overwrite with the real name.
impl Default for Name {
    fn default() -> Name {
        Name("blank".into())
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl std::borrow::Borrow<str> for Name {
    fn borrow(&self) -> &str {
        &self.0
    }
}

/// Declares `u64` newtypes that are formatted and parsed as 16 lowercase hex digits.
macro_rules! hex64 {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub u64);

        impl FromStr for $name {
            type Err = String;

            fn from_str(text: &str) -> Result<$name, String> {
                parse_hex(text).map($name)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:016x}", self.0)
            }
        }
    )*};
}

text_fields!(Name, Id, Epoch, ContentHash, KeyId);

hex64! {
    /// A random identifier of an agent, a manager or a process instance.
    Id;
    /// Identifies one run of an agent on its data directory.
    Epoch;
    /// The first 64 bits of the SHA-256 hash of a configuration.
    ContentHash;
    /// Identifies a pre-shared key without revealing it.
    KeyId;
}

fn parse_hex(text: &str) -> Result<u64, String> {
    // `from_str_radix` alone would also accept a sign, uppercase digits and other lengths.
    let is_canonical =
        text.len() == 16 && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
    match u64::from_str_radix(text, 16) {
        Ok(value) if is_canonical => Ok(value),
        _ => Err("expected 16 hex digits".to_string()),
    }
}

/// Identifies one version of an agent's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revision {
    /// The manager that owns the agent's configuration.
    pub owner: Id,
    pub owner_name: Name,
    /// Increases each time the owner changes the configuration.
    pub counter: u64,
    pub hash: ContentHash,
}

/// An endpoint that an agent probes. Dereferences to its [`ProbeSettings`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Target {
    pub name: Name,
    /// The address as configured, before name resolution.
    pub address: HostPort,
    /// The probe settings, shared among targets with equal settings to save memory.
    pub terms: Arc<ProbeSettings>,
}

/// Settings that control how often and how a target is probed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProbeSettings {
    pub kind: CheckKind,
    pub interval: Duration,
    /// Time limit for the whole probe, including name resolution and all attempts on all
    /// addresses. Never exceeds `interval`.
    pub timeout: Duration,
    /// Number of additional attempts after the first one fails.
    pub retries: u32,
    pub family: Family,
    pub want: Want,
    pub script: Script,
    pub recheck: Recheck,
}

impl Deref for Target {
    type Target = ProbeSettings;

    fn deref(&self) -> &ProbeSettings {
        &self.terms
    }
}

/// Interns recently seen probe settings. Most fleets use only a few distinct combinations.
#[derive(Debug, Default)]
pub struct SettingsInterner(VecDeque<Arc<ProbeSettings>>);

const TERMS_SEEN_MAX: usize = 16;

impl SettingsInterner {
    /// Replaces the target's settings with an equal interned copy, or interns them if they are new.
    pub fn share(&mut self, target: &mut Target) {
        match self.0.iter().find(|seen| **seen == target.terms) {
            Some(seen) => target.terms = Arc::clone(seen),
            None => {
                self.0.truncate(TERMS_SEEN_MAX - 1);
                self.0.push_front(Arc::clone(&target.terms));
            }
        }
    }
}

impl Target {
    pub fn new(name: Name, address: HostPort, terms: ProbeSettings) -> Target {
        Target { name, address, terms: Arc::new(terms) }
    }
}

/// Faster probing after a target's result changes, to confirm the change sooner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Recheck {
    /// Time between rechecks. Zero, or the target's normal interval, disables them.
    pub after: Duration,
    /// Number of rechecks after a result that differs from the previous one.
    pub times: u32,
}

words! {
    /// The expected state of a port.
    #[derive(Default)]
    pub enum Want {
        #[default]
        Open = "open",
        Refused = "refused",
        /// The port must not accept connections. It may either refuse them or not respond.
        Closed = "closed",
    }
}

/// The quorum of agents that must see a target as down before it is considered down. Agents without
/// a current result are not counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum DownWhen {
    All,
    /// More than half.
    #[default]
    Majority,
    Any,
    AtLeast(u32),
}

/// Default number of days before a certificate expires at which a warning is raised.
pub const CERT_DAYS_USUAL: u32 = 14;

/// Thresholds that turn a target's probe results into its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Rules {
    /// Response time above which a result is slow. `None` disables the check.
    pub slow: Option<Duration>,
    /// Percentage of connections with packet loss at which the target is slow. `None` disables the
    /// check.
    pub loss: Option<u32>,
    /// Number of consecutive failures after which the target is down.
    pub down_after: u32,
    /// Number of consecutive successes that end an outage. The same number of consecutive slow or
    /// fast results moves the target into or out of the slow state.
    pub up_after: u32,
    pub down_when: DownWhen,
    /// Days before a certificate expires at which a warning is raised; 0 disables the warning.
    /// `None` means [`CERT_DAYS_USUAL`], or fewer days for a short-lived certificate.
    pub cert_days: Option<u32>,
    pub interval: Duration,
}

impl Default for Rules {
    /// Returns the rules that apply if the fleet file sets none.
    fn default() -> Rules {
        Rules {
            slow: None,
            loss: None,
            down_after: 3,
            up_after: 2,
            down_when: DownWhen::default(),
            cert_days: None,
            interval: INTERVAL_DEFAULT,
        }
    }
}

/// A value together with the history of its earlier values.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Timed<T> {
    pub now: T,
    /// Earlier values, oldest first. `None` avoids an allocation if the value never changed.
    earlier: Option<Arc<[Until<T>]>>,
}

/// An earlier value and the time at which it was replaced. Equal values can share one allocation.
pub type Until<T> = (Wall, Arc<T>);

impl<T> Timed<T> {
    /// Creates a history. `earlier` must be sorted by time.
    pub fn new(now: T, earlier: Vec<Until<T>>) -> Timed<T> {
        let earlier = if earlier.is_empty() { None } else { Some(earlier.into()) };
        Timed { now, earlier }
    }

    /// Returns the value that applied at the given time.
    pub fn at(&self, at: Wall) -> &T {
        let earlier = self.earlier.as_deref().unwrap_or_default();
        let index = earlier.partition_point(|(until, _)| *until <= at);
        earlier.get(index).map_or(&self.now, |(_, value)| value)
    }

    /// Returns the times at which the value changed, oldest first.
    pub fn changes(&self) -> impl Iterator<Item = Wall> + '_ {
        self.earlier.iter().flat_map(|earlier| earlier.iter()).map(|(until, _)| *until)
    }
}

/// A target with the rules that turn its results into a state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watched {
    pub target: Target,
    pub rules: Timed<Rules>,
}

#[cfg(test)]
impl From<Target> for Watched {
    /// Pairs the target with the default rules.
    fn from(target: Target) -> Watched {
        let rules = Timed::default();
        Watched { target, rules }
    }
}

words! {
    /// The reason that a probe failed, as stored in records.
    pub enum FailureKind {
        Refused = "refused",
        Timeout = "timeout",
        Unreachable = "unreachable",
        Reset = "reset",
        Dns = "dns",
        Mismatch = "mismatch",
        Closed = "closed",
        /// The agent could not attempt the probe, for example because it ran out of file
        /// descriptors or ports, or is not allowed to connect to the address.
        Local = "local",
        /// The target requires a TLS version or feature that the agent does not support.
        Unsupported = "unsupported",
    }
}

impl FailureKind {
    /// Returns whether the failure is on the agent's side, in which case the target may be healthy.
    pub fn is_agents(self) -> bool {
        matches!(self, FailureKind::Local | FailureKind::Unsupported)
    }

    /// Returns whether the remote host responded, although not in the expected way.
    pub fn is_heard(self) -> bool {
        use FailureKind::{Closed, Mismatch, Refused, Reset, Unsupported};
        matches!(self, Refused | Reset | Mismatch | Closed | Unsupported)
    }
}

/// The reason for a failed probe, with a human-readable message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    pub why: FailureKind,
    pub text: String,
}

/// The result of one probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sample {
    pub target: Name,
    /// When the probe started.
    pub at: Wall,
    /// Duration of the probe in microseconds, excluding pauses between attempts.
    pub us: u64,
    pub phases: Phases,
    /// `None` if the target responded as expected.
    pub failure: Option<Failure>,
    /// For a probe without any response, whether the agent's own network was working at the time.
    /// Older agents do not report this.
    pub network: Option<bool>,
    /// Number of connection attempts, across all addresses and retries.
    pub tries: u32,
    /// How late the probe started, in microseconds. Only recorded if above 100 ms.
    pub late_us: u64,
    /// The resolved address that produced this result, if the target has a host name.
    pub addr: Option<Box<SocketAddr>>,
    /// Another address of the target that was tried first but did not respond quickly. The time
    /// spent waiting for it is excluded from `us`.
    pub slow_addr: Option<Box<SocketAddr>>,
    /// Details of the TLS handshake, if there was one.
    pub tls: Option<Box<Tls>>,
}

/// Duration of each phase of a probe, in microseconds. Phases that were not reached are `None`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Phases {
    pub dns: Option<u64>,
    pub connect: Option<u64>,
    pub tls: Option<u64>,
    /// Time from the end of the TCP or TLS handshake to the first byte received.
    pub first_byte: Option<u64>,
    /// Time from the end of the TCP or TLS handshake to the end of the script.
    pub matched: Option<u64>,
    /// Time spent closing the connection gracefully, after the result was determined.
    pub close: Option<u64>,
}

impl Sample {
    /// Returns whether the probe failed on the agent's side, leaving the target's state unknown.
    pub fn is_unknown(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| failure.why.is_agents())
    }

    /// Returns whether the probe failed locally before name resolution completed, which indicates
    /// that no name server responded. Only meaningful for a target with a host name.
    pub fn is_unresolved(&self) -> bool {
        let is_local =
            self.failure.as_ref().is_some_and(|failure| failure.why == FailureKind::Local);
        is_local && self.phases.dns.is_none()
    }

    /// Returns whether the remote host responded at all, even if only to refuse the connection.
    pub fn is_heard(&self) -> bool {
        let has_connected = self.phases.connect.is_some();
        has_connected || self.failure.as_ref().is_none_or(|failure| failure.why.is_heard())
    }

    /// Returns whether the probe tried to connect and got no response, not even a refusal.
    pub fn is_silent(&self) -> bool {
        let Some(failure) = &self.failure else {
            return false;
        };
        matches!(failure.why, FailureKind::Timeout | FailureKind::Unreachable)
            && self.phases.connect.is_none()
            && self.tries > 0
    }

    /// Returns whether the SYN was probably retransmitted, which indicates packet loss. The initial
    /// retransmission timeout is one second (RFC 6298).
    pub fn is_resent(&self) -> bool {
        self.phases.connect.is_some_and(|us| us >= 1_000_000)
    }

    pub fn ok(&self) -> bool {
        self.failure.is_none()
    }
}

#[cfg(test)]
mod tests;

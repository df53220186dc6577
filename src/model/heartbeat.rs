//! The settings of a heartbeat: a target that is not probed, but instead sends check-ins (HTTP
//! requests) to an agent, either once per period or after each start of a cron schedule.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use super::Wall;
use super::cron::Cron;
use crate::base::crypto::sha256;
use crate::base::json::{object_fields, text_fields};
use crate::base::text::hex;
use crate::base::time_zone::Zone;
use crate::base::units::{Host, HostPort, format_duration};

const YEAR: Duration = Duration::from_hours(366 * 24);
pub const PERIOD: RangeInclusive<Duration> = Duration::from_secs(5)..=YEAR;
pub const GRACE: RangeInclusive<Duration> = Duration::from_secs(1)..=YEAR;
const DEFAULT_GRACE_MIN: Duration = Duration::from_secs(10);
const DEFAULT_CRON_GRACE: Duration = Duration::from_hours(1);

/// How often the receiving agent records a heartbeat's state, regardless of the heartbeat's period.
/// Managers therefore get results at the same rate as for a probed target, and need no special case
/// to distinguish a missed check-in from a disconnected agent.
pub const RECORD_INTERVAL: Duration = Duration::from_secs(10);

/// How long before a cron job's start its check-in counts, in case its host's clock is ahead.
pub const EARLY_MAX: Duration = Duration::from_mins(1);

/// The path prefix of every heartbeat URL. It is followed by the heartbeat's secret.
pub const PATH_PREFIX: &str = "/beat/";

/// The failure text that an agent records for a new heartbeat until its first check-in arrives or
/// becomes overdue. Managers recognise this state by the text, so it must never change.
pub const WAITING: &str = "waiting for the first heartbeat";

/// The settings of a heartbeat check: how often the monitored job must check in, and how its
/// check-ins are recognised.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Heartbeat {
    /// The expected time between two check-ins.
    pub period: Duration,
    /// How late a check-in may be, or `None` for the default.
    pub grace: Option<Duration>,
    /// The hash of the URL's secret. It is only set in the configuration that a manager sends to an
    /// agent.
    pub secret_hash: Option<SecretHash>,
}

impl Heartbeat {
    pub fn new(period: Duration) -> Heartbeat {
        Heartbeat { period, grace: None, secret_hash: None }
    }

    /// Returns how late a check-in may be. The default is a tenth of the period in whole seconds,
    /// but at least ten seconds.
    pub fn effective_grace(&self) -> Duration {
        let tenth = Duration::from_secs(self.period.as_secs() / 10);
        self.grace.unwrap_or(tenth.max(DEFAULT_GRACE_MIN))
    }

    /// Returns the maximum time between two check-ins, after which the heartbeat counts as missed.
    pub fn time_limit(&self) -> Duration {
        self.period + self.effective_grace()
    }

    /// Returns the placeholder for a heartbeat's host and port in records.
    ///
    /// Nothing ever connects to it. It is a loopback name because a heartbeat, like a target on the
    /// agent's own host, provides no evidence about the agent's network.
    pub fn endpoint() -> HostPort {
        HostPort { host: Host::Name("heartbeat.localhost".into()), port: 1 }
    }
}

/// The settings of a heartbeat whose job runs on a cron schedule.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CronHeartbeat {
    pub schedule: Cron,
    /// The time zone of the schedule, or `None` for UTC.
    pub zone: Option<Zone>,
    /// How long after a start the check-in may arrive, or `None` for the default.
    pub grace: Option<Duration>,
    /// See [`Heartbeat::secret_hash`].
    pub secret_hash: Option<SecretHash>,
}

impl CronHeartbeat {
    pub fn new(schedule: Cron) -> CronHeartbeat {
        CronHeartbeat { schedule, ..CronHeartbeat::default() }
    }

    pub fn effective_grace(&self) -> Duration {
        self.grace.unwrap_or(DEFAULT_CRON_GRACE)
    }

    pub fn effective_zone(&self) -> Zone {
        self.zone.clone().unwrap_or_default()
    }

    /// Returns the job's first start that is later than `after`, or `None` if there is none.
    pub fn next_start(&self, after: Wall) -> Option<Wall> {
        self.schedule.next_start(after, &self.effective_zone())
    }
}

/// When a heartbeat's check-ins are due.
#[derive(Debug, Clone)]
pub enum Timing {
    Period(Heartbeat),
    Cron(Arc<CronHeartbeat>),
}

/// A check-in with which a job reported the end of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JobRun {
    pub at: Wall,
    pub has_failed: bool,
}

impl JobRun {
    /// Converts the time to the manager's clock, given the time of its record on both clocks.
    pub fn on_manager_clock(self, agent_time: Wall, manager_time: Wall) -> JobRun {
        JobRun { at: manager_time.before(agent_time.since(self.at)), ..self }
    }
}

/// The latest check-in of a heartbeat that a manager has from an agent, on the agent's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KnownCheckIn {
    pub secret_hash: SecretHash,
    pub at: Wall,
    pub failed: bool,
}

object_fields!(KnownCheckIn: secret_hash, at, failed or false);

impl Timing {
    /// Returns when the check-in after the one at `last` is due, not counting the grace time.
    pub fn next_due(&self, last: Wall) -> Option<Wall> {
        match self {
            Timing::Period(heartbeat) => Some(last.after(heartbeat.period)),
            Timing::Cron(cron) => cron.next_start(last.after(EARLY_MAX)),
        }
    }

    pub fn secret_hash(&self) -> Option<SecretHash> {
        match self {
            Timing::Period(heartbeat) => heartbeat.secret_hash,
            Timing::Cron(cron) => cron.secret_hash,
        }
    }

    pub fn effective_grace(&self) -> Duration {
        match self {
            Timing::Period(heartbeat) => heartbeat.effective_grace(),
            Timing::Cron(cron) => cron.effective_grace(),
        }
    }
}

/// Formats the timing as `every 1d, grace 1h` or `at 30 2 * * 1-5 in UTC, grace 1h`.
impl fmt::Display for Timing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Timing::Period(heartbeat) => write!(f, "every {}", format_duration(heartbeat.period))?,
            Timing::Cron(cron) => write!(f, "at {} in {}", cron.schedule, cron.effective_zone())?,
        }
        write!(f, ", grace {}", format_duration(self.effective_grace()))
    }
}

/// The settings that heartbeats have regardless of their [`Timing`], borrowed for editing.
pub struct CheckInSettings<'k> {
    pub grace: &'k mut Option<Duration>,
    pub secret_hash: &'k mut Option<SecretHash>,
}

/// The first 128 bits of the SHA-256 hash of a heartbeat's secret, written as 32 hex digits.
///
/// Agents get only this hash, so their files don't reveal the heartbeat's URL, and lookup timing
/// leaks nothing about the secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SecretHash([u8; 16]);

text_fields!(SecretHash);

impl SecretHash {
    pub fn of(secret: &str) -> SecretHash {
        let hash = sha256(secret.as_bytes());
        SecretHash(std::array::from_fn(|index| hash[index]))
    }
}

impl fmt::Display for SecretHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl FromStr for SecretHash {
    type Err = String;

    fn from_str(text: &str) -> Result<SecretHash, String> {
        Ok(SecretHash(hex::parse_number(text, 32)?.to_be_bytes()))
    }
}

/// Formats 32 bytes of key material as the secret for a heartbeat URL.
pub fn format_secret(key: &[u8; 32]) -> String {
    hex::encode(&key[..16])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::{format_duration, parse_duration};

    #[test]
    fn the_default_grace_is_a_tenth_of_the_period_and_at_least_ten_seconds() {
        for (period, grace) in
            [("5s", "10s"), ("100s", "10s"), ("115s", "11s"), ("1d", "2h24m"), ("365d", "36d12h")]
        {
            let heartbeat = Heartbeat::new(parse_duration(period).unwrap());
            assert_eq!(format_duration(heartbeat.effective_grace()), grace, "{period}");
        }
    }

    #[test]
    fn a_hash_has_exactly_one_spelling() {
        let text = "ba7816bf8f01cfea414140de5dae2223";
        assert_eq!(SecretHash::of("abc").to_string(), text);
        assert_eq!(text.parse(), Ok(SecretHash::of("abc")));
        for wrong in ["", &text[1..], &text.to_uppercase(), &text.replacen('b', "+", 1)] {
            assert!(wrong.parse::<SecretHash>().is_err(), "{wrong}");
        }
    }
}

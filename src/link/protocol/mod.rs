//! The messages that a manager and an agent exchange.
//!
//! Each message is a JSON object on one line, with `"msg"` as its first key. Records are sent
//! as they are stored in the journal, and are recognised by their `{"seq":` prefix, unless the
//! channel puts them into the `compact` form. Unknown keys are ignored, but an unknown message ends
//! the session. `docs/inside/protocol.md` specifies the protocol.

pub mod compact;
pub mod encryption;
pub mod flow_control;
pub mod handshake;
mod parse;
mod release;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use crate::base::crypto::sha256;
use crate::base::json::{self, has_key, has_value, object_fields, tagged_fields};
use crate::base::keyword::words;
use crate::base::text::truncate;
use crate::base::units::HostPort;
use crate::model::key::first_64_bits;
use crate::model::line::{LineSettings, LineStatus};
use crate::model::record::{SEQ_MAX, UP_MS_MAX, US_MAX};
use crate::model::{
    ContentHash, Epoch, FailureKind, Id, KeyId, Name, PathState, Revision, TEXT_LEN_MAX, Wall,
};
pub use release::Release;

/// The protocol version, which must be the same on both sides.
pub const VERSION: u64 = 1;
/// Maximum number of bytes that a peer may send before it is authenticated.
pub const HELLO_BYTES_MAX: usize = 4 * 1024;
/// Maximum length in bytes of a line after the handshake, before encryption (see `encryption`).
pub const LINE_BYTES_MAX: usize = crate::model::record::LINE_BYTES_MAX;
/// Maximum number of configuration bytes per message, chosen so that the message still fits in a
/// line after JSON escaping.
const CONFIG_PART_BYTES: usize = 24 * 1024;
/// Maximum number of epochs listed in one keepalive, so that the message fits in a line.
pub const EPOCHS_MAX: usize = 256;
/// Maximum value of a configuration's revision counter.
pub const COUNTER_MAX: u64 = SEQ_MAX;
/// Maximum number of problems reported for a configuration, including the final line that counts
/// the omitted ones.
pub const PROBLEMS_MAX: usize = crate::config::PROBLEMS_MAX + 1;
/// Maximum number of target states in one `now` message, so that it fits in a line.
pub const NOW_TARGETS_MAX: usize = 50;
/// Maximum number of targets in [`Status::stale`], the list of targets that are probed at cached
/// addresses. This keeps a status message within the protocol's line length limit.
pub const STALE_TARGETS_MAX: usize = 50;
/// Maximum number of latencies in [`Message::SlowLimits`], so that it fits in a line.
pub const SLOW_LIMITS_MAX: usize = 1_000;

/// Time limit for the handshake, in seconds.
pub const HANDSHAKE_TIMEOUT_S: u64 = 5;
/// Interval between keepalives, in seconds.
pub const KEEPALIVE_INTERVAL_S: u64 = 10;
/// Idle timeout in seconds: a peer that sends nothing for this long is considered disconnected.
pub const IDLE_TIMEOUT_S: u64 = 30;

words! {
    pub enum Role {
        Agent = "agent",
        Manager = "manager",
    }
}

/// The unencrypted first message from each side, from which the session keys are derived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Open {
    pub version: u64,
    /// The agent's name, if the sender is an agent and initiated the connection.
    pub agent: Option<Name>,
    /// The ID of the pre-shared key. Only the initiator sends it, and only if the link uses a key.
    pub key: Option<KeyId>,
    /// The sender's ephemeral X25519 public key.
    pub public: [u8; 32],
}

object_fields!(Open: version, agent, key, public);

/// The identity that each side announces in its first encrypted message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hello {
    pub role: Role,
    /// The sender's persistent ID, derived from a secret in its data directory.
    pub id: Id,
    pub name: Name,
    /// A random value that is unique to the sender's process. It distinguishes two processes that
    /// announce the same `id`.
    pub instance: Id,
    /// The sender's wall-clock time.
    pub at: Wall,
    /// The sender's release, or `None` if that is 0.12.0 or earlier.
    pub release: Option<Release>,
    /// The local IP address of an agent's end of the connection, which lets the manager detect NAT.
    pub addr: Option<IpAddr>,
    /// Whether the sender is a manager that reads the compact form of records.
    pub compact: bool,
    /// Whether the sender is a manager that takes a blank line as a keepalive. Agents of 0.13.0 refuse any other.
    pub blanks: bool,
}

object_fields!(Hello: role, id, name, instance, at, release, addr, compact or false,
    blanks or false);
object_fields!(Revision: owner, owner_name, counter <= COUNTER_MAX, hash);

impl Hello {
    /// Returns the hello of a program of this release.
    pub fn new(role: Role, id: Id, name: Name, instance: Id, at: Wall) -> Hello {
        let is_manager = role == Role::Manager;
        Hello {
            role,
            id,
            name,
            instance,
            at,
            release: Some(Release::current()),
            addr: None,
            compact: is_manager,
            blanks: is_manager,
        }
    }
}

/// The proof that the sender of a [`Hello`] owns its ID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proof {
    /// The sender's long-term X25519 public key, from which its ID is derived.
    pub public: [u8; 32],
    pub proof: [u8; 32],
}

object_fields!(Proof: public, proof);

/// The sequence numbers of the records that an agent still stores for one of its epochs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochRange {
    pub epoch: Epoch,
    pub first: u64,
    pub last: u64,
}

/// Describes an agent run that continues under a new epoch ID because the agent's host was restored
/// from a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fork {
    pub epoch: Epoch,
    /// The epoch from which the new epoch branches off. Records up to sequence number `after` stay
    /// in this parent epoch, and the new epoch starts at `after + 1`.
    pub of: Epoch,
    pub after: u64,
}

object_fields!(Fork: epoch, of, after <= SEQ_MAX);

/// The position of a record in an epoch. It identifies either the last record that a manager has,
/// or a record whose checksum an agent requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor {
    pub epoch: Epoch,
    pub seq: u64,
    /// The sequence number of the record that the checksum `c` belongs to. The agent compares `c`
    /// with the checksum of its own copy of that record. A mismatch means that the agent's host was
    /// restored from a snapshot.
    pub record: Option<u64>,
    /// The checksum of the record with sequence number `record`, or `None` if the manager has
    /// deleted that record or replaced it with a summary.
    pub c: Option<String>,
}

object_fields!(Cursor: epoch, seq <= SEQ_MAX, record, c);

impl From<(Epoch, u64)> for Cursor {
    fn from((epoch, seq): (Epoch, u64)) -> Cursor {
        Cursor { epoch, seq, record: None, c: None }
    }
}

/// The status that an agent includes in each keepalive.
///
/// `path`, `line` and `up` are optional only so that the manager can read the keepalive of an agent
/// that it refuses.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Status {
    /// The ranges of records that the manager may still need, one per epoch, oldest first. The last
    /// entry is the current epoch.
    pub epochs: Vec<EpochRange>,
    /// Whether the agent has more epochs than fit in one keepalive.
    pub more: bool,
    /// The entries of `epochs` that branched off from an earlier epoch when the host was restored
    /// from a snapshot.
    pub forks: Vec<Fork>,
    /// The position of a record whose checksum the agent wants from the manager. After its host is
    /// restored from a snapshot, the agent compares checksums to find where its records and the
    /// manager's diverge.
    pub compare: Option<Cursor>,
    pub revision: Option<Revision>,
    /// The error that currently prevents the agent from writing to disk, if any.
    pub trouble: Option<String>,
    /// When the agent's own network went down. `Some(Wall(0))` means that the network is up, and
    /// `None` that its state is unknown.
    pub offline: Option<Wall>,
    /// The state of the agent's LAN and internet connection.
    pub path: Option<PathState>,
    /// The current evidence about the line.
    pub line: Option<Arc<LineStatus>>,
    /// The number of targets whose host names can't be resolved. This includes the targets that are
    /// still probed at cached addresses (`stale`).
    pub unresolved: u64,
    /// The targets whose names can't be resolved but that are still probed at cached addresses. At
    /// most `STALE_TARGETS_MAX` are listed.
    pub stale: Vec<Name>,
    /// The host's uptime.
    pub up: Option<HostUptime>,
    /// The address of the agent's `--http` server, if any, to which jobs send their heartbeat
    /// check-ins.
    pub http: Option<SocketAddr>,
}

object_fields!(Status: epochs <= EPOCHS_MAX, more or false, forks <= EPOCHS_MAX or Vec::new(), compare, revision,
    trouble <= TEXT_LEN_MAX, offline, path, line, unresolved <= SEQ_MAX or 0,
    stale <= STALE_TARGETS_MAX or Vec::<Name>::new(), http; up);

/// The uptime of an agent's host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostUptime {
    /// The host's boot ID, or an empty string on systems that have none.
    pub boot: String,
    pub up_ms: u64,
}

object_fields!(HostUptime: boot <= TEXT_LEN_MAX, up_ms <= UP_MS_MAX);

/// The latest state of one target, as seen by an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetNow {
    pub target: Name,
    /// The target's address in the agent's configuration.
    pub address: HostPort,
    pub ok: bool,
    /// The start time of the latest probe.
    pub at: Wall,
    /// The duration of the latest probe, in microseconds.
    pub us: u64,
    /// When the current agent process first saw the target in this state.
    pub since: Wall,
    pub failure: Option<(FailureKind, String)>,
}

object_fields!(TargetNow: target, address, ok, at, us <= US_MAX, since, failure as inline);

/// A configuration that a manager sends to an agent, or one fragment of a long configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    pub revision: Revision,
    /// Whether this configuration may replace one that another manager owns.
    pub take_over: bool,
    /// Whether the configuration text continues in the next message.
    pub more: bool,
    /// Whether the agent has been removed from the manager's fleet.
    pub leaves: bool,
    pub text: String,
}

object_fields!(Offer: revision, take_over, more, leaves or false, text);

impl Offer {
    /// Splits a configuration into `config` messages. An empty text still produces one message.
    pub fn messages(
        revision: &Revision,
        take_over: bool,
        leaves: bool,
        text: &str,
    ) -> impl Iterator<Item = Message> {
        let mut remaining = Some(text);
        std::iter::from_fn(move || {
            let text = remaining.take()?;
            let (part, rest) = text.split_at(truncate(text, CONFIG_PART_BYTES).len());
            let more = !rest.is_empty();
            remaining = more.then_some(rest);
            let revision = revision.clone();
            Some(Message::Config(Offer { revision, take_over, more, leaves, text: part.into() }))
        })
    }
}

/// Any line of the protocol other than a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    Open(Open),
    Hello(Hello, Proof),
    /// A periodic keepalive. An agent includes its status.
    Beat {
        at: Wall,
        status: Option<Box<Status>>,
    },
    /// Sent by a manager to say where the agent should resume: the last sequence number that the
    /// manager has stored for each epoch.
    Resume(Vec<Cursor>),
    /// Sent by a manager to confirm that all records up to `seq` are stored durably.
    Ack {
        epoch: Epoch,
        seq: u64,
    },
    /// Sent by an agent to announce which epoch the following records belong to.
    Epoch(Epoch),
    /// Sent by an agent to report the latest states of its targets, as of the record with sequence
    /// number `seq`.
    Now {
        epoch: Epoch,
        seq: u64,
        targets: Vec<TargetNow>,
    },
    Config(Offer),
    /// Sent by an agent once it has saved and activated this revision of its configuration.
    Applied(Revision),
    /// Sent by an agent that has rejected the manager's configuration. The revision `current`
    /// remains active.
    Rejected {
        hash: ContentHash,
        problems: Vec<String>,
        current: Option<Revision>,
    },
    /// Sent by a manager if the agent's status shows other settings. This is serialized as a
    /// keepalive with one more key, so it needs no new protocol version.
    LineSettings {
        at: Wall,
        settings: LineSettings,
    },
    /// Sent by a manager to list the latencies above which any of the agent's targets is slow, in
    /// microseconds and in ascending order. This is serialized as a keepalive too.
    SlowLimits {
        at: Wall,
        us: Vec<u64>,
    },
    /// The reason why the sender is closing the session.
    Bye {
        text: String,
    },
}

tagged_fields!(Message by "msg":
    "open" => Open(open as inline),
    "hello" => Hello(hello as inline, proof as inline),
    "beat" if has_key("slow_us") => SlowLimits { at, us as "slow_us" <= SLOW_LIMITS_MAX },
    "beat" if has_value("line_settings") => LineSettings { at, settings as "line_settings" },
    "beat" => Beat { at, status as inline },
    "resume" => Resume(epochs <= EPOCHS_MAX),
    "ack" => Ack { epoch, seq <= SEQ_MAX },
    "epoch" => Epoch(epoch),
    "now" => Now { epoch, seq <= SEQ_MAX, targets <= NOW_TARGETS_MAX },
    "config" => Config(offer as inline),
    "applied" => Applied(revision),
    "rejected" => Rejected { hash, problems <= PROBLEMS_MAX, current },
    "bye" => Bye { text },
);

impl Message {
    /// Serializes the message as one line, including the newline.
    pub fn line(&self) -> String {
        json::document(|o| self.write_tagged(o))
    }
}

/// Returns the hash that identifies a configuration text: the first 64 bits of its SHA-256.
pub fn content_hash(text: &str) -> ContentHash {
    ContentHash(first_64_bits(&sha256(text.as_bytes())))
}

#[cfg(test)]
mod tests;

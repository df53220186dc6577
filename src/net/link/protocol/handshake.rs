//! The handshake, which authenticates both sides and derives the session keys.
//!
//! Each side first sends an ephemeral X25519 public key. The session keys are derived from the
//! resulting shared secret, the pre-shared key (if any) and both opening lines. The hellos that
//! follow are encrypted, so a hello that decrypts proves that its sender has the pre-shared key.
//! The responder reveals nothing about itself until the initiator has given that proof. Each hello
//! also proves that the sender owns its ID (see [`Identity`]).
//!
//! The handshake guarantees that:
//!
//! - a side that has a key never falls back to a session without one;
//! - a peer with the wrong key learns nothing but "authentication failed";
//! - a key that is stolen later does not decrypt recorded traffic (forward secrecy).
//!
//! This module does no I/O, and takes its random numbers as arguments.

use std::net::IpAddr;

use super::encryption::CipherState;
use super::{Hello, Message, Open, ProvenHello, Role, VERSION};
use crate::base::crypto::{
    Hash, constant_time_eq, hkdf_expand, hmac_sha256, x25519_public, x25519_shared,
};
use crate::base::error::ErrorKind;
use crate::base::json::{self, Value};
use crate::base::keyword::words;
use crate::model::Name;
use crate::model::config::Capabilities;
use crate::model::key::{Identity, Key, id_from_public_key};

/// The only reply that a peer with the wrong key receives.
///
/// The wording must not change: a `bye` message has no error code, so peers match on the text.
pub const AUTHENTICATION_FAILED: &str = "authentication failed";

/// The reason why a handshake failed.
#[derive(Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The message for this side's log.
    pub text: String,
    /// The message to send to the peer, if any.
    pub reply: Option<String>,
    pub(crate) kind: ErrorKind,
}

impl Refusal {
    /// Creates a handshake failure whose reason is both logged and sent to the peer.
    pub fn with_reply(text: String) -> Refusal {
        Refusal { reply: Some(text.clone()), text, kind: ErrorKind::Other }
    }

    /// Creates a handshake failure whose reason is only logged. The peer receives
    /// [`AUTHENTICATION_FAILED`].
    pub fn unauthenticated(text: impl Into<String>) -> Refusal {
        Refusal {
            text: text.into(),
            reply: Some(AUTHENTICATION_FAILED.to_string()),
            kind: ErrorKind::Other,
        }
    }

    /// Creates a handshake failure that is not reported to the peer.
    pub fn without_reply(text: impl Into<String>) -> Refusal {
        Refusal { text: text.into(), reply: None, kind: ErrorKind::Other }
    }

    /// Classifies the text of a `bye` message that the peer sent during the handshake.
    pub(crate) fn from_peer(text: &str) -> Refusal {
        let kind = if text == AUTHENTICATION_FAILED {
            ErrorKind::AuthenticationFailed
        } else {
            ErrorKind::Other
        };
        Refusal { text: format!("refused: {text}"), reply: None, kind }
    }
}

words! {
    /// An end of the connection: the initiator or the responder.
    pub enum Side {
        Dialler = "dialler",
        Dialled = "dialled",
    }
}

impl Side {
    fn other(self) -> Side {
        match self {
            Side::Dialler => Side::Dialled,
            Side::Dialled => Side::Dialler,
        }
    }
}

/// The first stage of the handshake: the first line that this side sends, and its ephemeral secret
/// key.
pub struct Opening {
    side: Side,
    key: Option<Key>,
    secret: [u8; 32],
    pub line: String,
}

impl Opening {
    /// Creates the first handshake message for `side`. `secret` must be 32 fresh random bytes.
    ///
    /// Only the initiator's line includes the key's ID and the `agent` name, which the responder
    /// uses to look up the key.
    pub fn new(side: Side, agent: Option<&Name>, key: Option<Key>, secret: [u8; 32]) -> Opening {
        let mut open =
            Open { version: VERSION, agent: None, key: None, public: x25519_public(&secret) };
        if side == Side::Dialler {
            open.agent = agent.cloned();
            open.key = key.as_ref().map(Key::id);
        }
        Opening { side, key, secret, line: Message::Open(open).line() }
    }

    /// Derives the session's secrets. `their_line` is the peer's opening line exactly as received,
    /// without the newline.
    pub fn agree(self, theirs: &Open, their_line: &[u8]) -> Result<Secrets, Refusal> {
        let shared = x25519_shared(&self.secret, &theirs.public);
        let shared = shared.ok_or_else(|| Refusal::without_reply("its public key is invalid"))?;
        let our_line = self.line.trim_end().as_bytes();
        let openings = match self.side {
            Side::Dialler => [our_line, b"\n", their_line, b"\n"].concat(),
            Side::Dialled => [their_line, b"\n", our_line, b"\n"].concat(),
        };
        let pre_shared_key = self.key.as_ref().map_or([0; 32], Key::link_secret);
        let master_secret = hmac_sha256(&pre_shared_key, &[&openings[..], &shared].concat());
        Ok(Secrets {
            session_secret: derive_key(&master_secret, "key", Side::Dialler),
            sealer: CipherState::new(derive_key(&master_secret, "lines", self.side)),
            opener: CipherState::new(derive_key(&master_secret, "lines", self.side.other())),
            own_addr: None,
            opening: self,
            their_public: theirs.public,
            openings,
        })
    }
}

/// Derives a key with HKDF-Expand, using a label that is unique to `purpose` and `side`.
fn derive_key(secret: &[u8; 32], purpose: &str, side: Side) -> [u8; 32] {
    let mut out = [0; 32];
    let label = format!("tcpmon {VERSION} {purpose} {}", side.as_str());
    hkdf_expand(Hash::Sha256, secret, label.as_bytes(), &mut out);
    out
}

/// The second stage of the handshake: the secrets that both sides have derived.
pub struct Secrets {
    /// A secret unique to this session. If a new agent joins the fleet in this session, the secret
    /// becomes that agent's permanent key.
    pub session_secret: [u8; 32],
    /// The IP address at this end of the connection, which an agent reports in its hello.
    pub(crate) own_addr: Option<IpAddr>,
    pub sealer: CipherState,
    pub opener: CipherState,
    opening: Opening,
    their_public: [u8; 32],
    /// The handshake transcript: the initiator's first line, followed by the responder's.
    openings: Vec<u8>,
}

impl Secrets {
    /// Returns this side's `hello` message as a line, including proof that this side owns its ID.
    /// The caller must encrypt the line.
    pub fn introduce(&self, hello: &Hello, identity: &Identity) -> String {
        let shared = identity.shared_secret(&self.their_public);
        let introduction = ProvenHello {
            hello: hello.clone(),
            capabilities: (hello.role == Role::Agent).then(Capabilities::default),
            addr: if hello.role == Role::Agent { self.own_addr } else { None },
            public: identity.public(),
            // `shared` is `None` only if the peer's public key is invalid. `Opening::agree` has
            // already rejected such a key, so the default is never used.
            proof: self.proof(shared.unwrap_or_default(), self.opening.side),
        };
        Message::Hello(introduction).line()
    }

    /// Parses the peer's decrypted hello, and verifies its ID, role and name.
    pub fn verify_hello(&self, line: &[u8], our_role: Role) -> Result<ProvenHello, Refusal> {
        let theirs = match Message::parse(line) {
            Ok(Message::Hello(theirs)) => theirs,
            Ok(Message::Bye { text }) => return Err(Refusal::from_peer(&text)),
            Ok(_) => return Err(Refusal::without_reply("expected a hello, got another message")),
            Err(text) => return Err(Refusal::without_reply(format!("expected a hello: {text}"))),
        };
        if !self.proves_id(&theirs) {
            let id = theirs.hello.id;
            return Err(Refusal::with_reply(format!("the id {id} is not its own")));
        }
        let hello = &theirs.hello;
        if hello.role == our_role {
            let (this_side, expected_peers) = match our_role {
                Role::Agent => ("an agent", "managers"),
                Role::Manager => ("a manager", "agents"),
            };
            let text =
                format!("this is {this_side}: only {expected_peers} talk to it, not {our_role}s");
            return Err(Refusal::with_reply(text));
        }
        let key_owner = self.opening.key.as_ref().and_then(|key| key.agent.as_ref());
        if hello.role == Role::Agent && key_owner.is_some_and(|owner| *owner != hello.name) {
            let name = &hello.name;
            let text = format!("the key is not that of an agent named {name}");
            return Err(Refusal::with_reply(text));
        }
        Ok(theirs)
    }

    /// Returns whether the peer holds the private key from which its claimed ID is derived.
    fn proves_id(&self, theirs: &ProvenHello) -> bool {
        let Some(shared) = x25519_shared(&self.opening.secret, &theirs.public) else {
            return false;
        };
        let expected = self.proof(shared, self.opening.side.other());
        id_from_public_key(&theirs.public) == theirs.hello.id
            && constant_time_eq(&expected, &theirs.proof)
    }

    /// Computes the value with which `side` proves that it holds the private key behind its ID. The
    /// value depends on the handshake transcript, so it cannot be replayed.
    fn proof(&self, shared: [u8; 32], side: Side) -> [u8; 32] {
        derive_key(&hmac_sha256(&shared, &self.openings), "id", side)
    }
}

/// Parses the peer's first line.
///
/// # Errors
///
/// Fails if the line is malformed, has another protocol version, or is a `bye` message.
pub fn read_opening(line: &[u8]) -> Result<Open, Refusal> {
    if let Some(theirs) = other_version(line) {
        return Err(Refusal::with_reply(format!(
            "protocol version {theirs} is not supported, expected {VERSION}"
        )));
    }
    match Message::parse(line) {
        Ok(Message::Open(open)) => Ok(open),
        Ok(Message::Bye { text }) => Err(Refusal::from_peer(&text)),
        Ok(_) => Err(Refusal::without_reply("expected an open message, got another message")),
        Err(text) => Err(Refusal::without_reply(format!("expected an opening: {text}"))),
    }
}

/// Returns the protocol version in the peer's first line if it differs from ours.
///
/// The rest of the line is not validated, because another version may use other fields.
fn other_version(line: &[u8]) -> Option<u64> {
    let value = json::parse(line).ok()?;
    if value.get("msg").and_then(Value::str).as_deref() != Some("open") {
        return None;
    }
    value.get("version")?.u64().filter(|version| *version != VERSION)
}

/// Looks up the pre-shared key that the initiator's first message refers to. Returns `None` if
/// neither side uses a key.
///
/// `keys` is `None` if this side uses no key, and empty if none of its keys is still valid.
pub fn select_key(keys: Option<&[Key]>, theirs: &Open) -> Result<Option<Key>, Refusal> {
    match (keys, theirs.key) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(Refusal::unauthenticated("has a key, but this side has none")),
        (Some(_), None) => {
            let text = "has no key, but this side has one";
            Err(Refusal::unauthenticated(text))
        }
        (Some(keys), Some(id)) => match keys.iter().find(|key| key.id() == id) {
            Some(key) => Ok(Some(key.clone())),
            None => {
                Err(Refusal::unauthenticated(format!("uses the key {id}, which is not known here")))
            }
        },
    }
}

#[cfg(test)]
mod tests;

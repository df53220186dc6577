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

use super::encryption::CipherState;
use super::{Hello, Message, Open, Proof, Role, VERSION};
use crate::base::crypto::{
    constant_time_eq, hkdf_sha256, hmac_sha256, x25519_public, x25519_shared,
};
use crate::base::error::ErrorKind;
use crate::base::json::{self, Value};
use crate::base::keyword::words;
use crate::model::key::{Identity, Key, id_from_public_key};
use crate::model::{Id, Name};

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
    pub kind: ErrorKind,
}

impl Refusal {
    /// Creates a handshake failure whose reason is both logged and sent to the peer.
    pub fn with_reply(text: String) -> Refusal {
        Refusal { reply: Some(text.clone()), text, kind: ErrorKind::Other }
    }

    /// Creates a handshake failure whose reason is only logged. The peer receives
    /// [`AUTHENTICATION_FAILED`].
    pub fn unauthenticated(text: impl Into<String>) -> Refusal {
        Refusal { reply: Some(AUTHENTICATION_FAILED.to_string()), ..Refusal::without_reply(text) }
    }

    /// Creates a handshake failure that is not reported to the peer.
    pub fn without_reply(text: impl Into<String>) -> Refusal {
        Refusal { text: text.into(), reply: None, kind: ErrorKind::Other }
    }

    /// Classifies the text of a `bye` message that the peer sent during the handshake.
    pub fn from_peer(text: &str) -> Refusal {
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
            opening: self,
            their_public: theirs.public,
            openings,
        })
    }
}

/// Derives a key with HKDF-Expand, using a label that is unique to `purpose` and `side`.
fn derive_key(secret: &[u8; 32], purpose: &str, side: Side) -> [u8; 32] {
    hkdf_sha256(secret, format!("tcpmon {VERSION} {purpose} {side}").as_bytes())
}

/// The second stage of the handshake: the secrets that both sides have derived.
pub struct Secrets {
    /// A secret unique to this session. If a new agent joins the fleet in this session, the secret
    /// becomes that agent's permanent key.
    pub session_secret: [u8; 32],
    pub sealer: CipherState,
    pub opener: CipherState,
    opening: Opening,
    their_public: [u8; 32],
    /// The handshake transcript: the initiator's first line, followed by the responder's.
    openings: Vec<u8>,
}

impl Secrets {
    /// Returns the proof that this side owns its ID.
    pub fn prove(&self, identity: &Identity) -> Proof {
        let shared = identity.shared_secret(&self.their_public);
        Proof {
            public: identity.public(),
            // `shared` is `None` only if the peer's public key is invalid. `Opening::agree` has
            // already rejected such a key, so the default is never used.
            proof: self.proof(shared.unwrap_or_default(), self.opening.side),
        }
    }

    /// Parses the peer's decrypted hello, and verifies its ID, role and name.
    pub fn verify_hello(&self, line: &[u8], our_role: Role) -> Result<Hello, Refusal> {
        let (hello, proof) = match Message::parse(line) {
            Ok(Message::Hello(hello, proof)) => (hello, proof),
            Ok(Message::Bye { text }) => return Err(Refusal::from_peer(&text)),
            Ok(_) => return Err(Refusal::without_reply("expected a hello, got another message")),
            Err(text) => return Err(Refusal::without_reply(format!("expected a hello: {text}"))),
        };
        let id = hello.id;
        if !self.proves_id(id, &proof) {
            return Err(Refusal::with_reply(format!("the id {id} is not its own")));
        }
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
        Ok(hello)
    }

    /// Returns whether the peer holds the private key from which its claimed ID is derived.
    fn proves_id(&self, id: Id, theirs: &Proof) -> bool {
        let Some(shared) = x25519_shared(&self.opening.secret, &theirs.public) else {
            return false;
        };
        let expected = self.proof(shared, self.opening.side.other());
        id_from_public_key(&theirs.public) == id && constant_time_eq(&expected, &theirs.proof)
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
        (Some(_), None) => Err(Refusal::unauthenticated("has no key, but this side has one")),
        (Some(keys), Some(id)) => match keys.iter().find(|key| key.id() == id) {
            Some(key) => Ok(Some(key.clone())),
            None => {
                Err(Refusal::unauthenticated(format!("uses the key {id}, which is not known here")))
            }
        },
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::sync::LazyLock;

    use super::*;
    use crate::base::crypto::base64_encode;
    use crate::link::protocol::Release;
    use crate::model::Wall;
    use crate::model::key::Rights;

    impl Secrets {
        fn introduce(&self, hello: &Hello, identity: &Identity) -> String {
            Message::Hello(hello.clone(), self.prove(identity)).line()
        }
    }

    fn name(text: &str) -> Name {
        text.parse().unwrap()
    }

    fn master(byte: u8) -> Key {
        Key::master([byte; 32], Rights::Own)
    }

    fn key() -> Key {
        master(7).derive_for_agent(&name("attic"))
    }

    /// One side: its identity and its hello.
    #[derive(Clone)]
    struct Party {
        identity: Identity,
        hello: Hello,
    }

    fn party(role: Role, called: &str, secret: u8) -> Party {
        let identity = Identity::new([secret; 32]);
        let hello = Hello::new(
            role,
            identity.id,
            name(called),
            Id(0x9b1c_2d3e_4f50_6172 + u64::from(secret)),
            Wall(1_763_820_000_000),
        );
        // The manual's example must not change with each release.
        Party { identity, hello: Hello { release: Some(Release(0, 13, 0)), ..hello } }
    }

    fn manager() -> Party {
        static MAIN: LazyLock<Party> = LazyLock::new(|| party(Role::Manager, "main", 3));
        MAIN.clone()
    }

    fn agent() -> Party {
        static ATTIC: LazyLock<Party> = LazyLock::new(|| party(Role::Agent, "attic", 4));
        ATTIC.clone()
    }

    /// Messages 0 to 3 are the two openings and the two hellos, the dialler's first. 4 to 7 are more
    /// lines: two from the dialler, then two from the other side.
    const MESSAGES: usize = 8;
    const SAID: [&str; 4] = ["{\"msg\":\"beat\",\"at\":1}", "{}", "{\"seq\":1}", "{\"seq\":2}"];

    /// Takes a message's number and line. Returns the lines with which the attacker replaces it.
    type Tamper<'t> = &'t dyn Fn(usize, &[u8]) -> Vec<Vec<u8>>;

    struct Wire<'t> {
        tamper: Tamper<'t>,
        recorded: Vec<Vec<u8>>,
        to_dialled: VecDeque<Vec<u8>>,
        to_dialler: VecDeque<Vec<u8>>,
    }

    impl Wire<'_> {
        fn post(&mut self, line: &[u8]) {
            let at = self.recorded.len();
            let line = line.trim_ascii_end();
            self.recorded.push(line.to_vec());
            let queue = match at {
                0 | 2 | 4 | 5 => &mut self.to_dialled,
                _ => &mut self.to_dialler,
            };
            queue.extend((self.tamper)(at, line));
        }

        fn seal(&mut self, secrets: &mut Secrets, line: &str) {
            let mut sealed = Vec::new();
            secrets.sealer.seal(line.trim_end().as_bytes(), &mut sealed);
            self.post(&sealed);
        }
    }

    fn next(queue: &mut VecDeque<Vec<u8>>) -> Result<Vec<u8>, String> {
        queue.pop_front().ok_or("nothing came".to_string())
    }

    fn text(refusal: Refusal) -> String {
        refusal.text
    }

    fn opened(secrets: &mut Secrets, line: &[u8]) -> Result<Vec<u8>, String> {
        let mut plain = Vec::new();
        secrets.opener.open(line, &mut plain)?;
        Ok(plain)
    }

    /// Runs a whole session. Fails as soon as one side rejects a line, or waits for one that does not
    /// come. `dialler` and `dialled` include the keys that each side has.
    fn session(
        dialler: (Party, Option<Key>),
        dialled: (Party, Option<Vec<Key>>),
        wire: &mut Wire<'_>,
        randoms: [u8; 2],
    ) -> Result<(), String> {
        let ((one, key), (two, keys)) = (dialler, dialled);
        let agent = (one.hello.role == Role::Agent).then_some(&one.hello.name);
        let opening = Opening::new(Side::Dialler, agent, key, [randoms[0]; 32]);
        wire.post(opening.line.as_bytes());
        let line = next(&mut wire.to_dialled)?;
        let open = read_opening(&line).map_err(text)?;
        let picked = select_key(keys.as_deref(), &open).map_err(text)?;
        let answer = Opening::new(Side::Dialled, None, picked, [randoms[1]; 32]);
        wire.post(answer.line.as_bytes());
        let mut secrets_two = answer.agree(&open, &line).map_err(text)?;
        let line = next(&mut wire.to_dialler)?;
        let open = read_opening(&line).map_err(text)?;
        let mut secrets_one = opening.agree(&open, &line).map_err(text)?;
        let hello = secrets_one.introduce(&one.hello, &one.identity);
        wire.seal(&mut secrets_one, &hello);
        let line = opened(&mut secrets_two, &next(&mut wire.to_dialled)?)?;
        let met = secrets_two.verify_hello(&line, two.hello.role).map_err(text)?;
        assert_eq!(met, one.hello);
        let hello = secrets_two.introduce(&two.hello, &two.identity);
        wire.seal(&mut secrets_two, &hello);
        let line = opened(&mut secrets_one, &next(&mut wire.to_dialler)?)?;
        let met = secrets_one.verify_hello(&line, one.hello.role).map_err(text)?;
        assert_eq!(met, two.hello);
        for (at, said) in SAID.iter().enumerate() {
            let from = if at < 2 { &mut secrets_one } else { &mut secrets_two };
            wire.seal(from, said);
        }
        for (at, said) in SAID.iter().enumerate() {
            let plain = if at < 2 {
                opened(&mut secrets_two, &next(&mut wire.to_dialled)?)?
            } else {
                opened(&mut secrets_one, &next(&mut wire.to_dialler)?)?
            };
            assert_eq!(plain, said.as_bytes(), "another line was decrypted");
        }
        for line in &wire.to_dialled {
            opened(&mut secrets_two, line)?;
        }
        for line in &wire.to_dialler {
            opened(&mut secrets_one, line)?;
        }
        Ok(())
    }

    fn wire(tamper: Tamper<'_>) -> Wire<'_> {
        Wire {
            tamper,
            recorded: Vec::new(),
            to_dialled: VecDeque::new(),
            to_dialler: VecDeque::new(),
        }
    }

    fn untouched(_: usize, line: &[u8]) -> Vec<Vec<u8>> {
        vec![line.to_vec()]
    }

    /// Runs a session in which the manager dials, and both sides have the same key.
    fn with(tamper: Tamper<'_>) -> Result<(), String> {
        let (one, two) = ((manager(), Some(key())), (agent(), Some(vec![key()])));
        session(one, two, &mut wire(tamper), [1, 2])
    }

    /// The messages of a session with other random numbers.
    fn another_session() -> Vec<Vec<u8>> {
        let mut wire = wire(&untouched);
        let (one, two) = ((manager(), Some(key())), (agent(), Some(vec![key()])));
        let done = session(one, two, &mut wire, [5, 6]);
        assert_eq!(done, Ok(()));
        assert_eq!(wire.recorded.len(), MESSAGES);
        wire.recorded
    }

    #[test]
    fn either_side_can_dial_with_or_without_a_key() {
        assert_eq!(with(&untouched), Ok(()));
        let keys = Some(vec![master(9).derive_for_agent(&name("attic")), key()]);
        let key_said = format!(",\"key\":\"{}\"", key().id());
        let attic_said = ",\"agent\":\"attic\"".to_string();
        for (dialler, dialled, said) in [
            ((manager(), Some(key())), (agent(), keys.clone()), key_said.clone()),
            ((agent(), Some(key())), (manager(), keys), attic_said.clone() + &key_said),
            ((agent(), None), (manager(), None), attic_said),
            ((manager(), None), (agent(), None), String::new()),
        ] {
            let mut wire = wire(&untouched);
            assert_eq!(session(dialler, dialled, &mut wire, [1, 2]), Ok(()));
            assert_eq!(wire.recorded.len(), MESSAGES);
            // An eavesdropper only learns the key's id, and the agent's name if the agent dials.
            let lines = wire.recorded.iter().map(|line| std::str::from_utf8(line).unwrap());
            for (line, (said, secret)) in lines.clone().zip([(said.as_str(), 1), ("", 2)]) {
                let start = format!("{{\"msg\":\"open\",\"version\":1{said},\"public\":\"");
                let public = line.strip_circumfix(&start, "\"}");
                let mut expected = Vec::new();
                base64_encode(&x25519_public(&[secret; 32]), &mut expected);
                assert_eq!(public.map(str::as_bytes), Some(&expected[..]), "{line}");
            }
            for line in lines.skip(2) {
                assert!(!line.contains(['{', '"', ' ']), "{line}");
            }
        }
    }

    /// Somebody who records a session and steals the key later can't decrypt it, because the secrets
    /// behind the openings are gone. A peer without the key can't decrypt it, either.
    #[test]
    fn only_the_intended_peer_can_decrypt_a_hello() {
        let opening = Opening::new(Side::Dialler, None, Some(key()), [1; 32]);
        let said = opening.line.trim_end().to_string();
        let answer = |key, secret| Opening {
            key,
            secret: [secret; 32],
            ..Opening::new(Side::Dialled, None, None, [2; 32])
        };
        let answered = answer(None, 2).line.trim_end().to_string();
        let theirs = read_opening(answered.as_bytes()).unwrap();
        let mut secrets = opening.agree(&theirs, answered.as_bytes()).unwrap();
        let mut hello = Vec::new();
        secrets.sealer.seal(b"hello", &mut hello);
        for (key, secret, opens) in
            [(Some(key()), 2, true), (Some(key()), 3, false), (None, 2, false)]
        {
            let open = read_opening(said.as_bytes()).unwrap();
            let listener = answer(key, secret).agree(&open, said.as_bytes());
            let heard = opened(&mut listener.unwrap(), hello.trim_ascii_end());
            assert_eq!(heard.is_ok(), opens, "{heard:?}");
        }
    }

    /// The tests of `seal` change every bit of a sealed line. This one changes a few of each message.
    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn any_changed_message_ends_the_session() {
        let lens: Vec<usize> = another_session().iter().map(Vec::len).collect();
        for (target, len) in lens.into_iter().enumerate() {
            let step = if target < 2 { 3 } else { len / 3 };
            for at in (0..len).step_by(step) {
                let mask = [0x01, 0x20, 0x80][at / step % 3];
                let flip = |message: usize, line: &[u8]| {
                    let mut line = line.to_vec();
                    if message == target {
                        line[at] ^= mask;
                    }
                    vec![line]
                };
                assert!(with(&flip).is_err(), "message {target} byte {at} {mask:#x}");
            }
            let cut = |message: usize, line: &[u8]| {
                let left = if message == target { len / 2 } else { line.len() };
                vec![line[..left].to_vec()]
            };
            assert!(with(&cut).is_err(), "message {target} cut");
        }
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn dropped_repeated_swapped_or_replayed_messages_end_the_session() {
        let before = another_session();
        for target in 0..MESSAGES {
            let drop = |message: usize, line: &[u8]| {
                if message == target { vec![] } else { vec![line.to_vec()] }
            };
            let repeat = |message: usize, line: &[u8]| {
                if message == target {
                    vec![line.to_vec(), line.to_vec()]
                } else {
                    vec![line.to_vec()]
                }
            };
            assert!(with(&drop).is_err(), "message {target} dropped");
            assert!(with(&repeat).is_err(), "message {target} repeated");
            for (other, replayed) in before.iter().enumerate() {
                let replay = |message: usize, line: &[u8]| {
                    if message == target { vec![replayed.clone()] } else { vec![line.to_vec()] }
                };
                let done = with(&replay);
                assert!(done.is_err(), "message {target} replaced by the old {other}");
            }
            // The second of two messages in the same direction arrives first.
            let swap = |message: usize, line: &[u8]| match (target, message) {
                (4, 4) | (6, 6) => vec![],
                (4, 5) | (6, 7) => vec![line.to_vec(), before[message - 1].clone()],
                _ => vec![line.to_vec()],
            };
            if target == 4 || target == 6 {
                assert!(with(&swap).is_err(), "messages {target} and the next swapped");
            }
        }
    }

    #[test]
    fn a_replayed_session_cannot_be_decrypted() {
        let before = another_session();
        for of_dialler in [true, false] {
            let replay = |message: usize, line: &[u8]| match matches!(message, 0 | 2 | 4 | 5) {
                is if is == of_dialler => vec![before[message].clone()],
                _ => vec![line.to_vec()],
            };
            let error = with(&replay).unwrap_err();
            assert!(error.starts_with("line 1 can't be decrypted"), "{error}");
        }
    }

    #[test]
    fn a_side_cannot_decrypt_its_own_lines() {
        let opening = Opening::new(Side::Dialler, None, Some(key()), [1; 32]);
        let line = opening.line.trim_end().to_string();
        let open = read_opening(line.as_bytes()).unwrap();
        let mut secrets = opening.agree(&open, line.as_bytes()).unwrap();
        let hello = secrets.introduce(&manager().hello, &manager().identity);
        let mut sealed = Vec::new();
        secrets.sealer.seal(hello.trim_end().as_bytes(), &mut sealed);
        assert!(opened(&mut secrets, sealed.trim_ascii_end()).is_err());
    }

    /// The dialled side logs the reason, and does not send its opening.
    #[test]
    fn a_caller_without_the_right_key_gets_no_opening() {
        let of = |byte, agent: &str| master(byte).derive_for_agent(&name(agent));
        let read = Key::master([7; 32], Rights::Read).derive_for_agent(&name("attic"));
        let edited: Key = read.line().trim_end().replace(" read ", " own ").parse().unwrap();
        let nobody = "which is not known here";
        for (dialler, dialled, expected) in [
            (Some(key()), Some(vec![of(8, "attic")]), nobody),
            (Some(of(7, "cellar")), Some(vec![key()]), nobody),
            (Some(read.clone()), Some(vec![key()]), nobody),
            (Some(edited), Some(vec![read]), nobody),
            (Some(key()), Some(vec![]), nobody),
            (Some(master(7)), Some(vec![key()]), nobody),
            (None, Some(vec![key()]), "has no key, but this side has one"),
            (None, Some(vec![]), "has no key, but this side has one"),
            (Some(key()), None, "has a key, but this side has none"),
        ] {
            let mut wire = wire(&untouched);
            let error = session((manager(), dialler), (agent(), dialled), &mut wire, [1, 2]);
            let error = error.unwrap_err();
            assert!(error.contains(expected), "{error}");
            assert_eq!(wire.recorded.len(), 1, "the dialled side said something");
        }
    }

    /// An eavesdropper may know a key's id, but not the key. With the id alone it gets an opening, but
    /// that does not name the agent.
    #[test]
    fn agents_name_themselves_only_to_callers_with_the_key() {
        let opening = Opening::new(Side::Dialler, None, Some(master(8)), [1; 32]);
        let forged = opening.line.replace(&master(8).id().to_string(), &key().id().to_string());
        let open = read_opening(forged.trim_end().as_bytes()).unwrap();
        let picked = select_key(Some(&[key()]), &open).unwrap();
        let answer = Opening::new(Side::Dialled, Some(&name("attic")), picked, [2; 32]);
        assert!(!answer.line.contains("attic"));
        let line = answer.line.trim_end().to_string();
        let mut mine = answer.agree(&open, forged.trim_end().as_bytes()).unwrap();
        let theirs = read_opening(line.as_bytes()).unwrap();
        let mut stranger = opening.agree(&theirs, line.as_bytes()).unwrap();
        let hello = stranger.introduce(&manager().hello, &manager().identity);
        let mut sealed = Vec::new();
        stranger.sealer.seal(hello.trim_end().as_bytes(), &mut sealed);
        assert!(opened(&mut mine, sealed.trim_ascii_end()).is_err());
    }

    #[test]
    fn wrong_ids_names_and_roles_are_rejected() {
        type Change = fn(&mut Party, &mut Party);
        let cases: [(Change, &str); 5] = [
            (|_, _| {}, ""),
            (
                |_, agent| agent.hello.name = name("cellar"),
                "the key is not that of an agent named cellar",
            ),
            (|manager, agent| manager.hello.id = agent.hello.id, "is not its own"),
            (|_, agent| agent.identity = Identity::new([9; 32]), "is not its own"),
            (|manager, _| manager.hello.role = Role::Agent, "this is an agent"),
        ];
        for (change, expected) in cases {
            let (mut one, mut two) = (manager(), agent());
            change(&mut one, &mut two);
            let mut wire = wire(&untouched);
            let done = session((one, Some(key())), (two, Some(vec![key()])), &mut wire, [1, 2]);
            match expected {
                "" => assert_eq!(done, Ok(())),
                _ => assert!(done.as_ref().is_err_and(|e| e.contains(expected)), "{done:?}"),
            }
        }
    }

    /// This holds without a key, too: a peer that got a manager's hello can't use it elsewhere.
    #[test]
    fn a_hello_is_valid_only_on_its_own_connection() {
        let secrets = |theirs: u8| {
            let opening = Opening::new(Side::Dialler, None, None, [1; 32]);
            let answer = Opening::new(Side::Dialled, None, None, [theirs; 32]);
            let (line, answer_line) = (opening.line.to_string(), answer.line.to_string());
            let read = |line: &str| read_opening(line.trim_end().as_bytes()).unwrap();
            let one = opening.agree(&read(&answer_line), answer_line.trim_end().as_bytes());
            let two = answer.agree(&read(&line), line.trim_end().as_bytes());
            (one.unwrap(), two.unwrap())
        };
        let ((one, two), (_, elsewhere)) = (secrets(2), secrets(3));
        let hello = one.introduce(&manager().hello, &manager().identity);
        let hello = hello.trim_end().as_bytes();
        assert_eq!(two.verify_hello(hello, Role::Agent).unwrap(), manager().hello);
        let refusal = elsewhere.verify_hello(hello, Role::Agent).unwrap_err();
        assert!(refusal.text.ends_with("is not its own"), "{refusal:?}");
    }

    #[test]
    fn a_peer_with_another_protocol_version_gets_the_reason() {
        let answer = |line: &str| read_opening(line.as_bytes()).unwrap_err().reply;
        for line in
            ["{\"msg\":\"open\",\"version\":2}", "{\"version\":2,\"public\":[],\"msg\":\"open\"}"]
        {
            let text = "protocol version 2 is not supported, expected 1";
            assert_eq!(answer(line).as_deref(), Some(text));
        }
        for line in ["{\"msg\":\"open\",\"version\":1}", "{}", "GET / HTTP/1.1"] {
            assert_eq!(answer(line), None);
        }
        let refusal = read_opening(b"{\"msg\":\"bye\",\"text\":\"no\"}").unwrap_err();
        assert_eq!((refusal.text.as_str(), refusal.reply), ("refused: no", None));
        // With this public key, the shared secret would be the same for everybody.
        let opening = Opening::new(Side::Dialled, None, None, [1; 32]);
        let worthless = Open { version: VERSION, agent: None, key: None, public: [0; 32] };
        assert!(opening.agree(&worthless, b"").is_err());
    }

    #[test]
    fn only_the_peers_exact_reply_means_that_authentication_failed() {
        let kind = |text: &str| {
            let bye = Message::Bye { text: text.to_string() }.line();
            read_opening(bye.trim_end().as_bytes()).unwrap_err().kind
        };
        assert_eq!(kind("authentication failed"), ErrorKind::AuthenticationFailed);
        assert_eq!(kind("too many managers"), ErrorKind::Other);
        assert_eq!(kind("unknown message \"authentication failed\""), ErrorKind::Other);
    }

    /// Returns a handshake whose random numbers repeat one byte.
    fn example() -> String {
        let mut wire = wire(&untouched);
        let (one, two) = ((manager(), Some(key())), (agent(), Some(vec![key()])));
        session(one, two, &mut wire, [1, 2]).unwrap();
        let [open_one, open_two, hello_one, hello_two, beat, ..] = &wire.recorded[..] else {
            panic!("too few lines");
        };
        let mut out = format!("master key  {}agent's key {}", master(7).line(), key().line());
        for (who, line) in
            [("M", open_one), ("A", open_two), ("M", hello_one), ("A", hello_two), ("M", beat)]
        {
            out += &format!("{who}: {}\n", String::from_utf8_lossy(line));
        }
        out
    }

    #[test]
    fn the_published_handshake_is_right() {
        if std::env::var_os("TCPMON_BLESS").is_some() {
            let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/protocol/handshake.txt");
            return std::fs::write(path, example()).unwrap();
        }
        assert_eq!(include_str!("../../../tests/data/protocol/handshake.txt"), example());
    }
}

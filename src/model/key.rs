//! Pre-shared keys, identities and their file formats.
//!
//! A [`Key`] is a 32-byte secret with an owner and access rights. A manager's master key never
//! leaves the manager. Each agent's key is derived from the master key and the agent's name, so the
//! key authenticates only that agent. The owner and rights are inputs to every derivation, so
//! editing them in a key file yields a different key.
//!
//! An [`Identity`] is a secret that proves which installation a program belongs to, whether or not
//! the link uses a key.
//!
//! Error messages and `Debug` output never include a secret.

use std::fmt;
use std::str::FromStr;

use crate::base::crypto::{
    base64_decode, base64_string, hkdf_sha256, hmac_sha256, sha256, x25519_public, x25519_shared,
};
use crate::base::keyword::words;
use crate::base::text::encoding;
use crate::model::{Id, KeyId, Name};

pub const SECRET_LEN: usize = 32;
/// Maximum number of keys in a file: the current key, and one more during a rotation.
pub const KEYS_MAX: usize = 2;
/// Maximum size of a key file in bytes, which is ample for [`KEYS_MAX`] keys.
pub const FILE_BYTES_MAX: usize = 4096;

/// The HKDF salt, which separates these derivations from any other use of the same secret.
const SALT: &[u8] = b"tcpmon key 1";
const LINE_PREFIX: &str = "tcpmon-key";

words! {
    /// The permissions that a key gives a manager over an agent.
    pub enum Rights {
        /// The manager may receive results.
        Read = "read",
        /// The manager may receive results and configure the agent.
        Own = "own",
    }
}

/// A pre-shared key.
#[derive(Clone)]
pub struct Key {
    secret: [u8; SECRET_LEN],
    pub rights: Rights,
    /// The agent that the key belongs to, or `None` for a master key.
    pub agent: Option<Name>,
}

impl Key {
    pub fn master(secret: [u8; SECRET_LEN], rights: Rights) -> Key {
        Key { secret, rights, agent: None }
    }

    /// Creates a standalone key for `agent`, rather than deriving one from a master key.
    pub fn new(agent: Name, secret: [u8; SECRET_LEN]) -> Key {
        Key { secret, rights: Rights::Own, agent: Some(agent) }
    }

    pub fn secret_text(&self) -> String {
        base64_string(&self.secret)
    }

    /// If this is a master key, derives the key for the agent `name`. If it is already an agent's
    /// key, returns it unchanged.
    pub fn derive_for_agent(&self, name: &Name) -> Key {
        if self.agent.is_some() {
            return self.clone();
        }
        let mut key = Key { agent: Some(name.clone()), ..self.clone() };
        key.secret = derive_secret(&self.secret, &key.attributes());
        key
    }

    /// Returns an ID that identifies the key without revealing it.
    pub fn id(&self) -> KeyId {
        KeyId(first_64_bits(&derive_secret(&self.secret, &format!("id {}", self.attributes()))))
    }

    /// Returns the secret that the handshake mixes into the session keys.
    pub fn link_secret(&self) -> [u8; 32] {
        derive_secret(&self.secret, &format!("link {}", self.attributes()))
    }

    /// Returns the key's owner and rights as they appear in a key file.
    fn attributes(&self) -> String {
        let rights = self.rights.as_str();
        match &self.agent {
            Some(name) => format!("agent {name} {rights}"),
            None => format!("master {rights}"),
        }
    }

    /// Serializes the key as a line of a key file, including the newline.
    pub fn line(&self) -> String {
        format!("{LINE_PREFIX} {} {}\n", self.attributes(), base64_string(&self.secret))
    }
}

fn derive_secret(secret: &[u8; SECRET_LEN], info: &str) -> [u8; 32] {
    hkdf_sha256(&hmac_sha256(SALT, secret), info.as_bytes())
}

/// A program's long-term X25519 private key, and the ID derived from it.
///
/// No other program can authenticate with that ID, even if it has the same pre-shared keys.
#[derive(Clone)]
pub struct Identity {
    secret: [u8; SECRET_LEN],
    public: [u8; 32],
    pub id: Id,
}

impl Identity {
    /// Creates an identity from 32 random bytes.
    pub fn new(secret: [u8; SECRET_LEN]) -> Identity {
        let public = x25519_public(&secret);
        Identity { secret, public, id: id_from_public_key(&public) }
    }

    /// Returns the X25519 public key, from which this identity's ID is derived.
    pub fn public(&self) -> [u8; 32] {
        self.public
    }

    /// Computes the X25519 shared secret with a peer. Returns `None` if the peer's key is invalid.
    pub fn shared_secret(&self, theirs: &[u8; 32]) -> Option<[u8; 32]> {
        x25519_shared(&self.secret, theirs)
    }

    /// Derives a secret from this identity's private key and `text`. Nobody else can compute it.
    pub fn derive(&self, text: &str) -> [u8; 32] {
        derive_secret(&self.secret, text)
    }

    /// Serializes the identity, including its secret, as one line with a newline.
    pub fn line(&self) -> String {
        format!("{} {}\n", self.id, base64_string(&self.secret))
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "identity {}", self.id)
    }
}

impl FromStr for Identity {
    type Err = String;

    fn from_str(line: &str) -> Result<Identity, String> {
        let expected = "expected an id and its secret";
        let (id, secret) = line.split_once(' ').ok_or(expected)?;
        let identity = Identity::new(decode_secret(secret).ok_or(expected)?);
        if identity.id.to_string() != id {
            return Err(expected.to_string());
        }
        Ok(identity)
    }
}

/// Derives an ID from a public key.
pub fn id_from_public_key(public: &[u8; 32]) -> Id {
    Id(first_64_bits(&sha256(public)))
}

/// Returns the first 64 bits of a digest as a big-endian integer, for use as a short identifier.
pub fn first_64_bits(digest: &[u8; 32]) -> u64 {
    digest[..8].iter().fold(0, |id, b| id << 8 | u64::from(*b))
}

/// Decodes a base64 secret. Returns `None` unless it is exactly 32 bytes long.
pub fn decode_secret(text: &str) -> Option<[u8; SECRET_LEN]> {
    let mut bytes = Vec::new();
    base64_decode(text.as_bytes(), &mut bytes).then_some(bytes)?.try_into().ok()
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key {}", self.id())
    }
}

impl FromStr for Key {
    /// An error message, which never quotes the input.
    type Err = String;

    fn from_str(line: &str) -> Result<Key, String> {
        let words: Vec<&str> = line.split(' ').collect();
        let (agent, rights, secret) = match words[..] {
            [LINE_PREFIX, "master", rights, secret] => (None, rights, secret),
            [LINE_PREFIX, "agent", name, rights, secret] => (Some(name), rights, secret),
            _ => {
                return Err(
                    "not a key as tcpmon-manager keygen writes them: \"tcpmon-key master own SECRET\" or \"tcpmon-key agent NAME own SECRET\"".to_string(),
                );
            }
        };
        let Some(secret) = decode_secret(secret) else {
            return Err(format!("its secret is not {SECRET_LEN} bytes in base64"));
        };
        Ok(Key { secret, rights: rights.parse()?, agent: agent.map(str::parse).transpose()? })
    }
}

/// Parses a key file, which lists the preferred key first and may be empty.
///
/// The keys must all be master keys, or all belong to the same agent.
pub fn parse_file(bytes: &[u8]) -> Result<Vec<Key>, String> {
    let text = encoding::decode(bytes)?;
    let mut keys: Vec<Key> = Vec::new();
    let lines = (1..).zip(text.lines().map(str::trim_end));
    for (line_number, line) in lines.filter(|(_, line)| !line.is_empty()) {
        let key: Key =
            line.parse().map_err(|text: String| format!("line {line_number}: {text}"))?;
        if keys.iter().any(|other| other.id() == key.id()) {
            return Err(format!("line {line_number}: the same key again"));
        }
        keys.push(key);
    }
    if keys.len() > KEYS_MAX {
        return Err(format!("{} keys, at most {KEYS_MAX} are allowed", keys.len()));
    }
    if keys.windows(2).any(|pair| pair[0].agent != pair[1].agent) {
        return Err("its keys are for different names".to_string());
    }
    Ok(keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn master() -> Key {
        Key::master([7; 32], Rights::Own)
    }

    fn name(text: &str) -> Name {
        text.parse().unwrap()
    }

    #[test]
    fn a_key_is_read_back_as_written() {
        for key in [
            master(),
            Key::master([0xff; 32], Rights::Read),
            master().derive_for_agent(&name("attic")),
        ] {
            let line = key.line();
            let again: Key = line.trim_end().parse().unwrap();
            assert_eq!(again.line(), line);
            assert_eq!(
                (again.id(), again.rights, &again.agent),
                (key.id(), key.rights, &key.agent)
            );
        }
        let line = "tcpmon-key master own BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=\n";
        assert_eq!(master().line(), line);
    }

    #[test]
    fn keys_differ_by_name_rights_and_master_secret() {
        let reader = Key::master([7; 32], Rights::Read);
        let keys = [
            master(),
            master().derive_for_agent(&name("attic")),
            master().derive_for_agent(&name("cellar")),
            reader.derive_for_agent(&name("attic")),
            Key::master([8; 32], Rights::Own).derive_for_agent(&name("attic")),
        ];
        for (at, key) in keys.iter().enumerate() {
            for other in &keys[at + 1..] {
                assert_ne!(key.id(), other.id());
                assert_ne!(key.link_secret(), other.link_secret());
            }
        }
        let attic = &keys[1];
        assert_eq!(attic.derive_for_agent(&name("cellar")).line(), attic.line());
        assert_eq!(format!("{attic:?}"), format!("key {}", attic.id()));
    }

    #[test]
    fn editing_the_rights_or_name_makes_a_different_key() {
        let reader = Key::master([7; 32], Rights::Read).derive_for_agent(&name("attic"));
        for (word, other) in [(" read ", " own "), (" attic ", " cellar ")] {
            let edited: Key = reader.line().trim_end().replace(word, other).parse().unwrap();
            assert_ne!(edited.id(), reader.id());
            assert_ne!(edited.link_secret(), reader.link_secret());
        }
    }

    #[test]
    fn an_identity_is_read_back_and_a_forged_id_is_rejected() {
        let (one, other) = (Identity::new([7; 32]), Identity::new([8; 32]));
        let read = |line: &str| line.trim_end().parse::<Identity>();
        assert_eq!(read(&one.line()).unwrap().line(), one.line());
        let forged = one.line().replace(&one.id.to_string(), &other.id.to_string());
        for line in [forged.as_str(), "", "0000000000000007", &one.line()[..40]] {
            assert!(read(line).is_err(), "{line}");
        }
        assert_eq!(one.shared_secret(&other.public()), other.shared_secret(&one.public()));
        assert_eq!(format!("{one:?}"), format!("identity {}", one.id));
    }

    #[test]
    fn invalid_key_files_are_rejected_without_revealing_secrets() {
        let good = master().line();
        let attic = master().derive_for_agent(&name("attic")).line();
        let cellar = master().derive_for_agent(&name("cellar")).line();
        let other = Key::master([8; 32], Rights::Own).line();
        let third = Key::master([9; 32], Rights::Own).line();
        for (text, expected) in [
            ("secret".into(), "line 1: not a key"),
            (format!("{good}hunter2"), "line 2: not a key"),
            (good.replace("own", "root"), "line 1: expected \"read\" or \"own\""),
            (attic.replace("attic", "a/b"), "line 1: expected a name"),
            (good.replace("wc=", "w=="), "line 1: its secret is not 32 bytes"),
            (good.replace("BwcH", ""), "line 1: its secret is not 32 bytes"),
            (good.replace("BwcH", "Bw H"), "line 1: not a key"),
            (format!("{good}{good}"), "line 2: the same key again"),
            (format!("{good}{other}{third}"), "3 keys, at most 2 are allowed"),
            (format!("{attic}{cellar}"), "its keys are for different names"),
            (format!("{attic}{good}"), "its keys are for different names"),
        ] {
            let error = parse_file(text.as_bytes()).unwrap_err();
            assert!(error.starts_with(expected), "{text:?}: {error}");
            assert!(!error.contains("hunter2") && !error.contains("BwcH"), "{error}");
        }
        assert!(parse_file(b"\n\xff").unwrap_err().starts_with("line 2: not UTF-8 text"));
        assert!(parse_file(b"\n\n").unwrap().is_empty());
        let two = parse_file(format!("{good}\r\n\n{other}").as_bytes()).unwrap();
        assert_eq!(two.len(), 2);
        assert_eq!(two[0].line(), good);
    }
}

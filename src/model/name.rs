//! Validated names of targets, agents, groups and receivers.

use std::borrow::Borrow;
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasherDefault, Hash, Hasher};
use std::str::FromStr;
use std::sync::Arc;

use super::NAME_LEN_MAX;
use crate::base::json::text_fields;
use crate::base::text::{display_as, is_alphanumeric_or};

/// A valid name: `[A-Za-z0-9._-]{1,128}`. Cheap to clone.
#[derive(Debug, Clone, Eq, PartialOrd, Ord)]
pub struct Name(Arc<str>);

impl PartialEq for Name {
    fn eq(&self, other: &Name) -> bool {
        // Compare pointers first, because equal names are often clones that share an allocation.
        Arc::ptr_eq(&self.0, &other.0) || self.0 == other.0
    }
}

impl Hash for Name {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

impl Name {
    /// Iterates over the words in `text` that could be names.
    pub(crate) fn mentioned_in(text: &str) -> impl Iterator<Item = Name> {
        let words =
            text.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '_' | '-'));
        // A final dot may be part of the name, or end the sentence.
        let words = words.flat_map(|word| [Some(word), word.strip_suffix('.')]).flatten();
        words.filter_map(|word| word.parse().ok())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Parses a name from bytes that may not be valid UTF-8.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Name, String> {
        std::str::from_utf8(bytes).unwrap_or_default().parse()
    }
}

impl FromStr for Name {
    type Err = String;

    fn from_str(text: &str) -> Result<Name, String> {
        if text.is_empty() || text.len() > NAME_LEN_MAX || !is_alphanumeric_or(text, b"._-") {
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

/// A multiplicative hash. It is much faster than std's default hasher on short names, but an attacker
/// can construct collisions.
#[derive(Default)]
pub struct QuickHash(u64);

impl QuickHash {
    fn mix(&mut self, word: u64) {
        // Multiply by 2^64 divided by the golden ratio. Then fold the upper half of the product into
        // the lower half, so that every input bit affects the low bits, which select the bucket.
        let product = u128::from(self.0 ^ word) * 0x9e37_79b9_7f4a_7c15;
        self.0 = (product >> 64) as u64 ^ product as u64;
    }
}

impl Hasher for QuickHash {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        let Some(last_word) = bytes.last_chunk() else {
            return self.mix(bytes.iter().fold(0, |word, byte| (word << 8) | u64::from(*byte)));
        };
        let mut rest = bytes;
        while let Some((word, tail)) = rest.split_first_chunk() {
            self.mix(u64::from_le_bytes(*word));
            rest = tail;
        }
        // Mix in the last eight bytes to cover any remainder. It is harmless that they may overlap
        // bytes that were already hashed.
        self.mix(u64::from_le_bytes(*last_word));
    }

    /// Hashes the terminator byte that follows a string. A plain XOR is enough, because the byte is
    /// the same for every string.
    #[inline]
    fn write_u8(&mut self, byte: u8) {
        self.0 ^= u64::from(byte);
    }

    /// Hashes the length prefix of a slice. A plain XOR is enough, because the state is mixed when
    /// the slice's bytes are hashed next.
    #[inline]
    fn write_usize(&mut self, len: usize) {
        self.0 ^= (len as u64).rotate_right(8);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// Interns names, so that the many records of a target share one allocation.
#[derive(Debug, Default)]
pub struct NameInterner(HashSet<InternedName, BuildHasherDefault<QuickHash>>);

/// A name that can be looked up by its bytes, so that the input needs no UTF-8 validation.
#[derive(Debug, PartialEq, Eq)]
struct InternedName(Name);

impl Borrow<[u8]> for InternedName {
    fn borrow(&self) -> &[u8] {
        self.0.as_str().as_bytes()
    }
}

impl Hash for InternedName {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.as_str().as_bytes().hash(state);
    }
}

/// Maximum number of interned names. The limit is needed because an agent can send any number of
/// distinct names.
const NAMES_SEEN_MAX: usize = 1_000;

impl NameInterner {
    /// Parses `text` as a name. If that is already interned, it is reused without validation.
    pub fn intern(&mut self, text: &[u8]) -> Result<Name, String> {
        if let Some(InternedName(known)) = self.0.get(text) {
            return Ok(known.clone());
        }
        let name = Name::from_bytes(text)?;
        if self.0.len() < NAMES_SEEN_MAX {
            self.0.insert(InternedName(name.clone()));
        }
        Ok(name)
    }
}

/// The default name is a placeholder that parsers overwrite with the real one.
impl Default for Name {
    fn default() -> Name {
        Name("blank".into())
    }
}

display_as!(Name: 0);

impl Borrow<str> for Name {
    fn borrow(&self) -> &str {
        &self.0
    }
}

text_fields!(Name);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_remembered_names_is_limited() {
        let mut seen = NameInterner::default();
        for n in 0..2 * NAMES_SEEN_MAX {
            let text = format!("made-up-{n}");
            assert_eq!(seen.intern(text.as_bytes()).unwrap().as_str(), text);
        }
        assert_eq!(seen.0.len(), NAMES_SEEN_MAX);
        let first = seen.intern(b"made-up-7").unwrap();
        assert!(Arc::ptr_eq(&first.0, &seen.intern(b"made-up-7").unwrap().0));
    }
}

//! The 64-bit identifiers of agents, managers, processes, agent runs, keys and configurations.

use std::str::FromStr;

use super::Name;
use crate::base::json::text_fields;
use crate::base::text::display_as;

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

        display_as!($name: "{:016x}", 0);
    )*};
}

text_fields!(Id, Epoch, ContentHash, KeyId);

hex64! {
    /// A random identifier of an agent, a manager or a process instance.
    Id;
    /// Identifies one run of an agent, from process start to exit.
    Epoch;
    /// The first 64 bits of the SHA-256 hash of a configuration.
    ContentHash;
    /// Identifies a pre-shared key without revealing it.
    KeyId;
}

fn parse_hex(text: &str) -> Result<u64, String> {
    // Require exactly 16 lowercase digits, because `from_str_radix` would also accept a sign,
    // uppercase digits and other lengths.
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
    /// A version number that increases each time the owning manager changes the configuration.
    pub counter: u64,
    pub hash: ContentHash,
}

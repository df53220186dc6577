//! The 64-bit identifiers of agents, managers, processes, agent runs, keys and configurations.

use std::str::FromStr;

use super::Name;
use crate::base::json::text_fields;
use crate::base::text::{display_as, hex};

/// Declares `u64` newtypes that are formatted and parsed as 16 lowercase hex digits.
macro_rules! hex64 {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub u64);

        impl FromStr for $name {
            type Err = String;

            fn from_str(text: &str) -> Result<$name, String> {
                Ok($name(hex::parse_number(text, 16)? as u64))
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

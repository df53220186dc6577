//! The files that joining a manager leaves: the manager's address, the agent's key, and a hash of
//! the invitation.

use std::path::{Path, PathBuf};

use crate::base::crypto::sha256;
use crate::base::error::Result;
use crate::base::text::{encoding, hex};
use crate::base::units::HostPort;
use crate::model::key::Key;
use crate::sys::files::{self, StateFile};

const KEY_FILE: &str = "manager.key";
pub(super) const ADDRESS_FILE: &str = "manager.address";
/// Maximum size of the file that holds the manager's address. The limit leaves room for an editor
/// to save the file as UTF-16.
const ADDRESS_BYTES_MAX: usize = 1024;

pub(super) fn save_key(dir: &Path, key: &Key) -> Result<()> {
    files::replace(&dir.join(KEY_FILE), key.line().as_bytes())
}

pub(super) fn save_address(dir: &Path, manager: &HostPort) -> Result<()> {
    address_file(dir).save_bytes(format!("{manager}\n").as_bytes())
}

/// Returns the key that the last `join` saved in `dir`, if there is one.
pub(super) fn saved_key(dir: &Path) -> Option<Key> {
    files::read_keys(&dir.join(KEY_FILE)).ok()?.pop()
}

/// Returns whether `dir` holds the address of a manager that the agent has joined.
pub(super) fn has_address(dir: &Path) -> bool {
    files::exists(&dir.join(ADDRESS_FILE))
}

/// Records that the agent has joined with `invitation`.
pub(super) fn save_used(dir: &Path, invitation: &str) -> Result<()> {
    used_file(dir).save(&hash_of(invitation))
}

/// Returns whether the agent has last joined with `invitation`. The manager needn't be reachable.
pub(super) fn has_used(dir: &Path, invitation: &str) -> Result<bool> {
    Ok(has_address(dir) && used_file(dir).load::<String>()? == Some(hash_of(invitation)))
}

fn hash_of(invitation: &str) -> String {
    hex::encode(&sha256(invitation.as_bytes()))
}

fn used_file(dir: &Path) -> StateFile {
    StateFile::new(dir.join("invitation.used"), "a hash")
}

/// The manager that an agent has joined, and the file that holds the agent's key.
pub struct Joined {
    pub manager: HostPort,
    pub key_file: PathBuf,
}

/// Loads what the last `join` saved in `dir`. Returns `None` if the agent has never joined a
/// manager.
pub(super) fn load(dir: &Path) -> Result<Option<Joined>> {
    // A damaged file stays in place, so that the agent doesn't start as if it had never joined.
    let address = address_file(dir).read_with(|bytes| {
        let address = encoding::single_value(bytes)?.parse();
        address.map_err(|problem: String| format!("{problem}; join again"))
    })?;
    Ok(address.map(|manager| Joined { manager, key_file: dir.join(KEY_FILE) }))
}

fn address_file(dir: &Path) -> StateFile {
    StateFile::new(dir.join(ADDRESS_FILE), "an address").with_limit(ADDRESS_BYTES_MAX)
}

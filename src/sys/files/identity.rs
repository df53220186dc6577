//! The files that hold the identity of an agent or a manager.

use std::path::Path;

use super::{StateFile, exists, random_secret};
use crate::base::error::{Error, Result};
use crate::model::key::Identity;

/// Maximum size of an identity file.
pub(super) const ID_BYTES_MAX: usize = 128;

/// Loads the identity from the file `id` in a data directory, creating it on first use.
///
/// If the file is corrupt, it is restored from `id.copy`. If it is missing, a new identity is
/// generated even if the copy exists, because users delete `id` to give a cloned directory its own
/// identity.
pub fn load_or_create_identity(dir: &Path) -> Result<Identity> {
    let [file, copy] = ["id", "id.copy"]
        .map(|name| StateFile::new(dir.join(name), "an id").with_limit(ID_BYTES_MAX));
    let mut stored = None;
    let mut stored_copy = None;
    if exists(file.path()) {
        stored_copy = copy.load_with(parse_identity)?;
        stored = file.load_with(parse_identity)?;
    }
    let identity = match stored.as_ref().or(stored_copy.as_ref()) {
        Some(identity) => identity.clone(),
        None => Identity::new(random_secret()?),
    };

    for (file, stored) in [(copy, stored_copy), (file, stored)] {
        if stored.is_none_or(|stored| stored.id != identity.id) {
            let hint = "the first start must write this file; free up disk space, or choose another directory with --data";
            file.save_bytes(identity.line().as_bytes())
                .map_err(|error| Error::new(format!("{error}; {hint}")))?;
        }
    }
    Ok(identity)
}

pub(super) fn parse_identity(bytes: &[u8]) -> Result<Identity, String> {
    String::from_utf8_lossy(bytes).trim_end().parse()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_damaged_id_is_restored_from_its_copy() {
        for damaged in ["", "0000000000", "\0\0\0\0", &"0".repeat(ID_BYTES_MAX + 1)] {
            let dir = tempfile::tempdir().unwrap();
            let own = || load_or_create_identity(dir.path()).unwrap().id;
            let first = own();
            for name in ["id", "id.copy"] {
                fs::write(dir.path().join(name), damaged).unwrap();
                assert_eq!(own(), first);
            }
            for name in ["id", "id.copy"] {
                fs::write(dir.path().join(name), damaged).unwrap();
            }
            let other = own();
            assert_ne!(other, first);
            assert_eq!(own(), other);
            let aside = fs::read_to_string(dir.path().join("id.bad")).unwrap();
            assert_eq!(aside, damaged);
            fs::remove_file(dir.path().join("id")).unwrap();
            assert_ne!(own(), other);
        }
    }
}

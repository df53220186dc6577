//! Invitations, and the keys of the agents that joined with one. Both are stored in the data
//! directory's `keys` subdirectory.
//!
//! An invitation is valid for a single connection, during which it is exchanged for a key that only
//! the agent and the manager know. Inviting an agent again replaces its key. An agent is not part
//! of the active fleet until it has used its first invitation.
//!
//! The same directory lists the IDs of each agent's revoked keys. That covers keys which the manager
//! can't delete, because they are in the operator's files or derived from a master key.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::units::{Host, HostPort};
use crate::fleet::{Contact, Fleet, FleetAgent, KeyRule};
use crate::manager::fleet_file::{self, pins};
use crate::model::key::{self, Key};
use crate::model::{KeyId, Name, Wall};
use crate::sys::clock;
use crate::sys::files::{self, KeyFile, KeyHolder, StateFile};

/// How long an invitation remains valid.
pub const VALID_FOR: Duration = Duration::from_hours(24);

/// Maximum size of an agent's list of revoked keys, which is enough for 3,000 keys.
const REVOKED_BYTES_MAX: usize = 64 * 1024;

/// Returns the path of an invited agent's key file.
pub fn key_file(data: &Path, agent: &Name) -> PathBuf {
    file(data, agent, "key")
}

fn file(data: &Path, agent: &Name, extension: &str) -> PathBuf {
    data.join("keys").join(format!("{agent}.{extension}"))
}

/// The file extension of an invitation for an agent that has not joined yet.
const FIRST_INVITATION: &str = "invitation";
/// The file extension of an invitation that moves an existing agent to a new machine.
const REPLACEMENT_INVITATION: &str = "machine";

/// The file extension of the list of revoked keys, which has one ID per line.
const REVOKED: &str = "revoked";

fn invitation_file(data: &Path, agent: &Name) -> PathBuf {
    let replacement = file(data, agent, REPLACEMENT_INVITATION);
    if files::exists(&replacement) { replacement } else { file(data, agent, FIRST_INVITATION) }
}

fn save(path: &Path, key: &Key) -> Result<()> {
    files::replace(path, key.line().as_bytes())
}

/// Locks the agent out by saving a random key for it that nobody knows. While that key is in place,
/// the agent can't authenticate with a key from the fleet file's `defaults` either.
pub fn lock_out(data: &Path, agent: &Name) -> Result<()> {
    files::ensure_dir(&data.join("keys"))?;
    save(&key_file(data, agent), &Key::new(agent.clone(), files::random_secret()?))
}

/// Creates an invitation for `agent`.
///
/// If the agent has already joined, its current key remains valid until the invitation is used.
/// Otherwise, its key file is filled with a random placeholder key that nobody knows.
pub fn invite(data: &Path, agent: &Name, has_joined: bool) -> Result<Key> {
    let invitation = Key::new(agent.clone(), files::random_secret()?);
    files::ensure_dir(&data.join("keys"))?;
    if !has_joined {
        lock_out(data, agent)?;
    }
    let extension = if has_joined { REPLACEMENT_INVITATION } else { FIRST_INVITATION };
    save(&file(data, agent, extension), &invitation)?;
    Ok(invitation)
}

/// Returns the file that keeps the `--public-address` with which `agent` was last invited.
pub fn address_file(data: &Path, agent: &Name) -> StateFile {
    StateFile::new(file(data, agent, "address"), "the address in an invitation")
}

/// Returns whether `agent` was last invited to reach the manager by a host name.
pub fn has_host_name(data: &Path, agent: &Name) -> bool {
    let address: String = address_file(data, agent).read_or_default();
    address.parse::<HostPort>().is_ok_and(|address| matches!(address.host, Host::Name(_)))
}

/// Returns the path of the key that an agent received in exchange for its invitation. Returns
/// `None` if the agent's key is configured by hand, or if the manager connects to the agent rather
/// than the reverse.
pub fn key_file_of(data: &Path, agent: &FleetAgent) -> Option<PathBuf> {
    if agent.contact != Contact::DialsIn || agent.key_file.is_some() {
        return None;
    }
    let path = key_file(data, &agent.name);
    files::exists(&path).then_some(path)
}

/// Returns whether an agent has been invited but has not joined yet.
pub fn is_invited(data: &Path, agent: &FleetAgent) -> bool {
    files::exists(&file(data, &agent.name, FIRST_INVITATION)) && key_file_of(data, agent).is_some()
}

/// Loads the fleet of the manager that uses the directory `data`. Agents that have been invited but
/// have not joined yet are moved from the fleet's `agents` to its `invited` list.
pub fn load_active_fleet(data: &Path, path: &Path) -> Result<Fleet> {
    let now = clock::wall();
    Ok(activate(data, fleet_file::read_with_catalogue(data, path, now)?, now))
}

/// Like [`load_active_fleet`], but loads the version of the file that the manager applied last.
/// Returns `None` if there is no usable copy of that version.
pub fn load_last_valid_fleet(data: &Path, path: &Path) -> Option<Fleet> {
    let now = clock::wall();
    Some(activate(data, fleet_file::load_copy(data, path, KeyRule::Waived, now)?, now))
}

fn activate(data: &Path, mut fleet: Fleet, now: Wall) -> Fleet {
    fleet.set_invited(|agent| is_invited(data, agent));
    pins::assign(data, &mut fleet);
    fleet.update_catalogue(now);
    fleet
}

/// Returns whether the agent has an invitation that has not expired at `now`.
pub fn is_valid(data: &Path, agent: &Name, now: Wall) -> bool {
    let created = files::modified(&invitation_file(data, agent));
    created.is_some_and(|created| now < created.after(VALID_FOR))
}

/// Returns the agent's invitation if it has this id and has not expired at `now`.
pub fn find(data: &Path, agent: &Name, id: KeyId, now: Wall) -> Option<Key> {
    let keys = files::read_keys(&invitation_file(data, agent)).ok()?;
    keys.into_iter().find(|key| key.id() == id && is_valid(data, agent, now))
}

/// Deletes the agent's invitation and saves its new key.
pub fn accept(data: &Path, agent: &Name, secret: [u8; 32]) -> Result<()> {
    files::remove(&invitation_file(data, agent))?;
    save(&key_file(data, agent), &Key::new(agent.clone(), secret))
}

/// Deletes the agent's invitations and its key.
pub fn revoke(data: &Path, agent: &Name) -> Result<()> {
    files::remove(&file(data, agent, FIRST_INVITATION))?;
    files::remove(&file(data, agent, REPLACEMENT_INVITATION))?;
    files::remove(&key_file(data, agent))
}

/// Returns the IDs of the agent's revoked keys.
///
/// # Errors
///
/// Fails if the list is unreadable or damaged. Any of the agent's keys may then be a revoked one.
pub fn revoked_keys(data: &Path, agent: &Name) -> Result<Vec<KeyId>> {
    let path = file(data, agent, REVOKED);
    if !files::exists(&path) {
        return Ok(Vec::new());
    }
    let bytes = files::read_bounded(&path, REVOKED_BYTES_MAX)?;
    let ids: Result<Vec<KeyId>, String> =
        String::from_utf8_lossy(&bytes).split_whitespace().map(str::parse).collect();
    ids.map_err(|expected| Error::new(format!("read {}: {expected}", path.display())))
}

/// Adds `keys` to the agent's list of revoked keys.
pub fn record_revoked(data: &Path, agent: &Name, keys: &[Key]) -> Result<()> {
    if keys.is_empty() {
        return Ok(());
    }
    let mut ids = revoked_keys(data, agent)?;
    for id in keys.iter().map(Key::id) {
        if !ids.contains(&id) {
            ids.push(id);
        }
    }
    let lines: String = ids.iter().map(|id| id.to_string() + "\n").collect();
    files::ensure_dir(&data.join("keys"))?;
    files::replace(&file(data, agent, REVOKED), lines.as_bytes())
}

/// If the key that `agent` received when it joined is damaged, keeps the file as `.bad` and locks the
/// agent out, so that the other agents can still be served. Returns a notice in that case.
///
/// The file is never just moved aside, because an agent without a key file may be one that needs no key.
pub fn replace_damaged_key(data: &Path, agent: &FleetAgent) -> Result<Option<String>> {
    let Some(path) = key_file_of(data, agent) else { return Ok(None) };
    let bytes = files::read_private(&path, "key file", key::FILE_BYTES_MAX)?;
    if key::parse_file(&bytes).is_ok_and(|keys| !keys.is_empty()) {
        return Ok(None);
    }
    let kept = StateFile::new(path, "a key").keep_copy()?;
    let name = &agent.name;
    lock_out(data, name)?;
    Ok(Some(format!(
        "the key of agent {name} is damaged, and is kept as {}; to reconnect the agent, run {invite}",
        kept.display(),
        invite = hint::manager(&format!("invite {name}"))
    )))
}

/// Opens the file with the keys of `agent`, or returns `None` if it has none.
pub fn open_keys(data: &Path, fleet: &Fleet, agent: &FleetAgent) -> Result<Option<KeyFile>> {
    let path = key_file_of(data, agent)
        .or_else(|| fleet.key_file_of(agent).map(|text| fleet.base.join(text)));
    path.map(|path| KeyFile::open(path, KeyHolder::ManagerOf(agent.name.clone()))).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invitation_is_valid_once_and_for_one_day() {
        let dir = tempfile::tempdir().unwrap();
        let (data, attic) = (dir.path(), "attic".parse::<Name>().unwrap());
        let key = |at: Wall, id| find(data, &attic, id, at);
        let now = clock::wall();
        let first = invite(data, &attic, false).unwrap().id();
        let second = invite(data, &attic, false).unwrap().id();
        assert!(key(now, first).is_none());
        assert!(key(now.after(VALID_FOR + Duration::from_mins(1)), second).is_none());
        assert!(key(now.after(VALID_FOR / 2), second).is_some());
        assert!(find(data, &"cellar".parse().unwrap(), second, now).is_none());
        let before = files::read_keys(&key_file(data, &attic)).unwrap()[0].id();
        accept(data, &attic, [7; 32]).unwrap();
        assert!(key(now, second).is_none());
        let after = files::read_keys(&key_file(data, &attic)).unwrap()[0].id();
        assert_eq!(after, Key::new(attic.clone(), [7; 32]).id());
        assert_ne!(before, after);
        let last = invite(data, &attic, false).unwrap().id();
        revoke(data, &attic).unwrap();
        assert!(key(now, last).is_none() && !files::exists(&key_file(data, &attic)));
    }
}

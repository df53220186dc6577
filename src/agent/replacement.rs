//! The file that records that the agent has joined a manager other than the owner of its
//! configuration. [`super::handover`] acts on it.

use std::path::Path;

use super::{active_config, joined};
use crate::base::error::Result;
use crate::base::json::{self, Field, Value, object_fields};
use crate::base::units::HostPort;
use crate::link::protocol::Hello;
use crate::model::key::Key;
use crate::model::{Id, KeyId, Name};
use crate::sys::files::StateFile;

/// The user's request to replace the owner of the configuration with the joined manager.
pub(super) struct Replacement {
    pub former: Id,
    pub former_name: Name,
    /// How the agent reached the manager that it had joined before, unless the new one is there now.
    pub former_access: Option<Access>,
    pub successor: Id,
    pub successor_name: Name,
    /// The key that joining has produced. With any other key, the request is void.
    key: KeyId,
    /// Whether the owner was still in contact, and has kept the agent.
    pub is_declined: bool,
}

object_fields!(Replacement: former, former_name, former_access, successor, successor_name, key,
    is_declined);

pub(super) struct Access {
    pub address: HostPort,
    pub key: Key,
}

impl Field for Access {
    fn read(value: &Value<'_>) -> Result<Access, String> {
        let line: String = value.field("key")?;
        Ok(Access { address: value.field("address")?, key: line.parse()? })
    }

    fn write(&self, out: &mut String) {
        json::object(out, |o| {
            o.field("address", &self.address).str("key", self.key.line().trim_end());
        });
    }
}

impl Replacement {
    /// Records that the agent joins `manager` at `address` with the new `key`, unless that manager
    /// may configure it anyway. Call this before the former key is overwritten.
    pub fn request(dir: &Path, manager: &Hello, address: &HostPort, key: &Key) -> Result<()> {
        let revision = active_config::saved_revision(dir);
        let Some(revision) = revision.filter(|revision| revision.owner != manager.id) else {
            return file(dir).remove();
        };
        let access = match Replacement::read(dir) {
            // The saved key is that of a manager that has not become the owner.
            Some(earlier) if earlier.former == revision.owner => earlier.former_access,
            _ => saved_access(dir),
        };
        file(dir).save(&Replacement {
            former: revision.owner,
            former_name: revision.owner_name,
            former_access: access.filter(|access| access.address != *address),
            successor: manager.id,
            successor_name: manager.name.clone(),
            key: key.id(),
            is_declined: false,
        })
    }

    /// Returns the request for the joined manager, if there is one. Changes nothing.
    pub fn read(dir: &Path) -> Option<Replacement> {
        file(dir).read::<Replacement>().ok()?.filter(|request| request.is_current(dir))
    }

    /// Like [`Replacement::read`], but sets a damaged file aside, and also returns the address of
    /// the joined manager.
    pub fn load(dir: &Path) -> Option<(Replacement, HostPort)> {
        let request: Replacement = file(dir).load_or_log()?;
        let address = saved_access(dir)?.address;
        request.is_current(dir).then_some((request, address))
    }

    /// Saves a change, unless the agent has joined again since it started.
    pub fn update(&self, dir: &Path) -> Result<()> {
        if self.is_current(dir) { file(dir).save(self) } else { Ok(()) }
    }

    /// Removes the file, unless the agent has joined again since it started.
    pub fn remove(&self, dir: &Path) -> Result<()> {
        if self.is_current(dir) { file(dir).remove() } else { Ok(()) }
    }

    fn is_current(&self, dir: &Path) -> bool {
        joined::saved_key(dir).is_some_and(|key| key.id() == self.key)
    }
}

fn saved_access(dir: &Path) -> Option<Access> {
    Some(Access { address: joined::load(dir).ok()??.manager, key: joined::saved_key(dir)? })
}

fn file(dir: &Path) -> StateFile {
    StateFile::new(dir.join("replacement.json"), "a change of manager")
}

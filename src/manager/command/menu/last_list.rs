//! Remembers the list that the menu loaded last.
//!
//! The manager monitors the fleet file, so an edit of the list has no effect until the list is loaded
//! again. The menu therefore points out such an edit, and item 1 suggests the list.

use std::cell::RefCell;
use std::path::{Path, PathBuf};

use super::Menu;
use crate::base::crypto::sha256;
use crate::base::error::Result;
use crate::base::json::object_fields;
use crate::base::text::hex;
use crate::manager::fleet_file::{self, absolute_path, is_same_file};
use crate::model::Name;
use crate::model::config::FLEET_BYTES_MAX;
use crate::sys::files::{self, StateFile};

struct Saved {
    list: String,
    /// The fleet file that has the list's targets.
    fleet: String,
    /// A hash of the list as it was loaded.
    hash: String,
    names: Vec<Name>,
}

object_fields!(Saved: list, fleet, hash, names);

pub(super) struct LastList {
    pub path: PathBuf,
    /// Whether the list has been edited since it was loaded.
    pub has_changed: bool,
    /// The targets that have their names from the list.
    pub names: Vec<Name>,
}

impl LastList {
    pub(super) fn reminder(&self) -> String {
        let name = self.path.file_name().unwrap_or_default().to_string_lossy();
        format!("{name} has changed. To load it again, type 1.")
    }
}

impl Menu<'_> {
    /// Records that the list at `path` was loaded into the fleet file in use, where it gave targets
    /// these `names`.
    pub(super) fn remember_list(&self, path: &Path, names: Vec<Name>) -> Result<()> {
        let Some(file) = self.last_list_file() else { return Ok(()) };
        let [list, fleet] =
            [path, &self.fleet_path()].map(|it| absolute_path(it).to_string_lossy().into_owned());
        file.save(&Saved { list, fleet, hash: hash_of(path)?, names })
    }

    /// Returns the list that was loaded last, if it still exists and its fleet file is in use.
    pub(super) fn last_list(&self) -> Option<LastList> {
        let saved: Saved = self.last_list_file()?.load().ok()??;
        let path = PathBuf::from(saved.list);
        let has_changed = hash_of(&path).ok()? != saved.hash;
        let is_in_use = is_same_file(saved.fleet.as_ref(), &self.core?.fleet_path()?);
        is_in_use.then_some(LastList { path, has_changed, names: saved.names })
    }

    /// Returns a function that the live view calls for each frame. It logs the reminder as soon as the
    /// list is edited, because that is the only way into the view.
    pub(super) fn watch_last_list(&self) -> impl Fn() {
        let unchanged = self.last_list().filter(|list| !list.has_changed);
        let watched = RefCell::new(unchanged.map(|list| (files::stamp(&list.path), list)));
        move || {
            let edited =
                watched.borrow_mut().take_if(|(stamp, it)| files::stamp(&it.path) != *stamp);
            if let (Some((_, list)), Some(core)) = (edited, self.core) {
                core.notice(list.reminder());
            }
        }
    }

    /// Returns `None` if the data directory belongs to a manager in another process.
    fn last_list_file(&self) -> Option<StateFile> {
        let path = self.core?.data().join("menu.list");
        Some(StateFile::new(path, "a record of a list").with_limit(FLEET_BYTES_MAX))
    }
}

fn hash_of(path: &Path) -> Result<String> {
    Ok(hex::encode(&sha256(&fleet_file::read_bytes(path)?)))
}

//! Finds out whether other users can read a fleet file, and whether closing it to them would lock
//! its manager out.

use std::path::Path;

use super::{
    absolute_path, base_dir, is_same_file, last_path, last_path_file, print_notice, resolve,
};
use crate::base::error::Error;
use crate::base::{hint, text};
use crate::fleet::{Fleet, WrittenSecrets};
use crate::sys::files::{Account, OthersAccess};

/// Maximum number of entries that a warning lists by name.
const LISTED_ENTRIES_MAX: usize = 8;
/// The path suffix of the directory that holds the installed service's fleet file.
const SERVICE_CONFIG_DIR: &str = "etc/tcpmon";

/// Returns whether all users can read the file at `path`, as far as it and its directory decide.
pub(super) fn is_public(path: &Path) -> bool {
    let dir_access = OthersAccess::of(base_dir(&resolve(&absolute_path(path))));
    OthersAccess::of(path).can_read() && dir_access.can_enter()
}

/// Returns whether all users can read the file at `path`, and the manager that uses `data` relies
/// on that.
pub fn must_stay_public(path: &Path, data: Option<&Path>) -> bool {
    is_public(path) && OutsideReader::of(path, data).is_some()
}

/// Returns the account of the manager that uses `data`, unless it has another fleet file than `path`.
pub fn manager_of(path: &Path, data: &Path) -> Option<Account> {
    if last_path(data).is_some_and(|used| !is_same_file(&used, path)) {
        return None;
    }
    // The manager's user is known even while it is stopped, from that record or its directory.
    Account::owning(&last_path_file(data)).or_else(|| Account::owning(data))
}

/// A manager that reads its fleet file as neither its owner nor its group.
#[derive(Clone, Copy)]
pub(super) enum OutsideReader {
    /// A service whose user is unknown, or may change at its next start.
    Service,
    User(Account),
}

impl OutsideReader {
    /// Returns the manager that would be locked out if the file at `path` became private.
    pub(super) fn of(path: &Path, data: Option<&Path>) -> Option<OutsideReader> {
        let file = Account::owning(path).filter(|_| OthersAccess::of(path).can_read())?;
        let is_service = base_dir(&absolute_path(path)).ends_with(SERVICE_CONFIG_DIR);
        let Some(manager) = data.and_then(|data| manager_of(path, data)) else {
            return is_service.then_some(OutsideReader::Service);
        };
        // Root's group is usually what `chown -R USER` has left behind.
        let shares_group = manager.gid == file.gid && manager.gid != 0;
        if manager.uid == 0 || manager.uid == file.uid || shares_group {
            return None;
        }
        // systemd makes the data directory of a dynamic user a link.
        let is_dynamic = is_service && data.is_some_and(Path::is_symlink);
        Some(if is_dynamic { OutsideReader::Service } else { OutsideReader::User(manager) })
    }

    /// Returns the error of an edit that would add a secret to the public file at `path`.
    pub(super) fn refusal(self, path: &Path) -> Error {
        Error::new(format!(
            "{} is readable by all users, so it must not get what may be a secret: {}",
            path.display(),
            self.remedy(path)
        ))
    }

    fn remedy(self, path: &Path) -> String {
        let OutsideReader::User(Account { uid, gid }) = self else {
            return "with a unit of your own, give the file the manager's group and mode 640; for \
                    the installed service, run: sudo tcpmon-manager up"
                .to_string();
        };
        let path = hint::quote(&path.to_string_lossy());
        let group = if gid == 0 { "GROUP".to_string() } else { gid.to_string() };
        format!(
            "the manager runs as user {uid}; to make the file private without locking it out, \
             run: chgrp {group} {path} && chmod 640 {path}"
        )
    }
}

/// Prints the [`exposure_warning`], if there is one.
pub(super) fn warn_if_exposed(fleet: &Fleet, path: &Path, data: Option<&Path>) {
    if let Some(warning) = exposure_warning(fleet, path, data) {
        print_notice(&format!("warning: {warning}"));
    }
}

/// Returns a warning if all users can read the file at `path`, and its `fleet` has a secret that is
/// certain. `data` is the data directory of the manager that needs to read it.
pub fn exposure_warning(fleet: &Fleet, path: &Path, data: Option<&Path>) -> Option<String> {
    let secrets = WrittenSecrets::of(fleet);
    if !secrets.has_certain() || !is_public(path) {
        return None;
    }
    let shown = path.to_string_lossy();
    let remedy = match OutsideReader::of(path, data) {
        Some(reader) => reader.remedy(path),
        None => format!("chmod o= {}", hint::quote(&shown)),
    };
    let entries = text::format_list(secrets.entries(), LISTED_ENTRIES_MAX);
    Some(format!(
        "{shown} is readable by all users, and may contain a secret in {entries}: {remedy}"
    ))
}

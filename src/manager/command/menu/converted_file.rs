//! Finds the fleet file into which a list was converted.
//!
//! That file's comment names the list, and has a checksum of the targets. That is enough to find
//! the file when the list is loaded again, and to tell whether its targets were edited since.

use std::path::{Path, PathBuf};

use crate::base::crc32::crc32;
use crate::fleet::Fleet;
use crate::manager::command::control_client::FLEET_FILE;
use crate::manager::command::list_file::FLEET_FROM_LIST;
use crate::manager::fleet_file::{self, absolute_path, base_dir, is_same_file};
use crate::sys::files;

const COMMENT_START: &str = "converted from ";
const CHECKSUM_START: &str = "; checksum of the targets: ";

/// Returns the earlier conversion of the list at `source`, which may be the `current` fleet file, or
/// else an unused name in `directory`. The list's own directory may be no place for it, as with
/// `/etc/hosts`.
pub(super) fn conversion_path(source: &Path, current: &Path, directory: &Path) -> PathBuf {
    // Commands look for this file, and 0.9.0 wrote it without a comment.
    if source.ends_with(FLEET_FILE) {
        return source.with_file_name(FLEET_FROM_LIST);
    }
    if is_conversion_of(current, source) {
        return current.to_path_buf();
    }
    let directory = directory.strip_prefix(".").unwrap_or(directory);
    let stem = source.file_stem().unwrap_or_default().to_string_lossy();
    let mut path = directory.join(format!("{stem}-from-list.json"));
    let mut number = 1;
    while path.ends_with(FLEET_FROM_LIST)
        || (files::exists(&path) && !is_conversion_of(&path, source))
    {
        number += 1;
        path = directory.join(format!("{stem}-from-list-{number}.json"));
    }
    path
}

/// Records that the targets of `fleet`, whose file is at `path`, are those of the list at `source`.
pub(super) fn record_source(fleet: &mut Fleet, path: &Path, source: &Path) {
    // A relative path stays right if both files move.
    let source = absolute_path(source);
    let source = source.strip_prefix(base_dir(&absolute_path(path))).unwrap_or(&source).display();
    if fleet.comment.is_none() || read_comment(fleet).is_some() {
        fleet.comment = Some(format!("{COMMENT_START}{source}{CHECKSUM_START}{}", checksum(fleet)));
    }
}

pub(super) fn is_edited(conversion: &Fleet) -> bool {
    read_comment(conversion).is_none_or(|(_, saved)| saved != checksum(conversion))
}

fn is_conversion_of(path: &Path, source: &Path) -> bool {
    let Ok(fleet) = fleet_file::read(path) else { return false };
    read_comment(&fleet).is_some_and(|(list, _)| is_same_file(&fleet.base.join(list), source))
}

/// Returns the list from which `fleet` was converted, and the checksum that its targets had then.
fn read_comment(fleet: &Fleet) -> Option<(&str, &str)> {
    fleet.comment.as_ref()?.strip_prefix(COMMENT_START)?.rsplit_once(CHECKSUM_START)
}

fn checksum(fleet: &Fleet) -> String {
    let only_targets = Fleet { targets: fleet.targets.clone(), ..Fleet::default() };
    format!("{:08x}", crc32(only_targets.to_json().as_bytes()))
}

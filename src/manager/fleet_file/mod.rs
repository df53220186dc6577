//! Reads and validates the fleet file.

mod applied;
mod catalogue;
mod other_files;
pub mod pins;
mod privacy;
mod revise;
pub mod webhook_format;

use std::io;
use std::path::{Path, PathBuf, absolute};

use self::other_files::{check_key_files, load_zones};
use self::revise::has_content;
use crate::base::error::{Context, Error, Result};
use crate::config::{FLEET_BYTES_MAX, Problem, Problems, locate_problems};
use crate::fleet::{Fleet, KeyRule, parse_fleet};
use crate::model::Wall;
use crate::sys::files::{self, FileOperation, Owner};

pub use applied::{
    copy_path, last_path, last_path_file, missing_marker, read_record, save_copy,
    update_missing_marker,
};
pub use catalogue::{
    CatalogueSource, attach_catalogue, back_up_catalogue, read_with_catalogue, save_catalogue,
};
pub use privacy::{exposure_warning, manager_of, must_stay_public};
pub use revise::{
    KEEP_PREVIOUS, REPLACE, change, check_edited, discard_previous, previous_path, print_notice,
};

/// Reads the fleet file as its owner. Returns `None` if the file does not exist.
pub const READ: FileOperation = FileOperation("@read", |path, _| {
    if !files::exists(path) {
        // A dangling link is a mistake, and not the place for a new file.
        files::resolve_link(path).file_context("read", path)?;
        return Ok(None);
    }
    files::read_bounded(path, FLEET_BYTES_MAX).map(Some)
});

/// Reads and validates a fleet file, including its key files if `rule` requires them.
///
/// # Errors
///
/// The error lists every problem on its own line, prefixed with the file's path.
pub fn check(path: &Path, rule: KeyRule) -> Result<Fleet> {
    parse_and_check(&read_bytes(path)?, path, effective_key_rule(path, rule))
}

/// Reads the content of a fleet file, which must exist.
pub fn read_bytes(path: &Path) -> Result<Vec<u8>> {
    READ.run(path, b"")?
        .ok_or_else(|| Error::new(format!("read {}: no such file or directory", path.display())))
}

/// Reads a file as [`READ`] does. Returns `None` if it is missing or can't be read.
pub fn try_read(path: &Path) -> Option<Vec<u8>> {
    READ.run(path, b"").ok()?
}

/// Returns `KeyRule::Waived` if this process runs as root and another user controls the fleet file
/// at `path`. Otherwise, returns `rule` unchanged.
///
/// Key files are not checked in the first case, because root would have to open paths that the
/// other user has chosen.
pub fn effective_key_rule(path: &Path, rule: KeyRule) -> KeyRule {
    if Owner::controlling(path).is_some() { KeyRule::Waived } else { rule }
}

/// Parses and validates `bytes` as the content of the fleet file at `path`. Errors are reported as
/// by [`check`].
pub fn parse_and_check(bytes: &[u8], path: &Path, rule: KeyRule) -> Result<Fleet> {
    find_problems(bytes, path, rule, KeyFiles::Open).map_err(|found| list_problems(path, found))
}

/// Whether a check opens the key files that its [`KeyRule`] requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyFiles {
    Open,
    Skip,
}

/// Like [`parse_and_check`], but returns the problems one by one.
pub fn find_problems(
    bytes: &[u8],
    path: &Path,
    rule: KeyRule,
    key_files: KeyFiles,
) -> Result<Fleet, Vec<Problem>> {
    let mut fleet = parse_fleet(bytes, rule)?;
    fleet.base = base_dir(path).to_path_buf();

    let mut problems = Problems::default();
    if rule == KeyRule::Required && key_files == KeyFiles::Open {
        check_key_files(&fleet, &mut problems);
    }
    load_zones(&mut fleet, &mut problems);
    webhook_format::infer_formats(&mut fleet, key_files);
    if problems.is_empty() { Ok(fleet) } else { Err(locate_problems(bytes, problems)) }
}

/// Combines the problems of a fleet file into an error with one line per problem.
pub fn list_problems(path: &Path, problems: Vec<Problem>) -> Error {
    let mut lines = Vec::new();
    for problem in problems {
        // If the problem has a position, it starts with `line:column:`. Omit the space in that
        // case, so that the result reads `path:line:column:`.
        let space = if problem.line == 0 { " " } else { "" };
        lines.push(format!("{}:{space}{problem}", path.display()));
    }
    Error::from(lines.join("\n"))
}

/// Reads and validates a fleet file without checking its key files.
pub fn read(path: &Path) -> Result<Fleet> {
    check(path, KeyRule::Waived)
}

/// Loads the saved copy of the last applied fleet. Returns `None` if there is no copy, if it came
/// from a file other than `path`, or if it is no longer valid.
pub fn load_copy(data: &Path, path: &Path, rule: KeyRule, now: Wall) -> Option<Fleet> {
    if !has_content(&last_path_file(data), absolute_path(path).to_string_lossy().as_bytes()) {
        return None;
    }
    let bytes = files::read_bounded(&copy_path(data), FLEET_BYTES_MAX).ok()?;
    let mut fleet = parse_and_check(&bytes, path, rule).ok()?;
    attach_catalogue(&mut fleet, data, now).ok()?;
    Some(fleet)
}

pub fn is_same_file(first: &Path, second: &Path) -> bool {
    resolve(&absolute_path(first)) == resolve(&absolute_path(second))
}

/// Returns whether loading `path` after `previous` switches to another fleet. If the previous file
/// is gone, it was moved.
pub fn is_switch(previous: &Path, path: &Path) -> bool {
    previous.is_file() && !is_same_file(previous, path)
}

/// Resolves the links and `..` in an absolute path, as far as it exists.
fn resolve(path: &Path) -> PathBuf {
    match (path.canonicalize(), path.parent().zip(path.file_name())) {
        (Ok(resolved), _) => resolved,
        // A loop of links fails with another error.
        (Err(error), Some((dir, name))) if error.kind() == io::ErrorKind::NotFound => {
            match path.read_link() {
                Ok(destination) => resolve(&dir.join(destination)),
                Err(_) => resolve(dir).join(name),
            }
        }
        _ => path.to_path_buf(),
    }
}

/// Makes `path` absolute, or returns it unchanged if that fails.
pub fn absolute_path(path: &Path) -> PathBuf {
    absolute(path).unwrap_or_else(|_| path.to_path_buf())
}

/// Returns the directory against which relative paths in the fleet file are resolved.
pub fn base_dir(path: &Path) -> &Path {
    path.parent().unwrap_or(Path::new(""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::key::{Key, Rights};

    #[cfg(unix)]
    #[test]
    fn a_secret_makes_a_file_private_or_is_refused() {
        use std::os::unix::fs::PermissionsExt;

        let dir = tempfile::tempdir().unwrap();
        let service = "etc/tcpmon/fleet.json";
        let closed = "closed/etc/tcpmon/fleet.json";
        for (file, mode) in [(service, 0o755), (closed, 0o750)] {
            let parent = dir.path().join(base_dir(file.as_ref()));
            std::fs::create_dir_all(&parent).unwrap();
            std::fs::set_permissions(&parent, PermissionsExt::from_mode(mode)).unwrap();
        }
        let plain = r#"{"targets": ["b h:1"]}"#;
        let login = r#"{"targets": ["a https://me:pw@h/"]}"#;
        let login_and_more = r#"{"targets": ["a https://me:pw@h/", "b h:1"]}"#;
        let webhook = r#"{"alerts": [{"name": "a", "webhook": "https://h/topic"}]}"#;
        let query = r#"{"targets": ["a http://h/?format=json"]}"#;
        let program = r#"{"alerts": [{"name": "a", "run": ["logger", "-t", "tcpmon"]}]}"#;
        let token = query.replace("format", "token");
        for (file, before, after, expected) in [
            ("fleet.json", plain, query, Some(0o640)),
            ("fleet.json", query, &query.replace("a http://h/", "b http://i/health"), Some(0o644)),
            ("fleet.json", query, &query.replace("json", "k3y"), Some(0o640)),
            ("fleet.json", program, &program.replace("\"a\"", "\"b\""), Some(0o644)),
            ("fleet.json", program, &program.replace("tcpmon", "k3y"), Some(0o640)),
            ("fleet.json", &token, &token.replace("a http", "b http"), Some(0o640)),
            ("fleet.json", "{}", webhook, Some(0o640)),
            ("fleet.json", login, login_and_more, Some(0o640)),
            ("fleet.json", login, plain, Some(0o644)),
            (service, "{}", login, None),
            (service, "{}", webhook, None),
            (service, "{}", program, None),
            (service, "{}", &token, None),
            (closed, "{}", login, Some(0o644)),
            (service, login, login_and_more, Some(0o644)),
        ] {
            let path = dir.path().join(file);
            let mode = || std::fs::metadata(&path).unwrap().permissions().mode() & 0o777;
            std::fs::write(&path, before).unwrap();
            std::fs::set_permissions(&path, PermissionsExt::from_mode(0o644)).unwrap();
            let revised = change(&path, None, KeyRule::Waived, |fleet| {
                *fleet = parse_fleet(after.as_bytes(), KeyRule::Waived).unwrap();
                Ok(())
            });
            assert_eq!(revised.is_ok().then(mode), expected, "{file} {after}");
            if let Ok(((), Some(revision))) = revised {
                assert!(revision.undo(&path).unwrap());
                assert_eq!(
                    (std::fs::read_to_string(&path).unwrap(), mode()),
                    (before.into(), 0o644)
                );
                revision.redo(&path).unwrap();
                assert_eq!(Some(mode()), expected);
            }
        }
    }

    #[test]
    fn a_target_of_another_file_is_not_read_with_the_history_of_its_namesake() {
        let dir = tempfile::tempdir().unwrap();
        let (data, used) = (dir.path(), dir.path().join("fleet.json"));
        let read_as = |path: &Path, text: &str, now| {
            std::fs::write(path, text).unwrap();
            let mut fleet = read_with_catalogue(data, path, now).unwrap();
            fleet.update_catalogue(now);
            fleet.catalogue
        };
        let text = r#"{"targets": ["nas home:445"]}"#;
        save_catalogue(data, &read_as(&used, text, Wall(1_000))).unwrap();
        save_copy(data, &used, text.as_bytes()).unwrap();
        for (file, histories) in [("fleet.json", 1), ("other.json", 2)] {
            let catalogue = read_as(&data.join(file), &text.replace("home", "shop"), Wall(2_000));
            assert_eq!(catalogue.targets().count(), histories, "{file}");
        }
    }

    #[test]
    fn a_fleet_is_checked_with_its_key_files() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let master = Key::master([1; 32], Rights::Own);
        let attic = master.derive_for_agent(&"attic".parse().unwrap());
        files::write_keys(&dir.join("master.key"), &[master]).unwrap();
        files::write_keys(&dir.join("attic.key"), &[attic]).unwrap();
        let (own, all) = (", \"key_file\": \"attic.key\"", "\"key_file\": \"master.key\"");
        let none = ", \"key_file\": \"none.key\"";
        for (attic, defaults, expected) in [
            (own, "", None),
            ("", all, None),
            (own, all, None),
            (
                "",
                &own[2..],
                Some(
                    ":2:1: agents[1].key_file: key file attic.key: the key of agent attic, not of cellar",
                ),
            ),
            (
                none,
                "",
                Some(
                    ":1:68: agents[0].key_file: read key file none.key: no such file or directory; restore it, or create a new key with: tcpmon-manager keygen --out none.key",
                ),
            ),
        ] {
            let path = dir.join("fleet.json");
            let text = format!(
                "{{\"agents\": [{{\"name\": \"attic\", \"address\": \"10.0.0.7:1\"{attic}}},\n{{\"name\": \"cellar\", \"dials_in\": true}}],\n\"defaults\": {{{defaults}}}}}"
            );
            std::fs::write(&path, &text).unwrap();
            let problems = check(&path, KeyRule::Required).err().map(|error| error.to_string());
            let problems = problems.map(|text| text.replace(&format!("{}/", dir.display()), ""));
            assert_eq!(problems, expected.map(|text| format!("fleet.json{text}")));
            assert!(read(&path).is_ok());
        }
    }

    #[cfg(unix)]
    #[test]
    fn a_missing_file_is_recognised_through_links_and_parent_directories() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        std::fs::create_dir(path("etc")).unwrap();
        for (link, to) in
            [("dir", "etc"), ("file", "etc/fleet.json"), ("loop", "loop"), ("far", "no/../far")]
        {
            std::os::unix::fs::symlink(to, path(link)).unwrap();
        }
        for (name, is_same) in [
            ("etc/../etc/fleet.json", true),
            ("dir/fleet.json", true),
            ("file", true),
            ("fleet.json", false),
            ("dir/other.json", false),
            ("loop", false),
            ("far", false),
        ] {
            assert_eq!(is_same_file(&path(name), &path("etc/fleet.json")), is_same, "{name}");
        }
    }
}

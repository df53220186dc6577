//! Reads, validates and updates the fleet file, and checks the key files that it refers to.
//!
//! The data directory holds a copy of the last fleet file that was applied, so that a manager can
//! still start if the file has become invalid. It also holds the catalogue.

pub mod pins;
mod privacy;
pub mod webhook_format;

use std::cell::RefCell;
use std::collections::HashSet;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf, absolute};
use std::sync::Arc;

use crate::base::error::{Context, Error, Result};
use crate::base::text::Join;
use crate::base::time_zone::Zone;
use crate::base::units::format_size;
use crate::base::{hint, memory, text};
use crate::config::{FLEET_BYTES_MAX, Problem, Problems, locate_problems};
use crate::fleet::edit::describe_problem;
use crate::fleet::{Catalogue, Fleet, KeyRule, WrittenSecrets, parse_fleet};
use crate::model::Wall;
use crate::model::maintenance::Maintenance;
use crate::sys::files::zoneinfo::ZoneLoader;
use crate::sys::files::{self, FileOperation, KeyFile, KeyHolder, OthersAccess, Owner, StateFile};
use crate::sys::terminal;
use privacy::{OutsideReader, is_public, warn_if_exposed};

pub use privacy::{exposure_warning, manager_of, must_stay_public};

/// Reads the fleet file as its owner. Returns `None` if the file does not exist.
pub const READ: FileOperation = FileOperation("@read", |path, _| {
    if !files::exists(path) {
        // A dangling link is a mistake, and not the place for a new file.
        files::resolve_link(path).file_context("read", path)?;
        return Ok(None);
    }
    files::read_bounded(path, FLEET_BYTES_MAX).map(Some)
});

/// Replaces the fleet file, running as the file's owner, provided that it still has the expected
/// content.
///
/// The input is the new access of other users (a byte), the length of the expected content (a
/// little-endian `usize`), that content, and the new content. The output is `None` if the file has
/// changed in the meantime.
pub const REPLACE: FileOperation = FileOperation("@replace", |path, input| {
    let parts = input.split_first().and_then(|(others, rest)| {
        let (len, rest) = rest.split_first_chunk()?;
        Some((*others, rest.split_at_checked(usize::from_le_bytes(*len))?))
    });
    let Some((others, (expected, new))) = parts else {
        return Err(Error::new("expected the old and the new content"));
    };
    let others = (others != SAME_ACCESS).then_some(OthersAccess(others));
    Ok(files::compare_and_replace(path, expected, new, others)?.then(Vec::new))
});

/// The first byte of the input of [`REPLACE`] if the file is to keep its mode.
const SAME_ACCESS: u8 = u8::MAX;

/// Maximum size of the catalogue file (the history of changes to the fleet). This is enough for
/// about four million changes.
const CATALOGUE_BYTES_MAX: usize = 512 << 20;
/// The file in which earlier releases stored the fleet's edits. It is never modified, but may
/// be newer than the catalogue if such a release has run since.
const EDITS_FILE: &str = "fleet.edits";
const EDITS_BYTES_MAX: usize = 32 << 20;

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

/// A saved change to a fleet file.
pub struct Revision {
    /// The previous content, or `None` if the file is new.
    pub before: Option<Vec<u8>>,
    after: String,
    /// The access that other users had, if the change has taken it away.
    withdrawn: Option<OthersAccess>,
}

impl Revision {
    /// Restores the previous content and mode. Returns `false` if there was no file, or if another
    /// process has changed it since.
    pub fn undo(&self, path: &Path) -> Result<bool> {
        let Some(before) = &self.before else { return Ok(false) };
        replace(path, self.after.as_bytes(), before, self.withdrawn)
    }

    /// Saves the change again after [`Revision::undo`].
    pub fn redo(&self, path: &Path) -> Result<()> {
        let before = self.before.as_deref().unwrap_or_default();
        let others = self.withdrawn.and(Some(OthersAccess::NONE));
        if replace(path, before, self.after.as_bytes(), others)? {
            return Ok(());
        }
        Err(Error::new(format!("another process has changed {}: try again", path.display())))
    }

    /// Returns whether the change has closed the file to other users.
    pub fn made_private(&self) -> bool {
        self.withdrawn.is_some_and(OthersAccess::can_read)
    }
}

/// Applies `change` to a fleet file, creating the file if it does not exist. Also returns what
/// was saved, or `None` if the fleet is as it was. The manager whose data directory is `data` keeps
/// its access to the file.
///
/// If another process modifies the file in the meantime, `change` is called again on the new
/// content. If the result contains a secret, or a possible secret that is new, other users lose
/// access to the file.
///
/// # Errors
///
/// Fails if `change` does, if the fleet is invalid before or after the change, or if a new secret
/// would stay readable by all users. The file is then left untouched.
pub fn change<T>(
    path: &Path,
    data: Option<&Path>,
    rule: KeyRule,
    mut change: impl FnMut(&mut Fleet) -> Result<T>,
) -> Result<(T, Option<Revision>)> {
    let mut output = None;
    let revision = revise_file(path, data, rule, &mut |fleet| {
        output = Some(change(fleet)?);
        Ok(())
    })?;
    Ok((output.expect("the change has run"), revision))
}

/// Parses the `text` that an edit would write to `path`, and fails if it has any problem.
pub fn check_edited(text: &str, path: &Path, rule: KeyRule) -> Result<Fleet> {
    if text.len() > FLEET_BYTES_MAX {
        let limit = format_size(FLEET_BYTES_MAX as u64);
        return Err(Error::new(format!("{} would be larger than {limit}", path.display())));
    }
    let rule = effective_key_rule(path, rule);

    find_problems(text.as_bytes(), path, rule, KeyFiles::Open).map_err(|found| {
        let lines = found.iter().map(|problem| describe_problem(text, problem));
        Error::new(lines.join("\n"))
    })
}

/// The non-generic part of [`change`], which is compiled only once.
fn revise_file(
    path: &Path,
    data: Option<&Path>,
    rule: KeyRule,
    change: &mut dyn FnMut(&mut Fleet) -> Result<()>,
) -> Result<Option<Revision>> {
    loop {
        let bytes = READ.run(path, b"")?;
        let before = match &bytes {
            Some(bytes) => parse_and_check(bytes, path, KeyRule::Waived)?,
            None => Fleet::default(),
        };
        let mut fleet = before.clone();
        change(&mut fleet)?;
        // Compare the text, because an entry that was parsed again lacks its derived fields.
        let mut text = fleet.to_json();
        let text_before = before.to_json();
        if text == text_before {
            warn_if_exposed(&before, path, data);
            return Ok(None);
        }
        if let Some(original) = bytes.as_ref().filter(|bytes| **bytes != text_before.as_bytes()) {
            text = fleet.to_json_as_written(original, &before);
        }
        let after = check_edited(&text, path, rule)?;

        let secrets = WrittenSecrets::of(&after);
        let adds_secret = secrets.has_more_than(&WrittenSecrets::of(&before));
        let access = OthersAccess::of(path);
        let was_public = is_public(path);
        let reader = OutsideReader::of(path, data);
        if let Some(reader) = reader.filter(|_| adds_secret && was_public) {
            // The secrets that the file has already must not block every edit, even a revocation.
            return Err(reader.refusal(path));
        }
        let needs_privacy = adds_secret || secrets.has_certain();
        let others = (needs_privacy && reader.is_none()).then_some(OthersAccess::NONE);
        let had_acl = files::has_acl(path);
        if replace(path, bytes.as_deref().unwrap_or_default(), text.as_bytes(), others)? {
            if had_acl && !files::has_acl(path) {
                print_notice(&format!(
                    "warning: {} has lost its ACL, so its mode alone decides who has access; to \
                     keep its group out, run: chmod g= {0}",
                    hint::quote(&path.to_string_lossy())
                ));
            }
            let revision =
                Revision { before: bytes, after: text, withdrawn: others.and(Some(access)) };
            warn_if_exposed(&after, path, data);
            if was_public && revision.made_private() && io::stderr().is_terminal() {
                print_notice(&format!("other users can no longer read {}", path.display()));
            }
            return Ok(Some(revision));
        }
    }
}

/// Runs [`REPLACE`]. Returns `false` if the content is not as `expected`.
fn replace(path: &Path, expected: &[u8], new: &[u8], others: Option<OthersAccess>) -> Result<bool> {
    let others = others.map_or(SAME_ACCESS, |access| access.0);
    let input = [&[others][..], &expected.len().to_le_bytes(), expected, new].concat();
    Ok(REPLACE.run(path, &input)?.is_some())
}

/// Prints a line on stderr, but only once, because one command may make several edits.
pub fn print_notice(line: &str) {
    thread_local! {
        static PRINTED: RefCell<HashSet<String>> = RefCell::default();
    }
    if PRINTED.with_borrow_mut(|printed| printed.insert(line.to_string())) {
        terminal::print_on_stderr(&text::escape(line));
    }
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

/// Reads a fleet file, and attaches its history of changes from `data`. See [`attach_catalogue`].
pub fn read_with_catalogue(data: &Path, path: &Path, now: Wall) -> Result<Fleet> {
    let mut fleet = read(path)?;
    attach_catalogue(&mut fleet, data, now)?;
    fleet.is_other_file = last_path(data).is_some_and(|last| is_switch(&last, path));
    pins::assign(data, &mut fleet);
    Ok(fleet)
}

/// How the catalogue was obtained.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CatalogueSource {
    /// The catalogue was read from its file, which is intact.
    File,
    /// The catalogue was read from a damaged file. Holds the number of damaged lines.
    DamagedFile(usize),
    /// The catalogue is new, or was completed from the data of an earlier release.
    Created,
}

/// Loads the catalogue from the data directory into `fleet`, without writing anything. It doesn't
/// include edits that no manager has loaded yet.
///
/// # Errors
///
/// Fails if a file exists but can't be read, because continuing would overwrite the history in that
/// file.
pub fn attach_catalogue(fleet: &mut Fleet, data: &Path, now: Wall) -> Result<CatalogueSource> {
    // A manager deletes the side files only after it has merged them, so they are read first.
    let [supplement, superseded, main] = catalogue_files(data).map(|file| file.read_bytes());
    let contents = [supplement?, superseded?, main?];
    let has_side_files = contents[..2].iter().any(Option::is_some);
    let mut loader = ZoneLoader::default();
    let (mut catalogue, damaged) = Catalogue::parse(contents, now, |name| loader.load(name).ok());
    let mut source = match damaged {
        0 if catalogue.is_empty() || has_side_files => CatalogueSource::Created,
        0 => CatalogueSource::File,
        lines => CatalogueSource::DamagedFile(lines),
    };

    let edits = StateFile::new(data.join(EDITS_FILE), "edits").with_limit(EDITS_BYTES_MAX);
    let edits = edits.read_bytes()?.unwrap_or_default();
    let edits = String::from_utf8_lossy(&edits);
    let is_behind =
        if catalogue.is_empty() { has_been_used(data) } else { catalogue.lacks(&edits) };
    if is_behind {
        let copy = files::read_bounded(&copy_path(data), FLEET_BYTES_MAX).ok();
        let applied = copy.and_then(|copy| parse_fleet(&copy, KeyRule::Waived).ok());
        let applied = applied.as_ref().unwrap_or(fleet);
        // Ignore errors. If the time zone file of a maintenance window no longer exists, the window
        // is interpreted in UTC.
        let load_zone = |window: &mut Maintenance| _ = load_window_zone(window, &mut loader);
        catalogue = if catalogue.is_empty() {
            Catalogue::migrate(&edits, applied, now, load_zone)
        } else {
            catalogue.caught_up(&edits, applied, now, load_zone)
        };
        if source == CatalogueSource::File {
            source = CatalogueSource::Created;
        }
    }
    fleet.catalogue = Arc::new(catalogue);
    Ok(source)
}

/// Returns whether a data directory contains any history, or has ever been used to load a fleet.
fn has_been_used(data: &Path) -> bool {
    let has_records = files::list_dir(&data.join("history")).is_ok_and(|names| !names.is_empty());
    let traces = [last_path_file(data), data.join(EDITS_FILE), data.join("days.json")];
    has_records || traces.iter().any(|path| files::exists(path))
}

/// Saves the catalogue, and only then deletes the side files, so that a failure loses nothing.
pub fn save_catalogue(data: &Path, catalogue: &Catalogue) -> Result<()> {
    let [supplement, superseded, main] = catalogue_files(data);
    let text = catalogue.to_text().into_bytes();
    let saved = main.save_bytes(&text);
    memory::release(text);
    saved?;
    supplement.remove()?;
    superseded.remove()
}

/// Backs up the catalogue's files before their damaged lines are dropped. Returns the paths of the
/// backups, as text.
pub fn back_up_catalogue(data: &Path) -> Result<String> {
    let mut backups = Vec::new();
    for file in catalogue_files(data).iter().filter(|file| files::exists(file.path())) {
        backups.push(file.keep_copy()?.display().to_string());
    }
    Ok(backups.join(" and "))
}

/// Returns the two files in which releases up to 0.12.0 kept parts of the catalogue, and its own file.
fn catalogue_files(data: &Path) -> [StateFile; 3] {
    ["fleet.supplement", "fleet.superseded", "fleet.catalogue"]
        .map(|name| StateFile::new(data.join(name), "a catalogue").with_limit(CATALOGUE_BYTES_MAX))
}

/// Saves the path and content of the fleet file in the data directory. Files that are already up to
/// date are not rewritten.
pub fn save_copy(data: &Path, path: &Path, bytes: &[u8]) -> Result<()> {
    // The file may have been edited by hand since a removal.
    if files::modified(path) > files::modified(&previous_path(data)) {
        discard_previous(data)?;
    }
    let copy = copy_path(data);
    let path = absolute_path(path);
    let path = path.to_string_lossy();
    if !has_content(&last_path_file(data), path.as_bytes()) {
        // The fleet file's path has changed, so remove the saved copy, which belongs to the
        // previous file.
        files::remove(&copy)?;
        files::replace(&last_path_file(data), path.as_bytes())?;
    }
    if !has_content(&copy, bytes) {
        files::replace(&copy, bytes)?;
    }
    Ok(())
}

/// Returns the file in which `remove` keeps the fleet file as it was, until the next edit.
pub fn previous_path(data: &Path) -> PathBuf {
    data.join("fleet.previous")
}

/// Saves the input as the [previous fleet file](previous_path) of a data directory, or deletes that
/// file if the input is empty.
pub const KEEP_PREVIOUS: FileOperation = FileOperation("@keep-previous", |data, bytes| {
    if bytes.is_empty() {
        files::remove(&previous_path(data))?;
    } else {
        files::ensure_dir(data)?;
        files::replace(&previous_path(data), bytes)?;
    }
    Ok(None)
});

/// Deletes the [previous fleet file](previous_path), which would undo later edits too.
pub fn discard_previous(data: &Path) -> Result<()> {
    if files::exists(&previous_path(data)) {
        KEEP_PREVIOUS.run(data, b"")?;
    }
    Ok(())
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

/// Returns the file in which a running manager that misses its fleet file at `path` names its data
/// directory, so that a command without `--data` can find it.
pub fn missing_marker(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.with_file_name(format!(".{name}.missing"))
}

/// Creates the [`missing_marker`] if the file at `path` is missing, and otherwise removes it.
pub fn update_missing_marker(data: &Path, path: &Path) {
    let marker = missing_marker(path);
    // Ignore errors. A command finds the installed service, which can't write there, without it.
    let _ = match (files::exists(path), files::exists(&marker)) {
        _ if Owner::controlling(&marker).is_some() => Ok(()),
        (true, true) => files::remove(&marker),
        (false, false) => files::replace(&marker, absolute_path(data).to_string_lossy().as_bytes()),
        _ => Ok(()),
    };
}

/// Returns the file that stores the path of the most recently used fleet file.
pub fn last_path_file(data: &Path) -> PathBuf {
    data.join("fleet")
}

/// Returns the path of the most recently used fleet file. The owner of `data` controls it, so the
/// caller must not trust it.
pub fn last_path(data: &Path) -> Option<PathBuf> {
    let stored = read_record(data, &last_path_file(data))?;
    Some(String::from_utf8(stored).ok()?.into())
}

/// Reads a `file` in the data directory `data`, as the owner of that directory.
pub fn read_record(data: &Path, file: &Path) -> Option<Vec<u8>> {
    // Reject anything but a regular file, because opening a named pipe would block. If root is
    // reading another user's directory, leave this check to `READ.run` below.
    if Owner::controlling(data).is_none() && !file.is_file() {
        return None;
    }
    try_read(file)
}

/// Returns the file that stores a copy of the last applied fleet file.
pub fn copy_path(data: &Path) -> PathBuf {
    data.join("fleet.copy")
}

/// Makes `path` absolute, or returns it unchanged if that fails.
pub fn absolute_path(path: &Path) -> PathBuf {
    absolute(path).unwrap_or_else(|_| path.to_path_buf())
}

fn has_content(path: &Path, bytes: &[u8]) -> bool {
    files::read_bounded(path, bytes.len()).is_ok_and(|found| found == bytes)
}

/// Returns the directory against which relative paths in the fleet file are resolved.
pub fn base_dir(path: &Path) -> &Path {
    path.parent().unwrap_or(Path::new(""))
}

/// Opens each agent's key file, adding failures to `problems`.
fn check_key_files(fleet: &Fleet, problems: &mut Problems) {
    for (index, agent) in fleet.agents.iter().enumerate() {
        let Some(path) = fleet.key_file_of(agent) else { continue };
        let holder = KeyHolder::ManagerOf(agent.name.clone());
        if let Err(error) = KeyFile::open(fleet.base.join(path), holder) {
            problems.report(format_args!("agents[{index}].key_file"), || error.to_string());
        }
    }
}

/// Loads the files of the time zones that `fleet` names, adding failures to `problems`.
fn load_zones(fleet: &mut Fleet, problems: &mut Problems) {
    let mut loader = ZoneLoader::default();
    load_zone(&mut fleet.zone, "zone", &mut loader, problems);
    for (index, group) in fleet.groups.iter_mut().enumerate() {
        load_zone(&mut group.zone, &format!("groups[{index}].zone"), &mut loader, problems);
    }
    for (index, target) in fleet.targets.iter_mut().enumerate() {
        let Some(cron) = target.kind.cron_mut() else { continue };
        load_zone(&mut cron.zone, &format!("targets[{index}].zone"), &mut loader, problems);
    }
    for (index, window) in fleet.maintenance.iter_mut().enumerate() {
        if let Err(error) = load_window_zone(window, &mut loader) {
            problems.report(format_args!("maintenance[{index}].zone"), || error.to_string());
        }
    }
    fleet.inherit_window_zones();
}

fn load_zone(zone: &mut Option<Zone>, key: &str, loader: &mut ZoneLoader, problems: &mut Problems) {
    let Some(zone) = zone else { return };
    match loader.load(zone.name()) {
        Ok(loaded) => *zone = loaded,
        Err(error) => problems.report(key, || error.to_string()),
    }
}

/// Loads the time zone that `window` names, unless it is loaded already.
fn load_window_zone(window: &mut Maintenance, loader: &mut ZoneLoader) -> Result<()> {
    if let (Some(name), None) = (&window.zone, &window.clock) {
        window.clock = Some(loader.load(name)?);
    }
    Ok(())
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
                    ":1:68: agents[0].key_file: read key file none.key: no such file or directory",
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

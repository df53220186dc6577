//! Edits the fleet file, and undoes an edit.

use std::cell::RefCell;
use std::collections::HashSet;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use super::privacy::{OutsideReader, is_public, warn_if_exposed};
use super::{KeyFiles, READ, effective_key_rule, find_problems, parse_and_check};
use crate::base::error::{Error, Result};
use crate::base::text::Join;
use crate::base::units::format_size;
use crate::base::{hint, text};
use crate::config::FLEET_BYTES_MAX;
use crate::fleet::edit::describe_problem;
use crate::fleet::{Fleet, KeyRule, WrittenSecrets};
use crate::sys::files::{self, FileOperation, OthersAccess};
use crate::sys::terminal;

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

pub(super) fn has_content(path: &Path, bytes: &[u8]) -> bool {
    files::read_bounded(path, bytes.len()).is_ok_and(|found| found == bytes)
}

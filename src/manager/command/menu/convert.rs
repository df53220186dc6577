//! Converts a list, such as a CSV file, into a fleet file of its own.
//!
//! The new file's comment names the list, and has a checksum of the targets. That is enough to find
//! the file when the list is loaded again, and to tell whether its targets were edited since.

use std::io;
use std::path::{Path, PathBuf};

use super::host_agent::Occasion;
use super::load::Attempt;
use super::{Console, Menu, explain_refusal};
use crate::base::crc32::crc32;
use crate::base::error::{Error, Result};
use crate::base::json::{self, Value};
use crate::base::text::{encoding, limit_lines};
use crate::base::units::pluralize;
use crate::manager::command::add::{self, AddOutcome};
use crate::manager::command::control_client::FLEET_FILE;
use crate::manager::command::list_file::{FLEET_FROM_LIST, List};
use crate::manager::fleet_file::{self, absolute_path, base_dir, is_same_file};
use crate::model::CheckKind;
use crate::model::config::{Fleet, KeyRule, PROBLEMS_MAX, refines_check};
use crate::model::http::compact_json;
use crate::sys::files;

const COMMENT_START: &str = "converted from ";
const CHECKSUM_START: &str = "; checksum of the targets: ";
/// Maximum number of problems that are given as the reason for a conversion.
const REASONS_MAX: usize = 5;

impl Menu<'_> {
    /// Offers to convert `list`, or to replace the targets of its earlier conversion, and loads the
    /// result.
    pub(super) fn convert(&self, console: &mut Console<'_>, list: &List) -> io::Result<Attempt> {
        let path = self.conversion_path(&list.path, &console.directory);
        let earlier = fleet_file::read(&path).ok();
        let problems = list.problems();
        let mut converted = earlier.clone().unwrap_or_default();
        let preview = match replace_targets(&mut converted, list, &path) {
            Ok(outcome) => outcome,
            Err(error) => {
                console
                    .print_error(&problems.map_or(error, |it| explain_refusal(it, &list.path)))?;
                return Ok(Attempt::Faulty);
            }
        };
        if let Err(error) = fleet_file::check_edited(&converted.to_json(), &path, KeyRule::Waived) {
            let source = list.path.display();
            console.print_error(&Error::new(format!("{source} can't be converted: {error}")))?;
            return Ok(Attempt::Faulty);
        }
        console.print_lines(describe(&list.path, problems.as_ref(), &preview))?;

        if !agrees(console, list, &path, earlier.as_ref())? {
            console.print_line("Nothing was changed.")?;
            return match earlier {
                Some(_) if !self.is_loaded() => self.load(console, &path, ""),
                None if problems.is_some() => Ok(Attempt::Faulty),
                _ => Ok(Attempt::Done),
            };
        }
        if let Err(error) = self.change_file(&path, |fleet| replace_targets(fleet, list, &path)) {
            return console.print_error(&error).map(|()| Attempt::Done);
        }
        console.print_line(&format!("Saved {}.", path.display()))?;
        let occasion = if earlier.is_some() { Occasion::Loaded } else { Occasion::Created };
        if self.choose_file(console, &path, occasion)? {
            self.print_heartbeat_urls(
                console,
                &fleet_file::read(&path).unwrap_or_default().targets,
            )?;
        }
        Ok(Attempt::Done)
    }

    /// Returns the earlier conversion of the list at `source`, or else an unused name in `directory`.
    /// The list's own directory may be no place for it, as with `/etc/hosts`.
    fn conversion_path(&self, source: &Path, directory: &Path) -> PathBuf {
        // Commands look for this file, and 0.9.0 wrote it without a comment.
        if source.ends_with(FLEET_FILE) {
            return source.with_file_name(FLEET_FROM_LIST);
        }
        if is_conversion_of(&self.fleet_path(), source) {
            return self.fleet_path();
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
}

/// Says why the list at `source` needs a conversion, and what that would give.
fn describe(source: &Path, problems: Option<&Error>, preview: &AddOutcome) -> Vec<String> {
    let source = source.display();
    let mut lines = Vec::new();
    if let Some(problems) = problems {
        lines.extend(problems.to_string().lines().map(|line| format!("  {line}")));
        limit_lines(&mut lines, REASONS_MAX, |_| "  and more".to_string());
        lines.insert(0, format!("{source} can't be the configuration unless you correct it:"));
    } else {
        lines.push(format!("{source} can't be the configuration, because it isn't JSON."));
    }
    lines.push(format!("Converting it would give {}:", pluralize(preview.added.len(), "target")));
    lines.extend(preview.conversion_lines());
    lines.push(format!(
        "{source} stays as it is and isn't watched, so load it again after an edit."
    ));
    lines
}

/// Asks whether to write the file at `path`, which has the `earlier` conversion if there is one. The
/// default is no if anything would be lost.
fn agrees(
    console: &mut Console<'_>,
    list: &List,
    path: &Path,
    earlier: Option<&Fleet>,
) -> io::Result<bool> {
    let path = path.display();
    let mut losses = Vec::new();
    if has_member(list, refines_check) {
        losses.push(
            "Without the ignored keys, these targets would check less than you wrote.".to_string(),
        );
    }
    if earlier.is_some_and(is_edited) {
        losses.push(format!("Your later edits of the targets in {path} would be lost."));
    }
    console.print_lines(&losses)?;
    let question = match earlier {
        Some(_) => format!("Rewrite {path} to replace its targets?"),
        None => format!("Convert it into the new file {path}?"),
    };
    if losses.is_empty() { console.offer(&question) } else { console.confirm(&question) }
}

fn is_edited(conversion: &Fleet) -> bool {
    read_comment(conversion).is_none_or(|(_, saved)| saved != checksum(conversion))
}

/// Shortens `error` to as many lines as `validate` would print.
fn limit_errors(error: Error) -> Error {
    let mut lines = error.to_string().lines().map(str::to_string).collect();
    limit_lines(&mut lines, PROBLEMS_MAX, |count| format!("and {count} more"));
    Error::new(lines.join("\n"))
}

/// Gives `fleet`, whose file is at `path`, the targets of `list` and no others.
fn replace_targets(fleet: &mut Fleet, list: &List, path: &Path) -> Result<AddOutcome> {
    let mut outcome = add::convert_list(fleet, &list.text).map_err(limit_errors)?;
    if outcome.added.is_empty() {
        return Err(Error::new(format!("{} has no targets", list.path.display())));
    }
    // Such targets would be up whatever happens to the services that the user has listed.
    let is_only_pinged = fleet.targets.iter().all(|target| target.kind == CheckKind::Ping);
    if is_only_pinged && has_member(list, is_port) {
        return Err(Error::new("a conversion would check none of its ports"));
    }
    outcome.is_from_menu = true;

    // A relative path stays right if both files move.
    let source = absolute_path(&list.path);
    let source = source.strip_prefix(base_dir(&absolute_path(path))).unwrap_or(&source).display();
    if fleet.comment.is_none() || read_comment(fleet).is_some() {
        fleet.comment = Some(format!("{COMMENT_START}{source}{CHECKSUM_START}{}", checksum(fleet)));
    }
    Ok(outcome)
}

/// Tests the key and the value of a member of a JSON object.
type MemberTest = fn(&str, Value<'_>) -> bool;

/// Returns whether `list` is JSON, and has such a member at any depth.
fn has_member(list: &List, is_wanted: MemberTest) -> bool {
    let text = encoding::normalize_handwritten_json(list.text.as_bytes());
    json::parse(&text).is_ok_and(|document| contains_member(document, is_wanted))
}

fn contains_member(value: Value<'_>, is_wanted: MemberTest) -> bool {
    let mut members = value.object().into_iter().flatten();
    value.array().into_iter().flatten().any(|item| contains_member(item, is_wanted))
        || members.any(|it| is_wanted(&it.key, it.value) || contains_member(it.value, is_wanted))
}

fn is_port(key: &str, value: Value<'_>) -> bool {
    matches!(key, "port" | "ports") && compact_json(value).contains(|it| matches!(it, '1'..='9'))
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

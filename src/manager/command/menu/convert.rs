//! Converts a list, such as a CSV file, into a fleet file of its own.

use std::io;
use std::path::Path;

use super::converted_file::{conversion_path, is_edited, record_source};
use super::host_agent::Occasion;
use super::import::Named;
use super::load::Attempt;
use super::{Console, Menu, explain_refusal};
use crate::base::error::{Error, Result};
use crate::base::json::{self, Value};
use crate::base::text::{encoding, limit_lines};
use crate::base::units::pluralize;
use crate::config::{PROBLEMS_MAX, refines_check};
use crate::fleet::{Fleet, KeyRule};
use crate::manager::command::add::{self, AddOutcome};
use crate::manager::command::list_file::List;
use crate::manager::fleet_file;
use crate::model::CheckKind;
use crate::model::http::compact_json;
use crate::sys::files;

/// Maximum number of problems that are given as the reason for a conversion.
const REASONS_MAX: usize = 5;

impl Menu<'_> {
    /// Offers to convert `list`, or to replace the targets of its earlier conversion, and loads the
    /// result. If the list is a fleet file too, item 1 otherwise loads the list itself.
    pub(super) fn convert(
        &self,
        console: &mut Console<'_>,
        list: &List,
        named: Named,
    ) -> io::Result<Attempt> {
        let can_load = list.is_fleet_file && named == Named::InItem;
        let path = conversion_path(&list.path, &self.fleet_path(), &self.directory);
        if can_load && !files::exists(&path) {
            return self.load(console, &list.path, "");
        }
        let earlier = fleet_file::read(&path).ok();
        let problems = list.problems();
        let preview = match preview(earlier.clone().unwrap_or_default(), list, &path) {
            Ok(outcome) => outcome,
            Err(error) => {
                console.print_error(&error)?;
                return if can_load {
                    self.load(console, &list.path, "")
                } else {
                    Ok(Attempt::Faulty)
                };
            }
        };
        console.print_lines(describe(list, problems.as_ref(), &preview))?;
        if can_load {
            console.print_line(&format!("To load {} itself, answer no.", list.path.display()))?;
        }

        let answer = agrees(console, list, &path, earlier.as_ref())?;
        if can_load && answer == Some(false) {
            return self.load(console, &list.path, "");
        }
        if answer != Some(true) {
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
            self.print_warnings(console, &path)?;
        }
        Ok(Attempt::Done)
    }
}

/// Returns what `list` would give in `fleet`, or why that couldn't be saved at `path`.
fn preview(mut fleet: Fleet, list: &List, path: &Path) -> Result<AddOutcome> {
    let outcome = replace_targets(&mut fleet, list, path)
        .map_err(|error| list.problems().map_or(error, |it| explain_refusal(it, &list.path)))?;
    fleet_file::check_edited(&fleet.to_json(), path, KeyRule::Waived)
        .map_err(|error| format!("{} can't be converted: {error}", list.path.display()))?;
    Ok(outcome)
}

/// Says what a conversion of `list` would give, and why it is offered.
fn describe(list: &List, problems: Option<&Error>, preview: &AddOutcome) -> Vec<String> {
    let source = list.path.display();
    let count = pluralize(preview.added.len(), "target");
    let mut lines = vec![format!("Converting {source} would give {count}:")];
    lines.extend(preview.conversion_lines());
    // The reason comes last, because a long list would push it off the screen.
    if let Some(problems) = problems {
        let mut reasons = problems.to_string().lines().map(|line| format!("  {line}")).collect();
        limit_lines(&mut reasons, REASONS_MAX, |_| "  and more".to_string());
        lines.push(format!("{source} can't be the configuration unless you correct it:"));
        lines.extend(reasons);
    } else if list.is_fleet_file {
        lines.push(format!("{source} was converted before."));
    } else {
        lines.push(format!("{source} can't be the configuration, because it isn't JSON."));
    }
    lines.push(
        "A converted list stays as it is and isn't watched, so load it after each edit.".into(),
    );
    lines
}

/// Asks whether to write the file at `path`, which has the `earlier` conversion if there is one. The
/// default is no if anything would be lost. Returns `None` if the user goes back.
fn agrees(
    console: &mut Console<'_>,
    list: &List,
    path: &Path,
    earlier: Option<&Fleet>,
) -> io::Result<Option<bool>> {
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
    console.ask(&question, losses.is_empty())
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
    record_source(fleet, path, &list.path);
    Ok(outcome)
}

/// Tests the key and the value of a member of a JSON object.
type MemberTest = fn(&str, Value<'_>) -> bool;

/// Returns whether `list` is JSON, and has such a member at any depth.
fn has_member(list: &List, is_wanted: MemberTest) -> bool {
    let text = encoding::decode_json(list.text.as_bytes()).unwrap_or_default();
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

//! `tcpmon-manager remove`: removes entries from the fleet file.

pub(super) mod forget;
mod leftovers;

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::json::Object;
use crate::base::text::list_if_any;
use crate::base::units::pluralize;
use crate::config::TARGETS_MAX;
use crate::fleet::Fleet;
use crate::fleet::edit::Removed;
use crate::manager::command::args::{CONFIG_IN_USE, DATA};
use crate::manager::command::control_client::{NEVER_UP, describe_undo};
use crate::manager::command::editor::{Caller, FleetEditor, JSON, escaped_lines, heartbeat_names};
use crate::manager::evaluate::health::State;
use crate::manager::fleet_file::{self, absolute_path};
use crate::manager::runtime::Core;
use crate::model::maintenance::GROUP;
use crate::sys::cli::{Args, EarlyExit, Program};
use crate::sys::files::Owner;

/// Maximum number of names that a message lists.
pub(super) const LISTED_NAMES_MAX: usize = 8;
/// Maximum number of names in the confirmation of a removal, which is meant to have them all.
const REMOVED_NAMES_MAX: usize = 200;

/// How long it may take to find that a new target is down, besides a few of its intervals.
const FIRST_OUTAGE_WITHIN: Duration = Duration::from_mins(5);

pub const REMOVE: Program = Program {
    name: "tcpmon-manager remove",
    about: "Removes targets and other entries from the fleet file.",
    usage: &[
        "tcpmon-manager remove PATTERN... [--with-data] [--json] [--config FILE] [--data DIR]",
    ],
    opts: &[
        "--with-data  also hide the targets' results, which stay on disk until retention deletes \
         them; with group:NAME, also remove the group's agents, receivers and exports",
        JSON,
        CONFIG_IN_USE,
        DATA,
    ],
    more: "A PATTERN is a target's name (* matches any characters), a target's address, or \
           group:NAME for a group's targets. It can also be alert:NAME, export:NAME, agent:NAME or \
           window:NUMBER.\n\
           A target can't be removed while another one depends on it. Without --with-data, the \
           results stay visible, and the previous fleet file is kept until the next edit.\n\
           --with-data needs the running manager, and also accepts what was removed earlier. For a \
           group, it hides only the time that targets spent in that group.",
    positionals_max: TARGETS_MAX,
};

/// Runs the `remove` command, which removes the matching entries from the fleet file. Their history
/// is kept unless `--with-data` is given.
pub(super) fn run(args: &Args, editor: &FleetEditor<'_>) -> Result<String, EarlyExit> {
    if args.positionals().is_empty() {
        return Err(EarlyExit::Usage("PATTERN is missing".into()));
    }
    if args.flag("--with-data") {
        return forget::remove_with_data(args, editor);
    }
    let never_up = editor.ask.as_ref().and_then(|ask| ask(&[NEVER_UP]).ok()).unwrap_or_default();
    let mut hints = Vec::new();
    let edited = editor.edit(|fleet| {
        let removed = remove_entries(fleet, args.positionals())?;
        hints = leftovers::describe(fleet, args.positionals());
        Ok(removed)
    })?;
    let copy = edited.previous.as_ref().map(|previous| keep_previous(editor, previous));
    if args.flag("--json") {
        let copy = copy.and_then(Result::ok).map(|copy| copy.display().to_string());
        return Ok(editor.document(edited.is_changed, |o| {
            write_removed(o, &edited.output);
            o.or_null("previous", copy).field("hints", &hints);
        }));
    }
    let mut text = describe_removal(&editor.path, &edited.output);
    match copy {
        Some(Ok(copy)) => text += &describe_way_back(&copy, &editor.path, &edited.output),
        Some(Err(error)) => text += &format!("no copy of the previous file was kept: {error}\n"),
        None => {}
    }
    let never_up: HashSet<&str> = never_up.lines().collect();
    let mut mistakes = edited.output.targets.iter().map(|target| target.name.as_str());
    if let Some(name) = mistakes.find(|name| never_up.contains(name)) {
        let command = hint::manager(&format!("remove {name} --with-data"));
        text += &format!("if {name} was a mistake, take it out of the reports too: {command}\n");
    }
    text += &escaped_lines(hints);
    if edited.output.names().is_empty()
        && args.positionals().iter().any(|word| word.starts_with(GROUP))
    {
        text +=
            "to remove the group itself, with its agents, alerts and history, add --with-data\n";
    }
    // On the command line, it is enough that the text names the file.
    if matches!(editor.caller, Caller::Menu { .. }) {
        text += &editor.describe_saving(edited.is_changed);
    }
    Ok(text)
}

/// Handles [`NEVER_UP`] in the running manager. It lists the targets that have been down since
/// about when they were added, and have no recent success.
pub(super) fn handle_never_up(core: &Core) -> String {
    let snapshot = core.snapshot(core.now());
    let catalogue = &core.fleet().catalogue;
    let mut targets = snapshot.targets();
    targets.retain(|target| {
        let added = catalogue.listed(target.name).map(|known| known.added());
        let limit = added.map(|at| at.after(FIRST_OUTAGE_WITHIN + target.rows[0].first_within * 3));
        let mut results = target.rows.iter().flat_map(|row| &row.recent);
        target.state == State::Down && target.since <= limit && results.all(Option::is_none)
    });
    targets.iter().map(|target| format!("{}\n", target.name)).collect()
}

/// Removes the entries that `words` select. After a failure, the caller must discard `fleet`.
pub(super) fn remove_entries(fleet: &mut Fleet, words: &[String]) -> Result<Removed> {
    let removed = fleet.remove(words)?;
    fleet.require_matching_patterns()?;
    Ok(removed)
}

/// Saves the fleet file's `previous` content in the data directory, and returns the copy's path.
pub(super) fn keep_previous(editor: &FleetEditor<'_>, previous: &[u8]) -> Result<PathBuf> {
    // Root must not hand a file's secrets to a user whose manager doesn't read that file.
    let is_usable = |data: &&PathBuf| editor.ask.is_some() || Owner::controlling(data).is_none();
    let Some(data) = editor.data.as_ref().filter(is_usable) else {
        return Err(Error::new("the data directory belongs to another user"));
    };
    fleet_file::KEEP_PREVIOUS.run(data, previous)?;
    Ok(absolute_path(&fleet_file::previous_path(data)))
}

/// Returns the lines that say how to undo a removal, and what that can't restore.
fn describe_way_back(copy: &Path, path: &Path, removed: &Removed) -> String {
    let mut text = describe_undo(copy, path);
    if !heartbeat_names(&removed.targets).is_empty() {
        text += "that can't restore a revoked URL: the heartbeat gets a new one\n";
    }
    if !removed.targets.is_empty() {
        text += "the history is kept, but has no results for the time in between\n";
    }
    text
}

fn write_removed(o: &mut Object<'_>, removed: &Removed) {
    o.field("removed", &removed.names()).field("revoked", &heartbeat_names(&removed.targets));
}

/// Returns the lines that confirm a removal from the fleet file at `path`.
fn describe_removal(path: &Path, removed: &Removed) -> String {
    let Some(names) = list_if_any(removed.names(), REMOVED_NAMES_MAX) else {
        return format!("{}: there are no targets to remove\n", path.display());
    };
    let mut text = format!("{}: {names} removed", path.display());
    if removed.others.is_empty() {
        text += &format!(" ({})", pluralize(removed.targets.len(), "target"));
    }
    if let Some(revoked) = list_if_any(heartbeat_names(&removed.targets), REMOVED_NAMES_MAX) {
        text += &format!("\nrevoked the URL of {revoked}");
    }
    if let Some(agents) = list_if_any(&removed.locked_out, REMOVED_NAMES_MAX) {
        text += &format!("\nlocked out: {agents}");
    }
    text + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{KeyRule, parse_fleet};

    #[test]
    fn a_group_without_targets_is_not_reported_as_removed() {
        let text = br#"{"groups": [{"name": "cabin"}], "targets": ["nas h:1"]}"#;
        let mut fleet = parse_fleet(text, KeyRule::Waived).unwrap();
        let removed = remove_entries(&mut fleet, &["group:cabin".to_string()]).unwrap();
        let message = describe_removal(Path::new("fleet.json"), &removed);
        assert_eq!(message, "fleet.json: there are no targets to remove\n");
    }
}

//! `tcpmon-manager add`: adds targets to the fleet file.

mod home;
mod list;
mod names;
mod preview;
mod rows;
mod twins;
mod typed;
pub(super) mod undo;

use std::collections::HashSet;
use std::io::{self, IsTerminal};
use std::path::Path;
use std::process::ExitCode;

use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::json::{self, Object};
use crate::base::text::escape_lines;
use crate::config::TARGETS_MAX;
use crate::fleet::edit::Setting;
use crate::fleet::{Fleet, FleetTarget};
use crate::manager::command::args::{CONFIG_IN_USE, DATA};
use crate::manager::command::editor::{Caller, FleetEditor, JSON, heartbeat_names};
use crate::manager::command::glance;
use crate::model::Name;
use crate::model::heartbeat::PATH_PREFIX;
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::clock;
use preview::SHOWN_TARGETS_MAX;

pub(super) use list::{EXAMPLE, add_list, convert_list, is_importable, read_list};
pub(super) use preview::dry_run;
pub use rows::{AddOutcome, add_rows};
pub(super) use typed::is_setting;
pub use typed::parse_typed_targets;

/// Maximum number of names that a message lists.
const LISTED_NAMES_MAX: usize = 8;
const DRY_RUN: &str = "--dry-run";

pub const ADD: Program = Program {
    name: "tcpmon-manager add",
    about: "Adds targets to the fleet file.",
    usage: &[
        "tcpmon-manager add NAME=HOST:PORT... [--group NAME] [--set KEY=VALUE] [--json] [--config FILE] [--data DIR]",
        "tcpmon-manager add NAME=HOST NAME=dns://SERVER/NAME...",
        "tcpmon-manager add NAME=heartbeat:PERIOD...",
        "tcpmon-manager add - [--dry-run] <LIST",
    ],
    opts: &[
        "--group NAME  add the targets to this group",
        "--set KEY=VALUE...  give the targets a setting (see set --help); may be repeated",
        "--dry-run  change nothing, and show every target that would be added",
        JSON,
        CONFIG_IN_USE,
        DATA,
    ],
    more: "\
Without NAME=, a target is named HOST-PORT. A URL such as
https://www.example.org/health also selects the protocol to check. A HOST
without a port is pinged, and dns://SERVER/NAME sends a DNS query. The fleet
file is created if it is missing, and existing targets are left unchanged.
A heartbeat, such as backup=heartbeat:1d, is a job that must call a secret URL
once per period, or with backup='heartbeat:30 2 * * 1-5' after each start of
that cron schedule. `status NAME` prints the URL.
A LIST is a table, a hosts file, or lines such as NAME=HOST:PORT. A row without
a port is pinged too, unless another row gives its host a port. With a LIST,
--set applies only to the new targets.
The exit code is 1 if a line can't be parsed.",
    positionals_max: TARGETS_MAX,
};

/// Runs the `add` command, which adds the targets from the command line or stdin to the fleet file.
/// Creates the file if necessary, and makes the running manager reload it.
pub(super) fn run(args: &Args, editor: &FleetEditor<'_>) -> Result<String, EarlyExit> {
    let group = args.parsed("--group", str::parse::<Name>)?;
    let settings = Setting::parse_all(&args.all("--set").collect::<Vec<_>>())?;
    let list = match args.positionals() {
        [] => return Err(EarlyExit::Usage("NAME=HOST:PORT is missing".into())),
        [word] if word == "-" => Some(read_list(io::stdin().lock())?),
        _ => None,
    };

    let add = |fleet: &mut Fleet| {
        let mut outcome = match &list {
            Some(list) => add_list(fleet, list, group.as_ref())?,
            None => add_typed(fleet, args.positionals(), group.as_ref())
                .map_err(|error| Error::new(format!("{error}{}", file_hint(args.positionals()))))?,
        };
        if !settings.is_empty() {
            outcome.settings = settings.clone();
            outcome.lacking_settings =
                fleet.set_added_targets(outcome.added.len(), &outcome.present, &settings)?;
            if list.is_none() {
                outcome.require_settings()?;
            }
            let limit = if list.is_some() { SHOWN_TARGETS_MAX } else { usize::MAX };
            outcome.list_new_targets(fleet, limit);
        }
        outcome.ignored.extend(group.as_ref().and_then(|group| fleet.new_group_warning(group)));
        outcome.is_dry_run = args.flag(DRY_RUN);
        outcome.describe_new_targets(fleet, &editor.placements(fleet));
        Ok(outcome)
    };
    if args.flag(DRY_RUN) {
        let (outcome, fleet) = dry_run(&editor.path, &add)?;
        return finish(&outcome, describe_dry_run(args, editor, &outcome, &fleet));
    }

    let started = clock::wall();
    let mut sentence = None;
    let edited = editor.edit(|fleet| {
        let outcome = add(fleet)?;
        let targets = if args.flag("--json") { named_targets(fleet, &outcome) } else { Vec::new() };
        let is_brief = matches!(editor.caller, Caller::Menu { .. }) && fleet.is_single_site();
        sentence = outcome.as_sentence(fleet).filter(|_| is_brief);
        Ok((outcome, targets))
    })?;
    let (outcome, targets) = &edited.output;
    let mut undo = String::new();
    if list.is_some() && !outcome.added.is_empty() {
        undo = undo::describe(editor, &outcome.added, edited.previous.as_deref(), started);
    }
    let text = if args.flag("--json") {
        let instructions = editor.heartbeat_urls(&heartbeat_names(targets))? + &undo;
        editor.document(!outcome.added.is_empty(), |o| {
            write_outcome(o, outcome, targets, &instructions)
        })
    } else {
        let urls = editor.heartbeat_urls(&outcome.heartbeats)?;
        let monitoring = editor.describe_monitoring(edited.is_changed);
        let text = match sentence {
            Some(sentence) => format!("{sentence} {monitoring}{urls}"),
            None => format!("{}: {outcome}\n{urls}{undo}{monitoring}", editor.path.display()),
        };
        if io::stdout().is_terminal() && (io::stdin().is_terminal() || list.is_some()) {
            cli::print_message(&escape_lines(&text));
            first_results(editor, outcome)
        } else {
            text
        }
    };
    finish(outcome, text)
}

/// Prints `text`, with a failure code if any line was invalid, so that scripts notice.
fn finish(outcome: &AddOutcome, text: String) -> Result<String, EarlyExit> {
    if outcome.invalid == 0 { Ok(text) } else { Err(EarlyExit::Printed(text, ExitCode::FAILURE)) }
}

fn describe_dry_run(
    args: &Args,
    editor: &FleetEditor<'_>,
    outcome: &AddOutcome,
    fleet: &Fleet,
) -> String {
    let path = editor.path.to_string_lossy();
    if !args.flag("--json") {
        return format!(
            "{path}: this would give {outcome}\nnothing was changed, because of {DRY_RUN}\n"
        );
    }
    json::document(|o| {
        o.field("changed", &false).str("file", &path).field("applied", &false);
        write_outcome(o, outcome, &named_targets(fleet, outcome), "");
    })
}

/// Returns what to append to an error if one of the `words` names a file instead of a target.
fn file_hint(words: &[String]) -> String {
    let file = words.iter().find(|word| Path::new(word).is_file());
    file.map_or_default(|file| {
        format!("\nto import a file, pass it as input in a shell: add - <{}", hint::quote(file))
    })
}

/// Waits for the first results of the new targets that a running manager probes, and describes them.
pub(super) fn first_results(editor: &FleetEditor<'_>, outcome: &AddOutcome) -> String {
    let heartbeats: HashSet<&str> = outcome.heartbeats.iter().map(Name::as_str).collect();
    let mut names: Vec<&str> = outcome.added.iter().map(String::as_str).collect();
    names.retain(|name| !heartbeats.contains(name));
    editor.ask.as_ref().map_or_default(|ask| glance::first_results(ask, &names))
}

/// Adds the targets that a user typed. After a failure, the caller must discard `fleet`.
pub(super) fn add_typed(
    fleet: &mut Fleet,
    words: &[String],
    group: Option<&Name>,
) -> Result<AddOutcome> {
    let mut rows = parse_typed_targets(words);
    for row in &mut rows {
        row.group = group.cloned();
    }
    add_rows(fleet, &rows).require_none_skipped()
}

/// Returns the targets that the input named, whether they are new or were present already.
fn named_targets(fleet: &Fleet, outcome: &AddOutcome) -> Vec<FleetTarget> {
    let added = outcome.added.iter().map(String::as_str);
    let names: HashSet<&str> = added.chain(outcome.present.iter().map(Name::as_str)).collect();
    fleet.targets.iter().filter(|target| names.contains(target.name.as_str())).cloned().collect()
}

fn write_outcome(
    o: &mut Object<'_>,
    outcome: &AddOutcome,
    targets: &[FleetTarget],
    instructions: &str,
) {
    let mut hints = outcome.hints();
    hints.extend(instructions.lines().map(str::to_string));

    let first_new = targets.len() - outcome.added.len();
    o.objects("targets", targets.iter().enumerate(), |o, (index, target)| {
        o.field("name", &target.name)
            .str("address", &target.full_address().to_string())
            .or_null("group", target.group.clone())
            .field("added", &(index >= first_new));
        if target.kind.is_heartbeat() {
            o.or_null("url", find_url(instructions, &target.name));
        }
    })
    .field("skipped", &outcome.skipped)
    .field("hints", &hints);
}

/// Finds the URL of a heartbeat in the manager's `instructions`. Returns `None` if nobody listens
/// for its check-ins yet, or if the address of its agent is unknown.
fn find_url(instructions: &str, name: &Name) -> Option<String> {
    let prefix = format!("{name}: ");
    let line = instructions.lines().find(|line| line.starts_with(&prefix))?;
    let url = line.split(' ').find(|word| word.contains(PATH_PREFIX))?.trim_end_matches("/$?");
    (!url.starts_with("http://ADDRESS")).then(|| url.to_string())
}

/// Test helper that imports the targets in `list` into an empty fleet, and returns the resulting
/// fleet file.
#[cfg(test)]
pub fn tried(list: &str) -> Result<String> {
    let mut fleet = Fleet::default();
    add_rows(&mut fleet, &crate::fleet::parse_service_list(list)).require_none_skipped()?;
    Ok(fleet.to_json())
}

#[cfg(test)]
mod tests;

//! `tcpmon-manager maintenance`: adds, removes and lists maintenance windows.

use crate::base::error::Result;
use crate::base::json;
use crate::base::text::Join;
use crate::base::units::pluralize;
use crate::fleet::Fleet;
use crate::fleet::edit::{Section, Selector, Setting};
use crate::manager::command::args::{CONFIG_IN_USE, DATA};
use crate::manager::command::editor::{FleetEditor, JSON, escaped_lines};
use crate::manager::command::set::write_entry;
use crate::manager::fleet_file;
use crate::model::maintenance::Pattern;
use crate::sys::cli::{self, Args, EarlyExit, Program};
use crate::sys::clock;

/// Maximum number of words in one command.
const WORDS_MAX: usize = 32;

pub(super) const PROGRAM: Program = Program {
    name: "tcpmon-manager maintenance",
    about: "Plans times in which alerts for some targets are silenced.",
    usage: &[
        "tcpmon-manager maintenance PATTERN WHEN [KEY=VALUE...] [--json] [--config FILE] [--data DIR]",
        "tcpmon-manager maintenance PATTERN none",
        "tcpmon-manager maintenance [PATTERN]",
    ],
    opts: &[JSON, CONFIG_IN_USE, DATA],
    more: "\
A PATTERN is a target's name (* matches any characters), or group:NAME. Times
are in the zone of the targets' group, or else of the fleet. Each command adds
a window. If WHEN is none, it removes the windows, and without WHEN, it lists
them. The keys are title (for reports), comment, zone, and exclude=true, which
leaves the time out of reports.
  maintenance laptop daily 22:00-07:00
  maintenance 'db*' Sun 02:00-04:00 exclude=true title='Weekly backup'
  maintenance group:bakery 2027-12-01T22:00 2027-12-01T23:30",
    positionals_max: WORDS_MAX,
};

/// The windows to show after a command, and what it has changed.
struct Outcome {
    windows: Vec<(Selector, Vec<Setting>)>,
    /// The number of windows that the command has ended.
    removed: usize,
    /// The index of the window that it has added.
    added: Option<usize>,
}

pub(super) fn command(args: &Args, editor: &FleetEditor<'_>) -> Result<String, EarlyExit> {
    let (pattern, words) = match args.positionals().split_first() {
        Some((text, words)) => {
            let invalid = |expected: String| cli::invalid_value_error("PATTERN", &expected, text);
            (text.parse().map_err(invalid)?, words)
        }
        None => (Pattern::any(), &[][..]),
    };
    if words.is_empty() {
        return Ok(list(&fleet_file::read(&editor.path)?, &pattern, args.flag("--json"))?);
    }

    let (when, settings) = words.split_at(words.iter().take_while(|w| !w.contains('=')).count());
    let mut when: Vec<&str> = when.iter().flat_map(|word| word.split_whitespace()).collect();
    let mut settings = Setting::parse_all(settings)?;
    if when.last() == Some(&"exclude") {
        when.pop();
        settings.push(Setting::new("exclude", "true"));
    }
    let is_removal = when == ["none"] && settings.is_empty();
    if !is_removal {
        super::empty_group::warn_before_edit(args.positionals(), &editor.path);
    }
    let edited = editor.edit(|fleet| {
        if is_removal {
            let removed = fleet.remove_windows(&pattern)?;
            let windows = fleet.listed_settings(Section::Window, fleet.windows_of(&pattern)?);
            return Ok(Outcome { windows, removed, added: None });
        }
        let index = fleet.add_window(&pattern, &when, &settings)?;
        let windows = fleet.listed_settings(Section::Window, vec![index]);
        Ok(Outcome { windows, removed: 0, added: Some(index) })
    })?;

    let Outcome { windows, removed, added } = &edited.output;
    if args.flag("--json") {
        return Ok(editor.document(edited.is_changed, |o| {
            o.u64("removed", *removed as u64).objects("windows", windows, write_entry);
        }));
    }
    let mut text = String::new();
    if is_removal {
        text += &format!("{pattern}: removed from {}\n", pluralize(*removed, "window"));
        if !windows.is_empty() {
            text += "these windows still apply, through other patterns:\n";
        }
    }
    text += &describe(windows);
    if added.is_some_and(|index| has_ended(editor, index)) {
        text += "warning: this window has already ended, so it silences no alerts, and only affects reports\n";
    }
    Ok(text + &editor.describe_saving(edited.is_changed))
}

/// Returns whether the saved window at `index` is over. Reading the file loads the window's zone.
fn has_ended(editor: &FleetEditor<'_>, index: usize) -> bool {
    let Ok(fleet) = fleet_file::read(&editor.path) else { return false };
    fleet.maintenance.get(index).is_some_and(|window| window.next(clock::wall()).is_none())
}

fn list(fleet: &Fleet, pattern: &Pattern, is_json: bool) -> Result<String> {
    let windows = fleet.listed_settings(Section::Window, fleet.windows_of(pattern)?);
    Ok(if is_json {
        json::document(|o| _ = o.field("changed", &false).objects("windows", &windows, write_entry))
    } else if windows.is_empty() {
        "No maintenance is planned.\n".to_string()
    } else {
        describe(&windows)
    })
}

fn describe(windows: &[(Selector, Vec<Setting>)]) -> String {
    escaped_lines(windows.iter().map(|(entry, settings)| {
        let settings = settings.iter().map(|Setting { key, value }| format!("{key} = {value}"));
        format!("{entry}: {}", settings.join("; "))
    }))
}

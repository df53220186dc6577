//! Says how to undo an import, without ever deleting results that are older than it.

use std::collections::HashSet;

use super::LISTED_NAMES_MAX;
use super::preview::SHOWN_TARGETS_MAX;
use crate::base::error::{Error, Result};
use crate::base::hint;
use crate::base::text::list_if_any;
use crate::manager::command::control_client::{NEW_SINCE, describe_undo};
use crate::manager::command::editor::FleetEditor;
use crate::manager::command::remove::keep_previous;
use crate::manager::runtime::Core;
use crate::model::Wall;

const EMPTY_FLEET: &[u8] = b"{ \"targets\": [] }\n";
/// Maximum number of names in a command that is to be copied from a terminal.
const COMMAND_NAMES_MAX: usize = 200;

/// Returns the lines that say how to undo an import into a file with the `previous` content. For a long
/// list, it saves that content, to keep the command short.
pub(super) fn describe(
    editor: &FleetEditor<'_>,
    added: &[String],
    previous: Option<&[u8]>,
    started: Wall,
) -> String {
    let names: Vec<&str> = added.iter().map(String::as_str).collect();
    let is_long = names.len() > SHOWN_TARGETS_MAX;
    let mut text = match is_long.then(|| keep_previous(editor, previous.unwrap_or(EMPTY_FLEET))) {
        Some(Ok(copy)) => describe_undo(&copy, &editor.path),
        _ => format!("to undo this, run: {}\n", hint::command("tcpmon-manager remove", &names)),
    };
    // Without a manager, nothing is being recorded.
    let Some(ask) = &editor.ask else { return text };

    let answer = ask(&[NEW_SINCE, &started.0.to_string()]).unwrap_or_default();
    let without_past: HashSet<&str> = answer.lines().collect();
    let (new, older): (Vec<&str>, Vec<&str>) =
        names.iter().copied().partition(|name| without_past.contains(name));
    if older.is_empty() && !is_long {
        return format!("to undo this, run: {}\n", forget_command(&new));
    }
    if new.len() > COMMAND_NAMES_MAX {
        text += "reports will still name them, unless you also remove them with --with-data\n";
    } else if !new.is_empty() {
        let command = forget_command(&new);
        text += &format!("to take them out of the reports too, then run: {command}\n");
    }
    if let Some(older) = list_if_any(older, LISTED_NAMES_MAX) {
        text += &format!(
            "reports will still name {older}; remove --with-data ends that, but may also delete results from before this import\n"
        );
    }
    text
}

fn forget_command(names: &[&str]) -> String {
    let mut words = names.to_vec();
    words.push("--with-data");
    hint::command("tcpmon-manager remove", &words)
}

/// Handles [`NEW_SINCE`] in the running manager.
pub(in crate::manager::command) fn handle_new_since(core: &Core, since: &str) -> Result<String> {
    let since = Wall(since.parse().map_err(|_| Error::new("expected a time in milliseconds"))?);
    let fleet = core.fleet();
    let new = fleet.targets.iter().filter(|target| fleet.catalogue.is_new(&target.name, since));
    Ok(new.map(|target| format!("{}\n", target.name)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::KeyRule;
    use crate::manager::command::editor::Caller;

    #[test]
    fn a_long_list_gets_no_command_with_a_placeholder() {
        for (count, has_command) in [(40, true), (COMMAND_NAMES_MAX + 1, false)] {
            let dir = tempfile::tempdir().unwrap();
            let names: Vec<String> = (0..count).map(|number| format!("t{number}")).collect();
            let editor = FleetEditor {
                path: dir.path().join("fleet.json"),
                data: Some(dir.path().to_path_buf()),
                key_rule: KeyRule::Waived,
                ask: Some(Box::new(|_: &[&str]| Ok(names.join("\n")))),
                caller: Caller::CommandLine { service_hint: String::new() },
            };
            let text = describe(&editor, &names, None, Wall(0));
            let command = format!("remove {} --with-data", names.join(" "));
            assert_eq!(text.contains(&command), has_command, "{text}");
            assert!(text.contains("run: cp ") && !text.contains("NAME"), "{text}");
        }
    }

    #[test]
    fn only_targets_without_a_past_are_removed_with_their_data() {
        for (new, expected) in [
            ("a\nb\nc\n", &["a b --with-data"][..]),
            ("b\n", &["a b", "b --with-data"]),
            ("", &["a b"]),
        ] {
            let editor = FleetEditor {
                path: "fleet.json".into(),
                data: None,
                key_rule: KeyRule::Waived,
                ask: Some(Box::new(move |_: &[&str]| Ok(new.to_string()))),
                caller: Caller::CommandLine { service_hint: String::new() },
            };
            let text = describe(&editor, &["a".into(), "b".into()], None, Wall(0));
            let commands = text.lines().filter_map(|line| line.split("manager remove ").nth(1));
            assert_eq!(Vec::from_iter(commands), expected, "{text}");
            assert_eq!(text.contains("still name a"), !new.contains('a'), "{text}");
        }
    }
}

//! `tcpmon-manager add -`: imports a list of targets.

use std::io::Read;

use super::LISTED_NAMES_MAX;
use super::preview::SHOWN_TARGETS_MAX;
use super::rows::{AddOutcome, add_rows_to};
use crate::base::error::{Context, Error, Result};
use crate::base::text::{encoding, limit_lines, list_if_any};
use crate::base::units::format_size;
use crate::config::FLEET_BYTES_MAX;
use crate::fleet::{DisabledRows, Fleet, List, is_json, parse_list};
use crate::model::Name;

/// Maximum number of errors that are shown for input that is mostly unreadable.
const ERRORS_MAX: usize = 10;
/// Maximum number of lines about guessed columns.
const GUESS_LINES_MAX: usize = 30;
const TOO_FEW: &str = "nothing was added, because too few lines could be read; a list needs one host per line, or a table with headings";
const HEADINGS_HINT: &str = "to have a column used, head it Name, IP, Host, URL, TCP port, Type or Group; for a switch's sockets, use the heading Switch port; without a table, write one NAME=HOST per line";
/// What follows the refusal of a file. The example is valid both as a list and as a fleet file.
pub(in crate::manager::command) const EXAMPLE: &str = r#"a valid file looks like this:
{ "targets": [
    { "name": "nas", "address": "192.168.1.7:445", "interval": "10s" },
    { "name": "web", "address": "https://example.org/health" },
    { "name": "router", "address": "ping://192.168.1.1" }
] }"#;

/// Reads a list of targets to import, and decodes it as text. Fails if the input exceeds
/// [`FLEET_BYTES_MAX`] bytes.
pub(in crate::manager::command) fn read_list(input: impl Read) -> Result<String> {
    let limit = FLEET_BYTES_MAX as u64;
    let mut bytes = Vec::new();
    input.take(limit + 1).read_to_end(&mut bytes).context(|| "read the list")?;
    if bytes.len() > FLEET_BYTES_MAX {
        return Err(Error::new(format!("the list is longer than {}", format_size(limit))));
    }
    let text = encoding::decode(&bytes).context(|| "read the list")?;
    Ok(text.into_owned())
}

/// Adds the targets in `list` to `fleet`. `group` is the value of `--group`.
///
/// # Errors
///
/// Fails if the text doesn't look like a list of targets. The caller must then discard `fleet`.
pub(in crate::manager::command) fn add_list(
    fleet: &mut Fleet,
    text: &str,
    group: Option<&Name>,
) -> Result<AddOutcome> {
    let list = parse_list(text, fleet, group, DisabledRows::Probe).map_err(Error::new);
    list.and_then(|list| add_parsed(fleet, list, group)).map_err(|it| with_example(it, text))
}

/// Returns whether `add -` would understand all of `text`, and find a target in it.
pub(in crate::manager::command) fn is_importable(text: &str) -> bool {
    let outcome = add_list(&mut Fleet::default(), text, None);
    outcome.is_ok_and(|outcome| !outcome.added.is_empty() && outcome.invalid == 0)
}

/// Like [`add_list`], but replaces the targets of `fleet`, and pauses those that the list has disabled.
pub(in crate::manager::command) fn convert_list(
    fleet: &mut Fleet,
    text: &str,
) -> Result<AddOutcome> {
    fleet.targets.clear();
    let list = parse_list(text, fleet, None, DisabledRows::Pause)?;
    let mut outcome = add_parsed(fleet, list, None)?;
    let paused = fleet.targets.iter().filter(|target| target.paused);
    if let Some(names) = list_if_any(paused.map(|target| &target.name), LISTED_NAMES_MAX) {
        outcome.ignored.push(format!("paused, because the list has them disabled: {names}"));
    }
    Ok(outcome)
}

/// Appends the [`EXAMPLE`] to the refusal of a list in JSON.
fn with_example(error: Error, text: &str) -> Error {
    if is_json(text) { Error::new(format!("{error}\n{EXAMPLE}")) } else { error }
}

fn add_parsed(fleet: &mut Fleet, mut list: List, group: Option<&Name>) -> Result<AddOutcome> {
    let mut outcome = add_rows_to(fleet, &list.services, &list.traits, group);
    outcome.ignored = list.notes.into_lines();
    // If most lines of a list are valid, skip the invalid ones. Otherwise the input may not be a
    // list of targets at all.
    let usable = outcome.added.len() + outcome.present.len() + outcome.covered;
    if usable > outcome.invalid {
        if !outcome.added.is_empty() {
            limit_lines(&mut list.guesses, GUESS_LINES_MAX, |_| {
                "further tables have guessed columns too".into()
            });
            outcome.ignored.extend(list.guesses);
        }
        outcome.list_new_targets(fleet, SHOWN_TARGETS_MAX);
        return Ok(outcome);
    }
    if outcome.invalid > ERRORS_MAX {
        limit_lines(&mut outcome.skipped, ERRORS_MAX, |count| format!("and {count} more"));
    } else {
        outcome.skipped.extend(outcome.ignored.iter().cloned());
        if !outcome.ignored.is_empty() {
            outcome.skipped.push(HEADINGS_HINT.to_string());
        }
        outcome.skipped.extend(outcome.remedies.iter().map(|remedy| remedy.to_string()));
    }
    if usable > 0 || outcome.invalid > 1 {
        outcome.skipped.push(TOO_FEW.to_string());
    }
    if outcome.skipped.is_empty() {
        return Ok(outcome);
    }
    Err(Error::new(outcome.skipped.join("\n")))
}

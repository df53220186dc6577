//! `tcpmon-manager silence` and `unsilence`. Both are forwarded to the running manager.

use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::base::json;
use crate::base::text::table;
use crate::base::units::{format_utc, parse_human_time, parse_utc};
use crate::manager::command::args::{DATA, JSON};
use crate::manager::runtime::Core;
use crate::manager::silences::{
    DURATION_MAX, MutePeriod, SilenceRequest, list_patterns, parse_duration, resolve_patterns,
};
use crate::model::Wall;
use crate::model::config::PATTERNS_MAX;
use crate::sys::cli::{Args, Program};

/// Maximum length of a silence's note, in bytes.
const NOTE_LEN_MAX: usize = 200;
const DAY: Duration = Duration::from_secs(86_400);

pub const SILENCE: Program = Program {
    name: "tcpmon-manager silence",
    about: "Mutes alerts for some targets temporarily. The targets are still probed and shown.",
    usage: &[
        "tcpmon-manager silence PATTERN... [--from WHEN] [--for DURATION] [--until-up] [--note TEXT] [--data DIR]",
        "tcpmon-manager silence [--json] [--data DIR]",
    ],
    opts: &[
        "--from WHEN  start time in UTC, such as 22:00 or 2026-12-01T22:00Z (default: now)",
        "--for DURATION  how long the silence lasts, at most 30d (default: 1h)",
        "--until-up  end the silence when the targets are up again; without --for, it lasts at \
         most 30d",
        "--note TEXT  the reason for the silence",
        JSON,
        DATA,
    ],
    more: "A PATTERN is a target's name (* matches any characters), a target's address, or \
           group:NAME, which includes the group's agents. Quote wildcards in the shell: \"db*\". A \
           new silence replaces an existing one with the same PATTERN. Without a PATTERN, the \
           command lists what is muted.",
    free_max: PATTERNS_MAX,
};

pub const UNSILENCE: Program = Program {
    name: "tcpmon-manager unsilence",
    about: "Lifts silences before they expire.",
    usage: &["tcpmon-manager unsilence PATTERN...|--all [--data DIR]"],
    opts: &["--all  lift every silence", DATA],
    more: "Give the same PATTERN that you gave to silence, or one that matches several of them.\n\
           To end a maintenance window, edit the fleet file.",
    free_max: PATTERNS_MAX,
};

/// Handles `silence` in the running manager.
pub fn silence(core: &Core, args: &Args) -> Result<String> {
    if args.positionals().is_empty() {
        let entries = core.silences().entries(&core.fleet(), core.now());
        return Ok(if args.flag("--json") {
            json::document(|object| _ = object.field("muted", &entries))
        } else {
            format_table(&entries)
        });
    }

    let targets = resolve_patterns(args.positionals(), &core.fleet())?;
    let until_up = args.flag("--until-up");
    let duration = if until_up && !args.flag("--for") {
        DURATION_MAX
    } else {
        args.value("--for", parse_duration)?
    };
    let note = args.parsed("--note", parse_note)?.unwrap_or_default();
    let now = core.now();
    let from = args.parsed("--from", |text| parse_start(text, now))?;
    let until = from.unwrap_or(now).after(duration);

    let request = SilenceRequest::Silence { targets, from, until, until_up, note };
    Ok(core.mute(&request, "")? + "\n")
}

/// Handles `unsilence` in the running manager.
pub fn unsilence(core: &Core, args: &Args) -> Result<String> {
    let selection = match (args.positionals(), args.flag("--all")) {
        ([], true) => None,
        (texts @ [_, ..], false) => Some(resolve_patterns(texts, &core.fleet())?),
        _ => return Err(Error::new("expected PATTERN or --all")),
    };
    Ok(core.mute(&SilenceRequest::Unsilence(selection), "")? + "\n")
}

/// Parses `--from`: either a full timestamp, or a time of day that means its next occurrence.
fn parse_start(text: &str, now: Wall) -> Result<Wall, String> {
    match parse_human_time(&format!("today {text}"), now) {
        Ok(today) if today > now => Ok(today),
        Ok(today) => Ok(today.after(DAY)),
        Err(_) => parse_utc(text),
    }
}

fn parse_note(text: &str) -> Result<String, String> {
    if text.len() > NOTE_LEN_MAX || text.contains(char::is_control) {
        return Err(format!("expected a line of at most {NOTE_LEN_MAX} bytes"));
    }
    Ok(text.to_string())
}

fn format_table(entries: &[MutePeriod]) -> String {
    if entries.is_empty() {
        return "Nothing is muted, and no maintenance is planned.\n".to_string();
    }
    let mut rows = Vec::new();
    for entry in entries {
        rows.push([
            list_patterns(&entry.targets),
            entry.cause.as_str().to_string(),
            format_utc(entry.from),
            entry.until_text(),
            entry.note.clone(),
        ]);
    }
    table::table(["TARGETS", "MUTED BY", "FROM", "UNTIL", "NOTE"], &rows)
}

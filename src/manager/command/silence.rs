//! `tcpmon-manager silence` and `unsilence`, which the running manager carries out.

use std::time::Duration;

use crate::cli::{Args, Program};
use crate::config::PATTERNS_MAX;
use crate::error::{Error, Result};
use crate::json;
use crate::manager::command::args::{DATA, JSON};
use crate::manager::core::Core;
use crate::manager::silences::{Ask, LASTING_MAX, Muting, lasting, names, patterns};
use crate::model::Wall;
use crate::text::columns;
use crate::units::{parse_moment, parse_utc, utc_text};
const NOTE_LEN_MAX: usize = 200;

pub const SILENCE: Program = Program {
    name: "tcpmon-manager silence",
    about: "Mutes targets for a while: they are measured and shown, and nobody is alerted.",
    usage: &[
        "tcpmon-manager silence PATTERN... [--from WHEN] [--for DURATION] [--until-up] [--note TEXT] [--data DIR]",
        "tcpmon-manager silence [--json] [--data DIR]",
    ],
    opts: &[
        "--from WHEN  begin later, at 22:00 or 2026-12-01T22:00Z (UTC) (default: now)",
        "--for DURATION  how long, at most 30d (default: 1h)",
        "--until-up  end it when the targets are up again; without --for, after 30d at the latest",
        "--note TEXT  the reason",
        JSON,
        DATA,
    ],
    more: "A PATTERN is a target's name, in which * stands for any characters, its address, or group:NAME, which also means the group's agents. Quote it from the shell: 'db*'. A new silence replaces the one that the PATTERN has. Without a PATTERN, it prints what is muted.",
    free_max: PATTERNS_MAX,
};

pub const UNSILENCE: Program = Program {
    name: "tcpmon-manager unsilence",
    about: "Lifts silences before their time is over.",
    usage: &["tcpmon-manager unsilence PATTERN...|--all [--data DIR]"],
    opts: &["--all  lift every silence", DATA],
    more: "Write each PATTERN as you gave it to silence, or one that matches several of these.\nMaintenance ends when the fleet file says.",
    free_max: PATTERNS_MAX,
};

/// The running manager's answer to `silence`.
pub fn silence(core: &Core, args: &Args) -> Result<String> {
    if args.free().is_empty() {
        let entries = core.silences().entries(&core.fleet(), core.now());
        return Ok(if args.flag("--json") {
            json::document(|o| _ = o.field("muted", &entries))
        } else {
            table(&entries)
        });
    }
    let targets = patterns(args.free(), &core.fleet())?;
    let until_up = args.flag("--until-up");
    let lasting =
        if until_up && !args.flag("--for") { LASTING_MAX } else { args.value("--for", lasting)? };
    let note = args.parsed("--note", note)?.unwrap_or_default();
    let now = core.now();
    let day = Duration::from_secs(86_400);
    let next = |at: Wall| if at > now { at } else { at.after(day) };
    let begins = |text: &str| parse_moment(&format!("today {text}"), now).map(next);
    let from = args.parsed("--from", |text| begins(text).or_else(|_| parse_utc(text)))?;
    let until = from.unwrap_or(now).after(lasting);
    let ask = Ask::Silence { targets, from, until, until_up, note };
    core.mute(&ask, "").map(|done| done + "\n")
}

/// The running manager's answer to `unsilence`.
pub fn unsilence(core: &Core, args: &Args) -> Result<String> {
    let which = match (args.free(), args.flag("--all")) {
        ([], true) => None,
        (texts @ [_, ..], false) => Some(patterns(texts, &core.fleet())?),
        _ => return Err(Error::new("expected PATTERN or --all")),
    };
    core.mute(&Ask::Unsilence(which), "").map(|done| done + "\n")
}

fn note(text: &str) -> Result<String, String> {
    let fits = text.len() <= NOTE_LEN_MAX && !text.contains(char::is_control);
    let expected = || format!("expected a line of at most {NOTE_LEN_MAX} bytes");
    fits.then(|| text.to_string()).ok_or_else(expected)
}

fn table(entries: &[Muting]) -> String {
    if entries.is_empty() {
        return "Nothing is muted, and no maintenance is planned.\n".to_string();
    }
    let row = |entry: &Muting| {
        let (targets, cause) = (names(&entry.targets), entry.cause.as_str().to_string());
        [targets, cause, utc_text(entry.from), entry.until_text(), entry.note.clone()]
    };
    let rows: Vec<_> = entries.iter().map(row).collect();
    columns::table(["TARGETS", "MUTED BY", "FROM", "UNTIL", "NOTE"], &rows)
}

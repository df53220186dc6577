//! Measures how a year of edits to the fleet affects the manager's start, its memory and a report.
//!
//! The work is counted in instructions. At 100,000 targets a run takes many seconds, and the speed
//! of a virtual machine changes more from one run to the next than the edits add.

use std::fmt::Write as _;
use std::fs;
use std::time::Duration;

use tcpmon::sys::clock;
use tcpmon::testing::format_count;

use crate::fake::Waiting;
use crate::instructions::{count, counted, has_valgrind};
use crate::manager::{age, fill, run, run_with, serve, targets};
use crate::support::{Dir, Running, until};
use crate::table::Table;
use crate::web::complete;

const DAY_MS: u64 = 86_400_000;
const EDITS_PER_DAY: u64 = 10;
const SERVE: [&str; 5] = ["serve", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"];
/// Under Valgrind, a manager with 100,000 targets takes minutes to start.
const WAIT_MAX: Duration = Duration::from_mins(10);
/// The CPU time per second below which a manager counts as idle.
const IDLE_CPU_US: f64 = 50_000.0;
const FIGURES: [&str; 3] =
    ["instructions until the page is complete", "memory", "instructions for a report"];

pub fn edits(_: &Dir, table: &mut Table) {
    if !has_valgrind() {
        return eprintln!("edits: skipped, as there is no valgrind");
    }
    for (size, memory_goal) in [(1_000, 1.3), (100_000, 1.2)] {
        let dir = Dir::new(&format!("edits-{size}"));
        let waiting = [Waiting::new(0)];
        let (manager, data) = serve(&dir, &waiting, &targets(size), "1h");
        fill(&dir, &waiting, &targets(size), 1_000_000, 1_000_000 / size as u64);
        drop(manager);
        age(&data);

        let path = data.join("fleet.catalogue");
        let stored = fs::read_to_string(&path).expect("read the catalogue");
        let year_ago = clock::wall().before(Duration::from_millis(366 * DAY_MS)).0;
        let unedited = backdate(&stored, year_ago);
        let edited = unedited.clone() + &year_of_edits(&unedited, year_ago);

        let [before, after] = [unedited, edited].map(|text| {
            fs::write(&path, &text).expect("write the catalogue");
            let figures = measure(&dir);
            let loaded = fs::read_to_string(&path).expect("read the catalogue");
            let added = loaded.strip_prefix(&text).expect("the edits must be valid");
            assert!(added.is_empty(), "the edits must lead to the current fleet: {added:.999}");
            figures
        });
        for (no, goal) in [1.2, memory_goal, 1.2].into_iter().enumerate() {
            let what =
                format!("{} targets, ten edits a day: {}", format_count(size as u64), FIGURES[no]);
            table.at_most(&what, "x", goal, after[no] / before[no]);
        }
    }
}

/// Returns the members of a catalogue line that follow its time.
fn without_time(line: &str) -> &str {
    line.split_once(',').expect("a line has a time").1
}

fn backdate(catalogue: &str, at_ms: u64) -> String {
    catalogue.lines().map(|line| format!("{{\"at\":{at_ms},{}\n", without_time(line))).collect()
}

/// Returns the catalogue entries for a year of edits. Every second edit undoes the previous one, so
/// the fleet ends up as it began.
fn year_of_edits(catalogue: &str, start_ms: u64) -> String {
    let entries: Vec<&str> = catalogue.lines().map(without_time).collect();
    let targets: Vec<&str> =
        entries.iter().copied().filter(|entry| entry.contains(r#""target","#)).collect();
    let defaults = entries.iter().find(|entry| entry.contains(r#""defaults""#)).expect("defaults");

    let mut text = String::new();
    for pair in 0..365 * EDITS_PER_DAY / 2 {
        let at = start_ms + (pair + 1) * 2 * DAY_MS / EDITS_PER_DAY;
        let target = targets[pair as usize * 53 % targets.len()];
        let [edit, undo] = match pair % 7 {
            // The defaults change once a week.
            0 if pair % 70 == 0 => [with(defaults, r#""up_after":1"#), defaults.to_string()],
            0 | 1 => [with(target, r#""down_after":2"#), target.to_string()],
            2 => [target.replace("target-", "renamed-"), target.to_string()],
            3 => [target.replace(":5432", ":5433"), target.to_string()],
            4 => {
                [with(target, &format!(r#""group":"customer-{}""#, pair % 40)), target.to_string()]
            }
            5 => [
                format!(
                    r#""entry":"target","id":"{pair:x}","name":"guest-{pair}","address":"10.0.0.8:80"}}"#
                ),
                format!(r#""entry":"removed","id":"{pair:x}"}}"#),
            ],
            _ => [
                format!(
                    r#""entry":"window","number":{pair},"targets":["*7"],"from":{at},"to":{},"exclude":true}}"#,
                    at + 3_600_000
                ),
                format!(r#""entry":"window deleted","number":{pair}}}"#),
            ],
        };
        let _ = writeln!(text, "{{\"at\":{at},{edit}");
        let _ = writeln!(text, "{{\"at\":{},{undo}", at + DAY_MS / EDITS_PER_DAY);
    }
    text
}

/// Adds a member to the end of an entry.
fn with(entry: &str, member: &str) -> String {
    format!("{},{member}}}", entry.trim_end_matches('}'))
}

/// Returns the [`FIGURES`].
fn measure(dir: &Dir) -> [f64; 3] {
    finish_archiving(dir);
    let start = count(when_complete(run_with(counted, dir, &SERVE)));
    // The memory needs a run of its own, because Valgrind adds to it.
    let memory = when_complete(run(dir, &SERVE)).status("VmHWM");

    let mut report = run_with(counted, dir, &["report", "--json", "--since", "30d"]);
    report.wait();
    [start, memory, count(report)]
}

/// Runs a manager until it is idle. Otherwise, each run would find more days archived than the last.
fn finish_archiving(dir: &Dir) {
    let manager = when_complete(run(dir, &SERVE));
    until("the manager is idle", WAIT_MAX, || {
        (manager.cpu_us_per_second(5) < IDLE_CPU_US).then_some(())
    });
}

fn when_complete(manager: Running) -> Running {
    complete(&manager, WAIT_MAX);
    manager
}

//! Counts instructions with Valgrind, for the work whose time varies too much to reveal a regression.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::fake::Waiting;
use crate::load::{Sink, Site, fleet};
use crate::manager::{age, fill, targets, write_fleet};
use crate::support::{AGENT, Dir, MANAGER, NAME, Running, SCRIPT_TIMEOUT, arg, until};
use crate::table::Table;

const RECORDS: u64 = 100_000;
const TARGETS: usize = 10_000;
const VALGRIND_OPTIONS: [&str; 3] =
    ["--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null"];

pub fn instructions(dir: &Dir, table: &mut Table) {
    if !has_valgrind() {
        return eprintln!("instructions: skipped, as there is no valgrind");
    }
    history(dir, table);
    configuration(dir, table);
    let growth = add_urls(dir, 20_000) / add_urls(dir, 2_000);
    table.at_most("add -: instructions for 20,000 URLs on one host, to a tenth", "x", 12.0, growth);
}

pub fn has_valgrind() -> bool {
    Command::new("valgrind").arg("--version").output().is_ok()
}

/// Starts a program whose instructions are counted.
pub fn counted(program: &str, args: &[&str], place: &Path) -> Running {
    Running::start("valgrind", &[&VALGRIND_OPTIONS, &[program][..], args].concat(), place)
}

/// Ends a counted program if it is still running, and returns the number of its instructions.
pub fn count(mut program: Running) -> f64 {
    if !program.has_ended() {
        let pid = program.status("Pid").to_string();
        let _ = Command::new("sh").args(["-c", "kill \"$0\"", &pid]).status();
    }
    until("valgrind ends", SCRIPT_TIMEOUT, || program.has_ended().then_some(()));
    let log = program.log();
    let figure = log.split_once("refs:").and_then(|(_, rest)| rest.split_whitespace().next());
    figure.expect("valgrind's summary").replace(',', "").parse().expect("a number")
}

/// Stores a backlog, and reads it again for a report.
fn history(dir: &Dir, table: &mut Table) {
    let waiting = [Waiting::new(0)];
    let data = write_fleet(dir, &waiting, &targets(50), "10s");
    let config = dir.join("fleet.json");
    let files = ["--config", arg(&config), "--data", arg(&data)];
    let manager = counted(MANAGER, &[&["serve"], &files[..]].concat(), &dir.join("serve"));
    fill(dir, &waiting, &targets(50), RECORDS, 6);
    let per_record = count(manager) / RECORDS as f64;
    table.at_most("a backlog: instructions to store a record", "", 15_000.0, per_record);
    age(&data);

    let args = [&["report", "--json", "--since", "1d"], &files[..]].concat();
    let mut report = counted(MANAGER, &args, &dir.join("report"));
    report.wait();
    table.at_most(
        "a report: instructions for a record",
        "",
        3_900.0,
        count(report) / RECORDS as f64,
    );
}

/// Validates, sends and applies a large configuration.
fn configuration(dir: &Dir, table: &mut Table) {
    let sink = Sink::start(dir, 1, None);
    let agent_data = dir.join("agent-data");
    let args = ["--listen", "127.0.0.1:0", "--name", NAME, "--data", arg(&agent_data)];
    let mut agent = counted(AGENT, &args, &dir.join("agent"));
    let agent_addr = agent.listening(1)[0];
    let manager_data = dir.join("large-data");
    let site = Site { agent, agent_data, agent_addr, manager: None, manager_data };

    let config = dir.join("large.json");
    fs::write(&config, fleet(agent_addr, TARGETS, "1h", |_| sink.ports[0])).expect("write a file");
    let args = ["serve", "--config", arg(&config), "--data", arg(&site.manager_data)];
    let manager = counted(MANAGER, &args, &dir.join("large"));
    site.until_rows(TARGETS as u64);
    let per_target = (count(site.agent) + count(manager)) / TARGETS as f64;
    table.at_most("a configuration: instructions to apply a target", "", 174_000.0, per_target);
}

/// Returns the instructions that `add -` takes for this many URLs on one host.
fn add_urls(dir: &Dir, urls: usize) -> f64 {
    let data = dir.join(&format!("add-{urls}"));
    let (config, list) = (data.with_extension("json"), data.with_extension("txt"));
    fs::write(&config, r#"{"targets": []}"#).expect("write a file");
    let lines = (0..urls).map(|number| format!("http://shop.example.org/page{number}\n"));
    fs::write(&list, lines.collect::<String>()).expect("write a file");

    let shell = ["-c", r#"exec valgrind "$@" <"$0""#, arg(&list)];
    let command = [MANAGER, "add", "-", "--config", arg(&config), "--data", arg(&data)];
    let mut add = Running::start("sh", &[&shell[..], &VALGRIND_OPTIONS, &command].concat(), &data);
    add.wait();
    count(add)
}

//! Damages each state file in turn, and expects the program to keep it as `FILE.bad` and report it.
//!
//! The files are those that the programs write during the test, plus the JSON files that the
//! reference lists. A new state file is therefore covered without a change here.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::support::{Running, Site, files_in, until};

/// The name of the agent, and also of the receiver and the export.
const NAME: &str = "here";

/// The beginnings of the paths in a data directory that don't hold state of their own.
const NOT_STATE: [&str; 7] = [
    "lock",
    "control",
    // These hold records, whose loss `account::every_file` tests.
    "spool/",
    "reserve.",
    "waiting",
    // The embedded agent has the same files as any other.
    "local/",
    // This and `fleet` are written again from the fleet file at every start.
    "fleet.copy",
];

#[test]
fn an_agent_keeps_and_reports_each_damaged_file() {
    let site = Site::new(1);
    drop(start_both(&site));
    damage_each(&site.path(NAME), "| agent's file |", || start_agent(&site));
}

#[test]
fn a_manager_keeps_and_reports_each_damaged_file() {
    let site = Site::new(1);
    let (_agent, manager) = start_both(&site);
    drop(manager);
    let histories = fs::read_dir(site.path("manager/history")).unwrap();
    for history in histories.map(|entry| entry.unwrap().path()) {
        fs::write(history.join("former-names.json"), r#"[[1,"old"]]"#).unwrap();
    }
    damage_each(&site.path("manager"), "| manager's file |", || start_manager(&site));
}

#[test]
fn commands_that_only_read_leave_damaged_files_in_place() {
    let site = Site::new(1);
    drop(start_both(&site));
    let data = site.path("manager");
    let mut files = state_files(&data, "| manager's file |");
    // No report is possible without an agent's state, so damage that only in the second round.
    let (of_agents, others): (Vec<_>, Vec<_>) =
        files.iter().partition(|file| file.starts_with(data.join("agents")));
    for round in [others, of_agents] {
        for file in round {
            fs::write(file, "[").unwrap();
        }
        for command in ["report", "rehearse", "export", "audit", "validate"] {
            site.reading(&[command]);
        }
    }
    files.retain(|file| fs::read(file).ok().as_deref() != Some(b"["));
    assert_eq!(files, BTreeSet::new());
}

fn start_agent(site: &Site) -> Running {
    let any_port = "127.0.0.1:0";
    // Any program will do, and this one has the same path on every Unix.
    let args = ["--name", NAME, "--listen", any_port, "--http", any_port, "--alert", "/bin/echo"];
    site.agent_with(NAME, &args)
}

fn start_manager(site: &Site) -> Running {
    site.serve(&["--http", "127.0.0.1:0"])
}

/// Starts an agent and a manager, and waits until they have written their files.
fn start_both(site: &Site) -> (Running, Running) {
    let mut agent = start_agent(site);
    let address = agent.listening();
    let server = site.ports[0];
    let fleet = format!(
        r#"{{"agents":[{{"name":"{NAME}","address":"{address}"}}],
            "groups":[{{"name":"site","agents":["{NAME}"]}}],
            "targets":[{{"name":"web","address":"{server}","interval":"200ms","group":"site"}},
                {{"name":"job","heartbeat":"1h","group":"site"}}],
            "alerts":[{{"name":"{NAME}","run":["true"]}}],
            "export":[{{"name":"{NAME}","influx":"http://{server}/write"}}]}}"#
    );
    fs::write(site.path("fleet.json"), fleet).unwrap();
    let manager = start_manager(site);
    site.grows(NAME, 2);
    until("the state of the heartbeat", || {
        let files = files_in(&site.path(NAME));
        let is_saved =
            |file: &PathBuf| file.parent().unwrap().ends_with("heartbeats") && is_json(file);
        files.iter().any(is_saved).then_some(())
    });
    (agent, manager)
}

/// Damages each state file in `data` in each way, and runs the program that `start` starts.
fn damage_each(data: &Path, table_heading: &str, start: impl Fn() -> Running) {
    for file in state_files(data, table_heading) {
        let intact = fs::read(&file).ok();
        let bad = PathBuf::from(format!("{}.bad", file.display()));
        let reported = bad.strip_prefix(data).unwrap().to_str().unwrap();
        for damaged in [b"", truncated(intact.as_deref()), b"[true]\n"] {
            fs::write(&file, damaged).unwrap();
            let mut program = start();
            program.stderr.line(reported);
            assert!(program.alive(), "{reported}");
            program.kill();
            assert_eq!(fs::read(&bad).unwrap(), damaged, "{reported}");
            fs::remove_file(&bad).unwrap();
        }
        if let Some(intact) = intact {
            fs::write(&file, intact).unwrap();
        }
    }
}

/// Returns about the first half of a file, cut within a line.
fn truncated(intact: Option<&[u8]>) -> &[u8] {
    let Some(intact) = intact else { return b"[{" };
    let half = intact[..intact.len() / 2].trim_ascii_end();
    &half[..half.len().saturating_sub(1).max(1)]
}

/// Returns the state files that are in `data`, or in the reference's table with this heading.
fn state_files(data: &Path, table_heading: &str) -> BTreeSet<PathBuf> {
    let mut files: BTreeSet<PathBuf> = files_in(data).into_iter().collect();
    files.retain(|file| {
        let path = file.strip_prefix(data).unwrap().to_str().unwrap();
        let is_segment = path.starts_with("history/") && path.ends_with(".jsonl");
        let is_scratch = path.ends_with(".spare") || path.ends_with(".tmp") || path == "fleet";
        !is_segment && !is_scratch && !NOT_STATE.iter().any(|start| path.starts_with(start))
    });

    let (_, table) =
        include_str!("../../docs/reference/data.md").split_once(table_heading).unwrap();
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    let names = rows.flat_map(|row| row.split('|').nth(1).unwrap().split('`'));
    files.extend(
        names.map(|name| data.join(name.replace("NAME", NAME))).filter(|file| is_json(file)),
    );
    files
}

fn is_json(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "json")
}

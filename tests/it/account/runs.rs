//! Tests that lost records are detected even when all files of a run are gone, because the agent
//! and its managers record the end of each run in a separate file.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::Work;
use crate::support::{
    Link, Proxy, Running, copy_dir, program, segments, take_turn_at_high_load, until,
};

/// The run that a segment belongs to, from its name.
fn run_of(segment: &Path) -> String {
    let name = segment.file_name().unwrap().to_string_lossy().into_owned();
    name.split('-').nth(1).unwrap().to_string()
}

#[test]
fn an_audit_finds_any_missing_part_of_a_history() {
    let mut work = Work::begin(5);
    // Two runs that have ended and one that has not, each in several segments.
    for run in 0..3 {
        if run > 0 {
            work.kill_agent();
            work.start_agent();
        }
        // Each run is longer than the time that a kill may cost.
        work.account.comes("alpha", 30);
        work.holds();
        work.manager.kill();
        work.start_manager();
        work.account.comes("alpha", 30);
        work.holds();
    }
    work.kill_agent();
    work.manager.kill();
    let all = segments(&work.history());
    let of_run = |n: usize| -> Vec<PathBuf> {
        let runs: BTreeSet<String> = all.iter().map(|s| run_of(s)).collect();
        assert_eq!(runs.len(), 3, "{all:?}");
        let mut firsts = all.chunk_by(|a, b| run_of(a) == run_of(b));
        firsts.nth(n).unwrap().to_vec()
    };
    let [first, second, third] = [0, 1, 2].map(of_run);
    // A segment that has just begun may hold no result yet.
    let has_results = |path: &PathBuf| fs::read_to_string(path).unwrap().contains("\"ok\":");
    let last = |of: &[PathBuf]| of[of.iter().rposition(has_results).unwrap()..].to_vec();
    // The newest segment alone is no case: the agent sends its records again, as `every_file`
    // shows.
    let cases = [
        ("the first run", first.clone()),
        ("the second run", second.clone()),
        ("the newest run", third.clone()),
        ("the first segment of a run", second[..1].to_vec()),
        ("the last segment of a run that has ended", last(&second)),
        ("all segments", all.clone()),
        ("the history with its directory", vec![work.history()]),
    ];
    copy_dir(&work.site.path("manager"), &work.site.path("whole"));
    let mut hidden = Vec::new();
    for (what, gone) in cases {
        for path in gone {
            if path.is_dir() {
                fs::remove_dir_all(path).unwrap()
            } else {
                fs::remove_file(path).unwrap()
            }
        }
        let reckoning = work.account.reckon(&work.site, "manager", Instant::now());
        if reckoning.clean {
            hidden.push(format!("{what} is gone, and audit is clean: {reckoning}"));
        }
        fs::remove_dir_all(work.site.path("manager")).unwrap();
        copy_dir(&work.site.path("whole"), &work.site.path("manager"));
    }
    assert!(hidden.is_empty(), "{}", hidden.join("\n"));
}

#[test]
fn a_restored_manager_reports_records_that_its_agent_deleted() {
    let mut work = Work::begin(4);
    work.holds();
    work.manager.kill();
    copy_dir(&work.site.path("manager"), &work.site.path("backup"));
    work.start_manager();
    work.account.comes("alpha", 20);
    work.holds();
    work.kill_agent();
    work.start_agent();
    work.holds();
    // The agent deletes the run that has ended.
    until("one run in the spool", || {
        let left = segments(&work.site.path("alpha/spool"));
        let runs: BTreeSet<String> = left.iter().map(|s| run_of(s)).collect();
        (runs.len() == 1).then_some(())
    });
    work.manager.kill();
    fs::remove_dir_all(work.site.path("manager")).unwrap();
    copy_dir(&work.site.path("backup"), &work.site.path("manager"));
    work.start_manager();
    let reckoning = work.account.caught_up(&work.site, "manager");
    assert!(reckoning.lost > 0, "no record was lost, so this tested nothing");
    assert!(reckoning.holds(), "{reckoning}");
}

/// Starts a second manager with the same targets.
fn standby(work: &Work, at: SocketAddr) -> Running {
    let fleet = fs::read_to_string(work.site.path("fleet.json")).unwrap();
    let direct = fleet.replace(&at.to_string(), &work.at.to_string());
    fs::write(work.site.path("standby.json"), direct).unwrap();
    let mut command = program("tcpmon-manager");
    command.args(["serve", "--name", "spare", "--config"]);
    command.arg(work.site.path("standby.json"));
    command.arg("--data").arg(work.site.path("spare"));
    Running::start(&mut command)
}

#[test]
#[ignore = "make suite NAME=programs"]
fn a_restored_manager_gets_records_that_a_standby_already_has() {
    let _turn = take_turn_at_high_load();
    // A full spool would drop records. One target takes about half an hour to fill this one.
    let mut work = Work::of_room("4MiB", 1);
    let link = Proxy::start(work.at);
    let agents = [("alpha", link.addr)];
    work.account.fleet(&work.site, &agents, 1);
    let mut spare = standby(&work, link.addr);
    spare.stderr.connection_of("alpha");
    work.holds();
    spare.kill();
    work.manager.kill();
    copy_dir(&work.site.path("manager"), &work.site.path("backup"));
    work.start_manager();
    // Fill a segment with records, which the agent now keeps only for the standby.
    work.manager.stderr.connection_of("alpha");
    let spool = work.site.path("alpha/spool");
    let newest = segments(&spool).pop();
    work.account.fleet_with_fillers(&work.site, &agents, 1, 20);
    until("a new segment", || (segments(&spool).pop() != newest).then_some(()));
    work.account.fleet(&work.site, &agents, 1);
    work.agent.stderr.line(": 21 targets");
    work.agent.stderr.line(": 1 target");
    work.holds();
    work.manager.kill();
    fs::remove_dir_all(work.site.path("manager")).unwrap();
    copy_dir(&work.site.path("backup"), &work.site.path("manager"));
    // The restored manager asks for them over a slow link. Meanwhile the standby gets them all.
    let slow = Link { rate: Some(20 * 1024), ..Link::default() };
    link.set(slow);
    work.start_manager();
    work.manager.stderr.connection_of("alpha");
    let _spare = standby(&work, link.addr);
    let standby = work.account.caught_up(&work.site, "spare");
    assert!(standby.holds(), "{standby}");
    link.set(Link::default());
    let reckoning = work.account.caught_up(&work.site, "manager");
    assert!(reckoning.holds() && reckoning.lost == 0, "{reckoning}");
    assert!(reckoning.clean && reckoning.told == 0, "{reckoning}");
}

//! Tests a manager whose data directory is lost, restored or copied while its agents keep running.

use std::fs;

use crate::support::{Running, Site, copy_dir, program, segments, take_turn_at_high_load, until};

/// How many gaps with this reason are stored for alpha.
fn gaps(site: &Site, why: &str) -> usize {
    let lines = site.stored().remove("alpha").unwrap_or_default();
    let why = format!("\"why\":\"{why}\"");
    let gaps = lines.iter().filter(|l| l.contains("\"event\":\"gap\"") && l.contains(&why));
    gaps.count()
}

#[test]
fn a_restored_manager_fetches_its_lost_records_again() {
    let site = Site::new(20);
    // Each of the agent's segments holds many minutes, and only whole ones are deleted. So it
    // still has the records since the backup.
    let (mut agent, at) = site.agent("alpha", "127.0.0.1:0");
    site.fleet(&[("alpha", at)], 5, "100ms");
    let mut manager = site.serve(&[]);
    site.grows("alpha", 30);
    manager.kill();
    copy_dir(&site.path("manager"), &site.path("backup"));
    manager = site.serve(&[]);
    site.grows("alpha", 30);
    manager.kill();
    fs::remove_dir_all(site.path("manager")).unwrap();
    copy_dir(&site.path("backup"), &site.path("manager"));
    manager = site.serve(&[]);
    site.grows("alpha", 30);
    site.audited();
    assert_eq!(gaps(&site, "deleted"), 0);
    assert!(agent.alive() && manager.alive());
}

#[test]
#[ignore = "make suite NAME=programs"]
fn a_manager_reports_lost_records_that_its_agent_has_deleted() {
    let _turn = take_turn_at_high_load();
    let site = Site::new(20);
    let (mut agent, at) = site.agent_of_little_room("alpha", "127.0.0.1:0");
    site.fleet(&[("alpha", at)], 30, "100ms");
    let mut manager = site.serve(&[]);
    site.grows("alpha", 1);
    let first = segments(&site.path("alpha/spool")).remove(0);
    until("the agent to delete a segment", || (!first.exists()).then_some(()));
    manager.kill();
    fs::remove_dir_all(site.path("manager/history")).unwrap();
    manager = site.serve(&[]);
    site.grows("alpha", 30);
    let audit = site.audited();
    assert_eq!(gaps(&site, "deleted"), 1, "{audit}");
    assert!(agent.alive() && manager.alive());
}

#[test]
fn a_manager_on_copied_data_is_refused_and_disturbs_nobody() {
    let site = Site::new(2);
    let (_agent, at) = site.agent("alpha", "127.0.0.1:0");
    site.fleet(&[("alpha", at)], 10, "200ms");
    let mut manager = site.serve(&[]);
    site.grows("alpha", 20);
    copy_dir(&site.path("manager"), &site.path("copy"));
    let mut copied = program("tcpmon-manager");
    copied.args(["serve", "--name", "main", "--config"]);
    copied.arg(site.path("fleet.json")).arg("--data").arg(site.path("copy"));
    let mut copied = Running::start(&mut copied);
    copied.stderr.line("is already connected from another process with the same id");
    site.grows("alpha", 20);
    assert!(!manager.stderr.seen().contains("no contact"));
    // An empty fleet file changes nothing. The next valid one is loaded.
    fs::write(site.path("fleet.json"), "").unwrap();
    manager.stderr.line("not loaded; the previous configuration stays active");
    site.grows("alpha", 20);
    site.fleet(&[("alpha", at)], 12, "200ms");
    manager.stderr.line("changed on disk: loaded");
    copied.kill();
    site.audited();
}

//! Tests that an agent's limits count the records it holds, not the runs that made them.

use std::collections::HashSet;
use std::fs;
use std::time::Instant;

use super::Work;
use crate::support::{long, until};

#[test]
fn a_backlog_survives_many_short_agent_runs() {
    let mut work = Work::begin(4);
    work.holds();
    work.manager.kill();
    work.account.comes("alpha", 120);
    work.kill_agent();
    let backlog_ends = Instant::now();
    let at = work.at.to_string();
    let spool = work.site.path("alpha/spool");
    let mut known = HashSet::new();
    // In the long form these are more runs than one beat can list. Each agent is killed as soon as
    // it has written its first records.
    for _ in 0..long(260, 3) {
        let args = ["--listen", &at, "--flush", "0"];
        let mut agent = work.site.agent_with("alpha", &args);
        until("a new run", || {
            let names = fs::read_dir(&spool).unwrap().map(|entry| entry.unwrap().file_name());
            let new = names.filter(|name| !known.contains(name)).find(|name| {
                let text = fs::read_to_string(spool.join(name)).unwrap_or_default();
                text.contains("\"event\":\"start\"")
            });
            known.insert(new?).then_some(())
        });
        agent.kill();
    }
    // Each run takes a block on disk. So many need more room than the agent of the other tests has.
    let args = ["--listen", &at, "--name", "alpha"];
    work.agent = work.site.agent_with("alpha", &args);
    work.start_manager();
    work.account.catch_up(&work.site, "manager");
    let reckoning = work.account.reckon(&work.site, "manager", backlog_ends);
    assert!(reckoning.lost == 0, "{reckoning}");
}

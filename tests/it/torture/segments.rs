//! Tests an agent whose spool was modified while it was stopped: segments are missing, empty,
//! copied, renamed, or replaced by another agent's.

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::{
    Site, long, own_loopback, program, run, segments, take_turn_at_high_load, until,
};

/// The path of a segment, with the end of one part of its name replaced by `text`. The parts are
/// its order, its epoch and its first number.
fn renamed(path: &Path, part: usize, text: &str) -> PathBuf {
    let stem = path.file_stem().unwrap().to_str().unwrap();
    let mut parts: Vec<&str> = stem.split('-').collect();
    let old = parts[part];
    let new = format!("{}{text}", &old[..old.len() - text.len()]);
    parts[part] = &new;
    path.with_file_name(format!("{}.jsonl", parts.join("-")))
}

/// Something that is done to a spool. The arguments are its directory, one of its middle segments,
/// and a segment of another agent. A short run has time for the first two.
type Change = fn(&Path, &Path, &Path);

const CHANGES: [(&str, Change); 9] = [
    ("missing", |_, middle, _| fs::remove_file(middle).unwrap()),
    ("replaced by another agent's", |_, middle, other| {
        fs::copy(other, middle).unwrap();
    }),
    ("empty", |_, middle, _| fs::write(middle, "").unwrap()),
    ("copied as a later one", |_, middle, _| {
        fs::copy(middle, renamed(middle, 0, "99")).unwrap();
    }),
    ("copied to another first number", |_, middle, _| {
        fs::copy(middle, renamed(middle, 2, "99999")).unwrap();
    }),
    ("moved to another first number", |_, middle, _| {
        fs::rename(middle, renamed(middle, 2, "99999")).unwrap();
    }),
    ("copied to another epoch", |_, middle, _| {
        fs::copy(middle, renamed(middle, 1, "abcdef")).unwrap();
    }),
    ("moved to another epoch", |_, middle, _| {
        fs::rename(middle, renamed(middle, 1, "abcdef")).unwrap();
    }),
    ("joined by another agent's", |dir, _, other| {
        fs::copy(other, dir.join(other.file_name().unwrap())).unwrap();
    }),
];

/// A segment is an eighth of it: about 500 results.
const ROOM: &str = "512KiB";

/// How many gaps are stored for alpha.
fn gaps(site: &Site) -> usize {
    let lines = site.stored().remove("alpha").unwrap_or_default();
    let gap = |line: &&String| line.contains("\"event\":\"gap\"");
    lines.iter().filter(gap).count()
}

/// A segment of an agent that this test's manager does not know.
fn segment_of_another() -> (Site, PathBuf) {
    let site = Site::new(20);
    let (_agent, at) = site.agent_of_room(ROOM, "other", "127.0.0.1:0");
    site.fleet(&[("other", at)], 10, "100ms");
    let _manager = site.serve(&[]);
    site.grows("other", 50);
    let segment = segments(&site.path("other/spool")).pop().unwrap();
    (site, segment)
}

#[test]
#[ignore = "make suite NAME=programs"]
fn records_of_a_changed_spool_arrive_or_are_reported_missing() {
    let _turn = take_turn_at_high_load();
    let site = Site::new(20);
    let own = format!("{}:0", own_loopback());
    let (mut agent, at) = site.agent_of_room(ROOM, "alpha", &own);
    site.fleet(&[("alpha", at)], 30, "100ms");
    let mut manager = site.serve(&[]);
    let (_elsewhere, of_other) = segment_of_another();
    let mut before = gaps(&site);
    for (what, change) in CHANGES.into_iter().take(long(CHANGES.len(), 2)) {
        manager.kill();
        let dir = site.path("alpha/spool");
        // Wait for new segments, of which the manager has no records.
        // Their names need not sort last, because an earlier change may have renamed a segment.
        let existing = segments(&dir);
        until("new segments", || {
            let fresh = segments(&dir).into_iter().filter(|segment| !existing.contains(segment));
            (fresh.count() >= 4).then_some(())
        });
        agent.kill();
        let mut of_agent = segments(&dir);
        of_agent.retain(|segment| !existing.contains(segment));
        change(&dir, &of_agent[of_agent.len() - 3], &of_other);
        agent = site.agent_of_room(ROOM, "alpha", &at.to_string()).0;
        manager = site.serve(&[]);
        // Only now does the manager know which records it has to fetch.
        manager.stderr.connection_of("alpha");
        site.grows("alpha", 30);
        site.audited();
        assert!(agent.alive(), "{what}");
        if matches!(what, "missing" | "empty") {
            until("a gap in place of records that are certainly gone", || {
                (gaps(&site) > before).then_some(())
            });
        }
        before = gaps(&site);
    }
    manager.kill();
    let mut status = program("tcpmon-agent");
    status.args(["--status", "--json"]).arg("--data").arg(site.path("alpha"));
    run(&mut status).code(0).stdout_has("\"dropped\":0");
}

//! Tests files that are deleted or replaced while a program writes to them.

use std::fs;

use super::{Deed, Work};
use crate::support::segments;

/// What people do to a file that is being written to.
const DEEDS: [Deed; 2] = [
    ("rm", |file| fs::remove_file(file).unwrap()),
    ("sed -i", |file| {
        let copy = file.with_extension("new");
        fs::copy(file, &copy).unwrap();
        fs::rename(copy, file).unwrap();
    }),
];

#[test]
fn a_manager_loses_nothing_silently_when_its_file_is_removed() {
    for (deed, damage) in DEEDS {
        let work = Work::begin(4);
        work.holds();
        damage(segments(&work.history()).last().unwrap());
        work.account.comes("alpha", 40);
        let reckoning = work.account.caught_up(&work.site, "manager");
        assert!(reckoning.holds(), "{deed}: {reckoning}");
    }
}

#[test]
fn an_agent_loses_nothing_silently_when_its_file_is_removed() {
    for (deed, damage) in DEEDS {
        let mut work = Work::begin(4);
        work.holds();
        work.manager.kill();
        work.account.comes("alpha", 20);
        damage(segments(&work.site.path("alpha/spool")).last().unwrap());
        work.account.comes("alpha", 20);
        work.start_manager();
        let reckoning = work.account.caught_up(&work.site, "manager");
        assert!(reckoning.holds(), "{deed}: {reckoning}");
        let log = work.agent.stderr.seen();
        assert!(log.lines().count() < 20, "{deed}: {log}");
    }
}

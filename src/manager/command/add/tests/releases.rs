//! Compares the importer with the recorded results of earlier releases.

use std::collections::BTreeMap;

use super::add_list;
use crate::base::json;
use crate::fleet::{Fleet, FleetTarget, KeyRule, parse_fleet};

const RECORDED: &str = include_str!("../../../../../tests/data/compat/lists.txt");

struct Recording {
    list: String,
    today: Fleet,
    /// The fleet that each release made of the list, by its version.
    releases: BTreeMap<&'static str, Fleet>,
    /// Whether the file explains why today's importer disagrees with a release.
    is_explained: bool,
}

fn recordings() -> Vec<Recording> {
    let mut recordings = Vec::new();
    for block in RECORDED.split("\n\n").skip(1) {
        let (list, results) = block.split_once('\n').unwrap();
        let mut releases = BTreeMap::new();
        for line in results.lines().filter(|line| !line.starts_with("  why: ")) {
            let (labels, targets) = line.split_once(": ").unwrap();
            let text = format!(r#"{{"targets": {targets}}}"#);
            let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).expect(block);
            releases.extend(labels.split_whitespace().map(|label| (label, fleet.clone())));
        }
        recordings.push(Recording {
            list: json::parse(list.as_bytes()).unwrap().str().unwrap().into_owned(),
            today: releases.remove("today").unwrap(),
            releases,
            is_explained: results.contains("  why: "),
        });
    }
    assert!(recordings.len() > 500);
    recordings
}

/// Returns the targets, without their titles, after `list` has been added to `fleet`.
fn import(fleet: &Fleet, list: &str) -> Vec<FleetTarget> {
    let mut changed = fleet.clone();
    let fleet = if add_list(&mut changed, list, None).is_ok() { &changed } else { fleet };
    fleet.targets.iter().map(|target| FleetTarget { title: None, ..target.clone() }).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn each_list_keeps_the_targets_of_the_latest_release() {
    let mut changed = Vec::new();
    for Recording { list, today, releases, is_explained } in recordings() {
        let targets = import(&Fleet::default(), &list);
        assert_eq!(targets, today.targets, "{list}");
        let (_, latest) = releases.last_key_value().unwrap();
        if !is_explained && !latest.targets.iter().all(|target| targets.contains(target)) {
            changed.push(list);
        }
    }
    assert!(changed.is_empty(), "{changed:#?}");
}

#[test]
fn an_import_after_an_upgrade_renames_and_duplicates_nothing() {
    for Recording { list, today, releases, .. } in crate::sim::sample(recordings()) {
        for (version, fleet) in releases {
            let targets = import(&fleet, &list);
            let (old, new) = targets.split_at(fleet.targets.len());
            assert_eq!(old, fleet.targets, "{version}: {list}");
            // A target at any other address comes from a misread row, and may get a correct one.
            let is_right = |old: &&FleetTarget| {
                today
                    .targets
                    .iter()
                    .any(|it| it.address == old.address && it.exchange == old.exchange)
            };
            let right = old.iter().filter(is_right).count();
            assert!(right + new.len() <= today.targets.len(), "{version}: {list}");
        }
    }
}

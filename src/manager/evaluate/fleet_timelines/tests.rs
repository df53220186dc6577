//! Tests how row timelines combine into a target's. Timelines are written as one letter per second.

use super::*;
use crate::manager::evaluate::timeline::tests::{text, timeline};

pub fn when(down_when: DownWhen) -> Versioned<Rules> {
    Rules { down_when, ..Rules::default() }.into()
}

#[test]
fn a_target_changes_its_state_when_enough_rows_do() {
    let seen = ["uuddddu.", "uuuddu..", " .dddddd"].map(timeline);
    let seen: Vec<&Timeline> = seen.iter().collect();
    for (rule, expected) in
        [(DownWhen::Majority, "uuddddud"), (DownWhen::All, "uuudduud"), (DownWhen::Any, "uudddddd")]
    {
        assert_eq!(text(&combine_rows(&when(rule), &seen).changes, 8), expected, "{rule:?}");
    }
}

#[test]
fn agents_that_do_not_probe_a_target_do_not_count() {
    let one = [timeline("uuddddddu")];
    let gone = [timeline("uuddddddu"), timeline("uuuuu  uu")];
    for (rule, seen, expected) in [
        (DownWhen::AtLeast(2), &one[..], "uuddddddu"),
        (DownWhen::AtLeast(2), &gone, "uuuuudduu"),
        (DownWhen::All, &gone, "uuuuudduu"),
    ] {
        let seen: Vec<&Timeline> = seen.iter().collect();
        assert_eq!(text(&combine_rows(&when(rule), &seen).changes, 9), expected, "{rule:?}");
    }
}

/// No edit changes what was so before.
#[test]
fn a_rule_holds_from_its_edit_on() {
    let [any, all] = [DownWhen::Any, DownWhen::All].map(|rule| *when(rule).at(Wall(0)));
    let seen = ["udduudduddd", "uuuuuuuuuuu"].map(timeline);
    let seen: Vec<&Timeline> = seen.iter().collect();
    for (edits, expected) in [
        (vec![], "uuuuuuuuuuu"),
        (vec![(Wall(4), any)], "udduuuuuuuu"),
        // In the middle of an outage.
        (vec![(Wall(6), any)], "udduuduuuuu"),
        (vec![(Wall(4), all), (Wall(9), any)], "uuuuudduduu"),
    ] {
        let rules =
            Versioned::new(all, edits.into_iter().map(|(at, was)| (at, was.into())).collect());
        assert_eq!(text(&combine_rows(&rules, &seen).changes, 11), expected, "{rules:?}");
    }
}

#[test]
fn an_uplink_is_down_only_while_all_its_anchors_are_down() {
    for (anchors, expected) in
        [(["uudddddu", "uuudduuu"], "uuudduuu"), (["ddddddu", "??..ddu"], "????ddu")]
    {
        let anchors = anchors.map(timeline);
        let uplink = uplink_timeline(&anchors.iter().collect::<Vec<_>>());
        assert_eq!(text(&uplink.changes, expected.len() as u64), expected);
    }
}

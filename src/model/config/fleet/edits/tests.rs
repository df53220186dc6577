//! Tests sequences of fleet edits, applied every 100 ms starting at 100 ms.

use super::*;
use crate::model::config::{KeyRule, parse_fleet};

/// The last of these fleets, which remembers the others. Each is a list of targets, and what follows that.
fn last(fleets: &[&str]) -> Fleet {
    let parse = |text: &&str| parse_fleet(format!("{{{text}}}").as_bytes(), KeyRule::Waived);
    let all: Vec<Fleet> = fleets.iter().map(|text| parse(text).expect(text)).collect();
    let follow = |(mut before, at): (Fleet, u64), mut next: Fleet| {
        // As after a restart.
        before.edits = Edits::read(before.edits.text.clone(), &before, Wall(at)).into();
        next.edits = next.edits_since(&before, Wall(at)).into();
        (next, at + 100)
    };
    let mut all = all.into_iter();
    let first = all.next().expect("a fleet");
    all.fold((first, 100), follow).0
}

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

#[test]
fn a_name_means_what_it_meant_then() {
    let swapped = r#""targets":[{"name":"b","address":"h:1","was":"a"},{"name":"a","address":"h:2","was":"b"}"#;
    for (fleets, was, then, expected) in [
        (&[r#""targets":["db h:1"]"#, r#""targets":["database h:1"]"#][..], "db", 99, "database"),
        // An agent that was away goes on using the old one.
        (&[r#""targets":["db h:1"]"#, r#""targets":["database h:1"]"#], "db", 500, "database"),
        (
            &[r#""targets":["a h:1"]"#, r#""targets":["b h:1"]"#, r#""targets":["c h:1"]"#],
            "a",
            99,
            "c",
        ),
        // Another one gets the name later, or at once.
        (
            &[r#""targets":["a h:1"]"#, r#""targets":["b h:1"]"#, r#""targets":["b h:1","a h:2"]"#],
            "a",
            99,
            "b",
        ),
        (
            &[r#""targets":["a h:1"]"#, r#""targets":["b h:1"]"#, r#""targets":["b h:1","a h:2"]"#],
            "a",
            250,
            "a",
        ),
        (
            &[
                r#""targets":["a h:1"]"#,
                r#""targets":[{"name":"b","address":"h:1","was":"a"},"a h:2"]"#,
            ],
            "a",
            99,
            "b",
        ),
        (&[r#""targets":["a h:1","b h:2"]"#, &format!("{swapped}]")], "a", 99, "b"),
        // It had left before.
        (
            &[
                r#""targets":["a h:1"]"#,
                r#""targets":["c h:3"]"#,
                r#""targets":["c h:3",{"name":"b","address":"h:1","was":"a"}]"#,
            ],
            "a",
            99,
            "b",
        ),
        // What is said counts once.
        (
            &[
                r#""targets":["a h:1","b h:2"]"#,
                &format!("{swapped}]"),
                &format!("{swapped},\"c h:3\"]"),
            ],
            "a",
            99,
            "b",
        ),
        // One that was renamed before gets another name.
        (
            &[
                r#""targets":["a h:1"]"#,
                r#""targets":[{"name":"b","address":"h:2","was":"a"}]"#,
                r#""targets":[{"name":"c","address":"h:2","was":"a"}]"#,
            ],
            "b",
            199,
            "c",
        ),
        // Nobody knows which of two at one address is which; and only the addresses may have changed.
        (&[r#""targets":["a h:1","b h:1"]"#, r#""targets":["c h:1","d h:1"]"#], "a", 99, "a"),
        (&[r#""targets":["a h:1","b h:2"]"#, r#""targets":["a h:2","b h:1"]"#], "a", 99, "a"),
    ] {
        let fleet = last(fleets);
        let found = fleet.edits.names.now(&name(was), Wall(then)).clone();
        assert_eq!(found.as_str(), expected, "{fleets:?} {was} {then}");
        // And back again.
        if then == 99 && found != name(was) {
            assert_eq!(fleet.edits.was((&found, None), Wall(then)).0, &name(was), "{fleets:?}");
        }
    }
}

/// One leaves an address, and one comes there: is it the same under a new name?
#[test]
fn another_service_at_an_address_has_a_history_of_its_own() {
    for (new, is_same) in [
        (r#""b h:1""#, true),
        (r#"{"name":"b","address":"h:1","interval":"5s","cert_days":9,"down_after":1}"#, true),
        (r#"{"name":"b","address":"h:1","script":"redis"}"#, false),
        // It says itself that it was called so before.
        (r#"{"name":"b","address":"h:1","was":"b"}"#, false),
        (r#"{"name":"b","address":"h:1","was":"a","script":"redis"}"#, true),
    ] {
        let fleet = last(&[r#""targets":["a h:1"]"#, &format!("\"targets\":[{new}]")]);
        let (before, expected) = (name("a"), name(if is_same { "b" } else { "a" }));
        assert_eq!(*fleet.edits.names.now(&before, Wall(99)), expected, "{new}");
    }
}

#[test]
fn rules_hold_until_they_are_edited() {
    let fleets = [
        r#""defaults":{"up_after":7},"targets":[{"name":"db","address":"h:1","down_after":2},"web h:2"]"#,
        r#""targets":[{"name":"db","address":"h:1","down_after":5},"web h:2"]"#,
        r#""targets":[{"name":"database","address":"h:1","down_after":5,"comment":"new"},"web h:2"]"#,
        r#""targets":["web h:2"]"#,
        r#""targets":[{"name":"database","address":"h:1","down_after":9,"interval":"1m"},"web h:2"]"#,
    ];
    let fleet = last(&fleets);
    let rules = [0, 1].map(|place| fleet.rules_over_time(&fleet.targets[place]));
    let of = |rules: &Rules| (rules.down_after, rules.up_after, rules.interval.as_secs());
    let seen = [0, 99, 100, 299, 300, 400].map(|at| of(rules[0].at(Wall(at))));
    assert_eq!(seen, [(2, 7, 10), (2, 7, 10), (5, 2, 10), (5, 2, 10), (9, 2, 60), (9, 2, 60)]);
    let seen = [99, 100, 400].map(|at| of(rules[1].at(Wall(at))));
    assert_eq!(seen, [(3, 7, 10), (3, 2, 10), (3, 2, 10)]);
    // What decides nothing is not remembered, nor is a damaged line.
    assert_eq!(
        last(&[fleets[3], r#""targets":[{"name":"web","address":"h:2","tags":["a"]}]"#]).edits.text,
        ""
    );
    let damaged = fleet.edits.text.replacen("until", "untli", 1);
    assert_eq!(Edits::read(damaged, &fleet, Wall(500)).defaults, []);
}

#[test]
fn an_edit_counts_from_now_if_the_clock_was_set_back() {
    let fleet = last(&[r#""targets":["a h:1"]"#, r#""targets":["b h:1"]"#]);
    assert_eq!(fleet.edits.latest, Wall(100));
    assert_eq!(Edits::read(fleet.edits.text.clone(), &fleet, Wall(50)).latest, Wall(50));
}

#[test]
fn dependencies_last_as_long_as_they_are_written() {
    let targets = |depends: &str| {
        format!("\"targets\":[\"a h:1\",\"b h:2\",{{\"name\":\"c\",\"address\":\"h:3\"{depends}}}]")
    };
    let fleets =
        ["", ",\"depends_on\":[\"a\"]", ",\"depends_on\":[\"a\",\"b\"]", ",\"depends_on\":[\"b\"]"]
            .map(targets);
    let renamed = fleets[3].replace("\"b", "\"bb");
    let fleet = last(&fleets.iter().chain([&renamed]).map(String::as_str).collect::<Vec<_>>());
    let found = fleet.dependencies(&fleet.targets[2]);
    let found: Vec<_> =
        found.iter().map(|(on, span)| (on.as_str(), span.from.0, span.until.0)).collect();
    assert_eq!(found, [("a", 100, 300), ("bb", 200, u64::MAX)]);
}

#[test]
fn old_edits_make_room_for_new_ones() {
    let targets = |down_after: u32| {
        let target = |no: u32| {
            format!("{{\"name\":\"t{no}\",\"address\":\"h:{no}\",\"down_after\":{down_after}}}")
        };
        format!("\"targets\":[{}]", (1..=300).map(target).collect::<Vec<_>>().join(","))
    };
    let fleets: Vec<String> = (1..=10).map(targets).collect();
    let fleet = last(&fleets.iter().map(String::as_str).collect::<Vec<_>>());
    let text = &fleet.edits.text;
    assert!(
        (100_000..=TEXT_BYTES_MIN + 300 * TEXT_BYTES_EACH).contains(&text.len()),
        "{}",
        text.len()
    );
    let rules = fleet.rules_over_time(&fleet.targets[0]);
    let seen = [0, 850, 900].map(|at| rules.at(Wall(at)).down_after);
    // What was before counts as what is known first.
    assert_eq!(seen, [3, 9, 10]);
}

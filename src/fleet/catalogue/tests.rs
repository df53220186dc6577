//! Tests sequences of fleet edits. The first fleet is loaded at 1000 ms, and each later one 1000 ms
//! after the previous one.

use std::time::Duration;

use super::*;
use crate::base::json::Field;
use crate::base::time_zone::Month;
use crate::base::units::{format_utc, parse_utc};
use crate::fleet::{KeyRule, parse_fleet};
use crate::model::record::{Body, Record, SkipReason};
use crate::model::{Epoch, Rules};
use crate::sys::clock::simulated::SeededRng;

const NOW: Wall = Wall(1_000_000);

impl Fleet {
    /// Returns the fleet's catalogue, or else one that was migrated from this fleet.
    pub(crate) fn migrated(&self) -> Arc<Catalogue> {
        if !self.catalogue.is_empty() {
            return Arc::clone(&self.catalogue);
        }
        Arc::new(Catalogue::migrate("", self, Wall::LAST, |_| {}))
    }
}

pub(super) fn name(text: &str) -> Name {
    text.parse().unwrap()
}

/// Parses a fleet with the agents `x` and `y`. The text is a comma-separated list of targets,
/// optionally followed by `;` and more JSON members. A target is `NAME PORT [KEY=VALUE]...`.
fn fleet(text: &str) -> Fleet {
    let (targets, members) = text.split_once(';').unwrap_or((text, r#""page":{}"#));
    let mut entries = Vec::new();
    for target in targets.split(',').filter(|target| !target.is_empty()) {
        let words: Vec<&str> = target.split_whitespace().collect();
        let mut entry = format!(r#""name":"{}","address":"h:{}""#, words[0], words[1]);
        for (key, value) in words[2..].iter().filter_map(|word| word.split_once('=')) {
            entry += &match key {
                "agents" | "depends_on" => {
                    format!(r#","{key}":["{}"]"#, value.replace('+', "\",\""))
                }
                "down_after" | "goal" | "paused" => format!(r#","{key}":{value}"#),
                _ => format!(r#","{key}":"{value}""#),
            };
        }
        entries.push(format!("{{{entry}}}"));
    }
    let text = format!(
        r#"{{"agents":[{{"name":"x","dials_in":true}},{{"name":"y","dials_in":true}}],"targets":[{}],{members}}}"#,
        entries.join(",")
    );
    parse_fleet(text.as_bytes(), KeyRule::Waived).expect(&text)
}

/// Saves and loads a catalogue, as a restart does.
fn reloaded(catalogue: &Catalogue, now: Wall) -> Arc<Catalogue> {
    let loaded = load(&catalogue.to_text(), now);
    assert_eq!(*loaded, *catalogue);
    loaded
}

pub fn load(text: &str, now: Wall) -> Arc<Catalogue> {
    let (loaded, damaged) = Catalogue::parse([None, None, Some(text.into())], now, |_| None);
    assert_eq!(damaged, 0);
    Arc::new(loaded)
}

/// Parses `main` without side files, and returns the number of damaged lines.
fn parse_main(main: &[u8]) -> (Catalogue, usize) {
    Catalogue::parse([None, None, Some(main.into())], NOW, |_| None)
}

#[test]
fn the_default_for_loss_applies_to_pings_and_queries_from_the_upgrade_on() {
    let text = r#"{"targets":["ping ping://h","dns dns://h/a.example","tcp h:7",
        {"name":"off","address":"ping://i","loss":0}]}"#;
    let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    let stored = Arc::<Catalogue>::default().updated(&fleet, Wall(1000)).to_text();
    let stored = stored.replace(r#","datagram":"ping""#, "").replace(r#","datagram":"dns""#, "");
    let upgraded = load(&stored, NOW).updated(&fleet, NOW);
    for (target, expected) in [("ping", Some(10)), ("dns", Some(10)), ("tcp", None), ("off", None)]
    {
        let rules = &upgraded.listed(&name(target)).unwrap().rules;
        assert_eq!((rules.at(Wall(2000)).loss, rules.now.loss), (None, expected), "{target}");
        assert_eq!(rules.now.ignores_loss, target == "off");
    }
}

#[test]
fn targets_with_the_same_traits_keep_their_own_fields_when_loaded() {
    let line = |at: u64, id: u64, address: &str, traits: &str| {
        format!(
            r#"{{"at":{at},"entry":"target","id":"{id:016x}","name":"t{id}","address":"{address}"{traits}}}"#
        ) + "\n"
    };
    let valid = [
        line(1_000, 1, "a:1", r#","group":"x""#),
        line(2_000, 2, "[::1]:2", r#","group":"x""#),
        line(3_000, 3, "c:3", r#","group":"y""#),
    ]
    .concat();
    let text = valid.clone() + &line(u64::MAX, 4, "d:4", r#","group":"x""#);
    let (loaded, damaged) = parse_main(text.as_bytes());
    assert_eq!((loaded.to_text(), damaged), (valid, 1));
}

/// Loads `fleets` in turn. One that starts with `>` is in another file than the one before it.
pub(super) fn catalogue(fleets: &[&str]) -> Arc<Catalogue> {
    let mut catalogue = Arc::<Catalogue>::default();
    for (text, second) in fleets.iter().zip(1..) {
        let now = Wall(second * 1_000);
        let is_other_file = text.starts_with('>');
        let text = text.trim_start_matches('>');
        catalogue = reloaded(&catalogue.updated(&Fleet { is_other_file, ..fleet(text) }, now), now);
        assert!(Arc::ptr_eq(&catalogue, &catalogue.updated(&fleet(text), now)), "{fleets:?}");
    }
    catalogue
}

#[test]
fn a_target_keeps_its_identity_only_if_it_is_recognised() {
    const SWAPPED: &str = "b 1 was=a, a 2 was=b";
    // The expected value is the label of the target that the first fleet calls `a`.
    for (fleets, expected) in [
        (&["a 1", "b 1", "c 1 down_after=9"][..], "c"),
        (&["a 1", "a 2 group=g agents=y"], "a"),
        (&["a 1", "b 1", "b 1, a 2"], "b"),
        (&["a 1, b 2", "a 2, b 1"], "a"),
        // These are not renames.
        (&["a 1", "b 2"], "a"),
        (&["a 1", "b 1 script=redis"], "a"),
        (&["a 1 agents=x", "b 1 agents=y"], "a"),
        (&["a 1, b 1", "c 1, d 1"], "a"),
        (&["a 1", "b 1 was=b"], "a"),
        // Another file has its own devices.
        (&["a 1", ">a 1 script=redis"], "a"),
        (&["a 1", ">a 2"], "a.former"),
        (&["a 1", ">b 1"], "a"),
        (&["a 1", ">a 2", ">a 1"], "a"),
        (&["a 1", ">b 2 was=a"], "b"),
        (&["a 1", ">a 2 was=a"], "a"),
        (&["a 1", ">a 2", "a 2 was=a"], "a"),
        (&["a 1", "b 1 was=a", ">a 2, b 3", ">b 1 was=a"], "b"),
        // `was` counts once.
        (&["a 1", "b 2 was=a, a 1"], "b"),
        (&["a 1", "b 2 was=a", "b 2 was=a, a 1"], "b"),
        (&["a 1", "b 2 was=a", "c 2 was=a"], "c"),
        (&["a 1", "", "b 2 was=a"], "b"),
        (&["a 1", "c 1 was=b"], "c"),
        (&["a 1, b 2", "b 1 was=a"], "b"),
        (&["a 1, b 2", SWAPPED, &format!("{SWAPPED}, c 3")], "b"),
        (&["a 1, b 2", SWAPPED, "a 1 was=b, b 2 was=a"], "a"),
        (&["b 1, a 2", "c 1 was=b, a 2", "b 2", "b 2, c 1 was=b"], "b"),
        // `was` may be added afterwards.
        (&["a 1", "b 2", "b 2 was=a"], "b"),
        (&["a 1", "a 1, b 2", "b 2 was=a"], "b"),
        (&["a 1", "", "a 2", "a 2 was=a"], "a"),
        // A name is added again.
        (&["a 1 group=g agents=x", "", "a 1 group=g agents=x+y"], "a"),
        (&["a 1", "", "a 2 was=a"], "a"),
        (&["a 1", "", "a 2"], "a.former"),
        (&["a 1 group=g", "", "a 1 group=h"], "a.former"),
        (&["a 1 agents=x", "", "a 1 agents=y"], "a.former"),
        (&["a 1", "", "a 2", "", "a 1"], "a"),
        (&["a 1", "", "a 2", "", "a 3"], "a.former2"),
        (&["a 1", "", "a 2, a.former 3"], "a.former2"),
    ] {
        let found = catalogue(fleets).current_name(&name("a"), Wall(1_000));
        assert_eq!(found.as_str(), expected, "{fleets:?}");
    }
}

#[test]
fn history_counts_for_the_group_of_its_time() {
    // The expected value is the group of `a` at 1500 ms, and now.
    for (fleets, expected) in [
        (&["a 1 group=g, b 2 group=h", "a 1 group=h, b 2 group=h"][..], "g h"),
        (&["a 1 group=g, b 2 group=g", "a 1 group=h, b 2 group=g"], "g h"),
        (&["a 1 group=g", "a 1", "a 1 group=h"], "g h"),
        (&["a 1", "a 2", "a 2 group=g"], "g g"),
        // The whole group is renamed, which includes its former members.
        (&["a 1 group=g, b 2 group=g", "a 1 group=h, b 3 group=h"], "h h"),
        (&["a 1 group=g, b 2 group=g", "b 2 group=g", "b 2 group=h"], "h h"),
        (&["a 1 group=g agents=x", "a 1 group=h agents=y+x"], "h h"),
        // These are moves, although the old group ends up empty.
        (&["a 1 group=g", "a 2 group=h"], "g h"),
        (&["a 1 group=g agents=x", "a 1 group=h agents=y"], "g h"),
        (&["a 1 group=g, b 2 group=h", "a 1 group=g", "a 1 group=h"], "g h"),
        (&["a 1 group=g, b 2 group=i", "a 1 group=h, b 2 group=h"], "g h"),
        (&["a 1 group=g", r#"a 1 group=h;"groups":[{"name":"g"}]"#], "g h"),
    ] {
        let catalogue = catalogue(fleets);
        let target = catalogue.get(&name("a")).unwrap();
        let groups = [Wall(1_500), NOW].map(|at| target.group_at(at).unwrap().as_str());
        assert_eq!(groups.join(" "), expected, "{fleets:?}");
    }
}

/// Matches the records of agent `x` for the name `a`, and returns the outcome of each result.
///
/// The words are `+PORT@MS` for a `began` record, `=PORT@MS` for a resumed one, `gap` for a lost
/// record, and `MS` for a result.
fn matches(catalogue: &Arc<Catalogue>, records: &str) -> String {
    let mut matcher = Matcher::new(Arc::clone(catalogue), AgentNames::only(&name("x")));
    let mut found = Vec::new();
    for (word, seq) in records.split(' ').zip(1..).filter(|(word, _)| *word != "gap") {
        let (began, at) = word.split_once('@').unwrap_or(("", word));
        let at = Wall(at.parse().unwrap());
        let target = name("a");
        let body = match began.split_at_checked(1) {
            Some((kind, port)) => {
                let address = format!("h:{port}").parse().unwrap();
                Body::Began {
                    target,
                    address,
                    interval: Duration::from_secs(1),
                    resumed: kind == "=",
                }
            }
            None => Body::Skip { target, count: 1, why: SkipReason::Busy },
        };
        matcher.observe(Epoch(1), &Record { seq, at, body }, at, &mut |_, _| None);
        if began.is_empty() {
            found.push(match matcher.find(&name("a"), at) {
                Match::Target(target) => target.label.to_string(),
                Match::Forgotten => "forgotten".to_string(),
                Match::Unassigned => "-".to_string(),
            });
        }
    }
    found.join(" ")
}

#[test]
fn results_are_matched_by_agent_name_and_address() {
    let swap = ["a 1, b 2", "b 1 was=a, a 2 was=b"];
    for (fleets, records, expected) in [
        (&["a 1"][..], "+1@1000 1500 +2@1600 1700", "a -"),
        (&["a 1 agents=y"], "+1@1000 1500", "-"),
        (&["a 1 agents=x", "a 1 agents=y"], "+1@1000 1999 2000", "a -"),
        (&["a 1 agents=x", "", "a 1 agents=y"], "+1@1000 1500 2500 3500", "a.former - -"),
        (
            &["a 1 group=g", r#"a 1 group=g;"groups":[{"name":"g","agents":["y"]}]"#],
            "1500 2500",
            "a -",
        ),
        // The agent is offline during the edit.
        (&["a 1", "b 1", "b 2"], "+1@1000 1500 2500 3500", "b b b"),
        (&swap, "+1@1000 1500 2500 +2@2600 2700", "b b a"),
        (&["a 1", "", "a 2"], "+1@1000 3500 +2@3600 3700", "- a"),
        (&["a 1", "", "a 1"], "+1@1000 1500 =1@2200 2500 3500", "a - a"),
        // Its clock is set back.
        (&swap, "+2@2000 2500 1500 5", "a a a"),
        // Without a `began` record, the address is the one of the first result's time.
        (&swap, "1500 2500", "b b"),
        (&swap, "+1@1000 1500 gap 2500", "b a"),
        // Only the time distinguishes two targets with the same address.
        (&["a 1 group=g", "", "a 1 group=h"], "+1@1000 1500 2500 3500", "a.former - a"),
        // A standby manager loads each edit later than the agent does.
        (&["", "a 1"], "+1@500 600 1500", "a a"),
        (&["", "a 1"], "+2@500 600", "-"),
        (&["a 1", "", "a 1"], "+1@1000 1500 +1@2600 2700", "a a"),
        (&["a 1", "a 2"], "+1@1000 1200 +2@1500 1600", "a a"),
    ] {
        assert_eq!(matches(&catalogue(fleets), records), expected, "{fleets:?} {records}");
    }
}

#[test]
fn a_target_is_new_only_if_neither_it_nor_its_name_has_a_past() {
    for (fleets, expected) in [
        (["b 2", "b 2", "a 1, b 2"], true),
        (["a 1", "", "a 1"], false),
        (["a 1 group=g", "", "a 2 group=h"], false),
        (["b 1", "b 1", "a 1 was=b"], false),
    ] {
        assert_eq!(catalogue(&fleets).is_new(&name("a"), Wall(2_500)), expected, "{fleets:?}");
    }
}

#[test]
fn forgetting_covers_one_target_or_the_time_in_one_group() {
    let moves =
        ["a 1 group=g, b 2 group=h, c 3 group=g", "a 1 group=h, c 3 group=g", "c 3 group=g"];
    for (fleets, pattern, expected) in [
        (&moves[..], "a", "forgotten forgotten forgotten"),
        (&moves, "group:g", "forgotten a -"),
        (&moves, "group:h", "a forgotten forgotten"),
        (&moves[..2], "group:g", "forgotten a a"),
        (&moves[..2], "a", "a a a"),
        (&["a 1 group=g", "", "a 1 group=h", ""], "a", "a - forgotten"),
    ] {
        let forgotten = catalogue(fleets).forgetting(&[pattern.parse().unwrap()], &[], NOW);
        let found = matches(&reloaded(&forgotten, NOW), "+1@1000 1500 2500 3500");
        assert_eq!(found, expected, "{fleets:?} {pattern}");
    }

    // The same target starts from scratch if it is added again, and its name may be shown again.
    let forgotten =
        catalogue(&["a 1", ""]).forgetting(&["a".parse().unwrap()], &[name("pi")], Wall(3_000));
    let again = Arc::new(forgotten).updated(&fleet("a 1 was=a"), Wall(4_000));
    assert_eq!(matches(&again, "+1@1000 1500 3500 4500"), "forgotten forgotten a");
    assert!(again.is_new(&name("a"), Wall(4_000)));
    let is_forgotten = |(text, at)| again.has_forgotten(&name(text), Wall(at));
    assert_eq!(
        [("a", 1_500), ("pi", 1_500), ("b", 1_500), ("a", 4_500)].map(is_forgotten),
        [true, true, false, false]
    );
}

#[test]
fn rules_and_dependencies_apply_until_they_are_edited() {
    let catalogue = catalogue(&[
        r#"a 1 down_after=2, p 2, q 3;"defaults":{"up_after":7}"#,
        "a 1 down_after=5 depends_on=p, p 2, q 3",
        "b 1 down_after=5 depends_on=p+q, p 2, q 3",
        "b 1 depends_on=r, r 3",
    ]);
    let target = catalogue.get(&name("b")).unwrap();
    let counts = |rules: &Rules| (rules.down_after, rules.up_after);
    let rules = [0, 1_999, 2_000, 3_999, 4_000].map(|at| counts(target.rules.at(Wall(at))));
    assert_eq!(rules, [(2, 7), (2, 7), (5, 2), (5, 2), (3, 2)]);
    let parents = catalogue.dependencies(target).into_iter();
    let parents: Vec<_> =
        parents.map(|(on, span)| (on.as_str(), span.from.0, span.until.0)).collect();
    assert_eq!(parents, [("p", 2_000, 4_000), ("r", 3_000, u64::MAX)]);
}

#[test]
fn an_edit_costs_only_what_it_changed() {
    let targets: Vec<String> =
        (1..=50).map(|no| format!("t{no} {no} group=g depends_on=p")).collect();
    let window = |day| format!(r#"{{"targets":["t1"],"weekly":"{day} 02:00-04:00"}}"#);
    let text = |parent: &str, members: &str| {
        format!("{},p 99;{members}", targets.join(",")).replace("p 99", parent)
    };
    let first = text("p 99", &format!(r#""maintenance":[{}]"#, window("Sun")));
    let both = format!(r#""maintenance":[{},{}]"#, window("Sun"), window("Mon"));
    let same = format!(r#""maintenance":[{}]"#, window("Sun"));
    for second in [
        text("p 99", &both),
        text("p 98", &same),
        text("p 99", &format!(r#"{same},"defaults":{{"down_after":9}}"#)),
        text("p 99", &format!(r#"{same},"groups":[{{"name":"g","agents":["x"]}}]"#)),
        first.replace("=p", "=q").replace("p 99", "q 99"),
    ] {
        let added =
            catalogue(&[&first, &second]).entries.len() - catalogue(&[&first]).entries.len();
        assert_eq!(added, 1, "{second}");
    }
}

#[test]
fn a_window_applies_to_the_targets_that_it_meant() {
    // The window covers the first minute, and the first fleet is loaded within it.
    let window = |pattern: &str| {
        format!(
            r#";"groups":[{{"name":"g"}},{{"name":"h"}}],"maintenance":[{{"targets":["{pattern}"],"from":"1970-01-01T00:00Z","to":"1970-01-01T00:01Z"}}]"#
        )
    };
    let [a, b, g, h] = ["a", "b", "group:g", "group:h"].map(window);
    let groups = r#";"groups":[{"name":"g"},{"name":"h"}]"#;
    let moved = [format!("a 1 group=g{groups}"), format!("a 1 group=h{groups}")];
    for (fleets, label, expected) in [
        (
            vec![format!("a 1, b 2{a}"), format!("b 1 was=a, a 2 was=b{a}")],
            "b",
            vec![(0, 2_000, 0)],
        ),
        (
            vec![format!("a 1, b 2{a}"), format!("b 1 was=a, a 2 was=b{a}")],
            "a",
            vec![(2_000, 60_000, 0)],
        ),
        (vec!["a 1".into(), "b 1".into(), format!("b 1{b}")], "b", vec![(0, 60_000, 3_000)]),
        (
            vec!["a 1".into(), String::new(), format!("a 2{a}")],
            "a.former",
            vec![(3_000, 60_000, 3_000)],
        ),
        ([&moved[..], &[format!("a 1 group=h{g}")]].concat(), "a", vec![(0, 2_000, 3_000)]),
        ([&moved[..], &[format!("a 1 group=h{h}")]].concat(), "a", vec![(2_000, 60_000, 3_000)]),
    ] {
        let catalogue = catalogue(&fleets.iter().map(String::as_str).collect::<Vec<_>>());
        let target = catalogue.get(&name(label)).unwrap();
        let periods = periods_of(&catalogue, target);
        assert_eq!(catalogue.maintenance_of(target, Span::ALL, 10), periods);
        let found: Vec<_> =
            periods.iter().map(|of| (of.span.from.0, of.span.until.0, of.entered.0)).collect();
        assert_eq!(found, expected, "{fleets:?} {label}");
    }
}

#[test]
fn a_wrong_clock_does_not_misdate_edits_permanently() {
    let removed = |catalogue: &Catalogue| catalogue.get(&name("b")).unwrap().removed();
    let edited = catalogue(&["a 1, b 2", "a 1, b 2, c 3"]);

    // The host boots in the past, and loads an edit before its clock is set.
    assert!(edited.is_misdated(Wall(5)));
    let early = reloaded(&edited, Wall(5)).updated(&fleet("a 1, c 3"), Wall(5));
    assert_eq!(removed(&early), Some(Wall(5)));
    assert!(early.stamp() > edited.stamp() && early.is_misdated(NOW));
    for corrected in [early.clone(), reloaded(&early, NOW)] {
        let corrected = corrected.updated(&fleet("a 1, c 3"), NOW);
        assert_eq!(removed(&corrected), Some(NOW));
        assert_eq!(corrected.get(&name("c")).unwrap().added(), Wall(2_000));
    }

    // An edit is made while the clock is far ahead.
    let late =
        edited.updated(&fleet("a 1, c 3"), Wall(NOW.0 * 9)).updated(&fleet("a 1"), Wall(3_000));
    assert_eq!(removed(&reloaded(&late, NOW)), Some(Wall(2_999)));
}

#[test]
fn a_name_that_was_given_while_the_clock_was_ahead_keeps_its_results() {
    let ahead = catalogue(&["b 1"]).updated(&fleet("a 1"), Wall(NOW.0 * 9));
    let renamed = ahead.updated(&fleet("c 1"), Wall(5_000));
    assert_eq!(matches(&reloaded(&renamed, NOW), "+1@2000 3000 6000"), "c c");
}

#[test]
fn pruning_keeps_everything_from_the_horizon_on() {
    let full =
        catalogue(&["a 1, b 2, c 3", "a 1 down_after=5, c 3", "a 1 down_after=6, c 3", "a 1"]);
    assert!(full.pruned(Wall(2_000), NOW).is_none());
    let pruned = Arc::new(full.pruned(Wall(2_500), NOW).unwrap());
    assert_eq!(
        ["a", "b", "c"].map(|label| pruned.get(&name(label)).is_some()),
        [true, false, true]
    );
    let rules = &pruned.get(&name("a")).unwrap().rules;
    assert_eq!([2_500, 3_500, 4_500].map(|at| rules.at(Wall(at)).down_after), [5, 6, 3]);
    assert_eq!(matches(&pruned, "+1@2500 2600 4500"), "a a");
    assert!(Arc::ptr_eq(&pruned, &pruned.updated(&fleet("a 1"), NOW)));
}

/// Migrates `edits` at 9000 ms. Each is the time in seconds and the other members of one line.
fn migrate(edits: &[(u64, &str)], current: &str) -> Arc<Catalogue> {
    let lines =
        edits.iter().map(|(second, members)| format!("{{\"until\":{second}000,{members}}}\n"));
    let text = lines.collect::<String>() + "damaged\n";
    let migrated = Catalogue::migrate(&text, &fleet(current), Wall(9_000), |_| {});
    let count = migrated.entries.len();
    let catalogue = reloaded(&Arc::new(migrated).updated(&fleet(current), Wall(9_000)), NOW);
    assert_eq!(catalogue.entries.len(), count + 2, "the migration must end at the current fleet");
    catalogue
}

#[test]
fn migrated_results_count_as_they_did_before() {
    let old_a = r#""targets":[{"name":"a","address":"h:1"}]"#;
    let renamed = &format!(r#"{old_a},"renamed":[{{"was":"a","is":"b"}}]"#)[..];
    let forgotten = r#""renamed":[{"was":"a","is":"forgotten-with-its-data"}]"#;
    let swapped = r#""targets":[{"name":"a","address":"h:1"},{"name":"b","address":"h:2"}],"renamed":[{"was":"a","is":"b"},{"was":"b","is":"a"}]"#;
    for (edits, current, records, expected) in [
        // Earlier agents and addresses are unknown.
        (&[][..], "a 1 agents=y", "+1@0 8999 9000", "a -"),
        (&[], "a 1", "+7@0 8999 9000", "a -"),
        (&[(2, renamed)], "b 1", "+1@0 1000 5000 9500", "b b b"),
        (&[(2, renamed)], "b 1, a 2", "+1@0 1000 +2@4000 5000", "b a"),
        (&[(2, swapped)], "b 1, a 2", "+1@0 1000 2500 +2@3000 3500", "b b a"),
        (&[(2, old_a)], "", "+1@0 1000 5000", "a -"),
        (&[(2, old_a), (4, r#""renamed":[{"was":"a","is":"b"}]"#)], "b 2", "+1@0 1000", "b"),
        (&[(2, old_a), (3, forgotten)], "", "+1@0 1000 5000", "forgotten forgotten"),
        (&[(3, forgotten)], "a 1", "+1@0 1000 5000 9500", "forgotten a a"),
    ] {
        assert_eq!(matches(&migrate(edits, current), records), expected, "{edits:?} {current}");
    }
}

#[test]
fn the_migration_keeps_rules_groups_anchors_and_windows() {
    let catalogue = migrate(
        &[
            (
                1,
                r#""defaults":{"up_after":7},"agents":[{"name":"x","dials_in":true,"anchors":["p"]}]"#,
            ),
            (
                2,
                r#""targets":[{"name":"a","address":"h:1","group":"g","down_after":2,"depends_on":["p"]},{"name":"p","address":"h:2"}]"#,
            ),
            (
                3,
                r#""maintenance":[{"targets":["a"],"from":"1970-01-01T00:00Z","to":"1970-01-01T01:00Z","exclude":true}]"#,
            ),
            (4, r#""targets":[{"name":"c","address":"h:3","group":"old"}]"#),
        ],
        "a 9 group=h, c 3 group=new",
    );
    let [a, c] = ["a", "c"].map(|label| catalogue.get(&name(label)).unwrap());
    let rules =
        [500, 1_500, 2_500].map(|at| a.rules.at(Wall(at))).map(|of| (of.down_after, of.up_after));
    assert_eq!(rules, [(2, 7), (2, 2), (3, 2)]);
    assert_eq!([a, c].map(|target| target.group_at(Wall(500)).unwrap().as_str()), ["g", "new"]);
    let until = |ms| Span { from: Wall(0), until: Wall(ms) };
    assert_eq!(catalogue.dependencies(a), [(&name("p"), until(2_000))]);
    assert_eq!(catalogue.anchors(&name("x")), [(until(1_000), vec![&name("p")])]);
    let periods = periods_of(&catalogue, a);
    let periods: Vec<_> =
        periods.iter().map(|of| (of.span, of.entered, of.window.exclude)).collect();
    assert_eq!(periods, [(until(3_000), Wall(0), true)]);
}

#[test]
fn any_damage_leaves_a_catalogue_that_can_describe_the_fleet() {
    let last = r#"a 2 was=b group=h depends_on=c, c 3;"defaults":{"slow":"1s"},"maintenance":[{"targets":["a"],"weekly":"Sun 02:00-04:00"}]"#;
    let whole =
        catalogue(&["a 1 group=g, b 2 group=g", "b 2 group=h", "d 5 group=h", "d 5 was=b", last]);
    let text =
        whole.forgetting(&["group:g".parse().unwrap()], &[name("pi")], Wall(6_000)).to_text();
    let mut dice = SeededRng::new(1);
    for _ in 0..500 {
        let mut lines: Vec<Vec<u8>> = text.lines().map(Vec::from).collect();
        for _ in 0..=dice.below(3) {
            let [first, second] = [(); 2].map(|()| dice.below(lines.len() as u64) as usize);
            let position = dice.below(lines[first].len() as u64) as usize;
            match dice.below(4) {
                0 => drop(lines.remove(first)),
                1 => lines.swap(first, second),
                2 => lines.push(lines[first].clone()),
                _ => lines[first][position] = *dice.one_of(b"019a\"{-"),
            }
        }
        let bytes = lines.join(&b'\n');
        let (damaged, _) = parse_main(&bytes);
        let repaired = Arc::new(damaged).updated(&fleet(last), NOW);
        let listed = ["a", "c"].map(|label| repaired.listed(&name(label)).is_some());
        assert_eq!(listed, [true; 2], "{}", String::from_utf8_lossy(&bytes));
        matches(&repaired, "+2@0 1500 2000000");
    }
}

#[test]
fn a_paused_target_is_assigned_to_nobody_and_keeps_its_identity() {
    let catalogue = catalogue(&["a 1", "a 1 paused=true", "b 1 paused=true", "b 1"]);
    let target = catalogue.get(&name("b")).unwrap();
    assert_eq!(Vec::from(target.paused()), [Span { from: Wall(2_000), until: Wall(4_000) }]);
    assert!(target.lifetime().covers(Span { from: Wall(1_000), until: NOW }));
    // An agent that is cut off keeps probing.
    assert_eq!(matches(&catalogue, "+1@1000 1500 2500"), "b -");
}

#[test]
fn the_goal_is_that_of_the_start_of_the_period_or_else_the_first_one() {
    let fleet = |own: &str, of_group: &str| {
        let goal =
            if of_group.is_empty() { String::new() } else { format!(r#","goal":{of_group}"#) };
        format!(r#"a 1 group=g {own};"groups":[{{"name":"g"{goal}}}]"#)
    };
    let renamed = fleet("", "5").replace("=g", "=h").replace("\"g\"", "\"h\"");
    // The period begins at 2500 ms.
    for (fleets, expected) in [
        ([fleet("", "1"), fleet("", "2"), fleet("", "3")], Some("2")),
        ([fleet("", "1"), fleet("", ""), fleet("", "")], None),
        ([fleet("", "1"), fleet("", ""), fleet("", "3")], Some("3")),
        ([fleet("", ""), fleet("", "2"), fleet("goal=false", "2")], Some("2")),
        ([fleet("", ""), fleet("", ""), fleet("goal=false", "3")], Some("false")),
        ([fleet("", "1"), fleet("goal=7", "1"), fleet("", "1")], Some("7")),
        ([String::new(), fleet("", "2").replace("a 1", "b 2"), fleet("", "3")], Some("2")),
        ([fleet("", "1"), fleet("", "2"), renamed], Some("2")),
        ([fleet("", "1"), fleet("", "2"), String::new()], Some("2")),
    ] {
        let catalogue = catalogue(&fleets.each_ref().map(String::as_str));
        let target = catalogue.get(&name("a")).unwrap();
        let goal = catalogue.goal(target, target.group_at(NOW), Wall(2_500));
        assert_eq!(goal.map(|goal| goal.json()).as_deref(), expected, "{fleets:?}");
    }
}

#[test]
fn a_month_ends_in_the_zone_of_its_time() {
    const EAST: &str = r#"a 1 group=g;"groups":[{"name":"g","zone":"<+09>-9"}]"#;
    const WEST: &str = r#"a 1 group=g;"zone":"<-05>5""#;
    const UTC: &str = "a 1 group=g";
    // Each case is the first fleet, which is loaded on 10 February, and one edit.
    for (first, at, second, january, february) in [
        (EAST, "2026-03-02T00:00Z", WEST, "01-31T15:00", "02-28T15:00"),
        (UTC, "2026-03-02T00:00Z", EAST, "02-01T00:00", "03-01T00:00"),
        (UTC, "2026-02-20T00:00Z", WEST, "02-01T00:00", "03-01T05:00"),
        // The month is over in only one of the zones.
        (EAST, "2026-02-28T20:00Z", WEST, "01-31T15:00", "02-28T15:00"),
        (WEST, "2026-02-28T20:00Z", EAST, "02-01T05:00", "02-28T20:00"),
        // A former customer's last month keeps its zone.
        (EAST, "2026-02-20T00:00Z", "", "01-31T15:00", "02-28T15:00"),
    ] {
        let [began, at] = ["2026-02-10T00:00Z", at].map(|text| parse_utc(text).unwrap());
        let catalogue = Arc::<Catalogue>::default().updated(&fleet(first), began);
        let catalogue = reloaded(&catalogue.updated(&fleet(second), at), at);
        let ends = ["2026-01", "2026-02"].map(|month| {
            let (end, _) = catalogue.month_end(Some(&name("g")), Month::parse(month).unwrap());
            format_utc(end)[5..16].to_string()
        });
        assert_eq!(ends, [january, february], "{first} {second}");
    }
}

/// Returns the members of a fleet file for one window that covers `pattern` between two seconds of
/// the first minute.
fn window(pattern: &str, from: u64, to: u64, more: &str) -> String {
    let [from, to] = [from, to].map(|second| format_utc(Wall(second * 1_000)));
    format!(r#";"maintenance":[{{"targets":["{pattern}"],"from":"{from}","to":"{to}"{more}}}]"#)
}

#[test]
fn a_window_keeps_its_latest_title_after_its_removal() {
    let titled = |title| format!("a 1{}", window("a", 1, 9, &format!(r#","title":"{title}""#)));
    let catalogue = catalogue(&[&titled("Updtes"), &titled("Updates"), "a 1"]);
    let periods = periods_of(&catalogue, catalogue.get(&name("a")).unwrap());
    let found: Vec<_> = periods.iter().map(|of| (of.entered, of.window.title.as_deref())).collect();
    assert_eq!(found, [(Wall(0), Some("Updates"))]);
    assert!(!catalogue.pruned(NOW, NOW).unwrap().to_text().contains("Upd"));
}

#[test]
fn only_edits_that_change_a_period_after_its_end_are_revisions() {
    use RevisionKind::*;
    const BOTH: &str = "a 1 group=g, b 2 group=h";
    let with = |targets: &str, pattern, from, to| {
        format!("{targets}{}", window(pattern, from, to, r#","exclude":true"#))
    };
    let goal = format!(r#"{BOTH};"groups":[{{"name":"g","goal":99}}]"#);
    let listed = format!("{BOTH}{}", window("a", 1, 9, ""));
    // The period is the second between the first two fleets. The group `h` is never affected.
    for (fleets, expected) in [
        (vec!["a 1, b 2 group=h", BOTH], vec![(2_000, FirstGroup)]),
        (vec!["b 2 group=h", "a 1, b 2 group=h", BOTH], vec![]),
        (vec![BOTH, "c 1 group=g down_after=9 paused=true, b 2 group=h", "b 2 group=h"], vec![]),
        (vec![BOTH, "a 1 group=h, b 2 group=h"], vec![]),
        (vec!["a 1 group=f, b 2 group=h", BOTH], vec![(2_000, GroupRenamed)]),
        (
            vec![BOTH, "c 3 group=g, b 2 group=h", "c 3 group=g was=a, b 2 group=h"],
            vec![(3_000, Merged)],
        ),
        (vec![BOTH, &goal, &goal.replace("99", "5")], vec![(2_000, FirstGoal)]),
        (vec![&goal, &goal.replace("99", "5")], vec![]),
        (vec![BOTH, &with(BOTH, "a", 1, 9), BOTH], vec![(2_000, Maintenance)]),
        (vec![BOTH, &with(BOTH, "a", 2, 9)], vec![]),
        // A window that isn't excluded from uptime is still listed, and excluding it changes the figures.
        (vec![BOTH, &listed], vec![(2_000, Maintenance)]),
        (vec![&listed, &with(BOTH, "a", 1, 9)], vec![(2_000, Maintenance)]),
        (
            vec![BOTH, &with(BOTH, "a", 1, 9), &with(BOTH, "a", 5, 9)],
            vec![(2_000, Maintenance), (3_000, Maintenance)],
        ),
        // A rename replaces the window, but covers the same time.
        (vec![&with(BOTH, "a", 1, 9), &with("c 1 group=g, b 2 group=h", "c", 1, 9)], vec![]),
    ] {
        let catalogue = catalogue(&fleets);
        assert_eq!(revisions(&catalogue, "g"), expected, "{fleets:?}");
        assert_eq!(revisions(&catalogue, "h"), [], "{fleets:?}");
    }

    let removed = catalogue(&["a 1 group=g, b 2 group=h, c 3 group=i depends_on=a", ""]);
    let forgotten = removed.forgetting(&["a".parse().unwrap()], &[], NOW);
    let found = ["g", "h", "i"].map(|group| revisions(&forgotten, group));
    assert_eq!(found, [vec![(NOW.0, Forgotten)], vec![], vec![(NOW.0, Forgotten)]]);
}

fn revisions(catalogue: &Catalogue, group: &str) -> Vec<(u64, RevisionKind)> {
    let period = Span { from: Wall(1_000), until: Wall(2_000) };
    let revisions = catalogue.revisions(period, &Selection::of_group(&name(group)));
    revisions.into_keys().map(|(at, kind)| (at.0, kind)).collect()
}

#[test]
fn the_time_before_the_first_terms_belongs_to_an_earlier_release() {
    let text = catalogue(&["a 1"]).to_text();
    assert!(!load(&text, NOW).predates_terms(Wall(2_000)));
    let older: String = text.split_inclusive('\n').filter(|line| !line.contains("terms")).collect();
    let upgraded = load(&older, NOW).updated(&fleet("a 1"), Wall(5_000));
    assert!(upgraded.predates_terms(Wall(4_999)) && !upgraded.predates_terms(Wall(5_000)));
}

#[test]
fn edits_of_release_0_2_after_a_rollback_are_added_once() {
    let before = catalogue(&["a 1 group=g agents=x, b 2 group=h, c 3, d 4"]);
    let maintenance = window("a", 2, 5, r#","exclude":true"#).replace(';', "");
    let edits = [
        // This edit is from before the first upgrade.
        r#"{"until":500,"targets":[{"name":"b","address":"h:9"}]}"#,
        r#"{"until":2000,"maintenance":[],"targets":[{"name":"c","address":"h:3"}]}"#,
        &format!(r#"{{"until":3000,{maintenance},"targets":[{{"name":"a","address":"h:1","group":"g"}}]}}"#),
        r#"{"until":4000,"targets":[{"name":"d","address":"h:4"},{"name":"n","address":"h:5","down_after":7}],"renamed":[{"was":"d","is":"e"}]}"#,
    ]
    .join("\n");
    let current = fleet("a 1 group=h agents=x, b 2 group=h, e 4, n 5, later 6");
    assert!(before.lacks(&edits));
    let caught_up = Arc::new(before.caught_up(&edits, &current, Wall(9_000), |_| {}));
    assert!(!caught_up.lacks(&edits));
    let after = reloaded(&caught_up.updated(&current, Wall(9_000)), NOW);

    let [a, c, e, n, later] =
        ["a", "c", "e", "n", "later"].map(|label| after.get(&name(label)).unwrap());
    assert_eq!([2_500, 3_500].map(|at| a.group_at(Wall(at)).unwrap().as_str()), ["g", "h"]);
    assert_eq!(Vec::from_iter(after.candidate_agents(a)), [&name("x")]);
    let periods = periods_of(&after, a);
    let periods: Vec<Span> = periods.iter().map(|period| period.span).collect();
    assert_eq!(periods, [Span { from: Wall(2_000), until: Wall(3_000) }]);
    assert_eq!(c.removed(), Some(Wall(2_000)));
    assert_eq!(e.id, before.get(&name("d")).unwrap().id);
    assert_eq!([3_500, 4_500].map(|at| n.rules.at(Wall(at)).down_after), [7, 3]);
    assert_eq!(later.added(), Wall(9_000));
    assert_eq!(after.targets().count(), 6);
}

fn periods_of(catalogue: &Catalogue, target: &CatalogueTarget) -> Vec<MaintenancePeriod> {
    let occurrences = catalogue.occurrences(Span::ALL, 10);
    occurrences.periods(&occurrences.coverage(target))
}

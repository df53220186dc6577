//! Tests loading a list into a fleet that has some of its targets, and the keys of JSON lists.

use crate::manager::command::add::{EXAMPLE, add_list, add_typed, load_list};
use crate::model::config::edit::{Section, Setting};
use crate::model::config::{Fleet, KeyRule, parse_fleet};

fn fleet_of(targets: &str) -> Fleet {
    let text = format!(r#"{{"targets": [{targets}]}}"#);
    parse_fleet(text.as_bytes(), KeyRule::Waived).expect(&text)
}

/// Returns the values of each target's keys, as in `web h:80 30s, tv ping://tv`.
fn describe(fleet: &Fleet) -> String {
    let targets = (0..fleet.targets.len()).map(|index| {
        let settings = fleet.written_settings(Section::Target, index).into_iter();
        settings.map(|setting| setting.value).collect::<Vec<_>>().join(" ")
    });
    targets.collect::<Vec<_>>().join(", ")
}

/// Returns the targets after `list` has been loaded, and the names of those that it lacks.
fn loaded(targets: &str, list: &str) -> (String, String) {
    let mut fleet = fleet_of(targets);
    let outcome = load_list(&mut fleet, list, &[]).expect(list);
    parse_fleet(fleet.to_json().as_bytes(), KeyRule::Waived).expect(list);

    let again = load_list(&mut fleet.clone(), list, &outcome.listed).unwrap();
    assert!(again.added.is_empty() && again.changes.is_empty(), "{list}: {again}");
    assert_eq!(again.unlisted, outcome.unlisted, "{list}");
    (describe(&fleet), outcome.unlisted.join(" "))
}

#[test]
fn a_target_follows_the_row_with_its_name() {
    let web = r#"{"name": "web", "address": "h.lan:80", "slow": "1s"}"#;
    let site =
        r#"{"name": "web", "address": "h.lan:80", "script": {"preset": "http", "body": "Hi"}}"#;
    for (targets, list, expected) in [
        (web, "web=h.lan:81", "web h.lan:81 1s"),
        (web, "web=i.lan:80", "web i.lan:80 1s"),
        (
            web,
            r#"[{"name": "web", "host": "h.lan", "port": 80, "interval": 5}]"#,
            "web h.lan:80 5s 1s",
        ),
        (web, "Name,Host,Port,Type\nweb,h.lan,22,ssh", "web h.lan:22 ssh 1s"),
        (web, "web=ping://h.lan", "web ping://h.lan 1s"),
        (site, "web=h.lan:81", "web h.lan:81 http Hi"),
        (site, "web=http://h.lan:81/a", "web h.lan:81 http /a Hi"),
        (r#""tv ping://h.lan""#, "tv=h.lan:80", "tv h.lan:80"),
        (r#""tv ping://h.lan""#, "tv=10.0.0.9", "tv ping://10.0.0.9"),
        (r#""a h.lan:1", "b h.lan:2""#, "a=h.lan:2\nb=h.lan:1", "a h.lan:2, b h.lan:1"),
        (r#""a h.lan:1""#, "a=h.lan:2\nb=h.lan:1", "a h.lan:2, b h.lan:1"),
        (r#""a h.lan:1", "a-b h.lan:2""#, "a=h.lan:2\na-b=h.lan:3", "a h.lan:2, a-b h.lan:3"),
        (
            web,
            r#"[{"name": "www", "host": "h.lan", "port": 80, "interval": 5}]"#,
            "web h.lan:80 5s 1s",
        ),
        // A row without a port doesn't take away the one that the user has added.
        (web, "web=10.0.0.9\ndb=h.lan:1", "web 10.0.0.9:80 1s, db h.lan:1"),
    ] {
        assert_eq!(loaded(targets, list), (expected.to_string(), String::new()), "{list}");
    }
}

#[test]
fn a_target_that_only_resembles_a_row_stays_as_it_is() {
    let two_ports = r#""web h.lan:80", "web-443 h.lan:443""#;
    let ports =
        |ports: &str| format!(r#"[{{"name": "web", "host": "h.lan", "ports": [{ports}]}}]"#);
    let grouped = r#"{"name": "web", "address": "h.lan:80", "group": "shop"}"#;
    let renamed = r#"{"name": "files", "address": "10.0.0.7:445", "was": "nas"}"#;
    for (targets, list, expected, unlisted) in [
        (two_ports, ports("443, 80"), "web h.lan:80, web-443 h.lan:443", ""),
        (two_ports, ports("443"), "web h.lan:80, web-443 h.lan:443", "web"),
        (
            two_ports,
            ports("80, 8443"),
            "web h.lan:80, web-443 h.lan:443, web-8443 h.lan:8443",
            "web-443",
        ),
        (grouped, "db=h.lan:1".into(), "web h.lan:80 shop, db h.lan:1", ""),
        (grouped, "web=h.lan:81".into(), "web h.lan:80 shop, web-81 h.lan:81", ""),
        (r#""www h.lan:80""#, "web=h.lan:80".into(), "www h.lan:80", ""),
        (r#""h.lan:80""#, "h.lan:81".into(), "h.lan-80 h.lan:80, h.lan-81 h.lan:81", "h.lan-80"),
        (renamed, "nas=10.0.0.7".into(), "files 10.0.0.7:445 nas", ""),
        // A typo in a row is no reason to remove its target.
        (
            r#""a h.lan:1", "b h.lan:2", "c h.lan:3""#,
            "Name,Host,Port\na,h.lan,1\nb,h.lan,2\nc,h.lan,70000".into(),
            "a h.lan:1, b h.lan:2, c h.lan:3",
            "",
        ),
    ] {
        assert_eq!(loaded(targets, &list), (expected.to_string(), unlisted.to_string()), "{list}");
    }
}

#[test]
fn a_target_is_renamed_only_if_a_list_has_named_it() {
    let mut fleet = fleet_of(r#""mine h.lan:2""#);
    let listed = load_list(&mut fleet, "web=h.lan:1\ndb=h.lan:2", &[]).unwrap().listed;
    let outcome = load_list(&mut fleet, "www=h.lan:1\nsql=h.lan:2", &listed).unwrap();
    assert_eq!(describe(&fleet), "mine h.lan:2, www h.lan:1 web");
    assert!(outcome.to_string().contains("changed:\n  www: name = www (was web)\nalready"));
    assert!(outcome.unlisted.is_empty());
}

#[test]
fn the_differences_are_shown() {
    let mut fleet = fleet_of(r#""web h.lan:80", "same h.lan:1", "old h.lan:2""#);
    let outcome = load_list(&mut fleet, "web=h.lan:81\nsame=h.lan:1\ndb=h.lan:3", &[]).unwrap();
    let expected = "1 added, 1 changed, 1 already present\n\
        new:\n  db  h.lan:3\n\
        changed:\n  web: address = h.lan:81 (was h.lan:80)\n\
        not in the list:\n  old  h.lan:2";
    assert_eq!(outcome.to_string(), expected);
}

#[test]
fn adding_a_list_changes_no_target() {
    let mut fleet = fleet_of(r#""web h.lan:80""#);
    let list = r#"[{"name": "web", "host": "h.lan", "ports": [80, 81], "interval": 5}]"#;
    add_list(&mut fleet, list, None).unwrap();
    assert_eq!(describe(&fleet), "web h.lan:80, web-81 h.lan:81 5s");
}

#[test]
fn json_has_ports_and_intervals() {
    for (members, expected, is_reported) in [
        (r#""ports": [80, "443"]"#, "a h.lan:80, a-443 h.lan:443", false),
        (r#""ports": [80, 22], "port": 22"#, "a h.lan:22, a-80 h.lan:80", false),
        (r#""ports": [80, 81], "interval": "2m""#, "a h.lan:80 2m, a-81 h.lan:81 2m", false),
        (r#""interval": 1"#, "a ping://h.lan 1s", false),
        (r#""port": 1, "interval": 3600"#, "a h.lan:1 1h", false),
        (r#""port": 1, "interval": "500ms""#, "a h.lan:1 500ms", false),
        (r#""tcp": {"port": 1}, "interval": 7200"#, "a h.lan:1 2h", false),
        (r#""port": 1, "interval": 3601"#, "a h.lan:1", true),
        (r#""port": 1, "interval": 0.5"#, "a h.lan:1", true),
        (r#""port": 1, "interval": "8d""#, "a h.lan:1", true),
        (r#""port": 1, "interval": "often""#, "a h.lan:1", true),
        (r#""port": 1, "interval": {"seconds": 5}"#, "a h.lan:1", true),
        (r#""ports": ["8080:80"]"#, "a ping://h.lan", true),
        (r#""ports": [80, 70000]"#, "a ping://h.lan", true),
        (r#""ports": [{"number": 80}]"#, "a ping://h.lan", true),
    ] {
        let list = format!(r#"{{"servers": [{{"name": "a", "host": "h.lan", {members}}}]}}"#);
        let mut fleet = Fleet::default();
        let outcome = add_list(&mut fleet, &list, None).expect(&list).to_string();
        assert_eq!(describe(&fleet), expected, "{members}");
        assert_eq!(outcome.contains("ignored"), is_reported, "{members}: {outcome}");
    }
}

#[test]
fn each_entry_has_its_own_interval_or_the_one_beside_the_list() {
    let list = r#"{"interval": 30, "servers": [{"name": "a", "host": "h.lan"},
        {"name": "b", "url": "http://i.lan/b", "interval": 5},
        {"name": "c", "url": "http://i.lan/c", "interval": 60000}]}"#;
    let mut fleet = Fleet::default();
    let outcome = add_list(&mut fleet, list, None).unwrap().to_string();
    assert_eq!(describe(&fleet), "b i.lan:80 5s http /b, c i.lan:80 http /c, a ping://h.lan 30s");
    assert!(outcome.contains(r#"5m): "60000""#) && !outcome.contains("keys"), "{outcome}");
}

#[test]
fn yaml_has_neither_ports_nor_intervals() {
    let mut fleet = Fleet::default();
    let list = "- name: a\n  host: h.lan\n  ports: [80]\n  interval: 30s";
    let outcome = add_list(&mut fleet, list, None).unwrap().to_string();
    assert_eq!(describe(&fleet), "a ping://h.lan");
    assert!(outcome.contains(r#"ignored columns and keys: "interval", "ports""#), "{outcome}");
}

#[test]
fn refused_json_gets_an_example_that_works_as_a_list_and_as_a_fleet_file() {
    let (_, example) = EXAMPLE.split_once('\n').unwrap();
    assert_eq!(example.lines().count(), 3);
    let mut fleet = Fleet::default();
    add_list(&mut fleet, example, None).unwrap();
    assert_eq!(fleet.targets, parse_fleet(example.as_bytes(), KeyRule::Required).unwrap().targets);

    for (list, has_example) in [
        (r#"{"colours": ["red"]}"#, true),
        (r#"[{"host": "h.lan", "port": 70000}]"#, true),
        ("a=h.lan:70000", false),
    ] {
        let error = add_list(&mut Fleet::default(), list, None).unwrap_err().to_string();
        assert_eq!(error.ends_with(example), has_example, "{error}");
    }
}

#[test]
fn a_ping_that_was_renamed_and_given_a_port_is_not_added_again() {
    let list = "Name,IP\nnas,10.0.0.7\ntv,10.0.0.9";
    let mut fleet = Fleet::default();
    add_list(&mut fleet, list, None).unwrap();
    for (name, key, value) in [("nas", "name", "files"), ("files", "address", "10.0.0.7:445")] {
        fleet.set(&fleet.selector(name), &[Setting::new(key, value)], None).unwrap();
    }
    assert_eq!(add_list(&mut fleet, list, None).unwrap().added, [""; 0]);
    // Any other target on that host says nothing about the device.
    assert_eq!(add_list(&mut fleet, "box=10.0.0.7", None).unwrap().added, ["box"]);
}

#[test]
fn typed_targets_are_shown_with_their_addresses() {
    let words = ["printer.local", "nas.local:445"].map(String::from);
    let outcome = add_typed(&mut Fleet::default(), &words, None).unwrap().to_string();
    assert!(outcome.ends_with("\nnew:\n  printer.local  nas.local:445"), "{outcome}");
}

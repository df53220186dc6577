//! Tests adding a list to a fleet that has some of its targets, and the keys of JSON lists.

use crate::fleet::edit::{Section, Setting};
use crate::fleet::{Fleet, KeyRule, parse_fleet};
use crate::manager::command::add::{EXAMPLE, add_list, add_typed};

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
    assert_eq!(example.lines().count(), 5);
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

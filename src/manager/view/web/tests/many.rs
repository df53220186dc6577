//! Tests the private and public views of a fleet that spans two pages.

use super::simulated::ask;
use super::*;

use crate::manager::store::replay::tests::made::{ONE_SEGMENT, called, epoch, note};
use crate::manager::view::locations::StateClass;
use crate::model::Id;

const TARGETS: usize = 260;
/// What is not up: a target in each group but `a`. The third has no name of its own.
const TROUBLED: [(&str, StateClass); 4] = [
    ("n011", StateClass::Down),
    ("n102", StateClass::Unreachable),
    ("10.0.0.7-80", StateClass::Slow),
    ("n254", StateClass::Muted),
];
/// Everyone sees but ten targets. One of these is down.
const KEYS: &str = r#""agents":[{"name":"attic","address":"127.0.0.1:1","anchors":["n000"]}],
    "defaults":{"interval":"100s","slow":"2ms"},"page":{"hide":["n01*"]},
    "maintenance":[{"targets":["n254"],"from":"2026-11-24T19:00Z","to":"2026-11-24T22:00Z"}]"#;

/// The names of the targets, and their groups: the fleet file has them in another order.
fn targets() -> Vec<(String, char)> {
    let target = |no: usize| {
        let name = if no == 103 { TROUBLED[2].0.to_string() } else { format!("n{no:03}") };
        (name, ['a', 'b', 'c', 'd', 'e'][no % 5])
    };
    (0..TARGETS).rev().map(target).collect()
}

fn class_of(name: &str) -> StateClass {
    TROUBLED
        .iter()
        .find(|(troubled, _)| *troubled == name)
        .map_or(StateClass::Up, |(_, class)| *class)
}

/// The names of the rows on some pages, one after another.
fn rows(web: &Arc<Web>, paths: &[&str]) -> Vec<String> {
    let pages = paths.iter().map(|path| ask(web, path)).collect::<String>();
    let rows = pages.split("<tr id=\"t-").skip(1);
    rows.map(|row| row.split('"').next().unwrap().to_string()).collect()
}

#[test]
fn the_order_is_one_over_all_pages_and_counts_only_what_may_be_seen() {
    let _time = time::start(1);
    time::set_wall_at_zero(NOW.0 as i64);
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path();
    let entry = |(name, group): (String, char)| {
        let address = name.replace("-80", ":80");
        let address = if address == name { "h:1" } else { &address };
        format!(r#"{{"name":"{name}","address":"{address}","group":"{group}"}}"#)
    };
    let entries: Vec<String> = targets().into_iter().map(entry).collect();
    let fleet = format!("{{{KEYS},\"targets\":[{}]}}", entries.join(","));
    files::replace(&data.join("fleet.json"), fleet.as_bytes()).unwrap();
    called(data, Id(7), "attic");
    let mut history = epoch(data, Id(7), 1, Epoch(0xe), ONE_SEGMENT);
    for left in (5..=1_005).rev().step_by(100) {
        for (name, _) in targets() {
            let class = class_of(&name);
            let mut body = result(&name, ago(left * S), class != StateClass::Down);
            if let (Body::Result(sample), StateClass::Slow) = (&mut body, class) {
                sample.us = 5_000;
            }
            if class != StateClass::Unreachable || left > 500 {
                history.take(history.last() + 1, ago(left * S), body);
            }
        }
    }
    history.store();
    note(data);
    let options = ManagerOptions { key_rule: KeyRule::Waived, ..ManagerOptions::of_test(data) };
    let core = Core::assemble(options, None).unwrap();
    core.load(&data.join("fleet.json")).unwrap();
    let trends = Trends::of(&core);
    for (access, heading, groups) in [
        (Access::of_test(), "n011 is down", "bcdae"),
        (Access::of_test_for_all(), "n102 is not measured", "cdabe"),
    ] {
        let web = Arc::new(Web::new(&core, Arc::clone(&trends), access.into()));
        let (names, is_public) = (web.names(None), web.access.is_public);
        let shown = |name: &str| {
            let own = name.parse::<Name>().unwrap();
            if is_public {
                names.public_names.get(&own).map(Name::to_string)
            } else {
                Some(name.to_string())
            }
        };
        let place = |(name, group): (String, char)| {
            let class = class_of(&name);
            Some((groups.find(group), class, shown(&name)?))
        };
        // What is not up is on the first page, and so are the first of the others.
        let mut all: Vec<_> = targets().into_iter().filter_map(place).collect();
        all.sort();
        let is_first = |(_, class, _): &(_, StateClass, _)| *class != StateClass::Up;
        let (mut first, mut rest): (Vec<_>, Vec<_>) = all.into_iter().partition(is_first);
        let mut second = rest.split_off(200 - first.len());
        first.extend(rest);
        // A muted target is sorted among those that are up.
        first.sort_by_key(|(group, class, name)| {
            (*group, *class >= StateClass::Muted, name.clone())
        });
        // There, no group is worse than another.
        second.sort_by_key(|(group, _, name)| (groups.chars().nth(group.unwrap()), name.clone()));
        let expected = first.into_iter().chain(second).map(|(.., shown)| shown);
        assert!(rows(&web, &["/", "/?page=2"]).into_iter().eq(expected), "{heading}");
        let second = ask(&web, "/?page=2");
        assert!(second.contains(&format!("<title>{heading} · ")), "{heading}: {second}");
        let slow = shown(TROUBLED[2].0).unwrap();
        assert_eq!(rows(&web, &["/?state=slow"]), [&*slow]);
        assert_eq!(slow.starts_with("target-"), is_public);
        assert!(ask(&web, &format!("/target/{slow}")).contains(&format!("{slow} is slow")));
    }
}

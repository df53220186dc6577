//! Tests that the API's list of outages says when it is incomplete, and leads to the rest.

use super::simulated::{ask, ask_with_token};
use super::*;
use crate::base::json;
use crate::manager::store::replay::tests::made::{ONE_SEGMENT, called, epoch, note};
use crate::model::Id;

/// Returns a server for `targets` targets, which have all had the same number of `outages`.
fn flapping(data: &Path, targets: usize, outages: u64) -> Arc<Web> {
    time::set_wall_at_zero(NOW.0 as i64);
    let entries: Vec<String> = (0..targets).map(|no| format!("\"t.{no} h:1\"")).collect();
    let fleet = format!(
        r#"{{"agents":[{{"name":"attic","address":"127.0.0.1:1"}}],
            "defaults":{{"interval":"10s","down_after":1,"up_after":1}},"targets":[{}]}}"#,
        entries.join(",")
    );
    files::replace(&data.join("fleet.json"), fleet.as_bytes()).unwrap();
    called(data, Id(7), "attic");
    let mut history = epoch(data, Id(7), 1, Epoch(0xe), ONE_SEGMENT);
    for step in (1..=2 * outages + 1).rev() {
        let at = ago(step * 10 * S);
        for no in 0..targets {
            history.take(history.last() + 1, at, result(&format!("t.{no}"), at, step % 2 == 1));
        }
    }
    history.store();
    note(data);
    let options = ManagerOptions { key_rule: KeyRule::Waived, ..ManagerOptions::of_test(data) };
    let core = Core::assemble(options, None).unwrap();
    core.load(&data.join("fleet.json")).unwrap();
    Arc::new(Web::new(&core, Trends::of(&core), Access::of_test().into()))
}

#[test]
fn the_pages_of_a_long_list_have_each_outage_once() {
    // The first page of the longer list ends among outages that began at the same time.
    for (targets, outages, expected) in [(20, 50, &[1_000][..]), (30, 40, &[1_000, 200])] {
        let _time = time::start(1);
        let dir = tempfile::tempdir().unwrap();
        let web = flapping(dir.path(), targets, outages);
        let mut sizes = Vec::new();
        let mut seen = std::collections::HashSet::new();
        let mut next = Some("/api/v1/outages?since=1h&target=t*".to_string());
        while let Some(path) = next {
            let text = ask(&web, &path);
            let page = json::parse(text.as_bytes()).unwrap();
            let list = page.get("outages").unwrap().array().unwrap();
            for outage in &list {
                assert!(
                    seen.insert((outage.field::<u64>("from"), outage.field::<String>("target")))
                );
            }
            sizes.push(list.len());
            next = page.field("next").unwrap();
            assert_eq!(page.get("truncated").is_some(), next.is_some());
        }
        assert_eq!(sizes, expected);
        for cursor in ["", "1.2.3.t", "5.2.3.t", "1.9.3", "1.99999999999999999.3.t"] {
            let reply = ask_with_token(&web, &format!("/api/v1/outages?cursor={cursor}"), None);
            assert_eq!(reply.status, 400, "{cursor}");
        }
    }
}

#[test]
fn a_list_says_if_a_targets_older_outages_are_no_longer_in_memory() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = flapping(dir.path(), 1, 600);
    assert!(ask(&web, "/api/v1/outages").contains(r#""truncated":true,"complete_from":"#));
    assert!(!ask(&web, "/api/v1/outages?since=1h").contains("truncated"));
}

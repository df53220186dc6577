//! Tests that a group's page agrees with its report.

use super::*;
use crate::manager::store::replay::tests::made::{self, ONE_SEGMENT, called, epoch, name};
use crate::model::Id;
use crate::net::http::request::tests::parse;

/// Returns the words on the page of the group `acme`. Its `cpe` has failed together with the provider's
/// router from 600 to 300 seconds ago.
fn page_of_acme(group_keys: &str, more_targets: &str) -> String {
    let _time = time::start(1);
    time::set_wall_at_zero(ago(1_000 * S).0 as i64);
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path();
    let fleet = format!(
        r#"{{"agents":[{{"name":"pi","dials_in":true}},{{"name":"far","dials_in":true}}],
        "groups":[{{"name":"acme"{group_keys}}},{{"name":"other","agents":["far"]}}],
        "targets":[{{"name":"uplink","address":"203.0.113.1:80","agents":["pi"]}},
            {{"name":"cpe","address":"203.0.113.2:80","agents":["pi"],"group":"acme","depends_on":["uplink"]}}
            {more_targets}]}}"#
    );
    files::replace(&data.join("fleet.json"), fleet.as_bytes()).unwrap();
    let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
    core.load(&data.join("fleet.json")).unwrap();
    let link = LinkState { connected: true, since: core.now(), ..LinkState::default() };
    core.board().set_link(&name("pi"), link, core.now());
    time::set_mono(Mono::default().after(Duration::from_secs(1_000)));

    called(data, Id(7), "pi");
    let mut run = epoch(data, Id(7), 1, Epoch(1), ONE_SEGMENT);
    for left in (0..=900).rev().step_by(10) {
        for target in ["uplink", "cpe"] {
            let at = ago(left * S);
            let body = result(target, at, !(301..=600).contains(&left));
            run.put(at, body.clone());
            let record = Record { seq: run.last(), at, body };
            core.board().record(&name("pi"), Epoch(1), &record, |at| at, at);
        }
    }
    made::note(data);
    core.board().settle(NOW, &Muted::never());

    let web = Arc::new(Web::new(&core, Trends::of(&core), Access::of_test().into()));
    let query = Query::from_request(&parse(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap());
    let page = cached_page(&web.view(&Grant::Group(name("acme"))), &query).ok().unwrap();
    let page = words(&String::from_iter(page.values().cloned()));
    let cpe = core.board().states([name("cpe")].iter(), NOW)[0].unwrap();
    assert_eq!(cpe.since, Some(ago(300 * S)), "{cpe:?}: {page}");
    page
}

#[test]
fn an_outage_behind_the_providers_router_is_an_event_if_it_is_downtime() {
    for (keys, is_listed) in [(r#","goal":99.9"#, true), ("", false)] {
        let page = page_of_acme(keys, "");
        assert_eq!(page.contains("was down for 5 min"), is_listed, "{page}");
        assert!(page.contains("The target is up") && !page.contains("uplink"), "{page}");
    }
}

#[test]
fn a_device_without_an_agent_is_not_left_out_of_the_banner() {
    let devices = r#",{"name":"xray","address":"192.168.1.10:80","group":"acme"},
        {"name":"safe","address":"192.168.1.11:80","group":"bank"}"#;
    let page = page_of_acme("", devices);
    for text in ["1 target is not measured", "1 up", "No agent probes xray yet"] {
        assert!(page.contains(text), "{text}: {page}");
    }
    assert!(!page.contains("safe"), "{page}");
}

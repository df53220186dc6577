//! Tests where the outages of sites appear, and where they must not.

use super::super::simulated::ask;
use super::*;
use crate::manager::store::replay::tests::made::{
    self, ONE_SEGMENT, called, epoch, goes_on, name, start,
};
use crate::model::Id;

const FLEET: &str = r#"{
    "agents":[{"name":"north-pi","dials_in":true},{"name":"south-pi","dials_in":true}],
    "groups":[{"name":"north","agents":["north-pi"]},{"name":"south","agents":["south-pi"]}],
    "targets":[{"name":"web","address":"w:80","group":"north"},
               {"name":"till","address":"t:80","group":"south"}]}"#;

/// Returns the web interface of a fleet whose northern site was without power from 700 to 400
/// seconds ago.
fn after_a_power_cut(data: &Path) -> Arc<Web> {
    time::set_wall_at_zero(NOW.0 as i64);
    let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
    called(data, Id(7), "north-pi");
    for (order, from, to) in [(1, 1_000, 710), (2, 400, 0)] {
        let mut run = epoch(data, Id(7), order, Epoch(order), ONE_SEGMENT);
        run.put(ago(from * S), start());
        run.put(ago(from * S), Body::Clock { boot: order.to_string(), up_ms: S });
        run.put(ago(from * S), goes_on("web", Duration::from_secs(10)));
        for left in (to..=from).rev().step_by(10) {
            run.put(ago(left * S), result("web", ago(left * S), true));
        }
    }
    made::note(data);
    let file = data.join("fleet.json");
    files::replace(&file, FLEET.as_bytes()).unwrap();
    core.load(&file).unwrap();
    Arc::new(Web::new(&core, Trends::of(&core), Access::of_test().into()))
}

#[test]
fn the_api_lists_the_outages_of_sites_only_when_asked() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_a_power_cut(dir.path());
    assert_eq!(ask(&web, "/api/v1/outages"), "{\"outages\":[]}\n");

    let [from, until] = [700, 400].map(|left| ago(left * S).0);
    let north = format!(
        r#"{{"name":"north-pi","uptime":0.7,"outages":[{{"from":{from},"until":{until},"cause":"host"}}]"#
    );
    for path in ["/api/v1/outages?sites=true", "/api/v1/report?since=1h"] {
        assert!(ask(&web, path).contains(&north), "{}", ask(&web, path));
        let south = ask(&web, &format!("{path}&target=group:south"));
        assert!(south.contains("south-pi") && !south.contains("north"), "{south}");
    }
}

#[test]
fn only_the_full_page_shows_sites() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_a_power_cut(dir.path());
    let page = ask(&web, "/");
    for text in ["Site outages", "host off for 5 min", "uptime 70.00%"] {
        assert!(page.contains(text), "{text}: {page}");
    }

    let request = Request::parse(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    for group in ["north", "south"] {
        let view = web.view(&Grant::Group(name(group)));
        let page = cached_page(&view, &Query::from_request(&request)).ok().unwrap();
        let html = page.html.clone().into_string();
        assert!(!html.contains("-pi") && !html.contains("host off"), "{html}");
    }
}

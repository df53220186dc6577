//! Tests where the outages of sites appear, and where they must not.

use super::super::simulated::ask;
use super::*;
use crate::manager::board::LinkState;
use crate::manager::store::replay::tests::made::{
    self, ONE_SEGMENT, called, epoch, goes_on, name, start,
};
use crate::model::line::{
    Hop, LineAddresses, LineEvidence, LineLatency, LineQuality, LineStatus, Trace,
};
use crate::model::record::ClockDetail;
use crate::model::{Id, PathEvidence, PathFault, PathState};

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
        run.put(
            ago(from * S),
            Body::Clock { boot: order.to_string(), up_ms: S, detail: ClockDetail::Set },
        );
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
fn only_the_operator_and_its_own_group_see_the_outages_of_a_site() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_a_power_cut(dir.path());
    let page = ask(&web, "/");
    for text in ["Site outages", "power cut or reboot for 5 min"] {
        assert!(page.contains(text), "{text}: {page}");
    }
    // A host that is off lowers the uptime of the site, but not that of its internet.
    assert!(!page.contains("70.00%"), "{page}");
    let site = visible_text(&ask(&web, "/site/north-pi"));
    assert!(site.contains("Site uptime") && site.contains("70.00%"), "{site}");

    let request =
        crate::net::http::request::tests::parse(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
            .unwrap();
    for group in ["north", "south"] {
        let view = web.view(&Grant::Group(name(group)));
        let page = cached_page(&view, &Query::from_request(&request)).ok().unwrap();
        let html = String::from_iter(page.values().cloned());
        assert!(!html.contains("-pi"), "{html}");
        assert_eq!(html.contains("power cut or reboot"), group == "north", "{html}");
    }
}

/// Returns the web interface of a fleet whose northern line was cut 900 seconds ago for 100 seconds,
/// then replaced by the backup line for 100 seconds, and lost packets from 600 to 480 seconds ago.
fn after_line_faults(data: &Path) -> Arc<Web> {
    time::set_wall_at_zero(ago(1_000 * S).0 as i64);
    let file = data.join("fleet.json");
    let keys = r#""north-pi","note":"<b>circuit</b> 4711","main_line":["198.51.100.0/24"],"#;
    files::replace(&file, FLEET.replacen(r#""north-pi","#, keys, 1).as_bytes()).unwrap();
    Core::assemble(ManagerOptions::of_test(data), None).unwrap().load(&file).unwrap();
    time::set_wall_at_zero(NOW.0 as i64);

    called(data, Id(7), "north-pi");
    let mut run = epoch(data, Id(7), 1, Epoch(1), ONE_SEGMENT);
    run.put(ago(1_000 * S), start());
    run.put(ago(1_000 * S), goes_on("web", Duration::from_secs(10)));

    let hops = [(1, "192.168.1.1"), (2, "198.51.100.1")]
        .map(|(hop, address)| Hop { hop, address: address.parse().unwrap() });
    let trace =
        Trace { target: None, destination: "203.0.113.10".parse().unwrap(), hops: hops.to_vec() };
    let cut = PathFault { since: ago(900 * S), evidence: PathEvidence::Networks };
    for left in (0..=1_000).rev().step_by(10) {
        let at = ago(left * S);
        let is_cut = (801..=900).contains(&left);
        let path = PathState { line: is_cut.then_some(cut), ..PathState::default() };
        if left == 900 || left == 800 {
            run.put(
                at,
                Body::Clock { boot: String::new(), up_ms: 0, detail: ClockDetail::Path(path) },
            );
        }
        let evidence = match left {
            1_000 | 700 => Some(addresses("198.51.100")),
            890 => Some(LineEvidence::Trace(trace.clone())),
            800 => Some(addresses("192.0.2")),
            540 => Some(quality(3, Some(ago(600 * S)))),
            480 => Some(quality(1, None)),
            _ if left % 60 == 0 && !is_cut => Some(quality(0, None)),
            _ => None,
        };
        if let Some(evidence) = evidence {
            run.put(
                at,
                Body::Clock {
                    boot: String::new(),
                    up_ms: 0,
                    detail: ClockDetail::Line { path, evidence },
                },
            );
        }
        run.put(at, result("web", at, true));
    }
    made::note(data);

    let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
    core.load(&file).unwrap();
    Arc::new(Web::new(&core, Trends::of(&core), Access::of_test().into()))
}

fn addresses(network: &str) -> LineEvidence {
    let [provider, public] = [1, 2].map(|host| format!("{network}.{host}").parse().ok());
    LineEvidence::Addresses(LineAddresses { provider, public, lan: None })
}

fn quality(lost: u64, degraded: Option<Wall>) -> LineEvidence {
    let latency = Some(LineLatency {
        min_us: 15_000,
        p25_us: 17_000,
        p50_us: 18_000,
        p75_us: 20_000,
        max_us: 30_000,
        jitter_us: Some(2_000),
    });
    LineEvidence::Quality(
        LineQuality { ms: 60 * S, sent: 10, lost, latency, degraded, ..LineQuality::default() }
            .into(),
    )
}

#[test]
fn the_page_and_the_reports_give_the_same_account_of_a_line() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_line_faults(dir.path());
    for path in ["/site/north-pi", "/report?since=1h", "/report?since=1h&format=text"] {
        let document = ask(&web, path);
        for text in [
            "; the path ends after hop 2, 198.51.100.1",
            "path: 1 192.168.1.1, 2 198.51.100.1",
            "on the backup line",
            "internet poor: 20% packet loss",
            "198.51.100.2",
            "192.0.2.2",
            "4711",
        ] {
            assert!(document.contains(text), "{path} lacks {text}: {document}");
        }
        assert_eq!(document.contains("<b>circuit"), path.ends_with("text"), "{path}");
    }

    let page = ask(&web, "/site/north-pi");
    for text in [
        "<rect class=\"outage\"",
        "<rect class=\"backup-line\"",
        "scale to 30%</text>",
        "median 18 ms (15 to 30) · 2.7% loss, at worst 30%",
    ] {
        assert!(page.contains(text), "{text}: {page}");
    }
    assert!(ask(&web, "/").contains("<span class=\"month\">90.00%"));
    for path in ["/site/north-pi", "/report?since=1h&target=agent:north-pi"] {
        assert_plain(&visible_text(&ask(&web, path)));
    }
    assert!(ask(&web, "/").contains("href=\"site/north-pi\""));
    assert!(!ask(&web, "/site/south-pi").contains("198.51"));
}

#[test]
fn a_report_up_to_the_present_includes_the_unfinished_minute() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_line_faults(dir.path());
    let paths = ["/report?since=1h&format=text", "/report?since=1h&until=1m&format=text"];
    let loss_lines = || {
        paths.map(|path| {
            let report = ask(&web, path);
            let table = report.split_once("JITTER").unwrap().1;
            table.lines().find(|line| line.starts_with("north ")).unwrap().to_string()
        })
    };
    let before = loss_lines();

    let quality = Some(LineQuality { ms: 50 * S, sent: 10, lost: 9, ..LineQuality::default() });
    let line = Some(LineStatus { quality, ..LineStatus::default() });
    let link = LinkState { connected: true, line, ..LinkState::default() };
    web.core.board().set_link(&"north-pi".parse().unwrap(), link, NOW);
    let after = loss_lines();
    assert_ne!(after[0], before[0]);
    assert_eq!(after[1], before[1]);
}

#[test]
fn only_the_operator_gets_the_page_of_a_site() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_line_faults(dir.path());
    for (grant, site, is_served) in [
        (Grant::Everything, "north-pi", true),
        (Grant::Everything, "west-pi", false),
        (Grant::Public, "north-pi", false),
        (Grant::Group(name("north")), "north-pi", false),
    ] {
        let head = format!("GET /site/{site} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        let query =
            Query::from_request(&crate::net::http::request::tests::parse(head.as_bytes()).unwrap());
        assert_eq!(cached_page(&web.view(&grant), &query).is_ok(), is_served, "{site}");
    }
}

#[test]
fn the_metrics_have_the_uptime_and_addresses_of_a_site() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_line_faults(dir.path());
    // Just after its start, the manager leaves out all agents.
    web.core.board().shift_times(-20_000);
    let metrics = ask(&web, "/metrics/short");
    for text in [
        r#"tcpmon_site_uptime_ratio{agent="north-pi",window="24h"} 0.9"#,
        r#"tcpmon_line_state{agent="north-pi",state="unknown"} 1"#,
        r#"tcpmon_line_addresses{agent="north-pi",provider="198.51.100.1",public_address="198.51.100.2"} 1"#,
    ] {
        assert!(metrics.contains(text), "{text}: {metrics}");
    }
}

#[test]
fn sites_stand_above_the_targets_under_their_titles_and_problems_come_first() {
    let _time = time::start(1);
    let dir = tempfile::tempdir().unwrap();
    let web = after_line_faults(dir.path());
    let file = dir.path().join("fleet.json");
    let titled = FLEET.replace(r#""name":"south","#, r#""name":"south","title":"<South>","#);
    files::replace(&file, titled.as_bytes()).unwrap();
    web.core.load(&file).unwrap();
    let LineEvidence::Quality(quality) = quality(0, None) else { unreachable!() };
    let line = Some(LineStatus { quality: Some(*quality), ..LineStatus::default() });
    let link = LinkState { connected: true, line, ..LinkState::default() };
    web.core.board().set_link(&name("north-pi"), link, NOW);

    let page = ask(&web, "/");
    let texts = ["&lt;South&gt;</a> <b>No contact", "north</a> <small>Up", "18 ms", "id=\"t-"];
    let positions = texts.map(|text| page.find(text).expect(text));
    assert!(positions.is_sorted(), "{page}");
}

#[test]
fn an_outage_across_a_restart_has_its_length_by_the_clock() {
    for (interval_s, gap, expected) in [
        (10, 0..0, "1 min 40 s<"),
        (10, 13..17, "1 min 40 s (not measured for 40 s of that)<"),
        (300, 0..0, "50 min<"),
        (300, 13..17, "50 min (not measured for 20 min of that)<"),
    ] {
        let _time = time::start(1);
        time::set_wall_at_zero(NOW.0 as i64);
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
        called(data, Id(7), "north-pi");
        let at = |round: u64| ago((30 - round) * interval_s * S);
        let runs = if gap.is_empty() { vec![(0, 31)] } else { vec![(0, gap.start), (gap.end, 31)] };
        for (order, (first, end)) in (1..).zip(runs) {
            let mut run = epoch(data, Id(7), order, Epoch(order), ONE_SEGMENT);
            run.put(at(first), start());
            run.put(at(first), goes_on("web", Duration::from_secs(interval_s)));
            for round in first..end {
                run.put(at(round), result("web", at(round), !(10..20).contains(&round)));
            }
        }
        made::note(data);
        files::replace(&data.join("fleet.json"), FLEET.as_bytes()).unwrap();
        core.load(&data.join("fleet.json")).unwrap();
        let feed = look(&core, &Trends::of(&core), "/feed.atom");
        assert!(feed.contains(&format!("web was down for {expected}")), "{expected}: {feed}");
    }
}

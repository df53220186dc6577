//! Tests what the pages say about a home and a company in everyday situations.
//!
//! With `TCPMON_PAGES=DIR`, the pages are also saved there, to be looked at in a browser.

use std::fmt::Write;

use super::super::simulated::ask_with_token;
use super::golden::OPERATOR_TOKEN;
use super::*;
use crate::fleet::FleetTarget;
use crate::manager::command::status;
use crate::manager::silences::Cause;
use crate::manager::store::replay::tests::made::{self, ONE_SEGMENT, called, epoch, start};
use crate::model::heartbeat::JobRun;
use crate::model::line::{LineAddresses, LineEvidence, LineLatency, LineQuality, LineStatus};
use crate::model::record::ClockDetail;
use crate::model::symptom::{LineCondition, LossPlace, Symptom, SymptomRecord};
use crate::model::{Failure, FailureKind, Id, PathEvidence, PathFault, PathState};
use crate::sys::cli;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
/// The interval of all probes, in seconds.
const STEP: u64 = 10 * MINUTE;
/// The length of the outage in [`Situation::Cut`], in seconds.
const CUT_FOR: u64 = 30 * MINUTE;
const HOME: [&str; 11] = [
    "router", "switch", "nas", "printer", "doorbell", "heating", "photos", "music", "vault", "tv",
    "laptop",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Situation {
    Well,
    Outage,
    /// The NAS, or the tills of two shops, have not answered for 40 minutes.
    DeviceDown,
    /// The first site has reported for half an hour that its line is down.
    Cut,
    /// Only the first site sees the outage.
    Partial,
    /// The first site has been disconnected for half of the time.
    Away,
    /// The first site was disconnected for hours, and has just delivered its results.
    Late,
    Degraded,
    /// The first site's line has lost nothing for ten minutes, but still counts as poor.
    Repaired,
    /// The same, but the line was down for a minute, until four minutes ago.
    RepairedAndCut,
    MissedBackup,
    FailedBackup,
    Muted,
}

/// Returns the fleet file of a home with 14 targets.
fn home() -> String {
    let mut targets = String::new();
    for (no, name) in HOME.iter().enumerate() {
        write!(
            targets,
            r#"{{"name":"{name}","address":"192.168.1.{}:80","agents":["pi"]}},"#,
            no + 1
        )
        .unwrap();
    }
    format!(
        r#"{{"defaults":{{"interval":"10m","down_after":1,"up_after":1}},"page":{{"title":"Home"}},
        "agents":[{{"name":"pi","dials_in":true}}],"targets":[{targets}
        {{"name":"pihole","address":"dns://192.168.1.2/example.org","agents":["pi"]}},
        {{"name":"wiki","address":"wiki.example.org:443","agents":["pi"],
          "script":{{"preset":"https","path":"/health?key=hunter2","json":{{"status":"ok"}}}}}},
        {{"name":"backup","address":"heartbeat:1d","grace":"1h","agents":["pi"]}}]}}"#
    )
}

/// Returns the fleet file of two houses. The agent `local` dials in, so that the test probes nothing.
fn two_houses() -> String {
    r#"{"defaults":{"interval":"10m","down_after":1,"up_after":1},"page":{"title":"Family"},
    "agents":[{"name":"local","dials_in":true},{"name":"mum-pi","dials_in":true}],
    "groups":[{"name":"home","title":"Home","agents":["local"]},
              {"name":"mum","title":"Mum","agents":["mum-pi"]}],
    "targets":[{"name":"router","address":"192.168.1.1:80","agents":["local"]},
               {"name":"nas","address":"192.168.1.7:445","agents":["local"]},
               {"name":"printer","address":"192.168.1.12:631","agents":["local"]},
               {"name":"heating","address":"192.168.178.30:80","group":"mum"},
               {"name":"television","address":"192.168.178.20:8001","group":"mum","alerts":false},
               {"name":"mail","address":"mail.example.org:993"},
               {"name":"wiki","address":"wiki.example.org:443"}]}"#
        .to_string()
}

/// Returns the fleet file of a company with 40 sites, and two targets that belong to none.
fn company() -> String {
    let (mut agents, mut groups, mut targets) = (Vec::new(), Vec::new(), String::new());
    for no in 1..=40 {
        agents.push(format!(r#"{{"name":"pi-{no:02}","dials_in":true}}"#));
        groups.push(format!(r#"{{"name":"shop-{no:02}","agents":["pi-{no:02}"]}}"#));
        for (host, name) in ["router", "till", "laptop"].iter().enumerate() {
            let address = format!("10.{no}.0.{}:80", host + 1);
            write!(
                targets,
                r#"{{"name":"{name}-{no:02}","address":"{address}","group":"shop-{no:02}"}},"#
            )
            .unwrap();
        }
    }
    format!(
        r#"{{"defaults":{{"interval":"10m","down_after":1,"up_after":1}},"page":{{"title":"Bakeries"}},
        "agents":[{}],"groups":[{}],"targets":[{targets}
        {{"name":"wiki","address":"wiki.example.org:443","script":"https","agents":["pi-01","pi-02"]}},
        {{"name":"backup","address":"heartbeat:1d","grace":"1h","agents":["pi-02"]}}]}}"#,
        agents.join(","),
        groups.join(",")
    )
}

/// Returns how long ago the backup last checked in, as of `left` seconds ago, and whether it failed.
fn last_backup(situation: Situation, left: u64) -> (u64, bool) {
    let newest = if situation == Situation::MissedBackup { DAY + 3 * HOUR } else { 3 * HOUR };
    let age = newest + left.saturating_sub(newest).div_ceil(DAY) * DAY;
    (age, situation == Situation::FailedBackup && age == newest)
}

fn failure(situation: Situation, target: &str, left: u64) -> Option<Failure> {
    let (backup_age, has_backup_failed) = last_backup(situation, left);
    let was_locked = (5 * HOUR..6 * HOUR).contains(&left);
    let (why, text) = match target {
        "wiki" if was_locked || (situation == Situation::Outage && left <= 2 * STEP) => {
            (FailureKind::Mismatch, r#"json: status is "db-locked", expected "ok""#)
        }
        "laptop" | "laptop-01" if situation == Situation::Muted && left < 2 * HOUR => {
            (FailureKind::Timeout, "timed out after 3s")
        }
        "nas" | "till-07" | "till-23"
            if situation == Situation::DeviceDown && left <= 40 * MINUTE =>
        {
            (FailureKind::Timeout, "timed out after 3s")
        }
        "television" if (8 * HOUR..15 * HOUR).contains(&(left % DAY)) => {
            (FailureKind::Timeout, "timed out after 3s")
        }
        "backup" if has_backup_failed => (FailureKind::Mismatch, "the job reported exit code 2"),
        "backup" if backup_age - left >= DAY + HOUR => {
            (FailureKind::Timeout, "no heartbeat within the period of 1d and the grace of 1h")
        }
        _ => return None,
    };
    Some(Failure { why, text: text.to_string() })
}

/// Returns a latency that is typical of a LAN or of the internet, and differs between targets and
/// between probes.
fn latency_us(target: &FleetTarget, left: u64) -> u64 {
    let name_sum: u64 = target.name.as_str().bytes().map(u64::from).sum();
    let usual_us =
        if is_public(target) { 16_000 + name_sum % 13 * 1_000 } else { 500 + name_sum % 11 * 350 };
    let jitter_percent = (left / STEP + name_sum).pow(2) % 23;
    usual_us + usual_us * jitter_percent / 100
}

fn is_public(target: &FleetTarget) -> bool {
    target.address.to_string().contains(".example.org")
}

/// Returns the records that an agent writes about `target`, `left` seconds ago.
fn records(situation: Situation, target: &FleetTarget, left: u64) -> Vec<Body> {
    let name = target.name.as_str();
    let mut bodies = vec![result(name, ago(left * S), true)];
    if let Body::Result(sample) = &mut bodies[0] {
        sample.us = latency_us(target, left);
        sample.failure = failure(situation, name, left);
        sample.network = sample.failure.is_some().then_some(true);
        if situation == Situation::Cut && left <= CUT_FOR && is_public(target) {
            let text = "no network: timed out after 3s".to_string();
            sample.failure = Some(Failure { why: FailureKind::Local, text });
            sample.network = Some(false);
        }
    }
    if name == "backup" {
        let (age, has_failed) = last_backup(situation, left);
        let run = JobRun { at: ago(age * S), has_failed };
        bodies.push(Body::Clock {
            boot: String::new(),
            up_ms: 0,
            detail: ClockDetail::CheckIn { target: target.name.clone(), run },
        });
    }
    bodies
}

fn line_quality(site: u64, is_degraded: bool) -> LineQuality {
    LineQuality {
        ms: STEP * S,
        sent: 200,
        lost: if is_degraded { 24 } else { 0 },
        latency: Some(LineLatency {
            p50_us: 14_000 + (site - 1) * 9_000 % 20_000,
            ..LineLatency::default()
        }),
        degraded: is_degraded.then(|| ago(40 * MINUTE * S)),
        ..LineQuality::default()
    }
}

/// Returns the records of an outage of the line, with their times.
fn finished_cut(since: Wall, until: Wall) -> [(Wall, Body); 2] {
    let cut = PathFault { since, evidence: PathEvidence::Networks };
    [(since, Some(cut)), (until, None)].map(|(at, line)| {
        let path = PathState { line, ..PathState::default() };
        (at, Body::Clock { boot: String::new(), up_ms: 0, detail: ClockDetail::Path(path) })
    })
}

/// A manager that has followed a fleet for some hours.
struct Scene {
    web: Arc<Web>,
    label: String,
    _data: tempfile::TempDir,
}

impl Scene {
    fn new(fleet: fn() -> String, hours: u64, situation: Situation) -> Scene {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        time::set_wall_at_zero(ago(hours * HOUR * S).0 as i64 - (clock::mono().0 / 1_000) as i64);
        files::replace(&data.join("fleet.json"), fleet().as_bytes()).unwrap();
        let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
        core.load(&data.join("fleet.json")).unwrap();
        core.board().is_loading_history = false;
        let fleet = core.fleet();

        let addresses = LineAddresses {
            provider: "198.51.100.1".parse().ok(),
            public: "203.0.113.7".parse().ok(),
            ..LineAddresses::default()
        };
        let line = |evidence| Body::Clock {
            boot: String::new(),
            up_ms: 0,
            detail: ClockDetail::Line { path: PathState::default(), evidence },
        };
        let mut runs = Vec::new();
        for (id, agent) in (1..).zip(&fleet.agents) {
            called(data, Id(id), agent.name.as_str());
            runs.push((
                id,
                &agent.name,
                epoch(data, Id(id), 1, Epoch(id), ONE_SEGMENT),
                Vec::new(),
            ));
        }
        let laptops = ["laptop".parse().unwrap(), "laptop-01".parse().unwrap()];
        for left in (0..=hours * HOUR).rev().step_by(STEP as usize) {
            let now = ago(left * S);
            for (id, agent, run, backlog) in &mut runs {
                let is_first = left == hours * HOUR;
                let is_degraded =
                    situation == Situation::Degraded && *id == 1 && left < 40 * MINUTE;
                let mut quality = line_quality(*id, is_degraded);
                let is_repaired =
                    matches!(situation, Situation::Repaired | Situation::RepairedAndCut);
                if is_repaired && *id == 1 && left < 40 * MINUTE {
                    quality.symptoms[Symptom::Loss] = Some(SymptomRecord {
                        condition: LineCondition::heavy_loss(LossPlace::Line),
                        began_ms_ago: (40 * MINUTE - left) * S,
                        seen_ms_ago: STEP.saturating_sub(left) * S,
                        amount: 50_000,
                    });
                }
                if situation == Situation::RepairedAndCut && *id == 1 && left == 0 {
                    backlog.extend(finished_cut(ago(5 * MINUTE * S), ago(4 * MINUTE * S)));
                }
                let is_cut = situation == Situation::Cut && *id == 1 && left <= CUT_FOR;
                let cut = PathFault { since: ago(CUT_FOR * S), evidence: PathEvidence::Networks };
                let path = PathState { line: is_cut.then_some(cut), ..PathState::default() };
                let mut bodies = Vec::new();
                if is_first {
                    bodies.extend([start(), line(LineEvidence::Addresses(addresses))]);
                }
                if is_cut {
                    bodies.push(Body::Clock {
                        boot: String::new(),
                        up_ms: 0,
                        detail: ClockDetail::Path(path),
                    });
                }
                for target in fleet.probed_by(agent) {
                    bodies.extend(is_first.then(|| Body::Began {
                        target: target.name.clone(),
                        address: target.address.clone(),
                        interval: Duration::from_secs(STEP),
                        resumed: false,
                    }));
                    let seen = match situation {
                        Situation::Partial if *id == 1 => Situation::Outage,
                        Situation::Cut if *id != 1 => Situation::Well,
                        _ => situation,
                    };
                    bodies.extend(records(seen, target, left));
                }
                if !is_cut {
                    bodies.push(line(LineEvidence::Quality(quality.into())));
                }
                backlog.extend(bodies.into_iter().map(|body| (now, body)));

                let away = match situation {
                    Situation::Away if *id == 1 => 0..hours * HOUR / 2,
                    Situation::Late if *id == 1 => 2 * STEP..10 * HOUR,
                    _ => 0..0,
                };
                let connected = !away.contains(&left);
                let since = if left < away.start {
                    away.start
                } else if connected {
                    hours * HOUR
                } else {
                    away.end
                };
                let status =
                    LineStatus { quality: Some(quality), addresses, ..LineStatus::default() };
                let link = LinkState {
                    connected,
                    since: ago(since * S),
                    path: Some(path),
                    offline: Some(if is_cut { cut.since } else { Wall(0) }),
                    line: Some(status),
                    ..LinkState::default()
                };
                core.board().set_link(agent, link, now);
                if !connected {
                    continue;
                }
                for (at, body) in backlog.drain(..) {
                    let record = Record { seq: run.last() + 1, at, body };
                    core.board().record(agent, Epoch(*id), &record, |at| at, now);
                    run.take(record.seq, at, record.body);
                }
            }
            let is_night = situation == Situation::Muted && left < 3 * HOUR;
            core.board().settle(now, &Muted::always(is_night.then_some(Cause::Silence), &laptops));
        }
        for (_, _, run, _) in &mut runs {
            run.store();
        }
        made::note(data);
        time::set_mono(clock::mono().after(Duration::from_secs(hours * HOUR)));
        files::write_password(&data.join("token"), OPERATOR_TOKEN.as_bytes()).unwrap();
        let access = Access::of_test_with_login(data.join("token"));
        let web = Arc::new(Web::new(&core, Trends::of(&core), access.into()));
        let label = format!("{}-{situation:?}", fleet.page.title.as_deref().unwrap_or_default());
        Scene { web, label, _data: dir }
    }

    /// Returns the content of the status page for the public, or for a group.
    fn page_for(&self, group: Option<&str>) -> String {
        let grant = group.map_or(Grant::Public, |group| Grant::Group(made::name(group)));
        let request =
            crate::net::http::request::tests::parse(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
                .unwrap();
        let query = Query::from_request(&request);
        let reply = page::document(&self.web.view(&grant), &query).ok().unwrap();
        self.content(&format!("/for/{}", group.unwrap_or("public")), reply)
    }

    /// Returns the markup of a page's content.
    fn page(&self, path: &str) -> String {
        self.content(path, ask_with_token(&self.web, path, Some(OPERATOR_TOKEN)))
    }

    fn content(&self, path: &str, reply: Reply) -> String {
        assert_eq!(reply.status, 200, "{path}");
        let page = String::from_utf8(reply.body).unwrap();
        if let Some(dir) = std::env::var_os("TCPMON_PAGES") {
            let name =
                format!("{}{}.html", self.label, path.trim_end_matches('/').replace('/', "-"));
            std::fs::write(Path::new(&dir).join(name), &page).unwrap();
        }
        assert_plain(&visible_text(&page));
        if path.ends_with(".svg") { page } else { part(&page, "<main>", "</main>").to_string() }
    }
}

#[track_caller]
fn assert_has(page: &str, texts: &[&str]) {
    for text in texts {
        assert!(page.contains(text), "no {text} in {page}");
    }
}

#[test]
fn the_reason_for_last_night_and_the_check_are_shown() {
    let _time = time::start(1);
    let scene = Scene::new(home, 72, Situation::Well);
    let (page, wiki) = (scene.page("/"), scene.page("/target/wiki"));
    assert_has(part(&page, "Recent events", "</ul>"), &["was down for 1 h: json: status is"]);
    assert_has(part(&wiki, "<h2>Outages", "</ul>"), &["db-locked"]);
    assert_has(&wiki, &["GET https://wiki.example.org/health?key=***", "JSON status = "]);
    assert!(!wiki.contains("hunter2") && !wiki.contains("seen from"), "{wiki}");
}

#[test]
fn an_outage_that_was_delivered_late_is_an_event() {
    let _time = time::start(1);
    let page = Scene::new(home, 12, Situation::Late).page("/");
    assert_has(part(&page, "Recent events", "</ul>"), &[">wiki</a>", "was down for 1 h"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_single_location_is_not_named_beside_a_reason() {
    let _time = time::start(1);
    let scene = Scene::new(home, 72, Situation::Outage);
    let page = scene.page("/");
    assert_has(&page, &[">wiki</a> is down", "<td class=\"notes\"><span>json: status is"]);
    assert!(!page.contains("from pi") && !scene.page("/target/wiki").contains("from pi"), "{page}");
}

#[test]
fn a_site_that_is_away_is_named_once_and_its_bars_turn_grey() {
    let _time = time::start(1);
    let scene = Scene::new(home, 20, Situation::Away);
    let page = scene.page("/");
    assert_eq!(page.matches("No contact with").count(), 1, "{page}");
    assert_has(part(&page, "id=\"strip-heading\"", "</p>"), &["48 min per bar"]);
    let row = part(&page, "id=\"t-nas\"", "</tr>");
    let (x, width) = part(row, "class=\"bar-unmeasured\"", "\"/>")
        .rsplit_once('M')
        .unwrap()
        .1
        .split_once(" 10h")
        .unwrap();
    let [x, width] = [x, width].map(|number| number.parse::<u64>().unwrap());
    // Each bar of 12 pixels covers 48 minutes.
    assert_eq!((x + width, (11..=13).contains(&(width / 12))), (360, true), "{row}");
    assert_has(&scene.page("/target/nas"), &["nas is not measured", "no contact with pi"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_degraded_line_is_the_headline_while_all_targets_are_up() {
    let _time = time::start(1);
    let scene = Scene::new(home, 72, Situation::Degraded);
    assert_has(
        &scene.page("/"),
        &["class=\"verdict slow\"", "Internet at pi is poor", "packet loss"],
    );
    assert_has(&scene.page("/site/pi"), &["Internet at pi is poor"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_heartbeat_has_a_bar_for_each_run() {
    let _time = time::start(1);
    for (situation, texts) in [
        (Situation::MissedBackup, [">3 runs, 1 missed<", "succeeded", "was due"]),
        (Situation::FailedBackup, ["\"4 runs, 1 failed\"", " failed", "next due"]),
    ] {
        let scene = Scene::new(home, 72, situation);
        assert_has(part(&scene.page("/"), "id=\"t-backup\"", "</tr>"), &texts);
        assert_has(&scene.page("/target/backup"), &[texts[0], "Last run"]);
    }
}

#[test]
fn a_muted_target_folds_nothing() {
    let _time = time::start(1);
    let page = Scene::new(home, 72, Situation::Muted).page("/");
    assert_has(&page, &["13 up", "1 silenced", "Down, silenced"]);
    assert!(!page.contains("<details>"), "{page}");
}

#[test]
fn a_partial_outage_invents_no_certificate() {
    let _time = time::start(1);
    let fleet = || {
        company()
            .replace("Bakeries", "Partial")
            .replace(r#""script":"https""#, r#""down_when":"all""#)
    };
    let page = Scene::new(fleet, 1, Situation::Partial).page("/target/wiki");
    assert_has(&page, &["wiki is up", "down from shop-01"]);
    assert!(!page.contains("certificate"), "{page}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_company_opens_only_the_groups_with_a_problem() {
    let _time = time::start(1);
    for (situation, headline, open_count) in [
        (Situation::Well, "All 122 targets are up", 0),
        (Situation::Outage, "wiki</a> is down", 0),
        (Situation::DeviceDown, "till-23</a> are down", 2),
        (Situation::Away, "No contact with shop-01", 1),
        (Situation::Degraded, "Internet at shop-01 is poor", 0),
        (Situation::MissedBackup, "backup</a> is down", 0),
        (Situation::Muted, "laptop-01</a> is down", 1),
    ] {
        let page = Scene::new(company, 3, situation).page("/");
        assert_has(part(&page, "<h2", "</h2>"), &[headline]);
        assert_eq!(
            page.matches("<details open><summary id=\"g-shop").count(),
            open_count,
            "{situation:?}: {page}"
        );
        assert_has(&page, &["<details open><summary id=\"g-\"", "Other targets", " more sites"]);
    }
}

#[test]
fn a_screen_reader_gets_the_charts_and_the_uptime_column_in_words() {
    let _time = time::start(1);
    let scene = Scene::new(home, 6, Situation::Well);
    let chart = |path| part(&scene.page(path), "<svg class=\"chart", ">").to_string();
    assert_has(&chart("/target/wiki"), &["median 24 ms (23 to 27)", "1 outage"]);
    assert_has(&chart("/site/pi"), &["14 ms", "0% loss"]);
    let page = scene.page("/");
    assert_has(part(&page, "<thead", "</thead>"), &["<th aria-labelledby=\"month-heading\">"]);
    assert_has(part(&page, "id=\"month-heading\"", "</span>"), &[">uptime 6 h"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_banner_says_what_is_broken_where_and_for_how_long() {
    let _time = time::start(1);
    for (situation, texts, has_table) in [
        (Situation::Well, ["All 7 targets are up", "from 2 locations"], false),
        (Situation::DeviceDown, ["nas is down", "for 40 min · no answer · at Home"], false),
        (Situation::Cut, ["Internet at Home is down", "down for 30 min"], false),
        (Situation::Outage, ["wiki is down", "20 min down everywhere"], true),
    ] {
        // The README's picture shows the page with five days of history.
        let hours = if situation == Situation::DeviceDown { 120 } else { 3 };
        let page = Scene::new(two_houses, hours, situation).page("/");
        let banner = part(&page, "id=\"verdict\"", "</section>");
        assert_has(&words(banner), &texts);
        assert_eq!(banner.contains("<table"), has_table, "{banner}");
    }
}

#[test]
fn no_figure_from_before_an_outage_is_shown_as_current() {
    let _time = time::start(1);
    for (situation, is_working) in [(Situation::Well, true), (Situation::Cut, false)] {
        let scene = Scene::new(home, 3, situation);
        let site = scene.page("/site/pi");
        for text in ["Packet loss 0% last few minutes", "Latency now 14 ms"] {
            assert_eq!(words(&site).contains(text), is_working, "{text}: {site}");
        }
        assert_eq!(scene.page("/target/wiki").contains("Recent p50"), is_working);
        assert_eq!(scene.page("/badge/wiki/latency.svg").contains("ms<"), is_working);
        let page = scene.page("/");
        let p50 = part(part(&page, "id=\"t-wiki\"", "</tr>"), "class=\"p50\">", "<");
        assert_eq!(!p50.is_empty(), is_working, "{p50}");
    }
}

/// Returns the fleet file of two customers, who have a site each, and share a third agent.
fn customers() -> String {
    r#"{"defaults":{"interval":"10m","down_after":1,"up_after":1},"page":{"title":"Customers"},
    "agents":[{"name":"pi-1","dials_in":true,"note":"circuit 4711"},{"name":"pi-2","dials_in":true},
              {"name":"hub","dials_in":true}],
    "groups":[{"name":"bakery","title":"Bakery","agents":["pi-1"]},
              {"name":"florist","agents":["pi-2","hub"]},{"name":"hosted","agents":["hub"]}],
    "targets":[{"name":"till","address":"192.168.1.7:80","group":"bakery"},
               {"name":"orders","address":"orders.example.org:443","group":"bakery"},
               {"name":"shop","address":"shop.example.org:443","group":"florist"}]}"#
        .to_string()
}

#[test]
fn a_group_sees_the_line_of_its_own_site_and_no_other() {
    let _time = time::start(1);
    for (situation, class, headline) in [
        (Situation::Well, "verdict up", "All 2 targets are up"),
        (Situation::Degraded, "verdict slow", "Internet at Bakery is poor"),
        (Situation::Repaired, "verdict slow", "Internet at Bakery is good again"),
        (Situation::Cut, "verdict down", "Internet at Bakery is down"),
        (Situation::Away, "verdict slow", "No contact with Bakery"),
    ] {
        let scene = Scene::new(customers, 4, situation);
        let own = scene.page_for(Some("bakery"));
        assert_has(&own, &[class, headline, "<h2>Internet</h2>"]);
        for hidden in ["site/", "api/", "pi-", "hub", "4711", "203.0.113", "198.51.100"] {
            assert!(!own.contains(hidden), "{hidden} in {own}");
        }
        let other = scene.page_for(Some("florist"));
        assert_has(&other, &["verdict up", "pi-2"]);
        assert!(!other.contains("hub") && !other.contains("Bakery"), "{other}");
        for page in [scene.page_for(Some("hosted")), scene.page_for(None)] {
            assert!(!page.contains("Internet") && !page.contains("Bakery"), "{page}");
        }
    }
}

#[test]
fn a_group_that_takes_over_an_agent_does_not_see_its_earlier_trouble() {
    let _time = time::start(1);
    let scene = Scene::new(customers, 4, Situation::Away);
    let moved = customers()
        .replace(r#"["pi-1"]"#, r#"["hub"]"#)
        .replace(r#"["pi-2","hub"]"#, r#"["pi-1"]"#);
    let file = scene.web.core.data().join("fleet.json");
    files::replace(&file, moved.as_bytes()).unwrap();
    scene.web.core.load(&file).unwrap();
    time::set_mono(clock::mono().after(Duration::from_secs(30)));
    let page = scene.page_for(Some("florist"));
    assert_has(&page, &["No contact with florist", "for less than a minute"]);
    assert!(!part(&page, "id=\"w-0\"", "</svg>").contains("bar-up"), "{page}");
    assert!(!scene.page_for(Some("bakery")).contains("Internet"));
}

#[test]
fn every_screen_says_since_when_a_repaired_line_has_been_good() {
    let _time = time::start(1);
    let scene = Scene::new(home, 2, Situation::Repaired);
    for path in ["/", "/site/pi"] {
        assert_has(
            &scene.page(path),
            &["Internet at pi is good again", "10 min, after packet loss"],
        );
    }
    for words in [vec![], vec!["agent:pi".into()]] {
        let args = cli::parse(&status::PROGRAM, words).unwrap();
        let text = status::handle_status(&scene.web.core, &args, None).unwrap();
        assert_has(&text, &["good again for 10m, after packet loss"]);
    }
}

#[test]
fn a_repaired_line_has_been_good_only_since_its_last_outage() {
    let _time = time::start(1);
    let page = Scene::new(home, 2, Situation::RepairedAndCut).page("/");
    assert_has(&page, &["Internet at pi is good again", "4 min, after packet loss"]);
}

#[test]
fn the_banner_and_a_group_have_one_uptime_without_what_may_be_off() {
    let _time = time::start(1);
    let page = Scene::new(two_houses, 72, Situation::Well).page("/");
    let banner = words(part(&page, "id=\"verdict\"", "</section>"));
    assert!(banner.ends_with("uptime of the targets that must be on in 3 days"), "{banner}");
    assert_has(&words(part(&page, "id=\"g-mum\"", "</summary>")), &["100% 100%"]);
}

#[test]
fn a_silence_until_up_is_offered_only_for_a_target_that_is_not_up() {
    let _time = time::start(1);
    let scene = Scene::new(home, 2, Situation::DeviceDown);
    assert!(scene.page("/target/nas").contains("until up"));
    assert!(!scene.page("/target/router").contains("until up"));
}

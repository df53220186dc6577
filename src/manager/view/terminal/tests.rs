//! Compares frames with the golden files in `tests/data/view`. Each file shows a scene, without
//! colours and clearing sequences. `TCPMON_BLESS=1` rewrites the files.

use std::path::Path;
use std::time::Duration;

use super::*;
use crate::fleet::{KeyRule, parse_fleet};
use crate::link::protocol::TargetNow;
use crate::manager::board::LinkState;
use crate::manager::evaluate::site::LineState;
use crate::manager::silences::{Cause, Muted};
use crate::model::line::LineQuality;
use crate::model::record::{Body, Record};
use crate::model::wording::assert_plain;
use crate::model::{
    Certificate, Epoch, Failure, FailureKind, Flaw, MonitoredTarget, Name, Phases, ProbeSettings,
    Sample, Target, Tls,
};

const NOW: Wall = Wall(1_795_550_462_000);
const SMALL: Size = Size { columns: 80, rows: 24 };
const LARGE: Size = Size { columns: 120, rows: 40 };

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

fn ago(seconds: u64) -> Wall {
    Wall(NOW.0 - seconds * 1000)
}

fn target(name_text: &str, address: &str) -> Target {
    Target::new(
        name(name_text),
        address.parse().unwrap(),
        ProbeSettings {
            retries: 1,
            ..ProbeSettings::every(Duration::from_secs(10), Duration::from_secs(3))
        },
    )
}

fn watched(targets: &[Target]) -> Vec<MonitoredTarget> {
    targets.iter().cloned().map(MonitoredTarget::from).collect()
}

fn link() -> LinkState {
    LinkState {
        connected: true,
        since: ago(7_300),
        last_seen: Some(ago(1)),
        clock_offset_ms: Some(12),
        revision: "r7".to_string(),
        ..LinkState::default()
    }
}

fn failure(target: &Target) -> Failure {
    Failure {
        why: FailureKind::Timeout,
        text: format!("connect to {}: timed out after 3s", target.address),
    }
}

fn sample(target: &Target, at: Wall, us: u64, ok: bool) -> Sample {
    Sample {
        target: target.name.clone(),
        at,
        us,
        failure: (!ok).then(|| failure(target)),
        tries: 1,
        late_us: 0,
        network: Some(true),
        slow_addr: None,
        other_server: None,
        addr: None,
        phases: Phases { connect: ok.then_some(us), ..Phases::default() },
        tls: target.script.has_tls().then(|| handshake(None)),
    }
}

/// Returns a handshake with a certificate that expires in 13 days.
fn handshake(flaw: Option<Flaw>) -> Box<Tls> {
    let certificate = Some(Certificate {
        until: Wall(NOW.0 + 13 * 86_400_000),
        from: None,
        issuer: String::new(),
        flaw,
        trust: None,
        redirect: None,
    });
    Box::new(Tls { version: String::new(), cipher: String::new(), certificate })
}

/// What one agent finds at one target in the last ten minutes, every ten seconds.
struct Script {
    agent: &'static str,
    target: Target,
    /// A usual latency.
    us: u64,
    /// Which of the 60 results are failures.
    fails: Vec<u64>,
    /// How many results there are; then the agent sends no more.
    len: u64,
}

/// Plays scripts to the board, in order of time. Before each round `i` of results it calls `also`.
fn play(board: &mut Board, scripts: &[Script], also: impl Fn(&mut Board, u64)) {
    let mut seed: u64 = 1;
    for i in 0..60 {
        also(board, i);
        for (phase, script) in (0..).zip(scripts).filter(|(_, s)| i < s.len) {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695);
            let noise = (seed >> 33) % 60 * ((seed >> 40) % 10);
            let ok = !script.fails.contains(&i);
            let us = if ok { script.us + script.us * noise / 500 } else { 3_000_121 };
            // After a failure, the first packet is lost.
            let is_late = ok && i > 0 && script.fails.contains(&(i - 1));
            let us = if is_late { us + 1_000_000 } else { us };
            let at = Wall(NOW.0 - (60 - i) * 10_000 + phase * 600);
            let body = Body::Result(sample(&script.target, at, us, ok));
            let seq = i * 100 + phase + 1;
            board.record(&name(script.agent), Epoch(1), &Record { seq, at, body }, |at| at, at);
            board.settle(at, &Muted::never());
        }
    }
}

fn start(board: &mut Board, agents: &[&str]) {
    for agent in agents {
        board.set_link(&name(agent), link(), ago(7_300));
    }
}

/// Three agents, five targets: one down, one that one agent has trouble with.
fn family(attic_len: u64, also: impl Fn(&mut Board, u64)) -> Board {
    let mut board = Board::default();
    let targets = [
        target("test-server", "127.0.0.1:65433"),
        target("web", "www.example.org:443"),
        target("db", "10.0.0.7:5432"),
        target("nas", "10.0.0.12:445"),
        target("camera-yard", "10.0.3.21:554"),
    ];
    let agents = ["local", "attic", "cellar"];
    board.watch(&agents.map(|a| (name(a), watched(&targets))));
    start(&mut board, &agents);
    let mut scripts = Vec::new();
    for (i, target) in targets.iter().enumerate() {
        for (far, agent) in (1..).zip(agents) {
            scripts.push(Script {
                agent,
                target: target.clone(),
                us: [180, 21_400, 2_300, 940, 5_600][i] * (far + 2) / 3,
                fails: match (target.name.as_str(), agent) {
                    ("db", _) => (54..60).collect(),
                    ("camera-yard", "attic") => vec![20, 21, 36, 38],
                    _ => vec![],
                },
                len: if agent == "attic" { attic_len } else { 60 },
            });
        }
    }
    play(&mut board, &scripts, also);
    board
}

fn home() -> Board {
    family(60, |_, _| {})
}

fn troubled() -> Board {
    let mut board = family(41, |board, i| {
        let away = LinkState {
            connected: false,
            since: ago(190),
            last_seen: Some(ago(190)),
            last_error: "connect to 10.0.4.2:65432: no route to host".to_string(),
            pending: true,
            ..link()
        };
        if i == 41 {
            board.set_link(&name("attic"), away, ago(190));
        }
    });
    let behind = LinkState {
        to_fetch: 1_234,
        clock_offset_ms: Some(-5_300),
        spool_error: "write spool: no space left on device".to_string(),
        ..link()
    };
    board.set_link(&name("cellar"), behind, ago(45));
    let refused = LinkState {
        rejected: Some("targets[3].interval: expected a duration such as \"10s\"".to_string()),
        ..link()
    };
    board.set_link(&name("local"), refused, ago(12));
    board
}

fn all_down() -> Board {
    let mut board = Board::default();
    let targets = [target("db", "10.0.0.7:5432"), target("web", "www.example.org:443")];
    board.watch(&[(name("local"), watched(&targets))]);
    start(&mut board, &["local"]);
    let script = |target: Target| Script {
        agent: "local",
        target,
        us: 500,
        fails: (0..60).collect(),
        len: 60,
    };
    play(&mut board, &targets.map(script), |_, _| {});
    board
}

fn long_names() -> Board {
    let mut board = Board::default();
    let long = "rack-12.datacentre-frankfurt.customer-portal.production.example";
    let targets = [
        target(long, "customer-portal.frankfurt.production.example.org:8443"),
        target("v6", "[2001:db8:85a3:8d3:1319:8a2e:370:7348]:443"),
    ];
    let agent = name("vantage-point-in-the-attic-of-the-old-house");
    board.watch(&[(agent.clone(), watched(&targets))]);
    start(&mut board, &[agent.as_str()]);
    let entries = [TargetNow {
        target: name(long),
        address: targets[0].address.clone(),
        ok: false,
        at: ago(3),
        us: 1_234,
        since: ago(4_000_000),
        failure: Some((
            FailureKind::Mismatch,
            "expected \u{1b}[31m220\u{1b}[0m, found 漢字かな\u{202e}gnihton\r\n".to_string(),
        )),
    }];
    board.apply_latest_results(&agent, Epoch(1), 5, &entries, NOW);
    board.settle(NOW, &Muted::never());
    board
}

fn many() -> Board {
    let mut board = Board::default();
    let host = |i: usize| target(&format!("host-{i:03}"), &format!("10.1.0.{i}:22"));
    let targets: Vec<Target> = (1..=40).map(host).collect();
    board.watch(&[(name("local"), watched(&targets))]);
    start(&mut board, &["local"]);
    let entries = targets.iter().enumerate().map(|(i, t)| TargetNow {
        target: t.name.clone(),
        address: t.address.clone(),
        ok: i % 17 != 3,
        at: ago(2),
        us: 400 + 37 * i as u64,
        since: ago(100_000),
        failure: (i % 17 == 3)
            .then(|| (FailureKind::Refused, format!("connect to {}: refused", t.address))),
    });
    let entries: Vec<TargetNow> = entries.collect();
    board.apply_latest_results(&name("local"), Epoch(1), 5, &entries, ago(2));
    board.settle(ago(2), &Muted::never());
    board
}

/// Failures without alerts: an agent's uplink is down, a target depends on one that is down, and
/// one is in maintenance.
fn suppressed() -> Board {
    let fleet = r#"{
        "agents": [{"name": "attic", "address": "127.0.0.1:1", "anchors": ["gateway"]},
                   {"name": "local", "address": "127.0.0.1:2"}],
        "targets": [{"name": "gateway", "address": "10.0.0.1:53", "agents": ["attic"]},
                    {"name": "db", "address": "10.0.0.7:5432", "tls": true},
                    {"name": "router", "address": "10.0.9.1:22", "agents": ["local"]},
                    {"name": "nas", "address": "10.0.9.2:445", "agents": ["local"], "depends_on": ["router"]},
                    {"name": "tape", "address": "10.0.9.3:22", "agents": ["local"]}]}"#;
    let fleet = parse_fleet(fleet.as_bytes(), KeyRule::Waived).unwrap();
    let mut board = Board::default();
    board.set_fleet(&fleet, Wall(0));
    start(&mut board, &["attic", "local"]);
    let script = |agent, name: &str, fails: std::ops::Range<u64>| Script {
        agent,
        target: fleet.resolved(fleet.target(&name.parse().unwrap()).unwrap()),
        us: 6_000,
        fails: fails.collect(),
        len: 60,
    };
    let scripts = [
        script("attic", "gateway", 50..60),
        script("attic", "db", 50..60),
        script("local", "db", 0..0),
        script("local", "router", 40..60),
        script("local", "nas", 40..60),
        script("local", "tape", 30..60),
    ];
    play(&mut board, &scripts, |_, _| {});
    let tape = ["tape".parse().unwrap()];
    board.settle(NOW, &Muted::always(Some(Cause::Maintenance), &tape));
    board
}

/// A row of each kind: decided, undecided, flapping.
fn doubts() -> Board {
    let mut board = Board::default();
    let kinds: [(&str, Vec<u64>, u64); 8] = [
        ("db", vec![57, 58, 59], 60),
        ("web", vec![58, 59], 60),
        ("new-host", vec![], 0),
        ("camera", (30..60).filter(|i| i % 5 < 3).collect(), 60),
        ("mail", (50..59).collect(), 60),
        ("nas", vec![], 40),
        ("tape", vec![], 60),
        ("dns", vec![], 60),
    ];
    let mut watched = Vec::new();
    let mut scripts = Vec::new();
    for (i, (name, fails, len)) in kinds.into_iter().enumerate() {
        let target = target(name, &format!("10.0.0.{i}:80"));
        let mut row = MonitoredTarget::from(target.clone());
        row.rules.now.slow = (name == "tape").then_some(Duration::from_millis(5));
        watched.push(row);
        scripts.push(Script { agent: "local", us: 6_000, target, fails, len });
    }
    let first_failure = target("new-host", "10.0.0.2:80");
    board.watch(&[(name("local"), watched)]);
    start(&mut board, &["local"]);
    play(&mut board, &scripts, |_, _| {});
    let body = Body::Result(sample(&first_failure, ago(1), 900, false));
    let (seq, at) = (9_999, ago(1));
    board.record(&name("local"), Epoch(1), &Record { seq, at, body }, |at| at, at);
    board.settle(at, &Muted::never());
    board
}

/// One of two agents sees the target down.
fn outvoted() -> Board {
    let mut board = Board::default();
    let target = target("web", "10.0.0.7:443");
    let agents = [("attic", (50..60).collect()), ("local", vec![])];
    let watched = |agent| (name(agent), vec![MonitoredTarget::from(target.clone())]);
    board.watch(&[watched("attic"), watched("local")]);
    start(&mut board, &["attic", "local"]);
    let script = |(agent, fails)| Script { agent, us: 900, target: target.clone(), fails, len: 60 };
    play(&mut board, &agents.map(script), |_, _| {});
    board
}

/// The frame as a person sees it.
fn seen(frame: &str) -> String {
    let inner = frame.strip_prefix("\x1b[H").unwrap();
    let inner = inner.strip_suffix("\x1b[J").unwrap();
    inner.replace("\x1b[K", "") + "\n"
}

fn golden(file: &str, text: &str) {
    assert_plain(text);
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/view");
    let path = path.join(file);
    if std::env::var_os("TCPMON_BLESS").is_some() {
        std::fs::write(&path, text).unwrap();
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(text == expected, "{file} differs; it is now:\n{text}");
}

#[test]
fn frames_match_the_golden_files() {
    let scenes: [(&str, Board, Size, i32); 14] = [
        ("home-80x24.txt", home(), SMALL, 0),
        ("home-120x40.txt", home(), LARGE, 0),
        ("troubled-80x24.txt", troubled(), SMALL, 0),
        ("troubled-120x40.txt", troubled(), LARGE, 0),
        ("empty-80x24.txt", Board::default(), SMALL, 0),
        ("all-down-80x24.txt", all_down(), SMALL, 0),
        ("long-names-80x24.txt", long_names(), SMALL, 0),
        ("long-names-120x40.txt", long_names(), LARGE, 0),
        ("suppressed-80x24.txt", suppressed(), SMALL, 0),
        ("doubts-80x24.txt", doubts(), SMALL, 0),
        ("doubts-120x40.txt", doubts(), LARGE, 0),
        ("many-80x24.txt", many(), SMALL, 0),
        ("many-last-80x24.txt", many(), SMALL, -1),
        ("home-40x10.txt", home(), Size { columns: 40, rows: 10 }, 0),
    ];
    for (file, board, size, page) in scenes {
        golden(file, &seen(&draw(&board, NOW, None, size, page, Colour::Off)));
    }
}

#[test]
fn what_is_not_normal_has_a_colour() {
    let drawn = draw(&doubts(), NOW, None, SMALL, 0, Colour::On);
    for (style, state) in [
        (RED, "down"),
        (YELLOW, "unstable"),
        (YELLOW, "slow"),
        (DIM, "not measured"),
        (PLAIN, "up"),
    ] {
        let end = if style == PLAIN { "" } else { "\x1b[0m" };
        let cell = format!("{style}{state:12}  {end}");
        assert!(drawn.lines().any(|line| line.contains(&cell)), "{cell:?}: {drawn:?}");
    }
}

/// Returns the words in the line of `target` in the live view.
fn live_row(board: &Board, target: &str, size: Size) -> String {
    let frame = seen(&draw(board, NOW, None, size, 0, Colour::Off));
    let row = frame.lines().find(|line| line.starts_with(target)).expect(&frame);
    row.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn the_live_view_shows_the_latest_check_and_its_age() {
    for (target, size, expected) in [
        ("web", SMALL, " 9s ago no answer last check: timed out"),
        ("web", LARGE, " 9s ago - 1/1 no answer last check: timed out after 3s"),
        ("dns", SMALL, "ms"),
        ("camera", SMALL, "camera unstable "),
        ("new-host", SMALL, "new-host failing "),
    ] {
        let row = live_row(&doubts(), target, size);
        assert!(row.contains(expected), "{expected}: {row}");
    }
    assert!(!live_row(&doubts(), "dns", LARGE).contains("last check"));
}

#[test]
fn the_age_of_a_check_allows_for_the_agents_clock() {
    let mut board = doubts();
    board.set_link(&name("local"), LinkState { clock_offset_ms: Some(30_000), ..link() }, ago(1));
    assert!(live_row(&board, "web", SMALL).contains(" 39s ago "));
}

#[test]
fn the_live_view_lists_sites_only_if_a_line_is_known() {
    for (board, is_listed) in [(home(), false), (troubled(), false), (suppressed(), true)] {
        let frame = seen(&draw(&board, NOW, None, SMALL, 0, Colour::Off));
        assert_eq!(frame.contains("\nSITE "), is_listed, "{frame}");
    }
}

#[test]
fn status_tables_match_the_golden_files() {
    for (file, board) in [
        ("status.txt", troubled()),
        ("status-doubts.txt", doubts()),
        ("status-suppressed.txt", suppressed()),
        ("status-outvoted.txt", outvoted()),
        ("status-long-names.txt", long_names()),
        ("status-empty.txt", Board::default()),
    ] {
        let snapshot = board.snapshot(NOW);
        golden(file, &tables(&snapshot, &[], &[], usize::MAX));
    }
}

#[test]
fn the_short_status_has_a_line_per_site_and_details_only_for_problems() {
    let text = r#"{"agents": [{"name": "attic", "dials_in": true}, {"name": "cellar", "dials_in": true}],
        "groups": [{"name": "shop", "agents": ["cellar"]}, {"name": "home", "agents": ["attic"]}],
        "targets": [{"name": "web", "address": "h:1", "group": "shop"},
                    {"name": "nas", "address": "h:2", "group": "shop"},
                    {"name": "db", "address": "h:3", "group": "home"}]}"#;
    let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    let board = troubled();
    let brief = BriefStatus {
        snapshot: &board.snapshot(NOW),
        fleet: &fleet,
        devices: &board.devices(&fleet),
        receivers: &[],
        exports: &[],
        width: 100,
    };
    golden("status-short.txt", &brief.short());
}

#[test]
fn status_fits_the_terminal_and_ends_with_one_table_of_targets() {
    for board in [troubled(), doubts(), suppressed(), outvoted(), long_names()] {
        let snapshot = board.snapshot(NOW);
        let status = tables(&snapshot, &[], &[], 80);
        assert!(status.lines().all(|line| text::width(line) <= 80), "{status}");
        let last_table = status.rsplit("\n\n").next().unwrap();
        assert!(last_table.starts_with("TARGET") && status.matches("TARGET ").count() == 1);
    }
    golden("status-80.txt", &tables(&troubled().snapshot(NOW), &[], &[], 80));
}

#[test]
fn status_and_the_live_view_show_a_degraded_line_and_a_backup_line() {
    let mut snapshot = home().snapshot(NOW);
    snapshot.agents[0].line.state = LineState::Degraded;
    snapshot.agents[1].line.state = LineState::Up;
    snapshot.agents[1].line.is_backup = Some(true);
    let status = tables(&snapshot, &[], &[], usize::MAX);
    assert!(status.contains("connected, internet poor"), "{status}");
    assert!(status.contains("connected, on the backup line"), "{status}");
    let notes = format!("{:?}", sites::live_lines(&snapshot, 2, 80));
    assert!(notes.contains("and 1 more site\""), "{notes}");
    assert!(notes.contains(" internet poor") && notes.contains(" on the backup line"), "{notes}");
}

#[test]
fn status_says_when_only_one_far_end_shows_the_loss() {
    for (lost, unconfirmed, is_marked) in [(7, true, true), (7, false, false), (0, true, false)] {
        let mut snapshot = home().snapshot(NOW);
        let agent = &mut snapshot.agents[0];
        let minute = LineQuality { ms: 60_000, sent: 100, ..LineQuality::default() };
        agent.line.state = LineState::Up;
        agent.line.quality.add(&LineQuality { lost, unconfirmed, ..minute });
        agent.loss = agent.line.quality.loss();
        let status = tables(&snapshot, &[], &[], usize::MAX);
        for text in ["% packet loss (unconfirmed)", "up, loss unconfirmed"] {
            assert_eq!(status.contains(text), is_marked, "{text}: {status}");
        }
    }
}

#[test]
fn no_configuration_is_pending_for_an_agent_that_has_been_away_since_the_start() {
    let mut board = home();
    let away = LinkState { since: ago(20), pending: true, ..LinkState::default() };
    board.set_link(&name("attic"), away, ago(20));
    let status = tables(&board.snapshot(NOW), &[], &[], usize::MAX);
    assert!(status.contains("no contact for 20s") && !status.contains("pending"), "{status}");
}

#[test]
fn a_frame_shows_every_time_in_the_requested_zone() {
    let zone = Zone::from_posix_rule("JST-9");
    let frame = seen(&draw(&troubled(), NOW, zone, LARGE, 0, Colour::Off));
    assert!(frame.starts_with("05:01:02 JST ") && !frame.contains("UTC"), "{frame}");
    assert!(frame.matches(" JST ").count() > 1, "{frame}");
}

/// Takes away SGR sequences.
fn without_colours(frame: &str) -> String {
    let mut parts = frame.split("\x1b[");
    let mut out = parts.next().unwrap_or_default().to_string();
    for part in parts {
        match part.split_once('m') {
            Some((code, rest)) if code.bytes().all(|b| b.is_ascii_digit() || b == b';') => {
                out += rest;
            }
            _ => out += &format!("\x1b[{part}"),
        }
    }
    out
}

#[test]
fn a_narrow_frame_has_a_column_for_a_place_that_differs() {
    let frame = seen(&draw(&troubled(), NOW, None, Size { columns: 70, rows: 24 }, 0, Colour::Off));
    let titles = frame.lines().find(|line| line.starts_with("TARGET")).unwrap();
    assert!(titles.contains("2 others") && !titles.contains("agents"), "{frame}");
}

#[test]
fn frames_fit_any_terminal_size() {
    for board in
        crate::sim::sample([home(), troubled(), long_names(), many(), doubts(), Board::default()])
    {
        for columns in [0, 1, 2, 7, 16, 39, 40, 61, 79, 80, 99, 100, 121, 250] {
            for rows in [0, 1, 2, 3, 4, 5, 7, 10, 17, 24, 60] {
                let size = Size { columns, rows };
                let frame = draw(&board, NOW, None, size, 0, Colour::Off);
                let lines = frame.split('\n').count();
                assert!(lines <= rows.saturating_sub(1).max(1), "{size:?}");
                for line in seen(&frame).lines() {
                    assert!(text::width(line) <= columns, "{size:?}: {line}");
                }
                let coloured = draw(&board, NOW, None, size, 0, Colour::On);
                assert_eq!(without_colours(&coloured), frame, "{size:?}");
            }
        }
    }
}

#[test]
fn pages_show_every_row_once_and_wrap_around() {
    let board = many();
    let page = |page: i32| seen(&draw(&board, NOW, None, SMALL, page, Colour::Off));
    let pages = board.target_count().div_ceil(page_rows(SMALL)) as i32;
    let all: Vec<String> = (0..pages).map(page).collect();
    let rows = all
        .iter()
        .flat_map(|page| page.lines())
        .filter(|l| l.starts_with("host-") && !l.contains(", "));
    let mut found: Vec<&str> = rows.map(|l| &l[..8]).collect();
    assert_eq!(found.len(), 40);
    found.sort();
    found.dedup();
    assert_eq!(found.len(), 40);
    assert_eq!([page(pages), page(-1)], [all[0].clone(), all[all.len() - 1].clone()]);
}

#[test]
fn clearing_a_line_keeps_its_last_column() {
    let drawn = draw(&long_names(), NOW, None, SMALL, 0, Colour::Off);
    let mut full = 0;
    for line in drawn.split('\n') {
        if text::width(line.trim_start_matches("\x1b[H")) == SMALL.columns {
            full += 1;
            assert!(!line.contains("\x1b[K"));
        }
    }
    assert!(full > 0);
    let last = drawn.split('\n').next_back().unwrap();
    assert!(last.ends_with("\x1b[K\x1b[J"));
}

#[test]
fn a_place_that_sees_nothing_says_so() {
    let mut board = Board::default();
    let targets = [target("db", "10.0.0.7:5432"), target("web", "10.0.0.8:443")];
    board.watch(&["boat", "local"].map(|agent| (name(agent), watched(&targets))));
    start(&mut board, &["local"]);
    let away = LinkState { last_error: "refused".to_string(), ..LinkState::default() };
    board.set_link(&name("boat"), LinkState { spool_error: "full".to_string(), ..away }, ago(60));
    let behind = LinkState { to_fetch: 9, ..link() };
    board.set_link(&name("local"), behind, ago(60));
    let script = |target: &Target| Script {
        agent: "local",
        target: target.clone(),
        us: 900,
        fails: vec![],
        len: 60,
    };
    play(&mut board, &targets.each_ref().map(script), |_, _| {});
    let frame = seen(&draw(&board, NOW, None, LARGE, 0, Colour::Off));
    let lines: Vec<&str> = frame.lines().collect();
    assert!(lines[2].contains("  boat        local "), "{frame}");
    assert!(lines[3].contains("  no contact  1.2ms"), "{frame}");
    let [local, boat] = ["\nlocal 9 to fetch", "\nboat no contact"].map(|note| frame.find(note));
    assert!(local.is_some() && local < boat, "{frame}");
}

#[test]
fn status_names_the_flaw_of_a_certificate_once() {
    let web = target("web", "www.example.org:443");
    for error in [None, Some("its certificate is for another name"), Some("status 500")] {
        let mut board = Board::default();
        board.watch(&[(name("local"), watched(std::slice::from_ref(&web)))]);
        start(&mut board, &["local"]);
        for seq in 1..=6 {
            let at = ago(60 - seq * 10);
            let result = Sample {
                failure: error.map(|text| Failure { text: text.to_string(), ..failure(&web) }),
                tls: Some(handshake(Some(Flaw::OtherName))),
                ..sample(&web, at, 900, true)
            };
            let record = Record { seq, at, body: Body::Result(result) };
            board.record(&name("local"), Epoch(1), &record, |at| at, at);
            board.settle(at, &Muted::never());
        }
        let status = tables(&board.snapshot(NOW), &[], &[], usize::MAX);
        assert_eq!(status.matches("is for another name").count(), 1, "{status}");
    }
}

#[test]
fn status_recommends_anchors_for_an_agent_that_is_guessing() {
    let mut board = Board::default();
    let targets = [target("db", "10.0.0.7:5432")];
    board.watch(&["boat", "local"].map(|agent| (name(agent), watched(&targets))));
    start(&mut board, &["boat", "local"]);
    assert!(!tables(&board.snapshot(NOW), &[], &[], 80).contains("guessing"));

    let path = Some(crate::model::PathState { guessing: true, ..Default::default() });
    board.set_link(&name("boat"), LinkState { path, ..link() }, ago(60));
    let status = tables(&board.snapshot(NOW), &[], &[], 80);
    assert!(status.contains("guessing whether their own network works: boat\n"), "{status}");
    assert!(status.contains("iputils-ping") && status.contains("two public anchors"), "{status}");
    assert!(status.contains("set agent:boat anchors=TARGET,TARGET\n"), "{status}");
}

#[test]
fn a_table_without_a_width_merges_locations_only_if_it_would_be_mostly_blank() {
    let table = |agents: usize, is_shared: bool| {
        let probed = |no: usize| {
            let target = target(&format!("t{}", if is_shared { 0 } else { no }), "h:1");
            (name(&format!("site{no}")), watched(&[target]))
        };
        let mut board = Board::default();
        board.watch(&(0..agents).map(probed).collect::<Vec<_>>());
        let snapshot = board.snapshot(NOW);
        targets_table(&snapshot, &snapshot.targets_by_severity(), usize::MAX)
    };
    assert!(table(300, false).len() < 15 * table(30, false).len());
    for (agents, is_shared) in [(20, false), (300, true)] {
        let table = table(agents, is_shared);
        assert_eq!(table.lines().next().unwrap().matches("site").count(), agents);
    }
}

#[test]
fn reasons_are_whole_even_if_the_screen_has_no_line_to_spare() {
    let snapshot = suppressed().snapshot(NOW);
    let targets = snapshot.targets_by_severity();
    for columns in [64, 80, 100, 120] {
        let purpose = table::Purpose::Live { rows: targets.len() };
        let lines = table::lines(&snapshot, &targets, columns, purpose);
        assert_eq!(lines.len(), 1 + targets.len());
        let mut drawn = String::new();
        for line in &lines {
            draw_line(line, columns, Colour::Off, &mut drawn);
        }
        for reason in
            ["timed out after 3s", "router is down", "at attic is down", "13 days (7 Dec 2026)"]
        {
            assert!(drawn.contains(reason), "{columns}: {reason}: {drawn}");
        }
    }
}

#[test]
fn the_view_of_a_single_agent_has_no_fleet_site_or_revision() {
    for board in [doubts(), all_down(), Board::default()] {
        let mut snapshot = board.snapshot(NOW);
        for agent in &mut snapshot.agents {
            agent.line.state = LineState::Up;
        }
        let frame = draw(&board, NOW, None, SMALL, 0, Colour::Off);
        let text = (single_agent_tables(&snapshot, &[], &[]) + &frame).to_lowercase();
        assert!(["fleet", "site", "revision"].iter().all(|word| !text.contains(word)), "{text}");
    }
}

#[test]
fn the_end_of_a_lost_contact_claims_no_outage() {
    let change = Change {
        on: EventKind::Agent,
        subject: Subject::Agent(name("boat")),
        was: Condition::Away.since(ago(120)),
        is: Condition::Fine.since(NOW),
        uncounted_ms: 0,
    };
    let text = reword(&change, &Board::default().snapshot(NOW));
    assert_eq!(text.unwrap(), "boat: in contact again after 2m");
}

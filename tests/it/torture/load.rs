//! Tests high load: half of the targets never answer, a manager does not read, and many agents
//! connect at once.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use tcpmon::model::Wall;
use tcpmon::model::record::{Body, Record};
use tcpmon::testing::Message;

use super::wait_until;
use crate::support::{
    Peer, Running, Site, long, own_loopback, program, take_turn_at_high_load, until,
};

/// What is stored of a target: results, and skipped ticks.
#[derive(Debug, Default, Clone, Copy)]
struct Served {
    results: u64,
    skipped: u64,
}

/// The test counts what a busy machine skips as well.
#[test]
#[ignore = "make suite NAME=torture"]
fn silent_targets_cause_almost_no_skipped_ticks() {
    // The number of targets. Half of them each keep a worker busy until the probe times out.
    let crowd = 50_000_usize;
    let seconds = 120_u64;
    let interval_ms = crowd as u64 * 1000 / 400;
    let timeout_ms = (interval_ms * 3 / 10).min(1000);
    let site = Site::new(20);
    let mut silent = Running::start(program("tcpmon-server").args([
        "--quiet",
        "--mode",
        "silent",
        "--listen",
        &format!("{}:0", own_loopback()),
    ]));
    let dark = silent.listening();
    let (mut agent, at) = site.agent("alpha", "127.0.0.1:0");
    let targets: Vec<String> = (0..crowd)
        .map(|n| match n % 2 {
            0 => format!(r#"{{"name":"good-{n}","address":"{}"}}"#, site.ports[n % 20]),
            _ => format!(
                r#"{{"name":"dark-{n}","address":"{dark}","script":[{{"expect":"220 "}}]}}"#
            ),
        })
        .collect();
    let fleet = format!(
        r#"{{"agents":[{{"name":"alpha","address":"{at}"}}],"defaults":{{"interval":"{interval_ms}ms","timeout":"{timeout_ms}ms","retries":0}},"targets":[{}]}}"#,
        targets.join(",")
    );
    fs::write(site.path("fleet.json"), fleet).unwrap();
    let _manager = site.serve(&[]);
    agent.stderr.line("applied");
    let began = Instant::now();
    let limit = Duration::from_secs(20 + crowd as u64 / 50);
    let first = loop {
        wait_until(Instant::now() + Duration::from_millis(500));
        let served = served(&site);
        if served.values().filter(|s| s.results > 0).count() == crowd {
            break served;
        }
        assert!(began.elapsed() < limit, "{} of {crowd} served", served.len());
    };
    println!("each was probed within {:.1?}", began.elapsed());
    wait_until(Instant::now() + Duration::from_secs(seconds));
    assert!(agent.alive());
    site.audited();
    let since = served(&site).into_iter().map(|(name, served)| {
        let first = first[&name];
        let since = Served {
            results: served.results - first.results,
            skipped: served.skipped - first.skipped,
        };
        (name, since)
    });
    let (good, dark): (Vec<_>, Vec<_>) = since.partition(|(name, _)| name.starts_with("good"));
    let [good, dark] = [good, dark].map(Sum::of);
    println!("since then, good: {good:?}, dark: {dark:?}");
    assert!(good.skipped * 100 <= good.results, "{good:?}");
    assert!(dark.skipped * 100 <= dark.results, "{dark:?}");
}

#[test]
fn a_manager_that_does_not_read_does_not_delay_others() {
    let _turn = take_turn_at_high_load();
    let site = Site::new(20);
    let (mut agent, at) = site.agent("alpha", "127.0.0.1:0");
    // This manager resumes and sends beats, but neither reads nor acknowledges.
    let mut idle = Peer::greet(at, 7, 7);
    let targets = long(200, 30);
    site.fleet(&[("alpha", at)], targets, "100ms");
    let _manager = site.serve(&[]);
    while site.results("alpha") < 2400 {
        site.grows("alpha", 1);
        idle.say(&Message::Beat { at: Wall(0), status: None });
    }
    assert!(agent.alive());
    assert!(!agent.stderr.seen().contains("manager m7 from"));
    // With fewer new records, the other manager soon has all of them.
    site.fleet(&[("alpha", at)], targets, "10s");
    site.audited();
    // Of 2,400 records the agent has sent `idle` only as many as may be unacknowledged. So when
    // `idle` reads at last, a beat comes after those few, and not after the whole backlog.
    let mut before = 0;
    while !idle.line().expect("a line").contains("\"msg\":\"beat\"") || before == 0 {
        before += 1;
    }
    assert!(before < 1500, "{before} lines before a beat");
}

#[test]
fn many_agents_connect_at_once() {
    // All agents have one address, as behind NAT. Half of them dial in, the manager dials the
    // others.
    let count = long(500, 8_usize);
    let site = Site::new(1);
    let listen = format!("{}:0", own_loopback());
    site.keygen(&["--out", "master.key"]);
    let dials_in = |n: usize| n.is_multiple_of(2);
    for n in (0..count).filter(|n| dials_in(*n)) {
        let (name, out) = (format!("agent-{n}"), format!("{n}.key"));
        site.keygen(&["--agent", &name, "--master", "master.key", "--out", &out]);
    }
    let mut agents: Vec<Running> = Vec::new();
    let mut listed = Vec::new();
    for n in (0..count).filter(|n| !dials_in(*n)) {
        let (agent, at) = site.agent(&format!("agent-{n}"), "127.0.0.1:0");
        listed.push(format!(r#"{{"name":"agent-{n}","address":"{at}"}}"#));
        agents.push(agent);
    }
    listed.extend(
        (0..count)
            .filter(|n| dials_in(*n))
            .map(|n| format!(r#"{{"name":"agent-{n}","dials_in":true,"key_file":"master.key"}}"#)),
    );
    site.fleet_of(&listed, r#""interval":"2s""#, 1);
    let mut manager = site.serve(&["--listen", &listen]);
    let at = manager.listening().to_string();
    for n in (0..count).filter(|n| dials_in(*n)) {
        let data = format!("agent-{n}");
        let key = format!("{n}.key");
        agents.push(site.agent_with(&data, &["--key-file", &key, "--manager", &at]));
    }
    all_connected(&mut manager, count);
    for round in 1..=long(2, 1) {
        manager.kill();
        // Long enough for every agent that dials in to try once and fail.
        wait_until(Instant::now() + Duration::from_secs(3));
        manager = site.serve(&["--listen", &at]);
        let began = Instant::now();
        all_connected(&mut manager, count);
        println!("{round}: {count} agents are back after {:.1?}", began.elapsed());
    }
    for agent in &mut agents {
        assert!(agent.alive());
    }
    site.audited();
}

/// Waits until the manager has logged that so many agents are connected.
fn all_connected(manager: &mut Running, count: usize) {
    until(&format!("{count} agents"), || {
        let said = manager.stderr.seen();
        // Of very many events at once the manager logs only some, and how many it skipped.
        let there: usize = said.lines().map(connections_on).sum();
        (there >= count).then_some(())
    });
}

/// How many agents are connected according to a line of the manager's log.
fn connections_on(line: &str) -> usize {
    let text = line.split_once(' ').map_or("", |(_, text)| text);
    match text.split_once(" events were skipped") {
        Some((count, _)) => count.parse().unwrap(),
        None => usize::from(text.starts_with("agent ") && text.contains(" connected")),
    }
}

/// What is stored of each target.
fn served(site: &Site) -> BTreeMap<String, Served> {
    let mut served: BTreeMap<String, Served> = BTreeMap::new();
    for line in site.stored().remove("alpha").unwrap_or_default() {
        // The last one may be half written.
        match Record::parse(line.as_bytes()).map(|record| record.body) {
            Ok(Body::Result(sample)) => {
                served.entry(sample.target.to_string()).or_default().results += 1;
            }
            Ok(Body::Skip { target, count, .. }) => {
                served.entry(target.to_string()).or_default().skipped += count;
            }
            _ => {}
        }
    }
    served
}

/// The totals of several targets.
#[derive(Debug, Default)]
struct Sum {
    results: u64,
    skipped: u64,
}

impl Sum {
    fn of(served: Vec<(String, Served)>) -> Sum {
        let results = served.iter().map(|(_, served)| served.results).sum();
        let skipped = served.iter().map(|(_, served)| served.skipped).sum();
        Sum { results, skipped }
    }
}

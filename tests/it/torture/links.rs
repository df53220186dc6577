//! Tests links that are slow, delayed, or cut at any byte.

use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::{Dice, setting, wait_until};
use crate::support::{
    Link, Proxy, Running, Site, Way, has_more_than_zero, long, own_loopback, program, run, until,
};

/// A change of a target's state is announced within this time. The target is probed every five
/// seconds.
const ANNOUNCED_WITHIN: Duration = Duration::from_secs(20);

/// Starts a server for one target, which the tests stop and start again.
fn one_server(at: &str) -> (Running, SocketAddr) {
    let mut server = Running::start(program("tcpmon-server").args(["--quiet", "--listen", at]));
    let addr = server.listening();
    (server, addr)
}

/// Writes a fleet of one agent, which probes `targets` targets every `interval`, and the target
/// `odd` every five seconds.
fn fleet(site: &Site, agent: SocketAddr, targets: usize, interval: &str, odd: SocketAddr) {
    let targets = (0..targets).map(|n| {
        let addr = site.ports[n % site.ports.len()];
        format!(r#"{{"name":"target-{n}","address":"{addr}"}}"#)
    });
    let odd = format!(r#"{{"name":"odd","address":"{odd}","interval":"5s","down_after":1}}"#);
    let targets: Vec<String> = targets.chain([odd]).collect();
    let text = format!(
        r#"{{"agents":[{{"name":"alpha","address":"{agent}"}}],"defaults":{{"interval":"{interval}"}},"targets":[{}]}}"#,
        targets.join(",")
    );
    fs::write(site.path("fleet.json"), text).unwrap();
}

/// The simulation has slow links, too, and `agent::session` tests in which order an agent sends.
#[test]
#[ignore = "make suite NAME=torture"]
fn current_states_pass_a_slow_link_before_backlog_and_configuration() {
    let targets = 20_000;
    let site = Site::new(20);
    let own = format!("{}:0", own_loopback());
    let (mut server, odd) = one_server(&own);
    let (_agent, at) = site.agent("alpha", "127.0.0.1:0");
    let link = Proxy::start(at);
    // Make a backlog that takes minutes to send.
    fleet(&site, link.addr, 200, "100ms", odd);
    let mut manager = site.serve(&[]);
    site.grows("alpha", 200);
    manager.kill();
    until("a backlog", || {
        let mut status = program("tcpmon-agent");
        status.args(["--status", "--json"]).arg("--data").arg(site.path("alpha"));
        let text = run(&mut status).stdout;
        let probes = text.split("\"probes\":").nth(1)?;
        let probes: u64 = probes.split(',').next()?.parse().ok()?;
        (probes > 15_000).then_some(())
    });
    link.set(Link { rate: Some(10 * 1024), ..Link::default() });
    fleet(&site, link.addr, targets, "600s", odd);
    let mut manager = site.serve(&[]);
    manager.stderr.connection_of("alpha");
    let began = Instant::now();
    until("`odd` to be up", || {
        let status = site.reading(&["status", "--json"]);
        let odd = status.split("\"name\":\"odd\"").nth(1)?;
        odd.contains("\"state\":\"up\"").then_some(())
    });
    println!("{:.1?}: known to be up", began.elapsed());
    // Stops or starts the server, and waits until the manager announces that.
    let mut announces = |server: &mut Running, up: bool| {
        if up {
            *server = one_server(&odd.to_string()).0
        } else {
            server.kill()
        }
        let at = Instant::now();
        manager.stderr.line(if up { "odd up from alpha" } else { "odd down from alpha" });
        let after = at.elapsed();
        println!("{:.1?}: up {up} announced after {after:.1?}", began.elapsed());
        assert!(after < ANNOUNCED_WITHIN, "announced after {after:?}");
    };
    // The backlog and the configuration are still on their way.
    announces(&mut server, false);
    announces(&mut server, true);
    let limit = Duration::from_secs(60 + targets as u64 / 20);
    while !site.reading(&["status", "--json"]).contains("\"pending\":false") {
        assert!(began.elapsed() < limit, "no configuration within {limit:?}");
        wait_until(Instant::now() + Duration::from_millis(200));
    }
    println!("{:.1?}: {targets} targets configured", began.elapsed());
    announces(&mut server, false);
    let status = site.reading(&["status", "--json"]);
    assert!(has_more_than_zero(&status, "to_fetch"), "{status:.1000}");
}

#[test]
fn a_delayed_link_stays_connected_and_loses_no_records() {
    let site = Site::new(10);
    let (mut server, odd) = one_server(&format!("{}:0", own_loopback()));
    let (_agent, at) = site.agent("alpha", "127.0.0.1:0");
    let link = Proxy::start(at);
    link.set(Link { delay: Duration::from_millis(300), ..Link::default() });
    fleet(&site, link.addr, 50, "500ms", odd);
    let mut manager = site.serve(&[]);
    site.grows("alpha", 500);
    server.kill();
    manager.stderr.line("odd down from alpha");
    site.audited();
    let (connections, _) = link.passed();
    assert_eq!(connections, 1);
}

/// Sessions are cut at bytes before these, up (from the manager) and down.
const UP_BYTES: u64 = 500;
const DOWN_BYTES: u64 = 2600;

/// The agents share the cuts. Between two cuts of a link there is a session that works, so that the
/// manager does not wait longer and longer before it dials again.
#[test]
fn a_session_cut_at_any_byte_loses_no_records() {
    // The number of bytes from one cut to the next.
    let stride = long(1, 700);
    let count = long(64, 4);
    let first = Dice::new(setting("TCPMON_SEED", 1)).below(stride);
    let up = (first..UP_BYTES).step_by(stride as usize).map(|at| (Way::Up, at));
    let down = (first..DOWN_BYTES).step_by(stride as usize).map(|at| (Way::Down, at));
    let cuts: Vec<(Way, u64)> = up.chain(down).collect();
    println!("{} cuts, every {stride} bytes from {first} on, over {count} links", cuts.len());
    let site = Site::new(4);
    let names: Vec<String> = (0..count).map(|n| format!("agent-{n}")).collect();
    let started: Vec<_> = names.iter().map(|name| site.agent(name, "127.0.0.1:0")).collect();
    let links: Vec<Proxy> = started.iter().map(|(_, at)| Proxy::start(*at)).collect();
    let agents: Vec<_> = names.iter().zip(&links).map(|(n, l)| (n.as_str(), l.addr)).collect();
    site.fleet(&agents, 3, "200ms");
    let _manager = site.serve(&[]);
    std::thread::scope(|scope| {
        for (n, link) in links.iter().enumerate() {
            let cuts = cuts.iter().skip(n).step_by(count);
            scope.spawn(move || cuts.for_each(|(way, at)| cut_at(link, *way, *at)));
        }
    });
    for name in &names {
        site.grows(name, 6);
    }
    site.audited();
    for (name, lines) in site.stored() {
        let gaps = lines.iter().filter(|line| line.contains("\"event\":\"gap\""));
        assert_eq!(gaps.count(), 0, "{name} has gaps");
    }
}

/// Waits for a session that works, then cuts the next one at this byte.
fn cut_at(link: &Proxy, way: Way, at: u64) {
    // It is longer than any that is cut, so it has acknowledged records.
    let works = |[up, down]: [u64; 2]| up > UP_BYTES && down > DOWN_BYTES;
    until("a session that works", || works(link.passed().1).then_some(()));
    let (before, _) = link.passed();
    link.cut();
    link.cut_after(way, at);
    until("the cut", || {
        let (connections, passed) = link.passed();
        (connections > before + 1 || connections > before && passed[way as usize] >= at)
            .then_some(())
    });
}

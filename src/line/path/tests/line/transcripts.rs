//! Compares all that the monitor does in a range of situations with the transcripts in
//! `tests/data/path`. `TCPMON_BLESS=1` rewrites the files.
//!
//! The other tests check the verdicts. A transcript also shows how soon they came and what they cost
//! in pings and extra probes, so that a change of either is a deliberate one. Unless a title says
//! otherwise, the trouble lasts from second 100 to second 200.

use std::path::Path;

use super::partial::{FAULT, MANAGER_V6, SHOP, branch};
use super::*;

const SHOP_V6: &str = "2001:db5::10";
const BRIEF: Range<u64> = 100..113;

fn seconds(at: Mono) -> String {
    format!("{:.1}", at.0 as f64 / S as f64)
}

fn describe_findings(findings: &Findings) -> String {
    let mut parts = Vec::new();
    for (part, fault) in [("LAN", findings.lan), ("line", findings.line)] {
        if let Some(Fault { since, evidence }) = fault {
            parts.push(format!("{part} down since {} ({evidence})", seconds(since)));
        }
    }
    if let Some(Doubt { since, family, networks, manager, evidence }) = findings.doubt {
        let manager = if manager { " with the manager" } else { "" };
        let evidence = evidence.map_or_default(|evidence| format!(" ({evidence})"));
        let since = seconds(since);
        parts.push(format!("doubt since {since}: {family:?}, {networks} lost{manager}{evidence}"));
    }
    parts.extend(
        findings.router.map(|it| format!("router {} since {}", it.state, seconds(it.since))),
    );
    if parts.is_empty() {
        parts.push("works".to_string());
    }
    parts.extend(findings.is_guessing.then(|| "no routers".to_string()));
    parts.join(", ")
}

fn describe_quality(quality: &Quality) -> String {
    let LineQuality { sent, lost, degraded_per_mille, place, .. } = quality.figures;
    let mut text = format!("{lost}/{sent}");
    text += if quality.figures.unconfirmed { "?" } else { "" };
    if let Some(since) = quality.degraded {
        let per_mille = degraded_per_mille.unwrap_or_default();
        let recovering = if quality.figures.recovering { ", recovering" } else { "" };
        text += &format!(" ({per_mille}‰ at {place:?} since {}{recovering})", since.0 / S);
    }
    text
}

fn transcript(log: &Log) -> String {
    let mut events = Vec::new();
    for (second, findings) in &log.outcome.reports {
        events.push((*second, describe_findings(findings)));
    }
    for (second, addresses) in &log.addresses {
        let provider = addresses.provider.map_or("unknown".to_string(), |ip| ip.to_string());
        events.push((*second, format!("provider {provider}")));
    }
    for (second, path) in &log.traces {
        let last = hops(path).pop().unwrap_or_default();
        events.push((*second, format!("trace of {:?} ends at {last}", path.subjects)));
    }
    for period in log.suspicions.chunks(2) {
        let until = period.get(1).map_or("the end".to_string(), |at| seconds(*at));
        events.push((period[0].0 / S, format!("suspects its own network until {until}")));
    }
    events.sort_by_key(|(second, _)| *second);
    let mut text: String =
        events.iter().map(|(second, event)| format!("{second:4}  {event}\n")).collect();

    let Outcome { counted, excused, .. } = &log.outcome;
    let hold_s = log.longest_hold.as_secs_f64();
    text += &format!("failures: counted {counted:?}, excused {excused:?}, held {hold_s:.1}s\n");
    let Log { cross_checks, rechecks, summary: PathSummary { queries, .. }, .. } = log;
    text +=
        &format!("extra: {cross_checks} cross-checks, {rechecks} rechecks, {queries} queries\n");
    let mut pings: BTreeMap<String, usize> = BTreeMap::new();
    for ping in &log.outcome.pings {
        let family = if ping.destination.is_ipv6() { "/6" } else { "" };
        *pings.entry(format!("{:?}{family}", ping.purpose)).or_default() += 1;
    }
    let pings: Vec<String> = pings.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
    text += &format!("pings: {}\n", pings.join(", "));
    let losses: Vec<String> = log.qualities.iter().map(|(_, q)| describe_quality(q)).collect();
    text + &format!("loss: {}\n", losses.join(" "))
}

fn assert_transcripts(file: &str, situations: &[(&str, Line)]) {
    let texts: Vec<String> = situations
        .iter()
        .map(|(title, line)| format!("=== {title}\n{}", transcript(&line.run(1))))
        .collect();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/path").join(file);
    if std::env::var_os("TCPMON_BLESS").is_some() {
        std::fs::write(&path, texts.join("\n")).unwrap();
    }
    let expected = std::fs::read_to_string(&path).unwrap();
    for text in &texts {
        assert!(expected.contains(text), "{file} differs; it should now have:\n{text}");
    }
    assert_eq!(expected, texts.join("\n"));
}

/// A home with a NAS and these servers on the internet, and no manager elsewhere.
fn home(servers: &[&str], port: u16) -> Line {
    let servers = servers.iter().map(|address| host(address, port));
    let hosts: Vec<Host> = [host(NAS, 80)].into_iter().chain(servers).collect();
    Line { length_s: 300, ..Line::new(&hosts) }
}

impl Line {
    /// Changes the hosts with these indexes. The NAS has index 0.
    fn with(mut self, indexes: Range<usize>, change: impl Fn(&mut Host)) -> Line {
        self.hosts[indexes].iter_mut().for_each(change);
        self
    }

    fn and(mut self, host: Host) -> Line {
        self.hosts.push(host);
        self
    }

    fn cut(mut self, seconds: Range<u64>) -> Line {
        self.cuts.push(seconds);
        self
    }

    fn blocked(self, block: Block, seconds: Range<u64>) -> Line {
        Line { block: (block, seconds), ..self }
    }
}

#[test]
fn cuts() {
    let small = || home(&[WEB], 443);
    let mail = || home(&THREE_NETWORKS, 993);
    let blind = || Line { has_ping: false, ..mail() };
    let devices = || blind().and(host(DEVICES[1], 22)).and(host(DEVICES[2], 22));
    let remove = |host: &mut Host| host.removed_at = Some(150);
    assert_transcripts(
        "cuts.txt",
        &[
            ("a healthy home", small()),
            ("a cut", small().cut(FAULT)),
            ("a cut, probed every second", Line { interval_s: 1, ..small().cut(FAULT) }),
            ("a cut, probed every minute", Line { interval_s: 60, ..mail().cut(FAULT) }),
            ("a cut at a branch", branch(&THREE_NETWORKS).cut(FAULT)),
            ("a cut at a branch without websites", branch(&[]).cut(FAULT)),
            ("a cut of 13s", small().cut(BRIEF)),
            ("a cut of 13s at a branch", branch(&THREE_NETWORKS).cut(BRIEF)),
            ("a cut of 13s without ping", blind().cut(BRIEF)),
            ("a cut of 2s", Line { interval_s: 1, ..mail().cut(100..102) }),
            ("cuts of 25s, 5s apart", mail().cut(100..125).cut(130..155).cut(160..185)),
            ("a cut that a server outlasts", small().cut(BRIEF).with(1..2, |h| h.down = FAULT)),
            (
                "a cut from 150 while a server is down",
                mail().cut(150..190).with(1..2, |h| h.down = FAULT),
            ),
            ("a cut without ping", blind().cut(FAULT)),
            ("a cut until 100, before any server has ever answered", mail().cut(0..100)),
            ("a cut whose targets are removed at 150", mail().cut(FAULT).with(1..4, remove)),
            ("the same without ping", blind().cut(FAULT).with(1..4, remove)),
            ("a cut without names", mail().cut(FAULT).with(1..3, |h| h.unresolved = 110..210)),
            ("a cut, and then a portal", mail().cut(100..150).blocked(Block::Portal, 150..250)),
            ("a portal, and then a cut", mail().blocked(Block::Portal, FAULT).cut(150..200)),
            ("a cut on the router", Line { is_router: true, ..small().cut(FAULT) }),
            ("the LAN fails", Line { lan_cut: FAULT, ..mail() }),
            ("the LAN fails at a branch", Line { lan_cut: FAULT, ..branch(&[SHOP]) }),
            ("the LAN fails without ping", Line { lan_cut: FAULT, ..devices() }),
            ("the LAN fails for 13s", Line { lan_cut: BRIEF, ..mail() }),
            ("the LAN fails for 5s without ping", Line { lan_cut: 100..105, ..devices() }),
            (
                "the LAN fails until 150, during a cut",
                Line { lan_cut: 100..150, ..mail().cut(FAULT) },
            ),
            (
                "the LAN fails from 150, during a cut",
                Line { lan_cut: 150..200, ..mail().cut(FAULT) },
            ),
        ],
    );
}

#[test]
fn blocked_lines() {
    let mail = || home(&THREE_NETWORKS, 993);
    let web = || host("198.51.100.80", 80);
    let dialled = |websites| Line { manager_port: None, ..branch(websites) };
    let on_443 = |websites| Line { manager_port: Some(443), ..branch(websites) };
    let core = |line: Line| line.blocked(Block::Core, FAULT);
    assert_transcripts(
        "blocked.txt",
        &[
            ("the provider's core fails", core(mail())),
            ("the core fails for 13s", mail().blocked(Block::Core, BRIEF)),
            (
                "the core fails for 13s at a branch",
                branch(&THREE_NETWORKS).blocked(Block::Core, BRIEF),
            ),
            (
                "the core fails for 5s",
                Line { interval_s: 1, ..mail().blocked(Block::Core, 100..105) },
            ),
            ("the core fails at a branch", core(branch(&[SHOP, WEB]))),
            ("the core fails at a branch without websites", core(branch(&[]))),
            (
                "the core fails, probed every minute",
                Line { interval_s: 60, ..core(branch(&THREE_NETWORKS)) },
            ),
            ("the core fails, and the manager dials", core(dialled(&[SHOP]))),
            ("the same without websites", core(dialled(&[]))),
            ("the same without ping", Line { has_ping: false, ..core(dialled(&[])) }),
            ("the core fails, and the manager is on port 443", core(on_443(&[SHOP]))),
            (
                "the core fails, and the targets are removed at 150",
                core(mail()).with(1..4, |h| h.removed_at = Some(150)),
            ),
            ("a portal", mail().and(web()).blocked(Block::Portal, FAULT)),
            ("a portal with TLS", home(&THREE_NETWORKS, 443).blocked(Block::TlsPortal, FAULT)),
            (
                "a portal at a branch",
                branch(&[SHOP, WEB]).and(web()).blocked(Block::TlsPortal, FAULT),
            ),
            ("a firewall refuses everything", mail().blocked(Block::Refusal, FAULT)),
            ("the same at a branch", branch(&[SHOP]).blocked(Block::Refusal, FAULT)),
            (
                "a restart at 150 behind that firewall",
                mail().blocked(Block::Refusal, FAULT).stopped(150..152),
            ),
            ("a full connection table", branch(&[SHOP]).blocked(Block::FullTable, FAULT)),
            ("the same if the manager dials", dialled(&[]).blocked(Block::FullTable, FAULT)),
            (
                "only the manager is reached",
                branch(&THREE_NETWORKS).blocked(Block::OnlyManager, FAULT),
            ),
            (
                "the same if the manager dials, too",
                dialled(&[SHOP, WEB]).blocked(Block::OnlyManager, FAULT),
            ),
        ],
    );
}

#[test]
fn families() {
    let dual = |websites| Line { manager: MANAGER_V6, ..branch(websites) };
    let falling_back = || {
        dual(&THREE_NETWORKS).with(1..4, |host| {
            let IpAddr::V4(v4) = host.ip else { unreachable!() };
            host.fallback = Some(ip(&format!("2001:{}::10", v4.octets()[0])));
        })
    };
    let ipv4 = |line: Line| line.blocked(Block::Ipv4, FAULT);
    assert_transcripts(
        "families.txt",
        &[
            ("both families work", branch(&[SHOP, SHOP_V6])),
            ("a cut of both", branch(&[SHOP, SHOP_V6]).cut(FAULT)),
            ("a cut of both for 13s", dual(&THREE_NETWORKS).cut(BRIEF)),
            ("the core fails for both", dual(&[SHOP, WEB, SHOP_V6]).blocked(Block::Core, FAULT)),
            ("a cut with IPv6 only", home(&[SHOP_V6], 443).cut(FAULT)),
            ("IPv4 fails", ipv4(dual(&THREE_NETWORKS))),
            ("IPv4 fails, and the manager with it", ipv4(branch(&[SHOP, SHOP_V6]))),
            ("IPv4 fails for 13s", dual(&THREE_NETWORKS).blocked(Block::Ipv4, BRIEF)),
            ("IPv4 fails in the core", dual(&THREE_NETWORKS).blocked(Block::Ipv4Core, FAULT)),
            ("the same with two websites", dual(&[SHOP, WEB]).blocked(Block::Ipv4Core, FAULT)),
            ("IPv4 fails, and all targets fall back", ipv4(falling_back())),
            ("the same in the core", falling_back().blocked(Block::Ipv4Core, FAULT)),
            ("the same without ping", Line { has_ping: false, ..ipv4(falling_back()) }),
            (
                "IPv4 fails, and one target can't fall back",
                ipv4(falling_back().and(host("198.51.100.80", 22))),
            ),
            ("IPv4 fails, with a cut from 140 to 180", ipv4(dual(&THREE_NETWORKS)).cut(140..180)),
            (
                "the last IPv4 target is removed at 100",
                dual(&[SHOP]).with(1..2, |h| h.removed_at = Some(100)),
            ),
        ],
    );
}

#[test]
fn failures_of_others() {
    let down = |host: &mut Host| host.down = FAULT;
    let mail = || home(&THREE_NETWORKS, 993);
    let stopped = |line: Line| Line { manager_stopped: FAULT, ..line };
    let mute_provider = |ping: &HopPing, reply| match ping.sent.0 / S {
        100..200 if ping.ttl == 2 => HopReply::Lost,
        _ => reply,
    };
    let backup_line = |ping: &HopPing, reply| match ping.sent.0 / S {
        100..200 if ping.ttl == 2 => HopReply::TimeExceeded(ip("100.64.0.1")),
        _ => reply,
    };
    let mute_routers = |ping: &HopPing, reply| match ping.sent.0 / S {
        100.. if ping.ttl < DISTANCE => HopReply::Lost,
        _ => reply,
    };
    assert_transcripts(
        "others.txt",
        &[
            ("the NAS is down", mail().with(0..1, down)),
            ("the only server is down", home(&[WEB], 22).with(1..2, down)),
            ("one of three servers is down", mail().with(1..2, down)),
            ("two of three servers are down", mail().with(1..3, down)),
            ("two of three websites are down", branch(&THREE_NETWORKS).with(1..3, down)),
            (
                "three of four websites fail their check",
                home(&THREE_NETWORKS, 443).and(host(MANAGER, 443)).with(1..4, |h| h.broken = FAULT),
            ),
            ("a hoster is down", branch(&ONE_HOSTER).with(1..4, down)),
            (
                "two websites are down, and a third from 170 to 300",
                branch(&THREE_NETWORKS)
                    .with(1..3, |h| h.down = 100..300)
                    .with(3..4, |h| h.down = 170..300),
            ),
            ("a server behind a VPN is down", branch(&["10.50.0.10"]).with(1..2, down)),
            ("names don't resolve", mail().with(1..4, |h| h.unresolved = FAULT)),
            ("the manager is stopped", stopped(branch(&[SHOP]))),
            (
                "a manager that dials is stopped",
                stopped(Line { manager_port: None, ..branch(&[]) }),
            ),
            (
                "the manager is stopped, and a website is down",
                stopped(branch(&[SHOP]).with(1..2, down)),
            ),
            (
                "the provider's router stops replying",
                Line { quirk: mute_provider, ..branch(&[SHOP]) },
            ),
            ("no router replies from 100 on", Line { quirk: mute_routers, ..mail() }),
            ("the backup line takes over", Line { quirk: backup_line, ..branch(&[SHOP]) }),
        ],
    );
}

#[test]
fn losses() {
    let lossy = |line: Line| Line { loss: (30, 40..200), length_s: 260, ..line };
    let shop = || branch(&[SHOP]);
    assert_transcripts(
        "losses.txt",
        &[
            ("30% from 40 to 200", Line { length_s: 560, ..lossy(shop()) }),
            ("the same in the LAN", Line { lossy_hop: Hop::Lan, ..lossy(shop()) }),
            ("the same in the core", Line { lossy_hop: Hop::Core, ..lossy(branch(&[SHOP, WEB])) }),
            (
                "40% in the core, with only a manager",
                Line { lossy_hop: Hop::Core, loss: (40, ALWAYS), ..branch(&[]) },
            ),
            (
                "40% from 40 on, without ping",
                Line { has_ping: false, length_s: 500, loss: (40, 40..500), ..shop() },
            ),
            (
                "30% from 40 to 200, behind a limited router",
                Line { router_limit_s: 3, ..lossy(shop()) },
            ),
            (
                "the same with a website down from 150",
                lossy(branch(&[SHOP, WEB])).with(1..2, |h| h.down = 150..260),
            ),
            ("the same with a cut from 150 to 230", lossy(shop()).cut(150..230)),
            (
                "the same with a cut from 150 to 160",
                Line { interval_s: 2, ..lossy(shop()).cut(150..160) },
            ),
            ("6% throughout", Line { loss: (6, ALWAYS), ..shop() }),
            (
                "half of all connections",
                Line { tcp_loss: (50, 40..400), ..branch(&THREE_NETWORKS) },
            ),
            ("one lossy website", branch(&[SHOP, WEB]).with(1..2, |h| h.loss = 40)),
            ("slow replies", Line { slow: FAULT, ..shop() }),
            (
                "a restart at 300, after the loss",
                Line { length_s: 560, ..lossy(shop()) }.stopped(300..302),
            ),
        ],
    );
}

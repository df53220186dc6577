//! Runs a manager and three agents with the settings of their services.
//!
//! No record may be lost, and no program may leak memory, descriptors or threads. The soak has two
//! phases, each with new programs: some minutes of dense edits and outages, and then random faults
//! for the remaining time.
//!
//! `TCPMON_SOAK_S` sets the total duration in seconds. `TCPMON_SEED` selects the faults.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::units::{start_agent, start_manager};
use super::{Dice, setting, spooled, wait_until};
use crate::support::{
    Answer, Link, Proxy, Running, Site, get_with, has_more_than_zero, own_loopback, run, until,
};

const NAMES: [&str; 3] = ["alpha", "beta", "gamma"];
const TARGETS: usize = 500;
/// The first agent is never killed, so that its figures come from one long run.
const NEVER_KILLED: usize = 0;

/// The fleet's defaults during the random faults.
const DEFAULTS: &str = r#""interval":"10s""#;
/// The fleet's defaults during the dense rounds, with which an outage takes only seconds.
const DENSE_DEFAULTS: &str = r#""interval":"1s","down_after":1,"up_after":1"#;
/// Each round is an outage of every target. The memory limits were measured with this number.
const DENSE_ROUNDS: usize = 40;
/// The edits of a round that `reload` applies. The manager has to notice one more by itself.
const RELOADS_PER_ROUND: usize = 7;
/// A small fleet keeps the rounds short on a busy machine, and makes a leak stand out.
const DENSE_TARGETS: usize = 100;

/// The manager's anonymous memory after the dense rounds, which are 40 outages and 320 edits.
///
/// On a busy x86-64 machine with glibc, it ends with 16 to 18 MiB, and single samples are up to
/// 2 MiB higher. It is still growing then, because it keeps up to 1,000 state changes per agent and
/// target. The limit catches a leak of 20 KiB per edit, or of 1.5 KiB per target and outage.
const DENSE_MANAGER_KIB_MAX: u64 = 22 * 1024;
/// The same for an agent, which ends with about 2 MiB, or with up to 5.5 MiB on a heavily overloaded
/// machine. The limit catches leaks of about the same size.
const DENSE_AGENT_KIB_MAX: u64 = 8 * 1024;
/// The manager's anonymous memory after the random faults, which was measured at 19 to 23 MiB.
const MANAGER_KIB_MAX: u64 = 30 * 1024;
/// What that limit rises by for each outage of all targets, whose number depends on the seed and the
/// duration. The state changes of one take about 2 KiB per target.
const KIB_PER_OUTAGE: u64 = 2 * TARGETS as u64;
/// The limits apply to the lowest of this many final samples. A backlog on a busy machine raises
/// some of them, whereas a leak raises all.
const JUDGED_SAMPLES: usize = 5;

/// What browsers and scrapers request after each round and each fault.
const PAGES: [&str; 7] = [
    "/",
    "/target/t0",
    "/site/alpha",
    "/feed.atom",
    "/api/v1/status",
    "/metrics",
    "/metrics/short",
];

/// What a process uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Usage {
    rss_kib: u64,
    /// The resident heap and stacks. This leaves out the code, whose size depends on the build.
    anonymous_kib: u64,
    descriptors: u64,
    threads: u64,
}

/// What a process uses, from the kernel.
fn usage(program: &Running) -> Option<Usage> {
    let proc = format!("/proc/{}", program.pid());
    let status = fs::read_to_string(format!("{proc}/status")).ok()?;
    let field = |name: &str| -> Option<u64> {
        let line = status.lines().find(|line| line.starts_with(name))?;
        line.split_whitespace().nth(1)?.parse().ok()
    };
    Some(Usage {
        rss_kib: field("VmRSS:")?,
        anonymous_kib: field("RssAnon:")?,
        descriptors: fs::read_dir(format!("{proc}/fd")).ok()?.count() as u64,
        threads: field("Threads:")?,
    })
}

/// Writes the fleet file, with each agent behind its link.
fn fleet(site: &Site, links: &[Proxy], targets: usize, defaults: &str) {
    let agents = NAMES.iter().zip(links);
    let agents: Vec<String> = agents
        .map(|(name, link)| format!(r#"{{"name":"{name}","address":"{}"}}"#, link.addr))
        .collect();
    site.fleet_of(&agents, defaults, targets);
}

struct Soak {
    /// Whether this is the first third of the random faults. The manager may be killed only then, so
    /// that its statistics come from the long run after that.
    is_first_third: bool,
    site: Site,
    agents: Vec<Running>,
    at: Vec<SocketAddr>,
    links: Vec<Proxy>,
    manager: Running,
    http: SocketAddr,
    /// For each agent, every record that was in its spool when it was killed.
    seen: Vec<BTreeSet<String>>,
    /// What each program used, after each round or fault.
    usage: BTreeMap<&'static str, Vec<Usage>>,
    /// How often each fault was made.
    faults: BTreeMap<&'static str, u64>,
}

impl Soak {
    fn new(targets: usize, defaults: &str) -> Soak {
        let site = Site::new(50);
        let own = format!("{}:0", own_loopback());
        let (agents, at): (Vec<_>, Vec<_>) =
            NAMES.iter().map(|n| start_agent(&site, n, &own)).unzip();
        let links: Vec<Proxy> = at.iter().map(|at| Proxy::start(*at)).collect();
        fleet(&site, &links, targets, defaults);
        let (manager, http) = start_manager(&site);
        Soak {
            is_first_third: true,
            site,
            agents,
            at,
            links,
            manager,
            http,
            seen: vec![BTreeSet::new(); NAMES.len()],
            usage: BTreeMap::new(),
            faults: BTreeMap::new(),
        }
    }

    /// Takes every target down and up again, while it removes and adds some of them.
    fn dense_round(&mut self) {
        self.site.server.kill();
        fleet(&self.site, &self.links, DENSE_TARGETS + 1, DENSE_DEFAULTS);
        self.wait_for_targets(DENSE_TARGETS + 1, "down");
        self.site.server_again();
        for step in (0..RELOADS_PER_ROUND).rev() {
            fleet(&self.site, &self.links, DENSE_TARGETS - 3 * step, DENSE_DEFAULTS);
            run(&mut self.site.reading_command(&["reload"])).code(0);
        }
        self.wait_for_targets(DENSE_TARGETS, "up");
    }

    /// Waits until the metrics show exactly `count` targets in `state`.
    fn wait_for_targets(&self, count: usize, state: &str) {
        let ending = format!("state=\"{state}\"}} 1");
        until(&format!("{count} targets to be {state}"), || {
            // Scraping without a pause would take most of the manager's time.
            wait_until(Instant::now() + Duration::from_millis(250));
            let metrics = self.get("/metrics/short").body;
            let states = metrics.lines().filter(|line| line.starts_with("tcpmon_target_state{"));
            (states.filter(|line| line.ends_with(&ending)).count() == count).then_some(())
        });
    }

    /// Requests `path` with the token that the manager's service has created.
    fn get(&self, path: &str) -> Answer {
        let token = fs::read_to_string(self.site.path("manager/page.token")).unwrap();
        get_with(self.http, path, &[("Authorization", &format!("Bearer {}", token.trim()))])
    }

    fn request_pages(&self) {
        until("the manager to be ready", || (self.get("/readyz").status == 200).then_some(()));
        for page in PAGES {
            self.get(page).status(200);
        }
    }

    fn measure(&mut self) {
        let agents = NAMES.iter().zip(&self.agents);
        for (name, program) in agents.chain([(&"manager", &self.manager)]) {
            if let Some(usage) = usage(program) {
                self.usage.entry(name).or_default().push(usage);
            }
        }
    }

    /// Makes a random fault, and ends it before `within` is over. Only a silent link may last up to
    /// three times as long.
    fn fault(&mut self, dice: &mut Dice, within: Duration) {
        let now = Instant::now();
        let part = 10 + dice.below(80) as u32;
        let mut undo = now + within * part / 100;
        let who = dice.below(3) as usize;
        let link = Link::default();
        let (what, link) = match dice.below(11) {
            0 if who != NEVER_KILLED => ("agent killed", None),
            1 if self.is_first_third => ("manager killed", None),
            2 => ("agent stopped", None),
            3 => ("manager stopped", None),
            4 => ("server away", None),
            5 => ("link silent", Some(Link { stalled: true, ..link })),
            6 => ("link shut", Some(Link { refusing: true, ..link })),
            7 => {
                let delay = Duration::from_millis(300);
                ("link late", Some(Link { delay, ..link }))
            }
            8 => {
                let rate = Some(10 * 1024);
                ("link slow", Some(Link { rate, ..link }))
            }
            9 => ("fleet changed", None),
            _ => ("link cut", None),
        };
        *self.faults.entry(what).or_default() += 1;
        match what {
            "agent killed" => {
                self.agents[who].kill();
                spooled(&self.site, NAMES[who], &mut self.seen[who]);
                wait_until(undo);
                self.agents[who] = start_agent(&self.site, NAMES[who], &self.at[who].to_string()).0;
            }
            "manager killed" => {
                self.manager.kill();
                wait_until(undo);
                (self.manager, self.http) = start_manager(&self.site);
            }
            "agent stopped" => stopped(&self.agents[who], undo),
            "manager stopped" => stopped(&self.manager, undo),
            "server away" => {
                self.site.server.kill();
                wait_until(undo);
                self.site.server_again();
            }
            "link cut" => self.links[who].cut(),
            "fleet changed" => {
                let targets = TARGETS - dice.below(20) as usize;
                fleet(&self.site, &self.links, targets, DEFAULTS);
            }
            _ => {
                if what == "link silent" {
                    undo += (undo - now) * 2;
                }
                self.links[who].set(link.expect("a link"));
                wait_until(undo);
                self.links[who].set(Link::default());
            }
        }
        wait_until(now + within);
    }

    /// Fails the test unless every record is stored exactly once.
    fn nothing_is_lost(&self) {
        let audit = self.site.audited();
        assert!(!has_more_than_zero(&audit, "dropped"), "{audit}");
        let mut stored = self.site.stored();
        for (name, seen) in NAMES.iter().zip(&self.seen) {
            let lines = stored.remove(*name).unwrap_or_default();
            let gaps = lines.iter().filter(|l| l.contains("\"event\":\"gap\""));
            assert_eq!(gaps.count(), 0, "{name} has gaps");
            let (count, lines) = (lines.len(), BTreeSet::from_iter(lines));
            assert_eq!(lines.len(), count, "{name}: a line is stored twice");
            let lost = seen.difference(&lines).count();
            assert_eq!(lost, 0, "{name}: lost of {} seen", seen.len());
            println!("{name}: {count} records stored, {} were seen in its spool", seen.len());
        }
    }

    /// Fails the test if a program ends with more than `limit_kib` of anonymous memory.
    fn memory_is_within(&self, name: &str, limit_kib: u64) {
        let samples: Vec<u64> = self.usage[name].iter().map(|usage| usage.anonymous_kib).collect();
        let used_kib = *samples.iter().rev().take(JUDGED_SAMPLES).min().unwrap();
        println!("{name}: ends with {used_kib} KiB of anonymous memory; the limit is {limit_kib}");
        assert!(used_kib <= limit_kib, "{name} uses too much memory; in KiB: {samples:?}");
    }

    /// Prints what the programs used in each third of the time. After a long run it fails the test
    /// if the median of an agent's last third is higher than that of its first, apart from some
    /// slack. For the manager the second third counts instead of the first. A short run proves
    /// nothing.
    ///
    /// The manager's memory has an absolute limit instead, because it rises in steps whenever the
    /// seed brings an edit or an outage.
    fn nothing_grows(&self, long: bool) {
        for (name, usage) in &self.usage {
            let third = usage.len() / 3;
            for (what, slack, of) in [
                ("KiB", 1024, (|u| u.rss_kib) as fn(&Usage) -> u64),
                ("descriptors", 4, |u| u.descriptors),
                ("threads", 4, |u| u.threads),
            ] {
                let sorted = |part: &[Usage]| {
                    let mut values: Vec<u64> = part.iter().map(of).collect();
                    values.sort_unstable();
                    values
                };
                let thirds = [&usage[..third], &usage[third..2 * third], &usage[2 * third..]];
                let thirds = thirds.map(sorted);
                let [first, second, last] = thirds.each_ref().map(|part| part[part.len() / 2]);
                let most = thirds.iter().flatten().max().unwrap_or(&0);
                println!("{name}: mostly {first}, {second}, {last} {what}; at most {most}");
                if *name == "manager" && what == "KiB" {
                    let outages = self.faults.get("server away").unwrap_or(&0);
                    self.memory_is_within(name, MANAGER_KIB_MAX + outages * KIB_PER_OUTAGE);
                    continue;
                }
                let before = if *name == "manager" { second } else { first };
                let grows = long && last > before + before / 10 + slack;
                assert!(!grows, "{name} grows: {what}");
            }
        }
    }
}

/// Stops a program until this time, then lets it go on.
fn stopped(program: &Running, until: Instant) {
    let pid = program.pid().to_string();
    run(std::process::Command::new("kill").args(["-STOP", &pid])).code(0);
    wait_until(until);
    run(std::process::Command::new("kill").args(["-CONT", &pid])).code(0);
}

/// Runs more edits and outages in minutes than the random faults bring in hours.
fn run_dense_rounds() {
    let began = Instant::now();
    let mut soak = Soak::new(DENSE_TARGETS, DENSE_DEFAULTS);
    soak.wait_for_targets(DENSE_TARGETS, "up");
    for _ in 0..DENSE_ROUNDS {
        soak.dense_round();
        soak.request_pages();
        soak.measure();
    }
    println!("{DENSE_ROUNDS} dense rounds took {} s", began.elapsed().as_secs());
    soak.nothing_is_lost();
    for name in NAMES {
        soak.memory_is_within(name, DENSE_AGENT_KIB_MAX);
    }
    soak.memory_is_within("manager", DENSE_MANAGER_KIB_MAX);
}

/// A short run proves nothing about growth, and the simulation has the same faults.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "make suite NAME=soak"]
fn random_faults_lose_no_records_and_leak_no_resources() {
    let seconds = setting("TCPMON_SOAK_S", 600);
    let every = Duration::from_secs(20);
    let seed = setting("TCPMON_SEED", 0x50a);
    println!("seed {seed}, {seconds} s, a fault every {every:?}");
    let mut dice = Dice::new(seed);
    let end = Instant::now() + Duration::from_secs(seconds);
    run_dense_rounds();

    let mut soak = Soak::new(TARGETS, DEFAULTS);
    let began = Instant::now();
    let third = end.saturating_duration_since(began) / 3;
    // Even the shortest run needs a sample for each third.
    while Instant::now() < end || soak.faults.values().sum::<u64>() < 3 {
        soak.is_first_third = began.elapsed() < third;
        soak.fault(&mut dice, every);
        soak.request_pages();
        soak.measure();
    }
    // No more faults now. But a manager may wait half a minute before it dials an agent again.
    for name in NAMES {
        until(&format!("{name} to be connected"), || {
            let status = soak.site.reading(&["status", "--json"]);
            let own = format!("\"name\":\"{name}\",\"connected\":true");
            status.contains(&own).then_some(())
        });
    }
    println!("faults: {:?}", soak.faults);
    soak.nothing_is_lost();
    soak.nothing_grows(seconds >= 3000);
}

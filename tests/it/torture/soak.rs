//! Runs three agents with 500 targets each under random faults.
//!
//! No record may be lost, and no program may leak memory, descriptors or threads. `TCPMON_SOAK_S`
//! sets the duration in seconds. `TCPMON_SEED` selects the faults.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::{Dice, setting, spooled, wait_until};
use crate::support::{Link, Proxy, Running, Site, has_more_than_zero, own_loopback, run, until};

const NAMES: [&str; 3] = ["alpha", "beta", "gamma"];
const TARGETS: usize = 500;
/// The first agent is never killed, so that its figures come from one long run.
const NEVER_KILLED: usize = 0;

/// What a process uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Usage {
    rss_kib: u64,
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
        descriptors: fs::read_dir(format!("{proc}/fd")).ok()?.count() as u64,
        threads: field("Threads:")?,
    })
}

/// Writes the fleet file: each agent behind its link, and so many targets.
fn fleet(site: &Site, links: &[Proxy], targets: usize, interval: &str) {
    let agents = NAMES.iter().zip(links);
    let agents: Vec<_> = agents.map(|(name, link)| (*name, link.addr)).collect();
    site.fleet(&agents, targets, interval);
}

struct Soak {
    /// Whether this is the first third of the time. The manager may be killed only in this third.
    /// Every other fault in it is an outage, so that the manager soon keeps as many outages as it
    /// ever does. Its figures come from the long run after that.
    is_first_third: bool,
    site: Site,
    agents: Vec<Running>,
    at: Vec<SocketAddr>,
    links: Vec<Proxy>,
    manager: Running,
    interval: &'static str,
    /// For each agent, every record that was in its spool when it was killed.
    seen: Vec<BTreeSet<String>>,
    /// What each program used, after each fault.
    usage: BTreeMap<&'static str, Vec<Usage>>,
    /// How often each fault was made.
    faults: BTreeMap<&'static str, u64>,
}

impl Soak {
    fn new(interval: &'static str) -> Soak {
        let site = Site::new(50);
        let own = format!("{}:0", own_loopback());
        let (agents, at): (Vec<_>, Vec<_>) = NAMES.iter().map(|n| site.agent(n, &own)).unzip();
        let links: Vec<Proxy> = at.iter().map(|at| Proxy::start(*at)).collect();
        fleet(&site, &links, TARGETS, interval);
        let manager = Running::start(&mut site.manager(&["serve"]));
        Soak {
            is_first_third: true,
            site,
            agents,
            at,
            links,
            manager,
            interval,
            seen: vec![BTreeSet::new(); NAMES.len()],
            usage: BTreeMap::new(),
            faults: BTreeMap::new(),
        }
    }

    /// Ends the first third. A manager's first edits take a few MiB, which later ones reuse, so they
    /// must not be left to chance in the time that is compared.
    fn end_warm_up(&mut self) {
        self.is_first_third = false;
        for added in TARGETS..TARGETS + 4 {
            fleet(&self.site, &self.links, added + 1, self.interval);
            self.manager.stderr.line(&format!("t{added} was added"));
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
        let is_outage = self.is_first_third && self.faults.values().sum::<u64>() % 2 == 0;
        let part = if is_outage { 90 } else { 10 + dice.below(80) as u32 };
        let mut undo = now + within * part / 100;
        let who = dice.below(3) as usize;
        let link = Link::default();
        let (what, link) = match if is_outage { 4 } else { dice.below(11) } {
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
                self.agents[who] = self.site.agent(NAMES[who], &self.at[who].to_string()).0;
            }
            "manager killed" => {
                self.manager.kill();
                wait_until(undo);
                self.manager = Running::start(&mut self.site.manager(&["serve"]));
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
                fleet(&self.site, &self.links, targets, self.interval);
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

    /// Prints what the programs used in each third of the time. After a long run it fails the test
    /// if the median of an agent's last third is higher than that of its first, apart from some
    /// slack. For the manager the second third counts instead of the first. A short run proves
    /// nothing.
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

/// A short run proves nothing about growth, and the simulation has the same faults.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "make suite NAME=soak"]
fn random_faults_lose_no_records_and_leak_no_resources() {
    let seconds = setting("TCPMON_SOAK_S", 24);
    let every = Duration::from_secs(20);
    let seed = setting("TCPMON_SEED", 0x50a);
    println!("seed {seed}, {seconds} s, a fault every {every:?}");
    let mut dice = Dice::new(seed);
    let interval = if every.as_secs() > 10 { "10s" } else { "2s" };
    let mut soak = Soak::new(interval);
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(seconds) {
        if soak.is_first_third && began.elapsed() >= Duration::from_secs(seconds / 3) {
            soak.end_warm_up();
        }
        soak.fault(&mut dice, every);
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

//! Reconciles the probes counted by a listener with a manager's history and its `audit` output.
//!
//! The listener sends each connection a serial number, such as `#17`. The targets' script rejects
//! it, so the number appears in the result's text and identifies the probe without relying on
//! clocks. The invariant: every probe that reached the listener is in the history, is accounted for
//! by `audit`, or arrived just before its agent was killed.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::{Running, Site, segments, until};

/// The window before a kill in which results may be lost: 50 ms (`--flush`) plus a generous margin
/// for busy machines. The simulation checks the exact limit.
const KILL_COSTS_MAX: Duration = Duration::from_secs(5);
/// Maximum number of ranges of lost probes listed per agent in a failure message.
const STRETCHES_MAX: usize = 8;
/// The start of the names of targets whose probes are not counted.
const FILLER: &str = "filler-";

/// A listener that counts probes. It uses one port per agent to tell the agents apart.
pub struct Account {
    began: Instant,
    agents: Vec<(String, SocketAddr)>,
    /// The agent and the time of each connection. The index is the connection's number.
    seen: Arc<Mutex<Vec<(usize, Instant)>>>,
    /// How many targets each agent has.
    targets: AtomicUsize,
    /// The connections whose results may have been lost in a kill.
    unsure: HashSet<usize>,
}

/// The position of a result in the history.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    run: String,
    number: u64,
}

/// The results that a manager has stored.
#[derive(Default)]
struct Stored {
    /// The positions of each result, keyed by connection number.
    results: BTreeMap<usize, Vec<Place>>,
    /// Results that lack a connection number because it arrived too late.
    unnamed: BTreeSet<Place>,
    /// The last connection of each target. Results are recorded in order, so no earlier one can
    /// still be in flight.
    last: BTreeMap<String, usize>,
}

/// The outcome of reconciling all connections up to a point in time.
pub struct Reckoning {
    /// Connections missing from the history, excluding those that a kill may have lost.
    pub lost: usize,
    /// How many records `audit` reports as summarised, dropped or missing.
    pub told: usize,
    /// Whether `audit` found no problems.
    pub clean: bool,
    /// Results that are stored twice or have no matching probe.
    pub invented: usize,
    text: String,
}

impl Account {
    /// Listens for the probes of these agents.
    pub fn start(agents: &[&str]) -> Account {
        let seen: Arc<Mutex<Vec<(usize, Instant)>>> = Arc::default();
        let listen = |(agent, name): (usize, &&str)| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let addr = listener.local_addr().unwrap();
            let seen = Arc::clone(&seen);
            std::thread::spawn(move || {
                for mut client in listener.incoming().flatten() {
                    let mut seen = seen.lock().unwrap();
                    let number = seen.len();
                    seen.push((agent, Instant::now()));
                    drop(seen);
                    // A probe counts even if its agent is killed meanwhile.
                    let _ = client.write_all(format!("#{number}\r\n").as_bytes());
                }
            });
            (name.to_string(), addr)
        };
        let agents = agents.iter().enumerate().map(listen).collect();
        let targets = AtomicUsize::new(0);
        Account { began: Instant::now(), agents, seen, targets, unsure: HashSet::new() }
    }

    /// Returns `count` targets for each agent, in fleet file syntax.
    fn targets(&self, at: &[(&str, SocketAddr)], count: usize) -> Vec<String> {
        let of = |(name, addr): &(String, SocketAddr)| {
            let target = |n| {
                format!(
                    r##"{{"name":"{name}-{n}","address":"{addr}","agents":["{name}"],"script":[{{"expect":"up","reject":"#"}}]}}"##
                )
            };
            (0..count).map(target).collect::<Vec<_>>()
        };
        let in_fleet = |(name, _): &&(String, SocketAddr)| at.iter().any(|(of, _)| of == name);
        self.agents.iter().filter(in_fleet).flat_map(of).collect()
    }

    /// Writes a fleet of these agents, each with `count` targets probed ten times a second.
    pub fn fleet(&self, site: &Site, at: &[(&str, SocketAddr)], count: usize) {
        self.fleet_with_fillers(site, at, count, 0);
    }

    /// Like [`Account::fleet`], with further targets that only fill the spool. They aren't counted,
    /// so a test can remove them although that discards their probes in flight.
    pub fn fleet_with_fillers(
        &self,
        site: &Site,
        at: &[(&str, SocketAddr)],
        count: usize,
        fillers: usize,
    ) {
        let mut targets = self.targets(at, count);
        // Long names and failures make large records.
        targets.extend((0..fillers).map(|n| format!(r#""{FILLER}{n:050} 127.0.0.1:1""#)));
        self.targets.store(count, Ordering::SeqCst);
        let agent = |(name, addr): &(&str, SocketAddr)| {
            format!(r#"{{"name":"{name}","address":"{addr}"}}"#)
        };
        let agents: Vec<String> = at.iter().map(agent).collect();
        let text = format!(
            r#"{{"agents":[{}],"defaults":{{"interval":"100ms","retries":0}},"targets":[{}]}}"#,
            agents.join(","),
            targets.join(",")
        );
        site.write_fleet(&text);
    }

    /// Returns the number of probes received from the agent so far.
    pub fn count(&self, agent: &str) -> usize {
        let agent = self.agent(agent);
        let seen = self.seen.lock().unwrap();
        seen.iter().filter(|(of, _)| *of == agent).count()
    }

    /// Waits for `more` additional probes from the agent.
    #[track_caller]
    pub fn comes(&self, agent: &str, more: usize) {
        let goal = self.count(agent) + more;
        until(&format!("{goal} probes of {agent}"), || (self.count(agent) >= goal).then_some(()));
    }

    /// Kills an agent. Results that neither it nor its manager had written yet do not count as lost.
    pub fn kill(&mut self, site: &Site, name: &str, agent: &mut Running) {
        let now = Instant::now();
        agent.kill();
        // Connections are accepted in order: once this one has its number, none of the agent's is
        // waiting.
        let of = self.agent(name);
        let mut last = String::new();
        let own = TcpStream::connect(self.agents[of].1).unwrap();
        BufReader::new(own).read_line(&mut last).unwrap();
        let last: usize = last.trim_matches(['#', '\r', '\n']).parse().unwrap();
        let mut written = stored(&site.path("manager"));
        written.add(segments(&site.path(name).join("spool")));
        let since = self.complete_until(of, &written).unwrap_or(self.began);
        let seen = self.seen.lock().unwrap();
        let since = since.max(now - KILL_COSTS_MAX);
        let is_unsure = |n: &usize| seen[*n].0 == of && seen[*n].1 > since;
        self.unsure.extend((0..=last).filter(is_unsure));
    }

    /// Waits until the manager has stored or accounted for every probe so far. Panics on unreported
    /// loss.
    #[track_caller]
    pub fn holds(&self, site: &Site) {
        let reckoning = self.caught_up(site, "manager");
        assert!(reckoning.holds(), "{}", reckoning.text);
    }

    /// Fails the test unless `report` counts each stored result. Stop the manager before this.
    #[track_caller]
    pub fn is_reported(&self, site: &Site) {
        let report = site.reading(&["report", "--json"]);
        // Each probe is counted for its target, and again for the one agent of that target.
        let counted = sum_after(&report, "\"probes\":") / 2;
        let stored = stored(&site.path("manager"));
        let all = stored.results.len() + stored.unnamed.len();
        assert_eq!(counted, all, "{report}");
    }

    /// Returns the time up to which the agent's results are complete, or `None` if a target has no
    /// result yet.
    fn complete_until(&self, agent: usize, stored: &Stored) -> Option<Instant> {
        let seen = self.seen.lock().unwrap();
        let of_agent = |n: &&usize| seen.get(**n).is_some_and(|(of, _)| *of == agent);
        let last: Vec<Instant> =
            stored.last.values().filter(of_agent).map(|n| seen[*n].1).collect();
        let is_whole = last.len() >= self.targets.load(Ordering::SeqCst);
        last.into_iter().min().filter(|_| is_whole)
    }

    /// Waits until the manager has stored a later result for each target. Any earlier result that
    /// is still missing by then is lost.
    #[track_caller]
    pub fn catch_up(&self, site: &Site, manager: &str) {
        let now = Instant::now();
        until("a later result of each target", || {
            let stored = stored(&site.path(manager));
            let mut agents = 0..self.agents.len();
            agents.all(|agent| self.complete_until(agent, &stored) > Some(now)).then_some(())
        });
    }

    /// Reconciles all probes so far, once the manager has caught up.
    #[track_caller]
    pub fn caught_up(&self, site: &Site, manager: &str) -> Reckoning {
        let now = Instant::now();
        self.catch_up(site, manager);
        self.reckon(site, manager, now)
    }

    /// Compares the probes received before `then` with the history in the given data directory.
    pub fn reckon(&self, site: &Site, manager: &str, then: Instant) -> Reckoning {
        let Stored { results: stored, unnamed, .. } = stored(&site.path(manager));
        let audit = site.audit_of(manager);
        let seen = self.seen.lock().unwrap().clone();
        let lost = |(number, (_, came)): &(usize, &(usize, Instant))| {
            *came < then && !stored.contains_key(number) && !self.unsure.contains(number)
        };
        let lost: Vec<usize> = seen.iter().enumerate().filter(lost).map(|(n, _)| n).collect();
        let invented =
            |(number, places): &(&usize, &Vec<Place>)| **number >= seen.len() || places.len() > 1;
        let invented = stored.iter().filter(invented).count();
        let told =
            ["\"summarised\":", "\"dropped\":", "\"missing\":"].map(|key| sum_after(&audit, key));
        let told = told.iter().sum();
        let clean = audit.contains("\"ok\":true");
        let mut text = format!(
            "{} of {} probes are gone, of which {} may be stored without a number; audit reports {told} ({}); {invented} were never made or are stored twice\n",
            lost.len(),
            seen.len(),
            unnamed.len().min(lost.len()),
            if clean { "ok" } else { "not ok" },
        );
        self.describe(&lost, &seen, &stored, &mut text);
        Reckoning { lost: lost.len().saturating_sub(unnamed.len()), told, clean, invented, text }
    }

    /// Describes each range of lost probes: its agent, its time and the adjacent stored results.
    fn describe(
        &self,
        lost: &[usize],
        seen: &[(usize, Instant)],
        stored: &BTreeMap<usize, Vec<Place>>,
        text: &mut String,
    ) {
        let beside = |place: Option<(&usize, &Vec<Place>)>| match place {
            Some((_, places)) => format!("run {} number {}", places[0].run, places[0].number),
            None => "nothing".to_string(),
        };
        let after = |number: usize| (seen[number].1 - self.began).as_secs_f64();
        for (agent, (name, _)) in self.agents.iter().enumerate() {
            let lost: Vec<usize> = lost.iter().copied().filter(|n| seen[*n].0 == agent).collect();
            let of_agent = |(number, _): &(&usize, &Vec<Place>)| {
                seen.get(**number).is_some_and(|(of, _)| *of == agent)
            };
            // Two lost probes belong to one stretch if nothing is stored between them.
            let is_one_stretch =
                |a: &usize, b: &usize| !stored.range(a..b).any(|found| of_agent(&found));
            for stretch in lost.chunk_by(is_one_stretch).take(STRETCHES_MAX) {
                let (first, last) = (stretch[0], stretch[stretch.len() - 1]);
                let before = stored.range(..first).rev().find(of_agent);
                let next = stored.range(last..).find(of_agent);
                // Writing to a String cannot fail.
                let _ = writeln!(
                    text,
                    "{name}: {} probes gone, made {:.3} to {:.3} s after the start; stored are {} before and {} after them",
                    stretch.len(),
                    after(first),
                    after(last),
                    beside(before),
                    beside(next)
                );
            }
        }
    }

    fn agent(&self, name: &str) -> usize {
        let found = self.agents.iter().position(|(agent, _)| agent == name);
        found.unwrap_or_else(|| panic!("no agent {name}"))
    }
}

impl Reckoning {
    /// Returns whether every loss is reported and no spurious result is stored.
    pub fn holds(&self) -> bool {
        self.invented == 0 && (self.lost <= self.told || !self.clean)
    }
}

impl std::fmt::Display for Reckoning {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

/// Reads the results of all agents from the manager's histories in `dir`.
fn stored(dir: &Path) -> Stored {
    let mut stored = Stored::default();
    for history in fs::read_dir(dir.join("history")).into_iter().flatten() {
        stored.add(segments(&history.unwrap().path()));
    }
    stored
}

impl Stored {
    fn add(&mut self, segments: Vec<PathBuf>) {
        for segment in segments {
            let name = segment.file_stem().unwrap_or_default().to_string_lossy();
            let run = name.split('-').nth(1).unwrap_or_default();
            let text = fs::read(&segment).unwrap_or_default();
            for line in String::from_utf8_lossy(&text).lines() {
                self.add_line(run, line);
            }
        }
    }

    fn add_line(&mut self, run: &str, line: &str) {
        if line.contains(FILLER) {
            return;
        }
        let Some((number, connection)) = result(line) else {
            return;
        };
        let place = Place { run: run.to_string(), number };
        let Some(connection) = connection else {
            self.unnamed.insert(place);
            return;
        };
        let places = self.results.entry(connection).or_default();
        // After an error a segment may repeat the end of the one before it.
        if !places.contains(&place) {
            places.push(place);
        }
        let target = line.split("\"target\":\"").nth(1).and_then(|rest| rest.split('"').next());
        let last = self.last.entry(target.unwrap_or_default().to_string()).or_default();
        *last = connection.max(*last);
    }
}

/// Returns a result's sequence number, and its connection number if it has one.
fn result(line: &str) -> Option<(u64, Option<usize>)> {
    let (head, rest) = line.split_once("\"ok\":")?;
    let number = head.strip_prefix("{\"seq\":")?.split(',').next()?;
    let connection = rest.split_once("got \\\"#").and_then(|(_, rest)| rest.split_once("\\\\r"));
    Some((number.parse().ok()?, connection.and_then(|(n, _)| n.parse().ok())))
}

/// The sum of all numbers that follow the text `before` in a JSON text.
fn sum_after(text: &str, before: &str) -> usize {
    let parts = text.split(before).skip(1);
    let number = |rest: &str| rest.split([',', '}']).next()?.trim().parse::<usize>().ok();
    parts.filter_map(number).sum()
}

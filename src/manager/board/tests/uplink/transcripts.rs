//! Plays scripted trouble on a manager with three remote sites, and compares what people are told with
//! the transcripts in `tests/data/board`. `TCPMON_BLESS=1` rewrites the files.
//!
//! A script is a list of steps such as `cabin cut 100-400`, with times in seconds. `100-130/90` recurs
//! every 90 s, and `100-130+400-420` happens twice.
//!
//! | subject | trouble |
//! |---|---|
//! | a site | `off`, `stopped`, `lan`, `cut`, `guess` (a cut without routers to ping), `core` (a failure beyond the provider), `blocked` (only the manager is reached), `unlinked` (only the manager is not), `trickle` (a slow backlog), `lossy`, `lossy-lan`, `lossy-path`, `congested`, `backup`, `full` (its disk), `nodns`, `rejected` (its configuration), `named` (it dials a host name), `tunnelled` (its LAN is known, and `till` is outside it) |
//! | a target, or `TARGET@SITE` | `down`, `slow`, `failed` (a job), `expiring` (its certificate) |
//! | `manager` | `stopped`, `asleep` |
//! | a pattern | `muted` |
//!
//! `set SUBJECT KEY=VALUE SECOND` edits the fleet, and `end SECOND` extends the run. In a transcript,
//! a line of the event log ends with the seconds in which the old and the new condition began.

use std::path::Path;
use std::time::Duration;

use super::*;
use crate::base::json::{self, Field};
use crate::base::units::Family;
use crate::fleet::edit::{Selector, Setting};
use crate::manager::alerts::receiver::{Receiver, ReceiverState};
use crate::manager::evaluate::site::LineState;
use crate::model::alert::Notification;
use crate::model::line::{LineAddresses, LineEvidence, LineQuality, LineStatus, LossPlace};
use crate::model::record::ClockDetail;
use crate::model::stats::Spans;
use crate::model::symptom::{Grade, LineCondition, Symptom, SymptomRecord};
use crate::model::wording::{Status, assert_plain};
use crate::model::{
    Certificate, Doubt, Failure, FailureKind, PathEvidence, PathFault, PathState, Router,
    RouterState, Tls,
};
use crate::sim::explained;

const FLEET: &str = r#"{"local":true,"defaults":{"interval":"10s","slow":"200ms"},
    "agents":[{"name":"cabin","dials_in":true,"note":"key under the mat","main_line":["198.51.100.0/24"]},
              {"name":"depot","dials_in":true},{"name":"shop","dials_in":true}],
    "groups":[{"name":"acme","agents":["shop"],"title":"Acme"}],
    "targets":[{"name":"cam","address":"10.1.0.7:80","agents":["cabin"]},
               {"name":"till","address":"10.2.0.7:80","agents":["shop"],"group":"acme"},
               {"name":"crm","address":"198.18.0.10:22","agents":["cabin","depot","local"]},
               {"name":"mail","address":"198.19.0.10:22","agents":["cabin","depot","local"]},
               {"name":"www","address":"203.0.113.10:22","agents":["cabin","depot","local"]}],
    "alerts":[{"name":"ops","run":["a"],"group_wait":"10s","on":["down","up","slow","agent","partly"]},
              {"name":"acme","run":["a"],"group_wait":"10s","targets":["group:acme"]}]}"#;
const STEP_S: u64 = 2;
/// How long an agent takes to record a failure of its network.
const DETECTION_S: u64 = 10;
/// How long the manager takes to give up on a silent connection.
const LINK_TIMEOUT_S: u64 = 30;

/// When a subject has some trouble.
struct Seconds {
    /// The start and end of each time, in order.
    times: Vec<[u64; 2]>,
    period: Option<u64>,
}

impl Seconds {
    /// Returns when the trouble last began, if it is present in `second`.
    fn began(&self, second: u64) -> Option<u64> {
        let begun = self.times.partition_point(|[from, _]| *from <= second);
        let [from, until] = self.times[..begun].last()?;
        let elapsed = second - from;
        let lasted = self.period.map_or(elapsed, |period| elapsed % period);
        (lasted < until - from).then_some(second - lasted)
    }
}

struct Script {
    /// Each subject with its trouble, and when it has that.
    troubles: Vec<(String, Seconds)>,
    edits: Vec<(u64, Vec<String>)>,
    end: u64,
}

impl Script {
    fn parse(text: &str) -> Script {
        let mut script = Script { troubles: Vec::new(), edits: Vec::new(), end: 0 };
        for step in text.split(", ") {
            let (what, seconds) = step.rsplit_once(' ').unwrap();
            let mut parts = seconds.split('/');
            let seconds = parts.next().unwrap();
            let period = parts.next().map(|period| period.parse().unwrap());
            let mut times: Vec<[u64; 2]> = Vec::new();
            for time in seconds.split('+') {
                let (from, until) = time.split_once('-').unwrap_or((time, time));
                times.push([from, until].map(|second| second.parse().unwrap()));
            }
            let [from, until] = times[times.len() - 1];
            script.end = script.end.max(until + 130);
            match what.strip_prefix("set ") {
                Some(edit) => {
                    script.edits.push((from, edit.split(' ').map(String::from).collect()))
                }
                None => script.troubles.push((what.to_string(), Seconds { times, period })),
            }
        }
        script
    }

    /// Returns since when `subject` has had one of `troubles`, if it has in `second`.
    fn since(&self, subject: &str, troubles: &[&str], second: u64) -> Option<u64> {
        self.troubles.iter().find_map(|(what, seconds)| {
            let began = seconds.began(second)?;
            let (who, word) = what.split_once(' ')?;
            (who == subject && troubles.contains(&word)).then_some(began)
        })
    }

    fn has(&self, subject: &str, troubles: &[&str], second: u64) -> bool {
        self.since(subject, troubles, second).is_some()
    }

    /// Returns since when `site` has been unable to reach the manager, if it is in `second`.
    fn unlinked_since(&self, site: &str, second: u64) -> Option<u64> {
        let manager = self.since("manager", &["stopped", "asleep"], second);
        if site == "local" {
            return manager;
        }
        let own = self.since(site, &["lan", "cut", "guess", "core", "unlinked"], second);
        own.or(manager).or(self.since("local", &["lan", "cut", "core"], second))
    }

    /// Returns since when `target` has not answered `site`, if it doesn't in `second`.
    fn failing_since(&self, site: &str, target: &FleetTarget, second: u64) -> Option<u64> {
        let troubles: &[&str] =
            if is_public(target) { &["lan", "cut", "guess", "core", "blocked"] } else { &["lan"] };
        self.since(site, troubles, second)
            .or(self.since(target.name.as_str(), &["down"], second))
            .or(self.since(&format!("{}@{site}", target.name), &["down"], second))
    }
}

fn is_public(target: &FleetTarget) -> bool {
    !target.address.to_string().starts_with("10.") && !target.kind.is_heartbeat()
}

/// An agent, and the manager's link to it.
#[derive(Default)]
struct Site {
    name: String,
    origin: Option<Origin>,
    is_running: bool,
    epoch: u64,
    booted_at: u64,
    started_at: u64,
    /// Whether the agent had a doubt when it last stopped.
    was_in_doubt: bool,
    path: PathState,
    line: LineStatus,
    records: Vec<(Epoch, Record)>,
    delivered: usize,
    link: LinkState,
}

impl Site {
    fn put(&mut self, second: u64, body: Body) {
        let epoch = Epoch(self.epoch);
        let last = self.records.last().filter(|(known, _)| *known == epoch);
        let seq = last.map_or(1, |(_, record)| record.seq + 1);
        self.records.push((epoch, Record { seq, at: at(second), body }));
    }

    /// Returns the host's boot identifier and its uptime in milliseconds.
    fn clock(&self, second: u64) -> (String, u64) {
        (self.booted_at.to_string(), 1_000 * (second - self.booted_at))
    }

    fn put_evidence(&mut self, second: u64, evidence: LineEvidence) {
        let (boot, up_ms) = self.clock(second);
        self.put(
            second,
            Body::Clock { boot, up_ms, detail: ClockDetail::Line { path: self.path, evidence } },
        );
    }

    fn run_agent(&mut self, script: &Script, fleet: &Fleet, second: u64) {
        let is_built_in = self.name == "local";
        if script.has(&self.name, &["off"], second) {
            self.booted_at = second;
        }
        if script.has(&self.name, &["off", "stopped"], second)
            || (is_built_in && script.has("manager", &["stopped"], second))
        {
            self.is_running = false;
            return;
        }
        if is_built_in && script.has("manager", &["asleep"], second) {
            return;
        }

        let agent = name(&self.name);
        let targets = fleet.targets.iter().filter(|it| it.probed_by(&agent) && !it.paused);
        let targets: Vec<&FleetTarget> = targets.collect();
        let interval = fleet.defaults.settings.interval.unwrap();
        if !self.is_running {
            self.start(&targets, interval, second);
        }
        let path = self.path_state(script, &targets, second);
        if std::mem::replace(&mut self.path, path) != path {
            let (boot, up_ms) = self.clock(second);
            self.put(second, Body::Clock { boot, up_ms, detail: ClockDetail::Path(path) });
        }
        self.measure_line(script, second);
        if second.is_multiple_of(interval.as_secs())
            && !script.has(&self.name, &["rejected"], second)
        {
            targets.iter().for_each(|target| self.probe(script, target, second));
        }
    }

    fn start(&mut self, targets: &[&FleetTarget], interval: Duration, second: u64) {
        self.is_running = true;
        self.epoch += 1;
        self.started_at = second;
        self.was_in_doubt = self.path.doubt.is_some();
        self.path = PathState::default();
        self.line = LineStatus::default();
        self.put(second, Body::Start { version: String::new() });
        let (boot, up_ms) = self.clock(second);
        self.put(second, Body::Clock { boot, up_ms, detail: ClockDetail::Set });
        for FleetTarget { name, address, .. } in targets {
            let (target, address) = (name.clone(), address.clone());
            self.put(second, Body::Began { target, address, interval, resumed: self.epoch > 1 });
        }
    }

    fn path_state(&self, script: &Script, targets: &[&FleetTarget], second: u64) -> PathState {
        let is_detected = |since: &u64| second >= since + DETECTION_S;
        let fault = |trouble, evidence| {
            let since = script.since(&self.name, &[trouble], second).filter(is_detected)?;
            Some(PathFault { since: at(since), evidence })
        };
        let lan = fault("lan", PathEvidence::Gateway);
        let line = fault("cut", PathEvidence::Provider).or(fault("guess", PathEvidence::Guess));
        let guess = format!("{} guess", self.name);
        let guessing = script.troubles.iter().any(|(what, _)| *what == guess);

        // The agent doubts its line once all of its public targets have stopped.
        let public = targets.iter().filter(|target| is_public(target));
        let stops = public.map(|target| script.failing_since(&self.name, target, second));
        let manager = script.unlinked_since(&self.name, second);
        let doubt =
            stops.chain(manager.map(Some)).collect::<Option<Vec<u64>>>().and_then(|stops| {
                let since = stops.iter().copied().max().max(Some(self.started_at));
                let since = since.filter(is_detected)?;
                let is_presumed = stops.len() >= 3 && (manager.is_some() || self.name == "local");
                Some(Doubt {
                    since: at(since),
                    family: Family::Any,
                    networks: stops.len() as u64,
                    manager: manager.is_some(),
                    evidence: is_presumed.then_some(PathEvidence::Networks),
                })
            });
        let doubt = doubt.filter(|_| lan.or(line).is_none());
        let state = if lan.is_some() { RouterState::Down } else { RouterState::Up };
        let since = lan.or(line).map(|fault| fault.since).or(doubt.map(|doubt| doubt.since));
        let router = since.map(|since| Router { state, since });
        PathState { lan, line, guessing, doubt, router, ..PathState::default() }
    }

    fn measure_line(&mut self, script: &Script, second: u64) {
        let is_backup = script.has(&self.name, &["backup"], second);
        let provider = if is_backup { "100.64.0.1" } else { "198.51.100.1" }.parse().ok();
        let lan = script.has(&self.name, &["tunnelled"], second).then(|| [10, 1, 0, 5].into());
        let addresses = LineAddresses { provider, lan, ..LineAddresses::default() };
        if std::mem::replace(&mut self.line.addresses, addresses) != addresses {
            self.put_evidence(second, LineEvidence::Addresses(addresses));
        }
        if second % 60 != 20 || self.path.lan.or(self.path.line).is_some() {
            return;
        }
        let mut quality = LineQuality { ms: 60_000, sent: 20, ..LineQuality::default() };
        for (trouble, place) in [
            ("lossy", LossPlace::Line),
            ("lossy-lan", LossPlace::Lan),
            ("lossy-path", LossPlace::ManagerPath),
        ] {
            if let Some(since) = script.since(&self.name, &[trouble], second) {
                let (degraded, degraded_per_mille) = (Some(at(since)), Some(250));
                quality = LineQuality { lost: 5, degraded, degraded_per_mille, place, ..quality };
            }
        }
        if let Some(since) = script.since(&self.name, &["congested"], second) {
            quality.usual_us = Some(18_000);
            for (symptom, amount) in [(Symptom::Loss, 70_000), (Symptom::Latency, 290_000)] {
                let condition = LineCondition {
                    symptom,
                    place: LossPlace::Line,
                    is_beyond_provider: false,
                    grade: Grade::Mild,
                };
                let began_ms_ago = 1_000 * (second - since);
                quality.symptoms[symptom] =
                    Some(SymptomRecord { condition, began_ms_ago, seen_ms_ago: 0, amount });
            }
        }
        self.line.quality = Some(quality);
        self.put_evidence(second, LineEvidence::Quality(quality.into()));
    }

    fn probe(&mut self, script: &Script, target: &FleetTarget, second: u64) {
        let troubles: &[&str] = if is_public(target) { &["lan", "cut", "guess"] } else { &["lan"] };
        let failure = match script.failing_since(&self.name, target, second) {
            Some(_) if script.has(&self.name, troubles, second) => Some("no network"),
            failing => failing.map(|_| "timed out"),
        };
        let us = if script.has(target.name.as_str(), &["slow"], second) { 500_000 } else { 1_000 };
        let Body::Result(mut sample) = record(0, second, target.name.as_str(), us, failure).body
        else {
            unreachable!()
        };
        if script.has(target.name.as_str(), &["failed"], second) {
            let text = "the job reported exit code 23".to_string();
            sample.failure = Some(Failure { why: FailureKind::Mismatch, text });
        }
        if script.has(target.name.as_str(), &["expiring"], second) {
            let certificate = Some(Certificate {
                until: at(10 * 86_400),
                from: None,
                issuer: String::new(),
                flaw: None,
                trust: None,
                redirect: None,
            });
            sample.tls =
                Some(Box::new(Tls { version: String::new(), cipher: String::new(), certificate }));
        }
        self.put(second, Body::Result(sample));
    }

    /// Updates the link, and delivers records over it.
    fn serve(&mut self, board: &mut Board, script: &Script, second: u64) {
        let (agent, now) = (name(&self.name), at(second));
        let is_reachable = self.is_running && script.unlinked_since(&self.name, second).is_none();
        let is_closed = script.has(&self.name, &["stopped"], second)
            || self.link.backlog_end.is_some_and(|(epoch, _)| epoch != Epoch(self.epoch));
        let is_overdue =
            self.link.last_seen < Some(now.before(Duration::from_secs(LINK_TIMEOUT_S)));
        if self.link.connected && (is_closed || is_overdue) {
            let last_error = if is_closed { "closed" } else { "no response" }.to_string();
            self.link = LinkState { connected: false, since: now, last_error, ..self.link.clone() };
        } else if is_reachable {
            if !self.link.connected {
                let backlog_end = self.records.last().map(|(epoch, record)| (*epoch, record.seq));
                let origin = self.origin;
                self.link = LinkState {
                    connected: true,
                    since: now,
                    origin,
                    backlog_end,
                    ..LinkState::default()
                };
            }
            self.send_keepalive(script, second);
        } else {
            return;
        }
        board.set_link(&agent, self.link.clone(), now);

        let limit = if script.has(&self.name, &["trickle"], second) { 4 } else { 60 };
        let pending = self.records[self.delivered..].iter().filter(|_| self.link.connected);
        for (epoch, record) in pending.take(limit) {
            board.record(&agent, *epoch, record, |at| at, now);
            self.delivered += 1;
        }
    }

    fn send_keepalive(&mut self, script: &Script, second: u64) {
        let has = |trouble| script.has(&self.name, &[trouble], second);
        let fault = self.path.lan.or(self.path.line);
        self.link.last_seen = Some(at(second));
        self.link.dials_name = has("named");
        self.link.to_fetch = (self.records.len() - self.delivered) as u64;
        self.link.path = Some(self.path);
        self.link.line = Some(self.line);
        // After an outage of its LAN, an agent doesn't report a working network until a far end replies.
        let awaits_line =
            has("cut") && script.has(&self.name, &["lan"], second.saturating_sub(DETECTION_S));
        let is_known =
            !awaits_line && (!self.was_in_doubt || second >= self.started_at + DETECTION_S);
        self.link.offline = fault.map(|fault| fault.since).or(is_known.then_some(Wall(0)));
        self.link.spool_error = if has("full") { "disk full" } else { "" }.to_string();
        self.link.unresolved = has("nodns").into();
        self.link.rejected = has("rejected").then(|| "too many targets".to_string());
    }
}

pub(super) struct Estate {
    script: Script,
    fleet: Fleet,
    pub board: Board,
    sites: Vec<Site>,
    receivers: Vec<Receiver>,
    last_event: u64,
    status: String,
    pub transcript: String,
    pub messages: Vec<Notification>,
}

impl Estate {
    pub fn play(fleet: &str, script: &str) -> Estate {
        let fleet = parse_fleet(fleet.as_bytes(), KeyRule::Waived).unwrap();
        let mut sites = Vec::new();
        for (agent, number) in fleet.agents.iter().zip(2..) {
            let origin = Origin::new([198, 51, 100, number].into(), [192, 0, 2, 5].into(), None);
            let origin = (!agent.is_built_in()).then_some(origin);
            sites.push(Site { name: agent.name.to_string(), origin, ..Site::default() });
        }
        let receivers = fleet.alerts.iter().map(|rule| {
            Receiver::new(rule.clone(), fleet.select(&rule.targets), ReceiverState::default())
        });
        let mut estate = Estate {
            script: Script::parse(script),
            receivers: receivers.collect(),
            fleet,
            board: Board::default(),
            sites,
            last_event: 0,
            status: String::new(),
            transcript: String::new(),
            messages: Vec::new(),
        };
        for second in (0..estate.script.end).step_by(STEP_S as usize) {
            estate.edit_fleet(second);
            for site in &mut estate.sites {
                site.run_agent(&estate.script, &estate.fleet, second);
            }
            if !estate.script.has("manager", &["stopped", "asleep"], second) {
                estate.run_manager(second);
                estate.notify(second);
                estate.show_status(second);
            }
        }
        estate
    }

    /// Returns the periods in which `subject` had one of `troubles`.
    pub fn periods(&self, subject: &str, troubles: &[&str]) -> Spans {
        let seconds =
            (0..self.script.end).filter(|second| self.script.has(subject, troubles, *second));
        Spans::new(seconds.map(|second| Span { from: at(second), until: at(second + 1) }).collect())
    }

    fn edit_fleet(&mut self, second: u64) {
        let mut is_new = second == 0;
        for (_, words) in self.script.edits.iter().filter(|(due, _)| *due == second) {
            let settings = Setting::parse_all(&[words[1].as_str()]).unwrap();
            let selector = if words[0] == "--fleet" {
                Selector::fleet()
            } else {
                self.fleet.selector(&words[0])
            };
            self.fleet.set(&selector, &settings, None).unwrap();
            is_new = true;
        }
        if is_new {
            self.fleet.update_catalogue(at(second));
            self.board.set_fleet(&self.fleet, at(second));
        }
    }

    /// Rebuilds the board and the receivers from what the manager has stored.
    fn restart(&mut self, now: Wall) {
        let history = |agent: &Name| {
            let site = self.sites.iter().find(|site| site.name == agent.as_str()).unwrap();
            site.records[..site.delivered].to_vec()
        };
        self.board =
            self.board.restarted(&self.fleet, &self.board.stored_agents(now), &history, now);
        for site in &mut self.sites {
            let agent = name(&site.name);
            site.link =
                LinkState { since: now, last_seen: site.link.last_seen, ..LinkState::default() };
            self.board.set_link(&agent, site.link.clone(), now);
        }
        for receiver in &mut self.receivers {
            let saved = receiver.state.json();
            let state = ReceiverState::read(&json::parse(saved.as_bytes()).unwrap()).unwrap();
            let selection = self.fleet.select(&receiver.rule.targets);
            *receiver = Receiver::new(receiver.rule.clone(), selection, state);
        }
    }

    fn run_manager(&mut self, second: u64) {
        let now = at(second);
        let before = second.saturating_sub(STEP_S);
        if self.script.has("manager", &["stopped"], before) {
            self.restart(now);
        } else if self.script.has("manager", &["asleep"], before) {
            self.board.agents.wake(now);
        }
        for site in &mut self.sites {
            site.serve(&mut self.board, &self.script, second);
        }
        let mut patterns: Vec<Pattern> = Vec::new();
        for (what, _) in
            self.script.troubles.iter().filter(|(_, when)| when.began(second).is_some())
        {
            patterns.extend(
                what.strip_suffix(" muted").map(|pattern| pattern.parse::<Pattern>().unwrap()),
            );
        }
        let cause = (!patterns.is_empty()).then_some(Cause::Silence);
        self.board.settle(now, &Muted::always(cause, &patterns));

        for event in self.board.events_after(self.last_event) {
            let times = event.change.as_ref().map_or_default(|change| {
                format!(" [{}, {}]", second_of(change.was.since), second_of(change.is.since))
            });
            self.write(second, "log", &format!("{}{times}", event.text));
            self.last_event = event.seq;
        }
    }

    fn notify(&mut self, second: u64) {
        let now = at(second);
        for index in 0..self.receivers.len() {
            let receiver = &mut self.receivers[index];
            receiver.observe(&BoardView { board: &self.board, now }, &name("hq"), now, String::new);
            let Some(message) = receiver.begin_attempt(now) else { continue };
            receiver.record_attempt(Ok(()), now);
            let reader = receiver.rule.name.to_string();
            for event in &message.events {
                self.write(second, &reader, &format!("{:?}: {}", event.urgency(), event.text));
            }
            assert_plain(&format!("{}\n{}", message.subject(), message.text()));
            self.messages.push(message);
        }
    }

    /// Writes what is unusual in the status, every half minute if that has changed.
    fn show_status(&mut self, second: u64) {
        if second % 30 != 26 {
            return;
        }
        explained::check(&BoardView { board: &self.board, now: at(second) }, &self.receivers);
        let snapshot = self.board.snapshot(at(second));
        let mut parts = Vec::new();
        for agent in &snapshot.agents {
            let line = format!("line {:?}", agent.line.state).to_lowercase();
            let words = [
                (agent.is_lost, "lost"),
                (agent.line.state != LineState::Up, &line),
                (agent.line.is_backup == Some(true), "on backup"),
                (agent.line.is_manager_offline, "as the manager is offline"),
                (agent.is_guessing, "guessing"),
                (agent.is_muted, "muted"),
                (agent.is_alert_held, "alert held"),
            ];
            let words = words.into_iter().filter_map(|(is_so, word)| is_so.then_some(word));
            let words: Vec<&str> =
                words.chain(agent.blindness.iter().map(String::as_str)).collect();
            parts.extend(
                (!words.is_empty()).then(|| format!("{} {}", agent.name, words.join(", "))),
            );
        }
        for target in snapshot.targets().iter().filter(|target| target.needs_attention()) {
            let status = match target.status() {
                Status::NotMeasured | Status::Unreachable => target.state.to_string(),
                status => status.to_string(),
            };
            let partly = if target.is_partly_down { "partly " } else { "" };
            parts.push(format!("{} {partly}{status}", target.name));
        }
        let status = parts.join("; ");
        if status != self.status {
            self.write(second, "status", if status.is_empty() { "all fine" } else { &status });
            self.status = status;
        }
    }

    fn write(&mut self, second: u64, reader: &str, text: &str) {
        // All agents connect in second 0.
        if second > 0 {
            self.transcript += &format!("{second:4} {reader:6}  {text}\n");
        }
    }
}

fn second_of(time: Wall) -> u64 {
    time.since(at(0)).as_secs()
}

fn assert_transcripts(file: &str, scripts: &[&str]) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/board").join(file);
    let texts = scripts
        .iter()
        .map(|script| format!("=== {script}\n{}\n", Estate::play(FLEET, script).transcript));
    if std::env::var_os("TCPMON_BLESS").is_some() {
        return std::fs::write(&path, texts.collect::<String>()).unwrap();
    }
    let expected = std::fs::read_to_string(&path).unwrap();
    for text in crate::sim::sample(texts) {
        assert!(expected.contains(&text), "{file} differs; it should now have:\n{text}");
    }
}

#[test]
fn outages_of_a_site_are_told_once_with_their_cause() {
    assert_transcripts(
        "outages.txt",
        &[
            "cabin cut 100-300",
            "shop off 100-300",
            "shop stopped 100-300",
            "shop stopped 100-104",
            "cabin lan 100-300",
            "cabin guess 100-300",
            "cabin unlinked 100-300",
            "cabin cut 100-124",
            "cabin cut 100-200, cabin lan 200-260, cabin cut 260-300",
            "cabin cut 100-300, cabin trickle 300-400",
            "cabin cut 100-300, cam down 150-250",
            "cabin cut 100-300, depot off 114-200",
            "set agent:cabin outage_after=2m 0, cabin cut 100-180, cabin cut 800-1000",
            "group:acme muted 50-250, shop off 100-200",
            "group:acme muted 50-200, shop off 100-300",
        ],
    );
}

#[test]
fn what_is_slow_to_start_after_a_power_cut_belongs_to_it() {
    assert_transcripts(
        "power.txt",
        &[
            "cabin off 100-200, cam down 100-260",
            "cabin off 100-200, cam down 100-400",
            "cabin off 100-200, cabin cut 206-260",
            "cabin off 100-110, cabin cut 116-200",
            "cabin off 100-124",
            "cabin off 100-200, cabin nodns 200-280",
            "cabin off 100-200, cabin nodns 200-400",
            "cabin off 100-200, cabin nodns 200-280, cabin full 200-280",
            "set agent:cabin anchors=www 0, cabin off 100-200, www@cabin down 200-290",
            "set agent:cabin anchors=www 0, cabin off 100-200, www@cabin down 240-400",
            "cabin off 100-150, cabin lan 150-190, cabin cut 190-240, cam down 100-340",
            "cabin off 100-150, cabin lan 150-190, cabin cut 190-400",
            "cabin lan 100-150, cabin cut 150-210, cam down 100-300",
            "cabin lan 100-150, cabin cut 150-210, cam down 100-500",
            "cabin lan 100-150, cam down 170-230",
            "cabin cut 100-160, cabin lan 160-210, cabin cut 210-260",
            "cabin lan 100-160, cam down 40-220",
        ],
    );
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_site_that_keeps_failing_is_flapping() {
    let cuts = "shop cut 100-150, shop cut 200-250, shop cut 300-350, shop cut 400-450";
    assert_transcripts(
        "flapping.txt",
        &[
            &format!("{cuts}, shop full 500-560, manager stopped 600-620, end 2200"),
            &format!("{cuts}, shop cut 500-1300, end 1800"),
            "shop cut 100-150, shop cut 300-350",
            "shop cut 100-150, shop cut 760-810",
            "shop cut 100-124, shop cut 300-350",
            "shop cut 100-150, shop cut 300-370, shop cut 420-490, shop cut 540-610, shop cut 660-710, end 1200",
            "shop unlinked 100-150, shop unlinked 300-350, shop unlinked 500-800, end 1300",
            "local cut 100-150, local cut 300-350, local cut 500-800, end 1300",
            "group:acme muted 50-200, shop cut 100-150, shop cut 300-350",
            "set agent:shop outage_after=0s 0, shop cut 100-150, shop cut 300-350, shop cut 500-550",
            "local cut 100-200, shop cut 400-450",
            "shop cut 100-150, shop cut 300-350, manager stopped 500-900, shop cut 550-850",
        ],
    );
}

#[test]
fn other_places_settle_a_doubt() {
    let remote =
        "set crm agents=cabin,depot 0, set mail agents=cabin,depot 0, set www agents=cabin,depot 0";
    let alone = "set crm agents=cabin 0, set mail agents=cabin 0, set www agents=depot 0";
    let down = "crm down 100-300, mail down 100-300";
    assert_transcripts(
        "doubts.txt",
        &[
            "cabin core 100-300",
            "cabin blocked 100-300",
            "cabin blocked 100-124",
            "cabin blocked 100-400, cabin stopped 200-202",
            "cabin blocked 100-400, cabin stopped 200-202, cabin stopped 220-240",
            "cabin blocked 100-400, cabin stopped 106-108",
            "cabin blocked 100-400, cabin stopped 116-118",
            "cabin blocked 100-400, cabin stopped 116-118, cabin stopped 134-136",
            "cabin blocked 100-200, cabin stopped 200-202",
            "cabin blocked 100-200, cabin stopped 200-202, crm down 200-300, mail down 200-300, www down 200-300",
            "shop core 100-300",
            "local core 100-300",
            &format!("{down}, www down 100-300"),
            &format!("{down}, www down 100-300, cabin unlinked 100-300"),
            &format!("{down}, cabin core 200-400"),
            &format!("{remote}, cabin core 100-300, depot core 100-300"),
            &format!("{remote}, cabin core 100-300, depot cut 100-300"),
            &format!("{remote}, cabin core 100-300, depot off 60-400"),
            &format!("{alone}, cabin core 100-300"),
            &format!("{alone}, {down}"),
            &format!("{alone}, {down}, manager stopped 100-300"),
        ],
    );
}

#[test]
fn the_managers_own_trouble_is_not_blamed_on_the_sites() {
    assert_transcripts(
        "manager.txt",
        &[
            "local cut 100-300",
            "local lan 100-300",
            "local cut 100-300, shop off 150-500",
            "shop off 60-400, local cut 200-300",
            "cabin unlinked 100-300, depot unlinked 100-300, shop unlinked 100-300",
            "cabin unlinked 100-200, depot unlinked 100-220, shop off 100-500",
            "cabin unlinked 100-260, depot unlinked 100-260, shop cut 100-200, manager stopped 140-142",
            "cabin unlinked 100-200, depot unlinked 100-200, shop unlinked 100-200, manager stopped 124-126",
            "depot off 20-500, cabin unlinked 100-200, shop unlinked 100-200",
            "cabin stopped 100-200, depot stopped 100-200, shop stopped 100-200",
            "local cut 100-116, cabin unlinked 100-240, shop off 100-500",
            "local cut 100-116, shop off 140-300",
            "manager stopped 100-102, cabin unlinked 100-300, depot unlinked 100-300, shop unlinked 100-300",
            "manager stopped 100-300",
            "manager asleep 100-300",
            "manager asleep 100-300, shop cut 200-320",
            "manager stopped 100-300, shop cut 150-250, cam down 150-250",
            "shop cut 100-400, cam down 100-400, manager stopped 200-220",
            "cabin lossy 100-400, cabin backup 100-400, manager stopped 200-220, end 700",
            "set agent:cabin anchors=www 0, www@cabin down 100-400, manager stopped 200-220",
        ],
    );
}

#[test]
fn trouble_short_of_an_outage_is_told_too() {
    assert_transcripts(
        "trouble.txt",
        &[
            "cabin lossy 100-300, end 600",
            "shop lossy-lan 100-300, end 600",
            "cabin lossy-path 100-300, shop lossy-path 100-300, end 600",
            "cabin lossy 100-500, cabin cut 220-400, end 800",
            "cabin unlinked 100-400, cabin lossy 150-300, cabin backup 150-300",
            "group:acme muted 50-400, shop lossy 100-300",
            "cabin backup 100-300",
            "shop full 100-300",
            "shop nodns 100-300",
            "shop rejected 100-300",
            "shop rejected 100-300, shop full 100-300",
            "shop cut 100-300, shop full 250-400",
            "www slow 100-200, www down 200-300",
            "www@cabin down 100-800",
            "till down 100-300, set till paused=true 200",
            "till down 100-400, till muted 50-200",
        ],
    );
}

#[test]
fn a_lost_target_follows_silences_and_is_damped() {
    let scripts = [
        "till@shop down 100-400",
        "till@shop down 100-500, group:acme muted 50-300",
        "till@shop down 100-400, group:acme muted 300-500",
        "till@shop down 100-400, till muted 50-500",
        "till@shop down 100-260, till@shop down 500-660, till@shop down 900-1060, end 1600",
        "till@shop down 100-260, till@shop down 500-660, till@shop down 1300-1460",
        "till@shop down 100-500, shop off 100-200",
        "till@shop down 100-900, shop cut 160-180, shop cut 360-380, shop cut 560-580, shop cut 760-780",
        "till@shop down 120-280, manager stopped 100-320, manager stopped 420-424",
        "till@shop down 120-280, manager stopped 100-320, till muted 50-400",
        "till@shop down 100-400, set till agents=depot,local 300",
    ];
    let scripts = scripts.map(|script| format!("set till agents=shop,depot,local 0, {script}"));
    assert_transcripts("lost.txt", &scripts.each_ref().map(String::as_str));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn targets_and_lost_targets_have_the_rule_for_repeats_too() {
    let shared = "set till agents=shop,depot,local 0";
    let short = "cam down 100-160, cam down 430-490, cam down 760-820, cam down 1090-1150";
    assert_transcripts(
        "repeats.txt",
        &[
            &format!("{short}, cam down 1420-1480, manager stopped 1600-1604, end 5100"),
            &format!("{short}, cam down 1900-2200, end 2300"),
            &format!("{short}, cam down 1300-1600, cam down 1800-1860, end 2500"),
            &format!("set cam outage_after=0s 0, {short}, end 1300"),
            "set --fleet defaults.outage_after=3m 0, cam down 100-220, shop off 100-220, www down 100-400",
            "set cam outage_after=3m 0, cam down 100-200, cam down 300-500, end 1100",
            "cam down 100-140/80, end 700",
            "shop cut 100-124/50, end 700",
            &format!("{shared}, till@shop down 100-196/120, end 700"),
            &format!("{shared}, {}, end 4800", short.replace("cam", "till@shop")),
            &format!(
                "{shared}, set till outage_after=5m 0, till@shop down 100-360, till@shop down 1000-1400"
            ),
            &format!(
                "{shared}, shop tunnelled 0-900, till@shop down 100-600, shop cut 100-114/100"
            ),
            "cabin nodns 120-600, cabin cut 100-114/100",
            "shop off 130-600, local cut 100-114/60",
            "set cam up_after=1 0, cam down 100-130/50, end 700",
        ],
    );
}

#[test]
fn only_an_edit_that_removes_its_check_closes_an_alert() {
    assert_transcripts(
        "edits.txt",
        &[
            "cabin backup 100-300, set agent:cabin main_line= 200",
            "cabin backup 100-220, set agent:cabin note=new 200",
            "cabin backup 100-300, cabin cut 160-220",
            "cabin lossy 100-240, set agent:cabin line_loss=0 220",
            "cabin lossy 100-240, set agent:cabin note=new 220, end 500",
            "cabin lossy 100-500, set agent:cabin line_loss=20 220",
            "set agent:cabin anchors=www 0, www@cabin down 100-300, set agent:cabin anchors= 200",
            "set agent:cabin anchors=www 0, www@cabin down 100-220, set agent:cabin note=new 200",
        ],
    );
}

#[test]
fn nothing_is_urgent_while_there_is_nothing_to_repair() {
    let sole = "cabin off 20-440, depot stopped 20-440, shop named 0-440";
    let hub = "set till agents=cabin,depot,local 0, cabin tunnelled 0-500, depot tunnelled 0-500, local cut 100-250";
    assert_transcripts(
        "urgency.txt",
        &[
            &format!("{sole}, shop unlinked 100-200"),
            &format!("{sole}, shop cut 100-400"),
            &format!("{sole}, shop stopped 100-200"),
            "shop named 0-300, shop cut 100-200",
            &format!("{hub}, till@cabin down 100-296, till@depot down 100-296"),
            &format!("{hub}, till@cabin down 100-500, till@depot down 100-500"),
            &format!("{hub}, till down 100-500"),
            &format!("{hub}, cam down 100-500"),
            "set till urgent=false 0, till down 100-200, shop cut 300-400",
            "set agent:shop urgent=false 0, till down 100-200, shop cut 300-400",
            "set till urgent=false 0, till down 100-300, set till urgent=true 200",
            "set www urgent=true 0, www slow 100-200",
        ],
    );
}

//! A manager, its receivers, and agents whose results a test dictates.

use std::collections::BTreeSet;

use crate::base::json::{self, Field};
use crate::fleet::{Fleet, KeyRule, parse_fleet};
use crate::manager::alerts::receiver::{Obstacle, Receiver, ReceiverState};
use crate::manager::board::{Board, BoardView, LinkState};
use crate::manager::silences::{Cause, Muted};
use crate::manager::view::line::site_state;
use crate::manager::view::web::open_problems::{self, OpenProblem};
use crate::model::alert::{Notification, Subject};
use crate::model::maintenance::Pattern;
use crate::model::record::{Body, Record};
use crate::model::{Epoch, Failure, FailureKind, Name, Phases, Sample, Tls, Wall};
use crate::sim::explained;

/// `cloud` is only a point of view. Each of the shops has a group of the same name.
pub const AGENTS: [&str; 5] = ["north", "south", "west", "cloud", "local"];
const EPOCH: Epoch = Epoch(1);

pub fn at(second: u64) -> Wall {
    Wall(1_000_000_000 + second * 1000)
}

#[derive(Default)]
pub struct Chain {
    fleet: Fleet,
    board: Board,
    receivers: Vec<Receiver>,
    records: Vec<(Name, Record)>,
    pub second: u64,
    /// The agents and targets whose probes fail.
    pub failing: BTreeSet<(&'static str, &'static str)>,
    /// How those fail, if not with a timeout.
    pub failure: Option<Failure>,
    /// The agents that are switched off.
    pub absent: BTreeSet<&'static str>,
    /// What `north` reports about itself.
    pub status: LinkState,
    pub tls: Option<Tls>,
    pub silenced: Vec<Pattern>,
    pub messages: Vec<Notification>,
}

impl Chain {
    /// Returns a chain in which these entries of `targets` have worked for five minutes.
    pub fn new(targets: &str) -> Chain {
        let mut chain = Chain::default();
        chain.edit(targets);
        chain.run(300);
        chain
    }

    /// Replaces the entries of `targets`.
    pub fn edit(&mut self, targets: &str) {
        let text = format!(
            r#"{{"local": true, "targets": [{targets}],
            "agents": [{{"name": "north", "dials_in": true}}, {{"name": "south", "dials_in": true}},
                {{"name": "west", "dials_in": true}}, {{"name": "cloud", "dials_in": true}}],
            "groups": [{{"name": "north", "agents": ["north"], "title": "North Street"}},
                {{"name": "south", "agents": ["south"]}}, {{"name": "west", "agents": ["west"]}}],
            "alerts": [{{"name": "ops", "run": ["/log"]}},
                {{"name": "listed", "run": ["/log"], "on": ["down", "up", "slow", "certificate", "agent"]}},
                {{"name": "sleeper", "run": ["/log"], "quiet": "13:00-14:00"}},
                {{"name": "partly", "run": ["/log"], "on": ["partly"]}},
                {{"name": "south", "run": ["/log"], "targets": ["group:south"]}},
                {{"name": "pager", "body": "pagerduty", "webhook": "http://pager/v2/enqueue?routing_key=k"}}]}}"#
        );
        // Commands rewrite the file, which must keep an `on` that equals the default.
        let text = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap().to_json();
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        self.fleet = Fleet { catalogue: self.fleet.catalogue.clone(), ..fleet };
        self.fleet.update_catalogue(at(self.second));
        self.board.set_fleet(&self.fleet, at(self.second));
        self.receivers.resize_with(self.fleet.alerts.len(), Receiver::default);
        for (receiver, rule) in self.receivers.iter_mut().zip(&self.fleet.alerts) {
            receiver.set_rule(rule, self.fleet.select(&rule.targets));
        }
    }

    /// Deletes the results so far, like a restart that no longer replays them.
    pub fn forget_records(&mut self) {
        self.records.clear();
    }

    pub fn restart_manager(&mut self) {
        let now = at(self.second);
        let history = |agent: &Name| {
            let own = self.records.iter().filter(|(name, _)| name == agent);
            Vec::from_iter(own.map(|(_, record)| (EPOCH, record.clone())))
        };
        self.board =
            self.board.restarted(&self.fleet, &self.board.stored_agents(now), &history, now);
        for (receiver, rule) in self.receivers.iter_mut().zip(&self.fleet.alerts) {
            let state: ReceiverState = round_trip(&receiver.state);
            *receiver = Receiver::new(rule.clone(), self.fleet.select(&rule.targets), state);
        }
    }

    /// Lets time pass, in steps of two seconds.
    pub fn run(&mut self, seconds: u64) {
        for _ in 0..seconds / 2 {
            self.second += 2;
            for (index, agent) in (0..).zip(AGENTS) {
                self.run_agent(index, agent);
            }
            self.run_manager();
        }
    }

    /// Lets time pass, and returns the subjects that `ops` gets meanwhile about targets.
    pub fn subjects_within(&mut self, seconds: u64) -> Vec<String> {
        let known = self.told("ops").len();
        self.run(seconds);
        self.told("ops")[known..].iter().map(Notification::subject).collect()
    }

    /// Returns what keeps the news that a site has lost `sales` from `receiver`.
    pub fn obstacle(&self, receiver: &str) -> Option<Obstacle> {
        let receiver = self.receivers.iter().find(|it| it.rule.name.as_str() == receiver).unwrap();
        let view = BoardView { board: &self.board, now: at(self.second) };
        receiver.obstacle(&view, &Subject::Locations("sales".parse().unwrap()), view.now)
    }

    /// Returns the series of `tcpmon_problem` about `sales`: the announced ones with their urgency, and
    /// the others in brackets.
    pub fn problems(&self) -> String {
        let view = BoardView { board: &self.board, now: at(self.second) };
        let mut lines = Vec::new();
        for OpenProblem { kind, target, agent, urgency } in open_problems::find(&view, &self.fleet)
        {
            if target.is_some_and(|target| target.as_str() == "sales") {
                let site = agent.map_or_default(|agent| format!("@{agent}"));
                lines.push(match urgency {
                    Some(urgency) => format!("{kind}{site} {urgency}"),
                    None => format!("({kind}{site})"),
                });
            }
        }
        lines.join(" ")
    }

    /// Returns what `status` says about each site.
    pub fn site_states(&self) -> Vec<&str> {
        self.board.snapshot(at(self.second)).agents.iter().map(site_state).collect()
    }

    /// Returns what `receiver` has been told about targets.
    pub fn told(&self, receiver: &str) -> Vec<Notification> {
        let mut messages = self.messages.clone();
        messages.retain_mut(|message| {
            message.events.retain(|event| event.subject.names_target());
            message.alert.as_str() == receiver && !message.events.is_empty()
        });
        messages
    }

    /// Reports the agent's state and its due results. Each agent has its own phase in the interval.
    fn run_agent(&mut self, index: u64, agent: &str) {
        let now = at(self.second);
        let name: Name = agent.parse().unwrap();
        let connected = !self.absent.contains(agent);
        let status = if index == 0 { self.status.clone() } else { LinkState::default() };
        let since = status.since.max(at(0));
        self.board.set_link(&name, LinkState { connected, since, ..status }, now);
        for target in self.fleet.probed_by(&name).filter(|_| connected) {
            let interval = self.fleet.rules_of(target).interval.as_secs();
            if self.second % interval != interval * index / AGENTS.len() as u64 {
                continue;
            }
            let is_failing = self.failing.iter().any(|pair| *pair == (agent, target.name.as_str()));
            let timeout = Failure { why: FailureKind::Timeout, text: "timed out".into() };
            let sample = Sample {
                target: target.name.clone(),
                at: now,
                us: 1_000,
                phases: Phases::default(),
                failure: is_failing.then(|| self.failure.clone().unwrap_or(timeout)),
                network: is_failing.then_some(true),
                tries: 1,
                late_us: 0,
                addr: None,
                slow_addr: None,
                other_server: None,
                tls: self.tls.clone().map(Box::new),
            };
            let seq = self.records.len() as u64 + 1;
            let record = Record { seq, at: now, body: Body::Result(sample) };
            self.board.record(&name, EPOCH, &record, |at| at, now);
            self.records.push((name.clone(), record));
        }
    }

    fn run_manager(&mut self) {
        let now = at(self.second);
        self.board.settle(now, &Muted::always(Some(Cause::Silence), &self.silenced));
        let view = BoardView { board: &self.board, now };
        for receiver in &mut self.receivers {
            receiver.observe(&view, &"hq".parse().unwrap(), now, String::new);
            if let Some(message) = receiver.begin_attempt(now) {
                receiver.record_attempt(Ok(()), now);
                assert_eq!(round_trip(&message).json(), message.json());
                self.messages.push(message);
            }
        }
        if self.second.is_multiple_of(10) {
            explained::check(&view, &self.receivers);
        }
    }
}

fn round_trip<T: Field>(value: &T) -> T {
    T::read(&json::parse(value.json().as_bytes()).unwrap()).unwrap()
}

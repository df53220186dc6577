//! Scripted tests: each agent's results over time, and the expected events.

mod agents;
mod broken_server;
mod certificates;
mod dependencies;
mod ended;
mod excuses;
mod heartbeats;
mod missed_turn;
mod own_address;
mod paused;
mod places;
mod restart;
mod rows;
mod sight;
mod sites;
mod trust;
mod uplink;
mod wrong_answers;

use super::saved::FinishedOutage;
use super::*;
use crate::fleet::Selection;
use crate::fleet::{Contact, FleetAgent, FleetTarget, KeyRule, parse_fleet};
use crate::manager::evaluate::layout::AgentNo;
use crate::manager::evaluate::timeline::Timeline;
use crate::manager::silences::Muted;
use crate::model::alert::EventKind;
use crate::model::alert::{Change, Condition};
use crate::model::maintenance::Span;
use crate::model::{Failure, FailureKind, MonitoredTarget, Phases, Sample};

pub fn name(text: &str) -> Name {
    text.parse().unwrap()
}

pub fn at(second: u64) -> Wall {
    Wall(1_000_000_000 + second * 1000)
}

pub const E: Epoch = Epoch(1);

/// Returns a fleet in which every agent probes every target every ten seconds.
pub fn fleet(agents: &[&str], targets: &[&str], down_when: &str) -> Fleet {
    let list = |names: &[&str], host: &str| {
        let each = names.iter().zip(1..);
        let each = each.map(|(n, port)| format!(r#"{{"name":"{n}","address":"{host}:{port}"}}"#));
        each.collect::<Vec<_>>().join(",")
    };
    let text = format!(
        r#"{{"agents":[{}],"defaults":{{"interval":"10s","slow":"200ms","down_when":{down_when}}},"targets":[{}]}}"#,
        list(agents, "10.0.1.1"),
        list(targets, "10.0.0.7")
    );
    parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
}

pub(super) fn agents_of(fleet: &Fleet) -> Agents {
    let mut agents = Agents::default();
    agents.set_fleet(fleet, &fleet.catalogue());
    agents
}

/// Returns the rows of `fleet` after some results. Each entry has an agent, a target, and a letter
/// for every ten seconds from second 0: `+` for a response, `x` for none and `.` for no result.
pub(super) fn rows_of(fleet: &Fleet, results: &[(&str, &str, &str)]) -> Rows {
    let mut rows = Rows::default();
    rows.set_fleet(fleet, &fleet.catalogue(), Name::clone, at(0));
    let mut agents = agents_of(fleet);
    let mut now = at(0);
    for (agent, target, letters) in results {
        let agent = agents.find(&name(agent)).unwrap();
        for (seq, letter) in (0..).zip(letters.chars()).filter(|(_, letter)| *letter != '.') {
            let record =
                record(seq, 10 * seq, target, 1_000, (letter == 'x').then_some("timed out"));
            now = record.at;
            let row = agents.apply_record(&mut rows, agent, E, &record, &mut |at| at, now);
            agents[agent].record_arrival(&mut rows, &record.body, row, now);
        }
    }
    rows.update_timelines(now);
    rows
}

/// A board, its fleet, and the numbers of the records that come in.
pub struct Play {
    pub board: Board,
    pub fleet: Fleet,
    pub seq: u64,
    pub muted: Option<Cause>,
    /// The targets that are `muted`.
    pub muted_targets: Pattern,
}

impl Play {
    /// Every agent probes every target every ten seconds, and is connected since second 0. Targets
    /// are down after 3 failures, up after 2 answers, and slow over 200 ms.
    pub fn new(agents: &[&str], targets: &[&str], down_when: &str) -> Play {
        let fleet = fleet(agents, targets, down_when);
        let muted_targets = Pattern::any();
        let mut play = Play { board: Board::default(), fleet, seq: 0, muted: None, muted_targets };
        play.show(0);
        agents.iter().for_each(|agent| play.link(agent, 0, true));
        play
    }

    /// Puts its fleet in force.
    pub fn show(&mut self, second: u64) {
        self.board.set_fleet(&self.fleet, at(second));
    }

    pub fn depends(mut self, target: &str, parents: &[&str]) -> Play {
        let target = self.fleet.targets.iter_mut().find(|t| t.name == name(target)).unwrap();
        target.depends_on = parents.iter().map(|parent| name(parent)).collect();
        self.show(0);
        self
    }

    pub fn anchored(mut self, agent: &str, anchors: &[&str]) -> Play {
        let agent = self.fleet.agents.iter_mut().find(|a| a.name == name(agent)).unwrap();
        agent.anchors = anchors.iter().map(|anchor| name(anchor)).collect();
        self.show(0);
        self
    }

    /// Only this agent probes the target.
    pub fn only(mut self, target: &str, agent: &str) -> Play {
        let target = self.fleet.targets.iter_mut().find(|t| t.name == name(target)).unwrap();
        target.agents = Some(vec![name(agent)]);
        self.show(0);
        self
    }

    pub fn link(&mut self, agent: &str, second: u64, connected: bool) {
        let text = if connected { "" } else { "closed" }.to_string();
        let link =
            LinkState { connected, since: at(second), last_error: text, ..LinkState::default() };
        self.board.set_link(&name(agent), link, at(second));
    }

    /// Takes a result of one agent, and settles the board.
    pub fn one(&mut self, second: u64, agent: &str, target: &str, ok: bool) {
        self.failing(second, agent, target, (!ok).then_some("connect: timed out"));
    }

    fn failing(&mut self, second: u64, agent: &str, target: &str, text: Option<&str>) {
        let us = if text.is_some() { 3_000_000 } else { 1_000 };
        self.sees(second, agent, target, us, text);
    }

    /// The same with the time that the probe took.
    pub fn sees(&mut self, second: u64, agent: &str, target: &str, us: u64, text: Option<&str>) {
        self.seq += 1;
        let record = record(self.seq, second, target, us, text);
        self.board.record(&name(agent), E, &record, |at| at, at(second));
        self.settle(second);
    }

    /// The targets in the order of their names.
    pub fn names(&self) -> Vec<String> {
        let all = self.board.targets.all();
        all.map(|target| self.board.targets[target].name.to_string()).collect()
    }

    /// A letter for each target, in the order of their names, every ten seconds: `+`
    /// answers, `x` is silent, `o` is silent because the agent has no network, `?` is one of the two, as
    /// earlier agents do not know. `.` is not probed.
    pub fn rows(&mut self, from: u64, agent: &str, rows: &str) {
        let targets = self.names();
        for (i, letters) in (0..).zip(rows.split(' ')) {
            for (target, letter) in targets.iter().zip(letters.chars()) {
                let text = match letter {
                    '.' => continue,
                    '+' => None,
                    'o' => Some("no network: connect: timed out"),
                    '?' => Some("connect: timed out "),
                    _ => Some("connect: timed out"),
                };
                self.failing(from + 10 * i, agent, target, text);
            }
        }
    }

    pub fn settle(&mut self, second: u64) {
        let targets = std::slice::from_ref(&self.muted_targets);
        self.board.settle(at(second), &Muted::always(self.muted, targets));
    }

    /// The events since the last call, without those of links.
    pub fn announced(&mut self) -> Vec<String> {
        let events = self.board.events_after(0);
        self.board.events = EventLog::default();
        let is_link = |change: &Change| {
            let is_other = |of| matches!(of, Condition::UplinkDown | Condition::Trouble);
            change.on == EventKind::Agent
                && !is_other(change.was.condition)
                && !is_other(change.is.condition)
        };
        let events = events.iter().filter(|e| !e.change.as_ref().is_some_and(is_link));
        events.map(|e| e.text.clone()).collect()
    }

    pub fn row(&mut self, second: u64, agent: &str, target: &str) -> RowStatus {
        self.settle(second);
        let rows = self.board.snapshot(at(second)).rows;
        let found = rows.into_iter().find(|r| r.agent == name(agent) && r.target == name(target));
        found.unwrap()
    }

    pub fn verdict(&mut self, second: u64, target: &str) -> State {
        self.settle(second);
        let snapshot = self.board.snapshot(at(second));
        let targets = snapshot.targets();
        targets.iter().find(|t| *t.name == name(target)).unwrap().state
    }
}

impl Board {
    /// The timeline of a target.
    pub fn timeline(&self, target: &Name) -> Option<&Timeline> {
        self.rows.find_target(target).map(|target| self.rows.target_timeline(target))
    }

    /// Puts a fleet in force in which each agent probes these targets.
    pub fn watch(&mut self, lists: &[(Name, Vec<MonitoredTarget>)]) {
        let mut fleet = Fleet { agents: Vec::new(), ..Fleet::default() };
        for (agent, watched) in lists {
            fleet.agents.push(FleetAgent::new(agent.clone(), Contact::DialsIn));
            for MonitoredTarget { target, rules } in watched {
                let known = fleet.targets.iter().position(|known| known.name == target.name);
                let place = known.unwrap_or_else(|| {
                    let (name, address) = (target.name.clone(), target.address.clone());
                    let mut listed = FleetTarget::new(name, address);
                    listed.settings.interval = Some(target.interval);
                    listed.settings.slow = rules.now.slow;
                    listed.agents = Some(Vec::new());
                    fleet.targets.push(listed);
                    fleet.targets.len() - 1
                });
                fleet.targets[place].agents.as_mut().unwrap().push(agent.clone());
            }
        }
        self.set_fleet(&fleet, Wall(0));
    }
}

pub fn record(seq: u64, second: u64, target: &str, us: u64, text: Option<&str>) -> Record {
    let has_network = text.is_none_or(|text| !text.starts_with("no network"));
    let why = if has_network { FailureKind::Timeout } else { FailureKind::Local };
    let failure = |text: &str| Failure { why, text: text.trim_end().to_string() };
    let is_told = text.is_some_and(|text| !text.ends_with(' '));
    Record {
        seq,
        at: at(second),
        body: Body::Result(Sample {
            target: name(target),
            at: at(second),
            us,
            failure: text.map(failure),
            tries: 1,
            late_us: 0,
            network: is_told.then_some(has_network),
            slow_addr: None,
            other_server: None,
            addr: None,
            phases: Phases { connect: text.is_none().then_some(us), ..Phases::default() },
            tls: None,
        }),
    }
}

pub const MAJORITY: &str = r#""majority""#;

#[test]
fn down_when_decides_how_many_agents_must_see_a_target_down() {
    for (down_when, a, b, c, expected) in [
        (MAJORITY, "x x x", "+ + +", "+ + +", vec![]),
        (
            MAJORITY,
            "x x x",
            "x x x",
            "+ + +",
            vec!["web down from a, b (2 of 3): connect: timed out"],
        ),
        (r#""all""#, "x x x", "x x x", "+ + +", vec![]),
        (
            r#""all""#,
            "x x x",
            "x x x",
            "x x x",
            vec!["web down from all 3 agents: connect: timed out"],
        ),
        (
            r#""any""#,
            "+ + +",
            "x x x",
            "+ + +",
            vec!["web down from b (1 of 3): connect: timed out"],
        ),
        ("2", "+ + +", "x x x", "x x x", vec!["web down from b, c (2 of 3): connect: timed out"]),
    ] {
        let mut play = Play::new(&["a", "b", "c"], &["web"], down_when);
        for agent in ["a", "b", "c"] {
            play.rows(1, agent, "+");
        }
        for (agent, rows) in [("c", c), ("b", b), ("a", a)] {
            for (i, letter) in (1..).zip(rows.split(' ')) {
                play.one(10 * i, agent, "web", letter == "+");
            }
        }
        assert_eq!(play.announced(), expected, "{down_when:?} {a} {b} {c}");
    }
}

#[test]
fn an_event_has_the_group_of_its_target_and_the_size_of_that() {
    let mut play = Play::new(&["a"], &["db", "web", "www"], MAJORITY);
    play.fleet.targets[..2].iter_mut().for_each(|target| target.group = Some(name("shop")));
    play.show(0);
    let view = BoardView { board: &play.board, now: at(20) };
    for (target, expected) in [("db", Some(("shop".to_string(), 2))), ("www", None)] {
        let event = view.event(Change::outage(name(target), at(0), at(10)), &Selection::default());
        assert_eq!(event.group.map(|group| (group.title, group.size)), expected);
    }
}

#[test]
fn a_down_event_names_the_latest_cause() {
    let mut play = Play::new(&["a", "b"], &["web"], r#""all""#);
    play.rows(1, "a", "+");
    play.rows(1, "b", "+");
    for second in [10, 20, 30] {
        play.failing(second, "b", "web", Some("early"));
        play.failing(second + 1, "a", "web", Some("late"));
    }
    assert_eq!(play.announced(), ["web down from all 2 agents: late"]);
}

#[test]
fn an_outage_ends_as_soon_as_most_agents_see_the_target_up() {
    let mut play = Play::new(&["a", "b", "c"], &["web"], MAJORITY);
    for (agent, rows) in [("c", "+ + + +"), ("a", "+ x x x"), ("b", "+ x x x")] {
        play.rows(10, agent, rows);
    }
    assert_eq!(play.announced(), ["web down from a, b (2 of 3): connect: timed out"]);
    assert_eq!(play.verdict(41, "web"), State::Down);
    play.rows(50, "a", "+");
    assert_eq!(play.announced(), [""; 0]);
    play.rows(60, "a", "+");
    assert_eq!(play.announced(), ["web up from a, c (2 of 3) after 30 s"]);
    // The third agent's answers make no event.
    play.rows(70, "b", "+ +");
    assert_eq!(play.announced(), [""; 0]);
}

#[test]
fn agents_without_recent_results_do_not_count() {
    let mut play = Play::new(&["a", "b"], &["web"], MAJORITY);
    play.rows(10, "a", "+");
    play.rows(10, "b", "+");
    play.link("b", 20, false);
    play.rows(30, "a", "x x");
    // Two failures are too few.
    assert_eq!(play.verdict(45, "web"), State::Up);
    play.rows(50, "a", "x");
    assert_eq!(play.announced(), ["web down from a (1 of 2): connect: timed out"]);
    // A stale target makes no event.
    play.settle(500);
    assert_eq!(play.announced(), [""; 0]);
    assert_eq!(play.verdict(500, "web"), State::Stale);
}

#[test]
fn a_down_event_waits_for_agents_that_have_not_reported_yet() {
    let down = ["web down from a (1 of 2): connect: timed out"];
    // When the last failure comes, whether b is away, and whether the event comes at once.
    for (last, away, at_once) in [(14, false, false), (15, false, true), (14, true, true)] {
        let mut play = Play::new(&["a", "b"], &["web"], MAJORITY);
        if away {
            play.link("b", 0, false);
        }
        for second in [0, 5, last] {
            play.one(second, "a", "web", false);
        }
        assert_eq!(play.announced().is_empty(), !at_once, "{last} {away}");
        if !at_once {
            assert_eq!(play.verdict(last, "web"), State::Down);
            play.settle(15);
            assert_eq!(play.announced(), down);
        }
    }
    // An agent that reports in time counts.
    let mut play = Play::new(&["a", "b"], &["web"], MAJORITY);
    play.rows(0, "a", "x x");
    play.one(12, "a", "web", false);
    play.one(14, "b", "web", true);
    play.settle(90);
    assert_eq!(play.announced(), [""; 0]);
}

#[test]
fn an_outage_ends_only_when_the_absent_majority_returns_with_an_answer() {
    for (letter, expected) in
        [("+", vec!["web up from a, b (2 of 3) after 1 min 10 s"]), ("x", vec![])]
    {
        let mut play = Play::new(&["a", "b", "c"], &["web"], MAJORITY);
        for agent in ["b", "c", "a"] {
            play.rows(0, agent, "+ x x x");
        }
        // The others are silent while the outage ends.
        play.rows(40, "a", "x x x x + +");
        play.announced();
        for second in [100, 110] {
            play.rows(second, "a", "+");
            play.rows(second, "b", letter);
            play.rows(second, "c", letter);
        }
        assert_eq!(play.announced(), expected, "{letter}");
    }
}

#[test]
fn failures_seen_while_the_uplink_is_down_do_not_count() {
    // Targets in the order of their names: db, gateway.
    let mut play =
        Play::new(&["a", "b"], &["db", "gateway"], r#""any""#).anchored("a", &["gateway"]);
    play.rows(10, "a", "++");
    play.rows(10, "b", "++");
    play.rows(20, "a", "xx xx xx");
    play.rows(40, "b", "++");
    let events = play.announced();
    // The anchor is a target, too. Its failures do not count either, as only this agent sees them.
    assert_eq!(events, ["Internet at a is down; no answer from gateway"]);
    assert_eq!(play.row(41, "a", "db").state, State::Unknown);
    assert_eq!(play.verdict(41, "db"), State::Up);
    let agents = play.board.snapshot(at(41)).agents;
    assert_eq!(agents[0].uplink_down, Some(at(20)));
    // Failures that other agents see count.
    for second in [50, 60, 70] {
        play.rows(second, "a", "xx");
        play.rows(second, "b", "x.");
    }
    assert_eq!(play.announced(), ["db down from b (1 of 2): connect: timed out"]);
    // The anchor answers again from 80 on. A target must fail for two minutes more to be down.
    for second in (80..200).step_by(10) {
        play.rows(second, "a", "x+");
        play.rows(second, "b", "+.");
    }
    let back = ["Internet at a was down for 1 min", "db up from b (1 of 2) after 30 s"];
    assert_eq!(play.announced(), back);
    assert!(play.row(191, "a", "db").is_excused);
    play.rows(200, "a", "x+");
    assert_eq!(play.announced(), ["db down from a (1 of 2): connect: timed out"]);
}

#[test]
fn an_uplink_is_down_only_when_all_its_anchors_are_down() {
    // db, dns, gateway.
    let mut play =
        Play::new(&["a"], &["db", "dns", "gateway"], MAJORITY).anchored("a", &["gateway", "dns"]);
    play.rows(10, "a", "+++ xx+ xx+ xx+");
    assert_eq!(
        play.announced(),
        ["db down at a: connect: timed out", "dns down at a: connect: timed out"]
    );
    play.rows(50, "a", "xxx xxx xxx");
    assert_eq!(play.announced(), ["Internet at a is down; no answer from gateway, dns"]);
    // The uplink stays down while there are no results.
    play.settle(900);
    assert_eq!(play.announced(), [""; 0]);
    play.rows(900, "a", "xx+ xx+");
    let events = play.announced();
    assert_eq!(events, ["Internet at a was down for 30 s; the site is back after 14 min 20 s"]);
}

#[test]
fn an_unstable_uplink_does_not_make_targets_flap() {
    let mut play = Play::new(&["a"], &["db", "gateway"], MAJORITY).anchored("a", &["gateway"]);
    let cycle = "++ ++ xx xx xx ";
    play.rows(10, "a", cycle.repeat(5).trim_end());
    let events = play.announced();
    assert!(events.iter().all(|text| !text.contains("db ")), "{events:?}");
    assert!(!play.row(251, "a", "db").flapping);
    // Without an anchor, the same failures make it flap.
    let mut play = Play::new(&["a"], &["db"], MAJORITY);
    play.rows(10, "a", "+ + x x x ".repeat(5).trim_end());
    assert!(play.row(251, "a", "db").flapping);
}

#[test]
fn a_down_event_waits_while_an_anchor_may_be_down_too() {
    // The anchor's results by second, and when the outage is announced.
    for (anchor, expected) in [
        // It answered after the outage began.
        (vec![(10, true), (21, true)], Some(40)),
        (vec![(15, true), (45, true)], Some(45)),
        // It failed once, and answers again.
        (vec![(10, true), (21, false), (50, true)], Some(50)),
        // It is down, too, until one interval after its last result. A probe has to fail two minutes later.
        (vec![(10, true), (21, false), (31, false), (41, false)], Some(180)),
        // Its results stop: it is stale after three intervals, and does not count.
        (vec![(10, true)], Some(41)),
        // It never had a result.
        (vec![], Some(40)),
    ] {
        let mut play = Play::new(&["a"], &["db", "gateway"], MAJORITY).anchored("a", &["gateway"]);
        let mut announced_at = None;
        for second in 10..200 {
            for (_, ok) in anchor.iter().filter(|(at, _)| *at == second) {
                play.one(second, "a", "gateway", *ok);
            }
            if second % 10 == 0 {
                play.one(second, "a", "db", second == 10);
            }
            play.settle(second);
            let texts = play.announced();
            if texts.iter().any(|text| text.starts_with("db down")) {
                announced_at.get_or_insert(second);
            }
        }
        assert_eq!(announced_at, expected, "{anchor:?}");
    }
}

#[test]
fn a_target_that_depends_on_a_down_target_is_unreachable() {
    // db, router.
    let mut play = Play::new(&["a"], &["db", "router"], MAJORITY).depends("db", &["router"]);
    play.rows(10, "a", "++ xx xx xx");
    assert_eq!(play.announced(), ["router down at a: connect: timed out"]);
    assert_eq!(play.verdict(41, "db"), State::Unreachable);
    assert_eq!(play.row(41, "a", "db").state, State::Unreachable);
    let statuses = play.board.snapshot(at(41)).statuses;
    assert_eq!(statuses.iter().filter(|status| status.state == State::Down).count(), 1);
    // Both come back.
    play.rows(50, "a", "x+ ++ ++");
    assert_eq!(play.announced(), ["router up at a after 30 s"]);
    assert_eq!(play.verdict(71, "db"), State::Up);
    // The parent is up again from 110 on. A target must fail for two minutes more to be down.
    play.rows(80, "a", "xx xx xx");
    play.rows(110, "a", "x+ ".repeat(12).trim_end());
    let events = play.announced();
    assert_eq!(events, ["router down at a: connect: timed out", "router up at a after 30 s"]);
    play.rows(230, "a", "x+");
    assert_eq!(play.announced(), ["db down at a: connect: timed out"]);
    assert_eq!(play.row(231, "a", "db").since, Some(at(110)));
    // After both were up, the next outage takes three failures, as always.
    play.rows(250, "a", "++ ++ x+ xx xx xx x+ x+ ++ ++ ++");
    play.announced();
    play.rows(360, "a", "x+ x+ x+");
    assert_eq!(play.announced(), ["db down at a: connect: timed out"]);
}

#[test]
fn only_the_first_down_target_of_a_chain_is_announced() {
    // The order of the names is not the order of dependence.
    let mut play = Play::new(&["a"], &["a.db", "b.switch", "c.router"], MAJORITY)
        .depends("a.db", &["b.switch"])
        .depends("b.switch", &["c.router"]);
    play.rows(10, "a", "+++ xxx xxx xxx xxx");
    assert_eq!(play.announced(), ["c.router down at a: connect: timed out"]);
    for target in ["a.db", "b.switch"] {
        assert_eq!(play.verdict(51, target), State::Unreachable);
    }
}

#[test]
fn a_down_event_waits_while_a_parent_may_be_down_too() {
    // The child fails from 20 on. The parent is probed at 25, 35 and 45.
    for (parent, expected) in [
        ("x x x", vec!["router down at a: connect: timed out"]),
        ("+ + +", vec!["db down at a: connect: timed out"]),
        ("x + +", vec![]),
    ] {
        let mut play = Play::new(&["a"], &["db", "router"], MAJORITY).depends("db", &["router"]);
        play.one(10, "a", "db", true);
        play.one(15, "a", "router", true);
        for (i, letter) in (0..).zip(parent.split(' ')) {
            play.one(20 + 10 * i, "a", "db", false);
            play.one(25 + 10 * i, "a", "router", letter == "+");
        }
        assert_eq!(play.announced(), expected, "{parent}");
    }
}

#[test]
fn a_parent_counts_even_if_only_other_agents_probe_it() {
    let play = Play::new(&["a", "b"], &["db", "router"], MAJORITY);
    let mut play = play.only("db", "a").only("router", "b").depends("db", &["router"]);
    for second in [10, 20, 30, 40] {
        play.one(second, "a", "db", second == 10);
        play.one(second + 1, "b", "router", second == 10);
    }
    assert_eq!(play.announced(), ["router down at b: connect: timed out"]);
    assert_eq!(play.verdict(42, "db"), State::Unreachable);
}

#[test]
fn events_of_muted_targets_name_the_reason() {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    play.rows(10, "a", "+");
    for (muted, word) in [(Cause::Maintenance, "maintenance"), (Cause::Silence, "silence")] {
        play.muted = Some(muted);
        play.rows(20, "a", "x x x + +");
        let events = play.announced();
        assert_eq!(events[0], format!("web down at a: connect: timed out ({word})"));
        assert_eq!(play.row(61, "a", "web").overall.muted, Some(muted));
    }
}

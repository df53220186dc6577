//! Tests alerts about targets that can't be checked, and the reported duration of outages.

use std::ops::Range;

use super::*;
use crate::base::json::{self, Field};
use crate::fleet::{FleetGroup, Placements};
use crate::manager::alerts::receiver::{Receiver, ReceiverState};
use crate::manager::silences::Silences;
use crate::model::alert::{AlertEvent, Notification, Subject};

const NO_PORTS: &str = "its host is out of file descriptors, processes, ports or memory";

/// A board with one receiver that takes every message.
struct Scene {
    play: Play,
    receiver: Receiver,
    told: Vec<(u64, AlertEvent)>,
}

impl Scene {
    /// `keys` are additional keys of the receiver in the fleet file.
    fn new(play: Play, keys: &str) -> Scene {
        let text = format!(r#"{{"targets":[],"alerts":[{{"name":"ops","run":["/log"]{keys}}}]}}"#);
        let rule = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap().alerts.remove(0);
        let receiver = Receiver::new(rule, Default::default(), ReceiverState::default());
        Scene { play, receiver, told: Vec::new() }
    }

    /// Lets these seconds pass. Every ten seconds, each listed agent probes the targets in the order
    /// of their names: `+` answers, `x` fails, `!` is not allowed, `s` is skipped, `.` has no record.
    fn run(&mut self, seconds: Range<u64>, agents: &[(&str, &str)]) {
        for second in seconds {
            for (agent, letters) in agents.iter().filter(|_| second % 10 == 0) {
                for (target, letter) in self.play.names().iter().zip(letters.chars()) {
                    self.probe(second, agent, target, letter);
                }
            }
            self.play.settle(second);
            let now = at(second);
            let look = BoardView { board: &self.play.board, now };
            self.receiver.observe(&look, &name("hq"), now, String::new);
            if let Some(message) = self.receiver.begin_attempt(now) {
                let line = message.json();
                let read = Notification::read(&json::parse(line.as_bytes()).unwrap()).unwrap();
                assert_eq!(read.json(), line);
                self.receiver.record_attempt(Ok(()), now);
                self.told.extend(message.events.into_iter().map(|event| (second, event)));
            }
        }
    }

    fn probe(&mut self, second: u64, agent: &str, target: &str, letter: char) {
        self.play.seq += 1;
        let text = (letter != '+').then_some("connect to 10.0.0.7:1: no way");
        let mut record = record(self.play.seq, second, target, 1_000, text);
        match (letter, &mut record.body) {
            ('.', _) => return,
            ('s', body) => {
                let why = crate::model::record::SkipReason::Host;
                *body = Body::Skip { target: name(target), count: 1, why };
            }
            ('!', Body::Result(sample)) => {
                sample.failure.as_mut().unwrap().why = FailureKind::Local
            }
            _ => {}
        }
        self.play.board.record(&name(agent), E, &record, |at| at, at(second));
    }

    /// Returns the events since the previous call, each after its second and without its time.
    fn told(&mut self) -> Vec<String> {
        let without_time = |(second, event): (u64, AlertEvent)| {
            let timed = event.text.rsplit_once("; ").filter(|(_, time)| time.ends_with(" UTC"));
            format!("{second} {}", timed.map_or(&*event.text, |(text, _)| text))
        };
        self.told.drain(..).map(without_time).collect()
    }

    /// Restarts the manager from what it has saved.
    fn restart(&mut self, second: u64) {
        let saved = self.receiver.state.json();
        let kept = ReceiverState::read(&json::parse(saved.as_bytes()).unwrap()).unwrap();
        self.receiver = Receiver::new(self.receiver.rule.clone(), Default::default(), kept);
        self.play.restart(second);
        self.play.link("a", second, true);
    }
}

fn one_agent(keys: &str) -> Scene {
    let mut scene = Scene::new(Play::new(&["a"], &["db", "web"], MAJORITY), keys);
    scene.run(0..100, &[("a", "++")]);
    scene
}

#[test]
fn an_exhausted_agent_causes_one_message_and_one_when_it_recovers() {
    let mut scene = one_agent("");
    scene.run(100..200, &[("a", "ss")]);
    assert_eq!(scene.told(), [format!("151 agent a cannot check db, web: {NO_PORTS}")]);
    let notes = scene.play.board.snapshot(at(200)).agents[0].notes(at(200));
    assert_eq!(notes, [format!("cannot check 2 targets: {NO_PORTS}")]);
    scene.restart(200);
    scene.run(200..400, &[("a", "ss")]);
    scene.run(400..500, &[("a", "++")]);
    assert_eq!(scene.told(), ["430 monitoring of db, web resumed after 4 min 39 s"]);
}

#[test]
fn an_agent_that_was_refused_has_time_for_its_first_results_after_the_upgrade() {
    let mut scene = one_agent("");
    let refused = LinkState { is_outdated: true, since: at(100), ..LinkState::default() };
    scene.play.board.set_link(&name("a"), refused, at(100));
    scene.run(100..400, &[]);
    assert_eq!(scene.told().len(), 1);
    scene.play.link("a", 400, true);
    scene.run(400..440, &[]);
    scene.run(440..600, &[("a", "++")]);
    assert_eq!(scene.told(), ["430 agent a works again after 5 min"]);
}

#[test]
fn a_gap_shorter_than_group_wait_causes_no_message() {
    let mut scene = one_agent("");
    scene.run(100..120, &[("a", "!!")]);
    scene.run(120..300, &[("a", "++")]);
    assert_eq!(scene.told(), [""; 0]);
}

#[test]
fn a_target_that_is_noticed_later_is_news_only_if_it_worked_meanwhile() {
    for (between, count) in [("!.", 1), ("!+", 2)] {
        let mut scene = one_agent(r#","group_wait":"0s""#);
        scene.run(100..120, &[("a", between)]);
        scene.run(120..300, &[("a", "!!")]);
        let expected = [
            "105 agent a cannot check db: no way",
            "125 agent a cannot check web: no way; agent a still cannot check db: no way",
        ];
        assert_eq!(scene.told(), expected[..count], "{between}");
    }
}

#[test]
fn a_muted_target_is_reported_only_once_it_is_unmuted() {
    let mut scene = one_agent("");
    scene.play.muted = Some(Cause::Silence);
    scene.run(100..300, &[("a", "!+")]);
    scene.play.muted = None;
    scene.run(300..400, &[("a", "!+")]);
    assert_eq!(scene.told(), ["300 agent a cannot check db: no way"]);
}

#[test]
fn the_outage_of_a_silenced_site_is_not_reported_through_its_targets() {
    for (silenced, count) in [("a", 0), ("b", 2)] {
        let mut scene = one_agent("");
        scene.play.link("a", 100, false);
        scene.run(100..300, &[]);
        let board = &mut scene.play.board;
        board.settle(at(300), &Muted::always(Some(Cause::Silence), &[Pattern::of_site(silenced)]));
        assert_eq!(BoardView { board, now: at(300) }.blind_spots().len(), count);
    }
}

#[test]
fn a_connected_agent_without_results_is_reported_after_a_minute() {
    let mut scene = one_agent("");
    scene.run(100..400, &[]);
    assert_eq!(scene.told(), ["151 agent a cannot check db, web: no results arrive from it"]);
}

#[test]
fn an_agent_stays_away_until_its_results_arrive() {
    let mut scene = one_agent(r#","group_wait":"10s""#);
    scene.run(100..121, &[]);
    for second in (121..421).step_by(30) {
        scene.play.link("a", second, false);
        scene.play.link("a", second, true);
        scene.run(second..second + 30, &[]);
    }
    let text = "131 agent a connects, but its results do not arrive: cannot check db, web";
    assert_eq!(scene.told(), [text]);
    scene.run(421..600, &[("a", "++")]);
    assert_eq!(scene.told(), ["440 a is back after 4 min 30 s"]);
}

#[test]
fn a_failing_target_without_a_quorum_is_reported_although_an_agent_is_known_to_be_away() {
    let mut scene = Scene::new(Play::new(&["a", "b"], &["web"], "2"), "");
    scene.run(0..100, &[("a", "+"), ("b", "+")]);
    scene.play.link("b", 100, false);
    scene.run(100..200, &[("a", "+")]);
    assert_eq!(scene.told(), ["130 no contact with agent b: closed; the other site is fine"]);
    scene.run(200..400, &[("a", "x")]);
    let cause = "its probes fail, but too few agents report to meet down_when";
    assert_eq!(scene.told(), [format!("250 agent a cannot check web: {cause}")]);
}

#[test]
fn a_manager_that_cannot_measure_its_line_suspects_it_when_all_other_sites_are_lost() {
    let mut scene = Scene::new(Play::new(&["a", "b", "local"], &["web"], MAJORITY), "");
    scene.run(0..100, &[("a", "+"), ("b", "+"), ("local", "+")]);
    scene.play.link("a", 100, false);
    scene.play.link("b", 100, false);
    scene.run(100..200, &[("local", "+")]);
    let told = scene.told();
    assert!(told[0].ends_with("(b), so check the manager's own line"), "{told:?}");
}

#[test]
fn a_target_that_another_agent_checks_causes_no_message() {
    let mut scene = Scene::new(Play::new(&["a", "b"], &["web"], MAJORITY), "");
    scene.run(0..300, &[("a", "+"), ("b", "!")]);
    assert_eq!(scene.told(), [""; 0]);
}

#[test]
fn alive_needs_usable_results() {
    let manager = Subject::Manager(name("hq"));
    for (letters, is_alive) in [("!x", true), ("!!", false), ("ss", false)] {
        let mut scene = one_agent("");
        scene.play.board.storing_manager = Some(name("hq"));
        scene.run(100..200, &[("a", letters)]);
        let fact = BoardView { board: &scene.play.board, now: at(199) }.fact(&manager);
        assert_eq!(fact.is_some(), is_alive, "{letters}");
    }
}

#[test]
fn a_sleeping_manager_counts_the_gap_neither_as_an_outage_nor_as_an_incident() {
    let mut scene = one_agent(r#","group_wait":"0s""#);
    scene.run(100..130, &[("a", "x+")]);
    scene.told();
    scene.play.board.agents.wake(at(30_001));
    scene.run(30_001..30_020, &[("a", "x+")]);
    // After a restart, the timeline no longer shows the gap.
    let history = [record(scene.play.seq, 30_020, "db", 1_000, Some("timed out"))];
    scene.play.restart_with(30_020, &history, |agent| agent.replay_from = at(30_015));
    scene.play.link("a", 30_020, true);
    scene.run(30_021..30_100, &[("a", "++")]);
    assert_eq!(scene.told[0].1.began(), at(100));
    assert_eq!(scene.told(), ["30030 db up at a after 50 s"]);
}

#[test]
fn excluded_maintenance_shortens_an_outage_in_its_event() {
    let text = r#"{"agents":[{"name":"a","address":"10.0.1.1:1"}],"targets":["web 10.0.0.7:1"],
        "maintenance":[{"targets":["web"],"weekly":"Mon-Sun 13:48-13:49","exclude":true}]}"#;
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    play.fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    play.show(0);
    // The window lasts from second 80 to 140.
    for second in (0..200).step_by(10) {
        let failure = (60..160).contains(&second).then_some("connect: timed out");
        let record = record(second + 1, second, "web", 1_000, failure);
        play.board.record(&name("a"), E, &record, |at| at, at(second));
        play.board.settle(at(second), &Silences::default().muted(&play.fleet, at(second)));
    }
    assert_eq!(play.announced().last().unwrap(), "web up at a after 40 s");
}

#[test]
fn a_target_that_loses_its_last_agent_is_reported_until_it_gets_one() {
    let mut scene = one_agent("");
    scene.play.fleet.targets[1].agents = Some(Vec::new());
    scene.play.show(100);
    scene.run(100..300, &[("a", "+")]);
    scene.restart(300);
    scene.run(300..500, &[("a", "+")]);
    assert_eq!(scene.told(), ["160 web cannot be checked: no agent is assigned"]);

    scene.play.fleet.targets[1].agents = None;
    scene.play.show(500);
    scene.run(500..600, &[("a", "++")]);
    assert_eq!(scene.told(), ["530 monitoring of web resumed after 6 min 40 s"]);
}

#[test]
fn an_unassigned_target_causes_no_message_while_it_is_muted() {
    let mut scene = one_agent("");
    scene.play.fleet.targets[0].agents = Some(Vec::new());
    scene.play.muted = Some(Cause::Silence);
    scene.play.show(100);
    scene.run(100..300, &[("a", "+")]);
    assert_eq!(scene.told(), [""; 0]);
}

#[test]
fn a_target_waits_an_hour_for_an_invited_agent() {
    let mut play = Play::new(&["a", "b"], &["db", "web"], MAJORITY).only("web", "b");
    play.fleet.set_invited(|agent| agent.name == name("b"));
    play.show(0);
    let mut scene = Scene::new(play, "");
    scene.run(0..3_700, &[("a", "+")]);
    assert_eq!(scene.told(), ["3600 web cannot be checked: the invited agent has not joined"]);
}

#[test]
fn a_new_device_waits_an_hour_for_an_agent_in_its_group() {
    let mut play = Play::new(&["a"], &["db", "web"], MAJORITY);
    let group =
        FleetGroup { name: name("shop"), token_file: Some("t".into()), ..FleetGroup::default() };
    play.fleet.groups.push(group);
    play.fleet.targets[1].group = Some(name("shop"));
    play.fleet.targets[1].address = "192.168.1.10:80".parse().unwrap();
    play.fleet.assign(Some(&Placements::default()));
    play.show(0);
    let mut scene = Scene::new(play, "");
    scene.run(0..3_700, &[("a", "+")]);
    assert_eq!(scene.told(), ["3600 web cannot be checked: the group has no agent yet"]);
}

#[test]
fn a_skipped_target_shows_the_reason_in_its_row() {
    let mut scene = one_agent("");
    scene.run(100..200, &[("a", "s+")]);
    let rows = scene.play.board.snapshot(at(200)).rows;
    assert_eq!([&*rows[0].text, &*rows[1].text], [&format!("agent a: {NO_PORTS}"), ""]);
}

#[test]
fn a_receiver_hears_only_of_those_problems_of_a_shared_agent_that_affect_its_targets() {
    let rejected = |reason: &str| LinkState { rejected: Some(reason.into()), ..Default::default() };
    let stale = |targets: &[&str]| LinkState {
        unresolved: targets.len() as u64,
        stale: targets.iter().map(|target| name(target)).collect(),
        ..Default::default()
    };
    let unresolved = "agent a cannot resolve the names of 1 target: no name server responds; \
                      still probing the last known addresses of db";
    for (link, expected) in [
        (rejected("web: 10.9.9.9 is denied"), Some("agent a rejected its configuration")),
        (stale(&["db", "web"]), Some(unresolved)),
        (stale(&["web"]), None),
    ] {
        let mut play = Play::new(&["a"], &["db", "web"], MAJORITY);
        play.fleet.targets[0].address = "db.example.org:1".parse().unwrap();
        play.show(0);
        let mut scene = Scene::new(play, r#","repeat":"1m""#);
        let rule = scene.receiver.rule.clone();
        scene.receiver.set_rule(&rule, scene.play.fleet.select(&["db".parse().unwrap()]));
        scene.run(0..100, &[("a", "++")]);
        scene.play.board.set_link(&name("a"), LinkState { connected: true, ..link }, at(100));
        scene.run(100..170, &[("a", "++")]);
        assert_eq!(scene.told(), Vec::from_iter(expected.map(|text| format!("130 {text}"))));
    }
}

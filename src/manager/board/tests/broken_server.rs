//! Tests the warning about one of a name's servers, and that it changes no other alert.

use std::time::Duration;

use super::*;
use crate::base::json::{self, Field};
use crate::manager::alerts::receiver::{Receiver, ReceiverState};
use crate::model::ServerFailure;
use crate::model::alert::AlertEvent;

const PEOPLE: &str = r#""run": ["/log"]"#;
const WITH_SLOW: &str = r#""run": ["/log"], "on": ["down", "up", "slow"]"#;
const PAGER: &str = r#""webhook": "http://127.0.0.1:1/api/v2/alerts", "body": "alertmanager""#;
const WARNING: &str =
    "web unstable: one of its servers has been failing: 500 Oops (probed at 10.0.0.8)";

/// A target with its agents, and one receiver.
struct Scene {
    play: Play,
    receiver: Receiver,
    agents: &'static [&'static str],
    interval_s: u64,
    second: u64,
    /// Whether the other server answers wrongly, and for how many successes of the first agent it has.
    is_broken: bool,
    successes: u64,
    history: Vec<Record>,
    told: Vec<(u64, AlertEvent)>,
}

impl Scene {
    fn new(agents: &'static [&'static str], interval_s: u64, receiver: &str) -> Scene {
        let text = format!(r#"{{"targets": [], "alerts": [{{"name": "ops", {receiver}}}]}}"#);
        let rule = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap().alerts.remove(0);
        let mut play = Play::new(agents, &["web"], MAJORITY);
        play.fleet.targets[0].settings.interval = Some(Duration::from_secs(interval_s));
        play.show(0);
        let mut scene = Scene {
            play,
            receiver: Receiver::new(rule, Default::default(), Default::default()),
            agents,
            interval_s,
            second: 0,
            is_broken: false,
            successes: 0,
            history: Vec::new(),
            told: Vec::new(),
        };
        scene.probe('+', 3);
        scene
    }

    /// Plays `count` intervals in which the probes succeed (`+`), are slow (`s`) or get a wrong answer (`w`).
    fn probe(&mut self, letter: char, count: u64) {
        for _ in 0..count {
            for agent in self.agents {
                self.record(agent, letter);
            }
            for _ in 0..self.interval_s / 5 {
                self.settle();
                self.second += 5;
            }
        }
    }

    fn record(&mut self, agent: &str, letter: char) {
        self.play.seq += 1;
        let us = if letter == 's' { 900_000 } else { 1_000 };
        let mut record = record(self.play.seq, self.second, "web", us, None);
        let Body::Result(sample) = &mut record.body else { unreachable!() };
        let why = FailureKind::Mismatch;
        if letter == 'w' {
            sample.failure = Some(Failure { why, text: "502 Bad Gateway".to_string() });
        } else if self.is_broken && agent == self.agents[0] {
            self.successes += 1;
            let text = "500 Oops (probed at 10.0.0.8)".to_string();
            let failure = ServerFailure { count: self.successes / 4, why, text };
            sample.other_server = self.successes.is_multiple_of(4).then(|| Box::new(failure));
        }
        self.play.board.record(&name(agent), E, &record, |at| at, at(self.second));
        self.history.push(record);
    }

    fn settle(&mut self) {
        let now = at(self.second);
        self.play.settle(self.second);
        let view = BoardView { board: &self.play.board, now };
        self.receiver.observe(&view, &name("hq"), now, String::new);
        if let Some(message) = self.receiver.begin_attempt(now) {
            self.receiver.record_attempt(Ok(()), now);
            let news = message
                .events
                .into_iter()
                .filter(|it| it.is.differs_from(it.was) || !self.receiver.rule.has_incidents());
            self.told.extend(news.map(|event| (self.second, event)));
        }
    }

    fn break_server(&mut self) {
        self.is_broken = true;
        self.probe('+', 24);
    }

    /// Restarts the manager, which replays an hour.
    fn restart_manager(&mut self) {
        let saved = self.receiver.state.json();
        let kept = ReceiverState::read(&json::parse(saved.as_bytes()).unwrap()).unwrap();
        self.receiver = Receiver::new(self.receiver.rule.clone(), Default::default(), kept);
        self.history.retain(|record| record.at >= at(self.second.saturating_sub(3_600)));
        self.play.restart_with(self.second, &self.history, |_| {});
        self.play.link("a", self.second, true);
    }

    fn conditions(&self) -> Vec<Condition> {
        self.told.iter().map(|(_, event)| event.is.condition).collect()
    }
}

#[test]
fn five_wrong_answers_cause_one_warning_that_ends_after_an_hour_or_five_intervals() {
    for (interval_s, quiet_s) in [(10, 3_600), (60, 3_600), (300, 3_600), (1_800, 9_000)] {
        let mut scene = Scene::new(&["a"], interval_s, PEOPLE);
        scene.is_broken = true;
        scene.probe('+', 19);
        assert_eq!(scene.conditions(), []);
        assert!(!scene.play.row(scene.second, "a", "web").overall.is_unstable());

        scene.probe('+', 21);
        let last_wrong_at = scene.second - interval_s;
        let warning = &scene.told[0].1;
        assert!(warning.text.starts_with(WARNING), "{}", warning.text);
        let row = scene.play.row(scene.second, "a", "web");
        assert!(row.overall.is_unstable() && WARNING.ends_with(&row.wrong_answers.unwrap()));

        scene.is_broken = false;
        scene.probe('+', (quiet_s + 600) / interval_s + 1);
        assert_eq!(scene.conditions(), [Condition::Flapping, Condition::Fine], "{interval_s}");
        let (second, all_clear) = &scene.told[1];
        assert!((quiet_s..quiet_s + 40).contains(&(second - last_wrong_at)), "{interval_s}");
        assert!(!all_clear.text.contains("all along"), "{}", all_clear.text);
        assert!(!scene.play.row(scene.second, "a", "web").overall.is_unstable());
    }
}

#[test]
fn the_warning_blames_no_site() {
    let mut scene = Scene::new(&["a", "b", "c"], 10, PEOPLE);
    scene.break_server();
    assert_eq!(scene.conditions(), [Condition::Flapping]);
    assert!(scene.told[0].1.text.starts_with(WARNING), "{}", scene.told[0].1.text);
}

#[test]
fn restarts_neither_end_nor_repeat_the_warning() {
    for interval_s in [10, 60, 300, 1_800] {
        let mut scene = Scene::new(&["a"], interval_s, PEOPLE);
        scene.break_server();
        for probes in [3, 5, 7_200 / interval_s + 2] {
            scene.restart_manager();
            scene.probe('+', probes);
            // The agent restarts too, finds the server at its first try, and counts from scratch.
            scene.successes = 3;
            scene.probe('+', probes);
        }
        scene.second += 7_200;
        scene.restart_manager();
        scene.successes = 2;
        scene.probe('+', 40);
        assert_eq!(scene.conditions(), [Condition::Flapping], "{interval_s}");

        scene.is_broken = false;
        scene.restart_manager();
        scene.probe('+', 3_600 / interval_s + 9);
        assert_eq!(scene.conditions(), [Condition::Flapping, Condition::Fine], "{interval_s}");
    }
}

#[test]
fn wrong_answers_in_a_silence_cause_no_warning() {
    let mut scene = Scene::new(&["a"], 10, PEOPLE);
    scene.play.muted = Some(Cause::Silence);
    scene.break_server();
    scene.is_broken = false;
    scene.probe('+', 70);
    scene.play.muted = None;
    scene.probe('+', 10);
    assert_eq!(scene.conditions(), []);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn every_other_alert_comes_at_the_same_time_as_without_the_warning() {
    let outages: &[(char, u64)] =
        &[('w', 4), ('+', 90), ('w', 16), ('+', 90), ('w', 30), ('+', 400)];
    let repeats = &[('w', 16), ('+', 70)].repeat(3)[..];
    let slow = &[('s', 20), ('+', 60), ('w', 8), ('s', 20), ('+', 60)];
    for interval_s in [10, 60, 300] {
        for receiver in [PEOPLE, WITH_SLOW, PAGER] {
            for steps in [outages, repeats, slow] {
                let [healthy, broken] = [false, true].map(|is_broken| {
                    let mut scene = Scene::new(&["a"], interval_s, receiver);
                    scene.is_broken = is_broken;
                    scene.probe('+', 30);
                    assert_eq!(scene.told.len(), usize::from(is_broken));
                    for &(letter, count) in steps {
                        scene.probe(letter, count.min(3_600 / interval_s + 20));
                    }
                    let mut alerts = Vec::new();
                    for (second, event) in scene.told {
                        assert!(!event.text.contains("not reported"), "{}", event.text);
                        if event.is.condition != Condition::Flapping {
                            alerts.push((
                                second,
                                event.is,
                                event.lasted().filter(|_| event.is.is_fine()),
                            ));
                        }
                    }
                    alerts
                });
                assert!(!healthy.is_empty());
                assert_eq!(broken, healthy, "{interval_s} {receiver} {steps:?}");
            }
        }
    }
}

#[test]
fn people_are_told_when_short_outages_begin_to_be_left_out() {
    let mut scene = Scene::new(&["a"], 10, PEOPLE);
    scene.break_server();
    for _ in 0..6 {
        scene.probe('w', 8);
        scene.probe('+', 70);
    }
    let notices = scene.told.iter().filter(|(_, event)| event.text.contains("not reported"));
    assert_eq!(notices.count(), 1);
}

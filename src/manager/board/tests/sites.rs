//! Tests what is announced about a site's outages, and which targets are ambiguous between networks.

use super::*;
use crate::base::units::Family;
use crate::manager::board::conditions::{AlertSource, BoardView};
use crate::manager::evaluate::site::{SiteCause, Verdict};
use crate::manager::gate::Rule;
use crate::model::line::{LineAddresses, LineEvidence, LineQuality, LossPlace};
use crate::model::maintenance::Span;
use crate::model::record::ClockDetail;
use crate::model::symptom::{Grade, LineCondition, Symptom, SymptomRecord};
use crate::model::{Doubt, Id, PathEvidence, PathFault, PathState};

const MANAGER: &str = "192.168.1.5";
const GUESSING: Option<PathState> = Some(PathState {
    router: None,
    unresolved: None,
    unrouted: false,
    lan: None,
    line: None,
    guessing: true,
    overruled: false,
    doubt: None,
});

fn origin(agent: &str) -> Origin {
    Origin::new(agent.parse().unwrap(), MANAGER.parse().unwrap(), None)
}

fn line_down(since: u64, evidence: PathEvidence) -> PathState {
    let line = Some(PathFault { since: at(since), evidence });
    PathState { line, guessing: evidence == PathEvidence::Guess, ..PathState::default() }
}

impl Play {
    /// Gives the targets these addresses, in fleet file order.
    fn at_addresses(mut self, hosts: &[&str]) -> Play {
        for (target, host) in self.fleet.targets.iter_mut().zip(hosts) {
            target.address = format!("{host}:80").parse().unwrap();
        }
        self.show(0);
        self
    }

    /// Changes the state of an agent's link.
    fn change_link(&mut self, agent: &str, second: u64, change: impl FnOnce(&mut LinkState)) {
        let known = &self.board.agents[self.board.agents.find(&name(agent)).unwrap()];
        let mut link = known.link.clone().unwrap();
        change(&mut link);
        self.board.set_link(&name(agent), link, at(second));
        self.settle(second);
    }

    fn locate(&mut self, agent: &str, address: &str) {
        self.change_link(agent, 0, |link| link.origin = Some(origin(address)));
    }

    /// The manager last hears from the agent at second 100, and notices that 30 seconds later.
    fn lose(&mut self, agent: &str) {
        self.change_link(agent, 130, |link| {
            link.connected = false;
            link.since = at(130);
            link.last_seen = Some(at(100));
            link.last_error = "no response".to_string();
        });
    }

    /// The agent reconnects at second 290, with this many records to deliver in `epoch`.
    fn regain(&mut self, agent: &str, epoch: Epoch, backlog: u64, path: Option<PathState>) {
        let backlog_end = Some((epoch, self.seq + backlog));
        self.change_link(agent, 290, |link| {
            *link = LinkState {
                connected: true,
                since: at(290),
                to_fetch: backlog,
                id: link.id,
                origin: link.origin,
                backlog_end,
                path,
                ..LinkState::default()
            };
        });
    }

    /// Delivers a record from second `made` at second `now`.
    fn deliver(&mut self, epoch: Epoch, made: u64, body: Body, now: u64) {
        self.seq += 1;
        let record = Record { seq: self.seq, at: at(made), body };
        self.board.record(&name("a"), epoch, &record, |at| at, at(now));
        self.settle(now);
    }

    /// Returns the events about agent `a` since the last call.
    fn about_agent(&mut self) -> Vec<String> {
        let events = std::mem::take(&mut self.board.events)
            .after(0)
            .into_iter()
            .map(|event| event.text.clone());
        events
            .filter(|text| {
                ["agent a ", "a is back", " at a is ", " at a was "]
                    .iter()
                    .any(|words| text.contains(words))
            })
            .collect()
    }
}

fn answer(second: u64) -> Body {
    record(0, second, "web", 1_000, None).body
}

fn path_record(path: PathState) -> Body {
    Body::Clock { boot: "one".into(), up_ms: 0, detail: ClockDetail::Path(path) }
}

/// Returns a board whose agent `a` has probed `web` at `host` until it was lost.
fn lost_branch(agents: &[&str], host: &str) -> Play {
    let mut play = Play::new(agents, &["web"], MAJORITY).only("web", "a").at_addresses(&[host]);
    play.locate("a", "198.51.100.2");
    play.deliver(E, 0, Body::Clock { boot: "one".into(), up_ms: 0, detail: ClockDetail::Set }, 0);
    play.rows(80, "a", "+ + +");
    play.lose("a");
    play.about_agent();
    play
}

#[test]
fn a_return_is_announced_with_its_cause_and_its_real_length() {
    let mut play = lost_branch(&["a"], "10.0.0.7");
    play.regain("a", E, 4, Some(PathState::default()));
    play.deliver(E, 110, answer(110), 290);
    play.deliver(E, 130, path_record(line_down(102, PathEvidence::Provider)), 290);
    assert_eq!(play.about_agent(), [""; 0]);
    play.deliver(E, 280, path_record(PathState::default()), 291);
    play.deliver(E, 285, answer(285), 291);
    assert_eq!(
        play.about_agent(),
        ["Internet at a was down for 2 min 58 s; the router answered, the provider did not"]
    );
    assert_eq!(play.board.take_unexplained_absence(&name("a")), None);
}

#[test]
fn a_restart_is_attributed_to_the_host_or_the_agent() {
    for (boot, cause) in [
        ("two", ": power cut or reboot; the agent's host was off or rebooting"),
        ("one", "; the agent was stopped"),
    ] {
        let mut play = lost_branch(&["a"], "10.0.0.7");
        play.regain("a", Epoch(2), 3, None);
        play.deliver(Epoch(2), 288, Body::Start { version: String::new() }, 290);
        play.deliver(
            Epoch(2),
            288,
            Body::Clock { boot: boot.into(), up_ms: 9_000, detail: ClockDetail::Set },
            290,
        );
        play.deliver(Epoch(2), 289, answer(289), 290);
        assert_eq!(play.about_agent(), [format!("a is back after 3 min 8 s{cause} for 3 min 8 s")]);
    }
}

#[test]
fn a_replaced_machine_is_neither_a_reboot_nor_a_restart() {
    for boot in ["two", "one"] {
        let mut play = lost_branch(&["a"], "10.0.0.7");
        play.change_link("a", 130, |link| link.id = Some(Id(1)));
        play.change_link("a", 290, |link| link.id = Some(Id(2)));
        play.regain("a", Epoch(2), 3, None);
        play.deliver(Epoch(2), 288, Body::Start { version: String::new() }, 290);
        play.deliver(
            Epoch(2),
            288,
            Body::Clock { boot: boot.into(), up_ms: 9_000, detail: ClockDetail::Set },
            290,
        );
        play.deliver(Epoch(2), 289, answer(289), 290);
        assert_eq!(play.about_agent(), ["a is back after 3 min 8 s; the cause is not known"]);
    }
}

#[test]
fn a_slow_backlog_delays_the_return_only_briefly() {
    let mut play = lost_branch(&["a"], "10.0.0.7");
    play.regain("a", E, 3, Some(PathState::default()));
    play.deliver(E, 110, answer(110), 305);
    assert_eq!(play.about_agent(), ["a is back after 3 min 10 s"]);
    play.deliver(E, 130, path_record(line_down(102, PathEvidence::Provider)), 400);
    play.deliver(E, 280, path_record(PathState::default()), 400);
    assert!(play.about_agent()[0].starts_with("agent a has caught up: its line was down"));
}

#[test]
fn an_absence_without_a_recorded_cause_counts_only_if_the_site_is_the_sole_suspect() {
    let nothing: fn(&mut Play) = |_| {};
    for (what, host, path, meanwhile, is_outage) in [
        ("it can't measure its line", "10.0.0.7", GUESSING, nothing, true),
        ("an older agent", "10.0.0.7", None, nothing, true),
        ("it measured its line", "10.0.0.7", Some(PathState::default()), nothing, false),
        ("a public target answered", "203.0.113.7", None, nothing, false),
        ("the manager slept", "10.0.0.7", GUESSING, |play| play.board.agents.wake(at(200)), false),
        ("all agents were lost", "10.0.0.7", GUESSING, |play| play.lose("b"), false),
    ] {
        let mut play = lost_branch(&["a", "b"], host);
        meanwhile(&mut play);
        play.regain("a", E, 18, path);
        for second in (110..290).step_by(10) {
            play.deliver(E, second, answer(second), 290);
        }
        let expected = is_outage.then_some(Span { from: at(100), until: at(290) });
        assert_eq!(play.board.take_unexplained_absence(&name("a")), expected, "{what}");
        let text = if is_outage {
            "a is back after 3 min 10 s; the cause is not known"
        } else {
            "a is back after 3 min 10 s"
        };
        assert_eq!(play.about_agent(), [text], "{what}");
    }
}

#[test]
fn an_agent_that_neither_delivered_nor_probed_was_down() {
    let mut play = lost_branch(&["a"], "10.0.0.7");
    play.regain("a", E, 1, Some(PathState::default()));
    play.deliver(E, 289, answer(289), 290);
    assert_eq!(play.about_agent(), ["a is back after 3 min 10 s; the cause is not known"]);
}

#[test]
fn an_absence_is_evaluated_only_when_the_records_have_reached_the_latest_results() {
    for (what, first_probe, expected) in [
        ("it kept probing", 110, "a is back after 3 min 10 s"),
        ("it slept", 280, "a is back after 3 min 10 s; the cause is not known"),
    ] {
        let mut play = lost_branch(&["a"], "10.0.0.7");
        let backlog: Vec<u64> = (first_probe..290).step_by(10).collect();
        let count = backlog.len() as u64;
        play.regain("a", E, count, Some(PathState::default()));
        // The agent has one more result, which it had not written yet when it connected.
        let latest = TargetNow {
            target: name("web"),
            address: "10.0.0.7:80".parse().unwrap(),
            ok: true,
            at: at(290),
            us: 1_000,
            since: at(80),
            failure: None,
        };
        play.board.apply_latest_results(&name("a"), E, play.seq + count + 1, &[latest], at(290));
        for second in backlog.into_iter().chain([290]) {
            play.deliver(E, second, answer(second), 290);
        }
        assert_eq!(play.about_agent(), [expected], "{what}");
    }
}

#[test]
fn a_connected_agent_names_the_part_of_its_network_that_is_down() {
    let mut play = Play::new(&["a"], &["web"], MAJORITY);
    play.rows(10, "a", "+ o");
    play.about_agent();
    let down = line_down(20, PathEvidence::Provider);
    play.change_link("a", 25, |link| (link.offline, link.path) = (Some(at(20)), Some(down)));
    play.deliver(E, 25, path_record(down), 25);
    play.change_link("a", 60, |link| (link.offline, link.path) = (Some(Wall(0)), None));
    let evidence = "the router answered, the provider did not";
    assert_eq!(
        play.about_agent(),
        [
            format!("Internet at a is down; {evidence}; no answer from web"),
            format!("Internet at a was down for 40 s; {evidence}"),
        ]
    );
}

#[test]
fn a_manager_without_a_line_to_watch_is_not_said_to_be_guessing() {
    for (agent, own_address, prober, expected) in [
        ("local", "192.168.1.5", "local", true),
        ("local", "203.0.113.99", "local", false),
        ("local", "192.168.1.5", "b", false),
        ("a", "203.0.113.99", "a", true),
    ] {
        let mut play = Play::new(&[agent, "b"], &["web"], MAJORITY).only("web", prober);
        let addresses = LineAddresses { lan: own_address.parse().ok(), ..LineAddresses::default() };
        let evidence = LineEvidence::Addresses(addresses);
        let body = Body::Clock {
            boot: "one".into(),
            up_ms: 0,
            detail: ClockDetail::Line { path: PathState::default(), evidence },
        };
        play.board.record(&name(agent), E, &Record { seq: 1, at: at(1), body }, |at| at, at(1));
        play.change_link(agent, 2, |link| link.path = GUESSING);
        let is_guessing = play.board.snapshot(at(2)).agents[0].is_guessing;
        assert_eq!(is_guessing, expected, "{agent} at {own_address}, probed by {prober}");
    }
}

#[test]
fn the_loss_of_a_target_is_neither_averaged_over_sites_nor_put_down_to_one() {
    let mut play = Play::new(&["a", "b", "c"], &["web"], MAJORITY);
    for round in 0..10 {
        for agent in ["a", "b", "c"] {
            let is_lost = agent == "b" && round % 5 == 4;
            play.sees(10 * round, agent, "web", if is_lost { 1_001_000 } else { 1_000 }, None);
        }
    }
    let snapshot = play.board.snapshot(at(90));
    assert_eq!(snapshot.targets()[0].loss.short_percent().unwrap(), "20%");
    let notes: Vec<_> = snapshot.agents.iter().map(AgentStatus::describe_loss).collect();
    assert_eq!(notes, [None, None, None]);
}

/// Returns a board on which agent `a` has doubted its line since second 40, and has failed to reach its
/// two targets from then on. `rows` are the results of agent `b` at `address`, from second 10 on.
fn doubting_agent(address: &str, rows: &str, manager: bool, family: Family) -> Play {
    let mut play = Play::new(&["a", "b"], &["crm", "www"], MAJORITY)
        .at_addresses(&["192.0.2.1", "198.18.0.1"]);
    play.locate("a", "10.1.0.2");
    play.locate("b", address);
    let networks = 2 + u64::from(manager);
    let doubt = Some(Doubt { since: at(40), family, networks, manager, evidence: None });
    let path = PathState { doubt, ..PathState::default() };
    for (second, elsewhere) in (10..).step_by(10).zip(rows.split(' ')) {
        play.rows(second, "b", elsewhere);
        if second == 40 {
            play.deliver(E, second, path_record(path), second);
            play.change_link("a", second, |link| {
                (link.offline, link.path) = (Some(Wall(0)), Some(path))
            });
        }
        play.rows(second, "a", if second < 40 { "++" } else { "xx" });
    }
    play
}

#[test]
fn a_doubt_is_the_sites_outage_only_if_another_place_reaches_the_targets() {
    let reached = "++ ++ ++ ++ ++ ++ ++ ++ ++ ++ ++";
    let failed = "++ ++ ++ xx xx xx xx xx xx xx xx";
    for (what, address, rows, manager, is_line) in [
        ("the manager is lost too", "10.2.0.2", reached, true, true),
        ("the manager's port stays open", "10.2.0.2", reached, false, true),
        ("they share a LAN", "10.1.0.3", reached, true, false),
        ("the targets are down", "10.2.0.2", failed, false, false),
    ] {
        let mut play = doubting_agent(address, rows, manager, Family::Any);
        let verdicts = play.board.take_changed_verdicts(&name("a"));
        assert_eq!(verdicts, Some(vec![Verdict::new(at(40), is_line)]), "{what}");
        let snapshot = play.board.snapshot(at(110));
        assert_eq!(snapshot.agents[0].uplink_down, is_line.then_some(at(40)), "{what}");
        let seen = snapshot.rows.iter().filter(|row| row.agent == name("a")).map(|row| row.state);
        let expected = if is_line { State::Unknown } else { State::Down };
        assert_eq!(seen.collect::<Vec<_>>(), [expected; 2], "{what}");
    }
}

#[test]
fn a_doubt_is_not_settled_until_the_backlog_of_a_witness_has_arrived() {
    for (failure, is_line) in [(None, true), (Some("connect: timed out"), false)] {
        let mut play = doubting_agent("10.2.0.2", "++ ++ ++ .. .. .. ..", false, Family::Any);
        let mut backlog = Vec::new();
        for second in (40..=80).step_by(10) {
            for target in ["crm", "www"] {
                play.seq += 1;
                backlog.push(record(
                    play.seq,
                    second,
                    target,
                    1_000,
                    failure.filter(|_| second < 80),
                ));
            }
        }

        // The latest results arrive first, and don't show what the witness saw in the meantime.
        let latest =
            [("crm", "192.0.2.1:80"), ("www", "198.18.0.1:80")].map(|(target, address)| {
                TargetNow {
                    target: name(target),
                    address: address.parse().unwrap(),
                    ok: true,
                    at: at(80),
                    us: 1_000,
                    since: at(if is_line { 10 } else { 80 }),
                    failure: None,
                }
            });
        play.board.apply_latest_results(&name("b"), E, play.seq, &latest, at(80));
        play.settle(80);
        assert_eq!(play.board.take_changed_verdicts(&name("a")), None, "{failure:?}");

        for record in &backlog {
            play.board.record(&name("b"), E, record, |at| at, at(82));
        }
        play.settle(82);
        let expected = vec![Verdict::new(at(40), is_line)];
        assert_eq!(play.board.take_changed_verdicts(&name("a")), Some(expected), "{failure:?}");
    }
}

#[test]
fn a_dead_family_is_named_and_excuses_only_its_own_addresses() {
    let rows = "++ ++ ++ ++ ++ ++ ++ ++ ++ ++ ++";
    let mut play = doubting_agent("10.2.0.2", rows, false, Family::V4);
    let events = play.about_agent();
    assert!(events.last().unwrap().contains("IPv4 at a is down"), "{events:?}");

    let mut play = doubting_agent("10.2.0.2", rows, false, Family::V6);
    play.board.restore_verdicts(&name("a"), &[Verdict::new(at(40), true)]);
    play.settle(111);
    let snapshot = play.board.snapshot(at(111));
    assert_eq!(snapshot.rows.iter().filter(|row| row.state == State::Down).count(), 2);
}

#[test]
fn witnesses_are_awaited_only_until_a_doubt_is_settled() {
    for (rows, is_awaited) in
        [("++ ++ ++", false), ("++ ++ ++ ++ ++", true), (&"++ ".repeat(10), false)]
    {
        let play = doubting_agent("10.2.0.2", rows.trim_end(), false, Family::Any);
        assert_eq!(play.board.awaited_agents().contains(&name("b")), is_awaited, "{rows}");
    }
}

#[test]
fn only_the_agents_of_a_parent_are_awaited_and_only_while_an_outage_waits() {
    let play = Play::new(&["a", "b", "c"], &["db", "router", "web"], MAJORITY);
    let mut play = play.only("db", "a").only("router", "b").depends("db", &["router"]);
    play.one(10, "b", "router", true);
    for (second, awaited) in [(10, vec![]), (20, vec![]), (21, vec![]), (22, vec![name("b")])] {
        play.one(second, "a", "db", second == 10);
        assert_eq!(Vec::from_iter(play.board.awaited_agents()), awaited, "{second}");
    }
    play.one(23, "b", "router", true);
    play.one(30, "a", "db", false);
    assert_eq!(play.announced(), ["db down at a: connect: timed out"]);
    assert!(play.board.awaited_agents().is_empty());
}

impl Play {
    /// The manager is killed at second `from`, and starts again at `until` with its saved state.
    fn stop_between(&mut self, from: u64, until: u64) {
        self.settle(from);
        self.restart(until);
    }

    /// The same if the last contact that it has saved was at second 100.
    fn stop_after_contact(&mut self, (from, until): (u64, u64), was_away: bool) {
        self.settle(from);
        self.restart_with(until, &[], |agent| {
            agent.last_contact = Some(at(100));
            agent.was_away = was_away;
        });
    }

    /// Agent `a` connects at second 205, and delivers a doubt from second 100 to 200. It has lost the
    /// manager and its two targets.
    fn deliver_cut(&mut self) {
        self.link("a", 205, true);
        self.change_link("a", 205, |link| link.origin = Some(origin("198.51.100.2")));
        let evidence = Some(PathEvidence::Networks);
        let doubt =
            Doubt { since: at(100), family: Family::Any, networks: 3, manager: true, evidence };
        let mut bodies =
            vec![(115, path_record(PathState { doubt: Some(doubt), ..PathState::default() }))];
        bodies.push((200, path_record(PathState::default())));
        for second in (80..=200).step_by(10) {
            let failure = (100..200).contains(&second).then_some("connect: timed out");
            for target in ["crm", "www"] {
                bodies.push((second, record(0, second, target, 1_000, failure).body));
            }
        }
        bodies.sort_by_key(|(second, _)| *second);
        for (second, body) in bodies {
            self.seq += 1;
            let record = Record { seq: self.seq, at: at(second), body };
            self.board.record(&name("a"), E, &record, |at| at, at(205));
        }
        self.settle(205);
    }

    fn causes(&self, agent: &str) -> Vec<SiteCause> {
        let timeline = self.board.site_timeline(&name(agent)).unwrap();
        timeline.outages.iter().map(|outage| outage.cause).collect()
    }

    fn record_from(&mut self, agent: &str, second: u64, body: Body) {
        self.seq += 1;
        let record = Record { seq: self.seq, at: at(second), body };
        self.board.record(&name(agent), E, &record, |at| at, at(second));
        self.settle(second);
    }
}

fn two_websites(agents: &[&str]) -> Play {
    let play = Play::new(agents, &["crm", "www"], MAJORITY).only("crm", "a").only("www", "a");
    play.at_addresses(&["192.0.2.1", "198.18.0.1"])
}

#[test]
fn the_manager_is_a_far_end_if_it_was_running_for_most_of_a_doubt() {
    for (stops, expected) in [
        (&[][..], &[SiteCause::Line][..]),
        (&[(135, 137)], &[SiteCause::Line]),
        (&[(90, 145)], &[SiteCause::Line]),
        (&[(110, 112), (150, 152), (190, 192)], &[SiteCause::Line]),
        (&[(90, 155)], &[]),
        (&[(145, 204)], &[]),
        (&[(100, 130), (140, 170)], &[]),
    ] {
        let mut play = two_websites(&["a"]);
        stops.iter().for_each(|(from, until)| play.stop_between(*from, *until));
        play.deliver_cut();
        assert_eq!(play.causes("a"), expected, "{stops:?}");
    }
}

#[test]
fn a_witness_that_missed_the_start_of_a_doubt_testifies_about_the_rest() {
    // The stopped manager is no far end, so only the witness can confirm the cut.
    for (what, resumed, rows, is_line) in [
        ("it reaches the targets", 160, "++ ++ ++ ++ ++", true),
        ("they are down for it too", 160, "xx xx xx xx ++", false),
        ("they may have just returned", 192, "++ ++", false),
    ] {
        let mut play = Play::new(&["a", "b"], &["crm", "www"], MAJORITY)
            .at_addresses(&["192.0.2.1", "198.18.0.1"]);
        play.stop_between(90, 155);
        play.link("b", resumed, true);
        play.locate("b", "10.2.0.2");
        play.rows(resumed, "b", rows);
        play.deliver_cut();
        let verdicts = play.board.take_changed_verdicts(&name("a"));
        assert_eq!(verdicts, Some(vec![Verdict::new(at(100), is_line)]), "{what}");
    }
}

#[test]
fn after_a_restart_a_doubt_waits_for_a_witness_that_may_still_reconnect() {
    for (what, address, settled_at, is_line) in [
        ("it is at another place", Some("10.2.0.2"), 210, true),
        ("it is at the same place", Some("198.51.100.2"), 210, false),
        ("it counts as away after a minute", None, 216, false),
    ] {
        let mut play = Play::new(&["a", "b"], &["crm", "www"], MAJORITY)
            .at_addresses(&["192.0.2.1", "198.18.0.1"]);
        play.stop_between(90, 155);
        let unconnected = LinkState { since: at(155), ..LinkState::default() };
        play.board.set_link(&name("b"), unconnected, at(155));
        play.rows(160, "b", "++ ++ ++ ++ ++");
        play.deliver_cut();
        let verdict = (205..300).find_map(|second| {
            if let (210, Some(address)) = (second, address) {
                play.change_link("b", second, |link| {
                    link.connected = true;
                    link.since = at(second);
                    link.origin = Some(origin(address));
                });
            }
            play.settle(second);
            Some((second, play.board.take_changed_verdicts(&name("a"))?))
        });
        assert_eq!(verdict, Some((settled_at, vec![Verdict::new(at(100), is_line)])), "{what}");
    }
}

#[test]
fn a_quick_restart_does_not_turn_a_disproved_doubt_into_an_outage_of_the_line() {
    let mut play = two_websites(&["a"]);
    play.settle(135);
    play.restart_with(137, &[], |agent| agent.verdicts = vec![Verdict::new(at(100), false)]);
    play.link("a", 140, true);
    // The agent has added the manager to its doubt, because that refused a connection.
    let evidence = Some(PathEvidence::Networks);
    let doubt = Doubt { since: at(100), family: Family::Any, networks: 3, manager: true, evidence };
    play.deliver(
        E,
        136,
        path_record(PathState { doubt: Some(doubt), ..PathState::default() }),
        140,
    );
    assert_eq!(play.causes("a"), []);
}

#[test]
fn a_site_that_was_cut_off_together_with_the_manager_has_an_outage_of_unknown_cause() {
    let mut play = two_websites(&["a", "local"]);
    play.record_from("local", 115, path_record(line_down(100, PathEvidence::Provider)));
    play.record_from("local", 200, path_record(PathState::default()));
    play.deliver_cut();
    assert_eq!(play.causes("a"), [SiteCause::Unknown]);
    assert_eq!(play.board.ended(&name("www")), []);
}

#[test]
fn a_ping_target_that_answers_is_not_among_the_lost_far_ends() {
    let mut play = two_websites(&["a", "b"]);
    play.fleet.targets[0] = "crm ping://192.0.2.1".parse().unwrap();
    play.show(0);
    play.locate("a", "10.1.0.2");
    play.locate("b", "10.2.0.2");
    play.rows(30, "a", "++ +x");
    let doubt =
        Doubt { since: at(40), family: Family::Any, networks: 2, manager: true, evidence: None };
    play.deliver(E, 45, path_record(PathState { doubt: Some(doubt), ..PathState::default() }), 45);
    play.rows(40, "b", "+. +. +.");
    assert_eq!(
        play.board.take_changed_verdicts(&name("a")),
        Some(vec![Verdict::new(at(40), false)])
    );
}

#[test]
fn a_quick_restart_of_the_manager_does_not_explain_a_long_absence() {
    for (what, stop, was_away, is_outage) in [
        ("during the absence", (200, 202), true, true),
        ("before it was noticed", (120, 122), false, true),
        ("a long stop", (135, 280), true, false),
        ("the last contact was not saved", (280, 282), false, false),
    ] {
        let mut play = lost_branch(&["a"], "10.0.0.7");
        play.stop_after_contact(stop, was_away);
        play.link("a", stop.1, false);
        play.regain("a", E, 18, GUESSING);
        for second in (110..290).step_by(10) {
            play.deliver(E, second, answer(second), 290);
        }
        let expected = is_outage.then_some(Span { from: at(100), until: at(290) });
        assert_eq!(play.board.take_unexplained_absence(&name("a")), expected, "{what}");
    }
}

#[test]
fn a_late_return_counts_from_the_managers_start_if_the_last_contact_was_not_saved() {
    for (what, stop, is_outage) in [
        ("a quick restart", (160, 162), true),
        ("a return within a minute", (240, 242), false),
        ("a long stop", (101, 220), false),
    ] {
        let mut play = lost_branch(&["a"], "10.0.0.7");
        play.stop_after_contact(stop, false);
        play.link("a", stop.1, false);
        play.regain("a", E, 18, GUESSING);
        for second in (110..290).step_by(10) {
            play.deliver(E, second, answer(second), 290);
        }
        let expected = is_outage.then_some(Span { from: at(stop.1), until: at(290) });
        assert_eq!(play.board.take_unexplained_absence(&name("a")), expected, "{what}");
    }
}

#[test]
fn a_restart_of_the_agent_does_not_explain_the_absence_that_follows_it() {
    for (started, expected) in [(160, SiteCause::Unknown), (275, SiteCause::Agent)] {
        let mut play = lost_branch(&["a"], "10.0.0.7");
        play.regain("a", Epoch(2), 2, GUESSING);
        play.deliver(Epoch(2), started, Body::Start { version: String::new() }, 290);
        play.deliver(
            Epoch(2),
            started,
            Body::Clock { boot: "one".into(), up_ms: 0, detail: ClockDetail::Set },
            290,
        );
        assert_eq!(play.causes("a"), [expected], "{started}");
    }
}

#[test]
fn the_time_away_counts_from_the_last_contact_before_a_restart() {
    let mut play = lost_branch(&["a"], "10.0.0.7");
    play.stop_after_contact((1000, 1002), true);
    play.board.set_link(
        &name("a"),
        LinkState { since: at(1002), ..LinkState::default() },
        at(1002),
    );
    play.settle(1025);
    assert_eq!(play.board.snapshot(at(1025)).agents[0].notes(at(1025)), ["no contact for 15m"]);
    assert_eq!(play.board.agents[AgentNo(0)].announced.since(Condition::Away), Some(at(100)));
}

/// Returns the record of a minute of a line that may have been degraded since second 60.
fn quality(degraded: bool, place: LossPlace) -> Body {
    let degraded = degraded.then_some(at(60));
    let lost = if degraded.is_some() { 10 } else { 0 };
    let quality =
        LineQuality { ms: 60_000, sent: 30, lost, degraded, place, ..LineQuality::default() };
    let evidence = LineEvidence::Quality(quality.into());
    Body::Clock {
        boot: "one".into(),
        up_ms: 0,
        detail: ClockDetail::Line { path: PathState::default(), evidence },
    }
}

#[test]
fn loss_on_the_path_to_the_manager_waits_for_the_manager_to_measure_its_own_line() {
    for (other, is_shared, place, expected) in [
        ("local", true, LossPlace::ManagerPath, None),
        ("local", false, LossPlace::ManagerPath, Some(180)),
        ("local", true, LossPlace::Line, Some(120)),
        ("b", false, LossPlace::ManagerPath, Some(120)),
    ] {
        let mut play = two_websites(&["a", other]);
        play.record_from("a", 120, quality(true, place));

        let announced_at = (120..240).find(|&second| {
            if second == 150 {
                play.record_from(other, second, quality(is_shared, LossPlace::Line));
            }
            play.settle(second);
            play.board.agents[AgentNo(0)].site.line.is(Condition::SeverelyDegraded)
        });

        assert_eq!(announced_at, expected, "{other} {is_shared} {place:?}");
    }
}

#[test]
fn loss_on_the_path_to_the_manager_is_no_incident_of_the_site_while_the_managers_line_shares_it() {
    for (what, own_until, place, expected) in [
        ("the manager's line is lossy", 2000, LossPlace::ManagerPath, 0),
        ("it is fine", 0, LossPlace::ManagerPath, 1),
        ("it has long recovered", 300, LossPlace::ManagerPath, 1),
        ("the site's own router shares the loss", 2000, LossPlace::Line, 1),
    ] {
        let mut play = two_websites(&["a", "local"]);
        for second in (120..1500).step_by(60) {
            play.record_from("local", second, quality(second < own_until, LossPlace::Line));
            play.record_from("a", second, quality(true, place));
        }
        let events = play.announced().join("; ");
        let degraded = &play.board.site_timeline(&name("a")).unwrap().degraded;
        assert_eq!(degraded.len(), expected, "{what}: {events}");
    }
}

/// Returns the record of the minute before `second`, on a line that has had `symptom` since second 60.
fn poor_minute(symptom: Symptom, place: LossPlace, second: u64) -> Body {
    let condition = LineCondition { symptom, place, is_beyond_provider: false, grade: Grade::Mild };
    let mut quality = LineQuality { ms: 60_000, sent: 30, ..LineQuality::default() };
    quality.symptoms[symptom] = Some(SymptomRecord {
        condition,
        began_ms_ago: 1000 * (second - 60),
        seen_ms_ago: 0,
        amount: 5,
    });
    let evidence = LineEvidence::Quality(quality.into());
    Body::Clock {
        boot: "one".into(),
        up_ms: 0,
        detail: ClockDetail::Line { path: PathState::default(), evidence },
    }
}

#[test]
fn the_managers_line_explains_the_same_symptom_and_no_other() {
    for own in Symptom::ALL {
        for symptom in Symptom::ALL {
            let mut play = two_websites(&["a", "local"]);
            for second in (360..900).step_by(60) {
                play.record_from("local", second, poor_minute(own, LossPlace::Line, second));
                play.record_from("a", second, poor_minute(symptom, LossPlace::ManagerPath, second));
                play.settle(second);
            }
            let is_announced = play.board.agents[AgentNo(0)].site.mild.open_since.is_some();
            let periods = play.board.site_timeline(&name("a")).unwrap().degraded.clone();
            let counts = own != symptom;
            assert_eq!(
                (is_announced, periods.len()),
                (counts, usize::from(counts)),
                "{own:?} {symptom:?}"
            );
        }
    }
}

#[test]
fn a_job_that_misses_its_turn_just_after_a_power_cut_is_announced_at_once() {
    let mut play = lost_branch(&["a"], "10.0.0.7");
    play.fleet.targets.push("backup heartbeat:10s".parse().unwrap());
    play.fleet.targets[1].agents = Some(vec![name("a")]);
    play.show(130);
    play.regain("a", Epoch(2), 3, None);
    play.deliver(Epoch(2), 288, Body::Start { version: String::new() }, 290);
    play.deliver(
        Epoch(2),
        288,
        Body::Clock { boot: "two".into(), up_ms: 9_000, detail: ClockDetail::Set },
        290,
    );
    for second in (290..=330).step_by(10) {
        for target in ["backup", "web"] {
            let body = record(0, second, target, 0, Some("timed out")).body;
            play.deliver(Epoch(2), second, body, second);
        }
    }
    let mut events = play.announced();
    events.retain(|event| event.contains(" down at "));
    assert_eq!(events, ["backup down at a: timed out"]);
}

#[test]
fn only_different_places_that_vanish_together_suggest_a_new_address() {
    for (second_address, is_held) in [("198.51.100.9", true), ("203.0.113.9", false)] {
        let mut play = Play::new(&["a", "b"], &["web"], MAJORITY);
        for (agent, address) in [("a", "203.0.113.9"), ("b", second_address)] {
            play.locate(agent, address);
            play.change_link(agent, 100, |link| link.last_seen = Some(at(100)));
        }
        play.lose("a");
        play.lose("b");
        let view = BoardView { board: &play.board, now: at(130) };
        let verdict = view.verdict(&Subject::Agent(name("b")), &Selection::default());
        assert_eq!(verdict.is_held_by(Rule::NewAddress), is_held, "{verdict:?}");
    }
}

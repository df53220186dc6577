//! Scripted tests: each changes the states of targets and agents and lists the expected alerts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::*;
use crate::base::error::{Error, ErrorKind};
use crate::base::json::{self, Field};
use crate::fleet::{Catalogue, KeyRule, parse_fleet};
use crate::manager::board::{BlindSpot, SiteReach, Visibility, VisibleTrouble, Wording};
use crate::manager::evaluate::blindness::Blindness;
use crate::manager::gate::{self, Facts, Notified};
use crate::model::alert::{Condition, PayloadFormat, TimedCondition};
use crate::model::maintenance::Span;
use crate::net::delivery::{Attempt, Receipt, RefusedRecipient};
use crate::net::http::{DeliveryError, Retry};

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

fn at(second: u64) -> Wall {
    Wall(1_000_000_000 + second * 1000)
}

/// Agents are `local` and those whose names begin with `agent`, and `host` is the manager.
fn subject(text: &str) -> Subject {
    match text {
        "host" => Subject::Manager(name(text)),
        _ if text.starts_with("agent") || text == "local" => Subject::Agent(name(text)),
        _ => Subject::Target(name(text)),
    }
}

fn rule() -> AlertRule {
    AlertRule {
        is_on_given: true,
        infers_format: false,
        comment: None,
        name: name("ops"),
        on: EventKind::ALL.to_vec(),
        targets: vec!["*".parse().unwrap()],
        method: DeliveryMethod::Webhook {
            url: "http://127.0.0.1:9/".parse().unwrap(),
            body: PayloadFormat::Json,
        },
        headers: Vec::new(),
        proxy: None,
        timeout: Duration::from_secs(30),
        repeat: None,
        group_wait: Duration::ZERO,
        quiet: None,
    }
}

/// The current state. Whatever is not in `facts` is fine.
#[derive(Default)]
struct World {
    facts: BTreeMap<Subject, Option<TimedCondition>>,
    muted: BTreeSet<Subject>,
    /// Targets that answer, whatever they count as.
    answering: BTreeSet<Subject>,
    /// Outages that are over.
    ended: Vec<AlertEvent>,
    catalogue: Catalogue,
    /// An agent, and a target that it can't check.
    unchecked: Option<(Name, Name)>,
    /// The visibility of all targets, unless they have always been visible.
    visibility: Option<Visibility>,
    /// Whether the trouble of agents concerns only the targets of other receivers.
    is_trouble_elsewhere: bool,
    minor: BTreeSet<Subject>,
}

impl World {
    fn set(&mut self, subject: Subject, condition: Condition, second: u64) {
        let is = condition.since(at(second));
        let was_muted = self.muted.remove(&subject);
        let was = self.facts.insert(subject.clone(), Some(is)).flatten();
        let is_reported = |was: &TimedCondition| was.condition == Condition::Down && !was_muted;
        if let Some(was) = was.filter(is_reported) {
            let name = subject.name().clone();
            self.ended.push(self.event_of(Change::outage(name, was.since, is.since)));
        }
    }

    fn event_of(&self, change: Change) -> AlertEvent {
        self.event(change, &Selection::default())
    }
}

impl AlertSource for World {
    fn hidden_outages_after(&self, _: u64, _: &Selection, _: Duration) -> Vec<AlertEvent> {
        Vec::new()
    }

    fn verdict(&self, subject: &Subject, _audience: &Selection) -> gate::Verdict {
        let fine = Some(Condition::Fine.since(at(0)));
        let is_muted = self.muted.contains(subject);
        let mut facts = Facts {
            condition: self.facts.get(subject).copied().unwrap_or(fine.filter(|_| !is_muted)),
            is_unconfirmed: is_muted,
            notice_at: Some(Wall::LAST),
            ..Facts::default()
        };
        facts.stakes.is_minor = self.is_minor(subject);
        gate::decide(facts, Wall(0))
    }

    fn site_reach(&self, _target: &Name, _audience: &Selection) -> Option<SiteReach> {
        None
    }

    fn has_agent(&self, name: &Name) -> bool {
        self.fact(&Subject::Agent(name.clone())).is_none_or(|is| is.condition != Condition::Gone)
    }

    fn is_offline(&self, agent: &Name) -> bool {
        let fact = self.fact(&Subject::Agent(agent.clone()));
        fact.is_some_and(|is| is.condition == Condition::UplinkDown)
    }

    fn unreachable(&self) -> Vec<Subject> {
        Vec::new()
    }

    fn title_of(&self, target: &Name) -> String {
        target.to_string()
    }

    fn is_responding(&self, subject: &Subject) -> bool {
        self.answering.contains(subject)
    }

    fn is_minor(&self, subject: &Subject) -> bool {
        self.minor.contains(subject)
    }

    fn failing(&self) -> Vec<Subject> {
        let failing = |fact: &TimedCondition| fact.condition != Condition::Fine;
        let facts = self.facts.iter().filter(|(_, fact)| fact.as_ref().is_some_and(failing));
        facts.map(|(subject, _)| subject.clone()).collect()
    }

    fn finished_outages_after(&self, no: u64) -> Vec<AlertEvent> {
        self.ended[no as usize..].to_vec()
    }

    fn last_outage_no(&self) -> u64 {
        self.ended.len() as u64
    }

    fn blind_spots(&self) -> Vec<BlindSpot<'_>> {
        Vec::from_iter(self.unchecked.iter().map(|(agent, target)| BlindSpot {
            target,
            agent,
            cause: Blindness::CannotProbe,
            reason: "no ping",
            since: at(0),
            due: at(0),
            fine_at: at(0),
            is_explained: false,
            is_ungrouped_at_silenced_site: false,
        }))
    }

    fn visibility(&self, _target: &Name) -> Visibility {
        self.visibility.unwrap_or(Visibility::Visible(at(0)))
    }

    fn visible_trouble(&self, _agent: &Name, _selection: &Selection) -> VisibleTrouble {
        if self.is_trouble_elsewhere { VisibleTrouble::Unaffected } else { VisibleTrouble::All }
    }

    fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }
}

impl Wording for World {
    fn log_line(&self, _change: &Change) -> String {
        String::new()
    }

    fn add_details(&self, _event: &mut AlertEvent, _audience: &Selection) {}

    fn event(&self, change: Change, _audience: &Selection) -> AlertEvent {
        let text = if change.is_past() { "as it was" } else { "as it is" };
        AlertEvent::new(change, text.to_string())
    }
}

fn outage(target: &str, from: u64, until: u64) -> AlertEvent {
    World::default().event_of(Change::outage(name(target), at(from), at(until)))
}

/// What happens to a message that is sent.
#[derive(PartialEq)]
enum Line {
    Works,
    /// The message does not arrive.
    Away,
    /// The receiver is on the internet, and can't be connected to.
    Cut,
    /// The message arrives, but its answer does not.
    Deaf,
}

/// A receiver, the state that it observes, and the line that it sends over.
struct Play {
    receiver: Receiver,
    world: World,
    second: u64,
    line: Line,
    /// Every try: its second, and the message.
    tries: Vec<(u64, Notification)>,
    notices: Vec<String>,
    /// What follows from a refusal.
    next: Retry,
}

impl Play {
    fn new(rule: AlertRule) -> Play {
        Play {
            receiver: Receiver::new(rule, Selection::default(), ReceiverState::default()),
            world: World::default(),
            second: 0,
            line: Line::Works,
            tries: Vec::new(),
            notices: Vec::new(),
            next: Retry::After(Duration::ZERO),
        }
    }

    /// Runs until a second. Returns the messages that arrived.
    fn until(&mut self, second: u64) -> Vec<String> {
        let mut mark_delivered = Vec::new();
        for second in self.second + 1..=second {
            let now = at(second);
            self.receiver.observe(&self.world, &name("host"), now, || format!("m{second}"));
            while self.receiver.next_at(now).is_some_and(|at| at <= now) {
                // A message is saved before it is sent.
                if self.receiver.take_unsaved_state(now).is_some() {
                    continue;
                }
                let message = self.receiver.begin_attempt(now).unwrap();
                if matches!(self.line, Line::Works | Line::Deaf) {
                    mark_delivered.push(shown(&message));
                }
                self.tries.push((second, message));
                let result = match self.line {
                    Line::Works => Ok(()),
                    Line::Cut => {
                        Err(Error::with_kind(ErrorKind::ConnectFailed, "timed out").into())
                    }
                    _ => Err(DeliveryError { error: Error::new("refused"), retry: self.next }),
                };
                self.notices.extend(self.receiver.record_attempt(result, now));
            }
        }
        self.second = second;
        mark_delivered
    }

    /// Makes one change. `restart` restarts the receiver; `away`, `cut`, `deaf` and `back` change the
    /// line; `db down` gives db a new state; `db muted` mutes it until `db heard` or a new state.
    fn change(&mut self, change: &str) {
        let (what, how) = change.split_once(' ').unwrap_or((change, ""));
        match (what, how) {
            ("", _) => {}
            ("restart", _) => {
                let text = self.receiver.state.json();
                let kept =
                    ReceiverState::read(&json::parse(text.as_bytes()).unwrap()).expect(&text);
                assert_eq!(kept, self.receiver.state);
                self.receiver =
                    Receiver::new(self.receiver.rule.clone(), self.receiver.part.clone(), kept);
            }
            ("away", _) => self.line = Line::Away,
            ("cut", _) => self.line = Line::Cut,
            ("deaf", _) => self.line = Line::Deaf,
            ("back", _) => self.line = Line::Works,
            (what, "muted") => drop(self.world.muted.insert(subject(what))),
            (what, "heard") => drop(self.world.muted.remove(&subject(what))),
            (what, "unknown") => {
                self.world.facts.insert(subject(what), None);
            }
            (what, how) => {
                let condition = Condition::from_word(how).unwrap_or(Condition::Fine);
                self.world.set(subject(what), condition, self.second);
            }
        }
    }
}

/// The events as text: `db down<up` for a change, `db up<down 30s` for the end of an outage, and
/// `db was down 30s` for an outage that was over before it could be reported.
fn shown(message: &Notification) -> String {
    let events = message.events.iter().map(|event| {
        let lasted = event.lasted().map_or_default(|l| format!(" {}s", l.as_secs()));
        let name = event.subject.name();
        if event.is_past() {
            return format!(
                "{name} was {}{lasted}",
                event.was.condition.display_name(&event.subject)
            );
        }
        let [is, was] =
            [event.is.condition, event.was.condition].map(|of| of.display_name(&event.subject));
        format!("{name} {is}<{was}{lasted}")
    });
    let events: Vec<String> = events.collect();
    events.join(", ")
}

/// Plays a script. Each line is `SECOND CHANGE: MESSAGES`. The messages, with `;` between them,
/// have arrived by that second. Then the change is made, and the receiver sees it a second later.
fn play(rule: AlertRule, script: &str) -> Play {
    follow(Play::new(rule), script)
}

fn follow(mut play: Play, script: &str) -> Play {
    for line in script.trim().lines() {
        let (line, expected) = line.trim().split_once(':').unwrap();
        let (second, change) = line.split_once(' ').unwrap_or((line, ""));
        let mark_delivered = play.until(second.parse().unwrap()).join("; ");
        assert_eq!(mark_delivered, expected.trim(), "{line} in {script}");
        play.change(change);
    }
    play
}

fn waiting(seconds: u64) -> AlertRule {
    AlertRule { group_wait: Duration::from_secs(seconds), ..rule() }
}

#[test]
fn changes_within_group_wait_share_one_message() {
    play(
        waiting(10),
        "1 db down:
         3 web slow:
         5 agent-a away:
         11:
         12: db down<up, agent-a away<connected, web slow<up
         31 db up:
         33 web up:
         41:
         42: db up<down 30s, web up<slow 30s
         99:",
    );
    // An outage that ends within the wait is not reported. The next one waits from its own start.
    play(
        waiting(10),
        "1 db down:
         9 db up:
         10 db down:
         20:
         21: db down<up",
    );
    // What was reported ends with its first answer, although that is decided later, and slow ones come first.
    let mut play = play(waiting(10), "1 db down:\n15: db down<up");
    play.world.ended = vec![outage("db", 1, 9)];
    play.world.facts = [(subject("db"), Some(Condition::Fine.since(at(15))))].into();
    assert_eq!(play.until(30).join("; "), "db up<down 8s");
}

#[test]
fn a_new_receiver_that_is_unreachable_misses_no_later_outage() {
    let mut play = Play::new(rule());
    play.change("db down");
    play.change("away");
    play.until(10);
    play.change("web down");
    play.until(40);
    play.change("web up");
    // The first message expires.
    play.until(1_000);
    play.change("back");
    assert_eq!(play.until(2_000).join("; "), "db down<up, web was down 30s");
}

/// Returns a rule whose quiet hours last from second 200 to second 800, in UTC.
fn quiet() -> AlertRule {
    AlertRule { quiet: "13:50-14:00".parse().ok(), ..waiting(10) }
}

#[test]
fn quiet_hours_end_with_one_message_even_after_a_restart() {
    play(
        quiet(),
        "100 nas down:
         195 db down: nas down<up
         300 web down:
         400 web up:
         450 nas up:
         500 restart:
         795 mail slow:
         799:
         800: db down<up, mail slow<up, nas up<down 350s, web was down 100s
         999:",
    );
    // Reminders wait too, but watchdog messages don't.
    play(
        AlertRule { repeat: Some(Duration::from_secs(400)), ..quiet() },
        "1 db down:
         300 host alive: db down<up
         799: host alive<connected; host alive<alive
         800: db down<down",
    );
}

#[test]
fn quiet_hours_stop_retries_and_follow_the_zone() {
    let script = "100 away:\n101 db down:\n201 back:\n300 restart:\n799:\n800: db down<up\n999:";
    let tries = play(quiet(), script).tries;
    assert!(tries.iter().all(|(second, _)| !(200..800).contains(second)));

    let mut play = Play::new(quiet());
    play.receiver.zone = Zone::from_posix_rule("<+01>-1").unwrap();
    follow(play, "300 db down:\n311: db down<up");
}

#[test]
fn quiet_hours_do_not_let_an_alert_expire_in_alertmanager() {
    let url = "http://127.0.0.1:9/api/v2/alerts".parse().unwrap();
    let way = DeliveryMethod::Webhook { url, body: PayloadFormat::Alertmanager };
    let script = "1 db down:\n300 web down: db down<up\n799: db down<down; db down<down";
    let mut play = play(AlertRule { method: way, ..quiet() }, script);
    assert_eq!(play.until(800), ["web down<up"]);
}

#[test]
fn a_short_outage_makes_none_longer() {
    let script = "1 db down:\n100 db up: db down<up\n110 db down:\n120 db up:\n200: db up<down 99s";
    play(waiting(30), script);
}

#[test]
fn nobody_is_notified_of_an_outage_while_the_target_answers() {
    for (first, expected) in [
        ("web up", ""),
        ("web flapping", "web flapping<up, web up<flapping 60s"),
        // It knows of this outage already, and is not reminded of it.
        ("web down", "web down<up, web up<down 60s"),
    ] {
        let repeat = Some(Duration::from_secs(30));
        let mut play = Play::new(AlertRule { repeat, ..waiting(10) });
        play.change(first);
        let mut mark_delivered = play.until(20);
        let web = subject("web");
        play.world.answering.insert(web.clone());
        play.world.facts.insert(web.clone(), Some(Condition::Down.since(at(20))));
        mark_delivered.extend(play.until(60));
        play.world.facts.insert(web, Some(Condition::Fine.since(at(60))));
        mark_delivered.extend(play.until(99));
        assert_eq!(mark_delivered.join(", "), expected, "{first}");
    }
}

#[test]
fn a_manager_that_is_alive_says_so_at_each_repeat() {
    let script = "1 host alive:
         2: host alive<connected
         60 db down:
         63: host alive<alive
         64 restart:
         70 host unknown:
         200 host alive:
         201: host alive<alive";
    let rule = AlertRule { repeat: Some(Duration::from_mins(1)), ..waiting(10) };
    play(AlertRule { on: vec![EventKind::Alive], ..rule.clone() }, script);
    // Among others, it does not wait for them, nor they for it.
    let script = "1 host alive:
         2 db down: host alive<connected
         11:
         12: db down<up
         61:
         62: host alive<alive";
    play(rule.clone(), script);
    let script = "1 host alive:
         55 db down: host alive<connected
         62: host alive<alive
         65:
         66: db down<up";
    play(rule, script);
    let usual = EventKind::ALL.into_iter().filter(|on| *on != EventKind::Alive).collect();
    play(AlertRule { on: usual, ..waiting(0) }, "1 host alive:\n 99:");
}

#[test]
fn a_manager_with_a_new_name_is_alive_and_the_old_name_is_forgotten() {
    let mut play = Play::new(AlertRule { repeat: Some(Duration::from_mins(1)), ..rule() });
    let known = Notified::new(Condition::Alive.since(at(0)), at(0));
    play.receiver.state.notified.insert(Subject::Manager(name("old")), known);
    play.change("host alive");
    assert_eq!(play.until(99), ["host alive<connected", "host alive<alive"]);
}

/// Targets that are probed once a minute fail at once, and are back two minutes later.
#[test]
fn a_burst_of_changes_takes_two_messages() {
    let mut play = Play::new(waiting(10));
    for (from, state) in [(0, "down"), (120, "up")] {
        for n in 0..60 {
            play.until(from + n);
            play.change(&format!("t{n} {state}"));
        }
        play.until(from + 100);
    }
    play.until(300);
    let tries = play.tries.iter().map(|(second, message)| (*second, message.events.len()));
    assert_eq!(tries.collect::<Vec<_>>(), [(11, 11), (91, 49), (171, 51), (251, 9)]);
}

#[test]
fn no_change_waits_for_long_after_a_message() {
    // Two changes are no burst, whatever else may happen.
    let mut play = Play::new(waiting(10));
    for (second, change) in [(1, "db down"), (12, "web down"), (200, "")] {
        play.until(second);
        play.change(change);
    }
    assert_eq!(play.tries.iter().map(|(second, _)| *second).collect::<Vec<_>>(), [12, 22]);
    // A burst without an end.
    let mut play = Play::new(waiting(10));
    for n in 0..200 {
        play.until(n);
        play.change(&format!("t{n} down"));
    }
    assert_eq!(play.tries.iter().map(|(second, _)| *second).collect::<Vec<_>>(), [11, 91, 171]);
}

#[test]
fn a_receiver_gets_only_the_events_that_it_asks_for() {
    let changes = ["db slow", "db down", "db slow", "db up", "db flapping", "db up"];
    let changes = [&changes[..], &["agent-a away", "agent-a connected"]].concat();
    for (on, expected) in [
        (
            EventKind::ALL.to_vec(),
            "db slow<up; db down<slow 1s; db slow<down 1s; db up<slow 1s; db flapping<up; db up<flapping 1s; agent-a away<connected; agent-a connected<away 1s",
        ),
        (vec![EventKind::Down], "db down<up; db flapping<up"),
        (
            vec![EventKind::Down, EventKind::Up],
            "db down<up; db up<down 1s; db flapping<up; db up<flapping 1s",
        ),
        (vec![EventKind::Up], "db up<down 1s; db up<flapping 1s"),
        (vec![EventKind::Agent], "agent-a away<connected; agent-a connected<away 1s"),
    ] {
        let mut play = Play::new(AlertRule { on: on.clone(), ..rule() });
        let mut mark_delivered = Vec::new();
        for (second, change) in (1..).zip(&changes) {
            mark_delivered.extend(play.until(second));
            play.change(change);
        }
        mark_delivered.extend(play.until(20));
        assert_eq!(mark_delivered.join("; "), expected, "{on:?}");
    }
}

#[test]
fn a_receiver_gets_messages_only_about_its_own_targets() {
    let text = br#"{"targets":["web h:1","db1 h:2","a-db h:3"]}"#;
    let fleet = parse_fleet(text, KeyRule::Waived).unwrap();
    let part = |pattern: &str| fleet.select(&[pattern.parse().unwrap()]);
    let mut play = Play::new(rule());
    play.receiver.part = part("db*");
    play = follow(play, "1 web down:\n1 db1 down:\n1 a-db down:\n2: db1 down<up");
    // A target that is no longer one of them is reported as gone.
    play.receiver.part = part("web");
    assert_eq!(play.until(9), ["web down<up, db1 gone<down 0s"]);
}

#[test]
fn the_outage_of_a_site_is_closed_when_the_site_leaves_the_receiver() {
    let text = br#"{"groups":[{"name":"shop"}],"targets":["web h:1"]}"#;
    let fleet = parse_fleet(text, KeyRule::Waived).unwrap();
    let mut play = play(rule(), "1 agent away:\n5: agent away<connected");
    play.receiver.part = fleet.select(&["group:shop".parse().unwrap()]);
    assert_eq!(play.until(9), ["agent gone<away 0s"]);
}

#[test]
fn muted_or_unknown_targets_are_reported_afterwards() {
    play(
        rule(),
        "1 db down:
         1 db muted:
         9 db heard:
         10 db unknown: db down<up
         20 db up:
         21 db down: db up<down 19s
         30 db gone: db down<up
         40 web gone: db gone<down 9s
         50:",
    );
    play(rule(), "1 db down:\n1 db muted:\n9 db up:\n20:");
}

/// A manager starts again after days, and does not know yet how the target is now.
#[test]
fn outages_told_before_the_state_is_known_do_not_end_again() {
    for (ended, told, then) in [
        (vec![outage("db", 1, 100)], "", "db up<down 99s; db down<up"),
        (
            vec![outage("db", 1, 100), outage("db", 200, 233)],
            "db was down 99s, db was down 33s",
            "db down<up",
        ),
    ] {
        let mut play = play(rule(), "1 db down:\n2: db down<up");
        let up_since = ended[ended.len() - 1].is.since;
        (play.world.ended, play.world.facts) = (ended, [(subject("db"), None)].into());
        assert_eq!(play.until(300).join("; "), told);
        play.world.facts = [(subject("db"), Some(Condition::Fine.since(up_since)))].into();
        let mut messages = play.until(310);
        play.change("db down");
        messages.extend(play.until(320));
        assert_eq!(messages.join("; "), then);
    }
}

/// The message that it was down may have arrived.
#[test]
fn an_outage_told_after_a_lost_message_does_not_end_again() {
    let mut play = play(rule(), "0 away:\n1 db down:\n100:");
    play.world.ended = vec![outage("db", 1, 90)];
    play.world.facts = [(subject("db"), None)].into();
    assert!(play.until(310).is_empty());
    play.change("back");
    assert_eq!(play.until(330).join("; "), "db was down 89s");
    play.world.facts = [(subject("db"), Some(Condition::Fine.since(at(90))))].into();
    assert!(play.until(400).is_empty());
}

#[test]
fn lasting_problems_are_reported_again() {
    play(
        AlertRule { repeat: Some(Duration::from_secs(100)), ..rule() },
        "1 db down:
         50 web down: db down<up
         101: web down<up
         102: db down<down
         140 web muted:
         155 web heard:
         156 db up: web down<down
         250: db up<down 155s
         256: web down<down",
    );
}

#[test]
fn a_failed_message_is_retried_unchanged_until_outdated() {
    let mut play = play(rule(), "0 away:\n1 db down:\n1000 back:\n1300: db down<up");
    let tries: Vec<u64> = play.tries.iter().map(|(second, _)| *second).collect();
    assert_eq!(tries, [2, 7, 12, 22, 42, 82, 162, 322, 622, 922, 1222]);
    let (old, new) = play.tries.split_at(7);
    assert!(old.iter().all(|(_, message)| *message == old[0].1));
    let ids: Vec<&str> = new.iter().map(|(_, message)| message.id.as_str()).collect();
    assert_eq!(ids, ["m322", "m622", "m922", "m1222"]);
    assert_eq!(play.notices, ["alert ops: refused", "alert ops: delivered after 20m"]);
    assert_eq!(
        (play.receiver.state.delivered, play.receiver.state.delivered_at),
        (1, Some(at(1222)))
    );
    assert!(play.until(9_999).is_empty() && play.receiver.state.failing.is_none());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn after_failed_deliveries_one_message_gives_the_current_state() {
    for (what, script) in [
        ("still down", "1 db down:\n2000 back:\n2400: db down<up"),
        ("up again", "1 db down:\n900 db up:\n2000 back:\n2400: db up<down 899s"),
        (
            "another target was down for a while; 5 s are too short to report",
            "1 db down:\n400 web down:\n405 web up:\n500 web down:\n600 web up:\n2000 back:
             2400: db down<up, web was down 100s",
        ),
        (
            "down, up, and down again",
            "1 db down:\n500 db up:\n1000 db down:\n2000 back:\n2400: db down<up, db was down 499s",
        ),
        (
            "down twice, and up again",
            "1 db down:\n500 db up:\n1000 db down:\n1500 db up:\n2000 back:
             2400: db up<down 500s, db was down 499s",
        ),
        (
            "down, up, and down again, with restarts",
            "1 db down:\n2 restart:\n400 restart:\n500 db up:\n800 restart:\n1000 db down:\n1500 restart:
             2000 back:\n2400: db down<up, db was down 499s",
        ),
    ] {
        let script = format!("0 away:\n{script}\n9999:");
        println!("{what}: {script}");
        play(waiting(10), &script);
    }
}

#[test]
fn after_failed_deliveries_known_outages_are_updated() {
    for (meanwhile, expected) in [
        ("100:", "web slow<up"),
        ("500 db up:", "web slow<up, db up<down 499s"),
        ("500 db up:\n600 db down:", "db down<up, web slow<up, db was down 499s"),
        ("500 db up:\n600 db down:\n900 db up:", "web slow<up, db up<down 300s, db was down 499s"),
    ] {
        let before = "1 db down:\n50 web slow: db down<up\n50 away:";
        play(rule(), &format!("{before}\n{meanwhile}\n2000 back:\n2400: {expected}"));
    }
}

#[test]
fn a_receiver_without_up_events_gets_each_outage_once() {
    let down = || AlertRule { on: vec![EventKind::Down], ..waiting(10) };
    play(down(), "0 away:\n1 db down:\n900 db up:\n2000 back:\n2400: db was down 899s\n9999:");
    play(
        down(),
        "1 db down:\n20 away: db down<up\n30 web down:\n60 db up:\n90 back:\n200: web down<up\n999:",
    );
}

#[test]
fn a_new_receiver_is_not_notified_of_earlier_outages() {
    let mut play = Play::new(rule());
    play.change("db down");
    play.change("db up");
    play.until(5);
    // This outage becomes known later, from an agent's backlog.
    play.world.ended.push(outage("web", 1, 4));
    play.change("restart");
    assert_eq!(play.until(9), ["web was down 3s"]);
}

#[test]
fn messages_that_may_have_arrived_are_repeated_or_corrected() {
    let downs = ["db down<up"; 7].join("; ");
    // The earlier messages may not have arrived, so a new one repeats the outage.
    play(rule(), &format!("0 deaf:\n1 db down:\n200 back: {downs}\n400: db down<up\n9999:"));
    play(
        rule(),
        &format!("0 deaf:\n1 db down:\n200 db up: {downs}\n200 back:\n400: db up<down 199s\n999:"),
    );
    // The receiver may believe that db is up, but it is down again. The message fits either case.
    let ups = ["db up<down 49s"; 7].join("; ");
    play(
        rule(),
        &format!(
            "1 db down:\n50 db up: db down<up\n50 deaf:\n250 db down: {ups}\n250 back:
             400: db down<up, db was down 49s\n9999:"
        ),
    );
}

/// Returns a rule for a receiver that people read.
fn chat() -> AlertRule {
    let url = "http://127.0.0.1:9/".parse().unwrap();
    AlertRule { method: DeliveryMethod::Webhook { url, body: PayloadFormat::Ntfy }, ..waiting(10) }
}

#[test]
fn an_overtaken_message_is_replaced_at_its_next_attempt() {
    let script = "0 away:\n1 db down:\n1 web down:\n25 db up:\n26 back:\n31:";
    let play = self::play(chat(), &format!("{script}\n32: web down<up, db up<down 24s\n999:"));
    let texts: Vec<&str> = play.tries[3].1.events.iter().map(|event| &*event.text).collect();
    assert_eq!(texts, ["as it is", "as it was"]);
    // A receiver that tracks events gets both messages, and the first keeps its ID.
    let expected = "32: db down<up, web down<up\n33: db up<down 24s\n999:";
    let tries = self::play(waiting(10), &format!("{script}\n{expected}")).tries;
    assert_eq!(tries[0].1, tries[3].1);
}

/// The line returns at second 40, which the manager learns six seconds later.
#[test]
fn a_message_that_needs_the_managers_line_waits_until_that_is_known_to_be_back() {
    let start = "1 local uplink down:\n40 back:";
    let end = "47: local connected<uplink down 45s\n999:";
    play(chat(), &format!("0 cut:\n{start}\n46 local connected:\n{end}"));
    // The recovery is held back at first, for example while the name server starts.
    play(chat(), &format!("0 cut:\n{start}\n46 local unknown:\n100:"));
    // The verdict on the line may be wrong, and a receiver that has answered doesn't need it.
    play(chat(), &format!("0 cut:\n{start}\n310:\n311: local uplink down<connected"));
    play(chat(), &format!("0 away:\n{start}\n51: local uplink down<connected"));
}

#[test]
fn a_message_that_is_still_true_keeps_its_id() {
    let script = "0 away:\n1 db down:\n15 web down:\n26 back:\n40: db down<up; web down<up";
    let tries = play(chat(), script).tries;
    assert_eq!(tries[0].1, tries[3].1);
}

#[test]
fn an_overtaken_message_that_did_arrive_is_followed_by_its_recovery() {
    play(chat(), "0 deaf:\n1 db down:\n13 db up: db down<up\n13 back:\n999: db up<down 12s");
}

#[test]
fn a_message_that_is_overtaken_before_it_is_sent_leaves_no_doubt() {
    for is_restarted in [false, true] {
        let mut play = play(chat(), "1 db down:\n20: db down<up");
        // A slow disk holds up the message about a recovery, which then turns out to be wrong.
        play.world.facts.insert(subject("db"), Some(Condition::Fine.since(at(21))));
        for second in 21..40 {
            play.receiver.observe(&play.world, &name("host"), at(second), || "m".to_string());
        }
        assert!(play.receiver.state.in_flight.is_some());
        if is_restarted {
            // The previous run may have sent it.
            play.receiver = Receiver::new(chat(), Selection::default(), play.receiver.state);
        }
        play.world.facts.insert(subject("db"), Some(Condition::Down.since(at(1))));
        play.second = 40;
        assert_eq!(play.until(99).len(), usize::from(is_restarted));
    }
}

#[test]
fn a_target_that_is_muted_and_removed_before_its_alert_arrives_is_never_mentioned() {
    let unheard = "0 away:\n1 db down:\n20 db muted:\n21 back:\n100 db gone:\n999:";
    play(chat(), unheard);
    let heard = "1 db down:\n20 away: db down<up\n30 db gone:\n900 back:\n1500: db gone<down 29s";
    play(chat(), heard);
}

#[test]
fn a_failed_save_is_retried_without_delaying_the_message() {
    let mut receiver = Receiver::new(rule(), Selection::default(), ReceiverState::default());
    let mut world = World::default();
    world.set(subject("db"), Condition::Down, 1);
    receiver.observe(&world, &name("host"), at(2), || "m".to_string());
    assert!(receiver.take_unsaved_state(at(2)).is_some());
    receiver.handle_save_failure(at(2));
    assert_eq!(receiver.take_unsaved_state(at(3)), None);
    assert!(receiver.begin_attempt(at(3)).is_some());
    assert!(receiver.take_unsaved_state(at(7)).is_some());
}

#[test]
fn damaged_receiver_state_is_rejected() {
    let play = play(rule(), "1 db down:\n2 away: db down<up\n3 agent-a away:\n9:");
    let text = play.receiver.state.json();
    let read = |text: &str| ReceiverState::read(&json::parse(text.as_bytes()).unwrap());
    assert!(read(&text).is_ok());
    for bad in [
        "{}",
        "[]",
        &text.replace("\"down\",\"since\"", "\"elsewhere\",\"since\""),
        &text.replace("\"delivered\":1", "\"delivered\":-1"),
        &text.replace("\"id\"", "\"di\""),
    ] {
        assert_ne!(bad, text);
        assert!(read(bad).is_err(), "{bad}");
    }
}

#[test]
fn a_receiver_that_asks_for_a_pause_gets_it() {
    let mut play = Play::new(rule());
    (play.line, play.next) = (Line::Away, Retry::After(Duration::from_secs(1000)));
    play.change("db down");
    play.until(300);
    play.change("restart");
    play.until(900);
    assert_eq!(play.tries.len(), 1);
    // By then there is a message of the current state.
    play.until(1100);
    let tries: Vec<(u64, &str)> = play.tries.iter().map(|(at, m)| (*at, &*m.id)).collect();
    assert_eq!(tries, [(1, "m1"), (1001, "m1001")]);
    // Another service has not asked for it.
    play.until(1200);
    play.receiver.set_rule(
        &AlertRule { method: DeliveryMethod::Run(vec!["./other".to_string()]), ..rule() },
        Selection::default(),
    );
    play.until(1201);
    assert_eq!(play.tries.len(), 3);
}

#[test]
fn pagerduty_gets_many_problems_in_several_messages() {
    let body = PayloadFormat::PagerDuty;
    let way = DeliveryMethod::Webhook { url: "http://127.0.0.1:9/".parse().unwrap(), body };
    for (problem, first) in [("t{no} down", 31), ("agent{no} away", 30)] {
        let mut play = Play::new(AlertRule { method: way.clone(), ..waiting(30) });
        (0..45).for_each(|no| play.change(&problem.replace("{no}", &no.to_string())));
        play.until(100);
        play.change("db down");
        play.until(200);
        let tries = play.tries.iter().map(|(second, message)| (*second, message.events.len()));
        let expected = [(first, 20), (first + 10, 20), (first + 20, 5), (131, 1)];
        assert_eq!(tries.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn alertmanager_gets_what_lasts_again_and_again() {
    let body = PayloadFormat::Alertmanager;
    let way = DeliveryMethod::Webhook { url: "http://127.0.0.1:9/".parse().unwrap(), body };
    let mut play = Play::new(AlertRule { method: way, ..rule() });
    play.change("db down");
    play.until(700);
    let tries = |play: &Play| play.tries.iter().map(|(at, _)| *at).collect::<Vec<u64>>();
    assert_eq!(tries(&play), [1, 301, 601]);
    // Also that it is over, as Alertmanager may start meanwhile; but not for ever.
    play.change("db up");
    play.until(3000);
    assert_eq!(tries(&play)[3..], [701, 1001, 1301]);
    assert!(play.receiver.state.notified.is_empty());
}

#[test]
fn who_refuses_a_message_is_not_told_of_another_receiver() {
    let mut play = Play::new(rule());
    (play.line, play.next) = (Line::Away, Retry::SkipMessage);
    play.change("db down");
    play.until(10);
    let chat = Subject::Receiver(name("chat"));
    play.world.facts.insert(chat, Some(Condition::Trouble.since(at(10))));
    play.until(1000);
    assert_eq!(play.tries.len(), 1);
    // Once it takes messages again, it is.
    play.line = Line::Works;
    play.change("web down");
    assert_eq!(play.until(1100), ["web down<up", "chat trouble<good"]);
}

/// One bad event must not silence a pager, and a channel that somebody has deleted is not asked for ever.
#[test]
fn what_is_refused_for_good_is_not_sent_again() {
    let mut play = Play::new(rule());
    (play.line, play.next) = (Line::Away, Retry::SkipMessage);
    play.change("db down");
    play.until(1000);
    play.change("web down");
    play.until(2000);
    assert_eq!(play.tries.iter().map(|(at, _)| *at).collect::<Vec<u64>>(), [1, 1001]);
    assert!(
        play.receiver
            .state
            .failing
            .as_ref()
            .unwrap()
            .1
            .contains("the message was rejected permanently")
    );

    play.next = Retry::Hourly;
    play.change("mail down");
    play.until(3000);
    play.change("mail up");
    play.until(5600);
    assert_eq!(play.tries.len(), 3);
    play.until(9000);
    assert_eq!(play.tries[3].0, 2001 + 3600);
    assert_eq!(play.tries.len(), 4);
    assert!(play.notices[2].contains("all messages are rejected"), "{:?}", play.notices);
    // With another URL, the state of then comes, and the end of what it may have heard of.
    play.line = Line::Works;
    let way = DeliveryMethod::Run(vec!["./other".to_string()]);
    play.receiver.set_rule(&AlertRule { method: way, ..rule() }, Selection::default());
    play.change("cache down");
    assert_eq!(play.until(9100), ["cache down<up, mail up<down 1000s"]);
}

fn mail_rule(to: &str) -> AlertRule {
    let keys = r#""name":"ops","group_wait":"0s","repeat":"1h","smtp":"smtp://h","from":"me@h""#;
    let text = format!(r#"{{"alerts":[{{{keys},"to":[{to}]}}]}}"#);
    parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap().alerts.remove(0)
}

impl Play {
    /// Delivers the message that is due at `second`, whose ID is that number, with this receipt.
    fn deliver_mail(&mut self, second: u64, receipt: &Receipt) -> Attempt {
        let now = at(second);
        self.second = second;
        self.receiver.observe(&self.world, &name("host"), now, || format!("{second:016}"));
        let message = self.receiver.begin_attempt(now).unwrap();
        let attempt = self.receiver.state.add_to_threads(message);
        self.notices.extend(self.receiver.record_receipt(&attempt, receipt, now));
        self.receiver.record_attempt(Ok(()), now);
        attempt
    }
}

fn refusing(address: &str, is_temporary: bool) -> Receipt {
    let refused = RefusedRecipient { address: address.into(), reason: "no".into(), is_temporary };
    Receipt { refused: vec![refused], warning: None }
}

fn failed(retry: Retry) -> Result<Receipt, DeliveryError> {
    Err(DeliveryError { error: Error::new("refused"), retry })
}

#[test]
fn reminders_and_recoveries_reply_to_the_first_mail_about_their_outage() {
    let mut play = Play::new(mail_rule(r#""a@h""#));
    for (second, changes, parents) in [
        (1, &["db down"][..], &[][..]),
        (2000, &["web down"], &[]),
        (3601, &["restart"], &[1]),
        (3700, &["db up", "web up"], &[1, 2000]),
        (3800, &["db down"], &[]),
        (3900, &["db up"], &[3800]),
    ] {
        changes.iter().for_each(|change| play.change(change));
        let expected: Vec<String> = parents.iter().map(|id| format!("{id:016}")).collect();
        assert_eq!(play.deliver_mail(second, &Receipt::default()).replies_to, expected, "{second}");
    }
}

#[test]
fn mails_that_the_manager_is_alive_form_no_thread() {
    let mut play = Play::new(AlertRule { on: vec![EventKind::Alive], ..mail_rule(r#""a@h""#) });
    play.change("host alive");
    for second in [1, 3601, 7201] {
        assert_eq!(play.deliver_mail(second, &Receipt::default()).replies_to, [""; 0], "{second}");
    }
}

#[test]
fn a_deferred_recipient_is_retried_alone_and_delays_nobody() {
    let mut play = Play::new(mail_rule(r#""a@h","b@h""#));
    play.change("db down");
    let first = play.deliver_mail(1, &refusing("b@h", true));
    play.change("web down");
    assert_eq!(shown(&play.deliver_mail(2, &refusing("b@h", true)).message), "web down<up");
    assert_eq!(play.notices, ["alert ops: recipient b@h was deferred: no"]);
    play.change("restart");

    let receiver = &mut play.receiver;
    assert_eq!(receiver.deferred_attempt(at(5)), None);
    let retry = receiver.deferred_attempt(at(6)).unwrap();
    assert_eq!(retry, Attempt { only_to: Some(vec!["b@h".to_string()]), ..first });
    receiver.record_extra_attempt(&retry, &failed(Retry::After(Duration::ZERO)), at(6));
    assert_eq!((receiver.failure(), receiver.refused_recipients().len()), (None, 1));
    for _ in 0..2 {
        let retry = receiver.deferred_attempt(at(11)).unwrap();
        receiver.record_extra_attempt(&retry, &Ok(Receipt::default()), at(11));
    }
    assert_eq!((receiver.deferred_at(at(11)), receiver.refused_recipients()), (None, &[][..]));
}

#[test]
fn retries_for_a_recipient_end() {
    let mut play = Play::new(mail_rule(r#""a@h","b@h""#));
    play.change("db down");
    play.deliver_mail(1, &refusing("b@h", false));
    assert_eq!(
        (play.receiver.deferred_at(at(11)), play.receiver.refused_recipients().len()),
        (None, 1)
    );

    play.change("db up");
    play.deliver_mail(2, &refusing("b@h", true));
    let mut edited = play.receiver.clone();
    edited.set_rule(&mail_rule(r#""a@h""#), Selection::default());
    assert_eq!((edited.deferred_at(at(11)), edited.refused_recipients()), (None, &[][..]));

    let next_day = at(2 + 24 * 3600);
    let retry = play.receiver.deferred_attempt(next_day).unwrap();
    play.receiver.record_extra_attempt(&retry, &failed(Retry::After(Duration::ZERO)), next_day);
    assert_eq!(play.receiver.deferred_at(at(11)), None);
}

#[test]
fn a_successful_test_ends_the_hourly_wait() {
    let mut play = Play::new(rule());
    (play.line, play.next) = (Line::Away, Retry::Hourly);
    play.change("db down");
    play.until(1000);
    let test = Attempt::from(Notification { test: true, ..play.tries[0].1.clone() });
    play.receiver.record_extra_attempt(&test, &failed(Retry::Hourly), at(1000));
    play.line = Line::Works;
    assert_eq!(play.until(1100), [""; 0]);
    assert_eq!(play.receiver.fact().0.unwrap().condition, Condition::Trouble);

    play.receiver.record_extra_attempt(&test, &Ok(Receipt::default()), at(1100));
    assert_eq!(play.until(1101), ["db down<up"]);
    assert!(play.receiver.fact().0.unwrap().is_fine());
}

#[test]
fn a_running_attempt_is_not_repeated_after_the_clock_is_set_back() {
    let mut play = Play::new(rule());
    (play.line, play.next) = (Line::Away, Retry::Hourly);
    play.change("db down");
    play.until(1000);
    let test = Attempt::from(Notification { test: true, ..play.tries[0].1.clone() });
    let receiver = &mut play.receiver;
    receiver.observe(&play.world, &name("host"), at(5000), || "again".to_string());
    assert!(receiver.begin_attempt(at(5000)).is_some());
    receiver.follow_clock_step(ClockStep { since: Wall(0), by_ms: -10_000 });
    receiver.record_extra_attempt(&test, &Ok(Receipt::default()), at(4990));
    assert_eq!(receiver.begin_attempt(at(4991)), None);
}

#[test]
fn a_clock_step_repeats_no_warning_about_a_certificate() {
    let mut play = Play::new(rule());
    play.world.set(Subject::Certificate(name("web")), Condition::Certificate, 20);
    assert_eq!(play.until(30).len(), 1);
    play.receiver.follow_clock_step(ClockStep { since: Wall(0), by_ms: -10_000 });
    assert_eq!(play.until(60), [""; 0]);
}

#[test]
fn a_rejected_message_does_not_lengthen_the_next_backoff() {
    let mut play = Play::new(rule());
    (play.line, play.next) = (Line::Away, Retry::SkipMessage);
    play.change("db down");
    play.until(1000);
    play.next = Retry::After(Duration::ZERO);
    play.change("web down");
    play.until(1006);
    assert_eq!(play.tries.iter().map(|(at, _)| *at).collect::<Vec<u64>>(), [1, 1001, 1006]);
}

#[test]
fn a_disabled_receiver_is_reported_and_catches_up_later() {
    let mut play = Play::new(rule());
    let problem = Some("no URL".to_string());
    let log_line = play.receiver.set_problem(problem.clone(), at(0));
    assert_eq!(log_line.unwrap(), "alert ops is disabled: no URL");
    assert_eq!(play.receiver.set_problem(problem, at(1)), None);
    play.change("db down");
    assert_eq!(play.until(100), [""; 0]);
    assert_eq!(play.receiver.fact(), (Some(Condition::Trouble.since(at(0))), "no URL".to_string()));

    play.receiver.set_problem(None, at(100));
    assert_eq!(play.receiver.fact().0, Some(Condition::Fine.since(at(100))));
    assert_eq!(play.until(101), ["db down<up"]);
}

#[test]
fn restarts_do_not_begin_the_wait_for_an_outage_again() {
    let script = "1 db down:\n20 restart:\n30:\n31: db down<up";
    play(waiting(30), script);
    // An outage that begins after the restart waits as usual.
    play(waiting(30), "20 restart:\n22 db down:\n52:\n53: db down<up");
    // So does one that is older, if a silence has hidden it for longer than the wait.
    play(waiting(30), "1 db down:\n2 db muted:\n20 restart:\n90 db heard:\n120:\n121: db down<up");
}

#[test]
fn only_a_new_destination_ends_the_wait_for_a_retry() {
    let mut play = play(rule(), "0 away:\n1 db down:\n170 back:");
    play.receiver.set_rule(&waiting(1), Selection::default());
    assert_eq!(play.until(180), [""; 0]);
    let corrected =
        AlertRule { method: DeliveryMethod::Run(vec!["./other".to_string()]), ..rule() };
    play.receiver.set_rule(&corrected, Selection::default());
    assert_eq!(play.until(181), ["db down<up"]);
}

fn rule_with_format(body: PayloadFormat) -> AlertRule {
    let url = "http://127.0.0.1:9/".parse().unwrap();
    AlertRule { method: DeliveryMethod::Webhook { url, body }, ..rule() }
}

/// Returns the state of a receiver that was notified at second 1 that `down` is down.
fn notified_of(down: &str) -> ReceiverState {
    let known = Notified::new(Condition::Down.since(at(1)), at(1));
    let notified = BTreeMap::from([(subject(down), known)]);
    ReceiverState { notified, named_at: Some(at(1)), ..ReceiverState::default() }
}

/// Returns a catalogue in which `targets` replace `db` of the group `shop` at second 2.
fn catalogue_after(targets: &str) -> Arc<Catalogue> {
    let mut catalogue = Arc::<Catalogue>::default();
    for (second, targets) in [(1, r#"{"name":"db","address":"h:1","group":"shop"}"#), (2, targets)]
    {
        let text = format!(r#"{{"targets":[{targets}]}}"#);
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        catalogue = catalogue.updated(&fleet, at(second));
    }
    catalogue
}

fn renamed_in(group: &str) -> Arc<Catalogue> {
    catalogue_after(&format!(r#"{{"name":"sql","was":"db","address":"h:1","group":"{group}"}}"#))
}

#[test]
fn labels_are_kept_only_for_the_open_problems_of_a_receiver_with_incidents() {
    let paging = rule_with_format(PayloadFormat::PagerDuty);
    for (rule, expected) in [(&paging, vec![subject("web")]), (&rule(), vec![])] {
        let mut state = notified_of("db");
        state.sync_opened(&paging, &name("host"));
        state.notified = notified_of("web").notified;
        state.sync_opened(rule, &name("host"));
        assert_eq!(state.opened.into_keys().collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_problem_follows_a_rename_unless_that_leaks_a_name_or_a_placeholder() {
    let shop = Selection::of_group(&name("shop"));
    let all = Selection::default();
    let forgotten = catalogue_after("").forgetting(&["db".parse().unwrap()], &[], at(3));
    for (catalogue, audience, expected) in [
        (&*renamed_in("shop"), &shop, "sql"),
        (&*renamed_in("bank"), &all, "sql"),
        (&*renamed_in("bank"), &shop, "db"),
        (&forgotten, &all, "db"),
    ] {
        let mut state = notified_of("db");
        state.apply_renames(audience, catalogue);
        assert_eq!(state.notified, notified_of(expected).notified);
    }
}

#[test]
fn a_rename_in_the_receivers_state_is_saved_once() {
    let text =
        br#"{"agent":"a","cause":"away","reason":"","since":1,"notified_at":1,"targets":["db"]}"#;
    let incidents = vec![Field::read(&json::parse(text).unwrap()).unwrap()];
    let latest = vec![(name("db"), notified_of("db").notified[&subject("db")])];
    let empty = ReceiverState { named_at: Some(at(1)), ..ReceiverState::default() };
    let catalogue = renamed_in("shop");
    let all = Selection::default();
    for (mut state, has_name) in [
        (ReceiverState { incidents, ..empty.clone() }, true),
        (ReceiverState { latest, ..empty.clone() }, true),
        (empty, false),
    ] {
        assert_eq!(state.apply_renames(&all, &catalogue), has_name, "{state:?}");
        assert_eq!(state.json().contains(r#""sql""#), has_name, "{state:?}");
        assert!(!state.apply_renames(&all, &catalogue), "{state:?}");
    }
}

#[test]
fn a_late_outage_of_a_site_is_known_only_if_it_overlaps_a_reported_one() {
    let site_problems = vec![(subject("agent-1"), (at(100), at(200)))];
    let state = ReceiverState { site_problems, ..ReceiverState::default() };
    for (site, from, until, expected) in [
        ("agent-1", 50, 100, false),
        ("agent-1", 50, 101, true),
        ("agent-1", 120, 180, true),
        ("agent-1", 199, 250, true),
        ("agent-1", 200, 250, false),
        ("agent-2", 120, 180, false),
    ] {
        let period =
            Change { subject: subject(site), ..Change::outage(name(site), at(from), at(until)) };
        assert_eq!(state.knows_of(&period), expected, "{site} {from}-{until}");
    }
}

#[test]
fn an_agent_has_a_keepalive_interval_to_notice_that_its_connection_is_dead() {
    // The manager last hears from the agent at second 0, and gives up at 30.
    for (back_at, alerted_at) in [(31, None), (40, None), (60, Some(41))] {
        let rule = AlertRule { group_wait: Duration::from_secs(30), ..rule() };
        let mut receiver = Receiver::new(rule, Selection::default(), ReceiverState::default());
        let mut world = World::default();
        world.set(subject("agent"), Condition::Away, 0);
        let first = (30..100).find(|&second| {
            if second == back_at {
                world.set(subject("agent"), Condition::Fine, second);
            }
            receiver.observe(&world, &name("host"), at(second), String::new);
            receiver.state.in_flight.is_some()
        });
        assert_eq!(first, alerted_at, "back at {back_at}");
    }
}

#[test]
fn the_replacement_of_an_undelivered_burst_is_sent_without_a_pause() {
    for targets in [BURST_MIN - 1, BURST_MIN] {
        let mut play = play(chat(), "1 away:");
        (0..targets).for_each(|n| play.change(&format!("t{n} down")));
        let mut play = follow(play, "25 t0 up:\n26 back:\n31:");
        let delivered = play.until(32).concat();
        assert_eq!(delivered.matches("down<up").count(), targets - 1, "{delivered}");
    }
}

#[test]
fn a_receiver_is_fine_since_it_was_last_enabled() {
    let mut receiver = Play::new(rule()).receiver;
    for (second, problem, expected) in [
        (1, None, Condition::Fine.since(at(1))),
        (2, None, Condition::Fine.since(at(1))),
        (3, Some("no URL"), Condition::Trouble.since(at(3))),
        (4, None, Condition::Fine.since(at(4))),
        (5, None, Condition::Fine.since(at(4))),
    ] {
        receiver.set_problem(problem.map(str::to_string), at(second));
        assert_eq!(receiver.fact().0, Some(expected), "{second}");
    }
}

#[test]
fn a_finished_period_is_covered_only_by_a_site_problem_that_began_before_its_end() {
    let site = subject("agent-a");
    let period = Change::past_period(site.clone(), Span { from: at(10), until: at(20) });
    for (condition, since, expected) in [
        (Condition::Away, 19, true),
        (Condition::Away, 20, false),
        (Condition::UplinkDown, 10, true),
        (Condition::Flapping, 5, false),
        (Condition::SeverelyDegraded, 10, true),
        (Condition::MildlyDegraded, 10, false),
        (Condition::OnBackup, 10, true),
        (Condition::Partly, 10, true),
        (Condition::Trouble, 10, false),
        (Condition::Fine, 5, false),
    ] {
        let mut known = ReceiverState::default();
        known.notified.insert(site.clone(), Notified::new(condition.since(at(since)), at(30)));
        assert_eq!(known.knows_of(&period), expected, "{condition:?} since {since}");
    }
}

impl Play {
    /// Runs until `second`, and returns the receiver's condition as the other receivers see it.
    fn condition_at(&mut self, second: u64) -> Option<Condition> {
        self.until(second);
        self.receiver.fact().0.map(|fact| fact.condition)
    }
}

#[test]
fn ten_minutes_of_failures_are_announced_also_across_a_restart() {
    let mut play = play(rule(), "0 away:\n1 db down:\n300 restart:");
    assert_eq!(play.condition_at(600), None);
    assert_eq!(play.condition_at(910), Some(Condition::Trouble));
    play.change("back");
    assert_eq!(play.condition_at(1300), Some(Condition::Fine));
    // The next failure starts from zero.
    let mut play = follow(play, "1300 away:\n1300 db up:");
    assert_eq!(play.condition_at(1900), None);
}

#[test]
fn only_time_with_evidence_of_a_failure_counts() {
    // The receiver works again at its first attempt after ten minutes.
    let mut brief = play(rule(), "0 away:\n1 db down:\n400 back:");
    assert_eq!([620, 630].map(|second| brief.condition_at(second)), [None, Some(Condition::Fine)]);

    let mut cut = play(rule(), "0 away:\n1 local uplink down:\n2000 local connected:");
    assert_eq!(cut.condition_at(2590), None);
    assert_eq!(cut.condition_at(2910), Some(Condition::Trouble));

    // No attempt is made in an hour's pause, and none after a message has been rejected.
    for (retry, second_failure_at) in
        [(Retry::After(Duration::from_hours(1)), 900), (Retry::SkipMessage, 610)]
    {
        let mut play = Play::new(rule());
        play.next = retry;
        let mut play = follow(play, "0 away:\n1 db down:\n100 web down:");
        assert_eq!(play.condition_at(590), None);
        let mut play = follow(play, &format!("{second_failure_at} nas down:"));
        assert_eq!(play.condition_at(910), Some(Condition::Trouble), "{retry:?}");
    }
}

#[test]
fn a_lesser_problem_that_becomes_an_outage_is_escalated_until_its_recovery() {
    for (name, states, expected) in [
        ("db", "slow, down, slow, slow, down, up, down", "-++-++-"),
        ("db", "flapping, down, gone", "-++"),
        ("db", "slow, flapping, up", "---"),
        ("db", "down, slow, slow, up", "----"),
        ("agent", "trouble, away, uplink down, connected", "-+++"),
        ("agent", "away, uplink down, away, connected", "----"),
    ] {
        let mut play = Play::new(rule_with_format(PayloadFormat::PagerDuty));
        for (second, state) in (1..).zip(states.split(", ")) {
            play.change(&format!("{name} {state}"));
            play.until(second);
            play.change("restart");
        }
        let labels = play.tries.iter().flat_map(|(_, message)| &message.events[0].labels);
        let marks: String = labels.map(|labels| if labels.escalated { '+' } else { '-' }).collect();
        assert_eq!(marks, expected, "{states}");
    }
}

#[test]
fn an_incident_that_opens_as_a_warning_has_that_label() {
    for (change, expected) in [
        ("db slow", true),
        ("db certificate", true),
        ("db partly up", true),
        ("db down", false),
        ("db flapping", true),
        ("agent trouble", true),
        ("host alive", false),
    ] {
        let mut play = Play::new(rule_with_format(PayloadFormat::Alertmanager));
        play.change(change);
        play.until(1);
        let labels = play.tries[0].1.events[0].labels.clone().unwrap();
        assert_eq!(labels.warning, expected, "{change}");
    }
}

#[test]
fn an_incident_of_an_earlier_release_keeps_its_labels() {
    let mut play = Play::new(rule_with_format(PayloadFormat::Alertmanager));
    play.change("db slow");
    play.until(1);
    play.receiver.state.opened.values_mut().for_each(|opened| opened.labels.warning = false);
    assert_eq!(play.until(301), ["db slow<slow"]);
    assert!(!play.tries[1].1.events[0].labels.as_ref().unwrap().warning);
}

#[test]
fn quiet_hours_let_only_an_incident_be_resolved() {
    for (format, expected) in [
        (PayloadFormat::PagerDuty, "db up<down 249s"),
        (PayloadFormat::Alertmanager, "db up<down 249s"),
        (PayloadFormat::Slack, ""),
    ] {
        let way = rule_with_format(format).method;
        let script = format!("1 db down:\n240 web down: db down<up\n250 db up:\n260: {expected}");
        let mut play = play(AlertRule { method: way, ..quiet() }, &script);
        assert!(!play.until(799).concat().contains("web"));
        assert!(play.until(800).concat().contains("web down<up"));
    }
}

#[test]
fn urgent_news_comes_first() {
    for format in [PayloadFormat::Ntfy, PayloadFormat::PagerDuty] {
        let mut play = Play::new(rule_with_format(format));
        let cameras: Vec<String> = (10..40).map(|no| format!("camera-{no}")).collect();
        play.world.minor = cameras.iter().map(|camera| subject(camera)).collect();
        let targets = || cameras.iter().map(String::as_str).chain(["till"]);
        targets().for_each(|target| play.change(&format!("{target} down")));
        play.change("agent away");
        play.until(100);
        let message = &play.tries[0].1;
        assert!(shown(message).starts_with("till down<up, agent away<connected, camera-10 "));
        assert!(message.subject().starts_with("till down; agent: no contact; camera-10, "));

        play.tries.clear();
        targets().for_each(|target| play.change(&format!("{target} up")));
        play.until(200);
        assert!(play.tries[0].1.subject().starts_with("till, camera-10, "));
    }
}

#[test]
fn the_name_of_a_removed_target_is_forgotten_once_its_alert_is_closed() {
    let play = play(rule(), "1 db down:\n5 db gone: db down<up\n9: db gone<down 4s");
    assert!(!play.receiver.state.json().contains("db"));
}

#[test]
fn quiet_hours_hold_back_the_second_incident_and_renew_the_first() {
    let way = rule_with_format(PayloadFormat::Alertmanager).method;
    let script = "1 db slow:
         250 db down: db slow<up
         799: db slow<slow; db slow<slow
         800: db down<slow 249s";
    let tries = play(AlertRule { method: way, ..quiet() }, script).tries;
    assert!(tries.iter().all(|(_, message)| !message.events[0].is_reminder));
}

#[test]
fn a_reminder_says_how_long_the_problem_has_lasted() {
    let rule = AlertRule { repeat: Some(Duration::from_secs(299)), ..rule() };
    let tries = play(rule, "0 db down:\n300: db down<up; db down<down").tries;
    let texts: Vec<_> = tries.iter().map(|(_, sent)| [sent.subject(), sent.text()]).collect();
    let reminder = ["db down (still down after 5 min)", "as it is; still down after 5 min"];
    assert_eq!(texts, [["db down", "as it is"], reminder]);
}

#[test]
fn a_reminder_comes_before_a_recovery() {
    let mut play = Play::new(mail_rule(r#""a@h""#));
    play.change("db down");
    play.change("web down");
    play.deliver_mail(1, &Receipt::default());
    play.change("db up");
    let message = play.deliver_mail(3601, &Receipt::default()).message;
    assert_eq!(message.events[0].subject.name().as_str(), "web");
    assert_eq!(message.events.len(), 2);
}

#[test]
fn the_managers_own_outage_opens_no_incident_once_it_is_over() {
    let url = "http://127.0.0.1:9/".parse().unwrap();
    let way = DeliveryMethod::Webhook { url, body: PayloadFormat::PagerDuty };
    let mut play = Play::new(AlertRule { method: way, ..rule() });
    play.line = Line::Cut;
    play.world.set(subject("local"), Condition::UplinkDown, 0);
    play.world.set(subject("db"), Condition::Down, 0);
    assert_eq!(play.until(50), [""; 0]);
    play.line = Line::Works;
    play.world.set(subject("local"), Condition::Fine, 50);
    let sent = play.until(100).concat();
    assert!(sent.contains("db down<up") && !sent.contains("local uplink down<"), "{sent}");
}

#[test]
fn an_alert_about_an_unchecked_target_recovers_only_if_monitoring_resumes() {
    for (end, closure) in
        [(Visibility::Visible(at(15)), None), (Visibility::Removed, Some(Closure::Unwatched))]
    {
        let mut play = Play::new(AlertRule { repeat: Some(Duration::from_secs(10)), ..rule() });
        play.world.unchecked = Some((name("agent"), name("db")));
        play.world.visibility = Some(Visibility::Lost);
        play.until(15);
        play.world.unchecked = None;
        play.world.visibility = Some(end);
        play.until(19);
        let events = play.tries.iter().flat_map(|(_, message)| &message.events);
        let marks = Vec::from_iter(events.map(|event| (event.is_reminder, event.closure)));
        assert_eq!(marks, [(false, None), (true, None), (false, closure)]);
    }
}

#[test]
fn only_the_recovery_from_an_outage_names_what_is_still_down() {
    for (changes, expected) in [
        ("db up", &["db: nas, web"][..]),
        ("db up, wiki up", &["db: nas, web"]),
        ("db up, nas up", &["nas: web"]),
        ("db up, nas muted", &["db: web"]),
        ("db up, nas up, web up", &[]),
        ("db gone", &[]),
        ("wiki up", &[]),
    ] {
        let mut play = play(rule(), "0 db down:\n0 nas down:\n0 web down:\n0 wiki slow:");
        play.until(100);
        changes.split(", ").for_each(|change| play.change(change));
        play.until(200);
        let mentions = play.tries[1].1.events.iter().filter_map(|event| {
            let (_, names) = event.text.split_once("; still down: ")?;
            Some(format!("{}: {names}", event.subject.name()))
        });
        assert_eq!(Vec::from_iter(mentions), expected, "{changes}");
    }
}

impl Play {
    fn obstacle(&self, subject: &Subject) -> Option<Obstacle> {
        self.receiver.obstacle(&self.world, subject, at(self.second))
    }
}

#[test]
fn only_trouble_with_the_targets_of_others_is_kept_from_a_receiver() {
    for (change, is_elsewhere, expected) in [
        ("agent trouble", true, Some(Obstacle::OtherTargets)),
        ("agent trouble", false, None),
        ("agent away", true, None),
    ] {
        let mut play = Play::new(rule());
        play.world.is_trouble_elsewhere = is_elsewhere;
        play.change(change);
        assert_eq!(play.until(60).is_empty(), expected.is_some(), "{change}");
        assert_eq!(play.obstacle(&subject("agent")), expected, "{change}");
    }
}

#[test]
fn a_kind_of_event_is_an_obstacle_only_if_there_is_such_news() {
    for (script, expected) in [
        ("9:", None),
        ("1 db slow:\n9:", Some(EventKind::Slow)),
        ("1 db down:\n9: db down<up", None),
        ("1 db down:\n9 db up: db down<up", Some(EventKind::Up)),
    ] {
        let play = play(AlertRule { on: vec![EventKind::Down], ..rule() }, script);
        assert_eq!(play.obstacle(&subject("db")), expected.map(Obstacle::Unsubscribed), "{script}");
    }
}

#[test]
fn only_a_mild_symptom_is_too_mild_and_only_for_an_incident() {
    let line = Subject::Line(name("agent"));
    for (format, condition, expected) in [
        (PayloadFormat::PagerDuty, Condition::MildlyDegraded, Some(Obstacle::TooMild)),
        (PayloadFormat::PagerDuty, Condition::SeverelyDegraded, None),
        (PayloadFormat::Json, Condition::MildlyDegraded, None),
    ] {
        let mut play = Play::new(rule_with_format(format));
        play.world.set(line.clone(), condition, 0);
        assert_eq!(play.until(60).is_empty(), expected.is_some(), "{condition:?}");
        assert_eq!(play.obstacle(&line), expected, "{condition:?}");
    }
}

#[test]
fn a_message_on_its_way_is_an_obstacle_only_for_its_own_subjects() {
    let mut play = play(rule(), "1 db down:");
    play.receiver.observe(&play.world, &name("host"), at(1), String::new);
    assert_eq!(play.obstacle(&subject("db")), Some(Obstacle::Sending));
    assert_eq!(play.obstacle(&subject("web")), None);
}

#[test]
fn the_last_message_about_a_site_is_remembered_until_the_site_is_removed() {
    let mut play = Play::new(rule());
    let site = subject("agent-a");
    for (change, second) in [("agent-a away", 100), ("agent-a up", 200)] {
        play.change(change);
        assert_eq!(play.until(second).len(), 1);
    }
    assert!(play.receiver.last_told(&site).is_some_and(|told| told.is_over()));

    play.world.set(site.clone(), Condition::Gone, 200);
    play.until(201);
    assert_eq!(play.receiver.last_told(&site), None);
}

#[test]
fn a_message_about_the_manager_is_not_remembered_among_those_about_sites() {
    let mut play = Play::new(rule());
    play.change("host alive");
    assert_eq!(play.until(9), ["host alive<connected"]);
    assert_eq!(play.receiver.state.latest_others, []);
}

#[test]
fn flapping_and_trouble_are_marked_as_warnings() {
    for change in ["db flapping", "agent-1 flapping", "agent-1 trouble"] {
        let mut play = Play::new(rule());
        play.change(change);
        play.until(1);
        assert!(play.tries[0].1.json().contains(r#""urgent":false"#), "{change}");
    }
}

#[test]
fn an_outage_that_the_user_lowers_keeps_its_incident_and_wakes_again_when_it_is_raised() {
    let repeat = Some(Duration::from_mins(1));
    let mut play = Play::new(AlertRule { repeat, ..rule_with_format(PayloadFormat::PagerDuty) });
    play.change("db down");
    play.until(10);
    play.world.minor.insert(subject("db"));
    play.until(70);
    play.world.minor.clear();
    play.until(80);
    let told =
        Vec::from_iter(play.tries.iter().map(|(second, message)| (*second, message.urgency())));
    assert_eq!(told, [(1, Urgency::Urgent), (61, Urgency::Warning), (71, Urgency::Urgent)]);
}

#[test]
fn severe_loss_is_news_unless_it_began_well_before_the_message_about_mild_loss() {
    for (began, count) in [(11, 0), (12, 1)] {
        let line = Subject::Line(name("shop"));
        let mut play = Play::new(rule());
        play.until(100);
        play.world.set(line.clone(), Condition::MildlyDegraded, 0);
        play.until(110);
        play.world.set(line, Condition::SeverelyDegraded, began);
        assert_eq!(play.until(120).len(), count, "{began}");
    }
}

#[test]
fn lesser_news_waits_for_a_new_outage_but_urgent_news_does_not() {
    for script in [
        "1 web slow:
         20 cam down:
         45 cam up:
         46: web slow<up",
        "1 web slow:
         20 cam down:
         50:
         51: cam down<up, web slow<up",
        "1 db down:
         20 cam down:
         31:
         32: cam down<up, db down<up",
        // The wait is limited, even if outages keep overlapping.
        "1 web slow:
         20 cam down:
         40 db down:
         45 cam up:
         61:
         62: db down<up, web slow<up",
    ] {
        play(AlertRule { group_wait: Duration::from_secs(30), ..rule() }, script);
    }
}

/// Returns the selection of a customer who has the target `db` and the agent `shop`.
fn customer() -> Selection {
    let text = br#"{"agents":[{"name":"shop","dials_in":true},{"name":"agent","dials_in":true}],
        "groups":[{"name":"acme","agents":["shop"]}],
        "targets":[{"name":"db","address":"h:1","group":"acme"},{"name":"web","address":"h:2","agents":["agent"]}]}"#;
    parse_fleet(text, KeyRule::Waived).unwrap().select(&["group:acme".parse().unwrap()])
}

#[test]
fn a_receiver_hears_of_the_monitoring_itself_only_as_far_as_it_subscribes() {
    let receiver = |rule, part| Receiver::new(rule, part, ReceiverState::default());
    let receivers = [
        receiver(rule(), Selection::default()),
        receiver(rule(), customer()),
        receiver(AlertRule { on: vec![EventKind::Down], ..rule() }, Selection::default()),
    ];
    for (subject, expected) in [
        (Subject::Receiver(name("chat")), [true, false, false]),
        (Subject::Receiver(name("ops")), [false, false, false]),
        (Subject::Certificate(name("db")), [true, true, false]),
    ] {
        assert_eq!(receivers.each_ref().map(|it| it.concerns(&subject)), expected, "{subject:?}");
    }

    let world = World { unchecked: Some((name("agent"), name("db"))), ..World::default() };
    let others = coverage::other_agents();
    let spots = receivers.each_ref().map(|it| {
        it.blind_spots(&world, &others).pop().map(|spot| (spot.agent.as_str(), spot.reason))
    });
    let anonymous = (others.as_str(), Blindness::CannotProbe.description());
    assert_eq!(spots, [Some(("agent", "no ping")), Some(anonymous), None]);
    let is_ignored = receivers.map(|it| it.visibility(&world, &name("web")) == Visibility::Removed);
    assert_eq!(is_ignored, [false, true, true]);
}

#[test]
fn an_incident_is_closed_if_its_target_leaves_the_selection_in_an_unknown_state() {
    let mut play =
        play(rule_with_format(PayloadFormat::PagerDuty), "1 web down:\n5 web unknown: web down<up");
    play.receiver.part = customer();
    assert_eq!(play.until(6).len(), 1);
    assert_eq!(play.tries[1].1.events[0].is.condition, Condition::Gone);
}

#[test]
fn a_message_is_overtaken_by_a_muted_problem_but_not_by_an_unknown_state() {
    for (told, then, is_overtaken) in [
        ("db down", "db muted", true),
        ("db down", "db unknown", false),
        ("db up", "db muted", false),
    ] {
        let mut play = play(rule(), &format!("1 db slow:\n2 {told}: db slow<up"));
        play.until(3);
        play.change(then);
        let found = play.receiver.is_no_longer_true(&play.world, &play.tries[1].1, at(4));
        assert_eq!(found, is_overtaken, "{told}, {then}");
    }
}

#[test]
fn a_message_about_unchecked_targets_is_overtaken_once_they_are_checked() {
    let mut play = Play::new(rule());
    play.line = Line::Away;
    play.world.unchecked = Some((name("agent"), name("db")));
    play.world.visibility = Some(Visibility::Lost);
    play.until(2);
    assert!(!play.receiver.is_no_longer_true(&play.world, &play.tries[0].1, at(3)));
    play.world.visibility = Some(Visibility::Visible(at(3)));
    assert!(play.receiver.is_no_longer_true(&play.world, &play.tries[0].1, at(3)));
}

#[test]
fn a_new_warning_comes_before_an_urgent_reminder() {
    let rule = AlertRule { repeat: Some(Duration::from_mins(1)), ..rule() };
    play(rule, "0 db down:\n60 web slow: db down<up\n61: web slow<up, db down<down");
}

#[test]
fn an_older_outage_from_a_backlog_does_not_repeat_the_current_one() {
    let mut play = play(rule(), "100 db down:\n101: db down<up");
    play.world.ended.push(outage("db", 10, 50));
    assert_eq!(play.receiver.differences(&play.world, &play.world.ended, at(102)), []);
}

#[test]
fn only_the_end_of_an_outage_that_may_be_unheard_of_is_told_in_the_past_tense() {
    for (problem, end, text) in
        [("down", "up", "as it was"), ("down", "slow", "as it is"), ("slow", "up", "as it is")]
    {
        let mut play = play(chat(), &format!("0 away:\n1 db {problem}:\n25 db {end}:\n26 back:"));
        play.until(60);
        assert_eq!(play.tries.last().unwrap().1.events[0].text, text, "{problem} {end}");
    }
}

#[test]
fn a_past_outage_of_a_site_is_left_out_if_the_current_one_covers_it() {
    for (away_since, count) in [(10, 1), (60, 2)] {
        let mut play = Play::new(rule());
        play.until(100);
        play.world.set(subject("agent"), Condition::Away, away_since);
        let cut = Change { subject: subject("agent"), ..outage("agent", 20, 50).change };
        play.world.ended.push(play.world.event_of(cut));
        play.until(101);
        assert_eq!(play.tries[0].1.events.len(), count, "{away_since}");
    }
}

#[test]
fn an_escalated_incident_leaves_room_for_its_second_request() {
    let mut play =
        play(rule_with_format(PayloadFormat::PagerDuty), "1 db slow:\n2 db down: db slow<up");
    assert_eq!(play.receiver.events_max(), 20);
    play.until(3);
    assert_eq!(play.receiver.events_max(), 10);
}

#[test]
fn a_source_without_a_gate_opens_a_warning_after_a_recovery() {
    let script = "1 db down:
        2 db up: db down<up
        3 db flapping: db up<down 1s
        4: db flapping<up";
    let play = play(rule_with_format(PayloadFormat::PagerDuty), script);
    assert!(play.world.verdict(&subject("db"), &Selection::default()).notice().is_some());
}

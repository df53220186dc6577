//! Tests how the manager handles a wrong system clock, repeated failures, and edits during an
//! incident.

use super::*;
use crate::agent::simulated::sample;
use crate::manager::board::LinkState;
use crate::manager::evaluate::clock_step::{ClockAge, ClockStep};
use crate::manager::silences::{NewSilence, SilenceRequest};
use crate::manager::store::agent_state::AgentState;
use crate::manager::store::replay::tests::made;
use crate::model::alert::AlertEvent;
use crate::model::record::{Body, Record};
use crate::model::{Epoch, FailureKind, Mono};
use crate::sys::clock::simulated as time;
use crate::sys::files::{StateFile, simulated as disk};

/// In milliseconds: the right time when a test begins, and an hour.
const T0: i64 = 1_800_000_000_000;
const HOUR: i64 = 3_600_000;

/// A manager in simulated time whose only agent is never reached.
struct Played {
    core: Arc<Core>,
    second: u64,
    rounds: Rounds,
    is_judging: bool,
    /// Alerts and notices, each with its second.
    said: Vec<(u64, String)>,
}

impl Played {
    fn start(second: u64) -> Played {
        time::set_mono(Mono(second * 1_000_000));
        let options = ManagerOptions::of_test(Path::new("/manager"));
        let core = Core::assemble(options, None).unwrap();
        let fleet = r#"{"agents":[{"name":"a","address":"127.0.0.1:1"}],
            "targets":[{"name":"db","address":"127.0.0.1:2"},
                {"name":"nas","address":"127.0.0.1:3","interval":"1h"}],
            "alerts":[{"name":"ops","run":["x"],"group_wait":"0s","repeat":"2h"},
                {"name":"watchdog","run":["x"],"on":["alive"],"repeat":"1m"}]}"#;
        let path = Path::new("/fleet.json");
        files::replace(path, fleet.as_bytes()).unwrap();
        core.load(path).unwrap();
        Played { core, second, rounds: Rounds::default(), is_judging: true, said: Vec::new() }
    }

    /// Runs the manager until second `until`, while the host's clock is wrong by `off_ms`.
    fn run(&mut self, until: u64, off_ms: i64) {
        time::set_wall_at_zero(T0 + off_ms);
        for second in self.second..until {
            time::set_mono(Mono(second * 1_000_000));
            let said = &mut self.said;
            if self.is_judging {
                self.core.evaluate_once(&mut self.rounds);
            }
            self.core.run_housekeeping(1 + second % 30);
            self.core.deliver_all(&mut |message| {
                said.push((second, message.text()));
                Ok(())
            });
            let notices = self.core.take_notices().into_iter();
            said.extend(notices.map(|notice| (second, notice)));
        }
        self.second = until;
    }

    fn silence(&self, lasting: Duration) {
        let until = self.core.now().after(lasting);
        let targets = vec!["db".parse().unwrap()];
        self.core
            .mute(
                &SilenceRequest::Silence(NewSilence {
                    targets,
                    from: None,
                    until,
                    until_up: false,
                    note: String::new(),
                    ..NewSilence::default()
                }),
                "",
            )
            .unwrap();
        self.core.take_notices();
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn clock_jumps_are_reported_and_cause_no_early_alerts() {
    let (_time, _disk) = (time::start(1), disk::start());
    time::set_wall_at_zero(T0);
    let mut played = Played::start(0);
    played.silence(Duration::from_hours(1));
    played.run(10, 0);
    played.run(80, 960 * HOUR);
    played.run(100, 0);
    // This time the clock stays ahead.
    played.run(7_300, HOUR);
    let expected = [
        (10, "this host's clock is 40d ahead, and is ignored for now"),
        (60, "no contact with agent a; since 08:00 UTC"),
        (80, "this host's clock is correct again"),
        (100, "this host's clock is 1h ahead, and is ignored for now"),
        (400, "this host's clock is used again: time moves 1h forward"),
        (7_260, "no contact with agent a; since 09:00 UTC; still no contact after 2 h 1 min"),
    ];
    let expected = expected.map(|(second, text)| (second, text.to_string()));
    assert_eq!(played.said, expected);
}

#[test]
fn a_restart_right_after_a_clock_step_continues_in_the_new_time() {
    let (_time, _disk) = (time::start(1), disk::start());
    time::set_wall_at_zero(T0);
    let mut played = Played::start(0);
    played.run(10, 0);
    played.run(315, -24 * HOUR);
    assert_eq!(
        played.said.last().unwrap().1,
        "this host's clock is used again: time moves 1d back"
    );

    let stopped_at = played.core.now();
    drop(played);
    assert!(Played::start(315).core.now().since(stopped_at) <= Duration::from_secs(1));
}

/// What stops from one moment to the next.
#[derive(PartialEq)]
enum Stopped {
    Nothing,
    Results,
    Disk,
    History,
    Judge,
}

#[test]
fn a_manager_is_alive_while_results_come_and_are_judged_and_stored() {
    let (_time, _disk) = (time::start(1), disk::start());
    time::set_wall_at_zero(T0);
    let mut played = Played::start(0);
    let agent = "a".parse().unwrap();
    for (until, stopped, expected) in [
        (200, Stopped::Nothing, &[0, 60, 120, 180][..]),
        // What came last counts for three intervals, whatever comes of nas once an hour.
        (400, Stopped::Results, &[]),
        (500, Stopped::Nothing, &[400, 460]),
        (700, Stopped::Disk, &[]),
        (800, Stopped::Nothing, &[725, 785]),
        (1000, Stopped::History, &[]),
        (1100, Stopped::Nothing, &[1028, 1088]),
        (1300, Stopped::Judge, &[]),
        (1400, Stopped::Nothing, &[1300, 1360]),
    ] {
        let fails = (stopped == Stopped::Disk).then_some((0, disk::Failing::Full));
        disk::with(|disk| disk.fail(Path::new("/manager"), fails));
        played.said.clear();
        while played.second < until {
            let second = played.second;
            let db = (second.is_multiple_of(10) && stopped != Stopped::Results).then_some("db");
            for target in db.into_iter().chain((second == 200).then_some("nas")) {
                let target = target.parse().unwrap();
                let sample = sample(&target, Duration::ZERO, None, Duration::ZERO);
                let record = Record { seq: second + 1, at: sample.at, body: Body::Result(sample) };
                let now = played.core.now();
                played.core.board().record(&agent, Epoch(1), &record, |at| at, now);
            }
            if stopped == Stopped::History {
                played.core.handle_storage_error(&agent, &Error::new("disk full"));
            }
            played.is_judging = stopped != Stopped::Judge;
            played.run(second + 1, 0);
        }
        let alive = played.said.iter().filter(|(_, text)| text == "manager main is alive");
        assert_eq!(alive.map(|(second, _)| *second).collect::<Vec<_>>(), expected);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_manager_started_in_1970_uses_its_last_saved_time() {
    let (_time, _disk) = (time::start(1), disk::start());
    time::set_wall_at_zero(T0);
    let mut played = Played::start(0);
    played.silence(Duration::from_hours(1));
    played.run(10, 0);
    drop(played);
    time::set_wall_at_zero(0);
    let mut played = Played::start(1_000);
    let db = "db".parse().unwrap();
    let (fleet, now) = (played.core.fleet(), played.core.now());
    assert!(played.core.silences().muted(&fleet, now).cause((&db, None), now).is_some());
    played.run(1_030, -T0);
    // Now the network has set the clock.
    played.run(1_040, 0);
    assert_eq!(played.core.now(), clock::wall());
    played.run(3_700, 0);
    let said: Vec<_> = played.said.iter().map(|(at, text)| (*at, text.as_str())).collect();
    // The step of the clock looks like the end of a sleep, after which agents have another minute.
    let [(1_000, unset), (1_030, set), (1_090, "no contact with agent a; since 08:16 UTC")] =
        said[..]
    else {
        panic!("{said:?}");
    };
    assert!(unset.ends_with("behind, and is ignored for now"));
    assert!(set.starts_with("this host's clock is used again"), "{set}");
}

#[test]
fn a_repeated_failure_is_reported_once() {
    let _time = time::start(1);
    let data = tempfile::tempdir().unwrap();
    let core = Core::assemble(ManagerOptions::of_test(data.path()), None).unwrap();
    // A directory in place of the file makes every write fail.
    std::fs::create_dir(data.path().join("events.json")).unwrap();
    core.board().log_event("something".to_string(), Wall(1));
    for (minute, count) in [(0, 2), (1, 0), (4, 0), (8, 0), (14, 1)] {
        time::set_mono(Mono(0).after(Duration::from_mins(minute)));
        core.run_housekeeping(1);
        assert_eq!(core.take_notices().len(), count, "minute {minute}");
    }
}

#[test]
fn a_fleet_is_copied_once_and_in_force_before() {
    let dir = tempfile::tempdir().unwrap();
    let (file, data) = (dir.path().join("fleet.json"), dir.path().join("data"));
    std::fs::write(&file, r#"{"targets":["db 127.0.0.1:2"],"agents":[]}"#).unwrap();
    let core = Core::assemble(ManagerOptions::of_test(&data), None).unwrap();
    let copy = fleet_file::copy_path(&data);
    // A directory in its place makes every write fail, as a full disk does.
    std::fs::create_dir(&copy).unwrap();
    core.load(&file).unwrap();
    assert_eq!((core.fleet().targets.len(), core.take_notices().len()), (1, 1));
    std::fs::remove_dir(&copy).unwrap();
    core.run_housekeeping(1);
    assert_eq!(std::fs::read(&copy).unwrap(), std::fs::read(&file).unwrap());
    let written = files::stamp(&copy);
    core.load(&file).unwrap();
    core.run_housekeeping(1);
    assert_eq!(files::stamp(&copy), written);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_fleet_file_that_stays_rejected_causes_one_alert_across_a_restart() {
    let (_time, _disk) = (time::start(1), disk::start());
    time::set_wall_at_zero(T0);
    let mut played = Played::start(0);
    let path = Path::new("/fleet.json");
    let good = fleet_file::read_bytes(path).unwrap();
    // The first mistake is corrected in time.
    for (until, content) in [(290, &b"{"[..]), (300, &good), (700, br#"{"targetz":[]}"#)] {
        files::replace(path, content).unwrap();
        played.run(until, 0);
    }
    played.core = Core::assemble(ManagerOptions::of_test(Path::new("/manager")), None).unwrap();
    played.core.load_at_startup(path).unwrap();
    played.run(1_100, 0);
    files::replace(path, &good).unwrap();
    played.run(1_200, 0);

    played.said.retain(|(_, text)| text.starts_with("manager main"));
    let [(600, rejected), (1_101, loaded)] = &played.said[..] else { panic!("{:?}", played.said) };
    assert!(rejected.contains("rejects its fleet file") && rejected.contains("targetz"));
    assert_eq!(loaded, "manager main has loaded its fleet file; the problem began at 08:05 UTC");
}

/// A manager in simulated time that sends its alerts to Alertmanager.
struct Paging {
    core: Arc<Core>,
    second: u64,
    rounds: Rounds,
}

const DB: &str = r#"{"name":"db","address":"127.0.0.1:2","group":"shop","tags":["prod","sql"]}"#;

impl Paging {
    /// Starts a manager, and lets it open an incident for the target [`DB`].
    fn with_outage() -> Paging {
        time::set_wall_at_zero(T0);
        let mut paging = Paging { core: Paging::assemble(), second: 0, rounds: Rounds::default() };
        paging.edit(DB, "*");
        assert_eq!(paging.run(100, &["-db"]), ["down: db shop prod,sql"]);
        paging
    }

    fn assemble() -> Arc<Core> {
        Core::assemble(ManagerOptions::of_test(Path::new("/manager")), None).unwrap()
    }

    /// Returns a fleet with these targets, whose receiver selects those that match `pattern`.
    fn fleet(targets: &str, pattern: &str) -> String {
        format!(
            r#"{{"agents":[{{"name":"a","address":"127.0.0.1:1"}}],
            "targets":[{targets},"other 127.0.0.1:9"],
            "alerts":[{{"name":"am","webhook":"http://127.0.0.1:9/api/v2/alerts","on":["down","up"],
                "body":"alertmanager","group_wait":"0s","targets":["{pattern}"]}}]}}"#
        )
    }

    fn edit(&self, targets: &str, pattern: &str) {
        self.load(&Paging::fleet(targets, pattern));
    }

    fn load(&self, fleet: &str) {
        files::replace(Path::new("/fleet.json"), fleet.as_bytes()).unwrap();
        self.core.load(Path::new("/fleet.json")).unwrap();
    }

    fn silence(&self) {
        let targets = vec!["db".parse().unwrap()];
        let until = self.core.now().after(Duration::from_hours(24));
        let note = String::new();
        let request = SilenceRequest::Silence(NewSilence {
            targets,
            from: None,
            until,
            until_up: false,
            note,
            ..NewSilence::default()
        });
        self.core.mute(&request, "").unwrap();
    }

    /// Runs for some seconds, in which the agent reports `results` such as `+up` and `-down`.
    /// Returns the state and the labels of each alert that was sent.
    fn run(&mut self, seconds: u64, results: &[&str]) -> Vec<String> {
        let agent = "a".parse().unwrap();
        let mut sent = Vec::new();
        for second in (self.second..self.second + seconds).step_by(10) {
            time::set_mono(Mono(second * 1_000_000));
            for (index, result) in (1..).zip(results) {
                let why = result.starts_with('-').then_some(FailureKind::Refused);
                let target = result[1..].parse().unwrap();
                let sample = sample(&target, Duration::ZERO, why, Duration::ZERO);
                let record =
                    Record { seq: second + index, at: sample.at, body: Body::Result(sample) };
                let now = self.core.now();
                self.core.board().record(&agent, Epoch(1), &record, |at| at, now);
            }
            self.core.evaluate_once(&mut self.rounds);
            self.core.deliver_all(&mut |message| {
                sent.extend(message.events.iter().filter_map(describe_alert));
                Ok(())
            });
        }
        self.second += seconds;
        sent
    }
}

fn describe_alert(event: &AlertEvent) -> Option<String> {
    let labels = event.labels.as_ref()?;
    let tags: Vec<&str> = labels.tags.iter().map(|tag| tag.as_str()).collect();
    let mut words = vec![labels.name.to_string()];
    words.extend(labels.group.as_ref().map(Name::to_string));
    words.extend((!tags.is_empty()).then(|| tags.join(",")));
    words.extend(labels.serial.map(|serial| format!("#{serial}")));
    Some(format!("{}: {}", event.is.condition, words.join(" ")))
}

#[test]
fn an_incident_is_renewed_until_its_target_recovers() {
    let (_time, _disk) = (time::start(1), disk::start());
    let mut paging = Paging::with_outage();
    let renewals = ["down: db shop prod,sql"; 3];
    // The agent goes away, the outage is acknowledged, and then no agent probes the target.
    assert_eq!(paging.run(900, &[]), renewals);
    paging.silence();
    assert_eq!(paging.run(900, &["-db"]), renewals);
    paging.edit(&DB.replace('}', r#","agents":[]}"#), "*");
    assert_eq!(paging.run(900, &[]), renewals);
    paging.edit(DB, "*");
    assert_eq!(paging.run(100, &["+db"]), ["fine: db shop prod,sql"]);
    // The silence still keeps a new outage from paging.
    assert_eq!(paging.run(1_500, &["-db"]), [""; 0]);
}

#[test]
fn an_acknowledged_incident_ends_when_its_target_leaves_the_receiver_or_the_fleet() {
    for (targets, pattern) in [(DB, "other"), (r#""web 127.0.0.1:3""#, "*")] {
        let (_time, _disk) = (time::start(1), disk::start());
        let mut paging = Paging::with_outage();
        paging.silence();
        paging.edit(targets, pattern);
        assert_eq!(paging.run(100, &["-db"]), ["gone: db shop prod,sql"]);
    }
}

#[test]
fn labels_outlast_edits_and_restarts() {
    let (_time, _disk) = (time::start(1), disk::start());
    let mut paging = Paging::with_outage();
    let renamed = r#"{"name":"sql","was":"db","address":"127.0.0.1:2","tags":["test"]}"#;
    paging.edit(renamed, "*");
    assert_eq!(paging.run(300, &["-sql"]), ["down: db shop prod,sql"]);

    // Another target takes the name, and must not share the incident.
    let both = format!("{renamed},{}", DB.replace(":2", ":3"));
    paging.edit(&both, "*");
    assert_eq!(paging.run(100, &["-sql", "-db"]), ["down: db shop prod,sql #2"]);

    paging.core = Paging::assemble();
    paging.edit(&both, "*");
    assert_eq!(paging.run(100, &["+sql", "-db"]), ["fine: db shop prod,sql"]);
    assert_eq!(paging.run(50, &["-sql", "-db"]), ["down: sql test"]);
}

#[test]
fn an_incident_of_an_earlier_release_gets_no_new_labels() {
    let (_time, _disk) = (time::start(1), disk::start());
    let mut paging = Paging::with_outage();
    let mut state = paging.core.receivers.all().remove(0).state;
    state.opened = Default::default();
    StateFile::new(PathBuf::from("/manager/alerts/am.json"), "state").save(&state).unwrap();

    paging.core = Paging::assemble();
    paging.edit(&DB.replace(r#""db""#, r#""sql","was":"db""#), "*");
    assert_eq!(paging.run(300, &["-sql"]), ["down: db"]);
    assert_eq!(paging.run(100, &["+sql"]), ["fine: db"]);
    assert_eq!(paging.run(100, &["-sql"]), ["down: sql shop prod,sql"]);
}

#[test]
fn a_renamed_receiver_keeps_its_incidents_and_another_one_starts_afresh() {
    let (_time, _disk) = (time::start(1), disk::start());
    let mut paging = Paging::with_outage();
    let renamed = Paging::fleet(DB, "*").replace(r#""am""#, r#""duty""#);
    paging.load(&renamed);
    assert_eq!(paging.run(50, &["-db"]), [""; 0]);
    paging.core = Paging::assemble();
    paging.load(&renamed);
    assert_eq!(paging.run(50, &["-db"]), [""; 0]);

    paging.load(&Paging::fleet(DB, "*").replace(":9/api", ":10/api"));
    assert_eq!(paging.run(50, &["-db"]), ["down: db shop prod,sql"]);
}

#[test]
fn a_restart_announces_only_the_outages_in_records_that_were_not_evaluated() {
    // The results up to the last save, the later ones, and the number of outages to announce.
    for (evaluated, stored, expected) in [
        ("+xxx++", "", 0),
        ("+xxx++", "++", 0),
        ("+xxx++", "xxx++", 1),
        ("+xxx++xx", "x++", 1),
        ("+xxx++xxx+", "+", 1),
    ] {
        let _time = time::start(1);
        time::set_wall_at_zero(T0);
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        let start = || {
            let fleet = r#"{"agents":[{"name":"a","address":"127.0.0.1:1"}],
                "targets":[{"name":"db","address":"w:80"}]}"#;
            files::replace(&data.join("fleet.json"), fleet.as_bytes()).unwrap();
            let core = Core::assemble(ManagerOptions::of_test(data), None).unwrap();
            core.load(&data.join("fleet.json")).unwrap();
            core
        };
        let core = start();
        let (agent, id, epoch) = (made::name("a"), crate::model::Id(7), Epoch(1));
        made::called(data, id, "a");
        let mut history = made::epoch(data, id, 1, epoch, made::ONE_SEGMENT);
        for (index, letter) in evaluated.chars().chain(stored.chars()).enumerate() {
            time::set_mono(Mono((60 + index as u64) * 10_000_000));
            let at = core.now();
            let body = made::result("db", at, letter == '+');
            history.put(at, body.clone());
            if index < evaluated.len() {
                let record = Record { seq: history.last(), at, body };
                core.board().record(&agent, epoch, &record, |at| at, at);
                core.evaluate_once(&mut Rounds::default());
                core.notice("save".to_string());
                core.save_announced();
            }
        }
        let (_, before) = core.board().last_sequence_numbers();
        assert_eq!(before, 1);

        // A correction of the clock has moved the whole history by five minutes.
        let state = AgentState { otherwise_ms: Some(300_000), ..AgentState::default() };
        state.save(data, &agent).unwrap();
        let ended = start().board().ended(&made::name("db"));
        let announced = ended.iter().filter(|outage| outage.no > before).count();
        assert_eq!(announced, expected, "{evaluated} {stored}: {ended:?}");
    }
}

#[test]
fn a_restart_during_a_backlog_loses_none_of_its_outages() {
    // The restart comes before the last record, or while the outage waits for the agent `b`.
    for (agents, backlog_end) in [(r#"["a"]"#, 99), (r#"["a","b"]"#, 9)] {
        let _time = time::start(1);
        time::set_wall_at_zero(T0);
        let dir = tempfile::tempdir().unwrap();
        let start = || {
            let fleet = format!(
                r#"{{"agents":[{{"name":"a","address":"127.0.0.1:1"}},{{"name":"b","address":"127.0.0.1:2"}}],
                "targets":[{{"name":"db","address":"w:80","agents":{agents}}}]}}"#
            );
            let path = dir.path().join("fleet.json");
            files::replace(&path, fleet.as_bytes()).unwrap();
            let core = Core::assemble(ManagerOptions::of_test(dir.path()), None).unwrap();
            core.load(&path).unwrap();
            core
        };
        let core = start();
        let (agent, id, epoch) = (made::name("a"), crate::model::Id(7), Epoch(1));
        made::called(dir.path(), id, "a");
        let mut history = made::epoch(dir.path(), id, 1, epoch, made::ONE_SEGMENT);
        let mut receive = |body: Body, at: Wall| {
            history.put(at, body.clone());
            let (record, now) = (Record { seq: history.last(), at, body }, core.now());
            core.board().record(&agent, epoch, &record, |at| at, now);
        };
        let save_connected = |since: Wall, backlog_end: u64| {
            let (link, now) = (core.link_named(&agent).unwrap(), core.now());
            link.follow_clock_step(ClockStep { since: Wall(0), by_ms: 0 }, ClockAge::Unset);
            let backlog_end = Some((epoch, backlog_end));
            let last_seen = Some(now);
            let state = LinkState {
                connected: true,
                since,
                last_seen,
                backlog_end,
                ..LinkState::default()
            };
            core.board().set_link(&agent, state, now);
            core.evaluate_once(&mut Rounds::default());
            core.save_announced();
            link.save_if_changed().unwrap();
        };
        let cut_at = core.now();
        receive(made::began("db", Duration::from_secs(10)), cut_at);
        receive(made::result("db", cut_at, true), cut_at);
        save_connected(cut_at, 2);

        time::set_mono(Mono(3 * HOUR as u64 * 1_000));
        let now = core.now();
        core.board().apply_latest_results(&agent, epoch, backlog_end, &[], now);
        for (step, letter) in (1..).zip("+xxxx++".chars()) {
            let at = cut_at.after(Duration::from_secs(10 * step));
            receive(made::result("db", at, letter == '+'), at);
        }
        save_connected(now, backlog_end);
        let db = made::name("db");
        assert_eq!(core.board().ended(&db), [], "{agents}");

        let core = start();
        core.evaluate_once(&mut Rounds::default());
        let ended = core.board().ended(&db);
        assert!(matches!(ended[..], [outage] if outage.no > 0), "{agents}: {ended:?}");
    }
}

/// The catalogue as 0.12.0 left it, after one earlier release had pruned the first version of `nas`,
/// and another had dropped its title.
const SPLIT_CATALOGUE: [(&str, &str); 3] = [
    (
        "/manager/fleet.catalogue",
        r#"{"at":1000,"entry":"started"}
{"at":1000,"entry":"agent","name":"a","anchors":[]}
{"at":2000,"entry":"target","id":"0000000000000001","name":"nas","address":"192.0.2.2:445","agents":["a"]}
{"at":3000,"entry":"removed","id":"0000000000000002"}
"#,
    ),
    (
        "/manager/fleet.supplement",
        r#"{"at":1000,"entry":"terms"}
{"at":2000,"entry":"target","id":"0000000000000001","name":"nas","address":"192.0.2.2:445","agents":["a"],"title":"Files"}
{"at":2000,"entry":"target","id":"0000000000000002","name":"cam","address":"[fe80::1%eth0]:80","agents":["a"]}
"#,
    ),
    (
        "/manager/fleet.superseded",
        r#"{"at":1000,"entry":"started"}
{"at":1000,"entry":"target","id":"0000000000000001","name":"nas","address":"192.0.2.1:445","agents":["a"]}
"#,
    ),
];

const MERGED_CATALOGUE: &str = r#"{"at":1000,"entry":"started"}
{"at":1000,"entry":"target","id":"0000000000000001","name":"nas","address":"192.0.2.1:445","agents":["a"]}
{"at":1000,"entry":"agent","name":"a","anchors":[]}
{"at":1000,"entry":"terms"}
{"at":2000,"entry":"target","id":"0000000000000001","name":"nas","address":"192.0.2.2:445","agents":["a"],"title":"Files"}
{"at":2000,"entry":"target","id":"0000000000000002","name":"cam","address":"[fe80::1%eth0]:80","agents":["a"]}
{"at":3000,"entry":"removed","id":"0000000000000002"}
"#;

/// Writes `parts`, and a fleet file that agrees with the catalogue. Returns a manager that has yet to
/// load it.
fn manager_with(parts: &[(&str, &str)]) -> Arc<Core> {
    time::set_wall_at_zero(T0);
    let core = Core::assemble(ManagerOptions::of_test(Path::new("/manager")), None).unwrap();
    let fleet = r#"{"agents":[{"name":"a","dials_in":true}],
        "targets":[{"name":"nas","address":"192.0.2.2:445","agents":["a"],"title":"Files"}]}"#;
    for (path, text) in parts.iter().chain([&("/fleet.json", fleet)]) {
        files::replace(path.as_ref(), text.as_bytes()).unwrap();
    }
    core
}

/// Removes the entry with which a manager dates the upgrade.
fn without_upgrade(catalogue: &str) -> String {
    catalogue.split_inclusive('\n').filter(|line| !line.contains("counts_dependencies")).collect()
}

/// Returns the catalogue as a command reads it, apart from the upgrade.
fn catalogue_of_command() -> String {
    let mut fleet = Fleet::default();
    fleet_file::attach_catalogue(&mut fleet, "/manager".as_ref(), Wall(T0 as u64)).unwrap();
    without_upgrade(&fleet.catalogue.to_text())
}

/// Returns which of the catalogue's three files exist.
fn catalogue_parts() -> [bool; 3] {
    SPLIT_CATALOGUE.map(|(path, _)| files::exists(path.as_ref()))
}

#[test]
fn the_catalogue_is_merged_once_wherever_the_disk_fails_or_the_power_is_cut() {
    use disk::Failing::{Broken, ReadOnly, Taken};
    let data = Path::new("/manager");
    let mut dice = time::SeededRng::new(1);
    let mut states = std::collections::BTreeSet::new();
    for failing in [Taken, Broken, ReadOnly] {
        for (step, cuts_power) in (0..30).flat_map(|step| [(step, false), (step, true)]) {
            let case = format!("{failing:?} at step {step}, power cut: {cuts_power}");
            let (_time, _disk) = (time::start(1), disk::start());
            let mut core = manager_with(&SPLIT_CATALOGUE);
            disk::with(|disk| disk.fail(data, Some((step, failing))));
            _ = core.load("/fleet.json".as_ref());
            disk::with(|disk| disk.fail(data, None));
            if cuts_power {
                disk::with(|disk| disk.cut_power(data, &mut dice));
                core = manager_with(&[]);
            }
            let parts = catalogue_parts();
            assert_eq!(catalogue_of_command(), MERGED_CATALOGUE, "{case}");
            assert_eq!(catalogue_parts(), parts, "{case}");
            let saved = files::read_bounded(SPLIT_CATALOGUE[0].0.as_ref(), 1 << 20).unwrap();
            let saved = without_upgrade(&String::from_utf8(saved).unwrap());
            states.insert((saved == MERGED_CATALOGUE, parts));

            if core.fleet_path().is_none() {
                core.load("/fleet.json".as_ref()).unwrap();
            }
            core.run_housekeeping(1);
            assert_eq!(catalogue_parts(), [true, false, false], "{case}");
            assert_eq!(catalogue_of_command(), MERGED_CATALOGUE, "{case}");
        }
    }
    let expected = [
        (false, [true, true, true]),
        (true, [true, false, false]),
        (true, [true, false, true]),
        (true, [true, true, true]),
    ];
    assert_eq!(Vec::from_iter(states), expected, "every step must have been interrupted");
}

#[test]
fn leftover_side_files_restore_nothing_that_was_pruned_since() {
    let (_time, _disk) = (time::start(1), disk::start());
    let core = manager_with(&SPLIT_CATALOGUE);
    core.load("/fleet.json".as_ref()).unwrap();
    core.prune_catalogue(core.now()).unwrap();
    core.run_housekeeping(1);
    let pruned = catalogue_of_command();
    assert!(!pruned.contains("cam") && !pruned.contains("192.0.2.1"), "{pruned}");

    manager_with(&SPLIT_CATALOGUE[1..]).load("/fleet.json".as_ref()).unwrap();
    assert_eq!((catalogue_parts(), catalogue_of_command()), ([true, false, false], pruned));
}

#[test]
fn a_damaged_side_file_is_kept_when_it_is_merged() {
    for (path, intact) in &SPLIT_CATALOGUE[1..] {
        let (_time, _disk) = (time::start(1), disk::start());
        let damaged = format!("{intact}{{\"at\":3");
        let core = manager_with(&[&SPLIT_CATALOGUE[..], &[(path, &damaged)]].concat());
        core.load("/fleet.json".as_ref()).unwrap();
        assert_eq!(catalogue_parts(), [true, false, false]);
        assert_eq!(catalogue_of_command(), MERGED_CATALOGUE);
        let kept = files::read_bounded(format!("{path}.bad").as_ref(), 1 << 20).unwrap();
        assert_eq!(kept, damaged.as_bytes());
    }
}

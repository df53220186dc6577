//! Tests that the manager enforces its limits on an agent's records, runs, responses and new IDs.

use std::ops::ControlFlow;
use std::path::Path;

use super::*;
use crate::link::protocol::{Cursor, EPOCHS_MAX, EpochRange, Fork, Hello, Release, Role};
use crate::manager::collect::link::store::resume::UNLISTED_MAX;
use crate::manager::command::audit::{self, AgentAudit};
use crate::manager::evaluate::clock_step::{ClockAge, ClockStep};
use crate::manager::simulated::{SimLink, SimManager};
use crate::manager::store::history::History;
use crate::manager::store::replay;
use crate::manager::store::tail::{Positions, Tail};
use crate::model::key::{Key, Rights};
use crate::model::line::LineStatus;
use crate::model::record::{self, Body, SEQ_MAX, SeqSpan};
use crate::model::{ContentHash, Failure, FailureKind, Id, Phases, Sample};
use crate::sys::clock::simulated as time;
use crate::sys::files::{self, simulated as disk};
use crate::sys::journal::list_segments;

const DATA: &str = "/manager";

/// A manager with the agents `greedy` and `modest`.
fn manager(history_limit: u64) -> SimManager {
    let agents = r#"{"name":"greedy","address":"127.0.0.1:1"},
        {"name":"modest","address":"127.0.0.1:2"}"#;
    manager_of(agents, history_limit)
}

fn manager_of(agents: &str, history_limit: u64) -> SimManager {
    files::ensure_dir(Path::new(DATA)).unwrap();
    let fleet = Path::new("/manager/fleet.json");
    let text = format!(r#"{{"agents":[{agents}],"targets":[]}}"#);
    files::replace(fleet, text.as_bytes()).unwrap();
    let name = "main".parse().unwrap();
    SimManager::start(Path::new(DATA), &name, fleet, false, history_limit).unwrap()
}

fn hello(name: &str, id: u64) -> Hello {
    Hello::new(Role::Agent, Id(id), name.parse().unwrap(), Id(8), Wall(0))
}

fn begin(manager: &SimManager, name: &str, id: u64) -> SimLink {
    let hello = hello(name, id);
    manager.begin(&hello.name, &hello).unwrap()
}

fn say(session: &mut SimLink, message: &Message) -> Result<()> {
    session.hear(message.line().trim_end().as_bytes())
}

fn beat(epochs: Vec<EpochRange>, more: bool) -> Message {
    let status = Status { epochs, more, ..Status::default() };
    Message::Beat { at: Wall(0), status: Some(Box::new(status)) }
}

/// A record of about 200 bytes.
fn line(seq: u64) -> String {
    let mut line = String::new();
    let body =
        Body::Ended { target: "x".repeat(100).parse().unwrap(), address: "h:1".parse().unwrap() };
    record::write_line(&mut line, SeqSpan { first: seq, seq }, Wall(1), &body);
    line.trim_end().to_string()
}

fn result(at: Wall, fails: bool) -> Sample {
    let failure = fails.then(|| Failure { why: FailureKind::Refused, text: "refused".into() });
    Sample {
        target: "web".parse().unwrap(),
        at,
        us: 1_000,
        phases: Phases::default(),
        failure,
        tries: 1,
        late_us: 0,
        network: None,
        slow_addr: None,
        other_server: None,
        addr: None,
        tls: None,
    }
}

fn send(session: &mut SimLink, seq: u64) {
    session.hear(line(seq).as_bytes()).unwrap();
}

#[test]
fn a_clock_step_stays_due_until_it_is_saved() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(1 << 30);
    let session = begin(&manager, "greedy", 1);
    let link = &session.link;
    link.follow_clock_step(ClockStep { since: Wall(0), by_ms: -86_400_000 }, ClockAge::Unset);
    assert!(link.update_absences());
    disk::with(|disk| disk.fail(Path::new(DATA), Some((0, disk::Failing::Full))));
    assert!(link.save_if_changed().is_err());
    assert!(link.update_absences());
    disk::with(|disk| disk.fail(Path::new(DATA), None));
    link.save_if_changed().unwrap();
    assert!(!link.update_absences());
}

#[test]
fn only_a_session_over_the_backup_line_is_renewed() {
    for (public, is_renewed) in [("198.51.100.7", true), ("203.0.113.7", false), ("", false)] {
        let (_time, _disk) = (time::start(1), disk::start());
        let agent = r#"{"name":"shop","dials_in":true,"main_line":["203.0.113.0/24"]}"#;
        let manager = manager_of(agent, 1 << 30);
        let session = begin(&manager, "shop", 1);
        let mut intake = Intake::new(&session.link);
        let addresses = LineAddresses { public: public.parse().ok(), ..LineAddresses::default() };
        let line = Some(LineStatus { addresses, ..LineStatus::default() }.into());
        intake
            .handle_keepalive(Wall(0), Some(Box::new(Status { line, ..Status::default() })))
            .unwrap();
        assert!(intake.renew_on_backup_line().is_ok());

        time::set_mono(clock::mono().after(BACKUP_SESSION));
        assert_eq!(intake.renew_on_backup_line().is_err(), is_renewed, "{public}");
        assert_eq!(lock(&session.link.inner).renews, is_renewed);
    }
}

#[test]
fn a_blank_line_is_a_keepalive_whose_answer_replaces_the_managers_own() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(1 << 30);
    let mut session = begin(&manager, "greedy", 1);
    say(&mut session, &beat(Vec::new(), false)).unwrap();
    session.say();
    let pass = |ms| time::set_mono(clock::mono().after(Duration::from_millis(ms)));
    pass(9_000);
    for _ in 0..5 {
        assert_eq!(session.say(), "");
        session.hear(b"").unwrap();
        assert_eq!(session.say(), "\n");
        assert_eq!(session.link.shown().last_seen, Some(manager.now()));
        pass(10_100);
    }
    // The agent still gets keepalives if its own are lost.
    pass(400);
    assert!(session.say().starts_with(r#"{"msg":"beat""#));
    assert!((0..=CONTROL_MESSAGES_MAX).any(|_| session.hear(b"").is_err()));
}

#[test]
fn every_session_gets_the_slow_limits_of_its_own_targets_and_each_change() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(1 << 30);
    let set_slow = |slow: &str| {
        let text = format!(
            r#"{{"agents":[{{"name":"greedy","address":"127.0.0.1:1"}},
            {{"name":"modest","address":"127.0.0.1:2"}}],"targets":[
            {{"name":"a","address":"h:1","agents":["greedy"]{slow}}},
            {{"name":"b","address":"h:2","agents":["greedy"]{slow}}}]}}"#
        );
        files::replace(Path::new("/manager/fleet.json"), text.as_bytes()).unwrap();
        manager.reload().unwrap();
    };
    let limits = |session: &mut SimLink| {
        session.say().lines().find_map(|line| match Message::parse(line.as_bytes()) {
            Ok(Message::SlowLimits { us, .. }) => Some(us),
            _ => None,
        })
    };
    set_slow(r#","slow":"2s""#);
    assert_eq!(limits(&mut begin(&manager, "modest", 2)), None);
    let mut session = begin(&manager, "greedy", 1);
    assert_eq!(limits(&mut session), Some(vec![2_000_000]));
    assert_eq!(limits(&mut session), None);
    session.end("cut");

    let mut session = begin(&manager, "greedy", 1);
    assert_eq!(limits(&mut session), Some(vec![2_000_000]));
    set_slow("");
    assert_eq!(limits(&mut session), Some(vec![]));
}

/// What all histories take on disk.
fn on_disk() -> u64 {
    let root = Path::new(DATA).join("history");
    let dirs = files::list_dir(&root).unwrap().into_iter().map(|id| root.join(id));
    let segments = dirs.flat_map(|dir| {
        let names = list_segments(&dir).unwrap().into_iter();
        names.filter_map(move |segment| files::stamp(&dir.join(segment.name)))
    });
    segments.map(|segment| segment.bytes.next_multiple_of(4096)).sum()
}

#[test]
fn a_history_keeps_a_limited_number_of_runs() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(u64::MAX);
    let mut session = begin(&manager, "greedy", 7);
    for run in 1..=410 {
        say(&mut session, &Message::Epoch(Epoch(run))).unwrap();
        send(&mut session, 1);
    }
    session.settle().unwrap();
    let dir = Path::new(DATA).join("history").join(Id(7).to_string());
    assert_eq!(list_segments(&dir).unwrap().len(), 400);
}

/// Each id has its own history, so a stolen key could otherwise make any number of them.
#[test]
fn an_agent_can_change_its_id_only_every_five_minutes() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(u64::MAX);
    let link = begin(&manager, "greedy", 1).link;
    let key = Key::master([7; 32], Rights::Own).derive_for_agent(&link.name);
    for (minute, id, is_accepted) in
        [(0, 1, true), (0, 2, true), (0, 2, true), (4, 3, false), (4, 2, true), (5, 3, true)]
    {
        time::set_mono(Mono(minute * 60_000_000));
        let admitted = link.begin_session(&hello("greedy", id), Some(&key), [Wall(0); 2], None);
        assert_eq!(admitted.is_ok(), is_accepted, "{id} after {minute} minutes");
    }
}

#[test]
fn an_agent_that_sends_too_many_answers_is_disconnected() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(u64::MAX);
    let mut session = begin(&manager, "greedy", 7);
    let answer = Message::Rejected { hash: ContentHash(1), problems: Vec::new(), current: None };
    let answers = (0..1_000).take_while(|_| say(&mut session, &answer).is_ok()).count();
    assert_eq!(answers, CONTROL_MESSAGES_MAX);
}

#[test]
fn a_record_of_one_event_may_not_cover_several_numbers() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(u64::MAX);
    let mut session = begin(&manager, "greedy", 7);
    say(&mut session, &Message::Epoch(Epoch(0xe))).unwrap();
    let fields = r#"{"seq":9,"first":1,"at":1,"event":"ended","target":"web","address":"h:1"}"#;
    let mut line = fields.to_string();
    record::add_checksum(&mut line, 0);
    let error = session.hear(line.trim_end().as_bytes()).unwrap_err().to_string();
    assert!(error.ends_with("covers a range but is not a gap or a summary"), "{error}");
}

#[test]
fn an_agent_that_lists_too_many_runs_is_disconnected() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(u64::MAX);
    let mut session = begin(&manager, "greedy", 7);
    let mut listed = 0;
    let error = loop {
        let range = |n| EpochRange { epoch: Epoch((listed + n) as u64), first: 1, last: SEQ_MAX };
        let ranges = (0..EPOCHS_MAX).map(range).collect();
        if let Err(error) = say(&mut session, &beat(ranges, true)) {
            break error;
        }
        listed += EPOCHS_MAX;
        let remembered = session.link.state().announced_epochs.len();
        assert!(remembered <= UNLISTED_MAX + EPOCHS_MAX, "{remembered}");
    };
    assert_eq!(listed, RUNS_MAX);
    assert_eq!(error.to_string(), "the agent lists more than 16,384 runs");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn every_remembered_run_gets_a_gap_when_the_agent_loses_it() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(u64::MAX);
    let mut session = begin(&manager, "greedy", 7);
    let range = |n| EpochRange { epoch: Epoch(n), first: 1, last: 5 };
    let many = (UNLISTED_MAX + EPOCHS_MAX) as u64;
    for first in (1..=many).step_by(EPOCHS_MAX) {
        let listed = first..first + EPOCHS_MAX as u64;
        say(&mut session, &beat(listed.map(range).collect(), true)).unwrap();
    }
    // Now the agent has lost them all. Then it lists many others.
    say(&mut session, &beat(vec![range(100_000)], false)).unwrap();
    let others = 200_000..200_000 + EPOCHS_MAX as u64;
    say(&mut session, &beat(others.map(range).collect(), true)).unwrap();
    let name = "greedy".parse().unwrap();
    assert!((1..=many).all(|n| manager.cursor(&name, Epoch(n)) == 5));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn at_the_limit_only_the_largest_history_loses_records() {
    let (_time, _disk) = (time::start(1), disk::start());
    let bytes = 1024 * 1024;
    let manager = manager(bytes);
    let (mut greedy, mut modest) = (begin(&manager, "greedy", 7), begin(&manager, "modest", 9));
    say(&mut modest, &Message::Epoch(Epoch(0xe))).unwrap();
    say(&mut greedy, &Message::Epoch(Epoch(0xf))).unwrap();
    let mut modest_seq = 0;
    for seq in 1..=12_000 {
        send(&mut greedy, seq);
        if seq % 8 == 1 {
            modest_seq += 1;
            send(&mut modest, modest_seq);
        }
        if seq % 32 == 0 {
            assert!(on_disk() <= bytes, "{} after {seq}", on_disk());
        }
    }
    modest.settle().unwrap();
    greedy.settle().unwrap();
    assert!((bytes / 2..=bytes).contains(&on_disk()), "{}", on_disk());
    let audit = audit::run(Path::new(DATA)).unwrap();
    let runs: Vec<_> = audit.agents.iter().map(|agent| agent.epochs[0]).collect();
    assert!(audit.ok());
    assert_eq!(runs.iter().map(|run| run.totals.stored).sum::<u64>(), 13_500);
    assert!(runs[0].retired > 5_000 && runs[1].retired == 0, "{runs:?}");
}

/// Results by the second, of which some failed, and an export that has stopped at one of them.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn at_the_limit_good_results_are_summarised_first() {
    let (_time, _disk) = (time::start(1), disk::start());
    let bytes = 4 * 1024 * 1024;
    let manager = manager(bytes);
    let mut session = begin(&manager, "greedy", 7);
    say(&mut session, &Message::Epoch(Epoch(0xf))).unwrap();
    let (count, exported) = (60_000, 5_000);
    let places = format!(r#"{{"places":[[["{}","{}"],{exported}]]}}"#, Id(7), Epoch(0xf));
    files::ensure_dir(&Path::new(DATA).join("exports")).unwrap();
    files::replace(&Path::new(DATA).join("exports/x.json"), places.as_bytes()).unwrap();
    let fails = |seq| seq % 3_000 < 20;
    for seq in 1..=count {
        let mut line = String::new();
        let body = Body::Result(result(Wall(seq * 1_000), fails(seq)));
        record::write_line(&mut line, SeqSpan { first: seq, seq }, Wall(seq * 1_000), &body);
        session.hear(line.trim_end().as_bytes()).unwrap();
        assert!(seq % 256 > 0 || on_disk() <= bytes, "{} after {seq}", on_disk());
    }
    session.settle().unwrap();
    let audit = audit::run(Path::new(DATA)).unwrap();
    let run = audit.agents[0].epochs[0];
    assert!(audit.ok() && run.retired == 0 && run.totals.summarised > exported, "{run:?}");
    // Both read all results once: also whoever goes on within a segment that was summarised since.
    for from in [0, exported] {
        let places = Positions::from([((Id(7), Epoch(0xf)), from)]);
        let (mut answers, mut failures, mut summarised) = (0, 0, 0);
        let more = Tail::new(Path::new(DATA), places).poll(usize::MAX, |heard| {
            let record = Record::parse(heard.line.expect("no hole")).unwrap();
            match record.body {
                Body::Result(sample) if sample.ok() => answers += 1,
                Body::Result(_) => failures += 1,
                Body::Summary { of, .. } => {
                    answers += of.iter().map(|of| of.count).sum::<u64>();
                    summarised = record.seq;
                }
                other => panic!("{other:?}"),
            }
            ControlFlow::Continue(())
        });
        let failed = (from + 1..=count).filter(|seq| fails(*seq)).count() as u64;
        assert_eq!((more, failures, answers), (Ok(false), failed, count - from - failed));
        // The last record of a segment stays as it is.
        let whole_since = replay::uncompacted_since(Path::new(DATA)).unwrap();
        assert_eq!(whole_since, Wall((summarised + 1) * 1_000));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn on_a_small_disk_the_oldest_records_go_but_none_for_other_programs() {
    let (_time, _disk) = (time::start(1), disk::start());
    let leave = |free| disk::with(|disk| disk.leave(Path::new(DATA), free, true));
    let free = 1_000_000;
    leave(free);
    let mut manager = manager(1024 * 1024 * 1024);
    let mut session = begin(&manager, "greedy", 7);
    say(&mut session, &Message::Epoch(Epoch(0xf))).unwrap();
    for seq in 1..=12_000 {
        time::set_mono(Mono(seq * 100_000));
        send(&mut session, seq);
        session.settle().unwrap();
        let taken = on_disk();
        assert!(taken <= free * 4 / 5 && (seq < 6_000 || taken >= free / 2), "{taken} at {seq}");
    }
    // Others fill the disk. The session is renewed as soon as there is room.
    leave(0);
    let (before, mut now) = (on_disk(), clock::mono());
    let stored = |of: &SimManager| of.cursor(&"greedy".parse().unwrap(), Epoch(0xf));
    for is_full in [true, true, true, false] {
        if !is_full {
            leave(free / 10);
        }
        (stored(&manager) + 1..=12_100).for_each(|seq| send(&mut session, seq));
        session.settle().unwrap();
        now = now.after(Duration::from_secs(20));
        time::set_mono(now);
        session.settle().unwrap();
        assert_eq!(session.link.is_session_over(), !is_full);
        assert!(session.link.shown().unstored.is_some());
        // What was not durable comes again.
        assert!(before - on_disk().min(before) <= 32 * 1024, "{before} {}", on_disk());
    }
    let mut session = begin(&manager, "greedy", 7);
    say(&mut session, &Message::Epoch(Epoch(0xf))).unwrap();
    (stored(&manager) + 1..=12_100).for_each(|seq| send(&mut session, seq));
    session.settle().unwrap();
    now = now.after(Duration::from_secs(20));
    time::set_mono(now);
    session.settle().unwrap();
    manager.end_syncs(now);
    assert_eq!(session.link.shown().unstored, None);
    assert_eq!(stored(&manager), 12_100);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_small_history_stays_while_its_agent_is_away_or_removed() {
    let (_time, _disk) = (time::start(1), disk::start());
    let bytes = 1024 * 1024;
    let mut left = History::open(Path::new(DATA), Id(11), &"left".parse().unwrap()).unwrap();
    let mut before = manager(bytes);
    let mut modest = begin(&before, "modest", 9);
    say(&mut modest, &Message::Epoch(Epoch(0xe))).unwrap();
    for seq in 1..=1000 {
        send(&mut modest, seq);
        left.take_line(Epoch(0xd), line(seq).as_bytes()).unwrap();
    }
    left.store().unwrap();
    modest.end("killed");
    time::set_mono(Mono(0).after(Duration::from_secs(10)));
    (0..2).for_each(|_| before.turn(|_| Ok(())));
    drop((before, left));
    let manager = manager(bytes);
    let mut greedy = begin(&manager, "greedy", 7);
    say(&mut greedy, &Message::Epoch(Epoch(0xf))).unwrap();
    for seq in 1..=8000 {
        send(&mut greedy, seq);
        if seq % 32 == 0 {
            assert!(on_disk() <= bytes, "{} after {seq}", on_disk());
        }
    }
    let mut modest = begin(&manager, "modest", 9);
    say(&mut modest, &Message::Epoch(Epoch(0xe))).unwrap();
    send(&mut modest, 1001);
    modest.settle().unwrap();
    let audit = audit::run(Path::new(DATA)).unwrap();
    assert!(audit.ok());
    let retired = |agent: &AgentAudit| (agent.name.to_string(), agent.epochs[0].retired > 0);
    let retired: Vec<_> = audit.agents.iter().map(retired).collect();
    let expected = [("greedy", true), ("left", false), ("modest", false)];
    assert_eq!(retired, expected.map(|(name, is)| (name.to_string(), is)));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn many_tiny_or_lost_runs_stay_within_the_limit() {
    let (_time, _disk) = (time::start(1), disk::start());
    let bytes = 1024 * 1024;
    let manager = manager(bytes);
    let mut session = begin(&manager, "greedy", 7);
    for run in 1..=300 {
        say(&mut session, &Message::Epoch(Epoch(run))).unwrap();
        send(&mut session, 1);
        session.settle().unwrap();
        assert!(on_disk() <= bytes, "{} after run {run}", on_disk());
    }
    for listed in [1000, 2000, 3000] {
        let range = |n| EpochRange { epoch: Epoch(listed + n), first: 1, last: 5 };
        let ranges: Vec<_> = (1..EPOCHS_MAX as u64).map(range).collect();
        say(&mut session, &beat(ranges, false)).unwrap();
        assert!(on_disk() <= bytes, "{} after {listed}", on_disk());
    }
    let audit = audit::run(Path::new(DATA)).unwrap();
    assert!(audit.ok());
    let runs = &audit.agents[0].epochs;
    // The runs of the first two lists are lost. Those of the third may still come.
    assert_eq!(runs.iter().map(|run| run.totals.dropped).sum::<u64>(), 2 * 255 * 5);
}

#[test]
fn nothing_is_taken_after_the_session_was_cut() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(u64::MAX);
    let mut session = begin(&manager, "greedy", 7);
    say(&mut session, &Message::Epoch(Epoch(1))).unwrap();
    send(&mut session, 1);
    session.link.end_session("its key was removed");
    assert!(session.hear(line(2).as_bytes()).is_err());
}

/// The cursors that the manager has sent, with the checksums as they are in its answer.
fn resumed(session: &mut SimLink) -> Vec<Cursor> {
    let said = session.say();
    let messages = said.lines().map(|line| Message::parse(line.as_bytes()).unwrap());
    let cursors = messages.filter_map(|message| match message {
        Message::Resume(cursors) => Some(cursors),
        _ => None,
    });
    cursors.flatten().collect()
}

#[test]
fn the_rest_of_a_run_continues_under_a_new_epoch_without_a_gap() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(u64::MAX);
    let (old, new) = (Epoch(1), Epoch(2));
    let range = |epoch, first, last| vec![EpochRange { epoch, first, last }];
    let status = |epochs| Status { epochs, ..Status::default() };
    let tell = |session: &mut SimLink, status: Status| {
        say(session, &Message::Beat { at: Wall(0), status: Some(Box::new(status)) }).unwrap();
        resumed(session)
    };
    let answer = |epoch, seq, record: u64| Cursor {
        record: Some(record),
        c: record::checksum_of(line(record).as_bytes(), record),
        ..(epoch, seq).into()
    };
    let mut session = begin(&manager, "modest", 7);
    assert_eq!(tell(&mut session, status(range(old, 1, 9))), [(old, 0).into()]);
    say(&mut session, &Message::Epoch(old)).unwrap();
    (1..=600).for_each(|seq| send(&mut session, seq));
    session.end("put back");
    // The agent has other records after number 400. It asks about one that is far from the end.
    let mut session = begin(&manager, "modest", 7);
    let known = status(range(old, 1, 500));
    assert_eq!(tell(&mut session, known.clone()), [answer(old, 600, 500)]);
    let asks = |seq| Status { compare: Some((old, seq).into()), ..known.clone() };
    assert_eq!(tell(&mut session, asks(2)), [answer(old, 600, 2)]);
    let beyond = Cursor { record: Some(601), ..(old, 600).into() };
    assert_eq!(tell(&mut session, asks(601)), [beyond]);
    let forks = vec![Fork { epoch: new, of: old, after: 400 }];
    let divided = Status { forks, ..status(range(new, 401, 700)) };
    assert_eq!(tell(&mut session, divided), [(new, 400).into()]);
    say(&mut session, &Message::Epoch(new)).unwrap();
    (401..=700).for_each(|seq| send(&mut session, seq));
    session.end("it is over");
    let audit = audit::run(Path::new(DATA)).unwrap();
    let epochs = audit.agents.iter().flat_map(|agent| &agent.epochs);
    let found = epochs.map(|found| (found.epoch, found.last, found.totals.all(), found.missing));
    assert_eq!(found.collect::<Vec<_>>(), [(old, 600, 600, 0), (new, 700, 300, 0)]);
}

#[test]
fn records_that_a_run_has_forgotten_become_a_gap() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(u64::MAX);
    let range = |last| vec![EpochRange { epoch: Epoch(1), first: 1, last }];
    let mut session = begin(&manager, "modest", 7);
    say(&mut session, &beat(range(9), false)).unwrap();
    say(&mut session, &Message::Epoch(Epoch(1))).unwrap();
    (1..=5).for_each(|seq| send(&mut session, seq));
    session.end("put back");
    let mut session = begin(&manager, "modest", 7);
    say(&mut session, &beat(range(4), false)).unwrap();
    assert_eq!(resumed(&mut session)[0].seq, 9);
    session.end("it is over");
    let audit = audit::run(Path::new(DATA)).unwrap();
    let run = audit.agents.iter().flat_map(|agent| &agent.epochs).next().unwrap();
    assert_eq!((run.totals.stored, run.totals.dropped), (5, 4));
}

#[test]
fn records_that_a_run_has_forgotten_become_a_gap_although_earlier_ones_are_still_to_come() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(u64::MAX);
    let (old, new) = (Epoch(1), Epoch(2));
    let range = |epoch, first, last| EpochRange { epoch, first, last };
    let mut session = begin(&manager, "modest", 7);
    say(&mut session, &beat(vec![range(old, 1, 9)], false)).unwrap();
    say(&mut session, &Message::Epoch(old)).unwrap();
    (1..=3).for_each(|seq| send(&mut session, seq));
    session.end("put back");
    // The answer names a record that the agent does not know any more.
    let mut session = begin(&manager, "modest", 7);
    say(&mut session, &beat(vec![range(old, 1, 5)], false)).unwrap();
    let answer = resumed(&mut session);
    assert_eq!(answer, [Cursor { record: Some(9), ..(old, 3).into() }]);
    let forks = vec![Fork { epoch: new, of: old, after: 5 }];
    let epochs = vec![range(old, 1, 5), range(new, 6, 7)];
    let status = Status { epochs, forks, ..Status::default() };
    let divided = Message::Beat { at: Wall(0), status: Some(Box::new(status)) };
    say(&mut session, &divided).unwrap();
    say(&mut session, &Message::Epoch(old)).unwrap();
    (4..=5).for_each(|seq| send(&mut session, seq));
    say(&mut session, &Message::Epoch(new)).unwrap();
    (6..=7).for_each(|seq| send(&mut session, seq));
    say(&mut session, &divided).unwrap();
    session.end("it is over");
    let audit = audit::run(Path::new(DATA)).unwrap();
    let runs = audit.agents.iter().flat_map(|agent| &agent.epochs);
    let found = runs.map(|run| (run.epoch, run.totals.stored, run.totals.dropped, run.missing));
    assert_eq!(found.collect::<Vec<_>>(), [(old, 5, 4, 0), (new, 2, 0, 0)]);
}

#[test]
fn a_run_that_goes_on_gets_no_gap_for_numbers_that_are_still_to_come() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(u64::MAX);
    let range = |last| vec![EpochRange { epoch: Epoch(1), first: 1, last }];
    let mut session = begin(&manager, "modest", 7);
    say(&mut session, &beat(range(9), false)).unwrap();
    session.end("put back");
    // An agent of an earlier release does not understand the answer, and gives 6 to 9 again.
    let mut session = begin(&manager, "modest", 7);
    say(&mut session, &beat(range(5), false)).unwrap();
    say(&mut session, &Message::Epoch(Epoch(1))).unwrap();
    (1..=5).for_each(|seq| send(&mut session, seq));
    say(&mut session, &beat(range(5), false)).unwrap();
    (6..=10).for_each(|seq| send(&mut session, seq));
    session.end("it is over");
    let audit = audit::run(Path::new(DATA)).unwrap();
    let run = audit.agents.iter().flat_map(|agent| &agent.epochs).next().unwrap();
    assert_eq!((run.totals.stored, run.totals.dropped, run.missing), (10, 0, 0));
}

#[test]
fn while_a_sync_takes_long_new_results_count_at_once_and_are_acknowledged_later() {
    let (_time, _disk) = (time::start(1), disk::start());
    let mut manager = manager(u64::MAX);
    let mut session = begin(&manager, "greedy", 7);
    let epoch = Epoch(1);
    say(&mut session, &beat(vec![EpochRange { epoch, first: 1, last: 0 }], false)).unwrap();
    say(&mut session, &Message::Epoch(epoch)).unwrap();
    session.say();
    disk::with(|disk| disk.slow_down(Path::new(DATA), Duration::from_secs(2)));
    disk::took();
    let mut acknowledged = Vec::new();
    for seq in 1..=160 {
        time::set_mono(Mono(seq * 50_000));
        send(&mut session, seq);
        session.settle().unwrap();
        assert_eq!(
            (manager.cursor(&session.link.name, epoch), disk::took()),
            (seq, Duration::ZERO)
        );
        manager.end_syncs(clock::mono());
        disk::took();
        let said = session.say();
        let said = said.lines().filter_map(|line| Message::parse(line.as_bytes()).ok());
        acknowledged.extend(said.filter_map(|message| match message {
            Message::Ack { seq: last, .. } => Some((seq, last)),
            _ => None,
        }));
    }
    // A sync begins once there are 8 KiB, and takes the two seconds in which 40 more records arrive.
    let lags = Vec::from_iter(acknowledged.iter().map(|(seq, last)| seq - last));
    assert_eq!(lags, [40, 40]);
}

#[test]
fn the_board_follows_a_restored_agent_while_the_disk_fails() {
    let (_time, _disk) = (time::start(1), disk::start());
    files::ensure_dir(Path::new(DATA)).unwrap();
    let fleet = Path::new("/manager/fleet.json");
    let text = r#"{"agents":[{"name":"attic","address":"127.0.0.1:1"}],
        "targets":[{"name":"web","address":"192.0.2.1:80"}]}"#;
    files::replace(fleet, text.as_bytes()).unwrap();
    let name = "main".parse().unwrap();
    let manager = SimManager::start(Path::new(DATA), &name, fleet, false, u64::MAX).unwrap();

    let epoch = Epoch(0xf);
    let send_results = |seqs: std::ops::RangeInclusive<u64>, at: Wall| {
        let mut session = begin(&manager, "attic", 7);
        let last = seqs.start() - 1;
        say(&mut session, &beat(vec![EpochRange { epoch, first: 1, last }], false)).unwrap();
        let now = Message::Now { epoch, seq: last, targets: Vec::new() };
        say(&mut session, &now).unwrap();
        say(&mut session, &Message::Epoch(epoch)).unwrap();
        for seq in seqs {
            let mut line = String::new();
            Record { seq, at, body: Body::Result(result(at, false)) }.write(&mut line);
            session.hear(line.trim_end().as_bytes()).unwrap();
        }
        session.settle().unwrap();
        session.end("closed");
        manager.latest(&"attic".parse().unwrap())[0].1
    };
    assert_eq!(send_results(1..=50, Wall(1_000)), Wall(1_000));
    disk::with(|disk| disk.fail(Path::new(DATA), Some((0, disk::Failing::Broken))));
    assert_eq!(send_results(21..=22, Wall(2_000)), Wall(2_000));
}

#[test]
fn records_that_arrive_at_different_times_are_synced_together() {
    for (arrived_s, synced_s) in [(15, 30), (16, 30), (29, 30), (30, 45)] {
        let delay =
            super::time_to_common_sync(Mono(arrived_s * 1_000_000), Duration::from_secs(15));
        assert_eq!(arrived_s + delay.as_secs(), synced_s);
    }
}

/// Starts a session with an agent that has a `backlog` of this many records.
fn resumed_session(manager: &SimManager, backlog: u64) -> SimLink {
    let mut session = begin(manager, "greedy", 7);
    let range = EpochRange { epoch: Epoch(1), first: 1, last: backlog };
    say(&mut session, &beat(vec![range], false)).unwrap();
    say(&mut session, &Message::Epoch(range.epoch)).unwrap();
    session.say();
    session
}

#[test]
fn a_remote_history_is_synced_once_a_minute_unless_its_agent_would_stall() {
    for (case, per_second, backlog, expected) in [
        ("quiet", 1, 0, [15, 60, 120]),
        ("several windows a minute", 8, 0, [15, 60, 120]),
        ("too fast for window probes", 13, 0, [5, 10, 15]),
        ("a backlog", 1, 1000, [2, 4, 6]),
    ] {
        let (_time, _disk) = (time::start(1), disk::start());
        let mut manager = manager(u64::MAX);
        let mut session = resumed_session(&manager, backlog);
        let mut acknowledged_at = Vec::new();
        for second in 1..=120 {
            time::set_mono(Mono(second * 1_000_000));
            for seq in (second - 1) * per_second + 1..=second * per_second {
                send(&mut session, seq);
            }
            session.settle().unwrap();
            manager.end_syncs(clock::mono());
            if session.say().contains(r#""msg":"ack""#) {
                acknowledged_at.push(second);
            }
        }
        assert_eq!(acknowledged_at[..3], expected, "{case}");
    }
}

#[test]
fn only_a_window_probe_is_answered_without_a_sync() {
    let (_time, _disk) = (time::start(1), disk::start());
    let manager = manager(u64::MAX);
    let mut session = resumed_session(&manager, 0);
    (1..=3).for_each(|seq| send(&mut session, seq));
    for (compared, synced) in [(0, 0), (2, 3)] {
        let epochs = vec![EpochRange { epoch: Epoch(1), first: 1, last: 3 }];
        let status =
            Status { epochs, compare: Some((Epoch(1), compared).into()), ..Status::default() };
        say(&mut session, &Message::Beat { at: Wall(0), status: Some(Box::new(status)) }).unwrap();
        let answer = session.say().lines().find_map(|line| match Message::parse(line.as_bytes()) {
            Ok(Message::Resume(cursors)) => Some(cursors[0].seq),
            _ => None,
        });
        assert_eq!(answer, Some(synced));
    }
}

/// Connects as an agent of this `release`, and returns the session if it is accepted.
fn connect_as(manager: &SimManager, release: Option<Release>) -> Option<SimLink> {
    let hello = Hello { release, ..hello("greedy", 7) };
    let mut session = manager.begin(&hello.name, &hello).unwrap();
    let epochs = vec![EpochRange { epoch: Epoch(1), first: 1, last: 0 }];
    let status = Some(Status { epochs, ..Status::default() });
    let Err(error) =
        say(&mut session, &Message::Beat { at: Wall(0), status: status.map(Box::new) })
    else {
        return Some(session);
    };
    assert_eq!(session.say(), "");
    session.link.record_disconnect(&error.to_string());
    None
}

#[test]
fn only_agents_before_0_13_are_refused() {
    for (version, is_served) in [
        (None, false),
        (Some(Release(0, 12, 9)), false),
        (Some(Release(0, 13, 0)), true),
        (Some(Release(0, 15, 0)), true),
    ] {
        let (_time, _disk) = (time::start(1), disk::start());
        assert_eq!(connect_as(&manager(u64::MAX), version).is_some(), is_served, "{version:?}");
    }
}

#[test]
fn a_refused_agent_is_announced_once_and_is_away_only_after_it_stops_trying() {
    for (is_upgraded, ending) in [(true, "works again"), (false, "no contact")] {
        let (_time, _disk) = (time::start(1), disk::start());
        let mut manager = manager_of(r#"{"name":"greedy","address":"127.0.0.1:1"}"#, u64::MAX);
        let link = begin(&manager, "greedy", 7).link;
        for second in 1..400 {
            time::set_mono(Mono(second * 1_000_000));
            if second % 15 == 1 && second < 300 {
                assert!(connect_as(&manager, None).is_none());
            } else if second == 320 && is_upgraded {
                assert!(connect_as(&manager, Some(Release(0, 13, 0))).is_some());
            }
            link.check_outdated();
            link.update_absences();
            manager.turn(|_| Ok(()));
        }
        let events = link.manager.board().events_after(0);
        let texts = Vec::from_iter(events.iter().filter(|event| event.text.contains("greedy")));
        assert_eq!(texts.len(), 2, "{texts:?}");
        assert!(texts[0].text.contains("needs an upgrade"), "{texts:?}");
        assert!(texts[1].text.contains(ending), "{texts:?}");
        assert_eq!(link.state().is_away(), !is_upgraded);
    }
}

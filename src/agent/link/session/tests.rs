//! Tests a session against a simple manager that follows the protocol, over a link with delayed
//! acknowledgements.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use crate::agent::simulated::{SimAgent, SimSession};
use crate::model::config::agent_config_json;
use crate::model::record::{Body, Record, SEQ_MAX};
use crate::model::{Epoch, FailureKind, Id, Mono, Name, ProbeSettings, Revision, Target, Wall};
use crate::net::link::protocol::{
    self, Cursor, EpochRange, Fork, Hello, Message, Offer, Role, Status,
};
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::files::simulated as disk;
use crate::sys::journal::{Appender, SegmentHeader};
use std::time::Duration;

const MS: u64 = 1000;

/// What a manager knows from `now` messages and from the records after them.
#[derive(Default)]
struct Known {
    up: BTreeMap<Name, bool>,
    /// The number in the latest `now` message. Only later records change a state.
    mark: u64,
    epoch: Option<Epoch>,
    /// The number of the last record received.
    last: u64,
}

impl Known {
    fn take(&mut self, line: &[u8]) {
        if let Ok(record) = Record::parse(line) {
            assert_eq!(record.seq, self.last + 1, "records are missing or repeated");
            self.last = record.seq;
            if let (Body::Result(sample), true) = (record.body, record.seq > self.mark) {
                self.up.insert(sample.target, sample.failure.is_none());
            }
            return;
        }
        match Message::parse(line).unwrap() {
            Message::Now { seq, targets, .. } => {
                assert!(seq >= self.mark);
                self.mark = seq;
                let states = targets.into_iter().map(|now| (now.target, now.ok));
                self.up.extend(states);
            }
            Message::Epoch(epoch) => self.epoch = Some(epoch),
            _ => {}
        }
    }
}

fn hello() -> Hello {
    Hello {
        role: Role::Manager,
        id: Id(1),
        name: "main".parse().unwrap(),
        instance: Id(2),
        at: Wall(0),
    }
}

/// An agent that has just started, and its session with a manager.
fn connected_agent() -> (SimAgent, SimSession) {
    let agent = SimAgent::start(Path::new("/a"), &"a".parse().unwrap(), 64 << 20).unwrap();
    let (_, session) = agent.accept(&hello()).unwrap();
    (agent, session)
}

fn configure(session: &mut SimSession, targets: usize) {
    let targets: Vec<Target> = (0..targets)
        .map(|n| {
            let terms = ProbeSettings::every(Duration::from_secs(5), Duration::from_secs(1));
            Target::new(format!("t{n}").parse().unwrap(), "192.0.2.1:80".parse().unwrap(), terms)
        })
        .collect();
    let text = agent_config_json(&targets);
    let revision = Revision {
        owner: Id(1),
        owner_name: "main".parse().unwrap(),
        counter: 1,
        hash: protocol::content_hash(&text),
    };
    for offer in Offer::messages(&revision, false, false, &text) {
        session.receive(offer.line().as_bytes().trim_ascii_end()).unwrap();
    }
}

/// Runs an agent for half a minute without a manager, then for two minutes with one whose
/// acknowledgements come up to `late` ms late. Whenever the manager has all records, it must know
/// every current state. Returns how often that was checked, and how many targets it knows.
fn play(seed: u64, targets: usize, late: u64) -> (u32, usize) {
    let _time = time::start(seed);
    let _disk = disk::start();
    let mut dice = SeededRng::new(seed);
    let (mut agent, mut session) = connected_agent();
    configure(&mut session, targets);
    let mut down: BTreeMap<Name, bool> = BTreeMap::new();
    let mut known = Known::default();
    let mut acks: Vec<(u64, u64)> = Vec::new();
    let mut checks = 0;
    for ms in (0..150_000).step_by(10) {
        time::set_mono(Mono(ms * MS));
        if dice.once_in(20) {
            let name: Name = format!("t{}", dice.below(targets as u64)).parse().unwrap();
            let is_down = down.entry(name).or_default();
            *is_down = !*is_down;
        }
        agent.step(|target| {
            let is_down = down.get(&target.name).copied().unwrap_or(false);
            (Duration::from_millis(1), is_down.then_some(FailureKind::Refused))
        });
        if ms == 30_000 {
            let cursors = agent.ranges().into_iter().map(|range| (range.epoch, 0).into());
            let resume = Message::Resume(cursors.collect()).line();
            session.receive(resume.as_bytes().trim_ascii_end()).unwrap();
        }
        if ms < 30_000 {
            continue;
        }
        let before = known.last;
        // In one step, the link takes one to four writes.
        let mut is_idle = false;
        for _ in 0..=dice.below(4) {
            let out = session.next_output();
            is_idle = out.is_empty();
            for line in out.split(|b| *b == b'\n').filter(|line| !line.is_empty()) {
                known.take(line);
            }
        }
        if known.last > before {
            acks.push((ms + dice.below(late), known.last));
        }
        let due = acks.iter().filter(|(at, _)| *at <= ms);
        if let (Some(seq), Some(epoch)) = (due.map(|ack| ack.1).max(), known.epoch) {
            acks.retain(|(_, last)| *last > seq);
            let ack = Message::Ack { epoch, seq }.line();
            session.receive(ack.as_bytes().trim_ascii_end()).unwrap();
        }
        let has_all = is_idle && agent.last() == known.last;
        if has_all {
            checks += 1;
            for (name, up) in agent.states() {
                assert_eq!(known.up.get(&name), Some(&up), "{name} at {ms} ms, seed {seed}");
            }
        }
    }
    (checks, known.up.len())
}

#[test]
fn the_agent_ignores_unknown_runs_in_a_resume_and_gives_a_new_epoch_for_unknown_numbers() {
    let (_time, _disk) = (time::start(1), disk::start());
    let (mut agent, mut session) = connected_agent();
    let epoch = agent.ranges()[0].epoch;
    let cursors = vec![(epoch, SEQ_MAX).into(), (Epoch(epoch.0 ^ 1), 5).into()];
    let resume = Message::Resume(cursors).line();
    session.receive(resume.as_bytes().trim_ascii_end()).unwrap();
    // It never sent such a number. So the manager knows another past of it, and gets a new epoch.
    let said = session.next_output();
    let beat = Message::parse(said.split(|byte| *byte == b'\n').next().unwrap()).unwrap();
    let Message::Beat { status: Some(Status { epochs, forks, .. }), .. } = beat else {
        panic!("{beat:?}");
    };
    assert_eq!(forks, [Fork { epoch: epochs[0].epoch, of: epoch, after: 0 }]);
    let resume = Message::Resume(vec![(epochs[0].epoch, 0).into()]).line();
    session.receive(resume.as_bytes().trim_ascii_end()).unwrap();
    // The agent's first records are written only now.
    time::set_mono(Mono(1_000 * MS));
    agent.step(|_| unreachable!("there are no targets"));
    let mut known = Known::default();
    loop {
        let out = session.next_output();
        if out.is_empty() {
            break;
        }
        let lines = out.split(|b| *b == b'\n').filter(|line| !line.is_empty());
        lines.for_each(|line| known.take(line));
    }
    assert!(known.last > 0 && known.last == agent.last());
}

/// Tells the agent what the manager has of a run. Returns the status in the agent's next beat.
fn resume(session: &mut SimSession, cursor: Cursor) -> Status {
    let resume = Message::Resume(vec![cursor]).line();
    session.receive(resume.as_bytes().trim_ascii_end()).unwrap();
    let said = session.next_output();
    let mut messages = said.split(|byte| *byte == b'\n').map(Message::parse);
    let status = messages.find_map(|message| match message {
        Ok(Message::Beat { status, .. }) => status,
        _ => None,
    });
    status.unwrap()
}

#[test]
fn a_run_is_divided_if_its_manager_has_heard_of_records_that_are_unknown_here() {
    let (_time, _disk) = (time::start(1), disk::start());
    let (agent, mut session) = connected_agent();
    let EpochRange { epoch, last, .. } = agent.ranges()[0];
    let status = resume(&mut session, Cursor { record: Some(last + 3), ..(epoch, 0).into() });
    let [fork] = status.forks[..] else { panic!("{status:?}") };
    assert_eq!((fork.of, fork.after), (epoch, last));
    // What the manager has of the run may differ, too.
    assert_eq!(status.compare, Some((epoch, 0).into()));
}

#[test]
fn a_run_is_not_divided_while_its_manager_can_not_read_what_it_has() {
    let (_time, _disk) = (time::start(1), disk::start());
    let (mut agent, mut session) = connected_agent();
    configure(&mut session, 3);
    for ms in (0..30_000).step_by(10) {
        time::set_mono(Mono(ms * MS));
        agent.step(|_| (Duration::from_millis(1), None));
    }
    let EpochRange { epoch, last, .. } = agent.ranges()[0];
    assert!(last > 9, "{last}");
    let other = Some("00000000".to_string());
    let cursor = Cursor { record: Some(9), c: other, ..(epoch, 9).into() };
    let status = resume(&mut session, cursor);
    assert_eq!(status.compare.map(|asked| asked.epoch), Some(epoch));
    // Its disk has failed. It gets everything until it asks again.
    let cursors = vec![(epoch, 0).into()];
    let again = Message::Resume(cursors).line();
    session.receive(again.as_bytes().trim_ascii_end()).unwrap();
    let mut known = Known::default();
    let said = std::iter::from_fn(|| Some(session.next_output()).filter(|said| !said.is_empty()));
    for out in said {
        out.split(|b| *b == b'\n').filter(|l| !l.is_empty()).for_each(|line| known.take(line));
    }
    assert_eq!((known.epoch, known.last), (Some(epoch), last));
}

/// Adds earlier runs of `records` records each to the spool. Each run's number is also its epoch.
fn write_earlier_runs(runs: Range<u64>, records: u64) {
    let id = connected_agent().0.hello().id;
    for run in runs {
        let epoch = Epoch(run);
        let base = SegmentHeader::new(id, epoch, run);
        let mut spool = Appender::new(Path::new("/a/spool"), base, 1 << 20);
        for seq in 1..=records {
            let mut line = String::new();
            let record = Record { seq, at: Wall(0), body: Body::Start { version: "1".into() } };
            record.write(&mut line);
            spool.add(&line, record.span(), None);
        }
        spool.write().unwrap();
        spool.sync().unwrap();
    }
}

#[test]
fn a_checksum_request_does_not_list_the_other_runs_that_are_being_compared() {
    let (_time, _disk) = (time::start(1), disk::start());
    write_earlier_runs(2..122, 7);
    let (agent, mut session) = connected_agent();
    let differing = (2..121).map(|run| Cursor {
        epoch: Epoch(run),
        seq: 7,
        record: Some(7),
        c: Some("00000000".to_string()),
    });
    let message = Message::Resume(differing.collect()).line();
    session.receive(message.as_bytes().trim_ascii_end()).unwrap();

    // Run 121 is not being compared, so it must still be listed.
    for run in 2..121 {
        let output = session.next_output();
        let keepalive = output.split(|byte| *byte == b'\n').next().unwrap();
        let Ok(Message::Beat { status: Some(status), .. }) = Message::parse(keepalive) else {
            panic!("no request for run {run}");
        };
        let listed: Vec<Epoch> = status.epochs.iter().map(|range| range.epoch).collect();
        assert_eq!(listed[listed.len() - 3..], [Epoch(run), Epoch(121), agent.epoch()]);
        assert!(listed.len() <= 4 && status.more, "{listed:?}");
    }
}

#[test]
fn gaps_for_many_runs_that_have_reappeared_do_not_lock_a_manager_out() {
    let (_time, _disk) = (time::start(1), disk::start());
    let runs = 2..152;
    write_earlier_runs(runs.clone(), 1);
    let (agent, mut session) = connected_agent();
    for run in runs {
        let gap_checksum = Some("00000000".to_string());
        let cursor = Cursor { epoch: Epoch(run), seq: 1, record: Some(1), c: gap_checksum };
        let message = Message::Resume(vec![cursor]).line();
        session.receive(message.as_bytes().trim_ascii_end()).unwrap();
    }

    // A snapshot rollback must still get its fork.
    let current = agent.epoch();
    let cursor = Cursor { record: Some(agent.last() + 3), ..(current, 0).into() };
    let forks = resume(&mut session, cursor).forks;
    assert_eq!(forks.len(), super::REFILL_FORKS_MAX + 1);
    assert_eq!(forks.last().map(|fork| fork.of), Some(current));
}

#[test]
fn runs_are_sent_in_order_even_if_a_beat_has_no_room_for_all() {
    let (_time, _disk) = (time::start(1), disk::start());
    write_earlier_runs(2..302, 1);
    let (mut agent, mut session) = connected_agent();
    let (mut resumed, mut sent) = (Vec::new(), Vec::new());
    for second in 0..20 {
        time::set_mono(Mono(second * 1_000 * MS));
        agent.step(|_| unreachable!("there are no targets"));
        let says =
            std::iter::repeat_with(|| session.next_output()).take_while(|said| !said.is_empty());
        let said: Vec<u8> = says.flatten().collect();
        for line in said.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            let answer = match (Record::parse(line), Message::parse(line)) {
                (Ok(record), _) => Message::Ack { epoch: sent[sent.len() - 1], seq: record.seq },
                (_, Ok(Message::Epoch(epoch))) => {
                    sent.push(epoch);
                    continue;
                }
                (_, Ok(Message::Beat { status: Some(status), .. })) => {
                    let mut new: Vec<Epoch> = status.epochs.iter().map(|r| r.epoch).collect();
                    new.retain(|epoch| !resumed.contains(epoch));
                    resumed.extend(&new);
                    Message::Resume(new.into_iter().map(|epoch| (epoch, 0).into()).collect())
                }
                _ => continue,
            };
            session.receive(answer.line().as_bytes().trim_ascii_end()).unwrap();
        }
    }
    let made: Vec<Epoch> = agent.ranges().into_iter().map(|range| range.epoch).collect();
    assert!(made.len() > 300 && sent == made, "{sent:?}");
}

#[test]
fn a_repeated_resume_is_ignored_and_an_ack_of_an_unknown_run_fails() {
    let (_time, _disk) = (time::start(1), disk::start());
    let (mut agent, mut session) = connected_agent();
    let hear = |session: &mut SimSession, message: Message| {
        session.receive(message.line().as_bytes().trim_ascii_end())
    };
    time::set_mono(Mono(1_000 * MS));
    agent.step(|_| unreachable!("there are no targets"));
    let epoch = agent.epoch();
    let mut sent = Known::default();
    for _ in 0..3 {
        hear(&mut session, Message::Resume(vec![(epoch, 0).into()])).unwrap();
        let outputs = std::iter::repeat_with(|| session.next_output());
        for out in outputs.take_while(|out| !out.is_empty()) {
            let lines = out.split(|b| *b == b'\n').filter(|line| !line.is_empty());
            lines.for_each(|line| sent.take(line));
        }
        assert_eq!(sent.last, agent.last());
    }
    let unknown = Epoch(epoch.0 ^ 1);
    let ended = hear(&mut session, Message::Ack { epoch: unknown, seq: 0 });
    assert_eq!(ended, Err(format!("acknowledged 0 of epoch {unknown}, but only 0 was sent")));
}

#[test]
fn a_manager_that_got_all_records_knows_every_current_state() {
    for (seed, targets, late) in [(1, 50, 600), (2, 200, 600), (3, 100, 3_000), (4, 100, 8_000)] {
        let (checks, known) = play(seed, targets, late);
        assert_eq!(known, targets);
        assert!(checks > 100 || late > 600, "{checks} checks with {targets} targets and {late} ms");
    }
}

#[test]
fn a_manager_may_have_more_of_an_earlier_run_than_its_agent() {
    let (_time, _disk) = (time::start(1), disk::start());
    let (mut agent, _) = connected_agent();
    time::set_mono(Mono(1_000 * MS));
    agent.step(|_| unreachable!("there are no targets"));
    let (earlier, last) = (agent.epoch(), agent.last());
    drop(agent);
    let (agent, mut session) = connected_agent();
    let mut hear = |message: Message| session.receive(message.line().as_bytes().trim_ascii_end());
    hear(Message::Resume(vec![(earlier, last + 2).into(), (agent.epoch(), 0).into()])).unwrap();
    assert_eq!(hear(Message::Ack { epoch: earlier, seq: last + 2 }), Ok(()));
    let current = agent.epoch();
    let ended = hear(Message::Ack { epoch: current, seq: 9 });
    assert_eq!(ended, Err(format!("acknowledged 9 of epoch {current}, but only 0 was sent")));
}

#[test]
fn a_configuration_that_is_too_long_is_rejected() {
    let (_time, _disk) = (time::start(1), disk::start());
    let (_agent, mut session) = connected_agent();
    let revision = Revision {
        owner: Id(1),
        owner_name: "main".parse().unwrap(),
        counter: 1,
        hash: protocol::content_hash(""),
    };
    let mut part =
        Offer { revision, take_over: false, more: true, leaves: false, text: " ".repeat(60_000) };
    let line = Message::Config(part.clone()).line();
    (0..300).for_each(|_| session.receive(line.trim_end().as_bytes()).unwrap());
    part.more = false;
    session.receive(Message::Config(part).line().trim_end().as_bytes()).unwrap();
    let said = String::from_utf8(session.next_output()).unwrap();
    assert!(said.contains("is larger than 16 MiB"), "{said}");
}

/// A manager whose disk has failed answers `compare`, but acknowledges nothing.
#[test]
fn results_keep_arriving_at_a_manager_that_cannot_store_them() {
    let _time = time::start(1);
    let _disk = disk::start();
    let (mut agent, mut session) = connected_agent();
    configure(&mut session, 50);
    let resume = Message::Resume(vec![(agent.epoch(), 0).into()]).line();
    session.receive(resume.as_bytes().trim_ascii_end()).unwrap();

    let mut known = Known::default();
    for ms in (0..300_000).step_by(100) {
        time::set_mono(Mono(ms * MS));
        agent.step(|_| (Duration::from_millis(1), None));
        let out = session.next_output();
        for line in out.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            known.take(line);
            if let Ok(Message::Beat { status: Some(Status { compare: Some(_), .. }), .. }) =
                Message::parse(line)
            {
                session.receive(resume.as_bytes().trim_ascii_end()).unwrap();
            }
        }
        assert!(agent.last() - known.last <= 100, "more than 10 s behind after {ms} ms");
    }
}

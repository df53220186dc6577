//! Tests a hostile peer that has a valid key and sends anything the protocol allows: boundary
//! values, unlimited names and runs, huge summaries and floods. The other side must keep serving
//! its other peers in bounded memory.

use std::net::SocketAddr;
use std::sync::mpsc::{self, TryRecvError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use tcpmon::model::record::{Body, ClockDetail, Record};
use tcpmon::model::{Epoch, Id, Phases, Sample, Wall};
use tcpmon::testing::{
    ContentHash, EpochRange, GapReason, Hello, Key, Message, Offer, Revision, Role, SEQ_MAX,
    SkipReason, Status, TargetNow, TargetSummary, parse_file,
};

use super::{INTERVAL, LISTEN, dialled, dials_in, peak_kib};
use crate::support::{Peer, Running, Site, get, is_long, long, manager, own_loopback};

/// How long each trick is repeated.
const TRICK_FOR: Duration = Duration::from_millis(500);
/// Most resident memory of a program under attack, in KiB. It depends on the build and the machine,
/// so only the `torture` suite checks it.
const RSS_KIB_MAX: u64 = 64 * 1024;

/// How old the results of another agent may be, and how late the probes for another manager, on a
/// busy machine. On an idle one a release build needs 0.8 s for the first, with or without a
/// hostile peer, and 10 ms for the second. Only the `torture` suite checks this too.
const DELAY_MAX: Duration = Duration::from_secs(30);

/// Most that a program may log during all tricks together.
const LOG_BYTES_MAX: usize = 16 * 1024;

const AT: u64 = 1_763_820_000_000;
/// The end of the year 9999.
const AT_MAX: u64 = 253_402_300_799_999;
/// A year, in microseconds.
const US_MAX: u64 = 365 * 86_400 * 1_000_000;

/// A name, and what a hostile agent sends (`make test` has time for the first two) after its greeting: the lines of step `n`. Its epochs
/// begin with number `run`.
type Trick = (&'static str, fn(run: u64, n: u64) -> String);

const TRICKS: [Trick; 9] = [
    ("targets that nobody asked for", |_, n| {
        let of = |seq| record(seq, Body::Result(result(&format!("x{seq:0100}"), AT, 1)));
        (n * 50 + 1..=n * 50 + 50).map(of).collect()
    }),
    ("states of targets that nobody asked for", |run, n| {
        let state = |at: u64| TargetNow {
            target: format!("y{at:0100}").parse().unwrap(),
            address: "h:1".parse().unwrap(),
            ok: true,
            at: Wall(AT),
            us: US_MAX,
            since: Wall(AT_MAX),
            failure: None,
        };
        let targets = (n * 50..n * 50 + 50).map(state).collect();
        Message::Now { epoch: epoch(run), seq: 0, targets }.line()
    }),
    ("runs of one record", |run, n| {
        let why = GapReason::Damaged;
        let gap = record(SEQ_MAX - 1, Body::Gap { first: 1, why });
        let start = Body::Start { version: "9".to_string() };
        Message::Epoch(epoch(run + n)).line() + &gap + &record(SEQ_MAX, start)
    }),
    ("endless runs in beats", |run, n| {
        let range = |at| range(run + n * 256 + at);
        let status = Status {
            epochs: (0..256).map(range).collect(),
            more: true,
            trouble: Some("\u{1b}[2J".repeat(50)),
            unresolved: SEQ_MAX,
            ..Status::default()
        };
        let status = Some(status);
        Message::Beat { at: Wall(AT_MAX), status: status.map(Box::new) }.line()
    }),
    ("times and durations at their limits", |_, n| {
        let at = [0, AT_MAX, 1, AT][n as usize % 4];
        let us = [0, 1, US_MAX][n as usize % 3];
        record_at(n + 1, at, Body::Result(result("t0", at, us)))
    }),
    ("clocks at their limits", |_, n| {
        let at = [AT_MAX, 0, AT][n as usize % 3];
        let up_ms = [0, AT_MAX, 1][n as usize % 3];
        let boot = format!("boot-{n}");
        record_at(n + 1, at, Body::Clock { boot, up_ms, detail: ClockDetail::Set })
    }),
    ("summaries of everything", |_, n| {
        let sums = TargetSummary {
            target: "t0".parse().unwrap(),
            count: 1000,
            from: Wall(AT_MAX - 1000),
            to: Wall(AT_MAX),
            min_us: 0,
            mean_us: US_MAX / 2,
            max_us: US_MAX,
            p95_us: US_MAX,
        };
        let first = n * 1000 + 1;
        record(first + 999, Body::Summary { first, of: vec![sums] })
    }),
    ("huge numbers of skipped ticks", |_, n| {
        let skip = Body::Skip {
            target: "t0".parse().unwrap(),
            count: u64::from(u32::MAX),
            why: SkipReason::Busy,
        };
        record(n + 1, skip)
    }),
    ("answers that nobody asked for", |_, n| {
        let revision = Revision {
            owner: Id(n),
            owner_name: "x".parse().unwrap(),
            counter: SEQ_MAX,
            hash: ContentHash(n),
        };
        let rejected = Message::Rejected {
            hash: ContentHash(n),
            problems: vec!["\u{202e}".repeat(50); 10],
            current: None,
        };
        Message::Applied(revision).line() + &rejected.line()
    }),
];

fn result(target: &str, at: u64, us: u64) -> Sample {
    Sample {
        target: target.parse().unwrap(),
        at: Wall(at),
        us,
        phases: Phases::default(),
        failure: None,
        tries: 1,
        late_us: us,
        network: None,
        slow_addr: None,
        other_server: None,
        addr: None,
        tls: None,
    }
}

fn range(n: u64) -> EpochRange {
    EpochRange { epoch: epoch(n), first: 1, last: SEQ_MAX }
}

pub fn epoch(n: u64) -> Epoch {
    Epoch(0xbad0_0000_0000_0000 + n)
}

pub fn record(seq: u64, body: Body) -> String {
    record_at(seq, AT, body)
}

fn record_at(seq: u64, at: u64, body: Body) -> String {
    let mut out = String::new();
    let at = Wall(at);
    Record { seq, at, body }.write(&mut out);
    out
}

pub fn key_of(site: &Site, file: &str) -> Key {
    let keys = std::fs::read(site.path(file)).unwrap();
    parse_file(&keys).unwrap().remove(0)
}

/// Connects to the manager as this agent, and repeats the trick for [`TRICK_FOR`]. Returns the
/// number of steps.
fn play(at: SocketAddr, key: Key, run: u64, trick: fn(u64, u64) -> String) -> u64 {
    let identity = manager(66);
    let hello =
        Hello::new(Role::Agent, identity.id, key.agent.clone().unwrap(), Id(1), Wall(AT_MAX));
    let mut peer = Peer::introduce_as(at, Some(key), &identity, &hello);
    peer.hear(|m| matches!(m, Message::Hello(..)));
    let status = Status { epochs: vec![range(run)], ..Status::default() };
    let status = Some(status);
    peer.say(&Message::Beat { at: Wall(AT), status: status.map(Box::new) });
    peer.hear(|m| matches!(m, Message::Resume(_)));
    peer.say(&Message::Epoch(epoch(run)));
    let began = Instant::now();
    for n in 0.. {
        if !peer.send(trick(run, n).as_bytes()) || began.elapsed() > TRICK_FOR {
            return n;
        }
    }
    unreachable!("a trick ends by the clock")
}

/// Asserts that a program has survived a trick.
#[track_caller]
fn assert_unharmed(program: &mut Running, trick: &str, steps: u64) {
    assert!(program.alive(), "{trick}: {steps} steps");
    if is_long() {
        let peak = peak_kib(program.pid());
        assert!(peak < RSS_KIB_MAX, "{trick}: {steps} steps, {peak} KiB");
    }
}

/// The age of the agent's oldest result in the status.
fn age_of_oldest(status: &str, agent: &str) -> Duration {
    let row = format!(r#"{{"name":"{agent}","state":"#);
    let at = status.split(&row).skip(1).map(|row| -> u64 {
        let (_, at) = row.split_once(r#""at":"#).expect("a time");
        at.split(',').next().unwrap().parse().expect("a result")
    });
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    now.saturating_sub(Duration::from_millis(at.min().expect("rows of the agent")))
}

#[test]
fn a_hostile_agent_harms_neither_the_manager_nor_another_agent() {
    let site = Site::new(3);
    site.keygen(&[]);
    site.keygen(&["--agent", "attic"]);
    site.keygen(&["--agent", "mallory"]);
    let defaults = format!(r#"{INTERVAL},"key_file":"master.key""#);
    let agents = [dials_in("attic", None), dials_in("mallory", None)];
    site.fleet_of(&agents, &defaults, 3);
    let listen = format!("{}:0", own_loopback());
    let mut serving = site.serve(&["--listen", &listen, "--http", "127.0.0.1:0"]);
    let at = serving.listening();
    let http = serving.stdout.line("http on ");
    let http = http.strip_prefix("http on ").unwrap().parse().unwrap();
    let to = at.to_string();
    let _attic = site.agent_with("attic", &["--key-file", "attic.key", "--manager", &to]);
    // From here on, the status has a time for each of attic's rows.
    for target in ["t0", "t1", "t2"] {
        site.reading_until(&["status", target, "--json"], r#"{"name":"attic","state":"up""#);
    }
    let key = key_of(&site, "mallory.key");
    // The sender is dropped after the last trick, or when the test fails. That ends the thread.
    let (playing, over) = mpsc::channel::<()>();
    std::thread::scope(|scope| {
        let _playing = playing;
        scope.spawn(move || {
            let mut latest = Duration::ZERO;
            while over.try_recv() == Err(TryRecvError::Empty) {
                let status = get(http, "/api/v1/status");
                latest = latest.max(age_of_oldest(&status.status(200).body, "attic"));
            }
            println!("results of another agent were {latest:.1?} old at most");
            assert!(!is_long() || latest < DELAY_MAX, "{latest:?}");
        });
        for (run, (what, trick)) in (0..).step_by(1 << 32).zip(TRICKS).take(long(TRICKS.len(), 2)) {
            let steps = play(at, key.clone(), run, trick);
            serving.stderr.line("no contact with agent mallory");
            assert_unharmed(&mut serving, what, steps);
            site.grows("attic", 3);
        }
    });
    let log = serving.stderr.seen();
    assert!(!log.contains("panicked") && log.len() < LOG_BYTES_MAX, "{log}");
    assert!(!log.contains(['\u{1b}', '\u{202e}']), "{log}");
    // The manager also starts again on the data that it was sent.
    serving.kill();
    let _again = site.serve(&["--listen", &to]);
    site.grows("attic", 3);
    let audit = site.reading(&["audit", "--json"]);
    let attic = audit.split(r#""name":"#).find(|part| part.starts_with(r#""attic""#));
    assert!(attic.unwrap().contains(r#""missing":0"#), "{audit}");
}

/// A name, and what a hostile manager sends in step `n`.
type ManagerTrick = (&'static str, fn(n: u64) -> String);

const MANAGER_TRICKS: [ManagerTrick; 5] = [
    ("cursors of runs that do not exist", |n| {
        let cursors = (0..1000).map(|at| (epoch(n * 1000 + at), u64::MAX >> 16).into());
        Message::Resume(cursors.collect()).line()
    }),
    ("acknowledgements of what was never sent", |n| {
        let (epoch, seq) = (epoch(n), SEQ_MAX);
        Message::Ack { epoch, seq }.line()
    }),
    ("configurations at every limit", |n| {
        let number = [0, 1, u64::MAX][n as usize % 3];
        let target = format!(
            r#"{{"name":"{}","address":"h:1","interval_ms":{number},"timeout_ms":{number},"retries":{number},"recheck_ms":{number},"rechecks":{number}}}"#,
            "z".repeat(128)
        );
        offer(&format!(r#"{{"targets":[{}]}}"#, vec![target; 50].join(",")))
    }),
    ("endless beats", |n| {
        let at = Wall([0, u64::MAX][n as usize % 2]);
        Message::Beat { at, status: None }.line()
    }),
    ("messages of unknown kinds", |n| {
        format!("{{\"msg\":\"{n}\",\"x\":{}1{}}}\n", "[".repeat(30), "]".repeat(30))
    }),
];

fn offer(text: &str) -> String {
    let revision = Revision {
        owner: manager(66).id,
        owner_name: "mallory".parse().unwrap(),
        counter: u64::MAX,
        hash: tcpmon::testing::content_hash(text),
    };
    Offer::messages(&revision, false, false, text).map(|offer| offer.line()).collect()
}

#[test]
fn a_hostile_manager_harms_neither_the_agent_nor_another_manager() {
    let site = Site::new(3);
    for master in ["master.key", "mallory.key"] {
        let own = format!("attic-{master}");
        site.keygen(&["--out", master]);
        site.keygen(&["--agent", "attic", "--master", master, "--out", &own]);
    }
    let keys = ["attic-master.key", "attic-mallory.key"];
    let keys = keys.iter().flat_map(|file| ["--key-file", file]);
    let args: Vec<&str> = LISTEN.into_iter().chain(keys).collect();
    let mut attic = site.agent_with("attic", &args);
    let at = attic.listening();
    let defaults = format!(r#"{INTERVAL},"key_file":"master.key""#);
    site.fleet_of(&[dialled("attic", at, None)], &defaults, 3);
    let _serving = site.serve(&[]);
    site.grows("attic", 5);
    let (key, identity) = (key_of(&site, "attic-mallory.key"), manager(66));
    let hello =
        Hello::new(Role::Manager, identity.id, "mallory".parse().unwrap(), Id(1), Wall(AT_MAX));
    for (what, trick) in MANAGER_TRICKS.into_iter().take(long(MANAGER_TRICKS.len(), 2)) {
        let mut peer = Peer::introduce_as(at, Some(key.clone()), &identity, &hello);
        peer.hear(|m| matches!(m, Message::Hello(..)));
        let began = Instant::now();
        let mut steps = 0;
        while peer.send(trick(steps).as_bytes()) && began.elapsed() < TRICK_FOR {
            steps += 1;
        }
        drop(peer);
        assert_unharmed(&mut attic, what, steps);
        site.grows("attic", 3);
    }
    let log = attic.stderr.seen();
    assert!(!log.contains("panicked") && log.len() < LOG_BYTES_MAX, "{log}");
    site.audited();
    let stored = site.stored().remove("attic").expect("records");
    let late_us =
        stored.iter().filter_map(|line| match Record::parse(line.as_bytes()).ok()?.body {
            Body::Result(sample) => Some(sample.late_us),
            _ => None,
        });
    let latest = Duration::from_micros(late_us.max().expect("results"));
    println!("probes were {latest:.1?} late at most");
    assert!(!is_long() || latest < DELAY_MAX, "{latest:?}");
}

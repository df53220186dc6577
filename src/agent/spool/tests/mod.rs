//! Tests the spool on a simulated disk that fills up and loses files.

mod joined;

use super::size_limit::{SEGMENT_BYTES_MIN, SEGMENTS_PER_LIMIT};
use super::*;
use crate::agent::run_log::SAVE_EVERY;
use crate::model::record::Record;
use crate::model::record::{self, SeqSpan};
use crate::model::{Failure, FailureKind, Name, Phases, Sample};
use crate::sim::{scaled, setting};
use crate::sys::clock::simulated as time;
use crate::sys::files::simulated::{self as disk, Failing, Simulated};
use crate::sys::journal::Follower;

const DIR: &str = "/data";

/// The spool's threads in simulated time. While one waits for a slow disk, it does nothing else.
#[derive(Default)]
pub struct Threads {
    writer_until: Mono,
    syncer_until: Mono,
    /// What the syncer will have done then.
    syncing: Option<Arc<SyncJob>>,
}

impl Spool {
    /// The records of each run that can be sent, oldest run first.
    pub fn ranges(&self) -> Vec<EpochRange> {
        self.runs().into_iter().map(|run| run.range).collect()
    }

    /// When one of its threads would have something to do.
    pub fn due(&self) -> Option<Mono> {
        let (threads, queue) = (lock(&self.threads), lock(&self.queue));
        let write_at = queue.write_at();
        let sync_at = if threads.syncing.is_some() { Some(Mono(0)) } else { queue.sync_at };
        let write_at = write_at.map(|at| at.max(threads.writer_until));
        write_at.into_iter().chain(sync_at.map(|at| at.max(threads.syncer_until))).min()
    }

    /// Does what its threads would do now.
    pub fn turn(&self) {
        let now = clock::mono();
        let mut threads = lock(&self.threads);
        disk::took();
        if threads.syncer_until <= now {
            if let Some(job) = threads.syncing.take() {
                self.end_sync(&job);
            } else if lock(&self.queue).sync_at.is_some_and(|at| at <= now) {
                threads.syncing = self.begin_sync();
                threads.syncing.iter().for_each(|job| _ = job.run());
            }
            threads.syncer_until = now.after(disk::took());
        }
        let write_at = lock(&self.queue).write_at();
        if write_at.is_some_and(|at| at.max(threads.writer_until) <= now) {
            self.write();
            threads.writer_until = now.after(disk::took());
        }
    }
}

fn ended() -> Body {
    Body::Ended { target: "web".parse().unwrap(), address: "h:1".parse().unwrap() }
}

/// A spool on a simulated disk, in simulated time.
struct Rig {
    spool: Arc<Spool>,
    _time: time::Simulated,
    _disk: Simulated,
}

impl Rig {
    fn new(limit: u64) -> Rig {
        Rig::flushing(limit, FLUSH_DEFAULT)
    }

    fn flushing(limit: u64, flush: Duration) -> Rig {
        let (time, disk) = (time::start(1), disk::start());
        Rig { spool: open(limit, flush), _time: time, _disk: disk }
    }

    fn push(&self, count: u64) {
        for _ in 0..count {
            self.spool.push(Wall(1), &ended());
        }
    }

    /// Lets this much time pass, and does the writer's work meanwhile.
    fn pass(&self, time: Duration) {
        let until = clock::mono().after(time);
        while let Some(at) = self.spool.due().filter(|at| *at <= until) {
            time::set_mono(at.max(clock::mono()));
            self.spool.turn();
        }
        time::set_mono(until);
    }

    fn fill_disk(&self, full: bool) {
        disk::with(|disk| disk.fail(Path::new(DIR), full.then_some((0, Failing::Full))));
    }

    fn written(&self) -> u64 {
        lock(&self.spool.queue).written
    }

    /// What a manager gets of the current run if it has the records up to number `after`.
    fn read_after(&self, after: u64) -> Vec<Record> {
        read(&self.spool, *self.spool.ranges().last().unwrap(), after)
    }

    fn read(&self) -> Vec<Record> {
        self.read_after(0)
    }
}

fn read(spool: &Spool, range: EpochRange, after: u64) -> Vec<Record> {
    let mut out = Vec::new();
    let mut follower = Follower::new(range.epoch, after + 1);
    loop {
        let before = out.len();
        spool.read(&mut follower, range.last, 1 << 20, &mut out).unwrap();
        if out.len() == before {
            break;
        }
    }
    records_in(&out)
}

fn records_in(text: &[u8]) -> Vec<Record> {
    let lines = text.split(|b| *b == b'\n').filter(|l| !l.is_empty());
    lines.map(|l| Record::parse(l).unwrap()).collect()
}

fn open(limit: u64, flush: Duration) -> Arc<Spool> {
    let (send_within, sync_plain_every) = (Duration::ZERO, SYNC_PLAIN_EVERY);
    let options = SpoolOptions { limit, flush, send_within, sync_plain_every };
    Spool::open(Path::new(DIR), Id(1), options).unwrap()
}

const MS: Duration = Duration::from_millis(1);

#[test]
fn records_that_overflow_while_the_disk_is_full_become_one_gap() {
    let rig = Rig::new(64 << 20);
    rig.push(10);
    rig.pass(50 * MS + SYNC_EVERY);
    assert_eq!(rig.written(), 10);
    rig.fill_disk(true);
    rig.push(1);
    rig.pass(50 * MS);
    let trouble = rig.spool.disk_error().unwrap();
    assert!(trouble.starts_with("write /data/spool/00000001-"), "{trouble}");
    let overflow = 1000;
    let room = QUEUE_MAX as u64 - 1;
    rig.push(room + overflow);
    assert_eq!(rig.spool.dropped(), overflow);
    rig.pass(RETRY_EVERY * 3);
    assert_eq!(rig.written(), 10);
    rig.fill_disk(false);
    rig.pass(RETRY_EVERY + SYNC_EVERY);
    assert_eq!(rig.spool.disk_error(), None);
    rig.push(5);
    rig.pass(50 * MS);
    let total = 10 + 1 + room + overflow + 5;
    assert_eq!(rig.written(), total);
    let records = rig.read();
    let gaps: Vec<_> = records.iter().filter(|r| matches!(r.body, Body::Gap { .. })).collect();
    assert_eq!(gaps.len(), 1);
    assert_eq!(gaps[0].span(), SeqSpan { first: total - 5 - overflow + 1, seq: total - 5 });
    assert_eq!(records.iter().map(|r| r.span().count()).sum::<u64>(), total);
}

#[test]
fn a_full_batch_is_written_before_the_flush_time() {
    const FLUSH: Duration = Duration::from_hours(1);
    let rig = Rig::flushing(64 << 20, FLUSH);
    let mut line = String::new();
    let span = SeqSpan { first: 1, seq: 1 };
    record::write_line(&mut line, span, Wall(1), &ended());
    // Later lines are never shorter.
    let enough = queue::BATCH_BYTES / line.len() + 1;
    for (count, is_written) in [(enough / 2, false), (enough, true)] {
        for _ in 0..count {
            rig.spool.push_within(Wall(1), &ended(), FLUSH);
        }
        rig.pass(MS);
        assert_eq!(rig.written() > 0, is_written);
    }
}

#[test]
fn only_records_with_patience_wait_for_a_long_flush_delay() {
    const FLUSH: Duration = Duration::from_secs(10);
    let rig = Rig::flushing(64 << 20, FLUSH);
    for (patience, delay) in [(FLUSH * 6, FLUSH), (FLUSH / 2, FLUSH / 2), (MS, FLUSH_DEFAULT)] {
        let seq = rig.spool.push_within(Wall(1), &ended(), patience);
        rig.pass(delay - MS);
        assert_eq!(rig.written(), seq - 1, "{patience:?}");
        rig.pass(MS);
        assert_eq!(rig.written(), seq, "{patience:?}");
    }

    // Any other record takes the waiting ones with it.
    rig.spool.push_within(Wall(1), &ended(), FLUSH);
    rig.pass(FLUSH / 2);
    rig.push(1);
    rig.pass(FLUSH_DEFAULT);
    assert_eq!(rig.written(), 5);
}

#[test]
fn a_long_flush_delay_holds_back_no_result_that_can_change_a_state() {
    use crate::agent::recorder::Recorder;
    use crate::model::{FailureKind, ProbeSettings, Recheck, Target};

    const INTERVAL: Duration = Duration::from_secs(10);
    let rig = Rig::flushing(64 << 20, INTERVAL);
    let recorder = Recorder::new(Arc::clone(&rig.spool));
    let recheck = Recheck { after: MS, times: 2 };
    let settings = ProbeSettings { recheck, ..ProbeSettings::every(INTERVAL, MS) };
    let target = Target::new("nas".parse().unwrap(), "192.0.2.1:80".parse().unwrap(), settings);
    let target = Arc::new(target);
    recorder.set_slow_limits(vec![1_500]);
    // Upper case marks the results that are written at once: S is a success, L a slow one, and F a
    // failure. At `|`, the manager sends the limits again.
    for (index, result) in "SSSssFFFSSSSSSSSSssLLLllSSSss|SSSss".chars().enumerate() {
        if result == '|' {
            recorder.set_slow_limits(vec![1_500]);
            continue;
        }
        let took = if result.eq_ignore_ascii_case(&'l') { MS * 2 } else { MS };
        let why = (result == 'F').then_some(FailureKind::Refused);
        let sample = crate::agent::simulated::sample(&target.name, took, why, Duration::ZERO);
        recorder.record_result(&target, sample, clock::mono());
        rig.pass(FLUSH_DEFAULT);
        assert_eq!(rig.written() == rig.spool.last(), result.is_uppercase(), "result {index}");
        rig.pass(INTERVAL - FLUSH_DEFAULT);
        assert_eq!(rig.written(), rig.spool.last(), "result {index}");
    }
}

#[test]
fn written_records_are_durable_within_a_second() {
    let rig = Rig::new(64 << 20);
    rig.push(7);
    rig.pass(50 * MS + SYNC_EVERY);
    disk::with(|disk| disk.cut_power(Path::new(DIR), &mut time::SeededRng::new(1)));
    assert_eq!(rig.written(), 7);
    let again = open(64 << 20, FLUSH_DEFAULT);
    assert_eq!(again.ranges()[0].last, 7);
}

#[test]
fn a_slow_sync_delays_no_write() {
    let rig = Rig::new(64 << 20);
    disk::with(|disk| disk.slow_down(Path::new(DIR), Duration::from_secs(5)));
    for round in 1..=300 {
        rig.push(1);
        rig.pass(50 * MS);
        assert_eq!(rig.written(), round);
    }
    let durable = lock(&rig.spool.queue).durable;
    assert!((1..=260).contains(&durable), "{durable}");
    let again = open(64 << 20, FLUSH_DEFAULT);
    assert_eq!(again.ranges()[0].last, 300);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn while_the_disk_hangs_the_memory_that_is_used_has_a_limit() {
    let rig = Rig::new(64 << 20);
    rig.push(1);
    rig.pass(50 * MS);
    disk::with(|disk| disk.slow_down(Path::new(DIR), Duration::from_hours(1)));
    for _ in 0..40 {
        rig.push(10_000);
        rig.pass(50 * MS + SYNC_EVERY);
    }
    assert_eq!(lock(&rig.spool.queue).count, QUEUE_MAX);
    assert!(rig.spool.dropped() > 0);
    rig.pass(Duration::from_hours(3));
    assert_eq!((rig.written(), total(&rig.read())), (400_001, 400_001));
}

/// Records a result of each of ten targets every second. Returns the numbers of the failures.
fn probe(rig: &Rig, seconds: std::ops::Range<u64>, failures_in_1000: u64) -> Vec<u64> {
    let mut dice = time::SeededRng::new(seconds.start);
    let names: Vec<Name> = (0..10).map(|t| format!("t{t}").parse().unwrap()).collect();
    let mut failed = Vec::new();
    for second in seconds {
        for target in &names {
            let fails = dice.below(1000) < failures_in_1000;
            let at = Wall(1_764_000_000_000 + second * 1000);
            let seq = rig.spool.push(at, &Body::Result(sample(target, at, fails)));
            if fails {
                failed.push(seq);
            }
        }
        if second % 50 == 49 {
            rig.pass(FLUSH_DEFAULT);
        }
    }
    rig.pass(FLUSH_DEFAULT);
    failed
}

fn sample(target: &Name, at: Wall, fails: bool) -> Sample {
    Sample {
        target: target.clone(),
        at,
        us: 1_000 + at.0 % 700,
        phases: Phases::default(),
        failure: fails.then(|| Failure {
            why: FailureKind::Timeout,
            text: "connect to 10.0.0.7:5432: timed out after 3s".into(),
        }),
        tries: 1,
        late_us: 0,
        network: None,
        slow_addr: None,
        other_server: None,
        addr: None,
        tls: None,
    }
}

fn failures(records: &[Record]) -> Vec<u64> {
    let failed = |r: &&Record| matches!(&r.body, Body::Result(sample) if !sample.ok());
    records.iter().filter(failed).map(|r| r.seq).collect()
}

fn total(records: &[Record]) -> u64 {
    records.iter().map(|r| r.span().count()).sum()
}

/// Ten results a second, of which one in a hundred is a failure, and no manager that fetches them.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn near_its_limit_plain_results_are_summarised_and_failures_kept() {
    let (mib, hours) = (scaled(1, 64), scaled(1, 504).max(2));
    let limit = mib * 1024 * 1024;
    let rig = Rig::new(limit);
    let failed = probe(&rig, 0..hours * 3600, 10);
    let records = rig.read();
    let whys: Vec<GapReason> = records.iter().filter_map(|r| r.body.gap_reason()).collect();
    assert!(whys.len() > 100 && whys.iter().all(|why| *why == GapReason::Summarised));
    assert_eq!(failures(&records), failed);
    assert_eq!(total(&records), hours * 36_000);
    let bytes = rig.spool.bytes();
    assert!(bytes <= limit + limit / SEGMENTS_PER_LIMIT);
    println!(
        "{} records of {hours} hours, {} failures: {bytes} of {limit} bytes",
        total(&records),
        failed.len()
    );
}

/// The limit is what an agent has by default. The disk is small from the beginning, or others fill it
/// later. It tells how large it is, or does not.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn on_a_full_disk_what_is_stored_stays_and_failures_are_kept() {
    const PART_S: u64 = 50;
    for (free, is_told) in
        [(1_200_000, true), (1_200_000, false), (100_000_000, true), (100_000_000, false)]
    {
        let mut rig = Rig::new(64 << 20);
        let leave = |bytes| disk::with(|disk| disk.leave(Path::new(DIR), bytes, is_told));
        disk::with(|disk| disk.wipe(Path::new(DIR)));
        leave(free);
        restart(&mut rig, 64 << 20);
        let (parts, mut failed, mut stored) = (60, Vec::new(), Vec::new());
        for part in 0..parts {
            if part == parts / 2 && free > 10_000_000 {
                leave(0);
                rig.pass(SYNC_EVERY);
                stored = files_of(&rig);
            }
            failed.extend(probe(&rig, part * PART_S..(part + 1) * PART_S, 10));
            rig.pass(Duration::from_secs(PART_S));
        }
        rig.pass(Duration::from_secs(10));
        let records = rig.read();
        let case = format!("{free} {is_told}");
        let is_small = free < 10_000_000 && is_told;
        assert_eq!(rig.spool.disk_error().is_none(), is_small, "{case}");
        assert!(files_of(&rig).starts_with(&stored), "{case}");
        let whys = records.iter().filter_map(|r| r.body.gap_reason());
        let dropped: Vec<GapReason> = whys.filter(|why| *why != GapReason::Summarised).collect();
        assert!(dropped.is_empty(), "{case}: {dropped:?}");
        assert_eq!((failures(&records), total(&records)), (failed, parts * PART_S * 10), "{case}");
    }
}

/// The files with records, and their sizes.
fn files_of(rig: &Rig) -> Vec<(PathBuf, u64)> {
    let index = lock(&rig.spool.index);
    let segments = index.epochs().flat_map(|epoch| &epoch.segments);
    segments.map(|segment| (segment.path.clone(), segment.bytes)).collect()
}

#[test]
fn failures_on_a_full_disk_survive_restarts() {
    let mut rig = Rig::new(64 << 20);
    let leave = |bytes| disk::with(|disk| disk.leave(Path::new(DIR), bytes, true));
    leave(100_000_000);
    restart(&mut rig, 64 << 20);
    let mut failed = vec![probe(&rig, 0..50, 10)];
    rig.pass(Duration::from_secs(20));
    leave(0);
    for run in 1..4 {
        failed.push(probe(&rig, run * 1000..run * 1000 + 200, 10));
        rig.pass(Duration::from_secs(20));
        restart(&mut rig, 64 << 20);
    }
    let got = |rig: &Rig| {
        let runs = rig.spool.ranges();
        let runs = runs[runs.len() - 4..].iter().map(|run| read(&rig.spool, *run, 0));
        runs.map(|records| failures(&records)).collect::<Vec<_>>()
    };
    // The first two were one run.
    let rest = failed.split_off(2);
    let expected = [vec![failed.concat()], rest, vec![vec![]]].concat();
    assert_eq!(got(&rig), expected);
    leave(100_000_000);
    rig.pass(Duration::from_secs(20));
    restart(&mut rig, 64 << 20);
    assert_eq!(got(&rig), expected);
}

/// Of a write that it refuses, a full disk may have taken a part all the same.
#[test]
fn a_half_written_segment_costs_no_result_on_a_full_disk() {
    let mut rig = Rig::new(64 << 20);
    let leave = |bytes| disk::with(|disk| disk.leave(Path::new(DIR), bytes, true));
    leave(100_000_000);
    restart(&mut rig, 64 << 20);
    let mut failed = probe(&rig, 0..50, 10);
    rig.pass(Duration::from_secs(20));
    leave(4_000);
    failed.extend(probe(&rig, 1000..1200, 10));
    rig.pass(Duration::from_secs(20));
    let run = *rig.spool.ranges().last().unwrap();
    restart(&mut rig, 64 << 20);
    let records = read(&rig.spool, run, 0);
    assert_eq!((failures(&records), total(&records)), (failed, 250 * 10));
    assert!(!records.iter().any(|record| matches!(record.body, Body::Gap { .. })));
}

/// Several runs that no manager has, without a plain result, and others that fill the disk for a while.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_disk_that_is_full_for_a_while_costs_no_records() {
    let mut rig = Rig::new(64 << 20);
    let leave = |bytes| disk::with(|disk| disk.leave(Path::new(DIR), bytes, true));
    leave(8_000_000);
    for _ in 0..6 {
        restart(&mut rig, 64 << 20);
        rig.push(1_000);
        rig.pass(Duration::from_mins(1));
    }
    leave(0);
    for _ in 0..600 {
        rig.push(1);
        rig.pass(Duration::from_secs(1));
    }
    leave(8_000_000);
    rig.pass(Duration::from_mins(1));
    let runs = rig.spool.ranges();
    let totals = runs.iter().map(|run| total(&read(&rig.spool, *run, 0)));
    assert_eq!(totals.collect::<Vec<_>>(), [1_000, 1_000, 1_000, 1_000, 1_000, 1_600]);
    assert!(runs.iter().all(|run| run.first == 1));
    assert_eq!(rig.spool.disk_error(), None);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn when_sums_are_not_enough_the_oldest_records_are_dropped() {
    const LIMIT: u64 = 1024 * 1024;
    let rig = Rig::new(LIMIT);
    let failed = probe(&rig, 0..28_000, 10);
    let records = rig.read();
    let why = records[0].body.gap_reason();
    assert_eq!(why, Some(GapReason::Deleted));
    let dropped = records[0].seq;
    let kept = failed.into_iter().filter(|seq| *seq > dropped);
    assert_eq!(failures(&records), kept.collect::<Vec<_>>());
    assert_eq!(total(&records), 280_000);
    assert!(rig.spool.bytes() <= LIMIT + LIMIT / SEGMENTS_PER_LIMIT);
}

#[test]
fn beyond_its_limit_the_oldest_records_become_a_gap() {
    let rig = Rig::new(LIMIT_MIN);
    for round in 1..=10 {
        rig.push(1000);
        rig.pass(50 * MS);
        assert_eq!(rig.written(), round * 1000);
    }
    let records = rig.read();
    assert!(matches!(records[0].body, Body::Gap { first: 1, why: GapReason::Deleted }));
    assert_eq!(records.iter().map(|r| r.span().count()).sum::<u64>(), 10_000);
    let bytes = rig.spool.bytes();
    assert!(bytes <= LIMIT_MIN + 2 * SEGMENT_BYTES_MIN + 100_000, "{bytes}");
}

/// Ends the run and begins another.
fn restart(rig: &mut Rig, limit: u64) {
    rig.spool = open(limit, FLUSH_DEFAULT);
}

/// The run ends less than `SAVE_EVERY` after it began. The next one has no link, and fills the spool.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_summary_after_a_restart_costs_no_result_that_a_manager_lacks() {
    const LIMIT: u64 = 1 << 20;
    for delivered in [0, 200] {
        let mut rig = Rig::new(LIMIT);
        let epoch = rig.spool.epoch;
        for (seconds, sent) in [(0..1, 10), (1..10, 100), (10..50, delivered)] {
            probe(&rig, seconds, 0);
            rig.pass(SYNC_PLAIN_EVERY);
            if delivered > 0 {
                rig.spool.set_in_flight(epoch, vec![InFlight { acknowledged: sent - 1, sent }]);
            }
        }
        restart(&mut rig, LIMIT);
        probe(&rig, 100..2_000, 0);
        rig.pass(SYNC_PLAIN_EVERY);

        let records = read(&rig.spool, rig.spool.ranges()[0], delivered);
        let results = records.iter().map(|record| match &record.body {
            Body::Summary { of, .. } => of.iter().map(|summary| summary.count).sum(),
            body => u64::from(matches!(body, Body::Result(_))),
        });
        assert_eq!(results.sum::<u64>(), 500 - delivered);
        // A run that never had a manager is still summarised whole.
        assert_eq!(records.len() == 1, delivered == 0);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn short_runs_cost_disk_space_and_have_no_other_limit() {
    let mut rig = Rig::new(64 << 20);
    let mut epochs = Vec::new();
    for _ in 0..270 {
        rig.push(2);
        rig.pass(50 * MS);
        epochs.push(rig.spool.epoch);
        restart(&mut rig, 64 << 20);
    }
    let ranges = rig.spool.ranges();
    assert_eq!(ranges.len(), 271);
    assert!(!epochs.contains(&rig.spool.epoch));
    for range in &ranges[..270] {
        let got = read(&rig.spool, *range, 0);
        assert_eq!(got.iter().map(|r| r.seq).collect::<Vec<_>>(), [1, 2]);
    }
    // If there is no room, the oldest runs are dropped as a whole, and become gaps.
    restart(&mut rig, LIMIT_MIN);
    rig.push(1);
    rig.pass(50 * MS + SYNC_EVERY);
    assert!(rig.spool.bytes() <= LIMIT_MIN);
    let left = rig.spool.ranges();
    let dropped: Vec<_> = left.iter().filter(|r| r.first > r.last).collect();
    assert!(dropped.len() > 10);
    let got = read(&rig.spool, *dropped[0], 0);
    assert_eq!(got.len(), 1);
    let why = got[0].body.gap_reason();
    assert_eq!((got[0].span().count(), why), (2, Some(GapReason::Deleted)));
}

/// A disk that fails, fills up or is slow now and then, without a flush time, while managers fetch and
/// have records deleted. Every number must arrive once, whatever happens.
#[test]
fn whatever_the_disk_does_a_manager_gets_each_number_once() {
    for seed in 0..scaled(3, 30) {
        let mut dice = time::SeededRng::new(seed);
        let rig = Rig::flushing(LIMIT_MIN, Duration::ZERO);
        let root = Path::new(DIR);
        let epoch = rig.spool.epoch;
        let mut follower = Follower::new(epoch, 1);
        let (mut got, mut next) = (Vec::new(), 1);
        for _ in 0..300 {
            match dice.below(12) {
                0 => {
                    let ways =
                        [Failing::Full, Failing::Broken, Failing::NoInodes, Failing::ReadOnly];
                    let failing = (dice.below(6), *dice.one_of(&ways));
                    let after = dice.once_in(2).then_some(failing);
                    disk::with(|disk| disk.fail(root, after));
                }
                1 => {
                    let takes = *dice.one_of(&[0, 0, 30, 3000]);
                    disk::with(|disk| disk.slow_down(root, takes as u32 * MS));
                }
                2 if dice.once_in(4) => rig.push(QUEUE_MAX as u64 + 10),
                // Another manager, or the same after a reconnect.
                3 if dice.once_in(4) => {
                    let last = rig.spool.ranges().last().unwrap().last;
                    let mut other = Follower::new(epoch, 1 + dice.below(follower.next));
                    rig.spool.read(&mut other, last, 2_000, &mut Vec::new()).unwrap();
                }
                2 | 3 => rig.spool.delete_through(epoch, dice.below(follower.next)),
                4 | 5 => {
                    let last = rig.spool.ranges().last().unwrap().last;
                    rig.spool.read(&mut follower, last, 2_000, &mut got).unwrap();
                }
                6..9 => rig.push(1 + dice.below(40)),
                _ => rig.pass(dice.below(700) as u32 * MS),
            }
        }
        disk::with(|disk| {
            disk.fail(root, None);
            disk.slow_down(root, Duration::ZERO);
        });
        rig.pass(Duration::from_secs(20));
        rig.push(1);
        rig.pass(Duration::from_secs(20));
        assert_eq!(
            (rig.spool.disk_error(), rig.written()),
            (None, rig.spool.last()),
            "seed {seed}"
        );
        while follower.next <= rig.spool.last() {
            let before = follower.next;
            rig.spool.read(&mut follower, rig.spool.last(), 1 << 20, &mut got).unwrap();
            assert!(follower.next > before, "seed {seed}: nothing follows {before}");
        }
        for line in got.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            let span = Record::parse(line).unwrap().span();
            assert_eq!(span.first, next, "seed {seed}");
            next = span.seq + 1;
        }
        assert_eq!(next, rig.spool.last() + 1, "seed {seed}");
    }
}

/// Its managers have everything, but one of them may be restored from a backup.
#[test]
fn runs_whose_records_are_deleted_are_still_listed() {
    let mut rig = Rig::new(64 << 20);
    let mut epochs = Vec::new();
    for _ in 0..crate::sim::runs(300) {
        rig.push(2);
        rig.pass(50 * MS + SYNC_EVERY);
        let epoch = rig.spool.epoch;
        restart(&mut rig, 64 << 20);
        rig.spool.delete_through(epoch, 2);
        epochs.push((epoch, 3, 2));
    }
    let mut listed = rig.spool.ranges();
    listed.pop();
    let listed: Vec<_> = listed.iter().map(|r| (r.epoch, r.first, r.last)).collect();
    assert_eq!(listed, epochs);
}

#[test]
fn records_that_cannot_be_written_are_still_sent() {
    let rig = Rig::new(64 << 20);
    rig.push(10);
    rig.pass(50 * MS + SYNC_EVERY);
    rig.fill_disk(true);
    rig.push(10);
    rig.pass(50 * MS);
    rig.push(10);
    assert_eq!((rig.written(), rig.spool.ranges()[0].last), (10, 30));
    for after in [0, 9, 10, 11, 25, 30] {
        let numbers: Vec<u64> = rig.read_after(after).iter().map(|r| r.seq).collect();
        assert_eq!(numbers, (after + 1..=30).collect::<Vec<_>>());
    }
    // Records that every manager has take no room, and are not written later.
    rig.spool.delete_through(rig.spool.epoch, 25);
    rig.push(QUEUE_MAX as u64 - 5);
    assert_eq!(rig.spool.dropped(), 0);
    rig.push(3);
    assert_eq!(rig.spool.dropped(), 3);
    let last = rig.spool.last();
    assert_eq!(total(&rig.read_after(25)), last - 3 - 25);
    rig.spool.delete_through(rig.spool.epoch, last - 4);
    assert_eq!(total(&rig.read_after(last - 4)), 4);
    rig.spool.delete_through(rig.spool.epoch, last - 1);
    rig.push(1);
    assert_eq!(rig.spool.dropped(), 3);
    rig.fill_disk(false);
    rig.pass(RETRY_EVERY + SYNC_EVERY);
    assert_eq!((rig.spool.disk_error(), rig.written()), (None, last + 1));
    let records = rig.read();
    assert_eq!(total(&records), last + 1);
    let why = records.iter().filter_map(|r| r.body.gap_reason());
    assert_eq!(why.collect::<Vec<_>>(), [GapReason::Deleted, GapReason::Disk]);
}

#[test]
fn records_deleted_by_others_become_a_gap_and_the_rest_is_sent() {
    let rig = Rig::new(64 << 20);
    rig.push(10);
    rig.pass(50 * MS + SYNC_EVERY);
    // These are written, and stay in memory until they are durable.
    rig.push(10);
    rig.pass(50 * MS);
    disk::with(|disk| disk.wipe(&Path::new(DIR).join("spool")));
    rig.fill_disk(true);
    rig.push(10);
    rig.pass(SYNC_EVERY + RETRY_EVERY);
    assert!(rig.spool.disk_error().is_some());
    for after in [0, 5] {
        let got = rig.read_after(after);
        let gap = SeqSpan { first: after + 1, seq: 10 };
        assert_eq!((got[0].span(), total(&got)), (gap, 30 - after));
        assert_eq!(got.len(), 21);
    }
}

#[test]
fn the_last_number_of_a_run_is_known_without_its_files() {
    let mut rig = Rig::new(64 << 20);
    rig.push(10);
    rig.pass(50 * MS + SYNC_EVERY);
    // After this time, the next write also saves the last number beside the spool.
    rig.pass(SAVE_EVERY);
    rig.push(10);
    rig.pass(50 * MS + SYNC_EVERY);
    let run = *rig.spool.ranges().last().unwrap();
    let file = Path::new(DIR).join("spool").join(format!("00000001-{}-{:020}.jsonl", run.epoch, 1));
    let bytes = files::read_bounded(&file, 1 << 20).unwrap();
    for (kept, expected) in [
        (&bytes[..], vec![]),
        (&bytes[..bytes.len() / 2], vec![GapReason::Vanished]),
        (&[], vec![GapReason::Deleted]),
    ] {
        files::remove(&file).unwrap();
        if !kept.is_empty() {
            files::replace(&file, kept).unwrap();
        }
        restart(&mut rig, 64 << 20);
        let got = read(&rig.spool, rig.spool.ranges()[0], 0);
        assert_eq!(got.iter().map(|r| r.span().count()).sum::<u64>(), 20);
        let why = got.iter().filter_map(|r| r.body.gap_reason());
        assert_eq!(why.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_zeroed_file_leaves_a_gap_even_if_no_last_number_was_saved() {
    for length in [0, 4096] {
        let mut rig = Rig::new(64 << 20);
        let dir = Path::new(DIR);
        rig.push(10);
        rig.pass(50 * MS);
        let file = dir.join("spool").join(&list_segments(&dir.join("spool")).unwrap()[0].name);
        files::replace(&file, &vec![0; length]).unwrap();
        files::replace(&dir.join("runs.json"), b"[]").unwrap();
        restart(&mut rig, 64 << 20);
        let got = read(&rig.spool, rig.spool.ranges()[0], 0);
        assert_eq!(got.iter().filter_map(|record| record.body.gap_reason()).count(), 1, "{length}");
    }
}

#[test]
fn the_list_of_runs_is_rewritten_only_while_a_manager_lacks_records() {
    let rig = Rig::new(64 << 20);
    let saves = |is_delivered: bool| {
        let read = || files::read_bounded(&Path::new(DIR).join("runs.json"), 1 << 20).ok();
        let mut count = 0;
        for _ in 0..10 {
            let before = read();
            rig.push(10);
            rig.pass(SAVE_EVERY);
            if is_delivered {
                rig.spool.delete_through(rig.spool.epoch, rig.spool.last());
            }
            count += u32::from(read() != before);
        }
        count
    };
    assert_eq!([true, true, false, false, true].map(saves), [1, 0, 9, 10, 1]);
}

/// Returns a spool that has delivered records until it could delete its first segment.
fn with_first_segment_deleted(limit: u64) -> Rig {
    let rig = Rig::new(limit);
    while rig.spool.ranges()[0].first == 1 {
        rig.push(10);
        rig.pass(50 * MS + SYNC_EVERY);
        rig.spool.delete_through(rig.spool.epoch, rig.spool.last());
    }
    rig
}

#[test]
fn deleted_records_are_accounted_for_even_if_the_later_files_are_lost() {
    let limit = SEGMENT_BYTES_MIN * SEGMENTS_PER_LIMIT;
    let mut rig = with_first_segment_deleted(limit);
    let deleted = rig.spool.ranges()[0].first - 1;
    disk::with(|disk| disk.wipe(&Path::new(DIR).join("spool")));
    restart(&mut rig, limit);
    let gaps = read(&rig.spool, rig.spool.ranges()[0], 0);
    assert!(total(&gaps) >= deleted, "{deleted} were deleted: {gaps:?}");
}

#[test]
fn a_read_that_ends_with_a_gap_ignores_damage_in_the_next_segment() {
    let limit = SEGMENT_BYTES_MIN * SEGMENTS_PER_LIMIT;
    let mut rig = with_first_segment_deleted(limit);
    let run = rig.spool.ranges()[0];
    let (path, bytes) =
        disk::with(|disk| disk.files(&Path::new(DIR).join("spool"))).unwrap().remove(0);
    let damaged = String::from_utf8(bytes).unwrap().replacen("ended", "xxxxx", 1);
    files::replace(&path, damaged.as_bytes()).unwrap();
    restart(&mut rig, limit);
    let last = run.first - 1;
    let spans = read(&rig.spool, EpochRange { last, ..run }, 0).into_iter().map(|r| r.span());
    assert_eq!(spans.collect::<Vec<_>>(), [SeqSpan { first: 1, seq: last }]);
}

#[test]
fn a_reused_reserve_contains_no_records_of_an_earlier_run() {
    let mut rig = Rig::new(64 << 20);
    // The first run leaves many lines in the reserve, and the second one only a few.
    for count in [100, 2] {
        rig.fill_disk(true);
        rig.push(count);
        rig.pass(Duration::from_secs(2));
        rig.fill_disk(false);
        rig.pass(Duration::from_secs(20));
        let epoch = rig.spool.epoch;

        restart(&mut rig, 64 << 20);
        let range = rig.spool.ranges().into_iter().find(|range| range.epoch == epoch).unwrap();
        assert_eq!(range.last, count);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_crash_loop_on_a_full_disk_leaves_stored_records_alone() {
    let mut rig = Rig::new(64 << 20);
    probe(&rig, 0..50, 10);
    rig.pass(Duration::from_secs(20));
    restart(&mut rig, 64 << 20);
    let stored = files_of(&rig);
    assert!(!stored.is_empty());

    // The first few runs use up the reserves, and the others find none.
    rig.fill_disk(true);
    for run in 0..20 {
        restart(&mut rig, 64 << 20);
        rig.push(1);
        rig.pass(100 * MS);
        assert!(rig.spool.disk_error().is_some(), "run {run}");
        assert!(files_of(&rig).starts_with(&stored), "run {run}");
    }

    // A run that has no reserve for an hour does free space.
    rig.pass(Duration::from_secs(3500));
    assert!(files_of(&rig).starts_with(&stored));
    rig.pass(Duration::from_secs(200));
    assert!(!files_of(&rig).starts_with(&stored));
}

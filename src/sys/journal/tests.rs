//! Tests the journal with truncated, corrupt and missing files, and with failing disks.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use super::*;
use crate::model::record::{self, Body, GapReason, Record, SeqSpan};
use crate::model::{Epoch, Id, Wall};
use crate::sys::clock::simulated::SeededRng;
use crate::sys::files::{self, simulated};

const AGENT: Id = Id(7);
const EPOCH: Epoch = Epoch(0xe);
const NOW: Wall = Wall(1000);

fn line(seq: u64) -> String {
    let mut line = String::new();
    let body =
        Body::Ended { target: format!("t{seq}").parse().unwrap(), address: "h:1".parse().unwrap() };
    record::write_line(&mut line, SeqSpan { first: seq, seq }, Wall(seq), &body);
    line
}

fn base(epoch: Epoch, order: u64) -> SegmentHeader {
    SegmentHeader::new(AGENT, epoch, order)
}

fn stored(stored: u64) -> Totals {
    Totals { stored, ..Totals::default() }
}

/// Writes the records up to `last`, each in a write of its own, and keeps an index as the programs
/// do.
fn append(
    appender: &mut Appender,
    index: &Mutex<Index>,
    last: u64,
) -> crate::base::error::Result<()> {
    while appender.taken.last < last {
        write_through(appender, index, appender.taken.last + 1)?;
    }
    appender.sync()
}

/// Writes the records up to `last` that the appender lacks, together.
fn write_through(
    appender: &mut Appender,
    index: &Mutex<Index>,
    last: u64,
) -> crate::base::error::Result<()> {
    for seq in appender.taken.last + 1..=last {
        appender.add(&line(seq), SeqSpan { first: seq, seq }, None);
    }
    write(appender, index)
}

fn write(appender: &mut Appender, index: &Mutex<Index>) -> crate::base::error::Result<()> {
    let written = appender.write()?;
    let mut index = index.lock().unwrap();
    if let Some(segment) = written.fresh {
        index.add(segment);
    }
    index.grow(&appender.taken, written.bytes);
    Ok(())
}

fn empty_index(dir: &Path) -> Mutex<Index> {
    Mutex::new(Index::open(dir, Depth::Everything).unwrap().0)
}

fn appender(dir: &Path, segment_bytes: u64) -> Appender {
    Appender::new(dir, base(EPOCH, 1), segment_bytes)
}

/// What a reader gets from number `next` on, as spans and gap reasons.
fn follow(index: &Mutex<Index>, next: u64, until: u64) -> Vec<(u64, u64, Option<GapReason>)> {
    let mut out = Vec::new();
    let mut follower = Follower::new(EPOCH, next);
    follower.read(index, until, usize::MAX / 2, NOW, &mut out).unwrap();
    out.split(|b| *b == b'\n')
        .filter(|l| !l.is_empty())
        .map(|l| Record::parse(l).unwrap())
        .map(|r| match r.body {
            Body::Gap { first, why } => (first, r.seq, Some(why)),
            _ => (r.seq, r.seq, None),
        })
        .collect()
}

fn whole(from: u64, to: u64) -> Vec<(u64, u64, Option<GapReason>)> {
    (from..=to).map(|n| (n, n, None)).collect()
}

fn files_in(dir: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = fs::read_dir(dir).unwrap().map(|e| e.unwrap().path()).collect();
    paths.sort();
    paths
}

#[test]
fn base_lines_and_file_names_read_back() {
    let base = SegmentHeader {
        last: 41,
        totals: Totals { stored: 30, summarised: 1, dropped: 10 },
        ..base(EPOCH, 3)
    };
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join(base.file_name());
    fs::write(&path, base.line()).unwrap();
    assert_eq!(read_header(&path).unwrap(), base);
    assert_eq!(SegmentHeader::parse_name(&base.file_name()), Some((3, EPOCH, 42)));
    for bad in [
        "x.jsonl",
        "1-2-3.jsonl",
        "00000001-000000000000000e-0.jsonl",
        "00000001-000000000000000e-1",
    ] {
        assert_eq!(SegmentHeader::parse_name(bad), None, "{bad}");
    }
}

#[test]
fn a_reader_gets_all_records_across_segments_from_any_number() {
    let dir = tempfile::tempdir().unwrap();
    let index = empty_index(dir.path());
    let mut appender = appender(dir.path(), 300);
    append(&mut appender, &index, 30).unwrap();
    assert!(files_in(dir.path()).len() > 5);
    for next in 1..=31 {
        assert_eq!(follow(&index, next, 30), whole(next, 30));
    }
    assert_eq!(follow(&index, 5, 12), whole(5, 12));
    for depth in [Depth::Everything, Depth::Tails] {
        let (again, notes) = Index::open(dir.path(), depth).unwrap();
        assert_eq!(notes, Vec::<String>::new());
        assert!(again.epochs().eq(index.lock().unwrap().epochs()));
        assert_eq!(again.epochs().next().unwrap().totals, stored(30));
    }
}

#[test]
fn a_reader_gets_new_records_as_the_file_grows() {
    let dir = tempfile::tempdir().unwrap();
    let index = empty_index(dir.path());
    let mut appender = appender(dir.path(), 300);
    let mut follower = Follower::new(EPOCH, 1);
    let mut out = Vec::new();
    for seq in 1..=20 {
        append(&mut appender, &index, seq).unwrap();
        follower.read(&index, seq - 1, 1 << 20, NOW, &mut out).unwrap();
        assert_eq!(follower.next, seq);
        follower.read(&index, seq, 1 << 20, NOW, &mut out).unwrap();
        assert_eq!(follower.next, seq + 1);
    }
    let text: String = (1..=20).map(line).collect();
    assert_eq!(String::from_utf8(out).unwrap(), text);
}

#[test]
fn a_segment_cut_at_any_byte_keeps_its_complete_records() {
    let dir = tempfile::tempdir().unwrap();
    let index = empty_index(dir.path());
    append(&mut appender(dir.path(), 1 << 20), &index, 5).unwrap();
    let path = files_in(dir.path()).remove(0);
    let bytes = fs::read(&path).unwrap();
    for len in 0..bytes.len() {
        fs::write(&path, &bytes[..len]).unwrap();
        let (index, notes) = Index::open(dir.path(), Depth::Everything).unwrap();
        let lines = bytes[..len].iter().filter(|b| **b == b'\n').count() as u64;
        let is_torn = len > 0 && bytes[len - 1] != b'\n';
        assert_eq!(notes.len(), usize::from(is_torn), "cut at {len}: {notes:?}");
        let last = index.epochs().next().map_or(0, |e| e.last());
        assert_eq!(last, lines.saturating_sub(1), "cut at {len}");
        assert_eq!(follow(&Mutex::new(index), 1, last), whole(1, last));
    }
}

#[test]
fn a_damaged_byte_causes_a_gap_or_shortens_the_segment() {
    let dir = tempfile::tempdir().unwrap();
    let index = empty_index(dir.path());
    append(&mut appender(dir.path(), 1 << 20), &index, 5).unwrap();
    let path = files_in(dir.path()).remove(0);
    let bytes = fs::read(&path).unwrap();
    for at in 0..bytes.len() {
        let mut bad = bytes.clone();
        bad[at] ^= 0x15;
        fs::write(&path, &bad).unwrap();
        let (index, _) = Index::open(dir.path(), Depth::Everything).unwrap();
        let last = index.epochs().next().map_or(0, |e| e.last());
        // A damaged newline joins two lines, so the last two records may be lost.
        assert!(last >= 3, "byte {at}: last is {last}");
        let got = follow(&Mutex::new(index), 1, last);
        let mut next = 1;
        for (first, seq, why) in got {
            assert_eq!(first, next, "byte {at}");
            assert!(why.is_none() || why == Some(GapReason::Damaged));
            next = seq + 1;
        }
        assert_eq!(next, last + 1, "byte {at}");
    }
}

#[test]
fn a_missing_segment_and_a_damaged_end_become_gaps() {
    let dir = tempfile::tempdir().unwrap();
    let index = empty_index(dir.path());
    append(&mut appender(dir.path(), 300), &index, 12).unwrap();
    let index = index.into_inner().unwrap();
    let segments = index.epochs().next().unwrap().segments.clone();
    fs::remove_file(&segments[1].path).unwrap();
    let third = fs::read(&segments[2].path).unwrap();
    let cut = third.len() - 3;
    fs::write(&segments[2].path, &third[..cut]).unwrap();
    let (index, _) = Index::open(dir.path(), Depth::Everything).unwrap();
    let got = follow(&Mutex::new(index), 1, 12);
    let gaps: Vec<_> = got.iter().filter(|(_, _, why)| why.is_some()).collect();
    let (hole, torn) = (&segments[1], &segments[2]);
    assert_eq!(
        gaps,
        [
            &(hole.header.last + 1, hole.last, Some(GapReason::Damaged)),
            &(torn.last, torn.last, Some(GapReason::Damaged)),
        ]
    );
    assert_eq!(got.iter().map(|(first, seq, _)| seq - first + 1).sum::<u64>(), 12);
}

/// A directory on a simulated disk that fails after this many operations.
fn failing(operations: u64) -> (simulated::Simulated, PathBuf) {
    let disk = simulated::start();
    let dir = PathBuf::from("/journal");
    files::ensure_dir(&dir).unwrap();
    allow(Some(operations));
    (disk, dir)
}

fn allow(operations: Option<u64>) {
    simulated::with(|disk| {
        disk.fail(Path::new("/journal"), operations.map(|n| (n, simulated::Failing::Broken)))
    });
}

#[test]
fn after_a_failure_the_files_have_no_gap() {
    for failing_at in 0..40 {
        let (_disk, dir) = failing(failing_at);
        let index = empty_index(&dir);
        let mut appender = appender(&dir, 400);
        let _ = (1..=4).try_for_each(|part| append(&mut appender, &index, 3 * part));
        allow(None);
        let durable = appender.durable.last;
        assert_eq!(follow(&index, 1, durable), whole(1, durable));
        let (index, _) = Index::open(&dir, Depth::Everything).unwrap();
        let last = index.epoch(EPOCH).map_or(0, |e| e.last());
        assert!(last >= durable);
        assert_eq!(follow(&Mutex::new(index), 1, last), whole(1, last));
    }
}

#[test]
fn a_segment_that_finds_no_room_leaves_no_file() {
    let _disk = simulated::start();
    let dir = Path::new("/segments");
    files::ensure_dir(dir).unwrap();
    simulated::with(|disk| disk.leave(dir, 40, true));
    let (index, mut appender) = (empty_index(dir), appender(dir, 1 << 20));
    append(&mut appender, &index, 1).unwrap_err();
    assert_eq!(files::list_dir(dir).unwrap(), [""; 0]);
}

#[test]
fn every_record_is_kept_once_whichever_write_or_sync_fails() {
    for failing_at in 0..40 {
        let (_disk, dir) = failing(failing_at);
        let index = empty_index(&dir);
        let mut appender = Appender::new(&dir, base(EPOCH, 1), 400);
        let mut failures = 0;
        for seq in 1..=12 {
            let written = write_through(&mut appender, &index, seq);
            if written.is_err() || (seq % 3 == 0 && appender.sync().is_err()) {
                failures += 1;
                allow((failures < 3).then_some(2));
            }
        }
        allow(None);
        append(&mut appender, &index, 12).unwrap();
        assert_eq!(appender.durable.last, 12);
        assert_eq!(follow(&index, 1, 12), whole(1, 12), "failing at {failing_at}");
        let (index, notes) = Index::open(&dir, Depth::Everything).unwrap();
        assert_eq!(index.epochs().next().unwrap().totals, stored(12), "{notes:?}");
        assert_eq!(follow(&Mutex::new(index), 1, 12), whole(1, 12));
    }
}

#[test]
fn durable_records_survive_a_power_cut() {
    for seed in 0..400 {
        let mut dice = SeededRng::new(seed);
        let (_disk, dir) = failing(dice.below(30));
        let index = empty_index(&dir);
        let mut appender = Appender::new(&dir, base(EPOCH, 1), 400);
        for seq in 1..=1 + dice.below(12) {
            let failed = write_through(&mut appender, &index, seq).is_err();
            if failed || (dice.once_in(3) && appender.sync().is_err()) {
                allow(dice.once_in(2).then_some(3));
            }
        }
        let durable = appender.durable.last;
        drop(appender);
        simulated::with(|disk| disk.cut_power(&dir, &mut dice));
        let (index, _) = Index::open(&dir, Depth::Everything).unwrap();
        let last = index.epoch(EPOCH).map_or(0, |e| e.last());
        assert!(last >= durable, "seed {seed}: {durable} durable, {last} there");
        assert_eq!(follow(&Mutex::new(index), 1, durable), whole(1, durable));
    }
}

/// The same while a sync takes so long that more records, segments and failures come meanwhile.
#[test]
fn records_written_during_a_sync_are_kept_once() {
    for seed in 0..crate::sim::runs(2000) {
        let mut dice = SeededRng::new(seed);
        let (_disk, dir) = failing(dice.below(30));
        let index = empty_index(&dir);
        let mut appender = Appender::new(&dir, base(EPOCH, 1), 400);
        let mut in_flight = None;
        let count = 1 + dice.below(20);
        for seq in 1..=count {
            let mut failed = write_through(&mut appender, &index, seq).is_err();
            if dice.once_in(3) {
                failed |= match in_flight.take() {
                    Some(job) => appender.end_sync(&job).is_err(),
                    None => {
                        in_flight = appender.begin_sync();
                        in_flight.iter().for_each(|job| _ = job.run());
                        false
                    }
                };
            }
            if failed {
                allow(dice.once_in(2).then_some(3));
            }
        }
        let durable = appender.durable.last;
        if dice.once_in(2) {
            allow(None);
            // The one that is under way may have failed.
            let _ = appender.sync();
            append(&mut appender, &index, count).unwrap();
            assert_eq!(follow(&index, 1, count), whole(1, count), "seed {seed}");
            let (index, _) = Index::open(&dir, Depth::Everything).unwrap();
            assert_eq!(follow(&Mutex::new(index), 1, count), whole(1, count), "seed {seed}");
            continue;
        }
        drop(appender);
        simulated::with(|disk| disk.cut_power(&dir, &mut dice));
        let (index, _) = Index::open(&dir, Depth::Everything).unwrap();
        assert_eq!(follow(&Mutex::new(index), 1, durable), whole(1, durable), "seed {seed}");
    }
}

#[test]
fn records_of_dropped_segments_become_one_gap() {
    let dir = tempfile::tempdir().unwrap();
    let index = empty_index(dir.path());
    append(&mut appender(dir.path(), 300), &index, 30).unwrap();
    let drop_oldest = || index.lock().unwrap().drop_oldest(EPOCH).unwrap();
    while drop_oldest().is_some() {
        let got = follow(&index, 1, 30);
        let (first, last, why) = got[0];
        assert_eq!((first, why), (1, Some(GapReason::Deleted)));
        assert_eq!(got[1..], whole(last + 1, 30));
        let (again, _) = Index::open(dir.path(), Depth::Everything).unwrap();
        assert_eq!(follow(&Mutex::new(again), 1, 30), got);
    }
    assert_eq!(files_in(dir.path()).len(), 1);
}

#[test]
fn an_epoch_without_records_is_dropped_to_make_room() {
    let dir = tempfile::tempdir().unwrap();
    let empty = base(Epoch(0xa), 1);
    fs::write(dir.path().join(empty.file_name()), empty.line()).unwrap();
    let index = empty_index(dir.path());
    append(&mut appender(dir.path(), 300), &index, 3).unwrap();
    let mut lock = index.lock().unwrap();
    assert_eq!(lock.epochs().next().unwrap().epoch, Epoch(0xa));
    let dropped = lock.drop_oldest(EPOCH).unwrap();
    assert!(dropped.is_some_and(|gone| gone.header.epoch == Epoch(0xa)));
    assert_eq!((lock.epochs().len(), lock.epochs().next().unwrap().epoch), (1, EPOCH));
}

#[test]
fn acknowledged_segments_are_deleted_except_the_current_one() {
    let dir = tempfile::tempdir().unwrap();
    let index = empty_index(dir.path());
    append(&mut appender(dir.path(), 300), &index, 30).unwrap();
    let mut lock = index.lock().unwrap();
    let second = lock.epochs().next().unwrap().segments[1].clone();
    lock.remove_through(EPOCH, second.last, Some(EPOCH)).unwrap();
    assert_eq!(lock.epochs().next().unwrap().first(), second.last + 1);
    drop(lock);
    let got = follow(&index, 1, 30);
    assert_eq!(got[0], (1, second.last, Some(GapReason::Deleted)));
    let mut lock = index.lock().unwrap();
    lock.remove_through(EPOCH, 30, Some(EPOCH)).unwrap();
    assert_eq!(lock.epochs().next().unwrap().segments.len(), 1);
    lock.remove_through(EPOCH, 30, None).unwrap();
    assert!((lock.epochs().len() == 0) && files_in(dir.path()).is_empty());
}

#[cfg(unix)]
type ForeignChange = (&'static str, fn(&Path));

/// What other programs may do to a segment that is being written.
#[cfg(unix)]
const FOREIGN_CHANGES: [ForeignChange; 6] = [
    ("removed", |path| fs::remove_file(path).unwrap()),
    ("moved away", |path| {
        fs::rename(path, path.with_extension("old")).unwrap();
    }),
    ("replaced by a copy, as editors do", |path| {
        let copy = path.with_extension("new");
        fs::copy(path, &copy).unwrap();
        fs::rename(copy, path).unwrap();
    }),
    ("emptied", |path| fs::write(path, "").unwrap()),
    ("halved", |path| {
        let half = fs::metadata(path).unwrap().len() / 2;
        let file = fs::File::options().write(true).open(path).unwrap();
        file.set_len(half).unwrap();
    }),
    ("written to", |path| {
        use std::io::Write;
        let mut file = fs::File::options().append(true).open(path).unwrap();
        file.write_all(b"hello\n").unwrap();
    }),
];

#[cfg(unix)]
#[test]
fn new_records_in_a_file_changed_by_others_are_not_durable() {
    for (what, change) in FOREIGN_CHANGES {
        let dir = tempfile::tempdir().unwrap();
        let index = empty_index(dir.path());
        let mut appender = Appender::new(dir.path(), base(EPOCH, 1), 1 << 20);
        append(&mut appender, &index, 5).unwrap();
        change(&files_in(dir.path())[0]);
        let failed = append(&mut appender, &index, 6);
        assert!(failed.is_err(), "{what}");
        assert_eq!(appender.durable.last, 5, "{what}");
        // Records that were not durable go to a new file.
        append(&mut appender, &index, 9).unwrap();
        assert_eq!(appender.durable.last, 9, "{what}");
        let name = SegmentHeader { last: 5, ..base(EPOCH, 1) }.file_name();
        let text = fs::read_to_string(dir.path().join(name)).unwrap();
        assert_eq!(text.lines().count(), 5, "{what}: {text}");
    }
}

/// A writer that can fetch lines again sees from the file where to continue.
#[cfg(unix)]
#[test]
fn after_others_shorten_a_file_its_remaining_records_count() {
    let dir = tempfile::tempdir().unwrap();
    let index = empty_index(dir.path());
    let mut appender = Appender::new(dir.path(), base(EPOCH, 1), 1 << 20);
    append(&mut appender, &index, 8).unwrap();
    let path = files_in(dir.path()).remove(0);
    let halve = FOREIGN_CHANGES.iter().find(|(what, _)| *what == "halved").unwrap();
    halve.1(&path);
    let lines = fs::read_to_string(&path).unwrap().matches('\n').count() as u64;
    assert!(append(&mut appender, &index, 10).is_err());
    let (found, notes) = Index::open(dir.path(), Depth::Everything).unwrap();
    assert!(notes[0].contains("ends in the middle of a record"), "{notes:?}");
    assert_eq!(found.epochs().next().unwrap().last(), lines - 1);
}

#[test]
fn segments_know_where_others_have_the_same_records() {
    let dir = tempfile::tempdir().unwrap();
    let mut index = empty_index(dir.path()).into_inner().unwrap();
    // A sync has failed after number 6.
    for (first, last) in [(1, 12), (7, 38), (39, 50)] {
        let (path, base) = (PathBuf::from(first.to_string()), base(Epoch(0xf), 1));
        let base = SegmentHeader { last: first - 1, ..base };
        index.add(Segment { path, header: base, last, bytes: 0 });
    }
    let segments = index.epochs().next().unwrap().segments.clone();
    let edges = |segment| index.edges_in(segment).into_iter().map(|edge: InFlight| edge.sent);
    let edges: Vec<Vec<u64>> = segments.iter().map(|segment| edges(segment).collect()).collect();
    assert_eq!(edges, [vec![6], vec![12], vec![]]);
}

#[test]
fn dropping_segments_without_records_leaves_no_files() {
    let dir = tempfile::tempdir().unwrap();
    let index = empty_index(dir.path());
    for last in [0, 5] {
        let base = SegmentHeader { last, ..base(EPOCH, 1) };
        let path = dir.path().join(base.file_name());
        fs::write(&path, base.line()).unwrap();
        index.lock().unwrap().add(Segment {
            path,
            header: base,
            last,
            bytes: base.line().len() as u64,
        });
    }
    let drop_oldest = || index.lock().unwrap().drop_oldest(Epoch(0xf)).unwrap();
    let dropped = [drop_oldest(), drop_oldest()].map(|segment| segment.unwrap().header.last);
    assert_eq!(dropped, [0, 5]);
    assert_eq!(files_in(dir.path()), [] as [PathBuf; 0]);
}

#[test]
fn a_reader_gets_gaps_for_segments_removed_or_damaged_by_others() {
    type Change = fn(&Path);
    let remove: Change = |path| fs::remove_file(path).unwrap();
    let halve: Change = |path| {
        let bytes = fs::read(path).unwrap();
        fs::write(path, &bytes[..bytes.len() / 2]).unwrap();
    };
    let zeros: Change = |path| {
        let bytes = fs::read(path).unwrap();
        fs::write(path, vec![0; bytes.len()]).unwrap();
    };
    for (what, change) in [("removed", remove), ("halved", halve), ("zeros", zeros)] {
        for at in 0..3 {
            let dir = tempfile::tempdir().unwrap();
            let index = empty_index(dir.path());
            append(&mut appender(dir.path(), 300), &index, 12).unwrap();
            change(&files_in(dir.path())[at]);
            let got = follow(&index, 1, 12);
            let numbers = got.iter().flat_map(|(first, seq, _)| *first..=*seq);
            assert!(numbers.eq(1..=12), "{what}, segment {at}: {got:?}");
            assert!(got.iter().any(|(_, _, gap)| gap.is_some()), "{what}");
        }
    }
}

#[test]
fn an_invalid_record_with_a_correct_checksum_is_read_as_a_gap() {
    let dir = tempfile::tempdir().unwrap();
    let index = empty_index(dir.path());
    let mut appender = appender(dir.path(), u64::MAX);
    append(&mut appender, &index, 1).unwrap();
    for (seq, us) in [(2, 1), (3, u64::MAX)] {
        let mut line = format!(r#"{{"seq":{seq},"at":1,"target":"web","ok":true,"us":{us}}}"#);
        record::add_checksum(&mut line, 0);
        appender.add(&line, SeqSpan { first: seq, seq }, None);
        write(&mut appender, &index).unwrap();
    }
    append(&mut appender, &index, 4).unwrap();
    let damaged = (3, 3, Some(GapReason::Damaged));
    assert_eq!(follow(&index, 1, 4), [whole(1, 2), vec![damaged], whole(4, 4)].concat());
}

#[test]
fn a_reader_stops_within_missing_records_and_goes_on_from_there() {
    let dir = tempfile::tempdir().unwrap();
    let index = empty_index(dir.path());
    append(&mut appender(dir.path(), 300), &index, 30).unwrap();
    let files = files_in(dir.path());
    // One segment is gone, and another one has a damaged part.
    fs::remove_file(&files[2]).unwrap();
    let text = fs::read_to_string(&files[4]).unwrap();
    fs::write(&files[4], text.replace("ended", "xxxxx")).unwrap();
    let index = empty_index(dir.path());
    let gaps = |found: Vec<(u64, u64, Option<GapReason>)>| -> u64 {
        found
            .iter()
            .filter(|(.., why)| why.is_some())
            .map(|(first, last, _)| last - first + 1)
            .sum()
    };
    let all = gaps(follow(&index, 1, 30));
    assert!(all > 1, "{all}");
    for until in 1..30 {
        let (before, after) = (follow(&index, 1, until), follow(&index, until + 1, 30));
        assert_eq!(before.last().unwrap().1, until);
        assert_eq!(after[0].0, until + 1);
        assert_eq!(gaps(before) + gaps(after), all, "{until}");
    }
}

//! Tests writing, reopening and trimming histories.

use super::*;
use crate::sys::files::simulated::{self, Failing};

const E: Epoch = Epoch(0xe);
const F: Epoch = Epoch(0xf);

fn line(first: u64, seq: u64) -> Vec<u8> {
    let mut line = String::new();
    let body = if first == seq {
        Body::Ended { target: "x".repeat(100).parse().unwrap(), address: "h:1".parse().unwrap() }
    } else {
        Body::Gap { first, why: GapReason::Deleted }
    };
    record::write_line(&mut line, SeqSpan { first, seq }, Wall(1), &body);
    line.trim_end().into()
}

impl History {
    /// Takes a record's line, without its newline. Returns the record, if it is new.
    pub fn take_line(&mut self, epoch: Epoch, line: &[u8]) -> Result<Option<Record>> {
        let record = Record::parse(line).unwrap();
        let line = String::from_utf8_lossy(line).into_owned() + "\n";
        Ok(self.push(epoch, &record, &line)?.then_some(record))
    }

    /// Makes durable what was taken. Returns what to acknowledge.
    pub fn sync(&mut self) -> Result<Vec<(Epoch, u64)>> {
        self.store()?;
        Ok(std::mem::take(&mut self.durable))
    }
}

fn open(dir: &Path) -> History {
    History::open(dir, Id(7), &"attic".parse().unwrap()).unwrap()
}

fn store(history: &mut History, epoch: Epoch, from: u64, to: u64) {
    for seq in from..=to {
        assert!(history.take_line(epoch, &line(seq, seq)).unwrap().is_some());
    }
    history.write().unwrap();
    assert_eq!(history.sync().unwrap().last(), Some(&(epoch, to)));
}

#[test]
fn every_epoch_written_since_the_last_sync_is_acknowledged() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = open(dir.path());
    for (epoch, seq) in [(E, 1), (E, 2), (F, 1)] {
        let taken = history.take_line(epoch, &line(seq, seq)).unwrap();
        assert!(taken.is_some());
    }
    history.write().unwrap();
    assert_eq!(history.sync().unwrap(), [(E, 2), (F, 1)]);
    assert_eq!(history.sync().unwrap(), [(F, 1)]);
    // Numbers that the agent never sent are not acknowledged: that would end the session.
    history.append_gap(E, 9, GapReason::Vanished, Wall(1)).unwrap();
    history.store().unwrap();
    assert_eq!(history.sync().unwrap(), [(F, 1)]);
}

#[test]
fn a_reopened_history_continues_after_its_last_records() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = open(dir.path());
    store(&mut history, E, 1, 5);
    store(&mut history, F, 1, 3);
    store(&mut history, E, 6, 6);
    drop(history);
    let mut history = open(dir.path());
    assert_eq!((history.cursor(E), history.cursor(F)), (6, 3));
    assert_eq!(history.take_line(E, &line(6, 6)).unwrap(), None);
    assert!(history.take_line(E, &line(7, 9)).unwrap().is_some());
    assert_eq!(history.cursor(E), 9);
}

#[test]
fn a_record_that_leaves_a_hole_or_overlaps_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = open(dir.path());
    store(&mut history, E, 1, 5);
    let error = history.take_line(E, &line(7, 7)).unwrap_err();
    assert_eq!(error.to_string(), format!("record 7 of epoch {E} came after 5"));
    assert!(history.take_line(E, &line(4, 8)).is_err());
    store(&mut history, E, 6, 6);
}

#[test]
fn a_written_record_is_not_durable_before_the_sync() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = open(dir.path());
    store(&mut history, E, 1, 2);
    history.take_line(E, &line(3, 3)).unwrap();
    history.write().unwrap();
    assert!(history.writer.as_ref().unwrap().is_dirty());
    assert_eq!(history.writer.as_ref().unwrap().durable.last, 2);
}

#[test]
fn records_before_a_gap_survive_a_power_cut() {
    use crate::sys::clock::simulated::SeededRng;
    let dir = Path::new("/manager");
    for seed in 1..=20 {
        let _time = crate::sys::clock::simulated::start(seed);
        let _disk = files::simulated::start();
        crate::sys::files::ensure_dir(dir).unwrap();
        // The manager wrote these records, and was killed before it synced them.
        let mut history = open(dir);
        for seq in 1..=3 {
            history.take_line(E, &line(seq, seq)).unwrap();
        }
        history.write().unwrap();
        drop(history);
        let mut history = open(dir);
        let gap = history.append_gap(E, 9, GapReason::Vanished, Wall(5));
        gap.and_then(|()| history.store()).unwrap();
        drop(history);
        files::simulated::with(|disk| disk.cut_power(dir, &mut SeededRng::new(seed)));
        assert_eq!(open(dir).cursor(E), 9, "seed {seed}");
        let path = dir.join("history").join(Id(7).to_string());
        let names = crate::sys::journal::list_segments(&path).unwrap();
        let mut numbers = Vec::new();
        let walked = crate::sys::journal::walk(&path, &names, |found| {
            if let crate::sys::journal::Item::Line(span, _) = found {
                numbers.push((span.first, span.seq));
            }
        });
        walked.unwrap();
        assert_eq!(numbers, [(1, 1), (2, 2), (3, 3), (4, 9)], "seed {seed}");
    }
}

#[test]
fn lost_records_are_stored_as_one_gap() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = open(dir.path());
    store(&mut history, E, 1, 2);
    history.append_gap(E, 9, GapReason::Vanished, Wall(5)).unwrap();
    history.append_gap(E, 9, GapReason::Vanished, Wall(5)).unwrap();
    history.store().unwrap();
    drop(history);
    let history = open(dir.path());
    let epoch = history.index.epoch(E).unwrap();
    assert_eq!((epoch.last(), epoch.totals.stored, epoch.totals.dropped), (9, 2, 7));
}

/// The first number of each segment, by run.
fn firsts(history: &History) -> Vec<(Epoch, u64)> {
    let epochs = history.index.epochs();
    epochs.flat_map(|e| e.segments.iter().map(|s| (e.epoch, s.base.last + 1))).collect()
}

#[test]
fn retention_deletes_files_but_keeps_the_last_numbers() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = open(dir.path());
    store(&mut history, E, 1, 50);
    drop(history);
    let mut history = open(dir.path());
    store(&mut history, E, 51, 100);
    store(&mut history, F, 1, 100);
    assert_eq!(firsts(&history), [(E, 1), (E, 51), (F, 1)]);
    assert_eq!(history.delete_oldest().unwrap(), 50);
    assert_eq!(history.index.epoch(E).unwrap().first(), 51);
    assert_eq!(history.delete_oldest().unwrap(), 50);
    assert!(history.index.epoch(E).is_none());
    drop(history);
    let mut history = open(dir.path());
    assert_eq!((history.cursor(E), history.cursor(F)), (100, 100));
    assert_eq!(history.delete_oldest().unwrap(), 100);
    assert_eq!((history.delete_oldest().unwrap(), history.bytes()), (0, 0));
    let left = files::list_dir(&history.index.dir).unwrap();
    assert_eq!(left, [NAME_FILE]);
    // Both epochs continue after their last number.
    store(&mut history, E, 101, 103);
    store(&mut history, F, 101, 101);
    drop(history);
    assert_eq!(open(dir.path()).cursor(E), 103);
}

#[test]
fn retention_frees_a_full_disk_and_notes_what_it_deleted() {
    let _disk = simulated::start();
    let data = Path::new("/manager").to_path_buf();
    for from in [1, 51, 101] {
        store(&mut open(&data), E, from, from + 49);
    }
    let mut history = open(&data);
    simulated::with(|disk| disk.fail(&data, Some((0, Failing::Full))));
    assert_eq!(history.delete_oldest().unwrap(), 50);
    simulated::with(|disk| disk.fail(&data, None));
    drop(history);
    let history = open(&data);
    assert_eq!((firsts(&history), history.cursor(E)), (vec![(E, 51), (E, 101)], 150));
    assert_eq!(history.runs.get(E).deleted.last, 50);
}

#[test]
fn a_run_keeps_its_order_after_its_first_segment_was_left_empty() {
    let _disk = simulated::start();
    let data = Path::new("/manager");
    let mut history = open(data);
    history.take_line(E, &line(1, 1)).unwrap();
    history.write().unwrap();

    // The failed write truncates the segment, because none of it was synced.
    simulated::with(|disk| disk.fail(data, Some((0, Failing::Full))));
    history.take_line(E, &line(2, 2)).unwrap();
    assert!(history.write().is_err());
    drop(history);
    simulated::with(|disk| disk.fail(data, None));

    // A fork of the run is registered before the agent resends the run's records.
    let mut history = open(data);
    assert_eq!(history.cursor(E), 0);
    history.begin_after(F, 2).unwrap();
    store(&mut history, E, 1, 2);
    store(&mut history, F, 3, 4);

    let segments = list_segments(&history.index.dir).unwrap();
    let orders: Vec<_> = segments.iter().map(|segment| (segment.order, segment.epoch)).collect();
    assert_eq!(orders, [(1, E), (2, F)]);
}

#[test]
fn a_run_whose_files_are_lost_is_fetched_again() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = open(dir.path());
    store(&mut history, E, 1, 50);
    store(&mut history, F, 1, 9);
    history.save_runs().unwrap();
    let path = history.index.dir.clone();
    drop(history);
    std::fs::remove_dir_all(path).unwrap();
    let mut history = open(dir.path());
    assert_eq!((history.cursor(E), history.cursor(F)), (0, 0));
    store(&mut history, F, 1, 2);
    assert_eq!(history.runs.get(F).end.last, 9);
}

#[test]
fn records_lost_with_a_later_segment_do_not_count_as_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = open(dir.path());
    store(&mut history, E, 1, 50);
    drop(history);
    let mut history = open(dir.path());
    store(&mut history, E, 51, 60);
    history.save_runs().unwrap();
    let second = history.index.epoch(E).unwrap().segments[1].path.clone();
    drop(history);
    std::fs::remove_file(second).unwrap();
    let mut history = open(dir.path());
    assert_eq!(history.delete_oldest().unwrap(), 50);
    let run = history.runs.get(E);
    assert_eq!((run.deleted.last, run.end.last), (50, 60));
}

#[test]
fn retention_can_delete_a_segment_whose_file_is_missing() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = open(dir.path());
    store(&mut history, E, 1, 50);
    drop(history);
    let mut history = open(dir.path());
    store(&mut history, E, 51, 60);
    std::fs::remove_file(&history.index.epoch(E).unwrap().segments[0].path).unwrap();
    assert_eq!(history.delete_oldest().unwrap(), 50);
    assert_eq!(firsts(&history), [(E, 51)]);
}

#[test]
fn a_damaged_list_of_runs_is_rebuilt_from_the_history() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = open(dir.path());
    store(&mut history, E, 1, 50);
    store(&mut history, F, 1, 9);
    drop(history);
    let mut history = open(dir.path());
    store(&mut history, E, 51, 60);
    history.delete_oldest().unwrap();
    let runs = history.runs.clone();
    drop(history);
    let path = run_log::path(dir.path(), Id(7));
    for damage in ["", "x"] {
        std::fs::write(&path, damage).unwrap();
        assert_eq!(open(dir.path()).runs, runs);
        assert_eq!(Runs::read(&path).unwrap(), (runs.clone(), true));
    }
}

#[test]
fn records_deleted_with_the_open_segment_are_acknowledged() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = open(dir.path());
    let take = |history: &mut History, seq| {
        history.take_line(E, &line(seq, seq)).unwrap();
    };
    take(&mut history, 1);
    history.write().unwrap();
    // This record is not written yet. It is deleted, too.
    take(&mut history, 2);
    assert_eq!(history.delete_oldest().unwrap(), 2);
    assert_eq!(history.bytes(), 0);
    assert_eq!(history.sync().unwrap(), [(E, 2)]);
    take(&mut history, 3);
    history.write().unwrap();
    assert_eq!(history.sync().unwrap(), [(E, 3)]);
    assert_eq!(history.bytes(), 4096);
    drop(history);
    let history = open(dir.path());
    assert_eq!(firsts(&history), [(E, 3)]);
}

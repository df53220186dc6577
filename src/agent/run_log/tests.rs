//! Tests of which runs are remembered, and of recovery from a corrupt file.

use super::*;

fn write(runs: &RunLog) {
    let (path, runs) = runs.snapshot();
    files::save_json(&path, &runs).unwrap();
}

fn ends(runs: &RunLog) -> Vec<(u64, u64)> {
    runs.all.iter().map(|r| (r.epoch.0, r.last)).collect()
}

#[test]
fn the_longest_and_latest_runs_are_kept_with_their_last_numbers() {
    let dir = tempfile::tempdir().unwrap();
    let mut runs = RunLog::open(dir.path()).unwrap();
    assert_eq!(runs.next_order(), 1);
    for (order, last) in [(2, 10), (2, 9), (1, 5)] {
        runs.record_last_seq(Epoch(order + 5), order, last);
    }
    assert_eq!(ends(&runs), [(6, 5), (7, 10)]);
    write(&runs);
    let mut again = RunLog::open(dir.path()).unwrap();
    assert_eq!(again.all, runs.all);
    assert_eq!(again.next_order(), 3);
    // An agent that keeps crashing does not forget the longer runs before.
    for order in 3..1200 {
        again.record_last_seq(Epoch(order + 5), order, 1);
    }
    assert_eq!(again.all.len(), RUNS_MAX);
    assert_eq!(ends(&again)[..3], [(6, 5), (7, 10), (207, 1)]);
    assert_eq!(again.next_order(), 1200);
    write(&again);
    assert_eq!(RunLog::open(dir.path()).unwrap().all, again.all);
}

#[test]
fn records_that_were_being_sent_are_known_after_a_restart() {
    let part = |acknowledged, sent| InFlight { acknowledged, sent };
    let dir = tempfile::tempdir().unwrap();
    let mut runs = RunLog::open(dir.path()).unwrap();
    runs.record_last_seq(Epoch(7), 1, 90);
    runs.set_in_flight(Epoch(7), vec![part(5, 9)]);
    runs.set_in_flight(Epoch(7), vec![part(6, 9)]);
    write(&runs);
    let mut again = RunLog::open(dir.path()).unwrap();
    assert_eq!(again.in_flight(Epoch(7)), [part(6, 9)]);
    // These go to another manager; the first has not connected again.
    again.set_in_flight(Epoch(7), vec![part(20, 30)]);
    assert_eq!(again.in_flight(Epoch(7)), [part(20, 30), part(6, 9)]);
}

#[test]
fn a_damaged_list_of_runs_is_renamed() {
    let dir = tempfile::tempdir().unwrap();
    let mut runs = RunLog::open(dir.path()).unwrap();
    runs.record_last_seq(Epoch(7), 1, 10);
    write(&runs);
    let path = dir.path().join("runs.json");
    let whole = std::fs::read(&path).unwrap();
    for bytes in [&[][..], &whole[..whole.len() / 2], &vec![0; whole.len()]] {
        std::fs::write(&path, bytes).unwrap();
        assert_eq!(RunLog::open(dir.path()).unwrap().all, []);
        assert!(!path.exists() && dir.path().join("runs.json.bad").exists());
    }
}

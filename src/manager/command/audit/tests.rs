//! Tests that audit complete, trimmed and damaged histories, and histories with lost files.

use super::*;
use crate::manager::store::history::History;
use crate::manager::store::replay::tests::made::{
    self, NOW, ONE_SEGMENT, called, ended, files, name, resumed, save,
};
use crate::model::record::GapReason;

const ID: Id = Id(7);
const E: Epoch = Epoch(0xe);

/// Numbers of one epoch: last, stored, dropped, missing, duplicate, to fetch, retired.
type Expected = [u64; 7];

fn numbers(e: &EpochAudit) -> Expected {
    assert_eq!(
        e.totals.stored + e.totals.summarised + e.totals.dropped + e.missing,
        e.last,
        "{e:?}"
    );
    [e.last, e.totals.stored, e.totals.dropped, e.missing, e.duplicate, e.to_fetch, e.retired]
}

/// Audits a data directory with one agent, for which `made` writes one epoch.
fn account(made: impl FnOnce(&Path)) -> (Expected, Audit) {
    let data = tempfile::tempdir().unwrap();
    called(data.path(), ID, "attic");
    made(data.path());
    let audit = run(data.path()).unwrap();
    assert_eq!(audit.agents.len(), 1, "{audit:?}");
    (numbers(&audit.agents[0].epochs[0]), audit)
}

fn epoch(data: &Path, segment_bytes: u64) -> made::Writing {
    made::epoch(data, ID, 1, E, segment_bytes)
}

type Case = (&'static str, fn(&Path), Expected);

fn check(cases: &[Case]) {
    for (what, made, expected) in cases {
        let (found, audit) = account(*made);
        assert_eq!(found, *expected, "{what}");
        let [_, _, _, missing, duplicate, ..] = found;
        assert_eq!(audit.ok(), missing + duplicate == 0, "{what}");
    }
}

#[test]
fn dropped_and_deleted_records_are_not_missing() {
    check(&[
        ("plain", |d| epoch(d, 1).fill(9), [9, 9, 0, 0, 0, 0, 0]),
        (
            "gaps",
            |d| {
                let mut e = epoch(d, ONE_SEGMENT);
                e.fill(2);
                e.gap(10, GapReason::Deleted);
                e.fill(1);
                e.gap(1, GapReason::Disk);
            },
            [14, 3, 11, 0, 0, 0, 0],
        ),
        (
            "trimmed by retention",
            |d| {
                let mut e = epoch(d, 1);
                e.fill(3);
                e.gap(4, GapReason::Deleted);
                e.fill(3);
                for path in &files(&e.dir)[..5] {
                    std::fs::remove_file(path).unwrap();
                }
            },
            [10, 6, 4, 0, 0, 0, 4],
        ),
    ]);
}

#[test]
fn damaged_records_are_missing() {
    check(&[
        (
            "damage in the middle",
            |d| {
                let mut e = epoch(d, ONE_SEGMENT);
                e.fill(9);
                made::damage(&files(&e.dir)[0], 4);
                made::damage(&files(&e.dir)[0], 5);
            },
            [9, 7, 0, 2, 0, 0, 0],
        ),
        (
            "damage at the end of a segment, and a base line",
            |d| {
                let mut e = epoch(d, 1);
                e.fill(3);
                made::damage(&files(&e.dir)[1], 1);
                made::damage(&files(&e.dir)[2], 0);
            },
            [3, 2, 0, 1, 0, 0, 0],
        ),
        (
            "the oldest base line damaged after retention",
            |d| {
                let mut e = epoch(d, 1);
                e.fill(5);
                std::fs::remove_file(&files(&e.dir)[0]).unwrap();
                std::fs::remove_file(&files(&e.dir)[0]).unwrap();
                made::damage(&files(&e.dir)[0], 0);
            },
            [5, 3, 0, 2, 0, 0, 0],
        ),
    ]);
}

#[test]
fn torn_tails_overlaps_and_holes_are_distinguished() {
    check(&[
        (
            "a torn tail",
            |d| {
                let mut e = epoch(d, ONE_SEGMENT);
                e.fill(5);
                let path = files(&e.dir).remove(0);
                let bytes = std::fs::read(&path).unwrap();
                std::fs::write(&path, &bytes[..bytes.len() - 9]).unwrap();
            },
            [4, 4, 0, 0, 0, 0, 0],
        ),
        (
            "an overlap after a failed sync",
            |d| {
                let mut e = epoch(d, ONE_SEGMENT);
                e.fill(3);
                let base = e.base();
                e.fill(4);
                resumed(d, base, ONE_SEGMENT).fill(9);
            },
            [12, 12, 0, 0, 0, 0, 0],
        ),
        (
            "missing and there twice",
            |d| {
                let mut e = epoch(d, ONE_SEGMENT);
                e.fill(3);
                e.put_as(7, NOW, ended("x"));
                e.put_as(7, NOW, ended("x"));
                e.put_as(2, NOW, ended("x"));
                e.put_as(8, NOW, ended("x"));
            },
            [8, 5, 0, 3, 2, 0, 0],
        ),
        (
            "a whole segment gone from the middle",
            |d| {
                let mut e = epoch(d, 1);
                e.fill(5);
                std::fs::remove_file(&files(&e.dir)[2]).unwrap();
            },
            [5, 4, 0, 1, 0, 0, 0],
        ),
    ]);
}

#[test]
fn announced_records_are_counted_as_to_fetch() {
    check(&[
        (
            "more announced",
            |d| {
                epoch(d, ONE_SEGMENT).fill(5);
                made::announced(d, "attic", ID, &[(E, 4, 25)]);
            },
            [5, 5, 0, 0, 0, 20, 0],
        ),
        (
            "less announced than stored meanwhile",
            |d| {
                epoch(d, ONE_SEGMENT).fill(5);
                made::announced(d, "attic", ID, &[(E, 1, 3)]);
            },
            [5, 5, 0, 0, 0, 0, 0],
        ),
        (
            "announced and not begun to fetch",
            |d| made::announced(d, "attic", ID, &[(E, 40, 60)]),
            [0, 0, 0, 0, 0, 60, 0],
        ),
    ]);
}

/// Opens the history, so that the manager updates its list of runs.
fn list(data: &Path) -> History {
    History::open(data, ID, &name("attic")).unwrap()
}

/// Writes a run of nine records in nine segments, and another run after it. Returns the files of
/// the first.
fn two_runs(data: &Path) -> Vec<std::path::PathBuf> {
    let mut e = epoch(data, 1);
    e.fill(9);
    made::epoch(data, ID, 2, Epoch(0xf), 1).fill(3);
    list(data);
    files(&e.dir)
}

#[test]
fn records_of_any_lost_file_are_missing() {
    fn remove(paths: &[std::path::PathBuf]) {
        for path in paths {
            std::fs::remove_file(path).unwrap();
        }
    }
    check(&[
        ("nothing", |d| drop(two_runs(d)), [9, 9, 0, 0, 0, 0, 0]),
        ("first", |d| remove(&two_runs(d)[..2]), [9, 7, 0, 2, 0, 0, 0]),
        ("middle", |d| remove(&two_runs(d)[3..5]), [9, 7, 0, 2, 0, 0, 0]),
        ("last", |d| remove(&two_runs(d)[7..9]), [9, 7, 0, 2, 0, 0, 0]),
        ("a run", |d| remove(&two_runs(d)[..9]), [9, 0, 0, 9, 0, 0, 0]),
        (
            "the history",
            |d| {
                two_runs(d);
                std::fs::remove_dir_all(agent_state::history_dir(d, ID)).unwrap();
                made::announced(d, "attic", ID, &[]);
            },
            [9, 0, 0, 9, 0, 0, 0],
        ),
        (
            "the last, which the agent may still have",
            |d| {
                remove(&two_runs(d)[6..9]);
                made::announced(d, "attic", ID, &[(E, 3, 11)]);
            },
            [9, 6, 0, 3, 0, 2, 0],
        ),
        (
            "the first, and others by retention",
            |d| {
                let paths = two_runs(d);
                delete_oldest(d, 4);
                remove(&paths[4..6]);
            },
            [9, 7, 0, 2, 0, 0, 4],
        ),
        (
            "all by retention",
            |d| {
                two_runs(d);
                delete_oldest(d, 9);
            },
            [9, 9, 0, 0, 0, 0, 9],
        ),
    ]);
}

fn delete_oldest(data: &Path, segments: usize) {
    let mut history = list(data);
    (0..segments).for_each(|_| assert_eq!(history.delete_oldest(), Ok(1)));
}

#[test]
fn a_lost_or_damaged_list_of_runs_is_reported() {
    for damage in [None, Some(""), Some("{}\n")] {
        let data = tempfile::tempdir().unwrap();
        two_runs(data.path());
        let path = run_log::path(data.path(), ID);
        std::fs::remove_file(&path).unwrap();
        if let Some(text) = damage {
            std::fs::write(&path, text).unwrap();
        }
        let audit = run(data.path()).unwrap();
        assert_eq!((audit.unlisted.as_slice(), audit.ok()), (&[path][..], true));
        assert!(audit.text().contains(".jsonl: missing or damaged, "));
        list(data.path());
        assert_eq!(run(data.path()).unwrap().unlisted.len(), 0);
    }
}

#[test]
fn damage_is_reported_with_its_file() {
    let (_, audit) = account(|data| {
        let mut e = epoch(data, 1);
        e.fill(3);
        made::damage(&files(&e.dir)[1], 1);
    });
    let [damage] = &audit.damage[..] else {
        panic!("{audit:?}");
    };
    assert!(damage.path.to_string_lossy().ends_with("0002.jsonl"));
    assert_eq!(damage.lines, 1);
    assert!(audit.text().contains(".jsonl: damaged lines: 1\n"));
}

#[test]
fn a_gap_from_summarising_counts_as_summarised() {
    let (_, audit) = account(|data| epoch(data, 1).gap(5, GapReason::Summarised));
    assert_eq!(audit.agents[0].epochs[0].totals.summarised, 5);
}

/// Two agents: one whose machine was replaced, and one with records that are still to fetch.
fn fleet(data: &Path) -> Audit {
    let (old, new) = (Id(0xa), Id(0xb));
    let mut before = made::epoch(data, old, 1, Epoch(0x1234), ONE_SEGMENT);
    before.fill(3);
    let mut e = made::epoch(data, new, 1, E, 1);
    e.fill(1_200);
    for path in &files(&e.dir)[..1_000] {
        std::fs::remove_file(path).unwrap();
    }
    e.gap(70, GapReason::Vanished);
    save(data, "attic", &AgentState { id: Some(new), ..AgentState::default() });
    made::epoch(data, ID, 1, E, ONE_SEGMENT).fill(5);
    made::announced(data, "cellar", ID, &[(E, 1, 2_005), (Epoch(0xf), 1, 9)]);
    for (id, agent) in [(old, "attic"), (new, "attic"), (ID, "cellar")] {
        History::open(data, id, &name(agent)).unwrap();
    }
    run(data).unwrap()
}

#[test]
fn audits_of_several_agents_match_the_golden_files() {
    let data = tempfile::tempdir().unwrap();
    let audit = fleet(data.path());
    let names: Vec<_> = audit.agents.iter().map(|a| (&a.name, a.id)).collect();
    let (attic, cellar) = (name("attic"), name("cellar"));
    let expected = [(&attic, Id(0xa)), (&attic, Id(0xb)), (&cellar, ID)];
    assert_eq!(names, expected);
    made::golden("audit-fleet.txt", &audit.text());
    made::golden("audit-fleet.json", &audit.json());
}

#[test]
fn audits_with_errors_match_the_golden_files() {
    let data = tempfile::tempdir().unwrap();
    let mut e = made::epoch(data.path(), ID, 1, E, ONE_SEGMENT);
    e.fill(3);
    e.put_as(7, NOW, ended("x"));
    e.put_as(7, NOW, ended("x"));
    e.fill(4);
    made::damage(&files(&e.dir)[0], 7);
    called(data.path(), ID, "attic");
    made::announced(data.path(), "attic", ID, &[(E, 1, 12)]);
    let audit = run(data.path()).unwrap();
    let place = format!("{}{}", data.path().display(), std::path::MAIN_SEPARATOR);
    made::golden("audit-wrong.txt", &audit.text().replace(&place, "DATA/"));
    let json = audit.json().replace(&place, "DATA/");
    made::golden("audit-wrong.json", &json);
}

#[test]
fn an_empty_directory_has_nothing_missing() {
    let data = tempfile::tempdir().unwrap();
    let audit = run(data.path()).unwrap();
    assert_eq!(audit.json(), "{\"agents\":[],\"damage\":[],\"unlisted\":[],\"ok\":true}\n");
    assert_eq!(audit.text(), "no records yet\n");
}

#[test]
fn segments_that_vanish_while_they_are_read_are_noticed() {
    let data = tempfile::tempdir().unwrap();
    let mut e = epoch(data.path(), 1);
    e.fill(5);
    let listed = replay::epochs(&e.dir).unwrap().remove(0);
    for path in &files(&e.dir)[..2] {
        std::fs::remove_file(path).unwrap();
    }
    // Then all is listed and read anew.
    assert!(EpochScan::read(&e.dir, &listed).unwrap().walked.vanished);
}

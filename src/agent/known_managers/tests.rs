//! Tests of session admission, and of which records the agent may delete.

use super::*;
use crate::model::Wall;
use crate::net::link::protocol::Role;

impl KnownManagers {
    /// What is in these runs, as the manager of this name calls it, with the number before each
    /// epoch's first.
    pub fn ranges_for(&self, manager: &Name, runs: Vec<RunPart>) -> Vec<(EpochRange, u64)> {
        let known = self.known.iter().find(|known| known.name == *manager);
        let parts = runs.into_iter().flat_map(|run| match known {
            Some(known) => known.parts(run),
            None => vec![run],
        });
        parts.map(|part| (part.range, self.origin_of(part.range.epoch).1)).collect()
    }
}

fn hello(id: u64, instance: u64) -> Hello {
    Hello {
        role: Role::Manager,
        id: Id(id),
        name: format!("m{id}").parse().unwrap(),
        instance: Id(instance),
        at: Wall(0),
    }
}

fn key(byte: u8, rights: Rights) -> Key {
    Key::master([byte; 32], rights)
}

fn serial(admission: std::result::Result<u64, String>) -> u64 {
    admission.unwrap()
}

const S: u64 = 1_000_000;

#[test]
fn an_active_session_is_replaced_only_by_the_same_process() {
    let dir = tempfile::tempdir().unwrap();
    let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
    let first = serial(managers.admit(&hello(1, 10), None, Mono(0)));
    let second = managers.admit(&hello(1, 10), None, Mono(S));
    assert_eq!(second, Ok(first + 1));
    assert!(!managers.is_current(first));
    managers.end_session(first);
    managers.record_contact(first + 1, Mono(20 * S));
    assert!(managers.admit(&hello(1, 11), None, Mono(49 * S)).is_err());
    assert!(managers.admit(&hello(1, 11), None, Mono(50 * S)).is_ok());
    managers.end_session(first + 2);
    assert!(managers.admit(&hello(1, 12), None, Mono(51 * S)).is_ok());
}

#[test]
fn a_manager_that_only_looks_is_forgotten_but_not_one_with_records() {
    let dir = tempfile::tempdir().unwrap();
    let known = |managers: &KnownManagers| managers.links().count();
    let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
    let one = serial(managers.admit(&hello(1, 10), None, Mono(0)));
    managers.handle_bye(one);
    assert_eq!(known(&managers), 0);
    let one = serial(managers.admit(&hello(1, 10), None, Mono(0)));
    managers.record_acknowledged(one, Epoch(1), 0);
    managers.handle_bye(one);
    assert_eq!(known(&managers), 1);
    // In the next run, it refuses the agent before it says what it has.
    let mut managers = KnownManagers::open(dir.path(), 2).unwrap();
    let one = serial(managers.admit(&hello(1, 11), None, Mono(0)));
    managers.handle_bye(one);
    assert_eq!(known(&managers), 1);
}

#[test]
fn the_floor_is_the_last_record_that_every_known_manager_has() {
    let dir = tempfile::tempdir().unwrap();
    let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
    assert_eq!(managers.acknowledged_by_all(Epoch(1)), 0);
    let a = serial(managers.admit(&hello(1, 10), None, Mono(0)));
    managers.record_acknowledged(a, Epoch(1), 50);
    assert_eq!(managers.acknowledged_by_all(Epoch(1)), 50);
    let b = serial(managers.admit(&hello(2, 20), None, Mono(0)));
    assert_eq!(managers.acknowledged_by_all(Epoch(1)), 0);
    managers.record_acknowledged(b, Epoch(1), 70);
    managers.record_acknowledged(a, Epoch(1), 40);
    assert_eq!(managers.acknowledged_by_all(Epoch(1)), 50);
    let mut again = KnownManagers::open(dir.path(), 1).unwrap();
    let a = serial(again.admit(&hello(1, 11), None, Mono(0)));
    again.record_acknowledged(a, Epoch(1), 90);
    assert_eq!(again.acknowledged_by_all(Epoch(1)), 0);
    again.forget(Id(2)).unwrap();
    assert_eq!(again.acknowledged_by_all(Epoch(1)), 90);
    // Restored from a backup: until the manager says what it has, it counts as having nothing.
    let a = serial(again.admit(&hello(1, 11), None, Mono(0)));
    assert_eq!(again.acknowledged_by_all(Epoch(1)), 0);
    again.record_acknowledged(a, Epoch(1), 30);
    assert_eq!(again.acknowledged_by_all(Epoch(1)), 30);
    let error = again.find_id(&"m2".parse().unwrap()).unwrap_err();
    assert_eq!(error.to_string(), "forget manager m2: no such manager; known: m1");
}

#[test]
fn the_parts_of_a_run_count_as_one_and_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
    let (run, rest) = (Epoch(1), Epoch(9));
    let a = serial(managers.admit(&hello(1, 10), None, Mono(0)));
    let b = serial(managers.admit(&hello(2, 20), None, Mono(0)));
    managers.fork(a, Fork { epoch: rest, of: run, after: 50 }).unwrap();
    managers.record_acknowledged(b, run, 80);
    managers.record_acknowledged(a, rest, 60);
    // It may lack records before the second part.
    assert_eq!(managers.acknowledged_by_all(run), 0);
    managers.record_acknowledged(a, run, 50);
    assert_eq!(managers.acknowledged_by_all(run), 60);
    let mut again = KnownManagers::open(dir.path(), 2).unwrap();
    assert_eq!((again.origin_of(rest), again.origin_of(run)), ((run, 50), (run, 0)));
    // No summary may cover records of both parts.
    assert_eq!(again.in_flight(run), [InFlight { acknowledged: 50, sent: 50 }]);
    again.retain_forks_of(&[]);
    assert_eq!(again.origin_of(rest), (rest, 0));
}

#[test]
fn a_manager_learns_of_deleted_runs_since_its_first_connection() {
    let dir = tempfile::tempdir().unwrap();
    let run = |order, first, last| RunPart {
        order,
        range: EpochRange { epoch: Epoch(order), first, last },
    };
    KnownManagers::open(dir.path(), 1).unwrap();
    let mut managers = KnownManagers::open(dir.path(), 5).unwrap();
    serial(managers.admit(&hello(1, 10), None, Mono(0)));
    let mut managers = KnownManagers::open(dir.path(), 8).unwrap();
    let old = serial(managers.admit(&hello(1, 10), None, Mono(0)));
    let new = serial(managers.admit(&hello(2, 20), None, Mono(0)));
    for (run, to_old, to_new) in [
        (run(4, 11, 10), false, false),
        (run(4, 5, 10), true, true),
        (run(5, 11, 10), true, false),
        (run(8, 1, 10), true, true),
        (run(8, 1, 0), false, false),
    ] {
        assert_eq!(managers.may_lack(old, &run), to_old, "{run:?}");
        assert_eq!(managers.may_lack(new, &run), to_new, "{run:?}");
    }
    managers.record_acknowledged(old, Epoch(5), 10);
    assert!(!managers.may_lack(old, &run(5, 11, 10)));
    assert!(managers.may_lack(old, &run(5, 12, 11)));
    // After the list was lost, any manager may have been on it, also one that connects later.
    std::fs::remove_file(dir.path().join("managers.json")).unwrap();
    for (id, at) in [(1, 9), (2, 10)] {
        let mut managers = KnownManagers::open(dir.path(), at).unwrap();
        let back = serial(managers.admit(&hello(id, 10), None, Mono(0)));
        assert!(managers.may_lack(back, &run(5, 11, 10)), "{id}");
    }
}

#[test]
fn a_damaged_list_of_managers_is_replaced_by_a_new_one() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("managers.json");
    for bytes in [&b""[..], b"[{\"id\":\"0000", &[0; 90]] {
        std::fs::write(&path, bytes).unwrap();
        let mut managers = KnownManagers::open(dir.path(), 2).unwrap();
        assert!(managers.known.is_empty() && !path.exists());
        serial(managers.admit(&hello(1, 10), None, Mono(0)));
        assert_eq!(KnownManagers::open(dir.path(), 2).unwrap().known.len(), 1);
    }
}

#[test]
fn a_read_only_key_cannot_take_a_configuring_managers_id() {
    let dir = tempfile::tempdir().unwrap();
    let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
    let (own, read) = (key(1, Rights::Own), key(2, Rights::Read));
    let main = serial(managers.admit(&hello(1, 10), Some(&own), Mono(0)));
    serial(managers.admit(&hello(2, 20), Some(&read), Mono(0)));
    managers.end_session(main);
    let mut again = KnownManagers::open(dir.path(), 1).unwrap();
    for managers in [&mut managers, &mut again] {
        let refused = managers.admit(&hello(1, 66), Some(&read), Mono(60 * S));
        assert!(refused.is_err());
        serial(managers.admit(&hello(1, 11), Some(&own), Mono(60 * S)));
    }
    again.forget(Id(1)).unwrap();
    let reader = serial(again.admit(&hello(1, 12), Some(&read), Mono(90 * S)));
    again.record_acknowledged(reader, Epoch(1), 50);
    // The owner connects: the reader's session ends, and its acknowledgements no longer count.
    let main = serial(again.admit(&hello(1, 13), Some(&own), Mono(90 * S)));
    assert!(
        !again.record_contact(reader, Mono(91 * S)) && again.record_contact(main, Mono(91 * S))
    );
    let other = serial(again.admit(&hello(2, 21), Some(&own), Mono(90 * S)));
    again.record_acknowledged(other, Epoch(1), 50);
    assert_eq!(again.acknowledged_by_all(Epoch(1)), 0);
}

#[test]
fn at_most_four_of_eight_managers_may_be_read_only() {
    let dir = tempfile::tempdir().unwrap();
    let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
    let (own, read) = (key(1, Rights::Own), key(2, Rights::Read));
    for id in 0..4 {
        serial(managers.admit(&hello(id, id), Some(&read), Mono(0)));
    }
    let fifth = managers.admit(&hello(4, 4), Some(&read), Mono(0));
    assert!(fifth.is_err());
    for id in 10..14 {
        serial(managers.admit(&hello(id, id), Some(&own), Mono(0)));
    }
    let ninth = managers.admit(&hello(14, 14), Some(&own), Mono(0));
    assert!(ninth.is_err());
}

#[test]
fn a_ninth_manager_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
    for id in 0..8 {
        serial(managers.admit(&hello(id, id), None, Mono(0)));
    }
    assert!(managers.admit(&hello(9, 9), None, Mono(0)).is_err());
    serial(managers.admit(&hello(3, 3), None, Mono(0)));
}

#[test]
fn a_manager_whose_fleet_the_agent_has_left_is_not_missed() {
    let dir = tempfile::tempdir().unwrap();
    let mut managers = KnownManagers::open(dir.path(), 1).unwrap();
    let heard = |managers: &KnownManagers| managers.last_contact().map(|(_, at)| at.0);
    for (id, at) in [(1, 10), (2, 20)] {
        serial(managers.admit(&hello(id, 1), None, Mono(at)));
    }
    assert_eq!(heard(&managers), Some(20));
    managers.record_removed_from_fleet(2);
    assert_eq!(heard(&managers), Some(10));
    managers.record_removed_from_fleet(1);
    assert_eq!(heard(&managers), None);
    let mut later = KnownManagers::open(dir.path(), 2).unwrap();
    assert_eq!(heard(&later), None);
    // It was added again.
    serial(later.admit(&hello(1, 2), None, Mono(5)));
    assert_eq!(heard(&KnownManagers::open(dir.path(), 3).unwrap()), Some(0));
}

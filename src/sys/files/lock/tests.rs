//! Tests that only one process at a time can lock a directory.

use super::*;
use std::sync::Barrier;

#[test]
fn a_locked_directory_cannot_be_locked_again() {
    let dir = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let held = lock(dir.path()).unwrap();
    let error = lock(dir.path()).unwrap_err().to_string();
    let start = format!("data directory {} is in use by another ", dir.path().display());
    assert!(error.starts_with(&start), "{error}");
    assert!(try_lock(dir.path()).unwrap().is_none());
    assert!(try_lock(other.path()).unwrap().is_some());
    let is_locked = |dir: &Path| is_locked(dir).unwrap();
    assert!(is_locked(dir.path()) && !is_locked(other.path()));
    assert!(!is_locked(&other.path().join("missing")));
    drop(held);
    assert!(!is_locked(dir.path()));
    assert!(try_lock(dir.path()).unwrap().is_some());
}

#[cfg(target_os = "linux")]
#[test]
fn a_lock_in_another_network_namespace_is_noticed() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join(CONTROL_SOCKET);
    let listener = std::os::unix::net::UnixListener::bind(&socket).unwrap();
    assert!(is_locked(dir.path()).unwrap());
    assert!(try_lock(dir.path()).unwrap().is_none());
    // A socket that an ended program has left does not count.
    drop(listener);
    assert!(socket.exists() && !is_locked(dir.path()).unwrap());
    assert!(try_lock(dir.path()).unwrap().is_some());
}

#[cfg(target_os = "linux")]
#[test]
fn nobody_can_keep_a_program_from_starting_by_taking_its_name() {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::fs::MetadataExt;
    use std::os::unix::net::{SocketAddr, UnixListener};

    let dir = tempfile::tempdir().unwrap();
    let found = std::fs::metadata(dir.path()).unwrap();
    let name = format!("tcpmon-lock-{:x}-{:x}", found.dev(), found.ino());
    let _taken = UnixListener::bind_addr(&SocketAddr::from_abstract_name(name).unwrap()).unwrap();
    let held = lock(dir.path()).unwrap();
    assert!(is_locked(dir.path()).unwrap());
    drop(held);
    assert!(try_lock(dir.path()).unwrap().is_some());
}

#[cfg(unix)]
#[test]
fn every_path_to_a_directory_means_the_same_lock() {
    let dir = tempfile::tempdir().unwrap();
    let real = dir.path().join("real");
    let link = dir.path().join("link");
    std::fs::create_dir(&real).unwrap();
    std::os::unix::fs::symlink(&real, &link).unwrap();
    let _held = lock(&real).unwrap();
    assert!(try_lock(&link).unwrap().is_none());
}

#[test]
fn only_a_directory_can_be_locked() {
    let dir = tempfile::tempdir().unwrap();
    let missing = dir.path().join("missing");
    let error = lock(&missing).unwrap_err().to_string();
    let start = format!("lock data directory {}: ", missing.display());
    assert!(error.starts_with(&start), "{error}");
    let file = dir.path().join("file");
    std::fs::write(&file, b"").unwrap();
    assert!(lock(&file).is_err());
}

#[test]
fn exactly_one_of_two_racing_threads_gets_the_lock() {
    const ROUNDS: usize = 200;
    let dir = tempfile::tempdir().unwrap();
    for round in 0..ROUNDS {
        std::fs::create_dir(dir.path().join(round.to_string())).unwrap();
    }
    let start = Barrier::new(2);
    let finish = Barrier::new(2);
    // The winner keeps the lock until both have tried.
    let race = || {
        let mut wins = Vec::new();
        for round in 0..ROUNDS {
            let dir = dir.path().join(round.to_string());
            start.wait();
            let lock = try_lock(&dir).unwrap();
            finish.wait();
            wins.push(lock.is_some());
        }
        wins
    };
    let (one, two) = std::thread::scope(|scope| {
        let other = scope.spawn(race);
        (race(), other.join().unwrap())
    });
    for (round, (one, two)) in one.iter().zip(&two).enumerate() {
        assert!(one != two, "round {round}: {one} and {two}");
    }
}

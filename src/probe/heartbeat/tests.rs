//! Tests that an inbox keeps the state of its heartbeats through renames and restarts.

use super::*;
use crate::model::heartbeat::WAITING;
use crate::model::{CheckKind, ProbeSettings};

fn heartbeat(secret: &str) -> Heartbeat {
    let secret_hash = Some(SecretHash::of(secret));
    Heartbeat { secret_hash, ..Heartbeat::new(Duration::from_secs(86_400)) }
}

fn target(name: &str, secret: &str) -> Target {
    let kind = CheckKind::Heartbeat(heartbeat(secret));
    let settings = ProbeSettings { kind, ..ProbeSettings::default() };
    Target::new(name.parse().unwrap(), Heartbeat::endpoint(), settings)
}

fn open(data: &Path, targets: &[Target]) -> Inbox {
    let inbox = Inbox::new(data);
    inbox.set_has_listener(true);
    inbox.replace_targets(targets);
    inbox
}

fn call(inbox: &Inbox, secret: &str, call: CheckIn) -> Option<String> {
    let receipt = inbox.receive(SecretHash::of(secret), call);
    inbox.save(SecretHash::of(secret));
    Some(receipt?.target.to_string())
}

fn result(inbox: &Inbox, secret: &str) -> String {
    inbox.poll(&heartbeat(secret)).map_or("up".to_string(), |failure| failure.text)
}

#[test]
fn the_state_follows_the_secret_through_swapped_names_and_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let inbox = open(dir.path(), &[target("backup", "a"), target("sync", "b")]);
    assert_eq!(call(&inbox, "a", CheckIn::Success).unwrap(), "backup");
    assert_eq!(call(&inbox, "c", CheckIn::Success), None);

    let swapped = [target("sync", "a"), target("backup", "b")];
    inbox.replace_targets(&swapped);
    assert_eq!([result(&inbox, "a"), result(&inbox, "b")], ["up", WAITING]);
    assert_eq!(call(&inbox, "b", CheckIn::Failure(Some(7))).unwrap(), "backup");

    let inbox = open(dir.path(), &swapped);
    assert_eq!([result(&inbox, "a"), result(&inbox, "b")], ["up", "the job reported exit code 7"]);
}

#[test]
fn a_removed_heartbeat_leaves_nothing_behind() {
    let dir = tempfile::tempdir().unwrap();
    let targets = [target("backup", "a")];
    let inbox = open(dir.path(), &targets);
    call(&inbox, "a", CheckIn::Success);
    inbox.replace_targets(&[]);
    assert_eq!(call(&inbox, "a", CheckIn::Success), None);
    assert_eq!(files::list_dir(&inbox.dir).unwrap(), Vec::<String>::new());
    inbox.replace_targets(&targets);
    assert_eq!(result(&inbox, "a"), WAITING);
}

#[test]
fn a_failed_write_is_repeated_and_a_damaged_file_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let targets = [target("backup", "a")];
    let inbox = open(dir.path(), &targets);
    files::replace(&inbox.dir, b"a file in place of the directory").unwrap();
    call(&inbox, "a", CheckIn::Success);
    assert_eq!(result(&inbox, "a"), "up");

    files::remove(&inbox.dir).unwrap();
    inbox.save(SecretHash::of("a"));
    assert_eq!(result(&open(dir.path(), &targets), "a"), "up");

    files::replace(inbox.file(SecretHash::of("a")).path(), b"{\"origin\":").unwrap();
    assert_eq!(result(&open(dir.path(), &targets), "a"), WAITING);
}

//! Tests that an inbox keeps the state of its heartbeats through renames and restarts, and that
//! an agent expects cron jobs at the right times.

use super::*;
use crate::base::time_zone::Zone;
use crate::base::units::parse_utc;
use crate::model::cron::Cron;
use crate::model::heartbeat::{Heartbeat, WAITING};
use crate::model::{CheckKind, ProbeSettings};
use crate::sys::files::zoneinfo::ZoneLoader;

fn heartbeat(secret: &str) -> Heartbeat {
    let secret_hash = Some(SecretHash::of(secret));
    Heartbeat { secret_hash, ..Heartbeat::new(Duration::from_hours(24)) }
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
    inbox.wait_until_saved(SecretHash::of(secret));
    Some(receipt?.target.to_string())
}

fn result(inbox: &Inbox, secret: &str) -> String {
    inbox.poll(Some(SecretHash::of(secret))).map_or("up".to_string(), |failure| failure.text)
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

/// The `cron` suite supplies further lines, in the file that `TCPMON_CRONITER` names.
#[test]
fn starts_agree_with_croniter() {
    let mut listing = "Europe/Berlin;30 2 28 3,10 *;1806195600 1824683400\n".to_string();
    if let Ok(path) = std::env::var("TCPMON_CRONITER") {
        listing += &std::fs::read_to_string(path).unwrap();
    }
    let [first, end] = ["2027-01-01", "2028-01-01"].map(|date| parse_utc(date).unwrap());
    for line in listing.lines() {
        let (name, rest) = line.split_once(';').unwrap();
        let (schedule, starts) = rest.split_once(';').unwrap();
        // Use the zone as an agent gets it from its manager.
        let rules = ZoneLoader::default().load(name).unwrap().portable_rules().unwrap();
        let zone = Zone::from_portable_rules(name, &rules).unwrap();
        let cron: Cron = schedule.parse().unwrap();
        let mut at = first;
        for start in starts.split_whitespace() {
            at = cron.next_start(at, &zone).unwrap();
            assert_eq!(at.0, start.parse::<u64>().unwrap() * 1000, "{schedule} in {name}");
        }
        assert!(cron.next_start(at, &zone).unwrap() >= end, "{schedule} in {name}");
    }
}

//! Tests of who may configure an agent, and of what survives a restart.

use super::*;
use crate::model::ContentHash;
use crate::net::link::protocol::content_hash;

fn revision(owner: u64, counter: u64, hash: u64) -> Revision {
    Revision {
        owner: Id(owner),
        owner_name: format!("manager-{owner}").parse().unwrap(),
        counter,
        hash: ContentHash(hash),
    }
}

#[test]
fn replacing_needs_a_newer_revision_of_the_owner_or_take_over() {
    let current = revision(1, 5, 0xa);
    for (offered, take_over, expected) in [
        (revision(1, 5, 0xa), false, "same"),
        (revision(2, 1, 0xa), false, "same"),
        (revision(1, 6, 0xb), false, "replace"),
        (revision(1, 5, 0xb), false, "revision 5 is not newer than the active revision 5"),
        (revision(1, 4, 0xb), false, "revision 4 is not newer than the active revision 5"),
        (revision(1, 4, 0xb), true, "replace"),
        (
            revision(2, 9, 0xb),
            false,
            "belongs to manager manager-1 (0000000000000001), since 1970-01-01T00:00:07.000Z; --take-over",
        ),
        (revision(2, 9, 0xb), true, "replace"),
    ] {
        let since = Some(Wall(7_000));
        let decision = match replaces(Some(&current), since, &offered, take_over) {
            Ok(false) => "same".to_string(),
            Ok(true) => "replace".to_string(),
            Err(text) => text,
        };
        assert!(decision.contains(expected), "{offered:?}: {decision}");
    }
    assert_eq!(replaces(None, None, &current, false), Ok(true));
}

#[test]
fn only_a_valid_configuration_is_kept_for_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    let (mut settings, targets) = ActiveConfig::open(dir.path(), AddressFilter::default());
    assert!(targets.is_empty());
    let good = r#"{"targets":[{"name":"a","address":"h:1","interval_ms":1000,"timeout_ms":500,"retries":0}]}"#;
    let taken = settings.offer(&revision(1, 1, 1), false, good.into()).unwrap().unwrap();
    assert_eq!(settings.offer(&revision(1, 1, 1), false, good.into()), Ok(None));
    let problems =
        settings.offer(&revision(1, 2, 2), false, r#"{"targets":[{"name":"a b"},{}]}"#.into());
    assert!(problems.unwrap_err().len() > 3);
    let (again, targets) = ActiveConfig::open(dir.path(), AddressFilter::default());
    assert_eq!(again.revision.as_ref(), Some(&revision(1, 1, 1)));
    assert_eq!(targets, taken);
}

#[test]
fn another_manager_can_configure_an_agent_without_targets() {
    let dir = tempfile::tempdir().unwrap();
    let text = r#"{"targets":[{"name":"a","address":"h:1","interval_ms":1000,"timeout_ms":500,"retries":0}]}"#;
    let nothing = r#"{"targets":[]}"#;
    let offer = |owner, counter, text: &str| {
        // Each offer comes after a restart.
        let (mut settings, _) = ActiveConfig::open(dir.path(), AddressFilter::default());
        let hash = content_hash(text).0;
        let taken = settings.offer(&revision(owner, counter, hash), false, text.to_string());
        taken.is_ok()
    };
    assert!(offer(1, 5, text) && !offer(2, 1, nothing));
    assert!(offer(1, 6, nothing) && !offer(1, 6, text));
    assert!(offer(2, 1, text) && !offer(1, 7, nothing));
    let (mut settings, _) = ActiveConfig::open(dir.path(), AddressFilter::default());
    assert_eq!(settings.forget(Id(1)), Ok(false));
    assert_eq!(settings.forget(Id(2)), Ok(true));
    assert!(ActiveConfig::open(dir.path(), AddressFilter::default()).1.is_empty());
    assert!(offer(1, 1, text));
}

#[test]
fn new_deny_rules_apply_to_offered_configurations_not_saved_ones() {
    let dir = tempfile::tempdir().unwrap();
    let (mut settings, _) = ActiveConfig::open(dir.path(), AddressFilter::default());
    let text = r#"{"targets":[{"name":"a","address":"10.0.0.7:1","interval_ms":1000,"timeout_ms":500,"retries":0}]}"#;
    let taken = settings.offer(&revision(1, 1, 1), false, text.to_string()).unwrap();
    let reach = || AddressFilter::parse([].into_iter(), ["10.0.0.0/8"].into_iter()).unwrap();
    let (mut again, targets) = ActiveConfig::open(dir.path(), reach());
    assert_eq!(Some(targets), taken);
    let problem = "a: 10.0.0.7 is within --deny 10.0.0.0/8";
    let offered = again.offer(&revision(1, 2, 2), false, text.to_string());
    assert_eq!(offered, Err(vec![problem.to_string()]));
    let (same, _) = ActiveConfig::open(dir.path(), reach());
    assert_eq!(same.revision, Some(revision(1, 1, 1)));
}

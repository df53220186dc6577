//! Tests the census of an agent's peers, and the choice of cross-checks.

use super::super::peers::{Peers, Period, TargetPeer};
use super::*;

const MANAGER: &str = "192.168.1.2";

fn address(text: &str) -> Address {
    Address { ip: ip(text), scope: AddressScope::classify(ip(text), |_| false) }
}

/// Returns peers with a target for each word, which is a letter and an address: `+` has answered,
/// `x` has been silent since second 100, `o` since second 10, `e` failed last in second 10, `?` was
/// not sent a packet, and `.` has not been probed.
fn peers(targets: &str) -> Peers {
    let mut peers = Peers::default();
    for word in targets.split_whitespace() {
        let (letter, host) = word.split_at(1);
        let (latest, since, failed) = match letter {
            "+" => (Some(Response::Answered), 0, 0),
            "x" => (Some(Response::Unanswered), 100, 100),
            "o" => (Some(Response::Unanswered), 10, 100),
            "e" => (Some(Response::Unanswered), 10, 10),
            "?" => (Some(Response::Inconclusive), 100, 100),
            _ => (None, 0, 0),
        };
        peers.targets.push(Some(TargetPeer {
            failing_since: Mono(0),
            address: (!host.is_empty()).then(|| address(host)),
            latest,
            silent_since: at(since),
            failed_at: at(failed),
            counted: 0,
            ..TargetPeer::default()
        }));
    }
    peers
}

fn tally(peers: &Peers, recovered: Option<u64>, now: u64) -> (usize, usize) {
    let period = Period { answered: Some(at(50)), recovered: recovered.map(at), now: at(now) };
    let Tally { lost, awaited } = peers.census(period).addresses;
    (lost, awaited)
}

#[test]
fn a_census_counts_distinct_addresses_that_stopped_after_the_last_response() {
    for (targets, recovered, expected) in [
        ("x10.0.0.1 x10.0.0.2 +10.0.0.3", None, (2, 1)),
        ("x10.0.0.1 x10.0.0.1 +10.0.0.1", None, (1, 0)),
        ("x10.0.0.1 x10.0.0.2 x10.0.0.3 x10.0.0.4 +10.0.0.5", None, (3, 1)),
        ("x10.0.0.1 . . ?", None, (1, 2)),
        ("x10.0.0.1 x127.0.0.1 ?10.0.0.2", None, (1, 0)),
        ("x10.0.0.1 o10.0.0.2 e10.0.0.3", None, (1, 0)),
        ("x10.0.0.1 e10.0.0.3", Some(20), (1, 1)),
        ("x10.0.0.1 x192.0.2.1", None, (2, 0)),
        ("o10.0.0.1 x192.0.2.1", None, (0, 0)),
    ] {
        assert_eq!(tally(&peers(targets), recovered, 110), expected, "{targets}");
    }

    let period = Period { answered: Some(at(50)), recovered: None, now: at(110) };
    let after_answer = Some(Mono(at(50).0 + 1));
    for (targets, expected) in [
        ("x10.0.0.1 o10.0.0.2", (after_answer, Some(at(100)))),
        ("o10.0.0.2", (after_answer, None)),
        ("e10.0.0.2", (None, None)),
    ] {
        let census = peers(targets).census(period);
        assert_eq!((census.first_failure, census.first_silent), expected, "{targets}");
    }
}

#[test]
fn a_contact_is_lost_once_its_next_message_is_overdue() {
    let dialled = |dialled| Contact::ManagerDialled(1, dialled);
    for (what, contact, second, recovered, now, expected) in [
        ("a recent message", Contact::ManagerMessage, 100, None, 114, (1, 1)),
        ("an overdue message", Contact::AgentMessage, 100, None, 115, (2, 0)),
        ("a refusal", dialled(Dialled::Refused), 100, None, 200, (1, 1)),
        ("no response", dialled(Dialled::Unanswered), 100, None, 100, (2, 0)),
        ("it may reconnect", Contact::ManagerMessage, 60, Some(100), 114, (1, 1)),
        ("it has not reconnected", Contact::ManagerMessage, 60, Some(100), 115, (2, 0)),
        ("it was gone before", Contact::ManagerMessage, 10, Some(100), 114, (1, 0)),
    ] {
        let mut peers = peers("x10.0.0.1");
        peers.record_contact(address(MANAGER), contact, at(second));
        assert_eq!(tally(&peers, recovered, now), expected, "{what}");
    }
}

#[test]
fn only_managers_are_addresses_to_ping_and_the_oldest_contact_makes_way() {
    let mut peers = Peers::default();
    peers.record_contact(address(MANAGER), Contact::ManagerMessage, at(0));
    peers.record_contact(address(MANAGER), Contact::AgentMessage, at(0));
    for number in 1..=32 {
        assert_eq!(peers.addresses().map(|known| known.ip).collect::<Vec<_>>(), [ip(MANAGER)]);
        let agent = address(&format!("192.0.2.{number}"));
        peers.record_contact(agent, Contact::AgentMessage, at(number));
    }
    assert_eq!(peers.contact_scope(ip(MANAGER)), None);
    assert_eq!(peers.manager_scope, Some(AddressScope::Private));
}

#[test]
fn unresponsive_hosts_count_for_their_own_scope_and_nearer_ones() {
    let scopes = [AddressScope::Private, AddressScope::Public];
    for (targets, expected) in [
        ("+10.0.0.1 +192.0.2.1", [false, false]),
        ("x10.0.0.1 +192.0.2.1", [true, false]),
        ("x192.0.2.1", [true, true]),
        (".", [true, true]),
    ] {
        assert_eq!(scopes.map(|scope| peers(targets).has_unresponsive(scope, at(0))), expected);
    }
    let mut peers = Peers::default();
    peers.record_contact(address(MANAGER), Contact::ManagerMessage, at(0));
    assert_eq!(scopes.map(|scope| peers.has_unresponsive(scope, at(14))), [false, false]);
    assert_eq!(scopes.map(|scope| peers.has_unresponsive(scope, at(15))), [true, false]);
}

#[test]
fn cross_checks_are_spread_over_networks_and_avoid_those_that_have_failed() {
    for (targets, start, expected) in [
        ("+10.1.0.1 +10.2.0.1 +10.3.0.1 +10.4.0.1", 2, &[2, 3, 0][..]),
        ("+10.1.0.1 +10.1.0.2 +10.2.0.1 +10.1.0.3", 0, &[0, 2, 1]),
        ("x10.1.0.1 +10.1.0.1 +10.1.0.2 +10.2.0.1", 0, &[3, 2]),
        ("e10.1.0.1 ?10.2.0.1 +127.0.0.1 .", 0, &[0]),
    ] {
        let cross_checks = peers(targets).cross_checks(AddressScope::Private, start, at(50));
        assert_eq!(cross_checks, expected, "{targets}");
    }
}

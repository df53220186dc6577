//! Tests what the far ends show about the line, and which of them are asked for more evidence.

use super::super::survey::{Circumstances, Survey};
use super::*;

const MANAGER: &str = "198.19.0.1";
const USUAL: Circumstances = Circumstances {
    failures_min: 1,
    has_unprobed: false,
    router_silent_since: None,
    patience: CONFIRMATION_TIMEOUT,
};

/// Returns far ends that all worked in second 50. Each word is a letter, the number of a network and
/// a port, as in `x1:22`. In second 100, `x` was not answered and `r` was refused. `+` worked again
/// in second 101, and `.` has not been tried since.
fn far_ends(targets: &str) -> FarEnds {
    let mut ends = FarEnds::default();
    for (index, word) in targets.split_whitespace().enumerate() {
        let (network, port) = word[1..].split_once(':').unwrap();
        let ip = ip(&format!("192.{network}.2.{index}"));
        let probe = |is_answered, second| Observation {
            port: port.parse().unwrap(),
            ..observation(index, ip, is_answered, at(second))
        };
        ends.record_success(&probe(true, 50), ip);
        ends.record_response(ip, at(50));
        match &word[..1] {
            "x" => ends.record_failure(&probe(false, 100), Some(ip)),
            "r" => {
                let refusal = Observation { is_rejected: true, ..probe(true, 100) };
                ends.record_failure(&refusal, Some(ip));
                ends.record_response(ip, at(100));
            }
            "+" => {
                ends.record_success(&probe(true, 101), ip);
                ends.record_response(ip, at(101));
            }
            _ => {}
        }
    }
    ends
}

fn survey(ends: &FarEnds, second: u64) -> Survey {
    Survey::new(ends, Family::Any, USUAL, at(second))
}

/// Names the evidence in `survey` other than the numbers.
fn observed(survey: &Survey) -> String {
    let evidence = survey.facts;
    let words = [
        (evidence.is_silent, "silent"),
        (evidence.has_response, "response"),
        (evidence.has_web_success, "website"),
        (evidence.has_echo, "echo"),
        (evidence.is_only_web_lost, "only-web"),
        (evidence.is_manager_lost, "manager-lost"),
        (evidence.is_manager_reached, "manager"),
        (survey.wants_manager, "ask-manager"),
        (evidence.is_awaiting, "awaiting"),
    ];
    let words: Vec<&str> =
        words.iter().filter(|(is_so, _)| *is_so).map(|(_, word)| *word).collect();
    words.join(" ")
}

#[test]
fn cross_checks_go_to_the_far_ends_that_can_add_most() {
    for (what, targets, expected) in [
        ("proof first", "x1:22 .2:443 .3:22", &[2, 1][..]),
        ("at most three", "x1:22 .2:22 .3:22 .4:22 .5:22", &[1, 2, 3]),
        ("of many, one per new network", "x1:22 .1:22 .2:22 .2:22 .3:22", &[2, 4]),
        ("of a few, all", "x1:22 .1:22 .1:22", &[1, 2]),
        ("a web port that has answered will again", "x1:22 +2:443 .3:443 .4:80", &[3]),
    ] {
        assert_eq!(survey(&far_ends(targets), 102).cross_checks, expected, "{what}");
        assert_eq!(survey(&far_ends(targets), 116).cross_checks, [0; 0], "{what}");
    }

    // On a lossy line, a single failure is asked again.
    let lossy = Circumstances { failures_min: 2, ..USUAL };
    let survey = Survey::new(&far_ends("x1:22 x1:22 .1:22 .1:22"), Family::Any, lossy, at(102));
    assert_eq!((survey.cross_checks, survey.facts.networks.lost), (vec![0, 1], 0));
}

#[test]
fn a_survey_waits_only_for_evidence_that_may_still_come() {
    for (targets, second, networks, expected) in [
        ("x1:22 x1:22 x2:22", 102, (2, 0), "silent"),
        ("x1:22 .2:22", 115, (1, 1), "silent awaiting"),
        ("x1:22 .2:22", 116, (1, 0), "silent"),
        ("x1:443 x2:80", 102, (2, 0), "silent only-web"),
        ("r1:22 r2:22", 102, (2, 0), "response"),
        ("r1:443 r2:443", 105, (2, 0), "response only-web awaiting"),
        ("r1:443 r2:443", 106, (2, 0), "response only-web"),
        ("x1:22 +2:443", 105, (1, 0), "response website awaiting"),
    ] {
        let survey = survey(&far_ends(targets), second);
        let Tally { lost, awaited } = survey.facts.networks;
        assert_eq!(((lost, awaited), &*observed(&survey)), (networks, expected), "{targets}");
    }

    let mut ends = far_ends("r1:443");
    ends.record_echo(ip(WEB), at(101), false);
    assert_eq!(observed(&survey(&ends, 102)), "response only-web awaiting");
    ends.record_echo(ip(WEB), at(101), true);
    assert_eq!(observed(&survey(&ends, 102)), "response echo only-web");

    let unprobed = Circumstances { has_unprobed: true, ..USUAL };
    let evidence = Survey::new(&far_ends("x1:22"), Family::Any, unprobed, at(102)).facts;
    assert!(evidence.is_awaiting && evidence.networks.awaited == 3);
}

#[test]
fn a_silent_router_leaves_time_for_the_far_ends_that_have_not_been_tried() {
    for (targets, has_unprobed, agent_heard, second, expected) in [
        ("x1:22", false, None, 106, false),
        ("x1:22 .2:22", false, None, 120, true),
        ("x1:22 .2:22", false, None, 121, false),
        ("x1:22", true, None, 106, true),
        ("x1:22", false, Some(95), 109, true),
        ("x1:22", false, Some(95), 110, false),
    ] {
        let mut ends = far_ends(targets);
        agent_heard.inspect(|second| ends.record_agent_message(ip(WEB), at(*second)));
        let silent = Circumstances { has_unprobed, router_silent_since: Some(at(105)), ..USUAL };
        let evidence = Survey::new(&ends, Family::Any, silent, at(second)).facts;
        assert_eq!(evidence.may_respond, expected, "{targets} {agent_heard:?} at {second}");
    }
}

/// Plays a manager's letters, one a second from second 100, after it was reached in second 95: `m` is
/// a message, `+` a connection, `x` an unanswered one, `r` a refused one, `e` a reply to a ping, `l`
/// a lost ping, and `!` the expiry of its messages.
fn with_manager(targets: &str, port: Option<u16>, letters: &str) -> FarEnds {
    let mut ends = far_ends(targets);
    let manager = ip(MANAGER);
    port.inspect(|port| ends.set_manager_port(manager, *port));
    ends.record_manager_reached(manager, at(95));
    ends.record_manager_message(manager, at(95));
    for (second, letter) in (100..).zip(letters.chars()) {
        match letter {
            'm' => _ = ends.record_manager_message(manager, at(second)),
            '+' => ends.record_manager_reached(manager, at(second)),
            'x' | 'r' => ends.record_manager_missed(manager, at(second), letter == 'r'),
            'e' | 'l' => _ = ends.record_echo(manager, at(second), letter == 'e'),
            _ => assert!(ends.expire_messages(at(second + 15))),
        }
    }
    ends
}

#[test]
fn a_manager_is_tested_by_the_best_means_that_it_offers() {
    let dialled = Some(65434);
    for (what, port, letters, expected) in [
        ("untested", dialled, "", "ask-manager awaiting"),
        ("an old connection is no test", dialled, "m", "ask-manager awaiting"),
        ("nor is a ping", dialled, "e", "ask-manager awaiting"),
        ("a new connection", dialled, "+", "manager"),
        ("a failed connection", dialled, "x", "manager-lost"),
        ("and a message after it", dialled, "xm", "manager-lost"),
        ("and a success after it", dialled, "x+", "manager"),
        ("an overdue message", dialled, "!", "ask-manager awaiting"),
        ("on a web port, a message has to do", Some(443), "xm", "manager"),
        ("as it does for a manager that dials", None, "m", "manager"),
        ("which is lost without them", None, "!", "manager-lost"),
        ("even if its host answers pings", None, "!e", "manager-lost"),
        ("pings that it never answered", None, "lllm", "manager"),
        ("two missed pings", None, "ellm", "ask-manager awaiting"),
        ("three missed pings", None, "elllm", "manager-lost"),
        ("and a reply after them", None, "ellle", "manager"),
    ] {
        let found = observed(&survey(&with_manager("x1:22", port, letters), 110));
        assert_eq!(found.replace("silent", "").replace("echo", "").trim(), expected, "{what}");
    }
    assert!(!survey(&with_manager("x1:22", dialled, ""), 116).wants_manager);
}

#[test]
fn a_manager_is_dialled_as_a_test_only_if_no_reconnection_will_do_that() {
    for (port, letters, is_failing, is_dialled) in [
        (Some(65434), "", false, true),
        (Some(65434), "x", true, true),
        (Some(65434), "r", false, true),
        (Some(65434), "x!", false, true),
        (Some(443), "xxx", false, false),
        (None, "elll", false, false),
    ] {
        let ends = with_manager("", port, letters);
        let tested = [ends.manager_to_retest().is_some(), ends.manager_to_test().is_some()];
        assert_eq!(tested, [is_failing, is_dialled], "{port:?} {letters}");
        assert_eq!(ends.manager_port(ip(MANAGER)), port);
        assert_eq!(ends.is_connected(ip(MANAGER)), !letters.contains('!'));
        assert!(!ends.is_connected(ip(WEB)));
    }
}

#[test]
fn a_message_is_new_contact_only_if_nothing_else_can_test_the_line() {
    for (targets, port, letters, expected) in [
        ("", None, "", true),
        (".1:22", None, "", false),
        ("", Some(65434), "", false),
        ("", None, "e", false),
    ] {
        let mut ends = with_manager(targets, port, letters);
        assert_eq!(ends.record_manager_message(ip(MANAGER), at(110)), expected);
    }
}

#[test]
fn an_outage_explains_the_failures_in_its_family_that_began_with_it() {
    for (family, since, is_forgiven) in [
        (Family::Any, 159, true),
        (Family::V4, 100, true),
        (Family::V6, 100, false),
        (Family::Any, 160, false),
    ] {
        let mut ends = with_manager("x1:22", Some(65434), "x");
        ends.forgive(family, at(since), at(200));
        assert_eq!(ends.has_failure(Family::V4), !is_forgiven, "{family:?} {since}");
    }

    // An attempt that was still under way when the outage ended belongs to it.
    for (family, started, counts) in
        [(Family::V4, 199, false), (Family::V4, 200, true), (Family::V6, 199, true)]
    {
        let [mut target, mut manager] = [FarEnds::default(), FarEnds::default()];
        target.forgive(family, at(100), at(200));
        manager.forgive(family, at(100), at(200));
        target.record_failure(&observation(0, ip(WEB), false, at(started)), Some(ip(WEB)));
        manager.record_manager_missed(ip(MANAGER), at(started), false);
        assert_eq!([target, manager].map(|ends| ends.has_failure(Family::V4)), [counts; 2]);
    }
}

#[test]
fn an_address_is_abandoned_by_a_fallback_and_returns_with_a_ping() {
    let [v4, v6] = [ip("192.1.2.0"), ip("2001:db8::1")];
    let moved = |has_fallen_back| {
        let mut ends = far_ends(".1:22");
        let probe = Observation { has_fallen_back, ..observation(0, v6, true, at(100)) };
        assert!(!ends.record_success(&probe, v6));
        ends
    };
    assert!(!moved(false).has_failure(Family::Any));

    let mut ends = moved(true);
    assert_eq!([Family::V4, Family::V6].map(|family| ends.abandoned(family)), [Some(v4), None]);
    assert_eq!((ends.stopped_at(0), ends.first_victim(Family::V4, at(0))), (None, None));
    let surveys =
        [Family::V4, Family::Any].map(|family| Survey::new(&ends, family, USUAL, at(101)));
    assert_eq!(
        surveys.map(|it| (it.has_fallback, it.facts.networks.lost)),
        [(true, 1), (false, 0)]
    );
    assert!(!ends.record_echo(v4, at(102), false) && !ends.record_echo(v6, at(102), true));
    assert!(ends.record_echo(v4, at(103), true));
    ends.forget_abandoned();
    assert!(!ends.has_failure(Family::Any) && !ends.record_echo(v4, at(104), true));

    // A target that fails in both families is no victim of either.
    let failure = Observation { is_dual_stack: true, ..observation(0, v6, false, at(110)) };
    ends.record_failure(&failure, Some(v6));
    assert_eq!((ends.stopped_at(0), ends.first_victim(Family::V6, at(0))), (Some(at(110)), None));
    assert!(!ends.has_failure(Family::V4) && ends.abandoned(Family::V6).is_none());
}

#[test]
fn abandoned_addresses_are_pinged_in_turn() {
    let mut ends = far_ends(".1:22 .2:22");
    for (index, v6) in [ip("2001:db8::1"), ip("2001:db8::2")].into_iter().enumerate() {
        let probe = observation(index, v6, true, at(100 + index as u64));
        ends.record_success(&Observation { has_fallen_back: true, ..probe }, v6);
    }
    for (second, expected) in (110..).zip(["192.1.2.0", "192.2.2.1", "192.1.2.0", "192.2.2.1"]) {
        assert_eq!(ends.abandoned(Family::V4), Some(ip(expected)), "{second}");
        ends.record_echo(ip(expected), at(second), false);
    }
}

#[test]
fn only_a_recent_miss_of_a_manager_that_answers_pings_is_a_failure() {
    for (letters, sent, expected) in [("e", 101, true), ("e", 99, false), ("", 101, false)] {
        let mut ends = with_manager("", None, letters);
        ends.record_echo(ip(MANAGER), at(sent), false);
        assert_eq!(ends.has_failure(Family::Any), expected, "{letters} {sent}");
    }
    for (letters, has_returned) in [("ell", false), ("elll", true)] {
        let mut ends = with_manager("", None, letters);
        assert_eq!(ends.record_echo(ip(MANAGER), at(110), true), has_returned, "{letters}");
    }
}

#[test]
fn a_remote_agent_is_lost_once_its_next_message_is_overdue() {
    let mut ends = far_ends("x1:22");
    ends.record_agent_message(ip(WEB), at(95));
    assert_eq!([109, 110].map(|second| survey(&ends, second).facts.networks.lost), [1, 2]);
}

//! Simulates a chain of shops that share targets, and checks what each receiver is told.

mod jobs;
mod world;

use super::{scaled, setting};
use crate::manager::alerts::receiver::Obstacle;
use crate::manager::gate::Rule;
use crate::model::alert::{Condition, EventKind, Notification, Subject, Urgency};
use crate::model::line::LineStatus;
use crate::model::{Certificate, Tls, Trust};
use crate::sys::clock::simulated::SeededRng;
use world::{AGENTS, Chain, at};

const NOTHING: [&str; 0] = [];
const LOST: &str = "sales unreachable from North Street";
const REGAINED: &str = "sales reachable again from North Street";
const CLOSED: &str = "sales alert closed, state unconfirmed";

/// Returns the entry of a public server that all agents probe, with further `keys`.
fn sales(keys: &str) -> String {
    format!(r#"{{"name": "sales", "address": "203.0.113.10:80"{keys}}}"#)
}

/// Returns a chain in which `north` has just lost `sales`.
fn failing_chain(targets: &str) -> Chain {
    let mut chain = Chain::new(targets);
    chain.failing.insert(("north", "sales"));
    chain
}

fn urgencies(chain: &Chain, receiver: &str) -> Vec<Urgency> {
    chain.told(receiver).iter().map(Notification::urgency).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_site_that_loses_a_target_causes_one_message_and_one_recovery() {
    let named = r#", "agents": ["north", "south", "local"], "group": "south""#;
    for (keys, urgency) in [("", Urgency::Warning), (named, Urgency::Urgent)] {
        let mut chain = failing_chain(&sales(keys));
        assert_eq!(chain.subjects_within(120), NOTHING);
        assert_eq!(chain.subjects_within(60), [LOST]);
        chain.restart_manager();
        assert_eq!(chain.subjects_within(660), NOTHING);
        chain.failing.clear();
        assert_eq!(chain.subjects_within(60), [REGAINED]);
        assert!(chain.told("ops")[1].text().contains("North Street after 14 min;"));

        assert_eq!(urgencies(&chain, "ops"), [urgency, Urgency::Info]);
        assert_eq!(urgencies(&chain, "partly"), [Urgency::Warning, Urgency::Info]);
        assert_eq!(chain.told("listed"), []);
        assert_eq!(chain.told("south"), []);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn sites_share_a_message_and_a_later_one_is_not_hidden() {
    let mut chain = failing_chain(&(sales("") + r#", "pay 198.51.100.7:80""#));
    chain.failing.extend([("north", "pay"), ("local", "pay")]);
    let both = "pay, sales unreachable from the manager's site, North Street";
    assert_eq!(chain.subjects_within(600), [both]);
    chain.failing.insert(("south", "sales"));
    assert_eq!(chain.subjects_within(600), ["sales unreachable from North Street, south"]);
    chain.failing.remove(&("north", "sales"));
    assert_eq!(chain.subjects_within(600), ["sales unreachable from south"]);
    assert!(chain.told("ops")[2].text().contains("reachable again from North Street"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_point_of_view_a_chosen_quorum_and_a_site_that_never_got_through_cause_no_message() {
    let quorums = [("north", r#", "down_when": "all""#), ("north", r#", "down_when": 2"#)];
    for (agent, keys) in quorums.into_iter().chain([("cloud", "")]) {
        let mut chain = Chain::new(&sales(keys));
        chain.failing.insert((agent, "sales"));
        assert_eq!(chain.subjects_within(590), NOTHING);
        assert_eq!(chain.told("partly"), []);
        assert_eq!(chain.subjects_within(300), NOTHING);
        assert_eq!(chain.told("partly").len(), 1);
    }
    let mut chain = failing_chain("");
    chain.edit(&sales(""));
    assert_eq!(chain.subjects_within(900), NOTHING);
}

#[test]
fn a_server_that_fails_and_returns_is_not_lost_by_each_site_in_turn() {
    for interval in crate::sim::sample(["10s", "10m"]) {
        let keys = format!(r#", "interval": "{interval}", "down_after": 1, "up_after": 1"#);
        let mut chain = Chain::new(&sales(&keys));
        chain.run(600);
        chain.failing.extend(AGENTS.map(|agent| (agent, "sales")));
        assert_eq!(chain.subjects_within(900), ["sales down"]);
        chain.failing.clear();
        assert_eq!(chain.subjects_within(900), ["sales up"]);
    }
}

#[test]
fn a_recovery_names_the_site_that_is_still_cut_off() {
    for is_cut_off in [true, false] {
        let mut chain = Chain::new(&sales(""));
        chain.failing.extend(AGENTS.map(|agent| (agent, "sales")));
        chain.run(300);
        chain.failing.retain(|(agent, _)| is_cut_off && *agent == "north");
        chain.run(90);
        let text = chain.told("ops")[1].text();
        assert_eq!(text.to_lowercase().contains("but not yet from north"), is_cut_off, "{text}");
    }
}

#[test]
fn a_recovery_names_what_failed_with_it_and_is_still_down() {
    let mut chain = Chain::new(&(sales("") + r#", "pay 198.51.100.7:80", "old 192.0.2.7:80""#));
    for failing in [&["old"][..], &["old", "pay", "sales"], &["old", "pay"], &["old"]] {
        chain.failing = failing.iter().flat_map(|it| AGENTS.map(|agent| (agent, *it))).collect();
        chain.run(300);
    }
    let texts: Vec<String> = chain.told("ops").iter().map(Notification::text).collect();
    assert!(texts[2].ends_with("; still down: pay"), "{texts:?}");
    assert!(texts[3].starts_with("pay up") && !texts[3].contains("still"), "{texts:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn silences_and_dependencies_apply_to_a_lost_target() {
    for pattern in ["sales", "group:north"] {
        let mut chain = failing_chain(&sales(""));
        chain.silenced.push(pattern.parse().unwrap());
        assert_eq!(chain.subjects_within(400), NOTHING);
        chain.silenced.clear();
        assert_eq!(chain.subjects_within(60), [LOST]);
    }
    let targets = sales(r#", "depends_on": ["vpn"], "agents": ["north", "west", "local"]"#)
        + r#", "vpn 198.51.100.7:80""#;
    let mut chain = failing_chain(&targets);
    chain.failing.insert(("north", "vpn"));
    assert_eq!(chain.subjects_within(400), ["vpn unreachable from North Street"]);
    assert_eq!(urgencies(&chain, "ops"), [Urgency::Urgent]);
    chain.failing.remove(&("north", "vpn"));
    assert_eq!(chain.subjects_within(400), ["vpn reachable again from North Street", LOST]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_loss_needs_a_newer_failure_after_a_silence() {
    for (pattern, lasts) in [("sales", false), ("sales", true), ("group:north", false)] {
        let mut chain = failing_chain(&sales(r#", "interval": "5m", "down_after": 1"#));
        chain.silenced.push(pattern.parse().unwrap());
        chain.run(960);
        chain.failing.retain(|_| lasts);
        chain.silenced.clear();
        assert_eq!(chain.subjects_within(700), Vec::from_iter(lasts.then_some(LOST)), "{pattern}");
    }
}

#[test]
fn a_silence_that_has_ended_hides_no_finished_loss() {
    let mut chain = failing_chain(&sales(""));
    chain.silenced.push("sales".parse().unwrap());
    chain.run(30);
    chain.silenced.clear();
    chain.run(90);
    chain.status.since = at(chain.second);
    chain.run(24);
    chain.failing.clear();
    assert_eq!(chain.subjects_within(200), ["sales was unreachable from North Street"]);
}

#[test]
fn a_failure_must_outlast_a_reconnection() {
    for (lasts_s, expected) in
        [(24, &["sales was unreachable from North Street"][..]), (90, &[LOST, REGAINED])]
    {
        let mut chain = failing_chain(&sales(""));
        chain.run(120);
        chain.status.since = at(chain.second);
        let mut subjects = chain.subjects_within(lasts_s);
        chain.failing.clear();
        subjects.extend(chain.subjects_within(200));
        assert_eq!(subjects, expected);
    }
}

#[test]
fn a_lost_name_server_is_not_announced_beside_the_sites_own_alert() {
    let mut chain = failing_chain(r#""sales dns://203.0.113.10/example.org""#);
    chain.status.unresolved = 1;
    chain.status.line = Some(LineStatus { resolves_nothing: true, ..LineStatus::default() });
    assert_eq!(chain.subjects_within(400), NOTHING);
    chain.status = Default::default();
    assert_eq!(chain.subjects_within(60), [LOST]);
}

#[test]
fn a_lost_target_is_a_problem_of_its_site_and_is_told_after_quiet_hours() {
    let mut chain = failing_chain(&sales(""));
    chain.run(200);
    assert_eq!(chain.site_states()[..2], ["target unreachable", "not measured"]);
    chain.failing.clear();
    chain.run(100);
    assert_eq!(chain.site_states()[0], "not measured");
    chain.restart_manager();
    assert_eq!(chain.subjects_within(400), NOTHING);
    let subjects: Vec<String> = chain.told("sleeper").iter().map(Notification::subject).collect();
    assert_eq!(subjects, ["sales was unreachable from North Street"]);
    assert_eq!(urgencies(&chain, "sleeper"), [Urgency::Info]);
}

#[test]
fn each_receiver_has_its_reason_and_the_promised_time_holds() {
    let mut chain = failing_chain(&sales(""));
    chain.run(60);
    assert_eq!(
        chain.obstacle("ops"),
        Some(Obstacle::Gate { rule: Rule::Partial, until: Some(at(460)) })
    );
    assert_eq!(
        chain.obstacle("sleeper"),
        Some(Obstacle::Gate { rule: Rule::Partial, until: Some(at(800)) })
    );
    assert_eq!(chain.obstacle("listed"), Some(Obstacle::Unsubscribed(EventKind::Partly)));
    chain.run(80);
    assert_eq!(chain.obstacle("ops"), Some(Obstacle::GroupWait { until: at(460) }));
    chain.run(40);
    assert_eq!((chain.told("ops")[0].at, chain.obstacle("ops")), (at(460), None));
    assert_eq!(chain.obstacle("sleeper"), Some(Obstacle::QuietHours { until: at(800) }));
    chain.silenced.push("sales".parse().unwrap());
    chain.run(2);
    assert_eq!(
        chain.obstacle("sleeper"),
        Some(Obstacle::Gate { rule: Rule::Silence, until: None })
    );
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn repeated_losses_are_damped() {
    let mut chain = Chain::new(&sales(""));
    for _ in 0..8 {
        chain.failing.insert(("north", "sales"));
        chain.run(200);
        chain.failing.clear();
        chain.run(100);
    }
    assert_eq!(chain.told("ops").len(), 3);
    assert_eq!(
        chain.obstacle("ops"),
        Some(Obstacle::Gate { rule: Rule::Damping, until: Some(at(3240)) })
    );
    assert_eq!(chain.subjects_within(600), [REGAINED]);
}

#[test]
fn an_absent_agent_keeps_its_vote_for_ten_minutes() {
    let mut chain = failing_chain(&sales(r#", "down_when": "any""#));
    assert_eq!(chain.subjects_within(100), ["sales down"]);
    chain.absent.insert("north");
    assert_eq!(chain.subjects_within(300), NOTHING);
    chain.absent.clear();
    assert_eq!(chain.subjects_within(100), NOTHING);

    chain.absent.insert("north");
    assert_eq!(chain.subjects_within(590), NOTHING);
    chain.restart_manager();
    assert_eq!(chain.subjects_within(100), [CLOSED]);
    let views =
        "reachable from cloud, the manager's site, south, west, and not measured from North Street";
    assert!(chain.told("ops")[1].text().ends_with(views));
    chain.absent.clear();
    assert_eq!(chain.subjects_within(60), ["sales down"]);
    chain.failing.clear();
    assert_eq!(chain.subjects_within(60), ["sales up"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn an_edit_closes_an_alert_without_a_recovery() {
    let any = r#", "down_when": "any""#;
    let without_north = r#", "agents": ["south", "west"]"#;
    for (before, after, expected) in [
        (any, without_north, CLOSED),
        (any, r#", "down_when": "all""#, CLOSED),
        (any, r#", "down_when": "any", "alerts": false"#, "sales alerts turned off"),
        ("", without_north, "sales alert closed after an edit"),
    ] {
        let mut chain = failing_chain(&sales(before));
        assert_eq!(chain.subjects_within(200).len(), 1);
        chain.edit(&sales(after));
        assert_eq!(chain.subjects_within(100), [expected]);
        chain.failing.clear();
        assert_eq!(chain.subjects_within(100), NOTHING);
        assert!(chain.messages.iter().all(|message| !message.events[0].is.is_fine()));
    }
}

#[test]
fn an_outage_continues_when_its_target_is_added_again() {
    let target = sales(r#", "group": "north""#);
    let mut chain = failing_chain(&target);
    assert_eq!(chain.subjects_within(100), ["sales down at North Street"]);
    chain.edit("");
    chain.run(100);
    chain.edit(&target);
    chain.run(100);
    chain.failing.clear();
    assert_eq!(chain.subjects_within(100), ["sales up at North Street"]);
    let recovery = chain.told("ops").pop().unwrap();
    assert_eq!(recovery.events[0].counted().as_secs(), 190);
}

#[test]
fn a_target_without_alerts_passes_its_dependencies_on() {
    let mut chain = Chain::new(
        r#"{"name": "switch", "address": "10.0.0.1:80", "agents": ["local"]},
        {"name": "tv", "address": "10.0.0.2:80", "agents": ["local"], "depends_on": ["switch"], "alerts": false},
        {"name": "stick", "address": "10.0.0.3:80", "agents": ["local"], "depends_on": ["tv"]}"#,
    );
    for (failing, expected) in [
        (&["tv"][..], &[][..]),
        (&["tv", "stick"], &["stick down"]),
        (&[], &["stick up"]),
        (&["switch", "tv", "stick"], &["switch down"]),
    ] {
        chain.failing = failing.iter().map(|target| ("local", *target)).collect();
        assert_eq!(chain.subjects_within(200), expected);
    }
}

#[test]
fn only_a_trusted_certificate_that_expires_while_it_is_watched_is_urgent() {
    for (trust, expires_s, expected) in [
        (Trust::Trusted, 400, &[Urgency::Warning, Urgency::Urgent][..]),
        (Trust::SelfSigned, 400, &[Urgency::Warning, Urgency::Warning]),
        (Trust::Trusted, 100, &[Urgency::Warning]),
    ] {
        let mut chain = Chain::new(&sales(r#", "tls": true"#));
        let certificate = Some(Certificate {
            until: at(expires_s),
            from: None,
            issuer: "CA".to_string(),
            flaw: None,
            trust: Some(trust),
            redirect: None,
        });
        chain.tls = Some(Tls { version: String::new(), cipher: String::new(), certificate });
        chain.run(300);
        assert_eq!(urgencies(&chain, "ops"), expected);
        let labels = chain.told("pager").pop().unwrap().events.remove(0).labels.unwrap();
        assert_eq!(labels.escalated, expected.contains(&Urgency::Urgent));

        chain.edit(&sales(r#", "tls": true, "cert_days": 0"#));
        assert_eq!(chain.subjects_within(100), ["sales alert closed after an edit"]);
    }
}

#[test]
fn failed_lookups_become_urgent_when_nothing_resolves() {
    let mut chain = Chain::new(r#""www example.org:80""#);
    chain.status.unresolved = 1;
    chain.run(100);
    chain.status.line = Some(LineStatus { resolves_nothing: true, ..LineStatus::default() });
    chain.run(100);
    chain.restart_manager();
    chain.run(100);
    chain.messages.retain(|message| message.alert.as_str() == "ops");
    let urgencies: Vec<Urgency> = chain.messages.iter().map(Notification::urgency).collect();
    assert_eq!(urgencies, [Urgency::Warning, Urgency::Urgent]);
}

#[test]
fn the_metric_keeps_an_outage_through_a_silence_and_a_restart() {
    const HELD: &str = "(TargetDown) (TargetUnsteady) (TargetSlow) (TargetUnmeasured)";
    for (keys, urgency) in [("", "urgent"), (r#", "urgent": false"#, "warning")] {
        let announced = format!("TargetDown {urgency} (TargetUnsteady) (TargetSlow)");
        let mut chain = Chain::new(&sales(keys));
        assert_eq!(chain.problems(), "");
        chain.failing.extend(AGENTS.map(|agent| (agent, "sales")));
        chain.run(120);
        assert_eq!(chain.problems(), announced);

        chain.restart_manager();
        for _ in 0..30 {
            chain.run(2);
            assert!(chain.problems().contains("TargetDown"), "{}", chain.second);
        }
        assert_eq!(chain.problems(), announced);
        chain.silenced.push("sales".parse().unwrap());
        chain.run(10);
        assert_eq!(chain.problems(), HELD);
        chain.failing.clear();
        chain.run(60);
        assert_eq!(chain.problems(), "");
    }
}

#[test]
fn the_metric_has_each_site_that_has_lost_a_target_with_its_own_urgency() {
    let mut chain =
        failing_chain(&sales(r#", "agents": ["north", "south", "west", "cloud", "local"]"#));
    chain.run(100);
    assert_eq!(chain.problems(), "");
    chain.failing.insert(("south", "sales"));
    chain.run(60);
    assert_eq!(chain.problems(), "SiteLostTarget@north urgent (TargetUnsteady@north)");
    chain.failing.remove(&("north", "sales"));
    chain.run(120);
    assert_eq!(chain.problems(), "SiteLostTarget@south urgent (TargetUnsteady@south)");
    chain.absent.insert("south");
    chain.run(300);
    assert_eq!(chain.problems(), "(SiteLostTarget@south) (TargetUnsteady@south)");

    let mut chain = failing_chain(&sales(""));
    chain.run(160);
    assert_eq!(chain.problems(), "SiteLostTarget@north warning (TargetUnsteady@north)");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_metric_has_one_warning_for_short_repeats() {
    let mut chain = Chain::new(&sales(""));
    for _ in 0..5 {
        chain.failing.extend(AGENTS.map(|agent| (agent, "sales")));
        chain.run(60);
        chain.failing.clear();
        chain.run(400);
    }
    assert_eq!(chain.problems(), "TargetUnsteady warning (TargetSlow)");
    chain.run(600);
    assert_eq!(chain.problems(), "(TargetUnsteady) (TargetSlow)");
    chain.run(3_000);
    assert_eq!(chain.problems(), "");
}

fn open_alerts(chain: &Chain) -> Vec<(Subject, Condition)> {
    let mut open: Vec<(Subject, Condition)> = Vec::new();
    for message in chain.told("ops") {
        for event in message.events.iter().filter(|event| !event.is_past()) {
            open.retain(|(subject, _)| *subject != event.subject);
            open.extend(
                (!event.is_recovery()).then(|| (event.subject.clone(), event.is.condition)),
            );
        }
    }
    open
}

/// Paths fail and agents disappear at random. Each recovery needs an agent that had failed and then
/// succeeded, or that has returned with a success. In the end, no alert may be left open.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn each_recovery_rests_on_a_successful_result() {
    let first = setting("TCPMON_SEED", 1);
    for seed in first..first + setting("TCPMON_SEEDS", scaled(super::brief_or(1, 16), 2000)) {
        let mut dice = SeededRng::new(seed);
        let quorum = [r#""any""#, r#""majority""#, "2", r#""all""#][seed as usize % 4];
        let mut chain = Chain::new(&sales(&format!(r#", "down_when": {quorum}"#)));
        let mut good_news = Vec::new();
        for _ in 0..16 {
            let agent = AGENTS[dice.next_u64() as usize % AGENTS.len()];
            if dice.once_in(3) {
                if !chain.absent.remove(agent) {
                    chain.absent.insert(agent);
                }
            } else if !chain.failing.remove(&(agent, "sales")) {
                chain.failing.insert((agent, "sales"));
            }
            if !chain.absent.contains(agent) && !chain.failing.contains(&(agent, "sales")) {
                good_news.push(at(chain.second));
            }
            if dice.once_in(8) {
                chain.restart_manager();
            }
            chain.run(40 + dice.next_u64() % 400);
        }
        good_news.push(at(chain.second));
        chain.failing.clear();
        chain.absent.clear();
        chain.run(900);
        let open = open_alerts(&chain);
        // Only the warning that a target is unstable waits for a good hour.
        if !open.is_empty() {
            assert!(open.iter().all(|(_, is)| *is == Condition::Flapping), "seed {seed}: {open:?}");
            chain.run(3_600);
        }
        assert_eq!(open_alerts(&chain), [], "seed {seed}");

        for message in chain.told("ops") {
            for event in message.events.iter().filter(|event| !event.is_past()) {
                let period = event.was.since..=message.at;
                let is_founded =
                    !event.is.is_fine() || good_news.iter().any(|at| period.contains(at));
                assert!(is_founded, "seed {seed}: {}", event.text);
            }
        }
    }
}

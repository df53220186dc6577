//! Tests the report's list of outages.

use super::*;
use crate::model::FailureKind;

fn listed(data: &Path, fleet: &Fleet) -> Vec<Outage> {
    made::note(data);
    outages(data, &Arc::new(fleet.clone()), SINCE, NOW).unwrap()
}

/// When it began and ended, in seconds before now; how many seconds were measured; who saw it.
fn summarize(outage: &Outage) -> (u64, Option<u64>, u64, String) {
    let left = |at: Wall| (NOW.0 - at.0) / S;
    let agents: Vec<&str> = outage.agents.iter().map(Name::as_str).collect();
    (left(outage.from), outage.until.map(left), outage.ms / S, agents.join(" "))
}

#[test]
fn outages_are_listed_with_times_cause_and_agents() {
    let mut fleet = fleet();
    fleet.targets[0].settings.down_when = Some(DownWhen::Any);
    for (what, attic, cellar, expected) in [
        ("none", &[][..], &[][..], &[][..]),
        ("one", &[(500, 400)], &[], &[(500, Some(400), 100, "attic")]),
        ("both", &[(500, 400)], &[(450, 350)], &[(500, Some(350), 150, "attic cellar")]),
        (
            "the newest first",
            &[(500, 400)],
            &[(60, 0)],
            &[(60, None, 60, "cellar"), (500, Some(400), 100, "attic")],
        ),
        ("from before", &[(1_050, 900)], &[], &[(1_000, Some(900), 100, "attic")]),
    ] {
        let data = tempfile::tempdir().unwrap();
        failing(data.path(), attic, cellar);
        let list = listed(data.path(), &fleet);
        let got: Vec<_> = list.iter().map(summarize).collect();
        let got: Vec<_> = got.iter().map(|(a, b, c, agents)| (*a, *b, *c, &**agents)).collect();
        assert_eq!(got, expected, "{what}");
        for outage in &list {
            let cause = outage.cause.as_ref().unwrap();
            assert_eq!((outage.target.as_str(), cause.why), ("web", FailureKind::Refused));
            assert_eq!(cause.text, "connect to 10.0.0.7:5432: connection refused");
        }
        let report = run(data.path(), &fleet, SINCE, NOW).unwrap();
        assert_eq!(report.targets[0].all.uptime.outages.len(), list.len(), "{what}");
    }
}

#[test]
fn the_cause_is_the_failure_that_decided_the_outage() {
    let data = tempfile::tempdir().unwrap();
    let mut h = history(data.path(), 7, "attic");
    probe(&mut h, 1_000, 500, true);
    // By default the third failure decides.
    for (left, why) in [
        (500, FailureKind::Dns),
        (490, FailureKind::Dns),
        (480, FailureKind::Timeout),
        (470, FailureKind::Refused),
        (460, FailureKind::Refused),
    ] {
        let mut body = result("web", ago(left * S), false);
        if let crate::model::record::Body::Result(sample) = &mut body {
            sample.failure.as_mut().unwrap().why = why;
        }
        h.put(ago(left * S), body);
    }
    probe(&mut h, 450, 0, true);
    let list = listed(data.path(), &fleet());
    assert_eq!(
        list.iter().map(|o| o.cause.as_ref().unwrap().why).collect::<Vec<_>>(),
        [FailureKind::Timeout]
    );
}

#[test]
fn an_outage_from_before_the_window_keeps_its_own_cause() {
    let data = tempfile::tempdir().unwrap();
    let mut h = history(data.path(), 7, "attic");
    probe(&mut h, 1_500, 1_200, true);
    probe(&mut h, 1_200, 980, false);
    probe(&mut h, 980, 940, true);
    for left in [940, 930, 920] {
        let mut body = result("web", ago(left * S), false);
        if let crate::model::record::Body::Result(sample) = &mut body {
            sample.failure.as_mut().unwrap().why = FailureKind::Mismatch;
        }
        h.put(ago(left * S), body);
    }
    probe(&mut h, 910, 0, true);
    let list = listed(data.path(), &fleet());
    let causes: Vec<_> = list.iter().map(|outage| outage.cause.as_ref().unwrap().why).collect();
    assert_eq!(causes, [FailureKind::Mismatch, FailureKind::Refused]);
}

/// A fleet with these targets, and the agent `attic`.
fn fleet_with_separate_hosts(names: &[&str]) -> Fleet {
    let target = |name: &&str| format!(r#"{{"name":"{name}","address":"{name}:80"}}"#);
    let targets: Vec<String> = names.iter().map(target).collect();
    let agents = r#""agents":[{"name":"attic","address":"h:1"}]"#;
    let text = format!(r#"{{{agents},"targets":[{}]}}"#, targets.join(","));
    parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
}

#[test]
fn after_a_lost_network_the_cause_is_what_was_wrong_with_the_target() {
    let names = ["web", "db", "mail", "dns"];
    let fleet = fleet_with_separate_hosts(&names);
    let data = tempfile::tempdir().unwrap();
    let mut h = history(data.path(), 7, "attic");
    for left in (0..=90).rev().map(|ten| ten * 10) {
        for name in names {
            // The network is gone for 200 s, and `web` is stopped meanwhile.
            let why = match left {
                301..=500 => Some(FailureKind::Unreachable),
                101..=300 if name == "web" => Some(FailureKind::Refused),
                _ => None,
            };
            let mut body = result(name, ago(left * S), why.is_none());
            if let (crate::model::record::Body::Result(sample), Some(why)) = (&mut body, why) {
                sample.failure.as_mut().unwrap().why = why;
            }
            h.put(ago(left * S), body);
        }
    }
    let list = listed(data.path(), &fleet);
    let brief =
        list.iter().map(|o| (o.target.as_str(), summarize(o), o.cause.as_ref().unwrap().why));
    let attic = || "attic".to_string();
    assert_eq!(
        brief.collect::<Vec<_>>(),
        [("web", (300, Some(100), 200, attic()), FailureKind::Refused)]
    );
}

/// They were probed every minute, so one of them answered long after the others.
#[test]
fn a_lost_network_stays_no_outage_when_targets_are_probed_more_often() {
    let data = tempfile::tempdir().unwrap();
    let names = ["web", "db", "mail", "dns"];
    let fleet = fleet_with_separate_hosts(&names);
    let mut h = history(data.path(), 7, "attic");
    for name in names {
        h.put(ago(960 * S), began(name, Duration::from_mins(1)));
    }
    for left in (101..=950).rev() {
        for name in names {
            let is_due = left % 60 == if name == "web" { 10 } else { 50 };
            if is_due {
                let mut body = result(name, ago(left * S), !(300..=600).contains(&left));
                if let crate::model::record::Body::Result(sample) = &mut body {
                    let failure = sample.failure.as_mut();
                    failure.into_iter().for_each(|failure| failure.why = FailureKind::Unreachable);
                }
                h.put(ago(left * S), body);
            }
        }
    }
    assert_eq!(listed(data.path(), &fleet).len(), 0);
    for name in names {
        h.put(ago(100 * S), began(name, TEN));
    }
    for (left, name) in (0..10).rev().flat_map(|ten| names.map(|name| (ten * 10, name))) {
        h.put(ago(left * S), result(name, ago(left * S), true));
    }
    assert_eq!(listed(data.path(), &fleet), []);
}

#[test]
fn outages_in_excluded_maintenance_are_not_listed() {
    let data = tempfile::tempdir().unwrap();
    failing(data.path(), &[(500, 400), (300, 200)], &[]);
    let mut fleet = fleet();
    fleet.targets[0].settings.down_when = Some(DownWhen::Any);
    fleet.maintenance.push(Maintenance {
        comment: None,
        targets: vec!["web".parse().unwrap()],
        weekly: None,
        span: Span { from: ago(510 * S), until: ago(350 * S) },
        exclude: true,
        is_utc: false,
        zone: None,
        clock: None,
        title: None,
    });
    let got: Vec<u64> = listed(data.path(), &fleet).iter().map(|outage| outage.ms / S).collect();
    assert_eq!(got, [100]);
}

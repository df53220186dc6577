//! Tests of the alerts for a manager whose last message arrives at 100 seconds.

use super::*;
use crate::base::json::Field;
use crate::model::FailureKind;
use crate::model::alert::PayloadFormat;

type Span = std::ops::Range<u64>;

/// The messages that arrive within half an hour: when, and whether they say that it is away. No manager
/// is there during `away`, this host's network fails during `offline`, and the receiver refuses during
/// `refuses`. A look comes every 10 s.
fn alerts_sent(away: &Span, offline: &Span, refuses: &Span) -> Vec<(u64, bool)> {
    let (mut watch, mut heard) = (Watchdog::default(), Vec::new());
    for second in (0..1800).step_by(10) {
        let now = Mono(second * 1_000_000);
        let last = if away.contains(&second) { Mono(away.start * 1_000_000) } else { now };
        let Some(is) = watch.due(last, now, || !offline.contains(&second)) else {
            continue;
        };
        if refuses.contains(&second) {
            watch.failed = Some((1, now.after(RETRY_DELAY_MIN)));
            continue;
        }
        let is_away = is == Condition::Away;
        watch = Watchdog { notified: is_away.then_some(Wall(1)), ..Watchdog::default() };
        heard.push((second, is_away));
    }
    heard
}

#[test]
fn a_manager_that_is_away_for_five_minutes_is_reported_unless_the_agent_is_offline() {
    const NEVER: Span = 0..0;
    for (away, offline, refuses, expected) in [
        (100..9999, NEVER, NEVER, &[(400, true)][..]),
        (100..390, NEVER, NEVER, &[]),
        (100..1000, NEVER, NEVER, &[(400, true), (1000, false)]),
        // The agent's cable is out, and the manager comes back soon after that, or does not.
        (100..940, 100..900, NEVER, &[]),
        (100..340, 100..300, NEVER, &[]),
        (100..9999, 100..900, NEVER, &[(1020, true)]),
        (100..9999, 350..600, NEVER, &[(720, true)]),
        (100..9999, 100..280, NEVER, &[(400, true)]),
        // The receiver refuses: tried again, and forgotten once it is not true any more.
        (100..9999, NEVER, 0..425, &[(460, true)]),
        (100..900, NEVER, 0..900, &[]),
        (100..900, NEVER, 900..910, &[(400, true), (960, false)]),
    ] {
        let case = format!("away {away:?}, offline {offline:?}, refuses {refuses:?}");
        assert_eq!(alerts_sent(&away, &offline, &refuses), expected, "{case}");
    }
}

#[test]
fn after_a_restart_only_a_manager_that_was_heard_is_back() {
    let mut watch = Watchdog { notified: Some(Wall(1)), ..Watchdog::default() };
    assert_eq!(watch.due(Mono(0), Mono(10_000_000), || true), None);
    assert_eq!(watch.due(Mono(0), Mono(900_000_000), || true), None);
    let heard = Mono(900_000_000);
    assert_eq!(watch.due(heard, Mono(910_000_000), || true), Some(Condition::Fine));
}

#[test]
fn an_agent_is_online_while_a_target_elsewhere_answers() {
    // Nothing connects to these: only their addresses are compared with this host's.
    let (own, other, third) = ("127.0.0.1:80", "192.0.2.7:80", "192.0.2.8:80");
    let here = AlertReceiver::Webhook(Webhook {
        endpoint: "http://127.0.0.1:9/".parse().unwrap(),
        format: PayloadFormat::Json,
        headers: Vec::new(),
        timeout: DELIVERY_TIMEOUT,
    });
    let target = |(address, at, why): &(&str, u64, Option<FailureKind>)| TargetNow {
        target: "t".parse().unwrap(),
        address: address.parse().unwrap(),
        ok: why.is_none(),
        at: Wall(*at),
        us: 0,
        since: Wall(0),
        failure: why.map(|why| (why, String::new())),
    };
    let (lost, refused) = (Some(FailureKind::Timeout), Some(FailureKind::Refused));
    for (targets, expected) in [
        (&[] as &[_], true),
        (&[(own, 9, None)], true),
        (&[(own, 9, lost)], true),
        (&[(own, 9, None), (other, 9, lost)], false),
        (&[(own, 9, None), (other, 4, None)], false),
        (&[(own, 9, lost), (other, 9, lost), (third, 5, None)], true),
        (&[(other, 9, refused)], true),
    ] {
        let targets: Vec<TargetNow> = targets.iter().map(target).collect();
        for way in [&AlertReceiver::Program(String::new()), &here] {
            let is_online = is_online(&Resolver::default(), way, &targets, Wall(5));
            assert_eq!(is_online, expected, "{targets:?}");
        }
    }
}

#[test]
fn messages_say_who_misses_whom_and_for_how_long() {
    let (hq, attic) = ("hq".parse().unwrap(), "attic".parse().unwrap());
    let (since, now) = (Wall(1_764_037_800_000), Wall(1_764_038_105_000));
    for (is, expected) in [
        (
            Condition::Away,
            r#"{"id":"0000000000000007","at":1764038105000,"alert":"attic","manager":"hq","subject":"hq away","text":"manager hq is away for 5m, says attic","count":1,"events":[{"kind":"alive","manager":"hq","state":"away","was":"connected","since":1764037800000,"text":"manager hq is away for 5m, says attic","agents":[]}]}"#,
        ),
        (
            Condition::Fine,
            r#"{"id":"0000000000000007","at":1764038105000,"alert":"attic","manager":"hq","subject":"hq connected","text":"manager hq is back after 5m, says attic","count":1,"events":[{"kind":"alive","manager":"hq","state":"connected","was":"away","since":1764038105000,"lasted_ms":305000,"text":"manager hq is back after 5m, says attic","agents":[]}]}"#,
        ),
    ] {
        let message = message(7, &hq, (is, since), &attic, now);
        assert_eq!(message.json(), expected);
        assert_eq!(
            Notification::read(&crate::base::json::parse(expected.as_bytes()).unwrap()),
            Ok(message)
        );
    }
}

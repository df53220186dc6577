//! Tests the search for the two routers, the schedule of their pings, and the meaning of the replies.

use super::*;
use HopReply::{Lost, NotSent, TimeExceeded, Unreachable, Unusable};
use Reference::{Answers, Awaited, Missing, Silent};

const ECHO: HopReply = HopReply::Echo(Duration::ZERO);
const ISP: &str = "198.51.100.1";

fn take(routers: &mut ReferencePoints, second: u64) -> Vec<HopPing> {
    routers.take_due(&AddressFilter::default(), at(second))
}

/// Answers the pings that are due in `second`, and returns their purposes and TTLs.
fn round(
    routers: &mut ReferencePoints,
    second: u64,
    reply: impl Fn(&HopPing) -> HopReply,
) -> String {
    let mut sent = Vec::new();
    for ping in take(routers, second) {
        routers.record_outcome(&ping, reply(&ping), at(second));
        sent.push(format!("{:?} {}", ping.purpose, ping.ttl));
    }
    sent.join(", ")
}

/// Runs a search from `start` to its end, and returns the number of its pings.
fn search(
    routers: &mut ReferencePoints,
    start: u64,
    reply: impl Fn(&HopPing) -> HopReply,
) -> usize {
    routers.start_search(ip(WEB), at(start));
    let mut count = 0;
    while routers.route.is_none() && routers.next_at().is_some() {
        let second = routers.next_at().unwrap().0 / S;
        round(routers, second, &reply);
        count += 1;
    }
    count
}

/// Returns routers that were found in second 0, and are pinged every ten seconds.
fn found() -> ReferencePoints {
    let mut routers = ReferencePoints::new();
    search(&mut routers, 0, home_routers);
    routers
}

/// Replies as a home's routers do, except to the pings with this `purpose`.
fn except(purpose: Purpose, reply: HopReply) -> impl Fn(&HopPing) -> HopReply {
    move |ping| if ping.purpose == purpose { reply } else { home_routers(ping) }
}

#[test]
fn a_search_tries_each_hop_twice_and_ends_at_the_destination() {
    for (reply, pings) in [(Lost, 16), (TimeExceeded(ip("10.0.0.1")), 8), (ECHO, 1), (Unusable, 1)]
    {
        let mut routers = ReferencePoints::new();
        assert!(!routers.has_given_up() && !routers.is_learning());
        assert_eq!(search(&mut routers, 0, |_| reply), pings, "{reply:?}");
        assert!(routers.has_given_up());

        routers.start_search(ip(WEB), at(100));
        assert!(!routers.has_given_up() && !routers.is_learning());
    }
}

#[test]
fn a_search_waits_longer_for_a_retry_and_on_a_slow_line() {
    for (is_slow, expected) in [(false, [1, 2]), (true, [5, 5])] {
        let mut routers = ReferencePoints::new();
        routers.set_expectations(Expectations { is_slow, has_misses: false });
        routers.start_search(ip(WEB), at(0));
        assert!(routers.is_learning());
        let timeouts = [0, 1].map(|second| {
            let ping = take(&mut routers, second)[0];
            routers.record_outcome(&ping, Lost, at(second));
            ping.timeout.as_secs()
        });
        assert_eq!(timeouts, expected);
    }
}

#[test]
fn failed_searches_back_off_and_prefer_another_destination() {
    let mut routers = ReferencePoints::new();
    let first_wanted = |routers: &ReferencePoints, address| {
        (1_000..).find(|second| routers.wants_search(ip(address), at(*second))).unwrap() - 1_000
    };
    for delay in [0, 10, 20, 40] {
        search(&mut routers, 1_000, |_| ECHO);
        assert_eq!([first_wanted(&routers, ISP), first_wanted(&routers, WEB)], [delay, delay + 10]);
    }

    // A success ends the searching, and a later failure starts from scratch.
    search(&mut routers, 900, home_routers);
    assert!(!routers.wants_search(ip(WEB), at(9_000)));
    round(&mut routers, 910, |_| Unusable);
    assert_eq!(first_wanted(&routers, WEB), 0);
    search(&mut routers, 1_000, |_| ECHO);
    assert_eq!(first_wanted(&routers, ISP), 0);
}

#[test]
fn a_reply_to_an_abandoned_search_is_ignored() {
    for (destination, is_in_flight) in [(WEB, false), (ISP, true)] {
        let mut routers = ReferencePoints::new();
        routers.start_search(ip(WEB), at(0));
        let old = HopPing { ttl: 2, ..take(&mut routers, 0)[0] };
        routers.cancel_search();
        routers.start_search(ip(destination), at(1));
        if is_in_flight {
            take(&mut routers, 1);
        }
        routers.record_outcome(&old, TimeExceeded(ip(ISP)), at(1));
        assert_eq!(routers.route, None, "{destination}");
    }
}

#[test]
fn only_the_first_hop_of_a_host_behind_a_router_is_a_gateway() {
    for (is_router, silent_ttl, has_gateway) in
        [(false, 2, true), (false, 1, false), (true, 2, false)]
    {
        let mut routers = ReferencePoints::new();
        routers.set_router(is_router);
        search(&mut routers, 0, |ping| match ping.ttl {
            ttl if ttl == silent_ttl => Lost,
            ttl => TimeExceeded(ip(if ttl < 3 { GATEWAY } else { ISP })),
        });
        assert_eq!(
            routers.route,
            Some(Route { outer_ttl: 3, has_gateway, is_ipv6: false, gateway: None })
        );
        assert_eq!(routers.gateway_state(at(0)), if has_gateway { Answers } else { Missing });
        assert_eq!(routers.extra_pings(at(5)).len(), 1 + usize::from(has_gateway));

        // A gateway that was only silent during the search is used once it replies.
        let sent = round(&mut routers, 20, home_routers);
        assert_eq!(sent.contains("Gateway"), !is_router);
        assert_eq!(routers.gateway_state(at(20)), if is_router { Missing } else { Answers });
    }
}

#[test]
fn a_change_of_the_path_calls_for_a_new_search() {
    type Change = fn(&mut ReferencePoints);
    let cases: [(&str, Change, bool); 5] = [
        ("a normal round", |routers| _ = round(routers, 10, home_routers), false),
        ("the same position", |routers| routers.set_router(false), false),
        ("the host has become the router", |routers| routers.set_router(true), true),
        ("another destination", |routers| routers.set_destination(Some(ip(ISP))), true),
        ("a private router", |routers| _ = round(routers, 10, |_| TimeExceeded(ip(NAS))), true),
    ];
    for (what, change, expected) in cases {
        let mut routers = found();
        change(&mut routers);
        assert_eq!(routers.wants_search(ip(WEB), at(11)), expected, "{what}");
        assert!(routers.is_in_use(), "{what}");
    }
}

#[test]
fn the_gateway_is_pinged_at_its_own_address_while_it_answers_there() {
    const BY_TTL: &str = "Gateway 1, Outer 2";
    const TRIAL: &str = "Gateway 1, GatewayTrial 64, Outer 2";
    const DIRECT: &str = "Gateway 64, Outer 2";
    let mut routers = found();
    let deaf = except(Purpose::GatewayTrial, Lost);
    assert_eq!(
        [10, 20, 610].map(|second| round(&mut routers, second, &deaf)),
        [TRIAL, BY_TTL, TRIAL]
    );

    for (what, reply, has_passed, next) in [
        ("it answers", ECHO, true, DIRECT),
        ("it is down", Lost, false, DIRECT),
        ("it only ignores these pings", Lost, true, TRIAL),
        ("this host has moved", TimeExceeded(ip("10.0.0.1")), true, TRIAL),
        ("nothing has that address", Unreachable(ip("10.0.0.1")), true, TRIAL),
    ] {
        let mut routers = found();
        assert_eq!(round(&mut routers, 10, home_routers), TRIAL);
        assert_eq!(routers.extra_pings(at(15))[1].destination, ip(GATEWAY));
        if has_passed {
            routers.record_public_answer(at(20), at(20));
        }
        let replies = |ping: &HopPing| if ping.ttl == 2 { Lost } else { reply };
        assert_eq!(round(&mut routers, 20, replies), DIRECT, "{what}");
        assert_eq!(round(&mut routers, 30, home_routers), next, "{what}");
    }
}

#[test]
fn a_gateway_that_missed_its_trial_is_tried_again_soon_and_every_minute_if_it_used_to_answer() {
    for (used_to_answer, expected) in
        [(true, &[20, 40, 60, 60, 60, 60, 60][..]), (false, &[20, 40, 80, 160, 320, 600, 600])]
    {
        let mut routers = found();
        let mut trials = Vec::new();
        for second in (10..2_000).step_by(10) {
            routers.record_public_answer(at(second), at(second));
            let is_deaf = !used_to_answer || second > 10;
            let reply = |ping: &HopPing| {
                if is_deaf && ping.is_direct() { Lost } else { home_routers(ping) }
            };
            if round(&mut routers, second, reply).contains("Trial") && is_deaf {
                trials.push(second);
            }
        }
        let delays = Vec::from_iter(trials.windows(2).map(|pair| pair[1] - pair[0]).take(7));
        assert_eq!(delays, expected);
        round(&mut routers, 2_700, home_routers);
        assert_eq!(round(&mut routers, 2_710, home_routers), "Gateway 64, Outer 2");
    }
}

#[test]
fn a_router_is_silent_after_three_misses_or_six_on_a_lossy_line() {
    for (expects_misses, interval_s, misses) in [(false, 1, 3), (true, 1, 6), (true, 10, 3)] {
        let mut routers = found();
        routers.set_expectations(Expectations { has_misses: expects_misses, is_slow: false });
        routers.set_shortest_interval(Duration::from_secs(interval_s));
        assert!(!routers.is_missing_outer());
        for count in 1..=misses {
            assert_eq!(routers.outer_state(at(1)), Awaited, "{count}");
            round(&mut routers, count * interval_s, |_| Lost);
            assert!(routers.is_missing_outer());
        }
        assert_eq!(routers.outer_state(at(1)), Silent);
        assert_eq!(routers.outer.first_miss, at(interval_s));

        routers.set_destination(None);
        assert_eq!([routers.outer_state(at(1)), routers.gateway_state(at(1))], [Missing; 2]);
        assert!(!routers.is_missing_outer());
    }
}

#[test]
fn only_a_miss_that_nothing_contradicts_counts() {
    type Meanwhile = fn(&mut ReferencePoints);
    let cases: [(&str, Meanwhile, HopReply, u32); 7] = [
        ("a loss", |_| {}, Lost, 1),
        ("the gateway has no route", |_| {}, Unreachable(ip(GATEWAY)), 1),
        ("the provider has no route", |_| {}, Unreachable(ip(ISP)), 0),
        ("a ping that was not sent", |_| {}, NotSent, 0),
        ("a later ping was answered", |routers| _ = round(routers, 20, home_routers), Lost, 0),
        ("a later probe passed", |routers| routers.record_public_answer(at(11), at(11)), Lost, 0),
        ("the LAN was down", |routers| routers.outer.count_from(at(11)), Lost, 0),
    ];
    for (what, meanwhile, reply, misses) in cases {
        let mut routers = found();
        let ping = take(&mut routers, 10).pop().unwrap();
        meanwhile(&mut routers);
        routers.record_outcome(&ping, reply, at(21));
        assert_eq!(routers.outer.misses, misses, "{what}");
    }

    // Evidence from before a miss doesn't cancel it.
    for (second, misses) in [(9, 1), (11, 0)] {
        let [mut passed, mut recovered] = [found(), found()];
        round(&mut passed, 10, |_| Lost);
        round(&mut recovered, 10, |_| Lost);
        passed.record_public_answer(at(second), at(12));
        recovered.outer.count_from(at(second));
        assert_eq!([passed.outer.misses, recovered.outer.misses], [misses; 2], "{second}");
    }
}

#[test]
fn a_router_that_forwards_but_keeps_ignoring_pings_is_given_up() {
    for (expects_misses, outer_rounds) in [(false, 3), (true, 12)] {
        for passes_first in [true, false] {
            let mut routers = found();
            routers.set_expectations(Expectations { has_misses: expects_misses, is_slow: false });
            // A reply clears the earlier contradictions.
            for second in [10, 20, 30] {
                routers.record_public_answer(at(second), at(second));
                let is_answered = second == 30;
                round(&mut routers, second, |ping| match ping.ttl {
                    1 | 2 if is_answered => home_routers(ping),
                    _ => Lost,
                });
            }
            let mut rounds = 0;
            while routers.is_in_use() {
                rounds += 1;
                let second = 30 + 10 * rounds;
                let passed = at(second - u64::from(!passes_first));
                routers.record_public_answer(passed, at(second));
                assert!(rounds > 3 || routers.gateway_state(at(0)) != Missing, "{rounds}");
                assert!(rounds < 5 || routers.gateway_state(at(0)) == Missing, "{rounds}");
                round(&mut routers, second, |_| Lost);
            }
            assert_eq!(rounds, outer_rounds + u64::from(!passes_first));
            assert!(routers.route.is_none() && routers.destination.is_none());
        }
    }
}

#[test]
fn the_pings_that_one_outage_has_lost_are_no_reason_to_give_up_a_router() {
    let mut routers = found();
    routers.set_shortest_interval(Duration::from_secs(2));
    round(&mut routers, 2, |_| Lost);
    let in_flight = [4, 6].map(|second| take(&mut routers, second).pop().unwrap());
    routers.record_public_answer(at(7), at(7));
    for ping in in_flight {
        routers.record_outcome(&ping, Lost, ping.sent.after(ping.timeout));
    }
    assert_eq!(routers.outer_state(at(7)), Awaited);
}

#[test]
fn a_reply_may_be_late_after_a_miss_until_the_router_is_silent() {
    let mut routers = found();
    let timeouts = [10, 20, 30, 40].map(|second| {
        let ping = take(&mut routers, second).pop().unwrap();
        routers.record_outcome(&ping, Lost, at(second));
        ping.timeout.as_secs()
    });
    assert_eq!(timeouts, [2, 5, 5, 2]);

    let [mut contradicted, mut slow] = [found(), found()];
    contradicted.record_public_answer(at(10), at(10));
    round(&mut contradicted, 10, |_| Lost);
    slow.set_expectations(Expectations { is_slow: true, has_misses: false });
    for mut routers in [contradicted, slow] {
        assert_eq!(take(&mut routers, 20).pop().unwrap().timeout.as_secs(), 5);
    }
}

#[test]
fn early_and_extra_pings_respect_a_routers_rate_limit() {
    let mut routers = found();
    let extra = [0, 1, 9, 10].map(|second| !routers.extra_pings(at(second)).is_empty());
    assert_eq!(extra, [false, true, true, false]);

    // A round that is due anyway doesn't use up the early one.
    routers.bring_forward(at(10));
    round(&mut routers, 10, home_routers);
    routers.bring_forward(at(10));
    assert_eq!(routers.next_at(), Some(at(11)));
    round(&mut routers, 11, home_routers);
    routers.bring_forward(at(15));
    assert_eq!(routers.next_at(), Some(at(21)));

    // A response prompts a ping only if the last one was missed.
    routers.record_public_answer(at(20), at(20));
    assert_eq!(routers.next_at(), Some(at(21)));
    round(&mut routers, 21, |_| Lost);
    routers.record_public_answer(at(23), at(23));
    assert_eq!(routers.next_at(), Some(at(23)));

    // A search postpones the regular pings.
    routers.start_search(ip(WEB), at(23));
    assert_eq!(round(&mut routers, 23, |_| ECHO), "Search 1");
}

#[test]
fn routers_on_standby_are_pinged_rarely_until_one_is_missed() {
    let mut routers = found();
    routers.set_standby(true);
    assert_eq!(routers.next_at(), Some(at(1_800)));
    round(&mut routers, 1_800, |_| Lost);
    assert_eq!(routers.next_at(), Some(at(1_810)));
}

#[test]
fn the_replies_of_the_last_minute_are_remembered() {
    let mut routers = found();
    routers.set_shortest_interval(Duration::from_secs(1));
    for second in 1..=100 {
        round(&mut routers, second, home_routers);
    }
    let remembered = [40, 41].map(|second| routers.outer.has_replied_during(at(0), at(second)));
    assert_eq!(remembered, [false, true]);
}

#[test]
fn any_sign_of_life_from_the_gateway_itself_counts_as_its_reply() {
    for (host, expected) in [(GATEWAY, Answers), (NAS, Awaited)] {
        let mut routers = found();
        routers.record_target_answer(ip(host), at(5));
        assert_eq!(routers.gateway_state(at(5)), expected, "{host}");
    }
    for (reply, expected) in [(Unreachable(ip(GATEWAY)), Answers), (ECHO, Awaited)] {
        let mut routers = found();
        round(&mut routers, 10, except(Purpose::Gateway, reply));
        assert_eq!(routers.gateway_state(at(10)), expected, "{reply:?}");
    }
}

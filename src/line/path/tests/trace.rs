//! Tests which pings a trace sends, what it makes of their replies, and when it starts.

use super::*;

fn router(digit: char) -> IpAddr {
    ip(&format!("198.18.0.{digit}"))
}

/// A digit is the router that replies. `U` is "unreachable" from router 2, which is the provider's,
/// and `W` from another address. `E` is a reply of the destination, `x` a loss, `n` a ping that was
/// not sent, and `?` a host without `ping`.
fn reply(letter: char) -> HopReply {
    match letter {
        'U' => HopReply::Unreachable(router('2')),
        'W' => HopReply::Unreachable(router('9')),
        'E' => HopReply::Echo(Duration::ZERO),
        'x' => HopReply::Lost,
        'n' => HopReply::NotSent,
        '?' => HopReply::Unusable,
        digit => HopReply::TimeExceeded(router(digit)),
    }
}

/// Answers the pings of `tracer`. Returns their TTLs, and the path if the last reply finishes it.
fn answer(tracer: &mut Tracer, replies: &str) -> (String, Option<TracedPath>) {
    let mut ttls = String::new();
    let mut path = None;
    for letter in replies.chars() {
        ttls += &tracer.take_ping(at(1)).unwrap().ttl.to_string();
        assert_eq!(tracer.next_at(), None, "only one ping is in flight");
        path = tracer.record(reply(letter), Some(router('2')), at(1));
    }
    (ttls, path)
}

fn tracing_line() -> Tracer {
    let mut tracer = Tracer::default();
    tracer.request(Subject::Line, ip(WEB));
    tracer
}

#[test]
fn each_hop_is_tried_twice_until_four_are_silent() {
    for (replies, ttls, hops) in [
        ("12E", "123", Some(vec![1, 2, 3])),
        ("1x2E", "1223", Some(vec![1, 2, 3])),
        ("1xx3E", "12234", Some(vec![1, 3, 4])),
        ("x1x2xxE", "1122334", Some(vec![1, 2, 4])),
        ("1xxxxxxxx", "122334455", Some(vec![1])),
        ("1U", "12", Some(vec![1, 2])),
        ("12U", "123", Some(vec![1, 2])),
        ("W", "1", Some(vec![1])),
        ("1W", "12", Some(vec![1])),
        ("1xxW", "1223", Some(vec![1])),
        ("1?", "12", Some(vec![])),
        ("1n", "12", None),
    ] {
        let mut tracer = tracing_line();
        let (sent, path) = answer(&mut tracer, replies);
        let found = path.map(|path| path.hops.iter().map(|hop| hop.hop).collect::<Vec<_>>());
        assert_eq!((sent.as_str(), found), (ttls, hops), "{replies}");
        assert_eq!(tracer.next_at(), None, "{replies}");
    }
}

#[test]
fn a_routing_loop_ends_at_the_hop_limit() {
    let hops_max = crate::model::line::HOPS_MAX as usize;
    let (_, path) = answer(&mut tracing_line(), &"1".repeat(hops_max));
    assert_eq!(path.unwrap().hops.len(), hops_max);
}

#[test]
fn a_cancelled_trace_is_kept_only_if_it_has_found_where_the_replies_stop() {
    for (replies, is_kept) in [("", false), ("12", false), ("1x", false), ("1xx", true)] {
        let mut tracer = tracing_line();
        answer(&mut tracer, replies);
        assert_eq!(tracer.cancel(Subject::Target(0)), None);
        assert_eq!(tracer.cancel(Subject::Line).is_some(), is_kept, "{replies}");
        assert_eq!(tracer.take_ping(at(2)), None, "{replies}");
    }
}

#[test]
fn the_line_goes_first_and_one_trace_serves_all_failures_at_its_destination() {
    let mut tracer = Tracer::default();
    tracer.defer_targets(true);
    tracer.request(Subject::Target(1), ip(NAS));
    tracer.request(Subject::Target(2), ip(NAS));
    tracer.request(Subject::Target(2), ip(WEB));
    assert_eq!(tracer.next_at(), None);

    tracer.request(Subject::Line, ip(WEB));
    let (_, path) = answer(&mut tracer, "E");
    assert_eq!(path.unwrap().subjects, [Subject::Line, Subject::Target(2)]);
    tracer.defer_targets(false);
    assert_eq!(tracer.take_ping(at(60)), None);
    let ping = tracer.take_ping(at(61)).unwrap();
    assert!(ping.starts_trace() && ping.destination == ip(NAS));
    assert!(!HopPing { ttl: 2, ..ping }.starts_trace());
    assert!(!HopPing { purpose: Purpose::Gateway, ..ping }.starts_trace());
}

//! Tests each system's lookup errors, and the state of an entry while lookups fail.

use super::*;

const SECOND: u64 = 1_000_000;

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn system(text: &str) -> io::Error {
    io::Error::other(format!("{STD_PREFIX}{text}"))
}

#[test]
fn only_what_a_name_server_has_said_counts_as_an_answer() {
    for (system_says, answer) in [
        // glibc
        ("Name or service not known", Ok(NO_NAME)),
        ("No address associated with hostname", Ok(NO_ADDRESS)),
        ("Temporary failure in name resolution", Err("temporary failure in name resolution")),
        // musl
        ("Name does not resolve", Ok(NO_NAME)),
        ("Name has no usable address", Ok(NO_ADDRESS)),
        ("Try again", Err("try again")),
        // FreeBSD and NetBSD
        ("hostname nor servname provided, or not known", Ok(NO_NAME)),
        // OpenBSD
        ("name or service is not known", Ok(NO_NAME)),
        ("no address associated with name", Ok(NO_ADDRESS)),
        // macOS
        ("nodename nor servname provided, or not known", Ok(NO_NAME)),
    ] {
        assert_eq!(
            interpret_error(&system(system_says)),
            answer.map_err(|cause| format!("{NO_ANSWER}: {cause}")),
            "{system_says}"
        );
    }
    for (code, answer) in [(11001, Some(NO_NAME)), (11002, None), (11004, Some(NO_ADDRESS))] {
        assert_eq!(interpret_error(&io::Error::from_raw_os_error(code)).ok(), answer, "{code}");
    }
}

#[test]
fn addresses_hold_until_the_next_answer() {
    let mut entry = CachedName::default();
    // For a probe that failed, and for one that succeeded.
    let has_moved =
        |entry: &CachedName, since| [true, false].map(|failed| entry.has_moved(since, failed));
    let (silent, gone) = ("Try again", "Name does not resolve");
    let known = |entry: &CachedName, now| match entry.addrs(1, now) {
        Ok(addrs) => addrs.iter().map(|a| a.ip().to_string()).collect::<Vec<_>>().join(" "),
        Err((why, _)) => why.to_string(),
    };
    for (second, found, expected, moved) in [
        (1, Err(silent), "local", [false, false]),
        (2, Ok("10.0.0.1"), "10.0.0.1", [true, false]),
        (3, Err(silent), "10.0.0.1", [false, false]),
        (4, Ok("10.0.0.2"), "10.0.0.2", [true, false]),
        (5, Err(gone), "dns", [true, true]),
        (6, Err(silent), "local", [false, false]),
        (7, Err(gone), "dns", [false, false]),
        (8, Ok("10.0.0.2"), "10.0.0.2", [true, false]),
    ] {
        let now = Mono(second * SECOND);
        entry.finish_lookup(found.map(|addr| vec![ip(addr)]).map_err(system), now);
        assert_eq!((&*known(&entry, now), has_moved(&entry, now)), (expected, moved), "{second}");
    }
}

#[test]
fn the_address_that_answered_last_comes_first() {
    let mut entry = CachedName::default();
    let addrs = ["2001:db8::1", "2001:db8::2", "10.0.0.1", "10.0.0.1"];
    entry.finish_lookup(Ok(addrs.map(ip).to_vec()), Mono(0));
    let order = |entry: &CachedName, port| {
        entry.addrs(port, Mono(0)).unwrap().iter().map(|a| a.ip()).collect::<Vec<IpAddr>>()
    };
    assert_eq!(order(&entry, 80), addrs[..3].iter().map(|a| ip(a)).collect::<Vec<_>>());
    entry.prefer("[2001:db8::2]:80".parse().unwrap());
    entry.prefer("10.0.0.1:80".parse().unwrap());
    assert_eq!(order(&entry, 80), ["10.0.0.1", "2001:db8::2", "2001:db8::1"].map(ip));
    // Another port may be open elsewhere.
    assert_eq!(order(&entry, 443)[0], ip("2001:db8::1"));
}

#[test]
fn fewer_addresses_in_another_order_are_no_change() {
    let mut entry = CachedName::default();
    entry.finish_lookup(Ok(["10.0.0.1", "10.0.0.2"].map(ip).to_vec()), Mono(1));
    entry.finish_lookup(Ok(vec![ip("10.0.0.2")]), Mono(2));
    assert!(!entry.has_moved(Mono(2), true));
    entry.finish_lookup(Ok(["10.0.0.2", "10.0.0.3"].map(ip).to_vec()), Mono(3));
    assert!(entry.has_moved(Mono(3), true) && !entry.has_moved(Mono(3), false));
}

fn at(second: u64) -> Mono {
    Mono(second * SECOND)
}

/// Performs a lookup from one second to another. `answer` is an address or the system's error.
fn look_up(entry: &mut CachedName, from: u64, until: u64, answer: &str) {
    entry.begin_lookup(at(from));
    let result = answer.parse().map(|addr| vec![addr]).map_err(|_| system(answer));
    entry.finish_lookup(result, at(until));
}

fn resolved_entry() -> CachedName {
    let mut entry = CachedName::default();
    look_up(&mut entry, 0, 0, "10.0.0.1");
    entry
}

#[test]
fn addresses_become_stale_only_while_lookups_keep_failing() {
    let mut entry = resolved_entry();
    for (second, answer, is_stale) in [
        (20, "Try again", false),
        (39, "Try again", false),
        (40, "10.0.0.1", false),
        (60, "Try again", false),
        (80, "Try again", true),
        (81, "Try again", true),
        (82, "10.0.0.1", false),
        (102, "Try again", false),
    ] {
        look_up(&mut entry, second, second, answer);
        assert_eq!(entry.is_stale(at(second)), is_stale, "{second}");
        assert!(entry.addrs(80, at(second)).is_ok());
    }
    // One failure stays one failure, even if the next lookup starts an hour later.
    entry.begin_lookup(at(3_600));
    assert!(!entry.is_stale(at(3_601)));
}

#[test]
fn a_lookup_that_never_ends_makes_addresses_stale() {
    let mut entry = resolved_entry();
    entry.begin_lookup(at(20));
    assert!(!entry.is_stale(at(42)));
    assert!(entry.is_stale(at(43)));
}

#[test]
fn excused_failures_and_names_without_addresses_are_not_stale() {
    let mut resolved = resolved_entry();
    let mut unresolved = CachedName::default();
    for entry in [&mut resolved, &mut unresolved] {
        look_up(entry, 20, 50, "Try again");
    }
    assert!(resolved.is_stale(at(50)) && !unresolved.is_stale(at(50)));

    resolved.disregard_failures(at(50));
    look_up(&mut resolved, 51, 61, "Try again");
    assert!(!resolved.is_stale(at(61)));
}

#[test]
fn a_failed_lookup_is_repeated_sooner_than_a_successful_one() {
    let mut entry = resolved_entry();
    assert!(!entry.needs_refresh(at(19)) && entry.needs_refresh(at(20)));
    look_up(&mut entry, 20, 20, "Try again");
    assert!(!entry.needs_refresh(at(20)) && entry.needs_refresh(at(21)));
}

#[test]
fn a_slow_name_server_can_report_a_name_as_gone_by_repeating_it() {
    let mut entry = resolved_entry();
    let kind = |entry: &CachedName, second| entry.addrs(80, at(second)).unwrap_err().0;
    look_up(&mut entry, 20, 25, "Name does not resolve");
    assert_eq!(kind(&entry, 30), FailureKind::Local);
    look_up(&mut entry, 30, 35, "Name does not resolve");
    assert_eq!(kind(&entry, 40), FailureKind::Dns);
    assert_eq!(kind(&entry, 60), FailureKind::Local);
    look_up(&mut entry, 40, 45, "Try again");
    assert_eq!(kind(&entry, 50), FailureKind::Local);
}

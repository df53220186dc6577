//! Answers of name servers, by system, and what holds when there is none.

use super::*;

const SECOND: u64 = 1_000_000;

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn system(text: &str) -> io::Error {
    io::Error::other(format!("{FRAME}{text}"))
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
        // macOS, also without a network
        (
            "nodename nor servname provided, or not known",
            Err("nodename nor servname provided, or not known"),
        ),
    ] {
        assert_eq!(
            meaning(&system(system_says)),
            answer.map_err(|cause| format!("{SILENCE}: {cause}")),
            "{system_says}"
        );
    }
    for (code, answer) in [(11001, Some(NO_NAME)), (11002, None), (11004, Some(NO_ADDRESS))] {
        assert_eq!(meaning(&io::Error::from_raw_os_error(code)).ok(), answer, "{code}");
    }
}

#[test]
fn addresses_hold_until_the_next_answer() {
    let mut entry = CachedName::default();
    // For whoever has failed, and for others.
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
        entry.take(found.map(|addr| vec![ip(addr)]).map_err(system), now);
        assert_eq!((&*known(&entry, now), has_moved(&entry, now)), (expected, moved), "{second}");
    }
}

#[test]
fn the_address_that_answered_last_comes_first() {
    let mut entry = CachedName::default();
    let addrs = ["2001:db8::1", "2001:db8::2", "10.0.0.1", "10.0.0.1"];
    entry.take(Ok(addrs.map(ip).to_vec()), Mono(0));
    let order = |entry: &CachedName, port| {
        entry.addrs(port, Mono(0)).unwrap().iter().map(|a| a.ip()).collect::<Vec<IpAddr>>()
    };
    assert_eq!(order(&entry, 80), addrs[..3].iter().map(|a| ip(a)).collect::<Vec<_>>());
    entry.note_answer("[2001:db8::2]:80".parse().unwrap());
    entry.note_answer("10.0.0.1:80".parse().unwrap());
    assert_eq!(order(&entry, 80), ["10.0.0.1", "2001:db8::2", "2001:db8::1"].map(ip));
    // Another port may be open elsewhere.
    assert_eq!(order(&entry, 443)[0], ip("2001:db8::1"));
}

#[test]
fn fewer_addresses_in_another_order_are_no_change() {
    let mut entry = CachedName::default();
    entry.take(Ok(["10.0.0.1", "10.0.0.2"].map(ip).to_vec()), Mono(1));
    entry.take(Ok(vec![ip("10.0.0.2")]), Mono(2));
    assert!(!entry.has_moved(Mono(2), true));
    entry.take(Ok(["10.0.0.2", "10.0.0.3"].map(ip).to_vec()), Mono(3));
    assert!(entry.has_moved(Mono(3), true) && !entry.has_moved(Mono(3), false));
}

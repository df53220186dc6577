//! Tests which addresses are tried, and how failures are reported.

use super::*;
use std::net::TcpListener;

fn resolver(addrs: &'static [&'static str]) -> Resolver {
    Resolver::with(move |_| Ok(addrs.iter().map(|a| a.parse().unwrap()).collect()))
}

fn discard(_: TcpStream, _: SocketAddr, _: Duration) {}

fn dial_any(resolver: &Resolver, address: &HostPort, deadline: Mono, retries: u32) -> DialResult {
    let any = (address, Family::Any);
    dial(resolver, &AddressFilter::default(), any, deadline, retries, discard)
}

fn denying(networks: &[&str]) -> AddressFilter {
    AddressFilter::parse([].into_iter(), networks.iter().copied()).unwrap()
}

fn soon() -> Mono {
    clock::mono().after(Duration::from_mins(1))
}

#[cfg(all(target_os = "linux", not(any(target_arch = "mips", target_arch = "mips64"))))]
#[test]
fn an_error_counts_against_the_target_unless_it_is_certainly_local() {
    let address: HostPort = "[2001:db8::7]:22".parse().unwrap();
    let addr = address.literal().unwrap();
    for (name, code, if_open, if_closed, cause) in [
        (
            "EACCES",
            13,
            FailureKind::Unreachable,
            FailureKind::Unreachable,
            "prohibited by a firewall",
        ),
        ("EINVAL", 22, FailureKind::Unreachable, FailureKind::Unreachable, "no usable route"),
        (
            "EPERM",
            1,
            FailureKind::Unreachable,
            FailureKind::Local,
            "does not prove that the port is closed",
        ),
        ("EAFNOSUPPORT", 97, FailureKind::Unreachable, FailureKind::Local, "does not prove"),
        ("EOPNOTSUPP", 95, FailureKind::Unreachable, FailureKind::Local, "does not prove"),
        ("EADDRNOTAVAIL", 99, FailureKind::Local, FailureKind::Local, "no free local port"),
    ] {
        let error = io::Error::from_raw_os_error(code);
        assert_eq!(failure_kind_of(&error), if_open, "{name} on an established connection");

        let mut dialled = DialResult::failed(FailureKind::Local, String::new());
        let attempt = Attempt { addr, took: Duration::ZERO, result: Err(error) };
        dialled.record_attempt(attempt, &address, soon(), Duration::ZERO);
        assert_eq!(dialled.outcome.as_ref().unwrap_err().why, if_open, "{name}");
        assert_eq!(dialled.exhausted, if_open == FailureKind::Local, "{name}");

        dialled.require_proof_of_closed_port();
        let failure = dialled.outcome.unwrap_err();
        assert_eq!(failure.why, if_closed, "{name}");
        assert!(failure.text.contains(cause), "{name}: {}", failure.text);
    }
}

#[test]
fn a_retry_that_runs_out_of_time_does_not_hide_a_refusal() {
    use io::ErrorKind::{ConnectionRefused, HostUnreachable, TimedOut};
    let address: HostPort = "127.0.0.1:1".parse().unwrap();
    let addr = address.literal().unwrap();
    for (errors, expected) in [
        ([ConnectionRefused, TimedOut], FailureKind::Refused),
        ([HostUnreachable, TimedOut], FailureKind::Timeout),
        ([ConnectionRefused, HostUnreachable], FailureKind::Unreachable),
    ] {
        let mut dialled = DialResult::failed(FailureKind::Local, String::new());
        for error in errors {
            let attempt = Attempt { addr, took: Duration::ZERO, result: Err(error.into()) };
            dialled.record_attempt(attempt, &address, soon(), Duration::ZERO);
        }
        assert_eq!(dialled.outcome.unwrap_err().why, expected, "{errors:?}");
    }
}

// macOS and the BSDs have no loopback address other than 127.0.0.1.
#[cfg(any(target_os = "linux", windows))]
#[test]
fn the_next_address_is_tried_on_any_error() {
    let listener = TcpListener::bind("127.0.0.2:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let address: HostPort = format!("two.example:{port}").parse().unwrap();
    let dialled = dial_any(&resolver(&["127.0.0.3", "127.0.0.2"]), &address, soon(), 0);
    assert!(dialled.outcome.is_ok());
    assert_eq!(dialled.addr, Some(listener.local_addr().unwrap()));
    assert_eq!(dialled.tries, 2);
}

#[test]
fn a_refused_connection_is_retried_and_reported() {
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let address: HostPort = format!("127.0.0.1:{port}").parse().unwrap();
    let dialled = dial_any(&resolver(&[]), &address, soon(), 1);
    let failure = dialled.outcome.unwrap_err();
    assert_eq!(failure.why, FailureKind::Refused);
    assert_eq!(failure.text, format!("connect to 127.0.0.1:{port}: refused"));
    assert_eq!(dialled.tries, 2);
}

#[test]
fn after_the_deadline_it_times_out_without_connecting() {
    let address: HostPort = "127.0.0.1:1".parse().unwrap();
    let dialled = dial_any(&resolver(&[]), &address, clock::mono(), 3);
    assert_eq!(dialled.outcome.unwrap_err().why, FailureKind::Timeout);
    assert_eq!(dialled.tries, 0);
}

#[test]
fn only_a_name_that_is_known_to_lead_nowhere_is_a_dns_failure() {
    let address: HostPort = "nowhere.example:80".parse().unwrap();
    for (error, why, text) in [
        ("Name or service not known", FailureKind::Dns, "there is no such name"),
        ("Try again", FailureKind::Local, "no name server gave an answer: try again"),
    ] {
        let resolver = Resolver::with(move |_| Err(io::Error::other(error)));
        let failure = dial_any(&resolver, &address, soon(), 1).outcome.unwrap_err();
        assert_eq!((failure.why, failure.text), (why, format!("resolve nowhere.example: {text}")));
    }
}

#[test]
fn it_connects_only_to_addresses_of_the_chosen_family() {
    let both = resolver(&["::1", "127.0.0.1"]);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let address: HostPort = format!("both.example:{port}").parse().unwrap();
    let of = |resolver: &Resolver, family| {
        dial(resolver, &AddressFilter::default(), (&address, family), soon(), 0, discard)
    };
    let dialled = of(&both, Family::V4);
    assert!(dialled.outcome.is_ok());
    assert_eq!(dialled.tries, 1);
    let failure = of(&resolver(&["127.0.0.1"]), Family::V6).outcome.unwrap_err();
    assert_eq!(failure.why, FailureKind::Dns);
    assert_eq!(failure.text, "resolve both.example: no IPv6 address");
}

#[cfg(any(target_os = "linux", windows))]
#[test]
fn denied_addresses_are_skipped_and_reported() {
    let listener = TcpListener::bind("127.0.0.2:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let port = listener.local_addr().unwrap().port();
    let two = resolver(&["127.0.0.2", "127.0.0.3"]);
    let name = format!("two.example:{port}");
    let literal = format!("127.0.0.2:{port}");
    let mapped = format!("[::ffff:127.0.0.2]:{port}");
    let all = "127.0.0.2 is within --deny 127.0.0.0/8, 127.0.0.3 is within --deny 127.0.0.0/8";
    let one = "127.0.0.2 is within --deny 127.0.0.2/32";
    for (text, deny, why, tries, expected) in [
        (&name, "127.0.0.0/8", FailureKind::Local, 0, format!(": {all}")),
        (&literal, "127.0.0.2", FailureKind::Local, 0, format!(": {one}")),
        (&mapped, "127.0.0.2", FailureKind::Local, 0, format!(": {one}")),
        (
            &name,
            "127.0.0.2",
            FailureKind::Refused,
            2,
            format!(" (127.0.0.3): refused; skipped: {one}"),
        ),
    ] {
        let address = text.parse().unwrap();
        let any = (&address, Family::Any);
        let dialled = dial(&two, &denying(&[deny]), any, soon(), 1, discard);
        let failure = dialled.outcome.unwrap_err();
        assert_eq!((failure.why, dialled.tries), (why, tries), "{text} {deny}");
        assert_eq!(failure.text, format!("connect to {text}{expected}"));
        assert_eq!(dialled.addr.is_some(), tries > 0);
    }
    let accepted = listener.accept().map(|_| ());
    assert_eq!(accepted.unwrap_err().kind(), io::ErrorKind::WouldBlock);
    let (address, reach) = (name.parse().unwrap(), denying(&["127.0.0.3"]));
    let dialled = dial(&two, &reach, (&address, Family::Any), soon(), 1, discard);
    assert_eq!(dialled.addr, Some(listener.local_addr().unwrap()));
    assert!(dialled.outcome.is_ok());
}

//! Tests lookups that are shared, cached, hanging or failing.

use super::*;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;

use crate::model::FailureKind;

fn address() -> HostPort {
    "web.example:80".parse().unwrap()
}

fn within(ms: u64) -> Mono {
    clock::mono().after(Duration::from_millis(ms))
}

#[test]
fn a_literal_address_is_never_looked_up() {
    let resolver = Resolver::with(|_| panic!("looked up"));
    let literal: HostPort = "[::1]:80".parse().unwrap();
    let resolved = resolver.resolve(&literal, within(0)).unwrap();
    assert_eq!(resolved, ["[::1]:80".parse().unwrap()]);
}

#[test]
fn threads_share_one_lookup_and_its_result_is_cached() {
    let calls = Arc::new(AtomicUsize::new(0));
    let (open, gate) = mpsc::channel::<()>();
    let gate = Mutex::new(gate);
    let counted = Arc::clone(&calls);
    let resolver = Resolver::with(move |_| {
        counted.fetch_add(1, Ordering::SeqCst);
        gate.lock().unwrap().recv().unwrap();
        Ok(vec!["127.0.0.1".parse().unwrap(), "127.0.0.1".parse().unwrap()])
    });
    std::thread::scope(|scope| {
        let waiters: Vec<_> =
            (0..8).map(|_| scope.spawn(|| resolver.resolve(&address(), within(10_000)))).collect();
        open.send(()).unwrap();
        for waiter in waiters {
            let resolved = waiter.join().unwrap().unwrap();
            assert_eq!(resolved, ["127.0.0.1:80".parse().unwrap()]);
        }
    });
    assert!(resolver.resolve(&address(), within(0)).is_ok());
    assert_eq!(calls.load(Ordering::SeqCst), 1);
}

#[test]
fn a_lookup_that_hangs_says_nothing_of_the_name() {
    let (_open, gate) = mpsc::channel::<()>();
    let gate = Mutex::new(gate);
    let resolver = Resolver::with(move |_| {
        let _ = gate.lock().unwrap().recv();
        Ok(vec![])
    });
    let failure = resolver.resolve(&address(), within(20)).unwrap_err();
    assert_eq!(failure.why, FailureKind::Local);
    assert_eq!(failure.text, "resolve web.example: no name server gave an answer");
}

#[test]
fn cached_addresses_are_returned_at_once_and_changes_can_be_awaited() {
    let (say, answers) = mpsc::channel();
    let answers = Mutex::new(answers);
    let resolver = Resolver::with(move |_| {
        let answer: &str = answers.lock().unwrap().recv().unwrap();
        answer.parse().map(|addr| vec![addr]).map_err(|_| io::Error::other(answer))
    });
    let now = || resolver.resolve(&address(), within(0)).unwrap();
    say.send("127.0.0.1").unwrap();
    let first = resolver.resolve(&address(), within(10_000)).unwrap();
    for (answer, has_moved, has_gone) in [
        ("Try again", false, false),
        ("127.0.0.1", false, false),
        ("127.0.0.2", true, false),
        ("Name does not resolve", true, true),
    ] {
        assert_eq!(now().len(), first.len());
        let since = clock::mono().after(Duration::from_micros(1));
        say.send(answer).unwrap();
        for (has_failed, expected) in [(true, has_moved), (false, has_gone)] {
            let found =
                resolver.wait_for_address_change(&address(), since, within(10_000), has_failed);
            assert_eq!(found, expected, "{answer}");
        }
    }
}

#[test]
fn lookups_that_hang_do_not_delay_other_names() {
    let (_open, gate) = mpsc::channel::<()>();
    let gate = Mutex::new(gate);
    let resolver = Resolver::with(move |host| {
        if host.ends_with(".vpn.example") {
            let _ = gate.lock().unwrap().recv();
        }
        Ok(vec!["127.0.0.1".parse().unwrap()])
    });
    for number in 0..2 * THREADS_MAX {
        let host = format!("host{number}.vpn.example");
        resolver.request_lookup(&mut lock(&resolver.0.state), &host);
    }
    assert!(resolver.resolve(&address(), within(20_000)).is_ok());
}

#[cfg(target_os = "linux")]
#[test]
fn the_zone_of_a_link_local_address_selects_an_interface_without_a_lookup() {
    let resolver = Resolver::with(|name| panic!("{name} was looked up"));
    let resolve = |text: &str| resolver.resolve(&text.parse().unwrap(), clock::mono());
    assert_eq!(resolve("[fe80::7%lo]:22").unwrap(), ["[fe80::7%1]:22".parse().unwrap()]);
    let failure = resolve("[fe80::7%absent0]:22").unwrap_err();
    assert_eq!(failure.why, FailureKind::Local, "{}", failure.text);
}

#[test]
fn a_local_name_that_has_never_resolved_gets_a_hint() {
    let resolver = Resolver::with(|_| Err(io::Error::other("Name does not resolve")));
    let host = "printer.local";
    let has_hint = || {
        let failure = resolver.resolve(&"printer.local:631".parse().unwrap(), within(0));
        failure.unwrap_err().text.ends_with(MDNS_HINT)
    };
    assert!(has_hint());
    resolver.answer(host, Ok(vec!["10.0.0.1".parse().unwrap()]));
    resolver.answer(host, Err(io::Error::other("Name does not resolve")));
    assert!(!has_hint());
}

#[test]
fn only_the_answers_of_a_name_server_are_timed() {
    let resolver = Resolver::with(|host| match host {
        "dead.example" => Err(io::ErrorKind::TimedOut.into()),
        _ => Ok(vec!["127.0.0.1".parse().unwrap()]),
    });
    for (name, is_timed) in
        [("web.example:80", true), ("dead.example:80", false), ("nas.local:80", false)]
    {
        let _ = resolver.resolve(&name.parse().unwrap(), within(10_000));
        assert_eq!(resolver.take_lookup_time().is_some(), is_timed, "{name}");
    }
}

#[test]
fn only_an_unanswered_unrelated_name_means_that_nothing_resolves() {
    for (error, expected) in [("Temporary failure", true), ("Name or service not known", false)] {
        let resolver = Resolver::with(move |_| Err(io::Error::other(error))).with_control();
        assert!(!resolver.resolves_nothing());
        resolver.run_control();
        assert_eq!(resolver.resolves_nothing(), expected);
    }
}

#[test]
fn unrelated_names_are_looked_up_one_at_a_time_and_with_pauses() {
    let at = |second: u64| Mono(second * 1_000_000);
    let mut control = Control::default();
    assert!(control.begin_if_due(at(0)) && !control.begin_if_due(at(20)));
    control.finish(true, at(20));
    assert!(!control.begin_if_due(at(24)) && control.begin_if_due(at(25)));
}

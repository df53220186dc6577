//! Tests that an agent ends up with the right configuration, however offers and answers overlap.

use std::path::Path;

use super::*;
use crate::base::units::AddressFilter;
use crate::manager::simulated::{SimLink, SimManager};
use crate::model::{Epoch, Id, Wall};
use crate::net::link::protocol::{EpochRange, Hello, Role, Status};
use crate::sys::clock::simulated as time;
use crate::sys::files::{self, simulated as disk};

/// A manager's session with an agent that the test plays.
struct Fixture {
    _manager: SimManager,
    session: SimLink,
}

impl Fixture {
    /// Connects an agent that has no targets yet and lists `capabilities` in its hello.
    fn connect(capabilities: Option<Capabilities>, verifies: bool) -> Fixture {
        let data = Path::new("/manager");
        let fleet = data.join("fleet.json");
        files::ensure_dir(data).unwrap();
        let text = r#"{"agents":[{"name":"attic","address":"127.0.0.1:1"}],"targets":[]}"#;
        files::replace(&fleet, text.as_bytes()).unwrap();
        let name = "main".parse().unwrap();
        let manager = SimManager::start(data, &name, &fleet, false, u64::MAX).unwrap();

        let name = "attic".parse().unwrap();
        let hello = Hello { role: Role::Agent, id: Id(7), name, instance: Id(8), at: Wall(0) };
        let session = manager.begin(&hello.name, &hello).unwrap();
        lock(&session.link.inner).listed_capabilities = capabilities;

        let mut fixture = Fixture { _manager: manager, session };
        let epochs = vec![EpochRange { epoch: Epoch(1), first: 1, last: 0 }];
        let status = Some(Status { epochs, verifies, ..Status::default() });
        fixture.send(Message::Beat { at: Wall(0), status });
        let first = fixture.next_offer().unwrap();
        fixture.send(Message::Applied(first.revision));
        fixture
    }

    fn send(&mut self, message: Message) {
        self.session.hear(message.line().trim_end().as_bytes()).unwrap();
    }

    fn next_offer(&mut self) -> Option<Offer> {
        self.session.say().lines().find_map(|line| match Message::parse(line.as_bytes()) {
            Ok(Message::Config(offer)) => Some(offer),
            _ => None,
        })
    }

    /// Assigns one target with `"cert": "trusted"`, and returns the resulting offer.
    fn assign(&mut self, name: &str) -> Option<Offer> {
        let text = format!(
            r#"{{"targets":[{{"name":"{name}","address":"h:1","interval_ms":1000,"timeout_ms":500,
            "retries":0,"script":[{{"tls":"h","cert":"trusted"}}]}}]}}"#
        );
        let targets =
            config::parse_agent_config(text.as_bytes(), &AddressFilter::default()).unwrap();
        self.session.link.set_targets(targets);
        self.next_offer()
    }
}

#[test]
fn offers_in_flight_have_rising_counters() {
    let (_time, _disk) = (time::start(1), disk::start());
    let mut fixture = Fixture::connect(None, true);
    let first = fixture.assign("nas").unwrap().revision;
    let second = fixture.assign("cam").unwrap().revision;
    fixture.session.link.leave();
    let last = fixture.next_offer().unwrap().revision;
    assert_eq!([first.counter, second.counter, last.counter], [2, 3, 4]);

    fixture.send(Message::Applied(second));
    assert!(!fixture.session.link.is_stopped());
    fixture.send(Message::Applied(last));
    assert!(fixture.session.link.is_stopped());
}

#[test]
fn an_edit_that_is_undone_in_flight_is_undone_on_the_agent() {
    let (_time, _disk) = (time::start(1), disk::start());
    let mut fixture = Fixture::connect(None, true);
    let original = fixture.assign("nas").unwrap().revision;
    fixture.send(Message::Applied(original.clone()));
    let edit = fixture.assign("cam").unwrap().revision;
    assert_eq!(fixture.assign("nas"), None);

    fixture.send(Message::Applied(edit));
    let undo = fixture.next_offer().unwrap().revision;
    assert_eq!(undo.hash, original.hash);
    fixture.send(Message::Applied(undo));
    assert_eq!(fixture.next_offer(), None);
    assert!(!fixture.session.link.shown().pending);
}

#[test]
fn only_an_overtaken_offer_is_repeated_at_once() {
    for (is_own, behind, is_repeated) in [(true, 0, true), (true, 1, false), (false, 0, false)] {
        let (_time, _disk) = (time::start(1), disk::start());
        let mut fixture = Fixture::connect(None, true);
        let offered = fixture.assign("nas").unwrap().revision;
        let current = Some(Revision {
            owner: if is_own { offered.owner } else { Id(9) },
            counter: offered.counter - behind,
            hash: ContentHash(1),
            ..offered.clone()
        });
        fixture.send(Message::Rejected {
            hash: offered.hash,
            problems: vec!["no".into()],
            current,
        });

        let counter = fixture.next_offer().map(|offer| offer.revision.counter);
        assert_eq!(counter, is_repeated.then_some(offered.counter + 1));
        assert_eq!(fixture.session.link.shown().rejected.is_none(), is_repeated);
    }
}

#[test]
fn the_configuration_follows_the_hello_or_else_the_status() {
    for (capabilities, verifies, is_downgraded) in [
        (Some(Capabilities::default()), false, false),
        (Some(Capabilities::of_older_agent(false)), true, true),
        (None, true, false),
        (None, false, true),
    ] {
        let (_time, _disk) = (time::start(1), disk::start());
        let mut fixture = Fixture::connect(capabilities, verifies);
        let offer = fixture.assign("web").unwrap();
        assert_eq!(offer.text.contains("required"), is_downgraded, "{}", offer.text);
        assert_eq!(offer.revision.hash, protocol::content_hash(&offer.text));
        assert_eq!(fixture.session.link.shown().problems().next().is_some(), is_downgraded);
    }
}

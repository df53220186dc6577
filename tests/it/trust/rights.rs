//! Tests the permissions in a manager's key. A read-only key receives every result but can't change
//! anything.

use tcpmon::model::{Id, Mono};
use tcpmon::net::resolve::Resolver;
use tcpmon::testing::{
    Channel, LocalEndpoint, Message, Offer, Revision, Role, channel, content_hash, parse_file,
};

use super::{INTERVAL, LISTEN, dialled, dials_in, times};
use crate::support::{Site, manager, until};

#[test]
fn a_manager_configures_as_soon_as_its_key_allows_it() {
    let site = Site::new(1);
    site.keygen(&["--rights", "read"]);
    site.keygen(&["--out", "more.key"]);
    site.keygen(&["--agent", "attic"]);
    let more = ["--agent", "attic", "--master", "more.key"];
    site.keygen(&[&more[..], &["--out", "attic-more.key"]].concat());
    let keys = ["--key-file", "attic.key", "--key-file", "attic-more.key"];
    let mut attic = site.agent_with("attic", &[&LISTEN[..], &keys].concat());
    let entry = [dialled("attic", attic.listening(), None)];
    let defaults = format!(r#"{INTERVAL},"key_file":"master.key""#);
    site.fleet_of(&entry, &defaults, 1);
    let mut manager = site.serve(&[]);
    manager.stderr.line("agent attic connected");
    let status = site.reading(&["status", "--json"]);
    assert!(status.contains(r#""pending":false"#), "{status}");
    assert_eq!(times(&mut attic, "configuration"), 0);
    site.rekey("master.key", &["more.key"]);
    manager.stderr.line("its key was removed");
    site.grows("attic", 2);
    // The new key led to exactly one configuration.
    attic.stderr.has_times("configuration", 1);
}

#[test]
fn a_read_only_manager_gets_all_results_and_configures_nothing() {
    let (main, standby) = (Site::new(1), Site::new(1));
    main.keygen(&[]);
    main.keygen(&["--agent", "attic"]);
    standby.keygen(&["--rights", "read"]);
    standby.keygen(&["--agent", "attic"]);
    let theirs = standby.path("attic.key");
    let theirs = theirs.to_str().unwrap();
    standby.fleet_of(&[dials_in("attic", None)], r#""interval":"1s","key_file":"master.key""#, 7);
    let mut reader = standby.serve(&LISTEN);
    let to = reader.listening().to_string();
    let keys = ["--key-file", "attic.key", "--key-file", theirs];
    let args = [&LISTEN[..], &keys, &["--manager", &to]].concat();
    let mut attic = main.agent_with("attic", &args);
    let entry = [dialled("attic", attic.listening(), None)];
    let defaults = format!(r#"{INTERVAL},"key_file":"master.key""#);
    main.fleet_of(&entry, &defaults, 2);
    let mut owner = main.serve(&[]);
    main.grows("attic", 5);
    standby.grows("attic", 5);
    // A change of the standby's fleet file does not reach the agent. A change of the owner's does,
    // and the standby gets the new results.
    standby.fleet_of(&[dials_in("attic", None)], r#""interval":"1s","key_file":"master.key""#, 9);
    reader.stderr.line("changed on disk: loaded");
    main.fleet_of(&entry, &defaults, 3);
    owner.stderr.line("changed on disk: loaded");
    until("the new target at the standby", || {
        let lines = standby.stored().remove("attic")?;
        let found = |line: &String| line.contains(r#""target":"t2""#) && line.contains(r#""ok":"#);
        lines.iter().any(found).then_some(())
    });
    main.audited();
    standby.audited();
    let (ours, theirs) = (main.stored(), standby.stored());
    let (ours, theirs) = (&ours["attic"], &theirs["attic"]);
    let both = ours.len().min(theirs.len());
    assert_eq!(ours[..both], theirs[..both]);
    for line in theirs {
        let foreign = (3..9).any(|n| line.contains(&format!(r#""target":"t{n}""#)));
        assert!(!foreign, "{line}");
    }
    let status = until("the standby's status", || {
        let status = standby.reading(&["status", "--json"]);
        status.contains(r#""connected":true"#).then_some(status)
    });
    assert!(status.contains(r#""pending":false"#), "{status}");
    assert_eq!(times(&mut reader, "rejected"), 0);
    attic.stderr.has_times("of manager main applied", 2);
    attic.stderr.has_times("configuration", 2);
    let mut programs = [&mut attic, &mut owner, &mut reader];
    main.keeps_secrets(&mut programs);
    standby.keeps_secrets(&mut programs);
}

/// The test plays a manager that sends a configuration although its key may only read.
#[test]
fn an_agent_rejects_a_configuration_under_a_read_only_key() {
    let site = Site::new(1);
    site.keygen(&["--rights", "read"]);
    site.keygen(&["--agent", "attic"]);
    let mut attic = site.agent_with("attic", &[&LISTEN[..], &["--key-file", "attic.key"]].concat());
    let at = attic.listening().to_string().parse().unwrap();
    let keys = std::fs::read(site.path("attic.key")).unwrap();
    let keys = parse_file(&keys).unwrap();
    let greet = |number| {
        let me = LocalEndpoint {
            identity: &manager(number),
            role: Role::Manager,
            name: &"eager".parse().unwrap(),
            instance: Id(1),
        };
        let keys = Some(keys.clone());
        channel::dial(&Resolver::default(), &at, keys, &mut 0, &me, &mut |_| {})
    };
    let mut link = greet(1).unwrap();
    let text = r#"{"targets":[]}"#;
    let revision = Revision {
        owner: manager(1).id,
        owner_name: "eager".parse().unwrap(),
        counter: 1,
        hash: content_hash(text),
    };
    let offer = Offer::messages(&revision, true, false, text).next().unwrap();
    link.writer.write(offer.line().as_bytes()).unwrap();
    let problems = loop {
        assert!(link.reader.wait(Mono(u64::MAX), "agent").unwrap());
        match Message::parse(link.reader.line()) {
            Ok(Message::Rejected { problems, current: None, .. }) => break problems,
            Ok(Message::Beat { .. }) => {}
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(problems, ["this manager's key may read results, not configure"]);
    assert_eq!(times(&mut attic, "configuration"), 0);
    // Such managers get at most half of the places.
    let others: Vec<Channel> = (2..=4).map(|number| greet(number).unwrap()).collect();
    let fifth = greet(5).err().unwrap().to_string();
    let why = "the limit of 4 read-only managers is reached";
    assert!(fifth.contains(why), "{fifth}");
    drop(others);
}

//! Checks that a rehearsal with the active rules reproduces the alerts that were actually sent.

use std::time::Duration;

use super::fleet::{Fleet, fleet_path};
use super::wire::Quality;
use crate::base::sort::CompactSort;
use crate::manager::alerts::rehearse;
use crate::manager::fleet_file;
use crate::model::Wall;
use crate::model::alert::{EventKind, Notification, Subject};
use crate::model::maintenance::Span;
use crate::sys::clock::{self, simulated as time};
use crate::sys::files::simulated as disk;

/// Maximum difference between the real and the rehearsed time of a message, in milliseconds. A
/// rehearsal doesn't know delays such as that of the link.
const SKEW_MAX_MS: u64 = 2_500;

/// Returns the messages that a receiver received, and those of a rehearsal of the same period.
fn sent_and_rehearsed(seed: u64, lasts: Duration) -> [Vec<Notification>; 2] {
    let _time = time::start(seed);
    let _disk = disk::start();
    let mut fleet = Fleet::new(seed);
    fleet.history_limit = u64::MAX;
    let delay = Duration::from_millis(1);
    fleet.quality = Some(Quality { delay, bytes_per_s: 10_000_000, doubles: false });
    let end = clock::mono().after(lasts);
    while clock::mono() < end {
        let [rest, lasting] = [(); 2].map(|()| Duration::from_millis(fleet.dice.below(60_000)));
        fleet.run_until(clock::mono().after(rest)).unwrap_or_else(|wrong| panic!("{wrong}"));
        let (agent, later) = (fleet.dice.below(3) as usize, clock::mono().after(lasting));
        match fleet.dice.below(5) {
            0 => fleet.stop_agent(agent, later, false),
            1 => fleet.lose_network(agent, later),
            _ => _ = fleet.flip_target(),
        }
    }
    fleet.run_until(clock::mono().after(Duration::from_mins(1))).expect("a calm end");
    let host = &fleet.managers[0];
    host.enter();
    let until = host.program.as_ref().expect("a manager").now();
    let rules = fleet_file::read(&fleet_path(0)).expect("its fleet file");
    let window = Span { from: until.before(lasts * 2), until };
    let rehearsal = rehearse::run(&host.dir, &rules, &rules, window).expect("a rehearsal");
    [fleet.delivered[0].clone(), rehearsal.receivers[0].current.clone().expect("the receiver")]
}

/// Returns the changes of each target, with the time of their messages. The agents that observed a
/// change are omitted, because another may observe it a millisecond later.
fn changes(messages: &[Notification]) -> Vec<(Subject, EventKind, Wall)> {
    let of = |message: &Notification| {
        let events = message.events.iter();
        events.map(|event| (event.subject.clone(), event.on, message.at)).collect::<Vec<_>>()
    };
    let mut changes: Vec<_> = messages.iter().flat_map(of).collect();
    changes.compact_sort_by(|a, b| a.0.cmp(&b.0));
    changes
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_rehearsal_reproduces_what_was_sent() {
    for seed in 1..=super::scaled(2, 20) {
        let [sent, rehearsed] = sent_and_rehearsed(seed, Duration::from_secs(1_000));
        assert!(sent.len() > 5, "seed {seed}: {sent:#?}");
        let [sent, rehearsed] = [changes(&sent), changes(&rehearsed)];
        assert_eq!(sent.len(), rehearsed.len(), "seed {seed}: {sent:#?}\n{rehearsed:#?}");
        for (sent, rehearsed) in sent.iter().zip(&rehearsed) {
            let apart = sent.2.0.abs_diff(rehearsed.2.0);
            let is_same = (&sent.0, sent.1) == (&rehearsed.0, rehearsed.1);
            assert!(is_same && apart <= SKEW_MAX_MS, "seed {seed}: {sent:?}, {rehearsed:?}");
        }
    }
}

//! Checks that a target that fails at random gets its all-clear only when that is over.

use std::ops::Range;

use super::site::{Outcome, Site};
use super::world::{Object, World, second};
use crate::model::Mono;
use crate::model::alert::{AlertEvent, Condition};
use crate::sim::{scaled, setting};
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::files::simulated as disk;

const PAGER: &str =
    r#",{"name":"pager","body":"pagerduty","webhook":"http://pager/v2/enqueue?routing_key=k"}"#;
const TROUBLE_S: Range<u64> = 100..2500;
/// In every other run, the target fails completely a while later, but before its warning has ended.
const TOTAL_FAILURE_S: Range<u64> = 3400..3800;
/// How long a total failure may take to be announced: three minutes, its confirmation and `group_wait`.
const ANNOUNCED_WITHIN_S: u64 = 240;
const END_S: u64 = TOTAL_FAILURE_S.end + 3800;

/// Returns the events for the pager, or else those for people.
fn events(outcome: &Outcome, is_pager: bool) -> Vec<&(Mono, AlertEvent)> {
    outcome.alerts.iter().filter(|(_, event)| event.labels.is_some() == is_pager).collect()
}

/// Checks the messages about a device to which `add_trouble` gives its faults.
fn check(add_trouble: fn(&mut World, Object, &mut SeededRng)) {
    let first = setting("TCPMON_SEED", 1);
    for seed in first..first + setting("TCPMON_SEEDS", scaled(8, 200)) {
        let _time = time::start(seed);
        let _disk = disk::start();
        let mut world = World::office(Vec::new());
        world.servers.clear();
        world.additions.receivers = PAGER;
        let device = world.add_device("device", "");
        add_trouble(&mut world, device, &mut SeededRng::new(seed));
        let fails_totally = seed % 2 == 0;
        if fails_totally {
            world.add_fault(device, TOTAL_FAILURE_S);
            world.all_wrong_from = Some(second(TOTAL_FAILURE_S.start));
        }
        let outcome = Site::new(&world, seed).run_for(END_S);
        let context = format!("seed {seed}\n{}", super::alerts::describe(&outcome));
        if setting("TCPMON_TELL", 0) > 0 {
            println!("{context}");
        }

        check_all_clear(&events(&outcome, false), &context);
        for events in [events(&outcome, false), events(&outcome, true)] {
            assert!(events.last().is_some_and(|(_, last)| last.is.is_fine()), "{context}");
            let from_s = TOTAL_FAILURE_S.start;
            let due = second(from_s)..second(from_s + ANNOUNCED_WITHIN_S);
            let is_woken = events.iter().any(|(at, it)| due.contains(at) && it.urgency().wakes());
            assert_eq!(is_woken, fails_totally, "{context}");
        }
    }
}

/// Checks that people are told once that the device is unstable, and that only the last event denies it.
fn check_all_clear(events: &[&(Mono, AlertEvent)], context: &str) {
    let warned = events.iter().position(|(_, event)| event.text.contains("unstable"));
    let Some([_, between @ .., (cleared_at, all_clear)]) = warned.map(|index| &events[index..])
    else {
        panic!("the warning or its all-clear is missing: {context}");
    };
    for (_, event) in between {
        let conditions = [event.was.condition, event.is.condition];
        let is_qualified = event.text.contains("still unstable")
            && conditions == [Condition::Down, Condition::Fine];
        assert!(event.urgency().wakes() || is_qualified, "{}: {context}", event.text);
    }
    assert_eq!(all_clear.was.condition, Condition::Flapping, "{context}");
    assert!(*cleared_at > second(TROUBLE_S.end + 3000), "{context}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn random_drop_outs_have_one_warning() {
    check(|world, device, dice| {
        let mut from_s = TROUBLE_S.start;
        while from_s < TROUBLE_S.end {
            let length_s = if dice.once_in(5) { 30 + dice.below(70) } else { 10 + dice.below(20) };
            world.add_fault(device, from_s..from_s + length_s);
            from_s += length_s + 30 + dice.below(200);
        }
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn random_wrong_answers_have_one_warning() {
    check(|world, device, dice| {
        world.wrong_answers.insert(device, 20 + dice.below(51));
        world.add_fault(device, TROUBLE_S);
    });
}

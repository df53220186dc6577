//! Checks that a target that fails at random gets one warning, and its all-clear only when that is over.

use std::ops::Range;

use super::check::wall;
use super::site::{Outcome, Site};
use super::world::{Hop, Loss, Object, World, second};
use crate::model::alert::{AlertEvent, Condition, Subject};
use crate::model::{FailureKind, Mono};
use crate::sim::{scaled, setting};
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::files::simulated as disk;

const DEVICE: Object = Object::Device(0);
const WEBSITE: Object = Object::Hoster(0);
/// A broken server returns an error page, hangs, or resets the connection.
const BREAKAGES: [Option<FailureKind>; 3] =
    [None, Some(FailureKind::Timeout), Some(FailureKind::Reset)];
const PAGER: &str =
    r#",{"name":"pager","body":"pagerduty","webhook":"http://pager/v2/enqueue?routing_key=k"}"#;
const BRANCHES: &str = r#","groups":[{"name":"north","agents":["site"]},
    {"name":"south","agents":["witness"]},{"name":"west","agents":["second-witness"]}]"#;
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

fn seeds() -> Range<u64> {
    let first = setting("TCPMON_SEED", 1);
    first..first + setting("TCPMON_SEEDS", scaled(8, 200))
}

/// Checks the messages about the `server` of an office, to which `add_trouble` gives its faults.
fn check(server: Object, add_trouble: impl Fn(&mut World, &mut SeededRng)) {
    for seed in seeds() {
        let _time = time::start(seed);
        let _disk = disk::start();
        let mut world = World::office(Vec::new());
        world.servers.retain(|it| it.object == server);
        world.additions.receivers = PAGER;
        add_trouble(&mut world, &mut SeededRng::new(seed));
        let fails_totally = seed % 2 == 0;
        if fails_totally {
            world.add_fault(server, TOTAL_FAILURE_S);
            world.all_wrong_from = Some(second(TOTAL_FAILURE_S.start));
        }
        let outcome = Site::new(&world, seed).run_for(END_S);
        let context = format!("seed {seed}\n{}", super::alerts::describe(&outcome));
        if setting("TCPMON_TELL", 0) > 0 {
            println!("{context}");
        }

        let mut subjects = outcome.alerts.iter().map(|(_, event)| &event.subject);
        assert!(subjects.all(|subject| matches!(subject, Subject::Target(_))), "{context}");
        check_all_clear(&events(&outcome, false), &context);
        if !world.wrong_answers.is_empty() {
            check_streaks(&events(&outcome, false), &context);
        }
        for events in [events(&outcome, false), events(&outcome, true)] {
            assert!(events.last().is_some_and(|(_, last)| last.is.is_fine()), "{context}");
            let from_s = TOTAL_FAILURE_S.start;
            let due = second(from_s)..second(from_s + ANNOUNCED_WITHIN_S);
            let is_woken = events.iter().any(|(at, it)| due.contains(at) && it.urgency().wakes());
            assert_eq!(is_woken, fails_totally, "{context}");
        }
    }
}

/// Checks that people are told once that the target is unstable, and that only the last event denies it.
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

/// Checks that after the warning, only wrong answers that began three minutes ago wake people.
fn check_streaks(events: &[&(Mono, AlertEvent)], context: &str) {
    let warned = events.iter().skip_while(|(_, event)| !event.text.contains("unstable"));
    for (at, event) in warned.filter(|(_, event)| event.urgency().wakes()) {
        let age = wall(*at).since(event.is.since);
        assert!(age.as_secs() >= 180, "{}: {context}", event.text);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn random_drop_outs_have_one_warning() {
    check(DEVICE, |world, dice| {
        let mut from_s = TROUBLE_S.start;
        while from_s < TROUBLE_S.end {
            let length_s = if dice.once_in(5) { 30 + dice.below(70) } else { 10 + dice.below(20) };
            world.add_fault(DEVICE, from_s..from_s + length_s);
            from_s += length_s + 30 + dice.below(200);
        }
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn random_wrong_answers_have_one_warning() {
    for breakage in BREAKAGES {
        check(DEVICE, |world, dice| {
            world.breakage = breakage;
            world.wrong_answers.insert(DEVICE, 20 + dice.below(51));
            world.add_fault(DEVICE, TROUBLE_S);
        });
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn random_wrong_answers_at_three_sites_blame_none_of_them() {
    for breakage in BREAKAGES {
        check(WEBSITE, |world, dice| {
            world.has_witness = true;
            world.has_second_witness = true;
            world.additions.fleet_keys = BRANCHES;
            world.breakage = breakage;
            // With a higher share, a site may have no success for three minutes, which is a loss.
            world.wrong_answers.insert(WEBSITE, 20 + dice.below(31));
            world.add_fault(WEBSITE, TROUBLE_S);
        });
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn requests_that_a_lossy_line_stalls_are_no_wrong_answers() {
    for seed in seeds() {
        let _time = time::start(seed);
        let _disk = disk::start();
        let mut world = World::office(Vec::new());
        world.servers.retain(|it| matches!(it.object, Object::Hoster(_)));
        world.impaired = second(TROUBLE_S.start)..second(TROUBLE_S.end);
        world.loss = Some(Loss { percent: 30 + SeededRng::new(seed).below(21), hop: Hop::Line });
        world.sends_requests = true;
        let outcome = Site::new(&world, seed).run_for(TROUBLE_S.end);
        let messages = super::alerts::describe(&outcome);
        assert!(!messages.contains("wrong answer"), "seed {seed}\n{messages}");
    }
}

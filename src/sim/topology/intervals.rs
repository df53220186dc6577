//! Checks that a longer interval delays news, but blames nobody else.
//!
//! Each situation has devices whose failure has an excuse, and one that stays dead. Some of them give wrong
//! answers, so the agent is as slow to notice their return as an older agent is for any device.

use std::collections::BTreeSet;

use super::site::Site;
use super::world::{Object, World, second};
use crate::model::alert::Subject;
use crate::sim::{scaled, setting};
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::files::simulated as disk;

const INTERVALS_S: [u64; 3] = [10, 60, 300];
const DEAD: &str = "dead";
const FOR_EVER_S: u64 = 1_000_000;
/// The simulated clock starts at 16:00.
const WINDOW: &str = r#","maintenance":[{"targets":["*"],"weekly":"Mon-Sun 16:00-16:15"}]"#;
const WINDOW_END_S: u64 = 900;
/// A camera answers up to this long after its switch.
const START_MAX_S: u64 = 110;
/// A dead device has to be announced this soon after the return of its switch.
const DUE_S: u64 = 300;
/// A healthy device could still be blamed this long after the dead one.
const AFTERMATH_S: u64 = 600;
const BEHIND_SWITCH: &str = r#","depends_on":["switch"]"#;

/// Adds devices and faults to a world, and returns the second by which every lasting outage is announced.
type Situation = fn(&mut World, &mut SeededRng) -> u64;

/// Adds four devices with these `keys`. Their names, and so the phases of their probes, are random.
fn add_devices(world: &mut World, dice: &mut SeededRng, keys: &'static str) -> Vec<Object> {
    let mut devices = Vec::new();
    for number in 0..4 {
        let device = world.add_device(&format!("device{number}-{}", dice.below(1000)), keys);
        if number % 2 == 1 {
            world.wrong_answers.insert(device, 100);
        }
        devices.push(device);
    }
    devices
}

fn add_dead_device(world: &mut World, from_s: u64, keys: &'static str) {
    let device = world.add_device(DEAD, keys);
    world.add_fault(device, from_s..FOR_EVER_S);
}

/// Checks that the `lasting` outages wake people at each interval, and that no other target is named, apart
/// from those with a `brief` outage, which a long interval may miss.
fn check(situation: Situation, lasting: &[&str], brief: &[&str]) {
    let first = setting("TCPMON_SEED", 1);
    for seed in first..first + setting("TCPMON_SEEDS", scaled(6, 200)) {
        for interval_s in INTERVALS_S {
            let _time = time::start(seed);
            let _disk = disk::start();
            let mut world = World::office(Vec::new());
            world.interval_s = interval_s;
            let due_s = situation(&mut world, &mut SeededRng::new(seed));
            let outcome = Site::new(&world, seed).run_for(due_s + AFTERMATH_S);
            let context = format!("seed {seed}\n{world}{}", super::describe(&outcome));

            let mut urgent = BTreeSet::new();
            for (at, event) in &outcome.alerts {
                assert!(!matches!(event.subject, Subject::Coverage(_)), "{context}");
                let Subject::Target(name) = &event.subject else { continue };
                let name = name.as_str();
                assert!(lasting.contains(&name) || brief.contains(&name), "{name}: {context}");
                if event.urgency().wakes() && *at <= second(due_s) {
                    urgent.insert(name);
                }
            }
            assert!(lasting.iter().all(|name| urgent.contains(name)), "{context}");
        }
    }
}

/// The `part` of the site fails, and its devices take up to 100 s longer to return than its network.
fn restart(world: &mut World, dice: &mut SeededRng, part: Object) -> u64 {
    let from_s = 100 + dice.below(300);
    let back_s = from_s + 50 + dice.below(300);
    let network_s = back_s + dice.below(40);
    world.add_fault(part, from_s..back_s);
    world.add_fault(Object::Switch, from_s..network_s);
    for device in add_devices(world, dice, "") {
        world.add_fault(device, from_s..back_s + dice.below(100));
    }
    add_dead_device(world, from_s, "");
    network_s + 600
}

/// A switch fails for `length_s`, and its devices start after it. Returns the second at which the switch is back.
fn switch_fails(world: &mut World, dice: &mut SeededRng, length_s: u64) -> u64 {
    let from_s = 100 + dice.below(300);
    let switch = world.add_device("switch", "");
    world.add_fault(switch, from_s..from_s + length_s);
    for device in add_devices(world, dice, BEHIND_SWITCH) {
        world.add_fault(device, from_s..from_s + length_s + dice.below(START_MAX_S + 1));
    }
    add_dead_device(world, from_s, BEHIND_SWITCH);
    from_s + length_s
}

/// Returns when a dead device is due after an outage of its switch that a long interval may not confirm. The
/// device's own failure takes up to an interval to be seen, and so does the switch's next answer.
fn due_after_brief_outage(world: &World, back_s: u64) -> u64 {
    let unseen_s = if world.interval_s > 60 { 2 * world.interval_s } else { 0 };
    back_s + unseen_s + DUE_S
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn devices_may_take_time_to_start_after_a_power_cut() {
    check(|world, dice| restart(world, dice, Object::Power), &[DEAD], &[]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn devices_that_start_after_their_switch_have_the_same_time() {
    let situation: Situation = |world, dice| {
        let back_s = 200 + dice.below(300);
        world.add_fault(Object::Power, 100..back_s);
        let switch = world.add_device("switch", "");
        world.add_fault(switch, 100..back_s + 45);
        for device in add_devices(world, dice, BEHIND_SWITCH) {
            world.add_fault(device, 100..back_s + 45 + dice.below(START_MAX_S + 1));
        }
        add_dead_device(world, 100, BEHIND_SWITCH);
        due_after_brief_outage(world, back_s + 45)
    };
    check(situation, &[DEAD], &[]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn devices_may_take_time_to_return_after_a_reboot_of_the_router() {
    check(|world, dice| restart(world, dice, Object::Switch), &[DEAD], &[]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn devices_may_return_just_before_the_end_of_maintenance() {
    let situation: Situation = |world, dice| {
        world.additions.fleet_keys = WINDOW;
        for device in add_devices(world, dice, "") {
            world.add_fault(device, 100 + dice.below(500)..WINDOW_END_S - 1 - dice.below(90));
        }
        add_dead_device(world, 100, "");
        WINDOW_END_S + 480
    };
    check(situation, &[DEAD], &[]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_dead_switch_is_blamed_for_its_devices() {
    check(|world, dice| switch_fails(world, dice, 600) + DUE_S, &["switch", DEAD], &[]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_switch_that_fails_between_its_probes_gets_no_device_blamed() {
    let situation: Situation = |world, dice| {
        // At an interval of a minute, an outage that no probe has seen gives devices no time.
        let shortest_s = if world.interval_s == 60 { 60 } else { 40 };
        let length_s = shortest_s + dice.below(400);
        let back_s = switch_fails(world, dice, length_s);
        due_after_brief_outage(world, back_s)
    };
    check(situation, &[DEAD], &["switch"]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn services_may_stop_before_their_server_during_its_maintenance() {
    let situation: Situation = |world, dice| {
        world.additions.fleet_keys =
            r#","maintenance":[{"targets":["switch"],"weekly":"Mon-Sun 16:00-18:00"}]"#;
        let from_s = 200 + dice.below(300);
        let back_s = from_s + 60 + dice.below(600);
        let server = world.add_device("switch", "");
        world.add_fault(server, from_s..back_s);
        for service in add_devices(world, dice, BEHIND_SWITCH) {
            world.add_fault(service, from_s - dice.below(91)..back_s + dice.below(START_MAX_S + 1));
        }
        add_dead_device(world, from_s, BEHIND_SWITCH);
        due_after_brief_outage(world, back_s)
    };
    check(situation, &[DEAD], &[]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_reboot_stays_below_outage_after() {
    let situation: Situation = |world, dice| {
        let keys = r#","outage_after":"3m""#;
        for device in add_devices(world, dice, keys) {
            let from_s = 100 + dice.below(300);
            world.add_fault(device, from_s..from_s + 140 + dice.below(25));
        }
        add_dead_device(world, 100, keys);
        1080
    };
    check(situation, &[DEAD], &[]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_cut_of_the_line_gets_no_server_blamed() {
    let situation: Situation = |world, dice| {
        let from_s = 100 + dice.below(300);
        let until_s = from_s + 40 + dice.below(600);
        world.add_fault(Object::Line, from_s..until_s);
        world.add_fault(Object::Hoster(0), from_s + 30..FOR_EVER_S);
        until_s + 720
    };
    check(situation, &["shop"], &[]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_dead_target_is_announced_even_if_it_is_only_probed_during_maintenance() {
    let situation: Situation = |world, _| {
        world.additions.fleet_keys = WINDOW;
        add_dead_device(world, 0, r#","interval":"1d","retry_interval":"1d","down_after":1"#);
        WINDOW_END_S + 400
    };
    check(situation, &[DEAD], &[]);
}

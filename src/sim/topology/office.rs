//! The ordinary events of a small office, with realistic boot times. Unlike for random faults, the
//! exact incidents and the number of messages are known.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::restarts::outages;
use super::site::Site;
use super::world::Object::{self, Device, Hoster, Line, Manager, Power, Router, Switch};
use super::world::{Fault, Hop, Loss, ManagerAt, World, second};
use crate::base::html::Html;
use crate::base::units::format_spaced_length;
use crate::model::millis;
use crate::sim::{sample, scaled};
use crate::sys::clock::simulated::{self as time, SeededRng};
use crate::sys::files::simulated as disk;

const TILL: Object = Device(0);
const PRINTER: Object = Device(1);
/// How far an incident's length may be off: one probe interval at each end.
const TOLERANCE: Duration = Duration::from_secs(20);

/// Checks that `faults`, whose times are in seconds, give exactly these `incidents`, each with its culprit
/// and its seconds, and this number of `messages`. Each seed shifts the faults against the probes.
fn check(faults: &[(Object, Range<u64>)], incidents: &[(&str, u64)], messages: usize) {
    for seed in 1..=scaled(2, 100) {
        let _time = time::start(seed);
        let _disk = disk::start();
        let shift = Duration::from_millis(60_000 + SeededRng::new(seed).below(10_000));
        let faults = faults.iter().map(|(object, seconds)| Fault {
            object: *object,
            from: second(seconds.start).after(shift),
            until: second(seconds.end).after(shift),
        });
        let world = World::office(faults.collect());
        let outcome = Site::new(&world, seed).run();
        let context = format!("seed {seed}\n{world}{}", super::describe(&outcome));

        let found = outages(&outcome.report);
        assert_eq!(found.len(), incidents.len(), "{context}");
        for ((culprit, span), &(expected, seconds)) in found.iter().zip(incidents) {
            let error = span.until.since(span.from).abs_diff(Duration::from_secs(seconds));
            assert!(culprit == expected && error <= TOLERANCE, "{context}");
        }
        let sent_at: BTreeSet<_> = outcome.alerts.iter().map(|(at, _)| at).collect();
        assert_eq!(sent_at.len(), messages, "{context}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_reboot_of_the_router_includes_the_return_of_the_line() {
    check(&[(Switch, 0..45), (Line, 0..100)], &[("lan", 100)], 2);
    check(&[(Router, 0..45), (Line, 0..100)], &[("line", 100)], 2);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_power_cut_includes_the_start_of_the_network() {
    check(&[(Power, 0..120), (Switch, 0..160), (Line, 0..220)], &[("host", 220)], 2);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_line_that_stays_dead_after_a_reboot_has_its_own_outage() {
    check(&[(Switch, 0..45), (Line, 0..300)], &[("lan", 45), ("line", 255)], 2);
    check(&[(Power, 0..120), (Line, 0..360)], &[("host", 120), ("line", 240)], 2);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_line_that_failed_before_a_reboot_keeps_its_outage() {
    check(&[(Line, 0..240), (Switch, 120..180)], &[("line", 120), ("lan", 60), ("line", 60)], 2);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_lan_that_failed_before_a_reboot_keeps_its_outage() {
    check(&[(Switch, 0..240), (Power, 90..150)], &[("lan", 90), ("host", 60), ("lan", 90)], 2);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_cut_while_the_manager_is_stopped_blames_no_website() {
    check(&[(Manager, 0..240), (Line, 30..180)], &[("line", 150)], 1);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_device_is_announced_only_if_it_fails_to_start_after_a_power_cut() {
    let with_till = |until| [(Power, 0..120), (Switch, 0..150), (Line, 0..200), (TILL, 0..until)];
    check(&with_till(280), &[("host", 200), ("till", 130)], 2);
    check(&with_till(480), &[("host", 200), ("till", 330)], 4);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_report_says_which_devices_were_only_starting() {
    for (seconds, is_starting) in sample([(60..240, true), (60..480, false), (400..480, false)]) {
        let (_time, _disk) = (time::start(1), disk::start());
        let faults = [(Power, 60..180), (TILL, seconds)].map(|(object, seconds)| Fault {
            object,
            from: second(seconds.start),
            until: second(seconds.end),
        });
        let text = Site::new(&World::office(faults.into()), 1).run().report.text(usize::MAX);
        assert_eq!(text.contains("while the site was starting up"), is_starting, "{text}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_target_that_is_down_throughout_a_cut_has_one_outage() {
    check(&[(Hoster(0), 0..400), (Line, 120..220)], &[("line", 100), ("shop", 400)], 4);
    check(&[(PRINTER, 0..400), (Switch, 120..220)], &[("lan", 100), ("printer", 400)], 4);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn three_drops_cause_an_alert_its_recovery_and_one_notice() {
    check(&[(Line, 0..50), (Line, 115..165), (Line, 230..280)], &[("line", 50); 3], 3);
}

#[test]
fn poor_time_counts_at_a_site_that_has_no_public_address_to_measure_its_line_with() {
    let (_time, _disk) = (time::start(1), disk::start());
    let mut world = World::office(Vec::new());
    world.servers.clear();
    world.hosters = 0;
    world.manager = ManagerAt::Vpn;
    world.loss = Some(Loss { percent: 35, hop: Hop::Core });
    let outcome = Site::new(&world, 1).run_until_all_clear();

    let [period] = outcome.report.sites[0].bands().degraded[..] else {
        panic!("{}", super::describe(&outcome));
    };
    let length = format_spaced_length(millis(period.length()));
    let (_, recovery) = outcome.all_alerts().last().unwrap();
    assert!(recovery.text.contains(&format!("was poor for {length},")), "{}", recovery.text);
    let page = outcome.report.html(Html::default());
    assert!(page.contains(&format!("poor once ({length})")), "{page}");
}

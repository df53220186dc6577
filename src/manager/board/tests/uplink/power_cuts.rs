//! Plays power cuts at the manager's own site, after which its host is up before the router.

use super::repeats::events;
use super::transcripts::Estate;
use super::*;
use crate::base::units::{format_spaced_length, millis};
use crate::manager::evaluate::site::SiteCause;
use crate::sim::runs;
use crate::sys::clock::simulated::SeededRng;

const FLEET: &str = r#"{"local":true,"defaults":{"interval":"10s"},
    "targets":["nas 10.3.0.7:80","www 203.0.113.10:22"],
    "alerts":[{"name":"phone","run":["a"]}]}"#;

/// Returns a script in which the power fails in second 310.
fn power_cut(boots_at: u64, router_at: u64, line_at: u64) -> String {
    format!(
        "local off 310-{boots_at}, manager stopped 310-{boots_at}, \
         local lan {boots_at}-{router_at}, local cut {router_at}-{line_at}"
    )
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_power_cut_is_told_once_with_its_whole_length_even_after_a_drop() {
    for seed in 1..=runs(40) {
        let mut dice = SeededRng::new(seed);
        let boots_at = 340 + 2 * dice.below(60);
        let router_at = boots_at + 14 + 2 * dice.below(30);
        let lone = power_cut(boots_at, router_at, router_at + 14 + 2 * dice.below(20));
        let after_drop = format!("local cut 100-{}, {lone}", 144 + 2 * dice.below(50));
        for (interval, script) in [("10s", &lone), ("10s", &after_drop), ("5m", &after_drop)] {
            let estate = Estate::play(&FLEET.replace("10s", interval), script);
            let context = format!("{interval}: {script}\n{}", estate.transcript);
            let outages = &estate.board.site_timeline(&name("local")).unwrap().outages;
            let (cut, earlier) = outages.split_last().unwrap();
            assert_eq!(cut.cause, SiteCause::Host, "{context}");
            let drops = earlier.iter().filter(|outage| outage.is_of_line()).count();
            assert_eq!(drops, usize::from(*script == after_drop), "{context}");

            let mut told = events(&estate, "phone");
            told.retain(|(sent_at, _)| *sent_at > at(310));
            let [(_, event)] = told[..] else { panic!("{context}") };
            let words = format!(
                ": power cut or reboot; the manager's host was off or rebooting for {};",
                format_spaced_length(millis(cut.length()))
            );
            assert!(event.text.contains(&words) && !event.urgency().wakes(), "{context}");
        }
    }
}

#[test]
fn a_line_that_stays_dead_after_a_drop_and_a_power_cut_is_urgent() {
    let estate = Estate::play(FLEET, &format!("local cut 100-150, {}", power_cut(390, 420, 900)));
    let alert = events(&estate, "phone").into_iter().rfind(|(_, event)| event.urgency().wakes());
    let is_prompt = alert.is_some_and(|(sent_at, _)| (at(420)..=at(610)).contains(&sent_at));
    assert!(is_prompt, "{}", estate.transcript);
}

#[test]
fn cuts_without_a_power_cut_count_before_their_records_have_all_arrived() {
    let fleet = r#"{"local":true,"defaults":{"interval":"10s"},"agents":[{"name":"cabin","dials_in":true}],
        "targets":["nas 10.3.0.7:80","tv 10.3.0.8:80","cam 10.3.0.9:80","till 10.3.0.10:80","pc 10.3.0.11:80"],
        "alerts":[{"name":"phone","run":["a"]}]}"#;
    let transcript =
        Estate::play(fleet, "cabin cut 100-160+220-280, cabin trickle 100-300").transcript;
    let (_, afterwards) = transcript.split_once("cabin is unstable").expect(&transcript);
    assert!(afterwards.contains("agent cabin has caught up"), "{transcript}");
}

//! Plays good news, relapses and slow returns at three branches that share a VPN's hub.

use super::repeats::{check_promise, events, hub, site};
use super::transcripts::Estate;
use super::*;
use crate::model::alert::Notification;
use crate::model::stats::Spans;
use crate::sim::promise::{self, Watched};
use crate::sim::runs;
use crate::sys::clock::simulated::SeededRng;

const FLEET: &str = r#"{"local":true,"defaults":{"interval":"10s","slow":"200ms"},
    "agents":[{"name":"north","dials_in":true},{"name":"south","dials_in":true},{"name":"west","dials_in":true}],
    "groups":[{"name":"north","agents":["north"]},{"name":"south","agents":["south"]},{"name":"west","agents":["west"]}],
    "targets":[{"name":"erp","address":"10.3.0.7:80","agents":["local"],"outage_after":"3m"},
               {"name":"till","address":"10.4.0.7:80","agents":["north"]},
               {"name":"hub","address":"10.9.0.1:80","agents":["local","north","south","west"]}],
    "alerts":[{"name":"phone","run":["a"]},
              {"name":"pager","body":"pagerduty","webhook":"http://pager/v2/enqueue?routing_key=k"}]}"#;

/// Checks the states that the phone and the pager are sent in each script. Urgent ones end with `!`.
fn assert_states(scripts: &[(&str, &str, &str)]) {
    let mut wrong = String::new();
    for (script, phone, pager) in scripts {
        let estate = Estate::play(FLEET, script);
        let told = ["phone", "pager"].map(|receiver| {
            let states = events(&estate, receiver).into_iter().map(|(_, event)| {
                format!("{}{}", event.state_name(), if event.urgency().wakes() { "!" } else { "" })
            });
            Vec::from_iter(states).join(", ")
        });
        if told != [*phone, *pager] {
            wrong += &format!("{script}: {told:?}\n{}", estate.transcript);
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn the_return_of_one_tunnel_wakes_nobody() {
    assert_states(&[
        (
            "hub@north down 100-700, hub@south down 100-400, manager stopped 500-504",
            "partly up!, partly up, up",
            "partly up!, up",
        ),
        (
            "set agent:north urgent=false 0, hub@north down 100-700, hub@south down 100-400",
            "partly up!, partly up, up",
            "partly up!, up, partly up, up",
        ),
    ]);
}

#[test]
fn a_tunnel_that_works_is_not_called_unreachable() {
    let estate =
        Estate::play(FLEET, "hub@north down 100-200+230-330, hub@south down 100-450, end 1000");
    let told = estate.messages.iter().filter(|it| it.alert.as_str() == "phone" && it.at > at(450));
    let subjects =
        ["hub reachable, but still unstable from north", "hub reachable again from north, south"];
    assert_eq!(Vec::from_iter(told.map(Notification::subject)), subjects, "{}", estate.transcript);
    assert!(
        estate.transcript.contains("unreachable for 3 min 20 s from north"),
        "{}",
        estate.transcript
    );
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn an_outage_lasts_until_each_site_is_back_or_has_its_own_alert() {
    for (more, up_at) in [
        ("hub@west down 100-400", 440),
        ("hub@west down 100-480", 510),
        ("hub@west down 100-800", 550),
        ("hub@west down 100-800, set agent:west urgent=false 0", 440),
        ("hub@west down 100-800, group:west muted 300-800", 440),
    ] {
        let estate =
            Estate::play(FLEET, &format!("hub@north down 100-400, hub@south down 100-400, {more}"));
        let recovery = events(&estate, "pager").into_iter().find(|(_, it)| it.is.is_fine());
        assert_eq!(recovery.map(|(at, _)| at), Some(at(up_at)), "{more}\n{}", estate.transcript);
    }
}

#[test]
fn a_short_outage_does_not_make_good_news_urgent() {
    for outage in ["400-430", "410-440"] {
        let estate = Estate::play(FLEET, &format!("erp down 100-400, till down {outage}, end 700"));
        let told = events(&estate, "pager").into_iter().map(|(_, it)| it.subject.name().as_str());
        assert_eq!(Vec::from_iter(told), ["erp", "erp"], "{}", estate.transcript);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn good_news_neither_delays_nor_hastens_an_outage() {
    let told_at = |script: &str| {
        let estate = Estate::play(FLEET, script);
        let mut told = events(&estate, "pager").into_iter();
        told.find(|(_, it)| it.subject.name().as_str() == "till").unwrap().0
    };
    for from in [410, 420, 430] {
        let alone = format!("till down {from}-600");
        assert_eq!(told_at(&format!("erp down 100-400, {alone}")), told_at(&alone), "{from}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_warning_that_follows_an_outage_resolves_its_incident() {
    assert_states(&[
        ("till down 100-300, till slow 300-500", "down!, slow, up", "down!, up, slow, up"),
        ("till down 100-300, till slow 300-500, till muted 200-900", "down!, up", "down!, up"),
        (
            "west cut 100-300, west full 200-500",
            "away!, trouble, connected",
            "away!, connected, trouble, connected",
        ),
    ]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_relapse_that_lasts_gets_one_reminder() {
    assert_states(&[
        ("erp down 100-200+260-380+680-900, end 1500", "down!, up", "down!, up"),
        (
            "erp down 100-200+260-380+680-4000, manager stopped 800-804/600",
            "down!, down!",
            "down!, down!",
        ),
        (
            "west cut 100-200+300-550+800-2000, manager stopped 1500-1504",
            "away!, connected, away!, away!",
            "away!, connected, away!, away!",
        ),
        // Good news about another site doesn't stand in for the reminder.
        (
            "hub@north down 100-200+230-330+600-1200, hub@south down 190-650",
            "partly up!, partly up, partly up!",
            "partly up!, partly up!",
        ),
    ]);
}

#[test]
fn a_series_is_summed_up_with_its_downtime_and_its_period() {
    let estate = Estate::play(FLEET, "erp down 100-200+260-380+680-1000, end 1600");
    let [_, (_, reminder), (_, recovery)] = events(&estate, "phone")[..] else {
        panic!("{}", estate.transcript)
    };
    assert!(reminder.is_reminder && reminder.text.contains("the latest outage has lasted 4 min"));
    assert!(recovery.text.contains("after 9 min of downtime within 15 min;"), "{}", recovery.text);
    assert_eq!(recovery.counted().as_secs(), 900);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn slow_returns_after_blinks_of_the_line_add_up() {
    for (lost_s, period_s) in [(90, 130), (60, 100), (110, 190)] {
        let when = format!("100-{}/{period_s}", 116 + lost_s);
        let script = format!(
            "north tunnelled 0-1500, north cut 100-116/{period_s}, hub@north down {when}, till down {when}"
        );
        let estate = Estate::play(FLEET, &script);
        check_promise(&estate, ("hub@north", &["down"]), &hub(), &[site("north")]);
        check_promise(
            &estate,
            ("till", &["down"]),
            &[Subject::Target(name("till"))],
            &[site("north")],
        );
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn tunnels_that_return_in_any_order_keep_the_promise_about_good_news() {
    let tunnels = ["hub@north", "hub@south", "hub@west"];
    for seed in 1..=runs(40) {
        let mut dice = SeededRng::new(seed);
        let steps = tunnels.map(|tunnel| {
            let earlier = if dice.once_in(3) { "100-200+230-330+" } else { "" };
            format!("{tunnel} down {earlier}400-{}", 500 + 2 * dice.below(300))
        });
        let script = steps.join(", ") + ", end 2000";
        let estate = Estate::play(FLEET, &script);
        let outages = tunnels.map(|tunnel| Vec::from(estate.periods(tunnel, &["down"])));
        let watched =
            Watched { outages: &Spans::new(outages.concat()), subjects: &hub(), causes: &[] };
        for receiver in ["phone", "pager"] {
            let checked = promise::check_good_news(&watched, &events(&estate, receiver));
            assert_eq!(checked, Ok(()), "{script}\n{}", estate.transcript);
        }
    }
}

#[test]
fn a_tunnel_is_announced_as_back_while_another_lost_site_is_away() {
    let estate =
        Estate::play(FLEET, "hub@north down 100-900, hub@south down 100-600, north off 400-900");
    let mut told = events(&estate, "phone").into_iter();
    let news = told.find(|(_, event)| event.text.contains("reachable again from south"));
    assert!(
        news.is_some_and(|(sent, event)| sent < at(700) && !event.urgency().wakes()),
        "{}",
        estate.transcript
    );
}

#[test]
fn a_site_with_repeated_cuts_needs_attention_for_its_line() {
    let estate = Estate::play(FLEET, "west cut 100-150+300-350");
    let agents = estate.board.snapshot(at(500)).agents;
    let west = agents.iter().find(|agent| agent.name == name("west")).unwrap();
    assert!(west.needs_attention());
    assert_eq!(west.instability.and_then(|it| it.part).map(|part| part.as_str()), Some("line"));
}

#[test]
fn a_rehearsal_does_not_skip_the_reminder_about_a_site() {
    // The last cut recurs without a pause, so it outlasts the run.
    let Estate { board, .. } = Estate::play(FLEET, "west cut 100-200+300-550, west cut 800-810/10");
    let idle_until = board.agents.idle_until(&board.rows);
    assert!(idle_until.is_some_and(|until| until <= at(1310)), "{idle_until:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_chronically_poor_line_is_called_worse_once_a_day() {
    let estate =
        Estate::play(FLEET, "west congested 100-700+3000-6000, west lossy 3800-4200+5200-5600");
    let worse = events(&estate, "phone").into_iter().filter(|(_, it)| it.text.contains("worse"));
    assert_eq!(worse.count(), 1, "{}", estate.transcript);
}

//! Plays tunnels that return late, and checks which targets the alerts name, and with what times.

use super::repeats::events;
use super::transcripts::Estate;
use super::*;
use crate::sim::runs;
use crate::sys::clock::simulated::SeededRng;

/// Three branches share `hub` and the server `erp` behind it. Only one has `vpn`, and two servers behind that.
fn fleet(interval_s: u64) -> String {
    // Scripted agents don't recheck, so a second success would come a whole interval later.
    let up_after = if interval_s > 10 { 1 } else { 2 };
    r#"{"local":true,"defaults":{DEFAULTS},
    "agents":[{"name":"north","dials_in":true},{"name":"south","dials_in":true},{"name":"west","dials_in":true}],
    "groups":[{"name":"north","agents":["north"]},{"name":"south","agents":["south"]},{"name":"west","agents":["west"]}],
    "targets":[{"name":"hub","address":"10.9.0.1:80","agents":["local","north","south","west"]},
               {"name":"erp","address":"10.9.0.2:80","agents":["local","north","south","west"],"depends_on":["hub"]},
               {"name":"vpn","address":"10.8.0.1:80","agents":["north"]},
               {"name":"db","address":"10.8.0.2:80","agents":["north"],"depends_on":["vpn"]},
               {"name":"app","address":"10.8.0.3:80","agents":["north"],"depends_on":["db"]}],
    "alerts":[{"name":"phone","run":["a"]}]}"#
        .replace("DEFAULTS", &format!(r#""interval":"{interval_s}s","up_after":{up_after}"#))
}

/// Returns the targets that the phone is told about, in alphabetical order.
fn named_targets(estate: &Estate) -> Vec<&str> {
    let subjects = events(estate, "phone").into_iter().map(|(_, event)| &event.subject);
    let names = subjects.filter(|it| it.names_target()).map(|it| it.name().as_str());
    Vec::from_iter(std::collections::BTreeSet::from_iter(names))
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn the_loss_of_the_last_tunnel_begins_when_that_failed() {
    for (interval_s, north, south, from, until) in [
        (10, "100-370", "110-440", 100, 650),
        (10, "150-330", "160-290", 90, 780),
        (10, "100-330", "100-290", 170, 610),
        (300, "600-1800", "600-2100", 600, 3300),
    ] {
        let script = format!(
            "hub@north down {north}, hub@south down {south}, hub@west down {from}-{until}, \
             manager stopped {}-{}, end {}",
            until - 28,
            until - 24,
            until + interval_s
        );
        let estate = Estate::play(&fleet(interval_s), &script);
        let mut told = events(&estate, "phone");
        told.retain(|(_, event)| event.subject == Subject::Locations(name("hub")));
        let [(_, alert), .., (_, recovery)] = told[..] else { panic!("{}", estate.transcript) };
        let times = [alert.is.since, recovery.was.since, recovery.is.since];
        assert_eq!(times, [from, from, until].map(at), "{script}\n{}", estate.transcript);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_loss_neither_comes_sooner_nor_reaches_back_past_a_reply() {
    for (west, expected) in
        [("100-480", None), ("100-800", Some((550, 100))), ("100-400+450-800", Some((600, 450)))]
    {
        let script = format!("hub down 100-400, hub@west down {west}");
        let estate = Estate::play(&fleet(10), &script);
        let mut told = events(&estate, "phone").into_iter();
        let alert = told.find(|(_, event)| event.subject == Subject::Locations(name("hub")));
        assert_eq!(
            alert.map(|(sent_at, event)| (sent_at, event.is.since)),
            expected.map(|(sent_at, since)| (at(sent_at), at(since))),
            "{}",
            estate.transcript
        );
    }
}

#[test]
fn the_downtime_of_a_series_has_the_whole_of_each_failure() {
    let script = "hub@west down 100-200+230-330+400-800, hub down 400-600, end 1400";
    let estate = Estate::play(&fleet(10), script);
    let words = "unreachable for 10 min from west";
    assert!(estate.transcript.contains(words), "{}", estate.transcript);
}

/// Returns a script in which the line is cut five times, and the tunnels take their time to return. The
/// servers behind them may be seen to return a probe later.
fn slow_returns(seed: u64) -> String {
    let mut dice = SeededRng::new(seed);
    let mut steps = vec!["north tunnelled 0-1300".to_string()];
    let mut from = 100;
    for _ in 0..5 {
        let line_back = from + 14 + 2 * dice.below(7);
        let tunnel_back = line_back + 60 + 2 * dice.below(40);
        steps.push(format!("north cut {from}-{line_back}"));
        for tunnel in ["hub@north", "vpn"] {
            steps.push(format!("{tunnel} down {from}-{tunnel_back}"));
        }
        for server in ["erp@north", "db", "app"] {
            steps.push(format!("{server} down {from}-{}", tunnel_back + 10 * dice.below(2)));
        }
        from = tunnel_back + 20 + 2 * dice.below(30);
    }
    steps.join(", ")
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn slow_returns_of_a_tunnel_blame_no_server_behind_it() {
    for seed in 1..=runs(30) {
        let script = slow_returns(seed);
        let estate = Estate::play(&fleet(10), &script);
        assert_eq!(named_targets(&estate), ["hub", "vpn"], "{script}\n{}", estate.transcript);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_server_is_blamed_only_if_it_stays_down_after_its_tunnel_is_back() {
    for (interval_s, cuts, tunnel, server, expected) in [
        (10, "100-120", "100-250", "100-260", &[][..]),
        (10, "100-120", "100-200", "100-500", &["db"]),
        (10, "100-120+240-260+410-430", "100-210+240-370+410-520", "100-900", &["db", "vpn"]),
        (300, "590-1250", "590-1400", "590-1600", &[]),
        (300, "590-1250", "590-1400", "590-2700", &["db"]),
    ] {
        let script = format!(
            "north tunnelled 0-2/2, north cut {cuts}, vpn down {tunnel}, db down {server}, end {}",
            interval_s * 8
        );
        let estate = Estate::play(&fleet(interval_s), &script);
        assert_eq!(named_targets(&estate), expected, "{script}\n{}", estate.transcript);
    }
}

#[test]
fn a_server_that_fails_just_before_its_tunnel_has_no_outage() {
    let script = "north tunnelled 0-2/2, north cut 100-120, vpn down 110-250, db down 100-270";
    // Scripted probes are simultaneous, so the tunnel's last answer has to be dated a little earlier.
    let fleet = fleet(10).replace(r#""name":"vpn","#, r#""name":"vpn","interval":"15s","#);
    let estate = Estate::play(&fleet, script);
    let outages = estate.board.timeline(&name("db")).unwrap().outages();
    assert_eq!(outages, [], "{}", estate.transcript);
}

#[test]
fn a_server_is_excused_for_as_long_as_its_tunnel() {
    // The server fails too late in the cut to have an excuse of its own. A run ends 130 s after its last step.
    for (last_step_s, is_excused) in [(180, true), (550, false)] {
        let script = format!(
            "north tunnelled 0-2/2, north cut 100-180/120, hub@north down 100-101/1, \
             erp@north down 170-171/1, end {last_step_s}"
        );
        let estate = Estate::play(&fleet(30), &script);
        let rows = &estate.board.rows;
        let erp = rows.find_target(&name("erp")).unwrap();
        let row = rows.of_target(erp).find(|row| rows[*row].agent == name("north")).unwrap();
        assert_eq!(rows.timelines().is_in_grace(row), is_excused, "{}", estate.transcript);
    }
}

#[test]
fn a_site_has_only_lost_a_tunnel_that_fails_a_probe_after_its_grace() {
    for (until, expected) in [(1625, &[][..]), (1800, &["hub"])] {
        let script =
            format!("north tunnelled 0-2/2, north cut 600-1510, hub@north down 600-{until}");
        let estate = Estate::play(&fleet(60), &script);
        assert_eq!(named_targets(&estate), expected, "{}", estate.transcript);
    }
}

#[test]
fn a_new_excuse_at_one_site_has_the_dependants_evaluated() {
    let play = Play::new(&["a", "b", "c"], &["erp", "gateway", "hub"], MAJORITY);
    let mut play = play.anchored("a", &["gateway"]).depends("erp", &["hub"]);
    for agent in ["b", "c"] {
        play.rows(10, agent, "+++ +++ +++ +++");
    }
    play.rows(10, "a", "+++ +x+ +xx +xx");
    // This confirms the hub's failure at one site, which leaves its overall state as it was.
    let failure = record(play.seq + 1, 42, "hub", 3_000_000, Some("connect: timed out"));
    play.board.record(&name("a"), E, &failure, |at| at, at(42));
    let erp = play.board.rows.find_target(&name("erp")).unwrap();
    assert!(play.board.rows.update_timelines(at(42)).contains(&erp));
}

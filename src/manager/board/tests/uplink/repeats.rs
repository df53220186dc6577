//! Gives a site, a target and a lost target repeated outages, checks the [promise] and counts the messages.

use super::transcripts::Estate;
use super::*;
use crate::base::sort::CompactSort;
use crate::model::alert::AlertEvent;
use crate::sim::promise::{self, Watched};
use crate::sim::runs;
use crate::sys::clock::simulated::SeededRng;

const FLEET: &str = r#"{"local":true,"defaults":{"interval":"10s"},
    "agents":[{"name":"cabin","dials_in":true},{"name":"shop","dials_in":true}],
    "groups":[{"name":"acme","agents":["shop"]}],
    "targets":[{"name":"cam","address":"10.3.0.7:80","agents":["local"]},
               {"name":"pump","address":"10.4.0.7:80","agents":["cabin"]},
               {"name":"hub","address":"10.9.0.1:80","agents":["local","shop"]}],
    "alerts":[{"name":"phone","run":["a"]},
              {"name":"pager","body":"pagerduty","webhook":"http://pager/v2/enqueue?routing_key=k"}]}"#;
const DAY: u64 = 86_400;

pub(super) fn site(agent: &str) -> Subject {
    Subject::Agent(name(agent))
}

pub(super) fn hub() -> [Subject; 2] {
    [Subject::Locations(name("hub")), Subject::Target(name("hub"))]
}

pub(super) fn events<'e>(estate: &'e Estate, receiver: &str) -> Vec<(Wall, &'e AlertEvent)> {
    let messages = estate.messages.iter().filter(|message| message.alert.as_str() == receiver);
    messages.flat_map(|message| message.events.iter().map(|event| (message.at, event))).collect()
}

/// Checks the promises for the `subjects` of something that was down while `who` had one of `troubles`.
pub(super) fn check_promise(
    estate: &Estate,
    (who, troubles): (&str, &[&str]),
    subjects: &[Subject],
    causes: &[Subject],
) {
    let mut outages = estate.periods(who, troubles);
    for cause in causes {
        outages = outages.without(&estate.periods(cause.name().as_str(), &["cut"]));
    }
    let watched = Watched { outages: &outages, subjects, causes };
    for receiver in ["phone", "pager"] {
        // A pager is not sent the outages that were over within its `group_wait`, but they are announced.
        let mut told = events(estate, receiver);
        told.extend(events(estate, "phone").into_iter().filter(|(_, event)| event.is_past()));
        told.compact_sort_by_key(|(at, _)| *at);
        for check in [promise::check, promise::check_good_news, promise::check_relapses] {
            if let Err(error) = check(&watched, &told) {
                panic!("{receiver}: {error}\n{}", estate.transcript);
            }
        }
    }
}

/// Adds two targets whose blinks are noticed, and a receiver that doesn't wait.
fn sensitive_fleet() -> String {
    let keys = r#""agents":["local"],"down_after":1,"up_after":1"#;
    let targets = format!(
        r#""targets":[{{"name":"wifi","address":"10.3.0.8:80",{keys}}},
            {{"name":"scanner","address":"10.3.0.9:80","outage_after":"1s",{keys}}},"#
    );
    let alerts = r#""alerts":[{"name":"prompt","run":["a"],"group_wait":"0s"},"#;
    FLEET.replace(r#""targets":["#, &targets).replace(r#""alerts":["#, alerts)
}

/// Plays a day on which everything is down at the same times. Returns the number of events, and of urgent
/// ones, about the site, the lost target, `cam`, `wifi` and `scanner`, for `phone` and then for `prompt`.
fn play_day(when: &str) -> String {
    let target = |who| (who, "down", vec![Subject::Target(name(who))]);
    let failing = [
        ("cabin", "cut", vec![site("cabin")]),
        ("hub@shop", "down", hub().to_vec()),
        target("cam"),
        target("wifi"),
        target("scanner"),
    ];
    let mut script = format!("manager stopped 900-904/{}, end {DAY}", DAY / 4 + 2);
    for (who, trouble, _) in &failing {
        script += &format!(", {who} {trouble} {when}");
    }
    let estate = Estate::play(&sensitive_fleet(), &script);
    for (who, trouble, subjects) in &failing {
        check_promise(&estate, (who, &[trouble]), subjects, &[]);
    }

    let counts = ["phone", "prompt"].map(|receiver| {
        let events = events(&estate, receiver);
        let counts = failing.each_ref().map(|(_, _, subjects)| {
            let own = events.iter().filter(|(_, event)| event.subject == subjects[0]);
            let urgent = own.clone().filter(|(_, event)| event.urgency().wakes());
            format!("{}/{}", own.count(), urgent.count())
        });
        counts.join(" ")
    });
    counts.join(", ")
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_day_of_periodic_outages_keeps_the_promises_with_few_messages() {
    let mut wrong = Vec::new();
    // Two failed probes are no outage of `hub` or `cam`.
    for (down_s, period_s, expected) in [
        (14, 100, "1/0 0/0 0/0 2/1 1/1, 3/0 0/0 0/0 6/3 3/2"),
        (20, 60, "2/1 0/0 0/0 2/1 1/1, 4/1 0/0 0/0 7/4 3/2"),
        (20, 100, "1/0 0/0 0/0 1/0 1/1, 3/0 0/0 0/0 6/3 3/2"),
        (26, 50, "2/1 2/1 7/2 7/2 6/2, 4/1 2/1 10/5 10/5 9/5"),
        (36, 60, "3/2 1/1 9/5 7/4 9/5, 6/3 1/1 10/5 10/5 9/5"),
        (40, 250, "3/1 1/0 7/3 7/3 7/4, 3/1 1/0 7/3 7/3 7/4"),
        (60, 330, "3/1 1/0 7/3 7/3 7/4, 3/1 1/0 7/3 7/3 7/4"),
        (96, 120, "4/2 1/1 9/5 7/4 9/5, 6/3 1/1 10/5 10/5 9/5"),
        (100, 330, "4/2 1/1 8/4 8/4 7/4, 4/2 1/1 8/4 8/4 7/4"),
        (160, 700, "3/1 7/3 7/3 7/3 7/4, 3/1 7/3 7/3 7/3 7/4"),
        (200, 260, "3/2 3/2 3/2 3/2 3/2, 3/2 3/2 3/2 3/2 3/2"),
        (400, 900, "3/2 3/2 3/2 3/2 3/2, 3/2 3/2 3/2 3/2 3/2"),
    ] {
        let counts = play_day(&format!("100-{}/{period_s}", 100 + down_s));
        if counts != expected {
            wrong.push((down_s, period_s, counts));
        }
    }
    assert_eq!(wrong, []);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_day_of_random_outages_keeps_the_promises_with_few_messages() {
    let mut wrong = Vec::new();
    for (down_s, up_s, expected) in [
        (10..28, 30..300, "1/0 4/0 12/0 1/0 1/1, 3/0 4/0 20/8 6/3 3/2"),
        (10..60, 60..420, "5/2 1/0 6/2 6/2 4/2, 5/2 1/0 7/3 9/4 7/4"),
        (20..120, 30..400, "4/2 8/4 14/7 8/4 7/4, 4/2 8/4 14/7 8/4 7/4"),
        (20..400, 20..500, "4/2 7/4 10/5 5/3 5/3, 4/2 7/4 10/5 5/3 5/3"),
    ] {
        let mut dice = SeededRng::new(1);
        let mut times = Vec::new();
        let mut from = 100;
        while from < DAY {
            let [lasts, pause] =
                [&down_s, &up_s].map(|it| (it.start + dice.below(it.end - it.start)) / 2 * 2);
            times.push(format!("{from}-{}", from + lasts));
            from += lasts + pause;
        }
        let counts = play_day(&times.join("+"));
        if counts != expected {
            wrong.push((down_s, up_s, counts));
        }
    }
    assert_eq!(wrong, []);
}

/// A site dies or loses its tunnel in some rhythm, while lines blink and the manager restarts in others.
#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn no_combination_of_holds_breaks_the_promise() {
    for seed in 1..=runs(40) {
        let mut dice = SeededRng::new(seed);
        let mut rhythm = |lasts_s: (u64, u64), pause_s: (u64, u64)| {
            let [from, lasts, pause] = [(100, 400), lasts_s, pause_s]
                .map(|(least, most)| (least + dice.below(most - least)) / 2 * 2);
            format!("{from}-{}/{}", from + lasts, lasts + pause)
        };
        let outage_s = [(40, 170), (170, 900)][seed as usize % 2];
        let mut script =
            format!("shop tunnelled 0-2000, hub@shop down {}", rhythm(outage_s, (20, 120)));
        script += &format!(", cabin cut {}", rhythm(outage_s, (20, 120)));
        script += &format!(", manager stopped {}", rhythm((2, 8), (300, 900)));
        if seed % 2 == 1 {
            script += &format!(
                ", {} cut {}",
                ["shop", "local"][seed as usize / 2 % 2],
                rhythm((12, 26), (50, 200))
            );
        }
        println!("seed {seed}: {script}");
        let estate = Estate::play(FLEET, &script);
        check_promise(&estate, ("cabin", &["cut"]), &[site("cabin")], &[site("local")]);
        check_promise(&estate, ("hub@shop", &["down"]), &hub(), &[site("shop"), site("local")]);
    }
}

/// Checks which conditions both receivers are told of in each script, and whether those are urgent.
fn assert_told(scripts: &[(String, &[(Condition, bool)])]) {
    for (script, expected) in scripts {
        let estate = Estate::play(FLEET, script);
        for receiver in ["phone", "pager"] {
            let events = events(&estate, receiver).into_iter();
            let told = events.map(|(_, event)| (event.is.condition, event.urgency().wakes()));
            assert_eq!(Vec::from_iter(told), *expected, "{script}\n{}", estate.transcript);
        }
    }
}

const DOWN: (Condition, bool) = (Condition::Down, true);
const UP: (Condition, bool) = (Condition::Fine, false);
/// Three outages that put `cam` into the state `flapping`.
const REBOOTS: &str = "cam down 100-150, cam down 250-300, cam down 400-450";

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn flapping_during_a_silence_is_announced_only_if_it_goes_on() {
    let script = |afterwards| format!("cam muted 50-560, {REBOOTS}, {afterwards}, end 1800");
    assert_told(&[
        (script("cam down 500-540"), &[]),
        (script("manager stopped 600-604"), &[]),
        (script("cam down 510-800"), &[DOWN, UP]),
        (script("cam down 600-700"), &[DOWN, UP]),
    ]);
    // The last reboot overruns the silence, but not by the receivers' wait.
    let estate = Estate::play(FLEET, &script("cam down 510-570"));
    assert!(matches!(&estate.messages[..], [only] if only.events[0].is_past()));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn flapping_wakes_people_only_for_the_downtime_that_they_have_chosen() {
    let script = |after, more| format!("set cam outage_after={after} 0, {REBOOTS}{more}, end 1800");
    assert_told(&[
        (script("3m", ""), &[]),
        (script("3m", ", cam down 550-900"), &[DOWN, UP]),
        (script("5m", ", cam down 550-600"), &[(Condition::Flapping, false)]),
        (script("0s", ""), &[DOWN, UP, DOWN, UP, DOWN, UP]),
    ]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn an_alert_mentions_a_late_all_clear_only_if_that_is_already_decided() {
    for (script, expected) in [
        ("cam down 100-400, cabin cut 100-400", [false, false]),
        ("cam down 100-200, cam down 900-1200", [false, false]),
        ("cam down 100-200, cam down 400-700, cabin cut 100-200, cabin cut 400-700", [false, true]),
        ("cam down 100-140/80, cabin cut 100-124/50, end 700", [true, true]),
    ] {
        let estate = Estate::play(FLEET, script);
        let events = events(&estate, "phone");
        let warns = [Subject::Target(name("cam")), site("cabin")].map(|subject| {
            let mut own = events.iter().filter(|(_, event)| event.subject == subject);
            own.any(|(_, event)| event.text.contains("wait for ten good minutes"))
        });
        assert_eq!(warns, expected, "{script}\n{}", estate.transcript);
    }
}

#[test]
fn a_held_recovery_gives_the_time_at_which_the_site_was_back() {
    let script = "cabin cut 100-176, cabin cut 260-320, cabin cut 380-600, end 1400";
    let estate = Estate::play(FLEET, script);
    for receiver in ["phone", "pager"] {
        let events = events(&estate, receiver);
        let (sent_at, recovery) = events.iter().rfind(|(_, it)| it.ends_site_outage()).unwrap();
        assert!(*sent_at >= at(1200), "{}", estate.transcript);
        assert_eq!(recovery.is.since, at(600), "{}", estate.transcript);
    }
}

#[test]
fn many_warnings_do_not_delay_urgent_news() {
    let cameras = (0..12).map(|no| format!("cam{no}"));
    let entries: String = cameras
        .clone()
        .map(|cam| {
            format!(
                r#"{{"name":"{cam}","address":"10.3.0.9:80","agents":["local"],"urgent":false}},"#
            )
        })
        .collect();
    let fleet = FLEET.replace(r#""targets":["#, &format!(r#""targets":[{entries}"#));
    let outages: String = cameras.map(|cam| format!("{cam} down 100-400, ")).collect();
    let estate = Estate::play(&fleet, &format!("{outages}cam down 140-400"));
    let events = events(&estate, "phone");
    let urgent = events.iter().find(|(_, event)| event.urgency().wakes());
    assert_eq!(urgent.map(|(sent_at, _)| *sent_at), Some(at(190)), "{}", estate.transcript);
}

#[test]
fn the_outages_of_a_series_are_listed_one_by_one() {
    let fleet = FLEET.replace(r#""interval":"10s""#, r#""interval":"10s","outage_after":"3m""#);
    let estate = Estate::play(&fleet, "cam down 100-220, cam down 280-400, end 1400");
    let listed = estate.board.ended(&name("cam")).into_iter().map(|it| [it.from, it.until]);
    let expected = [[at(100), at(220)], [at(280), at(400)]];
    assert_eq!(listed.collect::<Vec<_>>(), expected, "{}", estate.transcript);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn name_servers_get_a_grace_period_only_while_the_line_loses_packets() {
    let told_at = |script: &str| {
        let estate = Estate::play(FLEET, &format!("{script}, end 1200"));
        let mut events = events(&estate, "phone").into_iter();
        events.find(|(_, event)| event.is.condition == Condition::Trouble).map(|(at, _)| at)
    };
    let promptly = told_at("cabin nodns 700-790").unwrap();
    assert_eq!(told_at("cabin lossy 100-1100, cabin nodns 700-790"), None);
    assert_eq!(told_at("cabin lossy 100-300, cabin nodns 700-790"), Some(promptly));
    let lasting = told_at("cabin lossy 100-1100, cabin nodns 700-1000").unwrap();
    assert!(lasting.since(promptly).as_secs() <= 120, "{lasting:?} {promptly:?}");
}

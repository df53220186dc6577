//! Tests when targets are muted, and the responses to silence commands.

use super::*;

impl<'a> Muted<'a> {
    /// These targets are muted at all times.
    pub fn always(by: Option<Cause>, targets: &'a [Pattern]) -> Muted<'a> {
        let open = by.into_iter().map(|cause| (cause, targets)).collect();
        Muted { now: Wall(0), active: open, others: None }
    }

    /// No target is ever muted.
    pub fn never() -> Muted<'a> {
        Muted::always(None, &[])
    }
}
use crate::base::units::parse_utc;
use crate::model::config::{KeyRule, parse_fleet};

/// 2026-11-29 is a Sunday.
const FLEET: &str = r#"{
    "targets": [{"name":"db-1","address":"h:1"}, {"name":"web","address":"h:1"}, {"name":"nas","address":"h:1"}],
    "maintenance": [{"targets":["db*","nas"],"weekly":"Sun 02:00-04:00"},
                    {"targets":["web"],"from":"2026-11-25T02:00Z","to":"2026-11-25T02:30Z"}]}"#;

fn fleet() -> Fleet {
    parse_fleet(FLEET.as_bytes(), KeyRule::Waived).unwrap()
}

fn at(text: &str) -> Wall {
    parse_utc(text).unwrap()
}

fn silence(targets: &[&str], until: Wall) -> SilenceRequest {
    let targets = targets.iter().map(|name| name.parse().unwrap()).collect();
    SilenceRequest::Silence {
        targets,
        from: None,
        until,
        until_up: false,
        note: "a \"note\"".to_string(),
    }
}

#[test]
fn targets_are_muted_exactly_during_maintenance_and_silences() {
    let (fleet, mut silences) = (fleet(), Silences::default());
    let (from, until) = (at("2026-11-28T00:00Z"), at("2026-11-29T03:00Z"));
    silences.apply(&silence(&["w*", "nas"], until), &fleet, from, None).unwrap();
    // The silence of `w*` is ended early. Until then it still counts.
    silences
        .apply(
            &SilenceRequest::Unsilence(Some(vec!["w*".parse().unwrap()])),
            &fleet,
            at("2026-11-28T01:00Z"),
            None,
        )
        .unwrap();
    let (maintenance, silence) = (Some(Cause::Maintenance), Some(Cause::Silence));
    for (target, begins, ends, cause) in [
        ("db-1", "2026-11-22T02:00Z", "2026-11-22T04:00Z", maintenance),
        ("db-1", "2026-11-29T02:00Z", "2026-11-29T04:00Z", maintenance),
        ("web", "2026-11-25T02:00Z", "2026-11-25T02:30Z", maintenance),
        ("web", "2026-11-28T00:00Z", "2026-11-28T01:00Z", silence),
    ] {
        let (target, begins, ends) = (target.parse().unwrap(), at(begins), at(ends));
        for (at, expected) in
            [(Wall(begins.0 - 1), None), (begins, cause), (Wall(ends.0 - 1), cause), (ends, None)]
        {
            // The answer is the same at that time and later.
            for now in [at, Wall(ends.0 + 1)] {
                assert_eq!(
                    silences.muted(&fleet, now).cause((&target, None), at),
                    expected,
                    "{target} {at:?}"
                );
            }
        }
    }
    let texts = |now| -> Vec<String> {
        let text = |e: &MutePeriod| format!("{} of {}", e.cause, list_patterns(&e.targets));
        silences.entries(&fleet, now).iter().map(text).collect()
    };
    let lifted = at("2026-11-28T01:00Z");
    assert_eq!(texts(lifted), ["silence of nas", "maintenance of db*, nas"]);
    assert_eq!(texts(until), ["maintenance of db*, nas"]);
}

#[test]
fn maintenance_of_a_group_covers_its_targets_and_agents() {
    let text = r#"{"targets": [{"name":"nas","address":"h:1","group":"c7"}, "web h:1"],
        "maintenance": [{"targets":["group:c7"],"weekly":"Sun 02:00-04:00"}]}"#;
    let (fleet, silences) =
        (parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap(), Silences::default());
    let [nas, web, own, other] = ["nas", "web", "c7", "c8"].map(|name| name.parse().unwrap());
    let muted = silences.muted(&fleet, at("2026-11-29T03:00Z"));
    let cause = |name, group| muted.cause((name, group), at("2026-11-29T03:00Z"));
    assert_eq!([cause(&nas, Some(&own)), cause(&web, None)], [Some(Cause::Maintenance), None]);
    assert_eq!(cause(&web, Some(&other)), None);
    let of_groups = [&own, &other].map(|group| muted.cause_of_group(group));
    assert_eq!(of_groups, [Some(Cause::Maintenance), None]);
}

#[test]
fn silence_commands_are_answered_and_silences_survive_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let (fleet, now) = (fleet(), at("2026-11-25T02:00Z"));
    let hour = Wall(now.0 + 3_600_000);
    let lift = |which: &str| {
        let patterns = which.split(' ').map(|pattern| pattern.parse().unwrap());
        SilenceRequest::Unsilence(Some(patterns.collect()))
    };
    for (ask, expected) in [
        (SilenceRequest::Unsilence(None), "nothing is silenced"),
        (lift("1"), "there is no silence of 1"),
        (silence(&["db*", "web"], hour), "silence of db*, web until 2026-11-25T03:00Z: a \"note\""),
        (lift("db*"), "silence of db* is lifted"),
        (lift("db*"), "there is no silence of db*"),
        (silence(&["*"], hour), "silence of * until 2026-11-25T03:00Z: a \"note\""),
        (silence(&["web", "wb"], hour), "no target is named wb: did you mean web?"),
        (silence(&["mail*"], hour), "no target is named mail*"),
        (lift("web"), "silence of web is lifted"),
        (lift("nas"), "there is no silence of nas; it is covered by *"),
        (silence(&["db*", "web"], hour), "silence of db*, web until 2026-11-25T03:00Z: a \"note\""),
        (lift("db* nas"), "there is no silence of nas; it is covered by *"),
        (lift("web db*"), "silence of db*, web is lifted"),
        (
            silence(&["db-1", "db*", "web"], hour),
            "silence of db-1, db*, web until 2026-11-25T03:00Z: a \"note\"",
        ),
        (lift("db*"), "silence of db* is lifted"),
        (lift("d* web"), "silence of db-1, web is lifted"),
        (SilenceRequest::Unsilence(None), "silence of * is lifted"),
    ] {
        let mut silences = Silences::load(dir.path()).unwrap();
        let answer = silences.apply(&ask, &fleet, now, None);
        let answer = answer.unwrap_or_else(|error| error.to_string());
        assert_eq!(answer, expected);
        silences.save(dir.path()).unwrap();
        assert_eq!(Silences::load(dir.path()).unwrap(), silences);
    }
}

#[test]
fn a_silence_that_is_lifted_before_it_begins_is_not_listed() {
    let (fleet, mut silences) = (Fleet::default(), Silences::default());
    let (targets, note) = (vec![Pattern::any()], String::new());
    let later = SilenceRequest::Silence {
        targets,
        from: Some(Wall(20)),
        until: Wall(30),
        until_up: false,
        note,
    };
    for (ask, listed) in [(later, 1), (SilenceRequest::Unsilence(None), 0)] {
        silences.apply(&ask, &fleet, Wall(10), None).unwrap();
        assert_eq!(silences.entries(&fleet, Wall(11)).len(), listed, "{ask:?}");
    }
    let again = silences.apply(&SilenceRequest::Unsilence(None), &fleet, Wall(12), None);
    assert_eq!(again.unwrap(), "nothing is silenced");
}

#[test]
fn a_recovery_leaves_a_planned_silence_in_place() {
    let (fleet, mut silences) = (fleet(), Silences::default());
    let web: Pattern = "web".parse().unwrap();
    for (from, until_up) in [(None, true), (Some(Wall(50)), false)] {
        let targets = vec![web.clone()];
        let note = String::new();
        let request = SilenceRequest::Silence { targets, from, until: Wall(90), until_up, note };
        silences.apply(&request, &fleet, Wall(10), None).unwrap();
    }
    silences.lift_until_up(&web, Wall(20));
    let is_muted = |at| silences.silences.iter().any(|silence| silence.is_active(Wall(at)));
    assert_eq!([15, 25, 55].map(is_muted), [true, false, true]);
}

#[test]
fn silences_that_are_over_make_room_for_new_ones() {
    let (fleet, mut silences) = (Fleet::default(), Silences::default());
    let all: Vec<String> = (0..SILENCES_MAX).map(|n| format!("x{n}")).collect();
    let all: Vec<&str> = all.iter().map(String::as_str).collect();
    silences.apply(&silence(&all, Wall(20)), &fleet, Wall(10), None).unwrap();
    let error = silences.apply(&silence(&["y"], Wall(20)), &fleet, Wall(19), None).unwrap_err();
    assert_eq!(error.to_string(), "there can be at most 1000 silences");
    let mut planned = silence(&["y"], Wall(40));
    if let SilenceRequest::Silence { from, .. } = &mut planned {
        *from = Some(Wall(30));
    }
    silences.apply(&planned, &fleet, Wall(19), None).expect_err("an active silence was deleted");
    silences.apply(&silence(&["y"], Wall(30)), &fleet, Wall(20), None).unwrap();
    let newest = silences.silences[SILENCES_MAX - 1].targets[0].as_str();
    assert_eq!((silences.silences.len(), newest), (SILENCES_MAX, "y"));
    let answer = silences.apply(&SilenceRequest::Unsilence(None), &fleet, Wall(19), None).unwrap();
    assert!(answer.starts_with("silence of x1, x2, "), "{answer}");
}

#[test]
fn a_silence_replaces_an_earlier_one_of_the_same_targets() {
    let (fleet, mut silences) = (Fleet::default(), Silences::default());
    silences.apply(&silence(&["x", "y"], Wall(90)), &fleet, Wall(10), None).unwrap();
    silences.apply(&silence(&["x"], Wall(30)), &fleet, Wall(20), None).unwrap();
    let ends = |name: &str| {
        let muted =
            |at| silences.muted(&fleet, Wall(at)).cause((&name.parse().unwrap(), None), Wall(at));
        (10..100).find(|at| muted(*at).is_none())
    };
    assert_eq!((ends("x"), ends("y")), (Some(30), Some(90)));
}

#[test]
fn a_silence_until_up_ends_when_all_its_targets_are_up() {
    let (fleet, mut silences) = (fleet(), Silences::default());
    let ask = |pattern: &str, until_up| {
        let targets = vec![pattern.parse().unwrap()];
        SilenceRequest::Silence {
            targets,
            from: None,
            until: Wall(90),
            until_up,
            note: String::new(),
        }
    };
    let done = silences.apply(&ask("db*", true), &fleet, Wall(10), None).unwrap();
    assert_eq!(done, "silence of db* until up again");
    for (pattern, until_up) in [("*", true), ("web", false)] {
        silences.apply(&ask(pattern, until_up), &fleet, Wall(10), None).unwrap();
    }
    for (up, now, expected) in [
        (&[][..], 20, &[][..]),
        (&["web", "nas"], 20, &[]),
        (&["db-1"], 20, &["db*"]),
        (&["db-1", "web", "nas"], 20, &["db*", "*"]),
        (&["db-1", "web", "nas"], 90, &[]),
    ] {
        let is_up = |name: &Name| up.contains(&name.as_str());
        let answered = silences.recovered(&fleet, Wall(now), is_up);
        let answered: Vec<_> = answered.iter().map(Pattern::as_str).collect();
        assert_eq!(answered, expected, "{up:?} {now}");
    }
}

#[test]
fn a_damaged_silences_file_is_renamed() {
    let dir = tempfile::tempdir().unwrap();
    let one = r#"{"cause":"silence","targets":["a"],"from":1,"until":2,"note":""}"#;
    let fine = format!(r#"{{"silences":[{one}]}}"#);
    for (text, count) in [("", 0), ("{}", 0), (&fine.replace("\"a\"", "\"a b\""), 0), (&fine, 1)] {
        std::fs::write(dir.path().join(FILE), text).unwrap();
        assert_eq!(Silences::load(dir.path()).unwrap().silences.len(), count, "{text}");
        assert_eq!(dir.path().join(FILE).exists(), count == 1, "{text}");
    }
}

#[test]
fn people_name_targets_by_names_patterns_and_addresses() {
    let text = r#"{"targets": ["a [::1]:22", "b h:80", "c h:80"]}"#;
    let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    for (text, expected) in [
        ("b", "b"),
        ("x*", "x*"),
        ("[::1]:22", "a"),
        ("h:80", "b, c"),
        ("h:81", "no target is named h:81"),
        ("d b", "no target is named d b"),
    ] {
        let found = resolve_patterns(&[text.to_string()], &fleet);
        assert_eq!(found.map_or_else(|e| e.to_string(), |found| list_patterns(&found)), expected);
    }
}

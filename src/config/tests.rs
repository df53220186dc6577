//! Golden-file tests using `tests/data/fleet`, and table-driven tests of individual settings.

use std::path::Path;

use super::*;
use crate::base::units::AddressFilter;
use crate::fleet::{Fleet, KeyRule, parse_fleet};
use crate::model::{ProbeSettings, Target};

/// Loads the cases in a file under `tests/data/fleet` as (name, fleet file, expected output).
pub fn cases(file: &str) -> Vec<(String, String, String)> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/fleet").join(file);
    let text = std::fs::read_to_string(path).expect(file);
    let blocks = text.strip_prefix("=== ").expect(file).split("\n=== ");
    let case = |block: &str| {
        let (name, rest) = block.split_once('\n')?;
        let (input, outcome) = rest.split_once("\n---\n")?;
        Some((name.to_string(), format!("{input}\n"), format!("{}\n", outcome.trim_end())))
    };
    blocks.map(|block| case(block).expect(block)).collect()
}

/// Compares the outcome of each case with the expected one. With TCPMON_BLESS=1, writes the
/// outcomes to the file instead.
fn golden(file: &str, outcome: fn(&[u8]) -> String) {
    let mut cases = cases(file);
    for (name, input, want) in &mut cases {
        let got = outcome(input.as_bytes());
        if std::env::var_os("TCPMON_BLESS").is_none() {
            assert_eq!(got, *want, "{file}: {name}");
        }
        *want = got;
    }
    if std::env::var_os("TCPMON_BLESS").is_some() {
        let blocks =
            cases.iter().map(|(name, input, got)| format!("=== {name}\n{input}---\n{got}"));
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/fleet").join(file);
        std::fs::write(path, blocks.collect::<Vec<_>>().join("\n")).unwrap();
    }
}

#[test]
fn good_files_are_read_and_written_back() {
    golden("good.txt", |text| {
        let fleet = parse_fleet(text, KeyRule::Required).unwrap();
        let written = fleet.to_json();
        // Also with the line ends of Windows.
        for again in [written.clone(), written.replace('\n', "\r\n")] {
            assert_eq!(parse_fleet(again.as_bytes(), KeyRule::Required), Ok(fleet.clone()));
        }
        for target in fleet.targets.iter().map(|target| fleet.resolved(target)) {
            assert!(target.timeout <= target.interval, "{target:?}");
        }
        written
    });
}

#[test]
fn every_problem_of_a_bad_file_is_reported() {
    for file in ["bad-whole.txt", "bad-agents.txt", "bad-targets.txt", "bad-alerts.txt"] {
        golden(file, |text| {
            let problems = parse_fleet(text, KeyRule::Required).err().unwrap_or_default();
            assert!(!problems.is_empty(), "{}", String::from_utf8_lossy(text));
            problems.iter().map(|p| format!("{p}\n")).collect()
        });
    }
    for (text, want) in [
        ("", "1:1: not valid JSON: unexpected end"),
        ("{\n\"targets", "2:1: not valid JSON: unterminated string"),
    ] {
        let problems = parse_fleet(text.as_bytes(), KeyRule::Required).unwrap_err();
        assert_eq!(problems[0].to_string(), want);
    }
}

fn fleet(text: &str) -> Fleet {
    parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
}

#[test]
fn defaults_apply_to_settings_that_a_target_lacks() {
    // Defaults, target, and the resulting interval and timeout (both in ms) and retries.
    let cases = [
        ("", "", (10_000, 3_000, 1)),
        ("", r#", "interval": "1s""#, (1_000, 1_000, 1)),
        ("", r#", "interval": "1m", "timeout": "1m""#, (60_000, 60_000, 1)),
        (r#""interval": "2s""#, "", (2_000, 2_000, 1)),
        (r#""timeout": "9s""#, "", (10_000, 9_000, 1)),
        (r#""timeout": "9s""#, r#", "interval": "5s""#, (5_000, 5_000, 1)),
        (r#""timeout": "9s""#, r#", "timeout": "4s""#, (10_000, 4_000, 1)),
        // Probes with several round trips get a longer default timeout.
        ("", r#", "script": "https""#, (10_000, 9_000, 1)),
        ("", r#", "script": [{ "expect": "+OK" }]"#, (10_000, 9_000, 1)),
        ("", r#", "tls": true, "interval": "5s""#, (5_000, 5_000, 1)),
        (r#""timeout": "2s""#, r#", "script": "smtp""#, (10_000, 2_000, 1)),
        (r#""retries": 3"#, "", (10_000, 3_000, 3)),
        (r#""retries": 3"#, r#", "retries": 0"#, (10_000, 3_000, 0)),
    ];
    for (defaults, more, want) in cases {
        let target = format!(r#"{{"name": "t", "address": "h:1"{more}}}"#);
        let text = format!(r#"{{"defaults": {{{defaults}}}, "targets": [{target}]}}"#);
        let fleet = fleet(&text);
        let got = fleet.resolved(&fleet.targets[0]);
        let ms = |d: Duration| d.as_millis();
        assert_eq!((ms(got.interval), ms(got.timeout), got.retries), want, "{text}");
    }
}

#[test]
fn a_targets_own_rules_override_the_defaults() {
    // Defaults, target, and the resulting `slow` (in ms), `down_after` and `up_after`.
    let cases = [
        ("", "", (None, "3", 2)),
        (r#""slow": "1s", "down_after": 5, "up_after": 1"#, "", (Some(1_000), "5", 1)),
        (
            r#""slow": "1s", "down_after": 5, "up_after": 1"#,
            r#", "slow": "20ms", "down_after": 4, "up_after": 3"#,
            (Some(20), "4", 3),
        ),
        ("", r#", "slow": "1d""#, (Some(86_400_000), "3", 2)),
        (r#""up_after": 7"#, r#", "down_after": 1"#, (None, "1", 7)),
    ];
    for (defaults, more, want) in cases {
        let text = format!(
            r#"{{"agents": [{{"name": "a", "address": "h:1"}}], "defaults": {{{defaults}}},
                "targets": [{{"name": "t", "address": "h:1"{more}}}]}}"#
        );
        let fleet = fleet(&text);
        let entries = &fleet.targets_by_agent()[&fleet.agents[0].name];
        let watched: Vec<_> = fleet.monitored(entries).collect();
        assert_eq!(watched.len(), 1);
        assert_eq!(watched[0].target, fleet.resolved(&fleet.targets[0]));
        let rules = watched[0].rules.now;
        let slow = rules.slow.map(|d| d.as_millis());
        let got = (slow, rules.down_after.to_string(), rules.up_after);
        assert_eq!(got, (want.0, want.1.to_string(), want.2), "{text}");
    }
}

#[test]
fn a_target_goes_to_its_agents_or_to_all() {
    let fleet = fleet(
        r#"{"agents": [{"name": "a", "address": "h:1"}, {"name": "b", "address": "h:2"}],
            "targets": [{"name": "all", "address": "h:3"},
                        {"name": "one", "address": "h:3", "agents": ["a"]},
                        {"name": "both", "address": "h:3", "agents": ["b", "a", "b"]}]}"#,
    );
    for (agent, want) in [("a", "all one both"), ("b", "all both"), ("c", "all")] {
        let targets = fleet.targets_for(&agent.parse().unwrap());
        let names: Vec<&str> = targets.iter().map(|t| t.name.as_str()).collect();
        assert_eq!(names.join(" "), want, "{agent}");
    }
    let lists = fleet.targets_by_agent();
    assert_eq!(lists.len(), 2);
    for (agent, targets) in lists {
        assert_eq!(targets, fleet.probed_by(agent).collect::<Vec<_>>(), "{agent}");
    }
}

#[test]
fn an_agent_beyond_loopback_needs_a_key_unless_waived() {
    let own = r#", "key_file": "own""#;
    // The agent's address and other settings, the defaults, and whether the file is rejected.
    for (address, more, defaults, wrong) in [
        ("10.0.0.7:1", "", "{}", true),
        ("pi.example.org:1", "", r#"{"retries": 0}"#, true),
        ("10.0.0.7:1", own, "{}", false),
        ("10.0.0.7:1", "", r#"{"key_file": "all"}"#, false),
        ("10.0.0.7:1", own, r#"{"key_file": "all"}"#, false),
        ("127.0.0.1:1", "", "{}", false),
        ("[::1]:1", own, "{}", false),
        ("attic.localhost:1", "", "{}", false),
    ] {
        let agents = format!(r#""agents": [{{"name": "a", "address": "{address}"{more}}}]"#);
        for text in [
            format!(r#"{{{agents}, "defaults": {defaults}}}"#),
            format!(r#"{{"defaults": {defaults}, {agents}}}"#),
        ] {
            let got = parse_fleet(text.as_bytes(), KeyRule::Required);
            assert_eq!(got.is_err(), wrong, "{text}");
            assert!(got.err().iter().flatten().all(|p| p.path == "agents[0].address"));
            assert!(parse_fleet(text.as_bytes(), KeyRule::Waived).is_ok(), "{text}");
        }
    }
}

#[test]
fn an_agents_own_key_file_overrides_the_default() {
    let mut fleet = fleet(
        r#"{"agents": [{"name": "a", "dials_in": true}, {"name": "b", "dials_in": true, "key_file": "b.key"}],
            "defaults": {"key_file": "all.key"}}"#,
    );
    let files = |fleet: &Fleet| -> Vec<Option<String>> {
        let of = |agent| fleet.key_file_of(agent).map(str::to_string);
        fleet.agents.iter().map(of).collect()
    };
    let some = |text: &str| Some(text.to_string());
    assert_eq!(files(&fleet), [some("all.key"), some("b.key")]);
    fleet.defaults.key_file = None;
    assert_eq!(files(&fleet), [None, some("b.key")]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_list_with_too_many_entries_is_rejected() {
    let web = r#"{"name": "web", "address": "h:1"}"#;
    for (list, entry, max) in [
        ("agents", r#"{"name": "n#", "address": "h#:1"}"#, AGENTS_MAX),
        ("targets", r#"{"name": "n#", "address": "h#:1"}"#, TARGETS_MAX),
        ("alerts", r#"{"name": "n#", "run": ["/n"]}"#, ALERTS_MAX),
        ("maintenance", r#"{"targets": ["web"], "weekly": "Sun 02:00-04:00"}"#, MAINTENANCE_MAX),
    ] {
        let read = |count: usize| {
            let entries = (0..count).map(|i| entry.replace('#', &i.to_string()));
            let entries = entries.collect::<Vec<_>>().join(",");
            let text = match list {
                "targets" => format!(r#"{{"targets": [{entries}]}}"#),
                _ => format!(r#"{{"{list}": [{entries}], "targets": [{web}]}}"#),
            };
            parse_fleet(text.as_bytes(), KeyRule::Waived)
        };
        assert!(read(max).is_ok(), "{list}");
        let problems = read(max + 1).unwrap_err();
        let want = format!("expected at most {max} entries, found {}", max + 1);
        assert_eq!((problems.len(), &problems[0].text), (1, &want), "{list}");
    }
}

#[test]
fn settings_are_shown_as_they_are_typed() {
    let fleet = r#"{"agents":[{"name":"attic","address":"127.0.0.1:1"}], "defaults":{"timeout":"1s"},
        "targets":[{"name":"web","address":"w:80","interval":"2s","tags":["a","b"]}]}"#;
    let fleet = parse_fleet(fleet.as_bytes(), KeyRule::Required).unwrap();
    let web = &fleet.targets[0];
    let got: Vec<String> =
        settings(&fleet.in_force(web)).iter().map(|s| s[..2].join("=")).collect();
    let expected = "name=web address=w:80 interval=2s timeout=1s retries=1 family=any want=open \
        tls=- server_name=- cert=- script=- answer=- slow=- loss=- down_after=3 up_after=2 retry_interval=1s \
        down_when=majority cert_days=14 needs_line=- agents=- depends_on=- group=- tags=a,b \
        title=- paused=false goal=- was=- alerts=true urgent=true outage_after=-";
    assert_eq!(got.join(" ").replace(", ", ","), expected);
}

#[test]
fn titles_goals_and_quiet_hours_are_read_and_written_back() {
    let text = r#"{"groups": [{"name": "g", "goal": 99.9}], "page": {"url": "https://h/status/"},
        "targets": [{"name": "a", "address": "h:1", "title": "厨房のノート", "paused": true, "goal": 5},
                    {"name": "b", "address": "heartbeat:1d", "paused": true, "goal": false}],
        "maintenance": [{"targets": ["a"], "weekly": "Sun 02:00-04:00", "title": "Updates"}],
        "alerts": [{"name": "phone", "run": ["/n"], "quiet": "22:00-07:00"}]}"#;
    let parsed = fleet(text);
    assert_eq!(fleet(&parsed.to_json()), parsed);
    let titles: Vec<_> = parsed.targets.iter().map(|target| target.title.as_deref()).collect();
    assert_eq!(titles, [Some("厨房のノート"), None]);

    for (good, bad, path) in [
        ("99.9", "false", "groups[0].goal"),
        ("99.9", "999", "groups[0].goal"),
        ("false", "true", "targets[1].goal"),
        ("status/", "?token=x", "page.url"),
        ("厨房のノート", " ", "targets[0].title"),
        ("厨房のノート", "a\\r\\nBcc: b", "targets[0].title"),
        ("厨房のノート", "a\\u202eb", "targets[0].title"),
        ("Updates", &"é".repeat(101), "maintenance[0].title"),
        ("22:00-07:00", "22-7", "alerts[0].quiet"),
    ] {
        let problems =
            parse_fleet(text.replace(good, bad).as_bytes(), KeyRule::Waived).unwrap_err();
        assert_eq!(problems[0].path, path, "{bad}");
    }
}

fn targets(count: usize) -> Vec<Target> {
    let target = |i| {
        Target::new(
            format!("target-{i}").parse().unwrap(),
            format!("[2001:db8::{:x}]:443", i % 0xffff).parse().unwrap(),
            ProbeSettings {
                retries: 2,
                ..ProbeSettings::every(Duration::from_millis(1_500), Duration::from_millis(250))
            },
        )
    };
    (0..count).map(target).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn an_agents_configuration_is_written_and_read_back() {
    let text = concat!(
        r#"{"targets":[{"name":"target-0","address":"[2001:db8::]:443","#,
        r#""interval_ms":1500,"timeout_ms":250,"retries":2}]}"#
    );
    assert_eq!(agent_config_json(&targets(1)), text);
    assert_eq!(agent_config_json(&[]), r#"{"targets":[]}"#);
    for count in [0, 1, 2, TARGETS_MAX] {
        let sent = targets(count);
        let text = agent_config_json(&sent);
        assert_eq!(parse_agent_config(text.as_bytes(), &AddressFilter::default()), Ok(sent));
    }
}

#[test]
fn an_agent_rejects_an_invalid_configuration() {
    let good = r#"{"name":"a","address":"h:1","interval_ms":1000,"timeout_ms":500,"retries":0}"#;
    let with = |from: &str, to: &str| format!(r#"{{"targets":[{}]}}"#, good.replacen(from, to, 1));
    let cases = [
        (r#"{"targets":["#.to_string(), "1:13: not valid JSON: unexpected end"),
        (r#"{"targets":{}}"#.to_string(), "1:12: targets: expected a list, found an object"),
        ("{}".to_string(), "1:1: expected \"targets\" as the only key"),
        (format!(r#"{{"targets":[{good},{good}]}}"#), "a: another target already has this name"),
        (with("h:1", "10.0.0.7:1"), "a: 10.0.0.7 is within --deny 10.0.0.0/24"),
        (with("1000", "99"), "1:55: targets[0].interval_ms: expected 100ms to 7d, found 99"),
        (
            with("500", "1001"),
            "1:73: targets[0].timeout_ms: 1s1ms is longer than the interval of 1s",
        ),
        (with(r#","retries":0"#, ""), "1:13: targets[0]: \"retries\" is missing"),
    ];
    let reach = AddressFilter::parse([].into_iter(), ["10.0.0.0/24"].into_iter()).unwrap();
    for (text, want) in cases {
        let problems = parse_agent_config(text.as_bytes(), &reach).unwrap_err();
        assert_eq!(problems[0].to_string(), want, "{text}");
    }
}

#[test]
fn only_the_first_problems_are_listed_and_the_others_counted() {
    let reach = AddressFilter::parse([].into_iter(), ["2001:db8::/32"].into_iter()).unwrap();
    let agents = agent_config_json(&targets(100));
    let unknown = vec![r#""x": 0"#; 100].join(", ");
    let names = vec![r#""web h:1""#; 101].join(", ");
    for (problems, first, last) in [
        (
            parse_agent_config(agents.as_bytes(), &reach).unwrap_err(),
            "target-0: 2001:db8:: is within --deny 2001:db8::/32",
            "problems that are not listed: 80",
        ),
        (
            parse_fleet(format!(r#"{{{unknown}, "page": 7}}"#).as_bytes(), KeyRule::Waived)
                .unwrap_err(),
            "1:2: unknown key \"x\": the keys are in docs/reference/fleet.md",
            "problems that are not listed: 80",
        ),
        (
            parse_fleet(format!(r#"{{"targets": [{names}]}}"#).as_bytes(), KeyRule::Waived)
                .unwrap_err(),
            "1:25: targets[1].name: \"web\" is already used by targets[0]",
            "problems that are not listed: 80",
        ),
    ] {
        assert_eq!(problems.len(), PROBLEMS_MAX + 1);
        let ends = [&problems[0], &problems[PROBLEMS_MAX]].map(Problem::to_string);
        assert_eq!(ends, [first, last]);
    }
}

#[test]
fn ports_expected_closed_have_no_retries_or_slow_limit() {
    let fleet = fleet(
        r#"{"defaults": {"slow": "50ms", "retries": 3}, "targets": [
            {"name": "open", "address": "h:1"},
            {"name": "refused", "address": "h:1", "want": "refused"},
            {"name": "closed", "address": "h:1", "want": "closed", "retries": 2}]}"#,
    );
    let of = |t| (fleet.resolved(t).retries, fleet.rules_of(t).slow.is_some());
    let all: Vec<_> = fleet.targets.iter().map(of).collect();
    assert_eq!(all, [(3, true), (0, false), (0, false)]);
}

#[test]
fn rechecks_are_faster_than_the_interval_or_turned_off() {
    let fleet = fleet(
        r#"{"defaults": {"interval": "10s"}, "targets": [
            {"name": "usual", "address": "h:1"},
            {"name": "short", "address": "h:1", "interval": "2s"},
            {"name": "none", "address": "h:1", "interval": "1s"},
            {"name": "own", "address": "h:1", "retry_interval": "500ms", "down_after": 5},
            {"name": "one", "address": "h:1", "down_after": 1, "up_after": 1},
            {"name": "off", "address": "h:1", "retry_interval": "10s"}]}"#,
    );
    let of = |t| {
        let recheck = fleet.resolved(t).recheck;
        (recheck.after.as_millis(), recheck.times)
    };
    let all: Vec<_> = fleet.targets.iter().map(of).collect();
    assert_eq!(all, [(2500, 2), (1000, 2), (0, 0), (500, 4), (2500, 0), (0, 0)]);
}

//! Tests of the edit operations. A command is written with `~` between its words.

use super::*;
use crate::fleet::{KeyRule, parse_fleet};
use crate::model::Wall;

fn fleet(text: &str) -> Fleet {
    parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
}

/// Runs `set`, and returns what it prints. The edited fleet must be valid.
fn set(fleet: &mut Fleet, command: &str, loaded: Option<&Fleet>) -> Result<String, String> {
    let words: Vec<&str> = command.split('~').collect();
    let selector = if words[0] == "--fleet" { Selector::fleet() } else { fleet.selector(words[0]) };
    let mut edited = fleet.clone();
    let changes = edited.set(&selector, &Setting::parse_all(&words[1..])?, loaded)?;
    let text = edited.to_json();
    *fleet = parse_fleet(text.as_bytes(), KeyRule::Waived)
        .map_err(|problems| describe_problem(&text, &problems[0]))?;
    Ok(changes.iter().map(Change::to_string).collect::<Vec<_>>().join("\n"))
}

fn assert_edit(before: &str, command: &str, after: &str) {
    let mut edited = fleet(before);
    set(&mut edited, command, None).unwrap_or_else(|error| panic!("{command}: {error}"));
    assert_eq!(edited.to_json(), fleet(after).to_json(), "{command}");
}

#[test]
fn an_edit_may_keep_or_remove_a_mistake_but_not_make_one() {
    let with = |keys: &str| format!(r#"{{"targets":[{{"name":"t","url":"http://h"{keys}}}]}}"#);
    let mistaken = with(r#","json":{"a[name=db].ok":true}"#);
    for (setting, remedy) in [
        ("json.b[name=db].status=UP", "items[0].ok"),
        ("json.used=< 65", "json_tests"),
        ("json.used<=65", "json_tests"),
        ("address=http://h/?key=${KEY}", "${env:NAME}"),
        ("body_absent=${env:KEY}", "takes no variables"),
    ] {
        let error = set(&mut fleet(&mistaken), &format!("t~{setting}"), None).unwrap_err();
        assert!(error.contains(remedy), "{setting}: {error}");
    }
    assert_edit(&mistaken, "t~paused=true", &mistaken.replace("\"url", "\"paused\":true,\"url"));
    assert_edit(&mistaken, "t~json.a[name=db].ok=", &with(""));
    assert_edit(&with(""), "t~json.a[0]=[b=c]=d", &with(r#","json":{"a[0]":"[b=c]=d"}"#));
}

#[test]
fn an_edit_of_a_target_changes_only_what_it_names() {
    let login = r#""user":"anna","password":"pw","body":"Hi""#;
    let wiki = format!(r#""address":"h:80","script":{{"preset":"http","path":"/a",{login}}}"#);
    let web = |options: &str| format!(r#""address":"h:80","script":{{"preset":"http"{options}}}"#);
    let tcp = |keys: &str| format!(r#""address":"h:80"{keys}"#);
    for (before, settings, after) in [
        (
            &wiki,
            "address=https://i/b?c=d",
            format!(r#""address":"i:443","script":{{"preset":"https","path":"/b?c=d",{login}}}"#),
        ),
        (&wiki, "address=http://h", web(&format!(",{login}"))),
        (&wiki, "address=10.0.0.8", wiki.replace("h:80", "10.0.0.8:80")),
        (&wiki, "address=i:81", wiki.replace("h:80", "i:81")),
        (&wiki, "address=http://bob@h/a", web(r#","path":"/a","user":"bob","body":"Hi""#)),
        (&wiki, "script=https", wiki.replace("\"http\"", "\"https\"")),
        (&wiki, "user=~password=~script.body=~path=", web("")),
        (&wiki, "script=~address=ping://h", r#""address":"ping://h""#.into()),
        (&web(""), "password=12345~user=true", web(r#","user":"true","password":"12345""#)),
        (
            &web(""),
            r#"request_body={"a":1}~body="x""#,
            web(r#","request_body":"{\"a\":1}","body":"\"x\"""#),
        ),
        (&web(""), "status=200,3xx", web(r#","status":[200,"3xx"]"#)),
        (
            &web(""),
            r#"json.a.b=true~json.c=UP~json.d="1"~json.e=1,2"#,
            web(r#","json":{"a.b":true,"c":"UP","d":"1","e":"1,2"}"#),
        ),
        (&web(r#","json":{"a":1,"b":2}"#), "json.a=", web(r#","json":{"b":2}"#)),
        (
            &web(r#","headers":{"X-A":"1","B":"2"}"#),
            "headers.x-a=3",
            web(r#","headers":{"B":"2","x-a":"3"}"#),
        ),
        (&web(r#","headers":{"X-A":"1"}"#), "headers.x-a=", web("")),
        (&tcp(""), "body=a~script=http", web(r#","body":"a""#)),
        (&tcp(""), "body=a~script.preset=http", web(r#","body":"a""#)),
        (&tcp(""), "body=", tcp("")),
        (&tcp(""), "address=submission://h:80", tcp(r#","tls":"starttls","script":"smtp""#)),
        (&tcp(""), "address=submission://h:80~tls=false", tcp(r#","script":"smtp""#)),
        (
            &tcp(""),
            "tags=7, b~interval=30~title=12~down_when=1",
            tcp(r#","tags":["7","b"],"interval":"30s","title":"12","down_when":1"#),
        ),
        (&tcp(r#","tags":["a","b"],"slow":"1s""#), "tags=c~slow=", tcp(r#","tags":["c"]"#)),
        (&tcp(""), "address=imaps://h", r#""address":"h:993","tls":true,"script":"imap""#.into()),
        (&tcp(r#","tls":true,"script":"imap""#), "address=imap://h:80", tcp(r#","script":"imap""#)),
        (&r#""address":"ping://h""#.into(), "address=i", r#""address":"ping://i""#.into()),
        (
            &r#""heartbeat":"1d","grace":"1h""#.into(),
            "cron=0 2 * * *",
            r#""cron":"0 2 * * *","zone":"<+01>-1","grace":"1h""#.into(),
        ),
        (
            &r#""cron":"@daily","zone":"UTC""#.into(),
            "address=heartbeat:2d",
            r#""heartbeat":"2d""#.into(),
        ),
        (&r#""cron":"@daily""#.into(), "cron=@weekly", r#""cron":"@weekly""#.into()),
    ] {
        let file = |keys: &str| {
            format!(r#"{{"zone":"<+01>-1","targets":["o o:1",{{"name":"t",{keys}}}]}}"#)
        };
        assert_edit(&file(before), &format!("t~{settings}"), &file(&after));
    }
}

#[test]
fn an_invalid_edit_says_what_is_wrong() {
    let text = r#"{"agents":[{"name":"pi","dials_in":true},{"name":"till","dials_in":true}],
        "groups":[{"name":"shop","agents":["till"]}],"alerts":[{"name":"phone","run":["a"]}],
        "targets":["nas h:1","web https://me:pw@h/",{"name":"raw","address":"h:2","script":[{"send":"a"}]}]}"#;
    for (command, expected) in [
        ("nas~down_aftr=5", r#"nas: unknown key "down_aftr": did you mean "down_after"?"#),
        ("nas~down_aftr=", r#"did you mean "down_after"?"#),
        ("web~bdy=x", r#"did you mean "body"?"#),
        ("web~header.A=x", r#"unknown key "header": did you mean "headers"?"#),
        ("--fleet~interval=5s", r#"did you mean "defaults.interval"?"#),
        ("--fleet~page.titel=", r#"did you mean "page.title"?"#),
        ("--fleet~targets=", r#"unknown key "targets""#),
        ("nas~interval=99ms", r#"nas: interval: expected 100ms to 7d, found "99ms""#),
        ("nas~slow=100", "nas: slow: expected"),
        ("nas~tags=a,b!", "nas: tags[1]: expected a name"),
        ("nas~interval=1s~timeout=2s", "nas: timeout: 2s is longer than the interval of 1s"),
        ("nas~depends_on=wb", "nas: depends_on: no target is named wb: did you mean web?"),
        ("nas~body=x", "nas: body: this key requires a preset"),
        ("nas~address=htps://h", "did you mean https://?"),
        ("nas~address=", r#""address" is missing"#),
        ("nas~name=web", "another target is already named web"),
        ("nas~slow=1s~slow=", r#""slow" is given twice"#),
        ("web~headers.A=Bearer~s3cret", r#"expected KEY=VALUE after "headers.A"; put"#),
        ("web~script=ssh", "web: password: this key only applies to"),
        ("raw~address=https://h/", "would replace the steps"),
        ("*~name=x", "only one target can be renamed"),
        ("phone~on=down", "did you mean alert:phone?"),
        ("alert:phon~on=down", "did you mean phone?\nto create it: an alert needs exactly one of"),
        ("alert:chat~webhook=~body=ntfy", r#""webhook" is empty; if you wrote ${NAME}, put it in"#),
        ("alert:phone~run=", r#""run" is empty"#),
        ("agent:po~note=x", "no agent is named po: did you mean pi?"),
        ("agent:pi~name=po", "invite po, and then revoke pi"),
        ("agent:till~name=box", "invite box --group shop, and then revoke till"),
        ("window:1~exclude=true", "no window is named 1"),
    ] {
        let error = set(&mut fleet(text), command, None).unwrap_err();
        assert!(error.contains(expected) && !error.contains("s3cret"), "{command}: {error}");
    }
}

#[test]
fn changes_and_settings_are_shown_without_secrets() {
    let mut fleet = fleet(r#"{"targets":["web https://h/"]}"#);
    for (command, expected) in [
        ("web~interval=1m~tags=a,b", "web: interval = 1m\nweb: tags = a,b"),
        ("web~interval=1m", ""),
        ("web~interval=2m~tags=", "web: interval = 2m (was 1m)\nweb: tags reset (was a,b)"),
        ("web~user=me~password=s3cret", "web: user = me\nweb: password = ***"),
        ("web~password=s3cret2", "web: password = *** (was ***)"),
        (
            "web~headers.A=s3cret ${T}~path=/?key=s3cret",
            "web: path = /?key=***\nweb: headers.A = ***${T}",
        ),
        ("alert:a~webhook=https://h/s3cret", "alert:a: created\nalert:a: webhook = https://h/…"),
        ("alert:a~webhook=${URL}/s3cret", "alert:a: webhook = ${URL}/… (was https://h/…)"),
        ("alert:a~body=s3cret {{text}}", "alert:a: body = ***"),
        ("alert:b~run=curl,-u,s3cret", "alert:b: created\nalert:b: run = curl,***"),
        ("export:c~influx=http://h/w?p=s3cret", "export:c: created\nexport:c: influx = http://h/…"),
        ("--fleet~page.title=Home", "fleet: page.title = Home"),
    ] {
        assert_eq!(set(&mut fleet, command, None).unwrap(), expected, "{command}");
        for section in Section::ALL {
            for index in 0..fleet.names(section).len() {
                let rows = format!("{:?}", fleet.setting_rows(section, index));
                assert!(!rows.contains("s3cret"), "{command}: {rows}");
            }
        }
    }
}

#[test]
fn a_renamed_target_stays_in_every_list_that_selected_it() {
    for (before, after) in [
        (r#""cam-a""#, r#""porch""#),
        (r#""cam*""#, r#""cam*","porch""#),
        (r#""*-a","cam-b""#, r#""cam-b","porch""#),
        (r#""cam-a","*-a""#, r#""porch""#),
        (r#""cam*","group:g""#, r#""cam*","group:g""#),
        (r#""cam-b""#, r#""cam-b""#),
        (r#""*""#, r#""*""#),
    ] {
        let file = |name: &str, was: &str, list: &str| {
            format!(
                r#"{{"agents":[{{"name":"pi","dials_in":true,"anchors":["{name}"]}}],
                "targets":[{{"name":"{name}","address":"h:1","group":"g"{was}}},
                           {{"name":"cam-b","address":"h:2","depends_on":["{name}"]}}],
                "maintenance":[{{"targets":[{list}],"weekly":"Sun 02:00-03:00"}}],
                "alerts":[{{"name":"a","run":["a"],"targets":[{list}]}}],
                "export":[{{"name":"e","influx":"http://h/","targets":[{list}]}}],
                "page":{{"hide":[{list}]}}}}"#
            )
        };
        let renamed = file("porch", r#","was":"cam-a""#, after);
        assert_edit(&file("cam-a", "", before), "cam-a~name=porch", &renamed);
    }
}

#[test]
fn references_follow_a_renamed_group_or_agent() {
    let file = |agent: &str, group: &str, hidden: &str| {
        format!(
            r#"{{"agents":[{{"name":"{agent}","address":"127.0.0.1:1"}}],"page":{{"hide":[{hidden}]}},
            "groups":[{{"name":"{group}","agents":["{agent}"]}}],
            "targets":[{{"name":"a","address":"h:1","group":"{group}","agents":["{agent}"]}}]}}"#
        )
    };
    let before = file("pi", "c1", r#""group:c*""#);
    assert_edit(&before, "agent:pi~name=box", &file("box", "c1", r#""group:c*""#));
    assert_edit(&before, "group:c1~name=shop", &file("pi", "shop", r#""group:shop""#));

    let implied =
        |group: &str| format!(r#""targets":[{{"name":"a","address":"h:1","group":"{group}"}}]"#);
    let before = format!("{{{}}}", implied("g"));
    assert_edit(&before, "group:g~name=h", &format!("{{{}}}", implied("h")));
    let declared = format!(r#"{{"groups":[{{"name":"g","title":"G"}}],{}}}"#, implied("g"));
    assert_edit(&before, "group:*~title=G", &declared);
}

#[test]
fn was_names_the_target_as_the_manager_knows_it() {
    let start = fleet(r#"{"targets":["a h:1","z h:2"]}"#);
    for (renames, loads_each, expected) in [
        ("a>b b>c", true, [Some("b"), None]),
        ("a>b b>c", false, [Some("a"), None]),
        ("a>b b>a", true, [Some("b"), None]),
        ("a>b b>a", false, [None, None]),
        ("a>t z>a t>z", false, [Some("a"), Some("z")]),
        ("a>t z>a t>z", true, [Some("t"), Some("z")]),
    ] {
        let mut edited = start.clone();
        for rename in renames.split(' ') {
            let loaded = if loads_each { edited.clone() } else { start.clone() };
            set(&mut edited, &rename.replace('>', "~name="), Some(&loaded)).unwrap();
        }
        let was: Vec<_> = edited.targets.iter().map(|t| t.was.as_ref().map(Name::as_str)).collect();
        assert_eq!(was, expected, "{renames} {loads_each}");
    }
}

#[test]
fn entries_are_removed_unless_others_need_them() {
    let text = r#"{"agents":[{"name":"pi","dials_in":true,"anchors":["gw"]}],"local":true,
        "targets":["db-1 h:1","db-2 h:2","a https://h/a","b https://h/b","gw h:3","node agent:9100",
                   {"name":"c","address":"h:4","group":"g","depends_on":["a"]}],
        "maintenance":[{"targets":["b"],"weekly":"Sun 02:00-03:00"},{"targets":["*"],"weekly":"Mon 02:00-03:00"}],
        "alerts":[{"name":"log","run":["a"],"targets":["db*"]}]}"#;
    for (words, expected) in [
        ("db-1 h:4", Ok("db-1 c")),
        ("a group:g", Ok("a c")),
        ("agent:9100", Ok("node")),
        ("db* alert:log", Ok("db-1 db-2 alert:log")),
        ("window:1 b window:2", Ok("b window:1 window:2")),
        ("b", Ok("b window:1")),
        ("window:2 b", Ok("b window:2 window:1")),
        ("gw agent:pi", Ok("gw agent:pi")),
        ("xyz*", Err("no target is named xyz*")),
        ("alert:lag", Err("no alert is named lag: did you mean log?")),
        ("h:443", Err("h:443 is the address of a, b: use a name instead")),
        ("a", Err("a: c depends on it; first change that with: tcpmon-manager set c depends_on=")),
        ("gw", Err("gw: it is an anchor of pi")),
        (
            "db*",
            Err(
                "alerts[0].targets[0]: db* would no longer match any target; first change that with: tcpmon-manager set alert:log",
            ),
        ),
    ] {
        let mut fleet = fleet(text);
        let words: Vec<String> = words.split(' ').map(str::to_string).collect();
        let outcome = fleet.remove(&words).and_then(|removed| {
            fleet.require_matching_patterns().map(|()| removed.names().join(" "))
        });
        match (outcome, expected) {
            (Ok(names), Ok(expected)) => {
                assert_eq!(names, expected);
                parse_fleet(fleet.to_json().as_bytes(), KeyRule::Waived).unwrap();
            }
            (Err(error), Err(expected)) => assert!(error.starts_with(expected), "{error}"),
            (outcome, _) => panic!("{words:?}: {outcome:?}"),
        }
    }
}

const ZONED: &str = r#"{"zone":"<+01>-1","groups":[{"name":"east","zone":"<+09>-9"},{"name":"ship","zone":"UTC"}],
    "targets":[{"name":"a","address":"h:1","group":"east"},"b h:2",{"name":"c","address":"h:3","group":"ship"}]}"#;

fn add_window(fleet: &mut Fleet, line: &str) -> Result<usize, String> {
    let (settings, words): (Vec<&str>, Vec<&str>) = line.split(' ').partition(|w| w.contains('='));
    fleet.add_window(&words[0].parse()?, &words[1..], &Setting::parse_all(&settings)?)
}

#[test]
fn a_new_window_gets_the_zone_in_which_it_was_typed() {
    for (line, expected) in [
        ("b Sun 02:00-04:00", Ok(r#""weekly": "Sun 02:00-04:00", "zone": "<+01>-1" }"#)),
        (
            "a daily 22:00-07:00 title=Night",
            Ok(r#"Sat,Sun 22:00-07:00", "zone": "<+09>-9", "title": "Night""#),
        ),
        ("c Sun 02:00-04:00", Ok(r#"04:00", "zone": "UTC" }"#)),
        ("* Sun 02:00-04:00", Ok(r#"04:00", "zone": "<+01>-1" }"#)),
        (
            "a 2026-12-01 22:00 2026-12-01 23:00",
            Ok(r#""<+09>-9", "from": "2026-12-01T22:00", "to""#),
        ),
        ("a 2026-12-01T22:00Z 2026-12-01T23:00Z", Ok(r#""UTC", "from": "2026-12-01T22:00", "to""#)),
        ("a 2026-12-01T22:00Z 2026-12-01T23:00", Err("both times with a Z")),
        ("a 2026-12-01T22:00+01:00 2026-12-01T23:00+01:00", Err("expected times such as")),
        ("a 2026-12-02T22:00 2026-12-01T23:00", Err("expected a time after")),
        ("a", Err("expected times such as")),
        ("d Sun 02:00-04:00", Err("no target is named d")),
    ] {
        let mut fleet = fleet(ZONED);
        match (add_window(&mut fleet, line), expected) {
            (Ok(index), Ok(expected)) => {
                assert!(fleet.to_json().contains(expected), "{line}: {}", fleet.to_json());
                assert_eq!(add_window(&mut fleet, line), Ok(index), "{line}");
            }
            (Err(error), Err(expected)) => assert!(error.contains(expected), "{line}: {error}"),
            (outcome, _) => panic!("{line}: {outcome:?}"),
        }
    }
    let mut without_zone = fleet(r#"{"targets":["a h:1"]}"#);
    add_window(&mut without_zone, "a Sun 02:00-04:00").unwrap();
    assert!(!without_zone.to_json().contains("zone"));
}

#[test]
fn removing_the_windows_of_a_target_leaves_those_of_others() {
    let mut fleet = fleet(ZONED);
    for line in [
        "a Sun 02:00-04:00",
        "a Mon 02:00-04:00 targets=a,b",
        "* Tue 02:00-04:00",
        "c Wed 02:00-04:00",
    ] {
        add_window(&mut fleet, line).unwrap();
    }
    let a = "a".parse().unwrap();
    assert_eq!(fleet.remove_windows(&a), Ok(2));
    let lists: Vec<_> = fleet.maintenance.iter().map(|w| w.targets[0].as_str()).collect();
    assert_eq!(lists, ["b", "*", "c"]);
    assert_eq!(fleet.windows_of(&a), Ok(vec![1]));
}

#[test]
fn every_shown_setting_can_be_typed_back() {
    let text = r#"{"zone":"UTC","defaults":{"interval":"20s"},"page":{"title":"1","hide":["a","b"]},
        "agents":[{"name":"pi","dials_in":true,"anchors":["a","b"],"note":"x, y"}],
        "groups":[{"name":"g","agents":["pi"],"goal":99.5}],
        "targets":[{"name":"a","address":"h:1","tags":["7","b"],"title":"true","down_when":1,"group":"g"},
            {"name":"b","address":"h:80","script":{"preset":"http","status":[200,"3xx"],"body":"[a]",
             "json":{"list":["a","b"],"number":1,"text":"1","word":"UP","empty":""}}}],
        "maintenance":[{"targets":["a","b"],"weekly":"Sat,Sun 02:00-03:00","exclude":true}],
        "alerts":[{"name":"log","run":["log,all"],"on":["down","up"]}]}"#;
    let original = fleet(text);
    for section in Section::ALL {
        for (index, name) in original.names(section).iter().enumerate() {
            for setting in original.written_settings(section, index) {
                let mut edited = original.clone();
                let selector = Selector::new(section, name);
                let changes = edited.set(&selector, std::slice::from_ref(&setting), None);
                assert_eq!(
                    changes,
                    Ok(Vec::new()),
                    "{selector}: {}={}",
                    setting.key,
                    setting.value
                );
            }
        }
    }
}

#[test]
fn an_agent_is_created_only_with_a_way_to_reach_it() {
    let mut fleet = fleet(r#"{"agents":[{"name":"pi","dials_in":true}],"targets":["nas h:1"]}"#);
    let error = set(&mut fleet, "agent:po~note=x", None).unwrap_err();
    assert_eq!(error, "no agent is named po: did you mean pi?");
    for command in ["agent:po~dials_in=true", "agent:pa~address=127.0.0.1:1"] {
        assert!(set(&mut fleet, command, None).unwrap().contains("created"), "{command}");
    }
}

#[test]
fn local_is_reported_as_reset_only_when_it_is_disabled() {
    let text = r#"{"agents":[{"name":"pi","dials_in":true}],"local":true,"targets":[]}"#;
    let printed = |command| set(&mut fleet(text), command, None).unwrap();

    assert_eq!(printed("agent:local~outage_after=3m"), "agent:local: outage_after = 3m");
    assert_eq!(printed("--fleet~local="), "fleet: local reset (was true)");
}

const SITE_WITH_JOB: &str = r#"{"agents":[{"name":"pi","dials_in":true}],"local":true,
    "targets":["web http://h/","job heartbeat:1d"]}"#;

#[test]
fn urgent_is_inherited_from_the_defaults_and_listed_last() {
    let mut fleet = fleet(SITE_WITH_JOB);
    let entries = [
        (Section::Defaults, 0),
        (Section::Fleet, 0),
        (Section::Target, 0),
        (Section::Target, 1),
        (Section::Agent, 0),
    ];
    for (command, expected) in [
        ("web~urgent=true", "true true true true true"),
        ("--fleet~defaults.urgent=false", "false false true false false"),
        ("agent:pi~urgent=true", "false false true false true"),
        ("web~urgent=", "false false false false true"),
        ("job~urgent=false", "false false false false true"),
        ("--fleet~defaults.urgent=", "true true true false true"),
    ] {
        set(&mut fleet, command, None).unwrap();
        let rows = entries.map(|(section, index)| {
            let mut rows = fleet.setting_rows(section, index).into_iter();
            rows.rfind(|row| !row.key.ends_with("outage_after")).unwrap()
        });
        assert!(rows.iter().all(|row| row.key.ends_with("urgent")), "{rows:?}");
        assert_eq!(rows.map(|row| row.value).join(" "), expected, "{command}");
    }
}

#[test]
fn outage_after_is_inherited_from_the_defaults() {
    let mut fleet = fleet(SITE_WITH_JOB);
    for (command, expected) in [
        ("web~outage_after=1m", "1m - -"),
        ("--fleet~defaults.outage_after=3m", "1m 3m 3m"),
        ("agent:pi~outage_after=0s", "1m 3m 0s"),
        ("web~outage_after=", "3m 3m 0s"),
    ] {
        set(&mut fleet, command, None).unwrap();
        let entries = [(Section::Target, 0), (Section::Target, 1), (Section::Agent, 0)];
        let values = entries.map(|(section, index)| {
            let mut rows = fleet.setting_rows(section, index).into_iter();
            rows.find(|row| row.key == "outage_after").unwrap().value
        });
        assert_eq!(values.join(" "), expected, "{command}");
    }
}

#[test]
fn urgent_and_outage_after_change_neither_the_catalogue_nor_what_agents_are_sent() {
    let mut before = fleet(SITE_WITH_JOB);
    before.update_catalogue(Wall(1));
    for command in [
        "*~urgent=false",
        "agent:*~urgent=false",
        "--fleet~defaults.urgent=false",
        "*~outage_after=3m",
        "--fleet~defaults.outage_after=3m",
    ] {
        let mut after = before.clone();
        set(&mut after, command, None).unwrap();
        let catalogue = before.catalogue.updated(&after, Wall(1_000));
        assert!(std::sync::Arc::ptr_eq(&catalogue, &before.catalogue), "{command}");
        for agent in &before.agents {
            assert_eq!(after.targets_for(&agent.name), before.targets_for(&agent.name));
        }
    }
}

#[test]
fn yes_and_no_mean_true_and_false_only_where_text_is_refused() {
    let with = |keys: &str| format!(r#"{{"targets":[{{"name":"a","address":"h:1"{keys}}}]}}"#);
    for (command, keys) in [
        ("a~alerts=off~paused=on", r#","alerts":false,"paused":true"#),
        ("a~alerts=No~paused=yes", r#","alerts":false,"paused":true"#),
        ("a~title=off~tags=no", r#","title":"off","tags":["no"]"#),
    ] {
        assert_edit(&with(""), command, &with(keys));
    }
    assert!(set(&mut fleet(&with("")), "a~retries=off", None).is_err());
}

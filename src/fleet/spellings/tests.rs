//! Tests that each spelling means the same as the canonical form, and survives edits.

use crate::base::json::{self, Kind, Member, quote};
use crate::config::schema::{settings, spaced_object};
use crate::config::script::RawStep;
use crate::fleet::edit::{Section, Selector, Setting};
use crate::fleet::{
    Defaults, Fleet, FleetAgent, FleetGroup, FleetTarget, KeyRule, PageSettings, parse_fleet,
    parse_service_list,
};
use crate::manager::command::add::{add_rows, parse_typed_targets};
use crate::model::alert::AlertRule;
use crate::model::http::compact_json;
use crate::model::influx::ExportRule;
use crate::model::maintenance::Maintenance;
use crate::model::script::preset::Preset;
use crate::sys::clock::simulated::SeededRng;

fn parse(text: &str) -> Fleet {
    parse_fleet(text.as_bytes(), KeyRule::Waived).expect(text)
}

/// Histories are recorded under these names, so no row may ever change.
#[test]
fn derived_names_and_titles_are_frozen() {
    for (members, name, title) in [
        (r#""host": "db.lan", "port": 5432"#, "db.lan-5432", None),
        (r#""ip": "10.0.0.7""#, "10.0.0.7-ping", None),
        (r#""ip": "::1", "port": 22"#, "ip6--1-22", None),
        (r#""host": "[fd00::7]", "port": "22""#, "fd00--7-22", None),
        (r#""address": "dns://10.0.0.1/example.org""#, "10.0.0.1-dns", None),
        (r#""heartbeat": "1d""#, "heartbeat-1d", None),
        (r#""name": "", "host": "h:1""#, "h-1", None),
        (r#""name": "-nas", "address": "h:1""#, "-nas", None),
        (r#""name": "Web Server", "address": "h:1""#, "Web-Server", Some("Web Server")),
        (r#""name": "Web Server", "ip": "h", "title": "Shop""#, "Web-Server", Some("Shop")),
        (r#""name": "API (prod)", "host": "h""#, "API-prod", Some("API (prod)")),
        (r#""name": "DNS 8.8.4.4", "host": "h""#, "DNS-8.8.4.4", Some("DNS 8.8.4.4")),
        (r#""name": "Küche", "host": "h""#, "Kueche", Some("Küche")),
        (r#""name": "Сервер 1", "host": "h", "port": 22"#, "h-22", Some("Сервер 1")),
        (r#""name": "a\u001bb", "host": "h""#, "a-b", Some("a b")),
    ] {
        let target = &parse(&format!("[{{{members}}}]")).targets[0];
        assert_eq!((target.name.as_str(), target.title.as_deref()), (name, title), "{members}");
    }
}

#[test]
fn what_is_ambiguous_or_unknown_is_refused_with_its_position_and_a_remedy() {
    for (text, expected) in [
        (r#"{"servers": [], "targets": []}"#, r#"1:17: "targets" and "servers" are two"#),
        (r#"[{"host": "h", "ip": "::1"}]"#, r#"1:16: [0]: "ip" and "host" are two"#),
        (r#"[{"ip": "h", "paused": true, "enabled": false}]"#, "two spellings"),
        (r#"{"comment": "a", "description": "a"}"#, "two spellings"),
        (r#"[{"ip": "h:1", "type": "tcp", "protocol": "tcp"}]"#, "two spellings"),
        (r#"[{"ip": "h", "ip": "i"}]"#, "given twice"),
        (r#"{"retries": 1, "defaults": {"retries": 1}}"#, "also at the top"),
        (r#"[{"address": "h:1", "port": 2}]"#, r#"port 1, but "port" is 2"#),
        (r#"[{"address": "h"}]"#, r#""ping://h", "h:PORT", or a URL such as "https://h""#),
        (r#"[{"port": 1}]"#, r#""address" is missing"#),
        (r#"{"hosts": [{"ip": "h", "port": 0}]}"#, "1:32: hosts[0].port: expected"),
        (r#"[{"ip": "h", "port": "65536"}]"#, "from 1 to 65535"),
        (r#"[{"ip": "10.0.0.256", "port": 1}]"#, "expected a host name"),
        (r#"[{"ip": "h", "type": "tcp"}]"#, r#"needs a host and a "port""#),
        (r#"[{"ip": "h", "port": 53, "type": "udp"}]"#, "UDP can't be checked"),
        (r#"[{"ip": "h", "enabled": "later"}]"#, "expected true or false"),
        (r#"[{"url": "h:80"}]"#, "with its scheme"),
        (r#"[{"address": "h/health"}]"#, "with its scheme"),
        (r#"[{"url": "htps://h:1"}]"#, "did you mean https://"),
        (r#"[{"url": "http://h", "host": "h"}]"#, "gives the address too"),
        (r#"[{"host": "h", "script": "ssh"}]"#, "needs a port"),
        (r#"[{"address": "h", "tls": true}]"#, "needs a port"),
        (r#"[{"host": "h", "type": "printer"}]"#, "or a preset"),
        (r#"[{"host": "h", "port": 7, "type": "ping"}]"#, "a ping has no port"),
        (r#"[{"address": "h:1", "type": "icmp"}]"#, "a ping has no port"),
        (r#"[{"url": "ping://h", "port": 7}]"#, "has no port"),
        (r#"[{"url": "http://h", "port": 8080}]"#, "means port 80"),
        (r#"[{"url": "http://h", "type": "https"}]"#, "contradicts"),
        (r#"[{"url": "imap://h", "type": "imaps"}]"#, "contradicts"),
        (r#"[{"url": "http://h", "type": "ping"}]"#, "contradicts"),
        (r#"[{"url": "ping://h", "type": "ssh"}]"#, "contradicts"),
        (r#"[{"url": "http://h/a", "script": "http"}]"#, "options in its place"),
        (r#"[{"ip": "h", "type": "ssh", "script": "ftp"}]"#, r#"the type already sets "script""#),
        (r#"[{"url": "imaps://h", "tls": "starttls"}]"#, r#"already sets "tls""#),
        (r#"[{"url": "https://h", "tls": false}]"#, r#"already sets "tls""#),
        (r#"[{"url": "http://h", "want": "closed"}]"#, "requires an open port"),
        (r#"[{"url": "redis://:hunter2@h"}]"#, "only HTTP checks use a password"),
        (r#"[{"url": "postgres://h/db?password=hunter2"}]"#, "remove it from the URL"),
        (r#"[{"url": "http://me:hunter2@h/?key=hunter2", "script": "ssh"}]"#, "already sets"),
        (r#"[{"url": "ssh://h", "password": "hunter2"}]"#, "needs an http"),
        (r#"[{"address": "h:1", "status": "active"}]"#, "needs an http"),
        (r#"[{"address": "h:443", "status": 200}]"#, "needs an http"),
        (r#"[{"ip": "h", "type": "mysql", "user": "me"}]"#, r#""preset": "mysql", "user""#),
        (r#"[{"heartbeat": "1d", "status": 200}]"#, r#"unknown key "status""#),
        (r#"[{"url": "http://h:0", "status": 200}]"#, "[0].url"),
        (r#"[{"url": "http://h", "status": "active"}]"#, "1:32: [0].status: expected"),
        (r#"[{"url": "http://h", "status": "200,204"}]"#, "[0].status: expected"),
        (r#"[{"url": "http://h", "json.ok": true}]"#, r#"did you mean "json"?"#),
        (r#"[{"url": "http://h", "body": "a", "body": "b"}]"#, "given twice"),
        (r#"[{"url": "http://h/a", "path": "/b"}]"#, "the URL has a path too"),
        (r#"[{"url": "http://h?key=hunter2", "path": "/b"}]"#, "the URL has a path too"),
        (r#"[{"url": "http://me:a@h", "password": "hunter2"}]"#, "has a password too"),
        (r#"[{"url": "http://me:a@h", "headers": {"authorization": "hunter2"}}]"#, "a login sets"),
        (r#"[{"url": "http://h", "user": "hunter2"}]"#, r#"requires "password""#),
        (r#"[{"url": "http://h", "password": "hunter2"}]"#, r#"requires "user""#),
        (r#"[{"url": "http://h", "method": "POST", "body": "hunter2"}]"#, "request_body"),
        (r#"[{"url": "http://h", "method": "POST", "body": "a"}]"#, r#"add "request_body": """#),
        (r#"[{"url": "http://h", "method": "PUT", "json": {"a": "hunter2"}}]"#, "request_body"),
        (r#"[{"url": "http://h", "method": "PATCH", "body": {"a": 1}}]"#, "request_body"),
        (r#"[{"url": "http://h", "method": "HEAD", "body": "a"}]"#, "has no body"),
        (r#"[{"ip": "h:1", "script": {"preset": "http", "method": "POST"}, "body": "a"}]"#, "send"),
        (r#"[{"ip": "h:1", "script": {"preset": "http", "body": "a"}, "method": "HEAD"}]"#, "HEAD"),
        (r#"[{"ip": "h:1", "script": {"preset": "http", "body": "a"}, "body": "a"}]"#, "also in"),
        (r#"[{"ip": "h", "tags": "a,b"}]"#, "expected a list"),
        (r#"[{"ip": "h", "depends_on": "b"}]"#, "1:28: targets[0].depends_on"),
        (r#"{"alerts": [{"name": "a", "run": "/bin/notify"}]}"#, "expected a list"),
        (r#"[{"ip": "h", "retries": "many"}]"#, "expected a whole number"),
        (r#"[{"ip": "h", "retry_interval": 5000}]"#, r#"write "5000ms""#),
        (r#"{"monitors": []}"#, r#"did you mean "targets"?"#),
        (r#"{"checks": []}"#, r#"did you mean "targets"?"#),
        (r#"{"agents": [{"name": "a", "address": "h:1", "url": "http://h"}]}"#, "unknown key"),
        (r#"{"timeout": "2000"}"#, r#"write "2000ms""#),
        ("[,]", "not valid JSON"),
        (r#"["h:1",,]"#, "not valid JSON"),
        ("[\"h:1\", // web\n]", "does not allow comments"),
        (r#"[{"ip": "h",}, {"ip": "h"},]"#, "1:16: targets[1].name"),
        (r#"{"hosts": [], "ports": [22]}"#, "give each target its own"),
        (r#"[{"ip": "h", "ports": [22]}]"#, "one target for each"),
        (r#"{"interval": 5000}"#, r#"write "5000ms""#),
        (r#"{"interval": 3601}"#, "up to 3600"),
        (r#"{"interval": 0.5}"#, "1 to 3600 seconds"),
        (r#"{"interval": 99, "timeout": 61}"#, "up to 60"),
        (r#"{"timeout": 0}"#, "1 to 60 seconds"),
        (r#"{"timeout": 11}"#, "1:13: defaults.timeout: the timeout is longer"),
        (r#"[{"heartbeat": "1d", "interval": 5}]"#, r#"unknown key "interval""#),
        (r#"[{"address": "heartbeat:1d", "timeout": 5}]"#, r#"unknown key "timeout""#),
        (r#"[{"ip": "h", "prot": 1}]"#, r#"did you mean "port"?"#),
        (r#"[{"ip": "h", "check_interval": 5}]"#, r#"did you mean "interval"?"#),
        (r#"{"checkIntervalSeconds": 5}"#, r#"did you mean "interval"?"#),
        (r#"[{"ip": "h"}, {"host": "h"}]"#, r#"1:15: targets[1].name: "h-ping" is already"#),
        (r#"{"hosts": ["a-b h:1", {"name": "a b", "ip": "i"}]}"#, "1:32: targets[1].name"),
    ] {
        let problems = parse_fleet(text.as_bytes(), KeyRule::Waived).expect_err(text);
        assert_eq!(problems.len(), 1, "{problems:?}");
        assert!(problems[0].to_string().contains(expected), "{text}: {}", problems[0]);
        assert!(!problems[0].text.contains("hunter2"), "{}", problems[0]);
    }
}

/// Returns the end of the hint about `text`, from where it says `start`.
fn hint(text: &str, start: &str) -> String {
    let problems = parse_fleet(text.as_bytes(), KeyRule::Waived).expect_err(text);
    let mut hints = problems.iter().filter_map(|it| Some(&it.text[it.text.find(start)?..]));
    hints.next().unwrap_or_else(|| panic!("{text}: {problems:?}")).to_string()
}

/// The options of an HTTP check. Those in one group are given together or not at all.
const HTTP_OPTIONS: [&[&str]; 9] = [
    &[r#""method": "PUT""#, r#""request_body": "hunter2 ${env:A}""#],
    &[r#""path": "/a?token=hunter2""#],
    &[r#""headers": {"X-Key": "hunter2", "Accept": "${A}"}"#],
    &[r#""user": "me""#, r#""password": "hunter2""#],
    &[r#""status": ["2xx", 401]"#],
    &[r#""body": "a""#, r#""body_absent": "b""#],
    &[r#""json": {"db.ok": true}"#],
    &[r#""json_tests": {"n": {"max": 1}}"#],
    &[r#""redirects": "none""#],
];

#[test]
fn an_option_gives_the_same_target_beside_and_inside_script() {
    for seed in 1..=crate::sim::runs(1000) {
        let rng = &mut SeededRng::new(seed);
        let chosen = HTTP_OPTIONS.into_iter().filter(|_| rng.once_in(2));
        let options: Vec<String> = chosen.flatten().map(ToString::to_string).collect();
        let with_script = |options: &[String]| {
            let script = object(&[&[r#""preset": "https""#.to_string()], options].concat());
            format!(r#""address": "h:443", "script": {script}"#)
        };
        let long_form = parse(&format!("[{{{}}}]", with_script(&options)));

        let (inside, beside): (Vec<_>, Vec<_>) =
            options.iter().cloned().partition(|_| rng.once_in(2));
        for (check, mut members) in [
            (r#""url": "https://h/""#.to_string(), options.clone()),
            (r#""host": "h", "type": "https""#.to_string(), options.clone()),
            (r#""address": "h:443", "script": "https""#.to_string(), options.clone()),
            (with_script(&inside), beside),
        ] {
            members.insert(rng.below(members.len() as u64 + 1) as usize, check);
            let text = format!("[{}]", object(&members));
            assert_eq!(parse(&text), long_form, "seed {seed}: {text}");
        }
    }
}

#[test]
fn what_only_resembles_a_refused_combination_is_accepted() {
    for members in [
        r#""url": "http://me@h", "password": "a""#,
        r#""url": "http://h", "user": "token", "password": """#,
        r#""url": "http://h", "method": "POST", "request_body": "", "body": "a""#,
        r#""url": "http://h", "method": "POST", "status": 201"#,
        r#""url": "http://h", "method": "GET", "json": {"a": 1}"#,
        r#""ip": "h:1", "script": {"preset": "http", "method": "POST", "body": "a", "user": "b"}"#,
    ] {
        parse(&format!("[{{{members}}}]"));
    }
}

#[test]
fn a_single_name_is_a_list() {
    let file = r#"{"agents": [{"name": "pi", "dials_in": true, "anchors": <"a">}],
        "groups": [{"name": "g", "agents": <"pi">}], "page": {"hide": <"b*">},
        "targets": ["a h:1", {"name": "b", "ip": "h", "group": "g",
                                "depends_on": <"a">, "tags": <"t">, "agents": <"pi">}],
        "maintenance": [{"targets": <"a">, "weekly": "Sun 02:00-03:00"}],
        "alerts": [{"name": "m", "smtp": "smtp://h", "from": "a@h.example", "to": <"b@h.example">,
                    "on": <"down">, "targets": <"group:g">}]}"#;
    assert_eq!(
        parse(&file.replace(['<', '>'], "")),
        parse(&file.replace('<', "[").replace('>', "]"))
    );
}

#[test]
fn alerts_of_the_wrong_shape_get_a_valid_receiver() {
    for (text, expected) in [
        (r#"{"ntfy": "https://push.lan/hunter2"}"#, r#""body": "ntfy""#),
        (r#"{"alerts": ["https://hooks.slack.com/hunter2"]}"#, "webhook"),
        (r#"{"alerts": {"webhook": "https://h/hunter2"}}"#, r#"URL" }"#),
        (r#"{"alerts": [{"name": "a", "url": "https://h/"}]}"#, "webhook"),
        (r#"{"notify": {"email": "me@example.org"}}"#, "smtp"),
        (r#"[{"ip": "h", "alert": "https://ntfy.sh/a"}]"#, "webhook"),
    ] {
        let example = hint(text, "\"alerts\": [");
        assert!(example.contains(expected) && !example.contains("hunter2"), "{example}");
        assert_eq!(parse(&format!("{{{example}}}")).alerts.len(), 1);
    }
    let other_mistake = br#"{"alerts": [{"name": "a", "run": ["/n"], "repeat": 0}]}"#;
    assert_eq!(parse_fleet(other_mistake, KeyRule::Waived).unwrap_err().len(), 1);
}

#[test]
fn an_edit_of_a_check_leaves_nothing_of_its_old_url() {
    for check in [r#""http://me:old@h/""#, r#""http://h/", "user": "me", "password": "old""#] {
        let original =
            format!(r#"{{"targets": [{{"name": "a", "url": {check}, "interval": 300,}},]}}"#);
        let before = parse(&original);
        for setting in ["password=new", "password=", "script=", "address=http://me:new@h/"] {
            let mut edited = before.clone();
            edited
                .set(&before.selector("a"), &Setting::parse_all(&[setting]).unwrap(), None)
                .unwrap();
            let text = edited.to_json_as_written(original.as_bytes(), &before);
            assert!(!text.contains("old") && text.contains("300"), "{text}");
            assert_eq!(parse(&text).to_json(), edited.to_json());
        }
    }
}

#[test]
fn commas_in_strings_are_no_trailing_commas() {
    assert_eq!(parse(r#"{"comment": ",] \",} \\", }"#).comment.unwrap(), r#",] ",} \"#);
}

#[test]
fn a_random_address_in_an_object_gives_the_same_target_as_add() {
    const SCHEMES: [&str; 12] = [
        "",
        "http://",
        "HTTPS://",
        "https://me:p%40,w@",
        "tcp://",
        "tls://",
        "imaps://",
        "postgres://me@",
        "ping://",
        "dns://",
        "snmp://",
        "htps://",
    ];
    for seed in 1..=crate::sim::runs(2000) {
        let rng = &mut SeededRng::new(seed);
        let scheme = *rng.one_of(&SCHEMES);
        let host = *rng.one_of(&["h", "10.0.0.7", "[fd00::7]", "bücher.example"]);
        let port = *rng.one_of(&["", ":443", ":8080", ":0"]);
        let path = *rng.one_of(&["", "", "/", "/example.org", "/a?b=c,d#e"]);
        let address = format!("{scheme}{host}{port}{path}");
        let key = *rng.one_of(&["address", "host", "ip", "url"]);
        if address == host || (key == "url" && scheme.is_empty()) {
            continue;
        }

        let mut added = Fleet::default();
        add_rows(&mut added, &parse_typed_targets(&[format!("a={address}")]));
        let text = format!(r#"[{{"name": "a", "{key}": "{address}"}}]"#);
        let loaded = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap_or_default();
        assert_eq!(loaded.to_json(), added.to_json(), "seed {seed}: {text}");
    }
}

#[test]
fn an_edited_target_keeps_the_spelling_of_its_other_keys() {
    let original = r#"[{"name": "Web Server", "host": "h", "port": "80", "interval": 5}]"#;
    let before = parse(original);
    let mut edited = before.clone();
    edited.set(&before.selector("Web-Server"), &[Setting::new("slow", "1s")], None).unwrap();
    assert_eq!(
        edited.to_json_as_written(original.as_bytes(), &before).trim_end(),
        r#"[ { "name": "Web Server", "host": "h", "port": "80", "interval": 5, "slow": "1s" } ]"#
    );
}

/// Members of an object in their canonical form, followed by other spellings. `#` stands for the
/// number of the target.
type Spellings = &'static [&'static str];

const NAMES_AND_ADDRESSES: &[Spellings] = &[
    &[
        r#""name": "h#-80", "address": "h#:80""#,
        r#""address": "h#:80""#,
        r#""host": "h#", "port": 80"#,
        r#""port": "80", "address": "h#", "type": "tcp""#,
    ],
    &[
        r#""name": "h#-ping", "address": "ping://h#""#,
        r#""host": "h#""#,
        r#""ip": "h#""#,
        r#""address": "h#", "type": "ICMP""#,
        r#""url": "ping://h#", "type": "ping""#,
    ],
    &[
        r#""name": "h#-443", "address": "h#:443", "script": { "preset": "https", "path": "/a" }"#,
        r#""address": "https://h#/a""#,
        r#""url": "https://h#/a", "type": "http""#,
        r#""host": "https://h#/a", "port": 443, "protocol": "tcp""#,
        r#""url": "https://h#", "path": "/a""#,
        r#""address": "h#:443", "script": "https", "path": "/a""#,
    ],
    &[
        r#""name": "h#-993", "address": "h#:993", "tls": true, "script": "imap""#,
        r#""url": "imaps://h#""#,
        r#""url": "tls://h#:993", "script": "imap""#,
        r#""url": "imap://h#:993", "tls": true"#,
        r#""address": "h#", "type": "imaps""#,
        r#""host": "h#", "port": 993, "type": "IMAP""#,
        r#""address": "h#:993", "type": "tcp", "tls": true, "script": "imap""#,
    ],
    &[
        r#""name": "Web-#", "title": "Web #", "address": "[::1]:65535""#,
        r#""name": "Web #", "ip": "::1", "port": 65535, "protocol": "TCP""#,
        r#""name": "Web #", "address": "[::1]:65535""#,
    ],
];
const TARGET_SETTINGS: &[Spellings] = &[
    &[r#""interval": "1h""#, r#""interval": 3600"#, r#""interval": "3600""#],
    &[r#""timeout": "2s500ms""#, r#""timeout": 2.5"#, r#""timeout": "2.5""#],
    &[r#""retries": 3"#, r#""retries": "3""#],
    &[r#""retry_interval": "2s""#, r#""retry_interval": 2"#, r#""retry_interval": "2""#],
    &[r#""tags": ["a"]"#, r#""tags": "a""#],
    &[r#""comment": "a""#, r#""description": "a""#],
];
const PAUSES: &[Spellings] =
    &[&[r#""paused": true"#, r#""enabled": false"#], &[r#""paused": false"#, r#""enabled": true"#]];
const FLEET_SETTINGS: &[Spellings] = &[
    &[r#""comment": "b""#, r#""description": "b""#],
    &[r#""page": { "url": "https://h/" }"#, r#""page": { "url": "https://h/", }"#],
    &[
        r#""defaults": { "interval": "1m30s", "timeout": "1m", "retries": 2 }"#,
        r#""defaults": { "interval": 90, "timeout": 60, "retries": 2 }"#,
        r#""interval": 90, "timeout": 60, "retries": "2""#,
        r#""interval": "90s", "defaults": { "timeout": 60, "retries": 2 }"#,
    ],
];
const TARGET_EDITS: [&str; 11] = [
    "tags=a,b",
    "script=",
    "address=http://i/#",
    "name=new#",
    "title=",
    "title=T",
    "address=i:#1",
    "interval=7s",
    "paused=",
    "comment=",
    "slow=1s",
];
const FLEET_EDITS: [&str; 5] =
    ["page.title=T", "defaults.interval=2m", "defaults.retries=", "defaults.slow=1s", "comment=c"];

/// A list of JSON members or values, both in the canonical form and as somebody may write it.
#[derive(Default)]
struct Twins {
    canonical: Vec<String>,
    written: Vec<String>,
}

impl Twins {
    fn push(&mut self, spellings: Spellings, rng: &mut SeededRng) {
        self.canonical.push(spellings[0].to_string());
        self.written.push(rng.one_of(spellings).to_string());
    }

    fn some_of(settings: &[Spellings], rng: &mut SeededRng) -> Twins {
        let mut members = Twins::default();
        for spellings in settings {
            if rng.once_in(2) {
                members.push(spellings, rng);
            }
        }
        members
    }
}

fn object(members: &[String]) -> String {
    format!("{{ {} }}", members.join(", "))
}

fn random_targets(rng: &mut SeededRng) -> Twins {
    let mut targets = Twins::default();
    targets.push(&[r#"{ "name": "nas", "address": "nas:445" }"#, r#""nas nas:445""#], rng);
    for number in ["1", "2", "3", "4"] {
        let mut members = Twins::some_of(TARGET_SETTINGS, rng);
        members.push(rng.one_of::<Spellings>(NAMES_AND_ADDRESSES), rng);
        members.push(rng.one_of::<Spellings>(PAUSES), rng);
        targets.canonical.push(object(&members.canonical).replace('#', number));
        targets.written.push(object(&members.written).replace('#', number));
    }
    targets
}

/// Makes a random edit. `untouched` has the text of each target that no edit has changed yet.
fn edit(fleet: &mut Fleet, untouched: &mut Vec<Option<String>>, step: u32, rng: &mut SeededRng) {
    let index = rng.below(fleet.targets.len() as u64) as usize;
    match rng.below(5) {
        0 => {
            fleet.targets.remove(index);
            untouched.remove(index);
        }
        1 => {
            fleet.targets.push(format!("added{step} h:1").parse().unwrap());
            untouched.push(None);
        }
        2 => {
            let settings = Setting::parse_all(&[rng.one_of(&FLEET_EDITS)]).unwrap();
            fleet.set(&Selector::new(Section::Fleet, "fleet"), &settings, None).unwrap();
        }
        _ => {
            let setting = rng.one_of(&TARGET_EDITS).replace('#', &step.to_string());
            let target = fleet.selector(fleet.targets[index].name.as_str());
            fleet.set(&target, &Setting::parse_all(&[setting]).unwrap(), None).unwrap();
            untouched[index] = None;
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn a_random_spelling_equals_the_canonical_form_before_and_after_random_edits() {
    for seed in 1..=crate::sim::runs(500) {
        let rng = &mut SeededRng::new(seed);
        let targets = random_targets(rng);
        let mut top_level = Twins::some_of(FLEET_SETTINGS, rng);
        let mut key = *rng.one_of(&["targets", "servers", "services", "hosts"]);
        let comma = *rng.one_of(&["", ","]);
        let mut text = format!("[{}{comma}]", targets.written.join(", "));
        if top_level.written.is_empty() && rng.once_in(2) {
            key = "";
        } else {
            top_level.written.push(format!(r#""{key}": {text}"#));
            text = object(&top_level.written);
        }
        top_level.canonical.push(format!(r#""targets": [{}]"#, targets.canonical.join(", ")));
        let mut fleet = parse(&object(&top_level.canonical));
        assert_eq!(parse(&text), fleet, "seed {seed}: {text}");

        let mut untouched: Vec<_> = targets.written.into_iter().map(Some).collect();
        for step in 1..=4 {
            edit(&mut fleet, &mut untouched, step, rng);
            text = fleet.to_json_as_written(text.as_bytes(), &parse(&text));
            assert_eq!(parse(&text), parse(&fleet.to_json()), "seed {seed}: {text}");
            for kept in untouched.iter().flatten().map(String::as_str).chain([key]) {
                assert!(text.contains(kept), "seed {seed}: {kept} is not in {text}");
            }
        }
    }
}

#[test]
fn defaults_at_the_top_stay_there() {
    let original = r#"{"interval": 30, "timeout": 5, "servers": []}"#;
    let before = parse(original);
    let mut edited = before.clone();
    let settings = Setting::parse_all(&["timeout=2s", "retries=3"]).unwrap();
    edited.set(&Selector::new(Section::Defaults, "defaults"), &settings, None).unwrap();
    let text = edited.to_json_as_written(original.as_bytes(), &before);
    assert_eq!(
        text.split_whitespace().collect::<String>(),
        r#"{"interval":30,"timeout":"2s","defaults":{"retries":3},"servers":[]}"#
    );
}

/// For each table, files with `@` in place of an entry, and entries that together have all its keys.
const TABLES: [(&str, &[&str]); 11] = [
    (
        "@",
        &[
            r#"{"zone": "UTC", "agents": [], "local": true, "defaults": {"retries": 0}, "groups": [],
            "targets": [], "maintenance": [], "alerts": [], "export": [], "page": {}, "comment": "a"}"#,
        ],
    ),
    (
        r#"{"defaults": @}"#,
        &[
            r#"{"interval": 30, "timeout": 2.5, "retries": 2, "slow": "1s", "loss": 5, "down_after": 4,
            "up_after": 3, "retry_interval": 2, "down_when": "any", "cert_days": 21, "key_file": "k",
            "urgent": false, "outage_after": "1m"}"#,
        ],
    ),
    (
        r#"["b h:2", @]"#,
        &[
            r#"{"name": "a", "address": "h:1", "interval": 30, "timeout": 2, "retries": 0,
                "family": 4, "tls": true, "server_name": "i", "cert": "required", "script": "ssh",
                "slow": "1s", "loss": 5, "down_after": 4, "up_after": 3, "retry_interval": 2,
                "down_when": 1, "cert_days": 21, "needs_line": true, "agents": "local",
                "depends_on": "b", "group": "g", "tags": "t", "title": "A", "paused": true,
                "goal": 99.9, "was": "c", "alerts": false, "urgent": false, "outage_after": "1m"}"#,
            r#"{"host": "h", "port": 1, "type": "tcp", "want": "closed", "enabled": false,
                "goal": false, "description": "a"}"#,
            r#"{"url": "smtp://h", "tls": "starttls"}"#,
            r#"{"address": "dns://h/a", "answer": "10.0.0.1"}"#,
            r#"{"heartbeat": "1d", "grace": "1h"}"#,
            r#"{"cron": "@daily", "zone": "UTC"}"#,
            r#"{"url": "http://h", "method": "PUT", "request_body": "a", "status": 204}"#,
        ],
    ),
    (
        r#"[{"address": "h:1", "script": @}]"#,
        &[r#"{"preset": "https", "method": "PUT", "path": "/a", "headers": {"A": "b"},
            "request_body": "a", "status": 200, "body": "a", "body_absent": "b", "json": {"a": "2"},
            "json_tests": {"a": {"max": 1}}, "redirects": "none", "user": "me", "password": "a"}"#],
    ),
    (
        r#"[{"address": "h:1", "script": [@]}]"#,
        &[
            r#"{"send": "a"}"#,
            r#"{"expect": "a", "expect_start": "b", "reject": "c"}"#,
            r#"{"tls": "h", "cert": "required"}"#,
        ],
    ),
    (
        r#"{"targets": ["a h:1"], "agents": [@]}"#,
        &[
            r#"{"name": "a", "dials_in": true, "key_file": "k", "anchors": "a", "outage_after": "1m",
                "line_loss": 5, "main_line": "10.0.0.0/8", "note": "a", "line_latency": 0,
                "urgent": false}"#,
            r#"{"name": "a", "address": "h:1", "dials_in": false}"#,
        ],
    ),
    (
        r#"{"groups": [@]}"#,
        &[r#"{"name": "g", "agents": "local", "token_file": "t", "title": "G", "zone": "UTC",
            "goal": 99}"#],
    ),
    (
        r#"{"maintenance": [@]}"#,
        &[
            r#"{"targets": "*", "weekly": "Sat-Sun 02:00-04:00", "zone": "UTC", "exclude": true,
                "title": "A"}"#,
            r#"{"targets": "*", "from": "2026-12-01T22:00Z", "to": "2026-12-01T23:00Z"}"#,
        ],
    ),
    (
        r#"{"alerts": [@]}"#,
        &[
            r#"{"name": "a", "on": "down", "targets": "*", "webhook": "http://h/", "body": "slack",
                "headers": {"A": "b"}, "proxy": "http://p:1", "timeout": "5s", "repeat": "1h",
                "group_wait": "5s", "quiet": "22:00-07:00"}"#,
            r#"{"name": "a", "smtp": "smtp://h", "from": "a@h", "to": "b@h", "cert": "trusted"}"#,
            r#"{"name": "a", "smtp": "smtp://me@h", "password": "a", "from": "a@h", "to": "b@h"}"#,
            r#"{"name": "a", "smtp": "smtp://me@h", "password_file": "p", "from": "a@h", "to": "b@h"}"#,
            r#"{"name": "a", "webhook_file": "f"}"#,
            r#"{"name": "a", "run": ["/n"]}"#,
        ],
    ),
    (
        r#"{"export": [@]}"#,
        &[r#"{"name": "a", "influx": "http://h/write", "token_file": "t", "proxy": "http://p:1",
            "targets": "*", "since": "1d", "timeout": "5s"}"#],
    ),
    (r#"{"page": @}"#, &[r#"{"title": "A", "note": "b", "hide": "*", "url": "http://h/"}"#]),
];

#[test]
fn every_key_takes_each_spelling_of_its_type() {
    const WORD_KEYS: &str = "cert down_when method on preset redirects type want weekly zone";
    let tables = [
        settings(&Fleet::default()),
        settings(&Defaults::default()),
        settings(&FleetTarget::default()),
        settings(&Preset::default()),
        settings(&RawStep::default()),
        settings(&FleetAgent::default()),
        settings(&FleetGroup::default()),
        settings(&Maintenance::default()),
        settings(&AlertRule::default()),
        settings(&ExportRule::default()),
        settings(&PageSettings::default()),
    ];
    let mut faults = Vec::new();
    for ((file, entries), table) in TABLES.into_iter().zip(tables) {
        for [key, ..] in table {
            assert!(entries.concat().contains(&format!("\"{key}\":")), "no entry has {key}");
        }
        for entry in entries {
            let members = json::parse_object(entry.as_bytes()).unwrap();
            let read = |key: &str, spelling: Option<&str>| {
                let others = members.iter().filter(|it| it.key != key);
                let others = others.map(|it| (&*it.key, compact_json(it.value)));
                let entry = spaced_object(others.chain(spelling.map(|it| (key, it.to_string()))));
                parse_fleet(file.replace('@', &entry).as_bytes(), KeyRule::Waived).ok()
            };
            for Member { key, value, .. } in &members {
                let usual = compact_json(*value);
                let mut expect_same = |spelling: &str, meaning: Option<&str>| {
                    let expected = read(key, meaning);
                    if read(key, Some(spelling)) != expected
                        || (meaning.is_some() && expected.is_none())
                    {
                        faults.push(format!("{file}: {key}: {spelling}"));
                    }
                };
                expect_same("null", None);
                let Some(text) = value.str() else {
                    if matches!(value.kind(), Kind::Number(_) | Kind::Bool(_)) {
                        expect_same(&quote(&usual), Some(&usual));
                        expect_same(&quote(&usual.to_uppercase()), Some(&usual));
                    }
                    continue;
                };
                let is_word = WORD_KEYS.split(' ').any(|it| it == key);
                if is_word || matches!(&*text, "ssh" | "starttls" | "slack") {
                    expect_same(&usual.to_uppercase(), Some(&usual));
                    expect_same(&usual.to_lowercase(), Some(&usual));
                }
                let keeps_empty = matches!(&**key, "request_body" | "user")
                    || (key == "password" && entry.contains("preset"))
                    || (key == "tls" && text == "h");
                if keeps_empty {
                    assert!(read(key, Some("\"\"")).is_some_and(|it| Some(it) != read(key, None)));
                } else {
                    expect_same("\"\"", None);
                }
            }
        }
    }
    assert_eq!(faults, [""; 0]);
}

#[test]
fn a_file_takes_the_units_and_names_that_people_write() {
    const TARGET: &str = r#"[{"name": "a", "address": "h:1", @}]"#;
    const WINDOW: &str = r#"{"maintenance": [{"targets": ["*"], @}]}"#;
    for (file, written, canonical) in [
        (TARGET, r#""interval": "15 min""#, r#""interval": "15m""#),
        (TARGET, r#""interval": "1 hour""#, r#""interval": "1h""#),
        (TARGET, r#""slow": "1.5s""#, r#""slow": "1500ms""#),
        (TARGET, r#""loss": "2%""#, r#""loss": 2"#),
        (TARGET, r#""goal": "99.9 %""#, r#""goal": 99.9"#),
        ("[{@}]", r#""address": "heartbeat:1w""#, r#""address": "heartbeat:7d""#),
        ("[{@}]", r#""heartbeat": "2 weeks""#, r#""heartbeat": "14d""#),
        (WINDOW, r#""weekly": "Sunday 02:00-04:00""#, r#""weekly": "Sun 02:00-04:00""#),
        (WINDOW, r#""weekly": "monday-friday 22:00-06:00""#, r#""weekly": "Mon-Fri 22:00-06:00""#),
    ] {
        let [written, canonical] = [written, canonical].map(|it| parse(&file.replace('@', it)));
        assert_eq!(written.targets, canonical.targets);
        assert_eq!(written.maintenance, canonical.maintenance);
    }
    for member in [
        r#""interval": "1 month""#,
        r#""interval": "1 30m""#,
        r#""retries": "2%""#,
        r#""loss": "0.5%""#,
    ] {
        assert!(parse_fleet(TARGET.replace('@', member).as_bytes(), KeyRule::Waived).is_err());
    }
}

#[test]
fn a_key_that_is_not_set_contradicts_no_other() {
    for (text, plain) in [
        (
            r#"[{"url": "", "ip": "h", "port": null, "type": "", "path": "", "tls": null}]"#,
            r#"[{"ip": "h"}]"#,
        ),
        (
            r#"[{"url": "http://h", "host": "", "user": "", "cron": null}]"#,
            r#"[{"url": "http://h"}]"#,
        ),
        (r#"[{"url": "http://h", "password": "", "script": null}]"#, r#"[{"url": "http://h"}]"#),
        (
            r#"[{"ip": "h:1", "script": {"preset": "mysql", "user": ""}}]"#,
            r#"[{"ip": "h:1", "script": "mysql"}]"#,
        ),
        (
            r#"{"alerts": [{"name": "a", "run": ["/n"], "webhook": "", "password": "", "to": null}]}"#,
            r#"{"alerts": [{"name": "a", "run": ["/n"]}]}"#,
        ),
        (
            r#"[{"url": "http://h", "json_tests": {"a": {"min": "1.5"}, "b": {"exists": "False"}}}]"#,
            r#"[{"url": "http://h", "json_tests": {"a": {"min": 1.5}, "b": {"exists": false}}}]"#,
        ),
    ] {
        assert_eq!(parse(text), parse(plain), "{text}");
    }
    let tests =
        parse(r#"[{"url": "http://h", "json_tests": {"a": {"not": "2", "contains": "No"}}}]"#);
    assert!(tests.to_json().contains(r#"{ "not": "2", "contains": "No" }"#));
    for member in [r#""port": """#, r#""down_after": """#, r#""paused": """#, r#""retries": "1.5""#]
    {
        let text = format!(r#"[{{"ip": "h", {member}}}]"#);
        assert!(parse_fleet(text.as_bytes(), KeyRule::Waived).is_err(), "{text}");
    }
}

#[test]
fn a_name_server_without_a_name_is_queried_unless_the_target_asks_for_tcp() {
    for (target, expected) in [
        (r#""dns://h:53""#, "h-53 dns://h:53"),
        (r#""dns://10.0.0.2""#, "10.0.0.2-53 dns://10.0.0.2:53"),
        (r#""a dns://[::1]:5353/""#, "a dns://[::1]:5353"),
        (r#"{"url": "DNS://h:53", "port": 53}"#, "h-53 dns://h:53"),
        (r#"{"address": "dns://h:53", "type": "tcp"}"#, "h-53 h:53"),
        (r#"{"address": "dns://h:53", "want": "closed"}"#, "h-53 h:53"),
        (r#"{"address": "dns://h:853", "tls": true}"#, "h-853 h:853"),
        (r#""dns://h:853""#, "h-853 h:853"),
    ] {
        let fleet = parse(&format!("[{target}]"));
        assert_eq!(parse(&fleet.to_json()), fleet);
        let target = &fleet.targets[0];
        assert_eq!(format!("{} {}", target.name, target.full_address()), expected);
    }
    let answered = br#"[{"address": "dns://h:53", "answer": "10.0.0.1"}]"#;
    assert!(parse_fleet(answered, KeyRule::Waived).is_err());
}

#[test]
fn cert_days_turns_on_tls_only_where_the_port_starts_with_it() {
    for (members, edit, has_tls) in [
        (r#""address": "h:443", "cert_days": 30"#, "slow=1s", true),
        (r#""address": "h:993", "cert_days": 30, "server_name": "i""#, "slow=1s", true),
        (r#""address": "h:443""#, "cert_days=30", true),
        (r#""address": "h:443""#, "slow=1s", false),
        (r#""address": "h:443", "cert_days": 30"#, "cert_days=0", false),
        (r#""address": "h:443", "cert_days": 30"#, "address=h:22", false),
        (r#""address": "h:443", "cert_days": 30"#, "tls=false", false),
        (r#""address": "h:443", "cert_days": 30, "tls": false"#, "slow=1s", false),
        (r#""address": "h:443", "cert_days": 30, "want": "closed""#, "slow=1s", false),
        (r#""address": "h:443", "cert_days": 30, "script": "ssh""#, "slow=1s", false),
        (r#""address": "h:587", "cert_days": 30"#, "slow=1s", false),
        (r#""address": "dns://h:443/a", "cert_days": 30"#, "slow=1s", false),
    ] {
        let mut fleet = parse(&format!(
            r#"{{"defaults": {{"cert_days": 7}}, "targets": [{{"name": "a", {members}}}]}}"#
        ));
        fleet.set(&fleet.selector("a"), &Setting::parse_all(&[edit]).unwrap(), None).unwrap();
        let fleet = parse(&fleet.to_json());
        assert_eq!(fleet.resolved(&fleet.targets[0]).script.has_tls(), has_tls, "{members} {edit}");
    }
}

#[test]
fn commands_refuse_a_password_that_looks_like_a_port() {
    for (url, is_refused) in [
        ("postgres://shop:1984?winter@db", true),
        ("redis://cache:1984/winter@db", true),
        ("http://ann:1984#winter@nas/", true),
        ("https://ann:1984?winter@nas/?a=b", true),
        ("http://nas:8080/users/@me", false),
        ("https://nas:8080/#/to/ann@example.org", false),
        ("http://nas:8080?mail=ann@example.org", false),
        ("postgres://db:5432/shop?user=shop@db", false),
        ("amqp://[::1]/a@b", false),
    ] {
        for rows in
            [parse_typed_targets(&[format!("a={url}")]), parse_service_list(&format!("a {url}"))]
        {
            let outcome = add_rows(&mut Fleet::default(), &rows);
            assert_eq!(outcome.added.is_empty(), is_refused, "{url}: {outcome}");
            assert!(
                !outcome.to_string().contains("winter") && !outcome.to_string().contains("1984")
            );
        }
        let mut fleet = parse(&format!(r#"["a {url}", {{"name": "b", "url": "{url}"}}]"#));
        let result = fleet.set(&fleet.selector("a"), &[Setting::new("address", url)], None);
        assert_eq!(result.is_err_and(|error| !error.contains("1984")), is_refused, "{url}");
    }
}

#[test]
fn a_name_may_be_a_long_sentence_but_not_a_document() {
    for (len, is_valid) in [(1_000, true), (1_001, false), (8_000_000, false)] {
        let text =
            format!(r#"{{"targets": [{{"name": "{}", "address": "h:1"}}]}}"#, "ü".repeat(len));
        let outcome = crate::fleet::parse_fleet(text.as_bytes(), KeyRule::Waived);
        assert_eq!(outcome.is_ok(), is_valid, "{len}");
    }
}

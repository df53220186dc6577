//! Tests that one round of errors says how to get what the file asks for.

use crate::base::json;
use crate::config::Problem;
use crate::fleet::{KeyRule, parse_fleet};
use crate::model::http::compact_json;

fn errors(text: &str) -> String {
    let problems = parse_fleet(text.as_bytes(), KeyRule::Waived).expect_err(text);
    problems.iter().map(|problem| format!("{problem}\n")).collect()
}

#[test]
fn an_unknown_key_gets_one_remedy_that_fits_on_a_line() {
    const WEB: &str = r#"[{"url": "https://h/", @}]"#;
    const PORT: &str = r#"[{"address": "dns:53", @}]"#;
    const DNS: &str = r#"[{"address": "dns://h/a", @}]"#;
    const RECEIVER: &str = r#"{"alerts": [{"name": "a", "run": ["/n"], @}]}"#;
    const HOOK: &str = r#"{"alerts": [{"name": "a", "webhook": "https://h/", @}]}"#;
    for (file, member, expected) in [
        (WEB, r#""keyword": "hunter2""#, r#"did you mean "body"?"#),
        (WEB, r#""match": "a""#, r#""body"?"#),
        (WEB, r#""not_contains": "a""#, r#""body_absent"?"#),
        (WEB, r#""body_absnt": "a""#, r#""body_absent"?"#),
        (WEB, r#""expect": 200"#, r#""status"?"#),
        (WEB, r#""expected_status": 200"#, r#""status"?"#),
        (WEB, r#""expect": {"status": 200}"#, r#""status", "body" or "json""#),
        (WEB, r#""data": "hunter2""#, r#""request_body"?"#),
        (WEB, r#""auth": "a:hunter2""#, r#""user" and "password""#),
        (WEB, r#""user_agent": "a""#, r#""headers": {"#),
        (WEB, r#""follow_redirects": false"#, r#""none""#),
        (WEB, r#""body_regex": "a.*""#, "plain text"),
        (WEB, r#""certExpiryDays": 30"#, r#""cert_days""#),
        (WEB, r#""verify_ssl": false"#, r#""cert": "warn" to allow any"#),
        (WEB, r#""insecure": true"#, r#""cert": "warn" to allow any"#),
        (WEB, r#""verify_tls": true"#, r#""trusted" to verify"#),
        (WEB, r#""expected_latency": 200"#, r#""slow""#),
        (WEB, r#""alert_after": 3"#, r#""down_after""#),
        (WEB, r#""author": "a""#, "docs/reference/checks.md"),
        (PORT, r#""retry_delay": 2"#, r#""retry_interval""#),
        (PORT, r#""max_retries": 2"#, r#""retries"?"#),
        (PORT, r#""expect": "a""#, r#""script""#),
        (PORT, r#""keyword": "a""#, "URL"),
        (PORT, r#""department": "a""#, "docs/reference/checks.md"),
        (DNS, r#""expect": "10.0.0.1""#, r#""answer""#),
        (DNS, r#""record_type": "A""#, "?type="),
        (r#"[{"heartbeat": "1d", @}]"#, r#""timeout": 5"#, r#""grace""#),
        ("{@}", r#""down_after": 5"#, r#"in "defaults""#),
        ("{@}", r#""version": 1"#, "docs/reference/fleet.md"),
        ("{@}", r#""metrics": true"#, "--http"),
        (RECEIVER, r#""command": "a""#, r#""run": ["#),
        (HOOK, r#""user": "a""#, r#"URL in "webhook""#),
        (HOOK, r#""token": "hunter2""#, r#"URL in "webhook""#),
        (&HOOK.replace("//h", "//ntfy.sh"), r#""token": "hunter2""#, "Bearer TOKEN"),
        (HOOK, r#""delay": "5m""#, "outage_after"),
        (HOOK, r#""type": "webhook""#, "keys already say"),
        (HOOK, r#""type": "slack""#, r#"as "body""#),
        (RECEIVER, r#""type": "command""#, "keys already say"),
        (RECEIVER, r#""groups": ["a"]"#, "group:NAME"),
        (RECEIVER, r#""colour": 1"#, "docs/reference/alerts.md"),
        (r#"{"agents": [{"name": "a", "dials_in": true, @}]}"#, r#""os": 1"#, "reference/sites.md"),
    ] {
        let text = file.replace('@', member);
        let problems = parse_fleet(text.as_bytes(), KeyRule::Waived).expect_err(&text);
        let [Problem { text, .. }] = &problems[..] else { panic!("{problems:?}") };
        assert!(text.contains(expected) && !text.contains("hunter2"), "{text}");
        assert!(text.len() <= 80, "{text}");
    }
}

#[test]
fn a_remedy_offers_no_value_in_place_of_the_users() {
    for (file, keys) in [
        (
            r#"[{"url": "https://h/", @}]"#,
            "max_response_time cert_expiry_days packet_loss retry_wait attempts recover_count \
             alert_delay failures sla quiet_hours grace",
        ),
        (r#"[{"address": "dns://h/a", @}]"#, "record_type"),
        (r#"[{"address": "h:53", @}]"#, "record_type"),
        (r#"[{"heartbeat": "1d", @}]"#, "tolerance period schedule"),
        (r#"{"alerts": [{"name": "a", "run": ["/n"], @}]}"#, "service events remind"),
        (r#"{"maintenance": [{"targets": ["*"], "weekly": "Mon 01:00-02:00", @}]}"#, "until"),
        ("{@}", "max_latency"),
    ] {
        for key in keys.split(' ') {
            let errors = errors(&file.replace('@', &format!(r#""{key}": 7"#)));
            let (_, remedy) = errors.split_once("unknown key").expect(&errors);
            let examples = ["ntfy", r#""down""#, "=A", "docs/"];
            assert!(!remedy.contains(|char: char| char.is_ascii_digit()), "{errors}");
            assert!(!examples.iter().any(|example| remedy.contains(example)), "{errors}");
        }
    }
}

#[test]
fn one_mistake_neither_hides_nor_invents_another() {
    for (text, count, expected) in [
        (r#"{"monitors": [{"ip": "h", "max_latency": 1}]}"#, 2, "monitors[0]: unknown key"),
        (r#"{"monitors": [{"ip": "h"}]}"#, 1, "targets"),
        (r#"{"status_page": {"port": 80}}"#, 2, "--http"),
        (r#"{"settings": {"interval": 5, "timeout": 0}}"#, 2, "settings.timeout"),
        (r#"{"servers": [{"ip": "h", "x": 1}]}"#, 1, "servers[0]"),
        (r#"[{"ip": "h:1", "script": {"preset": "http", "keyword": "a"}}]"#, 1, r#""body"?"#),
        (r#"[{"name": "a", "ip": "h", "x": 1}, "a h:1"]"#, 2, "already used"),
        (r#"[{"ip": "h", "x": 1, "depends_on": ["b"]}]"#, 2, "no target is named b"),
        (r#"["b h:0", {"ip": "h", "depends_on": ["b"]}]"#, 1, "[0]"),
        (r#"[{"ip": "h", "notify": "me@example.org"}]"#, 1, "smtp"),
        (r#"{"alert_after": 3}"#, 1, "down_after"),
        (r#"[{"ip": "h", "alerts": ["mail"]}]"#, 2, r#"the receiver's "targets""#),
        (r#"{"alerts": [{"name": "a", "run": "/n -v"}]}"#, 1, r#"["PROGRAM", "ARGUMENT"]"#),
        (r#"[{"address": "www.example.org"}]"#, 1, "https://www.example.org"),
        (r#"{"agents": [{"name": "a", "address": "10.0.0.2"}]}"#, 1, "that the agent listens on"),
        ("[{}, {}]", 2, "is missing"),
    ] {
        let errors = errors(text);
        assert!(errors.lines().count() == count && errors.contains(expected), "{text}: {errors}");
    }
}

/// Keys that people try, including misspellings of keys that only some entries take.
const TRIED_KEYS: &str = "active alarm answers api_key attempts auth banner bdy body_regex ca_cert \
    cert_expiry certs chat check closed command contains critical data days delay disabled domain \
    email endpoint events every expect expect_status expected follow_redirects form format grace_time \
    header hostname http icmp id insecure ipv6 json_path keyword kind label labels latency login \
    loss_percent mail_from match max_age metod mute not_contains notes parent pass passwd path_name \
    period ping ports preset proto proxy_url query recipient record_type remind scripts secure send \
    server server_names service sla sni ssl start starttls target timezone token topic tos type \
    uri url user_agent username verify_ssl wants";

/// A valid value for each key that a remedy may name, with the keys that it needs beside it.
const VALUES: &str = r#"{"address": "h:1", "agents": "local", "alerts": false, "answer": "10.0.0.1", "body": "slack",
    "body_absent": "a", "cert": "warn", "cert_days": 9, "comment": "a", "depends_on": [],
    "description": "a", "down_after": 2, "enabled": true, "family": "4", "from": "a@h", "goal": 99,
    "grace": "1h", "headers": {"A": "b"}, "host": "h", "interval": "1m", "json": {"a": 1},
    "loss": 5, "method": "GET", "name": "a", "on": "down", "password": "a", "path": "/a",
    "paused": true, "port": 443, "protocol": "tcp", "proxy": "http://p:1", "redirects": "any",
    "repeat": "1h", "request_body": "a", "retries": 1, "run": ["/n"], "script": "ssh",
    "server_name": "i", "slow": "1s", "smtp": "smtp://h", "status": 200, "tags": "a",
    "targets": "*", "timeout": "1s", "title": "A", "tls": true, "to": "a@h", "type": "tcp",
    "urgent": true, "url": "http://h", "user": "me", "want": "closed", "was": "b",
    "webhook": "http://h/", "zone": "UTC", "cron": "@daily", "heartbeat": "1d"}"#;

#[test]
fn every_suggested_key_is_accepted_in_its_entry() {
    let values = json::parse(VALUES.as_bytes()).unwrap();
    let mut faults = Vec::new();
    for file in [
        r#"[{"address": "h:443", @}]"#,
        r#"[{"address": "h:443", "tls": true, @}]"#,
        r#"[{"address": "h:443", "want": "closed", @}]"#,
        r#"[{"url": "https://h/", @}]"#,
        r#"[{"url": "https://h/", "method": "HEAD", @}]"#,
        r#"[{"url": "imaps://h:443", @}]"#,
        r#"[{"host": "h", "type": "ssh", @}]"#,
        r#"[{"host": "h", "type": "ping", @}]"#,
        r#"[{"address": "dns://h/a", @}]"#,
        r#"[{"name": "a", "heartbeat": "1d", @}]"#,
        r#"[{"cron": "@daily", @}]"#,
        r#"[{"address": "h:1", "script": {"preset": "ssh", @}}]"#,
        r#"[{"address": "h:1", "script": {"preset": "http", @}}]"#,
        r#"{"defaults": {@}}"#,
        r#"{"alerts": [{"name": "a", "run": ["/n"], @}]}"#,
        r#"{"alerts": [{"name": "a", "webhook": "http://h/", @}]}"#,
        r#"{"alerts": [{"name": "a", "smtp": "smtp://h", "from": "a@h", "to": "b@h", @}]}"#,
    ] {
        for key in TRIED_KEYS.split(' ') {
            let problems = |member: String| {
                let parsed = parse_fleet(
                    file.replace("@}", &format!("{member}}}")).as_bytes(),
                    KeyRule::Waived,
                );
                let problems = parsed.err().unwrap_or_default();
                problems.iter().map(|problem| problem.text.clone()).collect::<String>()
            };
            let error = problems(format!(r#""{key}": "a""#));
            let Some(remedy) = error.strip_prefix(&format!("unknown key \"{key}\": ")) else {
                continue;
            };
            let Some(suggested) = remedy.split('"').nth(1) else { continue };
            // Other remedies change a key that is there, or concern another entry.
            let is_change = remedy.contains(" only ")
                || remedy.contains(" once,")
                || file.contains(&format!("\"{suggested}\":"));
            let is_elsewhere = ["outside", "a job", "a database", "a receiver", "at the top"]
                .iter()
                .any(|it| remedy.contains(it));
            let Some(value) = values.get(suggested).filter(|_| !is_change && !is_elsewhere) else {
                if !(is_change || is_elsewhere || suggested.contains("://")) {
                    faults.push(format!("{file}: {key}: {remedy}: no value"));
                }
                continue;
            };
            let error = problems(format!(r#""{suggested}": {}"#, compact_json(value)));
            // A login has two parts, and the user has a value that fits.
            let is_partial = [
                "requires \"user\"",
                "requires \"password\"",
                "needs a user",
                "contradicts",
                "has no port",
                "means port",
            ];
            if !error.is_empty() && !is_partial.iter().any(|it| error.contains(it)) {
                faults.push(format!("{file}: {key}: {remedy}: {error}"));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn a_target_of_a_refused_type_gets_no_advice_about_http() {
    let errors = errors(r#"[{"type": "dns", "server": "h", "domain": "a", "expect": "10.0.0.1"}]"#);
    assert!(errors.contains(r#""expect": did you mean "answer"?"#), "{errors}");
    assert!(!errors.contains("\"host\""), "{errors}");
}

#[test]
fn an_entry_of_the_wrong_shape_gets_one_to_paste() {
    for (member, section) in [
        (r#""maintenance": ["Sun 03:00-04:00"]"#, "maintenance"),
        (r#""maintenance": "Sun 03:00-04:00""#, "maintenance"),
        (r#""maintenance": [{"targets": "*", "day": "Sun"}]"#, "maintenance"),
        (
            r#""targets": [{"name": "nas", "ip": "h", "maintenance": "Sun 03:00-04:00"}]"#,
            "maintenance",
        ),
        (r#""groups": ["home"]"#, "groups"),
        (r#""agents": {"pi": "h:1"}"#, "agents"),
        (r#""export": "http://h/write""#, "export"),
        (r#""targets": {"nas": "h:1"}"#, "hosts"),
    ] {
        let errors = errors(&format!("{{{member}}}"));
        let example = &errors[errors.find("{ ").expect(&errors)..errors.find(" }").unwrap() + 2];
        let targets = if section == "hosts" { "" } else { r#""targets": ["NAME h:1"],"# };
        let pasted = format!(r#"{{{targets} "{section}": [{example}]}}"#);
        parse_fleet(pasted.as_bytes(), KeyRule::Waived).expect(&pasted);
    }
    let errors =
        errors(r#"{"alerts": [{"name": "a", "smtp": "h:587", "from": "a@h", "to": "b@h"}]}"#);
    assert!(errors.contains("\"smtp://user@host:587\""), "{errors}");
}

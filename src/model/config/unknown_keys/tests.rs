//! Tests that one round of errors says how to get what the file asks for.

use crate::model::config::{KeyRule, parse_fleet};

fn errors(text: &str) -> String {
    let problems = parse_fleet(text.as_bytes(), KeyRule::Waived).expect_err(text);
    problems.iter().map(|problem| format!("{problem}\n")).collect()
}

#[test]
fn a_guess_leads_to_the_key_that_does_what_it_asks_for() {
    const WEB: &str = r#""url": "https://h/""#;
    const DNS: &str = r#""address": "dns://h""#;
    for (check, members, expected, misleading) in [
        (WEB, r#""method": "post", "body": "hunter2""#, r#""POST", "request_body": <"#, "only an"),
        (WEB, r#""method": "PUT", "body": {"a": "hunter2"}"#, "text in quotes", r#""json": "#),
        (WEB, r#""body": "ok""#, r#""body": "ok""#, r#""request_body""#),
        (WEB, r#""method": "POST", "data": "a", "body": "ok""#, r#""body": "ok""#, "only an"),
        (WEB, r#""headers": {"A": "hunter2"}"#, r#""headers": <your "headers">"#, "only an"),
        (WEB, r#""headers": ["A: hunter2"]"#, "expected", "only an"),
        (WEB, r#""auth": {"user": "a", "pass": "hunter2"}"#, r#""password": <"#, "drops"),
        (WEB, r#""auth": "a:hunter2""#, r#""password": <"#, "drops"),
        (WEB, r#""auth": {"token": "hunter2"}"#, "Bearer", r#""user": "#),
        (WEB, r#""user_agent": "a""#, r#""headers": <"#, r#""user": "#),
        (WEB, r#""author": "a""#, "drops what it asks for", "whole check"),
        (WEB, r#""status": "200-299""#, r#"<your "status": expected"#, "only an"),
        (WEB, r#""body_regex": "a.*""#, "plain text", "a.*"),
        (WEB, r#""certExpiryDays": 30"#, r#""cert_days": 30"#, r#""cert""#),
        (WEB, r#""expected_latency": 200"#, r#""slow""#, r#""status""#),
        (WEB, r#""maintenance": "02:00-03:00""#, r#""weekly""#, "drops"),
        (WEB, r#""alert_after": 3"#, r#""down_after""#, "turns them off"),
        (r#""url": "http://a:hunter2@h/?k=hunter2""#, r#""status": 200"#, r#""path": <"#, "drops"),
        (DNS, r#""expect": "10.0.0.1""#, r#""answer""#, "script"),
        (DNS, r#""record_type": "A""#, "?type=", r#""type""#),
        (r#""address": "dns:53""#, r#""expect": "a""#, r#""script""#, "answer"),
        (r#""type": "heartbeat""#, r#""grace": "1h""#, r#"takes "grace""#, "retries"),
    ] {
        let errors = errors(&format!("[{{{check}, {members}}}]"));
        assert!(errors.contains(expected), "{members}: {errors}");
        for unwanted in [misleading, "remove it", "***", "hunter2"] {
            assert!(!errors.contains(unwanted), "{members}: {errors}");
        }
    }
}

#[test]
fn the_keys_of_each_kind_of_entry_are_listed_once() {
    let errors = errors(
        r#"{"page": {"x": 1}, "defaults": {"intervall": 1}, "targets": [
            {"url": "http://a", "x": 1, "y": 1}, {"address": "http://b", "x": 1}, {"url": "ping://c", "x": 1}]}"#,
    );
    for (text, count) in [
        ("drops what it asks for", 5),
        ("an HTTP check takes name, address, interval", 1),
        ("request_body", 1),
        ("cert_days", 1),
        ("a ping takes", 1),
        ("takes title, note, hide, url, comment)", 1),
        ("\"defaults\" takes", 0),
    ] {
        assert_eq!(errors.matches(text).count(), count, "{text}: {errors}");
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
        (r#"[{"url": "http://h", "script": {"preset": "http", "keyword": "a"}}]"#, 2, r#""body"?"#),
        (r#"[{"name": "a", "ip": "h", "x": 1}, "a h:1"]"#, 2, "already used"),
        (r#"[{"ip": "h", "x": 1, "depends_on": ["b"]}]"#, 2, "no target is named b"),
        (r#"["b h:0", {"ip": "h", "depends_on": ["b"]}]"#, 1, "[0]"),
        ("[{}, {}]", 2, "is missing"),
    ] {
        let errors = errors(text);
        assert!(errors.lines().count() == count && errors.contains(expected), "{text}: {errors}");
    }
}

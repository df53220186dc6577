//! Tests that one round of errors says how to get what the file asks for.

use crate::config::Problem;
use crate::fleet::{KeyRule, parse_fleet};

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
        (WEB, r#""downtime": "02:00-03:00""#, r#""maintenance""#),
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
        ("[{}, {}]", 2, "is missing"),
    ] {
        let errors = errors(text);
        assert!(errors.lines().count() == count && errors.contains(expected), "{text}: {errors}");
    }
}

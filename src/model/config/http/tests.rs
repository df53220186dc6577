//! Tests how HTTP checks are saved, displayed, and sent to current and older agents.

use crate::base::units::AddressFilter;
use crate::model::config::{
    Capabilities, Fleet, KeyRule, agent_config_json, parse_agent_config, parse_fleet, settings,
};
use crate::model::{CheckKind, Target};

const EVERY_OPTION: &str = r#"{ "preset": "https", "method": "PUT", "path": "/a", "headers": { "X-Key": "k ${TOKEN}", "X-Id": "literal-1" }, "request_body": "literal-2", "status": ["2xx", 401], "body": "a", "body_absent": "b", "json": { "a.b": [1,"é"], "c": null }, "redirects": "any", "user": "me", "password": "literal-3" }"#;

fn parse(keys: &str, script: &str) -> Result<Fleet, String> {
    let text = format!(
        r#"{{"targets": [{{"name": "t", "address": "h:443", {keys} "script": {script}}}]}}"#
    );
    parse_fleet(text.as_bytes(), KeyRule::Waived)
        .map_err(|problems| problems.iter().map(|problem| format!("{problem}\n")).collect())
}

fn sent(fleet: &Fleet, token: Option<&str>) -> Vec<Target> {
    fleet.targets_to_send(&"local".parse().unwrap(), &|_| token.map(str::to_string))
}

#[test]
fn options_are_saved_as_written_and_displayed_without_secrets() {
    let fleet = parse("", EVERY_OPTION).unwrap();
    assert!(fleet.to_json().contains(EVERY_OPTION), "{}", fleet.to_json());
    let shown =
        format!("{:?} {fleet:?} {:?}", settings(&fleet.targets[0]), sent(&fleet, Some("t")));
    assert!(shown.contains("${TOKEN}") && !shown.contains("literal"), "{shown}");

    let token_as_user = parse("", r#"{"preset": "http", "user": "literal"}"#).unwrap();
    assert!(!format!("{:?}", settings(&token_as_user.targets[0])).contains("literal"));
}

#[test]
fn an_agent_receives_expanded_values_and_expands_nothing_itself() {
    let fleet = parse(r#""server_name": "shop", "cert": "trusted","#, EVERY_OPTION).unwrap();
    for (token, expected) in [
        (Some("${HOME}"), r#""X-Key": "k ${HOME}""#),
        (None, r#""disabled": "the environment variable TOKEN is not set""#),
    ] {
        let targets = sent(&fleet, token);
        let json = agent_config_json(&targets);
        assert!(json.contains(expected), "{json}");
        assert_eq!(parse_agent_config(json.as_bytes(), &AddressFilter::default()), Ok(targets));
    }
}

#[test]
fn older_agents_get_a_script_if_it_can_express_the_check() {
    for (options, is_expressible) in [
        (r#""path": "/a", "status": 204, "body": "ok""#, true),
        (r#""status": ["2xx", 401], "redirects": "none", "method": "GET""#, true),
        (r#""status": [200, 201, 202, 203, 204, 205, 206, 207, 208]"#, false),
        (r#""redirects": "any""#, false),
        (r#""method": "HEAD""#, false),
        (r#""headers": {"A": "b"}"#, false),
        (r#""headers": {"A": "${UNSET}"}"#, false),
        (r#""user": "me""#, false),
        (r#""body_absent": "x""#, false),
        (r#""json": {"a": 1}"#, false),
    ] {
        let script = format!(r#"{{"preset": "https", {options}}}"#);
        let fleet = parse(r#""server_name": "shop","#, &script).unwrap();
        let (adapted, limitations) =
            Capabilities::of_older_agent(true).adapt(&sent(&fleet, None).into());
        assert_eq!(limitations.describe().is_none(), is_expressible, "{options}");
        assert_eq!(adapted.len(), usize::from(is_expressible), "{options}");
        if let [target] = &adapted[..] {
            let expected = fleet.targets[0].exchange.expand(&target.address);
            assert_eq!((&target.kind, &target.script), (&CheckKind::Tcp, &expected));
        }
    }
}

#[test]
fn invalid_options_are_explained_without_quoting_secrets() {
    for (options, expected) in [
        (r#""headers": "X-Key: hunter2""#, "expected an object such as"),
        (r#""headers": {"X-Key: hunter2": ""}"#, "without a colon"),
        (r#""headers": {"X-Key": "hunter2\n"}"#, "without line breaks"),
        (r#""headers": {"X-Key": "hunter2${"}"#, "expected a variable such as"),
        (r#""headers": {"A": "1", "a": "hunter2"}"#, "given twice"),
        (r#""headers": {"Content-Length": "1"}"#, "set automatically"),
        (r#""headers": {"Authorization": "hunter2"}, "user": "me""#, "remove one of the two"),
        (r#""password": "hunter2""#, "requires \"user\""),
        (r#""user": "hunter2\n""#, "expected a name"),
        (r#""request_body": {"password": "hunter2"}"#, "expected text in quotes"),
        (r#""method": "get""#, "in upper case"),
        (r#""method": "HEAD", "body": "x""#, "has no body"),
        (r#""status": []"#, "at least one status"),
        (r#""status": ["6xx"]"#, "a class such as \"2xx\""),
        (r#""status": 99"#, "from 100 to 599"),
        (r#""json": {}"#, "expected 1 to 32 fields"),
        (r#""json": {"$.a": 1}"#, "without \"$.\""),
        (r#""redirects": true"#, "\"same-host\", \"any\" or \"none\""),
    ] {
        let problems = parse("", &format!(r#"{{"preset": "http", {options}}}"#)).unwrap_err();
        assert!(problems.contains(expected) && !problems.contains("hunter2"), "{problems}");
    }
    let problems = parse("", r#"{"preset": "mysql", "password": "x"}"#).unwrap_err();
    assert!(problems.contains("only applies to the presets \"http\""), "{problems}");
}

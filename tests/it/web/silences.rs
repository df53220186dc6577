//! Tests authorization for creating silences over HTTP.

use std::fs;
use std::net::SocketAddr;

use tcpmon::base::units::Wall;
use tcpmon::sys::clock;
use tcpmon::testing::timestamp;

use super::{restrict, serve, site};
use crate::support::{Answer, ask, get, get_with, until};

const BEARER: (&str, &str) = ("Authorization", "Bearer 0123456789abcdef");
const BODY: &str = r#"{"target":"t1","for":"8h"}"#;

fn post(http: SocketAddr, headers: &[(&str, &str)], body: &str) -> Answer {
    ask(http, "POST /api/v1/silences", headers, body)
}

#[test]
fn clients_with_the_token_can_set_and_lift_silences() {
    let (site, _agent) = site("");
    let token = site.path("token");
    fs::write(&token, "0123456789abcdef\n").unwrap();
    restrict(&token);
    let (mut manager, http) = serve(&site, &["--http-token-file", token.to_str().unwrap()]);
    let lift = |target: &str| {
        ask(http, &format!("DELETE /api/v1/silences?target={target}"), &[BEARER], "")
    };
    lift("t1").status(404).has("t1 has no silence of its own");
    let link = |long, text| format!("data-target=\"t1\" data-for=\"{long}\">{text}</a>");
    let shows = |link: &str| {
        until(link, || get_with(http, "/", &[BEARER]).body.contains(link).then_some(()));
    };
    shows(&link("up", "Silence until it is up"));
    post(http, &[BEARER], BODY)
        .status(200)
        .has(r#"{"muted":[{"cause":"silence","targets":["t1"],"from":"#)
        .has(r#""note":"by HTTP from 127.0.0.1"}]}"#);
    manager.stderr.line_where("the silence and where it came from", |line| {
        line.contains("silence of t1 until ") && line.ends_with(": by HTTP from 127.0.0.1")
    });
    get_with(http, "/api/v1/silences", &[BEARER]).status(200).has("\"t1\"");
    for (body, status, text) in [
        ("", 400, "body: "),
        ("{}", 400, "target"),
        (r#"{"target":"t1"}"#, 400, "for"),
        (r#"{"target":"t1","until_up":1}"#, 400, "until_up: expected true or false"),
        (r#"{"target":"t1","for":"99d"}"#, 400, "for: expected a duration from 1s to 30d"),
        (r#"{"target":"t*","for":"1h"}"#, 400, "target: expected the name"),
        (r#"{"target":"t7","for":"1h"}"#, 404, "no target is named t7"),
        (r#"{"target":"t1","for":"1h","from":"soon"}"#, 400, "from: expected"),
        (r#"{"target":"t1","for":"1h","from":true}"#, 400, "from: expected Unix milliseconds"),
        (r#"{"target":"t1","for":"1h","from":1800000000}"#, 400, "over already"),
        (r#"{"target":"t1","for":"1h","from":1800000000000000}"#, 400, "next ten years"),
        (r#"{"target":"t1","for":"1h","note":"a\nb"}"#, 400, "note: expected a line"),
        (&"x".repeat(4_097), 413, "larger than 4096 bytes"),
    ] {
        post(http, &[BEARER], body).status(status).has(text);
    }
    shows(&link("", "Lift the silence"));
    lift("t1").status(200).has(r#"{"muted":[]}"#);
    manager.stderr.line("silence of t1 is lifted by HTTP from 127.0.0.1");

    let tomorrow = Wall((clock::wall().0 / 1000 + 86_400) * 1000);
    let listed =
        format!(r#""from":{},"until":{},"note":"firmware""#, tomorrow.0, tomorrow.0 + 1000);
    for from in [tomorrow.0.to_string(), format!("{:?}", timestamp(tomorrow))] {
        let body = format!(r#"{{"target":"t1","for":"1s","from":{from},"note":"firmware","x":1}}"#);
        post(http, &[BEARER], &body).status(200).has(&listed);
        lift("t1").status(200).has(r#"{"muted":[]}"#);
    }
}

#[test]
fn web_pages_and_clients_without_the_token_cannot_set_silences() {
    let (site, _agent) = site("");
    let (mut manager, http) = serve(&site, &[]);
    until("t1 is down", || get(http, "/").body.contains("refused").then_some(()));
    get(http, "/").lacks("Silence until");
    post(http, &[], BODY).status(403).has("changes require --http-token-file");
    post(http, &[BEARER], BODY).status(403);
    manager.kill();
    let token = site.path("token");
    fs::write(&token, "0123456789abcdef\n").unwrap();
    restrict(&token);
    let args = ["--http-public", "--http-token-file", token.to_str().unwrap()];
    let (_manager, http) = serve(&site, &args);
    // any:0123456789abcdef. A browser adds this by itself, even to requests of other pages.
    let basic = ("Authorization", "Basic YW55OjAxMjM0NTY3ODlhYmNkZWY=");
    get_with(http, "/api/v1/silences", &[basic]).status(200).has(r#"{"muted":[]}"#);
    for headers in [&[][..], &[basic], &[("Authorization", "Bearer 0123456789abcdeX")]] {
        let refused = post(http, headers, BODY);
        // "Basic" would make a browser ask for a password.
        assert_eq!(refused.status(401).header("www-authenticate"), Some("Bearer realm=\"tcpmon\""));
        ask(http, "DELETE /api/v1/silences?target=t1", headers, "").status(401);
    }
    let origin = ("Origin", "http://evil.example");
    let asks = [origin, ("Access-Control-Request-Method", "POST")];
    for answer in [
        ask(http, "OPTIONS /api/v1/silences", &asks, ""),
        post(http, &[origin], BODY),
        get_with(http, "/api/v1/silences", &[basic, origin]),
    ] {
        assert!(!answer.head.to_lowercase().contains("access-control"), "{}", answer.head);
    }
    ask(http, "OPTIONS /api/v1/silences", &asks, "").status(405);
    ask(http, "POST /api/v1/status", &[BEARER], "").status(405);
    get(http, "/api/v1/silences").status(404);
    get_with(http, "/api/v1/silences", &[BEARER]).has(r#"{"muted":[]}"#);
}

#[test]
fn a_password_counts_only_in_requests_of_the_managers_own_pages() {
    let (site, _agent) = site("");
    let token = site.path("token");
    fs::write(&token, "0123456789abcdef\n").unwrap();
    restrict(&token);
    let (_manager, http) = serve(&site, &["--http-token-file", token.to_str().unwrap()]);
    let basic = ("Authorization", "Basic YW55OjAxMjM0NTY3ODlhYmNkZWY=");
    let page = ("X-Page-Origin", "http://pi:8080");
    let origin = ("Origin", "http://pi:8080");
    for headers in [
        &[basic, origin][..],
        &[basic, page, ("Origin", "http://pi:8081")],
        &[basic, page, origin, ("Sec-Fetch-Site", "same-site")],
    ] {
        post(http, headers, BODY).status(403);
    }
    post(http, &[page, origin], BODY).status(401);
    post(http, &[basic, page, origin], BODY).status(200);
}

#[test]
fn the_silence_of_a_site_survives_a_restart() {
    let (site, _agent) = site("");
    let token = site.path("token");
    fs::write(&token, "0123456789abcdef\n").unwrap();
    restrict(&token);
    let args = ["--http-token-file", token.to_str().unwrap()];
    let (mut manager, http) = serve(&site, &args);
    post(http, &[BEARER], r#"{"target":"agent:nobody","for":"1h"}"#).status(404);
    post(http, &[BEARER], r#"{"target":"agent:attic","for":"1h"}"#).status(200);
    manager.kill();

    let (_manager, http) = serve(&site, &args);
    let is_muted = |path| get_with(http, path, &[BEARER]).body.contains("no alerts (silenced)");
    until("the site is muted", || is_muted("/site/attic").then_some(()));
    assert!(!is_muted("/target/t1"));
    let lifted = ask(http, "DELETE /api/v1/silences?target=agent:attic", &[BEARER], "");
    lifted.status(200).has(r#"{"muted":[]}"#);
}

#[test]
fn the_button_of_a_site_silences_its_targets_without_a_group_too() {
    let (site, _agent) = site("");
    let token = site.path("token");
    fs::write(&token, "0123456789abcdef\n").unwrap();
    restrict(&token);
    let (_manager, http) = serve(&site, &["--http-token-file", token.to_str().unwrap()]);
    site.reading(&["set", "group:loft", "agents=attic"]);
    site.reading(&["set", "t0", "group=loft"]);
    site.reading_until(&["status", "group:loft"], "t0");
    let body = r#"{"target":"group:loft","for":"1h"}"#;
    post(http, &[BEARER], body).status(200).has(r#""targets":["group:loft"]"#);
    let page = ("X-Page-Origin", "http://pi:8080");
    post(http, &[BEARER, page], body).status(200).has(r#""targets":["group:loft","t1""#);
}

#[test]
fn the_name_of_a_site_silences_its_devices_and_nothing_else() {
    let (site, _agent) = site("");
    let (_manager, http) = serve(&site, &[]);
    site.reading(&["set", "t0", "group="]);
    site.reading(&["add", "backup=heartbeat:1d"]);
    site.reading_until(&["status", "attic"], "t1 down; t0 up");
    let silences = || get(http, "/api/v1/silences");

    site.reading(&["silence", "attic"]);
    silences().has(r#""targets":["agent:attic","t0","t1"]"#);
    // The silence can still be lifted by name once the site has been given another.
    site.reading(&["set", "group:loft", "agents=attic"]);
    site.reading_until(&["status", "group:loft"], "status loft");
    site.reading(&["unsilence", "loft"]);
    silences().has(r#"{"muted":[]}"#);

    site.reading(&["set", "t0", "group=loft"]);
    site.reading_until(&["status", "group:loft"], "t0");
    site.reading(&["silence", "loft"]);
    silences().has(r#""targets":["group:loft","t1"]"#);
    site.reading(&["unsilence", "loft"]);

    site.reading(&["set", "t1", "name=loft"]);
    site.reading_until(&["status", "loft"], "probed by");
    site.reading(&["silence", "loft"]);
    silences().has(r#""targets":["loft"]"#);
}

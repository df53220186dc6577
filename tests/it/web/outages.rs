//! Tests badges, and outages in the API and the feed.

use std::fs;

use super::{decided, get_until, restrict, serve, site};
use crate::support::{get, get_with, until};

#[test]
fn the_api_lists_current_and_past_outages() {
    let (mut site, _agent) = site("");
    let (_manager, http) = serve(&site, &[]);
    decided(http);
    get(http, "/api/v1/outages?target=t1")
        .status(200)
        .has(r#""until":null,"duration_ms":"#)
        .has(r#""why":"refused","cause":"connect to 127."#)
        .has(r#""agents":["attic"]}]}"#);
    get(http, "/api/v1/outages?target=t0").status(200).has(r#""outages":[]"#);
    get(http, "/api/v1/outages?target=t").status(404).has("did you mean t0?");
    get(http, "/api/v1/outages?target=a%20b").status(400);
    get(http, "/api/v1/report?since=soon").status(400);
    get(http, "/api/v1/outages?since=soon").status(400);
    get(http, "/api/v1/outages?since=365d").status(200).has("\"t1\"");
    get(http, "/api/v1/outages?since=365d&until=1d").status(200).has(r#""outages":[]"#);
    site.server.kill();
    until("t0 down", || get(http, "/api/v1/outages").body.contains("\"t0\"").then_some(()));
    site.server_again();
    until("t0 up again", || {
        let body = get(http, "/api/v1/outages?target=t0").body;
        (!body.contains("\"until\":null")).then_some(())
    });
}

#[test]
fn the_public_feed_shows_outages_but_no_causes_or_hidden_targets() {
    let (site, _agent) = site(r#","page":{"hide":["t0"],"title":"A & B"}"#);
    let token = site.path("token");
    fs::write(&token, "0123456789abcdef\n").unwrap();
    restrict(&token);
    let args = ["--http-public", "--http-token-file", token.to_str().unwrap()];
    let (_manager, http) = serve(&site, &args);
    let feed = until("t1 down for all", || {
        let feed = get(http, "/feed.atom");
        let says = get(http, "/").body.contains("<title>t1 is down");
        (says && feed.body.contains("<title>t1 is down</title>")).then_some(feed)
    });
    feed.status(200)
        .has("<title>A &amp; B: outages</title>")
        .has("<title>t1 is down</title>")
        .has("<link href=\"target/t1\"/>");
    assert_eq!(feed.header("content-type"), Some("application/atom+xml"));
    for secret in ["attic", "127.", "t0", "connect to", "refused"] {
        feed.lacks(secret);
    }
    let bearer = [("Authorization", "Bearer 0123456789abcdef")];
    let all = get_with(http, "/feed.atom", &bearer);
    all.status(200).has("seen from attic: connect to 127.");
    // The public entry and the full one have the same id.
    let id = |text: &str| text.split("<id>").nth(2).unwrap()[..45].to_string();
    assert_eq!(id(&feed.body), id(&all.body));
    get(http, "/api/v1/outages").status(404);
    get(http, "/badge/t0/uptime.svg").status(404);
}

#[test]
fn badges_show_uptime_and_latency() {
    let (site, _agent) = site("");
    let (_manager, http) = serve(&site, &[]);
    decided(http);
    get_until(http, "/badge/t0/uptime.svg", &[], "<title>t0 30d: 100.00 %</title>").status(200);
    get_until(http, "/badge/t1/uptime.svg", &[], "<title>t1 30d: 0.00 %</title>");
    get(http, "/badge/t0/latency.svg").status(200).has("<title>t0 latency: ").lacks("measured");
    get(http, "/badge/t1/latency.svg").has("t1 latency: not measured");
    get(http, "/badge/t0/other.svg").status(404);
}

//! Tests what HTTP exposes to visitors of the public page, and to cross-origin pages in an
//! authorized user's browser.

use std::fs;
use std::net::SocketAddr;

use super::{decided, get_until, http_of, restrict, serve, site};
use crate::support::{Answer, Running, Site, get, get_with, own_loopback, program, run, until};

const BEARER: (&str, &str) = ("Authorization", "Bearer 0123456789abcdef");

/// Starts a manager with a token, and these further arguments.
fn serve_with_token(site: &Site, args: &[&str]) -> (Running, SocketAddr) {
    let token = site.path("token");
    fs::write(&token, "0123456789abcdef\n").unwrap();
    restrict(&token);
    serve(site, &[&["--http-token-file", token.to_str().unwrap()], args].concat())
}

/// Who may embed an answer.
fn embedded_by(answer: &Answer) -> &str {
    answer.header("cross-origin-resource-policy").unwrap()
}

#[test]
fn pages_of_other_sites_learn_nothing_of_a_private_manager() {
    let (site, _agent) = site("");
    let (_manager, http) = serve(&site, &[]);
    decided(http);
    // A browser without Fetch Metadata asks as curl does. The policy keeps the answer from the page.
    let paths =
        ["/", "/target/t0", "/badge/t0.svg", "/badge/t0/uptime.svg", "/feed.atom", "/metrics"];
    let none = ["/login", "/target/none", "/badge/none.svg", "/api/v1/status"];
    for path in paths.into_iter().chain(none) {
        assert_eq!(embedded_by(&get(http, path)), "same-origin", "{path}");
        // Nor does it matter whether there is such a target.
        for dest in ["image", "script", "style", "iframe", "object", "empty"] {
            let headers = [("Sec-Fetch-Site", "cross-site"), ("Sec-Fetch-Dest", dest)];
            let answer = get_with(http, path, &headers);
            answer.status(403).has("other sites may link to this page, but not embed it");
        }
    }
    let link = [("Sec-Fetch-Site", "cross-site"), ("Sec-Fetch-Dest", "document")];
    get_with(http, "/target/t0", &link).status(200);
    let own = [("Sec-Fetch-Site", "same-origin"), ("Sec-Fetch-Dest", "empty")];
    get_with(http, "/api/v1/status", &own).status(200);
}

#[test]
fn a_browser_is_told_the_way_on_from_a_wrong_token_or_target() {
    let (site, _agent) = site(r#","page":{"title":"Northwind","hide":["t0"]}"#);
    let (_manager, http) = serve_with_token(&site, &["--http-public"]);
    let browser = ("Accept", "text/html,application/xhtml+xml");
    // "any:wrong"
    let wrong = get_with(http, "/login", &[browser, ("Authorization", "Basic YW55Ondyb25n")]);
    wrong
        .status(401)
        .has("<h2>Wrong token</h2>")
        .has("Try again")
        .has(r#"<a href="./">Public page"#);
    assert!(wrong.header("www-authenticate").is_some());
    get_with(http, "/login", &[browser]).status(401).has("needs a token").lacks("Northwind");
    // "any:wrong" counts as no token, because it may be meant for a proxy.
    for headers in [&[browser][..], &[browser, ("Authorization", "Basic YW55Ondyb25n")]] {
        for name in ["t0", "t7"] {
            let asked = get_with(http, &format!("/target/{name}"), headers);
            let login = format!("./../login?next=target%2F{name}");
            assert_eq!(asked.status(303).header("location"), Some(login.as_str()));
        }
    }
    let owner = [browser, ("Authorization", "Bearer 0123456789abcdef")];
    let none = get_with(http, "/target/t7", &owner);
    none.status(404).has("No target is named t7").has(r#"<a href="./../">All targets"#);
    get_with(http, "/target/%3Cb%3Ex", &owner).status(404).has("named &lt;b&gt;x");
    assert_eq!(get(http, "/target/t7").status(404).body, "there is nothing here\n");
}

#[test]
fn other_sites_can_embed_badges_that_everyone_sees() {
    let (site, _agent) = site(r#","page":{"hide":["t0"]}"#);
    let (_manager, http) = serve_with_token(&site, &["--http-public"]);
    until("t1 down for all", || get(http, "/").body.contains("<title>t1 is down").then_some(()));
    assert_eq!(embedded_by(get(http, "/badge/t1.svg").status(200)), "cross-origin");
    assert_eq!(embedded_by(get(http, "/feed.atom").status(200)), "same-origin");
    // A browser also sends the password of its user.
    assert_eq!(embedded_by(get_with(http, "/badge/t1.svg", &[BEARER]).status(200)), "cross-origin");
    assert_eq!(embedded_by(get_with(http, "/badge/t0.svg", &[BEARER]).status(200)), "same-origin");
    let embeds = [BEARER, ("Sec-Fetch-Site", "cross-site"), ("Sec-Fetch-Dest", "image")];
    get_with(http, "/badge/t1.svg", &embeds).status(200);
    get_with(http, "/badge/t0.svg", &embeds).status(404);
}

#[test]
fn a_group_with_a_token_is_hidden_unless_the_page_has_a_list() {
    let (site, _agent) = site(r#","groups":[{"name":"shop","token_file":"shop.token"}]"#);
    let (_manager, http) = serve_with_token(&site, &["--http-public"]);
    get(http, "/badge/t1.svg").status(200);
    get(http, "/badge/t0.svg").status(404);
    for (list, status) in [("[]", 200), ("", 404), ("t1", 200)] {
        run(&mut site.reading_command(&["set", "--fleet", &format!("page.hide={list}")])).code(0);
        until(list, || (get(http, "/badge/t0.svg").status == status).then_some(()));
    }
}

#[test]
fn the_service_creates_its_token_and_needs_it_on_loopback_too() {
    let (site, _agent) = site("");
    let file = site.path("manager/page.token");
    let mut tokens = Vec::new();
    for (options, is_deleted) in [
        (&[][..], false),
        (&[], true),
        // As `up --share` of 0.13.0 has left them.
        (&["--http-token-file", file.to_str().unwrap()], false),
    ] {
        let mut command = site.manager(&["serve", "--listen", "0", "--http", "127.0.0.1:0"]);
        let mut manager = Running::start(command.args(options).env("TCPMON_MANAGER_ARGS", ""));
        let http = http_of(&mut manager);
        get(http, "/healthz").status(200);
        get(http, "/").status(401);
        let bearer = format!("Bearer {}", fs::read_to_string(&file).unwrap().trim());
        get_with(http, "/", &[("Authorization", &bearer)]).status(200);
        tokens.push(bearer);
        if is_deleted {
            fs::remove_file(&file).unwrap();
        }
    }
    assert!(tokens[0] == tokens[1] && tokens[1] != tokens[2]);
}

#[test]
fn a_target_that_leaves_a_hidden_group_leaves_its_outages_there() {
    let (site, _agent) = site(r#","groups":[{"name":"shop"}],"page":{"hide":["group:shop"]}"#);
    let (_manager, http) = serve_with_token(&site, &["--http-public"]);
    let set = |words: &[&str]| {
        run(&mut site.reading_command(&[&["set"], words].concat())).code(0);
    };
    let operator_sees = |text: &str| {
        until(text, || get_with(http, "/feed.atom", &[BEARER]).body.contains(text).then_some(()));
    };
    set(&["t0", &format!("address={}:9", own_loopback())]);
    operator_sees("t0 is down");
    set(&["t0", &format!("address={}", site.ports[0])]);
    operator_sees("t0 was down");

    set(&["t0", "group=open"]);
    until("t0 is public", || (get(http, "/target/t0").body.contains("t0 is up")).then_some(()));
    until("the feed", || get(http, "/feed.atom").body.contains("t1 is down").then_some(()));
    get(http, "/feed.atom").lacks("t0 was down");
    get(http, "/").lacks("was down");
    operator_sees("t0 was down");
}

/// Two targets without names of their own, of which one is hidden, and one with a name.
fn unnamed_site() -> (Site, Running, [String; 2]) {
    let site = Site::new(2);
    let (agent, at) = site.agent("attic", "127.0.0.1:0");
    let gone = SocketAddr::from((own_loopback(), 9));
    let own = [site.ports[0], site.ports[1]].map(|addr| addr.to_string().replace(':', "-"));
    let text = format!(
        r#"{{"agents":[{{"name":"attic","address":"{at}"}}],"defaults":{{"interval":"200ms"}},
        "targets":["{}","{}","{gone}","web {gone}"],"page":{{"hide":["{}"]}}}}"#,
        site.ports[0], site.ports[1], own[1]
    );
    fs::write(site.path("fleet.json"), text).unwrap();
    (site, agent, own)
}

/// The names of the rows on a status page.
fn rows(page: &str) -> Vec<String> {
    let rows = page.split("<tr id=\"t-").skip(1);
    rows.map(|row| row.split('"').next().unwrap().to_string()).collect()
}

#[test]
fn targets_named_after_their_address_have_another_name_for_everyone() {
    let (site, _agent, own) = unnamed_site();
    let (mut manager, http) = serve_with_token(&site, &["--http-public"]);
    let decided = ">web</a> are down";
    let page = get_until(http, "/", &[], decided);
    let shown = rows(&page.body);
    let numbers: Vec<&String> = shown.iter().filter(|name| name.starts_with("target-")).collect();
    assert_eq!((shown.len(), numbers.len()), (3, 2), "{shown:?}");
    assert!(numbers[0] != numbers[1] && shown.contains(&"web".to_string()), "{shown:?}");
    // The first of them is down. It is in the feed, and all that is public knows its name.
    let name = numbers[0];
    page.has(&format!("href=\"target/{name}\""));
    let feed = get_until(http, "/feed.atom", &[], &format!("<title>{name} is down</title>"));
    feed.status(200);
    let target = get_until(http, &format!("/target/{name}"), &[], "still down");
    target.status(200).has(&format!("{name} is down"));
    let badge = get(http, &format!("/badge/{name}.svg"));
    badge.status(200).has(&format!("<title>{name}: down</title>"));
    for answer in [&page, &feed, &target, &badge] {
        answer.lacks("127.");
    }
    get(http, "/?q=127.").has("Only “127.”: none of 3 targets");
    get(http, &format!("/?q={name}")).has(&format!("t-{name}"));
    get(http, &format!("/target/{}", own[0])).status(404);
    // Badges that people have embedded by the address go on working.
    let old = get(http, &format!("/badge/{}.svg", own[0]));
    old.status(200).has(&format!("<title>{}: ", own[0]));
    // With the token, the names are those of the fleet file. Public links lead to the same targets.
    get_with(http, "/", &[BEARER]).has(&format!("t-{}", own[0])).has(&format!("t-{}", own[1]));
    for name in &own {
        get_with(http, &format!("/target/{name}"), &[BEARER]).status(200).has(name);
        get_until(http, &format!("/badge/{name}.svg"), &[BEARER], ": up</title>").status(200);
    }
    let api = get_with(http, &format!("/api/v1/targets/{name}"), &[BEARER]);
    api.status(200).has(r#"{"name":"127."#).has(r#""state":"down""#);
    let outages = format!("/api/v1/outages?target={name}");
    get_with(http, &outages, &[BEARER]).status(200).has(r#"{"target":"127."#);
    get_with(http, &format!("/target/{name}"), &[BEARER]).has(&format!("<dd>{name}</dd>"));
    // Links still work after a restart.
    manager.kill();
    let (_manager, http) = serve_with_token(&site, &["--http-public"]);
    until("the same names", || (rows(&get(http, "/").body).contains(name)).then_some(()));
}

#[test]
fn strangers_do_not_see_why_an_answer_failed() {
    let (site, _agent) = site("");
    let (mut manager, http) = serve_with_token(&site, &["--http-public"]);
    until("t1 down for all", || get(http, "/").body.contains("t1").then_some(()));
    // A file where a directory should be.
    fs::rename(site.path("manager/history"), site.path("moved")).unwrap();
    fs::write(site.path("manager/history"), "").unwrap();
    let plain = "this request failed; see the program's log for the cause\n";
    get_with(http, "/api/v1/report", &[BEARER]).status(500).has("manager/history: not a directory");
    fs::remove_file(site.path("token")).unwrap();
    for path in ["/", "/login", "/api/v1/status"] {
        let failed = get_with(http, path, &[BEARER]);
        assert_eq!((failed.status, &*failed.body), (503, plain));
    }
    manager.stderr.line("read token file ");
}

#[test]
fn an_agent_does_not_tell_strangers_where_its_token_is() {
    let site = Site::new(1);
    fs::write(site.path("token"), "0123456789abcdef\n").unwrap();
    restrict(&site.path("token"));
    let listen = ["--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"];
    let args = [&listen[..], &["--http-token-file", "token"]].concat();
    let mut agent = site.agent_with("attic", &args);
    let http = http_of(&mut agent);
    fs::remove_file(site.path("token")).unwrap();
    get(http, "/probe?target=h:1").status(503).lacks("token");
    agent.stderr.line("read token file token: ");
}

#[test]
fn invited_agents_are_in_the_status_but_not_on_the_public_page() {
    let (site, _agent) = site("");
    let (_manager, http) = serve_with_token(&site, &["--http-public", "--listen", "127.0.0.1:0"]);
    let mut invite = program("tcpmon-manager");
    invite.args(["invite", "porch", "--public-address", "127.0.0.1:1", "--data"]);
    run(invite.arg(site.path("manager"))).code(0);
    let invited = r#""invited":[{"name":"porch"}]"#;
    until("the invited agent", || {
        let status = get_with(http, "/api/v1/status", &[BEARER]);
        status.status(200).body.contains(invited).then_some(())
    });
    let status = site.reading(&["status", "--json"]);
    assert!(status.contains(invited), "{status}");
    for path in ["/", "/target/t0", "/feed.atom"] {
        get(http, path).status(200).lacks("porch");
    }
}

#[test]
fn past_events_tell_everyone_no_addresses() {
    let (mut site, _agent, own) = unnamed_site();
    let (_manager, http) = serve_with_token(&site, &["--http-public"]);
    let page = |text: &str| until(text, || get(http, "/").body.contains(text).then_some(()));
    let shows = |down: usize, total: usize| {
        until(&format!("{down} of {total} targets are down"), || {
            let body = get(http, "/").body;
            let down_rows = body.matches("class=\"down\"><th").count();
            (down_rows == down && rows(&body).len() == total).then_some(())
        });
    };
    shows(2, 3);
    get_until(http, &format!("/badge/{}.svg", own[0]), &[BEARER], ": up</title>");
    site.server.kill();
    shows(3, 3);
    site.server_again();
    page("was down");
    get(http, "/").lacks("127.");
    // Nor of a target that is gone.
    let text = fs::read_to_string(site.path("fleet.json")).unwrap();
    let first = format!(r#""{}","#, site.ports[0]);
    site.write_fleet(&text.replace(&first, ""));
    shows(2, 2);
    // The events are from a cached view, so they can outlast the target's row by a moment.
    until("the target's event to go", || {
        (!get(http, "/").lacks("127.").body.contains("was down")).then_some(())
    });
    get_until(http, "/", &[BEARER], "was down").has(&format!(">{}</a>", own[0]));
}

//! Tests the HTTP endpoints and exports, using the requests that a browser, Prometheus or a script
//! would send.

mod outages;
mod probes;
mod public;
mod report;
mod silences;

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use tcpmon::testing::{Kind, Value, json};

use super::reference;
use super::support::{
    Answer, Running, Sink, Site, Stream, get, get_with, own_loopback, program, run, run_with, until,
};

/// The address where a program answers HTTP, from its line on stdout.
pub fn http_of(program: &mut Running) -> SocketAddr {
    let line = program.stdout.line("http on ");
    line.strip_prefix("http on ").unwrap().parse().unwrap()
}

/// Repeats a request until the response contains `text`, and returns that response.
///
/// States come from the board, but outages, uptime and counters from the stored history. Either may
/// be ahead of the other, so a test must wait for each separately.
#[track_caller]
fn get_until(http: SocketAddr, path: &str, headers: &[(&str, &str)], text: &str) -> Answer {
    until(&format!("{text:?} in {path}"), || {
        Some(get_with(http, path, headers)).filter(|answer| answer.body.contains(text))
    })
}

/// Starts a manager that answers HTTP, and waits until it has read its history.
fn serve(site: &Site, args: &[&str]) -> (Running, SocketAddr) {
    let all = [&["--http", "127.0.0.1:0"], args].concat();
    let mut manager = site.serve(&all);
    let http = http_of(&mut manager);
    until("the manager to be ready", || (get(http, "/readyz").status == 200).then_some(()));
    (manager, http)
}

/// A site with the agent `attic` and two targets: t0 is up, and t1 is down. `more` is added to the
/// fleet file.
fn site(more: &str) -> (Site, Running) {
    let site = Site::new(1);
    let (agent, at) = site.agent("attic", "127.0.0.1:0");
    let nobody = SocketAddr::from((own_loopback(), 9));
    let text = format!(
        r#"{{"agents":[{{"name":"attic","address":"{at}"}}],"defaults":{{"interval":"200ms"}},
        "targets":[{{"name":"t0","address":"{}","group":"shop","tags":["prod"]}},
                   {{"name":"t1","address":"{nobody}","retries":0}}]{more}}}"#,
        site.ports[0]
    );
    fs::write(site.path("fleet.json"), text).unwrap();
    (site, agent)
}

/// Waits until t0 is up and t1 is down, both on the board and in the history.
fn decided(http: SocketAddr) {
    get_until(http, "/badge/t0.svg", &[], "t0: up");
    get_until(http, "/badge/t1.svg", &[], "t1: down");
    get_until(http, "/api/v1/targets/t0", &[], r#""hours":[{"#).has(r#""complete":true"#);
    get_until(http, "/api/v1/outages", &[], r#""target":"t1""#);
}

/// How two JSON documents differ in their keys, the order of the keys, or the types of the values.
/// `null` matches every value, and an empty list every list. Each item of a list must match the
/// first item of the list in `shown`.
fn difference(shown: Value<'_>, got: Value<'_>, at: &str) -> Option<String> {
    match (shown.kind(), got.kind()) {
        (Kind::Null, _) | (_, Kind::Null) => None,
        (Kind::Object, Kind::Object) => {
            // Only targets that have a group or tags show them.
            let is_usual = |m: &json::Member<'_>| !matches!(&*m.key, "group" | "tags");
            let [shown, got] = [shown, got].map(|value| {
                value.object().unwrap().into_iter().filter(is_usual).collect::<Vec<_>>()
            });
            let keys = |o: &[json::Member<'_>]| -> Vec<String> {
                o.iter().map(|m| m.key.to_string()).collect()
            };
            if keys(&shown) != keys(&got) {
                return Some(format!("{at}: {:?} or {:?}", keys(&shown), keys(&got)));
            }
            let mut pairs = shown.iter().zip(&got);
            pairs.find_map(|(a, b)| difference(a.value, b.value, &format!("{at}.{}", a.key)))
        }
        (Kind::Array, Kind::Array) => {
            let first = *shown.array()?.first()?;
            let mut items = got.array()?.into_iter();
            items.find_map(|item| difference(first, item, &format!("{at}[]")))
        }
        (a, b) if std::mem::discriminant(&a) == std::mem::discriminant(&b) => None,
        (a, b) => Some(format!("{at}: {a:?} or {b:?}")),
    }
}

/// A new example for the reference: the keys of the answer `got`, with the values of the old
/// example where it has them. Of a list, the first item is enough.
fn example(shown: Option<Value<'_>>, got: Value<'_>) -> String {
    let got = match (got.kind(), shown) {
        (Kind::Null, Some(shown)) => shown,
        (Kind::Array, Some(shown)) if got.array() == Some(Vec::new()) => shown,
        _ => got,
    };
    let is_kept = |shown: &Value<'_>| {
        let same = std::mem::discriminant(&shown.kind()) == std::mem::discriminant(&got.kind());
        same || shown.kind() == Kind::Null
    };
    let shown = shown.filter(is_kept);
    match got.kind() {
        Kind::Object => {
            let member = |m: json::Member<'_>| {
                let shown = shown.and_then(|shown| shown.get(&m.key));
                format!("{}:{}", json::quote(&m.key), example(shown, m.value))
            };
            let members = got.object().unwrap().into_iter().map(member);
            format!("{{{}}}", members.collect::<Vec<_>>().join(","))
        }
        Kind::Array => {
            let shown = shown.and_then(|shown| shown.array()?.first().copied());
            let item = got.array().unwrap().first().map(|item| example(shown, *item));
            format!("[{}]", item.unwrap_or_default())
        }
        kind => match shown.map_or(kind, |shown| shown.kind()) {
            Kind::Number(digits) => digits.to_string(),
            Kind::String(text) => json::quote(&text),
            Kind::Bool(is_so) => is_so.to_string(),
            _ => "null".to_string(),
        },
    }
}

/// The [`difference`] of two texts.
fn differ(shown: &str, got: &str) -> Option<String> {
    let (shown, got) = (json::parse(shown.as_bytes()), json::parse(got.as_bytes()));
    difference(shown.expect("JSON"), got.expect("JSON"), "")
}

/// An alert and an export, for the fleet file.
fn receivers() -> String {
    let gone = SocketAddr::from((own_loopback(), 9));
    format!(
        r#","alerts":[{{"name":"ops","run":["true"],"on":["down"]}}],"export":[{{"name":"metrics","influx":"http://{gone}/write"}}]"#
    )
}

#[test]
fn the_api_answers_as_documented() {
    let (site, _agent) = site(&receivers());
    let (_manager, http) = serve(&site, &[]);
    decided(http);
    let mut paths = BTreeSet::new();
    reference::each_answer(|path, shown| {
        let answer = get(http, path);
        answer.status(200);
        assert_eq!(answer.header("content-type"), Some("application/json"));
        paths.insert(path.split('?').next().unwrap().to_string());
        let difference = differ(shown, &answer.body)?;
        let [shown, got] = [shown, &answer.body].map(|text| json::parse(text.as_bytes()).unwrap());
        Some((difference, example(Some(shown), got)))
    });
    assert!(paths.len() >= 5, "{paths:?}");
    let metrics = get(http, "/metrics").body;
    reference::metrics(&metrics);
    reference::names_files(&site.path("manager"));
    reference::names_files(&site.path("attic"));
    // The command prints the same document.
    let status = get(http, "/api/v1/status").body;
    let printed = site.reading(&["status", "--json"]);
    assert_eq!(differ(&status, &printed), None);
}

#[test]
fn differ_finds_other_keys_and_other_types() {
    let full = r#"{"a":[{"b":1,"c":null}],"d":"x"}"#;
    for (text, expected) in [
        (r#"{"a":[{"b":2,"c":"y"}],"d":"z"}"#, true),
        (r#"{"a":[],"d":null}"#, true),
        (r#"{"a":[{"b":2,"c":"y"}]}"#, false),
        (r#"{"a":[{"b":2}],"d":"z"}"#, false),
        (r#"{"a":[{"b":"2","c":1}],"d":"z"}"#, false),
        (r#"{"a":[],"e":null}"#, false),
        (r#"{"d":"x","a":[]}"#, false),
    ] {
        assert_eq!(differ(full, text).is_none(), expected, "{text}");
        assert_eq!(differ(text, full).is_none(), expected, "{text}");
    }
}

#[test]
fn the_page_shows_current_states_and_live_changes() {
    let (mut site, _agent) = site(r#","page":{"title":"A <b>"}"#);
    let (mut manager, http) = serve(&site, &[]);
    decided(http);
    let page = get(http, "/");
    page.status(200)
        .has("<title>t1 is down · A &lt;b&gt;</title>")
        .has(" s · refused</p>")
        .has("<td class=\"notes\"><span>refused · ")
        .has("<a href=\"target/t0\">t0</a>")
        .has("<h3>shop</h3><small>1 up</small>")
        .has("href=\"site/attic\">attic</a> <b>Not measured")
        .lacks("A <b>");
    let policy = page.header("content-security-policy").unwrap();
    assert!(policy.starts_with("default-src 'none'; style-src 'sha256-"), "{policy}");
    assert!(!policy.contains("unsafe"), "{policy}");
    // The page loads nothing. Its only "http:" is in the XML namespace of the icon.
    assert_eq!(page.body.matches("http:").count(), 1);
    page.lacks("https:").lacks(" src=").lacks("=\"//").lacks("url(h").lacks("@import");
    get(http, "/?state=up").has("t-t0").lacks("t-t1");
    get(http, "/?q=SHO").has("t-t0").lacks("t-t1");
    get(http, "/?q=prod&by=day").has("t-t0").lacks("t-t1");
    get(http, "/?q=nothing")
        .has("Only “nothing”: none of 2 targets · <a href=\"./\">Show all</a>")
        .lacks("t-t0");
    // Wrong parameters are ignored.
    get(http, "/?state=odd&by=7d&page=0").status(200).has("t-t0").has("t-t1");
    get_until(http, "/target/t1?range=1h", &[], "<span>still down, refused</span>")
        .status(200)
        .has("t1 is down")
        .has("Latency and packet loss: ")
        .has("<th scope=\"row\" class=\"marker\">From attic</th>");
    get(http, "/target/none").status(404);
    let badge = get(http, "/badge/t1.svg");
    badge.status(200).has("t1: down");
    assert_eq!(badge.header("content-type"), Some("image/svg+xml"));
    let mut stream = Stream::open(http, "/?by=hour&live");
    // The stream starts with every state, and then has only changes.
    stream.event(r#"<tr id=\"t-t1\" class=\"down\">"#);
    site.server.kill();
    stream.event(r#"tr id=\"t-t0\" class=\"down\">"#);
    site.server_again();
    let changes = stream.event(r#"tr id=\"t-t0\" class=\"up\">"#);
    assert!(!changes.contains(r#"tr id=\"t-t1\""#), "{changes}");
    // Events survive a restart of the manager.
    let up = "t0 up from attic after ";
    until("events are kept", || {
        let kept = fs::read_to_string(site.path("manager/events.json")).ok()?;
        kept.contains(up).then_some(())
    });
    manager.kill();
    let (_manager, http) = serve(&site, &[]);
    get(http, "/").has(">t0</a>").has("was down");
}

#[test]
fn a_large_fleet_has_several_pages() {
    let site = Site::new(1);
    let (_agent, at) = site.agent("attic", "127.0.0.1:0");
    // Each target is probed only once, so the order is the same for all pages.
    site.fleet(&[("attic", at)], 300, "1h");
    let (_manager, http) = serve(&site, &[]);
    until("all up", || {
        let page = get(http, "/").body;
        page.contains("<title>All 300 targets are up").then_some(())
    });
    let mut seen = BTreeSet::new();
    let mut path = "/?by=hour".to_string();
    for no in 1.. {
        let page = get(http, &path);
        assert!(page.body.len() <= 160 * 1024, "{} bytes", page.body.len());
        for row in page.body.split("<tr id=\"t-").skip(1) {
            let new = seen.insert(row.split('"').next().unwrap().to_string());
            assert!(new, "a row twice");
        }
        if page.body.contains(">Next</a>") {
            path = format!("/?by=hour&page={}", no + 1)
        } else {
            break;
        }
    }
    assert_eq!(seen.len(), 300);
}

#[test]
fn metrics_cover_every_target_and_what_the_integrations_use() {
    let (site, _agent) = site(&receivers());
    let (_manager, http) = serve(&site, &[]);
    decided(http);
    let failures = "tcpmon_probe_failures_total{target=\"t1\",agent=\"attic\",reason=\"refused\"} ";
    until("failures counted", || {
        let text = get(http, "/metrics").body;
        let line = text.lines().find_map(|l| l.strip_prefix(failures))?;
        (line != "0").then_some(())
    });
    let text = get(http, "/metrics");
    assert_eq!(text.header("content-type"), Some("text/plain; version=0.0.4; charset=utf-8"));
    text.has("\ntcpmon_target_up{target=\"t0\",group=\"shop\"} 1\n")
        .has("\ntcpmon_target_up{target=\"t1\"} 0\n")
        .has("\ntcpmon_target_state{target=\"t1\",state=\"down\"} 1\n")
        .has("\ntcpmon_agent_connected{agent=\"attic\"} 1\n")
        .has("\ntcpmon_agent_muted{agent=\"attic\"} 0\n")
        .has("\ntcpmon_target_cut_off{target=\"t1\"} 0\n")
        .has("\ntcpmon_history_size_bytes{agent=\"attic\"} ")
        .has("\ntcpmon_probe_duration_seconds_bucket{target=\"t0\",agent=\"attic\",le=\"+Inf\"} ");
    let fleet = fs::read_to_string(site.path("fleet.json")).unwrap();
    site.write_fleet(&fleet.replace(r#""name":"t1""#, r#""name":"new""#));
    let renamed = "\ntcpmon_target_renamed{target=\"new\",was=\"t1\"} 1\n";
    until("the former name", || get(http, "/metrics/short").body.contains(renamed).then_some(()));
    // Each family once, and each series once.
    let lines: Vec<&str> = text.body.lines().collect();
    let series = |l: &&&str| !l.starts_with('#');
    let names: BTreeSet<&str> =
        lines.iter().filter(series).map(|l| l.rsplit_once(' ').unwrap().0).collect();
    assert_eq!(names.len(), lines.iter().filter(series).count());
    let types: Vec<&&str> = lines.iter().filter(|l| l.starts_with("# TYPE ")).collect();
    let short = get(http, "/metrics/short").body;
    for (file, text) in [("alerts.yml", &short), ("grafana.json", &text.body)] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/integrations");
        let used = fs::read_to_string(path.join(file)).unwrap();
        let names = used.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let names: BTreeSet<&str> = names.filter(|name| name.starts_with("tcpmon_")).collect();
        assert!(names.len() > 8, "{file}: {names:?}");
        for name in names {
            let suffixes = ["_bucket", "_count", "_sum"];
            let base = suffixes.iter().find_map(|suffix| name.strip_suffix(suffix));
            let is_exported = |name: &str| text.contains(&format!("\n# TYPE {name} "));
            assert!(is_exported(name) || base.is_some_and(is_exported), "{file}: {name}");
        }
    }
    assert_eq!(types.iter().collect::<BTreeSet<_>>().len(), types.len());
}

#[cfg(target_os = "linux")]
#[test]
fn each_refusal_of_a_services_token_has_a_command_that_settles_it() {
    use std::os::unix::fs::PermissionsExt;
    let (site, _agent) = site("");
    let state = site.path("state");
    fs::create_dir(&state).unwrap();
    let token = state.join("page.token");
    let outside = site.path("page.token");
    // The token file in the options, whether others may read it, and how the remedy begins.
    for (given, is_open, start) in [
        (None, false, "install "),
        (Some(&outside), false, "install "),
        (Some(&outside), true, "install "),
        (Some(&token), true, "chown "),
    ] {
        let mut manager = site.manager(&["serve", "--http", "0.0.0.0:0"]);
        manager.env("STATE_DIRECTORY", &state);
        if let Some(file) = given {
            manager.arg("--http-token-file").arg(file);
            if is_open {
                fs::write(file, "0123456789abcdef\n").unwrap();
                fs::set_permissions(file, fs::Permissions::from_mode(0o644)).unwrap();
            }
        }
        let refusal = run(&mut manager).stderr;
        let remedy = refusal.find(start).and_then(|at| refusal[at..].lines().next());
        run(std::process::Command::new("sh").args(["-c", remedy.expect(&refusal)])).code(0);

        let (_manager, http) = serve(&site, &["--http-token-file", token.to_str().unwrap()]);
        let bearer = format!("Bearer {}", fs::read_to_string(&token).unwrap().trim());
        get_with(http, "/", &[("Authorization", &bearer)]).status(200);
        fs::remove_file(&token).unwrap();
    }
}

#[test]
fn the_options_decide_who_can_see_the_pages() {
    let (site, mut agent) = site(r#","page":{"hide":["t0"]}"#);
    let refused = |args: &[&str], text: &str| {
        let done = run(site.manager(&["serve"]).args(args));
        done.code(2).stderr_has(text);
    };
    refused(&["--http", "0.0.0.0:0"], "anyone could read a non-loopback address");
    refused(&["--http-public"], "--http-public: requires --http");
    refused(&["--http", "nowhere"], "--http: expected IP:PORT");
    let token = site.path("token");
    fs::write(&token, "0123456789abcdef\n").unwrap();
    restrict(&token);
    let args = ["--http-public", "--http-token-file", token.to_str().unwrap()];
    let (mut manager, http) = serve(&site, &args);
    until("t1 down for all", || get(http, "/").body.contains("<title>t1 is down").then_some(()));
    for path in ["/", "/target/t1", "/stream"] {
        let page = get_with(http, path, &[("Host", "status.example")]);
        for secret in ["attic", "127.", "t0", "connect to"] {
            page.lacks(secret);
        }
    }
    for hidden in ["/metrics", "/api/v1/status", "/target/t0", "/badge/t0.svg"] {
        get(http, hidden).status(404);
    }
    get(http, "/badge/t1.svg").status(200);
    get(http, "/healthz").status(200);
    let bearer = [("Authorization", "Bearer 0123456789abcdef")];
    get_with(http, "/api/v1/status", &bearer).status(200).has("attic");
    get_with(http, "/", &bearer).has("t-t0").lacks("public view");
    get(http, "/").has("This is the public view. <a href=\"./login\">Log in</a>");
    let asked = get(http, "/login");
    asked.status(401);
    assert!(asked.header("www-authenticate").unwrap().starts_with("Basic "));
    assert_eq!(get_with(http, "/login", &bearer).status(303).header("location"), Some("./"));
    let wrong = get_with(http, "/", &[("Authorization", "Bearer 0123456789abcdeX")]);
    wrong.status(401).lacks("t1");
    manager.kill();
    // Without a token, requests for another host are refused.
    let (mut manager, http) = serve(&site, &[]);
    get_with(http, "/", &[("Host", "evil.example")]).status(403).lacks("t1");
    get_with(http, "/metrics", &[("Host", "127.0.0.1:80")]).status(200);
    manager.kill();
    agent.kill();
}

#[cfg(unix)]
fn restrict(path: &Path) {
    use std::os::unix::fs::PermissionsExt;
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

#[cfg(not(unix))]
fn restrict(_: &Path) {}

#[test]
fn the_live_page_of_an_unknown_target_ends() {
    let (site, _agent) = site("");
    let (_manager, http) = serve(&site, &[]);
    // `get` waits until the answer ends.
    get(http, "/target/nope?live").status(200).has("No target is named nope");
}

/// The lines about t0 in an export in InfluxDB's line protocol.
fn points(text: &str) -> BTreeSet<String> {
    let of_t0 = text.lines().filter(|line| line.starts_with("tcpmon,agent=attic,target=t0"));
    of_t0.map(str::to_string).collect()
}

/// The same lines, made from what the manager has stored.
fn stored_points(site: &Site) -> BTreeSet<String> {
    let done = run(program("tcpmon-manager").args(["export", "--data"]).arg(site.path("manager")));
    done.code(0);
    let line = |line: &str| {
        let value = json::parse(line.as_bytes()).unwrap();
        let number = |key: &str| value.get(key).and_then(Value::u64);
        let part = |name| Some(format!(",{name}_us={}i", number(&format!("{name}_us"))?));
        let parts = ["dns", "connect", "first_byte", "match", "close"];
        let parts: String = parts.into_iter().filter_map(part).collect();
        let (us, at) = (number("us")?, number("at")?);
        Some(format!("tcpmon,agent=attic,target=t0,group=shop up=1i,us={us}i{parts} {at}000000"))
    };
    let lines = done.stdout.lines().filter(|line| line.contains(r#""target":"t0""#));
    lines.filter_map(line).collect()
}

#[test]
fn an_export_loses_nothing_when_database_and_manager_restart() {
    let at = SocketAddr::from((own_loopback(), 0));
    let first = Sink::start(at, Some("204 No Content"), 3);
    let more = format!(
        r#","export":[{{"name":"vm","influx":"http://{}/write?db=x","targets":["t0"],"timeout":"5s"}}]"#,
        first.addr
    );
    let (site, _agent) = site(&more);
    let (mut manager, http) = serve(&site, &[]);
    let mut got = BTreeSet::new();
    got.extend(first.deliveries.iter().flat_map(|text| points(&text)));
    // The database is gone. New results wait for it, also while the manager restarts.
    manager.stderr.line("export vm: post to ");
    until("a failure", || {
        get(http, "/api/v1/status").body.contains("\"failing\":\"").then_some(())
    });
    site.grows("attic", 5);
    manager.kill();
    let (mut manager, http) = serve(&site, &[]);
    site.grows("attic", 20);
    let again = Sink::start(first.addr, Some("204 No Content"), usize::MAX);
    until("it works again", || {
        get(http, "/api/v1/status").body.contains("\"failing\":null").then_some(())
    });
    let wanted = stored_points(&site);
    until("every stored result", || {
        got.extend(again.deliveries.try_iter().flat_map(|text| points(&text)));
        wanted.is_subset(&got).then_some(())
    });
    let mut later = wanted;
    until("nothing that is not stored", || {
        later.extend(stored_points(&site));
        got.is_subset(&later).then_some(())
    });
    let status = site.reading(&["status", "--json"]);
    assert!(status.contains(r#""missed":0,"refused":0"#), "{status}");
    manager.kill();
}

#[test]
fn a_database_that_takes_little_at_once_gets_everything() {
    const BYTES_MAX: usize = 300;
    let answer = |body: &str| {
        Some(if body.len() > BYTES_MAX { "413 Content Too Large" } else { "204 No Content" })
    };
    let sink = Sink::start_with(SocketAddr::from((own_loopback(), 0)), answer, usize::MAX);
    let more = format!(
        r#","export":[{{"name":"small","influx":"http://{}/","targets":["t0"]}}]"#,
        sink.addr
    );
    let (site, _agent) = site(&more);
    let (_manager, http) = serve(&site, &[]);
    site.grows("attic", 20);
    let (mut got, mut refused) = (BTreeSet::new(), 0);
    let wanted = stored_points(&site);
    until("a refusal, and every stored result", || {
        for body in sink.deliveries.try_iter() {
            if body.len() > BYTES_MAX { refused += 1 } else { got.extend(points(&body)) }
        }
        (refused > 0 && wanted.is_subset(&got)).then_some(())
    });
    let status = get(http, "/api/v1/status").body;
    assert!(status.contains(r#""missed":0,"refused":0,"#), "{status}");
}

/// Starts a database that accepts the first `count` requests, and answers the others with status 400.
fn database_that_accepts(count: usize) -> Sink {
    let requests = AtomicUsize::new(0);
    let answer = move |body: &str| {
        let is_accepted = body.is_empty() || requests.fetch_add(1, Ordering::SeqCst) < count;
        Some(if is_accepted { "204 No Content" } else { "400 Bad Request" })
    };
    Sink::start_with(SocketAddr::from((own_loopback(), 0)), answer, usize::MAX)
}

#[test]
fn results_wait_while_a_new_url_gets_status_400() {
    let wrong = database_that_accepts(0);
    let right = database_that_accepts(usize::MAX);
    let (site, _agent) = site("");
    let (mut manager, _) = serve(&site, &[]);
    let export_to = |database: &Sink| {
        site.reading(&[
            "set",
            "export:db",
            &format!("influx=http://{}/", database.addr),
            "since=1d",
        ])
    };
    let mut got = BTreeSet::new();
    // The second time, the export has delivered, but not to this URL.
    for _ in 0..2 {
        export_to(&wrong);
        manager.stderr.line("export db: post to ");
        let status = site.reading(&["status"]);
        assert!(status.contains("answered 400"), "{status}");

        let wanted = stored_points(&site);
        export_to(&right);
        until("every stored result", || {
            got.extend(right.deliveries.try_iter().flat_map(|text| points(&text)));
            wanted.is_subset(&got).then_some(())
        });
    }
}

#[test]
fn a_reply_shows_the_database_that_the_file_names_and_nothing_else_of_the_url() {
    let answer = "404 Not Found\r\nContent-Length: 21\r\n\r\ntcpmom hunter2 tenant";
    let database = Sink::start((own_loopback(), 0).into(), Some(answer), usize::MAX);
    let (site, _agent) = site("");
    let mut command = site.manager(&["serve"]);
    let mut manager = Running::start(command.env("DB", "tcpmom").env("PW", "hunter2"));
    manager.stderr.line("monitoring ");
    for (name, target, quote) in [
        ("a", "/write?db=tcpmom&p=hunter2&id=tenant", "tcpmom *** ***"),
        ("b", "/tenant/write?bucket=tcpmom&p=${PW}", "tcpmom *** ***"),
        ("c", "/write?db=${DB}&org=${PW}", "*** *** tenant"),
    ] {
        let url = format!("influx=http://{}{target}", database.addr);
        run(&mut site.reading_command(&["set", &format!("export:{name}"), &url])).code(0);
        let line = manager.stderr.line(&format!("export {name}: post to "));
        assert!(line.contains(&format!("Not Found: {quote}")), "{line}");
    }
}

#[test]
fn results_that_a_database_refuses_are_counted() {
    assert_counts_refusals(&database_that_accepts(1));
}

#[test]
fn results_that_are_too_old_are_refused_from_the_start() {
    for answer in [
        "400 Bad Request\r\nContent-Length: 13\r\n\r\npartial write",
        "400 Bad Request\r\nContent-Length: 31\r\n\r\noutside of the retention period",
        "403 Forbidden\r\nContent-Length: 31\r\n\r\noutside of the retention period",
        "422 Unprocessable Content",
    ] {
        assert_counts_refusals(&Sink::start((own_loopback(), 0).into(), Some(answer), usize::MAX));
    }
}

#[test]
fn an_export_that_gets_a_web_page_keeps_its_results() {
    let page = "200 OK\r\nContent-Length: 22\r\n\r\n<title>Sign in</title>";
    let sink = Sink::start((own_loopback(), 0).into(), Some(page), usize::MAX);
    let (site, _agent) =
        site(&format!(r#","export":[{{"name":"db","influx":"http://{}/"}}]"#, sink.addr));
    let (mut manager, _) = serve(&site, &[]);
    let line = manager.stderr.line("export db: ");
    assert!(line.contains("with a web page") && !line.contains("refused"), "{line}");
}

fn assert_counts_refusals(sink: &Sink) {
    let more = format!(r#","export":[{{"name":"bad","influx":"http://{}/"}}]"#, sink.addr);
    let (site, _agent) = site(&more);
    let (mut manager, http) = serve(&site, &[]);
    manager.stderr.line("export bad: refused results");
    until("refused results", || {
        let text = get(http, "/metrics").body;
        let line = "tcpmon_export_refused_results_total{export=\"bad\"} ";
        let count = text.lines().find_map(|l| l.strip_prefix(line))?;
        (count != "0").then_some(())
    });
}

#[test]
fn an_agent_answers_probes_as_blackbox_exporter_does() {
    let site = Site::new(1);
    let port = site.ports[0];
    let modules = r#"{"modules":[{"name":"echo","timeout":"1m","script":[{"send":"hi\n"},{"expect":"hi"}]},
        {"name":"wrong","timeout":"1m","script":[{"send":"hi\n"},{"expect":"SSH-","reject":"hi"}]}]}"#;
    fs::write(site.path("modules.json"), modules).unwrap();
    let allow = [
        "--http",
        "127.0.0.1:0",
        "--listen",
        "127.0.0.1:0",
        "--modules",
        "modules.json",
        "--allow",
        "127.0.0.0/8",
    ];
    let mut agent = site.agent_with("attic", &allow);
    let http = http_of(&mut agent);
    let probe = |query: &str| get(http, &format!("/probe?{query}"));
    probe(&format!("target={port}&module=echo"))
        .status(200)
        .has("\nprobe_success 1\n")
        .has("\nprobe_ip_protocol 4\n")
        .has("\nprobe_dns_lookup_time_seconds ")
        .has("\nprobe_duration_seconds ")
        .has("\nprobe_failed_due_to_regex 0\n")
        .has("probe_tcp_duration_seconds{phase=\"match\"} ");
    probe(&format!("target={port}&module=wrong"))
        .has("\nprobe_success 0\n")
        .has("\nprobe_failed_due_to_regex 1\n")
        .has("probe_failure_reason{reason=\"mismatch\"} 1\n");
    let nobody = SocketAddr::from((own_loopback(), 9));
    probe(&format!("target={nobody}"))
        .has("\nprobe_success 0\n")
        .has("probe_failure_reason{reason=\"refused\"} 1\n");
    probe("target=10.0.0.1:1").has("probe_failure_reason{reason=\"local\"} 1\n");
    for wrong in ["", "module=echo", "target=x", "target=h:1&module=none"] {
        probe(wrong).status(400);
    }
    let late = [("X-Prometheus-Scrape-Timeout-Seconds", "soon")];
    get_with(http, &format!("/probe?target={port}"), &late).status(400);
    drop(agent);
    // Without --allow, only configured targets can be probed.
    let mut agent =
        site.agent_with("cellar", &["--http", "127.0.0.1:0", "--listen", "127.0.0.1:0"]);
    let at = agent.listening();
    let http = http_of(&mut agent);
    let probe = |target: SocketAddr| get(http, &format!("/probe?target={target}"));
    probe(port).status(403).has("is not a target of this agent");
    site.fleet(&[("cellar", at)], 1, "200ms");
    let _manager = site.serve(&[]);
    until("it is configured", || (probe(port).status == 200).then_some(()));
    probe(nobody).status(403);
}

#[test]
fn a_probe_on_request_obeys_deny_without_allow() {
    let site = Site::new(0);
    let deny = ["--deny", "127.0.0.0/8", "--deny", "::1/128"];
    let listen = ["--http", "127.0.0.1:0", "--listen", "127.0.0.1:0"];
    let mut agent = site.agent_with("attic", &[deny, listen].concat());
    let address = agent.listening();
    let http = http_of(&mut agent);
    // The agent accepts a host name, because it can only check the address after a lookup.
    let target = format!("localhost:{}", http.port());
    let fleet = format!(
        r#"{{"agents":[{{"name":"attic","address":"{address}"}}],"targets":["web {target}"]}}"#
    );
    fs::write(site.path("fleet.json"), fleet).unwrap();
    let _manager = site.serve(&[]);
    let probe = || get(http, &format!("/probe?target={target}"));
    until("it is configured", || (probe().status == 200).then_some(()));
    probe().has("\nprobe_success 0\n").has("probe_failure_reason{reason=\"local\"} 1\n");
}

#[test]
fn every_mistake_in_a_modules_file_is_reported() {
    let site = Site::new(1);
    fs::write(site.path("m.json"), r#"{"modules":[{"nam":"x"}]}"#).unwrap();
    let mut command = program("tcpmon-agent");
    command.args(["--http", "127.0.0.1:0", "--modules", "m.json", "--data", "d"]);
    let done = run(command.current_dir(site.path("")));
    done.code(1)
        .stderr_has("m.json:1:13: modules[0]: \"name\" is missing")
        .stderr_has("m.json:1:14: modules[0]: unknown key \"nam\"")
        .stderr_has("modules are JSON, such as { \"modules\": [ { \"name\": ");
    let mut command = program("tcpmon-agent");
    run(command.args(["--modules", "m.json"])).code(2).stderr_has("--modules: requires --http");
}

#[test]
fn export_prints_every_stored_record() {
    let (site, _agent) = site("");
    let mut manager = site.serve(&[]);
    site.grows("attic", 10);
    manager.kill();
    let export = |args: &[&str]| {
        let mut command = program("tcpmon-manager");
        command.arg("export").args(args).arg("--data").arg(site.path("manager"));
        run(&mut command)
    };
    let all = export(&[]);
    let stored: Vec<String> = site.stored().remove("attic").unwrap();
    assert_eq!(all.code(0).stdout.lines().count(), stored.len());
    for line in all.stdout.lines() {
        let value = json::parse(line.as_bytes()).unwrap();
        assert_eq!(value.field::<String>("agent").as_deref(), Ok("attic"));
    }
    assert_eq!(export(&["--until", "1h", "--since", "2h"]).stdout, "");
    export(&["--since", "1h", "--until", "2h"]).code(2).stderr_has("is not before");
}

#[test]
fn targets_are_added_to_the_fleet_file() {
    let site = Site::new(1);
    let add = |targets: &[&str], list: &str| {
        let mut command = program("tcpmon-manager");
        command.arg("add").args(targets).current_dir(site.path(""));
        run_with(&mut command, list)
    };
    add(&["nas=10.0.0.7:445", "www.example.org:443"], "")
        .code(0)
        .stdout_has("fleet.json: 2 added, 0 already present\n");
    add(&["-"], "nas 10.0.0.7:445\ndb h:5432 # main\n")
        .code(0)
        .stdout_has("fleet.json: 1 added, 1 already present\n");
    let before = fs::read(site.path("fleet.json")).unwrap();
    add(&["new=h:1", "nas=elsewhere:445"], "")
        .code(1)
        .stderr_has("target nas already exists, with the address 10.0.0.7:445");
    add(&["-"], "new h:1\nx\n").code(1).stderr_has("\"x\": expected NAME=HOST:PORT");
    add(&[], "").code(2).stderr_has("NAME=HOST:PORT is missing");
    assert_eq!(fs::read(site.path("fleet.json")).unwrap(), before);
    run(program("tcpmon-manager").arg("validate").current_dir(site.path(""))).code(0);
}

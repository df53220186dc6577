//! Tests heartbeats with the real programs, calling them as a job would.

use std::fs;
use std::net::SocketAddr;

use tcpmon::testing::json;

use super::support::{
    Running, Sink, Site, ask, files_in, get, get_with, own_loopback, run, run_with, until,
};

/// The URL of a heartbeat.
#[derive(Debug, PartialEq)]
struct Url {
    server: SocketAddr,
    path: String,
}

impl Url {
    /// Extracts the URL from the `curl` command in a program's output.
    fn find(text: &str) -> Option<Url> {
        let (_, rest) = text.split_once("curl -fsS --retry 5 --retry-connrefused http://")?;
        let (url, _) = rest.split_once("/$?")?;
        let (server, path) = url.split_at(url.find('/')?);
        Some(Url { server: server.parse().ok()?, path: path.to_string() })
    }

    fn of(site: &Site, target: &str) -> Url {
        let url = until("the URL", || Url::find(&site.reading(&["status", target])));
        // The manager knows the URL before the agent does. An invalid suffix does not count as a call.
        let invalid = format!("{}/failed", url.path);
        until("the agent to know it", || (get(url.server, &invalid).status == 400).then_some(()));
        url
    }

    #[track_caller]
    fn call(&self, suffix: &str) {
        get(self.server, &format!("{}{suffix}", self.path)).status(200);
    }
}

fn write_fleet(site: &Site, text: &str) {
    fs::write(site.path("fleet.new"), text).unwrap();
    fs::rename(site.path("fleet.new"), site.path("fleet.json")).unwrap();
}

fn serve(site: &Site, args: &[&str]) -> Running {
    let mut manager = site.serve(args);
    manager.stderr.line("monitoring ");
    manager
}

fn serve_http(site: &Site) -> Running {
    serve(site, &["--http", "127.0.0.1:0"])
}

fn wait_for_state(site: &Site, name: &str, state: &str) {
    until(&format!("{name} {state}"), || {
        let text = site.reading(&["status", "--json"]);
        let status = json::parse(text.as_bytes()).ok()?;
        let targets = status.get("targets")?.array()?;
        let target =
            targets.iter().find(|target| target.field::<String>("name").unwrap() == name)?;
        (target.field::<String>("state").unwrap() == state).then_some(())
    });
}

fn wait_for_output(site: &Site, words: &[&str], text: &str) -> String {
    until(text, || Some(site.reading(words)).filter(|status| status.contains(text)))
}

fn wait_for_alert(sink: &Sink, text: &str) {
    until(text, || sink.deliveries.try_iter().find(|alert| alert.contains(text)));
}

#[test]
fn a_job_reports_its_exit_code_to_the_url_that_add_prints() {
    let site = Site::new(1);
    write_fleet(&site, "{}");
    let mut manager = serve_http(&site);
    let url = Url::find(&site.reading(&["add", "backup=heartbeat:1d"])).unwrap();
    url.call("/start");
    assert_eq!(Url::of(&site, "backup"), url);
    let status = wait_for_output(&site, &["status"], "waiting for the first heartbeat");
    assert!(status.contains("heartbeat:1d  waiting"), "{status}");
    wait_for_state(&site, "backup", "unknown");
    get(url.server, "/target/backup").has("backup is waiting").has("every 1d, grace 2h24m");

    url.call("/3");
    manager.stderr.line("backup down: the job reported exit code 3");
    ask(url.server, &format!("POST {}/0", url.path), &[], "the job's output").status(200);
    manager.stderr.line("backup up");
    let status = site.reading(&["status"]);
    assert!(status.contains("on time") && !status.contains("µs"), "{status}");

    get(url.server, &format!("{}/failed", url.path)).status(400);
    ask(url.server, &format!("DELETE {}", url.path), &[], "").status(405);
    for wrong in ["/beat/", "/beat/backup", "/beat/backup/failed", &format!("{}0", url.path)] {
        get(url.server, wrong).status(404);
    }
    // Without a token, the page would refuse this host name.
    get_with(url.server, &url.path, &[("Host", "monitor.example.org")]).status(200);
    assert!(!manager.stderr.seen().contains("cannot check"));
}

#[test]
fn the_url_below_the_pages_address_is_printed_besides_the_direct_one() {
    let site = Site::new(1);
    write_fleet(&site, r#"{"page":{"url":"https://home.example.org/status/"}}"#);
    let _manager = serve_http(&site);
    let added = site.reading(&["add", "backup=heartbeat:1d"]);
    let Url { server, path } = Url::find(&added).unwrap();
    for text in [added, site.reading(&["status", "backup"])] {
        assert!(text.contains(&format!(" https://home.example.org/status{path}/$?")), "{text}");
        assert!(!text.contains("0.0.0.0"), "{text}");
    }
    let json = site.reading(&["add", "backup=heartbeat:1d", "--json"]);
    assert!(json.contains(&format!("\"http://{server}{path}\"")), "{json}");

    site.reading(&["set", "--fleet", &format!("page.url=http://{server}")]);
    assert_eq!(site.reading(&["status", "backup"]).matches(&path).count(), 1);
}

#[test]
fn a_paused_heartbeat_keeps_its_url_and_resumes_waiting() {
    let fleet = |paused: bool| {
        format!(r#"{{"targets":[{{"name":"backup","heartbeat":"1d","paused":{paused}}}]}}"#)
    };
    let site = Site::new(1);
    write_fleet(&site, &fleet(false));
    let _manager = serve_http(&site);
    let url = Url::of(&site, "backup");
    url.call("/3");
    wait_for_state(&site, "backup", "down");

    write_fleet(&site, &fleet(true));
    wait_for_output(&site, &["status", "--json"], r#""paused":true"#);
    wait_for_state(&site, "backup", "unknown");
    get(url.server, &url.path).status(200).has("paused");
    get(url.server, &format!("{}0", url.path)).status(404);

    write_fleet(&site, &fleet(false));
    wait_for_output(&site, &["status"], "waiting for the first heartbeat");
    url.call("");
    wait_for_state(&site, "backup", "up");
}

#[test]
fn a_cron_schedule_gets_the_zone_of_its_group_or_fleet() {
    let site = Site::new(1);
    write_fleet(
        &site,
        r#"{"zone":"Europe/Berlin","groups":[{"name":"east","zone":"Asia/Tokyo"}]}"#,
    );
    let mut manager = serve_http(&site);
    let words = ["add", "backup=heartbeat:0,30 2 * * 1-5"];
    let added = site.reading(&words);
    assert!(added.contains("the schedule of backup is in Europe/Berlin"), "{added}");
    assert!(site.reading(&words).contains("0 added, 1 already present"));
    site.reading(&["add", "till=heartbeat:@daily", "--group", "east"]);
    let fleet = fs::read_to_string(site.path("fleet.json")).unwrap();
    assert!(fleet.contains(r#""cron": "@daily", "zone": "Asia/Tokyo""#), "{fleet}");

    let url = Url::find(&added).unwrap();
    get(url.server, "/target/backup").has("at 0,30 2 * * 1-5 in Europe/Berlin, grace 1h");
    url.call("?status=down&msg=disk+93%");
    manager.stderr.line("backup down: the job reported status=\"down\": \"disk 93%\"");
    get_with(url.server, &url.path, &[("User-Agent", "TelegramBot")]).has("ignored");
    url.call("");
    wait_for_output(&site, &["status"], "on time");
    assert!(site.reading(&["status"]).contains("heartbeat:0,30 2 * * 1-5"));
}

#[test]
fn a_missed_call_is_an_outage_until_the_next_one() {
    let site = Site::new(1);
    write_fleet(&site, r#"{"targets":[{"name":"sync","heartbeat":"5s","grace":"1s"}]}"#);
    let mut manager = serve_http(&site);
    let url = Url::of(&site, "sync");
    url.call("");
    manager.stderr.line("sync down: no heartbeat within the period of 5s ");
    url.call("");
    manager.stderr.line("sync up after ");

    let report = wait_for_output(&site, &["report", "--json"], r#""outages":1"#);
    assert!(report.contains(r#""p50_us":null"#) && !report.contains(r#""ok":0"#), "{report}");
}

#[test]
fn the_url_and_the_state_survive_swapped_names_and_a_restart_but_not_a_removal() {
    let site = Site::new(1);
    write_fleet(&site, r#"{"targets":["a heartbeat:1d","b heartbeat:1d"]}"#);
    let mut manager = serve_http(&site);
    let [good, bad] = ["a", "b"].map(|name| Url::of(&site, name));
    good.call("");
    bad.call("/fail");
    manager.kill();

    write_fleet(
        &site,
        r#"{"targets":[{"name":"b","was":"a","heartbeat":"2d"},{"name":"a","was":"b","heartbeat":"1d"}]}"#,
    );
    for _ in 0..2 {
        manager.kill();
        manager = serve_http(&site);
        assert_eq!(Url::of(&site, "b").path, good.path);
        assert_eq!(Url::of(&site, "a").path, bad.path);
        wait_for_state(&site, "b", "up");
        wait_for_state(&site, "a", "down");
    }

    run(&mut site.reading_command(&["remove", "a"])).code(0);
    manager.stderr.line("a was removed");
    let renewed = Url::find(&site.reading(&["add", "a=heartbeat:1d"])).unwrap();
    assert_eq!(Url::of(&site, "a"), renewed);
    renewed.call("");
    get(renewed.server, &bad.path).status(404);
}

#[cfg(unix)]
#[test]
fn a_call_is_saved_before_its_response_even_during_another_write() {
    let site = Site::new(1);
    // The site's directory may be in memory, where writes are too quick to overlap.
    let on_disk = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    fs::create_dir_all(site.path("manager/local")).unwrap();
    std::os::unix::fs::symlink(on_disk.path(), site.path("manager/local/heartbeats")).unwrap();
    write_fleet(&site, r#"{"targets":["job heartbeat:1d"]}"#);
    let _manager = serve_http(&site);
    let url = Url::of(&site, "job");
    url.call("");
    let files = files_in(on_disk.path());
    let file = files.iter().find(|file| file.extension().is_some_and(|it| it == "json")).unwrap();
    for code in 100..110 {
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    url.call(&format!("/{code}"));
                    let saved = fs::read_to_string(file).unwrap();
                    let mut numbers = saved.split(|c: char| !c.is_ascii_digit());
                    assert!(numbers.any(|it| it == code.to_string()), "{code}: {saved}");
                });
            }
        });
    }
}

#[test]
fn a_call_that_was_due_while_the_manager_was_stopped_is_no_outage() {
    let site = Site::new(1);
    let sink = Sink::start((own_loopback(), 0).into(), Some("200 OK"), usize::MAX);
    let alert = format!(r#"{{"name":"ops","webhook":"http://{}/","group_wait":"0s"}}"#, sink.addr);
    write_fleet(&site, &format!(r#"{{"alerts":[{alert}],"targets":["backup heartbeat:1d"]}}"#));
    let mut manager = serve_http(&site);
    Url::of(&site, "backup").call("");
    wait_for_state(&site, "backup", "up");
    manager.kill();

    // Move the last call into the distant past, and make the manager forget it.
    fs::remove_file(site.path("manager/agents/local.json")).unwrap();
    for file in files_in(&site.path("manager/local/heartbeats")) {
        fs::write(file, r#"{"origin":"success","phase":"early","since":1}"#).unwrap();
    }
    let mut manager = serve_http(&site);
    wait_for_alert(&sink, "cannot check backup: tcpmon was not running when a heartbeat was due");
    wait_for_state(&site, "backup", "unknown");
    Url::of(&site, "backup").call("");
    wait_for_alert(&sink, "monitoring of backup resumed");
    assert!(!manager.stderr.seen().contains("backup down"));
}

#[test]
fn an_agent_receives_calls_while_the_manager_is_stopped() {
    let site = Site::new(1);
    let args = ["--listen", "127.0.0.1:0", "--name", "shop", "--http", "127.0.0.1:0"];
    let mut agent = site.agent_with("shop", &args);
    let address = agent.listening();
    write_fleet(
        &site,
        &format!(
            r#"{{"agents":[{{"name":"shop","address":"{address}"}}],"groups":[{{"name":"site","agents":["shop"]}}],
                "targets":[{{"name":"till","heartbeat":"1h","group":"site"}},"books heartbeat:1d"]}}"#
        ),
    );
    let mut manager = serve_http(&site);
    wait_for_output(&site, &["status", "till"], "waiting for the first heartbeat");
    let [till, books] = ["till", "books"].map(|name| Url::of(&site, name));
    agent.stdout.line(&format!("http on {}", till.server));
    get(books.server, &till.path).status(404);
    get(till.server, &books.path).status(404);
    books.call("");
    wait_for_state(&site, "books", "up");

    manager.kill();
    till.call("/1");
    let mut manager = serve_http(&site);
    manager.stderr.line("till down at shop: the job reported exit code 1");
    let secret = till.path.strip_prefix("/beat/").unwrap();
    let configuration = fs::read_to_string(site.path("shop/config.jsonl")).unwrap();
    assert!(!configuration.contains(secret), "{configuration}");
}

#[test]
fn an_agent_that_is_restored_from_a_backup_keeps_the_newest_check_in() {
    let site = Site::new(1);
    let start = || {
        let args = ["--listen", "127.0.0.1:0", "--name", "shop", "--http", "127.0.0.1:0"];
        let mut agent = site.agent_with("shop", &args);
        let address = agent.listening();
        let target = r#"{"name":"till","heartbeat":"1d","agents":["shop"]}"#;
        let entry = format!(r#"{{"name":"shop","address":"{address}"}}"#);
        write_fleet(&site, &format!(r#"{{"agents":[{entry}],"targets":[{target}]}}"#));
        agent
    };
    let mut agent = start();
    let mut manager = serve(&site, &[]);
    let url = Url::of(&site, "till");
    url.call("");
    wait_for_state(&site, "till", "up");
    let (file, backup) = until("the saved check-in", || {
        let mut files = files_in(&site.path("shop/heartbeats")).into_iter();
        let file = files.find(|file| file.extension().is_some_and(|ending| ending == "json"))?;
        let text = fs::read_to_string(&file).ok().filter(|text| text.contains("success"))?;
        Some((file, text))
    });
    url.call("/1");
    manager.stderr.line("till down at shop: the job reported exit code 1");
    let state = site.path("manager/agents/shop.json");
    until("the failure", || fs::read_to_string(&state).ok()?.contains("\"failed\"").then_some(()));

    agent.kill();
    fs::write(file, backup).unwrap();
    let _agent = start();
    wait_for_output(&site, &["status", "till"], "the job reported a failure");
    assert_eq!(manager.stderr.seen().matches("till up at shop after").count(), 0);
}

#[test]
fn add_says_when_http_is_needed() {
    let site = Site::new(1);
    let list = "backup heartbeat:1d\nsync heartbeat:1d\n";
    let added = run_with(&mut site.reading_command(&["add", "-"]), list);
    added.code(0).stdout_has("2 added").stdout_has("a heartbeat needs --http");
    run(&mut site.reading_command(&["add", "yearly=heartbeat:1y"]))
        .code(1)
        .stderr_has("expected heartbeat:PERIOD with a period from 5s to 366d");

    let _manager = serve(&site, &[]);
    let hint = "no URL yet: restart the manager with --http 0.0.0.0:65430 --http-token-file FILE";
    run(&mut site.reading_command(&["add", "mirror=heartbeat:1h"])).code(0).stdout_has(hint);
    run(&mut site.reading_command(&["status", "backup"])).code(0).stdout_has(hint);
}

#[test]
#[ignore = "make suite NAME=cron"]
fn the_guides_recipe_reports_the_result_of_a_nagios_plugin() {
    let site = Site::new(1);
    write_fleet(&site, r#"{"targets":["disk heartbeat:5m"]}"#);
    let mut manager = serve_http(&site);
    let url = Url::of(&site, "disk");
    let guide = include_str!("../../docs/guide.md");
    let recipe = guide.lines().find_map(|line| line.strip_prefix("*/5 * * * *")).unwrap();
    // Cron ends a command at a percent sign without a backslash.
    assert_eq!(recipe.matches('%').count(), recipe.matches("\\%").count());
    let recipe =
        recipe.replace("192.168.1.5:65430/beat/SECRET", &format!("{}{}", url.server, url.path));
    for (limit, expected) in [
        ("100%", "disk down: the job reported exit code 2: \"DISK CRITICAL - free space: /"),
        ("0%", "disk up"),
    ] {
        let job = recipe.replace("10\\%", limit);
        // Cron would mail any output.
        assert_eq!(run(std::process::Command::new("sh").args(["-c", &job])).code(0).stdout, "");
        manager.stderr.line(expected);
    }
}

//! End-to-end tests of alerts to programs and webhooks. Each outage must be reported once, even
//! across manager restarts.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};

use super::support::{Running, Sink, Site, long, own_loopback, program, run, segments, until};

/// So many answers in a row, and a target is up again.
const UP_AFTER: usize = 2;

/// Waits until the manager has saved that `ops` got `count` messages. Without that, the last one
/// comes again after a kill: each is delivered at least once.
pub fn noted(site: &Site, count: usize) {
    let delivered = format!(r#""delivered":{count},"#);
    until("the delivery to be noted", || {
        // `status` has it before it is on disk.
        let ops = fs::read_to_string(site.path("manager/alerts/ops.json")).ok()?;
        ops.contains(&delivered).then_some(())
    });
}

/// A test server that can stop, and come back at the same address.
pub struct Service {
    pub addr: SocketAddr,
    running: Option<Running>,
}

impl Service {
    pub fn start() -> Service {
        let mut running = Service::at(&format!("{}:0", own_loopback()));
        Service { addr: running.listening(), running: Some(running) }
    }

    fn at(addr: &str) -> Running {
        let mut command = program("tcpmon-server");
        Running::start(command.args(["--quiet", "--listen", addr]))
    }

    pub fn stop(&mut self) {
        self.running = None;
    }

    pub fn back(&mut self) {
        let mut running = Service::at(&self.addr.to_string());
        running.listening();
        self.running = Some(running);
    }
}

/// Writes a fleet whose targets are probed every second, and every 100 ms after a changed result. On a
/// busy machine an answer may take some of that second.
pub fn fleet(site: &Site, agents: &[(&str, SocketAddr)], targets: &str, alerts: &str) {
    let agents =
        agents.iter().map(|(name, addr)| format!(r#"{{"name":"{name}","address":"{addr}"}}"#));
    let agents = agents.collect::<Vec<_>>().join(",");
    let text = format!(
        r#"{{"agents":[{agents}],"defaults":{{"interval":"1s","retry_interval":"100ms","retries":0}},"targets":[{targets}],"alerts":[{alerts}]}}"#
    );
    site.write_fleet(&text);
}

pub fn target(name: &str, addr: SocketAddr) -> String {
    format!(r#"{{"name":"{name}","address":"{addr}"}}"#)
}

/// A receiver that appends each message to the file `got`, and its subject to the file `told`.
pub fn ops(more: &str) -> String {
    let run = r#"["/bin/sh", "-c", "cat >> got; echo $TCPMON_SUBJECT >> told"]"#;
    format!(r#"{{"name":"ops","group_wait":"0s","run":{run}{more}}}"#)
}

/// The subjects of the messages that `ops` got, once there are `count`.
pub fn subjects(site: &Site, count: usize) -> Vec<String> {
    until(&format!("{count} messages"), || {
        let text = fs::read_to_string(site.path("told")).unwrap_or_default();
        let lines: Vec<String> = text.lines().map(str::to_string).collect();
        (lines.len() >= count).then_some(lines)
    })
}

/// Monitors `db`, which can stop, and `web` by the agent `a`, and notifies `ops`. The agent and the manager
/// run until they are dropped.
pub fn monitored() -> (Site, Service, [Running; 2]) {
    let site = Site::new(1);
    let db = Service::start();
    let (agent, at) = site.agent("a", "127.0.0.1:0");
    let targets = [target("db", db.addr), target("web", site.ports[0])].join(",");
    fleet(&site, &[("a", at)], &targets, &ops(""));
    let manager = site.serve(&[]);
    (site, db, [agent, manager])
}

#[cfg(unix)]
#[test]
fn the_status_of_a_target_says_who_heard_what_last() {
    let site = Site::new(1);
    let mut db = Service::start();
    let (_agent, at) = site.agent("a", "127.0.0.1:0");
    let targets = [target("db", db.addr), target("web", site.ports[0])].join(",");
    let other = r#"{"name":"shop","run":["true"],"targets":["web"]}"#;
    fleet(&site, &[("a", at)], &targets, &format!("{},{other}", ops("")));
    let mut manager = site.serve(&[]);
    site.grows("a", 4);
    let heard = |target: &str| {
        let status = site.reading(&["status", target]);
        let (_, alerts) = status.split_once("HELD BACK\n").expect(&status);
        let lines = alerts.lines().take_while(|line| !line.is_empty());
        lines
            .map(|line| line.split_whitespace().take(2).collect::<Vec<_>>().join(" "))
            .collect::<Vec<_>>()
    };
    db.stop();
    noted(&site, 1);
    assert_eq!(heard("db"), ["ops down"]);
    let narrow = site.reading(&["status", "db", "--columns", "50"]);
    assert!(narrow.lines().all(|line| line.len() <= 50), "{narrow}");
    let words = narrow.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains(&format!("connect to {}: refused", db.addr)), "{narrow}");
    db.back();
    noted(&site, 2);
    manager.kill();
    let mut manager = site.serve(&[]);
    manager.stderr.line("monitoring");
    assert_eq!(heard("db"), ["ops up"]);
    assert_eq!(heard("web"), ["ops -", "shop -"]);
    site.reading_until(&["status", "db"], "OUTAGE (UTC)");
}

#[cfg(unix)]
#[test]
fn the_status_of_a_target_names_the_threshold_that_an_outage_stayed_below() {
    let site = Site::new(1);
    let mut db = Service::start();
    let (_agent, at) = site.agent("a", "127.0.0.1:0");
    let patient = format!(r#"{{"name":"db","address":"{}","outage_after":"10m"}}"#, db.addr);
    fleet(&site, &[("a", at)], &[patient, target("web", site.ports[0])].join(","), &ops(""));
    let mut manager = site.serve(&[]);
    site.grows("a", 4);
    db.stop();
    manager.stderr.line("db down");
    db.back();
    site.reading_until(&["status", "db"], "its last outage was shorter than outage_after");
}

#[cfg(unix)]
#[test]
fn an_outage_is_notified_once_when_the_manager_restarts() {
    let site = Site::new(1);
    let mut db = Service::start();
    let (_a, a) = site.agent("a", "127.0.0.1:0");
    let (_b, b) = site.agent("b", "127.0.0.1:0");
    let targets = [target("db", db.addr), target("web", site.ports[0])].join(",");
    fleet(&site, &[("a", a), ("b", b)], &targets, &ops(""));
    let mut manager = site.serve(&[]);
    site.grows("a", 4);
    site.grows("b", 4);
    db.stop();
    assert_eq!(subjects(&site, 1), ["db down"]);
    manager.stderr.line("db down from all 2 agents: connect to ");
    // After a restart, the manager does not send the same message again.
    noted(&site, 1);
    manager.kill();
    let mut manager = site.serve(&[]);
    site.grows("a", 10);
    site.grows("b", 10);
    // The outage ends while no manager runs. The next manager announces that.
    manager.kill();
    db.back();
    let _manager = site.serve(&[]);
    let lines = subjects(&site, 2);
    assert!(lines[1].starts_with("db up"), "{lines:?}");
    assert_eq!(lines.len(), 2);
    let got = fs::read_to_string(site.path("got")).unwrap();
    for part in [
        r#""alert":"ops","manager":"main""#,
        r#""kind":"down","target":"db""#,
        r#""agents":[{"name":"a","state":"down","why":"refused"},{"name":"b","state":"down","why":"refused"}]"#,
    ] {
        assert!(got.contains(part), "{part} in {got}");
    }
    let delivered = r#""alerts":[{"name":"ops","delivered":2,"delivered_at":"#;
    until("the delivery to be counted", || {
        site.reading(&["status", "--json"]).contains(delivered).then_some(())
    });
}

/// The subjects of the messages that `ops` got, without repeated messages. A message comes again if
/// the manager was killed before it had saved the delivery.
fn unique_subjects(site: &Site) -> Vec<String> {
    let text = fs::read_to_string(site.path("said")).unwrap_or_default();
    let mut lines: Vec<&str> = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty()) {
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    let subject = |line: &&str| line.split_once(' ').unwrap().1.to_string();
    lines.iter().map(subject).collect()
}

#[cfg(unix)]
#[test]
fn a_manager_killed_right_after_a_message_sends_no_wrong_ones() {
    // A third outage would cause the warning that it is unstable.
    let rounds = long(2, 1);
    let site = Site::new(1);
    let mut db = Service::start();
    let (_a, a) = site.agent("a", "127.0.0.1:0");
    let run = r#"["/bin/sh", "-c", "echo $TCPMON_ID $TCPMON_SUBJECT >> said"]"#;
    let ops = format!(r#"{{"name":"ops","on":["down","up"],"group_wait":"0s","run":{run}}}"#);
    // After a failure, db is probed again so soon that it is down long before the next tick.
    let often = r#""interval":"2s","timeout":"100ms""#;
    let db_entry = format!(r#"{{"name":"db","address":"{}",{often}}}"#, db.addr);
    let targets = [db_entry, target("web", site.ports[0])].join(",");
    fleet(&site, &[("a", a)], &targets, &ops);
    let mut manager = site.serve(&[]);
    for round in 1..=rounds {
        // The next manager starts from what is on disk: db was up.
        until("the last result of db on disk to be good", || {
            let stored = site.stored();
            let last = stored.get("a")?.iter().rfind(|line| line.contains(r#""target":"db""#))?;
            last.contains(r#""ok":true"#).then_some(())
        });
        let reaches = |count| {
            until(&format!("{count} messages"), || {
                (unique_subjects(&site).len() >= count).then_some(())
            });
        };
        db.stop();
        reaches(2 * round - 1);
        manager.kill();
        manager = site.serve(&[]);
        site.grows("a", 10);
        db.back();
        reaches(2 * round);
        manager.kill();
        manager = site.serve(&[]);
        site.grows("a", 10);
    }
    let subjects = unique_subjects(&site);
    assert_eq!(subjects.len(), 2 * rounds, "{subjects:?}");
    for pair in subjects.chunks(2) {
        assert_eq!(pair[0], "db down", "{subjects:?}");
        assert_eq!(pair[1], "db up", "{subjects:?}");
    }
}

#[cfg(unix)]
#[test]
fn an_outage_of_an_edited_target_is_notified_after_a_restart() {
    let site = Site::new(1);
    let mut db = Service::start();
    let (_a, a) = site.agent("a", "127.0.0.1:0");
    let entries = ["150ms", "100ms"].map(|timeout| {
        let db = format!(r#"{{"name":"db","address":"{}","timeout":"{timeout}"}}"#, db.addr);
        [db, target("web", site.ports[0])].join(",")
    });
    fleet(&site, &[("a", a)], &entries[0], &ops(""));
    let mut manager = site.serve(&[]);
    site.grows("a", 4);
    fleet(&site, &[("a", a)], &entries[1], &ops(""));
    manager.stderr.line("changed on disk: loaded");
    site.grows("a", 4);
    manager.kill();
    let _manager = site.serve(&[]);
    site.grows("a", 4);
    db.stop();
    assert_eq!(subjects(&site, 1), ["db down"]);
}

#[cfg(unix)]
#[test]
fn an_outage_during_a_silence_is_notified_when_the_silence_ends() {
    let (site, mut db, [_agent, mut manager]) = monitored();
    site.grows("a", 4);
    let command = |words: &[&str]| run(&mut site.reading_command(words));
    command(&["silence", "db*"]).code(0);
    db.stop();
    manager.stderr.line("(silence)");
    let status = site.reading(&["status", "--json"]);
    assert!(status.contains(r#""muted":"silence""#), "{status}");
    db.back();
    manager.stderr.line("db up from a");
    db.stop();
    manager.stderr.line("db down from a");
    let mut lift = program("tcpmon-manager");
    lift.args(["unsilence", "db*", "--data"]).arg(site.path("manager"));
    run(&mut lift).code(0);
    assert_eq!(subjects(&site, 1), ["db down"]);
}

#[cfg(unix)]
#[test]
fn an_outage_is_not_notified_while_a_dependency_is_down() {
    let site = Site::new(1);
    let mut router = Service::start();
    let mut db = Service::start();
    let (_a, a) = site.agent("a", "127.0.0.1:0");
    let behind = format!(r#"{{"name":"db","address":"{}","depends_on":["router"]}}"#, db.addr);
    let targets = [behind, target("router", router.addr)].join(",");
    fleet(&site, &[("a", a)], &targets, &ops(""));
    let _manager = site.serve(&[]);
    site.grows("a", 8);
    // However long each step takes, db is never down while the router is up. The agent may still
    // notice db first.
    router.stop();
    db.stop();
    assert_eq!(subjects(&site, 1), ["router down"]);
    let unreachable = r#""name":"db","address":"#;
    until("db to be unreachable", || {
        let status = site.reading(&["status", "--json"]);
        let db = status.split(unreachable).nth(1)?;
        db.split("},{").next()?.contains(r#""state":"unreachable""#).then_some(())
    });
    db.back();
    router.back();
    let lines = subjects(&site, 2);
    assert!(lines[1].starts_with("router up"), "{lines:?}");
    // While the router is up, an outage of db is notified.
    db.stop();
    assert_eq!(subjects(&site, 3)[2], "db down");
}

#[cfg(unix)]
#[test]
fn alerts_report_a_lost_agent_but_not_its_targets() {
    let site = Site::new(1);
    let (mut gone, a) = site.agent("a", &format!("{}:0", own_loopback()));
    fleet(&site, &[("a", a)], &target("web", site.ports[0]), &ops(""));
    let _manager = site.serve(&[]);
    site.grows("a", 4);
    gone.kill();
    assert_eq!(subjects(&site, 1), ["a: no contact"]);
    let (_a, _) = site.agent("a", &a.to_string());
    let lines = subjects(&site, 2);
    assert!(lines[1].starts_with("a is back"), "{lines:?}");
}

/// Answers one request with `status`. Returns its first line and its body.
fn request(listener: &TcpListener, status: &str) -> (String, String) {
    let (stream, _) = listener.accept().unwrap();
    let mut reader = BufReader::new(stream);
    let (mut first, mut len) = (String::new(), 0);
    reader.read_line(&mut first).unwrap();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        let line = line.trim_end().to_ascii_lowercase();
        if let Some(value) = line.strip_prefix("content-length: ") {
            len = value.parse().unwrap();
        }
        if line.is_empty() {
            break;
        }
    }
    let mut body = vec![0; len];
    reader.read_exact(&mut body).unwrap();
    let answer = format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n");
    reader.get_mut().write_all(answer.as_bytes()).unwrap();
    (first.trim_end().to_string(), String::from_utf8(body).unwrap())
}

#[cfg(unix)]
#[test]
fn a_failing_webhook_does_not_delay_others_and_gets_the_current_state() {
    let site = Site::new(1);
    let mut db = Service::start();
    let hook = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/hooks/db", hook.local_addr().unwrap());
    let (_a, a) = site.agent("a", "127.0.0.1:0");
    let chat = format!(r#"{{"name":"chat","group_wait":"0s","webhook":"{url}","body":"slack"}}"#);
    let alerts = format!("{chat},{}", ops(""));
    fleet(&site, &[("a", a)], &target("db", db.addr), &alerts);
    let mut manager = site.serve(&[]);
    site.grows("a", 4);
    db.stop();
    // `ops` gets its message while `chat` waits for its webhook.
    assert_eq!(subjects(&site, 1), ["db down"]);
    let (first, body) = request(&hook, "503 Service Unavailable");
    assert_eq!(first, "POST /hooks/db HTTP/1.1");
    assert!(body.starts_with(r#"{"text":"db down"#), "{body}");
    manager.stderr.line("alert chat: post to ");
    // After a restart, the manager sends the same message again.
    noted(&site, 1);
    until("the failure to be noted", || {
        let chat = fs::read_to_string(site.path("manager/alerts/chat.json")).ok()?;
        chat.contains("failing").then_some(())
    });
    manager.kill();
    let mut manager = site.serve(&[]);
    let (_, again) = request(&hook, "503 Service Unavailable");
    assert_eq!(again, body);
    assert_eq!(subjects(&site, 1).len(), 1);
    // Once the message is too old, one with the current state replaces it.
    manager.kill();
    db.back();
    until("the agent to see that db is up", || {
        let newest = fs::read_to_string(segments(&site.path("a/spool")).pop()?).ok()?;
        let of_db = newest.lines().rev().filter(|line| line.contains(r#""target":"db""#));
        let answered = of_db.take_while(|line| line.contains(r#""ok":true"#));
        (answered.count() > UP_AFTER).then_some(())
    });
    let file = site.path("manager/alerts/chat.json");
    let text = fs::read_to_string(&file).unwrap();
    let (before, message) = text.split_once(r#""in_flight":"#).unwrap();
    let (id, rest) = message.split_once(r#","at":"#).unwrap();
    let (_, rest) = rest.split_once(',').unwrap();
    fs::write(&file, format!(r#"{before}"in_flight":{id},"at":1,{rest}"#)).unwrap();
    let mut manager = site.serve(&[]);
    let (_, body) = request(&hook, "200 OK");
    assert!(body.starts_with(r#"{"text":"db up"#), "{body}");
    manager.stderr.line("alert chat: delivered after ");
    assert_eq!(subjects(&site, 2).len(), 2);
}

#[cfg(unix)]
#[test]
fn a_receiver_can_be_tested_without_a_manager() {
    let site = Site::new(1);
    let nobody = site.ports[0];
    let bad = r#"{"name":"bad","run":["/bin/sh","-c","echo no such room >&2; exit 3"]}"#;
    let alerts = format!("{},{bad}", ops(""));
    fleet(&site, &[("a", nobody)], &target("web", nobody), &alerts);
    let test = |words: &[&str]| {
        let mut command = program("tcpmon-manager");
        command.args(words).arg("--config").arg(site.path("fleet.json"));
        run(&mut command)
    };
    test(&["alert", "test", "ops"]).code(0).stdout_has("alert ops: delivered in ");
    assert_eq!(subjects(&site, 1).len(), 1);
    assert!(subjects(&site, 1)[0].starts_with("test of alert ops by "));
    test(&["alert", "test", "alert:ops", "--json"]).code(0).stdout_has(r#""alert":"ops""#);
    test(&["alert", "test", "bad"])
        .code(1)
        .stderr_has("no such room")
        .stderr_has("tested without a running manager: run /bin/sh: exit status: 3");
    test(&["alert", "test", "opps"])
        .code(1)
        .stderr_has("no alert is named opps: did you mean ops?");
    for words in [&["alert"][..], &["alert", "test"], &["alert", "rest", "ops"]] {
        test(words).code(2);
    }
}

#[cfg(unix)]
#[test]
fn the_running_manager_sends_a_test_by_the_file_as_it_is_now() {
    let site = Site::new(1);
    let bad = r#"{"name":"bad","run":["/bin/sh","-c","echo no such room >&2; exit 3"]}"#;
    fleet(&site, &[], &target("web", site.ports[0]), "");
    let mut manager = site.serve(&[]);
    manager.stderr.line("monitoring 1 target");
    fleet(&site, &[], &target("web", site.ports[0]), &format!("{},{bad}", ops("")));
    let test = |name: &str| {
        let mut command = program("tcpmon-manager");
        run(command.args(["alert", "test", name, "--data"]).arg(site.path("manager")))
    };
    test("ops").code(0).stdout_has("alert ops: delivered in ");
    assert_eq!(subjects(&site, 1)[0], "test of alert ops by main");
    test("bad").code(1).stderr_has("exit status: 3; see the manager's log");
    manager.stderr.line("no such room");
}

/// Each service answers as its documents say. The end of the URL is a secret.
#[cfg(unix)]
#[test]
fn a_test_shows_what_the_service_answers_and_no_secret() {
    let refusal = "400 Bad Request\r\n\r\n{\"ok\":false,\"description\":\"chat not found\"}";
    let limit = "429 Too Many Requests\r\nRetry-After: 65\r\n\r\n{\"message\": \"slow down\"}";
    for (form, path, answer, expected) in [
        ("slack", "/services/SECRET", "200 OK", ""),
        ("discord", "/api/webhooks/1/SECRET", "204 No Content", ""),
        ("discord", "/api/webhooks/1/SECRET", limit, "answered 429 Too Many Requests"),
        ("teams", "/workflows/x?sig=SECRET", "202 Accepted", ""),
        ("telegram", "/botSECRET/sendMessage?chat_id=7", "200 OK", ""),
        ("telegram", "/botSECRET/sendMessage?chat_id=7", refusal, "answered 400 Bad Request"),
        ("pagerduty", "/v2/enqueue?routing_key=SECRET", "202 Accepted", ""),
        ("alertmanager", "/api/v2/alerts", "200 OK", ""),
    ] {
        let site = Site::new(1);
        let sink = Sink::start("127.0.0.1:0".parse().unwrap(), Some(answer), 1);
        private(&site, "phone.url", &format!("http://{}{path}\n", sink.addr));
        let alert = format!(r#"{{"name":"phone","webhook_file":"phone.url","body":"{form}"}}"#);
        fleet(&site, &[], &target("web", site.ports[0]), &alert);
        let mut command = program("tcpmon-manager");
        command.args(["alert", "test", "phone", "--config"]).arg(site.path("fleet.json"));
        let done = run(&mut command);
        if expected.is_empty() {
            done.code(0).stdout_has("alert phone: delivered in ");
        } else {
            done.code(1).stderr_has(expected);
            assert!(!done.stderr.contains("SECRET"), "{}", done.stderr);
        }
        let body = sink.deliveries.recv().unwrap();
        assert!(body.contains("only a test"), "{body}");
    }
}

#[cfg(unix)]
fn private(site: &Site, name: &str, text: &str) {
    use std::os::unix::fs::PermissionsExt;
    fs::write(site.path(name), text).unwrap();
    fs::set_permissions(site.path(name), fs::Permissions::from_mode(0o600)).unwrap();
}

#[cfg(unix)]
#[test]
fn a_wrong_file_with_a_url_is_explained() {
    let site = Site::new(1);
    let alert = r#"{"name":"phone","webhook_file":"phone.url","body":"telegram"}"#;
    fleet(&site, &[], &target("web", site.ports[0]), alert);
    let test = || {
        let mut command = program("tcpmon-manager");
        command.args(["alert", "test", "phone", "--config"]).arg(site.path("fleet.json"));
        run(&mut command)
    };
    test().code(1).stderr_has("phone.url: no such file or directory");
    private(&site, "phone.url", "http://127.0.0.1:1/botSECRET/sendMessage");
    let missing = "webhook file phone.url: chat_id= is missing: expected a URL such as https://api";
    let done = test();
    assert!(!done.code(1).stderr_has(missing).stderr.contains("SECRET"));
}

#[cfg(unix)]
#[test]
fn a_program_that_hangs_is_killed_with_its_children() {
    let site = Site::new(1);
    let hung = r#"{"name":"hung","timeout":"1s","run":["/bin/sh","-c","sleep 60; exit 0"]}"#;
    fleet(&site, &[], &target("web", site.ports[0]), hung);
    let mut command = program("tcpmon-manager");
    command.args(["alert", "test", "hung", "--config"]).arg(site.path("fleet.json"));
    // `finish` waits until the stderr ends, so until no process has it open any more.
    Running::start(&mut command).finish().code(1).stderr_has("run /bin/sh: killed after 1s");
}

#[test]
fn a_manager_that_works_says_that_it_is_alive() {
    let site = Site::new(1);
    let (_a, a) = site.agent("a", "127.0.0.1:0");
    let sink = Sink::start("127.0.0.1:0".parse().unwrap(), Some("200 OK"), 1);
    let alert = format!(
        r#"{{"name":"watchdog","webhook":"http://{}/","on":["alive"],"repeat":"1m"}}"#,
        sink.addr
    );
    fleet(&site, &[("a", a)], &target("web", site.ports[0]), &alert);
    let _manager = site.serve(&[]);
    let body = until("a message", || sink.deliveries.try_recv().ok());
    assert!(body.contains(r#""kind":"alive","manager":"main","state":"alive""#), "{body}");
}

#[cfg(unix)]
#[test]
fn a_missing_variable_is_reported_until_the_manager_has_it() {
    let site = Site::new(1);
    let chat = r#"{"name":"chat","webhook":"${TCPMON_TEST_URL}","on":["certificate"]}"#;
    let export = r#"{"name":"chat","influx":"${TCPMON_TEST_URL}"}"#;
    let text = format!(r#"{{"alerts":[{},{chat}],"export":[{export}]}}"#, ops(""));
    fs::write(site.path("fleet.json"), text).unwrap();
    let received = |texts: &[&str]| {
        until("the messages", || {
            let got = fs::read_to_string(site.path("got")).ok()?;
            texts.iter().all(|text| got.contains(text)).then_some(got.lines().count())
        })
    };

    let mut manager = site.serve(&[]);
    let problem = "the environment variable TCPMON_TEST_URL is not set";
    manager.stderr.line(problem);
    let count = received(&[
        &format!("alert chat reaches nobody: {problem}"),
        &format!("export chat is disabled: {problem}"),
    ]);
    assert_eq!(site.reading(&["status"]).matches(problem).count(), 2);
    noted(&site, count);
    let edit = site.reading_command(&["set", "alert:chat", "body=ntfy"]).output().unwrap();
    let warnings = String::from_utf8(edit.stderr).unwrap();
    assert!(edit.status.success(), "{warnings}");
    assert!(
        warnings.contains(&format!("warning: alert chat is disabled: {problem}")),
        "{warnings}"
    );
    manager.kill();

    let url = format!("http://{}/", site.ports[0]);
    let _manager = Running::start(site.manager(&["serve"]).env("TCPMON_TEST_URL", url));
    received(&["alert chat works again", "export chat works again"]);
    assert!(!site.reading(&["status"]).contains(problem));
}

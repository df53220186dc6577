//! Tests the agent with no manager, with one or several, and with peers that send invalid input.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;

use tcpmon::model::record::{Body, Record};
use tcpmon::model::{Id, Wall};
use tcpmon::testing::{Hello, LINE_BYTES_MAX, Message, Role, json, sealed_len};

use super::support::{Peer, Running, manager, program, run, until, verdict};

fn agent(data: &Path) -> Command {
    let mut command = program("tcpmon-agent");
    command.args(["--listen", "127.0.0.1:0", "--name", "attic", "--data"]).arg(data);
    command
}

fn start(data: &Path) -> (Running, SocketAddr) {
    let mut agent = Running::start(&mut agent(data));
    let addr = agent.listening();
    (agent, addr)
}

/// A configuration of targets that all connect to `addr`.
fn targets(addr: SocketAddr, names: &[&str], interval_ms: u64) -> String {
    let targets: Vec<String> = names
        .iter()
        .map(|name| {
            format!(
                r#"{{"name":"{name}","address":"{addr}","interval_ms":{interval_ms},"timeout_ms":{interval_ms},"retries":0}}"#
            )
        })
        .collect();
    format!(r#"{{"targets":[{}]}}"#, targets.join(","))
}

fn parse(line: &str) -> Record {
    Record::parse(line.as_bytes()).unwrap_or_else(|damage| panic!("{line}: {damage}"))
}

#[test]
fn a_restarted_agent_probes_without_waiting_for_a_manager() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = Running::start(program("tcpmon-server").args(["--listen", "127.0.0.1:0"]));
    let target = server.listening();
    let (mut first, addr) = start(dir.path());
    let mut manager = Peer::greet(addr, 1, 1);
    let answer = manager.configure(1, 1, false, &targets(target, &["web"], 200));
    assert!(verdict(&answer).is_ok());
    server.stderr.line("127.0.0.1");
    first.kill();
    drop(manager);
    server.stderr.seen();
    let (mut second, _) = start(dir.path());
    second.stderr.line("configuration 1 of manager m1 loaded: 1 target");
    // The first line may be about a probe of the killed agent, but not the second.
    server.stderr.line("127.0.0.1");
    server.stderr.line("127.0.0.1");
}

#[test]
fn bad_peers_are_disconnected_and_the_reason_is_logged() {
    let dir = tempfile::tempdir().unwrap();
    let (mut agent, addr) = start(dir.path());
    let mut good = Peer::greet(addr, 1, 1);
    let long = vec![b'x'; 5000];
    let deep = "[".repeat(2000) + "\n";
    // Before authentication, each of the two lines has half of the limit.
    let public = "CQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
    let (opening, hello) = ("x".repeat(1900), "x".repeat(2100));
    let both = format!(
        "{{\"msg\":\"open\",\"version\":1,\"public\":\"{public}\",\"x\":\"{opening}\"}}\n{hello}"
    );
    let cases: [(&[u8], &str); 8] = [
        (b"GET / HTTP/1.1\r\n\r\n", "expected an opening: not JSON"),
        (b"\x00\xff\xfe\x80\n", "expected an opening: not JSON"),
        (b"{\"msg\":\"ack\",\"epoch\":\"0000000000000001\",\"seq\":1}\n", "got another message"),
        (&long, "line too long"),
        (both.as_bytes(), "line too long"),
        (deep.as_bytes(), "expected an opening: not JSON"),
        (b"{\"msg\":\"open\",\"version\":9}\n", "protocol version 9"),
        (b"{\"msg\":\"open\",\"version\":1}\n", "public is missing"),
    ];
    for (bytes, reason) in cases {
        let mut bad = Peer::connect(addr);
        bad.send(bytes);
        assert!(bad.closed());
        let line = agent.stderr.line("connection from 127.0.0.1:");
        assert!(line.contains(reason), "{line}");
        assert!(!line.contains('\u{ff}'), "{line}");
        // Managers at the same address can still connect.
        drop(Peer::greet(addr, 2, 2));
    }
    let hello = Hello::new(Role::Agent, manager(2).id, "cellar".parse().unwrap(), Id(2), Wall(0));
    let mut other = Peer::introduce_as(addr, None, &manager(2), &hello);
    assert!(other.closed());
    agent.stderr.line("only managers talk to it");
    let mut silent = Peer::connect(addr);
    assert!(silent.closed());
    agent.stderr.line("no hello within 5 s");
    assert!(verdict(&good.configure(1, 1, false, &targets(addr, &[], 1000))).is_ok());
}

#[test]
fn an_invalid_message_ends_the_session_and_is_logged() {
    let dir = tempfile::tempdir().unwrap();
    let (mut agent, addr) = start(dir.path());
    let huge = vec![b'x'; sealed_len(LINE_BYTES_MAX)];
    let cases: [(&[u8], &str); 5] = [
        (b"nonsense\n", "not JSON"),
        (b"{\"msg\":\"party\"}\n", "unknown message"),
        (&huge, "line too long"),
        (b"{\"msg\":\"ack\",\"epoch\":\"0000000000000001\",\"seq\":5}\n", "but only 0 was sent"),
        (b"{\"msg\":\"epoch\",\"epoch\":\"0000000000000001\"}\n", "only agents send"),
    ];
    for (bytes, reason) in cases {
        let mut peer = Peer::greet(addr, 1, 1);
        peer.send(bytes);
        assert!(peer.closed());
        agent
            .stderr
            .line_where(reason, |line| line.contains("manager m1") && line.contains(reason));
    }
}

#[test]
fn a_bad_configuration_is_rejected_and_the_old_one_stays() {
    let dir = tempfile::tempdir().unwrap();
    let (_agent, addr) = start(dir.path());
    let mut manager = Peer::greet(addr, 1, 1);
    let good = targets(addr, &["web"], 1000);
    assert!(verdict(&manager.configure(1, 1, false, &good)).is_ok());
    let bad = r#"{"targets":[{"name":"a b","address":"x"},{"name":"c","address":"h:1","interval_ms":1,"timeout_ms":5,"retries":99}]}"#;
    let problems = verdict(&manager.configure(1, 2, false, bad)).unwrap_err();
    for part in
        ["targets[0].name", "targets[0].address", "targets[1].interval_ms", "targets[1].retries"]
    {
        assert!(problems.contains(part), "{part} is not in: {problems}");
    }
    let status = Peer::greet(addr, 1, 1).status;
    assert_eq!(status.revision.unwrap().counter, 1);
}

#[test]
fn the_configuration_has_one_owner_until_another_takes_over() {
    let dir = tempfile::tempdir().unwrap();
    let (_agent, addr) = start(dir.path());
    let (one, two) = (targets(addr, &["a"], 1000), targets(addr, &["b"], 1000));
    let mut main = Peer::greet(addr, 1, 1);
    let mut standby = Peer::greet(addr, 2, 2);
    assert!(verdict(&main.configure(1, 5, false, &one)).is_ok());
    assert!(verdict(&standby.configure(2, 1, false, &one)).is_ok());
    let refused = verdict(&standby.configure(2, 2, false, &two)).unwrap_err();
    assert!(refused.contains("belongs to manager m1"), "{refused}");
    let lower = verdict(&main.configure(1, 4, false, &two)).unwrap_err();
    assert!(lower.contains("revision 4 is not newer than the active revision 5"), "{lower}");
    assert!(verdict(&standby.configure(2, 3, true, &two)).is_ok());
    let refused = verdict(&main.configure(1, 6, false, &one)).unwrap_err();
    assert!(refused.contains("belongs to manager m2"), "{refused}");
}

#[test]
fn a_manager_can_reconnect_but_its_second_process_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let (mut agent, addr) = start(dir.path());
    let mut old = Peer::greet(addr, 1, 1);
    let _new = Peer::greet(addr, 1, 1);
    assert!(old.closed());
    agent.stderr.line("replaced by a newer connection");
    let mut other = Peer::introduce(addr, 1, 2);
    let line = other.line().unwrap();
    assert!(line.contains("\"bye\"") && line.contains("is already connected"), "{line}");
}

#[test]
fn records_wait_for_the_slowest_known_manager_until_it_is_forgotten() {
    let dir = tempfile::tempdir().unwrap();
    let (mut first, addr) = start(dir.path());
    let mut slow = Peer::greet(addr, 1, 1);
    let mut quick = Peer::greet(addr, 2, 2);
    let last = parse(&quick.record()).seq;
    slow.record();
    let epoch = newest_epoch(dir.path());
    quick.say(&Message::Ack { epoch, seq: last });
    first.kill();
    // A new manager gets every record from the first on: nothing has been deleted.
    let (mut second, addr) = start(dir.path());
    let mut third = Peer::greet(addr, 3, 3);
    assert_eq!(parse(&third.record()).seq, 1);
    drop((slow, quick, third));
    let forget =
        |name| run(program("tcpmon-agent").args(["--forget", name, "--data"]).arg(dir.path()));
    forget("m1").code(1).stderr_has("is in use by another process");
    second.kill();
    for name in ["m1", "m3"] {
        forget(name).code(0);
    }
    forget("m1").code(1).stderr_has("no such manager; known: m2");
    let wrong = dir.path().join("wrong");
    let mut command = program("tcpmon-agent");
    let done = run(command.args(["--forget", "m2", "--data"]).arg(&wrong));
    done.code(1).stderr_has("wrong: ");
    assert!(!wrong.exists(), "--forget made a directory");
}

#[test]
fn the_status_option_prints_the_state_of_the_agent() {
    let dir = tempfile::tempdir().unwrap();
    let ask =
        |data: &Path| run(program("tcpmon-agent").args(["--status", "--json", "--data"]).arg(data));
    ask(dir.path()).code(1).stderr_has("no agent is running on");
    let both = run(program("tcpmon-agent").args(["--status", "--forget", "m1"]));
    both.code(2).stderr_has("cannot be combined");
    let mut server = Running::start(program("tcpmon-server").args(["--listen", "127.0.0.1:0"]));
    let target = server.listening();
    let (_agent, addr) = start(dir.path());
    let mut manager = Peer::greet(addr, 1, 1);
    let answer = manager.configure(1, 1, false, &targets(target, &["web", "db"], 100));
    assert!(verdict(&answer).is_ok());
    let result = |line: &str| matches!(parse(line).body, Body::Result(_));
    while !result(&manager.record()) {}
    let said = ask(dir.path());
    said.code(0);
    let said = json::parse(said.stdout.as_bytes()).unwrap();
    let text = run(program("tcpmon-agent").args(["--status", "--data"]).arg(dir.path()));
    text.code(0).stdout_has("agent attic probes 2 targets\nmanager m1: connected\n");
    let number = |key: &str| said.get(key).and_then(|v| v.u64()).unwrap();
    assert_eq!(said.get("name").and_then(|v| v.str()).as_deref(), Some("attic"));
    assert_eq!((number("rows"), number("dropped")), (2, 0));
    assert!(number("workers") >= number("busy") && number("workers") > 0);
    assert!(number("spool_bytes") > 0);
    let counts = said.get("late_counts").and_then(|v| v.array()).unwrap();
    let counts = counts.iter().map(|pair| pair.array().unwrap()[1].u64().unwrap());
    assert_eq!(counts.sum::<u64>(), number("probes"));
    let late = |key: &str| said.get("late_us").and_then(|late| late.get(key)?.u64());
    assert!(late("p50").unwrap() <= late("max").unwrap());
}

/// The epoch of the newest segment in the spool.
fn newest_epoch(data: &Path) -> tcpmon::model::Epoch {
    let names = std::fs::read_dir(data.join("spool")).unwrap();
    let name = names.map(|e| e.unwrap().file_name().into_string().unwrap()).max().unwrap();
    name.split('-').nth(1).unwrap().parse().unwrap()
}

#[test]
fn records_are_deleted_once_every_manager_has_them() {
    let dir = tempfile::tempdir().unwrap();
    let (mut first, addr) = start(dir.path());
    let mut manager = Peer::greet(addr, 1, 1);
    manager.record();
    let old = newest_epoch(dir.path());
    first.kill();
    let (_second, addr) = start(dir.path());
    let mut manager = Peer::greet(addr, 1, 2);
    let mut last = 0;
    while let record @ 1.. = parse(&manager.record()).seq {
        if record <= last {
            break;
        }
        last = record;
    }
    // The manager has all records of the old run. The agent deletes them once they are
    // acknowledged.
    manager.say(&Message::Ack { epoch: old, seq: last });
    let spool = dir.path().join("spool");
    until("the old run's segments to go", || {
        let names = std::fs::read_dir(&spool).unwrap();
        let mut names = names.map(|e| e.unwrap().file_name().to_string_lossy().into_owned());
        (!names.any(|name| name.contains(&old.to_string()))).then_some(())
    });
    let status = Peer::greet(addr, 1, 2).status;
    let held = status.epochs.iter().filter(|r| r.first <= r.last);
    assert_eq!(held.count(), 1);
    let mut newcomer = Peer::introduce(addr, 2, 3);
    newcomer.hear(|m| matches!(m, Message::Hello(..)));
    newcomer.say(&Message::Resume(vec![(status.epochs.last().unwrap().epoch, 0).into()]));
    assert_eq!(parse(&newcomer.record()).seq, 1);
}

#[test]
fn two_agents_on_one_directory_never_both_run() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..5 {
        let mut racers =
            [Running::start(&mut agent(dir.path())), Running::start(&mut agent(dir.path()))];
        let loser = loop {
            if let Some(at) = racers.iter_mut().position(|r| !r.alive()) {
                break at;
            }
            std::thread::yield_now();
        };
        let [a, b] = racers;
        let (lost, mut won) = if loser == 0 { (a, b) } else { (b, a) };
        // Collect the loser first, because a wait ends early if a program of the test has failed.
        lost.finish().code(1).stderr_has("is in use by another process");
        won.listening();
        won.kill();
    }
}

#[test]
fn an_agent_whose_lock_is_deleted_takes_it_again() {
    let dir = tempfile::tempdir().unwrap();
    let (mut running, addr) = start(dir.path());
    let lock = dir.path().join("lock");
    std::fs::remove_file(&lock).unwrap();
    running.stderr.line("is available again");
    assert!(std::fs::File::open(&lock).unwrap().try_lock().is_err());
    Peer::greet(addr, 1, 2);
}

#[test]
fn an_agent_exits_if_another_process_has_replaced_its_lock() {
    let dir = tempfile::tempdir().unwrap();
    let (running, _) = start(dir.path());
    let replacement = dir.path().join("replacement");
    let held = std::fs::File::create(&replacement).unwrap();
    held.lock().unwrap();
    std::fs::rename(&replacement, dir.path().join("lock")).unwrap();
    running.finish().code(1).stderr_has("is in use by another process");
}

#[test]
fn listening_beyond_loopback_without_a_key_needs_insecure() {
    let dir = tempfile::tempdir().unwrap();
    let refused =
        run(program("tcpmon-agent").args(["--listen", "0.0.0.0:0", "--data"]).arg(dir.path()));
    refused.code(2).stderr_has("a non-loopback link needs a key").stderr_has("--insecure");
    let mut allowed = Running::start(
        program("tcpmon-agent")
            .args(["--listen", "0.0.0.0:0", "--insecure", "--data"])
            .arg(dir.path()),
    );
    allowed.stderr.line("--insecure: anyone who can reach");
    allowed.listening();
}

/// Starts an agent with these `--allow` and `--deny` options.
fn start_within(data: &Path, rules: &[&str]) -> (Running, SocketAddr) {
    let mut agent = Running::start(agent(data).args(rules));
    let addr = agent.listening();
    (agent, addr)
}

/// A listener to which the agent must not connect: see [`untouched`].
fn trap() -> (TcpListener, SocketAddr) {
    let trap = TcpListener::bind("127.0.0.1:0").unwrap();
    trap.set_nonblocking(true).unwrap();
    let addr = trap.local_addr().unwrap();
    (trap, addr)
}

#[track_caller]
fn untouched(trap: &TcpListener) {
    let came = trap.accept().map(|(_, peer)| peer);
    assert_eq!(came.unwrap_err().kind(), ErrorKind::WouldBlock);
}

/// The next result of `target`. It must be a failure that the agent itself caused.
#[track_caller]
fn refusal(manager: &mut Peer, target: &str) -> String {
    let name = format!("\"target\":\"{target}\"");
    loop {
        let line = manager.record();
        if line.contains(&name) && line.contains("\"ok\":") {
            assert!(line.contains("\"ok\":false"), "{line}");
            assert!(line.contains("\"why\":\"local\""), "{line}");
            return line;
        }
    }
}

#[test]
fn a_configuration_with_a_denied_target_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let rules = ["--allow", "127.0.0.0/8", "--deny=127.9.0.0/16"];
    let (_agent, addr) = start_within(dir.path(), &rules);
    let mut manager = Peer::greet(addr, 1, 1);
    let target = |name: &str, address: &str, interval: &str| {
        format!(
            r#"{{"name":"{name}","address":"{address}","interval_ms":{interval},"timeout_ms":500,"retries":0}}"#
        )
    };
    let text = format!(
        "{{\"targets\":[{},\n{},\n{}]}}",
        target("a", "10.0.0.7:5432", "1000"),
        target("b", "127.0.0.1:1", "1000"),
        target("c", "[::ffff:127.9.0.1]:1", "1000"),
    );
    let problems = verdict(&manager.configure(1, 1, false, &text)).unwrap_err();
    let expected = "a: 10.0.0.7 is not within --allow; c: 127.9.0.1 is within --deny 127.9.0.0/16";
    assert_eq!(problems, expected);
    let good = format!("{{\"targets\":[{}]}}", target("b", "127.0.0.1:1", "1000"));
    assert!(verdict(&manager.configure(1, 2, false, &good)).is_ok());
}

#[test]
fn the_agent_does_not_connect_to_a_name_with_a_denied_address() {
    let dir = tempfile::tempdir().unwrap();
    let rules = ["--deny", "127.0.0.0/8", "--deny", "::1"];
    let (_agent, addr) = start_within(dir.path(), &rules);
    let (trap, target) = trap();
    let mut manager = Peer::greet(addr, 1, 1);
    let named = targets(target, &["db"], 100).replace("127.0.0.1", "localhost");
    assert!(verdict(&manager.configure(1, 1, false, &named)).is_ok());
    for _ in 0..2 {
        let line = refusal(&mut manager, "db");
        let text = format!("\"text\":\"connect to localhost:{}: ", target.port());
        assert!(line.contains(&text), "{line}");
        assert!(line.contains(" is within --deny "), "{line}");
    }
    untouched(&trap);
}

// macOS and the BSDs have no loopback address other than 127.0.0.1.
#[cfg(any(target_os = "linux", windows))]
#[test]
fn a_new_deny_rule_applies_to_the_stored_configuration() {
    let dir = tempfile::tempdir().unwrap();
    let (mut first, addr) = start(dir.path());
    let (trap, target) = trap();
    let mut server = Running::start(program("tcpmon-server").args(["--listen", "127.0.0.2:0"]));
    let elsewhere = server.listening();
    let (denied, free) = (targets(target, &["db"], 100), targets(elsewhere, &["web"], 100));
    let mut manager = Peer::greet(addr, 1, 1);
    let both = denied.replace("]}", ",") + free.trim_start_matches(r#"{"targets":["#);
    assert!(verdict(&manager.configure(1, 1, false, &both)).is_ok());
    until("a first probe", || trap.accept().ok());
    first.kill();
    while trap.accept().is_ok() {}
    server.stderr.seen();
    let (mut second, addr) = start_within(dir.path(), &["--deny", "127.0.0.1"]);
    second.stderr.line("configuration 1 of manager m1 loaded: 2 targets");
    let mut manager = Peer::greet(addr, 1, 2);
    let text = format!("\"text\":\"connect to {target}: 127.0.0.1 is within --deny 127.0.0.1/32\"");
    until("a failure that says why", || Some(manager.record()).filter(|line| line.contains(&text)));
    refusal(&mut manager, "db");
    untouched(&trap);
    // The other target is still probed. The first line may be about a probe of the killed agent.
    server.stderr.line("closed after");
    server.stderr.line("closed after");
}

/// The agent shares the parser of keys, but reads no fleet file, so the advice would only make it larger.
#[test]
fn the_advice_about_fleet_files_is_only_in_the_manager() {
    for (name, has_advice) in [("tcpmon-manager", true), ("tcpmon-agent", false)] {
        let binary = std::fs::read(program(name).get_program()).unwrap();
        let binary = String::from_utf8_lossy(&binary);
        for advice in
            ["the keys are in docs/reference/", "the number as \"down_after\"", "YOUR-URL"]
        {
            assert_eq!(binary.contains(advice), has_advice, "{name}: {advice}");
        }
    }
}

#[test]
fn errors_about_options_say_what_was_expected() {
    for (args, text) in [
        (["--spool-limit", "x"], "expected a size"),
        (["--spool-limit", "1KiB"], "expected at least 256KiB"),
        (["--listen", "here"], "expected IP:PORT"),
        (["--name", "a b"], "expected a name"),
        (["--lisen", "x"], "did you mean --listen"),
        (["--allow", "10.0.0.0/33"], "expected a network such as"),
    ] {
        run(program("tcpmon-agent").args(args)).code(2).stderr_has(text);
    }
}

#[cfg(unix)]
#[test]
#[ignore = "make suite NAME=faults"]
fn the_managers_status_points_to_the_agent_on_its_machine() {
    // An installed service takes the place of the default directories.
    for dir in ["/var/lib/tcpmon-agent", "/var/lib/tcpmon-manager"] {
        assert!(!Path::new(dir).exists(), "this test needs a host without {dir}");
    }
    let home = tempfile::tempdir().unwrap();
    let state = home.path().join(".local/state/tcpmon");
    let status = || {
        let mut manager = program("tcpmon-manager");
        run(manager.arg("status").env("HOME", home.path()).env("PATH", "/usr/bin:/bin"))
    };
    assert!(!status().code(1).stderr.contains("tcpmon-agent"));

    let mut command = program("tcpmon-agent");
    command.args(["--name", "attic", "--listen", "127.0.0.1:0", "--data"]).arg(state.join("agent"));
    let mut agent = Running::start(&mut command);
    agent.listening();
    let done = status();
    let (_, hint) = done.code(1).stderr.split_once("To see its state: ").unwrap();
    let mut sh = Command::new("sh");
    sh.args(["-c", hint.lines().next().unwrap()]).env("HOME", home.path());
    sh.env_remove("XDG_STATE_HOME").env_remove("STATE_DIRECTORY");
    until("the agent's status", || {
        run(&mut sh).stdout.contains("agent attic probes").then_some(())
    });

    std::fs::create_dir(state.join("manager")).unwrap();
    assert!(!status().code(1).stderr.contains("tcpmon-agent"));
}

//! Tests `tcpmon-agent check` as a monitoring plugin. The `integrations` suite compares it with the
//! real check_tcp.

use std::net::TcpListener;
use std::process::Command;
use std::time::Instant;

use crate::support::{Finished, Running, program, run};

/// A server that greets, and its port.
fn server() -> (Running, String) {
    let mut server = program("tcpmon-server");
    server.args(["--quiet", "--listen=127.0.0.1:0", "--mode=banner", r"--banner=220 hi\r\n"]);
    let mut server = Running::start(&mut server);
    let port = server.listening().port().to_string();
    (server, port)
}

fn check(port: &str, args: &[&str]) -> Finished {
    let mut command = program("tcpmon-agent");
    run(command.args(["check", "-H", "127.0.0.1", "-p", port]).args(args))
}

/// A port on which nobody listens.
fn closed_port() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.local_addr().unwrap().port().to_string()
}

#[test]
fn check_returns_ok_warning_or_critical() {
    let (_server, port) = server();
    for (args, code, expected) in [
        (&["-e", "220 hi", "-q", "QUIT"][..], 0, "TCP OK - "),
        (&["-e", "220", "-w", "0"], 1, "TCP WARNING - "),
        (&["-e", "250"], 1, "TCP WARNING - 127.0.0.1:"),
        (&["-e", "250", "-M", "ok", "-j"], 0, "TCP OK - 127.0.0.1:"),
        (&["-e", "250", "-m", "3"], 0, "TCP OK - "),
        (&["-d", "2", "-t", "1"], 2, "TCP CRITICAL - 127.0.0.1:"),
        (&["-S"], 2, "TCP CRITICAL - 127.0.0.1:"),
        // As Icinga 2 and Debian's definitions for Nagios write it.
        (
            &["-E", "-s", r"a\r\n", "-E", "-q", r"QUIT\r\n", "-M", "warn", "-r", "crit"],
            0,
            "TCP OK - ",
        ),
        (&["", "-w", "0"], 0, "TCP OK - "),
        (&["-w 0"], 1, "TCP WARNING - "),
    ] {
        let done = check(&port, args);
        assert!(done.code(code).stdout.starts_with(expected), "{args:?} {done}");
    }
}

#[test]
fn a_wrong_answer_is_not_waited_for_until_the_timeout() {
    let (_server, port) = server();
    // `run` kills the program long before this timeout.
    check(&port, &["-e", "250", "-t", "3600"]).code(1).stdout_has("|time=");
}

#[test]
fn check_prints_each_step_on_request() {
    let (_server, port) = server();
    let began = Instant::now();
    let done = check(&port, &["-v", "-s", "a|b", "-e", "220", "-q", "QUIT"]);
    let took = began.elapsed();
    let steps: Vec<&str> = done.code(0).stdout.lines().skip(1).collect();
    let said: Vec<&str> =
        steps.iter().filter_map(|step| step.split_once(" s: ")).map(|step| step.1).collect();
    let to = format!("connect to 127.0.0.1:{port}");
    let expected = [
        &*to,
        "connected to 127.0.0.1",
        r#"sent "a\x7cb""#,
        r#"received "220 hi\r\n""#,
        "response accepted",
        r#"sent "QUIT\r\n""#,
        "closed",
    ];
    assert_eq!(said, expected, "{done}");
    // Each step has the seconds since the start.
    let seconds = |step: &&str| step.split_once(" s: ").unwrap().0.parse::<f64>().unwrap();
    let times: Vec<f64> = steps.iter().map(seconds).collect();
    assert!(times.is_sorted() && times[times.len() - 1] <= took.as_secs_f64(), "{done}");
}

#[test]
fn a_refused_port_has_no_time() {
    let port = closed_port();
    for (args, code) in [(&["-r", "critical"][..], 2), (&["-r", "warning"], 1), (&["-r", "ok"], 0)]
    {
        let done = check(&port, args);
        assert!(!done.code(code).stdout_has("refused").stdout.contains("time="), "{done}");
    }
}

#[cfg(unix)]
#[test]
fn a_link_with_a_plugins_name_is_that_plugin() {
    let (_server, port) = server();
    let dir = tempfile::tempdir().unwrap();
    for (plugin, args, code, expected) in [
        ("check_ftp", &["-p", &port][..], 0, "FTP OK - "),
        ("check_ftp", &["-p", &port, "-e", "x"], 1, "FTP WARNING - "),
        ("check_imap", &["-p", &port], 1, "IMAP WARNING - "),
        ("check_udp", &["-p", &port], 3, "tcpmon-agent check: "),
    ] {
        let link = dir.path().join(plugin);
        let _ = std::os::unix::fs::symlink(program("tcpmon-agent").get_program(), &link);
        let done = run(Command::new(&link).args(args));
        assert!(done.code(code).stdout.starts_with(expected), "{plugin}: {done}");
    }
}

#[test]
fn more_options_come_from_an_ini_file() {
    let (_server, port) = server();
    let dir = tempfile::tempdir().unwrap();
    let ini = dir.path().join("plugins.ini");
    std::fs::write(&ini, "[check_tcp]\nexpect = 220\n[other]\nexpect=x\n").unwrap();
    for (section, args, code, expected) in [
        ("", &[][..], 0, "TCP OK - "),
        ("other", &[], 1, "TCP WARNING - "),
        // The command line comes after the file.
        ("other", &["-M", "ok"], 0, "TCP OK - "),
        ("missing", &[], 3, "tcpmon-agent check: "),
    ] {
        let extra = format!("--extra-opts={section}@{}", ini.display());
        let done = check(&port, &[&[&*extra], args].concat());
        assert!(done.code(code).stdout.starts_with(expected), "{section}: {done}");
    }
}

#[cfg(unix)]
#[test]
fn check_connects_to_unix_sockets() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("socket");
    let path = path.to_str().unwrap();
    let missing = run(program("tcpmon-agent").args(["check", "-H", path]));
    missing.code(2).stdout_has("no such file");
    let listener = std::os::unix::net::UnixListener::bind(path).unwrap();
    let server = std::thread::spawn(move || {
        std::io::Write::write_all(&mut listener.accept().unwrap().0, b"hello").unwrap();
    });
    let done = run(program("tcpmon-agent").args(["check", "-H", path, "-e", "hello"]));
    done.code(0).stdout_has(&format!("on socket {path}|time="));
    server.join().unwrap();
}

#[test]
fn check_creates_no_files() {
    let home = tempfile::tempdir().unwrap();
    let mut command = program("tcpmon-agent");
    command.env("HOME", home.path()).current_dir(home.path());
    let done = run(command.args(["check", "-p", &closed_port()]));
    done.code(2).stdout_has("refused");
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0);
}

#[test]
fn check_prints_errors_on_stdout() {
    let done = run(program("tcpmon-agent").args(["check", "-p", "x"]));
    let expected = "tcpmon-agent check: -p: expected a positive integer";
    assert!(done.code(3).stdout.starts_with(expected), "{done}");
    assert_eq!(done.stderr, "");
}

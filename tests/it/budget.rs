//! Tests probes that need more descriptors or memory than the process has.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};

use tcpmon::model::Sample;
use tcpmon::model::record::{Body, Record};

use super::support::{Site, until};

/// Returns the records that the manager has stored.
fn records(site: &Site) -> Vec<Body> {
    let lines = site.stored().into_values().flatten();
    lines.filter_map(|line| Record::parse(line.as_bytes()).ok()).map(|record| record.body).collect()
}

fn results_of<'r>(records: &'r [Body], name: &str) -> Vec<&'r Sample> {
    let samples = records.iter().filter_map(|body| match body {
        Body::Result(sample) => Some(sample),
        _ => None,
    });
    samples.filter(|sample| sample.target.as_str() == name).collect()
}

#[cfg(unix)]
#[test]
fn unresponsive_targets_leave_descriptors_for_a_live_one_and_for_storing_results() {
    let site = Site::new(1);
    let unresponsive = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = unresponsive.local_addr().unwrap();
    let mut targets = vec![format!(r#"{{"name":"live","address":"{}"}}"#, site.ports[0])];
    for number in 0..300 {
        targets.push(format!(
            r#"{{"name":"t{number}","address":"{address}","script":[{{"expect":"x"}}]}}"#
        ));
    }
    let defaults = r#""defaults":{"interval":"1s","timeout":"1s"}"#;
    let fleet = format!(r#"{{{defaults},"targets":[{}]}}"#, targets.join(","));
    fs::write(site.path("fleet.json"), fleet).unwrap();
    let serve = site.manager(&["serve"]);
    let mut command = std::process::Command::new("sh");
    command.args(["-c", "ulimit -n 128 && exec \"$0\" \"$@\""]);
    command.arg(serve.get_program()).args(serve.get_args());
    let mut manager = super::support::Running::start(&mut command);

    manager.stderr.line("probes are being skipped: not enough file descriptors");
    let stored = until("every target has had a turn", || {
        let stored = records(&site);
        let has_all = (0..300).all(|number| !results_of(&stored, &format!("t{number}")).is_empty());
        (has_all && results_of(&stored, "live").len() >= 3).then_some(stored)
    });
    assert!(results_of(&stored, "live").iter().all(|sample| sample.ok()));
    assert!(!manager.stderr.seen().contains("open files"));
    // A probe that has waited for longer than its timeout still gets all of that timeout.
    for sample in (0..300).flat_map(|number| results_of(&stored, &format!("t{number}"))) {
        assert!(sample.us > 900_000, "{sample:?}");
    }
}

#[test]
fn large_bodies_that_do_not_fit_take_turns_and_none_fails() {
    const TARGETS: usize = 40;
    let site = Site::new(1);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let script = r#""script":{"preset":"http","json":{"ok":true}}"#;
    let target = |number| format!(r#"{{"name":"t{number}","address":"{address}",{script}}}"#);
    let targets: Vec<String> = (0..TARGETS).map(target).collect();
    let defaults = r#""defaults":{"interval":"1h","timeout":"1m"}"#;
    let fleet = format!(r#"{{{defaults},"targets":[{}]}}"#, targets.join(","));
    fs::write(site.path("fleet.json"), fleet).unwrap();
    let _manager = site.serve(&[]);

    let body = format!(r#"{{"padding":"{}","ok":true}}"#, "x".repeat(900_000));
    let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
    let accept = move || {
        let (mut stream, _) = listener.accept().unwrap();
        BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
        stream.write_all(head.as_bytes()).unwrap();
        stream
    };
    let held: Vec<TcpStream> = (0..TARGETS).map(|_| accept()).collect();
    let is_closed = |mut stream: &TcpStream| {
        stream.set_nonblocking(true).unwrap();
        let outcome = stream.read(&mut [0]);
        stream.set_nonblocking(false).unwrap();
        matches!(outcome, Ok(0))
    };
    until("the probes that don't fit are abandoned", || {
        (held.iter().filter(|stream| is_closed(stream)).count() >= TARGETS / 2).then_some(())
    });
    std::thread::spawn(move || {
        for mut stream in held.into_iter().chain(std::iter::repeat_with(accept)) {
            let _ = stream.write_all(body.as_bytes());
        }
    });

    let stored = until("every target has a result", || {
        let stored = records(&site);
        let has_result = |number| !results_of(&stored, &format!("t{number}")).is_empty();
        (0..TARGETS).all(has_result).then_some(stored)
    });
    assert!(stored.iter().all(|body| !matches!(body, Body::Result(sample) if !sample.ok())));
}

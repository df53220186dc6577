//! Measures a manager's HTTP response times with 3 agents, 500 targets and 80 hours of results.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use tcpmon::sys::clock;

use crate::fake::Waiting;
use crate::manager::{age, fill, run, serve, targets};
use crate::support::{Dir, Running, SCRIPT_TIMEOUT, until};
use crate::table::Table;

/// Requests a path. Returns the body, and how many milliseconds that took.
fn get(http: SocketAddr, path: &str) -> (String, f64) {
    let began = clock::mono();
    let mut stream = TcpStream::connect(http).expect("connect");
    let text = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(text.as_bytes()).expect("ask");
    let mut got = String::new();
    stream.read_to_string(&mut got).expect("an answer");
    let ms = clock::mono().since(began).as_secs_f64() * 1e3;
    let (head, body) = got.split_once("\r\n\r\n").expect("a head");
    assert!(head.starts_with("HTTP/1.1 200 ") || path == "/readyz", "{path}: {head}");
    (body.to_string(), ms)
}

/// Waits until the figures of a manager's pages are complete. Returns their address.
pub fn complete(manager: &Running, within: Duration) -> SocketAddr {
    let http = until("http", within, || {
        manager.said().lines().find_map(|line| line.strip_prefix("http on ")?.parse().ok())
    });
    until("the history is read", within, || get(http, "/readyz").0.starts_with("ok").then_some(()));
    http
}

pub fn web(dir: &Dir, table: &mut Table) {
    const RECORDS: u64 = 1_000_000;
    let waiting = [0, 1, 2].map(Waiting::new);
    let (manager, data) = serve(dir, &waiting, &targets(500), "10s");
    fill(dir, &waiting, &targets(500), RECORDS, 80);
    drop(manager);
    age(&data);
    let manager = run(dir, &["serve", "--http", "127.0.0.1:0"]);
    let _agents = waiting.each_ref().map(|agent| agent.greet(RECORDS));
    let http = complete(&manager, SCRIPT_TIMEOUT);
    for (path, reference_ms) in [
        ("/", 100.0),
        ("/metrics", 500.0),
        ("/api/v1/status", 200.0),
        ("/api/v1/targets/target-7", 100.0),
    ] {
        let mut took = [(); 5].map(|()| get(http, path).1);
        took.sort_by(f64::total_cmp);
        let what = format!("3 million results: {path}, median of five");
        table.timing(&what, "ms", reference_ms, took[2]);
    }
    let kib = get(http, "/").0.len() as f64 / 1024.0;
    table.at_most("3 million results: /, size", "KiB", 341.0, kib);
}

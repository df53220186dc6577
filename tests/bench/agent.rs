//! Agent benchmarks: scheduling accuracy, memory use and maximum probe rate.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use tcpmon::sys::clock;

use crate::compare::alternate;
use crate::load::{Hole, Sink, Site, Stretch, bare_loop, fleet};
use crate::support::{Dir, NAME};
use crate::table::Table;

/// Within this time, every target is probed for the first time.
const FIRST_PROBES: Duration = Duration::from_secs(12);
const MIB: f64 = 1024.0;

/// An agent with 10,000 targets, an interval of 10 s and a running manager, after its first probes.
fn ten_thousand(dir: &Dir, options: &[&str], port: impl Fn(usize) -> u16) -> Site {
    let mut site = Site::start(dir, "many", None, options);
    site.manage(dir, "many", &fleet(site.agent_addr, 10_000, "10s", port));
    site.until_rows(10_000);
    clock::sleep(FIRST_PROBES * 2);
    site
}

fn punctual(table: &mut Table, what: &str, site: &Site) {
    let seen = Stretch::watch(site, 30);
    table.timing(&format!("{what}: lateness p50"), "ms", 0.15, seen.late_ms(500));
    table.timing(&format!("{what}: lateness p99"), "ms", 1.0, seen.late_ms(990));
    table.at_most(&format!("{what}: ticks skipped"), "", 0.0, site.look().skipped as f64);
}

pub fn paced(dir: &Dir, table: &mut Table) {
    let sink = Sink::start(dir, 4, None);
    let site = ten_thousand(dir, &[], |n| sink.ports[n % 4]);
    punctual(table, "paced", &site);
    table.at_most("paced: agent's RSS", "MiB", 10.7, site.rss_mib());
}

/// The same with dark targets, which never answer: first every fifth one, then all.
pub fn dark(dir: &Dir, table: &mut Table) {
    let (sink, hole) = (Sink::start(dir, 4, None), Hole::new());
    let site = ten_thousand(dir, &[], |n| match n % 5 {
        0 => hole.port(),
        _ => sink.ports[n % 4],
    });
    punctual(table, "a fifth dark", &site);
    table.at_most("a fifth dark: agent's RSS", "MiB", 29.0, site.rss_mib());
    hole.answer();
    clock::sleep(Duration::from_secs(45));
    let threads = site.agent.status("Threads");
    table.at_most("dark no more: threads 45 s later", "", 32.0, threads);
    drop(site);

    let hole = Hole::new();
    let site = ten_thousand(dir, &[], |_| hole.port());
    table.at_least("all dark: probes", "/s", 990.0, Stretch::watch(&site, 15).rate());
    table.at_most("all dark: agent's peak RSS", "MiB", 55.0, site.agent.status("VmHWM") / MIB);
}

/// 400 JSON bodies of 0.9 MB, whose last bytes arrive after a second.
pub fn bodies(dir: &Dir, table: &mut Table) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("listen");
    let address = listener.local_addr().expect("bound");
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || send_slow_body(stream));
        }
    });
    let mut site = Site::start(dir, "bodies", None, &[]);
    let script = r#""script":{"preset":"http","json":{"ok":true}}"#;
    let target = |n| format!(r#"{{"name":"t{n}","address":"{address}",{script}}}"#);
    let targets = (0..400).map(target).collect::<Vec<_>>().join(",");
    let agent = format!(r#"{{"name":"{NAME}","address":"{}"}}"#, site.agent_addr);
    site.manage(dir, "bodies", &format!(r#"{{"agents":[{agent}],"targets":[{targets}]}}"#));
    site.until_rows(400);
    let rate = Stretch::watch(&site, 30).rate();
    table.at_least("slow JSON bodies: probes", "/s", 17.0, rate);
    table.at_most(
        "slow JSON bodies: agent's peak RSS",
        "MiB",
        32.0,
        site.agent.status("VmHWM") / MIB,
    );
}

fn send_slow_body(mut stream: TcpStream) -> io::Result<()> {
    const PADDING_BYTES: u64 = 900_000;
    BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
    let (start, end) = (r#"{"padding":""#, r#"","ok":true}"#);
    let length = PADDING_BYTES as usize + start.len() + end.len();
    write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{start}")?;
    io::copy(&mut io::repeat(b'x').take(PADDING_BYTES), &mut stream)?;
    clock::sleep(Duration::from_secs(1));
    stream.write_all(end.as_bytes())
}

/// How many probes a second an agent can make and record on one core, compared with a bare loop of
/// connects on the same core.
pub fn flat(dir: &Dir, table: &mut Table) {
    const PORTS: usize = 64;
    const TARGETS: usize = 60_000;
    let sink = Sink::start(dir, PORTS, Some(1));
    let loop_us = |_| 1e6 / bare_loop(dir, &sink, Some(0));
    let agent_us = |round| {
        let name = format!("flat-{round}");
        let mut site = Site::start(dir, &name, Some(0), &["--spool-limit", "256MiB"]);
        let many = fleet(site.agent_addr, TARGETS, "1s", |n| sink.ports[n % PORTS]);
        site.configure(dir, &name, &many, TARGETS as u64);
        clock::sleep(Duration::from_secs(3));
        1e6 / Stretch::watch(&site, 10).rate()
    };
    let [loop_us, agent_us] = alternate([&loop_us, &agent_us]);
    table.at_least("flat out, one core: probes, to a bare loop's", "", 0.59, loop_us / agent_us);
}

/// The same probe rate with a hundred targets and with a hundred thousand.
pub fn growth(dir: &Dir, table: &mut Table) {
    let sink = Sink::start(dir, 4, None);
    let measure = |targets, interval, settle_s| {
        let name = format!("growth-{targets}");
        let mut site = Site::start(dir, &name, None, &[]);
        let text = fleet(site.agent_addr, targets, interval, |n| sink.ports[n % 4]);
        let began = clock::mono();
        site.manage(dir, &name, &text);
        site.until_rows(targets as u64);
        let applied_s = clock::mono().since(began).as_secs_f64();
        clock::sleep(Duration::from_secs(settle_s));
        (Stretch::watch(&site, 15).cpu_us_per_probe(), site.rss_mib(), applied_s)
    };
    let few = measure(100, "100ms", 5);
    // The first probes come within ten seconds, the next ones are spread over the interval.
    let many = measure(100_000, "100s", 60);
    let what = |figure: &str| format!("100,000 targets: {figure}");
    table.at_most(&what("CPU a probe, to that of 100"), "", 1.15, many.0 / few.0);
    let bytes = (many.1 - few.1) * MIB * MIB / 99_900.0;
    table.at_most(&what("agent's memory, a target"), "bytes", 450.0, bytes);
    table.timing(&what("validated, sent and applied"), "s", 2.0, many.2);
}

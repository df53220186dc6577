//! Benchmarks of ping and DNS targets.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::process::{Command, Stdio};
use std::time::Duration;

use tcpmon::sys::clock;

use crate::compare::{add_ratio, alternate};
use crate::load::{Sink, Site, Stretch, target_ip};
use crate::support::{Dir, NAME, Running, SCRIPT_TIMEOUT, arg, until};
use crate::table::Table;

// With these arguments, the benchmark program measures pings in the namespace that it was started in.
const MEASURE_COST: &str = "--measure-ping-cost";
const MEASURE_LOAD: &str = "--measure-ping-load";
/// Prepares a network namespace in which nothing in 192.0.2.0/24 replies, and runs a program in it.
const NAMESPACE_SETUP: &str =
    r#"ip link set lo up && ip route add 192.0.2.0/24 dev lo && exec "$@""#;
pub const BLACKBOX: &str = "prometheus-blackbox-exporter";
/// The rate and the duration of comparisons with blackbox_exporter.
pub const PROBES_PER_SECOND: u32 = 500;
pub const SECONDS: u32 = 5;
/// The time until every target with an interval of one second has had its first probe.
pub const WARM_UP: Duration = Duration::from_millis(1500);
/// With this argument, the benchmark program only runs `ping`, [`PINGS_PER_SECOND`] times a second.
const BE_A_PINGER: &str = "--be-a-pinger";
const PINGS_PER_SECOND: u32 = 50;

/// Starts an agent and its manager, and waits until the agent has a target for each address and
/// interval.
fn start(dir: &Dir, name: &str, targets: &[(String, &str)]) -> Site {
    let mut site = Site::start(dir, name, None, &[]);
    let mut entries = Vec::new();
    for (n, (address, interval)) in targets.iter().enumerate() {
        entries.push(format!(r#"{{"name":"t{n}","address":"{address}","interval":"{interval}"}}"#));
    }
    let agent = format!(r#"{{"name":"{NAME}","address":"{}"}}"#, site.agent_addr);
    site.manage(dir, name, &format!(r#"{{"agents":[{agent}],"targets":[{}]}}"#, entries.join(",")));
    site.until_rows(targets.len() as u64);
    site
}

/// Returns the CPU time per probe of an agent and its child processes, in microseconds.
fn agent_cpu_us(dir: &Dir, name: &str, targets: &[(String, &str)]) -> f64 {
    let site = start(dir, name, targets);
    clock::sleep(WARM_UP);
    Stretch::watch(&site, SECONDS.into()).cpu_us_per_probe()
}

pub fn ping(_: &Dir, table: &mut Table) {
    if !run_ping(0) {
        return eprintln!("ping: skipped, as there is no usable ping");
    }
    ping_cost(table);
    ping_load(table);
}

/// The CPU time of a ping probe, compared with a loop that only runs `ping`, and with two programs
/// that have ICMP sockets of their own.
fn ping_cost(table: &mut Table) {
    for program in [BLACKBOX, "fping"] {
        if Command::new(program).arg("--version").output().is_err() {
            return eprintln!("ping: skipped, as there is no {program}");
        }
    }
    let [agent_us, loop_us, blackbox_us, fping_us] =
        measure_in_namespace(NAMESPACE_SETUP, MEASURE_COST)[..]
    else {
        return eprintln!("ping: skipped, as it needs ip and a network namespace");
    };
    add_ratio(table, "ping: the agent, to a loop that runs ping", 1.0, [agent_us, loop_us]);
    // These depend on what it costs this machine to start a process.
    for (other, reference, other_us) in
        [("blackbox_exporter", 1.6, blackbox_us), ("fping", 14.0, fping_us)]
    {
        let what = format!("ping: the agent, to {other} ({agent_us:.0} µs to {other_us:.0} µs)");
        table.timing(&what, "x", reference, agent_us / other_us);
    }
}

fn measure_ping_cost(dir: &Dir) {
    let own = std::env::current_exe().expect("this program's path");
    let hosts: Vec<_> = (0..PINGS_PER_SECOND as usize).map(|n| target_ip(n).to_string()).collect();
    let targets: Vec<_> = hosts.iter().map(|ip| (format!("ping://{ip}"), "1s")).collect();
    let mut fping_args = vec!["--loop", "--period=1000"];
    fping_args.extend(hosts.iter().map(String::as_str));
    let cpu_us = |program: &str, args: &[&str], seconds: u32| {
        let pinger = Running::start(program, args, &dir.join("pinger"));
        pinger.cpu_us_per_second(seconds.into()) / f64::from(PINGS_PER_SECOND)
    };
    let times = alternate([
        &|round| agent_cpu_us(dir, &format!("ping-{round}"), &targets),
        &|_| cpu_us(arg(&own), &[BE_A_PINGER], SECONDS),
        &|_| blackbox_cpu_us(dir, "{ prober: icmp }", &hosts[0], PINGS_PER_SECOND),
        // CPU time is counted in ticks, of which fping would use too few in a short run.
        &|_| cpu_us("fping", &fping_args, 3 * SECONDS),
    ]);
    println!("{}", times.map(|time| time.to_string()).join(" "));
}

/// Runs this program with `argument` in namespaces that the script `setup` prepares, and returns the
/// figures that it prints. Any user may open ICMP sockets there.
pub fn measure_in_namespace(setup: &str, argument: &str) -> Vec<f64> {
    let own = std::env::current_exe().expect("this program's path");
    let output = Command::new("unshare")
        .args(["-rmn", "sh", "-c", setup, "sh", arg(&own), argument])
        // Cargo adds directories in which every `ping` would first look for its libraries.
        .env_remove("LD_LIBRARY_PATH")
        .stderr(Stdio::inherit())
        .output();
    let said = output.map_or_default(|output| output.stdout);
    String::from_utf8_lossy(&said).split_whitespace().map_while(|word| word.parse().ok()).collect()
}

/// Pings the loopback address of target `n` once, and returns whether it replied.
fn run_ping(n: usize) -> bool {
    let output = Command::new("ping").args(["-n", "-c", "1", &target_ip(n).to_string()]).output();
    output.is_ok_and(|output| output.status.success())
}

/// Runs `ping` on schedule, for longer than a measurement lasts.
fn ping_on_schedule() {
    let began = clock::mono();
    for n in 0..PINGS_PER_SECOND * SECONDS * 2 {
        let due = began.after(Duration::from_secs(1) * n / PINGS_PER_SECOND);
        clock::sleep(due.since(clock::mono()));
        assert!(run_ping((n % PINGS_PER_SECOND) as usize), "a ping failed");
    }
}

/// 250 ping targets every 10 s, half of them dead, next to 250 TCP probes a second.
fn ping_load(table: &mut Table) {
    let [late_ms, skipped, zombies, up] = measure_in_namespace(NAMESPACE_SETUP, MEASURE_LOAD)[..]
    else {
        return eprintln!("ping: skipped, as it needs ip and a network namespace");
    };
    table.timing("250 pings, half dead: lateness of all probes, p99", "ms", 1.0, late_ms);
    table.at_most("250 pings, half dead: ticks skipped", "", 0.0, skipped);
    table.at_most("250 pings, half dead: zombies", "", 0.0, zombies);
    table.at_least("250 pings, half dead: ping targets up", "", 125.0, up);
}

/// If the arguments ask for it, runs a helper process of [`ping`] and exits.
pub fn measure_pings_if_asked() {
    match std::env::args().nth(1).as_deref() {
        Some(MEASURE_COST) => measure_ping_cost(&Dir::new("ping")),
        Some(MEASURE_LOAD) => measure_ping_load(&Dir::new("ping")),
        Some(BE_A_PINGER) => ping_on_schedule(),
        _ => return,
    }
    std::process::exit(0);
}

fn measure_ping_load(dir: &Dir) {
    let sink = Sink::start(dir, 1, None);
    let mut targets = Vec::new();
    for n in 0..125 {
        targets.push((format!("ping://{}", target_ip(n)), "10s"));
        targets.push((format!("ping://192.0.2.{}", n + 1), "10s"));
    }
    for n in 0..250 {
        targets.push((format!("{}:{}", target_ip(n), sink.ports[0]), "1s"));
    }
    let site = start(dir, "ping", &targets);
    clock::sleep(Duration::from_secs(12));
    let seen = Stretch::watch(&site, 20);

    // A process is a zombie for a moment after it has exited, so only those that stay count.
    let before = zombies_of(&site.agent);
    clock::sleep(Duration::from_secs(1));
    let zombies = zombies_of(&site.agent).intersection(&before).count();

    let args = ["status", "--json", "--data", arg(&site.manager_data)];
    let status = Running::start(crate::support::MANAGER, &args, &dir.join("status")).wait();
    let replying = status.split(r#""address":"ping://"#).skip(1);
    let up = replying.filter(|rest| first_state(rest) == Some("up")).count();
    println!("{} {} {zombies} {up}", seen.late_ms(990), site.look().skipped);
}

fn first_state(json: &str) -> Option<&str> {
    json.split_once(r#""state":""#)?.1.split('"').next()
}

/// Returns the IDs of the children of `parent` that have exited but have not been reaped.
fn zombies_of(parent: &Running) -> BTreeSet<String> {
    let marker = format!(") Z {} ", parent.status("Pid"));
    let mut zombies = BTreeSet::new();
    for entry in fs::read_dir("/proc").expect("list the processes").flatten() {
        if fs::read_to_string(entry.path().join("stat")).is_ok_and(|stat| stat.contains(&marker)) {
            zombies.insert(entry.file_name().to_string_lossy().into_owned());
        }
    }
    zombies
}

/// The CPU time of a DNS probe, compared with blackbox_exporter's at the same rate.
pub fn dns(dir: &Dir, table: &mut Table) {
    if Command::new(BLACKBOX).arg("--version").output().is_err() {
        return eprintln!("dns: skipped, as there is no {BLACKBOX}");
    }
    let server = start_name_server();
    let targets = vec![(format!("dns://{server}/example.org"), "1s"); PROBES_PER_SECOND as usize];
    let module = "{ prober: dns, dns: { query_name: example.org, query_type: A } }";
    let times = alternate([&|round| agent_cpu_us(dir, &format!("dns-{round}"), &targets), &|_| {
        blackbox_cpu_us(dir, module, &server.to_string(), PROBES_PER_SECOND)
    }]);
    add_ratio(table, "DNS: the agent, to blackbox_exporter", 0.11, times);
}

/// Starts a thread that answers every query with one address.
fn start_name_server() -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("bind");
    let addr = socket.local_addr().expect("bound");
    std::thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((len, client)) = socket.recv_from(&mut query) {
            let mut reply = query[..len].to_vec();
            reply[2] |= 0x80;
            reply[7] = 1;
            reply.extend(b"\xc0\x0c\0\x01\0\x01\0\0\0\x05\0\x04\xc0\0\x02\x07");
            let _ = socket.send_to(&reply, client);
        }
    });
    addr
}

/// Returns a loopback address for a program that can't choose its own port.
pub fn free_address() -> String {
    let free = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
    free.expect("a free port").to_string()
}

/// Returns blackbox_exporter's CPU time per probe in microseconds, without that of a scraper.
pub fn blackbox_cpu_us(dir: &Dir, module: &str, target: &str, per_second: u32) -> f64 {
    let config = dir.join("blackbox.yml");
    fs::write(&config, format!("modules: {{ bench: {module} }}")).expect("write the modules");
    let listen = free_address();
    let args = ["--config.file", arg(&config), "--web.listen-address", &listen];
    let blackbox = Running::start(BLACKBOX, &args, &dir.join("blackbox"));
    let stream = until("it listens", SCRIPT_TIMEOUT, || TcpStream::connect(&listen).ok());

    let mut stream = BufReader::new(stream);
    let request = format!("GET /probe?module=bench&target={target} HTTP/1.1\r\nHost: h\r\n\r\n");
    let count = per_second * SECONDS;
    let before_ms = blackbox.cpu_ms();
    let began = clock::mono();
    for n in 0..count {
        let due = began.after(Duration::from_secs(1) * n / per_second);
        clock::sleep(due.since(clock::mono()));
        stream.get_mut().write_all(request.as_bytes()).expect("send a request");
        assert!(read_body(&mut stream).contains("\nprobe_success 1"), "the probe failed");
    }
    (blackbox.cpu_ms() - before_ms) as f64 * 1e3 / f64::from(count)
}

/// Reads one HTTP response and returns its body.
fn read_body(stream: &mut BufReader<TcpStream>) -> String {
    let head = read_through(stream, "\r\n\r\n");
    let mut body = String::new();
    if let Some(len) = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")) {
        let len = len.parse().expect("a length");
        stream.take(len).read_to_string(&mut body).expect("read the body");
        return body;
    }
    loop {
        let len = u64::from_str_radix(read_through(stream, "\r\n").trim(), 16).expect("a length");
        stream.take(len).read_to_string(&mut body).expect("read a chunk");
        read_through(stream, "\r\n");
        if len == 0 {
            return body;
        }
    }
}

fn read_through(stream: &mut BufReader<TcpStream>, end: &str) -> String {
    let mut text = String::new();
    while !text.ends_with(end) {
        assert!(stream.read_line(&mut text).expect("read a line") > 0, "the response is cut short");
    }
    text
}

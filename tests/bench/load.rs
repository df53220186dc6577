//! Load generation: listeners that close every connection immediately, an unresponsive port, fleet
//! files, and the statistics of a running agent.

use std::collections::BTreeMap;

use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tcpmon::model::Mono;
use tcpmon::sys::clock;
use tcpmon::testing::{Value, json};

use crate::support::{AGENT, Dir, MANAGER, NAME, Running, arg, until};

/// Connections that can wait to be accepted, for each listener. std asks for so many.
const BACKLOG: usize = 4096;
/// With this argument, the benchmark program is a sink: see [`Sink`].
const BE_A_SINK: &str = "--be-a-sink";
/// With this one, it is a loop: see [`bare_loop`].
const BE_A_LOOP: &str = "--be-a-loop";
const LOOP_FOR: Duration = Duration::from_secs(3);
/// With this one, it is a pool: see [`bare_pool`].
const BE_A_POOL: &str = "--be-a-pool";
/// Its connections a second.
pub const POOL_RATE: f64 = 1000.0;
/// More than there are at once.
const POOL_THREADS: usize = 8;

/// A process that listens at some ports of all addresses, and closes every connection at once. So
/// any 127.x.y.z with such a port is a target.
pub struct Sink {
    _process: Running,
    pub ports: Vec<u16>,
}

impl Sink {
    /// Starts one with `count` ports, on this core only or on any.
    pub fn start(dir: &Dir, count: usize, core: Option<usize>) -> Sink {
        let own = std::env::current_exe().expect("this program's path");
        let args = [BE_A_SINK, &count.to_string()];
        let mut process = Running::start_on(core, arg(&own), &args, &dir.join("sink"));
        let addrs = process.listening(count);
        let ports = addrs.iter().map(SocketAddr::port).collect();
        Sink { _process: process, ports }
    }
}

/// How many connections a second one thread makes if it only connects and closes, on this core only
/// or on any.
pub fn bare_loop(dir: &Dir, sink: &Sink, core: Option<usize>) -> f64 {
    let own = std::env::current_exe().expect("this program's path");
    let ports: Vec<String> = sink.ports.iter().map(u16::to_string).collect();
    let args = [BE_A_LOOP, &ports.join(",")];
    let mut process = Running::start_on(core, arg(&own), &args, &dir.join("loop"));
    process.wait().trim().parse().expect("a rate")
}

/// A process whose threads connect and close [`POOL_RATE`] times a second, and do nothing else.
pub fn bare_pool(dir: &Dir, sink: &Sink) -> Running {
    let own = std::env::current_exe().expect("this program's path");
    let ports: Vec<String> = sink.ports.iter().map(u16::to_string).collect();
    Running::start(arg(&own), &[BE_A_POOL, &ports.join(",")], &dir.join("pool"))
}

/// If the arguments say so, runs a sink or a pool for ever, or the loop for a while. To be called first.
pub fn be_what_is_asked() {
    let mut args = std::env::args().skip(1);
    match (args.next().as_deref(), args.next()) {
        (Some(BE_A_SINK), Some(count)) => sink(count.parse().expect("a number")),
        (Some(BE_A_LOOP), Some(ports)) => println!("{}", connect_for_a_while(&numbers(&ports))),
        (Some(BE_A_POOL), Some(ports)) => connect_on_time(&numbers(&ports)),
        _ => return,
    }
    std::process::exit(0);
}

fn sink(ports: usize) {
    for _ in 0..ports {
        let listener = TcpListener::bind("0.0.0.0:0").expect("listen");
        println!("listening on {}", listener.local_addr().expect("bound"));
        std::thread::spawn(move || {
            loop {
                drop(listener.accept());
            }
        });
    }
    loop {
        std::thread::park();
    }
}

fn numbers(ports: &str) -> Vec<u16> {
    ports.split(',').map(|port| port.parse().expect("a port")).collect()
}

fn connect(ports: &[u16], n: usize) {
    let addr = SocketAddr::from((target_ip(n), ports[n % ports.len()]));
    drop(TcpStream::connect_timeout(&addr, Duration::from_secs(3)).expect("connect"));
}

fn connect_for_a_while(ports: &[u16]) -> f64 {
    let began = clock::mono();
    let mut made = 0;
    while clock::mono().since(began) < LOOP_FOR {
        (made..made + 100).for_each(|n| connect(ports, n));
        made += 100;
    }
    made as f64 / clock::mono().since(began).as_secs_f64()
}

/// Each thread takes the next target, and sleeps until it is due.
fn connect_on_time(ports: &[u16]) {
    let (next, began) = (AtomicUsize::new(0), clock::mono());
    let work = || {
        loop {
            let n = next.fetch_add(1, Ordering::Relaxed);
            let due = began.after(Duration::from_secs_f64(n as f64 / POOL_RATE));
            clock::sleep(due.since(clock::mono()));
            connect(ports, n % 10_000);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..POOL_THREADS {
            scope.spawn(work);
        }
    });
}

/// A port whose queue of connections is full: no connection is accepted.
pub struct Hole {
    listener: TcpListener,
    /// The connections that fill the queue.
    _held: Vec<TcpStream>,
}

impl Hole {
    /// Fills the queue until a connection gets no answer.
    pub fn new() -> Hole {
        let listener = TcpListener::bind("0.0.0.0:0").expect("listen");
        let port = listener.local_addr().expect("bound").port();
        let addr = SocketAddr::from(([127, 0, 0, 1], port));
        let mut held = Vec::new();
        while let Ok(stream) = TcpStream::connect_timeout(&addr, Duration::from_millis(500)) {
            held.push(stream);
            assert!(held.len() <= 2 * BACKLOG, "the queue does not fill");
        }
        Hole { listener, _held: held }
    }

    pub fn port(&self) -> u16 {
        self.listener.local_addr().expect("bound").port()
    }

    /// Accepts all connections from now on, until the program ends.
    pub fn answer(self) {
        std::thread::spawn(move || {
            loop {
                drop(self.listener.accept());
            }
        });
    }
}

/// Each target has a loopback address of its own.
pub fn target_ip(n: usize) -> Ipv4Addr {
    let octet = |n: usize| n as u8;
    let (a, b, c) = (1 + n / 62_500 % 250, n / 250 % 250, 1 + n % 250);
    Ipv4Addr::new(127, octet(a), octet(b), octet(c))
}

/// A fleet file with one agent and this number of targets. Each target has an address of its own,
/// and the port that `port` returns for it.
pub fn fleet(
    agent: SocketAddr,
    targets: usize,
    interval: &str,
    port: impl Fn(usize) -> u16,
) -> String {
    let targets = target_list(targets, port);
    format!(
        r#"{{"agents":[{{"name":"{NAME}","address":"{agent}"}}],"defaults":{{"interval":"{interval}"}},"targets":[{targets}]}}"#
    )
}

/// Returns the targets of [`fleet`], separated by commas.
pub fn target_list(count: usize, port: impl Fn(usize) -> u16) -> String {
    let entry = |n| format!(r#"{{"name":"target-{n}","address":"{}:{}"}}"#, target_ip(n), port(n));
    (0..count).map(entry).collect::<Vec<String>>().join(",\n")
}

/// A running agent, and its manager if there is one.
pub struct Site {
    pub agent: Running,
    pub agent_data: PathBuf,
    pub agent_addr: SocketAddr,
    pub manager: Option<Running>,
    pub manager_data: PathBuf,
}

impl Site {
    /// Starts an agent without a manager, on this core only or on any.
    pub fn start(dir: &Dir, name: &str, core: Option<usize>, options: &[&str]) -> Site {
        let agent_data = dir.join(&format!("{name}-agent-data"));
        let mut args = vec!["--listen", "127.0.0.1:0", "--name", NAME, "--data"];
        args.push(arg(&agent_data));
        args.extend(options);
        let place = dir.join(&format!("{name}-agent"));
        let mut agent = Running::start_on(core, AGENT, &args, &place);
        let agent_addr = agent.listening(1)[0];
        Site {
            agent,
            agent_addr,
            agent_data,
            manager: None,
            manager_data: dir.join(&format!("{name}-manager-data")),
        }
    }

    /// Starts a manager for it, with this fleet file.
    pub fn manage(&mut self, dir: &Dir, name: &str, fleet: &str) {
        let config = dir.join(&format!("{name}-fleet.json"));
        std::fs::write(&config, fleet).expect("write the fleet file");
        let args = ["serve", "--config", arg(&config), "--data", arg(&self.manager_data)];
        let place = dir.join(&format!("{name}-manager"));
        self.manager = Some(Running::start(MANAGER, &args, &place));
    }

    /// Gives the agent its configuration, and then stops the manager.
    pub fn configure(&mut self, dir: &Dir, name: &str, fleet: &str, rows: u64) {
        self.manage(dir, name, fleet);
        self.until_rows(rows);
        self.manager = None;
    }

    pub fn until_rows(&self, rows: u64) {
        until("the agent has its targets", Duration::from_mins(1), || {
            (self.look().rows == rows).then_some(())
        });
    }

    pub fn rss_mib(&self) -> f64 {
        self.agent.status("VmRSS") / 1024.0
    }

    /// The figures of the agent now, from `--status` and from the system.
    pub fn look(&self) -> AgentLook {
        let args = ["--status", "--json", "--data", arg(&self.agent_data)];
        let said = Command::new(AGENT).args(args).output().expect("run the agent").stdout;
        let said = json::parse(&said).expect("an agent's state");
        let figure = |key: &str| said.get(key).and_then(Value::u64).unwrap_or(0);
        let pairs = said.get("late_counts").and_then(Value::array).unwrap_or_default();
        let late = pairs.iter().filter_map(|pair| {
            let [us, count] = pair.array()?[..] else {
                return None;
            };
            Some((us.u64()?, count.u64()?))
        });
        AgentLook {
            at: clock::mono(),
            cpu_ms: self.agent.cpu_ms(),
            rows: figure("rows"),
            probes: figure("probes"),
            skipped: figure("skipped"),
            late: late.collect(),
        }
    }
}

/// The figures of an agent at one moment.
pub struct AgentLook {
    pub at: Mono,
    pub cpu_ms: u64,
    pub rows: u64,
    pub probes: u64,
    pub skipped: u64,
    pub late: BTreeMap<u64, u64>,
}

/// What an agent did between two looks.
pub struct Stretch {
    pub seconds: f64,
    pub probes: f64,
    pub cpu_ms: f64,
    late: Vec<(u64, u64)>,
}

impl Stretch {
    pub fn between(before: &AgentLook, after: &AgentLook) -> Stretch {
        let since = |us: &u64| before.late.get(us).copied().unwrap_or(0);
        Stretch {
            seconds: after.at.since(before.at).as_secs_f64(),
            probes: (after.probes - before.probes) as f64,
            cpu_ms: (after.cpu_ms - before.cpu_ms) as f64,
            late: after.late.iter().map(|(us, n)| (*us, n - since(us))).collect(),
        }
    }

    /// What the agent does in the next `seconds`.
    pub fn watch(site: &Site, seconds: u64) -> Stretch {
        let before = site.look();
        clock::sleep(Duration::from_secs(seconds));
        Stretch::between(&before, &site.look())
    }

    pub fn cpu_us_per_probe(&self) -> f64 {
        self.cpu_ms * 1e3 / self.probes
    }

    pub fn rate(&self) -> f64 {
        self.probes / self.seconds
    }

    /// The lateness below which `per_mille` thousandths of the probes are, in milliseconds.
    pub fn late_ms(&self, per_mille: u64) -> f64 {
        let all: u64 = self.late.iter().map(|(_, n)| n).sum();
        let mut left = (all * per_mille).div_ceil(1000);
        for (us, n) in &self.late {
            if *n >= left {
                return *us as f64 / 1e3;
            }
            left -= n;
        }
        0.0
    }
}

//! Manager benchmarks: backlog throughput, result latency, cost per agent and history read speed.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tcpmon::fleet::{KeyRule, parse_fleet};
use tcpmon::model::record::{Body, Record};
use tcpmon::model::{Epoch, Failure, FailureKind, Name, Sample, Wall};
use tcpmon::sys::clock;
use tcpmon::testing::{Board, Perspective, Silences, State, list_segments};

use crate::fake::{self, Fake, Waiting};
use crate::load::{Sink, Site, fleet};
use crate::support::{Dir, MANAGER, Running, SCRIPT_TIMEOUT, arg, name, percentile, until};
use crate::table::Table;
use crate::web::complete;

const HOUR_MS: u64 = 3_600_000;

pub fn targets(count: usize) -> Vec<Name> {
    (0..count).map(|n| name(&format!("target-{n}"))).collect()
}

/// Starts a manager with these agents and targets. Every agent has every target.
pub fn serve(
    dir: &Dir,
    agents: &[Waiting],
    targets: &[Name],
    interval: &str,
) -> (Running, PathBuf) {
    let data = write_fleet(dir, agents, targets, interval);
    (run(dir, &["serve"]), data)
}

/// Writes the fleet file of [`serve`], and returns the path of the manager's data.
pub fn write_fleet(dir: &Dir, agents: &[Waiting], targets: &[Name], interval: &str) -> PathBuf {
    let agents: Vec<String> = agents.iter().map(Waiting::entry).collect();
    let entry = |t: &Name| format!(r#"{{"name":"{t}","address":"10.0.0.7:5432"}}"#);
    let targets: Vec<String> = targets.iter().map(entry).collect();
    let text = format!(
        r#"{{"agents":[{}],"defaults":{{"interval":"{interval}"}},"targets":[{}]}}"#,
        agents.join(","),
        targets.join(",")
    );
    fs::write(dir.join("fleet.json"), text).expect("write the fleet file");
    dir.join("manager-data")
}

/// Starts a command of the manager on the fleet file and the data of [`serve`].
pub fn run(dir: &Dir, command: &[&str]) -> Running {
    run_with(Running::start, dir, command)
}

/// Like [`run`], with another function in place of [`Running::start`].
pub fn run_with(
    start: fn(&str, &[&str], &Path) -> Running,
    dir: &Dir,
    command: &[&str],
) -> Running {
    let (config, data) = (dir.join("fleet.json"), dir.join("manager-data"));
    let more: &[&str] = match command[0] {
        "audit" => &[],
        // Ten million records are more than the usual limit.
        "serve" => &["--config", arg(&config), "--history-limit", "8GiB"],
        _ => &["--config", arg(&config)],
    };
    let args = [command, more, &["--data", arg(&data)]].concat();
    start(MANAGER, &args, &dir.join(command[0]))
}

/// How fast a manager stores the backlog of a real agent.
pub fn backlog(dir: &Dir, table: &mut Table) {
    let sink = Sink::start(dir, 64, None);
    let mut site = Site::start(dir, "backlog", None, &["--spool-limit", "256MiB"]);
    let many = fleet(site.agent_addr, 60_000, "1s", |n| sink.ports[n % 64]);
    site.configure(dir, "backlog", &many, 60_000);
    clock::sleep(Duration::from_secs(20));
    let waiting = site.look().probes;
    let began = clock::mono();
    site.manage(dir, "backlog", &fleet(site.agent_addr, 0, "1s", |_| 0));
    until("the backlog is stored", SCRIPT_TIMEOUT, || {
        (last_stored(&site.manager_data) >= waiting).then_some(())
    });
    let rate = waiting as f64 / clock::mono().since(began).as_secs_f64();
    table.timing("a backlog: records stored", "/s", 85_000.0, rate);
}

/// The number of the last record in a history of one agent.
fn last_stored(data: &Path) -> u64 {
    let segments = segments(data);
    let text = segments.last().and_then(|path| fs::read(path).ok()).unwrap_or_default();
    let record = text.rsplit(|b| *b == b'\n').find_map(|line| Record::parse(line).ok());
    record.map_or(0, |record| record.seq)
}

/// The files of all histories, the oldest of each agent first.
fn segments(data: &Path) -> Vec<PathBuf> {
    let agents = fs::read_dir(data.join("history")).into_iter().flatten().flatten();
    let of = |agent: PathBuf| {
        let names = list_segments(&agent).unwrap_or_default();
        names.into_iter().map(move |segment| agent.join(segment.name))
    };
    agents.flat_map(|agent| of(agent.path())).collect()
}

/// The time from the end of a probe until the manager has stored its result. The board gets it at
/// the same time.
pub fn latency(dir: &Dir, table: &mut Table) {
    for (what, options, reference_ms) in
        [("in groups", &[][..], 60.0), ("with --flush 0", &["--flush", "0"][..], 6.6)]
    {
        let sink = Sink::start(dir, 4, None);
        let place = format!("latency-{}", options.len());
        let mut site = Site::start(dir, &place, None, options);
        site.manage(dir, &place, &fleet(site.agent_addr, 200, "1s", |n| sink.ports[n % 4]));
        site.until_rows(200);
        clock::sleep(Duration::from_secs(3));
        let late_us = arrivals(&site.manager_data, Duration::from_secs(15));
        let what = format!("probe's end to the manager's board, {what}: p99");
        table.timing(&what, "ms", reference_ms, percentile(&late_us, 990) as f64 / 1e3);
    }
}

/// How long after the end of its probe each result was in the history, in microseconds. This is up
/// to a millisecond too much, as the times in records are whole milliseconds.
fn arrivals(data: &Path, long: Duration) -> Vec<u64> {
    let over = clock::mono().after(long);
    let (mut seen, mut late_us) = (HashSet::new(), Vec::new());
    let mut first = true;
    while clock::mono() < over {
        let newest = segments(data).pop();
        let text = newest.and_then(|path| fs::read(path).ok()).unwrap_or_default();
        let now = std::time::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_micros() as u64);
        let lines = text.rsplit(|b| *b == b'\n').take(256);
        for record in lines.filter_map(|line| Record::parse(line).ok()) {
            let Body::Result(sample) = &record.body else { continue };
            if seen.insert(record.seq) && !first {
                late_us.push(now.saturating_sub(record.at.0 * 1_000 + sample.us));
            }
        }
        first = false;
        clock::sleep(Duration::from_micros(300));
    }
    late_us
}

/// 200 agents send a backlog, and then 50 results a second each.
pub fn many(dir: &Dir, table: &mut Table) {
    const BACKLOG: u64 = 5_000;
    let waiting: Vec<Waiting> = (0..200).map(Waiting::new).collect();
    let targets = targets(50);
    let (manager, _) = serve(dir, &waiting, &targets, "1s");
    let mut agents = std::thread::scope(|scope| {
        let greet = |waiting| scope.spawn(move || Waiting::greet(waiting, BACKLOG));
        let threads: Vec<_> = waiting.iter().map(greet).collect();
        let fakes = threads.into_iter().map(|t| t.join().expect("a greeting"));
        fakes.collect::<Vec<Fake>>()
    });
    let began = clock::wall();
    for agent in &mut agents {
        for n in 0..BACKLOG {
            let at = Wall(began.0 - (BACKLOG - n) * 20);
            agent.result(&targets[n as usize % targets.len()], at);
        }
        agent.send();
        agent.now();
        agent.beat();
    }
    live(&mut agents, &targets, Duration::from_secs(10));
    let before_ms = manager.cpu_ms();
    live(&mut agents, &targets, Duration::from_secs(20));
    let cpu = (manager.cpu_ms() - before_ms) as f64 / 20_000.0 * 100.0;
    table.timing("200 agents, 10,000 results/s: manager's CPU, of a core", "%", 50.0, cpu);
    table.at_most("200 agents: manager's RSS", "MiB", 78.0, manager.status("VmRSS") / 1024.0);
}

/// Lets each agent send 50 results a second: two or three every 50 ms, one agent after another.
fn live(agents: &mut [Fake], targets: &[Name], long: Duration) {
    const STEP: Duration = Duration::from_millis(1);
    const STEPS: usize = 50;
    let began = clock::mono();
    for step in 0..(long.as_millis() / STEP.as_millis()) as usize {
        clock::sleep(began.after(STEP * step as u32).since(clock::mono()));
        // Five results in two turns: 50 a second.
        let count = 2 + (step / STEPS) % 2;
        for agent in agents.iter_mut().skip(step % STEPS).step_by(STEPS) {
            for _ in 0..count {
                let target = &targets[agent.seq as usize % targets.len()];
                agent.result(target, clock::wall());
            }
            agent.send();
            if (step / STEPS).is_multiple_of(200) {
                agent.beat();
            }
        }
    }
}

/// What a result costs a manager of few and of many targets: 1,000 come in a second.
pub fn sizes(_: &Dir, table: &mut Table) {
    const LONG: u64 = 30;
    for (count, interval) in [(100, "100ms"), (10_000, "10s"), (100_000, "100s")] {
        let (dir, waiting) = (Dir::new(&format!("sizes-{count}")), [Waiting::new(0)]);
        let targets = targets(count);
        let (manager, _) = serve(&dir, &waiting, &targets, interval);
        let mut agent = waiting[0].greet(count as u64);
        targets.iter().for_each(|target| agent.result(target, clock::wall()));
        agent.send();
        agent.now();
        let mut send = |seconds: u64| {
            let began = clock::mono();
            for step in 0..seconds * 50 {
                clock::sleep(
                    began.after(Duration::from_millis(20) * step as u32).since(clock::mono()),
                );
                for _ in 0..20 {
                    agent.result(&targets[agent.seq as usize % count], clock::wall());
                }
                agent.send();
                if step % 250 == 0 {
                    agent.beat();
                }
            }
        };
        send(20);
        let before_ms = manager.cpu_ms();
        send(LONG);
        let us = (manager.cpu_ms() - before_ms) as f64 / LONG as f64;
        let what = format!("{count} targets, 1,000 results/s: manager's CPU per result");
        table.timing(&what, "us", 20.0, us);
    }
}

/// 5,000 targets, each seen by three agents, go down at once.
pub fn judge(_: &Dir, table: &mut Table) {
    const TARGETS: usize = 5_000;
    let names = targets(TARGETS);
    let entry = |t: &Name| format!(r#"{{"name":"{t}","address":"10.0.0.7:5432"}}"#);
    let entries: Vec<String> = names.iter().map(entry).collect();
    let agent = |n| format!(r#"{{"name":"agent-{n}","address":"10.0.1.{n}:65432"}}"#);
    let agents = [1, 2, 3].map(agent).join(",");
    let text = format!(r#"{{"agents":[{agents}],"targets":[{}]}}"#, entries.join(","));
    let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).expect("a fleet");
    let agent_names: [Name; 3] = [1, 2, 3].map(|n| format!("agent-{n}").parse().expect("a name"));
    let at = |second: u64| Wall(1_800_000_000_000 + second * 1_000);
    let mut board = Board::default();
    board.set_fleet(&fleet, at(0));
    let mut took = Vec::new();
    let mut seq = 0;
    // Three answers, then three failures, ten seconds apart.
    for round in 1..=6 {
        let now = at(10 * round);
        let failure =
            (round > 3).then(|| Failure { why: FailureKind::Refused, text: "refused".into() });
        for target in &names {
            let sample = Sample { failure: failure.clone(), ..fake::sample(target, now, seq) };
            seq += 1;
            let record = Record { seq, at: now, body: Body::Result(sample) };
            for agent in &agent_names {
                board.record(agent, Epoch(1), &record, |at| at, now);
            }
        }
        let began = clock::mono();
        board.settle(now, &Silences::default().muted(&fleet, now));
        took.push(clock::mono().since(began).as_secs_f64() * 1e3);
    }
    let statuses = board.snapshot_for(Perspective::Measured, at(60)).statuses;
    let down = statuses.iter().filter(|status| status.state == State::Down).count();
    assert_eq!(down, TARGETS, "all are down");
    table.timing("5,000 targets down at once: the judge", "ms", 50.0, took[5]);
}

/// Ten million records of ten days: how long a report and a start of the manager take.
pub fn history(dir: &Dir, table: &mut Table) {
    let waiting = [Waiting::new(0)];
    let (manager, data) = serve(dir, &waiting, &targets(200), "10s");
    fill(dir, &waiting, &targets(200), 10_000_000, 240);
    drop(manager);
    age(&data);
    let began = clock::mono();
    let mut report = run(dir, &["report", "--json", "--since", "11d"]);
    let mut peak_kib = 0.0;
    while !report.has_ended() {
        peak_kib = report.status("VmHWM").max(peak_kib);
        clock::sleep(Duration::from_millis(2));
    }
    let seconds = clock::mono().since(began).as_secs_f64();
    table.timing("ten million records: report, time", "s", 6.2, seconds);
    table.at_most("ten million records: report, peak RSS", "MiB", 64.0, peak_kib / 1024.0);
    let began = clock::mono();
    let mut manager = run(dir, &["serve", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]);
    manager.listening(1);
    let seconds = clock::mono().since(began).as_secs_f64();
    table.timing("ten million records: manager's start", "s", 1.0, seconds);
    complete(&manager, SCRIPT_TIMEOUT);
    let seconds = clock::mono().since(began).as_secs_f64();
    table.timing("ten million records: start until the page is complete", "s", 10.0, seconds);
}

/// The printable report on a month of 200 targets that are probed every minute.
pub fn month(dir: &Dir, table: &mut Table) {
    const DAYS: u64 = 31;
    let waiting = [Waiting::new(0)];
    let (manager, data) = serve(dir, &waiting, &targets(200), "1m");
    fill(dir, &waiting, &targets(200), 200 * DAYS * 24 * 60, DAYS * 24);
    drop(manager);
    age(&data);
    let mut times_ms = Vec::new();
    for _ in 0..5 {
        let began = clock::mono();
        let html = run(dir, &["report", "--format", "html", "--since", "32d"]).wait();
        times_ms.push(clock::mono().since(began).as_millis() as u64);
        assert_eq!(html.matches("class=\"strip\"").count(), 200, "every target has a strip");
    }
    eprintln!("  runs: {times_ms:?} ms");
    let median_s = percentile(&times_ms, 500) as f64 / 1e3;
    table.timing("a month of 200 targets: report as HTML, median", "s", 3.0, median_s);
}

/// Thirty days of 50 targets every 10 s, of which some fail now and then.
pub fn rehearse(dir: &Dir, table: &mut Table) {
    const RECORDS: u64 = 50 * 30 * 86_400 / 10;
    let waiting = [Waiting::new(0)];
    let (manager, data) = serve(dir, &waiting, &targets(50), "10s");
    fill(dir, &waiting, &targets(50), RECORDS, 30 * 24);
    drop(manager);
    age(&data);
    let trial = fs::read_to_string(dir.join("fleet.json")).expect("the fleet file");
    let alerts = r#"{"alerts":[{"name":"phone","run":["true"]}],"#;
    fs::write(dir.join("trial.json"), trial.replacen('{', alerts, 1)).expect("write a file");
    let began = clock::mono();
    run(dir, &["rehearse", arg(&dir.join("trial.json")), "--json", "--since", "31d"]).wait();
    let seconds = clock::mono().since(began).as_secs_f64();
    table.timing("30 days of 50 targets: rehearse", "s", 10.0, seconds);
}

/// Lets each agent send `records` results from the last `hours`, and waits until they are stored.
pub fn fill(dir: &Dir, waiting: &[Waiting], targets: &[Name], records: u64, hours: u64) {
    let mut agents: Vec<Fake> = waiting.iter().map(|agent| agent.greet(records)).collect();
    let began = Wall(clock::wall().0 - hours * HOUR_MS);
    for n in 0..records {
        for agent in &mut agents {
            let at = Wall(began.0 + n * hours * HOUR_MS / records);
            agent.result(&targets[n as usize % targets.len()], at);
            if agent.waiting() > 1 << 20 || n + 1 == records {
                agent.send();
            }
        }
    }
    until("all is stored", SCRIPT_TIMEOUT, || {
        let said = run(dir, &["audit", "--json"]).wait();
        let stored = format!("\"stored\":{records},");
        (said.matches(&stored).count() == agents.len()).then_some(())
    });
}

/// Gives each segment the time of its last record, as if it had been written then.
pub fn age(data: &Path) {
    for path in segments(data) {
        let text = fs::read(&path).expect("a segment");
        let last = text.rsplit(|b| *b == b'\n').nth(1).expect("a line");
        if let Ok(record) = Record::parse(last) {
            let at = std::time::UNIX_EPOCH + Duration::from_millis(record.at.0);
            let file = fs::File::options().write(true).open(&path);
            file.and_then(|file| file.set_modified(at)).expect("set a file's time");
        }
    }
}

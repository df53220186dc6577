//! Microbenchmarks of the per-record work: serializing, appending and parsing.

use std::path::Path;

use tcpmon::model::record::Record;
use tcpmon::model::{Epoch, Id, Wall, record};
use tcpmon::sys::clock;
use tcpmon::sys::journal::SegmentHeader;
use tcpmon::testing::{Appender, Depth, Index, NameInterner, SeqSpan};

use crate::fake;
use crate::support::{AGENT, Dir, Running, arg, name};
use crate::table::Table;

/// Records that a round of the JSON benchmarks parses or writes.
const RECORDS: u64 = 200_000;
/// Rounds of each benchmark. The fastest one counts.
const ROUNDS: usize = 5;
const MIB: f64 = 1024.0 * 1024.0;

/// Lines of records such as agents write.
fn lines(count: u64) -> String {
    let mut text = String::new();
    let names: Vec<_> = (0..1_000).map(|n| name(&format!("web-{n}.example"))).collect();
    for seq in 1..=count {
        fake::write(&mut text, &names[seq as usize % names.len()], seq);
    }
    text
}

/// The time of the fastest of [`ROUNDS`] runs of `what`, in seconds.
fn best(mut what: impl FnMut()) -> f64 {
    let round = |_| {
        let began = clock::mono();
        what();
        clock::mono().since(began).as_secs_f64()
    };
    (0..ROUNDS).map(round).fold(f64::MAX, f64::min)
}

pub fn parts(dir: &Dir, table: &mut Table) {
    json(table);
    journal(dir, table);
    start(dir, table);
}

fn json(table: &mut Table) {
    let text = lines(RECORDS);
    let mb = text.len() as f64 / 1e6;
    let parse_s = best(|| parse(&text));
    table.timing("JSON: result records parsed", "MB/s", 200.0, mb / parse_s);
    let mut out = String::with_capacity(text.len());
    let write_s = best(|| {
        out.clear();
        write(&mut out, RECORDS);
    });
    table.timing("JSON: result records written", "MB/s", 400.0, mb / write_s);
}

fn parse(text: &str) {
    let mut seen = NameInterner::default();
    for line in text.lines() {
        record::span(line.as_bytes()).expect("a good check");
        let record = Record::parse_checked(line.as_bytes(), &mut seen);
        std::hint::black_box(record.expect("a record"));
    }
}

fn write(out: &mut String, count: u64) {
    let (body, at) = (fake::answer(&name("web-7.example")), Wall(1_763_820_000_000));
    for seq in 1..=count {
        record::write_line(out, SeqSpan { first: seq, seq }, at, &body);
    }
}

fn appender(dir: &Path) -> Appender {
    let base = SegmentHeader::new(Id(1), Epoch(2), 1);
    Appender::new(dir, base, 4 << 20)
}

/// Writes records and appends them in groups, as the agent's spool does.
fn append(dir: &Path, count: u64) {
    std::fs::create_dir_all(dir).expect("make a directory");
    let mut appender = appender(dir);
    let target = name("web-7.example");
    let mut out = String::new();
    for seq in 1..=count {
        out.clear();
        fake::write(&mut out, &target, seq);
        appender.add(&out, SeqSpan { first: seq, seq }, None);
        if seq % 1_000 == 0 || seq == count {
            appender.write().expect("write");
        }
    }
    appender.sync().expect("sync");
}

fn journal(dir: &Dir, table: &mut Table) {
    let path = dir.join("spool");
    let records = (64.0 * MIB) as u64 / (lines(1_000).len() as u64 / 1_000);
    let append_s = best(|| {
        let _ = std::fs::remove_dir_all(&path);
        append(&path, records);
    });
    table.timing("journal: records appended, made durable", "/s", 1e6, records as f64 / append_s);
    let bytes = Index::open(&path, Depth::Everything).expect("a journal").0.bytes();
    let scan_s = best(|| drop(Index::open(&path, Depth::Everything).expect("a journal")));
    table.timing("journal: recovery scan", "MB/s", 500.0, bytes as f64 / 1e6 / scan_s);
}

/// How long a real agent with a full spool takes to start.
fn start(dir: &Dir, table: &mut Table) {
    let data = dir.join("full");
    let records = (63.0 * MIB) as u64 / (lines(1_000).len() as u64 / 1_000);
    append(&data.join("spool"), records);
    let args = ["--listen", "127.0.0.1:0", "--data", arg(&data)];
    let start_s = best(|| {
        let mut agent = Running::start(AGENT, &args, &dir.join("agent"));
        agent.listening(1);
    });
    table.timing("journal: an agent's start with 63 MiB in its spool", "s", 0.3, start_s);
}

//! Tests configurations with hundreds of thousands of errors. The programs must list the first few
//! and keep running, and need no memory for each entry.
//!
//! How much memory a program starts with depends on the build, the page size and the allocator. So
//! each test compares the peak after a set of texts with the peak after the same texts at ten times
//! the size.

use super::{LISTEN, memory_kib, peak_kib};
use crate::support::{Peer, Site, run, take_turn_at_high_load, verdict};

/// Size of the large texts. It is several pages of 64 KiB, but too little for a huge page.
const LARGE_BYTES: usize = 1 << 19;
const SMALL_BYTES: usize = LARGE_BYTES / 10;

/// Maximum growth in memory, as a multiple of the growth of the text. A program holds the text, and
/// its allocator may keep the buffers that it outgrew. Keeping even a reference to each entry takes
/// nine times the text or more.
const GROWTH_MAX: u64 = 5;

/// A broken configuration of any size, which repeats one entry.
struct Broken<'a> {
    start: &'a str,
    entry: &'a str,
    end: &'a str,
    /// Part of the error for a text of [`LARGE_BYTES`].
    problem: &'a str,
}

impl Broken<'_> {
    fn text(&self, bytes: usize) -> String {
        let others = format!(",{}", self.entry).repeat(bytes / (self.entry.len() + 1) - 1);
        [self.start, self.entry, &others, self.end].concat()
    }
}

/// The memory of a process after it has rejected the small texts.
struct Baseline {
    pid: u32,
    peak_kib: u64,
    code_kib: u64,
}

impl Baseline {
    fn of(pid: u32) -> Baseline {
        Baseline { pid, peak_kib: peak_kib(pid), code_kib: memory_kib(pid, "RssFile:") }
    }

    /// Asserts that the peak has grown by no more than a few times the growth of the text. Code
    /// that was paged in meanwhile does not count.
    #[track_caller]
    fn assert_little_growth(&self, case: &Broken<'_>) {
        let now = Baseline::of(self.pid);
        let code_kib = now.code_kib.saturating_sub(self.code_kib);
        let growth_kib = now.peak_kib.saturating_sub(self.peak_kib + code_kib);
        let text_kib = (LARGE_BYTES - SMALL_BYTES) as u64 / 1024;
        println!("{}: {growth_kib} KiB more for {text_kib} KiB more text", case.problem);
        assert!(growth_kib < GROWTH_MAX * text_kib, "{}: {growth_kib} KiB", case.problem);
    }
}

#[test]
#[ignore = "make suite NAME=programs"]
fn a_manager_needs_little_memory_for_a_broken_fleet_file() {
    let site = Site::new(1);
    let (_agent, at) = site.agent("attic", "127.0.0.1:0");
    site.fleet(&[("attic", at)], 1, "200ms");
    let mut manager = site.serve(&[]);
    site.grows("attic", 1);
    let nested = format!("{}0{}", "[".repeat(25), "]".repeat(25));
    let cases = [
        Broken { start: r#"{"targets":["#, entry: "7", end: "]}", problem: "listed: 262,125" },
        Broken { start: r#"{"targets":["#, entry: "{}", end: "]}", problem: "listed: 174,743" },
        Broken {
            start: r#"{"x":["#,
            entry: &nested,
            end: "]}",
            problem: r#"1:2: unknown key "x""#,
        },
        Broken { start: r#"{"x":["#, entry: "[7]", end: "]", problem: "JSON: unexpected end" },
        Broken { start: "{", entry: r#""x":7"#, end: "}", problem: "listed: 87,361" },
    ];
    for case in &cases {
        site.write_fleet(&case.text(SMALL_BYTES));
        run(&mut site.reading_command(&["reload"])).code(1);
        manager.stderr.line("not loaded");
    }
    let baseline = Baseline::of(manager.pid());
    for case in &cases {
        // Unlike `reload`, this is always read by the same thread. An allocator may keep memory for
        // each thread, up to a limit that depends on the number of cores.
        site.write_fleet(&case.text(LARGE_BYTES));
        manager.stderr.line("not loaded");
        manager.stderr.line(case.problem);
        baseline.assert_little_growth(case);
    }
    site.grows("attic", 1);
}

#[test]
#[ignore = "make suite NAME=programs"]
fn an_agent_needs_little_memory_for_a_broken_configuration() {
    // The agent has to parse each text before its link times out.
    let _turn = take_turn_at_high_load();
    let site = Site::new(1);
    let mut agent = site.agent_with("attic", &LISTEN);
    let at = agent.listening();
    let missing = r#"targets[0]: "name" is missing"#;
    let cases = [
        Broken { start: r#"{"targets":[{"x":["#, entry: "[7]", end: "]}]}", problem: missing },
        Broken { start: r#"{"targets":["#, entry: "{}", end: "]}", problem: "at most 100000" },
    ];
    let mut peer = Peer::greet(at, 1, 1);
    let mut reject = |text: &str| verdict(&peer.configure(1, 1, false, text)).unwrap_err();
    for case in &cases {
        reject(&case.text(SMALL_BYTES));
    }
    let baseline = Baseline::of(agent.pid());
    for case in &cases {
        let error = reject(&case.text(LARGE_BYTES));
        assert!(error.contains(case.problem), "{error}");
        baseline.assert_little_growth(case);
    }
}

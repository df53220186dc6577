//! Tests configurations with hundreds of thousands of errors. The programs must list the first few
//! and keep running in bounded memory.

use std::fs;

use super::{LISTEN, own_peak_kib};
use crate::support::{Peer, Site, verdict};

/// Most memory that a program needs beside its code, in KiB, for texts of [`TEXT_BYTES`].
const PEAK_KIB_MAX: u64 = 2_200;
const TEXT_BYTES: usize = 1 << 19;

/// A text with this entry again and again.
fn filled(start: &str, entry: &str, end: &str) -> String {
    let count = TEXT_BYTES / (entry.len() + 1);
    format!("{start}{}{end}", vec![entry; count].join(","))
}

#[test]
fn a_manager_needs_little_memory_for_a_broken_fleet_file() {
    let site = Site::new(1);
    let (_agent, at) = site.agent("attic", "127.0.0.1:0");
    site.fleet(&[("attic", at)], 1, "200ms");
    let mut manager = site.serve(&[]);
    site.grows("attic", 1);
    let nested = format!("{}0{}", "[".repeat(25), "]".repeat(25));
    for (text, problem) in [
        (filled(r#"{"targets":["#, "{}", "]}"), "problems that are not listed: 349,505"),
        (filled(r#"{"targets":["#, "7", "]}"), "problems that are not listed: 262,125"),
        (filled(r#"{"x":["#, &nested, "]}"), r#"1:2: unknown key "x""#),
        (filled(r#"{"x":["#, "[7]", "]"), "not valid JSON: unexpected end"),
        (filled("{", r#""x":7"#, "}"), "problems that are not listed: 87,361"),
    ] {
        fs::write(site.path("new.json"), text).unwrap();
        fs::rename(site.path("new.json"), site.path("fleet.json")).unwrap();
        manager.stderr.line(problem);
        let peak = own_peak_kib(&manager);
        assert!(peak < PEAK_KIB_MAX, "{peak} KiB for {problem}");
    }
    site.grows("attic", 1);
}

#[test]
fn an_agent_needs_little_memory_for_a_broken_configuration() {
    let site = Site::new(1);
    let mut agent = site.agent_with("attic", &LISTEN);
    let mut peer = Peer::greet(agent.listening(), 1, 1);
    for (text, problem) in [
        (filled(r#"{"targets":[{"x":["#, "[7]", "]}]}"), "targets[0]: \"name\" is missing"),
        (filled(r#"{"targets":["#, "{}", "]}"), "expected at most 100000 entries"),
    ] {
        let answer = verdict(&peer.configure(1, 1, false, &text)).unwrap_err();
        assert!(answer.contains(problem), "{answer}");
        let peak = own_peak_kib(&agent);
        assert!(peak < PEAK_KIB_MAX, "{peak} KiB for {problem}");
    }
}

//! Mutation fuzzing of the parsers.
//!
//! Bytes of sample inputs are changed, removed, repeated and moved. A parser may accept or reject
//! each input, but must never panic or read past its limit. Accepted input must survive a round
//! trip through serialization.

use std::io::{Cursor, Write};
use std::net::Ipv4Addr;
use std::path::Path;

use super::{scaled, setting};
use crate::base::json;
use crate::base::units::AddressFilter;
use crate::config::tests::cases as fleet_cases;
use crate::config::{parse_agent_config, parse_modules};
use crate::fleet::{KeyRule, parse_fleet};
use crate::link::protocol::Message;
use crate::link::protocol::encryption::CipherState;
use crate::link::protocol::handshake::read_opening;
use crate::manager::command::add;
use crate::model::record::{self, Record};
use crate::net::http::exchange::Response;
use crate::net::http::request::{self, BODY_BYTES_MAX};
use crate::sys::clock::simulated::SeededRng;
use crate::sys::files::{self, disk, simulated};
use crate::sys::journal::{Depth, Index, list_segments, walk};
use crate::sys::line_reader::{LineEnd, LineReader};

/// The default number of inputs of each kind. The 32-bit tests run in a slow emulator.
const CASES: u64 = if cfg!(target_pointer_width = "32") { 2_000 } else { 6_000 };

/// Returns the example messages and records from the protocol's documentation and transcripts.
fn protocol_lines() -> Vec<Vec<u8>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut text = std::fs::read_to_string(root.join("docs/inside/protocol.md")).unwrap();
    for name in ["transcripts.txt", "original.jsonl", "compact.jsonl", "handshake.txt"] {
        text += &std::fs::read_to_string(root.join("tests/data/protocol").join(name)).unwrap();
    }
    let bare = |line: &str| line.trim_start_matches(|c: char| "MA: ".contains(c)).to_string();
    let lines = text.lines().map(bare).filter(|line| line.starts_with('{'));
    lines.map(String::into_bytes).collect()
}

/// Returns a random input from `golden`, with a few mutations.
fn mutated(dice: &mut SeededRng, golden: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = dice.one_of(golden).clone();
    for _ in 0..1 + dice.below(4) {
        let len = bytes.len() as u64;
        let at = dice.below(len + 1) as usize;
        let within = at.min(bytes.len().saturating_sub(1));
        match dice.below(8) {
            0 if len > 0 => bytes[within] ^= 1 << dice.below(8),
            1 if len > 0 => bytes[within] = dice.next_u64() as u8,
            2 => bytes.truncate(at),
            3 => bytes.insert(at, *dice.one_of(b"\"\\{}[]:,0123456789-.eE\n\r\t \x00\x1b\xff\xc3")),
            4 => {
                let end = (at + dice.below(20) as usize).min(bytes.len());
                let part = bytes[at.min(end)..end].to_vec();
                bytes.splice(at..at, part);
            }
            5 => {
                let end = (at + dice.below(20) as usize).min(bytes.len());
                bytes.drain(at.min(end)..end);
            }
            6 => {
                let other = dice.one_of(golden);
                let from = dice.below(other.len() as u64 + 1) as usize;
                bytes.truncate(at);
                bytes.extend_from_slice(&other[from..]);
            }
            _ => {
                let digits = ["0", "18446744073709551615", "18446744073709551616", "-1", "1e999"];
                let digits = dice.one_of(&digits).as_bytes();
                bytes.splice(at..at, digits.iter().copied());
            }
        }
    }
    bytes.truncate(200_000);
    bytes
}

/// Calls `check` with many inputs made from `golden`. If it panics, the seed and input are shown.
pub fn fuzz(what: &str, golden: &[Vec<u8>], mut check: impl FnMut(&[u8])) {
    assert!(!golden.is_empty(), "{what}: no sample inputs");
    let seed = setting("TCPMON_SEED", 1);
    let cases = scaled(CASES, 5_000_000);
    let mut dice = SeededRng::new(seed);
    for case in 0..cases {
        let input = mutated(&mut dice, golden);
        let done = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| check(&input)));
        if done.is_err() {
            let shown = String::from_utf8_lossy(&input).into_owned();
            panic!("{what}, seed {seed}, case {case}: {shown:?}");
        }
    }
}

#[test]
fn parsing_json_never_panics() {
    let mut golden = protocol_lines();
    golden.extend(json::tests::cases().into_iter().map(|(_, text, _)| text));
    fuzz("json", &golden, |input| {
        let _ = json::parse(input);
    });
}

#[test]
fn accepted_records_and_messages_read_back_as_written() {
    fuzz("records", &protocol_lines(), |input| {
        // Fix the checksum, so that the parser examines the rest too.
        let end = input.iter().rposition(|b| *b == b',').unwrap_or(0);
        let mut sealed = String::from_utf8_lossy(&input[..end]).replace('\n', " ") + "}";
        record::add_checksum(&mut sealed, 0);
        if let Ok(record) = Record::parse(sealed.as_bytes()) {
            let mut line = String::new();
            record.write(&mut line);
            let again = Record::parse(line.as_bytes()).expect(&line);
            let mut twice = String::new();
            again.write(&mut twice);
            assert_eq!(twice, line);
            assert_eq!(record::span(line.as_bytes()), Ok(record.span()), "{line}");
        }
        if let Ok(message) = Message::parse(input) {
            let line = message.line();
            assert_eq!(Message::parse(line.trim_end().as_bytes()), Ok(message), "{line}");
        }
        let _ = read_opening(input);
    });
}

#[test]
fn line_readers_keep_their_limit_and_lose_no_line() {
    const MAX: usize = 64;
    let golden = protocol_lines();
    fuzz("lines", &golden, |input| {
        let mut reader = LineReader::new(Cursor::new(input), MAX);
        let mut read = Vec::new();
        while let Ok(LineEnd::Complete) = reader.read_line() {
            assert!(reader.line().len() < MAX);
            read.extend_from_slice(reader.line());
            read.push(b'\n');
        }
        assert!(input.starts_with(&read));
        // The reader stops only at the end, or at a line that is too long.
        let rest = &input[read.len()..];
        let newline = rest.iter().position(|b| *b == b'\n').map_or(rest.len(), |at| at + 1);
        assert!(newline > MAX || !rest[..newline].ends_with(b"\n"));
    });
}

#[test]
fn only_unchanged_sealed_lines_open() {
    let mut sealer = CipherState::new([7; 32]);
    let mut sealed = Vec::new();
    sealer.seal(b"{\"msg\":\"beat\",\"at\":1763820000000}", &mut sealed);
    sealed.pop();
    fuzz("seals", &[sealed.clone()], |input| {
        let mut plain = Vec::new();
        let opened = CipherState::new([7; 32]).open(input, &mut plain);
        assert_eq!(opened.is_ok(), input == sealed);
    });
}

#[test]
fn fleet_files_are_accepted_or_their_problems_are_listed() {
    let files =
        ["good.txt", "bad-whole.txt", "bad-agents.txt", "bad-targets.txt", "bad-alerts.txt"];
    let cases = files.into_iter().flat_map(fleet_cases);
    let golden: Vec<Vec<u8>> = cases.map(|(_, text, _)| text.into_bytes()).collect();
    fuzz("fleet files", &golden, |input| {
        match parse_fleet(input, KeyRule::Waived) {
            Ok(fleet) => {
                let text = fleet.to_json();
                let again = parse_fleet(text.as_bytes(), KeyRule::Waived);
                assert_eq!(again.as_ref().map(|fleet| fleet.to_json()), Ok(text));
            }
            Err(problems) => assert!(!problems.is_empty()),
        }
        let _ = parse_agent_config(input, &AddressFilter::default());
    });
}

#[test]
fn every_number_in_a_damaged_journal_is_accounted_for() {
    let mut segment = String::new();
    let base = "{\"base\":\"000000000000000e\",\"agent\":\"0000000000000001\",\"order\":1,\"last\":0,\"stored\":0,\"summarised\":0,\"dropped\":0}";
    segment.push_str(base);
    record::add_checksum(&mut segment, 0);
    for seq in 1..=12 {
        let at = segment.len();
        segment.push_str(&format!(
            "{{\"seq\":{seq},\"at\":1,\"event\":\"ended\",\"target\":\"web\"}}"
        ));
        record::add_checksum(&mut segment, at);
    }
    let golden = [segment.into_bytes()];
    let _disk = simulated::start();
    let dir = Path::new("/journal");
    files::ensure_dir(dir).unwrap();
    let path = dir.join("00000001-000000000000000e-00000000000000000001.jsonl");
    fuzz("journals", &golden, |input| {
        disk::create(&path).unwrap().write_all(input).unwrap();
        let (index, _) = Index::open(dir, Depth::Everything).unwrap();
        let names = list_segments(dir).unwrap();
        let mut numbers = 0;
        let walked = walk(dir, &names, |found| {
            use crate::sys::journal::Item::{Hole, Line};
            if let Line(span, _) | Hole(span) = found {
                numbers += u128::from(span.count());
            }
        });
        let walked = walked.unwrap();
        assert_eq!(numbers, u128::from(walked.next - 1));
        if let Some(epoch) = index.epochs().next() {
            assert_eq!(epoch.last(), walked.next - 1);
        }
    });
}

#[test]
fn accepted_requests_have_a_path_and_a_short_body() {
    let golden: Vec<Vec<u8>> = [
        "GET /?q=a%20b&state=down&by=day HTTP/1.1\r\nHost: localhost:80\r\nAccept: */*\r\n\r\n",
        "HEAD http://h/probe?target=[::1]:22&module=ssh HTTP/1.1\r\nHost: h\r\nConnection: close\r\nIf-None-Match: \"x\"\r\n\r\n",
        "POST / HTTP/1.1\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n2;a\r\n{}\r\n0\r\n\r\n",
        "GET /target/web HTTP/1.0\nAuthorization: Basic YTpi\n\n",
    ]
    .map(|text| text.as_bytes().to_vec())
    .into();
    fuzz("requests", &golden, |input| {
        if let Ok(request) = request::tests::read(&mut &*input, Ipv4Addr::LOCALHOST.into()) {
            assert!(request.path.starts_with('/') && request.body.len() <= BODY_BYTES_MAX);
        }
    });
}

/// Returns the status and body of a response that arrives in pieces of `piece_len` bytes.
fn read_response(input: &[u8], piece_len: usize) -> Option<(u16, Vec<u8>)> {
    let source = std::io::BufReader::with_capacity(piece_len, input);
    let mut response = Response::read(source, "GET").ok()?;
    response.read_headers().ok()?;
    let mut body = Vec::new();
    response.body().ok()?.read_to_end(&mut body, input.len()).ok()?;
    Some((response.status, body))
}

#[test]
fn a_response_means_the_same_however_it_is_split() {
    let golden: Vec<Vec<u8>> = [
        "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nA: b,\r\n\tc\r\n\r\nhello",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 502\nServer: x\n\nuntil the end",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;x\r\nhe\r\n3\r\nllo\r\n0\r\nT: 1\r\n\r\n",
    ]
    .map(|text| text.as_bytes().to_vec())
    .into();
    fuzz("responses", &golden, |input| {
        let whole = read_response(input, 4096);
        assert_eq!(read_response(input, 1), whole);
        assert_eq!(read_response(input, 7), whole);
    });
}

#[test]
fn any_location_leads_to_a_valid_request_or_to_none() {
    let golden: Vec<Vec<u8>> =
        ["https://me:pw@[::1]:8443/a/../b?c#d", "../é x/./;p?q", "//h.example:81"]
            .map(|text| text.as_bytes().to_vec())
            .into();
    let base: crate::base::units::HttpUrl = "http://h/a/b?c".parse().unwrap();
    fuzz("locations", &golden, |input| {
        if let Ok(url) = base.join(input) {
            assert!(url.target.starts_with('/'), "{url}");
            assert!(url.to_string().bytes().all(|byte| byte.is_ascii_graphic()), "{url}");
        }
    });
}

#[test]
fn accepted_target_lists_make_valid_fleet_files() {
    let golden: Vec<Vec<u8>> = [
        "web w.example:80 # http\n\ndb=10.0.0.7:5432\n[::1]:22\n",
        r#"{"modules":[{"name":"ssh","script":"ssh","timeout":"5s","family":"4"},{"name":"shut","want":"closed"}]}"#,
    ]
    .map(|text| text.as_bytes().to_vec())
    .into();
    fuzz("lists", &golden, |input| {
        if let Ok(text) = add::tried(&String::from_utf8_lossy(input)) {
            assert!(parse_fleet(text.as_bytes(), KeyRule::Waived).is_ok(), "{text}");
        }
        if let Err(problems) = parse_modules(input) {
            assert!(!problems.is_empty());
        }
    });
}

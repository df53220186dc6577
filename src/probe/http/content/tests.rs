//! Tests the examination of bodies, which arrive in small pieces.

use std::io::{BufReader, Read};

use super::*;
use crate::probe::http::tests::{check_of, target};
use crate::sys::clock::simulated::SeededRng;

/// Returns `up`, or the kind of failure and its text.
fn outcome_of(options: &str, response: impl BufRead) -> String {
    let target = target("h:80", "", options);
    let mut response = Response::read(response, "GET").unwrap();
    response.read_headers().unwrap();
    match examine(check_of(&target), &mut response) {
        Ok(()) => "up".to_string(),
        Err(ContentError::Unmet(failure)) => format!("{}: {}", failure.why, failure.text),
        Err(ContentError::Read(error)) => format!("{error:?}"),
    }
}

fn outcome(options: &str, header: &str, body: &[u8]) -> String {
    let response = [format!("HTTP/1.1 200 OK\r\n{header}\r\n\r\n").as_bytes(), body].concat();
    outcome_of(options, BufReader::with_capacity(3, &response[..]))
}

#[test]
fn text_is_searched_in_the_character_set_of_the_page() {
    let latin1 = "Content-Type: text/html; Charset=\"ISO-8859-1\"";
    let utf8 = "Content-Type: text/html;charset=utf-8";
    let koi8 = "Content-Type: text/html; charset=KOI8-R";
    let price = r#""body": "für 5 €""#;
    let no_error = r#""body_absent": "Störung""#;
    let unreadable = "unsupported: can't check the body: its character set is koi8-r";
    for (options, header, body, expected) in [
        (price, utf8, "nur für 5 €".as_bytes(), "up"),
        (price, latin1, b"f\xfcr 5 \x80", "up"),
        (price, latin1, "für 5 €".as_bytes(), "up"),
        (price, "A: b", b"f\xfcr 5 \x80", "up"),
        (price, utf8, b"f\xfcr 5 \x80", "mismatch: body: \"für 5 €\" not found in 7 bytes"),
        (price, koi8, b"f\xfcr 5 \x80", unreadable),
        (price, "A: b", b"<html><meta charset='koi8-r'>", unreadable),
        (r#""body": "OK""#, koi8, b"\xf0 OK", "up"),
        (r#""body": "OK""#, "A: OK", b"", "mismatch: body: \"OK\" not found in 0 bytes"),
        (no_error, latin1, b"fine", "up"),
        (no_error, latin1, b"St\xf6rung", "mismatch: body: found \"Störung\""),
        (no_error, koi8, b"fine", unreadable),
        (no_error, "Content-Length: 9", b"fine", "Truncated"),
        (r#""body": "a", "body_absent": "z""#, utf8, b"abcdefz", "mismatch: body: found \"z\""),
        (
            no_error,
            "Content-Encoding: gzip",
            b"\x1f\x8b",
            "unsupported: can't check the body: it is compressed with gzip",
        ),
        (
            price,
            "A: b",
            b"\xff\xfef\0",
            "unsupported: can't check the body: its character set is utf-16",
        ),
    ] {
        assert_eq!(outcome(options, header, body), expected, "{options} {header} {body:?}");
    }
}

#[test]
fn json_failures_name_the_field_and_hide_secrets() {
    let options =
        r#""json": {"state": "grün", "db.up": true}, "headers": {"X-Key": "key=hunter2"}"#;
    let deep = "[".repeat(100) + &"]".repeat(100);
    for (body, expected) in [
        (r#"{"db": {"up": true}, "state": "grün"}"#.as_bytes(), "up"),
        ("\u{feff}{\"db.up\": true, \"state\": \"grün\"}".as_bytes(), "up"),
        (b"{\"db.up\": true, \"state\": \"gr\xfcn\"}", "up"),
        (br#"{"state": "rot"}"#, r#"mismatch: json: state is "rot", expected "grün""#),
        (br#"{"state": "bad hunter2"}"#, r#"mismatch: json: state is "bad ***", expected "grün""#),
        (r#"{"state": "grün"}"#.as_bytes(), "mismatch: json: db.up is missing, expected true"),
        (b"<html>", "mismatch: json: the body is not JSON"),
        (b"", "mismatch: json: the body is not JSON"),
        (deep.as_bytes(), "unsupported: can't check the body: its JSON is nested deeper than 32"),
    ] {
        assert_eq!(outcome(options, "Content-Type: text/json; charset=latin1", body), expected);
    }
}

#[test]
fn a_body_is_read_only_up_to_its_limit() {
    let json = r#""json": {"a": 1}"#;
    let too_large = "unsupported: can't check the body: it is larger than";
    for (options, padding, expected) in [
        (json, JSON_BYTES_MAX - 7, "up".to_string()),
        (json, JSON_BYTES_MAX - 6, format!("{too_large} 1MiB")),
        (r#""body": "}""#, SEARCHED_BYTES_MAX - 7, "up".to_string()),
        (r#""body_absent": "x""#, SEARCHED_BYTES_MAX - 6, format!("{too_large} 16MiB")),
    ] {
        let padding = std::io::repeat(b' ').take(padding as u64);
        let response = b"HTTP/1.1 200\n\n".chain(padding).chain(&br#"{"a":1}"#[..]);
        assert_eq!(outcome_of(options, BufReader::new(response)), expected, "{options}");
    }

    let endless = b"HTTP/1.1 200\n\nready".chain(std::io::repeat(b' '));
    assert_eq!(outcome_of(r#""body": "ready""#, BufReader::new(endless)), "up");
}

#[test]
fn a_stream_search_agrees_with_a_simple_one() {
    let mut rng = SeededRng::new(72);
    for _ in 0..2_000 {
        let pattern: Vec<u8> = (0..=rng.below(6)).map(|_| *rng.one_of(b"ab")).collect();
        let text: Vec<u8> = (0..rng.below(30)).map(|_| *rng.one_of(b"ab")).collect();
        let mut search = StreamSearch::new(pattern.clone());
        for piece in text.chunks(1 + rng.below(5) as usize) {
            search.feed(piece);
        }
        let expected = text.windows(pattern.len()).any(|window| window == pattern);
        assert_eq!(search.is_found(), expected, "{pattern:?} in {text:?}");
    }
}

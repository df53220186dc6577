//! Tests the examination of bodies, which arrive in small pieces.

use std::io::{BufReader, Read};

use super::*;
use crate::net::http::exchange::Response;
use crate::probe::http::tests::{check_of, target};
use crate::sys::clock::simulated::SeededRng;

/// Returns `up`, or the kind of failure and its text.
fn outcome_of(options: &str, response: impl BufRead) -> String {
    let target = target("h:80", "", options);
    let mut response = Response::read(response, "GET").unwrap();
    response.read_headers().unwrap();
    let headers = response.headers.clone();
    let mut body = response.body().unwrap();
    match examine(check_of(&target), &headers, &mut body, &Allowance::of_test()) {
        Ok(()) => "up".to_string(),
        Err(ContentError::Unmet(failure)) => format!("{}: {}", failure.why, failure.text),
        Err(ContentError::Read(error)) => format!("{error:?}"),
        Err(ContentError::NoRoom(text)) => text,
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
    let unreadable =
        "unsupported: can't check the body: its character set is neither UTF-8 nor Latin-1";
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
        (price, "A: b", b"\xff\xfef\0", unreadable),
        (
            price,
            "A: b",
            b"<meta charset=latin1>f\xfcr",
            "mismatch: body: \"für 5 €\" not found in 24 bytes",
        ),
        (r#""body": "Да""#, "A: b", b"\xc4\xe0", unreadable),
    ] {
        assert_eq!(outcome(options, header, body), expected, "{options} {header} {body:?}");
    }
}

#[test]
fn text_in_html_also_matches_as_a_reader_sees_it() {
    let html = "Content-Type: text/html; charset=utf-8";
    let latin1 = "Content-Type: Text/HTML; charset=iso-8859-1";
    for (text, header, body, is_found) in [
        ("Miller & Sons", html, &b"<h1>Miller &amp; Sons</h1>"[..], true),
        ("Miller &amp; Sons", html, b"Miller &amp; Sons", true),
        ("Can't connect", html, b"Can&#039;t connect", true),
        ("'a' <'b'>", html, b"&#x27;a&#X27; &lt;&apos;b'&GT;", true),
        ("10 kg of \"Gold\"", html, b"10&nbsp;kg&#160;of\xc2\xa0&#x22;Gold&quot;", true),
        ("10\u{a0}kg", html, b"10&nbsp;kg", true),
        ("5 € – it’s §1", html, b"5 &#8364; &#x2013; it&#146;s \xc2\xa71", true),
        ("Müller & Söhne", latin1, b"M\xfcller &amp;\xa0S&#246;hne", true),
        ("R&D <b> Q&", html, b"R&D &lt;b&gt; Q&</p>", true),
        ("&<", html, b"&&lt;", true),
        ("a & b", "Content-Type: application/xhtml+xml", b"a &amp; b", true),
        ("a & b", "Content-Type: application/json", b"a &amp; b", false),
        ("a & b", "Content-Type: text/plain", b"a &amp; b", false),
        ("Miller & Daughters", html, b"Miller &amp; Sons", false),
        ("<b>", html, b"&amp;lt;b&amp;gt;", false),
        ("ab", html, b"a&#;b a&#99999999999;b a&#xd800;b a&copy;b", false),
        (
            "Öl für ¡5 €! ÿ×ß",
            html,
            b"&Ouml;l f&uuml;r &iexcl;5 &euro;&excl; &yuml;&times;&szlig;",
            true,
        ),
        ("„a“ – b… Ÿ™", latin1, b"&bdquo;a&ldquo; &ndash; b&hellip; &Yuml;&trade;", true),
        ("öl", html, b"&Ouml;l", false),
        ("Öffnungszeiten", html, "Öff\u{ad}nungs&shy;zeiten".as_bytes(), true),
        ("not  found\nhere", html, b"not\r\n\t found &nbsp; here", true),
        ("5 € !", html, "5\u{202f}€&thinsp;!".as_bytes(), true),
        ("a b", html, b"\xe2a\n\nb", true),
        ("not found", html, b"notfound", false),
        ("notfound", html, b"not\nfound", false),
        ("not found", "Content-Type: text/plain", b"not\nfound", false),
    ] {
        for (key, is_up) in [("body", is_found), ("body_absent", !is_found)] {
            let options = format!(r#""{key}": {}"#, crate::base::json::quote(text));
            let found = outcome(&options, header, body);
            assert!(found.starts_with(if is_up { "up" } else { "mismatch" }), "{options}: {found}");
        }
    }
}

#[test]
fn ascii_is_decided_in_every_character_set_that_preserves_it() {
    let page = b"<p>\xce\xf8\xe8\xe1\xea\xe0 error</p>";
    let data = b"{\"name\": \"\xce\xf8\", \"ok\": true}";
    for (options, body, expected) in [
        (r#""body": "basket""#, &page[..], "mismatch"),
        (r#""body_absent": "basket""#, page, "up"),
        (r#""body": "Корзина""#, page, "unsupported"),
        (r#""body": "basket", "body_absent": "Сбой""#, page, "mismatch"),
        (r#""body": "error", "body_absent": "Сбой""#, page, "unsupported"),
        (r#""json": {"ok": true}"#, page, "mismatch"),
        (r#""json": {"ok": true}"#, data, "up"),
        (r#""json": {"name": "Ош"}"#, data, "unsupported"),
        (r#""json": {"name": "Ош", "ok": false}"#, data, "mismatch"),
        (r#""json_tests": {"name": {"not": "Ош"}}"#, data, "unsupported"),
        (r#""json": {"ok": true}"#, b"{\"name\": \"\x95\x5c\", \"ok\": true}", "unsupported"),
    ] {
        for name in ["ISO-8859-15", "windows-1251", "GB2312", "Shift_JIS", "euc-kr", "big5"] {
            for header in ["Content-Type: text/html; charset=", "Content-Encoding: "] {
                let found = outcome(options, &format!("{header}{name}"), body);
                assert!(found.starts_with(expected), "{options} {header}{name}: {found}");
            }
        }
    }

    for (header, body, expected) in [
        ("Content-Type: text/html; charset=utf-16le", &b"O\0K\0"[..], "unsupported"),
        ("Content-Type: text/html; charset=IBM037", b"\xd6\xd2", "unsupported"),
        ("Content-Type: text/html; charset=iso-8859-15", b"\xff\xfeO\0K\0", "unsupported"),
        ("A: b", b"<?xml version='1.0' encoding='utf-16'?>", "mismatch"),
        ("Content-Encoding: Binary", b"OK", "up"),
        ("Content-Encoding: none", b"", "mismatch"),
        ("Content-Encoding: utf-8, br", b"", "unsupported"),
        ("Content-Encoding: x-gzip", b"", "unsupported"),
    ] {
        let found = outcome(r#""body": "OK""#, header, body);
        assert!(found.starts_with(expected), "{header}: {found}");
    }
}

#[test]
fn text_is_not_taken_for_absent_from_a_page_in_an_undeclared_character_set() {
    let windows_1251 = b"<p>\xd1\xe1\xee\xe9</p>";
    let after_long_head = [&[b' '; 2 * DECLARATION_BYTES_MAX][..], windows_1251].concat();
    for (text, header, body, expected) in [
        ("Сбой", "A: b", &windows_1251[..], "unsupported"),
        ("Сбой", "A: b", &after_long_head, "unsupported"),
        ("Сбой", "A: b", "<p>Всё хорошо 😀</p>".as_bytes(), "up"),
        ("Сбой", "A: b", &["Сбой".as_bytes(), b"\xff"].concat(), "mismatch"),
        ("Сбой", "Content-Type: text/html; charset=utf-8", b"stray \xff byte", "up"),
        ("Störung", "A: b", b"sch\xf6n", "up"),
        ("error", "A: b", windows_1251, "up"),
        ("Да", "A: b", b"\xc4\xe0", "unsupported"),
        ("error", "A: b", b"\xff\xfee\0r\0r\0o\0r\0", "unsupported"),
        ("error", "Content-Type: text/plain; charset=UTF-16BE", b"\0e\0r\0r\0o\0r", "unsupported"),
        (
            "error",
            "Content-Type: text/plain; charset=IBM037",
            b"\x85\x99\x99\x96\x99",
            "unsupported",
        ),
    ] {
        let found = outcome(&format!(r#""body_absent": "{text}""#), header, body);
        assert!(found.starts_with(expected), "{text} in {body:?}: {found}");
    }
}

#[test]
fn a_failed_json_test_names_the_field_and_the_test() {
    let options = r#""json_tests": {"n": {"min": 1, "max": 9}, "l": {"min_length": 2}, "e": {"exists": false}}"#;
    for (body, expected) in [
        (r#"{"n": 9, "l": "ab"}"#, "up"),
        (r#"{"n": 10}"#, "mismatch: json: n is 10, expected a number of at most 9"),
        (r#"{"n": "n/a"}"#, "mismatch: json: n is \"n/a\", expected a number of at least 1"),
        (r#"{"n": 1}"#, "mismatch: json: l is missing, expected a length of at least 2"),
        (
            r#"{"n": 1, "l": [0]}"#,
            "mismatch: json: l is a list of 1 item, expected a length of at least 2",
        ),
        (
            r#"{"n": 1, "l": "ab", "e": null}"#,
            "mismatch: json: e is null, expected it to be missing",
        ),
    ] {
        assert_eq!(outcome(options, "A: b", body.as_bytes()), expected);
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

//! Tests of the values and errors that the reader returns.

use super::*;
use crate::base::json::parse;

fn error_of(text: &[u8]) -> (usize, String) {
    let error = parse(text).unwrap_err();
    (error.at, error.to_string())
}

#[test]
fn an_error_has_a_reason_and_a_position() {
    for (text, at, expected) in [
        ("", 0, "unexpected end"),
        ("  ", 2, "unexpected end"),
        ("?", 0, "expected a value"),
        ("[1,2", 4, "unexpected end"),
        ("[1 2]", 3, "expected ',' or ']'"),
        ("[1, ]", 4, "trailing comma"),
        ("[,1]", 1, "expected a value"),
        ("{\"a\" 1}", 5, "expected ':'"),
        ("{\"a\":1 \"b\":2}", 7, "expected ',' or '}'"),
        ("{\"a\":1,}", 7, "trailing comma"),
        ("{a:1}", 1, "expected a key in quotes"),
        ("{\"a\":}", 5, "expected a value"),
        ("[tru]", 1, "expected a value"),
        ("NaN", 0, "expected a value"),
        (" 1 x", 3, "text after the value"),
        ("[01]", 1, "not a number"),
        ("[-01]", 1, "not a number"),
        ("[-]", 1, "not a number"),
        ("[1.]", 1, "not a number"),
        ("[1e+]", 1, "not a number"),
        ("[\"ab", 1, "unterminated string"),
        ("[\"ab\\", 4, "unterminated string"),
        ("\"a\tb\"", 2, "control character in string"),
        ("\"a\\x\"", 2, "unknown escape in string"),
        ("\"a\\u12g4\"", 2, "expected four hex digits after \\u"),
        ("\u{feff}1", 0, "byte order mark"),
    ] {
        assert_eq!(error_of(text.as_bytes()), (at, expected.to_string()), "{text:?}");
    }
}

#[test]
fn an_error_has_the_position_of_invalid_utf8() {
    for (text, at) in [
        (&b"\xff"[..], 0),
        (b"1 \xff", 2),
        (b"[1\xff]", 2),
        (b"\"ab\xed\xa0\x80\"", 3),
        (b"\"ab\\\xff\"", 4),
        (b"{\"\xc3\":1}", 2),
    ] {
        assert_eq!(
            error_of(text),
            (at, "invalid UTF-8: save the file as UTF-8".to_string()),
            "{}",
            text.escape_ascii()
        );
    }
}

#[test]
fn only_strings_with_escapes_are_copied() {
    let strings = |text: &'static str| Reader::new(text, 0).string().unwrap();
    assert!(matches!(strings("\"水 plain\""), Cow::Borrowed("水 plain")));
    let escaped = strings(r#""\"\\\/\b\f\n\r\t\u00e9\ud83d\ude00\u0000.""#);
    assert!(matches!(escaped, Cow::Owned(_)));
    assert_eq!(escaped, "\"\\/\u{8}\u{c}\n\r\té😀\0.");
}

#[test]
fn surrogates_are_paired_only_within_their_ranges() {
    for (text, expected) in [
        (r#""\ud800\udc00""#, "\u{10000}"),
        (r#""\ud800\udfff""#, "\u{103ff}"),
        (r#""\udbff\udc00""#, "\u{10fc00}"),
        (r#""\udbff\udfff""#, "\u{10ffff}"),
        (r#""\ud7ff\ue000""#, "\u{d7ff}\u{e000}"),
        (r#""\udbff\udbff""#, "\u{fffd}\u{fffd}"),
        (r#""\udbff\ue000""#, "\u{fffd}\u{e000}"),
        (r#""\udc00\udc00""#, "\u{fffd}\u{fffd}"),
    ] {
        assert_eq!(Reader::new(text, 0).string().unwrap(), expected);
    }
}

#[test]
fn nesting_is_limited_and_closed_lists_do_not_count() {
    let nested = |n: usize| format!("[{}{}, {{}}, [[]]]", "[".repeat(n - 1), "]".repeat(n - 1));
    let ok = nested(DEPTH_MAX);
    assert!(Reader::new(&ok, 0).skip().is_ok());
    assert_eq!(
        error_of(nested(DEPTH_MAX + 1).as_bytes()),
        (DEPTH_MAX, "nested deeper than 32".to_string())
    );
}

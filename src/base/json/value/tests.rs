//! Tests of value accessors with matching and mismatched types.

use super::*;

#[test]
fn accessors_return_a_value_only_for_their_type() {
    let text = br#"{"n":7,"s":"x","b":true,"l":[1,2],"o":{"k":null},"n":8}"#;
    let value = parse(text).unwrap();
    let get = |key| value.get(key).unwrap();
    assert_eq!(get("n").u64(), Some(8), "the last of duplicates");
    assert_eq!(value.object().unwrap()[0].value.u64(), Some(7));
    assert_eq!((get("s").str().as_deref(), get("s").u64()), (Some("x"), None));
    assert_eq!((get("b").bool(), get("n").bool()), (Some(true), None));
    assert_eq!(get("l").array().unwrap()[1].u64(), Some(2));
    assert_eq!((get("n").str(), get("o").array().is_none()), (None, true));
    assert_eq!(get("o").get("k").unwrap().kind(), Kind::Null);
    assert_eq!((value.get("none"), get("l").get("k")), (None, None));
}

#[test]
fn numbers_that_do_not_fit_a_type_are_none() {
    for (text, whole) in [
        ("7", Some(7)),
        ("0", Some(0)),
        ("18446744073709551615", Some(u64::MAX)),
        ("18446744073709551616", None),
        ("-1", None),
        ("-0", None),
        ("7.0", None),
        ("1e3", None),
    ] {
        assert_eq!(parse(text.as_bytes()).unwrap().u64(), whole, "{text}");
    }
}

#[test]
fn values_and_keys_have_their_offset_in_the_text() {
    let value = parse(b" {\"a\": [10,  null], \"b\": \"x\"}").unwrap();
    let members = value.object().unwrap();
    let items = members[0].value.array().unwrap();
    assert_eq!((value.at, members[0].at, members[0].value.at), (1, 2, 7));
    assert_eq!((items[0].at, items[1].at), (8, 13));
    assert_eq!((members[1].at, members[1].value.at), (20, 25));
}

#[test]
fn brief_describes_a_value_in_at_most_40_characters() {
    let x = |n: usize| "x".repeat(n);
    for (text, expected) in [
        ("10", "10".to_string()),
        ("-1.5e3", "-1.5e3".to_string()),
        ("true", "true".to_string()),
        ("null", "null".to_string()),
        ("[1]", "a list".to_string()),
        ("{}", "an object".to_string()),
        ("\"abc\"", "\"abc\"".to_string()),
        (r#""a\"b\\c""#, r#""a"b\c""#.to_string()),
        (r#""\u001b[2J\u202e""#, r#""\x1b[2J\u{202e}""#.to_string()),
        (&format!("\"{}\"", x(38)), format!("\"{}\"", x(38))),
        (&format!("\"{}\"", x(39)), format!("\"{}…\"", x(37))),
        (&format!("\"{}\\n\"", x(36)), format!("\"{}\\…\"", x(36))),
        (&format!("\"{}\"", "水".repeat(99)), format!("\"{}…\"", "水".repeat(37))),
        (r#""https://u:p/w@h:8/key?a=b""#, r#""https://…@h:8/…""#.to_string()),
        (r#""https://h/""#, r#""https://h/""#.to_string()),
        (&"1".repeat(40), "1".repeat(40)),
        (&"1".repeat(41), format!("{}…", "1".repeat(39))),
    ] {
        let brief = parse(text.as_bytes()).unwrap().brief();
        assert_eq!(brief, expected, "{text}");
        assert!(brief.chars().count() <= BRIEF_LEN_MAX);
    }
}

#[test]
fn quoted_text_shows_invisible_characters_and_keeps_visible_ones() {
    assert_eq!(brief_text("a\u{200b} \u{a0}\u{ad}", ""), r"a\u{200b} \u{00a0}\u{00ad}");
    assert_eq!(brief_text("Küche 台所", ""), "Küche 台所");
}

#[test]
fn a_quoted_url_hides_a_password_that_contains_an_at_sign() {
    assert_eq!(brief_text("http://me:a@b@host/c@d", ""), "http://…@host/…");
    assert_eq!(brief_text("db=me:a@b@host:5432", ""), "…@host:5432");
    assert_eq!(brief_text("me@example.org", ""), "me@example.org");
}

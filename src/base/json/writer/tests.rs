//! Tests of serializing objects, arrays, strings and numbers.

use super::*;

#[test]
fn objects_and_arrays_are_compact_and_in_order() {
    let mut out = "before ".to_string();
    object(&mut out, |o| {
        o.str("s", "x").u64("u", u64::MAX).f64("f", 0.5);
        o.field("t", &true).field("n", &false).raw("0", "null");
        o.object("o", |_| {}).raw("r", "{\"k\":1}");
        array(o.key("a"), ["y", "z"], string);
        array(o.key("e"), [], string);
    });
    assert_eq!(
        out,
        concat!(
            r#"before {"s":"x","u":18446744073709551615,"f":0.5,"t":true,"n":false,"0":null,"#,
            r#""o":{},"r":{"k":1},"a":["y","z"],"e":[]}"#
        )
    );
}

#[test]
fn only_characters_that_need_it_are_escaped() {
    for (text, expected) in [
        ("", r#""""#),
        ("plain", r#""plain""#),
        ("\"", r#""\"""#),
        ("a\\b/c", r#""a\\b/c""#),
        ("\n\r\t", r#""\n\r\t""#),
        ("\0\u{8}\u{c}\u{1b}\u{1f} ", r#""\u0000\u0008\u000c\u001b\u001f ""#),
        ("é水😀\u{a0}", "\"é水😀\u{a0}\""),
        (
            "\u{7f}\u{9b}\u{61c}\u{200e}\u{200f}\u{202a}\u{202e}\u{2066}\u{2069}",
            r#""\u007f\u009b\u061c\u200e\u200f\u202a\u202e\u2066\u2069""#,
        ),
    ] {
        let mut out = String::new();
        string(&mut out, text);
        assert_eq!(out, expected);
    }
}

#[test]
fn keys_are_escaped_too() {
    let mut out = String::new();
    object(&mut out, |o| {
        o.u64("a\"\n", 1);
    });
    assert_eq!(out, r#"{"a\"\n":1}"#);
}

#[test]
fn floats_read_back_as_the_same_number() {
    for (value, expected) in [
        (0.0, "0"),
        (-0.0, "-0"),
        (1.0, "1"),
        (0.1, "0.1"),
        (-2.5, "-2.5"),
        (1e-5, "0.00001"),
        (1e-6, "1e-6"),
        (1e15, "1000000000000000"),
        (1e16, "1e16"),
        (f64::MAX, "1.7976931348623157e308"),
        (5e-324, "5e-324"),
        (f64::NAN, "null"),
        (f64::INFINITY, "null"),
        (f64::NEG_INFINITY, "null"),
    ] {
        let mut out = String::new();
        push_f64(&mut out, value);
        assert_eq!(out, expected);
        let read = out.parse().ok().map(f64::to_bits);
        assert_eq!(read, Some(value.to_bits()).filter(|_| value.is_finite()));
    }
}

#[test]
fn expanding_an_exponent_gives_the_plain_decimal() {
    for magnitude in [0.0, 0.25, 1e-6, 9.87654e-6, 5e-324, 1e16, 1e17 / 3.0, f64::MAX] {
        for value in [magnitude, -magnitude] {
            let mut number = String::new();
            push_f64(&mut number, value);
            assert_eq!(expand_exponent(&number), value.to_string());
        }
    }
}

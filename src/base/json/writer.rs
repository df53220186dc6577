//! Writes compact, single-line JSON into a `String`, with keys in the order given.
//!
//! The output is valid as long as no key is repeated and [`Object::raw`] is given valid JSON. In
//! strings, only quotes, backslashes and the characters for which [`needs_escaping`] is true are escaped
//! (RFC 8259, section 7).

use std::fmt::Write;

use crate::base::text::needs_escaping;

/// A writer for the members of a JSON object.
#[derive(Debug)]
pub struct Object<'a> {
    out: &'a mut String,
    empty: bool,
}

/// Appends an object whose members are written by `fill`.
pub fn object(out: &mut String, fill: impl FnOnce(&mut Object<'_>)) {
    out.push('{');
    fill(&mut Object { out, empty: true });
    out.push('}');
}

/// Returns the JSON text of the object whose members `fill` writes.
pub fn object_text(fill: impl FnOnce(&mut Object<'_>)) -> String {
    let mut out = String::new();
    object(&mut out, fill);
    out
}

/// Appends an array, calling `write` to serialize each item.
pub fn array<T>(
    out: &mut String,
    items: impl IntoIterator<Item = T>,
    mut write: impl FnMut(&mut String, T),
) {
    out.push('[');
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            out.push(',');
        }
        write(out, item);
    }
    out.push(']');
}

/// Appends `s` as a JSON string.
pub fn string(out: &mut String, s: &str) {
    out.push('"');
    let is_plain = |b: u8| (b' '..0x7f).contains(&b) && !matches!(b, b'"' | b'\\');
    let mut rest = s;
    while let Some(len) = rest.bytes().position(|byte| !is_plain(byte)) {
        out.push_str(&rest[..len]);
        let mut chars = rest[len..].chars();
        if let Some(char) = chars.next() {
            push_char(out, char);
        }
        rest = chars.as_str();
    }
    out.push_str(rest);
    out.push('"');
}

/// Returns `s` as a JSON string.
pub fn quote(s: &str) -> String {
    let mut out = String::with_capacity(s.len() + 2);
    string(&mut out, s);
    out
}

fn push_char(out: &mut String, char: char) {
    match char {
        '"' => out.push_str("\\\""),
        '\\' => out.push_str("\\\\"),
        '\n' => out.push_str("\\n"),
        '\r' => out.push_str("\\r"),
        '\t' => out.push_str("\\t"),
        // Every character that needs escaping is below U+10000, so no surrogate pair is needed.
        _ if needs_escaping(char) => push_fmt(out, format_args!("\\u{:04x}", u32::from(char))),
        _ => out.push(char),
    }
}

/// Rewrites a number that [`Object::f64`] wrote so that it has no exponent: `2.5e-6` becomes
/// `0.0000025`.
///
/// This function only moves the decimal point, because std's float parser would add 20 KB to the
/// program.
pub fn expand_exponent(number: &str) -> String {
    let Some((mantissa, exponent)) = number.split_once('e') else {
        return number.to_string();
    };
    let sign = if mantissa.starts_with('-') { "-" } else { "" };
    let digits = mantissa.replace(['-', '.'], "");
    let shift: usize = exponent.trim_start_matches('-').parse().unwrap_or_default();
    if exponent.starts_with('-') {
        format!("{sign}0.{}{digits}", "0".repeat(shift.saturating_sub(1)))
    } else {
        // Pad the digits with zeros. No decimal point is needed: a positive exponent is only used
        // from 1e16 upwards, and an `f64` prints with at most 17 significant digits.
        format!("{sign}{digits:0<width$}", width = shift + 1)
    }
}

/// Appends the shortest text that parses back to `value`, or `null` if the value is not finite.
fn push_f64(out: &mut String, value: f64) {
    let plain = value == 0.0 || (1e-5..1e16).contains(&value.abs());
    if !value.is_finite() {
        out.push_str("null");
    } else if plain {
        push_fmt(out, format_args!("{value}"));
    } else {
        push_fmt(out, format_args!("{value:e}"));
    }
}

pub(super) fn push_fmt(out: &mut String, args: std::fmt::Arguments<'_>) {
    // Writing to a String cannot fail.
    let _ = out.write_fmt(args);
}

impl Object<'_> {
    pub fn str(&mut self, key: &str, value: &str) -> &mut Self {
        string(self.key(key), value);
        self
    }

    pub fn u64(&mut self, key: &str, value: u64) -> &mut Self {
        self.field(key, &value)
    }

    /// Writes a number, or `null` for NaN and infinity, which JSON cannot represent.
    pub fn f64(&mut self, key: &str, value: f64) -> &mut Self {
        push_f64(self.key(key), value);
        self
    }

    pub fn object(&mut self, key: &str, fill: impl FnOnce(&mut Object<'_>)) -> &mut Self {
        object(self.key(key), fill);
        self
    }

    /// Writes a value that is already serialized. The caller must ensure that it is valid JSON.
    pub fn raw(&mut self, key: &str, json: &str) -> &mut Self {
        self.key(key).push_str(json);
        self
    }

    /// Like [`Object::raw`], for whole members. This saves a hot path from escaping their keys.
    pub fn members(&mut self, json: std::fmt::Arguments<'_>) {
        push_fmt(self.next(), json);
    }

    pub(super) fn key(&mut self, key: &str) -> &mut String {
        let out = self.next();
        string(out, key);
        out.push(':');
        out
    }

    /// Starts a new member, writing a comma unless it is the first.
    pub(super) fn next(&mut self) -> &mut String {
        if !std::mem::take(&mut self.empty) {
            self.out.push(',');
        }
        self.out
    }
}

#[cfg(test)]
mod tests {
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
            assert_eq!(read, value.is_finite().then_some(value.to_bits()));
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
}

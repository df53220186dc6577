//! Writes JSON into a `String`: compact, one line, keys in the order given. What
//! comes out is valid as long as keys are not repeated and `raw` gets valid JSON.
//!
//! A string is written as it is, save for the quote, the backslash and what
//! [`disturbs`] a terminal or an editor: those are escaped (RFC 8259, section 7).

use std::fmt::Write;

use crate::text::disturbs;

#[derive(Debug)]
pub struct Object<'a> {
    out: &'a mut String,
    empty: bool,
}

pub fn object(out: &mut String, fill: impl FnOnce(&mut Object<'_>)) {
    out.push('{');
    fill(&mut Object { out, empty: true });
    out.push('}');
}

/// Appends an array of what `write` appends for each item.
pub fn array<T>(
    out: &mut String,
    items: impl IntoIterator<Item = T>,
    mut write: impl FnMut(&mut String, T),
) {
    out.push('[');
    for (place, item) in items.into_iter().enumerate() {
        if place > 0 {
            out.push(',');
        }
        write(out, item);
    }
    out.push(']');
}

pub fn string(out: &mut String, s: &str) {
    out.push('"');
    let is_plain = |b: u8| (b' '..0x7f).contains(&b) && !matches!(b, b'"' | b'\\');
    if s.bytes().all(is_plain) {
        out.push_str(s);
    } else {
        s.chars().for_each(|char| push_char(out, char));
    }
    out.push('"');
}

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
        // All of them lie below U+10000.
        _ if disturbs(char) => push_fmt(out, format_args!("\\u{:04x}", u32::from(char))),
        _ => out.push(char),
    }
}

/// The shortest text that reads back as the same number, `null` when there is none.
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
        push_fmt(self.key(key), format_args!("{value}"));
        self
    }

    /// A number; `null` when it is not finite, for which JSON has no word.
    pub fn f64(&mut self, key: &str, value: f64) -> &mut Self {
        push_f64(self.key(key), value);
        self
    }

    pub fn object(&mut self, key: &str, fill: impl FnOnce(&mut Object<'_>)) -> &mut Self {
        object(self.key(key), fill);
        self
    }

    /// A value that is JSON already; the caller answers for that.
    pub fn raw(&mut self, key: &str, json: &str) -> &mut Self {
        self.key(key).push_str(json);
        self
    }

    pub(super) fn key(&mut self, key: &str) -> &mut String {
        let out = self.next();
        string(out, key);
        out.push(':');
        out
    }

    /// Puts a comma before all but the first member.
    pub(super) fn next(&mut self) -> &mut String {
        if !std::mem::take(&mut self.empty) {
            self.out.push(',');
        }
        self.out
    }
}

#[cfg(test)]
mod tests;

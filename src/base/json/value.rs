//! Lazily decoded JSON values.
//!
//! A [`Value`] is only a position in the source text, and is decoded again on each access. Parsing
//! therefore builds no tree, whatever the document contains. Values and keys keep their offsets so
//! that semantic errors can point at them.
//!
//! Invariant: a value's text is valid JSON, because [`Value::skip_next`] has checked it.

use std::borrow::Cow;

use super::{Kind, Reader, SyntaxError};
use crate::base::text;

/// Maximum length of the result of [`Value::brief`], in characters.
const BRIEF_LEN_MAX: usize = 40;

/// The error for invalid UTF-8, which usually means a file in a legacy Windows code page.
const NOT_UTF8: &str = "invalid UTF-8: save the file as UTF-8";

/// A reference to a value in a validated JSON text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Value<'a> {
    text: &'a str,
    /// The byte offset of the value's first character.
    pub at: usize,
}

/// A key and its value in an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member<'a> {
    /// Byte offset of the key's opening quote.
    pub at: usize,
    pub key: Cow<'a, str>,
    pub value: Value<'a>,
}

/// Validates a JSON document and returns its top-level value.
pub fn parse(text: &[u8]) -> Result<Value<'_>, SyntaxError> {
    let mut reader = Reader::new(as_utf8(text)?, 0);
    let value = Value::skip_next(&mut reader)?;
    reader.end()?;
    Ok(value)
}

/// Validates a document that must be an object, and returns its members. This reads the text once,
/// whereas [`parse`] followed by [`Value::object`] reads it twice.
pub(crate) fn parse_object(text: &[u8]) -> Result<Vec<Member<'_>>, SyntaxError> {
    let mut reader = Reader::new(as_utf8(text)?, 0);
    let mut members = Vec::new();
    reader.object(|reader, key, at| {
        Value::skip_next(reader).map(|value| members.push(Member { at, key, value }))
    })?;
    reader.end()?;
    Ok(members)
}

fn as_utf8(text: &[u8]) -> Result<&str, SyntaxError> {
    std::str::from_utf8(text)
        .map_err(|error| SyntaxError { at: error.valid_up_to(), text: NOT_UTF8.into() })
}

impl<'a> Value<'a> {
    /// Validates and skips the reader's next value, and returns a reference to it.
    pub(super) fn skip_next(reader: &mut Reader<'a>) -> Result<Value<'a>, SyntaxError> {
        let value = Value { text: reader.text, at: reader.pos };
        reader.skip()?;
        Ok(value)
    }

    pub fn kind(self) -> Kind<'a> {
        Reader::new(self.text, self.at).kind().unwrap_or(Kind::Null)
    }

    /// Returns the value of `key`, or its last value if the key is repeated.
    ///
    /// Returns `None` if the key is absent or this value is not an object.
    pub fn get(self, key: &str) -> Option<Value<'a>> {
        let mut found = None;
        self.each_member(|member| {
            if member.key == key {
                found = Some(member.value);
            }
        });
        found
    }

    pub fn str(self) -> Option<Cow<'a, str>> {
        match self.kind() {
            Kind::String(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the value as a `u64` if it is written as plain digits and is in range. `7.0`, `1e3`
    /// and `-1` all give `None`.
    pub fn u64(self) -> Option<u64> {
        match self.kind() {
            // `str::parse` accepts a leading `+`, which is harmless because validated JSON can't
            // contain one here.
            Kind::Number(text) => text.parse().ok(),
            _ => None,
        }
    }

    pub fn bool(self) -> Option<bool> {
        match self.kind() {
            Kind::Bool(value) => Some(value),
            _ => None,
        }
    }

    pub fn array(self) -> Option<Vec<Value<'a>>> {
        let mut items = Vec::new();
        self.each_item(|item| items.push(item));
        (self.kind() == Kind::Array).then_some(items)
    }

    /// Returns an object's members in source order, including duplicates.
    pub fn object(self) -> Option<Vec<Member<'a>>> {
        let mut members = Vec::new();
        self.each_member(|member| members.push(member));
        (self.kind() == Kind::Object).then_some(members)
    }

    /// Calls `each` for every item of an array, without collecting the items in memory.
    pub fn each_item(self, mut each: impl FnMut(Value<'a>)) {
        // Ignore the error, which only means that the value is not an array and so has no items.
        let _ =
            Reader::new(self.text, self.at).array(|reader| Value::skip_next(reader).map(&mut each));
    }

    /// Calls `each` for every member of an object. Does nothing for other values.
    pub fn each_member(self, mut each: impl FnMut(Member<'a>)) {
        let _ = Reader::new(self.text, self.at).object(|reader, key, at| {
            Value::skip_next(reader).map(|value| each(Member { at, key, value }))
        });
    }

    /// Describes the value for an error message: `10`, `"abc"`, `null`, `a list`, `an object`.
    ///
    /// The result is safe to print and has at most 40 characters.
    pub fn brief(self) -> String {
        match self.kind() {
            Kind::Null => "null".to_string(),
            Kind::Bool(value) => value.to_string(),
            Kind::Number(text) => brief_text(text, ""),
            Kind::String(text) => brief_text(&text, "\""),
            Kind::Array => "a list".to_string(),
            Kind::Object => "an object".to_string(),
        }
    }
}

/// Escapes, truncates and quotes `text` for an error message. Secrets in a URL are redacted.
pub fn brief_text(text: &str, quote: &str) -> String {
    let redacted = text::redact_url(text);
    let text = reveal_invisible(&text::escape(redacted.as_deref().unwrap_or(text)));
    let len_max = BRIEF_LEN_MAX - 2 * quote.len();
    let len = text::width(&text).min(len_max);
    format!("{quote}{}{quote}", text::fit(&text, len))
}

/// Replaces each character that is invisible, or looks like an ordinary space, with `\u{HHHH}`.
fn reveal_invisible(text: &str) -> String {
    let mut revealed = String::new();
    for char in text.chars() {
        let is_invisible = matches!(
            char,
            '\u{ad}' | '\u{34f}' | '\u{115f}' | '\u{1160}' | '\u{180e}' | '\u{200b}'..='\u{200d}'
                | '\u{2060}'..='\u{206f}' | '\u{2800}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}'
                | '\u{ffa0}' | '\u{e0000}'..='\u{e0fff}'
        );
        if is_invisible || (char.is_whitespace() && char != ' ') {
            revealed += &format!("\\u{{{:04x}}}", u32::from(char));
        } else {
            revealed.push(char);
        }
    }
    revealed
}

#[cfg(test)]
mod tests;

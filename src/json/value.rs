//! A value of a JSON text. It is read only when it is asked for, and then forgotten: so a text takes no
//! more memory than itself, whatever is in it. Each value and key knows where it stands, so that an error
//! about its meaning can point at it.
//!
//! Always: the text of the value is valid, as [`Value::next_of`] has checked it.

use std::borrow::Cow;
use std::str::Utf8Error;

use super::{Kind, Reader, SyntaxError};
use crate::text;

/// Longest text that [`Value::brief`] gives, in characters.
const BRIEF_LEN_MAX: usize = 40;

/// As of a file in the code page of an older Windows.
const NOT_UTF8: &str = "no UTF-8 here: save the file as UTF-8";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Value<'a> {
    text: &'a str,
    /// Byte offset of its first character.
    pub at: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member<'a> {
    /// Byte offset of the key's opening quote.
    pub at: usize,
    pub key: Cow<'a, str>,
    pub value: Value<'a>,
}

/// Reads a text that is one JSON value. Errors: see [`SyntaxError`].
pub fn parse(text: &[u8]) -> Result<Value<'_>, SyntaxError> {
    let not_utf8 =
        |error: Utf8Error| SyntaxError { at: error.valid_up_to(), text: NOT_UTF8.into() };
    let mut reader = Reader::new(std::str::from_utf8(text).map_err(not_utf8)?, 0);
    let value = Value::next_of(&mut reader)?;
    reader.end()?;
    Ok(value)
}

impl<'a> Value<'a> {
    /// Passes over the next value of a text. It can be read later.
    pub(super) fn next_of(reader: &mut Reader<'a>) -> Result<Value<'a>, SyntaxError> {
        let value = Value { text: reader.text, at: reader.pos };
        reader.skip().map(|()| value)
    }

    pub fn kind(self) -> Kind<'a> {
        Reader::new(self.text, self.at).kind().unwrap_or(Kind::Null)
    }

    /// The value of `key`, of the last one when it occurs more than once; `None` when it is absent or this
    /// is no object.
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

    /// A whole number from 0 to 2^64 - 1, written in digits alone: `7` is one, `7.0`,
    /// `1e3`, `-1` and 2^64 are not.
    pub fn u64(self) -> Option<u64> {
        match self.kind() {
            // The grammar has no '+', the only other character that parse would take.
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

    /// The members of an object, in the text's order, duplicates too.
    pub fn object(self) -> Option<Vec<Member<'a>>> {
        let mut members = Vec::new();
        self.each_member(|member| members.push(member));
        (self.kind() == Kind::Object).then_some(members)
    }

    /// Passes each item of an array to `each`. There may be more than fit in memory.
    pub fn each_item(self, mut each: impl FnMut(Value<'a>)) {
        // Anything else has no items.
        let _ =
            Reader::new(self.text, self.at).array(|reader| Value::next_of(reader).map(&mut each));
    }

    pub fn each_member(self, mut each: impl FnMut(Member<'a>)) {
        let _ = Reader::new(self.text, self.at).object(|reader, key, at| {
            Value::next_of(reader).map(|value| each(Member { at, key, value }))
        });
    }

    /// How an error names what was found: `10`, `"abc"`, `true`, `null`, `a list`,
    /// `an object`. Safe to print, at most 40 characters.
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

/// `text`, escaped and between two `quote`s; what is too long ends with an ellipsis.
pub fn brief_text(text: &str, quote: &str) -> String {
    // A URL may have a password before its host, and a key behind it.
    let shown = text.split_once("://").map(|(scheme, rest)| {
        let (user, rest) = rest.split_once('@').map_or(("", rest), |(_, rest)| ("…@", rest));
        let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
        let key = if rest.len() > end + 1 { "/…" } else { &rest[end..] };
        format!("{scheme}://{user}{}{key}", &rest[..end])
    });
    let text = text::escape(shown.as_deref().unwrap_or(text));
    let len_max = BRIEF_LEN_MAX - 2 * quote.len();
    let len = text::width(&text).min(len_max);
    format!("{quote}{}{quote}", text::fit(&text, len))
}

#[cfg(test)]
mod tests;

//! Lazily decoded JSON values.
//!
//! A [`Value`] is only a position in the source text, and is decoded again on each access. Parsing
//! therefore builds no tree, whatever the document contains. Values and keys keep their offsets so
//! that semantic errors can point at them.
//!
//! Invariant: a value's text is valid JSON, because [`Value::skip_next`] has checked it.

use std::borrow::Cow;

use super::reader::is_number_byte;
use super::{Kind, Reader, SyntaxError};
use crate::base::text::{self, redact::redact_input};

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
pub fn parse_object(text: &[u8]) -> Result<Vec<Member<'_>>, SyntaxError> {
    let mut reader = Reader::new(as_utf8(text)?, 0);
    let mut members = Vec::new();
    reader.object(|reader, key, at| {
        Value::skip_next(reader).map(|value| members.push(Member { at, key, value }))
    })?;
    reader.end()?;
    Ok(members)
}

fn as_utf8(text: &[u8]) -> Result<&str, SyntaxError> {
    std::str::from_utf8(text).map_err(|error| SyntaxError::new(error.valid_up_to(), NOT_UTF8))
}

impl<'a> Value<'a> {
    /// Validates and skips the reader's next value, and returns a reference to it.
    pub(super) fn skip_next(reader: &mut Reader<'a>) -> Result<Value<'a>, SyntaxError> {
        let value = Value { text: reader.text, at: reader.pos };
        reader.skip()?;
        Ok(value)
    }

    /// Skips the next item or member's value inside a validated value, and returns it.
    fn next_inside(reader: &mut Reader<'a>) -> Value<'a> {
        let value = Value { text: reader.text, at: reader.pos };
        reader.skip_validated();
        value
    }

    pub fn kind(self) -> Kind<'a> {
        Reader::new(self.text, self.at).kind().unwrap_or(Kind::Null)
    }

    /// Unlike [`Value::kind`], this decodes nothing.
    pub(super) fn is_null(self) -> bool {
        self.text.as_bytes().get(self.at) == Some(&b'n')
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
        self.number()
    }

    /// Returns the value if it is a number that `T` can represent.
    pub(super) fn number<T: std::str::FromStr>(self) -> Option<T> {
        // The text has been validated, so it is enough to find the number's end. No other value
        // starts with one of these bytes.
        let rest = &self.text[self.at..];
        rest[..rest.bytes().take_while(is_number_byte).count()].parse().ok()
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

    /// Returns the number of items of an array, without collecting them.
    pub fn item_count(self) -> usize {
        let mut count = 0;
        self.each_item(|_| count += 1);
        count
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
        let _ = Reader::new(self.text, self.at).array(|reader| {
            each(Value::next_inside(reader));
            Ok(())
        });
    }

    /// Calls `each` for every member of an object. Does nothing for other values.
    pub fn each_member(self, mut each: impl FnMut(Member<'a>)) {
        let _ = Reader::new(self.text, self.at).object(|reader, key, at| {
            each(Member { at, key, value: Value::next_inside(reader) });
            Ok(())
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

/// Escapes, truncates and quotes `text` for an error message. Likely secrets are redacted.
pub fn brief_text(text: &str, quote: &str) -> String {
    let text = reveal_invisible(&text::escape(&redact_input(text)));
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
mod tests {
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

    #[test]
    fn delimiters_in_strings_and_nested_values_do_not_end_an_item() {
        let items =
            [r#""a,]}""#, r#""\"],""#, r#""\\""#, r#"{"]":[1,{"}":"["}],"b":2}"#, "-1e3 ", "[]"];
        let text = format!("[ {} ]", items.join(","));
        let found = parse(text.as_bytes()).unwrap().array().unwrap();
        assert_eq!(found.len(), items.len());
        for (value, item) in found.iter().zip(items) {
            assert!(text[value.at..].starts_with(item), "{item}");
        }
    }
}

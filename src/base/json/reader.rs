//! A recursive-descent JSON parser.
//!
//! Strings without escapes are borrowed from the input. Between tokens, the reader's position is
//! always at the next token or the end of the input, never at whitespace.

use std::borrow::Cow;

use super::{DEPTH_MAX, SyntaxError};
use crate::base::text::is_digits;

type Result<T> = std::result::Result<T, SyntaxError>;

/// The type of a JSON value, with its contents if it is a scalar.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind<'a> {
    Null,
    Bool(bool),
    /// The number's source text, so that no range or precision is lost.
    Number(&'a str),
    String(Cow<'a, str>),
    Array,
    Object,
}

/// A cursor over a JSON text. It must not be used again after an error.
#[derive(Debug)]
pub struct Reader<'a> {
    pub(super) text: &'a str,
    pub(super) pos: usize,
    depth: usize,
}

pub(super) fn is_number_byte(byte: &u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E')
}

impl<'a> Reader<'a> {
    /// Creates a reader at the first token at or after byte `pos`.
    pub fn new(text: &'a str, pos: usize) -> Reader<'a> {
        let mut reader = Reader { text, pos, depth: 0 };
        reader.skip_space();
        reader
    }

    fn error(&self, text: impl Into<Cow<'static, str>>) -> SyntaxError {
        SyntaxError::new(self.pos, text)
    }

    /// Reads an array. `each` is called at every item and must consume it completely.
    pub fn array(&mut self, each: impl FnMut(&mut Self) -> Result<()>) -> Result<()> {
        self.delimited(b'[', b']', "expected ',' or ']'", each)
    }

    /// Reads an object. `each` receives every key with its offset, and must consume the value.
    pub fn object(
        &mut self,
        mut each: impl FnMut(&mut Self, Cow<'a, str>, usize) -> Result<()>,
    ) -> Result<()> {
        self.delimited(b'{', b'}', "expected ',' or '}'", |reader| {
            let at = reader.pos;
            let key = reader.string()?;
            if !reader.consume(b':') {
                return Err(reader.expected("expected ':'"));
            }
            each(reader, key, at)
        })
    }

    /// Reads a comma-separated sequence between `open` and `close`.
    ///
    /// `each` must consume one item. `expected` is the error message for an item that is followed
    /// by neither a comma nor `close`.
    fn delimited(
        &mut self,
        open: u8,
        close: u8,
        expected: &'static str,
        mut each: impl FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        if self.depth == DEPTH_MAX {
            let error = self.error(format!("nested deeper than {DEPTH_MAX}"));
            return Err(SyntaxError { is_too_deep: true, ..error });
        }
        if !self.consume(open) {
            return Err(self.expected("expected a value"));
        }
        self.depth += 1;
        let mut is_closed = self.consume(close);
        while !is_closed {
            each(self)?;
            is_closed = self.consume(close);
            if !is_closed && !self.consume(b',') {
                return Err(self.expected(expected));
            }
            if !is_closed && self.peek() == Some(close) {
                return Err(self.error("trailing comma"));
            }
        }
        self.depth -= 1;
        Ok(())
    }

    /// Validates and skips one value of any type.
    pub fn skip(&mut self) -> Result<()> {
        match self.kind()? {
            Kind::Object => self.object(|reader, _, _| reader.skip()),
            Kind::Array => self.array(Reader::skip),
            _ => Ok(()),
        }
    }

    /// Skips an item or a member's value in a text that has already been validated, which is
    /// several times faster than [`Reader::skip`].
    pub(super) fn skip_validated(&mut self) {
        let bytes = self.text.as_bytes();
        let mut pos = self.pos;
        let mut depth = 0_usize;
        while let Some(byte) = bytes.get(pos) {
            match byte {
                b'"' => {
                    pos += 1;
                    while let Some(byte) = bytes.get(pos).filter(|byte| **byte != b'"') {
                        pos += if *byte == b'\\' { 2 } else { 1 };
                    }
                }
                b',' | b']' | b'}' if depth == 0 => break,
                b'[' | b'{' => depth += 1,
                b']' | b'}' => depth -= 1,
                _ => {}
            }
            pos += 1;
        }
        self.pos = pos;
    }

    /// Reads a scalar value. For an array or object, returns its kind and consumes nothing.
    pub fn kind(&mut self) -> Result<Kind<'a>> {
        match self.peek() {
            Some(b'{') => Ok(Kind::Object),
            Some(b'[') => Ok(Kind::Array),
            Some(b'"') => self.string().map(Kind::String),
            Some(b'-' | b'0'..=b'9') => self.number().map(Kind::Number),
            Some(b't') => self.literal("true", Kind::Bool(true)),
            Some(b'f') => self.literal("false", Kind::Bool(false)),
            Some(b'n') => self.literal("null", Kind::Null),
            Some(0xef) if self.text[self.pos..].starts_with('\u{feff}') => {
                Err(self.error("byte order mark"))
            }
            _ => Err(self.expected("expected a value")),
        }
    }

    /// Checks that the whole input has been consumed.
    pub fn end(&self) -> Result<()> {
        if self.pos < self.text.len() { Err(self.error("text after the value")) } else { Ok(()) }
    }

    /// Reads a string, which is borrowed from the input unless it contains escapes.
    fn string(&mut self) -> Result<Cow<'a, str>> {
        if self.peek() != Some(b'"') {
            return Err(self.expected("expected a key in quotes"));
        }
        let open = self.pos;
        self.pos += 1;
        let mut string = Cow::Borrowed("");
        loop {
            let rest = &self.text[self.pos..];
            // Only quotes, backslashes and control characters need special handling (RFC 8259,
            // section 7).
            let is_special = |byte: u8| byte < b' ' || matches!(byte, b'"' | b'\\');
            let Some(len) = rest.bytes().position(is_special) else {
                return Err(SyntaxError::new(open, "unterminated string"));
            };
            if self.pos == open + 1 {
                string = Cow::Borrowed(&rest[..len]);
            } else {
                string.to_mut().push_str(&rest[..len]);
            }
            self.pos += len;
            match self.peek() {
                Some(b'"') => break,
                Some(b'\\') => string.to_mut().push(self.escape()?),
                _ => return Err(self.error("control character in string")),
            }
        }
        self.advance(1);
        Ok(string)
    }

    /// Reads the escape sequence that starts at the current backslash, and returns its character.
    fn escape(&mut self) -> Result<char> {
        let char = match self.text.as_bytes().get(self.pos + 1) {
            Some(b'u') => return self.unicode(),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(literal @ (b'"' | b'\\' | b'/')) => char::from(*literal),
            Some(_) => return Err(self.error("unknown escape in string")),
            None => return Err(self.error("unterminated string")),
        };
        self.pos += 2;
        Ok(char)
    }

    /// Reads a `\uXXXX` escape or a surrogate pair. A lone surrogate becomes U+FFFD.
    fn unicode(&mut self) -> Result<char> {
        let Some(first) = self.code_unit_at(self.pos) else {
            return Err(self.error("expected four hex digits after \\u"));
        };
        let (code, len) = match (first, self.code_unit_at(self.pos + 6)) {
            (0xd800..=0xdbff, Some(low @ 0xdc00..=0xdfff)) => {
                (0x1_0000 + ((first - 0xd800) << 10) + (low - 0xdc00), 12)
            }
            _ => (first, 6),
        };
        self.pos += len;
        Ok(char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER))
    }

    /// Returns the UTF-16 code unit of the `\uXXXX` escape at byte `pos`, if there is one.
    fn code_unit_at(&self, pos: usize) -> Option<u32> {
        let digits = self.text.get(pos..)?.strip_prefix("\\u")?.get(..4)?;
        // Check the digits first, because `from_str_radix` would also accept a sign.
        if !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return None;
        }
        u32::from_str_radix(digits, 16).ok()
    }

    /// Scans a number token (RFC 8259, section 6).
    fn number(&mut self) -> Result<&'a str> {
        let start = self.pos;
        let rest = &self.text[start..];
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let len = digits + rest[digits..].bytes().take_while(is_number_byte).count();
        // Most numbers are plain digits.
        if len == digits && (len == 1 || !rest.starts_with('0')) {
            self.advance(len);
            return Ok(&rest[..len]);
        }
        let (whole, exponent) = rest[..len].split_once(['e', 'E']).unwrap_or((&rest[..len], "0"));
        let (whole, fraction) = whole.split_once('.').unwrap_or((whole, "0"));
        let whole = whole.trim_prefix('-');
        let exponent = exponent.trim_prefix(['+', '-']);
        if ![whole, fraction, exponent].into_iter().all(is_digits)
            || (whole.len() > 1 && whole.starts_with('0'))
        {
            return Err(self.error("not a number"));
        }
        self.advance(len);
        Ok(&rest[..len])
    }

    fn literal(&mut self, word: &'static str, kind: Kind<'a>) -> Result<Kind<'a>> {
        if !self.text[self.pos..].starts_with(word) {
            return Err(self.error("expected a value"));
        }
        self.advance(word.len());
        Ok(kind)
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.pos).copied()
    }

    /// Consumes `token` if it comes next, and returns whether it did.
    fn consume(&mut self, token: u8) -> bool {
        let found = self.peek() == Some(token);
        if found {
            self.advance(1);
        }
        found
    }

    /// Skips a token of `len` bytes and any whitespace after it.
    fn advance(&mut self, len: usize) {
        self.pos += len;
        self.skip_space();
    }

    fn skip_space(&mut self) {
        while let Some(b' ' | b'\n' | b'\r' | b'\t') = self.peek() {
            self.pos += 1;
        }
    }

    /// Builds a syntax error at the next token. If the token is a single quote or starts a comment,
    /// the error includes a hint.
    ///
    /// Comments are refused because a command that rewrites the file would lose them.
    fn expected(&self, text: &'static str) -> SyntaxError {
        match self.text[self.pos..].chars().next() {
            Some(quote @ ('\'' | '‘' | '’' | '`')) => {
                self.error(format!("{text}: write \" and not {quote}"))
            }
            Some('/' | '#') => self.error(format!("{text}: JSON does not allow comments")),
            Some(_) => self.error(text),
            None => self.error("unexpected end"),
        }
    }
}

#[cfg(test)]
mod tests {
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
}

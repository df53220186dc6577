//! A recursive-descent JSON parser.
//!
//! Strings without escapes are borrowed from the input. Between tokens, the reader's position is
//! always at the next token or the end of the input, never at whitespace.

use std::borrow::Cow;

use super::{DEPTH_MAX, SyntaxError};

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

impl<'a> Reader<'a> {
    /// Creates a reader at the first token at or after byte `pos`.
    pub fn new(text: &'a str, pos: usize) -> Reader<'a> {
        let mut reader = Reader { text, pos, depth: 0 };
        reader.skip_space();
        reader
    }

    fn error(&self, text: impl Into<Cow<'static, str>>) -> SyntaxError {
        SyntaxError { at: self.pos, text: text.into() }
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
            return Err(SyntaxError::too_deep(self.pos));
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
                return Err(SyntaxError { at: open, text: "unterminated string".into() });
            };
            string += &rest[..len];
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
        let len = rest.bytes().take_while(|b| b.is_ascii_digit() || b"+-.eE".contains(b)).count();
        let (whole, exponent) = rest[..len].split_once(['e', 'E']).unwrap_or((&rest[..len], "0"));
        let (whole, fraction) = whole.split_once('.').unwrap_or((whole, "0"));
        let whole = whole.strip_prefix('-').unwrap_or(whole);
        let exponent = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
        let is_digits = |s: &str| !s.is_empty() && s.bytes().all(|b| b.is_ascii_digit());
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
mod tests;

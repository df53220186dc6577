//! Reads a text from front to back, or says where it is wrong. Strings without escapes are borrowed from
//! the text. `pos` always stands on a token or at the end, never on white space.

use std::borrow::Cow;

use super::{DEPTH_MAX, SyntaxError};

type Result<T> = std::result::Result<T, SyntaxError>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind<'a> {
    Null,
    Bool(bool),
    /// As written: no range or precision is lost.
    Number(&'a str),
    String(Cow<'a, str>),
    Array,
    Object,
}

/// Reads one JSON text from front to back. After an error it is spent.
#[derive(Debug)]
pub struct Reader<'a> {
    pub(super) text: &'a str,
    pub(super) pos: usize,
    depth: usize,
}

impl<'a> Reader<'a> {
    /// Begins with the first token from `pos` on.
    pub fn new(text: &'a str, pos: usize) -> Reader<'a> {
        let mut reader = Reader { text, pos, depth: 0 };
        reader.skip_space();
        reader
    }

    fn error(&self, text: impl Into<Cow<'static, str>>) -> SyntaxError {
        SyntaxError { at: self.pos, text: text.into() }
    }

    /// Reads an array; `each` is called before every item and must consume it whole.
    /// Errors: the text's, and those of `each`.
    pub fn array(&mut self, each: impl FnMut(&mut Self) -> Result<()>) -> Result<()> {
        self.between(b'[', b']', "expected ',' or ']'", each)
    }

    /// The same for an object; `each` gets a key and its offset.
    pub fn object(
        &mut self,
        mut each: impl FnMut(&mut Self, Cow<'a, str>, usize) -> Result<()>,
    ) -> Result<()> {
        self.between(b'{', b'}', "expected ',' or '}'", |reader| {
            let at = reader.pos;
            let key = reader.string()?;
            if !reader.take(b':') {
                return Err(reader.expected("expected ':'"));
            }
            each(reader, key, at)
        })
    }

    /// Reads what stands between two brackets, with a comma after all but the last.
    fn between(
        &mut self,
        open: u8,
        close: u8,
        expected: &'static str,
        mut each: impl FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        if self.depth == DEPTH_MAX {
            return Err(self.error(format!("nested deeper than {DEPTH_MAX}")));
        }
        if !self.take(open) {
            return Err(self.expected("expected a value"));
        }
        self.depth += 1;
        let mut is_over = self.take(close);
        while !is_over {
            each(self)?;
            is_over = self.take(close);
            if !is_over && !self.take(b',') {
                return Err(self.expected(expected));
            }
            if !is_over && self.peek() == Some(close) {
                return Err(self.error("trailing comma"));
            }
        }
        self.depth -= 1;
        Ok(())
    }

    /// Passes over one value of any kind.
    pub fn skip(&mut self) -> Result<()> {
        match self.kind()? {
            Kind::Object => self.object(|reader, _, _| reader.skip()),
            Kind::Array => self.array(Reader::skip),
            _ => Ok(()),
        }
    }

    /// Reads one value. Of an array or an object, it does not go beyond the bracket.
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

    pub fn end(&self) -> Result<()> {
        if self.pos < self.text.len() { Err(self.error("text after the value")) } else { Ok(()) }
    }

    /// Reads a string; it is borrowed from the text unless it has escapes.
    fn string(&mut self) -> Result<Cow<'a, str>> {
        if self.peek() != Some(b'"') {
            return Err(self.expected("expected a key in quotes"));
        }
        let open = self.pos;
        self.pos += 1;
        let mut string = Cow::Borrowed("");
        loop {
            let rest = &self.text[self.pos..];
            // Any other byte stands for itself (RFC 8259, section 7).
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

    fn escape(&mut self) -> Result<char> {
        let char = match self.text.as_bytes().get(self.pos + 1) {
            Some(b'u') => return self.unicode(),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(same @ (b'"' | b'\\' | b'/')) => char::from(*same),
            Some(_) => return Err(self.error("unknown escape in string")),
            None => return Err(self.error("unterminated string")),
        };
        self.pos += 2;
        Ok(char)
    }

    /// Reads `\uXXXX`, or a surrogate pair of two such. A surrogate without its other half becomes U+FFFD.
    fn unicode(&mut self) -> Result<char> {
        let unit = |at: usize| {
            let digits = self.text.get(at..)?.strip_prefix("\\u")?.get(..4)?;
            // It would take a sign, too.
            let is_hex = digits.bytes().all(|byte| byte.is_ascii_hexdigit());
            u32::from_str_radix(digits, 16).ok().filter(|_| is_hex)
        };
        let expected = || self.error("expected four hex digits after \\u");
        let first = unit(self.pos).ok_or_else(expected)?;
        let (code, len) = match (first, unit(self.pos + 6)) {
            (0xd800..=0xdbff, Some(low @ 0xdc00..=0xdfff)) => {
                (0x1_0000 + ((first - 0xd800) << 10) + (low - 0xdc00), 12)
            }
            _ => (first, 6),
        };
        self.pos += len;
        Ok(char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER))
    }

    /// Scans a number token (RFC 8259, section 6).
    fn number(&mut self) -> Result<&'a str> {
        let start = self.pos;
        let rest = &self.text[start..];
        let belongs = |b: &u8| b.is_ascii_digit() || b"+-.eE".contains(b);
        let len = rest.bytes().take_while(belongs).count();
        let (whole, exponent) = rest[..len].split_once(['e', 'E']).unwrap_or((&rest[..len], "0"));
        let (whole, fraction) = whole.split_once('.').unwrap_or((whole, "0"));
        let whole = whole.strip_prefix('-').unwrap_or(whole);
        let exponent = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
        let is_number = |s: &str| !s.is_empty() && s.bytes().all(|b| b.is_ascii_digit());
        if ![whole, fraction, exponent].into_iter().all(is_number)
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

    /// Passes over `token` if it comes next.
    fn take(&mut self, token: u8) -> bool {
        let found = self.peek() == Some(token);
        if found {
            self.advance(1);
        }
        found
    }

    /// Goes past a token of `len` bytes and the white space behind it.
    fn advance(&mut self, len: usize) {
        self.pos += len;
        self.skip_space();
    }

    fn skip_space(&mut self) {
        while let Some(b' ' | b'\n' | b'\r' | b'\t') = self.peek() {
            self.pos += 1;
        }
    }

    /// An error at the next token that says what should be there, or that nothing is.
    fn expected(&self, text: &'static str) -> SyntaxError {
        match self.text[self.pos..].chars().next() {
            Some(quote @ ('\'' | '‘' | '’' | '`')) => {
                self.error(format!("{text}: write \" and not {quote}"))
            }
            Some('/' | '#') => self.error(format!("{text}: JSON has no such comments")),
            Some(_) => self.error(text),
            None => self.error("unexpected end"),
        }
    }
}

#[cfg(test)]
mod tests;

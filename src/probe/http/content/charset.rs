//! Determines the character set of a body, and converts text from and to Latin-1.

/// The number of bytes at the start of a document in which it may declare its character set (HTML
/// standard, section 13.2.3.2).
pub(super) const DECLARATION_BYTES_MAX: usize = 1024;

/// The names that browsers decode as Windows-1252, which extends Latin-1, without `-` and `_`.
const LATIN1_NAMES: &str = "iso88591 latin1 l1 windows1252 cp1252 usascii ascii";
/// The characters that Windows-1252 has for the bytes from 0x80 to 0x9f.
const WINDOWS_1252: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";

/// The starts of the names of character sets that encode ASCII text as ASCII does, without `-` and
/// `_`. They cover the legacy encodings of the WHATWG Encoding standard, and the DOS code pages.
const ASCII_COMPATIBLE_PREFIXES: &str = "iso8859 isoir iso2022 latin windows xcp cp125 win125 cp437 \
    cp85 cp86 cp874 cp932 cp936 cp949 cp950 ibm437 ibm85 ibm86 ms9 dos koi mac xmac tis620 \
    viscii gb xgb big5 euc xeuc shiftjis sjis xsjis mskanji ksc5601 utf8 ansix3";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Charset {
    Utf8,
    Latin1,
    /// A character set of which only the ASCII part is understood.
    AsciiCompatible,
    /// A character set that encodes even ASCII differently, or is unknown.
    Unreadable,
}

impl Charset {
    /// Returns the character set whose name follows `key` in a header or a document.
    pub(super) fn named_after(key: &str, text: &[u8]) -> Option<Charset> {
        let text = String::from_utf8_lossy(text).to_ascii_lowercase().replace(['-', '_'], "");
        let rest = text.split_once(key)?.1.trim_start_matches([' ', '"', '\'']);
        match rest.split(|char: char| !char.is_ascii_alphanumeric()).next()? {
            "" => None,
            "utf8" => Some(Charset::Utf8),
            name if LATIN1_NAMES.split(' ').any(|known| known == name) => Some(Charset::Latin1),
            name if ASCII_COMPATIBLE_PREFIXES.split(' ').any(|known| name.starts_with(known)) => {
                Some(Charset::AsciiCompatible)
            }
            _ => Some(Charset::Unreadable),
        }
    }

    /// Returns the character set of a body that begins with `start`. A byte order mark overrides the
    /// one that the headers have `declared`, which overrides a declaration in HTML or XML.
    pub(super) fn of_body(start: &[u8], declared: Option<Charset>) -> Option<Charset> {
        match start.trim_ascii_start() {
            [0xef, 0xbb, 0xbf, ..] => Some(Charset::Utf8),
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Some(Charset::Unreadable),
            [b'<', ..] if declared.is_none() => {
                match Charset::named_after("charset=", start)
                    .or(Charset::named_after(" encoding=", start))
                {
                    // Whatever the declaration claims, it was written in ASCII.
                    Some(Charset::Unreadable) => Some(Charset::AsciiCompatible),
                    charset => charset,
                }
            }
            _ => declared,
        }
    }

    /// Returns whether a search is certain to find `text` in a body that contains it.
    pub(super) fn can_search(self, text: &str) -> bool {
        match self {
            Charset::Utf8 | Charset::Latin1 => true,
            Charset::AsciiCompatible => text.is_ascii(),
            Charset::Unreadable => false,
        }
    }
}

/// Checks whether a stream is valid UTF-8.
#[derive(Default)]
pub(super) struct Utf8Validator {
    /// What follows the valid text. Less than four bytes may be a character that the next piece completes.
    rest: Vec<u8>,
}

impl Utf8Validator {
    pub(super) fn feed(&mut self, piece: &[u8]) {
        if self.rest.len() < 4 {
            self.rest.extend_from_slice(piece);
            self.rest
                .drain(..self.rest.utf8_chunks().next().map_or(0, |chunk| chunk.valid().len()));
        }
    }

    pub(super) fn is_valid(&self) -> bool {
        self.rest.is_empty()
    }
}

/// Encodes text as Latin-1, or returns `None` if it contains characters outside that set.
pub(super) fn encode_latin1(text: &str) -> Option<Vec<u8>> {
    text.chars().map(|char| (0..=u8::MAX).find(|byte| decode_latin1(*byte) == char)).collect()
}

pub(super) fn decode_latin1(byte: u8) -> char {
    match byte {
        0x80..=0x9f => WINDOWS_1252.chars().nth(usize::from(byte - 0x80)).unwrap_or_default(),
        _ => char::from(byte),
    }
}

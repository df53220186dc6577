//! Determines the character set of a body, and converts text from and to Latin-1.

use crate::base::text::truncate;

/// The number of bytes at the start of a document in which it may declare its character set (HTML
/// standard, section 13.2.3.2).
pub(super) const DECLARATION_BYTES_MAX: usize = 1024;
const NAME_BYTES_MAX: usize = 40;

const UTF8_NAMES: [&str; 2] = ["utf-8", "utf8"];
/// Character set names that browsers decode as Windows-1252, which extends Latin-1.
const LATIN1_NAMES: [&str; 10] = [
    "iso-8859-1",
    "iso8859-1",
    "iso_8859-1",
    "latin1",
    "latin-1",
    "l1",
    "windows-1252",
    "cp1252",
    "us-ascii",
    "ascii",
];
/// The characters that Windows-1252 has for the bytes from 0x80 to 0x9f.
const WINDOWS_1252: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";

/// The starts of the names of character sets that encode ASCII text as ASCII does, without `-` and
/// `_`. They cover the legacy encodings of the WHATWG Encoding standard, and the DOS code pages.
const ASCII_COMPATIBLE_PREFIXES: &str = "iso8859 isoir iso2022 latin windows xcp cp125 win125 cp437 \
    cp85 cp86 cp874 cp932 cp936 cp949 cp950 ibm437 ibm85 ibm86 ms9 dos koi mac xmac tis620 \
    viscii gb xgb big5 euc xeuc shiftjis sjis xsjis mskanji ksc5601 utf8 ansix3";
/// The starts of the names of the Unicode encodings that don't preserve ASCII.
const WIDE_PREFIXES: &str = "utf16 utf32 ucs2 ucs4";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Charset {
    Utf8,
    Latin1,
    /// A character set of which only the ASCII part is understood. Holds its name.
    AsciiCompatible(String),
    /// A character set that encodes even ASCII differently, or is unknown. Holds its name.
    Other(String),
}

impl Charset {
    /// Returns the character set that follows `charset=` in a header or a `meta` element.
    pub(super) fn from_parameter(text: &[u8]) -> Option<Charset> {
        Charset::named_after(text, "charset=")
    }

    pub(super) fn from_byte_order_mark(start: &[u8]) -> Option<Charset> {
        match start {
            [0xef, 0xbb, 0xbf, ..] => Some(Charset::Utf8),
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Some(Charset::Other("utf-16".to_string())),
            _ => None,
        }
    }

    /// Returns the character set that the start of an HTML or XML document declares.
    pub(super) fn from_document(start: &[u8]) -> Option<Charset> {
        if !start.trim_ascii_start().starts_with(b"<") {
            return None;
        }
        match Charset::from_parameter(start)
            .or_else(|| Charset::named_after(start, " encoding="))?
        {
            // Whatever the declaration claims, it was written in ASCII.
            Charset::Other(name) => Some(Charset::AsciiCompatible(name)),
            charset => Some(charset),
        }
    }

    /// Returns the character set that a value of `Content-Encoding` names, if it is a known one.
    pub(super) fn from_coding(coding: &[u8]) -> Option<Charset> {
        match Charset::named_after(coding, "")? {
            Charset::Other(name) if !has_prefix(&name, WIDE_PREFIXES) => None,
            charset => Some(charset),
        }
    }

    fn named_after(text: &[u8], key: &str) -> Option<Charset> {
        let text = String::from_utf8_lossy(text).to_ascii_lowercase();
        let rest = text.split_once(key)?.1.trim_start_matches([' ', '"', '\'']);
        let name =
            rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_').next()?;
        let name = truncate(name, NAME_BYTES_MAX);
        match name {
            "" => None,
            _ if UTF8_NAMES.contains(&name) => Some(Charset::Utf8),
            _ if LATIN1_NAMES.contains(&name) => Some(Charset::Latin1),
            _ if has_prefix(name, ASCII_COMPATIBLE_PREFIXES) => {
                Some(Charset::AsciiCompatible(name.to_string()))
            }
            _ => Some(Charset::Other(name.to_string())),
        }
    }

    pub(super) fn name(&self) -> &str {
        match self {
            Charset::Utf8 => UTF8_NAMES[0],
            Charset::Latin1 => LATIN1_NAMES[0],
            Charset::AsciiCompatible(name) | Charset::Other(name) => name,
        }
    }

    /// Returns whether all characters of this set are understood.
    pub(super) fn is_decoded(&self) -> bool {
        matches!(self, Charset::Utf8 | Charset::Latin1)
    }

    /// Returns whether a search is certain to find `text` in a body that contains it.
    pub(super) fn can_search(&self, text: &str) -> bool {
        self.is_decoded() || (matches!(self, Charset::AsciiCompatible(_)) && text.is_ascii())
    }
}

/// Checks whether a stream is valid UTF-8. An incomplete last character is tolerated.
#[derive(Default)]
pub(super) struct Utf8Validator {
    /// The start of a character that continues in the next piece.
    pending: Vec<u8>,
    has_failed: bool,
}

impl Utf8Validator {
    pub(super) fn feed(&mut self, piece: &[u8]) {
        if self.has_failed {
            return;
        }
        self.pending.extend_from_slice(piece);
        match std::str::from_utf8(&self.pending) {
            Ok(_) => self.pending.clear(),
            Err(error) if error.error_len().is_some() => self.has_failed = true,
            Err(error) => self.pending = self.pending.split_off(error.valid_up_to()),
        }
    }

    pub(super) fn is_valid(&self) -> bool {
        !self.has_failed
    }
}

fn has_prefix(name: &str, prefixes: &str) -> bool {
    let name = name.replace(['-', '_'], "");
    prefixes.split(' ').any(|prefix| name.starts_with(prefix))
}

/// Encodes text as Latin-1, or returns `None` if it contains characters outside that set.
pub(super) fn encode_latin1(text: &str) -> Option<Vec<u8>> {
    let encode = |character| match WINDOWS_1252.chars().position(|other| other == character) {
        Some(index) => Some(0x80 + index as u8),
        None => u8::try_from(character).ok(),
    };
    text.chars().map(encode).collect()
}

pub(super) fn decode_latin1(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for &byte in bytes {
        match byte {
            0x80..=0x9f => text.extend(WINDOWS_1252.chars().nth(usize::from(byte - 0x80))),
            _ => text.push(char::from(byte)),
        }
    }
    text
}

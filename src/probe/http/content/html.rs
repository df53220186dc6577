//! Searches HTML for a text as a reader sees it, although template engines write some of its
//! characters as references (HTML standard, section 13.1.4).

use super::charset::decode_latin1;
use super::search::StreamSearch;

const NO_BREAK_SPACE: char = '\u{a0}';
const NAMES: [(&str, char); 6] = [
    ("amp", '&'),
    ("lt", '<'),
    ("gt", '>'),
    ("quot", '"'),
    ("apos", '\''),
    ("nbsp", NO_BREAK_SPACE),
];
/// Maximum length of a reference, which allows for leading zeros.
const REFERENCE_BYTES_MAX: usize = 16;

/// A search in which references stand for their characters, and a no-break space for a space.
pub(super) struct HtmlSearch {
    search: StreamSearch,
    is_latin1: bool,
    /// The start of what may turn out to be a reference, or a no-break space in UTF-8.
    pending: Vec<u8>,
}

impl HtmlSearch {
    pub(super) fn new(text: &str, is_latin1: bool) -> HtmlSearch {
        let search = StreamSearch::new(text.replace(NO_BREAK_SPACE, " ").into());
        HtmlSearch { search, is_latin1, pending: Vec::new() }
    }

    pub(super) fn is_found(&self) -> bool {
        self.search.is_found()
    }

    pub(super) fn feed(&mut self, piece: &[u8]) {
        for &byte in piece {
            let completed = match (&self.pending[..], byte) {
                ([b'&', name @ ..], b';') => character_named(name),
                ([0xc2], 0xa0) => Some(NO_BREAK_SPACE),
                _ => None,
            };
            if let Some(character) = completed {
                self.pending.clear();
                self.feed_character(character);
            } else if self.continues_reference(byte) {
                self.pending.push(byte);
            } else {
                self.search.feed(&self.pending);
                self.pending.clear();
                match byte {
                    0x80.. if self.is_latin1 => self.feed_character(decode_latin1(byte)),
                    b'&' | 0xc2 => self.pending.push(byte),
                    _ => self.search.feed(&[byte]),
                }
            }
        }
    }

    fn continues_reference(&self, byte: u8) -> bool {
        self.pending.first() == Some(&b'&')
            && self.pending.len() < REFERENCE_BYTES_MAX
            && (byte.is_ascii_alphanumeric() || byte == b'#')
    }

    fn feed_character(&mut self, character: char) {
        let shown = if character == NO_BREAK_SPACE { ' ' } else { character };
        self.search.feed(shown.encode_utf8(&mut [0; 4]).as_bytes());
    }
}

/// Returns the character for which a reference stands. `name` is the part between `&` and `;`.
fn character_named(name: &[u8]) -> Option<char> {
    let name = std::str::from_utf8(name).ok()?;
    let Some(number) = name.strip_prefix('#') else {
        let (_, character) = NAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name))?;
        return Some(*character);
    };
    let code = match number.strip_prefix(['x', 'X']) {
        Some(digits) => u32::from_str_radix(digits, 16).ok()?,
        None => number.parse().ok()?,
    };
    // Browsers read the numbers from 128 to 159 as Windows-1252.
    u8::try_from(code).ok().map(decode_latin1).or(char::from_u32(code))
}

//! Searches HTML for a text as a reader sees it, although template engines write some of its
//! characters as references (HTML standard, section 13.1.4), and wrap and indent its lines.

use super::charset::decode_latin1;
use super::search::StreamSearch;

/// A browser shows this character only if it breaks the line there.
const SOFT_HYPHEN: char = '\u{ad}';
/// The names of the characters of Windows-1252, from 0x80 on. A `-` stands for an unused byte.
const LATIN1_NAMES: &str = "euro - sbquo fnof bdquo hellip dagger Dagger circ permil Scaron lsaquo \
    OElig - Zcaron - - lsquo rsquo ldquo rdquo bull ndash mdash tilde trade scaron rsaquo oelig - \
    zcaron Yuml nbsp iexcl cent pound curren yen brvbar sect uml copy ordf laquo not shy reg macr \
    deg plusmn sup2 sup3 acute micro para middot cedil sup1 ordm raquo frac14 frac12 frac34 iquest \
    Agrave Aacute Acirc Atilde Auml Aring AElig Ccedil Egrave Eacute Ecirc Euml Igrave Iacute \
    Icirc Iuml ETH Ntilde Ograve Oacute Ocirc Otilde Ouml times Oslash Ugrave Uacute Ucirc Uuml \
    Yacute THORN szlig agrave aacute acirc atilde auml aring aelig ccedil egrave eacute ecirc euml \
    igrave iacute icirc iuml eth ntilde ograve oacute ocirc otilde ouml divide oslash ugrave \
    uacute ucirc uuml yacute thorn yuml";
/// Maximum length of a reference, which allows for leading zeros.
const REFERENCE_BYTES_MAX: usize = 16;

/// A search in which references stand for their characters, and all runs of white space are equal.
pub(super) struct HtmlSearch {
    search: StreamSearch,
    is_latin1: bool,
    /// The start of what may turn out to be a reference, or a character in UTF-8.
    pending: Vec<u8>,
    layout: Layout,
}

impl HtmlSearch {
    pub(super) fn new(text: &str, is_latin1: bool) -> HtmlSearch {
        let mut layout = Layout::default();
        let shown: String = text.chars().filter_map(|character| layout.show(character)).collect();
        let search = StreamSearch::new(shown.into());
        HtmlSearch { search, is_latin1, pending: Vec::new(), layout: Layout::default() }
    }

    pub(super) fn is_found(&self) -> bool {
        self.search.is_found()
    }

    pub(super) fn feed(&mut self, piece: &[u8]) {
        for &byte in piece {
            if !self.pending.is_empty() && self.continue_pending(byte) {
                continue;
            }
            match byte {
                0x80.. if self.is_latin1 => self.feed_character(decode_latin1(byte)),
                b'&' | 0x80.. => self.pending.push(byte),
                _ => self.feed_character(char::from(byte)),
            }
        }
    }

    /// Adds `byte` to the pending bytes. If it can't belong to them, searches them as they are
    /// instead, and returns `false`.
    fn continue_pending(&mut self, byte: u8) -> bool {
        let has_room = self.pending.len() < REFERENCE_BYTES_MAX;
        let completed = match (&self.pending[..], byte) {
            ([b'&', name @ ..], b';') => character_named(name),
            ([b'&', ..], _) if has_room && (byte.is_ascii_alphanumeric() || byte == b'#') => {
                self.pending.push(byte);
                return true;
            }
            ([0x80..=0xff, ..], 0x80..0xc0) if has_room => {
                self.pending.push(byte);
                let Ok(text) = str::from_utf8(&self.pending) else { return true };
                text.chars().next()
            }
            _ => None,
        };
        match completed {
            Some(character) => self.feed_character(character),
            None => {
                self.search.feed(&self.pending);
                self.layout = Layout::default();
            }
        }
        self.pending.clear();
        completed.is_some()
    }

    fn feed_character(&mut self, character: char) {
        if let Some(shown) = self.layout.show(character) {
            self.search.feed(shown.encode_utf8(&mut [0; 4]).as_bytes());
        }
    }
}

/// Reduces each run of white space to one space.
#[derive(Default)]
struct Layout {
    follows_space: bool,
}

impl Layout {
    /// Returns what a reader sees of the next character.
    fn show(&mut self, character: char) -> Option<char> {
        if character == SOFT_HYPHEN {
            return None;
        }
        let followed_space = std::mem::replace(&mut self.follows_space, character.is_whitespace());
        if self.follows_space { (!followed_space).then_some(' ') } else { Some(character) }
    }
}

/// Returns the character for which a reference stands. `name` is the part between `&` and `;`.
fn character_named(name: &[u8]) -> Option<char> {
    let name = str::from_utf8(name).ok()?;
    let Some(number) = name.strip_prefix('#') else {
        return punctuation_named(name).or_else(|| {
            let index = LATIN1_NAMES.split(' ').position(|known| known == name)?;
            Some(decode_latin1(0x80 + index as u8))
        });
    };
    let code = match number.strip_prefix(['x', 'X']) {
        Some(digits) => u32::from_str_radix(digits, 16).ok()?,
        None => number.parse().ok()?,
    };
    // Browsers read the numbers from 128 to 159 as Windows-1252.
    u8::try_from(code).ok().map(decode_latin1).or(char::from_u32(code))
}

fn punctuation_named(name: &str) -> Option<char> {
    Some(match name {
        "amp" | "AMP" => '&',
        "lt" | "LT" => '<',
        "gt" | "GT" => '>',
        "quot" | "QUOT" => '"',
        "apos" => '\'',
        "period" => '.',
        "comma" => ',',
        "colon" => ':',
        "excl" => '!',
        "quest" => '?',
        "lpar" => '(',
        "rpar" => ')',
        "minus" => '−',
        "ensp" | "emsp" | "thinsp" => ' ',
        _ => return None,
    })
}

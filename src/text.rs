//! Text from outside made fit for a terminal or a log: nothing in it can move the
//! cursor, change colours, start a line or turn the reading direction; the same for HTML;
//! text cut or padded to columns; and likely spellings. JSON escapes the same characters in its own way.

pub mod columns;
pub mod saved;

use std::borrow::{Borrow, Cow};

/// Longest word for which a similar spelling is looked for, in bytes.
const HINT_LEN_MAX: usize = 40;

/// What programs put around a text.
pub const QUOTES: &[char] = &['"', '\'', '“', '”', '„', '‘', '’', '\u{200b}'];

/// `text` with every character that [`disturbs`] written as `\xHH` or, above U+00FF, `\u{HHHH}`.
/// A backslash stays as it is: this is for reading, not for undoing.
pub fn escape(text: &str) -> Cow<'_, str> {
    let escaped = |char: char| match u32::from(char) {
        _ if !disturbs(char) => char.to_string(),
        code @ 0..=0xff => format!("\\x{code:02x}"),
        code => format!("\\u{{{code:04x}}}"),
    };
    if text.contains(disturbs) { text.chars().map(escaped).collect() } else { text.into() }
}

pub fn escape_lines(text: &str) -> String {
    text.split('\n').map(escape).collect::<Vec<_>>().join("\n")
}

/// A frame of the live view, from another process: its lines and colours stay, and that it begins at the
/// top and erases what was there. All else is escaped.
pub fn tame(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let first = escape_lines(parts.next().unwrap_or_default());
    parts.fold(first, |tamed, part| {
        let end = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        let is_known = end.starts_with('m') || end == part && end.starts_with(['H', 'J', 'K']);
        tamed + if is_known { "\x1b[" } else { "\\x1b[" } + &escape_lines(part)
    })
}

/// Whether a character does something to a terminal or an editor instead of being shown.
pub fn disturbs(char: char) -> bool {
    let is_mark = matches!(char, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{feff}');
    let turns_text = matches!(char, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    char.is_control() || is_mark || turns_text
}

/// `text` as it may stand in HTML, XML and their attributes, also escaped as [`escape`] does.
pub fn html(text: &str) -> String {
    let text = escape(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    text.replace('"', "&quot;").replace('\'', "&#39;")
}

/// How many terminal columns an escaped text takes: each character is taken for one.
pub fn width(text: &str) -> usize {
    text.chars().count()
}

/// An escaped text in exactly so many columns: padded with spaces, or cut with an ellipsis at the end.
pub fn fit(text: &str, columns: usize) -> String {
    if width(text) <= columns {
        return format!("{text:columns$}");
    }
    let start: String = text.chars().take(columns.saturating_sub(1)).collect();
    if columns == 0 { start } else { start + "…" }
}

/// The candidate that `word` is most likely a misspelling of.
pub fn nearest<'a>(word: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let far_max = if word.len() > 4 { 2 } else { 1 };
    let is_short = |name: &&str| word.len().max(name.len()) <= HINT_LEN_MAX;
    let far = |name: &&str| distance(&word.to_ascii_lowercase(), &name.to_ascii_lowercase());
    candidates.filter(is_short).min_by_key(far).filter(|name| far(name) <= far_max)
}

/// How many bytes must be inserted, removed or changed to get from `a` to `b` (Levenshtein).
fn distance(a: &str, b: &str) -> usize {
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.bytes().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], i + 1);
        for (j, y) in b.bytes().enumerate() {
            let changed = diagonal + usize::from(x != y);
            diagonal = row[j + 1];
            row[j + 1] = changed.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[b.len()]
}

/// At most the first `max` bytes of a text, cut between characters.
pub fn cut(text: &str, max: usize) -> &str {
    (0..=max.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

/// A text with something else in place of some words, which may be names.
pub fn replace_words(text: &str, other: impl Fn(&str) -> Option<&'static str>) -> String {
    let is_end = |c: char| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '_' | '-');
    let replace = |piece: &str| {
        let (word, end) = piece.split_at(piece.rfind(is_end).unwrap_or(piece.len()));
        [other(word).unwrap_or(word), end].concat()
    };
    text.split_inclusive(is_end).map(replace).collect()
}

/// `a, b and 3 more`: no more than `most` of these names.
pub fn listed<S: Borrow<str>>(names: &[S], most: usize) -> String {
    let shown = names[..names.len().min(most)].join(", ");
    match names.len().saturating_sub(most) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// A line with its reason, if that is known.
pub fn with_cause(what: &str, cause: &str) -> String {
    if cause.is_empty() { what.to_string() } else { format!("{what}: {cause}") }
}

#[cfg(test)]
mod tests;

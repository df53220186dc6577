//! Text utilities: escaping, truncation, padding, wrapping and spelling suggestions.
//!
//! Untrusted text must be escaped before it reaches a terminal, a log or HTML, so that it cannot
//! move the cursor, change colours, start a new line or reverse the text direction. The JSON writer
//! escapes the same characters in JSON's own syntax.

pub mod encoding;
pub mod hex;
pub mod http;
pub mod redact;
mod sentences;
pub mod table;

use std::borrow::Cow;
use std::fmt::{Display, Write};

pub use sentences::wrap_sentences;

/// Maximum length in bytes of a word for which [`closest_match`] suggests a correction.
const HINT_LEN_MAX: usize = 40;

/// Quotation marks and invisible characters that often surround pasted text.
pub const QUOTES: &[char] = &['"', '\'', '“', '”', '„', '‘', '’', '\u{200b}'];

/// Replaces each character for which [`needs_escaping`] is true with `\xHH` or `\u{HHHH}`.
///
/// Backslashes are not escaped, so the result is for display only and cannot be unescaped.
pub fn escape(text: &str) -> Cow<'_, str> {
    if text.contains(needs_escaping) {
        text.chars().map(escape_char).collect()
    } else {
        text.into()
    }
}

fn escape_char(char: char) -> String {
    if !needs_escaping(char) {
        return char.to_string();
    }
    match u32::from(char) {
        code @ 0..=0xff => format!("\\x{code:02x}"),
        code => format!("\\u{{{code:04x}}}"),
    }
}

/// Like [`escape`], but preserves newlines.
pub fn escape_lines(text: &str) -> String {
    text.split('\n').map(escape).join("\n")
}

/// Sanitizes a screenful of terminal output that was rendered by another process.
///
/// Newlines are preserved, as are the escape sequences that set colours, move the cursor home or
/// erase text. All other control characters are escaped.
pub fn sanitize_frame(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let mut out = escape_lines(parts.next().unwrap_or_default());
    for part in parts {
        let command = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        let is_allowed = command.starts_with('m') || part.starts_with(['H', 'J', 'K']);
        out += if is_allowed { "\x1b[" } else { "\\x1b[" };
        out += &escape_lines(part);
    }
    out
}

/// Returns whether a character controls a terminal or editor instead of being displayed.
///
/// This covers control characters, bidirectional formatting, line and paragraph separators, and the
/// byte order mark.
pub fn needs_escaping(char: char) -> bool {
    let is_mark = matches!(char, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{feff}');
    let changes_layout = matches!(char, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    char.is_control() || is_mark || changes_layout
}

/// Escapes `text` for use in HTML or XML content and attributes. Control characters are made
/// visible as in [`escape`].
pub fn escape_html(text: &str) -> String {
    let text = escape(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    text.replace('"', "&quot;").replace('\'', "&#39;")
}

/// Returns whether `text` is one or more ASCII digits. Unlike `str::parse`, this rejects a sign.
pub fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether `text` has only ASCII letters, digits and the given `symbols`. It may be empty.
pub fn is_alphanumeric_or(text: &str, symbols: &[u8]) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || symbols.contains(&byte))
}

/// Returns the display width of escaped text, assuming one column per character.
pub fn width(text: &str) -> usize {
    text.chars().count()
}

/// Returns an upper bound of the columns that `text` takes. East Asian scripts and emoji take two
/// columns per character.
pub fn display_width(text: &str) -> usize {
    text.chars().map(|char| if char < '\u{2e80}' { 1 } else { 2 }).sum()
}

/// Pads escaped text with spaces, or truncates it with an ellipsis, to exactly `columns` columns.
pub fn fit(text: &str, columns: usize) -> String {
    if width(text) <= columns {
        return format!("{text:columns$}");
    }
    let start: String = text.chars().take(columns.saturating_sub(1)).collect();
    if columns == 0 { start } else { start + "…" }
}

/// Breaks a line at spaces so that it fits `columns`, indenting continuation lines by `indent`
/// spaces. A longer word stays whole. Each resulting line ends with a newline.
pub fn wrap(line: &str, columns: usize, indent: usize) -> String {
    wrap_words(line.split_inclusive(' '), columns, indent)
}

fn wrap_words<'a>(words: impl Iterator<Item = &'a str>, columns: usize, indent: usize) -> String {
    let mut out = String::new();
    let mut line = String::new();
    let mut line_width = 0;
    for word in words {
        let visible = display_width(word.trim_end());
        if visible > 0 && line_width + visible > columns && !line.trim().is_empty() {
            out += &(line.trim_end().to_string() + "\n");
            line = " ".repeat(indent);
            line_width = indent;
        }
        line += word;
        line_width += display_width(word);
    }
    out + line.trim_end() + "\n"
}

/// Returns the candidate that is closest to the misspelled `word`, if any is close enough.
pub fn closest_match<'a>(word: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let distance_max = if word.len() > 4 { 2 } else { 1 };
    let word = word.to_ascii_lowercase();
    let (candidate, distance) = candidates
        .filter(|candidate| word.len().max(candidate.len()) <= HINT_LEN_MAX)
        .map(|candidate| (candidate, edit_distance(&word, &candidate.to_ascii_lowercase())))
        .min_by_key(|(_, distance)| *distance)?;
    (distance <= distance_max).then_some(candidate)
}

/// Returns the Levenshtein distance between `a` and `b`, counted in bytes. If they differ only in
/// two adjacent bytes that are swapped, that counts as one edit.
fn edit_distance(a: &str, b: &str) -> usize {
    let common = a.bytes().zip(b.bytes()).take_while(|(x, y)| x == y).count();
    if let ([x, y, rest @ ..], [v, w, other @ ..]) =
        (&a.as_bytes()[common..], &b.as_bytes()[common..])
        && x == w
        && y == v
        && rest == other
    {
        return 1;
    }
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

/// Truncates `text` to at most `max` bytes, at a character boundary.
pub fn truncate(text: &str, max: usize) -> &str {
    &text[..text.floor_char_boundary(max)]
}

/// Joins the items of an iterator into one text, as `join` does for a slice.
pub trait Join: Iterator<Item: Display> + Sized {
    fn join(self, separator: &str) -> String {
        let mut text = String::new();
        for (index, item) in self.enumerate() {
            let _ = write!(text, "{}{item}", if index == 0 { "" } else { separator });
        }
        text
    }
}

impl<I: Iterator<Item: Display>> Join for I {}

/// Lists up to `max` names and counts the rest: `a, b and 3 more`.
pub fn format_list(names: impl IntoIterator<Item: Display>, max: usize) -> String {
    let mut names = names.into_iter();
    let shown = names.by_ref().take(max).join(", ");
    match names.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Like [`format_list`], but returns `None` if there are no names.
pub fn list_if_any(names: impl IntoIterator<Item: Display>, max: usize) -> Option<String> {
    let mut names = names.into_iter().peekable();
    names.peek().is_some().then(|| format_list(names, max))
}

/// Keeps the first `max` lines, and replaces any others with one that `summary` makes from their
/// number.
pub fn limit_lines(lines: &mut Vec<String>, max: usize, summary: fn(usize) -> String) {
    if lines.len() > max {
        let omitted = lines.drain(max..).count();
        lines.push(summary(omitted));
    }
}

/// Returns `text` with its first letter in upper case.
pub fn capitalise(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().into_iter().flat_map(char::to_uppercase).chain(chars).collect()
}

/// Appends a colon and `cause` to `message`, unless `cause` is empty.
pub fn with_cause(message: &str, cause: &str) -> String {
    if cause.is_empty() { message.to_string() } else { format!("{message}: {cause}") }
}

/// Implements `Display` in terms of a type's fields.
///
/// `display_as!(Zone: name)` delegates to one field, including any width and alignment.
/// `display_as!(Cidr: "{}/{}", network, len)` fills in a template.
macro_rules! display_as {
     ($type:ty: $field:tt) => {
         impl std::fmt::Display for $type {
             fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                 std::fmt::Display::fmt(&self.$field, f)
             }
         }
     };
     ($type:ty: $template:literal, $($field:tt),+) => {
         impl std::fmt::Display for $type {
             fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                 write!(f, $template, $(self.$field),+)
             }
         }
     };
 }
pub(crate) use display_as;

#[cfg(test)]
mod tests;

//! Removes comments and markup from a list, and splits its lines into cells.

use super::notes::{Notes, PROSE};
use super::protect_passwords;
use super::words::{is_address, is_digit, is_ip, is_one_of, strip_bullet};
use crate::base::text::Join;

/// The characters that may separate cells, in order of precedence.
const SEPARATORS: [char; 4] = ['|', ';', '\t', ','];

/// Blanks the lines that enclose a block of code in Markdown.
pub(super) fn without_fences(text: &str) -> String {
    let is_fence = |line: &str| line.trim().starts_with("```") && line.matches('`').count() == 3;
    text.lines().map(|line| if is_fence(line) { "" } else { line }).join("\n")
}

/// Removes comments, and turns links and line breaks within cells into separate words.
pub(super) fn clean(text: &str) -> (String, Notes) {
    let mut notes = Notes::default();
    let mut cleaned = String::new();
    for line in without_tags(&protect_passwords(text)).lines() {
        // A Markdown heading is read as a comment, but may name the customer of the rows below it.
        if line.starts_with("## ") {
            notes.add(PROSE, line);
        }
        cleaned += strip_comment(&unlink(line));
        cleaned.push('\n');
    }
    (cleaned, notes)
}

/// Replaces the HTML tags that format a cell with spaces.
fn without_tags(text: &str) -> String {
    let mut plain = String::new();
    for part in text.split_inclusive('>') {
        let (before, tag) = part.rsplit_once('<').unwrap_or_default();
        let (name, _) = tag.trim_start_matches('/').split_once([' ', '/', '>']).unwrap_or_default();
        if is_one_of("b br code img strong", name) && !tag.contains('\n') {
            plain.extend([before, " "]);
        } else {
            plain += part;
        }
    }
    plain
}

/// Reduces a Markdown link to its text, unless it leads to an address. A line that is only a link
/// keeps its bracket, which marks it as prose.
fn unlink(line: &str) -> String {
    let starts_with_link = strip_bullet(line.trim()).starts_with('[');
    let mut plain = String::new();
    for part in line.split_inclusive(')') {
        let is_alone = starts_with_link && part == line.trim_end();
        match part.split_once("](") {
            Some((text, path)) if !is_address(path) && !is_alone => {
                plain += &text.replace('[', "");
            }
            _ => plain += &part.replace("](", " ("),
        }
    }
    plain
}

/// Removes a trailing `#` comment. A `#` does not start a comment if it is inside a word, precedes
/// a number (`rack #2`), or is part of a row, as in `# | Host` or `rack #A,10.0.0.7`. It does at the
/// start of a line such as `#10.0.0.7 nas`.
fn strip_comment(line: &str) -> &str {
    let last_separator = line.rfind(SEPARATORS);
    let indent = line.len() - line.trim_start().len();
    for (offset, _) in line.match_indices('#') {
        let before = &line[..offset];
        let after = line[offset + 1..].trim_start_matches(' ');
        let is_inside_word = before.ends_with(|c: char| !c.is_whitespace());
        let is_data = after.starts_with(is_digit) || after.starts_with(SEPARATORS);
        let is_in_cell =
            offset > indent && !line[offset..].starts_with("# ") && last_separator > Some(offset);
        let mut words = after.split(|c| c == ' ' || SEPARATORS.contains(&c));
        let is_disabled = offset == indent && words.next().is_some_and(is_address);
        if is_disabled || (!is_inside_word && !is_data && !is_in_cell) {
            return before;
        }
    }
    line
}

/// Returns whether `line` carries no data: it is blank, a row of empty cells, a horizontal rule, or
/// Excel's `sep=;` directive.
pub(super) fn is_divider(line: &str) -> bool {
    let line = line.trim_prefix("sep=");
    line.chars().all(|c| c.is_whitespace() || ",;|-:=+".contains(c))
}

pub(super) fn has_markdown_table(text: &str) -> bool {
    text.lines().any(|line| line.starts_with('|') && line.contains('-') && is_divider(line))
}

/// Guesses the character that separates the cells of `line`, falling back to a space.
pub(super) fn detect_separator(line: &str) -> char {
    // Examine only the text before any URL, because a URL can contain separator characters. If the
    // line starts with a quoted URL, however, the first separator comes after it.
    let start = line.split("://").next().unwrap_or_default().trim_start();
    let is_quoted = !start.starts_with(char::is_alphanumeric) && !start.contains([' ', '\t', '=']);
    let text = if is_quoted { line } else { start }.trim_matches([' ', '\t', '\u{200b}']);
    // Ignore a trailing separator, which is often left over from copying an item out of a list.
    let text = text.trim_suffix([',', ';']);
    SEPARATORS
        .into_iter()
        .find(|separator| split_at_most(text, *separator, 2).len() > 1)
        .unwrap_or(' ')
}

pub(super) fn split_cells(line: &str, separator: char) -> Vec<&str> {
    split_at_most(line, separator, usize::MAX)
}

/// Splits `line` into at most `limit` cells, ignoring separators inside double quotes if those are
/// balanced.
///
/// If `separator` is a space, quotes and `limit` have no effect. The line is then split at double
/// spaces if it has any, and at whitespace otherwise.
pub(super) fn split_at_most(line: &str, separator: char, limit: usize) -> Vec<&str> {
    if separator == ' ' {
        if line.contains("  ") {
            return line.split("  ").filter(|cell| !cell.is_empty()).collect();
        }
        return line.split_whitespace().collect();
    }

    let is_balanced = line.matches('"').count().is_multiple_of(2);
    let mut in_quotes = false;
    let mut previous = ' ';
    let cells = line.splitn(limit, |c: char| {
        // After a digit, a quote that closes nothing stands for inches.
        in_quotes ^= c == '"' && is_balanced && (in_quotes || !previous.is_ascii_digit());
        previous = c;
        c == separator && !in_quotes
    });
    cells.collect()
}

/// Returns the start of `line` for a message. The rest of a row may have a password.
pub(super) fn excerpt(line: &str) -> String {
    // Lists of proxies and cameras have `HOST:PORT:USER:PASSWORD`.
    if let [first, second, _, _, ..] = line.split(':').collect::<Vec<_>>()[..]
        && (is_ip(first) || is_ip(second))
    {
        return excerpt(&format!("{first}:{second}:…"));
    }
    let mut cells = split_cells(line, detect_separator(line));
    cells.retain(|cell| !cell.trim().is_empty());
    // Of the words of a line, keep enough for `NAME HOST:PORT`.
    let shown = if detect_separator(line) == ' ' { 2 } else { 1 };
    let rest = if cells.len() > shown { " …" } else { "" };
    cells.truncate(shown);
    cells.join(" ").trim().to_string() + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searching the rest of the line for each `#` would take minutes here.
    #[test]
    fn a_line_full_of_hashes_is_read_in_one_pass() {
        let data = "a".to_string() + &" #1".repeat(1_000_000);
        assert_eq!(strip_comment(&(data.clone() + " # note")).len(), data.len() + 1);
    }
}

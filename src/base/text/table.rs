//! Plain-text tables.
//!
//! Text is left-aligned and numbers are right-aligned. Columns are two spaces apart, and lines have
//! no trailing whitespace.

use crate::base::text;

/// Renders a table, omitting columns that have neither a title nor content.
///
/// Cells are escaped, so they may contain untrusted text.
pub fn table<const N: usize>(titles: [&str; N], rows: &[[String; N]]) -> String {
    let mut lines = vec![titles.map(str::to_string)];
    for row in rows {
        lines.push(row.each_ref().map(|cell| text::escape(cell).into_owned()));
    }
    let mut out = vec![String::new(); lines.len()];
    for column in 0..N {
        let width = lines.iter().map(|line| text::display_width(&line[column])).max().unwrap_or(0);
        if width == 0 {
            continue;
        }
        let align_right = column > 0 && lines[1..].iter().all(|line| is_number(&line[column]));
        for (out, cell) in out.iter_mut().zip(lines.iter().map(|line| &line[column])) {
            let padding = " ".repeat(width - text::display_width(cell));
            *out += &if align_right {
                format!("{padding}{cell}  ")
            } else {
                format!("{cell}{padding}  ")
            };
        }
    }
    out.iter().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// Renders a table preceded by a blank line, or nothing if there are no rows.
pub fn following_table<const N: usize>(titles: [&str; N], rows: Vec<[String; N]>) -> String {
    if rows.is_empty() { String::new() } else { format!("\n{}", table(titles, &rows)) }
}

/// Returns whether a cell is numeric: `1,234`, `5.0ms`, `99.95 %`, or `-` for a missing value.
fn is_number(cell: &str) -> bool {
    let number = cell.trim_end_matches(" %");
    cell == "-" || number.starts_with(|c: char| c.is_ascii_digit()) && !number.contains([':', ' '])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_aligned_left_and_numbers_right() {
        let row = |a: &str, b: &str, c: &str| [a, b, c].map(str::to_string);
        let rows = [row("web", "1", "12ms"), row("web\u{1b}", "1,234", "10.0.0.7:80")];
        let expected = concat!(
            "NAME     COUNT  LAST\n",
            "web          1  12ms\n",
            "web\\x1b  1,234  10.0.0.7:80\n",
        );
        assert_eq!(table(["NAME", "COUNT", "LAST"], &rows), expected);
    }

    #[test]
    fn a_wide_character_takes_two_columns() {
        let rows = [["厨房", "up"], ["attic", "up"]].map(|row| row.map(str::to_string));
        assert_eq!(table(["NAME", "STATE"], &rows), "NAME   STATE\n厨房   up\nattic  up\n");
    }
}

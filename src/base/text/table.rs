//! Plain-text tables.
//!
//! Text is left-aligned and numbers are right-aligned. Columns are two spaces apart, and lines have
//! no trailing whitespace.

use crate::base::text;

/// The space between two columns, and the indentation of a cell that continues on the next line.
const GAP: usize = 2;

/// Renders a table, omitting columns that have neither a title nor content.
///
/// Cells are escaped, so they may contain untrusted text.
pub fn table<const N: usize>(titles: [&str; N], rows: &[[String; N]]) -> String {
    render(titles, rows, &[], usize::MAX)
}

/// Renders a table preceded by a blank line, or nothing if there are no rows.
pub fn following_table<const N: usize>(titles: [&str; N], rows: Vec<[String; N]>) -> String {
    fitted_table(titles, rows, &[], usize::MAX)
}

/// Like [`following_table`], for a terminal that is `width` columns wide.
///
/// While the table is too wide, the columns with the `optional` titles are left out, in that order.
/// After that, a long name in the first column gets a line of its own, and text in the last column
/// continues on further lines. No cell is truncated.
pub fn fitted_table<const N: usize>(
    titles: [&str; N],
    rows: Vec<[String; N]>,
    optional: &[&str],
    width: usize,
) -> String {
    if rows.is_empty() {
        return String::new();
    }
    format!("\n{}", render(titles, &rows, optional, width))
}

struct Column {
    index: usize,
    width: usize,
    is_numeric: bool,
}

fn render<const N: usize>(
    titles: [&str; N],
    rows: &[[String; N]],
    optional: &[&str],
    width: usize,
) -> String {
    let mut lines = vec![titles.map(str::to_string)];
    lines.extend(rows.iter().map(|row| row.each_ref().map(|it| text::escape(it).into_owned())));
    let widths = |index: usize| lines.iter().map(move |line| text::display_width(&line[index]));

    let mut columns = Vec::new();
    for index in 0..N {
        let is_numeric = index > 0 && lines[1..].iter().all(|line| is_number(&line[index]));
        columns.push(Column { index, width: widths(index).max().unwrap_or(0), is_numeric });
    }
    columns.retain(|column| column.width > 0);
    for title in optional {
        if fixed_width(&columns) > width {
            columns.retain(|column| titles[column.index] != *title);
        }
    }
    let excess = fixed_width(&columns).saturating_sub(width);
    if let Some(first) = columns.first_mut() {
        let available = first.width.saturating_sub(excess);
        first.width = widths(first.index).filter(|cell| *cell <= available).max().unwrap_or(0);
    }
    lines.iter().map(|cells| render_row(cells, &columns, width)).collect()
}

/// Returns the width of the columns that can't wrap, which are all but a last one of text.
fn fixed_width(columns: &[Column]) -> usize {
    let fixed = match columns {
        [rest @ .., last] if !last.is_numeric => rest,
        _ => columns,
    };
    fixed.iter().map(|column| column.width + GAP).sum::<usize>().saturating_sub(GAP)
}

fn render_row(cells: &[String], columns: &[Column], width: usize) -> String {
    let mut out = String::new();
    let mut line = String::new();
    for (position, column) in columns.iter().enumerate() {
        let cell = &cells[column.index];
        let Some(padding) = column.width.checked_sub(text::display_width(cell)) else {
            out += &text::wrap(cell, width, 0);
            line = " ".repeat(column.width + GAP);
            continue;
        };
        if column.is_numeric {
            line += &format!("{:padding$}{cell}{:GAP$}", "", "");
        } else if position + 1 < columns.len() {
            line += &format!("{cell}{:padding$}{:GAP$}", "", "");
        } else {
            return out + &append_wrapped(&line, cell, width);
        }
    }
    out + line.trim_end() + "\n"
}

/// Appends the last `cell` to `line`. If it is too long, it is wrapped within its column or moved
/// below the row, whichever takes fewer lines.
fn append_wrapped(line: &str, cell: &str, width: usize) -> String {
    let beside = text::wrap(&format!("{line}{cell}"), width, text::display_width(line));
    let mut below = text::wrap(&format!("{:GAP$}{cell}", ""), width, GAP);
    if !line.trim().is_empty() {
        below = format!("{}\n{below}", line.trim_end());
    }
    let fits = cell.is_empty() || beside.lines().all(|line| text::display_width(line) <= width);
    if fits && beside.lines().count() <= below.lines().count() { beside } else { below }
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
    fn a_narrow_table_loses_only_its_optional_columns_and_only_as_needed() {
        let rows = vec![["printer", "99.9 %", "12ms", "80ms"].map(str::to_string)];
        let titles = ["NAME", "UPTIME", "P50", "MAX"];
        for (width, expected) in [
            (27, "\nNAME     UPTIME   P50   MAX\nprinter  99.9 %  12ms  80ms\n"),
            (26, "\nNAME     UPTIME   P50\nprinter  99.9 %  12ms\n"),
            (15, "\nNAME     UPTIME\nprinter  99.9 %\n"),
            (14, "\nNAME  UPTIME\nprinter\n      99.9 %\n"),
        ] {
            assert_eq!(fitted_table(titles, rows.clone(), &["MAX", "P50"], width), expected);
        }
    }

    #[test]
    fn long_text_in_the_last_column_continues_on_further_lines() {
        let rows = [
            ["web", "40s", "refused"],
            ["db", "5m", "timed out after 3s"],
            ["nas", "1h", "no name server answered in time"],
            ["mail", "2s", "mail.example.org"],
        ];
        let rows = rows.map(|row| row.map(str::to_string)).to_vec();
        let expected = concat!(
            "\n",
            "OUTAGE  LASTED  WHY\n",
            "web        40s  refused\n",
            "db          5m  timed out\n",
            "                after 3s\n",
            "nas         1h\n",
            "  no name server answered\n",
            "  in time\n",
            "mail        2s\n",
            "  mail.example.org\n",
        );
        assert_eq!(fitted_table(["OUTAGE", "LASTED", "WHY"], rows, &[], 26), expected);
    }

    #[test]
    fn a_wide_character_takes_two_columns() {
        let rows = [["厨房", "up"], ["attic", "up"]].map(|row| row.map(str::to_string));
        assert_eq!(table(["NAME", "STATE"], &rows), "NAME   STATE\n厨房   up\nattic  up\n");
    }
}

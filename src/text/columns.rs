//! Tables for people: words to the left, numbers to the right, columns two spaces apart, no
//! space at the end of a line.

use crate::text;

/// A table as wide as it needs to be, without columns that have neither title nor text. Cells may hold
/// text from outside: they are escaped.
pub fn table<const N: usize>(titles: [&str; N], rows: &[[String; N]]) -> String {
    let escaped = |row: &[String; N]| row.each_ref().map(|cell| text::escape(cell).into_owned());
    let mut lines = vec![titles.map(str::to_string)];
    lines.extend(rows.iter().map(escaped));
    let mut out = vec![String::new(); lines.len()];
    for column in 0..N {
        let width = lines.iter().map(|line| text::width(&line[column])).max().unwrap_or(0);
        if width == 0 {
            continue;
        }
        let is_right = column > 0 && lines[1..].iter().all(|line| is_number(&line[column]));
        for (out, cell) in out.iter_mut().zip(lines.iter().map(|line| &line[column])) {
            let space = " ".repeat(width - text::width(cell));
            *out += &if is_right { format!("{space}{cell}  ") } else { format!("{cell}{space}  ") };
        }
    }
    out.iter().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// Another table below those before; nothing without rows.
pub fn below<const N: usize>(titles: [&str; N], rows: Vec<[String; N]>) -> String {
    if rows.is_empty() { String::new() } else { format!("\n{}", table(titles, &rows)) }
}

/// `1,234`, `5.0ms`, `99.95 %`, or a dash where there is none.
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
}

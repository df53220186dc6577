//! Splits a text into tables, each of which starts at a header row.

use super::heading::{is_login, is_private};
use super::line::parse_cron;
use super::ports::is_port_list;
use super::text::{detect_separator, has_markdown_table, is_divider, split_at_most, split_cells};
use super::words::{has_digit, is_address, is_host_name, is_one_of, strip_bullet, trim_markup};
use super::{Cell, ROW, Role, Row, SkipReason, Surroundings, Table, has_role};

/// Maximum number of columns, as in a spreadsheet. Any further text belongs to the last one.
const COLUMNS_MAX: usize = 16_384;
/// The number of empty cells that a short row may get, so that memory follows the size of the input.
const PADDING_MAX: usize = 16;
const MISALIGNED: &str = "expected one cell under each heading; check the separators and quotes";

/// Returns the tables in `text`. The first has the lines in front of any header row, and each of the
/// others comes with the separator of its headings.
pub(super) fn split(text: &str) -> Vec<(Table<'_>, Option<char>)> {
    let mut separators = vec![None];
    let mut tables = Vec::new();
    let mut rows = Vec::new();
    let mut header: Option<Header> = None;
    let mut is_in_table = false;
    // What surrounds the lines outside the tables. That is known only at the end.
    let mut outside = Surroundings::Lines;
    let mut current = Surroundings::Lines;

    let is_markdown = has_markdown_table(text);
    let mut previous = "";
    let mut lines = split_cells(text, '\n').into_iter().peekable();
    while let Some(line) = lines.next() {
        let follows_row = std::mem::replace(&mut previous, line).contains('|');
        if is_divider(line) {
            if !line.contains(['-', '=']) {
                is_in_table = false;
                current = Surroundings::Lines;
            }
            continue;
        }
        // On a page, neither a sentence nor the body of a table with unknown headings has headings.
        let is_underlined = lines.peek().is_some_and(|it| it.contains('-') && is_divider(it));
        let is_content =
            is_markdown && !is_underlined && (line.contains(", ") || (follows_row && !is_in_table));
        if let Some(next) = Header::parse(line, is_in_table).filter(|_| !is_content) {
            tables.push(std::mem::take(&mut rows));
            separators.push(Some(next.separator));
            let has_addresses = next.blank_row.len() > 1 && next.find(Role::is_address).is_some();
            outside = outside.max(if has_addresses && next.separator == '|' {
                Surroundings::Page
            } else if has_addresses {
                Surroundings::Sheet
            } else {
                Surroundings::Headings
            });
            // A short row of a spreadsheet may have no separator, unlike one in Markdown.
            if next.separator != '|' {
                current = Surroundings::Headings;
            }
            header = Some(next);
            is_in_table = true;
            continue;
        }
        // A table with unknown headings doesn't continue the previous one.
        if !is_in_table && is_underlined && line.contains('|') && !is_address(line) {
            header = None;
        }
        if let Some(header) = header.as_ref().filter(|header| header.is_misaligned(line)) {
            rows.extend(line.lines().map(|row| header.refuse(row)));
            continue;
        }
        let cells = header.as_ref().and_then(|header| header.split_row(line));
        is_in_table = cells.is_some();
        rows.push(match cells {
            Some(cells) if parse_cron(line).is_none() => Row::Cells(cells),
            _ => Row::Line(line, current),
        });
    }
    tables.push(rows);

    locate_lines(&mut tables, text, outside);
    let mut tables: Vec<_> = tables.into_iter().zip(separators).collect();
    // A router should get its name from the table of devices, and not from that of the VLANs.
    tables.sort_by_key(|(table, _)| has_only_neighbors(table));
    tables
}

/// Returns whether a table has a heading such as `Gateway`, but none for a device's own address.
fn has_only_neighbors(table: &Table) -> bool {
    let Some(Row::Cells(cells)) = table.first() else { return false };
    has_role(cells, Role::Neighbor) && !cells.iter().any(|cell| cell.role.is_address())
}

/// Settles the surroundings of the lines that are `outside` the tables with known headings.
fn locate_lines(tables: &mut [Table], text: &str, outside: Surroundings) {
    let is_page = has_markdown_table(text)
        && text.lines().any(|line| line.starts_with('|') && line.split('|').any(is_address));
    let mut is_start = outside == Surroundings::Lines;
    for row in tables.iter_mut().flatten() {
        let Row::Line(line, surroundings @ Surroundings::Lines) = row else { continue };
        if is_page && !line.contains('|') {
            *surroundings = Surroundings::Page;
        } else {
            is_start &=
                !line.split([',', ';', '|', '=']).any(|it| is_address(it) || is_port_list(it));
            *surroundings =
                if is_start && !has_digit(line) { Surroundings::Start } else { outside };
        }
    }
}

/// Returns whether `line` has the headings of a table.
pub fn is_header_row(line: &str) -> bool {
    detect_separator(line) != ' ' && Header::parse(line, false).is_some()
}

struct Header<'a> {
    line: &'a str,
    separator: char,
    /// An empty cell under each heading.
    blank_row: Vec<Cell<'a>>,
}

impl<'a> Header<'a> {
    /// Returns `None` unless `line` is a header row: it has known headings, and no addresses or ports.
    ///
    /// Within a table, a row such as `Server;Office` must not pass for a header, so one of the
    /// headings must then be unmistakable.
    fn parse(line: &'a str, is_in_table: bool) -> Option<Header<'a>> {
        let separator = detect_separator(line);
        // Jira and Confluence double the separators of a header row.
        let step = if line.starts_with("||") && line.ends_with("||") { 2 } else { 1 };
        let texts = split_at_most(line, separator, COLUMNS_MAX + 1);
        let headings = texts.into_iter().step_by(step).take(COLUMNS_MAX).map(trim_markup);
        // A heading such as `host.name` has one dot at most.
        let is_domain = |text: &str| text.matches('.').count() > 1 && is_host_name(text);
        let is_value = |text| is_domain(text) || is_address(text) || is_port_list(text);
        let starts_with_key = line.split_once(", ").is_some_and(|(first, _)| first.contains(": "));
        let is_prose = separator == ',' && (strip_bullet(line) != line || starts_with_key);
        if is_prose || headings.clone().any(is_value) || (separator == ' ' && line.contains('=')) {
            return None;
        }

        let mut cells: Vec<Cell> = headings.map(|text| Cell::in_column(text, "")).collect();
        name_after_first_column(&mut cells);
        // Without their headings, logins and early notes could be taken for names.
        let early = if line.starts_with('|') { 3 } else { 2 };
        let is_known = |(index, cell): &(usize, &Cell)| {
            let hides = is_login(cell.heading) || (*index < early && is_private(cell.heading));
            !matches!(cell.role, Role::Unknown | Role::OtherHost) || (hides && !is_in_table)
        };
        let known = cells.iter().enumerate().filter(is_known).count();
        let has = |role| has_role(&cells, role);
        let is_unmistakable = has(Role::Name) || has(Role::Ip) || has(Role::Url);
        // Without its heading, a URL's further cells could be taken for a part of its path.
        let starts_with_url = cells.len() > 2 && is_one_of("url", cells[0].heading);
        let is_header = if is_in_table {
            known > 1 && is_unmistakable
        } else {
            known > 1 || has(Role::Ip) || starts_with_url
        };
        // Words that are separated by single spaces could be a sentence.
        let is_tabular = separator != ' ' || line.contains("  ") || known == cells.len();
        (is_header && is_tabular).then_some(Header { line, separator, blank_row: cells })
    }

    /// Returns whether the cells of `line` may be under the wrong headings, because a stray quote
    /// joined several rows, or because a surplus separator may precede the port.
    fn is_misaligned(&self, line: &str) -> bool {
        let width = self.blank_row.len();
        let port = self.find(|role| role == Role::Port);
        let address = self.find(Role::is_address);
        let may_shift = port > Some(0) && port != address.map(|index| index + 1);
        let is_shifted = may_shift && split_cells(line, self.separator).len() > width;
        let rows = line.lines().filter(|part| part.split(self.separator).count() >= width);
        self.separator != ' ' && (is_shifted || rows.count() > 1)
    }

    /// Returns the index of the first column with such a role.
    fn find(&self, is_wanted: fn(Role) -> bool) -> Option<usize> {
        self.blank_row.iter().position(|cell| is_wanted(cell.role))
    }

    /// Refuses a misaligned `line`, of which a message shows only the name or the address.
    fn refuse(&self, line: &str) -> Row<'a> {
        let column = self.blank_row.iter().position(|it| it.may_name || it.role.is_address());
        let label = column.and_then(|column| line.split(self.separator).nth(column));
        Row::Refused(
            label.map_or(ROW, trim_markup).into(),
            SkipReason::Unparsable(MISALIGNED.into()),
        )
    }

    /// Returns the cells of `line`, or `None` if it doesn't have the shape of a row.
    fn split_row(&self, line: &'a str) -> Option<Vec<Cell<'a>>> {
        // Any text beyond the last column stays in the last cell.
        let texts = split_at_most(line, self.separator, self.blank_row.len());
        if !line.contains(self.separator) || texts.len() > self.blank_row.len() {
            return None;
        }
        // Between columns that are aligned with spaces, only the positions show an empty cell.
        let mut cells: Vec<Cell> =
            self.blank_row.iter().take(line.len() + PADDING_MAX).copied().collect();
        let mut aligned = Vec::new();
        for Cell { heading, .. } in cells.iter().filter(|_| self.separator == ' ') {
            let start = position(heading, self.line);
            aligned.push(texts.iter().find(|text| position(text.trim(), line) == start));
        }
        let is_aligned = aligned.iter().flatten().count() == texts.len();

        for (index, cell) in cells.iter_mut().enumerate() {
            let text = if is_aligned { aligned[index] } else { texts.get(index) };
            cell.text = text.map_or("", |text| trim_markup(text));
        }
        Some(cells)
    }
}

/// Lets the first column supply the names, unless another heading announces them. A column that
/// numbers the rows doesn't count.
fn name_after_first_column(cells: &mut [Cell]) {
    let has_names = cells.iter().any(|cell| cell.may_name && cell.role == Role::Unknown)
        || (has_role(cells, Role::Host) && has_role(cells, Role::Ip));
    let first = cells.iter_mut().find(|cell| !is_one_of(" # id no no. nr nr.", cell.heading));
    if let Some(first) = first.filter(|it| it.role != Role::Group && !is_private(it.heading)) {
        first.may_name |= !has_names;
    }
}

/// Returns the number of characters in front of `part`, which is a slice of `line`.
fn position(part: &str, line: &str) -> usize {
    let range = line.substr_range(part).expect("the part is a slice of the line");
    line[..range.start].chars().count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_row_of_a_wide_table_has_few_cells() {
        let header = "Name,IP,Port".to_string() + &",".repeat(2 * COLUMNS_MAX);
        let table = Header::parse(&header, false).unwrap();
        assert_eq!(table.blank_row.len(), COLUMNS_MAX);
        assert!(table.split_row("a,h,80").unwrap().len() < 2 * PADDING_MAX);
    }
}

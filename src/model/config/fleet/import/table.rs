//! Splits the rows of a table into cells under the headings of its first row.

use super::heading::{Role, is_login, is_private};
use super::{
    Cell, ROW, detect_separator, is_address, is_host_name, is_host_placeholder, is_one_of,
    is_port_list, split_cells, trim_markup,
};

/// Maximum number of columns, as in a spreadsheet. Any further text belongs to the last one.
const COLUMNS_MAX: usize = 16_384;
/// The number of empty cells that a short row may get, so that memory follows the size of the input.
const PADDING_MAX: usize = 16;

pub(super) struct Table<'a> {
    header: &'a str,
    separator: char,
    /// An empty cell under each heading.
    blank_row: Vec<Cell<'a>>,
}

impl<'a> Table<'a> {
    /// Starts a table if `line` is a header row: it has known headings, and no addresses or ports.
    ///
    /// Within a table, a row such as `Server;Office` must not pass for a header, so one of the
    /// headings must then be unmistakable.
    pub fn start(line: &'a str, is_in_table: bool) -> Option<Table<'a>> {
        let separator = detect_separator(line);
        // Jira and Confluence double the separators of a header row.
        let step = if line.starts_with("||") && line.ends_with("||") { 2 } else { 1 };
        let texts = split_cells(line, separator, COLUMNS_MAX + 1);
        let headings = texts.into_iter().step_by(step).take(COLUMNS_MAX).map(trim_markup);
        // A heading such as `host.name` has one dot at most.
        let is_domain = |text: &str| text.matches('.').count() > 1 && is_host_name(text);
        let is_value = |text| is_domain(text) || is_address(text) || is_port_list(text);
        if headings.clone().any(is_value) || line.contains("ansible_host=") {
            return None;
        }

        let mut cells: Vec<Cell> = headings.map(|text| Cell::in_column(text, "")).collect();
        name_after_first_column(&mut cells);
        // Without their headings, logins and early notes could be taken for names.
        let is_known = |(index, cell): &(usize, &Cell)| {
            let hides = is_login(cell.heading) || (*index < 2 && is_private(cell.heading));
            !matches!(cell.role, Role::Unknown | Role::OtherHost) || (hides && !is_in_table)
        };
        let known = cells.iter().enumerate().filter(is_known).count();
        let has = |role| cells.iter().any(|cell| cell.role == role);
        let is_unmistakable = has(Role::Name) || has(Role::Ip) || has(Role::Url);
        let is_header =
            if is_in_table { known > 1 && is_unmistakable } else { known > 1 || has(Role::Ip) };
        // Words that are separated by single spaces could be a sentence.
        let is_tabular = separator != ' ' || line.contains("  ") || known == cells.len();
        (is_header && is_tabular).then_some(Table { header: line, separator, blank_row: cells })
    }

    /// Returns whether the cells of `line` may be under the wrong headings, because a stray quote
    /// joined several rows, or because a surplus separator may precede the port.
    pub fn is_misaligned(&self, line: &str) -> bool {
        let width = self.blank_row.len();
        let port = self.blank_row.iter().position(|it| it.role == Role::Port);
        let address = self.blank_row.iter().position(|it| it.role.is_address());
        let may_shift = port > Some(0) && port != address.map(|index| index + 1);
        let is_too_long = split_cells(line, self.separator, usize::MAX).len() > width;
        let rows = line.lines().filter(|part| part.split(self.separator).count() >= width);
        self.separator != ' ' && ((may_shift && is_too_long) || rows.count() > 1)
    }

    /// Returns the cell by which a message can refer to the row in `line`.
    pub fn label<'l>(&self, line: &'l str) -> &'l str {
        let column = self.blank_row.iter().position(|it| it.may_name || it.role.is_address());
        column.and_then(|column| line.split(self.separator).nth(column)).map_or(ROW, trim_markup)
    }

    /// Returns the cells of `line`, or `None` if it doesn't have the shape of a row.
    pub fn split_row(&self, line: &'a str) -> Option<Vec<Cell<'a>>> {
        // Any text beyond the last column stays in the last cell.
        let texts = split_cells(line, self.separator, self.blank_row.len());
        if !line.contains(self.separator) || texts.len() > self.blank_row.len() {
            return None;
        }
        // Between columns that are aligned with spaces, only the positions show an empty cell.
        let mut cells: Vec<Cell> =
            self.blank_row.iter().take(line.len() + PADDING_MAX).copied().collect();
        let mut aligned = Vec::new();
        for Cell { heading, .. } in cells.iter().filter(|_| self.separator == ' ') {
            let start = position(heading, self.header);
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
    let has = |role| cells.iter().any(|cell| cell.role == role);
    let has_names = cells.iter().any(|cell| cell.may_name && cell.role == Role::Unknown)
        || (has(Role::Host) && has(Role::Ip));
    let first = cells.iter_mut().find(|cell| !is_one_of(" # id no no. nr nr.", cell.heading));
    if let Some(first) = first.filter(|it| it.role != Role::Group && !is_private(it.heading)) {
        first.may_name |= !has_names;
    }
}

/// Returns the number of characters in front of `part`, which is a slice of `line`.
fn position(part: &str, line: &str) -> usize {
    line[..part.as_ptr().addr() - line.as_ptr().addr()].chars().count()
}

/// Fills in the host and group of a row that only adds a service to the device `above` it, as merged
/// cells do. Such a row has no address, no name and nothing in front of the address column, except
/// after a bullet.
pub(super) fn fill_merged_cells<'a>(cells: &mut [Cell<'a>], above: &[Cell<'a>]) {
    let address = cells.iter().position(|cell| cell.role.is_address());
    for (index, cell) in cells.iter().enumerate() {
        let is_own = (Some(index) < address && cell.role != Role::Group)
            || (cell.role <= Role::Label && cell.role != Role::Port);
        let is_blank = cell.text.is_empty() || cell.text.starts_with(['-', '↳', '└']);
        if (is_own && !is_blank) || is_address(cell.text) || is_host_placeholder(cell.text) {
            return;
        }
    }
    for (cell, above) in cells.iter_mut().zip(above) {
        if cell.text.is_empty() && (cell.role.is_address() || cell.role == Role::Group) {
            cell.text = above.text;
        }
    }
}

/// Returns whether a row has a column for a name, but nothing except an IP address.
pub(super) fn is_spare(cells: &[Cell]) -> bool {
    cells.iter().all(|cell| cell.text.is_empty() != (cell.role == Role::Ip))
        && cells.iter().any(|cell| matches!(cell.role, Role::Name | Role::Label | Role::HostName))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_row_of_a_wide_table_has_few_cells() {
        let header = "Name,IP,Port".to_string() + &",".repeat(2 * COLUMNS_MAX);
        let table = Table::start(&header, false).unwrap();
        assert_eq!(table.blank_row.len(), COLUMNS_MAX);
        assert!(table.split_row("a,h,80").unwrap().len() < 2 * PADDING_MAX);
    }
}

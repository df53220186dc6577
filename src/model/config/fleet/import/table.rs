//! Splits the rows of a table into cells under the headings of its first row.

use super::heading::Role;
use super::{
    Cell, detect_separator, find_address, is_host_name, is_host_placeholder, is_port_list,
    split_cells, trim_markup,
};

pub(super) struct Table<'a> {
    header: &'a str,
    separator: char,
    /// The cells of the previous row. At first, they are empty.
    previous: Vec<Cell<'a>>,
}

impl<'a> Table<'a> {
    /// Starts a table if `line` is a header row: it has known headings, and no addresses or ports.
    ///
    /// Within a table, a row such as `Server;Office` must not pass for a header, so one of the
    /// headings must then be unmistakable.
    pub fn start(line: &'a str, is_in_table: bool) -> Option<Table<'a>> {
        let separator = detect_separator(line);
        let headings = split_cells(line, separator, usize::MAX);
        // A heading such as `host.name` has one dot at most.
        let is_domain = |text: &str| text.matches('.').count() > 1 && is_host_name(text);
        let mut texts = headings.iter().map(|heading| trim_markup(heading));
        if texts.any(|text| is_domain(text) || find_address(text).is_some() || is_port_list(text)) {
            return None;
        }

        let mut cells: Vec<Cell> = headings.iter().map(|text| Cell::in_column(text, "")).collect();
        for index in 1..cells.len() {
            // In `Switch, Port` or `Patch panel, Port`, the port is a socket.
            let previous = cells[index - 1].heading.to_lowercase();
            let has_sockets = matches!(&*previous, "switch" | "switch name" | "patch panel");
            if has_sockets && cells[index].heading.eq_ignore_ascii_case("port") {
                cells[index].role = Role::Foreign;
            }
        }
        let known = cells.iter().filter(|cell| cell.role != Role::Unknown).count();
        let has = |role| cells.iter().any(|cell| cell.role == role);
        let is_unmistakable = has(Role::Name) || has(Role::Ip) || has(Role::Url);
        let is_header =
            if is_in_table { known > 1 && is_unmistakable } else { known > 1 || has(Role::Ip) };
        // Words that are separated by single spaces could be a sentence.
        let is_tabular = separator != ' ' || line.contains("  ") || known == cells.len();
        (is_header && is_tabular).then_some(Table { header: line, separator, previous: cells })
    }

    /// Returns the cells of `line`, or `None` if it doesn't have the shape of a row.
    pub fn read_row(&mut self, line: &'a str) -> Option<Vec<Cell<'a>>> {
        // Any text beyond the last column stays in the last cell.
        let texts = split_cells(line, self.separator, self.previous.len());
        if !line.contains(self.separator) || texts.len() > self.previous.len() {
            return None;
        }
        // Between columns that are aligned with spaces, only the positions show an empty cell.
        let mut aligned = Vec::new();
        for Cell { heading, .. } in self.previous.iter().filter(|_| self.separator == ' ') {
            let start = position(heading, self.header);
            aligned.push(texts.iter().find(|text| position(text.trim(), line) == start));
        }
        let is_aligned = aligned.iter().flatten().count() == texts.len();

        let mut cells = self.previous.clone();
        for (index, cell) in cells.iter_mut().enumerate() {
            let text = if is_aligned { aligned[index] } else { texts.get(index) };
            cell.text = text.map_or("", |text| trim_markup(text));
        }
        if is_continuation(&cells) {
            for (cell, previous) in cells.iter_mut().zip(&self.previous) {
                if cell.text.is_empty() && (cell.role.is_address() || cell.role == Role::Group) {
                    cell.text = previous.text;
                }
            }
        }
        self.previous.clone_from(&cells);
        Some(cells)
    }
}

/// Returns the number of characters in front of `part`, which is a slice of `line`.
fn position(part: &str, line: &str) -> usize {
    line[..part.as_ptr().addr() - line.as_ptr().addr()].chars().count()
}

/// Returns whether a row only adds a service to the device above it, as merged cells do. Such a row
/// has no address, no name and nothing in front of the address column, except after a bullet.
fn is_continuation(cells: &[Cell<'_>]) -> bool {
    let address = cells.iter().position(|cell| cell.role.is_address());
    cells.iter().enumerate().all(|(index, cell)| {
        let is_own = (Some(index) < address && cell.role != Role::Group)
            || (cell.role <= Role::Label && cell.role != Role::Port);
        let is_blank = cell.text.is_empty() || cell.text.starts_with(['-', '↳', '└']);
        (is_blank || !is_own)
            && find_address(cell.text).is_none()
            && !is_host_placeholder(cell.text)
    })
}

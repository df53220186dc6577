//! Tells the user which columns were used although no heading announced them, and which headings would
//! settle that. It only observes what the rows have become, and decides nothing.

use std::collections::BTreeMap;

use super::heading::heads_names;
use super::ports::{find_protocol, has_ports};
use super::text::{detect_separator, split_cells};
use super::words::{is_ip, trim_markup};
use super::{Cell, Origin, Role, Row, Service, line};
use crate::config::quoted;

/// The heading for a column that is not to be used.
const UNUSED: &str = "Notes";

/// What a column was taken for. If its rows differ, the first of these counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Guess {
    Address,
    Ip,
    Port,
    Name,
    Protocol,
}

impl Guess {
    fn of_host(host: &str) -> Guess {
        if is_ip(host) { Guess::Ip } else { Guess::Address }
    }

    fn heading(self) -> &'static str {
        match self {
            Guess::Address => "Address",
            Guess::Ip => "IP",
            Guess::Port => "Port",
            Guess::Name => "Name",
            Guess::Protocol => "Protocol",
        }
    }

    fn content(self) -> &'static str {
        match self {
            Guess::Address | Guess::Ip => "addresses",
            Guess::Port => "ports",
            Guess::Name => "names",
            Guess::Protocol => "protocols",
        }
    }
}

/// The columns of rows that have the same shape.
#[derive(Default)]
struct Layout<'a> {
    /// The heading of each column, unless there is a guess for it.
    headings: Vec<&'a str>,
    guesses: BTreeMap<usize, Guess>,
}

/// The guesses about one table, and about the lines up to the next one.
#[derive(Default)]
pub(super) struct Guesses<'a> {
    /// The separator of the table's headings, if it has a line of them.
    separator: Option<char>,
    headed: Layout<'a>,
    /// The lines without headings, by their separator and the column of their address.
    bare: BTreeMap<(char, usize), Layout<'a>>,
}

impl<'a> Guesses<'a> {
    pub fn new(separator: Option<char>) -> Self {
        Guesses { separator, ..Guesses::default() }
    }

    /// Records which cells of `row` its `services` came from.
    pub fn observe(&mut self, row: &Row<'a>, services: &[Service]) {
        let Some(service) = services.iter().find(|it| it.host().is_some()) else { return };
        match row {
            Row::Cells(cells) => self.observe_cells(cells, service),
            Row::Line(line, _) => self.observe_line(line, service),
            Row::Refused(..) => {}
        }
    }

    fn observe_cells(&mut self, cells: &[Cell<'a>], service: &Service) {
        let layout = &mut self.headed;
        layout.headings.extend(cells.iter().skip(layout.headings.len()).map(|cell| cell.heading));
        let host =
            cells.iter().position(|it| it.role.is_address() && it.text.contains(&service.text));
        if let Some(index) = host.filter(|at| !Role::of(cells[*at].heading).is_address()) {
            layout.record(index, Guess::of_host(&service.text));
        }
        // Beside a column of names, another one only fills its gaps.
        if cells.iter().any(|cell| cell.role == Role::Name) {
            return;
        }
        let name = cells.iter().position(|it| it.may_name && has_name(it.text, service));
        if let Some(index) = name.filter(|_| name != host) {
            let heading = cells[index].heading;
            // Under another heading, a type would no longer select the check.
            if cells[index].role != Role::Type && !heads_names(heading, Role::of(heading)) {
                layout.record(index, Guess::Name);
            }
        }
    }

    fn observe_line(&mut self, line: &str, service: &Service) {
        let separator = detect_separator(line);
        let texts: Vec<&str> = split_cells(line, separator).into_iter().map(trim_markup).collect();
        let cells = line::to_cells(line, Origin::Import).unwrap_or_default();
        let ports = cells.iter().find(|cell| has_ports(cell) && service.endpoint.is_ok());
        let port =
            texts.iter().rposition(|text| ports.is_some_and(|it| std::ptr::eq(it.text, *text)));
        // Words between spaces are a table only if they are aligned, and have a number.
        if separator == ' ' && (port.is_none() || !line.trim().contains("  ")) {
            return;
        }
        let Some(host) = texts.iter().position(|text| *text == service.text) else { return };

        let layout = self.bare.entry((separator, host)).or_default();
        layout.headings.resize(layout.headings.len().max(texts.len()), "");
        let name = (0..texts.len()).find(|at| *at != host && has_name(texts[*at], service));
        for (index, text) in texts.iter().enumerate().filter(|(_, text)| !text.is_empty()) {
            layout.headings[index] = UNUSED;
            if index == host {
                layout.record(index, Guess::of_host(text));
            } else if Some(index) == port {
                layout.record(index, Guess::Port);
            } else if Some(index) == name {
                layout.record(index, Guess::Name);
            } else if find_protocol(text).is_some() {
                layout.record(index, Guess::Protocol);
            }
        }
    }

    pub fn into_lines(self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(separator) = self.separator.filter(|_| !self.headed.guesses.is_empty()) {
            lines.extend(self.headed.describe(separator));
        }
        for ((separator, _), layout) in self.bare {
            lines.extend(layout.describe(separator));
        }
        lines
    }
}

fn has_name(text: &str, service: &Service) -> bool {
    service.names.first().is_some_and(|name| text.contains(name))
}

impl Layout<'_> {
    fn record(&mut self, index: usize, guess: Guess) {
        let known = self.guesses.entry(index).or_insert(guess);
        *known = guess.min(*known);
    }

    fn describe(mut self, separator: char) -> Vec<String> {
        let mut parts = Vec::new();
        for (&index, guess) in &self.guesses {
            let column = match self.headings[index] {
                "" | UNUSED => (index + 1 - self.margin(separator)).to_string(),
                heading => quoted(heading),
            };
            parts.push(format!("{} in column {column}", guess.content()));
        }
        // A tab can't be copied from a terminal.
        let how = if separator == '\t' { ", with tabs for the commas" } else { "" };
        let mut lines = vec![
            format!("guessed: {}", parts.join(", ")),
            format!(
                "to settle that, give the rows these headings{how}: {}",
                self.header(separator)
            ),
        ];
        if self.guesses.values().any(|guess| *guess == Guess::Port) {
            self.guesses.retain(|_, guess| *guess != Guess::Port);
            lines.push(format!(
                "if those numbers are not ports, use these: {}",
                self.header(separator)
            ));
        }
        lines
    }

    /// Returns the number of cells in front of the first column, which is 1 in Markdown.
    fn margin(&self, separator: char) -> usize {
        usize::from(
            separator == '|' && self.headings[0].is_empty() && !self.guesses.contains_key(&0),
        )
    }

    fn header(&self, separator: char) -> String {
        let mut headings = Vec::new();
        for (index, heading) in self.headings.iter().enumerate() {
            let heading = self.guesses.get(&index).map_or(*heading, |guess| guess.heading());
            headings.push(heading.replace([',', ';', '|', '\n'], " "));
        }
        match separator {
            '\t' => headings.join(","),
            ' ' => headings.join("  "),
            _ => headings.join(&separator.to_string()),
        }
    }
}

//! The terminal table of targets, with one line per target and one column per location.

use super::{DIM, PLAIN, RED, Style, StyledLine, YELLOW};
use crate::base::text;
use crate::base::units::{age_text, latency_text};
use crate::manager::board::{Snapshot, TargetStatus};
use crate::manager::display::locations::{Cell, Class, Places, class, notes};
use crate::manager::evaluate::certificate::short;

/// Minimum width of a location column, which keeps the columns from shifting between frames.
const PLACE_COLUMNS: usize = 9;
/// Minimum width reserved for the notes at the end of a line.
const END_MIN: usize = 12;
/// Notes are omitted unless more than this many columns are available.
const NOTE_MIN: usize = 3;
/// Minimum terminal width for the address, latency and agent columns.
const WIDE: usize = 100;
/// Minimum terminal width for the statistics columns.
const ROOMY: usize = 140;

/// Builds the title line and one line per target, with as many location columns as fit.
pub(super) fn lines(s: &Snapshot, targets: &[TargetStatus<'_>], columns: usize) -> Vec<StyledLine> {
    let is_wide = columns >= WIDE;
    let number = |text: Option<String>, width| format!("{:>width$}", text.unwrap_or("-".into()));
    let each = |text: &dyn Fn(&TargetStatus<'_>) -> String| -> Vec<(String, Style)> {
        targets.iter().map(|target| (text(target), style(class(target)))).collect()
    };
    let agree = |target: &TargetStatus<'_>| {
        target.rows.iter().filter(|row| row.state == target.state).count()
    };
    let mut lines = vec![StyledLine::new(); targets.len() + 1];
    add_column(&mut lines, "TARGET", each(&|target| shortened(target.name.as_str(), columns / 3)));
    if is_wide {
        add_column(&mut lines, "ADDRESS", each(&|target| target.address.to_string()));
    }
    add_column(&mut lines, "STATE", each(&|target| format!("{:8}", state(target))));
    add_column(
        &mut lines,
        " FOR",
        each(&|target| number(target.since.map(|at| age_text(s.now.since(at))), 4)),
    );
    if is_wide {
        add_column(
            &mut lines,
            " LAST",
            each(&|target| number(target.last_us.map(latency_text), 5)),
        );
        add_column(
            &mut lines,
            "AGENTS",
            each(&|target| format!("{}/{}", agree(target), target.rows.len())),
        );
    }
    let shown = |target: &TargetStatus<'_>| {
        Some(short(target.certificate.filter(|_| is_wide || target.cert_due)?, s.now))
    };
    if targets.iter().any(|target| shown(target).is_some()) {
        add_column(&mut lines, "CERT", each(&|target| shown(target).unwrap_or_default()));
    }
    if columns >= ROOMY {
        add_column(
            &mut lines,
            "  P95",
            each(&|target| number(target.latest.p95_us.map(latency_text), 5)),
        );
        add_column(&mut lines, "FAIL", each(&|target| number(target.latest.failed.brief(), 4)));
        add_column(&mut lines, "LOSS", each(&|target| number(target.loss.brief(), 4)));
    }
    // The last column doesn't need a trailing gap.
    let available = columns.saturating_add(2).saturating_sub(width(&lines[0]));
    let [beside_end, alone] =
        [END_MIN + 2, 0].map(|end| available.saturating_sub(end) / (PLACE_COLUMNS + 2));
    // Prefer two location columns (the outlier and the rest) to the notes.
    let places = Places::new(targets, &s.agents).narrowed(beside_end.max(alone.clamp(1, 2)));
    for (at, place) in places.places.iter().enumerate() {
        let cells = places.lines.iter().map(|target| text_of(&target.cells[at]));
        add_column(&mut lines, &place.name, cells.collect());
    }
    add_notes(&mut lines, s, targets, columns);
    lines
}

/// Appends each target's notes to its line, if there is space.
fn add_notes(lines: &mut [StyledLine], s: &Snapshot, targets: &[TargetStatus<'_>], columns: usize) {
    let available = columns.saturating_sub(width(&lines[0]));
    if available >= END_MIN {
        lines[0].push(("WHY".to_string(), PLAIN));
    }
    if available > NOTE_MIN {
        for (line, target) in lines[1..].iter_mut().zip(targets) {
            line.push((notes(target, &s.agents, s.now), PLAIN));
        }
    }
    if available == 0 {
        for (last, _) in lines.iter_mut().filter_map(|line| line.last_mut()) {
            last.truncate(last.trim_end().len());
        }
    }
}

/// Appends a column that is as wide as its widest cell.
fn add_column(lines: &mut [StyledLine], title: &str, cells: Vec<(String, Style)>) {
    let cells = [(title.to_string(), PLAIN)].into_iter().chain(cells);
    let cells: Vec<_> =
        cells.map(|(text, style)| (text::escape(&text).into_owned(), style)).collect();
    let wide = cells.iter().map(|(text, _)| text::width(text)).max().unwrap_or(0);
    for (line, (text, style)) in lines.iter_mut().zip(cells) {
        line.push((format!("{text:wide$}  "), style));
    }
}

fn width(line: &StyledLine) -> usize {
    line.iter().map(|(text, _)| text::width(text)).sum()
}

fn text_of(cell: &Option<Cell>) -> (String, Style) {
    let text = |cell: &Cell| cell.us.map_or_else(|| cell.text.clone(), latency_text);
    let text = cell.as_ref().map_or(String::new(), text);
    (format!("{text:PLACE_COLUMNS$}"), cell.as_ref().map_or(PLAIN, |cell| style(cell.class)))
}

/// Shortens a name to about `max_len` characters by replacing its middle with an ellipsis.
fn shortened(name: &str, max_len: usize) -> String {
    let tail = max_len / 2;
    if name.len() <= max_len.max(4) {
        return name.to_string();
    }
    format!("{}…{}", &name[..max_len.max(4) - 1 - tail], &name[name.len() - tail..])
}

fn state(target: &TargetStatus<'_>) -> String {
    match target.state {
        state if target.muted.is_some() => format!("({state})"),
        _ if target.flapping => "flapping".to_string(),
        state => state.to_string(),
    }
}

fn style(class: Class) -> Style {
    match class {
        Class::Down => RED,
        Class::Slow => YELLOW,
        Class::Unreachable | Class::Muted => DIM,
        Class::Up => PLAIN,
    }
}

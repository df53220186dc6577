//! The board as text: the live view's frames and the tables of `status`.
//!
//! Pure. Always: a frame has at most `rows - 1` lines, none wider than the terminal, and all text
//! from outside is escaped. How the height is shared depends on the size alone, so that pages stay
//! put.

mod plain;
mod table;

use crate::alert::{Condition, On};
use crate::manager::board::{Board, Event, Snapshot, TargetStatus};
use crate::manager::show::places::cause;
use crate::model::Wall;
use crate::term::Size;
use crate::text;
use crate::units::{clock_text, count_text};

pub use plain::{tables, targets_table};

/// Lines other than the table's rows and what stands below: the header, the titles, the footer, and
/// blank lines between them.
const FRAME_LINES: usize = 6;
/// Most lines set aside for notes and events, which get an eighth of the others.
const BOTTOM_MAX: usize = 10;
/// Targets that are named without a line of their own.
const OTHERS_MAX: usize = 40;

/// How a piece of text looks in colour (ECMA-48, SGR).
type Style = &'static str;
const PLAIN: Style = "";
const DIM: Style = "\x1b[2m";
const RED: Style = "\x1b[1;31m";
const YELLOW: Style = "\x1b[33m";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Colour {
    On,
    Off,
}

/// The pieces of a line, not escaped. What is normal has no colour.
type StyledLine = Vec<(String, Style)>;

/// The frame that a live view asks for: its page, columns and rows, and whether in colour.
pub fn requested(board: &Board, now: Wall, terms: &[&str]) -> Option<String> {
    let [page, columns, rows, colour] = terms else { return None };
    let size = Size { columns: columns.parse().ok()?, rows: rows.parse().ok()? };
    let colour = if colour.is_empty() { Colour::Off } else { Colour::On };
    Some(draw(board, now, size, page.parse().ok()?, colour))
}

fn page_rows(size: Size) -> usize {
    size.rows.saturating_sub(FRAME_LINES + (size.rows / 8).min(BOTTOM_MAX)).max(1)
}

/// A whole frame that redraws in place: from the home position, each line cleared behind its text,
/// the rest of the screen cleared at the end. The page after the last is the first.
fn draw(board: &Board, now: Wall, size: Size, page: i32, colour: Colour) -> String {
    let rows = page_rows(size);
    let pages = board.target_count().div_ceil(rows).max(1);
    let page = page.rem_euclid(pages as i32) as usize;
    let snapshot = board.snapshot_page(now, page * rows, rows + OTHERS_MAX);
    let targets = snapshot.listed();
    let (shown, next) = targets.split_at(targets.len().min(rows));
    let mut lines = vec![header(&snapshot), StyledLine::default()];
    if snapshot.total == 0 {
        lines.push(vec![("Nothing to watch yet: the fleet has no targets.".to_string(), PLAIN)]);
    } else {
        lines.extend(table::lines(&snapshot, shown, size.columns));
    }
    lines.resize(3 + rows, StyledLine::default());
    lines.extend(others(next, size.columns));
    let footer_at = size.rows.saturating_sub(2);
    lines.extend(bottom(&snapshot, footer_at.saturating_sub(lines.len())));
    lines.resize(footer_at, StyledLine::default());
    let mut out = String::from("\x1b[H");
    for line in &lines {
        // After a full line the cursor is on its last column, which clearing would delete.
        let is_full = draw_line(line, size.columns, colour, &mut out) == 0;
        out += if is_full { "\n" } else { "\x1b[K\n" };
    }
    // One column less: the screen is cleared behind it.
    draw_line(&footer(page, pages), size.columns.saturating_sub(1), colour, &mut out);
    out + "\x1b[K\x1b[J"
}

/// Draws a line, escaped, and cut with an ellipsis after `columns`. Returns how many columns are left.
fn draw_line(line: &StyledLine, columns: usize, colour: Colour, out: &mut String) -> usize {
    let pieces: Vec<_> = line.iter().map(|(text, style)| (text::escape(text), *style)).collect();
    let width: usize = pieces.iter().map(|(text, _)| text::width(text)).sum();
    let is_cut = width > columns;
    let mut left = if is_cut { columns.saturating_sub(1) } else { columns };
    for (text, style) in pieces {
        let text: String = text.chars().take(left).collect();
        left -= text::width(&text);
        let is_plain = colour == Colour::Off || style == PLAIN || text.is_empty();
        *out += &if is_plain { text } else { format!("{style}{text}\x1b[0m") };
    }
    *out += if is_cut && columns > 0 { "…" } else { "" };
    columns.saturating_sub(width)
}

/// The time and the counts, the most important first, as the line may be cut.
fn header(s: &Snapshot) -> StyledLine {
    let (connected, agents) = (s.connected().count(), s.agents.len());
    let [down, slow, up, total] = [s.down, s.slow, s.up, s.total].map(|n| count_text(n as u64));
    let text = format!(
        "{} UTC  {connected}/{agents} agents  {down} down  {slow} slow  {up} up  of {total} targets",
        clock_text(s.now)
    );
    let style = match (s.down, s.slow) {
        (1.., _) => RED,
        (0, 0) if connected == agents => PLAIN,
        _ => YELLOW,
    };
    vec![(text, style)]
}

/// The names of targets that have no line here, in two; a blank one if there are none.
fn others(next: &[TargetStatus<'_>], columns: usize) -> Vec<StyledLine> {
    let name = |of: &TargetStatus<'_>| match of.state {
        _ if of.is_apart && of.is_wrong() => format!("{} partly up", of.name),
        state if of.is_wrong() => format!("{} {state}", of.name),
        _ => of.name.to_string(),
    };
    let names = next.iter().map(name).collect::<Vec<String>>().join(", ");
    let text = if names.is_empty() { names } else { format!("also {names}") };
    let full = text.get(..columns).filter(|full| full.len() < text.len());
    let end = full.map_or(text.len(), |full| full.rfind(' ').unwrap_or(columns));
    let (first, second) = text.split_at(end);
    let second = Some(second.trim_start()).filter(|line| !line.is_empty());
    [first].into_iter().chain(second).map(|line| vec![(line.to_string(), DIM)]).collect()
}

/// At most `room` lines: problems of agents in up to half of them, then the newest events.
fn bottom(s: &Snapshot, room: usize) -> Vec<StyledLine> {
    let mut agents: Vec<_> = s.agents.iter().collect();
    agents.sort_by_key(|agent| (!agent.has_reported, !agent.is_troubled()));
    let notes = agents.into_iter().map(|agent| (&agent.name, agent.notes(s.now).join(", ")));
    let notes = notes.filter(|(_, notes)| !notes.is_empty());
    let mut notes: Vec<_> = notes.map(|(name, notes)| format!("{name} {notes}")).collect();
    let most = room / 2;
    if notes.len() > most {
        let more = notes.len() + 1 - most;
        notes.truncate(most);
        notes.last_mut().into_iter().for_each(|last| *last = format!("and {more} more"));
    }
    let skipped = s.events.len().saturating_sub(room - notes.len());
    let notes = notes.into_iter().map(|note| vec![(note, YELLOW)]);
    notes.chain(s.events[skipped..].iter().map(|e| event(e))).collect()
}

fn event(event: &Event) -> StyledLine {
    let style = match event.change.as_ref().map(|change| (change.is.condition, change.on)) {
        Some((Condition::Down, _)) => RED,
        Some((Condition::Fine, On::Up | On::Agent | On::Partly)) => PLAIN,
        _ => YELLOW,
    };
    vec![(format!("{} {}", clock_text(event.at), cause(&event.text)), style)]
}

fn footer(page: usize, pages: usize) -> StyledLine {
    let pages = match pages {
        1 => String::new(),
        _ => format!("  page {}/{pages}  n Enter: next page  p Enter: previous", page + 1),
    };
    vec![(format!("Enter: leave{pages}"), DIM)]
}

#[cfg(test)]
mod tests;

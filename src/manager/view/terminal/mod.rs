//! Renders the current state of targets and agents as frames for the live view and as tables for
//! `status`.
//!
//! A frame has at most `rows - 1` lines, none wider than the terminal, and all external text is
//! escaped. The layout depends only on the sizes of the terminal and the fleet, and on whether any line is
//! measured, so page boundaries are stable.

mod brief;
mod plain;
mod sites;
mod table;

use crate::base::sort::CompactSort;
use crate::base::text::{self, Join};
use crate::base::time_zone::Zone;
use crate::base::units::{format_incident_length, pluralize};
use crate::manager::board::{Board, Event, Perspective, Snapshot, TargetStatus};
use crate::manager::view::line::worst_first;
use crate::manager::view::locations::{StateClass, class};
use crate::manager::view::tally::Tally;
use crate::model::alert::{Change, Condition, EventKind, Subject};
use crate::model::wording::Status;
use crate::model::{FailureDetail, Wall};
use crate::sys::terminal::Size;

pub use brief::BriefStatus;
pub use plain::single_agent_tables;
pub use plain::{tables, targets_table};

/// Number of lines taken by the header, column titles, footer and blank separators.
const FRAME_LINES: usize = 6;
/// Number of lines that the table of sites takes apart from its rows.
const SITES_FRAME_LINES: usize = 2;
/// Maximum number of lines that the tables leave for the agents' problems and the events. They get an
/// eighth of the screen's height, up to this limit.
const BOTTOM_MAX: usize = 10;
/// Maximum number of target names listed below the table as a preview of the following pages.
const OTHERS_MAX: usize = 40;

/// An SGR escape sequence (ECMA-48) that sets the colour of a piece of text.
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

/// A line as a sequence of unescaped, styled pieces. Only abnormal states are coloured.
type StyledLine = Vec<(String, Style)>;

/// Renders one frame of the live view, or returns `None` if `parameters` is malformed.
///
/// `parameters` holds the page number, the number of columns, the number of rows and a colour flag.
/// Times are shown in `zone`, which defaults to the fleet's time zone.
pub fn render_frame(
    board: &Board,
    now: Wall,
    zone: Option<Zone>,
    parameters: &[&str],
) -> Option<String> {
    let [page, columns, rows, colour] = parameters else { return None };
    let size = Size { columns: columns.parse().ok()?, rows: rows.parse().ok()? };
    let colour = if colour.is_empty() { Colour::Off } else { Colour::On };
    Some(draw(board, now, zone, size, page.parse().ok()?, colour))
}

/// Returns the number of lines that sites and targets share.
fn page_rows(size: Size) -> usize {
    size.rows.saturating_sub(FRAME_LINES + bottom_rows(size)).max(1)
}

fn bottom_rows(size: Size) -> usize {
    (size.rows / 8).min(BOTTOM_MAX)
}

/// Returns the number of sites to show. They get the lines that the targets leave, and at least a third.
fn site_rows(board: &Board, now: Wall, size: Size) -> usize {
    let agents = board.agent_statuses(now);
    if !agents.iter().any(sites::is_line_known) {
        return 0;
    }
    let available = page_rows(size).saturating_sub(SITES_FRAME_LINES);
    board
        .agent_count()
        .min(available.saturating_sub(board.target_count().max(1)).max(available / 3))
}

/// Renders a frame that overwrites the previous one in place.
///
/// The frame first moves the cursor to the top left corner. It erases whatever remains after each
/// line and below the last one. `page` is taken modulo the number of pages.
fn draw(
    board: &Board,
    now: Wall,
    zone: Option<Zone>,
    size: Size,
    page: i32,
    colour: Colour,
) -> String {
    let site_rows = site_rows(board, now, size);
    let rows = page_rows(size) - if site_rows > 0 { site_rows + SITES_FRAME_LINES } else { 0 };
    let pages = board.target_count().div_ceil(rows).max(1);
    let page = page.rem_euclid(pages as i32) as usize;
    let mut snapshot =
        board.partial_snapshot(Perspective::Screen, now, page * rows, rows + OTHERS_MAX);
    snapshot.zone = zone.unwrap_or(snapshot.zone);
    let targets = snapshot.targets_by_severity();
    let (shown, overflow) = targets.split_at(targets.len().min(rows));

    let mut lines = vec![header(&snapshot, size.columns), outage_line(&snapshot)];
    if site_rows > 0 {
        lines.extend(sites::live_lines(&snapshot, site_rows, size.columns));
    }
    if snapshot.total == 0 && snapshot.unassigned > 0 {
        lines.push(vec![("Nothing to watch yet: no agent probes the targets.".to_string(), PLAIN)]);
    } else if snapshot.total == 0 {
        lines.push(vec![("Nothing to watch yet: there are no targets.".to_string(), PLAIN)]);
    } else {
        lines.extend(table::lines(&snapshot, shown, size.columns, table::Purpose::Live { rows }));
    }
    lines.extend(overflow_lines(overflow, size.columns));
    let footer_at = size.rows.saturating_sub(2);
    let bottom = notes_and_events(&snapshot, size, footer_at.saturating_sub(lines.len()));
    lines.resize(footer_at - bottom.len(), StyledLine::default());
    lines.extend(bottom);

    let mut out = String::from("\x1b[H");
    for line in &lines {
        // Don't clear to the end of a line that fills the terminal's width. The cursor is still on
        // the last character, which would be erased.
        let is_full = draw_line(line, size.columns, colour, &mut out) == 0;
        out += if is_full { "\n" } else { "\x1b[K\n" };
    }
    // Leave the last column empty. Otherwise the cursor would stay on the footer's last character,
    // and clearing the rest of the screen would erase it.
    draw_line(&footer(page, pages), size.columns.saturating_sub(1), colour, &mut out);
    out + "\x1b[K\x1b[J"
}

/// Escapes `line` and appends it to `out`. A line wider than `columns` is truncated with an
/// ellipsis. Returns the number of unused columns.
fn draw_line(line: &StyledLine, columns: usize, colour: Colour, out: &mut String) -> usize {
    let pieces: Vec<_> = line.iter().map(|(text, style)| (text::escape(text), *style)).collect();
    let width: usize = pieces.iter().map(|(text, _)| text::width(text)).sum();
    let is_truncated = width > columns;

    let mut remaining = if is_truncated { columns.saturating_sub(1) } else { columns };
    for (text, style) in pieces {
        let text: String = text.chars().take(remaining).collect();
        remaining -= text::width(&text);
        if colour == Colour::Off || style == PLAIN || text.is_empty() {
            out.push_str(&text);
        } else {
            out.push_str(&format!("{style}{text}\x1b[0m"));
        }
    }
    if is_truncated && columns > 0 {
        out.push('…');
    }
    columns.saturating_sub(width)
}

/// Counts all targets by their state, as in `6 targets: 1 down, 5 up`.
pub fn count_targets(snapshot: &Snapshot) -> String {
    let total = pluralize(snapshot.total, "target");
    if snapshot.total == 0 {
        return total;
    }
    format!("{total}: {}", Tally::of(snapshot.statuses.iter().copied()))
}

/// Builds the header line. The agents and then the time give way to the counts of targets.
fn header(snapshot: &Snapshot, columns: usize) -> StyledLine {
    let connected = snapshot.connected().count();
    let agents = snapshot.agents.len();
    let share = if connected < agents { format!("{connected} of ") } else { String::new() };
    let counts = count_targets(snapshot);
    let timed = format!("{}  {counts}", snapshot.zone.local(snapshot.now).second());
    let whole = match &snapshot.agents[..] {
        [only] if only.name.names_built_in() => timed.clone(),
        _ => format!("{timed}  {share}{}", pluralize(agents, "agent")),
    };
    let text = [whole, timed].into_iter().find(|it| text::width(it) <= columns).unwrap_or(counts);

    let style = match snapshot.statuses.iter().filter(|it| it.has_problem()).map(class).min() {
        Some(StateClass::Down) => RED,
        None if connected == agents => PLAIN,
        _ => YELLOW,
    };
    vec![(text, style)]
}

/// Builds the line below the header, which is blank unless a site's internet or LAN is down.
fn outage_line(snapshot: &Snapshot) -> StyledLine {
    let outage = worst_first(&snapshot.agents).into_iter().find_map(|agent| {
        let problem = agent.outage().filter(|_| !agent.is_in_maintenance)?;
        Some((problem.sentence(agent.place()), RED))
    });
    Vec::from_iter(outage)
}

/// Lists the targets that don't fit on this page, in at most two lines. Returns one blank line if
/// there are no such targets.
fn overflow_lines(targets: &[TargetStatus<'_>], columns: usize) -> Vec<StyledLine> {
    if targets.is_empty() {
        return vec![vec![(String::new(), DIM)]];
    }
    let labels = targets.iter().map(overflow_label);
    let text = format!("also {}", labels.join(", "));
    if text.len() <= columns {
        return vec![vec![(text, DIM)]];
    }

    // Splitting at a byte offset is safe, because names and states are ASCII.
    let (first, rest) = text.split_at(text[..columns].rfind(' ').unwrap_or(columns));
    vec![vec![(first.to_string(), DIM)], vec![(rest.trim_start().to_string(), DIM)]]
}

/// Returns the label for a target that doesn't fit on the current page: its name, followed by its
/// state if it has a problem.
fn overflow_label(target: &TargetStatus<'_>) -> String {
    if !target.has_problem() {
        target.name.to_string()
    } else if target.is_partly_down {
        format!("{} partly up", target.name)
    } else {
        format!("{} {}", target.name, target.status().as_str())
    }
}

/// Formats the agents' problems and the newest events in at most `max_lines` lines. The problems
/// come first and take up to two thirds of the lines. Long texts are wrapped while lines remain.
fn notes_and_events(snapshot: &Snapshot, size: Size, max_lines: usize) -> Vec<StyledLine> {
    let notes = agent_notes(snapshot, max_lines * 2 / 3);
    let mut entries = Vec::from_iter(notes.into_iter().map(|note| (note, YELLOW)));
    let events_max = bottom_rows(size).min(max_lines - entries.len());
    let skipped = snapshot.events.len().saturating_sub(events_max);
    entries.extend(snapshot.events[skipped..].iter().map(|it| describe_event(it, snapshot)));

    let mut spare_lines = max_lines - entries.len();
    let mut lines = Vec::new();
    for (entry, style) in entries {
        let wrapped = text::wrap(&text::escape(&entry), size.columns, 2);
        let further_lines = wrapped.lines().skip(1).count();
        if further_lines <= spare_lines {
            spare_lines -= further_lines;
            lines.extend(wrapped.lines().map(|line| vec![(line.to_string(), style)]));
        } else {
            lines.push(vec![(entry, style)]);
        }
    }
    lines
}

/// Returns a line for each agent with a problem, most important first. If there are more than
/// `max_lines`, the last line counts the rest.
fn agent_notes(snapshot: &Snapshot, max_lines: usize) -> Vec<String> {
    let mut agents: Vec<_> = snapshot.agents.iter().collect();
    agents.compact_sort_by_key(|agent| (!agent.has_reported, !agent.needs_attention()));

    let mut lines = Vec::new();
    for agent in agents {
        let notes = agent.notes(snapshot.now).join(", ");
        if !notes.is_empty() {
            lines.push(format!("{} {notes}", agent.short_title()));
        }
    }

    if lines.len() > max_lines {
        text::limit_lines(&mut lines, max_lines.saturating_sub(1), |n| format!("and {n} more"));
        // There may be no space even for the count.
        lines.truncate(max_lines);
    }
    lines
}

fn describe_event(event: &Event, snapshot: &Snapshot) -> (String, Style) {
    let time = snapshot.zone.local(event.at).second();
    if let Some(change) = event.change.as_ref().filter(|change| is_switched_off(change, snapshot)) {
        return (format!("{time} {} {}", change.subject.name(), Status::Off), DIM);
    }
    let style = match event.change.as_ref().map(|change| (change.is.condition, change.on)) {
        Some((Condition::Down, _)) => RED,
        Some((Condition::Fine, EventKind::Up | EventKind::Agent | EventKind::Partly)) => PLAIN,
        _ => YELLOW,
    };
    let text = event.change.as_ref().and_then(|change| reword(change, snapshot));
    let text = text.unwrap_or_else(|| FailureDetail::without_destination(&event.text));
    (format!("{time} {text}"), style)
}

/// Returns whether `change` begins an outage of a target that may be off.
fn is_switched_off(change: &Change, snapshot: &Snapshot) -> bool {
    let Subject::Target(name) = &change.subject else { return false };
    change.is.condition == Condition::Down
        && snapshot.rows.iter().any(|row| row.target == *name && row.overall.has_alerts_off)
}

/// Describes `change` in the words of the tables above it, or returns `None` if the log has the same.
fn reword(change: &Change, snapshot: &Snapshot) -> Option<String> {
    let Change { subject, was, is, .. } = change;
    let has_other_word = [was.condition, is.condition].into_iter().any(|condition| {
        !matches!(condition, Condition::Fine | Condition::Lossy)
            && condition.plain_name(subject) != condition.display_name(subject)
    });
    // The log's line about a target that goes down has the reason, and only that word.
    let is_target_down = subject.names_target() && is.condition == Condition::Down;
    if !has_other_word || is_target_down {
        return None;
    }
    let site = snapshot.agents.iter().find(|it| subject.is_site() && it.name == *subject.name());
    let name = site.map_or(subject.name().as_str(), |site| site.short_title());
    let part = if matches!(subject, Subject::Line(_)) { "connection " } else { "" };
    let state = match (subject, was.condition, is.condition) {
        // The site may have been up all along, if it was the manager's line that failed.
        (Subject::Agent(_), Condition::Away, Condition::Fine) => "in contact again",
        (Subject::Line(_), _, Condition::Fine) => "back to normal",
        _ => is.condition.plain_name(subject),
    };
    let mut text = format!("{name}: {part}{state}");
    if is.is_fine() {
        text += &format!(" after {}", format_incident_length(change.counted()));
    }
    Some(text)
}

fn footer(page: usize, pages: usize) -> StyledLine {
    let mut text = "Enter: leave".to_string();
    if pages > 1 {
        text += &format!("  page {}/{pages}  n Enter: next page  p Enter: previous", page + 1);
    }
    vec![(text, DIM)]
}

#[cfg(test)]
mod tests;

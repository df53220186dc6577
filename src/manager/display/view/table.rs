//! The terminal table of targets, with one line per target and one column per location.

use std::collections::HashSet;

use super::{DIM, PLAIN, RED, Style, StyledLine, YELLOW};
use crate::base::text;
use crate::base::units::{format_age, format_latency};
use crate::manager::board::{RowStatus, Snapshot, State, TargetStatus};
use crate::manager::display::locations::{
    AgentIndex, Cell, LocationMatrix, StateClass, class, describe_missing_agents, reason, remarks,
    strip_connect_prefix,
};
use crate::manager::evaluate::certificate::short_status;
use crate::model::Wall;
use crate::model::wording::{NOT_MEASURED, Status};

/// Number of spaces between two columns.
const GAP: usize = 2;
/// Minimum width of a location column, which keeps the columns from shifting between frames.
const LOCATION_WIDTH: usize = 9;
/// Maximum number of location columns in a table whose cells would mostly be blank.
const SPARSE_LOCATIONS_MAX: usize = 20;
/// Minimum width reserved for the notes at the end of a line.
const NOTES_RESERVED: usize = 12;
/// Maximum width that a reason takes from the location columns.
const REASON_RESERVED_MAX: usize = 40;
/// The targets' notes are shown only if more than this many terminal columns are left for them.
const NOTE_MIN: usize = 3;
/// The address, latency and agent columns are shown only if the terminal is at least this many
/// characters wide.
pub(super) const WIDE: usize = 100;
/// Minimum terminal width for the age of the latest check.
const AGE_MIN: usize = 60;
/// Minimum terminal width for the statistics columns.
const STATISTICS_MIN: usize = 140;

/// What to do with notes that don't fit on a target's line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Overflow {
    /// Leave them to be truncated, so that each target takes one line.
    Cut,
    Wrap,
}

/// Builds the table's header line and the lines of the targets. Each agent location gets its own
/// column, as far as the terminal's width allows.
pub(super) fn lines(
    snapshot: &Snapshot,
    targets: &[TargetStatus<'_>],
    columns: usize,
    overflow: Overflow,
) -> Vec<StyledLine> {
    Table::new(snapshot, targets, columns, Purpose::Status).build(overflow)
}

/// Like [`lines`], for the live view.
pub(super) fn live_lines(
    snapshot: &Snapshot,
    targets: &[TargetStatus<'_>],
    columns: usize,
) -> Vec<StyledLine> {
    Table::new(snapshot, targets, columns, Purpose::Live).build(Overflow::Cut)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Status,
    /// The table follows each check. It gives the age of the latest, and says whether an unstable
    /// target is up or down right now.
    Live,
}

/// A table that is built from left to right.
struct Table<'s> {
    snapshot: &'s Snapshot,
    targets: &'s [TargetStatus<'s>],
    /// The width of the terminal.
    columns: usize,
    purpose: Purpose,
    /// The header, followed by a line for each target.
    lines: Vec<StyledLine>,
}

impl<'s> Table<'s> {
    fn new(
        snapshot: &'s Snapshot,
        targets: &'s [TargetStatus<'s>],
        columns: usize,
        purpose: Purpose,
    ) -> Table<'s> {
        let lines = vec![StyledLine::new(); targets.len() + 1];
        Table { snapshot, targets, columns, purpose, lines }
    }

    fn build(mut self, overflow: Overflow) -> Vec<StyledLine> {
        self.add_status_columns();
        if self.columns >= STATISTICS_MIN {
            self.add_statistics_columns();
        }
        let matrix = self.add_location_columns();
        let notes = self.notes(&matrix);
        self.with_notes(notes, overflow)
    }

    /// Appends each target's name and state and, on a wide terminal, its address and latency.
    fn add_status_columns(&mut self) {
        let Table { snapshot, columns, purpose, .. } = *self;
        let now = snapshot.now;
        let is_wide = columns >= WIDE;
        self.add("TARGET", |target| shortened(target.name.as_str(), columns / 3));
        if is_wide {
            self.add("ADDRESS", |target| target.address.to_string());
        }
        self.add("STATE", |target| format!("{:8}", state_label(target, purpose)));
        self.add_figure(" FOR", |target| target.since.map(|at| format_age(now.since(at))));
        if purpose == Purpose::Live && columns >= AGE_MIN {
            let index = AgentIndex::new(&snapshot.agents);
            self.add_figure("CHECKED", |target| {
                let at = latest_check_time(target, &index)?;
                Some(format!("{} ago", format_age(now.since(at))))
            });
        }
        if is_wide {
            self.add_figure(" LAST", |target| latest_duration(target).map(format_latency));
            self.add("AGENTS", |target| {
                let agreeing = target.rows.iter().filter(|row| row.state == target.state).count();
                format!("{agreeing}/{}", target.rows.len())
            });
        }
        if self.targets.iter().any(|target| certificate_label(target, is_wide, now).is_some()) {
            self.add("CERT", |target| certificate_label(target, is_wide, now).unwrap_or_default());
        }
    }

    fn add_statistics_columns(&mut self) {
        self.add_figure("  P95", |target| target.latest.p95_us.map(format_latency));
        self.add_figure("FAIL", |target| target.latest.failed.short_percent());
        self.add_figure("LOSS", |target| target.loss.short_percent());
    }

    /// Appends as many location columns as fit beside the reasons of failures, and at least one.
    fn add_location_columns(&mut self) -> LocationMatrix<'s> {
        let Table { snapshot, targets, columns, .. } = *self;
        let longest_reason = targets.iter().filter_map(reason).map(|text| text::width(&text)).max();
        // One more character is for the ellipsis that replaces further notes.
        let reserved =
            longest_reason.map_or(0, |width| width + 1).clamp(NOTES_RESERVED, REASON_RESERVED_MAX);
        // Each column is counted with a trailing `GAP` below, but the last column doesn't need one.
        // Add one `GAP` to the available width to compensate.
        let available = columns.saturating_add(GAP).saturating_sub(width(&self.lines[0]));
        let fit_with_notes = available.saturating_sub(reserved + GAP) / (LOCATION_WIDTH + GAP);
        let fit_without_notes = available / (LOCATION_WIDTH + GAP);
        // Show two location columns if they fit, even if that leaves no room for the notes. Two are
        // enough to show the most unusual location in one column and all other locations in the
        // other.
        let count = fit_with_notes.max(fit_without_notes.clamp(1, 2));
        // A pipe has no width, and a column for each of many sites would grow with their square.
        let cells: usize = targets.iter().map(|target| target.rows.len()).sum();
        let half_filled = 2 * cells / targets.len().max(1);
        let count = count.min(half_filled.max(SPARSE_LOCATIONS_MAX));

        let matrix = LocationMatrix::of_latest_checks(targets, &snapshot.agents, count);
        for (index, location) in matrix.locations.iter().enumerate() {
            let cells = matrix.rows.iter().map(|row| location_cell(row.cells[index].as_ref()));
            self.add_column(&location.name, cells.collect());
        }
        matrix
    }

    /// Returns each target's notes, the reason first. They repeat neither a cell of the same line,
    /// nor what an earlier line says about an agent.
    fn notes(&self, matrix: &LocationMatrix<'_>) -> Vec<String> {
        let Table { snapshot, targets, .. } = *self;
        let index = AgentIndex::new(&snapshot.agents);
        let mut said = HashSet::new();
        let mut all = Vec::new();
        for (target, row) in targets.iter().zip(&matrix.rows) {
            let mut notes = Vec::from_iter(reason(target));
            notes.retain(|reason| row.cells.iter().flatten().all(|cell| cell.text != *reason));
            if self.purpose == Purpose::Live && target.status() == Status::Unstable {
                notes.push(Status::Unstable.as_str().to_string());
            }
            if let Some(failed) = unconfirmed_failure(target) {
                notes.push(format!("last check: {}", strip_connect_prefix(&failed.text)));
            }
            let agents = index.of(target);
            notes.extend(remarks(target, &agents, snapshot.now, &snapshot.zone));
            let missing = describe_missing_agents(target, &agents);
            notes.extend(missing.filter(|missing| said.insert(missing.clone())));
            let muted = target.describe_muting().filter(|_| !target.is_paused());
            notes.extend(muted.map(|cause| cause.to_string()));
            all.push(text::escape(&notes.join(", ")).into_owned());
        }
        all
    }

    /// Appends each target's notes to its line as far as there is space.
    fn with_notes(self, notes: Vec<String>, overflow: Overflow) -> Vec<StyledLine> {
        let Table { mut lines, columns, .. } = self;
        let available = columns.saturating_sub(width(&lines[0]));
        if available >= NOTES_RESERVED {
            lines[0].push(("WHY".to_string(), PLAIN));
        }
        if available == 0 {
            for (last, _) in lines.iter_mut().filter_map(|line| line.last_mut()) {
                last.truncate(last.trim_end().len());
            }
        }

        let mut out = vec![lines.remove(0)];
        for (mut line, note) in lines.into_iter().zip(&notes) {
            let (first, mut rest) = match overflow {
                Overflow::Cut => (note.as_str(), ""),
                Overflow::Wrap if available < NOTES_RESERVED => ("", note.as_str()),
                Overflow::Wrap => split_line(note, available),
            };
            if available > NOTE_MIN {
                line.push((first.to_string(), PLAIN));
            }
            out.push(line);
            while !rest.is_empty() {
                let (part, later) = split_line(rest, columns.saturating_sub(GAP).max(1));
                out.push(vec![(format!("{:GAP$}{part}", ""), PLAIN)]);
                rest = later;
            }
        }
        out
    }

    /// Appends a column with a cell per target, in the colour of the target's state.
    fn add(&mut self, title: &str, cell_text: impl Fn(&TargetStatus<'_>) -> String) {
        let cells = self.targets.iter().map(|target| (cell_text(target), style(class(target))));
        self.add_column(title, cells.collect());
    }

    /// Like [`Table::add`], but aligns each value with the end of the title. A missing value is
    /// shown as `-`.
    fn add_figure(&mut self, title: &str, value: impl Fn(&TargetStatus<'_>) -> Option<String>) {
        let width = title.len();
        self.add(title, |target| format!("{:>width$}", value(target).as_deref().unwrap_or("-")));
    }

    /// Appends a column that is as wide as its widest cell.
    fn add_column(&mut self, title: &str, cells: Vec<(String, Style)>) {
        let cells = [(title.to_string(), PLAIN)].into_iter().chain(cells);
        let cells: Vec<_> =
            cells.map(|(text, style)| (text::escape(&text).into_owned(), style)).collect();
        let column_width = cells.iter().map(|(text, _)| text::width(text)).max().unwrap_or(0);
        for (line, (text, style)) in self.lines.iter_mut().zip(cells) {
            line.push((format!("{text:column_width$}{:GAP$}", ""), style));
        }
    }
}

/// Returns when any agent last checked `target`, on the manager's clock. For a heartbeat, that is
/// when its job last checked in.
fn latest_check_time(target: &TargetStatus<'_>, index: &AgentIndex<'_>) -> Option<Wall> {
    if target.address.kind.is_heartbeat() {
        return target.rows.iter().filter_map(|row| Some(row.last_run?.at)).max();
    }
    let times = index.of(target).into_iter().filter_map(|agent| {
        let at = target.rows.iter().find(|row| row.agent == agent.name)?.at?;
        let ahead_ms = agent.link.as_ref().and_then(|link| link.clock_offset_ms).unwrap_or(0);
        Some(Wall(at.0.saturating_add_signed(ahead_ms.saturating_neg())))
    });
    times.max()
}

/// Returns how long the latest check took, in microseconds. While the target is up, that would be
/// read as its latency, so a failed check has none.
fn latest_duration(target: &TargetStatus<'_>) -> Option<u64> {
    let agreeing = target.rows.iter().filter(|row| row.state == target.state);
    let latest = agreeing.max_by_key(|row| row.at)?;
    latest.us.filter(|_| latest.why.is_none() || target.state.is_responding() != Some(true))
}

/// Returns a row whose latest check has failed, although the target is still up for that agent.
fn unconfirmed_failure<'t>(target: &TargetStatus<'t>) -> Option<&'t RowStatus> {
    let is_unconfirmed =
        |row: &&RowStatus| row.why.is_some() && matches!(row.state, State::Up | State::Slow);
    target.rows.iter().copied().find(is_unconfirmed).filter(|_| reason(target).is_none())
}

/// Summarizes a target's certificate. On a narrow terminal, a certificate is only shown if it needs
/// attention.
fn certificate_label(target: &TargetStatus<'_>, is_wide: bool, now: Wall) -> Option<String> {
    let certificate = target.certificate.filter(|_| is_wide || target.cert_due)?;
    Some(short_status(certificate, now))
}

/// Splits `text` after at most `columns` characters, at a space if there is one.
fn split_line(text: &str, columns: usize) -> (&str, &str) {
    let Some((limit, next)) = text.char_indices().nth(columns) else { return (text, "") };
    let space = if next == ' ' { Some(limit) } else { text[..limit].rfind(' ') };
    let (first, rest) = text.split_at(space.unwrap_or(limit));
    (first, rest.trim_start())
}

fn width(line: &StyledLine) -> usize {
    line.iter().map(|(text, _)| text::width(text)).sum()
}

fn location_cell(cell: Option<&Cell>) -> (String, Style) {
    let (text, style) = match cell {
        None => (String::new(), PLAIN),
        Some(Cell { class, us: Some(us), .. }) => (format_latency(*us), style(*class)),
        // The words would leave too little space for the reason.
        Some(Cell { class, text, .. }) if text == NOT_MEASURED => ("-".to_string(), style(*class)),
        Some(Cell { class, text, .. }) => (text.clone(), style(*class)),
    };
    (format!("{text:LOCATION_WIDTH$}"), style)
}

/// Shortens a name to about `max_len` characters by replacing its middle with an ellipsis.
fn shortened(name: &str, max_len: usize) -> String {
    let tail = max_len / 2;
    if name.len() <= max_len.max(4) {
        return name.to_string();
    }
    format!("{}…{}", &name[..max_len.max(4) - 1 - tail], &name[name.len() - tail..])
}

/// Returns the name of the state, in parentheses if the target is muted but still probed.
fn state_label(target: &TargetStatus<'_>, purpose: Purpose) -> String {
    let mut overall = target.overall;
    // The live view mentions that among the notes.
    overall.flapping &= purpose != Purpose::Live;
    let word = overall.status().as_str();
    let is_muted = target.describe_muting().is_some() && !target.is_paused();
    if is_muted { format!("({word})") } else { word.to_string() }
}

pub(super) fn style(class: StateClass) -> Style {
    match class {
        StateClass::Down => RED,
        StateClass::Slow => YELLOW,
        StateClass::Unreachable | StateClass::Muted => DIM,
        StateClass::Up => PLAIN,
    }
}

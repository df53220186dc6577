//! The terminal table of targets, with one line per target and one column per location.
//!
//! The reason of a problem is the last thing to give way. If it lacks space, the table first loses the
//! age of the checks, and then merges its locations. A reason that is still too long continues on the
//! next line or, if the screen has none to spare, covers the cells that follow the target's state.

use super::{DIM, PLAIN, RED, Style, StyledLine, YELLOW};
use crate::base::text;
use crate::base::units::{format_age, format_latency};
use crate::manager::board::{RowStatus, Snapshot, TargetStatus};
use crate::manager::evaluate::certificate::short_status;
use crate::manager::view::locations::{
    AgentIndex, Cell, LocationMatrix, StateClass, class, describe_missing_agents,
    latest_check_cell, reason, remarks,
};
use crate::model::wording::{NOT_MEASURED, Reason, Status};
use crate::model::{FailureDetail, Wall};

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
/// Minimum terminal width for the address, latency, agent and certificate columns.
pub(super) const WIDE: usize = 100;
const AGE_TITLE: &str = "CHECKED";
/// Minimum terminal width for the statistics columns.
const STATISTICS_MIN: usize = 140;

/// Builds the table's header line and the lines of the targets. Each agent location gets its own
/// column, as far as the terminal's width allows.
pub(super) fn lines(
    snapshot: &Snapshot,
    targets: &[TargetStatus<'_>],
    columns: usize,
    purpose: Purpose,
) -> Vec<StyledLine> {
    let spare_lines = match purpose {
        Purpose::Status => usize::MAX,
        Purpose::Live { rows } => rows.saturating_sub(targets.len()),
    };
    let lines = vec![StyledLine::new(); targets.len() + 1];
    Table { snapshot, targets, columns, purpose, lines }.build(spare_lines)
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Status,
    /// The table follows each check, and gives the age of the latest. The view has `rows` lines
    /// below the header.
    Live {
        rows: usize,
    },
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
    /// Builds the table, whose notes may take `spare_lines` further lines.
    fn build(mut self, spare_lines: usize) -> Vec<StyledLine> {
        let Table { snapshot, targets, columns, purpose, .. } = self;
        let index = AgentIndex::new(&snapshot.agents);
        let notes =
            Vec::from_iter(targets.iter().map(|it| Notes::new(it, &index, snapshot, columns)));
        let problems = targets
            .iter()
            .zip(&notes)
            .filter(|(it, _)| it.has_problem() || it.notable_loss().is_some());
        let longest = problems.map(|(_, notes)| text::width(&notes.essential)).max();
        let reserved = longest.unwrap_or(0).clamp(NOTES_RESERVED, REASON_RESERVED_MAX);

        self.add("TARGET", |target| shortened(target.name.as_str(), columns / 3));
        if columns >= WIDE {
            self.add("ADDRESS", |target| target.address.to_string());
        }
        self.add("STATE", |target| format!("{:8}", state_label(target)));
        let kept_cells = self.lines[0].len();
        self.add_figure(" FOR", |target| target.since.map(|at| format_age(snapshot.now.since(at))));

        let locations_width = snapshot.agents.len().min(2) * (LOCATION_WIDTH + GAP);
        let needed = AGE_TITLE.len() + GAP + locations_width + reserved;
        if purpose != Purpose::Status && self.free_width() >= needed {
            self.add_figure(AGE_TITLE, |target| {
                let at = latest_check_time(target, &index)?;
                Some(format!("{} ago", format_age(snapshot.now.since(at))))
            });
        }
        if columns >= WIDE {
            self.add_detail_columns();
        }
        if columns >= STATISTICS_MIN {
            self.add_statistics_columns();
        }
        self.add_location_columns(reserved);
        self.with_notes(&notes, kept_cells, spare_lines)
    }

    fn free_width(&self) -> usize {
        self.columns.saturating_sub(width(&self.lines[0]))
    }

    fn add_detail_columns(&mut self) {
        let now = self.snapshot.now;
        self.add_figure(" LAST", |target| latest_duration(target).map(format_latency));
        self.add("AGENTS", |target| {
            let agreeing = target.rows.iter().filter(|row| row.state == target.state).count();
            format!("{agreeing}/{}", target.rows.len())
        });
        if self.targets.iter().any(|target| target.certificate.is_some()) {
            self.add("CERT", |target| {
                target.certificate.map_or_default(|it| short_status(it, now))
            });
        }
    }

    fn add_statistics_columns(&mut self) {
        self.add_figure("  P95", |target| {
            target.latest.p95_us.filter(|_| target.state.responds()).map(format_latency)
        });
        self.add_figure("FAIL", |target| target.latest.failed.short_percent());
        self.add_figure("LOSS", |target| target.loss.short_percent());
    }

    /// Appends as many location columns as leave the `reserved` width free, and at least one.
    fn add_location_columns(&mut self, reserved: usize) {
        let Table { snapshot, targets, .. } = *self;
        let count = self.free_width().saturating_sub(reserved) / (LOCATION_WIDTH + GAP);
        // A pipe has no width, and a column for each of many sites would grow with their square.
        let cells: usize = targets.iter().map(|target| target.rows.len()).sum();
        let half_filled = 2 * cells / targets.len().max(1);
        let count = count.clamp(1, half_filled.max(SPARSE_LOCATIONS_MAX));

        let matrix = LocationMatrix::within(targets, &snapshot.agents, count, latest_check_cell);
        for (index, location) in matrix.locations.iter().enumerate() {
            let cells = matrix.rows.iter().zip(targets);
            let cells = cells.map(|(row, target)| location_cell(row.cells[index].as_ref(), target));
            self.add_column(location, cells.collect());
        }
    }

    /// Appends each target's notes to its line, where they never cover the first `kept_cells`.
    fn with_notes(
        self,
        notes: &[Notes],
        kept_cells: usize,
        mut spare_lines: usize,
    ) -> Vec<StyledLine> {
        let available = self.free_width();
        let Table { mut lines, columns, .. } = self;
        if available >= NOTES_RESERVED {
            lines[0].push(("WHY".to_string(), PLAIN));
        }

        let mut out = vec![lines.remove(0)];
        for (mut line, notes) in lines.into_iter().zip(notes) {
            let (mut beside, mut below) = notes.wrap(available, columns);
            if below.len() > spare_lines {
                let needed = text::width(&notes.essential);
                while line.len() > kept_cells && width(&line) + needed > columns {
                    line.pop();
                }
                beside = &notes.essential;
                below.clear();
            }
            spare_lines -= below.len();
            line.extend((!beside.is_empty()).then(|| (beside.to_string(), PLAIN)));
            out.push(line);
            out.extend(below);
        }
        // Padding beyond the terminal's edge would be drawn as an ellipsis.
        for (last, _) in out.iter_mut().filter_map(|line| line.last_mut()) {
            last.truncate(last.trim_end().len());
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

/// The escaped text under a target's `WHY`.
struct Notes {
    all: String,
    /// The beginning of that text: the reason, and any silence or maintenance.
    essential: String,
}

impl Notes {
    fn new(
        target: &TargetStatus<'_>,
        index: &AgentIndex<'_>,
        snapshot: &Snapshot,
        columns: usize,
    ) -> Notes {
        let agents = index.of(target);
        // Without its agents, a target's last error says nothing about the present.
        let cause = describe_missing_agents(target, &agents).or_else(|| reason(target));
        // The bare word would only repeat the cell before it.
        let mut notes = Vec::from_iter(cause.map(|text| {
            if text == Reason::Refused.category() { format!("connection {text}") } else { text }
        }));
        if let Some(loss) =
            target.notable_loss().filter(|_| !target.is_lossy && columns < STATISTICS_MIN)
        {
            notes.extend(loss.short_percent().map(|share| format!("{share} packet loss")));
        }
        if let Some(failed) = unconfirmed_failure(target) {
            notes.push(format!("last check: {}", FailureDetail::without_destination(&failed.text)));
        }
        notes.extend(remarks(target, &agents, snapshot.now, &snapshot.zone));

        // For a target that is up, the error means little without the place that follows it.
        let mut essential = notes.len().min(if target.is_partly_down { 2 } else { 1 });
        let is_marked = target.is_silenced() || target.counted_as() == Status::Maintenance;
        if let Some(cause) = target.describe_muting().filter(|_| is_marked) {
            notes.insert(essential, cause.to_string());
            essential += 1;
        }
        let [all, essential] =
            [&notes[..], &notes[..essential]].map(|it| text::escape(&it.join(", ")).into_owned());
        Notes { all, essential }
    }

    /// Returns the text that fits into the `available` width, and lines of `columns` for the rest.
    fn wrap(&self, available: usize, columns: usize) -> (&str, Vec<StyledLine>) {
        let (beside, mut rest) = if text::width(&self.all) <= available {
            (self.all.as_str(), "")
        } else if text::width(&self.essential) <= available {
            (self.essential.as_str(), self.all[self.essential.len()..].trim_start_matches(", "))
        } else if available < NOTES_RESERVED {
            ("", self.all.as_str())
        } else {
            split_line(&self.all, available)
        };
        // A short rest stays in its column.
        let indent = if text::width(rest) <= available { columns - available } else { GAP };
        let mut below = Vec::new();
        while !rest.is_empty() {
            let (part, later) = split_line(rest, columns.saturating_sub(indent).max(1));
            below.push(vec![(" ".repeat(indent) + part, PLAIN)]);
            rest = later;
        }
        (beside, below)
    }
}

/// Returns when any agent last checked `target`, on the manager's clock. For a heartbeat, that is
/// when its job last checked in.
fn latest_check_time(target: &TargetStatus<'_>, index: &AgentIndex<'_>) -> Option<Wall> {
    if target.address.kind.is_heartbeat() {
        return target.rows.iter().filter_map(|row| Some(row.last_run?.at)).max();
    }
    let times = index.of(target).into_iter().filter_map(|agent| {
        let at = target.row_of(&agent.name)?.at?;
        let ahead_ms = agent.link.as_ref().and_then(|link| link.clock_offset_ms).unwrap_or(0);
        Some(at.offset_by(ahead_ms.saturating_neg()))
    });
    times.max()
}

/// Returns how long the latest check took, in microseconds. That is read as the target's present
/// latency, so a failed or an old check has none.
fn latest_duration(target: &TargetStatus<'_>) -> Option<u64> {
    let latest = target.latest_row()?;
    latest.us.filter(|_| latest.why.is_none() && target.state.responds())
}

/// Returns a row whose latest check has failed, although the target is still up for that agent.
fn unconfirmed_failure<'t>(target: &TargetStatus<'t>) -> Option<&'t RowStatus> {
    let is_unconfirmed = |row: &&RowStatus| row.why.is_some() && row.state.responds();
    target.rows.iter().copied().find(is_unconfirmed).filter(|_| reason(target).is_none())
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

fn location_cell(cell: Option<&Cell>, target: &TargetStatus<'_>) -> (String, Style) {
    let (text, style) = match cell {
        None => (String::new(), PLAIN),
        Some(Cell { class, us: Some(us), .. }) => (format_latency(*us), style(*class)),
        // The words would leave too little space for the reason.
        Some(Cell { class, text, .. }) if text == NOT_MEASURED || target.is_excused => {
            ("-".to_string(), style(*class))
        }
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

/// Returns the name of the state, in parentheses during maintenance.
fn state_label(target: &TargetStatus<'_>) -> String {
    let word = target.status().as_str();
    if target.counted_as() == Status::Maintenance { format!("({word})") } else { word.to_string() }
}

pub(super) fn style(class: StateClass) -> Style {
    match class {
        StateClass::Down => RED,
        StateClass::Slow => YELLOW,
        StateClass::Unreachable | StateClass::Muted => DIM,
        StateClass::Up => PLAIN,
    }
}

//! Recognises the rows that a list has switched off, as with `"enabled": false`.

use super::notes::USED;
use super::words::is_one_of;
use super::yaml::Node;
use super::{Cell, Notes, Role, Row};

/// What an import does with such rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DisabledRows {
    /// Their key is ignored like any other unknown one.
    Probe,
    Pause,
}

/// Returns whether `cell` switches its row off, or `None` if it is no switch.
fn switches_off(cell: &Cell) -> Option<bool> {
    let is_true = is_one_of("true yes 1", cell.text);
    if !is_true && !is_one_of("false no 0", cell.text) {
        return None;
    }
    if is_one_of("enabled active", cell.heading) {
        return Some(!is_true);
    }
    is_one_of("paused disabled", cell.heading).then_some(is_true)
}

/// Returns a cell for each member that switches `entry` on or off.
pub(super) fn switch_cells(entry: &Node) -> impl Iterator<Item = Cell<'_>> {
    entry.children.iter().filter_map(|member| {
        let text = member.text.as_deref()?;
        let cell = Cell { role: Role::Status, heading: &member.key, text, may_name: false };
        switches_off(&cell).and(Some(cell))
    })
}

/// Returns whether `row` is switched off, and notes its switches as used.
pub(super) fn read(row: &Row, notes: &mut Notes) -> bool {
    let Row::Cells(cells) = row else { return false };
    let mut is_disabled = false;
    for cell in cells {
        if let Some(is_off) = switches_off(cell) {
            notes.add(USED, cell.heading);
            is_disabled |= is_off;
        }
    }
    is_disabled
}

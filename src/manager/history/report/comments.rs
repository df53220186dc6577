//! Finds the comments of maintenance windows, which are in the fleet file but not in the catalogue.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use super::TargetReport;
use crate::model::config::{Fleet, Selection};
use crate::model::maintenance::{Maintenance, Span, Weekly, any_matches};

/// The settings of a window, apart from its targets and texts.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Schedule {
    weekly: Option<Weekly>,
    span: Span,
    zone: Option<String>,
    exclude: bool,
}

impl Schedule {
    fn of(window: &Maintenance) -> Schedule {
        let Maintenance { weekly, span, exclude, .. } = *window;
        Schedule { weekly, span, zone: window.zone.clone(), exclude }
    }
}

/// The fleet's windows that have a comment.
pub(super) struct Comments<'f> {
    fleet: &'f Fleet,
    selection: &'f Selection,
    /// Each window is paired with whether the selection may read its comment, once that is known.
    by_schedule: BTreeMap<Schedule, Vec<(&'f Maintenance, OnceCell<bool>)>>,
}

impl<'f> Comments<'f> {
    pub fn new(fleet: &'f Fleet, selection: &'f Selection) -> Comments<'f> {
        let mut by_schedule: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for window in fleet.maintenance.iter().filter(|window| window.comment.is_some()) {
            by_schedule.entry(Schedule::of(window)).or_default().push((window, OnceCell::new()));
        }
        for windows in by_schedule.values_mut() {
            windows.sort_by(|(a, _), (b, _)| a.targets.cmp(&b.targets));
        }
        Comments { fleet, selection, by_schedule }
    }

    /// Returns the comment of the `recorded` window, which covered `target`. Returns `None` if the
    /// window is no longer in the fleet file, or if the comment may be about somebody else.
    pub fn find(&self, recorded: &Maintenance, target: &TargetReport) -> Option<String> {
        let windows = self.by_schedule.get(&Schedule::of(recorded))?;
        let name_and_group = (&target.label, target.group.as_ref());
        // The window's patterns differ from the recorded ones if they have been edited since.
        let (window, is_readable) =
            match windows.binary_search_by(|(window, _)| window.targets.cmp(&recorded.targets)) {
                Ok(index) => &windows[index],
                Err(_) => windows
                    .iter()
                    .find(|(window, _)| any_matches(&window.targets, name_and_group))?,
            };
        let is_readable = any_matches(&window.targets, name_and_group)
            && *is_readable.get_or_init(|| self.selection.may_read_comment(window, self.fleet));
        window.comment.clone().filter(|_| is_readable)
    }
}

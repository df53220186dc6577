//! Finds the comments of maintenance windows, which are in the fleet file but not in the catalogue.

use std::collections::BTreeMap;

use super::TargetReport;
use crate::base::sort::CompactSort;
use crate::fleet::Fleet;
use crate::model::maintenance::{Maintenance, Span, Weekly, any_matches};

/// The settings of a window, apart from its targets, texts and zone. The zone may have been another.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Schedule {
    weekly: Option<Weekly>,
    span: Span,
    exclude: bool,
}

impl Schedule {
    fn of(window: &Maintenance) -> Schedule {
        let Maintenance { weekly, span, exclude, .. } = *window;
        Schedule { weekly, span, exclude }
    }
}

/// The fleet's windows that have a comment.
pub(super) struct Comments<'f> {
    by_schedule: BTreeMap<Schedule, Vec<&'f Maintenance>>,
}

impl<'f> Comments<'f> {
    pub fn new(fleet: &'f Fleet) -> Comments<'f> {
        let mut by_schedule: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for window in fleet.maintenance.iter().filter(|window| window.comment.is_some()) {
            by_schedule.entry(Schedule::of(window)).or_default().push(window);
        }
        for windows in by_schedule.values_mut() {
            windows.compact_sort_by(|a, b| a.targets.cmp(&b.targets));
        }
        Comments { by_schedule }
    }

    /// Returns the comment of the `recorded` window, which covered `target`. Returns `None` if the
    /// window is no longer in the fleet file.
    pub fn find(&self, recorded: &Maintenance, target: &TargetReport) -> Option<String> {
        let windows = self.by_schedule.get(&Schedule::of(recorded))?;
        let name_and_group = (&target.label, target.group.as_ref());
        // The window's patterns differ from the recorded ones if they have been edited since.
        let covers = |window: &&&Maintenance| any_matches(&window.targets, name_and_group);
        let window = match windows.binary_search_by(|window| window.targets.cmp(&recorded.targets))
        {
            Ok(index) => windows.get(index).filter(covers),
            Err(_) => windows.iter().find(covers),
        };
        window?.comment.clone()
    }
}

//! The history of the maintenance windows, and the periods in which each one applied to a target.
//!
//! A window applies for as long as it is in the fleet file, and covers the targets that its
//! patterns match at the time.
//!
//! A one-off window has explicit dates. If it is added after its start date, it also applies
//! retroactively. This retroactive effect is cancelled if the window is later replaced by an
//! overlapping one with the same patterns, which is taken to be a correction.

use std::collections::BTreeMap;
use std::iter::successors;
use std::sync::Arc;

use super::Catalogue;
use super::target::{CatalogueTarget, Version};
use crate::model::Wall;
use crate::model::config::Fleet;
use crate::model::maintenance::{Maintenance, Pattern, Span, any_matches};

/// A maintenance window, and the period for which it was in the fleet file.
#[derive(Debug, Clone)]
pub(super) struct ListedWindow {
    pub window: Arc<Maintenance>,
    pub listed: Span,
    /// Whether the window was corrected: deleted, and then replaced by an overlapping window with
    /// the same target patterns.
    is_corrected: bool,
}

impl ListedWindow {
    pub fn new(window: Arc<Maintenance>, entered: Wall) -> ListedWindow {
        ListedWindow { window, listed: Span { from: entered, ..Span::ALL }, is_corrected: false }
    }
}

/// A period in which a maintenance window applied to a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MaintenancePeriod {
    pub span: Span,
    /// When the window was added to the fleet file, or `Wall(0)` if it was there from the start. If
    /// this is later than the start of `span`, the window was added retroactively.
    pub entered: Wall,
    /// Whether reports leave this period out when they calculate uptime.
    pub exclude: bool,
}

/// The occurrences of all maintenance windows within some period.
pub(crate) struct Occurrences<'c>(Vec<(&'c ListedWindow, Vec<Span>)>);

impl Catalogue {
    /// Marks each one-off window that was deleted and then replaced by an overlapping window with
    /// the same target patterns. A marked window no longer applies retroactively.
    pub(super) fn mark_corrected_windows(&mut self) {
        let mut by_patterns: BTreeMap<Vec<Pattern>, Vec<&mut ListedWindow>> = BTreeMap::new();
        for one_off in self.windows.values_mut().filter(|one_off| one_off.window.weekly.is_none()) {
            by_patterns.entry(one_off.window.targets.clone()).or_default().push(one_off);
        }
        for mut windows in by_patterns.into_values() {
            let mut later = &mut windows[..];
            while let Some((old, rest)) = later.split_first_mut() {
                old.is_corrected = rest.iter().any(|new| {
                    new.listed.from >= old.listed.until
                        && new.window.span.overlap(old.window.span).is_some()
                });
                later = rest;
            }
        }
    }

    /// Returns the occurrences of all maintenance windows within `period`, up to `limit` per
    /// window.
    pub(crate) fn occurrences(&self, period: Span, limit: usize) -> Occurrences<'_> {
        let mut all = Vec::new();
        for listed_window in self.windows.values() {
            let is_retroactive =
                listed_window.window.weekly.is_none() && !listed_window.is_corrected;
            let from = if is_retroactive { Wall(0) } else { listed_window.listed.from };
            let Some(within) = period.overlap(Span { from, ..listed_window.listed }) else {
                continue;
            };
            let window = &listed_window.window;
            let spans = successors(window.next(within.from), |span| window.next(span.until));
            let spans: Vec<Span> =
                spans.map_while(|span| span.overlap(within)).take(limit).collect();
            if !spans.is_empty() {
                all.push((listed_window, spans));
            }
        }
        Occurrences(all)
    }
}

impl Occurrences<'_> {
    /// Returns the maintenance periods that apply to `target`, in the order in which their windows
    /// were added.
    pub fn of(&self, target: &CatalogueTarget) -> Vec<MaintenancePeriod> {
        let mut periods: Vec<MaintenancePeriod> = Vec::new();
        for (listed_window, spans) in &self.0 {
            let extent = Span { from: spans[0].from, until: spans[spans.len() - 1].until };
            for (era, version) in target.eras() {
                let Some(era) = era.overlap(extent) else { continue };
                let Some(covered) = covered_part(listed_window, target, version, era) else {
                    continue;
                };
                for span in spans.iter().filter_map(|span| span.overlap(covered)) {
                    let entered = listed_window.listed.from;
                    let exclude = listed_window.window.exclude;
                    push_period(&mut periods, MaintenancePeriod { span, entered, exclude });
                }
            }
        }
        periods
    }
}

/// Appends a maintenance period, or extends the previous one if the two are adjacent parts of the
/// same period. Such parts arise when the target is edited during maintenance.
fn push_period(periods: &mut Vec<MaintenancePeriod>, period: MaintenancePeriod) {
    match periods.last_mut() {
        Some(last)
            if last.span.until == period.span.from
                && (last.entered, last.exclude) == (period.entered, period.exclude) =>
        {
            last.span.until = period.span.until;
        }
        _ => periods.push(period),
    }
}

/// Returns the part of `era` in which the patterns of `listed_window` match `target`, or `None` if
/// there is no such part. `era` is the period in which `version` was the target's configuration.
fn covered_part(
    listed_window: &ListedWindow,
    target: &CatalogueTarget,
    version: &Version,
    era: Span,
) -> Option<Span> {
    let entered = listed_window.listed.from;
    let patterns = &listed_window.window.targets;
    let state = &version.state;
    let covers_before =
        era.from < entered && matches_afterwards(patterns, target, version, entered);
    let covers_after =
        entered < era.until && any_matches(patterns, (&state.name, state.traits.group.as_ref()));
    match (covers_before, covers_after) {
        (true, true) => Some(era),
        (true, false) => era.overlap(Span { from: Wall(0), until: entered }),
        (false, true) => era.overlap(Span { from: entered, ..Span::ALL }),
        (false, false) => None,
    }
}

/// Returns whether a retroactive maintenance window covers an earlier `version` of a target.
/// `entered` is the time at which the window was added.
///
/// Name patterns are matched against the name that the target had at `entered`, not its name in
/// `version`. A group pattern covers only the time that the target spent in the group.
fn matches_afterwards(
    patterns: &[Pattern],
    target: &CatalogueTarget,
    version: &Version,
    entered: Wall,
) -> bool {
    let version_for_name = target.version_at(entered);
    let version_for_group =
        if version_for_name.group == version.group { version_for_name } else { version };
    let is_removed = version_for_name.span.until <= entered;
    patterns.iter().any(|pattern| {
        if pattern.is_group() {
            let group = version_for_group.state.traits.group.as_ref();
            return group.is_some_and(|group| pattern.matches_group(group));
        }
        // If the target was removed before the maintenance window was added, match it only against
        // wildcard patterns. A literal name refers to the target that had that name when the window
        // was added.
        pattern.matches(version_for_name.state.name.as_str())
            && (!is_removed || pattern.as_str().contains('*'))
    })
}

impl Fleet {
    /// Returns the maintenance windows that were in the fleet file at the time `at`.
    pub(crate) fn maintenance_at(&self, at: Wall) -> Vec<&Maintenance> {
        if self.catalogue.is_empty() {
            return self.maintenance.iter().collect();
        }
        let listed = self.catalogue.windows.values().filter(|known| known.listed.contains(at));
        listed.map(|known| &*known.window).collect()
    }

    /// Returns whether the fleet has ever had a maintenance window.
    pub(crate) fn has_had_maintenance(&self) -> bool {
        !self.maintenance.is_empty() || !self.catalogue.windows.is_empty()
    }
}

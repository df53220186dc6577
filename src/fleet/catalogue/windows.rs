//! The history of the maintenance windows, and the periods in which each one applied to a target.
//!
//! A window applies for as long as it is in the fleet file, and covers the targets that its
//! patterns match at the time.
//!
//! A one-off window has explicit dates. If it is added after its start date, it also applies
//! retroactively. This retroactive effect is cancelled if the window is later replaced by an
//! overlapping one with the same patterns, which is taken to be a correction.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::iter::{once, successors};
use std::sync::Arc;

use super::Catalogue;
use super::target::{CatalogueTarget, Version};
use crate::fleet::Fleet;
use crate::model::Wall;
use crate::model::maintenance::{GROUP, Maintenance, Pattern, Span, any_matches};
use crate::model::stats::Spans;

/// A maintenance window, and the period for which it was in the fleet file.
#[derive(Debug, Clone)]
pub(super) struct ListedWindow {
    pub window: Arc<Maintenance>,
    pub listed: Span,
    /// When the window was corrected: deleted, and then replaced by an overlapping window with the
    /// same target patterns.
    corrected_at: Option<Wall>,
}

impl ListedWindow {
    pub fn new(window: Arc<Maintenance>, entered: Wall) -> ListedWindow {
        ListedWindow { window, listed: Span::starting_at(entered), corrected_at: None }
    }

    /// Iterates over the times at which the window began or ceased to apply retroactively.
    fn edits(&self) -> impl Iterator<Item = Wall> + use<> {
        once(self.listed.from).chain(self.corrected_at)
    }

    /// Returns the part of the occurrence `span` that counted in a report that was made at `at`.
    fn as_of(&self, at: Wall, span: Span) -> Option<Span> {
        if at < self.listed.from {
            return None;
        }
        let is_corrected = self.corrected_at.is_some_and(|corrected_at| corrected_at <= at);
        if is_corrected { span.overlap(self.listed) } else { Some(span) }
    }
}

/// A period in which a maintenance window applied to a target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MaintenancePeriod {
    pub span: Span,
    /// When the window was added to the fleet file, or `Wall(0)` if it was there from the start. If
    /// this is later than the start of `span`, the window was added retroactively.
    pub entered: Wall,
    /// The window as the catalogue records it, which is with its title but without its comment.
    pub window: Arc<Maintenance>,
}

/// The occurrences of maintenance windows within some period.
#[derive(Default)]
pub struct Occurrences<'c> {
    /// The windows that occur, in the order in which they were added.
    windows: Vec<(&'c ListedWindow, Vec<Span>)>,
    /// For each pattern without a wildcard, the indexes of the windows that list it. This saves
    /// matching every target against every window.
    by_name: HashMap<&'c str, Vec<usize>>,
    /// The indexes of the windows that have a pattern with a wildcard.
    with_wildcards: Vec<usize>,
}

/// The windows that apply to a target, by their indexes in [`Occurrences`], and the time for which each does.
/// Targets with the same coverage have the same maintenance periods.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Coverage(Vec<(usize, Span)>);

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
                let successors = rest.partition_point(|new| new.listed.from < old.listed.until);
                let correction =
                    rest[successors..].iter().find(|new| new.window.span.overlaps(old.window.span));
                old.corrected_at = correction.map(|new| new.listed.from);
                later = rest;
            }
        }
    }

    /// Returns the occurrences of all maintenance windows within `period`, up to `limit` per
    /// window.
    pub fn occurrences(&self, period: Span, limit: usize) -> Occurrences<'_> {
        let mut occurrences = Occurrences::default();
        for known in self.windows.values() {
            occurrences.add(known, period, limit, known.corrected_at.is_none());
        }
        occurrences
    }

    /// Like [`Catalogue::occurrences`] followed by [`Occurrences::periods`], but cheaper for one target.
    pub fn maintenance_of(
        &self,
        target: &CatalogueTarget,
        period: Span,
        limit: usize,
    ) -> Vec<MaintenancePeriod> {
        let mut occurrences = Occurrences::default();
        for known in self.windows.values() {
            let mut states = target.versions.iter().map(|version| &version.state);
            let patterns = &known.window.targets;
            if states.any(|state| any_matches(patterns, (&state.name, state.traits.group.as_ref())))
            {
                occurrences.add(known, period, limit, known.corrected_at.is_none());
            }
        }
        occurrences.periods(&occurrences.coverage(target))
    }

    /// Returns the occurrences that [`Occurrences::revised_at`] needs for `period`. They include the
    /// retroactive effect that corrected windows once had.
    pub(super) fn occurrences_for_revisions(&self, period: Span) -> Occurrences<'_> {
        let mut occurrences = Occurrences::default();
        let mut one_offs = self.windows.values().filter(|known| known.window.weekly.is_none());
        if one_offs.any(|known| known.edits().any(|at| at >= period.until)) {
            for known in self.windows.values() {
                occurrences.add(known, period, usize::MAX, true);
            }
        }
        occurrences
    }
}

impl<'c> Occurrences<'c> {
    /// Adds up to `limit` occurrences of a window within `period`. If `is_retroactive`, a one-off
    /// window also applies to the time before it was added.
    fn add(&mut self, known: &'c ListedWindow, period: Span, limit: usize, is_retroactive: bool) {
        let window = &known.window;
        let is_retroactive = is_retroactive && window.weekly.is_none();
        let from = if is_retroactive { Wall(0) } else { known.listed.from };
        let Some(within) = period.overlap(Span { from, ..known.listed }) else { return };
        let spans = successors(window.next(within.from), |span| window.next(span.until));
        let spans: Vec<Span> = spans.map_while(|span| span.overlap(within)).take(limit).collect();
        if spans.is_empty() {
            return;
        }
        for pattern in window.targets.iter().map(Pattern::as_str) {
            if pattern.contains('*') {
                self.with_wildcards.push(self.windows.len());
            } else {
                let name = pattern.trim_prefix(GROUP);
                self.by_name.entry(name).or_default().push(self.windows.len());
            }
        }
        self.windows.push((known, spans));
    }

    /// Returns the maintenance periods of a target with this `coverage`, in the order in which their
    /// windows were added.
    pub fn periods(&self, coverage: &Coverage) -> Vec<MaintenancePeriod> {
        let mut periods = Vec::new();
        self.visit(coverage, |known, span| {
            let window = Arc::clone(&known.window);
            let entered = known.listed.from;
            push_period(&mut periods, MaintenancePeriod { span, entered, window });
        });
        periods
    }

    /// Calls `visit` with each window in `coverage`, and each period in which it applies.
    fn visit(&self, coverage: &Coverage, mut visit: impl FnMut(&'c ListedWindow, Span)) {
        for &(index, covered) in &coverage.0 {
            let (known, spans) = &self.windows[index];
            for span in spans.iter().filter_map(|span| span.overlap(covered)) {
                visit(known, span);
            }
        }
    }

    /// Returns which windows apply to `target`, and when.
    pub fn coverage(&self, target: &CatalogueTarget) -> Coverage {
        let mut candidates = self.with_wildcards.clone();
        for state in target.versions.iter().map(|version| &version.state) {
            for name in state.traits.group.iter().chain([&state.name]) {
                candidates.extend(self.by_name.get(name.as_str()).into_iter().flatten());
            }
        }
        candidates.sort_unstable();
        candidates.dedup();

        let mut coverage = Vec::new();
        for index in candidates {
            let (known, spans) = &self.windows[index];
            let extent = Span { from: spans[0].from, until: spans[spans.len() - 1].until };
            let parts = target.eras().filter_map(|(era, version)| {
                covered_part(known, target, version, era.overlap(extent)?)
            });
            // Adjacent parts are joined, so that an edit of another key makes no difference.
            coverage.extend(Spans::from_iter(parts).iter().map(|covered| (index, covered)));
        }
        Coverage(coverage)
    }

    /// Returns the times, from `since` on, at which an edit changed how much of `periods` was
    /// maintenance for `target`, or how much of it was excluded.
    pub(super) fn revised_at(
        &self,
        target: &CatalogueTarget,
        periods: &Spans,
        since: Wall,
    ) -> Vec<Wall> {
        let mut applied = Vec::new();
        self.visit(&self.coverage(target), |known, span| {
            applied.extend(periods.within(span).map(|span| (known, span)));
        });
        let covered_as_of = |at: Wall, only_excluded: bool| {
            let counted =
                applied.iter().filter(|(known, _)| known.window.exclude || !only_excluded);
            Spans::from_iter(counted.filter_map(|(known, span)| known.as_of(at, *span)))
        };

        let edits = applied.iter().flat_map(|(known, _)| known.edits());
        let edits: BTreeSet<Wall> = edits.filter(|at| *at >= since).collect();
        let is_revision = |at: &Wall| {
            [true, false].into_iter().any(|only_excluded| {
                covered_as_of(at.offset_by(-1), only_excluded) != covered_as_of(*at, only_excluded)
            })
        };
        edits.into_iter().filter(is_revision).collect()
    }
}

/// Appends a maintenance period, or extends the previous one if the two are adjacent parts of the
/// same period. Such parts arise when the target is edited during maintenance.
fn push_period(periods: &mut Vec<MaintenancePeriod>, period: MaintenancePeriod) {
    match periods.last_mut() {
        Some(last)
            if last.span.until == period.span.from
                && last.entered == period.entered
                && last.window.exclude == period.window.exclude
                && last.window.title == period.window.title =>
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
        (false, true) => era.overlap(Span::starting_at(entered)),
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

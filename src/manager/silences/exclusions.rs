//! The maintenance periods that are excluded from outage durations, in reports and in alerts.

use std::iter::successors;
use std::time::Duration;

use crate::model::Wall;
use crate::model::config::{Edits, Fleet};
use crate::model::maintenance::{Maintenance, Pattern, Span, TargetAndGroup, any_matches};

/// The maximum number of excluded periods per target, enough for 25 years of daily maintenance.
pub(crate) const EXCLUDED_MAX: usize = 10_000;

/// One occurrence of a maintenance entry that has `exclude` set.
pub(crate) struct Exclusion<'f> {
    span: Span,
    targets: &'f [Pattern],
    /// The time at which `targets` is matched against target names, which may have changed since.
    named_at: Wall,
}

/// Returns all exclusions within `window`.
///
/// An entry applies while it is in the fleet file. A one-off entry states its own dates, so it also
/// applies retroactively to the time before it was added, unless a later edit corrected it.
pub(crate) fn exclusions(fleet: &Fleet, window: Span) -> Vec<Exclusion<'_>> {
    let eras: Vec<_> = fleet.maintenance_over_time().collect();
    let mut exclusions = Vec::new();
    // The one-off entries that were added after the era being visited.
    let mut added_later: Vec<&Maintenance> = Vec::new();

    for (era, entries) in eras.into_iter().rev() {
        added_later.retain(|new| !entries.iter().any(|entry| is_same(entry, new)));
        for entry in entries.iter().filter(|entry| entry.exclude) {
            let targets = &entry.targets[..];
            for span in occurrences(entry, era, window) {
                exclusions.push(Exclusion { span, targets, named_at: span.from });
            }

            if entry.weekly.is_none() && !added_later.iter().any(|new| corrects(new, entry)) {
                let named_at = era.until.before(Duration::from_millis(1));
                for span in occurrences(entry, Span { from: Wall(0), ..era }, window) {
                    exclusions.push(Exclusion { span, targets, named_at });
                }
            }
        }
        added_later.extend(entries.iter().filter(|entry| entry.weekly.is_none()));
    }
    exclusions
}

/// Returns the occurrences of `entry`, clipped to both `era` and `window`. At most `EXCLUDED_MAX +
/// 1` are returned, so that the caller can detect that there are too many.
fn occurrences(entry: &Maintenance, era: Span, window: Span) -> impl Iterator<Item = Span> {
    let within = era.overlap(window).unwrap_or_default();
    let all = successors(entry.next(within.from), |span| entry.next(span.until));
    all.map_while(move |span| span.overlap(within)).take(EXCLUDED_MAX + 1)
}

fn is_same(a: &Maintenance, b: &Maintenance) -> bool {
    (&a.targets, a.span, a.exclude) == (&b.targets, b.span, b.exclude)
}

/// Returns whether `new` is a correction of `old`: it has the same targets and overlaps it in time.
fn corrects(new: &Maintenance, old: &Maintenance) -> bool {
    new.targets == old.targets && new.span.overlap(old.span).is_some()
}

/// Returns the spans of those exclusions that apply to a target.
pub(crate) fn spans_of(
    exclusions: &[Exclusion<'_>],
    edits: &Edits,
    target: TargetAndGroup<'_>,
) -> Vec<Span> {
    exclusions
        .iter()
        .filter(|exclusion| any_matches(exclusion.targets, edits.was(target, exclusion.named_at)))
        .map(|exclusion| exclusion.span)
        .collect()
}

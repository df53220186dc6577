//! The times of maintenance that don't count towards outages, in reports and in messages.

use std::iter::successors;
use std::time::Duration;

use crate::model::Wall;
use crate::model::config::{Edits, Fleet};
use crate::model::maintenance::{Called, Maintenance, Pattern, Span, means};

/// Most times of maintenance that are excluded for a target: daily ones of a quarter of a century.
pub(crate) const EXCLUDED_MAX: usize = 10_000;

/// One time of maintenance that reports exclude.
pub(crate) struct Exclusion<'f> {
    span: Span,
    targets: &'f [Pattern],
    /// These are the names of that moment.
    named_at: Wall,
}

/// Those within a window. An entry counts while it is in the fleet file. A single window says itself when it is, so it
/// also counts for the time before it was written, unless it was corrected later.
pub(crate) fn exclusions(fleet: &Fleet, window: Span) -> Vec<Exclusion<'_>> {
    let (mut all, mut later) = (Vec::new(), Vec::<&Maintenance>::new());
    for (era, entries) in fleet.maintenance_over_time().collect::<Vec<_>>().into_iter().rev() {
        later.retain(|new| !entries.iter().any(|entry| is_same(entry, new)));
        for entry in entries.iter().filter(|entry| entry.exclude) {
            let targets = &entry.targets[..];
            for span in times(entry, era, window) {
                all.push(Exclusion { span, targets, named_at: span.from });
            }
            if entry.weekly.is_none() && !later.iter().any(|new| corrects(new, entry)) {
                let named_at = era.until.before(Duration::from_millis(1));
                let until_then = times(entry, Span { from: Wall(0), ..era }, window);
                all.extend(until_then.map(|span| Exclusion { span, targets, named_at }));
            }
        }
        later.extend(entries.iter().filter(|entry| entry.weekly.is_none()));
    }
    all
}

/// The times of an entry within an era and a window. One more than is allowed tells that they are too many.
fn times(entry: &Maintenance, era: Span, window: Span) -> impl Iterator<Item = Span> {
    let within = era.overlap(window).unwrap_or_default();
    let all = successors(entry.next(within.from), |span| entry.next(span.until));
    all.map_while(move |span| span.overlap(within)).take(EXCLUDED_MAX + 1)
}

fn is_same(a: &Maintenance, b: &Maintenance) -> bool {
    (&a.targets, a.span, a.exclude) == (&b.targets, b.span, b.exclude)
}

fn corrects(new: &Maintenance, old: &Maintenance) -> bool {
    new.targets == old.targets && new.span.overlap(old.span).is_some()
}

/// Returns the spans of those exclusions that apply to a target.
pub(crate) fn spans_of(
    exclusions: &[Exclusion<'_>],
    edits: &Edits,
    target: Called<'_>,
) -> Vec<Span> {
    let applies = |of: &&Exclusion<'_>| means(of.targets, edits.was(target, of.named_at));
    exclusions.iter().filter(applies).map(|of| of.span).collect()
}

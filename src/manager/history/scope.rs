//! What a reading of histories is about: its window, and how each target is judged at each time. Pure.

use std::iter::successors;
use std::sync::Arc;
use std::time::Duration;

use crate::base::error::{Error, Result};
use crate::manager::evaluate::record_router::host_no;
use crate::model::config::{Edits, Fleet, FleetTarget};
use crate::model::maintenance::{Maintenance, Pattern, Span, means};
use crate::model::stats::Spans;
use crate::model::{ByName, Name, Rules, Timed, Wall};

/// Most times of maintenance that are excluded for a target: daily ones of a quarter of a century.
const EXCLUDED_MAX: usize = 10_000;

#[derive(Default)]
pub struct Scope {
    pub window: Span,
    /// The time from which on records are taken, up to the window's end.
    pub read: Span,
    /// Changes that are kept of a row.
    pub changes_max: usize,
    pub targets: ByName<ScopeTarget>,
    edits: Arc<Edits>,
}

pub struct ScopeTarget {
    /// Its place in the fleet. Those that have left it follow.
    pub place: usize,
    /// As [`host_no`] says.
    pub host: u64,
    pub rules: Timed<Rules>,
    pub excluded: Spans,
}

impl Scope {
    pub fn new(window: Span, fleet: &Fleet, changes_max: usize) -> Result<Scope> {
        let exclusions = exclusions(fleet, window);
        let of = |(place, target): (usize, &FleetTarget)| {
            let excluded = excluded(&exclusions, &fleet.edits, target)?;
            let (host, rules) = (host_no(target), fleet.rules_over_time(target));
            Ok((target.name.clone(), ScopeTarget { place, host, rules, excluded }))
        };
        let targets = fleet.targets.iter().chain(fleet.former_causes());
        let targets: ByName<ScopeTarget> = targets.enumerate().map(of).collect::<Result<_>>()?;
        let from = window.from.before(fleet.looks_back());
        let (read, edits) = (Span { from, ..window }, Arc::clone(&fleet.edits));
        Ok(Scope { window, read, changes_max, targets, edits })
    }

    /// The target that was called so `then`, by its name of now.
    pub fn target(&self, name: &Name, then: Wall) -> Option<(&Name, &ScopeTarget)> {
        self.targets.get_key_value(self.edits.names.now(name, then))
    }
}

/// One time of maintenance that reports exclude.
struct Exclusion<'f> {
    span: Span,
    targets: &'f [Pattern],
    /// These are the names of that moment.
    named_at: Wall,
}

/// Those within a window. An entry counts while it is in the fleet file. A single window says itself when it is, so it
/// also counts for the time before it was written, unless it was corrected later.
fn exclusions(fleet: &Fleet, window: Span) -> Vec<Exclusion<'_>> {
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

/// The times that are excluded for a target.
fn excluded(exclusions: &[Exclusion<'_>], edits: &Edits, target: &FleetTarget) -> Result<Spans> {
    let is_meant = |of: &&Exclusion<'_>| means(of.targets, edits.was(target.called(), of.named_at));
    let spans: Vec<Span> = exclusions.iter().filter(is_meant).map(|of| of.span).collect();
    if spans.len() > EXCLUDED_MAX {
        return Err(Error::new(format!(
            "{} has more than {EXCLUDED_MAX} times of maintenance to exclude: ask for less with --since",
            target.name
        )));
    }
    Ok(Spans::new(spans))
}

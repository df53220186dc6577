//! What a reading of histories is about: its window, and how each target is judged, by the fleet as it is
//! now. Pure.

use std::iter::successors;
use std::sync::Arc;

use crate::clock::planted_bug;
use crate::config::{Edits, Fleet, FleetTarget};
use crate::error::{Error, Result};
use crate::manager::judge::records::host_no;
use crate::model::{ByName, Name, Rules, Timed, Wall};
use crate::muted::{Span, means};
use crate::stats::Spans;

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
        let of = |(place, target): (usize, &FleetTarget)| {
            let excluded = excluded(window, fleet, target)?;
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
        planted_bug!(ForgetNames, return self.targets.get_key_value(name));
        self.targets.get_key_value(self.edits.names.now(name, then))
    }
}

/// The excluded maintenance of a target, as it was planned at each time.
fn excluded(window: Span, fleet: &Fleet, target: &FleetTarget) -> Result<Spans> {
    let (mut spans, is) = (Vec::new(), target.called());
    for (era, planned) in fleet.maintenance_over_time() {
        for planned in planned.iter().filter(|planned| planned.exclude) {
            // A single time says itself when it is, also if it was written later.
            let is_dated = planned.weekly.is_none() && era.until == Span::ALL.until;
            let Some(within) = window.overlap(if is_dated { Span::ALL } else { era }) else {
                continue;
            };
            let all = successors(planned.next(within.from), |span| planned.next(span.until));
            for span in all.map_while(|span| span.overlap(within)) {
                let was = fleet.edits.was(is, span.from);
                if means(&planned.targets, was) || is_dated && means(&planned.targets, is) {
                    spans.push(span);
                }
            }
        }
    }
    if spans.len() > EXCLUDED_MAX {
        return Err(Error::new(format!(
            "{} has more than {EXCLUDED_MAX} times of maintenance to exclude: ask for less with --since",
            target.name
        )));
    }
    Ok(Spans::new(spans))
}

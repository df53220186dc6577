//! What a reading of histories is about: its window, and how each target is judged at each time. Pure.

use std::sync::Arc;

use crate::base::error::{Error, Result};
use crate::manager::evaluate::record_router::host_no;
use crate::manager::silences::exclusions::{EXCLUDED_MAX, Exclusion, exclusions, spans_of};
use crate::model::config::{Edits, Fleet, FleetTarget};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{ByName, Name, Rules, Timed, Wall};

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

/// The times that are excluded for a target.
fn excluded(exclusions: &[Exclusion<'_>], edits: &Edits, target: &FleetTarget) -> Result<Spans> {
    let spans = spans_of(exclusions, edits, target.called());
    if spans.len() > EXCLUDED_MAX {
        return Err(Error::new(format!(
            "{} has more than {EXCLUDED_MAX} times of maintenance to exclude: ask for less with --since",
            target.name
        )));
    }
    Ok(Spans::new(spans))
}

//! The scope of a history query: its time window, and the rules and excluded periods of each
//! target.

use std::sync::Arc;

use crate::base::error::{Error, Result};
use crate::manager::evaluate::record_router::host_id;
use crate::manager::silences::exclusions::{EXCLUDED_MAX, Exclusion, exclusions, spans_of};
use crate::model::config::{Edits, Fleet, FleetTarget};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{ByName, Name, Rules, Versioned, Wall};

/// The window and the per-target settings with which histories are replayed.
#[derive(Default)]
pub struct Scope {
    /// The period that the query covers.
    pub window: Span,
    /// The period for which records are read. It starts before `window`, so that the state at the
    /// start of the window is known.
    pub read: Span,
    /// The maximum number of state changes kept per row.
    pub changes_max: usize,
    pub targets: ByName<ScopeTarget>,
    edits: Arc<Edits>,
}

pub struct ScopeTarget {
    /// The target's index in the fleet. Removed targets that once were anchors or dependencies are
    /// numbered after the current ones.
    pub index: usize,
    /// The host identifier from [`host_id`].
    pub host: u64,
    pub rules: Versioned<Rules>,
    /// The maintenance periods that don't count towards uptime.
    pub excluded: Spans,
}

impl Scope {
    /// Creates the scope for `window` over all targets of `fleet`.
    ///
    /// # Errors
    ///
    /// Fails if a target has more than `EXCLUDED_MAX` excluded periods in the window.
    pub fn new(window: Span, fleet: &Fleet, changes_max: usize) -> Result<Scope> {
        let exclusions = exclusions(fleet, window);
        let mut targets = ByName::default();
        for (index, target) in fleet.targets.iter().chain(fleet.former_causes()).enumerate() {
            let scoped = ScopeTarget {
                index,
                host: host_id(target),
                rules: fleet.rules_over_time(target),
                excluded: excluded(&exclusions, &fleet.edits, target)?,
            };
            targets.insert(target.name.clone(), scoped);
        }

        let read = Span { from: window.from.before(fleet.lookback()), ..window };
        Ok(Scope { window, read, changes_max, targets, edits: Arc::clone(&fleet.edits) })
    }

    /// Looks up the target that was named `name` at time `at`, and returns it with its current
    /// name.
    pub fn target(&self, name: &Name, at: Wall) -> Option<(&Name, &ScopeTarget)> {
        self.targets.get_key_value(self.edits.names.now(name, at))
    }
}

/// Returns the periods that are excluded from a target's uptime.
fn excluded(exclusions: &[Exclusion<'_>], edits: &Edits, target: &FleetTarget) -> Result<Spans> {
    let spans = spans_of(exclusions, edits, target.name_and_group());
    if spans.len() > EXCLUDED_MAX {
        return Err(Error::new(format!(
            "{} has more than {EXCLUDED_MAX} maintenance windows to exclude; choose a shorter period with --since",
            target.name
        )));
    }
    Ok(Spans::new(spans))
}

//! Finds the periods in which a site couldn't reach a shared target that others could.
//!
//! The target's own timeline doesn't show them, because it was up. They are incidents of the site.

use std::time::Duration;

use super::health::State;
use super::timeline::{StateChange, periods, periods_in};
use crate::model::config::BUILT_IN;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{DownWhen, Name, Wall};

/// How long a loss must last to be an incident.
pub(crate) const SITE_LOSS_MIN: Duration = Duration::from_secs(120);

/// Returns whether `agent` stands for a site, and is more than a point of view. It does if it is among
/// the `grouped` agents, or is the manager's own beside them.
pub(crate) fn is_site<'n>(agent: &Name, mut grouped: impl Iterator<Item = &'n Name>) -> bool {
    grouped.any(|member| member == agent || agent.as_str() == BUILT_IN)
}

/// Returns whether a site can lose a target with this quorum. A user who has chosen how many agents must
/// fail has already said whether a single one matters.
pub(crate) fn applies_to(down_when: DownWhen) -> bool {
    down_when == DownWhen::Majority
}

/// Returns when a target responded, according to the `changes` of its timeline.
pub(crate) fn reached(changes: &[StateChange]) -> Spans {
    periods_in(changes, &[State::Up, State::Slow])
}

/// Returns the outages in a site's `row`, except before it has reached the target for the first time.
pub(crate) fn failures(row: &[StateChange]) -> impl Iterator<Item = Span> {
    let since_first_reply =
        periods(row).skip_while(|(_, state)| state.is_responding() != Some(true));
    since_first_reply.filter(|(_, state)| *state == State::Down).map(|(span, _)| span)
}

/// Returns the parts of a site's `failures` in which others `reached` the target, oldest first.
pub(crate) fn losses(failures: impl Iterator<Item = Span>, reached: &Spans) -> Vec<Span> {
    failures.flat_map(|failure| reached.within(failure)).collect()
}

/// Returns whether a `loss` has lasted for long enough to be an incident.
pub(crate) fn is_incident(loss: Span, now: Wall) -> bool {
    loss.until.min(now).since(loss.from) >= SITE_LOSS_MIN
}

//! Checks that a receiver has heard of an outage that a report lists.

use std::time::Duration;

use super::operator::first_name;
use crate::manager::history::window::Outage;
use crate::model::Wall;
use crate::model::alert::{AlertEvent, Condition, Subject};
use crate::model::maintenance::Span;
use crate::model::wording::STILL_UNSTABLE;

/// Returns the period of `outage`, which has no end while it lasts.
pub fn span_of(outage: &Outage) -> Span {
    Span { from: outage.from, until: outage.until.unwrap_or(Wall::LAST) }
}

/// Fails unless `outage` is shorter than `group_wait`, or overlaps a period in which its target was
/// down or flapping according to `events`, which the receiver got in this order.
pub fn check_announced<'e>(
    outage: &Outage,
    events: impl Iterator<Item = &'e AlertEvent>,
    group_wait: Duration,
) -> Result<(), String> {
    let subject = Subject::Target(first_name(&outage.target));
    let is_bad = |condition| matches!(condition, Condition::Down | Condition::Flapping);
    let mut periods = Vec::new();
    let mut ongoing = None;
    for event in events.filter(|event| event.subject.clone().renamed(first_name) == subject) {
        // A recovery may give only the times of a later outage that followed without a message.
        if event.is.condition == Condition::Down && event.is.since == outage.from {
            return Ok(());
        }
        if is_bad(event.was.condition) {
            periods.push(event.previous_span());
        }
        if !event.is_past() {
            // Such a recovery leaves the warning open, until a second one ends it.
            let is_still_unstable = event.text.contains(STILL_UNSTABLE);
            ongoing = (is_bad(event.is.condition) || is_still_unstable).then_some(event.is.since);
        }
    }
    periods.extend(ongoing.map(|from| Span { from, until: Wall::LAST }));

    let is_covered = periods.iter().any(|period| period.overlap(span_of(outage)).is_some());
    if is_covered || Duration::from_millis(outage.ms) < group_wait {
        return Ok(());
    }
    Err(format!("no message covers the outage of {}, {:?}", outage.target, span_of(outage)))
}

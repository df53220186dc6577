//! Checks the limit on all waiting that `docs/inside/reliability.md` promises.
//!
//! If a site, target or lost target is down, and has been for five of the last ten minutes since its
//! last announced recovery, an alert is open for it or for its cause. That alert is urgent if either is.
//! The recovery from its cause counts as its own, because it then gets time to return.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::model::Wall;
use crate::model::alert::{AlertEvent, Subject};
use crate::model::stats::Spans;

const DOWNTIME_MS: u64 = 300_000;
const WINDOW: Duration = Duration::from_secs(600);

/// Something urgent whose true outages are known.
pub struct Watched<'a> {
    pub outages: &'a Spans,
    /// The subjects under which it can be announced. A shared target is lost, or down.
    pub subjects: &'a [Subject],
    pub causes: &'a [Subject],
}

/// Fails if the promise is broken at any second of the outages. A receiver with the default settings got
/// the `events` at those times, in this order.
pub fn check(watched: &Watched<'_>, events: &[(Wall, &AlertEvent)]) -> Result<(), String> {
    let mut events = events.iter().peekable();
    let mut urgent = BTreeSet::new();
    let mut recovered_at = Wall(0);
    for now in watched.outages.iter().flat_map(|it| (it.from.0..it.until.0).step_by(1000)).map(Wall)
    {
        while let Some((_, event)) = events.next_if(|(at, _)| *at <= now) {
            let subject = &event.subject;
            let is_own = watched.subjects.contains(subject);
            let has_ended = if event.urgency().wakes() {
                urgent.insert(subject);
                false
            } else if event.is_past() {
                is_own
            } else {
                urgent.remove(subject) && (is_own || watched.causes.contains(subject))
            };
            if has_ended {
                recovered_at = recovered_at.max(event.is.since);
            }
        }
        let down_ms = watched.outages.overlap_ms(now.before(WINDOW).max(recovered_at), now);
        let is_open = watched.subjects.iter().chain(watched.causes).any(|it| urgent.contains(it));
        if down_ms >= DOWNTIME_MS && !is_open {
            let subject = &watched.subjects[0];
            return Err(format!(
                "{subject:?} has been down for {down_ms} ms at {now:?}, without an alert"
            ));
        }
    }
    Ok(())
}

#[test]
fn the_check_wants_an_urgent_alert_after_five_minutes_of_ten() {
    use crate::model::alert::{Change, Condition};
    use crate::model::maintenance::Span;

    let at = |second: u64| Wall(second * 1000);
    let subjects = [Subject::Target("web".parse().unwrap())];
    let outages =
        [(0, 200), (400, 550)].map(|(from, until)| Span { from: at(from), until: at(until) });
    let watched =
        Watched { outages: &Spans::new(outages.to_vec()), subjects: &subjects, causes: &[] };
    let event = |was: Condition, is: Condition, second, urgent| {
        let change = Change::new(subjects[0].clone(), was.since(at(0)), is.since(at(second)));
        AlertEvent { urgent, ..AlertEvent::new(change, String::new()) }
    };
    let down = event(Condition::Fine, Condition::Down, 0, None);
    let warning = event(Condition::Fine, Condition::Flapping, 0, Some(false));
    let up = event(Condition::Down, Condition::Fine, 200, None);
    for (events, is_kept) in [
        (&[][..], false),
        (&[(at(500), &down)], true),
        (&[(at(501), &down)], false),
        (&[(at(50), &warning)], false),
        (&[(at(50), &down), (at(230), &up)], true),
    ] {
        assert_eq!(check(&watched, events).is_ok(), is_kept, "{events:?}");
    }
}

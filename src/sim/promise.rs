//! Checks what `docs/inside/reliability.md` promises about alerts.
//!
//! If a site, target or lost target is down, and has been for five of the last ten minutes since its
//! last announced recovery, an alert is open for it or for its cause. That alert is urgent if either is.
//! Only the time in which the cause was down is exempt.
//!
//! Good news wakes nobody, and closes exactly what is over. A relapse that lasts is announced.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::model::Wall;
use crate::model::alert::{AlertEvent, Subject};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

const DOWNTIME_MS: u64 = 300_000;
const WINDOW: Duration = Duration::from_mins(10);
const THRESHOLD: Duration = Duration::from_mins(3);
const LONG_RELAPSE: Duration = Duration::from_mins(30);
/// The time in which a change is noticed and sent.
const TOLD_WITHIN: Duration = Duration::from_secs(75);
/// How far a measured length may be from the true one.
const INACCURACY: Duration = Duration::from_secs(10);

/// Something urgent whose true outages are known.
pub struct Watched<'a> {
    /// These leave out the time in which a cause was down.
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
                urgent.remove(subject) && is_own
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

/// Fails if an open alert wakes people again although everything works, or if the last alert ends during
/// an outage that it covered. The arguments are those of [`check`].
pub fn check_good_news(
    watched: &Watched<'_>,
    events: &[(Wall, &AlertEvent)],
) -> Result<(), String> {
    let mut open = BTreeSet::new();
    let own =
        events.iter().filter(|(_, it)| watched.subjects.contains(&it.subject) && !it.is_past());
    for (at, event) in own {
        let lately = Span { from: at.before(TOLD_WITHIN), until: *at };
        if event.urgency().wakes() {
            if !open.insert(&event.subject) && watched.outages.within(lately).next().is_none() {
                return Err(format!("woken at {at:?}, although it works: {}", event.text));
            }
        } else if event.is.differs_from(event.was) && open.remove(&event.subject) {
            let since_end = Span { from: lately.from.min(event.is.since), until: at.offset_by(1) };
            if open.is_empty() && watched.outages.covers(since_end) {
                return Err(format!("closed at {at:?}, although it is down: {}", event.text));
            }
        }
    }
    Ok(())
}

/// Fails if a relapse wakes nobody, although it lasts three minutes and twice as long as the earlier outages
/// of its alert, or is the first to last half an hour. The arguments are those of [`check`].
pub fn check_relapses(watched: &Watched<'_>, events: &[(Wall, &AlertEvent)]) -> Result<(), String> {
    let own =
        events.iter().filter(|(_, it)| watched.subjects.contains(&it.subject) && !it.is_past());
    for relapse in watched.outages.iter() {
        let mut before = own.clone().filter(|(at, _)| *at < relapse.from);
        let opening = before.rfind(|(_, event)| event.is.differs_from(event.was));
        let Some((opened_at, alert)) = opening.filter(|(_, it)| it.urgency().wakes()) else {
            continue;
        };

        let earlier = Vec::from_iter(
            watched.outages.within(Span { from: alert.is.since, until: relapse.from }),
        );
        let longest = earlier.iter().map(|outage| outage.length()).max().unwrap_or_default();
        let mut wait = THRESHOLD.max((longest + INACCURACY) * 2);
        if earlier.iter().all(|it| it.from < *opened_at || it.length() + INACCURACY < LONG_RELAPSE)
        {
            wait = wait.min(LONG_RELAPSE);
        }
        let due = Span { until: relapse.from.after(wait + TOLD_WITHIN), ..relapse };
        let is_told = own.clone().any(|(at, event)| due.contains(*at) && event.urgency().wakes());
        if due.until < relapse.until && !is_told {
            return Err(format!("nobody is told of the relapse of {:?} in {due:?}", alert.subject));
        }
    }
    Ok(())
}

#[test]
fn the_check_wants_an_urgent_alert_after_five_minutes_of_ten() {
    use crate::model::alert::{Change, Condition};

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

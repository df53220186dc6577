//! The status page's list of recent events: the problems that are over, each in one line.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use super::components::{describe_cause, list_item, site_link, target_link};
use super::{View, sites};
use crate::base::html::Html;
use crate::base::sort::CompactSort;
use crate::base::text::{format_list, with_cause};
use crate::base::units::millis;
use crate::manager::board::MIN_DISCONNECTED_TIME;
use crate::manager::history::sites::SiteReport;
use crate::manager::view::locations::StateClass;
use crate::model::Wall;
use crate::model::alert::{Change, Condition, EventKind, Subject};
use crate::model::maintenance::Span;
use crate::model::wording::{Status, describe_outage_length, leading_site};
use crate::net::http::access::Grant;

const EVENTS_MAX: usize = 6;
/// Maximum number of different errors that a line names.
const CAUSES_MAX: usize = 2;
/// Repetitions of a problem within this time share one line.
const MERGED_WITHIN: Duration = Duration::from_hours(1);

/// The end of a problem, and how often the same problem ended shortly before.
struct Ended<'v> {
    change: &'v Change,
    words: &'static str,
    count: usize,
    /// The time that they all lasted, and the start of the first.
    total: Duration,
    began: Wall,
    /// The start of the next line about the same problem, or else the present.
    until: Wall,
}

/// Formats the latest problems that have ended as list items, newest first. Each stands at the
/// time when it happened, however late its results were delivered.
pub fn recent(view: &View, sites: &[SiteReport]) -> Html {
    let inherited = inherited_outages(view);
    let mut changes: Vec<&Change> = view.changes.iter().rev().chain(&inherited).collect();
    changes.compact_sort_by_key(|change| Reverse(change.is.since));

    let mut listed: Vec<Ended<'_>> = Vec::new();
    for change in changes {
        let Some(words) = change.describe_ended_problem() else { continue };
        let words = if sites::was_in_lan(change, sites) { "had a poor LAN" } else { words };
        // A brief disconnection is probably just a restart.
        let is_restart = change.subject.is_site() && change.counted() < MIN_DISCONNECTED_TIME;
        if is_restart || sites::is_listed(change, sites) {
            continue;
        }
        let later = listed
            .iter_mut()
            .rfind(|later| (&later.change.subject, later.words) == (&change.subject, words));
        let until = later.as_ref().map_or(view.now, |later| later.began);
        match later.filter(|later| later.change.is.since.since(change.is.since) < MERGED_WITHIN) {
            Some(later) => {
                later.count += 1;
                later.total += change.counted();
                later.began = change.began();
            }
            None => listed.push(Ended {
                change,
                words,
                count: 1,
                total: change.counted(),
                began: change.began(),
                until,
            }),
        }
    }
    listed.iter().take(EVENTS_MAX).map(|ended| item(view, ended)).collect()
}

/// Returns a change for each of a group's finished outages that only its dependency has an event for.
/// The group's report lists these outages, and its page doesn't show that dependency.
fn inherited_outages(view: &View) -> Vec<Change> {
    let is_group = matches!(view.grant, Grant::Group(_));
    if !is_group || !view.targets.iter().any(|target| view.has_dependencies(target)) {
        return Vec::new();
    }
    let mut changes = Vec::new();
    for outage in super::outages::recent(view, None).unwrap_or_default() {
        let target = view.find(outage.target.as_str());
        let is_dependant = target.is_some_and(|target| view.has_dependencies(target));
        let Some(until) = outage.until.filter(|_| is_dependant) else { continue };
        let span = Span { from: outage.from, until };
        let subject = Subject::Target(outage.target);
        let mut own = view.changes.iter().filter(|it| it.subject == subject);
        if !own.any(|it| it.was.condition == Condition::Down && it.previous_span().overlaps(span)) {
            changes.push(Change {
                on: EventKind::Up,
                subject,
                was: Condition::Down.since(span.from),
                is: Condition::Fine.since(until),
                uncounted_ms: span.length_ms().saturating_sub(outage.ms),
            });
        }
    }
    changes
}

fn item(view: &View, ended: &Ended<'_>) -> Html {
    let Ended { change, words, mut count, mut total, began, until } = *ended;
    let name = change.subject.name();
    let is_outage =
        matches!(change.subject, Subject::Target(_)) && change.was.condition == Condition::Down;
    let mut outages = Vec::new();
    if is_outage {
        let span = Span { from: began.min(until), until };
        outages = view.outages(Some(name), span).unwrap_or_default();
        outages.retain(|outage| outage.from < until);
    }
    // Repeated outages may share one event or have none, but the history has each of them.
    let finished = Vec::from_iter(outages.iter().filter(|outage| outage.until.is_some()));
    if finished.len() > count {
        count = finished.len();
        total = Duration::from_millis(finished.iter().map(|outage| outage.ms).sum());
    }

    let was_off = is_outage && view.find(name.as_str()).is_some_and(|it| it.overall.has_alerts_off);
    let mut text = if was_off { format!("was {}", Status::Off) } else { words.to_string() };
    let unreachable_ms = finished.iter().map(|outage| outage.unreachable_ms).sum();
    let unmeasured_ms = finished.iter().map(|outage| outage.unmeasured_ms).sum();
    let length = describe_outage_length(millis(total), unreachable_ms, unmeasured_ms);
    if count > 1 {
        text += &format!(" {count} times, for {length} in total");
    } else if !total.is_zero() {
        text += &format!(" for {length}");
    } else if change.uncounted_ms > 0 {
        text += ", with no downtime counted";
    }

    let is_site = change.subject.is_site();
    let link = if is_site {
        site_link(view, name, "marker", leading_site(view.site_title(name.as_str())))
    } else {
        target_link(view, name, "marker")
    };
    let causes = BTreeSet::from_iter(outages.iter().rev().take(count).filter_map(describe_cause));
    text = with_cause(&text, &format_list(causes, CAUSES_MAX));
    if let Some(site) = view.site_of(name).filter(|_| !is_site) {
        text += &format!(" · at {site}");
    }
    list_item(StateClass::Up, link, view.format_time(began), text)
}

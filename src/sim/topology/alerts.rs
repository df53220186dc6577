//! Compares the alerts that were sent with the ground truth.

use std::fmt::Write;
use std::time::Duration;

use super::check::{Checked, REPORTED_FROM, is_clear_blockade, may_be_down, must_blame_line, wall};
use super::world::{Fault, ManagerAt, Object, World};
use crate::manager::history::report::Report;
use crate::model::Mono;
use crate::model::alert::{AlertEvent, Condition, EventKind, Subject};
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::wording::Problem;
use crate::sim::announced::{check_announced, span_of};

/// Faults that are less than this apart may be announced together, and this long after their end.
const INCIDENT_GAP: Duration = Duration::from_secs(120);
/// The default, which the receiver uses.
const GROUP_WAIT: Duration = Duration::from_secs(30);

pub fn compare(world: &World, report: &Report, alerts: &[(Mono, AlertEvent)]) -> Checked {
    for outage in report.outages.iter().filter(|outage| !is_startup(world, report, span_of(outage)))
    {
        check_announced(outage, alerts.iter().map(|(_, event)| event), GROUP_WAIT)?;
    }
    check_targets(world, alerts)?;
    check_site(world, alerts)?;
    let degraded = alerts
        .iter()
        .filter(|(_, event)| matches!(event.subject, Subject::Line(_)) && is_bad_news(event));
    let heavy = report.sites[0].degraded.iter().filter(|period| period.is_heavy_loss());
    for ((_, event), period) in degraded.clone().zip(heavy) {
        let named = event.problem.map_or(LossPlace::Line.label(), Problem::describe);
        if named != period.condition.place.label() {
            return Err(format!("the alert's subject says {named}"));
        }
    }
    match (degraded.count(), world.expected_loss()) {
        (0, None | Some((_, None))) | (1, Some(_)) => Ok(()),
        (count, _) => Err(format!("the line was announced as degraded {count} times")),
    }
}

/// Returns whether a target's outage during `span` is the time in which it starts after a power cut
/// or a reboot of the switch or the router, which the message about the site covers.
fn is_startup(world: &World, report: &Report, span: Span) -> bool {
    world.faults.iter().filter(|fault| fault.object <= Object::Router).any(|restart| {
        // The site's outage includes a line that is slow to return.
        let mut outages = report.sites[0].outages.iter();
        let outage = outages.rfind(|it| it.is_restart() && it.from < wall(restart.until));
        let until = outage.map(|it| it.until).unwrap_or_default().max(wall(restart.until));
        span.from.after(GROUP_WAIT) >= wall(restart.from)
            && (wall(restart.from)..until.after(INCIDENT_GAP)).contains(&span.until)
    })
}

fn is_bad_news(event: &AlertEvent) -> bool {
    !(event.is.is_fine() || event.ends_site_outage()) || event.is_past()
}

/// Checks that no healthy target is announced as down.
fn check_targets(world: &World, alerts: &[(Mono, AlertEvent)]) -> Checked {
    for (at, event) in alerts.iter().filter(|(_, event)| event.on == EventKind::Down) {
        let Subject::Target(name) = &event.subject else { continue };
        let server = world.servers.iter().find(|server| server.name == name.as_str()).unwrap();
        let span = Span { from: event.began(), until: wall(*at) };
        if event.is.condition != Condition::Flapping && !may_be_down(world, server.object, span) {
            return Err(format!("{name} was healthy when it was announced"));
        }
    }
    Ok(())
}

/// Checks that each incident with a long fault of the site is announced, and no fault twice.
fn check_site(world: &World, alerts: &[(Mono, AlertEvent)]) -> Checked {
    let announcements: Vec<&(Mono, AlertEvent)> = alerts
        .iter()
        .filter(|(_, event)| matches!(event.subject, Subject::Agent(_)) && is_bad_news(event))
        .collect();
    let mut explained = 0;
    for incident in incidents(world) {
        let from = incident[0].from;
        let until = incident.iter().map(|fault| fault.until).max().unwrap().after(INCIDENT_GAP);
        let sent = || announcements.iter().filter(|(at, _)| (from..until).contains(at));
        let count = sent().count();
        // A site that begins to flap is announced as such instead of as recovered.
        let flapping = sent().any(|(_, event)| event.is.condition == Condition::Flapping);
        let is_due = incident.iter().any(|fault| must_be_announced(world, fault));
        if count > incident.len() + usize::from(flapping) || (is_due && count == 0) {
            return Err(format!(
                "the incident at {}s was announced {count} times",
                from.0 / 1_000_000
            ));
        }
        explained += count;
    }
    if explained < announcements.len() {
        return Err("the site was announced without a fault".to_string());
    }
    Ok(())
}

fn must_be_announced(world: &World, fault: &Fault) -> bool {
    let mut stops = world.faults.iter().filter(|other| other.object == Object::Manager);
    let is_watched =
        !stops.any(|stop| stop.from < fault.until && stop.until.after(GROUP_WAIT) > fault.from);
    let is_site_fault = match fault.object {
        // An agent without targets misses no probe.
        Object::Power if world.servers.is_empty() && !is_watched => false,
        // A manager on the same host stops too, and doesn't announce that.
        Object::Power => world.manager != ManagerAt::Home,
        Object::Portal => is_clear_blockade(world, fault),
        Object::Provider | Object::Firewall => must_blame_line(world, fault),
        // Without a far end, only a running manager can notice that the site is gone.
        Object::Table | Object::Ipv4 | Object::Line if world.networks() == 0 => is_watched,
        object => object <= Object::Line,
    };
    is_site_fault && fault.until.since(fault.from) >= REPORTED_FROM
}

/// Groups the faults that may look like a fault of the site into incidents.
fn incidents(world: &World) -> Vec<Vec<&Fault>> {
    let mut incidents: Vec<Vec<&Fault>> = Vec::new();
    for fault in &world.faults {
        if matches!(fault.object, Object::Device(_) | Object::Vpn) {
            continue;
        }
        match incidents.last_mut() {
            Some(last) if last.iter().any(|other| fault.from < other.until.after(INCIDENT_GAP)) => {
                last.push(fault);
            }
            _ => incidents.push(vec![fault]),
        }
    }
    incidents
}

/// Lists the alerts, for the message of a failed check.
pub fn describe(alerts: &[(Mono, AlertEvent)]) -> String {
    let mut text = String::new();
    for (at, event) in alerts {
        writeln!(text, "  alert: {} {}", at.0 / 1_000_000, event.text).unwrap();
    }
    text
}

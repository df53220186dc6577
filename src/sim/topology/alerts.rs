//! Compares the alerts that were sent with the ground truth.

use std::fmt::{self, Write};
use std::time::Duration;

use super::check::{Checked, EDGE, is_clear_blockade, may_be_down, must_blame_line, wall};
use super::site::Outcome;
use super::world::{Fault, LASTING, ManagerAt, Object, Restart, World};
use crate::model::alert::{AlertEvent, Condition, EventKind, Subject};
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::wording::Problem;
use crate::model::{Mono, Name, Wall};
use crate::sim::announced::{check_announced, span_of};

/// Faults that are less than this apart may be announced together, and this long after their end.
const INCIDENT_GAP: Duration = Duration::from_mins(2);
/// The default, which the receiver uses.
const GROUP_WAIT: Duration = Duration::from_secs(30);

/// Faults that follow each other closely, and may look like a fault of the site.
pub struct Incident<'w> {
    /// Sorted by their start, and never empty.
    pub faults: Vec<&'w Fault>,
}

impl Incident<'_> {
    /// Returns whether a fault that begins at `at`, or a message that is sent then, belongs to the incident.
    pub fn includes(&self, at: Mono) -> bool {
        self.faults.iter().any(|fault| (fault.from..fault.until.after(INCIDENT_GAP)).contains(&at))
    }

    /// Returns the bad news about the site that was sent during the incident.
    pub fn announcements<'r>(&self, run: &'r Outcome) -> Vec<&'r (Mono, AlertEvent)> {
        run.all_alerts()
            .filter(|(at, _)| self.includes(*at))
            .filter(|(_, event)| matches!(event.subject, Subject::Agent(_)) && is_bad_news(event))
            .collect()
    }
}

impl fmt::Display for Incident<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the incident at {}s", self.faults[0].from.0 / 1_000_000)
    }
}

/// Checks that each outage in the report is announced unless it is shorter than `group_wait`, and that
/// each announced outage begins with a fault.
pub fn check_targets(world: &World, run: &Outcome) -> Checked {
    for outage in &run.report.outages {
        if !is_startup(world, run, &outage.target, span_of(outage)) {
            check_announced(outage, run.alerts.iter().map(|(_, event)| event), GROUP_WAIT)?;
        }
    }
    for (at, event) in run.alerts.iter().filter(|(_, event)| event.on == EventKind::Down) {
        let Subject::Target(name) = &event.subject else { continue };
        let server = world.servers.iter().find(|server| server.name == name.as_str()).unwrap();
        let span = Span { from: event.began(), until: wall(*at) };
        if event.is.condition != Condition::Flapping && !may_be_down(world, server.object, span) {
            return Err(format!("{name} was healthy at the start of its announced outage"));
        }
    }
    Ok(())
}

/// Checks that packet loss is announced, with the place that the report gives, and nothing else is.
pub fn check_line(world: &World, run: &Outcome) -> Checked {
    let heavy = run.report.sites[0].degraded.iter().filter(|period| period.is_heavy_loss());
    for (event, period) in line_announcements(run).zip(heavy) {
        let named = event.problem.map_or(LossPlace::Line.label(), Problem::describe);
        if named != period.condition.place.label() {
            return Err(format!("the alert's subject says {named}"));
        }
    }
    match (line_announcements(run).count(), world.expected_loss()) {
        (0, None | Some((_, None))) | (1, Some(_)) => Ok(()),
        (count, _) => Err(format!("the line was announced as degraded {count} times")),
    }
}

/// Returns whether `event`, which was sent at `at`, is about an agent that is just restarting.
///
/// It is true that there is no contact with it, and no monitor can know that it will be back in seconds. The
/// receiver only hears of that if a message is due anyway. If the manager is restarting too, it can only
/// date the agent's stop by its last record, which may make the stop long enough for a message.
pub fn announces_restart(world: &World, at: Mono, event: &AlertEvent) -> bool {
    let (of_manager, of_agent): (Vec<&Restart>, Vec<&Restart>) =
        world.restarts.iter().partition(|restart| restart.is_manager);
    of_agent.iter().any(|restart| {
        if event.is_past() {
            let is_unseen = of_manager.iter().any(|it| {
                it.from < restart.until.after(EDGE) && restart.from < it.until.after(EDGE)
            });
            is_unseen
                && (wall(restart.until)..wall(restart.until.after(EDGE))).contains(&event.is.since)
        } else {
            event.is.condition == Condition::Away
                && (restart.from..restart.until.after(EDGE)).contains(&at)
        }
    })
}

/// Returns the events that announce a degraded line.
pub fn line_announcements(run: &Outcome) -> impl Iterator<Item = &AlertEvent> {
    let events = run.all_alerts().map(|(_, event)| event);
    events.filter(|event| matches!(event.subject, Subject::Line(_)) && is_bad_news(event))
}

/// Returns whether a target's outage during `span` is the time in which it starts after a power cut
/// or a reboot of the switch or the router, which the message about the site covers.
///
/// After the grace, an alert needs a newer failure. A finished outage therefore counts only until its last
/// failed probe, although the report ends it with the next one.
pub fn is_startup(world: &World, run: &Outcome, target: &Name, span: Span) -> bool {
    let failures = run.failed_probes.iter().filter(|(_, name)| name == target);
    let last_failure = failures.map(|(at, _)| wall(*at)).filter(|at| span.contains(*at)).max();
    let failed_until = last_failure.filter(|_| !span.is_ongoing()).unwrap_or(span.until);
    world.faults.iter().filter(|fault| fault.object <= Object::Router).any(|restart| {
        // The site's outage includes a line that is slow to return.
        let mut outages = run.report.sites[0].outages.iter();
        let outage = outages.rfind(|it| it.is_restart() && it.from < wall(restart.until));
        let until = outage.map_or_default(|it| it.until).max(wall(restart.until));
        // The start of a power cut is only known to within a probe interval.
        let began = outage.map(|it| it.from).filter(|at| at.after(EDGE) >= wall(restart.from));
        let from = began.unwrap_or(Wall::LAST).min(wall(restart.from));
        span.from.after(GROUP_WAIT) >= from
            && span.until >= wall(restart.from)
            && failed_until < until.after(INCIDENT_GAP)
    })
}

pub fn is_bad_news(event: &AlertEvent) -> bool {
    !(event.is.is_fine() || event.ends_site_outage()) || event.is_past()
}

/// Returns whether `fault` is a lasting outage of the site that the manager can know of.
pub fn must_be_announced(world: &World, fault: &Fault) -> bool {
    let mut stops = world.faults.iter().filter(|other| other.object == Object::Manager);
    let is_watched =
        !stops.any(|stop| stop.from < fault.until && stop.until.after(GROUP_WAIT) > fault.from);
    let mut restarts = world.restarts.iter().filter(|restart| !restart.is_manager);
    let is_agent_restarted = restarts.any(|it| it.from < fault.until && it.until > fault.from);
    let is_site_fault = match fault.object {
        // An agent without targets misses no probe, so nothing shows for how long it was stopped or cut off.
        object
            if world.servers.is_empty()
                && !is_watched
                && (object == Object::Power || is_agent_restarted) =>
        {
            false
        }
        // A manager on the same host stops too, and doesn't announce that.
        Object::Power => world.manager != ManagerAt::Home,
        Object::Portal => is_clear_blockade(world, fault),
        Object::Provider | Object::Firewall => must_blame_line(world, fault),
        // Without a far end, only a running manager can notice that the site is gone.
        Object::Table | Object::Ipv4 | Object::Line if world.networks() == 0 => is_watched,
        Object::Ipv4 => !world.lacks_far_ends_for(fault),
        object => object <= Object::Line,
    };
    is_site_fault && fault.until.since(fault.from) >= LASTING
}

/// Groups the faults that may look like a fault of the site into incidents.
pub fn incidents(world: &World) -> Vec<Incident<'_>> {
    let mut incidents: Vec<Incident> = Vec::new();
    for fault in &world.faults {
        if matches!(fault.object, Object::Device(_) | Object::Vpn) {
            continue;
        }
        match incidents.last_mut() {
            Some(last) if last.includes(fault.from) => last.faults.push(fault),
            _ => incidents.push(Incident { faults: vec![fault] }),
        }
    }
    incidents
}

/// Lists the alerts, for the message of a failed check.
pub fn describe(run: &Outcome) -> String {
    let mut text = String::new();
    for (at, event) in run.all_alerts() {
        writeln!(text, "  alert: {} {}", at.0 / 1_000_000, event.text).unwrap();
    }
    text
}

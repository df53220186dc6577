//! The promises that are checked on every seed, with and without restarts.
//!
//! Some exemptions cover situations without evidence, and others are limits of tcpmon, which
//! `docs/inside/reliability.md` lists. Add none to make a seed pass.
//! Causes and exact times are not promised; [`super::accuracy`] counts those.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::alerts::{
    self, Incident, announces_restart, is_bad_news, is_startup, must_be_announced,
};
use super::check::{self, Checked, EDGE, RECONNECTS_WITHIN, wall};
use super::site::Outcome;
use super::world::{Fault, Hop, LASTING, ManagerAt, Object, Server, World};
use crate::manager::evaluate::site::SiteCause;
use crate::manager::history::window::Outage;
use crate::model::alert::{AlertEvent, Condition, EventKind, Subject, TimedCondition};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Mono, Wall};
use crate::sim::announced::{check_announced, span_of};
use crate::sim::promise::{self, Watched};

/// How long the line may work without a tunnel before that is an outage.
const GRACE: Duration = Duration::from_mins(2);
/// This many cuts make a line poor or a site unstable, even if it is flawless in between.
const REPEATED_CUTS: usize = 3;

type Promise = fn(&World, &Outcome) -> Checked;

const PROMISES: [(&str, Promise); 8] = [
    ("a lasting outage is in the report", check_outages_are_reported),
    ("a lasting outage of the site is announced", check_site_is_announced),
    ("a lasting outage of a target is announced", check_targets_are_announced),
    ("all waiting has a limit", check_waiting_is_limited),
    ("every alert ends", check_alerts_end),
    ("no healthy target is announced", check_no_healthy_target),
    ("no healthy site is announced", check_no_healthy_site),
    ("no fault is announced twice", check_nothing_is_announced_twice),
];

/// Returns a description of each promise that the run has broken.
pub fn broken(world: &World, run: &Outcome) -> Vec<String> {
    let mut problems = Vec::new();
    for (promise, check) in PROMISES {
        if let Err(problem) = check(world, run) {
            problems.push(format!("broken promise ({promise}): {problem}"));
        }
    }
    problems
}

/// Checks that each lasting fault is an outage of the site, or of all the targets that it cuts off.
fn check_outages_are_reported(world: &World, run: &Outcome) -> Checked {
    for fault in world.lasting_faults() {
        let mut outages = run.report.sites[0].outages.iter();
        if outages.any(|outage| outage.span().overlap(check::span_of(fault)).is_some()) {
            continue;
        }
        let is_due = match check::expected_cause(world, fault) {
            // The only evidence is the loss of contact, which a manager that stops can't blame on the site.
            Some(SiteCause::Unknown) => {
                !world.stops_manager_between(fault.from, fault.until.after(RECONNECTS_WITHIN))
            }
            cause => cause.is_some(),
        };
        if is_due {
            return Err(format!("{:?} is missing for the site", fault.object));
        }
        check::check_fault_appears(world, &run.report, fault)?;
    }
    Ok(())
}

/// Checks that each incident with a lasting outage has a message, or an open alert that covers it.
fn check_site_is_announced(world: &World, run: &Outcome) -> Checked {
    for incident in alerts::incidents(world) {
        let is_due = incident
            .faults
            .iter()
            .any(|fault| must_be_announced(world, fault) && !has_open_alert(run, fault.until));
        if is_due && incident.announcements(run).is_empty() && !is_known_unstable(&incident, run) {
            return Err(format!("{incident} was not announced"));
        }
    }
    Ok(())
}

/// Returns whether the receiver still knows of a problem of the site at the time `at`.
fn has_open_alert(run: &Outcome, at: Mono) -> bool {
    let open = open_alerts(run.all_alerts().filter(|(sent, _)| *sent < at));
    open.iter().any(|subject| matches!(subject, Subject::Agent(_)))
}

/// Returns whether the receiver's last news before `incident` was that the site is unstable. That warning
/// stands for further outages of a few minutes.
fn is_known_unstable(incident: &Incident, run: &Outcome) -> bool {
    let earlier = run.all_alerts().filter(|(at, event)| {
        *at < incident.faults[0].from && matches!(event.subject, Subject::Agent(_))
    });
    earlier.last().is_some_and(|(_, event)| event.is.condition == Condition::Flapping)
}

/// Checks the report's lasting outages. Together with [`check_outages_are_reported`], that covers every
/// lasting fault that no outage of the site hides.
fn check_targets_are_announced(world: &World, run: &Outcome) -> Checked {
    for outage in &run.report.outages {
        // When the message was due, the manager may have dated a power cut a probe earlier than the report does.
        let span = Span { from: outage.from.after(EDGE), ..span_of(outage) };
        if !is_startup(world, run, &outage.target, span) && !has_own_alert(outage, run) {
            check_announced(outage, run.all_alerts().map(|(_, event)| event), LASTING)?;
        }
    }
    Ok(())
}

/// Returns whether an alert was opened for `outage`. Its recovery may give the times of a later outage
/// instead, if the manager could not see the gap between them in time.
fn has_own_alert(outage: &Outage, run: &Outcome) -> bool {
    events_about(outage.target.as_str(), run).any(|(_, event)| {
        event.is.condition == Condition::Down && span_of(outage).contains(event.is.since)
    })
}

/// Checks the [`promise`] for the report's outages, unless a fault keeps the manager from sending anything.
fn check_waiting_is_limited(world: &World, run: &Outcome) -> Checked {
    let is_manager_stopped = world.faults.iter().any(|fault| {
        fault.object == Object::Manager
            || (fault.object == Object::Power && world.manager == ManagerAt::Home)
    });
    if is_manager_stopped {
        return Ok(());
    }
    let events: Vec<_> = run.all_alerts().map(|(at, event)| (wall(*at), event)).collect();
    let check = |outages: &Spans, subject: &Subject, causes: &[Subject]| {
        let reported = Span { from: Wall(0), until: run.report.until };
        let outages = Spans::new(outages.within(reported).collect());
        let subjects = std::slice::from_ref(subject);
        promise::check(&Watched { outages: &outages, subjects, causes }, &events)
    };
    let site = [Subject::Agent(run.report.sites[0].name.clone())];
    let cuts = Spans::new(run.report.sites[0].outages.iter().map(|it| it.span()).collect());
    // The report may date a cut by targets that had failed before it.
    let faults = world.faults.iter().filter(|fault| fault.object <= Object::Firewall);
    let misdated = cuts.clone().without(&Spans::new(faults.map(check::span_of).collect()));
    check(&cuts.clone().without(&misdated), &site[0], &[])?;
    for server in &world.servers {
        let outages = run.report.outages.iter().filter(|it| it.target.as_str() == server.name);
        let mut outages = Spans::new(outages.map(span_of).collect());
        // A tunnel is only late while it has a line to reconnect over.
        if server.object == Object::Vpn {
            outages = outages.without(&cuts);
        }
        check(&outages, &Subject::Target(server.name.parse().unwrap()), &site)?;
    }
    Ok(())
}

fn check_alerts_end(_world: &World, run: &Outcome) -> Checked {
    match open_alerts(run.all_alerts()).first() {
        Some(subject) => Err(format!("the alert for {subject:?} is still open")),
        None => Ok(()),
    }
}

/// Returns the subjects that still have a problem, as far as the receiver of `alerts` knows.
pub fn open_alerts<'a>(
    alerts: impl Iterator<Item = &'a (Mono, AlertEvent)>,
) -> BTreeSet<&'a Subject> {
    let mut open = BTreeMap::new();
    for (_, event) in alerts {
        // Hearing that an outage is over is as good as a recovery, unless that was an earlier outage.
        let ends_outage = |known: &TimedCondition| {
            known.condition == Condition::Down && known.since < event.is.since
        };
        if !event.is_recovery() {
            open.insert(&event.subject, event.is);
        } else if !event.is_past() || open.get(&event.subject).is_some_and(ends_outage) {
            open.remove(&event.subject);
        }
    }
    open.into_keys().collect()
}

/// Checks that a target is only announced after a fault that may be taken for its own.
fn check_no_healthy_target(world: &World, run: &Outcome) -> Checked {
    for server in world.servers.iter().filter(|server| !has_unprovable_loss(world, server)) {
        for (at, event) in
            events_about(&server.name, run).filter(|(_, event)| event.on == EventKind::Down)
        {
            let span = Span { from: event.began(), until: wall(*at) };
            if !faults_announced_as(world, server)
                .any(|fault| check::span_of(fault).overlap(span).is_some())
            {
                return Err(format!("{} was healthy when it was announced", server.name));
            }
        }
    }
    Ok(())
}

/// Returns whether packets for `server` are lost, and neither a router nor a second network shares that loss.
/// If the server then misses several probes in a row, nothing shows that it is healthy.
fn has_unprovable_loss(world: &World, server: &Server) -> bool {
    match world.loss.map(|loss| loss.hop) {
        None => false,
        Some(Hop::Lan) => world.networks() == 0,
        Some(Hop::Line | Hop::Core) => {
            Object::Line.cuts_off(server.object) && matches!(world.expected_loss(), Some((_, None)))
        }
    }
}

/// Returns the faults that may be announced as an outage of `server`.
///
/// These include a cut that really made it unreachable, if the agent couldn't locate that cut. A brief one leaves
/// nothing to measure once the agent has [missed its chance](is_unexamined). For a server behind a VPN, the cut
/// may have any length, because only their common start ties the two together.
///
/// They also include a cut after which a tunnel has been down for longer than its grace. A further cut doesn't
/// renew that, and neither does a return that fits between two probes.
fn faults_announced_as<'w>(world: &'w World, server: &Server) -> impl Iterator<Item = &'w Fault> {
    let object = server.object;
    let unlocated = world.faults.iter().filter(move |fault| {
        let is_brief = fault.until.since(fault.from) < 2 * EDGE;
        let is_missed = (is_brief || object == Object::Vpn) && is_unexamined(world, fault);
        fault.object != object
            && fault.object.cuts_off(object)
            && (is_missed || has_blurred_start(world, fault))
    });
    let beyond_grace = world.faults.iter().filter(move |cut| {
        object == Object::Vpn
            && cut.object == Object::Line
            && world.tunnel_wait_after(cut) >= GRACE - EDGE
    });
    check::faults_blamed_on(world, object).chain(unlocated).chain(beyond_grace)
}

/// Returns whether the agent was stopped before it could confirm a `cut`, or lacked the far ends to confirm it
/// with, or could not test its servers afterwards because a blockade followed at once, or could not tell it
/// from an earlier cut. If only the manager gets through, the first ping that the provider's router ignores
/// looks like such a cut.
fn is_unexamined(world: &World, cut: &Fault) -> bool {
    let restarts = world.restarts.iter().filter(|restart| !restart.is_manager);
    let power_cuts =
        world.faults.iter().filter(|it| it.object == Object::Power && it.from > cut.from);
    let mut stops =
        restarts.map(|it| it.from..it.until).chain(power_cuts.map(|it| it.from..it.until));
    let confirmed_at = cut.until.min(cut.from.after(2 * EDGE)).after(EDGE);
    let is_stopped = stops.any(|stop| stop.end > cut.from && stop.start < confirmed_at);
    let is_followed = world.faults.iter().any(|next| {
        next.object == Object::Table && (cut.until..cut.until.after(EDGE)).contains(&next.from)
    });
    let seems_to_follow = cut.object == Object::Firewall && !world.router_limit.is_zero();
    is_stopped
        || is_followed
        || follows_cut(world, cut)
        || seems_to_follow
        || world.lacks_far_ends_for(cut)
}

/// Returns whether `cut` begins before the agent need have confirmed the end of another.
fn follows_cut(world: &World, cut: &Fault) -> bool {
    let mut cuts = world.faults.iter().filter(|fault| fault.object <= Object::Firewall);
    cuts.any(|earlier| (earlier.until..earlier.until.after(2 * EDGE)).contains(&cut.from))
}

/// Returns whether the only evidence that could show the start of a `cut` was unreliable at that time.
///
/// A cut beyond the provider's router only shows in far ends that stop together, so neither the manager nor the
/// agent may restart just then. With a single hoster, it is the router that has to show a cut. But one that has
/// just missed pings in an earlier cut may only be limiting its replies.
fn has_blurred_start(world: &World, cut: &Fault) -> bool {
    let is_near = |at: Mono| at.since(cut.from).max(cut.from.since(at)) < EDGE;
    let is_restarted = world.restarts.iter().any(|it| is_near(it.from) || is_near(it.until));
    match cut.object {
        Object::Ipv4 | Object::Portal | Object::Provider | Object::Firewall => is_restarted,
        Object::Table | Object::Line => world.hosters == 1 && follows_cut(world, cut),
        _ => false,
    }
}

/// Checks that the site is only announced during an incident or a restart, and its line only if it is impaired
/// or keeps failing.
fn check_no_healthy_site(world: &World, run: &Outcome) -> Checked {
    let incidents = alerts::incidents(world);
    for (at, event) in run.all_alerts().filter(|(_, event)| is_bad_news(event)) {
        let mut faults = incidents.iter().flat_map(|incident| &incident.faults);
        let cuts = faults.clone().filter(|fault| fault.from < *at).count();
        let is_justified = match &event.subject {
            Subject::Agent(_) => {
                // Several packets that are lost in a row can't be told from a short cut, and neither can a
                // stop of the agent.
                let stops = world.restarts.iter().filter(|it| !it.is_manager && it.from < *at);
                let has_gaps = (world.loss.is_some() || stops.count() + cuts >= REPEATED_CUTS)
                    && event.is.condition == Condition::Flapping;
                // Downtime adds up, so news of a real outage may only become due much later.
                let start = Span { from: event.is.since, until: event.is.since.after(EDGE) };
                let is_late_news = faults.any(|it| check::span_of(it).overlap(start).is_some());
                has_gaps
                    || is_late_news
                    || announces_restart(world, *at, event)
                    || incidents.iter().any(|incident| incident.includes(*at))
            }
            Subject::Line(_) => world.loss.is_some() || world.is_slow || cuts >= REPEATED_CUTS,
            Subject::Backup(_) => world.backup.is_some(),
            _ => true,
        };
        if !is_justified {
            return Err(format!("nothing justifies \"{}\"", event.text));
        }
    }
    Ok(())
}

/// Checks that no subject is announced more often than it has faults.
fn check_nothing_is_announced_twice(world: &World, run: &Outcome) -> Checked {
    for incident in alerts::incidents(world) {
        check_incident_is_announced_once(world, &incident, run)?;
    }
    for server in &world.servers {
        let count = count_announced_outages(server, run);
        // A single announcement without a fault breaks another promise.
        if count > faults_announced_as(world, server).count().max(1) {
            return Err(format!("{} was announced {count} times", server.name));
        }
    }
    // The grade of a poor line may change within its episode.
    match alerts::line_announcements(run).filter(|event| event.was.is_fine()).count() {
        0 | 1 => Ok(()),
        count => Err(format!("the line was announced as degraded {count} times")),
    }
}

fn check_incident_is_announced_once(world: &World, incident: &Incident, run: &Outcome) -> Checked {
    let mut announcements = incident.announcements(run);
    announcements.retain(|(at, event)| !announces_restart(world, *at, event));
    // A site that begins to flap is announced as such instead of as recovered.
    let is_flapping =
        announcements.iter().any(|(_, event)| event.is.condition == Condition::Flapping);
    let changes: usize = incident.faults.iter().map(|it| count_changes_of_contact(world, it)).sum();
    if announcements.len() > incident.faults.len() + changes + usize::from(is_flapping) {
        return Err(format!("{incident} was announced {} times", announcements.len()));
    }
    Ok(())
}

/// Returns how often there is further news during a `fault` that spares the connection to the manager.
///
/// If the router's table is full, a restart ends that connection for good, which the manager can't tell from a
/// power cut. And if another fault only interrupts the connection, the site is back but still has the first.
fn count_changes_of_contact(world: &World, fault: &Fault) -> usize {
    let is_during = |at: Mono| (fault.from..fault.until).contains(&at);
    match fault.object {
        Object::Table => usize::from(world.restarts.iter().any(|restart| is_during(restart.from))),
        Object::Ipv4 | Object::Firewall => {
            let cuts = world.faults.iter().filter(|it| it.object.cuts_off(Object::Manager));
            cuts.filter(|cut| is_during(cut.from) && is_during(cut.until)).count()
        }
        _ => 0,
    }
}

/// Returns how many outages of `server` the receiver has been told of.
fn count_announced_outages(server: &Server, run: &Outcome) -> usize {
    let mut count = 0;
    let mut starts_without_end = Vec::new();
    for (_, event) in events_about(&server.name, run) {
        if event.is_past() {
            // If the next outage begins before a recovery is sent, or the target turns out to be unstable,
            // this is how an announced outage ends.
            let began = event.began();
            let is_same = |start: &Wall| began.since(*start).max(start.since(began)) <= EDGE;
            match starts_without_end.iter().position(is_same) {
                Some(index) => _ = starts_without_end.remove(index),
                None => count += 1,
            }
        } else if event.is.condition == Condition::Down {
            count += 1;
            starts_without_end.push(event.is.since);
        } else if event.was.condition == Condition::Down && event.is.is_fine() {
            starts_without_end.pop();
        }
    }
    count
}

fn events_about<'r>(
    target: &'r str,
    run: &'r Outcome,
) -> impl Iterator<Item = &'r (Mono, AlertEvent)> {
    run.all_alerts().filter(
        move |(_, event)| matches!(&event.subject, Subject::Target(name) if name.as_str() == target),
    )
}

//! Compares a report with the ground truth.

use std::fmt::Write;
use std::time::Duration;

use super::world::{END_S, Fault, Object, Server, World, second};
use crate::manager::evaluate::site::SiteCause;
use crate::manager::history::report::Report;
use crate::model::maintenance::Span;
use crate::model::{Mono, Wall};
use crate::sim::host::BEGINS_MS;

/// A fault that lasts this long must appear in the report.
const REPORTED_FROM: Duration = Duration::from_secs(60);
/// The report may be wrong for this long around the start or end of any fault. It is the longest
/// probe interval plus the timeout, with a little to spare.
const EDGE: Duration = Duration::from_secs(20);
/// The longest time between two pings of a reference point.
const PING_INTERVAL_MAX: Duration = Duration::from_secs(10);

type Checked = Result<(), String>;

pub fn compare(world: &World, report: &Report) -> Checked {
    check_target_outages(world, report)?;
    check_site_outages(world, report)?;
    for fault in &world.faults {
        if fault.until.since(fault.from) >= REPORTED_FROM && fault.object != Object::Manager {
            check_fault(world, report, fault)?;
        }
    }
    Ok(())
}

/// Checks that no healthy target has an outage, unless the fault was beyond both reference points.
fn check_target_outages(world: &World, report: &Report) -> Checked {
    for outage in &report.outages {
        let server = world.servers.iter().find(|server| server.name == outage.target.as_str());
        let server = server.unwrap().object;
        let has_cause = world.faults.iter().any(|fault| {
            let is_remote = fault.object == Object::Provider && fault.object.cuts_off(server);
            let truth = span_of(fault);
            // The first failed probe may have been lost in a brief cut just before the server died.
            let starts_in_time = outage.from.after(EDGE) >= truth.from && outage.from < truth.until;
            let overlaps = outage.until.is_none_or(|until| until > truth.from);
            (fault.object == server || is_remote) && starts_in_time && overlaps
        });
        if !has_cause {
            return Err(format!("{} was healthy at {}", outage.target, seconds(outage.from)));
        }
    }
    Ok(())
}

/// Checks that the site is only reported down while something cuts it off.
fn check_site_outages(world: &World, report: &Report) -> Checked {
    for outage in &report.sites[0].outages {
        for at in (0..END_S).map(second).filter(|at| outage.span().contains(wall(*at))) {
            if is_settled(world, at) && site_fault(world, at).is_none() && !is_ambiguous(world, at)
            {
                return Err(format!("the site was working at {}", seconds(wall(at))));
            }
        }
    }
    Ok(())
}

/// Checks that a fault appears at its own object, or at the nearer one that hid it.
fn check_fault(world: &World, report: &Report, fault: &Fault) -> Checked {
    let affected = world.servers.iter().filter(|server| fault.object.cuts_off(server.object));
    for server in affected {
        let mut has_appeared = false;
        for at in (0..END_S).map(second).filter(|at| (fault.from..fault.until).contains(at)) {
            let cause = site_cause(report, at);
            let is_down = is_reported_down(report, server, at);
            has_appeared |= is_down || cause.is_some();
            let is_unreported = !is_down && cause.is_none();
            if !is_settled(world, at) || (is_unreported && may_be_unreported(world, server, at)) {
                continue;
            }
            if !is_right(world, server, at, cause, is_down) {
                let at = seconds(wall(at));
                let name = &server.name;
                return Err(format!("at {at}, {name} down: {is_down}, site down: {cause:?}"));
            }
        }
        if !has_appeared {
            return Err(format!("{:?} is missing for {}", fault.object, server.name));
        }
    }
    Ok(())
}

/// Returns whether the report names the obstacle on the way to `server`. `cause` is the site's
/// reported outage at that time, and `is_down` tells whether the server has one.
fn is_right(
    world: &World,
    server: &Server,
    at: Mono,
    cause: Option<SiteCause>,
    is_down: bool,
) -> bool {
    let has_live_device = world.servers.iter().any(|server| {
        matches!(server.object, Object::Device(_)) && !world.is_down(server.object, at)
    });
    match world.obstacle(server.object, at).unwrap() {
        Object::Power => cause == Some(SiteCause::Host),
        Object::Switch => cause == Some(SiteCause::Lan),
        Object::Router if has_live_device => cause == Some(SiteCause::Line),
        Object::Router => cause == Some(SiteCause::Lan),
        Object::Line => cause == Some(SiteCause::Line),
        // Without a router, a dead LAN and the death of its last device look the same.
        Object::Device(_) if world.is_down(Object::Router, at) && !has_live_device => {
            cause == Some(SiteCause::Lan)
        }
        Object::Device(_) => is_down,
        Object::Provider if is_only_fault_so_far(world, at) && world.hosters >= 3 => {
            cause == Some(SiteCause::Line)
        }
        _ => is_down || (is_ambiguous(world, at) && cause == Some(SiteCause::Line)),
    }
}

/// Returns whether no fault begins or ends close to `at`.
fn is_settled(world: &World, at: Mono) -> bool {
    let edges = world.faults.iter().flat_map(|fault| [fault.from, fault.until]);
    edges.into_iter().all(|edge| edge.since(at).max(at.since(edge)) > EDGE)
}

/// Returns whether a server's own fault may be absent from the report at `at`, because a fault of
/// the site has hidden it.
fn may_be_unreported(world: &World, server: &Server, at: Mono) -> bool {
    if world.obstacle(server.object, at).is_some_and(|object| object <= Object::Line) {
        return false;
    }
    is_recovering(world, at) || !is_visible_for_long(world, server, at)
}

/// Returns whether a fault of the site has ended so recently that no failure needs to have counted
/// since. The next ping ends the fault, and only the probes after that ping count.
fn is_recovering(world: &World, at: Mono) -> bool {
    let interval = Duration::from_secs(world.interval_s);
    let delay = interval.min(PING_INTERVAL_MAX) + interval;
    let mut site_faults = world.faults.iter().filter(|fault| fault.object <= Object::Line);
    site_faults.any(|fault| (fault.until..=fault.until.after(delay)).contains(&at))
}

/// Returns whether the obstacle on the way to `server` remains the nearest one for a minute around
/// `at`. A shorter glimpse between two other faults need not contain enough probes for an outage.
fn is_visible_for_long(world: &World, server: &Server, at: Mono) -> bool {
    let obstacle = world.obstacle(server.object, at);
    let now_s = at.0 / 1_000_000;
    let is_same = |other_s: &u64| world.obstacle(server.object, second(*other_s)) == obstacle;
    let before = (0..now_s).rev().take_while(is_same).count();
    let after = (now_s..END_S).take_while(is_same).count();
    (before + after) as u64 >= REPORTED_FROM.as_secs()
}

fn is_only_fault_so_far(world: &World, at: Mono) -> bool {
    world.faults.iter().filter(|fault| fault.from <= at).count() == 1
}

/// Returns the failed object on the near side of the outer reference point, if there is one.
fn site_fault(world: &World, at: Mono) -> Option<Object> {
    world.down_at(at).min().filter(|object| *object <= Object::Line)
}

/// Returns whether three networks or more are unreachable and none is reachable, which is
/// indistinguishable from a cut behind the outer reference point.
fn is_ambiguous(world: &World, at: Mono) -> bool {
    if world.is_down(Object::Provider, at) {
        return world.hosters + u8::from(world.is_manager_remote) >= 3;
    }
    let are_all_down = (0..world.hosters).all(|hoster| world.is_down(Object::Hoster(hoster), at));
    are_all_down && world.hosters >= 3 && !world.is_manager_remote
}

fn site_cause(report: &Report, at: Mono) -> Option<SiteCause> {
    let outage = report.sites[0].outages.iter().find(|outage| outage.span().contains(wall(at)))?;
    Some(outage.cause)
}

fn is_reported_down(report: &Report, server: &Server, at: Mono) -> bool {
    report.outages.iter().any(|outage| {
        let span = Span { from: outage.from, until: outage.until.unwrap_or(Wall::LAST) };
        outage.target.as_str() == server.name && span.contains(wall(at))
    })
}

fn span_of(fault: &Fault) -> Span {
    Span { from: wall(fault.from), until: wall(fault.until) }
}

fn wall(at: Mono) -> Wall {
    Wall(BEGINS_MS.unsigned_abs() + at.0 / 1000)
}

/// Returns the seconds since the start of the run.
fn seconds(at: Wall) -> u64 {
    at.since(wall(Mono(0))).as_secs()
}

/// Lists the report's outages, for the message of a failed check.
pub fn describe(report: &Report) -> String {
    let mut text = String::new();
    for outage in &report.sites[0].outages {
        let [from, until] = [outage.from, outage.until].map(seconds);
        writeln!(text, "  report: site {from}..{until} {} {:?}", outage.cause, outage.evidence)
            .unwrap();
    }
    for outage in report.outages.iter().rev() {
        let until = outage.until.map_or(END_S, seconds);
        writeln!(text, "  report: {} {}..{until}", outage.target, seconds(outage.from)).unwrap();
    }
    text
}

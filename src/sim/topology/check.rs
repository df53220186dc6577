//! Compares a report with the ground truth.

use std::fmt::Write;
use std::time::Duration;

use super::world::{END_S, Fault, Hop, LASTING, ManagerAt, Object, Server, World, second};
use crate::manager::evaluate::site::SiteCause;
use crate::manager::history::report::Report;
use crate::model::line::LossPlace;
use crate::model::maintenance::Span;
use crate::model::{Mono, Wall, micros};
use crate::sim::host::BEGINS_MS;

/// The report may be wrong for this long around the start or end of any fault. It is the longest
/// probe interval plus the timeout, with a little to spare.
pub const EDGE: Duration = Duration::from_secs(20);
/// The longest time between two pings of a reference point.
const PING_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// How long after a fault of the site a server behind the VPN is excused, with a little to spare.
const VPN_EXCUSED_FOR: Duration = Duration::from_secs(160);
/// How long an agent may take to reconnect if it has not noticed that its line is back.
pub const RECONNECTS_WITHIN: Duration = Duration::from_secs(40);
/// Hosts that fail within this time of each other may be taken for a blocked line.
const TOGETHER: Duration = Duration::from_secs(80);
/// How long a site's network and devices may take to start.
const STARTS_WITHIN: Duration = Duration::from_mins(2);
/// A fault that began this long before an outage of its site counts on its own.
const SIGNIFICANT: Duration = Duration::from_secs(30);

pub type Checked = Result<(), String>;

/// Checks that no healthy target has an outage, unless the fault was beyond both reference points.
pub fn check_target_outages(world: &World, report: &Report) -> Checked {
    for outage in &report.outages {
        let server = world.servers.iter().find(|server| server.name == outage.target.as_str());
        let span = Span { from: outage.from, until: outage.until.unwrap_or(Wall::LAST) };
        if !may_be_down(world, server.unwrap().object, span) {
            return Err(format!("{} was healthy at {}", outage.target, seconds(outage.from)));
        }
    }
    Ok(())
}

/// Returns whether a fault justifies an outage of `server` during `span`.
pub fn may_be_down(world: &World, server: Object, span: Span) -> bool {
    faults_blamed_on(world, server).map(span_of).any(|truth| {
        // The first failed probe may have been lost in a brief cut just before the server died. If
        // a server behind the VPN stays down after a cut, its whole outage counts.
        let starts_in_time = span.from.after(EDGE) >= truth.from || server == Object::Vpn;
        let overlaps = span.from < truth.until && span.until > truth.from;
        starts_in_time && overlaps
    })
}

/// Returns the faults of `server`, and those on the way to it that the agent can't tell from them.
pub fn faults_blamed_on(world: &World, server: Object) -> impl Iterator<Item = &Fault> {
    world.faults.iter().filter(move |fault| {
        let is_remote = fault.object.cuts_off(server)
            && match fault.object {
                Object::Provider | Object::Firewall => !must_blame_line(world, fault),
                Object::Portal | Object::Ipv4 => !is_clear_blockade(world, fault),
                _ => false,
            };
        fault.object == server || is_remote
    })
}

/// Returns whether the rules can tell that a fault beyond the provider's router is the line's.
pub fn must_blame_line(world: &World, fault: &Fault) -> bool {
    let is_provable = match fault.object {
        Object::Provider => world.networks() >= 3 || (world.has_witness && world.networks() >= 2),
        _ => world.has_witness && world.hosters >= 2 && fault.until.since(fault.from) >= LASTING,
    };
    is_provable && is_clear_blockade(world, fault)
}

/// Returns whether the agent can see its far ends stop together because of `portal` or a similar fault:
/// it lasts long enough to miss a manager, and no other fault has stopped one of them shortly before.
pub fn is_clear_blockade(world: &World, portal: &Fault) -> bool {
    let is_disturbed = world.faults.iter().any(|other| {
        !std::ptr::eq(other, portal)
            && !matches!(other.object, Object::Device(_) | Object::Vpn)
            && other.from < portal.until
            && (other.until.after(2 * EDGE) > portal.from)
    });
    portal.until.since(portal.from) >= 2 * EDGE && !is_disturbed
}

/// Checks that the line is degraded once if it loses packets, and never otherwise.
pub fn check_degraded_periods(world: &World, report: &Report) -> Checked {
    let periods: Vec<_> = report.sites[0].degraded.iter().filter(|it| it.is_heavy_loss()).collect();
    let places: Vec<_> = periods.iter().map(|period| period.condition.place).collect();
    let is_right = match (world.expected_loss(), &periods[..]) {
        (None | Some((_, None)), []) => true,
        (Some((start, place)), [period]) => {
            // A limited router sometimes answers often enough to confirm the loss of its line.
            let is_limited = place.is_none_or(|place| place == LossPlace::ManagerPath)
                && world.loss.is_some_and(|loss| loss.hop == Hop::Line);
            // Loss that hit too few packets need not be found, but may be.
            let is_in_core =
                world.hosters == 0 && world.loss.is_some_and(|loss| loss.hop == Hop::Core);
            let place = place.or(is_in_core.then_some(LossPlace::ManagerPath));
            let is_placed =
                place == Some(places[0]) || (is_limited && places[0] == LossPlace::Line);
            is_placed && period.from.after(EDGE) >= wall(start)
        }
        _ => false,
    };
    if is_right { Ok(()) } else { Err(format!("degraded periods at {places:?}")) }
}

/// Checks that a lasting fault that cuts the whole site off has its [`expected_cause`].
pub fn check_site_causes(world: &World, report: &Report) -> Checked {
    for fault in world.lasting_faults() {
        let Some(expected) = expected_cause(world, fault) else { continue };
        let middle = fault.from.after(fault.until.since(fault.from) / 2);
        let cause = site_cause(report, middle);
        if cause != Some(expected) {
            return Err(format!(
                "{:?} is reported as {cause:?} instead of {expected}",
                fault.object
            ));
        }
    }
    Ok(())
}

/// Returns the cause of the site's outage during a lasting `fault`, which is undetermined if the rules
/// can't tell. Returns `None` if the site need not have an outage, or may have one of several causes.
pub fn expected_cause(world: &World, fault: &Fault) -> Option<SiteCause> {
    let has_far_ends = world.networks() > 0;
    // One disconnection has one cause, so an undetermined one yields to a fault that prolongs it.
    let is_prolonged = world.faults.iter().any(|next| {
        next.object <= Object::Line
            && (fault.until..fault.until.after(TOGETHER)).contains(&next.from)
    });
    match fault.object {
        _ if !is_clear_blockade(world, fault) => None,
        Object::Power => Some(SiteCause::Host),
        Object::Switch => Some(SiteCause::Lan),
        Object::Table | Object::Ipv4 | Object::Line | Object::Portal if has_far_ends => {
            Some(SiteCause::Line)
        }
        Object::Provider | Object::Firewall if must_blame_line(world, fault) => {
            Some(SiteCause::Line)
        }
        Object::Line | Object::Provider if world.manager != ManagerAt::Home && !is_prolonged => {
            Some(SiteCause::Unknown)
        }
        _ => None,
    }
}

/// Checks that the site is reported on its backup line exactly while it is, wherever the provider's
/// router has been reachable for a minute.
pub fn check_backup_periods(world: &World, report: &Report) -> Checked {
    let is_on_backup = |at| world.backup.as_ref().is_some_and(|backup| backup.contains(&at));
    for now_s in (LASTING.as_secs()..END_S).step_by(10) {
        let truth = is_on_backup(second(now_s));
        let mut minute = (now_s - LASTING.as_secs()..=now_s).map(second);
        let is_steady = minute.all(|at| {
            is_on_backup(at) == truth
                && site_fault(world, at).is_none_or(|object| object > Object::Portal)
        });
        let periods = &report.sites[0].backup;
        if is_steady && periods.iter().any(|span| span.contains(wall(second(now_s)))) != truth {
            return Err(format!("at {now_s}, the site was on its backup line: {truth}"));
        }
    }
    Ok(())
}

/// Checks that the site is only reported down while something cuts it off.
pub fn check_site_outages(world: &World, report: &Report) -> Checked {
    for outage in &report.sites[0].outages {
        // Until the loss is noticed, a few lost packets look like a short cut.
        if world.loss.is_some() && outage.until.since(outage.from) < 2 * EDGE {
            continue;
        }
        for at in (0..END_S).map(second).filter(|at| outage.span().contains(wall(*at))) {
            // An agent may take a minute to reconnect, and its whole absence is then undetermined.
            let is_reconnecting = outage.cause == SiteCause::Unknown
                && site_fault(world, Mono(at.0.saturating_sub(micros(RECONNECTS_WITHIN))))
                    .is_some();
            let is_faulty = site_fault(world, at).is_some() || is_ambiguous(world, at);
            if is_settled(world, at) && !is_faulty && !is_reconnecting {
                return Err(format!("the site was working at {}", seconds(wall(at))));
            }
        }
    }
    Ok(())
}

/// Checks that, at some time during `fault`, the report has an outage of the site or of each server
/// that the fault cuts off.
pub fn check_fault_appears(world: &World, report: &Report, fault: &Fault) -> Checked {
    for server in noticeably_affected(world, fault) {
        let has_appeared = moments(fault).any(|at| {
            is_reported_down(report, server, at)
                || site_cause(report, at).is_some()
                || is_indistinguishable(world, server, at)
        });
        if !has_appeared {
            return Err(format!("{:?} is missing for {}", fault.object, server.name));
        }
    }
    Ok(())
}

/// Checks that each lasting fault is reported at its own object, or at the nearer one that hid it.
pub fn check_culprits(world: &World, report: &Report) -> Checked {
    for fault in world.lasting_faults() {
        for server in noticeably_affected(world, fault) {
            moments(fault).try_for_each(|at| check_culprit(world, report, server, at))?;
        }
    }
    Ok(())
}

fn check_culprit(world: &World, report: &Report, server: &Server, at: Mono) -> Checked {
    let cause = site_cause(report, at);
    let is_down = is_reported_down(report, server, at);
    let is_unreported = !is_down && cause.is_none();
    let is_excused = is_indistinguishable(world, server, at)
        || !is_settled(world, at)
        || (is_unreported && may_be_unreported(world, server, at));
    if is_excused || is_right(world, server, at, cause, is_down) {
        return Ok(());
    }
    let at = seconds(wall(at));
    Err(format!("at {at}, {} down: {is_down}, site down: {cause:?}", server.name))
}

/// Returns the servers that `fault` cuts off, unless it is a blockade that the agent need not notice.
fn noticeably_affected<'w>(world: &'w World, fault: &Fault) -> impl Iterator<Item = &'w Server> {
    let object = fault.object;
    let is_noticeable =
        !matches!(object, Object::Portal | Object::Ipv4) || is_clear_blockade(world, fault);
    world.servers.iter().filter(move |server| is_noticeable && object.cuts_off(server.object))
}

/// Returns the whole seconds during `fault`.
fn moments(fault: &Fault) -> impl Iterator<Item = Mono> {
    (0..END_S).map(second).filter(|at| (fault.from..fault.until).contains(at))
}

/// Returns whether the agent can't tell what keeps it from reaching `server`, or doesn't notice.
fn is_indistinguishable(world: &World, server: &Server, at: Mono) -> bool {
    match world.obstacle(server.object, at) {
        Some(object @ (Object::Portal | Object::Ipv4)) => world.faults.iter().any(|fault| {
            fault.object == object
                && (fault.from..fault.until).contains(&at)
                && !is_clear_blockade(world, fault)
        }),
        // The witness outvotes a failure that only this site sees.
        Some(Object::Provider | Object::Firewall)
            if world.has_witness && server.object != Object::Vpn =>
        {
            world.faults.iter().any(|fault| {
                (fault.from..fault.until).contains(&at)
                    && matches!(fault.object, Object::Provider | Object::Firewall)
                    && !must_blame_line(world, fault)
            })
        }
        // A server that fails during a cut and returns soon after it looks like the tunnel.
        Some(Object::Vpn | Object::Provider | Object::Firewall) if server.object == Object::Vpn => {
            world.faults.iter().any(|fault| {
                fault.object <= Object::Firewall
                    && at < fault.until.after(VPN_EXCUSED_FOR)
                    && fault.from < at.after(EDGE)
            })
        }
        _ => false,
    }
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
        object if object <= Object::Firewall && may_be_startup(world, object, at, cause) => true,
        Object::Power => cause == Some(SiteCause::Host),
        Object::Switch => cause == Some(SiteCause::Lan),
        Object::Router if has_live_device => cause == Some(SiteCause::Line),
        Object::Router => cause == Some(SiteCause::Lan),
        Object::Table | Object::Ipv4 | Object::Line | Object::Portal => {
            cause == Some(SiteCause::Line)
        }
        // Without a router, a dead LAN and the death of its last device look the same.
        Object::Device(_) if world.is_down(Object::Router, at) && !has_live_device => {
            cause == Some(SiteCause::Lan)
        }
        Object::Device(_) => is_down,
        // `check_site_causes` knows which of the two it has to be.
        Object::Provider | Object::Firewall => is_down || cause == Some(SiteCause::Line),
        _ => is_down || (is_ambiguous(world, at) && cause == Some(SiteCause::Line)),
    }
}

/// Returns whether the fault of `object` at `at` may be reported with `cause`, because it was present
/// when the power, the switch or the router returned, and ended within two minutes.
fn may_be_startup(world: &World, object: Object, at: Mono, cause: Option<SiteCause>) -> bool {
    let mut faults = world.faults.iter();
    let fault = faults.find(|it| it.object == object && (it.from..it.until).contains(&at));
    world.faults.iter().any(|restart| {
        let restart_cause = match restart.object {
            Object::Power => SiteCause::Host,
            Object::Switch | Object::Router => SiteCause::Lan,
            _ => return false,
        };
        let started_at = started_at(world, restart);
        cause == Some(restart_cause)
            && restart.until <= at
            && fault.is_some_and(|fault| {
                fault.from <= started_at.after(STARTS_WITHIN)
                    && fault.until <= started_at.after(STARTS_WITHIN + EDGE)
                    && (object <= Object::Router
                        || restart.from.since(fault.from) <= SIGNIFICANT + EDGE)
            })
    })
}

/// Returns when the switch and the router were back after `restart`, if that was in time.
fn started_at(world: &World, restart: &Fault) -> Mono {
    let later = world.faults.iter().filter(|it| {
        (restart.object..=Object::Router).contains(&it.object)
            && it.from <= restart.until.after(SIGNIFICANT + EDGE)
            && it.until <= restart.until.after(STARTS_WITHIN + EDGE)
    });
    later.map(|it| it.until).fold(restart.until, Mono::max)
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
    is_recovering(world, at)
        || !is_visible_for_long(world, server, at)
        || returns_after_blockade(world, server, at)
}

/// Returns whether the public `server` is failing at `at` only as it would if it took its two minutes to return
/// after a blockade of the site.
fn returns_after_blockade(world: &World, server: &Server, at: Mono) -> bool {
    let mut faults = world.faults.iter();
    let own = faults.find(|it| it.object == server.object && (it.from..it.until).contains(&at));
    let Some(own) = own.filter(|it| matches!(it.object, Object::Hoster(_))) else { return false };
    world.faults.iter().any(|blockade| {
        matches!(
            blockade.object,
            Object::Ipv4 | Object::Portal | Object::Provider | Object::Firewall
        ) && (own.from..=at).contains(&blockade.until)
            && own.until <= blockade.until.after(STARTS_WITHIN + EDGE)
    })
}

/// Returns whether a fault of the site has ended so recently that no failure needs to have counted
/// since. The next ping ends the fault, and only the probes after that ping count.
fn is_recovering(world: &World, at: Mono) -> bool {
    let interval = Duration::from_secs(world.interval_s);
    let delay = interval.min(PING_INTERVAL_MAX) + interval;
    let mut site_faults = world.faults.iter().filter(|fault| fault.object <= Object::Portal);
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
    (before + after) as u64 >= LASTING.as_secs()
}

/// Returns the failed object that cuts the whole site off, if there is one.
fn site_fault(world: &World, at: Mono) -> Option<Object> {
    world.down_at(at).min().filter(|object| *object <= Object::Firewall)
}

/// Returns whether three networks or more have failed and nothing but websites responds, which is
/// indistinguishable from a line that is cut behind the outer reference point, or blocked.
fn is_ambiguous(world: &World, at: Mono) -> bool {
    let is_manager_down = world.is_down(Object::Manager, at);
    let has_proof = (world.is_manager_public() && !is_manager_down)
        || world.servers.iter().any(|server| {
            matches!(server.object, Object::Hoster(_))
                && server.port == 22
                && !world.is_down(server.object, at)
        });
    // A network that has returned still counts until it has been probed again.
    let has_failed = |object| {
        world.faults.iter().any(|fault| {
            fault.object == object && (fault.from..fault.until.after(TOGETHER)).contains(&at)
        })
    };
    let failed = (0..world.hosters).map(Object::Hoster);
    !has_proof && failed.filter(|object| has_failed(*object)).count() >= 3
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

pub fn span_of(fault: &Fault) -> Span {
    Span { from: wall(fault.from), until: wall(fault.until) }
}

pub fn wall(at: Mono) -> Wall {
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
    for (kind, periods) in
        [("degraded", &report.sites[0].bands().degraded), ("backup", &report.sites[0].backup)]
    {
        for span in periods {
            let until = seconds(span.until).min(END_S);
            writeln!(text, "  report: {kind} {}..{until}", seconds(span.from)).unwrap();
        }
    }
    for outage in report.outages.iter().rev() {
        let until = outage.until.map_or(END_S, seconds);
        writeln!(text, "  report: {} {}..{until}", outage.target, seconds(outage.from)).unwrap();
    }
    text
}

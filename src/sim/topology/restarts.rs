//! Compares a run with its twin, in which the agent and the manager restart at random times.

use std::time::Duration;

use super::check::{Checked, REPORTED_FROM, check_target_outages, wall};
use super::world::{END_S, Object, World, second};
use crate::manager::evaluate::site::SiteCause;
use crate::manager::history::report::Report;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// The seeds up to 1,000 whose twins differ, and why. In most, a restart shifts the probes by a
/// few seconds, which tips a rule that is at its threshold.
pub const KNOWN_DIFFERENCES: &[(u64, &str)] = &[
    // The site is down in both runs, but for another cause.
    (205, "a second reboot of a switch, of 10 s, is noticed in only one of the runs"),
    (320, "a dead provider that follows a router's reboot is taken for the line's startup"),
    (478, "a cut 11 s after a router's reboot is taken for the line's startup"),
    (575, "a cut that ends 2 min after a switch's reboot is taken for the line's startup"),
    (513, "a power cut of 24 s during a cut measures over 30 s, and so counts on its own"),
    // The twin has a real outage of the site that the plain run leaves to the targets.
    (673, "a provider's failure of 29 s is confirmed in time, although a hoster is down too"),
    // The twin has a real outage of a server behind a VPN, which the plain run takes for a slow tunnel.
    (378, "between two cuts, the server answers two probes instead of one before it fails"),
];

/// Checks that the twin of `seed` blames no healthy target, and that it differs from the plain run
/// exactly if it is one of the [`KNOWN_DIFFERENCES`]. `world` has the restarts.
pub fn check(seed: u64, world: &World, plain: &Report, restarted: &Report) -> Checked {
    check_target_outages(world, restarted)?;
    let known = KNOWN_DIFFERENCES.iter().find(|(listed, _)| *listed == seed);
    match (compare(world, plain, restarted), known) {
        (outcome, None) => outcome,
        (Err(_), Some(_)) => Ok(()),
        (Ok(()), Some((_, reason))) => Err(format!("no longer a known difference: {reason}")),
    }
}

/// Checks that each long fault has the same culprits in both reports, and for about as long.
fn compare(world: &World, plain: &Report, restarted: &Report) -> Checked {
    let stops: Duration = world.restarts.iter().map(|stop| stop.until.since(stop.from)).sum();
    let tolerance = stops + 2 * Duration::from_secs(world.interval_s);
    let [plain, restarted] = [plain, restarted].map(outages);
    let faults = world.faults.iter().filter(|fault| fault.object != Object::Manager);
    for fault in faults.filter(|fault| fault.until.since(fault.from) >= REPORTED_FROM) {
        let span = Span { from: wall(fault.from), until: wall(fault.until) };
        for (culprit, _) in plain.iter().chain(&restarted) {
            let [before, after] = [&plain, &restarted].map(|it| length(it, culprit, span));
            // Whatever is blamed for less than half of the time belongs to another fault.
            let is_culprit = before.max(after) >= fault.until.since(fault.from) / 2;
            if is_culprit && before.abs_diff(after) > tolerance {
                let object = fault.object;
                return Err(format!("{culprit} has {after:?} of {object:?} instead of {before:?}"));
            }
        }
    }
    Ok(())
}

/// Lists the outages with their culprits: the cause for the site, or else the target.
pub fn outages(report: &Report) -> Vec<(String, Span)> {
    let of_site = report.sites[0].outages.iter().map(|it| (it.cause.to_string(), it.span()));
    let of_targets = report.outages.iter().map(|outage| {
        let until = outage.until.unwrap_or(wall(second(END_S)));
        (outage.target.to_string(), Span { from: outage.from, until })
    });
    of_site.chain(of_targets).collect()
}

/// Returns for how long `culprit` is blamed during a `fault`. While the site is down, it is the culprit,
/// even if a target's outage spans that time.
fn length(outages: &[(String, Span)], culprit: &str, fault: Span) -> Duration {
    let is_site = |name: &str| SiteCause::from_word(name).is_some();
    let hiding = outages.iter().filter(|(name, _)| is_site(name) && !is_site(culprit));
    let hidden = Spans::new(hiding.map(|(_, span)| *span).collect());
    let spans = outages.iter().filter(|(name, _)| name == culprit);
    let spans = spans.filter_map(|(_, span)| span.overlap(fault));
    let ms = spans.map(|it| it.until.0 - it.from.0 - hidden.overlap_ms(it.from, it.until));
    Duration::from_millis(ms.sum())
}

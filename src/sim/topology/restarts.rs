//! Compares a run with its twin, in which the agent and the manager restart at random times.

use std::time::Duration;

use super::check::{Checked, wall};
use super::world::{END_S, World, second};
use crate::manager::evaluate::site::SiteCause;
use crate::manager::history::report::Report;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;

/// Checks that each lasting fault has the same culprits in both reports, and for about as long. `world`
/// has the restarts.
pub fn compare(world: &World, plain: &Report, restarted: &Report) -> Checked {
    let stops: Duration = world.restarts.iter().map(|stop| stop.until.since(stop.from)).sum();
    let tolerance = stops + 2 * Duration::from_secs(world.interval_s);
    let [plain, restarted] = [plain, restarted].map(outages);
    for fault in world.lasting_faults() {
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

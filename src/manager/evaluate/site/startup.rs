//! Makes one outage of a power cut or a router's reboot, and of the time that the network then takes
//! to start.
//!
//! The parts of a network return one after the other: the agent's host, the switch, the router, and
//! finally the line. The agent records each as a fault of its own, and the last would be blamed on the
//! provider.
//!
//! These rules need the state of the router, which agents up to 0.5 don't record. Their outages
//! therefore stay as they were first reported.

use std::time::Duration;

use super::{SIGNIFICANT, SiteCause, SiteOutage, SiteTimeline, subtract};
use crate::base::sort::CompactSort;
use crate::manager::evaluate::downtime::STARTS_WITHIN;
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{PathEvidence, Router, RouterState, Wall};

/// How long after the router's return the agent may first miss the line.
const LINE_MISSED_WITHIN: Duration = Duration::from_secs(15);

impl SiteTimeline {
    /// Returns the finished outages of the host and the router, oldest first.
    pub fn restarts(&self) -> impl DoubleEndedIterator<Item = &SiteOutage> {
        self.outages.iter().filter(|outage| outage.is_restart() && !outage.span().is_ongoing())
    }

    /// Returns the time until which the site's devices may still be starting after the last of those.
    pub fn starts_up_until(&self) -> Option<Wall> {
        self.restarts().next_back().map(|restart| restart.until.after(STARTS_WITHIN))
    }

    /// Returns the end of the power cut or the reboot of the router that explains a failure during `span`.
    ///
    /// A router explains only the failures of what `was_cut_off` by it.
    pub fn restart_explaining(&self, span: Span, was_cut_off: bool) -> Option<Wall> {
        let restart = self.restarts().rfind(|it| {
            (was_cut_off || it.cause == SiteCause::Host) && it.is_followed_by_startup(span)
        })?;
        Some(restart.until)
    }
}

/// A part of a fault or doubt in which the site's router had one state.
#[derive(Debug, Clone, Copy)]
pub(super) struct RouterPeriod {
    pub span: Span,
    state: RouterState,
}

times!(RouterPeriod: span; state);

impl RouterPeriod {
    /// Updates the `ongoing` period from what the agent recorded at `at`, and returns it if it has
    /// ended. `offset_ms` converts the agent's times to the manager's clock.
    pub fn follow(
        ongoing: &mut Option<RouterPeriod>,
        router: Option<Router>,
        at: Wall,
        offset_ms: i64,
    ) -> Option<RouterPeriod> {
        let state = router.map(|router| router.state);
        let ended = ongoing.take_if(|period| Some(period.state) != state);
        if let Some(Router { state, since }) = router {
            let span = Span::starting_at(since.offset_by(offset_ms).min(at));
            ongoing.get_or_insert(RouterPeriod { span, state });
        }
        ended.map(|period| period.ending_at(at))
    }

    pub fn ending_at(self, until: Wall) -> RouterPeriod {
        RouterPeriod { span: Span { until, ..self.span }, ..self }
    }
}

/// Adds the router's state to the outages of the LAN and the line. The time in which the router was
/// down is split off from an outage of the line.
pub(super) fn split_by_router(outages: &[SiteOutage], routers: &[RouterPeriod]) -> Vec<SiteOutage> {
    let [up, down, unknown] =
        [RouterState::Up, RouterState::Down, RouterState::Unknown].map(|state| {
            let matching = routers.iter().filter(|period| period.state == state);
            Spans::from_iter(matching.map(|period| period.span))
        });
    let mut parts = Vec::new();
    for &outage in outages {
        let overlaps = |periods: &Spans| periods.overlaps(outage.span());
        let state = if overlaps(&up) { RouterState::Up } else { RouterState::Unknown };
        if !outage.is_of_network() || ![&up, &down, &unknown].into_iter().any(overlaps) {
            parts.push(outage);
        } else if outage.cause == SiteCause::Lan {
            parts.push(SiteOutage { router: Some(RouterState::Down), ..outage });
        } else {
            let dead: Vec<Span> = down.within(outage.span()).collect();
            let evidence = Some(PathEvidence::Gateway);
            let of_router = SiteOutage { router: Some(RouterState::Down), evidence, ..outage };
            parts.extend(dead.iter().filter_map(|span| of_router.within(*span)));

            let evidence = match outage.evidence {
                Some(PathEvidence::Gateway) => Some(PathEvidence::Provider),
                other => other,
            };
            let of_line = SiteOutage { router: Some(state), evidence, ..outage };
            let rest = subtract(outage.span(), &dead);
            parts.extend(rest.into_iter().filter_map(|span| of_line.within(span)));
        }
    }
    parts.compact_sort_by_key(|outage| outage.from);
    parts
}

/// Returns whether the fault `next` was already present when the outage `previous` ended.
pub(super) fn continues(previous: &SiteOutage, next: &SiteOutage) -> bool {
    let gap_max = match next.cause {
        // An agent that has just started takes a while to find its first fault.
        _ if previous.cause == SiteCause::Host && previous.evidence.is_none() => SIGNIFICANT,
        SiteCause::Line if previous.is_restart() => LINE_MISSED_WITHIN,
        _ => Duration::ZERO,
    };
    next.from.since(previous.until) <= gap_max
}

/// Extends each outage of the host or the router by the faults that end in time to be its startup.
pub(super) fn join_startups(mut outages: Vec<SiteOutage>) -> Vec<SiteOutage> {
    blame_router_after_boot(&mut outages);
    // First the router, which starts after the host and the switch.
    let mut had_failed = false;
    outages.dedup_by(|next, previous| {
        let is_startup = previous.is_restart()
            && !had_failed
            && next.router == Some(RouterState::Down)
            && previous.cause < next.cause
            && continues(previous, next)
            && next.until <= previous.until.after(STARTS_WITHIN);
        if is_startup {
            extend(previous, next);
        }
        // People reboot a host because its network has failed.
        had_failed = next.cause == SiteCause::Host
            && previous.router == Some(RouterState::Down)
            && previous.length() > SIGNIFICANT
            && continues(previous, next);
        is_startup
    });
    outages.chunk_by(continues).flat_map(join_line).collect()
}

/// Gives the router any short outage of the line between the host's boot and the router's outage. The agent
/// dates the two faults separately, so the line can seem to have failed first, if only by a millisecond.
fn blame_router_after_boot(outages: &mut Vec<SiteOutage>) {
    for index in (2..outages.len()).rev() {
        let Some(&[host, line, router]) = outages.get(index - 2..=index) else { continue };
        if host.cause == SiteCause::Host
            && continues(&host, &line)
            && line.is_of_line()
            && line.length() < SIGNIFICANT
            && continues(&line, &router)
            && router.router == Some(RouterState::Down)
        {
            outages[index].from = line.from;
            outages.remove(index - 1);
        }
    }
}

/// Joins the line's outage to the first restart in an uninterrupted `series`, if the line failed with
/// that and returned in time. Later restarts give it no more time.
fn join_line(series: &[SiteOutage]) -> Vec<SiteOutage> {
    let mut joined = series.to_vec();
    let mut pairs = series.array_windows();
    let is_line = |outage: SiteOutage| outage.cause == SiteCause::Line && !outage.is_restart();
    let Some(index) = pairs.position(|[outage, next]| outage.is_restart() && is_line(*next)) else {
        return joined;
    };
    let restart = &series[index];
    let last = &series[series.len() - 1];
    let had_failed = series[..index].iter().any(|earlier| {
        earlier.is_of_network() && !earlier.is_restart() && earlier.length() > SIGNIFICANT
    });
    let is_startup = series[index + 1..]
        .iter()
        .all(|later| later.router.is_some() || later.cause == restart.cause);
    if is_startup && !had_failed && last.until <= restart.until.after(STARTS_WITHIN) {
        extend(&mut joined[index], last);
        joined.truncate(index + 1);
    }
    joined
}

fn extend(outage: &mut SiteOutage, startup: &SiteOutage) {
    outage.until = startup.until;
    outage.evidence = outage.evidence.or(startup.evidence);
}

/// Returns the parts of `unresolved`, in which no name server responded, that `outages` don't explain.
pub(super) fn name_server_failures(
    mut unresolved: Vec<Span>,
    outages: &[SiteOutage],
    now: Wall,
) -> Vec<Span> {
    // A restarted agent takes a moment to find that its lookups still fail.
    unresolved.sort_unstable();
    unresolved.dedup_by(|next, previous| {
        let is_joined = next.from.since(previous.until) < SIGNIFICANT;
        if is_joined {
            previous.until = previous.until.max(next.until);
        }
        is_joined
    });
    let down: Vec<Span> = outages.iter().map(SiteOutage::span).collect();
    let explained = down.iter().map(|span| Span {
        from: span.from.before(SIGNIFICANT),
        until: span.until.after(STARTS_WITHIN),
    });
    let explained = Spans::from_iter(explained);
    let parts = unresolved.into_iter().flat_map(|span| subtract(span, &down));
    parts.filter(|part| !explained.covers(Span { until: part.until.min(now), ..*part })).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use SiteCause::{Host, Lan, Line};

    #[test]
    fn a_line_that_is_dated_just_before_the_starting_router_belongs_to_the_power_cut() {
        for (earlier_ms, back_s, expected) in [
            (1, 200, &[(Host, 200)][..]),
            (4_000, 270, &[(Host, 270)]),
            (1, 300, &[(Host, 160), (Line, 300)]),
            (40_000, 270, &[(Host, 100), (Line, 140), (Lan, 160), (Line, 270)]),
        ] {
            let outage = |cause, from, until, router| SiteOutage {
                router,
                ..SiteOutage::new(Span { from: Wall(from), until: Wall(until) }, cause)
            };
            let joined = join_startups(vec![
                outage(Host, 0, 100_000, None),
                outage(Line, 100_000, 100_000 + earlier_ms, None),
                outage(Lan, 100_000 + earlier_ms, 160_000, Some(RouterState::Down)),
                outage(Line, 160_000, back_s * 1000, Some(RouterState::Up)),
            ]);
            let ends = joined.iter().map(|outage| (outage.cause, outage.until.0 / 1000));
            assert_eq!(Vec::from_iter(ends), expected, "{earlier_ms} {back_s}");
        }
    }
}

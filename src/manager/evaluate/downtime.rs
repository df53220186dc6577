//! Adds up time across interruptions: the downtime of something that keeps failing, and the time that it
//! has had to return while its line or a dependency keeps failing. Alerts and reports share these sums.

use std::time::Duration;

use super::timeline::Timeline;
use crate::model::Wall;
use crate::model::maintenance::Span;

/// Separate outages are one if they add up to this much downtime within [`WINDOW`].
pub const OUTAGE_MIN: Duration = Duration::from_mins(3);
pub const WINDOW: Duration = Duration::from_mins(10);

/// How long anything may take to return after the dependency, site or line that it needs. A router has to
/// boot, a camera to start, and a tunnel to reconnect.
pub const STARTS_WITHIN: Duration = Duration::from_mins(2);
/// How long a verdict waits at most for the next result of a target with a long interval.
pub const NEXT_RESULT_MAX: Duration = Duration::from_mins(6);

/// The earlier outages that count towards a later one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Earlier {
    /// The start of the first of them, or of the later outage if there are none.
    pub from: Wall,
    pub downtime: Duration,
}

/// Returns those of the sorted `outages` that can add up to `threshold` within [`WINDOW`], together with
/// one that began at `since`. The time between them must fit into the rest of the window.
pub fn leading_up_to(outages: &[Span], since: Wall, threshold: Duration) -> Earlier {
    let mut earlier = Earlier { from: since, downtime: Duration::ZERO };
    let mut uptime = Duration::ZERO;
    for outage in outages.iter().rev().filter(|outage| outage.from < since) {
        uptime += earlier.from.since(outage.until);
        if uptime + threshold > WINDOW {
            break;
        }
        earlier.downtime += outage.until.min(since).since(outage.from);
        earlier.from = outage.from;
    }
    earlier
}

/// Returns the time that a `failure` in `timeline` has to outlast in order to count, as of `now`. `end_of` gives
/// the end of a grace of some length.
///
/// A finished failure gets an `interval` more, because only the next probe notices a return. That doesn't apply
/// if a probe has failed after the grace, which is when an alert is sent.
pub(super) fn deadline(
    failure: Span,
    timeline: &Timeline,
    interval: Duration,
    now: Wall,
    end_of: &dyn Fn(Duration) -> Wall,
) -> Wall {
    let end = end_of(STARTS_WITHIN);
    let overdue = Span { from: end.offset_by(1), ..failure };
    if failure.until > now || timeline.last_failures.iter().any(|at| overdue.contains(*at)) {
        return end;
    }
    end_of(STARTS_WITHIN + interval.min(NEXT_RESULT_MAX))
}

/// Returns when a line or dependency will have worked for `grace` in total since the time `from`.
///
/// Each of its sorted `cuts` comes with whether it was a power cut. That restarts the grace, because
/// everything has to boot again.
pub fn grace_end(from: Wall, cuts: impl Iterator<Item = (Span, bool)>, grace: Duration) -> Wall {
    let mut end = from.after(grace);
    for (cut, is_power_cut) in cuts.filter(|(cut, _)| from < cut.until) {
        if cut.from > end {
            break;
        }
        let remaining = if is_power_cut { grace } else { end.since(cut.from.max(from)) };
        end = cut.until.after(remaining);
    }
    end
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(from: u64, until: u64) -> Span {
        Span { from: Wall(from * 1000), until: Wall(until.saturating_mul(1000)) }
    }

    #[test]
    fn downtime_adds_up_while_the_rest_of_ten_minutes_has_room_for_the_uptime() {
        let outages = [span(0, 60), span(200, 250), span(300, 320)];
        for (since, threshold_s, from, downtime_s) in [
            (550, 180, 0, 130),
            (551, 180, 200, 70),
            (691, 180, 300, 20),
            (741, 180, 741, 0),
            (200, 180, 0, 60),
            (330, 590, 300, 20),
            (330, 900, 330, 0),
        ] {
            let found =
                leading_up_to(&outages, Wall(since * 1000), Duration::from_secs(threshold_s));
            let expected =
                Earlier { from: Wall(from * 1000), downtime: Duration::from_secs(downtime_s) };
            assert_eq!(found, expected, "{since} {threshold_s}");
        }
    }

    #[test]
    fn a_cut_suspends_the_grace_and_only_a_power_cut_restarts_it() {
        for (cuts, end) in [
            (&[][..], 220u64),
            (&[(50, 90, true)], 220),
            (&[(50, 130, false)], 250),
            (&[(200, 210, false)], 230),
            (&[(200, 210, false), (300, 310, false)], 230),
            (&[(200, 210, true)], 330),
            (&[(221, 230, true)], 220),
            (&[(200, u64::MAX, false)], u64::MAX),
        ] {
            let spans = cuts.iter().map(|&(from, until, is_power)| (span(from, until), is_power));
            let found = grace_end(Wall(100_000), spans, Duration::from_mins(2));
            assert_eq!(found, Wall(end.saturating_mul(1000)), "{cuts:?}");
        }
    }
}

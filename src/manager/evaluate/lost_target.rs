//! Finds the periods in which a site couldn't reach a shared target that others could.
//!
//! The target's own timeline doesn't show them, because it was up. They are incidents of the site.
//!
//! Only the time in which others reached the target decides whether there is an incident. The times that
//! people read are those of the site's [whole failures](whole_failures).

use std::time::Duration;

use super::downtime::{OUTAGE_MIN, leading_up_to};
use super::health::State;
use super::site::{SiteCause, SiteTimeline};
use super::timeline::{StateChange, Timeline, periods, periods_in};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{DownWhen, Name, Wall};

/// How long a loss must last to be an incident by itself.
pub const SITE_LOSS_MIN: Duration = Duration::from_mins(2);

/// Returns whether `agent` stands for a site, and is more than a point of view. It does if it is among
/// the `grouped` agents, or is the manager's own beside them.
pub fn is_site<'n>(agent: &Name, mut grouped: impl Iterator<Item = &'n Name>) -> bool {
    grouped.any(|member| member == agent || agent.names_built_in())
}

/// Returns whether a site can lose a target with this quorum. A user who has chosen how many agents must
/// fail has already said whether a single one matters.
pub fn applies_to(down_when: DownWhen) -> bool {
    down_when == DownWhen::Majority
}

/// Returns when a target responded, according to the `changes` of its timeline.
pub fn reached(changes: &[StateChange]) -> Spans {
    periods_in(changes, &[State::Up, State::Slow])
}

/// Returns the outages in a site's `row`, except before it has reached the target for the first time.
pub fn failures(row: &[StateChange]) -> impl Iterator<Item = Span> {
    let since_first_reply = periods(row).skip_while(|(_, state)| !state.responds());
    since_first_reply.filter(|(_, state)| *state == State::Down).map(|(span, _)| span)
}

/// Returns the parts of a site's `failures` in which others `reached` the target, oldest first.
///
/// Agents notice at different times that a server has failed or returned, so a short part of a longer
/// failure is left out.
pub fn losses(failures: impl Iterator<Item = Span>, reached: &Spans) -> Vec<Span> {
    let mut losses = Vec::new();
    for failure in failures {
        let parts = reached.within(failure);
        losses.extend(parts.filter(|part| *part == failure || part.length() >= SITE_LOSS_MIN));
    }
    losses
}

/// Extends each of `parts` to the whole failure in `row` that it belongs to. That includes any time in which
/// the target or a dependency was down for everybody.
pub fn whole_failures(row: &[StateChange], parts: &[Span]) -> Spans {
    let parts = Spans::new(parts.to_vec());
    let failures = periods_in(row, &[State::Down, State::Unreachable]);
    let whole = failures.iter().filter(|failure| parts.overlaps(*failure));
    Spans::from_iter(whole)
}

/// Returns the start of the [whole failure](whole_failures) that was going on `at` that time.
pub fn failed_since(changes: &[StateChange], at: Wall) -> Wall {
    let moment = Span { from: at, until: at.offset_by(1) };
    whole_failures(changes, &[moment]).iter().next().map_or(at, |failure| failure.from)
}

/// Returns the incidents among the sorted `losses`: those that have lasted for long enough, and each
/// series whose downtime adds up.
pub fn incidents(losses: &[Span], now: Wall) -> Spans {
    let mut incidents = Vec::new();
    for (index, loss) in losses.iter().enumerate() {
        let length = loss.until.min(now).since(loss.from);
        let earlier = leading_up_to(&losses[..index], loss.from, OUTAGE_MIN);
        if earlier.downtime + length >= OUTAGE_MIN {
            incidents.push(Span { from: earlier.from, until: loss.until });
        } else if length >= SITE_LOSS_MIN {
            incidents.push(*loss);
        }
    }
    Spans::new(incidents)
}

/// An outage in a site's row, as far as nothing else explains it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OwnOutage {
    /// From the start of the first unexplained part to the end of the last.
    pub span: Span,
    /// A period with the same end that is as long as those parts together.
    pub downtime: Span,
    /// Whether it lasted until the site reached the target again.
    pub is_regained: bool,
}

/// The timelines that show when a site that used to reach a target failed to by its own fault.
pub struct SiteRow<'a> {
    pub row: &'a Timeline,
    pub target: &'a Timeline,
    /// The site's rows of the target's dependencies.
    pub parents: Vec<&'a Timeline>,
    pub site: &'a SiteTimeline,
    /// Shared targets are often at the manager's site.
    pub managers_site: Option<&'a SiteTimeline>,
}

impl SiteRow<'_> {
    /// Returns the row's outages without the time in which the target, a dependency or one of the two
    /// sites was down. The wait for a loss therefore doubles as the grace after those. An ongoing outage
    /// is left out while one of them lasts.
    pub fn own_outages(&self) -> Vec<OwnOutage> {
        let mut causes = self.site.incidents();
        causes.extend(self.managers_site.iter().flat_map(|site| site.incidents()));
        causes.extend(self.parents.iter().flat_map(|parent| self.failures(parent)));
        let losses = losses(self.failures(self.row).into_iter(), &reached(&self.target.changes));
        let unexplained = Spans::new(losses).without(&Spans::new(causes));

        let mut own = Vec::new();
        for outage in self.row.outages() {
            let parts: Vec<Span> = unexplained.within(outage).collect();
            let Some((last, earlier)) = parts.split_last() else { continue };
            if outage.is_ongoing() && !last.is_ongoing() {
                continue;
            }
            // After a power cut, everything needs its time to start again.
            let mut outages = self.site.outages.iter();
            let power_cut =
                outages.rfind(|it| it.cause == SiteCause::Host && it.until <= last.from);
            let counted =
                earlier.iter().filter(|part| Some(part.from) >= power_cut.map(|it| it.until));
            let earlier_downtime = counted.map(|part| part.length()).sum();
            own.push(OwnOutage {
                span: Span { from: parts[0].from, until: last.until },
                downtime: Span { from: last.from.before(earlier_downtime), until: last.until },
                is_regained: last.until == outage.until,
            });
        }
        own
    }

    pub fn has_lost_dependency(&self) -> bool {
        self.parents.iter().flat_map(|parent| self.failures(parent)).any(|it| it.is_ongoing())
    }

    /// Returns the [`failures`] in one of the site's rows. If the site's last reply from the target is
    /// older than the timelines, they all count.
    fn failures(&self, row: &Timeline) -> Vec<Span> {
        if reached(&self.row.changes).is_empty() {
            periods_in(&row.changes, &[State::Down]).into()
        } else {
            failures(&row.changes).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spans(seconds: &[(u64, u64)]) -> Vec<Span> {
        let span = |&(from, until): &(u64, u64)| Span {
            from: Wall(from * 1000),
            until: Wall(until * 1000),
        };
        seconds.iter().map(span).collect()
    }

    #[test]
    fn losses_that_add_up_to_three_minutes_in_ten_are_one_incident() {
        for (losses, expected) in [
            (&[(0, 119)][..], &[][..]),
            (&[(0, 120)], &[(0, 120)]),
            (&[(0, 95), (120, 204)], &[]),
            (&[(0, 95), (120, 205)], &[(0, 205)]),
            (&[(0, 95), (120, 215), (240, 335), (360, 455)], &[(0, 455)]),
            (&[(0, 90), (510, 600)], &[(0, 600)]),
            (&[(0, 90), (511, 601)], &[]),
            (&[(0, 150), (600, 750)], &[(0, 150), (600, 750)]),
        ] {
            let found = incidents(&spans(losses), Wall(1_000_000));
            assert_eq!(Vec::from(found), spans(expected), "{losses:?}");
        }
    }

    #[test]
    fn the_edges_of_a_servers_outage_are_no_losses() {
        let reached = Spans::new(spans(&[(0, 110), (190, 900)]));
        for (failure, expected) in
            [((100, 200), &[][..]), ((100, 310), &[(190, 310)]), ((300, 310), &[(300, 310)])]
        {
            assert_eq!(losses(spans(&[failure]).into_iter(), &reached), spans(expected));
        }
    }
}

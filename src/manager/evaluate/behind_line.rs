//! Excuses the targets that an agent reaches through its line although their addresses don't show
//! it, such as servers behind a VPN, or a router that forwards DNS queries.
//!
//! The agent excuses only public addresses. Whether another target failed because of the line
//! becomes clear afterwards: it stopped with the line, and returned soon after it. Until then its
//! state is unknown. If it stays down, or was failing before, its whole outage counts.

use std::net::IpAddr;
use std::time::Duration;

use super::health::State;
use super::suppression::Suppression;
use super::timeline::{StateChange, Timeline};
use crate::base::units::AddressScope;
use crate::model::maintenance::Span;
use crate::model::{Rules, Versioned, Wall};

/// How long a target may take to return after the line, for example while a tunnel reconnects.
pub(crate) const RETURNS_WITHIN: Duration = Duration::from_secs(120);
/// The agent pings its routers at least this often, and as often as it probes any target.
const PING_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The uncertainty of the start of a cut, in addition to the time between two pings.
const START_TOLERANCE: Duration = Duration::from_secs(2);

/// The faults that an agent has measured in its own network. Both lists are sorted and disjoint.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NetworkFaults {
    pub cuts: Vec<Cut>,
    pub lan: Vec<Suppression>,
}

/// An outage of the line, together with any outage of the LAN or the host that adjoins it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cut {
    pub span: Span,
    /// The agent's own address at the time. Older agents don't record it.
    pub agent: Option<IpAddr>,
}

/// What decides whether a target is behind the line.
pub(super) struct Candidate<'a> {
    pub rules: &'a Versioned<Rules>,
    /// The target's address over time, which is `None` while it is a host name.
    pub literal: &'a Versioned<Option<IpAddr>>,
    /// The address that the host name last resolved to.
    pub resolved: Option<IpAddr>,
}

impl Candidate<'_> {
    /// Returns whether the line may cause the target to fail at the time `at`, as seen by an agent
    /// with the address `agent`.
    pub fn needs_line(&self, agent: Option<IpAddr>, at: Wall) -> bool {
        if let Some(needs_line) = self.rules.at(at).needs_line {
            return needs_line;
        }
        let target = self.literal.at(at).or(self.resolved);
        target.zip(agent).is_some_and(|(target, agent)| is_in_other_subnet(target, agent))
    }

    /// Returns whether an outage that started at `from` began with `cut`. The target had last been
    /// up until `up_until`.
    fn stopped_with(&self, cut: &Cut, from: Wall, up_until: Wall) -> bool {
        let Rules { interval, needs_line, .. } = *self.rules.at(from);
        let tolerance = interval.min(PING_INTERVAL_MAX) + START_TOLERANCE;
        // A target that still responded well into the cut doesn't depend on the line, unless that is
        // known. A name server, for example, responds until its cache expires.
        let is_prompt = up_until <= cut.span.from.after(interval + tolerance);
        from.after(tolerance) >= cut.span.from
            && (is_prompt || needs_line == Some(true))
            && self.needs_line(cut.agent, from)
    }
}

fn is_in_other_subnet(target: IpAddr, agent: IpAddr) -> bool {
    let is_private = AddressScope::classify(target, |_| false) == AddressScope::Private;
    match (target.to_canonical(), agent.to_canonical()) {
        (IpAddr::V4(target), IpAddr::V4(agent)) => {
            is_private && !target.is_link_local() && target.octets()[..3] != agent.octets()[..3]
        }
        _ => false,
    }
}

/// A timeline in which the outages that the line explains are unknown.
pub(super) struct Excused {
    pub changes: Vec<StateChange>,
    /// If the ongoing outage is excused, the time at which it will count after all. That is
    /// `Wall(u64::MAX)` while the line is down.
    pub until: Option<Wall>,
}

/// Excuses the outages in `timeline` that one of `cuts` explains, as of `now`. Returns `None` if
/// there are none.
pub(super) fn excuse(
    timeline: &Timeline,
    target: &Candidate<'_>,
    cuts: &[Cut],
    now: Wall,
) -> Option<Excused> {
    let mut excused = Vec::new();
    let mut until = None;
    for outage in timeline.outages() {
        let later = &cuts[cuts.partition_point(|cut| cut.span.until <= outage.from)..];
        let Some(cut) = later.first() else { break };
        if !target.stopped_with(cut, outage.from, up_until(timeline, outage.from)) {
            continue;
        }
        // The return is noticed only by the next probe.
        let grace = RETURNS_WITHIN + target.rules.at(outage.from).interval;
        let deadline = return_deadline(later, grace);
        if outage.until == Span::ALL.until && now < deadline {
            until = Some(deadline);
        } else if outage.until > deadline {
            continue;
        }
        excused.push(outage);
    }
    if excused.is_empty() {
        return None;
    }

    let mut changes = timeline.changes.to_vec();
    for (at, state) in &mut changes {
        if *state == State::Down && excused.iter().any(|outage| outage.contains(*at)) {
            *state = State::Unknown;
        }
    }
    changes.dedup_by_key(|(_, state)| *state);
    Some(Excused { changes, until })
}

/// Returns the end of the last period before `at` in which the target responded.
fn up_until(timeline: &Timeline, at: Wall) -> Wall {
    let earlier = timeline.periods().take_while(|(span, _)| span.from < at);
    let responding = earlier.filter(|(_, state)| state.is_responding() == Some(true));
    responding.last().map_or(Wall(0), |(span, _)| span.until)
}

/// Returns the time by which a target that stopped with the first of `cuts` must be back. A further
/// cut within `grace` extends that time.
fn return_deadline(cuts: &[Cut], grace: Duration) -> Wall {
    let mut deadline = Span::ALL.until;
    for cut in cuts {
        if cut.span.from > deadline {
            break;
        }
        deadline = cut.span.until.after(grace);
    }
    deadline
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEVER: u64 = u64::MAX / 1000;
    const VPN: &str = "10.50.0.10";

    fn at(second: u64) -> Wall {
        if second == NEVER { Span::ALL.until } else { Wall(second * 1000) }
    }

    /// Returns whether an outage of a target that is probed every ten seconds is excused at second
    /// 1,000, and until when if it is ongoing.
    fn verdict(
        (address, needs_line): (&str, Option<bool>),
        (from, until): (u64, u64),
        cuts: &[(u64, u64)],
    ) -> Option<Option<Wall>> {
        let mut changes = vec![(at(0), State::Up), (at(from), State::Down)];
        changes.extend((until != NEVER).then_some((at(until), State::Up)));
        let timeline = Timeline { changes: changes.into(), ..Timeline::default() };
        let rules = Versioned::new(Rules { needs_line, ..Rules::default() }, Vec::new());
        let literal = Versioned::new(address.parse().ok(), Vec::new());
        let target = Candidate { rules: &rules, literal: &literal, resolved: None };
        let cut = |&(from, until): &(u64, u64)| Cut {
            span: Span { from: at(from), until: at(until) },
            agent: "192.168.1.5".parse().ok(),
        };
        let excused =
            excuse(&timeline, &target, &cuts.iter().map(cut).collect::<Vec<_>>(), at(1000))?;
        assert!(excused.changes.iter().all(|(_, state)| *state != State::Down));
        Some(excused.until)
    }

    #[test]
    fn only_targets_that_need_the_line_are_excused() {
        for (address, needs_line, is_excused) in [
            (VPN, None, true),
            ("192.168.2.10", None, true),
            ("100.64.0.9", None, true),
            ("192.168.1.20", None, false),
            ("169.254.0.9", None, false),
            ("127.0.0.1", None, false),
            ("unresolved", None, false),
            ("192.168.1.20", Some(true), true),
            (VPN, Some(false), false),
        ] {
            let found = verdict((address, needs_line), (105, 210), &[(100, 200)]);
            assert_eq!(found.is_some(), is_excused, "{address} {needs_line:?}");
        }
    }

    #[test]
    fn a_target_must_stop_with_the_line_and_return_soon_after_it() {
        for (what, outage, cuts, expected) in [
            ("noticed before the line", (92, 210), &[(100, 200)][..], Some(None)),
            ("failing before", (80, 210), &[(100, 200)], None),
            ("responded during the cut", (150, 210), &[(100, 200)], None),
            ("failed after it", (205, 260), &[(100, 200)], None),
            ("a slow tunnel", (105, 320), &[(100, 200)], Some(None)),
            ("stayed down", (105, 340), &[(100, 200)], None),
            ("is still down", (105, NEVER), &[(100, 200)], None),
            ("a flapping line", (105, 500), &[(100, 200), (300, 400)], Some(None)),
            ("a later cut", (105, 500), &[(100, 200), (350, 450)], None),
            ("may still return", (805, NEVER), &[(800, 900)], Some(Some(at(1030)))),
            ("the line is down", (805, NEVER), &[(800, NEVER)], Some(Some(at(NEVER)))),
        ] {
            assert_eq!(verdict((VPN, None), outage, cuts), expected, "{what}");
        }
    }

    #[test]
    fn a_name_server_may_respond_from_its_cache_at_first() {
        let router = ("192.168.1.1", Some(true));
        assert!(verdict(router, (150, 210), &[(100, 200)]).is_some());
        assert!(verdict(router, (50, 210), &[(100, 200)]).is_none());
    }
}

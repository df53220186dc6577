//! Excuses the targets that an agent reaches through its line although their addresses don't show
//! it, such as servers behind a VPN, or a router that forwards DNS queries.
//!
//! The agent excuses only public addresses. Whether another target failed because of the line
//! becomes clear afterwards: it stopped with the line, and returned soon after it. Until then its
//! state is unknown. If it stays down, or was failing before, its whole outage counts.
//!
//! That grace excuses one slow return, but not a series. Once the time in which the line worked without the
//! target adds up to an outage, only the cuts themselves are excused.
//!
//! An outage of the LAN or the host hides the line, and often takes the tunnel down by itself, so it
//! counts as a cut too.

use std::net::IpAddr;
use std::time::Duration;

use super::downtime::{OUTAGE_MIN, STARTS_WITHIN, WINDOW, deadline, grace_end, leading_up_to};
use super::health::State;
use super::suppression::{Excused, Suppression};
use super::timeline::{StateChange, Timeline};
use crate::base::units::{AddressScope, Cidr, Family, is_link_local};
use crate::model::maintenance::Span;
use crate::model::stats::Spans;
use crate::model::{Rules, Versioned, Wall};

/// The agent pings its routers at least this often, and as often as it probes any target.
const PING_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The uncertainty of the start of a cut, in addition to the time between two pings.
const START_TOLERANCE: Duration = Duration::from_secs(2);
/// The time that the agent needs to confirm a cut, in addition to three rounds of pings.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(5);
/// How long before and after a cut the agent may excuse failures, in addition to one probe interval.
const EXCUSED_WITHIN: Duration = Duration::from_secs(30);

/// The faults that an agent has measured in its own network. The lists are sorted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NetworkFaults {
    pub cuts: Vec<Cut>,
    pub lan: Vec<Suppression>,
    /// The outages of the LAN and the line, which a target's own outage may [span](span_cuts).
    pub interruptions: Spans,
    /// The outages of the line, or of one family, during which the agent excused nothing by itself.
    pub doubts: Vec<(Family, Suppression)>,
    /// The periods in which the agent's host was off.
    pub power_cuts: Spans,
    /// The agent's current LANs, which will apply to its next cut.
    pub lans: Option<Lans>,
}

/// An uninterrupted series of outages of the line, the LAN or the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cut {
    pub span: Span,
    /// The agent's LANs at the time. Agents before 0.4 record nothing about them.
    pub lans: Option<Lans>,
    /// If the first outage is not the line's, the line may have failed up to this much earlier, before
    /// the agent could confirm it.
    pub hidden_max: Duration,
    /// Whether the agent's host was off during a part of it.
    pub is_power_cut: bool,
}

/// The networks that an agent reaches without its line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Lans {
    /// The networks that the host's routes show.
    Attached(Vec<Cidr>),
    /// Only the agent's IPv4 address is known. Its LAN is taken to be the /24 around it.
    Around(IpAddr),
}

impl Lans {
    /// Returns whether `ip` is in a network to which the agent is known to be attached.
    pub fn include(&self, ip: IpAddr) -> bool {
        matches!(self, Lans::Attached(lans) if lans.iter().any(|lan| lan.contains(ip)))
    }

    /// Returns whether `target` is a private address that is known to be outside these networks.
    pub fn exclude(&self, target: IpAddr) -> bool {
        let target = target.to_canonical();
        if is_link_local(target)
            || AddressScope::classify(target, |_| false) != AddressScope::Private
        {
            return false;
        }
        match self {
            Lans::Attached(_) => !self.include(target),
            Lans::Around(agent) => {
                target.is_ipv4() && !Cidr::typical_subnet(*agent).contains(target)
            }
        }
    }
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
    /// in `lans`.
    pub fn needs_line(&self, lans: Option<&Lans>, at: Wall) -> bool {
        if let Some(needs_line) = self.rules.at(at).needs_line {
            return needs_line;
        }
        let target = self.literal.at(at).or(self.resolved);
        target.zip(lans).is_some_and(|(target, lans)| lans.exclude(target))
    }

    /// Returns whether the target is a public one that is lost while `family` is down at the time `at`.
    pub fn is_far(&self, family: Family, lans: Option<&Lans>, at: Wall) -> bool {
        if self.rules.at(at).needs_line == Some(false) {
            return false;
        }
        let Some(ip) = self.literal.at(at).or(self.resolved) else { return false };
        let is_attached = lans.is_some_and(|lans| lans.include(ip));
        family.includes(ip.to_canonical()) && AddressScope::is_public(ip) && !is_attached
    }

    /// Returns the index of the cut with which an outage began, if any. The outage started at
    /// `from`, and the target had last been up until `up_until`.
    fn stopped_with(&self, cuts: &[Cut], from: Wall, up_until: Wall) -> Option<usize> {
        let Rules { interval, needs_line, down_after, .. } = *self.rules.at(from);
        let ping_interval = interval.min(PING_INTERVAL_MAX);
        let tolerance = ping_interval + START_TOLERANCE;
        let hidden_tolerance = tolerance + 2 * ping_interval + CONFIRMED_WITHIN;
        // Failures that are too few for an outage leave the target up until its results break off.
        let probes = if up_until < from { down_after } else { 1 };
        let stops_within = interval.saturating_mul(probes) + tolerance;

        let first = cuts.partition_point(|cut| cut.span.until <= up_until);
        let end = cuts.partition_point(|cut| cut.span.from <= from.after(hidden_tolerance));
        (first..end).rev().find(|index| {
            let cut = &cuts[*index];
            let tolerance = cut.hidden_max.clamp(tolerance, hidden_tolerance);
            // A target that still responded well into the cut doesn't depend on the line, unless
            // that is known. A name server, for example, responds until its cache expires.
            let is_prompt = up_until <= cut.span.from.after(stops_within);
            from.after(tolerance) >= cut.span.from
                && (is_prompt || needs_line == Some(true))
                && self.needs_line(cut.lans.as_ref(), from)
        })
    }
}

/// The periods in which the line worked again after a cut, but one target didn't yet, oldest first.
#[derive(Default)]
struct SlowReturns(Vec<Span>);

impl SlowReturns {
    /// Adds the return from `outage` after the first of `cuts`, which a probe has noticed up to one `interval` late.
    fn add(&mut self, outage: Span, cuts: &[Cut], interval: Duration) {
        let wait = Span {
            from: cuts[0].span.until.max(outage.from),
            until: outage.until.before(interval),
        };
        if wait.from < wait.until {
            let within = cuts.iter().map(|cut| cut.span).take_while(|cut| cut.from < wait.until);
            self.0.extend(Spans::new(vec![wait]).without(&Spans::from_iter(within)).iter());
        }
    }

    /// Returns when these returns began, and when they add up to an outage with the one from `cuts[first]`.
    /// Returns `None` unless that is before the end of its own grace.
    fn series(&self, cuts: &[Cut], first: usize, interval: Duration) -> Option<Span> {
        let back_at = cuts[first].span.until;
        let recent =
            cuts[..=first].iter().rev().take_while(|cut| back_at.since(cut.span.until) < WINDOW);
        let powered_at = recent.filter(|cut| cut.is_power_cut).map(|cut| cut.span.until).max();
        let counted = self.0.partition_point(|wait| Some(wait.from) < powered_at);
        let earlier = leading_up_to(&self.0[counted..], back_at, OUTAGE_MIN);
        let remaining = OUTAGE_MIN.saturating_sub(earlier.downtime);

        let later = &cuts[first + 1..];
        let until =
            grace_end(back_at, later.iter().map(|cut| (cut.span, false)), remaining + interval);
        let restarts =
            later.iter().take_while(|cut| cut.span.from <= until).any(|cut| cut.is_power_cut);
        (remaining < STARTS_WITHIN && !restarts).then_some(Span { from: earlier.from, until })
    }
}

/// Makes the outages in `timeline` unknown that one of `cuts` explains, as of `now`.
pub(super) fn excuse(
    timeline: &Timeline,
    target: &Candidate<'_>,
    cuts: &[Cut],
    now: Wall,
) -> Excused {
    // Each excused outage, with the time at which its line was back.
    let mut excused: Vec<(Span, Wall)> = Vec::new();
    let mut returns = SlowReturns::default();
    let mut overdue = Vec::new();
    let mut until = None;
    let mut last_cut: Option<usize> = None;
    for outage in timeline.outages() {
        // A target that stopped with a cut may respond in a lull that the agent doesn't notice.
        let same_cut = last_cut.filter(|index| cuts[*index].span.contains(outage.from));
        let new_cut = target.stopped_with(cuts, outage.from, up_until(timeline, outage.from));
        last_cut = new_cut.or(same_cut);
        let Some(first) = last_cut else { continue };
        let interval = target.rules.at(outage.from).interval;
        let back_at = cuts[first].span.until;
        let later = cuts[first + 1..].iter().map(|cut| (cut.span, cut.is_power_cut));
        let series = returns.series(cuts, first, interval);
        let deadline = match series {
            Some(series) => series.until,
            None => deadline(outage, timeline, interval, now, &|grace| {
                grace_end(back_at, later.clone(), grace)
            }),
        };
        returns.add(outage, &cuts[first..], interval);
        let is_ongoing = outage.until > now;
        until = is_ongoing.then_some(deadline);
        if outage.until > deadline && deadline <= now {
            let Some(series) = series else { continue };
            overdue.push(series);
        }
        excused.push((outage, back_at));
    }

    let mut changes = timeline.changes.to_vec();
    let overdue = Spans::new(overdue);
    for (mut outage, back_at) in excused {
        if back_at < outage.until && overdue.overlaps(outage) {
            outage.until = back_at;
            let next = changes.partition_point(|(at, _)| *at <= back_at);
            if outage.from < back_at && changes[next - 1].0 < back_at {
                changes.insert(next, (back_at, changes[next - 1].1));
            }
        }
        for (at, state) in &mut changes {
            if *state == State::Down && outage.contains(*at) {
                *state = State::Unknown;
            }
        }
    }
    changes.dedup_by_key(|(_, state)| *state);
    Excused { changes, until }
}

/// Returns the changes of `timeline`, in which a target that was down before and after one of `cuts`
/// is down during it too. Returns `None` if there is no such cut.
pub(super) fn span_cuts(
    timeline: &Timeline,
    rules: &Versioned<Rules>,
    cuts: &Spans,
) -> Option<Vec<StateChange>> {
    let mut changes = timeline.changes.to_vec();
    let mut last_down: Option<usize> = None;
    for (index, &(until, state)) in timeline.changes.iter().enumerate() {
        let Some(is_responding) = state.is_responding() else { continue };
        let previous = std::mem::replace(&mut last_down, (!is_responding).then_some(index));
        let Some(previous) = previous.filter(|_| !is_responding) else { continue };
        let gap = Span { from: changes[previous + 1].0, until };
        let margin = EXCUSED_WITHIN + rules.at(gap.from).interval;
        let widen =
            |cut: Span| Span { from: cut.from.before(margin), until: cut.until.after(margin) };
        if Spans::from_iter(cuts.within(gap).map(widen)).covers(gap) {
            let unknown =
                changes[previous..index].iter_mut().filter(|(_, it)| *it == State::Unknown);
            unknown.for_each(|(_, state)| *state = State::Down);
        }
    }
    changes.dedup_by_key(|(_, state)| *state);
    (changes != *timeline.changes).then_some(changes)
}

/// Returns the end of the last period before `at` in which the target responded.
fn up_until(timeline: &Timeline, at: Wall) -> Wall {
    let earlier = timeline.periods().take_while(|(span, _)| span.from < at);
    let responding = earlier.filter(|(_, state)| state.responds());
    responding.last().map_or(Wall(0), |(span, _)| span.until)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::evaluate::timeline::periods_in;

    const NEVER: u64 = u64::MAX / 1000;
    const VPN: &str = "10.50.0.10";

    fn at(second: u64) -> Wall {
        if second == NEVER { Wall::ONGOING } else { Wall(second * 1000) }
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
            lans: "192.168.1.5".parse().ok().map(Lans::Around),
            hidden_max: Duration::ZERO,
            is_power_cut: false,
        };
        let excused =
            excuse(&timeline, &target, &cuts.iter().map(cut).collect::<Vec<_>>(), at(1000));
        excused.changes.iter().all(|(_, state)| *state != State::Down).then_some(excused.until)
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
    fn attached_networks_of_any_size_are_not_behind_the_line() {
        let networks = ["10.0.0.0/16", "192.168.1.0/25", "fd00:1::/64"];
        let attached = Lans::Attached(networks.iter().flat_map(|net| net.parse()).collect());
        let around = Lans::Around([192, 168, 1, 5].into());
        for (target, by_routes, by_address) in [
            ("10.0.9.9", false, true),
            ("192.168.1.200", true, false),
            (VPN, true, true),
            ("fd00:1::9", false, false),
            ("fd00:2::9", true, false),
            ("fe80::9", false, false),
        ] {
            let found = [&attached, &around].map(|lans| lans.exclude(target.parse().unwrap()));
            assert_eq!(found, [by_routes, by_address], "{target}");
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
            ("a flapping line", (105, 420), &[(100, 200), (300, 400)], Some(None)),
            ("dead behind a flapping line", (105, 440), &[(100, 200), (300, 400)], None),
            ("a later cut", (105, 500), &[(100, 200), (350, 450)], None),
            ("may still return", (805, NEVER), &[(800, 900)], Some(Some(at(1020)))),
            ("the line is down", (805, NEVER), &[(800, NEVER)], Some(Some(at(NEVER)))),
        ] {
            assert_eq!(verdict((VPN, None), outage, cuts), expected, "{what}");
        }
    }

    /// Each letter is ten seconds. The target is up (`u`), down (`d`) or unknown (`?`), and the site
    /// has an outage of its line (`L`) or its LAN (`N`).
    #[test]
    fn outages_of_the_lan_around_a_cut_blame_no_healthy_target() {
        for (what, site, target, counts) in [
            ("while reconnecting", ".LLLL..NN.....", "udddddd??dddu", false),
            ("hiding the whole cut", ".NNNNN........", "u?????ddddddu", false),
            ("before the cut is confirmed", "....NNNL......", "uddd???dddddu", false),
            ("before the target is down", ".LLLNNN.......", "uuuu???dddddu", false),
            ("after a lull in the cut", ".LLLLLLLLLLL..", "udddduuddddduu", false),
            ("failing long before", ".....NNN......", "udddd???ddddu", true),
            ("responding in between", ".LLLL..NN.....", "udddddd??uddu", true),
            ("staying down", ".NN...............", "u??ddddddddddddddu", true),
        ] {
            let state = |letter| match letter {
                'u' => State::Up,
                'd' => State::Down,
                _ => State::Unknown,
            };
            let mut changes: Vec<_> =
                (0..).step_by(10).map(at).zip(target.chars().map(state)).collect();
            changes.dedup_by_key(|(_, state)| *state);
            let timeline = Timeline { changes: changes.into(), ..Timeline::default() };

            let mut cuts = Vec::new();
            let mut from = 0;
            for run in site.as_bytes().chunk_by(|a, b| (*a == b'.') == (*b == b'.')) {
                let until = from + 10 * run.len() as u64;
                cuts.extend((run[0] != b'.').then_some(Cut {
                    is_power_cut: false,
                    span: Span { from: at(from), until: at(until) },
                    lans: "192.168.1.5".parse().ok().map(Lans::Around),
                    hidden_max: if run[0] == b'N' { Duration::MAX } else { Duration::ZERO },
                }));
                from = until;
            }

            let rules = Versioned::default();
            let literal = Versioned::new(VPN.parse().ok(), Vec::new());
            let target = Candidate { rules: &rules, literal: &literal, resolved: None };
            let changes = excuse(&timeline, &target, &cuts, at(1000)).changes;
            assert_eq!(changes.iter().any(|(_, state)| *state == State::Down), counts, "{what}");
        }
    }

    /// Each letter is ten seconds, and the line is down from second 40 to 100.
    #[test]
    fn an_outage_includes_a_cut_only_if_the_target_is_down_on_both_sides() {
        use crate::manager::evaluate::timeline::tests::{changes, text};
        for (seen, expected) in [
            ("uddd???????dddu", "udddddddddddddu"),
            ("uddd??..???dddu", "uddddd..ddddddu"),
            ("uddd???????uddu", "uddd???????uddu"),
            ("uddu???????dddu", "uddu???????dddu"),
            ("uddd???????????ddu", "uddd???????????ddu"),
            ("udddddddddddd??ddu", "udddddddddddd??ddu"),
        ] {
            let scaled = changes(seen).into_iter().map(|(step, state)| (at(10 * step.0), state));
            let timeline =
                Timeline { changes: Vec::from_iter(scaled).into(), ..Timeline::default() };
            let cuts = Spans::new(vec![Span { from: at(40), until: at(100) }]);
            let found = span_cuts(&timeline, &Versioned::default(), &cuts);
            let mut found = found.unwrap_or(timeline.changes.to_vec());
            found.iter_mut().for_each(|(at, _)| at.0 /= 10_000);
            assert_eq!(text(&found, seen.len() as u64), expected);
        }
    }

    /// The line is cut for 20 s at the start of each period.
    #[test]
    fn slow_returns_count_once_they_add_up_to_three_minutes_in_ten() {
        for (what, period_s, returns_s, power_cut, down_s) in [
            ("one", 130, &[100][..], None, 0),
            ("two", 130, &[100, 100], None, 0),
            ("two slower ones", 130, &[100, 101], None, 201),
            ("a series", 130, &[90; 6], None, 540),
            ("far apart", 400, &[90; 6], None, 0),
            ("noticed by the next probe", 35, &[10; 30], None, 0),
            ("a power cut between", 130, &[90; 4], Some(2), 0),
            ("a power cut before", 130, &[90; 4], Some(1), 270),
        ] {
            let mut changes = vec![(at(0), State::Up)];
            let mut cuts = Vec::new();
            for (no, return_s) in (0..).zip(returns_s) {
                let from = 100 + no * period_s;
                changes.extend([(at(from), State::Down), (at(from + 20 + return_s), State::Up)]);
                cuts.push(Cut {
                    span: Span { from: at(from), until: at(from + 20) },
                    lans: "192.168.1.5".parse().ok().map(Lans::Around),
                    hidden_max: Duration::ZERO,
                    is_power_cut: power_cut == Some(no),
                });
            }
            let timeline = Timeline { changes: changes.into(), ..Timeline::default() };
            let literal = Versioned::new(VPN.parse().ok(), Vec::new());
            let target =
                Candidate { rules: &Versioned::default(), literal: &literal, resolved: None };
            let changes = excuse(&timeline, &target, &cuts, at(9000)).changes;
            assert_eq!(periods_in(&changes, &[State::Down]).total_ms(), down_s * 1000, "{what}");
        }
    }

    #[test]
    fn a_name_server_may_respond_from_its_cache_at_first() {
        let router = ("192.168.1.1", Some(true));
        assert!(verdict(router, (150, 210), &[(100, 200)]).is_some());
        assert!(verdict(router, (50, 210), &[(100, 200)]).is_none());
    }
}

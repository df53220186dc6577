//! Combines the states that a target's agents report into the target's overall state.
//!
//! Agents can disagree, because a failure may affect only one agent's path to the target. An agent
//! votes if it sees the target as up, slow or down. It abstains if the state is unknown, stale or
//! unreachable. The target's `down_when` rule sets the quorum:
//!
//! | rule | the target is down if |
//! |---|---|
//! | `any` | at least one agent votes down |
//! | `majority` | more agents vote down than up or slow |
//! | `all` | at least one agent votes down, and none votes up or slow |
//! | a number | that many agents vote down, or all of them if there are fewer |
//!
//! If the quorum is not reached, the target is up as long as any agent gets a response. The same rule
//! then decides among those agents whether it is slow. If no agent gets a response, the target is
//! never reported as up. By default, an agent may also have to abstain at its own address (`own_address`).

use super::health::State;
use crate::base::sort::CompactSort;
use crate::model::stats::Ratio;
use crate::model::{DownWhen, Wall};

/// Returns a target's overall state. `states` holds the target's state according to each of its
/// agents.
pub fn target_state(rule: DownWhen, states: impl Iterator<Item = State>) -> State {
    let mut counts = [0; State::ALL.len()];
    for state in states {
        counts[state as usize] += 1;
    }
    let up = counts[State::Up as usize];
    let slow = counts[State::Slow as usize];
    let down = counts[State::Down as usize];
    let responding = up + slow;

    let has_quorum = match rule {
        DownWhen::All => down > 0 && responding == 0,
        DownWhen::Majority => down > responding,
        DownWhen::Any => down > 0,
        DownWhen::Never => false,
        // If the target has fewer agents than the quorum requires, it is down when all of them see
        // it down.
        DownWhen::AtLeast(quorum) => down > 0 && down >= quorum.min(counts.iter().sum()),
    };

    if has_quorum {
        State::Down
    } else if slow >= needed_votes(rule, responding) {
        State::Slow
    } else if up > 0 {
        State::Up
    } else if down > 0 {
        // No agent sees the target up, but too few see it down to form a quorum.
        State::Unknown
    } else if counts[State::Unreachable as usize] > 0 {
        State::Unreachable
    } else if counts[State::Stale as usize] > 0 {
        State::Stale
    } else {
        State::Unknown
    }
}

/// Returns how many of the `responding` agents must see a target exceed a limit, which is at least one.
fn needed_votes(rule: DownWhen, responding: u32) -> u32 {
    let needed = match rule {
        DownWhen::All => responding,
        DownWhen::Majority | DownWhen::Never => responding / 2 + 1,
        DownWhen::Any => 1,
        DownWhen::AtLeast(quorum) => quorum.min(responding),
    };
    needed.max(1)
}

/// Returns the time from which enough of a target's agents saw a problem, given when it began for each.
pub fn agreed_start(rule: DownWhen, starts: &[Option<Wall>]) -> Option<Wall> {
    let mut known = Vec::from_iter(starts.iter().flatten());
    known.compact_sort();
    known.get(needed_votes(rule, starts.len() as u32) as usize - 1).map(|at| **at)
}

/// Returns the highest loss that enough of a target's agents see, given the `shares` of each. An agent without
/// packets abstains.
pub fn agreed_loss(rule: DownWhen, shares: impl Iterator<Item = Ratio>) -> Ratio {
    let mut shares = Vec::from_iter(shares.filter(|share| share.1 > 0));
    shares.compact_sort_by_key(|share| share.hundredths());
    let needed = needed_votes(rule, shares.len() as u32);
    shares.into_iter().nth_back(needed as usize - 1).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `d` down, `u` up, `s` slow, `o` stale, `b` unreachable, `?` unknown.
    fn states(text: &str) -> impl Iterator<Item = State> {
        text.chars().map(|c| match c {
            'd' => State::Down,
            'u' => State::Up,
            's' => State::Slow,
            'o' => State::Stale,
            'b' => State::Unreachable,
            _ => State::Unknown,
        })
    }

    #[test]
    fn each_rule_needs_its_number_of_agents() {
        use DownWhen::{All, Any, AtLeast, Majority};
        for (seen, all, majority, any, two) in [
            ("", "?", "?", "?", "?"),
            ("?", "?", "?", "?", "?"),
            ("o?", "o", "o", "o", "o"),
            ("u", "u", "u", "u", "u"),
            ("d", "d", "d", "d", "d"),
            ("d?", "d", "d", "d", "?"),
            ("du", "u", "u", "d", "u"),
            ("ddu", "u", "d", "d", "d"),
            ("duu", "u", "u", "d", "u"),
            ("ddd", "d", "d", "d", "d"),
            ("dds", "s", "d", "d", "d"),
            ("dss", "s", "s", "d", "s"),
            ("ssu", "u", "s", "s", "s"),
            ("su", "u", "u", "s", "u"),
            ("ssuuu", "u", "u", "s", "s"),
            ("so", "s", "s", "s", "s"),
            ("ddsu", "u", "u", "d", "d"),
            // Stale and unknown rows do not count.
            ("doo?", "d", "d", "d", "?"),
            ("dduoo", "u", "d", "d", "d"),
            ("uoo", "u", "u", "u", "u"),
            ("b", "b", "b", "b", "b"),
            ("bo?", "b", "b", "b", "b"),
            ("bbu", "u", "u", "u", "u"),
            ("bd", "d", "d", "d", "?"),
        ] {
            let rules = [(All, all), (Majority, majority), (Any, any), (AtLeast(2), two)];
            for (rule, expected) in rules {
                let expected = states(expected).next();
                let found = target_state(rule, states(seen));
                assert_eq!(Some(found), expected, "{seen:?} {rule:?}");
            }
        }
    }

    #[test]
    fn the_same_rules_choose_among_figures_for_loss() {
        use DownWhen::{All, Any, AtLeast, Majority};
        let shares = [Ratio(2, 10), Ratio(0, 0), Ratio(4, 10), Ratio(1, 10), Ratio(3, 10)];
        for (rule, lost) in [(Any, 4), (AtLeast(2), 3), (Majority, 2), (All, 1), (AtLeast(9), 1)] {
            assert_eq!(agreed_loss(rule, shares.into_iter()), Ratio(lost, 10), "{rule:?}");
            assert_eq!(agreed_loss(rule, [].into_iter()), Ratio(0, 0));
        }
        let starts = [Some(Wall(2)), None, Some(Wall(1))];
        assert_eq!(
            [Any, Majority, All].map(|it| agreed_start(it, &starts)),
            [starts[2], starts[0], None]
        );
    }
}

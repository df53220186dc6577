//! Decides a target's state from those of its rows: `down_when` says how many agents have to see it
//! down. Rows that are unknown, stale or unreachable count neither as down nor as up.

use super::health::State;
use crate::model::DownWhen;

/// A target's state from those of its rows.
pub fn state_of(rule: DownWhen, states: impl Iterator<Item = State>) -> State {
    let mut counts = [0; State::ALL.len()];
    states.for_each(|state| counts[state as usize] += 1);
    let count = |state: State| counts[state as usize];
    let (up, slow, down) = (count(State::Up), count(State::Slow), count(State::Down));
    let answers = up + slow;
    let is_down = match rule {
        DownWhen::All => down > 0 && answers == 0,
        DownWhen::Majority => down > answers,
        DownWhen::Any => down > 0,
        // There may be fewer agents than that for this target.
        DownWhen::AtLeast(least) => down > 0 && down >= least.min(counts.iter().sum()),
    };
    match (is_down, answers, down) {
        (true, ..) => State::Down,
        (_, 1.., _) if slow > up => State::Slow,
        (_, 1.., _) => State::Up,
        // Too few see it down, and nobody sees it answer.
        (_, 0, 1..) => State::Unknown,
        _ if count(State::Unreachable) > 0 => State::Unreachable,
        _ if count(State::Stale) > 0 => State::Stale,
        _ => State::Unknown,
    }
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
            ("ssu", "s", "s", "s", "s"),
            ("su", "u", "u", "u", "u"),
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
                let found = state_of(rule, states(seen));
                assert_eq!(Some(found), expected, "{seen:?} {rule:?}");
            }
        }
    }
}

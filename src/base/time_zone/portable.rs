//! A short text form of a zone's rules, for a host whose time zone files are missing or outdated.
//!
//! The text is the zone's POSIX rule, which is enough for most zones. If the zone has transitions
//! that this rule doesn't predict, as Morocco has for Ramadan, each is appended as
//! `;UNIX_TIME OFFSET_SECONDS LABEL`, and the rule applies after the last one.

use super::posix::Rule;
use super::{OFFSET_MAX_S, Offset, Rules, Zone, number};

/// The text is only accurate from this Unix time on (2026-01-01), which keeps it short.
const SINCE_S: i64 = 1_767_225_600;
/// The maximum number of transitions in the text. No real zone needs more than 300.
const TRANSITIONS_MAX: usize = 1000;

impl Zone {
    /// Returns the zone's rules as text, or `None` if its file has not been loaded.
    pub fn portable_rules(&self) -> Option<String> {
        let rules = self.rules.as_ref()?;
        let mut transitions = vec![(0, self.era_at(SINCE_S).offset)];
        let later = rules.transitions.iter().filter(|(from_s, _)| *from_s > SINCE_S);
        transitions.extend(later.map(|(from_s, offset)| (*from_s, offset)));

        let mut text = String::new();
        if let Some(rule) = &rules.footer {
            text += &rule.text;
            // Drop the last transition as long as the rule can take over one transition earlier.
            while let [.., (previous_s, previous), (last_s, _)] = transitions[..] {
                let era = rule.era_at(last_s - 1);
                if era.offset != previous || era.from_s > previous_s.max(SINCE_S) {
                    break;
                }
                transitions.pop();
            }
            if transitions.len() == 1 {
                return Some(text);
            }
        }
        for (from_s, offset) in transitions {
            text += &format!(";{from_s} {} {}", offset.seconds, offset.label);
        }
        Some(text)
    }

    /// Creates the zone `name` from the output of [`Zone::portable_rules`]. Returns `None` if the
    /// text is malformed.
    pub fn from_portable_rules(name: &str, text: &str) -> Option<Zone> {
        let Some((rule, listed)) = text.split_once(';') else {
            return Zone::from_named_rule(name, text);
        };
        let footer = if rule.is_empty() { None } else { Some(Rule::parse(rule)?) };
        let mut transitions: Vec<(i64, Offset)> = Vec::new();
        for transition in listed.split(';') {
            let (from_s, offset) = transition.split_once(' ')?;
            let (seconds, label) = offset.split_once(' ')?;
            let earliest_s = transitions.last().map_or(0, |(previous_s, _)| previous_s + 1);
            let from_s = number(from_s, earliest_s..=i64::MAX / 1000)?;
            let seconds = seconds.parse().ok()?;
            let is_valid = (1 - OFFSET_MAX_S..OFFSET_MAX_S).contains(&seconds);
            if !is_valid || transitions.len() == TRANSITIONS_MAX {
                return None;
            }
            transitions.push((from_s, Offset::new(seconds, label)));
        }
        let initial = transitions.first()?.1.clone();
        Some(Zone::new(name, Rules { initial, transitions, footer }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BERLIN: &str = "CET-1CEST,M3.5.0,M10.5.0/3";

    #[test]
    fn only_the_transitions_that_the_rule_does_not_predict_are_listed() {
        let predicted = format!("{BERLIN};9 0 X;1761440400 3600 CET;1774746000 7200 CEST");
        let late = format!("{BERLIN};0 3600 CET;1792890000 3600 CET");
        let ramadan = "<+01>-1;0 3600 UTC+01;1771120800 0 UTC+00;1774144800 3600 UTC+01";
        for (text, expected) in [
            (BERLIN, BERLIN),
            (&predicted, BERLIN),
            (&late, &late),
            (ramadan, ramadan),
            (";0 0 UTC", ";0 0 UTC"),
        ] {
            let zone = Zone::from_portable_rules("zone", text).unwrap();
            assert_eq!(zone.portable_rules().unwrap(), expected);
        }
        assert_eq!(Zone::default().portable_rules().unwrap(), ";0 0 UTC");
        assert_eq!("Europe/Berlin".parse::<Zone>().unwrap().portable_rules(), None);
    }

    #[test]
    fn malformed_rules_are_refused() {
        let many: String = (0..=TRANSITIONS_MAX).map(|at| format!(";{at} 0 A")).collect();
        for text in
            ["", ";", "Europe/Berlin", "x;0 0 A", ";0 0", ";5 0 A;5 1 B", ";0 93600 A", &many]
        {
            assert_eq!(Zone::from_portable_rules("zone", text), None, "{text}");
        }
    }
}

//! Rechecks, the extra probes that confirm a change of state or look for a recovery.
//!
//! They let a target with a long interval come back up about as promptly as any other.

use std::time::Duration;

use crate::model::{FailureKind, Mono, ProbeSettings, Sample};

/// How long an outage gets extra probes. A device that stays off for longer may only be asleep, and
/// should cost a metered line little.
const OUTAGE_WATCHED_FOR: Duration = Duration::from_hours(2);

/// What a probe has found, as far as it affects the time of the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Success,
    /// The target didn't answer, or refused or dropped the connection.
    NoAnswer,
    /// Any other failure, such as a wrong answer. Repeating it may be costly, or lock an account.
    OtherFailure,
}

impl Outcome {
    pub fn of(sample: &Sample) -> Outcome {
        use FailureKind::{
            Closed, Dns, Local, Mismatch, Refused, Reset, Timeout, Unreachable, Unsupported,
        };
        match sample.failure_kind() {
            None => Outcome::Success,
            Some(Timeout | Unreachable | Refused | Reset | Closed) => Outcome::NoAnswer,
            Some(Mismatch | Dns | Local | Unsupported) => Outcome::OtherFailure,
        }
    }
}

/// What one target's recent results call for.
#[derive(Debug, Default)]
pub(super) struct Rechecks {
    /// Whether the last probe succeeded, or `None` before the first.
    pub was_ok: Option<bool>,
    /// The number of probes that are still needed to confirm the last result.
    pub remaining: u32,
    /// When the target was confirmed down, unless it has been confirmed up since.
    down_at: Option<Mono>,
}

impl Rechecks {
    /// Records the outcome of a probe. Returns how long after its start to probe again, or `None` if the
    /// regular probes are enough.
    pub fn record(
        &mut self,
        outcome: Outcome,
        settings: &ProbeSettings,
        now: Mono,
    ) -> Option<Duration> {
        let is_ok = outcome == Outcome::Success;
        let recovery = Some(settings.recovery_interval()).filter(|it| *it < settings.interval);
        let has_changed = match self.was_ok.replace(is_ok) {
            Some(was_ok) => was_ok != is_ok,
            // A first success may end an outage that only the manager knows of.
            None => !is_ok || recovery.is_some(),
        };
        self.remaining =
            if has_changed { settings.recheck.times } else { self.remaining.saturating_sub(1) };
        let is_confirmed = self.remaining == 0;
        if is_confirmed {
            self.down_at = if is_ok { None } else { self.down_at.or(Some(now)) };
        }

        let may_be_recovering = match outcome {
            Outcome::Success => !is_confirmed,
            Outcome::NoAnswer => self.down_at.is_some_and(|at| now.since(at) < OUTAGE_WATCHED_FOR),
            Outcome::OtherFailure => false,
        };
        let confirmation = Some(settings.recheck.after).filter(|it| !is_confirmed && !it.is_zero());
        recovery.filter(|_| may_be_recovering).into_iter().chain(confirmation).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::AddressFilter;
    use crate::config::{agent_config_json, parse_agent_config};
    use crate::fleet::{KeyRule, parse_fleet};
    use crate::model::Target;

    const FIVE_MINUTES: &str = r#""interval": "5m""#;

    /// Returns what an agent is sent for a target with these `keys`.
    fn target(keys: &str) -> Target {
        let text =
            format!(r#"{{"targets": [{{"name": "nas", "address": "10.0.0.7:80", {keys}}}]}}"#);
        let fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        let config = agent_config_json(&[fleet.resolved(&fleet.targets[0])]);
        parse_agent_config(config.as_bytes(), &AddressFilter::default()).unwrap().remove(0)
    }

    /// Returns the seconds to the recheck after each result, or `-`. A result is `+` for a success, `x` for
    /// no answer or `w` for a wrong one, and they are `apart` by this time.
    fn waits(keys: &str, results: &str, apart: Duration) -> String {
        let target = target(keys);
        let mut rechecks = Rechecks::default();
        let mut waits = Vec::new();
        for (count, letter) in (0..).zip(results.chars()) {
            let outcome = match letter {
                '+' => Outcome::Success,
                'x' => Outcome::NoAnswer,
                _ => Outcome::OtherFailure,
            };
            let wait = rechecks.record(outcome, &target, Mono(0).after(apart * count));
            waits.push(wait.map_or("-".to_string(), |wait| wait.as_secs().to_string()));
        }
        waits.join(" ")
    }

    #[test]
    fn a_recovery_is_noticed_and_confirmed_within_half_a_minute() {
        for (keys, results, expected) in [
            (FIVE_MINUTES, "++++", "30 30 - -"),
            (FIVE_MINUTES, "xxxx+x+++x", "75 75 30 30 30 30 30 30 - 75"),
            (FIVE_MINUTES, "wwww+++", "75 75 - - 30 30 -"),
            (FIVE_MINUTES, "wwwxw", "75 75 - 30 -"),
            (r#""interval": "1m""#, "xxxx+++", "15 15 30 30 15 15 -"),
            (r#""interval": "10s""#, "+xxxx+++", "- 2 2 - - 2 2 -"),
            (r#""interval": "30s""#, "+xxxx", "- 7 7 - -"),
            (r#""interval": "5m", "down_after": 1, "up_after": 1"#, "+xx+", "- 30 30 -"),
        ] {
            assert_eq!(waits(keys, results, Duration::ZERO), expected, "{keys}: {results}");
        }
    }

    #[test]
    fn a_longer_retry_interval_wins_even_if_it_equals_the_default() {
        for (chosen, expected) in [
            ("3s", "3 3 30 3"),
            ("75s", "75 75 75 75"),
            ("2m", "120 120 120 120"),
            ("5m", "- - - -"),
        ] {
            let keys = format!(r#"{FIVE_MINUTES}, "retry_interval": "{chosen}""#);
            assert_eq!(waits(&keys, "xxx+", Duration::ZERO), expected, "{chosen}");
        }
    }

    #[test]
    fn each_outage_is_watched_for_two_hours() {
        let found = waits(FIVE_MINUTES, "xxxxx+++xxx", Duration::from_hours(1));
        assert_eq!(found, "75 75 30 30 - 30 30 - 75 75 30");
    }
}

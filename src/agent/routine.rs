//! Decides how long a result may wait to be written and sent with others, if `--flush` is long.
//!
//! Waiting saves traffic, but must neither delay an alert nor let a target go stale. Only routine
//! successes wait, and never for longer than their target's interval.

use std::time::Duration;

use crate::model::{Mono, ProbeSettings, Sample};

/// After a target has started or stopped failing, no result waits for this long. The manager needs
/// the next results of other targets too, because it holds an alert for up to a minute until a
/// dependency or an anchor has responded.
const PROMPT_AFTER_CHANGE: Duration = Duration::from_secs(60);

/// How a result relates to the previous ones of its target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trend {
    /// It is a success after a failure, or the reverse.
    Changed,
    /// It is the target's first result, or one of those that confirm a change.
    Unsettled,
    Steady,
}

#[derive(Default)]
pub(super) struct Routine {
    /// No result of a probe that starts before this time waits.
    prompt_until: Mono,
}

impl Routine {
    /// Returns how long `sample`, whose probe began at `started`, may wait from `now`.
    pub fn patience(
        &mut self,
        sample: &Sample,
        trend: Trend,
        settings: &ProbeSettings,
        started: Mono,
        now: Mono,
    ) -> Duration {
        if trend == Trend::Changed {
            let rechecks = settings.recheck.after * settings.recheck.times;
            self.prompt_until = self.prompt_until.max(now.after(rechecks + PROMPT_AFTER_CHANGE));
        }
        // TLS details are only recorded now and then, and may cause an alert about the certificate.
        let is_routine = sample.ok() && sample.tls.is_none() && trend == Trend::Steady;
        if !is_routine || started < self.prompt_until {
            return Duration::ZERO;
        }
        // A target goes stale after three intervals, so this leaves one for the way to the manager.
        started.after(settings.interval).since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::simulated::sample;
    use crate::model::FailureKind;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns the patience in seconds for a probe that starts at `at_s` and takes a second.
    fn patience_s(routine: &mut Routine, at_s: u32, is_ok: bool, trend: Trend) -> u64 {
        let why = (!is_ok).then_some(FailureKind::Refused);
        let sample = sample(&"nas".parse().unwrap(), SECOND, why, Duration::ZERO);
        let settings = ProbeSettings::every(SECOND * 5, SECOND);
        let started = Mono(0).after(SECOND * at_s);
        routine.patience(&sample, trend, &settings, started, started.after(SECOND)).as_secs()
    }

    #[test]
    fn only_steady_successes_wait_and_at_most_until_the_next_probe() {
        let routine = &mut Routine::default();
        assert_eq!(patience_s(routine, 0, true, Trend::Unsettled), 0);
        assert_eq!(patience_s(routine, 5, true, Trend::Steady), 4);
        assert_eq!(patience_s(routine, 10, false, Trend::Steady), 0);
        // A target that stays down doesn't keep the others from waiting.
        assert_eq!(patience_s(routine, 15, true, Trend::Steady), 4);
    }

    #[test]
    fn no_result_waits_for_a_minute_after_a_change() {
        for is_ok in [true, false] {
            let routine = &mut Routine::default();
            assert_eq!(patience_s(routine, 100, is_ok, Trend::Changed), 0);
            assert_eq!(patience_s(routine, 160, true, Trend::Steady), 0);
            assert_eq!(patience_s(routine, 161, true, Trend::Steady), 4);
        }
    }
}

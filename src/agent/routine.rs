//! Decides how long a result may wait to be sent with others.
//!
//! Waiting saves traffic, but must neither delay an alert nor let a target go stale. Only routine
//! successes wait, and never for longer than their target's interval.

use std::time::Duration;

use crate::model::{INITIAL_RTO_US, Measurement, Mono, ProbeSettings, Sample};

/// After a target has started or stopped failing, no result waits for this long. The manager needs
/// the next results of other targets too, because it holds an alert until a dependency or an anchor
/// has responded.
const PROMPT_AFTER_CHANGE: Duration = Duration::from_mins(1);
/// The number of results that is assumed to confirm a change if a target has no rechecks, from
/// which the agent would know it.
const CONFIRMING_RESULTS_ASSUMED: u8 = 8;

/// How a result relates to the previous ones of its target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trend {
    /// It is a success after a failure, or the reverse.
    Changed,
    /// It may decide the target's first state, or confirm a change.
    Unsettled,
    Steady,
}

#[derive(Default)]
pub(super) struct Routine {
    /// No result of a probe that starts before this time waits.
    prompt_until: Mono,
    /// The latencies above which any of the targets is slow.
    pub slow_limits_us: Vec<u64>,
}

impl Routine {
    /// Returns whether `sample` may begin a change between up and slow, after a result that took
    /// `previous_us`.
    pub fn may_change_speed(&self, previous_us: u64, sample: &Sample) -> bool {
        sample.ok()
            && (self.crosses_slow_limit(previous_us, sample.us) || may_have_lost_a_packet(sample))
    }

    /// Returns whether a limit lies between the latencies of two results. The agent doesn't know
    /// which limit belongs to which target.
    fn crosses_slow_limit(&self, before_us: u64, after_us: u64) -> bool {
        let exceeded = |us: u64| self.slow_limits_us.partition_point(|limit| *limit < us);
        exceeded(before_us) != exceeded(after_us)
    }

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

/// Returns how many consecutive results it takes to change the state of a target.
pub(super) fn results_to_confirm(settings: &ProbeSettings) -> u8 {
    match settings.recheck.times {
        0 => CONFIRMING_RESULTS_ASSUMED,
        times => u8::try_from(times + 1).unwrap_or(u8::MAX),
    }
}

/// Returns whether `sample` may count towards its target's packet loss, which can make it slow.
fn may_have_lost_a_packet(sample: &Sample) -> bool {
    matches!(
        sample.measurement(),
        Some(Measurement::Connected(INITIAL_RTO_US..) | Measurement::Answered(1..))
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::simulated::sample;
    use crate::model::{FailureKind, Phases};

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
    fn a_success_that_lost_a_packet_may_make_its_target_slow() {
        for (connect, tries, is_clean) in [
            (Some(999_999), 1, true),
            (Some(1_000_000), 1, false),
            (None, 1, true),
            (None, 2, false),
        ] {
            let mut sample = sample(&"nas".parse().unwrap(), SECOND, None, Duration::ZERO);
            sample.phases = Phases { connect, first_byte: Some(500), ..Phases::default() };
            sample.tries = tries;
            let may_change = Routine::default().may_change_speed(sample.us, &sample);
            assert_eq!(may_change, !is_clean, "{connect:?}, {tries}");
        }
    }

    #[test]
    fn only_latencies_on_both_sides_of_a_limit_cross_it() {
        let routine = Routine { slow_limits_us: vec![100, 300], ..Routine::default() };
        for (before, after, crosses) in [
            (1, 100, false),
            (100, 101, true),
            (101, 300, false),
            (301, 1, true),
            (301, 999, false),
        ] {
            assert_eq!(routine.crosses_slow_limit(before, after), crosses, "{before}, {after}");
        }
        assert!(!Routine::default().crosses_slow_limit(0, u64::MAX));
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

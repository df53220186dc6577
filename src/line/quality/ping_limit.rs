//! Finds out whether the agent's own pings cause the loss, by exceeding a firewall's limit.
//!
//! When pings get lost, the agent slows down for a *trial*. Real loss goes on, which ends the trial after
//! a few packets. Loss that repeatedly stops, and resumes with the faster pace, is discounted.

use std::time::Duration;

use super::count::Count;
use super::samples::{SETTLED_AFTER, Sample, count_loss, runs, sent_from};
use crate::model::Mono;

/// A trial takes this many bursts of lost pings within [`BURSTS_WITHIN`]. Drop-outs are further apart.
const BURSTS_MIN: usize = 3;
const BURSTS_WITHIN: Duration = Duration::from_secs(45);
/// The pings that must have been lost within [`LOST_WITHIN`].
const LOST_MIN: u64 = 5;
const LOST_WITHIN: Duration = Duration::from_secs(120);
/// It also takes this [evidence](Count::evidence_above) of a loss above [`RATE_MIN`]. Sampling exceeds a
/// limit of one ping a second by at least twice that.
const EVIDENCE_MIN: f64 = 2.4;
const RATE_MIN: f64 = 0.04;
/// A trial begins with this pause, in which a firewall's allowance recovers.
pub(super) const PAUSE: Duration = Duration::from_secs(4);
/// The loss is real once a trial has lost as much as this many packets would have before it.
const TRIAL_PACKETS: f64 = 4.0;
/// The loss has stopped once a trial has lost this many packets fewer than expected.
const SPARED_MIN: f64 = 4.0;
const TRIAL_MAX: Duration = Duration::from_secs(240);
/// The loss has to resume within the time in which this many losses are expected, or within a minute.
const RESUMES_WITHIN_LOSSES: f64 = 15.0;
/// How often the loss has to stop.
const STOPS_MIN: u32 = 3;
/// How long each verdict holds.
const REAL_FOR: Duration = Duration::from_secs(900);
const LIMITED_FOR: Duration = Duration::from_secs(86_400);

#[derive(Debug, Clone, Copy, Default)]
enum Phase {
    /// Waiting for the loss to begin or to resume.
    #[default]
    Watching,
    /// The pings lost this `rate` before the trial, whose own packets are counted in `count`.
    Trial {
        rate: f64,
        count: Count,
    },
    Real,
    Limited,
}

#[derive(Debug, Default)]
pub(super) struct PingLimit {
    phase: Phase,
    /// When the phase began, and when it expires.
    since: Mono,
    until: Mono,
    /// The number of trials in a row in which the loss has stopped.
    stops: u32,
    /// When a TCP handshake last lost a packet, which no limit on pings explains.
    pub handshake_lost_at: Mono,
}

impl PingLimit {
    /// Returns the time from which pings may be sent slowly, or `None` if any pace will do.
    pub fn slow_from(&self) -> Option<Mono> {
        matches!(self.phase, Phase::Trial { .. } | Phase::Limited).then_some(self.since)
    }

    /// Returns whether the recent loss may yet be discounted.
    pub fn is_undecided(&self) -> bool {
        self.stops > 0 || self.is_on_trial()
    }

    pub fn is_on_trial(&self) -> bool {
        matches!(self.phase, Phase::Trial { .. })
    }

    /// Starts a trial if the pings of hosts among `samples` call for one.
    pub fn watch(&mut self, samples: &[Sample], now: Mono) {
        let mut pings = sent_from(samples, self.since.max(now.before(LOST_WITHIN))).to_vec();
        pings.retain(|sample| sample.is_of_host() && sample.is_echo());
        let bursts: Vec<&[Sample]> = runs(&pings)
            .filter(|run| run.iter().all(|ping| ping.round_trip_us().is_none()))
            .collect();
        let recent = bursts.iter().filter(|burst| now.since(burst[0].sent) <= BURSTS_WITHIN);
        if !matches!(self.phase, Phase::Watching) || recent.count() < BURSTS_MIN {
            return;
        }
        for first in bursts.windows(BURSTS_MIN).map(|bursts| bursts[0]) {
            // The first burst may be the drop that started the sampling.
            let count = count_loss(&sent_from(&pings, first[0].sent)[first.len()..]);
            if count.lost >= LOST_MIN && count.evidence_above(RATE_MIN) >= EVIDENCE_MIN {
                if self.stops == 0
                    && self.handshake_lost_at > first[first.len() - 1].sent.after(SETTLED_AFTER)
                {
                    return self.enter(Phase::Real, now, REAL_FOR);
                }
                let trial = Phase::Trial { rate: count.rate(), count: Count::default() };
                return self.enter(trial, now.after(PAUSE), TRIAL_MAX);
            }
        }
    }

    /// Counts a `sample` of a point that is no outlier. The router's replies say nothing about loss behind it.
    pub fn record(&mut self, sample: &Sample) {
        if let Phase::Trial { count, .. } = &mut self.phase {
            if sample.sent >= self.since && (sample.is_of_host() || sample.is_lost()) {
                count.record(sample.is_lost());
            }
        }
    }

    /// Ends the phase if it is decided or has expired. Returns whether a limit has just been found.
    pub fn advance(&mut self, now: Mono) -> bool {
        if now >= self.until {
            self.phase = Phase::Watching;
            self.stops = 0;
        }
        let Phase::Trial { rate, count } = self.phase else { return false };
        if count.lost as f64 >= rate * TRIAL_PACKETS {
            self.stops = 0;
            self.enter(Phase::Real, now, REAL_FOR);
            return false;
        }
        // Replies are known before losses.
        let is_settled = now.since(self.since) >= 2 * SETTLED_AFTER;
        if !is_settled || rate * (count.sent as f64) < count.lost as f64 + SPARED_MIN {
            return false;
        }
        self.stops += 1;
        if self.stops < STOPS_MIN {
            let wait_s = (RESUMES_WITHIN_LOSSES / rate) as u64;
            self.enter(Phase::Watching, now, Duration::from_secs(wait_s.max(60)));
            return false;
        }
        self.stops = 0;
        self.enter(Phase::Limited, now, LIMITED_FOR);
        true
    }

    fn enter(&mut self, phase: Phase, since: Mono, length: Duration) {
        self.phase = phase;
        self.since = since;
        self.until = since.after(length);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pings_resume_their_pace_a_day_after_a_limit_was_found() {
        let found_at = Mono(1);
        let mut limit = PingLimit::default();
        limit.enter(Phase::Limited, found_at, LIMITED_FOR);
        for (hours, expected) in [(23, Some(found_at)), (24, None)] {
            limit.advance(found_at.after(Duration::from_secs(hours * 3600)));
            assert_eq!(limit.slow_from(), expected, "after {hours} h");
        }
    }
}

//! Finds the time in which no far end responds. Unless that is an outage, nothing is known about the line.

use std::time::Duration;

use super::hosts::Hosts;
use crate::model::Mono;

/// How long requests must go unanswered, and how many. Anything less is loss or a gap.
const LENGTH_MIN: Duration = Duration::from_secs(15);
const MISSES_MIN: u32 = 3;

#[derive(Debug, Default)]
pub(super) struct Unanswered {
    responded_at: Mono,
    /// The number of unanswered requests since then, and when the first was sent.
    misses: u32,
    first_miss: Mono,
    /// Since when every host has been unresponsive, until the end of that has been recorded.
    since: Option<Mono>,
}

impl Unanswered {
    pub fn record_response(&mut self, sent: Mono) {
        self.responded_at = self.responded_at.max(sent);
        self.misses = 0;
    }

    /// Records a request that one of the `hosts` has left unanswered.
    pub fn record_miss(&mut self, hosts: &Hosts, sent: Mono) {
        if sent <= self.responded_at {
            return;
        }
        self.first_miss = if self.misses == 0 { sent } else { self.first_miss.min(sent) };
        self.misses = self.misses.saturating_add(1);
        let are_all_down =
            hosts.iter().all(|(_, host)| host.unanswered_at >= Some(self.first_miss));
        if are_all_down && self.misses >= MISSES_MIN && sent.since(self.first_miss) >= LENGTH_MIN {
            self.since = Some(self.first_miss);
        }
    }

    /// Returns whether a far end has just responded again, which calls for a record.
    pub fn has_ended(&self) -> bool {
        self.since.is_some() && self.misses == 0
    }

    /// If no far end responds now, returns for how long that had been so at the earlier time `at`.
    pub fn length_at(&self, at: Mono) -> Option<Duration> {
        self.since.filter(|_| !self.has_ended()).map(|since| at.since(since))
    }

    /// Returns for how long no far end has responded, for a record at `now`.
    pub fn take_length(&mut self, now: Mono) -> Option<Duration> {
        let since = if self.has_ended() { self.since.take() } else { self.since };
        since.map(|since| now.since(since))
    }
}

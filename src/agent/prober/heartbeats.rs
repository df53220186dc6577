//! Polls heartbeat targets ahead of schedule, so that a job's check-in or a missed deadline is
//! recorded immediately.

use std::time::Duration;

use super::{Prober, lock};
use crate::model::heartbeat::{RECORD_INTERVAL, SecretHash};
use crate::model::{INTERVAL_MIN, Name};
use crate::probe::heartbeat::CheckIn;
use crate::probe::schedule::Job;
use crate::sys::clock;

impl Prober {
    /// Passes a job's check-in to the heartbeat with this secret, and saves the heartbeat's state.
    /// Returns whether such a heartbeat exists.
    pub fn receive_heartbeat(&self, secret: &str, call: CheckIn) -> bool {
        let hash = SecretHash::of(secret);
        let Some(receipt) = self.heartbeats.receive(hash, call) else {
            return false;
        };
        self.record_last_run(&receipt.target, hash);
        if receipt.has_news {
            let slot = lock(&self.pool).schedule.find(&receipt.target);
            if let Some(slot) = slot {
                self.poll_within(slot, Duration::ZERO);
            }
        }
        self.heartbeats.save(hash);
        true
    }

    /// If `job` polled a heartbeat check, schedules its next poll and saves its state. Does nothing
    /// for other kinds of target.
    ///
    /// Call this after `job` has finished. A poll can't be rescheduled while it is running, so a
    /// check-in that arrived during the poll is not detected until this call.
    pub(super) fn follow_up_heartbeat(&self, job: &Job) {
        let Some(hash) = job.target.kind.timing().and_then(|timing| timing.secret_hash()) else {
            return;
        };
        self.record_last_run(&job.target.name, hash);
        if let Some(delay) = self.heartbeats.next_change_in(hash)
            && delay < RECORD_INTERVAL
        {
            self.poll_within(job.slot, delay);
        }
        self.heartbeats.save(hash);
    }

    fn record_last_run(&self, target: &Name, hash: SecretHash) {
        if let Some(run) = self.heartbeats.last_run(hash) {
            self.recorder.record_run(target, run, clock::mono());
        }
    }

    fn poll_within(&self, slot: usize, delay: Duration) {
        // Enforce a minimum delay, so that a flood of check-ins can't cause a flood of records.
        let at = clock::mono().after(delay.max(INTERVAL_MIN));
        lock(&self.pool).schedule.bring_forward(slot, at);
        self.wake.notify_one();
    }
}

impl Prober {
    /// Polls a heartbeat as a worker thread does, and returns the result.
    #[cfg(test)]
    pub fn poll_heartbeat(&self, job: &Job) -> crate::model::Sample {
        let request = crate::probe::ProbeRequest {
            resolver: &self.resolver,
            reach: &self.reach,
            heartbeats: &self.heartbeats,
            allowance: &crate::probe::allowance::Allowance::of_test(),
            target: &job.target,
            retries: job.retries,
            due: job.due,
            is_first: job.is_first,
        };
        let sample = crate::probe::run(request).expect("a poll needs no resources").sample;
        self.handle_result(job, sample.clone());
        self.follow_up_heartbeat(job);
        sample
    }
}

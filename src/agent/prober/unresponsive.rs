//! Defers results that got no response until the agent knows whether its own network works.
//!
//! [`crate::probe::network_state`] makes that decision. To gather evidence quickly, probes of other
//! hosts are brought forward and managers are sent a request that they must reply to.

use std::path::PathBuf;
use std::sync::MutexGuard;

use super::{PoolState, Prober, Recorder, lock};
use crate::agent::recorder::uptime_at;
use crate::base::text::truncate;
use crate::base::units::AddressScope;
use crate::model::record::{Body, Record};
use crate::model::{FailureKind, Mono, Sample, TEXT_LEN_MAX, Target, Wall};
use crate::net::link::protocol::HostUptime;
use crate::net::listen;
use crate::probe::network_state::{NetworkState, Silence, host_no};
use crate::probe::schedule::{ConnectOutcome, Job};
use crate::sys::clock;
use crate::sys::files;

/// Maximum size of the file of pending results.
const FILE_BYTES_MAX: usize = 4 << 20;

/// An on-disk copy of the pending results, so that they survive if the agent is killed.
pub(super) struct PendingFile {
    path: PathBuf,
    is_empty: bool,
}

impl PendingFile {
    /// Moves results that were pending when the agent was killed into the spool, unclassified.
    ///
    /// The file is discarded if the host has rebooted since, because it is not fsynced and may be
    /// outdated, and because its timestamps come from a different clock.
    pub fn restore(recorder: &Recorder) -> PendingFile {
        let path = recorder.spool.data.join("waiting");
        let lines = files::read_bounded(&path, FILE_BYTES_MAX).unwrap_or_default();
        let mut records = lines.split_inclusive(|byte| *byte == b'\n').flat_map(Record::parse);
        let this_boot = uptime_at(clock::mono()).boot;
        let is_from_this_boot = matches!(
            records.next(),
            Some(Record { body: Body::Clock { boot, .. }, .. }) if boot == this_boot
        );
        if is_from_this_boot {
            for record in records {
                recorder.spool.push(record.at, &record.body);
            }
        }
        let is_empty = files::remove(&path).is_ok();
        PendingFile { path, is_empty }
    }
}

impl Prober {
    /// Saves the pending results if they have changed. If another worker is already saving, this
    /// returns immediately and that worker picks up the change.
    pub(super) fn save_pending<'p>(&'p self, mut pool: MutexGuard<'p, PoolState>) {
        while pool.network.changes != pool.saved_changes {
            let Ok(mut pending_file) = self.pending_file.try_lock() else { return };
            pool.saved_changes = pool.network.changes;
            let mut lines = String::new();
            for (seq, (_, sample)) in (2..).zip(pool.network.waiting()) {
                if lines.is_empty() {
                    let HostUptime { boot, up_ms } = uptime_at(clock::mono());
                    let body = Body::Clock { boot, up_ms };
                    Record { seq: 1, at: clock::wall(), body }.write(&mut lines);
                }
                Record { seq, at: sample.at, body: Body::Result(sample.clone()) }.write(&mut lines);
            }

            // Release the lock before writing, because the disk may hang.
            drop(pool);
            if !(lines.is_empty() && pending_file.is_empty) {
                pending_file.is_empty = lines.is_empty();
                // If the write fails, the results are still in memory.
                let _ = files::write_unsynced(&pending_file.path, lines.as_bytes());
            }
            drop(pending_file);
            pool = lock(&self.pool);
        }
    }

    /// Records a result, or defers it if there was no response and the network may be at fault.
    pub(super) fn record_or_defer(
        &self,
        pool: &mut PoolState,
        job: &Job,
        sample: Sample,
        now: Mono,
    ) {
        let target = job.slot;
        let is_unresponsive = sample.is_unresponsive();
        let has_response = sample.has_response();
        let distance = if is_unresponsive || has_response {
            pool.schedule.record_response(job, has_response, || distance_of(&job.target, &sample))
        } else {
            None
        };
        if has_response {
            if let Some(distance) = distance {
                pool.network.answered(distance, job.started, now);
                pool.network.answers(&target);
            }
        }

        // A result also waits behind earlier ones of its target, to keep them in order.
        let must_wait =
            (is_unresponsive && distance.is_some()) || pool.network.has_waiting(&target);
        if !must_wait {
            self.record_decided(pool, now);
            self.recorder.record_result(&job.target, sample, job.started);
            return;
        }

        let silence = Silence {
            target,
            host: host_no(&job.target.address.host),
            distance: distance.unwrap_or(AddressScope::Public),
            began: job.started,
        };
        pool.network.silent(silence, (job.clone(), sample));
        self.record_decided(pool, now);
        if pool.network.is_open() {
            pool.schedule.probe_other_hosts(job, now);
        }
    }

    /// Records the pending results for which it is now known whether the network worked.
    fn record_decided(&self, pool: &mut PoolState, now: Mono) {
        let before = pool.network.state();
        let PoolState { schedule, network, managers, .. } = pool;
        network.settle(
            |distance| {
                let has_manager = managers[distance as usize..].iter().any(|count| *count > 0);
                schedule.has_responsive_target(distance) || has_manager
            },
            now,
        );

        for ((job, mut sample), network_worked) in network.decided() {
            let is_unresponsive = sample.is_unresponsive();
            sample.network = is_unresponsive.then_some(network_worked);
            if is_unresponsive && !network_worked {
                if let Some(failure) = &mut sample.failure {
                    // Older managers ignore `network`, but don't blame the target for a local
                    // failure.
                    failure.why = FailureKind::Local;
                    let text = format!("no network: {}", failure.text);
                    failure.text = truncate(&text, TEXT_LEN_MAX).to_string();
                }
            }
            self.recorder.record_result(&job.target, sample, job.started);
        }
        for index in network.to_probe_again() {
            schedule.bring_forward(index, now);
        }
        if before != network.state() {
            // Wake the senders, so that they query their managers or report the new state.
            self.recorder.spool.bell.notify();
        }
    }

    /// Records that a manager at `distance` has connected or disconnected.
    pub fn set_manager_connected(&self, distance: AddressScope, is_connected: bool) {
        let mut pool = lock(&self.pool);
        let count = &mut pool.managers[distance as usize];
        *count = if is_connected { *count + 1 } else { *count - 1 };
        self.record_decided(&mut pool, clock::mono());
    }

    /// Records a message from a manager, which proves that the network works up to `distance`.
    pub fn record_manager_message(&self, distance: AddressScope) {
        let mut pool = lock(&self.pool);
        let now = clock::mono();
        pool.network.answered(distance, now, now);
        self.record_decided(&mut pool, now);
    }

    /// Returns when the network failed, in the form that is sent to managers: `Wall(0)` if it
    /// works, and `None` if that is unknown.
    pub fn offline_since(&self) -> Option<Wall> {
        let network = self.network();
        match network.fails {
            Some(failed_at) => Some(clock::wall().before(clock::mono().since(failed_at))),
            None if network.has_worked => Some(Wall(0)),
            None => None,
        }
    }

    /// Returns the current state of this host's network.
    pub fn network(&self) -> NetworkState {
        lock(&self.pool).network.state()
    }
}

/// Reports the outcome of the connect to the schedule. If that reveals a connection rate limit, a
/// hint is added to the failure.
pub(super) fn record_connect_outcome(
    pool: &mut PoolState,
    job: &Job,
    sample: &mut Sample,
    now: Mono,
) {
    let outcome = match &sample.failure {
        Some(failure) if sample.phases.connect.is_none() => match failure.why {
            FailureKind::Refused => ConnectOutcome::Refused,
            _ => ConnectOutcome::Failed,
        },
        _ => ConnectOutcome::Accepted,
    };
    let reveals_limit = pool.schedule.record_connect(job, outcome, sample.tries, now);
    if !reveals_limit {
        return;
    }
    if let Some(failure) = &mut sample.failure {
        failure.text.push_str("; the server may be rate limiting connections");
    }
}

/// Returns the network distance to the address that was probed.
fn distance_of(target: &Target, sample: &Sample) -> AddressScope {
    let addr = sample.addr.as_deref().copied().or_else(|| target.address.literal());
    addr.map_or(AddressScope::Public, |addr| {
        AddressScope::classify(addr.ip(), listen::is_local_address)
    })
}

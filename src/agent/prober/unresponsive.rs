//! Results without any answer wait here until the agent knows whether its own network works: see
//! [`crate::probe::network_state`]. Meanwhile, other targets are probed, and managers are asked for a sign of life.

use std::path::PathBuf;
use std::sync::MutexGuard;

use super::{Prober, Probing, Recorder, lock};
use crate::agent::recorder::up;
use crate::base::text::cut;
use crate::base::units::Distance;
use crate::model::record::{Body, Record};
use crate::model::{FailureKind, Mono, Sample, TEXT_LEN_MAX, Target, Wall};
use crate::net::link::protocol::Up;
use crate::net::listen;
use crate::probe::network_state::{NetworkState, Silence, host_no};
use crate::probe::schedule::{ConnectOutcome, Job};
use crate::sys::clock;
use crate::sys::files;

/// Largest file of results that wait, in bytes.
const KEPT_BYTES_MAX: usize = 4 << 20;

/// A copy of what waits, beside the spool, in case the agent is killed meanwhile.
pub(super) struct WaitingCopy {
    path: PathBuf,
    is_empty: bool,
}

impl WaitingCopy {
    /// Records what waited when the agent was killed. Nobody can say any more why nothing answered. If the host
    /// has lost power since, the file may be an old one, and times are those of another clock.
    pub fn restore(recorder: &Recorder) -> WaitingCopy {
        let path = recorder.spool.data.join("waiting");
        let lines = files::read_bounded(&path, KEPT_BYTES_MAX).unwrap_or_default();
        let mut records = lines.split_inclusive(|byte| *byte == b'\n').flat_map(Record::parse);
        let now = up(clock::mono()).boot;
        if matches!(records.next(), Some(Record { body: Body::Clock { boot, .. }, .. }) if boot == now)
        {
            records.for_each(|record| _ = recorder.spool.push(record.at, &record.body));
        }
        let is_empty = files::remove(&path).is_ok();
        WaitingCopy { path, is_empty }
    }
}

impl Prober {
    /// Copies what waits to disk, if that has changed. A worker that finds another one at it leaves it the work.
    pub(super) fn keep_waiting<'p>(&'p self, mut pool: MutexGuard<'p, Probing>) {
        while pool.network.changes != pool.kept_changes {
            let Ok(mut kept) = self.kept.try_lock() else { return };
            pool.kept_changes = pool.network.changes;
            let mut lines = String::new();
            for (seq, (_, sample)) in (2..).zip(pool.network.waiting()) {
                if lines.is_empty() {
                    let Up { boot, up_ms } = up(clock::mono());
                    let body = Body::Clock { boot, up_ms };
                    Record { seq: 1, at: clock::wall(), body }.write(&mut lines);
                }
                let (at, body) = (sample.at, Body::Result(sample.clone()));
                Record { seq, at, body }.write(&mut lines);
            }
            // Not under the lock: a disk may hang.
            drop(pool);
            if !(lines.is_empty() && kept.is_empty) {
                kept.is_empty = lines.is_empty();
                // Without a disk, what waits is in memory.
                let _ = files::jot(&kept.path, lines.as_bytes());
            }
            drop(kept);
            pool = lock(&self.pool);
        }
    }

    /// Records a result, or has it wait if nothing answered, until it is known whether the network works.
    pub(super) fn put(&self, pool: &mut Probing, job: &Job, sample: Sample, now: Mono) {
        let (target, is_silent, is_heard) = (job.place, sample.is_silent(), sample.is_heard());
        let distance = || distance_of(&job.target, &sample);
        let says_something = is_silent || is_heard;
        let distance =
            says_something.then(|| pool.schedule.note(job, is_heard, distance)).flatten();
        if let Some(distance) = distance.filter(|_| is_heard) {
            pool.network.answered(distance, job.started, now);
            pool.network.answers(&target);
        }
        // The results of a target stay in order.
        let waits = distance.is_some() && is_silent || pool.network.has_waiting(&target);
        if !waits {
            self.settle(pool, now);
            return self.recorder.result(&job.target, sample, job.started);
        }
        let silence = Silence {
            target,
            host: host_no(&job.target.address.host),
            distance: distance.unwrap_or(Distance::Public),
            began: job.started,
        };
        pool.network.silent(silence, (job.clone(), sample));
        self.settle(pool, now);
        if pool.network.is_open() {
            pool.schedule.ask_others(job, now);
        }
    }

    /// Records what has waited, as far as it is known by now whether the network worked.
    fn settle(&self, pool: &mut Probing, now: Mono) {
        let before = pool.network.state();
        let Probing { schedule, network, managers, .. } = pool;
        let is_connected = |distance| managers[distance as usize..].iter().any(|count| *count > 0);
        network.settle(|at| schedule.may_answer(at) || is_connected(at), now);
        for ((job, mut sample), worked) in network.decided() {
            let is_silent = sample.is_silent();
            sample.network = is_silent.then_some(worked);
            if let Some(failure) = sample.failure.as_mut().filter(|_| is_silent && !worked) {
                // Earlier managers take this as no failure of the target, too.
                failure.why = FailureKind::Local;
                let text = format!("no network: {}", failure.text);
                failure.text = cut(&text, TEXT_LEN_MAX).to_string();
            }
            self.recorder.result(&job.target, sample, job.started);
        }
        for place in network.to_probe_again() {
            schedule.again(place, now);
        }
        if before != network.state() {
            // Senders wake up when it is not known whether the network works, and when it is.
            self.recorder.spool.bell.ring();
        }
    }

    /// A manager at this distance has connected, or has left.
    pub fn note_manager(&self, distance: Distance, is_there: bool) {
        let mut pool = lock(&self.pool);
        let count = &mut pool.managers[distance as usize];
        *count = if is_there { *count + 1 } else { *count - 1 };
        self.settle(&mut pool, clock::mono());
    }

    /// A manager has sent something: so the network works up to there.
    pub fn hear_manager(&self, distance: Distance) {
        let (mut pool, now) = (lock(&self.pool), clock::mono());
        pool.network.answered(distance, now, now);
        self.settle(&mut pool, now);
    }

    /// Since when it has no network, for managers; 0 if that works, `None` if it does not know.
    pub fn offline(&self) -> Option<Wall> {
        let network = self.network();
        let since = |fails| clock::wall().before(clock::mono().since(fails));
        network.fails.map(since).or(network.has_worked.then_some(Wall(0)))
    }

    /// What its probes tell of the network now.
    pub fn network(&self) -> NetworkState {
        lock(&self.pool).network.state()
    }
}

/// Tells the schedule how the port responded. If that reveals a rate limit, the failure says so.
pub(super) fn note_port(pool: &mut Probing, job: &Job, sample: &mut Sample, now: Mono) {
    let outcome = match &sample.failure {
        Some(failure) if sample.phases.connect.is_none() => match failure.why {
            FailureKind::Refused => ConnectOutcome::Refused,
            _ => ConnectOutcome::Failed,
        },
        _ => ConnectOutcome::Accepted,
    };
    let reveals_limit = pool.schedule.record_connect(job, outcome, sample.tries, now);
    if let (true, Some(failure)) = (reveals_limit, &mut sample.failure) {
        failure.text.push_str("; it may limit how often a host may connect");
    }
}

/// How far away whatever answered is, or should have.
fn distance_of(target: &Target, sample: &Sample) -> Distance {
    let addr = sample.addr.as_deref().copied().or_else(|| target.address.literal());
    addr.map_or(Distance::Public, |addr| Distance::of(addr.ip(), listen::is_own))
}

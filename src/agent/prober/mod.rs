//! The threads that probe the schedule's targets.
//!
//! One idle worker sleeps until the next probe is due, and another until the one after that. So a target
//! that does not answer blocks one thread, and no other probe is late. Whoever makes a probe wakes a
//! third worker only if the others come too late, and starts a new one if there is no other. Workers
//! that were not needed for a while end.

mod unresponsive;

use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use super::recorder::Recorder;
use crate::base::error::Result;
use crate::base::units::{Distance, Reach};
use crate::model::record::{Body, SkipReason};
use crate::model::stats::Histogram;
use crate::model::{Mono, Sample, Target};
use crate::net::resolve::Resolver;
use crate::probe::network_state::Network;
use crate::probe::schedule::{Job, Schedule};
use crate::probe::{self, ProbeRequest};
use crate::sys::clock;
use crate::sys::log::{self, LogLimit};
use crate::sys::threads::{self, lock};
use unresponsive::{WaitingCopy, note_port};

/// Most probes at once; each takes a thread, and some 10 KiB while it waits.
const WORKERS_MAX: usize = 8192;
/// Workers that were idle for all of this time end.
const SHRINK_AFTER: Duration = Duration::from_secs(10);
/// A worker that is awake also makes the probes that are due so soon, as waking up takes CPU time.
const EARLY_MAX: Duration = Duration::from_millis(1);
/// How long the last idle worker waits for another.
const OTHERS_WITHIN: Duration = Duration::from_millis(2);
/// Pause after the system refused a thread.
const GROW_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// Longest sleep while there is nothing to probe.
const SLEEP_MAX: Duration = Duration::from_secs(3600);
/// More is not needed for a connect; less does not make a thread cheaper.
const STACK_BYTES: usize = 64 * 1024;

pub struct Prober {
    resolver: Resolver,
    reach: Reach,
    recorder: Arc<Recorder>,
    pool: Mutex<Probing>,
    kept: Mutex<WaitingCopy>,
    /// Wakes an idle worker.
    wake: Condvar,
}

#[derive(Default)]
struct Probing {
    schedule: Schedule,
    /// Results without any answer, by the target's place, until it is known why.
    network: Network<usize, (Job, Sample)>,
    /// Which of its changes are on disk.
    kept_changes: u64,
    /// By distance: the managers that are connected.
    managers: [usize; Distance::ALL.len()],
    workers: usize,
    /// When each worker without a probe wakes.
    idle: Vec<Mono>,
    /// A worker has finished a probe, or is new, since one waited for others.
    has_finished: bool,
    /// The fewest that were idle at once, since when that is counted, and how many may end.
    idle_least: usize,
    counted_at: Mono,
    surplus: usize,
    grow_at: Mono,
    late: Histogram,
    skipped: u64,
    /// Probes that this host could not make, and threads that it could not start.
    missed: LogLimit,
}

/// Figures since the agent started.
pub struct Load {
    /// Targets that are probed.
    pub rows: usize,
    /// All threads, and those with a probe.
    pub workers: usize,
    pub busy: usize,
    /// How late each probe started, in microseconds.
    pub late: Histogram,
    /// Ticks that passed without a probe.
    pub skipped: u64,
}

impl Probing {
    /// Whether a worker that has no probe can end. If so, it counts as ended.
    fn take_surplus(&mut self, now: Mono) -> bool {
        if now.since(self.counted_at) >= SHRINK_AFTER {
            self.surplus = std::mem::replace(&mut self.idle_least, self.idle.len());
            self.counted_at = now;
        }
        // Somebody has to stay.
        let ends = self.surplus > 1 && !self.idle.is_empty();
        self.surplus -= usize::from(ends);
        self.workers -= usize::from(ends);
        ends
    }

    /// The only free worker waits a moment before it takes a probe that is due, so that another one may be free by
    /// then. Else it would start a thread. It waits once for each finished probe. Returns whether it has to now.
    fn let_others_finish(&mut self, now: Mono) -> bool {
        let is_due = self.schedule.next_at().is_some_and(|due| due <= now.after(EARLY_MAX));
        is_due && self.idle.is_empty() && std::mem::take(&mut self.has_finished)
    }

    /// The first of the next `count` ticks for which no idle worker wakes.
    fn unattended(&mut self, count: usize) -> Option<Mono> {
        let awake = |at| self.idle.iter().filter(|wakes| **wakes <= at).count();
        let mut ticks = self.schedule.next_two().take(count).zip(0..);
        ticks.find(|(at, others)| awake(*at) <= *others).map(|(at, _)| at)
    }

    fn complain(&mut self, line: String, now: Mono) {
        self.missed.allow(line, 1, now).into_iter().for_each(log::line);
    }
}

impl Prober {
    /// A prober without targets. Targets outside `reach` fail without a connection.
    pub fn start(resolver: Resolver, reach: Reach, recorder: Arc<Recorder>) -> Result<Arc<Prober>> {
        let (pool, wake) = (Mutex::default(), Condvar::new());
        let kept = Mutex::new(WaitingCopy::restore(&recorder));
        let prober = Arc::new(Prober { resolver, reach, recorder, pool, kept, wake });
        prober.start_worker(&mut lock(&prober.pool))?;
        Ok(prober)
    }

    /// Replaces the list of targets. Records which began and ended. After a restart, the list is
    /// `resumed`.
    pub fn replace(&self, targets: Vec<Target>, resumed: bool) {
        let mut pool = lock(&self.pool);
        let Probing { schedule, network, .. } = &mut *pool;
        schedule.replace(targets, resumed, clock::mono());
        // Of a target that has ended, nobody can say any more why it was silent.
        for (job, sample) in network.forget(|place| schedule.is_new(*place)) {
            self.recorder.result(&job.target, sample, job.started);
        }
        self.record(&mut pool);
        self.wake.notify_all();
    }

    pub fn load(&self) -> Load {
        let pool = lock(&self.pool);
        Load {
            rows: pool.schedule.count(),
            workers: pool.workers,
            busy: pool.workers - pool.idle.len(),
            late: pool.late.clone(),
            skipped: pool.skipped,
        }
    }

    fn start_worker(self: &Arc<Prober>, pool: &mut Probing) -> Result<()> {
        let prober = Arc::clone(self);
        threads::start("probe", STACK_BYTES, move || prober.work())?;
        pool.workers += 1;
        Ok(())
    }

    fn work(self: &Arc<Prober>) {
        while let Some(job) = self.next_job() {
            let request = ProbeRequest {
                resolver: &self.resolver,
                reach: &self.reach,
                target: &job.target,
                retries: job.retries,
                due: job.due,
                is_first: job.is_first,
            };
            match probe::run(request) {
                Ok(sample) => self.done(&job, sample),
                Err(text) => self.missed(&job, &text),
            }
        }
    }

    /// Waits until a probe is due. `None` if the worker is not needed.
    fn next_job(self: &Arc<Prober>) -> Option<Job> {
        let (mut pool, now) = (lock(&self.pool), clock::mono());
        pool.has_finished = true;
        if pool.take_surplus(now) {
            self.hand_over(pool, now);
            return None;
        }
        // Why a probe comes too late, if it does: all workers had one, or this one overslept.
        let mut why = SkipReason::Workers;
        loop {
            let now = clock::mono();
            if pool.let_others_finish(now) {
                pool = self.sleep(pool, now, now.after(OTHERS_WITHIN));
                continue;
            }
            let job = pool.schedule.take(now.after(EARLY_MAX), why);
            self.record(&mut pool);
            if let Some(mut job) = job {
                job.started = now;
                self.hand_over(pool, now);
                return Some(job);
            }
            why = SkipReason::Stall;
            // Two workers wake in time: while one takes the next tick, the other is there for the one after it.
            let wakes = pool.unattended(2).unwrap_or(now.after(SLEEP_MAX));
            pool = self.sleep(pool, now, wakes);
        }
    }

    /// Lets the worker wait until `wakes`, or until another one wakes it.
    fn sleep<'p>(
        &self,
        mut pool: MutexGuard<'p, Probing>,
        now: Mono,
        wakes: Mono,
    ) -> MutexGuard<'p, Probing> {
        pool.idle.push(wakes);
        pool = self.wake.wait_timeout(pool, wakes.since(now)).expect("worker pool").0;
        let own = pool.idle.iter().position(|other| *other == wakes);
        pool.idle.swap_remove(own.expect("an idle worker"));
        pool
    }

    /// This worker is busy from now on, or ends: has an idle one wait for the next probe, or a new one.
    fn hand_over(self: &Arc<Prober>, mut pool: MutexGuard<'_, Probing>, now: Mono) {
        pool.idle_least = pool.idle_least.min(pool.idle.len());
        if pool.idle.is_empty() {
            self.grow(&mut pool, now);
        } else if pool.unattended(1).is_some() {
            // Unlock first, or the other wakes up only to wait for the lock.
            drop(pool);
            self.wake.notify_one();
        }
    }

    /// Starts another worker, as all have a probe. If that can't be, the next probe waits for one of
    /// them.
    fn grow(self: &Arc<Prober>, pool: &mut Probing, now: Mono) {
        if pool.workers >= WORKERS_MAX || now < pool.grow_at {
            return;
        }
        if let Err(error) = self.start_worker(pool) {
            pool.grow_at = now.after(GROW_AGAIN_AFTER);
            pool.complain(error.to_string(), now);
        }
    }

    /// This host could not make the probe. That is no failure of the target.
    fn missed(&self, job: &Job, text: &str) {
        let (mut pool, now) = (lock(&self.pool), clock::mono());
        if pool.schedule.wanted(job) {
            pool.schedule.missed(job, now);
        }
        self.record(&mut pool);
        pool.complain(format!("{text}: not probed"), now);
    }

    /// Takes the result of a probe. If its target has ended or changed meanwhile, it is dropped: managers
    /// would count it for the new settings, as the record that these began comes first.
    pub fn done(&self, job: &Job, mut sample: Sample) {
        let mut pool = lock(&self.pool);
        pool.late.add(sample.late_us);
        if pool.schedule.wanted(job) {
            let now = clock::mono();
            note_port(&mut pool, job, &mut sample, now);
            pool.schedule.finish(job, sample.ok(), now);
            self.put(&mut pool, job, sample, now);
            self.update_staleness(&pool, &job.target);
        }
        self.record(&mut pool);
        self.keep_waiting(pool);
    }

    /// Records whether `target` is being probed at addresses that lookups no longer confirm.
    fn update_staleness(&self, pool: &Probing, target: &Target) {
        if target.address.literal().is_some() {
            return;
        }
        if pool.network.state().fails.is_some() {
            // A lost network is reported in its own right, and must not cause a second alert about
            // names when it comes back.
            self.resolver.excuse_failures(&target.address);
        }
        self.recorder.set_stale(&target.name, self.resolver.is_stale(&target.address));
    }

    /// Records which targets began and ended, and how they were probed otherwise than planned.
    fn record(&self, pool: &mut Probing) {
        for event in pool.schedule.events() {
            if let Body::Skip { count, .. } = event {
                pool.skipped += count;
            }
            self.recorder.event(clock::wall(), &event);
        }
    }
}

#[cfg(test)]
mod tests;

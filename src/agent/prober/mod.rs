//! The pool of worker threads that run the scheduled probes.
//!
//! One idle worker sleeps until the next probe is due, and a second until the probe after that. An
//! unresponsive target therefore blocks one thread without delaying any other probe. A worker that
//! takes a probe wakes another only if no idle worker would wake in time, and spawns a new one if
//! none is idle. Workers that stay idle for a while exit. Each probe pays for its thread from
//! the [budget](crate::model::budget).
//!
//! Waking a thread costs about as much CPU time as a TCP probe. A worker that has just finished a
//! probe therefore starts the next one slightly ahead of schedule instead of sleeping until then.

mod checkpoint;
mod heartbeats;
mod line;
mod other_servers;
mod own_address;
mod reference_pings;
mod route;
mod unresponsive;

use std::collections::HashSet;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use super::recorder::Recorder;
use crate::base::error::Result;
use crate::base::units::{AddressFilter, HostPort};
use crate::line::path::{Checkpoint, PathMonitor, PathSummary};
use crate::model::budget::{Resource, TASKS_MAX};
use crate::model::line::HostPosition;
use crate::model::record::{Body, SkipReason};
use crate::model::stats::Histogram;
use crate::model::{ByName, Mono, Name, Sample, Target};
use crate::net::listen;
use crate::net::resolve::Resolver;
use crate::probe::allowance::{self, Allowance};
use crate::probe::heartbeat::Inbox;
use crate::probe::schedule::{Demand, Job, Outcome, Schedule};
use crate::probe::{self, ProbeOutcome, ProbeRequest};
use crate::sys::budget::{self, Permit};
use crate::sys::clock;
use crate::sys::log::LogLimit;
use crate::sys::notifier::Notifier;
use crate::sys::threads::{self, SMALL_STACK_BYTES, lock};
use checkpoint::{PathClock, SavedLine};
use unresponsive::{PendingFile, record_connect_outcome};

/// How long a worker may remain unneeded before it exits.
const SHRINK_AFTER: Duration = Duration::from_secs(10);
/// The number of idle workers that may remain when probes use all the tasks in the budget.
const IDLE_IN_RESERVE: usize = 2;
/// How early a worker that is already awake may start a probe, to save the cost of a wakeup.
const EARLY_MAX: Duration = Duration::from_millis(1);
/// How long the last idle worker waits before starting a probe that is due. The pool spawns a
/// thread whenever no worker is idle. Waiting briefly gives a busy worker time to finish, which
/// makes the new thread unnecessary.
const SPAWN_DELAY: Duration = Duration::from_millis(2);
/// Delay before retrying after a thread could not be spawned.
const SPAWN_RETRY_DELAY: Duration = Duration::from_secs(1);
/// How often waiting probes are tried again. This notices resources that work outside the pool has
/// released, such as an on-demand probe.
const WAITING_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum sleep time while there is nothing to probe.
const SLEEP_MAX: Duration = Duration::from_hours(1);

/// Runs probes on schedule and passes their results to the [`Recorder`].
pub struct Prober {
    resolver: Resolver,
    /// The addresses that `--allow` and `--deny` permit.
    pub(super) reach: AddressFilter,
    recorder: Arc<Recorder>,
    pool: Mutex<PoolState>,
    pub(super) heartbeats: Inbox,
    pending_file: Mutex<PendingFile>,
    own_addresses: Mutex<own_address::OwnAddresses>,
    /// Wakes an idle worker.
    wake: Condvar,
    path_clock: PathClock,
    /// Wakes the thread that monitors the agent's LAN and internet connection.
    path_wake: Notifier,
    #[cfg(test)]
    pub(super) confinement: tests::Confinement,
}

/// The state that workers share under one lock.
#[derive(Default)]
struct PoolState {
    schedule: Schedule,
    /// Monitors the agent's own network, and holds back the results of unanswered probes until
    /// their cause is known.
    path: PathMonitor<(Job, Sample)>,
    /// The checkpoint of the previous run, until `path` has it.
    restored: Option<Checkpoint>,
    /// The checkpoint that the `path` thread has to save.
    unsaved: Option<SavedLine>,
    /// The value of `path.held_version` when the held-back probe results were last saved to disk.
    saved_version: (u64, bool),
    /// The state of the LAN and the internet connection, as last announced to the threads that send
    /// records to managers.
    notified_path: PathSummary,
    /// When the `path` thread, which monitors the agent's own network, will wake up unless it is
    /// notified earlier. This is a time on the [`PathClock`].
    path_wakes_at: Mono,
    /// When to look up this host's own addresses again.
    own_addresses_due: Mono,
    position: HostPosition,
    route: route::RouteWatch,
    /// When to record the LANs of `position` again, or `None` if they are only assumed.
    lans_due: Option<Mono>,
    /// The targets whose latest DNS lookup is pending or has failed.
    unconfirmed: ByName<HostPort>,
    /// The targets whose latest probe ended before their name was resolved, or found to be broken.
    unresolved: HashSet<Name>,

    workers: usize,
    /// The wakeup time of each idle worker.
    idle: Vec<Mono>,
    /// Whether any probe has finished since a worker last waited for [`SPAWN_DELAY`].
    ///
    /// If `true`, the last free worker waits that long before starting a probe, because a busy
    /// worker may finish in the meantime and make a new thread unnecessary. If `false`, it starts
    /// the probe immediately.
    has_finished: bool,
    /// The lowest number of idle workers since `counted_at`.
    idle_min: usize,
    counted_at: Mono,
    /// The number of surplus workers, based on the lowest number of idle workers during the last
    /// [`SHRINK_AFTER`] period.
    surplus: usize,
    /// The earliest time at which to try spawning a thread again.
    grow_at: Mono,
    late: Histogram,
    skipped: u64,
    /// Rate limit for log messages about probes and threads that could not be started.
    error_log: LogLimit,
}

/// The prober's current load, and statistics since the agent started.
pub struct Load {
    /// The number of targets that this agent probes.
    pub rows: usize,
    /// The number of worker threads.
    pub workers: usize,
    /// The number of workers that are running a probe.
    pub busy: usize,
    /// How late each probe started, in microseconds.
    pub late: Histogram,
    /// The number of scheduled probes that were skipped.
    pub skipped: u64,
}

impl PoolState {
    /// Removes the calling worker from the pool if the pool has more idle workers than it needs.
    /// Returns `true` if it was removed, in which case it must exit.
    fn take_surplus(&mut self, now: Mono) -> bool {
        if now.since(self.counted_at) >= SHRINK_AFTER {
            self.surplus = std::mem::replace(&mut self.idle_min, self.idle.len());
            self.counted_at = now;
        }
        // Always keep at least one idle worker.
        if self.surplus <= 1 || self.idle.is_empty() {
            return false;
        }
        self.surplus -= 1;
        self.workers -= 1;
        true
    }

    /// Returns whether idle workers occupy tasks that the budget has since granted to processes or
    /// other threads. They must then exit, or they would use up the reserve for alerts.
    fn is_over_budget(&self) -> bool {
        let excess = self.idle.len().saturating_sub(IDLE_IN_RESERVE);
        excess > 0 && excess > budget::ledger().unused(Resource::Tasks) as usize
    }

    /// Returns whether the calling worker should wait briefly before it starts a due probe.
    ///
    /// If the only free worker takes a probe, it has to spawn a replacement. Waiting gives a busy
    /// worker the chance to finish first, which makes the new thread unnecessary. To bound the
    /// delay, a worker waits only if some probe has finished since the previous wait.
    fn take_spawn_delay(&mut self, now: Mono) -> bool {
        let is_due = self.schedule.next_at().is_some_and(|due| due <= now.after(EARLY_MAX));
        is_due && self.idle.is_empty() && std::mem::take(&mut self.has_finished)
    }

    /// Returns the number of idle workers that are due to wake up at or before the time `tick`.
    fn awake_by(&self, tick: Mono) -> usize {
        self.idle.iter().filter(|wakes_at| **wakes_at <= tick).count()
    }

    /// Returns the due time of the first probe that would start late because no idle worker wakes
    /// up in time for it. Only the next two probes are considered.
    fn first_uncovered_tick(&mut self) -> Option<Mono> {
        for (earlier_ticks, tick) in self.schedule.next_two().enumerate() {
            // `earlier_ticks` is the number of probes that are due before this one, and each needs
            // its own worker. Check whether that leaves a worker for this probe.
            if self.awake_by(tick) <= earlier_ticks {
                return Some(tick);
            }
        }
        None
    }

    fn log_error(&mut self, line: String, now: Mono) {
        self.error_log.log(line, 1, now);
    }
}

impl Prober {
    /// Starts a prober with no targets, and the thread that monitors the agent's network. Targets
    /// whose addresses `reach` forbids will fail without being contacted.
    pub fn start(
        resolver: Resolver,
        reach: AddressFilter,
        recorder: Arc<Recorder>,
    ) -> Result<Arc<Prober>> {
        let pending_file = Mutex::new(PendingFile::restore(&recorder));
        let (restored, path_clock) = checkpoint::load(&recorder.spool.data);
        let path = PathMonitor::new(reach.clone(), listen::is_local_address);
        let mut pool = PoolState { path, restored: Some(restored), ..PoolState::default() };
        pool.refresh_own_addresses(clock::mono());
        let prober = Arc::new(Prober {
            resolver,
            reach,
            heartbeats: Inbox::new(&recorder.spool.data),
            recorder,
            pool: Mutex::new(pool),
            pending_file,
            own_addresses: Mutex::default(),
            wake: Condvar::new(),
            path_clock,
            path_wake: Notifier::default(),
            #[cfg(test)]
            confinement: tests::Confinement::default(),
        });
        prober.start_worker(&mut lock(&prober.pool))?;
        let watcher = Arc::clone(&prober);
        threads::start("path", threads::STACK_BYTES, move || watcher.watch_path())?;
        Ok(prober)
    }

    /// Replaces the list of targets, and records which were added and removed. `resumed` is set if
    /// the list was loaded from disk at startup.
    pub fn replace_targets(&self, targets: Vec<Target>, resumed: bool) {
        self.heartbeats.replace_targets(&targets);
        let mut pool = lock(&self.pool);
        let PoolState { schedule, unconfirmed, .. } = &mut *pool;
        let previously_unconfirmed = std::mem::take(unconfirmed);
        for target in &targets {
            if previously_unconfirmed.get(&target.name) == Some(&target.address) {
                unconfirmed.insert(target.name.clone(), target.address.clone());
            }
        }
        self.recorder.reserve(targets.len());
        schedule.replace(targets, resumed, clock::mono());
        schedule.report_waiting(&mut budget::ledger());
        self.reset_changed_targets(&mut pool);
        self.restore_checkpoint(&mut pool);
        self.record_events(&mut pool);
        self.wake.notify_all();
    }

    /// Records the intervals of slowed targets again, for a manager that may have missed them.
    pub fn repeat_slowed_intervals(&self) {
        lock(&self.pool).schedule.repeat_slowed_intervals();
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

    fn start_worker(self: &Arc<Prober>, pool: &mut PoolState) -> Result<()> {
        let prober = Arc::clone(self);
        threads::start("probe", SMALL_STACK_BYTES, move || prober.work())?;
        pool.workers += 1;
        Ok(())
    }

    /// A worker thread's main loop, which runs probes as they become due. Returns when the pool no
    /// longer needs this worker.
    fn work(self: &Arc<Prober>) {
        while let Some((job, allowance)) = self.next_job() {
            #[cfg(test)]
            if self.confinement.forbids(&job.target) {
                continue;
            }
            let request = self.request(&job, &allowance);
            match probe::run(request) {
                Ok(ProbeOutcome { mut sample, note }) => {
                    if sample.ok() {
                        self.record_note(&job, &sample, note.as_deref());
                    }
                    let usual = self.follow_tries(&job, &mut sample);
                    let demand = allowance.needed();
                    // Release the resources first, because saving the result may block.
                    drop(allowance);
                    if demand != job.demand {
                        lock(&self.pool).schedule.record_demand(&job, demand);
                    }
                    self.handle_result(&job, sample);
                    if let Some(usual) = usual {
                        self.try_other_server(&job, usual);
                    }
                }
                Err(text) => match allowance.shortage() {
                    Some(resource) => self.retry(&job, allowance.needed(), resource),
                    None => self.skip(&job, &text),
                },
            }
            self.follow_up_heartbeat(&job);
        }
    }

    fn request<'a>(&'a self, job: &'a Job, allowance: &'a Allowance) -> ProbeRequest<'a> {
        ProbeRequest {
            resolver: &self.resolver,
            reach: &self.reach,
            heartbeats: &self.heartbeats,
            allowance,
            target: &job.target,
            retries: job.retries,
            due: job.due,
            is_first: job.is_first,
        }
    }

    /// Blocks until a probe may start and returns it, or returns `None` if this worker should exit.
    ///
    /// This is never inlined, so that its variables take no stack space while the probe waits.
    #[inline(never)]
    fn next_job(self: &Arc<Prober>) -> Option<(Job, Allowance)> {
        let mut pool = lock(&self.pool);
        let now = clock::mono();
        pool.has_finished = true;
        if pool.take_surplus(now) {
            self.hand_over(pool, now);
            return None;
        }

        // Choose the reason to record if a probe is overdue and has to be skipped. On the first
        // iteration, this worker has only just become free, so all workers must have been busy. On
        // later iterations it has been sleeping, so the process must have stalled, for example
        // because the host was suspended.
        let mut skip_reason = SkipReason::Workers;
        // Start a probe ahead of schedule only if another worker is idle, so that starting early
        // can't force the thread pool to grow.
        let mut imminent_at =
            if pool.idle.is_empty() { None } else { pool.schedule.imminent_at(now) };
        loop {
            let now = clock::mono();
            if pool.is_over_budget() {
                pool.workers -= 1;
                self.hand_over(pool, now);
                return None;
            }
            if pool.take_spawn_delay(now) {
                pool = self.sleep(pool, now, now.after(SPAWN_DELAY));
                continue;
            }
            let due_by = now.after(EARLY_MAX).max(imminent_at.take().unwrap_or(now));
            let cost_of = |job: &Job| allowance::cost(&job.target, job.demand, &self.resolver);
            let taken =
                pool.schedule.take_affordable(&mut budget::ledger(), due_by, skip_reason, &cost_of);
            self.record_events(&mut pool);
            if let Some((mut job, cost)) = taken {
                job.started = now;
                let allowance = Allowance::new(Permit::adopt(job.class, cost), job.demand);
                if !self.admit(&mut pool, &mut job) {
                    continue;
                }
                self.hand_over(pool, now);
                return Some((job, allowance));
            }
            skip_reason = SkipReason::Stall;
            // Choose the wake-up time so that each of the next two probes has its own worker awake
            // when it is due. The second probe can then start while the first is still running.
            let mut wakes_at = pool.first_uncovered_tick().unwrap_or(now.after(SLEEP_MAX));
            let poll_at = now.after(WAITING_POLL_INTERVAL);
            if pool.schedule.shortage().is_some() && pool.awake_by(poll_at) == 0 {
                wakes_at = wakes_at.min(poll_at);
            }
            pool = self.sleep(pool, now, wakes_at);
        }
    }

    /// Marks the worker idle and sleeps until `wakes_at`, or until another worker wakes it.
    fn sleep<'p>(
        &self,
        mut pool: MutexGuard<'p, PoolState>,
        now: Mono,
        wakes_at: Mono,
    ) -> MutexGuard<'p, PoolState> {
        pool.idle.push(wakes_at);
        pool =
            self.wake.wait_timeout(pool, wakes_at.since(now)).expect("worker pool lock poisoned").0;
        let index = pool.idle.iter().position(|other| *other == wakes_at);
        pool.idle.swap_remove(index.expect("a sleeping worker is in the idle list"));
        pool
    }

    /// Ensures that another worker will be available for the next probe before the calling worker
    /// becomes busy or exits.
    fn hand_over(self: &Arc<Prober>, mut pool: MutexGuard<'_, PoolState>, now: Mono) {
        pool.idle_min = pool.idle_min.min(pool.idle.len());
        if pool.idle.is_empty() {
            self.grow(&mut pool, now);
        } else if pool.schedule.shortage().is_some()
            || pool.is_over_budget()
            || pool.schedule.next_at().is_some_and(|tick| pool.awake_by(tick) == 0)
        {
            // Unlock first, so that the woken worker doesn't immediately block on the lock.
            drop(pool);
            self.wake.notify_one();
        }
    }

    /// Spawns another worker if possible. If not, the next probe has to wait for a free worker.
    fn grow(self: &Arc<Prober>, pool: &mut PoolState, now: Mono) {
        if pool.workers >= TASKS_MAX as usize || now < pool.grow_at {
            return;
        }
        if let Err(error) = self.start_worker(pool) {
            pool.grow_at = now.after(SPAWN_RETRY_DELAY);
            pool.log_error(error.to_string(), now);
        }
    }

    /// Queues a probe that was abandoned because it needed more of `resource` than was free.
    fn retry(&self, job: &Job, demand: Demand, resource: Resource) {
        let mut pool = lock(&self.pool);
        if pool.schedule.is_current(job) {
            pool.schedule.retry_with(&mut budget::ledger(), job.clone(), demand, resource);
        }
    }

    /// Records a probe that this host could not run for lack of resources. This is not a failure of
    /// the target.
    fn skip(&self, job: &Job, text: &str) {
        let mut pool = lock(&self.pool);
        let now = clock::mono();
        if pool.schedule.is_current(job) {
            pool.schedule.record_missed(job, now);
        }
        pool.log_error(format!("{text}: not probed"), now);
        self.record_events(&mut pool);
    }

    /// Handles the result of a probe.
    ///
    /// The result is discarded if the target was removed or reconfigured during the probe. The
    /// record of that change has already been written, so managers would wrongly attribute the
    /// result to the new settings.
    ///
    /// This is never inlined, because its variables would cost each waiting probe a page of stack.
    #[inline(never)]
    pub fn handle_result(&self, job: &Job, mut sample: Sample) {
        let mut pool = lock(&self.pool);
        pool.late.add(sample.late_us);
        if pool.schedule.is_current(job) {
            let now = clock::mono();
            if sample.is_unresolved() {
                pool.unresolved.insert(job.target.name.clone());
            } else {
                pool.unresolved.remove(&job.target.name);
            }
            record_connect_outcome(&mut pool, job, &mut sample, now);
            pool.schedule.finish(job, Outcome::of(&sample), now);
            if !self.heartbeats.is_provisional(&job.target) {
                self.record_or_defer(&mut pool, job, sample, now);
            }
            self.update_staleness(&mut pool, &job.target.name, &job.target.address);
        }
        self.record_events(&mut pool);
        self.save_pending(pool);
    }

    /// Retries the DNS lookups that have failed, and records which targets still rely on cached
    /// addresses.
    ///
    /// Probes retry their own lookups too, but that is too slow for a rarely probed target. It
    /// would take minutes to notice that its lookups keep failing, or that they work again.
    pub fn recheck_names(&self) {
        let mut pool = lock(&self.pool);
        for (target, address) in std::mem::take(&mut pool.unconfirmed) {
            self.resolver.retry_failed_lookup(&address);
            self.update_staleness(&mut pool, &target, &address);
            if self.resolver.is_broken(&address) {
                pool.unresolved.insert(target);
            }
        }
        self.use_late_answers(&mut pool);
    }

    /// Brings forward the probes of targets whose names were answered too late for their last one.
    fn use_late_answers(&self, pool: &mut PoolState) {
        if pool.unresolved.is_empty() {
            return;
        }
        let unresolved = std::mem::take(&mut pool.unresolved);
        let mut answered = Vec::new();
        for (slot, target) in pool.schedule.targets().enumerate() {
            let Some(target) = target.filter(|target| unresolved.contains(&target.name)) else {
                continue;
            };
            if self.resolver.is_answered(&target.address) {
                self.recorder.clear_unresolved(&target.name);
                answered.push(slot);
            } else {
                pool.unresolved.insert(target.name.clone());
            }
        }
        for slot in answered {
            pool.schedule.bring_forward(slot, clock::mono());
            self.wake.notify_one();
        }
    }

    /// Records whether probes of `target` are falling back to cached addresses because its DNS
    /// lookups fail.
    fn update_staleness(&self, pool: &mut PoolState, target: &Name, address: &HostPort) {
        if address.literal().is_some() {
            return;
        }
        // Ignore DNS failures during a network outage, which is reported separately. Otherwise they
        // would trigger a second alert when the outage ends. An unconfirmed outage only excuses
        // failures that have not been reported yet.
        let is_excused = pool.path.summary().findings.down_since().is_some()
            || (pool.path.may_be_offline() && self.resolver.stale_since(address).is_none());
        if is_excused {
            self.resolver.disregard_failures(address);
        }
        let mut stale_since = self.resolver.stale_since(address);
        if self.resolver.is_suspect(address) {
            // The name server responds, so the target is about to get the blame instead.
            self.recorder.clear_unresolved(target);
            stale_since = None;
        }
        self.recorder.set_stale(target, stale_since);
        if stale_since.is_some() || self.resolver.is_unconfirmed(address) {
            pool.unconfirmed.insert(target.clone(), address.clone());
        }
    }

    /// Records the schedule's pending events, such as added or removed targets and skipped probes.
    fn record_events(&self, pool: &mut PoolState) {
        while let Some(event) = pool.schedule.next_event() {
            if let Body::Skip { count, why, .. } = event {
                pool.skipped += count;
                if let (SkipReason::Host, Some(resource)) = (why, pool.schedule.shortage()) {
                    pool.log_error(format!("probes are being skipped: {resource}"), clock::mono());
                }
            }
            self.recorder.record_event(clock::wall(), &event);
        }
    }
}

#[cfg(test)]
mod tests;

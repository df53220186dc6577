//! Named threads, thread pools and serial job queues.
//!
//! Under a simulated clock no thread is started, and the test drives the work itself.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use crate::base::error::{Context, Result};

/// How long an idle pool thread waits for a job before it exits.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// The default stack size, for threads that are not spawned in large numbers.
///
/// Only the pages that are touched use memory. The system resolver keeps its buffers on the stack,
/// and parsing maximally nested JSON needs over 64 KiB in a debug build.
pub const STACK_BYTES: usize = 256 * 1024;
/// The stack size for threads that may be numerous or have little to do. It is enough for a probe.
/// A smaller stack would save no memory, because only the pages that are touched use any.
pub const SMALL_STACK_BYTES: usize = 64 * 1024;
/// Maximum number of jobs queued in a [`SerialQueue`]. Submitting more blocks the caller.
const QUEUED_JOBS_MAX: usize = 1_000;

/// A handle to a thread. Dropping it detaches the thread.
#[derive(Debug)]
pub struct Thread(Option<JoinHandle<()>>);

impl Thread {
    /// Waits for the thread to finish. If the thread panicked without aborting the process, this
    /// panics too.
    pub fn join(self) {
        if let Some(handle) = self.0 {
            handle.join().expect("joined thread panicked");
        }
    }
}

/// Spawns a named thread. An error includes the thread's name.
pub fn start(
    name: &str,
    stack_bytes: usize,
    work: impl FnOnce() + Send + 'static,
) -> Result<Thread> {
    start_job(name, stack_bytes, Box::new(work))
}

/// Spawns a thread for a boxed closure. This is the non-generic part of [`start`], so that std's
/// large spawning code is compiled only once.
fn start_job(name: &str, stack_bytes: usize, work: Task) -> Result<Thread> {
    #[cfg(test)]
    if crate::sys::clock::simulated::is_on() {
        return Ok(Thread(None));
    }
    // Unoptimized code keeps every temporary on the stack, so debug builds need a stack that is
    // several times larger.
    let stack_bytes = if cfg!(debug_assertions) { 4 * stack_bytes } else { stack_bytes };
    let builder = Builder::new().name(name.to_string()).stack_size(stack_bytes);
    let handle = builder.spawn(work).context(|| format!("start the thread {name}"))?;
    Ok(Thread(Some(handle)))
}

/// Locks a mutex. Poisoning needs no handling, because a panic aborts the process.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("mutex poisoned")
}

/// A job for a [`Pool`] or [`SerialQueue`].
pub type Task = Box<dyn FnOnce() + Send>;

/// A thread pool that grows on demand, up to `max` threads, and shrinks when threads are idle.
///
/// Waking a thread is much cheaper than spawning one. Jobs are queued while all threads are busy.
pub struct Pool {
    name: &'static str,
    stack_bytes: usize,
    max: usize,
    state: Mutex<PoolState>,
    /// Signalled when a job is queued.
    job_queued: Condvar,
    /// Signalled when a job finishes.
    job_finished: Condvar,
}

#[derive(Default)]
struct PoolState {
    jobs: VecDeque<Task>,
    /// The number of jobs that are queued or running.
    unfinished: usize,
    threads: usize,
    idle: usize,
}

impl Pool {
    pub fn new(name: &'static str, stack_bytes: usize, max: usize) -> Arc<Pool> {
        Arc::new(Pool {
            name,
            stack_bytes,
            max,
            state: Mutex::default(),
            job_queued: Condvar::new(),
            job_finished: Condvar::new(),
        })
    }

    /// Queues a job to run as soon as a thread is free.
    ///
    /// # Errors
    ///
    /// Fails if the pool has no threads and cannot spawn one. The job is then dropped.
    pub fn run(self: &Arc<Pool>, job: impl FnOnce() + Send + 'static) -> io::Result<()> {
        self.run_job(Box::new(job))
    }

    /// Queues a job, and spawns a thread if too few are idle and the limit allows it. This is the
    /// non-generic part of `run`.
    fn run_job(self: &Arc<Pool>, job: Task) -> io::Result<()> {
        let mut state = lock(&self.state);
        state.jobs.push_back(job);
        state.unfinished += 1;
        if state.idle < state.jobs.len() && state.threads < self.max {
            let pool = Arc::clone(self);
            match start(self.name, self.stack_bytes, move || pool.run_worker()) {
                Ok(_) => state.threads += 1,
                Err(error) if state.threads == 0 => {
                    state.jobs.pop_back();
                    state.unfinished -= 1;
                    return Err(io::Error::other(error));
                }
                // Ignore the failure to spawn a thread, because an existing one will run the job.
                Err(_) => {}
            }
        }
        drop(state);
        self.job_queued.notify_one();
        Ok(())
    }

    /// Removes the queued jobs, so that a simulation can run them itself.
    #[cfg(test)]
    pub fn take_jobs(&self) -> Vec<Task> {
        let mut state = lock(&self.state);
        state.unfinished = 0;
        state.threads = 0;
        state.jobs.drain(..).collect()
    }

    #[cfg(test)]
    pub fn has_jobs(&self) -> bool {
        !lock(&self.state).jobs.is_empty()
    }

    /// Blocks until fewer than `max` jobs are queued or running.
    pub fn wait_for_capacity(&self) {
        let is_full = |s: &mut PoolState| s.unfinished >= self.max;
        drop(self.job_finished.wait_while(lock(&self.state), is_full).expect("mutex poisoned"));
    }

    /// Runs queued jobs on the calling thread, and returns once it has been idle for `IDLE_MAX`.
    fn run_worker(&self) {
        let mut state = lock(&self.state);
        loop {
            if let Some(job) = state.jobs.pop_front() {
                drop(state);
                job();
                state = lock(&self.state);
                state.unfinished -= 1;
                self.job_finished.notify_all();
                continue;
            }
            state.idle += 1;
            let waited =
                self.job_queued.wait_timeout_while(state, IDLE_MAX, |state| state.jobs.is_empty());
            state = waited.expect("mutex poisoned").0;
            state.idle -= 1;
            if state.jobs.is_empty() {
                state.threads -= 1;
                return;
            }
        }
    }
}

/// A queue of jobs that run one at a time, in order, on the threads of a [`Pool`].
pub struct SerialQueue {
    pool: Arc<Pool>,
    state: Mutex<LaneState>,
    /// Signalled when a job is dequeued or the queue becomes idle.
    progress: Condvar,
}

#[derive(Default)]
struct LaneState {
    jobs: VecDeque<Task>,
    /// Whether a pool thread has been assigned to drain the queue.
    is_running: bool,
}

impl SerialQueue {
    pub fn new(pool: &Arc<Pool>) -> Arc<SerialQueue> {
        Arc::new(SerialQueue {
            pool: Arc::clone(pool),
            state: Mutex::default(),
            progress: Condvar::new(),
        })
    }

    /// Queues a job to run after all earlier ones. Blocks while the queue is full.
    ///
    /// # Errors
    ///
    /// Fails if [`Pool::run`] does. All queued jobs are then dropped.
    pub fn run(self: &Arc<SerialQueue>, job: impl FnOnce() + Send + 'static) -> io::Result<()> {
        #[cfg(test)]
        if crate::sys::clock::simulated::is_on() {
            job();
            return Ok(());
        }
        let is_full = |state: &mut LaneState| state.jobs.len() >= QUEUED_JOBS_MAX;
        let mut state =
            self.progress.wait_while(lock(&self.state), is_full).expect("mutex poisoned");
        state.jobs.push_back(Box::new(job));
        if state.is_running {
            return Ok(());
        }
        state.is_running = true;
        drop(state);

        let queue = Arc::clone(self);
        let submitted = self.pool.run(move || {
            while let Some(job) = queue.next_job() {
                job();
            }
        });
        if submitted.is_err() {
            *lock(&self.state) = LaneState::default();
        }
        submitted
    }

    /// Blocks until all queued jobs have finished.
    #[cfg(test)]
    pub fn wait(&self) {
        drop(
            self.progress
                .wait_while(lock(&self.state), |state| state.is_running)
                .expect("mutex poisoned"),
        );
    }

    /// Dequeues the next job, or marks the queue as idle if there is none.
    fn next_job(&self) -> Option<Task> {
        let mut state = lock(&self.state);
        let next = state.jobs.pop_front();
        state.is_running = next.is_some();
        self.progress.notify_all();
        next
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;

    use super::*;

    #[test]
    fn idle_threads_are_reused() {
        let pool = Pool::new("test", 64 * 1024, 10);
        let (sender, ids) = mpsc::channel();
        let run_one = || {
            let sender = sender.clone();
            pool.run(move || sender.send(thread::current().id()).unwrap()).unwrap();
            let id = ids.recv().unwrap();
            while lock(&pool.state).idle == 0 {
                thread::yield_now();
            }
            id
        };
        let first = run_one();
        assert_eq!([run_one(), run_one()], [first; 2]);
    }

    #[test]
    fn jobs_of_a_lane_are_done_in_order_beside_those_of_others() {
        let pool = Pool::new("test", 64 * 1024, 10);
        let (done, lanes) =
            (Arc::new(Mutex::new(Vec::new())), [0; 2].map(|_| SerialQueue::new(&pool)));
        let (release, released) = mpsc::channel::<()>();
        lanes[0].run(move || released.recv().unwrap()).unwrap();
        for n in 0..200 {
            let done = Arc::clone(&done);
            lanes[n % 2].run(move || done.lock().unwrap().push(n)).unwrap();
        }
        lanes[1].wait();
        release.send(()).unwrap();
        lanes[0].wait();
        let expected = (1..200).step_by(2).chain((0..200).step_by(2));
        assert_eq!(*done.lock().unwrap(), expected.collect::<Vec<_>>());
    }

    #[test]
    fn jobs_wait_while_all_threads_are_busy() {
        let pool = Pool::new("test", 64 * 1024, 2);
        let (sender, finished) = mpsc::channel();
        let (release, released) = mpsc::channel::<()>();
        let released = Arc::new(Mutex::new(released));
        for n in 0..4 {
            let (sender, released) = (sender.clone(), Arc::clone(&released));
            let job = move || {
                released.lock().unwrap().recv().unwrap();
                sender.send(n).unwrap();
            };
            pool.run(job).unwrap();
        }
        assert_eq!(lock(&pool.state).threads, 2);
        assert!(finished.try_recv().is_err());
        (0..4).for_each(|_| release.send(()).unwrap());
        let mut done: Vec<i32> = finished.iter().take(4).collect();
        done.sort_unstable();
        assert_eq!(done, [0, 1, 2, 3]);
        pool.wait_for_capacity();
    }
}

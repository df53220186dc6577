//! Starting threads: each has a name and a stack of the size it needs. In simulated time
//! none is started; the test does their work itself.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use crate::error::{Context, Result};

/// How long a thread of a pool is kept without work.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// The stack of a thread that is one of few: only what is touched costs memory. The system's resolver keeps its
/// buffers there, and JSON nested as deep as the reader allows takes over 64 KiB without optimisation.
pub const STACK_BYTES: usize = 256 * 1024;
/// Whoever gives a lane more jobs has to wait.
const LANE_JOBS_MAX: usize = 1_000;

/// A thread that was started. Dropping it lets it run on by itself.
#[derive(Debug)]
pub struct Thread(Option<JoinHandle<()>>);

impl Thread {
    /// Waits for its end. A panic of its own ends the process before that, or is passed on.
    pub fn join(self) {
        if let Some(handle) = self.0 {
            handle.join().expect("a thread does not panic");
        }
    }
}

/// Starts a thread. Errors: `start the thread link-attic: resource temporarily unavailable`.
pub fn start(
    name: &str,
    stack_bytes: usize,
    work: impl FnOnce() + Send + 'static,
) -> Result<Thread> {
    start_job(name, stack_bytes, Box::new(work))
}

/// The same for all kinds of work: std's code for this is long, and would be there once for each.
fn start_job(name: &str, stack_bytes: usize, work: Task) -> Result<Thread> {
    #[cfg(test)]
    if crate::clock::simulated::is_on() {
        return Ok(Thread(None));
    }
    let builder = Builder::new().name(name.to_string()).stack_size(stack_bytes);
    let handle = builder.spawn(work).context(|| format!("start the thread {name}"))?;
    Ok(Thread(Some(handle)))
}

/// Locks a mutex for as long as the guard is there. A thread that panics ends the process, so nobody finds
/// what it had locked.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no thread panics")
}

/// What a thread of a pool does.
pub type Task = Box<dyn FnOnce() + Send>;

/// Threads that wait for work: waking one costs far less than starting one. There are as many
/// as there were jobs at once lately, and never more than `max`; other jobs wait their turn.
pub struct Pool {
    name: &'static str,
    stack_bytes: usize,
    max: usize,
    state: Mutex<Tasks>,
    /// There is a job.
    work: Condvar,
    /// A job is done.
    room: Condvar,
}

#[derive(Default)]
struct Tasks {
    jobs: VecDeque<Task>,
    /// Jobs that wait or are being done.
    open: usize,
    threads: usize,
    idle: usize,
}

impl Pool {
    pub fn new(name: &'static str, stack_bytes: usize, max: usize) -> Arc<Pool> {
        let (state, work, room) = (Mutex::default(), Condvar::new(), Condvar::new());
        Arc::new(Pool { name, stack_bytes, max, state, work, room })
    }

    /// Has a thread do this as soon as one is free.
    pub fn run(self: &Arc<Pool>, job: impl FnOnce() + Send + 'static) -> io::Result<()> {
        self.run_job(Box::new(job))
    }

    fn run_job(self: &Arc<Pool>, job: Task) -> io::Result<()> {
        let mut state = lock(&self.state);
        state.jobs.push_back(job);
        state.open += 1;
        if state.idle < state.jobs.len() && state.threads < self.max {
            let pool = Arc::clone(self);
            match start(self.name, self.stack_bytes, move || pool.serve()) {
                Ok(_) => state.threads += 1,
                Err(error) if state.threads == 0 => {
                    state.jobs.pop_back();
                    state.open -= 1;
                    return Err(io::Error::other(error));
                }
                Err(_) => {}
            }
        }
        drop(state);
        self.work.notify_one();
        Ok(())
    }

    /// Takes the jobs, to do them in simulated time.
    #[cfg(test)]
    pub fn take_jobs(&self) -> Vec<Task> {
        let mut state = lock(&self.state);
        (state.open, state.threads) = (0, 0);
        state.jobs.drain(..).collect()
    }

    #[cfg(test)]
    pub fn has_jobs(&self) -> bool {
        !lock(&self.state).jobs.is_empty()
    }

    /// Blocks while there are as many jobs as there may be threads.
    pub fn wait_for_room(&self) {
        let is_full = |s: &mut Tasks| s.open >= self.max;
        drop(self.room.wait_while(lock(&self.state), is_full).expect("thread pool"));
    }

    fn serve(&self) {
        let mut state = lock(&self.state);
        loop {
            if let Some(job) = state.jobs.pop_front() {
                drop(state);
                job();
                state = lock(&self.state);
                state.open -= 1;
                self.room.notify_all();
                continue;
            }
            state.idle += 1;
            let is_idle = |s: &mut Tasks| s.jobs.is_empty();
            let waited = self.work.wait_timeout_while(state, IDLE_MAX, is_idle);
            state = waited.expect("thread pool").0;
            state.idle -= 1;
            if state.jobs.is_empty() {
                state.threads -= 1;
                return;
            }
        }
    }
}

/// Jobs that threads of a pool do one after the other.
pub struct Lane {
    pool: Arc<Pool>,
    /// Those that wait, and whether one is being done.
    jobs: Mutex<(VecDeque<Task>, bool)>,
    done: Condvar,
}

impl Lane {
    pub fn new(pool: &Arc<Pool>) -> Arc<Lane> {
        let (pool, jobs, done) = (Arc::clone(pool), Mutex::default(), Condvar::new());
        Arc::new(Lane { pool, jobs, done })
    }

    /// Has this done after everything before.
    ///
    /// # Errors
    /// As [`Pool::run`]. Then nothing that waits is done.
    pub fn run(self: &Arc<Lane>, job: impl FnOnce() + Send + 'static) -> io::Result<()> {
        #[cfg(test)]
        if crate::clock::simulated::is_on() {
            job();
            return Ok(());
        }
        let is_full = |jobs: &mut (VecDeque<Task>, bool)| jobs.0.len() >= LANE_JOBS_MAX;
        let mut jobs = self.done.wait_while(lock(&self.jobs), is_full).expect("lane");
        jobs.0.push_back(Box::new(job));
        if std::mem::replace(&mut jobs.1, true) {
            return Ok(());
        }
        drop(jobs);
        let lane = Arc::clone(self);
        let work = move || {
            while let Some(job) = lane.next() {
                job();
            }
        };
        let begun = self.pool.run(work);
        begun.inspect_err(|_| *lock(&self.jobs) = Default::default())
    }

    /// Waits until everything is done.
    #[cfg(test)]
    pub fn wait(&self) {
        drop(self.done.wait_while(lock(&self.jobs), |jobs| jobs.1).expect("lane"));
    }

    fn next(&self) -> Option<Task> {
        let mut jobs = lock(&self.jobs);
        let next = jobs.0.pop_front();
        jobs.1 = next.is_some();
        self.done.notify_all();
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
        let (done, lanes) = (Arc::new(Mutex::new(Vec::new())), [0; 2].map(|_| Lane::new(&pool)));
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
        pool.wait_for_room();
    }
}

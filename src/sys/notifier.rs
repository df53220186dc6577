//! Wakes threads that are waiting for a change, without lost wakeups.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Condvar, Mutex};

use crate::model::Mono;
use crate::sys::clock;
use crate::sys::threads::lock;

/// A condition variable with a generation counter.
///
/// A waiter passes in the last generation that it saw, so it cannot miss a notification that
/// arrives before it starts to wait.
#[derive(Debug, Default)]
pub struct Notifier {
    counter: AtomicUsize,
    /// The number of waiting threads. Without any, a notification needs no system call.
    waiters: Mutex<usize>,
    changed: Condvar,
}

impl Notifier {
    /// Wakes all waiting threads.
    pub fn notify(&self) {
        self.counter.fetch_add(1, Ordering::SeqCst);
        // A thread that isn't counted yet reads the counter after it has taken this lock.
        if *lock(&self.waiters) > 0 {
            self.changed.notify_all();
        }
    }

    /// Returns the current generation. Read it before checking for changes, and then pass it to
    /// [`Notifier::wait`].
    pub fn generation(&self) -> u64 {
        self.counter.load(Ordering::SeqCst) as u64
    }

    /// Blocks until the generation counter differs from `seen`, or until `deadline`. Every
    /// notification advances the counter.
    pub fn wait(&self, seen: u64, deadline: Mono) {
        let mut waiters = lock(&self.waiters);
        *waiters += 1;
        let timeout = deadline.since(clock::mono());
        let woken =
            self.changed.wait_timeout_while(waiters, timeout, |_| self.generation() == seen);
        *woken.expect("mutex poisoned").0 -= 1;
    }
}

//! Wakes threads that are waiting for a change, without lost wakeups.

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
    counter: Mutex<u64>,
    changed: Condvar,
}

impl Notifier {
    /// Wakes all waiting threads.
    pub fn notify(&self) {
        *lock(&self.counter) += 1;
        self.changed.notify_all();
    }

    /// Returns the current generation. Read it before checking for changes, and then pass it to
    /// [`Notifier::wait`].
    pub fn generation(&self) -> u64 {
        *lock(&self.counter)
    }

    /// Blocks until the generation counter differs from `seen`, or until `deadline`. Every
    /// notification advances the counter.
    pub fn wait(&self, seen: u64, deadline: Mono) {
        let counter = lock(&self.counter);
        let timeout = deadline.since(clock::mono());
        let woken = self.changed.wait_timeout_while(counter, timeout, |counter| *counter == seen);
        drop(woken.expect("mutex poisoned"));
    }
}

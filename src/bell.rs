//! A bell wakes threads that wait for a change, without missing one: a thread says which ring it has
//! seen last.

use std::sync::{Condvar, Mutex};

use crate::clock;
use crate::model::Mono;

/// Counts rings; see the module text.
#[derive(Debug, Default)]
pub struct Bell {
    rings: Mutex<u64>,
    rung: Condvar,
}

impl Bell {
    /// Wakes all waiting threads.
    pub fn ring(&self) {
        *self.rings.lock().expect("bell") += 1;
        self.rung.notify_all();
    }

    /// The number of rings so far. Read it before looking for changes, then pass it to [`Bell::wait`].
    pub fn heard(&self) -> u64 {
        *self.rings.lock().expect("bell")
    }

    /// Waits until there were more than `heard` rings, or until `deadline`.
    pub fn wait(&self, heard: u64, deadline: Mono) {
        let rings = self.rings.lock().expect("bell");
        let left = deadline.since(clock::mono());
        drop(self.rung.wait_timeout_while(rings, left, |rings| *rings == heard).expect("bell"));
    }
}

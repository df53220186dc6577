//! Clocks, sleeping and non-cryptographic random numbers.
//!
//! No other module accesses these directly; other logic takes the time as an argument. Tests can
//! replace all three with a per-thread simulation.

pub(crate) mod steady;

use std::hash::{BuildHasher, RandomState};
use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::model::{Mono, Wall, micros, millis};

/// Returns the monotonic time since the first call in this process.
pub fn mono() -> Mono {
    #[cfg(test)]
    if let Some(time) = simulated::mono() {
        return time;
    }
    static START: OnceLock<Instant> = OnceLock::new();
    Mono(micros(START.get_or_init(Instant::now).elapsed()))
}

/// Returns the wall-clock time, or 0 if the host's clock is set before 1970.
pub fn wall() -> Wall {
    #[cfg(test)]
    if let Some(time) = simulated::wall() {
        return time;
    }
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Wall(millis(since))
}

pub fn sleep(d: Duration) {
    #[cfg(test)]
    assert!(!simulated::is_on(), "nothing sleeps in simulated time");
    std::thread::sleep(d);
}

/// Returns 64 random bits for IDs and jitter.
///
/// They come from std's randomly seeded hasher, which is good enough for uniqueness but must not be
/// used for secrets.
pub(crate) fn random() -> u64 {
    #[cfg(test)]
    if let Some(number) = simulated::random() {
        return number;
    }
    RandomState::new().hash_one(0u8)
}

#[cfg(test)]
#[path = "../../sim/fakes/clock.rs"]
pub(crate) mod simulated;

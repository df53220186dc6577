//! A per-thread simulated clock and random number generator for tests.
//!
//! Time advances only when the test sets it, and random numbers depend only on the seed, so a run
//! is reproducible.

use std::cell::RefCell;

use crate::model::{Mono, Wall};

/// The clocks, random number generator and log of one thread.
#[derive(Debug, Clone, Default)]
struct Clock {
    mono: Mono,
    /// The current host's wall time at monotonic time 0, in milliseconds since the Unix epoch.
    wall_at_zero: i64,
    /// The current host's boot count and last boot time.
    boot: (u64, Mono),
    dice: SeededRng,
    /// The lines logged since the last call of [`logged`].
    log: Vec<String>,
}

/// Pseudo-random numbers (SplitMix64, Steele, Lea and Flood 2014).
#[derive(Debug, Clone, Default)]
pub struct SeededRng(u64);

impl SeededRng {
    /// Creates a generator whose output is determined by the seed.
    pub fn new(seed: u64) -> SeededRng {
        SeededRng(seed)
    }

    /// 64 random bits.
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Returns a number below `bound`, which must be nonzero.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.next_u64() % bound
    }

    /// True with a chance of one in `times`.
    pub fn once_in(&mut self, times: u64) -> bool {
        self.below(times) == 0
    }

    /// Returns a random element.
    pub fn one_of<'a, T>(&mut self, of: &'a [T]) -> &'a T {
        &of[self.below(of.len() as u64) as usize]
    }
}

thread_local! {
    static CLOCK: RefCell<Option<Clock>> = const { RefCell::new(None) };
}

/// The thread's clock is simulated until this is dropped.
#[derive(Debug)]
pub struct Simulated(());

impl Drop for Simulated {
    fn drop(&mut self) {
        CLOCK.with(|clock| *clock.borrow_mut() = None);
    }
}

fn with<T>(what: impl FnOnce(&mut Clock) -> T) -> Option<T> {
    CLOCK.with(|clock| clock.borrow_mut().as_mut().map(what))
}

/// Gives this thread a simulated clock, which stands still until it is set.
pub fn start(seed: u64) -> Simulated {
    let clock = Clock { dice: SeededRng::new(seed), ..Clock::default() };
    CLOCK.with(|cell| *cell.borrow_mut() = Some(clock));
    Simulated(())
}

/// The thread uses the real clock until this is dropped.
#[derive(Debug)]
pub struct Suspended(Option<Clock>);

impl Drop for Suspended {
    fn drop(&mut self) {
        CLOCK.set(self.0.take());
    }
}

/// Sets this thread's simulated clock aside, if it has one, for a wait on another process.
pub fn suspend() -> Suspended {
    Suspended(CLOCK.take())
}

/// Sets the time.
pub fn set_mono(time: Mono) {
    with(|clock| clock.mono = time);
}

/// Sets the wall time at monotonic time 0, in milliseconds since the Unix epoch.
pub fn set_wall_at_zero(ms: i64) {
    with(|clock| clock.wall_at_zero = ms);
}

/// Sets the current host's boot count and last boot time.
pub fn set_boot(boot: (u64, Mono)) {
    with(|clock| clock.boot = boot);
}

/// Returns the current host's boot ID.
pub fn boot_id() -> Option<String> {
    with(|clock| format!("boot-{}", clock.boot.0))
}

/// Returns the current host's uptime in milliseconds.
pub fn up_ms() -> Option<u64> {
    with(|clock| (clock.mono.0 - clock.boot.1.0) / 1000)
}

/// Whether this thread has a simulated clock.
pub fn is_on() -> bool {
    with(|_| ()).is_some()
}

pub(super) fn mono() -> Option<Mono> {
    with(|clock| clock.mono)
}

pub(super) fn wall() -> Option<Wall> {
    with(|clock| {
        let ms = clock.wall_at_zero + i64::try_from(clock.mono.0 / 1000).expect("a short run");
        Wall(u64::try_from(ms).unwrap_or(0))
    })
}

pub(super) fn random() -> Option<u64> {
    with(|clock| clock.dice.next_u64())
}

/// Adds a line to the simulated log. Returns false if this thread has none.
pub fn log(line: &str) -> bool {
    with(|clock| clock.log.push(line.to_string())).is_some()
}

/// The lines logged since the last call.
pub fn logged() -> Vec<String> {
    with(|clock| std::mem::take(&mut clock.log)).unwrap_or_default()
}

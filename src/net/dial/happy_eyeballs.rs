//! Connects to whichever of several addresses accepts first ("Happy Eyeballs", RFC 8305).
//!
//! The attempts start one after another, but an attempt does not wait for the previous one to
//! fail. Each runs on its own thread until the common deadline.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Condvar, LazyLock, Mutex};
use std::time::Duration;

use super::errors::ErrorClass;
use crate::model::Mono;
use crate::sys::clock;
use crate::sys::threads::{Pool, lock};

/// The delay between starting two connection attempts ("Connection Attempt Delay" in RFC 8305). It
/// is shortened if necessary, so that the attempt on the last address still gets half of the
/// available time.
pub const HEAD_START: Duration = Duration::from_millis(250);
/// An unresponsive address is reported as slow if it delays the connection by at least this long.
const REPORTED_DELAY_MIN: Duration = Duration::from_millis(50);
/// The maximum number of concurrent connection attempts in the whole process. It equals the maximum
/// number of concurrent probes.
const THREADS_MAX: usize = 8192;
const STACK_BYTES: usize = 64 * 1024;

static POOL: LazyLock<Arc<Pool>> = LazyLock::new(|| Pool::new("connect", STACK_BYTES, THREADS_MAX));

/// A function that connects to an address within a timeout.
pub type Connect = fn(&SocketAddr, Duration) -> io::Result<TcpStream>;
/// A function that closes a connection that is no longer needed because another address was chosen.
/// The `Duration` is how long the connection took to establish.
pub type CloseSurplus = fn(TcpStream, SocketAddr, Duration);

/// A finished connection attempt.
#[derive(Debug)]
pub struct Attempt {
    pub addr: SocketAddr,
    pub took: Duration,
    pub result: io::Result<TcpStream>,
}

impl Attempt {
    /// Returns the failed attempt that is reported when no thread can be spawned to connect to
    /// `addr`.
    fn without_thread(addr: SocketAddr) -> Attempt {
        Attempt { addr, took: Duration::ZERO, result: Err(io::ErrorKind::OutOfMemory.into()) }
    }
}

/// The result of [`race`].
#[derive(Debug)]
pub struct RaceOutcome {
    /// The first successful attempt, or else the most informative failure.
    pub attempt: Attempt,
    /// The number of attempts that were started.
    pub tries: u32,
    /// A slow address that was tried before the one that connected, and the delay that it caused.
    pub slow: Option<(SocketAddr, Duration)>,
}

#[derive(Default)]
struct Race {
    state: Mutex<RaceState>,
    attempt_finished: Condvar,
}

#[derive(Default)]
struct RaceState {
    finished: Vec<Attempt>,
    /// Whether any attempt has been started on a thread.
    has_started: bool,
    is_over: bool,
}

impl Race {
    /// Starts connecting to `addr` on a thread of the pool. If no thread can be started, the
    /// attempt is recorded as having failed for lack of resources.
    fn start_attempt(
        self: &Arc<Race>,
        addr: SocketAddr,
        deadline: Mono,
        connect: Connect,
        close_surplus: CloseSurplus,
    ) {
        let race = Arc::clone(self);
        let started = POOL.run(move || {
            lock(&race.state).has_started = true;
            let start = clock::mono();
            let remaining = deadline.since(start);
            let result = if remaining.is_zero() {
                Err(io::ErrorKind::TimedOut.into())
            } else {
                connect(&addr, remaining)
            };
            let took = clock::mono().since(start);
            race.finish_attempt(Attempt { addr, took, result }, close_surplus);
        });
        if started.is_err() {
            self.finish_attempt(Attempt::without_thread(addr), close_surplus);
        }
    }

    fn finish_attempt(&self, attempt: Attempt, close_surplus: CloseSurplus) {
        let mut state = lock(&self.state);
        if !state.is_over {
            state.finished.push(attempt);
            self.attempt_finished.notify_one();
        } else if let Ok(stream) = attempt.result {
            drop(state);
            close_surplus(stream, attempt.addr, attempt.took);
        }
    }
}

/// Connects to one of `addrs`, which must not be empty, before `deadline`.
///
/// Connections that are not chosen are passed to `close_surplus`, possibly on another thread after
/// this function has returned.
pub fn race(
    addrs: &[SocketAddr],
    deadline: Mono,
    connect: Connect,
    close_surplus: CloseSurplus,
) -> RaceOutcome {
    let race = Arc::new(Race::default());
    let start = clock::mono();
    let head_start = HEAD_START.min(deadline.since(start) / (2 * addrs.len() as u32));
    let mut started = 0;
    let mut next_start = start;

    let mut state = lock(&race.state);
    loop {
        let now = clock::mono();
        let has_winner = state.finished.iter().any(|attempt| attempt.result.is_ok());
        if has_winner || state.finished.len() == addrs.len() || now >= deadline {
            state.is_over = true;
            let mut finished = std::mem::take(&mut state.finished);
            // No attempt ever ran, so report a local failure instead of a timeout of the target.
            if !state.has_started && finished.is_empty() {
                finished.push(Attempt::without_thread(addrs[0]));
            }
            drop(state);
            return choose_outcome(&addrs[..started], finished, now.since(start), close_surplus);
        }

        let has_more = started < addrs.len();
        let all_failed = state.finished.len() == started;
        if has_more && (all_failed || now >= next_start) {
            next_start = now.after(head_start);
            drop(state);
            race.start_attempt(addrs[started], deadline, connect, close_surplus);
            started += 1;
            state = lock(&race.state);
            continue;
        }

        let wake_at = if has_more { next_start.min(deadline) } else { deadline };
        let woken = race.attempt_finished.wait_timeout(state, wake_at.since(now));
        state = woken.expect("no thread panics while it holds the lock").0;
    }
}

/// Selects the connection attempt to report, and closes the connections of all other attempts.
/// `elapsed` is the time since the first attempt started.
fn choose_outcome(
    tried: &[SocketAddr],
    mut attempts: Vec<Attempt>,
    elapsed: Duration,
    close_surplus: CloseSurplus,
) -> RaceOutcome {
    // Record the attempts that are still running as timed out.
    for addr in tried {
        if attempts.iter().all(|attempt| attempt.addr != *addr) {
            let result = Err(io::ErrorKind::TimedOut.into());
            attempts.push(Attempt { addr: *addr, took: elapsed, result });
        }
    }
    // Sort the attempts in the order in which their addresses were tried, so that ties go to the
    // earlier address.
    attempts.sort_by_key(|attempt| tried.iter().position(|addr| *addr == attempt.addr));
    let slowest = attempts.iter().rev().max_by_key(|attempt| attempt.took);
    let slowest_addr = slowest.map(|attempt| attempt.addr);

    // Prefer a success, and then the most informative error. `rev` makes `max_by_key` return the
    // first of several equal attempts.
    let best = (0..attempts.len()).rev().max_by_key(|index| {
        let result = &attempts[*index].result;
        (result.is_ok(), result.as_ref().err().map(ErrorClass::of))
    });
    let attempt = attempts.swap_remove(best.expect("a race has at least one attempt"));

    let delay = elapsed.saturating_sub(attempt.took);
    let was_delayed = attempt.result.is_ok() && delay >= REPORTED_DELAY_MIN;
    let slow = match slowest_addr {
        Some(addr) if was_delayed && addr != attempt.addr => Some((addr, delay)),
        _ => None,
    };

    for surplus in attempts {
        if let Ok(stream) = surplus.result {
            close_surplus(stream, surplus.addr, surplus.took);
        }
    }
    RaceOutcome { attempt, tries: tried.len() as u32, slow }
}

#[cfg(test)]
mod tests;

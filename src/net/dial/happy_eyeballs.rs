//! Connects to whichever of several addresses accepts first ("Happy Eyeballs", RFC 8305).
//!
//! The attempts start one after another, but an attempt does not wait for the previous one to
//! fail. Each runs on its own thread until the common deadline.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Condvar, LazyLock, Mutex};
use std::time::Duration;

use super::errors::ErrorClass;
use crate::base::sort::CompactSort;
use crate::model::Mono;
use crate::model::budget::TASKS_MAX;
use crate::net::stream::time_left;
use crate::sys::clock;
use crate::sys::threads::{Pool, SMALL_STACK_BYTES, lock};

/// The delay between starting two connection attempts ("Connection Attempt Delay" in RFC 8305). It
/// is shortened if necessary, so that the attempt on the last address still gets half of the
/// available time.
pub const HEAD_START: Duration = Duration::from_millis(250);
/// An unresponsive address is reported as slow if it delays the connection by at least this long.
const REPORTED_DELAY_MIN: Duration = Duration::from_millis(50);

/// The threads of the connection attempts. Probes have paid for theirs from the budget.
static POOL: LazyLock<Arc<Pool>> =
    LazyLock::new(|| Pool::new("connect", SMALL_STACK_BYTES, TASKS_MAX as usize));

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
            let result = time_left(deadline).and_then(|remaining| connect(&addr, remaining));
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
    let head_start = head_start(deadline.since(clock::mono()), addrs.len());
    race_with(head_start, addrs, deadline, connect, close_surplus)
}

/// Returns the delay between two attempts, if `count` addresses share the `available` time.
fn head_start(available: Duration, count: usize) -> Duration {
    HEAD_START.min(available / (2 * count as u32))
}

/// Like [`race`], with the given delay between two attempts.
fn race_with(
    head_start: Duration,
    addrs: &[SocketAddr],
    deadline: Mono,
    connect: Connect,
    close_surplus: CloseSurplus,
) -> RaceOutcome {
    let race = Arc::new(Race::default());
    let start = clock::mono();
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
    attempts.compact_sort_by_key(|attempt| tried.iter().position(|addr| *addr == attempt.addr));
    let slowest = attempts.iter().rev().max_by_key(|attempt| attempt.took);
    let slowest_addr = slowest.map(|attempt| attempt.addr);

    // Prefer a success, and then the most informative error. `rev` makes `max_by_key` return the
    // first of several equal attempts.
    let best = (0..attempts.len()).rev().max_by_key(|index| {
        let result = &attempts[*index].result;
        let error = result.as_ref().err();
        // A host without IPv6 has no route to any such address, which says nothing about the target.
        let has_route = error.is_none_or(|it| it.kind() != io::ErrorKind::NetworkUnreachable);
        (result.is_ok(), has_route, error.map(ErrorClass::of))
    });
    let attempt = attempts.swap_remove(best.expect("a race has at least one attempt"));

    let delay = elapsed.saturating_sub(attempt.took);
    let was_delayed = attempt.result.is_ok() && delay >= REPORTED_DELAY_MIN;
    let slow = slowest_addr.filter(|addr| was_delayed && *addr != attempt.addr).zip(Some(delay));

    for surplus in attempts {
        if let Ok(stream) = surplus.result {
            close_surplus(stream, surplus.addr, surplus.took);
        }
    }
    RaceOutcome { attempt, tries: tried.len() as u32, slow }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::thread;

    use super::*;

    /// A timeout that does not pass during a test.
    const LONG: Duration = Duration::from_mins(1);

    static LOST: (Mutex<Vec<SocketAddr>>, Condvar) = (Mutex::new(Vec::new()), Condvar::new());
    /// Host 3 does not answer while this is locked.
    static LATE: Mutex<()> = Mutex::new(());

    /// Connects to host 1. Host 2 never answers, host 3 answers late, and host 4 refuses.
    fn connect(addr: &SocketAddr, left: Duration) -> io::Result<TcpStream> {
        match addr.ip().to_string().as_str() {
            "127.0.0.2" => {
                thread::park_timeout(left);
                return Err(io::ErrorKind::TimedOut.into());
            }
            "127.0.0.3" => drop(LATE.lock()),
            "127.0.0.4" => return Err(io::ErrorKind::ConnectionRefused.into()),
            _ => {}
        }
        TcpStream::connect_timeout(addr, left)
    }

    fn lose(_: TcpStream, addr: SocketAddr, _: Duration) {
        LOST.0.lock().unwrap().push(addr);
        LOST.1.notify_all();
    }

    fn host(number: u8, listener: &TcpListener) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, number], listener.local_addr().unwrap().port()))
    }

    #[test]
    fn the_first_answer_wins_and_later_ones_are_left_properly() {
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let gate = LATE.lock().unwrap();
        for hosts in [&[2, 4, 1][..], &[3, 1]] {
            let addrs: Vec<_> = hosts.iter().map(|number| host(*number, &listener)).collect();
            let outcome = race(&addrs, clock::mono().after(LONG), connect, lose);
            assert!(outcome.attempt.result.is_ok(), "{hosts:?}");
            assert_eq!(outcome.attempt.addr, host(1, &listener), "{hosts:?}");
            assert_eq!(outcome.tries as usize, hosts.len(), "{hosts:?}");
            assert_eq!(outcome.slow.map(|(addr, _)| addr), Some(addrs[0]), "{hosts:?}");
        }
        drop(gate);
        let late = host(3, &listener);
        let lost = LOST.0.lock().unwrap();
        let waited = LOST.1.wait_timeout_while(lost, LONG, |lost| !lost.contains(&late));
        assert!(!waited.unwrap().1.timed_out());
    }

    #[test]
    fn an_answer_within_the_head_start_ends_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        for (hosts, tries) in [([1, 2], 1), ([4, 1], 2)] {
            let addrs = hosts.map(|number| host(number, &listener));
            let outcome = race_with(LONG, &addrs, clock::mono().after(LONG), connect, lose);
            assert!(outcome.attempt.result.is_ok(), "{hosts:?}");
            assert_eq!((outcome.attempt.addr, outcome.tries), (host(1, &listener), tries));
        }
    }

    #[test]
    fn a_race_without_an_answer_ends_at_the_deadline() {
        let deadline = clock::mono().after(Duration::from_millis(100));
        let addrs = [SocketAddr::from(([127, 0, 0, 2], 1))];
        let never: Connect = |addr, _| connect(addr, LONG);
        assert!(race(&addrs, deadline, never, lose).attempt.result.is_err());
        assert!((deadline..deadline.after(LONG / 2)).contains(&clock::mono()));
    }

    #[test]
    fn the_last_address_gets_half_of_the_time() {
        for (available_ms, count, expected_ms) in [(3_000, 2, 250), (1_000, 5, 100), (200, 2, 50)] {
            let found = head_start(Duration::from_millis(available_ms), count);
            assert_eq!(found, Duration::from_millis(expected_ms));
        }
    }

    #[test]
    fn only_a_noticeable_delay_is_blamed_on_another_address() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addrs = [host(2, &listener), host(1, &listener)];
        for (delay, is_reported) in [(REPORTED_DELAY_MIN / 2, false), (REPORTED_DELAY_MIN, true)] {
            let result = TcpStream::connect(addrs[1]);
            let attempt = Attempt { addr: addrs[1], took: Duration::ZERO, result };
            let outcome = choose_outcome(&addrs, vec![attempt], delay, lose);
            assert_eq!(outcome.slow, is_reported.then_some((addrs[0], delay)));
        }
    }

    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    #[test]
    fn a_missing_route_does_not_hide_the_timeout_of_another_address() {
        const ENETUNREACH: i32 = 101;
        let addrs: [SocketAddr; 2] = ["[::1]:1", "127.0.0.1:1"].map(|it| it.parse().unwrap());
        for (tried, expected) in [(&addrs[..], addrs[1]), (&addrs[..1], addrs[0])] {
            let result = Err(io::Error::from_raw_os_error(ENETUNREACH));
            let attempt = Attempt { addr: addrs[0], took: Duration::ZERO, result };
            assert_eq!(choose_outcome(tried, vec![attempt], LONG, lose).attempt.addr, expected);
        }
    }

    #[test]
    fn the_most_informative_failure_is_reported_in_any_order() {
        use io::ErrorKind::{ConnectionRefused, Other, OutOfMemory, TimedOut};
        let addrs = [1, 2].map(|host| SocketAddr::from(([127, 0, 0, host], 1)));
        for (weaker, stronger) in
            [(Other, TimedOut), (TimedOut, ConnectionRefused), (ConnectionRefused, OutOfMemory)]
        {
            for kinds in [[weaker, stronger], [stronger, weaker]] {
                let attempts = addrs.iter().zip(kinds).map(|(addr, kind)| Attempt {
                    addr: *addr,
                    took: Duration::ZERO,
                    result: Err(kind.into()),
                });
                let outcome = choose_outcome(&addrs, attempts.collect(), Duration::ZERO, lose);
                assert_eq!(outcome.attempt.result.unwrap_err().kind(), stronger, "{kinds:?}");
            }
        }
    }
}

//! Connects to that of several addresses that answers first (RFC 8305). They are tried one after
//! another, but the next one does not wait until the one before has failed. Each has a thread, and
//! all the time that is left.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Condvar, LazyLock, Mutex};
use std::time::Duration;

use crate::clock;
use crate::model::Mono;
use crate::threads::{Pool, lock};

/// The head start of an address ("Connection Attempt Delay"). With little time it is shorter, so that
/// the last address has half of it.
pub const HEAD_START: Duration = Duration::from_millis(250);
/// Less than this is not worth a word.
const LOST_MIN: Duration = Duration::from_millis(50);
/// Most attempts at once, of all races: as many as there may be probes.
const THREADS_MAX: usize = 8192;
const STACK_BYTES: usize = 64 * 1024;

static POOL: LazyLock<Arc<Pool>> = LazyLock::new(|| Pool::new("connect", STACK_BYTES, THREADS_MAX));

/// Connects to an address within this time.
pub type Connect = fn(&SocketAddr, Duration) -> io::Result<TcpStream>;
/// Takes a connection that came too late, and how long it took.
pub type Lose = fn(TcpStream, SocketAddr, Duration);

/// An attempt that has ended.
#[derive(Debug)]
pub struct Attempt {
    pub addr: SocketAddr,
    pub took: Duration,
    pub result: io::Result<TcpStream>,
}

/// How a race has ended.
#[derive(Debug)]
pub struct RaceOutcome {
    /// The first connection; else the last failure, if possible one that is an answer.
    pub attempt: Attempt,
    pub tries: u32,
    /// The address on which the winner had to wait, and for how long.
    pub slow: Option<(SocketAddr, Duration)>,
}

#[derive(Default)]
struct Race {
    ended: Mutex<Finish>,
    bell: Condvar,
}

#[derive(Default)]
struct Finish {
    attempts: Vec<Attempt>,
    /// An attempt has a thread.
    has_begun: bool,
    is_over: bool,
}

impl Race {
    /// Tries an address on a thread of its own.
    fn start(self: &Arc<Race>, addr: SocketAddr, deadline: Mono, connect: Connect, lose: Lose) {
        let race = Arc::clone(self);
        let work = move || {
            lock(&race.ended).has_begun = true;
            let began = clock::mono();
            let left = deadline.since(began);
            let timed_out = || Err(io::ErrorKind::TimedOut.into());
            let result = if left.is_zero() { timed_out() } else { connect(&addr, left) };
            race.end(Attempt { addr, took: clock::mono().since(began), result }, lose);
        };
        if POOL.run(work).is_err() {
            self.end(unable(addr), lose);
        }
    }

    fn end(&self, attempt: Attempt, lose: Lose) {
        let mut ended = lock(&self.ended);
        if !ended.is_over {
            ended.attempts.push(attempt);
            self.bell.notify_one();
        } else if let Ok(stream) = attempt.result {
            drop(ended);
            lose(stream, attempt.addr, attempt.took);
        }
    }
}

/// Connects to one of `addrs`, of which there are some, before `deadline`.
pub fn race(addrs: &[SocketAddr], deadline: Mono, connect: Connect, lose: Lose) -> RaceOutcome {
    let race = Arc::new(Race::default());
    let began = clock::mono();
    let head_start = HEAD_START.min(deadline.since(began) / (2 * addrs.len() as u32));
    let (mut waiting, mut next_at) = (addrs.iter(), began);
    let mut ended = lock(&race.ended);
    loop {
        let now = clock::mono();
        let tries = addrs.len() - waiting.len();
        let has_won = ended.attempts.iter().any(|attempt| attempt.result.is_ok());
        if has_won || ended.attempts.len() == addrs.len() || now >= deadline {
            ended.is_over = true;
            let mut attempts = std::mem::take(&mut ended.attempts);
            if !ended.has_begun && attempts.is_empty() {
                // This host has too few threads: nobody was asked.
                attempts.push(unable(addrs[0]));
            }
            drop(ended);
            return outcome(&addrs[..tries], attempts, now.since(began), lose);
        }
        // Nobody waits for those that have failed.
        if now >= next_at || ended.attempts.len() == tries {
            if let Some(addr) = waiting.next() {
                next_at = now.after(head_start);
                drop(ended);
                race.start(*addr, deadline, connect, lose);
                ended = lock(&race.ended);
                continue;
            }
        }
        let until = if waiting.len() > 0 { next_at.min(deadline) } else { deadline };
        ended = race.bell.wait_timeout(ended, until.since(now)).expect("attempts").0;
    }
}

/// An attempt for which this host has no thread.
fn unable(addr: SocketAddr) -> Attempt {
    let result = Err(io::ErrorKind::OutOfMemory.into());
    Attempt { addr, took: Duration::ZERO, result }
}

/// What came of the attempts at `tried`, after a race that took so long.
fn outcome(
    tried: &[SocketAddr],
    mut attempts: Vec<Attempt>,
    took: Duration,
    lose: Lose,
) -> RaceOutcome {
    let silent = |error: &io::Error| error.kind() == io::ErrorKind::TimedOut;
    let rank = |attempt: &Attempt| match &attempt.result {
        Ok(_) => 2,
        Err(error) => u8::from(!silent(error)),
    };
    let spent = |addr: &SocketAddr| {
        attempts.iter().find(|a| a.addr == *addr).map_or(Duration::MAX, |attempt| attempt.took)
    };
    let slowest = tried.iter().rev().max_by_key(|addr| spent(addr)).copied();
    let best = (0..attempts.len()).max_by_key(|at| rank(&attempts[*at]));
    let best = best.map(|at| attempts.swap_remove(at)).filter(|best| rank(best) > 0);
    let timed_out = || Err(io::ErrorKind::TimedOut.into());
    let attempt = best.unwrap_or_else(|| Attempt { addr: tried[0], took, result: timed_out() });
    let lost = took.saturating_sub(attempt.took);
    let is_late = attempt.result.is_ok() && lost >= LOST_MIN;
    let slow = slowest.filter(|addr| is_late && *addr != attempt.addr).map(|addr| (addr, lost));
    for Attempt { addr, took, result } in attempts {
        let _ = result.map(|stream| lose(stream, addr, took));
    }
    RaceOutcome { attempt, tries: tried.len() as u32, slow }
}

#[cfg(test)]
mod tests;

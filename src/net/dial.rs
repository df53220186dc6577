//! Connects to a host and port. One deadline covers name resolution, all addresses and all tries.
//! Of several addresses, the first that answers is taken: see `race.rs`. Addresses outside the
//! caller's [`Reach`] are never connected to.

mod race;

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::clock;
use crate::error::plain;
use crate::model::{Failure, Mono, Why};
use crate::net::resolve::Resolver;
use crate::net::stream::TimedStream;
use crate::units::{Family, HostPort, Reach, duration_text};
use race::Attempt;
pub use race::Lose;

/// Pause between two rounds over the addresses.
pub const RETRY_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub struct Dialled {
    /// The connection's deadline is the one of the dialling.
    pub outcome: Result<TimedStream, Failure>,
    /// The address that decided the result.
    pub addr: Option<SocketAddr>,
    /// Another one on which it had to wait before that.
    pub slow: Option<SocketAddr>,
    pub tries: u32,
    /// How long the name took, for an address given by name.
    pub dns: Option<Duration>,
    pub connect: Option<Duration>,
    /// How long it waited between rounds or on `slow`, which says nothing of who has answered.
    pub paused: Duration,
    /// Whether this host had no descriptors or memory for the last attempt.
    pub exhausted: bool,
}

impl Dialled {
    /// Before any attempt.
    fn failed(why: Why, text: String) -> Dialled {
        Dialled {
            outcome: Err(Failure { why, text }),
            addr: None,
            slow: None,
            tries: 0,
            dns: None,
            connect: None,
            paused: Duration::ZERO,
            exhausted: false,
        }
    }
}

/// The system's codes for that: ENFILE, EMFILE and ENOBUFS, or what Windows has for them.
const EXHAUSTED: &[i32] = match (cfg!(windows), cfg!(target_os = "linux")) {
    (true, _) => &[10024, 10055],
    (false, true) => &[23, 24, 105],
    (false, false) => &[23, 24, 55],
};

/// Connects to `address` before `deadline`. If a round over its addresses ends early (refused,
/// reset, unreachable), up to `retries` more follow. Addresses of another family than the one asked
/// for are skipped, and those outside `reach`; a failure says which. `lose` gets the connections to
/// other addresses that came too late.
pub fn dial(
    resolver: &Resolver,
    reach: &Reach,
    (address, family): (&HostPort, Family),
    deadline: Mono,
    retries: u32,
    lose: Lose,
) -> Dialled {
    let start = clock::mono();
    let mut addrs = match resolver.resolve(address, deadline) {
        Ok(addrs) => addrs,
        Err(Failure { why, text }) => return Dialled::failed(why, text),
    };
    addrs.retain(|addr| family.has(addr.ip()));
    if addrs.is_empty() {
        let text = format!("resolve {}: no IPv{} address", address.host, family.as_str());
        return Dialled::failed(Why::Dns, text);
    }
    let dns = address.literal().is_none().then(|| clock::mono().since(start));
    let refusals: Vec<String> = addrs.iter().filter_map(|addr| reach.refusal(addr.ip())).collect();
    addrs.retain(|addr| reach.refusal(addr.ip()).is_none());
    if addrs.is_empty() {
        let text = format!("connect to {address}: {}", refusals.join(", "));
        return Dialled { dns, ..Dialled::failed(Why::Local, text) };
    }
    let mut dialled = Dialled { dns, ..Dialled::failed(Why::Local, String::new()) };
    for round in 0..=retries {
        if round > 0 {
            let Some(paused) = pause(deadline) else { break };
            dialled.paused += paused;
        }
        one_round(&mut dialled, address, &addrs, (start, deadline), lose);
        if dialled.outcome.is_ok() {
            if let ([_, _, ..], Some(addr)) = (&*addrs, dialled.addr) {
                resolver.note_answer(address, addr);
            }
            break;
        }
    }
    if let (Err(failure), false) = (&mut dialled.outcome, refusals.is_empty()) {
        failure.text.push_str(&format!("; skipped: {}", refusals.join(", ")));
    }
    dialled
}

/// [`dial`] for a link or a request: to any address, in one round. Connections that come too late are closed.
pub fn dial_once(resolver: &Resolver, address: &HostPort, deadline: Mono) -> Dialled {
    dial(resolver, &Reach::default(), (address, Family::Any), deadline, 0, |_, _, _| {})
}

fn one_round(
    dialled: &mut Dialled,
    address: &HostPort,
    addrs: &[SocketAddr],
    (start, deadline): (Mono, Mono),
    lose: Lose,
) {
    let now = clock::mono();
    let left = deadline.since(now);
    if left.is_zero() {
        if dialled.tries == 0 {
            let text = format!("connect to {address}: no time left after name resolution");
            // Then it was no fault of the target.
            let why = if dialled.dns.is_some() { Why::Local } else { Why::Timeout };
            dialled.outcome = Err(Failure { why, text });
        }
        return;
    }
    let Attempt { addr, took, result } = match addrs {
        [addr] => {
            dialled.tries += 1;
            let result = connect(addr, left);
            Attempt { addr: *addr, took: clock::mono().since(now), result }
        }
        addrs => {
            let outcome = race::race(addrs, deadline, connect, lose);
            dialled.tries += outcome.tries;
            dialled.slow = outcome.slow.map(|(addr, _)| addr);
            dialled.paused += outcome.slow.map_or(Duration::ZERO, |(_, lost)| lost);
            outcome.attempt
        }
    };
    dialled.addr = Some(addr);
    dialled.exhausted = result.as_ref().is_err_and(is_exhausted);
    dialled.connect = result.is_ok().then_some(took);
    dialled.outcome = match result {
        Ok(stream) => Ok(TimedStream::new(stream, deadline)),
        Err(error) => Err(failure(&error, address, addr, deadline.since(start))),
    };
}

/// Connects, but not to itself: without a listener, both ends can get the same port and connect to
/// each other (simultaneous open, RFC 9293, section 3.5).
fn connect(addr: &SocketAddr, budget: Duration) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(addr, budget)?;
    if stream.local_addr()? == *addr {
        Err(io::ErrorKind::ConnectionRefused.into())
    } else {
        Ok(stream)
    }
}

/// Waits between rounds. Returns how long that was, or `None` if there is no time for another.
fn pause(deadline: Mono) -> Option<Duration> {
    let from = clock::mono();
    if deadline.since(from) <= RETRY_PAUSE * 2 {
        return None;
    }
    clock::sleep(RETRY_PAUSE);
    Some(clock::mono().since(from))
}

fn failure(error: &io::Error, address: &HostPort, addr: SocketAddr, budget: Duration) -> Failure {
    let object = if address.literal().is_some() {
        address.to_string()
    } else {
        format!("{address} ({})", addr.ip())
    };
    let why = why_of(error);
    let cause = match why {
        Why::Timeout => {
            let whole_ms = (budget.as_secs_f64() * 1000.0).round() as u64;
            format!("timed out after {}", duration_text(Duration::from_millis(whole_ms)))
        }
        Why::Refused => "refused".to_string(),
        _ => plain(&error.to_string()),
    };
    Failure { why, text: format!("connect to {object}: {cause}") }
}

fn is_exhausted(error: &io::Error) -> bool {
    let code = error.raw_os_error();
    error.kind() == io::ErrorKind::OutOfMemory || code.is_some_and(|code| EXHAUSTED.contains(&code))
}

/// The failure class of a connect or read error.
pub fn why_of(error: &io::Error) -> Why {
    use io::ErrorKind::*;
    match error.kind() {
        ConnectionRefused => Why::Refused,
        TimedOut | WouldBlock => Why::Timeout,
        HostUnreachable | NetworkUnreachable | NetworkDown => Why::Unreachable,
        ConnectionReset | ConnectionAborted | BrokenPipe => Why::Reset,
        UnexpectedEof => Why::Closed,
        InvalidData => Why::Mismatch,
        Unsupported => Why::Unsupported,
        _ => Why::Local,
    }
}

#[cfg(test)]
mod tests;

//! Opens a TCP connection to a host and port.
//!
//! One deadline covers name resolution, all addresses and all retries. If a name has several
//! addresses, the first one that accepts the connection is used. Addresses outside the caller's
//! [`AddressFilter`] are never contacted.

mod errors;
mod happy_eyeballs;

use std::io;
use std::net::{Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use crate::base::error::tidy_os_message;
use crate::base::units::{AddressFilter, Family, HostPort, format_duration};
use crate::model::{Failure, FailureKind, Mono};
use crate::net::resolve::Resolver;
use crate::net::stream::TimedStream;
use crate::sys::clock;
use errors::ErrorClass;
use happy_eyeballs::Attempt;
pub use happy_eyeballs::CloseSurplus;

pub const LACKS_INTERFACE: &str =
    "a link-local address can't be reached without an interface, as in [fe80::7%eth0]";
/// The pause before each retry.
pub const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The result of [`dial`], with its timings.
#[derive(Debug)]
pub struct DialResult {
    /// The connection, or the reason why connecting failed. The connection inherits the deadline
    /// that was passed to [`dial`].
    pub outcome: Result<TimedStream, Failure>,
    /// The address whose success or failure is reported, or `None` if no address was tried.
    pub addr: Option<SocketAddr>,
    /// An address that was tried before `addr` and did not respond in time.
    pub slow: Option<SocketAddr>,
    /// The number of connection attempts, over all addresses and retries.
    pub tries: u32,
    /// The duration of name resolution, or `None` if it failed or the host is an IP address.
    pub dns: Option<Duration>,
    /// The duration of the successful attempt.
    pub connect: Option<Duration>,
    /// The time spent pausing between retries or waiting for an unresponsive address. It does not
    /// count towards the target's latency.
    pub paused: Duration,
    /// Whether the last attempt failed because this host is out of descriptors, ports or memory.
    pub exhausted: bool,
    /// Whether the last attempt failed with an error that does not prove that the port is closed.
    inconclusive: bool,
}

impl DialResult {
    /// Returns a failed result for the case where no connection was attempted.
    fn failed(why: FailureKind, text: String) -> DialResult {
        DialResult {
            outcome: Err(Failure { why, text }),
            addr: None,
            slow: None,
            tries: 0,
            dns: None,
            connect: None,
            paused: Duration::ZERO,
            exhausted: false,
            inconclusive: false,
        }
    }

    /// Adjusts the outcome for a check that expects the port to be closed, so that an inconclusive
    /// error can't make the check pass.
    ///
    /// An error such as `EPERM` normally counts as "unreachable", but the connection attempt may
    /// never have left this host. Such a failure becomes [`FailureKind::Local`], so that the check
    /// neither passes nor fails.
    pub fn require_proof_of_closed_port(&mut self) {
        if !self.inconclusive {
            return;
        }
        if let Err(failure) = &mut self.outcome {
            failure.why = FailureKind::Local;
            failure.text.push_str("; this does not prove that the port is closed");
        }
    }

    /// Records the outcome of the attempt that `try_addresses` selected. `timeout` is only used in
    /// the error message.
    fn record_attempt(
        &mut self,
        attempt: Attempt,
        address: &HostPort,
        deadline: Mono,
        timeout: Duration,
    ) {
        // Don't replace an earlier refusal with a timeout. Windows takes two seconds to report a
        // refusal, so a retry may run out of time first.
        let was_refused =
            matches!(&self.outcome, Err(failure) if failure.why == FailureKind::Refused);
        let has_timed_out =
            matches!(&attempt.result, Err(error) if ErrorClass::of(error) == ErrorClass::Timeout);
        if was_refused && has_timed_out {
            return;
        }

        self.addr = Some(attempt.addr);
        match attempt.result {
            Ok(stream) => {
                self.exhausted = false;
                self.inconclusive = false;
                self.connect = Some(attempt.took);
                self.outcome = Ok(TimedStream::newly_connected(stream, deadline));
            }
            Err(error) => {
                let class = ErrorClass::of(&error);
                self.exhausted = class == ErrorClass::Exhausted;
                self.inconclusive = class == ErrorClass::Inconclusive;
                self.outcome = Err(connect_failure(&error, address, attempt.addr, timeout));
            }
        }
    }
}

/// The addresses of a host that an [`AddressFilter`] allows, and the reasons why it denies the
/// rest.
pub struct FilteredAddresses {
    pub allowed: Vec<SocketAddr>,
    /// The reason why each excluded address may not be contacted.
    pub refusals: Vec<String>,
}

/// Resolves `address` to IP addresses of `family`, waiting no later than `deadline`. Splits the
/// addresses into those that `filter` allows and those that it forbids.
pub fn resolve_allowed(
    resolver: &Resolver,
    filter: &AddressFilter,
    address: &HostPort,
    family: Family,
    deadline: Mono,
) -> Result<FilteredAddresses, Failure> {
    let mut addrs = resolver.resolve(address, deadline)?;
    addrs.retain(|addr| family.includes(addr.ip()));
    if addrs.is_empty() {
        let text = format!("resolve {}: no IPv{} address", address.host, family.as_str());
        return Err(Failure { why: FailureKind::Dns, text });
    }
    let refusals = addrs.iter().filter_map(|addr| filter.denial_reason(addr.ip())).collect();
    addrs.retain(|addr| filter.denial_reason(addr.ip()).is_none());
    Ok(FilteredAddresses { allowed: addrs, refusals })
}

/// Connects to `address` before `deadline`.
///
/// If all addresses fail before the deadline, they are tried again, up to `retries` times.
/// Addresses of another family are skipped. Addresses that `filter` forbids are skipped too, and
/// are listed in any error message. If several addresses accept, the extra connections are passed
/// to `close_surplus`.
pub fn dial(
    resolver: &Resolver,
    filter: &AddressFilter,
    (address, family): (&HostPort, Family),
    deadline: Mono,
    retries: u32,
    close_surplus: CloseSurplus,
) -> DialResult {
    let start = clock::mono();
    let resolved = resolve_allowed(resolver, filter, address, family, deadline);
    let FilteredAddresses { allowed: addrs, refusals } = match resolved {
        Ok(addresses) => addresses,
        Err(Failure { why, text }) => return DialResult::failed(why, text),
    };

    // The outcome is a placeholder that is always replaced below.
    let mut progress = DialResult::failed(FailureKind::Local, String::new());
    if address.literal().is_none() {
        progress.dns = Some(clock::mono().since(start));
    }

    if addrs.is_empty() {
        let text = format!("connect to {address}: {}", refusals.join(", "));
        progress.outcome = Err(Failure { why: FailureKind::Local, text });
        return progress;
    }

    for round in 0..=retries {
        if round > 0 {
            let Some(paused) = pause_before_retry(deadline) else { break };
            progress.paused += paused;
        }
        let Some(attempt) = try_addresses(&mut progress, &addrs, deadline, close_surplus) else {
            break;
        };
        let addr = attempt.addr;
        progress.record_attempt(attempt, address, deadline, deadline.since(start));
        if progress.outcome.is_ok() {
            if addrs.len() > 1 {
                resolver.prefer_address(address, addr);
            }
            return progress;
        }
    }

    if progress.addr.is_none() {
        // If name resolution left no time to connect, report a failure on the agent's side
        // (`Local`), because a slow name server is not the target's fault.
        let why = if progress.dns.is_some() { FailureKind::Local } else { FailureKind::Timeout };
        let text = format!("connect to {address}: no time left after name resolution");
        progress.outcome = Err(Failure { why, text });
    }
    if let Err(failure) = &mut progress.outcome
        && !refusals.is_empty()
    {
        failure.text.push_str(&format!("; skipped: {}", refusals.join(", ")));
    }
    progress
}

/// Connects to any address of a host, without retrying or filtering the addresses. If several
/// connection attempts succeed, the extra connections are dropped.
pub fn dial_once(resolver: &Resolver, address: &HostPort, deadline: Mono) -> DialResult {
    dial(resolver, &AddressFilter::default(), (address, Family::Any), deadline, 0, |_, _, _| {})
}

/// Tries each address once and updates the counters in `progress`. Returns the successful attempt,
/// or else the failure to report. Returns `None` if the deadline has already passed.
fn try_addresses(
    progress: &mut DialResult,
    addrs: &[SocketAddr],
    deadline: Mono,
    close_surplus: CloseSurplus,
) -> Option<Attempt> {
    let start = clock::mono();
    let remaining = deadline.since(start);
    if remaining.is_zero() {
        return None;
    }

    if let [addr] = addrs {
        progress.tries += 1;
        let result = connect(addr, remaining);
        return Some(Attempt { addr: *addr, took: clock::mono().since(start), result });
    }

    let outcome = happy_eyeballs::race(addrs, deadline, connect, close_surplus);
    progress.tries += outcome.tries;
    progress.slow = outcome.slow.map(|(addr, _)| addr);
    progress.paused += outcome.slow.map_or(Duration::ZERO, |(_, delay)| delay);
    Some(outcome.attempt)
}

/// Makes one connection attempt.
fn connect(addr: &SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let connected = TcpStream::connect_timeout(addr, timeout);
    let stream = connected.map_err(|error| disambiguate(error, addr))?;
    // Treat a socket that connected to itself as refused. This can happen if nothing is listening
    // and the system picks the destination port as the source port (simultaneous open, RFC 9293,
    // section 3.5).
    if stream.local_addr()? == *addr {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    Ok(stream)
}

/// Replaces an ambiguous error from an IPv6 connection attempt with a specific message. Other
/// errors are returned unchanged.
fn disambiguate(error: io::Error, addr: &SocketAddr) -> io::Error {
    let SocketAddr::V6(addr) = addr else { return error };
    match error.kind() {
        // `AddrNotAvailable` can mean that the host has no IPv6 source address or that it has run
        // out of local ports, so check which it is.
        io::ErrorKind::AddrNotAvailable if lacks_ipv6_source_address((*addr).into()) => {
            io::Error::other("this host has no IPv6 address to connect from")
        }
        // For a link-local address, `InvalidInput` means that no interface was specified, so say
        // that instead. For other addresses it indicates a blackhole route, and the error is left
        // unchanged.
        io::ErrorKind::InvalidInput if addr.ip().is_unicast_link_local() => {
            io::Error::other(LACKS_INTERFACE)
        }
        _ => error,
    }
}

/// Returns whether this host lacks a source address for reaching `destination`. This is tested by
/// connecting a UDP socket, which makes the kernel pick a source address without sending a packet
/// or using a TCP port.
fn lacks_ipv6_source_address(destination: SocketAddr) -> bool {
    let Ok(socket) = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)) else { return false };
    socket.connect(destination).is_err()
}

/// Sleeps before a retry. Returns the time slept, or `None` if there is no time for a retry.
fn pause_before_retry(deadline: Mono) -> Option<Duration> {
    let start = clock::mono();
    if deadline.since(start) <= RETRY_PAUSE * 2 {
        return None;
    }
    clock::sleep(RETRY_PAUSE);
    Some(clock::mono().since(start))
}

/// Describes a failed attempt, for example `connect to db:5432 (10.0.0.7): refused`.
fn connect_failure(
    error: &io::Error,
    address: &HostPort,
    addr: SocketAddr,
    timeout: Duration,
) -> Failure {
    let destination = if address.literal().is_some() {
        address.to_string()
    } else {
        format!("{address} ({})", addr.ip())
    };
    let class = ErrorClass::of(error);
    let system_text = tidy_os_message(&error);
    let cause = match (class, error.kind()) {
        (ErrorClass::Timeout, _) => {
            let whole_ms = (timeout.as_secs_f64() * 1000.0).round() as u64;
            format!("timed out after {}", format_duration(Duration::from_millis(whole_ms)))
        }
        (ErrorClass::Refused, _) => "refused".to_string(),
        // Add an explanation, because "permission denied" and "invalid argument" are misleading on
        // their own.
        (ErrorClass::Unreachable, io::ErrorKind::PermissionDenied) => {
            format!("prohibited by a firewall or route ({system_text})")
        }
        (ErrorClass::Unreachable, io::ErrorKind::InvalidInput) => {
            format!("no usable route ({system_text})")
        }
        (ErrorClass::Exhausted, io::ErrorKind::AddrNotAvailable | io::ErrorKind::AddrInUse) => {
            format!("no free local port ({system_text})")
        }
        _ => system_text,
    };
    Failure { why: class.failure_kind(), text: format!("connect to {destination}: {cause}") }
}

/// Returns whether `error` means that this host is out of descriptors, ports, processes or memory.
pub fn is_exhaustion(error: &io::Error) -> bool {
    ErrorClass::of(error) == ErrorClass::Exhausted
}

/// Returns the failure kind of an error on an established connection.
pub fn failure_kind_of(error: &io::Error) -> FailureKind {
    use io::ErrorKind::*;
    match error.kind() {
        // Treat `WouldBlock` as a timeout, because on Unix a read that times out fails with
        // `EAGAIN`.
        TimedOut | WouldBlock => FailureKind::Timeout,
        _ if error.raw_os_error().is_some() => ErrorClass::of(error).failure_kind(),
        ConnectionRefused => FailureKind::Refused,
        HostUnreachable | NetworkUnreachable | NetworkDown => FailureKind::Unreachable,
        ConnectionReset | ConnectionAborted | BrokenPipe => FailureKind::Reset,
        UnexpectedEof => FailureKind::Closed,
        InvalidData => FailureKind::Mismatch,
        Unsupported => FailureKind::Unsupported,
        _ => FailureKind::Local,
    }
}

#[cfg(test)]
mod tests;

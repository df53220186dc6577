//! Accepts connections and passes each to a thread of a pool.
//!
//! Always: while all threads are busy, connections wait in the kernel's backlog. No error of a
//! single connection ends the loop.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
#[cfg(unix)]
use std::os::{fd::OwnedFd, unix::net::UnixStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::base::error::{Context, Result, plain};
use crate::sys::clock;
use crate::sys::log;
use crate::sys::threads::{self, Pool, STACK_BYTES};

/// Rest after a failed accept.
const REST: Duration = Duration::from_secs(1);
/// Longest wait for the connection that wakes an accept.
const WAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// What a listening address on a command line means. Errors: what was expected instead. Names are
/// not accepted: a program should listen where it was told, not where a resolver says.
pub fn address(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| "expected IP:PORT such as \"127.0.0.1:65432\"".to_string())
}

/// Whether an address is one of this host's.
pub fn is_own(ip: IpAddr) -> bool {
    UdpSocket::bind((ip, 0)).is_ok()
}

/// Listens on `addr`; port 0 picks a free one.
pub fn bind(addr: SocketAddr) -> Result<TcpListener> {
    TcpListener::bind(addr).context(|| format!("listen on {addr}"))
}

pub fn local_addr(listener: &TcpListener) -> Result<SocketAddr> {
    listener.local_addr().context(|| "ask for the bound address".to_string())
}

/// This host's address towards others, of the family of `any`. Nothing is sent for that.
pub fn own_address(any: IpAddr) -> Result<IpAddr> {
    // Addresses for documentation (RFC 5737, RFC 3849): a route to them is one to the internet.
    let far = if any.is_ipv4() { "192.0.2.1:9" } else { "[2001:db8::1]:9" };
    let asked = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect(far)?;
        socket.local_addr()
    });
    let found = asked.context(|| "find this host's address".to_string())?;
    Ok(found.ip())
}

/// The two ends of a connection within this process. Nothing listens for it.
#[cfg(unix)]
pub fn pair() -> io::Result<(TcpStream, TcpStream)> {
    // To std, any socket that carries a stream can be this type.
    let (ours, theirs) = UnixStream::pair()?;
    Ok((OwnedFd::from(ours).into(), OwnedFd::from(theirs).into()))
}

/// The two ends of a connection within this process. Here std can't make them without a listener.
#[cfg(not(unix))]
pub fn pair() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let ours = TcpStream::connect(listener.local_addr()?)?;
    loop {
        let (theirs, peer) = listener.accept()?;
        // Somebody else may have been quicker.
        if peer == ours.local_addr()? {
            return Ok((ours, theirs));
        }
    }
}

/// Accepts on `addr` for as long as the process lives, on a thread of its own, and serves up to `max`
/// connections at a time. Returns the bound address.
pub fn start<H>(addr: SocketAddr, name: &'static str, max: usize, handler: H) -> Result<SocketAddr>
where
    H: Fn(TcpStream, SocketAddr) + Send + Sync + 'static,
{
    let listener = bind(addr)?;
    let bound = local_addr(&listener)?;
    let pool = Pool::new(name, STACK_BYTES, max);
    let accept = move || serve_until(&AtomicBool::new(false), &listener, &pool, handler);
    threads::start(&format!("{name}-accept"), STACK_BYTES, accept)?;
    Ok(bound)
}

/// Accepts on the calling thread, until [`stop`] is called with what `is_over` says.
pub fn serve_until<H>(is_over: &AtomicBool, listener: &TcpListener, pool: &Arc<Pool>, handler: H)
where
    H: Fn(TcpStream, SocketAddr) + Send + Sync + 'static,
{
    let handler = Arc::new(handler);
    loop {
        pool.wait_for_room();
        let accepted = listener.accept();
        if is_over.load(Ordering::SeqCst) {
            return;
        }
        let outcome = accepted.and_then(|(stream, peer)| {
            let handler = Arc::clone(&handler);
            pool.run(move || handler(stream, peer))
        });
        // A peer may leave while it waits in the backlog.
        if let Some(error) = outcome.err().filter(|e| e.kind() != ErrorKind::ConnectionAborted) {
            log::line(format_args!(
                "accept a connection: {}; trying again",
                plain(&error.to_string())
            ));
            clock::sleep(REST);
        }
    }
}

/// Ends the loop that accepts on `bound`, once it has room to accept; connections go on.
pub fn stop(is_over: &AtomicBool, bound: SocketAddr) {
    is_over.store(true, Ordering::SeqCst);
    // Fails only when the listener is gone or its backlog is full; neither blocks accept.
    let _ = TcpStream::connect_timeout(&reachable(bound), WAKE_TIMEOUT);
}

/// An address that reaches a listener bound to `bound`, which may be a wildcard.
fn reachable(mut bound: SocketAddr) -> SocketAddr {
    match bound.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => bound.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => bound.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    bound
}

#[cfg(test)]
mod tests;

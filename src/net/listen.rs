//! Accepts connections and handles each on a thread pool.
//!
//! While all threads are busy, new connections wait in the kernel's backlog. An error on one
//! connection never ends the accept loop.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
#[cfg(unix)]
use std::os::{fd::OwnedFd, unix::net::UnixStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::base::error::{Context, Result, tidy_os_message};
use crate::base::units::{Host, HostPort};
use crate::sys::threads::{self, Pool, STACK_BYTES};
use crate::sys::{clock, container, log};

/// Delay after a failed `accept`.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Timeout for the connection with which [`stop`] wakes the accept loop.
const WAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// Parses a listening address from the command line. A port alone is on loopback.
///
/// Host names are rejected, so that a resolver can't influence where the program listens.
pub fn parse_address(text: &str) -> Result<SocketAddr, String> {
    let on_loopback = text.parse().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let address = on_loopback.or_else(|_| text.parse());
    address.map_err(|_| "expected IP:PORT such as \"127.0.0.1:65432\", or a port".to_string())
}

/// Returns whether `ip` is assigned to this host.
pub fn is_local_address(ip: IpAddr) -> bool {
    // In a simulation, treat only loopback as local, so that the result doesn't depend on the
    // machine that runs it.
    #[cfg(test)]
    if crate::sys::clock::simulated::is_on() {
        return ip.is_loopback();
    }
    UdpSocket::bind((ip, 0)).is_ok()
}

/// Returns whether packets to `ip` stay on this host. Unlike [`is_local_address`], this also holds on a
/// load balancer that may bind to any address.
pub fn is_routed_to_self(ip: IpAddr) -> bool {
    // Unless any address can be bound, that test is enough, and it also finds secondary addresses.
    let unassigned = IpAddr::from([192, 0, 2, 255]);
    is_local_address(ip)
        && (source_address(ip).is_ok_and(|source| source == ip)
            || (ip.is_ipv4() && !is_local_address(unassigned)))
}

/// Listens on `addr`. If its port is 0, the system picks a free port.
pub fn bind(addr: SocketAddr) -> Result<TcpListener> {
    TcpListener::bind(addr).context(|| format!("listen on {addr}"))
}

pub fn local_addr(listener: &TcpListener) -> Result<SocketAddr> {
    listener.local_addr().context(|| "ask for the bound address")
}

/// Returns this host's source address for outgoing traffic, in the address family of `any`.
pub fn outgoing_address(any: IpAddr) -> Result<IpAddr> {
    // Use an address that is reserved for documentation (RFC 5737, RFC 3849). It should have no
    // route of its own, so the lookup finds the default route.
    let remote = match any {
        IpAddr::V4(_) => IpAddr::from([192, 0, 2, 1]),
        IpAddr::V6(_) => IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1]),
    };
    source_address(remote).context(|| "find this host's address")
}

/// Returns the address from which this host reaches `remote`.
pub(super) fn source_address(remote: IpAddr) -> io::Result<IpAddr> {
    Ok(connect_udp((remote, 9).into())?.local_addr()?.ip())
}

/// Returns a socket that only exchanges datagrams with `remote`.
///
/// No packets are sent: connecting a UDP socket only looks up the route.
pub(super) fn connect_udp(remote: SocketAddr) -> io::Result<UdpSocket> {
    let any = if remote.is_ipv4() { IpAddr::from([0_u8; 4]) } else { IpAddr::from([0_u8; 16]) };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(remote)?;
    Ok(socket)
}

/// Returns this host's source addresses on its default routes for IPv4 and IPv6, where it has one.
pub fn own_addresses() -> Vec<IpAddr> {
    #[cfg(test)]
    if crate::sys::clock::simulated::is_on() {
        return vec![[192, 168, 77, 5].into()];
    }
    let families = [IpAddr::from([0_u8; 4]), IpAddr::from([0_u8; 16])];
    families.into_iter().filter_map(|any| outgoing_address(any).ok()).collect()
}

/// Like [`advertised_address`], but the host of a container may also be known by a name.
pub fn advertised_host(bound: SocketAddr) -> HostPort {
    let host = container::host().filter(|_| bound.ip().is_unspecified());
    let host = host.unwrap_or_else(|| Host::Ip(advertised_address(bound).ip()));
    HostPort { host, port: bound.port() }
}

/// Returns the address at which other hosts can probably reach a listener. A wildcard is replaced
/// with the address of this host or of the container's, or with loopback if there is no route.
pub fn advertised_address(bound: SocketAddr) -> SocketAddr {
    if !bound.ip().is_unspecified() {
        return bound;
    }
    if let Some(Host::Ip(ip)) = container::host() {
        return SocketAddr::new(ip, bound.port());
    }
    outgoing_address(bound.ip()).map_or(reachable(bound), |ip| SocketAddr::new(ip, bound.port()))
}

/// Returns a connected pair of sockets, without opening a listener.
#[cfg(unix)]
pub fn socket_pair() -> io::Result<(TcpStream, TcpStream)> {
    // Use Unix domain sockets. Despite its name, `TcpStream` can wrap any stream socket.
    let (ours, theirs) = UnixStream::pair()?;
    Ok((OwnedFd::from(ours).into(), OwnedFd::from(theirs).into()))
}

/// Returns a connected pair of sockets. Without `socketpair`, this needs a temporary listener.
#[cfg(not(unix))]
pub fn socket_pair() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let ours = TcpStream::connect(listener.local_addr()?)?;
    loop {
        let (theirs, peer) = listener.accept()?;
        // Check that the accepted connection is ours, because another process may have connected
        // first.
        if peer == ours.local_addr()? {
            return Ok((ours, theirs));
        }
    }
}

/// Listens on `addr` and serves up to `max` concurrent connections in the background, until the
/// process exits. Returns the bound address.
pub fn start<H>(addr: SocketAddr, name: &'static str, max: usize, handler: H) -> Result<SocketAddr>
where
    H: Fn(TcpStream, SocketAddr) + Send + Sync + 'static,
{
    let listener = bind(addr)?;
    let bound = local_addr(&listener)?;
    let pool = Pool::new(name, STACK_BYTES, max);
    threads::start(&format!("{name}-accept"), STACK_BYTES, move || {
        serve_until(&AtomicBool::new(false), &listener, &pool, handler);
    })?;
    Ok(bound)
}

/// Runs the accept loop on the calling thread until [`stop`] is called with the same flag.
pub fn serve_until<H>(
    should_stop: &AtomicBool,
    listener: &TcpListener,
    pool: &Arc<Pool>,
    handler: H,
) where
    H: Fn(TcpStream, SocketAddr) + Send + Sync + 'static,
{
    let handler = Arc::new(handler);
    loop {
        pool.wait_for_capacity();
        let accepted = listener.accept();
        if should_stop.load(Ordering::SeqCst) {
            return;
        }
        let outcome = accepted.and_then(|(stream, peer)| {
            let handler = Arc::clone(&handler);
            pool.run(move || handler(stream, peer))
        });
        match outcome {
            Ok(()) => {}
            // Ignore a peer that disconnected while it was waiting in the backlog.
            Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
            Err(error) => {
                let cause = tidy_os_message(&error);
                log::line(format_args!("accept a connection: {cause}; trying again"));
                clock::sleep(ACCEPT_RETRY_DELAY);
            }
        }
    }
}

/// Stops the accept loop that listens on `bound`. If all handler threads are busy, the loop stops
/// once one becomes free. Open connections are unaffected.
pub fn stop(should_stop: &AtomicBool, bound: SocketAddr) {
    should_stop.store(true, Ordering::SeqCst);
    // Connect in order to wake the accept loop. Errors can be ignored: they mean that the listener
    // is closed or its backlog is full, so `accept` isn't blocked.
    let _ = TcpStream::connect_timeout(&reachable(bound), WAKE_TIMEOUT);
}

/// Returns an address that reaches the listener, replacing a wildcard with loopback.
fn reachable(mut bound: SocketAddr) -> SocketAddr {
    match bound.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => bound.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => bound.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    bound
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::sync::mpsc;
    use std::thread;

    use super::*;

    /// How long a test waits before it fails.
    const SCRIPT_TIMEOUT: Duration = Duration::from_secs(10);

    fn echoed(mut stream: &TcpStream, byte: u8) -> bool {
        let mut answer = [0];
        stream.write_all(&[byte]).unwrap();
        stream.read_exact(&mut answer).unwrap();
        answer == [byte]
    }

    /// With a limit of two, the third connection is served when one of the others has ended. A stop
    /// only ends the accepting.
    #[test]
    fn excess_connections_wait_and_a_stop_keeps_open_ones() {
        let listener = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let addr = local_addr(&listener).unwrap();
        let is_over = Arc::new(AtomicBool::new(false));
        let (sender, served) = mpsc::channel();
        let over = Arc::clone(&is_over);
        let accepting = thread::spawn(move || {
            let pool = Pool::new("test", STACK_BYTES, 2);
            serve_until(&over, &listener, &pool, move |mut stream, peer| {
                sender.send(peer).unwrap();
                let mut byte = [0];
                while stream.read(&mut byte).unwrap_or(0) == 1 {
                    let _ = stream.write_all(&byte);
                }
            });
        });
        let mut streams: Vec<_> = (0..3).map(|_| TcpStream::connect(addr).unwrap()).collect();
        let first_two = [0, 1].map(|_| served.recv_timeout(SCRIPT_TIMEOUT).unwrap());
        let third =
            streams.iter().position(|s| !first_two.contains(&s.local_addr().unwrap())).unwrap();
        assert!(served.try_recv().is_err());
        let third = streams.remove(third);
        assert!(echoed(&streams[0], b'x'));
        drop(streams.remove(0));
        assert_eq!(served.recv_timeout(SCRIPT_TIMEOUT).unwrap(), third.local_addr().unwrap());
        drop(streams);
        stop(&is_over, addr);
        accepting.join().unwrap();
        assert!(echoed(&third, b'y'));
    }

    #[test]
    fn handlers_have_enough_stack_for_the_deepest_json() {
        let half = crate::base::json::DEPTH_MAX / 2 - 1;
        let (open, close) = ("[{\"a\":".repeat(half), "}]".repeat(half));
        let line = format!("{{\"type\":\"hello\",\"x\":{open}1{close}}}");
        let (sender, results) = mpsc::channel();
        let job = move || {
            let parsed = crate::base::json::parse(line.as_bytes()).is_ok();
            let message = crate::link::protocol::Message::parse(line.as_bytes()).is_ok();
            let config =
                crate::config::parse_agent_config(line.as_bytes(), &Default::default()).is_ok();
            sender.send((parsed, message, config)).unwrap();
        };
        Pool::new("test", STACK_BYTES, 1).run(job).unwrap();
        assert_eq!(results.recv().unwrap(), (true, false, false));
    }

    #[test]
    fn listen_addresses_are_checked_and_named_in_errors() {
        assert!(parse_address("[::1]:0").is_ok());
        assert_eq!(parse_address("9000"), parse_address("127.0.0.1:9000"));
        for bad in ["", "65536", "localhost:1", "127.0.0.1", ":1", "127.0.0.1:65536"] {
            assert!(parse_address(bad).unwrap_err().starts_with("expected IP:PORT"));
        }
        let held = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let addr = local_addr(&held).unwrap();
        let error = bind(addr).unwrap_err().to_string();
        assert!(error.starts_with(&format!("listen on {addr}: ")), "{error}");
        for (bound, at) in [("0.0.0.0:7", "127.0.0.1:7"), ("[::]:7", "[::1]:7")] {
            assert_eq!(reachable(bound.parse().unwrap()), at.parse().unwrap());
        }
    }
}

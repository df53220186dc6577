//! Asks the devices in the host's LANs for a name, with a one-shot multicast DNS query (RFC 6762,
//! section 5.1).
//!
//! The query comes from an ordinary port, so a device replies to that port alone, and repeats the
//! query's ID (section 6.7). Like the usual `mdns4_minimal` module, this only uses IPv4.
//!
//! Multicast may stop reaching a device that works, as with Wi-Fi power saving. A query that gets no
//! reply is therefore also sent directly to the device's last addresses (section 5.5).

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use super::Query;
use crate::base::sort::CompactSort;
use crate::base::units::{AddressScope, Cidr};
use crate::net::listen;
use crate::net::position::HostNetwork;
use crate::sys::clock;

const GROUP: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(224, 0, 0, 251)), 5353);
/// How long to wait after each transmission. Wi-Fi doesn't repeat a multicast packet that is lost.
const TIMEOUTS: [Duration; 3] =
    [Duration::from_millis(250), Duration::from_millis(500), Duration::from_millis(750)];
/// The standard library can't wait for several sockets at once, so they are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum number of LANs that are asked. Each takes a file descriptor.
const SOURCES_MAX: usize = 4;
/// Maximum number of a device's addresses that are asked directly.
const DIRECT_MAX: usize = 4;
/// Maximum size of a reply (section 17).
const DATAGRAM_BYTES_MAX: usize = 9000;

/// Returns the addresses in the first reply for `name`, or none if no device replies. `last_addrs`
/// are those that the name last had.
///
/// # Errors
///
/// Fails if the query can't be sent to any network.
pub fn lookup(name: &str, last_addrs: &[IpAddr]) -> io::Result<Vec<IpAddr>> {
    let Some(query) = Query::multicast(clock::random() as u16, name) else {
        return Ok(Vec::new());
    };
    let position = HostNetwork::read().map_or_default(|network| network.position());
    let mut lans = position.lans;
    lans.compact_sort_by_key(|lan| position.guests.contains(lan));

    // Linux sends a multicast packet on the interface that has its source address. Otherwise it would
    // take the default route, which on a router or with a VPN doesn't lead to the LAN.
    let mut sources: Vec<IpAddr> = lans.iter().filter_map(own_address).take(SOURCES_MAX).collect();
    if sources.is_empty() {
        sources.push(Ipv4Addr::UNSPECIFIED.into());
    }
    let sockets = sources.into_iter().map(open).collect::<io::Result<_>>()?;
    Client { sockets, group: GROUP, lans }.ask(&query, last_addrs, &TIMEOUTS)
}

/// Returns this host's address in `lan`, if that is an IPv4 network.
fn own_address(lan: &Cidr) -> Option<IpAddr> {
    let IpAddr::V4(base) = lan.address() else { return None };
    listen::source_address(Ipv4Addr::from_bits(base.to_bits() | 1).into()).ok()
}

fn open(source: IpAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind((source, 0))?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

struct Client {
    /// One socket for each network that is asked.
    sockets: Vec<UdpSocket>,
    group: SocketAddr,
    lans: Vec<Cidr>,
}

impl Client {
    /// Sends `query` once for each entry in `timeouts`, until a device replies with addresses.
    fn ask(
        &self,
        query: &Query,
        last_addrs: &[IpAddr],
        timeouts: &[Duration],
    ) -> io::Result<Vec<IpAddr>> {
        for (attempt, timeout) in timeouts.iter().enumerate() {
            self.send(query, self.group)?;
            if attempt > 0 {
                self.send_directly(query, last_addrs);
            }
            let deadline = clock::mono().after(*timeout);
            while clock::mono() < deadline {
                clock::sleep(POLL_INTERVAL);
                if let Some(addrs) = self.sockets.iter().find_map(|it| self.receive(it, query)) {
                    return Ok(addrs);
                }
            }
        }
        Ok(Vec::new())
    }

    fn send_directly(&self, query: &Query, addrs: &[IpAddr]) {
        let devices = addrs.iter().map(|ip| SocketAddr::new(*ip, self.group.port()));
        for device in devices.filter(|it| it.is_ipv4() && self.may_answer(*it)).take(DIRECT_MAX) {
            // An address that can't be reached gives no reply, which is all that matters here.
            let _ = self.send(query, device);
        }
    }

    /// Sends `query` from every socket, and fails only if none takes it.
    fn send(&self, query: &Query, to: SocketAddr) -> io::Result<()> {
        let mut outcome = Err(io::ErrorKind::NetworkUnreachable.into());
        for socket in &self.sockets {
            let sent = socket.send_to(query.as_bytes(), to);
            outcome = outcome.or(sent);
        }
        outcome.map(drop)
    }

    /// Reads one waiting datagram, and returns its addresses if it answers `query`.
    fn receive(&self, socket: &UdpSocket, query: &Query) -> Option<Vec<IpAddr>> {
        let mut buffer = [0; DATAGRAM_BYTES_MAX];
        let (len, sender) = socket.recv_from(&mut buffer).ok()?;
        if !self.may_answer(sender) {
            return None;
        }
        let addrs = query.parse_multicast_answers(&buffer[..len])?.addresses();
        (!addrs.is_empty()).then_some(addrs)
    }

    /// Returns whether `sender` is a responder's port (section 6), and not on the internet (section 11).
    fn may_answer(&self, sender: SocketAddr) -> bool {
        let ip = sender.ip();
        let is_near = !AddressScope::is_public(ip) || self.lans.iter().any(|lan| lan.contains(ip));
        is_near && sender.port() == self.group.port()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPLY: &[u8] =
        b"\0\x07\x84\0\0\0\0\x01\0\0\0\0\x02tv\x05local\0\0\x01\0\x01\0\0\0\x0a\0\x04\x0a\0\0\x09";
    const SHORT: Duration = Duration::from_millis(10);

    fn client_of(device: &UdpSocket) -> Client {
        let sockets = vec![open(Ipv4Addr::LOCALHOST.into()).unwrap()];
        Client { sockets, group: device.local_addr().unwrap(), lans: Vec::new() }
    }

    fn query() -> Query {
        Query::multicast(7, "tv.local").unwrap()
    }

    #[test]
    fn a_lost_query_is_repeated_and_other_datagrams_are_ignored() {
        let device = UdpSocket::bind("127.0.0.1:0").unwrap();
        let client = client_of(&device);
        std::thread::spawn(move || {
            device.recv_from(&mut [0; 512]).unwrap();
            let (_, sender) = device.recv_from(&mut [0; 512]).unwrap();
            device.send_to(b"noise", sender).unwrap();
            device.send_to(REPLY, sender).unwrap();
        });
        let addrs = client.ask(&query(), &[], &[SHORT, Duration::from_secs(20)]).unwrap();
        assert_eq!(addrs, [IpAddr::from([10, 0, 0, 9])]);
    }

    // macOS and the BSDs have no loopback address other than 127.0.0.1.
    #[cfg(target_os = "linux")]
    #[test]
    fn a_device_that_misses_multicast_is_asked_at_its_last_address() {
        let device = UdpSocket::bind("127.0.0.1:0").unwrap();
        let last = device.local_addr().unwrap().ip();
        let mut client = client_of(&device);
        client.group.set_ip([127, 0, 0, 2].into());
        std::thread::spawn(move || {
            let (_, sender) = device.recv_from(&mut [0; 512]).unwrap();
            device.send_to(REPLY, sender).unwrap();
        });
        let addrs = client.ask(&query(), &[last], &[SHORT, Duration::from_secs(20)]).unwrap();
        assert_eq!(addrs, [IpAddr::from([10, 0, 0, 9])]);
    }

    #[test]
    fn no_reply_means_no_addresses() {
        let device = UdpSocket::bind("127.0.0.1:0").unwrap();
        assert!(client_of(&device).ask(&query(), &[], &[SHORT]).unwrap().is_empty());
    }

    #[test]
    fn only_a_nearby_responder_may_answer() {
        let lans = vec!["203.0.113.0/24".parse().unwrap()];
        let client = Client { sockets: Vec::new(), group: GROUP, lans };
        for (sender, expected) in [
            ("192.168.1.9:5353", true),
            ("203.0.113.9:5353", true),
            ("192.168.1.9:53", false),
            ("198.51.100.9:5353", false),
        ] {
            assert_eq!(client.may_answer(sender.parse().unwrap()), expected, "{sender}");
        }
    }
}

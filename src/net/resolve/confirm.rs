//! Confirms with a name server that a name does not exist.
//!
//! The system's resolver can report "no such name" although no name server has answered. glibc
//! returns the result of the last module in `nsswitch.conf`, which on RHEL is `myhostname`, and
//! macOS reports the same error whenever it has no network. Trusting this error would turn an
//! unresponsive name server into an outage of every target, so the servers in `resolv.conf` are
//! queried directly.
//!
//! The opposite happens too. systemd-resolved rejects an unknown name without a dot with SERVFAIL,
//! which is also what a resolver replies when the server behind it is dead. A query that only
//! that server can answer tells the two apart.
//!
//! musl discards a name's IPv4 addresses if the query for its IPv6 addresses gets an error, which
//! home routers often give for their own names. The server's reply then supplies the addresses.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;

use super::cache::{LOCAL_NAME_REJECTED, SHORT_NAME_REJECTED, is_negative_answer};
use crate::base::error::tidy_os_message;
use crate::model::RecordType;
use crate::net::dns::transport::UdpClient;
use crate::net::dns::{Query, Reply, ResponseCode};
use crate::sys::clock;
use crate::sys::files;

const NSSWITCH: &str = "/etc/nsswitch.conf";
pub(super) const RESOLV_CONF: &str = "/etc/resolv.conf";
const IS_MUSL: bool = cfg!(target_env = "musl");
const DNS_PORT: u16 = 53;
/// How long to wait for each name server on the first and the second attempt.
const TIMEOUTS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(3)];
/// The number of servers that the system's resolver uses (`MAXNS`).
const SERVERS_MAX: usize = 3;
/// Maximum number of search domains to check, like the C resolver's `MAXDNSRCH`.
const SEARCH_DOMAINS_MAX: usize = 6;
const CONFIG_BYTES_MAX: usize = 64 * 1024;

/// Asks the name servers about `host`, for which the system's resolver has returned `error`.
///
/// # Errors
///
/// Returns the system's error, unless the name servers contradict it or show that the name is gone.
/// If they don't confirm a "no such name" error, the cause of that is returned instead.
pub(super) fn check_failure(host: &str, error: io::Error) -> io::Result<Vec<IpAddr>> {
    // Windows has no `resolv.conf`, and has its own error code for an unresponsive name server.
    if cfg!(windows) {
        return Err(error);
    }
    let is_negative = is_negative_answer(&error);
    let may_be_rejected = !host.contains('.') || is_multicast_name(host);
    if !(is_negative || may_be_rejected || IS_MUSL) || !uses_dns(&read_config(NSSWITCH)?) {
        return Err(error);
    }

    let config = ResolverConfig::parse(&read_config(RESOLV_CONF)?);
    match config.verdict(host, is_negative, &TIMEOUTS) {
        Ok(Verdict::Exists(addrs)) if IS_MUSL && !addrs.is_empty() => Ok(addrs),
        // The server may have only just recovered.
        Ok(Verdict::Exists(_)) => system_lookup(host),
        Ok(Verdict::Rejected) if host.contains('.') => Err(io::Error::other(LOCAL_NAME_REJECTED)),
        Ok(Verdict::Rejected) => Err(io::Error::other(SHORT_NAME_REJECTED)),
        Err(cause) if is_negative => Err(cause),
        Ok(Verdict::Absent) | Err(_) => Err(error),
    }
}

/// Returns whether a server in `resolv.conf` can answer for names on the internet.
pub(super) fn has_working_server() -> bool {
    let (Ok(text), Some(query)) = (read_config(RESOLV_CONF), control_query()) else { return false };
    ask(&ResolverConfig::parse(&text).servers, &query, false, &TIMEOUTS).is_ok()
}

/// Returns whether `host` is a name that multicast DNS may know, such as `printer.local`.
pub(super) fn is_multicast_name(host: &str) -> bool {
    let domain = host.trim_end_matches('.').split_once('.').map(|(_, domain)| domain);
    domain.is_some_and(|domain| domain.eq_ignore_ascii_case("local"))
}

pub(super) fn system_lookup(host: &str) -> io::Result<Vec<IpAddr>> {
    Ok((host, 0).to_socket_addrs()?.map(|addr| addr.ip()).collect())
}

/// Reads a system configuration file. A missing file counts as empty.
pub(super) fn read_config(path: &str) -> io::Result<String> {
    let path = Path::new(path);
    if !files::exists(path) {
        return Ok(String::new());
    }
    let bytes = files::read_prefix(path, CONFIG_BYTES_MAX).map_err(io::Error::other)?;
    Ok(String::from_utf8_lossy_owned(bytes))
}

/// Returns the modules with which this `nsswitch.conf` looks up hosts.
fn host_modules(nsswitch: &str) -> impl Iterator<Item = &str> {
    let mut lines = nsswitch.lines().map(|line| line.split('#').next().unwrap_or_default());
    let modules = lines.find_map(|line| line.trim_start().strip_prefix("hosts:"));
    modules.unwrap_or("dns").split([' ', '\t', '[', ']'])
}

fn uses_dns(nsswitch: &str) -> bool {
    host_modules(nsswitch).any(|module| module == "dns" || module == "resolve")
}

/// What the name servers report about a name.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    /// The name has records, with these IPv4 addresses among them.
    Exists(Vec<IpAddr>),
    Absent,
    /// They reply to this name with an error, although they work.
    Rejected,
}

/// The settings in `resolv.conf` that determine which name servers are queried and which search
/// domains are tried.
#[derive(Debug, PartialEq, Eq)]
struct ResolverConfig {
    servers: Vec<SocketAddr>,
    search_domains: Vec<String>,
    /// A name with fewer dots than this is tried in the search domains first.
    ndots: usize,
}

impl ResolverConfig {
    /// Parses the text of `resolv.conf`, ignoring lines that it does not understand.
    fn parse(text: &str) -> ResolverConfig {
        let mut servers = Vec::new();
        let mut search_domains = Vec::new();
        let mut ndots = 1;
        for line in text.lines() {
            let mut words = line.split(['#', ';']).next().unwrap_or_default().split_whitespace();
            match words.next() {
                Some("nameserver") => servers.extend(words.next().and_then(parse_server)),
                Some("search" | "domain") => {
                    search_domains = words.take(SEARCH_DOMAINS_MAX).map(String::from).collect();
                }
                Some("options") => {
                    let value = words.find_map(|word| word.strip_prefix("ndots:")?.parse().ok());
                    ndots = value.unwrap_or(ndots);
                }
                _ => {}
            }
        }

        servers.truncate(SERVERS_MAX);
        // Like the system's resolver, default to a name server on this host.
        if servers.is_empty() {
            servers.push((Ipv4Addr::LOCALHOST, DNS_PORT).into());
        }
        ResolverConfig { servers, search_domains, ndots }
    }

    /// Returns the fully qualified names to query for `host`. The host counts as nonexistent only
    /// if none of them exists.
    fn candidates(&self, host: &str) -> Vec<String> {
        let mut names = Vec::new();
        if !host.ends_with('.') && host.matches('.').count() < self.ndots {
            names.extend(self.search_domains.iter().map(|domain| format!("{host}.{domain}")));
        }
        names.push(host.to_string());
        names
    }

    /// Asks the name servers about `host`. `is_reported_absent` is set if the system's resolver has
    /// reported that there is no such name.
    ///
    /// # Errors
    ///
    /// Fails if no server gives a definite answer.
    fn verdict(
        &self,
        host: &str,
        is_reported_absent: bool,
        timeouts: &[Duration],
    ) -> io::Result<Verdict> {
        for name in self.candidates(host) {
            // Skip a name that can't be encoded, because it can't exist.
            let Some(query) = address_query(&name) else { continue };
            // An error for a `.local` name doesn't contradict what multicast DNS has found.
            let accept_errors = is_in_local(&name) && (is_reported_absent || name != host);
            match ask(&self.servers, &query, accept_errors, timeouts) {
                Ok((reply, message)) if reply.answer_count > 0 => {
                    let answers = query.parse_answers(&message).unwrap_or_default();
                    return Ok(Verdict::Exists(answers.addresses()));
                }
                Ok(_) => {}
                Err(_) if name == host && self.all_reject(host, timeouts) => {
                    return Ok(Verdict::Rejected);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Verdict::Absent)
    }

    /// Returns whether `host` is a short or `.local` name to which every server replies with an
    /// error, right after it has shown that it works.
    fn all_reject(&self, host: &str, timeouts: &[Duration]) -> bool {
        if host.contains('.') && !is_in_local(host) {
            return false;
        }
        let (Some(control), Some(query)) = (control_query(), address_query(host)) else {
            return false;
        };
        self.servers.chunks(1).all(|server| {
            ask(server, &control, false, timeouts).is_ok()
                && ask(server, &query, true, timeouts).is_ok_and(|(reply, _)| !is_definite(reply))
        })
    }
}

/// Returns a random name. No cache holds it, and a container's resolver has to forward it.
pub(super) fn control_name() -> String {
    format!("tcpmon-{:016x}.example.com", clock::random())
}

fn control_query() -> Option<Query> {
    address_query(&control_name())
}

fn address_query(name: &str) -> Option<Query> {
    Query::new(clock::random() as u16, name, RecordType::A)
}

/// Sends `query` to the `servers` in turn, and returns the first NOERROR or NXDOMAIN reply. If
/// `accept_errors` is set, returns the first reply of any kind.
///
/// Makes one pass over the servers for each entry in `timeouts`, and then fails with the last
/// server's error.
fn ask(
    servers: &[SocketAddr],
    query: &Query,
    accept_errors: bool,
    timeouts: &[Duration],
) -> io::Result<(Reply, Vec<u8>)> {
    let mut last_error = String::new();
    for timeout in timeouts {
        for server in servers {
            let cause = match exchange(*server, query, *timeout) {
                Ok((reply, message)) if accept_errors || is_definite(reply) => {
                    return Ok((reply, message));
                }
                Ok((reply, _)) => reply.code.to_string(),
                Err(error) => tidy_os_message(&error),
            };
            last_error = format!("name server {}: {cause}", server.ip());
        }
    }
    Err(io::Error::other(last_error))
}

fn parse_server(text: &str) -> Option<SocketAddr> {
    if text.contains('%') {
        // Let the system parse an address such as `fe80::1%eth0`, because only it can map the
        // interface name to an index.
        return (text, DNS_PORT).to_socket_addrs().ok()?.next();
    }
    Some(SocketAddr::new(text.parse().ok()?, DNS_PORT))
}

fn is_definite(reply: Reply) -> bool {
    reply.code == ResponseCode::NOERROR || reply.code == ResponseCode::NXDOMAIN
}

/// Returns whether `name` is in `.local`, for which even a working name server may report errors.
fn is_in_local(name: &str) -> bool {
    let top_level = name.trim_end_matches('.').rsplit_once('.');
    top_level.is_some_and(|(_, top_level)| top_level.eq_ignore_ascii_case("local"))
}

/// Sends `query` over UDP and waits for its reply, ignoring any other datagrams.
fn exchange(server: SocketAddr, query: &Query, timeout: Duration) -> io::Result<(Reply, Vec<u8>)> {
    let deadline = clock::mono().after(timeout);
    let client = UdpClient::connect(server)?;
    client.send(query)?;
    while let Some(message) = client.receive(deadline)? {
        if let Some(reply) = query.parse_reply(&message) {
            return Ok((reply, message));
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::UdpSocket;

    const NOERROR: u8 = 0;
    const SERVFAIL: u8 = 2;
    const NXDOMAIN: u8 = 3;
    const REFUSED: u8 = 5;
    const LONG: [Duration; 1] = [Duration::from_secs(20)];

    /// Starts a server that answers one query for each given response code and answer count. Each
    /// reply is preceded by one with the wrong ID.
    fn server(replies: &[(u8, u8)]) -> SocketAddr {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let addr = socket.local_addr().unwrap();
        let replies = replies.to_vec();
        std::thread::spawn(move || {
            for (code, answer_count) in replies {
                let mut message = [0; 512];
                let (len, client) = socket.recv_from(&mut message).unwrap();
                message[2] |= 0x80;
                message[0] ^= 1;
                socket.send_to(&message[..len], client).unwrap();
                message[0] ^= 1;
                message[3] = code;
                message[7] = answer_count;
                socket.send_to(&message[..len], client).unwrap();
            }
        });
        addr
    }

    fn config(servers: &[SocketAddr]) -> ResolverConfig {
        ResolverConfig { servers: servers.to_vec(), ..ResolverConfig::parse("search lan") }
    }

    #[test]
    fn only_a_definite_answer_confirms_that_a_name_is_gone() {
        let failed = || Err("name server 127.0.0.1: SERVFAIL");
        for (host, replies, expected) in [
            ("shop.example.org", &[(NXDOMAIN, 0)][..], Ok(Verdict::Absent)),
            ("shop.example.org", &[(NOERROR, 0)], Ok(Verdict::Absent)),
            ("shop.example.org", &[(NOERROR, 1)], Ok(Verdict::Exists(Vec::new()))),
            ("shop.example.org", &[(SERVFAIL, 0), (NXDOMAIN, 0), (SERVFAIL, 0)], failed()),
            ("shop.example.org", &[(REFUSED, 0)], Err("name server 127.0.0.1: REFUSED")),
            ("printer.local", &[(REFUSED, 0)], Ok(Verdict::Absent)),
            // The first query is for `nas.lan`.
            ("nas", &[(NXDOMAIN, 0), (NXDOMAIN, 0)], Ok(Verdict::Absent)),
            ("nas", &[(NOERROR, 1)], Ok(Verdict::Exists(Vec::new()))),
            ("nas", &[(SERVFAIL, 0), (NXDOMAIN, 0), (SERVFAIL, 0)], failed()),
        ] {
            let result = config(&[server(replies)]).verdict(host, true, &LONG);
            let result = result.map_err(|error| error.to_string());
            assert_eq!(result, expected.map_err(String::from), "{host} {replies:?}");
        }
    }

    #[test]
    fn a_name_is_rejected_only_by_servers_that_work() {
        // The replies are for the name, for a random name, and for the name again.
        let rejects = &[(SERVFAIL, 0), (NXDOMAIN, 0), (SERVFAIL, 0)][..];
        let refuses = &[(REFUSED, 0), (NOERROR, 0), (REFUSED, 0)][..];
        let has_no_upstream = &[(SERVFAIL, 0), (SERVFAIL, 0)][..];
        let recovers = &[(SERVFAIL, 0), (NXDOMAIN, 0), (NOERROR, 1)][..];
        for (host, replies, is_rejected) in [
            ("media", &[rejects][..], true),
            ("media", &[rejects, refuses], true),
            ("printer.local", &[refuses], true),
            ("media", &[has_no_upstream], false),
            ("media", &[rejects, has_no_upstream], false),
            ("media", &[recovers], false),
            ("printer.local", &[has_no_upstream], false),
        ] {
            let servers = replies.iter().map(|replies| server(replies)).collect();
            let config = ResolverConfig { servers, ..ResolverConfig::parse("") };
            let verdict = config.verdict(host, false, &LONG).ok();
            assert_eq!(verdict, is_rejected.then_some(Verdict::Rejected), "{host} {replies:?}");
        }
    }

    #[test]
    fn a_silent_server_confirms_nothing() {
        let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
        let config = config(&[silent.local_addr().unwrap()]);
        let error =
            config.verdict("shop.example.org", true, &[Duration::from_millis(20)]).unwrap_err();
        assert_eq!(error.to_string(), "name server 127.0.0.1: timed out");
        assert!(!is_negative_answer(&error));
    }

    #[test]
    fn one_working_server_is_enough() {
        let config = config(&[server(&[(SERVFAIL, 0)]), server(&[(NXDOMAIN, 0)])]);
        assert_eq!(config.verdict("shop.example.org", true, &LONG).unwrap(), Verdict::Absent);
    }

    #[test]
    fn resolv_conf_is_read_as_the_system_reads_it() {
        let config = ResolverConfig::parse(
            "# nameserver 192.0.2.9\nnameserver 192.0.2.1 # office\nnameserver nonsense\n\
             domain old.example\nsearch a.example b.example\noptions rotate ndots:2\n\
             nameserver\t2001:db8::1\nnameserver 192.0.2.3\nnameserver 192.0.2.4\n",
        );
        let servers = ["192.0.2.1:53", "[2001:db8::1]:53", "192.0.2.3:53"];
        assert_eq!(config.servers, servers.map(|server| server.parse().unwrap()));
        assert_eq!(config.candidates("db.x"), ["db.x.a.example", "db.x.b.example", "db.x"]);
        assert_eq!(config.candidates("db."), ["db."]);
        assert_eq!(config.candidates("db.example.org"), ["db.example.org"]);
        assert_eq!(ResolverConfig::parse("").servers, ["127.0.0.1:53".parse().unwrap()]);
    }

    #[test]
    fn a_host_without_dns_needs_no_confirmation() {
        for (nsswitch, expected) in [
            ("passwd: files\nhosts:      files dns myhostname\n", true),
            ("hosts: files myhostname resolve[!UNAVAIL=return]", true),
            ("", true),
            ("hosts: files # dns", false),
            ("#hosts: dns\nhosts: files mdns4", false),
        ] {
            assert_eq!(uses_dns(nsswitch), expected, "{nsswitch}");
        }
    }

    #[test]
    fn multicast_dns_is_only_for_names_directly_in_local() {
        assert!(is_multicast_name("printer.local") && is_multicast_name("Printer.LOCAL."));
        for host in ["printer", "local", "printer.lan", "files.corp.local"] {
            assert!(!is_multicast_name(host), "{host}");
        }
    }
}

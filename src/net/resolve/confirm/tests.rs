//! Tests the confirmation of negative answers against name servers on loopback.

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
    for (host, replies, expected) in [
        ("shop.example.org", &[(NXDOMAIN, 0)][..], Ok(false)),
        ("shop.example.org", &[(NOERROR, 0)], Ok(false)),
        ("shop.example.org", &[(NOERROR, 1)], Ok(true)),
        ("shop.example.org", &[(SERVFAIL, 0)], Err("name server 127.0.0.1: SERVFAIL")),
        ("shop.example.org", &[(REFUSED, 0)], Err("name server 127.0.0.1: REFUSED")),
        ("printer.local", &[(REFUSED, 0)], Ok(false)),
        // The first query is for `nas.lan`.
        ("nas", &[(NXDOMAIN, 0), (SERVFAIL, 0)], Ok(false)),
        ("nas", &[(NOERROR, 1)], Ok(true)),
        ("nas", &[(SERVFAIL, 0)], Err("name server 127.0.0.1: SERVFAIL")),
    ] {
        let result = config(&[server(replies)]).has_records(host, &LONG);
        let result = result.map_err(|error| error.to_string());
        assert_eq!(result, expected.map_err(String::from), "{host} {replies:?}");
    }
}

#[test]
fn a_silent_server_confirms_nothing() {
    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    let config = config(&[silent.local_addr().unwrap()]);
    let error = config.has_records("shop.example.org", &[Duration::from_millis(20)]).unwrap_err();
    assert_eq!(error.to_string(), "name server 127.0.0.1: timed out");
    assert!(!is_negative_answer(&error));
}

#[test]
fn one_working_server_is_enough() {
    let config = config(&[server(&[(SERVFAIL, 0)]), server(&[(NXDOMAIN, 0)])]);
    assert!(!config.has_records("shop.example.org", &LONG).unwrap());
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

//! Tests ping and DNS checks through an agent's on-demand probes, with a scripted `ping` and a
//! scripted name server. The `kinds` suite uses the real ones.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::{fs, thread};

use super::support::{Answer, Running, Site, get, own_loopback, program, until};
use super::web::http_of;

const UP: &str = "\nprobe_success 1\n";
const TRUNCATED: u8 = 0x02;

/// Starts an agent that looks for `ping` in the site's directory first.
fn start_agent(site: &Site, options: &[&str]) -> Running {
    let modules =
        r#"{"modules":[{"name":"quick","timeout":"300ms"},{"name":"ssh","script":"ssh"}]}"#;
    fs::write(site.path("modules.json"), modules).unwrap();
    let mut command = program("tcpmon-agent");
    command.args(["--data", "a", "--name", "a", "--modules", "modules.json"]);
    command.args(["--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]).args(options);
    command.current_dir(site.path("")).env("PATH", site.path(""));
    Running::start(&mut command)
}

fn probe(http: SocketAddr, target: &str) -> Answer {
    get(http, &format!("/probe?target={target}"))
}

fn reason(word: &str) -> String {
    format!("probe_failure_reason{{reason=\"{word}\"}} 1\n")
}

/// Returns a reply to `query` with the given response code, and one address if that is zero.
fn reply(query: &[u8], code: u8) -> Vec<u8> {
    let mut reply = query.to_vec();
    reply[2] |= 0x80;
    reply[3] = code;
    if code == 0 {
        reply[7] = 1;
        reply.extend(b"\xc0\x0c\0\x01\0\x01\0\0\0\x05\0\x04\xc0\0\x02\x07");
    }
    reply
}

/// Answers one query on `socket` with the datagrams that `respond` returns for it.
fn answer_once(socket: UdpSocket, respond: fn(&[u8], SocketAddr) -> Vec<Vec<u8>>) {
    thread::spawn(move || {
        let mut query = [0; 512];
        let (len, client) = socket.recv_from(&mut query).unwrap();
        for datagram in respond(&query[..len], client) {
            socket.send_to(&datagram, client).unwrap();
        }
    });
}

fn name_server() -> (UdpSocket, String) {
    let socket = UdpSocket::bind((own_loopback(), 0)).unwrap();
    let target = format!("dns://{}/example.org", socket.local_addr().unwrap());
    (socket, target)
}

#[test]
fn a_dns_probe_ignores_replies_with_another_id_question_or_source() {
    let site = Site::new(1);
    let mut agent = start_agent(&site, &["--allow", "127.0.0.0/8"]);
    let http = http_of(&mut agent);
    let (socket, target) = name_server();
    answer_once(socket, |query, client| {
        let stranger = UdpSocket::bind((own_loopback(), 0)).unwrap();
        stranger.send_to(&reply(query, 2), client).unwrap();
        let mut other_id = reply(query, 2);
        other_id[0] ^= 1;
        let mut other_name = reply(query, 2);
        other_name[13] = b'x';
        vec![other_id, other_name, b"noise".to_vec(), reply(query, 0)]
    });
    probe(http, &target).status(200).has(UP);

    let (socket, target) = name_server();
    answer_once(socket, |query, _| vec![reply(query, 2)]);
    probe(http, &target).has(&reason("mismatch"));

    let (_silent, target) = name_server();
    probe(http, &format!("{target}&module=quick")).has(&reason("timeout"));
    probe(http, &format!("{target}&module=ssh")).status(400).has("only applies to a TCP address");
}

#[test]
fn a_truncated_reply_is_fetched_over_tcp() {
    let site = Site::new(1);
    let mut agent = start_agent(&site, &["--allow", "127.0.0.0/8"]);
    let http = http_of(&mut agent);
    let (socket, target) = name_server();
    let listener = TcpListener::bind(socket.local_addr().unwrap()).unwrap();
    answer_once(socket, |query, _| {
        let mut truncated = query.to_vec();
        truncated[2] |= 0x80 | TRUNCATED;
        vec![truncated]
    });
    thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut len = [0; 2];
        stream.read_exact(&mut len).unwrap();
        let mut query = vec![0; u16::from_be_bytes(len).into()];
        stream.read_exact(&mut query).unwrap();
        let reply = reply(&query, 0);
        stream.write_all(&(reply.len() as u16).to_be_bytes()).unwrap();
        stream.write_all(&reply).unwrap();
    });
    probe(http, &target).status(200).has(UP);
}

#[test]
fn a_configured_target_permits_only_its_own_kind_of_probe() {
    let site = Site::new(1);
    let mut agent = start_agent(&site, &[]);
    let at = agent.listening();
    let http = http_of(&mut agent);
    let (socket, target) = name_server();
    let fleet = format!(
        r#"{{"agents":[{{"name":"a","address":"{at}"}}],"defaults":{{"interval":"200ms"}},
            "targets":["{target}"]}}"#
    );
    fs::write(site.path("fleet.json"), fleet).unwrap();
    let _manager = site.serve(&[]);
    let configured = format!("{target}&module=quick");
    until("it is configured", || (probe(http, &configured).status == 200).then_some(()));

    let server = socket.local_addr().unwrap();
    probe(http, &server.to_string()).status(403);
    probe(http, &format!("dns://{server}/example.net")).status(403);
    probe(http, &format!("ping://{}", server.ip())).status(403);
}

#[cfg(target_os = "linux")]
#[test]
fn ping_gets_an_allowed_address_and_its_own_time_is_reported() {
    use std::os::unix::fs::PermissionsExt;

    let site = Site::new(1);
    let script = r#"#!/bin/sh
echo "$*" >>arguments
case $* in
*127.0.0.1) echo "64 bytes from 127.0.0.1: seq=0 ttl=64 time=0.250 ms" ;;
*127.0.0.2) echo "1 packets transmitted, 0 packets received, 100% packet loss" && exit 1 ;;
*127.0.0.3) echo "ping: permission denied (are you root?)" >&2 && exit 1 ;;
-i*127.0.0.5) echo "64 bytes from 127.0.0.5: icmp_seq=1 ttl=64 time=0.5 ms" && exec /bin/sleep 600 ;;
*127.0.0.5) printf 'From 127.0.0.1 icmp_seq=1 Redirect Host\n1 packets transmitted, 0 received' ;;
-i*127.0.0.11) /bin/sleep 1 && echo "64 bytes from 127.0.0.11: icmp_seq=1 ttl=64 time=1 ms" ;;
*127.0.0.11) /bin/sleep 2 && printf 'From 127.0.0.1 icmp_seq=1 Redirect Host\n1 packets transmitted, 0 received' ;;
-n*127.0.0.6) echo "ping: Unknown option 'n'" >&2 && exit 1 ;;
*127.0.0.6) echo "64 bytes from 127.0.0.6: icmp_seq=1 ttl=64 time=2 ms" ;;
*127.0.0.7) echo "36 bytes from 127.0.0.1: Time to live exceeded" && exec /bin/sleep 600 ;;
--version) echo "toybox 0.8.9" ;;
*127.0.0.8) /bin/sleep 2 && echo "64 bytes from 127.0.0.8: icmp_seq=1 ttl=64 time=1 ms" ;;
*127.0.0.9) /bin/sleep 2 && echo "1 packets transmitted, 0 received" && exit 1 ;;
*127.0.0.10) echo "64 bytes from 127.0.0.10: icmp_seq=1 ttl=64 time=700 ms" ;;
*) echo "PING 127.0.0.4" && exec /bin/sleep 600 ;;
esac
"#;
    fs::write(site.path("ping"), script).unwrap();
    fs::set_permissions(site.path("ping"), fs::Permissions::from_mode(0o755)).unwrap();
    let mut agent = start_agent(&site, &["--allow", "127.0.0.0/28"]);
    let http = http_of(&mut agent);

    probe(http, "ping://localhost").has(UP).has("\nprobe_duration_seconds 0.00025\n");
    probe(http, "ping://127.0.0.5").has(UP).has("\nprobe_duration_seconds 0.0005\n");
    // A program that was slow to start gets that time again for the request after a redirect.
    probe(http, "ping://127.0.0.11&module=quick").has(UP);
    probe(http, "ping://127.0.0.6").has(UP);
    probe(http, "ping://127.0.0.7").has(&reason("unreachable"));
    probe(http, "ping://127.0.0.2").has(&reason("timeout"));
    probe(http, "ping://127.0.0.3").has(&reason("local"));
    probe(http, "ping://127.0.0.4&module=quick").has(&reason("timeout"));
    // The time that the program takes to start doesn't count, but that of a late reply does.
    probe(http, "ping://127.0.0.8&module=quick").has(UP);
    probe(http, "ping://127.0.0.9&module=quick").has(&reason("timeout"));
    probe(http, "ping://127.0.0.10&module=quick").has(&reason("timeout"));
    probe(http, "ping://127.0.0.99").has(&reason("local"));
    let arguments = fs::read_to_string(site.path("arguments")).unwrap();
    assert!(!arguments.contains("localhost") && !arguments.contains("127.0.0.99"), "{arguments}");
}

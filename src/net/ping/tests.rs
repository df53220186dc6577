//! Tests the command lines and the output of each variant of `ping`.
//!
//! The output of the implementations for Linux was recorded. That of the other systems follows
//! their manuals and source code.

use super::output::{Output, has_icmp_message, parse_traceroute, parse_unix, parse_windows};
use super::*;

const V4: &str = "10.0.2.9";
const V6: &str = "fd00:2::9";
const ELAPSED_US: u64 = 30_000;
const FOREIGN: &str = "the reply came from another address, 10.0.1.2";
const IPUTILS_LOST: &str = "PING 10.0.2.9 (10.0.2.9) 56(84) bytes of data.\n\n\
    --- 10.0.2.9 ping statistics ---\n1 packets transmitted, 0 received, 100% packet loss, time 0ms\n";
const BSD_LOST: &str = "PING 10.0.2.9 (10.0.2.9): 56 data bytes\n\n\
    --- 10.0.2.9 ping statistics ---\n1 packets transmitted, 0 packets received, 100% packet loss\n";

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn reply(us: u64) -> EchoOutcome {
    EchoOutcome::Reply(Duration::from_micros(us))
}

fn unreachable(reason: &str) -> EchoOutcome {
    let router = reason.split_once("reported by ").map(|(_, router)| router.parse().unwrap());
    EchoOutcome::Unreachable { reason: reason.to_string(), router }
}

fn exceeded(router: &str) -> EchoOutcome {
    EchoOutcome::TimeExceeded(ip(router))
}

fn output(stdout: &str, stderr: &str) -> Output {
    let (stdout, stderr) = (stdout.to_string(), stderr.to_string());
    Output { stdout, stderr, status: Status::Exited(1), elapsed: Duration::from_micros(ELAPSED_US) }
}

fn unix(stdout: &str, stderr: &str) -> Result<EchoOutcome, String> {
    parse_unix(&output(stdout, stderr), ip(V4))
}

#[test]
fn each_system_gets_its_own_options() {
    for (system, addr, expected) in [
        ("iputils", V4, "ping -n -c 1 -W 2 -s 16 -t 3"),
        ("iputils", V6, "ping -n -c 1 -W 2 -s 16 -t 3"),
        ("busybox", V6, "ping -n -c 1 -W 2 -s 16 -t 3"),
        ("toybox", V6, "ping -c 1 -W 2 -s 16 -t 3"),
        ("inetutils", V4, "ping -n -c 1 -W 2 -s 16 --ttl 3"),
        ("inetutils", V6, "ping6 -n -c 1 -i 2 -s 16 --ttl 3"),
        ("android", V4, "ping -n -c 1 -W 2 -s 16 -t 3"),
        ("macos", V4, "ping -n -c 1 -W 1500 -s 24 -m 3"),
        ("macos", V6, "ping6 -n -c 1 -i 2 -s 24 -h 3"),
        ("freebsd", V4, "ping -n -c 1 -W 1500 -s 24 -m 3"),
        ("freebsd", V6, "ping -n -c 1 -W 1500 -s 24 -m 3"),
        ("netbsd", V4, "ping -n -c 1 -w 2 -s 24 -T 3"),
        ("openbsd", V4, "ping -n -c 1 -w 2 -s 24 -t 3"),
        ("openbsd", V6, "ping6 -n -c 1 -i 2 -s 24 -h 3"),
        ("windows", V6, "ping.exe -n 1 -w 1500 -i 3"),
    ] {
        let timeout = Duration::from_millis(1500);
        let variant = Variant::of(system, ip(addr));
        let arguments = variant.arguments(EchoRequest { addr: ip(addr), timeout, ttl: Some(3) }, 0);
        let command = format!("{} {}", variant.program, arguments.join(" "));
        assert_eq!(command, format!("{expected} {addr}"), "{system}");
    }
}

#[test]
fn a_running_program_has_answered_once_it_has_printed_a_reply_or_an_error() {
    for (stdout, stderr, expected) in [
        ("PING 10.0.2.9\n", "", EchoOutcome::Lost),
        ("36 bytes from 10.0.1.2: Time to live exceeded\n", "", exceeded("10.0.1.2")),
        ("36 bytes from 10.0.1.2: Redirect Host(New addr: 10.0.1.3)\n", "", EchoOutcome::Lost),
        ("64 bytes from 10.0.1.2: seq=0 ttl=64 time=0.156 ms\n", "", EchoOutcome::Lost),
        ("", "ping: sendto: Host is down\n", unreachable("host is down")),
    ] {
        let running = Output { status: Status::Running, ..output(stdout, stderr) };
        assert_eq!(parse_unix(&running, ip(V4)), Ok(expected), "{stdout}{stderr}");
    }
}

#[test]
fn traceroute_is_read_and_a_refusal_is_no_loss() {
    let header = "traceroute to 10.0.2.9 (10.0.2.9), 2 hops max, 46 byte packets\n";
    let no_route = Some(unreachable("network is unreachable"));
    for (line, stderr, expected) in [
        (" 2  10.0.1.2  0.008 ms", "", Some(exceeded("10.0.1.2"))),
        ("12  fe80::1%eth0  0.008 ms", "", Some(exceeded("fe80::1"))),
        (" 2  10.0.2.9  1.500 ms !", "", Some(reply(1500))),
        (" 2  10.0.1.2  0.009 ms !A", "", Some(unreachable("unreachable, reported by 10.0.1.2"))),
        (" 2  *", "", Some(EchoOutcome::Lost)),
        ("", "connect: Network is unreachable", no_route.clone()),
        ("", "traceroute: can't connect to remote host: Network is unreachable", no_route),
        ("", "traceroute: socket: Operation not permitted", None),
        (" 2", "traceroute: sendto: Operation not permitted", None),
        ("", "traceroute: invalid option -- 'I'", None),
    ] {
        let output = output(&format!("{header}{line}\n"), stderr);
        assert_eq!(parse_traceroute(&output, ip(V4)).ok(), expected, "{line}{stderr}");
    }
}

#[test]
fn a_request_is_repeated_after_a_redirect_without_sending_more() {
    for line in [
        "From 10.0.1.2 icmp_seq=1 Redirect Host(New nexthop: 10.0.1.3)",
        "92 bytes from 10.0.1.2: Redirect Host",
    ] {
        assert!(has_icmp_message(&format!("{line}\n{IPUTILS_LOST}")), "{line}");
    }
    assert!(!has_icmp_message(IPUTILS_LOST));

    let request = EchoRequest { addr: ip(V4), timeout: Duration::from_millis(1900), ttl: None };
    let arguments = Variant::of("iputils", request.addr).lasting_arguments(request, 0);
    assert_eq!(arguments.join(" "), "-i 4 -n -c 4 -W 2 -s 16 10.0.2.9");
}

#[test]
fn a_reply_after_the_wait_counts_as_lost() {
    let stdout = "1 packets transmitted, 1 packets received, 0.0% packet loss, \
                  1 packets out of wait time\n";
    assert_eq!(unix(stdout, ""), Ok(EchoOutcome::Lost));
}

#[test]
fn replies_and_icmp_errors_are_read_on_unix() {
    for (line, expected) in [
        // iputils
        ("64 bytes from 10.0.2.9: icmp_seq=1 ttl=64 time=0.118 ms", reply(118)),
        ("64 bytes from fd00:2::9: icmp_seq=1 ttl=64 time=12.5 ms", reply(12_500)),
        ("64 bytes from 10.0.2.9: icmp_seq=1 ttl=64 time=1204 ms", reply(1_204_000)),
        ("From 10.0.1.2 icmp_seq=1 Time to live exceeded", exceeded("10.0.1.2")),
        ("From fd00:1:: icmp_seq=1 Time exceeded: Hop limit", exceeded("fd00:1::")),
        ("From fe80::1%eth0 icmp_seq=1 Time exceeded: Hop limit", exceeded("fe80::1")),
        (
            "From 10.0.1.2 icmp_seq=1 Destination Host Unreachable",
            unreachable("destination host unreachable, reported by 10.0.1.2"),
        ),
        ("From 10.0.1.2: icmp_seq=1 Redirect Host(New nexthop: 10.0.1.3)", EchoOutcome::Lost),
        ("8 bytes from 10.0.2.9: icmp_seq=1 ttl=64 (truncated)", reply(ELAPSED_US)),
        ("24 bytes from 10.0.2.9: icmp_seq=1 ttl=64 time=1798365856123 ms", reply(ELAPSED_US)),
        ("24 bytes from 10.0.2.9: icmp_seq=1 ttl=64 time=0.2 ms (BAD CHECKSUM!)", reply(200)),
        // BusyBox
        ("8 bytes from 10.0.2.9: seq=0 ttl=64", reply(ELAPSED_US)),
        ("24 bytes from 10.0.2.9: seq=0 ttl=64 time=2719354.068 ms", reply(ELAPSED_US)),
        ("64 bytes from 10.0.2.9: seq=0 ttl=64 time=0.068 ms", reply(68)),
        ("64 bytes from 10.0.1.2: seq=0 ttl=64 time=0.156 ms", unreachable(FOREIGN)),
        (
            "64 bytes from 10.0.1.2: seq=0 ttl=64 time=0.156 ms\n\
             64 bytes from 10.0.2.9: seq=0 ttl=64 time=0.200 ms (DUP!)",
            reply(200),
        ),
        // inetutils
        ("64 bytes from fd00:1::2: Time exceeded: Hop limit exceeded", exceeded("fd00:1::2")),
        (
            "92 bytes from 10.0.1.2: Packet Filtered",
            unreachable("packet filtered, reported by 10.0.1.2"),
        ),
        // toybox
        ("64 bytes from fd00:2::9: icmp_seq=1 ttl=0 time=7 ms", reply(7000)),
        // macOS and the BSDs
        ("32 bytes from 10.0.2.9: icmp_seq=0 ttl=64 time=-8812.2 ms", reply(ELAPSED_US)),
        ("8 bytes from fd00:2::9, icmp_seq=0 hlim=64", reply(ELAPSED_US)),
        ("16 bytes from fd00:2::9, icmp_seq=0 hlim=64 time=0.051 ms", reply(51)),
        ("64 bytes from 10.0.2.9: icmp_seq=0 ttl=255 time=0.412345 ms", reply(412)),
        ("36 bytes from 10.0.1.2: Time to live exceeded", exceeded("10.0.1.2")),
        ("64 bytes from fd00:1::2: Time to live exceeded", exceeded("fd00:1::2")),
        (
            "92 bytes from 10.0.1.2: Communication prohibited by filter",
            unreachable("communication prohibited by filter, reported by 10.0.1.2"),
        ),
        (
            "36 bytes from 10.0.1.2: Redirect Host(New addr: 10.0.1.3)\n\
             64 bytes from 10.0.2.9: icmp_seq=0 ttl=63 time=1.500 ms",
            reply(1500),
        ),
        ("Request timeout for icmp_seq 0", EchoOutcome::Lost),
    ] {
        let stdout = IPUTILS_LOST.replacen('\n', &format!("\n{line}\n"), 1);
        let destination = ip(if line.contains(V6) { V6 } else { V4 });
        assert_eq!(parse_unix(&output(&stdout, ""), destination), Ok(expected), "{line}");
    }
    assert_eq!(unix(IPUTILS_LOST, ""), Ok(EchoOutcome::Lost));
    assert_eq!(unix(BSD_LOST, ""), Ok(EchoOutcome::Lost));
}

#[test]
fn a_missing_route_makes_the_destination_unreachable() {
    for (stdout, stderr, reason) in [
        ("", "ping: connect: Network is unreachable\n", "network is unreachable"),
        ("PING 10.0.2.9\n", "ping: sendto: Network is unreachable\n", "network is unreachable"),
        ("", "ping: sending packet: Network is unreachable\n", "network is unreachable"),
        (BSD_LOST, "ping: sendto: Host is down\n", "host is down"),
        ("", "ping6: UDP connect: No route to host\n", "no route to host"),
    ] {
        assert_eq!(unix(stdout, stderr), Ok(unreachable(reason)), "{stderr}");
    }
}

#[test]
fn a_run_that_sent_nothing_is_an_error_with_a_remedy() {
    let header = "PING 10.0.2.9 (10.0.2.9): 56 data bytes\n";
    for (stdout, stderr, remedy) in [
        (header, "ping: permission denied (are you root?)\n", "CAP_NET_RAW"),
        ("", "ping: socktype: SOCK_RAW\nping: socket: Operation not permitted\n", "CAP_NET_RAW"),
        ("", "ping: Lacking privilege for icmp socket.\n", "CAP_NET_RAW"),
        ("", "ping: socket SOCK_DGRAM 1: Permission denied\n", "socket; add this user's group"),
        (IPUTILS_LOST, "ping: sendmsg: Operation not permitted\n", "firewall"),
        ("", "ping: Do you want to ping broadcast? Then -b.\n", "this is a broadcast address"),
        ("", "ping: invalid option -- 'n'\n", "invalid option"),
        ("10.0.2.9 is alive!\n", "", "install a supported ping"),
        ("", "", "no output"),
    ] {
        let error = unix(stdout, stderr).unwrap_err();
        assert!(error.contains(remedy), "{stderr}: {error}");
    }
    let killed = Output { status: Status::Killed, ..output(header, "") };
    assert!(parse_unix(&killed, ip(V4)).unwrap_err().contains("system call filter"));
}

#[test]
fn windows_is_read_in_any_language() {
    let rejected = unreachable("unreachable, reported by 10.0.1.2");
    for (addr, line, expected) in [
        (V4, "Reply from 10.0.2.9: bytes=32 time=14ms TTL=57", reply(14_000)),
        (V4, "Antwort von 10.0.2.9: Bytes=32 Zeit<1ms TTL=64", reply(1000)),
        (V4, "R\u{fffd}ponse de 10.0.2.9\u{fffd}: octets=32 temps=3 ms TTL=64", reply(3000)),
        (V4, "10.0.2.9의 응답: 바이트=32 시간=4ms TTL=64", reply(4000)),
        (V6, "R\u{fffd}ponse de fd00:2::9\u{fffd}: temps<1ms", reply(1000)),
        (V4, "Ответ от 10.0.2.9: число байт=32 время=7мс TTL=64", reply(7000)),
        (V4, "10.0.2.9 からの応答: バイト数 =32 時間 =2ms TTL=64", reply(2000)),
        (V4, "10.0.2.9 からの応答: バイト数 =32 時間 < 1ms TTL=64", reply(1000)),
        (V6, "fd00:2::9 からの応答: 時間 < 1ms", reply(1000)),
        (V4, "Reply from 10.0.2.9: bytes=24 (sent 32) time = 3ms TTL = 57", reply(3000)),
        (V6, "Reply from fd00:2::9: time=5ms", reply(5000)),
        (V4, "Reply from 10.0.1.2: Destination host unreachable.", rejected.clone()),
        (V4, "Antwort von 10.0.1.2: Zielhost nicht erreichbar.", rejected),
        (V4, "Reply from 10.0.1.2: TTL expired in transit.", exceeded("10.0.1.2")),
        (
            V4,
            "Antwort von 10.0.1.2: Die G\u{fffd}ltigkeitsdauer wurde bei der \u{fffd}bertragung \
             \u{fffd}berschritten.",
            exceeded("10.0.1.2"),
        ),
        (V4, "Reply from 10.0.1.2: bytes=32 time=14ms TTL=57", unreachable(FOREIGN)),
        (V4, "Request timed out.", EchoOutcome::Lost),
        (V4, "PING: transmit failed. General failure.", EchoOutcome::Lost),
    ] {
        let stdout = format!(
            "\r\nPinging {addr} with 32 bytes of data:\r\n{line}\r\n\r\nPing statistics for \
             {addr}:\r\n    Packets: Sent = 1, Received = 1, Lost = 0 (0% loss),\r\n"
        );
        assert_eq!(parse_windows(&output(&stdout, ""), ip(addr)), Ok(expected), "{line}");
    }
    let stdout = "Unable to contact IP driver. General failure.\r\n";
    assert!(parse_windows(&output(stdout, ""), ip(V4)).is_err());
}

#[test]
fn parsing_output_never_panics() {
    let golden = [
        IPUTILS_LOST,
        "64 bytes from fd00:2::9: icmp_seq=1 ttl=64 time=12.5 ms",
        "From 10.0.1.2 icmp_seq=1 Time to live exceeded",
        "ping: sendto: Network is unreachable",
        " 2  10.0.1.2  0.009 ms !A",
        "Ping\r\nОтвет от 10.0.2.9: число байт=32 время=7мс TTL=64\r\n(0% loss)",
    ];
    crate::sim::fuzz::fuzz("ping output", &golden.map(Vec::from), |input| {
        let text = String::from_utf8_lossy(input);
        let _ = unix(&text, &text);
        let _ = parse_traceroute(&output(&text, &text), ip(V4));
        let _ = parse_windows(&output(&text, ""), ip(V4));
    });
}

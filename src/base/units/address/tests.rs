//! Tests of address parsing and classification.

use super::*;

#[test]
fn addresses_are_read_and_written() {
    let name_253 =
        format!("{}.{}.{}.{}", "a".repeat(63), "b".repeat(63), "c".repeat(63), "d".repeat(61));
    let name_253_port = format!("{name_253}:1");
    for (text, host, port, written) in [
        ("127.0.0.1:80", "127.0.0.1", 80, "127.0.0.1:80"),
        ("www.example.org:443", "www.example.org", 443, "www.example.org:443"),
        ("example.org.:443", "example.org.", 443, "example.org.:443"),
        ("localhost:65535", "localhost", 65535, "localhost:65535"),
        ("A_b-c.x1:1", "A_b-c.x1", 1, "A_b-c.x1:1"),
        ("4you.2go:1", "4you.2go", 1, "4you.2go:1"),
        ("[::1]:80", "::1", 80, "[::1]:80"),
        ("[2001:DB8:0:0::1]:80", "2001:db8::1", 80, "[2001:db8::1]:80"),
        ("[::ffff:10.0.0.7]:22", "::ffff:10.0.0.7", 22, "[::ffff:10.0.0.7]:22"),
        ("Bücher.example:1", "xn--bcher-kva.example", 1, "xn--bcher-kva.example:1"),
        (&name_253_port, &name_253, 1, &name_253_port),
    ] {
        let address: HostPort = text.parse().unwrap();
        assert_eq!((address.host.to_string(), address.port), (host.to_string(), port), "{text}");
        assert_eq!(address.to_string(), written);
        assert_eq!(written.parse(), Ok(address));
    }
}

#[test]
fn invalid_addresses_are_rejected() {
    let name_254 = format!("{}:1", "a".repeat(HOST_LEN_MAX + 1));
    for text in [
        "",
        ":",
        "host",
        "host:",
        ":80",
        "[]:80",
        "host:0",
        "host:00",
        "host:65536",
        "host:99999999999",
        "host:+80",
        "host:-1",
        "host:080",
        "host: 80",
        "host:80 ",
        " host:80",
        "ho st:80",
        "host:٣",
        "host:80\n",
        "ho\u{1b}st:80",
        "ho\0st:80",
        "host:http",
        "a:b:80",
        "::1:80",
        "::1",
        "[::1]",
        "[::1]80",
        "[::1:80",
        "::1]:80",
        "[::1]]:80",
        "[[::1]]:80",
        "[::g]:80",
        "[1:2:3]:80",
        "[::1%eth0]:80",
        "[127.0.0.1]:80",
        "[host]:80",
        "10.0.0.256:80",
        "1.2.3:80",
        "1.2.3.4.5:80",
        "010.0.0.1:80",
        "1234:80",
        "1.2.3.4.:80",
        ".:80",
        "..:80",
        ".a:80",
        "a..b:80",
        "a...:80",
        "ho/st:80",
        "user@host:80",
        "http://host:80",
        "host:80/",
        "*:80",
        "host:80:90",
        &name_254,
    ] {
        let error = text.parse::<HostPort>().unwrap_err();
        assert!(error.starts_with("expected HOST:PORT "), "{text:?}: {error}");
    }
}

#[test]
fn address_errors_say_what_is_wrong() {
    for (text, expected) in [
        ("host", "expected HOST:PORT such as \"10.0.0.7:443\""),
        ("host:0", "expected HOST:PORT with a port from 1 to 65535"),
        ("::1:80", "expected HOST:PORT with an IPv6 address in brackets"),
        ("nas:10.0.0.7:80", ADDRESS_EXPECTED),
        ("[::g]:80", ADDRESS_EXPECTED),
        (":80", ADDRESS_EXPECTED),
    ] {
        assert_eq!(text.parse::<HostPort>(), Err(expected.to_string()));
    }
}

#[test]
fn only_ip_addresses_are_literal() {
    for (text, expected) in [
        ("127.0.0.1:80", Some("127.0.0.1:80")),
        ("[fe80::1]:80", Some("[fe80::1]:80")),
        ("localhost:80", None),
        ("127.0.0.1.example.org:80", None),
    ] {
        let literal = text.parse::<HostPort>().unwrap().literal();
        assert_eq!(literal, expected.map(|a| a.parse().unwrap()), "{text}");
    }
}

#[test]
fn loopback_is_recognised_by_the_host() {
    for (host, want) in [
        ("127.0.0.1", true),
        ("127.255.255.254", true),
        ("[::1]", true),
        ("[::ffff:127.0.0.1]", true),
        ("localhost", true),
        ("LocalHost.", true),
        ("attic.localhost", true),
        ("a.b.LOCALHOST.", true),
        ("10.0.0.7", false),
        ("128.0.0.1", false),
        ("0.0.0.0", false),
        ("[::]", false),
        ("[::2]", false),
        ("[::ffff:10.0.0.7]", false),
        ("[::127.0.0.1]", false),
        ("localhost.example.org", false),
        ("notlocalhost", false),
        ("localhost4", false),
        ("127.0.0.1.example.org", false),
    ] {
        let address: HostPort = format!("{host}:1").parse().unwrap();
        assert_eq!(address.is_loopback(), want, "{host}");
    }
}

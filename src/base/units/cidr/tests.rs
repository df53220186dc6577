//! Tests of CIDR parsing and of the allow and deny rules.

use super::*;

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

#[test]
fn networks_are_read_written_and_contain_their_addresses() {
    for (text, written, inside, outside) in [
        ("10.0.0.0/8", "10.0.0.0/8", "10.255.0.1", "11.0.0.0"),
        ("10.0.0.7/8", "10.0.0.0/8", "10.255.0.1", "11.0.0.0"),
        ("10.0.0.7", "10.0.0.7/32", "10.0.0.7", "10.0.0.6"),
        ("10.0.0.6/31", "10.0.0.6/31", "10.0.0.7", "10.0.0.8"),
        ("128.0.0.0/1", "128.0.0.0/1", "255.0.0.1", "127.9.9.9"),
        ("0.0.0.0/0", "0.0.0.0/0", "255.255.255.255", "::1"),
        ("2001:DB8::/32", "2001:db8::/32", "2001:db8:ffff::1", "2001:db9::"),
        ("::1", "::1/128", "::1", "::2"),
        ("8000::/1", "8000::/1", "ffff::", "7fff::"),
        ("::/0", "::/0", "fe80::1", "10.0.0.1"),
        ("10.0.0.0/8", "10.0.0.0/8", "::ffff:10.1.2.3", "::ffff:11.0.0.0"),
        ("::ffff:10.0.0.7", "10.0.0.7/32", "10.0.0.7", "10.0.0.8"),
        // IPv4-mapped addresses count as IPv4, so no IPv6 network contains them.
        ("::/64", "::/64", "::1", "::ffff:1.2.3.4"),
    ] {
        let network: Cidr = text.parse().unwrap();
        assert_eq!(network.to_string(), written, "{text}");
        assert_eq!(written.parse(), Ok(network), "{text}");
        assert!(network.contains(ip(inside)), "{text} {inside}");
        assert!(!network.contains(ip(outside)), "{text} {outside}");
    }
}

#[test]
fn invalid_networks_are_rejected() {
    for text in [
        "",
        "/",
        "/8",
        "10.0.0.0/",
        "10.0.0.0/33",
        "::/129",
        "::/256",
        "10.0.0.0/-1",
        "10.0.0.0/8/8",
        "10.0.0.0 /8",
        "10.0.0.0/ 8",
        "10.0.0/8",
        "10/8",
        "010.0.0.0/8",
        "10.0.0.0/255.0.0.0",
        "[::1]",
        "[::]/0",
        "fe80::1%eth0",
        "localhost",
        "10.0.0.0:80",
        "any",
        "٣.0.0.0/8",
        "10.0.0.0/٣",
    ] {
        let error = "expected a network such as \"10.0.0.0/8\"".to_string();
        assert_eq!(text.parse::<Cidr>(), Err(error), "{text:?}");
    }
}

fn reach(allow: &[&str], deny: &[&str]) -> Result<AddressFilter, String> {
    AddressFilter::parse(allow.iter().copied(), deny.iter().copied())
}

#[test]
fn deny_wins_and_allow_excludes_everything_else() {
    let both = reach(&["10.0.0.0/8", "::1"], &["10.9.0.0/16", "10.9.9.0/24"]).unwrap();
    let denied = reach(&[], &["127.0.0.0/8", "::1"]).unwrap();
    for (reach, address, refusal) in [
        (&AddressFilter::default(), "10.0.0.7", ""),
        (&AddressFilter::default(), "0.0.0.0", ""),
        (&both, "10.0.0.7", ""),
        (&both, "::ffff:10.0.0.7", ""),
        (&both, "::1", ""),
        (&both, "::", ""),
        (&both, "10.9.9.9", "10.9.9.9 is within --deny 10.9.0.0/16"),
        (&both, "::ffff:10.9.9.9", "10.9.9.9 is within --deny 10.9.0.0/16"),
        (&both, "11.0.0.1", "11.0.0.1 is not within --allow"),
        (&both, "::2", "::2 is not within --allow"),
        (&both, "0.0.0.0", "127.0.0.1 is not within --allow"),
        (&denied, "126.0.0.1", ""),
        (&denied, "127.0.0.9", "127.0.0.9 is within --deny 127.0.0.0/8"),
        (&denied, "::1", "::1 is within --deny ::1/128"),
        (&denied, "0.0.0.0", "127.0.0.1 is within --deny 127.0.0.0/8"),
        (&denied, "::ffff:0.0.0.0", "127.0.0.1 is within --deny 127.0.0.0/8"),
        (&denied, "::", "::1 is within --deny ::1/128"),
    ] {
        let found = reach.denial_reason(ip(address)).unwrap_or_default();
        assert_eq!(found, refusal, "{address}");
    }
    let zero = reach(&[], &["0.0.0.0/8"]).unwrap();
    assert!(zero.denial_reason(ip("0.0.0.0")).is_some());
}

#[test]
fn an_error_names_the_option() {
    let error = "--allow x: expected a network such as \"10.0.0.0/8\"".to_string();
    assert_eq!(reach(&["x"], &[]), Err(error));
}

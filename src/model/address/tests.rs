//! Tests the text form of target addresses.

use super::*;

#[test]
fn an_address_is_written_in_one_form_that_parses_back() {
    for (text, written, endpoint) in [
        ("db:5432", "db:5432", "db:5432"),
        ("ping:80", "ping:80", "ping:80"),
        ("dns:53", "dns:53", "dns:53"),
        ("ping://10.0.0.7", "ping://10.0.0.7", "10.0.0.7:7"),
        ("ICMP://printer.lan/", "ping://printer.lan", "printer.lan:7"),
        ("ping://2001:db8::7", "ping://[2001:db8::7]", "[2001:db8::7]:7"),
        ("ping://bücher.example", "ping://xn--bcher-kva.example", "xn--bcher-kva.example:7"),
        ("dns://10.0.0.2/example.org", "dns://10.0.0.2/example.org", "10.0.0.2:53"),
        ("dns://ns:53/example.org.?type=a", "dns://ns/example.org", "ns:53"),
        ("dns://[::1]:5353/a?TYPE=aaaa", "dns://[::1]:5353/a?type=AAAA", "[::1]:5353"),
        ("dns://[::1]/_dmarc.a?class=IN;type=16", "dns://[::1]/_dmarc.a?type=TXT", "[::1]:53"),
        ("dns://ns/.?type=NS", "dns://ns/.?type=NS", "ns:53"),
        ("dns://ns/bücher.example", "dns://ns/xn--bcher-kva.example", "ns:53"),
    ] {
        let address: TargetAddress = text.parse().unwrap();
        assert_eq!(address.to_string(), written);
        assert_eq!(address.endpoint.to_string(), endpoint);
        assert_eq!(written.parse(), Ok(address));
    }
}

#[test]
fn a_bad_address_is_refused_with_the_expected_form() {
    let long_label = format!("dns://ns/{}.org", "x".repeat(64));
    for (text, expected) in [
        ("10.0.0.7", "HOST:PORT"),
        ("ping://", "ping://HOST"),
        ("ping://10.0.0.7:80", "without a port"),
        ("ping://10.0.0.300", "ping://HOST"),
        ("ping://a b", "ping://HOST"),
        ("ping://a/b", "ping://HOST"),
        ("dns://10.0.0.2", "dns://SERVER/NAME"),
        ("dns://10.0.0.2/?type=A", "dns://SERVER/NAME"),
        ("dns:///example.org", "dns://SERVER/NAME"),
        ("dns://ns:0/example.org", "dns://SERVER/NAME"),
        ("dns://ns/a..b", "a domain name"),
        ("dns://ns/a/b", "a domain name"),
        (&long_label, "a domain name"),
        ("dns://ns/a?type=SRV", "\"A\", \"AAAA\""),
        ("dns://ns/a?type=A;type=MX", "one type"),
        ("dns://ns/a?class=CH", "?type=AAAA"),
        ("dns://ns/a?typo=A", "?type=AAAA"),
    ] {
        let error = text.parse::<TargetAddress>().unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

//! Hosts and `HOST:PORT` addresses.
//!
//! Parsing checks only the syntax: a parsed address can be passed to a resolver or connected to,
//! but need not exist.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use super::{HOST_LEN_MAX, host_to_ascii};
use crate::base::json::text_fields;
use crate::base::keyword::words;
use crate::base::text::{QUOTES, is_alphanumeric_or, is_digits};

/// Maximum length of an IPv6 zone ID, which names a network interface: the `eth0` in
/// `fe80::1%eth0`.
const ZONE_LEN_MAX: usize = 32;

text_fields!(HostPort);

/// A host name or IP address with a port from 1 to 65535.
///
/// The text form is `HOST:PORT`, with an IPv6 address in brackets: `[::1]:80`. A name consists of
/// dot-separated labels of letters, digits, `-` and `_`, and is stored in its ASCII (Punycode)
/// form. If the last label is numeric, the host must be a valid IPv4 address, because resolvers
/// would interpret it as one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostPort {
    pub host: Host,
    /// The port, which is never 0.
    pub port: u16,
}

/// The default address is only a placeholder, used until the real address has been parsed.
impl Default for HostPort {
    fn default() -> HostPort {
        HostPort { host: "blank".into(), port: 1 }
    }
}

/// An IP address or a host name. An IPv6 address is displayed without brackets.
///
/// A link-local address with a zone, such as `fe80::7%eth0`, is stored as a name, because only the
/// host that connects can resolve the zone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Host {
    Ip(IpAddr),
    Name(Box<str>),
}

impl From<&str> for Host {
    fn from(text: &str) -> Host {
        text.parse().map_or_else(|_| Host::Name(text.into()), Host::Ip)
    }
}

impl Host {
    /// Returns the address and its zone ID (the interface name) if this is a scoped IPv6 address
    /// (RFC 4007).
    pub fn zoned(&self) -> Option<(Ipv6Addr, &str)> {
        let Host::Name(name) = self else { return None };
        let (ip, zone) = name.split_once('%')?;
        Some((ip.parse().ok()?, zone))
    }

    /// Returns whether this is an IPv6 address, which needs brackets before a port and in a URL.
    pub fn is_ipv6(&self) -> bool {
        matches!(self, Host::Ip(IpAddr::V6(_))) || self.zoned().is_some()
    }

    /// Parses an IPv6 address without brackets. A link-local address may have a zone ID, as in
    /// `fe80::7%eth0`.
    pub fn parse_ipv6(text: &str) -> Option<Host> {
        let Some((ip, zone)) = text.split_once('%') else {
            return text.parse::<Ipv6Addr>().ok().map(|ip| Host::Ip(ip.into()));
        };
        let ip: Ipv6Addr = ip.parse().ok()?;
        // Detect a percent sign that is encoded as `%25`, as it is in URLs (RFC 6874).
        let is_encoded = zone.starts_with("25") && zone.contains(char::is_alphabetic);
        let zone = if is_encoded { &zone[2..] } else { zone };
        let is_valid = (1..=ZONE_LEN_MAX).contains(&zone.len()) && is_alphanumeric_or(zone, b".-_");
        (is_valid && ip.is_unicast_link_local()).then(|| Host::Name(format!("{ip}%{zone}").into()))
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Ip(ip) => write!(f, "{ip}"),
            Host::Name(name) => f.write_str(name),
        }
    }
}

impl HostPort {
    /// Returns the socket address if the host is an IP address and so needs no DNS lookup. Any IPv6
    /// zone is dropped.
    pub(crate) fn literal(&self) -> Option<SocketAddr> {
        let ip = match self.host {
            Host::Ip(ip) => ip,
            Host::Name(_) => self.host.zoned()?.0.into(),
        };
        Some(SocketAddr::new(ip, self.port))
    }

    /// Returns whether the host is a loopback address, `localhost` or a subdomain of `localhost`
    /// (RFC 6761, section 6.3).
    ///
    /// A non-conforming resolver may still resolve such a name to another address.
    pub(crate) fn is_loopback(&self) -> bool {
        let name = match &self.host {
            Host::Ip(ip) => return ip.to_canonical().is_loopback(),
            Host::Name(name) => name.trim_suffix('.'),
        };
        let last = name.rsplit('.').next();
        last.is_some_and(|label| label.eq_ignore_ascii_case("localhost"))
    }
}

words! {
    /// The IP address family to use when a name resolves to several addresses.
    #[derive(Default)]
    pub enum Family {
        #[default]
        Any = "any",
        V4 = "4",
        V6 = "6",
    }
}

impl Family {
    pub(crate) fn includes(self, ip: IpAddr) -> bool {
        match self {
            Family::Any => true,
            Family::V4 => ip.is_ipv4(),
            Family::V6 => ip.is_ipv6(),
        }
    }
}

const ADDRESS_EXPECTED: &str = "expected HOST:PORT such as \"10.0.0.7:443\"";

impl FromStr for HostPort {
    type Err = String;

    fn from_str(text: &str) -> Result<HostPort, String> {
        let text = text.trim_matches(QUOTES);
        refuse_mistaken_host(text)?;
        let (host, port) = text.rsplit_once(':').ok_or(ADDRESS_EXPECTED)?;
        if !is_digits(port) {
            return Err(ADDRESS_EXPECTED.into());
        }
        let port = match port.parse() {
            Ok(number) if !port.starts_with('0') => number,
            _ => return Err("expected HOST:PORT with a port from 1 to 65535".into()),
        };
        let in_brackets = host.strip_circumfix('[', ']');
        let host = match in_brackets.map(Host::parse_ipv6) {
            Some(Some(host)) => host,
            None if is_host(&host_to_ascii(host)) => (&*host_to_ascii(host)).into(),
            None if Host::parse_ipv6(host).is_some() => {
                return Err("expected HOST:PORT with an IPv6 address in brackets".into());
            }
            _ => return Err(ADDRESS_EXPECTED.into()),
        };
        Ok(HostPort { host, port })
    }
}

/// Fails with the cause if `host` is invalid in a way that its writer may not see. A port or a path
/// may follow it.
pub fn refuse_mistaken_host(host: &str) -> Result<(), String> {
    if host.contains("${") {
        return Err(
            "expected a host name without environment variables, which aren't expanded there"
                .into(),
        );
    }
    if has_leading_zeros(host) {
        return Err("expected an IP address without leading zeros".into());
    }
    Ok(())
}

/// Returns whether `text` starts with an IPv4 address such as `192.168.001.020`, which printers
/// display. Some programs read such numbers as octal, so they are ambiguous.
pub fn has_leading_zeros(text: &str) -> bool {
    let numbers = text.split([':', '/']).next().unwrap_or_default().split('.');
    numbers.clone().count() == 4
        && numbers.clone().all(is_digits)
        && numbers.into_iter().any(|number| number.len() > 1 && number.starts_with('0'))
}

/// Returns whether `host` is a valid ASCII host name or IPv4 address.
pub fn is_host(host: &str) -> bool {
    let has_valid_bytes = is_alphanumeric_or(host, b".-_");
    let labels = host.trim_suffix('.');
    if host.len() > HOST_LEN_MAX || !has_valid_bytes || labels.split('.').any(str::is_empty) {
        return false;
    }
    let last_label = labels.rsplit('.').next().unwrap_or(labels);
    let looks_numeric = is_digits(last_label);
    !looks_numeric || host.parse::<Ipv4Addr>().is_ok()
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let HostPort { host, port } = self;
        if host.is_ipv6() {
            f.pad(&format!("[{host}]:{port}"))
        } else {
            f.pad(&format!("{host}:{port}"))
        }
    }
}

#[cfg(test)]
mod tests {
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
            assert_eq!(
                (address.host.to_string(), address.port),
                (host.to_string(), port),
                "{text}"
            );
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
            ("010.0.0.1:80", "expected an IP address without leading zeros"),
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
}

//! CIDR networks (RFC 4632; RFC 4291, section 2.3), and the `--allow` and `--deny` rules that
//! restrict which addresses an agent may probe.
//!
//! Callers check each address after name resolution. An IPv4-mapped IPv6 address is treated as the
//! IPv4 address, both in rules and in checks. The unspecified address also matches rules for
//! loopback, because that is where a connection to it goes.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use super::AddressScope;

use crate::base::json::text_fields;
use crate::base::text::display_as;

/// A network such as `10.0.0.0/8` or `2001:db8::/32`.
///
/// An address without a prefix length matches only itself. Host bits are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cidr {
    /// The network address, which is never IPv4-mapped.
    network: IpAddr,
    len: u8,
}

text_fields!(Cidr);

impl Cidr {
    /// Returns the network of the addresses that share the first `len` bits with `ip`.
    pub fn new(ip: IpAddr, len: u8) -> Cidr {
        Cidr { network: masked(ip.to_canonical(), len), len }
    }

    /// Returns the typical subnet of an address: a /24 for IPv4, and a /64 for IPv6.
    pub fn typical_subnet(ip: IpAddr) -> Cidr {
        Cidr::new(ip, if ip.to_canonical().is_ipv4() { 24 } else { 64 })
    }

    /// Returns the lowest address of the network.
    pub fn address(&self) -> IpAddr {
        self.network
    }

    pub fn is_ipv6(&self) -> bool {
        self.network.is_ipv6()
    }

    pub fn contains(&self, ip: IpAddr) -> bool {
        masked(ip.to_canonical(), self.len) == self.network
    }
}

/// Clears all but the first `len` bits of an address.
fn masked(ip: IpAddr, len: u8) -> IpAddr {
    // Convert IPv4 to an IPv4-mapped IPv6 address, so that the same code can mask both. The IPv4
    // address occupies the last 32 bits.
    let (ip, bits) = match ip {
        IpAddr::V4(ip) => (ip.to_ipv6_mapped(), 32),
        IpAddr::V6(ip) => (ip, 128),
    };
    let mask = u128::MAX.checked_shl(u32::saturating_sub(bits, len.into())).unwrap_or(0);
    IpAddr::from(Ipv6Addr::from_bits(ip.to_bits() & mask)).to_canonical()
}

impl FromStr for Cidr {
    type Err = String;

    fn from_str(text: &str) -> Result<Cidr, String> {
        let expected = "expected a network such as \"10.0.0.0/8\"";
        let (ip, len) = text.split_once('/').unzip();
        let ip = ip.unwrap_or(text).parse::<IpAddr>().map_err(|_| expected)?.to_canonical();
        let len_max = if ip.is_ipv4() { 32 } else { 128 };
        let len = len.map_or(Ok(len_max), str::parse).map_err(|_| expected)?;
        if len > len_max {
            return Err(expected.to_string());
        }
        Ok(Cidr::new(ip, len))
    }
}

display_as!(Cidr: "{}/{}", network, len);

/// The set of addresses that an agent may connect to. The default allows every address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AddressFilter {
    allow: Vec<Cidr>,
    deny: Vec<Cidr>,
    is_public_only: bool,
}

impl AddressFilter {
    /// Parses the values of `--allow` and `--deny`. An error names the option and the invalid
    /// value.
    pub(crate) fn parse<'a>(
        allow: impl Iterator<Item = &'a str>,
        deny: impl Iterator<Item = &'a str>,
    ) -> Result<AddressFilter, String> {
        Ok(AddressFilter {
            allow: parse_rules("--allow", allow)?,
            deny: parse_rules("--deny", deny)?,
            is_public_only: false,
        })
    }

    /// Returns a filter that also forbids every address that isn't public.
    pub(crate) fn public_only(&self) -> AddressFilter {
        AddressFilter { is_public_only: true, ..self.clone() }
    }

    /// Returns a filter that allows only `ip`.
    pub(crate) fn only(ip: IpAddr) -> AddressFilter {
        // A prefix that is longer than an IPv4 address covers all of it.
        AddressFilter { allow: vec![Cidr::new(ip, 128)], ..AddressFilter::default() }
    }

    /// Returns the reason why connecting to `ip` is forbidden, or `None` if it is allowed.
    ///
    /// Deny rules take precedence. If there are any allow rules, the address must match one.
    pub(crate) fn denial_reason(&self, ip: IpAddr) -> Option<String> {
        let ip = ip.to_canonical();
        // Treat the unspecified address as loopback, because connecting to it reaches this host on
        // Linux (see ip(7)) and the BSDs.
        let destination = match ip {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
            other => other,
        };
        if let Some(net) =
            self.deny.iter().find(|net| net.contains(ip) || net.contains(destination))
        {
            return Some(format!("{destination} is within --deny {net}"));
        }
        if !self.allow.is_empty() && !self.allow.iter().any(|net| net.contains(destination)) {
            return Some(format!("{destination} is not within --allow"));
        }
        if self.is_public_only && !AddressScope::is_public(destination) {
            return Some(format!("{destination} is not public"));
        }
        None
    }
}

fn parse_rules<'a>(
    option: &str,
    values: impl Iterator<Item = &'a str>,
) -> Result<Vec<Cidr>, String> {
    values
        .map(|value| value.parse().map_err(|error| format!("{option} {value}: {error}")))
        .collect()
}

#[cfg(test)]
mod tests {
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
}

//! CIDR networks (RFC 4632; RFC 4291, section 2.3), and the `--allow` and `--deny` rules that
//! restrict which addresses an agent may probe.
//!
//! Callers check each address after name resolution. An IPv4-mapped IPv6 address is treated as the
//! IPv4 address, both in rules and in checks. The unspecified address also matches rules for
//! loopback, because that is where a connection to it goes.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// A network such as `10.0.0.0/8` or `2001:db8::/32`.
///
/// An address without a prefix length matches only itself. Host bits are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cidr {
    /// The network address, which is never IPv4-mapped.
    network: IpAddr,
    len: u8,
}

impl Cidr {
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
        let (ip, len) = match text.split_once('/') {
            Some((ip, len)) => (ip, Some(len)),
            None => (text, None),
        };
        let ip = ip.parse::<IpAddr>().map_err(|_| expected)?.to_canonical();
        let len_max = if ip.is_ipv4() { 32 } else { 128 };
        let len = match len {
            Some(len) => len.parse().map_err(|_| expected)?,
            None => len_max,
        };
        if len > len_max {
            return Err(expected.to_string());
        }
        Ok(Cidr { network: masked(ip, len), len })
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.network, self.len)
    }
}

/// The set of addresses that an agent may connect to. The default allows every address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AddressFilter {
    allow: Vec<Cidr>,
    deny: Vec<Cidr>,
}

impl AddressFilter {
    /// Parses the values of `--allow` and `--deny`. An error names the option and the invalid
    /// value.
    pub fn parse<'a>(
        allow: impl Iterator<Item = &'a str>,
        deny: impl Iterator<Item = &'a str>,
    ) -> Result<AddressFilter, String> {
        Ok(AddressFilter {
            allow: parse_rules("--allow", allow)?,
            deny: parse_rules("--deny", deny)?,
        })
    }

    /// Returns the reason why connecting to `ip` is forbidden, or `None` if it is allowed.
    ///
    /// Deny rules take precedence. If there are any allow rules, the address must match one.
    pub fn denial_reason(&self, ip: IpAddr) -> Option<String> {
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
mod tests;

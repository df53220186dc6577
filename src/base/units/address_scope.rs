//! Classifies IP addresses as own, private or public, and hosts as local or not.

use std::net::IpAddr;

use super::Host;

/// The domains in which private networks name their devices.
const LOCAL_DOMAINS: [&str; 7] =
    [".local", ".lan", ".home", ".home.arpa", ".internal", ".localdomain", ".fritz.box"];

/// How far away an IP address is. Variants are ordered from nearest to farthest.
///
/// A response from a nearby address says nothing about more distant ones: a home router still
/// responds while its internet connection is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AddressScope {
    /// One of this host's own addresses.
    Own,
    /// A private, link-local or carrier-grade NAT address.
    Private,
    Public,
}

impl AddressScope {
    pub const ALL: [AddressScope; 3] =
        [AddressScope::Own, AddressScope::Private, AddressScope::Public];

    /// Classifies `ip`. `is_own` tests whether an address belongs to this host.
    pub fn classify(ip: IpAddr, is_own: impl FnOnce(IpAddr) -> bool) -> AddressScope {
        let ip = ip.to_canonical();
        match ip {
            _ if ip.is_loopback() || ip.is_unspecified() || is_own(ip) => AddressScope::Own,
            IpAddr::V4(v4) if v4.is_private() || v4.is_link_local() => AddressScope::Private,
            // Shared address space (RFC 6598), used by carrier-grade NAT and overlay networks.
            IpAddr::V4(v4) if matches!(v4.octets(), [100, 64..=127, ..]) => AddressScope::Private,
            IpAddr::V6(v6) if v6.is_unique_local() || v6.is_unicast_link_local() => {
                AddressScope::Private
            }
            _ => AddressScope::Public,
        }
    }

    /// Returns whether `ip` is neither a loopback nor a private address.
    pub fn is_public(ip: IpAddr) -> bool {
        AddressScope::classify(ip, |_| false) == AddressScope::Public
    }
}

/// Returns whether `ip` is only valid on the link to which it belongs.
pub fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

impl Host {
    /// Returns whether the host is written as a private or loopback address, or as a name that has no
    /// dot or is in a local domain. Such a host may be a different device in each network.
    pub(crate) fn is_local(&self) -> bool {
        match self {
            Host::Ip(ip) => !AddressScope::is_public(*ip),
            Host::Name(name) => {
                let name = name.trim_end_matches('.');
                let dotted = format!(".{name}").to_ascii_lowercase();
                !name.contains('.')
                    || self.zoned().is_some()
                    || LOCAL_DOMAINS.iter().any(|domain| dotted.ends_with(domain))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_local_by_the_way_it_is_written() {
        let local = "10.0.0.7 127.0.0.1 0.0.0.0 fd00::1 fe80::1%eth0.7 localhost nas nas. NAS.Lan. \
                     fritz.box tv.fritz.box a.home.arpa db.internal";
        let others =
            "203.0.113.7 2001:db8::1 example.org nas.example.org. my.plan notfritz.box lan.org";
        for (hosts, is_local) in [(local, true), (others, false)] {
            for host in hosts.split(' ') {
                assert_eq!(Host::from(host).is_local(), is_local, "{host}");
            }
        }
    }

    #[test]
    fn addresses_are_own_private_or_public() {
        for (ip, expected) in [
            ("127.0.0.9", AddressScope::Own),
            ("::1", AddressScope::Own),
            ("192.168.1.2", AddressScope::Own),
            ("192.168.1.3", AddressScope::Private),
            ("::ffff:10.1.1.1", AddressScope::Private),
            ("100.64.0.1", AddressScope::Private),
            ("100.127.255.1", AddressScope::Private),
            ("100.128.0.1", AddressScope::Public),
            ("100.63.0.1", AddressScope::Public),
            ("fd00::1", AddressScope::Private),
            ("fe80::1", AddressScope::Private),
            ("2001:db8::1", AddressScope::Public),
            ("8.8.8.8", AddressScope::Public),
        ] {
            let own: IpAddr = "192.168.1.2".parse().unwrap();
            assert_eq!(
                AddressScope::classify(ip.parse().unwrap(), |ip| ip == own),
                expected,
                "{ip}"
            );
        }
    }
}

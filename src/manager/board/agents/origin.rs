//! Determines which network an agent is in, and whether two agents are at different locations. This
//! is based on the IP addresses at both ends of each agent's connection to the manager.

use std::net::{IpAddr, TcpStream};

use crate::base::units::{AddressScope, Cidr};
use crate::fleet::Location;

/// The addresses at both ends of an agent's connection, as the manager sees them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Origin {
    agent: IpAddr,
    manager: IpAddr,
    /// The address that the agent reports for itself. Behind NAT, it differs from `agent`.
    reported: IpAddr,
}

/// A private address space. The same private address can refer to different hosts in different
/// networks, so it identifies a host only together with its `Network`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Network {
    /// The manager's own network, including the private networks that the manager reaches without
    /// NAT.
    Home,
    /// A remote network, identified by the IPv4 address or IPv6 prefix that its agents connect
    /// from.
    Behind(IpAddr),
}

impl Origin {
    /// Describes a connection between the addresses `agent` and `manager`. `reported` is the
    /// address that the agent sees at its own end, if it reports one.
    pub fn new(agent: IpAddr, manager: IpAddr, reported: Option<IpAddr>) -> Origin {
        let agent = agent.to_canonical();
        let reported = reported.unwrap_or(agent).to_canonical();
        Origin { agent, manager: manager.to_canonical(), reported }
    }

    /// Returns the addresses at both ends of an agent's connection, or `None` if it is not an IP
    /// connection. `reported` is the address that the agent sees at its own end.
    pub fn of(socket: &TcpStream, reported: Option<IpAddr>) -> Option<Origin> {
        Some(Origin::new(socket.peer_addr().ok()?.ip(), socket.local_addr().ok()?.ip(), reported))
    }

    /// Returns the address at the manager's end.
    pub fn manager(self) -> IpAddr {
        self.manager
    }

    /// Returns whether the agent connects from outside the manager's network, that is, through NAT
    /// or from a public address.
    pub fn is_outside(self) -> bool {
        let scope = AddressScope::classify(self.agent, |ip| ip == self.manager);
        // Treat an IPv6 agent in the manager's subnet as local, because with IPv6 even hosts on the
        // same LAN have public addresses.
        let is_neighbour = self.agent.is_ipv6() && subnet(self.agent) == subnet(self.manager);
        self.reported != self.agent || (scope == AddressScope::Public && !is_neighbour)
    }

    /// Returns the address from which the agent connects, if it is a public one outside the
    /// manager's network.
    pub fn public_address(self) -> Option<IpAddr> {
        let scope = AddressScope::classify(self.agent, |ip| ip == self.manager);
        (scope == AddressScope::Public && self.is_outside()).then_some(self.agent)
    }

    /// Returns whether the agent is at a different location than the manager: in another network,
    /// or in another subnet of the same network.
    pub fn is_apart_from_manager(self) -> bool {
        self.is_outside() || subnet(self.agent) != subnet(self.manager)
    }

    /// Returns whether two agents are at different locations.
    pub fn is_apart_from(self, other: Origin) -> bool {
        if self.agent.is_loopback() {
            return other.is_apart_from_manager();
        }
        if other.agent.is_loopback() {
            return self.is_apart_from_manager();
        }
        self.network() != other.network() || subnet(self.agent) != subnet(other.agent)
    }

    /// Returns where the agent is, for deciding which devices it sees at private addresses. `lans`
    /// are the manager's IPv4 LANs, if they are known.
    ///
    /// An agent that reaches the manager through a VPN or a router is a location of its own, since
    /// nothing shows that it shares a LAN with any other agent.
    pub fn location(self, lans: Option<&[Cidr]>) -> Location {
        if let Network::Behind(address) = self.network() {
            return Location::Behind(address);
        }
        let is_in_lan = match (self.agent, lans) {
            (agent, _) if agent.is_loopback() || agent == self.manager => true,
            // VPNs number their spokes from one unique local prefix.
            (IpAddr::V6(agent), _) if agent.is_unique_local() => false,
            (IpAddr::V4(_), Some(lans)) => lans.iter().any(|lan| lan.contains(self.agent)),
            _ => subnet(self.agent) == subnet(self.manager),
        };
        if is_in_lan { Location::Home } else { Location::Behind(self.agent) }
    }

    /// Returns the agent's host, for deciding what it sees at loopback addresses.
    ///
    /// An agent that connects through an SSH tunnel comes from a loopback address, and so counts as being
    /// on the manager's host.
    pub fn host(self) -> Location {
        if !self.is_outside() && (self.agent.is_loopback() || self.agent == self.manager) {
            return Location::Home;
        }
        Location::Host { seen: self.agent, reported: self.reported }
    }

    pub fn network(self) -> Network {
        match self.agent {
            _ if !self.is_outside() => Network::Home,
            IpAddr::V4(_) => Network::Behind(self.agent),
            IpAddr::V6(_) => Network::Behind(subnet(self.agent)),
        }
    }
}

/// Returns the typical subnet of an address: a /24 for IPv4, and a /64 for IPv6.
fn subnet(ip: IpAddr) -> IpAddr {
    Cidr::typical_subnet(ip).address()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hosts_of_one_network_are_told_apart() {
        let host = |agent: &str, reported: &str| {
            Origin::new(agent.parse().unwrap(), [192, 168, 1, 5].into(), reported.parse().ok())
                .host()
        };
        assert_eq!(host("127.0.0.1", "127.0.0.1"), Location::Home);
        assert_eq!(host("192.168.1.5", ""), Location::Home);
        assert_ne!(host("192.168.1.8", "192.168.1.8"), Location::Home);
        assert_ne!(host("127.0.0.1", "10.0.0.8"), Location::Home, "it connects through a proxy");
        assert_eq!(host("192.168.1.8", "192.168.1.8"), host("192.168.1.8", ""));
        assert_ne!(host("203.0.113.1", "10.0.0.8"), host("203.0.113.1", "10.0.0.9"));
    }

    #[test]
    fn a_spoke_of_a_vpn_is_a_location_of_its_own() {
        let lans = ["192.168.0.0/23".parse().unwrap()];
        for (agent, manager, lans, is_home) in [
            ("192.168.0.6", "192.168.1.5", Some(&lans[..]), true),
            ("127.0.0.1", "127.0.0.1", Some(&[]), true),
            ("10.8.0.2", "10.8.0.1", Some(&lans), false),
            ("10.8.0.2", "192.168.1.5", None, false),
            ("192.168.1.6", "192.168.1.5", None, true),
            ("fd00::2", "fd00::1", None, false),
        ] {
            let agent = agent.parse().unwrap();
            let expected = if is_home { Location::Home } else { Location::Behind(agent) };
            let origin = Origin::new(agent, manager.parse().unwrap(), Some(agent));
            assert_eq!(origin.location(lans), expected, "{agent}");
        }
    }

    #[test]
    fn an_agent_is_outside_if_it_is_behind_nat_or_has_a_public_address() {
        for (agent, manager, reported, network) in [
            ("127.0.0.1", "127.0.0.1", "127.0.0.1", "home"),
            ("192.168.1.6", "192.168.1.5", "192.168.1.6", "home"),
            ("::ffff:192.168.1.6", "::ffff:192.168.1.5", "192.168.1.6", "home"),
            ("10.8.0.2", "192.168.1.5", "", "home"),
            ("203.0.113.9", "203.0.113.9", "203.0.113.9", "home"),
            ("2001:db8:1::6", "2001:db8:1::5", "2001:db8:1::6", "home"),
            ("192.168.1.1", "192.168.1.5", "192.168.7.6", "192.168.1.1"),
            ("198.51.100.2", "192.168.1.5", "192.168.1.6", "198.51.100.2"),
            ("203.0.113.10", "203.0.113.9", "", "203.0.113.10"),
            ("2001:db8:2::6", "2001:db8:1::5", "2001:db8:2::6", "2001:db8:2::"),
        ] {
            let origin = Origin::new(
                agent.parse().unwrap(),
                manager.parse().unwrap(),
                reported.parse().ok(),
            );
            let expected = network.parse().map_or(Network::Home, Network::Behind);
            assert_eq!(origin.network(), expected, "{agent} {manager} {reported}");
        }
    }
}

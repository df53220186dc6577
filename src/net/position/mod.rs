//! Asks the host where it is: which LANs are attached to it, and whether it is the site's router.
//!
//! On Linux, the routing tables show the attached networks and the *uplinks*, which are the
//! interfaces that lead to the internet. The host is a router if it forwards between an uplink and a
//! LAN on another interface.
//!
//! Forwarding alone proves little, because container engines and VPNs switch it on for every
//! interface, and a container inherits it. A host with such a reason to forward counts as a router
//! only if it also has a router's address in that LAN.

mod linux;

use std::net::{IpAddr, Ipv4Addr};

use super::listen;
use crate::base::units::{AddressScope, Cidr};
use crate::model::line::{HostPosition, LANS_MAX};

/// What an interface is connected to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Medium {
    /// A cable or Wi-Fi, or a bridge or VLAN on top of one.
    Ethernet,
    /// The containers or virtual machines of this host.
    Guests,
    /// PPP or a mobile modem.
    Modem,
    Tunnel,
}

/// A network interface that has routes.
#[derive(Debug)]
struct Interface {
    name: String,
    medium: Medium,
    is_uplink: bool,
    is_forwarding: bool,
    /// Whether there is a network card beneath the interface.
    has_hardware: bool,
    /// The networks that the interface reaches without a gateway.
    networks: Vec<Cidr>,
}

/// The network configuration of a host.
#[derive(Debug)]
pub(crate) struct HostNetwork {
    interfaces: Vec<Interface>,
    is_container: bool,
}

impl HostNetwork {
    /// Reads this host's configuration. Returns `None` on systems other than Linux.
    pub fn read() -> Option<HostNetwork> {
        #[cfg(test)]
        if crate::sys::clock::simulated::is_on() {
            return None;
        }
        linux::read_from(&linux::ThisHost)
    }

    /// Returns whether the host has a route to the internet, which a cut may remove.
    pub fn has_uplink(&self) -> bool {
        self.uplinks().next().is_some()
    }

    pub fn position(&self) -> HostPosition {
        self.position_with(&|ip| listen::source_address(Ipv4Addr::UNSPECIFIED.into(), ip).ok())
    }

    /// Returns the networks of the place where the host is: the LANs of a router, or else the
    /// networks that lead to the host's gateway. Returns `None` if that is unknown, as it is for a
    /// host without a default route, whose networks may each lead to another place.
    pub fn home_networks(&self) -> Option<Vec<Cidr>> {
        let position = self.position();
        if position.is_router && self.has_uplink() {
            return Some(position.lans);
        }
        let mut uplinks = self.uplinks().filter(|uplink| uplink.medium == Medium::Ethernet);
        let first = uplinks.next()?;
        Some([first].into_iter().chain(uplinks).flat_map(|up| up.networks.clone()).collect())
    }

    /// Works out the position. `source_for` returns the host's own address towards another one.
    fn position_with(&self, source_for: &dyn Fn(IpAddr) -> Option<IpAddr>) -> HostPosition {
        let is_router = self.interfaces.iter().any(|lan| self.routes_for(lan, source_for));
        let mut lans = Vec::new();
        for interface in &self.interfaces {
            let is_local = matches!(interface.medium, Medium::Ethernet | Medium::Guests);
            if !is_local || (is_router && interface.is_uplink) {
                continue;
            }
            for network in &interface.networks {
                // Without a default route, a public IPv4 network is more likely the way out.
                let scope = AddressScope::classify(network.address(), |_| false);
                let is_lan =
                    self.has_uplink() || network.is_ipv6() || scope != AddressScope::Public;
                if is_lan && !lans.contains(network) && lans.len() < LANS_MAX {
                    lans.push(*network);
                }
            }
        }
        HostPosition { lans, is_router }
    }

    /// Returns whether the host is the router of the devices on the interface `lan`.
    fn routes_for(&self, lan: &Interface, source_for: &dyn Fn(IpAddr) -> Option<IpAddr>) -> bool {
        if !lan.is_forwarding || lan.is_uplink || !self.leads_to_devices(lan) {
            return false;
        }
        let has_other_reason = |interface: &Interface| {
            interface.medium != Medium::Modem && !self.leads_to_devices(interface)
        };
        let is_doubtful =
            self.is_container || !self.has_uplink() || self.interfaces.iter().any(has_other_reason);
        lan.networks.iter().any(|network| {
            // A laptop's cable and Wi-Fi lead to the same network.
            let is_separate = self.uplinks().all(|uplink| !uplink.networks.contains(network));
            is_separate && !network.is_ipv6() && (!is_doubtful || is_gateway(network, source_for))
        })
    }

    /// Returns whether other machines can be attached to an interface. A bridge without a network
    /// card, on a host whose uplink has one, serves only guests, whatever its name.
    fn leads_to_devices(&self, interface: &Interface) -> bool {
        interface.medium == Medium::Ethernet
            && (interface.has_hardware || !self.uplinks().any(|uplink| uplink.has_hardware))
    }

    fn uplinks(&self) -> impl Iterator<Item = &Interface> {
        self.interfaces.iter().filter(|interface| interface.is_uplink)
    }
}

/// Returns whether the host's address in an IPv4 network is one that routers conventionally have.
fn is_gateway(network: &Cidr, source_for: &dyn Fn(IpAddr) -> Option<IpAddr>) -> bool {
    let IpAddr::V4(base) = network.address() else { return false };
    let first = IpAddr::V4((base.to_bits() | 1).into());
    match source_for(first) {
        Some(IpAddr::V4(own)) => own == first || matches!(own.octets()[3], 1 | 254),
        _ => false,
    }
}

#[cfg(test)]
mod tests;

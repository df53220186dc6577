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

use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use super::listen;
use crate::base::units::{AddressScope, Cidr};
use crate::model::Mono;
use crate::model::line::{HostPosition, LANS_MAX};
use crate::sys::clock;
use crate::sys::threads::lock;

/// How long [`is_nearby`] relies on the routes that it has read.
const ROUTES_VALID_FOR: Duration = Duration::from_mins(1);

/// Returns whether a connection from `local` to `peer` is known to stay on this host or in its LAN.
///
/// A port that `ssh -L` forwards looks like a server on this host, although its traffic crosses the line.
pub fn is_nearby(local: IpAddr, peer: IpAddr) -> bool {
    static CACHE: Mutex<(Mono, Vec<Cidr>)> = Mutex::new((Mono(0), Vec::new()));
    if peer.to_canonical().is_loopback() || peer == local {
        return true;
    }
    let (expires_at, lans) = &mut *lock(&CACHE);
    let now = clock::mono();
    if *expires_at <= now {
        *expires_at = now.after(ROUTES_VALID_FOR);
        *lans = HostNetwork::read().map_or_default(|host| host.position().lans);
    }
    share_a_lan(lans, local, peer)
}

/// The local address matters too, because a tunnel may take over the route to a part of a LAN's range.
fn share_a_lan(lans: &[Cidr], local: IpAddr, peer: IpAddr) -> bool {
    lans.iter().any(|lan| lan.contains(local) && lan.contains(peer))
}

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
    /// Whether a route sends all traffic, or half of all, through the interface.
    carries_everything: bool,
    /// The first single public host that has a route of its own through a gateway.
    routed_host: Option<IpAddr>,
    /// The gateway of the first default route for IPv4.
    gateway: Option<IpAddr>,
}

/// The network configuration of a host.
#[derive(Debug)]
pub struct HostNetwork {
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

    /// Returns the IPv4 address of the LAN's router.
    pub fn gateway(&self) -> Option<IpAddr> {
        let uplink =
            self.uplinks().find(|it| it.medium == Medium::Ethernet && it.gateway.is_some())?;
        // On a bridge, a container's gateway is its host. Engines take other ranges than homes do.
        let is_in_home =
            matches!(uplink.gateway?, IpAddr::V4(ip) if ip.octets()[..2] == [192, 168]);
        uplink.gateway.filter(|_| !self.is_container || uplink.has_hardware || is_in_home)
    }

    /// Returns whether the host has no route to `destination`, although its `gateway` is still in its LAN.
    pub fn has_lost_route(&self, gateway: IpAddr, destination: IpAddr) -> bool {
        self.is_behind(gateway)
            && listen::source_address(destination)
                .is_err_and(|error| error.kind() == std::io::ErrorKind::NetworkUnreachable)
    }

    /// Returns whether `gateway` is a router in the LAN, so that the route through it doesn't depend on the
    /// line. A route to a provider's address or over a modem does, and routers withdraw theirs for IPv6.
    fn is_behind(&self, gateway: IpAddr) -> bool {
        let mut lans = self.interfaces.iter().filter(|it| it.medium == Medium::Ethernet);
        matches!(gateway, IpAddr::V4(ip) if ip.is_private())
            && lans.any(|lan| lan.networks.iter().any(|network| network.contains(gateway)))
    }

    pub fn position(&self) -> HostPosition {
        self.position_with(&|ip| listen::source_address(ip).ok())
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
        let mut position =
            HostPosition { is_router, vpn_server: self.vpn_server(), ..Default::default() };
        for interface in &self.interfaces {
            let is_local = matches!(interface.medium, Medium::Ethernet | Medium::Guests);
            if !is_local || (is_router && interface.is_uplink) {
                continue;
            }
            for network in &interface.networks {
                // Without a default route, a public IPv4 network is more likely the way out.
                let is_public = AddressScope::is_public(network.address());
                let is_lan = self.has_uplink() || network.is_ipv6() || !is_public;
                if is_lan && !position.lans.contains(network) && position.lans.len() < LANS_MAX {
                    position.lans.push(*network);
                    position.guests.extend(self.has_only_guests(interface).then_some(*network));
                }
            }
        }
        position
    }

    /// Returns the server of a VPN that carries all traffic. It is the one host that is routed past the
    /// tunnel.
    fn vpn_server(&self) -> Option<IpAddr> {
        let is_tunnel = |interface: &&Interface| interface.medium == Medium::Tunnel;
        self.interfaces.iter().filter(is_tunnel).find(|tunnel| tunnel.carries_everything)?;
        self.interfaces.iter().filter(|it| !is_tunnel(it)).find_map(|uplink| uplink.routed_host)
    }

    /// Returns whether an interface leads only to this host's containers or virtual machines.
    fn has_only_guests(&self, interface: &Interface) -> bool {
        !(interface.is_uplink || interface.has_hardware || self.leads_to_devices(interface))
    }

    /// Returns whether the host is the router of the devices on the interface `lan`.
    fn routes_for(&self, lan: &Interface, source_for: &dyn Fn(IpAddr) -> Option<IpAddr>) -> bool {
        if !lan.is_forwarding || lan.is_uplink || !self.leads_to_devices(lan) {
            return false;
        }
        let has_other_reason = |interface: &Interface| {
            interface.medium != Medium::Modem && !self.leads_to_devices(interface)
        };
        let is_ambiguous =
            self.is_container || !self.has_uplink() || self.interfaces.iter().any(has_other_reason);
        lan.networks.iter().any(|network| {
            // A laptop's cable and Wi-Fi lead to the same network.
            let is_separate = self.uplinks().all(|uplink| !uplink.networks.contains(network));
            is_separate && !network.is_ipv6() && (!is_ambiguous || is_gateway(network, source_for))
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

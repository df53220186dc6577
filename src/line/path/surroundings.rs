//! Tells where an address is as seen from this host, and whether it may be pinged.

use std::net::IpAddr;

use crate::base::units::{AddressFilter, AddressScope, is_link_local};
use crate::model::line::HostPosition;

#[derive(Debug, Clone, Copy)]
pub(super) struct Address {
    pub ip: IpAddr,
    /// The scope is private for any address on this side of the line.
    pub scope: AddressScope,
}

impl Address {
    pub fn is_public(&self) -> bool {
        self.scope == AddressScope::Public
    }

    /// Returns whether the address belongs to another host than this one.
    pub fn is_remote(&self) -> bool {
        self.scope != AddressScope::Own
    }
}

#[derive(Debug)]
pub(super) struct Surroundings {
    /// The addresses that may be pinged.
    pub allowed: AddressFilter,
    is_own_address: fn(IpAddr) -> bool,
    pub position: HostPosition,
    /// The site's public address, as a manager sees it.
    pub public: Option<IpAddr>,
}

impl Surroundings {
    pub fn new(allowed: AddressFilter, is_own_address: fn(IpAddr) -> bool) -> Surroundings {
        Surroundings { allowed, is_own_address, position: HostPosition::default(), public: None }
    }

    /// Classifies `ip`. A public address counts as private if it is on this side of the line, and a
    /// container on this host counts as the host itself.
    pub fn classify(&self, ip: IpAddr) -> Address {
        if self.position.guests.iter().any(|guests| guests.contains(ip)) {
            return Address { ip, scope: AddressScope::Own };
        }
        let scope = match AddressScope::classify(ip, self.is_own_address) {
            AddressScope::Public if self.is_near(ip) => AddressScope::Private,
            scope => scope,
        };
        Address { ip, scope }
    }

    /// Returns whether `ip` is in the LAN, or is the site's public address, which the gateway
    /// answers.
    fn is_near(&self, ip: IpAddr) -> bool {
        self.position.lans.iter().any(|lan| lan.contains(ip)) || Some(ip) == self.public
    }

    /// Returns whether `address` is outside the LAN, as far as that is known.
    pub fn is_outside_lan(&self, address: Address) -> bool {
        match address.scope {
            AddressScope::Own => false,
            AddressScope::Private if is_link_local(address.ip) || self.position.lans.is_empty() => {
                false
            }
            AddressScope::Private => !self.is_near(address.ip),
            AddressScope::Public => true,
        }
    }

    pub fn is_allowed(&self, ip: IpAddr) -> bool {
        self.allowed.denial_reason(ip).is_none()
    }

    /// Returns whether `address` is outside the LAN, and may be pinged.
    pub fn may_trace(&self, address: Address) -> bool {
        self.is_outside_lan(address) && self.is_allowed(address.ip)
    }

    /// Returns whether `address` is public, and may be pinged.
    pub fn may_ping(&self, address: Address) -> bool {
        address.is_public() && self.is_allowed(address.ip)
    }

    /// Returns the server of a VPN that carries all traffic, if it may be pinged. Only the way to
    /// that server passes the site's routers.
    pub fn vpn_server(&self) -> Option<IpAddr> {
        self.position.vpn_server.filter(|ip| self.is_allowed(*ip))
    }
}

//! Indexes the arrays that have one entry, or *side*, for IPv4 and one for IPv6.

use std::net::IpAddr;

use crate::base::units::Family;

/// The family of each side.
pub(super) const FAMILIES: [Family; 2] = [Family::V4, Family::V6];

pub(super) fn side_of(ip: IpAddr) -> usize {
    usize::from(ip.is_ipv6())
}

pub(super) fn other_side(side: usize) -> usize {
    1 - side
}

pub(super) fn family_of(ip: IpAddr) -> Family {
    FAMILIES[side_of(ip)]
}

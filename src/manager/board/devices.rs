//! Decides which targets are the devices of a site, for the pages, `status` and silences.
//!
//! A site's devices are the targets of the group that it has to itself, and the targets without a
//! group in its LAN. Whatever else its agent probes, such as a website, is not one of them.

use std::collections::HashMap;
use std::net::IpAddr;

use super::Board;
use crate::base::units::AddressScope;
use crate::fleet::{Fleet, FleetTarget};
use crate::manager::evaluate::behind_line::Lans;
use crate::manager::silences::Whereabouts;
use crate::model::Name;

/// The devices of all sites.
#[derive(Debug, Default)]
pub struct Devices {
    agents_by_target: HashMap<Name, Name>,
}

impl Devices {
    /// Returns the agent of the site of which `target` is a device.
    pub fn site_of(&self, target: &Name) -> Option<&Name> {
        self.agents_by_target.get(target)
    }
}

impl Board {
    pub fn devices(&self, fleet: &Fleet) -> Devices {
        let mut agents_by_group = HashMap::new();
        for agent in fleet.groups.iter().flat_map(|group| &group.agents) {
            agents_by_group.extend(fleet.own_group(agent).map(|group| (group, agent)));
        }
        let mut devices = Devices::default();
        for target in &fleet.targets {
            let agent = match self.whereabouts(target) {
                Whereabouts::InLanOf(agent) => Some(agent),
                _ => target.group.as_ref().and_then(|group| agents_by_group.get(group).copied()),
            };
            if let Some(agent) = agent {
                devices.agents_by_target.insert(target.name.clone(), agent.clone());
            }
        }
        devices
    }

    /// Returns which of the sites that probe `target` has it in its LAN. Of several agents in one LAN,
    /// the manager's own comes first.
    pub fn whereabouts(&self, target: &FleetTarget) -> Whereabouts<'_> {
        if target.group.is_some() || target.kind.is_heartbeat() {
            return Whereabouts::Elsewhere;
        }
        let mut agents = Vec::new();
        let mut has_address = false;
        for index in self.rows_named(&target.name) {
            let row = &self.rows[index];
            // With `needs_line=false`, the operator vouches for another subnet of the site.
            let is_vouched = self.rows.rules(self.rows.target_of(index)).needs_line == Some(false);
            let lans =
                self.rows.timelines().lans(self.rows.agent_of(index)).filter(|_| !is_vouched);
            has_address |= row.address().is_some();
            if row
                .address()
                .map_or_else(|| target.address.host.is_local(), |ip| is_in_lan(ip, lans))
            {
                agents.push(&row.agent);
            }
        }

        let Some(&first) = agents.iter().min_by_key(|agent| !agent.names_built_in()) else {
            return if has_address { Whereabouts::Elsewhere } else { Whereabouts::Unknown };
        };
        // In two houses, one private address is two devices.
        let location = self.sighting(target, first, None).location;
        for agent in agents.into_iter().filter(|agent| *agent != first) {
            match location.zip(self.sighting(target, agent, None).location) {
                None => return Whereabouts::Unknown,
                Some((one, other)) if one != other => return Whereabouts::Elsewhere,
                Some(_) => {}
            }
        }
        Whereabouts::InLanOf(first)
    }
}

/// Returns whether `ip` is on the host or in the LAN of an agent, whose `lans` may not be known.
pub fn is_in_lan(ip: IpAddr, lans: Option<&Lans>) -> bool {
    if !AddressScope::is_public(ip) {
        return !lans.is_some_and(|lans| lans.exclude(ip));
    }
    // Devices at home have public IPv6 addresses, but a public IPv4 subnet is that of a hoster.
    ip.to_canonical().is_ipv6() && lans.is_some_and(|lans| lans.include(ip))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manager::board::tests::{MAJORITY, Play};

    #[test]
    fn neither_the_internet_nor_a_vpn_is_part_of_the_lan() {
        let networks = ["192.168.1.0/24", "2001:db8:1::/64", "203.0.113.0/24"];
        let lans = Lans::Attached(networks.map(|it| it.parse().unwrap()).to_vec());
        for (ip, expected) in [
            ("192.168.1.7", true),
            ("127.0.0.1", true),
            ("2001:db8:1::7", true),
            ("2001:db8:2::7", false),
            ("10.8.0.7", false),
            ("203.0.113.7", false),
        ] {
            assert_eq!(is_in_lan(ip.parse().unwrap(), Some(&lans)), expected, "{ip}");
        }
    }

    #[test]
    fn a_public_address_is_elsewhere_but_an_unresolved_name_may_be_anywhere() {
        for (address, expected) in [
            ("203.0.113.7:80", Whereabouts::Elsewhere),
            ("www.example.com:80", Whereabouts::Unknown),
        ] {
            let mut play = Play::new(&["a"], &["web"], MAJORITY);
            play.fleet.targets[0].address = address.parse().unwrap();
            play.show(0);
            assert_eq!(play.board.whereabouts(&play.fleet.targets[0]), expected);
        }
    }
}

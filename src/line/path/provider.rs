//! Follows the address of the ISP's router. Several routers may share the load at that hop, and
//! taking turns is not a change.

use std::net::IpAddr;

use crate::model::network_of;

/// The number of consecutive replies from other routers that make a change.
const REPLIES_MIN: usize = 3;
/// Maximum number of routers that are known to share the load with the current one.
const SIBLINGS_MAX: usize = 16;

/// What a reply shows about the ISP's router.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sighting {
    /// It is unchanged, or the first that was seen.
    Known,
    /// Another router has replied, and it takes more replies to tell whether that is a change.
    Stranger,
    /// Another router has taken its place.
    Replacement,
}

#[derive(Debug, Default)]
pub(super) struct Provider {
    pub address: Option<IpAddr>,
    /// Routers in the same network that have taken turns with `address`.
    siblings: Vec<IpAddr>,
    /// The unknown routers that have replied since a known one did.
    strangers: Vec<IpAddr>,
}

impl Provider {
    pub fn new(address: Option<IpAddr>) -> Provider {
        Provider { address, ..Provider::default() }
    }

    /// Records a reply from `router`. Strangers become siblings if a known router replies after
    /// them.
    pub fn record_reply(&mut self, router: IpAddr) -> Sighting {
        let address = *self.address.get_or_insert(router);
        if router == address || self.siblings.contains(&router) {
            // A router in another network is more likely a short switch to a backup line.
            let near = self.strangers.drain(..).filter(|ip| network_of(*ip) == network_of(address));
            self.siblings.extend(near);
            self.siblings.truncate(SIBLINGS_MAX);
            return Sighting::Known;
        }
        self.strangers.push(router);
        if self.strangers.len() < REPLIES_MIN {
            return Sighting::Stranger;
        }
        *self = Provider::new(Some(router));
        Sighting::Replacement
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the router after each reply. `a` to `c` are in one network, and `x` is in another.
    fn follow(replies: &str) -> String {
        let mut provider = Provider::default();
        let mut routers = String::new();
        for letter in replies.bytes() {
            provider.record_reply([if letter == b'x' { 192 } else { 198 }, 0, 2, letter].into());
            let Some(IpAddr::V4(address)) = provider.address else { panic!("no address") };
            routers.push(address.octets()[3].into());
        }
        routers
    }

    #[test]
    fn routers_that_take_turns_are_one_provider() {
        assert_eq!(follow("aabbbb"), "aaaabb");
        assert_eq!(follow("abacabbbbcccc"), "aaaaaaaaaaaaa");
        assert_eq!(follow("axaxxxaaa"), "aaaaaxxxa");
    }
}

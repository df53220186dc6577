//! Follows the addresses of the line, and decides when to record them.

use std::net::IpAddr;

use super::findings::REPEAT_INTERVAL;
use super::provider::{Provider, Sighting};
use crate::model::Mono;
use crate::model::line::LineAddresses;

#[derive(Debug, Default)]
pub(super) struct AddressTracker {
    provider: Provider,
    /// This host's IPv4 address on its default route.
    lan: Option<IpAddr>,
    recorded: LineAddresses,
    /// When to record the addresses even if they have not changed, or `None` before the start.
    due: Option<Mono>,
}

impl AddressTracker {
    /// Returns the addresses that were last recorded.
    pub fn recorded(&self) -> LineAddresses {
        self.recorded
    }

    pub fn due(&self) -> Option<Mono> {
        self.due
    }

    /// Continues with the addresses that were `recorded` before a restart.
    pub fn restore(&mut self, recorded: LineAddresses) {
        self.recorded = recorded;
        self.provider = Provider::new(recorded.provider);
    }

    /// Starts recording, because the agent has talked to another host. Until then, it has no line
    /// to describe.
    pub fn start(&mut self, now: Mono) {
        self.due.get_or_insert(now);
    }

    /// Sets this host's `addresses` on its default routes.
    pub fn set_own(&mut self, addresses: &[IpAddr]) {
        self.lan = addresses.iter().copied().find(IpAddr::is_ipv4);
    }

    /// Records a reply from a `router` of the ISP.
    pub fn record_provider(&mut self, router: IpAddr) -> Sighting {
        self.provider.record_reply(router)
    }

    pub fn forget_provider(&mut self) {
        self.provider = Provider::default();
    }

    /// Returns the addresses to record, if they have changed or are due again. `public` is the
    /// site's public address.
    pub fn take_record(&mut self, public: Option<IpAddr>, now: Mono) -> Option<LineAddresses> {
        let Some(due) = self.due else {
            // The checkpoint needs this address even if there are no records.
            self.recorded.public = public;
            return None;
        };
        let current = LineAddresses { provider: self.provider.address, public, lan: self.lan };
        if current == self.recorded && now < due {
            return None;
        }
        self.recorded = current;
        self.due = Some(now.after(REPEAT_INTERVAL));
        Some(current)
    }
}

//! Notices when a target is at one of this host's own addresses, so that a success says nothing about the network.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use super::{Prober, lock};
use crate::model::note::Note;
use crate::model::{Mono, Sample};
use crate::net::listen;
use crate::probe::schedule::Job;

/// How long the answers are cached. Asking the system for each probe would add a socket to its cost.
const VALID_FOR: Duration = Duration::from_mins(5);
/// The address to which Debian resolves the host's own name.
const OWN_NAME: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

/// Whether each recently probed address is this host's.
#[derive(Default)]
pub(super) struct OwnAddresses {
    known: HashMap<IpAddr, bool>,
    expires_at: Mono,
}

impl OwnAddresses {
    fn look_up(&mut self, ip: IpAddr, now: Mono) -> bool {
        if self.expires_at <= now {
            self.expires_at = now.after(VALID_FOR);
            self.known.clear();
        }
        *self.known.entry(ip).or_insert_with(|| listen::is_routed_to_self(ip))
    }
}

impl Prober {
    /// Records what qualifies a successful result. This is never inlined, to keep the probes' stacks small.
    #[inline(never)]
    pub(super) fn record_note(&self, job: &Job, sample: &Sample, caveat: Option<&str>) {
        let is_own_address = match sample.probed_ip(&job.target) {
            // A loopback address means another host for each agent.
            Some(ip) if ip.to_canonical().is_loopback() => sample.addr.is_some() && ip == OWN_NAME,
            Some(ip) => lock(&self.own_addresses).look_up(ip, job.started),
            None => false,
        };
        let note = Note { is_own_address, caveat: caveat.unwrap_or_default() };
        self.recorder.record_note(&job.target.name, note.encode(), job.started);
    }
}

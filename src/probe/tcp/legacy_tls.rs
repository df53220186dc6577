//! Remembers the targets whose servers accept none of the ciphers that this client implements.
//!
//! To read such a server's certificate, the client must also offer ciphers that it doesn't
//! implement ([`Offer::Full`]). For a remembered target, it offers them in the first handshake.
//! This saves one rejected handshake per probe, which the server would log and a firewall would
//! count. A target is forgotten as soon as a probe fails, so that this shortcut can't prevent its
//! recovery.

use std::sync::Mutex;

use crate::base::units::HostPort;
use crate::model::{Name, Target};
use crate::net::tls::Offer;
use crate::sys::threads::lock;

/// Maximum number of entries in `TARGETS`. When the list is full, the oldest entry is dropped.
const TARGETS_MAX: usize = 1_000;

static TARGETS: Mutex<Vec<(Name, HostPort)>> = Mutex::new(Vec::new());

/// Returns which cipher suites to offer in a probe's first TLS handshake.
pub fn first_offer(target: &Target) -> Offer {
    if target.may_use_tls() && lock(&TARGETS).iter().any(|entry| is_for(entry, target)) {
        Offer::Full
    } else {
        Offer::Usable
    }
}

/// Remembers that `target` needs the full list of cipher suites, so that later probes offer that
/// list in their first TLS handshake.
pub fn remember(target: &Target) {
    let mut targets = lock(&TARGETS);
    if targets.len() == TARGETS_MAX {
        targets.remove(0);
    }
    targets.push((target.name.clone(), target.address.clone()));
}

/// Forgets that `target` needs the full list of cipher suites. Its later probes offer only the
/// supported suites in their first TLS handshake.
pub fn forget(target: &Target) {
    lock(&TARGETS).retain(|entry| !is_for(entry, target));
}

fn is_for((name, address): &(Name, HostPort), target: &Target) -> bool {
    *name == target.name && *address == target.address
}

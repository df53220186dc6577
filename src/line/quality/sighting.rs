//! What the detector of a symptom finds, and the rule that places it.

use super::count::Count;
use super::hosts::Hosts;
use super::samples::{HOSTS, Sample, of_point};
use crate::base::json::object_fields;
use crate::model::line::LossPlace;
use crate::model::{Mono, network_of};

/// A host without loss clears the line if it should have lost this many packets.
const CLEARING_EXPECTED_MIN: f64 = 2.0;
/// A router is clean if it should have lost this many packets, and as many more for each that it has.
const CLEAN_EXPECTED_MIN: f64 = 5.0;
/// The part of the hosts' loss from which a router shares it. This is below a half, because the symptom
/// is found just when the hosts have been unlucky.
const SHARED_PART_MIN: f64 = 0.4;
/// The highest loss to expect of it. A short burst at the hosts overstates theirs.
const EXPECTED_RATE_MAX: f64 = 0.25;

/// The time in which a symptom has been seen, and its amount in that time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sighting {
    pub since: Mono,
    pub seen_at: Mono,
    /// See [`SymptomRecord::amount`](crate::model::symptom::SymptomRecord::amount).
    pub amount: u64,
}

object_fields!(Sighting: since, seen_at, amount);

impl Sighting {
    /// Extends a sighting whose amount is a mean over time. The added time had this `amount`.
    pub fn extend_mean(&mut self, seen_at: Mono, amount: u64) {
        let added_s = seen_at.since(self.seen_at).as_secs_f64();
        let total_s = seen_at.since(self.since).as_secs_f64().max(1.0);
        let change = (amount as f64 - self.amount as f64) * added_s / total_s;
        self.amount = (self.amount as f64 + change + 0.5) as u64;
        self.seen_at = seen_at;
    }
}

/// Whether a router has the symptom of the hosts behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RouterShare {
    Shares,
    Clean,
    Unknown,
}

impl RouterShare {
    /// Compares a router's `count` with the `rate` of loss at the hosts. Sharing it takes `lost_min` losses.
    pub fn of_loss(count: Count, rate: f64, lost_min: u64) -> RouterShare {
        let expected = count.sent as f64 * rate.min(EXPECTED_RATE_MAX);
        if count.lost >= lost_min && count.rate() >= rate * SHARED_PART_MIN {
            RouterShare::Shares
        } else if expected >= CLEAN_EXPECTED_MIN * (count.lost + 1) as f64 {
            RouterShare::Clean
        } else {
            RouterShare::Unknown
        }
    }
}

/// Where a symptom arises.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Origin {
    pub place: LossPlace,
    pub is_beyond_provider: bool,
}

/// Returns whether a host has missed none of its `samples`, although it should have at this `rate`.
pub(super) fn spares_a_host(samples: &[Sample], rate: f64) -> bool {
    HOSTS.map(|point| of_point(samples, point)).any(|own| {
        own.len() as f64 * rate >= CLEARING_EXPECTED_MIN && !own.iter().any(Sample::is_missed)
    })
}

/// Places a symptom of the hosts at the `affected` points, given what the `gateway` and the ISP's
/// `router` show. Returns `None` if it may be the fault of a single target or its hoster.
pub(super) fn locate(
    hosts: &Hosts,
    affected: &[usize],
    gateway: RouterShare,
    router: RouterShare,
) -> Option<Origin> {
    let mut networks =
        affected.iter().filter_map(|point| hosts.get(*point)).map(|host| network_of(host.ip));
    let first = networks.next()?;
    let place = if gateway == RouterShare::Shares {
        return Some(Origin { place: LossPlace::Lan, is_beyond_provider: false });
    } else if router == RouterShare::Shares || networks.any(|network| network != first) {
        LossPlace::Line
    } else if hosts.are_all_managers() {
        LossPlace::ManagerPath
    } else {
        return None;
    };
    Some(Origin { place, is_beyond_provider: router == RouterShare::Clean })
}

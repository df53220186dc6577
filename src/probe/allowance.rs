//! What a probe takes from the [budget](crate::model::budget).
//!
//! A probe starts with what its kind always needs, plus whatever else the target's previous probe
//! needed. If that turns out to be too little, it takes more without waiting. If there is no more,
//! the probe is abandoned without a result, and queues for the full amount. A probe therefore never
//! waits while its timeout runs or its latency is measured.

use std::cell::{Cell, RefCell};

use super::datagram::ADDRESSES_MAX;
use super::schedule::Demand;
use crate::model::budget::{Class, Cost, Resource};
use crate::model::{CheckKind, Target};
use crate::net::resolve::Resolver;
use crate::sys::budget::Permit;

/// The number of addresses that is assumed for a name that has not been resolved yet.
const ADDRESSES_ASSUMED: usize = 2;

/// Returns what a probe of `target` needs in order to start.
pub fn cost(target: &Target, demand: Demand, resolver: &Resolver) -> Cost {
    let io = match &target.kind {
        CheckKind::Heartbeat(_) | CheckKind::Cron(_) => return Cost::default(),
        CheckKind::Ping => Cost::PROCESS,
        CheckKind::Dns(_) => {
            let count = resolver.address_count(&target.address).unwrap_or(ADDRESSES_ASSUMED);
            Cost::DESCRIPTOR.times(count.clamp(1, ADDRESSES_MAX))
        }
        CheckKind::Tcp | CheckKind::Http(_) => {
            let buffers = if target.has_exchange() { Cost::EXCHANGE } else { Cost::default() };
            match resolver.address_count(&target.address).unwrap_or(ADDRESSES_ASSUMED) {
                1 => buffers.plus(Cost::DESCRIPTOR),
                // The addresses race, each on a thread of its own.
                count => buffers.plus(Cost::DESCRIPTOR.plus(Cost::THREAD).times(count)),
            }
        }
    };
    Cost::THREAD.plus(io).plus(demand.cost())
}

/// The resources of one running probe.
pub struct Allowance {
    permit: RefCell<Permit>,
    /// The demand that the permit covers.
    granted: Cell<Demand>,
    needed: Cell<Demand>,
    shortage: Cell<Option<Resource>>,
}

impl Allowance {
    /// `permit` must hold the [`cost`] of a probe with this `demand`.
    pub fn new(permit: Permit, demand: Demand) -> Allowance {
        Allowance {
            permit: RefCell::new(permit),
            granted: Cell::new(demand),
            needed: Cell::default(),
            shortage: Cell::default(),
        }
    }

    /// Takes the resources for a probe outside the schedule, and `extra`, without waiting.
    pub fn on_demand(target: &Target, resolver: &Resolver, extra: Cost) -> Result<Self, Resource> {
        let demand = Demand::default();
        let permit = Permit::take(Class::OnDemand, cost(target, demand, resolver).plus(extra))?;
        Ok(Allowance::new(permit, demand))
    }

    /// Ensures that the allowance covers `demand`. `worst` is the most that this probe could go on
    /// to need.
    ///
    /// # Errors
    ///
    /// Fails if the budget has no room, in which case the probe must end without a result.
    pub fn require(&self, demand: Demand, worst: Demand) -> Result<(), String> {
        let granted = self.granted.get();
        let wanted = granted.union(demand);
        if wanted != granted {
            let extra = wanted.cost().minus(granted.cost());
            if let Err(resource) = self.permit.borrow_mut().grow(extra) {
                self.needed.set(worst);
                self.shortage.set(Some(resource));
                return Err(resource.to_string());
            }
            self.granted.set(wanted);
        }
        self.needed.set(self.needed.get().union(demand));
        Ok(())
    }

    /// Returns what the target's next probe should start with.
    pub fn needed(&self) -> Demand {
        self.needed.get()
    }

    /// Returns the resource for whose lack the probe was abandoned, if it was.
    pub fn shortage(&self) -> Option<Resource> {
        self.shortage.get()
    }

    #[cfg(test)]
    pub fn of_test() -> Allowance {
        Allowance::new(Permit::adopt(Class::OnDemand, Cost::default()), Demand::default())
    }
}

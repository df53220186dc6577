//! The process's budget for probes. [`crate::model::budget`] has its rules.

use std::sync::{LazyLock, Mutex, MutexGuard};

use super::files;
use super::threads::lock;
use crate::model::budget::{Claim, Class, Cost, Ledger, Resource};

/// There is one ledger, because the limits apply to the process as a whole.
static LEDGER: LazyLock<Mutex<Ledger>> =
    LazyLock::new(|| Mutex::new(Ledger::new(files::process_limits())));

/// Locks the ledger. The caller must not drop a [`Permit`] while it holds the lock.
pub fn ledger() -> MutexGuard<'static, Ledger> {
    lock(&LEDGER)
}

/// Resources from the budget, which return to it when the permit is dropped.
#[derive(Debug)]
pub struct Permit {
    class: Class,
    cost: Cost,
}

impl Permit {
    /// Takes resources without waiting, or returns one that is lacking.
    pub fn take(class: Class, cost: Cost) -> Result<Permit, Resource> {
        ledger().take(Claim::new(class, cost))?;
        Ok(Permit { class, cost })
    }

    /// Assumes ownership of resources that the [`ledger`] has already granted.
    pub fn adopt(class: Class, cost: Cost) -> Permit {
        Permit { class, cost }
    }

    /// Adds `extra` without waiting, or returns a resource that is lacking.
    pub fn grow(&mut self, extra: Cost) -> Result<(), Resource> {
        ledger().take(Claim { held: self.cost, ..Claim::new(self.class, extra) })?;
        self.cost = self.cost.plus(extra);
        Ok(())
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        ledger().release(self.class, self.cost);
    }
}

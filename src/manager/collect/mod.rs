//! Collects records from the agents, stores them, and enforces the retention limit.

pub mod link;
pub mod retention;

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_manager_collect::*;

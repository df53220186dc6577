//! From agents to disk: links, and how much is kept.

pub mod link;
pub mod retention;

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_manager_collect::*;

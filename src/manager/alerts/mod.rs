//! Alerting: decides what each receiver is sent, both live and in a rehearsal over past results.
//!
//! ```text
//! board ─► difference from the last message (receiver) ─► save, then deliver (dispatcher)
//! ```

mod coverage;
pub mod dispatcher;
pub mod receiver;
pub mod rehearse;

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_manager_alerts::*;

//! Who is notified of what: the receivers of a running manager, and a rehearsal of them with results of the past.
//!
//! ```text
//! the board ─► what differs from the last message (receiver) ─► saved, then delivered (running)
//! ```

mod coverage;
pub mod dispatcher;
pub mod receiver;
pub mod rehearse;

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_manager_alerts::*;

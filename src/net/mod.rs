//! TCP with deadlines: lines with a limit, connecting, name resolution, accepting connections,
//! pauses between tries, and who gets a place.

pub mod backoff;
pub(crate) mod connection;
pub mod connection_limiter;
pub mod connection_slots;
pub mod control_socket;
pub mod delivery;
pub mod dial;
pub(crate) mod dns;
pub mod graceful_close;
pub mod http;
pub mod link;
pub mod listen;
pub mod resolve;
pub mod stream;
pub mod tls;
pub(crate) mod trust_cache;

#[cfg(not(test))]
#[doc(hidden)]
pub use crate::compat::in_net::*;

//! Networking: name resolution, connecting and listening with deadlines and connection limits, and
//! the protocols on top (TLS, HTTP, DNS and the delivery of alerts).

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
pub mod listen;
pub(crate) mod ping;
pub(crate) mod position;
pub mod resolve;
pub(crate) mod service_plan;
pub mod stream;
pub mod tls;
pub(crate) mod trust_cache;

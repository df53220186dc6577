//! Networking: name resolution, connecting and listening with deadlines and connection limits, and
//! the protocols on top (TLS, HTTP, DNS and the delivery of alerts).

pub(crate) mod backoff;
pub(crate) mod connection;
pub(crate) mod connection_limiter;
pub(crate) mod connection_slots;
pub(crate) mod control_socket;
pub(crate) mod delivery;
pub(crate) mod dial;
pub(crate) mod dns;
pub(crate) mod graceful_close;
pub(crate) mod http;
pub(crate) mod listen;
pub(crate) mod ping;
pub(crate) mod position;
pub mod resolve;
pub(crate) mod service_plan;
pub(crate) mod stream;
pub(crate) mod tls;
pub(crate) mod trust_cache;

//! A minimal HTTP/1.1 client and server (RFC 9110, RFC 9112).
//!
//! Both use the `message` module to parse headers and bodies. The `exchange` module is the
//! low-level client, on which [`client::Post`] and HTTP checks are built. Every read and write has a
//! deadline and every buffer is bounded, regardless of what the peer does.

pub mod access;
pub mod chunks;
mod client;
mod client_watch;
mod dialer;
pub mod exchange;
pub mod message;
pub mod proxy;
pub mod reply;
pub mod request;
pub mod server;

pub use client::{DeliveryError, PermanentStatuses, Retry};
pub use client::{HOURLY, Post, secrets_in};
pub use dialer::Dialer;

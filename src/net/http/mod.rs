//! A minimal HTTP/1.1 client and server (RFC 9110, RFC 9112).
//!
//! The client posts to webhooks and doesn't follow redirects. On both sides, every read and write
//! has a deadline and every buffer is bounded, regardless of what the peer does.

pub mod access;
mod client;
pub mod reply;
pub mod request;
pub mod server;

pub use client::{DeliveryError, PermanentStatuses, Retry, post};

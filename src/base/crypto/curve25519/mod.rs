//! X25519 key agreement and Ed25519 signatures, which use two forms of the same curve.

pub mod ed25519;
mod edwards;
mod field;
pub mod x25519;

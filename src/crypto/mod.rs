//! Cryptographic primitives, written out because there is nothing beneath std:
//! X25519 for two sides to agree on a secret, HKDF-SHA-256 to make keys of it and of
//! a pre-shared one, ChaCha20-Poly1305 to seal texts under them, base64 to carry all
//! that in lines, and a comparison for proofs. AES-GCM, SHA-384, SHA-512, P-256, P-384 and
//! signatures are for TLS servers alone.
//!
//! Each is a pure function of its input, checked against every vector of its
//! standard. None branches or indexes on a secret; lengths are not secret.
//!
//! That no pair of key and nonce seals two texts is the caller's duty: it would give both away, and the means to forge
//! more. Nothing tells the compiler or the processor to keep secrets out of branches. Where that matters, let WireGuard
//! or SSH carry the link.

mod aead;
mod aes;
mod base64;
mod chacha20;
mod curve;
mod field;
mod gcm;
mod hmac;
mod multiple;
mod poly1305;
mod sha2;
mod signature;
mod x25519;

pub use aead::{open, seal};
pub use base64::{base64_decode, base64_encode};
pub use curve::{P256, P384};
pub use gcm::{gcm_open, gcm_seal};
pub use hmac::{hkdf_expand, hmac, hmac_sha256, same};
pub use sha2::{Hash, sha256};
pub use signature::{PublicKey, Scheme};
pub use x25519::{x25519_public, x25519_shared};

#[cfg(test)]
mod tests;

//! Cryptographic primitives, implemented here because std has none.
//!
//! The link between agent and manager uses X25519, HKDF-SHA-256, ChaCha20-Poly1305 and base64.
//! AES-GCM, SHA-384, SHA-512, P-256, P-384 and signature verification are needed only for TLS.
//!
//! Every primitive is a pure function, tested against its standard's vectors. Signature
//! verification handles only public data. All other code is written to be constant-time: no branch
//! or array index depends on a secret, although lengths are treated as public. The compiler and the
//! CPU do not guarantee this, so where side channels matter, tunnel the link through WireGuard or
//! SSH.
//!
//! Callers must never reuse a nonce with the same key, which would reveal both plaintexts and allow
//! forgery.

mod aead;
mod aes;
mod base64;
mod chacha20;
mod curve;
mod curve25519;
mod gcm;
mod hmac;
mod limbs;
mod modulus;
mod poly1305;
mod sha2;
mod signature;
mod unroll;

pub use aead::{open, seal};
pub use base64::{base64_decode, base64_encode, base64_string};
pub use curve::{P256, P384};
pub use curve25519::x25519::{x25519_public, x25519_shared};
pub use gcm::{gcm_open, gcm_seal};
pub use hmac::hkdf_sha256;
pub use hmac::{constant_time_eq, hkdf_expand, hmac, hmac_sha256};
pub use sha2::{Hash, sha256};
pub use signature::strip_leading_zeros;
pub use signature::{PublicKey, Scheme};

#[cfg(test)]
mod tests;

//! Verification of the signatures in certificates and TLS handshakes.
//!
//! All inputs are public, so this code need not run in constant time.

use super::curve::{P256, P384};
use super::curve25519::ed25519;
use super::sha2::Hash;

mod rsa;

pub use rsa::strip_leading_zeros;

/// A public key, in the encoding that certificates use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PublicKey<'a> {
    /// The modulus and exponent, both big-endian.
    Rsa(&'a [u8], &'a [u8]),
    /// An uncompressed point (SEC 1).
    P256(&'a [u8]),
    P384(&'a [u8]),
    Ed25519(&'a [u8]),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scheme {
    Pkcs1(Hash),
    /// RSASSA-PSS with a salt as long as the digest.
    Pss(Hash),
    Ecdsa(Hash),
    Ed25519,
}

impl PublicKey<'_> {
    /// Returns whether the key's size is supported. Only very large RSA keys are unsupported.
    pub fn is_supported(&self) -> bool {
        !matches!(self, PublicKey::Rsa(modulus, _) if 8 * modulus.len() > *rsa::MODULUS_BITS.end() + 8)
    }

    /// Verifies a signature of `message`.
    ///
    /// An ECDSA signature must be `r` followed by `s`, each as long as a coordinate, rather than
    /// DER.
    pub fn verify(&self, scheme: Scheme, message: &[u8], signature: &[u8]) -> bool {
        match (*self, scheme) {
            (PublicKey::Rsa(modulus, exponent), scheme) => {
                rsa::verify([modulus, exponent], scheme, message, signature)
            }
            (PublicKey::P256(key), Scheme::Ecdsa(hash)) => {
                P256.verify(key, &hash.digest(message), signature)
            }
            (PublicKey::P384(key), Scheme::Ecdsa(hash)) => {
                P384.verify(key, &hash.digest(message), signature)
            }
            (PublicKey::Ed25519(key), Scheme::Ed25519) => ed25519::verify(key, message, signature),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests;

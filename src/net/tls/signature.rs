//! Decodes public keys and signature algorithms, and verifies certificate and handshake signatures.

use super::bytes::Bytes;
use super::der::{BITS, SEQUENCE, elements, first_with_tag};
use super::x509::X509;
use crate::base::crypto::{Hash, PublicKey, Scheme, strip_leading_zeros};

// Algorithm OIDs (RFC 8017, appendix A.2; RFC 5480; RFC 5758; RFC 8410). For a family of
// algorithms, the last arc is omitted.
const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1];
const SHA2: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2];
const ECDSA: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3];
const ON_CURVE: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1];
const P256: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7];
const P384: &[u8] = &[0x2b, 0x81, 4, 0, 0x22];
const ED25519: &[u8] = &[0x2b, 0x65, 0x70];

/// Minimum length in bytes of an RSA modulus that is considered secure.
const RSA_BYTES_MIN: usize = 2048 / 8;

/// The supported signature schemes (RFC 8446, section 4.2.3), in order of preference.
pub const SCHEMES: [(u16, Scheme); 13] = [
    (0x0403, Scheme::Ecdsa(Hash::Sha256)),
    (0x0503, Scheme::Ecdsa(Hash::Sha384)),
    (0x0603, Scheme::Ecdsa(Hash::Sha512)),
    (0x0807, Scheme::Ed25519),
    (0x0804, Scheme::Pss(Hash::Sha256)),
    (0x0805, Scheme::Pss(Hash::Sha384)),
    (0x0806, Scheme::Pss(Hash::Sha512)),
    (0x0809, Scheme::Pss(Hash::Sha256)),
    (0x080a, Scheme::Pss(Hash::Sha384)),
    (0x080b, Scheme::Pss(Hash::Sha512)),
    (0x0401, Scheme::Pkcs1(Hash::Sha256)),
    (0x0501, Scheme::Pkcs1(Hash::Sha384)),
    (0x0601, Scheme::Pkcs1(Hash::Sha512)),
];

impl X509<'_> {
    /// Returns whether this certificate's key signed `other`, or `None` if the algorithm is
    /// unsupported.
    pub fn has_issued(&self, other: &X509<'_>) -> Option<bool> {
        self.verify_signature(scheme(other.algorithm)?, other.signed, other.signature)
    }

    /// Returns whether the key is long enough to be secure. Only RSA keys can be too short.
    pub fn has_long_key(&self) -> bool {
        match public_key(self.key) {
            Some(PublicKey::Rsa(modulus, _)) => strip_leading_zeros(modulus).len() >= RSA_BYTES_MIN,
            _ => true,
        }
    }

    /// Verifies a signature with this certificate's key. Returns `None` if the key is unsupported.
    pub fn verify_signature(
        &self,
        scheme: Scheme,
        message: &[u8],
        signature: &[u8],
    ) -> Option<bool> {
        let key = public_key(self.key).filter(PublicKey::is_supported)?;
        let raw = match key {
            PublicKey::P256(_) => ecdsa_from_der(signature, 32),
            PublicKey::P384(_) => ecdsa_from_der(signature, 48),
            _ => Some(signature.to_vec()),
        };
        Some(raw.is_some_and(|signature| key.verify(scheme, message, &signature)))
    }
}

/// Returns the SHA-2 hash that `arc`, the last component of an OID, identifies. The arcs `first`,
/// `first + 1` and `first + 2` stand for SHA-256, SHA-384 and SHA-512.
fn sha2_variant(arc: u8, first: u8) -> Option<Hash> {
    let index = usize::from(arc.checked_sub(first)?);
    [Hash::Sha256, Hash::Sha384, Hash::Sha512].get(index).copied()
}

/// Decodes a signature's `AlgorithmIdentifier`. Returns `None` if the algorithm is unsupported.
fn scheme(algorithm: &[u8]) -> Option<Scheme> {
    let mut parts = elements(algorithm);
    let id = parts.next()?.1;
    if let Some([last]) = id.strip_prefix(ECDSA) {
        return sha2_variant(*last, 2).map(Scheme::Ecdsa);
    }
    match id.strip_prefix(RSA) {
        // RSASSA-PSS: the first parameter is the hash, and the third is the salt length.
        Some([10]) => {
            let parameters = parts.next()?.1;
            let parameter = first_with_tag(first_with_tag(parameters, 0xa0)?, SEQUENCE)?;
            let id = self::elements(parameter).next()?.1.strip_prefix(SHA2)?;
            let hash = sha2_variant(*id.first()?, 1)?;
            let salt = self::elements(parameters).find(|(kind, _)| *kind == 0xa2)?.1;
            let has_standard_salt =
                self::elements(salt).next()?.1 == [hash.digest(b"").len() as u8];
            has_standard_salt.then_some(Scheme::Pss(hash))
        }
        Some([last]) => sha2_variant(*last, 11).map(Scheme::Pkcs1),
        _ => (id == ED25519).then_some(Scheme::Ed25519),
    }
}

/// Decodes the contents of a `subjectPublicKeyInfo`. Returns `None` if it is malformed, or if the
/// algorithm or curve is unsupported.
fn public_key(key: &[u8]) -> Option<PublicKey<'_>> {
    let mut rest = Bytes(key);
    let algorithm = super::der::next(&mut rest)?.1;
    let key = first_with_tag(rest.0, BITS)?.strip_prefix(&[0])?;
    let ids: Vec<&[u8]> = elements(algorithm).map(|(_, id)| id).take(2).collect();
    match ids[..] {
        [ON_CURVE, P256] => Some(PublicKey::P256(key)),
        [ON_CURVE, P384] => Some(PublicKey::P384(key)),
        [ED25519] => Some(PublicKey::Ed25519(key)),
        // The last OID component is 1 for `rsaEncryption` and 10 for RSASSA-PSS.
        [id, ..] if matches!(id.strip_prefix(RSA), Some([1 | 10])) => {
            let mut numbers = elements(first_with_tag(key, SEQUENCE)?);
            Some(PublicKey::Rsa(numbers.next()?.1, numbers.next()?.1))
        }
        _ => None,
    }
}

/// Converts a DER-encoded ECDSA signature to `r` followed by `s`, each `len` bytes long.
fn ecdsa_from_der(signature: &[u8], len: usize) -> Option<Vec<u8>> {
    let mut raw = Vec::new();
    for (_, number) in elements(first_with_tag(signature, SEQUENCE)?).take(2) {
        let digits = strip_leading_zeros(number);
        raw.resize(raw.len() + len.checked_sub(digits.len())?, 0);
        raw.extend_from_slice(digits);
    }
    Some(raw)
}

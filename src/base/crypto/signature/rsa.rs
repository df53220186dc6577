//! RSA signature verification (RFC 8017).

use super::super::limbs::{bytes, fill, reversed};
use super::super::modulus::Modulus;
use super::super::sha2::Hash;
use super::Scheme;
use std::ops::RangeInclusive;

/// The supported key sizes. Old devices still use 1024-bit keys. Keys above 4096 bits are rare
/// and slow to verify.
pub const MODULUS_BITS: RangeInclusive<usize> = 1024..=4096;

/// Verifies an RSA signature. `key` holds the modulus and the exponent. Returns `false` if `scheme`
/// is not an RSA scheme.
pub fn verify(key: [&[u8]; 2], scheme: Scheme, message: &[u8], signature: &[u8]) -> bool {
    let [modulus, exponent] = key.map(strip_leading_zeros);
    let bits = 8 * modulus.len() - modulus.first().map_or(0, |byte| byte.leading_zeros() as usize);
    let is_odd = |number: &[u8]| number.last().is_some_and(|byte| byte % 2 == 1);
    let is_valid_key = MODULUS_BITS.contains(&bits) && is_odd(modulus) && is_odd(exponent);
    let is_in_range = signature.len() == modulus.len() && signature < modulus;
    // With an exponent of 1, anyone could forge a signature. `power` supports exponents of up to 64
    // bits.
    if !is_valid_key || !is_in_range || exponent == [1] || exponent.len() > 8 {
        return false;
    }
    let power = Modulus::new(&limbs(modulus)).power(&limbs(signature), limbs(exponent)[0]);
    let encoded = reversed(&bytes(&power)[..modulus.len()]);
    match scheme {
        Scheme::Pkcs1(hash) => encoded == pkcs1(&hash.digest(message), modulus.len()),
        Scheme::Pss(hash) => is_pss(hash, &hash.digest(message), &encoded, bits),
        Scheme::Ecdsa(_) | Scheme::Ed25519 => false,
    }
}

pub fn strip_leading_zeros(number: &[u8]) -> &[u8] {
    &number[number.iter().take_while(|byte| **byte == 0).count()..]
}

/// Parses a big-endian number.
fn limbs(number: &[u8]) -> Vec<u64> {
    let mut limbs = vec![0; number.len().div_ceil(8)];
    fill(&mut limbs, &reversed(number));
    limbs
}

/// Builds the only valid EMSA-PKCS1-v1_5 encoding of `digest` in `len` bytes (section 9.2).
fn pkcs1(digest: &[u8], len: usize) -> Vec<u8> {
    let digest_len = digest.len() as u8;
    // The object identifiers of SHA-256, SHA-384 and SHA-512 end in 1, 2 and 3 respectively, so
    // compute that byte from the digest's length.
    let hash = [6, 9, 0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, digest_len / 16 - 1, 5, 0];
    let end = [&[0, 0x30, digest_len + 17, 0x30, 13], &hash[..], &[4, digest_len], digest].concat();
    [&[0, 1], &vec![0xff; len - 2 - end.len()][..], &end].concat()
}

/// Verifies an EMSA-PSS encoding whose salt is as long as the digest (section 9.1.2).
fn is_pss(hash: Hash, digest: &[u8], encoded: &[u8], modulus_bits: usize) -> bool {
    // The encoded message is one bit shorter than the modulus, so it may need one byte less. In
    // that case, split off the unused leading byte.
    let (leading_byte, encoded) = encoded.split_at(usize::from(modulus_bits % 8 == 1));
    let (masked, rest) = encoded.split_at(encoded.len() - digest.len() - 1);
    let (seed, trailer) = rest.split_at(digest.len());
    let mask = (0u32..).flat_map(|count| hash.digest(&[seed, &count.to_be_bytes()].concat()));
    let mut data: Vec<u8> = masked.iter().zip(mask).map(|(byte, mask)| byte ^ mask).collect();
    let unused_bits = 8 * encoded.len() + 1 - modulus_bits;
    data[0] &= 0xff >> unused_bits;
    let has_zero_prefix = strip_leading_zeros(leading_byte).is_empty()
        && masked[0].leading_zeros() as usize >= unused_bits;
    let [1, salt @ ..] = strip_leading_zeros(&data) else { return false };
    let expected = hash.digest(&[&[0; 8], digest, salt].concat());
    has_zero_prefix && salt.len() == digest.len() && trailer == [0xbc] && expected == seed
}

//! HMAC (RFC 2104), HKDF (RFC 5869) and constant-time comparison.
//!
//! HKDF-Extract (section 2.2) is a plain HMAC, so it has no function of its own.

use super::sha2::Hash;
use std::hint::black_box;

const INNER_PAD: u8 = 0x36;
const OUTER_PAD: u8 = 0x5c;

/// Computes the HMAC of `message`. The key may have any length, and the result is one digest long.
pub fn hmac(hash: Hash, key: &[u8], message: &[u8]) -> Vec<u8> {
    let len = hash.block_len();
    // Hash the key if it is longer than a block, and then zero-pad it to the block size.
    let mut key = if key.len() > len { hash.digest(key) } else { key.to_vec() };
    key.resize(len, 0);
    let inner = keyed_digest(hash, &key, INNER_PAD, message);
    keyed_digest(hash, &key, OUTER_PAD, &inner)
}

/// Hashes `key`, with every byte XORed with `pad`, followed by `message`.
fn keyed_digest(hash: Hash, key: &[u8], pad: u8, message: &[u8]) -> Vec<u8> {
    let key: Vec<u8> = key.iter().map(|byte| byte ^ pad).collect();
    hash.digest(&[&key, message].concat())
}

/// Computes HMAC-SHA-256.
pub fn hmac_sha256(key: &[u8], message: &[u8]) -> [u8; 32] {
    hmac(Hash::Sha256, key, message).try_into().expect("32 bytes")
}

/// Fills `out` with key material using HKDF-Expand (RFC 5869, section 2.3). `prk` must be one
/// digest long, and `out` at most 255 digests.
pub fn hkdf_expand(hash: Hash, prk: &[u8], info: &[u8], out: &mut [u8]) {
    let mut block = Vec::new();
    for (number, chunk) in (1..=u8::MAX).zip(out.chunks_mut(prk.len())) {
        block = hmac(hash, prk, &[&block, info, &[number]].concat());
        chunk.copy_from_slice(&block[..chunk.len()]);
    }
}

/// Compares two byte strings in time that depends only on their lengths.
pub fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    if a.len() != b.len() {
        return false;
    }
    let differing = a.iter().zip(b).fold(0, |bits, (x, y)| bits | (x ^ y));
    // Without `black_box`, the optimiser could exit the loop at the first difference.
    black_box(differing) == 0
}

#[cfg(test)]
mod tests;

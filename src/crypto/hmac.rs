//! HMAC (RFC 2104): a keyed digest that only holders of the key can make. And HKDF (RFC 5869): keys from a secret, one
//! for each purpose named. HMAC first makes a uniform key from a secret that may not be one (section 2.2).

use super::sha2::Hash;
use std::hint::black_box;

/// The message authentication code of `message` under `key`, of any length. It is as long as the hash's
/// digest.
pub fn hmac(hash: Hash, key: &[u8], message: &[u8]) -> Vec<u8> {
    let len = hash.block_len();
    // Filled up with zeros to a block. A longer key's digest stands for it.
    let mut key = if key.len() > len { hash.digest(key) } else { key.to_vec() };
    key.resize(len, 0);
    let with = |mask: u8, message: &[u8]| {
        let key: Vec<u8> = key.iter().map(|byte| byte ^ mask).collect();
        hash.digest(&[&key, message].concat())
    };
    with(0x5c, &with(0x36, message))
}

/// The same with SHA-256.
pub fn hmac_sha256(key: &[u8], message: &[u8]) -> [u8; 32] {
    hmac(Hash::Sha256, key, message).try_into().expect("32 bytes")
}

/// Fills `out`, at most 255 digests, with key material for the purpose that `info` names (section 2.3).
pub fn hkdf_expand(hash: Hash, prk: &[u8], info: &[u8], out: &mut [u8]) {
    let mut block = Vec::new();
    for (number, chunk) in (1..=u8::MAX).zip(out.chunks_mut(prk.len())) {
        block = hmac(hash, prk, &[&block, info, &[number]].concat());
        chunk.copy_from_slice(&block[..chunk.len()]);
    }
}

/// Compares secrets. How long that takes tells their lengths, never how much of them agrees.
pub fn same(a: &[u8], b: &[u8]) -> bool {
    if a.len() != b.len() {
        return false;
    }
    let differing = a.iter().zip(b).fold(0, |bits, (x, y)| bits | (x ^ y));
    // Hidden from the optimiser, which might stop at the first difference if it
    // saw that only "zero or not" is asked.
    black_box(differing) == 0
}

#[cfg(test)]
mod tests;

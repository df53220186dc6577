//! Constant-time AES-GCM (NIST SP 800-38D) with 128- or 256-bit keys, for TLS servers that do not
//! support ChaCha20-Poly1305.

use super::aes::{Aes, BLOCKS, Block};
use super::chacha20::xor_keystream;
use super::hmac::constant_time_eq;
use super::unroll::unroll;

/// A mask that selects every fifth bit. When two masked numbers are multiplied as integers, the
/// carries fall into the unselected bits, so the selected bits hold the carry-less product.
const SPARSE: u128 = 0x2108_4210_8421_0842_1084_2108_4210_8421;

/// Encrypts `text` in place, and returns the tag that authenticates it and the associated data. The
/// key must be 16 or 32 bytes long.
pub fn gcm_seal(key: &[u8], nonce: &[u8; 12], aad: &[u8], text: &mut [u8]) -> Block {
    let stream = Keystream::new(key, nonce);
    stream.apply(text);
    stream.tag(aad, text)
}

/// Verifies `tag` and decrypts `text` in place. If the tag is invalid, returns `false` and leaves
/// `text` unchanged.
pub fn gcm_open(key: &[u8], nonce: &[u8; 12], aad: &[u8], text: &mut [u8], tag: &Block) -> bool {
    let stream = Keystream::new(key, nonce);
    let is_authentic = constant_time_eq(&stream.tag(aad, text), tag);
    if is_authentic {
        stream.apply(text);
    }
    is_authentic
}

/// The counter-mode keystream for one key and nonce.
struct Keystream<'n> {
    aes: Aes,
    nonce: &'n [u8; 12],
    /// The first batch of encrypted counter blocks. Block 1 masks the tag, and the keystream starts
    /// at block 2. GCM never uses counter 0, so block 0 holds the GHASH key (an encrypted zero
    /// block) instead.
    first: [Block; BLOCKS],
}

impl Keystream<'_> {
    fn new<'n>(key: &[u8], nonce: &'n [u8; 12]) -> Keystream<'n> {
        let aes = Aes::new(key);
        let mut counters = counters(nonce, 0);
        counters[0] = [0; 16];
        Keystream { first: aes.encrypt(&counters), aes, nonce }
    }

    /// Encrypts or decrypts `text` in place.
    fn apply(&self, text: &mut [u8]) {
        let (start, rest) = text.split_at_mut(text.len().min((BLOCKS - 2) * 16));
        xor_keystream(start, self.first[2..].as_flattened());
        for (count, chunk) in (1..).zip(rest.chunks_mut(BLOCKS * 16)) {
            let blocks = self.aes.encrypt(&counters(self.nonce, count * BLOCKS as u32));
            xor_keystream(chunk, blocks.as_flattened());
        }
    }

    fn tag(&self, aad: &[u8], text: &[u8]) -> Block {
        let [hash_key, mask] = [self.first[0], self.first[1]].map(u128::from_be_bytes);
        let lengths = ((aad.len() as u128 * 8) << 64) | (text.len() as u128 * 8);
        let blocks = aad.chunks(16).chain(text.chunks(16)).map(|chunk| {
            let mut block = [0; 16];
            block[..chunk.len()].copy_from_slice(chunk);
            u128::from_be_bytes(block)
        });
        let sum = blocks.chain([lengths]).fold(0, |sum, block| multiply(sum ^ block, hash_key));
        (sum ^ mask).to_be_bytes()
    }
}

fn counters(nonce: &[u8; 12], from: u32) -> [Block; BLOCKS] {
    std::array::from_fn(|at| {
        let mut block = [0; 16];
        block[..12].copy_from_slice(nonce);
        block[12..].copy_from_slice(&(from + at as u32).to_be_bytes());
        block
    })
}

/// Multiplies in GF(2^128), with GCM's bit order: the most significant bit is the constant term.
fn multiply(a: u128, b: u128) -> u128 {
    // Karatsuba multiplication of the 64-bit halves.
    let [a1, a0] = [(a >> 64) as u64, a as u64];
    let [b1, b0] = [(b >> 64) as u64, b as u64];
    let high = carryless_multiply(a1, b1);
    let low = carryless_multiply(a0, b0);
    let middle = carryless_multiply(a0 ^ a1, b0 ^ b1) ^ high ^ low;
    let high = high ^ middle >> 64;
    let low = low ^ middle << 64;
    // Shift the 255-bit product left by one bit to align it with GCM's reversed bit order.
    let high = high << 1 | low >> 127;
    let low = low << 1;
    // Reduce with x^128 = x^7 + x^2 + x + 1. The reduction itself produces terms above x^127, so
    // fold those in first.
    let low = low ^ low << 127 ^ low << 126 ^ low << 121;
    high ^ low ^ low >> 1 ^ low >> 2 ^ low >> 7
}

/// Multiplies two polynomials over GF(2).
fn carryless_multiply(a: u64, b: u64) -> u128 {
    let mut product = 0;
    unroll!(for offset in 0..5 {
        let mut sum = 0;
        unroll!(for a_offset in 0..5 {
            let a_bits = a & (SPARSE as u64) << a_offset;
            let b_bits = b & (SPARSE as u64) << ((offset + 5 - a_offset) % 5);
            sum ^= u128::from(a_bits) * u128::from(b_bits);
        });
        product |= sum & SPARSE << offset;
    });
    product
}

#[cfg(test)]
mod tests;

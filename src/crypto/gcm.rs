//! AES-GCM (NIST SP 800-38D) with keys of 128 or 256 bits, for peers in TLS that speak nothing else.
//! No branch and no index depends on a secret.

use super::aes::{Aes, BLOCKS, Block};
use super::hmac::same;

/// Every fifth bit. When numbers with such gaps are multiplied, the sums stay within the gaps.
const SPARSE: u128 = 0x2108_4210_8421_0842_1084_2108_4210_8421;

/// Encrypts `text` in place, and gives the tag for it and for `aad`, which stays readable. The key has
/// 16 or 32 bytes.
pub fn gcm_seal(key: &[u8], nonce: &[u8; 12], aad: &[u8], text: &mut [u8]) -> Block {
    let stream = Keystream::new(key, nonce);
    stream.apply(text);
    stream.tag(aad, text)
}

/// Whether `tag` is that of `text` and `aad`. Only then is `text` decrypted in place.
pub fn gcm_open(key: &[u8], nonce: &[u8; 12], aad: &[u8], text: &mut [u8], tag: &Block) -> bool {
    let stream = Keystream::new(key, nonce);
    let genuine = same(&stream.tag(aad, text), tag);
    if genuine {
        stream.apply(text);
    }
    genuine
}

/// The encrypted counters of a key and nonce.
struct Keystream<'n> {
    aes: Aes,
    nonce: &'n [u8; 12],
    /// Instead of counter 0, which is never used, a block of zeros: it becomes the tag's point. The next
    /// one masks the tag.
    first: [Block; BLOCKS],
}

impl Keystream<'_> {
    fn new<'n>(key: &[u8], nonce: &'n [u8; 12]) -> Keystream<'n> {
        let aes = Aes::new(key);
        let mut counters = counters(nonce, 0);
        counters[0] = [0; 16];
        Keystream { first: aes.encrypt(&counters), aes, nonce }
    }

    /// Encrypts or decrypts.
    fn apply(&self, text: &mut [u8]) {
        let (start, rest) = text.split_at_mut(text.len().min((BLOCKS - 2) * 16));
        join(start, &self.first[2..]);
        for (count, chunk) in (1..).zip(rest.chunks_mut(BLOCKS * 16)) {
            join(chunk, &self.aes.encrypt(&counters(self.nonce, count * BLOCKS as u32)));
        }
    }

    fn tag(&self, aad: &[u8], text: &[u8]) -> Block {
        let [point, mask] = [self.first[0], self.first[1]].map(u128::from_be_bytes);
        let lengths = ((aad.len() as u128 * 8) << 64) | (text.len() as u128 * 8);
        let blocks = aad.chunks(16).chain(text.chunks(16)).map(|chunk| {
            let mut block = [0; 16];
            block[..chunk.len()].copy_from_slice(chunk);
            u128::from_be_bytes(block)
        });
        let sum = blocks.chain([lengths]).fold(0, |sum, block| multiply(sum ^ block, point));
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

fn join(text: &mut [u8], keys: &[Block]) {
    for (byte, key) in text.iter_mut().zip(keys.as_flattened()) {
        *byte ^= key;
    }
}

/// The product in GF(2^128), whose lowest coefficient is the highest bit.
fn multiply(a: u128, b: u128) -> u128 {
    let halves = |x: u128| ((x >> 64) as u64, x as u64);
    let ((a1, a0), (b1, b0)) = (halves(a), halves(b));
    let (high, low) = (polynomials(a1, b1), polynomials(a0, b0));
    let middle = polynomials(a0 ^ a1, b0 ^ b1) ^ high ^ low;
    // With the lowest coefficient on top, the product of 255 bits begins one bit lower.
    let (high, low) = (high ^ middle >> 64, low ^ middle << 64);
    let (high, low) = (high << 1 | low >> 127, low << 1);
    // x^128 = x^7 + x^2 + x + 1: what that moves beyond x^127 goes round once more.
    let low = low ^ low << 127 ^ low << 126 ^ low << 121;
    high ^ low ^ low >> 1 ^ low >> 2 ^ low >> 7
}

/// The product of two polynomials over GF(2).
fn polynomials(a: u64, b: u64) -> u128 {
    let sparse = |x: u64, at: usize| u128::from(x & (SPARSE as u64) << at);
    (0..5).fold(0, |product, at| {
        let sums = (0..5).map(|of_a| sparse(a, of_a) * sparse(b, (at + 5 - of_a) % 5));
        product ^ sums.fold(0, |sum, part| sum ^ part) & SPARSE << at
    })
}

#[cfg(test)]
mod tests;

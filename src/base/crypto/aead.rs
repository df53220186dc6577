//! The ChaCha20-Poly1305 AEAD (RFC 8439, section 2.8), in place and without allocation.
//!
//! The caller must never reuse a nonce with the same key.

use super::chacha20::ChaCha20;
use super::hmac::constant_time_eq;
use super::poly1305::Poly1305;

/// Encrypts `text` in place, and returns the tag that authenticates it and the associated data.
pub fn seal(key: &[u8; 32], nonce: &[u8; 12], aad: &[u8], text: &mut [u8]) -> [u8; 16] {
    let mut stream = ChaCha20::new(key, nonce, 0);
    let tag_key = one_time_key(&mut stream);
    stream.apply(text);
    tag(&tag_key, aad, text)
}

/// Verifies `tag` and decrypts `text` in place. If the tag is invalid, returns `false` and leaves
/// `text` unchanged.
pub fn open(key: &[u8; 32], nonce: &[u8; 12], aad: &[u8], text: &mut [u8], tag: &[u8; 16]) -> bool {
    let mut stream = ChaCha20::new(key, nonce, 0);
    let tag_key = one_time_key(&mut stream);
    let is_authentic = constant_time_eq(&self::tag(&tag_key, aad, text), tag);
    if is_authentic {
        stream.apply(text);
    }
    is_authentic
}

/// Generates the one-time Poly1305 key from the first half of block 0 (section 2.6).
fn one_time_key(stream: &mut ChaCha20) -> [u8; 32] {
    *stream.block().first_chunk().expect("half a block")
}

/// Computes the tag over the padded `aad` and ciphertext. Their lengths are included so that the
/// boundary between them cannot be moved.
fn tag(key: &[u8; 32], aad: &[u8], text: &[u8]) -> [u8; 16] {
    let lengths = [aad, text].map(|part| (part.len() as u64).to_le_bytes());
    let mut mac = Poly1305::new(key);
    mac.padded(aad);
    mac.padded(text);
    mac.padded(lengths.as_flattened());
    mac.tag()
}

#[cfg(test)]
mod tests;

//! The Poly1305 one-time authenticator (RFC 8439, section 2.5).
//!
//! The message's 16-byte blocks are the coefficients of a polynomial that is evaluated at a secret
//! point modulo 2^130 - 5. A key must be used for only one message.

use super::field::{Number, PrimeField, small};

pub const BLOCK_LEN: usize = 16;

const FIELD: PrimeField<4> = PrimeField::new([u64::MAX - 4, u64::MAX, 3, 0]);

pub struct Poly1305 {
    /// The point `r` at which the polynomial is evaluated. It is in Montgomery form, so its
    /// Montgomery product with an ordinary number is again an ordinary number.
    point: Number<4>,
    sum: Number<4>,
    /// The second half of the one-time key (`s` in the RFC), which is added to the result modulo
    /// 2^128.
    mask: u128,
}

impl Poly1305 {
    /// Creates an authenticator from a one-time key, which consists of `r` (before clamping) and
    /// `s`.
    pub fn new(key: &[u8; 32]) -> Poly1305 {
        let point = block(&key[..BLOCK_LEN]) & 0x0fff_fffc_0fff_fffc_0fff_fffc_0fff_ffff;
        Poly1305 {
            point: FIELD.to_montgomery([point as u64, (point >> 64) as u64, 0, 0]),
            sum: small(0),
            mask: block(&key[BLOCK_LEN..]),
        }
    }

    /// Absorbs `text`, zero-padded to a whole number of blocks.
    pub fn padded(&mut self, text: &[u8]) {
        text.chunks(BLOCK_LEN).for_each(|chunk| self.add(block(chunk), 1));
    }

    /// Computes `sum = (sum + block) * point`, with `high_bit` as bit 128 of the block.
    fn add(&mut self, block: u128, high_bit: u64) {
        let sum = FIELD.sum(self.sum, [block as u64, (block >> 64) as u64, high_bit, 0]);
        self.sum = FIELD.product(sum, self.point);
    }

    pub fn tag(self) -> [u8; BLOCK_LEN] {
        let value = u128::from(self.sum[0]) | u128::from(self.sum[1]) << 64;
        value.wrapping_add(self.mask).to_le_bytes()
    }
}

/// Reads up to 16 bytes as a little-endian integer.
fn block(bytes: &[u8]) -> u128 {
    let mut block = [0; BLOCK_LEN];
    block[..bytes.len()].copy_from_slice(bytes);
    u128::from_le_bytes(block)
}

#[cfg(test)]
mod tests;

//! Poly1305 (RFC 8439, section 2.5): the text's 16-byte blocks as coefficients of a polynomial,
//! evaluated at a secret point modulo 2^130 - 5. A key is for one text.

use super::field::{Number, PrimeField, small};

pub const BLOCK_LEN: usize = 16;

const FIELD: PrimeField<4> = PrimeField::new([u64::MAX - 4, u64::MAX, 3, 0]);

pub struct Poly1305 {
    /// In Montgomery's form, so that its product with the sum is a plain number.
    point: Number<4>,
    sum: Number<4>,
    /// Added to the polynomial's value at the end, modulo 2^128.
    mask: u128,
}

impl Poly1305 {
    /// Begins a text under a one-time `key`: the point, which is clamped, and the mask.
    pub fn new(key: &[u8; 32]) -> Poly1305 {
        let point = block(&key[..BLOCK_LEN]) & 0x0fff_fffc_0fff_fffc_0fff_fffc_0fff_ffff;
        Poly1305 {
            point: FIELD.inward([point as u64, (point >> 64) as u64, 0, 0]),
            sum: small(0),
            mask: block(&key[BLOCK_LEN..]),
        }
    }

    /// Adds `text`, filled up with zeros to whole blocks.
    pub fn padded(&mut self, text: &[u8]) {
        text.chunks(BLOCK_LEN).for_each(|chunk| self.add(block(chunk), 1));
    }

    /// `sum = (sum + block) * point`, with `above` on top of the block.
    fn add(&mut self, block: u128, above: u64) {
        let sum = FIELD.sum(self.sum, [block as u64, (block >> 64) as u64, above, 0]);
        self.sum = FIELD.product(sum, self.point);
    }

    pub fn tag(self) -> [u8; BLOCK_LEN] {
        let value = u128::from(self.sum[0]) | u128::from(self.sum[1]) << 64;
        value.wrapping_add(self.mask).to_le_bytes()
    }
}

/// At most 16 bytes, filled up with zeros.
fn block(bytes: &[u8]) -> u128 {
    let mut block = [0; BLOCK_LEN];
    block[..bytes.len()].copy_from_slice(bytes);
    u128::from_le_bytes(block)
}

#[cfg(test)]
mod tests;

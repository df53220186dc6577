//! The Poly1305 one-time authenticator (RFC 8439, section 2.5), in constant time.
//!
//! The message's 16-byte blocks are the coefficients of a polynomial that is evaluated at a secret
//! point modulo 2^130 - 5. A key must be used for only one message.

use super::limbs::{Mask, Number, add, add_multiple, subtract_constant};

pub const BLOCK_LEN: usize = 16;

const PRIME: Number<3> = [u64::MAX - 4, u64::MAX, 3];

pub struct Poly1305 {
    /// The point `r` at which the polynomial is evaluated. Clamping leaves each limb below 2^60,
    /// and makes the second a multiple of 4.
    point: Number<2>,
    /// The value so far. It is only partly reduced: its highest limb is at most 4.
    sum: Number<3>,
    /// The second half of the one-time key (`s` in the RFC), which is added to the result modulo
    /// 2^128.
    mask: Number<2>,
}

impl Poly1305 {
    /// Creates an authenticator from a one-time key, which consists of `r` (before clamping) and
    /// `s`.
    pub fn new(key: &[u8; 32]) -> Poly1305 {
        let halves = key.as_chunks().0;
        let [low, high] = limbs(&halves[0]);
        Poly1305 {
            point: [low & 0x0fff_fffc_0fff_ffff, high & 0x0fff_fffc_0fff_fffc],
            sum: [0; 3],
            mask: limbs(&halves[1]),
        }
    }

    /// Absorbs `text`, zero-padded to a whole number of blocks.
    pub fn padded(&mut self, text: &[u8]) {
        let (blocks, rest) = text.as_chunks();
        for block in blocks {
            self.add(block, 1);
        }
        if !rest.is_empty() {
            let mut block = [0; BLOCK_LEN];
            block[..rest.len()].copy_from_slice(rest);
            self.add(&block, 1);
        }
    }

    /// Computes `sum = (sum + block) * point`, with `high_bit` as bit 128 of the block.
    fn add(&mut self, block: &[u8; BLOCK_LEN], high_bit: u64) {
        let [low, high] = limbs(block);
        let ([h0, h1, h2], _) = add(&self.sum, &[low, high, high_bit]);
        let [r0, r1] = self.point;
        // 2^130 is 5 modulo the prime, so `r1 * 2^128` is `r1 / 4 * 5`.
        let wrapped = (r1 >> 2) * 5;
        // `h2` is at most 6, so its products fit in one limb, and the whole product in three.
        let (product, _) = add_multiple(&[0, h2 * wrapped, h2 * r0], &[r0, r1, 0], h0);
        let ([p0, p1, p2], _) = add_multiple(&product, &[wrapped, r0, 0], h1);
        (self.sum, _) = add(&[p0, p1, p2 & 3], &[(p2 >> 2) * 5, 0, 0]);
    }

    pub fn tag(self) -> [u8; BLOCK_LEN] {
        // The sum is less than twice the prime.
        let (difference, borrow) = subtract_constant(&self.sum, &PRIME);
        let [low, high, _] = Mask::new(borrow).select(&self.sum, &difference);
        let ([low, high], _) = add(&[low, high], &self.mask);
        (u128::from(high) << 64 | u128::from(low)).to_le_bytes()
    }
}

/// Reads a block as a little-endian number.
#[inline(always)]
fn limbs(block: &[u8; BLOCK_LEN]) -> Number<2> {
    let number = u128::from_le_bytes(*block);
    [number as u64, (number >> 64) as u64]
}

#[cfg(test)]
mod tests {
    use super::super::limbs::bytes;
    use super::super::tests::{
        self as vectors, BRILLIG, KEY, SUBMISSION, extreme_number, hex, noise,
    };
    use super::*;

    const ZEROS: &str = "00000000000000000000000000000000";
    const ONES: &str = "ffffffffffffffffffffffffffffffff";

    /// Poly1305 of a text of any length. A shorter last block gets its one bit right above it.
    /// ChaCha20-Poly1305 has no such block, because it pads.
    fn poly1305(key: &[u8; 32], text: &[u8]) -> [u8; 16] {
        let mut sum = Poly1305::new(key);
        let whole = text.len() / BLOCK_LEN * BLOCK_LEN;
        sum.padded(&text[..whole]);
        if whole < text.len() {
            let mut block = [0; BLOCK_LEN];
            block[..text.len() - whole].copy_from_slice(&text[whole..]);
            block[text.len() - whole] = 1;
            sum.add(&block, 0);
        }
        sum.tag()
    }

    #[test]
    fn the_tag_matches_section_2_5_2() {
        let key =
            vectors::array("85d6be7857556d337f4452fe42d506a80103808afb0db2fd4abff6af4149f51b");
        let tag = poly1305(&key, b"Cryptographic Forum Research Group");
        assert_eq!(hex(&tag), "a8061dc1305136c6c22b8baf0c0127a9");
    }

    /// Appendix A.3 #1 to #4: whole texts.
    #[test]
    fn tags_of_texts_match_appendix_a_3() {
        let digits = "36e5f6b5c5e06070f0efca96227a863e";
        for (case, key, text, expected) in [
            ("#1", [ZEROS, ZEROS].concat(), &[0; 64][..], ZEROS),
            ("#2", [ZEROS, digits].concat(), SUBMISSION, digits),
            ("#3", [digits, ZEROS].concat(), SUBMISSION, "f3477e7cd95417af89a6b8794c310cf0"),
            ("#4", KEY.to_string(), BRILLIG, "4541669a7eaaee61e708dc7cbcc5eb62"),
        ] {
            assert_eq!(hex(&poly1305(&vectors::array(&key), text)), expected, "{case}");
        }
    }

    /// Appendix A.3 #5 to #11: where carries and the last reduction are easy to get wrong.
    #[test]
    fn carries_and_reductions_match_appendix_a_3() {
        let (one, two) = ("01000000000000000000000000000000", "02000000000000000000000000000000");
        let four = "01000000000000000400000000000000";
        for (case, point, mask, text, expected) in [
            ("#5", two, ZEROS, ONES, "03000000000000000000000000000000"),
            ("#6", two, ONES, two, "03000000000000000000000000000000"),
            (
                "#7",
                one,
                ZEROS,
                "ffffffffffffffffffffffffffffffff
             f0ffffffffffffffffffffffffffffff
             11000000000000000000000000000000",
                "05000000000000000000000000000000",
            ),
            (
                "#8",
                one,
                ZEROS,
                "ffffffffffffffffffffffffffffffff
             fbfefefefefefefefefefefefefefefe
             01010101010101010101010101010101",
                ZEROS,
            ),
            (
                "#9",
                two,
                ZEROS,
                "fdffffffffffffffffffffffffffffff",
                "faffffffffffffffffffffffffffffff",
            ),
            (
                "#10",
                four,
                ZEROS,
                "e33594d7505e43b90000000000000000
             3394d7505e4379cd0100000000000000
             00000000000000000000000000000000
             01000000000000000000000000000000",
                "14000000000000005500000000000000",
            ),
            (
                "#11",
                four,
                ZEROS,
                "e33594d7505e43b90000000000000000
             3394d7505e4379cd0100000000000000
             00000000000000000000000000000000",
                "13000000000000000000000000000000",
            ),
        ] {
            let key = vectors::array(&[point, mask].concat());
            let tag = poly1305(&key, &vectors::bytes(text));
            assert_eq!(hex(&tag), expected, "{case}");
        }
    }

    /// A number of up to 144 bits, lowest byte first.
    type Bits = [u8; 18];

    /// `a + b` modulo the prime, 2^130 - 5. Both are below it, so it is subtract_constanted at most once.
    fn add(a: Bits, b: Bits) -> Bits {
        let mut sum = [0; 18];
        let mut carry = 0;
        for (at, byte) in sum.iter_mut().enumerate() {
            carry += u16::from(a[at]) + u16::from(b[at]);
            *byte = carry as u8;
            carry >>= 8;
        }
        minus_prime(sum).unwrap_or(sum)
    }

    /// `number` minus the prime; `None` if that is below zero.
    fn minus_prime(number: Bits) -> Option<Bits> {
        let mut prime: Bits = [0xff; 18];
        (prime[0], prime[16], prime[17]) = (0xfb, 3, 0);
        let mut less = [0; 18];
        let mut borrow = 0;
        for (at, byte) in less.iter_mut().enumerate() {
            let difference = i16::from(number[at]) - i16::from(prime[at]) - borrow;
            *byte = difference as u8;
            borrow = i16::from(difference < 0);
        }
        (borrow == 0).then_some(less)
    }

    /// Poly1305 as in section 2.5.1, one bit at a time.
    fn by_bits(key: &[u8; 32], text: &[u8]) -> [u8; 16] {
        let mut point = [0; 18];
        point[..16].copy_from_slice(&key[..16]);
        for at in [3, 7, 11, 15] {
            point[at] &= 15;
        }
        for at in [4, 8, 12] {
            point[at] &= 252;
        }
        let mut sum = [0; 18];
        for chunk in text.chunks(16) {
            let mut block = [0; 18];
            block[..chunk.len()].copy_from_slice(chunk);
            block[chunk.len()] = 1;
            let factor = add(sum, block);
            sum = [0; 18];
            for bit in (0..130).rev() {
                sum = add(sum, sum);
                if factor[bit / 8] >> (bit % 8) & 1 == 1 {
                    sum = add(sum, point);
                }
            }
        }
        let mut tag = [0; 16];
        let mut carry = 0;
        for (at, byte) in tag.iter_mut().enumerate() {
            carry += u16::from(sum[at]) + u16::from(key[16 + at]);
            *byte = carry as u8;
            carry >>= 8;
        }
        tag
    }

    /// Random texts and keys, and those with all bits set, which have the longest carries.
    #[test]
    fn tags_match_bitwise_arithmetic() {
        for len in 0..=100 {
            let key: [u8; 32] = noise(32, len as u32).try_into().unwrap();
            let text = noise(len, 1000 + len as u32);
            assert_eq!(poly1305(&key, &text), by_bits(&key, &text), "{len}");
            let ones = vec![0xff; len];
            assert_eq!(poly1305(&key, &ones), by_bits(&key, &ones), "{len}: text");
            let key = [0xff; 32];
            assert_eq!(poly1305(&key, &ones), by_bits(&key, &ones), "{len}: both");
            assert_eq!(poly1305(&key, &text), by_bits(&key, &text), "{len}: key");
        }
    }

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn sums_around_the_prime_match_bitwise_arithmetic() {
        let mut key = [0; 32];
        key[0] = 1;
        for first in 0..=255 {
            let mut text = [0xff; 48];
            // The point is 1, so the sum of the first two blocks is near 2^130. A third adds more.
            text[16] = first;
            text[32..].fill(0);
            text[32] = 2;
            for lowest in 0..8 {
                text[0] = 0xff - lowest;
                for text in [&text[..32], &text] {
                    assert_eq!(poly1305(&key, text), by_bits(&key, text), "{first} {lowest}");
                }
            }
        }
    }

    #[test]
    fn tags_of_extreme_limbs_match_bitwise_arithmetic() {
        for seed in 0..200 {
            let key = bytes(&extreme_number::<4>(seed)).try_into().unwrap();
            let text = bytes(&extreme_number::<8>(1000 + seed));
            assert_eq!(poly1305(&key, &text), by_bits(&key, &text), "{seed}");
        }
    }

    #[test]
    fn padding_fills_the_last_block_with_zeros() {
        let key = noise(32, 5).try_into().unwrap();
        for len in 0..=64_usize {
            let text = noise(len, 6);
            let mut filled = text.clone();
            filled.resize(len.next_multiple_of(BLOCK_LEN), 0);
            let mut sum = Poly1305::new(&key);
            sum.padded(&text);
            assert_eq!(sum.tag(), poly1305(&key, &filled), "{len}");
        }
    }
}

//! Bitsliced AES encryption (FIPS 197) with 128- or 256-bit keys.
//!
//! Lookup tables would be indexed by secrets and leak them through cache timing. Instead, each word
//! holds the same bit of many bytes, so that one logical operation processes 16 blocks at once.

use super::unroll::unroll;

pub type Block = [u8; 16];

/// The number of blocks that are encrypted at once.
pub const BLOCKS: usize = 16;

/// One row of the AES state for all 16 blocks, stored as eight bit planes. Word `i` holds bit `i`
/// of each byte, at bit position `16 * column + block`.
type Slices = [u64; 8];
/// The bitsliced AES state of all 16 blocks, with one element for each of the state's four rows.
type Sliced = [Slices; 4];
/// Bitsliced elements of GF(16), which are polynomials in z modulo z^4 + z + 1. The S-box
/// represents each byte as two such elements.
type Half = [u64; 4];

pub struct Aes {
    rounds: Vec<Sliced>,
}

impl Aes {
    /// Expands a key of 16 or 32 bytes.
    pub fn new(key: &[u8]) -> Aes {
        Aes { rounds: expand_key(key).as_chunks().0.iter().map(slice_round_key).collect() }
    }

    pub fn encrypt(&self, blocks: &[Block; BLOCKS]) -> [Block; BLOCKS] {
        let last = self.rounds.len() - 1;
        let mut state = to_bitsliced(blocks);
        add(&mut state, &self.rounds[0]);
        for (round, key) in self.rounds.iter().enumerate().skip(1) {
            substitute_and_shift(&mut state);
            if round < last {
                state = mix_columns(&state);
            }
            add(&mut state, key);
        }
        from_bitsliced(state)
    }
}

/// Expands the key into the little-endian words of all round keys.
fn expand_key(key: &[u8]) -> Vec<u32> {
    let mut words: Vec<u32> = key.as_chunks().0.iter().copied().map(u32::from_le_bytes).collect();
    let key_words = words.len();
    let mut round_constant = 1;
    // AES has `key_words + 6` rounds. It needs a four-word key for each, and an initial one.
    for index in key_words..4 * (key_words + 7) {
        let mut word = words[index - 1];
        if index % key_words == 0 {
            word = substitute_word(word.rotate_right(8)) ^ round_constant;
            // Double the round constant in GF(256). Only 128-bit keys need enough constants to
            // reach 0x80, which doubles to 0x1b.
            round_constant = if round_constant == 0x80 { 0x1b } else { round_constant << 1 };
        } else if index % key_words == 4 {
            // Only 256-bit keys have this extra step (FIPS 197, section 5.2).
            word = substitute_word(word);
        }
        words.push(words[index - key_words] ^ word);
    }
    words
}

fn substitute_word(word: u32) -> u32 {
    // Only the lowest bit of each byte is used in these bit planes.
    let mut planes = [0; 8];
    unroll!(for bit in 0..8 {
        planes[bit] = u64::from(word >> bit);
    });
    let planes = substitute(&planes);
    let mut substituted = 0;
    unroll!(for bit in 0..8 {
        substituted |= (planes[bit] as u32 & 0x0101_0101) << bit;
    });
    substituted
}

/// Converts the four columns of a round key to bit planes, with the same key for every block.
fn slice_round_key(columns: &[u32; 4]) -> Sliced {
    let mut sliced = [[0; 8]; 4];
    for (row, planes) in sliced.iter_mut().enumerate() {
        let mut bytes = 0;
        for (column, word) in columns.iter().enumerate() {
            bytes |= u64::from(word >> (8 * row) & 0xff) << (BLOCKS * column);
        }
        for (bit, plane) in planes.iter_mut().enumerate() {
            *plane = (bytes >> bit & 0x0001_0001_0001_0001) * 0xffff;
        }
    }
    sliced
}

fn to_bitsliced(blocks: &[Block; BLOCKS]) -> Sliced {
    let mut state = [[0; 8]; 4];
    for (row, words) in state.iter_mut().enumerate() {
        for (word, bytes) in words.iter_mut().enumerate() {
            unroll!(for index in 0..8 {
                *bytes |=
                    u64::from(blocks[index % 2 * 8 + word][index / 2 * 4 + row]) << (8 * index);
            });
        }
        transpose(words);
    }
    state
}

/// Converts the bitsliced state back to blocks.
fn from_bitsliced(mut state: Sliced) -> [Block; BLOCKS] {
    let mut blocks = [[0; 16]; BLOCKS];
    for (row, words) in state.iter_mut().enumerate() {
        transpose(words);
        for (word, bytes) in words.iter().enumerate() {
            unroll!(for index in 0..8 {
                blocks[index % 2 * 8 + word][index / 2 * 4 + row] = (bytes >> (8 * index)) as u8;
            });
        }
    }
    blocks
}

/// Transposes 8x8 bit matrices: in each byte position, bit `a` of word `b` is swapped with bit `b`
/// of word `a`.
fn transpose(words: &mut Slices) {
    swap_bits(words, 1, 0x5555_5555_5555_5555);
    swap_bits(words, 2, 0x3333_3333_3333_3333);
    swap_bits(words, 4, 0x0f0f_0f0f_0f0f_0f0f);
}

/// One step of the transposition: swaps groups of `width` bits between words that are `width`
/// apart. `low` selects the lower group of each pair.
fn swap_bits(words: &mut Slices, width: usize, low: u64) {
    for index in 0..8 {
        if index & width == 0 {
            let differing = (words[index] >> width ^ words[index + width]) & low;
            words[index] ^= differing << width;
            words[index + width] ^= differing;
        }
    }
}

fn add(state: &mut Sliced, key: &Sliced) {
    for (planes, key) in state.iter_mut().zip(key) {
        unroll!(for bit in 0..8 {
            planes[bit] ^= key[bit];
        });
    }
}

/// Applies the SubBytes and ShiftRows steps.
fn substitute_and_shift(state: &mut Sliced) {
    for (row, planes) in state.iter_mut().enumerate() {
        let substituted = substitute(planes);
        unroll!(for bit in 0..8 {
            planes[bit] = substituted[bit].rotate_right(row as u32 * 16);
        });
    }
}

/// Applies the MixColumns step.
fn mix_columns(state: &Sliced) -> Sliced {
    let mut mixed = [[0; 8]; 4];
    for (row, planes) in mixed.iter_mut().enumerate() {
        let next = &state[(row + 1) % 4];
        let mut sum = [0; 8];
        unroll!(for bit in 0..8 {
            sum[bit] = state[row][bit] ^ next[bit];
        });
        let [a, b, c, d, e, f, g, h] = sum;
        // Multiply by x in GF(256), reducing with x^8 = x^4 + x^3 + x + 1.
        let double = [h, a ^ h, b, c ^ h, d ^ h, e, f, g];
        unroll!(for bit in 0..8 {
            let rest = state[(row + 2) % 4][bit] ^ state[(row + 3) % 4][bit];
            planes[bit] = double[bit] ^ next[bit] ^ rest;
        });
    }
    mixed
}

/// Applies the S-box: inversion in GF(256) followed by an affine map.
///
/// Inversion is cheap in the tower field, where a byte is `x * w + y` with `x` and `y` in GF(16)
/// and w^2 = w + z^3 + z^2 + z.
fn substitute(&[a, b, c, d, e, f, g, h]: &Slices) -> Slices {
    let x = [b ^ c ^ d ^ f ^ h, b ^ e ^ f ^ g, c ^ d, f ^ h];
    let y = [a ^ b ^ g, c ^ d ^ g ^ h, c ^ e ^ h, b ^ c ^ g ^ h];
    let sum = |a: Half, b: Half| [a[0] ^ b[0], a[1] ^ b[1], a[2] ^ b[2], a[3] ^ b[3]];
    let both = sum(x, y);
    // Inverting a byte requires dividing by its norm, `y * (x + y) + x^2 * (z^3 + z^2 + z)`.
    // `square` is the second term.
    let square = [x[1] ^ x[2], x[0], x[0] ^ x[1] ^ x[3], x[0] ^ x[1]];
    let inverse = inverse(sum(product(y, both), square));
    let [e, f, g, h] = product(x, inverse);
    let [a, b, c, d] = product(both, inverse);
    [
        !(a ^ b ^ f ^ g),
        !(a ^ h),
        a ^ b ^ c ^ e ^ f,
        a ^ b,
        a ^ c ^ d ^ e ^ h,
        !(b ^ c ^ d ^ h),
        !(e ^ f ^ h),
        b ^ c ^ h,
    ]
}

/// Multiplies in GF(16).
#[inline(always)]
fn product(a: Half, b: Half) -> Half {
    let fourth = a[1] & b[3] ^ a[2] & b[2] ^ a[3] & b[1];
    let fifth = a[2] & b[3] ^ a[3] & b[2];
    let sixth = a[3] & b[3];
    [
        a[0] & b[0] ^ fourth,
        a[0] & b[1] ^ a[1] & b[0] ^ fourth ^ fifth,
        a[0] & b[2] ^ a[1] & b[1] ^ a[2] & b[0] ^ fifth ^ sixth,
        a[0] & b[3] ^ a[1] & b[2] ^ a[2] & b[1] ^ a[3] & b[0] ^ sixth,
    ]
}

/// Inverts in GF(16). Zero maps to zero.
fn inverse([a, b, c, d]: Half) -> Half {
    [
        a ^ b ^ c ^ d ^ a & c ^ b & c ^ a & b & c ^ b & c & d,
        d ^ a & b ^ a & c ^ b & c ^ b & d ^ a & b & d,
        c ^ d ^ a & b ^ a & c ^ a & d ^ a & c & d,
        b ^ c ^ d ^ a & d ^ b & d ^ c & d ^ b & c & d,
    ]
}

#[cfg(test)]
mod tests {
    use super::super::tests::{array, bytes, hex, noise};
    use super::*;

    /// FIPS 197, appendices B, C.1 and C.3.
    #[test]
    fn vectors_of_fips_197_match() {
        let text = "00112233445566778899aabbccddeeff";
        for (key, text, expected) in [
            (
                "2b7e151628aed2a6abf7158809cf4f3c",
                "3243f6a8885a308d313198a2e0370734",
                "3925841d02dc09fbdc118597196a0b32",
            ),
            ("000102030405060708090a0b0c0d0e0f", text, "69c4e0d86a7b0430d8cdb78070b4c55a"),
            (
                "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f",
                text,
                "8ea2b7ca516745bfeafc49904b496089",
            ),
        ] {
            let aes = Aes::new(&bytes(key));
            for block in aes.encrypt(&[array(text); BLOCKS]) {
                assert_eq!(hex(&block), expected, "{key}");
            }
        }
    }

    /// FIPS 197, appendix A: the last word of each key schedule.
    #[test]
    fn key_schedules_match_fips_197() {
        for (key, last) in [
            ("2b7e151628aed2a6abf7158809cf4f3c", "b6630ca6"),
            ("603deb1015ca71be2b73aef0857d77811f352c073b6108d72d9810a30914dff4", "706c631e"),
        ] {
            let words = expand_key(&bytes(key));
            assert_eq!(hex(&words[words.len() - 1].to_le_bytes()), last);
        }
    }

    #[test]
    fn blocks_do_not_depend_on_their_neighbours() {
        let aes = Aes::new(&noise(32, 1));
        let blocks: [Block; BLOCKS] =
            std::array::from_fn(|index| noise(16, index as u32).try_into().expect("16 bytes"));
        let encrypted = aes.encrypt(&blocks);
        for (block, encrypted) in blocks.into_iter().zip(encrypted) {
            assert_eq!(aes.encrypt(&[block; BLOCKS]), [encrypted; BLOCKS]);
        }
    }
}

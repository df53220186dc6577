//! Bitsliced AES encryption (FIPS 197) with 128- or 256-bit keys.
//!
//! Lookup tables would be indexed by secrets and leak them through cache timing. Instead, each word
//! holds the same bit of many bytes, so that one logical operation processes 16 blocks at once.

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
        let mut rounds = Vec::new();
        for words in expand_key(key).as_chunks::<4>().0 {
            let block = std::array::from_fn(|index| words[index / 4].to_le_bytes()[index % 4]);
            rounds.push(to_bitsliced(&[block; BLOCKS]));
        }
        Aes { rounds }
    }

    pub fn encrypt(&self, blocks: &[Block; BLOCKS]) -> [Block; BLOCKS] {
        let last = self.rounds.len() - 1;
        let mut state = add(&to_bitsliced(blocks), &self.rounds[0]);
        for key in &self.rounds[1..last] {
            state = add(&mix_columns(&substitute_and_shift(&state)), key);
        }
        from_bitsliced(&add(&substitute_and_shift(&state), &self.rounds[last]))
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
    transpose(&substitute(&transpose(&[word.into(), 0, 0, 0, 0, 0, 0, 0])))[0] as u32
}

fn to_bitsliced(blocks: &[Block; BLOCKS]) -> Sliced {
    std::array::from_fn(|row| {
        transpose(&std::array::from_fn(|word| {
            let byte = |index: usize| blocks[index % 2 * 8 + word][index / 2 * 4 + row];
            u64::from_le_bytes(std::array::from_fn(byte))
        }))
    })
}

/// Converts the bitsliced state back to blocks.
fn from_bitsliced(state: &Sliced) -> [Block; BLOCKS] {
    let rows: [[[u8; 8]; 8]; 4] =
        std::array::from_fn(|row| transpose(&state[row]).map(u64::to_le_bytes));
    std::array::from_fn(|block| {
        std::array::from_fn(|index| rows[index % 4][block % 8][index / 4 * 2 + block / 8])
    })
}

/// Transposes 8x8 bit matrices: in each byte position, bit `a` of word `b` is swapped with bit `b`
/// of word `a`.
fn transpose(words: &Slices) -> Slices {
    let words = swap_bits(words, 1, 0x5555_5555_5555_5555);
    let words = swap_bits(&words, 2, 0x3333_3333_3333_3333);
    swap_bits(&words, 4, 0x0f0f_0f0f_0f0f_0f0f)
}

/// One step of the transposition: swaps groups of `width` bits between words that are `width`
/// apart. `low` selects the lower group of each pair.
fn swap_bits(words: &Slices, width: usize, low: u64) -> Slices {
    std::array::from_fn(|index| match index & width {
        0 => words[index] & low | (words[index + width] & low) << width,
        _ => words[index] & !low | words[index - width] >> width & low,
    })
}

fn add(a: &Sliced, b: &Sliced) -> Sliced {
    std::array::from_fn(|row| std::array::from_fn(|bit| a[row][bit] ^ b[row][bit]))
}

/// Applies the SubBytes and ShiftRows steps.
fn substitute_and_shift(state: &Sliced) -> Sliced {
    std::array::from_fn(|row| {
        substitute(&state[row]).map(|bits| bits.rotate_right(row as u32 * 16))
    })
}

/// Applies the MixColumns step.
fn mix_columns(state: &Sliced) -> Sliced {
    // XOR each row of the AES state with the next row, wrapping around at the end.
    let sums: Sliced = std::array::from_fn(|row| {
        std::array::from_fn(|bit| state[row][bit] ^ state[(row + 1) % 4][bit])
    });
    std::array::from_fn(|row| {
        let [a, b, c, d, e, f, g, h] = sums[row];
        // Multiply by x in GF(256), reducing with x^8 = x^4 + x^3 + x + 1.
        let double = [h, a ^ h, b, c ^ h, d ^ h, e, f, g];
        let next = &state[(row + 1) % 4];
        let rest = &sums[(row + 2) % 4];
        std::array::from_fn(|bit| double[bit] ^ next[bit] ^ rest[bit])
    })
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

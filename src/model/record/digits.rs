//! Reads and writes the numbers and strings in a record, eight bytes at a time.
//!
//! Every record has about five numbers and a checksum, so a report over a month spends much of its
//! time here. The functions treat a `u64` as a vector of bytes, which avoids a branch per digit.

/// A word in which every byte is 1. Multiplying it by a byte repeats that byte eight times.
const ONES: u64 = 0x0101_0101_0101_0101;
const POWERS_OF_TEN: [u64; 9] =
    [1, 10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000];
/// The greatest number of digits that always fits in a `u64`.
const DIGITS_MAX: usize = 19;

/// Parses the decimal number at the start of `text`, and returns it with the rest of the text.
/// Returns `None` if there are no digits, or more than 19.
#[inline(always)]
pub(super) fn leading_u64(text: &[u8]) -> Option<(u64, &[u8])> {
    let mut number = 0u64;
    let mut len = 0;
    loop {
        let (value, digits) = leading_digits(first_word(&text[len..]));
        number = number.wrapping_mul(POWERS_OF_TEN[digits]).wrapping_add(value);
        len += digits;
        if digits < 8 {
            return (1..=DIGITS_MAX).contains(&len).then(|| (number, &text[len..]));
        }
    }
}

/// Returns the first eight bytes of `text` as a little-endian word, padded with zero bytes.
#[inline]
fn first_word(text: &[u8]) -> u64 {
    match text.first_chunk() {
        Some(bytes) => u64::from_le_bytes(*bytes),
        None => text.iter().rfold(0, |word, byte| (word << 8) | u64::from(*byte)),
    }
}

/// Parses the decimal digits at the start of `word`, which holds eight bytes of text in
/// little-endian order. Returns their value and the number of digits.
#[inline]
fn leading_digits(word: u64) -> (u64, usize) {
    let values = word ^ (ONES * u64::from(b'0'));
    // Find the non-digits: adding 118 (127 - 9) sets the top bit of each byte whose value is above
    // 9. A carry can only corrupt the bytes after the first non-digit, which are ignored.
    let non_digits = (values | values.wrapping_add(ONES * 118)) & (ONES * 0x80);
    let count = non_digits.trailing_zeros() / 8;

    // Pad the number to eight digits with leading zeros. Then merge adjacent digits into 2-digit
    // values, those into 4-digit values, and those into the result.
    let singles = values.checked_shl(64 - 8 * count).unwrap_or(0);
    let pairs = (singles.wrapping_mul(10) + (singles >> 8)) & 0x00ff_00ff_00ff_00ff;
    let quads = (pairs.wrapping_mul(100) + (pairs >> 16)) & 0x0000_ffff_0000_ffff;
    let value = (quads.wrapping_mul(10_000) + (quads >> 32)) & 0xffff_ffff;
    (value, count as usize)
}

/// Returns the position of the first double quote in `text`.
#[inline]
pub(super) fn find_quote(text: &[u8]) -> Option<usize> {
    for start in (0..text.len()).step_by(8) {
        // The XOR turns quotes into zero bytes, and subtracting 1 then sets their top bit. A borrow
        // can only corrupt the bytes after the first quote, and those are ignored.
        let word = first_word(&text[start..]) ^ (ONES * u64::from(b'"'));
        let quotes = word.wrapping_sub(ONES) & !word & (ONES * 0x80);
        if quotes != 0 {
            return Some(start + quotes.trailing_zeros() as usize / 8);
        }
    }
    None
}

/// Formats a checksum as eight lowercase hexadecimal digits.
#[inline]
pub(super) fn hex_digits(sum: u32) -> [u8; 8] {
    // Spread the eight nibbles out, so that each has a byte of its own.
    let halves = (u64::from(sum) | (u64::from(sum) << 16)) & 0x0000_ffff_0000_ffff;
    let bytes = (halves | (halves << 8)) & 0x00ff_00ff_00ff_00ff;
    let nibbles = (bytes | (bytes << 4)) & (ONES * 0x0f);
    // Each byte is 1 if its nibble is above 9, and 0 otherwise.
    let letters = ((nibbles + ONES * 6) >> 4) & ONES;
    (nibbles + ONES * u64::from(b'0') + letters * u64::from(b'a' - b'0' - 10)).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::clock::simulated::SeededRng;

    #[test]
    fn a_number_of_any_length_ends_at_the_first_other_byte() {
        let mut rng = SeededRng::new(1);
        for len in 0..=25 {
            let random: String = (0..len).map(|_| rng.below(10).to_string()).collect();
            for digits in [random, "9".repeat(len), "0".repeat(len)] {
                let expected = if len <= DIGITS_MAX { digits.parse::<u64>().ok() } else { None };
                assert_eq!(leading_u64(digits.as_bytes()), expected.map(|n| (n, &b""[..])));
                for end in (0..=u8::MAX).filter(|byte| !byte.is_ascii_digit()) {
                    let rest = [end, b'7', 0xff, b'7', b'7', b'7', b'7', b'7'];
                    let text = [digits.as_bytes(), &rest].concat();
                    assert_eq!(leading_u64(&text), expected.map(|n| (n, &rest[..])), "{text:?}");
                }
            }
        }
    }

    #[test]
    fn the_first_quote_is_found_among_any_other_bytes() {
        for other in (0..=u8::MAX).filter(|byte| *byte != b'"') {
            for len in 0..20 {
                let mut text = vec![other; len];
                assert_eq!(find_quote(&text), None, "{text:?}");
                text.extend([b'"', other, b'"']);
                assert_eq!(find_quote(&text), Some(len), "{text:?}");
            }
        }
    }

    #[test]
    fn hexadecimal_digits_match_those_of_std() {
        let mut rng = SeededRng::new(1);
        let random = (0..1_000).map(|_| rng.below(1 << 32) as u32);
        for sum in random.chain([0, 0x0123_4567, 0x89ab_cdef, u32::MAX]) {
            assert_eq!(hex_digits(sum), format!("{sum:08x}").as_bytes());
        }
    }
}

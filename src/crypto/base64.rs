//! Base64 (RFC 4648, section 4), padded. Key files hold secrets in it, so letters are reckoned, never
//! looked up: no branch and no index depends on a byte, only on the length (which the padding tells).

use super::hmac::same;

/// Appends the text of `bytes` to `out`.
pub fn base64_encode(bytes: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.resize(start + bytes.len().div_ceil(3) * 4, b'=');
    let whole = bytes.chunks_exact(3);
    let rest = whole.remainder();
    let mut fours = out[start..].chunks_exact_mut(4);
    for (three, four) in whole.zip(&mut fours) {
        four.copy_from_slice(&letters([three[0], three[1], three[2]]));
    }
    if let (Some(four), [first, ..]) = (fours.next(), rest) {
        let last = letters([*first, rest.get(1).copied().unwrap_or(0), 0]);
        four[..=rest.len()].copy_from_slice(&last[..=rest.len()]);
    }
}

fn letters([first, second, third]: [u8; 3]) -> [u8; 4] {
    let word = u32::from_be_bytes([0, first, second, third]);
    [18, 12, 6, 0].map(|shift| letter((word >> shift) as u8 & 0x3f))
}

/// Appends the bytes of `text` to `out`. False, and `out` as it was, when `text` is not what
/// [`base64_encode`] makes.
pub fn base64_decode(text: &[u8], out: &mut Vec<u8>) -> bool {
    let start = out.len();
    out.reserve(text.len() / 4 * 3);
    let padding = text.iter().rev().take_while(|letter| **letter == b'=').count();
    for four in text[..text.len() - padding].chunks(4) {
        let word = four.iter().fold(0, |word, letter| word << 6 | u32::from(value(*letter)));
        let word = word << (6 * (4 - four.len()));
        out.extend_from_slice(&word.to_be_bytes()[1..four.len()]);
    }
    let mut again = Vec::with_capacity(text.len());
    base64_encode(&out[start..], &mut again);
    let is_right = same(&again, text);
    if !is_right {
        out.truncate(start);
    }
    is_right
}

/// The letter of a sextet: `A` and up, corrected where the alphabet jumps.
fn letter(sextet: u8) -> u8 {
    // All ones when the sextet is beyond `last`, for their difference is negative.
    let beyond = |last: u8| (last.wrapping_sub(sextet) >> 7).wrapping_neg();
    let jump = |last: u8, from: u8, to: u8| beyond(last) & to.wrapping_sub(from + 1);
    sextet
        .wrapping_add(b'A')
        .wrapping_add(jump(25, b'Z', b'a'))
        .wrapping_add(jump(51, b'z', b'0'))
        .wrapping_add(jump(61, b'9', b'+'))
        .wrapping_add(jump(62, b'+', b'/'))
}

/// The sextet of a letter; 0 for any other byte.
fn value(letter: u8) -> u8 {
    // Zero when the letter is not in this run of the alphabet, for then the high byte of the
    // difference is.
    let run = |first: u8, last: u8, sextet: u8| {
        let offset = letter.wrapping_sub(first);
        let inside = (u16::from(offset).wrapping_sub(u16::from(last - first) + 1) >> 8) as u8;
        inside & offset.wrapping_add(sextet)
    };
    run(b'A', b'Z', 0)
        | run(b'a', b'z', 26)
        | run(b'0', b'9', 52)
        | run(b'+', b'+', 62)
        | run(b'/', b'/', 63)
}

#[cfg(test)]
mod tests;

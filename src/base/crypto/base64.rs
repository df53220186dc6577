//! Padded base64 (RFC 4648, section 4).
//!
//! Key files store secrets in base64, so the code is constant-time and uses no table lookups. Only
//! the length, which the padding reveals anyway, affects its timing.

use super::hmac::constant_time_eq;

/// Appends the base64 encoding of `bytes` to `out`.
pub fn base64_encode(bytes: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.resize(start + bytes.len().div_ceil(3) * 4, 0);
    let (triples, rest) = bytes.as_chunks();
    let (groups, _) = out[start..].as_chunks_mut();
    for (triple, group) in triples.iter().zip(&mut *groups) {
        *group = to_sextets(*triple);
    }
    if let ([.., group], [first, ..]) = (groups, rest) {
        *group = to_sextets([*first, rest.get(1).copied().unwrap_or(0), 0]);
    }
    // This is a pass of its own, so that the compiler can vectorise it.
    let (letters, padding) = out[start..].split_at_mut((bytes.len() * 4).div_ceil(3));
    for letter in letters {
        *letter = encode_sextet(*letter);
    }
    padding.fill(b'=');
}

/// Returns the base64 encoding of `bytes`.
pub fn base64_string(bytes: &[u8]) -> String {
    let mut text = Vec::new();
    base64_encode(bytes, &mut text);
    String::from_utf8_lossy(&text).into_owned()
}

fn to_sextets([first, second, third]: [u8; 3]) -> [u8; 4] {
    [first >> 2, (first << 4 | second >> 4) & 0x3f, (second << 2 | third >> 6) & 0x3f, third & 0x3f]
}

/// Decodes `text` and appends the bytes to `out`.
///
/// Returns `false` and leaves `out` unchanged unless `text` is exactly what [`base64_encode`] would
/// produce.
pub fn base64_decode(text: &[u8], out: &mut Vec<u8>) -> bool {
    let start = out.len();
    out.reserve(text.len() / 4 * 3);
    let padding = text.iter().rev().take_while(|letter| **letter == b'=').count();
    let letters = &text[..text.len() - padding];
    // This is a pass of its own, so that the compiler can vectorise it.
    let mut sextets = Vec::with_capacity(text.len());
    sextets.extend(letters.iter().map(|letter| decode_sextet(*letter)));
    sextets.resize(letters.len().next_multiple_of(4), 0);
    for group in sextets.as_chunks::<4>().0 {
        let word = group.iter().fold(0, |word, sextet| word << 6 | u32::from(*sextet));
        out.extend_from_slice(&word.to_be_bytes()[1..]);
    }
    out.truncate(start + letters.len() * 3 / 4);
    // Encoding the result again detects invalid characters, wrong padding and stray trailing bits.
    let mut reencoded = sextets;
    reencoded.clear();
    base64_encode(&out[start..], &mut reencoded);
    let is_canonical = constant_time_eq(&reencoded, text);
    if !is_canonical {
        out.truncate(start);
    }
    is_canonical
}

/// Maps a 6-bit value to its base64 character. The value is added to `A`, and the sum is adjusted
/// wherever the alphabet is not contiguous in ASCII.
fn encode_sextet(sextet: u8) -> u8 {
    // Returns all ones if `sextet > last`, in which case the subtraction wraps, and zero otherwise.
    let is_after = |last: u8| (last.wrapping_sub(sextet) >> 7).wrapping_neg();
    let jump = |last: u8, from: u8, to: u8| is_after(last) & to.wrapping_sub(from + 1);
    sextet
        .wrapping_add(b'A')
        .wrapping_add(jump(25, b'Z', b'a'))
        .wrapping_add(jump(51, b'z', b'0'))
        .wrapping_add(jump(61, b'9', b'+'))
        .wrapping_add(jump(62, b'+', b'/'))
}

/// Maps a character to its 6-bit value, or to 0 if it is not in the alphabet.
fn decode_sextet(letter: u8) -> u8 {
    // Decodes `letter` if it lies in `first..=last`, and returns zero otherwise. The range check
    // uses a mask to avoid branching.
    let decode_range = |first: u8, last: u8, sextet: u8| {
        let offset = letter.wrapping_sub(first);
        let inside = (u16::from(offset).wrapping_sub(u16::from(last - first) + 1) >> 8) as u8;
        inside & offset.wrapping_add(sextet)
    };
    decode_range(b'A', b'Z', 0)
        | decode_range(b'a', b'z', 26)
        | decode_range(b'0', b'9', 52)
        | decode_range(b'+', b'+', 62)
        | decode_range(b'/', b'/', 63)
}

#[cfg(test)]
mod tests {
    use super::super::tests::noise;
    use super::*;

    fn encoded(bytes: &[u8]) -> String {
        let mut out = Vec::new();
        base64_encode(bytes, &mut out);
        String::from_utf8(out).unwrap()
    }

    fn decoded(text: &str) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        base64_decode(text.as_bytes(), &mut out).then_some(out)
    }

    /// The alphabet as RFC 4648, table 1, prints it.
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

    /// Encodes one bit at a time, with the alphabet as a table.
    fn by_table(bytes: &[u8]) -> String {
        let bits: Vec<u8> =
            (0..bytes.len() * 8).map(|bit| bytes[bit / 8] >> (7 - bit % 8) & 1).collect();
        let sextet = |six: &[u8]| six.iter().fold(0, |n, bit| n << 1 | bit) << (6 - six.len());
        let mut text: String =
            bits.chunks(6).map(|six| char::from(ALPHABET[usize::from(sextet(six))])).collect();
        while !text.len().is_multiple_of(4) {
            text.push('=');
        }
        text
    }

    /// RFC 4648, section 10.
    #[test]
    fn vectors_of_rfc_4648_match() {
        for (bytes, text) in [
            ("", ""),
            ("f", "Zg=="),
            ("fo", "Zm8="),
            ("foo", "Zm9v"),
            ("foob", "Zm9vYg=="),
            ("fooba", "Zm9vYmE="),
            ("foobar", "Zm9vYmFy"),
        ] {
            assert_eq!(encoded(bytes.as_bytes()), text);
            assert_eq!(decoded(text).as_deref(), Some(bytes.as_bytes()), "{text}");
        }
    }

    #[test]
    fn letters_and_their_values_match_the_alphabet() {
        for byte in 0..=255 {
            let place = ALPHABET.iter().position(|&letter| letter == byte);
            assert_eq!(decode_sextet(byte), place.map_or(0, |at| at as u8), "{byte}");
        }
        for sextet in 0..64 {
            assert_eq!(encode_sextet(sextet), ALPHABET[usize::from(sextet)], "{sextet}");
        }
    }

    #[test]
    fn encoded_bytes_decode_to_the_same_bytes() {
        let all: Vec<u8> = (0..=255).collect();
        for bytes in (0..=300).map(|len| noise(len, 7)).chain([all]) {
            let text = encoded(&bytes);
            assert_eq!(text, by_table(&bytes));
            assert_eq!(decoded(&text), Some(bytes), "{text}");
        }
        for (a, b) in (0..=255).flat_map(|a| [0, 1, 0x55, 0xfe, 0xff].map(|b| (a, b))) {
            for bytes in [vec![a], vec![b, a], vec![a, b], vec![b, a, b]] {
                assert_eq!(encoded(&bytes), by_table(&bytes));
                assert_eq!(decoded(&encoded(&bytes)), Some(bytes));
            }
        }
    }

    #[test]
    fn invalid_base64_is_rejected() {
        for text in [
            // Wrong lengths, missing padding.
            "Z",
            "Zg",
            "Zm8",
            "Zg=",
            "Zm9vY",
            "Zm9vYg",
            "Zm9vYmE",
            "Zm9vYg=",
            // Padding where none belongs, or too much of it.
            "=",
            "==",
            "===",
            "====",
            "Z===",
            "Zg==Zg==",
            "Zm8=Zm8=",
            "Z=g=",
            "=Zg=",
            "Zm=v",
            "Zm9v=",
            "Zm9v==",
            "Zm9v====",
            "Zg===",
            // Bits after the last byte that are not zero.
            "Zh==",
            "Zo==",
            "Z/==",
            "Zm9=",
            "Zm+=",
            "Zm/=",
            "Zm9vYh==",
            "Zm9vYmF=",
            // White space.
            " Zg==",
            "Zg== ",
            "Zg==\n",
            "Zg\n==",
            "Z g=",
            "Zm9v\n",
            "Zm9\n",
            "\tm9v",
            "Zm9v\r\n\r\n",
            // Characters of the URL-safe alphabet, and of no alphabet.
            "Zm9-",
            "Zm9_",
            "-_-_",
            "Zm9,",
            "Zm9.",
            "Z@==",
            "Zm9[",
            "Zm9`",
            "Zm9{",
            "Zm9:",
            "Zm9\0",
            "Zm\u{e9}",
            "\u{1f980}",
        ] {
            let mut out = b"before".to_vec();
            assert!(!base64_decode(text.as_bytes(), &mut out), "{text:?}");
            assert_eq!(out, b"before", "{text:?}");
        }
    }

    /// Tries all 256 x 256 pairs of last bytes.
    #[test]
    fn only_texts_that_the_encoder_writes_are_accepted() {
        let mut accepted = 0;
        for (a, b) in (0..=255).flat_map(|a| (0..=255).map(move |b| (a, b))) {
            let text = [b'Z', b'g', a, b];
            let mut out = Vec::new();
            if base64_decode(&text, &mut out) {
                assert_eq!(encoded(&out).as_bytes(), text);
                accepted += 1;
            }
        }
        assert_eq!(accepted, 64 * 64 + 16 + 1);
    }

    #[test]
    fn encoding_and_decoding_append_to_the_output() {
        let mut out = b"> ".to_vec();
        base64_encode(b"foobar", &mut out);
        assert_eq!(out, b"> Zm9vYmFy");
        let mut out = b"> ".to_vec();
        assert!(base64_decode(b"Zm9vYg==", &mut out));
        assert_eq!(out, b"> foob");
    }
}

//! HMAC (RFC 2104), HKDF (RFC 5869) and constant-time comparison.
//!
//! HKDF-Extract (section 2.2) is a plain HMAC, so it has no function of its own.

use super::sha2::Hash;
use std::hint::black_box;

const INNER_PAD: u8 = 0x36;
const OUTER_PAD: u8 = 0x5c;

/// Computes the HMAC of `message`. The key may have any length, and the result is one digest long.
pub fn hmac(hash: Hash, key: &[u8], message: &[u8]) -> Vec<u8> {
    let len = hash.block_len();
    // Hash the key if it is longer than a block, and then zero-pad it to the block size.
    let mut key = if key.len() > len { hash.digest(key) } else { key.to_vec() };
    key.resize(len, 0);
    let inner = keyed_digest(hash, &key, INNER_PAD, message);
    keyed_digest(hash, &key, OUTER_PAD, &inner)
}

/// Hashes `key`, with every byte XORed with `pad`, followed by `message`.
fn keyed_digest(hash: Hash, key: &[u8], pad: u8, message: &[u8]) -> Vec<u8> {
    let key: Vec<u8> = key.iter().map(|byte| byte ^ pad).collect();
    hash.digest(&[&key, message].concat())
}

/// Computes HMAC-SHA-256.
pub fn hmac_sha256(key: &[u8], message: &[u8]) -> [u8; 32] {
    hmac(Hash::Sha256, key, message).try_into().expect("32 bytes")
}

/// Fills `out` with key material using HKDF-Expand (RFC 5869, section 2.3). `prk` must be one
/// digest long, and `out` at most 255 digests.
pub fn hkdf_expand(hash: Hash, prk: &[u8], info: &[u8], out: &mut [u8]) {
    let mut block = Vec::new();
    for (number, chunk) in (1..=u8::MAX).zip(out.chunks_mut(prk.len())) {
        block = hmac(hash, prk, &[&block, info, &[number]].concat());
        chunk.copy_from_slice(&block[..chunk.len()]);
    }
}

/// Returns the first `N` bytes of [`hkdf_expand`] with SHA-256.
pub fn hkdf_sha256<const N: usize>(prk: &[u8], info: &[u8]) -> [u8; N] {
    let mut out = [0; N];
    hkdf_expand(Hash::Sha256, prk, info, &mut out);
    out
}

/// Compares two byte strings in time that depends only on their lengths.
pub fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    if a.len() != b.len() {
        return false;
    }
    let differing = a.iter().zip(b).fold(0, |bits, (x, y)| bits | (x ^ y));
    // Without `black_box`, the optimiser could exit the loop at the first difference.
    black_box(differing) == 0
}

#[cfg(test)]
mod tests {
    use super::super::tests::{self as vectors, hex};
    use super::*;

    /// RFC 4231, sections 4.2 to 4.8. Case 5 is given as its first 128 bits only.
    #[test]
    fn vectors_of_rfc_4231_match() {
        let counting: Vec<u8> = (1..=25).collect();
        let cases: [(&[u8], &[u8], &str); 7] = [
            (
                &[0x0b; 20],
                b"Hi There",
                "b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7",
            ),
            (
                b"Jefe",
                b"what do ya want for nothing?",
                "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843",
            ),
            (
                &[0xaa; 20],
                &[0xdd; 50],
                "773ea91e36800e46854db8ebd09181a72959098b3ef8c122d9635514ced565fe",
            ),
            (
                &counting,
                &[0xcd; 50],
                "82558a389a443c0ea4cc819899f2083a85f0faa3e578f8077a2e3ff46729665b",
            ),
            (&[0x0c; 20], b"Test With Truncation", "a3b6167473100ee06e0c796c2955552b"),
            (
                &[0xaa; 131],
                b"Test Using Larger Than Block-Size Key - Hash Key First",
                "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54",
            ),
            (
                &[0xaa; 131],
                b"This is a test using a larger than block-size key and a larger than \
                      block-size data. The key needs to be hashed before being used by the \
                      HMAC algorithm.",
                "9b09ffa71b942fcb27635fbcd5b0e944bfdc63644f0713938a7f51535c3a35e2",
            ),
        ];
        for (number, (key, message, expected)) in (1..).zip(cases) {
            let code = hex(&hmac_sha256(key, message));
            assert_eq!(&code[..expected.len()], expected, "case {number}");
        }
    }

    /// A key of up to 64 bytes, one block, is used as it is. A longer one is hashed first.
    #[test]
    fn keys_around_the_block_size_match_pythons_hmac() {
        for (key_len, expected) in [
            (0, "b6a56640b85d14b7182fd7b296984f55a7baf376f7cce59fd14c24b2be185912"),
            (63, "08485932958c96d91c8b1c52746d0d0fa501eba6e8d6510afbeb587c96d4c48a"),
            (64, "5217f045db188840703d45e219e2eb76833886aa780d620074308b0063dcdb14"),
            (65, "4f044bff1e6e397447bbd7775e963a58b01caa91e726081957ca9220ad1d1aa3"),
        ] {
            let code = hmac_sha256(&vec![0x5a; key_len], b"tcpmon");
            assert_eq!(hex(&code), expected, "{key_len}");
        }
    }

    /// RFC 4231, sections 4.2, 4.3 and 4.7.
    #[test]
    fn vectors_of_rfc_4231_with_sha_384_match() {
        let cases: [(&[u8], &[u8], &str); 3] = [
            (
                &[0x0b; 20],
                b"Hi There",
                "afd03944d84895626b0825f4ab46907f15f9dadbe4101ec682aa034c7cebc59cfaea9ea9076ede7f4af152e8b2fa9cb6",
            ),
            (
                b"Jefe",
                b"what do ya want for nothing?",
                "af45d2e376484031617f78d2b58a6b1b9c7ef464f5a01b47e42ec3736322445e8e2240ca5e69e2c78b3239ecfab21649",
            ),
            (
                &[0xaa; 131],
                b"Test Using Larger Than Block-Size Key - Hash Key First",
                "4ece084485813e9088d2c63a041bc5b44f9ef1012a2b588f3cd11f05033ac4c60c2ef6ab4030fe8296248df163f44952",
            ),
        ];
        for (key, message, expected) in cases {
            assert_eq!(hex(&hmac(Hash::Sha384, key, message)), expected);
        }
    }

    /// RFC 5869, appendix A.1 to A.3.
    #[test]
    fn vectors_of_rfc_5869_match() {
        let range = |from: u8, to: u8| (from..=to).collect::<Vec<u8>>();
        for (case, secret, salt, info, prk, okm) in [
            (
                "A.1",
                vec![0x0b; 22],
                range(0, 0x0c),
                range(0xf0, 0xf9),
                "077709362c2e32df0ddc3f0dc47bba6390b6c73bb50f9c3122ec844ad7c2b3e5",
                "3cb25f25faacd57a90434f64d0362f2a2d2d0a90cf1a5a4c5db02d56ecc4c5bf
                 34007208d5b887185865",
            ),
            (
                "A.2",
                range(0, 0x4f),
                range(0x60, 0xaf),
                range(0xb0, 0xff),
                "06a6b88c5853361a06104c9ceb35b45cef760014904671014a193f40c15fc244",
                "b11e398dc80327a1c8e7f78c596a49344f012eda2d4efad8a050cc4c19afa97c
                 59045a99cac7827271cb41c65e590e09da3275600c2f09b8367793a9aca3db71
                 cc30c58179ec3e87c14c01d5c1f3434f1d87",
            ),
            (
                "A.3",
                vec![0x0b; 22],
                vec![],
                vec![],
                "19ef24a32c717b167f33a91d6f648bdf96596776afdb6377ac434c1c293ccb04",
                "8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d
                 9d201395faa4b61a96c8",
            ),
        ] {
            let key = hmac(Hash::Sha256, &salt, &secret);
            assert_eq!(vectors::hex(&key), prk, "{case}: key");
            let expected = vectors::bytes(okm);
            let mut out = vec![0; expected.len()];
            hkdf_expand(Hash::Sha256, &key, &info, &mut out);
            assert_eq!(out, expected, "{case}: output");
        }
    }

    /// The expected SHA-256 of the output is from RFC 5869's loop with Python's `hmac`.
    #[test]
    fn the_longest_output_matches_another_implementation() {
        let mut out = vec![0; 255 * 32];
        hkdf_expand(Hash::Sha256, &[0x42; 32], b"tcpmon", &mut out);
        assert_eq!(
            vectors::hex(&super::super::sha256(&out)),
            "0cc44edc04c574cb967bdc9400b51908102ff08e7849595667d6417e1b4b9112"
        );
    }

    #[test]
    fn a_shorter_output_is_the_start_of_a_longer() {
        let mut long = [0; 100];
        hkdf_expand(Hash::Sha256, &[1; 32], b"x", &mut long);
        for len in 0..long.len() {
            let mut short = vec![0; len];
            hkdf_expand(Hash::Sha256, &[1; 32], b"x", &mut short);
            assert_eq!(short, long[..len], "{len}");
        }
    }

    /// The output is from RFC 5869's loop with Python's `hmac`.
    #[test]
    fn output_with_sha_384_matches_another_implementation() {
        let mut out = [0; 100];
        hkdf_expand(Hash::Sha384, &[0x42; 48], b"tcpmon", &mut out);
        let expected = "72aa23d24fd07b94decab90f1df1e4dd66c1ce57d7614f52b2f10dbc24fa5904
        72bf4b59be6fef5b7d56bc065d943df2a07cfebef70c218cc785ae2d3166ca40
        a5e89c3ed9c3ac599e6d4bfc56b5654aa1e202844c13a9fdb3bd8ceefaf17bc8
        d7338ccd";
        assert_eq!(out[..], vectors::bytes(expected));
    }

    #[test]
    fn any_different_bit_or_length_is_noticed() {
        for len in [0, 1, 16, 31, 32] {
            let a: Vec<u8> = (0..len).map(|i| i ^ 0xa5).collect();
            assert!(constant_time_eq(&a, &a.clone()), "{len}");
            assert!(!constant_time_eq(&a, &[&a[..], &[0]].concat()), "{len}");
            for bit in 0..a.len() * 8 {
                let mut b = a.clone();
                b[bit / 8] ^= 1 << (bit % 8);
                assert!(!constant_time_eq(&a, &b), "{len}: bit {bit}");
            }
        }
    }

    #[test]
    fn equal_differences_do_not_cancel_each_other() {
        assert!(!constant_time_eq(&[0, 0], &[0x80, 0x80]));
        assert!(!constant_time_eq(&[1, 2], &[2, 1]));
    }
}

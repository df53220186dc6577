//! Test vectors from the GCM specification and from Project Wycheproof.

use super::super::tests::{array, bytes};
use super::*;

/// The cases with keys of 256 bits in "The Galois/Counter Mode of Operation" (McGrew, Viega).
#[test]
fn vectors_with_long_keys_match() {
    let text = "d9313225f88406e5a55909c5aff5269a86a7a9531534f7da2e4c303d8a318a72
        1c3c0c95956809532fcf0e2449a6b525b16aedf5aa0de657ba637b391aafd255";
    let sealed = "522dc1f099567d07f47f37a32a84427d643a8cdcbfe5c0c97598a2bd2555d1aa
        8cb08e48590dbb3da7b08b1056828838c5f61e6393ba7a0abcc9f662898015ad";
    let (key, nonce) = ("feffe9928665731c6d6a8f9467308308", "cafebabefacedbaddecaf888");
    let aad = "feedfacedeadbeeffeedfacedeadbeefabaddad2";
    let (no_key, no_nonce) = ("00000000000000000000000000000000", "000000000000000000000000");
    for (key, nonce, aad, len, text, sealed, tag) in [
        (no_key, no_nonce, "", 0, "", "", "530f8afbc74536b9a963b4f1c4cb738b"),
        (
            no_key,
            no_nonce,
            "",
            16,
            no_key,
            "cea7403d4d606b6e074ec5d3baf39d18",
            "d0d1c8a799996bf0265b98b5d48ab919",
        ),
        (key, nonce, "", 64, text, sealed, "b094dac5d93471bdec1a502270e3cc6c"),
        (key, nonce, aad, 60, text, sealed, "76fc6ece0f4e1768cddf8853bb2d551b"),
    ] {
        let key = bytes(key).repeat(2);
        let (mut found, tag) = (bytes(text)[..len].to_vec(), array(tag));
        assert_eq!(gcm_seal(&key, &array(nonce), &bytes(aad), &mut found), tag);
        assert_eq!(found, bytes(sealed)[..len]);
        assert!(gcm_open(&key, &array(nonce), &bytes(aad), &mut found, &tag));
        assert_eq!(found, bytes(text)[..len]);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn vectors_of_wycheproof_match() {
    let cases = include_str!("wycheproof.txt").lines().filter(|line| !line.starts_with('#'));
    let mut seen = 0;
    for case in cases {
        let words: Vec<&str> = case.split(' ').collect();
        let [key, nonce, aad, text, sealed, tag, result] = words[..] else { panic!("{case}") };
        let [aad, text, sealed] = [aad, text, sealed].map(|word| bytes(word.trim_matches('-')));
        let (key, nonce, tag) = (bytes(key), array(nonce), array(tag));
        let mut opened = sealed.clone();
        let is_open = gcm_open(&key, &nonce, &aad, &mut opened, &tag);
        assert_eq!(is_open, result == "valid", "{case}");
        if is_open {
            assert_eq!(opened, text, "{case}");
            assert_eq!(gcm_seal(&key, &nonce, &aad, &mut opened), tag, "{case}");
        }
        assert_eq!(opened, sealed, "{case}");
        seen += 1;
    }
    assert_eq!(seen, 67);
}

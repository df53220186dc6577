//! Signature verification tests. Each line of `cases.txt` holds a scheme, hash, key, message,
//! signature and expected result. `make suite NAME=signatures` generates a file in the same format.

use super::super::tests::bytes;
use super::*;

fn has_signed(case: &str) -> bool {
    let words: Vec<&str> = case.split(' ').collect();
    let [message, signature] = [words[3], words[4]].map(|word| bytes(word.trim_matches('-')));
    let hash = match words[1] {
        "sha256" => Hash::Sha256,
        "sha384" => Hash::Sha384,
        _ => Hash::Sha512,
    };
    let key: Vec<Vec<u8>> = words[2].split(',').map(bytes).collect();
    let (key, scheme) = match words[0] {
        "pkcs1" => (PublicKey::Rsa(&key[0], &key[1]), Scheme::Pkcs1(hash)),
        "pss" => (PublicKey::Rsa(&key[0], &key[1]), Scheme::Pss(hash)),
        "p256" => (PublicKey::P256(&key[0]), Scheme::Ecdsa(hash)),
        "p384" => (PublicKey::P384(&key[0]), Scheme::Ecdsa(hash)),
        _ => (PublicKey::Ed25519(&key[0]), Scheme::Ed25519),
    };
    key.verify(scheme, &message, &signature)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
fn only_right_signatures_are_accepted() {
    let more = std::env::var("TCPMON_SIGNATURES").map(std::fs::read_to_string);
    let more = more.map_or(String::new(), |text| text.expect("a file of signatures"));
    let cases = include_str!("cases.txt").lines().chain(more.lines());
    let cases: Vec<&str> = cases.filter(|line| !line.starts_with('#')).collect();
    let wrong: Vec<&&str> =
        cases.iter().filter(|case| has_signed(case) != case.ends_with(" yes")).collect();
    assert!(
        wrong.is_empty(),
        "{} of {}: {:#?}",
        wrong.len(),
        cases.len(),
        &wrong[..wrong.len().min(9)]
    );
}

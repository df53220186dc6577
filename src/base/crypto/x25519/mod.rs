//! X25519 Diffie-Hellman key agreement (RFC 7748, section 5), in constant time.

use super::field::{Number, PrimeField, bytes, number, select, small};

const FIELD: PrimeField<4> = PrimeField::new([u64::MAX - 18, u64::MAX, u64::MAX, u64::MAX >> 1]);
/// The curve constant (A - 2) / 4.
const A24: Number<4> = small(121_665);
/// The u-coordinate of the base point.
const BASE: Number<4> = small(9);

/// Computes the public key for a secret key, which may be any 32 random bytes.
pub fn x25519_public(secret: &[u8; 32]) -> [u8; 32] {
    multiply(secret, BASE)
}

/// Computes the shared secret. Returns `None` if the peer's key has low order, which would make the
/// secret all zeros.
pub fn x25519_shared(secret: &[u8; 32], theirs: &[u8; 32]) -> Option<[u8; 32]> {
    let mut theirs = *theirs;
    theirs[31] &= 127;
    let shared = multiply(secret, number(&theirs));
    let is_zero = shared.iter().fold(0, |all, byte| all | byte) == 0;
    (!is_zero).then_some(shared)
}

/// Multiplies `point` by the clamped secret with a Montgomery ladder, which performs the same
/// operations for every scalar. The variable names follow the RFC.
fn multiply(secret: &[u8; 32], point: Number<4>) -> [u8; 32] {
    let mut scalar = *secret;
    scalar[0] &= 248;
    scalar[31] = scalar[31] & 127 | 64;
    let square = |a| FIELD.product(a, a);
    let x1 = FIELD.to_montgomery(point);
    let a24 = FIELD.to_montgomery(A24);
    let mut x2 = FIELD.one;
    let mut z2 = small(0);
    let mut x3 = x1;
    let mut z3 = FIELD.one;
    for t in (0..255).rev() {
        let mask = 0u64.wrapping_sub(u64::from(scalar[t / 8] >> (t % 8) & 1));
        (x2, x3) = (select(mask, x3, x2), select(mask, x2, x3));
        (z2, z3) = (select(mask, z3, z2), select(mask, z2, z3));
        let a = FIELD.sum(x2, z2);
        let b = FIELD.difference(x2, z2);
        let c = FIELD.sum(x3, z3);
        let d = FIELD.difference(x3, z3);
        let da = FIELD.product(d, a);
        let cb = FIELD.product(c, b);
        let aa = square(a);
        let bb = square(b);
        let e = FIELD.difference(aa, bb);
        x3 = square(FIELD.sum(da, cb));
        z3 = FIELD.product(x1, square(FIELD.difference(da, cb)));
        x2 = FIELD.product(aa, bb);
        z2 = FIELD.product(e, FIELD.sum(aa, FIELD.product(a24, e)));
        (x2, x3) = (select(mask, x3, x2), select(mask, x2, x3));
        (z2, z3) = (select(mask, z3, z2), select(mask, z2, z3));
    }
    let shared = bytes(&FIELD.to_standard(FIELD.product(x2, FIELD.inverse(z2))));
    shared.try_into().expect("32 bytes")
}

#[cfg(test)]
mod tests {
    use super::super::tests::{array, hex};
    use super::*;

    #[test]
    #[cfg_attr(debug_assertions, ignore = "make suite NAME=library")]
    fn vectors_of_rfc_7748_match() {
        // Section 6.1.
        let alice = array("77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a");
        let bob = array("5dab087e624a8a4b79e17f8b83800ee66f3bb1292618b6fd1c2f8b27ff88e0eb");
        let (to_bob, to_alice) = (x25519_public(&alice), x25519_public(&bob));
        assert_eq!(
            hex(&to_bob),
            "8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a"
        );
        assert_eq!(
            hex(&to_alice),
            "de9edb7d7b7dc1b4d35b61c2ece435373f8343c85b78674dadfc7e146f882b4f"
        );
        let shared = x25519_shared(&alice, &to_alice).unwrap();
        assert_eq!(
            hex(&shared),
            "4a5d9d5ba4ce2de1728e3bf480350f25e07e21c947d19e3376f09b3c1e161742"
        );
        assert_eq!(x25519_shared(&bob, &to_bob), Some(shared));
        // Section 5.2: each result becomes the next secret, and the old secret the next point.
        let nine = std::array::from_fn(|at| if at == 0 { 9 } else { 0 });
        let (mut secret, mut point) = (nine, nine);
        for _ in 0..1000 {
            (secret, point) = (x25519_shared(&secret, &point).unwrap(), secret);
        }
        assert_eq!(
            hex(&secret),
            "684cf59ba83309552800ef566f2f4d3c1c3887c49360e3875f2eb94d99532c51"
        );
    }

    /// Project Wycheproof's cases for X25519 (Apache License 2.0): secret, point, result.
    #[test]
    fn vectors_of_wycheproof_match() {
        let cases = include_str!("wycheproof.txt").lines();
        let mut seen = 0;
        for case in cases.filter(|line| !line.starts_with('#')) {
            let [secret, point, shared] = std::array::from_fn(|at| {
                let word = case.split(' ').nth(at).expect("three words");
                array::<32>(word)
            });
            let expected = Some(shared).filter(|shared| *shared != [0; 32]);
            assert_eq!(x25519_shared(&secret, &point), expected, "{case}");
            seen += 1;
        }
        assert_eq!(seen, 518);
    }
}

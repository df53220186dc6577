//! X25519 Diffie-Hellman key agreement (RFC 7748, section 5), in constant time.

use super::super::hmac::constant_time_eq;
use super::super::limbs::{Mask, Number, bit, number};
use super::edwards::Point;
use super::field::Element;

/// The curve constant (A - 2) / 4.
const A24: u32 = 121_665;

/// Computes the public key for a secret key, which may be any 32 random bytes.
pub fn x25519_public(secret: &[u8; 32]) -> [u8; 32] {
    Point::base_multiple(&clamp(secret)).montgomery_u().to_bytes()
}

/// Computes the shared secret. Returns `None` if the peer's key has low order, which would make the
/// secret all zeros.
pub fn x25519_shared(secret: &[u8; 32], theirs: &[u8; 32]) -> Option<[u8; 32]> {
    let shared = multiply(&clamp(secret), Element::from_bytes(theirs)).to_bytes();
    (!constant_time_eq(&shared, &[0; 32])).then_some(shared)
}

/// Converts a secret key to a scalar, which is a multiple of 8 with exactly 255 bits.
fn clamp(secret: &[u8; 32]) -> Number<4> {
    let mut scalar = *secret;
    scalar[0] &= 248;
    scalar[31] = scalar[31] & 127 | 64;
    number(&scalar)
}

/// Multiplies the point with the u-coordinate `x1` by a clamped scalar. The Montgomery ladder
/// performs the same operations for every scalar. The variable names follow the RFC.
fn multiply(scalar: &Number<4>, x1: Element) -> Element {
    let mut x2 = Element::ONE;
    let mut z2 = Element::ZERO;
    let mut x3 = x1;
    let mut z3 = Element::ONE;
    for t in (0..255).rev() {
        let a = x2 + z2;
        let b = x2 - z2;
        let c = x3 + z3;
        let d = x3 - z3;
        // The RFC swaps the two points here. Their sum doesn't depend on their order, so it is
        // enough to select the one that is doubled.
        let swap = Mask::new(bit(scalar, t) != bit(scalar, t + 1));
        let aa = Element::select(swap, &c, &a).square();
        let bb = Element::select(swap, &d, &b).square();
        let da = d * a;
        let cb = c * b;
        let e = aa - bb;
        x3 = (da + cb).square();
        z3 = x1 * (da - cb).square();
        x2 = aa * bb;
        z2 = e * aa.add_multiple(&e, A24);
    }
    // The scalar is even, so no final swap is needed.
    x2 * z2.inverse()
}

#[cfg(test)]
mod tests {
    use super::super::super::limbs::bytes;
    use super::super::super::tests::{array, extreme_number, hex, noise};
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

    #[test]
    fn public_keys_from_the_table_match_the_ladder() {
        let base = Element([9, 0, 0, 0]).to_bytes();
        let mut secrets = vec![vec![0; 32], vec![0xff; 32]];
        for seed in 0..40 {
            secrets.extend([noise(32, seed), bytes(&extreme_number::<4>(seed))]);
        }
        for secret in secrets {
            let secret = secret.try_into().unwrap();
            assert_eq!(Some(x25519_public(&secret)), x25519_shared(&secret, &base), "{secret:x?}");
        }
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

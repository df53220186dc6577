//! ECDH and ECDSA verification on P-256 and P-384 (NIST SP 800-186, section 3.2.1), for TLS.
//!
//! Both curves have the equation y² = x³ - 3x + b. The code is generic over the number of 64-bit
//! limbs in a coordinate, which identifies the curve, so that its parameters are constants.

use super::limbs::{Number, hex, is_less, number, reversed};
use field::Element;
use std::sync::OnceLock;

mod ecdh;
mod ecdsa;
mod field;
mod jacobian;

/// A curve whose secret keys and coordinates have `8 * N` bytes.
pub struct Curve<const N: usize> {
    /// The odd multiples of the base point, which are computed for the first signature.
    base_multiples: OnceLock<Vec<jacobian::Point<N>>>,
}

pub static P256: Curve<4> = Curve { base_multiples: OnceLock::new() };
pub static P384: Curve<6> = Curve { base_multiples: OnceLock::new() };

impl<const N: usize> Curve<N> {
    const PRIME: Number<N> = parameter(
        "ffffffff00000001000000000000000000000000ffffffffffffffffffffffff",
        "fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffeffffffff0000000000000000ffffffff",
    );
    /// The number of points on the curve, which is prime.
    const ORDER: Number<N> = parameter(
        "ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551",
        "ffffffffffffffffffffffffffffffffffffffffffffffffc7634d81f4372ddf581a0db248b0a77aecec196accc52973",
    );
    const B: Number<N> = parameter(
        "5ac635d8aa3a93e7b3ebbd55769886bc651d06b0cc53b0f63bce3c3e27d2604b",
        "b3312fa7e23ee7e4988e056be3f82d19181d9c6efe8141120314088f5013875ac656398d8a2ed19d2a85c8edd3ec2aef",
    );
    const BASE_X: Number<N> = parameter(
        "6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296",
        "aa87ca22be8b05378eb1c71ef320ad746e1d3b628ba79b9859f741e082542a385502f25dbf55296c3a545e3872760ab7",
    );
    const BASE_Y: Number<N> = parameter(
        "4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5",
        "3617de4a96262c6f5d9e98bf9292dc29f8f41dbd289a147ce9da3113b5f0b8c00a60b1ce1d7e819d7a431d7c90ea0e5f",
    );
}

/// Selects the value for the curve with `N` limbs, and parses it.
const fn parameter<const N: usize>(p256: &str, p384: &str) -> Number<N> {
    hex(if N == 4 { p256 } else { p384 })
}

/// A point on the curve, other than the point at infinity.
struct Affine<const N: usize> {
    x: Element<N>,
    y: Element<N>,
}

impl<const N: usize> Affine<N> {
    fn base() -> Affine<N> {
        Affine { x: Element::new(&Curve::BASE_X), y: Element::new(&Curve::BASE_Y) }
    }

    /// Decodes a public key. Returns `None` unless it is an uncompressed point on the curve.
    fn decode(key: &[u8]) -> Option<Affine<N>> {
        let [x, y] = pair(key.strip_prefix(&[4])?, &Curve::PRIME)?;
        let x = Element::new(&x);
        let y = Element::new(&y);
        let right = x.square() * x - x.triple() + Element::new(&Curve::B);
        (y.square() == right).then_some(Affine { x, y })
    }
}

/// Parses two big-endian numbers of `8 * N` bytes each. Returns `None` for any other length, or
/// unless both are less than `limit`.
fn pair<const N: usize>(bytes: &[u8], limit: &Number<N>) -> Option<[Number<N>; 2]> {
    if bytes.len() != 16 * N {
        return None;
    }
    let (first, second) = bytes.split_at(8 * N);
    let first = number(&reversed(first));
    let second = number(&reversed(second));
    (is_less(&first, limit) && is_less(&second, limit)).then_some([first, second])
}

#[cfg(test)]
mod tests {
    use super::super::tests::{bytes, hex};
    use super::{P256, P384};

    /// RFC 5903, section 8.1.
    #[test]
    fn keys_and_their_shared_secret_match_rfc_5903() {
        let ours = bytes("c88f01f510d9ac3f70a292daa2316de544e9aab8afe84049c62a9c57862d1433");
        let theirs = bytes("c6ef9c5d78ae012a011164acb397ce2088685d8f06bf9be0b283ab46476bee53");
        assert_eq!(
            hex(&P256.public(&ours)),
            "04dad0b65394221cf9b051e1feca5787d098dfe637fc90b9ef945d0c37725811805271a0461cdb8252d61f1c456fa3e59ab1f45b33accf5f58389e0577b8990bb3"
        );
        let shared = P256.shared(&ours, &P256.public(&theirs)).unwrap();
        assert_eq!(
            hex(&shared),
            "d6840f6b42f6edafd13116e0e12565202fef8e9ece7dce03812464d04b9442de"
        );
        assert_eq!(P256.shared(&theirs, &P256.public(&ours)), Some(shared));
    }

    /// RFC 5903, section 8.2.
    #[test]
    fn long_keys_and_their_shared_secret_match_rfc_5903() {
        let ours = bytes(
            "099f3c7034d4a2c699884d73a375a67f7624ef7c6b3c0f160647b67414dce655e35b538041e649ee3faef896783ab194",
        );
        let theirs = bytes(
            "41cb0779b4bdb85d47846725fbec3c9430fab46cc8dc5060855cc9bda0aa2942e0308312916b8ed2960e4bd55a7448fc",
        );
        assert_eq!(
            hex(&P384.public(&ours)),
            "04667842d7d180ac2cde6f74f37551f55755c7645c20ef73e31634fe72b4c55ee6de3ac808acb4bdb4c88732aee95f41aa9482ed1fc0eeb9cafc4984625ccfc23f65032149e0e144ada024181535a0f38eeb9fcff3c2c947dae69b4c634573a81c"
        );
        let shared = P384.shared(&ours, &P384.public(&theirs)).unwrap();
        assert_eq!(
            hex(&shared),
            "11187331c279962d93d604243fd592cb9d0a926f422e47187521287e7156c5c4d603135569b9e9d09cf5d4a270f59746"
        );
        assert_eq!(P384.shared(&theirs, &P384.public(&ours)), Some(shared));
    }

    /// Compares `shared` with the cases of a curve.
    fn check(cases: &str, shared: impl Fn(&[u8], &[u8]) -> Option<Vec<u8>>) {
        let cases: Vec<&str> = cases.lines().filter(|line| !line.starts_with('#')).collect();
        assert!(cases.len() > 20, "{}", cases.len());
        for case in cases {
            let words: Vec<&str> = case.split(' ').collect();
            let shared = shared(&bytes(words[0]), &bytes(words[1]));
            assert_eq!(shared.map_or("-".to_string(), |shared| hex(&shared)), words[2], "{case}");
        }
    }

    #[test]
    fn edge_cases_match_and_invalid_keys_are_rejected() {
        check(include_str!("p256.txt"), |ours, theirs| P256.shared(ours, theirs));
        check(include_str!("p384.txt"), |ours, theirs| P384.shared(ours, theirs));
    }
}

//! ECDH and ECDSA verification on P-256 and P-384 (NIST SP 800-186, section 3.2.1), for TLS.
//!
//! Key agreement is constant-time. Verification handles only public data.

use super::field::{Number, PrimeField, bytes, hex, number, reversed, small};
use super::scalar_mul::{Point, digits, double_scalar_multiply};

/// The curve y² = x³ - 3x + b. Secret keys and coordinates have `8 * N` bytes.
pub struct Curve<const N: usize> {
    field: PrimeField<N>,
    /// The coefficient b of the curve equation, in Montgomery form.
    b: Number<N>,
    /// The base point.
    base: Point<N>,
    /// Arithmetic modulo the order of the base point.
    order: PrimeField<N>,
}

pub static P256: Curve<4> = Curve::new([
    "ffffffff00000001000000000000000000000000ffffffffffffffffffffffff",
    "ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551",
    "5ac635d8aa3a93e7b3ebbd55769886bc651d06b0cc53b0f63bce3c3e27d2604b",
    "6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296",
    "4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5",
]);

pub static P384: Curve<6> = Curve::new([
    "fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffeffffffff0000000000000000ffffffff",
    "ffffffffffffffffffffffffffffffffffffffffffffffffc7634d81f4372ddf581a0db248b0a77aecec196accc52973",
    "b3312fa7e23ee7e4988e056be3f82d19181d9c6efe8141120314088f5013875ac656398d8a2ed19d2a85c8edd3ec2aef",
    "aa87ca22be8b05378eb1c71ef320ad746e1d3b628ba79b9859f741e082542a385502f25dbf55296c3a545e3872760ab7",
    "3617de4a96262c6f5d9e98bf9292dc29f8f41dbd289a147ce9da3113b5f0b8c00a60b1ce1d7e819d7a431d7c90ea0e5f",
]);

impl<const N: usize> Curve<N> {
    /// Creates a curve from its prime, order, coefficient b and base point, in hexadecimal.
    const fn new([prime, order, b, x, y]: [&str; 5]) -> Curve<N> {
        let field = PrimeField::new(hex(prime));
        let base = [field.to_montgomery(hex(x)), field.to_montgomery(hex(y)), field.one];
        Curve { b: field.to_montgomery(hex(b)), base, order: PrimeField::new(hex(order)), field }
    }

    /// Computes the public key for a secret key, which may be any random bytes. The result is an
    /// uncompressed point (SEC 1, section 2.3.3).
    pub fn public(&self, secret: &[u8]) -> Vec<u8> {
        let [x, y] = self.affine(self.multiple(secret, self.base));
        [&[4], &reversed(&bytes(&x))[..], &reversed(&bytes(&y))].concat()
    }

    /// Computes the shared secret. Returns `None` if the peer's key is not a point on the curve.
    pub fn shared(&self, secret: &[u8], theirs: &[u8]) -> Option<Vec<u8>> {
        let [x, _] = self.affine(self.multiple(secret, self.decode_point(theirs)?));
        Some(reversed(&bytes(&x)))
    }

    /// Verifies an ECDSA signature of `digest` (FIPS 186-5, section 6.4.2). The signature is `r`
    /// followed by `s`.
    pub fn verify(&self, key: &[u8], digest: &[u8], signature: &[u8]) -> bool {
        let (Some(key), Some([r, s])) = (self.decode_point(key), pair(signature)) else {
            return false;
        };
        let digest = number(&reversed(&digest[..digest.len().min(8 * N)]));
        let inverse = self.order.inverse(self.order.to_montgomery(s));
        let scalars = [digest, r].map(|a| self.order.product(a, inverse));
        let [x, _] = self.affine(self.multiples([self.base, key], &digits(scalars), 2));
        // A zero `s` needs no separate check, because it yields `x == 0`, which never equals the
        // non-zero `r`.
        r != small(0) && self.order.is_reduced(s) && self.order.sum(x, small(0)) == r
    }

    #[cfg(test)]
    /// Signs a digest with a fixed nonce, which is insecure and only for tests. The secret and the
    /// digest must be less than the curve's group order.
    pub fn sign(&self, secret: &[u8], digest: &[u8]) -> Vec<u8> {
        let nonce = vec![3; 8 * N];
        let order = &self.order;
        let [r, _] = self.affine(self.multiple(&nonce, self.base));
        let [secret, nonce, digest] =
            [secret, &nonce, digest].map(|value| order.to_montgomery(number(&reversed(value))));
        let sum = order.sum(digest, order.product(order.to_montgomery(r), secret));
        let s = order.to_standard(order.product(order.inverse(nonce), sum));
        [reversed(&bytes(&r)), reversed(&bytes(&s))].concat()
    }

    /// Decodes a public key. Returns `None` unless it is an uncompressed point on the curve.
    fn decode_point(&self, key: &[u8]) -> Option<Point<N>> {
        let coordinates = pair(key.strip_prefix(&[4])?)?;
        let field = &self.field;
        let [x, y] = coordinates.map(|a| field.to_montgomery(a));
        let cube = field.product(field.product(x, x), x);
        let right = field.sum(field.difference(cube, self.triple(x)), self.b);
        let is_on_curve =
            coordinates.iter().all(|a| field.is_reduced(*a)) && field.product(y, y) == right;
        is_on_curve.then_some([x, y, field.one])
    }

    /// Multiplies `point` by the big-endian scalar `secret`, in constant time.
    fn multiple(&self, secret: &[u8], point: Point<N>) -> Point<N> {
        let four = (0..2).fold(point, |point, _| self.add(point, point));
        let digits: Vec<u8> = secret.iter().flat_map(|byte| [byte >> 4, byte & 15]).collect();
        self.multiples([four, point], &digits, 4)
    }

    fn multiples(&self, points: [Point<N>; 2], digits: &[u8], doublings: usize) -> Point<N> {
        let zero = [small(0), self.field.one, small(0)];
        double_scalar_multiply(points, digits, doublings, zero, |p, q| self.add(p, q))
    }

    /// Adds any two points, using algorithm 4 from Renes, Costello and Batina, "Complete addition
    /// formulas for prime order elliptic curves".
    fn add(&self, [x1, y1, z1]: Point<N>, [x2, y2, z2]: Point<N>) -> Point<N> {
        let product = |a, b| self.field.product(a, b);
        let sum = |a, b| self.field.sum(a, b);
        let difference = |a, b| self.field.difference(a, b);
        let xx = product(x1, x2);
        let yy = product(y1, y2);
        let zz = product(z1, z2);
        let mixed = |a1, b1, a2, b2, both| difference(product(sum(a1, b1), sum(a2, b2)), both);
        let xy = mixed(x1, y1, x2, y2, sum(xx, yy));
        let yz = mixed(y1, z1, y2, z2, sum(yy, zz));
        let xz = mixed(x1, z1, x2, z2, sum(xx, zz));
        let zz3 = self.triple(zz);
        let bzz = self.triple(difference(xz, product(self.b, zz)));
        let bxz = self.triple(difference(product(self.b, xz), sum(zz3, xx)));
        let low = difference(yy, bzz);
        let high = sum(yy, bzz);
        let rest = difference(self.triple(xx), zz3);
        [
            difference(product(high, xy), product(yz, bxz)),
            sum(product(high, low), product(rest, bxz)),
            sum(product(low, yz), product(xy, rest)),
        ]
    }

    fn triple(&self, a: Number<N>) -> Number<N> {
        self.field.sum(self.field.sum(a, a), a)
    }

    /// Converts a point to affine coordinates, and out of Montgomery form.
    fn affine(&self, [x, y, z]: Point<N>) -> [Number<N>; 2] {
        let inverse = self.field.inverse(z);
        [x, y].map(|a| self.field.to_standard(self.field.product(a, inverse)))
    }
}

/// Parses two big-endian numbers of `8 * N` bytes each. Returns `None` for any other length.
fn pair<const N: usize>(bytes: &[u8]) -> Option<[Number<N>; 2]> {
    if bytes.len() != 16 * N {
        return None;
    }
    let (first, second) = bytes.split_at(8 * N);
    Some([number(&reversed(first)), number(&reversed(second))])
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

//! Key agreement. No branch or index depends on the secret key.

use super::super::limbs::Mask;
use super::field::Element;
use super::{Affine, Curve};

/// A point in projective coordinates X, Y and Z. Its affine coordinates are (X / Z, Y / Z).
type Point<const N: usize> = [Element<N>; 3];

impl<const N: usize> Curve<N> {
    /// Computes the public key for a secret key, which may be any random bytes. The result is an
    /// uncompressed point (SEC 1, section 2.3.3).
    pub fn public(&self, secret: &[u8]) -> Vec<u8> {
        let Affine { x, y } = multiply(secret, &Affine::<N>::base());
        [&[4], &x.to_bytes()[..], &y.to_bytes()].concat()
    }

    /// Computes the shared secret. Returns `None` if the peer's key is not a point on the curve.
    pub fn shared(&self, secret: &[u8], theirs: &[u8]) -> Option<Vec<u8>> {
        Some(multiply(secret, &Affine::<N>::decode(theirs)?).x.to_bytes())
    }
}

/// Multiplies `point` by the big-endian scalar `secret`, four bits at a time.
fn multiply<const N: usize>(secret: &[u8], point: &Affine<N>) -> Affine<N> {
    let b = Element::new(&Curve::B);
    let infinity = [Element::ZERO, Element::ONE, Element::ZERO];
    let point = [point.x, point.y, Element::ONE];
    let mut table = [infinity; 16];
    for index in 1..16 {
        table[index] = add(&table[index - 1], &point, &b);
    }

    let mut sum = infinity;
    for byte in secret {
        for digit in [byte >> 4, byte & 15] {
            for _ in 0..4 {
                sum = add(&sum, &sum, &b);
            }
            // Read every entry, so that memory accesses do not reveal the digit.
            let mut found = infinity;
            for (index, entry) in table.iter().enumerate() {
                let mask = Mask::new(index == usize::from(digit));
                for (found, coordinate) in found.iter_mut().zip(entry) {
                    *found = Element::select(mask, coordinate, found);
                }
            }
            sum = add(&sum, &found, &b);
        }
    }
    let inverse = sum[2].inverse();
    Affine { x: sum[0] * inverse, y: sum[1] * inverse }
}

/// Adds any two points, using algorithm 4 from Renes, Costello and Batina, "Complete addition
/// formulas for prime order elliptic curves". `b` is the curve's coefficient.
fn add<const N: usize>(first: &Point<N>, second: &Point<N>, b: &Element<N>) -> Point<N> {
    let [x1, y1, z1] = *first;
    let [x2, y2, z2] = *second;
    let xx = x1 * x2;
    let yy = y1 * y2;
    let zz = z1 * z2;
    let xy = (x1 + y1) * (x2 + y2) - xx - yy;
    let yz = (y1 + z1) * (y2 + z2) - yy - zz;
    let xz = (x1 + z1) * (x2 + z2) - xx - zz;
    let zz3 = zz.triple();
    let bzz = (xz - *b * zz).triple();
    let bxz = (*b * xz - zz3 - xx).triple();
    let low = yy - bzz;
    let high = yy + bzz;
    let rest = xx.triple() - zz3;
    [high * xy - yz * bxz, high * low + rest * bxz, low * yz + xy * rest]
}

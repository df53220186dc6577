//! ECDSA signature verification (FIPS 186-5, section 6.4.2). All inputs are public.
//!
//! Nearly all the work is computing `u1 * base + u2 * key`. The two multiplications share their
//! doublings, and their scalars are written with few non-zero digits, each of which costs an
//! addition.

use super::super::limbs::{self, Mask, Number, bit, is_less, number, reversed, small};
use super::super::modulus::Modulus;
use super::super::unroll::unroll;
use super::field::Element;
use super::jacobian::Point;
use super::{Affine, Curve, pair};

/// The width in bits of the digits that multiply the key. A width of `w` needs `2^(w - 2)`
/// multiples of the point, and then one addition for every `w + 1` bits.
const KEY_WIDTH: usize = 5;
/// The width for the base point, whose multiples are computed only once.
const BASE_WIDTH: usize = 7;

impl<const N: usize> Curve<N> {
    /// Verifies a signature of `digest`. The signature is `r` followed by `s`.
    pub fn verify(&self, key: &[u8], digest: &[u8], signature: &[u8]) -> bool {
        let (Some(key), Some([r, s])) = (Affine::decode(key), pair(signature, &Self::ORDER)) else {
            return false;
        };
        if r == [0; N] || s == [0; N] {
            return false;
        }
        let digest: Number<N> = number(&reversed(&digest[..digest.len().min(8 * N)]));
        let order = Modulus::new(&Self::ORDER);
        let inverse = invert_scalar(&s);
        let u1 = order.multiply(&digest, &inverse);
        let u2 = order.multiply(&r, &inverse);
        let sum = self.combine(&u1, &u2, &key);

        // The signature is valid if the sum's x-coordinate is `r` modulo the order. The prime is
        // slightly larger than the order, so there may be a second candidate.
        let (wrapped, carry) = limbs::add(&r, &Self::ORDER);
        sum.has_x(Element::new(&r))
            || !carry && is_less(&wrapped, &Self::PRIME) && sum.has_x(Element::new(&wrapped))
    }

    #[cfg(test)]
    /// Signs a digest with a fixed nonce, which is insecure and only for tests.
    pub fn sign(&self, secret: &[u8], digest: &[u8]) -> Vec<u8> {
        let nonce = vec![3; 8 * N];
        let point = self.public(&nonce);
        let [r, secret, nonce, digest]: [Number<N>; 4] =
            [&point[1..=8 * N], secret, &nonce, digest].map(|value| number(&reversed(value)));
        let order = Modulus::new(&Self::ORDER);
        let product = order.multiply(&r, &secret).try_into().expect("N limbs");
        let (sum, carry) = limbs::add(&digest, &product);
        let s = order.multiply(&[&sum[..], &[carry.into()]].concat(), &invert_scalar(&nonce));
        [reversed(&limbs::bytes(&r)), reversed(&limbs::bytes(&s))].concat()
    }

    /// Computes `u1 * base + u2 * key`.
    fn combine(&self, u1: &[u64], u2: &[u64], key: &Affine<N>) -> Point<N> {
        let base_multiples = self.base_multiples.get_or_init(|| {
            let mut multiples = odd_multiples(&Affine::base(), BASE_WIDTH);
            for point in &mut multiples {
                *point = point.normalize();
            }
            multiples
        });
        let terms = [
            (signed_digits(u1, BASE_WIDTH), base_multiples),
            (signed_digits(u2, KEY_WIDTH), &odd_multiples(key, KEY_WIDTH)),
        ];
        let mut sum = Point::INFINITY;
        for index in (0..64 * N + 1).rev() {
            sum = sum.double();
            for (digits, multiples) in &terms {
                let digit = digits[index];
                let multiple = &multiples[usize::from(digit.unsigned_abs() / 2)];
                if digit > 0 {
                    sum = sum.add(multiple);
                } else if digit < 0 {
                    sum = sum.add(&multiple.negate());
                }
            }
        }
        sum
    }
}

/// Returns 1, 3, 5… times `point`, up to the largest digit of `width` bits.
fn odd_multiples<const N: usize>(point: &Affine<N>, width: usize) -> Vec<Point<N>> {
    let mut multiples = vec![Point::new(point); 1 << (width - 2)];
    let double = multiples[0].double();
    for index in 1..multiples.len() {
        multiples[index] = double.add(&multiples[index - 1]);
    }
    multiples
}

/// Writes `scalar` in non-adjacent form (wNAF), as one digit for each power of two, lowest first.
///
/// A digit is either zero, or an odd number that fits in `width` signed bits and is followed by
/// `width - 1` zeros. There is one more digit than `scalar` has bits.
fn signed_digits(scalar: &[u64], width: usize) -> Vec<i8> {
    let mut digits = vec![0; 64 * scalar.len() + 1];
    let mut carry = false;
    let mut index = 0;
    while index < digits.len() {
        if bit(scalar, index) == carry {
            index += 1;
            continue;
        }
        // The lowest bit and the carry add up to 1.
        let mut digit = 1;
        for offset in 1..width - 1 {
            digit += i8::from(bit(scalar, index + offset)) << offset;
        }
        // The highest bit counts as negative, which the carry makes up for.
        carry = bit(scalar, index + width - 1);
        digits[index] = digit - (i8::from(carry) << (width - 1));
        index += width;
    }
    digits
}

/// Computes `1 / scalar` modulo the curve's order, with the binary extended Euclidean algorithm.
/// `scalar` must be neither zero nor a multiple of the order.
fn invert_scalar<const N: usize>(scalar: &Number<N>) -> Number<N> {
    // Modulo the order, `a` is always `a_factor * scalar`, and likewise for `b`, which is odd. Both
    // shrink until `a` is zero, and `b` is their greatest common divisor, 1.
    let mut a = *scalar;
    let mut a_factor = small(1);
    let mut b = Curve::ORDER;
    let mut b_factor = small(0);
    while a != [0; N] {
        if a[0] % 2 == 1 {
            if is_less(&a, &b) {
                (a, b) = (b, a);
                (a_factor, b_factor) = (b_factor, a_factor);
            }
            (a, _) = limbs::subtract(&a, &b);
            let (difference, borrow) = limbs::subtract(&a_factor, &b_factor);
            (a_factor, _) = add_order_if(borrow, &difference);
        }
        a = halve(&a, false);
        let (even, carry) = add_order_if(a_factor[0] % 2 == 1, &a_factor);
        a_factor = halve(&even, carry);
    }
    b_factor
}

/// Returns the sum and the carry.
#[inline(always)]
fn add_order_if<const N: usize>(condition: bool, number: &Number<N>) -> (Number<N>, bool) {
    limbs::add(number, &Mask::new(condition).select(&Curve::ORDER, &[0; N]))
}

/// Shifts `number` right by one bit, with `carry` as the new highest bit.
#[inline(always)]
fn halve<const N: usize>(number: &Number<N>, carry: bool) -> Number<N> {
    let mut half = limbs::shift_limb(number, carry.into());
    unroll!(for index in 0..N {
        half[index] = half[index] << 63 | number[index] >> 1;
    });
    half
}

#[cfg(test)]
mod tests {
    use super::super::super::tests::{Bitwise, extreme_number, noise};
    use super::super::{P256, P384};
    use super::*;

    fn big_endian(number: &[u64]) -> Vec<u8> {
        reversed(&limbs::bytes(number))
    }

    fn negative<const N: usize>(number: u64) -> Number<N> {
        limbs::subtract(&Curve::ORDER, &small(number)).0
    }

    /// Compares `u1 * base + u2 * key` with key agreement, which uses other formulas.
    fn check_sum<const N: usize>(curve: &Curve<N>, [secret, u1, u2]: [Number<N>; 3]) {
        let bitwise = Bitwise(&Curve::<N>::ORDER);
        let key = Affine::decode(&curve.public(&big_endian(&secret))).unwrap();
        let sum = curve.combine(&u1, &u2, &key);
        let product = bitwise.multiply(&bitwise.reduce(&secret), &u2);
        let scalar = bitwise.add(&bitwise.reduce(&u1), &product);
        let is_right = match Affine::decode(&curve.public(&big_endian(&scalar))) {
            Some(expected) => sum.has_x(expected.x),
            None => sum.is_infinity() && !sum.has_x(Element::ZERO),
        };
        assert!(is_right, "{secret:x?} {u1:x?} {u2:x?}");
    }

    fn check_sums<const N: usize>(curve: &Curve<N>) {
        for scalars in [
            [small(1), small(0), small(0)],
            [small(1), small(0), negative(1)],
            // An addition meets equal points.
            [small(1), small(5), small(5)],
            [small(256), small(256), small(1)],
            // The sum is the point at infinity.
            [negative(1), small(5), small(5)],
            [small(1), negative(7), small(7)],
            // The sum passes through the point at infinity.
            [negative(1), small(1 << 20 | 3), small(1 << 20)],
            // The last digit is a carry.
            [small(2), [u64::MAX; N], [u64::MAX; N]],
        ] {
            check_sum(curve, scalars);
        }
        for seed in 0..4 {
            let secret = number(&noise(8 * N, seed));
            check_sum(curve, [secret, extreme_number(100 + seed), extreme_number(200 + seed)]);
        }
    }

    #[test]
    fn sums_of_multiples_match_the_complete_formulas() {
        check_sums(&P256);
        check_sums(&P384);
    }

    fn check_inverses<const N: usize>() {
        let bitwise = Bitwise(&Curve::<N>::ORDER);
        let mut scalars = vec![small(1), small(2), negative(1), negative(2)];
        scalars.extend((0..100).map(extreme_number::<N>).filter(|scalar| *scalar != [0; N]));
        for scalar in scalars {
            let product = bitwise.multiply(&invert_scalar(&scalar), &scalar);
            assert_eq!(product, small::<N>(1), "{scalar:x?}");
        }
    }

    #[test]
    fn inverses_match_bitwise_arithmetic() {
        check_inverses::<4>();
        check_inverses::<6>();
    }

    /// The key is a point with the x-coordinate `x`. With a zero digest and `s` equal to `r`, the
    /// key is also the sum whose x-coordinate is compared with `r`.
    fn accepts<const N: usize>(curve: &Curve<N>, x: &Number<N>, r: &Number<N>) -> Option<bool> {
        let element = Element::new(x);
        let yy = element.square() * element - element.triple() + Element::new(&Curve::B);
        // If `yy` has a square root, it is `yy^((prime + 1) / 4)`.
        let (exponent, _) = limbs::add(&Curve::<N>::PRIME, &small(1));
        let mut y = Element::ONE;
        for index in (2..64 * N).rev() {
            y = if bit(&exponent, index) { y.square() * yy } else { y.square() };
        }
        let key = [vec![4], big_endian(x), y.to_bytes()].concat();
        (y.square() == yy).then(|| curve.verify(&key, &[0; 32], &big_endian(r).repeat(2)))
    }

    fn check_wrapping<const N: usize>(curve: &Curve<N>) {
        let sum = |a: &Number<N>, b: &Number<N>| limbs::add(a, b).0;
        let gap = limbs::subtract(&Curve::PRIME, &Curve::ORDER).0;
        let overflow = limbs::subtract(&[0; N], &Curve::ORDER).0;
        // Each case adds the same small number to `x` and `r`, until `x` is on the curve.
        for (case, x, r, expected) in [
            ("x is r", [0; N], [0; N], true),
            ("x is r + order", Curve::ORDER, [0; N], true),
            ("r is not reduced", Curve::ORDER, Curve::ORDER, false),
            ("x is not reduced", Curve::PRIME, [0; N], false),
            ("x is r + order - prime", [0; N], gap, false),
            ("r + order overflows to x", [0; N], overflow, false),
        ] {
            let mut offsets = (1..20).map(small);
            let found =
                offsets.find_map(|offset| accepts(curve, &sum(&x, &offset), &sum(&r, &offset)));
            assert_eq!(found, Some(expected), "{case}");
        }
    }

    #[test]
    fn the_x_coordinate_is_compared_modulo_the_order() {
        check_wrapping(&P256);
        check_wrapping(&P384);
    }

    #[test]
    fn a_signature_holds_only_for_its_digest() {
        let key = P256.public(&[7; 32]);
        let signature = P256.sign(&[7; 32], &[0xff; 32]);
        assert!(P256.verify(&key, &[0xff; 32], &signature));
        assert!(!P256.verify(&key, &[0xfe; 32], &signature));
    }
}

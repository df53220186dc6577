//! Constant-time arithmetic modulo the primes of P-256 and P-384.
//!
//! Elements are in Montgomery form, which represents `x` as `x * R` with `R = 2^(64 * N)`. The
//! primes are constants with simple limbs, so the compiler removes much of the reduction.

use super::super::limbs::{self, Mask, Number, Wide, bit, small};
use super::super::unroll::unroll;
use super::{Curve, parameter};
use std::ops::{Add, Mul, Sub};

/// An element of the field, always less than the prime. Comparison is not constant-time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Element<const N: usize>(Number<N>);

impl<const N: usize> Element<N> {
    pub const ZERO: Self = Element(small(0));
    /// `R` modulo the prime.
    pub const ONE: Self = Element(parameter(
        "00000000fffffffeffffffffffffffffffffffff000000000000000000000001",
        "000000000000000000000000000000000000000000000000000000000000000100000000ffffffffffffffff00000001",
    ));
    /// `R * R` modulo the prime. Multiplying a number by this converts it to Montgomery form.
    const R_SQUARED: Self = Element(parameter(
        "00000004fffffffdfffffffffffffffefffffffbffffffff0000000000000003",
        "000000000000000000000000000000010000000200000000fffffffe000000000000000200000000fffffffe00000001",
    ));
    /// `-1 / prime` modulo 2^64.
    const NEGATED_INVERSE: u64 = if N == 4 { 1 } else { 0x1_0000_0001 };

    pub fn new(number: &Number<N>) -> Self {
        Element(*number) * Self::R_SQUARED
    }

    /// Serializes the element as big-endian bytes.
    pub fn to_bytes(self) -> Vec<u8> {
        limbs::reversed(&limbs::bytes(&(self * Element(small(1))).0))
    }

    /// Returns `a` if the mask's condition holds, and `b` otherwise.
    pub fn select(mask: Mask, a: &Self, b: &Self) -> Self {
        Element(mask.select(&a.0, &b.0))
    }

    pub fn double(&self) -> Self {
        self.sum(self)
    }

    pub fn triple(&self) -> Self {
        self.double().sum(self)
    }

    #[inline(never)]
    pub fn square(&self) -> Self {
        Self::reduce(&limbs::square(&self.0))
    }

    /// Computes `1 / self` as `self^(prime - 2)`. Zero maps to zero.
    pub fn inverse(&self) -> Self {
        let mut exponent = Curve::<N>::PRIME;
        exponent[0] -= 2;
        let mut power = Self::ONE;
        for index in (0..64 * N).rev() {
            power = power.square();
            if bit(&exponent, index) {
                power = power * *self;
            }
        }
        power
    }

    #[inline(never)]
    fn product(&self, other: &Self) -> Self {
        Self::reduce(&limbs::multiply(&self.0, &other.0))
    }

    fn sum(&self, other: &Self) -> Self {
        Self::reduce_sum(&self.0, &other.0)
    }

    fn difference(&self, other: &Self) -> Self {
        let (difference, borrow) = limbs::subtract(&self.0, &other.0);
        Self::add_prime_if(borrow, &difference)
    }

    /// Divides a product by `R`, modulo the prime.
    ///
    /// Each step adds the multiple of the prime that makes the lowest limb zero, and drops it.
    #[inline(always)]
    fn reduce([low, high]: &Wide<N>) -> Self {
        let mut low = *low;
        unroll!(for _step in 0..N {
            let factor = low[0].wrapping_mul(Self::NEGATED_INVERSE);
            let (sum, top) = limbs::add_multiple(&low, &Curve::PRIME, factor);
            low = limbs::shift_limb(&sum, top);
        });
        Self::reduce_sum(&low, high)
    }

    /// Reduces `a + b`, which must be less than twice the prime.
    #[inline(always)]
    fn reduce_sum(a: &Number<N>, b: &Number<N>) -> Self {
        let (sum, carry) = limbs::add(a, b);
        let (difference, borrow) = limbs::subtract_constant(&sum, &Curve::PRIME);
        Self::add_prime_if(borrow ^ carry, &difference)
    }

    #[inline(always)]
    fn add_prime_if(condition: bool, number: &Number<N>) -> Self {
        let addend = Mask::new(condition).select(&Curve::PRIME, &[0; N]);
        Element(limbs::add(number, &addend).0)
    }
}

impl<const N: usize> Add for Element<N> {
    type Output = Self;

    #[inline(always)]
    fn add(self, other: Self) -> Self {
        self.sum(&other)
    }
}

impl<const N: usize> Sub for Element<N> {
    type Output = Self;

    #[inline(always)]
    fn sub(self, other: Self) -> Self {
        self.difference(&other)
    }
}

impl<const N: usize> Mul for Element<N> {
    type Output = Self;

    #[inline(always)]
    fn mul(self, other: Self) -> Self {
        self.product(&other)
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::tests::{Bitwise, extreme_number};
    use super::*;

    /// The operands are taken as Montgomery forms, so that the arithmetic sees their limbs.
    fn check<const N: usize>(a: Element<N>, b: Element<N>) {
        let case = format!("{:x?} {:x?}", a.0, b.0);
        let bitwise = Bitwise(&Curve::<N>::PRIME);
        let radix = [&[0; N][..], &[1]].concat();
        assert_eq!((a + b).0[..], bitwise.add(&a.0, &b.0), "{case}");
        assert_eq!(bitwise.add(&(a - b).0, &b.0), a.0, "{case}");
        assert_eq!(Element::new(&a.0).0[..], bitwise.multiply(&a.0, &radix), "{case}");
        let product = bitwise.multiply(&a.0, &b.0);
        assert_eq!(bitwise.multiply(&(a * b).0, &radix), product, "{case}");
        assert!(a.square() == a * a && a * Element::ONE == a, "{case}");
        for result in [a - b, a * b] {
            assert!(limbs::is_less(&result.0, &Curve::PRIME), "{case}");
        }
    }

    fn check_field<const N: usize>() {
        let mut largest = Curve::<N>::PRIME;
        largest[0] -= 1;
        let boundaries = [Element::ZERO, Element(small(1)), Element::ONE, Element(largest)];
        for a in boundaries {
            for b in boundaries {
                check(a, b);
            }
            assert!(a == Element::ZERO || a * a.inverse() == Element::ONE);
        }
        for seed in 0..300 {
            let [a, b] = [seed, 1000 + seed].map(|seed| {
                let reduced = Bitwise(&Curve::<N>::PRIME).reduce(&extreme_number::<N>(seed));
                Element::<N>(reduced.try_into().unwrap())
            });
            check(a, b);
        }
    }

    #[test]
    fn operations_match_bitwise_arithmetic() {
        check_field::<4>();
        check_field::<6>();
    }
}

//! Arithmetic modulo a number of any length, for RSA and for the scalars in signatures.
//!
//! Products are reduced by long division, which needs almost no setup for a new modulus. It does
//! not run in constant time, so it must be used only for public data.
//!
//! Numbers are slices of 64-bit limbs, least significant first. Results are as long as the modulus.

use super::limbs::bit;
use super::unroll::unroll;

pub struct Modulus {
    /// The modulus, shifted left until its highest bit is set, as long division requires.
    divisor: Vec<u64>,
    shift: u32,
    /// The two's complement of `divisor`. Adding its multiples subtracts those of `divisor`.
    negated: Vec<u64>,
}

impl Modulus {
    /// `modulus` must have at least two limbs, of which the highest is not zero.
    pub fn new(modulus: &[u64]) -> Modulus {
        let shift = modulus[modulus.len() - 1].leading_zeros();
        let mut divisor = vec![0; modulus.len()];
        add_multiple(&mut divisor, modulus, 1 << shift);
        let mut negated = vec![0; modulus.len()];
        let mut borrow = false;
        for (negated, limb) in negated.iter_mut().zip(&divisor) {
            (*negated, borrow) = 0u64.borrowing_sub(*limb, borrow);
        }
        Modulus { divisor, shift, negated }
    }

    pub fn multiply(&self, a: &[u64], b: &[u64]) -> Vec<u64> {
        let mut product = vec![0; a.len() + b.len()];
        for (row, factor) in b.iter().enumerate() {
            product[row + a.len()] = add_multiple(&mut product[row..], a, *factor);
        }
        self.reduce(&product)
    }

    /// Raises `base` to an exponent of at least 2.
    pub fn power(&self, base: &[u64], exponent: u64) -> Vec<u64> {
        let mut power = base.to_vec();
        for index in (0..exponent.ilog2()).rev() {
            power = self.reduce(&square(&power));
            if bit(&[exponent], index as usize) {
                power = self.multiply(&power, base);
            }
        }
        power
    }

    /// Computes the remainder of `number`, which must be at least as long as the modulus. This is
    /// algorithm D in Knuth, "The Art of Computer Programming", section 4.3.1.
    pub fn reduce(&self, number: &[u64]) -> Vec<u64> {
        let len = self.divisor.len();
        let mut rest = vec![0; number.len() + 1];
        rest[number.len()] = add_multiple(&mut rest, number, 1 << self.shift);
        for start in (0..rest.len() - len).rev() {
            let window = &mut rest[start..=start + len];
            let quotient = self.estimate_quotient(window);
            let carry = add_multiple(window, &self.negated, quotient);
            // The subtraction leaves zero in the highest limb, unless the estimate was too large.
            if window[len].wrapping_add(carry) != quotient {
                add_multiple(window, &self.divisor, 1);
            }
            window[len] = 0;
        }
        for index in 0..len {
            rest[index] = (join(rest[index + 1], rest[index]) >> self.shift) as u64;
        }
        rest.truncate(len);
        rest
    }

    /// Estimates `window / divisor`, which must fit in one limb, from the highest limbs of both.
    /// The result is exact or, rarely, too large by one.
    fn estimate_quotient(&self, window: &[u64]) -> u64 {
        let len = self.divisor.len();
        let first = u128::from(self.divisor[len - 1]);
        let second = u128::from(self.divisor[len - 2]);
        let top = join(window[len], window[len - 1]);
        let mut quotient = (top / first).min(u64::MAX.into()) as u64;
        while let Ok(rest) = u64::try_from(top - u128::from(quotient) * first)
            && u128::from(quotient) * second > join(rest, window[len - 2])
        {
            quotient -= 1;
        }
        quotient
    }
}

fn join(high: u64, low: u64) -> u128 {
    u128::from(high) << 64 | u128::from(low)
}

/// Computes `a * a`. Each product of two different limbs is computed only once, and then doubled.
fn square(a: &[u64]) -> Vec<u64> {
    let mut mixed = vec![0; 2 * a.len()];
    let mut square = vec![0; 2 * a.len()];
    for (row, limb) in a.iter().enumerate() {
        mixed[row + a.len()] = add_multiple(&mut mixed[2 * row + 1..], &a[row + 1..], *limb);
        (square[2 * row], square[2 * row + 1]) = limb.carrying_mul(*limb, 0);
    }
    add_multiple(&mut square, &mixed, 2);
    square
}

/// Adds `a * factor` to the first `a.len()` limbs of `sum`, and returns the carry. RSA spends
/// nearly all its time here.
fn add_multiple(sum: &mut [u64], a: &[u64], factor: u64) -> u64 {
    let (sum_chunks, sum_rest) = sum[..a.len()].as_chunks_mut::<4>();
    let (chunks, rest) = a.as_chunks::<4>();
    let mut carry = 0;
    for chunk in 0..chunks.len() {
        unroll!(for index in 0..4 {
            let limb = &mut sum_chunks[chunk][index];
            (*limb, carry) = chunks[chunk][index].carrying_mul_add(factor, *limb, carry);
        });
    }
    for index in 0..rest.len() {
        (sum_rest[index], carry) = rest[index].carrying_mul_add(factor, sum_rest[index], carry);
    }
    carry
}

#[cfg(test)]
mod tests {
    use super::super::tests::{Bitwise, extreme_limbs};
    use super::*;

    fn modulus(len: usize, seed: u32) -> Vec<u64> {
        let mut modulus = extreme_limbs(len, seed);
        modulus[len - 1] = modulus[len - 1].max(1);
        modulus
    }

    /// Extreme limbs often make the estimated quotient too large, which random ones never do.
    #[test]
    fn remainders_match_bitwise_arithmetic() {
        for seed in 0..1000 {
            let len = 2 + seed as usize % 5;
            let modulus = modulus(len, seed);
            let number = extreme_limbs(len + seed as usize % 7, 5000 + seed);
            let expected = Bitwise(&modulus).reduce(&number);
            assert_eq!(Modulus::new(&modulus).reduce(&number), expected, "{seed}");
            assert_eq!(Modulus::new(&modulus).reduce(&modulus), vec![0; len], "{seed}");
        }
    }

    #[test]
    fn powers_match_bitwise_arithmetic() {
        for (seed, len) in (0..).zip([2, 3, 4, 5, 6, 7, 16, 17, 33, 48, 64]) {
            let modulus = modulus(len, seed);
            let bitwise = Bitwise(&modulus);
            let base = bitwise.reduce(&extreme_limbs(len, 100 + seed));
            let mut expected = base.clone();
            for exponent in 2..8 {
                expected = bitwise.multiply(&expected, &base);
                let power = Modulus::new(&modulus).power(&base, exponent);
                assert_eq!(power, expected, "{len} limbs, exponent {exponent}");
            }
        }
    }
}

//! Constant-time arithmetic modulo the prime 2^255 - 19.
//!
//! Results are reduced only until they fit in 256 bits. That is cheap, because whatever overflows
//! can be multiplied by 38, which is 2^256 modulo the prime, and added back.

use super::super::limbs::{self, Mask, Number, Wide, small};
use std::ops::{Add, Mul, Sub};

const PRIME: Number<4> = [u64::MAX - 18, u64::MAX, u64::MAX, u64::MAX >> 1];
/// 2^256 modulo the prime.
const OVERFLOW: u64 = 38;

/// An element of the field. Every 256-bit number is valid, so each element has several forms.
#[derive(Clone, Copy)]
pub struct Element(pub Number<4>);

impl Element {
    pub const ZERO: Element = Element(small(0));
    pub const ONE: Element = Element(small(1));

    /// Parses a little-endian number, ignoring its highest bit.
    pub fn from_bytes(bytes: &[u8; 32]) -> Element {
        let mut number = limbs::number(bytes);
        number[3] &= u64::MAX >> 1;
        Element(number)
    }

    /// Serializes the element's canonical form, which is less than the prime.
    pub fn to_bytes(self) -> [u8; 32] {
        let mut number = self.0;
        // 2^256 is slightly more than twice the prime.
        for _ in 0..2 {
            let (difference, borrow) = limbs::subtract_constant(&number, &PRIME);
            number = Mask::new(borrow).select(&number, &difference);
        }
        limbs::bytes(&number).try_into().expect("32 bytes")
    }

    /// Returns `a` if the mask's condition holds, and `b` otherwise.
    #[inline(always)]
    pub fn select(mask: Mask, a: &Element, b: &Element) -> Element {
        Element(mask.select(&a.0, &b.0))
    }

    #[inline(never)]
    pub fn square(&self) -> Element {
        reduce(&limbs::square(&self.0))
    }

    #[inline(never)]
    fn product(&self, other: &Element) -> Element {
        reduce(&limbs::multiply(&self.0, &other.0))
    }

    /// Computes `self + other * factor`.
    pub fn add_multiple(&self, other: &Element, factor: u32) -> Element {
        let (sum, top) = limbs::add_multiple(&self.0, &other.0, factor.into());
        fold(&sum, top)
    }

    fn sum(&self, other: &Element) -> Element {
        let (sum, carry) = add(&self.0, &other.0);
        fold(&sum, carry)
    }

    fn difference(&self, other: &Element) -> Element {
        let (difference, borrow) = limbs::subtract(&self.0, &other.0);
        let (mut difference, borrow) = limbs::subtract(&difference, &small(excess(borrow)));
        // After a second borrow, the number is just below 2^256, so there can be no third.
        difference[0] -= excess(borrow);
        Element(difference)
    }

    /// Computes `1 / self` as `self^(prime - 2)`. Zero maps to zero.
    pub fn inverse(&self) -> Element {
        self.power_p58().square_times(3) * self.square() * *self
    }

    /// Computes `self^((prime - 5) / 8)`, from which inverses and square roots follow.
    pub fn power_p58(&self) -> Element {
        // The exponent is 250 ones, followed by 01. The exponent of `power` is `ones` ones, and
        // each step doubles their number, and may add another.
        let mut power = *self;
        let mut ones = 1;
        for target in [3, 7, 15, 31, 62, 125, 250] {
            power = power.square_times(ones) * power;
            if target > 2 * ones {
                power = power.square() * *self;
            }
            ones = target;
        }
        power.square_times(2) * *self
    }

    fn square_times(&self, count: u8) -> Element {
        (0..count).fold(*self, |power, _| power.square())
    }
}

/// Returns `a + b` and the carry. Here, [`limbs::add`] would compile to branches on RISC-V.
#[inline(always)]
fn add(a: &Number<4>, b: &Number<4>) -> (Number<4>, u64) {
    limbs::add_multiple(a, b, 1)
}

/// Returns what a borrow has added to a difference, modulo the prime.
#[inline(always)]
fn excess(borrow: bool) -> u64 {
    // Multiplying by the borrow would compile to a branch on 32-bit x86.
    Mask::new(borrow).select(&[OVERFLOW], &[0])[0]
}

#[inline(always)]
fn reduce([low, high]: &Wide<4>) -> Element {
    let (sum, top) = limbs::add_multiple(low, high, OVERFLOW);
    fold(&sum, top)
}

/// Reduces `number + top * 2^256`, where `top` has at most 32 bits.
#[inline(always)]
fn fold(number: &Number<4>, top: u64) -> Element {
    let [a, b, c, d] = *number;
    // Folding bit 255 as well leaves space for the carry.
    let folded = (top << 1 | d >> 63) * (OVERFLOW / 2);
    Element(add(&[a, b, c, d & u64::MAX >> 1], &small(folded)).0)
}

impl Add for Element {
    type Output = Element;

    #[inline(always)]
    fn add(self, other: Element) -> Element {
        self.sum(&other)
    }
}

impl Sub for Element {
    type Output = Element;

    #[inline(always)]
    fn sub(self, other: Element) -> Element {
        self.difference(&other)
    }
}

impl Mul for Element {
    type Output = Element;

    #[inline(always)]
    fn mul(self, other: Element) -> Element {
        self.product(&other)
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::tests::{Bitwise, extreme_number};
    use super::*;

    const BITWISE: Bitwise<'static> = Bitwise(&PRIME);

    fn canonical(element: Element) -> Vec<u64> {
        limbs::number::<4>(&element.to_bytes()).to_vec()
    }

    /// Returns the numbers next to 0, the prime, twice the prime and 2^256.
    fn boundaries() -> Vec<Element> {
        let mut elements = vec![Element::ZERO, Element::ONE];
        for top in [u64::MAX >> 1, u64::MAX] {
            for distance in [0, 17, 18, 19, 36, 37, 38] {
                elements.push(Element([u64::MAX - distance, u64::MAX, u64::MAX, top]));
            }
        }
        elements
    }

    fn check(a: Element, b: Element) {
        let case = format!("{:x?} {:x?}", a.0, b.0);
        let x = BITWISE.reduce(&a.0);
        let y = BITWISE.reduce(&b.0);
        assert_eq!(canonical(a), x, "{case}");
        assert_eq!(canonical(a + b), BITWISE.add(&x, &y), "{case}");
        assert_eq!(BITWISE.add(&canonical(a - b), &y), x, "{case}");
        assert_eq!(canonical(a * b), BITWISE.multiply(&x, &y), "{case}");
        assert_eq!(canonical(a.square()), BITWISE.multiply(&x, &x), "{case}");
        let multiple = BITWISE.multiply(&y, &[u32::MAX.into()]);
        assert_eq!(canonical(a.add_multiple(&b, u32::MAX)), BITWISE.add(&x, &multiple), "{case}");
    }

    #[test]
    fn operations_match_bitwise_arithmetic() {
        for a in boundaries() {
            for b in boundaries() {
                check(a, b);
            }
        }
        for seed in 0..500 {
            check(Element(extreme_number(seed)), Element(extreme_number(1000 + seed)));
        }
    }

    #[test]
    fn everything_but_zero_has_an_inverse() {
        for a in boundaries() {
            if canonical(a) == [0; 4] {
                assert_eq!(canonical(a.inverse()), [0; 4]);
            } else {
                assert_eq!(canonical(a * a.inverse()), [1, 0, 0, 0], "{:x?}", a.0);
            }
        }
    }
}

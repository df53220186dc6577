//! Constant-time arithmetic on unsigned integers of a few 64-bit limbs, on which the fields of
//! the elliptic curves are built.
//!
//! These functions are fast only if the limbs stay in registers. They are therefore always inlined
//! and unrolled, which size-optimised builds would not do by themselves.

use super::unroll::unroll;
use std::hint::black_box;

/// A number as 64-bit limbs, least significant first.
pub type Number<const N: usize> = [u64; N];

/// A number of twice the length, as its low and its high half.
pub type Wide<const N: usize> = [Number<N>; 2];

/// Returns `a + b` and the carry.
#[inline(always)]
pub fn add<const N: usize>(a: &Number<N>, b: &Number<N>) -> (Number<N>, bool) {
    add_with_carry(a, b, false)
}

#[inline(always)]
fn add_with_carry<const N: usize>(
    a: &Number<N>,
    b: &Number<N>,
    mut carry: bool,
) -> (Number<N>, bool) {
    let mut sum = [0; N];
    unroll!(for index in 0..N {
        (sum[index], carry) = a[index].carrying_add(b[index], carry);
    });
    (sum, carry)
}

/// Returns `a - b` and the borrow.
#[inline(always)]
pub fn subtract<const N: usize>(a: &Number<N>, b: &Number<N>) -> (Number<N>, bool) {
    let mut difference = [0; N];
    let mut borrow = false;
    unroll!(for index in 0..N {
        (difference[index], borrow) = a[index].borrowing_sub(b[index], borrow);
    });
    (difference, borrow)
}

/// Like [`subtract`], but compiles to half as many instructions if `b` is a constant.
#[inline(always)]
pub fn subtract_constant<const N: usize>(a: &Number<N>, b: &Number<N>) -> (Number<N>, bool) {
    let mut difference = [0; N];
    let mut carry = 1;
    unroll!(for index in 0..N {
        let sum = u128::from(a[index]) + u128::from(!b[index]) + carry;
        difference[index] = sum as u64;
        carry = sum >> 64;
    });
    (difference, carry == 0)
}

pub fn is_less<const N: usize>(a: &Number<N>, b: &Number<N>) -> bool {
    subtract(a, b).1
}

/// Returns `a + b * factor`, and the limb above it.
#[inline(always)]
pub fn add_multiple<const N: usize>(a: &Number<N>, b: &Number<N>, factor: u64) -> (Number<N>, u64) {
    let mut sum = [0; N];
    let mut carry = 0;
    unroll!(for index in 0..N {
        (sum[index], carry) = b[index].carrying_mul_add(factor, a[index], carry);
    });
    (sum, carry)
}

/// Drops the lowest limb, and appends `top` as the highest.
#[inline(always)]
pub fn shift_limb<const N: usize>(a: &Number<N>, top: u64) -> Number<N> {
    let mut shifted = [0; N];
    unroll!(for index in 0..N {
        shifted[index] = if index + 1 < N { a[index + 1] } else { top };
    });
    shifted
}

#[inline(always)]
pub fn multiply<const N: usize>(a: &Number<N>, b: &Number<N>) -> Wide<N> {
    let mut low = [0; N];
    let mut high = [0; N];
    unroll!(for row in 0..N {
        let (sum, top) = add_multiple(&high, a, b[row]);
        low[row] = sum[0];
        high = shift_limb(&sum, top);
    });
    [low, high]
}

/// Computes `a * a`. Each product of two different limbs is computed only once, and then doubled.
#[inline(always)]
pub fn square<const N: usize>(a: &Number<N>) -> Wide<N> {
    // Size-optimised builds would fill `[[0; N]; 2]` with a loop, and keep it in memory.
    let mut mixed = [[0; N], [0; N]];
    let limbs = mixed.as_flattened_mut();
    let mut diagonal = [[0; N], [0; N]];
    let squares = diagonal.as_flattened_mut();
    unroll!(for row in 0..N {
        let mut carry = 0;
        unroll!(for column in 0..N {
            if column > row {
                let limb = &mut limbs[row + column];
                (*limb, carry) = a[column].carrying_mul_add(a[row], *limb, carry);
            }
        });
        limbs[row + N] = carry;
        (squares[2 * row], squares[2 * row + 1]) = a[row].carrying_mul(a[row], 0);
    });
    add_wide(&add_wide(&mixed, &mixed), &diagonal)
}

/// Computes `a + b`, which must not overflow.
#[inline(always)]
fn add_wide<const N: usize>(a: &Wide<N>, b: &Wide<N>) -> Wide<N> {
    let (low, carry) = add(&a[0], &b[0]);
    let (high, _) = add_with_carry(&a[1], &b[1], carry);
    [low, high]
}

/// A secret condition, as a word of all ones or all zeros.
#[derive(Clone, Copy)]
pub struct Mask(u64);

impl Mask {
    #[inline(always)]
    pub fn new(condition: bool) -> Mask {
        // If the optimiser knew that there are only two values, it could branch on them.
        Mask(black_box(u64::from(condition).wrapping_neg()))
    }

    /// Returns `a` if the condition holds, and `b` otherwise.
    #[inline(always)]
    pub fn select<const N: usize>(self, a: &Number<N>, b: &Number<N>) -> Number<N> {
        let mut selected = [0; N];
        unroll!(for index in 0..N {
            selected[index] = b[index] ^ (a[index] ^ b[index]) & self.0;
        });
        selected
    }
}

#[inline(always)]
pub const fn small<const N: usize>(number: u64) -> Number<N> {
    let mut limbs = [0; N];
    limbs[0] = number;
    limbs
}

/// Returns the bit at `index`, or `false` if that is beyond the last limb.
#[inline(always)]
pub fn bit(number: &[u64], index: usize) -> bool {
    index / 64 < number.len() && number[index / 64] >> (index % 64) & 1 == 1
}

/// Parses exactly `16 * N` hexadecimal digits.
pub const fn hex<const N: usize>(digits: &str) -> Number<N> {
    let digits = digits.as_bytes();
    let mut limbs = [0; N];
    let mut index = 0;
    while index < 16 * N {
        let digit = (digits[index] as char).to_digit(16).expect("a hex digit");
        limbs[N - 1 - index / 16] = limbs[N - 1 - index / 16] << 4 | digit as u64;
        index += 1;
    }
    limbs
}

/// Parses a little-endian number of at most `8 * N` bytes.
pub fn number<const N: usize>(bytes: &[u8]) -> Number<N> {
    let mut limbs = [0; N];
    fill(&mut limbs, bytes);
    limbs
}

/// Fills `limbs` from little-endian bytes.
pub fn fill(limbs: &mut [u64], bytes: &[u8]) {
    for (limb, bytes) in limbs.iter_mut().zip(bytes.chunks(8)) {
        *limb = bytes.iter().rfold(0, |limb, byte| limb << 8 | u64::from(*byte));
    }
}

/// Serializes a number as little-endian bytes.
pub fn bytes(number: &[u64]) -> Vec<u8> {
    number.iter().flat_map(|limb| limb.to_le_bytes()).collect()
}

/// Reverses the byte order. Most keys and signatures are encoded big-endian.
pub fn reversed(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().rev().copied().collect()
}

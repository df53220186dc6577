//! Scalar multiplication for any curve that has a complete addition formula.
//!
//! No branch or index depends on the scalar, which is secret during key agreement.

use super::field::{Number, select};

/// A point in projective coordinates X, Y and Z, each in Montgomery form. Its affine coordinates
/// are (X / Z, Y / Z).
pub type Point<const N: usize> = [Number<N>; 3];

/// Computes `a * P + b * Q` with a fixed window (Shamir's trick).
///
/// `digits` starts with the most significant digit. Bits 2 and 3 of each digit come from `a`, and
/// bits 0 and 1 from `b`. For each digit, the accumulator is doubled `doublings` times and the
/// matching combination of the two points is added. `zero` is the identity element.
pub fn double_scalar_multiply<const N: usize>(
    points: [Point<N>; 2],
    digits: &[u8],
    doublings: usize,
    zero: Point<N>,
    add: impl Fn(Point<N>, Point<N>) -> Point<N>,
) -> Point<N> {
    // `table[4 * i + j]` is `i * P + j * Q`.
    let mut table = [zero; 16];
    for index in 1..16 {
        table[index] = if index % 4 == 0 {
            add(table[index - 4], points[0])
        } else {
            add(table[index - 1], points[1])
        };
    }

    let mut result = zero;
    for &digit in digits {
        for _ in 0..doublings {
            result = add(result, result);
        }
        // Read every entry, so that the memory access pattern does not reveal the digit.
        let mut selected = result;
        for (index, entry) in (0u8..).zip(table) {
            // All ones if `index == digit`, otherwise zero.
            let mask = (u64::from(index ^ digit).wrapping_sub(1) >> 63).wrapping_neg();
            selected = std::array::from_fn(|axis| select(mask, entry[axis], selected[axis]));
        }
        result = add(result, selected);
    }
    result
}

/// Interleaves two scalars into digits for [`double_scalar_multiply`]. Each digit holds two bits of
/// each scalar, so pass 2 as that function's `doublings`.
pub fn digits<const N: usize>(numbers: [Number<N>; 2]) -> Vec<u8> {
    let bit_pairs =
        |index: usize| numbers.map(|number| (number[index / 32] >> (index % 32 * 2) & 3) as u8);
    (0..32 * N).rev().map(bit_pairs).map(|[first, second]| first << 2 | second).collect()
}

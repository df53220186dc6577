//! Constant-time modular arithmetic for the elliptic curves, Poly1305 and RSA.
//!
//! A number consists of `N` 64-bit limbs. Multiplication uses Montgomery form, which represents `x`
//! as `x * R` with `R = 2^(64 * N)`. Only [`PrimeField::inverse`] needs a prime modulus, so RSA can
//! use the other operations with its composite one.
//!
//! The limb helpers are always inlined, because multiplication is otherwise twice as slow in
//! size-optimised builds.

/// A number as 64-bit limbs, least significant first.
pub type Number<const N: usize> = [u64; N];

pub struct PrimeField<const N: usize> {
    prime: Number<N>,
    /// `-1 / prime` modulo 2^64.
    inverse: u64,
    /// The number 1 in Montgomery form, which is the Montgomery radix `R` modulo the prime.
    pub one: Number<N>,
    /// `R * R` modulo the prime, where `R` is the Montgomery radix. Multiplying a number by this
    /// value converts it to Montgomery form.
    square: Number<N>,
}

impl<const N: usize> PrimeField<N> {
    /// Precomputes the Montgomery constants for a modulus, which must be odd.
    pub const fn new(prime: Number<N>) -> PrimeField<N> {
        // Compute the inverse of the prime modulo 2^64 by Newton's iteration. Each step doubles the
        // number of correct bits.
        let mut inverse = 1u64;
        let mut bits = 1;
        while bits < 64 {
            inverse = inverse.wrapping_mul(2u64.wrapping_sub(prime[0].wrapping_mul(inverse)));
            bits *= 2;
        }
        let inverse = inverse.wrapping_neg();
        let mut field = PrimeField { prime, inverse, one: small(0), square: small(0) };
        // Compute R * R modulo the prime, where R = 2^(64 * N):
        //
        // 1. Start with the highest power of two below the prime.
        // 2. Double it until it reaches 2^N * R, which is 2^N in Montgomery form. Save R on the
        //    way.
        // 3. Square it six times to get 2^(64 * N) = R in Montgomery form, which is R * R.
        let mut power = small(0);
        let mut count = bit_len(&prime) - 1;
        power[count / 64] = 1 << (count % 64);
        while count < 65 * N + 6 {
            let is_doubling = count < 65 * N;
            power = if is_doubling { field.sum(power, power) } else { field.product(power, power) };
            count += 1;
            if count == 64 * N {
                field.one = power;
            }
        }
        field.square = power;
        field
    }

    /// Computes the Montgomery product `a * b / R`. `a` need not be reduced.
    ///
    /// For each limb of `b`, this adds the multiple of the prime that makes the lowest limb zero,
    /// and then shifts that limb out.
    pub const fn product(&self, a: Number<N>, b: Number<N>) -> Number<N> {
        let mut limbs = [0; N];
        let mut top = 0;
        let mut row = 0;
        while row < N {
            let first = multiply_add(limbs[0], a[0], b[row], 0);
            let factor = (first as u64).wrapping_mul(self.inverse);
            let mut carries = (first, multiply_add(first as u64, self.prime[0], factor, 0));
            let mut index = 1;
            while index < N {
                let sum = multiply_add(limbs[index], a[index], b[row], carries.0);
                carries = (sum, multiply_add(sum as u64, self.prime[index], factor, carries.1));
                limbs[index - 1] = carries.1 as u64;
                index += 1;
            }
            let high = top as u128 + (carries.0 >> 64) + (carries.1 >> 64);
            limbs[N - 1] = high as u64;
            top = (high >> 64) as u64;
            row += 1;
        }
        self.reduced(limbs, top)
    }

    pub const fn sum(&self, a: Number<N>, b: Number<N>) -> Number<N> {
        let (limbs, top) = add_limbs(a, b);
        self.reduced(limbs, top)
    }

    pub fn difference(&self, a: Number<N>, b: Number<N>) -> Number<N> {
        let (limbs, borrow) = subtract_limbs(a, b);
        add_limbs(limbs, self.prime.map(|limb| limb & borrow)).0
    }

    /// Converts a number to Montgomery form.
    pub const fn to_montgomery(&self, a: Number<N>) -> Number<N> {
        self.product(a, self.square)
    }

    /// Converts a number out of Montgomery form.
    pub fn to_standard(&self, a: Number<N>) -> Number<N> {
        self.product(a, small(1))
    }

    /// Computes `1 / a` as `a^(prime - 2)`. The input and the result are in Montgomery form.
    pub fn inverse(&self, a: Number<N>) -> Number<N> {
        self.power(a, &subtract_limbs(self.prime, small(2)).0)
    }

    /// Raises `a` to a public exponent. `a` and the result are in Montgomery form.
    pub fn power(&self, a: Number<N>, exponent: &[u64]) -> Number<N> {
        let mut power = self.one;
        for index in (0..bit_len(exponent)).rev() {
            power = self.product(power, power);
            if exponent[index / 64] >> (index % 64) & 1 == 1 {
                power = self.product(power, a);
            }
        }
        power
    }

    /// Returns whether a number is less than the prime.
    pub fn is_reduced(&self, limbs: Number<N>) -> bool {
        subtract_limbs(limbs, self.prime).1 != 0
    }

    /// Subtracts the prime from a number once, unless the number is already less than the prime.
    /// The number consists of `limbs` and the carry limb `top`.
    const fn reduced(&self, limbs: Number<N>, top: u64) -> Number<N> {
        let (difference, borrow) = subtract_limbs(limbs, self.prime);
        select(borrow.wrapping_add(top), limbs, difference)
    }
}

/// Computes `a + b * factor + carry`, where `carry` is the high half of `previous`.
#[inline(always)]
const fn multiply_add(a: u64, b: u64, factor: u64, previous: u128) -> u128 {
    a as u128 + b as u128 * factor as u128 + (previous >> 64)
}

/// Returns `a + b` and the carry.
#[inline(always)]
const fn add_limbs<const N: usize>(a: Number<N>, b: Number<N>) -> (Number<N>, u64) {
    let mut limbs = [0; N];
    let mut sum = 0;
    let mut index = 0;
    while index < N {
        sum = a[index] as u128 + b[index] as u128 + (sum >> 64);
        limbs[index] = sum as u64;
        index += 1;
    }
    (limbs, (sum >> 64) as u64)
}

/// Returns `a - b` and a borrow mask, which is all ones if `a < b` and zero otherwise.
#[inline(always)]
const fn subtract_limbs<const N: usize>(a: Number<N>, b: Number<N>) -> (Number<N>, u64) {
    let mut limbs = [0; N];
    let mut rest = 0i128;
    let mut index = 0;
    while index < N {
        rest = a[index] as i128 - b[index] as i128 + (rest >> 64);
        limbs[index] = rest as u64;
        index += 1;
    }
    (limbs, (rest >> 64) as u64)
}

/// Selects `a` if `mask` is all ones and `b` if it is zero, without branching.
#[inline(always)]
pub const fn select<const N: usize>(mask: u64, a: Number<N>, b: Number<N>) -> Number<N> {
    let mut limbs = [0; N];
    let mut index = 0;
    while index < N {
        limbs[index] = a[index] & mask | b[index] & !mask;
        index += 1;
    }
    limbs
}

pub const fn small<const N: usize>(number: u64) -> Number<N> {
    let mut limbs = [0; N];
    limbs[0] = number;
    limbs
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
    let mut limbs = small(0);
    fill(&mut limbs, bytes);
    limbs
}

/// Fills `limbs` from little-endian bytes. This is the non-generic part of [`number`], so it is
/// compiled only once.
fn fill(limbs: &mut [u64], bytes: &[u8]) {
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

/// Returns the number of significant bits.
const fn bit_len(number: &[u64]) -> usize {
    let mut top = number.len() - 1;
    while top > 0 && number[top] == 0 {
        top -= 1;
    }
    64 * (top + 1) - number[top].leading_zeros() as usize
}

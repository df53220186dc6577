//! Numbers modulo a prime, for the curves and for Poly1305. RSA has products of two primes, which only
//! [`PrimeField::inverse`] does not work for.
//!
//! A number is `N` limbs of 64 bits, and `R` is 2^(64 * N). For products, one side stands in Montgomery's
//! form: `x` as `x * R`. No branch and no index depends on a number's value.
//!
//! What works on limbs is always inlined: else the small programs would take twice as long for a product.

/// A number below the prime, lowest limb first.
pub type Number<const N: usize> = [u64; N];

pub struct PrimeField<const N: usize> {
    prime: Number<N>,
    /// `-1 / prime` modulo 2^64.
    inverse: u64,
    /// `R` and `R * R` modulo the prime: 1 in Montgomery's form, and what brings a number there.
    pub one: Number<N>,
    square: Number<N>,
}

impl<const N: usize> PrimeField<N> {
    /// The prime must be odd.
    pub const fn new(prime: Number<N>) -> PrimeField<N> {
        // Each step doubles the bits that are right.
        let (mut inverse, mut bits) = (1u64, 1);
        while bits < 64 {
            inverse = inverse.wrapping_mul(2u64.wrapping_sub(prime[0].wrapping_mul(inverse)));
            bits *= 2;
        }
        let inverse = inverse.wrapping_neg();
        let mut field = PrimeField { prime, inverse, one: small(0), square: small(0) };
        // From the highest power of two below the prime to R and 2^N * R, and from there in six squares to R * R.
        let (mut power, mut count) = (small(0), bit_len(&prime) - 1);
        power[count / 64] = 1 << (count % 64);
        while count < 65 * N + 6 {
            let doubles = count < 65 * N;
            power = if doubles { field.sum(power, power) } else { field.product(power, power) };
            count += 1;
            if count == 64 * N {
                field.one = power;
            }
        }
        field.square = power;
        field
    }

    /// `a * b / R`, a limb of `b` at a time. Each step adds as many primes as make the lowest limb zero, and
    /// drops that. `a` may be any limbs.
    pub const fn product(&self, a: Number<N>, b: Number<N>) -> Number<N> {
        let (mut limbs, mut top, mut row) = ([0; N], 0, 0);
        while row < N {
            let first = sum_of(limbs[0], a[0], b[row], 0);
            let times = (first as u64).wrapping_mul(self.inverse);
            let mut carries = (first, sum_of(first as u64, self.prime[0], times, 0));
            let mut at = 1;
            while at < N {
                let sum = sum_of(limbs[at], a[at], b[row], carries.0);
                carries = (sum, sum_of(sum as u64, self.prime[at], times, carries.1));
                limbs[at - 1] = carries.1 as u64;
                at += 1;
            }
            let high = top as u128 + (carries.0 >> 64) + (carries.1 >> 64);
            limbs[N - 1] = high as u64;
            top = (high >> 64) as u64;
            row += 1;
        }
        self.reduced(limbs, top)
    }

    pub const fn sum(&self, a: Number<N>, b: Number<N>) -> Number<N> {
        let (limbs, top) = more(a, b);
        self.reduced(limbs, top)
    }

    pub fn difference(&self, a: Number<N>, b: Number<N>) -> Number<N> {
        let (limbs, below) = less(a, b);
        more(limbs, self.prime.map(|limb| limb & below)).0
    }

    /// A number in Montgomery's form.
    pub const fn inward(&self, a: Number<N>) -> Number<N> {
        self.product(a, self.square)
    }

    /// The opposite.
    pub fn outward(&self, a: Number<N>) -> Number<N> {
        self.product(a, small(1))
    }

    /// `1 / a`, which is `a` to the power of the prime minus 2. Both are in Montgomery's form.
    pub fn inverse(&self, a: Number<N>) -> Number<N> {
        self.power(a, &less(self.prime, small(2)).0)
    }

    /// `a` to the power of an exponent that is no secret. Both are in Montgomery's form.
    pub fn power(&self, a: Number<N>, exponent: &[u64]) -> Number<N> {
        let mut power = self.one;
        for at in (0..bit_len(exponent)).rev() {
            power = self.product(power, power);
            if exponent[at / 64] >> (at % 64) & 1 == 1 {
                power = self.product(power, a);
            }
        }
        power
    }

    /// Whether these limbs are below the prime.
    pub fn has(&self, limbs: Number<N>) -> bool {
        less(limbs, self.prime).1 != 0
    }

    /// Subtracts the prime once, unless the number is below it.
    const fn reduced(&self, limbs: Number<N>, top: u64) -> Number<N> {
        let (less, below) = less(limbs, self.prime);
        either(below.wrapping_add(top), limbs, less)
    }
}

/// `a + b * times`, and the high half of `before`.
#[inline(always)]
const fn sum_of(a: u64, b: u64, times: u64, before: u128) -> u128 {
    a as u128 + b as u128 * times as u128 + (before >> 64)
}

/// `a + b`, and what is above the limbs.
#[inline(always)]
const fn more<const N: usize>(a: Number<N>, b: Number<N>) -> (Number<N>, u64) {
    let (mut limbs, mut sum, mut at) = ([0; N], 0, 0);
    while at < N {
        sum = a[at] as u128 + b[at] as u128 + (sum >> 64);
        limbs[at] = sum as u64;
        at += 1;
    }
    (limbs, (sum >> 64) as u64)
}

/// `a - b`, and all bits if that is below zero.
#[inline(always)]
const fn less<const N: usize>(a: Number<N>, b: Number<N>) -> (Number<N>, u64) {
    let (mut limbs, mut rest, mut at) = ([0; N], 0i128, 0);
    while at < N {
        rest = a[at] as i128 - b[at] as i128 + (rest >> 64);
        limbs[at] = rest as u64;
        at += 1;
    }
    (limbs, (rest >> 64) as u64)
}

/// `a` if all bits of the mask are set, `b` if none is.
#[inline(always)]
pub const fn either<const N: usize>(mask: u64, a: Number<N>, b: Number<N>) -> Number<N> {
    let (mut limbs, mut at) = ([0; N], 0);
    while at < N {
        limbs[at] = a[at] & mask | b[at] & !mask;
        at += 1;
    }
    limbs
}

pub const fn small<const N: usize>(number: u64) -> Number<N> {
    let mut limbs = [0; N];
    limbs[0] = number;
    limbs
}

/// The number that `16 * N` hex digits stand for.
pub const fn hex<const N: usize>(digits: &str) -> Number<N> {
    let (digits, mut limbs, mut at) = (digits.as_bytes(), [0; N], 0);
    while at < 16 * N {
        let digit = (digits[at] as char).to_digit(16).expect("a hex digit");
        limbs[N - 1 - at / 16] = limbs[N - 1 - at / 16] << 4 | digit as u64;
        at += 1;
    }
    limbs
}

/// The number that at most `8 * N` bytes stand for, lowest byte first.
pub fn number<const N: usize>(bytes: &[u8]) -> Number<N> {
    let mut limbs = small(0);
    fill(&mut limbs, bytes);
    limbs
}

/// Apart, so that the lengths share its code.
fn fill(limbs: &mut [u64], bytes: &[u8]) {
    for (limb, bytes) in limbs.iter_mut().zip(bytes.chunks(8)) {
        *limb = bytes.iter().rfold(0, |limb, byte| limb << 8 | u64::from(*byte));
    }
}

/// The opposite.
pub fn bytes(number: &[u64]) -> Vec<u8> {
    number.iter().flat_map(|limb| limb.to_le_bytes()).collect()
}

/// Most keys and signatures have their highest byte first.
pub fn reversed(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().rev().copied().collect()
}

/// How many bits a number has, without zeros in front.
const fn bit_len(number: &[u64]) -> usize {
    let mut top = number.len() - 1;
    while top > 0 && number[top] == 0 {
        top -= 1;
    }
    64 * (top + 1) - number[top].leading_zeros() as usize
}

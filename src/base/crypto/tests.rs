//! Shared test helpers: hexadecimal parsing, plaintexts that recur in RFC 8439, and simple
//! arithmetic to compare with.

/// Sections 2.4.2 and 2.8.2.
pub const SUNSCREEN: &[u8] = b"Ladies and Gentlemen of the class of '99: If I could offer \
    you only one tip for the future, sunscreen would be it.";

/// Appendix A.2 #2, A.3 #2 and #3.
pub const SUBMISSION: &[u8] = b"Any submission to the IETF intended by the Contributor for \
    publication as all or part of an IETF Internet-Draft or RFC and any statement made within \
    the context of an IETF activity is considered an \"IETF Contribution\". Such statements \
    include oral statements in IETF sessions, as well as written and electronic communications \
    made at any time or place, which are addressed to";

/// Appendix A.2 #3 and A.3 #4.
pub const BRILLIG: &[u8] = b"'Twas brillig, and the slithy toves\nDid gyre and gimble in the \
    wabe:\nAll mimsy were the borogoves,\nAnd the mome raths outgrabe.";

/// The key that appendices A.2 to A.5 use when it is not zeros.
pub const KEY: &str = "1c9240a5eb55d38af333888604f6b5f0473917c1402b80099dca5cbc207075c0";

/// The bytes that `digits` name, two digits each; white space is skipped.
pub fn bytes(digits: &str) -> Vec<u8> {
    let nibbles: Vec<u8> = digits
        .chars()
        .filter(|c| !c.is_whitespace())
        .map(|c| c.to_digit(16).expect("a hexadecimal digit") as u8)
        .collect();
    assert!(nibbles.len().is_multiple_of(2), "half a byte in {digits}");
    nibbles.as_chunks().0.iter().map(|[high, low]| high << 4 | low).collect()
}

/// The same, exactly `N` bytes.
pub fn array<const N: usize>(digits: &str) -> [u8; N] {
    bytes(digits).try_into().expect("the right length")
}

/// `bytes` in lower-case digits.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}

/// `len` bytes in which no short pattern repeats, different for each `seed`.
pub fn noise(len: usize, seed: u32) -> Vec<u8> {
    let mut state = seed.wrapping_mul(0x9e37_79b9) | 1;
    let next = |_| {
        state ^= state << 13;
        state ^= state >> 17;
        state ^= state << 5;
        (state >> 24) as u8
    };
    (0..len).map(next).collect()
}

/// `len` limbs, different for each `seed`. Most are values at which carries start or stop, which
/// random limbs would never hit.
pub fn extreme_limbs(len: usize, seed: u32) -> Vec<u64> {
    const EXTREMES: [u64; 12] =
        [0, 0, 1, 19, 0xffff_ffff, 1 << 32, !0 >> 1, 1 << 63, !0 << 32, !37, !0, !0];
    let mut limbs = Vec::new();
    for [choice, random @ ..] in noise(9 * len, seed).as_chunks::<9>().0 {
        let extreme = EXTREMES.get(usize::from(choice % 16));
        limbs.push(extreme.copied().unwrap_or(u64::from_le_bytes(*random)));
    }
    limbs
}

pub fn extreme_number<const N: usize>(seed: u32) -> [u64; N] {
    extreme_limbs(N, seed).try_into().expect("N limbs")
}

/// Arithmetic modulo a number, one bit at a time. It shares no code with the product.
pub struct Bitwise<'m>(pub &'m [u64]);

impl Bitwise<'_> {
    /// Both operands must be reduced.
    pub fn add(&self, a: &[u64], b: &[u64]) -> Vec<u64> {
        let mut sum = a.to_vec();
        let mut reduced = a.to_vec();
        let mut carry = 0;
        let mut reduced_carry = 0;
        for (index, modulus) in self.0.iter().enumerate() {
            let limbs = i128::from(a[index]) + i128::from(b[index]);
            carry = (carry >> 64) + limbs;
            reduced_carry = (reduced_carry >> 64) + limbs - i128::from(*modulus);
            sum[index] = carry as u64;
            reduced[index] = reduced_carry as u64;
        }
        if reduced_carry < 0 { sum } else { reduced }
    }

    /// `a` must be reduced, but `b` may have any length.
    pub fn multiply(&self, a: &[u64], b: &[u64]) -> Vec<u64> {
        let mut product = vec![0; self.0.len()];
        for index in (0..64 * b.len()).rev() {
            product = self.add(&product, &product);
            if b[index / 64] >> (index % 64) & 1 == 1 {
                product = self.add(&product, a);
            }
        }
        product
    }

    pub fn reduce(&self, number: &[u64]) -> Vec<u64> {
        let mut one = vec![0; self.0.len()];
        one[0] = 1;
        self.multiply(&one, number)
    }
}

//! SHA-256, SHA-384 and SHA-512 (FIPS 180-4).
//!
//! HMAC hashes secrets, so no branch or index depends on the message, only on its length.

/// The initial hash values: the first 32 bits of the fractional parts of the square roots of the
/// first 16 primes. SHA-256 and SHA-512 use the first eight values, and SHA-384 uses the last
/// eight.
const INITIAL: [u32; 16] = [
    0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19,
    0xcbbb9d5d, 0x629a292a, 0x9159015a, 0x152fecd8, 0x67332667, 0x8eb44a87, 0xdb0c2e0d, 0x47b5481d,
];

/// The low halves of the 64-bit initial hash values of SHA-384 and SHA-512.
const INITIAL_LOW: [u32; 16] = [
    0xf3bcc908, 0x84caa73b, 0xfe94f82b, 0x5f1d36f1, 0xade682d1, 0x2b3e6c1f, 0xfb41bd6b, 0x137e2179,
    0xc1059ed8, 0x367cd507, 0x3070dd17, 0xf70e5939, 0xffc00b31, 0x68581511, 0x64f98fa7, 0xbefa4fa4,
];

/// The round constants: the first 32 bits of the fractional parts of the cube roots of the first 80
/// primes. SHA-256 uses the first 64.
const ROUND: [u32; 80] = [
    0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
    0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
    0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
    0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
    0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
    0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
    0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
    0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
    0xca273ece, 0xd186b8c7, 0xeada7dd6, 0xf57d4f7f, 0x06f067aa, 0x0a637dc5, 0x113f9804, 0x1b710b35,
    0x28db77f5, 0x32caab7b, 0x3c9ebe0a, 0x431d67c4, 0x4cc5d4be, 0x597f299c, 0x5fcb6fab, 0x6c44198c,
];

/// The low halves of the 64-bit round constants of SHA-384 and SHA-512.
const ROUND_LOW: [u32; 80] = [
    0xd728ae22, 0x23ef65cd, 0xec4d3b2f, 0x8189dbbc, 0xf348b538, 0xb605d019, 0xaf194f9b, 0xda6d8118,
    0xa3030242, 0x45706fbe, 0x4ee4b28c, 0xd5ffb4e2, 0xf27b896f, 0x3b1696b1, 0x25c71235, 0xcf692694,
    0x9ef14ad2, 0x384f25e3, 0x8b8cd5b5, 0x77ac9c65, 0x592b0275, 0x6ea6e483, 0xbd41fbd4, 0x831153b5,
    0xee66dfab, 0x2db43210, 0x98fb213f, 0xbeef0ee4, 0x3da88fc2, 0x930aa725, 0xe003826f, 0x0a0e6e70,
    0x46d22ffc, 0x5c26c926, 0x5ac42aed, 0x9d95b3df, 0x8baf63de, 0x3c77b2a8, 0x47edaee6, 0x1482353b,
    0x4cf10364, 0xbc423001, 0xd0f89791, 0x0654be30, 0xd6ef5218, 0x5565a910, 0x5771202a, 0x32bbd1b8,
    0xb8d2d0c8, 0x5141ab53, 0xdf8eeb99, 0xe19b48a8, 0xc5c95a63, 0xe3418acb, 0x7763e373, 0xd6b2b8a3,
    0x5defb2fc, 0x43172f60, 0xa1f0ab72, 0x1a6439ec, 0x23631e28, 0xde82bde9, 0xb2c67915, 0xe372532b,
    0xea26619c, 0x21c0c207, 0xcde0eb1e, 0xee6ed178, 0x72176fba, 0xa2c898a6, 0xbef90dae, 0x131c471b,
    0x23047d84, 0x40c72493, 0x15c9bebc, 0x9c100d4c, 0xcb3e42b6, 0xfc657e2a, 0x3ad6faec, 0x4a475817,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

impl Hash {
    /// Hashes `message`. The digest is 32, 48 or 64 bytes long.
    pub fn digest(self, message: &[u8]) -> Vec<u8> {
        let (first, words) = match self {
            Hash::Sha256 => return sha256(message).to_vec(),
            Hash::Sha384 => (8, 6),
            Hash::Sha512 => (0, 8),
        };
        let mut state =
            std::array::from_fn(|index| join_halves(&INITIAL, &INITIAL_LOW, first + index));
        for_each_block(message, self.block_len(), |block| compress_64(&mut state, block));
        state[..words].iter().flat_map(|word| word.to_be_bytes()).collect()
    }

    pub(super) fn block_len(self) -> usize {
        match self {
            Hash::Sha256 => 64,
            Hash::Sha384 | Hash::Sha512 => 128,
        }
    }
}

pub fn sha256(message: &[u8]) -> [u8; 32] {
    let mut state = *INITIAL.first_chunk().expect("8 words");
    for_each_block(message, Hash::Sha256.block_len(), |block| compress_32(&mut state, block));
    state.map(u32::to_be_bytes).as_flattened().try_into().expect("32 bytes")
}

/// Assembles a 64-bit constant from the tables of its high and low halves.
fn join_halves(high: &[u32], low: &[u32], index: usize) -> u64 {
    u64::from(high[index]) << 32 | u64::from(low[index])
}

/// Calls `compress` for each `len`-byte block of the padded message.
///
/// The padding consists of a single 1 bit, then 0 bits, then the message's length in bits. The
/// length field occupies the last `len / 8` bytes of the final block.
fn for_each_block(message: &[u8], len: usize, mut compress: impl FnMut(&[u8])) {
    let whole = message.chunks_exact(len);
    let rest = whole.remainder();
    whole.for_each(&mut compress);
    let mut last = [0; 256];
    last[..rest.len()].copy_from_slice(rest);
    last[rest.len()] = 0x80;
    let end = (rest.len() + 1 + len / 8).next_multiple_of(len);
    last[end - 8..end].copy_from_slice(&(message.len() as u64).wrapping_mul(8).to_be_bytes());
    last[..end].chunks_exact(len).for_each(compress);
}

/// Defines the compression function for one word size.
///
/// `rotations` lists the rotation amounts of the standard's functions Σ0, Σ1, σ0 and σ1. The last
/// amount of each σ is a shift.
macro_rules! compression {
    ($name:ident, $word:ty, $rounds:literal, $constant:expr, $rotations:expr) => {
        fn $name(state: &mut [$word; 8], block: &[u8]) {
            let [big0, big1, small0, small1]: [[u32; 3]; 4] = $rotations;
            // XORs `x` rotated by `a` and by `b`. Nesting the rotations saves a copy of `x`.
            let xor_rotations = |x: $word, a, b| (x.rotate_right(b - a) ^ x).rotate_right(a);
            let big_sigma = |x: $word, [a, b, c]: [u32; 3]| {
                (xor_rotations(x, b - a, c - a) ^ x).rotate_right(a)
            };
            let small_sigma = |x: $word, [a, b, c]: [u32; 3]| xor_rotations(x, a, b) ^ x >> c;
            let mut words = [0; $rounds];
            for (word, bytes) in words.iter_mut().zip(block.as_chunks().0) {
                *word = <$word>::from_be_bytes(*bytes);
            }
            let [mut a, mut b, mut c, mut d, mut e, mut f, mut g, mut h] = *state;
            // The compiler unrolls the inner loop, after which the eight variables needn't be moved.
            for group in 0..$rounds / 8 {
                for round in 0..8 {
                    let t = group * 8 + round;
                    // The CPU can extend the message while it waits for the previous round.
                    if group + 2 < $rounds / 8 {
                        words[t + 16] = small_sigma(words[t + 1], small0)
                            .wrapping_add(words[t])
                            .wrapping_add(small_sigma(words[t + 14], small1))
                            .wrapping_add(words[t + 9]);
                    }
                    let choice = (e & f) ^ (!e & g);
                    let constant: $word = $constant(t);
                    let t1 = h.wrapping_add(big_sigma(e, big1)).wrapping_add(choice);
                    let t1 = t1.wrapping_add(constant).wrapping_add(words[t]);
                    let majority = ((a ^ b) & (b ^ c)) ^ b;
                    (h, g, f, e) = (g, f, e, d.wrapping_add(t1));
                    (d, c, b, a) =
                        (c, b, a, t1.wrapping_add(big_sigma(a, big0)).wrapping_add(majority));
                }
            }
            for (word, add) in state.iter_mut().zip([a, b, c, d, e, f, g, h]) {
                *word = word.wrapping_add(add);
            }
        }
    };
}

compression!(
    compress_32,
    u32,
    64,
    |t: usize| ROUND[t],
    [[2, 13, 22], [6, 11, 25], [7, 18, 3], [17, 19, 10]]
);
compression!(
    compress_64,
    u64,
    80,
    |t: usize| join_halves(&ROUND, &ROUND_LOW, t),
    [[28, 34, 39], [14, 18, 41], [1, 8, 7], [19, 61, 6]]
);

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(message: &[u8]) -> String {
        super::super::tests::hex(&sha256(message))
    }

    /// NIST's examples for FIPS 180-4: no bytes, one and two blocks, and a million `a`.
    #[test]
    fn vectors_of_nist_match() {
        for (message, expected) in [
            ("", "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"),
            ("abc", "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"),
            (
                "abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq",
                "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1",
            ),
            (
                "abcdefghbcdefghicdefghijdefghijkefghijklfghijklmghijklmnhijklmnoijklmnopjklmnopqklmnopqrlmnopqrsmnopqrstnopqrstu",
                "cf5b16a778af8380036ce59e7b0492370b249b11e8f07a51afac45037afee9d1",
            ),
        ] {
            assert_eq!(hex(message.as_bytes()), expected, "{message}");
        }
        assert_eq!(
            hex(&vec![b'a'; 1_000_000]),
            "cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0"
        );
    }

    /// The messages are the bytes 0, 1, … 250, 0, … At 56 and 120 bytes, padding needs another block.
    #[test]
    fn messages_around_the_block_size_match_sha256sum() {
        for (len, expected) in [
            (1, "6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d"),
            (55, "463eb28e72f82e0a96c0a4cc53690c571281131f672aa229e0d45ae59b598b59"),
            (56, "da2ae4d6b36748f2a318f23e7ab1dfdf45acdc9d049bd80e59de82a60895f562"),
            (57, "2fe741af801cc238602ac0ec6a7b0c3a8a87c7fc7d7f02a3fe03d1c12eac4d8f"),
            (63, "29af2686fd53374a36b0846694cc342177e428d1647515f078784d69cdb9e488"),
            (64, "fdeab9acf3710362bd2658cdc9a29e8f9c757fcf9811603a8c447cd1d9151108"),
            (65, "4bfd2c8b6f1eec7a2afeb48b934ee4b2694182027e6d0fc075074f2fabb31781"),
            (119, "da18797ed7c3a777f0847f429724a2d8cd5138e6ed2895c3fa1a6d39d18f7ec6"),
            (120, "f52b23db1fbb6ded89ef42a23ce0c8922c45f25c50b568a93bf1c075420bbb7c"),
            (121, "335a461692b30bba1d647cc71604e88e676c90e4c22455d0b8c83f4bd7c8ac9b"),
            (127, "92ca0fa6651ee2f97b884b7246a562fa71250fedefe5ebf270d31c546bfea976"),
            (128, "471fb943aa23c511f6f72f8d1652d9c880cfa392ad80503120547703e56a2be5"),
            (129, "5099c6a56203f9687f7d33f4bfdf576d31dc91f6b695ecea38b2770c87631135"),
            (1000, "4e4c294b331f7a2099a379bec34b9f9fc03dc46ab465d998f4d683da53487e6d"),
        ] {
            let message: Vec<u8> = (0..len).map(|i: u32| (i % 251) as u8).collect();
            assert_eq!(hex(&message), expected, "{len}");
        }
    }

    /// NIST's examples for FIPS 180-4, and the bytes 0, 1, … 250, 0, … around the block size, from sha384sum.
    #[test]
    fn digests_of_sha_384_match() {
        let counting = |len: u32| (0..len).map(|i| (i % 251) as u8).collect::<Vec<u8>>();
        for (message, expected) in [
            (
                b"".to_vec(),
                "38b060a751ac96384cd9327eb1b1e36a21fdb71114be07434c0cc7bf63f6e1da274edebfe76f65fbd51ad2f14898b95b",
            ),
            (
                b"abc".to_vec(),
                "cb00753f45a35e8bb5a03d699ac65007272c32ab0eded1631a8b605a43ff5bed8086072ba1e7cc2358baeca134c825a7",
            ),
            (
                b"abcdefghbcdefghicdefghijdefghijkefghijklfghijklmghijklmnhijklmnoijklmnopjklmnopqklmnopqrlmnopqrsmnopqrstnopqrstu".to_vec(),
                "09330c33f71147e83d192fc782cd1b4753111b173b3b05d22fa08086e3b0f712fcc7c71a557e2db966c3e9fa91746039",
            ),
            (
                counting(111),
                "f5f9fe110d809d34029de262a01b208356caec6e054c7f926b2591f6c9780579d4b59f5578c6f531a84f158a33660cef",
            ),
            (
                counting(112),
                "33ba080ec0ccb378e4e95fed3b26c23aa1a280476e007519ee47f60cd9c5c8a65d627259a9aa2fd33ca06d3c14ee5548",
            ),
            (
                counting(127),
                "d5fcfe2fcf6b3ef375ede37c8123d9b78065fecc1d55197e2f7721e6e9a93d0ba4d7fd15f9b96dea2744df24141ba2ef",
            ),
            (
                counting(128),
                "ca2385773319124534111a36d0581fc3f00815e907034b90cff9c3a861e126a741d5dfcff65a417b6d7296863ac0ec17",
            ),
            (
                counting(129),
                "ef49ae5b9ad51433d00323528d81ea8d2e4d2b507dbd9f1cb84f952b66249a788b1c89fcdb77a0db9f1feb901d47fc73",
            ),
            (
                counting(240),
                "d64769ad58f5a338669b935f3431e5bef31667d0a2437bff78f1e5275075f434fff675f9833ea04ac4e5c2e2c2c99b8c",
            ),
            (
                counting(1000),
                "7a2f8c7f12344964a13cb9260492b845e56615d6152b9eb9e54b580fc88405e64f31813bfda10de2a642fdf1676c61b4",
            ),
        ] {
            let found = super::super::tests::hex(&Hash::Sha384.digest(&message));
            assert_eq!(found, expected, "{} bytes", message.len());
        }
    }

    /// NIST's examples for FIPS 180-4. SHA-512 differs from SHA-384 only in its first state and its length.
    #[test]
    fn digests_of_sha_512_match() {
        for (message, expected) in [
            (
                "abc",
                "ddaf35a193617abacc417349ae20413112e6fa4e89a97ea20a9eeee64b55d39a2192992a274fc1a836ba3c23a3feebbd454d4423643ce80e2a9ac94fa54ca49f",
            ),
            (
                "abcdefghbcdefghicdefghijdefghijkefghijklfghijklmghijklmnhijklmnoijklmnopjklmnopqklmnopqrlmnopqrsmnopqrstnopqrstu",
                "8e959b75dae313da8cf4f72814fc143f8f7779c6eb9f7fa17299aeadb6889018501d289e4900f7e4331b99dec4b5433ac7d329eeb6dd26545e96e55b874be909",
            ),
        ] {
            let found = super::super::tests::hex(&Hash::Sha512.digest(message.as_bytes()));
            assert_eq!(found, expected, "{message}");
        }
    }
}

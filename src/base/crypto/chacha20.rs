//! The ChaCha20 stream cipher (RFC 8439, sections 2.1 to 2.4).
//!
//! It uses only additions, rotations and XORs in a fixed order, so it runs in constant time.

pub const BLOCK_LEN: usize = 64;

/// The first row of the ChaCha20 state: the ASCII text "expand 32-byte k".
const CONSTANTS: [u32; 4] = [0x61707865, 0x3320646e, 0x79622d32, 0x6b206574];
/// The number of double rounds, each of which is a column round and a diagonal round.
const DOUBLE_ROUNDS: usize = 10;
/// The index of the block counter in the state.
const COUNTER: usize = 12;

/// The cipher's state: a 4x4 matrix of words in row-major order.
type Words = [u32; 16];

/// A keystream generator for one key and nonce.
pub struct ChaCha20 {
    next: Words,
}

impl ChaCha20 {
    /// Starts the keystream at block `counter`. The caller must use at most 2^32 blocks, after
    /// which the keystream repeats.
    pub fn new(key: &[u8; 32], nonce: &[u8; 12], counter: u32) -> ChaCha20 {
        let mut next = [0; 16];
        next[..4].copy_from_slice(&CONSTANTS);
        load_words(&mut next[4..COUNTER], key);
        next[COUNTER] = counter;
        load_words(&mut next[COUNTER + 1..], nonce);
        ChaCha20 { next }
    }

    pub fn block(&mut self) -> [u8; BLOCK_LEN] {
        let state = permute(self.next);
        let mut block = [0; BLOCK_LEN];
        let words = state.iter().zip(&self.next);
        for (bytes, (word, start)) in block.chunks_exact_mut(4).zip(words) {
            bytes.copy_from_slice(&word.wrapping_add(*start).to_le_bytes());
        }
        self.next[COUNTER] = self.next[COUNTER].wrapping_add(1);
        block
    }

    /// Encrypts or decrypts `text` by XORing it with the keystream. The unused part of the last
    /// block is discarded.
    pub fn apply(&mut self, text: &mut [u8]) {
        for chunk in text.chunks_mut(BLOCK_LEN) {
            let block = self.block();
            for (byte, key) in chunk.iter_mut().zip(block) {
                *byte ^= key;
            }
        }
    }
}

fn load_words(words: &mut [u32], bytes: &[u8]) {
    for (word, bytes) in words.iter_mut().zip(bytes.chunks_exact(4)) {
        *word = u32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]);
    }
}

/// Applies the 20 ChaCha rounds. The compiler vectorizes this simple loop. In benchmarks, it is
/// faster than hand-written code that processes whole rows of the state or several blocks at once.
fn permute(mut state: Words) -> Words {
    for _ in 0..DOUBLE_ROUNDS {
        quarter_round(&mut state, 0, 4, 8, 12);
        quarter_round(&mut state, 1, 5, 9, 13);
        quarter_round(&mut state, 2, 6, 10, 14);
        quarter_round(&mut state, 3, 7, 11, 15);
        quarter_round(&mut state, 0, 5, 10, 15);
        quarter_round(&mut state, 1, 6, 11, 12);
        quarter_round(&mut state, 2, 7, 8, 13);
        quarter_round(&mut state, 3, 4, 9, 14);
    }
    state
}

fn quarter_round(state: &mut Words, a: usize, b: usize, c: usize, d: usize) {
    step(state, a, b, d, 16);
    step(state, c, d, b, 12);
    step(state, a, b, d, 8);
    step(state, c, d, b, 7);
}

/// Performs one step of a quarter round: `a += b; d ^= a; d <<<= rotation`.
fn step(state: &mut Words, a: usize, b: usize, d: usize, rotation: u32) {
    state[a] = state[a].wrapping_add(state[b]);
    state[d] = (state[d] ^ state[a]).rotate_left(rotation);
}

#[cfg(test)]
mod tests;

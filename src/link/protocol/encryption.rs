//! Authenticated encryption of protocol lines.
//!
//! After each side's first line, every line is encrypted with ChaCha20-Poly1305 (RFC 8439) and
//! encoded in base64. The nonce is a per-direction line counter, so a line that is modified,
//! replayed, dropped or reordered fails authentication and ends the session.

use crate::base::crypto::{base64_decode, base64_encode, open, seal};

const KEY_LEN: usize = 32;
const NONCE_LEN: usize = 12;
const TAG_LEN: usize = 16;

/// Returns the encoded length of a line with `len` bytes of plaintext, including the newline.
pub const fn sealed_len(len: usize) -> usize {
    (len + TAG_LEN).div_ceil(3) * 4 + 1
}

/// The cipher state for one direction of a session: its key and line counter.
#[derive(Clone)]
pub struct CipherState {
    key: [u8; KEY_LEN],
    lines: u64,
}

impl CipherState {
    pub fn new(key: [u8; KEY_LEN]) -> CipherState {
        CipherState { key, lines: 0 }
    }

    /// Returns the next line's nonce: four zero bytes followed by the little-endian line counter,
    /// which starts at 0. A 64-bit counter cannot overflow in practice.
    fn nonce(&self) -> [u8; NONCE_LEN] {
        let mut nonce = [0; NONCE_LEN];
        nonce[NONCE_LEN - 8..].copy_from_slice(&self.lines.to_le_bytes());
        nonce
    }

    /// Encrypts `line`, which must not contain a newline, and appends the result and a newline to
    /// `out`.
    pub fn seal(&mut self, line: &[u8], out: &mut Vec<u8>) {
        let mut sealed = Vec::with_capacity(line.len() + TAG_LEN);
        sealed.extend_from_slice(line);
        let tag = seal(&self.key, &self.nonce(), b"", &mut sealed);
        sealed.extend_from_slice(&tag);
        base64_encode(&sealed, out);
        out.push(b'\n');
        self.lines += 1;
    }

    /// Decrypts the next line, given without its newline, into `plain`.
    ///
    /// After an error, the contents of `plain` are unspecified and the caller must end the session.
    pub fn open(&mut self, line: &[u8], plain: &mut Vec<u8>) -> Result<(), String> {
        let number = self.lines + 1;
        plain.clear();
        let is_base64 = base64_decode(line, plain);
        let tag = match plain.last_chunk::<TAG_LEN>() {
            Some(tag) if is_base64 => *tag,
            _ => return Err(format!("line {number} is not encrypted")),
        };
        plain.truncate(plain.len() - TAG_LEN);
        if !open(&self.key, &self.nonce(), b"", plain, &tag) {
            return Err(format!(
                "line {number} can't be decrypted: a line was changed, repeated, dropped or reordered in transit"
            ));
        }
        if plain.contains(&b'\n') {
            return Err(format!("line {number} holds more than one line"));
        }
        self.lines = number;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealed(lines: &[&str]) -> Vec<Vec<u8>> {
        let mut sealer = CipherState::new([3; 32]);
        let seal = |line: &&str| {
            let mut out = Vec::new();
            sealer.seal(line.as_bytes(), &mut out);
            assert_eq!(out.len(), sealed_len(line.len()));
            assert_eq!(out.pop(), Some(b'\n'));
            out
        };
        lines.iter().map(seal).collect()
    }

    /// Opens lines up to the first that cannot be opened.
    fn opened<L: AsRef<[u8]>>(lines: &[L]) -> Vec<String> {
        let (mut opener, mut plain) = (CipherState::new([3; 32]), Vec::new());
        let mut out = Vec::new();
        for line in lines {
            if opener.open(line.as_ref(), &mut plain).is_err() {
                break;
            }
            out.push(String::from_utf8(plain.clone()).unwrap());
        }
        out
    }

    #[test]
    fn a_sealed_line_opens_to_the_same_text() {
        let long = "x".repeat(crate::link::protocol::LINE_BYTES_MAX - 1);
        let lines = ["{}", "", "{\"seq\":1}", "{\"seq\":1}", &long];
        let sealed = sealed(&lines);
        assert_eq!(opened(&sealed), lines);
        assert_ne!(sealed[2], sealed[3]);
        assert!(sealed.iter().all(|line| line.is_ascii()));
    }

    #[test]
    fn a_line_changed_in_any_bit_does_not_open() {
        let lines = sealed(&["{\"msg\":\"beat\",\"at\":1}"]);
        for at in 0..lines[0].len() {
            for bit in 0..8 {
                let mut line = lines[0].clone();
                line[at] ^= 1 << bit;
                assert!(opened(&[line]).is_empty(), "byte {at} bit {bit}");
            }
        }
        for len in 0..lines[0].len() {
            assert!(opened(&[&lines[0][..len]]).is_empty(), "cut at {len}");
        }
    }

    #[test]
    fn repeated_dropped_or_moved_lines_are_noticed() {
        let all = sealed(&["a", "b", "c"]);
        let (a, b, c) = (&all[0], &all[1], &all[2]);
        for (lines, opens) in [
            (vec![a, b, c], 3),
            (vec![a, a, b, c], 1),
            (vec![b, c], 0),
            (vec![a, c], 1),
            (vec![b, a, c], 0),
            (vec![a, b, a], 2),
        ] {
            assert_eq!(opened(&lines).len(), opens);
        }
        let other = &mut CipherState::new([4; 32]);
        assert!(other.open(a, &mut Vec::new()).is_err());
    }

    #[test]
    fn a_sealed_line_that_contains_a_newline_is_rejected() {
        let lines = sealed(&["a\nb"]);
        assert!(opened(&lines).is_empty());
    }
}

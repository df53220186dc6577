//! The TLS 1.3 key schedule (RFC 8446, section 7), and record protection for TLS 1.3 (section 5.2)
//! and TLS 1.2 (RFC 5246, section 6.2.3.3).

use super::bytes::{frame_record, write_length_prefixed};
use crate::base::crypto::{Hash, gcm_open, gcm_seal, hkdf_expand, hmac, open, seal};

/// A secret with the length of the cipher suite's digest.
type Secret = Vec<u8>;

const TAG_LEN: usize = 16;
/// The length of the explicit nonce that starts each AES-GCM record in TLS 1.2.
const NONCE_LEN: usize = 8;

/// The content type of application data. In TLS 1.3, every encrypted record has this outer type.
pub const DATA: u8 = 23;

/// Computes Derive-Secret (RFC 8446, section 7.1). `context` is the transcript hash, not the
/// messages.
pub fn derive(hash: Hash, secret: &[u8], label: &str, context: &[u8]) -> Secret {
    let mut derived = vec![0; secret.len()];
    expand(hash, secret, label, context, &mut derived);
    derived
}

/// Computes HKDF-Expand-Label (RFC 8446, section 7.1).
fn expand(hash: Hash, secret: &[u8], label: &str, context: &[u8], out: &mut [u8]) {
    let mut info = (out.len() as u16).to_be_bytes().to_vec();
    write_length_prefixed(&mut info, 1, |out| out.extend(format!("tls13 {label}").bytes()));
    write_length_prefixed(&mut info, 1, |out| out.extend(context));
    hkdf_expand(hash, secret, &info, out);
}

/// Derives the handshake secret and the master secret from the key exchange's result.
pub fn secrets(hash: Hash, shared: &[u8]) -> (Secret, Secret) {
    let empty = hash.digest(b"");
    let zeros = vec![0; empty.len()];
    let next = |secret: &[u8], input| hmac(hash, &derive(hash, secret, "derived", &empty), input);
    let handshake = next(&hmac(hash, &[], &zeros), shared);
    let master = next(&handshake, &zeros);
    (handshake, master)
}

#[derive(Debug, Clone, Copy)]
pub enum Cipher {
    Aes128Gcm,
    Aes256Gcm,
    ChaCha20Poly1305,
}

impl Cipher {
    /// Returns the hash function of the cipher suite.
    pub fn hash(self) -> Hash {
        match self {
            Cipher::Aes256Gcm => Hash::Sha384,
            Cipher::Aes128Gcm | Cipher::ChaCha20Poly1305 => Hash::Sha256,
        }
    }

    pub fn key_len(self) -> usize {
        match self {
            Cipher::Aes128Gcm => 16,
            Cipher::Aes256Gcm | Cipher::ChaCha20Poly1305 => 32,
        }
    }

    /// Returns the length of the implicit part of the nonce in TLS 1.2.
    pub fn salt_len(self) -> usize {
        match self {
            Cipher::Aes128Gcm | Cipher::Aes256Gcm => 4,
            Cipher::ChaCha20Poly1305 => 12,
        }
    }
}

/// The record protection state for one direction of a connection.
#[derive(Debug)]
pub struct TrafficKeys {
    pub cipher: Cipher,
    /// The traffic secret from which updated keys are derived. Empty in TLS 1.2, which has no key
    /// updates.
    secret: Secret,
    /// The encryption key. AES-128 uses only the first half.
    key: [u8; 32],
    iv: [u8; 12],
    /// The sequence number of the next record.
    count: u64,
}

impl TrafficKeys {
    pub fn new(cipher: Cipher, secret: Secret) -> TrafficKeys {
        let mut keys = TrafficKeys { cipher, secret, key: [0; 32], iv: [0; 12], count: 0 };
        let hash = cipher.hash();
        expand(hash, &keys.secret, "key", &[], &mut keys.key[..cipher.key_len()]);
        expand(hash, &keys.secret, "iv", &[], &mut keys.iv);
        keys
    }

    /// Creates keys for TLS 1.2.
    pub fn for_tls12(cipher: Cipher, key: &[u8], salt: &[u8]) -> TrafficKeys {
        let mut keys =
            TrafficKeys { cipher, secret: Vec::new(), key: [0; 32], iv: [0; 12], count: 0 };
        keys.key[..key.len()].copy_from_slice(key);
        keys.iv[..salt.len()].copy_from_slice(salt);
        keys
    }

    pub fn is_tls12(&self) -> bool {
        self.secret.is_empty()
    }

    /// Derives the keys to use after a KeyUpdate (RFC 8446, section 7.2).
    pub fn next(&self) -> TrafficKeys {
        TrafficKeys::new(self.cipher, derive(self.cipher.hash(), &self.secret, "traffic upd", &[]))
    }

    /// Computes the `verify_data` of a Finished message (RFC 8446, section 4.4.4).
    pub fn finished(&self, transcript: &[u8]) -> Vec<u8> {
        let hash = self.cipher.hash();
        hmac(hash, &derive(hash, &self.secret, "finished", &[]), &hash.digest(transcript))
    }

    /// Returns the next record's sequence number and nonce, and increments the sequence number.
    fn next_nonce(&mut self) -> ([u8; NONCE_LEN], [u8; 12]) {
        let count = self.count.to_be_bytes();
        let mut nonce = self.iv;
        for (byte, count) in nonce[4..].iter_mut().zip(count) {
            *byte ^= count;
        }
        self.count += 1;
        (count, nonce)
    }

    /// Encrypts `content` as a complete record with the content type `kind`, and advances the
    /// sequence number.
    pub fn seal(&mut self, kind: u8, content: &[u8]) -> Vec<u8> {
        let (sequence, nonce) = self.next_nonce();
        if self.is_tls12() {
            let mut text = content.to_vec();
            let header = tls12_additional_data(&sequence, [kind, 3, 3], text.len());
            let tag = self.encrypt(&nonce, &header, &mut text);
            let explicit_nonce = &sequence[..self.explicit_nonce_len()];
            return frame_record([kind, 3, 3], &[explicit_nonce, &text, &tag].concat());
        }
        // TLS 1.3 encrypts the real content type, and labels every record as TLS 1.2 (3, 3)
        // application data.
        let mut text = [content, &[kind]].concat();
        let [high, low] = ((text.len() + TAG_LEN) as u16).to_be_bytes();
        let tag = self.encrypt(&nonce, &[DATA, 3, 3, high, low], &mut text);
        frame_record([DATA, 3, 3], &[&text[..], &tag].concat())
    }

    /// Decrypts a record into its content type and plaintext. Returns `None` if authentication
    /// fails.
    pub fn open(&mut self, header: &[u8], mut text: Vec<u8>) -> Option<(u8, Vec<u8>)> {
        let (sequence, mut nonce) = self.next_nonce();
        let tag = text.split_off(text.len().checked_sub(TAG_LEN)?);
        let tag = tag.try_into().expect("a tag");
        if self.is_tls12() {
            let mut payload = text.split_off(self.explicit_nonce_len().min(text.len()));
            // Copy the record's explicit nonce, which is all that remains in `text`, to the end of
            // `nonce`. ChaCha20-Poly1305 has no explicit nonce, so nothing is copied for that
            // cipher.
            nonce[12 - text.len()..].copy_from_slice(&text);
            let [kind, major, minor, ..] = *header else { return None };
            let header = tls12_additional_data(&sequence, [kind, major, minor], payload.len());
            return self.decrypt(&nonce, &header, &mut payload, &tag).then_some((kind, payload));
        }
        if header[0] != DATA || !self.decrypt(&nonce, header, &mut text, &tag) {
            return None;
        }
        // Skip the zero padding to find the real content type, which follows the plaintext.
        let end = text.iter().rposition(|byte| *byte != 0)?;
        let kind = text[end];
        text.truncate(end);
        Some((kind, text))
    }

    /// Returns the length of the explicit nonce at the start of each record.
    fn explicit_nonce_len(&self) -> usize {
        if self.is_tls12() { 12 - self.cipher.salt_len() } else { 0 }
    }

    fn encrypt(&self, nonce: &[u8; 12], header: &[u8], text: &mut [u8]) -> [u8; TAG_LEN] {
        match self.cipher {
            Cipher::ChaCha20Poly1305 => seal(&self.key, nonce, header, text),
            aes => gcm_seal(&self.key[..aes.key_len()], nonce, header, text),
        }
    }

    fn decrypt(&self, nonce: &[u8; 12], header: &[u8], text: &mut [u8], tag: &[u8; 16]) -> bool {
        match self.cipher {
            Cipher::ChaCha20Poly1305 => open(&self.key, nonce, header, text, tag),
            aes => gcm_open(&self.key[..aes.key_len()], nonce, header, text, tag),
        }
    }
}

/// Builds a TLS 1.2 record's additional data: its sequence number, type, version and length.
fn tls12_additional_data(count: &[u8], start: [u8; 3], len: usize) -> Vec<u8> {
    [count, &start, &(len as u16).to_be_bytes()].concat()
}

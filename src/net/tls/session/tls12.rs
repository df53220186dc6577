//! The TLS 1.2 handshake (RFC 5246), from the server's certificate onwards.
//!
//! Only ECDHE key exchange (RFC 8422) with AEAD ciphers is supported. There is no compression,
//! resumption or renegotiation.

use std::io::{self, Read, Write};

use super::{CERTIFICATE, CERTIFICATE_REQUEST, FINISHED, Handshake, TlsSession};
use crate::base::crypto::{Hash, constant_time_eq, hmac};
use crate::net::tls::bytes::{Bytes, frame_record, message, write_length_prefixed};
use crate::net::tls::hello::ServerHello;
use crate::net::tls::keys::{Cipher, TrafficKeys};
use crate::net::tls::protocol_error;
use crate::net::tls::records::{CHANGE_CIPHER, HANDSHAKE};

const SERVER_KEY_EXCHANGE: u8 = 12;
const SERVER_HELLO_DONE: u8 = 14;
const CLIENT_KEY_EXCHANGE: u8 = 16;
const NAMED_CURVE: usize = 3;

const MASTER_LEN: usize = 48;
const FINISHED_LEN: usize = 12;

impl<S: Read + Write> Handshake<'_, '_, S> {
    /// Completes a TLS 1.2 handshake after the server's Certificate message: performs the key
    /// exchange, sends the client's Finished message and verifies the server's.
    pub(super) fn finish_tls12(
        &mut self,
        hello: &ServerHello<'_>,
        cipher: Cipher,
    ) -> io::Result<TlsSession> {
        let client_random = self.client.random;
        let randoms = [&client_random, hello.random];
        let (shared, reply) = self.exchange(randoms)?;
        self.transcript.extend_from_slice(&reply);
        let messages = hello.is_extended.then_some(&self.transcript[..]);
        let secret = MasterSecret::new(cipher, &shared, randoms, messages);
        let [mut writing, reading] = secret.keys(randoms);
        let finished = message(FINISHED, &secret.finished("client finished", &self.transcript));
        self.transcript.extend_from_slice(&finished);
        let expected = message(FINISHED, &secret.finished("server finished", &self.transcript));
        self.reading.pending_keys = Some(reading);
        let change_cipher_spec = frame_record([CHANGE_CIPHER, 3, 3], &[1]);
        let finished = writing.seal(HANDSHAKE, &finished);
        self.stream.write_all(
            &[frame_record([HANDSHAKE, 3, 3], &reply), change_cipher_spec, finished].concat(),
        )?;
        let server_finished = self.expect(FINISHED)?;
        // If the keys are still pending, the server skipped ChangeCipherSpec and sent its Finished
        // message unencrypted.
        if self.reading.pending_keys.is_some() || !constant_time_eq(&server_finished, &expected) {
            return Err(protocol_error("the handshake was modified in transit"));
        }
        Ok(TlsSession {
            reading: std::mem::take(&mut self.reading),
            writing,
            may_be_refused: false,
        })
    }

    /// Performs the key exchange by reading the server's messages up to ServerHelloDone. Returns
    /// the shared secret and the handshake messages to send in reply.
    fn exchange(&mut self, randoms: [&[u8]; 2]) -> io::Result<(Vec<u8>, Vec<u8>)> {
        let exchange = self.expect(SERVER_KEY_EXCHANGE)?;
        let damaged = || protocol_error("the server's key exchange is damaged");
        let (group, server_share, proof) = share(&exchange[4..]).ok_or_else(damaged)?;
        let signed = &exchange[4..exchange.len() - proof.0.len()];
        self.verify_signature(&[&randoms.concat(), signed].concat(), proof, false)?;
        let mut next = self.message()?;
        let mut reply = Vec::new();
        if next[0] == CERTIFICATE_REQUEST {
            // This client has no certificate, so it sends an empty list.
            reply = message(CERTIFICATE, &[0; 3]);
            next = self.message()?;
        }
        if next != [SERVER_HELLO_DONE, 0, 0, 0] {
            return Err(unexpected());
        }
        self.withheld_certificate = !reply.is_empty();
        let client_share = self.client.share(group)?;
        let mut exchange = Vec::new();
        write_length_prefixed(&mut exchange, 1, |out| out.extend(client_share));
        reply.extend(message(CLIENT_KEY_EXCHANGE, &exchange));
        Ok((self.client.shared(group, server_share).ok_or_else(damaged)?, reply))
    }

    fn expect(&mut self, kind: u8) -> io::Result<Vec<u8>> {
        self.message().and_then(|next| if next[0] == kind { Ok(next) } else { Err(unexpected()) })
    }
}

fn unexpected() -> io::Error {
    protocol_error("unexpected TLS message")
}

/// Parses a ServerKeyExchange into the group, the server's key share and its signature.
fn share(exchange: &[u8]) -> Option<(usize, &[u8], Bytes<'_>)> {
    let mut exchange = Bytes(exchange);
    let kind = exchange.number(1)?;
    let group = exchange.number(2)?;
    let share = exchange.length_prefixed(1)?;
    (kind == NAMED_CURVE).then_some((group, share, exchange))
}

/// The master secret (RFC 5246, section 8.1).
pub struct MasterSecret {
    cipher: Cipher,
    master: Vec<u8>,
}

impl MasterSecret {
    /// Derives the master secret from the client's and the server's random values, or from
    /// `transcript` if the extended master secret (RFC 7627) was negotiated.
    pub fn new(
        cipher: Cipher,
        shared: &[u8],
        randoms: [&[u8]; 2],
        transcript: Option<&[u8]>,
    ) -> MasterSecret {
        let hash = cipher.hash();
        let master = match transcript {
            Some(messages) => {
                let digest = hash.digest(messages);
                prf(hash, shared, "extended master secret", &digest, MASTER_LEN)
            }
            None => prf(hash, shared, "master secret", &randoms.concat(), MASTER_LEN),
        };
        MasterSecret { cipher, master }
    }

    /// Derives the client's and the server's traffic keys (RFC 5246, section 6.3).
    pub fn keys(&self, [client, server]: [&[u8]; 2]) -> [TrafficKeys; 2] {
        let key_len = self.cipher.key_len();
        let iv_len = self.cipher.salt_len();
        let len = 2 * (key_len + iv_len);
        let seed = [server, client].concat();
        let block = prf(self.cipher.hash(), &self.master, "key expansion", &seed, len);
        let (keys, ivs) = block.split_at(2 * key_len);
        [0, 1].map(|side| {
            let key = &keys[side * key_len..];
            let iv = &ivs[side * iv_len..];
            TrafficKeys::for_tls12(self.cipher, &key[..key_len], &iv[..iv_len])
        })
    }

    /// Computes the `verify_data` of a Finished message (RFC 5246, section 7.4.9).
    pub fn finished(&self, label: &str, transcript: &[u8]) -> Vec<u8> {
        let hash = self.cipher.hash();
        prf(hash, &self.master, label, &hash.digest(transcript), FINISHED_LEN)
    }
}

/// The pseudorandom function (RFC 5246, section 5).
fn prf(hash: Hash, secret: &[u8], label: &str, seed: &[u8], len: usize) -> Vec<u8> {
    let seed = [label.as_bytes(), seed].concat();
    let mut out = Vec::new();
    let mut link = seed.clone();
    while out.len() < len {
        link = hmac(hash, secret, &link);
        out.extend(hmac(hash, secret, &[&link[..], &seed].concat()));
    }
    out.truncate(len);
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::script::unhex;

    /// For SHA-256, the vector that the working group published; for SHA-384, from Python's `hmac`.
    #[test]
    fn the_pseudorandom_function_matches_others() {
        let secret = unhex("9bbe436ba940f017b17652849a71db35").unwrap();
        let seed = unhex("a0ba9f936cda311827a6f796ffd5198c").unwrap();
        let expected = "e3f229ba727be17b8d122620557cd453c2aab21d07c3d495329b52d4e61edb5a6b301791e90d35c9c9a46b4e14baf9af0fa022f7077def17abfd3797c0564bab4fbc91666e9def9b97fce34f796789baa48082d122ee42c5a72e5a5110fff70187347b66";
        let found = prf(Hash::Sha256, &secret, "test label", &seed, 100);
        assert_eq!(found, unhex(expected).unwrap());
        let counting: Vec<u8> = (0..48).collect();
        let expected = "9a2217b10a525978337ada32414d56d728cd2384bab421efc5236161a2d24cfe50fde82721deae58bb7fe93e23f8875654c44e4a86cf3344d0a1e7e3";
        let found = prf(Hash::Sha384, &counting, "test label", &counting[..32], 60);
        assert_eq!(found, unhex(expected).unwrap());
    }
}

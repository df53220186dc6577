//! The TLS handshake (RFC 8446, section 4) and the session that it establishes.

pub(super) mod tls12;

use std::io::{self, Read, Write};

use super::bytes::{Bytes, frame_record, message};
use super::hello::{Client, ServerHello, VERSION_1_2, VERSION_1_3, X25519};
use super::keys::{DATA, TrafficKeys, derive, secrets};
use super::path::Chain;
use super::records::{ALERT, CHANGE_CIPHER, CLOSE_NOTIFY, HANDSHAKE, RecordLayer};
use super::refusal::{FailedHandshake, blame_client_certificate};
use super::signature::SCHEMES;
use super::x509::X509;
use super::{protocol_error, unsupported};
use crate::base::crypto::{Scheme, constant_time_eq};
use crate::model::{Tls, Trust};

const SERVER_HELLO: u8 = 2;
const CERTIFICATE: u8 = 11;
const CERTIFICATE_REQUEST: u8 = 13;
const CERTIFICATE_VERIFY: u8 = 15;
const FINISHED: u8 = 20;
const KEY_UPDATE: u8 = 24;
/// Maximum plaintext length of a record (RFC 8446, section 5.1).
const TEXT_LEN_MAX: usize = 1 << 14;
/// The context string in the server's CertificateVerify signature (RFC 8446, section 4.4.3).
const SIGNATURE_CONTEXT: &[u8] = b"TLS 1.3, server CertificateVerify";
/// The type of the synthetic message that replaces the first ClientHello in the transcript after a
/// retry.
const MESSAGE_HASH: u8 = 254;

/// An established TLS session. It does not own the stream, so every call must pass the same stream.
#[derive(Debug)]
pub struct TlsSession {
    reading: RecordLayer,
    writing: TrafficKeys,
    /// Whether the server may still refuse us: it requested a client certificate and has sent no
    /// data since. In TLS 1.3 the client finishes the handshake first, so a refusal only shows up
    /// in a later read.
    may_be_refused: bool,
}

impl Client<'_> {
    /// Runs the handshake. Also returns whatever was learned about the server, even if the
    /// handshake failed.
    pub fn connect(
        self,
        stream: &mut (impl Read + Write),
    ) -> (Option<Tls>, io::Result<TlsSession>) {
        let share = self.share(X25519).unwrap_or_default();
        let hello = self.hello((X25519, &share), &[]);
        self.connect_with(hello, stream)
    }

    /// Like `connect`, but sends `hello` as the encoded ClientHello.
    pub(super) fn connect_with(
        self,
        hello: Vec<u8>,
        stream: &mut (impl Read + Write),
    ) -> (Option<Tls>, io::Result<TlsSession>) {
        let mut handshake = Handshake {
            client: self,
            stream,
            reading: RecordLayer::default(),
            transcript: Vec::new(),
            seen: None,
            certificate: Vec::new(),
            withheld_certificate: false,
        };
        let session = handshake.run(hello).map_err(|error| {
            let failed = FailedHandshake {
                offer: handshake.client.offer,
                may_need_name: handshake.seen.is_none() && !handshake.client.sends_sni(),
                withheld_certificate: handshake.withheld_certificate,
            };
            failed.explain(error)
        });
        (handshake.seen, session)
    }
}

struct Handshake<'c, 's, S> {
    client: Client<'c>,
    stream: &'s mut S,
    reading: RecordLayer,
    transcript: Vec<u8>,
    seen: Option<Tls>,
    /// The server's leaf certificate, which is kept only until the server's handshake signature
    /// arrives.
    certificate: Vec<u8>,
    /// Whether the server's request for a client certificate was answered with an empty Certificate
    /// message.
    withheld_certificate: bool,
}

impl<S: Read + Write> Handshake<'_, '_, S> {
    /// Performs a TLS 1.3 or TLS 1.2 handshake, starting with the encoded ClientHello `hello`. The
    /// version, cipher and certificate are stored in `self.seen` as they arrive, so they are
    /// available even if the handshake fails.
    fn run(&mut self, hello: Vec<u8>) -> io::Result<TlsSession> {
        let hello_bytes = self.exchange_hellos(hello)?;
        let hello = server_hello(&hello_bytes)?;
        let (Some(version), Some((suite_name, cipher))) = (hello.version_text(), hello.cipher())
        else {
            return Err(protocol_error(
                "the server chose a version or cipher that was not offered",
            ));
        };
        self.seen =
            Some(Tls { version: version.to_string(), cipher: suite_name, certificate: None });
        if hello.is_downgraded() {
            return Err(protocol_error("a TLS downgrade was detected"));
        }
        if hello.version != VERSION_1_3 {
            // Before TLS 1.3 the certificate is sent in plaintext, so it can be inspected even if
            // the version or cipher is unsupported.
            let next_message = self.message()?;
            if next_message[0] == CERTIFICATE {
                self.inspect_certificate(&next_message, false);
            }
            return match cipher {
                _ if hello.version != VERSION_1_2 => {
                    Err(unsupported("the server does not support TLS 1.2"))
                }
                None => Err(unusable_cipher()),
                Some(cipher) => self.finish_tls12(&hello, cipher),
            };
        }
        let cipher = cipher.ok_or_else(unusable_cipher)?;
        let (group, server_share) = hello.share();
        let Some(shared) = self.client.shared(group, server_share) else {
            return Err(protocol_error("the server's hello does not match the client's"));
        };
        let (handshake_secret, master_secret) = secrets(cipher.hash(), &shared);
        let keys = |secret: &[u8], label, hash: &[u8]| {
            TrafficKeys::new(cipher, derive(cipher.hash(), secret, label, hash))
        };
        let hash = cipher.hash().digest(&self.transcript);
        self.reading.change_keys(keys(&handshake_secret, "s hs traffic", &hash))?;
        let mut writing = keys(&handshake_secret, "c hs traffic", &hash);
        let mut reply = self.read_server_flight(&keys(&handshake_secret, "s hs traffic", &hash))?;
        let hash = cipher.hash().digest(&self.transcript);
        self.reading.change_keys(keys(&master_secret, "s ap traffic", &hash))?;
        // `reply` is non-empty only if the server requested a client certificate. We have none to
        // send, so the server may still refuse the connection.
        let may_be_refused = !reply.is_empty();
        self.transcript.extend_from_slice(&reply);
        reply.extend(message(FINISHED, &writing.finished(&self.transcript)));
        // Send a dummy ChangeCipherSpec record first, because some middleboxes expect one (RFC
        // 8446, appendix D.4).
        let mut records = frame_record([CHANGE_CIPHER, 3, 3], &[1]);
        records.extend(writing.seal(HANDSHAKE, &reply));
        self.stream.write_all(&records)?;
        Ok(TlsSession {
            reading: std::mem::take(&mut self.reading),
            writing: keys(&master_secret, "c ap traffic", &hash),
            may_be_refused,
        })
    }

    /// Sends the ClientHello, repeating it after a HelloRetryRequest, and returns the ServerHello.
    fn exchange_hellos(&mut self, hello: Vec<u8>) -> io::Result<Vec<u8>> {
        self.stream.write_all(&frame_record([HANDSHAKE, 3, 1], &hello))?;
        self.transcript.clone_from(&hello);
        let first = self.message()?;
        let reply = server_hello(&first)?;
        if !reply.is_retry() {
            return Ok(first);
        }
        let Some((_, cipher)) = reply.cipher() else {
            return Err(protocol_error("the server chose a cipher that was not offered"));
        };
        let cipher = cipher.ok_or_else(unusable_cipher)?;
        // After a retry, a hash replaces the first ClientHello in the transcript (RFC 8446, section
        // 4.4.1).
        let hash = message(MESSAGE_HASH, &cipher.hash().digest(&hello));
        let (group, _) = reply.share();
        let share = self.client.share(group)?;
        let hello = self.client.hello((group, &share), reply.cookie);
        self.stream.write_all(&frame_record([HANDSHAKE, 3, 3], &hello))?;
        self.transcript = [hash, first, hello].concat();
        let second = self.message()?;
        if server_hello(&second)?.is_retry() {
            return Err(protocol_error("a second HelloRetryRequest"));
        }
        Ok(second)
    }

    /// Reads the server's messages up to Finished. Returns the bytes to send in reply: an empty
    /// Certificate message if the server requested a client certificate, and nothing otherwise.
    fn read_server_flight(&mut self, keys: &TrafficKeys) -> io::Result<Vec<u8>> {
        let mut reply = Vec::new();
        loop {
            // CertificateVerify and Finished cover the transcript up to, but excluding, themselves.
            let transcript_len = self.transcript.len();
            let received = self.message()?;
            match received[0] {
                CERTIFICATE => self.inspect_certificate(&received, true),
                CERTIFICATE_VERIFY => {
                    let hash = keys.cipher.hash().digest(&self.transcript[..transcript_len]);
                    let signed = [&[b' '; 64][..], SIGNATURE_CONTEXT, &[0], &hash].concat();
                    self.verify_signature(&signed, Bytes(&received[4..]), true)?;
                }
                CERTIFICATE_REQUEST => {
                    let context = Bytes(&received[4..]).length_prefixed(1).unwrap_or_default();
                    reply =
                        message(CERTIFICATE, &[&[context.len() as u8], context, &[0; 3]].concat());
                }
                // `verify_signature` clears `self.certificate`. If it is still set, the server sent
                // a certificate without a CertificateVerify message, so reject the handshake.
                FINISHED if self.client.wants_proof && !self.certificate.is_empty() => {
                    return Err(protocol_error(
                        "the server did not prove that it has its certificate's private key",
                    ));
                }
                FINISHED => {
                    let expected = keys.finished(&self.transcript[..transcript_len]);
                    if !constant_time_eq(&received[4..], &expected) {
                        return Err(protocol_error("the handshake was modified in transit"));
                    }
                    return Ok(reply);
                }
                _ => {}
            }
        }
    }

    fn inspect_certificate(&mut self, message: &[u8], is_tls13: bool) {
        if let (Some(seen), Some(chain)) = (&mut self.seen, Chain::read(&message[4..], is_tls13)) {
            let path = (self.client.judge)(&chain);
            seen.certificate = Some(chain.summary(self.client.name, self.client.now, path));
            self.certificate = chain.leaf().whole.to_vec();
        }
    }

    /// Verifies the server's signature over the bytes in `signed`. Does nothing unless the client's
    /// `wants_proof` is set. If the algorithm is unsupported, the handshake continues, but the
    /// certificate no longer counts as trusted.
    ///
    /// TLS 1.3 does not allow RSA PKCS #1 v1.5 for handshake signatures.
    fn verify_signature(
        &mut self,
        signed: &[u8],
        mut proof: Bytes<'_>,
        is_tls13: bool,
    ) -> io::Result<()> {
        let certificate = std::mem::take(&mut self.certificate);
        if !self.client.wants_proof {
            return Ok(());
        }
        let code = proof.number(2);
        let signature = proof.length_prefixed(2).unwrap_or_default();
        let scheme =
            SCHEMES.iter().find(|(scheme_code, _)| Some(usize::from(*scheme_code)) == code);
        let scheme = scheme.filter(|(_, scheme)| !is_tls13 || !matches!(scheme, Scheme::Pkcs1(_)));
        let leaf = X509::read(&certificate);
        let is_valid = leaf
            .zip(scheme)
            .and_then(|(leaf, (_, scheme))| leaf.verify_signature(*scheme, signed, signature));
        if is_valid == Some(false) {
            return Err(protocol_error("the server's signature does not match its certificate"));
        }
        if let Some(Tls { certificate: Some(certificate), .. }) = &mut self.seen
            && is_valid.is_none()
            && certificate.trust == Some(Trust::Trusted)
        {
            certificate.trust = Some(Trust::Unsupported);
        }
        Ok(())
    }

    fn message(&mut self) -> io::Result<Vec<u8>> {
        match self.reading.next(self.stream)? {
            Some((HANDSHAKE, message)) => {
                self.transcript.extend_from_slice(&message);
                Ok(message)
            }
            Some(_) => Err(protocol_error("data within the handshake")),
            None => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }
}

fn unusable_cipher() -> io::Error {
    unsupported("the server chose an unsupported cipher")
}

fn server_hello(message: &[u8]) -> io::Result<ServerHello<'_>> {
    let body = message.strip_prefix(&[SERVER_HELLO]).and_then(|body| body.get(3..));
    body.and_then(ServerHello::read).ok_or_else(|| protocol_error("the server's hello is damaged"))
}

impl TlsSession {
    /// Reads the next application data. Returns an empty vector at the end of the stream.
    ///
    /// The call can be retried after an I/O error such as a timeout without losing data.
    pub fn read(&mut self, stream: &mut (impl Read + Write)) -> io::Result<Vec<u8>> {
        loop {
            let mut next = self.reading.next(stream);
            if self.may_be_refused {
                next = next.map_err(blame_client_certificate);
            }
            match next? {
                None => return Ok(Vec::new()),
                Some((DATA, data)) => {
                    self.may_be_refused = false;
                    return Ok(data);
                }
                Some(_) if self.writing.is_tls12() => {
                    return Err(unsupported("the server wants to renegotiate"));
                }
                Some((_, message)) if message[0] == KEY_UPDATE => {
                    self.reading.update_keys()?;
                    // The value 1 is `update_requested`: the server asks the client to update its
                    // keys too (RFC 8446, section 4.6.3).
                    if message[4..] == [1] {
                        let answer = self::message(KEY_UPDATE, &[0]);
                        stream.write_all(&self.writing.seal(HANDSHAKE, &answer))?;
                        self.writing = self.writing.next();
                    }
                }
                // Ignore session tickets, because this client never resumes a session.
                Some(_) => {}
            }
        }
    }

    pub fn write(&mut self, stream: &mut impl Write, text: &[u8]) -> io::Result<()> {
        let records = text.chunks(TEXT_LEN_MAX).map(|part| self.writing.seal(DATA, part));
        stream.write_all(&records.collect::<Vec<_>>().concat())
    }

    pub fn close(&mut self, stream: &mut impl Write) -> io::Result<()> {
        stream.write_all(&self.writing.seal(ALERT, &[1, CLOSE_NOTIFY]))
    }
}

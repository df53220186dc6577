//! A client's connection to a server, in plain text or inside TLS.
//!
//! No call blocks beyond the stream's deadline. The connection tracks its own traffic, so that it
//! can later be closed the way the server's protocol expects.

use std::cell::Cell;
use std::io::{self, Read, Write};
use std::sync::{Mutex, OnceLock};

use super::trust_cache;
use crate::base::crypto::hmac_sha256;
use crate::base::error::tidy_os_message;
use crate::model::script::CertRule;
use crate::model::{Certificate, Failure, FailureKind, Tls, Trust};
use crate::net::dial::failure_kind_of;
use crate::net::graceful_close::GracefulClose;
use crate::net::stream::TimedStream;
use crate::net::tls::{self, Chain, Client, Offer, TlsSession};
use crate::sys::files::ca_store::CaStore;
use crate::sys::threads::lock;
use crate::sys::{clock, files};

/// Maximum number of bytes returned by one read without TLS.
const READ_BYTES: usize = 4096;

/// A connection to a server, which starts in plain text and can be upgraded to TLS.
#[derive(Debug)]
pub struct Connection {
    pub stream: TimedStream,
    /// Tracks the traffic to determine how to close the connection gracefully.
    pub graceful_close: GracefulClose,
    /// The server's certificate in DER; empty if it has sent none.
    pub certificate: Vec<u8>,
    /// The set of cipher suites to offer in the TLS handshake.
    pub offer: Offer,
    /// Whether the TLS handshake names HTTP/1.1 as the protocol that follows.
    pub offers_http: bool,
    /// The CAs against which the server's certificate is verified.
    pub ca_store: CaStore,
    /// Whether the server rejected the cipher suites that we offered in the TLS handshake.
    pub is_offer_refused: bool,
    tls: Option<Box<TlsSession>>,
}

impl Connection {
    pub fn new(stream: TimedStream) -> Connection {
        Connection {
            stream,
            graceful_close: GracefulClose::default(),
            certificate: Vec::new(),
            offer: Offer::Usable,
            offers_http: false,
            ca_store: CaStore::WithSystem,
            is_offer_refused: false,
            tls: None,
        }
    }

    /// Performs a TLS handshake with the server named `host`. If `host` is empty, the name in the
    /// certificate is not checked. If `wants_proof` is set, the certificate counts as trusted only
    /// if the server proves that it holds the private key.
    ///
    /// The version, cipher and certificate are returned even if the handshake fails after receiving
    /// them.
    pub fn start_tls(&mut self, host: &str, wants_proof: bool) -> (Option<Tls>, io::Result<()>) {
        let seed = match seed() {
            Ok(seed) => seed,
            Err(error) => return (None, Err(error)),
        };
        let leaf_der = Cell::default();
        let validate = |chain: &Chain<'_>| {
            leaf_der.set(chain.leaf().whole.to_vec());
            trust_cache::best_path(chain, self.ca_store)
        };
        let mut client = Client::new(host, &seed, clock::wall(), &validate);
        client.wants_proof = wants_proof;
        client.offer = self.offer;
        client.offers_http = self.offers_http;

        let (details, session) = client.connect(&mut self.stream);
        self.certificate = leaf_der.take();
        match session {
            Ok(session) => {
                self.tls = Some(Box::new(session));
                (details, Ok(()))
            }
            Err(error) => {
                self.is_offer_refused = tls::is_refusal(&error);
                self.graceful_close.abandon();
                (details, Err(error))
            }
        }
    }

    /// Starts TLS for an HTTP request, and fails unless the server has a trusted certificate for
    /// `host`.
    pub fn start_trusted_tls(&mut self, host: &str) -> Result<(), Failure> {
        self.offers_http = true;
        let (details, handshake) = self.start_tls(host, true);
        evaluate_delivery_tls(details.as_ref(), handshake, CertRule::Trusted)
    }

    /// Writes all of `bytes`, encrypted if TLS is active.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.graceful_close.record_sent(bytes);
        match &mut self.tls {
            Some(tls) => tls.write(&mut self.stream, bytes),
            None => self.stream.write_all(bytes),
        }
    }

    /// Reads the next bytes. An empty result means that the server has closed the connection.
    pub fn receive(&mut self) -> io::Result<Vec<u8>> {
        let bytes = match &mut self.tls {
            Some(tls) => tls.read(&mut self.stream)?,
            None => {
                // Allocate on the heap, because a stack buffer would cost each waiting thread
                // another page of memory.
                let mut bytes = vec![0; READ_BYTES];
                let count = self.stream.read(&mut bytes)?;
                bytes.truncate(count);
                bytes
            }
        };
        self.graceful_close.record_received(&bytes);
        Ok(bytes)
    }

    /// Shuts down the sending side, after a `close_notify` alert if TLS is active.
    pub fn shutdown(&mut self) -> io::Result<()> {
        if let Some(tls) = &mut self.tls {
            // Ignore a failure to send the alert, because the connection is being closed anyway.
            let _ = tls.close(&mut self.stream);
        }
        self.stream.shutdown_write()
    }
}

/// Returns random bytes for one connection. They are derived from a secret that is read from the
/// operating system only once, because the read is slow on some systems.
fn seed() -> io::Result<[u8; 32]> {
    static SECRET: OnceLock<[u8; 32]> = OnceLock::new();
    static COUNT: Mutex<u64> = Mutex::new(0);
    let secret = match SECRET.get() {
        Some(secret) => secret,
        None => {
            let fresh =
                files::random_secret().map_err(|error| io::Error::other(error.to_string()))?;
            SECRET.get_or_init(|| fresh)
        }
    };
    let mut count = lock(&COUNT);
    *count += 1;
    Ok(hmac_sha256(secret, &count.to_be_bytes()))
}

/// Decides whether a check passes its TLS step, given the certificate and the handshake's outcome.
///
/// The handshake may fail because the server requires TLS features that this client doesn't
/// support. The step still passes in that case if `is_last` marks it as the script's last step, and
/// the server sent a certificate that satisfies `rule`. The `trusted` rule is an exception: it
/// always requires a complete handshake.
pub fn evaluate_tls(
    details: Option<&Tls>,
    handshake: io::Result<()>,
    rule: CertRule,
    is_last: bool,
) -> Result<(), Failure> {
    let certificate = details.and_then(|details| details.certificate.as_ref());
    if let Some(certificate) = certificate {
        check_certificate(certificate, rule)?;
    }

    let Err(error) = handshake else {
        if rule != CertRule::Warn && certificate.is_none() {
            let text = "its certificate can't be read".to_string();
            return Err(Failure { why: FailureKind::Unsupported, text });
        }
        return Ok(());
    };

    let failure = io_failure("TLS", &error);
    // For `CertRule::Trusted`, the certificate alone is not enough, because anybody can present a
    // copy. Only a complete handshake proves that the server has the private key.
    let is_certificate_usable = certificate.is_some() && rule != CertRule::Trusted;
    if is_last && is_certificate_usable && failure.why == FailureKind::Unsupported {
        return Ok(());
    }
    Err(failure)
}

/// Like [`evaluate_tls`], for the delivery of an alert or an export. If the issuer is unknown, the
/// error names any environment variable that hides the system's CAs.
pub fn evaluate_delivery_tls(
    details: Option<&Tls>,
    handshake: io::Result<()>,
    rule: CertRule,
) -> Result<(), Failure> {
    let Err(mut failure) = evaluate_tls(details, handshake, rule, false) else { return Ok(()) };
    let certificate = details.and_then(|details| details.certificate.as_ref());
    let trust = certificate.filter(|it| it.flaw.is_none()).and_then(|it| it.trust);
    if rule == CertRule::Trusted
        && trust >= Some(Trust::UnknownAuthority)
        && let Some(cause) = CaStore::WithSystem.describe_override()
    {
        failure.text += &format!("; {cause}");
    }
    Err(failure)
}

/// Fails if the certificate has a problem that is not allowed under `rule`.
fn check_certificate(certificate: &Certificate, rule: CertRule) -> Result<(), Failure> {
    let (why, problem) = match (rule, certificate.flaw, certificate.trust) {
        (CertRule::Warn, ..) => return Ok(()),
        (_, Some(flaw), _) => (FailureKind::Mismatch, flaw.description()),
        (CertRule::Required, ..) | (_, _, None | Some(Trust::Trusted)) => return Ok(()),
        (_, _, Some(trust)) if trust.is_inconclusive() => {
            (FailureKind::Unsupported, trust.description())
        }
        (_, _, Some(trust)) => (FailureKind::Mismatch, trust.description()),
    };
    Err(Failure { why, text: format!("its certificate {problem}") })
}

/// Converts an I/O error during `operation`, such as "read", into a probe's failure.
pub fn io_failure(operation: &str, error: &io::Error) -> Failure {
    let why = failure_kind_of(error);
    let cause = match why {
        FailureKind::Timeout => "timed out".to_string(),
        _ => tidy_os_message(&error),
    };
    Failure { why, text: format!("{operation}: {cause}") }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use super::*;
    use crate::model::{Flaw, Wall};

    #[test]
    fn tls_results_depend_on_handshake_and_certificate() {
        let ended = |kind: Option<ErrorKind>| kind.map_or(Ok(()), |kind| Err(kind.into()));
        let (lacks, broken) = (Some(ErrorKind::Unsupported), Some(ErrorKind::InvalidData));
        let (warn, required, trusted) = (CertRule::Warn, CertRule::Required, CertRule::Trusted);
        let (none, good) = (None, Some((None, Trust::Trusted)));
        let bad = Some((Some(Flaw::Expired), Trust::Trusted));
        let (own, alone) = (Some((None, Trust::SelfSigned)), Some((None, Trust::NoAuthorities)));
        for (kind, certificate, rule, is_last, why) in [
            (None, good, warn, false, None),
            (None, bad, warn, false, None),
            (None, bad, required, false, Some(FailureKind::Mismatch)),
            (None, none, warn, false, None),
            (None, none, required, false, Some(FailureKind::Unsupported)),
            (lacks, good, required, true, None),
            (lacks, good, warn, false, Some(FailureKind::Unsupported)),
            (lacks, bad, required, true, Some(FailureKind::Mismatch)),
            (lacks, none, warn, true, Some(FailureKind::Unsupported)),
            (broken, good, warn, true, Some(FailureKind::Mismatch)),
            (None, own, required, false, None),
            (None, own, trusted, false, Some(FailureKind::Mismatch)),
            (None, alone, trusted, false, Some(FailureKind::Unsupported)),
            (None, bad, trusted, false, Some(FailureKind::Mismatch)),
            (None, good, trusted, false, None),
            (None, none, trusted, false, Some(FailureKind::Unsupported)),
            // The server did not prove that its certificate is its own.
            (lacks, good, trusted, true, Some(FailureKind::Unsupported)),
        ] {
            let certificate = certificate.map(|(flaw, trust)| Certificate {
                until: Wall(0),
                from: None,
                issuer: String::new(),
                flaw,
                trust: Some(trust),
                redirect: None,
            });
            let (version, cipher) = (String::new(), String::new());
            let seen = Tls { version, cipher, certificate };
            let judged = evaluate_tls(Some(&seen), ended(kind), rule, is_last);
            let case = format!("{kind:?} {seen:?} {rule} {is_last}");
            assert_eq!(judged.err().map(|failure| failure.why), why, "{case}");
        }
    }
}

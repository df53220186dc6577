//! A connection on which somebody talks to a server, in clear or inside TLS. Each call ends at the
//! stream's deadline. It remembers what it needs to leave the server properly.

use std::cell::Cell;
use std::io::{self, Read, Write};
use std::sync::{Mutex, OnceLock};

use super::trust_cache;
use crate::base::crypto::hmac_sha256;
use crate::model::script::CertRule;
use crate::model::{Failure, Tls};
use crate::net::graceful_close::GracefulClose;
use crate::net::stream::TimedStream;
use crate::net::tls::{self, Chain, Client, Offer, TlsSession};
use crate::probe::tcp::judge_tls;
use crate::sys::clock;
use crate::sys::files;

/// Most bytes taken by one read in clear.
const READ_BYTES: usize = 4096;

#[derive(Debug)]
pub struct Connection {
    pub stream: TimedStream,
    pub leave: GracefulClose,
    /// The server's own, if it has shown one.
    pub certificate: Vec<u8>,
    /// What the client offers when TLS starts.
    pub(crate) offer: Offer,
    /// The server turned down `offer`.
    pub(crate) is_offer_refused: bool,
    tls: Option<Box<TlsSession>>,
}

impl Connection {
    pub fn new(stream: TimedStream) -> Connection {
        Connection {
            stream,
            leave: GracefulClose::default(),
            certificate: Vec::new(),
            offer: Offer::Usable,
            is_offer_refused: false,
            tls: None,
        }
    }

    /// Begins TLS with this host; empty: any. Also returns what the server says about itself. `wants_proof`:
    /// it has to prove that its certificate is its own.
    pub fn begin(&mut self, host: &str, wants_proof: bool) -> (Option<Tls>, io::Result<()>) {
        let seed = match seed() {
            Ok(seed) => seed,
            Err(error) => return (None, Err(error)),
        };
        let shown = Cell::default();
        let judge = |chain: &Chain<'_>| {
            shown.set(chain.own().whole.to_vec());
            trust_cache::path(chain)
        };
        let mut client = Client::new(host, &seed, clock::wall(), &judge);
        client.wants_proof = wants_proof;
        client.offer = self.offer;
        let (seen, session) = client.connect(&mut self.stream);
        self.certificate = shown.take();
        if let Err(error) = &session {
            self.is_offer_refused = tls::is_refusal(error);
            self.leave.fall_silent();
        }
        (seen, session.map(|session| self.tls = Some(Box::new(session))))
    }

    /// Begins TLS with this host, and with nobody else: nothing may be said before that.
    pub fn begin_trusted(&mut self, host: &str) -> Result<(), Failure> {
        let (seen, handshake) = self.begin(host, true);
        judge_tls(seen.as_ref(), handshake, CertRule::Trusted, false)
    }

    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.leave.said(bytes);
        match &mut self.tls {
            Some(tls) => tls.write(&mut self.stream, bytes),
            None => self.stream.write_all(bytes),
        }
    }

    /// What comes next; empty at the end.
    pub fn hear(&mut self) -> io::Result<Vec<u8>> {
        let bytes = match &mut self.tls {
            Some(tls) => tls.read(&mut self.stream)?,
            None => {
                // Not on the stack: that would cost each of many waiting threads a page.
                let mut bytes = vec![0; READ_BYTES];
                let count = self.stream.read(&mut bytes)?;
                bytes.truncate(count);
                bytes
            }
        };
        self.leave.heard(&bytes);
        Ok(bytes)
    }

    /// Says that nothing more will be sent, first inside TLS.
    pub fn end(&mut self) -> io::Result<()> {
        if let Some(tls) = &mut self.tls {
            // Whether it arrives changes nothing.
            let _ = tls.close(&mut self.stream);
        }
        self.stream.end_writing()
    }
}

/// Random bytes for one connection. Only the first come from the system, as some systems take long.
fn seed() -> io::Result<[u8; 32]> {
    static FIRST: OnceLock<[u8; 32]> = OnceLock::new();
    static COUNT: Mutex<u64> = Mutex::new(0);
    let first = match FIRST.get() {
        Some(first) => first,
        None => {
            let fresh = files::secret().map_err(|error| io::Error::other(error.to_string()))?;
            FIRST.get_or_init(|| fresh)
        }
    };
    let mut count = COUNT.lock().expect("count of connections");
    *count += 1;
    Ok(hmac_sha256(first, &count.to_be_bytes()))
}

//! A minimal TLS 1.3 (RFC 8446) and TLS 1.2 client for probes.
//!
//! The client exchanges data with a server and inspects the server's certificate. With older TLS
//! versions it only reads the certificate, which is sent in plaintext. Section numbers refer to RFC
//! 8446 unless another RFC is named.
//!
//! The certificate chain is always evaluated, but the server's handshake signature is verified only
//! if [`Client::wants_proof`] is set. Without that check, a man in the middle could impersonate the
//! server, so the session must not carry secrets.
//!
//! An error has the kind `Unsupported` if another client might have succeeded. The server is
//! untrusted, so the size of everything it sends is limited.

mod bytes;
mod der;
mod hello;
mod keys;
mod names;
mod path;
mod path_rules;
mod records;
mod refusal;
mod session;
mod signature;
mod x509;

pub use hello::{Client, Offer};
pub use names::{is_issued_for, labels};
pub use path::{CertPath, Chain};
pub use path_rules::is_authority;
pub use refusal::is_refusal;
pub use session::TlsSession;

use std::io;

/// Creates an error for a server that violates TLS or speaks another protocol.
fn protocol_error(text: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// Creates an error for a server that requires a feature that this client does not implement.
fn unsupported(text: &str) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, text)
}

#[cfg(test)]
pub mod tests;

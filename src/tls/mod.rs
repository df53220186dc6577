//! A client of TLS 1.3 (RFC 8446) and 1.2, just enough for probing: it talks to a server, and reads what
//! the server's certificate says. Older versions send the certificate in clear: it is read, and no more.
//! Section numbers are those of RFC 8446, except where another one is named.
//!
//! Who vouches for the server's certificate is always found out. But only with [`Client::wants_proof`] does
//! the server have to prove that the certificate is its own: without that, somebody in between could take its
//! place, and no secrets belong inside.
//!
//! Errors are of the kind `Unsupported` where another client might get in. A server is a stranger:
//! whatever it sends is bounded.

mod bytes;
mod der;
mod hello;
mod keys;
mod names;
mod path;
mod records;
mod refusal;
mod rules;
mod session;
mod signature;
mod x509;

pub use hello::{Client, Offer};
pub use names::labels;
pub use path::{CertPath, Chain};
pub(crate) use refusal::is_refusal;
pub use session::TlsSession;

use std::io;

/// The server breaks the rules of TLS, or speaks something else.
fn bad(text: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// This client lacks what the server wants.
fn unsupported(text: &str) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, text)
}

#[cfg(test)]
pub(crate) mod tests;

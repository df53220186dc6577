//! Scripts, which define what a probe sends and expects after connecting.
//!
//! Scripts work for both line-based and binary protocols. This module defines their steps and the
//! escape syntax of their text. The probe's script runner executes them.

pub mod preset;

use std::time::Duration;

use crate::base::keyword::words;
use crate::base::text::hex;
use crate::base::units::HostPort;

/// Default timeout for a probe that has a script.
///
/// It leaves time for lost packets, which can add up to two seconds to a round trip. It also covers
/// the six seconds by which Postfix delays its greeting to detect spammers
/// (`postscreen_greet_wait`).
pub const SCRIPT_TIMEOUT: Duration = Duration::from_secs(9);
pub const STEPS_MAX: usize = 32;
/// Maximum length of each list of expected or rejected patterns in a script step.
pub const PATTERNS_MAX: usize = 16;
/// Maximum length of a pattern or of the data in a `send` step.
pub const TEXT_BYTES_MAX: usize = 4096;
/// Maximum number of received bytes to buffer while waiting for a match.
pub const RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of bytes to search for a text. Beyond that, the target's state is unknown.
pub const SEARCHED_BYTES_MAX: usize = 16 << 20;

/// A sequence of steps. With an empty script, a probe succeeds as soon as it connects.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Script {
    pub steps: Vec<Step>,
}

impl Script {
    pub fn has_tls(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Tls(_)))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    Send(Vec<u8>),
    Expect(Expect),
    Tls(StartTls),
}

/// A step that performs a TLS handshake. All later steps are encrypted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StartTls {
    /// The server name to request and verify, or an empty string to accept any name. With
    /// [`CertRule::Trusted`], an empty name defaults to the target's host, if that is known.
    pub host: String,
    /// The rule that the user has set, if any.
    pub cert: Option<CertRule>,
}

impl StartTls {
    /// Returns the default handshake with the server at `address`. Certificates rarely list IP
    /// addresses, so any name is accepted for one of those.
    pub fn for_address(address: &HostPort) -> StartTls {
        let is_named = address.literal().is_none();
        StartTls {
            host: if is_named { address.host.to_string() } else { String::new() },
            cert: None,
        }
    }
}

words! {
    /// How to treat a certificate that is expired, not yet valid, or issued for another name.
    pub enum CertRule {
        /// An invalid certificate produces a warning, but the target still counts as up.
        Warn = "warn",
        /// An invalid certificate fails the probe.
        Required = "required",
        /// Like `Required`, but the certificate must also chain to a CA that the agent's host
        /// trusts.
        Trusted = "trusted",
    }
}

/// A step that waits until any one of its patterns is received. Patterns are never empty.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Expect {
    /// Patterns that can match anywhere in the response.
    pub anywhere: Vec<Vec<u8>>,
    /// Patterns that must match at the start of the response.
    pub start: Vec<Vec<u8>>,
    /// Patterns that fail the probe immediately if one of them matches at the start of the
    /// response, or at the start of any line in it.
    pub reject: Vec<Vec<u8>>,
}

/// Decodes the escape sequences `\r`, `\n`, `\t`, `\\` and `\xHH`.
///
/// # Errors
///
/// Fails on any other escape sequence, with a message that lists the valid ones.
pub fn unescape(text: &str) -> Result<Vec<u8>, String> {
    const INVALID_ESCAPE: &str = "expected \\r, \\n, \\t, \\\\ or \\xHH after a backslash";

    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        if byte != b'\\' {
            bytes.push(byte);
            continue;
        }
        bytes.push(match rest.next() {
            Some(b'r') => b'\r',
            Some(b'n') => b'\n',
            Some(b't') => b'\t',
            Some(b'\\') => b'\\',
            Some(b'x') => {
                let (high, low) = rest.next().zip(rest.next()).ok_or(INVALID_ESCAPE)?;
                hex::decode_pair(high, low).ok_or(INVALID_ESCAPE)?
            }
            _ => return Err(INVALID_ESCAPE.to_string()),
        });
    }
    Ok(bytes)
}

/// Escapes backslashes, invalid UTF-8, and control characters other than CR, LF and tab. This is
/// the inverse of [`unescape`].
pub fn escape(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '\\' => text.push_str("\\\\"),
                '\r' | '\n' | '\t' => text.push(c),
                c if c.is_control() => push_hex(&mut text, c.to_string().as_bytes()),
                c => text.push(c),
            }
        }
        push_hex(&mut text, chunk.invalid());
    }
    text
}

fn push_hex(text: &mut String, bytes: &[u8]) {
    text.extend(bytes.iter().map(|byte| format!("\\x{byte:02x}")));
}

#[cfg(test)]
pub fn unhex(text: &str) -> Result<Vec<u8>, String> {
    let digits: Option<Vec<u8>> =
        text.bytes().filter(|b| *b != b' ').map(hex::decode_digit).collect();
    let digits = digits.ok_or("expected hex digits")?;
    Ok(digits.as_chunks().0.iter().map(|[high, low]| high << 4 | low).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_escaped_and_unescaped() {
        for (text, bytes) in [
            ("", &b""[..]),
            ("EHLO x\r\n", b"EHLO x\r\n"),
            (r"EHLO x\r\n", b"EHLO x\r\n"),
            (r"\x00\xfF\t\\", b"\x00\xff\t\\"),
            ("é", "é".as_bytes()),
        ] {
            assert_eq!(unescape(text).unwrap(), bytes, "{text:?}");
            assert_eq!(unescape(&escape(bytes)).unwrap(), bytes, "{text:?}");
        }
        for bad in ["\\", "\\x", "\\x1", "\\xg0", "\\q", "a\\"] {
            assert!(unescape(bad).is_err(), "{bad:?}");
        }
        let all: Vec<u8> = (0..=255).collect();
        assert_eq!(unescape(&escape(&all)).unwrap(), all);
        assert!(!escape(&all).contains('\u{1b}'));
    }
}

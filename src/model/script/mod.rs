//! Scripts: what to send and expect once connected, for any line or binary protocol. Here are the
//! steps and their text form; `talk` plays them.

pub mod preset;

use std::time::Duration;

use crate::base::keyword::words;

/// The timeout of a probe with a script where none is given. A lost packet costs up to two seconds, and each
/// round trip may lose one. Postfix greets after six seconds (`postscreen_greet_wait`), as senders of spam do
/// not wait for that.
pub const SCRIPT_TIMEOUT: Duration = Duration::from_secs(9);
pub const STEPS_MAX: usize = 32;
/// Most texts that one step expects, and most that it rejects.
pub const PATTERNS_MAX: usize = 16;
/// Longest text that is expected or sent, in bytes.
pub const TEXT_BYTES_MAX: usize = 4096;
/// Most bytes kept of what has arrived while a script is played.
pub const KEPT_BYTES_MAX: usize = 64 * 1024;

/// The steps, in order. Without steps, a connection is enough.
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

/// Begin TLS. Whatever follows is said inside.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StartTls {
    /// Which host is meant; empty: any. With [`CertRule::Trusted`], it is the target's address, if that is
    /// known.
    pub host: String,
    pub cert: CertRule,
}

words! {
    /// What happens if a certificate is bad: expired, not valid yet or for another name.
    #[derive(Default)]
    pub enum CertRule {
        /// The target is up, with a warning.
        #[default]
        Warn = "warn",
        /// The probe fails.
        Required = "required",
        /// It also fails if no authority that the agent's host trusts has signed the certificate.
        Trusted = "trusted",
    }
}

/// What has to arrive: one of these texts. Each has a byte at least.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Expect {
    pub anywhere: Vec<Vec<u8>>,
    /// The answer has to begin with it.
    pub start: Vec<Vec<u8>>,
    /// Texts that make the probe fail at once, at the beginning of the answer or of a line.
    pub reject: Vec<Vec<u8>>,
}

/// Decodes a text with the escapes `\r`, `\n`, `\t`, `\\` and `\xHH`. Errors: what was expected.
pub fn unescape(text: &str) -> Result<Vec<u8>, String> {
    let expected = || "expected \\r, \\n, \\t, \\\\ or \\xHH after a backslash".to_string();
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
                let mut digit = || char::from(rest.next()?).to_digit(16);
                let (high, low) = digit().zip(digit()).ok_or_else(expected)?;
                (high * 16 + low) as u8
            }
            _ => return Err(expected()),
        });
    }
    Ok(bytes)
}

/// The opposite of [`unescape`]. Only printable characters remain.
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
    for byte in bytes {
        text.push_str(&format!("\\x{byte:02x}"));
    }
}

#[cfg(test)]
pub fn unhex(text: &str) -> Result<Vec<u8>, String> {
    let hex_digit = |byte| char::from(byte).to_digit(16).map(|digit| digit as u8);
    let digits: Option<Vec<u8>> = text.bytes().filter(|b| *b != b' ').map(hex_digit).collect();
    let digits = digits.ok_or("expected hex digits")?;
    Ok(digits.chunks_exact(2).map(|p| p[0] << 4 | p[1]).collect())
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

//! Percent-encoding (RFC 3986, section 2.1).

use crate::base::text::hex;

/// Decodes percent-encoding. Returns `None` for an invalid escape or invalid UTF-8.
pub fn percent_decode(text: &str) -> Option<String> {
    String::from_utf8(percent_decode_bytes(text)?).ok()
}

/// Like [`percent_decode_leniently`], but also replaces invalid UTF-8.
pub fn percent_decode_lossily(text: &str) -> String {
    let bytes = percent_decode_bytes(&escape_stray_percents(text)).unwrap_or_default();
    String::from_utf8_lossy_owned(bytes)
}

fn percent_decode_bytes(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        if byte == b'%' {
            bytes.push(hex::decode_pair(rest.next()?, rest.next()?)?);
        } else {
            bytes.push(byte);
        }
    }
    Some(bytes)
}

/// Like [`percent_decode`], but keeps a `%` that does not start an escape, as browsers do.
/// Returns `text` unchanged if the result is not UTF-8.
pub fn percent_decode_leniently(text: &str) -> String {
    percent_decode(&escape_stray_percents(text)).unwrap_or_else(|| text.to_string())
}

/// Encodes each `%` that does not start an escape.
pub(super) fn escape_stray_percents(text: &str) -> String {
    let mut parts = text.split('%');
    let mut escaped = parts.next().unwrap_or_default().to_string();
    for part in parts {
        let is_escape = part.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
        escaped.extend([if is_escape { "%" } else { "%25" }, part]);
    }
    escaped
}

/// Percent-encodes every byte that is not visible ASCII, because such bytes can't appear in an HTTP
/// request line. Other bytes are unchanged.
pub fn encode_non_ascii(bytes: &[u8]) -> String {
    encode_except(bytes, u8::is_ascii_graphic)
}

/// Percent-encodes text for use in a path or query.
pub fn percent_encode(text: &str) -> String {
    encode_except(text.as_bytes(), is_unreserved)
}

/// Returns whether a byte may appear unencoded in every part of a URL (RFC 3986, section 2.3).
fn is_unreserved(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~".contains(byte)
}

/// Percent-encodes every byte for which `is_literal` returns `false`.
fn encode_except(bytes: &[u8], is_literal: fn(&u8) -> bool) -> String {
    let mut output = String::new();
    for byte in bytes {
        if is_literal(byte) {
            output.push(char::from(*byte));
        } else {
            output += &format!("%{byte:02X}");
        }
    }
    output
}

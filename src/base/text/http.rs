//! The characters that are allowed in the parts of an HTTP message (RFC 9110, section 5).

/// Splits a URL without its scheme into the authority and the rest, which may be empty.
pub fn split_authority(url: &str) -> (&str, &str) {
    url.split_at(url.find(['/', '?', '#']).unwrap_or(url.len()))
}

/// Returns whether `text` is a valid method or header name.
pub fn is_token(text: &[u8]) -> bool {
    !text.is_empty()
        && text.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_!#$%&'*+.^`|~".contains(byte))
}

/// Returns whether `text` is a valid header value, which excludes all control characters but tab.
pub fn is_header_value(text: &[u8]) -> bool {
    text.iter().all(|byte| *byte == b'\t' || !byte.is_ascii_control())
}

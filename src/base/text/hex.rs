//! Converts between bytes and hexadecimal digits.

/// Encodes each byte as two lowercase digits.
pub fn encode(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the value of an uppercase or lowercase digit, or `None` for any other character.
pub fn decode_digit(digit: u8) -> Option<u8> {
    char::from(digit).to_digit(16).map(|value| value as u8)
}

/// Returns the byte that two hex digits encode, or `None` if either is not a hex digit.
pub fn decode_pair(high: u8, low: u8) -> Option<u8> {
    Some(decode_digit(high)? * 16 + decode_digit(low)?)
}

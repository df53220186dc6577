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

/// Parses a number that is written with exactly `len` lowercase digits.
pub fn parse_number(text: &str, len: usize) -> Result<u128, String> {
    // `from_str_radix` alone would also accept a sign, uppercase digits and other lengths.
    let is_canonical =
        text.len() == len && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    match u128::from_str_radix(text, 16) {
        Ok(number) if is_canonical => Ok(number),
        _ => Err(format!("expected {len} hex digits")),
    }
}

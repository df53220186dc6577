//! Normalizes text files that other programs have saved.
//!
//! Handles byte order marks, UTF-16 (which PowerShell's `>` writes), CR and CRLF line endings, and
//! the curly quotes and non-breaking spaces that editors put into JSON. Lines and columns are
//! preserved, so a position in the result is also a position in the original file.

use std::borrow::Cow;

use super::QUOTES;

/// Converts text to UTF-8 with LF line endings and no byte order mark.
///
/// Invalid UTF-8 is passed through, so that the caller's parser can report its position.
pub fn normalize(bytes: &[u8]) -> Cow<'_, [u8]> {
    // If there is no byte order mark, detect UTF-16 by the zero byte in each ASCII character.
    let text = match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => Cow::Borrowed(rest),
        [0xff, 0xfe, rest @ ..] => decode_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => decode_utf16(rest, u16::from_be_bytes),
        [(1..), 0, (1..), 0, ..] => decode_utf16(bytes, u16::from_le_bytes),
        [0, (1..), 0, (1..), ..] => decode_utf16(bytes, u16::from_be_bytes),
        _ => Cow::Borrowed(bytes),
    };
    if !text.contains(&b'\r') {
        return text;
    }
    let mut out = Vec::with_capacity(text.len());
    for (index, &byte) in text.iter().enumerate() {
        if byte != b'\r' {
            out.push(byte);
        } else if text.get(index + 1) != Some(&b'\n') {
            out.push(b'\n');
        }
    }
    Cow::Owned(out)
}

/// Converts UTF-16 to UTF-8. `from_bytes` determines the byte order.
fn decode_utf16(bytes: &[u8], from_bytes: fn([u8; 2]) -> u16) -> Cow<'static, [u8]> {
    let units = bytes.chunks_exact(2).map(|pair| from_bytes([pair[0], pair[1]]));
    Cow::Owned(String::from_utf16_lossy(&units.collect::<Vec<_>>()).into_bytes())
}

/// Like [`normalize`], but also repairs JSON that was edited in a word processor.
///
/// Curly quotes that delimit a string become straight quotes, and Unicode spaces between tokens
/// become ASCII spaces. The contents of strings are unchanged.
pub fn normalize_json(bytes: &[u8]) -> Cow<'_, [u8]> {
    let normalized = normalize(bytes);
    let Some(text) = std::str::from_utf8(&normalized).ok().filter(|text| !text.is_ascii()) else {
        return normalized;
    };
    let mut out = String::with_capacity(text.len());
    // The quote character that opened the current string, or `None` outside a string.
    let mut opening_quote = None;
    let mut is_escaped = false;
    for char in text.chars() {
        // Curly quotes are ordinary text inside a string that began with a straight quote.
        let is_quote = char == '"' || (opening_quote != Some('"') && "“”„‟″".contains(char));
        if is_escaped {
            is_escaped = false;
            out.push(char);
        } else if is_quote {
            opening_quote = if opening_quote.is_some() { None } else { Some(char) };
            out.push('"');
        } else if opening_quote.is_some() {
            is_escaped = char == '\\';
            out.push(char);
        } else if char == '\u{200b}' || (char.is_whitespace() && !char.is_ascii()) {
            // U+200B is the zero-width space, which Unicode does not classify as whitespace.
            out.push(' ');
        } else {
            out.push(char);
        }
    }
    Cow::Owned(out.into_bytes())
}

/// Like [`normalize_json`], but also replaces the comma after the last item of a list or an object
/// with a space.
pub fn normalize_handwritten_json(bytes: &[u8]) -> Cow<'_, [u8]> {
    let mut text = normalize_json(bytes);
    let mut is_in_string = false;
    let mut is_escaped = false;
    let mut follows_value = false;
    // The position of the previous token, if that is a comma after a value.
    let mut comma = None;
    for index in 0..text.len() {
        let byte = text[index];
        if is_in_string {
            is_in_string = is_escaped || byte != b'"';
            is_escaped = !is_escaped && byte == b'\\';
        } else if !byte.is_ascii_whitespace() {
            if let (Some(position), b']' | b'}') = (comma, byte) {
                text.to_mut()[position] = b' ';
            }
            comma = (byte == b',' && follows_value).then_some(index);
            follows_value = !matches!(byte, b'[' | b'{' | b',' | b':');
            is_in_string = byte == b'"';
        }
    }
    text
}

/// Decodes a file that holds a single value, such as a token, and strips surrounding whitespace and
/// quotes.
pub fn single_value(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&normalize(bytes)).trim().trim_matches(QUOTES).to_string()
}

/// Decodes `bytes` as UTF-8 if they are valid, and as Latin-1 otherwise.
pub fn utf8_or_latin1(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) => text.to_string(),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn text_is_read_as_any_program_saves_it() {
        let text = "nas 10.0.0.7:445\nweb – 🦀\n";
        let windows = text.replace('\n', "\r\n");
        for saved in [
            text.as_bytes().to_vec(),
            format!("\u{feff}{text}").into_bytes(),
            windows.clone().into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            utf16(&format!("\u{feff}{windows}"), u16::to_le_bytes),
            utf16(&format!("\u{feff}{windows}"), u16::to_be_bytes),
            utf16(text, u16::to_le_bytes),
            utf16(text, u16::to_be_bytes),
        ] {
            assert_eq!(normalize(&saved), text.as_bytes(), "{saved:?}");
        }
        for saved in ["secret", " secret \r\n", "\"secret\"\n", "“secret”"] {
            assert_eq!(
                single_value(&utf16(&format!("\u{feff}{saved}"), u16::to_le_bytes)),
                "secret"
            );
        }
        assert_eq!(normalize(b"\xff\xfea"), &b""[..]);
        assert_eq!(normalize(b"a\xe4"), &b"a\xe4"[..]);
    }

    #[test]
    fn only_quotes_and_spaces_around_json_strings_are_changed() {
        for (saved, expected) in [
            ("{ “a”: „b“ }", r#"{ "a": "b" }"#),
            ("{\u{a0}\"a\":\u{202f}\"“b”\u{a0}c\" }", "{ \"a\": \"“b”\u{a0}c\" }"),
            (r#"["\"“", “x\”y”, 1] "#, r#"["\"“", "x\”y", 1] "#),
            ("[“open", "[\"open"),
        ] {
            assert_eq!(
                String::from_utf8(normalize_json(saved.as_bytes()).into()).unwrap(),
                expected
            );
            assert_eq!(saved.chars().count(), expected.chars().count());
        }
    }
}

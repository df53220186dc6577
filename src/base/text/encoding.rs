//! Decodes the text files that users write.
//!
//! A file is UTF-8, unless its byte order mark says UTF-16, which PowerShell's `>` writes. Lines and
//! columns are preserved, so a position in the result is also a position in the original file.

use std::borrow::Cow;

use super::QUOTES;

/// Returns the text of a file, with LF line endings and without a byte order mark.
///
/// # Errors
///
/// Names the line of the first invalid or zero byte. Zero bytes usually mean UTF-16 without a mark.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, String> {
    let mut text = match bytes {
        [0xff, 0xfe, rest @ ..] => decode_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => decode_utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => decode_utf8(rest),
    };
    if text.contains('\r') {
        text = text.replace("\r\n", "\n").replace('\r', "\n").into();
    }
    let Some(zero) = text.find('\0') else { return Ok(text) };
    let line = text[..zero].split('\n').count();
    let is_json = text.trim_start().starts_with(['{', '[']);
    let in_excel = if is_json { "" } else { " (in Excel, as \"CSV UTF-8\")" };
    Err(format!("line {line}: not UTF-8 text: save the file as UTF-8{in_excel}"))
}

/// Decodes UTF-8. The first invalid byte becomes a zero, which ends the text.
fn decode_utf8(bytes: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(error) => String::from_utf8_lossy(&bytes[..error.valid_up_to()]) + "\0",
    }
}

/// Decodes UTF-16 in the byte order of `from_bytes`. Anything invalid becomes a zero.
fn decode_utf16(bytes: &[u8], from_bytes: fn([u8; 2]) -> u16) -> Cow<'static, str> {
    let units = bytes.chunks(2).map(|pair| pair.try_into().map_or(0, from_bytes));
    char::decode_utf16(units).map(Result::unwrap_or_default).collect()
}

/// Like [`decode`], but also repairs JSON that was written by hand or in a word processor.
///
/// Curly quotes that delimit a string become straight quotes. Unicode spaces between tokens, and the
/// comma after the last item of a list or an object, become ASCII spaces.
pub fn decode_json(bytes: &[u8]) -> Result<Cow<'_, [u8]>, String> {
    let text = decode(bytes)?;
    // The repaired form of `text[..copied]`. A large file that needs no repair is not copied.
    let mut repaired = String::new();
    let mut copied = 0;
    // The quote character that opened the current string, or `None` outside a string.
    let mut opening_quote = None;
    let mut is_escaped = false;
    let mut follows_value = false;
    for (index, char) in text.char_indices() {
        let end = index + char.len_utf8();
        let mut replacement = char;
        // Curly quotes are ordinary text inside a string that began with a straight quote.
        let is_curly = opening_quote != Some('"') && matches!(char, '“' | '”' | '„' | '‟' | '″');
        if is_escaped {
            is_escaped = false;
        } else if char == '"' || is_curly {
            opening_quote = opening_quote.xor(Some(char));
            follows_value = true;
            replacement = '"';
        } else if opening_quote.is_some() {
            is_escaped = char == '\\';
        } else if !is_space(char) {
            let is_last = || text[end..].trim_start_matches(is_space).starts_with([']', '}']);
            if char == ',' && follows_value && is_last() {
                replacement = ' ';
            }
            follows_value = !matches!(char, '[' | '{' | ',' | ':');
        } else if !char.is_ascii() {
            replacement = ' ';
        }
        if replacement != char {
            repaired.push_str(&text[copied..index]);
            repaired.push(replacement);
            copied = end;
        }
    }
    Ok(match text {
        Cow::Borrowed(text) if copied == 0 => text.as_bytes().into(),
        text => (repaired + &text[copied..]).into_bytes().into(),
    })
}

fn is_space(char: char) -> bool {
    // U+200B is the zero-width space, which Unicode does not classify as whitespace.
    char.is_whitespace() || char == '\u{200b}'
}

/// Decodes a file that holds a single value, such as a token, and strips surrounding whitespace and
/// quotes.
pub fn single_value(bytes: &[u8]) -> Result<String, String> {
    Ok(decode(bytes)?.trim().trim_matches(QUOTES).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn text_is_read_as_any_program_saves_it() {
        let text = "nas 10.0.0.7:445\nweb – 🦀 \u{fffd}\n";
        let windows = text.replace('\n', "\r\n");
        for saved in [
            text.as_bytes().to_vec(),
            format!("\u{feff}{text}").into_bytes(),
            windows.clone().into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            utf16(&format!("\u{feff}{windows}"), u16::to_le_bytes),
            utf16(&format!("\u{feff}{windows}"), u16::to_be_bytes),
        ] {
            assert_eq!(decode(&saved).unwrap(), text, "{saved:?}");
        }
        for saved in ["secret", " secret \r\n", "\"secret\"\n", "“secret”"] {
            let saved = utf16(&format!("\u{feff}{saved}"), u16::to_le_bytes);
            assert_eq!(single_value(&saved).unwrap(), "secret");
        }
    }

    #[test]
    fn anything_else_is_refused_with_its_line() {
        for (saved, line) in [
            (&b"a\r\nb\rK\xfcche"[..], 3),
            (b"a\nb\0\n\xfc", 2),
            (b"\xef\xbb\xbf\xc3\xa4\xc3", 1),
            (&utf16("nas", u16::to_le_bytes), 1),
            (&utf16("nas", u16::to_be_bytes), 1),
            // An odd length, half of a surrogate pair, and UTF-32.
            (b"\xff\xfe\n\0a", 2),
            (b"\xff\xfea\0\x3e\xd8b\0", 1),
            (b"\xff\xfe\0\0a\0\0\0", 1),
        ] {
            let expected = format!("line {line}: not UTF-8 text: save the file as UTF-8");
            assert_eq!(decode(saved), Err(expected + " (in Excel, as \"CSV UTF-8\")"), "{saved:?}");
        }
        assert!(decode(b"{\"K\xfcche").unwrap_err().ends_with("save the file as UTF-8"));
    }

    #[test]
    fn json_is_repaired_only_around_its_strings() {
        for (saved, expected) in [
            ("{ “a”: „b“ }", r#"{ "a": "b" }"#),
            ("{\u{a0}\"a\":\u{202f}\"“b”\u{a0}c\" }", "{ \"a\": \"“b”\u{a0}c\" }"),
            (r#"["\"“", “x\”y”, 1] "#, r#"["\"“", "x\”y", 1] "#),
            ("[“open", "[\"open"),
            ("[[1,\u{a0}],{\"a\":\",]\",\n},]", "[[1  ],{\"a\":\",]\" \n} ]"),
            ("[[,],[1,,],{\"a\":,}]", "[[,],[1,,],{\"a\":,}]"),
        ] {
            assert_eq!(decode_json(saved.as_bytes()).unwrap(), expected.as_bytes(), "{saved}");
            assert_eq!(saved.chars().count(), expected.chars().count());
        }
    }
}

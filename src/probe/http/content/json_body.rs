//! Tests a JSON body against a check's `json` and `json_tests` settings.

use super::charset::{Charset, decode_latin1};
use super::{ContentError, down, unknown, unreadable};
use crate::base::json::{self, Kind, Value, brief_text};
use crate::base::units::pluralize;
use crate::model::http::{HttpCheck, compact_json, find_field};

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Parses `body` and tests its fields. The error describes the first field that certainly fails, or
/// else the character set that leaves a field undecided.
pub(super) fn examine(
    check: &HttpCheck,
    body: &[u8],
    charset: Option<&Charset>,
) -> Result<(), ContentError> {
    let mut text = body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(body);
    // JSON is nearly always UTF-8, so the declared character set only matters if it isn't.
    let is_utf8 = std::str::from_utf8(text).is_ok();
    let undecoded = charset.filter(|charset| !is_utf8 && !charset.is_decoded());
    let decoded;
    if !is_utf8 && charset.is_some_and(|charset| *charset != Charset::Utf8) {
        // For character sets other than Latin-1, this garbles the text but preserves its ASCII.
        decoded = decode_latin1(text);
        text = decoded.as_bytes();
    }

    let document = match (json::parse(text), charset) {
        (Ok(document), _) => document,
        (Err(error), _) if error.is_too_deep() => {
            return Err(unknown(&format!("its JSON is {error}")));
        }
        (Err(_), Some(charset @ Charset::Other(_))) => return Err(unreadable(check, charset)),
        // The second byte of an East Asian character can look like a backslash.
        (Err(_), Some(charset)) if undecoded.is_some() && starts_like_json(text) => {
            return Err(unreadable(check, charset));
        }
        (Err(_), _) => return Err(down("json: the body is not JSON".to_string())),
    };

    let mut obstacle = None;
    let mut test = |path: &str, expected: &str, is_met: &dyn Fn(Option<Value<'_>>) -> bool| {
        let found = find_field(document, path);
        if undecoded.is_some() && !(path.is_ascii() && expected.is_ascii()) {
            obstacle = undecoded;
        } else if !is_met(found) {
            let actual = describe_value(check, found);
            return Err(down(format!("json: {path} is {actual}, expected {expected}")));
        }
        Ok(())
    };
    for field in &check.json {
        test(&field.path, &field.expected, &|found| found.is_some_and(|it| field.accepts(it)))?;
    }
    for field in &check.json_tests {
        for one in &field.tests {
            test(&field.path, &one.to_string(), &|found| one.accepts(found))?;
        }
    }
    obstacle.map_or(Ok(()), |charset| Err(unreadable(check, charset)))
}

fn starts_like_json(text: &[u8]) -> bool {
    matches!(text.trim_ascii_start(), [b'{' | b'[', ..])
}

fn describe_value(check: &HttpCheck, found: Option<Value<'_>>) -> String {
    let Some(value) = found else { return "missing".to_string() };
    match value.kind() {
        Kind::String(text) => brief_text(&check.redact(&text), "\""),
        Kind::Array => format!("a list of {}", pluralize(value.item_count(), "item")),
        Kind::Object => value.brief(),
        _ => brief_text(&check.redact(&compact_json(value)), ""),
    }
}

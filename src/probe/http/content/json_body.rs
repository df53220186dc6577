//! Tests a JSON body against a check's `json` and `json_tests` settings.

use super::charset::{Charset, decode_latin1};
use super::{ContentError, down, unknown, unreadable};
use crate::base::json::{self, Kind, Value, brief_text};
use crate::base::units::pluralize;
use crate::model::http::{HttpCheck, compact_json, find_field};

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Parses `body` and tests its fields. A field that certainly fails takes precedence over one that
/// the character set leaves undecided.
pub(super) fn examine(
    check: &HttpCheck,
    body: &[u8],
    charset: Option<Charset>,
) -> Result<(), ContentError> {
    let mut text = body.trim_prefix(BYTE_ORDER_MARK);
    // JSON is nearly always UTF-8, so the declared character set only matters if it isn't.
    let actual = charset.filter(|_| std::str::from_utf8(text).is_err()).unwrap_or(Charset::Utf8);
    let decoded: String;
    if actual != Charset::Utf8 {
        // For character sets other than Latin-1, this garbles the text but preserves its ASCII.
        decoded = text.iter().copied().map(decode_latin1).collect();
        text = decoded.as_bytes();
    }

    let is_garbled = matches!(actual, Charset::AsciiCompatible | Charset::Unreadable);

    let document = json::parse(text).map_err(|error| {
        // The second byte of an East Asian character can look like a backslash.
        let may_be_json = is_garbled && matches!(text.trim_ascii_start(), [b'{' | b'[', ..]);
        if error.is_too_deep {
            unknown(&format!("its JSON is {error}"))
        } else if may_be_json || charset == Some(Charset::Unreadable) {
            unreadable()
        } else {
            down("json: the body is not JSON".to_string())
        }
    })?;

    let mut outcome = Ok(());
    for test in check.json.iter().chain(&check.json_tests) {
        let found = find_field(document, &test.path);
        if is_garbled && !(test.path.is_ascii() && test.operand.is_ascii()) {
            outcome = Err(unreadable());
        } else if !test.accepts(found) {
            let value = describe_value(check, found);
            return Err(down(format!(
                "json: {} is {value}, expected {}",
                test.path,
                test.expectation()
            )));
        }
    }
    outcome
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
